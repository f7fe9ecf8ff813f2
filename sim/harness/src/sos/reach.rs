//! Records when clients reach each node. Only while they do must the emergency service respond. The
//! check uses the listener for all clients, so a service that stands still has no excuse.

use crate::clients::addresses::NodeAddresses;
use crate::history::History;
use crate::sos::records::NodeReachability;
use futures_util::future::select_all;
use parking_lot::Mutex;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::sleep;

/// The pause between two checks of a node. A killed node takes longer to come back.
const PROBE_INTERVAL: Duration = Duration::from_millis(200);
/// A node that takes longer does not serve.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(1);

/// Checks all nodes.
#[derive(Debug)]
pub(super) struct ReachabilityProber {
    http: reqwest::Client,
    addresses: NodeAddresses,
    history: Arc<History>,
    reach: Mutex<NodeReachability>,
}

impl ReachabilityProber {
    pub(super) fn new(addresses: NodeAddresses, history: Arc<History>) -> reqwest::Result<Self> {
        let http = reqwest::Client::builder().no_proxy().timeout(RESPONSE_TIMEOUT).build()?;
        Ok(Self { http, addresses, history, reach: Mutex::default() })
    }

    /// Returns the results so far.
    pub(super) fn snapshot(&self) -> NodeReachability {
        self.reach.lock().clone()
    }

    /// Checks all nodes until it is dropped.
    pub(super) async fn watch(&self) -> ! {
        select_all(
            (0..self.addresses.node_count()).map(|node_index| Box::pin(self.watch_one(node_index))),
        )
        .await
        .0
    }

    async fn watch_one(&self, node_index: usize) -> ! {
        // When the last successful check began.
        let mut since_ms = None;
        loop {
            let sent_ms = self.history.now_ms();
            let url = format!("http://{}/healthz", self.addresses.at(node_index));
            let response = self.http.get(url).send().await;
            if !response.is_ok_and(|response| response.status().is_success()) {
                since_ms = None;
            } else if let Some(from_ms) = since_ms.replace(sent_ms) {
                let mut reach = self.reach.lock();
                reach.record_uptime(node_index, from_ms, sent_ms);
            }
            sleep(PROBE_INTERVAL).await;
        }
    }
}
