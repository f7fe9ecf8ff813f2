//! Tests of a cluster with several cities, and of rules that hold in one of them.

use crate::support::solo;
use serde_json::json;
use testkit::{Client, booking_body, until};

/// Sets the first version of a city that is a square of one degree around a place.
async fn set_city(node: &Client, id: u16, lat: f64, lng: f64) {
    let corners = [(-0.5, -0.5), (-0.5, 0.5), (0.5, 0.5), (0.5, -0.5)];
    let ring = corners.map(|(north, east)| [lat + north, lng + east]);
    let body = json!({
        "name": "Sampletown", "rings": [ring], "currency": "EUR", "languages": ["en"],
        "time_zone": "Europe/Berlin",
    });
    let set = json!({ "version": 0, "body": body });
    node.put(&format!("/v1/documents/city.{id}"), &set).await.expect(200);
}

#[tokio::test]
async fn a_search_by_vehicle_type_finds_the_drivers_of_each_city() {
    let node = solo("").await;
    set_city(&node, 1, 10.0, 20.0).await;
    set_city(&node, 2, 40.75, -73.98).await;
    let dee = node.free_driver("dee", (40.75, -73.98)).await;
    let path = "/v1/nearby?lat=40.75&lng=-73.98&vehicle_type=SEDAN";
    let finds_dee = async || {
        node.ping(&dee, (40.75, -73.98)).await;
        let found = node.read(path).await;
        found["drivers"][0]["driver_id"] == dee.as_str()
    };
    assert!(!finds_dee().await, "the driver works in city 1");
    node.patch(&format!("/v1/drivers/{dee}"), &json!({ "city_id": 2 })).await.expect(200);
    until("the driver is found in their city", finds_dee).await;
    node.stop().await;
}

#[tokio::test]
async fn a_rule_decides_about_the_order_of_rides_the_time_of_offers_and_the_start_code() {
    let node = solo("").await;
    let set = json!({
        "ride_order": "soonest", "offer_ttl_ms": 40_000, "offer_shown_ms": 33_000,
        "start_code": "per-trip",
    });
    let rule = json!({ "where": { "cities": [1] }, "set": set });
    let policy = json!({ "version": 0, "body": { "base": {}, "rules": [rule] } });
    node.put("/v1/documents/policy", &policy).await.expect(200);

    let dee = node.free_driver("dee", (40.75, -73.98)).await;
    let ada = node.rider("ada").await;
    let as_ada = node.as_rider(&ada);
    let ride = || booking_body((40.75, -73.98));
    until("the type of the only car comes first", async || {
        node.ping(&dee, (40.75, -73.98)).await;
        let quotes = as_ada.post("/v1/quotes", &ride()).await.json;
        quotes["rides"][0]["vehicle_type"] == "SEDAN"
    })
    .await;
    as_ada.post("/v1/bookings", &ride()).await.expect(201);

    let offer = node.wait_for_offer(&dee).await;
    assert_eq!(offer["shown_ms"], 33_000, "{offer}");
    let trip = node.accept(&dee).await;
    node.try_step(&dee, &trip, "start", &json!({})).await.problem(400, "INVALID_OTP");
    node.stop().await;
}

#[tokio::test]
async fn a_driver_behind_a_gateway_cannot_keep_the_verification_with_a_new_car() {
    let node = solo("").await;
    let dee = node.free_driver("dee", (40.75, -73.98)).await;
    let path = format!("/v1/drivers/{dee}");
    let car = |plate: &str| json!({ "vehicle": { "type": "SEDAN", "plate": plate } });
    let changed = node.patch(&path, &car("H 1")).await.expect(200).json;
    assert_eq!(changed["kyc_verified"], true, "the office has seen the car: {changed}");

    let as_dee = node.as_driver(&dee);
    let city = json!({ "city_id": 1 });
    as_dee.patch(&path, &city).await.problem(403, "FORBIDDEN");
    let changed = as_dee.patch(&path, &car("H 2")).await.expect(200).json;
    assert_eq!(changed["kyc_verified"], false, "{changed}");
    assert_eq!(changed["status"], "offline", "{changed}");
    node.stop().await;
}
