//! Requests that a client repeats long after their first response.

use crate::support::solo;
use domain::machine::idempotency::RESPONSES_MAX;
use futures_util::future::join_all;
use ledger::Ledger;
use proto::GroupId;
use proto::record::Key;
use proto::record::command::DRIVER_KEY_BIT;
use proto::slot::frozen_hash;
use serde_json::json;
use std::time::Duration;
use testkit::{Client, booking_body};

/// Returns how often a node has looked for the cars of trips under way, by outcome.
async fn lookups(node: &Client) -> Vec<String> {
    let metrics = node.get("/metrics").await.text;
    let of_cars =
        |line: &&str| line.starts_with("hansom_actor_requests_total{request=\"GetDriverCells\"");
    metrics.lines().filter(of_cars).map(str::to_owned).collect()
}

/// The first response says that the trip is under way. The node then followed its car until it lost
/// the partition, and each such trip added to the work.
#[tokio::test]
async fn a_repeated_start_does_not_make_the_node_follow_a_ride_that_has_ended() {
    let node = solo("").await;
    let ada = node.rider("ada").await;
    let dee = node.free_driver("dee", (40.7501, -73.98)).await;
    let trip = node.ride(&ada, &dee, &booking_body((40.7501, -73.98))).await.trip;
    let path = format!("/v1/trips/{trip}/start");
    let keyed = node.as_driver(&dee).with_key("start");
    let first = keyed.post(&path, &json!({})).await.expect(200).json;
    node.step(&dee, &trip, &["end"]).await;
    node.wait_until_free(&dee).await;

    let again = keyed.post(&path, &json!({})).await.expect(200).json;
    assert_eq!(again["status"], first["status"]);
    // Lookups from before the end may still get a response.
    tokio::time::sleep(Duration::from_secs(1)).await;
    let before = lookups(&node).await;
    // A node looks for the cars every two seconds.
    tokio::time::sleep(Duration::from_secs(3)).await;
    assert_eq!(lookups(&node).await, before);
    node.stop().await;
}

#[tokio::test]
async fn an_idempotency_key_replays_its_response_from_the_archive() {
    let node = solo("--partitions 1").await;
    let ada = node.rider("ada").await;
    let book = async |lat| {
        node.as_rider(&ada)
            .with_key("to the station")
            .post("/v1/bookings", &booking_body((lat, -73.98)))
            .await
    };
    let first = book(40.75).await.expect(201).json;
    let cancel = format!("/v1/bookings/{}/cancel", first["booking_id"].as_str().unwrap());
    node.as_rider(&ada).post(&cancel, &json!({})).await.expect(200);

    // Only the last 64 responses are kept for each caller, so it takes several callers to fill the
    // table.
    let client =
        Client::over(&reqwest::Client::builder().no_proxy().build().unwrap(), node.address);
    let fill = async |n| {
        let other = node.rider(&format!("other {n}")).await;
        for key in 0..RESPONSES_MAX / 18 {
            let keyed = client.with_key(&key.to_string());
            keyed.patch(&format!("/v1/riders/{other}"), &json!({ "quiet_ride": true })).await;
        }
    };
    join_all((0..20).map(fill)).await;
    let key = frozen_hash(b"to the station") & !DRIVER_KEY_BIT;
    let archived = Key::OldRiderResponse(ada.parse().unwrap(), key).to_bytes();
    assert!(node.inner.ledger().read_stale(GroupId(1), &archived).unwrap().is_some());

    let again = book(40.75).await.expect(201).json;
    assert_eq!(again["booking_id"], first["booking_id"], "{again}");
    assert_eq!(book(40.76).await.json["code"], proto::Code::KeyReused.as_str());
    node.stop().await;
}
