//! Kafka: a batch of records for each topic, stored by all replicas that are in sync.
//!
//! The Kafka partition follows from the partition of the cluster, so that the messages of one log
//! stay in order. The key is the booking, or the driver of a position.
//!
//! One delivery may have two dozen topics, and the client library opens a connection for each,
//! which takes some ten round trips. So all topics are served concurrently, and a failure costs
//! only the connection that has failed.

use super::{DRIVER_LOCATION, Sink, SinkError, failed};
use crate::secret::Secret;
use api::Event;
use futures_util::FutureExt as _;
use futures_util::future::{BoxFuture, Shared, join_all};
use parking_lot::Mutex;
use proto::GroupId;
use proto::record::events::event::Mark;
use rskafka::BackoffConfig;
use rskafka::chrono::DateTime;
use rskafka::client::partition::{Compression, PartitionClient, UnknownTopicHandling};
use rskafka::client::{Client, ClientBuilder, Credentials, SaslConfig};
use rskafka::record::Record;
use rustls::ClientConfig;
use serde::Deserialize;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Display;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::timeout;

/// The time limit of each step, because the client library waits for ever for a broker that no
/// longer responds.
const STEP_TIMEOUT: Duration = Duration::from_secs(9);
/// Brokers close idle connections, which shows only at their next use. So a delivery that fails
/// within this time is repeated once, with new connections.
const QUICK_FAILURE: Duration = Duration::from_secs(2);
/// Longer than a quick failure and the three steps of a first delivery: to find the brokers, to
/// connect to a partition's leader, and to produce.
const DELIVERY_TIMEOUT: Duration = Duration::from_secs(30);
/// Maximum number of records of one delivery.
const MESSAGES_PER_BATCH_MAX: usize = 256;

/// How a client proves to the brokers who it is.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Mechanism {
    #[default]
    Plain,
    #[serde(rename = "scram-sha-256")]
    ScramSha256,
    #[serde(rename = "scram-sha-512")]
    ScramSha512,
}

impl Mechanism {
    /// Returns the settings for a user.
    pub fn of(self, user: &str, password: &Secret) -> SaslConfig {
        let credentials = Credentials::new(user.to_owned(), password.0.clone());
        match self {
            Self::Plain => SaslConfig::Plain(credentials),
            Self::ScramSha256 => SaslConfig::ScramSha256(credentials),
            Self::ScramSha512 => SaslConfig::ScramSha512(credentials),
        }
    }
}

/// The brokers of a Kafka cluster.
pub struct Kafka {
    brokers: Vec<String>,
    topics: BTreeSet<String>,
    tls: Option<Arc<ClientConfig>>,
    sasl: Option<SaslConfig>,
    state: Mutex<State>,
}

/// A connection that is open or being opened. All deliveries that need it share one attempt, and
/// its error.
type Connecting<T> = Shared<BoxFuture<'static, Result<Arc<T>, SinkError>>>;

#[derive(Default)]
struct State {
    /// `None` after any error, because the library never tries the configured addresses again, and
    /// all brokers may have moved.
    cluster: Option<Connecting<Cluster>>,
    /// The number of partitions of each topic, as last read. An error in a topic removes its entry.
    partition_counts: BTreeMap<String, usize>,
    partitions: BTreeMap<(String, i32), Connecting<PartitionClient>>,
    /// The last delivery of each partition of the cluster, if it failed.
    failed: BTreeMap<GroupId, FailedDelivery>,
}

struct FailedDelivery {
    first: Mark,
    /// The last message that each topic without an error has stored. The repeat leaves those
    /// messages out.
    stored: BTreeMap<String, Mark>,
}

struct Cluster {
    client: Client,
    partition_counts: BTreeMap<String, usize>,
}

async fn step<T>(work: impl Future<Output = Result<T, impl Display>>) -> Result<T, SinkError> {
    let late = |_| failed(format!("no response within {STEP_TIMEOUT:?}"));
    timeout(STEP_TIMEOUT, work).await.map_err(late)?.map_err(failed)
}

/// Connects to one of the brokers. Fails unless all topics exist, because the first message of a
/// missing topic would block all later ones, perhaps weeks after the sink was set up.
async fn connect(builder: ClientBuilder, topics: BTreeSet<String>) -> Result<Cluster, String> {
    let client = builder.build().await.map_err(|error| error.to_string())?;
    let found = client.list_topics().await.map_err(|error| error.to_string())?;
    let found =
        found.into_iter().filter(|it| topics.contains(&it.name) && !it.partitions.is_empty());
    let partition_counts: BTreeMap<_, _> = found.map(|it| (it.name, it.partitions.len())).collect();
    let missing: Vec<_> =
        topics.into_iter().filter(|it| !partition_counts.contains_key(it)).collect();
    if !missing.is_empty() {
        let missing = missing.join(", ");
        return Err(format!(
            "the brokers lack the topics {missing}; create them, or set the sink's `topics`"
        ));
    }
    Ok(Cluster { client, partition_counts })
}

impl Kafka {
    /// Names some brokers of a cluster, and the topics that it must have. Without `tls`,
    /// connections are not encrypted. Without `sasl`, the brokers must accept every client.
    pub fn new(
        brokers: Vec<String>,
        topics: BTreeSet<String>,
        tls: Option<Arc<ClientConfig>>,
        sasl: Option<SaslConfig>,
    ) -> Self {
        Self { brokers, topics, tls, sasl, state: Mutex::default() }
    }

    fn cluster(&self, cluster: &mut Option<Connecting<Cluster>>) -> Connecting<Cluster> {
        let connecting = || {
            // The sender repeats failed deliveries. Retries in the library would only hide the
            // broker's reason behind a timeout.
            let backoff =
                BackoffConfig { deadline: Some(Duration::ZERO), ..BackoffConfig::default() };
            let mut builder = ClientBuilder::new(self.brokers.clone())
                .client_id("hansom")
                .backoff_config(backoff);
            if let Some(tls) = &self.tls {
                builder = builder.tls_config(Arc::clone(tls));
            }
            if let Some(sasl) = &self.sasl {
                builder = builder.sasl_config(sasl.clone());
            }
            step(connect(builder, self.topics.clone()).map(|it| it.map(Arc::new))).boxed().shared()
        };
        cluster.get_or_insert_with(connecting).clone()
    }

    /// Returns the Kafka partition for the messages of a topic from one partition of the cluster.
    async fn partition_number(&self, topic: &str, group: GroupId) -> Result<i32, SinkError> {
        if !self.state.lock().partition_counts.contains_key(topic) {
            let cluster = self.cluster(&mut self.state.lock().cluster);
            let counts = cluster.await?.partition_counts.clone();
            self.state.lock().partition_counts = counts;
        }
        let count = self.state.lock().partition_counts.get(topic).copied().unwrap_or(0);
        let number = usize::from(group.0).checked_rem(count).and_then(|it| i32::try_from(it).ok());
        number.ok_or_else(|| failed(format!("the sink does not have the topic {topic}")))
    }

    fn partition(&self, key: &(String, i32)) -> Connecting<PartitionClient> {
        let State { cluster, partitions, .. } = &mut *self.state.lock();
        let connecting = || {
            let cluster = self.cluster(cluster);
            let (topic, number) = key.clone();
            let connecting = async move {
                let client = &cluster.await?.client;
                step(client.partition_client(topic, number, UnknownTopicHandling::Error))
                    .await
                    .map(Arc::new)
            };
            connecting.boxed().shared()
        };
        partitions.entry(key.clone()).or_insert_with(connecting).clone()
    }

    /// Stores the messages of one topic.
    async fn produce(
        &self,
        topic: &str,
        group: GroupId,
        messages: &[&Event],
    ) -> Result<(), SinkError> {
        let records: Result<Vec<Record>, _> = messages.iter().copied().map(record).collect();
        let records = records.map_err(failed)?;
        let key = (topic.to_owned(), self.partition_number(topic, group).await?);
        let produced = match self.partition(&key).await {
            Ok(partition) => step(partition.produce(records, Compression::NoCompression)).await,
            Err(error) => Err(error),
        };
        produced.map(drop).inspect_err(|_| {
            let mut state = self.state.lock();
            state.partitions.remove(&key);
            state.partition_counts.remove(topic);
        })
    }

    /// Stores messages in all their topics at once.
    async fn produce_all(&self, messages: &[Event]) -> Result<(), SinkError> {
        let Some(first) = messages.first().map(|it| it.event_id) else { return Ok(()) };
        let group = first.partition;
        let first = Mark::from(first);
        let repeated = self.state.lock().failed.remove(&group).filter(|it| it.first == first);
        let mut stored = repeated.map(|it| it.stored).unwrap_or_default();
        let mut topics: BTreeMap<&str, Vec<&Event>> = BTreeMap::new();
        for message in messages {
            let topic = &message.event_type;
            let mark = Mark::from(message.event_id);
            if stored.get(topic).is_none_or(|last| mark > *last) {
                topics.entry(topic).or_default().push(message);
            }
        }
        let produced = topics.iter().map(|(topic, messages)| self.produce(topic, group, messages));
        let produced = join_all(produced).await;
        let Some(error) = produced.iter().find_map(|it| it.clone().err()) else { return Ok(()) };
        for ((topic, messages), _) in topics.iter().zip(produced).filter(|(_, it)| it.is_ok()) {
            let last = messages.last().map(|it| Mark::from(it.event_id));
            stored.extend(last.map(|last| ((*topic).to_owned(), last)));
        }
        let mut state = self.state.lock();
        state.failed.insert(group, FailedDelivery { first, stored });
        state.cluster = None;
        Err(error)
    }
}

fn record(message: &Event) -> serde_json::Result<Record> {
    let at = DateTime::parse_from_rfc3339(&message.timestamp);
    let id = message.event_id.to_string().into_bytes();
    let key = match message.event_type.as_str() {
        DRIVER_LOCATION => {
            message.content.get("driver_id").and_then(|id| id.as_str()).map(str::to_owned)
        }
        _ => message.booking_id.map(|booking| booking.to_string()),
    };
    Ok(Record {
        key: key.map(String::into_bytes),
        value: Some(serde_json::to_vec(message)?),
        headers: BTreeMap::from([("event_id".to_owned(), id)]),
        timestamp: at.map(|at| at.to_utc()).unwrap_or_default(),
    })
}

impl Sink for Kafka {
    fn batch_max(&self) -> usize {
        MESSAGES_PER_BATCH_MAX
    }

    fn delivery_timeout(&self) -> Duration {
        DELIVERY_TIMEOUT
    }

    fn deliver<'a>(&'a self, messages: &'a [Event]) -> BoxFuture<'a, Result<(), SinkError>> {
        Box::pin(async move {
            let mut first = pin!(self.produce_all(messages));
            match timeout(QUICK_FAILURE, &mut first).await {
                Ok(Ok(())) => Ok(()),
                Ok(Err(_)) => self.produce_all(messages).await,
                Err(_still_running) => first.await,
            }
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::{BookingId, EventId, Slot, WallMs};
    use tokio::net::TcpListener;

    #[test]
    fn the_key_of_a_position_is_its_driver() {
        let message = serde_json::json!({
            "event_id": "evt_1_9_1", "previous_event_id": "evt_1_0_0", "event_type": DRIVER_LOCATION,
            "timestamp": "", "driver_id": "drv_1",
        });
        let message: Event = serde_json::from_str(&message.to_string()).unwrap();
        assert_eq!(record(&message).unwrap().key.unwrap(), b"drv_1");
    }

    async fn deliver_to(broker: String) -> (Kafka, Result<(), SinkError>) {
        let kafka = Kafka::new(vec![broker], ["trip.created".to_owned()].into(), None, None);
        let event_id = EventId { partition: GroupId(1), index: 7, n: 0 };
        let event = Event {
            event_id,
            previous_event_id: event_id,
            event_type: "trip.created".to_owned(),
            timestamp: String::new(),
            booking_id: Some(BookingId::generate(Slot(1), WallMs(1), 1)),
            city_id: Some(1),
            content: BTreeMap::new(),
        };
        let delivered = timeout(kafka.delivery_timeout(), kafka.deliver(&[event])).await;
        (kafka, delivered.unwrap())
    }

    #[tokio::test(start_paused = true)]
    async fn a_silent_broker_is_forgotten_before_the_sender_gives_up() {
        // The system accepts the connection, and nobody reads it.
        let silent = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let (kafka, delivered) = deliver_to(silent.local_addr().unwrap().to_string()).await;
        assert_eq!(delivered, Err(failed("no response within 9s")));
        assert!(kafka.state.lock().cluster.is_none());
    }

    #[tokio::test]
    async fn an_error_has_the_reason_why_a_broker_was_not_reached() {
        let (_, delivered) = deliver_to("127.0.0.1:1".to_owned()).await;
        let error = delivered.unwrap_err().to_string();
        assert!(error.contains("127.0.0.1:1") && error.contains("Connection refused"), "{error}");
    }
}
