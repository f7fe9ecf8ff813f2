//! A sink of events, without sockets. All nodes share one. Until it is calmed, it loses messages
//! and responds. A consumer takes what it stores.

use crate::random::SeededRng;
use crate::world::libc_overrides;
use api::Event;
use connectors::events::{ConfiguredSink, Sink, SinkError, Start};
use ledger::BoxFuture;
use parking_lot::Mutex;
use sim_harness::checker::Violation;
use sim_harness::checker::events::check_events;
use sim_harness::history::AtEnd;
use sim_harness::history::events::Received;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::sleep;

/// Maximum number of messages in one delivery.
const BATCH_MAX: usize = 5;
/// How long a response takes, in milliseconds. The longest is later than any node waits.
const RESPONSE_MS: std::ops::Range<u64> = 1..50;
const LATE_MS: std::ops::Range<u64> = 1_000..12_000;
/// The share of deliveries with each fault, in percent.
const FAULT_PCT: u32 = 10;

struct SinkState {
    rng: SeededRng,
    calm: bool,
    received: Received,
}

pub struct SimulatedSink(Mutex<SinkState>);

impl std::fmt::Debug for SimulatedSink {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("SimulatedSink")
    }
}

impl SimulatedSink {
    /// Creates the sink of a run.
    pub fn new(seed: u64) -> Self {
        let rng = SeededRng::of(seed, "sink");
        Self(Mutex::new(SinkState { rng, calm: false, received: Received::default() }))
    }

    pub fn end_faults(&self) {
        self.0.lock().calm = true;
    }

    /// Returns the sink as nodes use it.
    pub fn target(self: Arc<Self>) -> ConfiguredSink {
        let topics = BTreeSet::new();
        ConfiguredSink {
            name: "simulated".into(),
            topics,
            start: Start::Oldest,
            tenant: None,
            sink: self,
            locations: None,
        }
    }

    /// Compares what the consumer has with the records at the end.
    pub fn check(&self, at_end: &AtEnd) -> Vec<Violation> {
        check_events(&self.0.lock().received, at_end)
    }

    /// Returns the events that the consumer has taken.
    pub fn events(&self) -> Vec<Event> {
        self.0.lock().received.taken.iter().map(|it| it.event.clone()).collect()
    }

    /// Stores some messages. Returns the response, and how long it takes.
    fn store(&self, messages: &[Event]) -> (Duration, Result<(), SinkError>) {
        let mut state = self.0.lock();
        let SinkState { rng, calm, received } = &mut *state;
        let mut fault = || !*calm && rng.percent(FAULT_PCT);
        let is_lost = fault();
        let is_partial = fault();
        let has_no_response = fault();
        let is_late = fault();
        let count = match (is_lost, is_partial) {
            (true, _) => 0,
            (false, true) => messages.len() / 2,
            (false, false) => messages.len(),
        };
        let now = libc_overrides::EPOCH + libc_overrides::now();
        let now_ms = u64::try_from(now.as_millis()).unwrap_or(u64::MAX);
        for message in &messages[..count] {
            received.take(message.clone(), now_ms);
        }
        let takes = rng.ms(if is_late { LATE_MS } else { RESPONSE_MS });
        let is_stored = count == messages.len() && !has_no_response;
        (takes, if is_stored { Ok(()) } else { Err(SinkError::Failed("no response".into())) })
    }
}

impl Sink for SimulatedSink {
    fn batch_max(&self) -> usize {
        BATCH_MAX
    }

    fn deliver<'a>(&'a self, messages: &'a [Event]) -> BoxFuture<'a, Result<(), SinkError>> {
        Box::pin(async move {
            let (takes, response) = self.store(messages);
            sleep(takes).await;
            response
        })
    }
}
