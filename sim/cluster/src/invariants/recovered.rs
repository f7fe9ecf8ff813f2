//! After the last fault of a rush hour, riders must be served as in a control run: the same seed
//! with the same arrivals, but without faults. An overload must not keep itself going.
//!
//! A healthy cluster may need a while for its backlog, so duration and depth are judged separately:
//!
//! * In each run, the last [`WINDOW`] riders are served at least 90 % as often as in the control.
//!   Riders keep arriving until that holds, but for at most [`RECOVERY_TIMEOUT`].
//! * In a search of many seeds, the same bound holds for all riders from [`SETTLE_TIME`] on.
//! * The control serves at least 90 %, or a general slowdown would pass.

use super::Violation;
use serde::{Deserialize, Serialize};
use std::time::Duration;

pub const INVARIANT: &str = "riders are served as without the faults";
const CONTROL_INVARIANT: &str = "a rush hour without faults serves its riders";
/// A rider without a driver leaves after this time.
pub const RIDER_PATIENCE: Duration = Duration::from_secs(8);
/// Riders count if they arrive at least this long after the last fault.
pub const SETTLE_TIME: Duration = Duration::from_secs(10);
/// How long after the last fault the last rider may arrive.
pub const RECOVERY_TIMEOUT: Duration = Duration::from_secs(45);
/// The number of riders by which the end of a run is judged.
pub const WINDOW: usize = 20;
const SERVED_MIN_PCT: usize = 90;
/// In a search of fewer seeds, one slow recovery would decide the result.
const SEARCH_SEEDS_MIN: usize = 16;

/// A rider who needed a driver.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RiderArrival {
    pub at: Duration,
    /// Whether the rider got a driver before they left.
    pub is_served: bool,
}

/// How the riders of one rush hour fared.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Recovery {
    /// The number of all riders, with those before [`SETTLE_TIME`].
    pub arrivals: usize,
    /// For each rider from then on, whether they were served.
    pub served: Vec<bool>,
    /// The same in the control run. Without one, all its riders count as served.
    pub control: Option<Vec<bool>>,
}

/// A group of riders, and how many of them were served.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize)]
pub struct Served {
    pub riders: usize,
    pub after_faults: usize,
    pub in_control: usize,
}

impl Served {
    /// Adds up the riders of several runs.
    pub fn total(runs: &[&Recovery]) -> Self {
        runs.iter().map(|run| run.last(usize::MAX)).fold(Self::default(), |a, b| Self {
            riders: a.riders + b.riders,
            after_faults: a.after_faults + b.after_faults,
            in_control: a.in_control + b.in_control,
        })
    }

    fn check(self) -> Option<Violation> {
        let Self { riders, after_faults, in_control } = self;
        (after_faults * 100 < in_control * SERVED_MIN_PCT).then(|| {
            let what = format!(
                "{after_faults} of {riders} riders got a driver, and {in_control} without faults"
            );
            Violation::new(INVARIANT, what)
        })
    }
}

impl Recovery {
    /// `heal` is when all faults ended.
    pub fn of(arrivals: &[RiderArrival], heal: Duration) -> Self {
        let counted = arrivals.iter().filter(|rider| rider.at >= heal + SETTLE_TIME);
        let served = counted.map(|rider| rider.is_served).collect();
        Self { arrivals: arrivals.len(), served, control: None }
    }

    /// Whether the last riders were served often enough.
    pub fn has_recovered(&self) -> bool {
        self.served.len() >= WINDOW && self.last(WINDOW).check().is_none()
    }

    /// False if the bounds would hold even against a perfect control, which is true of most seeds.
    pub fn needs_control(&self) -> bool {
        !self.has_recovered() || self.last(usize::MAX).check().is_some()
    }

    /// Checks the end of this run, and its control.
    pub fn check(&self) -> Option<Violation> {
        let Served { riders, in_control, .. } = self.last(usize::MAX);
        if riders < WINDOW || in_control * 100 < riders * SERVED_MIN_PCT {
            let what = format!("{in_control} of {riders} riders got a driver");
            return Some(Violation::new(CONTROL_INVARIANT, what));
        }
        self.last(WINDOW).check()
    }

    fn last(&self, riders: usize) -> Served {
        let riders = riders.min(self.served.len());
        let earlier = self.served.len() - riders;
        let count = |all: &[bool]| all.iter().skip(earlier).take(riders).filter(|is| **is).count();
        let in_control = self.control.as_deref().map_or(riders, count);
        Served { riders, after_faults: count(&self.served), in_control }
    }
}

/// Checks the riders of a whole search.
pub fn check_search(runs: &[&Recovery]) -> Option<Violation> {
    Served::total(runs).check().filter(|_| runs.len() >= SEARCH_SEEDS_MIN)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::ops::Range;

    /// Returns a run of 40 riders, with the unserved ones of the run and of its control.
    fn run(unserved: Range<usize>, in_control: Range<usize>) -> Recovery {
        let served = |unserved: Range<usize>| (0..40).map(|n| !unserved.contains(&n)).collect();
        Recovery { arrivals: 100, served: served(unserved), control: Some(served(in_control)) }
    }

    #[test]
    fn the_last_riders_are_compared_with_the_same_riders_of_the_control() {
        assert_eq!(run(38..40, 0..0).check(), None);
        assert_eq!(run(37..40, 0..2).check().unwrap().invariant, INVARIANT);
        assert_eq!(run(37..40, 38..40).check(), None);
    }

    #[test]
    fn a_bad_control_excuses_nothing() {
        assert_eq!(run(30..40, 30..40).check().unwrap().invariant, CONTROL_INVARIANT);
    }

    #[test]
    fn one_run_may_recover_late_but_not_all_runs_of_a_search() {
        let late = run(0..15, 0..0);
        assert_eq!(late.check(), None);
        assert_eq!(check_search(&[&late; 15]), None);
        assert!(check_search(&[&late; 16]).is_some());
    }
}
