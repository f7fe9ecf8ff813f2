//! The contract between the ledger and the *archive database*, to which old records move.
//!
//! The leader of each partition uploads its sealed segments in order. Once the database has held a
//! segment for some days, the replicas *evict* it, and remember only the newest evicted segment,
//! the *watermark*. The database sees keys, which consist of ids and times, and encrypted values.
//!
//! `connectors` implements the contract for PostgreSQL, and `ledger` in memory.

use crate::machine::Class;
use crate::{GroupId, NodeId, WallMs};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::fmt;
use std::future::Future;
use std::pin::Pin;

/// The classes whose records move to the database.
pub const OFFLOADED_CLASSES: [Class; 2] = [Class::Ride, Class::Trail];

/// A key and its encrypted value.
pub type Row = (Vec<u8>, Vec<u8>);

/// The future that a call to the database returns.
pub type Call<'a, T> = Pin<Box<dyn Future<Output = Result<T, ArchiveError>> + Send + 'a>>;

/// The nodes that have lately [marked](ArchiveDatabase::mark) a database. `None` if it does not
/// belong to their cluster.
pub type Marks = Option<BTreeSet<NodeId>>;

/// The segments of one class in one partition. Their numbers rise, with gaps.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Series {
    pub group: GroupId,
    /// One of [`OFFLOADED_CLASSES`].
    pub class: Class,
}

/// Identifies a segment of a series. A restored cluster uses numbers again, so only a segment that
/// also has the same digest is the same.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct SegmentRef {
    /// From 1.
    pub number: u64,
    /// A MAC of its content under the key that encrypts its values.
    pub digest: u64,
    pub sealed_at: WallMs,
}

/// The cluster that may write to a database.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Owner {
    /// The id of the cluster, which a restore or a recovery changes.
    pub cluster: u64,
    /// Counts the adoptions of the database, from 1.
    pub adoption: u64,
}

/// How far a series has been uploaded.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct UploadCursor {
    /// The owner that has last [reset](ArchiveDatabase::reset) it. Only that owner can move it.
    pub owner: Owner,
    /// The last segment, which may have expired since. `None` before the first.
    pub last: Option<SegmentRef>,
}

/// The state of a series at one moment.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct SeriesStatus {
    /// The owner of the whole database.
    pub owner: Option<Owner>,
    pub cursor: Option<UploadCursor>,
    /// The newest current segment that was stored at the requested time or earlier.
    pub held: Option<SegmentRef>,
}

/// A segment to upload.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Upload {
    pub segment: SegmentRef,
    /// The uploader's clock.
    pub stored_at: WallMs,
    /// No two have the same key.
    pub rows: Vec<Row>,
}

/// On what terms a cluster becomes the owner of a database.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Adoption {
    /// Only if the database has no owner. Otherwise nothing changes.
    IfUnowned,
    /// From any owner, also from itself.
    TakeOver,
    /// Like `TakeOver`, and the cluster goes on without evicted segments that the database lacks.
    AcceptLoss,
}

/// Why a call to the database failed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ArchiveError {
    /// The database is unreachable or has refused. A write may have happened, or may still happen.
    /// The text is for operators, and contains no password.
    #[error("{0}")]
    Failed(String),
    /// The database lacks the segment of the watermark, and so perhaps earlier ones too. Or
    /// somebody has deleted rows of a segment.
    #[error("the database lacks records that the nodes have evicted")]
    WatermarkMissing,
}

/// A database for old records. Each call is atomic, and may be cancelled by dropping its future.
/// The caller sets the time limits.
///
/// Each segment is linked to the one that the cursor named when it was appended. The segments of
/// the chain that ends at the cursor are *current*. Others were *set aside* by a reset: no read
/// sees them, but they stay until they expire, because they may be the only copy.
pub trait ArchiveDatabase: fmt::Debug + Send + Sync + 'static {
    /// Returns the state of a series, with the segment that has been held since `stored_until`.
    fn status(&self, series: Series, stored_until: WallMs) -> Call<'_, SeriesStatus>;

    /// Records that a node uses this database, and returns the nodes that have done so within
    /// `fresh_ms`, by the database's own clock. A copy has the marks of its original too, but they
    /// age there. Does nothing unless `cluster` is the owner.
    fn mark(&self, cluster: u64, node: NodeId, fresh_ms: u64) -> Call<'_, Marks>;

    /// Makes a cluster the owner, with the next [`Owner::adoption`]. That stops all uploads, until
    /// the new owner has reset the cursors.
    fn adopt(&self, cluster: u64, terms: Adoption) -> Call<'_, ()>;

    /// Gives the cursor of a series to the database's owner, and moves it to `watermark`. The chain
    /// that ends there becomes current, even if it was set aside before, and all other segments are
    /// set aside. Does nothing if `owner` is not the database's owner, or has the cursor already.
    ///
    /// A missing watermark is no error if the series has expired up to its number. After
    /// [`Adoption::AcceptLoss`], it is stored as an empty segment, which follows the newest current
    /// segment with a lower number. Afterwards, no number above the watermark counts as expired.
    ///
    /// # Errors
    /// Otherwise [`ArchiveError::WatermarkMissing`], and nothing changes.
    fn reset(&self, series: Series, owner: Owner, watermark: Option<SegmentRef>) -> Call<'_, ()>;

    /// Stores a segment and moves the cursor to it, by compare-and-set. Returns false, and changes
    /// nothing, unless `expected` is the cursor and its owner is that of the database.
    fn append(&self, series: Series, expected: UploadCursor, upload: Upload) -> Call<'_, bool>;

    /// Deletes the current segments up to the newest one that was sealed before a time, and
    /// remembers its number as expired. Also deletes such old segments that were set aside. Does
    /// nothing unless `owner` has both the database and the cursor.
    fn expire(&self, series: Series, owner: Owner, sealed_before: WallMs) -> Call<'_, ()>;

    /// Returns the rows with these keys in any order, from the current segments up to `watermark`.
    /// If several segments have a key, the newest wins.
    ///
    /// # Errors
    /// [`ArchiveError::WatermarkMissing`] if the watermark is no current segment, so that a row is
    /// never wrongly reported as absent. It is no error if the series has expired up to its number.
    /// [`ArchiveError::Failed`] if a wanted row belongs to a segment that someone has deleted.
    fn get(&self, series: Series, watermark: SegmentRef, keys: Vec<Vec<u8>>) -> Call<'_, Vec<Row>>;

    /// Like [`Self::get`], for the `max` greatest keys from `first` on that are less than `end`.
    /// The greatest comes first. Without `end` there is no upper bound.
    fn scan_back(
        &self,
        series: Series,
        watermark: SegmentRef,
        first: Vec<u8>,
        end: Option<Vec<u8>>,
        max: usize,
    ) -> Call<'_, Vec<Row>>;
}
