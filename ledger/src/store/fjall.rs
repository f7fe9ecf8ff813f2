//! Stores a log on disk with fjall: in a journal that each sync appends to, and in sorted tables
//! that are written in the background.
//!
//! [`write`](Store::write) appends to the journal and to a table in memory. [`sync`](Store::sync)
//! is one `fdatasync` of the journal. When the table in memory is full, a worker writes it to disk,
//! and syncs it before its journal is removed.
//!
//! # Damage
//!
//! Tables are checked by checksum when they are read, and journals before they are opened; see
//! [`torn_write`](super::torn_write). That does not reveal a missing file, or a damaged sequence
//! number, which has no checksum. So each write gets a number that is stored in three places, and a
//! store with a missing number is refused.
//! * The last number is in a small file beside the pages. This reveals a missing end.
//! * For the last [`WRITE_MARKERS`] batches, each number has its own row, written with its batch.
//!   This reveals a missing middle. Two tables in memory hold everything that is only in journals,
//!   and a batch with one entry takes over 200 bytes there.
//! * The last number is also in a row that each batch overwrites. This reveals a batch whose
//!   damaged sequence number is higher than those of later batches.

use super::directory::{
    Directory, DirectoryError, StoreSummary, catch_panic, io_error, sync_directory,
};
use super::identity::DiskId;
use super::torn_write::{WriteStamp, drop_torn_write};
use super::{Batch, Pair, Store, StoreError, StoreReader, scan_from};
use crate::store::last_synced::LastSynced;
use fjall::{Database, Keyspace, KeyspaceCreateOptions, KvSeparationOptions, PersistMode};
use std::collections::BTreeMap;
use std::ops::Bound;
use std::path::Path;
use std::sync::Arc;
use std::{fmt, fs};

/// Cached blocks, in bytes. A log is read only at the start and for a follower that lags, in order.
const CACHE_BYTES: u64 = 2 << 20;
/// The table in memory, in bytes. A larger one saves writes and costs memory. With 16 MiB, a burst
/// of 1,024 commands was a third faster, and the process used half as much memory again.
const MEMTABLE_BYTES: u64 = 8 << 20;
/// The size of all journals, in bytes. fjall accepts 64 MiB or more, and starts a new journal after
/// that much.
const JOURNALS_BYTES: u64 = 128 << 20;
/// One worker writes tables while the other merges them.
const WORKER_THREADS: usize = 2;
/// Open tables. A log of 100 MiB has a dozen.
const OPEN_FILES: usize = 64;
/// Values of this size or larger are stored outside the tables, so that merges do not copy them.
/// Parts of snapshots are larger, log entries are not.
const BLOB_THRESHOLD_BYTES: u32 = 16 << 10;
/// Size of a file with such values, in bytes. Files are copied as a whole to free space.
const BLOB_FILE_BYTES: u64 = 16 << 20;

/// fjall's directory inside the ledger's directory, and its name until it is complete.
const PAGES_DIR: &str = "pages";
const TEMP_DIR: &str = "pages.draft";
/// The file in it that fjall writes last.
const CREATED_MARKER_FILE: &str = "version";
/// The only keyspace.
const KEYSPACE: &str = "rows";

/// First byte of this module's own keys, and of the caller's keys.
const INTERNAL_PREFIX: u8 = 0;
const USER_PREFIX: u8 = 1;
/// The identity, also stored inside the pages.
const OWNER_KEY: &[u8] = &[INTERNAL_PREFIX, b'i'];
/// Prefix of the rows with the numbers of single writes.
const WRITE_MARKER_PREFIX: &[u8] = &[INTERNAL_PREFIX, b'm'];
/// How many writes keep their own row, by the last bits of their number.
const WRITE_MARKERS: u64 = 1 << 16;

/// A directory with log pages that belongs to one node.
///
/// Synced writes survive a killed process and a power cut, if the disk syncs reliably. Pages that
/// have lost some of them are refused.
pub struct LogStore {
    /// Readers have weak references, so that they do not keep the files open.
    rows: Arc<Keyspace>,
    pages: Database,
    /// The number of the last write, and of the last one that is synced.
    writes: u64,
    synced: u64,
    last_synced: LastSynced,
    /// Last, so that the directory is unlocked after the pages are closed.
    directory: Directory,
}

impl fmt::Debug for LogStore {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { directory, writes, .. } = self;
        f.debug_struct("LogStore").field("directory", directory).field("writes", writes).finish()
    }
}

impl LogStore {
    /// Opens a node's directory. Creates it if there is none.
    pub fn open(directory: &Path, identity: DiskId) -> Result<Self, DirectoryError> {
        Self::open_sized(directory, identity, MEMTABLE_BYTES)
    }

    pub(crate) fn open_sized(
        directory: &Path,
        identity: DiskId,
        memtable_bytes: u64,
    ) -> Result<Self, DirectoryError> {
        let mut directory = Directory::lock(directory, identity)?;
        let path = directory.path().join(PAGES_DIR);
        if !path.exists() && !directory.has_identity_file() {
            create_pages(&directory, memtable_bytes)?;
        }
        if !path.join(CREATED_MARKER_FILE).exists() {
            let named = directory.has_identity_file();
            return Err(if named { DirectoryError::NoPages } else { DirectoryError::NoIdentity });
        }
        if directory.has_identity_file() {
            drop_torn_write(directory.path(), &path)?;
        }
        let (pages, rows, mark, writes) = catch_panic(|| {
            let (pages, rows) = open_pages(&path, memtable_bytes)?;
            let mark = rows.get(OWNER_KEY).map_err(StoreError::from)?.map(|mark| mark.to_vec());
            let writes = last_write(&rows)?;
            Ok((pages, rows, mark, writes))
        })?;
        // A crash came before the identity file was written, and the next start has drawn another
        // id. Nothing relies on these pages.
        if !directory.has_identity_file() && writes == 1 && mark != Some(directory.owner_marker()) {
            drop((rows, pages));
            let at = directory.path().to_owned();
            fs::rename(&path, at.join(TEMP_DIR)).map_err(io_error("set unused pages aside"))?;
            drop(directory);
            return Self::open_sized(&at, identity, memtable_bytes);
        }
        let witness = directory.verify_pages(StoreSummary { mark, writes })?;
        if !directory.has_identity_file() {
            directory.name(identity)?;
        }
        let rows = Arc::new(rows);
        let mut store = Self { rows, pages, writes, synced: 0, last_synced: witness, directory };
        // A killed process leaves writes that only the page cache has. The caller takes all that it
        // reads for durable.
        store.sync()?;
        Ok(store)
    }
}

/// Creates the pages together with their first write, so that they exist completely or not at all.
/// The identity file is written later. So a draft that a crash left behind contains nothing of
/// value.
fn create_pages(directory: &Directory, memtable_bytes: u64) -> Result<(), DirectoryError> {
    let draft = directory.path().join(TEMP_DIR);
    if draft.exists() {
        fs::remove_dir_all(&draft).map_err(io_error("remove an unfinished data directory"))?;
    }
    let (pages, rows) = open_pages(&draft, memtable_bytes)?;
    let mut first = BTreeMap::new();
    first.insert(OWNER_KEY.to_vec(), Some(directory.owner_marker()));
    write(&pages, &rows, first, WriteStamp { number: 1, synced: 0 })?;
    pages.persist(PersistMode::SyncAll).map_err(StoreError::from)?;
    sync_directory(&draft)?;
    drop((rows, pages)); // the database would keep using the old path
    fs::rename(&draft, directory.path().join(PAGES_DIR)).map_err(io_error("rename the pages"))?;
    Ok(sync_directory(directory.path())?)
}

fn open_pages(path: &Path, memtable_bytes: u64) -> Result<(Database, Keyspace), StoreError> {
    let pages = Database::builder(path)
        .cache_size(CACHE_BYTES)
        .max_cached_files(Some(OPEN_FILES))
        .max_journaling_size(JOURNALS_BYTES)
        .worker_threads(WORKER_THREADS)
        .manual_journal_persist(true) // the ledger decides when to sync
        .open()?;
    let separate = KvSeparationOptions::default()
        .separation_threshold(BLOB_THRESHOLD_BYTES)
        .file_target_size(BLOB_FILE_BYTES);
    let options = || {
        KeyspaceCreateOptions::default()
            .max_memtable_size(memtable_bytes)
            .filter_policy(fjall::config::FilterPolicy::disabled()) // no lookups of missing keys
            .with_kv_separation(Some(separate))
    };
    let rows = pages.keyspace(KEYSPACE, options)?;
    Ok((pages, rows))
}

/// Writes one batch with its stamp. All changes of an fjall batch have one sequence number, so
/// each key may occur only once.
fn write(
    pages: &Database,
    rows: &Keyspace,
    changes: BTreeMap<Vec<u8>, Option<Vec<u8>>>,
    stamp: WriteStamp,
) -> Result<(), StoreError> {
    let mut batch = pages.batch();
    for (key, value) in changes {
        match value {
            Some(value) => batch.insert(rows, key, value),
            None => batch.remove(rows, key),
        }
    }
    batch.insert(rows, WriteStamp::KEY, stamp.to_bytes());
    batch.insert(rows, mark_key(stamp.number), stamp.number.to_be_bytes());
    Ok(batch.commit()?)
}

fn mark_key(number: u64) -> Vec<u8> {
    let slot = number % WRITE_MARKERS;
    [WRITE_MARKER_PREFIX, &slot.to_be_bytes()].concat()
}

fn parse_number(key: &[u8], value: &[u8]) -> Result<u64, StoreError> {
    let bad = |_| StoreError::Corrupt { what: "a write's number", key: key.to_vec() };
    value.try_into().map(u64::from_be_bytes).map_err(bad)
}

/// Returns the number of the last write, or an error if a number before it is missing.
fn last_write(rows: &Keyspace) -> Result<u64, DirectoryError> {
    let mut numbers = Vec::new();
    for row in rows.prefix(WRITE_MARKER_PREFIX) {
        let (key, value) = row.into_inner().map_err(StoreError::from)?;
        let number = parse_number(&key, &value)?;
        if *key != *mark_key(number) {
            return Err(StoreError::Corrupt { what: "a write's mark", key: key.to_vec() }.into());
        }
        numbers.push(number);
    }
    let last = check_contiguous(numbers)?;
    let newest = rows.get(WriteStamp::KEY).map_err(StoreError::from)?;
    let newest = newest.and_then(|value| WriteStamp::from_bytes(&value)).map_or(0, |it| it.number);
    if newest == last {
        Ok(last)
    } else {
        Err(DirectoryError::Damaged(format!("the last write is {last}, not {newest}")))
    }
}

/// Returns the last number, or an error if one of the [`WRITE_MARKERS`] numbers up to it is
/// missing.
fn check_contiguous(mut numbers: Vec<u64>) -> Result<u64, DirectoryError> {
    numbers.sort_unstable();
    let last = numbers.last().copied().unwrap_or(0);
    for (next, number) in (last.saturating_sub(WRITE_MARKERS) + 1..).zip(numbers) {
        if number != next {
            // A number that is too small is an old one, which its successor in the same row should
            // have replaced.
            let missing = if number > next { next } else { number + WRITE_MARKERS };
            return Err(DirectoryError::LostBetween { missing, last });
        }
    }
    Ok(last)
}

fn user_key(key: &[u8]) -> Vec<u8> {
    [&[USER_PREFIX], key].concat()
}

impl Store for LogStore {
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, StoreError> {
        Ok(self.rows.get(user_key(key))?.map(|value| value.to_vec()))
    }

    fn scan(&self, prefix: &[u8], after: &[u8], max: usize) -> Result<Vec<Pair>, StoreError> {
        let from = scan_from(prefix, after).map(user_key);
        let mut pairs = Vec::new();
        if max == 0 {
            return Ok(pairs);
        }
        for row in self.rows.range::<Vec<u8>, _>((from, Bound::Unbounded)) {
            let (key, value) = row.into_inner()?;
            let Some(key) = key.strip_prefix(&[USER_PREFIX]).filter(|key| key.starts_with(prefix))
            else {
                break;
            };
            pairs.push((key.to_vec(), value.to_vec()));
            if pairs.len() == max {
                break;
            }
        }
        Ok(pairs)
    }

    fn write(&mut self, batch: Batch) -> Result<(), StoreError> {
        let changes = batch.into_changes().map(|(key, value)| (user_key(&key), value)).collect();
        self.writes += 1;
        let stamp = WriteStamp { number: self.writes, synced: self.synced };
        write(&self.pages, &self.rows, changes, stamp)
    }

    fn sync(&mut self) -> Result<(), StoreError> {
        self.pages.persist(PersistMode::SyncData)?;
        self.synced = self.writes;
        self.last_synced.record(self.synced)
    }

    fn writes(&self) -> u64 {
        self.writes
    }

    fn reader(&self) -> StoreReader {
        let rows = Arc::downgrade(&self.rows);
        Arc::new(move |key| {
            let rows = rows.upgrade().ok_or(StoreError::Closed)?;
            Ok(rows.get(user_key(key))?.map(|value| value.to_vec()))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_missing_number_is_noticed_wherever_it_is() {
        assert_eq!(check_contiguous(Vec::new()).unwrap(), 0);
        for last in
            [1, 2, 9, WRITE_MARKERS - 1, WRITE_MARKERS, WRITE_MARKERS + 1, 5 * WRITE_MARKERS / 2]
        {
            let first = last.saturating_sub(WRITE_MARKERS) + 1;
            let whole: Vec<u64> = (first..=last).rev().collect();
            assert_eq!(check_contiguous(whole.clone()).unwrap(), last);
            for gone in [first, (first + last) / 2, last - 1] {
                if gone < first || gone == last {
                    continue;
                }
                // Where a row was not overwritten, the number before it remains.
                let older = gone.checked_sub(WRITE_MARKERS).filter(|older| *older > 0);
                let mut broken: Vec<u64> = whole.iter().copied().filter(|n| *n != gone).collect();
                broken.extend(older);
                let refused = check_contiguous(broken);
                let Err(DirectoryError::LostBetween { missing, .. }) = refused else {
                    panic!("{gone} of {last}: {refused:?}");
                };
                assert_eq!(missing, gone);
            }
        }
    }
}
