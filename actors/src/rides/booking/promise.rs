//! The promise of a driver that is still on another ride. The driver accepts while driving, and the
//! booking waits for them. The trip is created only after that ride has ended and the driver's
//! record has moved this offer up. Then it is assigned like any accepted offer.
//!
//! ```text
//!                Promise                  Assign
//!   offering --------------> promised ---------------> assigned
//!      ^                         |  |
//!      +------- EndPromise ------+  +--- Cancel ---> cancelled
//! ```
//!
//! If the driver does not come, the booking searches on. The waiting time does not count against
//! its limits, and it is offered to free drivers only.

use super::{attempts, closed, pending};
use proto::record::events::event::{EventKind, OfferClose};
use proto::record::rides::booking::{Booking, BookingState, Offer, OfferState};
use proto::{Code, DriverId, OfferId, WallMs};

/// Promises the booking to the driver of an offer that they accepted as their next ride. A repeated
/// call changes nothing. A booking whose promise has lapsed gets no second one.
pub fn promise(
    booking: &mut Booking,
    offer: OfferId,
    driver: DriverId,
    at: WallMs,
    events: &mut Vec<EventKind>,
) -> Result<(), Code> {
    let known = |(known, _): &&(Offer, OfferState)| known.id == offer && known.driver == driver;
    let attempt = match booking.offers.iter().find(known) {
        Some((
            _,
            OfferState::Promised
            | OfferState::Accepted
            | OfferState::Lapsed { .. }
            | OfferState::Reassigned { .. },
        )) => return Ok(()),
        Some((known, OfferState::Pending))
            if booking.state.is_searching() && waited_ms(booking).is_none() =>
        {
            known.attempt
        }
        Some(_) | None if booking.state.is_searching() => return Err(Code::OfferExpired),
        Some(_) | None => return Err(Code::OfferTaken),
    };
    for (known, state) in &mut booking.offers {
        if *state == OfferState::Pending {
            if known.id == offer {
                *state = OfferState::Promised;
            } else {
                *state = OfferState::Cancelled;
                events.push(closed(known, OfferClose::Assigned));
            }
        }
    }
    attempts::won(booking, attempt);
    booking.state = BookingState::Promised { offer, driver, since: at };
    events.push(EventKind::BookingPromised { driver, offer });
    Ok(())
}

/// Ends the promise, and the booking searches on. A pending offer, whose acceptance the booking has
/// not received yet, ends as declined.
pub fn end_promise(
    booking: &mut Booking,
    offer: OfferId,
    at: WallMs,
    events: &mut Vec<EventKind>,
) -> Result<(), Code> {
    let entry = booking.offers.iter_mut().find(|(known, _)| known.id == offer);
    let (made, state) = entry.ok_or(Code::OfferNotFound)?;
    let driver = made.driver;
    let attempt = made.attempt;
    match *state {
        OfferState::Accepted | OfferState::Reassigned { .. } => {
            return Err(Code::OfferAlreadyAccepted);
        }
        OfferState::Declined
        | OfferState::Expired
        | OfferState::Cancelled
        | OfferState::Lapsed { .. } => return Ok(()),
        OfferState::Pending => {
            *state = OfferState::Declined;
            events.push(closed(made, OfferClose::Declined));
        }
        OfferState::Promised => {
            lapse(booking, at, OfferClose::Lapsed, events);
            booking.state = BookingState::Open;
            attempts::go_on(booking, attempt);
            events.push(EventKind::PromiseEnded { driver, offer });
        }
    }
    if booking.state == BookingState::Offering && pending(booking).next().is_none() {
        booking.state = BookingState::Open;
    }
    Ok(())
}

/// Marks the promised offer as lapsed, if the booking is promised.
pub(super) fn lapse(
    booking: &mut Booking,
    at: WallMs,
    why: OfferClose,
    events: &mut Vec<EventKind>,
) {
    let BookingState::Promised { since, .. } = booking.state else { return };
    let waited_ms = u32::try_from(at.since(since)).unwrap_or(u32::MAX);
    for (offer, state) in &mut booking.offers {
        if *state == OfferState::Promised {
            *state = OfferState::Lapsed { waited_ms };
            events.push(closed(offer, why));
        }
    }
}

/// Returns the time that lapsed promises took, in milliseconds. `None` if none has lapsed.
pub fn waited_ms(booking: &Booking) -> Option<u64> {
    let waits = booking.offers.iter().filter_map(|(_, state)| match *state {
        OfferState::Lapsed { waited_ms } => Some(u64::from(waited_ms)),
        OfferState::Pending
        | OfferState::Accepted
        | OfferState::Declined
        | OfferState::Expired
        | OfferState::Cancelled
        | OfferState::Reassigned { .. }
        | OfferState::Promised => None,
    });
    waits.reduce(u64::saturating_add)
}
