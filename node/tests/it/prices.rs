//! A firm's own prices and classes, and what a dispatcher does with a booking. What a driver gains
//! by lying about them is in `cheats`.

use crate::support::{TestNode, solo};
use serde_json::{Value, json};
use testkit::{Client, Response, booking_body, merged, place, text};

/// The town, and the airport 2.2 km north of it.
const TOWN: (f64, f64) = (40.7501, -73.98);
const AIRPORT: (f64, f64) = (40.7701, -73.98);

/// Starts a node whose rides may take no time.
pub(crate) async fn firm(flags: &str) -> TestNode {
    solo(&format!("--set=policy.top_speed_kmh=0 {flags}")).await
}

/// Registers a rider with an account.
async fn hotel(node: &Client) -> String {
    let body = json!({ "name": "Hotel Aurora", "account": true, "phone": "+12025550100" });
    let hotel = node.post("/v1/riders", &body).await.expect(201).json;
    assert_eq!(hotel["account"], true, "{hotel}");
    text(&hotel["rider_id"])
}

/// Books a ride from the town to the airport, with these fields.
pub(crate) async fn try_to_book(node: &Client, rider: &str, fields: Value) -> Response {
    let way = json!({ "pickup": place(TOWN), "destination": place(AIRPORT) });
    node.try_book(rider, &merged(way, fields)).await
}

pub(crate) async fn book(node: &Client, rider: &str, fields: Value) -> Value {
    try_to_book(node, rider, fields).await.expect(201).json
}

/// Gives rides from and to the airport, a square of 440 m, the price 25.00. There is surge
/// elsewhere.
async fn fix_the_airport_price(node: &Client) {
    let corner = |(north, east): (f64, f64)| place((AIRPORT.0 + north, AIRPORT.1 + east));
    let ring = [(-0.002, -0.003), (-0.002, 0.003), (0.002, 0.003), (0.002, -0.003)].map(corner);
    let zones =
        json!({ "version": 0, "zones": [{ "name": "Airport", "ring": ring, "queue": false }] });
    node.put("/v1/zones", &zones).await.expect(200);
    let mut policy = node.read("/v1/documents/policy").await["body"].clone();
    let rule = |end: &str| json!({ "where": { end: ["Airport"] }, "set": { "tariff": { "fixed_minor": 2_500 } } });
    policy["rules"] = json!([rule("from"), rule("to")]);
    (policy["base"]["surge_min_bp"], policy["base"]["surge_max_bp"]) =
        (json!(15_000), json!(15_000));
    node.set_document("policy", 1, &policy).await.expect(200);
}

async fn sedan_quote(node: &Client, body: Value) -> Value {
    let quotes = node.post("/v1/quotes", &body).await.json;
    let rides = quotes["rides"].as_array().unwrap_or_else(|| panic!("{quotes}"));
    rides.iter().find(|ride| ride["vehicle_type"] == "SEDAN").unwrap().clone()
}

#[tokio::test]
async fn an_airport_ride_is_quoted_and_charged_at_its_fixed_price_in_both_directions() {
    let node = firm("").await;
    fix_the_airport_price(&node).await;
    let ada = node.rider("ada").await;
    for (name, from, to) in [("dee", TOWN, AIRPORT), ("eve", AIRPORT, TOWN)] {
        let way = json!({ "pickup": place(from), "destination": place(to) });
        let quote = sedan_quote(&node, way.clone()).await;
        let prices = ["low_minor", "expected_minor", "high_minor"].map(|it| quote[it].as_u64());
        assert_eq!(
            (prices, &quote["surge"], &quote["fixed"]),
            ([Some(2_500); 3], &json!(1.0), &json!(true))
        );
        let car = node.free_driver(name, from).await;
        book(&node, &ada, way).await;
        let trip = node.accept(&car).await;
        node.step(&car, &trip, &["start", "end"]).await;
        assert_eq!(node.read(&format!("/v1/trips/{trip}/receipt")).await["total_minor"], 2_500);
        node.wait_until_free(&car).await;
        node.post(&format!("/v1/drivers/{car}/offline"), &json!({})).await;
    }
    let without = json!({ "version": 2, "zones": [] });
    node.put("/v1/zones", &without).await.refused(400, "zone `Airport`");
    node.stop().await;
}

#[tokio::test]
async fn a_fixed_price_covers_no_other_way() {
    let node = firm("").await;
    fix_the_airport_price(&node).await;
    let ada = node.rider("ada").await;
    let far = place((TOWN.0, TOWN.1 + 0.3));
    let by_a_stop = json!({ "pickup": place(TOWN), "stops": [far], "destination": place(AIRPORT) });
    assert_eq!(sedan_quote(&node, by_a_stop).await["fixed"], false);

    // The pin moves by 110 m, out of the zone.
    let [inside, outside] = [0.0015, 0.0025].map(|north| place((AIRPORT.0 + north, AIRPORT.1)));
    let quote = sedan_quote(&node, json!({ "pickup": place(TOWN), "destination": inside })).await;
    let moved = json!({ "destination": outside, "quote": quote["quote"] });
    try_to_book(&node, &ada, moved).await.problem(409, "PRICE_CHANGED");

    let dee = node.free_driver("dee", TOWN).await;
    book(&node, &ada, json!({})).await;
    let path = format!("/v1/trips/{}/stops", node.accept(&dee).await);
    let same = json!({ "stops": [], "destination": place(AIRPORT), "stops_version": 0 });
    let trip = node.as_rider(&ada).put(&path, &same).await.json;
    assert_eq!(
        trip["estimated_fare_minor"], 2_500,
        "a change is no way to the lower tariff: {trip}"
    );
    let route = json!({ "stops": [], "destination": far, "stops_version": 1 });
    let trip = node.as_rider(&ada).put(&path, &route).await.json;
    assert!(
        trip["fixed_minor"].is_null() && trip["estimated_fare_minor"].as_u64() > Some(2_500),
        "{trip}"
    );
    node.stop().await;
}

#[tokio::test]
async fn a_new_class_is_booked_without_a_new_build_and_a_city_offers_only_its_own() {
    let node = firm("").await;
    let ada = node.rider("ada").await;
    let van = json!({ "vehicle_type": "VAN", "seats": 7, "capabilities": ["custom_1"] });
    try_to_book(&node, &ada, van.clone())
        .await
        .refused(400, "vehicle_type: must be one of AUTO, SEDAN");

    let mut vehicles = node.read("/v1/documents/vehicles").await["body"].clone();
    vehicles["classes"]
        .as_array_mut()
        .unwrap()
        .push(json!({ "name": "VAN", "label": "Van", "seats": 8 }));
    vehicles["capabilities"] = json!([{ "name": "custom_1", "label": "Ski rack" }]);
    node.set_document("vehicles", 0, &vehicles).await.expect(200);
    vehicles["classes"].as_array_mut().unwrap().remove(0);
    node.set_document("vehicles", 1, &vehicles).await.refused(400, "AUTO cannot be removed");

    let mut city = json!({
        "name": "Sampleton", "rings": [[[40.74, -73.99], [40.74, -73.97], [40.76, -73.97], [40.76, -73.99]]],
        "currency": "EUR", "languages": ["en"], "time_zone": "UTC", "classes": ["BOAT"],
    });
    node.set_document("city.1", 0, &city).await.refused(400, "classes: must be one of");
    city["classes"] = json!(["SEDAN", "VAN"]);
    node.set_document("city.1", 0, &city).await.expect(200);
    try_to_book(&node, &ada, van.clone()).await.problem(422, "NOT_SERVED");
    city["to_anywhere"] = json!(true);
    node.set_document("city.1", 1, &city).await.expect(200);
    let quotes = node.post("/v1/quotes", &booking_body(TOWN)).await.json;
    let offered: Vec<Value> = quotes["rides"]
        .as_array()
        .unwrap()
        .iter()
        .map(|it| json!([it["vehicle_type"], it["seats"]]))
        .collect();
    assert_eq!(offered, [json!(["SEDAN", 4]), json!(["VAN", 8])]);
    assert_eq!(node.read("/v1/vehicles?city_id=1").await["classes"][1]["label"], "Van");
    let bike = json!({ "vehicle_type": "BIKE" });
    try_to_book(&node, &ada, bike).await.refused(400, "must be one of SEDAN, VAN");

    node.free_driver("nearer in a car", TOWN).await;
    let vehicle = json!({ "type": "VAN", "seats": 8, "capabilities": ["custom_1"] });
    let dee = node.register_driver("dee", json!({ "vehicle": vehicle })).await.text("driver_id");
    node.go_online(&dee, (TOWN.0 + 0.002, TOWN.1)).await;
    assert_eq!(book(&node, &ada, van).await["vehicle_type"], "VAN");
    assert_eq!(node.accepted_trip(&dee).await["driver"]["vehicle"]["type"], "VAN");
    node.stop().await;
}

#[tokio::test]
async fn passenger_note_price_and_tip_can_change_until_the_end() {
    let node = firm("").await;
    let (hotel, dee) = (hotel(&node).await, node.free_driver("dee", TOWN).await);
    let fields =
        json!({ "passenger": { "name": "Bo Lind" }, "reference": "room 12", "note": "side door" });
    let path = format!("/v1/bookings/{}", text(&book(&node, &hotel, fields).await["booking_id"]));
    let trip = node.accepted_trip(&dee).await;
    let shown = json!([trip["rider"]["name"], trip["rider"]["phone"], trip["note"]]);
    assert_eq!(shown, json!(["Bo Lind", "+12025550100", "side door"]));
    let for_dee = node.as_driver(&dee).get(&path).await.json;
    assert!(!for_dee.to_string().contains("room 12"), "{for_dee}");

    let change = async |body: Value| node.patch(&path, &body).await;
    change(json!({ "agreed_minor": 250_000 })).await.refused(400, "agreed_minor: must be 0 to");
    assert_eq!(
        change(json!({ "agreed_minor": 1_500, "note": null })).await.json["reference"],
        "room 12"
    );
    change(json!({ "tip_minor": 1_501 })).await.refused(400, "tip_minor: must be 0 to 1500");
    change(json!({ "tip_minor": 300 })).await.expect(200);
    let trip = text(&trip["trip_id"]);
    let route = json!({ "stops": [], "destination": place((40.9, -73.98)), "stops_version": 0 });
    let rerouted = node.as_rider(&hotel).put(&format!("/v1/trips/{trip}/stops"), &route).await;
    rerouted.problem(409, "STOPS_FIXED");
    node.step(&dee, &trip, &["start", "end"]).await;
    let ended = node.read(&format!("/v1/trips/{trip}")).await;
    assert_eq!((&ended["fare"]["total_minor"], &ended["note"]), (&json!(1_800), &Value::Null));
    change(json!({ "tip_minor": 0 })).await.problem(409, "BOOKING_ENDED");
    node.stop().await;
}

#[tokio::test]
async fn only_an_account_has_many_bookings_and_credit_and_it_gets_no_strikes() {
    let node = firm("--set=policy.strikes_max=1").await;
    let on_account = json!({ "payment_method": "account" });
    try_to_book(&node, &node.rider("ada").await, on_account.clone())
        .await
        .refused(403, "has no account");
    let hotel = hotel(&node).await;
    let mut last = Value::Null;
    for _ in 0..50 {
        last = book(&node, &hotel, on_account.clone()).await;
    }
    try_to_book(&node, &hotel, on_account.clone()).await.problem(409, "TOO_MANY_BOOKINGS");
    let cancel = format!("/v1/bookings/{}/cancel", text(&last["booking_id"]));
    node.as_rider(&hotel).post(&cancel, &json!({})).await.expect(200);
    book(&node, &hotel, on_account).await;
    assert!(node.read(&format!("/v1/riders/{hotel}")).await["banned_until_ms"].is_null());
    node.stop().await;
}

#[tokio::test]
async fn a_callers_booking_outlasts_a_riders_and_can_ask_a_driver_again() {
    let node = firm("--set=policy.booking_ttl_ms=1000 --set=policy.attempt_ms=300").await;
    let (ada, bo) = (node.rider("ada").await, node.rider("bo").await);
    let path = |booking: Value| format!("/v1/bookings/{}", text(&booking["booking_id"]));
    let callers = path(book(&node, &ada, json!({ "by_staff": true })).await);
    let riders = path(book(&node, &bo, json!({ "pickup": place((41.5, -73.98)) })).await);
    node.wait_for_field(&riders, "status", "REQUEST_EXPIRED").await;
    assert_eq!(node.read(&callers).await["status"], "PENDING");

    let dee = node.free_driver("dee", TOWN).await;
    let offer = node.wait_for_offer(&dee).await;
    let decline = format!("/v1/offers/{}/decline", text(&offer["offer_id"]));
    node.as_driver(&dee).post(&decline, &json!({})).await.expect(200);
    let again = async |old: &str| node.post(&format!("{old}/search-again"), &json!({})).await;
    let new = again(&callers).await.json;
    assert_eq!(node.accepted_trip(&dee).await["booking_id"], new["booking_id"], "{new}");
    assert_eq!(node.read(&callers).await["replaced_by"], new["booking_id"]);
    again(&callers).await.problem(409, "BOOKING_ENDED");

    let new = again(&riders).await.json;
    assert_eq!(
        node.read(&format!("/v1/riders/{bo}")).await["active_booking_id"],
        new["booking_id"],
        "{new}"
    );
    again(&riders).await.problem(409, "BOOKING_ENDED");
    node.stop().await;
}

#[tokio::test]
async fn a_caller_who_pays_in_cash_owes_no_cancellation_fee() {
    let node =
        firm(r#"--set=policy.payment_methods=["CASH"] --set=policy.tariff.cancel_free_ms=0"#).await;
    for (name, by_staff, fee_minor) in [("caller", true, 0), ("app", false, 400)] {
        let (who, car) = (node.rider(name).await, node.free_driver(name, TOWN).await);
        book(&node, &who, json!({ "by_staff": by_staff })).await;
        let cancel = format!("/v1/trips/{}/cancel", node.accept(&car).await);
        let trip = node.as_rider(&who).post(&cancel, &json!({})).await.json;
        assert_eq!(trip["cancellation_fee_minor"], fee_minor, "{trip}");
        node.wait_until_free(&car).await;
        node.post(&format!("/v1/drivers/{car}/offline"), &json!({})).await;
    }
    node.stop().await;
}
