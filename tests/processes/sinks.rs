//! The sinks of events with their real counterparts: NATS JetStream, a Kafka cluster, and a
//! receiver of webhooks. `postgres` has the one with a database.

use crate::support::commands::{run, run_busy};
use crate::support::events::wait_for_sink_cursors;
use crate::support::nodes::{Cluster, ELECTION_TIMEOUT_MS, hansom, table_from};
use crate::support::skip::{self, skip};
use crate::support::test_lock::ClusterPermit;
use api::Event;
use axum::Router;
use axum::body::Bytes;
use axum::extract::State;
use axum::http::{HeaderMap, StatusCode};
use axum::routing::post;
use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use connectors::events::Sink as _;
use hmac::{Hmac, KeyInit as _, Mac as _};
use parking_lot::Mutex;
use proto::consumer::{Verdict, classify};
use serde_json::{Value, json};
use sha2::Sha256;
use sim_processes::nodes::process::KillOnDrop;
use std::collections::{BTreeMap, BTreeSet};
use std::io::{BufRead as _, BufReader};
use std::process::{ChildStdout, Command, Stdio};
use std::sync::Arc;
use tempfile::{NamedTempFile, TempDir};
use testkit::{Ride, SQUARE, WAIT_TIMEOUT, eventually, now_ms, until, within};

/// What Python needs for the Kafka cluster. `tests/requirements-dev.txt` pins it.
const KAFKA: &str = "confluent_kafka";

/// Starts a NATS server with JetStream on a free port. Returns its URL; `None` without the program.
async fn nats(directory: &TempDir) -> Option<(KillOnDrop, String)> {
    let path = directory.path();
    let mut command = Command::new("nats-server");
    command.args(["-a", "127.0.0.1", "-p", "-1", "-js", "-sd"]).arg(path);
    command.arg("--ports_file_dir").arg(path).stderr(Stdio::null());
    let Ok(server) = command.spawn() else {
        skip(skip::NATS);
        return None;
    };
    let server = KillOnDrop(server);
    let url = eventually("the NATS server writes its port", async || {
        let mut files = std::fs::read_dir(path).unwrap().map(|file| file.unwrap().path());
        let ports = files.find(|file| file.extension().is_some_and(|end| end == "ports"))?;
        let ports: Value = serde_json::from_slice(&std::fs::read(ports).unwrap()).ok()?;
        Some(ports["nats"][0].as_str()?.to_owned())
    })
    .await;
    Some((server, url))
}

#[tokio::test]
async fn the_demo_finds_each_event_once_in_nats() {
    let directory = tempfile::tempdir().unwrap();
    let Some((_server, url)) = nats(&directory).await else { return };
    let report = directory.path().join("report.json");

    let mut command = hansom();
    command.args(["demo", "--sink", &url]).env("HANSOM_ELECTION_TIMEOUT_MS", ELECTION_TIMEOUT_MS);
    command.args(
        "--speed 40 --no-page --no-kill --seconds 4 --bookings 40 --fleet-size 60".split(' '),
    );
    let output = run_busy(command.arg("--json").arg(&report));
    let said = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{said}");
    assert!(said.contains(r#""event_type":"trip.completed""#), "no event was shown: {said}");
    let report: Value = serde_json::from_slice(&std::fs::read(report).unwrap()).unwrap();
    let events = &report["events"];
    assert!(events["by_topic"]["trip.completed"].as_u64() > Some(5), "{events}");
    assert!(events["by_topic"]["payment.paid"].as_u64() > Some(0), "{events}");
    assert!(!events["fares_minor"].as_object().unwrap().is_empty(), "{events}");
    assert_eq!(events["gaps"], 0, "{events}");
}

/// A Kafka cluster: a mock, or the brokers in `HANSOM_TEST_KAFKA`. See `kafka.py`.
struct Kafka {
    _process: KillOnDrop,
    records: std::io::Lines<BufReader<ChildStdout>>,
    brokers: String,
}

impl Kafka {
    fn start(round_trip_ms: u32, topics: &[&str]) -> Option<Self> {
        let known = Command::new("python3").args(["-c", &format!("import {KAFKA}")]).output();
        if !known.is_ok_and(|output| output.status.success()) {
            skip(skip::KAFKA);
            return None;
        }
        let script = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/processes/kafka.py");
        let mut command = Command::new("python3");
        command
            .arg(script)
            .arg(round_trip_ms.to_string())
            .args(topics)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped());
        let mut process = KillOnDrop(command.stderr(Stdio::null()).spawn().unwrap());
        let mut records = BufReader::new(process.stdout.take().unwrap()).lines();
        let brokers = records.next().unwrap().unwrap();
        Some(Self { _process: process, records, brokers })
    }
}

#[tokio::test]
async fn kafka_gets_the_messages_of_a_partition_in_order() {
    let topics = ["trip.created", "trip.started", "trip.completed"];
    let turn = ClusterPermit::acquire();
    let Some(mut kafka) = Kafka::start(0, &topics) else { return };
    let sinks = NamedTempFile::new().unwrap();
    let address = format!("kafka://{}", kafka.brokers);
    let sink = json!([
        { "name": "log", "kind": "kafka", "address": address, "topics": topics },
        { "name": "wide", "kind": "kafka", "address": address, "topics": ["booking.created", "person.erased"] },
    ]);
    std::fs::write(&sinks, sink.to_string()).unwrap();
    let flags = [&table_from("sinks", sinks.path()), "--partitions=3"];
    let mut cluster = Cluster::start_in(turn, 3, &flags, HeaderMap::new()).await;
    wait_for_sink_cursors(&cluster, "log").await;
    wait_for_sink_cursors(&cluster, "wide").await;
    let driver = cluster.free_driver_at(1, "dee", SQUARE).await;
    let mut expected = Vec::new();
    for name in ["ada", "bob"] {
        cluster.ping(&driver, SQUARE).await;
        let rider = cluster.rider_at(2, name).await;
        let booking = cluster.book(&rider, SQUARE).await;
        let trip = cluster.accept(&driver).await;
        if name == "bob" {
            // It has sent the messages of both rides so far.
            cluster.kill(2);
        }
        cluster.step(&driver, &trip, &["start", "end"]).await;
        cluster.wait_for_field(&format!("/v1/drivers/{driver}"), "can_accept_bookings", true).await;
        expected.extend(topics.map(|topic| (topic.to_owned(), booking.clone())));
    }
    let mut found = Vec::new();
    let mut taken = BTreeMap::new();
    // The other process ends if no record comes, and its output with it.
    while found.len() < expected.len() {
        let record: Value = serde_json::from_str(&kafka.records.next().unwrap().unwrap()).unwrap();
        let event: Event = serde_json::from_value(record["value"].clone()).unwrap();
        let id = event.event_id;
        let partition = u64::from(id.partition.0);
        assert_eq!(record["partition"], partition % record["partitions"].as_u64().unwrap(), "{id}");
        let one = (event.event_type, event.booking_id.unwrap().to_string());
        assert_eq!((&record["topic"], &record["key"]), (&json!(one.0), &json!(one.1)));
        let last = taken.entry((id.partition, one.0.clone())).or_insert(None);
        match classify(*last, id, event.previous_event_id) {
            Verdict::Take => {
                *last = Some(id);
                found.push(one);
            }
            Verdict::Repeat => {}
            Verdict::Missing => panic!("a message before {id} is missing"),
        }
    }
    found.sort();
    expected.sort();
    assert_eq!(found, expected);

    // Nobody was erased, but that topic is named too.
    let reason = "the brokers lack the topics booking.created, person.erased";
    until("the sink's state and `hansom ring` name the missing topics", async || {
        let mut ring = hansom();
        ring.args(["ring", "--node", &format!("http://{}", cluster.http(1))]);
        let (_, printed, _) = run(ring).await;
        printed.contains(reason) && cluster.get(1, "/v1/sinks/wide").await.text.contains(reason)
    })
    .await;
    assert!(!cluster.read_log(1).contains("sink recovered sink=\"wide\""));
}

#[tokio::test]
async fn a_distant_kafka_gets_a_backlog_in_all_topics_once() {
    const BACKLOG: u64 = 270;
    let document: Value =
        serde_json::from_str(include_str!("../../api/fixtures/openapi.json")).unwrap();
    let topics: Vec<&str> =
        document["webhooks"].as_object().unwrap().keys().map(String::as_str).collect();
    let Some(mut kafka) = Kafka::start(150, &topics) else { return };
    let brokers = kafka.brokers.split(',').map(str::to_owned).collect();
    let names = topics.iter().map(|topic| (*topic).to_owned()).collect();
    let sink = connectors::events::kafka::Kafka::new(brokers, names, None, None);
    let event = |(index, topic): (u64, &&str)| -> Event {
        let id = format!("evt_1_{index}_0");
        let booking = testkit::unknown(1).booking;
        let event = json!({
            "event_id": id, "previous_event_id": id, "event_type": topic, "timestamp": "", "booking_id": booking, "driver_id": "drv_1",
        });
        serde_json::from_str(&event.to_string()).unwrap()
    };
    let events: Vec<Event> = (1..=BACKLOG).zip(topics.iter().cycle()).map(event).collect();
    let (first, second) = events.split_at(200);
    sink.deliver(first).await.unwrap();

    // One topic fails again and again, and the others must not be written each time.
    let stranger = Event { event_type: "no.such_topic".to_owned(), ..second[0].clone() };
    for _ in 0..2 {
        sink.deliver(&[second, std::slice::from_ref(&stranger)].concat()).await.unwrap_err();
    }
    sink.deliver(second).await.unwrap();
    let last: Vec<Event> = (BACKLOG + 1..).zip(&topics).map(event).collect();
    sink.deliver(&last).await.unwrap();

    let mut missing: BTreeSet<String> =
        events.iter().chain(&last).map(|it| it.event_id.to_string()).collect();
    while !missing.is_empty() {
        let record: Value = serde_json::from_str(&kafka.records.next().unwrap().unwrap()).unwrap();
        assert!(
            missing.remove(record["value"]["event_id"].as_str().unwrap()),
            "a duplicate: {record}"
        );
    }
}

/// What a receiver of webhooks has got.
#[derive(Default)]
struct Inbox {
    requested: u32,
    taken: Vec<Value>,
}

const SECRET: &str = "whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw";

/// Checks the signature as the specification of Standard Webhooks says it. Refuses one topic for
/// ever, and the first request.
async fn take(
    State(inbox): State<Arc<Mutex<Inbox>>>,
    headers: HeaderMap,
    body: Bytes,
) -> StatusCode {
    let header = |name: &str| headers[name].to_str().unwrap();
    let signed = [header("webhook-id"), header("webhook-timestamp"), ""].join(".");
    let key = BASE64_STANDARD.decode(SECRET.strip_prefix("whsec_").unwrap()).unwrap();
    let mac = Hmac::<Sha256>::new_from_slice(&key).unwrap();
    let mac = mac.chain_update(signed).chain_update(&body).finalize().into_bytes();
    assert_eq!(header("webhook-signature"), format!("v1,{}", BASE64_STANDARD.encode(mac)));
    let event: Value = serde_json::from_slice(&body).unwrap();
    assert_eq!(event["event_id"], header("webhook-id"));
    let mut inbox = inbox.lock();
    inbox.requested += 1;
    if inbox.requested == 1 {
        return StatusCode::SERVICE_UNAVAILABLE;
    }
    if event["event_type"] == "offers.created" {
        return StatusCode::UNPROCESSABLE_ENTITY;
    }
    inbox.taken.push(event);
    StatusCode::NO_CONTENT
}

/// A proxy responds with 404 while one receiver restarts. Another receiver asks for a pause.
#[tokio::test]
async fn a_webhook_loses_nothing_behind_a_proxy_and_gets_its_pause() {
    /// As many tries as a message has that its receiver refuses.
    const NOT_FOUND: usize = 8;
    const PAUSE_S: u64 = 5;
    let requested = Arc::<Mutex<BTreeMap<String, Vec<u64>>>>::default();
    let journal = Arc::clone(&requested);
    let respond = move |uri: axum::http::Uri| {
        let mut journal = journal.lock();
        let times = journal.entry(uri.path().to_owned()).or_default();
        times.push(now_ms());
        let (status, pause_s) = match (uri.path(), times.len()) {
            ("/busy", 1) => (StatusCode::TOO_MANY_REQUESTS, PAUSE_S),
            ("/away", ..=NOT_FOUND) => (StatusCode::NOT_FOUND, 0),
            _ => (StatusCode::NO_CONTENT, 0),
        };
        std::future::ready((status, [("retry-after", pause_s.to_string())]))
    };
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let at = listener.local_addr().unwrap();
    tokio::spawn(async { axum::serve(listener, Router::new().fallback(respond)).await });
    let (secret, sinks) = (NamedTempFile::new().unwrap(), NamedTempFile::new().unwrap());
    std::fs::write(&secret, SECRET).unwrap();
    let hook = |name| {
        json!({
            "name": name, "kind": "webhook", "address": format!("http://{at}/{name}"),
            "credentials": { "file": secret.path() }, "topics": ["booking.created"],
        })
    };
    std::fs::write(&sinks, json!([hook("away"), hook("busy")]).to_string()).unwrap();
    let cluster = Cluster::start(1, &[&table_from("sinks", sinks.path()), "--partitions=3"]).await;
    wait_for_sink_cursors(&cluster, "away").await;
    wait_for_sink_cursors(&cluster, "busy").await;
    cluster.book(&cluster.rider_at(1, "ada").await, SQUARE).await;
    let has_arrived = async || (requested.lock().get("/away")?.len() > NOT_FOUND).then_some(());
    within(2 * WAIT_TIMEOUT, "the event arrives", has_arrived).await;
    let busy = requested.lock()["/busy"].clone();
    assert!(busy.len() == 2 && busy[1] - busy[0] >= PAUSE_S * 1_000, "{busy:?}");
}

#[tokio::test]
async fn a_webhook_gets_signed_messages_and_what_it_refuses_is_a_dead_letter() {
    let inbox = Arc::<Mutex<Inbox>>::default();
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = format!("http://{}/hook", listener.local_addr().unwrap());
    let routes = Router::new().route("/hook", post(take)).with_state(Arc::clone(&inbox));
    tokio::spawn(async { axum::serve(listener, routes).await });
    let secret = NamedTempFile::new().unwrap();
    std::fs::write(&secret, SECRET).unwrap();
    let sinks = NamedTempFile::new().unwrap();
    let hook = json!([{
        "name": "hook", "kind": "webhook", "address": address, "credentials": { "file": secret.path() },
    }]);
    std::fs::write(&sinks, "[]").unwrap();
    let flags = [&table_from("sinks", sinks.path()), "--partitions=3"];
    let mut cluster = Cluster::start(3, &flags).await;
    cluster.get(1, "/v1/sinks/hook").await.problem(404, "SINK_NOT_FOUND");
    std::fs::write(&sinks, hook.to_string()).unwrap();
    (1..=3).for_each(|node| cluster.send_sighup(node));
    wait_for_sink_cursors(&cluster, "hook").await;

    let Ride { driver, booking, trip, .. } = cluster.assigned_ride(2).await;
    // The leader of the booking dies, and the next one sends the rest.
    cluster.kill(2);
    cluster.step(&driver, &trip, &["start", "end"]).await;
    // After a change of its leader, a partition sends its last messages again.
    let topics = || -> Vec<String> {
        let inbox = inbox.lock();
        let of_ride =
            inbox.taken.iter().filter(|event| event["event_type"] != "driver.duty_changed");
        assert!(of_ride.clone().all(|event| event["booking_id"] == booking));
        let mut known = BTreeSet::new();
        let new = of_ride.filter(|event| known.insert(event["event_id"].to_string()));
        new.map(|event| event["event_type"].as_str().unwrap().to_owned()).collect()
    };
    let ride = ["booking.created", "trip.created", "trip.started", "trip.completed"];
    eventually("the ride has arrived", async || (topics().len() == 4).then_some(())).await;
    assert_eq!(topics(), ride);
    let dead = eventually("the cursor is stored", async || {
        let sink = cluster.get(cluster.any(), "/v1/sinks/hook").await.expect(200).json;
        let partitions = sink["partitions"].as_array().unwrap().clone();
        partitions.into_iter().find_map(|one| one["dead_letters"].get(0).cloned())
    })
    .await;
    assert_eq!(dead["status"], 422);
    cluster.restart(2).await;

    // An operator lets the sink have all again. Then it is removed.
    let times_first = || {
        let inbox = inbox.lock();
        let first = &inbox.taken[0]["event_id"];
        inbox.taken.iter().filter(|event| event["event_id"] == *first).count()
    };
    let before = times_first();
    let again = cluster.request(2, "PUT /v1/sinks/hook/cursor").json(&json!({ "at_ms": 0 }));
    again.send().await.expect(200);
    let comes_again = async || (times_first() > before).then_some(());
    eventually("the first message comes again", comes_again).await;
    std::fs::write(&sinks, "[]").unwrap();
    for node in 1..=3 {
        cluster.send_sighup(node);
        eventually("the node has forgotten the sink", async || {
            cluster.read_log(node).contains("sinks=[]").then_some(())
        })
        .await;
    }
    cluster.request(3, "DELETE /v1/sinks/hook").send().await.expect(200);
    cluster.get(1, "/v1/sinks/hook").await.problem(404, "SINK_NOT_FOUND");
}

#[tokio::test]
async fn a_sink_without_room_is_named_in_the_log_until_a_former_one_is_forgotten() {
    let secret = NamedTempFile::new().unwrap();
    std::fs::write(&secret, SECRET).unwrap();
    let hook = |name: &str| {
        let address = "http://127.0.0.1:1/hook";
        json!({ "name": name, "kind": "webhook", "address": address, "credentials": { "file": secret.path() } })
    };
    let former: Vec<Value> = (1..=16).map(|n| hook(&format!("former-{n}"))).collect();
    let sinks = NamedTempFile::new().unwrap();
    std::fs::write(&sinks, json!(former).to_string()).unwrap();
    let flags = [&table_from("sinks", sinks.path()), "--partitions=3"];
    let cluster = Cluster::start(3, &flags).await;
    wait_for_sink_cursors(&cluster, "former-16").await;

    std::fs::write(&sinks, json!([hook("new")]).to_string()).unwrap();
    let says = |node, words: &str| cluster.read_log(node).contains(words).then_some(());
    for node in 1..=3 {
        cluster.send_sighup(node);
        eventually("the node reads the file", async || says(node, r#"sinks=["new"]"#)).await;
    }
    eventually("the log names the sink", async || {
        (1..=3).find_map(|node| says(node, "event sink not started"))
    })
    .await;
    cluster.get(1, "/v1/sinks/new").await.problem(404, "SINK_NOT_FOUND");
    cluster.request(2, "DELETE /v1/sinks/former-1").send().await.expect(200);
    wait_for_sink_cursors(&cluster, "new").await;
}

#[test]
fn a_wrong_file_of_sinks_is_refused_at_the_start() {
    let sinks = NamedTempFile::new().unwrap();
    std::fs::write(&sinks, r#"[{ "name": "bus", "kind": "nats", "address": "bus:4222" }]"#)
        .unwrap();
    let data = tempfile::tempdir().unwrap();
    let mut command = hansom();
    command.args(["node", "--single", "--http", "127.0.0.1:0", &table_from("sinks", &sinks)]);
    let output = command.arg("--data-dir").arg(data.path()).output().unwrap();
    let said = String::from_utf8_lossy(&output.stderr);
    assert!(!output.status.success() && said.contains("sink 1: address must begin"), "{said}");
}
