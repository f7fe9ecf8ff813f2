//! Two cities of one cluster, as apps and operators use them: people who register, quotes, prices
//! that change, an offer to a driver whom an operator chooses, and rides that nobody serves. Every
//! request has the token of the person who sends it, or that of an operator.

use crate::support::lists;
use crate::support::nodes::{Cluster, PHONE};
use crate::support::people::Caller;
use crate::support::tokens::{self, Issuer};
use proto::record::VehicleType;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use testkit::{Client, LatLng, Response, SQUARE, booking_body, eventually, north_of};

/// The middle of the second city.
const SECOND_CITY_CENTRE: LatLng = (50.112, 8.647);
/// A rider's tier that has prices of its own.
const TIER: u8 = 9;

/// A city that reaches 33 km to the north of its middle, and serves rides of 20 km.
fn city(name: &str, currency: &str, (lat, lng): LatLng) -> Value {
    let corners = [(-0.3, -0.3), (-0.3, 0.3), (0.3, 0.3), (0.3, -0.3)];
    let ring = corners.map(|(north, east)| [lat + north, lng + east]);
    json!({
        "name": name, "rings": [ring], "currency": currency, "languages": ["en"],
        "time_zone": "Europe/Berlin", "ride_max_km": 20,
    })
}

/// The policy with a fixed price in each city, so that every bill is known. SUVs of the first city
/// cost twice as much, and riders of one tier pay half of its price.
fn policy(first: u32, second: u32) -> Value {
    let fixed = |conditions: Value, price: u32| {
        let tariff = json!({
            "base_minor": price, "per_distance_minor": 0, "per_minute_minor": 0,
            "per_paused_minute_minor": 0, "minimum_minor": 0, "tax_bp": 0,
        });
        json!({ "where": conditions, "set": { "tariff": tariff } })
    };
    json!({ "base": {}, "rules": [
        fixed(json!({ "cities": [1] }), first),
        fixed(json!({ "cities": [2] }), second),
        fixed(json!({ "cities": [1], "vehicles": ["SUV"] }), 2 * first),
        fixed(json!({ "cities": [1], "tiers": [TIER] }), first / 2),
    ] })
}

/// A ride from a place to another one so many metres north.
fn ride(from: LatLng, metres: f64) -> Value {
    let mut body = booking_body(from);
    body["destination"]["lat"] = json!(north_of(from, metres).0);
    body
}

/// The price of each vehicle type. Quotes have ranges, and the price is in the middle.
fn prices(quotes: &Value) -> BTreeMap<String, u64> {
    let rides = quotes["rides"].as_array().unwrap().iter();
    let price = |ride: &Value| {
        let [low, high] = ["low_minor", "high_minor"].map(|end| ride[end].as_u64().unwrap());
        (ride["vehicle_type"].as_str().unwrap().to_owned(), low.midpoint(high))
    };
    rides.map(price).collect()
}

struct Cities {
    cluster: Cluster,
    issuer: Issuer,
}

/// A person and their app, which has their token.
struct Person {
    id: String,
    app: Client,
}

impl Cities {
    /// Sends a request as an operator.
    async fn send_as_operator(&self, what: &str, body: &Value) -> Response {
        self.cluster.request(self.cluster.any(), what).json(body).send().await.expect(200)
    }

    async fn set(&self, name: &str, version: u64, body: Value) {
        self.cluster.at(self.cluster.any()).set_document(name, version, &body).await.expect(200);
    }

    /// Waits until a ride from a place has this price on all nodes.
    async fn wait_for_price(&self, (lat, lng): LatLng, price: u32) {
        let path = format!("/v1/policy/at?lat={lat}&lng={lng}");
        eventually(&format!("the price is {price} on all nodes"), async || {
            for node in self.cluster.running() {
                let policy = self.cluster.get(node, &path).await;
                let mut settings = policy.json["settings"].as_array()?.iter();
                let base = settings.find(|setting| setting["name"] == "tariff.base_minor")?;
                (base["value"] == price).then_some(())?;
            }
            Some(())
        })
        .await;
    }

    /// Registers a person who has logged in to the app of riders (`rider`) or drivers (`driver`).
    async fn sign_up(&self, role: &str, login: &str, mut body: Value) -> Person {
        let token = self.issuer.token(role, Some(login));
        let app = self.cluster.at(self.cluster.any()).with_token(&token);
        body["external_id"] = json!(login);
        let new = app.post(&format!("/v1/{role}s"), &body).await.expect(201);
        Person { id: new.text(&format!("{role}_id")), app }
    }

    /// Takes a driver from their registration to a verified car on the square.
    async fn new_driver(&self) -> Person {
        let car = json!({ "type": "SEDAN", "plate": "H 1" });
        let dee =
            self.sign_up("driver", "auth0|dee", json!({ "name": "Dee", "vehicle": car })).await;
        let me = format!("/v1/drivers/{}", dee.id);
        let online = format!("{me}/online");
        dee.app.post(&online, &json!({})).await.problem(403, "KYC_REQUIRED");
        let verify = format!("PUT {me}/kyc");
        self.send_as_operator(&verify, &json!({})).await;
        dee.app.post(&online, &json!({})).await.expect(200);

        let change = async |body: Value| {
            dee.app.request(&format!("PATCH {me}")).json(&body).send().await.expect(200).json
        };
        self.send_as_operator(&format!("PATCH {me}"), &json!({ "phone": PHONE })).await;
        let changed = change(json!({ "name": "Dee", "phone": PHONE })).await;
        assert_eq!(
            (&changed["kyc_verified"], &changed["status"]),
            (&json!(true), &json!("online"))
        );
        let car = json!({ "type": "SUV", "seats": 6, "plate": "H 2" });
        let changed = change(json!({ "vehicle": car })).await;
        assert_eq!(
            (&changed["kyc_verified"], &changed["status"]),
            (&json!(false), &json!("offline")),
            "the new car has to be verified"
        );
        dee.app.post(&online, &json!({})).await.problem(403, "KYC_REQUIRED");
        self.send_as_operator(&verify, &json!({})).await;
        dee.app.post(&online, &json!({})).await.expect(200);
        self.cluster.ping(&dee.id, SQUARE).await;
        self.cluster.wait_until_found(&dee.id, SQUARE, "online").await;
        dee
    }

    async fn quotes(&self, by: &Person, ride: &Value) -> Value {
        by.app.post("/v1/quotes", ride).await.expect(200).json
    }

    /// Finds the only trip in a list, and offers another booking to a driver whom its search does
    /// not reach.
    async fn offer_to_a_chosen_driver(&self, trip: &str) {
        let cluster = &self.cluster;
        let trips = lists::all(cluster, "trips", "state=DRIVER_ASSIGNED&city=1").await;
        let found: Vec<&Value> = trips.iter().map(|row| &row["trip_id"]).collect();
        assert_eq!(found, [&json!(trip)]);

        let fay = cluster.free_driver_at(1, "fay", north_of(SQUARE, 15_000.0)).await;
        let bob = cluster.rider_at(2, "bob").await;
        let waits = cluster.book(&bob, SQUARE).await;
        let offers = format!("/v1/bookings/{waits}/offers");
        cluster.post(&offers, Caller::Nobody, &json!({ "driver_id": fay })).await.expect(201);
        let other = cluster.accept(&fay).await;
        cluster.wait_for_field(&format!("/v1/bookings/{waits}"), "trip_id", other).await;
    }

    /// Checks that neither a quote nor a booking is possible.
    async fn assert_refused(&self, by: &Person, ride: &Value, code: &str) {
        for path in ["/v1/quotes", "/v1/bookings"] {
            by.app.post(path, ride).await.problem(422, code);
        }
    }

    /// Closes a city for new bookings, and opens it again.
    async fn close_and_open(&self, rider: &Person) {
        let here = ride(SQUARE, 2_000.0);
        for off in [true, false] {
            self.send_as_operator("PUT /v1/documents/off.bookings.1", &json!({ "body": off }))
                .await;
            let status = if off { 422 } else { 200 };
            eventually("all nodes have the switch", async || {
                for node in self.cluster.running() {
                    let request = self.cluster.request(node, "POST /v1/quotes").json(&here);
                    (request.send().await.status == status).then_some(())?;
                }
                Some(())
            })
            .await;
            if off {
                let refused = rider.app.post("/v1/bookings", &here).await;
                refused.problem(422, "CITY_CLOSED");
                assert!(refused.text("detail").contains("no new bookings"), "{}", refused.text);
                self.quotes(rider, &ride(SECOND_CITY_CENTRE, 2_000.0)).await;
            }
        }
    }
}

#[tokio::test]
async fn a_ride_keeps_its_quoted_price_while_the_prices_of_its_city_change() {
    let issuer = Issuer::new();
    let cities = Cities { cluster: tokens::cluster(&issuer).await, issuer };
    cities.set("city.1", 0, city("Sampletown", "USD", SQUARE)).await;
    cities.set("city.2", 0, city("Fairview", "EUR", SECOND_CITY_CENTRE)).await;
    cities.set("policy", 0, policy(1_000, 700)).await;
    cities.wait_for_price(SQUARE, 1_000).await;
    cities.wait_for_price(SECOND_CITY_CENTRE, 700).await;

    let dee = cities.new_driver().await;
    let ada = cities.sign_up("rider", "auth0|ada", json!({ "name": "Ada" })).await;
    let other = cities.sign_up("rider", "auth0|ada-2", json!({ "name": "Ada" })).await;
    assert_ne!(ada.id, other.id, "two people of one name");

    let mut new_booking = ride(SQUARE, 2_000.0);
    let quotes = cities.quotes(&ada, &new_booking).await;
    assert_eq!((&quotes["city_id"], &quotes["currency"]), (&json!(1), &json!("USD")));
    let price = |kind: VehicleType| if kind == VehicleType::SUV { 2_000 } else { 1_000 };
    let expected = VehicleType::BUILT_IN.map(|kind| (kind.to_string(), price(kind)));
    assert_eq!(prices(&quotes), BTreeMap::from(expected));
    let mut rides = quotes["rides"].as_array().unwrap().iter();
    let suv = rides.find(|ride| ride["vehicle_type"] == "SUV").unwrap();
    new_booking["vehicle_type"] = json!("SUV");
    new_booking["quote"] = suv["quote"].clone();
    let booking = ada.app.post("/v1/bookings", &new_booking).await.expect(201).json;
    assert_eq!((&booking["city_id"], &booking["estimated_fare_minor"]), (&json!(1), &json!(2_000)));
    let trip = dee.app.accept(&dee.id).await;

    cities.offer_to_a_chosen_driver(&trip).await;

    // A document changes the prices of the first city only.
    cities.set("policy", 1, policy(3_000, 700)).await;
    cities.wait_for_price(SQUARE, 3_000).await;
    let here = cities.quotes(&other, &ride(SQUARE, 2_000.0)).await;
    assert_eq!((prices(&here)["SEDAN"], prices(&here)["SUV"]), (3_000, 6_000));
    let there = cities.quotes(&other, &ride(SECOND_CITY_CENTRE, 2_000.0)).await;
    assert_eq!((&there["city_id"], &there["currency"]), (&json!(2), &json!("EUR")));
    assert_eq!(prices(&there)["SEDAN"], 700);

    for step in ["arrive", "start", "end"] {
        let path = format!("/v1/trips/{trip}/{step}");
        dee.app.post(&path, &json!({})).await.expect(200);
    }
    let receipt = ada.app.request(&format!("GET /v1/trips/{trip}/receipt")).send().await;
    let receipt = receipt.expect(200).json;
    assert_eq!((&receipt["total_minor"], &receipt["currency"]), (&json!(2_000), &json!("USD")));

    cities.assert_refused(&other, &ride(SQUARE, 40_000.0), "NOT_SERVED").await;
    cities.assert_refused(&other, &ride(SQUARE, 25_000.0), "RIDE_TOO_LONG").await;
    cities.close_and_open(&other).await;

    let tier = json!({ "tier": TIER });
    cities.send_as_operator(&format!("PATCH /v1/riders/{}", other.id), &tier).await;
    let new_booking = ride(SQUARE, 2_000.0);
    assert_eq!(prices(&cities.quotes(&other, &new_booking).await)["SEDAN"], 1_500);
    let booking = other.app.post("/v1/bookings", &new_booking).await.expect(201).json;
    assert_eq!(booking["estimated_fare_minor"], 1_500);
}

#[tokio::test]
async fn a_closed_city_does_not_deny_a_booking_that_it_cannot_look_up() {
    let mut cluster = Cluster::start(3, &[]).await;
    let set = async |name: &str, body: Value| {
        cluster.at(1).set_document(name, 0, &body).await.expect(200)
    };
    set("city.1", city("Sampletown", "USD", SQUARE)).await;
    cluster.wait_until_balanced().await;
    let ada = cluster.rider_at(1, "ada").await;
    let book = |cluster: &Cluster, key| {
        cluster.request(1, "POST /v1/bookings").rider(&ada).key(key).json(&ride(SQUARE, 2_000.0))
    };
    book(&cluster, "first").send().await.expect(201);
    set("off.bookings.1", json!(true)).await;
    book(&cluster, "second").send().await.problem(422, "CITY_CLOSED");
    book(&cluster, "first").send().await.expect(201);

    cluster.kill(2);
    cluster.kill(3);
    let repeated = book(&cluster, "first").send_once().await;
    assert!(repeated.is_retryable(), "{}", repeated.text);
}
