//! Strikes: refusals and cancellations that a rider or driver has not made up for by completed
//! trips. With too many of them, they are banned for a while.
//!
//! | party | one more | one less |
//! |---|---|---|
//! | driver | refuses an offer, lets it expire, or cancels a trip | completes a trip, except of the street rider |
//! | driver | is on duty and sends no positions | |
//! | rider | cancels a booking or a trip, or does not come | completes a trip |
//!
//! A driver who has waited for the rider for [`WAIT_MS`] may cancel the trip without a strike. So
//! may a rider who is [excused](crate::pricing::fare::is_rider_excused), as when their driver is
//! late. A booking for later is cancelled without a strike until it has a driver.

use crate::rides::driver;
use proto::record::BanReason;
use proto::record::Reason;
use proto::record::Trip;
use proto::record::events::event::EventKind;
use proto::record::rides::trip::Transition;
use proto::record::{Ban, BookingState, Driver, Duty, Initiator, Rider, TripState};
use proto::{Code, WallMs};

/// How long a driver waits at the pickup until it is the rider's fault if they cancel, in
/// milliseconds: five minutes.
pub const WAIT_MS: u64 = 5 * 60 * 1_000;

/// The strikes that lead to a ban, and its end.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Penalty {
    /// The number of strikes; 0 means that none lead to a ban.
    pub strikes_max: u8,
    /// When the ban ends.
    pub until: WallMs,
}

/// Returns how long a party with so many strikes is banned, in seconds. `None` if they are too few.
///
/// Each new strike is compared with the limit. If the leader fails before it has stored the ban,
/// the next strike bans the party. Still more strikes come from a time without a limit, or with a
/// higher one. Nobody was warned then, and a ban of no time only clears these strikes.
pub const fn ban_s(strikes: u8, strikes_max: u8, ban_s: u32) -> Option<u32> {
    if strikes_max == 0 || strikes < strikes_max {
        None
    } else if strikes - strikes_max <= 1 {
        Some(ban_s)
    } else {
        Some(0)
    }
}

/// Returns true if a trip with these steps ended with a strike for its driver: they have cancelled
/// it, and not because the rider did not come. A driver whose car `was_away` from the pickup has
/// not waited.
pub fn is_for_driver(steps: &[Transition], was_away: bool) -> bool {
    let Some(last) = steps.last() else { return false };
    let arrived = steps.iter().find(|step| step.to == TripState::Arrived);
    let has_waited = last.reason == Some(Reason::NoShow)
        || arrived.is_some_and(|arrived| last.at.since(arrived.at) >= WAIT_MS);
    last.to == TripState::Cancelled && last.by == Initiator::Driver && (was_away || !has_waited)
}

/// Returns true if a driver who ends a trip cannot have waited for its rider: their car was
/// elsewhere, or they have cancelled a ride for later before the wait after its time was over.
pub fn has_not_waited(trip: &Trip) -> bool {
    let is_early = |(at, last): (_, &Transition)| {
        last.at.since(at) < WAIT_MS && last.reason != Some(Reason::NoShow)
    };
    trip.was_away || trip.pickup_at.zip(trip.transitions.last()).is_some_and(is_early)
}

/// A rider who has found no driver for this long cancels without a strike, in milliseconds.
pub const FREE_AFTER_MS: u64 = 60_000;

pub fn add(strikes: &mut u8) {
    *strikes = strikes.saturating_add(1);
}

/// Removes a strike, for a completed trip.
pub fn remove_strike(strikes: &mut u8) {
    *strikes = strikes.saturating_sub(1);
}

/// Counts how a rider's booking has ended. An account gets no strikes for its many passengers.
pub fn count_booking(rider: &mut Rider, ended: &BookingState) {
    match ended {
        _ if rider.profile.account || rider.id.is_street() => {}
        BookingState::Cancelled { by: Initiator::Rider, .. } => add(&mut rider.strikes),
        BookingState::Cancelled { reason: Some(Reason::NoShow), .. } => add(&mut rider.strikes),
        BookingState::Completed | BookingState::Paid => remove_strike(&mut rider.strikes),
        BookingState::Cancelled { by: Initiator::Driver | Initiator::System, .. }
        | BookingState::Expired
        | BookingState::Open
        | BookingState::Offering
        | BookingState::Assigned { .. }
        | BookingState::Scheduled => {}
    }
}

/// Adds a strike if the driver has refused an offer or let it expire since `refused_before` was
/// read. An offer that ends because the driver may no longer work is none.
pub fn count_refusal(driver: &mut Driver, refused_before: u32, now: WallMs) {
    if driver.refused != refused_before && !driver::is_ineligible(driver, now) {
        add(&mut driver.strikes);
    }
}

/// Takes a driver off duty who sends no positions. Refused during a trip.
pub fn end_silent_duty(
    driver: &mut Driver,
    now: WallMs,
    events: &mut Vec<EventKind>,
) -> Result<(), Code> {
    let was_on_duty = driver.duty == Duty::Online;
    driver::set_duty(driver, false, now, events)?;
    if was_on_duty {
        add(&mut driver.strikes);
    }
    Ok(())
}

/// Bans a rider if they have enough strikes.
pub fn penalise_rider(rider: &mut Rider, penalty: Penalty) {
    if let Some(ban) = ban_for(rider.strikes, rider.ban.as_ref(), penalty) {
        rider.ban = Some(ban);
        rider.strikes = 0;
    }
}

/// Bans a driver if they have enough strikes. They go off duty, after the trip if there is one.
pub fn penalise_driver(
    driver: &mut Driver,
    penalty: Penalty,
    now: WallMs,
    events: &mut Vec<EventKind>,
) {
    if let Some(ban) = ban_for(driver.strikes, driver.ban.as_ref(), penalty) {
        driver::ban(driver, Some(ban), now, events);
        driver.strikes = 0;
    }
}

/// Returns the ban for strikes, or the present one if that is longer. `None` if there are too few
/// strikes.
fn ban_for(strikes: u8, present: Option<&Ban>, penalty: Penalty) -> Option<Ban> {
    let Penalty { strikes_max, until } = penalty;
    let longer = present.filter(|ban| ban.until > until).cloned();
    let due = strikes_max > 0 && strikes >= strikes_max;
    due.then(|| longer.unwrap_or(Ban { until, reason: BanReason::Strikes }))
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::RegionId;

    #[test]
    fn a_driver_whose_rider_does_not_come_may_cancel_without_a_strike() {
        let step = |to, by, at| Transition {
            age_ms: None,
            staff: None,
            sequence: 1,
            from: None,
            to,
            by,
            reason: None,
            at: WallMs(at),
            region: RegionId::FIRST,
        };
        let arrived = step(TripState::Arrived, Initiator::Driver, 7);
        let after = |by, waited_ms: u64| {
            let cancelled = step(TripState::Cancelled, by, 7 + waited_ms);
            is_for_driver(&[arrived.clone(), cancelled], false)
        };
        assert!(after(Initiator::Driver, WAIT_MS - 1) && !after(Initiator::Driver, WAIT_MS));
        assert!(!after(Initiator::Rider, 0) && !after(Initiator::System, 0));
        assert!(is_for_driver(
            &[step(TripState::Cancelled, Initiator::Driver, 2 * WAIT_MS)],
            false
        ));
        let waited = [arrived.clone(), step(TripState::Cancelled, Initiator::Driver, 2 * WAIT_MS)];
        assert!(is_for_driver(&waited, true), "the car was somewhere else");
        assert!(!is_for_driver(&[step(TripState::Completed, Initiator::Driver, 0)], false));
    }

    #[test]
    fn strikes_from_a_time_without_a_limit_end_without_a_ban() {
        for (strikes, strikes_max, expected) in [
            (4, 5, None),
            (5, 5, Some(900)),
            (6, 5, Some(900)),
            (7, 5, Some(0)),
            (255, 5, Some(0)),
            (255, 0, None),
        ] {
            assert_eq!(ban_s(strikes, strikes_max, 900), expected, "{strikes} of {strikes_max}");
        }
    }
}
