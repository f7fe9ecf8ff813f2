//! When riders waited and where cars were free: the evidence for [`crate::checker::liveness`].

use api::text::serialize as as_text;
use api::{Booking, BookingStatus, OfferStatus};
use proto::units::Point;
use proto::{BookingId, DriverId, OfferId, RiderId};
use serde::Serialize;
use std::net::SocketAddr;

/// A node that needs this long for a read may also miss the timeout of a search.
pub const SLOW_MS: u64 = 150;
/// A stall of this length counts as a fault, because messages between nodes may time out.
pub const STALL_MS: u64 = 500;

/// An observation about the search for drivers.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum DispatchObservation {
    /// Someone needs a ride. `rider` is `None` if all registered riders were still busy.
    Arrived {
        #[serde(serialize_with = "api::text::maybe::serialize")]
        rider: Option<RiderId>,
        /// In milliseconds of the run. A starved client process books later than planned.
        planned_ms: u64,
    },
    Searching(Searching),
    /// A response showed a booking that waits for a driver to answer its offer.
    OfferPending {
        #[serde(serialize_with = "as_text")]
        booking: BookingId,
        /// The drivers of all its offers so far.
        #[serde(serialize_with = "api::text::list::serialize")]
        drivers: Vec<DriverId>,
        /// When the request was first sent, in milliseconds of the run.
        sent_ms: u64,
    },
    /// A rider saw for the first time that their booking has had an offer, or has ended without
    /// one.
    WaitEnded {
        #[serde(serialize_with = "as_text")]
        booking: BookingId,
        is_offered: bool,
    },
    /// A car on duty has no trip from now on.
    Parked {
        #[serde(serialize_with = "as_text")]
        driver: DriverId,
        at: Point,
    },
    /// A parked car got a trip, or was taken off duty.
    Unavailable {
        #[serde(serialize_with = "as_text")]
        driver: DriverId,
    },
    /// A phone began or ceased to send its positions to a node.
    Reporting {
        #[serde(serialize_with = "as_text")]
        driver: DriverId,
        is_on: bool,
        /// The other end of its WebSocket. `None` if each position goes to any node.
        node: Option<SocketAddr>,
    },
    /// Until now, a node or the process of the clients was slow or down.
    Stalled {
        since_ms: u64,
    },
    /// Until now, the cores or the disk of the machine could not keep up.
    MachineOverloaded {
        since_ms: u64,
    },
}

/// A response that showed a booking without a driver, and without a pending offer.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Searching {
    #[serde(serialize_with = "as_text")]
    pub booking: BookingId,
    pub city: u16,
    pub pickup: Point,
    /// When the request for this response was first sent, in milliseconds of the run.
    pub sent_ms: u64,
    /// Its offers, and those of the bookings that it replaces.
    pub offers: Vec<EndedOffer>,
}

/// An offer that is no longer pending.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
pub struct EndedOffer {
    #[serde(serialize_with = "as_text")]
    pub offer: OfferId,
    #[serde(serialize_with = "as_text")]
    pub driver: DriverId,
    /// False if the driver only missed it, and must be asked again.
    pub is_final: bool,
}

impl Searching {
    /// Reads a response. `None` if the booking does not wait for an offer, or its drivers are
    /// hidden.
    pub fn of(booking: &Booking, replaced: &[Booking], sent_ms: u64) -> Option<Self> {
        let is_offered = booking.offers.iter().any(|made| made.status == OfferStatus::Pending);
        if booking.status != BookingStatus::Pending || is_offered {
            return None;
        }
        let missed = [OfferStatus::Expired, OfferStatus::Cancelled];
        let own = booking.offers.iter().map(|made| (made, !missed.contains(&made.status)));
        let earlier = replaced.iter().flat_map(|it| &it.offers).map(|made| (made, true));
        let offers = own.chain(earlier).map(|(made, is_final)| {
            Some(EndedOffer { offer: made.offer_id, driver: made.driver_id?, is_final })
        });
        Some(Self {
            booking: booking.booking_id,
            city: booking.city_id,
            pickup: booking.pickup.at.point().ok()?,
            sent_ms,
            offers: offers.collect::<Option<_>>()?,
        })
    }
}
