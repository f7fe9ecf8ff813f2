//! What a consumer of events has received and taken.

use api::Event;
use proto::EventId;
use proto::consumer::{Verdict, classify};
use std::collections::BTreeMap;

/// A message that was taken.
#[derive(Debug, Clone)]
pub struct ConsumedEvent {
    /// The message.
    pub event: Event,
    /// When it arrived, in milliseconds since 1970.
    pub at_ms: u64,
    /// The time from the change until the message arrived, in milliseconds.
    pub after_ms: f64,
}

/// What a consumer has received.
#[derive(Debug, Clone, Default)]
pub struct Received {
    /// The last message that was taken, by partition and topic.
    stored: BTreeMap<(u16, String), EventId>,
    /// The messages that were taken, in their order.
    pub taken: Vec<ConsumedEvent>,
    /// The index in `taken` of each message.
    index_of: BTreeMap<EventId, usize>,
    /// Messages that were dropped, because they had been taken before.
    pub repeats: u64,
    /// Duplicates whose content differs from the first delivery, each after the first one.
    pub changed: Vec<[Event; 2]>,
    /// Messages before which others are missing.
    pub gaps: Vec<EventId>,
}

impl Received {
    /// Applies the consumer's rule to a message that arrived at `now_ms`.
    pub fn take(&mut self, event: Event, now_ms: u64) {
        let key = (event.event_id.partition.0, event.event_type.clone());
        let stored = self.stored.get(&key).copied();
        match classify(stored, event.event_id, event.previous_event_id) {
            Verdict::Repeat => {
                self.repeats += 1;
                self.compare(event);
                return;
            }
            Verdict::Missing => self.gaps.push(event.event_id),
            Verdict::Take => {}
        }
        self.stored.insert(key, event.event_id);
        let at_ms = event.timestamp.parse().map_or(0, jiff::Timestamp::as_millisecond);
        let after_ms = now_ms as f64 - at_ms as f64;
        self.index_of.insert(event.event_id, self.taken.len());
        self.taken.push(ConsumedEvent { event, at_ms: now_ms, after_ms });
    }

    /// Notes a repeat that differs from the first message in more than `previous_event_id`.
    fn compare(&mut self, repeat: Event) {
        let Some(index) = self.index_of.get(&repeat.event_id) else { return };
        let first = &self.taken[*index].event;
        let repeat = Event { previous_event_id: first.previous_event_id, ..repeat };
        if repeat != *first {
            self.changed.push([first.clone(), repeat]);
        }
    }
}
