//! The one definition of a healthy replica: it is *in sync* if it responds, and has what its leader
//! had five seconds ago. Responses alone prove little. For example, a link that drops large packets
//! carries every heartbeat, but not every entry.
//!
//! A leader judges its members, and each follower also judges itself, because a node that has
//! fallen behind may never hear its leader's verdict.

use super::Replicated;
use super::lag::LagTracker;
use super::seeded_bugs::SeededBug;
use super::shared::LocalReplica;
use proto::record::admin::health::GroupHealth;
use proto::{MonoMs, NodeId};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::Ordering;
use std::time::Duration;

impl Replicated {
    /// Updates the lags that a replica tracks. `elapsed_ms` is the time since the last call.
    pub(super) fn track_lags(&self, here: &LocalReplica, elapsed_ms: u64) {
        self.track_own_lag(here, elapsed_ms);
        self.track_member_lags(here, elapsed_ms);
    }

    fn track_own_lag(&self, here: &LocalReplica, elapsed_ms: u64) {
        let group = here.replica.group;
        let (applied, _) = here.replica.store().applied_index_and_len();
        let leads = self.0.leadership.borrow().contains_key(&group);
        let hears_leader = self.hears_leader(here);
        // An isolated node cannot tell whether the others go on, so it assumes that they do.
        let is_isolated = !hears_leader && self.is_in_minority();
        let is_cut_off = is_isolated || !hears_leader && self.expects_leader(here);
        let (mut lags, now) = (here.lags.lock(), self.0.clock.mono());
        if is_isolated {
            lags.isolated_at = Some(now);
        }
        if self.0.sender.disk_monitor.is_stalled() {
            lags.stalled_at = Some(now);
        }
        // When a disk recovers, the appends that have waited for it look like news from a leader.
        let quorum_timeout_ms = self.0.settings.timers.quorum_timeout_ms();
        let is_cut_off =
            is_cut_off || lags.stalled_at.is_some_and(|at| now.since(at) <= quorum_timeout_ms);
        // Nobody falls behind in a group without a leader.
        if hears_leader || is_cut_off {
            lags.own.tick(elapsed_ms);
        }
        if leads {
            lags.record_leader_commit(applied);
        }
        if let Some(commit) = lags.leader_commit.filter(|_| !is_cut_off) {
            lags.own.observe(applied, commit);
        }
    }

    fn track_member_lags(&self, here: &LocalReplica, elapsed_ms: u64) {
        let matched = here.replica.match_indexes();
        let silent = self.silent_members(here);
        let last = here.log.last();
        let members = &mut here.lags.lock().members;
        members.retain(|node, _| matched.iter().any(|(member, _)| member == node));
        for (node, index) in matched {
            let tracker = members.entry(node).or_default();
            tracker.tick(elapsed_ms);
            if !silent.contains(&node) {
                tracker.observe(index, last);
            }
        }
    }

    fn silent_members(&self, here: &LocalReplica) -> BTreeSet<NodeId> {
        let timeout = Duration::from_millis(self.0.settings.timers.quorum_timeout_ms());
        here.replica.silent_members(timeout)
    }

    /// Returns true if a replica has heard a leader, has led or was started within the quorum
    /// timeout.
    pub(super) fn hears_leader(&self, here: &LocalReplica) -> bool {
        let led_at = MonoMs(here.led_at.load(Ordering::Relaxed));
        self.0.clock.mono().since(led_at) <= self.0.settings.timers.quorum_timeout_ms()
    }

    /// Returns true if a replica's group has a leader, as far as this node can tell. After its
    /// return from isolation, a node assumes so for a few seconds, because gossip names the live
    /// nodes before it names the leaders.
    pub(super) fn expects_leader(&self, here: &LocalReplica) -> bool {
        let isolated_at = here.lags.lock().isolated_at;
        let is_recent = |at| self.0.clock.mono().since(at) <= self.0.settings.timers.lag_max_ms();
        self.hears_leader(here)
            || self.gossiped_leader(here.replica.group).is_some()
            || isolated_at.is_some_and(is_recent) && !self.is_in_minority()
    }

    pub(super) fn is_in_minority(&self) -> bool {
        let living = (self.0.live_nodes)();
        let holders = self.0.cluster_info().cluster.replica_holders();
        2 * holders.iter().filter(|node| living.contains(node)).count() <= holders.len()
    }

    pub(super) fn is_lagging(&self, tracker: &LagTracker) -> bool {
        let timers = self.0.settings.timers;
        // A new leader does not know for how long a member has been behind. With the full
        // allowance, it would hand the group to a member that receives no entries.
        let allowed_ms =
            if tracker.has_caught_up { timers.lag_max_ms() } else { timers.election_ms.1 };
        tracker.lag_ms > allowed_ms && !self.0.settings.seeded_bugs.has(SeededBug::LagIgnored)
    }

    /// Returns the live nodes, without those that are out of sync in a group that this node leads.
    pub(super) fn in_sync_nodes(
        &self,
        here: &LocalReplica,
        living: &BTreeSet<NodeId>,
    ) -> BTreeSet<NodeId> {
        let mut nodes = living - &self.silent_members(here);
        let members = &here.lags.lock().members;
        nodes.retain(|node| !members.get(node).is_some_and(|tracker| self.is_lagging(tracker)));
        nodes
    }

    /// Returns the health of a group that this node leads.
    pub(super) fn group_health(&self, here: &LocalReplica) -> GroupHealth {
        let members = here.replica.members();
        let mut in_sync = self.in_sync_nodes(here, &(self.0.live_nodes)());
        in_sync.insert(self.0.me());
        let out_of_sync = &(&members.voters | &members.learners) - &in_sync;
        GroupHealth { voter_sets: members.quorums, out_of_sync }
    }

    /// Returns true if a live member is out of sync in a group that this node leads. That member
    /// may not know that the group has a leader.
    pub fn has_out_of_sync_member(&self) -> bool {
        let living = (self.0.live_nodes)();
        let mut led = self.local_replicas().into_iter().filter(|here| here.replica.role().leads);
        led.any(|here| self.in_sync_nodes(&here, &living) != living)
    }

    /// Returns each peer's largest lag in the groups that this node leads, in milliseconds.
    pub fn peer_lags_ms(&self) -> BTreeMap<NodeId, u64> {
        let mut peers = BTreeMap::new();
        for here in self.local_replicas() {
            for (node, tracker) in &here.lags.lock().members {
                let largest: &mut u64 = peers.entry(*node).or_default();
                *largest = tracker.lag_ms.max(*largest);
            }
        }
        peers
    }
}
