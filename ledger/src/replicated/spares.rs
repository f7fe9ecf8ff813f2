//! Sends entries at once only to the followers that a commit needs (Moraru et al. call this
//! *thrifty*, in "There is more consensus in egalitarian parliaments", 2013).
//!
//! With three voters, the leader and one follower commit an entry. The other follower is a *spare*.
//! A busy node sends it the entries of all groups [every 40 ms](crate::Pace::next_long_round), so
//! that it wakes and syncs once for all of them. A commit still needs a majority. If a needed
//! follower fails, the spare completes that majority within two such periods, and then takes its
//! place.

use parking_lot::Mutex;
use proto::{GroupId, NodeId};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// Round trips that differ by less than about this count as equal, so that noise changes no spare.
const ROUND_TRIP_STEP: Duration = Duration::from_millis(5);
/// A new round trip counts for one part in this many of the moving average.
const SMOOTHING: u32 = 8;

/// The spare followers of the groups that this node leads.
#[derive(Default)]
pub(crate) struct Spares {
    /// How long each peer takes to store a frame of entries, as a moving average.
    round_trips: Mutex<BTreeMap<NodeId, Duration>>,
    chosen: Mutex<BTreeSet<(GroupId, NodeId)>>,
}

impl Spares {
    pub(crate) fn contains(&self, group: GroupId, follower: NodeId) -> bool {
        self.chosen.lock().contains(&(group, follower))
    }

    pub(crate) fn record_round_trip(&self, peer: NodeId, took: Duration) {
        let mut round_trips = self.round_trips.lock();
        let mean = round_trips.entry(peer).or_insert(took);
        *mean = (*mean * (SMOOTHING - 1) + took) / SMOOTHING;
    }

    /// Chooses the spares anew. Each group comes with its voters, and those that do not respond.
    pub(crate) fn choose(
        &self,
        me: NodeId,
        groups: impl Iterator<Item = (GroupId, BTreeSet<NodeId>, BTreeSet<NodeId>)>,
    ) {
        let round_trips = self.round_trips.lock().clone();
        let slowness = |node| {
            round_trips.get(&node).map_or(0, |it| it.as_micros() / ROUND_TRIP_STEP.as_micros())
        };
        let mut chosen = BTreeSet::new();
        for (group, voters, silent) in groups {
            let mut followers: Vec<_> = voters.iter().filter(|it| **it != me).collect();
            // Among equals, each leader needs the nodes after it. So all nodes do the same work.
            followers.sort_by_key(|&&node| (silent.contains(&node), slowness(node), node < me));
            // A leader that is being removed counts for no majority.
            let needed = voters.len() / 2 + usize::from(!voters.contains(&me));
            chosen.extend(followers.into_iter().skip(needed).map(|node| (group, *node)));
        }
        *self.chosen.lock() = chosen;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const GROUP: GroupId = GroupId(1);

    fn nodes(ids: &[u64]) -> BTreeSet<NodeId> {
        ids.iter().copied().map(NodeId).collect()
    }

    fn chosen(spares: &Spares, me: u64, voters: &[u64], silent: &[u64]) -> Vec<u64> {
        spares.choose(NodeId(me), [(GROUP, nodes(voters), nodes(silent))].into_iter());
        (1..=9).filter(|id| spares.contains(GROUP, NodeId(*id))).collect()
    }

    #[test]
    fn the_others_are_a_majority() {
        let spares = Spares::default();
        let of_three = [1, 2, 3].map(|me| chosen(&spares, me, &[1, 2, 3], &[]));
        assert_eq!(of_three, [[3], [1], [2]]);
        assert_eq!(chosen(&spares, 4, &[1, 2, 3, 4, 5], &[]), [2, 3]);
        assert_eq!(chosen(&spares, 1, &[1, 2, 3, 4], &[]), [4]);
        assert_eq!(chosen(&spares, 4, &[1, 2, 3], &[]), [3], "the leader has no vote");
        assert!(chosen(&spares, 1, &[1, 2], &[]).is_empty());
    }

    #[test]
    fn a_silent_or_slow_follower_becomes_the_spare() {
        let spares = Spares::default();
        let after = |took_ms| {
            (0..40)
                .for_each(|_| spares.record_round_trip(NodeId(2), Duration::from_millis(took_ms)));
            chosen(&spares, 1, &[1, 2, 3], &[])
        };
        assert_eq!([after(2), after(30), after(2)], [[3], [2], [3]]);
        assert_eq!(chosen(&spares, 1, &[1, 2, 3], &[2]), [2]);
    }
}
