//! Notes in the history when a node, or this process, is slow or down. Riders poll too seldom to
//! notice each stall, and [`crate::checker::liveness`] must not blame dispatch for one.

use super::client::Client;
use crate::history::History;
use crate::history::dispatch::{DispatchObservation, SLOW_MS, STALL_MS};
use futures_util::future::try_join_all;
use std::convert::Infallible;
use std::time::Duration;
use tokio::time::{sleep, timeout};

/// The pause between two rounds.
const PROBE_INTERVAL_MS: u64 = 100;

/// Asks all nodes whether they are ready, until it is dropped.
pub async fn watch(client: &Client, history: &History) -> Infallible {
    // When the last round ended in which all nodes were ready.
    let mut since_ms = history.now_ms();
    loop {
        sleep(Duration::from_millis(PROBE_INTERVAL_MS)).await;
        let nodes = 0..client.addresses().node_count();
        let round = try_join_all(nodes.map(|node| client.get_text(node, "/readyz")));
        let are_ready = matches!(timeout(Duration::from_millis(STALL_MS), round).await, Ok(Ok(_)));
        let now_ms = history.now_ms();
        if !are_ready || now_ms - since_ms >= PROBE_INTERVAL_MS + SLOW_MS {
            history.note_dispatch(DispatchObservation::Stalled { since_ms });
        }
        if are_ready {
            since_ms = now_ms;
        }
    }
}
