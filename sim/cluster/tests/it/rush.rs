//! Tests of rush hours. Nodes that need time for each request recover from a short burst of faults,
//! unless phones retry without a budget. The last test shows in each CI run that the invariant can
//! fail, because seeded bugs of phones do not need the feature `seeded-bugs`.

use crate::seeds;
use sim_cluster::invariants::recovered;
use sim_cluster::plan::schedule::{Schedule, usual};
use sim_cluster::plan::seeded_bugs::UNBOUNDED_RETRIES;
use sim_cluster::run::{Job, Run, run};
use sim_cluster::world::trace::Detail;

/// Number of rush hours in CI. Each takes 5 s of one core.
const SEEDS: u64 = 2;

#[expect(clippy::print_stdout, reason = "the figures of a run help to understand a failure")]
fn rush(seed: u64, faults: bool, seeded_bug: Option<&str>) -> Run {
    let mut plan = Schedule::rush(seed, &usual());
    if !faults {
        plan.faults.clear();
    }
    let run = run(&Job {
        seeded_bug: seeded_bug.map(Into::into),
        ..Job::rush(seed, plan, Detail::Excerpt)
    });
    println!("seed {seed}: {} {:?}", run.summary(), run.outcome.served);
    run
}

#[test]
fn after_a_burst_of_faults_riders_are_served_as_before() {
    for seed in seeds(SEEDS) {
        let outcome = rush(seed, true, None).outcome;
        assert_eq!((outcome.violations, outcome.invalid), (vec![], vec![]), "seed {seed}");
    }
}

#[test]
fn faults_start_an_overload_that_phones_without_a_retry_budget_keep_going() {
    for seed in seeds(SEEDS) {
        let calm = rush(seed, false, Some(UNBOUNDED_RETRIES)).outcome;
        assert_eq!(calm.violations, [], "seed {seed}: without faults the bug does not show");
        let outcome = rush(seed, true, Some(UNBOUNDED_RETRIES)).outcome;
        let invariants: Vec<&str> =
            outcome.violations.iter().map(|violations| violations.invariant.as_str()).collect();
        assert_eq!(invariants, [recovered::INVARIANT], "seed {seed}");
    }
}
