//! Sends positions to the owners of their cells.
//!
//! Positions in this node's own cells are applied at once, by the task that received them. The
//! others wait in one queue per peer (`outbox`), which keeps the newest one of each driver and
//! sends them in batches. Nothing is sent twice: the next ping replaces a lost one. Clients that
//! send many pings are slowed down, because they wait for the results.

mod outbox;

use crate::router::NodeRouter;
use crate::telemetry::metrics::Metrics;
use actors::runtime::{PingsByCell, Runtime};
use ledger::TaskMonitor;
use membership::Membership;
use outbox::{Awaited, Outbox};
use parking_lot::Mutex;
use proto::NodeId;
pub use proto::record::positions::cell::PingFate;
use proto::record::positions::cell::{Ping, PingCounts};
use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tokio::task::JoinSet;

/// How long to wait for the response of an owner. After that, the pings are outdated.
const WITHIN: Duration = Duration::from_millis(1_500);

/// Receives positions from all sources.
pub struct Ingest {
    me: NodeId,
    router: Arc<NodeRouter>,
    membership: Membership,
    runtime: Arc<OnceLock<Runtime>>,
    metrics: Arc<Metrics>,
    monitor: TaskMonitor,
    outboxes: Mutex<Outboxes>,
}

#[derive(Debug, Default)]
struct Outboxes {
    /// One queue for each node that has ever owned cells.
    of: BTreeMap<NodeId, Arc<Outbox>>,
    /// The tasks that send from these queues.
    senders: JoinSet<()>,
}

impl Ingest {
    /// Creates the intake. Until `runtime` is set, pings for this node's own cells are refused.
    pub fn new(
        router: Arc<NodeRouter>,
        membership: Membership,
        runtime: Arc<OnceLock<Runtime>>,
        metrics: Arc<Metrics>,
        monitor: TaskMonitor,
    ) -> Arc<Self> {
        let me = membership.view().me();
        let outboxes = Mutex::default();
        Arc::new(Self { me, router, membership, runtime, metrics, monitor, outboxes })
    }

    /// Returns a lane for a client that sends many pings.
    pub fn lane(self: &Arc<Self>) -> Lane {
        Lane { ingest: Arc::clone(self), groups: PingsByCell::default(), fates: Vec::new() }
    }

    /// Applies a batch at the owners of its cells, and returns the sums of the results.
    pub async fn apply(self: &Arc<Self>, pings: &[Ping]) -> PingCounts {
        self.lane().apply(pings).await.iter().copied().collect()
    }

    /// Accepts a ping whose sender does not wait for the result.
    pub fn take(&self, ping: Ping) {
        let Some(runtime) = self.runtime.get() else { return self.metrics.ping("refused", 1) };
        let view = self.membership.view();
        let ring_key = runtime.ring_key(&view, ping.point);
        match view.cell_owner(ring_key) {
            Some(owner) if owner != self.me => self.outbox(owner).add(ping),
            Some(_) | None => {
                self.metrics.count_pings([runtime.ping(ring_key, &ping)].into_iter().collect());
            }
        }
    }

    fn outbox(&self, node: NodeId) -> Arc<Outbox> {
        let mut outboxes = self.outboxes.lock();
        let Outboxes { of, senders } = &mut *outboxes;
        let outbox = of.entry(node).or_insert_with(|| {
            let outbox = Outbox::new(node, Arc::clone(&self.metrics));
            let sending = Arc::clone(&outbox).send_all(Arc::clone(&self.router));
            senders.spawn(self.monitor.must_run("positions for other nodes", sending));
            outbox
        });
        Arc::clone(outbox)
    }
}

/// The intake of one client, with buffers that it reuses for each batch.
pub struct Lane {
    ingest: Arc<Ingest>,
    groups: PingsByCell,
    fates: Vec<PingFate>,
}

impl Lane {
    /// Applies a batch. Returns the result of each ping, in order, as soon as searches can find it.
    /// If an owner does not respond within a second and a half, its pings are lost.
    pub async fn apply(&mut self, pings: &[Ping]) -> &[PingFate] {
        let Self { ingest, groups, fates } = self;
        fates.clear();
        fates.resize(pings.len(), PingFate::Refused);
        let Some(runtime) = ingest.runtime.get() else { return fates };
        groups.sort(runtime, pings);
        let mut forwarded: Option<Arc<Awaited>> = None;
        for group in groups.touched() {
            match group.owner() {
                Some(owner) if owner != ingest.me => {
                    let awaited = forwarded.get_or_insert_with(|| Awaited::new(pings.len()));
                    ingest.outbox(owner).add_all(pings, group.items(), awaited);
                }
                Some(_) | None => {
                    group.apply(runtime, pings, fates);
                    let fates = group.items().iter().map(|item| fates[*item as usize]);
                    ingest.metrics.count_pings(fates.collect());
                }
            }
        }
        if let Some(awaited) = forwarded {
            // After the timeout, pings without a response have the result `Lost`.
            let _ = tokio::time::timeout(WITHIN, awaited.settled()).await;
            for group in groups.touched() {
                if group.owner().is_some_and(|owner| owner != ingest.me) {
                    for item in group.items() {
                        fates[*item as usize] = awaited.fate(*item);
                    }
                }
            }
        }
        fates
    }
}
