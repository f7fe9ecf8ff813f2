//! The actual and planned replicas of partitions, and the draining and removal of nodes.

use super::ClusterInfo;
use super::state::ClusterState;
use api::{ListedNode, Partition, Partitions};
use ledger::replicated::{ChangeRejected, Cluster, NodeStatus};
use ledger::{Ledger, Refused};
use proto::NodeId;
use proto::code::{Code, Refusal};
use proto::record::admin::health::GroupHealth;
use std::collections::BTreeMap;

const fn status(status: NodeStatus) -> api::NodeStatus {
    match status {
        NodeStatus::Active => api::NodeStatus::Active,
        NodeStatus::Draining => api::NodeStatus::Draining,
        NodeStatus::Dead => api::NodeStatus::Dead,
    }
}

impl ClusterInfo {
    /// Returns the actual and planned replicas of all partitions.
    pub fn partitions(&self, state: &ClusterState) -> Partitions {
        let health = state.health();
        let known = self.ledger.watch_cluster_info().borrow().clone();
        let here: BTreeMap<_, _> =
            self.ledger.replicas().into_iter().map(|replica| (replica.group, replica)).collect();
        let partition = |(group, wanted): (&proto::GroupId, &Vec<NodeId>)| {
            let replica = here.get(group);
            let reported = health.get(group).map(GroupHealth::voters);
            let unconfirmed = reported.is_none();
            let voters = reported.or_else(|| Some(replica?.voters.clone()));
            Partition {
                group: group.0,
                leader: self.ledger.leader(*group),
                wanted: wanted.clone(),
                term: replica.map(|replica| replica.term.0),
                voters: voters.map(Vec::from_iter),
                unconfirmed,
                learners: replica.map(|replica| replica.learners.iter().copied().collect()),
                applied: replica.map(|replica| replica.applied),
                digest: replica.map(|replica| format!("{:016x}", replica.fingerprint.1)),
                values: replica.map(|replica| replica.values),
                entries: replica.map(|replica| replica.entries),
            }
        };
        let partitions: Vec<Partition> = known.cluster.placement.iter().map(partition).collect();
        let voters = partitions.iter().filter_map(|partition| partition.voters.as_ref());
        let view = self.membership.view();
        let node = |(id, listed): (&NodeId, &ledger::replicated::NodeEntry)| ListedNode {
            node: *id,
            standing: status(listed.status()),
            alive: view.member(*id).is_some(),
            votes_in: voters.clone().filter(|voters| voters.contains(id)).count(),
            level: listed.level.0,
        };
        Partitions {
            node: view.me(),
            version: known.cluster.version,
            level: known.cluster.level.0,
            nodes: known.cluster.nodes.iter().map(node).collect(),
            partitions,
        }
    }

    /// Drains a node, or lets it take replicas again.
    pub async fn set_draining(&self, node: NodeId, is_draining: bool) -> Result<Cluster, Refusal> {
        outcome(self.ledger.set_draining(node, is_draining).await)
    }

    /// Deletes a node from the cluster. `state` must show that nothing needs the node.
    pub async fn remove(&self, node: NodeId, state: &ClusterState) -> Result<Cluster, Refusal> {
        let listed = state.nodes.get(&node).ok_or(Code::NodeNotFound)?;
        if listed.alive {
            let detail = format!("{node} is running; drain it, and then stop it");
            return Err(Refusal::new(Code::NodeInUse, detail));
        }
        let votes = state.health().values().filter(|it| it.voters().contains(&node)).count();
        if votes > 0 {
            let detail = format!(
                "{node} still votes in {votes} partitions; they replace it after \
                 --replace-after-ms or `hansom node drain {node}`, if the cluster has enough other nodes"
            );
            return Err(Refusal::new(Code::NodeInUse, detail));
        }
        if let Some(group) = state.unreported_groups().first() {
            let detail = format!("no leader of {group} has said whether it needs {node}");
            return Err(Refusal::new(Code::Retry, detail));
        }
        outcome(self.ledger.remove(node).await)
    }

    /// Ends the warning that data may be lost.
    pub async fn acknowledge_loss(&self) -> Result<Cluster, Refusal> {
        outcome(self.ledger.acknowledge_loss().await)
    }
}

/// Converts the outcome of a change in group 0.
fn outcome(changed: Result<Result<Cluster, ChangeRejected>, Refused>) -> Result<Cluster, Refusal> {
    match changed {
        Ok(Ok(cluster)) => Ok(cluster),
        Ok(Err(ChangeRejected::Unknown)) => Err(Code::NodeNotFound.into()),
        Ok(Err(ChangeRejected::TooFew)) => Err(Code::TooFewNodes.into()),
        Ok(Err(objection)) => Err(Refusal::new(Code::NotReady, objection.to_string())),
        Err(Refused::Overloaded) => Err(Code::Overloaded.into()),
        Err(refused) => Err(Refusal::new(Code::Retry, refused.to_string())),
    }
}
