//! Tests of rush hours. Nodes that need time for each request recover from a short burst of faults,
//! unless phones retry without a budget. The last test shows in each CI run that the invariant can
//! fail, because seeded bugs of phones do not need the feature `seeded-bugs`.

use crate::{job, run_checked, seeds};
use sim_cluster::invariants::recovered;
use sim_cluster::plan::seeded_bugs::UNBOUNDED_RETRIES;
use sim_cluster::run::{Job, run};

/// Number of rush hours in CI.
const SEEDS: u64 = 2;

#[test]
fn after_a_burst_of_faults_riders_are_served_as_without_it() {
    for seed in seeds(SEEDS) {
        run_checked(seed, "--rush");
    }
}

/// The control run has the same phones, and would violate an invariant of its own.
#[test]
fn faults_start_an_overload_that_phones_without_a_retry_budget_keep_going() {
    for seed in seeds(SEEDS) {
        let seeded_bug = Some(UNBOUNDED_RETRIES.to_owned());
        let outcome = run(&Job { seeded_bug, ..job(seed, "--rush --only crash,pause") }).outcome;
        let invariants: Vec<&str> = outcome.violations.iter().map(|it| &*it.invariant).collect();
        assert_eq!(invariants, [recovered::INVARIANT], "seed {seed}");
    }
}
