//! Changes of a booking's driver before the pickup.
//!
//! A booking changes to a free driver who would arrive much sooner than the assigned one. The rider
//! already sees a car coming, so the gain must be worth the change. And drivers are not paid for
//! the way to a pickup, so a driver can lose a ride in only three cases:
//!
//! | the assigned driver | for how long |
//! |---|---|
//! | has just set out | for `reassign_within_ms` after their offer |
//! | has the ride as their next one, and has driven nothing for it | until their earlier trip ends |
//! | has *stalled*: they are overdue, and have come no nearer for twice the [grace](grace_ms) | until they come nearer again |
//!
//! A car that has stood at the pickup is never replaced, because its rider may be aboard.
//!
//! This core only decides. The change itself is a command of the booking (`Reassign`). It assigns
//! the new driver before it releases the old one, so the booking always has a driver.

mod search;

pub use search::{Effect, Event, InitialState, ReassignSearch, Sighting};

use crate::matching::dispatch::{Prospect, SEARCH_RADII_M, WIDEST_RADIUS_M, cost};
use crate::policy::Policy;
use crate::rides::booking::schedule::late_after_ms;
use crate::rides::booking::{accepted_offer, reassign};
use proto::Scope;
use proto::record::rides::itinerary::SharingMode;
use proto::record::{Booking, Offer};

/// Returns how long after the promised time a driver counts as late, in milliseconds. The promise
/// is a bare estimate, which honest drivers often miss, and by more on a long way.
pub fn grace_ms(policy: &Policy, booking: &Booking) -> u64 {
    let drive_ms = accepted_offer(booking).map_or(0, |offer| u64::from(offer.eta_s) * 1_000);
    u64::from(policy.next_patience_ms).max(drive_ms / 2)
}

/// Returns true if the driver of a booking may still be replaced, at least if they stall. `scope`
/// is that of the booking.
pub fn may_replace(policy: &Policy, scope: Scope, booking: &Booking) -> bool {
    let is_replaceable = |offer: &Offer| {
        offer.spec.sharing == SharingMode::Private && !is_protected(policy, scope, booking, offer)
    };
    reassign::changes(booking) < changes_max(policy, true).into()
        && accepted_offer(booking).is_some_and(is_replaceable)
}

/// Returns how often a booking may change its driver. If its driver has stalled, it gets one more
/// change, because it may have used the others for a mere gain.
const fn changes_max(policy: &Policy, has_stalled: bool) -> u16 {
    if has_stalled && policy.reassign_max > 0 {
        policy.reassign_max + 1
    } else {
        policy.reassign_max
    }
}

/// Returns for how much longer a booking may ask another driver, in milliseconds. Its own has been
/// on the way for `driven_ms`, unpaid, and must not lose the ride after `reassign_within_ms`.
pub fn window_ms(policy: &Policy, driven_ms: u64) -> u64 {
    u64::from(policy.reassign_within_ms.saturating_sub(policy.offer_ttl_ms))
        .saturating_sub(driven_ms)
}

/// Returns true if the driver of an accepted offer is never replaced: staff chose them, or they may
/// have given up a place in a queue. `scope` is that of the booking.
fn is_protected(policy: &Policy, scope: Scope, booking: &Booking, offer: &Offer) -> bool {
    let zones = &policy.queue_zones;
    let age_ms = offer.created_at.since(booking.opened_at);
    // A late booking also takes drivers from the queues of other places.
    let was_late = late_after_ms(policy, booking).is_some_and(|ms| age_ms >= ms.into());
    offer.rank.is_none()
        || zones.at(scope, offer.pickup).is_some()
        || was_late && !zones.near(scope, offer.pickup, offer.distance_m).is_empty()
}

/// Returns true if another driver could gain enough on one who is `left_ms` from the pickup.
pub fn may_gain(policy: &Policy, left_ms: u64) -> bool {
    left_ms > policy.reassign_left_ms.into() && left_ms >= policy.reassign_gain_ms.into()
}

/// Returns the driver to change to, if one gains enough. It has the least cost of the drivers that
/// are free and within the pickup cap. `left_ms` is the time until the assigned driver arrives.
pub fn better_driver<'a>(
    policy: &Policy,
    left_ms: u64,
    prospects: impl IntoIterator<Item = &'a Prospect>,
) -> Option<&'a Prospect> {
    let within_ms =
        Some(left_ms).filter(|ms| may_gain(policy, *ms)).map(|ms| within_ms(policy, ms))?;
    let free = prospects.into_iter().filter(|it| it.free_in_ms == 0 && it.eta_ms <= within_ms);
    free.min_by_key(|it| (cost::cost_ms(policy, it), it.candidate.driver))
}

/// Returns the radius of the search for a driver who replaces one who is `left_ms` away, in metres.
pub fn radius_m(policy: &Policy, left_ms: u64) -> u32 {
    let reach_m = cost::drives_m(policy, within_ms(policy, left_ms));
    reach_m.clamp(SEARCH_RADII_M[0], WIDEST_RADIUS_M)
}

/// Returns the interval between checks, in milliseconds: by default 5 s within the
/// [window](window_ms), and 30 s afterwards.
pub fn check_interval_ms(policy: &Policy, is_in_window: bool) -> u64 {
    u64::from(policy.reassign_every_ms) * if is_in_window { 1 } else { 6 }
}

/// Returns how long a driver may take to replace one who is `left_ms` away, in milliseconds.
fn within_ms(policy: &Policy, left_ms: u64) -> u64 {
    left_ms.saturating_sub(policy.reassign_gain_ms.into()).min(policy.pickup_cap_ms.into())
}

#[cfg(test)]
mod tests;
