//! The topic `driver.location`: who gets it and how often, and what a stalled sink costs.

use crate::support::events::wait_for_sink_cursors;
use crate::support::nodes::{Cluster, table_from};
use axum::Router;
use axum::extract::{Path, State};
use axum::routing::post;
use parking_lot::Mutex;
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::sync::Arc;
use tempfile::NamedTempFile;
use testkit::{Ride, SQUARE, now_ms, until};

const TOPIC: &str = "driver.location";
const INTERVAL_MS: u64 = 1_000;

/// The messages that have arrived, each with the name of its sink.
type Inbox = Arc<Mutex<Vec<(String, Value)>>>;

/// A receiver of webhooks, and the table of its sinks. The sink `stalled` never responds to a
/// position.
struct Receiver {
    inbox: Inbox,
    address: SocketAddr,
    secret: NamedTempFile,
    table: NamedTempFile,
}

impl Receiver {
    async fn start() -> Self {
        let take = async |State(inbox): State<Inbox>, Path(sink): Path<String>, body: String| {
            let message: Value = serde_json::from_str(&body).unwrap();
            let stalls = sink == "stalled" && message["event_type"] == TOPIC;
            inbox.lock().push((sink, message));
            if stalls {
                std::future::pending::<()>().await;
            }
        };
        let inbox = Inbox::default();
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let routes = Router::new().route("/{sink}", post(take)).with_state(Arc::clone(&inbox));
        tokio::spawn(async { axum::serve(listener, routes).await });
        let [secret, table] = [(); 2].map(|()| NamedTempFile::new().unwrap());
        std::fs::write(&secret, format!("whsec_{}", "A".repeat(32))).unwrap();
        Self { inbox, address, secret, table }
    }

    /// Writes the table: the name and the topics of each sink.
    fn configure(&self, sinks: &[(&str, &[&str])]) {
        let entry = |(name, topics): &(&str, &[&str])| {
            json!({
                "name": name, "kind": "webhook", "address": format!("http://{}/{name}", self.address),
                "credentials": { "file": self.secret.path() }, "topics": topics,
            })
        };
        let mut entries: Vec<Value> = sinks.iter().map(entry).collect();
        for (entry, _) in entries.iter_mut().zip(sinks).filter(|(_, it)| it.1.contains(&TOPIC)) {
            entry["location_interval_ms"] = INTERVAL_MS.into();
        }
        std::fs::write(&self.table, json!(entries).to_string()).unwrap();
    }

    async fn cluster(&self, nodes: u64) -> Cluster {
        Cluster::start(nodes, &[&table_from("sinks", self.table.path()), "--partitions=3"]).await
    }

    fn messages(&self, sink: &str, topic: &str) -> Vec<Value> {
        let inbox = self.inbox.lock();
        let found = inbox.iter().filter(|(to, it)| to == sink && it["event_type"] == topic);
        found.map(|(_, message)| message.clone()).collect()
    }

    /// Sends a driver's position many times a second, until a sink has got so many.
    async fn ping_until(&self, cluster: &Cluster, driver: &str, sink: &str, count: usize) {
        until("the sink gets positions", async || {
            cluster.ping(driver, SQUARE).await;
            self.messages(sink, TOPIC).len() >= count
        })
        .await;
    }
}

/// Returns the counter of a sink's positions on each node that has counted any.
async fn counted(cluster: &Cluster, sink: &str, outcome: &str) -> Vec<u64> {
    let series = format!(r#"hansom_sink_positions_total{{sink="{sink}",outcome="{outcome}"}}"#);
    let mut counts = Vec::new();
    for node in cluster.running() {
        counts.push(cluster.metric(node, &series).await);
    }
    counts.retain(|count| *count > 0);
    counts
}

#[tokio::test]
async fn only_the_owner_publishes_a_position_and_once_per_interval() {
    let receiver = Receiver::start().await;
    receiver.configure(&[("map", &[TOPIC])]);
    let cluster = receiver.cluster(3).await;
    let driver = cluster.driver_at(1, "dee").await;
    let began_ms = now_ms();
    cluster.at(1).go_online(&driver, SQUARE).await;
    receiver.ping_until(&cluster, &driver, "map", 5).await;
    let messages = receiver.messages("map", TOPIC);
    // The first scan may follow the first ping at once, and a late scan is closer to the next one.
    let scans_max = (now_ms() - began_ms) / INTERVAL_MS + 2;
    assert!(messages.len() as u64 <= scans_max, "{messages:?}");
    let times: BTreeSet<_> = messages.iter().map(|it| it["recorded_at_ms"].as_u64()).collect();
    assert_eq!(times.len(), messages.len(), "{messages:?}");
    assert_eq!(counted(&cluster, "map", "published").await.len(), 1, "a copy has published");

    // A message has nothing of a ride.
    let mut schema = cluster.at(1).read(&format!("/v1/events/schemas/{TOPIC}")).await;
    schema["additionalProperties"] = false.into();
    assert!(jsonschema::is_valid(&schema, &messages[0]), "{}", messages[0]);
    assert_eq!(messages[0]["driver_id"], driver);
    assert!((messages[0]["lat"].as_f64().unwrap() - SQUARE.0).abs() < 1e-6);

    // Further scans find another driver. They repeat nothing of the one who is silent now.
    let other = cluster.free_driver_at(2, "eve", SQUARE).await;
    receiver.ping_until(&cluster, &other, "map", messages.len() + 4).await;
    let messages = receiver.messages("map", TOPIC);
    let ids: BTreeSet<_> = messages.iter().map(|it| it["event_id"].as_str()).collect();
    assert_eq!(ids.len(), messages.len(), "{messages:?}");
}

#[tokio::test]
async fn a_stalled_sink_delays_no_ride_and_its_drops_are_counted() {
    /// More than the deliveries that a node has under way.
    const PARKED: usize = 20;
    let receiver = Receiver::start().await;
    receiver.configure(&[("stalled", &[TOPIC, "trip.completed"])]);
    let cluster = receiver.cluster(1).await;
    wait_for_sink_cursors(&cluster, "stalled").await;
    let far = (SQUARE.0 + 0.2, SQUARE.1);
    let mut parked = Vec::new();
    for number in 0..PARKED {
        parked.push(cluster.at(1).free_driver(&format!("parked {number}"), far).await);
    }
    until("the sink holds all deliveries, and positions are dropped", async || {
        for driver in &parked {
            cluster.ping(driver, far).await;
        }
        let is_full = receiver.messages("stalled", TOPIC).len() >= 16;
        is_full && !counted(&cluster, "stalled", "dropped").await.is_empty()
    })
    .await;

    let Ride { driver, trip, .. } = cluster.assigned_ride(1).await;
    cluster.step(&driver, &trip, &["start", "end"]).await;
    let has_event = async || !receiver.messages("stalled", "trip.completed").is_empty();
    until("the same sink gets the event of the ride", has_event).await;
    assert!(counted(&cluster, "stalled", "published").await.is_empty());
}

#[tokio::test]
async fn a_sink_gets_no_positions_until_it_names_the_topic() {
    let receiver = Receiver::start().await;
    receiver.configure(&[("map", &[TOPIC]), ("all", &[]), ("bills", &["trip.completed"])]);
    let cluster = receiver.cluster(1).await;
    let driver = cluster.free_driver_at(1, "dee", SQUARE).await;
    receiver.ping_until(&cluster, &driver, "map", 3).await;
    for sink in ["all", "bills"] {
        assert!(receiver.messages(sink, TOPIC).is_empty(), "{sink}");
    }
    cluster.get(1, &format!("/v1/events?topic={TOPIC}")).await.problem(400, "BAD_REQUEST");

    receiver.configure(&[("map", &["trip.completed"]), ("all", &[]), ("bills", &[TOPIC])]);
    cluster.send_sighup(1);
    receiver.ping_until(&cluster, &driver, "bills", 1).await;
    let before = receiver.messages("map", TOPIC).len();
    receiver.ping_until(&cluster, &driver, "bills", 3).await;
    assert_eq!(receiver.messages("map", TOPIC).len(), before);
    assert!(receiver.messages("all", TOPIC).is_empty());
}
