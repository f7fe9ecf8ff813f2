//! Which drivers a booking may ask, and what each of them costs. A cost is in milliseconds: the
//! pickup time, with additions and deductions of the policy. All values are integers, so that every
//! node gets the same result.
//!
//! In a shortage, a car that crosses the city for one rider is missing for several nearer ones.
//! Castillo, Knoepfle and Weyl call this the wild goose chase (*Surge Pricing Solves the Wild Goose
//! Chase*, 2017). So riders wait in a pool, from which a free car takes a near one, and a car is
//! sent only if it arrives within the rider's remaining wait. A *spare* car, which no other rider
//! is likely to want, may come from farther away. That keeps the only car of a village in reach.
//!
//! Holding a car back pays only if *new* riders will turn up *elsewhere*. Riders who already wait
//! compete by their claims, so they never keep a car from each other.

use super::{DispatchOptions, Prospect, WIDEST_RADIUS_M};
use crate::policy::Policy;
use proto::record::matching::explain::Filter;
use proto::record::positions::cell::Competition;

/// All cars are spare in a place with at most this many new
/// [rivals](crate::positions::demand::Rivals) in five minutes.
const QUIET_BOOKINGS_MAX: u32 = 2;
/// A car that has waited this long is spare in any place, in milliseconds.
const SPARE_IDLE_MS: u64 = 300_000;
/// A car that has waited for a minute has had no nearer rider. So it may drive
/// [`SHORTAGE_REACH_MS`] even to one whose wait is nearly over.
const UNWANTED_IDLE_MS: u64 = 60_000;
/// Waiting riders may outnumber free cars by this many before there is a shortage, because some of
/// them already have an offer, or need another class of car.
const SHORTAGE_MARGIN: usize = 2;
/// In a shortage, a car that has just come free drives at most this long to a pickup, in
/// milliseconds. In a dense city, a nearer rider turns up within seconds.
const SHORTAGE_REACH_MS: u64 = 300_000;
/// If no near rider turns up, that reach grows by this multiple of the time that the car has been
/// idle.
const SHORTAGE_REACH_GROWTH: u64 = 4;
/// The priority of a ride that was booked for later, in milliseconds of pickup time.
const SCHEDULED_PRIORITY_MS: i64 = 300_000;
/// The addition to the cost of a driver who has missed their last offer, in milliseconds.
const MISSED_OFFER_COST_MS: u64 = 180_000;
/// How long that addition applies after the offer, in milliseconds.
pub const MISSED_OFFER_TTL_MS: u64 = 300_000;

/// The facts about a booking that decide which drivers it may be offered to.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct BookingFactors {
    /// How long the booking has waited, in milliseconds.
    pub age_ms: u32,
    /// Estimated length of the ride, in milliseconds.
    pub ride_ms: u64,
    pub options: DispatchOptions,
    pub market: Market,
}

impl BookingFactors {
    /// Returns true if the rider was promised a car, and still has none after the usual search
    /// time. The booking then searches its whole city.
    pub fn is_late(self) -> bool {
        self.options.late_after_ms.is_some_and(|after_ms| self.age_ms >= after_ms)
    }
}

/// How scarce cars are around a pickup, as of the last search.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Market {
    /// Hardly anyone else books.
    #[default]
    Quiet,
    /// Others book too, and find cars.
    Busy,
    /// More riders wait than cars are free.
    Shortage,
    /// The same, but the fleet is small and few new riders come. So neither a nearer car nor a
    /// nearer rider will turn up soon.
    Backlog,
}

impl Market {
    /// Judges the result of a search that has found `free_cars`. `is_small_fleet` is true if it has
    /// seen all busy cars. Only the widest search can, and only that one counts recent bookings.
    pub const fn of(competition: Competition, free_cars: usize, is_small_fleet: bool) -> Self {
        let lacks_cars = competition.waiting as usize > free_cars + SHORTAGE_MARGIN;
        match (lacks_cars, competition.recent > QUIET_BOOKINGS_MAX) {
            (true, false) if is_small_fleet => Self::Backlog,
            (true, _) => Self::Shortage,
            (false, true) => Self::Busy,
            (false, false) => Self::Quiet,
        }
    }

    /// Returns true if more riders wait than cars are free.
    pub const fn lacks_cars(self) -> bool {
        matches!(self, Self::Shortage | Self::Backlog)
    }
}

/// Returns the time until the driver would arrive, in milliseconds.
pub fn arrival_ms(policy: &Policy, prospect: &Prospect) -> u64 {
    let Prospect { eta_ms, free_in_ms, .. } = *prospect;
    let stop_ms = if free_in_ms > 0 { u64::from(policy.stop_ms) } else { 0 };
    eta_ms.saturating_add(free_in_ms).saturating_add(stop_ms)
}

/// Returns the value that the matcher sorts by: the arrival time, minus the credit for waiting,
/// plus surcharges for a missed offer, for a rider who is still aboard, for each capability that
/// the booking does not need, and for each star that the driver lacks. In a shared car, the cost of
/// the insertion replaces the arrival time.
pub fn cost_ms(policy: &Policy, prospect: &Prospect) -> i64 {
    let car = prospect.candidate;
    let is_silent = car.has_missed_offer && prospect.idle_ms < MISSED_OFFER_TTL_MS;
    let surcharge_ms = u64::from(is_silent) * MISSED_OFFER_COST_MS
        + u64::from(prospect.free_in_ms > 0) * u64::from(policy.next_gain_ms)
        + u64::from(car.spare) * u64::from(policy.spare_capability_ms)
        + u64::from(car.rating_gap) * u64::from(policy.rating_weight_ms) / 10;
    let signed = |ms: u64| i64::try_from(ms).unwrap_or(i64::MAX);
    let arrival_ms = signed(arrival_ms(policy, prospect));
    let base_ms = prospect.shared.map_or(arrival_ms, |fit| fit.cost_ms.into());
    base_ms.saturating_add(signed(surcharge_ms)) - signed(credit_ms(policy, prospect))
}

/// Returns the credit for a driver that has waited for a ride. It is a share of the waiting time
/// with an upper bound, so that it breaks ties without making a queue.
fn credit_ms(policy: &Policy, prospect: &Prospect) -> u64 {
    let share_ms = prospect.idle_ms.saturating_mul(policy.fairness_pct.into()) / 100;
    share_ms.min(policy.fairness_max_ms.into())
}

/// Returns the priority of a booking where several want the same driver, in milliseconds of pickup
/// time.
///
/// It is a share of the waiting time minus a share of the ride. Long rides lower it, because where
/// cars are scarce, the driver is missing elsewhere for as long.
pub fn priority_ms(policy: &Policy, factors: BookingFactors) -> i64 {
    let percent_of =
        |ms: u64, pct: u16| i64::try_from(ms.saturating_mul(pct.into()) / 100).unwrap_or(i64::MAX);
    percent_of(factors.age_ms.into(), policy.age_weight_pct)
        - percent_of(factors.ride_ms, policy.ride_weight_pct)
        + i64::from(factors.options.is_scheduled) * SCHEDULED_PRIORITY_MS
}

/// Checks whether a booking may be offered to a driver.
///
/// A driver with a rider aboard gets it as their next ride. That binds both, so it is not done in a
/// shortage, where a nearer rider often turns up before the car is free.
pub fn fits(policy: &Policy, prospect: &Prospect, factors: BookingFactors) -> Result<(), Filter> {
    let may_follow = prospect.free_in_ms <= policy.next_within_ms.into()
        && !factors.market.lacks_cars()
        && !factors.options.is_replacement;
    if prospect.free_in_ms > 0 && !may_follow {
        return Err(Filter::Busy);
    }
    let market = if prospect.idle_ms >= SPARE_IDLE_MS { Market::Quiet } else { factors.market };
    let mut reach_ms = reach_ms(policy, BookingFactors { market, ..factors });
    // Callers and rides for later were promised a car, so the short reach does not apply to them.
    let may_lapse = factors.options.late_after_ms.is_none();
    if market == Market::Shortage && may_lapse && deadline_ms(policy, factors).is_some() {
        reach_ms = reach_ms.min(SHORTAGE_REACH_MS + prospect.idle_ms * SHORTAGE_REACH_GROWTH);
    }
    if prospect.idle_ms >= UNWANTED_IDLE_MS {
        reach_ms = reach_ms.max(SHORTAGE_REACH_MS.min(policy.pickup_cap_ms.into()));
    }
    if arrival_ms(policy, prospect) > reach_ms { Err(Filter::PickupCap) } else { Ok(()) }
}

/// Returns how long a driver who gets an offer now may take to the pickup, in milliseconds.
pub fn reach_ms(policy: &Policy, factors: BookingFactors) -> u64 {
    match deadline_ms(policy, factors) {
        Some(left_ms) => left_ms.min(policy.pickup_cap_ms.into()),
        None if factors.is_late() => u64::MAX,
        None => policy.pickup_cap_ms.into(),
    }
}

/// Returns the time within which a car must arrive if other riders may want it too, in
/// milliseconds.
///
/// It does not shrink for a call at the desk. That caller gets a car in the end, so passing them
/// over for a newer booking would only make the drive longer.
fn deadline_ms(policy: &Policy, factors: BookingFactors) -> Option<u64> {
    let has_new_riders = matches!(factors.market, Market::Busy | Market::Shortage);
    let competes = has_new_riders && !factors.options.is_scheduled;
    let left_ms = remaining_wait_ms(policy, factors.age_ms).filter(|_| competes)?;
    Some(if factors.options.late_after_ms.is_some() {
        policy.rider_wait_ms.into()
    } else {
        left_ms
    })
}

/// Returns what is left of a rider's wait, in milliseconds. `None` once it is over: a booking that
/// still searches then, such as one of the desk, has no deadline left to keep.
pub fn remaining_wait_ms(policy: &Policy, age_ms: u32) -> Option<u64> {
    policy.rider_wait_ms.checked_sub(age_ms).filter(|ms| *ms > 0).map(u64::from)
}

/// Returns the longest way with which a busy car is worth a route, in straight metres by way of its
/// drop-off. It must beat the `free` cars of a search, except in the widest one: a booking gets
/// there if those were not to be had.
pub fn next_ride_way_m(
    policy: &Policy,
    free: &[Prospect],
    competition: Competition,
    radius_m: u32,
) -> u32 {
    let costs_ms = free.iter().map(|car| cost_ms(policy, car).max(0).unsigned_abs());
    let best_ms = costs_ms.min().filter(|_| radius_m < WIDEST_RADIUS_M);
    if Market::of(competition, free.len(), false).lacks_cars() {
        return 0;
    }
    let handicap_ms = u64::from(policy.stop_ms) + u64::from(policy.next_gain_ms);
    drives_m(policy, best_ms.unwrap_or(u64::MAX).saturating_sub(handicap_ms))
}

/// Returns how far a driver gets in a time, in straight metres. It is twice the distance at the
/// policy's speed, because roads may be faster.
pub fn drives_m(policy: &Policy, ms: u64) -> u32 {
    let Policy { speed_cms, detour_pct, .. } = *policy;
    let metres = ms.saturating_mul(2 * u64::from(speed_cms)) / 1_000 / u64::from(detour_pct.max(1));
    u32::try_from(metres).unwrap_or(u32::MAX)
}

#[cfg(test)]
mod tests;
