//! Copies of trips on a driver's phone. A region loses its disk, and another one with the same seal
//! keys takes the trip back.

use crate::support::{
    Disks, accept, alone, driver, insist, new_booking, ping, request, rider, start, text, until,
    until_ready,
};
use node::Node;
use serde_json::{Value, json};
use std::net::SocketAddr;
use tempfile::NamedTempFile;

const HERE: (f64, f64) = (40.7501, -73.98);

/// Returns a file with one key, as `hansom token new-key` writes it.
pub(crate) fn seal_keys() -> NamedTempFile {
    let file = NamedTempFile::new().unwrap();
    let secret = "AAECAwQFBgcICQoLDA0ODxAREhMUFRYXGBkaGxwdHh8";
    let key = json!({ "kty": "oct", "alg": "HS256", "kid": "one", "k": secret });
    std::fs::write(&file, json!({ "keys": [key] }).to_string()).unwrap();
    file
}

/// Starts a region of one node on an empty disk.
async fn region(number: u16, keys: &NamedTempFile) -> Node {
    let flags = format!("--region {number} --seal-keys {}", keys.path().display());
    let node = start(alone(&flags), &Disks::default(), 1).await;
    until_ready(node.http()).await;
    node
}

/// Books a ride, which the driver accepts. Returns the trip.
pub(crate) async fn accepted(at: SocketAddr, rider: &str, driver: &str) -> String {
    let me = [("x-user-id", rider)];
    let (status, booking) =
        insist(at, "POST", "/v1/bookings", &me, new_booking(HERE.0, HERE.1)).await;
    assert_eq!(status, 201, "{booking}");
    text(&accept(at, driver).await["trip_id"])
}

pub(crate) async fn steps(at: SocketAddr, driver: &str, trip: &str, steps: &[&str]) {
    for step in steps {
        let path = format!("/v1/trips/{trip}/{step}");
        let (status, trip) = insist(at, "POST", &path, &[("x-driver-id", driver)], json!({})).await;
        assert_eq!(status, 200, "{trip}");
    }
}

pub(crate) async fn becomes_free(at: SocketAddr, driver: &str) {
    let path = format!("/v1/drivers/{driver}");
    until("the driver is free", || async {
        insist(at, "GET", &path, &[], Value::Null).await.1["can_accept_bookings"] == true
    })
    .await;
}

/// Sends what a phone has. Returns the status and the response.
pub(crate) async fn exchange(
    at: SocketAddr,
    driver: &str,
    keys: &[&str],
    values: Value,
) -> (u16, Value) {
    let body = json!({ "app": "test/1.0", "keys": keys, "values": values });
    insist(at, "POST", &format!("/v1/drivers/{driver}/backup"), &[], body).await
}

/// Makes the first copy of a trip on a phone. Returns its key and value.
async fn first_copy(at: SocketAddr, driver: &str, trip: &str) -> (String, String) {
    let (status, orders) = exchange(at, driver, &[], json!({})).await;
    assert_eq!((status, &orders["get"]), (200, &json!([trip])), "{orders}");
    let (_, orders) = exchange(at, driver, &[], json!({ trip: {} })).await;
    let set = orders["set"].as_object().unwrap();
    assert_eq!(set.len(), 1, "{orders}");
    let (key, value) = set.iter().next().unwrap();
    (key.clone(), text(value))
}

/// Repeats an exchange without a pause until the node refuses it.
async fn refused_for_repeating(at: SocketAddr, driver: &str, keys: &[&str]) {
    for _ in 0..100 {
        let (status, problem) = exchange(at, driver, keys, json!({})).await;
        if status != 200 {
            assert_eq!((status, &problem["code"]), (429, &json!("RATE_LIMITED")), "{problem}");
            assert!((1..60_000).contains(&problem["retry_after_ms"].as_u64().unwrap()));
            return;
        }
    }
    panic!("a node serves a phone that never pauses");
}

fn nothing() -> Value {
    json!({ "set": {}, "delete": [], "get": [] })
}

#[tokio::test]
async fn another_region_takes_a_trip_back_only_from_the_unchanged_copy_of_its_driver() {
    let keys = seal_keys();
    let first = region(1, &keys).await;
    let at = first.http();
    let ada = rider(at, "ada").await;
    let dee = driver(at, "dee", HERE.0, HERE.1).await;
    let trip = accepted(at, &ada, &dee).await;
    let (key, value) = first_copy(at, &dee, &trip).await;
    assert_eq!(key, format!("{trip}@1.1"));
    let has = [key.as_str()];
    assert_eq!(exchange(at, &dee, &has, json!({})).await, (200, nothing()));
    let path = format!("/v1/drivers/{dee}/backup");
    let (_, phone) = insist(at, "GET", &path, &[], Value::Null).await;
    assert_eq!((&phone["app"], &phone["keys"]), (&json!("test/1.0"), &json!([key])));
    let eve = driver(at, "eve", HERE.0 + 0.5, HERE.1).await;
    let (status, problem) = exchange(at, &eve, &has, json!({})).await;
    assert_eq!((status, &problem["code"]), (403, &json!("UNAUTHORIZED_DRIVER")));
    refused_for_repeating(at, &dee, &has).await;
    assert_eq!(exchange(at, &eve, &[], json!({})).await, (200, nothing()));
    first.stop().await;

    let second = region(2, &keys).await;
    let at = second.http();
    let (_, orders) = exchange(at, &dee, &has, json!({})).await;
    assert_eq!(orders["get"], json!([trip]));
    let (head, tail) = value.split_at(value.len() / 2);
    let other = if tail.starts_with('A') { "B" } else { "A" };
    let changed = format!("{head}{other}{}", &tail[1..]);
    for (driver, value) in [(&dee, &changed), (&eve, &value)] {
        let values = json!({ &trip: { &key: value } });
        let (status, problem) = exchange(at, driver, &has, values).await;
        assert_eq!((status, &problem["code"]), (400, &json!("BAD_REQUEST")), "{problem}");
    }
    let about = format!("/v1/trips/{trip}");
    assert_eq!(insist(at, "GET", &about, &[], Value::Null).await.0, 404);

    let values = json!({ &trip: { &key: value } });
    assert_eq!(exchange(at, &dee, &has, values).await, (200, nothing()));
    let (status, back) = insist(at, "GET", &about, &[], Value::Null).await;
    assert_eq!((status, &back["status"]), (200, &json!("DRIVER_ASSIGNED")), "{back}");
    steps(at, &dee, &trip, &["start", "end"]).await;
    let (_, orders) = exchange(at, &dee, &has, json!({})).await;
    let ended = format!("{trip}@1.1-2.3+over");
    assert!(orders["set"][&ended].is_string() && orders["delete"] == json!([key]), "{orders}");
    let metrics = request(at, "GET", "/metrics", &[], "").await.text().await.unwrap();
    for line in [
        "hansom_phone_copy_restored_total{result=\"restored\"} 1",
        "hansom_phone_copy_restored_total{result=\"unreadable\"} 2",
    ] {
        assert!(metrics.lines().any(|it| it == line), "no `{line}` in\n{metrics}");
    }
    second.stop().await;
}

#[tokio::test]
async fn a_copy_waits_until_its_driver_has_ended_another_ride() {
    let keys = seal_keys();
    let first = region(1, &keys).await;
    let at = first.http();
    let ada = rider(at, "ada").await;
    let dee = driver(at, "dee", HERE.0, HERE.1).await;
    let lost = accepted(at, &ada, &dee).await;
    let (key, value) = first_copy(at, &dee, &lost).await;
    first.stop().await;

    let second = region(2, &keys).await;
    let at = second.http();
    let bob = rider(at, "bob").await;
    assert_eq!(driver(at, "dee", HERE.0, HERE.1).await, dee);
    let trip = accepted(at, &bob, &dee).await;
    let copy = json!({ &key: value });
    let both = json!({ &lost: copy, &trip: {} });
    let (status, orders) = exchange(at, &dee, &[&key], both).await;
    let new = format!("{trip}@2.1");
    assert_eq!(status, 200, "{orders}");
    assert!(orders["set"][&new].is_string(), "the current trip is stored all the same: {orders}");
    let values = json!({ &lost: copy });
    let (status, problem) = exchange(at, &dee, &[&key, &new], values.clone()).await;
    assert_eq!((status, &problem["code"]), (409, &json!("DRIVER_BUSY")), "{problem}");

    steps(at, &dee, &trip, &["start", "end"]).await;
    becomes_free(at, &dee).await;
    assert_eq!(exchange(at, &dee, &[&key], values).await, (200, nothing()));
    let (status, _) = insist(at, "GET", &format!("/v1/trips/{lost}"), &[], Value::Null).await;
    assert_eq!(status, 200);
    second.stop().await;
}

#[tokio::test]
async fn a_driver_brings_the_end_of_a_ride_and_the_next_ride_at_once() {
    let keys = seal_keys();
    let first = region(1, &keys).await;
    let here = first.http();
    let ada = rider(here, "ada").await;
    let dee = driver(here, "dee", HERE.0, HERE.1).await;
    let ended = accepted(here, &ada, &dee).await;
    let (key, value) = first_copy(here, &dee, &ended).await;

    // The driver loses contact with region 1. The ride ends in region 2, and the next one begins.
    let second = region(2, &keys).await;
    let there = second.http();
    let values = json!({ &ended: { &key: value } });
    assert_eq!(exchange(there, &dee, &[&key], values).await, (200, nothing()));
    steps(there, &dee, &ended, &["start", "end"]).await;
    becomes_free(there, &dee).await;
    let (_, orders) = exchange(there, &dee, &[&key], json!({})).await;
    let over = format!("{ended}@1.1-2.3+over");
    let end = text(&orders["set"][&over]);
    ping(there, &dee, HERE.0, HERE.1).await;
    let bob = rider(there, "bob").await;
    let next = accepted(there, &bob, &dee).await;
    let (key, value) = first_copy(there, &dee, &next).await;

    // In region 1, the driver is still on the first ride.
    let values = json!({ &ended: { &over: end }, &next: { &key: value } });
    assert_eq!(exchange(here, &dee, &[&key], values).await, (200, nothing()));
    for (trip, status) in [(&ended, "COMPLETED"), (&next, "DRIVER_ASSIGNED")] {
        let path = format!("/v1/trips/{trip}");
        let (_, trip) = insist(here, "GET", &path, &[], Value::Null).await;
        assert_eq!(trip["status"], status, "{trip}");
    }
    first.stop().await;
    second.stop().await;
}
