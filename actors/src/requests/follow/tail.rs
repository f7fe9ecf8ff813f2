//! Keeps the newest events of each replica on this node in decoded form.

use super::Followers;
use super::page::{FollowedEvents, TAIL_EVENTS_MAX};
use ledger::Cursor;
use parking_lot::Mutex;
use proto::GroupId;
use std::collections::BTreeMap;

/// The newest events of each replica.
#[derive(Default)]
pub(crate) struct Tails(Mutex<BTreeMap<GroupId, Tail>>);

struct Tail {
    page: FollowedEvents,
    /// The end of the log when it was last read.
    read: Cursor,
}

impl Tail {
    const fn at(end: Cursor) -> Self {
        Self { page: FollowedEvents::empty(end), read: end }
    }
}

impl Tails {
    /// Calls `read` with the tail of a partition, if it has all events after a log position.
    pub(super) fn after<T>(
        &self,
        group: GroupId,
        after: Cursor,
        read: impl FnOnce(&FollowedEvents) -> T,
    ) -> Option<T> {
        let tails = self.0.lock();
        tails.get(&group).map(|tail| &tail.page).filter(|page| page.begins_by(after)).map(read)
    }
}

impl Followers {
    /// Extends the tail of a partition to the end of this node's replica, and returns that end.
    /// `None` if there is no replica, or its log cannot be read.
    pub(super) async fn extend_tail(&self, group: GroupId) -> Option<Cursor> {
        let ledger = self.store.partitions.ledger();
        let tails = &self.tails.0;
        let (end, mut from) = {
            let mut tails = tails.lock();
            let Ok(end) = ledger.newest(group) else {
                tails.remove(&group);
                return None;
            };
            let tail = tails.entry(group).or_insert(Tail::at(end));
            // The replica was replaced, or has caught up with a long log.
            if end < tail.read || end.index - tail.read.index > TAIL_EVENTS_MAX as u64 {
                *tail = Tail::at(end);
            }
            if tail.read == end {
                return Some(end);
            }
            (end, tail.page.end_position())
        };
        loop {
            let logged = ledger.events(group, from, TAIL_EVENTS_MAX).await.ok()?;
            let mut tails = tails.lock();
            let tail = tails.get_mut(&group).filter(|tail| from <= tail.page.end_position())?;
            tail.page.extend(&logged);
            from = tail.page.end_position();
            if logged.is_empty() {
                tail.read = tail.read.max(end);
                tail.page.evict_oldest();
                return Some(end);
            }
        }
    }
}
