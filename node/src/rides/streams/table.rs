//! The table of open streams: the client of each, its next queries, and the messages that wait
//! for its reader.

use proto::Slot;
use proto::record::Key;
use proto::rpc::{Followed, Followee, Following};
use std::collections::{BTreeMap, BTreeSet};
use std::mem;
use tokio::sync::mpsc;

/// The most messages that wait for one reader: all events of a booking with 64 offers that were
/// made and ended, and of a trip. A slower reader is disconnected, and continues from its last
/// position after it reconnects.
pub(super) const QUEUE_MAX: usize = 256;
/// The most streams of one rider or driver on one node. A phone that reconnects often leaves
/// connections behind that look alive for a minute. Beyond this limit, the oldest one is closed.
pub(super) const EACH_MAX: usize = 8;

/// An idle stream is polled once in this many turns. That finds events whose push was lost, or
/// that a stuck replica on this node lacks: a
/// driver has fifteen seconds to answer an offer, and four turns take two.
const REST_TURNS: u64 = 4;

/// The state of a stream, as a plain value.
pub(super) trait StreamState {
    /// A message of the stream.
    type Down;
    /// Returns a number for the client of the stream. It is unique within a table.
    fn whose(&self) -> u64;
    /// Returns the queries for the leaders, a few at most.
    fn questions(&self) -> Vec<Following>;
    /// Returns true if every expected event will also be pushed. Then the leaders are polled less
    /// often.
    fn rests(&self) -> bool {
        false
    }
    /// Returns true if a response of a replica that lags would tell the client something wrong.
    fn needs_leader(&self, _: &Followed) -> bool {
        false
    }
    /// Handles a response, which may come late or twice. Returns the messages to send, and how the
    /// stream continues.
    fn apply_events(&mut self, question: &Following, response: Followed)
    -> (Vec<Self::Down>, Next);
}

/// How a stream continues.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Next {
    /// It is polled again in its next turn.
    Wait,
    /// It has more queries and is polled at once.
    Hurry,
    /// All events were sent.
    End,
}

/// The number of a stream's client, and the stream's own number. Newer streams have greater ones.
pub(super) type StreamId = (u64, u64);

/// Returns the records whose events a query is about.
fn subjects(of: Followee) -> impl Iterator<Item = Key> {
    let (own, trip) = match of {
        Followee::Booking { booking, trip } => (Key::Booking(booking), trip),
        Followee::Former { booking, trip } => (Key::Booking(booking), Some(trip)),
        Followee::Driver(driver) => (Key::Driver(driver), None),
    };
    [own].into_iter().chain(trip.map(Key::Trip))
}

struct Open<S: StreamState> {
    follower: S,
    queue: mpsc::Sender<S::Down>,
}

/// The open streams. Thousands of phones reconnect at once after a node dies, so neither opening a
/// stream nor polling it at once passes over the streams of all other clients.
pub(super) struct Table<S: StreamState> {
    streams: BTreeMap<StreamId, Open<S>>,
    /// The streams to poll at once. Some may have been closed since.
    due: BTreeSet<StreamId>,
    /// The records that each stream has asked about, with the turn in which it last did.
    followed: BTreeMap<(Key, StreamId), u64>,
    /// The latest turn.
    turn: u64,
    last: u64,
    max: usize,
}

impl<S: StreamState> Table<S> {
    /// Creates a table for at most `max` streams.
    pub(super) const fn new(max: usize) -> Self {
        Self {
            streams: BTreeMap::new(),
            due: BTreeSet::new(),
            followed: BTreeMap::new(),
            turn: 0,
            last: 0,
            max,
        }
    }

    /// Opens a stream, which is polled at once. Returns `None` if there are too many. Dropping the
    /// receiver closes the stream.
    pub(super) fn open(&mut self, follower: S) -> Option<(StreamId, mpsc::Receiver<S::Down>)> {
        let whose = follower.whose();
        let same_owner = self.streams.range((whose, 0)..=(whose, u64::MAX));
        let living = same_owner.filter(|(_, open)| !open.queue.is_closed());
        let living: Vec<StreamId> = living.map(|(id, _)| *id).collect();
        if living.len() >= EACH_MAX {
            self.streams.remove(&living[0]);
        }
        if self.streams.len() >= self.max {
            self.sweep();
        }
        if self.streams.len() >= self.max {
            return None;
        }
        let (queue, news) = mpsc::channel(QUEUE_MAX);
        self.last += 1;
        let id = (whose, self.last);
        self.streams.insert(id, Open { follower, queue });
        self.due.insert(id);
        Some((id, news))
    }

    /// Returns the number of open streams.
    pub(super) fn count(&mut self) -> usize {
        self.sweep();
        self.streams.len()
    }

    /// Removes streams whose receiver was dropped.
    fn sweep(&mut self) {
        self.streams.retain(|_, open| !open.queue.is_closed());
    }

    /// Returns the next queries. In a turn, these are the queries of all streams, except most of those
    /// that are idle, or that a replica on this node will wake. Without a turn, they are those of
    /// streams that can't wait.
    pub(super) fn questions(
        &mut self,
        turn: Option<u64>,
        has_replica: impl Fn(Slot) -> bool,
    ) -> Vec<(StreamId, Following)> {
        let mut due = mem::take(&mut self.due);
        if let Some(turn) = turn {
            self.turn = turn;
            if turn.is_multiple_of(REST_TURNS) {
                self.sweep();
                self.followed.retain(|_, asked| *asked + REST_TURNS >= turn);
            }
            let is_woken =
                |question: &Following| !question.confirm && has_replica(question.of.slot());
            let has_turn = |id: &StreamId, follower: &S| {
                (id.1 + turn).is_multiple_of(REST_TURNS)
                    || !follower.rests() && !follower.questions().iter().all(is_woken)
            };
            let polled = self.streams.iter().filter(|(id, open)| has_turn(id, &open.follower));
            due.extend(polled.map(|(id, _)| *id));
        }
        due.into_iter()
            .flat_map(|id| self.queries_of(id).into_iter().map(move |it| (id, it)))
            .collect()
    }

    /// Returns the queries of a stream, and notes which records they are about.
    fn queries_of(&mut self, id: StreamId) -> Vec<Following> {
        let open = self.streams.get(&id).filter(|open| !open.queue.is_closed());
        let questions = open.map(|open| open.follower.questions()).unwrap_or_default();
        for subject in questions.iter().flat_map(|question| subjects(question.of)) {
            self.followed.insert((subject, id), self.turn);
        }
        questions
    }

    /// Marks the streams that follow these records to be polled at once. Returns true if there are any.
    pub(super) fn wake(&mut self, subjects: &[Key]) -> bool {
        for subject in subjects {
            let streams =
                self.followed.range((*subject, (0, 0))..=(*subject, (u64::MAX, u64::MAX)));
            self.due.extend(streams.map(|((_, id), _)| *id));
        }
        !self.due.is_empty()
    }

    /// See [`StreamState::needs_leader`].
    pub(super) fn needs_leader(&self, id: StreamId, response: &Followed) -> bool {
        self.streams.get(&id).is_some_and(|open| open.follower.needs_leader(response))
    }

    /// Marks a stream to be polled at once.
    pub(super) fn hurry(&mut self, id: StreamId) {
        self.due.insert(id);
    }

    /// Passes a response to its stream. Returns true if the stream must be polled again at once.
    pub(super) fn apply_events(
        &mut self,
        id: StreamId,
        question: &Following,
        response: Followed,
    ) -> bool {
        let Some(open) = self.streams.get_mut(&id) else { return false };
        let has_records = response.now.is_some();
        let (downs, next) = open.follower.apply_events(question, response);
        if has_records {
            self.queries_of(id); // a booking may have got its trip
        }
        if next == Next::Hurry {
            self.hurry(id);
        }
        self.send(id, downs);
        if next == Next::End {
            self.streams.remove(&id);
        }
        next == Next::Hurry
    }

    /// Sends each stream the message that `say` returns for it, if any.
    pub(super) fn tell_all(&mut self, say: impl Fn(&S) -> Option<S::Down>) {
        self.streams.retain(|_, open| {
            say(&open.follower).is_none_or(|down| open.queue.try_send(down).is_ok())
        });
    }

    /// Sends one stream the messages that `say` returns.
    pub(super) fn tell(&mut self, id: StreamId, say: impl FnOnce(&mut S) -> Vec<S::Down>) {
        if let Some(open) = self.streams.get_mut(&id) {
            let downs = say(&mut open.follower);
            self.send(id, downs);
        }
    }

    /// Sends messages to a stream. A reader that is too slow is disconnected.
    fn send(&mut self, id: StreamId, downs: Vec<S::Down>) {
        if let Some(open) = self.streams.get(&id)
            && !downs.into_iter().all(|down| open.queue.try_send(down).is_ok())
        {
            self.streams.remove(&id);
        }
    }

    /// Returns the states of all streams.
    pub(super) fn states(&self) -> impl Iterator<Item = &S> {
        self.streams.values().map(|open| &open.follower)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::DriverId;
    use proto::rpc::{Followee, Mark};
    use std::cell::Cell;
    use std::rc::Rc;

    /// A stream that sends the index of each response.
    struct Echo(u64);

    impl StreamState for Echo {
        type Down = u64;
        fn whose(&self) -> u64 {
            self.0
        }
        fn questions(&self) -> Vec<Following> {
            vec![question()]
        }
        fn apply_events(&mut self, _: &Following, response: Followed) -> (Vec<u64>, Next) {
            (vec![response.upto.index], Next::Wait)
        }
    }

    fn question() -> Following {
        Following { of: Followee::Driver(DriverId::from_raw(1)), after: None, confirm: true }
    }

    fn respond(index: u64) -> Followed {
        let upto = Mark { index, n: 0 };
        let events = Vec::new();
        Followed { upto, afresh: false, more: false, events, now: None }
    }

    #[test]
    fn a_reader_that_is_too_far_behind_is_cut_off_after_what_waits_for_it() {
        let mut table = Table::new(1);
        let (number, mut waiting) = table.open(Echo(1)).unwrap();
        for index in 0..=QUEUE_MAX as u64 {
            assert_eq!(table.count(), 1, "cut off before {index}");
            table.apply_events(number, &question(), respond(index));
        }
        assert_eq!(table.count(), 0);
        let mut told = 0;
        while waiting.try_recv().is_ok() {
            told += 1;
        }
        assert_eq!(told, QUEUE_MAX);
        assert!(waiting.is_closed());
    }

    #[test]
    fn a_party_has_so_many_streams_and_the_newest_wins() {
        let mut table = Table::new(EACH_MAX + 1);
        let (_, other) = table.open(Echo(2)).unwrap();
        let mut same_owner: Vec<_> =
            (0..EACH_MAX).map(|_| table.open(Echo(1)).unwrap().1).collect();
        assert!(table.open(Echo(3)).is_none(), "the table is full");
        same_owner.push(table.open(Echo(1)).unwrap().1);
        let closed: Vec<bool> = same_owner.iter().map(mpsc::Receiver::is_closed).collect();
        assert_eq!(closed.iter().filter(|closed| **closed).count(), 1);
        assert!(closed[0] && !other.is_closed());
        drop(other);
        assert!(table.open(Echo(3)).is_some(), "a closed stream makes room");
    }

    #[test]
    fn a_stream_is_due_when_it_opens_and_when_somebody_hurries_it() {
        let mut table = Table::new(2);
        let (number, news) = table.open(Echo(1)).unwrap();
        assert_eq!(table.questions(None, |_| false).len(), 1);
        assert_eq!(table.questions(None, |_| false).len(), 0);
        assert_eq!(table.questions(Some(0), |_| false).len(), 1);
        table.hurry(number);
        assert_eq!(table.questions(None, |_| false).len(), 1);
        table.hurry(number);
        drop(news);
        assert_eq!(table.questions(None, |_| false).len(), 0, "the stream is closed");
    }

    #[test]
    fn closed_streams_of_a_party_do_not_cost_it_a_living_one() {
        let mut table = Table::new(2 * EACH_MAX);
        let (_, oldest) = table.open(Echo(1)).unwrap();
        for _ in 0..EACH_MAX {
            drop(table.open(Echo(1)).unwrap());
        }
        assert!(!oldest.is_closed());
    }

    /// A stream that counts how often the table reads whose it is.
    struct Watched(u64, Rc<Cell<usize>>);

    impl StreamState for Watched {
        type Down = ();
        fn whose(&self) -> u64 {
            self.1.update(|reads| reads + 1);
            self.0
        }
        fn questions(&self) -> Vec<Following> {
            Vec::new()
        }
        fn apply_events(&mut self, _: &Following, _: Followed) -> (Vec<()>, Next) {
            (Vec::new(), Next::Wait)
        }
    }

    #[test]
    fn thousands_of_phones_that_reconnect_at_once_do_not_pass_over_each_others_streams() {
        const PHONES: usize = 2_000;
        let reads = Rc::new(Cell::new(0));
        let mut table = Table::new(PHONES);
        let open = |phone| table.open(Watched(phone, Rc::clone(&reads))).unwrap();
        let _news: Vec<_> = (1..).take(PHONES).map(open).collect();
        assert_eq!(reads.get(), PHONES);
    }

    #[test]
    fn an_event_wakes_the_streams_that_follow_its_subject() {
        let mut table = Table::new(1);
        let _open = table.open(Echo(1)).unwrap();
        table.questions(None, |_| true);
        let subject = |n| [Key::Driver(DriverId::from_raw(n))];
        assert!(!table.wake(&subject(2)));
        assert!(table.wake(&subject(1)));
        assert_eq!(table.questions(None, |_| true).len(), 1);
    }
}
