//! Hands a cell over when the ring or the split table assigns its key to another node. The drivers'
//! last positions go to the new owners as pings, so that searches find them before their next ping.

use super::{Cell, CellActor, Message};
use crate::pricing::surge::COUNTED_MS;
use crate::runtime::Runtime;
use h3o::{CellIndex, Resolution};
use membership::View;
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
    /// True if this node was the owner at the last check, or has received pings as the owner since.
    owned: bool,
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

    /// Notes that a sender has treated this node as the owner.
    pub(super) const fn taken_for_owner(&mut self) {
        self.owned = true;
    }

    /// Returns true if this node kept the cell, or a copy of it, at the last check.
    pub(super) const fn is_kept(&self) -> bool {
        self.foreign_since.is_none()
    }

    /// Stores whether this node now owns the cell, and whether it keeps the cell or a copy. Returns
    /// what the actor must do.
    fn look(&mut self, owns: bool, keeps: bool, now: MonoMs) -> AfterCheck {
        let ceased = std::mem::replace(&mut self.owned, owns) && !owns;
        let owner_since = self.owner_since.unwrap_or(now);
        self.owner_since = owns.then_some(owner_since);
        self.foreign_since = (!keeps).then(|| self.foreign_since.unwrap_or(now));
        let leaves = self.foreign_since.is_some_and(|since| now.since(since) >= KEPT_MS);
        AfterCheck { hands_on: ceased || leaves, leaves }
    }
}

impl CellActor {
    /// Hands the positions over if this node no longer owns the cell, or if a sender with an older
    /// ring treated it as the owner. Removes the cell some time after this node stopped keeping it.
    pub(super) fn look_at_ring(&self, myself: &ActorRef<Message>) {
        let deps = self.runtime.deps();
        let view = deps.membership.view();
        let now = deps.clock.mono();
        let owners = view.cell_owners(self.cell.ring_key, deps.cell_replicas);
        let valid = is_key(&view, self.cell.ring_key);
        let owns = valid && owners.first() == Some(&deps.node);
        let keeps = valid && owners.contains(&deps.node);
        let AfterCheck { hands_on, leaves } = self.cell.state.lock().whose.look(owns, keeps, now);
        if hands_on {
            let runtime = self.runtime.clone();
            let cell = Arc::clone(&self.cell);
            tokio::spawn(async move { hand_on(&runtime, &cell).await });
        }
        if leaves {
            self.runtime.0.cells.registry.retire_if(&self.cell, myself, |_| true);
        }
    }
}

/// Returns true if the split table has this ring key.
fn is_key(view: &View, ring_key: u64) -> bool {
    CellIndex::try_from(ring_key)
        .ok()
        .and_then(|key| key.center_child(Resolution::Eight))
        .is_some_and(|child| view.ring_key(child) == ring_key)
}

/// Sends the fresh positions of a cell to their current owners. The drivers' next pings replace
/// what is lost.
async fn hand_on(runtime: &Runtime, cell: &Cell) {
    let deps = runtime.deps();
    let fresh =
        cell.state.lock().supply.positions(deps.clock.mono(), deps.policy.load().fresh_ms.into());
    let mut by_owner: BTreeMap<NodeId, Vec<Ping>> = BTreeMap::new();
    let view = deps.membership.view();
    for ping in fresh {
        if let Some(owner) = view.cell_owner(runtime.ring_key(&view, ping.point)) {
            by_owner.entry(owner).or_default().push(ping);
        }
    }
    for (node, pings) in by_owner {
        for batch in pings.chunks(BATCH_MAX) {
            let request = Pings { node, pings: PingBatch::from_pings(batch) };
            let _lost = deps.router.request(request, runtime.background()).await;
        }
    }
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

    /// A node with an older ring sent a driver's only position to a node with a copy. No search
    /// found that driver.
    #[test]
    fn what_was_told_to_who_is_not_the_owner_is_handed_on_at_the_next_look() {
        for keeps in [false, true] {
            let mut whose = Whose::default();
            for second in 0..2 {
                assert_eq!(whose.look(false, keeps, MonoMs(second)), STAYS, "a copy stays");
                whose.taken_for_owner();
                assert_eq!(whose.look(false, keeps, MonoMs(second)), HANDS_ON);
            }
        }
    }
}
