//! The codes of stops, no-shows, next rides, bookings for later and deliveries.

use super::Contract;
use crate::support::people::Caller;
use serde_json::{Value, json};
use testkit::{LatLng, booking_body, eventually, north_of, now_ms, unknown};

fn route((lat, lng): LatLng, version: u8) -> Value {
    json!({ "destination": { "lat": lat, "lng": lng }, "stops_version": version })
}

impl Contract {
    pub(super) async fn stops(&mut self) {
        let (driver, rider, at) = self.pair(40).await;
        self.cluster.book(&rider, at).await;
        let trip = self.cluster.accept(&driver).await;
        let put = |trip: &str| format!("PUT /v1/trips/{trip}/stops");
        let (what, mut far) = (put(&trip), route(at, 0));
        far["stops"] = json!([booking_body(at)["destination"]]);
        self.assert_refused(&put(&unknown(7).trip), "TRIP_NOT_FOUND", |a| {
            a.rider(&rider).json(&far)
        })
        .await;
        self.assert_refused(&what, "UNAUTHORIZED", |a| a.rider(&unknown(7).rider).json(&far)).await;
        let stranger = unknown(7).driver;
        self.assert_refused(&what, "UNAUTHORIZED_DRIVER", |a| a.driver(&stranger).json(&far)).await;
        self.assert_refused(&what, "BAD_COORDINATE", |a| {
            a.rider(&rider).json(&route((91.0, 0.0), 0))
        })
        .await;
        self.assert_refused(&what, "RIDE_TOO_LONG", |a| {
            a.rider(&rider).json(&route((1.0, 1.0), 0))
        })
        .await;
        self.assert_key_reuse_refused(&what, far.clone(), json!({ "stops_version": 1 }), |a| {
            a.rider(&rider)
        })
        .await;
        self.assert_refused(&what, "STOPS_CHANGED", |a| a.rider(&rider).json(&far)).await;
        self.cluster.step(&driver, &trip, &["start"]).await;
        let pause = format!("POST /v1/trips/{trip}/pause");
        for (stop, code) in [(1, "NOT_AT_PLACE"), (2, "STOPS_CHANGED")] {
            self.assert_refused(&pause, code, |a| a.driver(&driver).json(&json!({ "stop": stop })))
                .await;
        }
        let mut free = route(at, 1);
        free["max_fare_minor"] = json!(0);
        self.assert_refused(&what, "PRICE_NOT_ACCEPTED", |a| a.rider(&rider).json(&free)).await;
        for version in 1..10 {
            self.cluster
                .request(1, &what)
                .rider(&rider)
                .json(&route(at, version))
                .send()
                .await
                .expect(200);
        }
        self.assert_refused(&what, "STOPS_FIXED", |a| a.rider(&rider).json(&route(at, 10))).await;
        self.cluster.step(&driver, &trip, &["end"]).await;
        self.assert_refused(&what, "TRIP_ALREADY_ENDED", |a| a.rider(&rider).json(&far)).await;
        self.cluster.book(&rider, at).await;
        self.cluster.ping(&driver, at).await;
        let trip = self.cluster.accept(&driver).await;
        self.cluster
            .post(&format!("/v1/trips/{trip}/cancel"), Caller::Nobody, &json!({}))
            .await
            .expect(200);
        self.assert_refused(&put(&trip), "TRIP_CANCELLED", |a| a.rider(&rider).json(&far)).await;
        let itinerary = format!("GET /v1/drivers/{}/itinerary", unknown(7).driver);
        self.assert_refused(&itinerary, "DRIVER_NOT_FOUND", |a| a).await;
    }

    /// Returns a rider, and the request that changes their trip.
    pub(super) async fn open_trip(&self) -> (String, String) {
        let (_, rider, _, trip) = self.trip(41, &[]).await;
        (rider, format!("PUT /v1/trips/{trip}/stops"))
    }

    pub(super) async fn far_stops(&mut self, (rider, what): (String, String)) {
        self.assert_refused(&what, "NOT_SERVED", |a| a.rider(&rider).json(&route((1.0, 1.0), 0)))
            .await;
    }

    pub(super) async fn waits(&mut self) {
        let (driver, rider, at) = self.pair(42).await;
        self.cluster.book(&rider, north_of(at, 700.0)).await;
        let trip = self.cluster.accept(&driver).await;
        let (other, _, _, cancelled) = self.trip(43, &["cancel"]).await;
        for step in ["no-show", "undeliverable"] {
            let what = |trip: &str| format!("POST /v1/trips/{trip}/{step}");
            self.assert_refused(&what(&unknown(7).trip), "TRIP_NOT_FOUND", |a| a.driver(&driver))
                .await;
            self.assert_refused(&what(&trip), "UNAUTHORIZED_DRIVER", |a| a.driver(&other)).await;
            self.assert_refused(&what(&cancelled), "TRIP_CANCELLED", |a| a.driver(&other)).await;
            let earlier = format!("POST /v1/trips/{cancelled}/arrive");
            self.refuses_key_of(&earlier, &what(&cancelled), |a| a.driver(&other)).await;
        }
        for (before, no_show, undeliverable) in [
            (&[][..], "WAIT_LONGER", "TRIP_NOT_STARTED"),
            (&["arrive"], "NOT_AT_PLACE", "TRIP_NOT_STARTED"),
            (&["start"], "TRIP_ALREADY_STARTED", "TRIP_NOT_PAUSED"),
            (&["pause"], "TRIP_ALREADY_STARTED", "STOPS_FIXED"),
            (&["end"], "TRIP_ALREADY_ENDED", "TRIP_ALREADY_ENDED"),
        ] {
            self.cluster.step(&driver, &trip, before).await;
            for (step, code) in [("no-show", no_show), ("undeliverable", undeliverable)] {
                self.assert_refused(&format!("POST /v1/trips/{trip}/{step}"), code, |a| {
                    a.driver(&driver)
                })
                .await;
            }
        }
    }

    pub(super) async fn another_car(&mut self) {
        let what = |trip: &str| format!("POST /v1/trips/{trip}/another-car");
        let (driver, rider, _, trip) = self.trip(47, &[]).await;
        let (_, other, _, cancelled) = self.trip(48, &["cancel"]).await;
        self.assert_refused(&what(&unknown(7).trip), "TRIP_NOT_FOUND", |a| a.rider(&rider)).await;
        self.assert_refused(&what(&trip), "UNAUTHORIZED", |a| a.rider(&other)).await;
        self.assert_refused(&what(&cancelled), "TRIP_CANCELLED", |a| a.rider(&other)).await;
        let earlier = format!("POST /v1/trips/{cancelled}/cancel");
        self.refuses_key_of(&earlier, &what(&cancelled), |a| a.rider(&other)).await;
        for (before, code) in [
            (&[][..], "WAIT_LONGER"),
            (&["start"], "CANNOT_CANCEL_IN_PROGRESS"),
            (&["end"], "TRIP_ALREADY_COMPLETED"),
        ] {
            self.cluster.step(&driver, &trip, before).await;
            self.assert_refused(&what(&trip), code, |a| a.rider(&rider)).await;
        }
    }

    pub(super) async fn later(&mut self) {
        let (driver, rider, at) = self.pair(44).await;
        let mut body = booking_body(at);
        let tomorrow =
            jiff::Timestamp::from_millisecond((now_ms() + 86_400_000).try_into().unwrap());
        body["pickup_at"] = json!(tomorrow.unwrap().to_string());
        let mut booking = String::new();
        for _ in 0..10 {
            booking = self
                .cluster
                .post("/v1/bookings", Caller::Rider(&rider), &body)
                .await
                .expect(201)
                .text("booking_id");
        }
        self.assert_refused("POST /v1/bookings", "TOO_MANY_BOOKINGS", |a| {
            a.rider(&rider).json(&body)
        })
        .await;
        let offer = format!("POST /v1/bookings/{booking}/offers");
        self.assert_refused(&offer, "BOOKING_SCHEDULED", |a| {
            a.json(&json!({ "driver_id": driver }))
        })
        .await;
    }

    pub(super) async fn deliveries(&mut self) {
        let (driver, rider, at) = self.pair(45).await;
        let van = json!({ "vehicle": { "type": "SEDAN", "boxes": 1 } });
        self.cluster
            .request(1, &format!("PATCH /v1/drivers/{driver}"))
            .json(&van)
            .send()
            .await
            .expect(200);
        let mut body = booking_body(at);
        body["delivery"] = json!({ "recipient": { "name": "bo", "phone": "555 0100" }, "boxes": 1, "proof": "CODE" });
        let booked =
            self.cluster.post("/v1/bookings", Caller::Rider(&rider), &body).await.expect(201);
        let wrong = json!({ "otp": if booked.json["delivery"]["code"] == "0000" { "0001" } else { "0000" } });
        let trip = self.cluster.accept(&driver).await;
        self.cluster
            .post(&format!("/v1/trips/{trip}/start"), Caller::Nobody, &json!({}))
            .await
            .expect(200);
        self.cluster.step(&driver, &trip, &["pause"]).await;
        let give_up = format!("POST /v1/trips/{trip}/undeliverable");
        self.assert_refused(&give_up, "NOT_AT_PLACE", |a| a.driver(&driver)).await;
        self.cluster.ping(&driver, north_of(at, 2_000.0)).await;
        eventually("the car is found at the destination", async || {
            let refusal =
                self.cluster.post(&give_up[5..], Caller::Driver(&driver), &json!({})).await;
            (refusal.json["code"] != "NOT_AT_PLACE").then_some(())
        })
        .await;
        self.assert_refused(&give_up, "WAIT_LONGER", |a| a.driver(&driver)).await;
        let end = format!("POST /v1/trips/{trip}/end");
        self.assert_refused(&end, "PROOF_REQUIRED", |a| a.driver(&driver)).await;
        for code in ["INVALID_OTP"; 5].into_iter().chain(["OTP_TRIES_EXCEEDED"]) {
            self.assert_refused(&end, code, |a| a.driver(&driver).json(&wrong)).await;
        }
    }

    pub(super) async fn next_rides(&mut self) {
        let (driver, rider, at) = self.pair(46).await;
        self.cluster.book(&rider, at).await;
        let first = self.cluster.accept(&driver).await;
        self.cluster
            .post(&format!("/v1/trips/{first}/start"), Caller::Nobody, &json!({}))
            .await
            .expect(200);
        self.cluster.ping(&driver, north_of(at, 2_000.0)).await;
        self.cluster.book(&self.cluster.rider_at(2, "next").await, north_of(at, 2_000.0)).await;
        let next = self.cluster.accept(&driver).await;
        for step in ["arrive", "start"] {
            self.assert_refused(
                &format!("POST /v1/trips/{next}/{step}"),
                "EARLIER_TRIP_OPEN",
                |a| a.driver(&driver),
            )
            .await;
        }
    }
}
