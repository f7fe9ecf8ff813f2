//! Counts the read barriers of the requests that phones repeat during a ride. Each barrier costs a
//! round trip to a quorum, but a response that lacks one may be out of date.

use crate::phone_backup::{exchange, first_copy, region};
use serde_json::json;
use testkit::{Client, Keys, Response, booking_body, note_seen, until};

const PICKUP: (f64, f64) = (40.75, -73.98);

async fn count_barriers(node: &Client) -> u64 {
    let metrics = node.get("/metrics").await.text;
    let count = metrics.lines().find_map(|line| line.strip_prefix("hansom_ledger_reads_total "));
    count.unwrap().parse().unwrap()
}

/// Checks the status and the barriers of a request. It is repeated if a background task has read
/// meanwhile.
async fn check(
    node: &Client,
    what: &str,
    status: u16,
    barriers: u64,
    send: impl AsyncFn() -> Response,
) {
    until(&format!("{what} takes {barriers} barriers"), async || {
        let before = count_barriers(node).await;
        send().await.expect(status);
        let counted = count_barriers(node).await - before;
        assert!(counted >= barriers, "{what} has skipped a barrier");
        note_seen(&format!("{counted} barriers"));
        counted == barriers
    })
    .await;
}

#[tokio::test]
async fn only_records_and_refusals_wait_for_a_quorum() {
    let keys = Keys::default();
    let node = region(1, &keys).await;
    let (ada, dee) = (node.rider("ada").await, node.free_driver("dee", PICKUP).await);
    let ride = node.ride(&ada, &dee, &booking_body(PICKUP)).await;
    ride.step(&["start"]).await;
    let eve = node.free_driver("eve", PICKUP).await;
    let (booking, trip) =
        (format!("/v1/bookings/{}", ride.booking), format!("/v1/trips/{}", ride.trip));
    for path in
        [&booking, &trip, &format!("/v1/drivers/{dee}"), &format!("/v1/drivers/{eve}/itinerary")]
    {
        check(&node, path, 200, 1, async || node.get(path).await).await;
    }
    let path = format!("/v1/drivers/{dee}/itinerary");
    check(&node, "the driver with their trip", 200, 2, async || node.get(&path).await).await;

    let (own, other) = (node.as_driver(&dee), node.as_driver(&eve));
    let path = format!("{booking}/route");
    check(&node, "a route", 200, 0, async || own.get(&path).await).await;
    check(&node, "a refused route", 403, 1, async || other.get(&path).await).await;

    let path = format!("{trip}/location");
    let at_ms = ride.read().await["transitions"][0]["at_ms"].clone();
    let trail =
        json!({ "locations": [{ "lat": PICKUP.0, "lng": PICKUP.1, "recorded_at_ms": at_ms }] });
    check(&node, "a trail", 202, 0, async || own.post(&path, &trail).await).await;
    check(&node, "a refused trail", 403, 1, async || other.post(&path, &trail).await).await;

    let (key, _) = first_copy(&node, &dee, &ride.trip).await;
    check(&node, "a backup", 200, 1, async || exchange(&node, &dee, &[&key], json!({})).await)
        .await;
    node.stop().await;
}
