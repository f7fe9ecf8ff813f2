//! The emergency service of one node: what phones send, whom it informs, and what support sees.

use crate::firm::Firm;
use crate::support::{
    Disks, TestNode, environment, environment_with_clock, single_node_config, solo, start,
};
use crate::tracking::{DRIVER, north, ride, token_in};
use connectors::notifications::{Channel, Delivered, Failed, Notification, Recipient};
use forwarding::clock::SystemClock;
use ledger::BoxFuture;
use node::NodeDeps;
use parking_lot::Mutex;
use proto::WallMs;
use proto::record::Phone;
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::future::ready;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use testkit::{
    Response, WAIT_TIMEOUT, booking_body, eventually, place, read_stream_until, text, until,
};
use tokio::time::timeout;

#[tokio::test]
async fn whatever_a_phone_sends_is_accepted_and_counts_once() {
    let node = start(single_node_config(""), &Disks::default(), 1).await;
    for port in [&node.sos, &node] {
        for body in ["help", "help", "help"] {
            let receipt = port.request("POST /v1/sos/ada's%20phone").body(body).send_as_is().await;
            assert!([200, 201].contains(&receipt.status), "{receipt:?}");
        }
    }
    let page = node.sos.read("/v1/sos").await;
    let incident = &page["incidents"][0];
    assert_eq!((&incident["taps"], &incident["state"]), (&json!(1), &json!("OPEN")));
    assert_eq!(page["incidents"].as_array().unwrap().len(), 1, "{page}");
    let path = format!("GET /v1/sos/{}", incident["incident_id"].as_str().unwrap());
    let details = node.send(&path, &Value::Null).await.json;
    assert_eq!(details["notes"][0]["text"], "help", "{details}");

    let foreign = node.sos.with_header("origin", "https://evil.example");
    let refused = foreign.request("POST /v1/sos/1").body("help").send_as_is().await;
    assert_eq!(refused.status, 403);
    node.stop().await;
}

#[tokio::test]
async fn support_reads_the_whole_trail_and_bad_requests_change_nothing() {
    let node = start(single_node_config(""), &Disks::default(), 1).await;
    let place = |n: u32| json!({ "lat": 41.0 + f64::from(n) / 1e5, "lng": -8.0 });
    let position = |n: u32| json!({ "n": n, "at_ms": n + 1, "position": place(n) });
    let entries: Vec<Value> = (1..1_101).map(position).collect();
    let first = json!({ "n": 0, "at_ms": 1, "raised": place(0) });
    let all = [&[first][..], &entries[..]].concat();
    for some in all.chunks(120) {
        let receipt = node.sos.post("/v1/sos/7", &json!({ "entries": some })).await.json;
        assert_eq!(receipt["missing"], json!([]), "{receipt}");
        assert!(receipt["address"]["plus_code"].is_string(), "{receipt}");
    }
    let page = node.sos.get("/v1/sos/7/trail").await.json;
    assert_eq!(page["points"].as_array().unwrap().len(), 1_000);
    let next = format!("GET /v1/sos/7/trail?cursor={}", page["next_cursor"].as_str().unwrap());
    let rest = node.sos.send(&next, &Value::Null).await.json;
    let last = rest["points"].as_array().unwrap();
    assert_eq!(
        (last.len(), &last[100]["n"], &rest["next_cursor"]),
        (101, &json!(1_100), &json!(null))
    );

    for (what, body, status) in [
        ("GET /v1/sos?state=LOST", json!(null), 400),
        ("GET /v1/sos?limit=0", json!(null), 400),
        ("GET /v1/sos?cursor=x", json!(null), 400),
        ("GET /v1/sos/7/trail?cursor=x", json!(null), 400),
        ("POST /v1/sos/7/tasks/5", json!({}), 400),
        ("POST /v1/sos/7/notes", json!({ "text": " " }), 400),
        ("POST /v1/sos/7/notes", json!({ "txt": "on the way" }), 400),
        ("POST /v1/sos/7/close", json!({ "taps": 0 }), 400),
        ("POST /v1/sos/7/close", json!({ "taps": 2 }), 503),
        ("GET /v1/sos/8", json!(null), 404),
        ("DELETE /v1/sos/7", json!(null), 405),
        ("GET /v1/riders", json!(null), 404),
    ] {
        let problem = node.sos.request(what).json(&body).send_once().await.expect(status);
        assert!(problem.json.is_object(), "{problem:?}");
    }
    let details = node.sos.get("/v1/sos/7").await.json;
    assert_eq!((&details["state"], &details["notes"]), (&json!("OPEN"), &json!([])));
    node.stop().await;
}

#[tokio::test]
async fn a_stream_begins_with_open_incidents_and_continues_with_changes() {
    let node = start(single_node_config(""), &Disks::default(), 1).await;
    let tap = json!({ "entries": [{ "n": 0, "raised": {} }] });
    node.sos.post("/v1/sos/1", &tap).await.expect(201);
    let mut stream = node.sos.request("GET /v1/sos/stream").stream().await;
    read_stream_until(&mut stream, r#""state":"OPEN""#).await;
    node.sos.post("/v1/sos/1/acknowledge", &json!({})).await.expect(201);
    read_stream_until(&mut stream, r#""state":"ACKNOWLEDGED""#).await;
    drop(stream);
    node.sos.post("/v1/sos/1/close", &json!({ "taps": 1 })).await.expect(201);
    let mut next = node.sos.request("GET /v1/sos/stream").stream().await;
    read_stream_until(&mut next, r#""state":"CLOSED""#).await;
    node.stop().await;
}

#[tokio::test]
async fn an_accepted_emergency_survives_a_crash() {
    let disks = Disks::default();
    let node = start(single_node_config(""), &disks, 1).await;
    let tap = json!({ "entries": [{ "n": 0, "raised": {} }] });
    until("the disk has the tap", async || {
        node.sos.post("/v1/sos/1", &tap).await.json["copies"] == 1
    })
    .await;
    disks.crash();
    drop(node);
    // It has another port, because gossip of the first one goes on in this process.
    let node = start(single_node_config(""), &disks, 2).await;
    let details = node.sos.read("/v1/sos/1").await;
    assert_eq!(details["taps"], 1, "{details}");
    node.stop().await;
}

/// Operators restart a node whose disk is slow. Until it leaves the cluster, no other node takes
/// over its partitions.
#[tokio::test]
async fn a_node_stops_although_the_disk_of_its_emergencies_hangs() {
    let disks = Disks::default();
    let node = start(single_node_config(""), &disks, 1).await;
    disks.hang_emergencies();
    timeout(WAIT_TIMEOUT, node.stop()).await.expect("it stops");
}

#[tokio::test]
async fn a_closed_emergency_leaves_after_its_time_and_a_new_tap_is_heard() {
    let disks = Disks::default();
    let start_on = async |day: u64, generation| {
        let clock =
            SystemClock::starting_at(WallMs(1_700_000_000_000 + day * 24 * 60 * 60 * 1_000));
        let environment = environment_with_clock(&Arc::new(clock), &disks, generation);
        TestNode::start(single_node_config(""), environment).await
    };
    let node = start_on(0, 1).await;
    let tap =
        |n: u32| json!({ "entries": [{ "n": n, "raised": { "caller": { "name": "ada" } } }] });
    node.sos.post("/v1/sos/1", &tap(0)).await.expect(201);
    node.sos.post("/v1/sos/1/close", &json!({ "taps": 1 })).await.expect(201);
    node.stop().await;
    let node = start_on(89, 2).await;
    let details = node.sos.get("/v1/sos/1").await.json;
    assert_eq!((&details["state"], &details["name"]), (&json!("CLOSED"), &json!("ada")));
    node.stop().await;

    let node = start_on(91, 3).await;
    for what in ["GET /v1/sos/1", "GET /v1/sos/1/trail", "POST /v1/sos/1/acknowledge"] {
        node.sos.send(what, &json!({})).await.expect(404);
    }
    let page = node.sos.get("/v1/sos?state=CLOSED").await.json;
    assert_eq!(page["incidents"], json!([]), "{page}");
    let metrics = node.get("/metrics").await.text;
    assert!(metrics.contains("hansom_sos_stored_incidents 0"), "{metrics}");
    // The phone was away too. It learns that it can stop.
    let receipt = node.sos.post("/v1/sos/1", &tap(0)).await.json;
    assert_eq!((&receipt["state"], &receipt["missing"]), (&json!("CLOSED"), &json!([])));
    let receipt = node.sos.post("/v1/sos/1", &tap(1)).await.json;
    assert_eq!(receipt["state"], "OPEN", "{receipt}");
    let details = node.sos.read("/v1/sos/1").await;
    assert_eq!(details["taps"], 2, "{details}");
    node.stop().await;
}

#[tokio::test]
async fn a_phone_that_requests_the_state_does_not_open_a_closed_emergency() {
    let node = start(single_node_config(""), &Disks::default(), 1).await;
    let tap = json!({ "entries": [{ "n": 0, "raised": {} }] });
    node.sos.post("/v1/sos/1", &tap).await.expect(201);
    node.sos.post("/v1/sos/1/close", &json!({ "taps": 1 })).await.expect(201);
    let receipt = node.sos.post("/v1/sos/1", &json!({ "entries": [] })).await.expect(200).json;
    assert_eq!(receipt["state"], "CLOSED", "{receipt}");
    node.stop().await;
}

#[tokio::test]
async fn a_rider_who_is_not_safe_has_an_emergency_with_what_the_cluster_knows() {
    let node = solo("").await;
    let ada = node.rider("ada").await;
    let dee = node.free_driver("dee", (40.0, -73.0)).await;
    let by_ada = node.as_rider(&ada);
    let contacts = json!({ "emergency_contacts": [{ "name": "bob", "phone": "+351 4" }] });
    let path = format!("/v1/riders/{ada}/contact");
    by_ada.put(&path, &contacts).await.expect(200);
    by_ada.post("/v1/bookings", &booking_body((40.0, -73.0))).await.expect(201);
    let trip = node.accept(&dee).await;

    let path = format!("/v1/trips/{trip}/safety-check");
    let respond = async |safe: Value| {
        by_ada.request(&format!("POST {path}")).json(&json!({ "safe": safe })).send_as_is().await
    };
    respond(json!("yes")).await.expect(400);
    assert_eq!(respond(json!(true)).await.expect(200).json, json!({}));
    let outcome = respond(json!(false)).await.expect(200).json;
    assert_eq!(respond(json!(false)).await.json, outcome, "one emergency for a repeated request");
    let incident = format!("GET /v1/sos/{}", text(&outcome["incident_id"]));
    let details = node.sos.send(&incident, &Value::Null).await.json;
    let caller = &details["caller"];
    assert_eq!((&caller["name"], &caller["trip_id"]), (&json!("ada"), &json!(trip)), "{details}");
    assert_eq!(caller["contacts"][0]["name"], "bob", "{details}");
    assert_eq!((&details["verified"], &details["taps"]), (&json!(true), &json!(1)), "{details}");
    assert_eq!(details["position"]["lat"], 40.0, "{details}");

    // An agent has closed it, and the rider needs help again.
    let close = format!("POST /v1/sos/{}/close", text(&outcome["incident_id"]));
    node.sos.send(&close, &json!({ "taps": 1 })).await.expect(201);
    let again = respond(json!(false)).await.expect(200).json;
    let incident = format!("GET /v1/sos/{}", text(&again["incident_id"]));
    let details = node.sos.send(&incident, &Value::Null).await.json;
    assert_eq!((&details["state"], &details["name"]), (&json!("OPEN"), &json!("ada")), "{details}");
    node.stop().await;
}

/// Takes all messages. It loses the first one to a dispatch centre.
#[derive(Default)]
struct RecordingChannel(Mutex<Vec<(String, Notification)>>);

impl Channel for RecordingChannel {
    fn deliver<'a>(
        &'a self,
        key: &'a str,
        notification: &'a Notification,
    ) -> BoxFuture<'a, Result<Delivered, Failed>> {
        let mut taken = self.0.lock();
        let is_first = taken.iter().all(|(known, _)| known != key);
        taken.push((key.to_owned(), notification.clone()));
        Box::pin(ready(match notification.recipient {
            Recipient::Centre(_) if is_first => Err(Failed::NoResponse("lost".to_owned())),
            Recipient::Centre(_) => Ok(Delivered::Confirmed),
            Recipient::Device(_) | Recipient::Phone(_) | Recipient::Mail(_) => Ok(Delivered::Sent),
        }))
    }
}

#[tokio::test]
async fn centre_contacts_and_support_are_informed_once_and_a_lost_message_is_repeated() {
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("sos.json");
    let settings = json!({
        "centres": [{ "name": "city", "adapter": "http", "url": "http://127.0.0.1:9/in", "updates": false }],
        "tiers": [[{ "name": "eve", "phone": "+351 5" }]],
    });
    std::fs::write(&file, settings.to_string()).unwrap();
    let desk = Arc::new(RecordingChannel::default());
    let environment = environment(&Disks::default(), 1);
    let channel = Some(Arc::clone(&desk) as Arc<dyn Channel>);
    let config = single_node_config(&format!("--set emergencies.json_file={}", file.display()));
    let node = TestNode::start(config, NodeDeps { channel, ..environment }).await;

    let caller = json!({ "name": "ada", "contacts": [{ "phone": "+351 4" }] });
    let tap = json!({ "lat": 41.0, "lng": -8.0, "caller": caller });
    let tap = json!({ "entries": [{ "n": 0, "raised": tap }] });
    node.sos.post("/v1/sos/1", &tap).await.expect(201);
    until("the centre has confirmed", async || {
        let details = node.sos.get("/v1/sos/1").await.json;
        let deliveries = details["deliveries"].as_array().unwrap();
        let outcomes = deliveries.iter().filter(|it| it["recipient"] == "city");
        let outcomes: Vec<&Value> = outcomes.map(|it| &it["outcome"]).collect();
        outcomes == ["FAILED", "CONFIRMED"] && deliveries.len() >= 4
    })
    .await;
    let taken = desk.0.lock();
    let to = |recipient: Recipient| -> Vec<&(String, Notification)> {
        taken.iter().filter(|(_, notification)| notification.recipient == recipient).collect()
    };
    let centre = to(Recipient::Centre("city".to_owned()));
    assert_eq!((centre.len(), &centre[0].0), (2, &centre[1].0), "one key for both");
    let incident = centre[0].1.incident.as_ref().unwrap();
    assert_eq!(incident["caller"]["name"], "ada", "{incident}");
    for phone in ["+351 4", "+351 5"] {
        let messages = to(Recipient::Phone(Phone(phone.to_owned())));
        assert_eq!(messages.len(), 1, "one message each");
        assert!(messages[0].1.text.contains("ada"), "{}", messages[0].1.text);
    }
}

#[tokio::test]
async fn sos_notifies_at_most_ten_contacts() {
    let desk = Arc::new(RecordingChannel::default());
    let environment = environment(&Disks::default(), 1);
    let channel = Some(Arc::clone(&desk) as Arc<dyn Channel>);
    let node = TestNode::start(single_node_config(""), NodeDeps { channel, ..environment }).await;
    let press = async |incident: &str, tap: u32| {
        let phone = |n: u32| json!({ "phone": format!("+351 {incident} {tap} {n}") });
        let contacts: Vec<Value> = (0..5).map(phone).collect();
        let raised = json!({ "caller": { "contacts": contacts } });
        let body = json!({ "entries": [{ "n": tap, "raised": raised }] });
        let Response { status, json: receipt, .. } =
            node.sos.post(&format!("/v1/sos/{incident}"), &body).await;
        assert!([200, 201].contains(&status), "{receipt}");
    };
    let informed = |incident: &str| {
        let taken = desk.0.lock();
        let phones = taken.iter().filter_map(|(_, notification)| match &notification.recipient {
            Recipient::Phone(Phone(phone)) => Some(phone.clone()),
            Recipient::Centre(_) | Recipient::Device(_) | Recipient::Mail(_) => None,
        });
        let phones: BTreeSet<String> = phones.collect();
        phones.iter().filter(|phone| phone.starts_with(&format!("+351 {incident} "))).count()
    };
    for tap in 0..2 {
        press("1", tap).await;
        let wanted = (tap as usize + 1) * 5;
        until("the contacts have a message", async || informed("1") == wanted).await;
    }
    for tap in 2..9 {
        press("1", tap).await;
    }
    // The node handles all emergencies in one pass. So once a second caller's contacts are
    // notified, the first caller's count is final.
    press("2", 0).await;
    until("another caller is not affected", async || informed("2") == 5).await;
    assert_eq!(informed("1"), 10);
    node.stop().await;
}

#[tokio::test]
async fn support_follows_the_car_after_the_trip_but_the_link_and_the_driver_learn_nothing() {
    let firm = Firm::open("").await;
    let office = firm.operator();
    let ada = firm.rider("Ada", "+358401230001").await;
    let dee = firm.driver("Dee", 0).await;
    let driver = firm.user("driver", &dee);
    let trip = office.ride(&ada, &dee, &ride(0, 2_000, json!({}))).await;
    trip.step(&["start"]).await;
    let mut socket = testkit::Phone::open(&driver, &dee).await;
    let seen_by_driver = driver.read("/v1/trips/active").await;

    let tap = json!({ "entries": [{ "n": 0, "raised": place(north(0)) }] });
    firm.user("rider", &ada).post("/v1/sos/1", &tap).await.expect(201);
    // Neither a stranger nor another rider can follow the car by naming its trip.
    let claim = json!({ "caller": { "trip_id": seen_by_driver["trip_id"] } });
    let claim = json!({ "entries": [{ "n": 0, "raised": claim }] });
    firm.node.post("/v1/sos/2", &claim).await.expect(201);
    let eve = firm.rider("Eve", "+358401230002").await;
    firm.user("rider", &eve).post("/v1/sos/3", &claim).await.expect(201);

    let drive_to = async |metres| {
        driver.ping(&dee, north(metres)).await;
        firm.clock.by_ms.fetch_add(5_000, Ordering::Relaxed);
        eventually("support sees the car", async || {
            let incident = office.read("/v1/sos/1").await;
            let lat = incident["car"]["position"]["lat"].as_f64()?;
            ((lat - north(metres).0).abs() < 1e-6).then_some(incident)
        })
        .await
    };
    let on_trip = drive_to(50).await;
    assert_eq!(on_trip["position"]["lat"], north(0).0, "the phone has not moved");
    let fields = |trip: &Value| trip.as_object().unwrap().keys().cloned().collect::<Vec<_>>();
    assert_eq!(fields(&driver.read("/v1/trips/active").await), fields(&seen_by_driver));
    while let Ok(message) = tokio::time::timeout(testkit::POLL_INTERVAL, socket.recv()).await {
        let message = message.expect("the socket stays open");
        assert!(!message.to_string().contains("sos"), "{message}");
    }

    trip.step(&["end"]).await;
    assert_eq!(drive_to(100).await["car"]["on_trip"], false);
    let shown = firm.track(&token_in(&text(&on_trip["link"]))).await.ok()["car"].take();
    assert_eq!(shown["position"]["lat"], on_trip["car"]["position"]["lat"]);
    let public_trail = shown["trail"].as_array().unwrap();
    assert_eq!(public_trail.last(), Some(&shown["position"]));
    until("support has the longer trail", async || {
        office.read("/v1/sos/1/trail").await["car"].as_array().unwrap().len() > public_trail.len()
    })
    .await;
    for other in ["/v1/sos/2", "/v1/sos/3"] {
        assert!(office.read(other).await["car"].is_null());
    }
    firm.node.stop().await;
}

/// Returns all that a driver receives who takes a rider in, cancels and drives on. Numbers and ids
/// are blanked, because they differ between runs.
async fn received_by_driver(has_emergency: bool) -> Vec<String> {
    fn shape(value: &Value) -> Value {
        match value {
            Value::Object(fields) => fields.iter().map(|(k, v)| (k.clone(), shape(v))).collect(),
            Value::Array(items) => items.iter().map(shape).collect(),
            Value::String(text) if text.len() < 16 || text.contains(' ') => value.clone(),
            Value::String(_) | Value::Number(_) => json!("…"),
            Value::Null | Value::Bool(_) => value.clone(),
        }
    }
    let firm = Firm::open("").await;
    let office = firm.operator();
    let (ada, dee) = (firm.rider("Ada", "+358401230001").await, firm.driver("Dee", 0).await);
    let driver = firm.user("driver", &dee);
    let trip = office.ride(&ada, &dee, &ride(0, 2_000, json!({}))).await;
    let mut socket = testkit::Phone::open(&driver, &dee).await;
    trip.step(&["arrive"]).await;
    if has_emergency {
        let tap = json!({ "entries": [{ "n": 0, "raised": place(north(0)) }] });
        firm.user("rider", &ada).post("/v1/sos/1", &tap).await.expect(201);
        until("the car is followed", async || office.read("/v1/sos/1").await["car"].is_object())
            .await;
    }
    let path = format!("/v1/trips/{}", trip.trip);
    let mut received = vec![driver.read(&path).await];
    received.push(driver.post(&format!("{path}/cancel"), &json!({})).await.ok());
    driver.wait_until_free(&dee).await;
    for path in [path, format!("/v1/drivers/{dee}"), format!("/v1/drivers/{dee}/offers")] {
        received.push(driver.read(&path).await);
    }
    // The next offer marks the end of what the socket has to say about this ride.
    office.book(&firm.rider("Bo", "+358401230002").await, north(0)).await;
    while received.last().is_some_and(|last| last["type"] != "offer") {
        received.push(socket.recv().await.expect("the socket stays open"));
    }
    let texts = firm.sent.lock().clone().into_iter().filter(|(to, _)| to == DRIVER);
    let received = received.iter().map(|message| shape(message).to_string());
    let received = received.chain(texts.map(|(_, text)| text)).collect();
    firm.node.stop().await;
    received
}

#[tokio::test]
async fn a_driver_receives_the_same_with_and_without_an_emergency() {
    assert_eq!(received_by_driver(true).await, received_by_driver(false).await);
}

#[tokio::test]
async fn only_the_newest_emergency_of_a_caller_sends_updates_to_a_centre() {
    let centre = axum::Router::new().fallback(async || "{}");
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}/in", listener.local_addr().unwrap());
    tokio::spawn(async move { axum::serve(listener, centre).await });
    let file = tempfile::NamedTempFile::new().unwrap();
    let settings = json!({ "centres": [{ "name": "city", "adapter": "http", "url": url }] });
    std::fs::write(&file, settings.to_string()).unwrap();
    let firm = Firm::open(&format!("--set emergencies.json_file={}", file.path().display())).await;
    let (office, ada) = (firm.operator(), firm.rider("Ada", "+358401230001").await);
    let has = async |id: u8, word: &str| {
        office.read(&format!("/v1/sos/{id}")).await["deliveries"].to_string().contains(word)
    };
    for id in [1, 2] {
        let tap = json!({ "entries": [{ "n": 0, "raised": place(north(0)) }] });
        firm.user("rider", &ada).post(&format!("/v1/sos/{id}"), &tap).await.expect(201);
        until("the centre is informed", async || has(id, "CONFIRMED").await).await;
        firm.clock.pass(1);
    }
    firm.clock.pass(30);
    firm.clock.by_ms.fetch_add(30_000, Ordering::Relaxed);
    until("the newest has sent an update", async || has(2, "update").await).await;
    assert!(!has(1, "update").await);
    firm.node.stop().await;
}
