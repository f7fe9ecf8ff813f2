//! The table of open streams: the client of each, its next queries, and the messages that wait
//! for its reader.

use proto::Slot;
use proto::machine::Topic;
use proto::quota::{FairPool, Holder, Permit, Shares};
use proto::record::people::party::Party;
use proto::rpc::{Followed, Following};
use std::collections::{BTreeMap, BTreeSet};
use std::mem;
use tokio::sync::mpsc;

/// Maximum number of messages that wait for one reader: all events of a booking with 64 offers that
/// were made and ended, and of a trip. A slower reader is disconnected, and continues from its last
/// position after it reconnects.
pub(super) const QUEUE_MAX: usize = 256;
/// Maximum number of streams of one rider or driver on one node. A phone that reconnects often
/// leaves connections behind that look alive for a minute. Beyond this limit, the oldest one is
/// closed.
pub(super) const STREAMS_PER_CLIENT_MAX: usize = 8;
/// The streams that a client gets even on a crowded node: the current one, and two left behind.
const STREAMS_PER_CLIENT_MIN: usize = 3;

/// An idle stream is polled once in this many turns: ten seconds. That moves its position past the
/// events of others, while its leader still has them in memory.
pub(super) const IDLE_POLL_TURNS: u64 = 40;
/// Idle streams are polled only once in this many turns, so that more of them share a message.
pub(super) const TURNS_PER_SECOND: u64 = 4;

/// The state of a stream, as a plain value.
pub(super) trait StreamState {
    /// A message of the stream.
    type Update;
    /// Returns the client of the stream. A table has only riders, or only drivers.
    fn client(&self) -> Party;
    /// Returns the queries for the leaders, a few at most.
    fn queries(&self) -> Vec<Following>;
    /// Returns true if the reader is not the client, but has a tracking link to their ride.
    fn is_guest(&self) -> bool {
        false
    }
    /// Returns true if a response of a replica that lags would tell the client something wrong.
    fn needs_leader(&self, _: &Followed) -> bool {
        false
    }
    /// Handles a response, which may come late or twice. Returns the messages to send, and how the
    /// stream continues.
    fn apply_events(&mut self, query: &Following, response: Followed) -> (Vec<Self::Update>, Next);
}

/// How a stream continues.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Next {
    /// It is polled again in its next turn.
    Wait,
    /// It has more queries and is polled at once.
    PollNow,
    /// All events were sent.
    End,
}

/// The number of a stream's client, and the stream's own number. Newer streams have greater ones.
pub(super) type StreamId = (u64, u64);

/// The messages that wait for a reader. They are boxed, because even an empty channel has room for
/// 32 values.
pub(crate) type Updates<T> = mpsc::Receiver<Box<T>>;

struct OpenStream<S: StreamState> {
    state: S,
    queue: mpsc::Sender<Box<S::Update>>,
    _permit: Permit,
}

/// The open streams. Thousands of phones reconnect at once after a node dies, so neither opening a
/// stream nor polling it at once passes over the streams of all other clients.
pub(super) struct Table<S: StreamState> {
    streams: BTreeMap<StreamId, OpenStream<S>>,
    /// The streams to poll at once. Some may have been closed since.
    due: BTreeSet<StreamId>,
    /// The records that each stream has asked about, with the turn in which it last did.
    followed: BTreeMap<(Topic, StreamId), u64>,
    /// The streams that are polled in each turn, until the leaders have nothing new for any of
    /// their queries. The value counts the open queries of this turn, and is `None` if another turn
    /// is needed.
    active: BTreeMap<StreamId, Option<usize>>,
    /// The latest turn.
    turn: u64,
    last_id: u64,
    permits: FairPool,
}

impl<S: StreamState> Table<S> {
    /// Creates a table for at most `max` streams.
    pub(super) fn new(max: usize) -> Self {
        Self {
            streams: BTreeMap::new(),
            due: BTreeSet::new(),
            followed: BTreeMap::new(),
            active: BTreeMap::new(),
            turn: 0,
            last_id: 0,
            permits: Shares::new(max).first_units(STREAMS_PER_CLIENT_MIN).into(),
        }
    }

    /// Opens a stream, which is polled at once. Returns `None` if there are too many. Dropping the
    /// receiver closes the stream.
    pub(super) fn open(&mut self, state: S) -> Option<(StreamId, Updates<S::Update>)> {
        let client = state.client();
        let client_key = match client {
            Party::Rider(rider) => rider.to_raw(),
            Party::Driver(driver) => driver.to_raw(),
        };
        // Guests never cost the rider a stream, nor each other.
        let client_key = if state.is_guest() { !client_key } else { client_key };
        let same_owner = self.streams.range((client_key, 0)..=(client_key, u64::MAX));
        let living = same_owner.filter(|(_, open)| !open.queue.is_closed());
        let living: Vec<StreamId> = living.map(|(id, _)| *id).collect();
        if living.len() >= STREAMS_PER_CLIENT_MAX {
            if state.is_guest() {
                return None;
            }
            self.streams.remove(&living[0]);
        }
        let holder = if state.is_guest() {
            Holder::stranger(&client_key.to_be_bytes())
        } else {
            Holder::person(client)
        };
        let permit = self.permits.try_acquire(holder).or_else(|| {
            self.sweep();
            self.permits.try_acquire(holder)
        })?;
        let (queue, news) = mpsc::channel(QUEUE_MAX);
        self.last_id += 1;
        let id = (client_key, self.last_id);
        self.streams.insert(id, OpenStream { state, queue, _permit: permit });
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

    /// Returns the queries of the streams that can't wait. In a turn, it adds those of all active
    /// streams, and of some idle ones.
    pub(super) fn queries(&mut self, turn: Option<u64>) -> Vec<(StreamId, Following)> {
        let mut due = mem::take(&mut self.due);
        if let Some(turn) = turn {
            self.turn = turn;
            due.extend(mem::take(&mut self.active).into_keys());
            if turn.is_multiple_of(IDLE_POLL_TURNS) {
                self.sweep();
                self.followed.retain(|_, asked| *asked + IDLE_POLL_TURNS >= turn);
            }
            if turn.is_multiple_of(TURNS_PER_SECOND) {
                let has_turn = |id: &&StreamId| {
                    (id.1 * TURNS_PER_SECOND + turn).is_multiple_of(IDLE_POLL_TURNS)
                };
                due.extend(self.streams.keys().filter(has_turn));
            }
        }
        let mut all = Vec::new();
        for id in due {
            let queries = self.queries_of(id);
            if !queries.is_empty() {
                self.active.insert(id, turn.map(|_| queries.len()));
            }
            all.extend(queries.into_iter().map(|query| (id, query)));
        }
        all
    }

    /// Notes that a leader has nothing new for a query of this turn.
    pub(super) fn note_up_to_date(&mut self, id: StreamId) {
        match self.active.get_mut(&id) {
            Some(Some(1)) => {
                self.active.remove(&id);
            }
            Some(Some(open)) => *open -= 1,
            Some(None) | None => {}
        }
    }

    /// Polls all streams that follow these slots in the next turn, because their changes are
    /// unknown.
    pub(super) fn activate_where(&mut self, is_affected: impl Fn(Slot) -> bool) {
        for (id, open) in &self.streams {
            if open.state.queries().iter().any(|query| is_affected(query.of.slot())) {
                self.active.insert(*id, None);
            }
        }
    }

    /// Returns the queries of a stream, and notes which records they are about.
    fn queries_of(&mut self, id: StreamId) -> Vec<Following> {
        let open = self.streams.get(&id).filter(|open| !open.queue.is_closed());
        let queries = open.map(|open| open.state.queries()).unwrap_or_default();
        for subject in queries.iter().flat_map(|query| query.of.topics()) {
            self.followed.insert((subject, id), self.turn);
        }
        queries
    }

    /// Marks the streams that follow these records to be polled at once. Returns true if there are
    /// any.
    pub(super) fn wake(&mut self, subjects: &[Topic]) -> bool {
        for subject in subjects {
            let streams =
                self.followed.range((*subject, (0, 0))..=(*subject, (u64::MAX, u64::MAX)));
            self.due.extend(streams.map(|((_, id), _)| *id));
        }
        !self.due.is_empty()
    }

    /// See [`StreamState::needs_leader`].
    pub(super) fn needs_leader(&self, id: StreamId, response: &Followed) -> bool {
        self.streams.get(&id).is_some_and(|open| open.state.needs_leader(response))
    }

    /// Marks a stream to be polled at once.
    pub(super) fn poll_now(&mut self, id: StreamId) {
        self.due.insert(id);
    }

    /// Passes a response to its stream. Returns true if the stream must be polled again at once.
    pub(super) fn apply_events(
        &mut self,
        id: StreamId,
        query: &Following,
        response: Followed,
    ) -> bool {
        let Some(open) = self.streams.get_mut(&id) else { return false };
        let has_records = response.now.is_some();
        let upto = Some(response.upto);
        let (updates, mut next) = open.state.apply_events(query, response);
        if has_records {
            self.active.insert(id, None);
            // The stream has ignored this response if an older one to the same query came first.
            let is_behind =
                |now: &Following| now.of == query.of && query.after < now.after && now.after < upto;
            // This also subscribes to the trip that a booking may have got.
            if self.queries_of(id).iter().any(is_behind) && next == Next::Wait {
                next = Next::PollNow;
            }
        }
        if next == Next::PollNow {
            self.poll_now(id);
        }
        self.send(id, updates);
        if next == Next::End {
            self.streams.remove(&id);
        }
        next == Next::PollNow
    }

    /// Sends one stream the messages that `produce` returns.
    pub(super) fn send_with(
        &mut self,
        id: StreamId,
        produce: impl FnOnce(&mut S) -> Vec<S::Update>,
    ) {
        if let Some(open) = self.streams.get_mut(&id) {
            let updates = produce(&mut open.state);
            self.send(id, updates);
        }
    }

    /// Sends messages to a stream. A reader that is too slow is disconnected.
    fn send(&mut self, id: StreamId, updates: Vec<S::Update>) {
        if let Some(open) = self.streams.get(&id)
            && !updates.into_iter().all(|update| open.queue.try_send(Box::new(update)).is_ok())
        {
            self.streams.remove(&id);
        }
    }

    pub(super) fn states(&self) -> impl Iterator<Item = (StreamId, &S)> {
        self.streams.iter().map(|(id, open)| (*id, &open.state))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::DriverId;
    use proto::rpc::{FollowTarget, Mark};
    use std::cell::Cell;
    use std::rc::Rc;

    /// A stream that sends the index of each response.
    struct Echo(u64);

    impl StreamState for Echo {
        type Update = u64;
        fn client(&self) -> Party {
            Party::Driver(DriverId::from_raw(self.0))
        }
        fn queries(&self) -> Vec<Following> {
            vec![query()]
        }
        fn apply_events(&mut self, _: &Following, response: Followed) -> (Vec<u64>, Next) {
            (vec![response.upto.index], Next::Wait)
        }
    }

    fn query() -> Following {
        Following { of: FollowTarget::Driver(DriverId::from_raw(1)), after: None, confirm: true }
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
            table.apply_events(number, &query(), respond(index));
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
    fn a_stream_over_the_limit_evicts_the_clients_oldest() {
        let mut table = Table::new(100);
        let (_, other) = table.open(Echo(2)).unwrap();
        let mut same_owner: Vec<_> =
            (0..STREAMS_PER_CLIENT_MAX).map(|_| table.open(Echo(1)).unwrap().1).collect();
        same_owner.push(table.open(Echo(1)).unwrap().1);
        let closed: Vec<bool> = same_owner.iter().map(mpsc::Receiver::is_closed).collect();
        assert_eq!(closed.iter().filter(|closed| **closed).count(), 1);
        assert!(closed[0] && !other.is_closed());
    }

    #[test]
    fn a_full_table_refuses_a_stream_until_one_is_closed() {
        let mut table = Table::new(1);
        let other = table.open(Echo(2)).unwrap();
        assert!(table.open(Echo(3)).is_none());
        drop(other);
        assert!(table.open(Echo(3)).is_some(), "a closed stream makes room");
    }

    #[test]
    fn a_stream_is_due_when_it_opens_and_when_somebody_hurries_it() {
        let mut table = Table::new(2);
        let (number, news) = table.open(Echo(1)).unwrap();
        assert_eq!(table.queries(None).len(), 1);
        assert_eq!(table.queries(None).len(), 0);
        assert_eq!(table.queries(Some(0)).len(), 1);
        table.poll_now(number);
        assert_eq!(table.queries(None).len(), 1);
        table.poll_now(number);
        drop(news);
        assert_eq!(table.queries(None).len(), 0, "the stream is closed");
    }

    #[test]
    fn closed_streams_of_a_party_do_not_cost_it_a_living_one() {
        let mut table = Table::new(2 * STREAMS_PER_CLIENT_MAX);
        let (_, oldest) = table.open(Echo(1)).unwrap();
        for _ in 0..STREAMS_PER_CLIENT_MAX {
            drop(table.open(Echo(1)).unwrap());
        }
        assert!(!oldest.is_closed());
    }

    /// A stream that counts how often the table reads whose it is.
    struct CountingStream(u64, Rc<Cell<usize>>);

    impl StreamState for CountingStream {
        type Update = ();
        fn client(&self) -> Party {
            self.1.update(|reads| reads + 1);
            Party::Driver(DriverId::from_raw(self.0))
        }
        fn queries(&self) -> Vec<Following> {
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
        let mut table = Table::new(2 * PHONES);
        let open = |phone| table.open(CountingStream(phone, Rc::clone(&reads))).unwrap();
        let _news: Vec<_> = (1..).take(PHONES).map(open).collect();
        assert_eq!(reads.get(), PHONES);
    }

    #[test]
    fn a_stream_is_polled_in_each_turn_only_until_its_leader_has_nothing_new() {
        let mut table = Table::new(1);
        let (id, _updates) = table.open(Echo(1)).unwrap();
        let mut turns = 0..;
        let mut polls = |table: &mut Table<Echo>, responds: bool| {
            let mut polls = 0;
            for turn in turns.by_ref().take(40) {
                polls += table.queries(Some(turn)).len();
                if responds {
                    table.note_up_to_date(id);
                }
            }
            polls
        };
        assert_eq!([false, true, true].map(|responds| polls(&mut table, responds)), [40, 2, 1]);
        table.poll_now(id);
        table.queries(None);
        table.note_up_to_date(id);
        assert_eq!(polls(&mut table, true), 2, "the response was older than the change");
        table.activate_where(|_| true);
        assert_eq!(polls(&mut table, true), 2);
    }

    #[test]
    fn a_change_wakes_the_streams_that_follow_its_record() {
        let mut table = Table::new(1);
        let _open = table.open(Echo(1)).unwrap();
        table.queries(None);
        let subject = |n| Vec::from_iter(FollowTarget::Driver(DriverId::from_raw(n)).topics());
        assert!(!table.wake(&subject(2)));
        assert!(table.wake(&subject(1)));
        assert_eq!(table.queries(None).len(), 1);
    }
}
