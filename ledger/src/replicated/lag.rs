//! Measures in time how far a replica is behind its leader, like Kafka's `replica.lag.time.max.ms`.
//!
//! Counting entries would not do: a busy group is always some entries ahead of its followers, while
//! the one entry that an idle follower lacks can be the revocation of a token.

use proto::{MonoMs, NodeId};
use std::collections::BTreeMap;

/// The lag of one replica. The tracker remembers an index of the leader as a target, and takes the
/// next target when the replica has reached it. So it may report up to twice the true lag.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct LagTracker {
    target: Option<Target>,
    /// The replica has everything that its leader had this long ago.
    pub(super) lag_ms: u64,
    /// True once the replica has reached its first target.
    pub(super) has_caught_up: bool,
}

#[derive(Debug, Clone, Copy)]
struct Target {
    index: u64,
    age_ms: u64,
}

impl LagTracker {
    /// Lets time pass. The lag grows until [`Self::observe`] shows progress.
    pub(super) fn tick(&mut self, elapsed_ms: u64) {
        self.lag_ms += elapsed_ms;
        if let Some(target) = &mut self.target {
            target.age_ms += elapsed_ms;
        }
    }

    /// Records the current log indexes of the replica and its leader.
    pub(super) fn observe(&mut self, replica_index: u64, leader_index: u64) {
        let newest = Target { index: leader_index, age_ms: 0 };
        if replica_index >= leader_index {
            self.target = Some(newest);
        }
        let target = self.target.get_or_insert(newest);
        if replica_index >= target.index {
            self.lag_ms = target.age_ms;
            self.has_caught_up = true;
            *target = newest;
        }
    }
}

/// What one replica knows about lag in its group.
#[derive(Debug, Default)]
pub(crate) struct Lags {
    /// The highest commit index that a leader has sent since this replica started.
    pub(super) leader_commit: Option<u64>,
    pub(super) own: LagTracker,
    /// When this replica last had no leader while its node saw only a minority of the cluster.
    pub(super) isolated_at: Option<MonoMs>,
    /// When the disk of its node was last found stalled.
    pub(super) stalled_at: Option<MonoMs>,
    /// The other members, while this replica leads.
    pub(super) members: BTreeMap<NodeId, LagTracker>,
}

impl Lags {
    pub(super) fn record_leader_commit(&mut self, index: u64) {
        self.leader_commit = self.leader_commit.max(Some(index));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the lag in seconds after each of these observations, which are a second apart.
    fn lags<const N: usize>(replica: [u64; N], leader: [u64; N]) -> [u64; N] {
        let mut tracker = LagTracker::default();
        std::array::from_fn(|second| {
            tracker.tick(1_000);
            tracker.observe(replica[second], leader[second]);
            tracker.lag_ms / 1_000
        })
    }

    #[test]
    fn an_idle_group_has_no_lag_but_one_missing_entry_counts() {
        assert_eq!(lags([7, 7, 7, 7, 7, 8], [7, 7, 8, 8, 8, 8]), [0, 0, 1, 2, 3, 0]);
    }

    #[test]
    fn a_replica_that_trails_a_busy_leader_keeps_a_small_lag() {
        assert_eq!(lags([0, 500, 1_000, 1_500], [500, 1_000, 1_500, 2_000]), [1, 1, 1, 1]);
    }

    #[test]
    fn reaching_an_old_target_does_not_end_the_lag() {
        assert_eq!(lags([0, 0, 0, 10, 10], [10, 20, 30, 40, 50]), [1, 2, 3, 3, 4]);
    }
}
