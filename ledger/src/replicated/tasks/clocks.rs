//! Polls the other members for their time, and compares this node's clock with it.

use crate::peers::Lane;
use crate::replicated::Replicated;
use crate::replicated::clocks::{WRONG_MS, offset};
use crate::replicated::cluster::NodeStatus;
use crate::replicated::messages::{Body, Reply};
use crate::replicated::settings::RETRY_AFTER;
use proto::NodeId;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tokio::time::{sleep, timeout};

/// Pause between two comparisons, once a majority has agreed.
const COMPARE_EVERY: Duration = Duration::from_secs(2);
/// Time limit of a reply. A later one says little about the moment at which it was sent.
const REPLY_WITHIN: Duration = Duration::from_millis(500);
/// How long a node that has just started waits for a comparison before it leads: a few rounds.
const FIRST_WITHIN: Duration = Duration::from_secs(1);

impl Replicated {
    /// Compares the clocks until the ledger stops.
    pub(in crate::replicated) async fn compare_clocks(self) {
        let mut differed = false;
        loop {
            self.compare_once().await;
            let ahead_ms = self.clock_ahead_ms();
            let differs = ahead_ms.unsigned_abs() > WRONG_MS;
            if differs && !differed {
                let ahead_s = ahead_ms / 1_000;
                tracing::warn!(ahead_s, "the clocks of this node and the others differ, check NTP");
            }
            differed = differs;
            let has_compared = *self.0.has_compared.borrow();
            sleep(if has_compared { COMPARE_EVERY } else { RETRY_AFTER }).await;
        }
    }

    async fn compare_once(&self) {
        let me = self.0.me();
        let known = self.0.known();
        let nodes = known.cluster.nodes.iter();
        let counts = nodes.filter(|(_, node)| node.status != NodeStatus::Dead);
        let members: BTreeSet<NodeId> = counts.map(|(id, _)| *id).chain([me]).collect();
        let living = (self.0.living)();
        let others = members.intersection(&living).copied().filter(|node| *node != me);
        let requested: Vec<_> = others.map(|node| self.offset_of(node)).collect();
        let replies = futures_util::future::join_all(requested).await;
        let replies: BTreeMap<NodeId, i64> = replies.into_iter().flatten().collect();
        let own = offset(self.0.clock.wall(), self.0.clock.mono());
        let is_agreed = self.0.clocks().compare(own, replies, &members);
        if is_agreed {
            self.0.has_compared.send_replace(true);
        }
    }

    /// Requests a member's time. Assumes that it replied in the middle of the round trip.
    async fn offset_of(&self, node: NodeId) -> Option<(NodeId, i64)> {
        let sent_at = self.0.clock.mono();
        let reply = self.0.sender.call(node, Lane::Consensus, REPLY_WITHIN, Body::GetTime).await;
        let Ok(Reply::Time(wall)) = reply else { return None };
        let took_ms = self.0.clock.mono().since(sent_at);
        // A process that was paused reads replies that are too late.
        let is_late = Duration::from_millis(took_ms) > REPLY_WITHIN;
        (!is_late).then(|| (node, offset(wall, sent_at.plus_ms(took_ms / 2))))
    }

    /// Waits for the first comparison after the start, because the clock may be years ahead. Gives
    /// up after [`FIRST_WITHIN`], once: without a majority of the members, a group may still have
    /// one of its voters.
    pub(in crate::replicated) async fn first_comparison(&self) {
        let mut has_compared = self.0.has_compared.subscribe();
        let first = has_compared.wait_for(|has_compared| *has_compared);
        let is_late = timeout(FIRST_WITHIN, first).await.is_err();
        if is_late {
            self.0.has_compared.send_replace(true);
        }
    }

    /// Returns how far this node's clock is ahead of what a majority of the nodes last agreed on,
    /// in milliseconds. `None` if it is right, or if no majority has agreed since the start.
    pub fn clock_error_ms(&self) -> Option<i64> {
        let own = offset(self.0.clock.wall(), self.0.clock.mono());
        self.0.clocks().error_ms(own)
    }

    /// Returns how far this node's clock was ahead of the others when it last polled them, in
    /// milliseconds. Of two nodes that differ, both see a difference.
    pub fn clock_ahead_ms(&self) -> i64 {
        self.0.clocks().ahead_ms()
    }
}
