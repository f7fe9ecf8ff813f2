//! Tests of drivers' WebSockets: positions, offers, and invalid messages.

use crate::support::{solo, solo_with_clock};
use serde_json::json;
use std::sync::atomic::Ordering;
use std::time::Duration;
use testkit::{Phone, booking_body, eventually, now_ms, read_stream_until, text, until};
use tokio::io::AsyncWriteExt;
use tokio::time::timeout;
use tokio_tungstenite::tungstenite::{Error, Message};

/// Offers last 150 s, so that a slow machine takes little of their time.
const LONG_OFFERS: &str = "--set policy.offer_ttl_ms=150000 --set policy.booking_ttl_ms=600000";

/// Time between two bytes of a slow phone.
const BYTE_INTERVAL: Duration = Duration::from_millis(100);

#[tokio::test]
async fn an_offer_reaches_the_socket_and_a_new_socket_is_told_of_it_again() {
    let node = solo(LONG_OFFERS).await;
    let rider = node.rider("ada").await;
    let driver = node.free_driver("bob", (40.75, -73.98)).await;
    let mut socket = Phone::open(&node, &driver).await;
    assert!(socket.seen.is_empty(), "the greeting comes first");

    let booking = node.try_book(&rider, &booking_body((40.7501, -73.98))).await.expect(201).json;
    let offer = socket.recv().await.unwrap();
    assert_eq!(offer["type"], "offer", "{offer}");
    assert_eq!(offer["booking_id"], booking["booking_id"]);
    assert!(offer["expires_in_ms"].as_u64().unwrap() > 100_000, "{offer}");

    let mut second = Phone::open(&node, &driver).await;
    let again = second.recv().await.unwrap();
    assert_eq!(again["offer_id"], offer["offer_id"]);

    let trip = node.try_accept(&driver, &offer).await.expect(201).json;
    let told = second.recv().await.unwrap();
    assert_eq!((text(&told["type"]), &told["trip_id"]), ("trip".into(), &trip["trip_id"]));
    node.stop().await;
}

#[tokio::test]
async fn changes_without_an_event_reach_both_apps_also_after_a_reconnect() {
    let node = solo(&format!(r#"{LONG_OFFERS} --set=policy.payment_methods=["CASH"]"#)).await;
    let rider = node.rider("ada").await;
    let driver = node.free_driver("bob", (40.75, -73.98)).await;
    let booking = format!("/v1/bookings/{}", node.book(&rider, (40.7501, -73.98)).await);
    let trip = node.accept(&driver).await;
    let connect = async |rider_cursor: &str, driver_cursor: &str| {
        let stream = format!("GET {booking}/stream?state=true&cursor={rider_cursor}");
        let socket = format!("/v1/drivers/{driver}/stream?state=true&cursor={driver_cursor}");
        (node.request(&stream).stream().await, Phone::dial(&node, &socket).await.unwrap())
    };
    let patch = async |path: &str, body| node.send(&format!("PATCH {path}"), &body).await.ok();

    let (mut stream, mut socket) = connect("", "").await;
    let first = read_stream_until(&mut stream, "SNAPSHOT").await;
    let rider_cursor = first.lines().find_map(|line| line.strip_prefix("id: ")).unwrap();
    let driver_cursor = text(&socket.wait_for("trip").await["cursor"]);
    for (note, reconnects) in [("red door", false), ("blue door", true)] {
        patch(&booking, json!({ "note": note })).await;
        if reconnects {
            (stream, socket) = connect(rider_cursor, &driver_cursor).await;
        }
        assert!(read_stream_until(&mut stream, note).await.contains("CHANGED"));
        while socket.wait_for("trip_state").await["trip"]["note"] != note {}
    }
    patch(&format!("/v1/drivers/{driver}"), json!({ "name": "Robert" })).await;
    while socket.wait_for("driver_state").await["driver"]["name"] != "Robert" {}

    node.step(&driver, &trip, &["start", "end"]).await;
    read_stream_until(&mut stream, r#""payment_status":"PENDING""#).await;
    let unpaid = json!({ "paid": false });
    node.as_driver(&driver).post(&format!("/v1/trips/{trip}/cash"), &unpaid).await.ok();
    read_stream_until(&mut stream, r#""payment_status":"WAITING""#).await;
    drop(stream);
    node.stop().await;
}

/// Without this push, the next offer would wait until the driver's log is read, which may be late.
#[tokio::test]
async fn the_end_of_a_ride_is_pushed_to_the_phone() {
    let node = solo("").await;
    // All outcomes count, because one request may be late on a busy machine.
    let served = async |what: &str, at_least: usize| {
        let label_of = format!("hansom_actor_requests_total{{request=\"{what}\"");
        let metrics = node.get("/metrics").await.text;
        let lines = metrics.lines().filter(|line| line.starts_with(&label_of));
        let counts = lines.filter_map(|line| line.rsplit(' ').next()?.parse::<usize>().ok());
        counts.sum::<usize>() >= at_least
    };
    let rider = node.rider("ada").await;
    let driver = node.free_driver("bob", (40.75, -73.98)).await;
    let mut socket = Phone::open(&node, &driver).await;
    until("pushes find the socket", async || served("RegisterSession", 1).await).await;
    node.book(&rider, (40.7501, -73.98)).await;
    let offer = socket.recv().await.unwrap();
    let trip = node.try_accept(&driver, &offer).await.expect(201).text("trip_id");
    until("the offer and its trip were pushed", async || served("PushDown", 2).await).await;
    node.step(&driver, &trip, &["arrive", "start", "end"]).await;
    until("the end was pushed", async || served("PushDown", 3).await).await;
    node.stop().await;
}

#[tokio::test]
async fn pings_go_up_one_by_one_and_in_batches() {
    let node = solo("").await;
    let driver = node.free_driver("bob", (40.75, -73.98)).await;
    let mut socket = Phone::open(&node, &driver).await;
    let ts = now_ms();
    let lat_seen = async || {
        let path = "/v1/nearby?lat=40.755&lng=-73.98&radius_m=5000";
        let found = node.get(path).await.json;
        found["drivers"][0]["lat"].as_f64().unwrap_or_default()
    };
    let ping = json!({ "type": "ping", "lat": 40.76, "lng": -73.98, "ts": ts + 1_000 });
    socket.send_text(ping.to_string()).await;
    until("the ping shows", async || lat_seen().await == 40.76).await;
    let fix = |lat: f64, ts: u64| json!({ "lat": lat, "lng": -73.98, "ts": ts });
    let pings = [fix(40.762, ts + 2_002), fix(40.761, ts + 2_001)];
    socket.send_text(json!({ "type": "pings", "pings": pings }).to_string()).await;
    until("the newest of the batch shows", async || lat_seen().await == 40.762).await;
    node.stop().await;
}

#[tokio::test]
async fn a_bad_message_gets_an_error_and_only_repeated_abuse_closes() {
    let node = solo("").await;
    let driver = node.free_driver("bob", (40.75, -73.98)).await;
    let mut socket = Phone::open(&node, &driver).await;
    let off = json!({ "type": "ping", "lat": 91, "lng": 0, "ts": now_ms() }).to_string();
    for (bad, code) in [
        ("{", "BAD_REQUEST"),
        ("{\"type\":\"dance\"}", "BAD_REQUEST"),
        ("{\"type\":\"ping\",\"lat\":\"x\"}", "BAD_REQUEST"),
        (off.as_str(), "BAD_COORDINATE"),
    ] {
        socket.send_text(bad).await;
        let error = socket.recv().await.unwrap();
        assert_eq!((text(&error["type"]), text(&error["code"])), ("error".into(), code.into()));
    }
    socket.send(Message::binary(vec![1, 2, 3])).await;
    assert_eq!(socket.recv().await.unwrap()["code"], "BAD_REQUEST");
    let ping = json!({ "type": "ping", "lat": 40.75, "lng": -73.98, "ts": now_ms() + 9_000 });
    socket.send_text(ping.to_string()).await;

    for _ in 0..16 {
        socket.send_text("{").await;
    }
    assert_eq!(socket.closed_with().await.unwrap().0, 1008);
    node.stop().await;
}

#[tokio::test]
async fn a_message_too_large_closes_the_socket_but_not_the_node() {
    let node = solo("").await;
    let driver = node.free_driver("bob", (40.75, -73.98)).await;
    let mut socket = Phone::open(&node, &driver).await;
    socket.send_text("x".repeat(1 << 20)).await;
    socket.closed().await;
    node.get("/healthz").await.expect(200);
    node.stop().await;
}

#[tokio::test]
async fn the_time_left_of_an_offer_is_right_although_the_clocks_of_nodes_differ() {
    let (node, clock) = solo_with_clock(LONG_OFFERS).await;
    let rider = node.rider("ada").await;
    let driver = node.free_driver("bob", (40.75, -73.98)).await;
    let mut socket = Phone::open(&node, &driver).await;
    let booking = node.try_book(&rider, &booking_body((40.7501, -73.98))).await.expect(201).json;
    assert_eq!(socket.recv().await.unwrap()["type"], "offer");

    // The offer was created by a clock that is 100 s behind.
    clock.pass(100);
    let read = async |path: String| node.as_driver(&driver).get(&path).await.json;
    let mut second = Phone::open(&node, &driver).await;
    let shown = [
        second.recv().await.unwrap(),
        read(format!("/v1/drivers/{driver}/offers")).await["offers"][0].clone(),
        read(format!("/v1/bookings/{}", text(&booking["booking_id"]))).await,
    ];
    for offer in shown {
        let left_ms = offer["expires_in_ms"].as_u64().unwrap();
        assert!((50_001..=150_000).contains(&left_ms), "{offer}");
    }
    node.stop().await;
}

#[tokio::test]
async fn a_message_that_never_ends_does_not_keep_a_socket_open() {
    let (node, clock) = solo_with_clock("").await;
    let driver = node.free_driver("bob", (40.75, -73.98)).await;
    let mut socket = Phone::open(&node, &driver).await;
    // The header of a text with 16,383 bytes, and the first of them.
    let begun = [0x81, 0xfe, 0x3f, 0xff, 0, 0, 0, 0, b'{'];
    socket.stream().write_all(&begun).await.unwrap();
    clock.by_ms.store(80_000, Ordering::Relaxed);
    let closed = eventually("the socket is closed", async || {
        socket.stream().write_all(b" ").await.unwrap();
        timeout(BYTE_INTERVAL, socket.closed_with()).await.ok()
    });
    assert_eq!(closed.await.unwrap().0, 1013);
    node.stop().await;
}

#[tokio::test]
async fn a_socket_for_nobody_is_refused_before_it_opens() {
    let node = solo("").await;
    let nobody = proto::DriverId::of_name("nobody");
    match Phone::try_open(&node, &nobody.to_string()).await.err().map(|error| *error) {
        Some(Error::Http(response)) => assert_eq!(response.status(), 404),
        other => panic!("{other:?}"),
    }
    node.stop().await;
}
