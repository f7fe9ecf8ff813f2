//! The state machine of a booking. It decides which driver gets the ride. An accepted offer counts
//! only once the booking has assigned its driver, and that decision never changes.
//!
//! ```text
//!          OfferStart                Assign
//!   open <------------> offering -------------> assigned ---> completed | cancelled
//!     |    OfferEnd        |
//!     +--------------------+--- Cancel ---> cancelled
//!                          +--- Expire ---> expired
//! ```
//!
//! A booking for later is *scheduled* before it is open: see [`schedule`]. Before the pickup, an
//! assigned booking may change to a better driver: see [`reassign`]. After an outage, a trip can be
//! restored from the driver's phone: see [`restore`]. When another region takes over a city, the
//! scheduled bookings move there: see [`transfer`].

pub mod attempts;
pub mod desk;
pub mod promise;
pub mod reassign;
pub mod restore;
pub mod schedule;
pub mod transfer;

use crate::rides::street;
use proto::record::Reason;
use proto::record::command::OfferEndCause;
use proto::record::events::event::{EventKind, OfferCloseReason};
use proto::record::rides::booking::{Booking, BookingState, OFFERS_MAX, Offer, OfferState};
use proto::record::{Attempt, Initiator, Trip, TripState};
use proto::{BookingId, Code, DriverId, OfferId, TripId, WallMs};

/// How many times a ride is rebooked automatically after its driver cancels.
pub const REPLACEMENTS_MAX: u8 = 5;

/// The result of assigning a booking to a driver who has accepted its offer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Decision {
    /// The driver is now assigned. The caller must create `trip`, and cancel `former_trip` if the
    /// booking had another driver.
    Assigned { trip: TripId, former_trip: Option<TripId> },
    /// This is a retry: the offer was assigned earlier, and became this trip.
    AlreadyAssigned(TripId),
}

/// Records an offer before it is sent to the driver. Refused if the search has ended, the offer
/// comes from an earlier search radius, the driver already has a pending offer, or [`OFFERS_MAX`]
/// other drivers were asked. Only staff may offer the booking again to a driver who has declined
/// it.
pub fn offer_start(
    booking: &mut Booking,
    offer: &Offer,
    attempts: &[Attempt],
    events: &mut Vec<EventKind>,
) -> Result<(), Code> {
    check_searching(booking)?;
    if booking.offers.iter().any(|(known, _)| known.id == offer.id) {
        return Ok(());
    }
    let blocks_new_offer = |state| {
        state == OfferState::Pending || state == OfferState::Declined && offer.rank.is_some()
    };
    if offer.attempt < booking.attempt
        || booking
            .offers
            .iter()
            .any(|(known, state)| known.driver == offer.driver && blocks_new_offer(*state))
    {
        return Err(Code::OfferExpired);
    }
    add_offer(booking, offer)?;
    booking.state = BookingState::Offering;
    attempts::note(booking, attempts, events);
    attempts::mark_offered(booking, offer.attempt);
    let Offer { id, driver, attempt, .. } = *offer;
    let row = booking.attempts.iter().rfind(|row| row.number == attempt);
    events.push(EventKind::OfferMade {
        offer: id,
        driver,
        attempt,
        radius_m: row.map_or(0, |row| row.radius_m),
        candidates: row.map_or(0, |row| row.candidates_found),
    });
    Ok(())
}

/// Adds a pending offer. If the list is full, it drops the oldest offer to a driver who also has a
/// later offer. So asking the same drivers again never exhausts the list.
fn add_offer(booking: &mut Booking, offer: &Offer) -> Result<(), Code> {
    if street::hailed_driver(booking).is_some_and(|driver| driver != offer.driver) {
        return Err(Code::DriverUnsuitable);
    }
    let offers = &mut booking.offers;
    if offers.len() >= OFFERS_MAX {
        let drivers: Vec<DriverId> =
            offers.iter().map(|(known, _)| known.driver).chain([offer.driver]).collect();
        let repeated = (0..offers.len()).find(|at| drivers[at + 1..].contains(&drivers[*at]));
        offers.remove(repeated.ok_or(Code::OfferExpired)?);
    }
    offers.reserve_exact(1); // most bookings have one offer, and a `Vec` would allocate four
    offers.push((offer.clone(), OfferState::Pending));
    booking.attempt = offer.attempt;
    Ok(())
}

/// Ends a pending offer. An offer that ended before does not change.
pub fn offer_end(
    booking: &mut Booking,
    offer: OfferId,
    cause: OfferEndCause,
    events: &mut Vec<EventKind>,
) -> Result<(), Code> {
    let (state, why) = match cause {
        OfferEndCause::Declined => (OfferState::Declined, OfferCloseReason::Declined),
        OfferEndCause::NotHeld => (OfferState::Cancelled, OfferCloseReason::NotHeld),
        OfferEndCause::Expired => (OfferState::Expired, OfferCloseReason::Expired),
    };
    let entry = booking.offers.iter_mut().find(|(known, _)| known.id == offer);
    let (made, known) = entry.ok_or(Code::OfferNotFound)?;
    if *known == OfferState::Pending {
        *known = state;
        events.push(offer_closed_event(made, why));
    }
    if booking.state == BookingState::Offering && pending(booking).next().is_none() {
        booking.state = BookingState::Open;
    }
    Ok(())
}

/// Assigns the driver of an accepted offer. A repeated call returns the same trip.
pub fn assign(
    booking: &mut Booking,
    offer: OfferId,
    driver: DriverId,
    trip: TripId,
    events: &mut Vec<EventKind>,
) -> Result<Decision, Code> {
    // A retry may arrive even after the trip has ended, and must get the same trip.
    if let Some(created) = trip_of_offer(booking, offer) {
        return Ok(Decision::AlreadyAssigned(created));
    }
    let is_searching = booking.state.is_searching();
    let former_trip = accepted_offer(booking).and(booking.trip);
    let is_pending_offer = |(known, state): &&(Offer, OfferState)| {
        known.id == offer && known.driver == driver && *state == OfferState::Pending
    };
    let Some((Offer { attempt, .. }, _)) = booking.offers.iter().find(is_pending_offer) else {
        return Err(if is_searching { Code::OfferExpired } else { Code::OfferTaken });
    };
    let attempt = *attempt;
    for (known, state) in &mut booking.offers {
        *state = match (*state, former_trip) {
            (OfferState::Pending, _) if known.id == offer => OfferState::Accepted,
            (OfferState::Pending, _) => {
                events.push(offer_closed_event(known, OfferCloseReason::Assigned));
                OfferState::Cancelled
            }
            (OfferState::Accepted, Some(trip)) => OfferState::Reassigned { trip },
            (other, _) => other,
        };
    }
    events.push(match former_trip {
        None => {
            attempts::mark_assigned(booking, attempt);
            EventKind::BookingAssigned { driver, trip }
        }
        Some(_) => EventKind::BookingReassigned { driver, trip },
    });
    booking.state = BookingState::Assigned { offer, driver, trip };
    booking.trip = Some(trip);
    Ok(Decision::Assigned { trip, former_trip })
}

/// Returns the trip that was created for an offer, even if the booking has changed its driver
/// since.
pub fn trip_of_offer(booking: &Booking, offer: OfferId) -> Option<TripId> {
    let current = accepted_offer(booking).map(|offer| offer.id).zip(booking.trip);
    let mut trips = reassign::former(booking).chain(current);
    trips.find(|(known, _)| *known == offer).map(|(_, trip)| trip)
}

/// Cancels a booking before it has a driver. A second call changes nothing.
pub fn cancel(
    booking: &mut Booking,
    by: Initiator,
    reason: Option<Reason>,
    attempts: &[Attempt],
    events: &mut Vec<EventKind>,
) -> Result<(), Code> {
    match booking.state {
        // This booking was replaced, so the rider must cancel the replacement.
        BookingState::Cancelled { .. } if booking.replaced_by.is_some() => {
            return Err(Code::BookingEnded);
        }
        BookingState::Cancelled { .. } => return Ok(()),
        BookingState::Scheduled => {}
        BookingState::Open
        | BookingState::Offering
        | BookingState::Assigned { .. }
        | BookingState::Expired
        | BookingState::Completed
        | BookingState::Paid => check_searching(booking)?,
    }
    end_offers(booking, OfferCloseReason::Cancelled, events);
    attempts::note(booking, attempts, events);
    attempts::mark_cancelled(booking);
    booking.state = BookingState::Cancelled { by, reason };
    events.push(EventKind::BookingCancelled { by });
    Ok(())
}

/// Ends the search without a driver. A booking that has a driver or has ended does not change.
pub fn expire(booking: &mut Booking, attempts: &[Attempt], events: &mut Vec<EventKind>) {
    if booking.is_hail() {
        // Cancel a failed street hail instead. Expiry would alert the dispatchers, although nobody
        // is waiting for a car.
        let _is_settled =
            cancel(booking, Initiator::System, Some(Reason::HailNotTaken), attempts, events);
    } else if booking.state.is_searching() {
        end_offers(booking, OfferCloseReason::Expired, events);
        attempts::note(booking, attempts, events);
        attempts::mark_expired(booking);
        booking.state = BookingState::Expired;
        events.push(EventKind::BookingExpired);
    }
}

/// Updates a booking after its trip has changed. Also ends any pending offer to a better driver,
/// because the driver can be changed only while they are on their way to the pickup.
pub fn sync_with_trip(booking: &mut Booking, trip: &Trip, events: &mut Vec<EventKind>) {
    let why = match trip.state {
        TripState::Cancelled => OfferCloseReason::Cancelled,
        TripState::Assigned
        | TripState::Arrived
        | TripState::InProgress
        | TripState::Paused
        | TripState::Completed => OfferCloseReason::Assigned,
    };
    end_offers(booking, why, events);
    match trip.state {
        TripState::Completed => {
            booking.state = BookingState::Completed;
            events.push(EventKind::BookingCompleted);
        }
        TripState::Cancelled => {
            let by = trip.transitions.last().map_or(Initiator::System, |last| last.by);
            let reason = trip.last_reason().cloned();
            booking.state = BookingState::Cancelled { by, reason };
            events.push(EventKind::BookingCancelled { by });
        }
        TripState::Assigned | TripState::Arrived | TripState::InProgress | TripState::Paused => {}
    }
}

/// Copies the trip's stops, destination and quote to the booking, so that a replacement driver gets
/// the current route.
pub fn copy_route(booking: &mut Booking, trip: &Trip) {
    booking.stops = trip.route.stops.iter().map(|(place, _)| place.clone()).collect();
    booking.destination = trip.destination.clone();
    booking.quote = trip.quote;
}

/// After a driver has cancelled, returns a replacement booking for the same ride, which is not
/// offered to that driver. Returns `None` after [`REPLACEMENTS_MAX`] replacements, and for a street
/// hail.
pub fn replace(
    booking: &mut Booking,
    id: BookingId,
    driver: DriverId,
    at: WallMs,
    events: &mut Vec<EventKind>,
) -> Option<Booking> {
    if booking.replacements >= REPLACEMENTS_MAX || booking.is_hail() {
        return None;
    }
    let mut next = successor(booking, id, at, events);
    next.replacements += 1;
    next.passed_over.push(driver);
    if next.promised_driver() != Some(driver) {
        // Any preassigned driver has already had their turn, because another driver got the ride.
        // Drop them, so that the rider does not wait for them a second time.
        next.preassigned = None;
    }
    Some(next)
}

/// Returns an open booking for the same ride, and records it as the replacement of `booking`.
fn successor(
    booking: &mut Booking,
    id: BookingId,
    at: WallMs,
    events: &mut Vec<EventKind>,
) -> Booking {
    booking.replaced_by = Some(id);
    events.push(EventKind::BookingReplaced { by: id });
    let mut next = Booking {
        id,
        state: BookingState::Open,
        attempt: 0,
        offers: Vec::new(),
        attempts: Vec::new(),
        trip: None,
        created_at: at,
        opened_at: at,
        updated_at: at,
        replaces: Some(booking.id),
        replaced_by: None,
        transfer: None,
        unbilled_ride: None,
        ..booking.clone()
    };
    schedule::open(&mut next, at);
    next
}

pub fn pending(booking: &Booking) -> impl Iterator<Item = &Offer> {
    let is_pending = |(_, state): &&(Offer, OfferState)| *state == OfferState::Pending;
    booking.offers.iter().filter(is_pending).map(|(offer, _)| offer)
}

/// Returns the accepted offer, which belongs to the current trip.
pub fn accepted_offer(booking: &Booking) -> Option<&Offer> {
    let accepted = booking.offers.iter().find(|(_, state)| *state == OfferState::Accepted);
    accepted.map(|(offer, _)| offer)
}

/// Stores the time of the last change.
pub fn touch(booking: &mut Booking, at: WallMs) {
    attempts::touch(booking, at);
    booking.updated_at = at;
}

/// Checks that a booking is searching for a driver.
pub fn check_searching(booking: &Booking) -> Result<(), Code> {
    match booking.state {
        BookingState::Open | BookingState::Offering => Ok(()),
        BookingState::Assigned { .. } => Err(Code::BookingAssigned),
        BookingState::Scheduled => Err(Code::BookingScheduled),
        BookingState::Cancelled { .. }
        | BookingState::Expired
        | BookingState::Completed
        | BookingState::Paid => Err(Code::BookingEnded),
    }
}

/// Cancels all pending offers.
pub(crate) fn end_offers(
    booking: &mut Booking,
    why: OfferCloseReason,
    events: &mut Vec<EventKind>,
) {
    for (offer, state) in &mut booking.offers {
        if *state == OfferState::Pending {
            *state = OfferState::Cancelled;
            events.push(offer_closed_event(offer, why));
        }
    }
}

/// Returns the event of an offer that has ended without a trip.
const fn offer_closed_event(offer: &Offer, why: OfferCloseReason) -> EventKind {
    EventKind::OfferClosed { offer: offer.id, driver: offer.driver, why }
}
