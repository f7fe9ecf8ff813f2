//! The replicas of a cell: its owner, and the next members of the ring, which have *copies*.
//!
//! Replication is leaderless, as in Dynamo. The node that receives a ping sends it to all replicas,
//! and so does a driver's partition with an availability. So a copy stays current while its owner
//! is unreachable. The next ping replaces what was lost. Only the owner has the demand board, and
//! only it is counted for surge, splits and the live map.
//!
//! A cell without cars does not exist, so a node cannot tell from its cells whether it has missed
//! any. The recent rings tell: a replica is *warm* once it has had its ring key for
//! [`REPLICA_WARM_UP_MS`]. A cell that is lost in a panic of its actor is cold for the same time.

use super::ring_key_cache::RingKeyCache;
use crate::env::Env;
use crate::infra::Infra;
use crate::peers::Peers;
use h3o::{CellIndex, Resolution};
use membership::View;
use parking_lot::Mutex;
use proto::record::rides::driver::DriverAvailability;
use proto::rpc::{UpdateAvailability, UpdateCopy};
use proto::{MonoMs, NodeId, Point};
use std::collections::BTreeMap;
use std::sync::Arc;

/// A new replica may lack drivers for this long, in milliseconds. The time covers the hand-over,
/// and the next ping of each phone in case the hand-over was lost.
const REPLICA_WARM_UP_MS: u64 = 5_000;
/// Maximum number of earlier rings. After more changes within [`REPLICA_WARM_UP_MS`], all of this
/// node's replicas are cold.
const PAST_TOPOLOGIES_MAX: usize = 16;

/// Which replica a search reads first.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ReadPreference {
    /// The owner, which has every acknowledged ping while it is healthy. For decisions.
    Owner,
    /// This node's copy if it has a warm one, which may be a quarter of a second behind. For
    /// displays.
    Local,
}

/// Where the replicas of cells are, and where they were during the last [`REPLICA_WARM_UP_MS`].
#[derive(Clone)]
pub(crate) struct Placement {
    pub(crate) view: Arc<View>,
    /// Since when the ring and the split table are those of `view`.
    pub(super) since: MonoMs,
    /// The views before it, each with the time at which it was replaced.
    earlier: Vec<(Arc<View>, MonoMs)>,
    /// When this history began, unless that was more than [`REPLICA_WARM_UP_MS`] ago.
    began: Option<MonoMs>,
    /// The ring keys whose cells this node has lost in a panic, and when. Other nodes don't know
    /// them.
    lost_at: Option<Arc<BTreeMap<u64, MonoMs>>>,
    replica_count: usize,
}

impl Placement {
    const fn new(view: Arc<View>, replica_count: usize, now: MonoMs) -> Self {
        Self {
            view,
            since: now,
            earlier: Vec::new(),
            began: Some(now),
            lost_at: None,
            replica_count,
        }
    }

    fn update(&mut self, view: Arc<View>, now: MonoMs) {
        self.earlier.retain(|(_, replaced)| now.since(*replaced) < REPLICA_WARM_UP_MS);
        self.began = self.began.filter(|began| now.since(*began) < REPLICA_WARM_UP_MS);
        let is_recent = |at: &MonoMs| now.since(*at) < REPLICA_WARM_UP_MS;
        if let Some(lost_at) = self.lost_at.as_mut().filter(|it| !it.values().all(is_recent)) {
            Arc::make_mut(lost_at).retain(|_, at| is_recent(at));
        }
        let versions = |view: &View| (view.ring_version(), view.split_version());
        let last = std::mem::replace(&mut self.view, view);
        if versions(&last) != versions(&self.view) {
            self.since = now;
            self.earlier.push((last, now));
        }
        if self.earlier.len() > PAST_TOPOLOGIES_MAX {
            self.earlier.remove(0);
            self.began = Some(now);
        }
    }

    /// Returns the replicas of a ring key, the owner first. A key that was split or merged has
    /// none.
    pub(super) fn replicas(&self, ring_key: u64) -> Vec<NodeId> {
        self.replicas_in(&self.view, ring_key)
    }

    fn replicas_in(&self, view: &View, ring_key: u64) -> Vec<NodeId> {
        let is_key = CellIndex::try_from(ring_key)
            .ok()
            .and_then(|key| key.center_child(Resolution::Eight))
            .is_some_and(|child| view.ring_key(child) == ring_key);
        if is_key { view.cell_owners(ring_key, self.replica_count) } else { Vec::new() }
    }

    /// Returns when this node lost the cell of a ring key, if that was within
    /// [`REPLICA_WARM_UP_MS`].
    pub(super) fn lost_at(&self, ring_key: u64) -> Option<MonoMs> {
        self.lost_at.as_ref()?.get(&ring_key).copied()
    }

    /// Returns true if `replica` may lack drivers, because it has lately got this ring key or lost
    /// its cell.
    pub(crate) fn is_cold(&self, replica: NodeId, ring_key: u64) -> bool {
        let had_key = |view: &View| {
            view.member(replica).is_some_and(|member| member.weight > 0)
                && self.replicas_in(view, ring_key).contains(&replica)
        };
        (self.began.or(self.lost_at(ring_key)).is_some() && replica == self.view.me())
            || !self.earlier.iter().all(|(view, _)| had_key(view))
    }

    /// Returns true if this node is a warm replica of a ring key.
    pub(crate) fn is_warm_here(&self, ring_key: u64) -> bool {
        let me = self.view.me();
        self.replicas(ring_key).contains(&me) && !self.is_cold(me, ring_key)
    }

    /// Returns the node that a search reads first for a ring key of this owner.
    pub(crate) fn replica_to_read(
        &self,
        owner: NodeId,
        ring_key: u64,
        prefer: ReadPreference,
    ) -> NodeId {
        let me = self.view.me();
        let is_local =
            owner == me || prefer == ReadPreference::Local && self.is_warm_here(ring_key);
        if is_local { me } else { owner }
    }

    /// Returns the ring keys of a circle, by the node that a search reads first.
    pub(crate) fn sources_within(
        &self,
        center: Point,
        radius_m: u32,
        prefer: ReadPreference,
    ) -> BTreeMap<NodeId, Vec<u64>> {
        let mut by_node: BTreeMap<NodeId, Vec<u64>> = BTreeMap::new();
        for key in self.view.keys_within(center, radius_m) {
            let node = self.replica_to_read(key.owner, key.ring_key, prefer);
            by_node.entry(node).or_default().push(key.ring_key);
        }
        by_node
    }

    /// Returns ring keys by the replica that stands in for `node`. `None` if a key has no other.
    pub(crate) fn fallback_replicas(
        &self,
        node: NodeId,
        ring_keys: &[u64],
    ) -> Option<BTreeMap<NodeId, Vec<u64>>> {
        let mut by_node: BTreeMap<NodeId, Vec<u64>> = BTreeMap::new();
        for ring_key in ring_keys {
            let other = self.replicas(*ring_key).into_iter().find(|other| *other != node)?;
            by_node.entry(other).or_default().push(*ring_key);
        }
        Some(by_node)
    }
}

/// Maps places to ring keys, and ring keys to their replicas.
pub(crate) struct Topology {
    pub(super) env: Arc<Env>,
    pub(super) peers: Arc<Peers>,
    pub(super) replica_count: usize,
    ring_keys: RingKeyCache,
    /// `None` until its first use.
    placement: Mutex<Option<Placement>>,
}

impl Topology {
    pub(super) fn new(infra: &Infra, replica_count: usize) -> Self {
        Self {
            env: infra.env.clone(),
            peers: infra.peers.clone(),
            replica_count,
            ring_keys: RingKeyCache::new(),
            placement: Mutex::default(),
        }
    }

    /// Prefetches the memory that [`ring_key`](Self::ring_key) reads first for a point.
    pub(super) fn prefetch(&self, view: &View, point: Point) {
        self.ring_keys.prefetch(view, point);
    }

    /// Returns the ring key of the cell that contains a point.
    pub(super) fn ring_key(&self, view: &View, point: Point) -> u64 {
        self.ring_keys.ring_key(view, point)
    }

    /// Returns the current placement, and records a change of the ring.
    pub(crate) fn placement(&self) -> Placement {
        let mut placement = self.placement.lock();
        // Read under the lock, so that the history is in order.
        let view = self.peers.membership.view();
        let now = self.env.clock.mono();
        let placement = placement
            .get_or_insert_with(|| Placement::new(Arc::clone(&view), self.replica_count, now));
        placement.update(view, now);
        placement.clone()
    }

    /// Makes this node a cold replica of a ring key, because it has lost the cell.
    pub(super) fn mark_lost(&self, ring_key: u64) {
        if let Some(placement) = &mut *self.placement.lock() {
            let lost_at = Arc::make_mut(placement.lost_at.get_or_insert_default());
            lost_at.insert(ring_key, self.env.clock.mono());
        }
    }

    /// Returns the nodes that get the pings of a ring key, the owner first. While the ring is
    /// empty, that is this node.
    pub(crate) fn replicas_of(&self, view: &View, ring_key: u64) -> Vec<NodeId> {
        let replicas = view.cell_owners(ring_key, self.replica_count);
        if replicas.is_empty() { vec![view.me()] } else { replicas }
    }

    /// Sends a driver's new availability to all replicas of the cell that last saw them.
    pub(crate) fn publish_availability(&self, ring_key: u64, availability: DriverAvailability) {
        let view = self.peers.membership.view();
        for node in self.replicas_of(&view, ring_key).into_iter().skip(1) {
            self.peers.send_one_way(UpdateCopy {
                node,
                ring_key,
                availability: availability.clone(),
            });
        }
        self.peers.send_one_way(UpdateAvailability { ring_key, availability });
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use membership::Member;

    const ME: NodeId = NodeId(1);

    fn view(ids: &[u64]) -> Arc<View> {
        let member = |id: &u64| Member::at(NodeId(*id), "127.0.0.1:1".parse().unwrap());
        Arc::new(View::of(ME, ids.iter().map(member).collect()))
    }

    /// Returns a ring key with these replicas in a ring of three.
    fn key_of(replicas: [u64; 2]) -> u64 {
        let ring = view(&[1, 2, 3]);
        let cells = CellIndex::base_cells().flat_map(|base| base.children(Resolution::Six));
        cells.map(u64::from).find(|key| ring.cell_owners(*key, 2) == replicas.map(NodeId)).unwrap()
    }

    #[test]
    fn a_node_that_has_just_started_does_not_read_its_copies() {
        let (key, owner) = (key_of([2, 1]), NodeId(2));
        let mut placement = Placement::new(view(&[1, 2, 3]), 2, MonoMs(0));
        assert_eq!(placement.replica_to_read(owner, key, ReadPreference::Local), owner);
        placement.update(view(&[1, 2, 3]), MonoMs(REPLICA_WARM_UP_MS));
        assert_eq!(placement.replica_to_read(owner, key, ReadPreference::Local), ME);
        assert_eq!(placement.replica_to_read(owner, key, ReadPreference::Owner), owner);
        assert_eq!(placement.replica_to_read(owner, key_of([2, 3]), ReadPreference::Local), owner);
    }

    #[test]
    fn a_change_of_the_ring_makes_only_the_new_replicas_cold() {
        let (kept, gained) = (key_of([3, 1]), key_of([2, 3]));
        let mut placement = Placement::new(view(&[1, 2, 3]), 2, MonoMs(0));
        placement.update(view(&[1, 2]), MonoMs(REPLICA_WARM_UP_MS));
        assert!(placement.is_warm_here(kept) && !placement.is_warm_here(gained));
        placement.update(view(&[1, 2]), MonoMs(2 * REPLICA_WARM_UP_MS));
        assert!(placement.is_warm_here(gained));
        placement.update(view(&[1, 2, 3]), MonoMs(3 * REPLICA_WARM_UP_MS));
        assert!(placement.is_cold(NodeId(3), kept) && placement.is_warm_here(kept));
        assert_eq!(
            placement.fallback_replicas(NodeId(3), &[kept]),
            Some([(ME, vec![kept])].into())
        );
    }

    #[test]
    fn a_single_node_has_no_backup() {
        let placement = Placement::new(view(&[1]), 2, MonoMs(0));
        assert_eq!(placement.fallback_replicas(ME, &[key_of([2, 3])]), None);
    }
}
