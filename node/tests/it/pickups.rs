//! What the desk sees of a car that is late, and of a call that opens late.

use crate::support::solo_with_clock;
use proto::units::Clock;
use serde_json::{Value, json};
use testkit::{booking_body, merged, read_stream_until};

const HERE: (f64, f64) = (40.75, -73.98);

#[tokio::test]
async fn a_job_is_late_three_minutes_after_the_arrival_that_its_driver_has_promised() {
    let (node, _) = solo_with_clock("").await;
    let ada = node.rider("ada").await;
    // This is 101 s away.
    let dee = node.free_driver("dee", (HERE.0 + 0.004_17, HERE.1)).await;
    node.ride(&ada, &dee, &booking_body(HERE)).await;

    let mut jobs = node.request("GET /v1/live?layers=jobs").stream().await;
    let events = read_stream_until(&mut jobs, "\"driver_name\":\"dee\"").await;
    let number = |field: &str| {
        let (_, rest) = events.rsplit_once(&format!("\"{field}\":")).unwrap();
        rest[..rest.find(',').unwrap()].parse::<u64>().unwrap()
    };
    let late_after_s = (number("late_at_ms") - number("created_at_ms")) / 1_000;
    // The search and the offer take a moment too.
    assert!((281..291).contains(&late_after_s), "{late_after_s}");
    node.stop().await;
}

#[tokio::test]
async fn a_call_that_opens_after_a_downtime_searches_for_the_rest_of_its_hour() {
    let (node, clock) = solo_with_clock("").await;
    let pickup_at = api::rfc3339(clock.wall().plus_ms(16 * 60_000));
    let mut paths = Vec::new();
    for (name, by_staff) in [("ada", true), ("bob", false)] {
        let later: Value = json!({ "by_staff": by_staff, "pickup_at": pickup_at });
        let body = merged(booking_body(HERE), later);
        paths
            .push(format!("/v1/bookings/{}", node.book_with(&node.rider(name).await, &body).await));
    }
    clock.pass(23 * 60);
    node.wait_for_field(&paths[1], "status", "REQUEST_EXPIRED").await;
    node.wait_for_field(&paths[0], "status", "PENDING").await;
    node.accepted_trip(&node.free_driver("dee", HERE).await).await;
    node.stop().await;
}
