//! The contract with phones. A live node's own document lists the endpoints and their error codes.
//! The test reaches every row of that table through the public API, and fails if a response is not
//! in it.

mod apps;
mod cities;
mod contacts;
mod desk;
mod emergencies;
mod itineraries;
mod logins;
mod own_rules;
mod payments;
mod wallets;

use crate::support::emulator::Emulator;
use crate::support::nodes::{Cluster, PHONE, table_from};
use crate::support::people::Caller;
use proto::ZoneId;
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use testkit::{LatLng, Request, SQUARE, booking_body, north_of, now_ms, unknown};

/// Offers expire so soon that a test can wait for it, and not before it accepts the others.
const SHORT_OFFER_FLAGS: [&str; 2] =
    ["--set=policy.offer_ttl_ms=6000", "--set=policy.offer_shown_ms=2000"];
/// Codes that any endpoint may return. The tests of these codes reach them.
const COMMON_CODES: [&str; 11] = [
    "WRONG_REGION",
    "BAD_REQUEST",
    "TOO_LARGE",
    "UNSUPPORTED_ENCODING",
    "OVERLOADED",
    "RETRY",
    "NOT_OWNER",
    "NOT_READY",
    "UNAUTHENTICATED",
    "FORBIDDEN",
    "RATE_LIMITED",
];

/// An endpoint and one of its codes.
type Row = (String, String);

/// The codes in the document, and the codes that were reached.
struct Contract {
    cluster: Cluster,
    /// Codes by status, for each endpoint `METHOD /path/{id}`.
    stated: BTreeMap<String, BTreeMap<u16, BTreeSet<String>>>,
    reached: BTreeSet<Row>,
}

impl Contract {
    async fn of(cluster: Cluster) -> Self {
        let document = cluster.get(1, "/v1/openapi.json").await.expect(200).json;
        let mut stated = BTreeMap::new();
        for (path, methods) in document["paths"].as_object().unwrap() {
            for (method, operation) in methods.as_object().unwrap() {
                let mut codes = BTreeMap::new();
                for (status, response) in operation["responses"].as_object().unwrap() {
                    let listed = response["x-codes"].as_array().into_iter().flatten();
                    let listed = listed.map(|code| code.as_str().unwrap().to_owned()).collect();
                    codes.insert(status.parse().unwrap(), listed);
                }
                stated.insert(format!("{} {path}", method.to_uppercase()), codes);
            }
        }
        Self { cluster, stated, reached: BTreeSet::new() }
    }

    /// Returns the endpoint of a request. Literal paths take precedence over those with an id.
    fn endpoint(&self, what: &str) -> String {
        let (method, path) = what.split_once(' ').unwrap();
        let path = path.split('?').next().unwrap();
        let fits = |template: &&String| {
            let (of, template) = template.split_once(' ').unwrap();
            let a = path.split('/');
            let b = template.split('/');
            of == method
                && a.clone().count() == b.clone().count()
                && a.zip(b).all(|(a, b)| a == b || b.starts_with('{'))
        };
        let mut all: Vec<_> = self.stated.keys().filter(fits).collect();
        all.sort_by_key(|template| template.matches('{').count());
        all.first().unwrap_or_else(|| panic!("{what} is not in the document")).to_string()
    }

    /// Sends a request that must be refused with a code, and checks that the document lists the
    /// code.
    async fn assert_refused(&mut self, what: &str, code: &str, with: impl Fn(Request) -> Request) {
        let response = with(self.cluster.request(self.cluster.any(), what)).send().await;
        assert_eq!(response.json["code"], code, "{what}: {}", response.text);
        let endpoint = self.endpoint(what);
        let stated = self.stated[&endpoint].get(&response.status);
        let stated = stated.is_some_and(|codes| codes.contains(code));
        assert!(stated, "the document of {endpoint} lacks {} {code}", response.status);
        self.reached.insert((endpoint, code.to_owned()));
    }

    /// Repeats a key with another body, in which `different` replaces or adds fields of the first
    /// one.
    async fn assert_key_reuse_refused(
        &mut self,
        what: &str,
        first: Value,
        different: Value,
        with: impl Fn(Request) -> Request,
    ) {
        let key = format!("key of {what}");
        let mut other = first.clone();
        for (name, value) in different.as_object().unwrap() {
            other[name] = value.clone();
        }
        with(self.cluster.request(self.cluster.any(), what).key(&key).json(&first)).send().await;
        self.assert_refused(what, "IDEMPOTENCY_KEY_REUSED", |request| {
            with(request.key(&key).json(&other))
        })
        .await;
    }

    /// Uses the key of an earlier request, for endpoints whose bodies do not differ.
    async fn refuses_key_of(
        &mut self,
        earlier: &str,
        what: &str,
        with: impl Fn(Request) -> Request,
    ) {
        let key = format!("key of {earlier} and {what}");
        with(self.cluster.request(self.cluster.any(), earlier).key(&key)).send().await;
        self.assert_refused(what, "IDEMPOTENCY_KEY_REUSED", |request| with(request.key(&key)))
            .await;
    }

    /// Creates a free driver and a rider, at a place that no other test uses.
    async fn pair(&self, number: u32) -> (String, String, LatLng) {
        let at = north_of(SQUARE, f64::from(number) * 15_000.0);
        let driver = self.cluster.free_driver_at(1, &format!("dee {number}"), at).await;
        let rider = self.cluster.rider_at(2, &format!("ada {number}")).await;
        (driver, rider, at)
    }

    /// Creates a trip and takes it through some steps.
    async fn trip(&self, number: u32, steps: &[&str]) -> (String, String, String, String) {
        let (driver, rider, at) = self.pair(number).await;
        let booking = self.cluster.book(&rider, at).await;
        let trip = self.cluster.accept(&driver).await;
        self.cluster.step(&driver, &trip, steps).await;
        (driver, rider, booking, trip)
    }

    async fn parties(&mut self) {
        let unknown = unknown(7);
        let driver = unknown.driver;
        let rider = unknown.rider;
        let other = json!({ "phone": PHONE });
        self.assert_key_reuse_refused(
            "POST /v1/riders",
            json!({ "name": "bob" }),
            other,
            |request| request,
        )
        .await;
        let car = json!({ "name": "dan", "vehicle": { "type": "SEDAN" } });
        let other = json!({ "city_id": 2 });
        self.assert_key_reuse_refused("POST /v1/drivers", car, other, |request| request).await;
        for path in ["", "/bookings", "/can_book"] {
            let what = format!("GET /v1/riders/{rider}{path}");
            self.assert_refused(&what, "RIDER_NOT_FOUND", |request| request).await;
        }
        self.bans(&rider, &driver).await;
        self.own_rules().await;
        self.details(&rider, &driver).await;
        for path in [
            "GET /",
            "GET //bookings",
            "GET //offers",
            "GET //can_accept_bookings",
            "GET //meta",
            "POST //online",
            "POST //hails",
            "POST //offline",
        ] {
            let what = path.replacen("/", &format!("/v1/drivers/{driver}"), 1);
            self.assert_refused(&what, "DRIVER_NOT_FOUND", |request| request).await;
        }
        let socket = |request: Request| {
            let request = request.header("connection", "upgrade").header("upgrade", "websocket");
            let request = request.header("sec-websocket-version", "13").driver(&driver);
            request.header("sec-websocket-key", "dGhlIHNhbXBsZSBub25jZQ==")
        };
        let what = format!("GET /v1/drivers/{driver}/stream");
        self.assert_refused(&what, "DRIVER_NOT_FOUND", socket).await;

        let unverified = json!({ "name": "kim", "vehicle": { "type": "SEDAN" } });
        let kim =
            self.cluster.post("/v1/drivers", Caller::Nobody, &unverified).await.text("driver_id");
        self.assert_refused(&format!("POST /v1/drivers/{kim}/online"), "KYC_REQUIRED", |request| {
            request
        })
        .await;
        self.assert_refused(&format!("GET /v1/drivers/{kim}/meta"), "DRIVER_NOT_SEEN", |request| {
            request
        })
        .await;
        let duty = |duty: &str| format!("POST /v1/drivers/{kim}/{duty}");
        self.refuses_key_of(&duty("offline"), &duty("online"), |request| request).await;
        self.refuses_key_of(&duty("online"), &duty("offline"), |request| request).await;
        let far = json!({ "driver_id": kim, "lat": 91, "lng": 0, "ts": 1 });
        self.assert_refused("PUT /v1/drivers/location", "BAD_COORDINATE", |request| {
            request.json(&far)
        })
        .await;
        let what = format!("POST /v1/drivers/{kim}/location");
        self.assert_refused(&what, "BAD_COORDINATE", |request| request.json(&far)).await;
        self.assert_refused("GET /v1/nearby?lat=91&lng=0", "BAD_COORDINATE", |request| request)
            .await;
        self.assert_refused("GET /v1/supply?lat=91&lng=0", "BAD_COORDINATE", |request| request)
            .await;
        let near = json!({ "near": { "lat": 91, "lng": 0 } });
        self.assert_refused("POST /v1/places/search", "BAD_COORDINATE", |request| {
            request.json(&near)
        })
        .await;
        let launch = "GET /v1/launch?lat=91&lng=0";
        self.assert_refused(launch, "BAD_COORDINATE", |request| request.rider(&rider)).await;
        for (header, id, code) in [
            ("x-driver-id", &kim, "NO_ACTIVE_TRIP"),
            ("x-driver-id", &driver, "DRIVER_NOT_FOUND"),
            ("x-user-id", &rider, "RIDER_NOT_FOUND"),
        ] {
            self.assert_refused("GET /v1/trips/active", code, |request| request.header(header, id))
                .await;
        }
    }

    async fn bans(&mut self, nobody: &str, no_driver: &str) {
        let while_ago = json!({ "for_s": 60, "reason": "no shows" });
        for method in ["PUT", "DELETE"] {
            let ban =
                |request: Request| if method == "PUT" { request.json(&while_ago) } else { request };
            let what = format!("{method} /v1/riders/{nobody}/ban");
            self.assert_refused(&what, "RIDER_NOT_FOUND", ban).await;
            let what = format!("{method} /v1/drivers/{no_driver}/ban");
            self.assert_refused(&what, "DRIVER_NOT_FOUND", ban).await;
        }
        let rider = self.cluster.rider_at(1, "max").await;
        let driver = self.cluster.driver_at(2, "moe").await;
        for who in [format!("riders/{rider}"), format!("drivers/{driver}")] {
            let ban = format!("PUT /v1/{who}/ban");
            let unban = format!("DELETE /v1/{who}/ban");
            let longer = json!({ "for_s": 90 });
            self.assert_key_reuse_refused(&ban, while_ago.clone(), longer, |request| request).await;
            let key = |request: Request| request.key(&format!("key of {ban}"));
            self.assert_refused(&unban, "IDEMPOTENCY_KEY_REUSED", key).await;
        }
        let body = booking_body(SQUARE);
        let book = |request: Request| request.rider(&rider).json(&body);
        self.assert_refused("POST /v1/bookings", "RIDER_BANNED", book).await;
        self.assert_refused(
            &format!("POST /v1/drivers/{driver}/online"),
            "DRIVER_BANNED",
            |request| request,
        )
        .await;
    }

    async fn bookings(&mut self) {
        let unknown = unknown(7);
        let body = booking_body(SQUARE);
        let stream = format!("GET /v1/bookings/{}/stream", unknown.booking);
        let explain = format!("GET /v1/bookings/{}/explain", unknown.booking);
        self.assert_refused(&explain, "BOOKING_NOT_FOUND", |request| request).await;
        let route = format!("GET /v1/bookings/{}/route", unknown.booking);
        self.assert_refused(&route, "BOOKING_NOT_FOUND", |request| request).await;
        self.assert_refused(&stream, "BOOKING_NOT_FOUND", |request| request).await;
        let book = "POST /v1/bookings";
        let mut far = body.clone();
        far["pickup"]["lat"] = json!(-91);
        let rider = self.cluster.rider_at(1, "fay").await;
        self.assert_refused(book, "BAD_COORDINATE", |request| request.rider(&rider).json(&far))
            .await;
        let nobody = |request: Request| request.rider(&unknown.rider).json(&body);
        self.assert_refused(book, "RIDER_NOT_FOUND", nobody).await;
        let other = json!({ "seats": 2 });
        self.assert_key_reuse_refused(book, body.clone(), other, |request| request.rider(&rider))
            .await;
        let again = |request: Request| request.rider(&rider).json(&body);
        self.assert_refused(book, "RIDER_HAS_ACTIVE_BOOKING", again).await;

        let what = format!("GET /v1/bookings/{}", unknown.booking);
        self.assert_refused(&what, "BOOKING_NOT_FOUND", |request| request).await;
        let what = format!("POST /v1/bookings/{}/cancel", unknown.booking);
        self.assert_refused(&what, "BOOKING_NOT_FOUND", |request| request.rider(&rider)).await;
        let (_, rider, booking, _) = self.trip(1, &[]).await;
        let cancel = format!("POST /v1/bookings/{booking}/cancel");
        self.assert_refused(&cancel, "UNAUTHORIZED", |request| request.rider(&unknown.rider)).await;
        let fee = |trip: &str| format!("GET /v1/policies/cancellation-fee?trip_id={trip}");
        self.assert_refused(&fee(&unknown.trip), "TRIP_NOT_FOUND", |request| request).await;
        let cancelled = self.cluster.request(1, &cancel).rider(&rider).send().await.expect(200);
        self.assert_refused(&fee(&cancelled.text("trip_id")), "TRIP_CANCELLED", |request| request)
            .await;
        let (driver, rider, booking, trip) = self.trip(2, &["start"]).await;
        for what in [format!("POST /v1/bookings/{booking}/cancel"), fee(&trip)] {
            self.assert_refused(&what, "CANNOT_CANCEL_IN_PROGRESS", |request| {
                request.rider(&rider)
            })
            .await;
        }
        self.cluster.step(&driver, &trip, &["end"]).await;
        self.assert_refused(&fee(&trip), "TRIP_ALREADY_COMPLETED", |request| request).await;
        let cancel = format!("POST /v1/bookings/{booking}/cancel");
        self.assert_refused(&cancel, "BOOKING_ENDED", |request| request.rider(&rider)).await;
        let other = json!({ "reason": "too late" });
        self.assert_key_reuse_refused(&cancel, json!({}), other, |request| request.rider(&rider))
            .await;
    }

    async fn offers(&mut self) {
        let unknown = unknown(7);
        let accept = "POST /v1/trips/accept";
        let of = |offer: &str| json!({ "offer_id": offer });
        let nothing = of(&unknown.offer);
        let decline = |offer: &str| format!("POST /v1/offers/{offer}/decline");
        let no_offer = decline(&unknown.offer);
        let nobody = unknown.driver;
        self.assert_refused(accept, "DRIVER_NOT_FOUND", |a| a.driver(&nobody).json(&nothing)).await;
        self.assert_refused(&no_offer, "DRIVER_NOT_FOUND", |request| request.driver(&nobody)).await;

        // One offer expires, one loses its booking to a cancel, and one is accepted.
        let (driver, rider, at) = self.pair(3).await;
        self.assert_refused(accept, "OFFER_NOT_FOUND", |a| a.driver(&driver).json(&nothing)).await;
        self.assert_refused(&no_offer, "OFFER_NOT_FOUND", |request| request.driver(&driver)).await;
        let lapses = self.cluster.book(&rider, at).await;
        let lapsed =
            self.cluster.wait_for_offer(&driver).await["offer_id"].as_str().unwrap().to_owned();
        self.cluster
            .wait_for_field(&format!("/v1/drivers/{driver}"), "current_offer_id", Value::Null)
            .await;
        self.assert_refused(&decline(&lapsed), "OFFER_EXPIRED", |request| request.driver(&driver))
            .await;
        self.assert_refused(accept, "OFFER_EXPIRED", |a| a.driver(&driver).json(&of(&lapsed)))
            .await;
        let online = format!("POST /v1/drivers/{driver}/online");
        self.refuses_key_of(&online, &decline(&lapsed), |request| request.driver(&driver)).await;
        let cancel = format!("/v1/bookings/{lapses}/cancel");
        self.cluster.post(&cancel, Caller::Rider(&rider), &json!({})).await.expect(200);

        let (driver, rider, at) = self.pair(4).await;
        let booking = self.cluster.book(&rider, at).await;
        let taken =
            self.cluster.wait_for_offer(&driver).await["offer_id"].as_str().unwrap().to_owned();
        let cancel = format!("/v1/bookings/{booking}/cancel");
        self.cluster.post(&cancel, Caller::Rider(&rider), &json!({})).await.expect(200);
        self.cluster
            .wait_for_field(&format!("/v1/drivers/{driver}"), "current_offer_id", Value::Null)
            .await;
        self.assert_refused(accept, "OFFER_TAKEN", |a| a.driver(&driver).json(&of(&taken))).await;
        self.assert_refused(&decline(&taken), "OFFER_TAKEN", |request| request.driver(&driver))
            .await;

        let (driver, rider, at) = self.pair(5).await;
        self.cluster.book(&rider, at).await;
        let offer =
            self.cluster.wait_for_offer(&driver).await["offer_id"].as_str().unwrap().to_owned();
        self.assert_key_reuse_refused(accept, of(&offer), of(&lapsed), |request| {
            request.driver(&driver)
        })
        .await;
        let other_key = |request: Request| request.driver(&driver).key("another").json(&of(&offer));
        self.assert_refused(accept, "OFFER_ALREADY_ACCEPTED", other_key).await;
        self.assert_refused(&decline(&offer), "OFFER_ALREADY_ACCEPTED", |request| {
            request.driver(&driver)
        })
        .await;
        self.assert_refused(accept, "DRIVER_BUSY", |a| a.driver(&driver).json(&nothing)).await;
        let offline = format!("POST /v1/drivers/{driver}/offline");
        self.assert_refused(&offline, "DRIVER_BUSY", |request| request).await;
    }

    /// Tests offers to drivers of the operator's choice.
    async fn chosen_drivers(&mut self) {
        let unknown = unknown(7);
        let to = |driver: &str| json!({ "driver_id": driver });
        let offers = |booking: &str| format!("POST /v1/bookings/{booking}/offers");
        let (busy, _, assigned, _) = self.trip(9, &[]).await;
        let (free, _, ended, _) = self.trip(10, &["start", "end"]).await;
        self.cluster
            .wait_for_field(&format!("/v1/drivers/{free}"), "can_accept_bookings", true)
            .await;
        let to_free = to(&free);
        let nothing = offers(&unknown.booking);
        self.assert_refused(&nothing, "BOOKING_NOT_FOUND", |request| request.json(&to_free)).await;
        let assigned = offers(&assigned);
        self.assert_refused(&assigned, "BOOKING_ALREADY_ASSIGNED", |request| {
            request.json(&to_free)
        })
        .await;
        self.assert_refused(&offers(&ended), "BOOKING_ENDED", |request| request.json(&to_free))
            .await;

        let rider = self.cluster.rider_at(1, "una").await;
        let waits = self.cluster.book(&rider, north_of(SQUARE, 165_000.0)).await;
        let waits = offers(&waits);
        let register = async |cluster: &Cluster, kind: &str, verified: bool| {
            let name = format!("{kind} {verified}");
            let body =
                json!({ "name": name, "vehicle": { "type": kind }, "kyc_verified": verified });
            cluster.post("/v1/drivers", Caller::Nobody, &body).await.expect(201).text("driver_id")
        };
        let suv = register(&self.cluster, "SUV", true).await;
        let unverified = register(&self.cluster, "SEDAN", false).await;
        let other = register(&self.cluster, "SEDAN", true).await;
        for (driver, code) in [
            (&unknown.driver, "DRIVER_NOT_FOUND"),
            (&suv, "DRIVER_UNSUITABLE"),
            (&unverified, "KYC_REQUIRED"),
            (&busy, "DRIVER_BUSY"),
            (&other, "DRIVER_OFFLINE"),
        ] {
            self.assert_refused(&waits, code, |request| request.json(&to(driver))).await;
        }
        let hail = |driver: &str| format!("POST /v1/drivers/{driver}/hails");
        for (driver, code) in
            [(&unverified, "KYC_REQUIRED"), (&busy, "DRIVER_BUSY"), (&other, "DRIVER_OFFLINE")]
        {
            self.assert_refused(&hail(driver), code, |request| request).await;
        }
        let online = format!("/v1/drivers/{other}/online");
        self.cluster.post(&online, Caller::Nobody, &json!({})).await.expect(200);
        self.assert_refused(&waits, "DRIVER_NOT_SEEN", |request| request.json(&to(&other))).await;
        self.assert_refused(&hail(&other), "NOT_AT_PLACE", |request| request).await;
        let ban = self.cluster.request(1, &format!("PUT /v1/drivers/{other}/ban"));
        ban.json(&json!({ "for_s": 60 })).send().await.expect(200);
        self.assert_refused(&waits, "DRIVER_BANNED", |request| request.json(&to(&other))).await;
        self.assert_refused(&hail(&other), "DRIVER_BANNED", |request| request).await;

        self.cluster.ping(&free, north_of(SQUARE, 150_000.0)).await;
        self.assert_key_reuse_refused(&waits, to_free, to(&other), |request| request).await;
    }

    async fn trips(&mut self) {
        let unknown = unknown(7);
        let nobody = unknown.driver;
        let steps = ["arrive", "start", "pause", "resume", "end", "cancel"];
        self.assert_refused(&format!("GET /v1/trips/{}", unknown.trip), "TRIP_NOT_FOUND", |a| a)
            .await;
        for step in steps {
            let what = format!("POST /v1/trips/{}/{step}", unknown.trip);
            self.assert_refused(&what, "TRIP_NOT_FOUND", |request| request.driver(&nobody)).await;
        }
        for path in ["trail", "receipt"] {
            let what = format!("GET /v1/trips/{}/{path}", unknown.trip);
            self.assert_refused(&what, "TRIP_NOT_FOUND", |request| request).await;
        }
        let (driver, _, _, trip) = self.trip(6, &[]).await;
        let suv = json!({ "vehicle": { "type": "SUV" } });
        let change = format!("PATCH /v1/drivers/{driver}");
        self.assert_refused(&change, "DRIVER_BUSY", |request| request.json(&suv)).await;
        self.assert_refused(&format!("GET /v1/trips/{trip}/receipt"), "TRIP_NOT_OVER", |request| {
            request
        })
        .await;
        let far = json!({ "lat": 91, "lng": 0 });
        for (step, field) in [("start", "location"), ("end", "dropoff"), ("cancel", "location")] {
            let what = format!("POST /v1/trips/{trip}/{step}");
            let body = json!({ field: far });
            self.assert_refused(&what, "BAD_COORDINATE", |a| a.driver(&driver).json(&body)).await;
        }
        let positions = |lat: i32| json!({ "locations": [{ "lat": lat, "lng": -73.98, "recorded_at_ms": now_ms() }] });
        for method in ["POST", "PATCH"] {
            let what = format!("{method} /v1/trips/{trip}/location");
            let near = positions(40);
            let far = positions(91);
            self.assert_refused(&what, "BAD_COORDINATE", |a| a.driver(&driver).json(&far)).await;
            self.assert_refused(&what, "UNAUTHORIZED_DRIVER", |a| a.driver(&nobody).json(&near))
                .await;
            let what = format!("{method} /v1/trips/{}/location", unknown.trip);
            self.assert_refused(&what, "TRIP_NOT_FOUND", |a| a.driver(&driver).json(&near)).await;
        }
        for step in steps {
            let what = format!("POST /v1/trips/{trip}/{step}");
            self.assert_refused(&what, "UNAUTHORIZED_DRIVER", |request| request.driver(&nobody))
                .await;
            if ["pause", "resume", "end"].contains(&step) {
                self.assert_refused(&what, "TRIP_NOT_STARTED", |request| request.driver(&driver))
                    .await;
            }
        }
        let cancel = format!("POST /v1/trips/{trip}/cancel");
        self.assert_refused(&cancel, "UNAUTHORIZED", |request| request.rider(&unknown.rider)).await;
        for (step, code) in [
            ("arrive", "TRIP_ALREADY_STARTED"),
            ("start", "TRIP_ALREADY_STARTED"),
            ("cancel", "CANNOT_CANCEL_IN_PROGRESS"),
            ("resume", "TRIP_NOT_PAUSED"),
        ] {
            self.cluster
                .step(&driver, &trip, if step == "arrive" { &["start"] } else { &[] })
                .await;
            let what = format!("POST /v1/trips/{trip}/{step}");
            self.assert_refused(&what, code, |request| request.driver(&driver)).await;
        }
        self.cluster.step(&driver, &trip, &["pause"]).await;
        let pause = format!("POST /v1/trips/{trip}/pause");
        self.assert_refused(&pause, "TRIP_ALREADY_PAUSED", |request| request.driver(&driver)).await;
        self.cluster.step(&driver, &trip, &["end"]).await;
        for step in steps {
            let code =
                if step == "cancel" { "TRIP_ALREADY_COMPLETED" } else { "TRIP_ALREADY_ENDED" };
            let what = format!("POST /v1/trips/{trip}/{step}");
            self.assert_refused(&what, code, |request| request.driver(&driver)).await;
        }
        let (driver, _, _, trip) = self.trip(7, &["cancel"]).await;
        for step in steps {
            let what = format!("POST /v1/trips/{trip}/{step}");
            self.assert_refused(&what, "TRIP_CANCELLED", |request| request.driver(&driver)).await;
            let other = if step == "cancel" { "arrive" } else { "cancel" };
            let earlier = format!("POST /v1/trips/{trip}/{other}");
            self.refuses_key_of(&earlier, &what, |request| request.driver(&driver)).await;
        }
    }

    async fn ratings(&mut self) {
        let unknown = unknown(7);
        let rate = |trip: &str| format!("POST /v1/trips/{trip}/rating");
        let five = json!({ "stars": 5 });
        let (driver, rider, _, trip) = self.trip(12, &["start"]).await;
        let nothing = rate(&unknown.trip);
        self.assert_refused(&nothing, "TRIP_NOT_FOUND", |a| a.rider(&rider).json(&five)).await;
        let what = rate(&trip);
        self.assert_refused(&what, "UNAUTHORIZED", |a| a.rider(&unknown.rider).json(&five)).await;
        let nobody = unknown.driver;
        self.assert_refused(&what, "UNAUTHORIZED_DRIVER", |a| a.driver(&nobody).json(&five)).await;
        self.assert_refused(&what, "RATING_CLOSED", |a| a.rider(&rider).json(&five)).await;
        self.cluster.step(&driver, &trip, &["end"]).await;
        self.assert_key_reuse_refused(&what, five, json!({ "stars": 4 }), |a| a.rider(&rider))
            .await;
    }

    /// Tests a trip that needs a code to start.
    async fn codes(&mut self) {
        let (driver, rider, _, trip) = self.trip(8, &[]).await;
        let nobody = unknown(1);
        for (what, code) in [
            (format!("DELETE /v1/riders/{rider}"), "ERASURE_BLOCKED"),
            (format!("DELETE /v1/drivers/{driver}"), "ERASURE_BLOCKED"),
            (format!("DELETE /v1/riders/{}", nobody.rider), "RIDER_NOT_FOUND"),
            (format!("DELETE /v1/drivers/{}", nobody.driver), "DRIVER_NOT_FOUND"),
        ] {
            self.assert_refused(&what, code, |request| request).await;
        }
        let shown = self.cluster.request(1, &format!("GET /v1/trips/{trip}"));
        let shown = shown.rider(&rider).send().await.expect(200).json;
        let right: u16 = shown["otp"].as_str().unwrap().parse().unwrap();
        let start = format!("POST /v1/trips/{trip}/start");
        self.assert_refused(&start, "INVALID_OTP", |request| request.driver(&driver)).await;
        for n in 1..=5 {
            let wrong = json!({ "otp": format!("{:04}", (right + n) % 10_000) });
            self.assert_refused(&start, "INVALID_OTP", |a| a.driver(&driver).json(&wrong)).await;
        }
        let right = json!({ "otp": format!("{right:04}") });
        self.assert_refused(&start, "OTP_TRIES_EXCEEDED", |a| a.driver(&driver).json(&right)).await;
        // An operator, who names no party, can start the trip without a code.
        self.cluster.post(&start[5..], Caller::Nobody, &json!({})).await.expect(200);
    }

    async fn operations(&mut self) {
        for word in ["drain", "activate"] {
            let what = format!("POST /v1/cluster/nodes/77/{word}");
            self.assert_refused(&what, "NODE_NOT_FOUND", |request| request).await;
        }
        self.assert_refused(
            "GET /v1/cluster/backups/object?handle=x",
            "BACKUP_EXPIRED",
            |request| request,
        )
        .await;
        self.assert_refused("POST /v1/cluster/archive/adopt", "NO_SUCH_PATH", |request| request)
            .await;
        self.assert_refused("DELETE /v1/cluster/nodes/77", "NODE_NOT_FOUND", |request| request)
            .await;
        self.assert_refused("DELETE /v1/cluster/nodes/3", "NODE_IN_USE", |request| request).await;
        self.assert_refused("POST /v1/cluster/nodes/3/drain", "TOO_FEW_NODES", |request| request)
            .await;
        let late = json!({ "version": 77, "set": {} });
        self.assert_refused("PATCH /v1/policy", "POLICY_CHANGED", |request| request.json(&late))
            .await;
        let late = json!({ "version": 77, "body": { "base": {} } });
        self.assert_refused("PUT /v1/documents/policy", "POLICY_CHANGED", |request| {
            request.json(&late)
        })
        .await;
        self.assert_refused("PUT /v1/documents/nothing", "DOCUMENT_NOT_FOUND", |request| {
            request.json(&late)
        })
        .await;
        for path in ["", "/history"] {
            let what = format!("GET /v1/documents/off.surge{path}");
            self.assert_refused(&what, "DOCUMENT_NOT_FOUND", |request| request).await;
        }
        self.assert_refused("GET /v1/texts/pt", "DOCUMENT_NOT_FOUND", |request| request).await;
        let late = json!({ "version": 77, "zones": [] });
        self.assert_refused("PUT /v1/zones", "POLICY_CHANGED", |request| request.json(&late)).await;
        let far = json!({ "lat": 91, "lng": 0 });
        let far = json!({ "version": 0, "zones": [{ "name": "far", "ring": [far, far, far] }] });
        self.assert_refused("PUT /v1/zones", "BAD_COORDINATE", |request| request.json(&far)).await;
        let nowhere = format!("GET /v1/zones/{}/queue", ZoneId::of_name("nowhere"));
        self.assert_refused(&nowhere, "ZONE_NOT_FOUND", |request| request).await;
        self.assert_refused("GET /v1/events/schemas/trip.flown", "NO_SUCH_PATH", |request| request)
            .await;
        self.assert_refused("GET /v1/sinks/nothing", "SINK_NOT_FOUND", |request| request).await;
        self.assert_refused("DELETE /v1/sinks/nothing", "SINK_NOT_FOUND", |request| request).await;
        let now = json!({ "at_ms": now_ms() });
        let cursor = "PUT /v1/sinks/nothing/cursor";
        self.assert_refused(cursor, "SINK_NOT_FOUND", |request| request.json(&now)).await;
        for path in ["cities/7/take", "drill"] {
            let what = format!("POST /v1/regions/{path}");
            self.assert_refused(&what, "DOCUMENT_NOT_FOUND", |request| request).await;
        }
        let place = format!("GET /v1/drivers/{}/queue", unknown(7).driver);
        self.assert_refused(&place, "NOT_QUEUED", |request| request).await;
    }
}

#[tokio::test]
async fn every_row_of_the_table_of_endpoints_and_codes_is_reached() {
    let mut contract = Contract::of(Cluster::start(3, &SHORT_OFFER_FLAGS).await).await;
    contract.parties().await;
    contract.bookings().await;
    contract.offers().await;
    contract.chosen_drivers().await;
    contract.trips().await;
    contract.ratings().await;
    contract.stops().await;
    contract.waits().await;
    contract.another_car().await;
    contract.later().await;
    contract.no_payments().await;
    contract.contacts().await;
    contract.operations().await;
    contract.emergencies().await;
    contract.logins().await;
    // From here on, the city serves only a small area.
    let reroute = contract.open_trip().await;
    contract.prices().await;
    contract.far_stops(reroute).await;
    contract.hotspots().await;
    let Contract { cluster, stated, reached } = contract;
    drop(cluster);
    let cluster = Cluster::start(
        3,
        &[
            "--set=policy.start_code=per-trip",
            "--set=policy.next_within_ms=60000",
            apps::MIN_APP_VERSION_FLAG,
        ],
    )
    .await;
    let mut contract = Contract { cluster, stated, reached };
    contract.codes().await;
    contract.old_apps().await;
    contract.deliveries().await;
    contract.changed_bookings().await;
    contract.search_of_a_busy_rider().await;
    contract.next_rides().await;
    let Contract { cluster, stated, reached } = contract;
    drop(cluster);
    let emulator = Emulator::start(&[]).await;
    let cluster = Cluster::start(3, &[&table_from("payments", emulator.file())]).await;
    let mut contract = Contract { cluster, stated, reached };
    contract.payments(&emulator).await;
    contract.wallets().await;
    let stated: BTreeSet<Row> = contract
        .stated
        .iter()
        .flat_map(|(endpoint, codes)| {
            codes.values().flatten().map(|code| (endpoint.clone(), code.clone()))
        })
        .filter(|(_, code)| !COMMON_CODES.contains(&&**code))
        .filter(|(_, code)| !payments::CODES_TESTED_ELSEWHERE.contains(&&**code))
        // These clusters have no tokens. `node/tests/it/logins.rs` reaches it.
        .filter(|(_, code)| code != "TOO_MANY_REVOCATIONS")
        // These clusters have no devices. `node/tests/it/tracker.rs` reaches it.
        .filter(|(_, code)| code != "OTHER_DEVICE")
        // These clusters send no SMS. `node/tests/it/sign_up.rs` and the browser test `sign-up`
        // reach them.
        .filter(|(endpoint, _)| endpoint != "POST /v1/sign-up/redeem")
        // These clusters have no taximeters. `node/tests/it/hails.rs` reaches it.
        .filter(|(_, code)| code != "INVALID_METER_READING")
        // Only a raise can exceed the wallet. `domain/tests/it/books` reaches it.
        .filter(|(endpoint, code)| {
            !(endpoint == "POST /v1/payments/{id}/pay" && code == "WALLET_TOO_LOW")
        })
        // It takes three waiting bills. `node/tests/it/bills.rs` reaches it.
        .filter(|(_, code)| code != "BILLS_WAITING")
        // A share can be paid for three days. `domain/tests/wallets.rs` reaches the end of them.
        .filter(|(endpoint, code)| !(endpoint.ends_with("/split/pay") && code == "SPLIT_CLOSED"))
        // A replacement runs the checks of a new booking. `node/tests/it/diary.rs` reaches some of
        // them there.
        .filter(|(endpoint, code)| {
            let of_new = ("POST /v1/bookings".to_owned(), code.clone());
            !(endpoint.ends_with("/replace") && contract.reached.contains(&of_new))
        })
        // These clusters send no payment links. Behind a valid one are the checks of the payment's
        // own endpoints, and `node/tests/it/payment_link.rs` reaches some of them there.
        .filter(|(endpoint, code)| {
            let own = endpoint.replace("/payment-link", "/payments/{id}");
            own == *endpoint || !contract.reached.contains(&(own, code.clone()))
        })
        // `web/dev/e2e/paying.mjs` has a link and a provider, and
        // `node/tests/it/bills/late_rides.rs` a clock that ends the free time.
        .filter(|(endpoint, code)| {
            !(endpoint.ends_with("/payment-link/pay") && code == "CARD_NOT_READY"
                || endpoint.ends_with("/cancel") && code == "PRICE_NOT_ACCEPTED")
        })
        // `node/tests/it/versions.rs` has the edits of riders, and of two people at once.
        .filter(|(endpoint, code)| {
            !(code == "RECORD_CHANGED" || endpoint.ends_with("/replace") && code == "UNAUTHORIZED")
        })
        // The tests of copies on phones reach theirs.
        .filter(|(endpoint, _)| !endpoint.ends_with("/backup"))
        .collect();
    let missing: Vec<_> = stated.difference(&contract.reached).collect();
    assert!(missing.is_empty(), "in the document, but not reached: {missing:#?}");
}

#[tokio::test]
async fn the_document_is_browsable_and_says_what_is_needed_to_call() {
    let cluster = Cluster::start(3, &[]).await;
    let page = cluster.get(2, "/docs/").await.expect(200);
    assert!(page.header("content-type").starts_with("text/html"), "{:?}", page.headers);
    let document = cluster.get(3, "/v1/openapi.json").await.expect(200).json;
    assert!(document["openapi"].as_str().unwrap().starts_with("3."));
    let book = &document["paths"]["/v1/bookings"]["post"];
    let names: Vec<_> = book["parameters"].as_array().unwrap().iter().map(|p| &p["name"]).collect();
    assert_eq!(names, ["X-User-ID", "Idempotency-Key"]);
    for (path, methods) in document["paths"].as_object().unwrap() {
        for (method, operation) in methods.as_object().unwrap() {
            assert!(operation["summary"].is_string(), "{method} {path} has no summary");
            let responses = operation["responses"].as_object().unwrap();
            assert!(
                responses.keys().any(|status| !status.starts_with(['4', '5'])),
                "{method} {path}"
            );
        }
    }
}
