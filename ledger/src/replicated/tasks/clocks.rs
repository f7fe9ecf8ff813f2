//! Polls the other members for their time, and gives it to this node's agreed clock.

use crate::peers::Lane;
use crate::replicated::Replicated;
use crate::replicated::messages::{Body, LedgerResponse};
use crate::replicated::settings::RETRY_DELAY;
use proto::time::CLOCK_SKEW_TOLERANCE_MS;
use proto::units::{Agreement, Reading};
use proto::{MonoMs, NodeId};
use std::collections::BTreeSet;
use std::time::Duration;
use tokio::time::{sleep, timeout};

/// Pause between two comparisons, once this node has agreed on a time.
const POLL_INTERVAL: Duration = Duration::from_secs(2);
/// A later reply says little about the moment at which it was sent.
const REPLY_TIMEOUT: Duration = Duration::from_secs(1);
/// How long a node that has just started waits for a comparison before it leads: a few rounds.
const FIRST_COMPARISON_TIMEOUT: Duration = Duration::from_secs(1);

impl Replicated {
    /// Compares the clocks until the ledger stops.
    pub(in crate::replicated) async fn compare_clocks(self) {
        let Some(clock) = self.0.clock.agreement() else {
            self.0.has_compared_clocks.send_replace(true);
            return std::future::pending().await;
        };
        let mut logged = (false, false);
        loop {
            self.compare_once(clock).await;
            let ahead_ms = self.clock_ahead_ms();
            let is_in_doubt = self.is_time_in_doubt();
            let state = (is_in_doubt, ahead_ms.unsigned_abs() > CLOCK_SKEW_TOLERANCE_MS);
            let clock_ahead_s = ahead_ms / 1_000;
            match state {
                _ if state == logged => {}
                (true, _) => {
                    tracing::warn!(clock_ahead_s, "system clock cannot be trusted, check NTP")
                }
                (false, true) => {
                    tracing::warn!(
                        clock_ahead_s,
                        "system clock differs from cluster time, check NTP"
                    )
                }
                (false, false) => tracing::info!("system clock is trusted again"),
            }
            logged = state;
            sleep(if clock.reading().agreed.is_some() { POLL_INTERVAL } else { RETRY_DELAY }).await;
        }
    }

    async fn compare_once(&self, clock: &dyn Agreement) {
        let me = self.0.me();
        let known = self.0.cluster_info();
        let nodes = known.cluster.nodes.iter();
        let counts = nodes.filter(|(_, node)| !node.is_dead);
        let mut members: BTreeSet<NodeId> = counts.map(|(id, _)| *id).chain([me]).collect();
        let living = (self.0.live_nodes)();
        if !known.caught_up {
            // The list lacks the nodes that have joined while this one was down.
            members.extend(&living);
        }
        let others = members.intersection(&living).copied().filter(|node| *node != me);
        let requests: Vec<_> = others.map(|node| self.request_clock_reading(node)).collect();
        let replies = futures_util::future::join_all(requests).await;
        clock.compare(&replies.into_iter().flatten().collect::<Vec<_>>(), members.len());
        if members.len() == 1 || clock.reading().agreed.is_some() {
            self.0.has_compared_clocks.send_replace(true);
        }
    }

    /// Requests a member's time. Assumes that it replied in the middle of the round trip.
    async fn request_clock_reading(&self, node: NodeId) -> Option<(MonoMs, Reading)> {
        let sent_at = self.0.clock.mono();
        let reply = self.0.sender.call(node, Lane::Consensus, REPLY_TIMEOUT, Body::GetTime).await;
        let Ok(LedgerResponse::Time(reading)) = reply else { return None };
        let took_ms = self.0.clock.mono().since(sent_at);
        // A process that was paused reads replies that are too late.
        let is_late = Duration::from_millis(took_ms) > REPLY_TIMEOUT;
        (!is_late).then_some((sent_at.plus_ms(took_ms / 2), reading?))
    }

    /// Waits for the first comparison after the start, because the clock may be years ahead. Gives
    /// up after [`FIRST_COMPARISON_TIMEOUT`], once. Commands then have a time that may be in doubt.
    pub(in crate::replicated) async fn first_comparison(&self) {
        let mut has_compared = self.0.has_compared_clocks.subscribe();
        let first = has_compared.wait_for(|has_compared| *has_compared);
        let is_late = timeout(FIRST_COMPARISON_TIMEOUT, first).await.is_err();
        if is_late {
            self.0.has_compared_clocks.send_replace(true);
        }
    }

    /// Returns true if an operator should know that the time is in doubt. Before the first
    /// comparison that is normal.
    pub fn is_time_in_doubt(&self) -> bool {
        *self.0.has_compared_clocks.borrow() && self.0.clock.doubt().is_some()
    }

    /// Returns [`Agreement::machine_ahead_ms`].
    pub fn clock_ahead_ms(&self) -> i64 {
        self.0.clock.agreement().map_or(0, Agreement::machine_ahead_ms)
    }
}
