//! The limits of the files that are read. They are far above what real maps need, and end the
//! reading of a damaged file or a decompression bomb before it fills the memory.
//!
//! OpenStreetMap allows 255 characters in a text, 2,000 nodes in a way and 32,000 members in a
//! relation (<https://wiki.openstreetmap.org/wiki/API_v0.6>).
//!
//! # Not done
//! * The memory of a build has no limit. A file within these limits can need more than the machine
//!   has, for example if thousands of areas share one long way.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

/// A value: the text of a tag, a role or an attribute.
pub(crate) const TEXT_BYTES: Limit = Limit { max: 16 << 10, what: "bytes in one text" };
/// A block of a PBF file, which usually has 8,000 elements. A decoded entry takes up to 300 bytes.
pub(crate) const BLOCK_ENTRIES: Limit = Limit { max: 1 << 20, what: "entries in one block" };
/// An element in XML, with all its children. The largest relation has 2 MB.
pub(crate) const ELEMENT_BYTES: Limit = Limit { max: 16 << 20, what: "bytes in one element" };
/// The depth of XML. A tag is on the third level.
pub(crate) const DEPTH: Limit = Limit { max: 16, what: "levels of nested elements" };
/// The streets of a junction, whose turns grow with the square of their number.
pub(crate) const JUNCTION_STREETS: Limit = Limit { max: 100, what: "streets at one junction" };

/// How many times its size on disk a file may unpack to. Real maps reach about ten.
const EXPANSION_MAX: u64 = 100;

/// The largest number of something in a file.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Limit {
    pub(crate) max: u64,
    what: &'static str,
}

/// A file exceeds a limit.
#[derive(Debug, thiserror::Error)]
pub enum LimitError {
    /// It has too many of something.
    #[error("it has more than {max} {what}; check it for damage")]
    Count {
        max: u64,
        /// What is counted, and where.
        what: &'static str,
    },
    /// It is packed far better than real maps are.
    #[error(
        "it unpacks to more than {EXPANSION_MAX} times its size; if it is intact, store it without compression"
    )]
    Expansion,
}

impl Limit {
    pub(crate) fn check(self, count: u64) -> Result<(), LimitError> {
        let Self { max, what } = self;
        if count > max { Err(LimitError::Count { max, what }) } else { Ok(()) }
    }
}

/// Limits what a whole file unpacks to. The budget grows with the bytes that have been read from
/// disk, so a large map fits, and a large bomb is refused as early as a small one.
#[derive(Debug)]
pub(crate) struct Budget {
    read_from_disk: Arc<AtomicU64>,
    /// The bytes that any file may unpack to.
    free: u64,
    spent: u64,
}

impl Budget {
    pub(crate) const fn new(read_from_disk: Arc<AtomicU64>, free: u64) -> Self {
        Self { read_from_disk, free, spent: 0 }
    }

    /// Counts unpacked bytes.
    pub(crate) fn spend(&mut self, bytes: u64) -> Result<(), LimitError> {
        self.spent += bytes;
        let earned = EXPANSION_MAX * self.read_from_disk.load(Ordering::Relaxed);
        if self.spent > self.free + earned { Err(LimitError::Expansion) } else { Ok(()) }
    }
}
