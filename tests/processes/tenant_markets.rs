//! Two tenants that compete in one town, with the same border and the same external ids. Each has
//! its own prices, cars, queue, payment service and sink, and the load of one does not reach the
//! other.

use crate::support::emulator::Emulator;
use crate::support::nodes::{Cluster, table_from};
use crate::support::tenant::Tenant;
use crate::support::tokens::{Issuer, authorization};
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
use testkit::{SQUARE, booking_body, eventually};

const NAMES: [&str; 2] = ["amber", "birch"];
/// The requests a second to which birch is limited at the end.
const LIMIT: u32 = 5;
/// The rides of amber meanwhile. Each takes more requests than birch may send in a second.
const RIDES: usize = 5;

/// The messages that each sink has got.
type Inboxes = Arc<Mutex<BTreeMap<String, Vec<Value>>>>;

fn city(tenant: &str, price: u32) -> Value {
    let corners = [(-0.3, -0.3), (-0.3, 0.3), (0.3, 0.3), (0.3, -0.3)];
    let ring = corners.map(|(north, east)| [SQUARE.0 + north, SQUARE.1 + east]);
    let tariff = json!({
        "base_minor": price, "per_distance_minor": 0, "per_minute_minor": 0, "minimum_minor": 0, "tax_bp": 0,
    });
    json!({
        "name": "Sampletown", "tenant": tenant, "rings": [ring], "currency": "EUR",
        "languages": ["en"], "time_zone": "Europe/Berlin",
        "rules": [{ "set": { "tariff": tariff, "payment_methods": ["CARD"] } }],
    })
}

/// Lets the driver take the waiting booking to its end. Returns the payment. No limit may refuse a
/// request: the client does not repeat one after `RATE_LIMITED`.
async fn drive(cluster: &Cluster, tenant: &Tenant) -> String {
    let Tenant { operator, driver, .. } = tenant;
    let offer = eventually("an offer comes", async || {
        tenant.ping().await;
        operator.read(&format!("/v1/drivers/{driver}/offers")).await["offers"].get(0).cloned()
    })
    .await;
    let trip = operator.try_accept(driver, &offer).await.expect(201).text("trip_id");
    tenant.gateway.step(driver, &trip, &["start", "end"]).await;
    let payment = trip.replace("trp_", "pay_");
    cluster.wait_for_field(&format!("/v1/payments/{payment}"), "status", "PAID").await;
    payment
}

/// Starts a receiver of webhooks. Returns the table `sinks` with two for each tenant: one for
/// events, and one for positions.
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
            "credentials": { "file": secret.path() }, "start": "oldest",
        })
    };
    let of_cars = |name| {
        let mut sink: Value = sink(name);
        sink["name"] = format!("{name}-cars").into();
        sink["address"] = format!("http://{at}/{name}-cars").into();
        sink["topics"] = json!(["driver.location"]);
        sink["location_interval_ms"] = 1_000.into();
        sink
    };
    [NAMES.map(sink), NAMES.map(of_cars)].concat().into()
}

/// Both drivers are in one cell, and each tenant's sink gets the positions of its own.
async fn get_their_own_positions(inboxes: &Inboxes, tenants: [&Tenant; 2]) {
    for (name, tenant) in NAMES.into_iter().zip(tenants) {
        let positions = eventually("a sink has positions", async || {
            for any in tenants {
                any.ping().await;
            }
            inboxes.lock().get(&format!("{name}-cars")).filter(|got| got.len() >= 3).cloned()
        })
        .await;
        assert!(positions.iter().all(|it| it["driver_id"] == tenant.driver), "{positions:?}");
    }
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
async fn have_their_own_markets(amber: &Tenant, birch: &Tenant) {
    birch.operator.set_document("city.2", 1, &city("birch", 700)).await.expect(200);
    birch.operator.set_document("city.2", 2, &city("amber", 700)).await.problem(400, "BAD_REQUEST");
    let mut greedy = city("birch", 700);
    greedy["rules"][0]["set"]["search_drivers"] = 100.into();
    birch.operator.set_document("city.2", 2, &greedy).await.problem(400, "BAD_REQUEST");
    for name in ["city.1", "city.3", "places.amber"] {
        birch
            .operator
            .set_document(name, 1, &city("birch", 1))
            .await
            .problem(404, "DOCUMENT_NOT_FOUND");
    }
    let rank = json!({ "places": [{ "name": "Birch rank", "lat": SQUARE.0, "lng": SQUARE.1 }] });
    birch.operator.set_document("places.birch", 0, &rank).await.expect(200);
    let search = json!({ "text": "rank", "near": { "lat": SQUARE.0, "lng": SQUARE.1 } });
    let here = format!("lat={}&lng={}", SQUARE.0, SQUARE.1);
    for (tenant, price, places) in [(amber, 500, 0), (birch, 700, 1)] {
        let foreign =
            json!({ "name": "Eve", "city_id": 3 - tenant.city, "vehicle": { "type": "SEDAN" } });
        tenant.operator.post("/v1/drivers", &foreign).await.problem(400, "BAD_REQUEST");
        let count = |list: &Value| list.as_array().unwrap().len();
        let quotes =
            tenant.operator.send("POST /v1/quotes", &booking_body(SQUARE)).await.expect(200).json;
        assert_eq!(
            (&quotes["city_id"], &quotes["rides"][0]["expected_minor"]),
            (&json!(tenant.city), &json!(price))
        );
        let found = tenant.operator.send("POST /v1/places/search", &search).await.expect(200).json;
        assert_eq!(count(&found["places"]), places);
        assert_eq!(count(&tenant.operator.read("/v1/documents").await["documents"]), 1 + places);
        for any in [amber, birch] {
            any.ping().await;
        }
        let near = tenant.operator.complete(&format!("GET /v1/nearby?{here}"), &Value::Null).await;
        assert_eq!(
            (count(&near["drivers"]), &near["drivers"][0]["driver_id"]),
            (1, &json!(tenant.driver))
        );
        let supply =
            tenant.operator.complete(&format!("GET /v1/supply?{here}"), &Value::Null).await;
        assert_eq!(
            (count(&supply["areas"]), &supply["areas"][0]["active_drivers"]),
            (1, &json!(1))
        );
        assert_eq!(count(&tenant.operator.read("/v1/zones").await["zones"]), places);
    }
    let zone = birch.operator.read("/v1/zones").await["zones"][0]["zone_id"].take();
    let path = format!("/v1/zones/{}/queue", zone.as_str().unwrap());
    let queue = eventually("birch's driver is in its queue", async || {
        for any in [amber, birch] {
            any.ping().await;
        }
        let drivers = birch.operator.read(&path).await["drivers"].take();
        drivers.as_array().filter(|drivers| !drivers.is_empty()).cloned()
    });
    let queue: Vec<Value> = queue.await.iter().map(|it| it["driver_id"].clone()).collect();
    assert_eq!(queue, [json!(birch.driver)]);
}

/// Sends ten times the limit for ever, and counts the refusals.
async fn flood(tenant: &Tenant, refused: &Cell<u32>) {
    let mut ticks = tokio::time::interval(Duration::from_secs(1) / LIMIT);
    loop {
        ticks.tick().await;
        let quote =
            |_| tenant.operator.request("POST /v1/quotes").json(&booking_body(SQUARE)).send_once();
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
        "--set=policy.top_speed_kmh=0",
        &format!("--auth-keys={}", issuer.keys().display()),
        &table_from("sinks", sinks_file.path()),
        &table_from("payments", providers_file.path()),
    ];
    let platform = authorization(&issuer.sign("--tenant=*", "operator", None));
    let cluster = Cluster::start_for(1, &flags, platform).await;
    let mut tenants = json!({ "amber": { "number": 1 }, "birch": { "number": 2 } });
    cluster.at(1).set_document("tenants", 0, &tenants).await.expect(200);
    cluster.at(1).set_document("city.1", 0, &city("amber", 500)).await.expect(200);
    cluster.at(1).set_document("city.2", 0, &city("birch", 600)).await.expect(200);
    let corners = [(-0.01, -0.01), (-0.01, 0.01), (0.01, 0.0)];
    let ring =
        corners.map(|(north, east)| json!({ "lat": SQUARE.0 + north, "lng": SQUARE.1 + east }));
    let zones =
        json!({ "version": 0, "zones": [{ "name": "rank", "tenant": "birch", "ring": ring }] });
    cluster.request(1, "PUT /v1/zones").json(&zones).send().await.expect(200);
    let amber = Tenant::new(&cluster, &issuer, "amber", 1).await;
    let birch = Tenant::new(&cluster, &issuer, "birch", 2).await;
    get_their_own_positions(&inboxes, [&amber, &birch]).await;
    have_their_own_markets(&amber, &birch).await;
    for (tenant, emulator) in [&amber, &birch].into_iter().zip(&emulators) {
        emulator.save_card(&cluster, &tenant.rider, "pm_card_visa").await;
    }

    // Not even the platform gives a booking to the other's driver, and no explanation names them.
    let booking = amber.gateway.book(&amber.rider, SQUARE).await;
    let offer = cluster.request(1, &format!("POST /v1/bookings/{booking}/offers"));
    offer.json(&json!({ "driver_id": birch.driver })).send().await.problem(404, "DRIVER_NOT_FOUND");
    let mut of_amber = BTreeSet::from([drive(&cluster, &amber).await]);
    let explained =
        amber.operator.read(&format!("/v1/bookings/{booking}/explain")).await.to_string();
    assert!(explained.contains(&amber.driver) && !explained.contains(&birch.driver), "{explained}");

    // Birch books, and then exceeds its limit. Its ride goes on, and amber notices nothing.
    birch.gateway.book(&birch.rider, SQUARE).await;
    tenants["birch"]["requests_per_second"] = LIMIT.into();
    cluster.at(1).set_document("tenants", 1, &tenants).await.expect(200);
    let refused = Cell::new(0);
    let rides = async {
        eventually("birch is refused", async || (refused.get() > 0).then_some(())).await;
        let of_birch = BTreeSet::from([drive(&cluster, &birch).await]);
        for _ in 0..RIDES {
            amber.gateway.book(&amber.rider, SQUARE).await;
            of_amber.insert(drive(&cluster, &amber).await);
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
    cluster
        .at(1)
        .set_document("tenants", 0, &json!({ "amber": { "number": 1 }, "birch": { "number": 2 } }))
        .await
        .expect(200);
    let request = |token: &str, what: &str| cluster.request(1, what).token(token);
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
    let of_rider = cluster.at(1).with_token(&of_rider);
    for _ in 0..50 {
        of_rider.set_document("city.1", 0, &city("amber", 500)).await.problem(403, "FORBIDDEN");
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
