//! The change to a better driver before the pickup. The booking is offered to that driver while the
//! current one is on the way. If they accept, one entry creates their trip and ends the other. So
//! the booking has a driver at all times.
//!
//! ```text
//!                Reassign                        Assign
//!   assigned ---------------> assigned, asking ----------> assigned to the other
//!      ^                          |
//!      +-- OfferEnd, or the first driver arrives, or the trip ends
//! ```

use proto::record::events::event::EventKind;
use proto::record::rides::booking::{Booking, BookingState, Offer, OfferState};
use proto::record::rides::itinerary::SharingMode;
use proto::record::{Trip, TripState};
use proto::{Code, DriverId, OfferId, TripId, WallMs};

/// Limits on the changes of a booking's driver.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Limits {
    /// Maximum number of changes.
    pub max: u16,
    /// Minimum time with the current driver before the next change, in milliseconds.
    pub rest_ms: u32,
}

/// Records the intent to change the driver. Refused if the ride is not private, the car has
/// reached the pickup, another offer is pending, this driver is [`passed_over`], or a limit is
/// reached.
pub fn reassign(
    booking: &mut Booking,
    trip: Option<&Trip>,
    offer: &Offer,
    limits: Limits,
    at: WallMs,
    events: &mut Vec<EventKind>,
) -> Result<(), Code> {
    let BookingState::Assigned { trip: has, .. } = booking.state else {
        return Err(Code::BookingEnded);
    };
    if booking.offers.iter().any(|(known, state)| known.id == offer.id && is_pending(*state)) {
        return Ok(());
    }
    let on_the_way = trip.filter(|trip| trip.id == has && is_on_the_way(trip));
    let since = on_the_way.and_then(|trip| trip.transitions.first()).map(|birth| birth.at);
    let is_private = on_the_way.is_some_and(|trip| trip.spec.sharing == SharingMode::Private);
    let rested = since.is_some_and(|since| at.since(since) >= limits.rest_ms.into());
    let has_pending = booking.offers.iter().any(|(_, state)| is_pending(*state));
    let already_offered = booking.offers.iter().any(|(known, _)| known.id == offer.id)
        || passed_over(booking).any(|driver| driver == offer.driver);
    let full = changes(booking) >= limits.max.into();
    if !is_private
        || !rested
        || has_pending
        || already_offered
        || full
        || offer.attempt <= booking.attempt
    {
        return Err(Code::OfferExpired);
    }
    super::add_offer(booking, offer)?;
    let Offer { id, driver, attempt, .. } = *offer;
    events.push(EventKind::OfferMade { offer: id, driver, attempt, radius_m: 0, candidates: 0 });
    Ok(())
}

/// Returns true if the car of a trip has not reached the pickup. Otherwise its rider may be aboard.
pub fn is_on_the_way(trip: &Trip) -> bool {
    trip.state == TripState::Assigned && trip.notes().stood_at.is_none()
}

/// Returns the drivers who cannot become the better driver. One who has only missed an offer still
/// can.
pub fn passed_over(booking: &Booking) -> impl Iterator<Item = DriverId> {
    let was_missed = |state| matches!(state, OfferState::Expired | OfferState::Cancelled);
    let others = booking.offers.iter().filter(move |(_, state)| !was_missed(*state));
    others.map(|(offer, _)| offer.driver).chain(booking.passed_over.iter().copied())
}

/// Returns the number of driver changes.
pub fn changes(booking: &Booking) -> usize {
    former(booking).count()
}

/// Returns the former trips, oldest offer first.
pub fn former(booking: &Booking) -> impl Iterator<Item = (OfferId, TripId)> {
    booking.offers.iter().filter_map(|(offer, state)| match *state {
        OfferState::Reassigned { trip } => Some((offer.id, trip)),
        OfferState::Pending
        | OfferState::Accepted
        | OfferState::Declined
        | OfferState::Expired
        | OfferState::Cancelled => None,
    })
}

/// Returns all trips of the booking. The last one is the current trip.
pub fn trips(booking: &Booking) -> impl Iterator<Item = TripId> {
    former(booking).map(|(_, trip)| trip).chain(booking.trip)
}

fn is_pending(state: OfferState) -> bool {
    state == OfferState::Pending
}
