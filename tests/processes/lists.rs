//! Operators find rides in lists, and offer a booking to a driver of their choice.

use crate::support::lists::{all, complete};
use crate::support::nodes::Cluster;
use crate::support::people::Caller;
use serde_json::{Value, json};
use std::collections::BTreeSet;
use testkit::{Ride, SQUARE, eventually, north_of};

/// Returns the ids of listed bookings. Fails if one is there twice.
fn ids(bookings: &[Value]) -> BTreeSet<String> {
    let ids = bookings.iter().map(|row| row["booking_id"].as_str().unwrap().to_owned());
    let ids: BTreeSet<String> = ids.collect();
    assert_eq!(ids.len(), bookings.len(), "a booking is in two pages");
    ids
}

#[tokio::test]
async fn an_operator_finds_a_ride_and_offers_a_waiting_booking_to_a_driver_far_away() {
    let cluster = Cluster::start(3, &[]).await;
    let Ride { driver, booking: ride, trip, .. } = cluster.assigned_ride(2).await;
    let assigned = all(&cluster, "trips", "state=DRIVER_ASSIGNED").await;
    assert_eq!(assigned.len(), 1, "{assigned:?}");
    let row = &assigned[0];
    assert_eq!((&row["trip_id"], &row["booking_id"]), (&json!(trip), &json!(ride)));
    assert_eq!((&row["driver_id"], &row["city_id"]), (&json!(driver), &json!(1)));
    assert_eq!(row["pickup"]["address"], "the square");
    cluster.step(&driver, &trip, &["arrive", "start"]).await;
    assert_eq!(all(&cluster, "trips", "state=DRIVER_ASSIGNED").await, Vec::<Value>::new());
    assert_eq!(all(&cluster, "trips", "state=IN_PROGRESS&city=1").await.len(), 1);
    assert_eq!(all(&cluster, "trips", "state=IN_PROGRESS&city=2").await.len(), 0);
    assert_eq!(all(&cluster, "trips", "older_than_s=3600").await.len(), 0);

    // The search ends 8 km from the pickup.
    let far = cluster.free_driver_at(3, "fay", north_of(SQUARE, 30_000.0)).await;
    let mut phone = cluster.phone(cluster.any(), &far).await;
    let bob = cluster.rider_at(1, "bob").await;
    let waits = cluster.book(&bob, north_of(SQUARE, 60_000.0)).await;
    let pending = all(&cluster, "bookings", "state=PENDING").await;
    let ids: Vec<&Value> = pending.iter().map(|row| &row["booking_id"]).collect();
    assert_eq!(ids, [&json!(waits)]);
    let free = all(&cluster, "drivers", "state=online").await;
    let ids: Vec<&Value> = free.iter().map(|row| &row["driver_id"]).collect();
    assert_eq!(ids, [&json!(far)]);

    let offers = format!("POST /v1/bookings/{waits}/offers");
    let to = |driver: &str, key: &str| {
        let request = cluster.request(cluster.any(), &offers).key(key);
        request.json(&json!({ "driver_id": driver })).send()
    };
    to(&driver, "busy").await.problem(409, "DRIVER_BUSY");
    let offered = to(&far, "far").await.expect(201).json;
    assert_eq!((&offered["booking_id"], &offered["status"]), (&json!(waits), &json!("PENDING")));
    let offer = &offered["offers"][0];
    assert_eq!((&offer["driver_id"], &offer["rank"]), (&json!(far), &json!(0)));
    let shown = phone.wait_for("offer").await;
    assert_eq!(shown["offer_id"], offer["offer_id"]);
    assert!(shown["distance_m"].as_u64().unwrap() > 29_000, "{shown}");
    let again = to(&far, "far").await.expect(201).json;
    assert_eq!(again["offers"].as_array().map(Vec::len), Some(1), "the same request: {again}");

    let trip = cluster.accept(&far).await;
    let found =
        cluster.wait_for_field(&format!("/v1/bookings/{waits}"), "status", "ASSIGNED").await;
    assert_eq!((&found["trip_id"], &found["driver_id"]), (&json!(trip), &json!(far)));
    to(&driver, "late").await.problem(409, "BOOKING_ALREADY_ASSIGNED");
}

#[tokio::test]
async fn a_list_has_each_booking_once_or_says_that_a_part_is_missing() {
    // The bookings wait for longer than the test takes.
    let mut cluster = Cluster::start(3, &["--set=policy.booking_ttl_ms=600000"]).await;
    let mut stay = BTreeSet::new();
    for n in 0..12 {
        let rider = cluster.rider_at(1 + n % 3, &format!("ada {n}")).await;
        stay.insert(cluster.book(&rider, SQUARE).await);
    }
    let eve = cluster.rider_at(2, "eve").await;
    let passing = async || {
        let booking = cluster.book(&eve, SQUARE).await;
        let cancel = format!("/v1/bookings/{booking}/cancel");
        cluster.post(&cancel, Caller::Rider(&eve), &json!({})).await.expect(200);
    };
    let found = eventually("the list is complete", async || {
        complete(&cluster, "bookings", "state=PENDING&limit=1", &passing).await
    })
    .await;
    assert!(ids(&found).is_superset(&stay), "a booking is missing");

    // Without a majority, no partition has a leader.
    cluster.pause(2);
    cluster.pause(3);
    eventually("the list says that parts are missing", async || {
        let page = cluster.get(1, "/v1/bookings").await.expect(200).json;
        (page["partial"] == true).then_some(())
    })
    .await;
    cluster.resume(2);
    cluster.resume(3);
    cluster.wait_until_converged().await;
    assert!(ids(&all(&cluster, "bookings", "limit=200").await).is_superset(&stay));
}
