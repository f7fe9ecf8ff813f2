//! **After all clocks are right again, an honest ride is billed right**: with the distance, the
//! duration and the date that its driver saw.

use super::Violation;
use crate::history::honest_ride::HonestRide;

/// The tolerance of a distance, in percent.
const DISTANCE_SLACK_PCT: u32 = 10;
/// The tolerance of a time. Bills have whole seconds, and the nodes' clocks agree only roughly.
const TIME_SLACK_MS: u64 = 2_000;

/// Returns a violation for each ride that failed, or whose bill differs from it.
pub fn check(rides: Vec<Result<HonestRide, String>>) -> Vec<Violation> {
    let found = rides.into_iter().filter_map(|ride| match ride {
        Ok(ride) => check_one(&ride),
        Err(what) => Some(Violation::WrongBill { what }),
    });
    found.collect()
}

fn check_one(ride: &HonestRide) -> Option<Violation> {
    let HonestRide { started, ended, driven_m, .. } = ride;
    let is_between =
        |ms: u64, least: u64, most: u64| least <= ms + TIME_SLACK_MS && ms <= most + TIME_SLACK_MS;
    let shortest_ms = ended.start().saturating_sub(*started.end());
    let longest_ms = ended.end().saturating_sub(*started.start());
    let parts = [
        ("distance", ride.billed_m.abs_diff(*driven_m) <= driven_m * DISTANCE_SLACK_PCT / 100),
        ("duration", is_between(ride.billed_ms, shortest_ms, longest_ms)),
        ("date", is_between(ride.billed_at_ms, *ended.start(), *ended.end())),
    ];
    let wrong: Vec<_> =
        parts.into_iter().filter(|(_, is_right)| !is_right).map(|(part, _)| part).collect();
    (!wrong.is_empty())
        .then(|| Violation::WrongBill { what: format!("wrong {}: {ride:?}", wrong.join(", ")) })
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::{Slot, TripId, WallMs};

    #[test]
    fn a_wrong_distance_duration_or_date_is_named() {
        let right = || HonestRide {
            trip: TripId::generate(Slot(1), WallMs(1), 1),
            driven_m: 120,
            started: 100_000..=100_100,
            ended: 105_000..=105_100,
            billed_m: 119,
            billed_ms: 4_000,
            billed_at_ms: 105_050,
        };
        assert_eq!(check_one(&right()), None);
        for (ride, text) in [
            (HonestRide { billed_m: 5, ..right() }, "wrong distance:"),
            (HonestRide { billed_ms: 0, ..right() }, "wrong duration:"),
            (HonestRide { billed_at_ms: 86_505_000, ..right() }, "wrong date:"),
        ] {
            assert!(check_one(&ride).unwrap().to_string().starts_with(text), "{text}");
        }
    }
}
