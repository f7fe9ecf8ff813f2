//! Kafka: a batch of records for each topic, stored by all replicas that are in sync.
//!
//! The Kafka partition follows from the partition of the cluster, so that the messages of one log
//! stay in order. The key is the booking, or the driver of a position.

use super::{DRIVER_LOCATION, Sink, SinkError, failed};
use crate::secret::Secret;
use api::Event;
use futures_util::future::BoxFuture;
use rskafka::BackoffConfig;
use rskafka::chrono::DateTime;
use rskafka::client::partition::{Compression, PartitionClient, UnknownTopicHandling};
use rskafka::client::{Client, ClientBuilder, Credentials, SaslConfig};
use rskafka::record::Record;
use rustls::ClientConfig;
use serde::Deserialize;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Mutex;
use tokio::time::timeout;

/// How long the client repeats a request. Otherwise it would repeat it for ever.
const RETRY_TIMEOUT: Duration = Duration::from_secs(8);
/// The longest time of a delivery. The sender gives up a little later. Before that, the client must
/// be replaced: it waits for ever for a broker that no longer responds. And if all brokers have
/// moved, it never queries the configured addresses again.
const DELIVERY_TIMEOUT: Duration = Duration::from_secs(9);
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
    tls: Option<Arc<ClientConfig>>,
    sasl: Option<SaslConfig>,
    /// `None` until the first delivery, and after an error.
    connected: Mutex<Option<Connected>>,
}

/// A client, and what it knows of the topics.
struct Connected {
    client: Arc<Client>,
    /// The number of partitions of each topic.
    topics: BTreeMap<String, usize>,
    partitions: BTreeMap<(String, i32), Arc<PartitionClient>>,
}

impl Kafka {
    /// Names some brokers of a cluster. Without `tls`, connections are not encrypted. Without
    /// `sasl`, the brokers must accept every client.
    pub const fn new(
        brokers: Vec<String>,
        tls: Option<Arc<ClientConfig>>,
        sasl: Option<SaslConfig>,
    ) -> Self {
        Self { brokers, tls, sasl, connected: Mutex::const_new(None) }
    }

    async fn connect(&self) -> Result<Connected, SinkError> {
        let backoff = BackoffConfig { deadline: Some(RETRY_TIMEOUT), ..BackoffConfig::default() };
        let builder = ClientBuilder::new(self.brokers.clone()).client_id("hansom");
        let builder = builder.backoff_config(backoff);
        let builder = match &self.tls {
            Some(tls) => builder.tls_config(Arc::clone(tls)),
            None => builder,
        };
        let builder = match &self.sasl {
            Some(sasl) => builder.sasl_config(sasl.clone()),
            None => builder,
        };
        let client = builder.build().await.map_err(failed)?;
        let topics = client.list_topics().await.map_err(failed)?;
        let topics = topics.into_iter().map(|topic| (topic.name, topic.partitions.len()));
        let client = Arc::new(client);
        Ok(Connected { client, topics: topics.collect(), partitions: BTreeMap::new() })
    }

    /// Returns the client for the messages of a topic from one partition of the cluster.
    async fn partition(
        &self,
        topic: &str,
        partition: u16,
    ) -> Result<Arc<PartitionClient>, SinkError> {
        let mut connected = self.connected.lock().await;
        let known = match connected.take() {
            Some(known) => known,
            None => self.connect().await?,
        };
        let Connected { client, topics, partitions } = connected.insert(known);
        let count = topics.get(topic).copied().unwrap_or(0);
        let Some(number) = usize::from(partition).checked_rem(count) else {
            // It may be created now.
            *connected = None;
            return Err(failed(format!("there is no topic {topic}")));
        };
        let key = (topic.to_owned(), i32::try_from(number).unwrap_or(0));
        if let Some(known) = partitions.get(&key) {
            return Ok(Arc::clone(known));
        }
        let client = Arc::clone(client);
        // Deliveries to other brokers must not wait for this one.
        drop(connected);
        let found = client.partition_client(topic, key.1, UnknownTopicHandling::Error).await;
        let found = Arc::new(found.map_err(failed)?);
        let mut connected = self.connected.lock().await;
        if let Some(known) = &mut *connected
            && Arc::ptr_eq(&known.client, &client)
        {
            known.partitions.insert(key, Arc::clone(&found));
        }
        Ok(found)
    }

    async fn produce(&self, messages: &[Event]) -> Result<(), SinkError> {
        let mut topics: BTreeMap<&str, Vec<&Event>> = BTreeMap::new();
        for message in messages {
            topics.entry(&message.event_type).or_default().push(message);
        }
        for (topic, messages) in topics {
            let Some(first) = messages.first() else { continue };
            let partition = self.partition(topic, first.event_id.partition.0).await?;
            let records: Result<Vec<Record>, _> = messages.into_iter().map(record).collect();
            let records = records.map_err(failed)?;
            partition.produce(records, Compression::NoCompression).await.map_err(failed)?;
        }
        Ok(())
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

    fn deliver<'a>(&'a self, messages: &'a [Event]) -> BoxFuture<'a, Result<(), SinkError>> {
        Box::pin(async move {
            let produced = timeout(DELIVERY_TIMEOUT, self.produce(messages)).await;
            let produced = produced.unwrap_or_else(|_| Err(failed("no response within 9 s")));
            if produced.is_err() {
                // The next delivery requests brokers and topics again.
                *self.connected.lock().await = None;
            }
            produced
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::{BookingId, EventId, GroupId, Slot, WallMs};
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

    #[tokio::test(start_paused = true)]
    async fn a_silent_broker_is_forgotten_before_the_sender_gives_up() {
        // The system accepts the connection, and nobody reads it.
        let silent = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let kafka = Kafka::new(vec![silent.local_addr().unwrap().to_string()], None, None);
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
        assert_eq!(delivered, Ok(Err(failed("no response within 9 s"))));
        assert!(kafka.connected.lock().await.is_none());
    }
}
