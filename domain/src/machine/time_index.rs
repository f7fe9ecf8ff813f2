//! A secondary index that orders records by a time, such as the time at which they are due.

use proto::WallMs;
use std::collections::{BTreeMap, BTreeSet};

/// Ids in the order of their times. The index remembers each id's time, so an update needs only the
/// new one.
#[derive(Debug)]
pub(super) struct TimeIndex<Id> {
    by_time: BTreeSet<(WallMs, Id)>,
    times: BTreeMap<Id, WallMs>,
}

impl<Id> Default for TimeIndex<Id> {
    fn default() -> Self {
        Self { by_time: BTreeSet::new(), times: BTreeMap::new() }
    }
}

impl<Id: Ord + Copy> TimeIndex<Id> {
    /// Gives an id its time. `None` removes the id.
    pub(super) fn set(&mut self, id: Id, time: Option<WallMs>) {
        if let Some(old) = self.times.remove(&id) {
            self.by_time.remove(&(old, id));
        }
        if let Some(time) = time {
            self.times.insert(id, time);
            self.by_time.insert((time, id));
        }
    }

    /// Returns the entries, earliest first.
    pub(super) fn iter(&self) -> impl ExactSizeIterator<Item = (WallMs, Id)> {
        self.by_time.iter().copied()
    }
}
