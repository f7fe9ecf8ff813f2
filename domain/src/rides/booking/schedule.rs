//! Bookings for later. Until its search begins, such a booking has no actor and is not the rider's
//! active ride. The partition keeps them sorted by the time at which they are [`due`], and its
//! leader proposes `OpenBooking` for the first ones.
//!
//! | when it is due | and | the booking |
//! |---|---|---|
//! | before the pickup | the rider is free, whatever they owe | opens |
//! | | the rider is on another ride, or the city has moved and the booking is yet to follow | is due again in 5 s |
//! | | the rider is banned | is cancelled, with the code as its reason |
//! | over 5 min after the pickup | the cluster was down, and it is a call | opens, and searches for the rest of its hour |
//! | | otherwise | expires |
//! | at the pickup | it searches | reports once that it is overdue |
//!
//! A search that a [transfer] has interrupted resumes by the same rules, and keeps its age.

use super::transfer;
use crate::policy::Policy;
use crate::replay::Rules;
use crate::rides::street::HAIL_TTL_MS;
use proto::record::events::event::EventKind;
use proto::record::{Booking, BookingState, Initiator, Reason};
use proto::{Code, WallMs};

/// The shortest time from a booking to its pickup, in milliseconds. Staff and hot food have no such
/// limit.
pub const AHEAD_MIN_MS: u64 = 15 * 60 * 1_000;
/// The longest such time, in milliseconds: 30 days.
pub const AHEAD_MAX_MS: u64 = 30 * 24 * 60 * 60 * 1_000;
/// The same if staff book: a leap year.
pub const DESK_AHEAD_MAX_MS: u64 = 366 * 24 * 60 * 60 * 1_000;
/// The longest time before its pickup at which staff may let a search begin, in milliseconds: four
/// hours.
pub const LEAD_MAX_MS: u32 = 4 * 60 * 60 * 1_000;
/// How long after the time of its pickup a booking still searches, in milliseconds.
pub const OVERDUE_MS: u64 = 5 * 60 * 1_000;
/// When a booking tries again to open while it waits for its rider or its transfer, in
/// milliseconds.
const OPEN_RETRY_MS: u64 = 5_000;

/// Returns when the leader must attend to a booking next. `None` if it need not.
pub fn due(booking: &Booking) -> Option<WallMs> {
    let waits = booking.state == BookingState::Scheduled || booking.state.is_searching();
    let resumes_at = transfer::interruption(booking).map(|it| it.due_at);
    resumes_at.or_else(|| booking.schedule?.due_at).filter(|_| waits)
}

/// Changes the time that [`due`] returns.
pub fn set_due(booking: &mut Booking, due_at: Option<WallMs>) {
    let interruption = booking.transfer.as_mut().and_then(|it| it.interruption.as_mut());
    if let Some((interruption, due_at)) = interruption.zip(due_at) {
        interruption.due_at = due_at;
    } else if let Some(schedule) = &mut booking.schedule {
        schedule.due_at = due_at;
    }
}

/// Returns true if a booking has the priority and the free cancellation of a ride for later. Hot
/// food may name any time, and gets neither by that alone.
pub fn is_booked_ahead(booking: &Booking) -> bool {
    // The node has checked the time a moment before the log took the booking.
    let is_ahead = |at: WallMs| at.since(booking.created_at) + 60_000 >= AHEAD_MIN_MS;
    booking.pickup_at().is_some_and(|at| booking.delivery.is_none() || is_ahead(at))
}

/// Lets a new booking wait until it is due, or begins its search.
pub fn wait_or_open(booking: &mut Booking, at: WallMs) {
    match due(booking) {
        Some(due_at) if at < due_at => booking.state = BookingState::Scheduled,
        Some(_) | None => open(booking, at),
    }
}

/// Returns how long before its pickup a booking opens, unless staff choose that. A car needs about
/// the ride's own time to reach a pickup outside its city.
pub fn default_lead_ms(usual: &Policy, begins_outside: bool, ride_ms: u64) -> u64 {
    u64::from(usual.schedule_lead_ms) + if begins_outside { ride_ms } else { 0 }
}

/// Begins the search of a booking.
pub fn open(booking: &mut Booking, at: WallMs) {
    (booking.state, booking.opened_at) = (BookingState::Open, at);
    if let Some(schedule) = &mut booking.schedule {
        schedule.due_at = Some(schedule.pickup_at).filter(|pickup_at| at < *pickup_at);
    }
}

/// Handles a scheduled booking that is due; see the table in the module's documentation.
/// `admission` is why it may not open now, if so. A booking that is not due stays as it is.
pub(crate) fn process_due(
    booking: &mut Booking,
    admission: Result<(), Code>,
    at: WallMs,
    rules: Rules,
    events: &mut Vec<EventKind>,
) {
    if due(booking).is_none_or(|due_at| at < due_at) {
        return;
    }
    let interrupted_at = transfer::interruption(booking).map(|it| it.since);
    let wanted_at = booking.pickup_at().max(interrupted_at).unwrap_or(at);
    // Only the policy has the deadline of a call, so the search applies it: see `policy_of`.
    let has_own_deadline =
        rules.opens_overdue_calls && booking.origin.is_call() && admission.is_ok();
    match admission {
        _ if booking.state.is_searching() => {
            set_due(booking, None);
            events.push(EventKind::BookingOverdue);
        }
        _ if at.since(wanted_at) >= OVERDUE_MS && !has_own_deadline => {
            booking.state = BookingState::Expired;
            events.push(EventKind::BookingExpired);
        }
        Ok(()) if interrupted_at.is_some() => {
            transfer::resume(booking);
            events.push(EventKind::BookingOpened);
        }
        Ok(()) => {
            open(booking, at);
            events.push(EventKind::BookingOpened);
        }
        Err(Code::RiderBusy | Code::WrongRegion) => {
            set_due(booking, Some(at.plus_ms(OPEN_RETRY_MS)))
        }
        Err(code) => {
            let by = Initiator::System;
            booking.state = BookingState::Cancelled { by, reason: Some(Reason::Refused { code }) };
            events.push(EventKind::BookingCancelled { by });
        }
    }
}

/// Returns the policy of a search that began `lead_ms` before the pickup. It lasts until
/// [`OVERDUE_MS`] after the pickup, and takes every driver who can come by then.
pub fn policy(usual: &Policy, lead_ms: u64) -> Policy {
    let time_ms = u32::try_from(lead_ms.saturating_add(OVERDUE_MS)).unwrap_or(u32::MAX);
    Policy {
        rider_wait_ms: time_ms.max(usual.rider_wait_ms),
        booking_ttl_ms: time_ms,
        pickup_cap_ms: time_ms,
        ..usual.clone()
    }
}

/// Returns the policy of a caller's search, which lasts until `desk_ttl_ms` after the time of the
/// pickup.
pub fn policy_for_call(own: Policy, lead_ms: u64) -> Policy {
    let until_ms = u32::try_from(lead_ms + u64::from(own.desk_ttl_ms)).unwrap_or(u32::MAX);
    Policy { booking_ttl_ms: own.booking_ttl_ms.max(until_ms), ..own }
}

/// Returns the policy of a search that opened `late_ms` after its time, and so gains nothing by
/// that.
fn shortened_by(own: Policy, late_ms: u64) -> Policy {
    if late_ms == 0 {
        return own;
    }
    let ttl_ms = u64::from(own.booking_ttl_ms.max(own.rider_wait_ms));
    let left_ms = u32::try_from(ttl_ms.saturating_sub(late_ms)).unwrap_or(u32::MAX);
    let [booking_ttl_ms, rider_wait_ms] =
        [own.booking_ttl_ms, own.rider_wait_ms].map(|ms| ms.min(left_ms));
    Policy { booking_ttl_ms, rider_wait_ms, ..own }
}

/// Returns the age from which a booking searches its whole city, in milliseconds. That is for
/// riders who were promised a car: by a dispatcher, or by the confirmation of a ride for later.
/// `None` for all others.
pub fn late_after_ms(usual: &Policy, booking: &Booking) -> Option<u32> {
    if booking.is_by_dispatcher() {
        return Some(usual.booking_ttl_ms);
    }
    // A search that begins after the time of the pickup lasts only for the usual time.
    let is_overdue = booking.pickup_at().is_some_and(|at| at <= booking.opened_at);
    is_booked_ahead(booking).then_some(if is_overdue { 0 } else { usual.booking_ttl_ms })
}

/// Returns the policy with which a booking searches. One that opens after the time of its pickup,
/// such as a late replacement, searches as any other. One by staff searches for longer, because its
/// passenger has no app in which to try again. One that has moved with its city waits although no
/// car is on duty yet, because busy drivers follow only after their rides.
pub fn policy_of(usual: &Policy, booking: &Booking) -> Policy {
    let lead_ms = booking.pickup_at().map_or(0, |pickup_at| pickup_at.since(booking.opened_at));
    let own = if lead_ms > 0 { policy(usual, lead_ms) } else { usual.clone() };
    if booking.is_hail() {
        Policy { rider_wait_ms: 0, booking_ttl_ms: HAIL_TTL_MS, ..own }
    } else if booking.origin.is_call() {
        let wanted_at = booking.pickup_at().max(Some(booking.created_at));
        let late_ms = wanted_at.map_or(0, |at| booking.opened_at.since(at));
        shortened_by(policy_for_call(own, lead_ms), late_ms)
    } else if booking.transfer.is_some() {
        Policy { booking_ttl_ms: own.booking_ttl_ms.max(own.rider_wait_ms), ..own }
    } else {
        own
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::RegionId;
    use proto::machine::Level;
    use proto::record::rides::booking::{BookingOrigin, Schedule};

    /// Opens a booking for minute 60 at this minute. Returns for how many minutes it then searches.
    fn search_min(origin: BookingOrigin, minute: u64, level: Level) -> Option<u32> {
        let at = |minute| WallMs(minute * 60_000);
        let schedule = Some(Schedule { pickup_at: at(60), due_at: Some(at(50)) });
        let sample = samples::booking(BookingState::Scheduled);
        let mut booking = Booking { origin, schedule, created_at: at(0), ..sample };
        process_due(&mut booking, Ok(()), at(minute), Rules::at(level), &mut Vec::new());
        let policy = policy_of(&Policy::default(), &booking);
        let ttl_ms = policy.booking_ttl_ms.max(policy.rider_wait_ms);
        booking.state.is_searching().then_some(ttl_ms / 60_000)
    }

    #[test]
    fn a_call_searches_until_an_hour_after_its_pickup_time_however_late_it_opens() {
        let searches =
            [50, 62, 67, 115, 200].map(|at| search_min(BookingOrigin::Desk, at, Level::KNOWN));
        assert_eq!(searches, [70, 58, 53, 5, 0].map(Some));
        assert_eq!(search_min(BookingOrigin::App, 67, Level::KNOWN), None);
        assert_eq!(
            search_min(BookingOrigin::Desk, 67, Level::FIRST),
            None,
            "as 0.1.0 applies the entry"
        );
    }

    #[test]
    fn a_booking_that_has_moved_waits_for_the_cars_that_follow_it() {
        let (usual, mut booking) = (Policy::default(), samples::booking(BookingState::Open));
        assert_eq!(policy_of(&usual, &booking).booking_ttl_ms, 60_000);
        transfer::begin(&mut booking, RegionId::FIRST, 1, WallMs(2));
        transfer::adopt(&mut booking);
        process_due(&mut booking, Ok(()), WallMs(3), Rules::at(Level::KNOWN), &mut Vec::new());
        assert_eq!((due(&booking), &booking.state), (None, &BookingState::Open));
        assert_eq!(policy_of(&usual, &booking).booking_ttl_ms, 900_000);
    }
}
