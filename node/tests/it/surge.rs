//! Tests of the surge table: from bookings on a node to the responses of its API.

use crate::support::{
    accept, driver, get, insist, new_booking, request, rider, solo_by, text, until,
};
use crate::travel_times::messages;
use node::clock::SystemClock;
use proto::units::Clock;
use proto::{MonoMs, WallMs};
use serde_json::{Value, json};
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

const MINUTE_MS: u64 = 60_000;

/// A clock whose wall time stands still until the test sets it.
#[derive(Debug)]
struct Hands {
    clock: SystemClock,
    wall_ms: AtomicU64,
    ahead_ms: AtomicU64,
}

impl Clock for Hands {
    fn mono(&self) -> MonoMs {
        self.clock.mono().plus_ms(self.ahead_ms.load(Ordering::Relaxed))
    }
    fn wall(&self) -> WallMs {
        WallMs(self.wall_ms.load(Ordering::Relaxed))
    }
    fn precise_us(&self) -> u64 {
        self.clock.precise_us()
    }
}

/// Returns true if a node has served a request of this kind.
async fn served(at: SocketAddr, what: &str) -> bool {
    let metrics = request(at, "GET", "/metrics", &[], "").await.text().await.unwrap();
    metrics.contains(&format!("hansom_asks_total{{ask=\"{what}\""))
}

/// Returns what a rider is shown for a sedan at the busy place.
async fn shown(at: SocketAddr, rider: &str) -> Value {
    let me = [("x-user-id", rider)];
    let (status, quotes) =
        insist(at, "POST", "/v1/quotes", &me, new_booking(40.7501, -73.98)).await;
    assert_eq!(status, 200, "{quotes}");
    let mut rides = quotes["rides"].as_array().unwrap().iter();
    rides.find(|ride| ride["vehicle_type"] == "SEDAN").unwrap().clone()
}

/// Books a sedan there at the price that the rider was shown.
async fn book(at: SocketAddr, rider: &str, shown: &Value) -> (u16, Value) {
    let mut body = new_booking(40.7501, -73.98);
    body["quote"] = shown["quote"].clone();
    insist(at, "POST", "/v1/bookings", &[("x-user-id", rider)], body).await
}

#[tokio::test]
async fn riders_without_a_car_make_a_hotspot_and_surge_in_the_next_minute() {
    let clock = SystemClock::new();
    // The next minute is a fifth one, whose table makes a snapshot.
    let begins = (clock.wall().0 / MINUTE_MS / 5 * 5 + 4) * MINUTE_MS;
    let clock =
        Arc::new(Hands { clock, wall_ms: AtomicU64::new(begins), ahead_ms: AtomicU64::new(0) });
    let node = solo_by(Arc::clone(&clock) as Arc<dyn Clock>).await;
    let at = node.http();
    let change = json!({ "version": 0, "set": { "surge_max_bp": 15_000 } });
    assert_eq!(insist(at, "PATCH", "/v1/policy", &[], change).await.0, 200);
    let mut riders = Vec::new();
    for name in ["ada", "bea", "cia", "dia", "eva", "fay"] {
        // Riders with random ids could share a slot, and would then count as one.
        let body = json!({ "name": name, "external_id": name });
        riders.push(text(&insist(at, "POST", "/v1/riders", &[], body).await.1["rider_id"]));
    }
    // Counts are complete five minutes after the start.
    clock.ahead_ms.store(5 * MINUTE_MS, Ordering::Relaxed);

    let driver = driver(at, "bob", 40.7501, -73.98).await;
    for rider in &riders {
        let me = [("x-user-id", rider.as_str())];
        let (status, booking) =
            insist(at, "POST", "/v1/bookings", &me, new_booking(40.7501, -73.98)).await;
        assert_eq!(status, 201, "{booking}");
    }
    accept(at, &driver).await;
    until("the cell knows that a rider has a driver", || served(at, "Withdraw")).await;
    until("the cell has counted the others too", || async {
        let supply = get(at, "/v1/supply?lat=40.7501&lng=-73.98&rings=0").await;
        let area = &supply["areas"][0];
        area["waiting_bookings"] == 5 && area["busy_ratio"] == 1.0
    })
    .await;

    clock.wall_ms.store(begins + 46_000, Ordering::Relaxed);
    let next = format!("/v1/cities/1/market?before={}", begins + 2 * MINUTE_MS);
    until("the next minute has a table", || async {
        get(at, &next).await["tables"][0].is_object()
    })
    .await;
    let snapshots = messages(at, "&topic=supply.snapshot").await;
    let snapshot = snapshots.iter().map(|it| (&it["city_id"], &it["areas"]));
    let areas = &get(at, &next).await["tables"][0]["areas"];
    assert_eq!(snapshot.collect::<Vec<_>>(), [(&json!(1), areas)]);
    assert!(messages(at, "").await.iter().all(|it| it["event_type"] != "supply.snapshot"));
    let tables = || async { get(at, "/v1/cities/1/market").await["tables"].clone() };
    assert_eq!(tables().await, json!([]), "the minute of the table has not begun");

    clock.wall_ms.store(begins + MINUTE_MS, Ordering::Relaxed);
    let path = "/v1/hotspots?lat=40.7&lng=-73.9&vehicle_type=SEDAN";
    until("a hotspot", || async { get(at, path).await["hotspots"][0].is_object() }).await;
    let found = get(at, path).await;
    assert_eq!(found["counted_at_ms"], begins + 45_000);
    // Half of the six riders count here, the others in the cells around: 6 of 11 in ten minutes.
    let hotspot = &found["hotspots"][0];
    assert_eq!((&hotspot["score"], &hotspot["surge"]), (&json!(0.5454), &json!(1.2)));
    let area = json!({
        "h3_r7": hotspot["h3_r7"], "vehicle_type": "SEDAN", "asked": 6, "found": 1, "free": 0,
        "score": 0.5454, "surge": 1.2,
    });
    assert_eq!(tables().await, json!([{ "at_ms": begins + MINUTE_MS, "areas": [area] }]));

    for elsewhere in ["lat=40.7&lng=-73.9&km=5&vehicle_type=SEDAN", "lat=1&lng=1&vehicle_type=SUV"]
    {
        assert_eq!(get(at, &format!("/v1/hotspots?{elsewhere}")).await["hotspots"], json!([]));
    }

    let gil = rider(at, "gil").await;
    let hal = rider(at, "hal").await;
    let early = shown(at, &hal).await;
    assert_eq!(early["surge"], 1.2);
    let (status, refused) = book(at, &gil, &json!({})).await;
    assert_eq!((status, text(&refused["code"])), (409, "PRICE_CHANGED".into()), "{refused}");
    let (status, booking) = book(at, &gil, &refused["quote"]).await;
    assert_eq!((status, &booking["surge_multiplier"]), (201, &json!(1.2)), "{booking}");

    let ida = rider(at, "ida").await;
    let keyed = [("x-user-id", ida.as_str()), ("idempotency-key", "a response that is lost")];
    let repeated = || insist(at, "POST", "/v1/bookings", &keyed, new_booking(40.7501, -73.98));
    let (status, refused) = repeated().await;
    assert_eq!((status, &refused["quote"]["surge"]), (409, &json!(1.2)), "{refused}");

    let off = insist(at, "PUT", "/v1/documents/off.surge", &[], json!({ "body": true })).await;
    assert_eq!(off.0, 200, "{}", off.1);
    let (status, refused) = repeated().await;
    assert_eq!((status, text(&refused["code"])), (409, "PRICE_CHANGED".into()), "{refused}");
    assert_eq!(refused["quote"]["surge"], 1.0, "{refused}");
    let (status, booking) = book(at, &ida, &refused["quote"]).await;
    assert_eq!((status, &booking["surge_multiplier"]), (201, &json!(1.0)), "{booking}");
    assert_eq!(shown(at, &hal).await["surge"], 1.0);
    let (status, booking) = book(at, &hal, &early).await;
    assert_eq!((status, &booking["surge_multiplier"]), (201, &json!(1.0)), "{booking}");
    assert_eq!(get(at, path).await["hotspots"][0]["surge"], 1.0);
    let (status, problem) = insist(at, "GET", "/v1/cities/2/market", &[], Value::Null).await;
    assert_eq!((status, text(&problem["code"])), (404, "DOCUMENT_NOT_FOUND".into()));

    // The clock of the next leader is ten minutes slower.
    let slower = begins - 10 * MINUTE_MS;
    clock.wall_ms.store(slower + 46_000, Ordering::Relaxed);
    let next = format!("/v1/cities/1/market?before={}", slower + 2 * MINUTE_MS);
    until("the next minute has a table by that clock", || async {
        get(at, &next).await["tables"][0].is_object()
    })
    .await;
    node.stop().await;
}
