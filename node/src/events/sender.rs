//! Decides what a sink gets next, when its cursor moves, and how long to pause after an error. It
//! has no clock and no network.

use super::feed::{MessagePage, predecessors};
use api::Event;
use connectors::events::SinkError;
use proto::backoff::Backoff;
use proto::record::events::event::Mark;
use proto::record::events::sink::{DEAD_LETTERS_MAX, DeadLetter, SinkCursor};

/// The first pause after an error, in milliseconds. Each further one is twice as long.
const INITIAL_BACKOFF_MS: u64 = 100;
/// After this many rejections, a message is a dead letter.
const REJECTIONS_MAX: u32 = 8;

/// What to do after an error.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ErrorAction {
    /// Wait, and send the same messages again.
    RetryAfter { ms: u64 },
    /// The message is a dead letter. Send the next one.
    Skip,
}

/// The sender of one partition to one sink.
#[derive(Debug)]
pub(crate) struct Sender {
    cursor: SinkCursor,
    /// What was read after the cursor and is not stored by the sink yet.
    queue: Vec<Event>,
    /// How many messages of the queue the sink has stored.
    sent: usize,
    /// The position that the queue reaches. Events without a message may follow the last one.
    upto: Mark,
    errors: u32,
    rejections: u32,
    backoff: Backoff,
}

impl Sender {
    /// Continues from a cursor.
    pub(crate) fn new(cursor: SinkCursor, backoff_max_ms: u64) -> Self {
        let upto = cursor.position;
        let queue = Vec::new();
        let backoff = Backoff::new(INITIAL_BACKOFF_MS, backoff_max_ms);
        Self { cursor, queue, sent: 0, upto, errors: 0, rejections: 0, backoff }
    }

    /// Returns how far the sink has everything.
    pub(crate) const fn cursor(&self) -> &SinkCursor {
        &self.cursor
    }

    /// Takes the events that follow the cursor, with the messages that the sink wants.
    pub(crate) fn read(&mut self, page: MessagePage, wants: impl Fn(&str) -> bool) {
        if let Some(lost) = page.lost_upto {
            // Each consumer then notices that messages are missing.
            self.cursor.last = predecessors(lost);
            self.cursor.position = lost.max(self.cursor.position);
        }
        // The sink may want a topic again later. The next message then names the cursor's position,
        // and consumers notice that others were not sent.
        self.cursor.last.retain(|topic, _| wants(topic));
        let mut last = self.cursor.last.clone();
        let start = self.cursor.position;
        let wanted = page.messages.into_iter().filter(|message| wants(&message.event_type));
        let chained = wanted.map(|message| {
            let id = message.event_id;
            let previous = last.insert(message.event_type.clone(), id.into()).unwrap_or(start);
            Event { previous_event_id: previous.id(id.partition), ..message }
        });
        self.queue = chained.collect();
        self.sent = 0;
        self.upto = page.upto.unwrap_or(start);
        self.finish();
    }

    /// Returns the next messages to send, at most `max`. Empty if the log must be read.
    pub(crate) fn next_batch(&self, max: usize) -> &[Event] {
        let left = &self.queue[self.sent..];
        &left[..left.len().min(max)]
    }

    /// The sink has stored the next `count` messages.
    pub(crate) fn on_stored(&mut self, count: usize) {
        for message in self.queue.iter().skip(self.sent).take(count) {
            let position = message.event_id.into();
            self.cursor.last.insert(message.event_type.clone(), position);
            self.cursor.position = position;
        }
        self.sent += count;
        self.errors = 0;
        self.rejections = 0;
        self.finish();
    }

    /// The sink has not stored the next messages, or at least not all of them.
    pub(crate) fn on_failed(&mut self, error: &SinkError) -> ErrorAction {
        if let SinkError::Rejected(status) = *error {
            self.rejections += 1;
            if self.rejections == REJECTIONS_MAX
                && let Some(message) = self.queue.get(self.sent)
            {
                let event = message.event_id.into();
                if self.cursor.dead.len() == DEAD_LETTERS_MAX {
                    self.cursor.dead.remove(0);
                }
                self.cursor.dead.push(DeadLetter { event, status });
                self.on_stored(1);
                return ErrorAction::Skip;
            }
        }
        let ms = self.backoff.delay_ms(self.errors);
        self.errors += 1;
        ErrorAction::RetryAfter { ms }
    }

    /// Forgets the messages, because they are read again after a pause. Memory must not grow while
    /// a sink is down.
    pub(crate) fn clear_queue(&mut self) {
        self.queue = Vec::new();
        self.sent = 0;
        self.upto = self.cursor.position;
    }

    /// Moves the cursor over the events after the last message.
    fn finish(&mut self) {
        if self.sent == self.queue.len() {
            self.cursor.position = self.upto.max(self.cursor.position);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use proto::consumer::{Verdict, classify};
    use proto::{BookingId, EventId, GroupId, Slot, WallMs};
    use std::collections::BTreeMap;

    const GROUP: GroupId = GroupId(7);
    const TOPICS: [&str; 3] = ["trip.created", "trip.started", "trip.completed"];

    const fn at(index: u64) -> Mark {
        Mark { index, n: 0 }
    }

    /// Every third event has no message.
    fn log(events: u64) -> Vec<(Mark, Option<&'static str>)> {
        let number = |index: u64| usize::try_from(index % 7).unwrap() % 3;
        let topic = |index: u64| (!index.is_multiple_of(3)).then(|| TOPICS[number(index)]);
        (1..=events).map(|index| (at(index), topic(index))).collect()
    }

    fn page(log: &[(Mark, Option<&'static str>)], after: Mark, max: usize) -> MessagePage {
        let next = log.iter().filter(|(position, _)| *position > after).take(max);
        let message = |(position, topic): &(Mark, Option<&'static str>)| {
            let id = position.id(GROUP);
            topic.map(|topic| Event {
                event_id: id,
                previous_event_id: id,
                event_type: topic.to_owned(),
                timestamp: String::new(),
                booking_id: Some(BookingId::generate(Slot(7), WallMs(1), 1)),
                city_id: Some(1),
                content: BTreeMap::new(),
            })
        };
        MessagePage {
            messages: next.clone().filter_map(message).collect(),
            upto: next.last().map(|(position, _)| *position),
            lost_upto: None,
        }
    }

    fn cursor(index: u64) -> SinkCursor {
        let last = predecessors(at(index));
        SinkCursor { position: at(index), last, dead: Vec::new(), rewinds: 0 }
    }

    fn ids(messages: &[Event]) -> Vec<(u64, u64)> {
        let both = |event: &Event| (event.previous_event_id.index, event.event_id.index);
        messages.iter().map(both).collect()
    }

    #[test]
    fn each_message_names_the_one_before_it_in_its_topic() {
        let log = log(9);
        let mut sender = Sender::new(cursor(0), 5_000);
        sender.read(page(&log, at(0), 9), |_| true);
        // The topics of 1, 2, 4, 5, 7 and 8 are started, completed, started, completed, created and
        // started.
        assert_eq!(ids(sender.next_batch(99)), [(0, 1), (0, 2), (1, 4), (2, 5), (0, 7), (4, 8)]);
        assert_eq!(ids(sender.next_batch(2)), [(0, 1), (0, 2)]);
        sender.on_stored(2);
        assert_eq!(sender.cursor().position, at(2));
        sender.on_stored(4);
        assert_eq!(sender.cursor().position, at(9), "the last event has no message");
        assert!(sender.next_batch(99).is_empty());
        let mut sender = Sender::new(cursor(0), 5_000);
        sender.read(page(&log, at(0), 9), |topic| topic == "trip.created");
        assert_eq!(ids(sender.next_batch(99)), [(0, 7)]);
    }

    #[test]
    fn backoff_grows_and_resets_after_a_success() {
        let log = log(9);
        let mut sender = Sender::new(cursor(0), 5_000);
        let failed = SinkError::Failed("it is down".to_owned());
        let pauses: Vec<ErrorAction> = (0..8).map(|_| sender.on_failed(&failed)).collect();
        let expected = [100, 200, 400, 800, 1_600, 3_200, 5_000, 5_000];
        assert_eq!(pauses, expected.map(|ms| ErrorAction::RetryAfter { ms }));
        sender.read(page(&log, at(0), 9), |_| true);
        sender.on_stored(1);
        assert_eq!(sender.on_failed(&failed), ErrorAction::RetryAfter { ms: 100 });
        sender.clear_queue();
        assert_eq!((sender.next_batch(9).len(), sender.cursor().position), (0, at(1)));
    }

    #[test]
    fn a_message_that_is_refused_eight_times_is_a_dead_letter() {
        let log = log(99);
        let mut sender = Sender::new(cursor(0), 60_000);
        for _ in 0..=DEAD_LETTERS_MAX {
            for _ in 1..REJECTIONS_MAX {
                sender.read(page(&log, sender.cursor().position, 99), |_| true);
                assert!(matches!(
                    sender.on_failed(&SinkError::Rejected(422)),
                    ErrorAction::RetryAfter { .. }
                ));
            }
            assert_eq!(sender.on_failed(&SinkError::Rejected(422)), ErrorAction::Skip);
        }
        let dead = &sender.cursor().dead;
        assert_eq!((dead.len(), dead[0]), (16, DeadLetter { event: at(2), status: 422 }));
        // The consumer notices that the message is missing.
        let next = &sender.next_batch(1)[0];
        assert!(next.previous_event_id.index > 0);
    }

    #[test]
    fn every_consumer_notices_lost_events() {
        let log = log(30);
        let mut sender = Sender::new(cursor(4), 5_000);
        let page = MessagePage { lost_upto: Some(at(10)), ..page(&log, at(10), 30) };
        sender.read(page, |_| true);
        assert_eq!(ids(sender.next_batch(4)), [(10, 11), (10, 13), (13, 14), (10, 16)]);
    }

    #[test]
    fn a_consumer_notices_what_was_not_sent_while_its_sink_did_not_want_the_topic() {
        let log = log(40);
        let topic = "trip.created";
        let mut sender = Sender::new(cursor(0), 5_000);
        let mut read = |events, wants: fn(&str) -> bool| -> Vec<Event> {
            sender.read(page(&log, sender.cursor().position, events), wants);
            let sent = sender.next_batch(99).to_vec();
            sender.on_stored(sent.len());
            sent.into_iter().filter(|message| message.event_type == topic).collect()
        };
        let before = read(9, |_| true);
        let missed = read(9, |topic| topic != "trip.created");
        let after = read(9, |_| true);
        assert_eq!((before.len(), missed.len(), after.len()), (1, 0, 1));
        let verdict =
            classify(Some(before[0].event_id), after[0].event_id, after[0].previous_event_id);
        assert_eq!(verdict, Verdict::Missing);
    }

    /// A consumer that takes each message once.
    #[derive(Default)]
    struct Consumer {
        stored: BTreeMap<String, EventId>,
        taken: Vec<u64>,
        gaps: u32,
    }

    impl Consumer {
        fn take(&mut self, event: &Event) {
            let stored = self.stored.get(&event.event_type).copied();
            match classify(stored, event.event_id, event.previous_event_id) {
                Verdict::Take => {
                    self.taken.push(event.event_id.index);
                    self.stored.insert(event.event_type.clone(), event.event_id);
                }
                Verdict::Repeat => {}
                Verdict::Missing => self.gaps += 1,
            }
        }
    }

    /// What happens next to one of two leaders. The second one is deposed, and does not know it.
    #[derive(Debug, Clone, Copy)]
    enum Step {
        /// Sends some messages, and gets the response.
        Sends(usize),
        /// Sends some messages, and gets no response.
        NoResponse(usize),
        /// Stores the cursor. It only moves from where the leader knows it.
        Stores,
        /// Starts again from the stored cursor.
        Restarts,
    }

    fn steps() -> impl Strategy<Value = Vec<(usize, Step)>> {
        let step = prop_oneof![
            (1usize..9).prop_map(Step::Sends),
            (1usize..9).prop_map(Step::NoResponse),
            Just(Step::Stores),
            Just(Step::Restarts),
        ];
        prop::collection::vec((0usize..2, step), 1..80)
    }

    proptest! {
        #[test]
        fn a_consumer_takes_each_message_once_whatever_two_senders_do(steps in steps()) {
            let log = log(60);
            let mut stored = cursor(0);
            let mut consumer = Consumer::default();
            let mut senders = [0, 1].map(|_| (Sender::new(cursor(0), 5_000), at(0)));
            for (who, step) in steps {
                let (sender, known) = &mut senders[who];
                if sender.next_batch(1).is_empty() {
                    sender.read(page(&log, sender.cursor().position, 5), |_| true);
                }
                match step {
                    Step::Sends(max) => {
                        let batch = sender.next_batch(max).to_vec();
                        batch.iter().for_each(|event| consumer.take(event));
                        sender.on_stored(batch.len());
                    }
                    Step::NoResponse(max) => {
                        sender.next_batch(max).iter().for_each(|event| consumer.take(event));
                        sender.on_failed(&SinkError::Failed(String::new()));
                        sender.clear_queue();
                    }
                    Step::Stores if stored.position == *known => {
                        stored = sender.cursor().clone();
                        *known = stored.position;
                    }
                    Step::Stores | Step::Restarts => {
                        *known = stored.position;
                        *sender = Sender::new(stored.clone(), 5_000);
                    }
                }
            }
            prop_assert_eq!(consumer.gaps, 0);
            for topic in TOPICS {
                let topic_of = |index: u64| log[usize::try_from(index).unwrap() - 1].1;
                let of_topic = |index: &u64| topic_of(*index) == Some(topic);
                let taken: Vec<u64> = consumer.taken.iter().copied().filter(of_topic).collect();
                let made = log.iter().map(|(position, _)| position.index).filter(of_topic);
                prop_assert_eq!(&taken, &made.take(taken.len()).collect::<Vec<_>>());
            }
        }
    }
}
