//! The ordinary runs of the gate. A seed replays a bug only at the commit that had it, so none of
//! these is a regression test: a bug that a search finds gets a direct test.

use crate::{all_common_features, run_checked, seeds};
use sim_cluster::plan::fault::Kind;
use sim_cluster::plan::feature::Feature;

/// `.ci/run --full` continues with the next seed.
const DRAWN_SEEDS: u64 = 6;

#[test]
fn drawn_seeds_violate_no_invariant() {
    for seed in seeds(DRAWN_SEEDS) {
        let outcome = run_checked(seed, "--without unscaled");
        assert!(outcome.done.liveness.checked > 0, "seed {seed}: liveness was not checked");
    }
}

#[test]
fn all_common_features_work_together_during_a_gray_fault() {
    for seed in seeds(1) {
        let options = format!("{},long-fault --only jittery-link", all_common_features());
        let outcome = run_checked(seed, &options);
        let availability = outcome.availability;
        assert!(availability.during_faults > 0 && availability.late == 0, "{availability:?}");
        assert!(outcome.done.checks.avoided > 0, "the rider who avoids a driver got no offer");
        for feature in [Feature::Payments, Feature::Hails, Feature::SilentPhones] {
            assert!(outcome.took_effect(feature), "{:?}", outcome.effects);
        }
    }
}

/// Half of all bugs that searches have found were in changes of voters.
#[test]
fn voters_change_safely_while_links_are_cut() {
    for seed in seeds(2) {
        let outcome = run_checked(seed, "--plain --nodes 5 --only join,drain,wipe,isolate,halves");
        assert!(outcome.had_fault(Kind::Join) || outcome.had_fault(Kind::Wipe), "seed {seed}");
    }
}

#[test]
fn the_default_policy_in_real_time_takes_silent_drivers_off_duty() {
    for seed in seeds(1) {
        let outcome = run_checked(seed, "--plain --with unscaled,silent-phones,desk-bookings");
        for command in ["EndSilentDuty", "OpenBooking"] {
            assert!(outcome.commands[command].accepted > 0, "{command}");
        }
    }
}
