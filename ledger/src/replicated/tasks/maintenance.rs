//! The periodic work of a node for its groups. It sends heartbeats for the groups that it leads,
//! all at once so that they share frames. It changes members towards the plan, one step at a time,
//! returns leadership to the preferred node, and replaces dead nodes.

use crate::contract::{Ledger, Refused};
use crate::replicated::Replicated;
use crate::replicated::cluster::{CLUSTER_GROUP, CLUSTER_KEY, Change, Cluster};
use crate::replicated::raft::replica::Membership;
use crate::replicated::settings::Settings;
use crate::replicated::shared::{ClusterInfo, LocalReplica};
use proto::slot::frozen_hash;
use proto::{GroupId, MonoMs, NodeId, codec};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::sync::OwnedSemaphorePermit;
use tokio::time::timeout;

/// Number of heartbeats between two maintenance passes over all members.
const HEARTBEATS_PER_PASS: u64 = 4;
/// Number of heartbeats after which the leaders that other nodes have named are forgotten: about 10
/// s.
const HEARTBEATS_PER_HINT_EXPIRY: u64 = 32 * HEARTBEATS_PER_PASS;
/// One heartbeat adds at most this much to a lag, so that a pause of this machine does not make its
/// peers look late.
const LAG_TICK_MAX_MS: u64 = 500;
/// A replica that lacks more entries than this can neither become a voter nor be handed the
/// leadership.
const LAG_ENTRIES_MAX: u64 = 128;
/// A preferred leader must be fit for this many passes before it gets its group back: 3 s.
const STABLE_PASSES: u32 = 10;
/// A node flaps if it is lost twice within this time. It then gets no group back until this time
/// has passed without a loss, because each loss of a leader stops its partitions for a second.
const FLAP_WINDOW_MS: u64 = 60_000;
/// A better connected voter gets a group after this many passes. By then all nodes have reported
/// the fault.
const BROKEN_LINK_PASSES: u32 = 4;
/// Leadership does not move for balance when a lost node is to be replaced within this time.
const REPLACED_SOON_MS: u64 = 30_000;
/// How long a new leader of group 0 waits before it marks nodes as dead. It may have been cut off
/// until now, and learns within this time which nodes are alive: twice the time of failure
/// detection.
const NEW_LEADER_GRACE_MS: u64 = 2_000;
/// Groups whose members this node changes at once.
const CONCURRENT_MOVES_MAX: usize = 2;
/// Time limit for one change of members: several commits on slow disks. A change that takes longer
/// may still succeed, but then another group has its turn.
const MEMBERSHIP_CHANGE_TIMEOUT: Duration = Duration::from_secs(5);

/// What is remembered from pass to pass.
#[derive(Default)]
struct MaintenanceState {
    /// The node that should take each group, and for how many passes it has been fit to.
    successors: BTreeMap<GroupId, (NodeId, u32)>,
    /// The nodes that were live at the last pass.
    living: BTreeSet<NodeId>,
    /// The last loss of each node, if it is more recent than [`FLAP_WINDOW_MS`].
    losses: BTreeMap<NodeId, Loss>,
    /// Since when a node has been unreachable.
    unreachable_since: BTreeMap<NodeId, MonoMs>,
    /// Since when this node leads each group.
    leads_since: BTreeMap<GroupId, MonoMs>,
    /// Since when this node is the published leader of group 0.
    leads_cluster_since: Option<MonoMs>,
    /// How many elections this node has started in each group.
    elections: BTreeMap<GroupId, u64>,
    /// The applied index of each group at the last beat for which this node led it.
    announced: BTreeMap<GroupId, u64>,
    /// For each led group with uncommitted entries, its applied index and when it reached that
    /// index.
    last_progress: BTreeMap<GroupId, (u64, MonoMs)>,
    /// The applied index of group 0 at the last heartbeat.
    cluster_applied: u64,
    /// When the applied entries of all replicas were last counted, and their number.
    counted: Option<(MonoMs, u64)>,
}

struct Loss {
    at: MonoMs,
    is_repeated: bool,
}

impl MaintenanceState {
    fn record_living(&mut self, living: &BTreeSet<NodeId>, now: MonoMs) {
        self.losses.retain(|_, loss| now.since(loss.at) < FLAP_WINDOW_MS);
        for node in &std::mem::replace(&mut self.living, living.clone()) - living {
            let is_repeated = self.losses.contains_key(&node);
            self.losses.insert(node, Loss { at: now, is_repeated });
        }
    }

    fn is_flapping(&self, node: NodeId) -> bool {
        self.losses.get(&node).is_some_and(|loss| loss.is_repeated)
    }
}

impl Replicated {
    pub(in crate::replicated) async fn run_maintenance(self) {
        let mut memory = MaintenanceState::default();
        let period = Duration::from_millis(self.0.settings.timers.heartbeat_ms);
        let mut ticks = tokio::time::interval(period);
        ticks.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
        let moves = Arc::new(tokio::sync::Semaphore::new(CONCURRENT_MOVES_MAX));
        let leaving = Arc::default();
        let mut last_beat_at = self.0.clock.mono();
        for beat in 0..u64::MAX {
            ticks.tick().await;
            let all = self.local_replicas();
            self.set_pace(&all, &mut memory);
            let now = self.0.clock.mono();
            let elapsed_ms = now.since(std::mem::replace(&mut last_beat_at, now));
            all.iter().for_each(|here| self.track_lags(here, elapsed_ms.min(LAG_TICK_MAX_MS)));
            self.publish_cluster(&mut memory);
            let leading: Vec<&Arc<LocalReplica>> =
                all.iter().filter(|here| here.replica.role().leads).collect();
            let mut without_quorum = BTreeSet::new();
            for here in &leading {
                let is_stuck = self.is_stuck(here, &mut memory);
                let has_lost_quorum = is_stuck || self.has_lost_quorum(here, &mut memory);
                if has_lost_quorum {
                    without_quorum.insert(here.replica.group);
                }
                here.record_leading(self.0.clock.mono(), has_lost_quorum);
                if !is_stuck && self.needs_heartbeat(here, beat, &mut memory) {
                    here.replica.send_heartbeat().await;
                }
            }
            if beat.is_multiple_of(2) {
                self.choose_spares(&leading, &memory);
            }
            let leads = |group: &GroupId| leading.iter().any(|here| here.replica.group == *group);
            memory.leads_since.retain(|group, _| leads(group));
            memory.last_progress.retain(|group, _| leads(group));
            for here in all.iter().filter(|here| !here.replica.role().leads) {
                self.campaign_if_leaderless(here, &mut memory).await;
            }
            if beat % HEARTBEATS_PER_PASS != 0 {
                continue;
            }
            if beat % HEARTBEATS_PER_HINT_EXPIRY == 0 {
                self.expire_leader_hints();
            }
            for here in &leading {
                self.publish(here, without_quorum.contains(&here.replica.group));
            }
            let mut leading = leading;
            leading.retain(|here| !without_quorum.contains(&here.replica.group));
            memory
                .successors
                .retain(|group, _| leading.iter().any(|it| it.replica.group == *group));
            let mut living = (self.0.live_nodes)();
            living.insert(self.0.me());
            memory.record_living(&living, self.0.clock.mono());
            // Each pass starts with another group, so that none waits behind changes that fail.
            let first = beat / HEARTBEATS_PER_PASS % leading.len().max(1) as u64;
            for here in leading.iter().cycle().skip(first as usize).take(leading.len()) {
                if let Ok(turn) = Arc::clone(&moves).try_acquire_owned()
                    && let Some(step) = self.next_step(here, &living)
                {
                    tokio::spawn(take(step, Arc::clone(here), turn));
                }
            }
            self.transfer_to_preferred_leader(&leading, &mut memory).await;
            self.run_cluster_maintenance(&living, &mut memory).await;
            self.remove_stale_replicas(&all, &leaving);
        }
    }

    /// Returns true if a group sends a heartbeat now. Heartbeats are much of the work of an idle
    /// node, so every second one is sent only for a reason: a member has not acknowledged the last
    /// one, or there is a commit to announce. On a busy node, the next append announces it.
    fn needs_heartbeat(
        &self,
        here: &LocalReplica,
        beat: u64,
        memory: &mut MaintenanceState,
    ) -> bool {
        let Settings { timers, pace, .. } = &self.0.settings;
        let (applied, _) = here.replica.store().applied_index_and_len();
        let has_news = memory.announced.insert(here.replica.group, applied) != Some(applied);
        let last_beat = Duration::from_millis(timers.heartbeat_ms * 3 / 2);
        beat.is_multiple_of(2)
            || has_news && !pace.is_busy()
            || !here.replica.silent_members(last_beat).is_empty()
    }

    /// Chooses the followers that get entries in batches. Group 0 has none, because each node
    /// decides by its own replica of that group. Nor has a group that is about to be handed over,
    /// because it accepts no command until its next leader has all entries.
    fn choose_spares(&self, leading: &[&Arc<LocalReplica>], memory: &MaintenanceState) {
        let Settings { timers, pace, .. } = &self.0.settings;
        let missed_beat = Duration::from_millis(3 * timers.heartbeat_ms);
        let batches = pace.is_busy() && !self.has_resigned();
        let groups = (leading.iter().map(|here| &here.replica))
            .filter(|it| batches && it.group != CLUSTER_GROUP)
            .filter(|it| !memory.successors.contains_key(&it.group))
            .map(|it| (it, it.members()))
            // During a change of members, a commit needs two majorities.
            .filter(|(_, members)| !members.joint)
            .map(|(it, members)| (it.group, members.voters, it.silent_members(missed_beat)));
        self.0.sender.spares.choose(self.0.me(), groups);
    }

    /// Publishes the state of group 0 if it may have changed.
    fn publish_cluster(&self, memory: &mut MaintenanceState) {
        let Some(here) = self.find_replica(CLUSTER_GROUP) else { return };
        let (applied, _) = here.replica.store().applied_index_and_len();
        let has_advanced = std::mem::replace(&mut memory.cluster_applied, applied) != applied;
        if has_advanced || self.agreed().is_none() {
            self.0.read_cluster();
        }
    }

    /// Returns true while a leader should be silent, because it has committed nothing for too long
    /// although a quorum responds. If its links carry heartbeats but no entries, the heartbeats
    /// keep the others from electing a leader that works. The silence lasts long enough for an
    /// election.
    fn is_stuck(&self, here: &LocalReplica, memory: &mut MaintenanceState) -> bool {
        let group = here.replica.group;
        let timers = self.0.settings.timers;
        let now = self.0.clock.mono();
        let (applied, _) = here.replica.store().applied_index_and_len();
        let last = memory.last_progress.remove(&group).filter(|(index, _)| *index == applied);
        let since = last.map_or(now, |(_, since)| since);
        let silent_ms = now.since(since).checked_sub(timers.lag_max_ms());
        let keeps_waiting = match silent_ms {
            Some(silent_ms) => silent_ms < 2 * timers.quorum_timeout_ms(),
            None => applied < here.log.last() && !self.has_lost_quorum(here, memory),
        };
        if keeps_waiting {
            memory.last_progress.insert(group, (applied, since));
        }
        silent_ms.is_some() && !self.is_sole_voter(here)
    }

    /// Adapts the node's pace to the entries since the last heartbeat.
    fn set_pace(&self, all: &[Arc<LocalReplica>], memory: &mut MaintenanceState) {
        let now = self.0.clock.mono();
        let applied: u64 =
            all.iter().map(|here| here.replica.store().applied_index_and_len().0).sum();
        if let Some((then, before)) = memory.counted.replace((now, applied)) {
            self.0.settings.pace.record_applied(applied.saturating_sub(before), now.since(then));
        }
    }

    /// Hands all groups that this node leads over to other voters, so that its stop causes no
    /// elections. Returns once each has another leader, or has no voter that could take it. The
    /// caller sets the time limit. From now on this node starts no election.
    pub async fn resign(&self) {
        self.0.resigned.store(true, Ordering::Relaxed);
        // Groups that arrive meanwhile come from nodes that stop too. Waiting for them would only
        // pass them back and forth.
        let mut led = self.local_replicas();
        led.retain(|here| here.replica.role().leads);
        while !led.is_empty() {
            tokio::time::sleep(Duration::from_millis(self.0.settings.timers.heartbeat_ms)).await;
            let living = (self.0.live_nodes)();
            led.retain(|here| {
                let leader = here.replica.role().leader;
                let voters = here.replica.members().voters;
                let others = voters.iter().filter(|it| **it != self.0.me() && living.contains(it));
                // The others need a majority without this node.
                leader.is_none_or(|it| it == self.0.me()) && 2 * others.count() > voters.len()
            });
        }
    }

    /// Sets how many broken links each live node has. A group is led by one of its voters with the
    /// fewest. For example, while the link between two of three nodes is cut, the third leads, so
    /// that all replicas stay current.
    pub fn set_broken_links(&self, counts: BTreeMap<NodeId, usize>) {
        *self.0.broken_links.lock() = counts;
    }

    /// Returns true if no live voter has fewer broken links than `node`.
    fn is_best_connected(&self, node: NodeId, voters: &BTreeSet<NodeId>) -> bool {
        let counts = self.0.broken_links.lock();
        let own = counts.get(&node).unwrap_or(&0);
        voters.iter().filter_map(|voter| counts.get(voter)).all(|other| own <= other)
    }

    /// Returns true once [`Self::resign`] has been called.
    pub fn has_resigned(&self) -> bool {
        self.0.resigned.load(Ordering::Relaxed)
    }

    /// Starts an election if there was no contact with a leader for too long. The timeout depends
    /// on the node's place in the plan, so that two nodes rarely start at once. It also has a
    /// random part, so that it does not depend on the plan alone.
    async fn campaign_if_leaderless(&self, here: &LocalReplica, memory: &mut MaintenanceState) {
        let now = self.0.clock.mono();
        let unled_ms = now.since(MonoMs(here.heard_at.load(Ordering::Relaxed)));
        let (least, most) = self.0.settings.timers.election_ms;
        if unled_ms < least {
            return;
        }
        let group = here.replica.group;
        let known = self.0.cluster_info();
        let nodes = known.cluster.placement.get(&group).map_or(&[][..], Vec::as_slice);
        let places = nodes.len().max(1) as u64;
        let place = nodes.iter().position(|node| *node == self.0.me());
        let place = place.map_or(places - 1, |place| place as u64);
        let elections = memory.elections.entry(group).or_default();
        let chance =
            frozen_hash(&codec::encode(&(self.0.settings.seed, group, *elections))) % 1_000;
        let timeout = least + (most - least) * (place * 1_000 + chance) / (places * 1_000);
        if unled_ms >= timeout && here.can_campaign(self.0.me()) && !self.has_resigned() {
            *elections += 1;
            here.heard_at.store(now.0, Ordering::Relaxed);
            here.replica.campaign().await;
        }
    }

    /// Returns true if no quorum has responded to this leader for too long.
    fn has_lost_quorum(&self, here: &LocalReplica, memory: &mut MaintenanceState) -> bool {
        let now = self.0.clock.mono();
        let since = *memory.leads_since.entry(here.replica.group).or_insert(now);
        let unconfirmed = here.replica.unconfirmed_ms().unwrap_or_else(|| now.since(since));
        unconfirmed > self.0.settings.timers.quorum_timeout_ms() && !self.is_sole_voter(here)
    }

    /// A sole voter never yields its leadership, because no other node could take over.
    fn is_sole_voter(&self, here: &LocalReplica) -> bool {
        here.replica.members().voters.iter().all(|voter| *voter == self.0.me())
    }

    /// Publishes whether this node leads the group. A leader without quorum stops to act as one
    /// until a quorum confirms it. Its group may have replaced it long ago, with members that never
    /// contact it. Then its unfinished requests would never end.
    fn publish(&self, here: &LocalReplica, without_quorum: bool) {
        let group = here.replica.group;
        if without_quorum {
            self.0.set_leader_term(group, None);
        } else if !self.0.leadership.borrow().contains_key(&group) {
            here.role_check.notify_one();
        }
    }

    /// Returns the cluster as agreed in group 0, or `None` until this node has caught up after its
    /// start. The plan on its disk is no reason to move replicas, because it may be long out of
    /// date.
    pub(in crate::replicated) fn agreed(&self) -> Option<Arc<ClusterInfo>> {
        Some(self.0.cluster_info()).filter(|known| known.caught_up)
    }

    /// Returns the next change from the current members of a group to the planned ones.
    fn next_step(
        &self,
        here: &LocalReplica,
        living: &BTreeSet<NodeId>,
    ) -> Option<MembershipChange> {
        // The group may have removed this node's vote since this pass began. A leader without a
        // vote hands the group over and changes nothing, because openraft does not treat it as a
        // leader.
        let members = here.replica.members();
        if !members.voters.contains(&self.0.me()) || !here.replica.role().leads {
            return None;
        }
        let known = self.agreed()?;
        let living = &self.in_sync_nodes(here, living);
        let wanted: BTreeSet<NodeId> =
            known.cluster.placement.get(&here.replica.group)?.iter().copied().collect();
        let listen = match here.replica.group {
            // All nodes that are not dead receive the log of group 0.
            CLUSTER_GROUP => {
                let nodes = known.cluster.nodes.iter();
                nodes.filter(|(_, node)| !node.is_dead).map(|n| *n.0).collect()
            }
            _ => BTreeSet::new(),
        };
        let mut lags = here.replica.follower_lags();
        // A learner that had caught up and is unreachable now must not replace a voter that works.
        lags.retain(|node, _| living.contains(node) || !wanted.contains(node));
        // Dead and removed nodes need not catch up. Dead ones get the change when they return.
        let is_gone = |node: &&NodeId| match known.cluster.nodes.get(node) {
            Some(listed) => listed.is_dead,
            None => node.0 <= known.cluster.last_id,
        };
        lags.extend(members.learners.iter().filter(is_gone).map(|node| (*node, Some(0))));
        let needed = required_voters(&members.voters, &known.cluster, living);
        next_step(&members, &lags, &wanted, &listen, &needed)
    }

    /// Hands at most one group over to its preferred leader, if that node has been fit for a while.
    /// Groups in which this node has no vote are all handed over at once, because they accept no
    /// writes until then. All groups are handed over if this node is about to stop, or if another
    /// voter is better connected. The others wait while the plan is about to change, because the
    /// next plan may prefer other leaders. Groups without quorum are left out: a leader that hands
    /// over sends no heartbeats, so it would not notice that it was replaced.
    async fn transfer_to_preferred_leader(
        &self,
        leading: &[&Arc<LocalReplica>],
        memory: &mut MaintenanceState,
    ) {
        let known = self.agreed();
        let now = self.0.clock.mono();
        let grace_ms = self.0.settings.grace_ms;
        let dead_soon = |since: &MonoMs| now.since(*since) + REPLACED_SOON_MS >= grace_ms;
        let waits = memory.unreachable_since.values().any(dead_soon)
            && known
                .as_ref()
                .is_some_and(|known| plan_changes_soon(&known.cluster, &memory.living));
        let has_resigned = self.has_resigned();
        let mut handed = false;
        for here in leading {
            let group = here.replica.group;
            let members = here.replica.members();
            let voted_out = !members.voters.contains(&self.0.me());
            let is_worse = !self.is_best_connected(self.0.me(), &members.voters);
            let must_go = voted_out || (is_worse || has_resigned) && !members.joint;
            let enough = match (voted_out || has_resigned, is_worse) {
                (true, _) => 1,
                (false, true) => BROKEN_LINK_PASSES,
                (false, false) => STABLE_PASSES,
            };
            let previous = memory.successors.remove(&group);
            let Some(node) = self.preferred_successor(known.as_deref(), here, memory, must_go)
            else {
                continue;
            };
            let passes = 1 + previous
                .filter(|(it, _)| must_go || *it == node)
                .map_or(0, |(_, passes)| passes);
            if passes >= enough && (must_go || !(handed || waits)) {
                handed |= !must_go;
                self.0.hand_overs.begin(group, self.0.clock.mono());
                here.replica.hand_over(node).await;
            } else {
                memory.successors.insert(group, (node, passes));
            }
        }
    }

    /// Returns the node that should lead a group instead of this one: the first that comes before
    /// it in the plan, is fit, and does not flap. If this node must go, any fit voter will do. The
    /// plan cannot decide then, because group 0, which stores it, may be the group that waits. A
    /// node that loses its vote or stops accepts a successor that is worse connected than itself.
    fn preferred_successor(
        &self,
        known: Option<&ClusterInfo>,
        here: &LocalReplica,
        memory: &MaintenanceState,
        must_go: bool,
    ) -> Option<NodeId> {
        let me = self.0.me();
        let members = here.replica.members();
        let is_leaving = !members.voters.contains(&me) || self.has_resigned();
        let mut rivals = members.voters.clone();
        rivals.retain(|voter| !is_leaving || *voter != me);
        let lags = here.replica.follower_lags();
        let living = self.in_sync_nodes(here, &memory.living);
        let fit = |node: &NodeId| {
            *node != me
                && members.voters.contains(node)
                && living.contains(node)
                && self.is_best_connected(*node, &rivals)
                && matches!(lags.get(node), Some(Some(lag)) if *lag <= LAG_ENTRIES_MAX)
        };
        let planned = known.and_then(|known| known.cluster.placement.get(&here.replica.group));
        let planned = planned.into_iter().flatten().copied();
        if must_go {
            let voters = planned.chain(members.voters.iter().copied());
            return voters.filter(fit).min_by_key(|node| memory.is_flapping(*node));
        }
        let mut preferred = planned.take_while(|node| *node != me);
        preferred.find(|node| !members.joint && fit(node) && !memory.is_flapping(*node))
    }

    /// The work of group 0's leader: it stores the bootstrapped cluster, and marks nodes as dead
    /// that were unreachable for too long.
    async fn run_cluster_maintenance(
        &self,
        living: &BTreeSet<NodeId>,
        memory: &mut MaintenanceState,
    ) {
        let now = self.0.clock.mono();
        let known = self.0.cluster_info();
        // Every node keeps these times, so that the next leader of group 0 has them too.
        let silent = |node: &NodeId| !living.contains(node) && *node != self.0.me();
        let listed: BTreeSet<NodeId> = known.cluster.nodes.keys().copied().filter(silent).collect();
        memory.unreachable_since.retain(|node, _| listed.contains(node));
        for node in listed {
            memory.unreachable_since.entry(node).or_insert(now);
        }
        if !self.0.leadership.borrow().contains_key(&CLUSTER_GROUP) {
            memory.leads_cluster_since = None;
            return;
        }
        let leads_since = *memory.leads_cluster_since.get_or_insert(now);
        let bootstrapped = self.read_stale(CLUSTER_GROUP, CLUSTER_KEY).ok().flatten().is_some();
        if !bootstrapped {
            self.request_change(Change::Bootstrap(self.0.member.initial.cluster())).await;
            return;
        }
        for (node, listed) in &known.cluster.nodes {
            let Some(since) = memory.unreachable_since.get(node) else {
                if listed.is_dead && *node != self.0.me() {
                    // The node has returned with its disk.
                    self.request_change(Change::SetDead(*node, false)).await;
                }
                continue;
            };
            let gone = now.since(*since) >= self.0.settings.grace_ms;
            if gone
                && now.since(leads_since) >= NEW_LEADER_GRACE_MS
                && !listed.is_dead
                && has_enough_live_nodes(&known.cluster, living)
            {
                tracing::info!(
                    %node,
                    "node unreachable past the grace period, moving its replicas"
                );
                self.request_change(Change::SetDead(*node, true)).await;
            }
        }
    }

    pub(in crate::replicated) async fn request_change(&self, change: Change) {
        match self.propose_change(change.clone()).await {
            Ok(Err(objection)) => {
                tracing::debug!(?change, error = %objection, "cluster metadata change rejected")
            }
            Err(Refused::TooLarge) => {
                tracing::error!("failed to store cluster metadata: too large")
            }
            Ok(Ok(_)) | Err(_) => {}
        }
    }
}

/// Returns the live nodes that are active. If those are too few to hold every replica, it adds the
/// live nodes that are draining.
fn usable_nodes(cluster: &Cluster, living: &BTreeSet<NodeId>) -> BTreeSet<NodeId> {
    let mut usable: BTreeSet<NodeId> =
        cluster.active_node_ids().filter(|node| living.contains(node)).collect();
    if usable.len() < usize::from(cluster.replicas) {
        usable.extend(cluster.reserve_node_ids().filter(|node| living.contains(node)));
    }
    usable
}

/// Returns true if enough nodes are alive to hold every replica.
fn has_enough_live_nodes(cluster: &Cluster, living: &BTreeSet<NodeId>) -> bool {
    usable_nodes(cluster, living).len() >= usize::from(cluster.replicas)
}

/// Returns true if the plan is about to change. An active node is unreachable, and the others
/// replace it unless it returns within the grace period.
fn plan_changes_soon(cluster: &Cluster, living: &BTreeSet<NodeId>) -> bool {
    cluster.active_node_ids().any(|node| !living.contains(&node))
        && has_enough_live_nodes(cluster, living)
}

/// Returns the nodes whose vote a group needs: all the usable ones, while one of its
/// voters is unreachable. The plan contains a lost node until the grace period ends. Without this
/// rule, a new node would first replace a voter that works.
fn required_voters(
    voters: &BTreeSet<NodeId>,
    cluster: &Cluster,
    living: &BTreeSet<NodeId>,
) -> BTreeSet<NodeId> {
    if voters.is_subset(living) {
        return BTreeSet::new();
    }
    usable_nodes(cluster, living)
}

/// Carries out one change of members, then frees its permit.
async fn take(step: MembershipChange, here: Arc<LocalReplica>, turn: OwnedSemaphorePermit) {
    let taken = timeout(MEMBERSHIP_CHANGE_TIMEOUT, step.take(&here)).await;
    if let Err(why) = taken.unwrap_or_else(|_| Err("timed out".into())) {
        tracing::debug!(
            group = %here.replica.group, ?step, error = why,
            "failed to change Raft membership, will retry"
        );
    }
    drop(turn);
}

/// One change of members.
#[derive(Debug, Clone, PartialEq, Eq)]
enum MembershipChange {
    /// Start to send the log to a node that has no vote yet.
    AddLearner(NodeId),
    /// Change the voters, by one node.
    SetVoters(BTreeSet<NodeId>),
    /// Stop sending the log to learners.
    RemoveLearners(BTreeSet<NodeId>),
}

impl MembershipChange {
    async fn take(&self, here: &LocalReplica) -> Result<(), String> {
        match self {
            Self::AddLearner(node) => here.replica.add_learner(*node).await,
            Self::SetVoters(voters) => here.replica.change_voters(voters).await,
            Self::RemoveLearners(nodes) => here.replica.remove_learners(nodes).await,
        }
    }
}

/// Returns the next change of members, or `None` if there is nothing to do yet. Missing nodes first
/// become learners. A learner that has caught up becomes a voter, in the place of one that is to
/// leave. Learners are removed last. So a group never has fewer voters than before, and never two
/// changes at once. A change whose leader died between its two steps is finished before anything
/// else. No voter in `needed` is replaced.
fn next_step(
    members: &Membership,
    lags: &BTreeMap<NodeId, Option<u64>>,
    wanted: &BTreeSet<NodeId>,
    listen: &BTreeSet<NodeId>,
    needed: &BTreeSet<NodeId>,
) -> Option<MembershipChange> {
    let Membership { voters, learners, joint, target_voters: towards, .. } = members;
    if let Some(next) = towards {
        return Some(MembershipChange::SetVoters(next.clone()));
    }
    if *joint || wanted.is_empty() || voters.is_empty() {
        return None;
    }
    let caught_up =
        |node: &NodeId| matches!(lags.get(node), Some(Some(lag)) if *lag <= LAG_ENTRIES_MAX);
    let missing: BTreeSet<NodeId> = wanted.difference(voters).copied().collect();
    let surplus: BTreeSet<NodeId> = voters.difference(wanted).copied().collect();
    let leaver = surplus.difference(needed).next();
    if (leaver.is_some() || surplus.is_empty())
        && let Some(node) = missing.iter().find(|node| learners.contains(node) && caught_up(node))
    {
        let mut next: BTreeSet<NodeId> = voters.iter().copied().chain([*node]).collect();
        if let Some(leaver) = leaver {
            next.remove(leaver);
        }
        return Some(MembershipChange::SetVoters(next));
    }
    let untaught = missing
        .iter()
        .chain(listen)
        .find(|node| !learners.contains(node) && !voters.contains(node));
    if let Some(node) = untaught {
        return Some(MembershipChange::AddLearner(*node));
    }
    if missing.is_empty() && !surplus.is_empty() {
        return Some(MembershipChange::SetVoters(wanted.clone()));
    }
    let idle: BTreeSet<NodeId> = learners
        .iter()
        .filter(|node| !wanted.contains(node) && !listen.contains(node) && caught_up(node))
        .copied()
        .collect();
    (!idle.is_empty()).then_some(MembershipChange::RemoveLearners(idle))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::replicated::cluster::{NodeEntry, NodeStatus};
    use crate::store::DiskId;
    use proto::machine::Level;

    fn nodes<const N: usize>(ids: [u64; N]) -> BTreeSet<NodeId> {
        ids.map(NodeId).into()
    }

    /// Takes steps until none is left. Every learner catches up at once.
    fn walk(mut members: Membership, wanted: &BTreeSet<NodeId>) -> Vec<BTreeSet<NodeId>> {
        let mut seen = vec![members.voters.clone()];
        for _ in 0..20 {
            let lags = members.learners.iter().map(|node| (*node, Some(0))).collect();
            match next_step(&members, &lags, wanted, &BTreeSet::new(), &BTreeSet::new()) {
                None => return seen,
                Some(MembershipChange::AddLearner(node)) => drop(members.learners.insert(node)),
                Some(MembershipChange::SetVoters(voters)) => {
                    let before = std::mem::replace(&mut members.voters, voters.clone());
                    members.learners.extend(before.difference(&voters));
                    members.learners.retain(|node| !voters.contains(node));
                    seen.push(voters);
                }
                Some(MembershipChange::RemoveLearners(gone)) => {
                    members.learners.retain(|n| !gone.contains(n))
                }
            }
        }
        panic!("no end: {seen:?}");
    }

    #[test]
    fn members_change_one_at_a_time_and_are_never_fewer() {
        let members = Membership { voters: nodes([1, 2, 3]), ..Membership::default() };
        let seen = walk(members, &nodes([3, 4, 5]));
        assert_eq!(seen.last(), Some(&nodes([3, 4, 5])));
        for pair in seen.windows(2) {
            assert!(pair[1].len() >= 3, "{seen:?}");
            assert!(pair[0].difference(&pair[1]).count() <= 1, "{seen:?}");
        }
    }

    #[test]
    fn no_replica_votes_before_it_has_caught_up() {
        let voters = nodes([1, 2, 3]);
        let learners = nodes([4]);
        let members = Membership { voters, learners, ..Membership::default() };
        for lag in [None, Some(LAG_ENTRIES_MAX + 1)] {
            let lags = BTreeMap::from([(NodeId(4), lag)]);
            let none = BTreeSet::new();
            assert_eq!(next_step(&members, &lags, &nodes([2, 3, 4]), &none, &none), None);
        }
    }

    #[test]
    fn a_change_that_its_leader_left_half_done_is_finished() {
        let voters = nodes([1, 2, 3, 4]);
        let joint = true;
        let towards = Some(nodes([1, 3, 4]));
        let members = Membership { voters, joint, target_voters: towards, ..Membership::default() };
        let lags = BTreeMap::new();
        let none = BTreeSet::new();
        let next = next_step(&members, &lags, &nodes([1, 3, 4]), &none, &none);
        assert_eq!(next, Some(MembershipChange::SetVoters(nodes([1, 3, 4]))));
        let unsettled = Membership { target_voters: None, ..members };
        assert_eq!(next_step(&unsettled, &lags, &nodes([1, 3, 4]), &none, &none), None);
    }

    /// A cluster with three replicas of each group and these nodes.
    fn cluster<const N: usize>(listed: [(u64, NodeStatus); N]) -> Cluster {
        let entry = |(id, status): (u64, NodeStatus)| {
            let disk = DiskId(id.into());
            let zone = String::new();
            (NodeId(id), NodeEntry::new(disk, zone, Level::FIRST).with_status(status))
        };
        let nodes = listed.map(entry).into();
        Cluster {
            version: 1,
            partitions: 4,
            replicas: 3,
            nodes,
            level: Level::FIRST,
            last_id: N as u64,
            ..Cluster::default()
        }
    }

    #[test]
    fn a_node_flaps_from_its_second_loss_until_a_minute_after_its_last() {
        let mut memory = MaintenanceState::default();
        let mut flaps_at = |second: u64, is_live: bool| {
            let living = if is_live { nodes([1, 2]) } else { nodes([1]) };
            memory.record_living(&living, MonoMs(second * 1_000));
            memory.is_flapping(NodeId(2))
        };
        let history =
            [(0, false), (1, true), (10, false), (12, true), (20, false), (79, true), (80, true)];
        let flaps = history.map(|(second, is_live)| flaps_at(second, is_live));
        assert_eq!(flaps, [false, false, false, false, true, true, false]);
    }

    #[test]
    fn the_plan_changes_soon_while_a_lost_node_can_be_replaced() {
        use NodeStatus::{Active, Dead, Draining};
        let three = cluster([(1, Active), (2, Active), (3, Active)]);
        assert!(!plan_changes_soon(&three, &nodes([1, 2, 3])));
        assert!(!plan_changes_soon(&three, &nodes([1, 2])), "no other node can take the replicas");
        let four = cluster([(1, Active), (2, Active), (3, Active), (4, Active)]);
        assert!(plan_changes_soon(&four, &nodes([1, 2, 4])));
        assert!(!plan_changes_soon(&four, &nodes([1, 2])));
        for planned_without in [Dead, Draining] {
            let four = cluster([(1, Active), (2, Active), (3, planned_without), (4, Active)]);
            assert!(!plan_changes_soon(&four, &nodes([1, 2, 4])), "{planned_without:?}");
        }
    }

    #[test]
    fn a_voter_that_works_stays_while_another_is_unreachable() {
        use NodeStatus::{Active, Draining};
        let voters = nodes([1, 2, 3]);
        let learners = nodes([4, 5]);
        let lags = BTreeMap::from([(NodeId(4), Some(0)), (NodeId(5), Some(0))]);
        let members = Membership { voters: voters.clone(), learners, ..Membership::default() };
        let next = |status, living: &BTreeSet<NodeId>, wanted: &BTreeSet<NodeId>| {
            let cluster =
                cluster([(1, Active), (2, status), (3, Active), (4, Active), (5, Active)]);
            let needed = required_voters(&voters, &cluster, living);
            // Nodes 4 and 5 get the log, so that no learner is removed.
            next_step(&members, &lags, wanted, &nodes([4, 5]), &needed)
        };
        let all = nodes([1, 2, 3, 4, 5]);
        let without_3 = nodes([1, 2, 4, 5]);
        let moved = Some(MembershipChange::SetVoters(nodes([1, 3, 4])));
        assert_eq!(next(Active, &all, &nodes([1, 3, 4])), moved);
        assert_eq!(next(Active, &without_3, &nodes([1, 3, 4])), None);
        assert_eq!(next(Draining, &without_3, &nodes([1, 3, 4])), moved, "node 2 is to stop");
        let repaired = Some(MembershipChange::SetVoters(nodes([1, 2, 4])));
        assert_eq!(next(Active, &without_3, &nodes([1, 2, 4])), repaired);
        assert_eq!(next(Active, &without_3, &nodes([1, 4, 5])), repaired, "lost ones leave first");
    }
}
