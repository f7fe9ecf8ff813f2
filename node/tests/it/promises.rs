//! Jobs that the desk promises to a driver, and pickups outside the border.

use crate::firm::Firm;
use crate::support::{solo, solo_with_clock};
use proto::units::Clock;
use serde_json::{Value, json};
use testkit::{Client, booking_body, column, merged, north_of, place, read_stream_until, text};

const DOOR: (f64, f64) = (40.75, -73.98);
/// 100 km north of the town.
const AIRPORT: (f64, f64) = (41.65, -73.98);
const HOUR_MS: u64 = 3_600_000;

async fn car(node: &Client, name: &str, call_sign: &str, city: u16) -> String {
    let fields = json!({ "city_id": city, "vehicle": { "type": "SEDAN", "call_sign": call_sign } });
    node.register_driver(name, fields).await.text("driver_id")
}

fn for_car(call_sign: &str) -> Value {
    merged(booking_body(DOOR), json!({ "call_sign": call_sign }))
}

fn at(body: Value, at_ms: u64) -> Value {
    let at = jiff::Timestamp::from_millisecond(at_ms.try_into().unwrap()).unwrap();
    merged(body, json!({ "pickup_at": at.to_string() }))
}

fn way(from: (f64, f64), to: (f64, f64)) -> Value {
    json!({ "pickup": place(from), "destination": place(to), "by_staff": true })
}

fn town((lat, lng): (f64, f64), to_anywhere: bool) -> Value {
    let ring =
        [(-0.1, -0.1), (-0.1, 0.1), (0.1, 0.1), (0.1, -0.1)].map(|(n, e)| [lat + n, lng + e]);
    json!({
        "name": "Sampleton", "rings": [ring], "currency": "EUR", "languages": ["en"],
        "time_zone": "UTC", "to_anywhere": to_anywhere,
    })
}

async fn drivers_asked(node: &Client, booking: &str) -> Value {
    column(&node.read(&format!("/v1/bookings/{booking}")).await["offers"], "driver_id")
}

#[tokio::test]
async fn the_promised_car_gets_the_job_from_afar_although_another_stands_at_the_door() {
    let node = solo("").await;
    let (ada, twelve) = (node.rider("ada").await, car(&node, "dee", "12A", 1).await);
    node.free_driver("twenty", DOOR).await;
    let booking = node.book_with(&ada, &for_car("12a")).await;
    node.go_online(&twelve, north_of(DOOR, 6_000.0)).await;
    node.accept(&twelve).await;
    assert_eq!(drivers_asked(&node, &booking).await, json!([twelve]));
    node.stop().await;
}

#[tokio::test]
async fn another_car_gets_the_job_once_it_is_late_if_the_promised_one_is_offline() {
    let node = solo("--set=policy.booking_ttl_ms=2000").await;
    car(&node, "dee", "12", 1).await;
    let (ada, twenty) = (node.rider("ada").await, node.free_driver("twenty", DOOR).await);
    let booking = node.try_book(&ada, &for_car("12")).await.expect(201).json;
    let offer = node.wait_for_offer(&twenty).await;
    let [booked, offered] = [&booking, &offer].map(|it| it["created_at_ms"].as_u64().unwrap());
    assert!(offered >= booked + 1_900, "{booked} {offered}");
    node.try_accept(&twenty, &offer).await.expect(201);
    node.stop().await;
}

#[tokio::test]
async fn a_job_that_its_driver_declines_or_cancels_is_late_and_searches_at_once() {
    for cancels in [false, true] {
        let node = solo("--set=policy.booking_ttl_ms=600000").await;
        let (ada, twelve) = (node.rider("ada").await, car(&node, "dee", "12", 1).await);
        node.go_online(&twelve, DOOR).await;
        node.book_with(&ada, &for_car("12")).await;
        let offer = text(&node.wait_for_offer(&twelve).await["offer_id"]);
        let path = if cancels {
            format!("/v1/trips/{}/cancel", node.accept(&twelve).await)
        } else {
            format!("/v1/offers/{offer}/decline")
        };
        assert!(node.as_driver(&twelve).post(&path, &json!({})).await.status < 300);
        let waiting = node.complete("GET /v1/bookings?state=PENDING", &Value::Null).await;
        let late = format!("\"late_at_ms\":{}", waiting["bookings"][0]["since_ms"]);
        read_stream_until(&mut node.request("GET /v1/live?layers=jobs").stream().await, &late)
            .await;
        node.accept(&node.free_driver("twenty", DOOR).await).await;
        node.stop().await;
    }
}

#[tokio::test]
async fn the_promises_of_a_driver_end_with_their_verification_and_the_desk_is_told() {
    let node = solo("").await;
    let (ada, twelve) = (node.rider("ada").await, car(&node, "dee", "12", 1).await);
    node.book_with(&ada, &at(for_car("12"), testkit::now_ms() + 2 * HOUR_MS)).await;
    let (kyc, promises) =
        (format!("/v1/drivers/{twelve}/kyc"), format!("/v1/drivers/{twelve}/promises"));
    assert_ne!(node.read(&promises).await["bookings"], json!([]));
    node.delete(&kyc).await.ok();
    assert_eq!(node.read(&promises).await["bookings"], json!([]));
    let mut jobs = node.request("GET /v1/live?layers=jobs").stream().await;
    read_stream_until(&mut jobs, "\"promise_ended\":true").await;
    node.stop().await;
}

#[tokio::test]
async fn a_new_search_ends_the_promise() {
    let node = solo("--set=policy.booking_ttl_ms=600000").await;
    car(&node, "dee", "12", 1).await;
    let booking = node.book_with(&node.rider("ada").await, &for_car("12")).await;
    let path = format!("/v1/bookings/{booking}");
    assert_eq!(node.patch(&path, &json!({ "note": "side door" })).await.ok()["call_sign"], "12");
    node.post(&format!("{path}/search-again"), &json!({})).await;
    node.accept(&node.free_driver("twenty", DOOR).await).await;
    node.stop().await;
}

#[tokio::test]
async fn a_driver_sees_their_own_coming_jobs_and_gets_each_as_far_ahead_as_staff_chose() {
    let firm = Firm::open("").await;
    let office = firm.operator();
    let (ada, twelve) = (office.rider("ada").await, car(&office, "dee", "12", 1).await);
    car(&office, "eve", "20", 1).await;
    let mut booked = Vec::new();
    for (call_sign, hours) in [("12", 48), ("12", 1), ("20", 2)] {
        let body = merged(for_car(call_sign), json!({ "lead_ms": 45 * 60_000 }));
        booked.push(office.book_with(&ada, &at(body, firm.now_ms() + hours * HOUR_MS)).await);
    }
    let (phone, path) = (firm.user("driver", "dee"), format!("/v1/drivers/{twelve}/promises"));
    let list = phone.read(&path).await;
    assert_eq!(column(&list["bookings"], "booking_id"), json!([booked[1], booked[0]]));
    firm.user("driver", "eve").get(&path).await.expect(403);

    firm.clock.pass(15 * 60);
    office.go_online(&twelve, DOOR).await;
    assert_eq!(office.accepted_trip(&twelve).await["booking_id"], booked[1]);
    let poll = async {
        let mut last = 0;
        for _ in 0..13 {
            last = phone.request(&format!("GET {path}")).status().await;
        }
        assert_eq!(last, 429);
    };
    firm.clock.stopped_during(poll).await;
    firm.node.stop().await;
}

#[tokio::test]
async fn a_promise_needs_staff_and_one_fitting_car_of_the_city() {
    let firm = Firm::open("").await;
    let (office, desk) = (firm.operator(), firm.user("dispatcher", "pat"));
    office.set_document("city.1", 0, &town(DOOR, false)).await.expect(200);
    office.set_document("city.2", 0, &town(AIRPORT, false)).await.expect(200);
    let cars = [("a", "12", 1), ("b", "12", 2), ("c", "7", 1), ("d", "7", 1), ("e", "30", 2)];
    for (name, call_sign, city) in cars {
        car(&office, name, call_sign, city).await;
    }
    let own = json!({ "external_id": "eve", "name": "Eve", "vehicle": { "type": "SEDAN", "call_sign": "99" } });
    firm.user("driver", "eve").post("/v1/drivers", &own).await.expect(201);
    let ada = office.rider("ada").await;
    let later = at(booking_body(DOOR), firm.now_ms() + 5 * HOUR_MS);
    let ahead = |lead_ms: u64| merged(later.clone(), json!({ "lead_ms": lead_ms }));
    for (body, words) in [
        (for_car("99"), "no car has"),
        (for_car("7"), "several drivers"),
        (for_car("30"), "another city"),
        (for_car("123456789"), "call_sign"),
        (merged(for_car("12"), json!({ "vehicle_type": "SUV" })), "does not fit"),
        (merged(for_car("12"), json!({ "lead_ms": 1 })), "needs pickup_at"),
        (ahead(4 * HOUR_MS + 1), "four hours"),
    ] {
        desk.try_book(&ada, &body).await.refused(400, words);
    }
    let phone = firm.user("rider", "ada");
    phone.post("/v1/quotes", &way(AIRPORT, DOOR)).await.expect(403);
    for body in [for_car("12"), ahead(4 * HOUR_MS)] {
        phone.post("/v1/bookings", &body).await.expect(403);
        desk.book_with(&ada, &body).await;
    }
    // A repeat gets its first response, although the call sign is ambiguous by now.
    let desk = desk.with_key("promise-1");
    let first = desk.book_with(&ada, &for_car("12")).await;
    car(&office, "f", "12", 1).await;
    assert_eq!(desk.book_with(&ada, &for_car("12")).await, first);
    firm.node.stop().await;
}

#[tokio::test]
async fn a_ride_home_from_a_distant_airport_has_its_fixed_price_and_is_offered_in_time() {
    let (node, clock) = solo_with_clock("--set=policy.top_speed_kmh=0").await;
    node.set_document("city.1", 0, &town(DOOR, true)).await.expect(200);
    let corner = |(north, east): (f64, f64)| place((AIRPORT.0 + north, AIRPORT.1 + east));
    let ring = [(-0.01, -0.01), (-0.01, 0.01), (0.01, 0.0)].map(corner);
    let zone = json!({ "name": "Airport", "ring": ring, "queue": false });
    node.put("/v1/zones", &json!({ "version": 0, "zones": [zone] })).await.expect(200);
    let mut policy = node.read("/v1/documents/policy").await["body"].take();
    let set = json!({ "tariff": { "fixed_minor": 12_000 } });
    let rule = |end: &str| json!({ "where": { end: ["Airport"] }, "set": set });
    policy["rules"] = json!([rule("from"), rule("to")]);
    node.set_document("policy", 1, &policy).await.expect(200);

    let (ada, pickup_ms) = (node.rider("ada").await, clock.wall().0 + 12 * HOUR_MS);
    let mut home = Value::Null;
    for way in [way(DOOR, AIRPORT), way(AIRPORT, DOOR)] {
        let quotes = node.post("/v1/quotes", &way).await.ok();
        assert_eq!(quotes["rides"][0]["expected_minor"], 12_000);
        assert_eq!(quotes["guessed"], true);
        home = node.try_book(&ada, &at(way, pickup_ms)).await.expect(201).json;
        assert_eq!([&home["estimated_fare_minor"], &home["city_id"]], [12_000, 1]);
    }
    clock.pass(12 * 3_600 - home["estimated_duration_sec"].as_u64().unwrap() - 600);
    let dee = node.free_driver("dee", DOOR).await;
    let offer = node.wait_for_offer(&dee).await;
    assert_eq!(offer["booking_id"], home["booking_id"]);
    assert!(clock.wall().0 + 1_000 * offer["eta_sec"].as_u64().unwrap() < pickup_ms, "{offer}");

    let trip = node.try_accept(&dee, &offer).await.expect(201).text("trip_id");
    let path = format!("/v1/trips/{trip}");
    let to = |at| json!({ "stops": [], "destination": place(at), "stops_version": 0 });
    let stops = format!("{path}/stops");
    node.put(&stops, &to(north_of(AIRPORT, 5_000.0))).await.problem(422, "NOT_SERVED");
    node.put(&stops, &to(north_of(DOOR, 500.0))).await.expect(200);
    node.step(&dee, &trip, &["start", "end"]).await;
    assert_eq!(node.read(&format!("{path}/receipt")).await["total_minor"], 12_000);
    node.stop().await;
}

#[tokio::test]
async fn a_pickup_outside_needs_staff_a_city_that_allows_it_and_at_most_500_km() {
    let node = solo("").await;
    let ada = node.rider("ada").await;
    let refuses = async |body: Value, code| {
        node.post("/v1/quotes", &body).await.problem(422, code);
        node.try_book(&ada, &body).await.problem(422, code);
    };
    node.set_document("city.1", 0, &town(DOOR, false)).await.expect(200);
    refuses(way(AIRPORT, DOOR), "NOT_SERVED").await;
    node.set_document("city.1", 1, &town(DOOR, true)).await.expect(200);
    let by_rider = |body| merged(body, json!({ "by_staff": false }));
    refuses(by_rider(way(AIRPORT, DOOR)), "NOT_SERVED").await;
    refuses(by_rider(way(DOOR, AIRPORT)), "RIDE_TOO_LONG").await;
    refuses(way(AIRPORT, north_of(AIRPORT, 2_000.0)), "NOT_SERVED").await;
    refuses(way(north_of(DOOR, 501_000.0), DOOR), "RIDE_TOO_LONG").await;
    node.stop().await;
}
