//! History segments on disk. Their bytes are in the store of the snapshots, synced before a
//! snapshot refers to them. Their records are also in an index, for lookups.
//!
//! | key beside the snapshots | value |
//! |---|---|
//! | `h` group u16, track u8, number u64 | a segment's bytes |
//!
//! | key in the index | value |
//! |---|---|
//! | `i` group u16, number u64 | nothing: the segment's records are in the index |
//! | `r` group u16, the record's key | a record |

use super::archive;
use crate::replicated::journal::{Journal, JournalFailed};
use crate::replicated::state::values::{Piece, Segment, SegmentId, SegmentList, Track};
use crate::store::{Batch, Pages, Pair, Store, StoreError};
use parking_lot::Mutex;
use proto::GroupId;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use tokio::sync::oneshot;

const SEGMENT: &[u8] = b"h";
const INDEXED: &[u8] = b"i";
const RECORD: &[u8] = b"r";
/// Rows of the index that are deleted in one batch when a group has moved away.
const FORGET_ROWS: usize = 1_024;

fn of(kind: &[u8], group: GroupId) -> Vec<u8> {
    [kind, &group.0.to_be_bytes()].concat()
}

fn segment_key(group: GroupId, id: SegmentId) -> Vec<u8> {
    let track = match id.track {
        Track::Records => 0,
        Track::Events => 1,
        Track::Temporary => 2,
    };
    [&of(SEGMENT, group)[..], &[track], &id.number.to_be_bytes()].concat()
}

fn indexed_key(group: GroupId, number: u64) -> Vec<u8> {
    [&of(INDEXED, group)[..], &number.to_be_bytes()].concat()
}

fn record_key(group: GroupId, key: &[u8]) -> Vec<u8> {
    [&of(RECORD, group)[..], key].concat()
}

/// Why a segment could not be read or written.
#[derive(Debug, thiserror::Error)]
pub(crate) enum SegmentError {
    #[error(transparent)]
    Journal(#[from] JournalFailed),
    #[error(transparent)]
    Store(#[from] StoreError),
    #[error("{0:?} of {1} on disk is missing or damaged")]
    Damaged(SegmentId, GroupId),
}

/// The segments on disk, by group.
type SegmentIndex = BTreeMap<GroupId, BTreeMap<SegmentId, Segment>>;

/// The segments of all groups. Clones share the same list.
#[derive(Clone)]
pub(crate) struct Segments {
    journal: Journal,
    pages: Arc<dyn Pages>,
    on_disk: Arc<Mutex<SegmentIndex>>,
}

/// Reads a segment and checks that it is unchanged.
pub(crate) fn read<S: Store>(
    store: &S,
    group: GroupId,
    id: SegmentId,
    segment: &Segment,
) -> Result<Vec<u8>, SegmentError> {
    let bytes = store.get(&segment_key(group, id))?;
    bytes.filter(|bytes| segment.is(bytes)).ok_or(SegmentError::Damaged(id, group))
}

/// Adds the records of a snapshot's segments to the index where they are missing. That is all of
/// them if the index was lost. Returns the number of segments added.
pub(crate) fn catch_up<S: Store>(
    store: &S,
    group: GroupId,
    segments: &SegmentList,
    pages: &dyn Pages,
) -> Result<usize, SegmentError> {
    let mut added = 0;
    for (id, segment) in segments {
        let known = || pages.get(&indexed_key(group, id.number));
        if id.track != Track::Events && known()?.is_none() {
            index(pages, group, *id, &read(store, group, *id, segment)?)?;
            added += 1;
        }
    }
    Ok(added)
}

fn index(
    pages: &dyn Pages,
    group: GroupId,
    id: SegmentId,
    bytes: &[u8],
) -> Result<(), SegmentError> {
    let damaged = |_| SegmentError::Damaged(id, group);
    let mut batch = Batch::default();
    for piece in archive::pieces(bytes).map_err(damaged)? {
        if let Piece::Record(key, value) = piece {
            batch.put(record_key(group, &key), value);
        }
    }
    batch.put(indexed_key(group, id.number), Vec::new());
    Ok(pages.write(batch)?)
}

impl Segments {
    pub(crate) fn new(journal: Journal, pages: Arc<dyn Pages>, on_disk: SegmentIndex) -> Self {
        Self { journal, pages, on_disk: Arc::new(Mutex::new(on_disk)) }
    }

    /// Writes a segment and indexes its records, unless that is already done.
    pub(crate) async fn save(
        &self,
        group: GroupId,
        id: SegmentId,
        segment: Segment,
        bytes: Vec<u8>,
    ) -> Result<(), SegmentError> {
        if !segment.is(&bytes) {
            return Err(SegmentError::Damaged(id, group));
        }
        if self.on_disk.lock().get(&group).and_then(|all| all.get(&id)) == Some(&segment) {
            return Ok(());
        }
        let mut batch = Batch::default();
        batch.put(segment_key(group, id), bytes.clone());
        let (pages, (done, indexed)) = (Arc::clone(&self.pages), oneshot::channel());
        // The writer's thread fills the index. It takes milliseconds, and consensus must not wait.
        let then_index = move |written: Result<(), JournalFailed>| {
            let result = written.map_err(SegmentError::from).and_then(|()| match id.track {
                Track::Events => Ok(()),
                Track::Records | Track::Temporary => index(&*pages, group, id, &bytes),
            });
            let _caller_gone = done.send(result);
        };
        self.journal.write(batch, Box::new(then_index)).await;
        indexed.await.map_err(|_| JournalFailed)??;
        self.on_disk.lock().entry(group).or_default().insert(id, segment);
        Ok(())
    }

    /// Reads a segment and checks that it is unchanged.
    pub(crate) async fn load(
        &self,
        group: GroupId,
        id: SegmentId,
        segment: Segment,
    ) -> Result<Vec<u8>, SegmentError> {
        let bytes = self.journal.get(segment_key(group, id)).await?;
        bytes.filter(|bytes| segment.is(bytes)).ok_or(SegmentError::Damaged(id, group))
    }

    /// Returns those segments of a group that are not on this disk.
    pub(crate) fn missing(&self, group: GroupId, segments: &SegmentList) -> Vec<SegmentId> {
        let on_disk = self.on_disk.lock();
        let here = on_disk.get(&group);
        let is_here = |id: &SegmentId, segment: &Segment| {
            here.and_then(|all| all.get(id)).is_some_and(|known| known == segment)
        };
        let missing = segments.iter().filter(|(id, segment)| !is_here(id, segment));
        missing.map(|(id, _)| *id).collect()
    }

    /// Returns a record from the index.
    pub(crate) fn get(&self, group: GroupId, key: &[u8]) -> Result<Option<Vec<u8>>, StoreError> {
        self.pages.get(&record_key(group, key))
    }

    /// Returns records from the index; see [`Pages::scan_back`].
    pub(crate) fn scan_back(
        &self,
        group: GroupId,
        prefix: &[u8],
        before: Option<&[u8]>,
        max: usize,
    ) -> Result<Vec<Pair>, StoreError> {
        let before = before.map(|before| record_key(group, before));
        let rows =
            self.pages.scan_back(&record_key(group, prefix), before.as_deref(), max)?.into_iter();
        let begins = RECORD.len() + 2;
        Ok(rows.map(|(key, value)| (key[begins..].to_vec(), value)).collect())
    }

    /// Deletes segments of events and of temporary records that are older than all those of their
    /// track that the kept snapshots refer to. Younger ones may belong to a snapshot that is just
    /// arriving.
    pub(crate) async fn drop_expired(
        &self,
        group: GroupId,
        named: &BTreeSet<SegmentId>,
    ) -> Result<(), SegmentError> {
        let mut old: Vec<SegmentId> = Vec::new();
        {
            let mut on_disk = self.on_disk.lock();
            let here = on_disk.entry(group).or_default();
            for track in [Track::Events, Track::Temporary] {
                let first = named.iter().find(|id| id.track == track);
                let is_old = |id: &&SegmentId| id.track == track && Some(*id) < first;
                old.extend(here.keys().filter(is_old));
            }
            for id in &old {
                here.remove(id);
            }
        }
        let mut batch = Batch::default();
        for id in old {
            if id.track == Track::Temporary {
                self.remove_from_index(group, id).await?;
            }
            batch.delete(segment_key(group, id));
        }
        if !batch.is_empty() {
            self.journal.write_lazily(batch).await?;
        }
        Ok(())
    }

    /// Deletes the records of a segment from the index, except those that a later segment has
    /// replaced. If the segment is damaged, its records stay.
    async fn remove_from_index(&self, group: GroupId, id: SegmentId) -> Result<(), SegmentError> {
        let bytes = self.journal.get(segment_key(group, id)).await?.unwrap_or_default();
        let mut batch = Batch::default();
        for piece in archive::pieces(&bytes).unwrap_or_default() {
            if let Piece::Record(key, value) = piece
                && self.get(group, &key)? == Some(value)
            {
                batch.delete(record_key(group, &key));
            }
        }
        batch.delete(indexed_key(group, id.number));
        Ok(self.pages.write(batch)?)
    }

    /// Deletes the segments of a group that this node no longer holds, and their index. After an
    /// interruption, another call deletes the rest of the index.
    pub(crate) async fn forget(&self, group: GroupId) -> Result<(), SegmentError> {
        let all = self.on_disk.lock().remove(&group).unwrap_or_default();
        let mut batch = Batch::default();
        all.into_keys().for_each(|id| batch.delete(segment_key(group, id)));
        self.journal.write_through(batch).await?;
        for rows in [of(INDEXED, group), of(RECORD, group)] {
            loop {
                let some = self.pages.scan_back(&rows, None, FORGET_ROWS)?;
                let mut batch = Batch::default();
                if some.is_empty() {
                    break;
                }
                some.into_iter().for_each(|(key, _)| batch.delete(key));
                self.pages.write(batch)?;
                tokio::task::yield_now().await;
            }
        }
        Ok(())
    }

    pub(crate) fn close(&self) {
        self.pages.close();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::replicated::seeded_bugs::SeededBugs;
    use crate::replicated::state::archive::Archive;
    use crate::store::{MemoryDisk, MemoryPages};
    use proto::WallMs;
    use std::time::Duration;

    #[tokio::test]
    async fn expired_records_leave_the_disk_and_the_index() {
        let store = MemoryDisk::default().open();
        let journal = Journal::on_task(store, Duration::ZERO, SeededBugs::default());
        let pages = Arc::new(MemoryPages::default());
        let segments = Segments::new(journal, pages, SegmentIndex::new());
        let group = GroupId(1);
        let mut archive = Archive::default();
        for (key, value) in [("a", "1"), ("b", "1"), ("a", "2")] {
            archive.keep(key.into(), value.into());
            archive.seal_records(1, (1, 0), WallMs(1), |_| true);
        }
        let sealed: Vec<_> = archive.unsaved().collect();
        for (id, segment, content) in &sealed {
            segments.save(group, *id, *segment, content.bytes.clone()).await.unwrap();
        }
        // The kept snapshots refer to the last segment only.
        segments.drop_expired(group, &BTreeSet::from([sealed[2].0])).await.unwrap();
        let get = |key: &str| segments.get(group, key.as_bytes()).unwrap();
        assert_eq!(get("b"), None);
        assert_eq!(get("a"), Some(b"2".to_vec()), "the last segment has this one");
        for (number, (id, segment, _)) in sealed.iter().enumerate() {
            assert_eq!(segments.load(group, *id, *segment).await.is_ok(), number == 2);
        }
    }
}
