//! Decoded pages of a partition's event log, in which events are found by their subject.
//!
//! Each replica has one page with its newest events, the *tail*. So an event is decoded once,
//! however many streams follow the partition. A follower who lags behind the tail is served from
//! pages that its request reads, at most [`EVENTS_PER_REQUEST_MAX`] events. Followers lag far
//! behind when this node was overloaded, and their requests must not make that worse.

use ledger::{Cursor, LoggedEvent, Refused};
use proto::record::Key;
use proto::record::events::event::{Event, EventKind};
use proto::rpc::{FollowTarget, FollowedEvent, Mark};
use proto::{GroupId, TripId, WallMs, codec};
use std::collections::{BTreeMap, VecDeque};
use std::iter;
use std::ops::Bound::{Excluded, Included};

/// Maximum number of events in a page, of all bookings and drivers together.
const EVENTS_PER_PAGE_MAX: usize = 1_024;
/// Maximum number of events that one request reads, of all partitions. It takes some milliseconds.
/// Queries that get no response are sent again, and those before them then have less to read.
const EVENTS_PER_REQUEST_MAX: usize = 4_096;
/// The tail keeps events for this long, in milliseconds. An idle stream asks every ten seconds, but
/// much later on an overloaded node. With 5 s, such a node spent 5 % of its CPU on reading events
/// again.
const TAIL_RETENTION_MS: u64 = 30_000;
/// Maximum number of events in a tail, at about 300 bytes each.
pub(super) const TAIL_EVENTS_MAX: usize = 8_192;
/// Maximum number of events in one response. The next response contains the rest.
const RESPONSE_EVENTS_MAX: usize = 64;

pub(super) const fn cursor(mark: Mark) -> Cursor {
    Cursor { index: mark.index, n: mark.n }
}

pub(super) const fn mark(cursor: Cursor) -> Mark {
    Mark { index: cursor.index, n: cursor.n }
}

/// Events after a log position.
#[derive(Debug)]
pub(super) struct FollowedEvents {
    after: Cursor,
    upto: Mark,
    /// The log may contain more than this page.
    full: bool,
    /// The events of bookings, trips and drivers, by their subject.
    events: BTreeMap<(Key, Mark), (WallMs, EventKind)>,
    /// The keys of `events` in the order of the log.
    order: VecDeque<(Key, Mark)>,
}

impl FollowedEvents {
    /// Creates a page without events, at a log position.
    pub(super) const fn empty(after: Cursor) -> Self {
        let upto = mark(after);
        Self { after, upto, full: false, events: BTreeMap::new(), order: VecDeque::new() }
    }

    /// Returns the log position that this page reaches.
    pub(super) const fn end_position(&self) -> Cursor {
        cursor(self.upto)
    }

    /// Returns true if this page begins at a log position or before it.
    pub(super) fn begins_by(&self, after: Cursor) -> bool {
        self.after <= after
    }

    /// Appends the events that follow this page in the log, and skips those that it has.
    pub(super) fn extend(&mut self, logged: &[LoggedEvent]) {
        let known = self.end_position();
        for logged in logged.iter().filter(|logged| logged.cursor > known) {
            self.upto = mark(logged.cursor);
            // An event that a newer build wrote is skipped.
            if let Ok(Event { subject, what }) = codec::decode(&logged.event)
                && matches!(subject, Key::Booking(_) | Key::Trip(_) | Key::Driver(_))
            {
                self.order.push_back((subject, self.upto));
                self.events.insert((subject, self.upto), (logged.at, what));
            }
        }
    }

    /// Drops the events that are too old or too many for a tail.
    pub(super) fn evict_oldest(&mut self) {
        let time = |page: &Self, key: Option<&(Key, Mark)>| Some(page.events.get(key?)?.0);
        let Some(newest) = time(self, self.order.back()) else { return };
        while time(self, self.order.front()).is_some_and(|at| {
            newest.since(at) > TAIL_RETENTION_MS || self.order.len() > TAIL_EVENTS_MAX
        }) && let Some(oldest) = self.order.pop_front()
        {
            self.events.remove(&oldest);
            self.after = cursor(oldest.1);
        }
    }

    /// Returns the events of one record after a log position.
    fn of(&self, key: Key, after: Mark) -> impl Iterator<Item = FollowedEvent> {
        let own =
            self.events.range((Excluded((key, after)), Included((key, after.max(self.upto)))));
        own.map(|((_, mark), (at, what))| FollowedEvent {
            mark: *mark,
            at: *at,
            what: what.clone(),
        })
    }

    /// Reads `max` events after a log position, or all if the log has fewer. `read` queries the
    /// log, whose replies may have fewer events than requested. Only an empty reply is the end.
    pub(super) async fn load<F>(
        after: Cursor,
        max: usize,
        read: impl Fn(Cursor, usize) -> F,
    ) -> Result<Self, Refused>
    where
        F: Future<Output = Result<Vec<LoggedEvent>, Refused>>,
    {
        let mut logged: Vec<LoggedEvent> = Vec::new();
        while logged.len() < max {
            let from = logged.last().map_or(after, |last| last.cursor);
            let part = read(from, max - logged.len()).await?;
            if part.is_empty() {
                break;
            }
            logged.extend(part);
        }
        Ok(Self::decode(after, &logged, max))
    }

    /// Decodes the events that were read for a request of `max` events.
    fn decode(after: Cursor, logged: &[LoggedEvent], max: usize) -> Self {
        let mut page = Self { full: logged.len() >= max, ..Self::empty(after) };
        page.extend(logged);
        page
    }

    /// Returns true if this page contains the events right after a log position.
    fn covers(&self, after: Cursor) -> bool {
        after == self.after || (self.after < after && after < cursor(self.upto))
    }

    /// Returns the events of one booking or driver after a log position, the position that they
    /// reach, and whether there may be more. The page contains the events of the whole partition.
    pub(super) fn events_for(
        &self,
        of: FollowTarget,
        after: Cursor,
    ) -> (Vec<FollowedEvent>, Mark, bool) {
        let after = mark(after);
        let (own, trip) = match of {
            FollowTarget::Booking { booking, trip } => (Key::Booking(booking), trip),
            FollowTarget::Former { trip, .. } => (Key::Trip(trip), None),
            FollowTarget::Driver(driver) => (Key::Driver(driver), None),
        };
        // A booking includes the events of its trip, for as long as it has that trip.
        let of_trip = |trip: Option<TripId>, after| {
            trip.into_iter().flat_map(move |trip| self.of(Key::Trip(trip), after)).peekable()
        };
        let mut steps = of_trip(trip, after);
        let mut found = Vec::new();
        for happened in self.of(own, after) {
            found.extend(iter::from_fn(|| steps.next_if(|step| step.mark < happened.mark)));
            if let EventKind::BookingAssigned { trip, .. }
            | EventKind::BookingReassigned { trip, .. } = happened.what
            {
                steps = of_trip(Some(trip), happened.mark);
            }
            found.push(happened);
        }
        found.extend(steps);
        found.truncate(RESPONSE_EVENTS_MAX);
        match found.get(RESPONSE_EVENTS_MAX - 1).map(|last| last.mark) {
            Some(upto) => (found, upto, self.full || upto != self.upto),
            None => (found, self.upto.max(after), self.full),
        }
    }
}

/// What one request has read so far. Its queries are ordered by partition and log position.
#[derive(Debug)]
pub(super) struct PageCache {
    page: Option<(GroupId, FollowedEvents)>,
    left: usize,
}

impl Default for PageCache {
    fn default() -> Self {
        Self { page: None, left: EVENTS_PER_REQUEST_MAX }
    }
}

impl PageCache {
    /// Returns the page that was read last if it contains the events right after a log position.
    pub(super) fn at(&self, group: GroupId, after: Cursor) -> Option<&FollowedEvents> {
        let last = self.page.as_ref().filter(|(of, page)| *of == group && page.covers(after));
        last.map(|(_, page)| page)
    }

    /// Returns how many events the next page may have, or `None` if the request has read enough.
    pub(super) fn next_page_size(&self) -> Option<usize> {
        Some(self.left.min(EVENTS_PER_PAGE_MAX)).filter(|room| *room > 0)
    }

    pub(super) fn replace(&mut self, group: GroupId, page: FollowedEvents) -> &FollowedEvents {
        self.left = self.left.saturating_sub(page.events.len());
        &self.page.insert((group, page)).1
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures_util::FutureExt;
    use proto::record::{DriverStatus, Initiator, TripState};
    use proto::{BookingId, DriverId, Slot};
    use std::future::ready;

    const START: Cursor = Cursor { index: 0, n: 0 };

    fn logged(events: Vec<(Key, EventKind)>) -> Vec<LoggedEvent> {
        (1..)
            .zip(events)
            .map(|(index, (subject, what))| LoggedEvent {
                cursor: Cursor { index, n: 0 },
                at: WallMs(5),
                event: codec::encode(&Event { subject, what }),
            })
            .collect()
    }

    fn page(events: Vec<(Key, EventKind)>) -> FollowedEvents {
        FollowedEvents::decode(START, &logged(events), EVENTS_PER_PAGE_MAX)
    }

    fn places((found, ..): (Vec<FollowedEvent>, Mark, bool)) -> Vec<u64> {
        found.into_iter().map(|happened| happened.mark.index).collect()
    }

    #[test]
    fn a_follower_is_told_of_their_own_and_of_nobody_elses() {
        let slot = Slot(7);
        let at = WallMs(5);
        let mine = BookingId::generate(slot, at, 1);
        let other = BookingId::generate(slot, at, 2);
        let ride = TripId::generate(slot, at, 1);
        let foreign = TripId::generate(slot, at, 2);
        let dee = DriverId::from_raw(9);
        let eve = DriverId::from_raw(10);
        let better = TripId::generate(slot, at, 3);
        let assigned = |trip| EventKind::BookingAssigned { driver: dee, trip };
        let moved =
            || EventKind::TripMoved { from: None, to: TripState::Assigned, by: Initiator::System };
        let page = page(vec![
            (Key::Booking(mine), EventKind::BookingCreated),
            (Key::Booking(other), EventKind::BookingCreated),
            (Key::Booking(other), assigned(foreign)),
            (Key::Trip(foreign), moved()),
            (Key::Booking(mine), assigned(ride)),
            (Key::Trip(ride), moved()),
            (Key::Trip(foreign), moved()),
            (Key::Driver(dee), EventKind::Availability(DriverStatus::Accepted)),
            (Key::Driver(eve), EventKind::Availability(DriverStatus::Free)),
            (Key::Booking(mine), EventKind::BookingReassigned { driver: eve, trip: better }),
            (Key::Trip(ride), moved()),
            (Key::Trip(better), moved()),
        ]);
        let of = |booking, trip| FollowTarget::Booking { booking, trip };
        assert_eq!(
            places(page.events_for(of(mine, None), START)),
            [1, 5, 6, 10, 12],
            "without the end of the old trip"
        );
        assert_eq!(places(page.events_for(of(other, None), START)), [2, 3, 4, 7]);
        assert_eq!(places(page.events_for(FollowTarget::Driver(dee), START)), [8]);
        let late = Cursor { index: 5, n: 0 };
        assert_eq!(
            places(page.events_for(of(mine, Some(ride)), late)),
            [6, 10, 12],
            "the follower has the trip"
        );
        let former = FollowTarget::Former { booking: mine, trip: ride };
        assert_eq!(places(page.events_for(former, START)), [6, 11]);
    }

    #[test]
    fn a_short_reply_of_the_log_is_not_its_end() {
        let dee = DriverId::from_raw(9);
        let log = logged(vec![(Key::Driver(dee), EventKind::Registered); 8]);
        let read = |after: Cursor, max: usize| {
            let rest = log.iter().filter(|event| event.cursor > after);
            ready(Ok(rest.take(max.min(3)).cloned().collect()))
        };
        let found = |max| {
            let page = FollowedEvents::load(START, max, read).now_or_never().unwrap().unwrap();
            let (found, _, more) = page.events_for(FollowTarget::Driver(dee), START);
            (found.len(), more)
        };
        assert_eq!([5, 8, 9].map(found), [(5, true), (8, true), (8, false)]);
    }

    #[test]
    fn what_is_too_much_for_one_response_is_told_in_the_next() {
        let dee = Key::Driver(DriverId::from_raw(9));
        let events =
            vec![(dee, EventKind::Availability(DriverStatus::Free)); RESPONSE_EVENTS_MAX + 3];
        let (found, upto, more) =
            page(events).events_for(FollowTarget::Driver(DriverId::from_raw(9)), START);
        assert_eq!(
            (found.len(), upto, more),
            (RESPONSE_EVENTS_MAX, found[RESPONSE_EVENTS_MAX - 1].mark, true)
        );
    }

    #[test]
    fn all_who_follow_share_the_pages_and_a_request_reads_only_so_much() {
        let here = GroupId(3);
        let elsewhere = GroupId(4);
        let at = |index| Cursor { index, n: 0 };
        let events =
            |count| vec![(Key::Driver(DriverId::from_raw(9)), EventKind::Registered); count];
        let mut cache = PageCache::default();
        assert!(cache.at(here, START).is_none());
        cache.replace(here, page(events(100)));
        assert!([START, at(1), at(99)].iter().all(|after| cache.at(here, *after).is_some()));
        assert!(cache.at(here, at(100)).is_none(), "the log may have newer events");
        assert!(cache.at(elsewhere, at(1)).is_none());
        while let Some(room) = cache.next_page_size() {
            assert!(room <= EVENTS_PER_PAGE_MAX);
            cache.replace(here, page(events(room)));
        }
        assert_eq!(cache.left, 0);
    }

    #[test]
    fn a_tail_has_each_event_once_and_says_where_it_begins() {
        let dee = DriverId::from_raw(9);
        let mut log = logged(vec![(Key::Driver(dee), EventKind::Registered); 4]);
        log[2].at = WallMs(6);
        log[3].at = WallMs(6 + TAIL_RETENTION_MS);
        let mut tail = FollowedEvents::empty(START);
        tail.extend(&log[..3]);
        tail.extend(&log[1..]);
        assert_eq!(places(tail.events_for(FollowTarget::Driver(dee), START)), [1, 2, 3, 4]);
        tail.evict_oldest();
        assert_eq!([0, 1].map(|n| tail.begins_by(log[n].cursor)), [false, true]);
        assert_eq!(places(tail.events_for(FollowTarget::Driver(dee), log[1].cursor)), [3, 4]);
        let later = Cursor { index: 9, n: u32::MAX };
        assert_eq!(
            tail.events_for(FollowTarget::Driver(dee), later).1,
            mark(later),
            "no position goes back"
        );
    }
}
