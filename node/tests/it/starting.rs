//! Tests of a node that is still opening its ledger.

use crate::support::{Disks, config, environment, own_address, until};
use node::Node;
use node::clock::SystemClock;
use serde_json::Value;
use std::sync::Arc;

/// The disk stands still, so the ledger does not open.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_starting_node_refuses_clients_at_once_and_accepts_emergencies() {
    let http = own_address();
    let config = config(&format!("--single --http {http} --peer {}", own_address())).unwrap();
    let disks = Disks::default();
    let environment = environment(Arc::new(SystemClock::new()), None, &disks, 1);
    disks.stand_still(true);
    // The client keeps its connections, as apps do.
    let client = reqwest::Client::new();
    let get = |path: &str| client.get(format!("http://{http}{path}")).send();
    let sending = async {
        until("there is a response", || async { get("/healthz").await.is_ok() }).await;
        assert_eq!(get("/healthz").await.unwrap().status(), 200);
        let ready = get("/readyz").await.unwrap();
        assert_eq!(ready.status(), 503);
        let ready: Value = ready.json().await.unwrap();
        assert_eq!(ready["reasons"][0], "is starting");

        let rider = client.post(format!("http://{http}/v1/riders")).body(r#"{"name":"ada"}"#);
        let refused = rider.send().await.unwrap();
        assert_eq!(refused.status(), 503);
        let refused: Value = refused.json().await.unwrap();
        assert_eq!(refused["code"], "NOT_READY", "{refused}");
        assert!(refused["retry_after_ms"].is_u64(), "{refused}");
        assert_eq!(get("/v1/sos/settings").await.unwrap().status(), 200);
        disks.stand_still(false);
    };
    let (node, ()) = tokio::join!(Node::start(config, environment), sending);
    let node = node.unwrap();
    until("the node is ready", || async { get("/readyz").await.unwrap().status() == 200 }).await;
    node.stop().await;
}
