//! Whether a partition could have a leader, by the rules of Raft alone. The invariants accept that
//! a partition without one does not serve.
//!
//! A replica can be elected only by a majority of *each* set of voters that its own log contains
//! (two during a change of members). It must exchange messages with these voters, and none of them
//! may have a log that ends later than its own (Ongaro, "Consensus: Bridging Theory and Practice",
//! 3.6.1 and 4.3). A leader that still has its quorum is such a replica too, as far as its
//! followers' logs are parts of its own. So if there is no such replica, no write can be
//! acknowledged, whatever the software does.

use crate::world::replicas::Electability;
use std::collections::{BTreeMap, BTreeSet};

/// Whether one of these replicas could be elected by the others. Replicas are given by machine, and
/// `connected` says which two can exchange messages.
pub fn could_have_leader(
    electability: &BTreeMap<usize, Electability>,
    connected: impl Fn(usize, usize) -> bool,
) -> bool {
    electability.iter().filter(|(_, own)| own.can_campaign).any(|(node, own)| {
        let votes = |voter: &usize| {
            let voice = electability.get(voter).filter(|voice| voice.last <= own.last);
            voice.is_some() && (voter == node || connected(*node, *voter))
        };
        let most = |voters: &BTreeSet<usize>| {
            voters.iter().filter(|voter| votes(voter)).count() > voters.len() / 2
        };
        !own.quorums.is_empty() && own.quorums.iter().all(most)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn replica(quorums: &[&[usize]], last: (u64, u64)) -> Electability {
        let quorums = quorums.iter().map(|voters| voters.iter().copied().collect()).collect();
        Electability { can_campaign: true, quorums, last }
    }
    fn able(all: &[(usize, Electability)], cut: &[(usize, usize)]) -> bool {
        let connected = |a, b| !cut.contains(&(a, b)) && !cut.contains(&(b, a));
        could_have_leader(&all.iter().cloned().collect(), connected)
    }

    #[test]
    fn a_majority_that_talks_can_elect_and_a_minority_cannot() {
        let of = |node| (node, replica(&[&[1, 2, 3]], (1, 5)));
        assert!(able(&[of(1), of(2)], &[]));
        assert!(!able(&[of(1)], &[]));
        assert!(!able(&[of(1), of(2)], &[(1, 2)]));
        assert!(able(&[of(1), of(2), of(3)], &[(1, 2), (1, 3)]));
    }

    #[test]
    fn amid_a_change_of_members_both_sets_must_agree() {
        // Node 3 is lost, and node 4 replaces it. Only node 1 has the entry that completes the
        // change, and it is cut off. The others still need a majority of 1, 2 and 3 as well.
        let amid = |node| (node, replica(&[&[1, 2, 3], &[1, 2, 4]], (1, 7)));
        let done = (1, replica(&[&[1, 2, 4]], (1, 8)));
        assert!(!able(&[done.clone(), amid(2), amid(4)], &[(1, 2), (1, 4)]));
        assert!(able(&[done.clone(), amid(2), amid(4)], &[(1, 4)]));
        assert!(able(&[done, (2, replica(&[&[1, 2, 4]], (1, 8))), amid(4)], &[(1, 2), (1, 4)]));
    }

    #[test]
    fn nobody_votes_for_a_log_that_ends_before_its_own() {
        let of = |node, last| (node, replica(&[&[1, 2, 3]], last));
        assert!(able(&[of(1, (2, 1)), of(2, (1, 9))], &[]));
        // Node 1 has the later log, but can only reach node 3, which is not running. Node 2 would
        // need the vote of node 1.
        assert!(!able(&[of(1, (2, 1)), of(2, (1, 9))], &[(1, 2)]));
        assert!(!able(
            &[(1, Electability { can_campaign: false, ..of(1, (2, 1)).1 }), of(2, (1, 9))],
            &[]
        ));
    }
}
