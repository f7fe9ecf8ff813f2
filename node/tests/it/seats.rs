//! The seats of a vehicle class hold for vehicles, quotes and bookings, with the default policy.

use crate::support::solo;
use serde_json::json;
use testkit::{booking_body, column, merged, north_of, place};

const HERE: (f64, f64) = (40.75, -73.98);

#[tokio::test]
async fn a_motorcycle_carries_one_of_four_riders_who_share() {
    let node = solo("").await;
    let bike = json!({ "vehicle": { "type": "BIKE", "capabilities": ["shared"] } });
    // The ride is too long for its driver to be offered a next one.
    let far = place(north_of(HERE, 5_000.0));
    let ride = json!({ "vehicle_type": "BIKE", "share": true, "destination": far });
    let body = merged(booking_body(HERE), ride);
    // Each rider gets a further motorcycle, although the earlier ones are nearer and go the same
    // way.
    for (name, away_m) in [("ada", 0.0), ("bob", 400.0), ("cal", 500.0), ("eve", 600.0)] {
        let booking = node.book_with(&node.rider(name).await, &body).await;
        let driver = node.register_driver(name, bike.clone()).await.text("driver_id");
        node.go_online(&driver, north_of(HERE, away_m)).await;
        node.step(&driver, &node.accept(&driver).await, &["start"]).await;
        let offers = node.read(&format!("/v1/bookings/{booking}")).await["offers"].take();
        assert_eq!(column(&offers, "driver_id"), json!([driver]));
    }
    node.stop().await;
}

#[tokio::test]
async fn vehicles_quotes_and_bookings_have_the_seats_of_their_class() {
    let node = solo("").await;
    let way = json!({ "pickup": place(HERE), "destination": place(north_of(HERE, 5_000.0)) });
    let ride = |fields| merged(way.clone(), fields);
    let classes = node.read("/v1/vehicles").await["classes"].take();
    assert_eq!(column(&classes, "seats"), json!([3, 4, 6, 1]));
    for (class, seats) in [("AUTO", 3), ("SEDAN", 4), ("SUV", 6), ("BIKE", 1)] {
        let why = format!("seats: must be at most {seats} in the class {class}");
        let driver = node.register_driver(class, json!({ "vehicle": { "type": class } })).await;
        assert_eq!(driver.json["vehicle"]["seats"], seats);
        let larger = json!({ "name": "dee", "vehicle": { "type": class, "seats": seats + 1 } });
        node.post("/v1/drivers", &larger).await.refused(400, &why);
        node.patch(&format!("/v1/drivers/{}", driver.text("driver_id")), &larger)
            .await
            .refused(400, &why);

        let quote = async |fields| {
            let quotes = node.post("/v1/quotes", &ride(fields)).await.ok();
            quotes["rides"]
                .as_array()
                .unwrap()
                .iter()
                .find(|it| it["vehicle_type"] == class)
                .cloned()
        };
        let full = quote(json!({ "seats": seats })).await.unwrap();
        assert_eq!(full["seats"], seats);
        assert_eq!(quote(json!({ "seats": seats + 1 })).await, None);
        let shared = quote(json!({ "share": true })).await.unwrap();
        let is_cheaper = shared["expected_minor"].as_u64() < full["expected_minor"].as_u64();
        assert_eq!(is_cheaper, seats > 1, "sharing a {class}");

        let rider = node.rider(class).await;
        let body = |seats: u8| ride(json!({ "vehicle_type": class, "seats": seats }));
        node.try_book(&rider, &body(seats + 1)).await.refused(400, &why);
        node.book_with(&rider, &body(seats)).await;
    }

    let ada = node.rider("ada").await;
    node.try_book(&ada, &ride(json!({ "seats": 7 }))).await.refused(400, "seats");
    let any_class = node.try_book(&ada, &ride(json!({ "seats": 5 }))).await.expect(201);
    assert_eq!(any_class.json["vehicle_type"], "SUV");
    // Boxes take no seats.
    let goods = json!({ "recipient": { "name": "Bo", "phone": "+1 555 0100" }, "boxes": 2 });
    node.book_with(&ada, &ride(json!({ "vehicle_type": "BIKE", "delivery": goods }))).await;
    node.stop().await;
}
