//! Writes the stores of one node from the objects of a backup. The node is the only voter of each
//! group, in a cluster with a new id, as after `unsafe-recover`.

use super::Content;
use crate::contract::LiveRecords;
use crate::replicated::NodeMetadata;
use crate::replicated::bootstrap::{ClusterId, InitialSet, Layout, MemberRecord};
use crate::replicated::cluster::documents::{self, Document, NewDocument};
use crate::replicated::cluster::{CLUSTER_GROUP, CLUSTER_KEY, Change, Cluster, Recovery};
use crate::replicated::raft::log::StoredLog;
use crate::replicated::recovery::recovery_entries;
use crate::replicated::settings::{TooOld, check_level};
use crate::replicated::state::segment_files::{SegmentAddress, segment_key};
use crate::replicated::state::snapshot::{SnapshotAssembler, SnapshotError, StateSnapshot};
use crate::replicated::state::snapshot_files;
use crate::replicated::state::values::Segment;
use crate::store::{Batch, DiskId, Store, StoreError};
use proto::GroupId;
use proto::codec::{self, CodecError};
use proto::machine::Level;
use std::collections::{BTreeMap, BTreeSet};

/// Why a backup cannot be restored.
#[derive(Debug, thiserror::Error)]
pub enum RestoreError {
    #[error("a newer build wrote it; restore it with that build")]
    Newer,
    #[error(transparent)]
    TooOld(#[from] TooOld),
    #[error("it is incomplete or damaged: {0}")]
    Damaged(String),
    #[error(transparent)]
    Store(#[from] StoreError),
}

impl From<CodecError> for RestoreError {
    fn from(error: CodecError) -> Self {
        match error {
            CodecError::Version(_) | CodecError::UnknownFields(_) => Self::Newer,
            CodecError::Empty | CodecError::Malformed(_) | CodecError::Trailing(_) => {
                Self::Damaged(error.to_string())
            }
        }
    }
}

impl From<SnapshotError> for RestoreError {
    fn from(error: SnapshotError) -> Self {
        match error {
            SnapshotError::Version(_) => Self::Newer,
            SnapshotError::Torn(_) | SnapshotError::Value(_) => Self::Damaged(error.to_string()),
        }
    }
}

fn damaged_error(why: &str) -> RestoreError {
    RestoreError::Damaged(why.to_owned())
}

/// The state of one group in a backup, without the content of its segments.
pub struct Image {
    pub group: GroupId,
    snapshot: StateSnapshot,
}

impl std::fmt::Debug for Image {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Image").field("group", &self.group).finish_non_exhaustive()
    }
}

impl Image {
    /// Assembles an image from all its chunks, in order.
    pub fn assemble(chunks: Vec<Vec<u8>>) -> Result<Self, RestoreError> {
        let mut chunks = chunks.into_iter().map(|bytes| codec::decode::<Content>(&bytes));
        let Some(Content::Chunk(group, Some(header), items)) = chunks.next().transpose()? else {
            return Err(damaged_error("the first chunk of a partition is missing"));
        };
        let mut assembly = SnapshotAssembler::new(*header)?;
        assembly.add(items);
        for chunk in chunks {
            let Content::Chunk(_, None, items) = chunk? else {
                return Err(damaged_error("an object is in the wrong place"));
            };
            assembly.add(items);
        }
        let snapshot = assembly.finish()?;
        check_level(snapshot.level(), Level::KNOWN)?;
        Ok(Self { group, snapshot })
    }

    pub fn live(&self) -> LiveRecords {
        LiveRecords::detached(self.snapshot.values.clone())
    }

    /// Returns a document, if this is the image of group 0 and the document was set.
    pub fn document(&self, name: &str) -> Result<Option<Document>, RestoreError> {
        Ok(self.live().get(&documents::key(name)).map(codec::decode).transpose()?)
    }
}

/// A restore under way. It takes the image of group 0, then the other images, then their segments.
#[derive(Debug)]
pub struct Restore<S> {
    snapshots: S,
    member: MemberRecord,
    disk: DiskId,
    recovery: Recovery,
    /// The rows of the log. They are written last, because a node starts only from a directory with
    /// them.
    log: Batch,
    missing_groups: BTreeSet<GroupId>,
    missing_segments: BTreeMap<SegmentAddress, Segment>,
}

impl<S: Store> Restore<S> {
    /// Begins with the image of group 0, in which the `documents` are then set. `snapshots` must be
    /// empty, and both ids random.
    pub fn begin(
        snapshots: S,
        disk: DiskId,
        cluster_id: ClusterId,
        recovery: Recovery,
        first: &Image,
        documents: Vec<NewDocument>,
    ) -> Result<Self, RestoreError> {
        let stored =
            first.snapshot.values.get(CLUSTER_KEY).filter(|_| first.group == CLUSTER_GROUP);
        let mut cluster: Cluster =
            codec::decode(stored.ok_or_else(|| damaged_error("it lists no nodes"))?)?;
        // With a new id, a cluster that had one node would have a dead one too.
        let node = cluster
            .active_node_ids()
            .next()
            .ok_or_else(|| damaged_error("it lists no active node"))?;
        let _always_allowed = cluster.change(Change::Recover(node, disk, recovery));
        let Cluster { partitions, replicas, tenancy, .. } = cluster;
        let layout = Layout { partitions, replicas, tenancy };
        let initial = InitialSet { disks: vec![disk], layout };
        let mut restore = Self {
            snapshots,
            missing_groups: cluster.slots().groups().collect(),
            member: MemberRecord { cluster_id, node, initial, cluster },
            disk,
            recovery,
            log: Batch::default(),
            missing_segments: BTreeMap::new(),
        };
        let changes = documents.into_iter().map(|new| codec::encode(&Change::SetDocument(new)));
        restore.add_image(first, changes.collect())?;
        Ok(restore)
    }

    /// Returns the number of partitions besides group 0.
    pub const fn partitions(&self) -> u16 {
        self.member.cluster.partitions
    }

    /// Writes the image of a partition. The node applies the `commands` to it before any other.
    pub fn add_image(&mut self, image: &Image, commands: Vec<Vec<u8>>) -> Result<(), RestoreError> {
        let Image { group, ref snapshot } = *image;
        let node = self.member.node;
        let index = snapshot.progress.index.max(1);
        let (log, meta) = StoredLog::of_snapshot(index, node);
        for (key, value) in snapshot_files::snapshot_rows(group, 1, index, meta, snapshot) {
            self.put(key, value)?;
        }
        let change = Change::Recover(node, self.disk, self.recovery);
        let level = self.member.cluster.level;
        let entries = recovery_entries(group, &change, commands, self.recovery.at, level);
        self.log.append(log.single_voter_writes(group, node, entries));
        self.missing_groups.remove(&group);
        let segments = snapshot.archive().segments().iter();
        self.missing_segments.extend(segments.map(|(id, segment)| ((group, *id), *segment)));
        Ok(())
    }

    /// Writes a segment, from its object.
    pub fn add_segment(&mut self, object: &[u8]) -> Result<(), RestoreError> {
        let Content::Segment(group, id, bytes) = codec::decode(object)? else {
            return Err(damaged_error("an object is in the wrong place"));
        };
        let segment = self.missing_segments.remove(&(group, id));
        if !segment.is_some_and(|segment| segment.matches_content(&bytes)) {
            return Err(damaged_error(&format!(
                "the segment {id} of {group} belongs to another backup"
            )));
        }
        Ok(self.put(segment_key((group, id)), bytes.into())?)
    }

    fn put(&mut self, key: Vec<u8>, value: Vec<u8>) -> Result<(), StoreError> {
        let mut batch = Batch::default();
        batch.put(key, value);
        self.snapshots.write(batch)
    }

    /// Checks that nothing is missing, and writes the log into an empty store. `name` is the name
    /// of the cluster among its nodes.
    pub fn finish(mut self, log: &mut S, name: String) -> Result<MemberRecord, RestoreError> {
        if let Some(group) = self.missing_groups.first() {
            return Err(damaged_error(&format!("{group} is missing")));
        }
        if let Some(((group, id), _)) = self.missing_segments.first_key_value() {
            return Err(damaged_error(&format!("the segment {id} of {group} is missing")));
        }
        self.snapshots.sync()?;
        let member = Some((name, self.member.clone()));
        self.log.append(NodeMetadata { disk: self.disk, stored: None, member }.to_batch());
        log.write(self.log)?;
        log.sync()?;
        Ok(self.member)
    }
}
