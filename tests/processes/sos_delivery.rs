//! Dispatch centres get an emergency from a node that runs alone.

use crate::support::commands::BackgroundCommand;
use crate::support::nodes::{Cluster, hansom, table_from};
use axum::Router;
use axum::extract::State;
use axum::http::{HeaderMap, HeaderValue, Uri};
use parking_lot::Mutex;
use proto::IncidentId;
use serde_json::json;
use std::collections::BTreeSet;
use std::sync::Arc;
use testkit::{eventually, free_address};
use tokio::net::TcpListener;
use tokio::sync::watch;

/// Two centres at one address. Neither responds until both have a request open, so a node that
/// calls one after the other never gets a response.
#[derive(Default)]
struct Centres {
    /// Each open request has a receiver.
    both_called: watch::Sender<bool>,
    /// The centre and the idempotency key of each report.
    reports: Mutex<BTreeSet<(String, HeaderValue)>>,
}

async fn respond(State(centres): State<Arc<Centres>>, uri: Uri, headers: HeaderMap, _body: String) {
    centres.reports.lock().insert((uri.to_string(), headers["idempotency-key"].clone()));
    let mut both_called = centres.both_called.subscribe();
    if centres.both_called.receiver_count() == 2 {
        centres.both_called.send_replace(true);
    }
    both_called.wait_for(|both| *both).await.unwrap();
}

#[tokio::test]
async fn the_only_live_node_of_five_reports_an_emergency_to_all_centres_at_once() {
    let centres = Arc::<Centres>::default();
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let at = listener.local_addr().unwrap();
    let router = Router::new().fallback(respond).with_state(Arc::clone(&centres));
    tokio::spawn(async { axum::serve(listener, router).await });
    let address = free_address().to_string();
    let mut command = hansom();
    command.args(["sos", "centre", "--listen", &address]);
    let shown = BackgroundCommand::start(command);
    let centre = |name: &str, url: String| json!({ "name": name, "adapter": "http", "url": url, "updates": false });
    let settings = json!({ "centres": [
        centre("city", format!("http://{at}/city")),
        centre("county", format!("http://{at}/county")),
        centre("shown", format!("http://{address}/incidents")),
    ] });
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(file.path(), settings.to_string()).unwrap();
    let flag = table_from("emergencies", &file);
    let mut cluster = Cluster::start(5, &[&flag]).await;
    (1..=5).for_each(|node| cluster.kill(node));
    cluster.spawn(4);

    let incident = IncidentId::from_raw(3).to_string();
    let raised = json!({ "lat": 40.758, "lng": -73.985 });
    let tap = json!({ "entries": [{ "n": 0, "at_ms": 1_700_000_000_000_u64, "raised": raised }] });
    let raise = format!("POST /v1/sos/{incident}");
    eventually("the node has stored the emergency", async || {
        let response = cluster.request_sos(4, &raise).json(&tap).try_send().await?;
        (response.json["copies"] == 1).then_some(())
    })
    .await;
    let show = format!("GET /v1/sos/{incident}");
    eventually("all centres have taken over", async || {
        let details = cluster.request_sos(4, &show).send().await.expect(200);
        let deliveries = details.json["deliveries"].as_array()?;
        let confirmed = deliveries.iter().filter(|it| it["outcome"] == "CONFIRMED");
        (confirmed.count() == 3).then_some(())
    })
    .await;
    shown.wait_for_output(&[&incident, "taps 1"]).await;
    assert_eq!(centres.reports.lock().len(), 2, "each centre got it once");

    [1, 2, 3, 5].into_iter().for_each(|node| cluster.spawn(node));
    cluster.wait_until_converged().await;
}
