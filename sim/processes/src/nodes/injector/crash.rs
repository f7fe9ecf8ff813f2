//! Kills nodes with SIGKILL, starts them again, and measures how long their partitions do not
//! serve.

use super::FaultInjector;
use crate::nodes::process::ClusterError;
use crate::nodes::takeover::{FirstSuccess, Probes};
use proto::units::MonoMs;
use sim_harness::clients::client::Client;
use sim_harness::random::SeededRng;
use std::time::Duration;

/// Which nodes are killed, and how they come back.
#[derive(Debug, Clone)]
pub(crate) enum Crash {
    /// One node restarts on its disk.
    Restart { node_index: usize, downtime: Duration },
    /// One node loses its disk, and a new node takes its node index at once.
    DiskLoss { node_index: usize },
    /// A majority of the nodes, or all of them, restart on their disks.
    Outage { node_indexes: Vec<usize>, downtime: Duration },
}

impl Crash {
    pub(crate) fn node_indexes(&self) -> &[usize] {
        match self {
            Self::Restart { node_index, .. } | Self::DiskLoss { node_index } => {
                std::slice::from_ref(node_index)
            }
            Self::Outage { node_indexes, .. } => node_indexes,
        }
    }
}

/// A step of a crash, reported when it happens. Nodes are given by their node index.
#[derive(Debug, Clone, Copy)]
pub(crate) enum CrashEvent {
    Killed(usize),
    Started(usize),
    Ready { node_index: usize, after_ms: u64 },
    Failover(FirstSuccess),
}

/// How the cluster recovered from a crash.
#[derive(Debug)]
pub(crate) struct CrashOutcome {
    pub(crate) killed_at: MonoMs,
    pub(crate) started_at: MonoMs,
    /// Time from the start until all killed nodes were ready.
    pub(crate) ready_after_ms: u64,
    /// An error for each node that did not become ready.
    pub(crate) not_ready: Vec<ClusterError>,
    /// Time from the kill until each partition that the node led served again. After an outage:
    /// from the start, for all partitions.
    pub(crate) failovers: Vec<FirstSuccess>,
}

impl FaultInjector {
    /// Injects a crash, and waits until its nodes are ready and its partitions serve. `led` has the
    /// partitions that the nodes lead.
    pub(crate) async fn crash(
        &self,
        crash: &Crash,
        led: &[u16],
        client: &Client,
        probes: &Probes,
        mut rng: SeededRng,
        on_event: &(dyn Fn(CrashEvent) + Sync),
    ) -> Result<CrashOutcome, ClusterError> {
        let victims = crash.node_indexes();
        for node_index in victims {
            self.save_counters(*node_index, client).await;
        }
        let killed_at = self.clock.mono();
        self.cluster().kill_many(victims);
        victims.iter().copied().map(CrashEvent::Killed).for_each(on_event);

        let start = async {
            if let Crash::Restart { downtime, .. } | Crash::Outage { downtime, .. } = crash {
                tokio::time::sleep(*downtime).await;
            }
            for &node_index in victims {
                match crash {
                    Crash::DiskLoss { .. } => self.cluster().replace(node_index)?,
                    Crash::Restart { .. } | Crash::Outage { .. } => {
                        self.cluster().spawn(node_index)?
                    }
                }
                on_event(CrashEvent::Started(node_index));
            }
            Ok::<_, ClusterError>(self.clock.mono())
        };
        let wait_ready = async |started_at: MonoMs| {
            let elapsed_ms = || self.clock.mono().since(started_at);
            let mut not_ready = Vec::new();
            for &node_index in victims {
                match self.ready(node_index, client).await {
                    Ok(()) => on_event(CrashEvent::Ready { node_index, after_ms: elapsed_ms() }),
                    Err(error) => not_ready.push(error),
                }
            }
            Ok::<_, ClusterError>((started_at, elapsed_ms(), not_ready))
        };
        let on_failover = |first: &FirstSuccess| on_event(CrashEvent::Failover(*first));
        let mut groups = probes.groups();
        let mut via: Vec<usize> = (0..self.node_count()).collect();
        let (ready, failovers) = if matches!(crash, Crash::Outage { .. }) {
            let started_at = start.await?;
            let failovers =
                probes.first_successes_with(&groups, &via, started_at, &mut rng, &on_failover);
            tokio::join!(wait_ready(started_at), failovers)
        } else {
            groups.retain(|group| led.contains(group));
            // The only node of a cluster responds when it is back.
            via.retain(|node_index| !victims.contains(node_index) || self.node_count() == 1);
            let failovers =
                probes.first_successes_with(&groups, &via, killed_at, &mut rng, &on_failover);
            tokio::join!(async { wait_ready(start.await?).await }, failovers)
        };
        let (started_at, ready_after_ms, not_ready) = ready?;
        Ok(CrashOutcome { killed_at, started_at, ready_after_ms, not_ready, failovers })
    }
}
