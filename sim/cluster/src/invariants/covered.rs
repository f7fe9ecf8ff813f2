//! A run in which too little happened is invalid, neither good nor bad. Most faults of the plan
//! must have happened. A fault that was aimed at a leader must have hit one. Clients must have got
//! enough done meanwhile. Over a whole search, every kind of fault must have hit a leader.

use crate::plan::fault::Kind;
use serde::{Deserialize, Serialize};
use sim_harness::checker::liveness::Coverage;
use sim_harness::payments::WaitingBillStats;
use std::collections::BTreeMap;
use std::ops::AddAssign;

/// Minimum percentage of the planned faults that must have happened. Some wait for a state that
/// does not occur: a wipe waits while a partition lacks a replica.
const HAPPENED_MIN: usize = 60;
/// Minimum percentage of requests that must have got a final response.
const SETTLED_MIN: u64 = 90;
/// Minimum number of bookings.
const BOOKINGS_MIN: usize = 10;
/// Maximum percentage of invalid runs in a search.
const INVALID_MAX_PCT: usize = 10;

/// The result of one planned fault.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct FaultRecord {
    pub kind: Kind,
    /// When it began, in milliseconds. `None` if it was skipped.
    pub at_ms: Option<u64>,
    /// The machines that it hit.
    pub whom: String,
    /// Number of partitions whose leader it hit.
    pub led: usize,
    /// Whether it was aimed at a leader.
    pub aimed: bool,
    /// Its effect, or why it was skipped.
    pub note: String,
}

/// What the clients achieved.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClientStats {
    /// Requests that succeeded.
    pub ok: u64,
    /// Requests that were finally refused.
    pub rejected: u64,
    /// Tries that got the response "retry", or none.
    pub retry: u64,
    /// Requests that never got a final response.
    pub unsettled: u64,
    /// Bookings made.
    pub bookings: usize,
    /// Bookings that ended in a ride.
    pub carried: usize,
    /// Bookings that the liveness invariant covered.
    pub liveness: Coverage,
    /// Pieces of unfinished work whose progress was checked.
    pub watched: u64,
    /// What operators have checked.
    pub checks: Checks,
    /// Trips of a lost region that went on in the next one.
    pub restored: usize,
    pub waiting_bills: WaitingBillStats,
}

/// How much evidence the invariants of operators had.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Checks {
    /// Bookings that complete listings were expected to contain.
    pub listed: usize,
    /// How often a node showed a parked car.
    pub parked: usize,
    /// Pairs of concurrent ratings of which exactly one was stored.
    pub ratings: usize,
    /// Nodes that quoted a surge that varies between places.
    pub slopes: usize,
    /// Offers for a rider who avoids the nearest driver.
    pub avoided: usize,
}

impl AddAssign for Checks {
    fn add_assign(&mut self, other: Self) {
        self.listed += other.listed;
        self.parked += other.parked;
        self.ratings += other.ratings;
        self.slopes += other.slopes;
        self.avoided += other.avoided;
    }
}

/// Returns why a run is invalid. Empty if it is valid.
pub fn check(faults: &[FaultRecord], done: ClientStats) -> Vec<String> {
    let mut invalid = Vec::new();
    let happened = faults.iter().filter(|fault| fault.at_ms.is_some()).count();
    if happened * 100 < faults.len() * HAPPENED_MIN {
        invalid.push(format!("only {happened} of {} faults happened", faults.len()));
    }
    let missed = faults.iter().filter(|f| f.at_ms.is_some() && f.aimed && f.led == 0);
    invalid.extend(missed.map(|f| format!("{} was aimed at a leader, but hit {}", f.kind, f.whom)));
    let settled = done.ok + done.rejected;
    if settled * 100 < (settled + done.unsettled) * SETTLED_MIN || settled == 0 {
        invalid
            .push(format!("{settled} requests got a final response, {} did not", done.unsettled));
    }
    if faults.iter().any(|fault| fault.kind == Kind::RegionLoss) && done.restored == 0 {
        invalid.push("no trip went on in another region".into());
    }
    if done.bookings < BOOKINGS_MIN {
        invalid.push(format!("only {} bookings were made", done.bookings));
    }
    if done.liveness.checked == 0 {
        invalid.push("no booking had a free car outside of faults".into());
    }
    if done.watched == 0 {
        invalid.push("no unfinished work was seen outside of faults".into());
    }
    invalid
}

/// Returns why a search proves too little, if over a tenth of its runs are invalid. Few bookings
/// are also a sign of an outage, so such runs must not hide one.
pub fn check_search(invalid: usize, runs: usize) -> Option<String> {
    (invalid * 100 > runs * INVALID_MAX_PCT)
        .then(|| format!("{invalid} of {runs} runs are invalid"))
}

/// The kinds that hit no leader in a whole search, though they could have.
pub fn uncovered(faults: &[FaultRecord]) -> Vec<Kind> {
    let mut hit: BTreeMap<Kind, bool> = BTreeMap::new();
    for fault in faults {
        *hit.entry(fault.kind).or_default() |= fault.led > 0;
    }
    hit.into_iter().filter(|(kind, hit)| kind.hits() && !hit).map(|(kind, _)| kind).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn fault(at_ms: Option<u64>, led: usize, aimed: bool) -> FaultRecord {
        let whom = "n1".into();
        let note = String::new();
        FaultRecord { kind: Kind::Crash, at_ms, whom, led, aimed, note }
    }

    fn busy() -> ClientStats {
        ClientStats {
            ok: 100,
            rejected: 5,
            retry: 30,
            unsettled: 1,
            bookings: 20,
            carried: 12,
            liveness: Coverage { checked: 2, excluded: 5, late: 0 },
            watched: 9,
            ..ClientStats::default()
        }
    }

    #[test]
    fn a_run_in_which_nothing_happened_or_nobody_got_anything_is_invalid() {
        let good = [fault(Some(5), 2, true), fault(Some(6), 0, false)];
        assert_eq!(check(&good, busy()), [""; 0]);
        assert_eq!(check(&[fault(None, 0, true)], busy()).len(), 1);
        assert_eq!(check(&[fault(Some(5), 0, true)], busy()).len(), 1);
        assert_eq!(check(&good, ClientStats { unsettled: 50, ..busy() }).len(), 1);
        assert_eq!(check(&good, ClientStats::default()).len(), 4);
        let lost = [FaultRecord { kind: Kind::RegionLoss, ..fault(Some(5), 8, false) }];
        assert_eq!(check(&lost, busy()).len(), 1);
        assert_eq!(check(&lost, ClientStats { restored: 1, ..busy() }), [""; 0]);
    }

    #[test]
    fn a_search_fails_if_over_a_tenth_of_its_runs_are_invalid() {
        assert_eq!(check_search(6, 60), None);
        assert!(check_search(7, 60).is_some() && check_search(1, 1).is_some());
    }

    #[test]
    fn a_kind_that_never_hit_a_leader_is_named() {
        assert_eq!(uncovered(&[fault(Some(5), 0, false)]), [Kind::Crash]);
        assert_eq!(uncovered(&[fault(Some(5), 0, false), fault(Some(5), 1, false)]), []);
    }
}
