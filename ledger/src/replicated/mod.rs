//! Replication with Multi-Raft: each group is a Raft group of its own on several nodes. The ledger
//! acknowledges a command once a majority of the group's disks hold it. When a leader dies, a
//! follower that has every acknowledged command takes over.
//!
//! | module | contents |
//! |---|---|
//! | `offline` | inspects and verifies the data directory of a stopped node |
//! | `recovery` | merges the directories of stopped nodes after a majority was lost |
//! | `backup` | cuts all groups at one moment, hands their state out, and restores it |
//! | `rollback` | detects a disk that went back in time |
//! | `disk_monitor` | detects a disk that is slow or hangs |
//! | `open` | opens the stores and starts the background tasks |
//! | `peer_requests` | responds to other ledgers |
//! | `tasks` | background tasks: feature levels, heartbeats and elections, members, old replicas, sweeps, healing |
//! | `ledger_impl` | the `Ledger` trait, for the actors |
//! | `cluster_changes` | requests to group 0: documents, split cells |
//! | `leader_hints` | the probable leader of a group |
//! | `lag`, `in_sync` | how far a replica is behind, and whether it counts as healthy |
//! | `readiness` | whether this node's replicas are current enough for new clients |
//! | `redundancy` | whether each group has a quorum, or all its voters |
//! | `shared` | what the modules above share |
//! | `raft` | all code that names openraft |
//! | `messages` | messages between ledgers |
//! | `state` | the state of one replica, its snapshots, and its history |
//! | `bootstrap` | the rules by which an empty node joins or bootstraps a cluster |
//! | `origin` | the disk, cluster and id of this node, as stored |
//! | `journal` | the write-ahead log of the node |
//! | `settings` | settings, dependencies and errors |
//! | `cluster` | the state of group 0: nodes, and the plan for replicas |
//! | `clocks` | the agreed clock of a node |
//! | `handover` | how long a group has no leader during a hand-over |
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
pub(crate) mod messages;
pub mod offline;
mod open;
mod origin;
mod peer_requests;
mod raft;
mod readiness;
pub mod recovery;
mod redundancy;
pub(crate) mod rollback;
mod seeded_bugs;
mod settings;
mod shared;
mod state;
mod stats;
mod tasks;

pub use crate::replicated::cluster::splits::{SplitCell, Splits};
pub use clocks::AgreedClock;
pub use cluster::documents::{Document, DocumentVersions, NewDocument, StoredVersion};
pub use cluster::rejected::{ChangeRejected, DOCUMENT_BYTES_MAX};
pub use cluster::{
    CLUSTER_GROUP, Cluster, Join, NodeEntry, NodeStatus, Recovery, placement::ReplicaPlacement,
};
pub use disk_monitor::DiskMonitor;
pub use journal::{Journal, JournalFailed};
pub use origin::{LastAddresses, Origin, last_addresses};
pub use readiness::NotCaughtUp;
pub use redundancy::Redundancy;
pub use seeded_bugs::{SeededBug, SeededBugs};
pub use settings::{
    HistoryRetention, LedgerFailure, OpenReplicatedError, Parts, ReplicaStatus, ReplicatedCounts,
    Retention, RolledBack, Settings, Timers, TooOld,
};
pub use shared::ClusterInfo;
pub use state::archive::Extent;
pub use stats::{Health, ReplicaProgress, Takeover};

use crate::contract::{Committed, Leadership, Ledger, Refused};
use crate::partitions::Partitions;
use crate::peers::Lane;
use crate::replicated::raft::network::COMMAND_BYTES_MAX;
use crate::replicated::shared::{LocalReplica, Shared};
use crate::store::DiskId;
use bootstrap::MemberRecord;
use bytes::Bytes;
use cluster::Change;
use messages::{Body, Reply};
use proto::{GroupId, NodeId, codec};
use settings::PROPOSE_TIMEOUT;
use state::{StampedCommand, Upkeep};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::sync::watch;

/// A callback that receives an encoded command and its result.
pub type CommitObserver = Box<dyn Fn(&[u8], &Committed) + Send + Sync>;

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

    /// Returns a watch on the cluster's nodes, plan, split cells and versions of documents, as this
    /// node last received them.
    pub fn watch_cluster_info(&self) -> watch::Receiver<Arc<ClusterInfo>> {
        self.0.cluster.subscribe()
    }

    /// Calls `observer` whenever a partition has committed a command that this node proposed. The
    /// simulation measures its coverage with it. Only the first observer is kept.
    pub fn observe_commits(&self, observer: CommitObserver) {
        self.0.commit_observer.get_or_init(|| observer);
    }

    /// Returns this node's id, and that of its cluster.
    pub fn member(&self) -> &MemberRecord {
        &self.0.member
    }

    pub fn timers(&self) -> Timers {
        self.0.settings.timers
    }

    /// Returns the partitions of the cluster.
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

    /// Gives an empty node an id, and returns the record that it must store before it starts. A
    /// disk that retries gets the same id. Works on every node.
    pub async fn admit(&self, join: Join) -> Result<Result<MemberRecord, ChangeRejected>, Refused> {
        let disk = join.disk;
        Ok(self.submit_change(Change::Join(join)).await?.and_then(|cluster| {
            let node = cluster.node_with_disk(disk).ok_or(ChangeRejected::Unknown)?;
            Ok(MemberRecord { node, cluster, ..self.0.member.clone() })
        }))
    }

    /// Deletes a node from group 0. It can never return with its disk, so the caller must have
    /// checked that no group counts on its vote. Works on every node.
    pub async fn remove(&self, node: NodeId) -> Result<Result<Cluster, ChangeRejected>, Refused> {
        self.submit_change(Change::Remove(node)).await
    }

    /// Sets [`Cluster::lossy`] to 0. Works on every node.
    pub async fn acknowledge_loss(&self) -> Result<Result<Cluster, ChangeRejected>, Refused> {
        self.submit_change(Change::AcknowledgeLoss).await
    }

    /// Begins or cancels the drain of a node. Works on every node.
    pub async fn set_draining(
        &self,
        node: NodeId,
        is_draining: bool,
    ) -> Result<Result<Cluster, ChangeRejected>, Refused> {
        self.submit_change(Change::set_draining(node, is_draining, self.0.level())).await
    }

    /// Has the leader of group 0 apply a change. Then waits briefly for this node's replica, so
    /// that the caller usually reads their own write.
    async fn submit_change(
        &self,
        change: Change,
    ) -> Result<Result<Cluster, ChangeRejected>, Refused> {
        let changed = self.change_at_leader(change).await?;
        if let Ok(cluster) = &changed {
            let mut known = self.watch_cluster_info();
            let applied = known.wait_for(|known| known.cluster.version >= cluster.version);
            let _is_late = tokio::time::timeout(PROPOSE_TIMEOUT / 2, applied).await.is_err();
        }
        Ok(changed)
    }

    async fn change_at_leader(
        &self,
        change: Change,
    ) -> Result<Result<Cluster, ChangeRejected>, Refused> {
        let hint = match self.change(change.clone()).await {
            Err(Refused::NotLeader { hint: Some(hint) }) => hint,
            other => return other,
        };
        match self.0.sender.call(hint, Lane::Consensus, PROPOSE_TIMEOUT, Body::Change(change)).await
        {
            Ok(Reply::Changed(changed)) => Ok(changed),
            Ok(_) => Err(Refused::NotLeader { hint: None }),
            Err(_) => Err(Refused::Unknown),
        }
    }

    async fn change(&self, change: Change) -> Result<Result<Cluster, ChangeRejected>, Refused> {
        let committed = self.propose_to(CLUSTER_GROUP, codec::encode(&change)).await?;
        self.0.read_cluster();
        codec::decode(&committed.outcome).map_err(|_| Refused::Unknown)
    }

    async fn propose_to(&self, group: GroupId, command: Vec<u8>) -> Result<Committed, Refused> {
        if command.len() > COMMAND_BYTES_MAX {
            return Err(Refused::TooLarge);
        }
        // The log keeps the command, and the buffer is larger than its content.
        let committed = self.append(group, Bytes::copy_from_slice(&command), None).await?;
        if let Some(observer) = self.0.commit_observer.get().filter(|_| group != CLUSTER_GROUP) {
            observer(&command, &committed);
        }
        Ok(committed)
    }

    async fn append(
        &self,
        group: GroupId,
        command: Bytes,
        upkeep: Option<Upkeep>,
    ) -> Result<Committed, Refused> {
        let here = self.leader_replica(group)?;
        let Ok(_room) = self.0.proposals.try_acquire() else { return Err(Refused::Overloaded) };
        self.wait_while_held(&here).await;
        // In this order, because the time may step when the doubt ends.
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
        let stamped = StampedCommand { at, step, is_in_doubt, level, command, upkeep };
        let proposed = tokio::time::timeout(PROPOSE_TIMEOUT, here.replica.propose(stamped)).await;
        let proposed = proposed.unwrap_or(Err(Refused::Unknown));
        if proposed.is_ok() {
            self.0.commands.fetch_add(1, Ordering::Relaxed);
        }
        proposed
    }

    /// Returns this node's replica of a group, once a quorum has confirmed that it leads.
    async fn confirmed_leader_replica(&self, group: GroupId) -> Result<Arc<LocalReplica>, Refused> {
        let here = self.leader_replica(group)?;
        self.0.reads.fetch_add(1, Ordering::Relaxed);
        if !self.0.settings.seeded_bugs.has(SeededBug::ReadWithoutBarrier) {
            here.reader.confirm_leadership().await?;
        }
        Ok(here)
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
        let here = self.local_replica(group)?;
        let (applied, _) = here.replica.store().applied_index_and_len();
        // openraft ignores the request while it builds an earlier snapshot, so it is repeated.
        loop {
            here.replica.take_snapshot().await;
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
        let status = |here: Arc<LocalReplica>| {
            // Read under one lock, so that equal indexes can be compared by fingerprint.
            let (applied, fingerprint) = here.replica.store().fingerprint();
            let members = here.replica.members();
            let group = here.replica.group;
            ReplicaStatus {
                group,
                leads: self.0.leadership.borrow().contains_key(&group),
                term: here.replica.role().term,
                can_campaign: here.can_campaign(self.0.me()),
                last: here.log.last_of_term(),
                quorums: members.quorums,
                voters: members.voters,
                learners: members.learners,
                applied,
                values: here.replica.store().applied_index_and_len().1,
                entries: here.log.len(),
                segments: here.replica.store().archived_segment_count(),
                snapshot: self.0.deps.snapshots.newest(group),
                fingerprint,
                level: here.replica.store().level(),
            }
        };
        self.local_replicas().into_iter().map(status).collect()
    }

    /// Panics if the state of a replica violates the invariants of its state machine. For simulations.
    pub fn check_invariants(&self) {
        self.local_replicas().iter().for_each(|here| here.replica.store().check_invariants());
    }

    /// Returns counters since the start: writes and syncs of the write-ahead log, frames, commands
    /// and reads.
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
        for here in self.local_replicas() {
            here.replica.stop().await;
        }
        self.0.journal.stop().await;
        self.0.snapshot_journal.stop().await;
        self.0.deps.segments.close();
    }
}
