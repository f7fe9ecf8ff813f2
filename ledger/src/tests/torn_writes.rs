//! Power cuts on real files: a disk loses some sectors of what was not synced, and keeps the others.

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
    /// The length of the journal, and the rows, after each write. The first is that of the empty store.
    states: Vec<(usize, Vec<Pair>)>,
}

impl PowerCut {
    /// Writes values of these lengths, and syncs after each of the first `synced`. The file `synced` is left as it was at
    /// the start, as the page cache may leave it.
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

    /// Returns a copy whose journal has zeros in a range.
    fn losing(&self, bytes: Range<usize>) -> TempDir {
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

/// Returns the parts of a range that lie in one sector each.
fn sectors(Range { start, end }: Range<usize>) -> impl Iterator<Item = Range<usize>> {
    let numbers = start / SECTOR_BYTES..end.div_ceil(SECTOR_BYTES);
    numbers.map(move |n| start.max(n * SECTOR_BYTES)..end.min((n + 1) * SECTOR_BYTES))
}

#[test]
fn a_store_opens_with_all_that_was_synced_whichever_unsynced_sector_is_lost() {
    const SYNCED: usize = 2;
    // Two lazy writes, a document of 11 KB, and an entry share the sync that the power cut interrupts.
    let cut = PowerCut::after(&[300, 2_000, 40, 700, 11_000, 200], SYNCED);
    for lost in sectors(cut.states[SYNCED].0..cut.journal_len()) {
        let torn = cut.losing(lost.clone());
        let mut store = open(torn.path()).unwrap_or_else(|error| panic!("{lost:?}: {error}"));
        let mut rows = all(&store).unwrap();
        assert!(cut.states[SYNCED..].iter().any(|(_, state)| *state == rows), "{lost:?}");
        let is_end = lost.end == cut.journal_len();
        assert!(is_end || torn.path().join("torn-write").exists(), "{lost:?}");

        // No dropped batch comes back behind the next one.
        put(&mut store, b"z", b"next");
        store.sync().unwrap();
        drop(store);
        rows.push((b"z".to_vec(), b"next".to_vec()));
        assert_eq!(all(&open(torn.path()).unwrap()).unwrap(), rows, "{lost:?}");
    }
}

#[test]
fn a_lost_sector_of_a_synced_write_is_refused_and_no_file_changes() {
    // Only the last, unsynced batch says that the one before it was synced. That is number 4, after the store's own.
    let cut = PowerCut::after(&[300, 5_000, 2_000, 1_000], 3);
    for lost in sectors(0..cut.states[3].0) {
        let damaged = cut.losing(lost.clone());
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

/// This is the limit that `docs/explanation/limits.md` names.
#[test]
fn damage_to_the_last_sync_is_noticed_only_if_the_marker_has_reached_the_disk() {
    let cut = PowerCut::after(&[300, 5_000], 2);
    let middle = cut.journal_len() - 2_000..cut.journal_len() - 1_500;
    assert_eq!(all(&open(cut.losing(middle.clone()).path()).unwrap()).unwrap(), cut.states[1].1);

    drop(open(cut.directory.path()).unwrap()); // writes the marker
    let refused = open(cut.losing(middle).path());
    assert!(matches!(refused, Err(DirectoryError::LostWrites { .. })), "{refused:?}");
}
