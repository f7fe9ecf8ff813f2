//! Requests that exclude each other, sent at once through all nodes. One of them wins, and all
//! records agree with that.

use crate::support::nodes::Cluster;
use futures_util::future::join_all;
use serde_json::{Value, json};
use std::time::Duration;
use testkit::{Request, Response, SQUARE, booking_body};
use tokio::time::sleep;

/// Number of rounds of each race.
const ROUNDS: usize = 8;
/// Head start of an accept before the cancel, in every other round.
const HEAD_START: Duration = Duration::from_millis(3);

/// Returns the status and the code of a response.
fn outcome(response: &Response) -> (u16, Option<String>) {
    (response.status, response.json["code"].as_str().map(str::to_owned))
}

/// Sends all requests at once. Returns their outcomes.
async fn send_concurrently(requests: Vec<Request>) -> Vec<(u16, Option<String>)> {
    join_all(requests.into_iter().map(Request::send)).await.iter().map(outcome).collect()
}

fn refused(status: u16, code: &str) -> (u16, Option<String>) {
    (status, Some(code.to_owned()))
}

async fn read(cluster: &Cluster, kind: &str, id: &str) -> Value {
    cluster.get(cluster.any(), &format!("/v1/{kind}/{id}")).await.expect(200).json
}

#[tokio::test]
async fn of_many_bookings_of_one_rider_one_is_made() {
    let cluster = Cluster::start(3, &[]).await;
    let body = booking_body(SQUARE);
    for home in 1..=3 {
        let rider = cluster.rider_at(home, "ada").await;
        let request =
            || cluster.request(cluster.any(), "POST /v1/bookings").rider(&rider).json(&body);
        let mut responses = send_concurrently((0..9).map(|_| request()).collect()).await;
        responses.sort();
        assert_eq!(responses.remove(0), (201, None));
        assert!(
            responses.iter().all(|response| *response == refused(409, "RIDER_HAS_ACTIVE_BOOKING")),
            "{responses:?}"
        );
    }
}

#[tokio::test]
async fn an_accept_and_a_cancel_at_once_leave_a_cancelled_ride_and_a_free_driver() {
    let cluster = Cluster::start(3, &[]).await;
    let mut seen = (0, 0);
    for round in 0..ROUNDS {
        let driver = cluster.free_driver_at(1, &format!("dee {round}"), SQUARE).await;
        let rider = cluster.rider_at(2, &format!("ada {round}")).await;
        let booking = cluster.book(&rider, SQUARE).await;
        let offer = cluster.wait_for_offer(&driver).await;
        let accept = cluster.request(cluster.any(), "POST /v1/trips/accept").driver(&driver);
        let accept = accept.key("yes").json(&json!({ "offer_id": offer["offer_id"] }));
        let cancel = cluster.request(cluster.any(), &format!("POST /v1/bookings/{booking}/cancel"));
        let cancel = cancel.rider(&rider).key("no").json(&json!({}));
        // An accept takes two commits and a cancel one: without a head start it mostly loses.
        let (accept, cancel) = if round % 2 == 0 {
            tokio::join!(accept.send(), cancel.send())
        } else {
            tokio::join!(accept.send(), async {
                sleep(HEAD_START).await;
                cancel.send().await
            })
        };
        let responses = [outcome(&accept), outcome(&cancel)];
        let accepted = [(201, None), (200, None)];
        let cancelled = [refused(410, "OFFER_TAKEN"), (200, None)];
        let found = read(&cluster, "bookings", &booking).await;
        if responses == accepted {
            seen.0 += 1;
            // The cancellation ends the trip.
            assert_eq!(
                (&found["status"], &found["driver_id"]),
                (&json!("CANCELLED"), &json!(driver))
            );
            let trip = found["trip_id"].as_str().unwrap();
            assert_eq!(read(&cluster, "trips", trip).await["status"], "CANCELLED");
        } else {
            seen.1 += 1;
            assert_eq!(responses, cancelled);
            assert_eq!((&found["status"], &found["trip_id"]), (&json!("CANCELLED"), &json!(null)));
        }
        let path = format!("/v1/drivers/{driver}");
        cluster.wait_for_field(&path, "can_accept_bookings", true).await;
        // The driver goes off duty. Otherwise the next round would find them.
        cluster.request(cluster.any(), &format!("POST {path}/offline")).send().await.expect(200);
    }
    println!("{} accepts and {} cancels came first", seen.0, seen.1);
}

#[tokio::test]
async fn of_many_accepts_under_different_keys_one_begins_the_trip() {
    let cluster = Cluster::start(3, &[]).await;
    let driver = cluster.free_driver_at(3, "dee", SQUARE).await;
    let rider = cluster.rider_at(1, "ada").await;
    let booking = cluster.book(&rider, SQUARE).await;
    let offer = cluster.wait_for_offer(&driver).await;
    let body = json!({ "offer_id": offer["offer_id"] });
    let accept = |key: usize| {
        let request = cluster.request(cluster.any(), "POST /v1/trips/accept").driver(&driver);
        request.key(&format!("key {key}")).json(&body)
    };
    let mut responses = send_concurrently((0..9).map(accept).collect()).await;
    responses.sort();
    assert_eq!(responses.remove(0), (201, None));
    assert!(
        responses.iter().all(|response| *response == refused(409, "OFFER_ALREADY_ACCEPTED")),
        "{responses:?}"
    );
    let found = read(&cluster, "bookings", &booking).await;
    assert_eq!(found["status"], "ASSIGNED");
    assert_eq!(read(&cluster, "drivers", &driver).await["current_trip_id"], found["trip_id"]);

    // Each step of the trip is sent several times at once, and happens once.
    let trip = found["trip_id"].as_str().unwrap();
    for step in ["arrive", "start", "pause", "resume", "end"] {
        let what = format!("POST /v1/trips/{trip}/{step}");
        let request = |_| cluster.request(cluster.any(), &what).driver(&driver).json(&json!({}));
        let responses = send_concurrently((0..6).map(request).collect()).await;
        assert!(responses.iter().any(|(status, _)| *status == 200), "{step}: {responses:?}");
        assert!(
            responses.iter().all(|(status, _)| [200, 409].contains(status)),
            "{step}: {responses:?}"
        );
    }
    let moved = read(&cluster, "trips", trip).await;
    let transitions = moved["transitions"].as_array().unwrap();
    let states: Vec<_> = transitions.iter().filter_map(|moved| moved["to"].as_str()).collect();
    let once =
        ["DRIVER_ASSIGNED", "DRIVER_ARRIVED", "IN_PROGRESS", "PAUSED", "IN_PROGRESS", "COMPLETED"];
    assert_eq!(states, once);
}
