//! Requests the availability of drivers from their partitions, for all cells of this node. What the
//! cells request within a short time is sent together, sorted by the partitions' nodes.

use super::{Cells, Message};
use crate::peers::Peers;
use futures_util::future::join_all;
use proto::record::positions::cell::Sighting;
use proto::record::rides::driver::DriverAvailability;
use proto::rpc::{AvailabilityReply, GetAvailability};
use proto::{DriverId, NodeId};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::mpsc;

/// How long requests are collected, for each peer, in milliseconds. With up to nine nodes, each
/// then sends at most 40 messages a second, whatever the number of cells.
const BATCH_INTERVAL_PER_PEER_MS: u64 = 25;
/// Maximum number of requests that wait: a node's share of 100,000 drivers who all appear within
/// one period.
const QUEUED_LOOKUPS_MAX: usize = 32_768;
/// Maximum number of drivers in one message. The receiver reads their records in one go, at some 2
/// us each. A search that waits for the same core should not be delayed by it.
const DRIVERS_PER_MESSAGE_MAX: usize = 256;

/// The sender of requests to the task.
#[derive(Clone)]
pub(super) struct AvailabilityLookup(mpsc::Sender<Lookup>);

/// The ring key of a cell, and what it knows of a driver.
pub(crate) type Lookup = (u64, Sighting);

impl AvailabilityLookup {
    /// Returns the sender, and what the task receives from.
    pub(super) fn new() -> (Self, mpsc::Receiver<Lookup>) {
        let (sender, requests) = mpsc::channel(QUEUED_LOOKUPS_MAX);
        (Self(sender), requests)
    }

    /// Requests the availability of a driver who was seen in a ring key. The request is dropped if
    /// too many wait, because cells repeat it.
    pub(super) fn request(&self, ring_key: u64, sighting: Sighting) {
        let _full = self.0.try_send((ring_key, sighting));
    }
}

impl Cells {
    /// Collects requests and sends them, until the runtime stops.
    pub(crate) async fn look_up_availability(
        self: Arc<Self>,
        mut requests: mpsc::Receiver<Lookup>,
    ) {
        let mut gathered = Vec::new();
        while requests.recv_many(&mut gathered, QUEUED_LOOKUPS_MAX).await > 0 {
            let mut by_node: BTreeMap<NodeId, BTreeMap<DriverId, Lookup>> = BTreeMap::new();
            for (ring_key, sighting @ Sighting { driver, at, .. }) in gathered.drain(..) {
                // If there is no node to query, the availability stays unknown, and the cell
                // requests it again.
                let Some(node) = self.replica_to_query(driver, None) else { continue };
                let requested = by_node.entry(node).or_default().entry(driver);
                let requested = requested.or_insert((ring_key, sighting));
                // If two cells request it, the one that saw the driver last counts.
                if requested.1.at < at {
                    *requested = (ring_key, sighting);
                }
            }
            for (node, seen) in by_node {
                let seen: Vec<Lookup> = seen.into_values().collect();
                for batch in seen.chunks(DRIVERS_PER_MESSAGE_MAX) {
                    let query = self.clone().query_with_fallback(node, batch.to_vec());
                    self.env.spawn("look up availability", query);
                }
            }
            // That is 50 to 200 ms, which a rider does not notice.
            let peers = self.peers.membership.view().members().len().clamp(3, 9) as u64 - 1;
            tokio::time::sleep(Duration::from_millis(peers * BATCH_INTERVAL_PER_PEER_MS)).await;
        }
    }

    /// Returns the node to query about a driver: the leader of their partition. If there is none,
    /// or if it is `unresponsive`, returns a live node with a replica, this node before others.
    fn replica_to_query(&self, driver: DriverId, unresponsive: Option<NodeId>) -> Option<NodeId> {
        let Peers { partitions, membership, .. } = &*self.peers;
        let me = &self.env.node;
        let view = membership.view();
        let is_usable = |node: &NodeId| Some(*node) != unresponsive && view.member(*node).is_some();
        let replica = || {
            let alive: Vec<NodeId> =
                partitions.replicas(driver.slot()).into_iter().filter(is_usable).collect();
            if alive.contains(me) { Some(*me) } else { alive.first().copied() }
        };
        partitions.leader(driver.slot()).filter(is_usable).or_else(replica)
    }

    /// Queries a node about drivers. If it does not respond, queries other nodes with replicas.
    async fn query_with_fallback(self: Arc<Self>, node: NodeId, seen: Vec<Lookup>) {
        let Some(pending) = self.query_node(node, seen).await else { return };
        let mut by_node: BTreeMap<NodeId, Vec<Lookup>> = BTreeMap::new();
        for lookup in pending {
            if let Some(other) = self.replica_to_query(lookup.1.driver, Some(node)) {
                by_node.entry(other).or_default().push(lookup);
            }
        }
        // Without a response, searches do not find these drivers, and the cells request them again.
        let _unknown =
            join_all(by_node.into_iter().map(|(node, seen)| self.query_node(node, seen))).await;
    }

    /// Queries one node, and sends the responses to the cells. Returns the drivers if there is no
    /// response.
    async fn query_node(&self, node: NodeId, seen: Vec<Lookup>) -> Option<Vec<Lookup>> {
        let request = GetAvailability { node, seen: seen.clone() };
        let responded = self.peers.request(request).await;
        let Ok(AvailabilityReply { availabilities, unregistered, heard }) = responded else {
            return Some(seen);
        };
        let ring_keys: BTreeMap<DriverId, u64> =
            seen.into_iter().map(|(ring_key, sighting)| (sighting.driver, ring_key)).collect();

        let deliver = |availabilities: Vec<DriverAvailability>,
                       message: fn(Vec<DriverAvailability>) -> Message| {
            let mut by_key: BTreeMap<u64, Vec<_>> = BTreeMap::new();
            for availability in availabilities {
                if let Some(ring_key) = ring_keys.get(&availability.driver) {
                    by_key.entry(*ring_key).or_default().push(availability);
                }
            }
            for (ring_key, availabilities) in by_key {
                self.actors.send_if_running(ring_key, message(availabilities));
            }
        };
        deliver(availabilities, Message::UpdateAvailability);
        deliver(heard, Message::StaleAvailability);
        for driver in unregistered {
            if let Some(ring_key) = ring_keys.get(&driver) {
                self.actors.send_if_running(*ring_key, Message::Forget(driver, None));
            }
        }
        None
    }
}
