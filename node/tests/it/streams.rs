//! Tests of drivers' WebSockets: positions, offers, and invalid messages.

use crate::support::{
    ClockAhead, TIMEOUT, TS, driver, insist, new_booking, request, rider, solo, solo_by, text,
    until,
};
use futures_util::{SinkExt, StreamExt};
use proto::units::Clock;
use serde_json::{Value, json};
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::io::AsyncWriteExt;
use tokio::net::TcpStream;
use tokio::time::timeout;
use tokio_tungstenite::tungstenite::{Error, Message};
use tokio_tungstenite::{MaybeTlsStream, WebSocketStream, connect_async};

type Socket = WebSocketStream<MaybeTlsStream<TcpStream>>;

/// Time between two bytes of a slow phone.
const MOMENT: Duration = Duration::from_millis(100);

async fn open(at: SocketAddr, driver: &str) -> Socket {
    connect_async(format!("ws://{at}/v1/drivers/{driver}/stream")).await.unwrap().0
}

/// Returns the next JSON message.
async fn hear(socket: &mut Socket) -> Value {
    let hearing = async {
        loop {
            match socket.next().await.expect("open").expect("no error") {
                Message::Text(text) => return serde_json::from_str(&text).unwrap(),
                Message::Close(frame) => panic!("closed: {frame:?}"),
                Message::Binary(_) | Message::Ping(_) | Message::Pong(_) | Message::Frame(_) => {}
            }
        }
    };
    tokio::time::timeout(TIMEOUT, hearing).await.expect("a message")
}

async fn say(socket: &mut Socket, value: Value) {
    socket.send(Message::text(value.to_string())).await.unwrap();
}

#[tokio::test]
async fn an_offer_reaches_the_socket_and_a_new_socket_is_told_of_it_again() {
    let node = solo().await;
    let at = node.http();
    let rider = rider(at, "ada").await;
    let driver = driver(at, "bob", 40.75, -73.98).await;
    let mut socket = open(at, &driver).await;
    let hello = hear(&mut socket).await;
    assert_eq!((text(&hello["type"]), text(&hello["driver_id"])), ("hello".into(), driver.clone()));

    let me = [("x-user-id", rider.as_str())];
    let (status, booking) =
        insist(at, "POST", "/v1/bookings", &me, new_booking(40.7501, -73.98)).await;
    assert_eq!(status, 201);
    let offer = hear(&mut socket).await;
    assert_eq!(text(&offer["type"]), "offer", "{offer}");
    assert_eq!(offer["booking_id"], booking["booking_id"]);
    assert!(offer["expires_in_ms"].as_u64().unwrap() > 10_000, "{offer}");

    let mut second = open(at, &driver).await;
    assert_eq!(text(&hear(&mut second).await["type"]), "hello");
    let again = hear(&mut second).await;
    assert_eq!(again["offer_id"], offer["offer_id"]);

    let body = json!({ "offer_id": offer["offer_id"] });
    let headers = [("x-driver-id", driver.as_str())];
    let (status, trip) = insist(at, "POST", "/v1/trips/accept", &headers, body).await;
    assert_eq!(status, 201, "{trip}");
    let told = hear(&mut second).await;
    assert_eq!((text(&told["type"]), &told["trip_id"]), ("trip".into(), &trip["trip_id"]));
    node.stop().await;
}

/// Without this push, the next offer would wait until the driver's log is read, which may be late.
#[tokio::test]
async fn the_end_of_a_ride_is_pushed_to_the_phone() {
    let node = solo().await;
    let at = node.http();
    // All outcomes count, because one request may be late on a busy machine.
    let served = |what: &str, at_least: usize| {
        let label_of = format!("hansom_asks_total{{ask=\"{what}\"");
        async move {
            let metrics = request(at, "GET", "/metrics", &[], "").await.text().await.unwrap();
            let lines = metrics.lines().filter(|line| line.starts_with(&label_of));
            let counts = lines.filter_map(|line| line.rsplit(' ').next()?.parse::<usize>().ok());
            counts.sum::<usize>() >= at_least
        }
    };
    let rider = rider(at, "ada").await;
    let driver = driver(at, "bob", 40.75, -73.98).await;
    let mut socket = open(at, &driver).await;
    assert_eq!(text(&hear(&mut socket).await["type"]), "hello");
    until("pushes find the socket", || served("RegisterSession", 1)).await;
    let me = [("x-user-id", rider.as_str())];
    assert_eq!(insist(at, "POST", "/v1/bookings", &me, new_booking(40.7501, -73.98)).await.0, 201);
    let body = json!({ "offer_id": hear(&mut socket).await["offer_id"] });
    let as_driver = [("x-driver-id", driver.as_str())];
    let (status, trip) = insist(at, "POST", "/v1/trips/accept", &as_driver, body).await;
    assert_eq!(status, 201, "{trip}");
    until("the offer and its trip were pushed", || served("PushDown", 2)).await;
    for step in ["arrive", "start", "end"] {
        let path = format!("/v1/trips/{}/{step}", text(&trip["trip_id"]));
        assert_eq!(insist(at, "POST", &path, &as_driver, json!({})).await.0, 200);
    }
    until("the end was pushed", || served("PushDown", 3)).await;
    node.stop().await;
}

#[tokio::test]
async fn pings_go_up_one_by_one_and_in_batches() {
    let node = solo().await;
    let at = node.http();
    let driver = driver(at, "bob", 40.75, -73.98).await;
    let mut socket = open(at, &driver).await;
    let lat_seen = || async {
        let path = "/v1/nearby?lat=40.755&lng=-73.98&radius_m=5000";
        let (_, found) = insist(at, "GET", path, &[], Value::Null).await;
        found["drivers"][0]["lat"].as_f64().unwrap_or_default()
    };
    say(&mut socket, json!({ "type": "ping", "lat": 40.76, "lng": -73.98, "ts": TS + 1_000 }))
        .await;
    until("the ping shows", || async { lat_seen().await == 40.76 }).await;
    let fix = |lat: f64, ts: u64| json!({ "lat": lat, "lng": -73.98, "ts": ts });
    let pings = [fix(40.762, TS + 2_002), fix(40.761, TS + 2_001)];
    say(&mut socket, json!({ "type": "pings", "pings": pings })).await;
    until("the newest of the batch shows", || async { lat_seen().await == 40.762 }).await;
    node.stop().await;
}

#[tokio::test]
async fn a_bad_message_gets_an_error_and_only_repeated_abuse_closes() {
    let node = solo().await;
    let driver = driver(node.http(), "bob", 40.75, -73.98).await;
    let mut socket = open(node.http(), &driver).await;
    assert_eq!(text(&hear(&mut socket).await["type"]), "hello");
    let off = json!({ "type": "ping", "lat": 91, "lng": 0, "ts": TS }).to_string();
    for (bad, code) in [
        ("{", "BAD_REQUEST"),
        ("{\"type\":\"dance\"}", "BAD_REQUEST"),
        ("{\"type\":\"ping\",\"lat\":\"x\"}", "BAD_REQUEST"),
        (off.as_str(), "BAD_COORDINATE"),
    ] {
        socket.send(Message::text(bad)).await.unwrap();
        let error = hear(&mut socket).await;
        assert_eq!((text(&error["type"]), text(&error["code"])), ("error".into(), code.into()));
    }
    socket.send(Message::binary(vec![1, 2, 3])).await.unwrap();
    assert_eq!(text(&hear(&mut socket).await["code"]), "BAD_REQUEST");
    say(&mut socket, json!({ "type": "ping", "lat": 40.75, "lng": -73.98, "ts": TS + 9_000 }))
        .await;

    for _ in 0..16 {
        let _ = socket.send(Message::text("{")).await;
    }
    let closed = async {
        loop {
            match socket.next().await {
                Some(Ok(Message::Close(frame))) => return frame.map(|frame| u16::from(frame.code)),
                Some(Ok(_)) => {}
                Some(Err(_)) | None => return None,
            }
        }
    };
    let code = tokio::time::timeout(TIMEOUT, closed).await.expect("closed");
    assert_eq!(code, Some(1008));
    node.stop().await;
}

#[tokio::test]
async fn a_message_too_large_closes_the_socket_but_not_the_node() {
    let node = solo().await;
    let driver = driver(node.http(), "bob", 40.75, -73.98).await;
    let mut socket = open(node.http(), &driver).await;
    let _ = socket.send(Message::text("x".repeat(1 << 20))).await;
    let closed = async { while let Some(Ok(_)) = socket.next().await {} };
    assert!(tokio::time::timeout(TIMEOUT, closed).await.is_ok());
    assert_eq!(request(node.http(), "GET", "/healthz", &[], "").await.status(), 200);
    node.stop().await;
}

#[tokio::test]
async fn the_time_left_of_an_offer_is_right_although_the_clocks_of_nodes_differ() {
    let clock = Arc::new(ClockAhead::default());
    let node = solo_by(Arc::clone(&clock) as Arc<dyn Clock>).await;
    let at = node.http();
    let rider = rider(at, "ada").await;
    let driver = driver(at, "bob", 40.75, -73.98).await;
    let mut socket = open(at, &driver).await;
    assert_eq!(text(&hear(&mut socket).await["type"]), "hello");
    let me = [("x-user-id", rider.as_str())];
    let (status, booking) =
        insist(at, "POST", "/v1/bookings", &me, new_booking(40.7501, -73.98)).await;
    assert_eq!(status, 201);
    assert_eq!(text(&hear(&mut socket).await["type"]), "offer");

    // The offer was created by a clock that is 10 s behind.
    clock.wall_by_ms.store(10_000, Ordering::Relaxed);
    let me = [("x-driver-id", driver.as_str())];
    let read = async |path: String| insist(at, "GET", &path, &me, Value::Null).await.1;
    let mut second = open(at, &driver).await;
    assert_eq!(text(&hear(&mut second).await["type"]), "hello");
    let shown = [
        hear(&mut second).await,
        read(format!("/v1/drivers/{driver}/offers")).await["offers"][0].clone(),
        read(format!("/v1/bookings/{}", text(&booking["booking_id"]))).await,
    ];
    for offer in shown {
        let left_ms = offer["expires_in_ms"].as_u64().unwrap();
        assert!((5_001..=15_000).contains(&left_ms), "{offer}");
    }
    node.stop().await;
}

#[tokio::test]
async fn a_message_that_never_ends_does_not_keep_a_socket_open() {
    let clock = Arc::new(ClockAhead::default());
    let node = solo_by(Arc::clone(&clock) as Arc<dyn Clock>).await;
    let driver = driver(node.http(), "bob", 40.75, -73.98).await;
    let mut socket = open(node.http(), &driver).await;
    assert_eq!(text(&hear(&mut socket).await["type"]), "hello");
    // The header of a text with 16,383 bytes, and the first of them.
    let begun = [0x81, 0xfe, 0x3f, 0xff, 0, 0, 0, 0, b'{'];
    socket.get_mut().write_all(&begun).await.unwrap();
    clock.by_ms.store(80_000, Ordering::Relaxed);
    let closed = async {
        loop {
            socket.get_mut().write_all(b" ").await.unwrap();
            if let Ok(Some(Ok(Message::Close(frame)))) = timeout(MOMENT, socket.next()).await {
                return frame.map(|frame| u16::from(frame.code));
            }
        }
    };
    assert_eq!(timeout(TIMEOUT, closed).await.expect("closed"), Some(1013));
    node.stop().await;
}

#[tokio::test]
async fn a_socket_for_nobody_is_refused_before_it_opens() {
    let node = solo().await;
    let nobody = proto::DriverId::of_name("nobody");
    let url = format!("ws://{}/v1/drivers/{nobody}/stream", node.http());
    match connect_async(url).await {
        Err(Error::Http(response)) => assert_eq!(response.status(), 404),
        other => panic!("{other:?}"),
    }
    node.stop().await;
}
