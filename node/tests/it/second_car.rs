//! A dispatcher's booking runs beside the caller's other rides, with the default policy.

use crate::firm::Firm;
use crate::phone_backup::{exchange, first_copy, region};
use crate::support::{solo, solo_with_clock};
use proto::units::Clock;
use serde_json::{Value, json};
use std::sync::atomic::Ordering;
use testkit::{
    Client, Keys, Ride, booking_body, eventually, merged, north_of, place, read_stream_until, text,
};

const HERE: (f64, f64) = (40.75, -73.98);
const AHEAD_MS: u64 = 16 * 60_000;

fn now(by_staff: bool) -> Value {
    merged(booking_body(HERE), json!({ "by_staff": by_staff }))
}

fn later(by_staff: bool, at_ms: u64) -> Value {
    let at = jiff::Timestamp::from_millisecond(at_ms.try_into().unwrap()).unwrap();
    merged(now(by_staff), json!({ "pickup_at": at.to_string() }))
}

/// Books a ride that a new car with this plate accepts.
async fn ride(node: &Client, rider: &str, plate: &str, by_staff: bool) -> Ride {
    let car = json!({ "vehicle": { "type": "SEDAN", "plate": plate } });
    let driver = node.register_driver(plate, car).await.text("driver_id");
    node.go_online(&driver, HERE).await;
    node.ride(rider, &driver, &now(by_staff)).await
}

#[tokio::test]
async fn a_family_that_orders_two_cars_for_the_same_time_gets_both() {
    let (node, clock) = solo_with_clock("").await;
    let ada = node.rider("ada").await;
    let body = later(true, clock.wall().0 + AHEAD_MS);
    let mut booked = [node.book_with(&ada, &body).await, node.book_with(&ada, &body).await];
    clock.pass(7 * 60);
    let mut served = Vec::new();
    for name in ["dee", "eve"] {
        let driver = node.free_driver(name, HERE).await;
        served.push(text(&node.accepted_trip(&driver).await["booking_id"]));
    }
    booked.sort();
    served.sort();
    assert_eq!(served, booked);
    node.stop().await;
}

#[tokio::test]
async fn a_riders_own_booking_waits_only_for_their_own_and_is_late_at_its_pickup() {
    let (node, clock) = solo_with_clock("").await;
    let ada = node.rider("ada").await;
    let own = ride(&node, &ada, "AB 1", false).await;
    ride(&node, &ada, "AB 2", true).await;
    let due_ms = (clock.wall().0 + AHEAD_MS).next_multiple_of(1_000);
    let path = format!("/v1/bookings/{}", node.book_with(&ada, &later(false, due_ms)).await);
    let is_late = async || {
        let mut jobs = node.request("GET /v1/live?layers=jobs").stream().await;
        read_stream_until(&mut jobs, &format!("\"late_at_ms\":{due_ms}")).await;
    };
    clock.pass(16 * 60);
    is_late().await;
    assert_eq!(node.read(&path).await["status"], "SCHEDULED");

    own.by_rider("cancel").send().await.ok();
    clock.pass(5);
    let opened = node.wait_for_field(&path, "status", "PENDING").await;
    is_late().await;
    assert_eq!(
        node.read(&format!("/v1/riders/{ada}")).await["active_booking_id"],
        opened["booking_id"]
    );
    node.stop().await;
}

#[tokio::test]
async fn a_rider_has_an_active_ride_until_the_last_has_ended() {
    let node = solo("").await;
    let ada = node.rider("ada").await;
    let rides = [ride(&node, &ada, "AB 1", true).await, ride(&node, &ada, "AB 2", true).await];
    node.patch(&format!("/v1/riders/{ada}"), &json!({ "quiet_ride": true })).await.ok();
    for ride in rides {
        let active = node.as_rider(&ada).read("/v1/trips/active").await;
        assert_eq!(active["trip_id"], ride.trip);
        assert_eq!(active["rider"]["quiet_ride"], true);
        node.try_book(&ada, &now(false)).await.problem(409, "RIDER_HAS_ACTIVE_BOOKING");
        ride.step(&["start", "end"]).await;
    }
    node.book(&ada, HERE).await;
    node.stop().await;
}

#[tokio::test]
async fn an_emergency_names_every_car_of_its_caller_and_the_likeliest_first() {
    let firm = Firm::open("").await;
    let office = firm.operator();
    for (name, account) in [("ada", false), ("hotel", true)] {
        let rider =
            office.register_rider(name, json!({ "account": account })).await.text("rider_id");
        let coming = ride(&office, &rider, &format!("{name} 1"), true).await;
        let aboard = ride(&office, &rider, &format!("{name} 2"), true).await;
        aboard.step(&["start"]).await;
        let phone = firm.user("rider", name);
        phone.post("/v1/bookings", &now(true)).await.expect(403);

        // Only the hotel's phone names a trip.
        let (id, named, trip, plates) = if account {
            (2, &*coming.trip, &coming.trip, "hotel 1 / hotel 2")
        } else {
            (1, "", &aboard.trip, "ada 2 / ada 1")
        };
        let raised = merged(place(HERE), json!({ "caller": { "trip_id": named } }));
        let tap = json!({ "entries": [{ "n": 0, "at_ms": firm.now_ms(), "raised": raised }] });
        let path = format!("/v1/sos/{id}");
        phone.post(&path, &tap).await.expect(201);
        let caller = eventually("the records are added", async || {
            Some(office.read(&path).await["caller"].take()).filter(|it| it["name"] == name)
        })
        .await;
        assert_eq!([&caller["trip_id"], &caller["plate"]], [trip.as_str(), plates]);
    }
    firm.node.stop().await;
}

#[tokio::test]
async fn an_emergency_shows_where_a_silent_car_was_last() {
    let firm = Firm::open("").await;
    let office = firm.operator();
    let ride = ride(&office, &office.rider("ada").await, "AB 1", true).await;
    ride.step(&["start"]).await;
    firm.clock.pass(20);
    let (last, at_ms) = (north_of(HERE, 80.0), firm.now_ms());
    let upload = json!({ "locations": [merged(place(last), json!({ "recorded_at_ms": at_ms }))] });
    let path = format!("/v1/trips/{}/location", ride.trip);
    office.as_driver(&ride.driver).post(&path, &upload).await.ok();
    firm.clock.pass(120);

    let tap = json!({ "entries": [{ "n": 0, "raised": {} }] });
    firm.user("rider", "ada").post("/v1/sos/1", &tap).await.expect(201);
    let position = eventually("the car is located", async || {
        Some(office.read("/v1/sos/1").await["car"]["position"].take()).filter(Value::is_object)
    })
    .await;
    assert!((position["lat"].as_f64().unwrap() - last.0).abs() < 1e-5, "{position}");
    assert_eq!(position["at_ms"], at_ms, "staff must see how old it is");
    firm.node.stop().await;
}

#[tokio::test]
async fn the_desk_and_an_emergency_show_a_car_that_fell_silent_before_the_start() {
    let firm = Firm::open("").await;
    let office = firm.operator();
    let ride = ride(&office, &office.rider("ada").await, "AB 1", true).await;
    let trip = format!("/v1/trips/{}", ride.trip);
    let is_here =
        |position: &Value| position["lat"].as_f64().is_some_and(|it| (it - HERE.0).abs() < 1e-5);
    let desk = async || {
        let search = json!({ "text": "AB 1", "jobs": true });
        office.post("/v1/search", &search).await.json["jobs"]["jobs"][0]["car"].take()
    };
    firm.clock.pass(70);
    firm.clock.by_ms.fetch_add(70_000, Ordering::Relaxed);
    office.wait_for_field(&trip, "car_silent", true).await;
    let car = desk().await;
    assert!(is_here(&car["position"]) && car["silent"] == true, "{car}");
    assert!(car["position_age_sec"].as_u64() >= Some(70), "{car}");

    // The driver may have taken the rider in, and pressed Cancel. The cell then forgets the car.
    ride.step(&["arrive", "cancel"]).await;
    office.wait_until_free(&ride.driver).await;
    let tap = json!({ "entries": [{ "n": 0, "raised": {} }] });
    firm.user("rider", "ada").post("/v1/sos/1", &tap).await.expect(201);
    let position = eventually("the car is located", async || {
        Some(office.read("/v1/sos/1").await["car"]["position"].take()).filter(Value::is_object)
    })
    .await;
    assert!(is_here(&position), "{position}");
    assert!(position["at_ms"].as_u64() <= Some(firm.now_ms() - 70_000), "{position}");
    firm.node.stop().await;
}

#[tokio::test]
async fn an_emergency_follows_the_car_that_the_rider_is_in_after_a_driver_has_cancelled() {
    let firm = Firm::open("").await;
    let office = firm.operator();
    // What the second car does, and the plates that the emergency names.
    let cases: [(Option<&[&str]>, &str); 4] = [
        (None, "first"),
        (Some(&[]), "first / second"),
        (Some(&["arrive"]), "second / first"),
        (Some(&["arrive", "start"]), "second / first"),
    ];
    for (n, (second_steps, plates)) in (1..).zip(cases) {
        let pickup = (HERE.0 + f64::from(n), HERE.1);
        let car = async |plate: &str, metres| {
            let car = json!({ "vehicle": { "type": "SEDAN", "plate": plate } });
            let driver = office.register_driver(&format!("{plate} {n}"), car).await;
            let driver = driver.text("driver_id");
            office.go_online(&driver, north_of(pickup, metres)).await;
            driver
        };
        let (name, first) = (format!("ada{n}"), car("first", 0.0).await);
        let rider = office.rider(&name).await;
        office.ride(&rider, &first, &booking_body(pickup)).await.step(&["arrive", "cancel"]).await;
        let mut place_of_car = pickup;
        if let Some(steps) = second_steps {
            let second = car("second", 60.0).await;
            let trip = office.accept(&second).await;
            if !steps.is_empty() {
                firm.clock.pass(60);
                place_of_car = north_of(pickup, 30.0);
                office.ping(&second, place_of_car).await;
                office.step(&second, &trip, steps).await;
            }
        }

        let path = format!("/v1/sos/{n}");
        let tap = json!({ "entries": [{ "n": 0, "raised": place(pickup) }] });
        firm.user("rider", &name).post(&path, &tap).await.expect(201);
        let incident = eventually("the car is located", async || {
            Some(office.read(&path).await).filter(|it| it["car"]["position"].is_object())
        })
        .await;
        assert_eq!(incident["caller"]["plate"], plates);
        let lat = incident["car"]["position"]["lat"].as_f64().unwrap();
        assert!((lat - place_of_car.0).abs() < 1e-5, "{incident}");
    }
    firm.node.stop().await;
}

#[tokio::test]
async fn another_region_takes_back_all_rides_of_a_caller() {
    let keys = Keys::default();
    let node = region(1, &keys).await;
    let ada = node.rider("ada").await;
    let mut phones = Vec::new();
    for (plate, by_staff) in [("AB 1", false), ("AB 2", true), ("AB 3", true)] {
        let ride = ride(&node, &ada, plate, by_staff).await;
        phones.push((first_copy(&node, &ride.driver, &ride.trip).await, ride));
    }
    node.stop().await;

    // The latest comes first, and makes none of the others outdated.
    let node = region(2, &keys).await;
    phones.rotate_right(1);
    for ((key, value), Ride { driver, trip, .. }) in &phones {
        exchange(&node, driver, &[key], json!({ trip: { key: value } })).await.expect(200);
    }
    for (_, Ride { trip, .. }) in &phones {
        assert_eq!(node.read(&format!("/v1/trips/{trip}")).await["status"], "DRIVER_ASSIGNED");
    }
    node.stop().await;
}
