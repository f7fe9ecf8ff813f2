//! Requests that a client repeats long after their first response.

use crate::backup::{accepted, becomes_free, steps};
use crate::support::{
    Disks, alone, driver, insist, new_booking, request, rider, solo, start, until_ready,
};
use actors::machine::idempotency::RESPONSES_MAX;
use futures_util::future::join_all;
use ledger::Ledger;
use proto::GroupId;
use proto::record::Key;
use proto::record::command::DRIVERS;
use proto::slot::frozen_hash;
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

#[tokio::test]
async fn a_key_gets_its_first_response_after_that_has_moved_to_the_archive() {
    let node = start(alone("--partitions 1"), &Disks::default(), 1).await;
    let at = node.http();
    until_ready(at).await;
    let ada = rider(at, "ada").await;
    let headers = [("x-user-id", ada.as_str()), ("idempotency-key", "to the station")];
    let book =
        async |lat| insist(at, "POST", "/v1/bookings", &headers, new_booking(lat, -73.98)).await;
    let (status, first) = book(40.75).await;
    assert_eq!(status, 201, "{first}");
    let cancel = format!("/v1/bookings/{}/cancel", first["booking_id"].as_str().unwrap());
    let cancelled = insist(at, "POST", &cancel, &headers[..1], json!({})).await;
    assert_eq!(cancelled.0, 200, "{}", cancelled.1);

    // A party keeps only its last 64 responses, so it takes several to fill the table.
    let client = reqwest::Client::new();
    let fill = async |n| {
        let other = rider(at, &format!("other {n}")).await;
        for key in 0..RESPONSES_MAX / 18 {
            let change = client.patch(format!("http://{at}/v1/riders/{other}"));
            let change = change.header("idempotency-key", key).json(&json!({ "quiet_ride": true }));
            change.send().await.unwrap();
        }
    };
    join_all((0..20).map(fill)).await;
    let key = frozen_hash(b"to the station") & !DRIVERS;
    let archived = Key::OldRiderResponse(ada.parse().unwrap(), key).to_bytes();
    assert!(node.ledger().read_stale(GroupId(1), &archived).unwrap().is_some());

    let (status, again) = book(40.75).await;
    assert_eq!((status, &again["booking_id"]), (201, &first["booking_id"]), "{again}");
    assert_eq!(book(40.76).await.1["code"], proto::Code::KeyReused.as_str());
    node.stop().await;
}
