//! What the phones observe, and whether a fleet holds by that.

use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The time from sending a booking until a driver must have its offer, in milliseconds.
pub(super) const OFFER_DEADLINE_MS: u64 = 1_000;
/// The greatest age of a position, and the longest time of a request with its retries.
pub(super) const DEADLINE_MS: u64 = 2_000;
pub(super) const POSITION_INTERVAL_MS: u64 = 1_000;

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
    pub(super) requests: Share,
    /// GET requests that were served, in time or not.
    pub(super) reads: u64,
    /// The latency of each response with status 429.
    pub(super) refusals_ms: Vec<f64>,
    /// The number of failed attempts, by endpoint and cause. Also counts rides that are marked for review.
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

/// When a rider's next position is due, in milliseconds. One is due each second, and is missed if
/// another second passes. So jitter costs nothing, but a slow or silent stream does.
#[derive(Debug)]
pub(super) struct PositionDue(pub(super) u64);

impl PositionDue {
    pub(super) fn count_missed(&mut self, now_ms: u64, positions: &mut Share) {
        while now_ms > self.0 + POSITION_INTERVAL_MS {
            positions.count(false);
            self.0 += POSITION_INTERVAL_MS;
        }
    }

    pub(super) fn count_received(&mut self, now_ms: u64, seen_at_ms: u64, positions: &mut Share) {
        self.count_missed(now_ms, positions);
        positions.count(now_ms <= seen_at_ms + DEADLINE_MS);
        self.0 = self.0.min(now_ms) + POSITION_INTERVAL_MS;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn old_and_missing_positions_count_against_a_fleet_and_jitter_does_not() {
        let receive = |times_ms: &[u64], age_ms| {
            let (mut due, mut share) = (PositionDue(10_000), Share::default());
            times_ms.iter().for_each(|at| due.count_received(*at, at - age_ms, &mut share));
            (share.timely, share.all)
        };
        assert_eq!(receive(&[10_000, 11_900, 12_000, 13_400], 500), (4, 4));
        assert_eq!(receive(&[10_000, 12_100, 14_200, 16_300], 500), (4, 7));
        assert_eq!(receive(&[10_000, 11_000], 2_001), (0, 2));
    }

    #[test]
    fn a_fleet_has_recovered_after_its_last_bad_second() {
        let second = |timely| Tally { requests: Share { timely, all: 9 }, ..Tally::default() };
        assert_eq!(recovery_second(&[9, 0, 9, 5, 9, 9, 9, 9, 9].map(second)), Some(4));
        assert_eq!(recovery_second(&[9, 9, 9, 9, 9, 9, 0, 9].map(second)), None);
    }
}
