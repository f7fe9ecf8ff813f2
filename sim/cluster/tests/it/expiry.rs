//! A booking that finds no car expires, with the default policy.

use serde_json::{Value, json};
use sim_cluster::clients::phone::{ClientContext, Party, Phone, RetryMode};
use sim_cluster::clients::{expect_success, open, text};
use sim_cluster::random::SeededRng;
use sim_cluster::run::visit;
use std::time::Duration;
use tokio::time::sleep;

/// The longest simulated duration of the test.
const TEST_TIMEOUT: Duration = Duration::from_secs(120);

#[test]
fn a_booking_without_a_car_expires_and_frees_its_rider() {
    visit(1, &[], TEST_TIMEOUT, || {
        Box::pin(async move {
            open(&[0, 1, 2]).await;
            let lines = ClientContext::to(vec![0, 1, 2], TEST_TIMEOUT, RetryMode::UntilEndOfRun);
            let mut phone = Phone::new(Party::Nobody, SeededRng::of(1, "ada"), lines);
            let rider = phone.post("/v1/riders", json!({ "name": "ada" })).await;
            let rider = text(&expect_success("registering", rider), "rider_id");
            phone.sign_in(Party::Rider(rider.clone()));
            let body = json!({
                "pickup": { "lat": 40.75, "lng": -73.98 }, "destination": { "lat": 40.75, "lng": -73.97 },
            });
            let mut booking = expect_success("booking", phone.post("/v1/bookings", body).await);
            let path = format!("/v1/bookings/{}", text(&booking, "booking_id"));
            while booking["status"] == "PENDING" {
                sleep(Duration::from_secs(1)).await;
                booking = expect_success("reading", phone.get(&path).await);
            }

            assert_eq!(booking["status"], "REQUEST_EXPIRED");
            assert_eq!(booking["offers"], json!([]));
            let cancelled = phone.post(&format!("{path}/cancel"), json!({})).await;
            assert_eq!(cancelled.expect_err("the booking has ended").code, "BOOKING_ENDED");
            let rider = expect_success("reading", phone.get(&format!("/v1/riders/{rider}")).await);
            assert_eq!(rider["active_booking_id"], Value::Null);
            Ok(())
        })
    });
}
