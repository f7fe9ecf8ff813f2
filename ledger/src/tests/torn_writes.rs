//! Simulates power cuts on real files: some unsynced sectors are lost, while others reach the disk.

use super::log_store::{all, copy, entry, entry_key, files, is_journal, put};
use crate::DiskId;
use crate::store::{DirectoryError, LogStore, Pair, Store};
use std::fs;
use std::ops::Range;
use std::path::{Path, PathBuf};
use tempfile::TempDir;

const SECTOR_BYTES: usize = 512;

fn open(directory: &Path) -> Result<LogStore, DirectoryError> {
    LogStore::open(directory, DiskId(1))
}

fn journal_in(directory: &Path) -> PathBuf {
    files(directory).into_iter().find(|file| is_journal(file)).unwrap()
}

/// A store at the moment of a power cut, before the disk has lost anything.
struct PowerCut {
    directory: TempDir,
    /// The journal's length and the store's rows after each write. Index 0 describes the empty
    /// store.
    states: Vec<(usize, Vec<Pair>)>,
}

impl PowerCut {
    /// Writes values of these lengths, and syncs after each of the first `synced` writes. Then
    /// resets the marker file that records the last sync, as if its updates had never left the page
    /// cache.
    fn after(lengths: &[usize], synced: usize) -> Self {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path();
        drop(open(path).unwrap());
        let mut store = open(path).unwrap(); // removes the journal's padding
        let marker = fs::read(path.join("synced")).unwrap();
        let journal_len = || fs::read(journal_in(path)).unwrap().len();
        let mut states = vec![(journal_len(), Vec::new())];
        for (n, length) in (1..).zip(lengths) {
            let value: Vec<u8> = entry(n).into_iter().cycle().take(*length).collect();
            put(&mut store, &entry_key(1, n), &value);
            if states.len() <= synced {
                store.sync().unwrap();
            }
            states.push((journal_len(), all(&store).unwrap()));
        }
        drop(store);
        fs::write(path.join("synced"), marker).unwrap();
        Self { directory, states }
    }

    fn journal_len(&self) -> usize {
        fs::read(journal_in(self.directory.path())).unwrap().len()
    }

    /// Returns a copy of the store in which these bytes of the journal are zeroed.
    fn copy_with_zeroed(&self, bytes: Range<usize>) -> TempDir {
        let torn = tempfile::tempdir().unwrap();
        copy(self.directory.path(), torn.path());
        let journal = journal_in(torn.path());
        let mut content = fs::read(&journal).unwrap();
        content.resize(content.len().max(bytes.end), 0);
        content[bytes].fill(0);
        fs::write(journal, content).unwrap();
        torn
    }
}

/// Splits a range of bytes at sector boundaries.
fn sectors(Range { start, end }: Range<usize>) -> impl Iterator<Item = Range<usize>> {
    let numbers = start / SECTOR_BYTES..end.div_ceil(SECTOR_BYTES);
    numbers.map(move |n| start.max(n * SECTOR_BYTES)..end.min((n + 1) * SECTOR_BYTES))
}

#[test]
fn synced_writes_survive_the_loss_of_any_unsynced_sector() {
    const SYNCED: usize = 2;
    // The power cut interrupts a sync of four writes: two small ones, a document of 11 KB, and a
    // log entry.
    let cut = PowerCut::after(&[300, 2_000, 40, 700, 11_000, 200], SYNCED);
    for lost in sectors(cut.states[SYNCED].0..cut.journal_len()) {
        let torn = cut.copy_with_zeroed(lost.clone());
        let mut store = open(torn.path()).unwrap_or_else(|error| panic!("{lost:?}: {error}"));
        let mut rows = all(&store).unwrap();
        assert!(cut.states[SYNCED..].iter().any(|(_, state)| *state == rows), "{lost:?}");
        let is_end = lost.end == cut.journal_len();
        assert!(is_end || torn.path().join("torn-write").exists(), "{lost:?}");

        // Batches that the recovery has dropped must not reappear after a further write.
        put(&mut store, b"z", b"next");
        store.sync().unwrap();
        drop(store);
        rows.push((b"z".to_vec(), b"next".to_vec()));
        assert_eq!(all(&open(torn.path()).unwrap()).unwrap(), rows, "{lost:?}");
    }
}

#[test]
fn a_store_that_lost_a_synced_sector_refuses_to_open_and_changes_no_file() {
    // Each batch records how many earlier writes were synced. So after three synced values, one
    // more write puts that count on disk. The count is 4, because a new store writes once itself.
    let cut = PowerCut::after(&[300, 5_000, 2_000, 1_000], 3);
    for lost in sectors(0..cut.states[3].0) {
        let damaged = cut.copy_with_zeroed(lost.clone());
        let contents =
            || files(damaged.path()).iter().map(|it| fs::read(it).unwrap()).collect::<Vec<_>>();
        let before = contents();
        let refused = open(damaged.path());
        assert!(
            matches!(refused, Err(DirectoryError::LostWrites { synced: 4, .. })),
            "{lost:?}: {refused:?}"
        );
        assert!(contents() == before, "{lost:?}");
    }
}

/// A known limitation, listed in `docs/explanation/limits.md`. The marker is the file that records
/// the last sync.
#[test]
fn damage_to_the_last_sync_is_noticed_only_if_the_marker_has_reached_the_disk() {
    let cut = PowerCut::after(&[300, 5_000], 2);
    let middle = cut.journal_len() - 2_000..cut.journal_len() - 1_500;
    assert_eq!(
        all(&open(cut.copy_with_zeroed(middle.clone()).path()).unwrap()).unwrap(),
        cut.states[1].1
    );

    drop(open(cut.directory.path()).unwrap()); // writes the marker
    let refused = open(cut.copy_with_zeroed(middle).path());
    assert!(matches!(refused, Err(DirectoryError::LostWrites { .. })), "{refused:?}");
}
