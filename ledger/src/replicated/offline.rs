//! Operator commands on the data directory of a stopped node. They show what is in it, check that
//! it is undamaged, and let it continue alone after most disks were lost for good.

use super::bootstrap::{ClusterId, MemberRecord};
use super::cluster::{CLUSTER_GROUP, Change, ClusterMachine, Recovery};
use super::origin::{Origin, ROLLED_BACK_KEY};
use super::settings::Retention;
use super::state::State;
use crate::replicated::raft::log::{self, LogSummary};
use crate::replicated::settings::TooOld;
use crate::replicated::state::{StampedCommand, Upkeep, segment_files, snapshot_files};
use crate::store::{Batch, DirectoryError, DiskId, Encrypted, LogStore, StorageKeys, Store};
use proto::machine::{Level, StateMachine};
use proto::{GroupId, NodeId, Tenancy, WallMs, codec};
use std::path::Path;

/// Why a directory cannot be read.
#[derive(Debug, thiserror::Error)]
pub enum OfflineError {
    /// The directory holds no ledger.
    #[error("{0} holds no ledger; give the data directory of a node (such as hansom-data/7101)")]
    Empty(String),
    /// A store is in use, or cannot be read.
    #[error("cannot read the store `{store}`: {source}")]
    Unreadable { store: &'static str, source: DirectoryError },
    /// A store has lost something.
    #[error(
        "the store `{store}` is damaged: {why}. Start the node. If the other nodes have a majority, it \
         fetches what is damaged from them, or joins them as a new node. If not, restore a backup"
    )]
    Damaged { store: &'static str, why: String },
    /// A newer build wrote it.
    #[error(transparent)]
    TooOld(#[from] TooOld),
    /// The node has no replica of some partitions, so it cannot continue alone.
    #[error(
        "this node has no replica of {missing} of the {partitions} partitions, which would be lost \
         for ever; nothing was changed; start all nodes that are left: they serve the partitions \
         of which they have a majority"
    )]
    Incomplete {
        /// The number of partitions without a replica here.
        missing: usize,
        /// The number of partitions of the cluster.
        partitions: u16,
    },
    /// The node stopped before it had bootstrapped or joined a cluster.
    #[error("this node has never been a member of a cluster; nothing was changed")]
    NotJoined,
}

/// A group's replica in a directory.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct GroupOnDisk {
    pub group: GroupId,
    /// The node that got its last vote, and the term.
    pub vote: Option<String>,
    /// The index up to which the log was purged.
    pub purged: Option<u64>,
    /// Number of entries in the log.
    pub entries: usize,
    /// Index and term of the last entry.
    pub last: Option<(u64, u64)>,
    /// The voters in the last list of members, from the log or else from the snapshot.
    pub voters: Option<Vec<NodeId>>,
    /// The log index that the newest snapshot covers.
    pub snapshot: Option<u64>,
    /// Number of history segments that the snapshot refers to, each read and checked.
    pub segments: usize,
    /// Index and digest of the state after the snapshot and all log entries, as if all were
    /// committed.
    pub fingerprint: (u64, u64),
    /// The keys of that state's values.
    pub keys: Vec<Vec<u8>>,
}

/// The content of a directory.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OnDisk {
    pub disk: DiskId,
    /// The name of its cluster, and its place there. `None` if it has none yet.
    pub member: Option<(String, MemberRecord)>,
    /// The replicas.
    pub groups: Vec<GroupOnDisk>,
}

/// The names of the stores in a data directory.
const LOG_DIR: &str = "log";
const SNAPSHOTS_DIR: &str = "snapshots";

/// Returns a function that turns the error of a store into a message.
fn describe_store_error<E: Into<DirectoryError>>(
    store: &'static str,
) -> impl Fn(E) -> OfflineError {
    move |error| match error.into() {
        error if error.is_damage() => OfflineError::Damaged { store, why: error.to_string() },
        source => OfflineError::Unreadable { store, source },
    }
}

struct OpenStores {
    disk: DiskId,
    log: Encrypted<LogStore>,
    snapshots: Encrypted<LogStore>,
}

fn open(data_dir: &Path, keys: &StorageKeys) -> Result<OpenStores, OfflineError> {
    let empty = || OfflineError::Empty(data_dir.display().to_string());
    let disk = DiskId::read_from_directory(&data_dir.join(LOG_DIR))
        .map_err(describe_store_error(LOG_DIR))?
        .ok_or_else(empty)?;
    let open = |name| {
        Encrypted::open_directory(&data_dir.join(name), disk, keys)
            .map_err(describe_store_error(name))
    };
    Ok(OpenStores { log: open(LOG_DIR)?, snapshots: open(SNAPSHOTS_DIR)?, disk })
}

/// Reads a directory, checks all checksums, sequence numbers and digests, and replays the logs.
pub fn inspect(
    data_dir: &Path,
    keys: &StorageKeys,
    new_machine: impl Fn(Tenancy) -> Box<dyn StateMachine>,
) -> Result<OnDisk, OfflineError> {
    let OpenStores { disk, log, snapshots: shelf } = open(data_dir, keys)?;
    let member =
        Origin::load(&log).map_err(describe_store_error(LOG_DIR))?.and_then(|origin| origin.member);
    let tenancy = member.as_ref().map_or(Tenancy::Single, |(_, member)| member.cluster.tenancy);
    let machine = |group: GroupId| -> Box<dyn StateMachine> {
        if group == CLUSTER_GROUP {
            Box::new(ClusterMachine::default())
        } else {
            new_machine(tenancy)
        }
    };
    let damaged = |why: String| OfflineError::Damaged { store: SNAPSHOTS_DIR, why };
    let (mut kept, _) = snapshot_files::load(&shelf).map_err(|error| damaged(error.to_string()))?;
    let mut tails = log::load(&log).map_err(describe_store_error(LOG_DIR))?;
    log::check_levels_supported(&tails, &kept, Level::KNOWN)?;
    for group in kept.keys() {
        tails.entry(*group).or_default();
    }
    let mut groups = Vec::new();
    for (group, tail) in tails {
        let kept = kept.remove(&group);
        let mut state = State::new(machine(group), Retention::default());
        if let Some(kept) = &kept {
            for (id, segment) in kept.snapshot.archive().segments() {
                let read = segment_files::read(&shelf.reader(), (group, *id), segment);
                read.map_err(|error| damaged(error.to_string()))?;
            }
            let installed = state.install(machine(group), &kept.snapshot);
            installed.map_err(|error| damaged(format!("{group}: {error}")))?;
        }
        tail.replay(kept.as_ref(), &mut state);
        let LogSummary { vote, purged, entries, last, voters } = tail.summary();
        let voters = voters.or_else(|| log::voters_in(kept.as_ref()?));
        let snapshot = kept.as_ref().map(|kept| kept.index);
        if purged > snapshot {
            return Err(damaged(format!("{group} lacks the snapshot that its log continues")));
        }
        let contents = state.snapshot();
        let segments = kept.as_ref().map_or(0, |kept| kept.snapshot.archive().len());
        let fingerprint = contents.fingerprint();
        let keys = contents.keys().map(<[u8]>::to_vec).collect();
        groups.push(GroupOnDisk {
            group,
            vote,
            purged,
            entries,
            last,
            voters,
            snapshot,
            segments,
            fingerprint,
            keys,
        });
    }
    Ok(OnDisk { disk, member, groups })
}

/// Makes this directory's node the only voter of each of its groups, and records that in group 0.
/// Entries that a majority had committed and this node had not received are lost. Refused if the
/// node has no replica of some partition. The cluster gets the id `new_id`, which must be random,
/// so that an old node that returns is a stranger to it. Returns the number of groups.
pub fn force_single_voter(
    data_dir: &Path,
    keys: &StorageKeys,
    new_id: ClusterId,
    now: WallMs,
) -> Result<usize, OfflineError> {
    let OpenStores { mut log, snapshots: _held, .. } = open(data_dir, keys)?;
    let (batch, groups) = single_voter_writes(&log, new_id, now)?;
    log.write(batch).and_then(|()| log.sync()).map_err(describe_store_error(LOG_DIR))?;
    Ok(groups)
}

/// Returns the entry with which a group continues after a recovery. `change` is for group 0.
pub(super) fn recovery_entry(group: GroupId, change: &Change, at: WallMs) -> StampedCommand {
    let command = if group == CLUSTER_GROUP { codec::encode(change) } else { Vec::new() };
    StampedCommand {
        at,
        step: None,
        is_in_doubt: false,
        level: Level::FIRST,
        command: command.into(),
        upkeep: Some(Upkeep::Recovery),
    }
}

/// Returns the writes that make this node the only voter, and the number of groups.
pub(crate) fn single_voter_writes<S: Store>(
    log: &S,
    new_id: ClusterId,
    now: WallMs,
) -> Result<(Batch, usize), OfflineError> {
    let mut tails = log::load(log).map_err(describe_store_error(LOG_DIR))?;
    let mut origin =
        Origin::load(log).map_err(describe_store_error(LOG_DIR))?.ok_or(OfflineError::NotJoined)?;
    let (_, member) = origin.member.as_mut().ok_or(OfflineError::NotJoined)?;
    let replaces = std::mem::replace(&mut member.cluster_id, new_id);
    let change = Change::Recover(
        member.node,
        origin.disk,
        Recovery { at: now, replaces, restored_at: None },
    );
    let me = member.node;
    let partitions = member.cluster.partitions;
    let mut batch = origin.to_batch();
    batch.delete(ROLLED_BACK_KEY.to_vec());
    // What remains of a removed replica is only its vote. Other nodes have the group.
    tails.retain(|_, tail| !tail.is_tombstone());
    // The other nodes must start with empty disks, also those with the only replica of a partition.
    let missing = (1..=partitions).filter(|group| !tails.contains_key(&GroupId(*group))).count();
    if missing > 0 {
        return Err(OfflineError::Incomplete { missing, partitions });
    }
    for (group, tail) in &tails {
        batch.append(tail.single_voter_writes(
            *group,
            me,
            vec![recovery_entry(*group, &change, now)],
        ));
    }
    Ok((batch, tails.len()))
}
