//! Tests of a node that is still opening its ledger.

use crate::support::{Disks, environment, single_node_config};
use node::Node;
use testkit::{Client, eventually, free_address, until};

/// The disk stands still, so the ledger does not open.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_starting_node_refuses_clients_at_once_and_accepts_emergencies() {
    let http = free_address();
    let config = single_node_config(&format!("--http {http} --sos 127.0.0.1:0"));
    let disks = Disks::default();
    let environment = environment(&disks, 1);
    disks.set_stalled(true);
    // The client keeps its connections, as apps do.
    let client = Client::over(&reqwest::Client::builder().no_proxy().build().unwrap(), http);
    let sending = async {
        let probe = async || client.request("GET /healthz").try_send().await;
        eventually("there is a response", probe).await.expect(200);
        let ready = client.request("GET /readyz").send_once().await.expect(503);
        assert_eq!(ready.json["reasons"][0], "is starting");
        let rider = client.request("POST /v1/riders").body(r#"{"name":"ada"}"#);
        let refused = rider.send_once().await.expect(503).json;
        assert_eq!(refused["code"], "NOT_READY", "{refused}");
        assert!(refused["retry_after_ms"].is_u64(), "{refused}");
        client.request("GET /v1/sos/settings").send_once().await.expect(200);
        disks.set_stalled(false);
    };
    let (node, ()) = tokio::join!(Node::start(config, environment), sending);
    let node = node.unwrap();
    until("the node is ready", async || client.get("/readyz").await.status == 200).await;
    node.stop().await;
}
