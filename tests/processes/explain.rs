//! Explains why a booking got its driver. The record has each attempt, and the node that decided
//! has each search.

use crate::support::nodes::{Cluster, LONG_OFFERS};
use crate::support::people::Caller;
use serde_json::{Value, json};
use testkit::{SQUARE, booking_body, eventually, north_of};

/// Checks which drivers are considered, which are not, and which node has the explanation.
#[tokio::test]
async fn a_booking_is_explained_by_the_node_that_dispatched_it() {
    // One driver has an open offer until all has been read.
    let mut cluster = Cluster::start(3, &["--set=policy.offer_ttl_ms=60000"]).await;
    // Partitions that still move would change the node that decides.
    cluster.wait_until_balanced().await;
    let near = cluster.free_driver_at(1, "near", north_of(SQUARE, 100.0)).await;
    let off = cluster.free_driver_at(2, "off", north_of(SQUARE, 200.0)).await;
    cluster
        .post(&format!("/v1/drivers/{off}/offline"), Caller::Nobody, &json!({}))
        .await
        .expect(200);
    let van = cluster.free_driver_at(3, "van", north_of(SQUARE, 250.0)).await;
    let rider = cluster.rider_at(2, "ada").await;
    // This driver is held by another booking's offer.
    let held = cluster.free_driver_at(1, "held", north_of(SQUARE, 3_000.0)).await;
    let other = cluster.rider_at(3, "bob").await;
    let first = cluster.book(&other, north_of(SQUARE, 3_000.0)).await;
    let offer = cluster.wait_for_offer(&held).await;
    assert_eq!(offer["booking_id"], first);
    cluster.ping(&held, north_of(SQUARE, 150.0)).await;
    cluster.wait_until_found(&held, north_of(SQUARE, 150.0), "online").await;

    let mut body = booking_body(SQUARE);
    body["seats"] = json!(4);
    // A search lacks the owners that take longer than 200 ms. The explanation lacks a node that
    // takes longer than 600 ms. Then the rider books again.
    let (path, offered, living) = eventually("a complete search is explained", async || {
        let request = cluster.request(cluster.any(), "POST /v1/bookings").rider(&rider).json(&body);
        let booking = request.send().await.expect(201).text("booking_id");
        let offered = cluster.wait_for_offer(&near).await;
        let path = format!("/v1/bookings/{booking}/explain");
        let living = cluster.get(cluster.any(), &path).await.expect(200).json;
        if living["told"][0]["searches"][0]["partial"] == false {
            return Some((path, offered, living));
        }
        let cancel = format!("/v1/bookings/{booking}/cancel");
        cluster.post(&cancel, Caller::Rider(&rider), &json!({})).await.expect(200);
        let free = format!("/v1/nearby?lat={}&lng={}&free_only=true", SQUARE.0, SQUARE.1);
        eventually("the driver is found free", async || {
            cluster.get(cluster.any(), &free).await.text.contains(&near).then_some(())
        })
        .await;
        None
    })
    .await;
    let explanation = &living["told"][0];
    assert_eq!(
        (&explanation["node"], &explanation["under_way"]),
        (&json!("n2"), &json!(true)),
        "{living}"
    );
    let search = &explanation["searches"][0];
    let first = &search["considered"][0];
    assert_eq!(
        (&first["driver_id"], &first["claim"]),
        (&json!(near), &json!("GRANTED")),
        "{search}"
    );
    assert_eq!((&first["offer_id"], &first["rank"]), (&offered["offer_id"], &json!(1)));
    assert_eq!(search["considered"][1]["driver_id"], van, "{search}");
    assert_eq!(search["considered"][1]["claim"], "NOT_ASKED");
    let dropped = search["dropped"].as_array().unwrap();
    let filter = |driver: &str| {
        let found = dropped.iter().find(|dropped| dropped["driver_id"] == driver);
        found.map_or(json!("nobody"), |dropped| dropped["filter"].clone())
    };
    assert_eq!((filter(&off), filter(&held)), (json!("OFFLINE"), json!("BUSY")), "{search}");
    assert!(!search["asked"].as_array().unwrap().is_empty());

    // The same node has the explanation after the booking got its driver, also after a restart.
    let trip = cluster.accept(&near).await;
    let settled = eventually("the explanation is saved", async || {
        let told = cluster.get(cluster.any(), &path).await.expect(200).json;
        (told["told"][0]["under_way"] == false).then_some(told)
    })
    .await;
    assert_eq!(settled["dispatch_attempts"][0]["status"], "ASSIGNED", "{settled}");
    assert_eq!(settled["gone"], json!([]));
    cluster.stop(2).await;
    let without = eventually("others report the missing explanation", async || {
        let told = cluster.request(cluster.running()[0], &format!("GET {path}")).try_send().await?;
        (told.status == 200).then_some(told.json)
    })
    .await;
    assert_eq!((&without["told"], &without["gone"][0]["node"]), (&json!([]), &json!("n2")));
    cluster.restart(2).await;
    let again = eventually("the explanation is back", async || {
        let told = cluster.get(cluster.any(), &path).await.expect(200).json;
        (told["gone"] == json!([])).then_some(told)
    })
    .await;
    assert_eq!(again["told"], settled["told"]);
    cluster.step(&near, &trip, &["arrive", "start", "end"]).await;
}

#[tokio::test]
async fn a_leader_that_dies_leaves_its_attempt_in_the_record_and_takes_its_explanation_along() {
    let mut cluster = Cluster::start(3, &[LONG_OFFERS]).await;
    cluster.wait_until_balanced().await;
    let near = cluster.free_driver_at(1, "near", north_of(SQUARE, 100.0)).await;
    let far = cluster.free_driver_at(3, "far", north_of(SQUARE, 600.0)).await;
    let rider = cluster.rider_at(2, "ada").await;
    let booking = cluster.book(&rider, SQUARE).await;
    let offer = cluster.wait_for_offer(&near).await["offer_id"].as_str().unwrap().to_owned();
    cluster.kill(2);
    let decline = format!("/v1/offers/{offer}/decline");
    cluster.post(&decline, Caller::Driver(&near), &json!({})).await.expect(200);
    for driver in [&near, &far] {
        cluster.ping(driver, north_of(SQUARE, 600.0)).await;
    }
    cluster.wait_for_offer(&far).await;
    let path = format!("/v1/bookings/{booking}");
    let read = cluster.get(cluster.any(), &path).await.expect(200).json;
    let attempts = read["dispatch_attempts"].as_array().unwrap();
    let said = |attempt: &Value| (attempt["node"].clone(), attempt["error_code"].clone());
    assert_eq!(said(&attempts[0]), (json!("n2"), json!("LEADER_CHANGED")), "{attempts:?}");
    assert_eq!(
        (&attempts[0]["status"], &attempts[0]["offers_created"]),
        (&json!("EXPIRED"), &json!(1))
    );
    let next = &attempts[1];
    assert!(next["node"] != "n2" && next["term"].as_u64() > attempts[0]["term"].as_u64(), "{next}");
    assert_eq!((&next["status"], &next["offers_pending"]), (&json!("OFFERS_SENT"), &json!(1)));

    let explanation = cluster.get(cluster.any(), &format!("{path}/explain")).await.expect(200).json;
    assert_eq!(explanation["told"][0]["node"], next["node"], "{explanation}");
    assert_eq!(explanation["gone"][0]["node"], "n2", "{explanation}");
    let cancel = format!("{path}/cancel");
    cluster.post(&cancel, Caller::Rider(&rider), &json!({})).await.expect(200);
    let read = cluster.get(cluster.any(), &path).await.expect(200).json;
    assert_eq!(read["dispatch_attempts"][1]["status"], "CANCELLED", "{read}");
}
