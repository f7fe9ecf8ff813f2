//! The nodes of the cluster, its partitions, and the owners of keys.

use crate::schema::api_enum;
use crate::text;
use proto::ids::NodeId;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The readiness of a node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Readiness {
    /// True if new clients should use the node.
    pub ready: bool,
    /// Why the node is not ready.
    pub reasons: Vec<String>,
}

/// The cluster, as one node knows it.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct Cluster {
    /// The name of the cluster.
    pub cluster: String,
    /// The random id of the cluster, in hex. Two clusters with one name differ in it.
    #[serde(default)]
    #[schema(pattern = "^[0-9a-f]{16}$")]
    pub cluster_id: String,
    /// The node that responds.
    #[serde(with = "text")]
    pub node: NodeId,
    /// The checksum of the ring, in hex.
    pub ring_version: String,
    /// The checksum of the split table, in hex.
    pub split_version: String,
    /// The split cells: their children have their own owners.
    pub splits: Vec<SplitCell>,
    /// True if new clients should use the node.
    pub ready: bool,
    /// The live members.
    pub members: Vec<Member>,
    /// The number of partitions; missing while it is unknown.
    pub partitions: Option<u16>,
    /// The feature level at which commands are executed; missing while it is unknown.
    pub level: Option<u16>,
}

/// A live node.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct Member {
    /// The id of the node.
    #[serde(with = "text")]
    pub node: NodeId,
    /// How often the node has started.
    pub generation: u64,
    /// The address for peers.
    pub peer: String,
    /// The address for clients.
    pub http: String,
    /// The failure domain, such as a rack.
    pub zone: String,
    /// The share of the hash ring, 0 to 1.
    pub share_of_ring: f64,
    /// The partitions that this member leads.
    pub groups: Vec<u16>,
    /// The highest feature level that its build supports; missing if it has not joined yet.
    pub level: Option<u16>,
}

/// A split cell, and why it was split.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct SplitCell {
    /// The H3 cell.
    pub cell: String,
    /// The resolution, 6 or 7.
    pub resolution: u8,
    /// The load when the cell was split, in pings per second; missing if it was configured.
    pub load: Option<u64>,
    /// The limit for the load of a cell at that time.
    pub limit: Option<u64>,
}

/// The addresses of the cluster for clients. [`Cluster`] has these fields too.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Addresses {
    /// The name of the cluster.
    pub cluster: String,
    /// The node that responds.
    #[serde(with = "text")]
    pub node: NodeId,
    /// True if new clients should use the node.
    pub ready: bool,
    /// The live members.
    pub members: Vec<Address>,
}

/// The address of one node for clients.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Address {
    /// The id of the node.
    #[serde(with = "text")]
    pub node: NodeId,
    /// The address.
    pub http: String,
}

impl From<Cluster> for Addresses {
    fn from(all: Cluster) -> Self {
        let Cluster { cluster, node, ready, members, .. } = all;
        let address = |Member { node, http, .. }| Address { node, http };
        Self { cluster, node, ready, members: members.into_iter().map(address).collect() }
    }
}

/// The owner of a key.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Lookup {
    /// The requested key.
    pub key: String,
    /// The type of the key.
    pub kind: KeyKind,
    /// The hash slot.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub slot: Option<u16>,
    /// The partition.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub group: Option<u16>,
    /// The H3 cell that determines the owner.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ring_key: Option<String>,
    /// The node that owns the key.
    #[serde(default, with = "text::maybe")]
    pub owner: Option<NodeId>,
    /// The owner's address for peers; missing if the owner is not live.
    pub address: Option<String>,
    /// True if the owner is live.
    pub alive: bool,
}

api_enum! {
    /// The type of a key.
    #[serde(rename_all = "snake_case")]
    pub enum KeyKind {
        /// The id of a booking.
        Booking,
        /// The id of a trip.
        Trip,
        /// The id of an offer.
        Offer,
        /// The id of a driver.
        Driver,
        /// The id of a rider.
        Rider,
        /// The id of a queue zone.
        Zone,
        /// A place.
        Cell,
    }
}

/// All partitions, as one node knows them.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Partitions {
    /// The node that responds.
    #[serde(with = "text")]
    pub node: NodeId,
    /// Increases with every change of the cluster's configuration.
    pub version: u64,
    /// The feature level at which commands are executed.
    pub level: u16,
    /// The nodes.
    pub nodes: Vec<ListedNode>,
    /// The partitions.
    pub partitions: Vec<Partition>,
}

/// A node, as the cluster has agreed on it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ListedNode {
    /// The id of the node.
    #[serde(with = "text")]
    pub node: NodeId,
    /// Whether the node gets replicas.
    pub standing: NodeStatus,
    /// True if gossip considers the node live.
    pub alive: bool,
    /// The number of partitions in which the node votes.
    pub votes_in: usize,
    /// The highest feature level that its build supports, as last reported.
    pub level: u16,
}

api_enum! {
    /// The status of a node in the cluster.
    #[serde(rename_all = "snake_case")]
    pub enum NodeStatus {
        /// The node gets replicas.
        Active,
        /// Its replicas move to other nodes.
        Draining,
        /// It was unreachable for too long, and others replace its replicas.
        Dead,
    }
}

/// A partition and its replicas.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Partition {
    /// The number of the partition. Partition 0 holds the configuration of the cluster.
    pub group: u16,
    /// The leader, as far as this node knows.
    #[serde(default, with = "text::maybe")]
    pub leader: Option<NodeId>,
    /// The nodes that should have replicas, the preferred leader first.
    #[serde(with = "text::list")]
    pub wanted: Vec<NodeId>,
    /// The current term. This field, `learners` and the fields after it are missing if the node has
    /// no replica.
    pub term: Option<u64>,
    /// The nodes that vote, as the leader reports them. Missing if they are unknown.
    #[serde(default, with = "text::maybe_list")]
    pub voters: Option<Vec<NodeId>>,
    /// True if no leader has reported in time. `voters` is then from this node's own replica, if it
    /// has one, and may be stale.
    #[serde(default)]
    pub unconfirmed: bool,
    /// The nodes that only receive entries.
    #[serde(default, with = "text::maybe_list")]
    pub learners: Option<Vec<NodeId>>,
    /// The index of the last command that the node has applied.
    pub applied: Option<u64>,
    /// A digest of the node's state, in hex. It is equal on replicas that have applied the same
    /// commands.
    pub digest: Option<String>,
    /// The number of values in the node's state.
    pub values: Option<usize>,
    /// The number of entries in the node's log.
    pub entries: Option<usize>,
}
