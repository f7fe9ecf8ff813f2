//! A snapshot of a replica's state, copied in constant time. It is written or sent in pieces, and
//! assembled again only if none is missing.

use crate::replicated::state::archive::{Archive, Manifest};
use crate::replicated::state::values::{Events, Piece, Place, Values, digest};
use proto::WallMs;
use proto::codec::CodecError;
use proto::machine::Level;
use serde::{Deserialize, Serialize};

/// The version of [`Header`] and [`Piece`], unless there are too many segments.
const SNAPSHOT_VERSION: u16 = 3;
/// The version of a snapshot whose first pieces refer to its segments, because its header has no
/// place for them. Older builds cannot read it.
const LONG_VERSION: u16 = 4;

/// How far a group has applied its log.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Progress {
    /// The index of its last command.
    pub(crate) index: u64,
    /// The time of its last command.
    pub(crate) at: WallMs,
    /// The highest feature level stamped into a command.
    pub(crate) level: Level,
    /// The sum of the [`digest`]s of all values. It reveals a missing or outdated value when a
    /// snapshot is loaded.
    pub(crate) digest: u64,
    /// The position up to which events were dropped.
    pub(crate) lost_upto: Place,
}

/// A snapshot of a replica's state.
#[derive(Clone, Default)]
pub(crate) struct StateSnapshot {
    pub(in crate::replicated) values: Values,
    pub(in crate::replicated) events: Events,
    pub(in crate::replicated) archive: Archive,
    pub(in crate::replicated) progress: Progress,
}

/// The description of a snapshot, sent before its pieces.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Header {
    version: u16,
    progress: Progress,
    values: u64,
    events: u64,
    /// Records that are in no segment yet, and references to segments in the pieces.
    records: u64,
    pub(crate) archive: Manifest,
}

impl Header {
    /// Returns true if the first pieces refer to the segments, and not this header.
    pub(crate) const fn is_long(&self) -> bool {
        self.version == LONG_VERSION
    }
}

/// Why a snapshot is refused.
#[derive(Debug, thiserror::Error)]
pub(crate) enum SnapshotError {
    /// A newer or older build wrote it.
    #[error("the snapshot has version {0}, this build reads {SNAPSHOT_VERSION} and {LONG_VERSION}")]
    Version(u16),
    /// A part is missing or changed.
    #[error("the snapshot is incomplete: {0}")]
    Torn(&'static str),
    /// The state machine cannot decode a value.
    #[error("a value in the snapshot cannot be decoded")]
    Value(#[from] CodecError),
}

impl StateSnapshot {
    /// Returns the last command's index and the digest of all values and records. Equal states have
    /// equal fingerprints.
    pub(crate) const fn fingerprint(&self) -> (u64, u64) {
        (self.progress.index, self.progress.digest.wrapping_add(self.archive.digest()))
    }

    /// Returns the feature level at which the last command was applied.
    pub(crate) const fn level(&self) -> Level {
        self.progress.level
    }

    /// Returns the keys of all values.
    pub(crate) fn keys(&self) -> impl Iterator<Item = &Vec<u8>> {
        self.values.keys()
    }

    /// Returns the number of values.
    pub(crate) fn len(&self) -> usize {
        self.values.size()
    }

    pub(crate) const fn archive(&self) -> &Archive {
        &self.archive
    }

    pub(crate) fn header(&self) -> Header {
        let unlisted = self.archive.unlisted().len();
        Header {
            version: if unlisted == 0 { SNAPSHOT_VERSION } else { LONG_VERSION },
            progress: self.progress,
            values: self.values.size() as u64,
            events: self.events.size() as u64,
            records: (self.archive.recent().size() + unlisted) as u64,
            archive: self.archive.manifest(),
        }
    }

    /// Returns everything except the content of segments, in chunks of about `bytes` encoded bytes.
    /// References to segments come first.
    pub(crate) fn chunks(&self, bytes: usize) -> impl Iterator<Item = Vec<Piece>> {
        let segments = self.archive.unlisted();
        let segments = segments.map(|(id, segment)| Piece::Segment(*id, *segment));
        let values = self.values.iter();
        let values = values.map(|(key, value)| Piece::Value(key.clone(), value.clone()));
        let records = self.archive.recent().iter();
        let records = records.map(|(key, value)| Piece::Record(key.clone(), value.clone()));
        let events = self.events.iter().map(Piece::event);
        let mut pieces = segments.chain(values).chain(records).chain(events).peekable();
        std::iter::from_fn(move || {
            pieces.peek()?;
            let mut chunk = Vec::new();
            let mut size = 0;
            while size < bytes
                && let Some(piece) = pieces.next()
            {
                size += piece.size();
                chunk.push(piece);
            }
            Some(chunk)
        })
    }
}

/// A snapshot that is being received or read, piece by piece.
pub(crate) struct SnapshotAssembler {
    header: Header,
    snapshot: StateSnapshot,
    digest: u64,
    /// The number of references to segments in the pieces.
    listed: u64,
}

impl SnapshotAssembler {
    pub(crate) fn new(header: Header) -> Result<Self, SnapshotError> {
        if !(SNAPSHOT_VERSION..=LONG_VERSION).contains(&header.version) {
            return Err(SnapshotError::Version(header.version));
        }
        let archive = Archive::from(&header.archive);
        let snapshot =
            StateSnapshot { progress: header.progress, archive, ..StateSnapshot::default() };
        Ok(Self { header, snapshot, digest: 0, listed: 0 })
    }

    /// Returns the archive, as far as it has arrived.
    pub(crate) const fn archive(&self) -> &Archive {
        &self.snapshot.archive
    }

    pub(crate) fn add(&mut self, chunk: Vec<Piece>) {
        for piece in chunk {
            match piece {
                Piece::Value(key, value) => {
                    self.digest = self.digest.wrapping_add(digest(&key, &value));
                    self.snapshot.values.insert_mut(key, value);
                }
                Piece::Event(index, n, at, event) => {
                    self.snapshot.events.insert_mut((index, n), (at, event));
                }
                Piece::Record(key, value) => self.snapshot.archive.put(key, value),
                Piece::Segment(id, segment) => {
                    self.listed += 1;
                    self.snapshot.archive.refer(id, segment);
                }
            }
        }
    }

    /// Returns the snapshot, or an error if something is missing.
    pub(crate) fn finish(self) -> Result<StateSnapshot, SnapshotError> {
        let Header { progress, values, events, records, .. } = self.header;
        if self.snapshot.values.size() as u64 != values || self.digest != progress.digest {
            return Err(SnapshotError::Torn("values"));
        }
        if self.snapshot.events.size() as u64 != events {
            return Err(SnapshotError::Torn("events"));
        }
        if self.snapshot.archive.recent().size() as u64 + self.listed != records {
            return Err(SnapshotError::Torn("records"));
        }
        Ok(self.snapshot)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_header_of_another_version_is_refused() {
        let header = StateSnapshot::default().header();
        let other = Header { version: LONG_VERSION + 1, ..header };
        assert!(matches!(SnapshotAssembler::new(other), Err(SnapshotError::Version(_))));
    }
}
