//! The fares of rides whose driver lies, and of honest rides with untidy positions. The node's clock
//! is set forward, so that a ride of minutes takes none.

use crate::backup::{accepted, steps};
use crate::support::{ClockAhead, driver, insist, rider, solo_by, until};
use node::Node;
use proto::units::Clock;
use serde_json::{Value, json};
use std::sync::Arc;
use std::sync::atomic::Ordering;

/// The pickup. The destination is 2,224 m north of it.
const HERE: (f64, f64) = (40.7501, -73.98);
const RIDE_M: f64 = 2_224.0;
const DEGREE_M: f64 = 111_195.0;

/// A ride that its driver has accepted.
struct Ride {
    node: Node,
    clock: Arc<ClockAhead>,
    ada: String,
    dee: String,
    trip: String,
    began_ms: u64,
}

/// A position: seconds after the start, and metres north and east of the pickup.
type Fix = (u32, f64, f64);

/// Returns a position every five seconds, on the straight way from one to the other.
fn line(from: Fix, to: Fix) -> Vec<Fix> {
    let at = |s: u32| {
        let part = f64::from(s - from.0) / f64::from(to.0 - from.0);
        (s, from.1 + (to.1 - from.1) * part, from.2 + (to.2 - from.2) * part)
    };
    (from.0..=to.0).step_by(5).map(at).collect()
}

impl Ride {
    /// The driver accepts so many metres south of the pickup.
    async fn accepted(away_m: f64) -> Self {
        let clock = Arc::new(ClockAhead::default());
        let node = solo_by(Arc::clone(&clock) as Arc<dyn Clock>).await;
        let ada = rider(node.http(), "ada").await;
        let dee = driver(node.http(), "dee", HERE.0 - away_m / DEGREE_M, HERE.1).await;
        let trip = accepted(node.http(), &ada, &dee).await;
        Self { node, clock, ada, dee, trip, began_ms: 0 }
    }

    async fn started() -> Self {
        let ride = Self::accepted(0.0).await;
        ride.step("start").await;
        Self { began_ms: ride.clock.wall().0, ..ride }
    }

    async fn step(&self, step: &str) {
        steps(self.node.http(), &self.dee, &self.trip, &[step]).await;
    }

    fn pass(&self, seconds: u64) {
        self.clock.wall_by_ms.fetch_add(seconds * 1_000, Ordering::Relaxed);
    }

    async fn post(&self, what: &str, by: (&str, &str), body: Value) -> Value {
        let path = format!("/v1/trips/{}/{what}", self.trip);
        let (status, response) = insist(self.node.http(), "POST", &path, &[by], body).await;
        assert!(status < 300, "{what}: {response}");
        response
    }

    async fn upload(&self, way: &[Fix]) {
        let location = |&(s, north_m, east_m): &Fix| {
            let east = east_m / DEGREE_M / HERE.0.to_radians().cos();
            let at_ms = self.began_ms + 1_000 * u64::from(s);
            json!({ "lat": HERE.0 + north_m / DEGREE_M, "lng": HERE.1 + east, "recorded_at_ms": at_ms })
        };
        for part in way.chunks(100) {
            let locations: Vec<Value> = part.iter().map(location).collect();
            self.post("location", ("x-driver-id", &self.dee), json!({ "locations": locations }))
                .await;
        }
    }

    /// Ends the ride. Returns the trip.
    async fn end(self, body: Value) -> Value {
        let trip = self.post("end", ("x-driver-id", &self.dee), body).await;
        self.node.stop().await;
        trip
    }

    /// Lets time pass, uploads a way, and ends the ride. Returns the billed metres and the doubt.
    async fn billed(seconds: u64, way: &[Fix]) -> (f64, Value) {
        let ride = Self::started().await;
        ride.pass(seconds);
        ride.upload(way).await;
        let trip = ride.end(json!({})).await;
        (billed_m(&trip), trip["trip_summary"]["doubt"].clone())
    }
}

fn billed_m(trip: &Value) -> f64 {
    trip["trip_summary"]["distance_km"].as_f64().unwrap() * 1_000.0
}

/// Returns how far the top speed gets in the duration of a trip, in metres.
fn reach_m(trip: &Value) -> f64 {
    (trip["trip_summary"]["duration_sec"].as_f64().unwrap() + 1.0) * 150.0 / 3.6
}

#[tokio::test]
async fn a_ride_that_did_not_happen_costs_what_its_time_allows() {
    let trip = Ride::started().await.end(json!({})).await;
    assert!(billed_m(&trip) <= reach_m(&trip), "{trip}");
    assert_eq!(trip["trip_summary"]["for_review"], true);

    // The car has not moved, and the driver says so.
    let ride = Ride::started().await;
    ride.pass(180);
    let trip =
        ride.end(json!({ "dropoff": { "lat": HERE.0, "lng": HERE.1 }, "odometer_km": 0 })).await;
    assert_eq!((billed_m(&trip), &trip["trip_summary"]["doubt"]), (0.0, &json!("TOO_SHORT")));
}

#[tokio::test]
async fn an_invented_way_is_cut_to_the_top_speed_and_held() {
    // 217 km/h for a minute.
    let ride = Ride::started().await;
    ride.pass(60);
    ride.upload(&line((0, 0.0, 0.0), (60, 3_620.0, 0.0))).await;
    let trip = ride.end(json!({})).await;
    assert!(billed_m(&trip) <= reach_m(&trip), "{trip}");
    assert_eq!(trip["trip_summary"]["for_review"], true, "{trip}");

    // A way whose times have not come yet.
    let ride = Ride::started().await;
    ride.upload(&line((0, 0.0, 0.0), (55, 2_200.0, 0.0))).await;
    let trip = ride.end(json!({})).await;
    assert!(billed_m(&trip) <= reach_m(&trip), "{trip}");
    assert_eq!(trip["trip_summary"]["doubt"], "TOO_FAST");
}

#[tokio::test]
async fn an_uploaded_way_must_begin_at_the_pickup() {
    let elsewhere = line((0, 90_000.0, 0.0), (300, 90_000.0 + RIDE_M, 0.0));
    assert_eq!(Ride::billed(300, &elsewhere).await.1, "STARTED_AWAY");
}

#[tokio::test]
async fn a_tunnel_and_a_detour_are_billed_as_driven() {
    let near = |(billed_m, doubt): (f64, Value), driven_m: f64| {
        assert!((billed_m - driven_m).abs() < 30.0, "{billed_m} m for {driven_m} m");
        doubt
    };
    let before = line((0, 0.0, 0.0), (60, 400.0, 0.0));
    let tunnel = [before, line((240, 1_800.0, 0.0), (300, RIDE_M, 0.0))].concat();
    assert_eq!(near(Ride::billed(300, &tunnel).await, RIDE_M), Value::Null);

    let around = |east_m| {
        let turn = (300, RIDE_M / 2.0, east_m);
        [line((0, 0.0, 0.0), turn), line(turn, (600, RIDE_M, 0.0))].concat()
    };
    assert_eq!(near(Ride::billed(600, &around(1_500.0)).await, 3_734.0), Value::Null);
    // A closed bridge is billed as well, but staff look at the ride.
    assert_eq!(near(Ride::billed(600, &around(3_500.0)).await, 7_345.0), "TOO_LONG");
}

#[tokio::test]
async fn a_ride_whose_phone_dies_costs_its_quote() {
    let ride = Ride::started().await;
    ride.pass(30);
    ride.upload(&line((0, 0.0, 0.0), (30, 200.0, 0.0))).await;
    ride.pass(2 * 3_600);
    let trip = ride.end(json!({})).await;
    assert_eq!(trip["fare"]["total_minor"], trip["estimated_fare_minor"], "{trip}");
    assert_eq!(trip["trip_summary"]["doubt"], "UNMEASURED");
}

#[tokio::test]
async fn a_pause_of_a_silent_phone_is_cut_as_driving_time_is() {
    let ride = Ride::started().await;
    ride.step("pause").await;
    ride.pass(11 * 60);
    let trip = ride.end(json!({})).await;
    let paused_s = trip["trip_summary"]["paused_sec"].as_u64().unwrap();
    assert!(paused_s <= trip["estimated_duration_sec"].as_u64().unwrap(), "{trip}");
}

#[tokio::test]
async fn a_rider_pays_for_a_late_cancellation_only_if_the_car_is_there() {
    for (away_m, pays) in [(0.0, true), (700.0, false)] {
        let ride = Ride::accepted(away_m).await;
        ride.step("arrive").await;
        ride.pass(600);
        let at = ride.node.http();
        let place = json!({ "lat": HERE.0 - away_m / DEGREE_M, "lng": HERE.1 });
        let path = format!("/v1/drivers/{}/location", ride.dee);
        until("a position is applied", || async {
            let mut ping = place.clone();
            ping["ts"] = ride.clock.wall().0.into();
            insist(at, "POST", &path, &[], ping).await.1["applied"] == 1
        })
        .await;
        let by_ada = ("x-user-id", ride.ada.as_str());
        let path = format!("/v1/policies/cancellation-fee?trip_id={}", ride.trip);
        let (_, told) = insist(at, "GET", &path, &[by_ada], Value::Null).await;
        let trip = ride.post("cancel", by_ada, json!({})).await;
        let fee_minor = trip["cancellation_fee_minor"].as_u64().unwrap_or(0);
        assert_eq!((fee_minor > 0, &told["fee_minor"]), (pays, &json!(fee_minor)), "{told} {trip}");
        ride.node.stop().await;
    }
}

#[tokio::test]
async fn a_driver_cannot_call_the_rider_long_after_the_ride() {
    let clock = Arc::new(ClockAhead::default());
    let node = solo_by(Arc::clone(&clock) as Arc<dyn Clock>).await;
    let at = node.http();
    let ada = rider(at, "ada").await;
    let phone = json!({ "phone": "+12025550100" });
    assert_eq!(insist(at, "PATCH", &format!("/v1/riders/{ada}"), &[], phone).await.0, 200);
    let dee = driver(at, "dee", HERE.0, HERE.1).await;
    let trip = accepted(at, &ada, &dee).await;
    steps(at, &dee, &trip, &["start", "end"]).await;
    let (path, by_dee) = (format!("/v1/trips/{trip}"), [("x-driver-id", dee.as_str())]);
    let shown = async || insist(at, "GET", &path, &by_dee, Value::Null).await.1["rider"].clone();
    assert_eq!(shown().await["phone"], "+12025550100");
    clock.wall_by_ms.store(31 * 60_000, Ordering::Relaxed);
    let later = shown().await;
    assert_eq!((&later["name"], &later["phone"]), (&json!("ada"), &Value::Null));
    node.stop().await;
}
