//! Hands a cell over when the ring or the split table assigns its key to another node. The drivers'
//! last positions go to the new replicas as pings, so that searches find them before their next ping.

use super::{Cell, CellActor, Message};
use crate::Runtime;
use domain::pricing::surge::COUNTED_MS;
use futures_util::future::join_all;
use proto::record::positions::cell::Ping;
use proto::record::positions::pings::PingBatch;
use proto::rpc::Pings;
use proto::{MonoMs, NodeId};
use ractor::ActorRef;
use std::collections::BTreeMap;
use std::sync::Arc;

/// Maximum number of pings in one message.
const BATCH_MAX: usize = 4_096;

/// How long a cell is kept after this node stopped being responsible for it, in milliseconds. Nodes
/// with an older ring still send pings here, and the new owner may not have the new ring yet.
const KEPT_MS: u64 = 2_000;

/// Whether this node owns or keeps a cell, as of its last check.
#[derive(Default)]
pub(super) struct Whose {
    /// True if this node was a replica at the last check, or has received pings since.
    was_replica: bool,
    /// When the ring of the last check came into force, and whether that was [`KEPT_MS`] ago.
    ring: Option<(MonoMs, bool)>,
    /// Since when this node has owned the cell. `None` if another node owns it.
    owner_since: Option<MonoMs>,
    /// When this node stopped keeping the cell, also as a copy.
    foreign_since: Option<MonoMs>,
}

/// What the actor does after a check.
#[derive(Debug, PartialEq, Eq)]
struct AfterCheck {
    hands_on: bool,
    leaves: bool,
}

impl Whose {
    /// Returns the state of a new cell. If this node owns it, it does so since `owner_since`.
    pub(super) fn since(owner_since: MonoMs) -> Self {
        Self { owner_since: Some(owner_since), ..Self::default() }
    }

    /// Returns true if this node has counted riders for less than [`COUNTED_MS`] as the owner.
    pub(super) fn is_new(&self, now: MonoMs) -> bool {
        self.owner_since.is_none_or(|since| now.since(since) < COUNTED_MS)
    }

    /// Notes that a sender has treated this node as a replica.
    pub(super) const fn taken_for_replica(&mut self) {
        self.was_replica = true;
    }

    /// Returns true twice for each ring: at once, and when all nodes must have it. Until then, some
    /// send their updates only to the former replicas.
    fn is_repair_due(&mut self, ring_since: MonoMs, now: MonoMs) -> bool {
        let ring = (ring_since, now.since(ring_since) >= KEPT_MS);
        self.ring.replace(ring) != Some(ring)
    }

    /// Returns true if this node kept the cell, or a copy of it, at the last check.
    pub(super) const fn is_kept(&self) -> bool {
        self.foreign_since.is_none()
    }

    /// Stores whether this node now owns the cell, and whether it keeps the cell or a copy. Returns
    /// what the actor must do.
    fn look(&mut self, owns: bool, keeps: bool, now: MonoMs) -> AfterCheck {
        let ceased = std::mem::replace(&mut self.was_replica, keeps) && !keeps;
        let owner_since = self.owner_since.unwrap_or(now);
        self.owner_since = owns.then_some(owner_since);
        self.foreign_since = (!keeps).then(|| self.foreign_since.unwrap_or(now));
        let leaves = self.foreign_since.is_some_and(|since| now.since(since) >= KEPT_MS);
        AfterCheck { hands_on: ceased || leaves, leaves }
    }
}

impl CellActor {
    /// Sends the positions to the cell's new replicas. If this node is none, sends them to all
    /// replicas, and removes the cell after some time.
    pub(super) fn look_at_ring(&self, myself: &ActorRef<Message>) {
        let (me, ring_key) = (self.runtime.deps().node, self.cell.ring_key);
        let placement = self.runtime.placement();
        let now = self.runtime.deps().clock.mono();
        let replicas = placement.replicas(ring_key);
        let (owns, keeps) = (replicas.first() == Some(&me), replicas.contains(&me));
        let mut state = self.cell.state.lock();
        let AfterCheck { hands_on, leaves } = state.whose.look(owns, keeps, now);
        let mut cold = Vec::new();
        if keeps && state.whose.is_repair_due(placement.since, now) {
            cold.extend(
                replicas.iter().filter(|it| **it != me && placement.is_cold(**it, ring_key)),
            );
            if !owns && placement.is_cold(me, ring_key) {
                // A former owner forwards availabilities to the new one, but nobody does to a copy.
                state.supply.query_about(now, |_| true);
            }
        }
        drop(state);
        if hands_on || !cold.is_empty() {
            let runtime = self.runtime.clone();
            let cell = Arc::clone(&self.cell);
            let is_receiver = move |node: &NodeId| hands_on || cold.contains(node);
            tokio::spawn(async move { hand_on(&runtime, &cell, is_receiver).await });
        }
        if leaves {
            self.runtime.0.cells.registry.retire_if(&self.cell, myself, |_| true);
        }
    }
}

/// Sends the fresh positions of a cell to some of their current replicas. The drivers' next pings
/// replace what is lost.
async fn hand_on(runtime: &Runtime, cell: &Cell, is_receiver: impl Fn(&NodeId) -> bool) {
    let deps = runtime.deps();
    let fresh =
        cell.state.lock().supply.positions(deps.clock.mono(), deps.policy.load().fresh_ms.into());
    let mut by_node: BTreeMap<NodeId, Vec<Ping>> = BTreeMap::new();
    let view = deps.membership.view();
    for ping in fresh {
        let replicas = view.cell_owners(runtime.ring_key(&view, ping.point), deps.cell_replicas);
        for node in replicas.into_iter().filter(&is_receiver) {
            by_node.entry(node).or_default().push(ping);
        }
    }
    let sends = by_node.into_iter().map(|(node, pings)| async move {
        for batch in pings.chunks(BATCH_MAX) {
            let request = Pings { node, pings: PingBatch::from_pings(batch) };
            let _lost = deps.router.request(request, runtime.background()).await;
        }
    });
    join_all(sends).await;
}

#[cfg(test)]
mod tests {
    use super::*;

    const STAYS: AfterCheck = AfterCheck { hands_on: false, leaves: false };
    const HANDS_ON: AfterCheck = AfterCheck { hands_on: true, leaves: false };

    #[test]
    fn a_cell_that_is_anothers_now_is_handed_on_at_once_and_again_when_it_is_left() {
        let mut whose = Whose::default();
        assert_eq!(whose.look(true, true, MonoMs(0)), STAYS);
        assert_eq!(whose.look(false, false, MonoMs(1_000)), HANDS_ON);
        assert_eq!(whose.look(false, false, MonoMs(2_000)), STAYS);
        let left = AfterCheck { hands_on: true, leaves: true };
        assert_eq!(whose.look(false, false, MonoMs(1_000 + KEPT_MS)), left);
    }

    #[test]
    fn counts_are_complete_five_minutes_after_the_node_became_the_owner() {
        let mut whose = Whose::since(MonoMs(1_000));
        assert!(whose.is_new(MonoMs(COUNTED_MS)));
        whose.look(true, true, MonoMs(COUNTED_MS));
        assert!(!whose.is_new(MonoMs(1_000 + COUNTED_MS)));
        // As the holder of a copy, the node counts no riders.
        whose.look(false, true, MonoMs(400_000));
        assert!(whose.is_new(MonoMs(900_000)));
        whose.look(true, true, MonoMs(900_000));
        assert!(whose.is_new(MonoMs(1_199_999)) && !whose.is_new(MonoMs(1_200_000)));
    }

    /// A node with an older ring may send a driver's only position to a former replica.
    #[test]
    fn a_ping_is_handed_on_only_by_a_node_that_is_no_replica() {
        for (keeps, expected) in [(false, HANDS_ON), (true, STAYS)] {
            let mut whose = Whose::default();
            for ms in 0..2 {
                assert_eq!(whose.look(false, keeps, MonoMs(ms)), STAYS);
                whose.taken_for_replica();
                assert_eq!(whose.look(false, keeps, MonoMs(ms)), expected);
            }
        }
    }

    #[test]
    fn new_replicas_are_filled_at_once_and_again_when_all_nodes_have_the_ring() {
        let mut whose = Whose::default();
        for since in [MonoMs(0), MonoMs(60_000)] {
            let due =
                [0, 500, KEPT_MS, 9_000].map(|ms| whose.is_repair_due(since, since.plus_ms(ms)));
            assert_eq!(due, [true, false, true, false]);
        }
    }
}
