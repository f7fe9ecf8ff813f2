//! The state machine of group 0. It stores the cluster's nodes with their disks, the split cells
//! and the documents. Whenever the nodes change, it adjusts where the replicas of each partition
//! should be.

pub(super) mod documents;
pub(super) mod placement;
pub(super) mod rejected;
pub(super) mod splits;

use crate::replicated::cluster::documents::{Documents, NewDocument};
use crate::replicated::cluster::placement::ReplicaPlacement;
use crate::replicated::cluster::rejected::ChangeRejected;
use crate::replicated::cluster::splits::{SplitCell, Splits};
use crate::store::DiskId;
use proto::Tenancy;
use proto::codec::{self, CodecError};
use proto::machine::{Applied, Level, StateMachine};
use proto::slot::SlotMap;
use proto::{GroupId, NodeId, WallMs};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fmt;

/// The group that stores the cluster.
pub const CLUSTER_GROUP: GroupId = GroupId(0);
/// The key of [`Cluster`] in the state machine.
pub(crate) const CLUSTER_KEY: &[u8] = b"cluster";
/// The key of [`Splits`], present once they have been set.
pub(crate) const SPLITS_KEY: &[u8] = b"splits";
/// Maximum number of nodes that a cluster lists, with the dead ones that nobody has removed. A
/// machine that loses its disk at every start would otherwise add nodes for ever.
const NODES_MAX: usize = 256;

/// The status of a node in the cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum NodeStatus {
    /// The node should hold replicas.
    Active,
    /// The node should move its replicas to others. It serves requests until it has.
    Draining,
    /// The node was unreachable for longer than the grace period, and was replaced.
    Dead,
}

/// A node as stored in group 0.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeEntry {
    pub disk: DiskId,
    /// Its failure domain, such as its rack. Empty if unknown.
    pub zone: String,
    pub status: NodeStatus,
    /// The highest feature level that its build supports, as the node last reported it.
    pub level: Level,
}

/// The nodes and settings of the cluster, as stored in group 0.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Cluster {
    /// Rises with every change. 0 before the cluster is bootstrapped.
    pub version: u64,
    /// Partitions besides group 0.
    pub partitions: u16,
    /// The voters that each group should have. With fewer active nodes, it has one on each.
    pub replicas: u8,
    /// Whether the slots belong to tenants. A restore takes it from here.
    pub tenancy: Tenancy,
    pub nodes: BTreeMap<NodeId, NodeEntry>,
    /// How often the cluster continued although a majority of some group's disks was lost, since an
    /// operator last acknowledged that.
    pub lossy: u32,
    /// The feature level at which commands are applied. Every node that is not dead supports it.
    pub level: Level,
    /// The highest id that a node has ever got. No id is given twice.
    pub last_id: u64,
    /// The last time that the cluster continued after it may have lost data.
    pub recovery: Option<Recovery>,
    /// The time of the newest state that is in a complete backup.
    pub backed_up_at: Option<WallMs>,
    /// Where the replicas should be. The leader of each group moves them there, one at a time.
    pub placement: ReplicaPlacement,
    /// The placement before its last change. If that change was the loss or the drain of a node, the node gets its
    /// partitions back when it returns, because it may still have their data.
    pub previous_placement: ReplicaPlacement,
}

/// Tells clusters apart that have the same name and key. It is as random as the ids of their disks.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct ClusterId(pub u64);

impl fmt::Display for ClusterId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:016x}", self.0)
    }
}

/// A restore from a backup, or an `unsafe-recover`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Recovery {
    pub at: WallMs,
    /// The cluster that this one replaces.
    pub replaces: ClusterId,
    /// When the cluster was last restored from a backup. A later `unsafe-recover` keeps this time.
    pub restored_at: Option<WallMs>,
}

/// An empty node that requests an id.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Join {
    pub disk: DiskId,
    pub zone: String,
    /// The highest feature level that its build supports.
    pub level: Level,
}

/// A command for group 0.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Change {
    /// The cluster as bootstrapped. Only the first one takes effect.
    Bootstrap(Cluster),
    /// Add a node under a new id. Has no effect if its disk is listed already.
    Join(Join),
    /// Set the status of a known node.
    Stand(NodeId, NodeStatus),
    /// An operator made this node continue alone, on this disk. Entries that it does not have are lost.
    Recover(NodeId, DiskId, Recovery),
    /// The highest feature level that a node's build supports.
    Know(NodeId, Level),
    /// Raise the feature level, if all nodes support it.
    Raise(Level),
    /// Replace the split cells, if this is their current version.
    SetSplits(u64, Vec<SplitCell>),
    /// Set a document. Its outcome is a `Result<StoredVersion, ChangeRejected>`.
    SetDocument(NewDocument),
    /// The zone in which a node runs.
    SetZone(NodeId, String),
    /// Forget a node. Its disk can never be a member again.
    Remove(NodeId),
    /// An operator has seen that data may be lost.
    AcknowledgeLoss,
    /// A backup of the state at this time is complete.
    BackedUp(WallMs),
}

impl Cluster {
    /// Adjusts the placement to the active nodes.
    pub(crate) fn rebalance(&mut self) {
        for group in std::iter::once(CLUSTER_GROUP).chain(self.slots().groups()) {
            self.placement.entry(group).or_default();
        }
        let active = self.nodes.iter().filter(|(_, node)| node.status == NodeStatus::Active);
        let zones = active.map(|(id, node)| (*id, node.zone.as_str())).collect();
        let before = self.placement.clone();
        placement::rebalance(&mut self.placement, &zones, self.replicas.into());
        if self.placement != before {
            self.previous_placement = before;
        }
    }

    /// Returns which partition holds which slot.
    pub fn slots(&self) -> SlotMap {
        SlotMap::even(self.partitions.max(1))
    }

    /// Returns the id of the node with this disk.
    pub fn node_with_disk(&self, disk: DiskId) -> Option<NodeId> {
        self.nodes.iter().find(|(_, node)| node.disk == disk).map(|(id, _)| *id)
    }

    /// Returns the voters below which a group is under-replicated. A cluster of one node is never
    /// so, because its operator has chosen a single copy.
    pub fn voters_expected(&self) -> usize {
        if self.nodes.len() > 1 { usize::from(self.replicas) } else { 1 }
    }

    pub(crate) fn active_node_ids(&self) -> impl Iterator<Item = NodeId> {
        let active = self.nodes.iter().filter(|(_, node)| node.status == NodeStatus::Active);
        active.map(|(id, _)| *id)
    }

    /// Returns the highest level that every node that is not dead supports. `None` if the cluster
    /// already has it.
    pub(in crate::replicated) fn highest_common_level(&self) -> Option<Level> {
        let there = self.nodes.values().filter(|node| node.status != NodeStatus::Dead);
        there.map(|node| node.level).min().filter(|level| *level > self.level)
    }

    /// Checks that a build that supports `level` can apply the commands already in the logs.
    fn check_level_supported(&self, level: Level) -> Result<(), ChangeRejected> {
        if level >= self.level {
            Ok(())
        } else {
            Err(ChangeRejected::TooOld { agreed: self.level })
        }
    }

    pub(in crate::replicated) fn change(&mut self, change: Change) -> Result<(), ChangeRejected> {
        match change {
            Change::Bootstrap(cluster) => {
                if self.version == 0 {
                    *self = Self { lossy: self.lossy, recovery: self.recovery, ..cluster };
                }
                return Ok(());
            }
            Change::Recover(survivor, disk, recovery) => {
                self.lossy += 1;
                let restored_at =
                    recovery.restored_at.or(self.recovery.and_then(|it| it.restored_at));
                self.recovery = Some(Recovery { restored_at, ..recovery });
                self.nodes.entry(survivor).and_modify(|node| node.disk = disk);
                // The other nodes are given up, so that no group waits for them.
                for (_, node) in self.nodes.iter_mut().filter(|(id, _)| **id != survivor) {
                    node.status = NodeStatus::Dead;
                }
            }
            Change::Join(_)
            | Change::Stand(..)
            | Change::Know(..)
            | Change::Raise(_)
            | Change::SetSplits(..)
            | Change::SetZone(..)
            | Change::Remove(_)
            | Change::AcknowledgeLoss
            | Change::BackedUp(_)
                if self.version == 0 =>
            {
                return Err(ChangeRejected::NotBootstrapped);
            }
            // `ClusterMachine` stores these beside the cluster.
            Change::SetSplits(..) | Change::SetDocument(_) => return Ok(()),
            Change::Join(Join { disk, zone, level }) => {
                self.check_level_supported(level)?;
                if self.node_with_disk(disk).is_some() {
                    return Ok(());
                }
                if self.nodes.len() >= NODES_MAX {
                    return Err(ChangeRejected::TooManyNodes);
                }
                self.last_id += 1;
                let entry = NodeEntry { disk, zone, status: NodeStatus::Active, level };
                self.nodes.insert(NodeId(self.last_id), entry);
            }
            Change::SetZone(node, zone) => {
                self.nodes.get_mut(&node).ok_or(ChangeRejected::Unknown)?.zone = zone;
            }
            Change::Remove(node) => {
                let mut others = self.nodes.iter().filter(|(id, _)| **id != node);
                if !others.any(|(_, other)| other.status == NodeStatus::Active) {
                    return Err(ChangeRejected::TooFew);
                }
                self.nodes.remove(&node).ok_or(ChangeRejected::Unknown)?;
            }
            Change::AcknowledgeLoss => self.lossy = 0,
            Change::BackedUp(at) => self.backed_up_at = Some(at),
            Change::Stand(node, status) => {
                let active = self.active_node_ids().count();
                let agreed = self.level;
                let known = self.nodes.get_mut(&node).ok_or(ChangeRejected::Unknown)?;
                let leaves = known.status == NodeStatus::Active && status != NodeStatus::Active;
                // A cluster that has not grown into its replicas may shrink. Else it could never
                // undo a join, or give up a node that has lost its disk.
                if leaves && (active == 1 || active == usize::from(self.replicas)) {
                    return Err(ChangeRejected::TooFew);
                }
                if known.status == status {
                    return Ok(());
                }
                if known.status == NodeStatus::Dead && known.level < agreed {
                    return Err(ChangeRejected::TooOld { agreed });
                }
                known.status = status;
                if status == NodeStatus::Active
                    && self.previous_placement.values().any(|nodes| nodes.contains(&node))
                {
                    self.placement = std::mem::take(&mut self.previous_placement);
                }
            }
            Change::Know(node, level) => {
                let known = self.nodes.get(&node).ok_or(ChangeRejected::Unknown)?.level;
                self.check_level_supported(level)?;
                if known == level {
                    return Ok(());
                }
                self.nodes.entry(node).and_modify(|listed| listed.level = level);
            }
            Change::Raise(level) => {
                if level <= self.level {
                    return Ok(());
                }
                if self.highest_common_level() < Some(level) {
                    return Err(ChangeRejected::NotEverybody);
                }
                self.level = level;
            }
        }
        // Version 0 means that the cluster is not bootstrapped yet.
        if self.version > 0 {
            self.version += 1;
            self.rebalance();
        }
        Ok(())
    }
}

/// The state machine of group 0.
#[derive(Debug, Default)]
pub(crate) struct ClusterMachine {
    cluster: Cluster,
    splits: Splits,
    documents: Documents,
}

impl StateMachine for ClusterMachine {
    fn apply(&mut self, at: WallMs, _: Level, command: &[u8]) -> Applied {
        let change = codec::decode(command);
        if let Ok(Change::SetDocument(new)) = change {
            return self.documents.apply(at, new);
        }
        let before = (self.cluster.version, self.splits.version);
        let told = match change {
            Ok(Change::SetSplits(expected, cells)) if self.cluster.version > 0 => {
                self.splits.set(expected, cells)
            }
            Ok(change) => self.cluster.change(change),
            // A newer build wrote this command. A change that is added after a release must wait
            // for its feature level.
            Err(_) => Err(ChangeRejected::Unknown),
        };
        let outcome: Result<Cluster, ChangeRejected> = told.map(|()| self.cluster.clone());
        let mut changed = Vec::new();
        if self.cluster.version != before.0 {
            changed.push(CLUSTER_KEY.to_vec());
        }
        if self.splits.version != before.1 {
            changed.push(SPLITS_KEY.to_vec());
        }
        Applied { outcome: codec::encode(&outcome), changed, ..Applied::default() }
    }

    fn read(&self, key: &[u8]) -> Option<Vec<u8>> {
        match key {
            CLUSTER_KEY => (self.cluster.version > 0).then(|| codec::encode(&self.cluster)),
            SPLITS_KEY => (self.splits.version > 0).then(|| codec::encode(&self.splits)),
            _ => self.documents.read(key),
        }
    }

    fn restore(&mut self, key: &[u8], value: &[u8]) -> Result<(), CodecError> {
        match key {
            CLUSTER_KEY => self.cluster = codec::decode(value)?,
            SPLITS_KEY => self.splits = codec::decode(value)?,
            _ => self.documents.restore(key, value)?,
        }
        Ok(())
    }

    fn scan(&self, after: Option<&[u8]>, max: usize) -> Vec<(Vec<u8>, Vec<u8>)> {
        let first = std::iter::once(CLUSTER_KEY.to_vec()).chain(self.documents.keys());
        first
            .chain([SPLITS_KEY.to_vec()])
            .filter(|key| after.is_none_or(|after| after < &key[..]))
            .filter_map(|key| self.read(&key).map(|value| (key, value)))
            .take(max)
            .collect()
    }

    fn open_work(&self) -> Vec<Vec<u8>> {
        Vec::new()
    }
}

#[cfg(test)]
mod tests;
