//! What a consumer of events has received and taken.

use crate::stats::Spread;
use proto::EventId;
use proto::api::Event;
use proto::consumer::{Verdict, judge};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::ops::Range;

/// How long before an outage the usual rate is measured.
const BEFORE_MS: u64 = 30_000;

/// A message that was taken.
#[derive(Debug, Clone)]
pub struct Taken {
    /// The message.
    pub event: Event,
    /// When it arrived, in milliseconds since 1970.
    pub at_ms: u64,
    /// The time from the change until the message arrived, in milliseconds.
    pub after_ms: f64,
}

/// How messages arrived before and after a broker was down.
#[derive(Debug, Clone, Copy, Default, PartialEq, Serialize, Deserialize)]
pub struct Outage {
    /// Messages a second before it.
    pub live_per_s: f64,
    /// Time from the change until the message arrived before it: the 99th percentile, in
    /// milliseconds.
    pub live_p99_ms: f64,
    /// Messages a second after it, until all that had waited were there.
    pub caught_up_per_s: f64,
}

/// What a consumer has received.
#[derive(Debug, Clone, Default)]
pub struct Received {
    /// The last message that was taken, by partition and topic.
    stored: BTreeMap<(u16, String), EventId>,
    /// The messages that were taken, in their order.
    pub taken: Vec<Taken>,
    /// The index in `taken` of each message.
    index_of: BTreeMap<EventId, usize>,
    /// Messages that were dropped, because they had been taken before.
    pub repeats: u64,
    /// Those of them that say something else than the first time, each after the first one.
    pub changed: Vec<[Event; 2]>,
    /// Messages before which others are missing.
    pub gaps: Vec<EventId>,
}

impl Received {
    /// Applies the consumer's rule to a message that arrived at `now_ms`.
    pub fn take(&mut self, event: Event, now_ms: u64) {
        let key = (event.event_id.partition.0, event.event_type.clone());
        let stored = self.stored.get(&key).copied();
        match judge(stored, event.event_id, event.previous_event_id) {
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
        self.taken.push(Taken { event, at_ms: now_ms, after_ms });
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

    /// Returns the rates around the time in which a broker was down, in milliseconds since 1970.
    pub fn around(&self, outage: &Range<u64>) -> Outage {
        let before = outage.start.saturating_sub(BEFORE_MS)..outage.start;
        let live = self.taken.iter().filter(|taken| before.contains(&taken.at_ms));
        let live: Vec<f64> = live.map(|taken| taken.after_ms).collect();
        let has_waited = |taken: &&Taken| {
            taken.at_ms >= outage.end && taken.at_ms as f64 - taken.after_ms < outage.end as f64
        };
        let waited: Vec<u64> =
            self.taken.iter().filter(has_waited).map(|taken| taken.at_ms - outage.end).collect();
        let took_ms = waited.iter().max().copied().unwrap_or(0).max(1);
        Outage {
            live_per_s: live.len() as f64 * 1_000.0 / BEFORE_MS as f64,
            caught_up_per_s: waited.len() as f64 * 1_000.0 / took_ms as f64,
            live_p99_ms: Spread::of(live).p99,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::{BookingId, GroupId, Slot, WallMs};

    #[test]
    fn an_outage_has_a_rate_before_and_one_after_it() {
        let mut received = Received::default();
        let mut take = |index: u64, from_ms: u64, arrived_ms: u64| {
            let event_id = EventId { partition: GroupId(1), index, n: 0 };
            let previous_event_id = EventId { index: index - 1, ..event_id };
            let at = jiff::Timestamp::from_millisecond(from_ms.try_into().unwrap()).unwrap();
            let event = Event {
                event_id,
                previous_event_id,
                event_type: "trip.created".into(),
                timestamp: at.to_string(),
                booking_id: BookingId::mint(Slot(1), WallMs(1), 1),
                city_id: 1,
                content: BTreeMap::new(),
            };
            received.take(event, arrived_ms);
        };
        // One a second, then 60 within two seconds.
        (1..=30).for_each(|n| take(n, n * 1_000, n * 1_000 + 50));
        (31..=90).for_each(|n| take(n, n * 1_000, 91_000 + (n - 30) * 2_000 / 60));
        let outage = received.around(&(31_000..91_000));
        let expected = Outage { live_per_s: 1.0, live_p99_ms: 50.0, caught_up_per_s: 30.0 };
        assert_eq!((outage, received.gaps), (expected, Vec::new()));
    }
}
