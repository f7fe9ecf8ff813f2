//! Runs a story: one client that causes faults at the moments that it chooses.

use sim_cluster::clients::open;
use sim_cluster::run::visit_plan;
use sim_cluster::world::nodes::{Cluster, ClusterSpec};
use std::sync::mpsc;
use std::time::Duration;
use tokio::time::sleep;

type Fault = Box<dyn FnOnce(&mut turmoil::Sim<'_>, &Cluster) + Send>;

/// Lets a story cause faults, which only the simulation's outer loop can do.
pub(crate) struct Faults(mpsc::SyncSender<Fault>);

impl Faults {
    pub(crate) async fn inject(
        &self,
        fault: impl FnOnce(&mut turmoil::Sim<'_>, &Cluster) + Send + 'static,
    ) {
        self.0.try_send(Box::new(fault)).expect("at most one fault for each node at once");
        sleep(Duration::from_millis(5)).await;
    }

    pub(crate) async fn crash(&self, node: usize) {
        self.inject(move |sim, cluster| _ = cluster.crash(sim, node, 0)).await;
    }

    pub(crate) async fn restart(&self, node: usize) {
        self.inject(move |sim, cluster| cluster.restart(sim, node)).await;
    }
}

/// Starts all nodes, and begins the story when they are ready.
pub(crate) fn simulate(
    spec: ClusterSpec,
    longest: Duration,
    story: impl AsyncFnOnce(Faults) + Send + 'static,
) {
    let nodes = spec.initial_nodes * spec.regions;
    let (faults, queued) = mpsc::sync_channel::<Fault>(nodes);
    visit_plan(
        spec,
        longest,
        move |sim, cluster| queued.try_iter().for_each(|fault| fault(sim, cluster)),
        move || {
            Box::pin(async move {
                open(&Vec::from_iter(0..nodes)).await;
                story(Faults(faults)).await;
                Ok(())
            })
        },
    );
}
