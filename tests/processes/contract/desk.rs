//! The codes of a changed booking, a new search and extras.

use super::Contract;
use crate::support::people::Caller;
use serde_json::json;
use testkit::{booking_body, eventually, now_ms, unknown};

impl Contract {
    pub(super) async fn changed_bookings(&mut self) {
        let patch = |booking: &str| format!("PATCH /v1/bookings/{booking}");
        let again = |booking: &str| format!("POST /v1/bookings/{booking}/search-again");
        let (note, nobody) = (json!({ "note": "side door" }), unknown(7));
        self.assert_refused(&patch(&nobody.booking), "BOOKING_NOT_FOUND", |a| a.json(&note)).await;
        self.assert_refused(&again(&nobody.booking), "BOOKING_NOT_FOUND", |a| a).await;
        let replace = |booking: &str| format!("POST /v1/bookings/{booking}/replace");
        let ride = booking_body((10.0, 10.0));
        self.assert_refused(&replace(&nobody.booking), "BOOKING_NOT_FOUND", |a| a.json(&ride))
            .await;
        let promised = format!("GET /v1/drivers/{}/promises", nobody.driver);
        self.assert_refused(&promised, "DRIVER_NOT_FOUND", |a| a).await;
        let extras = format!("GET /v1/trips/{}/extras", nobody.trip);
        self.assert_refused(&extras, "TRIP_NOT_FOUND", |a| a).await;

        let (driver, rider, booking, trip) = self.trip(71, &[]).await;
        for (field, code) in
            [("agreed_minor", "INVALID_AGREED_PRICE"), ("tip_minor", "INVALID_TIP")]
        {
            let too_much = json!({ field: 1_000_000 });
            self.assert_refused(&patch(&booking), code, |a| a.json(&too_much)).await;
        }
        self.assert_refused(&patch(&booking), "UNAUTHORIZED", |a| {
            a.rider(&nobody.rider).json(&note)
        })
        .await;
        self.assert_key_reuse_refused(
            &patch(&booking),
            note.clone(),
            json!({ "note": null }),
            |a| a,
        )
        .await;
        self.assert_refused(&again(&booking), "BOOKING_ALREADY_ASSIGNED", |a| a).await;
        self.refuses_key_of(&patch(&booking), &again(&booking), |a| a.json(&json!({}))).await;
        let start = format!("/v1/trips/{trip}/start");
        self.cluster.post(&start, Caller::Nobody, &json!({})).await.expect(200);
        self.assert_refused(&replace(&booking), "CANNOT_CANCEL_IN_PROGRESS", |a| a.json(&ride))
            .await;
        self.cluster.step(&driver, &trip, &["end"]).await;
        self.assert_refused(&replace(&booking), "BOOKING_ENDED", |a| a.json(&ride)).await;
        self.assert_key_reuse_refused(&replace(&booking), ride, note.clone(), |a| a).await;
        self.assert_refused(&patch(&booking), "BOOKING_ENDED", |a| a.json(&note)).await;
        self.assert_refused(&again(&booking), "BOOKING_ENDED", |a| a).await;

        let mut later = booking_body((10.0, 10.0));
        let tomorrow =
            jiff::Timestamp::from_millisecond((now_ms() + 86_400_000).try_into().unwrap());
        later["pickup_at"] = json!(tomorrow.unwrap().to_string());
        let later =
            self.cluster.post("/v1/bookings", Caller::Rider(&rider), &later).await.expect(201);
        self.assert_refused(&again(&later.text("booking_id")), "BOOKING_SCHEDULED", |a| a).await;
    }

    /// A rider whose booking has expired may have booked again.
    pub(super) async fn search_of_a_busy_rider(&mut self) {
        let rider = self.cluster.rider_at(2, "ada 72").await;
        let read = self.cluster.get(1, "/v1/documents/policy").await.expect(200).json;
        let mut body = read["body"].clone();
        let brief = json!({ "where": { "needs": ["custom_8"] }, "set": { "booking_ttl_ms": 1 } });
        body["rules"].as_array_mut().unwrap().push(brief);
        let edit = json!({ "version": read["version"], "body": body });
        self.cluster.request(1, "PUT /v1/documents/policy").json(&edit).send().await.expect(200);
        for node in 2..=3 {
            eventually("each node has the rule", async || {
                let policy = self.cluster.get(node, "/v1/documents/policy").await;
                (policy.json["version"] != read["version"]).then_some(())
            })
            .await;
        }
        let mut ride = booking_body((10.0, 10.0));
        ride["capabilities"] = json!(["custom_8"]);
        let first =
            self.cluster.post("/v1/bookings", Caller::Rider(&rider), &ride).await.expect(201);
        let path = format!("/v1/bookings/{}", first.text("booking_id"));
        eventually("the booking expires", async || {
            (self.cluster.get(1, &path).await.json["status"] == "REQUEST_EXPIRED").then_some(())
        })
        .await;
        self.cluster.book(&rider, (10.0, 10.0)).await;
        self.assert_refused(
            &format!("POST {path}/search-again"),
            "RIDER_HAS_ACTIVE_BOOKING",
            |a| a,
        )
        .await;
    }
}
