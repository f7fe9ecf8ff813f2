//! Permissions: every operation of the API with every role. An operation without a row fails the
//! test.

#[cfg(feature = "slow-tests")]
mod tenants;

use crate::support::tokens::{self, Issuer};
use proto::{DriverId, RiderId, ZoneId};
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use testkit::{Request, Ride, SQUARE, booking_body, eventually, now_ms};

/// The roles that may use each operation. The ride has the rider ada and the driver dee. `R` is
/// ada, `r` another rider, `D` dee, `d` another driver, `G` a gateway, `O` an operator, `P` a
/// dispatcher, `S` support, `A` an accountant, `V` a service.
/// All other roles are refused with 401 or 403, or with 400 if they name no
/// party.
const MATRIX: &[(&str, &str)] = &[
    ("GET /healthz", "RrDdGOPSAVB"),
    ("GET /readyz", "RrDdGOPSAVB"),
    ("GET /metrics", "GOV"),
    ("GET /v1/cluster", "RrDdGOPSAV"),
    ("GET /v1/cluster/lookup", "GO"),
    ("GET /v1/cluster/partitions", "GO"),
    ("GET /v1/live", "OPS"),
    ("GET /v1/map", "RrDdGOPSAVB"),
    ("GET /v1/map/{z}/{x}/{y}", "RrDdGOPSAVB"),
    ("POST /v1/places/search", "RrDdGOPS"),
    ("GET /v1/policy", "GOPSA"),
    ("GET /v1/zones", "DdGOPS"),
    ("GET /v1/zones/{id}/queue", "GOP"),
    ("GET /v1/nearby", "GOP"),
    ("GET /v1/supply", "GOP"),
    ("GET /v1/launch", "RrGO"),
    ("GET /v1/city", "RrDdGOPSA"),
    ("GET /v1/texts/{locale}", "RrDdGO"),
    ("POST /ofrep/v1/evaluate/flags", "RrDdGO"),
    ("POST /ofrep/v1/evaluate/flags/{key}", "RrDdGO"),
    ("GET /v1/pricing/calculate-fare", "RrDdGOPS"),
    ("GET /v1/policies/cancellation-fee", "RrDdGOPS"),
    ("GET /v1/hotspots", "DdGO"),
    ("GET /v1/cities/{id}/market", "GO"),
    ("GET /v1/cities/{id}/travel-times", "GO"),
    ("DELETE /v1/cities/{id}/travel-times", "O"),
    ("POST /v1/riders", "RGOP"),
    ("GET /v1/riders/{id}", "RGOPS"),
    ("PATCH /v1/riders/{id}", "RGOPS"),
    // Both have a ride at this point, so they stay.
    ("DELETE /v1/riders/{id}", "GO"),
    ("DELETE /v1/drivers/{id}", "GO"),
    ("GET /v1/riders/{id}/bookings", "RGOPS"),
    ("GET /v1/riders/{id}/can_book", "RGOPS"),
    ("POST /v1/drivers", "DGO"),
    ("GET /v1/drivers/{id}", "DGOPSA"),
    ("PATCH /v1/drivers/{id}", "DGO"),
    ("PUT /v1/drivers/{id}/kyc", "GO"),
    ("GET /v1/drivers/{id}/bookings", "DGOPSA"),
    ("GET /v1/drivers/{id}/can_accept_bookings", "DGOPS"),
    ("GET /v1/drivers/{id}/meta", "DGOPS"),
    ("GET /v1/drivers/{id}/offers", "DGOPS"),
    ("GET /v1/drivers/{id}/itinerary", "DGOPS"),
    ("GET /v1/drivers/{id}/promises", "DGOPS"),
    ("GET /v1/drivers/{id}/queue", "DGOPS"),
    ("GET /v1/drivers/{id}/backup", "O"),
    ("POST /v1/drivers/{id}/backup", "DGO"),
    ("GET /v1/drivers/{id}/stream", "DGO"),
    ("POST /v1/drivers/{id}/online", "DGO"),
    ("POST /v1/drivers/{id}/hails", "DGO"),
    ("POST /v1/drivers/{id}/location", "DGO"),
    ("PUT /v1/drivers/location", "DGO"),
    ("POST /v1/quotes", "RrGOP"),
    ("GET /v1/cars", "RrDdGO"),
    ("POST /v1/bookings", "RrGOP"),
    ("GET /v1/bookings/{id}", "RDGOPS"),
    ("GET /v1/bookings/{id}/explain", "GOPS"),
    ("GET /v1/bookings/{id}/route", "RDGOPS"),
    ("GET /v1/bookings/{id}/stream", "RGOPS"),
    ("POST /v1/bookings/{id}/cancel", "RGOPS"),
    ("POST /v1/bookings/{id}/link", "RGOPS"),
    ("DELETE /v1/bookings/{id}/link", "RGOPS"),
    // No token is a link, so all get the same 404.
    ("GET /v1/track", "RrDdGOPSAVB"),
    ("GET /v1/track/stream", "RrDdGOPSAVB"),
    ("GET /v1/payment-link", "RrDdGOPSAVB"),
    ("POST /v1/payment-link/pay", "RrDdGOPSAVB"),
    ("POST /v1/payment-link/checkout", "RrDdGOPSAVB"),
    ("POST /v1/payment-link/look-up", "RrDdGOPSAVB"),
    ("POST /v1/payment-link/objection", "RrDdGOPSAVB"),
    // This cluster sends no SMS, so the request reveals the link. `node/tests/it/logins.rs` has
    // what dispatchers may do.
    ("POST /v1/invitations", "O"),
    ("GET /v1/logins/{person}", "OPS"),
    ("POST /v1/revocations", "OS"),
    ("GET /v1/sign-up", "RrDdGOPSAVB"),
    // Without SMS, nobody can sign up. `node/tests/it/sign_up.rs` has a firm where strangers can.
    ("POST /v1/sign-up", ""),
    ("POST /v1/sign-up/redeem", ""),
    // Only the secret of a device counts.
    ("POST /v1/tokens", ""),
    ("POST /v1/tokens/revoke", "RrDdGOPSAVB"),
    ("POST /v1/bookings/{id}/offers", "OP"),
    ("PATCH /v1/bookings/{id}", "RGOP"),
    ("POST /v1/bookings/{id}/search-again", "OP"),
    ("POST /v1/bookings/{id}/replace", "RGOP"),
    ("GET /v1/trips/{id}/extras", "RDGOP"),
    ("GET /v1/vehicles", "RrDdGOPSA"),
    ("GET /v1/bookings", "OPS"),
    ("GET /v1/trips", "OPS"),
    ("GET /v1/drivers", "GOPSA"),
    ("GET /v1/riders", "GO"),
    ("POST /v1/imports", "O"),
    ("POST /v1/imports/table", "O"),
    ("GET /v1/exports", "O"),
    ("POST /v1/borders", "O"),
    ("POST /v1/riders/{id}/avoided-drivers", "RGOS"),
    ("POST /v1/trips/{id}/avoid-rider", "DGOS"),
    ("POST /v1/riders/{id}/card", "RGO"),
    ("POST /v1/riders/{id}/card/checkout", "RGO"),
    ("PUT /v1/riders/{id}/card", "RGO"),
    ("DELETE /v1/riders/{id}/card", "RGO"),
    ("GET /v1/riders/{id}/totals", "RGOS"),
    ("GET /v1/drivers/{id}/totals", "DGOSA"),
    // The ride has no payment, and another rider gets the same response.
    ("GET /v1/payments/{id}", "RrGOPSA"),
    ("POST /v1/payments/{id}/look-up", "RrGOSA"),
    ("POST /v1/payments/{id}/pay", "RrGO"),
    ("POST /v1/payments/{id}/objection", "RrGOPSA"),
    ("POST /v1/payments/{id}/settlement", "OSA"),
    ("POST /v1/trips/{id}/tip", "RGO"),
    ("POST /v1/payments/{id}/refunds", "OS"),
    ("POST /v1/payments/{id}/abandon-refund", "OS"),
    ("POST /v1/payments/{id}/raises", "OSA"),
    ("POST /v1/payments/{id}/cash", "OSA"),
    ("POST /v1/payments/{id}/write-off", "OSA"),
    ("POST /v1/drivers/{id}/adjustments", "OA"),
    ("GET /v1/drivers/{id}/adjustments", "DGOSA"),
    ("GET /v1/holds", "OSA"),
    ("GET /v1/payments", "OSA"),
    ("GET /v1/books", "OA"),
    ("GET /v1/daybook", "OPSA"),
    ("GET /v1/daybook/totals", "OPSA"),
    ("GET /v1/drivers/{id}/statement", "DGOSA"),
    // The sender signs the request, and needs no role.
    ("GET /v1/riders/{id}/wallet", "RGOSA"),
    ("POST /v1/riders/{id}/wallet", "GOA"),
    ("GET /v1/trips/{id}/split", "RrGOSA"),
    ("POST /v1/trips/{id}/split", "RGO"),
    ("POST /v1/trips/{id}/split/pay", "RrGO"),
    ("POST /v1/sms", ""),
    ("POST /v1/tracker", ""),
    ("POST /v1/drivers/{id}/tracker", "DO"),
    ("POST /v1/providers/{name}/events", "RrDdGOPSAVB"),
    ("GET /v1/events", "OV"),
    ("GET /v1/events/schemas/{topic}", "RrDdGOV"),
    ("GET /v1/sinks/{name}", "O"),
    ("PUT /v1/sinks/{name}/cursor", "O"),
    ("DELETE /v1/sinks/{name}", "O"),
    ("POST /v1/search", "OPS"),
    ("POST /v1/passengers/search", "OPS"),
    ("POST /v1/passengers/erase", "GO"),
    // Another driver is told that the offer does not exist.
    ("POST /v1/offers/{id}/decline", "DdGO"),
    ("POST /v1/trips/accept", "DdGO"),
    ("GET /v1/trips/active", "RrDdGOP"),
    ("GET /v1/trips/{id}", "RDGOPS"),
    ("GET /v1/trips/{id}/trail", "RDGOPS"),
    ("GET /v1/trips/{id}/receipt", "RDGOPSA"),
    ("POST /v1/trips/{id}/arrive", "DGO"),
    ("PUT /v1/trips/{id}/stops", "RDGOP"),
    ("POST /v1/trips/{id}/start", "DGOP"),
    ("POST /v1/trips/{id}/no-show", "DGOP"),
    ("POST /v1/trips/{id}/another-car", "RGOPS"),
    ("POST /v1/trips/{id}/undeliverable", "DGOP"),
    ("POST /v1/trips/{id}/location", "DGO"),
    ("PATCH /v1/trips/{id}/location", "DGO"),
    ("POST /v1/trips/{id}/pause", "DGO"),
    ("POST /v1/trips/{id}/resume", "DGO"),
    ("POST /v1/trips/{id}/cancel", "RDGOPS"),
    ("POST /v1/trips/{id}/end", "DGOP"),
    ("POST /v1/trips/{id}/cash", "DGOP"),
    ("POST /v1/trips/{id}/rating", "RDGO"),
    ("POST /v1/trips/{id}/safety-check", "RGO"),
    ("POST /v1/drivers/{id}/offline", "DGOP"),
    ("DELETE /v1/drivers/{id}/kyc", "GO"),
    ("GET /v1/riders/{id}/notes", "OPS"),
    ("POST /v1/riders/{id}/notes", "OPS"),
    ("GET /v1/drivers/{id}/notes", "OPS"),
    ("POST /v1/drivers/{id}/notes", "OPS"),
    ("GET /v1/riders/{id}/contact", "RGOS"),
    ("PUT /v1/riders/{id}/contact", "RGO"),
    ("DELETE /v1/riders/{id}/contact", "RGOS"),
    ("PUT /v1/riders/{id}/devices/{device}", "RGO"),
    ("DELETE /v1/riders/{id}/devices/{device}", "RGO"),
    ("GET /v1/drivers/{id}/contact", "DGOS"),
    ("PUT /v1/drivers/{id}/contact", "DGO"),
    ("DELETE /v1/drivers/{id}/contact", "DGOS"),
    ("PUT /v1/drivers/{id}/devices/{device}", "DGO"),
    ("DELETE /v1/drivers/{id}/devices/{device}", "DGO"),
    ("PUT /v1/riders/{id}/ban", "OS"),
    ("DELETE /v1/riders/{id}/ban", "OS"),
    ("PUT /v1/drivers/{id}/ban", "OS"),
    ("DELETE /v1/drivers/{id}/ban", "OS"),
    ("PATCH /v1/policy", "O"),
    ("GET /v1/policy/at", "O"),
    ("PUT /v1/zones", "O"),
    ("GET /v1/documents", "OPSA"),
    ("GET /v1/documents/{name}", "OPSA"),
    ("PUT /v1/documents/{name}", "O"),
    ("GET /v1/documents/{name}/history", "O"),
    ("GET /v1/regions", "RrDdGOPSAVB"),
    ("PUT /v1/regions", "O"),
    ("POST /v1/regions/cities/{city_id}/take", "O"),
    ("POST /v1/regions/drill", "O"),
    // The body must be sealed by another region.
    ("POST /v1/regions/trips", ""),
    ("POST /v1/regions/copies", ""),
    ("POST /v1/cluster/nodes/{id}/drain", "O"),
    ("POST /v1/cluster/nodes/{id}/activate", "O"),
    ("DELETE /v1/cluster/nodes/{id}", "O"),
    ("POST /v1/cluster/acknowledge-loss", "O"),
    ("POST /v1/cluster/archive/adopt", "O"),
    ("POST /v1/cluster/backups", "OB"),
    ("GET /v1/cluster/backups/object", "OB"),
    ("PUT /v1/cluster/backups/last", "OB"),
    ("GET /v1/sos/settings", "RrDdGOPSAVB"),
    // An emergency is accepted from all callers.
    ("POST /v1/sos/{id}", "RrDdGOPSAVB"),
    ("GET /v1/sos", "OPS"),
    ("GET /v1/sos/stream", "OPS"),
    ("GET /v1/sos/{id}", "OPS"),
    ("GET /v1/sos/{id}/trail", "OPS"),
    ("POST /v1/sos/{id}/acknowledge", "OPS"),
    ("POST /v1/sos/{id}/notes", "OPS"),
    ("POST /v1/sos/{id}/tasks/{task}", "OPS"),
    ("POST /v1/sos/{id}/close", "OPS"),
    ("DELETE /v1/sos/{id}/link", "OPS"),
    ("POST /v1/sos/anonymous/close", "OPS"),
    // This comes last, because it revokes the token of the rider.
    ("DELETE /v1/logins/{person}", "OS"),
];

fn query_of(operation: &str) -> &'static str {
    match operation {
        "GET /v1/nearby" | "GET /v1/supply" | "GET /v1/cars" | "GET /v1/launch" => "?lat=1&lng=1",
        "GET /v1/pricing/calculate-fare" => "?distance_km=1&duration_sec=60",
        "GET /v1/policies/cancellation-fee" => {
            "?status=DRIVER_ASSIGNED&cancelled_by=RIDER&time_since_assigned=60"
        }
        "GET /v1/hotspots" => "?lat=1&lng=1&vehicle_type=SEDAN",
        "GET /v1/cluster/lookup" => "?key=1,1",
        "GET /v1/policy/at" => "?lat=1&lng=1",
        "GET /v1/cluster/backups/object" => "?handle=x",
        "GET /v1/events" => "?wait_s=0",
        "GET /v1/exports" | "POST /v1/imports/table" => "?of=riders",
        _ => "",
    }
}

/// Returns the request of an operation, with its body. `names` are the external ids of the rider
/// and the driver.
fn example(ride: &Ride, names: (&str, &str), operation: &str) -> (String, Value) {
    let Ride { rider: ada, driver: dee, booking, offer, trip, .. } = ride;
    let id = match operation.split('/').nth(2).unwrap_or_default() {
        "riders" => ada,
        "drivers" => dee,
        "bookings" => booking,
        "offers" => offer,
        "trips" => trip,
        "payments" => &trip.replace("trp_", "pay_"),
        "zones" => &ZoneId::of_name("nowhere").to_string(),
        _ => "77",
    };
    let query = query_of(operation);
    let here =
        json!({ "lat": SQUARE.0, "lng": SQUARE.1, "ts": now_ms(), "recorded_at_ms": now_ms() });
    let body = match operation {
        "POST /v1/riders" => json!({ "name": names.0, "external_id": names.0 }),
        "POST /v1/drivers" => json!({
            "name": names.1, "external_id": names.1, "vehicle": { "type": "SEDAN" },
        }),
        "POST /v1/bookings" | "POST /v1/quotes" => booking_body(SQUARE),
        "POST /v1/trips/accept" => json!({ "offer_id": offer }),
        "POST /v1/bookings/{id}/offers" => json!({ "driver_id": dee }),
        // The check must outlast the test: once it has expired, a hail gets 403 for every role.
        "PUT /v1/drivers/{id}/kyc" => json!({ "for_s": 3_600 }),
        "POST /v1/drivers/{id}/location" => here,
        "PUT /v1/drivers/location" => {
            json!({ "driver_id": dee, "lat": SQUARE.0, "lng": SQUARE.1, "ts": now_ms() })
        }
        "PUT /v1/trips/{id}/stops" => {
            json!({ "destination": booking_body(SQUARE)["destination"], "stops_version": 77 })
        }
        // It is too long, so the ride of this test stays.
        "POST /v1/bookings/{id}/replace" => {
            json!({ "pickup": booking_body(SQUARE)["pickup"], "destination": { "lat": 1, "lng": 1 } })
        }
        "POST /v1/payments/{id}/settlement" | "POST /v1/trips/{id}/tip" => {
            json!({ "amount_minor": 1 })
        }
        "POST /v1/payments/{id}/raises" => json!({ "amount_minor": 1, "reason": "A toll" }),
        "POST /v1/payments/{id}/abandon-refund" => json!({ "refund": 1 }),
        "POST /v1/imports" => json!({ "of": "riders", "check": true, "rows": [] }),
        "POST /v1/imports/table" => json!("name"),
        "POST /v1/borders" => {
            json!({ "type": "Polygon", "coordinates": [[[0, 0], [1, 0], [1, 1], [0, 0]]] })
        }
        "POST /v1/riders/{id}/avoided-drivers" => json!({ "driver_id": dee, "avoid": false }),
        "POST /v1/trips/{id}/avoid-rider" => json!({ "avoid": false }),
        "POST /v1/trips/{id}/rating" => json!({ "stars": 5 }),
        "POST /v1/trips/{id}/cash" => json!({ "paid": true }),
        "POST /v1/trips/{id}/safety-check" => json!({ "safe": true }),
        "POST /v1/drivers/{id}/backup" => json!({ "app": "dee/1.0", "keys": [] }),
        "POST /v1/riders/{id}/card/checkout" => json!({ "return_url": "https://taxi.example" }),
        "PUT /v1/riders/{id}/card" => json!({ "setup": "seti_1" }),
        "POST /v1/trips/{id}/split" => {
            json!({ "rider_ids": [RiderId::of_name("bob").to_string()] })
        }
        "POST /v1/drivers/{id}/adjustments" | "POST /v1/riders/{id}/wallet" => {
            json!({ "kind": "CREDIT", "amount_minor": 1, "currency": "EUR" })
        }
        "POST /v1/revocations" => json!({ "role": "rider", "subject": "nobody" }),
        "POST /v1/invitations" => json!({ "person": ada, "reveal": true }),
        "POST /v1/tokens" | "POST /v1/tokens/revoke" => {
            json!({ "person": ada, "secret": "7".repeat(32) })
        }
        "POST /v1/sign-up" | "POST /v1/passengers/search" | "POST /v1/passengers/erase" => {
            json!({ "phone": "+12025550100" })
        }
        "POST /v1/sign-up/redeem" => {
            json!({ "code": "AA", "secret": "7".repeat(32), "name": "eve" })
        }
        "POST /v1/places/search" => json!({ "near": { "lat": 1, "lng": 1 } }),
        "POST /v1/search" => json!({ "text": "nobody" }),
        "PATCH /v1/policy" => json!({ "version": 77, "set": {} }),
        "PUT /v1/zones" => json!({ "version": 77, "zones": [] }),
        "PUT /v1/sinks/{name}/cursor" | "PUT /v1/cluster/backups/last" => {
            json!({ "at_ms": 77 })
        }
        "PUT /v1/documents/{name}" => json!({ "version": 77, "body": { "base": {} } }),
        "PUT /v1/regions" => json!({ "regions": {} }),
        "POST /v1/sos/{id}/notes" => json!({ "text": "on the way" }),
        "POST /v1/sos/anonymous/close" => json!({ "reason": "a flood" }),
        "POST /v1/sos/{id}/close" => json!({ "taps": 1 }),
        _ if operation.ends_with("{id}/location") => json!({ "locations": [here] }),
        _ if operation.ends_with("s/{id}/notes") => json!({ "text": "late" }),
        _ if operation.ends_with("{id}/contact") => json!({}),
        _ if operation.starts_with("PUT") && operation.ends_with("{device}") => {
            json!({ "kind": "fcm", "token": "token" })
        }
        _ if operation.starts_with("PUT") => json!({ "for_s": 1 }),
        _ => json!({}),
    };
    let path = operation.replace("{id}", id).replace("{name}", "policy");
    let path = path.replace("{key}", "chat").replace("{locale}", "en");
    let path = path.replace("{device}", "phone").replace("{task}", "3");
    let path = path.replace("{topic}", "trip.created").replace("{city_id}", "1");
    let path = path.replace("{person}", ada);
    let path = path.replace("{z}/{x}/{y}", "0/0/0");
    (format!("{path}{query}"), body)
}

#[tokio::test]
async fn every_operation_is_for_the_roles_of_its_row() {
    let issuer = Issuer::new();
    // The rate limit comes before the check of the role, and a fast machine would reach it.
    let cluster = tokens::cluster_with(&issuer, &["--rate-per-subject=10000"]).await;
    let ride = cluster.assigned_ride(2).await;
    let (ada, dee) = (ride.rider.clone(), ride.driver.clone());
    let name = async |path: String| cluster.get(1, &path).await.expect(200).text("name");
    let names = (name(format!("/v1/riders/{ada}")).await, name(format!("/v1/drivers/{dee}")).await);
    let names = (&*names.0, &*names.1);
    let bob = RiderId::of_name("bob").to_string();
    let eve = DriverId::of_name("eve").to_string();
    let roles = [
        ('R', issuer.token("rider", Some(&ada))),
        ('r', issuer.token("rider", Some(&bob))),
        ('D', issuer.token("driver", Some(&dee))),
        ('d', issuer.token("driver", Some(&eve))),
        ('G', issuer.token("gateway", None)),
        ('O', issuer.token("operator", None)),
        ('P', issuer.token("dispatcher", None)),
        ('S', issuer.token("support", None)),
        ('A', issuer.token("accountant", None)),
        ('V', issuer.token("service", None)),
        ('B', issuer.token("backup", None)),
    ];

    let document = cluster.get(1, "/v1/openapi.json").await.expect(200).json;
    let mut missing = BTreeSet::new();
    for (path, methods) in document["paths"].as_object().unwrap() {
        for method in methods.as_object().unwrap().keys() {
            missing.insert(format!("{} {path}", method.to_uppercase()));
        }
    }
    let mut wrong = BTreeMap::new();
    for (operation, expected) in MATRIX {
        assert!(missing.remove(*operation), "{operation} is not in the document, or twice here");
        let (what, body) = example(&ride, names, operation);
        let is_for_rider = expected.contains('R') && !expected.contains('D');
        let mut admitted = String::new();
        for (role, token) in &roles {
            let with_party = |request: Request| match role {
                // Roles that act for many parties name one that may use the operation.
                'G' | 'O' if is_for_rider => request.rider(&ada),
                'G' | 'O' if expected.contains('D') => request.driver(&dee),
                'P' if ["POST /v1/bookings", "POST /v1/quotes"].contains(operation) => {
                    request.rider(&ada)
                }
                'P' if ["GET /v1/trips/active", "POST /v1/trips/{id}/end"].contains(operation) => {
                    request.driver(&dee)
                }
                _ => request,
            };
            let with_body = |request: Request| match *operation {
                "GET /v1/drivers/{id}/stream" => {
                    let request =
                        request.header("connection", "upgrade").header("upgrade", "websocket");
                    let request = request.header("sec-websocket-version", "13");
                    request.header("sec-websocket-key", "dGhlIHNhbXBsZSBub25jZQ==")
                }
                _ if operation.starts_with("GET") => request,
                // Requests that move money need a key.
                _ if ["refunds", "raises", "settlement", "adjustments", "wallet"]
                    .iter()
                    .any(|it| operation.ends_with(it)) =>
                {
                    request.json(&body).key(operation)
                }
                _ => request.json(&body),
            };
            // A busy node may refuse a request before it has looked at the role.
            let status =
                eventually(&format!("{role} gets a final response to {what}"), async || {
                    let status = with_party(with_body(cluster.request(1, &what).token(token)))
                        .status()
                        .await;
                    (expected.contains(*role) || ![429, 503].contains(&status)).then_some(status)
                })
                .await;
            // The driver has no signed-in device, so the handler itself refuses a tracker's key.
            let lacks_device = status == 400 && *operation == "POST /v1/drivers/{id}/tracker";
            if lacks_device || ![400, 401, 403].contains(&status) {
                admitted.push(*role);
            }
        }
        if admitted != *expected {
            wrong.insert(*operation, (admitted, *expected));
        }
    }
    assert_eq!(wrong, BTreeMap::new(), "operation: (admitted, expected)");
    assert_eq!(missing, BTreeSet::new(), "operations without a row");

    // A forwarded request may do no more than its party. Operations without a role take no token.
    for (operation, expected) in MATRIX.iter().filter(|(_, roles)| !roles.is_empty()) {
        let (what, _) = example(&ride, names, operation);
        for (role, token) in roles.iter().filter(|(role, _)| ['G', 'O', 'P'].contains(role)) {
            let request = || cluster.request(1, &what).token(token);
            for (party, named) in [('R', request().rider(&ada)), ('D', request().driver(&dee))] {
                if !expected.contains(party) {
                    assert_eq!(named.status().await, 403, "{role} names {party}: {what}");
                }
            }
        }
    }
}
