//! A driver whose ride ends near the pickup can accept the booking as next ride. Such a driver is
//! asked before an idle one who is farther away. The next ride can begin when the current one is
//! over, whichever node dies meanwhile. Otherwise another booking replaces it.

use crate::support::nodes::{Cluster, LONG_OFFERS};
use crate::support::people::Caller;
use serde_json::{Value, json};
use testkit::{LatLng, Response, SQUARE, eventually, north_of};

/// Drivers may accept a next ride when up to a minute is left. The booking waits for them longer
/// than these tests take.
const LONG_WAIT_FLAGS: &[&str] =
    &["--set=policy.next_within_ms=60000", LONG_OFFERS, "--set=policy.booking_ttl_ms=600000"];
/// Only a driver at the end of a ride may accept a next one, and has two seconds for it.
const SHORT_WAIT_FLAGS: &[&str] = &[
    "--set=policy.next_within_ms=1000",
    "--set=policy.next_patience_ms=2000",
    "--set=policy.stop_ms=0",
    "--set=policy.booking_ttl_ms=600000",
];
/// The nodes that lead the driver's partition, and the booking's.
const BUSY_DRIVERS_NODE: u64 = 1;
const BOOKING_NODE: u64 = 2;

/// Returns the place where the first ride ends and the second begins. It is 2 km north of the first
/// pickup.
fn end() -> LatLng {
    north_of(SQUARE, 2_000.0)
}

/// A booking that is offered to a driver with a rider aboard. An idle driver is farther away.
struct NextRideOffer {
    cluster: Cluster,
    busy: String,
    idle: String,
    trip: String,
    bob: String,
    booking: String,
    offer: Value,
}

/// Waits for an offer of a booking to a driver, who sends positions meanwhile.
async fn offered(cluster: &Cluster, driver: &str, at: LatLng, booking: &str) -> Value {
    eventually("the driver is offered the booking", async || {
        cluster.ping(driver, at).await;
        let offers = cluster.get(cluster.any(), &format!("/v1/drivers/{driver}/offers")).await;
        let offer = offers.json["offers"].get(0).cloned()?;
        (offer["booking_id"] == booking).then_some(offer)
    })
    .await
}

async fn cancel(cluster: &Cluster, rider: &str, booking: &str) {
    let body = json!({ "reason": "changed my mind" });
    let path = format!("/v1/bookings/{booking}/cancel");
    cluster.post(&path, Caller::Rider(rider), &body).await.expect(200);
}

async fn offer_next_ride(flags: &[&str]) -> NextRideOffer {
    let cluster = Cluster::start(3, flags).await;
    let ada = cluster.rider_at(3, "ada").await;
    let cal = cluster.rider_at(3, "cal").await;
    let bob = cluster.rider_at(BOOKING_NODE, "bob").await;
    let busy = cluster.free_driver_at(BUSY_DRIVERS_NODE, "dee", SQUARE).await;
    cluster.book(&ada, SQUARE).await;
    let trip = cluster.accept(&busy).await;
    cluster.step(&busy, &trip, &["arrive", "start"]).await;
    // This booking shows that the cells have the end of the ride. No other driver is there yet.
    let probe = cluster.book(&cal, end()).await;
    offered(&cluster, &busy, end(), &probe).await;
    cancel(&cluster, &cal, &probe).await;
    let idle = cluster.free_driver_at(3, "eve", north_of(end(), 1_000.0)).await;
    cluster.ping(&busy, end()).await;
    let booking = cluster.book(&bob, end()).await;
    let offer = offered(&cluster, &busy, end(), &booking).await;
    let others = cluster.get(cluster.any(), &format!("/v1/drivers/{idle}/offers")).await;
    assert_eq!(others.json["offers"], json!([]), "{}", others.text);
    NextRideOffer { cluster, busy, idle, trip, bob, booking, offer }
}

impl NextRideOffer {
    /// Accepts the offer, with a key of its own.
    async fn accept(&self) -> Response {
        let body = json!({ "offer_id": self.offer["offer_id"] });
        let request = self.cluster.request(self.cluster.any(), "POST /v1/trips/accept");
        request.driver(&self.busy).key("yes").json(&body).send().await
    }

    fn path(&self) -> String {
        format!("/v1/bookings/{}", self.booking)
    }

    /// Accepts the booking as next ride, and returns its trip. That cannot begin yet.
    async fn assigned(&self) -> String {
        // A response lacks the itinerary if that takes over 250 ms to read.
        let yes = eventually("the response has the itinerary", async || {
            Some(self.accept().await.expect(201)).filter(|yes| yes.json["itinerary"].is_object())
        })
        .await;
        let stops = yes.json["itinerary"]["stops"].as_array().unwrap().iter();
        let stops: Vec<Value> =
            stops.map(|stop| json!([stop["trip_id"], stop["action"]])).collect();
        let trip = yes.text("trip_id");
        assert_eq!(
            json!(stops),
            json!([[self.trip, "DROPOFF"], [trip, "PICKUP"], [trip, "DROPOFF"]])
        );
        let record =
            self.cluster.wait_for_field(&self.driver(), "next_booking_id", &*self.booking).await;
        assert_eq!(record["current_trip_id"], *self.trip, "{record}");
        let early = self
            .cluster
            .post(&format!("/v1/trips/{trip}/start"), Caller::Driver(&self.busy), &json!({}))
            .await;
        assert_eq!(early.expect(409).json["code"], "EARLIER_TRIP_OPEN");
        trip
    }

    fn driver(&self) -> String {
        format!("/v1/drivers/{}", self.busy)
    }

    /// Ends the current ride, and then completes the next one.
    async fn complete_both_rides(&self, trip: &str) {
        self.cluster.step(&self.busy, &self.trip, &["end"]).await;
        let record = self.cluster.wait_for_field(&self.driver(), "current_trip_id", trip).await;
        assert_eq!(record["next_booking_id"], Value::Null, "{record}");
        // A repeated accept gets the same trip.
        assert_eq!(self.accept().await.expect(201).json["trip_id"], trip);
        self.cluster.step(&self.busy, trip, &["arrive", "start", "end"]).await;
        self.cluster.wait_for_field(&self.path(), "status", "COMPLETED").await;
        self.cluster.wait_for_field(&self.driver(), "can_accept_bookings", true).await;
    }

    /// Another booking replaces this one, and goes to the idle driver. The busy one is free after
    /// the ride.
    async fn assert_rebooked(&self) {
        let cluster = &self.cluster;
        let idle = &self.idle;
        let left = cluster.wait_for_field(&self.path(), "status", "CANCELLED").await;
        let booking = left["replaced_by"].as_str().unwrap();
        let offer = offered(cluster, idle, north_of(end(), 1_000.0), booking).await;
        let body = json!({ "offer_id": offer["offer_id"] });
        let yes = cluster.post("/v1/trips/accept", Caller::Driver(idle), &body).await.expect(201);
        cluster.wait_for_field(&self.driver(), "next_booking_id", Value::Null).await;
        cluster.step(&self.busy, &self.trip, &["end"]).await;
        cluster.wait_for_field(&self.driver(), "can_accept_bookings", true).await;
        cluster.step(idle, &yes.text("trip_id"), &["arrive", "start", "end"]).await;
        cluster.wait_for_field(&format!("/v1/bookings/{booking}"), "status", "COMPLETED").await;
    }
}

#[tokio::test]
async fn a_next_ride_survives_the_death_of_the_bookings_node_during_the_current_ride() {
    let mut setup = offer_next_ride(LONG_WAIT_FLAGS).await;
    let trip = setup.assigned().await;
    setup.cluster.kill(BOOKING_NODE);
    setup.complete_both_rides(&trip).await;
}

#[tokio::test]
async fn a_next_ride_survives_the_death_of_the_drivers_node_during_the_current_ride() {
    let mut setup = offer_next_ride(LONG_WAIT_FLAGS).await;
    let trip = setup.assigned().await;
    setup.cluster.kill(BUSY_DRIVERS_NODE);
    setup.complete_both_rides(&trip).await;
}

#[tokio::test]
async fn a_rider_who_cancels_frees_the_driver_of_the_next_ride_and_the_phone_is_told() {
    let setup = offer_next_ride(LONG_WAIT_FLAGS).await;
    // An offer waits only 250 ms for its itinerary. Each new socket gets the offer again.
    let (mut phone, shown) = eventually("the offer has the itinerary", async || {
        let mut phone = setup.cluster.phone(3, &setup.busy).await;
        let shown = phone.wait_for("offer").await;
        assert_eq!(shown["offer_id"], setup.offer["offer_id"]);
        shown["itinerary"].is_object().then_some((phone, shown))
    })
    .await;
    assert_eq!(shown["itinerary"]["stops"].as_array().map(Vec::len), Some(3), "{shown}");
    let trip = setup.assigned().await;
    cancel(&setup.cluster, &setup.bob, &setup.booking).await;
    while phone.wait_for("trip").await["status"] != "CANCELLED" {}
    let left = phone.wait_for("itinerary").await;
    assert_eq!(
        (&left["stops"][0]["trip_id"], &left["stops"][1]),
        (&json!(setup.trip), &Value::Null),
        "without {trip}"
    );
    setup.cluster.wait_for_field(&setup.driver(), "next_booking_id", Value::Null).await;
    setup.cluster.step(&setup.busy, &setup.trip, &["end"]).await;
    setup.cluster.wait_for_field(&setup.driver(), "can_accept_bookings", true).await;
}

#[tokio::test]
async fn a_booking_whose_driver_is_late_searches_again() {
    let setup = offer_next_ride(SHORT_WAIT_FLAGS).await;
    setup.accept().await.expect(201);
    setup.assert_rebooked().await;
}

#[tokio::test]
async fn a_driver_may_give_up_a_next_ride_and_the_booking_searches_again() {
    let setup = offer_next_ride(LONG_WAIT_FLAGS).await;
    let path = format!("/v1/trips/{}/cancel", setup.assigned().await);
    setup.cluster.post(&path, Caller::Driver(&setup.busy), &json!({})).await.expect(200);
    setup.assert_rebooked().await;
}

#[tokio::test]
async fn a_driver_who_loses_the_verification_completes_the_current_ride_only() {
    let setup = offer_next_ride(LONG_WAIT_FLAGS).await;
    setup.assigned().await;
    let NextRideOffer { cluster, busy, trip, .. } = &setup;
    let unverify = cluster.request(cluster.any(), &format!("DELETE {}/kyc", setup.driver()));
    unverify.send().await.expect(200);
    cluster.wait_for_field(&setup.driver(), "next_booking_id", Value::Null).await;
    cluster.step(busy, trip, &["end"]).await;
    cluster.wait_for_field(&setup.driver(), "status", "offline").await;
}
