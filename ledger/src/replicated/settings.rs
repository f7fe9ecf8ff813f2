//! The settings, dependencies, errors and status of a replicated ledger.

use super::seeded_bugs::SeededBugs;
use crate::contract::Term;
use crate::pace::Pace;
use crate::peers::Peers;
use crate::store::{IndexStore, StoreError};
use proto::machine::{Level, StateMachine};
use proto::units::Clock;
use proto::{GroupId, NodeId, WallMs};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

/// Time limit for a proposal, and for a change that is sent to the leader of group 0.
pub(crate) const PROPOSE_TIMEOUT: Duration = Duration::from_millis(1_000);

/// Time between two rounds of requests.
pub(in crate::replicated) const RETRY_DELAY: Duration = Duration::from_millis(200);

/// The settings of a [`Replicated`](super::Replicated).
#[derive(Debug, Clone)]
pub struct Settings {
    /// The node's failure domain, such as its rack.
    pub zone: String,
    /// Raft timers of the groups.
    pub timers: Timers,
    /// An unreachable node is replaced after this time, in milliseconds, if enough other nodes are
    /// alive.
    pub grace_ms: u64,
    /// What is kept in memory and on disk, and for how long.
    pub retention: Retention,
    /// Seed for random election timeouts.
    pub seed: u64,
    /// Seeded bugs; none outside of tests.
    pub seeded_bugs: SeededBugs,
    /// Added to each sync of the log, to simulate a slow disk in benchmarks.
    pub sync_delay: Duration,
    /// The highest feature level that this build supports.
    pub level: Level,
    /// The ledger reports its entries to this pace, and syncs its log by it. The node's threads
    /// follow it too.
    pub pace: Pace,
}

/// How much is kept in memory, and how long events are kept at all.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Retention {
    /// How long events and records of the class "day" can be read, in milliseconds.
    pub ms: u64,
    /// How long events are kept that the state machine still wants, in milliseconds.
    pub wanted_ms: u64,
    /// If a group has more bytes of events on disk, it keeps wanted events no longer than others.
    pub wanted_bytes: u64,
    /// Events of each group in memory, on every replica. Older ones are only on disk.
    pub events_max: usize,
    /// Records and events leave the memory in segments of about this many bytes.
    pub segment_bytes: usize,
    /// The entries from one snapshot to the next: at random, half of this number to all of it. A
    /// large state needs more.
    pub snapshot_entries: u64,
    /// The time from one sweep of a group to the next, in milliseconds.
    pub sweep_ms: u64,
}

/// How long history is kept, as the operator has chosen.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct HistoryRetention {
    /// For records of the class "trail", in milliseconds.
    pub trails_ms: u64,
    /// For records of the class "ride", in milliseconds.
    pub rides_ms: u64,
    /// Expired records from before this time may all be deleted in one sweep.
    pub confirmed: WallMs,
}

impl Default for Retention {
    /// A day of events, so that a phone or a feed can be offline overnight. For each group, events
    /// take at most about 200 KiB of memory, and records in an unfinished segment 256 KiB.
    fn default() -> Self {
        Self {
            ms: 24 * 60 * 60 * 1000,
            wanted_ms: 72 * 60 * 60 * 1000,
            wanted_bytes: 256 << 20,
            events_max: 1_000,
            segment_bytes: 256 << 10,
            snapshot_entries: 4_096,
            sweep_ms: 60 * 60 * 1000,
        }
    }
}

impl Default for Settings {
    fn default() -> Self {
        Self {
            zone: String::new(),
            timers: Timers::default(),
            grace_ms: 60_000,
            retention: Retention::default(),
            seed: 0,
            seeded_bugs: SeededBugs::default(),
            sync_delay: Duration::ZERO,
            level: Level::KNOWN,
            pace: Pace::default(),
        }
    }
}

/// The stores and services that a [`Replicated`](super::Replicated) uses.
pub struct Parts<S> {
    /// The store of the write-ahead log. Its [`NodeMetadata`](super::NodeMetadata) must make it a
    /// member.
    pub log: S,
    /// The store of snapshots and history segments.
    pub snapshots: S,
    /// The index of archived records.
    pub index_store: Arc<dyn IndexStore>,
    /// `Some` writes on tasks of the current runtime instead of separate threads, and each sync
    /// takes this long. For simulations.
    pub simulated: Option<Duration>,
    pub clock: Arc<dyn Clock>,
    /// Sends frames to other ledgers.
    pub peers: Arc<dyn Peers>,
    /// Returns the nodes that are alive, including this one.
    pub live_nodes: Arc<dyn Fn() -> BTreeSet<NodeId> + Send + Sync>,
    /// Creates the empty state machine of a group.
    pub new_machine: Arc<dyn Fn(GroupId) -> Box<dyn StateMachine> + Send + Sync>,
}

/// Why a ledger was not opened.
#[derive(Debug, thiserror::Error)]
pub enum OpenReplicatedError {
    /// The store cannot be read, or its content does not match the expected format.
    #[error("the store cannot be read")]
    Store(#[from] StoreError),
    /// The disk has neither bootstrapped nor joined a cluster.
    #[error("the disk belongs to no cluster")]
    NoMember,
    /// No snapshot of a group can be read.
    #[error("no snapshot can be read: {why}")]
    Snapshot { why: String, is_damage: bool },
    /// The index of history has failed. The next start builds it again.
    #[error("history cannot be indexed: {0}")]
    Index(String),
    /// A group's log begins after its newest undamaged snapshot.
    #[error("log entries of {0} after its newest snapshot are missing")]
    Gap(GroupId),
    #[error(transparent)]
    RolledBack(#[from] RolledBack),
    #[error(transparent)]
    Forked(#[from] Forked),
    /// The thread of a writer cannot be started.
    #[error("cannot start a writer thread")]
    Thread(#[source] std::io::Error),
    /// The write-ahead log cannot be written.
    #[error("the write-ahead log cannot be written")]
    Journal,
    /// A replica cannot start.
    #[error("group {0} cannot start: {1}")]
    Group(GroupId, String),
    /// A newer build wrote the disk.
    #[error(transparent)]
    TooOld(#[from] TooOld),
}

impl OpenReplicatedError {
    /// Returns true if the disk has lost something that its node had acknowledged.
    pub fn is_damage(&self) -> bool {
        match self {
            Self::Store(error) => error.is_damage(),
            Self::Snapshot { is_damage, .. } => *is_damage,
            Self::Gap(_) | Self::RolledBack(_) => true,
            // A damaged directory is deleted in the end, and this one has the lost writes.
            Self::Forked(_)
            | Self::NoMember
            | Self::Index(_)
            | Self::Thread(_)
            | Self::Journal
            | Self::Group(..)
            | Self::TooOld(_) => false,
        }
    }
}

/// This node knows of writes that the disk no longer has.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("the data directory has gone back in time: {0} knows of later writes to it")]
pub struct RolledBack(pub NodeId);

/// The leader of this group lacks entries that this node has applied.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error(
    "the cluster has lost confirmed writes of {0} that this node still has, because another node \
     has voted with a disk that went back in time; keep this data directory, and see the runbook \
     HansomWritesLost"
)]
pub struct Forked(pub GroupId);

/// Why a ledger stopped serving.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum LedgerFailure {
    /// An operator has removed this node from its cluster.
    #[error(
        "{0} was removed from its cluster; empty the data directory to let this machine join as a \
         new node"
    )]
    Removed(NodeId),
    /// The write-ahead log failed.
    #[error(
        "the write-ahead log cannot be written; see the log for why, repair the disk and restart"
    )]
    Journal,
    /// The index of history failed.
    #[error("the index of history has failed; restart this node, and it builds the index again")]
    Index,
    /// The Raft library has stopped one replica.
    #[error("the replica of {0} has stopped; the log says why; restart this node")]
    Replica(GroupId),
    #[error("{0}; restart this node, and it joins its cluster as a new one")]
    RolledBack(RolledBack),
    #[error(transparent)]
    Forked(Forked),
    #[error(
        "this data directory remembers another history than most nodes have, so this machine is \
         probably a clone; keep it off this network, or empty the directory to add it as a new node"
    )]
    Cloned,
    /// A task that the ledger needs has ended.
    #[error("the task \"{0}\" has ended; the log says why; restart this node")]
    Task(&'static str),
    /// The cluster has raised its feature level beyond this build.
    #[error(transparent)]
    TooOld(#[from] TooOld),
}

/// The status of a replica.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ReplicaStatus {
    pub group: GroupId,
    /// True if the replica acts as the leader, confirmed or not.
    pub leads: bool,
    pub term: Term,
    /// The members with a vote.
    pub voters: BTreeSet<NodeId>,
    /// The sets of voters that must each have a majority: two during a change of members.
    pub quorums: Vec<BTreeSet<NodeId>>,
    /// True if it may start an election.
    pub can_campaign: bool,
    /// Term and index of the last entry in its log. It grants no vote to a candidate with a lower
    /// one.
    pub last: (Term, u64),
    /// The members without a vote.
    pub learners: BTreeSet<NodeId>,
    /// The index of the last applied entry.
    pub applied: u64,
    /// Number of values in its state.
    pub values: usize,
    /// Number of entries in its log.
    pub entries: usize,
    /// Number of its history segments.
    pub segments: usize,
    /// The log index that its newest snapshot covers.
    pub snapshot: Option<u64>,
    /// Index of the last command and digest of the state. Equal states have equal fingerprints.
    pub fingerprint: (u64, u64),
    /// The feature level at which it applied its last command.
    pub level: Level,
}

/// See [`Replicated::counts`](super::Replicated::counts).
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct ReplicatedCounts {
    /// Durable appends and votes.
    pub writes: u64,
    /// Syncs that these needed.
    pub syncs: u64,
    /// Frames sent to peers.
    pub frames: u64,
    /// Commands committed by groups that this node leads.
    pub commands: u64,
    /// Linearizable reads requested on this node.
    pub reads: u64,
}

/// Raft timers of all groups, in milliseconds.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Timers {
    /// Time between a leader's heartbeats. A healthy group skips every second one.
    pub heartbeat_ms: u64,
    /// A follower without a leader starts an election after a random time between these two.
    pub election_ms: (u64, u64),
}

impl Default for Timers {
    /// A dead leader is replaced in under a second. No follower starts an election while its leader
    /// stalls for less than 150 ms.
    fn default() -> Self {
        Self::with_election_timeout(300)
    }
}

impl Timers {
    /// Returns timers whose election timeout is between `min_ms` and five thirds of it.
    pub const fn with_election_timeout(min_ms: u64) -> Self {
        Self { heartbeat_ms: 75, election_ms: (min_ms, min_ms * 5 / 3) }
    }

    /// A leader that no quorum has responded to for this long is without quorum, and may have been
    /// replaced.
    pub(crate) const fn quorum_timeout_ms(self) -> u64 {
        2 * self.election_ms.1
    }

    /// A replica that is further behind its leader is out of sync.
    pub(crate) fn lag_max_ms(self) -> u64 {
        self.quorum_timeout_ms().max(5_000)
    }

    /// Returns the time limit for the response to an append or a heartbeat: 180 ms by default. A
    /// link with a longer round trip cannot carry consensus.
    pub fn response_timeout_ms(self) -> u32 {
        u32::try_from(self.election_ms.0 * 3 / 5).unwrap_or(u32::MAX)
    }
}

/// The cluster runs at a feature level that this build does not support.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error(
    "this cluster runs at feature level {agreed}, this build knows {knows}: start a newer build"
)]
pub struct TooOld {
    /// The feature level of the cluster.
    pub agreed: Level,
    /// The highest level that this build supports.
    pub knows: Level,
}

/// Checks that a build that supports `knows` may apply a command with `level`.
pub(crate) fn check_level(level: Level, knows: Level) -> Result<(), TooOld> {
    if level <= knows { Ok(()) } else { Err(TooOld { agreed: level, knows }) }
}
