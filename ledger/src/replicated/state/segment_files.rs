//! History segments on disk. Their bytes are in the store of the snapshots. They are saved soon
//! after they are sealed, and always before a snapshot refers to them. An index says which segment
//! has the record of a key.
//!
//! | key beside the snapshots | value |
//! |---|---|
//! | `h` group u16, track u8, number u64 | a segment's bytes |
//!
//! | key in the index | value |
//! |---|---|
//! | `i` group u16, number u64 | nothing: the segment's records are in the index |
//! | `r` group u16, the record's key | the id of its segment |
//! | `s` | the last segment that the current scrub has checked |
//!
//! # Damage
//!
//! A segment that fails its check fails only the read that met it. It is listed as damaged until
//! `tasks::healing` has replaced it. An index that fails is discarded, and the node stops. The next
//! start builds the index again from the segments.

use super::archive;
use crate::contract::Refused;
use crate::replicated::journal::{Journal, JournalFailed};
use crate::replicated::state::values::{Segment, SegmentId, SegmentList, SnapshotItem, Track};
use crate::store::{Batch, IndexStore, StoreError, StoreReader};
use parking_lot::Mutex;
use proto::machine::Class;
use proto::{GroupId, codec};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ops::Bound;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;

const SEGMENT_KEY_PREFIX: &[u8] = b"h";
const INDEXED_KEY_PREFIX: &[u8] = b"i";
const RECORD_KEY_PREFIX: &[u8] = b"r";
const SCRUB_POSITION_KEY: &[u8] = b"s";
/// A rebuild or a copy logs its progress after this many segments, which hold about 64 MiB.
pub(crate) const PROGRESS_INTERVAL_SEGMENTS: usize = 256;
/// Rows of the index that are deleted in one batch when a group has moved away.
const DELETE_BATCH_ROWS: usize = 1_024;
/// Decoded segments in memory, at most some 5 MiB. A ride is read as several records in a row.
const CACHED_SEGMENTS_MAX: usize = 16;

/// The pause between two segments of a scrub. That reads up to 1 MB a second, or 2.5 TB in 30 days.
const SCRUB_SEGMENT_INTERVAL: Duration = Duration::from_millis(250);
/// A scrub stores its position after this many segments: once a minute.
const SCRUB_CHECKPOINT_SEGMENTS: u64 = 240;

/// Names a segment on this node.
pub(crate) type SegmentAddress = (GroupId, SegmentId);

fn group_prefix(kind: &[u8], group: GroupId) -> Vec<u8> {
    [kind, &group.0.to_be_bytes()].concat()
}

pub(crate) fn segment_key(address: SegmentAddress) -> Vec<u8> {
    let (group, id) = address;
    let track = match id.track {
        Track::Events => 0,
        Track::Records(class) => 1 + class as u8,
    };
    [&group_prefix(SEGMENT_KEY_PREFIX, group)[..], &[track], &id.number.to_be_bytes()].concat()
}

fn indexed_key(group: GroupId, number: u64) -> Vec<u8> {
    [&group_prefix(INDEXED_KEY_PREFIX, group)[..], &number.to_be_bytes()].concat()
}

/// Returns true if an index has the records of a segment with a higher number.
pub(crate) fn has_indexed_after(
    index: &dyn IndexStore,
    group: GroupId,
    number: u64,
) -> Result<bool, StoreError> {
    let last = index.scan_back(&group_prefix(INDEXED_KEY_PREFIX, group), None, 1)?.pop();
    Ok(last.is_some_and(|(marker, _)| marker > indexed_key(group, number)))
}

fn record_key(group: GroupId, key: &[u8]) -> Vec<u8> {
    [&group_prefix(RECORD_KEY_PREFIX, group)[..], key].concat()
}

/// Why a segment could not be read or written.
#[derive(Debug, thiserror::Error)]
pub(crate) enum SegmentError {
    #[error(transparent)]
    Journal(#[from] JournalFailed),
    #[error(transparent)]
    Store(#[from] StoreError),
    #[error("the segment {} of {} is missing or damaged", .0.1, .0.0)]
    Damaged(SegmentAddress),
}

impl From<SegmentError> for Refused {
    /// Logs the error and returns `Unknown`, so that an unreadable value is not reported as absent.
    fn from(error: SegmentError) -> Self {
        tracing::error!(%error, "failed to read archived data");
        Self::Unknown
    }
}

/// Reads a segment and checks that it is unchanged.
pub(crate) fn read(
    reader: &StoreReader,
    address: SegmentAddress,
    segment: &Segment,
) -> Result<Vec<u8>, SegmentError> {
    match reader(&segment_key(address)) {
        Ok(Some(bytes)) if segment.matches_content(&bytes) => Ok(bytes),
        Err(error @ (StoreError::Closed | StoreError::Crashed)) => Err(error.into()),
        // A sector that cannot be read is replaced like one that has changed.
        Ok(_) | Err(_) => Err(SegmentError::Damaged(address)),
    }
}

/// Returns the keys of the records in a segment's bytes.
fn keys(address: SegmentAddress, bytes: &[u8]) -> Result<Vec<Vec<u8>>, SegmentError> {
    let items = archive::decode_items(bytes).map_err(|_| SegmentError::Damaged(address))?;
    let key = |item| if let SnapshotItem::Record(_, key, _) = item { Some(key) } else { None };
    Ok(items.into_iter().filter_map(key).collect())
}

/// The segments of this node and their index. Its functions wait for the disk.
pub(crate) struct SegmentFiles {
    reader: StoreReader,
    index_store: Arc<dyn IndexStore>,
    on_disk: Mutex<BTreeMap<SegmentAddress, Segment>>,
    /// The segments that have failed a check, each with true if the index has its records.
    damaged: Mutex<BTreeMap<SegmentAddress, bool>>,
    /// The segments that were read last, newest first.
    cached: Mutex<VecDeque<(SegmentAddress, Arc<Vec<SnapshotItem>>)>>,
    has_index_failed: watch::Sender<bool>,
}

impl SegmentFiles {
    /// Takes the segments that the stored snapshots refer to, and adds their records to the index
    /// where they are missing. That is all of them if the index was lost.
    pub(crate) fn open(
        reader: StoreReader,
        index_store: Arc<dyn IndexStore>,
        on_disk: BTreeMap<SegmentAddress, Segment>,
    ) -> Result<Self, SegmentError> {
        let (damaged, cached, has_index_failed) = Default::default();
        let on_disk = Mutex::new(on_disk);
        let files = Self { reader, index_store, on_disk, damaged, cached, has_index_failed };
        let mut unindexed = Vec::new();
        for (&address, &segment) in &*files.on_disk.lock() {
            if !files.is_indexed(address)? {
                unindexed.push((address, segment));
            }
        }
        // In this order, no row has to be read before it is written.
        unindexed.sort_by_key(|((group, id), _)| (*group, id.number));
        let total = unindexed.len();
        for (added, (address, segment)) in (1..).zip(unindexed) {
            match files.read(address, &segment) {
                Ok(bytes) => files.add_to_index(address, &bytes)?,
                Err(_) => _ = files.damaged.lock().insert(address, false),
            }
            if added == total || added % PROGRESS_INTERVAL_SEGMENTS == 0 {
                tracing::info!(added, total, "added missing archive segments to the index");
            }
        }
        Ok(files)
    }

    /// Returns true if the index has all records of a segment. Events need no index.
    fn is_indexed(&self, (group, id): SegmentAddress) -> Result<bool, StoreError> {
        let marker = indexed_key(group, id.number);
        Ok(id.track == Track::Events || self.with_index(|index| index.get(&marker))?.is_some())
    }

    /// Returns the first segment after another one, in the order of groups, tracks and numbers.
    pub(crate) fn next(&self, after: Option<SegmentAddress>) -> Option<(SegmentAddress, Segment)> {
        let from = after.map_or(Bound::Unbounded, Bound::Excluded);
        let on_disk = self.on_disk.lock();
        on_disk.range((from, Bound::Unbounded)).next().map(|(at, segment)| (*at, *segment))
    }

    /// Reads a segment and checks that it is unchanged.
    fn read(&self, address: SegmentAddress, segment: &Segment) -> Result<Vec<u8>, SegmentError> {
        read(&self.reader, address, segment).inspect_err(|error| {
            // A segment that is not listed has expired meanwhile, or was never here.
            if matches!(error, SegmentError::Damaged(_))
                && self.on_disk.lock().get(&address) == Some(segment)
            {
                self.damaged.lock().entry(address).or_insert_with(|| {
                    tracing::error!(%error, "archive segment is corrupt, fetching it from another replica");
                    true
                });
            }
        })
    }

    /// Uses the index, and gives it up if it fails.
    fn with_index<T>(
        &self,
        call: impl FnOnce(&dyn IndexStore) -> Result<T, StoreError>,
    ) -> Result<T, StoreError> {
        call(&*self.index_store).inspect_err(|error| {
            if !matches!(error, StoreError::Closed) && !self.has_index_failed.send_replace(true) {
                tracing::error!(%error, "archive index failed, discarding it");
                self.index_store.discard();
            }
        })
    }

    /// Fails the index, because it has a wrong row.
    fn wrong_row<T>(&self, key: &[u8]) -> Result<T, StoreError> {
        self.with_index(|_| {
            Err(StoreError::Corrupt { what: "a row of the index", key: key.to_vec() })
        })
    }

    /// Returns the segment that has the record of a key, by the index.
    fn find(&self, group: GroupId, key: &[u8]) -> Result<Option<SegmentId>, StoreError> {
        let row = self.with_index(|index| index.get(&record_key(group, key)))?;
        row.map(|row| codec::decode(&row).or_else(|_| self.wrong_row(key))).transpose()
    }

    /// Adds the records of a segment to the index, except those that a later segment has replaced.
    ///
    /// Segments can arrive in any order: a transfer sends one class after another, a repair fills a
    /// gap, and a save is repeated after a crash. So rows are read before they are written, unless
    /// no later segment is indexed.
    fn add_to_index(&self, address: SegmentAddress, bytes: &[u8]) -> Result<(), SegmentError> {
        let (group, id) = address;
        if id.track == Track::Events {
            return Ok(());
        }
        let is_late = self.with_index(|index| has_indexed_after(index, group, id.number))?;
        let mut batch = Batch::default();
        for key in keys(address, bytes)? {
            if !is_late || self.find(group, &key)? < Some(id) {
                batch.put(record_key(group, &key), codec::encode(&id));
            }
        }
        batch.put(indexed_key(group, id.number), Vec::new());
        Ok(self.with_index(|index| index.write(batch))?)
    }

    /// Deletes the records of a segment from the index, except those that a later segment has
    /// replaced. If the segment is damaged, its rows stay, and lead to no record.
    fn remove_from_index(&self, address: SegmentAddress) -> Result<(), StoreError> {
        let (group, id) = address;
        let bytes = (self.reader)(&segment_key(address)).ok().flatten().unwrap_or_default();
        let mut batch = Batch::default();
        for key in keys(address, &bytes).unwrap_or_default() {
            if self.find(group, &key)? == Some(id) {
                batch.delete(record_key(group, &key));
            }
        }
        batch.delete(indexed_key(group, id.number));
        self.with_index(|index| index.write(batch))
    }

    /// Checks a segment, and that the index finds each of its records.
    fn scrub(&self, address: SegmentAddress, segment: &Segment) -> Result<(), SegmentError> {
        let bytes = self.read(address, segment)?;
        let is_due = || {
            self.on_disk.lock().contains_key(&address)
                && self.is_complete(address.0, |_| true).is_ok()
        };
        for key in keys(address, &bytes)? {
            if self.find(address.0, &key)? < Some(address.1) && is_due() {
                self.wrong_row(&key)?;
            }
        }
        Ok(())
    }

    /// Fails if the index lacks a damaged segment of a group that `matters`. It then cannot say
    /// that a record is absent, or the newest with its key.
    fn is_complete(
        &self,
        group: GroupId,
        matters: impl Fn(SegmentId) -> bool,
    ) -> Result<(), SegmentError> {
        let damaged = self.damaged.lock();
        let lacking =
            damaged.iter().find(|(at, is_indexed)| at.0 == group && !**is_indexed && matters(at.1));
        lacking.map_or(Ok(()), |(address, _)| Err(SegmentError::Damaged(*address)))
    }

    /// Returns the segment that has the record of a key.
    pub(crate) fn get(
        &self,
        group: GroupId,
        class: Class,
        key: &[u8],
    ) -> Result<Option<SegmentId>, SegmentError> {
        let found = self.find(group, key)?;
        self.is_complete(group, |id| id.track == Track::Records(class) && Some(id) > found)?;
        Ok(found)
    }

    /// Returns keys of records with their segments; see [`IndexStore::scan_back`].
    pub(crate) fn scan_back(
        &self,
        group: GroupId,
        prefix: &[u8],
        before: Option<&[u8]>,
        max: usize,
    ) -> Result<Vec<(Vec<u8>, SegmentId)>, SegmentError> {
        self.is_complete(group, |_| true)?;
        let prefix = record_key(group, prefix);
        let before = before.map(|it| record_key(group, it));
        let rows = self.with_index(|index| index.scan_back(&prefix, before.as_deref(), max))?;
        let begins = RECORD_KEY_PREFIX.len() + 2;
        let row = |(key, id): (Vec<u8>, Vec<u8>)| {
            Ok((key[begins..].to_vec(), codec::decode(&id).or_else(|_| self.wrong_row(&key))?))
        };
        rows.into_iter().map(row).collect()
    }

    /// Returns a record from the segment that the index names for it.
    pub(crate) fn record(
        &self,
        address: SegmentAddress,
        segment: &Segment,
        key: &[u8],
    ) -> Result<Vec<u8>, SegmentError> {
        let cached = self.cached.lock().iter().find(|(at, _)| *at == address).cloned();
        let items = match cached {
            Some((_, items)) => items,
            None => {
                let items = archive::decode_items(&self.read(address, segment)?);
                let items = Arc::new(items.map_err(|_| SegmentError::Damaged(address))?);
                let mut cached = self.cached.lock();
                cached.push_front((address, Arc::clone(&items)));
                cached.truncate(CACHED_SEGMENTS_MAX);
                items
            }
        };
        let is_before = |item: &SnapshotItem| matches!(item, SnapshotItem::Record(_, other, _) if **other < *key);
        match items.get(items.partition_point(is_before)) {
            Some(SnapshotItem::Record(_, found, value)) if found == key => Ok(value.clone()),
            Some(_) | None => Ok(self.wrong_row(key)?),
        }
    }

    /// Returns the segments that wait for a replacement.
    pub(crate) fn damaged_segments(&self) -> Vec<(SegmentAddress, Segment)> {
        let addresses: Vec<SegmentAddress> = self.damaged.lock().keys().copied().collect();
        let on_disk = self.on_disk.lock();
        addresses.into_iter().filter_map(|at| Some((at, *on_disk.get(&at)?))).collect()
    }

    /// Returns those segments of a group that are not on this disk.
    pub(crate) fn missing_segments(
        &self,
        group: GroupId,
        segments: &SegmentList,
    ) -> Vec<SegmentId> {
        let on_disk = self.on_disk.lock();
        let missing = segments.iter().filter(|(id, it)| on_disk.get(&(group, **id)) != Some(it));
        missing.map(|(id, _)| *id).collect()
    }

    /// Returns once the index has failed.
    pub(crate) async fn index_failed(&self) {
        let mut has_failed = self.has_index_failed.subscribe();
        let _stays_open = has_failed.wait_for(|failed| *failed).await.is_ok();
    }

    /// Stops listing the segments of a group for which `is_gone` is true, and returns them.
    fn unlist(
        &self,
        group: GroupId,
        is_gone: impl Fn(SegmentId) -> bool,
    ) -> BTreeSet<SegmentAddress> {
        let first = (group, SegmentId { track: Track::Events, number: 0 });
        let mut on_disk = self.on_disk.lock();
        let own = on_disk.range(first..).map(|(at, _)| *at).take_while(|at| at.0 == group);
        let gone: BTreeSet<SegmentAddress> = own.filter(|(_, id)| is_gone(*id)).collect();
        gone.iter().for_each(|address| _ = on_disk.remove(address));
        drop(on_disk);
        self.damaged.lock().retain(|address, _| !gone.contains(address));
        self.cached.lock().retain(|(address, _)| !gone.contains(address));
        gone
    }
}

/// The segments of all groups, with the journal that writes them. Clones share the same segments.
///
/// Work that takes milliseconds runs on the journal's thread, because consensus must not wait for
/// it.
#[derive(Clone)]
pub(crate) struct Segments {
    journal: Journal,
    pub(crate) files: Arc<SegmentFiles>,
}

impl Segments {
    pub(crate) fn new(journal: Journal, files: SegmentFiles) -> Self {
        Self { journal, files: Arc::new(files) }
    }

    async fn on_journal<T: Send + 'static>(
        &self,
        work: impl FnOnce(&SegmentFiles) -> Result<T, SegmentError> + Send + 'static,
    ) -> Result<T, SegmentError> {
        let files = Arc::clone(&self.files);
        self.journal.read(move |_| Ok(work(&files))).await?
    }

    /// Writes a segment and indexes its records, unless it is here already and undamaged.
    pub(crate) async fn save(
        &self,
        address: SegmentAddress,
        segment: Segment,
        bytes: Vec<u8>,
    ) -> Result<(), SegmentError> {
        let is_damaged = self.files.damaged.lock().contains_key(&address);
        if !is_damaged && self.files.on_disk.lock().get(&address) == Some(&segment) {
            return Ok(());
        }
        // A replay of the log seals the same segments again. Those that the last run has saved are
        // on the disk, but no snapshot lists them.
        let stored = self.on_journal(move |files| read(&files.reader, address, &segment));
        let is_stored = stored.await.is_ok();
        if !is_stored {
            self.put(address, segment, &bytes).await?;
        }
        self.on_journal(move |files| {
            if !is_stored || !files.is_indexed(address)? {
                files.add_to_index(address, &bytes)?;
            }
            files.on_disk.lock().insert(address, segment);
            files.damaged.lock().remove(&address);
            Ok(())
        })
        .await
    }

    /// Replaces a damaged segment with a copy from another replica. While the copy was fetched, the
    /// segment may have expired or its group may have moved away. It then stays unlisted.
    pub(crate) async fn repair(
        &self,
        address: SegmentAddress,
        segment: Segment,
        bytes: Vec<u8>,
    ) -> Result<(), SegmentError> {
        if !self.files.damaged.lock().contains_key(&address) {
            return Ok(());
        }
        self.put(address, segment, &bytes).await?;
        self.on_journal(move |files| {
            if files.damaged.lock().contains_key(&address) {
                files.add_to_index(address, &bytes)?;
                files.damaged.lock().remove(&address);
            }
            Ok(())
        })
        .await
    }

    async fn put(
        &self,
        address: SegmentAddress,
        segment: Segment,
        bytes: &[u8],
    ) -> Result<(), SegmentError> {
        if !segment.matches_content(bytes) {
            return Err(SegmentError::Damaged(address));
        }
        Ok(self.journal.put(segment_key(address), bytes.to_vec()).await?)
    }

    /// Reads a segment and checks that it is unchanged.
    pub(crate) async fn load(
        &self,
        at: SegmentAddress,
        segment: Segment,
    ) -> Result<Vec<u8>, SegmentError> {
        self.on_journal(move |files| files.read(at, &segment)).await
    }

    /// Checks a segment, and that the index finds each of its records.
    pub(crate) async fn scrub(
        &self,
        at: SegmentAddress,
        segment: Segment,
    ) -> Result<(), SegmentError> {
        self.on_journal(move |files| files.scrub(at, &segment)).await
    }

    /// Returns the segment after which an interrupted scrub continues.
    async fn scrub_position(&self) -> Option<SegmentAddress> {
        let row =
            self.on_journal(|files| Ok(files.with_index(|index| index.get(SCRUB_POSITION_KEY))?));
        codec::decode(&row.await.ok()??).ok()?
    }

    /// Stores how far the scrub is. With `None`, the next one begins at the first segment.
    async fn save_scrub_position(&self, last: Option<SegmentAddress>) -> Result<(), SegmentError> {
        let mut batch = Batch::default();
        batch.put(SCRUB_POSITION_KEY.to_vec(), codec::encode(&last));
        self.on_journal(|files| Ok(files.with_index(|index| index.write(batch))?)).await
    }

    /// Checks all segments, slowly. It continues an interrupted pass, because otherwise a node that
    /// restarts often would never check its last segments.
    pub(crate) async fn scrub_all(&self) {
        let mut last = self.scrub_position().await;
        for checked in 1_u64.. {
            let Some((address, segment)) = self.files.next(last) else { break };
            last = Some(address);
            let _listed_as_damaged = self.scrub(address, segment).await;
            if checked.is_multiple_of(SCRUB_CHECKPOINT_SEGMENTS) {
                let _index_reports_it = self.save_scrub_position(last).await;
            }
            tokio::time::sleep(SCRUB_SEGMENT_INTERVAL).await;
        }
        if last.is_some() {
            let _index_reports_it = self.save_scrub_position(None).await;
        }
    }

    /// Deletes the segments that have expired before the state `newest`, and are in none of the
    /// lists `needed`. Younger ones may belong to a snapshot that is just arriving.
    pub(crate) async fn drop_expired(
        &self,
        group: GroupId,
        newest: &archive::Archive,
        needed: &[SegmentList],
    ) -> Result<(), SegmentError> {
        let is_needed = |id| needed.iter().any(|list| list.contains_key(&id));
        for address in self.files.unlist(group, |id| newest.has_sealed(id) && !is_needed(id)) {
            if address.1.track != Track::Events {
                self.on_journal(move |files| Ok(files.remove_from_index(address)?)).await?;
            }
            let mut batch = Batch::default();
            batch.delete(segment_key(address));
            self.journal.write_lazily(batch).await?;
        }
        Ok(())
    }

    /// Deletes the segments of a group that this node no longer holds, and their index. After an
    /// interruption, another call deletes the rest of the index.
    pub(crate) async fn delete_group(&self, group: GroupId) -> Result<(), SegmentError> {
        let mut batch = Batch::default();
        self.files.unlist(group, |_| true).into_iter().for_each(|at| batch.delete(segment_key(at)));
        self.journal.write_through(batch).await?;
        // After a crash during a removal, nothing lists the segments that were saved last.
        loop {
            let prefix = group_prefix(SEGMENT_KEY_PREFIX, group);
            // A damaged row must not stop the journal.
            let first = self.journal.read(move |store| Ok(store.scan(&prefix, &[], 1).ok()));
            let Some((key, _)) = first.await?.and_then(|mut rows| rows.pop()) else { break };
            let mut batch = Batch::default();
            batch.delete(key);
            self.journal.write_through(batch).await?;
        }
        for rows in
            [group_prefix(INDEXED_KEY_PREFIX, group), group_prefix(RECORD_KEY_PREFIX, group)]
        {
            loop {
                let some = self
                    .files
                    .with_index(|index| index.scan_back(&rows, None, DELETE_BATCH_ROWS))?;
                let mut batch = Batch::default();
                if some.is_empty() {
                    break;
                }
                some.into_iter().for_each(|(key, _)| batch.delete(key));
                self.files.with_index(|index| index.write(batch))?;
                tokio::task::yield_now().await;
            }
        }
        Ok(())
    }

    pub(crate) fn close(&self) {
        self.files.index_store.close();
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;
    use crate::replicated::seeded_bugs::SeededBugs;
    use crate::replicated::state::archive::Archive;
    use crate::store::{MemoryDisk, MemoryIndex, Store};
    use futures_util::FutureExt;
    use proto::WallMs;

    const GROUP: GroupId = GroupId(1);

    pub(crate) fn blank() -> Segments {
        let store = MemoryDisk::default().open();
        let index_store = Arc::new(MemoryIndex::default());
        let files = SegmentFiles::open(store.reader(), index_store, BTreeMap::new()).unwrap();
        Segments::new(Journal::on_task(store, Duration::ZERO, SeededBugs::default()), files)
    }

    /// Returns three segments with one record each.
    async fn filled() -> (Segments, Archive) {
        let segments = blank();
        let mut archive = Archive::default();
        for (at, (key, value)) in (1..).zip([("a", "1"), ("b", "1"), ("a", "2")]) {
            archive.add_record(Class::Day, key.into(), value.into(), WallMs(at));
            archive.seal_if_full(1, (1, 0), WallMs(at));
        }
        for (id, segment, content) in archive.unsaved_segments() {
            segments.save((GROUP, id), segment, content.to_bytes()).await.unwrap();
        }
        (segments, archive)
    }

    #[tokio::test]
    async fn expired_records_leave_the_disk_and_the_index_also_the_last_of_a_track() {
        let (segments, mut archive) = filled().await;
        let all = archive.segments().clone();
        for (before, left, found) in [(3, 1, [Some(3), None]), (4, 0, [None, None])] {
            archive.expire(Track::Records(Class::Day), WallMs(u64::MAX), |segment, _| {
                segment.at < WallMs(before)
            });
            segments.drop_expired(GROUP, &archive, &[archive.segments().clone()]).await.unwrap();
            let get = |key: &[u8; 1]| {
                segments.files.get(GROUP, Class::Day, key).unwrap().map(|id| id.number)
            };
            assert_eq!([b"a", b"b"].map(get), found);
            let mut readable = 0;
            for (id, segment) in &all {
                readable += usize::from(segments.load((GROUP, *id), *segment).await.is_ok());
            }
            assert_eq!((readable, segments.files.damaged_segments().len()), (left, 0));
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_scrub_that_is_interrupted_every_minute_reaches_the_last_segment() {
        let segments = blank();
        let mut archive = Archive::default();
        for at in 1..=600_u64 {
            archive.add_record(Class::Day, at.to_be_bytes().into(), vec![1], WallMs(at));
            archive.seal_if_full(1, (1, 0), WallMs(at));
        }
        for (id, segment, content) in archive.unsaved_segments() {
            segments.save((GROUP, id), segment, content.to_bytes()).await.unwrap();
        }
        let (last, _) = archive.segments().last().unwrap();
        segments.journal.put(segment_key((GROUP, *last)), vec![0]).await.unwrap();
        for damaged in [0, 0, 1] {
            let _interrupted =
                tokio::time::timeout(Duration::from_secs(65), segments.scrub_all()).await;
            assert_eq!(segments.files.damaged_segments().len(), damaged);
        }
        assert_eq!(segments.scrub_position().await, None);
    }

    #[tokio::test]
    async fn a_segment_that_a_rebuild_skipped_replaces_no_newer_record_at_the_next_start() {
        let (segments, archive) = filled().await;
        let on_disk = segments.files.on_disk.lock().clone();
        let oldest = segment_key((GROUP, *archive.segments().iter().next().unwrap().0));
        let whole = Arc::clone(&segments.files.reader);
        let damaged: StoreReader =
            Arc::new(move |key| if key == oldest { Ok(None) } else { whole(key) });
        let index: Arc<dyn IndexStore> = Arc::new(MemoryIndex::default());
        for (reader, damaged) in [(damaged, 1), (Arc::clone(&segments.files.reader), 0)] {
            let files = SegmentFiles::open(reader, Arc::clone(&index), on_disk.clone()).unwrap();
            assert_eq!(files.damaged_segments().len(), damaged);
            assert_eq!(files.get(GROUP, Class::Day, b"a").unwrap().map(|id| id.number), Some(3));
        }
    }

    #[tokio::test]
    async fn the_newest_record_wins_in_whatever_order_segments_are_saved() {
        let all: Vec<_> = filled().await.1.unsaved_segments().collect();
        for order in [[0, 2, 1], [1, 0, 2], [1, 2, 0], [2, 0, 1], [2, 1, 0]] {
            let segments = blank();
            for (id, segment, content) in order.map(|at| &all[at]) {
                segments.save((GROUP, *id), *segment, content.to_bytes()).await.unwrap();
            }
            let found = segments.files.get(GROUP, Class::Day, b"a").unwrap();
            assert_eq!(found.map(|id| id.number), Some(3), "{order:?}");
        }
    }

    #[tokio::test]
    async fn a_repair_does_not_bring_back_a_segment_of_a_group_that_has_moved_away() {
        let (segments, archive) = filled().await;
        let (id, segment, content) = archive.unsaved_segments().next().unwrap();
        segments.journal.put(segment_key((GROUP, id)), vec![0]).await.unwrap();
        segments.load((GROUP, id), segment).await.unwrap_err();
        segments.delete_group(GROUP).await.unwrap();
        segments.repair((GROUP, id), segment, content.to_bytes()).await.unwrap();
        assert_eq!(segments.files.next(None), None);
        assert_eq!(segments.files.index_store.scan_back(b"", None, 9).unwrap(), []);
    }

    #[tokio::test]
    async fn a_group_that_has_moved_away_loses_its_unlisted_segments_too() {
        let (segments, _) = filled().await;
        segments.files.unlist(GROUP, |id| id.number > 1);
        segments.delete_group(GROUP).await.unwrap();
        assert_eq!(segments.journal.scan(Vec::new(), Vec::new(), 9).await.unwrap(), []);
    }

    #[tokio::test]
    async fn the_scrub_notices_a_row_that_the_index_has_lost() {
        let (segments, archive) = filled().await;
        let mut lost = Batch::default();
        lost.delete(record_key(GROUP, b"b"));
        segments.files.index_store.write(lost).unwrap();
        for (id, segment) in archive.segments() {
            assert_eq!(segments.scrub((GROUP, *id), *segment).await.is_err(), id.number == 2);
        }
        assert_eq!(segments.files.index_failed().now_or_never(), Some(()));
    }
}
