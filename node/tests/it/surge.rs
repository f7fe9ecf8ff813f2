//! Tests of the surge table: from bookings on a node to the responses of its API.

use crate::support::{Disks, ManualWallClock, environment_with_clock, solo_in};
use forwarding::clock::SystemClock;
use proto::units::Clock;
use serde_json::{Value, json};
use std::sync::atomic::Ordering;
use testkit::{Client, Response, booking_body, until};

const MINUTE_MS: u64 = 60_000;

/// Returns true if a node has served a request of this kind.
async fn has_served(node: &Client, what: &str) -> bool {
    let metrics = node.get("/metrics").await.text;
    metrics.contains(&format!("hansom_actor_requests_total{{request=\"{what}\""))
}

/// Returns what a rider is shown for a sedan at the busy place.
async fn quoted_sedan(node: &Client, rider: &str) -> Value {
    let quotes = node
        .as_rider(rider)
        .post("/v1/quotes", &booking_body((40.7501, -73.98)))
        .await
        .expect(200)
        .json;
    let mut rides = quotes["rides"].as_array().unwrap().iter();
    rides.find(|ride| ride["vehicle_type"] == "SEDAN").unwrap().clone()
}

/// Books a sedan there at the price that the rider was shown.
async fn book(node: &Client, rider: &str, shown: &Value) -> Response {
    let mut body = booking_body((40.7501, -73.98));
    body["quote"] = shown["quote"].clone();
    node.try_book(rider, &body).await
}

#[tokio::test]
async fn riders_without_a_car_make_a_hotspot_and_surge_in_the_next_minute() {
    // The next minute is a fifth one, whose table makes a snapshot.
    let begins = (SystemClock::new().wall().0 / MINUTE_MS / 5 * 5 + 4) * MINUTE_MS;
    let clock = ManualWallClock::at_ms(begins);
    let node = solo_in("", environment_with_clock(&clock, &Disks::default(), 1)).await;
    let change = json!({ "version": 0, "set": { "surge_max_bp": 15_000 } });
    node.patch("/v1/policy", &change).await.expect(200);
    let mut riders = Vec::new();
    for name in ["ada", "bea", "cia", "dia", "eva", "fay"] {
        // Riders with random ids could share a slot, and would then count as one.
        riders.push(node.rider(name).await);
    }
    // Counts are complete five minutes after the start.
    clock.ahead_ms.store(5 * MINUTE_MS, Ordering::Relaxed);

    let driver = node.free_driver("bob", (40.7501, -73.98)).await;
    for rider in &riders {
        node.book(rider, (40.7501, -73.98)).await;
    }
    node.accept(&driver).await;
    until("the cell knows that a rider has a driver", async || has_served(&node, "Withdraw").await)
        .await;
    until("the cell has counted the others too", async || {
        let supply = node.read("/v1/supply?lat=40.7501&lng=-73.98&rings=0").await;
        let area = &supply["areas"][0];
        area["waiting_bookings"] == 5 && area["busy_ratio"] == 1.0
    })
    .await;

    clock.wall_ms.store(begins + 46_000, Ordering::Relaxed);
    let next = format!("/v1/cities/1/market?before={}", begins + 2 * MINUTE_MS);
    until("the next minute has a table", async || node.read(&next).await["tables"][0].is_object())
        .await;
    let snapshots = node.events("&topic=supply.snapshot").await;
    let snapshot = snapshots.iter().map(|it| (&it["city_id"], &it["areas"]));
    let areas = &node.read(&next).await["tables"][0]["areas"];
    assert_eq!(snapshot.collect::<Vec<_>>(), [(&json!(1), areas)]);
    assert!(node.events("").await.iter().all(|it| it["event_type"] != "supply.snapshot"));
    let tables = async || node.read("/v1/cities/1/market").await["tables"].clone();
    assert_eq!(tables().await, json!([]), "the minute of the table has not begun");

    clock.wall_ms.store(begins + MINUTE_MS, Ordering::Relaxed);
    let path = "/v1/hotspots?lat=40.7&lng=-73.9&vehicle_type=SEDAN";
    until("a hotspot", async || node.read(path).await["hotspots"][0].is_object()).await;
    let found = node.read(path).await;
    assert_eq!(found["counted_at_ms"], begins + 45_000);
    // Half of the six riders count here, the others in the cells around: 6 of 11 in ten minutes.
    let hotspot = &found["hotspots"][0];
    assert_eq!((&hotspot["score"], &hotspot["surge"]), (&json!(0.5454), &json!(1.2)));
    let area = json!({
        "h3_r7": hotspot["h3_r7"], "vehicle_type": "SEDAN", "asked": 6, "found": 1, "free": 0,
        "score": 0.5454, "surge": 1.2,
    });
    assert_eq!(tables().await, json!([{ "at_ms": begins + MINUTE_MS, "areas": [area] }]));

    for elsewhere in ["lat=40.7&lng=-73.9&km=5&vehicle_type=SEDAN", "lat=1&lng=1&vehicle_type=SUV"]
    {
        assert_eq!(node.read(&format!("/v1/hotspots?{elsewhere}")).await["hotspots"], json!([]));
    }

    let gil = node.rider("gil").await;
    let hal = node.rider("hal").await;
    let early = quoted_sedan(&node, &hal).await;
    assert_eq!(early["surge"], 1.2);
    let refused = book(&node, &gil, &json!({})).await.expect(409).json;
    assert_eq!(refused["code"], "PRICE_CHANGED", "{refused}");
    let booking = book(&node, &gil, &refused["quote"]).await.expect(201).json;
    assert_eq!(booking["surge_multiplier"], 1.2, "{booking}");

    let ida = node.rider("ida").await;
    let keyed = node.as_rider(&ida).with_key("a response that is lost");
    let repeated = async || keyed.post("/v1/bookings", &booking_body((40.7501, -73.98))).await;
    let refused = repeated().await.expect(409).json;
    assert_eq!(refused["quote"]["surge"], 1.2, "{refused}");

    node.put("/v1/documents/off.surge", &json!({ "body": true })).await.expect(200);
    let refused = repeated().await.expect(409).json;
    assert_eq!(refused["code"], "PRICE_CHANGED", "{refused}");
    assert_eq!(refused["quote"]["surge"], 1.0, "{refused}");
    let booking = book(&node, &ida, &refused["quote"]).await.expect(201).json;
    assert_eq!(booking["surge_multiplier"], 1.0, "{booking}");
    assert_eq!(quoted_sedan(&node, &hal).await["surge"], 1.0);
    let booking = book(&node, &hal, &early).await.expect(201).json;
    assert_eq!(booking["surge_multiplier"], 1.0, "{booking}");
    assert_eq!(node.read(path).await["hotspots"][0]["surge"], 1.0);
    node.get("/v1/cities/2/market").await.problem(404, "DOCUMENT_NOT_FOUND");

    // The clock of the next leader is ten minutes slower.
    let slower = begins - 10 * MINUTE_MS;
    clock.wall_ms.store(slower + 46_000, Ordering::Relaxed);
    let next = format!("/v1/cities/1/market?before={}", slower + 2 * MINUTE_MS);
    until("the next minute has a table by that clock", async || {
        node.read(&next).await["tables"][0].is_object()
    })
    .await;
    node.stop().await;
}
