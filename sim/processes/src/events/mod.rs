//! A consumer of the events that a cluster sends to NATS JetStream. It knows only
//! `docs/guides/operators/events.md`, and takes each message once with the consumer's rule.

mod server;

pub(crate) use server::NatsServer;

use crate::report::EventStats;
use crate::report::progress::Printer;
use api::Event;
use async_nats::ConnectOptions;
use async_nats::jetstream::consumer::{DeliverPolicy, push::OrderedConfig};
use async_nats::jetstream::{self, Context, stream};
use futures_util::TryStreamExt as _;
use parking_lot::Mutex;
use proto::EventId;
use proto::units::Clock;
use serde_json::json;
use sim_harness::checker::Violation;
use sim_harness::checker::events::check_events;
use sim_harness::history::AtEnd;
use sim_harness::history::events::{ConsumedEvent, Received};
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::Arc;
use std::time::Duration;
use tokio::task::JoinHandle;
use tokio::time::{sleep, timeout};

/// The stream of a run. It is deleted first, because two clusters use the same event ids.
const STREAM: &str = "HANSOM_DEMO";
/// How soon a failed read is repeated, and how often new topics are shown.
const POLL_INTERVAL: Duration = Duration::from_millis(300);
/// After this silence the stream is requested again. The library would do that itself after a crash
/// of the server, but with a backoff of up to 10 s.
const IDLE_TIMEOUT: Duration = Duration::from_secs(2);
/// After the end of a run, the last messages may take this long. A cluster that has just lost nodes
/// needs some seconds.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(30);

/// A stream of events that is being read. Dropping it ends that.
#[derive(Debug)]
pub(crate) struct EventConsumer {
    address: String,
    received: Arc<Mutex<Received>>,
    reader: JoinHandle<()>,
}

impl Drop for EventConsumer {
    fn drop(&mut self) {
        self.reader.abort();
    }
}

impl EventConsumer {
    /// Creates the stream at a server, as in `127.0.0.1:4222`, and starts to read it.
    pub(crate) async fn open(address: &str, clock: &Arc<dyn Clock>) -> io::Result<Self> {
        let options = ConnectOptions::new().reconnect_delay_callback(|_| POLL_INTERVAL);
        let nats = jetstream::new(options.connect(address).await.map_err(io::Error::other)?);
        let _may_be_missing = nats.delete_stream(STREAM).await;
        let subjects = vec!["hansom.>".to_owned()];
        let config = stream::Config { name: STREAM.to_owned(), subjects, ..Default::default() };
        let failed = |error| io::Error::other(format!("failed to create the NATS stream: {error}"));
        nats.create_stream(config).await.map_err(failed)?;
        let received = Arc::<Mutex<Received>>::default();
        let to = Arc::clone(&received);
        let clock = Arc::clone(clock);
        let reader = tokio::spawn(async move {
            let mut last = 0;
            loop {
                let _lost = read(&nats, &mut last, &to, &*clock).await;
                sleep(POLL_INTERVAL).await;
            }
        });
        Ok(Self { address: address.to_owned(), received, reader })
    }

    /// Returns the nodes' file of sinks.
    pub(crate) fn settings(&self) -> String {
        let address = format!("nats://{}", self.address);
        let sink = json!({ "name": "demo", "kind": "nats", "address": address, "start": "oldest" });
        json!([sink]).to_string()
    }

    /// Returns when each event happened that has arrived, in milliseconds since 1970.
    pub(crate) fn times(&self) -> BTreeMap<EventId, f64> {
        let received = self.received.lock();
        let time =
            |taken: &ConsumedEvent| (taken.event.event_id, taken.at_ms as f64 - taken.after_ms);
        received.taken.iter().map(time).collect()
    }

    /// Prints the first message of each topic as it arrives, until it is dropped.
    pub(crate) async fn show(&self, printer: &Printer) -> ! {
        let mut shown = BTreeSet::new();
        let mut next = 0;
        loop {
            let new: Vec<Event> = {
                let received = self.received.lock();
                let new = received.taken.iter().skip(next).map(|taken| taken.event.clone());
                let first = new.filter(|event| shown.insert(event.event_type.clone())).collect();
                next = received.taken.len();
                first
            };
            for event in new {
                printer.print_status(&format!(
                    "event {}",
                    serde_json::to_string(&event).unwrap_or_default()
                ));
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Repeats a check until it finds nothing, while the last messages arrive. Returns what it
    /// still finds after [`DRAIN_TIMEOUT`].
    pub(crate) async fn drain<T>(&self, check: impl Fn(&Received) -> Vec<T>) -> Vec<T> {
        let rounds = DRAIN_TIMEOUT.as_millis() / POLL_INTERVAL.as_millis();
        for _ in 0..rounds {
            if check(&self.received.lock()).is_empty() {
                return Vec::new();
            }
            sleep(POLL_INTERVAL).await;
        }
        check(&self.received.lock())
    }

    /// Waits for the last messages, and compares all with the records at the end.
    pub(crate) async fn finish(&self, at_end: &AtEnd) -> (EventStats, Vec<Violation>) {
        let violations = self.drain(|received| check_events(received, at_end)).await;
        (EventStats::of(&self.received.lock()), violations)
    }
}

/// Reads the stream after the sequence number `last`, until there is an error.
async fn read(
    nats: &Context,
    last: &mut u64,
    to: &Mutex<Received>,
    clock: &dyn Clock,
) -> Result<(), async_nats::Error> {
    let config = OrderedConfig {
        deliver_subject: nats.client().new_inbox(),
        deliver_policy: DeliverPolicy::ByStartSequence { start_sequence: *last + 1 },
        ..Default::default()
    };
    let mut messages = nats.create_consumer_on_stream(config, STREAM).await?.messages().await?;
    while let Some(message) = timeout(IDLE_TIMEOUT, messages.try_next()).await?? {
        if message.info()?.stream_sequence != *last + 1 {
            return Err("the server has skipped a message".into());
        }
        *last += 1;
        to.lock().take(serde_json::from_slice(&message.payload)?, clock.wall().0);
    }
    Ok(())
}
