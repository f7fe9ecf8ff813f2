//! A disk in memory that loses data like a real one: a crash may undo writes that were not synced.
//! It can also be slow, hang, and fail.

use super::{Batch, Pair, Store, StoreError, StoreReader, scan_from};
use parking_lot::{Mutex, MutexGuard};
use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::Arc;
use std::time::Duration;

/// How often a sync on a hanging disk checks again.
const POLL_INTERVAL: Duration = Duration::from_millis(5);

#[derive(Debug, Default)]
struct DiskState {
    synced: BTreeMap<Vec<u8>, Vec<u8>>,
    /// `synced` and every write since.
    seen: BTreeMap<Vec<u8>, Vec<u8>>,
    unsynced: Vec<Batch>,
    /// The number of writes in `synced`.
    writes: u64,
    /// True while a sync is in progress.
    syncing: bool,
    /// Counts how often the disk was opened or crashed. A store of an earlier session can no longer
    /// write.
    session: u64,
    syncs: u64,
    sync_delay: Duration,
    is_stalled: bool,
    fails: bool,
}

fn apply(batch: Batch, to: &mut BTreeMap<Vec<u8>, Vec<u8>>) {
    for (key, value) in batch.into_changes() {
        match value {
            Some(value) => to.insert(key, value),
            None => to.remove(&key),
        };
    }
}

/// The disk of one simulated machine. It survives the machine's crashes. Clones share the same
/// disk.
#[derive(Debug, Clone, Default)]
pub struct MemoryDisk(Arc<Mutex<DiskState>>);

impl MemoryDisk {
    /// Opens the disk. Only one store can be open, as with a file lock. Here the newest one wins,
    /// and earlier ones fail from then on.
    pub fn open(&self) -> MemoryStore {
        let mut state = self.0.lock();
        state.session += 1;
        MemoryStore { disk: self.clone(), session: state.session }
    }

    /// Simulates a crash of the machine. Of the writes that were not synced, the first `kept`
    /// survive and the rest are lost. The open store fails from then on.
    pub fn crash(&self, kept: usize) {
        let state = &mut *self.0.lock();
        state.session += 1;
        state.syncing = false;
        for batch in state.unsynced.drain(..).take(kept) {
            apply(batch, &mut state.synced);
            state.writes += 1;
        }
        state.seen = state.synced.clone();
    }

    /// Returns the value of a key that would survive a crash now.
    pub(crate) fn synced(&self, key: &[u8]) -> Option<Vec<u8>> {
        self.0.lock().synced.get(key).cloned()
    }

    /// Returns a separate disk with what would survive a crash now.
    pub fn after_crash(&self) -> Self {
        let DiskState { synced, writes, .. } = &*self.0.lock();
        let seen = synced.clone();
        let synced = synced.clone();
        let writes = *writes;
        Self(Arc::new(Mutex::new(DiskState { synced, seen, writes, ..DiskState::default() })))
    }

    /// Returns all rows, without disturbing the open store.
    pub fn rows(&self) -> Vec<Pair> {
        self.0.lock().seen.clone().into_iter().collect()
    }

    /// Flips a bit in the middle of each value whose key begins with `prefix`. Returns their
    /// number.
    pub fn damage(&self, prefix: &[u8]) -> usize {
        let DiskState { synced, seen, .. } = &mut *self.0.lock();
        let flip = |rows: &mut BTreeMap<Vec<u8>, Vec<u8>>| {
            let values = rows.iter_mut().filter(|(key, _)| key.starts_with(prefix));
            let middles = values.filter_map(|(_, value)| {
                let middle = value.len() / 2;
                value.get_mut(middle)
            });
            middles.map(|byte| *byte ^= 1).count()
        };
        flip(synced);
        flip(seen)
    }

    pub fn syncs(&self) -> u64 {
        self.0.lock().syncs
    }

    /// Returns the number of writes that a crash could undo now.
    pub fn unsynced_writes(&self) -> usize {
        self.0.lock().unsynced.len()
    }

    /// Returns true if a sync of these writes is in progress. Without one, no write was reported as
    /// durable.
    pub fn is_syncing(&self) -> bool {
        self.0.lock().syncing
    }

    /// Makes each sync take at least this long. Zero restores full speed.
    pub fn slow_down(&self, sync_takes: Duration) {
        self.0.lock().sync_delay = sync_takes;
    }

    /// Makes all syncs hang, including those in progress, until this is called with `false`.
    pub fn set_stalled(&self, stands_still: bool) {
        self.0.lock().is_stalled = stands_still;
    }

    /// Makes every sync fail. A failed sync leaves its writes as unsafe as before.
    pub fn fail(&self, fails: bool) {
        self.0.lock().fails = fails;
    }
}

/// An open [`MemoryDisk`].
#[derive(Debug)]
pub struct MemoryStore {
    disk: MemoryDisk,
    session: u64,
}

impl MemoryStore {
    fn disk_state(&self) -> Result<MutexGuard<'_, DiskState>, StoreError> {
        let state = self.disk.0.lock();
        if state.session == self.session { Ok(state) } else { Err(StoreError::Crashed) }
    }
}

impl Store for MemoryStore {
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, StoreError> {
        Ok(self.disk_state()?.seen.get(key).cloned())
    }

    fn scan(&self, prefix: &[u8], after: &[u8], max: usize) -> Result<Vec<Pair>, StoreError> {
        let state = self.disk_state()?;
        let from = state.seen.range::<[u8], _>((scan_from(prefix, after), Bound::Unbounded));
        Ok(from
            .take_while(|(key, _)| key.starts_with(prefix))
            .take(max)
            .map(|(key, value)| (key.clone(), value.clone()))
            .collect())
    }

    fn write(&mut self, batch: Batch) -> Result<(), StoreError> {
        let mut state = self.disk_state()?;
        apply(batch.clone(), &mut state.seen);
        state.unsynced.push(batch);
        Ok(())
    }

    fn sync(&mut self) -> Result<(), StoreError> {
        let state = &mut *self.disk_state()?;
        state.syncing = false;
        if state.fails {
            let source = std::io::Error::other("simulated: input/output error");
            return Err(StoreError::Io { doing: "sync the disk", source });
        }
        for batch in state.unsynced.drain(..) {
            apply(batch, &mut state.synced);
            state.writes += 1;
        }
        state.syncs += 1;
        Ok(())
    }

    fn writes(&self) -> u64 {
        let state = self.disk.0.lock();
        state.writes + state.unsynced.len() as u64
    }

    fn reader(&self) -> StoreReader {
        let same = Self { disk: self.disk.clone(), session: self.session };
        Arc::new(move |key| same.get(key))
    }

    fn remaining_sync_delay(&self, waited: Duration) -> Duration {
        let mut state = self.disk.0.lock();
        // A store that has crashed returns its error without a delay.
        let alive = state.session == self.session;
        state.syncing |= alive;
        let longer = state.sync_delay.saturating_sub(waited);
        if alive && state.is_stalled { longer.max(POLL_INTERVAL) } else { longer }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn write(store: &mut MemoryStore, key: &str) {
        let mut batch = Batch::default();
        batch.put(key.into(), key.into());
        store.write(batch).unwrap();
    }

    fn keys(disk: &MemoryDisk) -> Vec<Vec<u8>> {
        disk.open().scan(b"", b"", 9).unwrap().into_iter().map(|pair| pair.0).collect()
    }

    #[test]
    fn a_crash_keeps_what_was_synced_and_a_prefix_of_the_rest() {
        let disk = MemoryDisk::default();
        let mut store = disk.open();
        write(&mut store, "a");
        store.sync().unwrap();
        for key in ["b", "c", "d"] {
            write(&mut store, key);
        }
        assert_eq!(store.scan(b"", b"", 9).unwrap().len(), 4, "reads include unsynced writes");
        assert_eq!((disk.unsynced_writes(), disk.is_syncing()), (3, false));
        assert!(store.remaining_sync_delay(Duration::ZERO).is_zero() && disk.is_syncing());

        disk.crash(1);
        assert!(!disk.is_syncing());
        assert!(matches!(store.sync(), Err(StoreError::Crashed)), "a crashed store cannot write");
        assert_eq!(keys(&disk), [b"a", b"b"]);
    }

    #[test]
    fn a_failed_sync_makes_nothing_safe() {
        let disk = MemoryDisk::default();
        let mut store = disk.open();
        write(&mut store, "a");
        disk.fail(true);
        assert!(matches!(store.sync(), Err(StoreError::Io { .. })));
        disk.fail(false);
        disk.crash(0);
        assert_eq!(keys(&disk), [b""; 0]);
    }

    #[test]
    fn a_slow_disk_says_how_long_and_one_that_stands_still_never_ends() {
        let disk = MemoryDisk::default();
        let ms = Duration::from_millis;
        let store = disk.open();
        assert_eq!(store.remaining_sync_delay(ms(0)), ms(0));
        disk.slow_down(ms(30));
        assert_eq!(
            (store.remaining_sync_delay(ms(10)), store.remaining_sync_delay(ms(30))),
            (ms(20), ms(0))
        );
        disk.set_stalled(true);
        assert_eq!(store.remaining_sync_delay(ms(30)), POLL_INTERVAL);
        disk.crash(0);
        disk.slow_down(ms(0));
        assert_eq!(store.remaining_sync_delay(ms(0)), ms(0));
    }
}
