//! A node dies by SIGKILL. The others have what it acknowledged at once, and it has the same after
//! a restart.

use crate::support::nodes::{Cluster, LONG_OFFERS};
use crate::support::people::Caller;
use serde_json::{Value, json};
use testkit::{Ride, SQUARE, north_of};

/// Returns the durable part of a response. The position of a car is not durable.
fn record(response: &Value) -> Value {
    let mut response = response.clone();
    if let Some(fields) = response.as_object_mut() {
        fields.retain(|name, _| {
            !["current_location", "car_silent", "eta_sec"].contains(&name.as_str())
        });
    }
    response
}

async fn read(cluster: &Cluster, paths: &[String]) -> Vec<Value> {
    let mut found = Vec::new();
    for path in paths {
        found.push(record(&cluster.get(cluster.any(), path).await.expect(200).json));
    }
    found
}

#[tokio::test]
async fn acknowledged_rides_survive_a_killed_node_and_continue_on_the_others() {
    let mut cluster = Cluster::start(3, &[]).await;
    let dead = 2;
    let north = north_of(SQUARE, 9_000.0);
    let south = north_of(SQUARE, -9_000.0);

    // The node that will die owns a trip in progress. Another node owns that trip's driver.
    let rider = cluster.rider_at(dead, "ada").await;
    let driver = cluster.free_driver_at(1, "dee", SQUARE).await;
    let booking = cluster.book(&rider, SQUARE).await;
    let trip = cluster.accept(&driver).await;
    cluster.step(&driver, &trip, &["arrive", "start", "pause", "resume"]).await;
    // The node that will die also owns a cancelled booking, and a driver whose trip is on another
    // node.
    let other = cluster.rider_at(dead, "bob").await;
    let cancelled = cluster.book(&other, south).await;
    let path = format!("/v1/bookings/{cancelled}/cancel");
    cluster.post(&path, Caller::Rider(&other), &json!({})).await.expect(200);
    let theirs = cluster.free_driver_at(dead, "eve", north).await;
    let elsewhere = cluster.rider_at(3, "fay").await;
    cluster.book(&elsewhere, north).await;
    let their_trip = cluster.accept(&theirs).await;
    cluster.step(&theirs, &their_trip, &["arrive", "start"]).await;
    cluster.wait_for_field(&format!("/v1/drivers/{theirs}"), "current_trip_id", &*their_trip).await;
    cluster.wait_for_field(&format!("/v1/drivers/{driver}"), "current_trip_id", &*trip).await;

    let mut paths: Vec<String> =
        [&theirs, &driver].iter().map(|id| format!("/v1/drivers/{id}")).collect();
    paths.extend([&rider, &other, &elsewhere].map(|id| format!("/v1/riders/{id}")));
    paths.extend([&booking, &cancelled].map(|id| format!("/v1/bookings/{id}")));
    paths.extend([&trip, &their_trip].map(|id| format!("/v1/trips/{id}")));
    let acked = read(&cluster, &paths).await;

    cluster.kill(dead);
    for node in cluster.running() {
        for (path, acked) in paths.iter().zip(&acked) {
            let now = cluster.get(node, path).await.expect(200).json;
            assert_eq!(record(&now), *acked, "at node {node}");
        }
    }
    // Both trips can end without the dead node, and their drivers are free.
    cluster.step(&theirs, &their_trip, &["end"]).await;
    let end = format!("POST /v1/trips/{trip}/end");
    let end = cluster.request(1, &end).driver(&driver).key("end").json(&json!({})).send().await;
    assert_eq!(end.expect(200).json["status"], "COMPLETED");
    for path in &paths[..2] {
        cluster.wait_for_field(path, "can_accept_bookings", true).await;
    }
    // New rides are also possible, even in cells that the dead node owned.
    for (place, metres) in [("one", 20_000.0), ("two", 40_000.0), ("three", 60_000.0)] {
        let at = north_of(SQUARE, metres);
        let driver = cluster.free_driver_at(1, &format!("dan {place}"), at).await;
        let rider = cluster.rider_at(3, &format!("gus {place}")).await;
        let booking = cluster.book(&rider, at).await;
        let trip = cluster.accept(&driver).await;
        cluster.step(&driver, &trip, &["arrive", "start", "end"]).await;
        cluster.wait_for_field(&format!("/v1/bookings/{booking}"), "status", "COMPLETED").await;
        cluster.wait_for_field(&format!("/v1/drivers/{driver}"), "can_accept_bookings", true).await;
    }

    let before = read(&cluster, &paths).await;
    cluster.restart(dead).await;
    for node in cluster.running() {
        for (path, before) in paths.iter().zip(&before) {
            let now = cluster.get(node, path).await.expect(200).json;
            assert_eq!(record(&now), *before, "at node {node}");
        }
    }
    // The node leads its partitions again.
    cluster.wait_until_balanced().await;
    cluster.assert_all_nodes_serve(&[rider, other, elsewhere]).await;
    cluster.wait_for_equal_replicas().await;
}

#[tokio::test]
async fn a_driver_whose_node_dies_gets_the_pending_offer_again_from_another() {
    let mut cluster = Cluster::start(3, &[LONG_OFFERS]).await;
    let home = 1;
    let dead = 2;
    let other = 3;
    let driver = cluster.driver_at(home, "dee").await;
    cluster
        .post(&format!("/v1/drivers/{driver}/online"), Caller::Nobody, &json!({}))
        .await
        .expect(200);
    let mut phone = cluster.phone(dead, &driver).await;
    cluster.ping(&driver, SQUARE).await;
    let rider = cluster.rider_at(home, "ada").await;
    cluster.book(&rider, SQUARE).await;
    let offer = phone.wait_for("offer").await;

    cluster.kill(dead);
    phone.closed().await;
    let mut phone = cluster.phone(other, &driver).await;
    let again = phone.wait_for("offer").await;
    assert_eq!(again["offer_id"], offer["offer_id"]);
    let trip = cluster.accept(&driver).await;
    assert_eq!(phone.wait_for("trip").await["trip_id"], trip);
    cluster.step(&driver, &trip, &["arrive", "start", "end"]).await;
    for status in ["DRIVER_ARRIVED", "IN_PROGRESS", "COMPLETED"] {
        assert_eq!(phone.wait_for("trip").await["status"], status);
    }
    cluster.wait_for_equal_replicas().await;
}

#[tokio::test]
async fn a_search_goes_on_after_the_node_that_ran_it_has_come_back() {
    let mut cluster = Cluster::start(3, &[LONG_OFFERS, "--set=policy.booking_ttl_ms=600000"]).await;
    let home = 2;
    let elsewhere = 1;
    let rider = cluster.rider_at(home, "ada").await;
    let booking = cluster.book(&rider, SQUARE).await;
    cluster.kill(home);
    cluster.restart(home).await;
    cluster.wait_for_field(&format!("/v1/bookings/{booking}"), "status", "PENDING").await;
    // The driver appears only now. The booking is still searching.
    let driver = cluster.free_driver_at(elsewhere, "dee", SQUARE).await;
    let offer = cluster.wait_for_offer(&driver).await;
    assert_eq!(offer["booking_id"], booking);

    // The same with a pending offer: the driver's node dies, and the driver still has the offer.
    cluster.kill(elsewhere);
    cluster.restart(elsewhere).await;
    let again = cluster.wait_for_offer(&driver).await;
    assert_eq!(again["offer_id"], offer["offer_id"]);
    let trip = cluster.accept(&driver).await;
    cluster.step(&driver, &trip, &["arrive", "start", "end"]).await;
    cluster.wait_for_field(&format!("/v1/bookings/{booking}"), "status", "COMPLETED").await;
    cluster.wait_for_equal_replicas().await;
}

#[tokio::test]
async fn no_data_is_lost_when_all_nodes_are_killed_at_once() {
    let mut cluster = Cluster::start(3, &[]).await;
    let Ride { driver, rider, booking, trip, .. } = cluster.assigned_ride(2).await;
    cluster.step(&driver, &trip, &["arrive", "start"]).await;
    let paths = [
        format!("/v1/riders/{rider}"),
        format!("/v1/drivers/{driver}"),
        format!("/v1/bookings/{booking}"),
        format!("/v1/trips/{trip}"),
    ];
    let acked = read(&cluster, &paths).await;
    for round in 0..2 {
        cluster.kill_and_restart_all().await;
        assert_eq!(read(&cluster, &paths).await, acked, "in round {round}");
    }
    cluster.step(&driver, &trip, &["end"]).await;
    cluster.wait_for_field(&paths[1], "can_accept_bookings", true).await;
    cluster.wait_for_equal_replicas().await;
}

#[tokio::test]
async fn a_node_that_is_told_to_stop_hands_over_says_goodbye_and_comes_back() {
    let mut cluster = Cluster::start(3, &[]).await;
    let driver = cluster.driver_at(1, "dee").await;
    let mut phone = cluster.phone(2, &driver).await;
    let rider = cluster.rider_at(2, "ada").await;
    // It has no file to read again, and SIGHUP must not end it.
    cluster.send_sighup(2);
    cluster.wait_until_balanced().await;
    let led = cluster.leader_counts().await[&2];
    cluster.stop(2).await;
    let log = cluster.read_log(2);
    let (_, since_signal) = log.split_once("stopping").unwrap();
    assert_eq!(since_signal.matches("transferred Raft leadership").count(), led, "{log}");
    assert_eq!(phone.closed_with().await.map(|(code, _)| code), Some(1001));
    cluster.wait_until_converged().await;
    cluster.assert_all_nodes_serve(std::slice::from_ref(&rider)).await;
    cluster.restart(2).await;
    cluster.assert_all_nodes_serve(&[rider]).await;
    cluster.wait_for_equal_replicas().await;
}

#[tokio::test]
async fn an_offer_outlives_the_node_that_led_both_its_booking_and_its_driver() {
    let mut cluster = Cluster::start(3, &[LONG_OFFERS]).await;
    for (n, dead) in [(0, 2), (1, 3), (2, 1)] {
        let at = north_of(SQUARE, 15_000.0 * f64::from(n));
        let driver = cluster.free_driver_at(dead, &format!("dee {n}"), at).await;
        let rider = cluster.rider_at(dead, &format!("ada {n}")).await;
        let booking = cluster.book(&rider, at).await;
        let offer = cluster.wait_for_offer(&driver).await;
        cluster.kill(dead);
        cluster.wait_until_serving().await;
        let now = cluster.get(cluster.any(), &format!("/v1/bookings/{booking}")).await.json;
        assert_eq!(now["offers"][0]["status"], "PENDING", "{now}");
        let yes = json!({ "offer_id": offer["offer_id"] });
        cluster.post("/v1/trips/accept", Caller::Driver(&driver), &yes).await.expect(201);
        cluster.restart(dead).await;
        cluster.wait_until_balanced().await;
    }
}
