//! The requests of the gist *Ride Hailer*, with its headers and bodies. Only ids, times and the
//! start code are ours. `docs/explanation/sources.md` lists how the responses differ.

use crate::support::solo;
use proto::WallMs;
use serde_json::{Value, json};
use testkit::{now_ms, text, until};

#[tokio::test]
async fn the_ten_requests_of_the_gist_are_accepted() {
    let node = solo("--set=policy.start_code=per-trip").await;
    let pickup =
        json!({ "lat": 12.934523, "lng": 77.610234, "address": "123 Main St, Koramangala" });
    let destination =
        json!({ "lat": 12.956789, "lng": 77.634567, "address": "456 Park Ave, Indiranagar" });
    let (ada, dee) = (node.rider("ada").await, node.free_driver("dee", (12.9349, 77.6108)).await);
    let (rider, driver) = (node.as_rider(&ada), node.as_driver(&dee));
    let fix = json!({
        "driver_id": dee, "lat": 12.93491, "lng": 77.61088, "speed": 32.4, "accuracy": 8, "ts": now_ms(),
    });
    driver.put("/v1/drivers/location", &fix).await.expect(202);
    let book_and_accept = async |key| {
        let ride = json!({ "pickup": pickup, "destination": destination });
        rider.post("/v1/bookings", &ride).await.expect(201);
        let offer = json!({ "offer_id": node.wait_for_offer(&dee).await["offer_id"] });
        let phone = driver.with_header("X-Idempotency-Key", key);
        let trip = phone.post("/v1/trips/accept", &offer).await.expect(201).json;
        assert_eq!(trip["assigned_at"], time_of_step(&trip, 0));
        format!("/v1/trips/{}", text(&trip["trip_id"]))
    };

    let trip = book_and_accept("idmp_abc123").await;
    let location = json!({ "lat": 12.934523, "lng": 77.610234 });
    let cancel = json!({ "cancelled_by": "RIDER", "reason": "CHANGED_MIND", "location": location });
    let cancelled = rider.post(&format!("{trip}/cancel"), &cancel).await.ok();
    assert_eq!(cancelled["cancelled_at"], time_of_step(&cancelled, 1));
    assert!(cancelled["cancelled_by"] == "RIDER" && cancelled["ended_at"].is_null(), "{cancelled}");
    node.wait_until_free(&dee).await;
    node.ping(&dee, (12.9349, 77.6108)).await;

    let trip = book_and_accept("idmp_abc124").await;
    let location = json!({ "lat": 12.934523, "lng": 77.610234, "accuracy_m": 10 });
    let start = json!({ "otp": rider.read(&trip).await["otp"], "location": location });
    let started = driver.post(&format!("{trip}/start"), &start).await.ok();
    assert_eq!(started["started_at"], time_of_step(&started, 1));
    assert_eq!(rider.read("/v1/trips/active").await["status"], "IN_PROGRESS");
    let upload = |at: &str| {
        json!({ "locations": [{
            "lat": 12.935, "lng": 77.611, "accuracy_m": 10, "speed_kmh": 35.5, "bearing": 45, "recorded_at": at,
        }] })
    };
    // After a burst of commits, the log's time leads the clock. Only later positions count.
    let started_ms = started["transitions"][1]["at_ms"].as_u64().unwrap();
    until("the clock has passed the start", async || now_ms() > started_ms).await;
    for method in ["POST", "PATCH"] {
        let body = upload(&api::rfc3339(WallMs(now_ms())));
        let received =
            driver.send(&format!("{method} {trip}/location"), &body).await.expect(202).json;
        assert_eq!(received, json!({ "processed": 1, "trip_status": "IN_PROGRESS" }));
    }
    driver
        .post(&format!("{trip}/location"), &upload("2025-12-20T10:05:10"))
        .await
        .problem(400, "BAD_REQUEST");
    let dropoff = json!({ "lat": 12.956789, "lng": 77.634567, "accuracy_m": 10 });
    let end = json!({ "dropoff": dropoff, "odometer_km": 8.5, "actual_duration_sec": 1200 });
    let ended = driver.post(&format!("{trip}/end"), &end).await.ok();
    assert_eq!(ended["ended_at"], time_of_step(&ended, 2));
    rider.get("/v1/trips/active").await.problem(404, "NO_ACTIVE_TRIP");
    node.stop().await;
}

fn time_of_step(trip: &Value, index: usize) -> String {
    api::rfc3339(WallMs(trip["transitions"][index]["at_ms"].as_u64().unwrap()))
}
