//! Tells a torn write from damage, before fjall opens its journals.
//!
//! A disk that loses power during a sync may keep a later sector and lose an earlier one. The
//! journal then has a broken batch, perhaps with intact ones after it. Nothing was acknowledged
//! from the broken batch on, so those batches can be dropped. A broken batch that was synced is
//! different: the node has forgotten a promise.
//!
//! fjall cannot tell the two apart. It fails at a wrong checksum, and truncates the journal at any
//! other fault. So this module reads the journals first. A write counts as synced if [`LastSynced`]
//! says so, or any intact batch does. The batches are needed because that file is never synced, and
//! may be half a minute old after a power cut.
//!
//! This is the format of a batch in fjall 3, with little-endian numbers and without compression:
//!
//! ```text
//! 1, items: u32, sequence number: u64
//! for each item: 2, kind: u8, compression: u8, keyspace: u64, key length: u16,
//!                value length: u32 twice, key, value
//! 3, XXH3 of the items: u64, "FJL\x03"
//! ```
//!
//! # Not done
//!
//! If damage after a power cut reaches the end of the journal, nothing may say that those batches
//! were synced. They then look like a tear, and are dropped. Other replicas have their entries, and
//! their rollback detector may notice the loss.

use super::directory::{DirectoryError, io_error, sync_directory};
use super::last_synced::LastSynced;
use std::fs::{self, File};
use std::io::{self, Write};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use xxhash_rust::xxh3::xxh3_64;

/// The file in a store's directory with the bytes that were dropped last.
const DROPPED_FILE: &str = "torn-write";
const BATCH_START: u8 = 1;
const ITEM: u8 = 2;
const BATCH_END: u8 = 3;
const TRAILER: &[u8] = b"FJL\x03";
/// fjall fills a new journal with 64 MB of zeros. They are skipped in blocks of this size.
const ZEROS: &[u8] = &[0; 64 << 10];

/// What each batch says about itself.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct WriteStamp {
    /// The number of the batch, from 1.
    pub(super) number: u64,
    /// The number of the last batch that was synced when this one was written.
    pub(super) synced: u64,
}

impl WriteStamp {
    /// The key of the row that each batch overwrites with its stamp. Keys that begin with 0 are the
    /// store's own.
    pub(super) const KEY: &[u8] = b"\0l";

    pub(super) fn to_bytes(self) -> Vec<u8> {
        [self.number.to_be_bytes(), self.synced.to_be_bytes()].concat()
    }

    pub(super) fn from_bytes(mut bytes: &[u8]) -> Option<Self> {
        let mut next = || take(&mut bytes).map(u64::from_be_bytes);
        Some(Self { number: next()?, synced: next()? })
    }
}

/// Drops a torn write from the end of the journals in `pages`, and keeps its bytes in `directory`.
///
/// # Errors
/// [`DirectoryError::LostWrites`] or [`DirectoryError::Damaged`] if a broken batch was synced. No
/// file has changed then.
pub(super) fn drop_torn_write(directory: &Path, pages: &Path) -> Result<(), DirectoryError> {
    let journals = journals(pages).map_err(io_error("list the journals"))?;
    let mut last_intact = None;
    for journal in &journals {
        let bytes = read_without_padding(journal).map_err(io_error("read a journal"))?;
        let mut tail = bytes.as_slice();
        while let Some((stamp, rest)) = parse_batch(tail) {
            (last_intact, tail) = (Some(stamp.number), rest);
        }
        if tail.is_empty() {
            continue;
        }
        let offset = (bytes.len() - tail.len()) as u64;
        // fjall syncs a journal before it begins the next one.
        if Some(journal) != journals.last() {
            let journal = journal.display();
            return Err(DirectoryError::Damaged(format!("{journal} is broken at byte {offset}")));
        }
        let (marker, marked) = LastSynced::open(directory)?;
        let later = (1..tail.len()).filter_map(|at| parse_batch(&tail[at..]));
        let later: Vec<WriteStamp> = later.map(|(stamp, _)| stamp).collect();
        let synced = later.iter().map(|stamp| stamp.synced).fold(marked, u64::max);
        // If the journal's first batch is broken, the next intact one bounds its number.
        let last_intact = last_intact.or_else(|| Some(later.first()?.number.saturating_sub(2)));
        if let Some(found) = last_intact.filter(|found| *found < synced) {
            return Err(DirectoryError::LostWrites { found, synced });
        }
        // Without an intact batch, only the opened pages show what is missing. They are compared
        // with the marker, which must not forget what the dropped batches said.
        marker.record(synced).and_then(|()| marker.sync())?;
        let dropped = directory.join(DROPPED_FILE);
        write_synced(&dropped, tail).map_err(io_error("keep a torn write"))?;
        sync_directory(directory)?;
        truncate(journal, offset).map_err(io_error("drop a torn write"))?;
        tracing::warn!(
            bytes = tail.len(), kept_in = %dropped.display(),
            "dropped a write that a crash had interrupted before it was acknowledged"
        );
    }
    Ok(())
}

/// Returns the journals, oldest first.
fn journals(pages: &Path) -> io::Result<Vec<PathBuf>> {
    let mut numbered = Vec::new();
    for entry in fs::read_dir(pages)? {
        let path = entry?.path();
        let name = path.file_name().and_then(|name| name.to_str());
        let number = name.and_then(|name| name.strip_suffix(".jnl")?.parse::<u64>().ok());
        numbered.extend(number.map(|number| (number, path)));
    }
    numbered.sort();
    Ok(numbered.into_iter().map(|(_, path)| path).collect())
}

/// Reads a file up to its last byte that is not zero. No batch ends with a zero.
fn read_without_padding(path: &Path) -> io::Result<Vec<u8>> {
    let file = File::open(path)?;
    let mut end = usize::try_from(file.metadata()?.len()).map_err(io::Error::other)?;
    let mut block = ZEROS.to_vec();
    while let Some(start) = end.checked_sub(ZEROS.len()) {
        file.read_exact_at(&mut block, start as u64)?;
        if block != ZEROS {
            break;
        }
        end = start;
    }
    let mut bytes = vec![0; end];
    file.read_exact_at(&mut bytes, 0)?;
    bytes.truncate(bytes.iter().rposition(|byte| *byte != 0).map_or(0, |last| last + 1));
    Ok(bytes)
}

/// Returns the stamp of the intact batch with which `bytes` begin, and the bytes after that batch.
fn parse_batch(mut bytes: &[u8]) -> Option<(WriteStamp, &[u8])> {
    bytes = bytes.strip_prefix(&[BATCH_START])?;
    let count = u32::from_le_bytes(take(&mut bytes)?);
    let _sequence_number: [u8; 8] = take(&mut bytes)?;
    let items = bytes;
    let mut stamp = None;
    for _ in 0..count {
        bytes = bytes.strip_prefix(&[ITEM])?;
        let _kind_compression_and_keyspace: [u8; 10] = take(&mut bytes)?;
        let key_len = u16::from_le_bytes(take(&mut bytes)?);
        let _uncompressed_len: [u8; 4] = take(&mut bytes)?;
        let value_len = u32::from_le_bytes(take(&mut bytes)?);
        let key = bytes.split_off(..usize::from(key_len))?;
        let value = bytes.split_off(..value_len as usize)?;
        if key == WriteStamp::KEY {
            stamp = WriteStamp::from_bytes(value);
        }
    }
    let items = &items[..items.len() - bytes.len()];
    bytes = bytes.strip_prefix(&[BATCH_END])?;
    let checksum = u64::from_le_bytes(take(&mut bytes)?);
    stamp.zip(bytes.strip_prefix(TRAILER)).filter(|_| checksum == xxh3_64(items))
}

fn take<const N: usize>(bytes: &mut &[u8]) -> Option<[u8; N]> {
    bytes.split_off(..N)?.try_into().ok()
}

fn write_synced(path: &Path, bytes: &[u8]) -> io::Result<()> {
    let mut file = File::create(path)?;
    file.write_all(bytes)?;
    file.sync_all()
}

fn truncate(path: &Path, length: u64) -> io::Result<()> {
    let file = File::options().write(true).open(path)?;
    file.set_len(length)?;
    file.sync_all()
}
