//! Repeats a request, and checks that it is idempotent.

use crate::support::nodes::Cluster;
use crate::support::people::Caller;
use futures_util::future::join_all;
use serde_json::{Map, Value, json};
use testkit::{Response, unknown};

/// Returns the ids in a response.
fn ids(response: &Response) -> Map<String, Value> {
    let fields = response.json.as_object().unwrap().iter();
    let ids = fields.filter(|(name, _)| name.ends_with("_id"));
    ids.map(|(name, id)| (name.clone(), id.clone())).collect()
}

/// Sends the same request through all nodes at once, and then once more, with one key. The
/// responses must agree. Then sends a different request with that key, which must be refused.
pub(crate) async fn send_through_all_nodes(
    cluster: &Cluster,
    what: &str,
    by: Caller<'_>,
    body: &Value,
) -> Response {
    let request = |node, body: &Value| {
        let request = cluster.request(node, what).key(what).json(body);
        match by {
            Caller::Nobody => request,
            Caller::Rider(rider) => request.rider(rider),
            Caller::Driver(driver) => request.driver(driver),
        }
    };
    let at_once = cluster.running().into_iter().map(|node| request(node, body).send());
    let mut responses: Vec<Response> = join_all(at_once).await;
    responses.push(request(cluster.any(), body).send().await);
    for response in &responses {
        assert!(response.status < 300, "{}: {}", response.what, response.text);
        // There are two forwards only while a partition changes its leader.
        assert!(response.hops() <= 2, "{}: {} hops", response.what, response.hops());
    }
    for again in &responses[1..] {
        let first = &responses[0];
        assert_eq!((again.status, ids(again)), (first.status, ids(first)), "{what}");
    }
    if let Some((name, value)) = differing_field(what) {
        let mut other = body.clone();
        other[name] = value;
        request(cluster.any(), &other).send().await.problem(422, "IDEMPOTENCY_KEY_REUSED");
    }
    responses.swap_remove(0)
}

/// Returns a field that makes the body of a request different; `None` if the request has no body.
fn differing_field(what: &str) -> Option<(&'static str, Value)> {
    Some(match what.rsplit('/').next()? {
        "riders" => ("phone", json!("+49 30 555 0142")),
        "drivers" => ("city_id", json!(2)),
        "bookings" => ("seats", json!(2)),
        "accept" => ("offer_id", json!(unknown(1).offer)),
        "cancel" => ("reason", json!("another")),
        "start" => ("otp", json!("0042")),
        "end" => ("actual_duration_sec", json!(1)),
        _ => return None,
    })
}
