//! The default dispatch policy for a simulated city that runs faster than real time.
//!
//! The demo, chaos and the deterministic simulation compress time, so that a minute holds many
//! rides. At a speed of 40, cars drive 40 times as fast, and a rider's 15 minutes are 22.5 s.
//! Networks, disks and elections get no faster, so the durations that depend on them have lower
//! bounds. *City time* is the simulated time, and *wall time* is what the nodes' clocks show.

use crate::checker::liveness::{Limits, OFFER_WITHIN_MS};
use crate::city::travel::{Routes, StraightLineModel};
use crate::clients::context::Habits;
use crate::rounding::{saturating_round, saturating_u32};
use domain::policy::Policy;
use serde_json::json;

/// Extra lifetime of an offer when the simulation runs faster than real time, in wall-clock
/// milliseconds. Without it, offers expire on a busy machine while their responses are under way.
const OFFER_ROUND_TRIP_MS: u32 = 3_000;
/// The shortest interval between searches for a better driver, in wall-clock milliseconds. It has a
/// floor because speeding up the simulation makes a search no cheaper.
const REASSIGN_INTERVAL_MIN_MS: u32 = 750;
/// The nodes' default for `--backups-per-minute`.
const BACKUPS_PER_MINUTE: f64 = 6.0;

/// The dispatch settings, scaled to a simulation's speed. The nodes' flags and the liveness
/// checker's limits are both derived from them.
#[derive(Debug, Clone)]
pub struct ScaledPolicy {
    /// All durations are in wall time.
    pub policy: Policy,
    speed: f64,
    routes: Routes,
}

impl ScaledPolicy {
    /// Scales the default policy. `speed` is in simulated seconds per wall-clock second, so 1 is
    /// real time. `routes` has the driving times in simulated time.
    pub fn new(speed: f64, routes: &Routes) -> Self {
        Self { policy: scale(speed, routes.assumption()), speed, routes: routes.clone() }
    }

    /// Like [`new`](Self::new), but a booking searches for at least as long as its rider waits.
    pub fn for_habits(habits: &Habits, routes: &Routes) -> Self {
        let mut scaled = Self::new(habits.speed, routes);
        let policy = &mut scaled.policy;
        policy.booking_ttl_ms = wall_ms(habits.patience_ms, habits.speed);
        policy.rider_wait_ms = policy.rider_wait_ms.max(policy.booking_ttl_ms);
        policy.stop_ms = wall_ms(habits.boarding_ms, habits.speed);
        scaled
    }

    /// Makes two rare cases frequent, so that they often coincide with faults. A booking changes
    /// its driver to save as little as `reassign_gain_ms` of simulated time. And a driver who is
    /// still ending a trip is preferred to a free one who would arrive only slightly later.
    pub fn with_small_gains(mut self, reassign_gain_ms: u64) -> Self {
        self.policy.next_gain_ms = 0;
        self.policy.reassign_gain_ms = wall_ms(reassign_gain_ms, self.speed);
        self
    }

    /// Returns the flags for `hansom node`: one for each value that differs from its default.
    pub fn flags(&self) -> Vec<String> {
        let default = json!(Policy::default());
        let values = json!(self.policy);
        let changed = values.as_object().into_iter().flatten();
        let changed = changed.filter(|(name, value)| default[name] != **value);
        let mut flags: Vec<String> =
            changed.map(|(name, value)| format!("--set=policy.{name}={value}")).collect();
        flags.sort_unstable();
        // Trips end `speed` times as fast, so the rate limit for their backups on phones rises by
        // the same factor.
        let backups = saturating_u32(BACKUPS_PER_MINUTE * self.speed).max(1);
        flags.push(format!("--backups-per-minute={backups}"));
        flags
    }

    /// Returns the limits by which the liveness checker decides whether a booking got its offer in
    /// time.
    pub fn limits(&self) -> Limits {
        let Self { policy, speed, routes } = self;
        let city_ms = |wall_ms: u32| saturating_round(f64::from(wall_ms) * speed);
        Limits {
            within_ms: OFFER_WITHIN_MS,
            routes: routes.clone(),
            reach_ms: city_ms(policy.pickup_cap_ms),
            idle_ms: policy.attempt_ms.into(),
            wait_ms: city_ms(policy.rider_wait_ms),
            speed: *speed,
            offer_ttl_ms: policy.offer_ttl_ms.into(),
            backoff_ms: policy.offer_shown_ms.into(),
            offers_per_minute_max: policy.offers_per_minute_max.into(),
        }
    }
}

fn wall_ms(city_ms: u64, speed: f64) -> u32 {
    saturating_u32(city_ms as f64 / speed).max(1)
}

fn scale(speed: f64, roads: StraightLineModel) -> Policy {
    let default = Policy::default();
    let shorter = |city_ms: u32| wall_ms(city_ms.into(), speed);
    let faster = |rate: u32| saturating_u32(f64::from(rate) * speed).max(1);
    let round_trip_ms = if speed > 1.0 { OFFER_ROUND_TRIP_MS } else { 0 };
    let offers_per_minute = faster(default.offers_per_minute_max.into());
    // There is no `..default`, so a new setting does not compile until someone decides whether to
    // scale it.
    Policy {
        rider_wait_ms: shorter(default.rider_wait_ms),
        booking_ttl_ms: shorter(default.booking_ttl_ms),
        attempt_ms: shorter(default.attempt_ms),
        claim_window_ms: shorter(default.claim_window_ms),
        pickup_cap_ms: shorter(default.pickup_cap_ms),
        next_within_ms: shorter(default.next_within_ms),
        next_gain_ms: shorter(default.next_gain_ms),
        next_patience_ms: shorter(default.next_patience_ms),
        reassign_gain_ms: shorter(default.reassign_gain_ms),
        reassign_left_ms: shorter(default.reassign_left_ms),
        reassign_rest_ms: shorter(default.reassign_rest_ms),
        stop_ms: shorter(default.stop_ms),
        pickup_slack_ms: shorter(default.pickup_slack_ms),
        detour_max_ms: shorter(default.detour_max_ms),
        offer_ttl_ms: shorter(default.offer_ttl_ms) + round_trip_ms,
        offer_shown_ms: shorter(default.offer_shown_ms) + round_trip_ms,
        reassign_within_ms: shorter(default.reassign_within_ms) + round_trip_ms,
        reassign_every_ms: shorter(default.reassign_every_ms).max(REASSIGN_INTERVAL_MIN_MS),
        speed_cms: faster(roads.speed_cms),
        detour_pct: roads.detour_pct.max(100),
        top_speed_kmh: faster(default.top_speed_kmh),
        offers_per_minute_max: offers_per_minute.try_into().unwrap_or(u16::MAX),

        // Not scaled, because these depend on networks and outside services.
        claim_reserve_ms: default.claim_reserve_ms,
        fresh_ms: default.fresh_ms,
        payment_grace_ms: default.payment_grace_ms,

        // Not scaled, because people use the demo's pages in real time.
        pushed_offer_ms: default.pushed_offer_ms,
        desk_ttl_ms: default.desk_ttl_ms,
        schedule_lead_ms: default.schedule_lead_ms,
        no_show_ms: default.no_show_ms,
        no_show_shared_ms: default.no_show_shared_ms,
        advice_pickup_ms: default.advice_pickup_ms,
        advice_rest_ms: default.advice_rest_ms,
        tariff: default.tariff,

        // Not scaled, because these are not durations, or belong to a rule that is off by default.
        search_drivers: default.search_drivers,
        max_offers_per_attempt: default.max_offers_per_attempt,
        age_weight_pct: default.age_weight_pct,
        ride_weight_pct: default.ride_weight_pct,
        share_discount_bp: default.share_discount_bp,
        spare_capability_ms: default.spare_capability_ms,
        rating_weight_ms: default.rating_weight_ms,
        app_versions_min: default.app_versions_min,
        fairness_pct: default.fairness_pct,
        fairness_max_ms: default.fairness_max_ms,
        roads_eta: default.roads_eta,
        reassign_max: default.reassign_max,
        extras: default.extras,
        surge_min_bp: default.surge_min_bp,
        surge_max_bp: default.surge_max_bp,
        also_vehicles: default.also_vehicles,
        seats: default.seats,
        quote_range_pct: default.quote_range_pct,
        ride_order: default.ride_order,
        strikes_max: default.strikes_max,
        strikes_ban_s: default.strikes_ban_s,
        safety_answer_ms: default.safety_answer_ms,
        start_code: default.start_code,
        queue_zones: default.queue_zones,
        payment_methods: default.payment_methods,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_faster_simulation_shortens_durations_and_raises_speeds() {
        let policy = ScaledPolicy::for_habits(&Habits::usual(30.0), &Routes::straight(4.5, 1.4));
        assert_eq!(
            policy.flags().join(" ").replace("--set=policy.", ""),
            "attempt_ms=667 booking_ttl_ms=10000 claim_window_ms=10 \
             detour_max_ms=10000 detour_pct=140 next_gain_ms=4000 next_patience_ms=6000 \
             next_within_ms=20000 offer_shown_ms=3333 offer_ttl_ms=3500 offers_per_minute_max=180 \
             pickup_cap_ms=40000 pickup_slack_ms=4000 reassign_every_ms=750 reassign_gain_ms=4000 \
             reassign_left_ms=667 reassign_rest_ms=1000 reassign_within_ms=7000 \
             rider_wait_ms=30000 speed_cms=13500 stop_ms=1000 \
             top_speed_kmh=4500 --backups-per-minute=180"
        );
    }

    #[test]
    fn speed_1_gives_the_default_policy() {
        assert_eq!(ScaledPolicy::new(1.0, &Routes::straight(6.0, 1.3)).policy, Policy::default());
    }
}
