//! Riders and drivers rate each other, and are banned after too many strikes.

use crate::support::nodes::Cluster;
use crate::support::people::Caller;
use serde_json::{Value, json};
use testkit::{SQUARE, eventually};

/// The stars of five trips: those of the driver, and those of the rider.
const STARS: [(u8, u8); 5] = [(5, 4), (4, 4), (4, 5), (5, 5), (3, 5)];

#[tokio::test]
async fn both_sides_rate_each_trip_once_and_the_mean_appears_with_the_fifth_rating() {
    let mut cluster = Cluster::start(3, &[]).await;
    let home = 1;
    let dee = cluster.free_driver_at(home, "dee", SQUARE).await;
    let ada = cluster.rider_at(2, "ada").await;
    let driver = format!("/v1/drivers/{dee}");
    let rider = format!("/v1/riders/{ada}");
    for (round, (of_driver, of_rider)) in (1..).zip(STARS) {
        for path in [&driver, &rider] {
            assert_eq!(cluster.get(cluster.any(), path).await.json["rating"], Value::Null);
        }
        cluster.ping(&dee, SQUARE).await;
        cluster.book(&ada, SQUARE).await;
        let trip = cluster.accept(&dee).await;
        cluster.step(&dee, &trip, &["arrive", "start", "end"]).await;
        cluster.wait_for_field(&driver, "can_accept_bookings", true).await;
        if round == STARS.len() {
            // The rating of the driver waits until their partition has another leader.
            cluster.kill(home);
        }
        let rate = format!("/v1/trips/{trip}/rating");
        for (by, stars) in [(Caller::Rider(&ada), of_driver), (Caller::Driver(&dee), of_rider)] {
            let rated = cluster.post(&rate, by, &json!({ "stars": stars })).await.expect(200);
            assert_eq!(rated.json, json!({ "trip_id": trip, "stars": stars }));
            let again = cluster.post(&rate, by, &json!({ "stars": 1 })).await;
            again.problem(409, "RATING_CLOSED");
        }
    }
    cluster.wait_for_field(&driver, "rating", 4.2).await;
    cluster.wait_for_field(&rider, "rating", 4.6).await;
}

/// Waits until all nodes list a new document. They list it as soon as they use it.
async fn is_in_force(cluster: &Cluster, name: &str) {
    for node in cluster.running() {
        eventually(&format!("node {node} lists {name}"), async || {
            let all = cluster.get(node, "/v1/documents").await.json;
            all["documents"].as_array()?.iter().find(|it| it["name"] == name)?;
            Some(())
        })
        .await;
    }
}

#[tokio::test]
async fn who_cancels_or_refuses_too_often_is_banned_unless_an_operator_prevents_it() {
    let cluster = Cluster::start(3, &[]).await;
    cluster.set_policy(json!({ "strikes_max": 2 })).await;

    let dee = cluster.free_driver_at(1, "dee", SQUARE).await;
    let ada = cluster.rider_at(2, "ada").await;
    for _ in 0..2 {
        cluster.ping(&dee, SQUARE).await;
        let booking = cluster.book(&ada, SQUARE).await;
        let offer = cluster.wait_for_offer(&dee).await["offer_id"].as_str().unwrap().to_owned();
        let decline = format!("/v1/offers/{offer}/decline");
        cluster.post(&decline, Caller::Driver(&dee), &json!({})).await.expect(200);
        let cancel = format!("/v1/bookings/{booking}/cancel");
        cluster.post(&cancel, Caller::Rider(&ada), &json!({})).await.expect(200);
    }
    for (party, code) in [
        (format!("/v1/drivers/{dee}/can_accept_bookings"), "DRIVER_BANNED"),
        (format!("/v1/riders/{ada}/can_book"), "RIDER_BANNED"),
    ] {
        cluster.wait_for_field(&party, "code", code).await;
    }
    cluster.wait_for_field(&format!("/v1/drivers/{dee}"), "status", "offline").await;

    let off = cluster.request(1, "PUT /v1/documents/off.penalties").json(&json!({ "body": true }));
    off.send().await.expect(200);
    is_in_force(&cluster, "off.penalties").await;
    let bob = cluster.rider_at(3, "bob").await;
    for _ in 0..4 {
        // A banned rider could not book again.
        let booking = cluster.book(&bob, SQUARE).await;
        let cancel = format!("/v1/bookings/{booking}/cancel");
        cluster.post(&cancel, Caller::Rider(&bob), &json!({})).await.expect(200);
    }
}
