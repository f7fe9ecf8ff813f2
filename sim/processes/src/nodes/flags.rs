//! The dispatch policy of a run, as flags for its nodes: the product's usual durations, divided by
//! the speed of the city. Protocol timers are not part of the policy, and not changed. The same is
//! true of a claim's reservation, which must outlast a round trip between nodes. The time that an
//! offer needs to reach a phone and return is added unscaled. Trips are shorter by the speed, so
//! drivers' phones may back them up more often by the same factor.

use h3o::CellIndex;
use sim_harness::checker::liveness::{Limits, OFFER_WITHIN_MS};
use sim_harness::city::travel::{Routes, StraightLineModel};
use sim_harness::clients::context::Habits;
use sim_harness::rounding::saturating_u32;
use std::collections::BTreeMap;

/// How long a driver has to respond, in city milliseconds.
const OFFER_TTL_MS: u64 = 15_000;
/// How long the driver's phone shows the offer, in city milliseconds.
const OFFER_SHOWN_MS: u64 = 10_000;
/// Additional lifetime of an offer at any speed, in wall milliseconds. In a fast city drivers
/// respond faster, but networks, disks and queues do not. Without it, offers expire on a busy
/// machine while their responses are under way.
const OFFER_ROUND_TRIP_MS: u32 = 3_000;
/// How long one search radius is tried, in city milliseconds.
const ATTEMPT_MS: u64 = 20_000;
/// How long claims on a contended driver are collected, in city milliseconds.
const CLAIM_WINDOW_MS: u64 = 300;
/// The longest drive to a pickup, in city milliseconds.
const PICKUP_CAP_MS: u64 = 1_200_000;
/// How long a booking waits for a busy car, in city milliseconds, unless its rider is more patient.
const RIDER_WAIT_MS: u64 = 900_000;
/// The defaults of next rides and of the change to a better driver, in city milliseconds.
const NEXT_WITHIN_MS: u64 = 600_000;
const NEXT_GAIN_MS: u64 = 120_000;
const NEXT_PATIENCE_MS: u64 = 180_000;
const REASSIGN_GAIN_MS: u64 = 120_000;
const REASSIGN_WITHIN_MS: u64 = 120_000;
const REASSIGN_LEFT_MS: u64 = 20_000;
const REASSIGN_REST_MS: u64 = 30_000;
const REASSIGN_EVERY_MS: u64 = 5_000;
/// The shortest interval between searches for a better driver, in wall milliseconds. A search costs as
/// much in a fast city as in a real one.
const REASSIGN_EVERY_MIN_MS: u32 = 750;
/// The `reassign_gain_ms` of [`eager_flags`], in city milliseconds.
const EAGER_GAIN_MS: u64 = 45_000;
/// Backup requests that each driver's phone may send in a minute of city time: the nodes' default.
const BACKUPS_PER_MINUTE: f64 = 6.0;
/// The default of `offers_per_minute_max`, per minute of the city.
const OFFERS_PER_MINUTE: f64 = 6.0;
/// The highest speed that nodes believe, in km/h of city time: their default.
const TOP_SPEED_KMH: f64 = 150.0;
/// How much a shared ride may be delayed at its pickup, and on its way.
const PICKUP_SLACK_MS: u64 = 120_000;
const DETOUR_MAX_MS: u64 = 300_000;

/// Values of the policy by name.
type PolicyValues = BTreeMap<&'static str, String>;

/// Returns the flags for `hansom node`.
pub(crate) fn flags(habits: &Habits, roads: StraightLineModel, split: &[CellIndex]) -> Vec<String> {
    to_flags(scaled_policy(habits, roads), habits, split)
}

/// Like [`flags`], but with smaller gains for next rides and for the change to a better driver, so that faults meet
/// many of them.
pub(crate) fn eager_flags(
    habits: &Habits,
    roads: StraightLineModel,
    split: &[CellIndex],
) -> Vec<String> {
    let mut pairs = scaled_policy(habits, roads);
    pairs.insert("next_gain_ms", "0".into());
    pairs.insert("reassign_gain_ms", wall_ms(habits, EAGER_GAIN_MS).to_string());
    to_flags(pairs, habits, split)
}

/// Returns what nodes with [`flags`] or [`eager_flags`] promise a searching booking.
pub(crate) fn limits(habits: &Habits, routes: &Routes) -> Limits {
    Limits {
        within_ms: OFFER_WITHIN_MS,
        routes: routes.clone(),
        reach_ms: PICKUP_CAP_MS,
        idle_ms: wall_ms(habits, ATTEMPT_MS).into(),
        wait_ms: RIDER_WAIT_MS.max(habits.patience_ms),
        speed: habits.speed,
        offer_ttl_ms: (wall_ms(habits, OFFER_TTL_MS) + OFFER_ROUND_TRIP_MS).into(),
        backoff_ms: (wall_ms(habits, OFFER_SHOWN_MS) + OFFER_ROUND_TRIP_MS).into(),
        offers_per_minute_max: offers_per_minute(habits) as usize,
    }
}

fn wall_ms(habits: &Habits, city_ms: u64) -> u32 {
    saturating_u32(city_ms as f64 / habits.speed).max(1)
}

fn offers_per_minute(habits: &Habits) -> u32 {
    saturating_u32(OFFERS_PER_MINUTE * habits.speed).max(1)
}

fn scaled_policy(habits: &Habits, roads: StraightLineModel) -> PolicyValues {
    let scaled = |city_ms: u64| wall_ms(habits, city_ms).to_string();
    let there_and_back =
        |city_ms: u64| (wall_ms(habits, city_ms) + OFFER_ROUND_TRIP_MS).to_string();
    PolicyValues::from([
        ("offer_ttl_ms", there_and_back(OFFER_TTL_MS)),
        ("offer_shown_ms", there_and_back(OFFER_SHOWN_MS)),
        // A booking searches for at least as long as its rider waits.
        ("booking_ttl_ms", scaled(habits.patience_ms)),
        ("rider_wait_ms", scaled(RIDER_WAIT_MS.max(habits.patience_ms))),
        ("attempt_ms", scaled(ATTEMPT_MS)),
        ("claim_window_ms", scaled(CLAIM_WINDOW_MS)),
        ("pickup_cap_ms", scaled(PICKUP_CAP_MS)),
        ("next_within_ms", scaled(NEXT_WITHIN_MS)),
        ("next_gain_ms", scaled(NEXT_GAIN_MS)),
        ("next_patience_ms", scaled(NEXT_PATIENCE_MS)),
        ("reassign_gain_ms", scaled(REASSIGN_GAIN_MS)),
        ("reassign_within_ms", there_and_back(REASSIGN_WITHIN_MS)),
        ("reassign_left_ms", scaled(REASSIGN_LEFT_MS)),
        ("reassign_rest_ms", scaled(REASSIGN_REST_MS)),
        (
            "reassign_every_ms",
            wall_ms(habits, REASSIGN_EVERY_MS).max(REASSIGN_EVERY_MIN_MS).to_string(),
        ),
        ("stop_ms", scaled(habits.boarding_ms)),
        ("pickup_slack_ms", scaled(PICKUP_SLACK_MS)),
        ("detour_max_ms", scaled(DETOUR_MAX_MS)),
        // Nodes estimate in wall time, in which cars are faster by the same factor.
        ("speed_cms", saturating_u32(f64::from(roads.speed_cms) * habits.speed).max(1).to_string()),
        ("top_speed_kmh", saturating_u32(TOP_SPEED_KMH * habits.speed).max(1).to_string()),
        ("detour_pct", roads.detour_pct.max(100).to_string()),
        ("offers_per_minute_max", offers_per_minute(habits).to_string()),
    ])
}

fn to_flags(pairs: PolicyValues, habits: &Habits, split: &[CellIndex]) -> Vec<String> {
    let mut flags: Vec<String> =
        pairs.into_iter().map(|(name, value)| format!("--set=policy.{name}={value}")).collect();
    let backups = saturating_u32(BACKUPS_PER_MINUTE * habits.speed).max(1);
    flags.push(format!("--backups-per-minute={backups}"));
    if !split.is_empty() {
        let cells: Vec<String> = split.iter().map(ToString::to_string).collect();
        flags.extend(["--split-cells".to_owned(), cells.join(",")]);
    }
    flags
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn durations_shrink_and_speeds_grow_with_the_city() {
        let roads = StraightLineModel { speed_cms: 450, detour_pct: 140 };
        let text = flags(&Habits::usual(30.0), roads, &[]).join(" ");
        assert_eq!(
            text.replace("--set=policy.", ""),
            "attempt_ms=667 booking_ttl_ms=10000 claim_window_ms=10 \
             detour_max_ms=10000 detour_pct=140 next_gain_ms=4000 next_patience_ms=6000 \
             next_within_ms=20000 offer_shown_ms=3333 offer_ttl_ms=3500 offers_per_minute_max=180 \
             pickup_cap_ms=40000 pickup_slack_ms=4000 reassign_every_ms=750 reassign_gain_ms=4000 \
             reassign_left_ms=667 reassign_rest_ms=1000 reassign_within_ms=7000 \
             rider_wait_ms=30000 speed_cms=13500 stop_ms=1000 \
             top_speed_kmh=4500 --backups-per-minute=180"
        );
    }
}
