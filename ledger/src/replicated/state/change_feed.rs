//! The last changes of a replica, for subscribers. They are neither stored nor part of the
//! replicated state. A subscriber who has missed some is told so, and reads all their records
//! again.

use proto::machine::{RecentChanges, Topic};
use std::collections::VecDeque;

/// Maximum number of changes in a feed: 128 KiB, or those of some 400 rides. Idle streams poll
/// every 10 s, and get all their records again if the feed covers less.
const CHANGES_MAX: usize = 8_192;

/// A ring buffer of changes with their log positions, newest first.
#[derive(Debug, Default)]
pub(super) struct ChangeFeed {
    unknown_upto: u64,
    topics: VecDeque<(u64, Topic)>,
}

impl ChangeFeed {
    /// Notes that any record may have changed up to a log position.
    pub(super) fn restart_at(&mut self, position: u64) {
        self.unknown_upto = position;
        self.topics.clear();
    }

    pub(super) fn append(&mut self, position: u64, topics: Vec<Topic>) {
        for topic in topics {
            if self.topics.len() == CHANGES_MAX
                && let Some((oldest, _)) = self.topics.pop_back()
            {
                self.unknown_upto = oldest;
            }
            self.topics.push_front((position, topic));
        }
    }

    pub(super) fn after(&self, after: u64) -> RecentChanges {
        let later = self.topics.iter().take_while(|(position, _)| *position > after);
        RecentChanges { unknown_upto: self.unknown_upto, topics: later.copied().collect() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_change_that_is_forgotten_counts_as_a_change_of_every_record() {
        let mut feed = ChangeFeed::default();
        let changed = |feed: &ChangeFeed, after| {
            [1, 2].map(|topic| feed.after(after).may_include(Topic(topic), after))
        };
        feed.append(5, vec![Topic(1)]);
        assert_eq!([changed(&feed, 4), changed(&feed, 5)], [[true, false], [false, false]]);
        feed.append(6, vec![Topic(3); CHANGES_MAX]);
        assert_eq!([changed(&feed, 4), changed(&feed, 5)], [[true, true], [false, false]]);
        feed.restart_at(9);
        assert_eq!([changed(&feed, 8), changed(&feed, 9)], [[true, true], [false, false]]);
    }
}
