//! A copy of a machine boots beside its original. `ledger`'s tests have the clones that have run
//! before.

use crate::story::simulate;
use sim_cluster::clients::open;
use sim_cluster::run::quiet_plan;
use std::time::Duration;
use tokio::time::sleep;

const LONGEST: Duration = Duration::from_mins(1);

/// Boots a clone of the first machine, and checks that only the clone stops, with this error.
fn boot_clone(cut_off_for: Duration, error: &'static str) {
    simulate(quiet_plan(1, &[]), LONGEST, async move |faults| {
        let nodes = ["n1", "n2", "n3"];
        faults
            .inject(move |sim, cluster| {
                cluster.add_clone(sim, 0);
                if !cut_off_for.is_zero() {
                    nodes.into_iter().for_each(|node| sim.partition(node, "n4"));
                }
            })
            .await;
        sleep(cut_off_for).await;
        faults.inject(move |sim, _| nodes.into_iter().for_each(|it| sim.repair(it, "n4"))).await;
        sleep(Duration::from_secs(8)).await;
        open(&[0, 1, 2]).await;
        faults
            .inject(move |_, cluster| {
                let errors = cluster.exit_errors();
                assert!(matches!(&errors[..], [(3, it)] if it.contains(error)), "{errors:?}");
                assert!(cluster.cluster_infos().values().all(|it| it.cluster.nodes.len() == 3));
            })
            .await;
    });
}

#[test]
fn a_clone_stops_before_it_joins() {
    boot_clone(Duration::ZERO, "is a copy of that of");
}

#[test]
fn a_clone_that_reaches_nobody_at_its_start_stops_once_it_does() {
    boot_clone(Duration::from_secs(3), "has gone back in time");
}
