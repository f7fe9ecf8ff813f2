//! The stores of the ledger. One is an ordered map with atomic writes and a reliable `sync`. The
//! other has no `sync`, for data that can be rebuilt. Only the ledger interprets the keys.

mod capped;
mod directory;
mod encrypted;
mod fjall;
mod identity;
mod index;
mod last_synced;
mod memory;
mod memory_archive;
mod torn_write;

pub use self::fjall::LogStore;
pub use capped::CappedStore;
pub use directory::DirectoryError;
pub use encrypted::{Encrypted, KeyId, KeysInUse, StorageKeys};
pub use identity::DiskId;
pub(crate) use index::scan_back_to;
pub use index::{IndexStore, MemoryIndex, SledIndex};
pub use memory::{MemoryDisk, MemoryStore};
pub use memory_archive::{ArchiveCondition, ArchiveContent, MemoryArchive};

use proto::codec::{self, CodecError};
use std::error::Error;
use std::io::ErrorKind;
use std::ops::Bound;
use std::sync::Arc;
use std::time::Duration;

/// A key and its value.
pub type Pair = (Vec<u8>, Vec<u8>);

/// Returns the value of a key, beside the owner of the store and on any thread. It fails once the
/// store is closed.
pub type StoreReader = Arc<dyn Fn(&[u8]) -> Result<Option<Vec<u8>>, StoreError> + Send + Sync>;

/// Why a store failed. The state of the last write is then unknown.
#[derive(Debug, thiserror::Error)]
pub enum StoreError {
    /// The operating system returned an error.
    #[error("cannot {doing}")]
    Io {
        /// The attempted operation.
        doing: &'static str,
        /// The operating system's error.
        #[source]
        source: std::io::Error,
    },
    /// The index failed or is damaged.
    #[error("the index failed: {0}")]
    Index(#[from] ::sled::Error),
    /// The log store failed or is damaged.
    #[error("the database failed: {0}")]
    Log(#[from] ::fjall::Error),
    /// Another build wrote the value.
    #[error(
        "{what} has format version {version}, this build reads {}: start a newer build",
        codec::VERSION
    )]
    Version {
        /// The kind of value.
        what: &'static str,
        /// Its format version.
        version: u8,
    },
    /// A build with another format of records wrote the directory.
    #[error("another build wrote it, and this one cannot read it; start the build that wrote it")]
    Obsolete,
    /// The value of a key is missing or has an unexpected format.
    #[error("{what} at key {key:02x?} is missing or damaged")]
    Corrupt {
        /// The kind of value.
        what: &'static str,
        key: Vec<u8>,
    },
    /// A value is encrypted with a key that this process does not have. That is no damage.
    #[error(
        "it is encrypted with the storage key {0}, which is missing; add that key to the file of \
         --storage-keys"
    )]
    MissingKey(KeyId),
    /// The store was closed, because the node is stopping.
    #[error("the store is closed")]
    Closed,
    /// The simulated machine of this store has crashed. Only a [`MemoryStore`] returns this.
    #[error("the machine has crashed")]
    Crashed,
}

impl StoreError {
    /// Returns true if something that was written is lost or changed. Other errors, such as a full
    /// disk or a missing key, can go away.
    pub fn is_damage(&self) -> bool {
        match self {
            Self::Version { .. }
            | Self::Obsolete
            | Self::MissingKey(_)
            | Self::Closed
            | Self::Crashed => false,
            Self::Io { .. } | Self::Index(_) | Self::Log(_) | Self::Corrupt { .. } => {
                let first: &dyn Error = self;
                let mut causes = std::iter::successors(Some(first), |error| (*error).source());
                causes.find_map(|error| error.downcast_ref::<std::io::Error>()).is_none_or(
                    |error| {
                        matches!(error.kind(), ErrorKind::UnexpectedEof | ErrorKind::InvalidData)
                    },
                )
            }
        }
    }

    /// Returns the error for a value that cannot be decoded.
    pub(crate) fn from_codec(what: &'static str, key: &[u8], error: CodecError) -> Self {
        match error {
            CodecError::Version(version) => Self::Version { what, version },
            CodecError::Empty
            | CodecError::UnknownFields(_)
            | CodecError::Malformed(_)
            | CodecError::Trailing(_) => Self::Corrupt { what, key: key.to_vec() },
        }
    }
}

/// Puts and deletes that are applied together or not at all. Of two changes of one key the later
/// one counts.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Batch {
    changes: Vec<(Vec<u8>, Option<Vec<u8>>)>,
}

impl Batch {
    pub fn put(&mut self, key: Vec<u8>, value: Vec<u8>) {
        self.changes.push((key, Some(value)));
    }
    /// Removes a value, if there is one.
    pub fn delete(&mut self, key: Vec<u8>) {
        self.changes.push((key, None));
    }
    /// Appends the changes of a later batch.
    pub fn append(&mut self, mut later: Self) {
        self.changes.append(&mut later.changes);
    }
    /// Returns true if the batch has no changes.
    pub fn is_empty(&self) -> bool {
        self.changes.is_empty()
    }
    /// Returns the changes in order. `None` as value means delete.
    pub fn into_changes(self) -> impl Iterator<Item = (Vec<u8>, Option<Vec<u8>>)> {
        self.changes.into_iter()
    }
}

/// An ordered map of bytes with one owner. Reads include all writes, synced or not.
pub trait Store: Send + 'static {
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, StoreError>;

    /// Returns at most `max` pairs in key order. The keys begin with `prefix` and are greater than
    /// `after`.
    fn scan(&self, prefix: &[u8], after: &[u8], max: usize) -> Result<Vec<Pair>, StoreError>;

    /// Applies a batch. A crash before the next [`sync`](Store::sync) may undo it, but only as a
    /// whole, and only together with all later batches.
    fn write(&mut self, batch: Batch) -> Result<(), StoreError>;

    /// Returns once everything written survives a crash.
    fn sync(&mut self) -> Result<(), StoreError>;

    /// Returns the number of writes in the life of the store. Once a number is synced, the store
    /// never has a lower one.
    fn writes(&self) -> u64;

    /// Returns a way to read values that does not wait for the owner.
    fn reader(&self) -> StoreReader;

    /// Does a few milliseconds of background work. Returns the pause until the next call, or `None`
    /// if this store never has such work.
    fn maintain(&mut self) -> Result<Option<Duration>, StoreError> {
        Ok(None)
    }

    /// Returns how much longer a sync must wait that has already waited for `_waited`. A real disk
    /// takes its time in [`sync`](Store::sync); only a [`MemoryStore`] returns more than zero.
    fn remaining_sync_delay(&self, _waited: Duration) -> Duration {
        Duration::ZERO
    }
}

/// Returns the start of a [`scan`](Store::scan).
fn scan_from<'a>(prefix: &'a [u8], after: &'a [u8]) -> Bound<&'a [u8]> {
    if after < prefix { Bound::Included(prefix) } else { Bound::Excluded(after) }
}
