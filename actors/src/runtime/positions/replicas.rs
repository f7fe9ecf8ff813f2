//! Copies of cells. A cell's owner sends what it applies to the next members of the ring, so that
//! `--cell-replicas` nodes have the cell. If the owner is slow, another node can serve a search. A
//! copy is as current as the last flush, and the next ping replaces what was lost.

use super::Message;
use super::pings_by_cell::PingsByCell;
use crate::runtime::Runtime;
use parking_lot::Mutex;
use proto::NodeId;
use proto::record::positions::cell::{Ping, PingFate};
use proto::record::positions::pings::PingBatch;
use proto::record::rides::driver::DriverAvailability;
use proto::rpc::ReplicateCells;
use std::collections::BTreeMap;
use std::time::Duration;

/// Interval at which copies are sent. A copy lags by this much, and by half a round trip.
const FLUSH_EVERY: Duration = Duration::from_millis(100);
/// Maximum number of pings in one message: 112 KiB.
const BATCH_MAX: usize = 4_096;
/// Timeout of a message, in milliseconds. All nodes wait for the slowest one.
const WITHIN_MS: u32 = 300;
/// Maximum number of pings that wait for one node, plus one batch; beyond it, the waiting pings are
/// dropped. It also limits the availabilities that wait; beyond it, new ones are dropped.
const WAITING_MAX: usize = 65_536;

/// The copies that wait to be sent, by node.
#[derive(Default)]
pub(super) struct ReplicaQueue(Mutex<BTreeMap<NodeId, Waiting>>);

#[derive(Default)]
struct Waiting {
    pings: Vec<Ping>,
    /// Availabilities with the ring keys that they are for.
    availabilities: Vec<(u64, DriverAvailability)>,
}

impl ReplicaQueue {
    /// Adds applied pings to the queues of these nodes.
    pub(super) fn add(&self, nodes: &[NodeId], pings: impl Iterator<Item = Ping> + Clone) {
        let mut waiting = self.0.lock();
        for node in nodes {
            let queue = &mut waiting.entry(*node).or_default().pings;
            if queue.len() >= WAITING_MAX {
                queue.clear(); // the newest pings are worth more
            }
            queue.extend(pings.clone());
        }
    }
}

impl Runtime {
    /// Returns the nodes with copies of a ring key. The list is empty if this node is not the
    /// owner.
    pub(super) fn mirrors_of(&self, ring_key: u64) -> Vec<NodeId> {
        let deps = self.deps();
        if deps.cell_replicas <= 1 {
            return Vec::new();
        }
        let owners = deps.membership.view().cell_owners(ring_key, deps.cell_replicas);
        match owners.split_first() {
            Some((owner, others)) if *owner == deps.node => others.to_vec(),
            Some(_) | None => Vec::new(),
        }
    }

    /// Queues availabilities for the nodes with copies of a ring key.
    pub(super) fn mirror_availabilities(
        &self,
        ring_key: u64,
        availabilities: &[DriverAvailability],
    ) {
        let nodes = self.mirrors_of(ring_key);
        if nodes.is_empty() {
            return;
        }
        let mut waiting = self.0.cells.replicas.0.lock();
        for node in nodes {
            let queue = &mut waiting.entry(node).or_default().availabilities;
            let room = WAITING_MAX.saturating_sub(queue.len());
            queue.extend(
                availabilities
                    .iter()
                    .take(room)
                    .map(|availability| (ring_key, availability.clone())),
            );
        }
    }

    /// Sends the waiting copies at regular intervals, until the runtime stops.
    pub(crate) async fn mirror(self) {
        loop {
            tokio::time::sleep(FLUSH_EVERY).await;
            let waiting = std::mem::take(&mut *self.0.cells.replicas.0.lock());
            let sends = waiting.into_iter().map(|(node, waiting)| self.send_copies(node, waiting));
            futures_util::future::join_all(sends).await;
        }
    }

    async fn send_copies(&self, node: NodeId, waiting: Waiting) {
        let Waiting { pings, mut availabilities } = waiting;
        let mut batches = pings.chunks(BATCH_MAX);
        loop {
            let batch = batches.next();
            let more = availabilities.len().saturating_sub(BATCH_MAX);
            let availabilities = availabilities.split_off(more);
            if batch.is_none() && availabilities.is_empty() {
                return;
            }
            let pings = PingBatch::from_pings(batch.unwrap_or_default());
            let request = ReplicateCells { node, pings, availabilities };
            if self
                .deps()
                .router
                .request(request, self.background().within_ms(WITHIN_MS))
                .await
                .is_err()
            {
                return; // an unreachable node must not delay the others
            }
        }
    }

    /// Applies what another node has sent as the owner of the cells.
    pub(crate) fn take_copies(&self, request: ReplicateCells) {
        let pings: Vec<Ping> = request.pings.iter().filter_map(Result::ok).collect();
        let mut fates = vec![PingFate::Refused; pings.len()];
        let mut groups = PingsByCell::default();
        groups.sort(self, &pings);
        groups.touched().for_each(|group| group.apply_copies(self, &pings, &mut fates));
        for (ring_key, availability) in request.availabilities {
            self.0
                .cells
                .registry
                .send_if_running(ring_key, Message::CopyAvailability(availability));
        }
    }
}
