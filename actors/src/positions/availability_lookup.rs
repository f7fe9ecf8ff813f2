//! Requests the availability of drivers from their partitions, for all cells of this node. What the
//! cells request within a short time is sent together, sorted by the partitions' nodes.

use crate::{Runtime, RuntimeDeps, positions};
use futures_util::future::join_all;
use proto::record::rides::driver::DriverAvailability;
use proto::rpc::{AvailabilityReply, GetAvailability};
use proto::{DriverId, NodeId, WallMs};
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::sync::mpsc;

/// How long requests are collected, in milliseconds. A rider does not notice it. Each node gets at
/// most twenty rounds of messages a second, whatever the number of cells.
const GATHER_MS: u64 = 50;
/// Maximum number of requests that wait: a node's share of 100,000 drivers who all appear within
/// one period.
const QUEUE_MAX: usize = 32_768;
/// Maximum number of drivers in one message. The receiver reads their records in one go, at some 2
/// us each. A search that waits for the same core should not be delayed by it.
const BATCH_MAX: usize = 256;

/// The sender of requests to the task.
pub(super) struct AvailabilityLookup(mpsc::Sender<Question>);

/// A driver, the ring key of their cell, and the phone time of their last ping there.
pub(super) type Question = (DriverId, u64, WallMs);

impl AvailabilityLookup {
    /// Returns the sender, and what the task receives from.
    pub(super) fn new() -> (Self, mpsc::Receiver<Question>) {
        let (sender, questions) = mpsc::channel(QUEUE_MAX);
        (Self(sender), questions)
    }

    /// Requests the availability of a driver who was seen in a ring key. The request is dropped if
    /// too many wait, because cells repeat it.
    pub(super) fn request(&self, driver: DriverId, ring_key: u64, at: WallMs) {
        let _full = self.0.try_send((driver, ring_key, at));
    }
}

/// By driver: the ring key in which they were seen, and when by their phone.
type Sightings = BTreeMap<DriverId, (u64, WallMs)>;

impl Runtime {
    /// Collects requests and sends them, until the runtime stops.
    pub(crate) async fn verify(self, mut questions: mpsc::Receiver<Question>) {
        let mut gathered = Vec::new();
        while questions.recv_many(&mut gathered, QUEUE_MAX).await > 0 {
            let mut by_node: BTreeMap<NodeId, Sightings> = BTreeMap::new();
            for (driver, ring_key, at) in gathered.drain(..) {
                // If there is no node to query, the availability stays unknown, and the cell
                // requests it again.
                let Some(node) = self.who_knows(driver, None) else { continue };
                let requested = by_node.entry(node).or_default().entry(driver);
                let requested = requested.or_insert((ring_key, at));
                // If two cells request it, the one that saw the driver last counts.
                if requested.1 < at {
                    *requested = (ring_key, at);
                }
            }
            for (node, seen) in by_node {
                let seen: Vec<Question> = seen
                    .into_iter()
                    .map(|(driver, (ring_key, at))| (driver, ring_key, at))
                    .collect();
                for batch in seen.chunks(BATCH_MAX) {
                    tokio::spawn(self.clone().stand(node, batch.to_vec()));
                }
            }
            tokio::time::sleep(Duration::from_millis(GATHER_MS)).await;
        }
    }

    /// Returns the node to query about a driver: the leader of their partition. If there is none,
    /// or if it is `silent`, returns a live node with a replica, this node before others.
    fn who_knows(&self, driver: DriverId, silent: Option<NodeId>) -> Option<NodeId> {
        let RuntimeDeps { node: me, partitions, membership, .. } = self.deps();
        let view = membership.view();
        let may = |node: &NodeId| Some(*node) != silent && view.member(*node).is_some();
        let replica = || {
            let alive: Vec<NodeId> =
                partitions.replicas(driver.slot()).into_iter().filter(may).collect();
            if alive.contains(me) { Some(*me) } else { alive.first().copied() }
        };
        partitions.leader(driver.slot()).filter(may).or_else(replica)
    }

    /// Queries a node about drivers. If it does not respond, queries other nodes with replicas.
    async fn stand(self, node: NodeId, seen: Vec<Question>) {
        let Some(pending) = self.stand_by(node, seen).await else { return };
        let mut by_node: BTreeMap<NodeId, Vec<Question>> = BTreeMap::new();
        for question in pending {
            if let Some(other) = self.who_knows(question.0, Some(node)) {
                by_node.entry(other).or_default().push(question);
            }
        }
        // Without a response, searches do not find these drivers, and the cells request them again.
        let _unknown =
            join_all(by_node.into_iter().map(|(node, seen)| self.stand_by(node, seen))).await;
    }

    /// Queries one node, and sends the responses to the cells. Returns the drivers if there is no
    /// response.
    async fn stand_by(&self, node: NodeId, seen: Vec<Question>) -> Option<Vec<Question>> {
        let request = GetAvailability { node, seen: seen.clone() };
        let responded = self.deps().router.request(request, self.background()).await;
        let Ok(AvailabilityReply { availabilities, unregistered, heard }) = responded else {
            return Some(seen);
        };
        let ring_keys: BTreeMap<DriverId, u64> =
            seen.into_iter().map(|(driver, ring_key, _)| (driver, ring_key)).collect();
        let registry = &self.0.cells.registry;
        let tell = |availabilities: Vec<DriverAvailability>,
                    message: fn(Vec<DriverAvailability>) -> positions::Message| {
            let mut by_key: BTreeMap<u64, Vec<_>> = BTreeMap::new();
            for availability in availabilities {
                if let Some(ring_key) = ring_keys.get(&availability.driver) {
                    by_key.entry(*ring_key).or_default().push(availability);
                }
            }
            for (ring_key, availabilities) in by_key {
                registry.send_if_running(ring_key, message(availabilities));
            }
        };
        tell(availabilities, positions::Message::Restand);
        tell(heard, positions::Message::StaleAvailability);
        for driver in unregistered {
            if let Some(ring_key) = ring_keys.get(&driver) {
                registry.send_if_running(*ring_key, positions::Message::Forget(driver, None));
            }
        }
        None
    }
}
