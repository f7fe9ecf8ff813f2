//! Drivers with riders aboard are expected at the end of their rides. The trip's partition informs
//! the driver's partition, which informs the cell. Operators see where they will be free.

use crate::support::nodes::Cluster;
use crate::support::people::Caller;
use serde_json::json;
use testkit::{SQUARE, eventually, north_of};

#[tokio::test]
async fn a_car_whose_ride_ends_next_door_is_expected_there_and_then_gets_the_waiting_booking() {
    // Otherwise the driver would be offered a next ride, as in `next.rs`.
    let flags = ["--set=policy.next_within_ms=0", "--set=policy.booking_ttl_ms=600000"];
    let cluster = Cluster::start(3, &flags).await;
    let near = cluster.free_driver_at(1, "near", SQUARE).await;
    let ada = cluster.rider_at(2, "ada").await;
    let bob = cluster.rider_at(3, "bob").await;
    cluster.book(&ada, SQUARE).await;
    let trip = cluster.accept(&near).await;
    cluster.step(&near, &trip, &["arrive", "start"]).await;
    // The ride of a booking ends 2 km north of its pickup.
    let end = north_of(SQUARE, 2_000.0);
    let before = north_of(SQUARE, 1_950.0);
    cluster.ping(&near, before).await;
    let booking = cluster.book(&bob, end).await;
    // The search for operators shows the drivers who will soon be free there, and the waiting
    // bookings.
    let (lat, lng) = end;
    let ahead = format!("/v1/nearby?lat={lat}&lng={lng}&radius_m=300&within_s=");
    eventually("the driver is expected there", async || {
        cluster.ping(&near, before).await;
        let seen = cluster.get(cluster.any(), &format!("{ahead}120")).await.expect(200).json;
        let soon = seen["expected"].get(0)?;
        let drives = soon["free_in_s"].as_u64().is_some_and(|s| (1..=60).contains(&s));
        (soon["driver_id"] == near && drives && soon["distance_m"].as_u64() < Some(20))
            .then_some(())
    })
    .await;
    let now = cluster.get(cluster.any(), &format!("{ahead}1")).await.expect(200).json;
    assert_eq!(now["expected"], json!([]), "the driver has fifty metres to go");
    assert_eq!(cluster.get(1, &format!("{ahead}601")).await.status, 400);
    let waiting = eventually("the booking is counted where its rider waits", async || {
        let path = format!("/v1/supply?lat={lat}&lng={lng}&rings=1");
        let areas = cluster.get(cluster.any(), &path).await.expect(200).json["areas"].clone();
        let counts = areas.as_array()?.iter().filter_map(|it| it["waiting_bookings"].as_u64());
        Some(counts.sum::<u64>()).filter(|sum| *sum > 0)
    })
    .await;
    assert_eq!(waiting, 1, "counted once, though it is on the boards of all cells around");
    let over = format!("/v1/trips/{trip}/end");
    cluster.post(&over, Caller::Driver(&near), &json!({})).await.expect(200);
    let offer = eventually("the driver is offered the booking when free", async || {
        cluster.ping(&near, end).await;
        let offers = cluster.get(cluster.any(), &format!("/v1/drivers/{near}/offers")).await;
        offers.json["offers"].get(0).cloned()
    })
    .await;
    assert_eq!(offer["booking_id"], booking);
}
