//! Offers that are not accepted: declined, expired or cancelled.

use crate::support::nodes::{Cluster, LONG_OFFERS};
use crate::support::people::Caller;
use crate::support::repeats::send_through_all_nodes;
use serde_json::json;
use testkit::{SQUARE, eventually, north_of};

/// Times for a test that waits until an offer expires. The responses before that are
/// in time, even if the machine pauses for 2 s.
const SHORT_OFFER_FLAGS: &[&str] =
    &["--set=policy.offer_ttl_ms=6000", "--set=policy.offer_shown_ms=1500"];

#[tokio::test]
async fn a_decline_and_a_silence_each_pass_the_offer_to_the_next_driver() {
    let cluster = Cluster::start(3, SHORT_OFFER_FLAGS).await;
    let near = cluster.free_driver_at(1, "near", north_of(SQUARE, 50.0)).await;
    let middle = cluster.free_driver_at(2, "middle", north_of(SQUARE, 300.0)).await;
    let far = cluster.free_driver_at(3, "far", north_of(SQUARE, 600.0)).await;
    let mut phones = Vec::new();
    for driver in [&near, &middle, &far] {
        phones.push(cluster.phone(cluster.any(), driver).await);
    }
    let rider = cluster.rider_at(2, "ada").await;
    let booking = cluster.book(&rider, SQUARE).await;

    let first = phones[0].wait_for("offer").await;
    let decline = format!("POST /v1/offers/{}/decline", first["offer_id"].as_str().unwrap());
    let declined = send_through_all_nodes(&cluster, &decline, Caller::Driver(&near), &json!({}))
        .await
        .expect(200);
    assert_eq!(declined.json["current_offer_id"], json!(null), "{}", declined.text);
    let body = json!({ "offer_id": first["offer_id"] });
    cluster
        .post("/v1/trips/accept", Caller::Driver(&near), &body)
        .await
        .problem(409, "OFFER_EXPIRED");

    let second = phones[1].wait_for("offer").await;
    let ended = phones[1].wait_for("offer_ended").await;
    assert_eq!((&ended["offer_id"], &ended["reason"]), (&second["offer_id"], &json!("EXPIRED")));
    let body = json!({ "offer_id": second["offer_id"] });
    cluster
        .post("/v1/trips/accept", Caller::Driver(&middle), &body)
        .await
        .problem(409, "OFFER_EXPIRED");

    let third = phones[2].wait_for("offer").await;
    assert_eq!(third["booking_id"], booking);
    let trip = cluster.accept(&far).await;
    let won = cluster.get(cluster.any(), &format!("/v1/bookings/{booking}")).await.expect(200);
    assert_eq!((&won.json["trip_id"], &won.json["driver_id"]), (&json!(trip), &json!(far)));
    let fates: Vec<_> =
        won.json["offers"].as_array().unwrap().iter().map(|o| &o["status"]).collect();
    assert_eq!(fates, ["DECLINED", "EXPIRED", "ACCEPTED"], "{}", won.text);
    for driver in [&near, &middle] {
        cluster.wait_for_field(&format!("/v1/drivers/{driver}"), "can_accept_bookings", true).await;
    }
}

#[tokio::test]
async fn a_cancelled_booking_takes_its_offer_back_and_makes_no_other() {
    let cluster = Cluster::start(3, &[LONG_OFFERS]).await;
    let near = cluster.free_driver_at(1, "near", north_of(SQUARE, 50.0)).await;
    let far = cluster.free_driver_at(2, "far", north_of(SQUARE, 300.0)).await;
    let mut phone = cluster.phone(3, &near).await;
    let rider = cluster.rider_at(3, "ada").await;
    let stranger = cluster.rider_at(3, "eve").await;
    let booking = cluster.book(&rider, SQUARE).await;
    let offer = phone.wait_for("offer").await;
    drop(phone);

    // The driver sees the fare, however they read the offer.
    let path = format!("/v1/bookings/{booking}");
    let booked = cluster.get(cluster.any(), &path).await.expect(200).json;
    assert!(booked["estimated_fare_minor"].as_u64() > Some(0), "{booked}");
    // An offer waits only 250 ms for its fare. Each new socket gets the offer again.
    let views = eventually("each view of the offer has a fare", async || {
        let pushed = cluster.phone(2, &near).await.wait_for("offer").await;
        let listed = cluster.wait_for_offer(&near).await;
        let read =
            cluster.request(cluster.any(), &format!("GET {path}")).driver(&near).send().await;
        let views = [pushed, listed, read.expect(200).json];
        views.iter().all(|seen| seen["estimated_fare_minor"].is_u64()).then_some(views)
    })
    .await;
    for seen in views {
        assert_eq!(seen["offer_id"], offer["offer_id"], "{seen}");
        for field in ["estimated_fare_minor", "currency"] {
            assert_eq!(seen[field], booked[field], "{seen}");
        }
    }
    let mut phone = cluster.phone(3, &near).await;
    phone.wait_for("offer").await;

    let cancel = format!("POST /v1/bookings/{booking}/cancel");
    let path = format!("/v1/bookings/{booking}/cancel");
    cluster.post(&path, Caller::Rider(&stranger), &json!({})).await.problem(403, "UNAUTHORIZED");
    let body = json!({ "reason": "rain has stopped" });
    let cancelled =
        send_through_all_nodes(&cluster, &cancel, Caller::Rider(&rider), &body).await.expect(200);
    assert_eq!(
        (&cancelled.json["status"], &cancelled.json["cancelled_by"]),
        (&json!("CANCELLED"), &json!("RIDER"))
    );
    let ended = phone.wait_for("offer_ended").await;
    assert_eq!(ended["offer_id"], offer["offer_id"]);
    let body = json!({ "offer_id": offer["offer_id"] });
    let late = cluster.post("/v1/trips/accept", Caller::Driver(&near), &body).await;
    late.problem(410, "OFFER_TAKEN");
    cluster.wait_for_field(&format!("/v1/drivers/{near}"), "can_accept_bookings", true).await;

    // The next booking finds a free driver. The cancelled one has made no second offer.
    let next = cluster.book(&rider, SQUARE).await;
    let offer = cluster.wait_for_offer(&near).await;
    assert_eq!(offer["booking_id"], next);
    cluster.accept(&near).await;
    let offers = cluster.get(cluster.any(), &format!("/v1/drivers/{far}/offers")).await.expect(200);
    assert_eq!(offers.json["offers"], json!([]));
    let old = cluster.get(cluster.any(), &format!("/v1/bookings/{booking}")).await.expect(200);
    assert_eq!(old.json["offers"].as_array().map(Vec::len), Some(1), "{}", old.text);
}

#[tokio::test]
async fn a_cancelled_trip_frees_its_driver() {
    let cluster = Cluster::start(3, &[]).await;
    let driver = cluster.free_driver_at(1, "dee", SQUARE).await;
    for (home, by_rider) in [(2, true), (3, false)] {
        let rider = cluster.rider_at(home, "ada").await;
        cluster.ping(&driver, SQUARE).await;
        let booking = cluster.book(&rider, SQUARE).await;
        let trip = cluster.accept(&driver).await;
        let offline = format!("/v1/drivers/{driver}/offline");
        cluster.post(&offline, Caller::Nobody, &json!({})).await.problem(409, "DRIVER_BUSY");
        let by = if by_rider { Caller::Rider(&rider) } else { Caller::Driver(&driver) };
        let cancel = format!("POST /v1/trips/{trip}/cancel");
        let body = json!({ "reason": "changed plans" });
        let cancelled = send_through_all_nodes(&cluster, &cancel, by, &body).await.expect(200);
        assert_eq!(cancelled.json["status"], "CANCELLED", "{}", cancelled.text);
        let path = format!("/v1/trips/{trip}/start");
        cluster
            .post(&path, Caller::Driver(&driver), &json!({}))
            .await
            .problem(422, "TRIP_CANCELLED");
        cluster.wait_for_field(&format!("/v1/bookings/{booking}"), "status", "CANCELLED").await;
        cluster.wait_for_field(&format!("/v1/drivers/{driver}"), "can_accept_bookings", true).await;
    }
    let offline = format!("/v1/drivers/{driver}/offline");
    cluster.post(&offline, Caller::Nobody, &json!({})).await.expect(200);
    let nearby = format!("/v1/nearby?lat={}&lng={}", SQUARE.0, SQUARE.1);
    eventually("a driver off duty is not seen", async || {
        let found = cluster.get(cluster.any(), &nearby).await.expect(200);
        let drivers = found.json["drivers"].as_array().unwrap();
        drivers.iter().all(|seen| seen["status"] == "offline").then_some(())
    })
    .await;
}

#[tokio::test]
async fn a_driver_whose_verification_ends_on_duty_goes_offline() {
    let cluster = Cluster::start(1, &[]).await;
    let dee = cluster.free_driver_at(1, "dee", SQUARE).await;
    let ada = cluster.rider_at(1, "ada").await;
    let driver = format!("/v1/drivers/{dee}");
    let verify = cluster.request(cluster.any(), &format!("PUT {driver}/kyc"));
    verify.json(&json!({ "for_s": 1 })).send().await.expect(200);
    cluster.wait_for_field(&format!("{driver}/can_accept_bookings"), "code", "KYC_REQUIRED").await;
    cluster.ping(&dee, SQUARE).await;
    cluster.book(&ada, SQUARE).await;
    cluster.wait_for_field(&driver, "status", "offline").await;
}
