//! What the phones observe, and whether a fleet holds by that.

use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The time from sending a booking until a driver must have its offer, in milliseconds.
pub(super) const OFFER_DEADLINE_MS: u64 = 1_000;
/// The greatest age of a position beyond its phone's interval, and the longest time of a request
/// with its retries.
pub(super) const DEADLINE_MS: u64 = 2_000;
/// The timer of the driver's page, and how often it sends a position on the way to a pickup.
pub(super) const TICK_MS: u64 = 1_000;
/// How often it sends one otherwise, with the nodes' default settings.
pub(super) const DEFAULT_PING_MS: u64 = 4_000;

/// How many things have met their deadline, of how many.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Share {
    pub(super) timely: u64,
    pub(super) all: u64,
}

impl Share {
    pub(super) fn count(&mut self, is_timely: bool) {
        self.add(Self { timely: is_timely.into(), all: 1 });
    }

    const fn add(&mut self, other: Self) {
        self.timely += other.timely;
        self.all += other.all;
    }

    pub(super) fn pct(self) -> f64 {
        if self.all == 0 { 100.0 } else { 100.0 * self.timely as f64 / self.all as f64 }
    }
}

/// The observations of a period.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct Tally {
    pub(super) offers: Share,
    pub(super) positions: Share,
    /// Those samples of `positions` whose car was on its way to the pickup.
    pub(super) approaching: u64,
    pub(super) requests: Share,
    /// GET requests that were served, in time or not.
    pub(super) reads: u64,
    /// The latency of each response with status 429.
    pub(super) refusals_ms: Vec<f64>,
    /// The number of failed attempts, by endpoint and cause. Also counts rides that are marked for
    /// review.
    pub(super) errors: BTreeMap<String, u64>,
}

impl Tally {
    pub(super) fn sum(parts: &[Self]) -> Self {
        let mut sum = Self::default();
        for part in parts {
            sum.offers.add(part.offers);
            sum.positions.add(part.positions);
            sum.requests.add(part.requests);
            sum.reads += part.reads;
            sum.approaching += part.approaching;
            sum.refusals_ms.extend(&part.refusals_ms);
            for (error, count) in &part.errors {
                *sum.errors.entry(error.clone()).or_default() += count;
            }
        }
        sum
    }

    pub(super) fn holds(&self) -> bool {
        self.offers.pct() >= 95.0 && self.positions.pct() >= 99.0 && self.requests.pct() >= 99.0
    }
}

/// Returns the first second from which a fleet holds: in that second, in the next five together,
/// and until the end.
pub(super) fn recovery_second(seconds: &[Tally]) -> Option<usize> {
    (0..seconds.len().saturating_sub(4)).find(|&from| {
        [from + 1, from + 5, seconds.len()].iter().all(|&to| Tally::sum(&seconds[from..to]).holds())
    })
}

/// What a rider knows of their car. It is sampled once a second, so a silent stream counts too.
#[derive(Debug)]
pub(super) struct WatchedCar {
    /// When the newest position was sent, or else when the rider got their driver.
    pub(super) seen_at_ms: u64,
    pub(super) is_approaching: bool,
}

impl WatchedCar {
    /// Returns true if the position is fresh enough for the rate at which the phone should send.
    pub(super) fn is_timely(&self, now_ms: u64, ping_ms: Option<u64>) -> bool {
        let usual_ms = if self.is_approaching { TICK_MS } else { DEFAULT_PING_MS };
        now_ms <= self.seen_at_ms + ping_ms.unwrap_or(usual_ms) + DEADLINE_MS
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_position_may_be_two_seconds_older_than_its_phones_interval() {
        for (is_approaching, ping_ms, age_max_ms) in
            [(true, None, 3_000), (false, None, 6_000), (false, Some(500), 2_500)]
        {
            let car = WatchedCar { seen_at_ms: 0, is_approaching };
            assert!(car.is_timely(age_max_ms, ping_ms) && !car.is_timely(age_max_ms + 1, ping_ms));
        }
    }

    #[test]
    fn a_fleet_has_recovered_after_its_last_bad_second() {
        let second = |timely| Tally { requests: Share { timely, all: 9 }, ..Tally::default() };
        assert_eq!(recovery_second(&[9, 0, 9, 5, 9, 9, 9, 9, 9].map(second)), Some(4));
        assert_eq!(recovery_second(&[9, 9, 9, 9, 9, 9, 0, 9].map(second)), None);
    }
}
