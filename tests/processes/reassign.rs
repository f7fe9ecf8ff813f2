//! A booking changes to a better driver before the pickup, even if the node that decides dies. A
//! driver who has arrived keeps the booking. A booking can also change to a later driver, if only
//! its first one can reach another rider.

use crate::support::follower::Follower;
use crate::support::nodes::{Cluster, LONG_OFFERS};
use crate::support::people::Caller;
use serde_json::{Value, json};
use testkit::{SQUARE, eventually, north_of};

/// Changes are allowed, and the search for a better driver begins soon.
const FLAGS: &[&str] = &[
    LONG_OFFERS,
    "--set=policy.reassign_max=2",
    "--set=policy.reassign_within_ms=600000",
    "--set=policy.reassign_rest_ms=500",
    "--set=policy.reassign_every_ms=300",
    "--set=policy.reassign_left_ms=20000",
];
/// The node that leads the booking's partition.
const BOOKING_NODE: u64 = 2;
/// Distance of the first driver from the pickup, in metres. It is four minutes of driving.
const FAR_M: f64 = 1_200.0;

/// A booking with a driver who is far away. A driver next to the pickup has an offer of it.
struct ReassignOffer {
    cluster: Cluster,
    rider: String,
    booking: String,
    far: String,
    trip: String,
    near: String,
    offer: Value,
}

async fn offer_to_better_driver() -> ReassignOffer {
    let cluster = Cluster::start(3, FLAGS).await;
    let rider = cluster.rider_at(BOOKING_NODE, "ada").await;
    let far = cluster.free_driver_at(1, "dee", north_of(SQUARE, FAR_M)).await;
    let booking = cluster.book(&rider, SQUARE).await;
    let trip = cluster.accept(&far).await;
    cluster.wait_for_field(&format!("/v1/drivers/{far}"), "current_trip_id", &*trip).await;
    let near = cluster.free_driver_at(3, "eve", SQUARE).await;
    let offer = cluster.wait_for_offer(&near).await;
    assert_eq!(offer["booking_id"], booking, "{offer}");
    let kept = cluster.get(cluster.any(), &format!("/v1/bookings/{booking}")).await.expect(200);
    assert_eq!((&kept.json["status"], &kept.json["driver_id"]), (&json!("ASSIGNED"), &json!(far)));
    ReassignOffer { cluster, rider, booking, far, trip, near, offer }
}

impl ReassignOffer {
    async fn accept(&self) -> testkit::Response {
        let body = json!({ "offer_id": self.offer["offer_id"] });
        self.cluster.post("/v1/trips/accept", Caller::Driver(&self.near), &body).await
    }

    /// Checks that the booking has the near driver and this trip, that the far driver is free, and
    /// that the ride can be completed.
    async fn assert_reassigned_to(self, trip: &str) {
        let Self { cluster, rider, booking, far, trip: left, near, .. } = self;
        let path = format!("/v1/bookings/{booking}");
        let now = cluster.wait_for_field(&path, "driver_id", &*near).await;
        assert_eq!((&now["status"], &now["trip_id"]), (&json!("ASSIGNED"), &json!(trip)));
        let active = cluster.request(cluster.any(), "GET /v1/trips/active").rider(&rider);
        assert_eq!(active.send().await.expect(200).text("trip_id"), trip);

        let left = cluster.get(cluster.any(), &format!("/v1/trips/{left}")).await.expect(200).json;
        assert_eq!(left["status"], "CANCELLED", "{left}");
        let last = left["transitions"].as_array().unwrap().last().unwrap();
        assert_eq!((&last["by"], &last["reason"]), (&json!("SYSTEM"), &json!("REASSIGNED")));
        assert_eq!(left["cancellation_fee_minor"], 0, "the change costs nothing");
        let freed = format!("/v1/drivers/{far}");
        let freed = cluster.wait_for_field(&freed, "can_accept_bookings", true).await;
        assert_eq!(freed["current_trip_id"], Value::Null);

        cluster.step(&near, trip, &["arrive", "start", "end"]).await;
        cluster.wait_for_field(&path, "status", "COMPLETED").await;
        cluster.wait_for_field(&format!("/v1/drivers/{near}"), "can_accept_bookings", true).await;
    }
}

#[tokio::test]
async fn a_booking_changes_to_a_nearer_driver_and_both_phones_are_told() {
    let offered = offer_to_better_driver().await;
    let mut phone = offered.cluster.phone(1, &offered.far).await;
    let mut stream = Follower::open(&offered.cluster, 3, &offered.booking, None).await;
    stream.until("booking SNAPSHOT").await;
    let trip = offered.accept().await.expect(201).text("trip_id");
    let told = stream.until("booking REASSIGNED").await;
    assert_eq!(
        (&told.data["driver_id"], &told.data["trip_id"]),
        (&json!(offered.near), &json!(trip)),
        "{told:?}"
    );
    stream.until("trip DRIVER_ASSIGNED").await;
    let explanations = stream.summaries();
    let cancelled_in_time = |(_, what): &(String, String)| what.ends_with("CANCELLED");
    assert!(!explanations.iter().any(cancelled_in_time), "the ride continues: {explanations:?}");
    let told = loop {
        let told = phone.wait_for("trip").await;
        if told["status"] == "CANCELLED" {
            break told;
        }
    };
    assert_eq!(
        (&told["trip_id"], &told["by"], &told["reason"]),
        (&json!(offered.trip), &json!("SYSTEM"), &json!("REASSIGNED"))
    );
    // The booking keeps this trip until the ride is completed.
    offered.assert_reassigned_to(&trip).await;
}

#[tokio::test]
async fn the_change_is_made_though_its_node_dies_before_it_has_decided() {
    let mut offered = offer_to_better_driver().await;
    offered.cluster.kill(BOOKING_NODE);
    let trip = offered.accept().await.expect(201).text("trip_id");
    offered.assert_reassigned_to(&trip).await;
}

#[tokio::test]
async fn the_change_is_finished_though_its_node_dies_when_it_has_decided() {
    let mut offered = offer_to_better_driver().await;
    let trip = offered.accept().await.expect(201).text("trip_id");
    offered.cluster.kill(BOOKING_NODE);
    offered.assert_reassigned_to(&trip).await;
}

#[tokio::test]
async fn a_driver_who_has_arrived_keeps_the_rider() {
    let offered = offer_to_better_driver().await;
    offered.cluster.step(&offered.far, &offered.trip, &["arrive"]).await;
    // The offer is either withdrawn at once, or the accept is refused.
    let refused = offered.accept().await;
    assert!([409, 410].contains(&refused.status), "{}", refused.text);
    let ReassignOffer { cluster, booking, far, trip, near, .. } = offered;
    let path = format!("/v1/bookings/{booking}");
    let kept = cluster.get(cluster.any(), &path).await.expect(200).json;
    assert_eq!((&kept["driver_id"], &kept["trip_id"]), (&json!(far), &json!(trip)));
    cluster.step(&far, &trip, &["start", "end"]).await;
    cluster.wait_for_field(&path, "status", "COMPLETED").await;
    for driver in [far, near] {
        let path = format!("/v1/drivers/{driver}");
        eventually("the driver is free", async || {
            let found = cluster.get(cluster.any(), &path).await;
            (found.status == 200 && found.json["can_accept_bookings"] == true).then_some(())
        })
        .await;
    }
}
