//! The figures of a run.

use crate::fleet::{DWELL_MS, Fleet, Rider};
use crate::surge::SurgeStats;
use serde::Serialize;
use std::cmp::{Ordering, Reverse};

/// A difference of one rider in ten thousand does not count.
pub const TIE_SHARE: f64 = 1e-4;
/// A stop counts as late if the car arrives this long after its deadline, in milliseconds. Less
/// comes from the time between search and acceptance.
const LATE_MS: u64 = 2_000;
/// A drop-off counts as very late from this time after its deadline on, in milliseconds.
const VERY_LATE_MS: u64 = 120_000;
/// What a caller without a car counts for in the penalised wait, in milliseconds.
const CALLER_PATIENCE_MS: u64 = 3_600_000;

/// The figures of one run. In the penalised wait, a rider who was not served counts with the whole
/// patience. So a policy gains nothing by dropping the difficult riders.
#[derive(Debug, Clone, Copy, Default, PartialEq, Serialize)]
pub struct Score {
    /// Number of riders picked up.
    pub served: f64,
    /// Share of riders picked up, 0 to 1.
    pub share: f64,
    /// Mean time from request to pickup of the served riders, in seconds.
    pub wait_mean_s: f64,
    /// Median of that time, in seconds.
    pub wait_p50_s: f64,
    /// 95th percentile of that time, in seconds.
    pub wait_p95_s: f64,
    /// Mean wait of all riders, in seconds. Unserved riders count with their patience.
    pub penalised_s: f64,
    /// Kilometres driven without a rider, for each served rider.
    pub deadhead_km: f64,
    /// Share of all kilometres that are driven without a rider.
    pub deadhead_share: f64,
    /// Share of the cars' time in which they have nothing to do.
    pub idle_share: f64,
    /// Gini coefficient of the time with riders aboard, over all cars. Every car is online all the
    /// time.
    pub gini: f64,
    /// Number of replaced cars, for each served rider.
    pub swaps: f64,
    /// Median time to compute one decision, in microseconds.
    pub decision_p50_us: f64,
    /// 95th percentile of that time, in microseconds.
    pub decision_p95_us: f64,
    /// Total driving time, in minutes.
    pub driving_min: f64,
    /// Mean time by which served riders arrive later than if a car had left with them at once, in
    /// seconds. It is the wait plus the detour.
    pub delay_s: f64,
    /// Share of the served riders who were in the car together with another booking, 0 to 1.
    pub company_share: f64,
    /// Share of the stops of shared rides that the car reached after their deadline, 0 to 1.
    pub late_share: f64,
    /// Share of the drop-offs of shared rides that were over two minutes late, 0 to 1.
    pub very_late_share: f64,
    /// Share of the served riders among those who ride alone and at once, 0 to 1. It is 0 if there
    /// are none.
    pub private_share: f64,
    /// Share of the served riders among those who book for later, 0 to 1.
    pub scheduled_share: f64,
    /// Share of the riders who book for later and whose car is at most a minute late, 0 to 1.
    pub on_time_share: f64,
    /// Share of the served riders whose driver follows advice, 0 to 1.
    pub followers_share: f64,
    /// Share of the served riders among those who call the desk, 0 to 1.
    pub callers_share: f64,
    /// Mean wait of all callers, in seconds. Unserved callers count with an hour.
    pub callers_wait_s: f64,
    /// Kilometres driven with a rider aboard.
    pub paid_km: f64,
    /// Share of the served riders among the tenth with the longest rides, 0 to 1.
    pub longest_share: f64,
    /// What surge did. `None` if the run has no rule for it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub surge: Option<SurgeStats>,
}

impl Score {
    /// Returns the figures of a run that is over. `decisions_us` may be in any order.
    pub fn of(fleet: &Fleet<'_>, patience_ms: u64, mut decisions_us: Vec<u64>) -> Self {
        let served = || fleet.riders.iter().zip(fleet.requests).filter(|(rider, _)| rider.served);
        let mut waits: Vec<u64> =
            served().map(|(rider, request)| rider.pickup_ms - request.at_ms).collect();
        waits.sort_unstable();
        decisions_us.sort_unstable();
        let n = waits.len() as f64;
        let all = fleet.requests.len().max(1) as f64;
        let sum_s = waits.iter().sum::<u64>() as f64 / 1_000.0;
        let s = |ms: u64| ms as f64 / 1_000.0;
        let over_ms = served().map(|(rider, _)| rider.pickup_ms).max().unwrap_or(1);
        let busy_ms: u64 = fleet.cars.iter().map(|car| car.earning_ms + car.fetching_ms).sum();
        let busy_ms = busy_ms + 2 * DWELL_MS * waits.len() as u64;
        let driving_ms: u64 = fleet.cars.iter().map(|car| car.earning_ms + car.fetching_ms).sum();
        let swaps: u64 = fleet.riders.iter().map(|rider| u64::from(rider.swaps)).sum();
        let online_ms = over_ms as f64 * fleet.cars.len().max(1) as f64;
        let delays_ms =
            fleet.riders.iter().enumerate().filter(|(_, it)| it.served).map(|(number, it)| {
                it.dropoff_ms
                    .saturating_sub(fleet.requests[number].at_ms + DWELL_MS + fleet.ride_ms(number))
            });
        let count = |which: &dyn Fn(&Rider) -> bool| {
            fleet.riders.iter().filter(|it| which(it)).count() as f64
        };
        let shared = count(&|it| it.by_ms.is_some()).max(1.0);
        let callers = count(&|it| it.is_caller).max(1.0);
        let penalised_s = |which: &dyn Fn(&Rider) -> bool| {
            let riders = fleet.riders.iter().zip(fleet.requests).filter(|(it, _)| which(it));
            s(riders.map(|(it, request)| penalised_ms(it, request.at_ms, patience_ms)).sum())
        };
        let follows = |car: usize| fleet.cars[car].follows_advice;
        let is_plain = |it: &Rider| !it.shares && !it.is_scheduled;
        let scheduled = count(&|it| it.is_scheduled).max(1.0);
        let on_time = served()
            .filter(|(it, request)| it.is_scheduled && it.pickup_ms <= request.at_ms + 60_000);
        let late_pickups =
            count(&|it| it.by_ms.is_some_and(|(by_ms, _)| it.pickup_ms > by_ms + LATE_MS));
        let late_dropoffs =
            |ms| count(&|it| it.by_ms.is_some_and(|(_, by_ms)| it.dropoff_ms > by_ms + ms));
        Self {
            delay_s: s(delays_ms.sum()) / n.max(1.0),
            company_share: count(&|it| it.had_company) / n.max(1.0),
            late_share: (late_pickups + late_dropoffs(LATE_MS)) / (2.0 * shared),
            very_late_share: late_dropoffs(VERY_LATE_MS) / shared,
            private_share: count(&|it| it.served && is_plain(it)) / count(&is_plain).max(1.0),
            scheduled_share: count(&|it| it.served && it.is_scheduled) / scheduled,
            on_time_share: on_time.count() as f64 / scheduled,
            followers_share: count(&|it| it.served && it.car.is_some_and(follows)) / n.max(1.0),
            served: n,
            share: n / all,
            wait_mean_s: sum_s / n.max(1.0),
            wait_p50_s: s(percentile(&waits, 50)),
            wait_p95_s: s(percentile(&waits, 95)),
            penalised_s: penalised_s(&|_| true) / all,
            deadhead_km: fleet.deadhead_m as f64 / 1_000.0 / n.max(1.0),
            deadhead_share: fleet.deadhead_m as f64 / fleet.driven_m.max(1) as f64,
            idle_share: (1.0 - busy_ms as f64 / online_ms).max(0.0),
            gini: gini(fleet.cars.iter().map(|car| car.earning_ms).collect()),
            swaps: swaps as f64 / n.max(1.0),
            decision_p50_us: percentile(&decisions_us, 50) as f64,
            decision_p95_us: percentile(&decisions_us, 95) as f64,
            driving_min: driving_ms as f64 / 60_000.0,

            callers_share: count(&|it| it.served && it.is_caller) / callers,
            callers_wait_s: penalised_s(&|it| it.is_caller) / callers,
            paid_km: (fleet.driven_m - fleet.deadhead_m) as f64 / 1_000.0,
            longest_share: longest_share(fleet),
            surge: fleet.surge,
        }
    }

    /// Returns the mean of runs, figure by figure.
    pub fn mean(runs: &[Self]) -> Self {
        let of = |figure: fn(&Self) -> f64| {
            runs.iter().map(figure).sum::<f64>() / runs.len().max(1) as f64
        };
        Self {
            served: of(|it| it.served),
            share: of(|it| it.share),
            wait_mean_s: of(|it| it.wait_mean_s),
            wait_p50_s: of(|it| it.wait_p50_s),
            wait_p95_s: of(|it| it.wait_p95_s),
            penalised_s: of(|it| it.penalised_s),
            deadhead_km: of(|it| it.deadhead_km),
            deadhead_share: of(|it| it.deadhead_share),
            idle_share: of(|it| it.idle_share),
            gini: of(|it| it.gini),
            swaps: of(|it| it.swaps),
            decision_p50_us: of(|it| it.decision_p50_us),
            decision_p95_us: of(|it| it.decision_p95_us),
            driving_min: of(|it| it.driving_min),
            delay_s: of(|it| it.delay_s),
            company_share: of(|it| it.company_share),
            late_share: of(|it| it.late_share),
            very_late_share: of(|it| it.very_late_share),
            private_share: of(|it| it.private_share),
            scheduled_share: of(|it| it.scheduled_share),
            on_time_share: of(|it| it.on_time_share),
            followers_share: of(|it| it.followers_share),
            callers_share: of(|it| it.callers_share),
            callers_wait_s: of(|it| it.callers_wait_s),
            paid_km: of(|it| it.paid_km),
            longest_share: of(|it| it.longest_share),
            surge: SurgeStats::mean(&runs.iter().map(|it| it.surge).collect::<Vec<_>>()),
        }
    }
}

fn longest_share(fleet: &Fleet<'_>) -> f64 {
    let mut riders = Vec::from_iter(0..fleet.riders.len());
    riders.sort_by_key(|rider| Reverse(fleet.ride_ms(*rider)));
    riders.truncate(riders.len().div_ceil(10));
    let served = riders.iter().filter(|rider| fleet.riders[**rider].served).count();
    served as f64 / riders.len().max(1) as f64
}

/// Returns the wait of a rider who requested at `at_ms`, or their whole patience if they were not
/// served.
fn penalised_ms(rider: &Rider, at_ms: u64, patience_ms: u64) -> u64 {
    match rider.gives_up_ms {
        _ if rider.served => rider.pickup_ms - at_ms,
        _ if rider.is_caller => CALLER_PATIENCE_MS,
        Some(gives_up_ms) => gives_up_ms - at_ms,
        None => patience_ms,
    }
}

/// Returns the value that `percent` of all do not exceed, by nearest rank; 0 if there are no
/// values.
fn percentile(sorted: &[u64], percent: usize) -> u64 {
    let rank = (sorted.len() * percent).div_ceil(100).max(1) - 1;
    sorted.get(rank).copied().unwrap_or_default()
}

/// Returns the Gini coefficient: 0 if all values are equal, near 1 if one has everything.
fn gini(mut values: Vec<u64>) -> f64 {
    values.sort_unstable();
    let n = values.len() as f64;
    let sum = values.iter().sum::<u64>() as f64;
    let ranked: f64 = (1..).zip(&values).map(|(rank, value)| f64::from(rank) * *value as f64).sum();
    if sum == 0.0 { 0.0 } else { (2.0 * ranked / sum - n - 1.0) / n }
}

/// A mean of paired differences, with half the width of its 95 % confidence interval.
#[derive(Debug, Clone, Copy, PartialEq, Serialize)]
pub struct Difference {
    pub mean: f64,
    /// Half the width of the 95 % confidence interval; `None` for fewer than two pairs.
    pub half: Option<f64>,
}

impl Difference {
    /// Compares the difference with 0. It is equal if the interval contains 0, or the mean is
    /// within `tie`. A single pair has no interval, so only its mean counts.
    pub fn sign(&self, tie: f64) -> Ordering {
        if self.mean.abs() > self.half.unwrap_or(0.0).max(tie) {
            self.mean.total_cmp(&0.0)
        } else {
            Ordering::Equal
        }
    }

    /// Computes the differences `this - that` of pairs `(this, that)`.
    pub fn of(pairs: impl IntoIterator<Item = (f64, f64)>) -> Self {
        let off: Vec<f64> = pairs.into_iter().map(|(this, that)| this - that).collect();
        let n = off.len() as f64;
        let mean = off.iter().sum::<f64>() / n.max(1.0);
        if off.len() < 2 {
            return Self { mean, half: None };
        }
        let variance = off.iter().map(|off| (off - mean).powi(2)).sum::<f64>() / (n - 1.0);
        Self { mean, half: Some(t95(off.len() - 1) * (variance / n).sqrt()) }
    }
}

/// Returns the 97.5 % quantile of Student's t with so many degrees of freedom, from the table in
/// NIST's e-Handbook of Statistical Methods, 1.3.6.7.2. Between two entries it returns the one of
/// fewer degrees, which gives a wider interval.
fn t95(degrees: usize) -> f64 {
    const FIRST: [f64; 30] = [
        12.706, 4.303, 3.182, 2.776, 2.571, 2.447, 2.365, 2.306, 2.262, 2.228, 2.201, 2.179, 2.160,
        2.145, 2.131, 2.120, 2.110, 2.101, 2.093, 2.086, 2.080, 2.074, 2.069, 2.064, 2.060, 2.056,
        2.052, 2.048, 2.045, 2.042,
    ];
    match degrees {
        0 => f64::INFINITY,
        1..=30 => FIRST[degrees - 1],
        31..=39 => 2.042,
        40..=59 => 2.021,
        60..=99 => 2.000,
        100.. => 1.984,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_interval_of_known_pairs_is_the_textbooks() {
        let difference = Difference::of([(3.0, 1.0), (5.0, 1.0), (7.0, 1.0)]);
        // Differences 2, 4, 6: sd 2, t(2) = 4.303, so 4.303 * 2 / sqrt(3).
        assert!((difference.mean - 4.0).abs() < 1e-12);
        assert!((difference.half.unwrap() - 4.9687).abs() < 1e-3);
        assert_eq!(Difference::of([(1.0, 0.0)]).half, None);
    }

    #[test]
    fn gini_is_nought_among_equals_and_high_where_one_has_all() {
        assert!(gini(vec![5; 10]).abs() < 1e-12);
        assert!((gini(vec![0, 0, 0, 8]) - 0.75).abs() < 1e-12);
        assert_eq!(gini(vec![]), 0.0);
    }
}
