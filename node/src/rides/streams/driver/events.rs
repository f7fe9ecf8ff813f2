//! The events that a driver's stream sends, and the position from which a stream on another node
//! continues.

use proto::record::rides::trip::Transition;
use proto::record::{Booking, BookingState, Driver, Offer, OfferState, Trip};
use proto::rpc::{Advice, Mark};
use proto::{BookingId, OfferId, TripId};

/// An offer of the driver, or the trip that came from it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Job {
    pub(crate) offer: OfferId,
    pub(crate) booking: BookingId,
    /// The number of sent steps of the trip; `None` until the driver accepts the offer.
    pub(crate) steps_sent: Option<u32>,
}

/// How far the events were sent. A stream on another node continues from here.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct DriverCursor {
    /// The position in the driver's own log.
    pub(crate) mark: Mark,
    /// The driver's offer and trips at that position.
    pub(crate) jobs: Vec<Job>,
    /// An offer after that position that was already sent.
    pub(crate) offer_sent_early: Option<OfferId>,
}

/// Why an offer can no longer be answered.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum OfferEnding {
    /// Another driver has the booking.
    Filled,
    /// The time to answer ran out.
    Expired,
    /// The driver declined the offer or went off duty.
    Declined,
    /// The booking was cancelled.
    Cancelled,
}

/// An event for the driver.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum DriverEvent {
    /// The stream begins: with the current state, or where the last one ended.
    Hello { afresh: bool },
    /// An offer to answer.
    Offer(Box<Offer>),
    /// The itinerary has changed. It is read when this event is sent.
    Itinerary,
    /// An offer that ended without a trip.
    OfferEnded { offer: OfferId, booking: BookingId, why: OfferEnding },
    /// The trip took a step.
    Trip { trip: TripId, booking: BookingId, step: Transition },
    /// The driver is off duty.
    OffDuty,
    /// A better place to wait. It is not in the log.
    Advice(Advice),
    /// The driver's current record.
    DriverState(Box<Driver>),
    /// The current record of one of their trips.
    TripState(Box<Trip>),
    /// Nothing happened.
    Heartbeat,
}

/// An event, and the position from which to continue after it. There is none while the initial
/// state was sent only in part.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct DriverUpdate {
    pub(crate) event: DriverEvent,
    pub(crate) cursor: Option<DriverCursor>,
}

/// Returns why a booking ended an offer; `None` if it has not.
pub(super) fn offer_ending(booking: &Booking, offer: OfferId) -> Option<OfferEnding> {
    let found = booking.offers.iter().find(|(made, _)| made.id == offer);
    match found.map(|(_, state)| *state) {
        Some(OfferState::Pending) => return None,
        Some(OfferState::Expired) => return Some(OfferEnding::Expired),
        Some(OfferState::Declined) => return Some(OfferEnding::Declined),
        Some(OfferState::Accepted | OfferState::Cancelled | OfferState::Reassigned { .. })
        | None => {}
    }
    let filled = booking.offers.iter().any(|(_, state)| *state == OfferState::Accepted);
    Some(match (filled, booking.state == BookingState::Expired) {
        (true, _) => OfferEnding::Filled,
        (false, true) => OfferEnding::Expired,
        (false, false) => OfferEnding::Cancelled,
    })
}
