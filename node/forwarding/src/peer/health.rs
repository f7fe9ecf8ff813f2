//! Health checks of the links to all live members. [`membership::links`] draws the conclusions.
//!
//! A check uses the two connections that rides depend on. The one for consensus must respond within
//! Raft's time limit. It has its own thread, so that load does not look like a slow network. The
//! one for calls fails only if nearly all calls have gone unanswered for several seconds.

use super::pool::Pool;
use futures_util::future::join_all;
use ledger::{Ledger, Replicated, Term};
use membership::links::LinkMonitor;
use membership::{Member, Membership, View};
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::MissedTickBehavior;

/// With this interval, a link counts as broken after 3 s, and as repaired after at most 8 s.
const CHECK_INTERVAL: Duration = Duration::from_millis(500);

/// The task that checks this node's links.
pub struct HealthChecker {
    pub membership: Membership,
    pub pool: Arc<Pool>,
    pub ledger: Replicated,
    /// Raft's time limit for a response.
    pub timeout_ms: u32,
}

impl HealthChecker {
    /// Checks the links, gossips the result, and tells the ledger which nodes are fit to lead.
    /// Never returns.
    pub async fn run(self) {
        let mut monitor = LinkMonitor::default();
        let mut ticks = tokio::time::interval(CHECK_INTERVAL);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            ticks.tick().await;
            let view = self.membership.view();
            let count = |member: &Member| (member.id, view.broken_links().of(member.id).count());
            self.ledger.set_broken_links(view.members().iter().map(count).collect());
            self.exchange_leaders(&view);
            let mut checks = Vec::new();
            for peer in view.members().iter().filter(|member| member.id != view.me()) {
                let check = self.pool.check_health(peer.id, peer.peer, self.timeout_ms);
                checks.push(async { (!check.await).then_some(peer.id) });
            }
            let failed: BTreeSet<_> = join_all(checks).await.into_iter().flatten().collect();
            self.membership.set_unreachable(monitor.record(&failed).clone());
        }
    }

    /// Gossips which groups this node leads, and tells the ledger what the others lead. A detour
    /// needs that: its sender may be cut off from a group, and its relay may have no replica. So
    /// does a node with a stalled disk, which has left its groups, and a follower that must tell
    /// whether it misses entries. Otherwise Raft suffices.
    fn exchange_leaders(&self, view: &View) {
        let is_needed = view.members().iter().any(|member| !member.unreachable.is_empty())
            || self.ledger.has_out_of_sync_member();
        let led = self.ledger.leadership().borrow().clone().into_iter().filter(|_| is_needed);
        self.membership.set_leads(led.map(|(group, term)| (group, term.0)).collect());
        self.ledger.set_gossiped_leaders(view.members().iter().flat_map(|member| {
            member.leads.iter().map(|(group, term)| (*group, Term(*term), member.id))
        }));
    }
}
