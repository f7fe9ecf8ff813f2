//! An index that can be rebuilt from data that is synced elsewhere. Losing it costs time, never
//! data. So no caller waits for its syncs, and a damaged index is deleted.

use super::{Batch, Pair, StoreError};
use parking_lot::{Mutex, RwLock};
use std::collections::BTreeMap;
use std::fmt;
use std::fs::{File, TryLockError};
use std::ops::Bound;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::{Path, PathBuf};
use std::time::Duration;

/// sled's page cache, in bytes. The default is 1 GiB; the rides of the last hours fit into this.
const CACHE_BYTES: u64 = 32 << 20;
/// How often writes reach the disk, in milliseconds. What a killed process had not written is
/// indexed again at the next start.
const FLUSH_INTERVAL_MS: u64 = 1_000;

/// The file that sled locks.
const LOCKED_FILE: &str = "db";
/// How often and at which interval the lock is tried: for five seconds.
const LOCK_TRIES_MAX: usize = 500;
const LOCK_RETRY_DELAY: Duration = Duration::from_millis(10);
/// The file that marks an index as damaged.
const DAMAGED_MARKER_FILE: &str = "damaged";

/// An ordered map of bytes that many threads may read and write at once.
pub trait IndexStore: Send + Sync + fmt::Debug + 'static {
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, StoreError>;

    /// Returns at most `max` pairs, greatest key first. The keys begin with `prefix` and are less
    /// than `before`, if there is one.
    fn scan_back(
        &self,
        prefix: &[u8],
        before: Option<&[u8]>,
        max: usize,
    ) -> Result<Vec<Pair>, StoreError>;

    /// Applies a batch, all or nothing. If the process is killed, the last batches may be lost.
    fn write(&self, batch: Batch) -> Result<(), StoreError>;

    /// Marks the index as damaged, so that it is empty when it is opened again.
    fn discard(&self) {}

    /// Closes the files, so that they can be opened again. Later calls return an error.
    fn close(&self);
}

/// Returns the end of a backward scan: `before`, or the first key after all that begin with
/// `prefix`.
pub(crate) fn scan_back_to(prefix: &[u8], before: Option<&[u8]>) -> Bound<Vec<u8>> {
    if let Some(before) = before {
        return Bound::Excluded(before.to_vec());
    }
    let mut end = prefix.to_vec();
    while let Some(last) = end.pop() {
        if last < u8::MAX {
            end.push(last + 1);
            return Bound::Excluded(end);
        }
    }
    Bound::Unbounded
}

/// An index in a directory, stored with sled.
pub struct SledIndex {
    db: RwLock<Option<sled::Db>>,
    directory: PathBuf,
}

impl fmt::Debug for SledIndex {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("SledIndex")
    }
}

impl SledIndex {
    /// Opens a directory, or creates it. Deletes its content first if it cannot be opened.
    pub fn open(directory: &Path) -> Result<Self, StoreError> {
        Self::open_with(directory, CACHE_BYTES)
    }

    /// Opens a directory like [`open`](Self::open), with a cache of another size in bytes.
    pub fn open_with(directory: &Path, cache_bytes: u64) -> Result<Self, StoreError> {
        let open = || -> Result<sled::Db, StoreError> {
            let config = sled::Config::new().path(directory).cache_capacity(cache_bytes);
            Ok(config.flush_every_ms(Some(FLUSH_INTERVAL_MS)).open()?)
        };
        wait_until_unlocked(directory)?;
        // sled panics over some damage that it could report.
        let is_sound = !directory.join(DAMAGED_MARKER_FILE).exists();
        let db = match is_sound.then(|| catch_unwind(AssertUnwindSafe(open))) {
            Some(Ok(Ok(db))) => db,
            Some(Ok(Err(_)) | Err(_)) | None => {
                tracing::warn!(
                    directory = %directory.display(),
                    "index is corrupt, rebuilding it"
                );
                std::fs::remove_dir_all(directory)
                    .map_err(|source| StoreError::Io { doing: "remove a damaged index", source })?;
                open()?
            }
        };
        Ok(Self { db: RwLock::new(Some(db)), directory: directory.to_owned() })
    }

    fn with_db<T>(
        &self,
        request: impl FnOnce(&sled::Db) -> Result<T, StoreError>,
    ) -> Result<T, StoreError> {
        let db = self.db.read();
        let db = db.as_ref().ok_or(StoreError::Closed)?;
        catch_unwind(AssertUnwindSafe(|| request(db)))
            .unwrap_or_else(|_| Err(StoreError::Corrupt { what: "a page", key: Vec::new() }))
    }
}

impl IndexStore for SledIndex {
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, StoreError> {
        self.with_db(|db| Ok(db.get(key)?.map(|value| value.to_vec())))
    }

    fn scan_back(
        &self,
        prefix: &[u8],
        before: Option<&[u8]>,
        max: usize,
    ) -> Result<Vec<Pair>, StoreError> {
        let to = scan_back_to(prefix, before);
        self.with_db(|db| {
            let range = db.range((Bound::Included(prefix.to_vec()), to)).rev().take(max);
            let pairs = range.map(|pair| pair.map(|(key, value)| (key.to_vec(), value.to_vec())));
            Ok(pairs.collect::<Result<_, _>>()?)
        })
    }

    fn write(&self, batch: Batch) -> Result<(), StoreError> {
        let mut changes = sled::Batch::default();
        let mut rows = 0;
        for (key, value) in batch.into_changes() {
            rows += 1;
            match value {
                Some(value) => changes.insert(key, value),
                None => changes.remove(key),
            }
        }
        self.with_db(|db| {
            db.apply_batch(changes)?;
            reclaim_retired_pages(rows);
            Ok(())
        })
    }

    fn discard(&self) {
        let marked = std::fs::write(self.directory.join(DAMAGED_MARKER_FILE), "")
            .and_then(|()| File::open(&self.directory)?.sync_all());
        if let Err(error) = marked {
            let directory = self.directory.display();
            tracing::error!(%directory, %error, "failed to mark index as corrupt, delete its directory");
        }
    }

    fn close(&self) {
        self.db.write().take();
    }
}

/// Waits for the lock on an index. sled's threads keep it for a moment after the index was closed,
/// and sled would then fail as it does for damage.
fn wait_until_unlocked(directory: &Path) -> Result<(), StoreError> {
    let Ok(file) = File::open(directory.join(LOCKED_FILE)) else { return Ok(()) };
    for _ in 0..LOCK_TRIES_MAX {
        match file.try_lock() {
            Err(TryLockError::WouldBlock) => std::thread::sleep(LOCK_RETRY_DELAY),
            Ok(()) | Err(TryLockError::Error(_)) => return Ok(()),
        }
    }
    Err(StoreError::Io { doing: "lock an index", source: TryLockError::WouldBlock.into() })
}

/// Frees the pages that a batch with this many rows has replaced or evicted.
///
/// sled uses epoch-based reclamation, which frees a bounded amount for each call of sled. A batch
/// is only one call, but retires pages for each row. So consecutive batches would pile up garbage
/// without limit: 13 GB in a rebuild for two million rides.
fn reclaim_retired_pages(rows: usize) {
    for _ in 0..rows {
        crossbeam_epoch::pin().flush();
    }
}

/// An index in memory, for simulations. It is lost at every restart and then rebuilt.
#[derive(Debug, Default)]
pub struct MemoryIndex(Mutex<BTreeMap<Vec<u8>, Vec<u8>>>);

impl IndexStore for MemoryIndex {
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, StoreError> {
        Ok(self.0.lock().get(key).cloned())
    }

    fn scan_back(
        &self,
        prefix: &[u8],
        before: Option<&[u8]>,
        max: usize,
    ) -> Result<Vec<Pair>, StoreError> {
        let to = scan_back_to(prefix, before);
        let map = self.0.lock();
        let range = map.range((Bound::Included(prefix.to_vec()), to)).rev().take(max);
        Ok(range.map(|(key, value)| (key.clone(), value.clone())).collect())
    }

    fn write(&self, batch: Batch) -> Result<(), StoreError> {
        let mut map = self.0.lock();
        for (key, value) in batch.into_changes() {
            match value {
                Some(value) => map.insert(key, value),
                None => map.remove(&key),
            };
        }
        Ok(())
    }

    fn close(&self) {}
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::Arc;

    fn filled(index_store: &impl IndexStore) {
        let mut batch = Batch::default();
        for key in [&b"a\xff"[..], b"b1", b"b2", b"b3", b"b\xff\xff", b"c"] {
            batch.put(key.into(), key.into());
        }
        batch.delete(b"b2".into());
        index_store.write(batch).unwrap();
    }

    #[test]
    fn an_index_that_is_still_locked_is_awaited_and_not_deleted() {
        let directory = tempfile::tempdir().unwrap();
        let first = SledIndex::open(directory.path()).unwrap();
        filled(&first);
        let second = std::thread::scope(|threads| {
            let second = threads.spawn(|| SledIndex::open(directory.path()));
            std::thread::sleep(10 * LOCK_RETRY_DELAY);
            first.close();
            second.join().unwrap().unwrap()
        });
        assert_eq!(second.get(b"c").unwrap(), Some(b"c".to_vec()));
    }

    fn keys(
        index_store: &impl IndexStore,
        prefix: &[u8],
        before: Option<&[u8]>,
        max: usize,
    ) -> Vec<Vec<u8>> {
        index_store.scan_back(prefix, before, max).unwrap().into_iter().map(|pair| pair.0).collect()
    }

    fn check(index_store: &impl IndexStore) {
        assert_eq!(keys(index_store, b"b", None, 9), [&b"b\xff\xff"[..], b"b3", b"b1"]);
        assert_eq!(keys(index_store, b"b", Some(b"b3"), 9), [b"b1"]);
        assert_eq!(keys(index_store, b"b", None, 1), [b"b\xff\xff"]);
        assert_eq!(
            keys(index_store, b"b\xff", None, 9),
            [b"b\xff\xff"],
            "0xff is the greatest byte"
        );
        assert_eq!(index_store.get(b"b2").unwrap(), None);
        assert_eq!(index_store.get(b"b3").unwrap(), Some(b"b3".to_vec()));
    }

    #[test]
    fn both_kinds_scan_backwards_within_a_prefix() {
        let memory = MemoryIndex::default();
        filled(&memory);
        check(&memory);
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("pages");
        let index_store = SledIndex::open(&path).unwrap();
        filled(&index_store);
        check(&index_store);
        index_store.close();
        assert!(matches!(index_store.get(b"b1"), Err(StoreError::Closed)));
        check(&SledIndex::open(&path).unwrap());
    }

    #[test]
    fn a_batch_frees_garbage_in_proportion_to_its_rows() {
        let directory = tempfile::tempdir().unwrap();
        let index_store = SledIndex::open(directory.path()).unwrap();
        let leaves_no_garbage = || {
            // Stands for the pages that a batch retires in an index much larger than its cache.
            let page = Arc::new(());
            let guard = crossbeam_epoch::pin();
            let mut batch = Batch::default();
            for row in 0..500_u16 {
                batch.put(row.to_be_bytes().into(), Vec::new());
                for retired in std::iter::repeat_n(Arc::clone(&page), 50) {
                    guard.defer(|| drop(retired));
                }
            }
            drop(guard);
            index_store.write(batch).unwrap();
            Arc::strong_count(&page) == 1
        };
        // While another thread is pinned, the garbage waits for a later batch.
        assert!((0..200).any(|_| leaves_no_garbage()));
    }

    #[test]
    fn damaged_pages_are_thrown_away() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("pages");
        let index_store = SledIndex::open(&path).unwrap();
        filled(&index_store);
        index_store.close();
        std::fs::write(path.join("conf"), b"what is this").unwrap();
        let index_store = SledIndex::open(&path).unwrap();
        assert_eq!(index_store.get(b"b1").unwrap(), None);
        filled(&index_store);
        index_store.discard();
        index_store.close();
        assert_eq!(SledIndex::open(&path).unwrap().get(b"b1").unwrap(), None);
    }
}
