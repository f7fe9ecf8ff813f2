//! The way of a trip. Its positions come late, twice and out of order, to any node, also when one
//! dies on the way. The tests also check the fare, and what happens when the driver cancels.

use crate::support::nodes::Cluster;
use crate::support::people::Caller;
use serde_json::{Value, json};
use std::time::Duration;
use testkit::{LatLng, Ride, SQUARE, eventually, north_of, now_ms};

/// Number of positions on the whole way.
const POINTS: u32 = 120;
/// Distance from one position to the next, in metres.
const STEP_M: f64 = 15.0;
/// What may be missing of a way that only live positions show, in metres. Nodes request them every
/// two seconds, so the first ones are missing.
const MISSING_M: f64 = 100.0;

/// Returns positions on the way north, one second apart. The last is recorded at `last_ms`.
fn northward_points(from: LatLng, last_ms: u64) -> Vec<Value> {
    let position = |n: u32| {
        let (lat, lng) = north_of(from, f64::from(n) * STEP_M);
        let recorded_at_ms = last_ms - 1_000 * u64::from(POINTS - 1 - n);
        json!({ "lat": lat, "lng": lng, "accuracy_m": 5, "recorded_at_ms": recorded_at_ms })
    };
    (0..POINTS).map(position).collect()
}

async fn sends(cluster: &Cluster, driver: &str, trip: &str, part: &[Value]) -> Value {
    let request = cluster.request(cluster.any(), &format!("POST /v1/trips/{trip}/location"));
    let request =
        request.driver(driver).key("a trail needs none").json(&json!({ "locations": part }));
    request.send().await.expect(202).json
}

#[tokio::test]
async fn a_trip_is_as_long_as_its_way_however_the_positions_come() {
    let tariff = "--set=policy.tariff={ base_minor=100, per_distance_minor=1000, per_minute_minor=0, \
                  per_paused_minute_minor=0, minimum_minor=0, tax_bp=0, platform_bp=2000 }";
    // The test does not wait for the minute that this way takes.
    let flags = [tariff, "--set=policy.top_speed_kmh=0"];
    let mut cluster = Cluster::start(3, &flags).await;
    let dead = 2;
    let Ride { driver, rider, trip, .. } = cluster.assigned_ride(dead).await;
    cluster.step(&driver, &trip, &["start"]).await;
    // A phone with a correct clock cannot have recorded two minutes yet. This phone's clock is
    // ahead by less than a minute. Positions that it recorded before the start do not count.
    let started = now_ms();
    let way = northward_points(SQUARE, started + 50_000);
    let on_the_way: Vec<Value> = way
        .iter()
        .filter(|it| it["recorded_at_ms"].as_u64().unwrap() > started + 5_000)
        .cloned()
        .collect();
    let (first, rest) = on_the_way.split_at(15);
    let (second, third) = rest.split_at(15);
    let told = sends(&cluster, &driver, &trip, first).await;
    assert_eq!(told, json!({ "processed": 15, "trip_status": "IN_PROGRESS" }));
    cluster.kill(dead);
    // The newest positions come first, then those in between, then all of them again.
    sends(&cluster, &driver, &trip, third).await;
    let mut backwards = second.to_vec();
    backwards.reverse();
    sends(&cluster, &driver, &trip, &backwards).await;
    sends(&cluster, &driver, &trip, &on_the_way).await;
    cluster.restart(dead).await;

    let end = json!({ "odometer_km": 9.0 });
    let path = format!("/v1/trips/{trip}/end");
    let ended = cluster.post(&path, Caller::Driver(&driver), &end).await.expect(200).json;
    let expected_m = STEP_M * f64::from(u32::try_from(on_the_way.len()).unwrap() - 1);
    let measured_m = ended["trip_summary"]["distance_km"].as_f64().unwrap() * 1_000.0;
    assert!((measured_m - expected_m).abs() < 20.0, "{measured_m} m, driven {expected_m} m");
    assert_eq!(ended["trip_summary"]["distance_by"], "trail");
    assert_eq!(ended["trip_summary"]["odometer_doubted"], true, "{ended}");
    let fare = &ended["fare"];
    let per_metre = measured_m.round();
    assert_eq!(fare["distance_minor"].as_f64().map(f64::round), Some(per_metre), "{fare}");
    assert_eq!(ended["payment_status"], "PENDING");

    // Late positions do not change anything.
    let told = sends(&cluster, &driver, &trip, &way[..5]).await;
    assert_eq!(told, json!({ "processed": 0, "trip_status": "COMPLETED" }));
    let receipt = |request: testkit::Request| async { request.send().await.expect(200).json };
    let request = || cluster.request(cluster.any(), &format!("GET /v1/trips/{trip}/receipt"));
    let hers = receipt(request().rider(&rider)).await;
    let for_driver = receipt(request().driver(&driver)).await;
    assert_eq!(hers["total_minor"], fare["total_minor"]);
    assert_eq!(hers["platform_fee_minor"], Value::Null, "riders do not see the fee");
    let total = &for_driver["total_minor"];
    let kept = &for_driver["platform_fee_minor"];
    let left = &for_driver["driver_minor"];
    let [total, kept, left] = [total, kept, left].map(|it| it.as_u64().unwrap());
    assert_eq!((kept + left, kept), (total, (total * 2 + 5) / 10));
    let driven = format!("/v1/drivers/{driver}/bookings");
    let driven = cluster.wait_for_first_entry(&driven, "bookings").await;
    assert_eq!((&driven["total_minor"], &driven["driver_minor"]), (&json!(total), &json!(left)));

    // All positions that count are stored, once each.
    let path = format!("/v1/trips/{trip}/trail?limit=50");
    let trail = cluster.get(cluster.any(), &path).await.expect(200).json;
    let recorded = trail["points"].as_array().unwrap();
    let times: Vec<u64> =
        recorded.iter().map(|it| it["recorded_at_ms"].as_u64().unwrap()).collect();
    let sent: Vec<u64> =
        on_the_way.iter().map(|it| it["recorded_at_ms"].as_u64().unwrap()).collect();
    assert_eq!(times, sent, "each once, in order of time");
    cluster.wait_for_equal_replicas().await;
}

#[tokio::test]
async fn a_driver_who_uploads_nothing_is_paid_by_the_live_positions() {
    const STEPS: u32 = 20;
    // The least pay of a driver for a few seconds is more than the fare.
    let mut cluster = Cluster::start(3, &["--set=policy.tariff.driver_minute_minor=1000000"]).await;
    let Ride { driver, trip, .. } = cluster.assigned_ride(2).await;
    cluster.step(&driver, &trip, &["start"]).await;
    for step in 1..=STEPS {
        cluster.ping(&driver, north_of(SQUARE, f64::from(step) * STEP_M)).await;
        tokio::time::sleep(Duration::from_millis(750)).await;
        if step == STEPS / 2 {
            cluster.kill(3); // the trip's next leader continues its way
        }
    }
    // The driver stands still until the trip has the last positions too.
    let whole_m = STEP_M * f64::from(STEPS);
    let path = format!("/v1/trips/{trip}");
    eventually("the trip has the way", async || {
        cluster.ping(&driver, north_of(SQUARE, whole_m)).await;
        let trip = cluster.get(cluster.any(), &path).await.expect(200).json;
        (trip["distance_m"].as_f64()? >= whole_m - MISSING_M).then_some(())
    })
    .await;
    let path = format!("{path}/end");
    let ended = cluster.post(&path, Caller::Driver(&driver), &json!({})).await.expect(200).json;
    let summary = &ended["trip_summary"];
    assert_eq!(
        (&summary["distance_by"], &summary["review_reason"]),
        (&json!("trail"), &json!("UNPROVEN"))
    );
    // The quote is for several kilometres.
    let driven_m = summary["distance_km"].as_f64().unwrap() * 1_000.0;
    assert_eq!(ended["distance_m"].as_f64(), Some(driven_m.round()), "the trip says the same");
    assert!((whole_m - MISSING_M..whole_m + 10.0).contains(&driven_m), "{summary}");
    let receipt = cluster.request(cluster.any(), &format!("GET /v1/trips/{trip}/receipt"));
    let receipt = receipt.driver(&driver).send().await.expect(200).json;
    assert_eq!(receipt["platform_fee_minor"], 0, "the driver gets the whole fare: {receipt}");
}

#[tokio::test]
async fn a_rider_whose_driver_calls_off_gets_another_at_once() {
    let cluster = Cluster::start(3, &[]).await;
    let Ride { driver: first, rider, booking, trip, .. } = cluster.assigned_ride(2).await;
    let second = cluster.free_driver_at(3, "dan", north_of(SQUARE, 500.0)).await;
    cluster.ping(&first, SQUARE).await;
    let body = json!({ "reason": "flat tyre", "cancelled_by": "DRIVER" });
    let path = format!("/v1/trips/{trip}/cancel");
    let cancelled_in_time =
        cluster.post(&path, Caller::Driver(&first), &body).await.expect(200).json;
    assert_eq!(
        cancelled_in_time["cancellation_fee_minor"], 0,
        "the driver's cancel costs the rider nothing"
    );
    let next = cancelled_in_time["replaced_by"].as_str().unwrap();
    let active = cluster.get(cluster.any(), &format!("/v1/riders/{rider}")).await.json;
    assert_eq!(active["active_booking_id"], next);
    // The driver who cancelled is nearer and free again, but gets no offer.
    cluster.wait_for_field(&format!("/v1/drivers/{first}"), "can_accept_bookings", true).await;
    let offer = cluster.wait_for_offer(&second).await;
    assert_eq!(offer["booking_id"], next);
    let trip = cluster.accept(&second).await;
    let path = format!("/v1/trips/{trip}");
    let on_the_way = eventually("the trip has the driver's position", async || {
        let trip = cluster.get(cluster.any(), &path).await.expect(200).json;
        trip["eta_sec"].is_u64().then_some(trip)
    })
    .await;
    let at = on_the_way["current_location"]["lat"].as_f64().unwrap();
    assert!((at - north_of(SQUARE, 500.0).0).abs() < 1e-4, "{on_the_way}");
    assert_eq!(on_the_way["driver"]["vehicle"]["type"], "SEDAN");
    let meta = cluster.get(cluster.any(), &format!("/v1/drivers/{second}/meta")).await.json;
    let known = (&meta["status"], &meta["current_booking_id"], &meta["trip_count_today"]);
    assert_eq!(known, (&json!("on_trip"), &json!(next), &json!(0)), "{meta}");
    let old = cluster.get(cluster.any(), &format!("/v1/bookings/{booking}")).await.json;
    let new = cluster.get(cluster.any(), &format!("/v1/bookings/{next}")).await.json;
    assert_eq!((&old["status"], &old["replaced_by"]), (&json!("CANCELLED"), &json!(next)));
    assert_eq!((&new["status"], &new["replaces"]), (&json!("ASSIGNED"), &json!(booking)));
    assert_eq!(new["driver_id"], second);
    assert_eq!((&new["pickup"], &new["destination"]), (&old["pickup"], &old["destination"]));
}

impl Cluster {
    /// Waits until a list has an entry. Returns the first one.
    async fn wait_for_first_entry(&self, path: &str, list: &str) -> Value {
        eventually(&format!("{list} of {path} has an entry"), async || {
            self.get(self.any(), path).await.json[list].get(0).cloned()
        })
        .await
    }
}
