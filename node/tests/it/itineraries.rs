//! Shared rides, stops, no-shows, bookings for later and deliveries, through the API. The node's
//! wall clock is set forward, so that waiting takes no time.

use crate::phone_backup::exchange;
use crate::support::{ClockAhead, Disks, TestNode, environment_with_clock, solo_in};
use futures_util::future::join_all;
use proto::units::{Clock, METRES_PER_DEGREE};
use serde_json::{Value, json};
use std::sync::Arc;
use testkit::{Client, Keys, Response, column, free_address, text, until};

/// Returns the place so many metres north of a corner.
fn north(metres: u32) -> Value {
    json!({ "lat": 40.75 + f64::from(metres) / METRES_PER_DEGREE, "lng": -73.98 })
}

/// Returns a booking between two such places, with further fields.
fn ride(from_m: u32, to_m: u32, mut more: Value) -> Value {
    (more["pickup"], more["destination"]) = (north(from_m), north(to_m));
    more
}

fn parcel(from_m: u32, proof: &Value) -> Value {
    let recipient = json!({ "name": "Bo Sample", "phone": "+1 555 0100" });
    ride(
        from_m,
        from_m + 2_000,
        json!({ "delivery": { "recipient": recipient, "boxes": 1, "proof": proof } }),
    )
}

fn code(Response { status, json: problem, .. }: Response) -> String {
    format!("{status} {}", problem["code"].as_str().unwrap_or_default())
}

/// A cluster of one node.
struct Town {
    node: TestNode,
    clock: Arc<ClockAhead>,
}

impl Town {
    async fn new(flags: &str) -> Self {
        Self::on(&Disks::default(), 1, Arc::default(), flags).await
    }

    async fn on(disks: &Disks, generation: u64, clock: Arc<ClockAhead>, flags: &str) -> Self {
        let flags = format!("--set policy.booking_ttl_ms=600000 {flags}");
        Self {
            node: solo_in(&flags, environment_with_clock(&clock, disks, generation)).await,
            clock,
        }
    }

    fn in_minutes(&self, minutes: u64) -> String {
        let ms = self.clock.wall().0 + minutes * 60_000;
        jiff::Timestamp::from_millisecond(ms.try_into().unwrap()).unwrap().to_string()
    }

    async fn booking(&self, id: &str) -> Value {
        self.node.read(&format!("/v1/bookings/{id}")).await
    }

    async fn wait_for_status(&self, id: &str, status: &str) {
        self.node.wait_for_field(&format!("/v1/bookings/{id}"), "status", status).await;
    }

    /// Registers a driver who takes all kinds of bookings, and has four seats and four boxes.
    async fn driver(&self, name: &str, at_m: u32) -> String {
        let vehicle = json!({ "type": "SEDAN", "boxes": 4, "capabilities": ["shared"] });
        let id =
            self.node.register_driver(name, json!({ "vehicle": vehicle })).await.text("driver_id");
        self.node.as_driver(&id).post(&format!("/v1/drivers/{id}/online"), &Value::Null).await.ok();
        self.move_driver(&id, at_m).await;
        id
    }

    async fn move_driver(&self, driver: &str, to_m: u32) {
        let sent = north(to_m)["lat"].as_f64().unwrap();
        self.node.ping(driver, (sent, -73.98)).await;
        // The driver's partition learns of their new cell a moment later.
        let meta = format!("GET /v1/drivers/{driver}/meta");
        until("the position is known", async || {
            let lat = self.node.send(&meta, &Value::Null).await.json["lat"].as_f64();
            lat.is_some_and(|is| (is - sent).abs() < 1e-5)
        })
        .await;
    }

    /// Books a ride that the driver accepts. Returns the trip.
    async fn trip(&self, rider: &str, driver: &str, body: Value) -> String {
        self.node.ride(rider, driver, &body).await.trip
    }

    async fn itinerary(&self, driver: &str) -> Value {
        self.node.read(&format!("/v1/drivers/{driver}/itinerary")).await["stops"].take()
    }
}

#[tokio::test]
async fn kinds_that_do_not_go_together_are_refused_by_their_field() {
    let town = Town::new("").await;
    let ada = town.node.rider("ada").await;
    let (stop, goods) = (north(500), parcel(0, &Value::Null)["delivery"].take());
    for (more, field) in [
        (json!({ "share": true, "stops": [stop] }), "stops"),
        (json!({ "share": true, "pickup_at": town.in_minutes(60) }), "pickup_at"),
        (json!({ "share": true, "delivery": goods }), "delivery"),
        (json!({ "share": true, "seats": 3 }), "seats"),
        (json!({ "delivery": goods, "stops": [stop] }), "stops"),
        (json!({ "delivery": { "recipient": goods["recipient"], "boxes": 9 } }), "delivery.boxes"),
        (json!({ "stops": [stop, stop, stop, stop] }), "stops"),
        (json!({ "pickup_at": town.in_minutes(5) }), "pickup_at"),
        (json!({ "pickup_at": town.in_minutes(31 * 24 * 60) }), "pickup_at"),
    ] {
        for what in ["POST /v1/quotes", "POST /v1/bookings"] {
            let problem = town
                .node
                .as_rider(&ada)
                .send(what, &ride(0, 2_000, more.clone()))
                .await
                .expect(400)
                .json;
            assert!(
                text(&problem["detail"]).starts_with(&format!("{field}:")),
                "{more}: {problem}"
            );
        }
    }
    let quotes = town
        .node
        .as_rider(&ada)
        .post("/v1/quotes", &ride(0, 2_000, json!({ "share": true })))
        .await
        .ok();
    let shared = quotes["rides"]
        .as_array()
        .unwrap()
        .iter()
        .find(|it| it["vehicle_type"] == "SEDAN")
        .unwrap();
    assert_eq!(shared["low_minor"], shared["high_minor"]);
    let private = ride(0, 2_000, json!({ "quote": shared["quote"] }));
    town.node.try_book(&ada, &private).await.problem(409, "PRICE_CHANGED");
    town.node
        .put("/v1/documents/off.sharing", &json!({ "version": 0, "why": "a test", "body": true }))
        .await
        .ok();
    until("sharing is off", async || {
        code(
            town.node
                .as_rider(&ada)
                .post("/v1/quotes", &ride(0, 2_000, json!({ "share": true })))
                .await,
        ) == "422 NOT_SERVED"
    })
    .await;
    town.node.stop().await;
}

#[tokio::test]
async fn riders_share_a_car_pay_their_quotes_and_learn_nothing_of_each_other() {
    let town = Town::new("").await;
    let dee = town.driver("dee", 0).await;
    let (ada, bob) = (town.node.rider("ada").await, town.node.rider("bob").await);
    let first = town.trip(&ada, &dee, ride(0, 6_000, json!({ "share": true }))).await;
    town.node.step(&dee, &first, &["start"]).await;
    let mut wish = ride(500, 4_000, json!({ "share": true }));
    wish["pickup"]["address"] = json!("7 Secret Lane");
    let booking = town.node.book_with(&bob, &wish).await;
    let offers = format!("/v1/drivers/{dee}/offers");
    until("an offer with its cost", async || {
        town.node.read(&offers).await["offers"][0]["adds_sec"].is_u64()
    })
    .await;
    let accepted = town.node.accepted_trip(&dee).await;
    let second = text(&accepted["trip_id"]);
    assert_eq!(column(&accepted["itinerary"]["stops"], "trip_id"), json!([second, second, first]));
    assert_eq!(town.node.as_driver(&dee).read("/v1/trips/active").await["trip_id"], *second);

    let seen = town.node.as_rider(&ada).read("/v1/trips/active").await;
    assert_eq!(seen["stops_before"], 2, "{seen}");
    for secret in [&second, &booking, &bob, "bob", "Secret"] {
        assert!(!seen.to_string().contains(secret), "{secret} in {seen}");
    }
    town.node.as_rider(&ada).get(&format!("/v1/drivers/{dee}/itinerary")).await.expect(403);
    let change = json!({ "destination": north(100), "stops_version": 0 });
    town.node
        .as_rider(&ada)
        .put(&format!("/v1/trips/{first}/stops"), &change)
        .await
        .problem(409, "STOPS_FIXED");

    town.node.step(&dee, &second, &["start"]).await;
    town.clock.pass(900);
    let short =
        town.node.try_step(&dee, &second, "end", &json!({ "dropoff": north(2_000) })).await.json;
    assert_eq!(short["fare"]["total_minor"], short["estimated_fare_minor"], "{short}");
    assert_eq!(short["trip_summary"]["review_reason"], "UNPROVEN", "far from its destination");

    let ended = town.node.try_step(&dee, &first, "end", &json!({})).await.json;
    assert_eq!(ended["fare"]["total_minor"], ended["estimated_fare_minor"], "{ended}");
    assert!(ended["fare"]["discount_minor"].as_u64() > Some(0), "{ended}");
    town.node.wait_until_free(&dee).await;
    town.node.stop().await;
}

/// The number of cars that run races at the same time, each in a district of its own.
const CARS: u32 = 4;

/// Returns how often each race is run: 48 times, or as often as `HANSOM_RACES` says.
fn races() -> u32 {
    std::env::var("HANSOM_RACES").map_or(48, |text| text.parse().unwrap())
}

#[tokio::test]
async fn two_riders_race_for_the_last_seat_and_never_both_get_it() {
    let town = &Town::new("--set policy.claim_window_ms=1 --set policy.offer_ttl_ms=60000").await;
    let district = async |n: u32| {
        let (dee, at_m) = (town.driver(&format!("dee {n}"), n * 30_000).await, n * 30_000);
        let wish = |seats: u8| ride(at_m, at_m + 3_000, json!({ "share": true, "seats": seats }));
        for seats in [2, 1] {
            town.trip(&town.node.rider(&format!("aboard {n} {seats}")).await, &dee, wish(seats))
                .await;
        }
        let (ada, bob) = (
            town.node.rider(&format!("ada {n}")).await,
            town.node.rider(&format!("bob {n}")).await,
        );
        for _ in 0..races().div_ceil(CARS) {
            town.move_driver(&dee, at_m).await;
            let seat = wish(1);
            let (one, other) =
                tokio::join!(town.node.book_with(&ada, &seat), town.node.book_with(&bob, &seat));
            let won = text(&town.node.accepted_trip(&dee).await["booking_id"]);
            let lost = if won == one { other } else { one };
            for (booking, offers) in [(lost, 0), (won, 1)] {
                let ended = town
                    .node
                    .post(&format!("/v1/bookings/{booking}/cancel"), &json!({}))
                    .await
                    .ok();
                let accepted = ended["offers"]
                    .as_array()
                    .unwrap()
                    .iter()
                    .filter(|it| it["status"] != "DECLINED");
                assert_eq!(accepted.count(), offers, "{ended}");
            }
        }
    };
    join_all((0..CARS).map(district)).await;
}

#[tokio::test]
async fn a_change_of_stops_races_with_pause_and_end_and_one_order_wins() {
    let town = &Town::new("--set policy.top_speed_kmh=0 --set policy.claim_window_ms=1 --set policy.offer_ttl_ms=60000").await;
    let district = async |n: u32| {
        let (dee, at_m) = (town.driver(&format!("dee {n}"), n * 30_000).await, n * 30_000);
        let ada = town.node.rider(&format!("ada {n}")).await;
        let (as_ada, empty) = (town.node.as_rider(&ada), json!({}));
        for _ in 0..races().div_ceil(4 * CARS) {
            town.move_driver(&dee, at_m).await;
            let stops = json!([north(at_m + 100), north(at_m + 200), north(at_m + 300)]);
            let trip =
                town.trip(&ada, &dee, ride(at_m, at_m + 900, json!({ "stops": stops }))).await;
            town.node.step(&dee, &trip, &["start"]).await;
            let (put, mut next) = (format!("PUT /v1/trips/{trip}/stops"), 1);
            let change = |version| json!({ "stops": stops, "destination": north(at_m + 800), "stops_version": version });
            for version in 0..3 {
                let pause = json!({ "stop": next, "stops_version": version });
                let change = change(version);
                let (changed, paused) = tokio::join!(
                    as_ada.send(&put, &change),
                    town.node.try_step(&dee, &trip, "pause", &pause)
                );
                let (won, lost) = if changed.status == 200 {
                    (changed.json, paused.json)
                } else {
                    (paused.json, changed.json)
                };
                assert_eq!(
                    (&lost["code"], &lost["route"]["stops"]),
                    (&json!("STOPS_CHANGED"), &won["stops"]),
                    "{won} {lost}"
                );
                if won["status"] == "PAUSED" {
                    next += 1;
                    town.node.step(&dee, &trip, &["resume"]).await;
                }
            }
            let mut last = change(3);
            last["destination"] = north(at_m + 700);
            let (changed, Response { json: ended, .. }) = tokio::join!(
                as_ada.send(&put, &last),
                town.node.try_step(&dee, &trip, "end", &empty)
            );
            let expected =
                if ended["stops_version"] == 4 { "200 " } else { "409 TRIP_ALREADY_ENDED" };
            assert_eq!((code(changed), &ended["status"]), (expected.into(), &json!("COMPLETED")));
        }
    };
    join_all((0..CARS).map(district)).await;
}

#[tokio::test]
async fn a_stop_and_a_wait_count_far_from_a_guessed_pin() {
    let town = Town::new("").await;
    let (dee, ada) = (town.driver("dee", 0).await, town.node.rider("ada").await);
    let mut guessed = north(1_100);
    guessed["approximate"] = true.into();

    let trip = town.trip(&ada, &dee, ride(0, 4_000, json!({ "stops": [guessed] }))).await;
    town.node.step(&dee, &trip, &["start"]).await;
    let paused = town.node.try_step(&dee, &trip, "pause", &json!({ "stop": 1 })).await.ok();
    assert_eq!(paused["stops"][0]["approximate"], true, "{paused}");
    assert!(paused["pickup"]["approximate"].is_null(), "{paused}");
    town.node.step(&dee, &trip, &["end"]).await;

    let trip =
        town.trip(&ada, &dee, json!({ "pickup": guessed, "destination": north(4_000) })).await;
    let no_show = async || town.node.try_step(&dee, &trip, "no-show", &json!({})).await;
    town.node.step(&dee, &trip, &["arrive"]).await;
    assert_eq!(code(no_show().await), "409 WAIT_LONGER");
    town.clock.pass(300);
    assert_eq!(no_show().await.ok()["status"], "CANCELLED");
}

#[tokio::test]
async fn a_stop_and_a_no_show_count_only_where_the_car_is_and_after_the_wait() {
    let town = Town::new("").await;
    let (dee, ada) = (town.driver("dee", 0).await, town.node.rider("ada").await);
    let trip = town
        .trip(&ada, &dee, ride(0, 4_000, json!({ "stops": [north(1_000), north(2_000)] })))
        .await;
    town.node.step(&dee, &trip, &["start"]).await;
    assert_eq!(column(&town.itinerary(&dee).await, "action"), json!(["STOP", "STOP", "DROPOFF"]));
    town.node
        .try_step(&dee, &trip, "pause", &json!({ "stop": 2 }))
        .await
        .problem(409, "NOT_AT_PLACE");
    town.clock.pass(300);
    town.move_driver(&dee, 2_000).await;
    let paused = town.node.try_step(&dee, &trip, "pause", &json!({ "stop": 2 })).await.json;
    assert_eq!(column(&paused["stops"], "status"), json!(["SKIPPED", "REACHED"]), "{paused}");
    // A change keeps the way that was driven, because the bill is compared with the quote.
    let home = json!({ "destination": north(100), "stops_version": 1 });
    let changed =
        town.node.as_rider(&ada).put(&format!("/v1/trips/{trip}/stops"), &home).await.ok();
    assert!(changed["estimated_distance_m"].as_u64() > Some(3_900), "{changed}");
    town.node.step(&dee, &trip, &["end"]).await;

    let trip = town.trip(&ada, &dee, ride(3_000, 4_000, json!({}))).await;
    let no_show = async || town.node.try_step(&dee, &trip, "no-show", &json!({})).await;
    assert_eq!(code(no_show().await), "409 WAIT_LONGER");
    town.node.step(&dee, &trip, &["arrive"]).await;
    town.clock.pass(200);
    town.move_driver(&dee, 2_000).await;
    no_show().await.problem(409, "NOT_AT_PLACE");
    town.move_driver(&dee, 3_000).await;
    let early = no_show().await.json;
    assert!(
        early["code"] == "WAIT_LONGER" && early["retry_after_ms"].as_u64() <= Some(100_000),
        "{early}"
    );
    town.clock.pass(300);
    town.move_driver(&dee, 3_000).await;
    let ended = no_show().await.json;
    assert!(
        ended["cancellation_fee_minor"].as_u64() > Some(0) && ended["replaced_by"].is_null(),
        "{ended}"
    );
    town.node.wait_until_free(&dee).await;
    town.node.stop().await;
}

#[tokio::test]
async fn a_booking_for_later_opens_once_whenever_the_cluster_is_down() {
    let (disks, clock) = (Disks::default(), Arc::new(ClockAhead::default()));
    let flags = format!("--peer {}", free_address());
    let town = Town::on(&disks, 1, Arc::clone(&clock), &flags).await;
    let ada = town.node.rider("ada").await;
    let later = |minutes| ride(0, 2_000, json!({ "pickup_at": town.in_minutes(minutes) }));
    let mut bookings = Vec::new();
    for hours in 1..=10 {
        bookings.push(town.node.book_with(&ada, &later(60 * hours)).await);
    }
    town.node.try_book(&ada, &later(30)).await.problem(409, "TOO_MANY_BOOKINGS");
    let first = town.booking(&bookings[0]).await;
    assert_eq!((&first["status"], &first["time_zone"]), (&json!("SCHEDULED"), &json!("UTC")));

    // They do not keep the rider from booking a ride for now.
    let now = town.node.book_with(&ada, &ride(0, 2_000, json!({}))).await;
    town.node.as_rider(&ada).post(&format!("/v1/bookings/{now}/cancel"), &json!({})).await.ok();
    town.clock.pass(51 * 60);
    town.wait_for_status(&bookings[0], "PENDING").await;
    town.node
        .as_rider(&ada)
        .post(&format!("/v1/bookings/{}/cancel", bookings[0]), &json!({}))
        .await
        .ok();
    town.node.stop().await;

    // The second is missed altogether, and the third is due.
    disks.crash();
    clock.pass(2 * 3_600);
    let town = Town::on(&disks, 2, clock, &flags).await;
    town.wait_for_status(&bookings[1], "REQUEST_EXPIRED").await;
    town.wait_for_status(&bookings[2], "PENDING").await;
    let dee = town.driver("dee", 0).await;
    let trip = town.node.accept(&dee).await;
    let arrived = town.node.try_step(&dee, &trip, "arrive", &json!({})).await.json;
    assert_eq!(
        arrived["wait_until_ms"].as_u64(),
        arrived["pickup_at_ms"].as_u64().map(|ms| ms + 300_000)
    );
    assert_eq!(town.booking(&bookings[3]).await["status"], "SCHEDULED");
    town.node.stop().await;
}

#[tokio::test]
async fn a_delivery_ends_with_its_proof_or_goes_back_for_twice_the_quote() {
    let town = Town::new("").await;
    let (dee, shop) = (town.driver("dee", 0).await, town.node.rider("shop").await);
    let mut trips = Vec::new();
    for proof in [json!("CODE"), json!("REFERENCE"), json!("CODE"), json!("CODE")] {
        trips.push(town.trip(&shop, &dee, parcel(0, &proof)).await);
    }
    // Riders never join goods.
    let waits = town.node.book_with(&shop, &ride(0, 2_000, json!({ "share": true }))).await;
    for trip in &trips {
        town.node.step(&dee, trip, &["start"]).await;
    }
    town.clock.pass(600);
    town.move_driver(&dee, 2_000).await;
    let read = async |by: Client| {
        by.read(&format!("/v1/trips/{}", trips[0])).await["delivery"]["code"].take()
    };
    let (otp, hidden) =
        (text(&read(town.node.as_rider(&shop)).await), read(town.node.as_driver(&dee)).await);
    assert_eq!(hidden, Value::Null);
    let wrong = if otp == "0000" { "0001" } else { "0000" };
    for (trip, body, result) in [
        (0, json!({}), "400 PROOF_REQUIRED"),
        (0, json!({ "otp": wrong }), "400 INVALID_OTP"),
        (0, json!({ "otp": otp }), "200 "),
        (1, json!({ "otp": otp }), "400 PROOF_REQUIRED"),
        (1, json!({ "reference": "photo 7" }), "200 "),
    ] {
        assert_eq!(code(town.node.try_step(&dee, &trips[trip], "end", &body).await), result);
    }
    town.node.step(&dee, &trips[2], &["pause"]).await;
    assert_eq!(
        code(town.node.try_step(&dee, &trips[2], "undeliverable", &json!({})).await),
        "409 WAIT_LONGER"
    );
    town.clock.pass(300);
    town.move_driver(&dee, 2_000).await;
    town.node.step(&dee, &trips[2], &["undeliverable"]).await;
    assert_eq!(column(&town.itinerary(&dee).await, "action"), json!(["DROPOFF", "RETURN"]));
    let by_staff = town.node.post(&format!("/v1/trips/{}/end", trips[3]), &json!({})).await.json;
    assert_eq!(by_staff["transitions"][2]["reason"], "WITHOUT_PROOF", "{by_staff}");
    assert_eq!(town.booking(&waits).await["offers"], json!([]));
    town.clock.pass(600);
    town.move_driver(&dee, 0).await;
    let back = town.node.try_step(&dee, &trips[2], "end", &json!({})).await.json;
    assert_eq!(
        back["fare"]["total_minor"].as_u64(),
        back["estimated_fare_minor"].as_u64().map(|minor| 2 * minor)
    );
    town.node.stop().await;
}

#[tokio::test]
async fn another_region_gets_three_shared_trips_and_a_changed_destination_from_the_phones() {
    let keys = Keys::default();
    let region =
        async |n| Town::new(&format!("--region {n} --seal-keys {}", keys.path().display())).await;
    let first = region(1).await;
    let (dee, eve) = (first.driver("dee", 0).await, first.driver("eve", 50_000).await);
    let mut trips = Vec::new();
    for name in ["ada", "bob", "cal"] {
        let trip = first
            .trip(&first.node.rider(name).await, &dee, ride(0, 3_000, json!({ "share": true })))
            .await;
        trips.push(trip);
    }
    first.node.step(&dee, &trips[0], &["start"]).await;
    let fay = first.node.rider("fay").await;
    let private = first.trip(&fay, &eve, ride(50_000, 52_000, json!({}))).await;
    let change =
        json!({ "stops": [north(51_000)], "destination": north(55_000), "stops_version": 0 });
    let changed =
        first.node.as_rider(&fay).put(&format!("/v1/trips/{private}/stops"), &change).await.ok();
    let mut phones = Vec::new();
    for (driver, trips) in [(&dee, &trips[..]), (&eve, std::slice::from_ref(&private))] {
        let nothing: Value = trips.iter().map(|trip| (trip.clone(), json!({}))).collect();
        let mut orders = exchange(&first.node, driver, &[], nothing).await.json;
        phones.push((driver, orders["set"].take()));
    }
    first.node.stop().await;

    let second = region(2).await;
    for (driver, copies) in phones {
        let copies = copies.as_object().unwrap();
        let keys: Vec<&str> = copies.keys().map(String::as_str).collect();
        let values = copies
            .iter()
            .map(|(key, value)| (key.split('@').next().unwrap(), json!({ key: value })));
        exchange(&second.node, driver, &keys, values.collect()).await.expect(200);
    }
    let actions = column(&second.itinerary(&dee).await, "action");
    assert_eq!(actions, json!(["PICKUP", "PICKUP", "DROPOFF", "DROPOFF", "DROPOFF"]));
    let back = second.node.read(&format!("/v1/trips/{private}")).await;
    for field in ["destination", "stops", "stops_version", "estimated_fare_minor"] {
        assert_eq!(back[field], changed[field], "{field}");
    }
    second.node.stop().await;
}
