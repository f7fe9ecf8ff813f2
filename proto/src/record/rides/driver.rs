//! A driver: their details, whether they work, and the lock that keeps them from two trips at once.

use super::booking::Offer;
use super::trip::DriverCard;
use crate::ids::{DriverId, OfferId, TripId};
use crate::record::payments::Hold;
use crate::record::people::party::{Ban, Profile, Rating};
use crate::record::people::vehicle::{Capabilities, Vehicle};
use crate::record::pricing::fare::Currency;
use crate::record::{CityId, VehicleType};
use crate::units::{Point, WallMs};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, VecDeque};

/// How many finished offers a driver's record stores. A message about an older offer can block the
/// driver for one offer time at most.
pub const OUTCOMES_MAX: usize = 32;

/// Whether the driver is on duty.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Duty {
    /// Off duty.
    Offline,
    /// On duty.
    Online,
}

/// What a driver is committed to.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Commitment {
    /// The driver has an offer to answer. A timer can free them.
    Offered { offer: Offer },
    /// The driver accepted. Only the booking's response or the end of the trip frees them; no timer
    /// does.
    Accepted {
        offer: Offer,
        /// The idempotency key of the accept request, hashed.
        accept_key: Option<u64>,
        /// The trip. `None` until the booking has confirmed it.
        trip: Option<TripId>,
    },
}

impl Commitment {
    /// Returns the offer that created the commitment.
    pub const fn offer(&self) -> &Offer {
        match self {
            Self::Offered { offer } | Self::Accepted { offer, .. } => offer,
        }
    }
}

/// How an offer ended for the driver.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum OfferEnd {
    /// The offer's time ran out.
    Expired,
    /// The driver declined, or went off duty.
    Declined,
    /// The booking was filled by another driver or cancelled.
    Taken,
    /// The trip that came from the offer has ended.
    Done,
}

/// A driver as stored.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Driver {
    /// The driver's id. If there is an `external_id`, it is the hash of that.
    pub id: DriverId,
    /// The operator's own key for this person, unique in the cluster.
    pub external_id: Option<String>,
    /// The name that riders see. Several drivers may have the same.
    pub name: String,
    /// The city in which the driver works.
    pub city: CityId,
    pub vehicle: Vehicle,
    /// The verification of identity and vehicle. Without one in force, the driver cannot work.
    pub kyc: Option<Kyc>,
    /// Whether the driver is on duty.
    pub duty: Duty,
    /// The offer or trip that the driver is committed to. There is at most one.
    pub current: Option<Commitment>,
    /// A commitment to follow the current one, which is then a trip. It becomes a trip only after
    /// the current one has ended.
    pub next: Option<Commitment>,
    /// The last offers that ended, oldest first, at most [`OUTCOMES_MAX`].
    pub outcomes: VecDeque<(OfferId, OfferEnd)>,
    /// Increases with every change of the driver's availability, so that a late message can't undo
    /// a newer one.
    pub version: u64,
    /// The driver's phone number and code.
    pub profile: Profile,
    /// A temporary ban from accepting rides.
    pub ban: Option<Ban>,
    /// The last day on which the driver completed trips, in days since 1970 (UTC), and the number
    /// of trips on that day.
    pub driven: (u32, u32),
    /// How many offers the driver has ever declined or let expire.
    pub refused: u32,
    /// When the driver began to wait for a ride: they came on duty, ended a ride, or declined an
    /// offer or let it expire. The latest of these counts. Valid only while the driver is on duty
    /// and has no ride.
    pub idle_since: WallMs,
    /// The ratings by riders.
    pub rating: Rating,
    /// The trips that were rated last, oldest first, at most [`OUTCOMES_MAX`]. A rating that
    /// arrives again is found here.
    pub rated: VecDeque<TripId>,
    /// Refused offers, expired offers and cancelled trips that have not been made up for by
    /// completed trips.
    pub strikes: u8,
    /// What the driver can be paid out, by currency, in minor units. Below 0, the driver owes it.
    pub balances: BTreeMap<Currency, i64>,
    /// Earnings that are not in `balances` yet, oldest first. With
    /// [`HOLDS_MAX`](crate::record::payments::HOLDS_MAX) of them, the driver is banned.
    pub holds: Vec<Hold>,
    /// How many adjustments staff have made.
    pub adjustments: u32,
}

/// The verification of a driver.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Kyc {
    /// When it ends.
    pub until: WallMs,
    /// The gateway or operator that verified the driver.
    pub by: String,
}

impl Kyc {
    /// How long a verification without an end is valid: ten years, in milliseconds.
    pub const LONG_MS: u64 = 10 * 365 * 24 * 60 * 60 * 1_000;
}

/// Whether a driver can be matched.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum DriverStatus {
    /// Off duty.
    Offline,
    /// On duty and free.
    Free,
    /// The driver has an offer to answer.
    Offered,
    /// The driver accepted an offer or is on a trip.
    Accepted,
}

/// Where a driver with a ride is going.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum NextStop {
    /// To the rider. Also while this is unknown, just after the partition has a new leader.
    Pickup(Point),
    /// To the place where the rider on board gets out.
    Dropoff {
        /// The place.
        at: Point,
        /// True if bookings near the place may count on the driver. They may not while the ride is
        /// paused or if the driver has a next ride.
        counts: bool,
    },
}

/// What is known of the rider on board. The driver's record does not contain it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Aboard {
    /// The offer that the ride came from.
    pub offer: OfferId,
    /// Whether the ride is paused.
    pub paused: bool,
}

/// What the cell index needs of a driver besides their position.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct DriverAvailability {
    pub driver: DriverId,
    /// Whether the driver can be matched.
    pub status: DriverStatus,
    /// The city in which the driver works.
    pub city: CityId,
    pub kind: VehicleType,
    /// The capabilities of vehicle and driver.
    pub capabilities: Capabilities,
    pub seats_free: u8,
    /// The version of the driver's record that these values come from. The highest wins.
    pub version: u64,
    /// [`Driver::acceptance_bp`] in whole percent; 100 if the driver has answered no offer yet.
    pub accepts_pct: u8,
    pub idle_since: WallMs,
    /// Where the driver is going. `None` if they have no ride. If bookings may count on the driver
    /// there, `seats_free` counts the seats that are free there. The driver's record does not say
    /// who is on board, so this changes without a new version.
    pub next_stop: Option<NextStop>,
}

impl DriverAvailability {
    /// Returns where the driver becomes free, if bookings may count on them there.
    pub const fn ends(&self) -> Option<Point> {
        match self.next_stop {
            Some(NextStop::Dropoff { at, counts: true }) => Some(at),
            Some(NextStop::Dropoff { counts: false, .. } | NextStop::Pickup(_)) | None => None,
        }
    }
}

impl Driver {
    /// Returns the driver's availability, with what is known of the rider on board. If the rider
    /// belongs to the current trip, the driver is going to the end of that trip.
    pub fn availability_aboard(&self, aboard: Option<Aboard>) -> DriverAvailability {
        let availability = self.availability();
        let Some(Commitment::Accepted { offer, trip: Some(_), .. }) = &self.current else {
            return availability;
        };
        let Some(aboard) = aboard.filter(|aboard| aboard.offer == offer.id) else {
            return availability;
        };
        let counts = !aboard.paused && self.next.is_none();
        let seats_free = if counts { self.vehicle.seats } else { availability.seats_free };
        let next_stop = Some(NextStop::Dropoff { at: offer.destination, counts });
        DriverAvailability { next_stop, seats_free, ..availability }
    }
    /// Returns the driver's availability, according to the record.
    pub fn availability(&self) -> DriverAvailability {
        let next_stop = match &self.current {
            Some(Commitment::Accepted { offer, .. }) => Some(NextStop::Pickup(offer.pickup)),
            Some(Commitment::Offered { .. }) | None => None,
        };
        let status = match (self.duty, &self.current) {
            (_, Some(Commitment::Accepted { .. })) => DriverStatus::Accepted,
            (_, Some(Commitment::Offered { .. })) => DriverStatus::Offered,
            (Duty::Online, None) => DriverStatus::Free,
            (Duty::Offline, None) => DriverStatus::Offline,
        };
        let seats_free = if status == DriverStatus::Accepted { 0 } else { self.vehicle.seats };
        DriverAvailability {
            driver: self.id,
            status,
            city: self.city,
            kind: self.vehicle.kind,
            capabilities: self.vehicle.capabilities,
            seats_free,
            version: self.version,
            accepts_pct: self
                .acceptance_bp()
                .and_then(|bp| u8::try_from(bp / 100).ok())
                .unwrap_or(100),
            idle_since: self.idle_since,
            next_stop,
        }
    }
    /// Returns the share of recent offers that the driver accepted, in basis points. It covers the
    /// last [`OUTCOMES_MAX`] offers. Offers that were filled or cancelled before the driver
    /// answered do not count. `None` if no offer counts.
    pub fn acceptance_bp(&self) -> Option<u32> {
        let on_trip = matches!(self.current, Some(Commitment::Accepted { .. }));
        let count =
            |wanted: OfferEnd| self.outcomes.iter().filter(|(_, end)| *end == wanted).count();
        let accepted = count(OfferEnd::Done) + usize::from(on_trip);
        let requested = accepted + count(OfferEnd::Declined) + count(OfferEnd::Expired);
        u32::try_from((accepted * 10_000).checked_div(requested)?).ok()
    }
    /// Returns what the rider sees of the driver.
    pub fn card(&self) -> DriverCard {
        let Self { name, profile, vehicle, .. } = self;
        let name = name.clone();
        let phone = profile.phone.clone();
        DriverCard { name, phone, vehicle: vehicle.clone() }
    }
    /// Returns the current commitment, then the next.
    pub fn commitments(&self) -> impl Iterator<Item = &Commitment> {
        self.current.iter().chain(&self.next)
    }
    /// Returns the commitment that came from this offer, current or next.
    pub fn commitment(&self, offer: OfferId) -> Option<&Commitment> {
        self.commitments().find(|commitment| commitment.offer().id == offer)
    }
    /// Returns true if this offer follows the driver's current ride.
    pub fn is_next(&self, offer: OfferId) -> bool {
        self.next.as_ref().is_some_and(|next| next.offer().id == offer)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{BookingId, Slot};

    fn offer(n: u64) -> Offer {
        let created_at = WallMs(1);
        Offer {
            id: OfferId::generate(Slot(1), created_at, n),
            booking: BookingId::generate(Slot(1), created_at, n),
            driver: DriverId::from_raw(1),
            attempt: 1,
            rank: 1,
            distance_m: 0,
            eta_s: 0,
            cost_ms: 0,
            pickup: Point::from_e7(1, 1).unwrap(),
            destination: Point::from_e7(2, 2).unwrap(),
            created_at,
            ttl_ms: 15_000,
            shown_ms: 12_000,
        }
    }

    fn dee() -> Driver {
        Driver {
            holds: Vec::new(),
            adjustments: 0,
            id: DriverId::from_raw(1),
            external_id: None,
            name: "dee".into(),
            city: CityId(1),
            vehicle: Vehicle {
                kind: VehicleType::Sedan,
                seats: 4,
                capabilities: Capabilities(0),
                plate: String::new(),
                make: String::new(),
                model: String::new(),
                color: String::new(),
            },
            kyc: None,
            duty: Duty::Online,
            current: None,
            next: None,
            outcomes: VecDeque::new(),
            version: 1,
            profile: Profile::default(),
            ban: None,
            driven: (0, 0),
            refused: 0,
            idle_since: WallMs(0),
            rating: Rating::default(),
            rated: VecDeque::new(),
            strikes: 0,
            balances: BTreeMap::new(),
        }
    }

    #[test]
    fn a_driver_goes_to_the_pickup_and_then_to_the_end_of_the_ride() {
        let mut dee = dee();
        let riding = |n| Some(Aboard { offer: offer(n).id, paused: false });
        let going = |dee: &Driver, aboard| {
            let availability = dee.availability_aboard(aboard);
            (availability.next_stop, availability.seats_free)
        };
        assert_eq!(going(&dee, riding(1)), (None, 4));
        dee.current = Some(Commitment::Offered { offer: offer(1) });
        assert_eq!(going(&dee, riding(1)), (None, 4), "an offer is no ride");
        let trip = Some(TripId::generate(Slot(1), WallMs(1), 1));
        dee.current = Some(Commitment::Accepted { offer: offer(1), accept_key: None, trip });
        let pickup = Some(NextStop::Pickup(offer(1).pickup));
        assert_eq!(going(&dee, None), (pickup, 0));
        assert_eq!(going(&dee, riding(2)), (pickup, 0), "that rider got out");
        let dropoff = |counts| Some(NextStop::Dropoff { at: offer(1).destination, counts });
        assert_eq!(going(&dee, riding(1)), (dropoff(true), 4));
        assert_eq!(dee.availability_aboard(riding(1)).ends(), Some(offer(1).destination));
        let paused = Some(Aboard { offer: offer(1).id, paused: true });
        assert_eq!(going(&dee, paused), (dropoff(false), 0));
        assert_eq!(dee.availability_aboard(paused).ends(), None);
        dee.next = Some(Commitment::Offered { offer: offer(2) });
        assert_eq!(going(&dee, riding(1)), (dropoff(false), 0), "the next ride has the seats");
    }
}
