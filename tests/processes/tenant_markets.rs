//! Two tenants that compete in one town, with the same border and the same external ids. Each has its
//! own prices, cars, queue, payment service and sink, and the load of one does not reach the other.

use crate::client::{Request, Response};
use crate::emulator::Emulator;
use crate::nodes::{Cluster, eventually, table_from};
use crate::people::{SQUARE, booking_body, now_ms};
use crate::tokens::{Issuer, authorization};
use axum::Router;
use axum::extract::{Path, State};
use axum::routing::post;
use futures_util::future::{Either, join_all, select};
use parking_lot::Mutex;
use serde_json::{Value, json};
use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;
use tempfile::NamedTempFile;

const NAMES: [&str; 2] = ["amber", "birch"];
/// The requests a second to which birch is limited at the end.
const LIMIT: u32 = 5;
const RIDES: usize = 20;

/// The messages that each sink has got.
type Inboxes = Arc<Mutex<BTreeMap<String, Vec<Value>>>>;

/// A tenant, with one rider and one driver.
struct Firm<'a> {
    cluster: &'a Cluster,
    /// The token of an operator.
    token: String,
    city: u16,
    rider: String,
    driver: String,
    /// The next idempotency key.
    keys: Cell<u32>,
}

fn city(tenant: &str, price: u32) -> Value {
    let corners = [(-0.3, -0.3), (-0.3, 0.3), (0.3, 0.3), (0.3, -0.3)];
    let ring = corners.map(|(north, east)| [SQUARE.0 + north, SQUARE.1 + east]);
    let tariff = json!({
        "base_minor": price, "per_km_minor": 0, "per_minute_minor": 0, "minimum_minor": 0, "tax_bp": 0,
    });
    json!({
        "name": "Sampletown", "tenant": tenant, "rings": [ring], "currency": "EUR",
        "languages": ["en"], "time_zone": "Europe/Berlin",
        "rules": [{ "set": { "tariff": tariff, "payment_methods": ["CARD"] } }],
    })
}

fn put(name: &str, version: u64, body: &Value) -> (String, Value) {
    (format!("PUT /v1/documents/{name}"), json!({ "version": version, "body": body }))
}

/// Sets a document as the platform.
async fn set(cluster: &Cluster, name: &str, version: u64, body: &Value) {
    let (what, change) = put(name, version, body);
    cluster.request(1, &what).json(&change).send().await.expect(200);
}

impl<'a> Firm<'a> {
    /// Registers the rider ada and the driver dee, who waits on the square.
    async fn open(cluster: &'a Cluster, issuer: &Issuer, name: &str, city: u16) -> Self {
        let token = issuer.sign(&format!("--tenant={name}"), "operator", None);
        let (rider, driver, keys) = Default::default();
        let mut firm = Self { cluster, token, city, rider, driver, keys };
        let ada = json!({ "name": "Ada", "external_id": "ada" });
        firm.rider = firm.send("POST /v1/riders", &ada).await.expect(201).text("rider_id");
        let dee = |city: u16| {
            json!({
                "name": "Dee", "external_id": "dee", "city_id": city, "kyc_verified": true,
                "vehicle": { "type": "SEDAN" },
            })
        };
        firm.send("POST /v1/drivers", &dee(3 - city)).await.problem(400, "BAD_REQUEST");
        firm.driver = firm.send("POST /v1/drivers", &dee(city)).await.expect(201).text("driver_id");
        firm.send(&format!("POST /v1/drivers/{}/online", firm.driver), &json!({}))
            .await
            .expect(200);
        cluster.ping(&firm.driver, SQUARE).await;
        cluster.finds(&firm.driver, SQUARE, "online").await;
        firm
    }

    fn request(&self, what: &str) -> Request {
        self.cluster.request(1, what).header("authorization", format!("Bearer {}", self.token))
    }

    async fn send(&self, what: &str, body: &Value) -> Response {
        self.request(what).json(body).send().await
    }

    async fn get(&self, path: &str) -> Value {
        self.request(&format!("GET {path}")).send().await.expect(200).json
    }

    async fn set(&self, name: &str, version: u64, body: &Value) -> Response {
        let (what, change) = put(name, version, body);
        self.send(&what, &change).await
    }

    /// Sends a request that no limit may refuse. It is repeated only if a slow machine has delayed it.
    async fn unlimited(&self, request: impl Fn() -> Request) -> Response {
        let key = self.keys.replace(self.keys.get() + 1).to_string();
        eventually("a request is served", async || {
            let response = request().key(&key).send_once().await;
            assert_ne!(response.json["code"], "RATE_LIMITED", "{}", response.text);
            (!response.says_again()).then_some(response)
        })
        .await
    }

    async fn book(&self) -> String {
        let request = || self.request("POST /v1/bookings").rider(&self.rider);
        self.unlimited(|| request().json(&booking_body(SQUARE)))
            .await
            .expect(201)
            .text("booking_id")
    }

    /// Lets the driver take the waiting booking to its end, without a refusal. Returns the payment.
    async fn drive(&self) -> String {
        let Self { cluster, driver, .. } = self;
        let offer = eventually("an offer comes", async || {
            let fix = json!({ "lat": SQUARE.0, "lng": SQUARE.1, "ts": now_ms() });
            let ping = || self.request(&format!("POST /v1/drivers/{driver}/location")).json(&fix);
            self.unlimited(ping).await.expect(202);
            let offers =
                self.unlimited(|| self.request(&format!("GET /v1/drivers/{driver}/offers"))).await;
            offers.expect(200).json["offers"].get(0).cloned()
        })
        .await;
        let step = async |path: &str, body: Value| {
            self.unlimited(|| self.request(&format!("POST {path}")).driver(driver).json(&body))
                .await
        };
        let accept = json!({ "offer_id": offer["offer_id"] });
        let trip = step("/v1/trips/accept", accept).await.expect(201).text("trip_id");
        for name in ["start", "end"] {
            step(&format!("/v1/trips/{trip}/{name}"), json!({})).await.expect(200);
        }
        let payment = trip.replace("trp_", "pay_");
        cluster.becomes(&format!("/v1/payments/{payment}"), "status", "PAID").await;
        payment
    }
}

/// Starts a receiver of webhooks. Returns the table `sinks` with one for each tenant.
async fn sinks(inboxes: &Inboxes, secret: &NamedTempFile) -> Value {
    std::fs::write(secret, format!("whsec_{}", "A".repeat(32))).unwrap();
    let take = async |State(inboxes): State<Inboxes>, Path(name): Path<String>, body: String| {
        inboxes.lock().entry(name).or_default().push(serde_json::from_str(&body).unwrap());
    };
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let at = listener.local_addr().unwrap();
    let routes = Router::new().route("/{name}", post(take)).with_state(Arc::clone(inboxes));
    tokio::spawn(async { axum::serve(listener, routes).await });
    let sink = |name| {
        json!({
            "name": name, "tenant": name, "kind": "webhook", "address": format!("http://{at}/{name}"),
            "credentials": secret.path(), "start": "oldest",
        })
    };
    NAMES.map(sink).into()
}

/// Returns the table `payments` with a service for each tenant.
fn providers(emulators: &[Emulator; 2]) -> Value {
    let provider = |(name, emulator): (&str, &Emulator)| {
        let printed = std::fs::read_to_string(emulator.file()).unwrap();
        let mut entry = serde_json::from_str::<Value>(&printed).unwrap()[0].take();
        (entry["name"], entry["tenant"]) = (name.into(), name.into());
        entry
    };
    NAMES.into_iter().zip(emulators).map(provider).collect()
}

/// Each tenant edits its own city and places, and sees its own prices, cars and queue.
async fn have_their_own_markets(amber: &Firm<'_>, birch: &Firm<'_>) {
    birch.set("city.2", 1, &city("birch", 700)).await.expect(200);
    birch.set("city.2", 2, &city("amber", 700)).await.problem(400, "BAD_REQUEST");
    let mut greedy = city("birch", 700);
    greedy["rules"][0]["set"]["search_drivers"] = 100.into();
    birch.set("city.2", 2, &greedy).await.problem(400, "BAD_REQUEST");
    for name in ["city.1", "city.3", "places.amber"] {
        birch.set(name, 1, &city("birch", 1)).await.problem(404, "DOCUMENT_NOT_FOUND");
    }
    let rank = json!({ "places": [{ "name": "Birch rank", "lat": SQUARE.0, "lng": SQUARE.1 }] });
    birch.set("places.birch", 0, &rank).await.expect(200);
    let search = json!({ "text": "rank", "near": { "lat": SQUARE.0, "lng": SQUARE.1 } });
    let here = format!("lat={}&lng={}", SQUARE.0, SQUARE.1);
    for (firm, price, places) in [(amber, 500, 0), (birch, 700, 1)] {
        let count = |list: &Value| list.as_array().unwrap().len();
        let quotes = firm.send("POST /v1/quotes", &booking_body(SQUARE)).await.expect(200).json;
        assert_eq!(
            (&quotes["city_id"], &quotes["rides"][0]["expected_minor"]),
            (&json!(firm.city), &json!(price))
        );
        let found = firm.send("POST /v1/places/search", &search).await.expect(200).json;
        assert_eq!(count(&found["places"]), places);
        assert_eq!(count(&firm.get("/v1/documents").await["documents"]), 1 + places);
        for any in [amber, birch] {
            firm.cluster.ping(&any.driver, SQUARE).await;
        }
        let near = firm.get(&format!("/v1/nearby?{here}")).await;
        assert_eq!(
            (count(&near["drivers"]), &near["drivers"][0]["driver_id"]),
            (1, &json!(firm.driver))
        );
        let supply = firm.get(&format!("/v1/supply?{here}")).await;
        assert_eq!(
            (count(&supply["areas"]), &supply["areas"][0]["active_drivers"]),
            (1, &json!(1))
        );
        assert_eq!(count(&firm.get("/v1/zones").await["zones"]), places);
    }
    let zone = birch.get("/v1/zones").await["zones"][0]["zone_id"].take();
    let path = format!("/v1/zones/{}/queue", zone.as_str().unwrap());
    let queue = eventually("birch's driver is in its queue", async || {
        for any in [amber, birch] {
            birch.cluster.ping(&any.driver, SQUARE).await;
        }
        let drivers = birch.get(&path).await["drivers"].take();
        drivers.as_array().filter(|drivers| !drivers.is_empty()).cloned()
    });
    let queue: Vec<Value> = queue.await.iter().map(|it| it["driver_id"].clone()).collect();
    assert_eq!(queue, [json!(birch.driver)]);
}

/// Sends ten times the limit for ever, and counts the refusals.
async fn flood(firm: &Firm<'_>, refused: &Cell<u32>) {
    let mut ticks = tokio::time::interval(Duration::from_secs(1) / LIMIT);
    loop {
        ticks.tick().await;
        let quote = |_| firm.request("POST /v1/quotes").json(&booking_body(SQUARE)).send_once();
        for response in join_all((0..10).map(quote)).await {
            if response.json["code"] == "RATE_LIMITED" {
                response.problem(429, "RATE_LIMITED");
                assert_eq!(response.header("retry-after"), "1");
                refused.set(refused.get() + 1);
            }
        }
    }
}

#[tokio::test]
async fn two_tenants_share_a_town_but_no_cars_money_events_or_limits() {
    let emulators = [Emulator::start(&[]).await, Emulator::start(&[]).await];
    let inboxes = Inboxes::default();
    let [secret, sinks_file, providers_file] = [(); 3].map(|()| NamedTempFile::new().unwrap());
    std::fs::write(&sinks_file, sinks(&inboxes, &secret).await.to_string()).unwrap();
    std::fs::write(&providers_file, providers(&emulators).to_string()).unwrap();
    let issuer = Issuer::new();
    let flags = [
        "--tenants",
        &format!("--auth-keys={}", issuer.keys().display()),
        &table_from("sinks", sinks_file.path()),
        &table_from("payments", providers_file.path()),
    ];
    let platform = authorization(&issuer.sign("--tenant=*", "operator", None));
    let cluster = Cluster::start_for(1, &flags, platform).await;
    let mut tenants = json!({ "amber": { "number": 1 }, "birch": { "number": 2 } });
    set(&cluster, "tenants", 0, &tenants).await;
    set(&cluster, "city.1", 0, &city("amber", 500)).await;
    set(&cluster, "city.2", 0, &city("birch", 600)).await;
    let corners = [(-0.01, -0.01), (-0.01, 0.01), (0.01, 0.0)];
    let ring =
        corners.map(|(north, east)| json!({ "lat": SQUARE.0 + north, "lng": SQUARE.1 + east }));
    let zones =
        json!({ "version": 0, "zones": [{ "name": "rank", "tenant": "birch", "ring": ring }] });
    cluster.request(1, "PUT /v1/zones").json(&zones).send().await.expect(200);
    let amber = Firm::open(&cluster, &issuer, "amber", 1).await;
    let birch = Firm::open(&cluster, &issuer, "birch", 2).await;
    have_their_own_markets(&amber, &birch).await;
    for (firm, emulator) in [&amber, &birch].into_iter().zip(&emulators) {
        emulator.save_card(&cluster, &firm.rider, "pm_card_visa").await;
    }

    // Not even the platform gives a booking to the other's driver, and no explanation names them.
    let booking = amber.book().await;
    let offer = cluster.request(1, &format!("POST /v1/bookings/{booking}/offers"));
    offer.json(&json!({ "driver_id": birch.driver })).send().await.problem(404, "DRIVER_NOT_FOUND");
    let mut of_amber = BTreeSet::from([amber.drive().await]);
    let explained = amber.get(&format!("/v1/bookings/{booking}/explain")).await.to_string();
    assert!(explained.contains(&amber.driver) && !explained.contains(&birch.driver), "{explained}");

    // Birch books, and then exceeds its limit. Its ride goes on, and amber notices nothing.
    birch.book().await;
    tenants["birch"]["requests_per_second"] = LIMIT.into();
    set(&cluster, "tenants", 1, &tenants).await;
    let refused = Cell::new(0);
    let rides = async {
        eventually("birch is refused", async || (refused.get() > 0).then_some(())).await;
        let of_birch = BTreeSet::from([birch.drive().await]);
        for _ in 0..RIDES {
            amber.book().await;
            of_amber.insert(amber.drive().await);
        }
        of_birch
    };
    let of_birch = match select(pin!(rides), pin!(flood(&birch, &refused))).await {
        Either::Left((of_birch, _)) => of_birch,
        Either::Right(_) => unreachable!("the flood has no end"),
    };
    assert_eq!(of_amber.len(), 1 + RIDES);

    let sides = [(&of_amber, &birch), (&of_birch, &amber)];
    for ((name, emulator), (payments, other)) in NAMES.into_iter().zip(&emulators).zip(sides) {
        assert_eq!(&emulator.payments().await, payments, "the service of {name}");
        let inbox = eventually("a sink has its tenant's payments", async || {
            let inbox = inboxes.lock().get(name)?.clone();
            let paid = inbox.iter().filter(|event| event["event_type"] == "payment.paid");
            let paid = paid.map(|event| event["payment_id"].as_str().unwrap().to_owned());
            (paid.collect::<BTreeSet<_>>() == *payments).then(|| json!(inbox).to_string())
        });
        let inbox = inbox.await;
        assert!(
            !inbox.contains(&other.rider) && !inbox.contains(&other.driver),
            "the sink of {name}"
        );
    }
}

#[tokio::test]
async fn a_tenant_fills_neither_the_revocations_nor_the_disks_of_the_others() {
    let issuer = Issuer::new();
    let keys = format!("--auth-keys={}", issuer.keys().display());
    let [platform, amber, birch] = ["*", "amber", "birch"]
        .map(|name| issuer.sign(&format!("--tenant={name}"), "operator", None));
    let flags = ["--tenants", "--partitions=1", &keys];
    let cluster = Cluster::start_for(1, &flags, authorization(&platform)).await;
    set(&cluster, "tenants", 0, &json!({ "amber": { "number": 1 }, "birch": { "number": 2 } }))
        .await;
    let request = |token: &str, what: &str| {
        cluster.request(1, what).header("authorization", format!("Bearer {token}"))
    };
    let register = async |token: &str, number: u32| {
        let rider = json!({ "name": "Ada", "external_id": format!("ada-{number}") });
        request(token, "POST /v1/riders").json(&rider).send().await.expect(201).text("rider_id")
    };
    let revoke = async |token: &str, rider: &str| {
        request(token, &format!("DELETE /v1/logins/{rider}")).send().await
    };

    // A rider's requests do not count against the 120 changes an hour.
    let first = register(&amber, 0).await;
    let of_rider = issuer.sign("--tenant=amber", "rider", Some(&first));
    let (what, change) = put("city.1", 0, &city("amber", 500));
    for _ in 0..50 {
        request(&of_rider, &what).json(&change).send().await.problem(403, "FORBIDDEN");
    }
    revoke(&amber, &first).await.expect(204);
    for number in 1..100 {
        revoke(&amber, &register(&amber, number).await).await.expect(204);
    }
    let one_more = register(&amber, 100).await;
    revoke(&amber, &one_more).await.problem(409, "TOO_MANY_REVOCATIONS");
    revoke(&platform, &one_more).await.expect(204);
    revoke(&amber, &first).await.expect(204);
    eventually("amber is refused", async || {
        (revoke(&amber, &first).await.status == 429).then_some(())
    })
    .await;
    revoke(&birch, &register(&birch, 0).await).await.expect(204);
}
