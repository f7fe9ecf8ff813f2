//! Tracks whether this node is the owner or a replica of a cell, and decides when to hand the cell
//! over.

use domain::pricing::surge::WARM_UP_MS;
use proto::MonoMs;

/// How long a cell is kept after this node stopped being responsible for it, in milliseconds. Nodes
/// with an older ring still send pings here, and the new owner may not have the new ring yet.
const GRACE_PERIOD_MS: u64 = 2_000;

/// Whether this node owns or keeps a cell, as of its last check.
#[derive(Default)]
pub(super) struct Ownership {
    /// True if this node was a replica at the last check, or has received pings since.
    was_replica: bool,
    /// When the ring of the last check came into force, and whether that was [`GRACE_PERIOD_MS`]
    /// ago.
    ring: Option<(MonoMs, bool)>,
    /// Since when this node has owned the cell. `None` if another node owns it.
    owner_since: Option<MonoMs>,
    /// When this node stopped keeping the cell, also as a copy.
    foreign_since: Option<MonoMs>,
}

/// What the actor does after a check.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Actions {
    pub(super) hand_over: bool,
    pub(super) close: bool,
}

impl Ownership {
    /// Returns the state of a new cell. If this node owns it, it does so since `owner_since`.
    pub(super) fn since(owner_since: MonoMs) -> Self {
        Self { owner_since: Some(owner_since), ..Self::default() }
    }

    /// Returns true if this node has counted riders for less than [`WARM_UP_MS`] as the owner.
    pub(super) fn is_new(&self, now: MonoMs) -> bool {
        self.owner_since.is_none_or(|since| now.since(since) < WARM_UP_MS)
    }

    /// Notes that a sender has treated this node as a replica.
    pub(super) const fn mark_as_replica(&mut self) {
        self.was_replica = true;
    }

    /// Returns true twice for each ring: at once, and when all nodes must have it. Until then, some
    /// send their updates only to the former replicas.
    pub(super) fn is_repair_due(&mut self, ring_since: MonoMs, now: MonoMs) -> bool {
        let ring = (ring_since, now.since(ring_since) >= GRACE_PERIOD_MS);
        self.ring.replace(ring) != Some(ring)
    }

    /// Returns true if this node kept the cell, or a copy of it, at the last check.
    pub(super) const fn is_kept(&self) -> bool {
        self.foreign_since.is_none()
    }

    /// Stores whether this node now owns the cell, and whether it keeps the cell or a copy. Returns
    /// what the actor must do.
    pub(super) fn update(&mut self, owns: bool, keeps: bool, now: MonoMs) -> Actions {
        let ceased = std::mem::replace(&mut self.was_replica, keeps) && !keeps;
        let owner_since = self.owner_since.unwrap_or(now);
        self.owner_since = owns.then_some(owner_since);
        self.foreign_since = (!keeps).then(|| self.foreign_since.unwrap_or(now));
        let close = self.foreign_since.is_some_and(|since| now.since(since) >= GRACE_PERIOD_MS);
        Actions { hand_over: ceased || close, close }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const STAYS: Actions = Actions { hand_over: false, close: false };
    const HANDS_OVER: Actions = Actions { hand_over: true, close: false };

    #[test]
    fn a_cell_that_is_anothers_now_is_handed_on_at_once_and_again_when_it_is_left() {
        let mut ownership = Ownership::default();
        assert_eq!(ownership.update(true, true, MonoMs(0)), STAYS);
        assert_eq!(ownership.update(false, false, MonoMs(1_000)), HANDS_OVER);
        assert_eq!(ownership.update(false, false, MonoMs(2_000)), STAYS);
        let left = Actions { hand_over: true, close: true };
        assert_eq!(ownership.update(false, false, MonoMs(1_000 + GRACE_PERIOD_MS)), left);
    }

    #[test]
    fn counts_are_complete_five_minutes_after_the_node_became_the_owner() {
        let mut ownership = Ownership::since(MonoMs(1_000));
        assert!(ownership.is_new(MonoMs(WARM_UP_MS)));
        ownership.update(true, true, MonoMs(WARM_UP_MS));
        assert!(!ownership.is_new(MonoMs(1_000 + WARM_UP_MS)));
        // As the holder of a copy, the node counts no riders.
        ownership.update(false, true, MonoMs(400_000));
        assert!(ownership.is_new(MonoMs(900_000)));
        ownership.update(true, true, MonoMs(900_000));
        assert!(ownership.is_new(MonoMs(1_199_999)) && !ownership.is_new(MonoMs(1_200_000)));
    }

    /// A node with an older ring may send a driver's only position to a former replica.
    #[test]
    fn a_ping_is_handed_on_only_by_a_node_that_is_no_replica() {
        for (keeps, expected) in [(false, HANDS_OVER), (true, STAYS)] {
            let mut ownership = Ownership::default();
            for ms in 0..2 {
                assert_eq!(ownership.update(false, keeps, MonoMs(ms)), STAYS);
                ownership.mark_as_replica();
                assert_eq!(ownership.update(false, keeps, MonoMs(ms)), expected);
            }
        }
    }

    #[test]
    fn new_replicas_are_filled_at_once_and_again_when_all_nodes_have_the_ring() {
        let mut ownership = Ownership::default();
        for since in [MonoMs(0), MonoMs(60_000)] {
            let due = [0, 500, GRACE_PERIOD_MS, 9_000]
                .map(|ms| ownership.is_repair_due(since, since.plus_ms(ms)));
            assert_eq!(due, [true, false, true, false]);
        }
    }
}
