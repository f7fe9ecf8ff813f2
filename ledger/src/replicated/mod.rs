//! Replication with Multi-Raft: each partition is a Raft group with replicas on several nodes. One
//! more group, group 0, stores the cluster's metadata. The ledger acknowledges a command once a
//! majority of the group's disks hold it. When a leader dies, a follower that has every
//! acknowledged command takes over.
//!
//! | module | contents |
//! |---|---|
//! | `offline` | inspects and verifies the data directory of a stopped node |
//! | `recovery` | merges the directories of stopped nodes after a majority was lost |
//! | `backup` | takes a consistent snapshot across all groups, exports it, and restores it |
//! | `offload` | reads old records from the archive database, and reports the backlog |
//! | `rollback` | detects a disk that was replaced with an older copy |
//! | `lost_writes` | detects and reports the confirmed writes that such a disk has cost |
//! | `disk_monitor` | detects a disk that is slow or hangs |
//! | `open` | opens the stores and starts the background tasks |
//! | `peer_requests` | handles requests from the ledgers of other nodes |
//! | `tasks` | background tasks: feature levels, heartbeats and elections, members, old replicas, sweeps, uploads, marks, healing |
//! | `ledger_impl` | the `Ledger` trait, for the actors |
//! | `cluster_changes` | requests to group 0: documents, split cells |
//! | `leader_hints` | the probable leader of a group |
//! | `lag`, `in_sync` | how far a replica is behind, and whether it counts as healthy |
//! | `spares` | which followers get entries in batches, because a commit does not need them |
//! | `readiness` | whether this node's replicas are current enough for new clients |
//! | `redundancy` | whether each group has a quorum, or all its voters |
//! | `shared` | what the modules above share |
//! | `raft` | all code that uses openraft |
//! | `messages` | messages between ledgers |
//! | `state` | the state of one replica, its snapshots, and its history |
//! | `bootstrap` | the rules by which an empty node joins or bootstraps a cluster |
//! | `node_metadata` | the disk, cluster and id of this node, as stored |
//! | `journal` | the write-ahead log of the node |
//! | `settings` | settings, dependencies and errors |
//! | `cluster` | the state of group 0: nodes, and the placement of replicas |
//! | `clocks` | the wall-clock time on which the nodes agree |
//! | `handover` | how long a group has no leader during a leadership transfer |
//! | `stats` | the progress of replicas, and groups taken over after a failure |

pub mod backup;
pub mod bootstrap;
mod clocks;
pub(crate) mod cluster;
mod cluster_changes;
mod disk_monitor;
#[cfg(test)]
mod fixtures;
#[cfg(test)]
mod fuzz;
mod handover;
mod images;
mod in_sync;
mod journal;
mod lag;
mod leader_hints;
mod ledger_impl;
mod lost_writes;
pub(crate) mod messages;
mod node_metadata;
pub mod offline;
mod offload;
mod open;
mod peer_requests;
mod raft;
mod readiness;
pub mod recovery;
mod redundancy;
pub(crate) mod rollback;
mod seeded_bugs;
mod settings;
mod shared;
mod spares;
mod state;
mod stats;
mod tasks;
mod workers;

pub use crate::replicated::cluster::splits::{SplitCell, Splits};
pub use clocks::AgreedClock;
pub use cluster::documents::{Document, DocumentVersions, NewDocument, StoredVersion};
pub use cluster::rejected::{ChangeRejected, DOCUMENT_BYTES_MAX};
pub use cluster::{
    CLUSTER_GROUP, Cluster, Join, NodeEntry, NodeStatus, Recovery, placement::ReplicaPlacement,
};
pub use disk_monitor::DiskMonitor;
pub use journal::{Journal, JournalFailed};
pub use node_metadata::{LastAddresses, NodeMetadata, last_addresses};
pub use offload::{OffloadProblem, OffloadSettings, OffloadStatus};
pub use readiness::NotCaughtUp;
pub use redundancy::Redundancy;
pub use seeded_bugs::{SeededBug, SeededBugs};
pub use settings::{
    Forked, HistoryRetention, LedgerFailure, OpenReplicatedError, Parts, ReplicaStatus,
    ReplicatedCounts, Retention, RolledBack, Settings, Timers, TooOld,
};
pub use shared::ClusterInfo;
pub use state::archive::Extent;
pub use stats::{Health, ReplicaProgress, Takeover};

use crate::contract::{Committed, Leadership, Ledger, Refused};
use crate::partitions::Partitions;
use crate::peers::Lane;
use crate::replicated::raft::network::COMMAND_BYTES_MAX;
use crate::replicated::shared::{LocalReplica, Shared};
use crate::spans::Span;
use crate::store::DiskId;
use bootstrap::MemberRecord;
use bytes::Bytes;
use cluster::Change;
use messages::{Body, LedgerResponse};
use proto::{GroupId, NodeId, codec};
use settings::PROPOSE_TIMEOUT;
use state::{StampedCommand, SystemOp};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::sync::watch;

/// A callback that receives an encoded command and its result.
pub type CommitObserver = Box<dyn Fn(&[u8], &Committed) + Send + Sync>;

/// Decides whether the proposer of an encoded command gets [`Refused::Unknown`], whatever becomes
/// of the command. If so, it returns how long the proposer waits at most.
pub type OutcomeHider = Box<dyn Fn(&[u8]) -> Option<Duration> + Send + Sync>;

/// A ledger that replicates each group on several nodes. Cheap to clone.
#[derive(Clone)]
pub struct Replicated(Arc<Shared>);

impl Replicated {
    fn find_replica(&self, group: GroupId) -> Option<Arc<LocalReplica>> {
        self.0.replicas.read().get(&group).cloned()
    }

    fn local_replicas(&self) -> Vec<Arc<LocalReplica>> {
        self.0.replicas.read().values().cloned().collect()
    }

    /// Returns a watch on this node's copy of the cluster metadata: nodes, replica placement, split
    /// map cells and configuration versions.
    pub fn watch_cluster_info(&self) -> watch::Receiver<Arc<ClusterInfo>> {
        self.0.cluster.subscribe()
    }

    /// Calls `observer` whenever a partition has committed a command that this node proposed. The
    /// simulation uses this to measure which commands it covers. Only the first observer is kept.
    pub fn observe_commits(&self, observer: CommitObserver) {
        self.0.commit_observer.get_or_init(|| observer);
    }

    /// Injects a fault for the simulation: `hider` chooses the commands of partitions whose outcome
    /// the proposer does not learn. Only the first one is kept.
    pub fn hide_outcomes(&self, hider: OutcomeHider) {
        self.0.outcome_hider.get_or_init(|| hider);
    }

    /// Returns this node's id, and that of its cluster.
    pub fn member(&self) -> &MemberRecord {
        &self.0.member
    }

    pub fn timers(&self) -> Timers {
        self.0.settings.timers
    }

    pub fn partitions(&self) -> Partitions {
        Partitions::new(self.0.member.cluster.slots(), Arc::new(self.clone()))
    }

    /// Returns the live node that has this disk.
    pub fn live_node_with(&self, disk: DiskId) -> Option<NodeId> {
        self.0
            .cluster_info()
            .cluster
            .node_with_disk(disk)
            .filter(|node| (self.0.live_nodes)().contains(node))
    }

    /// Assigns an id to a node that joins with an empty disk, and returns the record that the node
    /// must store before it starts. A retry with the same disk gets the same id. Can be called on
    /// any node.
    pub async fn admit(&self, join: Join) -> Result<Result<MemberRecord, ChangeRejected>, Refused> {
        let disk = join.disk;
        Ok(self.submit_change(Change::Join(join)).await?.and_then(|cluster| {
            let node = cluster.node_with_disk(disk).ok_or(ChangeRejected::Unknown)?;
            Ok(MemberRecord { node, cluster, ..self.0.member.clone() })
        }))
    }

    /// Removes a node from the cluster. The node can never rejoin with its disk, so the caller must
    /// first check that no group needs its vote. Can be called on any node.
    pub async fn remove(&self, node: NodeId) -> Result<Result<Cluster, ChangeRejected>, Refused> {
        self.submit_change(Change::Remove(node)).await
    }

    /// Records that an operator has seen the warning about possible data loss, by setting
    /// [`Cluster::lossy`] to 0. Can be called on any node.
    pub async fn acknowledge_loss(&self) -> Result<Result<Cluster, ChangeRejected>, Refused> {
        self.submit_change(Change::AcknowledgeLoss).await
    }

    /// Begins or cancels the drain of a node. Can be called on any node.
    pub async fn set_draining(
        &self,
        node: NodeId,
        is_draining: bool,
    ) -> Result<Result<Cluster, ChangeRejected>, Refused> {
        self.submit_change(Change::SetDraining(node, is_draining)).await
    }

    /// Commits a change to the cluster metadata, through the leader of its Raft group (group 0).
    /// Then waits briefly until this node's replica has applied the change, so that the caller
    /// usually reads their own write.
    async fn submit_change(
        &self,
        change: Change,
    ) -> Result<Result<Cluster, ChangeRejected>, Refused> {
        let changed = self.propose_change_at_leader(change).await?;
        if let Ok(cluster) = &changed {
            let mut info = self.watch_cluster_info();
            let applied = info.wait_for(|info| info.cluster.version >= cluster.version);
            let _is_late = tokio::time::timeout(PROPOSE_TIMEOUT / 2, applied).await.is_err();
        }
        Ok(changed)
    }

    async fn propose_change_at_leader(
        &self,
        change: Change,
    ) -> Result<Result<Cluster, ChangeRejected>, Refused> {
        let hint = match self.propose_change(change.clone()).await {
            Err(Refused::NotLeader { hint: Some(hint) }) => hint,
            other => return other,
        };
        match self.0.sender.call(hint, Lane::Consensus, PROPOSE_TIMEOUT, Body::Change(change)).await
        {
            Ok(LedgerResponse::Changed(changed)) => Ok(changed),
            Ok(_) => Err(Refused::NotLeader { hint: None }),
            Err(_) => Err(Refused::Unknown),
        }
    }

    async fn propose_change(
        &self,
        change: Change,
    ) -> Result<Result<Cluster, ChangeRejected>, Refused> {
        let committed = self.propose_to(CLUSTER_GROUP, codec::encode(&change)).await?;
        self.0.read_cluster();
        codec::decode(&committed.outcome).map_err(|_| Refused::Unknown)
    }

    async fn propose_to(&self, group: GroupId, command: Vec<u8>) -> Result<Committed, Refused> {
        if command.len() > COMMAND_BYTES_MAX {
            return Err(Refused::TooLarge);
        }
        // The log keeps the command in memory, so copy it to drop the buffer's spare capacity.
        let append = self.append(group, Bytes::copy_from_slice(&command), None);
        let hider = self.0.outcome_hider.get().filter(|_| group != CLUSTER_GROUP);
        if let Some(wait) = hider.and_then(|hider| hider(&command)) {
            let _hidden = tokio::time::timeout(wait, Box::pin(append)).await;
            return Err(Refused::Unknown);
        }
        let span = Span::begin("commit", || ("hansom.partition", group.0.to_string()));
        let committed = append.await;
        span.end(if committed.is_ok() { "OK" } else { "FAILED" });
        let committed = committed?;
        if let Some(observer) = self.0.commit_observer.get().filter(|_| group != CLUSTER_GROUP) {
            observer(&command, &committed);
        }
        Ok(committed)
    }

    /// Stamps a command with the time and the feature level (the features that all nodes support),
    /// proposes it, and waits for the commit.
    async fn append(
        &self,
        group: GroupId,
        command: Bytes,
        system_op: Option<SystemOp>,
    ) -> Result<Committed, Refused> {
        let local = self.leader_replica(group)?;
        if group != CLUSTER_GROUP {
            self.check_floor()?;
        }
        let Ok(_permit) = self.0.proposals.try_acquire() else { return Err(Refused::Overloaded) };
        // A backup briefly pauses proposals, to get a consistent snapshot of all groups.
        self.wait_while_held(&local).await;
        // The command records whether its time may be wrong (is *in doubt*). Read that flag before
        // the time. Otherwise the clock could be corrected between the two reads, and the old,
        // wrong time would be marked as trusted.
        let is_in_doubt = self.0.clock.doubt().is_some();
        let mut at = self.0.clock.wall();
        if self.0.settings.seeded_bugs.has(SeededBug::TimeNeverReturns) {
            let machine = self.0.clock.agreement().map_or(at, |clock| clock.reading().machine);
            at = machine.max(self.applied_until(group)?.1);
        }
        let level = self.0.level();
        let step = self.0.clock.agreement().and_then(|clock| clock.last_step());
        let is_pending = |step: &_| {
            self.applied_until(group)
                .is_ok_and(|(_, last)| state::timeline::may_precede_correction(last, step))
        };
        let step = step.filter(is_pending).map(Box::new);
        let stamped = StampedCommand { at, step, is_in_doubt, level, command, system_op };
        let proposed = tokio::time::timeout(PROPOSE_TIMEOUT, local.replica.propose(stamped)).await;
        let proposed = proposed.unwrap_or(Err(Refused::Unknown));
        if proposed.is_ok() {
            self.0.commands.fetch_add(1, Ordering::Relaxed);
        }
        proposed
    }

    /// Returns this node's replica of a group, once a quorum has confirmed that this node is still
    /// the leader.
    async fn confirmed_leader_replica(&self, group: GroupId) -> Result<Arc<LocalReplica>, Refused> {
        let local = self.leader_replica(group)?;
        self.0.reads.fetch_add(1, Ordering::Relaxed);
        if !self.0.settings.seeded_bugs.has(SeededBug::ReadWithoutBarrier) {
            local.reader.confirm_leadership().await?;
        }
        Ok(local)
    }

    /// Returns this node's replica of a group, or an error if this node does not lead the group.
    fn leader_replica(&self, group: GroupId) -> Result<Arc<LocalReplica>, Refused> {
        if !self.0.leadership.borrow().contains_key(&group) {
            return Err(self.not_leader(group));
        }
        self.local_replica(group)
    }

    /// Returns this node's replica of a group, or an error if there is none.
    fn local_replica(&self, group: GroupId) -> Result<Arc<LocalReplica>, Refused> {
        self.find_replica(group).ok_or_else(|| self.not_leader(group))
    }

    fn not_leader(&self, group: GroupId) -> Refused {
        Refused::NotLeader { hint: self.leader(group) }
    }

    /// Takes a snapshot of a group now. Returns the log index that it covers, once it is durable.
    pub async fn take_snapshot(&self, group: GroupId) -> Result<u64, Refused> {
        let local = self.local_replica(group)?;
        let (applied, _) = local.replica.store().applied_index_and_len();
        // openraft ignores the request while it builds an earlier snapshot, so repeat the request
        // until a snapshot covers `applied`.
        loop {
            local.replica.take_snapshot().await;
            for _ in 0..1_000 {
                match self.0.deps.snapshots.newest(group) {
                    Some(covered) if covered >= applied => return Ok(covered),
                    Some(_) | None => tokio::time::sleep(Duration::from_millis(1)).await,
                }
            }
        }
    }

    /// Returns the status of each replica on this node.
    pub fn replicas(&self) -> Vec<ReplicaStatus> {
        let status = |local: Arc<LocalReplica>| {
            // Both values are read under one lock, so that replicas with the same applied index
            // must have the same fingerprint.
            let (applied, fingerprint) = local.replica.store().fingerprint();
            let members = local.replica.members();
            let group = local.replica.group;
            ReplicaStatus {
                group,
                leads: self.0.leadership.borrow().contains_key(&group),
                term: local.replica.role().term,
                can_campaign: local.can_campaign(self.0.me()),
                last: local.log.last_of_term(),
                quorums: members.quorums,
                voters: members.voters,
                learners: members.learners,
                applied,
                values: local.replica.store().applied_index_and_len().1,
                entries: local.log.len(),
                segments: local.replica.store().archived_segment_count(),
                snapshot: self.0.deps.snapshots.newest(group),
                fingerprint,
                level: local.replica.store().level(),
            }
        };
        self.local_replicas().into_iter().map(status).collect()
    }

    /// Panics if the state of a replica violates the invariants of its state machine. For
    /// simulations.
    pub fn check_invariants(&self) {
        self.local_replicas().iter().for_each(|local| local.replica.store().check_invariants());
    }

    /// Returns how many records commands and reads have visited in this node's replicas. For the
    /// test that no work grows with the idle people. A received snapshot resets a part of it.
    pub fn visits(&self) -> u64 {
        self.local_replicas().iter().map(|local| local.replica.store().visits()).sum()
    }

    /// Returns counters since this node started: writes and syncs of the write-ahead log, frames
    /// sent to peers, commands and reads.
    pub fn counts(&self) -> ReplicatedCounts {
        let counts = self.0.journal.counts();
        ReplicatedCounts {
            writes: counts.writes.load(Ordering::Relaxed),
            syncs: counts.syncs.load(Ordering::Relaxed),
            frames: self.0.sender.frames_sent(),
            commands: self.0.commands.load(Ordering::Relaxed),
            reads: self.0.reads.load(Ordering::Relaxed),
        }
    }

    /// Stops the replicas and closes the stores.
    pub async fn stop(&self) {
        self.0.tasks().abort_all();
        self.0.leadership.send_replace(Leadership::new());
        for local in self.local_replicas() {
            local.replica.stop().await;
        }
        self.0.journal.stop().await;
        self.0.snapshot_journal.stop().await;
        self.0.deps.segments.close();
    }
}
