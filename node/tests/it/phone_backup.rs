//! Copies of trips on a driver's phone. A region loses its disk, and another one with the same seal
//! keys takes the trip back.

use crate::support::{TestNode, solo};
use serde_json::{Value, json};
use testkit::{Client, Keys, Response, booking_body, text};

const PICKUP: (f64, f64) = (40.7501, -73.98);

/// Starts a region of one node on an empty disk.
pub(crate) async fn region(number: u16, keys: &Keys) -> TestNode {
    let flags = format!("--region {number} --seal-keys {}", keys.path().display());
    solo(&flags).await
}

/// Sends what a phone has.
pub(crate) async fn exchange(
    node: &Client,
    driver: &str,
    keys: &[&str],
    values: Value,
) -> Response {
    let body = json!({ "app": "test/1.0", "keys": keys, "values": values });
    node.post(&format!("/v1/drivers/{driver}/backup"), &body).await
}

/// Makes the first copy of a trip on a phone. Returns its key and value.
pub(crate) async fn first_copy(node: &Client, driver: &str, trip: &str) -> (String, String) {
    let orders = exchange(node, driver, &[], json!({})).await.expect(200).json;
    assert_eq!(orders["get"], json!([trip]), "{orders}");
    let orders = exchange(node, driver, &[], json!({ trip: {} })).await.json;
    let set = orders["set"].as_object().unwrap();
    assert_eq!(set.len(), 1, "{orders}");
    let (key, value) = set.iter().next().unwrap();
    (key.clone(), text(value))
}

/// Repeats an exchange without a pause until the node refuses it.
async fn repeat_until_refused(node: &Client, driver: &str, keys: &[&str]) {
    for _ in 0..100 {
        let response = exchange(node, driver, keys, json!({})).await;
        if response.status != 200 {
            response.problem(429, "RATE_LIMITED");
            assert!((1..60_000).contains(&response.json["retry_after_ms"].as_u64().unwrap()));
            return;
        }
    }
    panic!("a node serves a phone that never pauses");
}

fn nothing() -> Value {
    json!({ "set": {}, "delete": [], "get": [] })
}

#[tokio::test]
async fn another_region_restores_a_trip_only_from_its_drivers_unmodified_backup() {
    let keys = Keys::default();
    let node = region(1, &keys).await;
    let ada = node.rider("ada").await;
    let dee = node.free_driver("dee", PICKUP).await;
    let trip = node.ride(&ada, &dee, &booking_body(PICKUP)).await.trip;
    let (key, value) = first_copy(&node, &dee, &trip).await;
    assert_eq!(key, format!("{trip}@1.1"));
    let has = [key.as_str()];
    assert_eq!(exchange(&node, &dee, &has, json!({})).await.expect(200).json, nothing());
    let path = format!("/v1/drivers/{dee}/backup");
    let phone = node.get(&path).await.json;
    assert_eq!((&phone["app"], &phone["keys"]), (&json!("test/1.0"), &json!([key])));
    let eve = node.free_driver("eve", (PICKUP.0 + 0.5, PICKUP.1)).await;
    exchange(&node, &eve, &has, json!({})).await.problem(403, "UNAUTHORIZED_DRIVER");
    repeat_until_refused(&node, &dee, &has).await;
    assert_eq!(exchange(&node, &eve, &[], json!({})).await.expect(200).json, nothing());
    node.stop().await;

    let node = region(2, &keys).await;
    let orders = exchange(&node, &dee, &has, json!({})).await.json;
    assert_eq!(orders["get"], json!([trip]));
    let (head, tail) = value.split_at(value.len() / 2);
    let other = if tail.starts_with('A') { "B" } else { "A" };
    let changed = format!("{head}{other}{}", &tail[1..]);
    for (driver, value) in [(&dee, &changed), (&eve, &value)] {
        let values = json!({ &trip: { &key: value } });
        exchange(&node, driver, &has, values).await.problem(400, "BAD_REQUEST");
    }
    let about = format!("/v1/trips/{trip}");
    node.get(&about).await.expect(404);

    let values = json!({ &trip: { &key: value } });
    assert_eq!(exchange(&node, &dee, &has, values).await.expect(200).json, nothing());
    let back = node.read(&about).await;
    assert_eq!(back["status"], "DRIVER_ASSIGNED", "{back}");
    node.step(&dee, &trip, &["start", "end"]).await;
    let orders = exchange(&node, &dee, &has, json!({})).await.json;
    let ended = format!("{trip}@1.1-2.3+over");
    assert!(orders["set"][&ended].is_string() && orders["delete"] == json!([key]), "{orders}");
    let metrics = node.get("/metrics").await.text;
    for line in [
        "hansom_phone_copy_restored_total{result=\"restored\"} 1",
        "hansom_phone_copy_restored_total{result=\"unreadable\"} 2",
    ] {
        assert!(metrics.lines().any(|it| it == line), "no `{line}` in\n{metrics}");
    }
    node.stop().await;
}

#[tokio::test]
async fn another_region_bills_the_price_that_staff_have_lowered_during_the_ride() {
    let keys = Keys::default();
    // The ride takes no time, so it earns its price only without a top speed.
    let node =
        solo(&format!("--set=policy.top_speed_kmh=0 --seal-keys {}", keys.path().display())).await;
    let ada = node.rider("ada").await;
    let dee = node.free_driver("dee", PICKUP).await;
    let mut body = booking_body(PICKUP);
    body["agreed_minor"] = json!(1_500);
    let ride = node.ride(&ada, &dee, &body).await;
    node.step(&dee, &ride.trip, &["start"]).await;
    let (old, _) = first_copy(&node, &dee, &ride.trip).await;

    let lower = json!({ "agreed_minor": 900 });
    node.patch(&format!("/v1/bookings/{}", ride.booking), &lower).await.expect(200);
    let path = format!("/v1/trips/{}", ride.trip);
    let new = format!("{old}~{}.1", node.read(&path).await["edited_at_ms"]);
    let orders = exchange(&node, &dee, &[&old], json!({})).await.json;
    assert!(orders["set"][&new].is_string() && orders["delete"] == json!([old]), "{orders}");
    node.stop().await;

    let node = region(2, &keys).await;
    exchange(&node, &dee, &[&new], json!({ &ride.trip: orders["set"] })).await.expect(200);
    node.step(&dee, &ride.trip, &["end"]).await;
    assert_eq!(node.read(&path).await["fare"]["total_minor"], 900);
    node.stop().await;
}

#[tokio::test]
async fn a_copy_waits_until_its_driver_has_ended_another_ride() {
    let keys = Keys::default();
    let node = region(1, &keys).await;
    let ada = node.rider("ada").await;
    let dee = node.free_driver("dee", PICKUP).await;
    let lost = node.ride(&ada, &dee, &booking_body(PICKUP)).await.trip;
    let (key, value) = first_copy(&node, &dee, &lost).await;
    node.stop().await;

    let node = region(2, &keys).await;
    let bob = node.rider("bob").await;
    assert_eq!(node.free_driver("dee", PICKUP).await, dee);
    let trip = node.ride(&bob, &dee, &booking_body(PICKUP)).await.trip;
    let copy = json!({ &key: value });
    let both = json!({ &lost: copy, &trip: {} });
    let orders = exchange(&node, &dee, &[&key], both).await.expect(200).json;
    let new = format!("{trip}@2.1");
    assert!(orders["set"][&new].is_string(), "the current trip is stored all the same: {orders}");
    let values = json!({ &lost: copy });
    exchange(&node, &dee, &[&key, &new], values.clone()).await.problem(409, "DRIVER_BUSY");

    node.step(&dee, &trip, &["start", "end"]).await;
    node.wait_until_free(&dee).await;
    assert_eq!(exchange(&node, &dee, &[&key], values).await.expect(200).json, nothing());
    node.get(&format!("/v1/trips/{lost}")).await.expect(200);
    node.stop().await;
}

#[tokio::test]
async fn a_driver_brings_the_end_of_a_ride_and_the_next_ride_at_once() {
    let keys = Keys::default();
    let here = region(1, &keys).await;
    let ada = here.rider("ada").await;
    let dee = here.free_driver("dee", PICKUP).await;
    let ended = here.ride(&ada, &dee, &booking_body(PICKUP)).await.trip;
    let (key, value) = first_copy(&here, &dee, &ended).await;

    // The driver loses contact with region 1. The ride ends in region 2, and the next one begins.
    let there = region(2, &keys).await;
    let values = json!({ &ended: { &key: value } });
    assert_eq!(exchange(&there, &dee, &[&key], values).await.expect(200).json, nothing());
    there.step(&dee, &ended, &["start", "end"]).await;
    there.wait_until_free(&dee).await;
    let orders = exchange(&there, &dee, &[&key], json!({})).await.json;
    let over = format!("{ended}@1.1-2.3+over");
    let end = text(&orders["set"][&over]);
    there.ping(&dee, PICKUP).await;
    let bob = there.rider("bob").await;
    let next = there.ride(&bob, &dee, &booking_body(PICKUP)).await.trip;
    let (key, value) = first_copy(&there, &dee, &next).await;

    // In region 1, the driver is still on the first ride.
    let values = json!({ &ended: { &over: end }, &next: { &key: value } });
    assert_eq!(exchange(&here, &dee, &[&key], values).await.expect(200).json, nothing());
    for (trip, status) in [(&ended, "COMPLETED"), (&next, "DRIVER_ASSIGNED")] {
        let path = format!("/v1/trips/{trip}");
        let trip = here.get(&path).await.json;
        assert_eq!(trip["status"], status, "{trip}");
    }
    here.stop().await;
    there.stop().await;
}
