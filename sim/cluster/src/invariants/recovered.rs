//! After the last fault of a rush hour, riders must be served as in one without faults. An overload
//! must not keep itself going.
//!
//! The bound is fixed. A comparison with the same seed without faults would double the cost of each
//! run. Rush hours without faults keep the bound (`tests/it/rush.rs`).

use super::Violation;
use serde::{Deserialize, Serialize};
use std::time::Duration;

/// The name of the invariant.
pub const INVARIANT: &str = "riders are served as before the faults";
/// A rider without a driver leaves after this time.
pub const RIDER_PATIENCE: Duration = Duration::from_secs(8);
/// How long after the last fault the backlog must be done.
pub const SETTLE_TIME: Duration = Duration::from_secs(10);
/// Percentage of the riders who arrive after that and must get a driver. With an overload that
/// keeps itself going, none do. The bound is low because nodes are busy for 60 % of their time, so
/// a queue can form later and end by itself. That cost half of the riders in one of 64 runs.
const SERVED_MIN: usize = 25;
/// With fewer riders, a percentage means nothing.
const RIDERS_MIN: usize = 20;

/// A rider who needs a driver.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RiderArrival {
    /// When the rider arrived.
    pub at: Duration,
    /// How long it took to get a driver. `None` if the rider got none.
    pub took: Option<Duration>,
}

/// How many riders were served.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Served {
    pub riders: usize,
    /// How many of them got a driver before they left.
    pub served: usize,
}

/// Counts the riders who arrived after the backlog must be done. `repaired` is when all faults ended.
pub fn count(arrivals: &[RiderArrival], repaired: Duration) -> Served {
    let after = arrivals.iter().filter(|hail| hail.at >= repaired + SETTLE_TIME);
    let in_time = |hail: &&RiderArrival| hail.took.is_some_and(|took| took <= RIDER_PATIENCE);
    Served { riders: after.clone().count(), served: after.filter(in_time).count() }
}

/// Returns the violation if too few riders were served.
pub fn check(Served { riders, served }: Served) -> Option<Violation> {
    let what =
        format!("{served} of {riders} riders got a driver, {SETTLE_TIME:?} after the last fault");
    (served * 100 < riders * SERVED_MIN).then(|| Violation::new(INVARIANT, what))
}

/// Why the run is invalid. `None` if it is valid.
pub fn invalid(Served { riders, .. }: Served) -> Option<String> {
    (riders < RIDERS_MIN).then(|| format!("only {riders} riders came after the last fault"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_riders_count_who_came_after_the_backlog_and_were_served_in_time() {
        let s = Duration::from_secs;
        let hail = |at, took: Option<u64>| RiderArrival { at: s(at), took: took.map(s) };
        let arrivals = [hail(25, None), hail(31, Some(2)), hail(32, Some(9)), hail(33, None)];
        let served = count(&arrivals, s(20));
        assert_eq!(served, Served { riders: 3, served: 1 });
        assert!(invalid(served).is_some());
        assert!(check(Served { riders: 32, served: 7 }).is_some());
        assert_eq!(check(Served { riders: 32, served: 8 }), None);
    }
}
