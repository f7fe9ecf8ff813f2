//! Measures how long a group has no known leader while the leadership returns to the preferred
//! node.

use super::Replicated;
use parking_lot::Mutex;
use proto::{GroupId, MonoMs, NodeId};
use std::collections::{BTreeMap, VecDeque};

/// A hand-over that takes longer has failed: the group kept its leader and changed it much later.
const HANDOVER_TIMEOUT_MS: u64 = 10_000;
/// Gaps kept until they are read. Enough for 64 groups that are handed over several times each.
const LEADERLESS_GAPS_MAX: usize = 1_024;

/// The hand-overs of one node.
#[derive(Default)]
pub(super) struct HandOvers(Mutex<Inner>);

#[derive(Default)]
struct Inner {
    begun: BTreeMap<GroupId, MonoMs>,
    /// In milliseconds, oldest first.
    gaps: VecDeque<u64>,
}

impl HandOvers {
    /// Starts to measure. A repeated request for the same hand-over keeps the first start time.
    pub(super) fn begin(&self, group: GroupId, now: MonoMs) {
        let mut inner = self.0.lock();
        let begun = inner.begun.entry(group).or_insert(now);
        if now.since(*begun) > HANDOVER_TIMEOUT_MS {
            *begun = now;
        }
    }

    /// Ends the measurement when another node leads the group. Returns the gap in milliseconds, or
    /// `None` if there was no hand-over or it had failed.
    fn end(&self, group: GroupId, now: MonoMs) -> Option<u64> {
        let mut inner = self.0.lock();
        let gap = now.since(inner.begun.remove(&group)?);
        if gap > HANDOVER_TIMEOUT_MS {
            return None;
        }
        if inner.gaps.len() == LEADERLESS_GAPS_MAX {
            inner.gaps.pop_front();
        }
        inner.gaps.push_back(gap);
        Some(gap)
    }
}

impl Replicated {
    /// Called when a replica on this node has a new leader.
    pub(super) fn on_new_leader(&self, group: GroupId, leader: NodeId) {
        if leader == self.0.me() {
            return;
        }
        if let Some(gap_ms) = self.0.hand_overs.end(group, self.0.clock.mono()) {
            tracing::info!(%group, %leader, gap_ms, "transferred Raft leadership");
        }
    }

    /// Returns the gaps measured since the last call: the milliseconds that each handed-over group
    /// had no known leader.
    pub fn take_gaps(&self) -> Vec<u64> {
        self.0.hand_overs.0.lock().gaps.drain(..).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_gap_lasts_from_the_hand_over_to_the_next_leader() {
        let hand_overs = HandOvers::default();
        let group = GroupId(1);
        assert_eq!(hand_overs.end(group, MonoMs(5)), None, "nothing was handed over");
        hand_overs.begin(group, MonoMs(10));
        hand_overs.begin(group, MonoMs(12));
        assert_eq!(hand_overs.end(group, MonoMs(17)), Some(7));
        assert_eq!(hand_overs.end(group, MonoMs(20)), None, "once");
        hand_overs.begin(group, MonoMs(30));
        assert_eq!(hand_overs.end(group, MonoMs(31 + HANDOVER_TIMEOUT_MS)), None, "it had failed");
        hand_overs.begin(group, MonoMs(50));
        hand_overs.begin(group, MonoMs(60 + HANDOVER_TIMEOUT_MS));
        assert_eq!(
            hand_overs.end(group, MonoMs(63 + HANDOVER_TIMEOUT_MS)),
            Some(3),
            "the first had failed"
        );
        assert_eq!(hand_overs.0.lock().gaps, [7, 3]);
    }
}
