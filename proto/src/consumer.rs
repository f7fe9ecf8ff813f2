//! The rule with which a consumer of events takes each message once and in order, although messages
//! are sent again after a failure, and a broker may lose some. It makes the consumer idempotent
//! under at-least-once delivery.
//!
//! The consumer stores the id of the last message that it has taken, for each partition and topic.
//! It stores that id in the same transaction as the effect of the message.

use crate::ids::EventId;

/// What a consumer does with a message.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Verdict {
    /// Apply it, and store its id.
    Take,
    /// Drop it: its effect is stored.
    Repeat,
    /// Messages are missing. Read those of the topic with `GET /v1/events` after the stored id, and
    /// apply the rule to them.
    Missing,
}

/// Returns what to do with a message. `stored` is the id of the last one that was taken of the same
/// partition and topic. A new consumer has none, and takes the first message that arrives.
pub fn classify(stored: Option<EventId>, id: EventId, previous: EventId) -> Verdict {
    match stored {
        Some(stored) if id <= stored => Verdict::Repeat,
        Some(stored) if previous > stored => Verdict::Missing,
        Some(_) | None => Verdict::Take,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::slot::GroupId;
    use proptest::prelude::*;

    fn id(index: u64) -> EventId {
        EventId { partition: GroupId(7), index, n: 0 }
    }

    #[test]
    fn a_new_consumer_takes_the_first_message_and_then_detects_gaps() {
        assert_eq!(classify(None, id(9), id(4)), Verdict::Take);
        assert_eq!(classify(Some(id(9)), id(9), id(4)), Verdict::Repeat);
        assert_eq!(classify(Some(id(9)), id(12), id(9)), Verdict::Take);
        assert_eq!(classify(Some(id(9)), id(15), id(12)), Verdict::Missing);
        // After `lost_upto`, the predecessor is older than what the consumer has.
        assert_eq!(classify(Some(id(13)), id(15), id(12)), Verdict::Take);
    }

    proptest! {
        /// Senders repeat any part of the log, and the broker loses messages. `lost` has the
        /// numbers of the lost deliveries.
        #[test]
        fn each_message_is_taken_once_and_in_order(
            runs in prop::collection::vec((0usize..30, 1usize..12), 1..20),
            lost in prop::collection::btree_set(0usize..120, 0..40),
        ) {
            let log: Vec<EventId> = (1..=40).map(|n| id(n * 3)).collect();
            let previous = |place: usize| place.checked_sub(1).map_or(id(0), |place| log[place]);
            let mut taken: Vec<EventId> = Vec::new();
            let mut stored = Some(id(0));
            let mut sent = 0;
            for (from, count) in runs {
                for place in from..(from + count).min(log.len()) {
                    sent += 1;
                    if lost.contains(&sent) {
                        continue;
                    }
                    match classify(stored, log[place], previous(place)) {
                        Verdict::Take => taken.push(log[place]),
                        Verdict::Repeat => {}
                        Verdict::Missing => {
                            let after = |id: &&EventId| stored.is_none_or(|stored| **id > stored);
                            let read = log[..=place].iter().filter(after).copied();
                            taken.extend(read);
                        }
                    }
                    stored = taken.last().copied().or(stored);
                }
            }
            prop_assert_eq!(&taken[..], &log[..taken.len()]);
        }
    }
}
