//! Changes of a booking's driver before the pickup.
//!
//! A booking changes to a free driver that would arrive much sooner than the assigned one. The gain
//! must be worth the change, because the rider already sees a car coming. No other party is worse
//! off, since the released driver is free for other bookings.
//!
//! This core only decides. The change itself is a command of the booking (`Reassign`). It assigns
//! the new driver before it releases the old one, so the booking always has a driver.

mod search;

pub use search::{CheckResult, Effect, Event, ReassignSearch, Start};

use crate::matching::dispatch::{Prospect, cost};
use crate::policy::Policy;
use crate::rides::booking::schedule::late_after_ms;
use proto::Scope;
use proto::record::{Booking, Offer};

/// Returns for how much longer a booking may ask another driver, in milliseconds. Its own has been on the way for
/// `driven_ms`, unpaid, and must not lose the ride after `reassign_within_ms`.
pub fn window_ms(policy: &Policy, driven_ms: u64) -> u64 {
    u64::from(policy.reassign_within_ms.saturating_sub(policy.offer_ttl_ms))
        .saturating_sub(driven_ms)
}

/// Returns true if the driver of an accepted offer is never replaced: staff chose them, or they may have given up a
/// place in a queue. `scope` is that of the booking.
pub fn is_protected(policy: &Policy, scope: Scope, booking: &Booking, offer: &Offer) -> bool {
    let zones = &policy.queue_zones;
    let age_ms = offer.created_at.since(booking.opened_at);
    // A late booking also takes drivers from the queues of other places.
    let was_late = late_after_ms(policy, booking).is_some_and(|ms| age_ms >= ms.into());
    offer.rank.is_none()
        || zones.at(scope, offer.pickup).is_some()
        || was_late && !zones.near(scope, offer.pickup, offer.distance_m).is_empty()
}

/// Returns when to search again for a booking that was assigned or checked just now, in
/// milliseconds. `None` if it keeps its driver, because they have nearly arrived or the booking has
/// had as many changes as the policy allows.
pub fn next_check_in_ms(policy: &Policy, left_ms: u64, changes: u16) -> Option<u64> {
    let may = changes < policy.reassign_max
        && left_ms > policy.reassign_left_ms.into()
        && left_ms >= policy.reassign_gain_ms.into();
    may.then_some(policy.reassign_every_ms.into())
}

/// Returns the driver to change to, if one gains enough. It has the least cost of the drivers that
/// are free and within the pickup cap. `left_ms` is the time until the assigned driver arrives.
pub fn better_driver<'a>(
    policy: &Policy,
    (left_ms, changes): (u64, u16),
    prospects: impl IntoIterator<Item = &'a Prospect>,
) -> Option<&'a Prospect> {
    next_check_in_ms(policy, left_ms, changes)?;
    let target_ms = left_ms.saturating_sub(policy.reassign_gain_ms.into());
    let free = prospects.into_iter().filter(|it| it.free_in_ms == 0 && it.eta_ms <= target_ms);
    free.filter(|it| it.eta_ms <= policy.pickup_cap_ms.into())
        .min_by_key(|it| (cost::cost_ms(policy, it), it.candidate.driver))
}

#[cfg(test)]
mod tests;
