//! Events: changes of entities, in the order of each partition's log. Streams, audit and
//! notifications read nothing else.

use crate::ids::{BookingId, DriverId, EventId, OfferId, TripId};
use crate::record::payments::{Adjustment, PaymentState};
use crate::record::rides::booking::Offer;
use crate::record::rides::driver::{DriverStatus, OfferEnd};
use crate::record::rides::trip::TripState;
use crate::record::sos::safety::Sign;
use crate::record::{AttemptError, CityId, Initiator, Key};
use crate::slot::GroupId;
use crate::units::WallMs;
use serde::{Deserialize, Serialize};

/// A position in a partition's event log. The default is before the first event.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Mark {
    /// The log index of a command.
    pub index: u64,
    /// The number of the event within the command.
    pub n: u32,
}

impl Mark {
    /// Returns the id of the event at this position of a partition.
    pub const fn id(self, partition: GroupId) -> EventId {
        EventId { partition, index: self.index, n: self.n }
    }
}

impl From<EventId> for Mark {
    fn from(EventId { index, n, .. }: EventId) -> Self {
        Self { index, n }
    }
}

/// A change of an entity.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Event {
    /// The entity.
    pub subject: Key,
    /// The change.
    pub what: EventKind,
}

/// The kinds of events.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum EventKind {
    /// A party was registered.
    Registered,
    /// A driver's availability changed.
    Availability(DriverStatus),
    BookingCreated,
    OfferMade {
        offer: OfferId,
        /// The driver who received it.
        driver: DriverId,
        /// The attempt that it belongs to.
        attempt: u16,
        /// The search radius of the attempt, in metres. 0 for an offer to a better driver.
        radius_m: u32,
        /// The candidates that the attempt had found. 0 for an offer to a better driver.
        candidates: u16,
    },
    /// An offer ended without a trip.
    OfferEnded {
        offer: OfferId,
        /// How the offer ended.
        how: OfferEnd,
    },
    /// A booking got its driver.
    BookingAssigned {
        /// The driver whose offer was accepted.
        driver: DriverId,
        trip: TripId,
    },
    BookingCancelled {
        /// The party that cancelled it.
        by: Initiator,
    },
    /// The search ended without a driver.
    BookingExpired,
    /// The booking's trip is completed.
    BookingCompleted,
    /// A trip changed its state. If the state stays, its stops were changed.
    TripMoved {
        /// The state before. `None` for a new trip.
        from: Option<TripState>,
        /// The state after.
        to: TripState,
        /// The party that changed the state.
        by: Initiator,
    },
    /// Another booking replaces this one.
    BookingReplaced {
        /// The new booking.
        by: BookingId,
    },
    /// A driver received an offer.
    OfferPut {
        /// The full offer, because the driver's phone may have to show it after it has ended.
        offer: Box<Offer>,
    },
    /// A booking changed to a better driver before the pickup.
    BookingReassigned {
        /// The new driver.
        driver: DriverId,
        /// The new trip.
        trip: TripId,
    },
    /// A driver accepted an offer. Its booking has not decided yet.
    OfferAccepted {
        offer: OfferId,
    },
    /// The search of a booking for later has begun.
    BookingOpened,
    /// A booking for later has no driver at the time of its pickup. The search goes on.
    BookingOverdue,
    /// A payment was opened, or has another state or amount.
    PaymentChanged {
        /// The new state.
        state: PaymentState,
        /// The amount to collect.
        total_minor: u64,
        /// The tax in what the payer pays after this event. Needs feature level 4.
        tax_minor: Option<u64>,
    },
    /// The provider has confirmed a refund.
    PaymentRefunded {
        /// The number of the refund, from 1.
        number: u16,
        /// Its amount, in minor units.
        minor: u64,
        /// The sum of all refunds of the payment, in minor units.
        refunded_minor: u64,
        /// The tax in what the payer pays after this event. Needs feature level 4.
        tax_minor: Option<u64>,
    },
    /// A booking ended an offer that has not become a trip. Each offer of a booking either becomes
    /// a trip or has one such event.
    OfferClosed {
        offer: OfferId,
        /// The driver who had it.
        driver: DriverId,
        /// Why it ended.
        why: OfferCloseReason,
    },
    /// The search for a driver has a larger radius.
    SearchWidened {
        /// The number of the new attempt.
        attempt: u16,
        radius_m: u32,
        /// Why the attempt before found no driver.
        why: AttemptError,
    },
    /// The app asks the rider of a trip whether they are safe.
    SafetyCheck {
        /// What triggered the safety check.
        sign: Sign,
    },
    /// The provider has other refunds or disputes of a payment than the cluster had.
    PaymentCorrected {
        /// The sum of all refunds of the payment now, in minor units.
        refunded_minor: u64,
        /// The sum of its open and lost disputes now, in minor units.
        disputed_minor: u64,
        /// The tax in what the payer pays after this event. Needs feature level 4.
        tax_minor: Option<u64>,
    },
    /// A rider or driver was erased.
    Erased,
    /// The subject is a surge table that will stay in the archive.
    SupplyCounted,
    /// The subject, a piece of a trail, has new points. They are personal data, and the event log
    /// is not sealed, so the event only says where they are.
    TrailExtended {
        /// The number of points that the piece had before.
        skip: u32,
        /// The number of new points.
        count: u32,
    },
    /// A dispatcher has booked for later, or changed a booking. The subject, its rider, gets a
    /// confirmation.
    BookingConfirmed {
        booking: BookingId,
        /// If it is the last of several rides: their number, and the first pickup.
        series: Option<(u8, WallMs)>,
    },
    /// A wallet ride has come from another region, and is paid in another way here. The subject is
    /// its rider.
    PaymentMethodChanged {
        booking: BookingId,
    },
    /// Staff have given a booking's passenger another phone number. The subject is its rider.
    PassengerChanged {
        booking: BookingId,
    },
    /// The note or the price of a booking has changed after a driver accepted it. The subject is
    /// its rider.
    JobChanged {
        booking: BookingId,
    },
    /// The rider of a trip may ask for another car.
    DriverOverdue,
    /// The office has checked an objection, and the payer still owes the subject, or a part of it.
    ObjectionRejected,
    /// A driver has gone on or off duty. Needs feature level 4.
    DutyChanged {
        is_on_duty: bool,
        city: CityId,
    },
    /// A driver's statement has a new entry that is no ride. Needs feature level 4.
    DriverAdjusted {
        adjustment: Adjustment,
        trip: Option<TripId>,
        city: CityId,
    },
    /// One side has rated a trip. The subject is its rider. Needs feature level 4.
    Rated {
        trip: TripId,
        by_driver: bool,
        stars: u8,
    },
}

/// Why an offer ended without a trip.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum OfferCloseReason {
    Declined,
    /// The driver was busy and never saw it.
    NotHeld,
    /// Its time ran out, or that of the booking.
    Expired,
    /// The booking has another driver.
    Assigned,
    /// The booking was cancelled.
    Cancelled,
}
