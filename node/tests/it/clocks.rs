//! A single node has no other to tell it that its clock is wrong.

use crate::support::{ClockAhead, Disks, TestNode, environment_with_clock, solo_in};
use ledger::replicated::AgreedClock;
use proto::units::Clock;
use serde_json::json;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use testkit::{Keys, booking_body, merged, now_ms, until};

const HOUR_MS: u64 = 60 * 60 * 1_000;
const PLACE: (f64, f64) = (10.0, 1.0);

async fn wait_for_time_in_doubt(node: &TestNode, value: u8) {
    let line = format!("\nhansom_time_in_doubt_bool {value}");
    until(&line, async || node.get("/metrics").await.text.contains(&line)).await;
}

#[tokio::test]
async fn a_wrong_clock_leaves_no_harm_whether_the_node_starts_with_it_or_not() {
    for (ahead_ms, restarts) in [(2 * HOUR_MS, false), (365 * 24 * HOUR_MS, true)] {
        let (disks, machine) = (Disks::default(), Arc::<ClockAhead>::default());
        let start = async |generation| {
            let clock = Arc::new(AgreedClock::new(Arc::clone(&machine) as Arc<dyn Clock>));
            solo_in("", environment_with_clock(&clock, &disks, generation)).await
        };
        let mut node = start(1).await;
        let tap = json!({ "entries": [{ "n": 0, "raised": { "caller": { "name": "ada" } } }] });
        node.sos.post("/v1/sos/1", &tap).await.expect(201);
        node.sos.post("/v1/sos/1/close", &json!({ "taps": 1 })).await.expect(201);
        let ada = node.rider("ada").await;
        let pickup_at = jiff::Timestamp::from_millisecond((now_ms() + HOUR_MS).cast_signed());
        let body =
            merged(booking_body(PLACE), json!({ "pickup_at": pickup_at.unwrap().to_string() }));
        let book_later = async |node: &TestNode, key| {
            let request = node.request("POST /v1/bookings").rider(&ada).key(key).json(&body);
            request.send().await.text("booking_id")
        };
        let first = book_later(&node, "first").await;

        machine.wall_by_ms.store(ahead_ms, Ordering::Relaxed);
        if restarts {
            node.stop().await;
            node = start(2).await;
        }
        wait_for_time_in_doubt(&node, 1).await;
        let dee = node.free_driver("dee", PLACE).await;
        node.book(&ada, PLACE).await;
        let trip = node.accept(&dee).await;
        node.step(&dee, &trip, &["start"]).await;
        machine.wall_by_ms.store(0, Ordering::Relaxed);
        wait_for_time_in_doubt(&node, 0).await;

        node.step(&dee, &trip, &["end"]).await;
        let receipt = node.read(&format!("/v1/trips/{trip}/receipt")).await;
        for date in ["started_at_ms", "ended_at_ms"] {
            assert!(receipt[date].as_u64().unwrap().abs_diff(now_ms()) < HOUR_MS, "{receipt}");
        }
        assert_eq!(book_later(&node, "first").await, first);
        for booking in [first, book_later(&node, "second").await] {
            assert_eq!(node.read(&format!("/v1/bookings/{booking}")).await["status"], "SCHEDULED");
        }
        assert_eq!(node.sos.read("/v1/sos/1").await["name"], "ada");
        node.stop().await;
    }
}

#[tokio::test]
async fn a_revocation_while_the_time_is_in_doubt_covers_tokens_with_either_time() {
    let (keys, disks, machine) = (Keys::default(), Disks::default(), Arc::<ClockAhead>::default());
    let clock = Arc::new(AgreedClock::new(Arc::clone(&machine) as Arc<dyn Clock>));
    let flags = format!("--auth-keys {}", keys.path().display());
    let node = solo_in(&flags, environment_with_clock(&clock, &disks, 1)).await;
    let user = |role: &str| {
        let now_s = machine.wall().0 / 1_000;
        let claims = json!({ "role": role, "sub": "ada", "iat": now_s - 1, "exp": now_s + 3_600 });
        node.with_token(&keys.sign(claims))
    };
    let (operator, early) = (user("operator"), user("rider"));
    machine.wall_by_ms.store(2 * HOUR_MS, Ordering::Relaxed);
    until("the time is in doubt", async || clock.doubt().is_some()).await;
    let late = user("rider");
    late.get("/v1/vehicles").await.expect(200);
    operator.post("/v1/revocations", &json!({ "role": "rider", "subject": "ada" })).await.ok();
    for stolen in [early, late] {
        stolen.get("/v1/vehicles").await.expect(401);
    }
    node.stop().await;
}
