//! Requests that a client repeats long after their first response.

use crate::backup::{accepted, becomes_free, steps};
use crate::support::{driver, insist, request, rider, solo};
use serde_json::json;
use std::net::SocketAddr;
use std::time::Duration;

/// Returns how often a node has looked for the cars of trips under way, by outcome.
async fn lookups(at: SocketAddr) -> Vec<String> {
    let metrics = request(at, "GET", "/metrics", &[], "").await.text().await.unwrap();
    let of_cars = |line: &&str| line.starts_with("hansom_asks_total{ask=\"GetDriverCells\"");
    metrics.lines().filter(of_cars).map(str::to_owned).collect()
}

/// The first response says that the trip is under way. The node then followed its car until it lost
/// the partition, and each such trip added to the work.
#[tokio::test]
async fn a_repeated_start_does_not_make_the_node_follow_a_ride_that_has_ended() {
    let node = solo().await;
    let at = node.http();
    let ada = rider(at, "ada").await;
    let dee = driver(at, "dee", 40.7501, -73.98).await;
    let trip = accepted(at, &ada, &dee).await;
    let path = format!("/v1/trips/{trip}/start");
    let headers = [("x-driver-id", dee.as_str()), ("idempotency-key", "start")];
    let (status, first) = insist(at, "POST", &path, &headers, json!({})).await;
    assert_eq!(status, 200, "{first}");
    steps(at, &dee, &trip, &["end"]).await;
    becomes_free(at, &dee).await;

    let (status, again) = insist(at, "POST", &path, &headers, json!({})).await;
    assert_eq!((status, &again["status"]), (200, &first["status"]));
    // Lookups from before the end may still get a response.
    tokio::time::sleep(Duration::from_secs(1)).await;
    let before = lookups(at).await;
    // A node looks for the cars every two seconds.
    tokio::time::sleep(Duration::from_secs(3)).await;
    assert_eq!(lookups(at).await, before);
    node.stop().await;
}
