//! A firm's own prices and classes, and what a dispatcher does with a booking. What a driver gains by
//! lying about them is in `cheats`.

use crate::backup::{becomes_free, steps};
use crate::support::{
    Disks, accept, alone, driver, get, insist, new_booking, ping, rider, start, text, until,
    until_ready,
};
use node::Node;
use serde_json::{Value, json};
use std::net::SocketAddr;

/// The town, and the airport 2.2 km north of it.
const TOWN: (f64, f64) = (40.7501, -73.98);
const AIRPORT: (f64, f64) = (40.7701, -73.98);

/// Starts a node whose rides may take no time.
pub(crate) async fn firm(flags: &str) -> Node {
    let node =
        start(alone(&format!("--set=policy.top_speed_kmh=0 {flags}")), &Disks::default(), 1).await;
    until_ready(node.http()).await;
    node
}

fn place((lat, lng): (f64, f64)) -> Value {
    json!({ "lat": lat, "lng": lng })
}

/// Registers a rider with an account.
pub(crate) async fn hotel(at: SocketAddr) -> String {
    let body = json!({ "name": "Hotel Aurora", "account": true, "phone": "+12025550100" });
    let (status, hotel) = insist(at, "POST", "/v1/riders", &[], body).await;
    assert_eq!((status, &hotel["account"]), (201, &json!(true)), "{hotel}");
    text(&hotel["rider_id"])
}

/// Books a ride from the town to the airport, with these fields.
pub(crate) async fn try_to_book(at: SocketAddr, rider: &str, fields: Value) -> (u16, Value) {
    let mut body = new_booking(TOWN.0, TOWN.1);
    body.as_object_mut().unwrap().extend(fields.as_object().unwrap().clone());
    insist(at, "POST", "/v1/bookings", &[("x-user-id", rider)], body).await
}

pub(crate) async fn book(at: SocketAddr, rider: &str, fields: Value) -> Value {
    let (status, booking) = try_to_book(at, rider, fields).await;
    assert_eq!(status, 201, "{booking}");
    booking
}

async fn set(at: SocketAddr, name: &str, version: u64, body: Value) -> (u16, Value) {
    let edit = json!({ "version": version, "body": body });
    insist(at, "PUT", &format!("/v1/documents/{name}"), &[], edit).await
}

fn assert_refused((status, problem): (u16, Value), expected: u16, says: &str) {
    assert!(status == expected && problem.to_string().contains(says), "{status} {problem}");
}

/// Gives rides from and to the airport, a square of 440 m, the price 25.00. There is surge elsewhere.
async fn fix_the_airport_price(at: SocketAddr) {
    let corner = |(north, east): (f64, f64)| place((AIRPORT.0 + north, AIRPORT.1 + east));
    let ring = [(-0.002, -0.003), (-0.002, 0.003), (0.002, 0.003), (0.002, -0.003)].map(corner);
    let zones =
        json!({ "version": 0, "zones": [{ "name": "Airport", "ring": ring, "queue": false }] });
    assert_eq!(insist(at, "PUT", "/v1/zones", &[], zones).await.0, 200);
    let mut policy = get(at, "/v1/documents/policy").await["body"].clone();
    let rule = |end: &str| json!({ "where": { end: ["Airport"] }, "set": { "tariff": { "fixed_minor": 2_500 } } });
    policy["rules"] = json!([rule("from"), rule("to")]);
    (policy["base"]["surge_min_bp"], policy["base"]["surge_max_bp"]) =
        (json!(15_000), json!(15_000));
    let (status, stored) = set(at, "policy", 1, policy).await;
    assert_eq!(status, 200, "{stored}");
}

async fn sedan_quote(at: SocketAddr, body: Value) -> Value {
    let (_, quotes) = insist(at, "POST", "/v1/quotes", &[], body).await;
    let rides = quotes["rides"].as_array().unwrap_or_else(|| panic!("{quotes}"));
    rides.iter().find(|ride| ride["vehicle_type"] == "SEDAN").unwrap().clone()
}

#[tokio::test]
async fn an_airport_ride_is_quoted_and_charged_at_its_fixed_price_in_both_directions() {
    let node = firm("").await;
    let at = node.http();
    fix_the_airport_price(at).await;
    let ada = rider(at, "ada").await;
    for (name, from, to) in [("dee", TOWN, AIRPORT), ("eve", AIRPORT, TOWN)] {
        let way = json!({ "pickup": place(from), "destination": place(to) });
        let quote = sedan_quote(at, way.clone()).await;
        let prices = ["low_minor", "expected_minor", "high_minor"].map(|it| quote[it].as_u64());
        assert_eq!(
            (prices, &quote["surge"], &quote["fixed"]),
            ([Some(2_500); 3], &json!(1.0), &json!(true))
        );
        let car = driver(at, name, from.0, from.1).await;
        book(at, &ada, way).await;
        let trip = text(&accept(at, &car).await["trip_id"]);
        steps(at, &car, &trip, &["start", "end"]).await;
        assert_eq!(get(at, &format!("/v1/trips/{trip}/receipt")).await["total_minor"], 2_500);
        becomes_free(at, &car).await;
        insist(at, "POST", &format!("/v1/drivers/{car}/offline"), &[], json!({})).await;
    }
    let without = json!({ "version": 2, "zones": [] });
    assert_refused(insist(at, "PUT", "/v1/zones", &[], without).await, 400, "zone `Airport`");
    node.stop().await;
}

#[tokio::test]
async fn a_fixed_price_covers_no_other_way() {
    let node = firm("").await;
    let at = node.http();
    fix_the_airport_price(at).await;
    let ada = rider(at, "ada").await;
    let far = place((TOWN.0, TOWN.1 + 0.3));
    let by_a_stop = json!({ "pickup": place(TOWN), "stops": [far], "destination": place(AIRPORT) });
    assert_eq!(sedan_quote(at, by_a_stop).await["fixed"], false);

    // The pin moves by 110 m, out of the zone.
    let [inside, outside] = [0.0015, 0.0025].map(|north| place((AIRPORT.0 + north, AIRPORT.1)));
    let quote = sedan_quote(at, json!({ "pickup": place(TOWN), "destination": inside })).await;
    let moved = json!({ "destination": outside, "quote": quote["quote"] });
    assert_refused(try_to_book(at, &ada, moved).await, 409, "PRICE_CHANGED");

    let dee = driver(at, "dee", TOWN.0, TOWN.1).await;
    book(at, &ada, json!({})).await;
    let path = format!("/v1/trips/{}/stops", text(&accept(at, &dee).await["trip_id"]));
    let same = json!({ "stops": [], "destination": place(AIRPORT), "stops_version": 0 });
    let (_, trip) = insist(at, "PUT", &path, &[("x-user-id", &ada)], same).await;
    assert_eq!(
        trip["estimated_fare_minor"], 2_500,
        "a change is no way to the lower tariff: {trip}"
    );
    let route = json!({ "stops": [], "destination": far, "stops_version": 1 });
    let (_, trip) = insist(at, "PUT", &path, &[("x-user-id", &ada)], route).await;
    assert!(
        trip["fixed_minor"].is_null() && trip["estimated_fare_minor"].as_u64() > Some(2_500),
        "{trip}"
    );
    node.stop().await;
}

#[tokio::test]
async fn a_new_class_is_booked_without_a_new_build_and_a_city_offers_only_its_own() {
    let node = firm("").await;
    let at = node.http();
    let ada = rider(at, "ada").await;
    let van = json!({ "vehicle_type": "VAN", "seats": 7, "capabilities": ["custom_1"] });
    assert_refused(
        try_to_book(at, &ada, van.clone()).await,
        400,
        "vehicle_type: must be one of AUTO, SEDAN",
    );

    let mut vehicles = get(at, "/v1/documents/vehicles").await["body"].clone();
    vehicles["classes"]
        .as_array_mut()
        .unwrap()
        .push(json!({ "name": "VAN", "label": "Van", "seats": 8 }));
    vehicles["capabilities"] = json!([{ "name": "custom_1", "label": "Ski rack" }]);
    assert_eq!(set(at, "vehicles", 0, vehicles.clone()).await.0, 200);
    vehicles["classes"].as_array_mut().unwrap().remove(0);
    assert_refused(set(at, "vehicles", 1, vehicles).await, 400, "AUTO cannot be removed");

    let mut city = json!({
        "name": "Sampleton", "rings": [[[40.74, -73.99], [40.74, -73.97], [40.76, -73.97], [40.76, -73.99]]],
        "currency": "EUR", "languages": ["en"], "time_zone": "UTC", "classes": ["BOAT"],
    });
    assert_refused(set(at, "city.1", 0, city.clone()).await, 400, "classes: must be one of");
    city["classes"] = json!(["SEDAN", "VAN"]);
    assert_eq!(set(at, "city.1", 0, city.clone()).await.0, 200);
    assert_refused(try_to_book(at, &ada, van.clone()).await, 422, "NOT_SERVED");
    city["to_anywhere"] = json!(true);
    assert_eq!(set(at, "city.1", 1, city).await.0, 200);
    let (_, quotes) = insist(at, "POST", "/v1/quotes", &[], new_booking(TOWN.0, TOWN.1)).await;
    let offered: Vec<Value> = quotes["rides"]
        .as_array()
        .unwrap()
        .iter()
        .map(|it| json!([it["vehicle_type"], it["seats"]]))
        .collect();
    assert_eq!(offered, [json!(["SEDAN", 4]), json!(["VAN", 8])]);
    assert_eq!(get(at, "/v1/vehicles?city_id=1").await["classes"][1]["label"], "Van");
    let bike = json!({ "vehicle_type": "BIKE" });
    assert_refused(try_to_book(at, &ada, bike).await, 400, "must be one of SEDAN, VAN");

    driver(at, "nearer in a car", TOWN.0, TOWN.1).await;
    let vehicle = json!({ "type": "VAN", "seats": 8, "capabilities": ["custom_1"] });
    let new = json!({ "name": "dee", "vehicle": vehicle, "kyc_verified": true });
    let dee = text(&insist(at, "POST", "/v1/drivers", &[], new).await.1["driver_id"]);
    insist(at, "POST", &format!("/v1/drivers/{dee}/online"), &[], json!({})).await;
    ping(at, &dee, TOWN.0 + 0.002, TOWN.1).await;
    assert_eq!(book(at, &ada, van).await["vehicle_type"], "VAN");
    assert_eq!(accept(at, &dee).await["driver"]["vehicle"]["type"], "VAN");
    node.stop().await;
}

#[tokio::test]
async fn passenger_note_price_and_tip_can_change_until_the_end() {
    let node = firm("").await;
    let at = node.http();
    let (hotel, dee) = (hotel(at).await, driver(at, "dee", TOWN.0, TOWN.1).await);
    let fields =
        json!({ "passenger": { "name": "Bo Lind" }, "reference": "room 12", "note": "side door" });
    let path = format!("/v1/bookings/{}", text(&book(at, &hotel, fields).await["booking_id"]));
    let trip = accept(at, &dee).await;
    let shown = json!([trip["rider"]["name"], trip["rider"]["phone"], trip["note"]]);
    assert_eq!(shown, json!(["Bo Lind", "+12025550100", "side door"]));
    let (_, for_dee) = insist(at, "GET", &path, &[("x-driver-id", &dee)], Value::Null).await;
    assert!(!for_dee.to_string().contains("room 12"), "{for_dee}");

    let change = async |body: Value| insist(at, "PATCH", &path, &[], body).await;
    assert_refused(
        change(json!({ "agreed_minor": 250_000 })).await,
        400,
        "agreed_minor: must be 0 to",
    );
    assert_eq!(
        change(json!({ "agreed_minor": 1_500, "note": null })).await.1["reference"],
        "room 12"
    );
    assert_refused(
        change(json!({ "tip_minor": 1_501 })).await,
        400,
        "tip_minor: must be 0 to 1500",
    );
    assert_eq!(change(json!({ "tip_minor": 300 })).await.0, 200);
    let trip = text(&trip["trip_id"]);
    let route = json!({ "stops": [], "destination": place((40.9, -73.98)), "stops_version": 0 });
    let rerouted =
        insist(at, "PUT", &format!("/v1/trips/{trip}/stops"), &[("x-user-id", &hotel)], route)
            .await;
    assert_refused(rerouted, 409, "STOPS_FIXED");
    steps(at, &dee, &trip, &["start", "end"]).await;
    let ended = get(at, &format!("/v1/trips/{trip}")).await;
    assert_eq!((&ended["fare"]["total_minor"], &ended["note"]), (&json!(1_800), &Value::Null));
    assert_refused(change(json!({ "tip_minor": 0 })).await, 409, "BOOKING_ENDED");
    node.stop().await;
}

#[tokio::test]
async fn only_an_account_has_many_bookings_and_credit_and_it_gets_no_strikes() {
    let node = firm("--set=policy.strikes_max=1").await;
    let at = node.http();
    let on_account = json!({ "payment_method": "account" });
    assert_refused(
        try_to_book(at, &rider(at, "ada").await, on_account.clone()).await,
        403,
        "has no account",
    );
    let hotel = hotel(at).await;
    let mut last = Value::Null;
    for _ in 0..50 {
        last = book(at, &hotel, on_account.clone()).await;
    }
    assert_refused(try_to_book(at, &hotel, on_account.clone()).await, 409, "TOO_MANY_BOOKINGS");
    let cancel = format!("/v1/bookings/{}/cancel", text(&last["booking_id"]));
    assert_eq!(insist(at, "POST", &cancel, &[("x-user-id", &hotel)], json!({})).await.0, 200);
    book(at, &hotel, on_account).await;
    assert!(get(at, &format!("/v1/riders/{hotel}")).await["banned_until_ms"].is_null());
    node.stop().await;
}

#[tokio::test]
async fn a_callers_booking_outlasts_a_riders_and_can_ask_a_driver_again() {
    let node = firm("--set=policy.booking_ttl_ms=1000 --set=policy.attempt_ms=300").await;
    let at = node.http();
    let (ada, bo) = (rider(at, "ada").await, rider(at, "bo").await);
    let path = |booking: Value| format!("/v1/bookings/{}", text(&booking["booking_id"]));
    let callers = path(book(at, &ada, json!({ "by_staff": true })).await);
    let riders = path(book(at, &bo, json!({ "pickup": place((41.5, -73.98)) })).await);
    until("the rider's booking expires", || async {
        get(at, &riders).await["status"] == "REQUEST_EXPIRED"
    })
    .await;
    assert_eq!(get(at, &callers).await["status"], "PENDING");

    let dee = driver(at, "dee", TOWN.0, TOWN.1).await;
    let offers = format!("/v1/drivers/{dee}/offers");
    let offer = || async { get(at, &offers).await["offers"][0]["offer_id"].clone() };
    until("an offer", || async { offer().await.is_string() }).await;
    let decline = format!("/v1/offers/{}/decline", text(&offer().await));
    assert_eq!(insist(at, "POST", &decline, &[("x-driver-id", &dee)], json!({})).await.0, 200);
    let again =
        async |old: &str| insist(at, "POST", &format!("{old}/search-again"), &[], json!({})).await;
    let (_, new) = again(&callers).await;
    assert_eq!(accept(at, &dee).await["booking_id"], new["booking_id"], "{new}");
    assert_eq!(get(at, &callers).await["replaced_by"], new["booking_id"]);
    assert_refused(again(&callers).await, 409, "BOOKING_ENDED");

    let (_, new) = again(&riders).await;
    assert_eq!(
        get(at, &format!("/v1/riders/{bo}")).await["active_booking_id"],
        new["booking_id"],
        "{new}"
    );
    assert_refused(again(&riders).await, 409, "BOOKING_ENDED");
    node.stop().await;
}

#[tokio::test]
async fn a_caller_who_pays_in_cash_owes_no_cancellation_fee() {
    let node =
        firm(r#"--set=policy.payment_methods=["CASH"] --set=policy.tariff.cancel_free_ms=0"#).await;
    let at = node.http();
    for (name, by_staff, fee_minor) in [("caller", true, 0), ("app", false, 400)] {
        let (who, car) = (rider(at, name).await, driver(at, name, TOWN.0, TOWN.1).await);
        book(at, &who, json!({ "by_staff": by_staff })).await;
        let cancel = format!("/v1/trips/{}/cancel", text(&accept(at, &car).await["trip_id"]));
        let (_, trip) = insist(at, "POST", &cancel, &[("x-user-id", &who)], json!({})).await;
        assert_eq!(trip["cancellation_fee_minor"], fee_minor, "{trip}");
        becomes_free(at, &car).await;
        insist(at, "POST", &format!("/v1/drivers/{car}/offline"), &[], json!({})).await;
    }
    node.stop().await;
}
