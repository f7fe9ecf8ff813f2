//! The state of the cluster, as the figures of its members show it.

use super::ClusterInfo;
use ledger::replicated::{NodeStatus, ReplicaPlacement};
use membership::links::BrokenLinks;
use proto::record::admin::map::NodeStats;
use proto::{GroupId, NodeId};
use std::collections::{BTreeMap, BTreeSet};

/// The state of the cluster at one moment.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct ClusterState {
    /// All nodes that the cluster lists, and all live ones.
    pub nodes: BTreeMap<NodeId, NodeState>,
    /// Where replicas should be.
    pub plan: ReplicaPlacement,
    /// How often the cluster continued although confirmed data may have been lost.
    pub lossy_recoveries: u32,
    /// A partition with fewer voters is under-replicated.
    pub voters_expected: usize,
    pub broken_links: BrokenLinks,
    /// This node, if it reaches no majority. Then the rest of the state may be far from the truth.
    pub isolated_node: Option<NodeId>,
}

impl ClusterState {
    /// Returns the voters of each partition whose leader has responded.
    pub fn voters(&self) -> BTreeMap<GroupId, &[NodeId]> {
        let figures = self.nodes.values().filter_map(|node| node.figures.as_ref());
        let mut led: Vec<_> = figures.flat_map(|figures| &figures.replicas).collect();
        led.retain(|replica| replica.leader_term.is_some());
        // For a moment the old leader may report too. The higher term comes last, and counts.
        led.sort_by_key(|replica| replica.leader_term);
        led.into_iter().map(|replica| (replica.group, replica.voters.as_slice())).collect()
    }
}

/// The state of a node.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct NodeState {
    /// Its status in the cluster. `None` if the cluster does not list it.
    pub status: Option<NodeStatus>,
    /// Whether gossip considers it live.
    pub alive: bool,
    /// Its failure domain.
    pub zone: String,
    /// Its share of the hash ring, 0 to 1.
    pub share_of_ring: f64,
    /// The highest feature level that its build supports.
    pub level: Option<u16>,
    /// Its figures. `None` if it did not respond.
    pub figures: Option<NodeStats>,
}

impl ClusterInfo {
    /// Returns the state of the cluster. `figures` has the responses of its members.
    pub fn state(&self, mut figures: BTreeMap<NodeId, NodeStats>) -> ClusterState {
        let view = self.membership.view();
        let shares = view.ring().shares();
        let known = self.ledger.watch_cluster_info().borrow().clone();
        let listed = known.cluster.nodes.keys().copied();
        let all: BTreeSet<NodeId> =
            listed.chain(view.members().iter().map(|member| member.id)).collect();
        let mut node = |id: NodeId| {
            let entry = known.cluster.nodes.get(&id);
            let member = view.member(id);
            let zone = member.map(|it| it.zone.clone()).or(entry.map(|it| it.zone.clone()));
            let state = NodeState {
                status: entry.map(|entry| entry.status),
                alive: member.is_some(),
                zone: zone.unwrap_or_default(),
                share_of_ring: shares.get(&id).copied().unwrap_or(0.0),
                level: entry.map(|entry| entry.level.0),
                figures: figures.remove(&id),
            };
            (id, state)
        };
        let is_cut_off = view.broken_links().is_degraded(view.me())
            || !self.leads_any_partition() && self.check_majority_live().is_err();
        ClusterState {
            broken_links: view.broken_links().clone(),
            isolated_node: is_cut_off.then(|| view.me()),
            nodes: all.into_iter().map(&mut node).collect(),
            plan: known.cluster.placement.clone(),
            lossy_recoveries: known.cluster.lossy,
            voters_expected: known.cluster.voters_expected(),
        }
    }
}
