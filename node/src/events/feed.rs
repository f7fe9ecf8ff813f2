//! Reads the messages of partitions from this node's replicas. An event about an old ride, such as
//! a refund, also needs records from the archive database.

use crate::events::topics::topics;
use crate::events::views::{ConversionError, TopicFilter, message};
use api::{Event, rfc3339};
use ledger::{Cursor, LoggedEvent, LoggedPage, Partitions, Refused};
use proto::record::Key;
use proto::record::events::event::{self, Mark};
use proto::{GroupId, Scope, WallMs, codec};
use std::collections::{BTreeMap, BTreeSet};

/// How many events are converted before other tasks run. Each needs up to three records.
const EVENTS_PER_YIELD: usize = 64;

/// Records from the archive database. `None` for a key that it does not have.
type Fetched = BTreeMap<Key, Option<Vec<u8>>>;

/// The result of an attempt to convert an event.
enum Conversion {
    Done(Option<Event>),
    /// It needs this record from the archive database.
    Needs(Key),
}

pub(crate) const fn mark(cursor: Cursor) -> Mark {
    Mark { index: cursor.index, n: cursor.n }
}

pub(crate) const fn cursor(mark: Mark) -> Cursor {
    Cursor { index: mark.index, n: mark.n }
}

/// Returns a position for each topic, for a sink that has everything up to there.
pub(crate) fn predecessors(position: Mark) -> BTreeMap<String, Mark> {
    topics().map(|topic| (topic.to_owned(), position)).collect()
}

/// Messages in a row. Each names itself as its predecessor until a sender knows the right one.
#[derive(Debug, Clone, Default)]
pub(crate) struct MessagePage {
    /// The messages. There are fewer than events.
    pub(crate) messages: Vec<Event>,
    /// The position of the last event. `None` at the end of the log.
    pub(crate) upto: Option<Mark>,
    /// The position up to which events were dropped before anyone read them.
    pub(crate) lost_upto: Option<Mark>,
}

/// The messages of the partitions with a replica on this node. Cheap to clone.
#[derive(Debug, Clone)]
pub(crate) struct Feed {
    partitions: Partitions,
}

impl Feed {
    pub(crate) const fn new(partitions: Partitions) -> Self {
        Self { partitions }
    }

    pub(crate) const fn partitions(&self) -> &Partitions {
        &self.partitions
    }

    /// Returns the messages of at most `max` events after a position, without those outside a
    /// scope. While the archive database is unavailable, the page ends before the first event that
    /// needs it, or fails if that is the first of all.
    pub(crate) async fn page(
        &self,
        group: GroupId,
        scope: Scope,
        after: Mark,
        max: usize,
        wants: &TopicFilter<'_>,
    ) -> Result<MessagePage, Refused> {
        let read = self.partitions.ledger().event_page(group, cursor(after), max).await?;
        let LoggedPage { events, lost_upto } = read;
        let mut end = events.len();
        let mut pending: Vec<usize> =
            (0..end).filter(|n| is_in_scope(scope, &events[*n])).collect();
        let mut messages = BTreeMap::new();
        let mut fetched = Fetched::new();
        // One record names the next: refunds, payment, trip and booking. So there are at most four
        // calls to the database, each for all events of the page.
        while !pending.is_empty() {
            let mut missing = BTreeSet::new();
            let attempts = std::mem::take(&mut pending);
            for some in attempts.chunks(EVENTS_PER_YIELD) {
                for &n in some {
                    match self.message(group, &events[n], wants, &fetched)? {
                        Conversion::Done(message) => messages.extend(message.map(|it| (n, it))),
                        Conversion::Needs(key) => {
                            missing.insert(key);
                            pending.push(n);
                        }
                    }
                }
                tokio::task::yield_now().await;
            }
            let Some(&first) = pending.first() else { break };
            let keys = missing.iter().map(|key| key.to_bytes()).collect();
            match self.partitions.ledger().read_many(group, keys).await {
                Ok(values) => fetched.extend(missing.into_iter().zip(values)),
                Err(refused) if first == 0 => return Err(refused),
                Err(_) => {
                    end = first;
                    break;
                }
            }
        }
        messages.retain(|n, _| *n < end);
        Ok(MessagePage {
            messages: messages.into_values().collect(),
            upto: events[..end].last().map(|event| mark(event.cursor)),
            lost_upto: lost_upto.map(mark),
        })
    }

    fn message(
        &self,
        group: GroupId,
        logged: &LoggedEvent,
        wants: &TopicFilter<'_>,
        fetched: &Fetched,
    ) -> Result<Conversion, Refused> {
        let read = |key: Key| match fetched.get(&key) {
            Some(value) => Ok(value.clone()),
            None => self.partitions.ledger().read_stale(group, &key.to_bytes()),
        };
        let id = mark(logged.cursor).id(group);
        match message(logged, &read, wants) {
            Ok(Some(message)) => Ok(Conversion::Done(Some(Event {
                event_id: id,
                previous_event_id: id,
                event_type: message.topic.to_owned(),
                timestamp: rfc3339(logged.at),
                booking_id: message.booking,
                city_id: message.city.map(|city| city.0),
                content: message.content,
            }))),
            Ok(None) | Err(ConversionError::Erased) => Ok(Conversion::Done(None)),
            Err(ConversionError::Offloaded(key)) => Ok(Conversion::Needs(key)),
            Err(ConversionError::Ledger(refused)) => Err(refused),
            // A newer build wrote it. Its topics are not known here.
            Err(error @ (ConversionError::Codec(_) | ConversionError::Incomplete)) => {
                tracing::error!(event = %id, %error, "skipped event: failed to convert it to a message");
                Ok(Conversion::Done(None))
            }
        }
    }

    /// Returns the position before the first event of a time or later.
    pub(crate) async fn position_before(
        &self,
        group: GroupId,
        at: WallMs,
    ) -> Result<Mark, Refused> {
        let ledger = self.partitions.ledger();
        let mut position = ledger.event_before(group, at)?;
        loop {
            let events = ledger.events(group, position, usize::MAX).await?;
            let earlier = events.iter().take_while(|event| event.at < at);
            let last = earlier.last().map(|event| event.cursor);
            position = last.unwrap_or(position);
            if events.last().map(|event| event.cursor) != last || events.is_empty() {
                return Ok(mark(position));
            }
        }
    }

    /// Returns the time of the first event after a position.
    pub(crate) async fn next_event_time(
        &self,
        group: GroupId,
        after: Mark,
    ) -> Result<Option<WallMs>, Refused> {
        let next = self.partitions.ledger().events(group, cursor(after), 1).await?;
        Ok(next.first().map(|event| event.at))
    }
}

/// Returns true if an event is about a record of a scope. The slot of a city shows no tenant, so
/// its events are for the platform only.
fn is_in_scope(scope: Scope, logged: &LoggedEvent) -> bool {
    scope == Scope::All
        || codec::decode(&logged.event).is_ok_and(|event::Event { subject, .. }| {
            !matches!(subject, Key::SurgeTable(..)) && scope.owns(subject.slot())
        })
}
