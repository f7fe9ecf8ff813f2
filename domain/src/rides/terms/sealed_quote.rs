//! The quote that a client holds between seeing a price and booking. Nodes seal it, so the client
//! cannot change it.

use super::ride::{Journey, Ride, RideOption};
use crate::geo::distance_m;
use proto::record::pricing::fare::{Quote, Tariff};
use proto::record::pricing::sponsor::{Sponsor, Voucher};
use proto::record::rides::booking::Requirements;
use proto::{Point, RiderId, WallMs};
use serde::{Deserialize, Serialize};

/// How long a quote is valid, in milliseconds.
pub const QUOTE_TTL_MS: u64 = 180_000;
/// How far pickup and destination may each move after the quote, in metres. Riders correct the pin.
const MOVED_MAX_M: u32 = 200;

/// The price of a ride, as sealed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SealedQuote {
    /// The rider who requested it. `None` if a gateway requested it for no rider in particular.
    pub rider: Option<RiderId>,
    pub requirements: Requirements,
    pub journey: Journey,
    pub tariff: Tariff,
    pub surge_bp: u32,
    pub discount_bp: u32,
    pub until: WallMs,
    /// The sponsor, and the key of the [voucher](Self::voucher). Needs feature level 4.
    pub sponsor: Option<(Sponsor, u64)>,
}

impl SealedQuote {
    /// Returns what a client must hold to book at the prices of `quote`.
    pub fn new(rider: Option<RiderId>, ride: &Ride, option: &RideOption, quote: &Quote) -> Self {
        let Quote { tariff, surge_bp, discount_bp, .. } = *quote;
        let journey = ride.journey.clone();
        let until = ride.requested_at.plus_ms(QUOTE_TTL_MS);
        Self {
            rider,
            requirements: option.requirements,
            journey,
            tariff,
            surge_bp,
            discount_bp,
            until,
            sponsor: None,
        }
    }

    /// Returns what a booking uses up, if the quote has a sponsor.
    pub(super) fn voucher(&self) -> Option<Voucher> {
        self.sponsor.map(|(_, key)| Voucher { key, until: self.until })
    }

    /// Returns true if the quote holds for this booking. The types that may serve it too, and the
    /// prices, may have changed since.
    pub(super) fn covers(
        &self,
        rider: RiderId,
        requirements: &Requirements,
        journey: &Journey,
        now: WallMs,
    ) -> bool {
        let Requirements { city, kind, also: _, capabilities, seats, sharing: _ } = *requirements;
        let quoted = &self.requirements;
        let destinations = self.journey.destination.zip(journey.destination);
        now < self.until
            && self.rider.is_none_or(|own| own == rider)
            && (quoted.city, quoted.kind, quoted.capabilities, quoted.seats)
                == (city, kind, capabilities, seats)
            && is_near(self.journey.pickup, journey.pickup)
            && destinations.is_some_and(|(quoted, booked)| is_near(quoted, booked))
            && self.is_for(requirements, journey)
    }

    /// Returns true if the quote has the sharing mode, the stops and the time of a booking. If not,
    /// the rider has seen the price of something else.
    pub(super) fn is_for(&self, requirements: &Requirements, journey: &Journey) -> bool {
        let Journey { stops, pickup_at, .. } = &self.journey;
        (self.requirements.sharing, stops.len(), *pickup_at)
            == (requirements.sharing, journey.stops.len(), journey.pickup_at)
            && stops.iter().zip(&journey.stops).all(|(quoted, booked)| is_near(*quoted, *booked))
    }
}

fn is_near(quoted: Point, booked: Point) -> bool {
    distance_m(quoted, booked) <= MOVED_MAX_M
}
