//! The generation of a node: a counter in the data directory that rises at every start.
//!
//! Gossip stores the last heartbeat of each (id, generation) and ignores those that are not newer.
//! So a process that returned with its old generation would never be seen again. The counter is on
//! the disk before it is used: temporary file, fsync, rename, fsync of the directory.
//!
//! A simulation, whose nodes have no disk, counts on its own, because a generation is a plain
//! number.

use std::fs::{self, File};
use std::io::{self, Write};
use std::path::Path;

const GENERATION_FILE: &str = "generation";
const TEMPORARY_FILE: &str = "generation.new";

/// Why there is no generation. The counter on the disk is unchanged, or has already risen.
#[derive(Debug, thiserror::Error)]
pub enum GenerationError {
    /// The disk returned an error.
    #[error("cannot store the generation in {dir}: {error}")]
    Io {
        /// The data directory.
        dir: String,
        error: io::Error,
    },
    /// The file contains no number. A restart from 1 could repeat a generation, so an operator must
    /// act: remove the data directory and join under a new id.
    #[error(
        "the file `{GENERATION_FILE}` in {dir} has no number; empty the directory, and the node joins as a new one"
    )]
    Damaged {
        /// The data directory.
        dir: String,
    },
}

/// Increments the counter in `dir`, which must exist, and returns it. The first is 1.
pub fn next_generation(dir: &Path) -> Result<u64, GenerationError> {
    let name = || dir.display().to_string();
    let io = |error| GenerationError::Io { dir: name(), error };
    let last: u64 = match fs::read_to_string(dir.join(GENERATION_FILE)) {
        Ok(text) => text.trim().parse().map_err(|_| GenerationError::Damaged { dir: name() })?,
        Err(error) if error.kind() == io::ErrorKind::NotFound => 0,
        Err(error) if error.kind() == io::ErrorKind::InvalidData => {
            return Err(GenerationError::Damaged { dir: name() });
        }
        Err(error) => return Err(io(error)),
    };
    let next = last.checked_add(1).ok_or_else(|| GenerationError::Damaged { dir: name() })?;
    write_durably(dir, next).map_err(io)?;
    Ok(next)
}

fn write_durably(dir: &Path, generation: u64) -> io::Result<()> {
    let temporary = dir.join(TEMPORARY_FILE);
    let mut file = File::create(&temporary)?;
    writeln!(file, "{generation}")?;
    file.sync_all()?;
    fs::rename(&temporary, dir.join(GENERATION_FILE))?;
    // The rename is an entry of the directory, and only durable once the directory is synced.
    File::open(dir)?.sync_all()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_start_has_a_higher_generation() {
        let dir = tempfile::tempdir().unwrap();
        for expected in 1..=5 {
            assert_eq!(next_generation(dir.path()).unwrap(), expected);
        }
        assert_eq!(fs::read_to_string(dir.path().join(GENERATION_FILE)).unwrap(), "5\n");
    }

    #[test]
    fn a_crash_before_the_rename_is_forgotten() {
        let dir = tempfile::tempdir().unwrap();
        next_generation(dir.path()).unwrap();
        fs::write(dir.path().join(TEMPORARY_FILE), "garba").unwrap();
        assert_eq!(next_generation(dir.path()).unwrap(), 2);
    }

    #[test]
    fn a_damaged_counter_is_not_started_again() {
        let dir = tempfile::tempdir().unwrap();
        for damaged in [&b""[..], b"minus one", b"18446744073709551615", b"\xff\xfe"] {
            fs::write(dir.path().join(GENERATION_FILE), damaged).unwrap();
            let error = next_generation(dir.path()).unwrap_err();
            assert!(matches!(error, GenerationError::Damaged { .. }), "{damaged:?}: {error}");
        }
    }

    #[test]
    fn a_missing_directory_is_an_error() {
        let dir = tempfile::tempdir().unwrap();
        let error = next_generation(&dir.path().join("nowhere")).unwrap_err();
        assert!(matches!(error, GenerationError::Io { .. }), "{error}");
    }
}
