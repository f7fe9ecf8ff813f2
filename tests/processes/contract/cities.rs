//! The errors of people's details, prices, cities and hotspots.

use super::Contract;
use serde_json::json;
use testkit::{Request, SQUARE, booking_body, eventually};

impl Contract {
    pub(super) async fn details(&mut self, nobody: &str, no_driver: &str) {
        let name = json!({ "name": "max" });
        let what = format!("PATCH /v1/riders/{nobody}");
        self.assert_refused(&what, "RIDER_NOT_FOUND", |request| request.json(&name)).await;
        let what = format!("PATCH /v1/drivers/{no_driver}");
        self.assert_refused(&what, "DRIVER_NOT_FOUND", |request| request.json(&name)).await;
        for method in ["PUT", "DELETE"] {
            let kyc =
                |request: Request| if method == "PUT" { request.json(&json!({})) } else { request };
            let what = format!("{method} /v1/drivers/{no_driver}/kyc");
            self.assert_refused(&what, "DRIVER_NOT_FOUND", kyc).await;
        }
        let rider = self.cluster.rider_at(1, "pam").await;
        let driver = self.cluster.driver_at(2, "pat").await;
        for who in [format!("riders/{rider}"), format!("drivers/{driver}")] {
            let other = json!({ "locale": "pt-BR" });
            self.assert_key_reuse_refused(
                &format!("PATCH /v1/{who}"),
                name.clone(),
                other,
                |request| request,
            )
            .await;
        }
        let verify = format!("PUT /v1/drivers/{driver}/kyc");
        self.assert_key_reuse_refused(&verify, json!({}), json!({ "for_s": 90 }), |request| {
            request
        })
        .await;
        let key = |request: Request| request.key(&format!("key of {verify}"));
        self.assert_refused(
            &format!("DELETE /v1/drivers/{driver}/kyc"),
            "IDEMPOTENCY_KEY_REUSED",
            key,
        )
        .await;
    }

    /// Returns the request for a hail of a free car.
    async fn hails(&mut self) -> String {
        let to = |lat: i32| json!({ "destination": { "lat": lat, "lng": 30 } });
        let car = async |name| {
            let driver = self.cluster.free_driver_at(1, name, (-30.0, 30.0)).await;
            let meta = format!("/v1/drivers/{driver}/meta");
            eventually("the car is seen", async || {
                (self.cluster.get(1, &meta).await.status == 200).then_some(())
            })
            .await;
            format!("POST /v1/drivers/{driver}/hails")
        };
        let (first, hail) = (car("hailed").await, car("still free").await);
        let booking = self.cluster.request(1, &first).key("hail").send().await.text("booking_id");
        self.assert_refused(&first, "IDEMPOTENCY_KEY_REUSED", |it| it.key("hail").json(&to(-30)))
            .await;
        let replace = format!("POST /v1/bookings/{booking}/replace");
        self.assert_refused(&replace, "BOOKING_ALREADY_ASSIGNED", |it| {
            it.json(&booking_body(SQUARE))
        })
        .await;
        self.assert_refused(&hail, "BAD_COORDINATE", |request| request.json(&to(91))).await;
        self.assert_refused(&hail, "RIDE_TOO_LONG", |request| request.json(&to(30))).await;
        hail
    }

    /// Cities and prices. They stay changed.
    pub(super) async fn prices(&mut self) {
        let rider = self.cluster.rider_at(1, "quinn").await;
        let here = booking_body(SQUARE);
        let mut far = here.clone();
        far["pickup"]["lat"] = json!(-91);
        self.assert_refused("POST /v1/quotes", "BAD_COORDINATE", |request| request.json(&far))
            .await;
        self.assert_refused("GET /v1/cars?lat=91&lng=0", "BAD_COORDINATE", |request| request).await;
        let mut long = here.clone();
        long["destination"] = json!({ "lat": -33.9, "lng": 151.2 });
        for what in ["POST /v1/quotes", "POST /v1/bookings"] {
            self.assert_refused(what, "RIDE_TOO_LONG", |request| request.rider(&rider).json(&long))
                .await;
        }
        let hail = self.hails().await;
        let surge = json!({ "surge_min_bp": 12_000, "surge_max_bp": 12_000 });
        let set = json!({ "version": 0, "body": { "base": surge } });
        self.cluster.request(1, "PUT /v1/documents/policy").json(&set).send().await.expect(200);
        let lat = SQUARE.0 + 5.0;
        let lng = SQUARE.1;
        let ring = json!([[lat, lng], [lat, lng + 1.0], [lat + 1.0, lng]]);
        let city = json!({
            "name": "Sampletown", "rings": [ring], "currency": "USD", "languages": ["en"],
            "time_zone": "America/New_York",
        });
        eventually("all nodes have the price", async || {
            for node in 1..=3 {
                let request =
                    self.cluster.request(node, "POST /v1/quotes").rider(&rider).json(&here);
                if request.send().await.expect(200).json["rides"][0]["surge"] != 1.2 {
                    return None;
                }
            }
            Some(())
        })
        .await;
        self.assert_refused("POST /v1/bookings", "PRICE_CHANGED", |request| {
            request.rider(&rider).json(&here)
        })
        .await;
        for is_off in [true, false] {
            let switch = self.cluster.request(1, "PUT /v1/documents/off.bookings.1");
            switch.json(&json!({ "body": is_off })).send().await.expect(200);
            for node in 1..=3 {
                eventually("a node knows the switch", async || {
                    let request =
                        self.cluster.request(node, "POST /v1/quotes").rider(&rider).json(&here);
                    ((request.send().await.status == 422) == is_off).then_some(())
                })
                .await;
            }
            if is_off {
                self.assert_refused(&hail, "CITY_CLOSED", |request| request).await;
            }
            for what in ["POST /v1/quotes", "POST /v1/bookings"].into_iter().filter(|_| is_off) {
                self.assert_refused(what, "CITY_CLOSED", |request| {
                    request.rider(&rider).json(&here)
                })
                .await;
            }
        }
        let set = json!({ "version": 0, "body": city });
        self.cluster.request(1, "PUT /v1/documents/city.1").json(&set).send().await.expect(200);
        eventually("all nodes have the city", async || {
            for node in 1..=3 {
                let request =
                    self.cluster.request(node, "POST /v1/quotes").rider(&rider).json(&here);
                if request.send().await.status != 422 {
                    return None;
                }
            }
            Some(())
        })
        .await;
        for what in ["POST /v1/quotes", "POST /v1/bookings"] {
            self.assert_refused(what, "NOT_SERVED", |request| request.rider(&rider).json(&here))
                .await;
        }
        self.assert_refused(&hail, "NOT_SERVED", |request| request).await;
        let cars = format!("GET /v1/cars?lat={}&lng={}", SQUARE.0, SQUARE.1);
        self.assert_refused(&cars, "NOT_SERVED", |request| request).await;
        let policy = format!("GET /v1/policy/at?lat={}&lng={}", SQUARE.0, SQUARE.1);
        self.assert_refused(&policy, "NOT_SERVED", |request| request).await;
        self.assert_refused("GET /v1/policy/at?lat=91&lng=0", "BAD_COORDINATE", |request| request)
            .await;
    }

    /// Runs last, because it sets a city: other places are not served after that.
    pub(super) async fn hotspots(&mut self) {
        let hotspots = |lat: i32| format!("GET /v1/hotspots?lat={lat}&lng=1&vehicle_type=SEDAN");
        self.assert_refused(&hotspots(91), "BAD_COORDINATE", |request| request).await;
        self.assert_refused("GET /v1/cities/77/market", "DOCUMENT_NOT_FOUND", |request| request)
            .await;
        for method in ["GET", "DELETE"] {
            let unknown = format!("{method} /v1/cities/77/travel-times");
            self.assert_refused(&unknown, "DOCUMENT_NOT_FOUND", |request| request).await;
        }
        let city = json!({
            "name": "Sampletown", "rings": [[[10.0, 20.0], [10.0, 21.0], [11.0, 21.0]]],
            "currency": "USD", "languages": ["en"], "time_zone": "America/New_York",
        });
        let set = self.cluster.request(1, "PUT /v1/documents/city.78");
        set.json(&json!({ "version": 0, "body": city })).send().await.expect(200);
        for node in self.cluster.running() {
            eventually("a node knows the city", async || {
                let response = self.cluster.get(node, "/v1/cities/78/market").await;
                (response.status == 200).then_some(())
            })
            .await;
        }
        self.cluster.get(1, "/v1/cities/78/travel-times").await.expect(200);
        self.cluster.request(1, "DELETE /v1/cities/78/travel-times").send().await.expect(204);
        self.assert_refused(&hotspots(1), "NOT_SERVED", |request| request).await;
    }
}
