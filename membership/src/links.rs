//! Gray failures: links between live members that do not work.
//!
//! Gossip spreads over any path, and its failure detector adapts to a steady delay. So it shows a
//! member as live although one of its links is cut, or all of them are too slow for Raft. Each
//! member therefore checks its own links ([`LinkMonitor`]), and gossips whom it cannot reach. From
//! these lists, all members derive the same [`BrokenLinks`]. So the verdict on a member does not
//! depend on that member's cooperation.

use crate::member::Member;
use proto::NodeId;
use std::collections::{BTreeMap, BTreeSet};

/// A peer is unreachable once its failed checks outnumber the passed ones by this much.
const FAILURE_THRESHOLD: u8 = 6;
/// After a long fault, a peer must pass this many checks to be reachable again.
const RECOVERY_CHECKS_MAX: u8 = 16;

/// Decides from health checks which peers are unreachable, with hysteresis.
///
/// A failed check raises the peer's penalty by one, and a passed check lowers it by one. The peer
/// is unreachable from a penalty of 6 until it is 0 again. So a short stall or some packet loss
/// changes nothing, and a flapping link stays broken (compare route flap damping, RFC 2439).
#[derive(Debug, Default)]
pub struct LinkMonitor {
    penalties: BTreeMap<NodeId, u8>,
    unreachable: BTreeSet<NodeId>,
}

impl LinkMonitor {
    /// Records one round of checks, and returns the unreachable peers. A peer that was not checked
    /// counts as passed, so the penalty of a dead member fades.
    pub fn record(&mut self, failed: &BTreeSet<NodeId>) -> &BTreeSet<NodeId> {
        for peer in failed {
            let penalty = self.penalties.entry(*peer).or_default();
            *penalty = RECOVERY_CHECKS_MAX.min(*penalty + 1);
            if *penalty >= FAILURE_THRESHOLD {
                self.unreachable.insert(*peer);
            }
        }
        self.penalties.retain(|peer, penalty| {
            *penalty -= u8::from(!failed.contains(peer));
            *penalty > 0
        });
        self.unreachable.retain(|peer| self.penalties.contains_key(peer));
        &self.unreachable
    }
}

/// The broken links between live members. A link is broken if either end cannot reach the other.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct BrokenLinks {
    /// Each link is listed under both of its ends.
    ends: BTreeMap<NodeId, BTreeSet<NodeId>>,
    degraded: BTreeSet<NodeId>,
}

impl BrokenLinks {
    /// Combines the reports of all live members.
    pub fn from_reports(members: &[Member]) -> Self {
        let mut ends: BTreeMap<NodeId, BTreeSet<NodeId>> = BTreeMap::new();
        for from in members.iter().filter(|member| !member.unreachable.is_empty()) {
            for to in members.iter().filter(|to| from.unreachable.contains(&to.id)) {
                ends.entry(from.id).or_default().insert(to.id);
                ends.entry(to.id).or_default().insert(from.id);
            }
        }
        let leaves_majority = |lost: &BTreeSet<NodeId>| 2 * lost.len() < members.len();
        let degraded = ends.iter().filter(|(_, lost)| !leaves_majority(lost)).map(|(id, _)| *id);
        let degraded = Some(degraded.collect()).filter(leaves_majority).unwrap_or_default();
        Self { ends, degraded }
    }

    /// Returns true if the link between two members is broken.
    pub fn contains(&self, one: NodeId, other: NodeId) -> bool {
        self.ends.get(&one).is_some_and(|lost| lost.contains(&other))
    }

    /// Returns the other ends of a member's broken links, in order of id.
    pub fn of(&self, member: NodeId) -> impl Iterator<Item = NodeId> {
        self.ends.get(&member).into_iter().flatten().copied()
    }

    /// Returns true if a member cannot reach a majority of the live members, itself included. It
    /// then owns no cell.
    ///
    /// Only a minority can be degraded. If half of the members or more are that weak, as under
    /// overload, no healthy majority could take over. Then all keep their cells.
    pub fn is_degraded(&self, member: NodeId) -> bool {
        self.degraded.contains(&member)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::View;

    /// In `checks`, `x` is a failed check. In the result, `#` marks the rounds after which the peer
    /// is unreachable.
    fn verdicts(checks: &str) -> String {
        let mut monitor = LinkMonitor::default();
        let verdict = |check| {
            let failed = (check == 'x').then_some(NodeId(2)).into_iter().collect();
            if monitor.record(&failed).is_empty() { '.' } else { '#' }
        };
        checks.chars().map(verdict).collect()
    }

    #[test]
    fn stalls_and_loss_are_tolerated_and_a_flapping_link_stays_broken() {
        assert!(!verdicts("xxxxx.....x.xx..x.xxx...").contains('#'));
        assert_eq!(verdicts("xxxxxx......"), ".....######.");
        assert!(!verdicts(&"xxxxxx.....".repeat(20))[5..].contains('.'));
        assert!(verdicts(&("x".repeat(1_000) + &".".repeat(16))).ends_with("#."));
    }

    /// Returns the members that own cells, if member `n` cannot reach `reports[n - 1]`.
    fn owners(reports: &[&[u64]]) -> Vec<u64> {
        let member = |(id, lost): (u64, &&[u64])| Member {
            unreachable: lost.iter().copied().map(NodeId).collect(),
            ..Member::at(NodeId(id), "127.0.0.1:1".parse().unwrap())
        };
        let view = View::of(NodeId(1), (1..).zip(reports).map(member).collect());
        let mut owners: Vec<u64> = view.cell_owners(0, 9).iter().map(|id| id.0).collect();
        owners.sort_unstable();
        owners
    }

    #[test]
    fn only_a_minority_that_reaches_no_majority_loses_its_cells() {
        assert_eq!(owners(&[&[2, 3], &[], &[]]), [2, 3], "by its own report");
        assert_eq!(owners(&[&[], &[1], &[1]]), [2, 3], "by the reports of the others");
        assert_eq!(owners(&[&[2], &[1], &[]]), [1, 2, 3], "one link is cut");
        assert_eq!(owners(&[&[2, 3], &[1, 3], &[1, 2]]), [1, 2, 3], "all are slow");
        assert_eq!(owners(&[&[2], &[1]]), [1, 2], "neither of two is better");
        assert_eq!(owners(&[&[4, 5], &[], &[]]), [1, 2, 3], "dead members do not count");
        assert_eq!(owners(&[&[3, 4, 5], &[3, 4, 5], &[], &[], &[]]), [3, 4, 5], "a remote site");
    }
}
