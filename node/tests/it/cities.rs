//! Tests of a cluster with several cities, and of rules that hold in one of them.

use crate::support::{driver, insist, new_booking, ping, rider, solo, text, until};
use serde_json::{Value, json};
use std::net::SocketAddr;

/// Sends a request as an operator. Returns the response.
async fn operate(at: SocketAddr, method: &str, path: &str, body: Value) -> Value {
    let (status, response) = insist(at, method, path, &[], body).await;
    assert_eq!(status, 200, "{method} {path}: {response}");
    response
}

/// Sets the first version of a city that is a square of one degree around a place.
async fn set_city(at: SocketAddr, id: u16, lat: f64, lng: f64) {
    let corners = [(-0.5, -0.5), (-0.5, 0.5), (0.5, 0.5), (0.5, -0.5)];
    let ring = corners.map(|(north, east)| [lat + north, lng + east]);
    let body = json!({
        "name": "Sampletown", "rings": [ring], "currency": "EUR", "languages": ["en"],
        "time_zone": "Europe/Berlin",
    });
    let set = json!({ "version": 0, "body": body });
    operate(at, "PUT", &format!("/v1/documents/city.{id}"), set).await;
}

#[tokio::test]
async fn a_search_by_vehicle_type_finds_the_drivers_of_each_city() {
    let node = solo().await;
    let at = node.http();
    set_city(at, 1, 10.0, 20.0).await;
    set_city(at, 2, 40.75, -73.98).await;
    let dee = driver(at, "dee", 40.75, -73.98).await;
    let path = "/v1/nearby?lat=40.75&lng=-73.98&vehicle_type=SEDAN";
    let finds_dee = || async {
        ping(at, &dee, 40.75, -73.98).await;
        let found = operate(at, "GET", path, Value::Null).await;
        found["drivers"][0]["driver_id"] == dee.as_str()
    };
    assert!(!finds_dee().await, "the driver works in city 1");
    operate(at, "PATCH", &format!("/v1/drivers/{dee}"), json!({ "city_id": 2 })).await;
    until("the driver is found in their city", finds_dee).await;
    node.stop().await;
}

#[tokio::test]
async fn a_rule_decides_about_the_order_of_rides_the_time_of_offers_and_the_start_code() {
    let node = solo().await;
    let at = node.http();
    let set = json!({
        "ride_order": "soonest", "offer_ttl_ms": 40_000, "offer_shown_ms": 33_000,
        "start_code": "per-trip",
    });
    let rule = json!({ "where": { "cities": [1] }, "set": set });
    let policy = json!({ "version": 0, "body": { "base": {}, "rules": [rule] } });
    operate(at, "PUT", "/v1/documents/policy", policy).await;

    let dee = driver(at, "dee", 40.75, -73.98).await;
    let ada = rider(at, "ada").await;
    let as_ada = [("x-user-id", ada.as_str())];
    let ride = || new_booking(40.75, -73.98);
    until("the type of the only car comes first", || async {
        ping(at, &dee, 40.75, -73.98).await;
        let (_, quotes) = insist(at, "POST", "/v1/quotes", &as_ada, ride()).await;
        quotes["rides"][0]["vehicle_type"] == "SEDAN"
    })
    .await;
    let (status, booking) = insist(at, "POST", "/v1/bookings", &as_ada, ride()).await;
    assert_eq!(status, 201, "{booking}");

    let path = format!("/v1/drivers/{dee}/offers");
    let offer = || async { operate(at, "GET", &path, Value::Null).await["offers"][0].clone() };
    until("an offer", || async { offer().await.is_object() }).await;
    let offer = offer().await;
    assert_eq!(offer["shown_ms"], 33_000, "{offer}");
    let as_dee = [("x-driver-id", dee.as_str())];
    let accept = json!({ "offer_id": offer["offer_id"] });
    let (status, trip) = insist(at, "POST", "/v1/trips/accept", &as_dee, accept).await;
    assert_eq!(status, 201, "{trip}");
    let start = format!("/v1/trips/{}/start", text(&trip["trip_id"]));
    let (status, refused) = insist(at, "POST", &start, &as_dee, json!({})).await;
    assert_eq!((status, text(&refused["code"])), (400, "INVALID_OTP".into()), "{refused}");
    node.stop().await;
}

#[tokio::test]
async fn a_driver_behind_a_gateway_cannot_keep_the_verification_with_a_new_car() {
    let node = solo().await;
    let at = node.http();
    let dee = driver(at, "dee", 40.75, -73.98).await;
    let path = format!("/v1/drivers/{dee}");
    let car = |plate: &str| json!({ "vehicle": { "type": "SEDAN", "plate": plate } });
    let changed = operate(at, "PATCH", &path, car("H 1")).await;
    assert_eq!(changed["kyc_verified"], true, "the office has seen the car: {changed}");

    let as_dee = [("x-driver-id", dee.as_str())];
    let city = json!({ "city_id": 1 });
    let (status, refused) = insist(at, "PATCH", &path, &as_dee, city).await;
    assert_eq!((status, text(&refused["code"])), (403, "FORBIDDEN".into()), "{refused}");
    let (status, changed) = insist(at, "PATCH", &path, &as_dee, car("H 2")).await;
    assert_eq!((status, &changed["kyc_verified"]), (200, &json!(false)), "{changed}");
    assert_eq!(changed["status"], "offline", "{changed}");
    node.stop().await;
}
