//! Asks the leaders how many voters their groups have now. Unlike gossip and hints, a quorum
//! confirms each reply, so a node may act on it, for example by giving up its disk.

use super::Replicated;
use super::messages::{Body, LedgerResponse};
use crate::contract::{Ledger, Refused};
use crate::peers::Lane;
use futures_util::future::join_all;
use proto::{GroupId, NodeId};
use serde::{Deserialize, Serialize};

/// The redundancy of a Raft group, the lowest first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Redundancy {
    NoQuorum,
    /// A quorum has confirmed the leader, but a voter is missing or out of sync.
    Quorum,
    /// It has all its voters, and they are in sync.
    Whole,
}

impl Replicated {
    /// Returns the redundancy of the weakest group after this call. Works on every node.
    pub async fn redundancy(&self) -> Redundancy {
        let groups = self.0.member.cluster.groups();
        let leaders = join_all(groups.map(|group| self.find_leader(group))).await.into_iter();
        let weakest = leaders.map(|found| found.map(|(_, strength)| strength)).min().flatten();
        weakest.unwrap_or(Redundancy::NoQuorum)
    }

    /// Returns the node that leads a group, confirmed by a quorum after this call.
    pub(super) async fn find_leader(&self, group: GroupId) -> Option<(NodeId, Redundancy)> {
        let mut unasked = (self.0.live_nodes)();
        unasked.insert(self.0.me());
        for node in self.leader(group).into_iter().chain(Ledger::replicas(self, group)) {
            if unasked.remove(&node)
                && let Ok(LedgerResponse::Leads(strength)) =
                    self.request(node, Lane::Consensus, Body::Leads(group)).await
            {
                return Some((node, strength));
            }
        }
        None
    }

    /// Returns the redundancy of a group that this node leads.
    pub(super) async fn redundancy_of(&self, group: GroupId) -> Result<Redundancy, Refused> {
        let here = self.confirmed_leader_replica(group).await?;
        let in_sync = self.group_health(&here).in_sync_voters();
        let is_whole = in_sync >= self.0.cluster_info().cluster.voters_expected();
        Ok(if is_whole { Redundancy::Whole } else { Redundancy::Quorum })
    }
}
