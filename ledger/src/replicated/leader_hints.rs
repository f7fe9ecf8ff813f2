//! The probable leader of a group. This node's own replica comes first, then replies of other
//! nodes, then the plan. A wrong hint costs one forwarded request. No hint, or the hint of a dead
//! node, costs a failed request.
//!
//! Behind a broken link, all three can stay wrong: a replica that is cut off from its group never
//! hears of the next leader, and cannot name it to others. So while a link is broken, leaders
//! gossip their terms. That comes first, unless the local replica knows a later leader.

use super::Replicated;
use crate::contract::Term;
use proto::{GroupId, NodeId};

impl Replicated {
    /// Returns the probable leader of a group, or `None` during an election.
    pub(super) fn probable_leader(&self, group: GroupId) -> Option<NodeId> {
        let me = self.0.me();
        if self.0.leadership.borrow().contains_key(&group) {
            return Some(me);
        }
        let heard = self.0.leader_hints().get(&group).copied().filter(|leader| *leader != me);
        if let Some((term, leader)) = self.gossiped_leader(group)
            && (heard.is_none()
                || self.find_replica(group).is_none_or(|here| here.replica.role().term <= term))
        {
            return Some(leader);
        }
        let known = self.0.cluster_info();
        if self.has_voters(group) {
            let wanted = known.cluster.placement.get(&group).is_some_and(|it| it.contains(&me));
            if let Some(word) = leader_from_local_replica(heard, wanted, |node| {
                (self.0.live_nodes)().contains(&node)
            }) {
                return word;
            }
        }
        let living = (self.0.live_nodes)();
        let planned = known.cluster.placement.get(&group).into_iter().flatten().copied();
        heard.into_iter().chain(planned).find(|node| *node != me && living.contains(node))
    }

    /// Returns the other live node that gossips that it leads a group, with its term.
    pub(super) fn gossiped_leader(&self, group: GroupId) -> Option<(Term, NodeId)> {
        let gossiped = self.0.gossiped_leaders.lock().get(&group).copied();
        gossiped.filter(|(_, node)| *node != self.0.me() && (self.0.live_nodes)().contains(node))
    }

    /// Replaces the leaders that are known from gossip. Of two for one group, the higher term
    /// counts.
    pub fn set_gossiped_leaders(&self, leaders: impl Iterator<Item = (GroupId, Term, NodeId)>) {
        let mut newest = self.0.gossiped_leaders.lock();
        newest.clear();
        for (group, term, node) in leaders {
            let known = newest.entry(group).or_insert((term, node));
            *known = (term, node).max(*known);
        }
    }

    /// Stores a leader that another node reported. Ignored if this node has a replica with known
    /// voters.
    pub(super) fn set_leader_hint(&self, group: GroupId, leader: Option<NodeId>) {
        if !self.has_voters(group) {
            let mut heard = self.0.leader_hints();
            match leader {
                Some(leader) => heard.insert(group, leader),
                None => heard.remove(&group),
            };
        }
    }

    /// Forgets the leaders that other nodes have reported. Leadership returns to the plan, and
    /// without requests to a group this node would not notice that.
    pub(super) fn expire_leader_hints(&self) {
        let groups: Vec<GroupId> = self.0.leader_hints().keys().copied().collect();
        groups.into_iter().for_each(|group| self.set_leader_hint(group, None));
    }

    /// Returns true if this node has a replica of the group that has received the list of voters.
    fn has_voters(&self, group: GroupId) -> bool {
        self.find_replica(group).is_some_and(|here| here.replica.has_voters())
    }
}

/// Returns the leader that the local replica reports, or `None` if other sources should be used. A
/// planned replica is always right: while it has no leader, there is nothing to guess. A replica
/// that was removed from its group receives no more updates, so its last leader may be dead.
fn leader_from_local_replica(
    heard: Option<NodeId>,
    wanted: bool,
    lives: impl FnOnce(NodeId) -> bool,
) -> Option<Option<NodeId>> {
    (wanted || heard.is_some_and(lives)).then_some(heard)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_replica_that_was_dismissed_does_not_name_the_dead() {
        let led = Some(NodeId(2));
        let nobody = None;
        let lives = |_| true;
        let dead = |_| false;
        assert_eq!(
            leader_from_local_replica(led, true, dead),
            Some(led),
            "the replica soon has a new leader"
        );
        assert_eq!(leader_from_local_replica(nobody, true, dead), Some(nobody));
        assert_eq!(leader_from_local_replica(led, false, lives), Some(led));
        assert_eq!(leader_from_local_replica(led, false, dead), None);
        assert_eq!(leader_from_local_replica(nobody, false, lives), None);
    }
}
