//! The pages of the logs that one request reads. All queries about one partition are served
//! from the same pages of its log. One request reads at most [`READ_MAX`] events. Followers lag far
//! behind when this node was overloaded, and their requests must not make that worse.

use ledger::{Cursor, LoggedEvent, Refused};
use proto::record::Key;
use proto::record::events::event::{Event, EventKind};
use proto::rpc::{Followee, Happened, Mark};
use proto::{GroupId, WallMs, codec};

/// Maximum number of events in a page, of all bookings and drivers together.
const PAGE_MAX: usize = 1_024;
/// Maximum number of events that one request reads, of all partitions. It takes some milliseconds.
/// Queries that get no response are sent again, and those before them then have less to read.
const READ_MAX: usize = 4_096;
/// Maximum number of events in one response. The next response contains the rest.
const TOLD_MAX: usize = 64;

pub(super) const fn cursor(mark: Mark) -> Cursor {
    Cursor { index: mark.index, n: mark.n }
}

pub(super) const fn mark(cursor: Cursor) -> Mark {
    Mark { index: cursor.index, n: cursor.n }
}

/// Events after a log position.
#[derive(Debug)]
pub(super) struct Page {
    after: Cursor,
    upto: Mark,
    /// The log may contain more than this page.
    full: bool,
    events: Vec<(Mark, WallMs, Event)>,
}

impl Page {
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
        let upto = mark(logged.last().map_or(after, |last| last.cursor));
        let read = |logged: &LoggedEvent| {
            // An event that a newer build wrote is skipped.
            let event = codec::decode(&logged.event).ok()?;
            Some((mark(logged.cursor), logged.at, event))
        };
        let full = logged.len() >= max;
        Self { after, upto, full, events: logged.iter().filter_map(read).collect() }
    }

    /// Returns true if this page contains the events right after a log position.
    fn covers(&self, after: Cursor) -> bool {
        after == self.after || (self.after < after && after < cursor(self.upto))
    }

    /// Returns the events of one booking or driver after a log position, the position that they
    /// reach, and whether there may be more. The page contains the events of the whole partition.
    pub(super) fn told(&self, of: Followee, after: Cursor) -> (Vec<Happened>, Mark, bool) {
        let (booking, mut trip) = match of {
            Followee::Booking { booking, trip } => (Some(booking), trip),
            Followee::Former { trip, .. } => (None, Some(trip)),
            Followee::Driver(_) => (None, None),
        };
        let mut told = Vec::new();
        let first = self.events.partition_point(|(at, ..)| *at <= mark(after));
        for (mark, at, Event { subject, what }) in &self.events[first..] {
            #[expect(clippy::wildcard_enum_match_arm, reason = "no other records are followed")]
            let concerned = match *subject {
                Key::Booking(id) => booking == Some(id),
                Key::Trip(id) => trip == Some(id),
                Key::Driver(id) => of == Followee::Driver(id),
                _ => false,
            };
            if !concerned {
                continue;
            }
            if let EventKind::BookingAssigned { trip: created, .. }
            | EventKind::BookingReassigned { trip: created, .. } = what
            {
                trip = Some(*created);
            }
            told.push(Happened { mark: *mark, at: *at, what: what.clone() });
            if told.len() == TOLD_MAX {
                return (told, *mark, self.full || *mark != self.upto);
            }
        }
        (told, self.upto, self.full)
    }
}

/// What one request has read so far. Its questions are ordered by partition and log position.
#[derive(Debug)]
pub(super) struct Reading {
    page: Option<(GroupId, Page)>,
    left: usize,
}

impl Default for Reading {
    fn default() -> Self {
        Self { page: None, left: READ_MAX }
    }
}

impl Reading {
    /// Returns the page that was read last if it contains the events right after a log position.
    pub(super) fn at(&self, group: GroupId, after: Cursor) -> Option<&Page> {
        let last = self.page.as_ref().filter(|(of, page)| *of == group && page.covers(after));
        last.map(|(_, page)| page)
    }

    /// Returns how many events the next page may have, or `None` if the request has read enough.
    pub(super) fn room(&self) -> Option<usize> {
        Some(self.left.min(PAGE_MAX)).filter(|room| *room > 0)
    }

    /// Replaces the page.
    pub(super) fn turn(&mut self, group: GroupId, page: Page) -> &Page {
        self.left = self.left.saturating_sub(page.events.len());
        &self.page.insert((group, page)).1
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures_util::FutureExt;
    use proto::record::{DriverStatus, Initiator, TripState};
    use proto::{BookingId, DriverId, Slot, TripId};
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

    fn page(events: Vec<(Key, EventKind)>) -> Page {
        Page::decode(START, &logged(events), PAGE_MAX)
    }

    fn places((told, ..): (Vec<Happened>, Mark, bool)) -> Vec<u64> {
        told.into_iter().map(|happened| happened.mark.index).collect()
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
        let of = |booking, trip| Followee::Booking { booking, trip };
        assert_eq!(
            places(page.told(of(mine, None), START)),
            [1, 5, 6, 10, 12],
            "without the end of the old trip"
        );
        assert_eq!(places(page.told(of(other, None), START)), [2, 3, 4, 7]);
        assert_eq!(places(page.told(Followee::Driver(dee), START)), [8]);
        let late = Cursor { index: 5, n: 0 };
        assert_eq!(
            places(page.told(of(mine, Some(ride)), late)),
            [6, 10, 12],
            "the follower has the trip"
        );
        let former = Followee::Former { booking: mine, trip: ride };
        assert_eq!(places(page.told(former, START)), [6, 11]);
    }

    #[test]
    fn a_short_reply_of_the_log_is_not_its_end() {
        let dee = DriverId::from_raw(9);
        let log = logged(vec![(Key::Driver(dee), EventKind::Registered); 8]);
        let read = |after: Cursor, max: usize| {
            let rest = log.iter().filter(|event| event.cursor > after);
            ready(Ok(rest.take(max.min(3)).cloned().collect()))
        };
        let told = |max| {
            let page = Page::load(START, max, read).now_or_never().unwrap().unwrap();
            let (told, _, more) = page.told(Followee::Driver(dee), START);
            (told.len(), more)
        };
        assert_eq!([5, 8, 9].map(told), [(5, true), (8, true), (8, false)]);
    }

    #[test]
    fn what_is_too_much_for_one_response_is_told_in_the_next() {
        let dee = Key::Driver(DriverId::from_raw(9));
        let events = vec![(dee, EventKind::Availability(DriverStatus::Free)); TOLD_MAX + 3];
        let (told, upto, more) = page(events).told(Followee::Driver(DriverId::from_raw(9)), START);
        assert_eq!((told.len(), upto, more), (TOLD_MAX, told[TOLD_MAX - 1].mark, true));
    }

    #[test]
    fn all_who_follow_share_the_pages_and_a_request_reads_only_so_much() {
        let here = GroupId(3);
        let elsewhere = GroupId(4);
        let at = |index| Cursor { index, n: 0 };
        let events =
            |count| vec![(Key::Driver(DriverId::from_raw(9)), EventKind::Registered); count];
        let mut reading = Reading::default();
        assert!(reading.at(here, START).is_none());
        reading.turn(here, page(events(100)));
        assert!([START, at(1), at(99)].iter().all(|after| reading.at(here, *after).is_some()));
        assert!(reading.at(here, at(100)).is_none(), "the log may have newer events");
        assert!(reading.at(elsewhere, at(1)).is_none());
        while let Some(room) = reading.room() {
            assert!(room <= PAGE_MAX);
            reading.turn(here, page(events(room)));
        }
        assert_eq!(reading.left, 0);
    }
}
