//! How far this node has read the change feed of each partition that its streams follow. A plain
//! value without I/O.

use super::table::IDLE_POLL_TURNS;
use proto::GroupId;
use proto::machine::{RecentChanges, Topic};
use std::collections::{BTreeMap, BTreeSet};

/// The log positions up to which the changes of a partition have woken their streams.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Feed {
    /// On this node's replica. It wakes a stream again if the leader has done so before the replica
    /// could serve it.
    pub(super) local: u64,
    pub(super) leader: u64,
    /// The turns since a stream last sent a query to the partition.
    idle_turns: u64,
}

/// The feeds by partition.
#[derive(Debug, Default)]
pub(super) struct Feeds(pub(super) BTreeMap<GroupId, Feed>);

impl Feeds {
    /// Notes that a stream follows a partition.
    pub(super) fn subscribe(&mut self, group: GroupId) {
        self.0.entry(group).or_default().idle_turns = 0;
    }

    /// Drops the partitions that have lost all streams.
    pub(super) fn begin_turn(&mut self) {
        self.0.retain(|_, feed| {
            feed.idle_turns += 1;
            // The turns of streams take longer while a leader does not respond.
            feed.idle_turns < 4 * IDLE_POLL_TURNS
        });
    }
}

/// The streams to wake.
#[derive(Debug, Default)]
pub(super) struct Wakeups {
    pub(super) topics: Vec<Topic>,
    /// The partitions in which any record may have changed.
    pub(super) groups: BTreeSet<GroupId>,
}

impl Wakeups {
    /// Adds the changes of a partition after a log position. Returns the next position.
    pub(super) fn add(&mut self, group: GroupId, after: u64, changes: &RecentChanges) -> u64 {
        if after < changes.unknown_upto {
            self.groups.insert(group);
        }
        self.topics.extend(changes.topics.iter().map(|(_, topic)| *topic));
        after.max(changes.last_position())
    }
}
