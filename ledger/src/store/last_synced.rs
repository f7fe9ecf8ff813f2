//! Stores the number of the last synced write, in a file of its own.

use super::StoreError;
use std::fs::{File, OpenOptions};
use std::os::unix::fs::FileExt;
use std::path::Path;

const LAST_SYNCED_FILE: &str = "synced";

fn io_error(doing: &'static str) -> impl FnOnce(std::io::Error) -> StoreError {
    move |source| StoreError::Io { doing, source }
}

/// The open file. It contains the number twice, so that damage is noticed.
#[derive(Debug)]
pub(super) struct LastSynced(File);

impl LastSynced {
    /// Creates the file with the number 0 and syncs it, so that its length is durable.
    pub(super) fn create(directory: &Path) -> Result<Self, StoreError> {
        let attempt = || {
            let file = File::create(directory.join(LAST_SYNCED_FILE))?;
            file.write_all_at(&[0; 16], 0)?;
            file.sync_all()?;
            Ok(file)
        };
        attempt().map(Self).map_err(io_error("create the file of synced writes"))
    }

    /// Opens the file and reads the number.
    pub(super) fn open(directory: &Path) -> Result<(Self, u64), StoreError> {
        let attempt = || {
            let file =
                OpenOptions::new().read(true).write(true).open(directory.join(LAST_SYNCED_FILE))?;
            let mut first = [0; 8];
            let mut second = [0; 8];
            file.read_exact_at(&mut first, 0)?;
            file.read_exact_at(&mut second, 8)?;
            Ok((file, u64::from_be_bytes(first), u64::from_be_bytes(second)))
        };
        let (file, first, second) =
            attempt().map_err(io_error("read the file of synced writes"))?;
        if first == second {
            Ok((Self(file), first))
        } else {
            Err(StoreError::Corrupt {
                what: "the number of synced writes",
                key: LAST_SYNCED_FILE.into(),
            })
        }
    }

    /// Stores that `writes` writes are synced. A killed process leaves this number. After a power
    /// cut the file may have an earlier number, which is also correct.
    pub(super) fn record(&self, writes: u64) -> Result<(), StoreError> {
        let number = writes.to_be_bytes();
        let twice = [number, number].concat();
        self.0.write_all_at(&twice, 0).map_err(io_error("write the number of synced writes"))
    }

    /// Makes the recorded number survive a power cut.
    pub(super) fn sync(&self) -> Result<(), StoreError> {
        self.0.sync_data().map_err(io_error("sync the number of synced writes"))
    }
}
