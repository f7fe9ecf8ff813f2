//! The states that a node keeps for a [backup](super::backup), and the names of their parts.

use crate::replicated::state::snapshot::StateSnapshot;
use crate::replicated::state::values::{Position, Segment, SegmentId, SegmentList};
use bytes::Bytes;
use parking_lot::Mutex;
use proto::{GroupId, MonoMs, NodeId};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::sync::Arc;

/// A node keeps the images of a cut for this long after the last read, in milliseconds.
const IMAGE_TTL_MS: u64 = 10 * 60 * 1_000;
/// Maximum number of cuts of which a node keeps images. Each may come to cost a copy of the live
/// state.
const RETAINED_CUTS_MAX: usize = 2;

/// Says where an object of a backup is.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ObjectId {
    pub(super) cut: u64,
    /// The node that has the image.
    pub(super) node: NodeId,
    pub(super) group: GroupId,
    pub(super) part: Part,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Part {
    /// The number of a chunk, and where the chunk before it has ended.
    Chunk(u32, Position),
    Segment(SegmentId, Segment),
}

impl ObjectId {
    /// Returns the name of the object. It begins with `states/` for a chunk, and with `segments/`
    /// for a segment. Objects with equal names are equal, in all backups. The chunks of a group
    /// sort in their order.
    pub fn name(&self) -> String {
        let Self { cut, group: GroupId(group), part, .. } = self;
        match part {
            Part::Chunk(number, _) => format!("states/{cut:016x}/{group:04}/{number:06}"),
            Part::Segment(id, segment) => {
                format!("segments/{group:04}/{id}-{:016x}", segment.digest)
            }
        }
    }
}

/// An object of a backup, in clear.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Object {
    pub bytes: Bytes,
    /// Further objects that belong to the backup.
    pub more: Vec<ObjectId>,
}

/// The images of one cut, with the time of their last use.
type CutImages = (MonoMs, BTreeMap<GroupId, StateSnapshot>);

/// The images on this node, by the id of their cut. Clones share them.
#[derive(Clone, Default)]
pub(crate) struct Images(Arc<Mutex<BTreeMap<u64, CutImages>>>);

impl Images {
    pub(super) fn insert(&self, cut: u64, group: GroupId, image: StateSnapshot, now: MonoMs) {
        let mut cuts = self.0.lock();
        let (used_at, images) = cuts.entry(cut).or_default();
        *used_at = now;
        images.insert(group, image);
        let others = cuts.iter().filter(|(id, _)| **id != cut);
        let unused = others.min_by_key(|(_, (used_at, _))| *used_at).map(|(id, _)| *id);
        if let Some(unused) = unused.filter(|_| cuts.len() > RETAINED_CUTS_MAX) {
            cuts.remove(&unused);
        }
    }

    pub(super) fn get(&self, cut: u64, group: GroupId, now: MonoMs) -> Option<StateSnapshot> {
        let mut cuts = self.0.lock();
        let (used_at, images) = cuts.get_mut(&cut)?;
        *used_at = now;
        images.get(&group).cloned()
    }

    /// Drops the images that nobody reads any more.
    pub(crate) fn expire(&self, now: MonoMs) {
        self.0.lock().retain(|_, (used_at, _)| now.since(*used_at) < IMAGE_TTL_MS);
    }

    /// Returns the segments of a group that must stay on the disk for images.
    pub(crate) fn segments(&self, group: GroupId) -> Vec<SegmentList> {
        let cuts = self.0.lock();
        let images = cuts.values().filter_map(|(_, images)| images.get(&group));
        images.map(|image| image.archive().segments().clone()).collect()
    }
}
