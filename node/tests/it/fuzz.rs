//! Sends damaged requests to every endpoint that has a body, and to those that only read. The node
//! runs in this process. Bodies are damaged as JSON and as bytes, and headers and paths as bytes.
//! Each request must get a response that a client can rely on, and nothing in the node may panic.
//!
//! `PROPTEST_CASES=1000000 cargo test --release fuzz` runs a long search.

use crate::support::solo;
use fuzz::corrupted;
use proptest::collection::vec;
use proptest::prelude::*;
use proptest::sample::Index;
use proptest::test_runner::TestRunner;
use proto::{Code, ZoneId};
use reqwest::header::{HeaderName, HeaderValue};
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::sync::atomic::{AtomicUsize, Ordering};
use testkit::{Client, Keys, Ride, WAIT_TIMEOUT, booking_body, now_ms};

/// The number of cases, if `PROPTEST_CASES` is not set.
const CASES: u32 = 2_000;
/// The most changes to one JSON value.
const EDITS_MAX: usize = 4;

/// The number of panics in this process, on the threads of nodes.
static PANICS: AtomicUsize = AtomicUsize::new(0);

/// A valid request.
#[derive(Debug, Clone)]
struct ValidRequest {
    method: &'static str,
    path: String,
    party: (&'static str, String),
    body: Value,
}

/// The request that is sent.
#[derive(Debug, Clone)]
struct FuzzedRequest {
    method: &'static str,
    path: String,
    headers: Vec<(&'static str, Vec<u8>)>,
    body: Vec<u8>,
}

/// A change to a JSON value, at some place in it.
#[derive(Debug, Clone)]
enum Edit {
    Replace(Index, Value),
    Remove(Index),
    Add(Index, String, Value),
}

/// Returns values at the limits of what is valid, and beyond.
fn edge_case_values() -> impl Strategy<Value = Value> {
    let deep = (0..120).fold(json!(1), |inner, _| json!([inner]));
    prop::sample::select(vec![
        json!(null),
        json!(true),
        json!(-1),
        json!(0),
        json!(1),
        json!(64),
        json!(65),
        json!(256),
        json!(65_536),
        json!(u64::MAX),
        json!(i64::MIN),
        json!(1e308),
        json!(-1e-300),
        json!(0.5),
        json!(90.000_000_1),
        json!(-180),
        json!(""),
        json!(" "),
        json!("\u{0}"),
        json!("\u{1f4a5}"),
        json!("SEDAN"),
        json!("0000"),
        json!("rdr_0000000000000"),
        json!("n".repeat(129)),
        json!("n".repeat(70_000)),
        json!([]),
        json!({}),
        json!([{ "lat": 1, "lng": 2, "ts": 3 }]),
        json!(vec![7; 2_000]),
        deep,
    ])
}

fn edit() -> impl Strategy<Value = Edit> {
    let name =
        prop::sample::select(vec!["lat", "ts", "reason", "offer_id", "", "\u{0}", "__proto__"]);
    prop_oneof![
        6 => (any::<Index>(), edge_case_values()).prop_map(|(at, value)| Edit::Replace(at, value)),
        2 => any::<Index>().prop_map(Edit::Remove),
        1 => (any::<Index>(), name, edge_case_values()).prop_map(|(at, name, value)| Edit::Add(at, name.into(), value)),
    ]
}

/// Returns all places in a value as JSON pointers, beginning with the whole value.
fn json_pointers(value: &Value) -> Vec<String> {
    let mut all = vec![String::new()];
    let inner: Vec<(String, &Value)> = match value {
        Value::Object(fields) => {
            let escaped = |name: &str| name.replace('~', "~0").replace('/', "~1");
            fields.iter().map(|(name, inner)| (escaped(name), inner)).collect()
        }
        Value::Array(items) => {
            items.iter().enumerate().map(|(n, inner)| (n.to_string(), inner)).collect()
        }
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => Vec::new(),
    };
    for (step, inner) in inner {
        all.extend(json_pointers(inner).into_iter().map(|rest| format!("/{step}{rest}")));
    }
    all
}

fn apply(value: &mut Value, edit: &Edit) {
    let places = json_pointers(value);
    let (Edit::Replace(at, _) | Edit::Remove(at) | Edit::Add(at, ..)) = edit;
    let place = &places[at.index(places.len())];
    match edit {
        Edit::Replace(_, new) => {
            value.pointer_mut(place).into_iter().for_each(|old| old.clone_from(new));
        }
        Edit::Remove(_) => {
            let (parent, last) = place.rsplit_once('/').unwrap_or(("", ""));
            if let Some(Value::Object(fields)) = value.pointer_mut(parent) {
                fields.remove(last);
            }
        }
        Edit::Add(_, name, new) => {
            if let Some(Value::Object(fields)) = value.pointer_mut(place) {
                fields.insert(name.clone(), new.clone());
            }
        }
    }
}

/// Encodes bytes as a client must write them in a request line.
fn percent_encode(bytes: &[u8]) -> String {
    let plain = |byte: u8| byte.is_ascii_graphic() && !br#"#"<>\^`{|}"#.contains(&byte);
    let rest: String = bytes
        .iter()
        .map(
            |byte| {
                if plain(*byte) { char::from(*byte).to_string() } else { format!("%{byte:02x}") }
            },
        )
        .collect();
    if rest.starts_with('/') { rest } else { format!("/{rest}") }
}

/// Returns one of the valid requests, with some part of it damaged.
fn mutated_request(good: Vec<ValidRequest>) -> impl Strategy<Value = FuzzedRequest> {
    let bodies: Vec<Vec<u8>> = good.iter().map(|good| good.body.to_string().into()).collect();
    let paths: Vec<Vec<u8>> = good.iter().map(|good| good.path.clone().into()).collect();
    let words =
        ["application/json", "k1", "0123456789abcdef0123456789abcdef", "Bearer a.b.c", "*/*"];
    let parties = good.iter().map(|good| good.party.1.clone().into());
    let words: Vec<Vec<u8>> = words.iter().map(|word| (*word).into()).chain(parties).collect();
    let names = prop::sample::select(vec![
        "x-driver-id",
        "x-user-id",
        "idempotency-key",
        "x-trace-id",
        "traceparent",
        "x-app-version",
        "content-type",
        "authorization",
        "accept",
    ]);
    let text = |good: &ValidRequest| good.body.to_string().into_bytes();
    let edited = (any::<Index>(), vec(edit(), 1..=EDITS_MAX));
    let edited = edited.prop_map(|(seed, edits)| (seed, None, Vec::new(), Some(edits), None));
    let damaged = (any::<Index>(), corrupted(bodies));
    let damaged = damaged.prop_map(|(seed, body)| (seed, Some(body), Vec::new(), None, None));
    let headed = (any::<Index>(), vec((names, corrupted(words)), 1..4));
    let headed = headed.prop_map(|(seed, more)| (seed, None, more, None, None));
    let pathed = (any::<Index>(), corrupted(paths));
    let pathed = pathed.prop_map(|(seed, path)| (seed, None, Vec::new(), None, Some(path)));
    prop_oneof![5 => edited, 2 => damaged, 2 => headed, 2 => pathed].prop_map(
        move |(seed, body, more, edits, path)| {
            let good = &good[seed.index(good.len())];
            let mut value = good.body.clone();
            edits.iter().flatten().for_each(|edit| apply(&mut value, edit));
            let body = body.unwrap_or_else(|| text(&ValidRequest { body: value, ..good.clone() }));
            let path = path.map_or_else(|| good.path.clone(), |path| percent_encode(&path));
            let own = [(good.party.0, good.party.1.clone().into_bytes())];
            let kept =
                own.into_iter().filter(|(name, _)| more.iter().all(|(other, _)| other != name));
            let headers = kept.chain(more.clone()).collect();
            FuzzedRequest { method: good.method, path, headers, body }
        },
    )
}

/// Returns one request for each endpoint with a body, and some for others. They name riders and
/// drivers that exist.
async fn valid_requests(node: &Client) -> Vec<ValidRequest> {
    let rider = node.rider("ada").await;
    let driver = node.free_driver("bob", (40.75, -73.98)).await;
    let r = ("x-user-id", rider.clone());
    let d = ("x-driver-id", driver.clone());
    let Ride { booking, offer, trip, .. } =
        node.ride(&rider, &driver, &booking_body((40.7501, -73.98))).await;
    let accept = json!({ "offer_id": offer });

    let mut good = Vec::new();
    let mut add = |method, path: String, party: &(&'static str, String), body: Value| {
        good.push(ValidRequest { method, path, party: party.clone(), body });
    };
    let spot = json!({ "lat": 40.75, "lng": -73.98 });
    let fix = json!({ "lat": 40.75, "lng": -73.98, "speed_kmh": 30.5, "heading_deg": 359.9, "accuracy_m": 4, "ts": now_ms() });
    let mut named = fix.clone();
    named["driver_id"] = driver.clone().into();
    let vehicle = json!({ "type": "SUV", "seats": 4, "capabilities": ["child_seat"], "plate": "B 7", "make": "m", "model": "o", "color": "red" });
    let mut booked = booking_body((40.75, -73.98));
    booked["vehicle_type"] = "SEDAN".into();
    booked["capabilities"] = json!(["wheelchair"]);
    booked["quote"] = "AZ".into();
    let reason = json!({ "reason": "late" });
    let nothing = json!({});
    // For requests of staff. With a party, the gate would refuse them before their body is read.
    let nobody = ("accept", "*/*".to_owned());
    let eve = json!({ "name": "eve", "phone": "+49 1", "pin": "1234" });
    add("POST", "/v1/riders".into(), &nobody, eve);
    add(
        "POST",
        "/v1/drivers".into(),
        &nobody,
        json!({ "name": "dan", "city_id": 1, "vehicle": vehicle, "kyc_verified": true, "phone": "1" }),
    );
    for step in ["online", "offline"] {
        add("POST", format!("/v1/drivers/{driver}/{step}"), &d, nothing.clone());
    }
    let details = json!({ "name": "eve", "phone": null, "pin": "1234", "locale": "pt-BR", "quiet_ride": true, "tier": 3 });
    add("PATCH", format!("/v1/riders/{rider}"), &nobody, details);
    let details = json!({ "name": "dan", "phone": "+49 1", "vehicle": vehicle, "city_id": 1 });
    add("PATCH", format!("/v1/drivers/{driver}"), &nobody, details);
    add("PUT", format!("/v1/drivers/{driver}/kyc"), &nobody, json!({ "for_s": 3_600 }));
    let mut quoted = booking_body((40.75, -73.98));
    quoted["pickup_at"] = "2030-05-17T06:30".into();
    let mut goods = booking_body((40.75, -73.98));
    goods["delivery"] = json!({ "recipient": { "name": "bo", "phone": "1" }, "boxes": 2, "note": "x", "proof": "CODE" });
    add("POST", "/v1/bookings".into(), &r, goods);
    quoted["seats"] = 2.into();
    add("POST", "/v1/quotes".into(), &r, quoted);
    add("POST", "/v1/places/search".into(), &r, json!({ "text": "quay 4", "near": spot }));
    add("POST", "/v1/search".into(), &nobody, json!({ "text": "+49 30 555 0142" }));
    let context = json!({ "context": { "targetingKey": rider, "city": 1 } });
    add("POST", "/ofrep/v1/evaluate/flags".into(), &r, context.clone());
    add("POST", "/ofrep/v1/evaluate/flags/chat".into(), &r, context);
    add("PUT", "/v1/drivers/location".into(), &d, json!([named, named]));
    add("POST", format!("/v1/drivers/{driver}/location"), &d, fix.clone());
    add("POST", format!("/v1/bookings/{booking}/replace"), &nobody, booked.clone());
    add("POST", "/v1/bookings".into(), &r, booked);
    let changes = json!({
        "passenger": { "name": "bo", "phone": "555 0100" }, "note": "side door", "reference": "room 12",
        "agreed_minor": 900, "tip_minor": 100,
    });
    add("PATCH", format!("/v1/bookings/{booking}"), &r, changes);
    add("POST", format!("/v1/bookings/{booking}/search-again"), &nobody, json!({}));
    add("POST", format!("/v1/bookings/{booking}/cancel"), &r, reason.clone());
    add("POST", format!("/v1/bookings/{booking}/offers"), &nobody, json!({ "driver_id": driver }));
    add("POST", format!("/v1/offers/{offer}/decline"), &d, reason.clone());
    add("POST", "/v1/trips/accept".into(), &d, accept);
    for method in ["POST", "PATCH"] {
        add(method, format!("/v1/trips/{trip}/location"), &d, json!({ "locations": [fix, fix] }));
    }
    add("POST", format!("/v1/trips/{trip}/start"), &d, json!({ "otp": "1234", "location": spot }));
    add(
        "POST",
        format!("/v1/trips/{trip}/end"),
        &d,
        json!({ "odometer_km": 3.2, "dropoff": spot, "actual_duration_sec": 60 }),
    );
    add("POST", format!("/v1/trips/{trip}/cash"), &d, json!({ "paid": true }));
    add("POST", format!("/v1/trips/{trip}/pause"), &d, json!({ "stop": 1, "stops_version": 0 }));
    add(
        "PUT",
        format!("/v1/trips/{trip}/stops"),
        &r,
        json!({ "stops": [spot], "destination": spot, "stops_version": 0 }),
    );
    for step in ["arrive", "pause", "resume", "no-show", "undeliverable"] {
        add("POST", format!("/v1/trips/{trip}/{step}"), &d, nothing.clone());
    }
    add("POST", format!("/v1/trips/{trip}/another-car"), &r, nothing.clone());
    for person in [format!("riders/{rider}"), format!("drivers/{driver}")] {
        add("POST", format!("/v1/{person}/notes"), &nobody, json!({ "text": "late" }));
    }
    for action in ["search", "erase"] {
        add(
            "POST",
            format!("/v1/passengers/{action}"),
            &nobody,
            json!({ "phone": "+14105550142" }),
        );
    }
    add("POST", format!("/v1/trips/{trip}/rating"), &r, json!({ "stars": 5 }));
    add("POST", format!("/v1/trips/{trip}/avoid-rider"), &d, json!({ "avoid": false }));
    let allow = json!({ "driver_id": driver, "avoid": false });
    add("POST", format!("/v1/riders/{rider}/avoided-drivers"), &r, allow);
    add("POST", format!("/v1/trips/{trip}/safety-check"), &r, json!({ "safe": true }));
    let key = format!("{trip}@1.1");
    let copies = json!({ &trip: { &key: "AQIDBAUGBwgJ", format!("{key}+over"): "AQ" } });
    let copies = json!({ "app": "bob/1.0", "keys": [key], "values": copies });
    add("POST", format!("/v1/drivers/{driver}/backup"), &d, copies);
    add(
        "POST",
        format!("/v1/drivers/{driver}/hails"),
        &d,
        json!({ "destination": { "lat": 40.76, "lng": -73.98 } }),
    );
    let payment = trip.replace("trp_", "pay_");
    let back = json!({ "return_url": "https://taxi.example/ride/" });
    add("POST", "/v1/payment-link/pay".into(), &nobody, back.clone());
    add("POST", "/v1/payment-link/checkout".into(), &nobody, back.clone());
    add("POST", format!("/v1/payments/{payment}/pay"), &r, back.clone());
    add("POST", format!("/v1/riders/{rider}/card/checkout"), &r, back);
    add("PUT", format!("/v1/riders/{rider}/card"), &r, json!({ "setup": "seti_1" }));
    let refund = json!({ "amount_minor": 5, "reason": "late" });
    add("POST", format!("/v1/payments/{payment}/settlement"), &nobody, refund.clone());
    add("POST", format!("/v1/payments/{payment}/raises"), &nobody, refund.clone());
    add("POST", format!("/v1/payments/{payment}/refunds"), &nobody, refund);
    add("POST", format!("/v1/payments/{payment}/abandon-refund"), &nobody, json!({ "refund": 1 }));
    add(
        "POST",
        format!("/v1/payments/{payment}/cash"),
        &nobody,
        json!({ "received_by": "DRIVER" }),
    );
    add("POST", format!("/v1/payments/{payment}/objection"), &r, json!({ "reason": "detour" }));
    add("POST", "/v1/payment-link/objection".into(), &nobody, json!({ "reason": "detour" }));
    add("POST", format!("/v1/trips/{trip}/tip"), &r, json!({ "amount_minor": 5 }));
    let credit =
        json!({ "kind": "CREDIT", "amount_minor": 5, "currency": "EUR", "reason": "gift" });
    add("POST", format!("/v1/riders/{rider}/wallet"), &nobody, credit.clone());
    add("POST", format!("/v1/drivers/{driver}/adjustments"), &nobody, credit);
    add("POST", format!("/v1/trips/{trip}/split"), &r, json!({ "rider_ids": [rider] }));
    let event = json!({ "data": { "object": { "metadata": { "payment": payment } } } });
    add("POST", "/v1/providers/stripe/events".into(), &r, event);
    add("POST", format!("/v1/trips/{trip}/cancel"), &r, reason);
    let point = json!({ "lat": 40.75, "lng": -73.98, "accuracy_m": 8 });
    let at_ms = 1_700_000_000_000_u64;
    let entries = json!([
        { "n": 0, "at_ms": at_ms, "raised": { "silent": true, "lat": 40.75, "lng": -73.98 } },
        { "n": 1, "at_ms": at_ms, "position": point },
    ]);
    let incident = trip.replace("trp_", "sos_");
    add("POST", format!("/v1/sos/{incident}"), &r, json!({ "entries": entries }));
    add("POST", format!("/v1/sos/{incident}/notes"), &nobody, json!({ "text": "on the way" }));
    add(
        "POST",
        format!("/v1/sos/{incident}/close"),
        &nobody,
        json!({ "taps": 1, "reason": "safe" }),
    );
    add(
        "POST",
        "/v1/sos/anonymous/close".into(),
        &nobody,
        json!({ "reason": "a flood", "older_than_s": 5 }),
    );
    for (party, by) in [(format!("riders/{rider}"), &r), (format!("drivers/{driver}"), &d)] {
        let people = json!([{ "name": "dan", "phone": "+49 30 555 0142" }]);
        let contact = json!({ "mail": "eve@example.com", "emergency_contacts": people });
        add("PUT", format!("/v1/{party}/contact"), by, contact);
        let device = json!({ "kind": "fcm", "token": "token" });
        add("PUT", format!("/v1/{party}/devices/phone"), by, device);
        for method in ["PUT", "DELETE"] {
            add(
                method,
                format!("/v1/{party}/ban"),
                &nobody,
                json!({ "for_s": 60, "reason": "rude" }),
            );
        }
    }
    add(
        "PATCH",
        "/v1/policy".into(),
        &nobody,
        json!({ "version": 0, "set": { "claim_window_ms": 30, "radii_m": [1_000, 3_000] } }),
    );
    let body = json!({ "base": { "claim_window_ms": 30 }, "rules": [] });
    let document = json!({ "version": 0, "why": "night", "body": body });
    add("PUT", "/v1/documents/policy?dry_run=true".into(), &nobody, document.clone());
    add("PUT", "/v1/documents/policy".into(), &nobody, document);
    add("PUT", "/v1/documents/off.surge".into(), &nobody, json!({ "body": true }));
    let corner = |lat: f64, lng: f64| json!({ "lat": lat, "lng": lng });
    let ring = [corner(40.70, -73.98), corner(40.70, -73.97), corner(40.71, -73.97)];
    let airport = json!({ "name": "airport", "ring": ring, "grace_s": 60, "refusals": 2 });
    let border = json!({ "type": "Polygon", "coordinates": [[[0, 0], [1, 0], [1, 1], [0, 0]]] });
    add("POST", "/v1/borders".into(), &nobody, border);
    let cells =
        json!({ "name": "Ada", "phone": "+14105550142", "rating": "4.5", "balance": "1.50" });
    let import = json!({ "of": "riders", "check": false, "rows": [{ "line": 2, "cells": cells }] });
    add("POST", "/v1/imports".into(), &nobody, import);
    add("POST", "/v1/imports/table?of=riders".into(), &nobody, json!("name"));
    add("PUT", "/v1/zones".into(), &nobody, json!({ "version": 0, "zones": [airport] }));
    let own = json!({ "nodes": ["127.0.0.1:9"], "phones": ["https://one.example.com"] });
    let regions = json!({ "regions": { "1": own }, "cities": { "1": [1] } });
    add("PUT", "/v1/regions".into(), &nobody, regions);
    let device = json!({ "person": rider, "secret": "7".repeat(32), "code": "AAAA" });
    add("POST", "/v1/sign-up".into(), &nobody, json!({ "phone": "+12025550100", "city_id": 1 }));
    let redemption = json!({ "code": "AAAA", "secret": "7".repeat(32), "name": "eve" });
    add("POST", "/v1/sign-up/redeem".into(), &nobody, redemption);
    add("POST", "/v1/tokens".into(), &r, device.clone());
    add("POST", "/v1/tokens/revoke".into(), &r, device);
    add("POST", format!("/v1/drivers/{driver}/tracker"), &d, json!({ "secret": "7".repeat(32) }));
    add("POST", "/v1/revocations".into(), &nobody, json!({ "role": "rider", "subject": "ada" }));
    add("POST", "/v1/invitations".into(), &nobody, json!({ "person": rider, "reveal": true }));
    add("POST", "/v1/regions/trips".into(), &r, json!("sealed"));
    add("POST", "/v1/regions/copies".into(), &r, json!("sealed"));
    add(
        "PUT",
        "/v1/cluster/backups/last".into(),
        &nobody,
        json!({ "at_ms": 1_700_000_000_000_u64 }),
    );
    add("POST", "/v1/cluster/archive/adopt".into(), &nobody, json!({ "accept_loss": true }));
    add("PUT", "/v1/sinks/bus/cursor".into(), &nobody, json!({ "at_ms": 1_700_000_000_000_u64 }));
    for path in [
        "/v1/nearby?lat=40.75&lng=-73.98&radius_m=2000&limit=20&vehicle_type=SUV&capabilities=child_seat&seats=2&free_only=true".to_owned(),
        "/v1/supply?lat=40.75&lng=-73.98&radius_m=5000".to_owned(),
        "/v1/cluster/lookup?key=rdr_0000000000000".to_owned(),
        "/v1/cars?lat=40.75&lng=-73.98".to_owned(),
        "/v1/launch?lat=40.75&lng=-73.98".to_owned(),
        "/v1/hotspots?lat=40.75&lng=-73.98&vehicle_type=SUV".to_owned(),
        "/v1/policy/at?lat=40.75&lng=-73.98&vehicle_type=SUV&tier=3".to_owned(),
        format!("/v1/riders/{rider}/bookings?limit=5&before={booking}"),
        format!("/v1/drivers/{driver}/bookings?limit=5"),
        format!("/v1/riders/{rider}/can_book"),
        format!("/v1/riders/{rider}/totals?days=3&time_zone=Europe/Berlin"),
        format!("/v1/drivers/{driver}/statement?from=2026-12-01&to=2026-12-27&limit=5"),
        format!("/v1/payments/{payment}"),
        format!("/v1/riders/{rider}/wallet?limit=5&cursor=7"),
        format!("/v1/drivers/{driver}/meta"),
        format!("/v1/drivers/{driver}/queue"),
        format!("/v1/drivers/{driver}/backup"),
        "/v1/documents".to_owned(),
        "/v1/bookings?state=PENDING&city=1&older_than_s=5&limit=20&cursor=1.0".to_owned(),
        "/v1/trips?state=PAUSED&limit=20".to_owned(),
        "/v1/drivers?state=on_trip&city=1&cursor=64.7".to_owned(),
        "/v1/documents/off.surge/history?limit=5&cursor=2".to_owned(),
        format!("/v1/zones/{}/queue", ZoneId::of_name("airport")),
        format!("/v1/bookings/{booking}/explain"),
        format!("/v1/bookings/{booking}/route"),
        "/v1/map/12/1206/1539".to_owned(),
        format!("/v1/trips/{trip}/trail"),
        "/v1/trips/active".to_owned(),
        "/v1/cities/1/travel-times".to_owned(),
        "/v1/sinks/bus".to_owned(),
        "/v1/events/schemas/trip.created".to_owned(),
        "/v1/regions".to_owned(),
        "/v1/daybook?city=1&from=2026-12-01&to=2026-12-27&outcome=REFUND&limit=5".to_owned(),
        "/v1/daybook/totals?from=2026-12-01&payment_method=CASH&by=driver".to_owned(),
    ] {
        let needs_rider = ["/v1/riders", "/v1/launch", "/v1/trips/active"];
        let by = if needs_rider.iter().any(|first| path.starts_with(first)) { &r } else { &nobody };
        add("GET", path, by, json!(null));
    }
    good
}

fn matches_template(path: &str, template: &str) -> bool {
    let path = path.split('?').next().unwrap_or_default();
    path.split('/').count() == template.split('/').count()
        && path.split('/').zip(template.split('/')).all(|(a, b)| a == b || b.starts_with('{'))
}

/// Returns the endpoints with a body in the API document for which there is no request.
fn uncovered_endpoints(good: &[ValidRequest]) -> BTreeSet<String> {
    let paths = testkit::document::DOCUMENT["paths"].as_object().unwrap();
    let with_body = paths.iter().flat_map(|(path, of)| {
        let of = of.as_object().unwrap().iter();
        of.filter(|(_, it)| it["requestBody"].is_object())
            .map(move |(method, _)| (method.to_uppercase(), path.clone()))
    });
    let missing = with_body.filter(|(method, path)| {
        !good.iter().any(|good| good.method == *method && matches_template(&good.path, path))
    });
    missing.map(|(method, path)| format!("{method} {path}")).collect()
}

/// Returns what is wrong with the response to a request; `None` if a client can rely on it.
async fn response_defect(
    client: &reqwest::Client,
    node: &Client,
    sent: &FuzzedRequest,
) -> Option<String> {
    let method = sent.method.parse().unwrap();
    let mut request = client.request(method, format!("http://{}{}", node.address, sent.path));
    if sent.method != "GET" {
        request = request.body(sent.body.clone());
    }
    for (name, value) in &sent.headers {
        // No client can send a value that is not valid in a header.
        if let Ok(value) = HeaderValue::from_bytes(value) {
            request = request.header(HeaderName::from_static(name), value);
        }
    }
    let response = match request.timeout(WAIT_TIMEOUT).send().await {
        Ok(response) => response,
        Err(error) if error.is_builder() => return None,
        Err(error) => return Some(format!("no response: {error:?}")),
    };
    let status = response.status();
    if status.is_success() || status.is_redirection() || status.is_informational() {
        return None; // also a stream that has not ended
    }
    let reply = match response.bytes().await {
        Ok(reply) => reply,
        Err(error) => return Some(format!("incomplete response, {status}: {error:?}")),
    };
    let problem: Value = serde_json::from_slice(&reply).unwrap_or_default();
    let code = problem["code"].as_str().unwrap_or_default();
    // The protocol of flags has errors of its own.
    let of_flags = sent.path.starts_with("/ofrep/") && problem["errorCode"].is_string();
    let known = of_flags || Code::ALL.iter().any(|known| known.as_str() == code);
    let bad = status.as_u16() >= 500 && status.as_u16() != 503;
    (bad || !known).then(|| format!("{status} {}", String::from_utf8_lossy(&reply)))
}

#[test]
fn fuzz_no_request_that_is_almost_right_ends_a_handler_or_gets_a_response_that_means_nothing() {
    let before = std::panic::take_hook();
    std::panic::set_hook(Box::new(move |info| {
        // Tests beside this one panic on purpose, on a thread that has the test's name.
        if !std::thread::current().name().is_some_and(|name| name.contains("::")) {
            PANICS.fetch_add(1, Ordering::Relaxed);
        }
        before(info);
    }));
    let runtime =
        tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build();
    let runtime = runtime.unwrap();
    let keys = Keys::default();
    let flags = format!(
        "--rate-per-subject 1000000 --backups-per-minute 60000000 --seal-keys {}",
        keys.path().display()
    );
    let (node, good) = runtime.block_on(async {
        let node = solo(&flags).await;
        let good = valid_requests(&node).await;
        assert_eq!(uncovered_endpoints(&good), BTreeSet::new(), "endpoints without a request");
        (node, good)
    });
    let client = reqwest::Client::builder().no_proxy().build().unwrap();
    let cases = match std::env::var("PROPTEST_CASES") {
        Ok(_) => ProptestConfig::default(),
        Err(_) => ProptestConfig::with_cases(CASES),
    };
    let ran = TestRunner::new(cases).run(&mutated_request(good), |sent| {
        let wrong = runtime.block_on(response_defect(&client, &node, &sent));
        prop_assert!(wrong.is_none(), "{}", wrong.unwrap_or_default());
        Ok(())
    });
    ran.unwrap();
    assert_eq!(PANICS.load(Ordering::Relaxed), 0, "something in the node panicked");
    runtime.block_on(async {
        node.rider("still here").await;
        node.stop().await;
    });
}
