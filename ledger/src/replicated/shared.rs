//! The state that all parts of a replicated ledger share, and its updates.

use super::bootstrap::MemberRecord;
use super::cluster::{CLUSTER_GROUP, CLUSTER_KEY, Cluster, SPLITS_KEY};
use super::handover::HandOvers;
use super::journal::Journal;
use super::lag::Lags;
use super::offload::Offload;
use super::seeded_bugs::SeededBug;
use super::settings::{HistoryRetention, LedgerFailure, Settings};
use super::stats::{OldLeader, Takeovers};
use crate::contract::{Leadership, Term};
use crate::replicated::cluster::documents::{DocumentVersions, VERSIONS_KEY};
use crate::replicated::cluster::splits::Splits;
use crate::replicated::raft::fork::ForkDetector;
use crate::replicated::raft::log::{GroupLog, StoredLog};
use crate::replicated::raft::network::PeerSender;
use crate::replicated::raft::reads::ReadIndexQueue;
use crate::replicated::raft::receive::IncomingSnapshots;
use crate::replicated::raft::replica::Replica;
use crate::replicated::raft::state_machine_store::{StoreDeps, Stored};
use crate::store::DiskId;
use crate::task_monitor::TaskMonitor;
use parking_lot::{Mutex, MutexGuard, RwLock};
use proto::machine::Level;
use proto::units::{Clock, MonoMs};
use proto::{GroupId, NodeId, codec};
use serde::de::DeserializeOwned;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};
use tokio::sync::{Notify, Semaphore, watch};
use tokio::task::JoinSet;

/// One replica on this node, with its log and its queue of reads.
pub(super) struct LocalReplica {
    pub(super) replica: Replica,
    pub(super) log: GroupLog,
    pub(super) reader: ReadIndexQueue,
    /// False if the replica was started blank.
    pub(super) was_stored: bool,
    /// Wakes the task that watches the role of this replica.
    pub(super) role_check: Notify,
    /// When this replica last had contact with a leader, or last granted a vote, in milliseconds.
    pub(super) heard_at: AtomicU64,
    /// When this replica last had contact with a leader, or last led with a quorum, in
    /// milliseconds.
    pub(super) led_at: AtomicU64,
    /// The leader that this replica follows, until it leads itself.
    pub(super) old_leader: OldLeader,
    /// Counts the appends and the parts of snapshots that this replica was sent.
    pub(super) received_count: AtomicU64,
    pub(super) lags: Mutex<Lags>,
    /// New proposals wait until this time, in milliseconds, while a backup is cut.
    pub(super) held_until: AtomicU64,
}

impl LocalReplica {
    fn read<T: DeserializeOwned>(&self, key: &[u8]) -> Option<T> {
        let Ok(Stored::Here(value)) = self.replica.store().read(key) else { return None };
        codec::decode(&value?).ok()
    }

    pub(super) fn record_leader_contact(&self, now: MonoMs) {
        self.heard_at.store(now.0, Ordering::Relaxed);
        self.led_at.store(now.0, Ordering::Relaxed);
        self.old_leader.record_contact(now);
    }

    /// Records that this replica leads. If it steps down, its election timeout starts here. Without
    /// quorum `led_at` stays: the members may have replaced this leader without being able to reach
    /// it.
    pub(super) fn record_leading(&self, now: MonoMs, has_lost_quorum: bool) {
        self.heard_at.store(now.0, Ordering::Relaxed);
        if !has_lost_quorum {
            self.led_at.store(now.0, Ordering::Relaxed);
        }
    }

    /// Returns true if this node's replica may start an election.
    pub(super) fn can_campaign(&self, me: NodeId) -> bool {
        self.replica.members().can_campaign(me) && !self.log.is_behind_removed_log()
    }
}

pub(super) struct Shared {
    pub(super) settings: Settings,
    pub(super) member: MemberRecord,
    pub(super) clock: Arc<dyn Clock>,
    /// True once this node has compared its clock with the others', or has given up.
    pub(super) has_compared_clocks: watch::Sender<bool>,
    pub(super) live_nodes: Arc<dyn Fn() -> BTreeSet<NodeId> + Send + Sync>,
    /// The number of broken links of each live node.
    pub(super) broken_links: Mutex<BTreeMap<NodeId, usize>>,
    pub(super) journal: Journal,
    pub(super) snapshot_journal: Journal,
    pub(super) sender: Arc<PeerSender>,
    pub(super) forks: ForkDetector,
    /// True while another node has reported lost writes, and group 0 has not recorded that.
    pub(super) has_unrecorded_loss: watch::Sender<bool>,
    pub(super) incoming_snapshots: IncomingSnapshots,
    /// What the state machine stores of all groups share.
    pub(super) deps: StoreDeps,
    pub(super) replicas: RwLock<BTreeMap<GroupId, Arc<LocalReplica>>>,
    /// Held while a replica is started or removed, so that none is started twice.
    pub(super) replica_change_lock: Arc<tokio::sync::Mutex<()>>,
    pub(super) leadership: Arc<watch::Sender<Leadership>>,
    /// The leader of each group, from the replicas on this node or from replies of other nodes.
    pub(super) leader_hints: Mutex<BTreeMap<GroupId, NodeId>>,
    /// For each group, the node that gossips the highest term as its leader.
    pub(super) gossiped_leaders: Mutex<BTreeMap<GroupId, (Term, NodeId)>>,
    /// The cluster, as this node last received it.
    pub(super) cluster: watch::Sender<Arc<ClusterInfo>>,
    /// The index of group 0 that this node must apply before it serves documents, unless it catches
    /// up with a leader first. 0 if the log has a commit index, up to which the start applies it.
    pub(super) documents_index: u64,
    /// The number of groups for which this node still waits after it has joined.
    pub(super) awaited_groups: AtomicUsize,
    /// True once the node is about to stop, and wants to lead nothing.
    pub(super) resigned: AtomicBool,
    pub(super) broken: watch::Sender<Option<LedgerFailure>>,
    /// How long history is kept. There are no sweeps until the node has set it.
    pub(super) keep: Mutex<Option<HistoryRetention>>,
    pub(super) offload: Offload,
    pub(super) proposals: Semaphore,
    pub(super) commands: AtomicU64,
    pub(super) commit_observer: OnceLock<super::CommitObserver>,
    pub(super) outcome_hider: OnceLock<super::OutcomeHider>,
    pub(super) reads: AtomicU64,
    pub(super) hand_overs: HandOvers,
    pub(super) takeovers: Takeovers,
    /// The remaining logs of removed replicas: the last vote and the last index.
    pub(super) removed_logs: Mutex<BTreeMap<GroupId, StoredLog>>,
    pub(super) tasks: Mutex<JoinSet<()>>,
    pub(super) monitor: TaskMonitor,
}

/// The state of group 0, from this node's replica. No version in it ever falls, not even across a
/// restart, because the replica applies only what is durable on this node.
#[derive(Debug, Clone, Default)]
pub struct ClusterInfo {
    /// The nodes and their replicas. At least as new as when this node became a member.
    pub cluster: Cluster,
    pub splits: Arc<Splits>,
    /// The current version of each document.
    pub documents: Arc<DocumentVersions>,
    /// False while `documents` may be incomplete: until a new node has received the log up to its
    /// own join, or a restarted node has applied all that it may have served before.
    pub has_documents: bool,
    /// False until the replica has caught up with a leader after the start. The state may be a week
    /// old until then, so the node must neither move replicas nor delete history by it.
    pub caught_up: bool,
}

impl ClusterInfo {
    /// Returns a value that rises with every change.
    fn progress(&self) -> impl Ord + use<> {
        let documents: u64 = self.documents.values().sum();
        (self.has_documents, self.cluster.version, self.splits.version, documents, self.caught_up)
    }
}

impl Shared {
    pub(super) fn me(&self) -> NodeId {
        self.member.node
    }

    pub(super) fn leader_hints(&self) -> MutexGuard<'_, BTreeMap<GroupId, NodeId>> {
        self.leader_hints.lock()
    }

    pub(super) fn removed_logs(&self) -> MutexGuard<'_, BTreeMap<GroupId, StoredLog>> {
        self.removed_logs.lock()
    }

    pub(super) fn tasks(&self) -> MutexGuard<'_, JoinSet<()>> {
        self.tasks.lock()
    }

    pub(super) fn cluster_info(&self) -> Arc<ClusterInfo> {
        Arc::clone(&self.cluster.borrow())
    }

    /// Publishes the state of this node's replica of group 0.
    pub(super) fn read_cluster(&self) {
        let here = self.replicas.read().get(&CLUSTER_GROUP).cloned();
        let Some(here) = here else { return };
        // The channel's lock keeps concurrent callers from publishing in the wrong order.
        self.cluster.send_if_modified(|known| {
            let caught_up = here.lags.lock().own.has_caught_up;
            // Read before the state, which can only be newer.
            let (applied, _) = here.replica.store().applied_index_and_len();
            // A new node applies the whole log. In the middle of it, documents may be missing.
            let cluster = here.read::<Cluster>(CLUSTER_KEY);
            let Some(cluster) = cluster.filter(|it| it.version >= known.cluster.version) else {
                return false;
            };
            let current = ClusterInfo {
                cluster,
                splits: Arc::new(here.read(SPLITS_KEY).unwrap_or_default()),
                documents: Arc::new(here.read(VERSIONS_KEY).unwrap_or_default()),
                has_documents: caught_up || applied >= self.documents_index,
                caught_up,
            };
            let is_newer = current.progress() > known.progress();
            if is_newer {
                *known = Arc::new(current);
            }
            is_newer
        });
    }

    pub(super) fn set_leader_term(&self, group: GroupId, term: Option<Term>) {
        if self.broken.borrow().is_some() {
            return;
        }
        if term.is_some() {
            self.forks.note_vote();
        }
        self.leadership.send_if_modified(|leads| match term {
            Some(term) => leads.insert(group, term) != Some(term),
            None => leads.remove(&group).is_some(),
        });
    }

    /// Returns true if the cluster lists this node with another disk.
    pub(super) fn knows_other_disk(&self, node: NodeId, disk: DiskId) -> bool {
        let listed = self.cluster.borrow().cluster.nodes.get(&node).map(|listed| listed.disk);
        listed.is_some_and(|listed| listed != disk)
            && !self.settings.seeded_bugs.has(SeededBug::WipedIsKnown)
    }

    /// Returns the level to stamp into a command.
    pub(in crate::replicated) fn level(&self) -> Level {
        if self.settings.seeded_bugs.has(SeededBug::StampOwnLevel) {
            return self.settings.level;
        }
        self.cluster.borrow().cluster.level
    }
}
