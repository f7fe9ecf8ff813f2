//! The fault "an actor panics", and the invariant "no panic".

use crate::{check, job};
use actors::ActorKind;
use sim_cluster::clients::Workload;
use sim_cluster::plan::schedule::Schedule;
use sim_cluster::run::{Job, Run, run};
use sim_cluster::search::report::SearchReport;
use sim_harness::payments::WaitingBillStats;

/// Runs with card payments and frequent changes of driver, so that every kind of actor has work.
/// Panics are the only fault of the nodes.
fn run_with_panics(seed: u64) -> Run {
    let job = job(seed, "--plain --nodes 3 --with actor-panics,payments,small-gains,slow-cars");
    let plan = Schedule { drivers: 10, faults: Vec::new(), ..job.plan };
    let run = run(&Job { plan, ..job });
    check(seed, &run, Workload::Chaotic);
    run
}

#[test]
fn every_kind_of_actor_panics_at_every_fail_point_and_no_invariant_breaks() {
    let outcomes = [101, 105, 109].map(|seed| run_with_panics(seed).outcome);
    let SearchReport { actor_panics: all, waiting_bills: bills, .. } = SearchReport::of(&outcomes);
    let WaitingBillStats { paid, reduced, waived, after_notice, objections, lost_races, tips } =
        bills;
    let counts = [paid, reduced, waived, after_notice, objections, lost_races, tips];
    assert!(!counts.contains(&0), "the panics must meet each outcome of a bill: {bills:?}");
    for kind in ActorKind::ALL {
        let counts = all[kind.as_str()];
        assert!(counts.before_message > 0, "{kind}: {all:#?}");
        assert_eq!(counts.after_commit > 0, kind != ActorKind::Supply, "{kind}: {all:#?}");
    }
}

#[cfg(feature = "seeded-bugs")]
#[test]
fn a_panic_that_the_supervisor_hides_from_clients_is_a_violation() {
    let seeded_bug = Some("trip-actor-panics".to_owned());
    let outcome = run(&Job { seeded_bug, ..Job::quiet(1, Schedule::quiet(1, None)) }).outcome;
    assert!(outcome.done.carried > 0 && outcome.is_bad(), "{outcome:#?}");
    assert!(outcome.violations.iter().all(|it| it.invariant == "no panic"), "{outcome:#?}");
}
