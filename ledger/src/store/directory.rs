//! A store's directory, independent of the format of its pages. Checks its owner, locks it, and
//! checks that everything synced is still there.

use super::StoreError;
use super::identity::{self, DiskId};
use crate::store::last_synced::LastSynced;
use std::fs::{self, File, TryLockError};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::{Path, PathBuf};

const LOCK_FILE: &str = "in-use";

/// Why a directory was not opened, and what to do. Its content may be read and copied. But a node
/// that lost something it had acknowledged must not return under its old id.
#[derive(Debug, thiserror::Error)]
pub enum DirectoryError {
    /// It is part of another data directory.
    #[error(
        "it belongs to {found}, and the log beside it to {wanted}; never mix the files of nodes"
    )]
    Foreign {
        /// The owner.
        found: String,
        /// The node that tried to open it.
        wanted: String,
    },
    /// Another process has it open.
    #[error("the directory is in use by another process; stop that, or give each node its own")]
    InUse,
    /// There are pages but no identity file, so the owner is unknown.
    #[error("the directory holds pages but no identity file")]
    NoIdentity,
    /// There is an identity file, but its pages are missing, with everything acknowledged in them.
    #[error("the directory has an identity file but its pages are gone")]
    NoPages,
    /// The pages have lost synced writes at their end.
    #[error("the pages end with write {found}, but write {synced} was synced")]
    LostWrites {
        /// The last write in the pages.
        found: u64,
        /// The last write that was synced.
        synced: u64,
    },
    /// The pages have lost writes in their middle.
    #[error("the pages hold write {last}, but not write {missing} before it")]
    LostBetween {
        /// The first missing write.
        missing: u64,
        /// The last write in the pages.
        last: u64,
    },
    /// The pages are so damaged that the database panics.
    #[error("the database cannot read its pages: {0}")]
    Damaged(String),
    /// It cannot be read or written.
    #[error(transparent)]
    Store(#[from] StoreError),
}

impl DirectoryError {
    /// Returns true if the store has lost something; see [`StoreError::is_damage`].
    pub fn is_damage(&self) -> bool {
        match self {
            Self::Foreign { .. } | Self::InUse => false,
            Self::Store(error) => error.is_damage(),
            Self::NoIdentity
            | Self::NoPages
            | Self::LostWrites { .. }
            | Self::LostBetween { .. }
            | Self::Damaged(_) => true,
        }
    }
}

/// What an opened store contains.
#[derive(Debug)]
pub(super) struct StoreSummary {
    /// The identity inside the pages.
    pub(super) mark: Option<Vec<u8>>,
    /// The number of the last write.
    pub(super) writes: u64,
}

/// A directory that this process has locked for as long as the value lives.
#[derive(Debug)]
pub(super) struct Directory {
    path: PathBuf,
    identity: String,
    /// True if there is an identity file. Then all other files must be there too.
    has_identity_file: bool,
    lock: File,
}

pub(super) fn io_error(doing: &'static str) -> impl FnOnce(std::io::Error) -> StoreError {
    move |source| StoreError::Io { doing, source }
}

/// Makes the names in a directory durable.
pub(super) fn sync_directory(directory: &Path) -> Result<(), StoreError> {
    File::open(directory)
        .and_then(|names| names.sync_all())
        .map_err(io_error("sync the names in the data directory"))
}

/// Turns a panic of the database into an error. It panics over some damage that it could report.
pub(super) fn catch_panic<T>(
    open: impl FnOnce() -> Result<T, DirectoryError>,
) -> Result<T, DirectoryError> {
    catch_unwind(AssertUnwindSafe(open)).unwrap_or_else(|panic| {
        let text = panic.downcast_ref::<&str>().map(|text| (*text).to_owned());
        let text = text.or_else(|| panic.downcast_ref::<String>().cloned());
        Err(DirectoryError::Damaged(text.unwrap_or_default()))
    })
}

impl Drop for Directory {
    fn drop(&mut self) {
        // Closing the file is not enough while a child process, between fork and exec, shares it.
        let _closing_unlocks_too = self.lock.unlock();
    }
}

impl Directory {
    /// Creates the directory if necessary, locks it, and refuses that of another owner.
    pub(super) fn lock(path: &Path, wanted: DiskId) -> Result<Self, DirectoryError> {
        fs::create_dir_all(path).map_err(io_error("create the data directory"))?;
        let lock = File::create(path.join(LOCK_FILE)).map_err(io_error("create the lock file"))?;
        match lock.try_lock() {
            Ok(()) => {}
            Err(TryLockError::WouldBlock) => return Err(DirectoryError::InUse),
            Err(TryLockError::Error(source)) => Err(io_error("lock the data directory")(source))?,
        }
        let found = identity::read(path)?;
        let named = found.is_some();
        let entered = Self {
            path: path.to_owned(),
            identity: wanted.to_string(),
            has_identity_file: named,
            lock,
        };
        entered.check_owner(found)?;
        Ok(entered)
    }

    fn check_owner(&self, found: Option<String>) -> Result<(), DirectoryError> {
        match found {
            Some(found) if found != self.identity => {
                Err(DirectoryError::Foreign { found, wanted: self.identity.clone() })
            }
            Some(_) | None => Ok(()),
        }
    }

    pub(super) fn path(&self) -> &Path {
        &self.path
    }

    pub(super) fn has_identity_file(&self) -> bool {
        self.has_identity_file
    }

    /// Returns the identity for a copy inside the pages, so that neither can be swapped alone.
    pub(super) fn owner_marker(&self) -> Vec<u8> {
        self.identity.clone().into_bytes()
    }

    /// Accepts pages that belong to this directory and have lost nothing. Without an identity file
    /// they may contain only the first write. Then the process crashed while it created them, and
    /// nothing relies on them.
    pub(super) fn verify_pages(&self, found: StoreSummary) -> Result<LastSynced, DirectoryError> {
        let StoreSummary { mark, writes } = found;
        let marked = mark.is_some();
        self.check_owner(mark.map(|mark| String::from_utf8_lossy(&mark).into_owned()))?;
        if !self.has_identity_file {
            let unused = marked && writes == 1;
            let made = || Ok(LastSynced::create(&self.path)?);
            return if unused { made() } else { Err(DirectoryError::NoIdentity) };
        }
        if !marked {
            return Err(DirectoryError::NoPages);
        }
        let (witness, synced) = LastSynced::open(&self.path)?;
        if writes < synced {
            return Err(DirectoryError::LostWrites { found: writes, synced });
        }
        Ok(witness)
    }

    /// Writes the identity file, once the pages are complete and synced. From then on their loss is
    /// noticed.
    pub(super) fn name(&mut self, identity: DiskId) -> Result<(), StoreError> {
        sync_directory(&self.path)?;
        identity::write(&self.path, identity)?;
        self.has_identity_file = true;
        Ok(())
    }
}
