//! Snapshots on disk, each a manifest and its chunks. They have their own store, so that megabytes
//! of state never delay a log entry. A snapshot exists once its manifest does, and the chunks are
//! durable before that. The newest two of each group are kept. If one is damaged, the older one
//! costs only a longer replay.
//!
//! | key | value |
//! |---|---|
//! | `m` group u16, number u64 | [`Manifest`] |
//! | `p` group u16, number u64, chunk u32 | items of the snapshot |

use crate::replicated::journal::{Journal, JournalFailed};
use crate::replicated::state::snapshot::{Header, SnapshotAssembler, SnapshotError, StateSnapshot};
use crate::replicated::state::values::{SegmentList, SnapshotItem, segment_references};
use crate::replicated::workers::Workers;
use crate::store::{Batch, Pair, Store, StoreError, StoreReader};
use parking_lot::Mutex;
use proto::codec::CodecError;
use proto::{GroupId, codec};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::sync::Arc;

/// Approximate size of a chunk, in bytes. Large enough that one sync per chunk costs little. Small
/// enough that a snapshot being written needs a few hundred kilobytes of memory, not a copy of the
/// state.
const CHUNK_BYTES: usize = 256 << 10;
/// Snapshots kept of each group.
const RETAINED_SNAPSHOTS: usize = 2;
const MANIFEST_PREFIX: &[u8] = b"m";
const CHUNK_PREFIX: &[u8] = b"p";

/// The description of a snapshot, without its content.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Manifest {
    /// The Raft library's part, encoded: the id of the last log entry, and the members.
    pub(crate) meta: Vec<u8>,
    /// The log index that it covers.
    pub(crate) index: u64,
    pub(crate) header: Header,
    pub(crate) chunks: u32,
}

/// A snapshot read from disk.
pub(crate) struct LoadedSnapshot {
    pub(crate) meta: Vec<u8>,
    /// The log index that it covers.
    pub(crate) index: u64,
    pub(crate) snapshot: StateSnapshot,
}

/// The snapshots of each group on disk, oldest first.
pub(crate) type SnapshotIndex = BTreeMap<GroupId, Vec<SnapshotEntry>>;

/// A snapshot on disk: its number, the log index it covers, and the segments it refers to.
#[derive(Debug, Clone)]
pub(crate) struct SnapshotEntry {
    pub(crate) number: u64,
    index: u64,
    chunks: u32,
    pub(crate) segments: SegmentList,
}

/// The snapshots of all groups. Clones share the same list.
#[derive(Clone)]
pub(crate) struct Snapshots {
    journal: Journal,
    by_group: Arc<Mutex<SnapshotIndex>>,
}

impl UnreadableError {
    /// Returns true if the snapshot is damaged, and not of another build or on a disk that failed.
    pub(crate) fn is_damage(&self) -> bool {
        match self {
            Self::Store(error) => error.is_damage(),
            Self::StateSnapshot(_, error) => !matches!(error, SnapshotError::Version(_)),
            Self::Codec(_, error) => {
                !matches!(error, CodecError::Version(_) | CodecError::UnknownFields(_))
            }
        }
    }
}

/// Why none of a group's snapshots could be read.
#[derive(Debug, thiserror::Error)]
pub(crate) enum UnreadableError {
    #[error(transparent)]
    Store(#[from] StoreError),
    #[error("snapshot of {0}: {1}")]
    StateSnapshot(GroupId, #[source] SnapshotError),
    #[error("snapshot of {0}: {1}")]
    Codec(GroupId, #[source] CodecError),
}

fn key(kind: &[u8], group: GroupId, number: u64) -> Vec<u8> {
    [kind, &group.0.to_be_bytes(), &number.to_be_bytes()].concat()
}

fn chunk_key(group: GroupId, number: u64, chunk: u32) -> Vec<u8> {
    [&key(CHUNK_PREFIX, group, number)[..], &chunk.to_be_bytes()].concat()
}

/// Returns the group and number in a manifest's key.
fn parse(key: &[u8]) -> Option<(GroupId, u64)> {
    let (group, number) = key.strip_prefix(MANIFEST_PREFIX)?.split_first_chunk()?;
    Some((GroupId(u16::from_be_bytes(*group)), u64::from_be_bytes(number.try_into().ok()?)))
}

/// Reads the newest undamaged snapshot of every group, and lists all snapshots.
pub(crate) fn load<S: Store>(
    store: &S,
    workers: Workers,
) -> Result<(BTreeMap<GroupId, LoadedSnapshot>, SnapshotIndex), UnreadableError> {
    let reader = store.reader();
    let mut shelf = SnapshotIndex::new();
    let mut after = Vec::new();
    let mut manifests: BTreeMap<GroupId, Vec<(u64, Manifest)>> = BTreeMap::new();
    loop {
        let page = store.scan(MANIFEST_PREFIX, &after, 256)?;
        let Some((last, _)) = page.last() else { break };
        after.clone_from(last);
        for (key, value) in page {
            let corrupt = || StoreError::Corrupt { what: "a manifest", key: key.clone() };
            let (group, number) = parse(&key).ok_or_else(corrupt)?;
            let undecoded = |error| StoreError::from_codec("a manifest", &key, error);
            let manifest: Manifest = codec::decode(&value).map_err(undecoded)?;
            let Manifest { index, chunks, .. } = manifest;
            let segments = segments(&reader, group, number, &manifest);
            shelf.entry(group).or_default().push(SnapshotEntry { number, index, chunks, segments });
            manifests.entry(group).or_default().push((number, manifest));
        }
    }
    let loaded = workers.map(manifests.into_iter(), |(group, manifests)| {
        Ok((group, read_newest(&reader, group, manifests)?))
    });
    Ok((loaded.into_iter().collect::<Result<_, UnreadableError>>()?, shelf))
}

/// Reads the newest undamaged snapshot. `manifests` have their numbers, and are oldest first.
fn read_newest(
    reader: &StoreReader,
    group: GroupId,
    manifests: Vec<(u64, Manifest)>,
) -> Result<LoadedSnapshot, UnreadableError> {
    let mut failed = UnreadableError::StateSnapshot(group, SnapshotError::Torn("no manifest"));
    for (number, manifest) in manifests.into_iter().rev() {
        match read(reader, group, number, &manifest) {
            Ok(snapshot) => {
                return Ok(LoadedSnapshot { meta: manifest.meta, index: manifest.index, snapshot });
            }
            Err(error) => {
                tracing::warn!(%group, number, %error, "snapshot is corrupt, trying an older one");
                failed = error;
            }
        }
    }
    Err(failed)
}

fn read(
    reader: &StoreReader,
    group: GroupId,
    number: u64,
    manifest: &Manifest,
) -> Result<StateSnapshot, UnreadableError> {
    let snapshot = |error| UnreadableError::StateSnapshot(group, error);
    let mut assembly = SnapshotAssembler::new(manifest.header.clone()).map_err(snapshot)?;
    for chunk in 0..manifest.chunks {
        assembly.add(read_items(reader, group, number, chunk)?);
    }
    assembly.finish().map_err(snapshot)
}

fn read_items(
    reader: &StoreReader,
    group: GroupId,
    number: u64,
    chunk: u32,
) -> Result<Vec<SnapshotItem>, UnreadableError> {
    let bytes = reader(&chunk_key(group, number, chunk))?;
    let missing =
        || UnreadableError::StateSnapshot(group, SnapshotError::Torn("a chunk is missing"));
    codec::decode(&bytes.ok_or_else(missing)?).map_err(|error| UnreadableError::Codec(group, error))
}

/// Returns the segments that a snapshot refers to. If it is damaged, some may be missing.
fn segments(reader: &StoreReader, group: GroupId, number: u64, manifest: &Manifest) -> SegmentList {
    let mut segments = SegmentList::default();
    for chunk in 0..manifest.chunks {
        if segments.size() >= manifest.header.segments {
            break;
        }
        let items = read_items(reader, group, number, chunk).unwrap_or_default();
        segment_references(&items)
            .iter()
            .for_each(|(id, segment)| segments.insert_mut(*id, *segment));
    }
    segments
}

/// Returns the rows of a snapshot, in the order in which they must become durable: its chunks, and
/// last its manifest.
pub(crate) fn snapshot_rows(
    group: GroupId,
    number: u64,
    index: u64,
    meta: Vec<u8>,
    snapshot: &StateSnapshot,
) -> impl Iterator<Item = Pair> {
    let mut items = snapshot.chunks(CHUNK_BYTES);
    let mut manifest = Some(Manifest { meta, index, header: snapshot.header(), chunks: 0 });
    std::iter::from_fn(move || {
        let Some(items) = items.next() else {
            return Some((key(MANIFEST_PREFIX, group, number), codec::encode(&manifest.take()?)));
        };
        let chunks = &mut manifest.as_mut()?.chunks;
        *chunks += 1;
        Some((chunk_key(group, number, *chunks - 1), codec::encode(&items)))
    })
}

impl Snapshots {
    pub(crate) fn new(journal: Journal, shelf: SnapshotIndex) -> Self {
        Self { journal, by_group: Arc::new(Mutex::new(shelf)) }
    }

    /// Writes a snapshot and deletes the oldest ones beyond [`RETAINED_SNAPSHOTS`]. The snapshot is
    /// durable when this returns.
    pub(crate) async fn save(
        &self,
        group: GroupId,
        index: u64,
        meta: Vec<u8>,
        snapshot: &StateSnapshot,
    ) -> Result<(), JournalFailed> {
        let number = self
            .by_group
            .lock()
            .get(&group)
            .and_then(|all| all.last())
            .map_or(1, |last| last.number + 1);
        let mut written = 0;
        for (key, value) in snapshot_rows(group, number, index, meta, snapshot) {
            self.journal.put(key, value).await?;
            written += 1;
        }
        let chunks = written - 1; // the last row is the manifest
        let old = {
            let mut shelf = self.by_group.lock();
            let all = shelf.entry(group).or_default();
            let segments = snapshot.archive().segments().clone();
            all.push(SnapshotEntry { number, index, chunks, segments });
            let surplus = all.len().saturating_sub(RETAINED_SNAPSHOTS);
            all.drain(..surplus).collect::<Vec<_>>()
        };
        for one in old {
            let mut batch = Batch::default();
            delete_snapshot(group, &one, &mut batch);
            self.journal.write_lazily(batch).await?;
        }
        Ok(())
    }

    /// Lists a snapshot that was not written. Used only by a seeded bug.
    pub(crate) fn list_unwritten(&self, group: GroupId, index: u64) {
        let mut shelf = self.by_group.lock();
        let all = shelf.entry(group).or_default();
        let segments = SegmentList::default();
        all.push(SnapshotEntry { number: index, index, chunks: 0, segments });
        let surplus = all.len().saturating_sub(RETAINED_SNAPSHOTS);
        all.drain(..surplus);
    }

    /// Returns the log index that the older of the kept snapshots covers. The log is needed from
    /// there.
    pub(crate) fn needed_from(&self, group: GroupId) -> Option<u64> {
        let shelf = self.by_group.lock();
        let all = shelf.get(&group)?;
        all.first().filter(|_| all.len() >= RETAINED_SNAPSHOTS).map(|oldest| oldest.index)
    }

    /// Returns the lists of segments that the kept snapshots refer to.
    pub(crate) fn referenced_segments(&self, group: GroupId) -> Vec<SegmentList> {
        let shelf = self.by_group.lock();
        shelf.get(&group).into_iter().flatten().map(|one| one.segments.clone()).collect()
    }

    /// Returns the log index that the newest snapshot covers.
    pub(crate) fn newest(&self, group: GroupId) -> Option<u64> {
        self.by_group.lock().get(&group)?.last().map(|newest| newest.index)
    }

    /// Returns the size of the newest snapshot in bytes, rounded up to whole chunks. 0 without one.
    pub(crate) fn newest_bytes(&self, group: GroupId) -> u64 {
        let shelf = self.by_group.lock();
        let chunks = shelf.get(&group).and_then(|all| all.last()).map_or(0, |newest| newest.chunks);
        u64::from(chunks) * CHUNK_BYTES as u64
    }

    /// Deletes all snapshots of a group that this node no longer holds. The deletion is durable: a
    /// snapshot that reappeared after a power cut would start a replica without entries that it had
    /// acknowledged.
    pub(crate) async fn delete_group(&self, group: GroupId) -> Result<(), JournalFailed> {
        let all = self.by_group.lock().remove(&group).unwrap_or_default();
        let mut batch = Batch::default();
        all.iter().for_each(|one| delete_snapshot(group, one, &mut batch));
        self.journal.write_through(batch).await
    }
}

/// Adds the deletion of a snapshot to a batch. The manifest goes first, because chunks without one
/// are ignored.
fn delete_snapshot(group: GroupId, one: &SnapshotEntry, batch: &mut Batch) {
    batch.delete(key(MANIFEST_PREFIX, group, one.number));
    for chunk in 0..one.chunks {
        batch.delete(chunk_key(group, one.number, chunk));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::peers::FRAME_BYTES_MAX;
    use crate::replicated::seeded_bugs::SeededBugs;
    use crate::replicated::state::values::{Segment, SegmentId, Track};
    use crate::store::MemoryDisk;
    use proto::WallMs;
    use proto::machine::Class;
    use std::time::Duration;

    /// Returns a snapshot that refers to so many segments of 256 KiB.
    fn snapshot(segments: usize) -> StateSnapshot {
        let mut snapshot = StateSnapshot::default();
        for number in (1..).take(segments) {
            let id = SegmentId { track: Track::Records(Class::Ride), number };
            let upto = (number << 20, u32::MAX);
            let at = WallMs(2_000_000_000_000);
            let segment = Segment { bytes: 256 << 10, digest: u64::MAX - number, upto, at };
            snapshot.archive.add_reference(id, segment);
        }
        snapshot
    }

    /// With 25 GiB, the description was larger than a value that can be decoded.
    #[tokio::test]
    async fn a_snapshot_of_a_long_history_can_be_sent_and_read_again() {
        let disk = MemoryDisk::default();
        let journal = Journal::on_task(disk.open(), Duration::ZERO, SeededBugs::default());
        let snapshots = Snapshots::new(journal.clone(), SnapshotIndex::new());
        let group = GroupId(1);
        let counts = [1, 5_000, 100_000];
        for (index, count) in (1..).zip(counts) {
            let snapshot = snapshot(count);
            assert!(
                codec::encode(&snapshot.header()).len() < FRAME_BYTES_MAX / 2,
                "{count} segments"
            );
            snapshots.save(group, index, Vec::new(), &snapshot).await.unwrap();
        }
        journal.stop().await;
        let (kept, shelf) = load(&disk.open(), Workers::Threads).unwrap();
        let expected = snapshot(100_000);
        assert_eq!(kept[&group].snapshot.archive().segments(), expected.archive().segments());
        let known: Vec<usize> = shelf[&group].iter().map(|one| one.segments.size()).collect();
        assert_eq!(known, counts[1..], "the newest two are kept");
    }

    #[test]
    fn a_snapshot_without_some_of_its_segments_is_refused() {
        let snapshot = snapshot(5_000);
        let chunks = snapshot.chunks(CHUNK_BYTES / 4).count();
        assert!(chunks > 1);
        for missing in 0..=chunks {
            let mut assembly = SnapshotAssembler::new(snapshot.header()).unwrap();
            let there = snapshot.chunks(CHUNK_BYTES / 4).enumerate().filter(|(n, _)| *n != missing);
            there.for_each(|(_, chunk)| assembly.add(chunk));
            assert_eq!(assembly.finish().is_ok(), missing == chunks, "without chunk {missing}");
        }
    }
}
