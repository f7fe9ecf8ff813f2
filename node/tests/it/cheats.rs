//! The fares of rides whose driver lies, and of honest rides with untidy positions. The node's
//! clock is set forward, so that a ride of minutes takes none.

use crate::support::{ClockAhead, TestNode, solo_with_clock};
use proto::record::pricing::fare::Tariff;
use proto::units::METRES_PER_DEGREE;
use serde_json::{Value, json};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use testkit::{Ride, booking_body, merged, place, until};

/// The pickup. The destination is 2,224 m north of it.
const PICKUP: (f64, f64) = (40.7501, -73.98);
const RIDE_M: f64 = 2_224.0;

/// A node with a ride that its driver has accepted.
struct Scenario {
    node: TestNode,
    clock: Arc<ClockAhead>,
    ride: Ride,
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

impl Scenario {
    /// The driver accepts so many metres south of the pickup.
    async fn accepted(away_m: f64) -> Self {
        Self::booked(away_m, json!({}), json!({})).await
    }

    /// The same with changes to the policy, and further fields of the booking.
    async fn booked(away_m: f64, set: Value, fields: Value) -> Self {
        let (node, clock) = solo_with_clock("").await;
        if set != json!({}) {
            let change = json!({ "version": 0, "set": set });
            node.patch("/v1/policy", &change).await.expect(200);
        }
        let has_account = fields["payment_method"] == "ACCOUNT";
        let ada =
            node.register_rider("ada", json!({ "account": has_account })).await.text("rider_id");
        let dee = node.free_driver("dee", (PICKUP.0 - away_m / METRES_PER_DEGREE, PICKUP.1)).await;
        let way =
            json!({ "pickup": place(PICKUP), "destination": place((PICKUP.0 + 0.02, PICKUP.1)) });
        let ride = node.ride(&ada, &dee, &merged(way, fields)).await;
        Self { node, clock, ride, began_ms: 0 }
    }

    async fn started() -> Self {
        Self::accepted(0.0).await.start().await
    }

    async fn start(self) -> Self {
        self.ride.step(&["start"]).await;
        // Entries within one millisecond put the log's time ahead of the clock, and a position from
        // before the start does not count.
        let trip = self.ride.read().await;
        let start = trip["transitions"].as_array().unwrap().last().unwrap();
        Self { began_ms: start["at_ms"].as_u64().unwrap(), ..self }
    }

    /// Drives the straight way to the destination in five minutes.
    async fn drive(&self) {
        self.clock.pass(300);
        self.upload(&line((0, 0.0, 0.0), (300, RIDE_M, 0.0))).await;
    }

    /// Sends a live position so many metres south of the pickup.
    async fn send_position(&self, away_m: f64) {
        self.node.ping(&self.ride.driver, (PICKUP.0 - away_m / METRES_PER_DEGREE, PICKUP.1)).await;
    }

    /// Returns why the driver cannot end the ride like this.
    async fn refused_end(&self, body: Value) -> String {
        self.ride.by_driver("end").json(&body).send().await.expect(400).text("detail")
    }

    async fn upload(&self, way: &[Fix]) {
        let location = |&(s, north_m, east_m): &Fix| {
            let east = east_m / METRES_PER_DEGREE / PICKUP.0.to_radians().cos();
            let at_ms = self.began_ms + 1_000 * u64::from(s);
            let lat = PICKUP.0 + north_m / METRES_PER_DEGREE;
            json!({ "lat": lat, "lng": PICKUP.1 + east, "recorded_at_ms": at_ms })
        };
        for part in way.chunks(100) {
            let locations: Vec<Value> = part.iter().map(location).collect();
            let body = json!({ "locations": locations });
            self.ride.by_driver("location").json(&body).send().await.ok();
        }
    }

    /// Ends the ride. Returns the trip.
    async fn end(self, body: Value) -> Value {
        let trip = self.ride.by_driver("end").json(&body).send().await.ok();
        self.node.stop().await;
        trip
    }
}

fn billed_m(trip: &Value) -> f64 {
    trip["trip_summary"]["distance_km"].as_f64().unwrap() * 1_000.0
}

/// Returns how far the top speed gets in the duration of a trip, in metres.
fn distance_at_top_speed_m(trip: &Value) -> f64 {
    (trip["trip_summary"]["duration_sec"].as_f64().unwrap() + 1.0) * 150.0 / 3.6
}

#[tokio::test]
async fn a_way_whose_times_have_not_come_yet_is_cut_to_the_top_speed() {
    let scene = Scenario::started().await;
    scene.upload(&line((0, 0.0, 0.0), (55, 2_200.0, 0.0))).await;
    let trip = scene.end(json!({})).await;
    assert!(billed_m(&trip) <= distance_at_top_speed_m(&trip), "{trip}");
    assert_eq!(trip["trip_summary"]["review_reason"], "UNPROVEN");
}

#[tokio::test]
async fn a_detour_through_a_tunnel_is_billed_as_driven() {
    let scene = Scenario::started().await;
    scene.clock.pass(600);
    // The tunnel is the second half of the way to the turn.
    scene.upload(&line((0, 0.0, 0.0), (150, RIDE_M / 4.0, 750.0))).await;
    scene.upload(&line((300, RIDE_M / 2.0, 1_500.0), (600, RIDE_M, 0.0))).await;
    let trip = scene.end(json!({})).await;
    // Its straight line is 933 of the 3,734 m, and the road is estimated at 1.3 times that.
    assert!((billed_m(&trip) - 4_014.0).abs() < 30.0, "{trip}");
    let summary = &trip["trip_summary"];
    assert!(summary["distance_by"] == "trail" && summary["for_review"] == false, "{summary}");
}

#[tokio::test]
async fn a_late_start_counts_from_its_press_but_only_within_a_silence() {
    for (has_sent_position, age_ms) in [(false, 250_000), (true, 250_000), (false, u64::MAX)] {
        let scene = Scenario::accepted(0.0).await;
        scene.clock.pass(300);
        let seen_ms = proto::units::Clock::wall(&*scene.clock).0;
        if has_sent_position {
            scene.send_position(0.0).await;
        }
        let start =
            |age: &str| scene.ride.by_driver("start").key("start").header("x-step-age-ms", age);
        start("-1").send().await.refused(400, "X-Step-Age-Ms");
        let trip = start(&age_ms.to_string()).send().await.ok();
        assert_eq!(start("260000").send().await.ok(), trip, "a retry has another age");

        let time =
            |step: usize, field: &str| trip["transitions"][step][field].as_u64().unwrap_or(0);
        let counts_from_ms = time(1, "at_ms") - time(1, "age_ms");
        match (has_sent_position, age_ms) {
            (true, _) => assert!(counts_from_ms >= seen_ms, "{trip}"),
            (false, u64::MAX) => {
                assert!((time(0, "at_ms")..seen_ms).contains(&counts_from_ms), "{trip}")
            }
            (false, _) => assert_eq!(time(1, "age_ms"), age_ms),
        }
        scene.node.stop().await;
    }
}

#[tokio::test]
async fn a_ride_whose_phone_dies_costs_its_quote() {
    let scene = Scenario::started().await;
    scene.clock.pass(30);
    scene.upload(&line((0, 0.0, 0.0), (30, 200.0, 0.0))).await;
    scene.clock.pass(2 * 3_600);
    let trip = scene.end(json!({})).await;
    assert_eq!(trip["fare"]["total_minor"], trip["estimated_fare_minor"], "{trip}");
    let summary = &trip["trip_summary"];
    assert_eq!([&summary["distance_by"], &summary["review_reason"]], ["quote", "UNPROVEN"]);
    assert_eq!(summary["assumed_m"], trip["estimated_distance_m"].as_u64().unwrap() - 200);
}

#[tokio::test]
async fn a_pause_of_a_silent_phone_is_cut_as_driving_time_is() {
    let scene = Scenario::started().await;
    scene.ride.step(&["pause"]).await;
    scene.clock.pass(11 * 60);
    let trip = scene.end(json!({})).await;
    let paused_s = trip["trip_summary"]["paused_sec"].as_u64().unwrap();
    assert!(paused_s <= trip["estimated_duration_sec"].as_u64().unwrap(), "{trip}");
}

#[tokio::test]
async fn a_rider_pays_for_a_late_cancellation_only_if_the_car_is_there() {
    for (away_m, pays) in [(0.0, true), (700.0, false)] {
        let scene = Scenario::accepted(away_m).await;
        scene.ride.step(&["arrive"]).await;
        scene.clock.pass(600);
        scene.send_position(away_m).await;
        let path = format!("/v1/policies/cancellation-fee?trip_id={}", scene.ride.trip);
        let told = scene.node.as_rider(&scene.ride.rider).get(&path).await.json;
        let trip = scene.ride.by_rider("cancel").send().await.ok();
        let fee_minor = trip["cancellation_fee_minor"].as_u64().unwrap_or(0);
        assert_eq!((fee_minor > 0, &told["fee_minor"]), (pays, &json!(fee_minor)), "{told} {trip}");
        scene.node.stop().await;
    }
}

#[tokio::test]
async fn a_driver_cannot_call_the_rider_long_after_the_ride() {
    let (node, clock) = solo_with_clock("").await;
    let ada = node.rider("ada").await;
    let phone = json!({ "phone": "+12025550100" });
    node.patch(&format!("/v1/riders/{ada}"), &phone).await.expect(200);
    let dee = node.free_driver("dee", PICKUP).await;
    let trip = node.ride(&ada, &dee, &booking_body(PICKUP)).await.trip;
    node.step(&dee, &trip, &["start", "end"]).await;
    let (path, by_dee) = (format!("/v1/trips/{trip}"), node.as_driver(&dee));
    let shown = async || by_dee.get(&path).await.json["rider"].clone();
    assert_eq!(shown().await["phone"], "+12025550100");
    clock.wall_by_ms.store(31 * 60_000, Ordering::Relaxed);
    let later = shown().await;
    assert_eq!((&later["name"], &later["phone"]), (&json!("ada"), &Value::Null));
    node.stop().await;
}

fn extras() -> Value {
    json!({ "extras": [{ "name": "Toll", "max_minor": 400 }, { "name": "Ferry", "max_minor": 9_000 }] })
}

fn extra(name: &str, amount_minor: u32) -> Value {
    json!({ "name": name, "amount_minor": amount_minor })
}

#[tokio::test]
async fn an_agreed_price_of_a_ride_that_took_no_time_keeps_its_additions_and_is_marked() {
    let fields = json!({ "agreed_minor": 2_500, "tip_minor": 200 });
    let with_toll = json!({ "extras": [extra("Toll", 310)] });
    let scene = Scenario::booked(0.0, extras(), fields).await.start().await;
    let trip = scene.end(with_toll.clone()).await;
    assert_eq!(trip["fare"]["total_minor"], 2_500 + 310 + 200, "{trip}");
    assert_eq!(trip["extras"], with_toll["extras"]);
    assert_eq!(trip["trip_summary"]["review_reason"], "UNPROVEN");
}

#[tokio::test]
async fn extras_are_those_of_the_policy_and_large_ones_mark_the_ride() {
    let scene = Scenario::booked(0.0, extras(), json!({})).await.start().await;
    scene.drive().await;
    let allowed = scene.node.read(&format!("/v1/trips/{}/extras", scene.ride.trip)).await;
    assert_eq!(allowed, extras());
    for (wrong, says) in [
        (vec![extra("Snacks", 1)], "once: Toll, Ferry"),
        (vec![extra("Toll", 400), extra("Toll", 400)], "once: Toll, Ferry"),
        (vec![extra("Toll", 401)], "Toll: must be 0 to 400"),
    ] {
        let detail = scene.refused_end(json!({ "extras": wrong })).await;
        assert!(detail.contains(says), "{detail}");
    }
    let trip = scene.end(json!({ "extras": [extra("Ferry", 9_000)] })).await;
    assert_eq!(trip["trip_summary"]["review_reason"], "ABOVE_QUOTE", "{trip}");
}

#[tokio::test]
async fn a_high_taximeter_reading_is_marked_and_only_a_typing_error_is_refused() {
    let set = json!({ "tariff": Tariff { taximeter: true, ..samples::quote().tariff } });
    let scene = Scenario::booked(0.0, set, json!({})).await.start().await;
    scene.drive().await;
    let detail = scene.refused_end(json!({ "meter_minor": 39_000 })).await;
    assert!(detail.starts_with("meter_minor: must be 0 to "), "{detail}");
    let trip = scene.end(json!({ "meter_minor": 3_900 })).await;
    assert_eq!(trip["fare"]["total_minor"], 3_900, "{trip}");
    assert_eq!(trip["trip_summary"]["review_reason"], "ABOVE_QUOTE");
}

#[tokio::test]
async fn a_rider_pays_for_half_an_hour_of_waiting_at_most_and_only_if_the_car_is_there() {
    // The first five minutes are free, and each further one costs 30.
    for (away_m, waited_s, minutes) in
        [(0.0, 240, 0), (0.0, 900, 10), (0.0, 3_000, 30), (700.0, 900, 0)]
    {
        let scene = Scenario::accepted(away_m).await;
        scene.ride.step(&["arrive"]).await;
        scene.clock.pass(waited_s);
        scene.send_position(away_m).await;
        let scene = scene.start().await;
        scene.drive().await;
        let trip = scene.end(json!({})).await;
        let waiting_minor = trip["fare"]["waiting_minor"].as_u64().unwrap();
        assert_eq!(waiting_minor / 30, minutes, "{away_m} m away for {waited_s} s: {trip}");
    }
}

#[tokio::test]
async fn a_marked_ride_on_account_is_invoiced_and_pays_its_driver() {
    let on_account = json!({ "payment_method": "ACCOUNT" });
    let scene = Scenario::booked(0.0, json!({}), on_account).await.start().await;
    let (node, dee) = (&scene.node, &scene.ride.driver);
    let trip = scene.ride.by_driver("end").send().await.ok();
    assert_eq!(trip["trip_summary"]["review_reason"], "UNPROVEN");
    assert_eq!(
        (&trip["payment_method"], &trip["payment_status"]),
        (&json!("ACCOUNT"), &json!("PAID"))
    );
    let earned =
        node.read(&format!("/v1/trips/{}/receipt", scene.ride.trip)).await["driver_minor"].clone();
    let path = format!("/v1/drivers/{dee}");
    until("the driver has the earnings", async || {
        node.read(&path).await["balances"][0]["balance_minor"] == earned
    })
    .await;
    let books = node.complete("GET /v1/books", &Value::Null).await;
    let sums = books["partitions"]
        .as_array()
        .unwrap()
        .iter()
        .flat_map(|it| it["sums"].as_array().unwrap());
    let invoiced: Vec<&Value> =
        sums.filter(|it| it["account"] == "invoiced").map(|it| &it["sum_minor"]).collect();
    assert_eq!(invoiced, [&trip["fare"]["total_minor"]], "{books}");
    scene.node.stop().await;
}
