//! The values of a replica, its references to segments, and the items in which both are stored and
//! sent.

use proto::WallMs;
use proto::machine::Class;
use proto::slot::frozen_hash;
use rpds::RedBlackTreeMapSync;
use serde::{Deserialize, Serialize};

/// Maximum number of bytes of an encoded reference to a segment.
const SEGMENT_BYTES_MAX: usize = 53;

/// A position in the event log: index of the command, number of the event in it.
pub(crate) type EventPosition = (u64, u32);

/// The time of the command, and the event.
pub(crate) type Events = RedBlackTreeMapSync<EventPosition, (WallMs, Vec<u8>)>;

/// The content of a segment.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub(crate) enum Track {
    Events,
    Records(Class),
}

impl Track {
    /// Returns the name in backups and messages.
    pub(crate) const fn as_str(self) -> &'static str {
        match self {
            Self::Events => "events",
            Self::Records(class) => class.as_str(),
        }
    }
}

/// The id of a segment in its group. The records of all classes are numbered together from 1, and
/// events by themselves.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub(crate) struct SegmentId {
    pub(crate) track: Track,
    pub(crate) number: u64,
}

impl std::fmt::Display for SegmentId {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}-{}", self.track.as_str(), self.number)
    }
}

/// A snapshot's reference to a segment.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Segment {
    pub(crate) bytes: u64,
    pub(crate) digest: u64,
    /// The position of its last event. For records, the position at which it was sealed.
    pub(crate) upto: EventPosition,
    /// The time of the command at `upto`.
    pub(crate) at: WallMs,
}

impl Segment {
    /// Returns true if `bytes` are the content of this segment.
    pub(crate) fn matches_content(&self, bytes: &[u8]) -> bool {
        bytes.len() as u64 == self.bytes && frozen_hash(bytes) == self.digest
    }
}

/// References to segments. Copied in constant time.
pub(crate) type SegmentList = RedBlackTreeMapSync<SegmentId, Segment>;

/// The unit in which state is stored and sent. Snapshot chunks and archive segments are lists of
/// these items.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum SnapshotItem {
    /// A key and its value.
    Value(#[serde(with = "whole")] Vec<u8>, #[serde(with = "whole")] Vec<u8>),
    /// A position in the event log, the time of the command, and the event.
    Event(u64, u32, WallMs, #[serde(with = "whole")] Vec<u8>),
    /// A record of the archive.
    Record(Class, #[serde(with = "whole")] Vec<u8>, #[serde(with = "whole")] Vec<u8>),
    Segment(SegmentId, Segment),
}

/// The place of a [`SnapshotItem`] in a snapshot, in the order in which the items are written.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) enum Position {
    #[default]
    Start,
    Segment(SegmentId),
    Value(Vec<u8>),
    Record(Class, Vec<u8>),
    Event(EventPosition),
}

/// Copies a list of bytes at once. Serde would visit each byte, for the same encoding.
mod whole {
    use serde::{Deserialize, Deserializer, Serializer};

    pub(super) fn serialize<S: Serializer>(bytes: &[u8], to: S) -> Result<S::Ok, S::Error> {
        to.serialize_bytes(bytes)
    }

    pub(super) fn deserialize<'de, D: Deserializer<'de>>(from: D) -> Result<Vec<u8>, D::Error> {
        bytes::Bytes::deserialize(from).map(Vec::from)
    }
}

impl SnapshotItem {
    pub(crate) fn event(position: EventPosition, at: WallMs, event: &[u8]) -> Self {
        Self::Event(position.0, position.1, at, event.to_vec())
    }

    pub(crate) fn record(class: Class, key: &[u8], value: &[u8]) -> Self {
        Self::Record(class, key.to_vec(), value.to_vec())
    }

    /// Returns the place of this item in its snapshot.
    pub(crate) fn position(&self) -> Position {
        match self {
            Self::Segment(id, _) => Position::Segment(*id),
            Self::Value(key, _) => Position::Value(key.clone()),
            Self::Record(class, key, _) => Position::Record(*class, key.clone()),
            Self::Event(index, n, ..) => Position::Event((*index, *n)),
        }
    }

    pub(crate) fn size(&self) -> usize {
        match self {
            Self::Value(key, value) | Self::Record(_, key, value) => key.len() + value.len() + 8,
            Self::Event(_, _, _, event) => event.len() + 24,
            Self::Segment(..) => SEGMENT_BYTES_MAX,
        }
    }
}

/// Returns the references to segments among some items.
pub(crate) fn segment_references(items: &[SnapshotItem]) -> SegmentList {
    let segment = |item: &SnapshotItem| match item {
        SnapshotItem::Segment(id, segment) => Some((*id, *segment)),
        SnapshotItem::Value(..) | SnapshotItem::Event(..) | SnapshotItem::Record(..) => None,
    };
    items.iter().filter_map(segment).collect()
}

/// Returns what a value adds to its group's digest.
pub(crate) fn digest(key: &[u8], value: &[u8]) -> u64 {
    frozen_hash(&[key, value].concat())
}
