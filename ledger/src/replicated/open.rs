//! Starts the replicas from what is on disk.

use super::bootstrap::MemberRecord;
use super::cluster::{CLUSTER_GROUP, ClusterMachine};
use super::handover::HandOvers;
use super::images::Images;
use super::journal::Journal;
use super::node_metadata::{self, NodeMetadata};
use super::offload::Offload;
use super::rollback::{PeerSyncCounts, RollbackDetector};
use super::seeded_bugs::{SeededBug, SeededBugs};
use super::settings::{Forked, RolledBack};
use super::stats::{OldLeader, Takeovers};
use super::workers::{PARALLEL_LOADS_MAX, Workers};
use super::{OpenReplicatedError, Parts, Replicated, Settings};
use crate::contract::{BoxFuture, Leadership};
use crate::replicated::ReplicaPlacement;
use crate::replicated::raft::fork::ForkDetector;
use crate::replicated::raft::log::{self, GroupLog, StoredLog};
use crate::replicated::raft::network::{PeerSender, RaftClientFactory};
use crate::replicated::raft::reads::ReadIndexQueue;
use crate::replicated::raft::receive::IncomingSnapshots;
use crate::replicated::raft::replica::Replica;
use crate::replicated::raft::state_machine_store::{NewMachine, StateMachineStore, StoreDeps};
use crate::replicated::shared::{ClusterInfo, LocalReplica, Shared};
use crate::replicated::state::segment_files::{SegmentFiles, Segments};
use crate::replicated::state::snapshot_files::{self, LoadedSnapshot, SnapshotIndex, Snapshots};
use crate::store::{Batch, IndexStore, Store};
use crate::task_monitor::TaskMonitor;
use futures_util::{StreamExt, TryStreamExt, stream};
use parking_lot::{Mutex, RwLock};
use proto::{GroupId, WallMs};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tokio::sync::{Notify, Semaphore, broadcast, watch};
use tokio::time::timeout;

/// How long a message for a group without a replica here waits while another replica is started or
/// removed. A small part of a frame's time limit.
const REPLICA_LOCK_TIMEOUT: Duration = Duration::from_millis(100);
/// If the preferred leader of a new group has not been elected within this time, the other members
/// campaign too.
const PREFERRED_LEADER_TIMEOUT_MS: u64 = 2_000;
/// How many applied commands a subscriber may be behind: several seconds of a busy node.
const APPLIED_COMMANDS_MAX: usize = 8_192;

/// Proposals in progress. Each is a few kilobytes. At 10,000 per second this is half a second of
/// work; further proposals are refused at once.
const PROPOSALS_IN_FLIGHT_MAX: usize = 4_096;

/// What was found on the disk, before anything runs.
struct StoredState {
    metadata: Option<NodeMetadata>,
    has_begun: bool,
    is_joining: bool,
    has_unrecorded_loss: bool,
    logs: BTreeMap<GroupId, StoredLog>,
    loaded_snapshots: BTreeMap<GroupId, LoadedSnapshot>,
    snapshot_index: SnapshotIndex,
    files: SegmentFiles,
    /// The writes in the store of the log.
    writes: u64,
    witnessed: PeerSyncCounts,
}

fn load_stored_state<S: Store>(
    log: &S,
    shelf: &S,
    index_store: Arc<dyn IndexStore>,
    workers: Workers,
) -> Result<StoredState, OpenReplicatedError> {
    if let Some(witness) = node_metadata::rolled_back(log)? {
        return Err(RolledBack(witness).into());
    }
    if let Some(group) = node_metadata::forked(log)? {
        return Err(Forked(group).into());
    }
    let (kept, on_shelf) = snapshot_files::load(shelf, workers).map_err(|error| {
        OpenReplicatedError::Snapshot { why: error.to_string(), is_damage: error.is_damage() }
    })?;
    let on_disk = on_shelf.iter().flat_map(|(group, all)| {
        all.iter().flat_map(|one| &one.segments).map(|(id, segment)| ((*group, *id), *segment))
    });
    let files = SegmentFiles::open(shelf.reader(), index_store, on_disk.collect());
    Ok(StoredState {
        files: files.map_err(|error| OpenReplicatedError::Index(error.to_string()))?,
        metadata: NodeMetadata::load(log)?,
        has_begun: node_metadata::has_started_groups(log)?,
        is_joining: node_metadata::is_joining(log)?,
        has_unrecorded_loss: node_metadata::has_unrecorded_loss(log)?,
        logs: log::load_tails(log, &kept)?,
        loaded_snapshots: kept,
        snapshot_index: on_shelf,
        writes: log.writes(),
        witnessed: node_metadata::read_peer_sync_counts(log)?,
    })
}

/// Reads both stores, and hands each to a journal: first the log's, then that of the snapshots.
async fn read_stores<S: Store>(
    log: S,
    shelf: S,
    index_store: Arc<dyn IndexStore>,
    simulated: Option<Duration>,
    settings: &Settings,
) -> Result<(StoredState, Journal, Journal), OpenReplicatedError> {
    let (found, journal, snapshot_journal) = match simulated {
        Some(sync_takes) => {
            let found = load_stored_state(&log, &shelf, index_store, Workers::Inline)?;
            let journal = Journal::on_task(log, sync_takes, settings.seeded_bugs);
            (found, journal, Journal::on_task(shelf, sync_takes, SeededBugs::default()))
        }
        None => {
            let reading = Workers::Threads.run(move || {
                let found = load_stored_state(&log, &shelf, index_store, Workers::Threads);
                found.map(|found| (found, log, shelf))
            });
            let (found, log, shelf) = reading.await?;
            let on_thread = |name, store, delay| {
                Journal::on_thread(name, store, delay).map_err(OpenReplicatedError::Thread)
            };
            let journal = on_thread("journal", log, settings.sync_delay)?;
            (found, journal, on_thread("snapshots", shelf, Duration::ZERO)?)
        }
    };
    Ok((found, journal.with_batched_handover(), snapshot_journal))
}

/// Stores the first entry of each group that an initial node holds, before any replica starts.
/// Returns those groups, with their members.
///
/// That entry lists the group's members, and is the same on all of them. A replica that voted
/// before it had the entry could never campaign, and its group would have no leader if the first
/// one died.
async fn store_first_entries(
    member: &MemberRecord,
    logs: &mut BTreeMap<GroupId, StoredLog>,
    journal: &Journal,
) -> Result<ReplicaPlacement, OpenReplicatedError> {
    debug_assert!(logs.is_empty(), "a replica has run before its first entry was stored");
    let mut plan = member.initial.cluster().placement;
    plan.retain(|_, voters| voters.contains(&member.node));
    let mut batch = Batch::default();
    for (group, voters) in &plan {
        batch.append(logs.entry(*group).or_default().insert_first_entry(*group, voters));
    }
    node_metadata::mark_groups_started(&mut batch);
    journal.write_through(batch).await.map_err(|_| OpenReplicatedError::Journal)?;
    Ok(plan)
}

/// Returns the newest time on disk that was not in doubt.
fn last_trusted_time(
    logs: &BTreeMap<GroupId, StoredLog>,
    snapshots: &BTreeMap<GroupId, LoadedSnapshot>,
) -> Option<WallMs> {
    let in_snapshot = |group| Some(snapshots.get(group)?.snapshot.progress.timeline.trusted);
    let in_log = |group| logs.get(group).and_then(StoredLog::trusted_time);
    let last = |group| in_log(group).or(in_snapshot(group));
    logs.keys().chain(snapshots.keys()).filter_map(last).max().filter(|at| at.0 > 0)
}

/// Adds the ledger's own state machine for group 0 to those of the partitions.
fn with_cluster_machine(new_partition: NewMachine) -> NewMachine {
    Arc::new(move |group| match group {
        CLUSTER_GROUP => Box::new(ClusterMachine::default()),
        group => new_partition(group),
    })
}

/// Returns the value for [`Shared::documents_index`].
fn documents_index(logs: &BTreeMap<GroupId, StoredLog>, settings: &Settings) -> u64 {
    logs.get(&CLUSTER_GROUP)
        .filter(|_| !settings.seeded_bugs.has(SeededBug::CommitNotStored))
        .and_then(StoredLog::last_index_if_commit_unknown)
        .unwrap_or(0)
}

impl Replicated {
    /// Reads the stores and starts their replicas. Returns before any of them has a leader.
    /// [`crate::contract::Ledger::leadership`] then shows the groups that it leads, and
    /// [`Replicated::wait_for_failure`] why it cannot serve.
    pub async fn open<S: Store>(
        settings: Settings,
        parts: Parts<S>,
    ) -> Result<Self, OpenReplicatedError> {
        let Parts { log, snapshots: shelf, index_store, simulated, clock, .. } = parts;
        let Parts { peers, live_nodes: living, new_machine, .. } = parts;
        let (found, journal, snapshot_journal) =
            read_stores(log, shelf, index_store, simulated, &settings).await?;

        journal.set_pace(settings.pace.clone()).await.map_err(|_| OpenReplicatedError::Journal)?;
        let StoredState { metadata, has_begun, mut is_joining, writes, witnessed, .. } = found;
        let StoredState { logs: mut tails, loaded_snapshots: kept, files, .. } = found;
        let StoredState { snapshot_index: shelf, has_unrecorded_loss, .. } = found;
        let Some(NodeMetadata { disk, member: Some((_, member)), .. }) = metadata else {
            return Err(OpenReplicatedError::NoMember);
        };
        log::check_levels_supported(&tails, &kept, settings.level)?;
        if let Some(clock) = clock.agreement() {
            clock.resume(last_trusted_time(&tails, &kept));
        }
        let new_groups = if !has_begun && member.cluster.version == 1 {
            store_first_entries(&member, &mut tails, &journal).await?
        } else {
            ReplicaPlacement::new()
        };
        if member.cluster.version > 1 && tails.is_empty() {
            is_joining = true;
            node_metadata::set_joining(&journal, true)
                .await
                .map_err(|_| OpenReplicatedError::Journal)?;
        }
        let awaited_groups = if is_joining { member.cluster.groups().count() } else { 0 };
        let known = ClusterInfo { cluster: member.cluster.clone(), ..ClusterInfo::default() };
        let node = member.node;
        let deps = StoreDeps {
            segments: Segments::new(snapshot_journal.clone(), files),
            images: Images::default(),
            snapshots: Snapshots::new(snapshot_journal.clone(), shelf),
            new_machine: with_cluster_machine(new_machine),
            workers: simulated.map_or(Workers::Threads, |_| Workers::Inline),
            retention: settings.retention,
            supported_level: settings.level,
            seeded_bugs: settings.seeded_bugs,
            applied: watch::Sender::new(()),
            applied_commands: broadcast::Sender::new(APPLIED_COMMANDS_MAX),
        };
        let monitor = TaskMonitor::default();
        let is_blind = settings.seeded_bugs.has(SeededBug::WipedIsKnown);
        let writes = if is_blind { u64::MAX } else { writes };
        #[expect(clippy::cast_possible_truncation, reason = "half of the seed is random too")]
        let run = settings.seed as u32;
        let rollback =
            RollbackDetector::new(run, writes, journal.clone(), clock.clone(), witnessed);
        let (pace, tasks) = (settings.pace.clone(), monitor.clone());
        let sender = PeerSender::new(node, disk, rollback, peers, pace, clock.clone(), tasks);
        let core = Arc::new(Shared {
            deps,
            sender,
            documents_index: documents_index(&tails, &settings),
            settings,
            member,
            clock,
            has_compared_clocks: watch::Sender::new(false),
            live_nodes: living,
            broken_links: Mutex::default(),
            journal,
            snapshot_journal,
            forks: ForkDetector::default(),
            has_unrecorded_loss: watch::Sender::new(has_unrecorded_loss),
            incoming_snapshots: IncomingSnapshots::default(),
            replicas: RwLock::default(),
            replica_change_lock: Arc::default(),
            leadership: Arc::new(watch::Sender::new(Leadership::new())),
            leader_hints: Mutex::default(),
            gossiped_leaders: Mutex::default(),
            cluster: watch::Sender::new(Arc::new(known)),
            awaited_groups: AtomicUsize::new(awaited_groups),
            resigned: AtomicBool::new(false),
            broken: watch::Sender::new(None),
            keep: Mutex::default(),
            offload: Offload::default(),
            proposals: Semaphore::new(PROPOSALS_IN_FLIGHT_MAX),
            commands: AtomicU64::default(),
            commit_observer: OnceLock::new(),
            outcome_hider: OnceLock::new(),
            reads: AtomicU64::default(),
            hand_overs: HandOvers::default(),
            takeovers: Takeovers::default(),
            removed_logs: Mutex::default(),
            tasks: Mutex::default(),
            monitor,
        });
        let ledger = Self(core);
        ledger.start(tails, kept, new_groups).await?;
        Ok(ledger)
    }

    /// Starts the replicas and the tasks. Without the box, each crate that opens a ledger would
    /// compile openraft again.
    fn start(
        &self,
        tails: BTreeMap<GroupId, StoredLog>,
        kept: BTreeMap<GroupId, LoadedSnapshot>,
        new_groups: ReplicaPlacement,
    ) -> BoxFuture<'_, Result<(), OpenReplicatedError>> {
        Box::pin(async move {
            self.start_stored_replicas(tails, kept).await?;
            self.0.read_cluster();
            self.begin_first_elections(&new_groups).await;
            self.spawn_tasks();
            Ok(())
        })
    }

    /// Lets the preferred leader of each new group campaign at once. The others wait, because
    /// initial nodes do not start at the same moment, and the first one would win all elections.
    async fn begin_first_elections(&self, groups: &ReplicaPlacement) {
        let later = self.0.clock.mono().plus_ms(PREFERRED_LEADER_TIMEOUT_MS);
        for (group, voters) in groups {
            match self.find_replica(*group) {
                Some(here) if voters.first() == Some(&self.0.me()) => here.replica.campaign().await,
                Some(here) => here.heard_at.store(later.0, Ordering::Relaxed),
                None => {}
            }
        }
    }

    fn spawn_tasks(&self) {
        let monitor = &self.0.monitor;
        let mut tasks = self.0.tasks();
        tasks.spawn(monitor.must_run("maintenance", self.clone().run_maintenance()));
        tasks.spawn(monitor.must_run("compaction", self.clone().run_compaction()));
        tasks.spawn(monitor.must_not_panic("feature level", self.clone().run_level_reporter()));
        tasks.spawn(monitor.must_run("clocks", self.clone().compare_clocks()));
        tasks.spawn(monitor.must_run("healing", self.clone().heal()));
        tasks.spawn(monitor.must_run("lost writes", self.clone().record_lost_writes()));
        tasks.spawn(monitor.must_run("sweeps", self.clone().sweep()));
        let core = Arc::clone(&self.0);
        let probes =
            async move { core.sender.disk_monitor.run("log", &core.journal, &*core.clock).await };
        tasks.spawn(monitor.must_not_panic("disk monitor", probes));
        tasks.spawn(self.clone().watch_failures());
        tasks.spawn(self.clone().finish_removals());
        if self.0.awaited_groups.load(Ordering::Relaxed) > 0 {
            tasks.spawn(monitor.must_not_panic("join", self.clone().finish_joining()));
        }
    }

    /// Starts a replica for each group that has a log or a snapshot on this disk.
    async fn start_stored_replicas(
        &self,
        mut tails: BTreeMap<GroupId, StoredLog>,
        mut kept: BTreeMap<GroupId, LoadedSnapshot>,
    ) -> Result<(), OpenReplicatedError> {
        let groups: BTreeSet<GroupId> = tails.keys().chain(kept.keys()).copied().collect();
        let mut recovering = Vec::new();
        for group in groups {
            let tail = tails.remove(&group).unwrap_or_default();
            let mut kept = kept.remove(&group);
            let snapshots = &self.0.deps.snapshots;
            if snapshots.newest(group).is_some_and(|index| tail.is_orphaned_snapshot(index)) {
                tracing::info!(%group, "resuming interrupted replica removal");
                let forgotten = snapshots.delete_group(group).await;
                forgotten.map_err(|_| OpenReplicatedError::Journal)?;
                kept = None;
            }
            if kept.is_none() && tail.is_tombstone() {
                self.0.removed_logs().insert(group, tail);
                continue;
            }
            if tail.summary().purged > kept.as_ref().map(|kept| kept.index) {
                return Err(OpenReplicatedError::Gap(group));
            }
            let (log, store) = self.log_and_store(group, tail);
            recovering.push(async move {
                match store.recover(kept, &log).await {
                    Ok(()) => Ok((group, log, store)),
                    Err(error) => Err(OpenReplicatedError::Group(group, error.to_string())),
                }
            });
        }
        let recovered: Vec<_> =
            stream::iter(recovering).buffered(PARALLEL_LOADS_MAX).try_collect().await?;
        for (group, log, store) in recovered {
            let started = self.start_replica(group, log, store).await;
            started.map_err(|why| OpenReplicatedError::Group(group, why))?;
        }
        Ok(())
    }

    /// Returns the log of a group, and an empty state for it.
    fn log_and_store(&self, group: GroupId, tail: StoredLog) -> (GroupLog, StateMachineStore) {
        let core = &self.0;
        let log = GroupLog::new(group, core.journal.clone(), tail, core.settings.seeded_bugs);
        let store = StateMachineStore::new(group, log.commit_barrier.clone(), core.deps.clone());
        (log, store)
    }

    /// Starts a replica, and watches its role.
    async fn start_replica(
        &self,
        group: GroupId,
        log: GroupLog,
        store: StateMachineStore,
    ) -> Result<Arc<LocalReplica>, String> {
        let core = &self.0;
        let Settings { timers, seed, seeded_bugs, .. } = core.settings;
        let was_stored = log.last() > 0;
        let sender = Arc::clone(&core.sender);
        let segments = core.deps.segments.clone();
        let network = RaftClientFactory { group, sender, segments, seeded_bugs };
        let seed = seed ^ u64::from(group.0) << 48;
        let replica =
            Replica::start(core.me(), group, timers, log.clone(), store, network, seed).await?;
        let now = core.clock.mono().0;
        let here = Arc::new(LocalReplica {
            reader: ReadIndexQueue::start(replica.clone(), &core.monitor),
            replica,
            log,
            was_stored,
            role_check: Notify::new(),
            heard_at: AtomicU64::new(now),
            led_at: AtomicU64::new(now),
            old_leader: OldLeader::default(),
            received_count: AtomicU64::new(0),
            lags: Mutex::default(),
            held_until: AtomicU64::new(0),
        });
        core.replicas.write().insert(group, Arc::clone(&here));
        let watching = self.clone().watch_role(Arc::clone(&here));
        core.tasks().spawn(core.monitor.must_not_panic("roles of replicas", watching));
        Ok(here)
    }

    /// Returns the replica of a group that is sent entries or a snapshot, and counts that. The
    /// counter changes under the lock of the list of replicas, so a replica that has just received
    /// data is not removed.
    pub(super) async fn replica_for_data(
        &self,
        group: GroupId,
    ) -> Result<Arc<LocalReplica>, String> {
        loop {
            if let Some(here) = self.0.replicas.read().get(&group) {
                here.received_count.fetch_add(1, Ordering::Relaxed);
                return Ok(Arc::clone(here));
            }
            self.replica_with_timeout(group).await?;
        }
    }

    /// Returns the replica of a group for a message that shares its frame with others. Fails if
    /// another replica is being started or removed for longer than [`REPLICA_LOCK_TIMEOUT`].
    pub(super) async fn replica_with_timeout(
        &self,
        group: GroupId,
    ) -> Result<Arc<LocalReplica>, String> {
        let turn = timeout(REPLICA_LOCK_TIMEOUT, self.0.replica_change_lock.lock()).await;
        let _turn = turn.map_err(|_| "another replica is being started or removed")?;
        self.replica(group).await
    }

    /// Returns the replica of a group. Starts a blank one if there is none.
    async fn replica(&self, group: GroupId) -> Result<Arc<LocalReplica>, String> {
        match self.find_replica(group) {
            Some(here) => Ok(here),
            None => {
                let left = self.0.removed_logs().remove(&group);
                let (log, store) = self.log_and_store(group, left.unwrap_or_default());
                Box::pin(self.start_replica(group, log, store)).await
            }
        }
    }
}
