//! One replica of a group, as openraft runs it: its role, its members, and what is proposed to it.

use crate::contract::{Committed, Refused, Term};
use crate::replicated::raft::log::GroupLog;
use crate::replicated::raft::network::RaftClientFactory;
use crate::replicated::raft::state_machine_store::StateMachineStore;
use crate::replicated::raft::types::{LogId, Types};
use crate::replicated::settings::Timers;
use crate::replicated::state::StampedCommand;
use openraft::async_runtime::WatchReceiver;
use openraft::errors::{ClientWriteError, LinearizableReadError, RaftError};
use openraft::{
    ChangeMembers, Config, EmptyNode, Instant, Raft, ReadPolicy, ServerState, SnapshotPolicy,
};
use openraft_rt::deterministic_rng::DeterministicRng;
use openraft_rt_tokio::TokioRuntime;
use proto::{GroupId, NodeId};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

/// Entries in one append. At the usual few hundred bytes this is far below a frame. Larger appends
/// are cut.
pub(in crate::replicated::raft) const APPEND_ENTRIES: u64 = 256;

/// One replica of one group. Clones share the same replica.
#[derive(Clone)]
pub(crate) struct Replica {
    pub(crate) group: GroupId,
    pub(in crate::replicated) raft: Raft<Types, StateMachineStore>,
    store: StateMachineStore,
}

impl Replica {
    /// Starts a replica from its log and snapshot.
    pub(crate) async fn start(
        me: NodeId,
        group: GroupId,
        timers: Timers,
        log: GroupLog,
        store: StateMachineStore,
        network: RaftClientFactory,
        seed: u64,
    ) -> Result<Self, String> {
        let config = config(group, timers).validate().map_err(|error| error.to_string())?;
        let raft = Raft::new(me.0, Arc::new(config), network, log, store.clone());
        let raft = DeterministicRng::<TokioRuntime>::scope(seed, raft).await;
        let raft = raft.map_err(|error| error.to_string())?;
        Ok(Self { group, raft, store })
    }

    pub(crate) const fn store(&self) -> &StateMachineStore {
        &self.store
    }

    /// Proposes a command. Returns once it is committed and applied here. Dropping the future does
    /// not cancel the command.
    pub(crate) async fn propose(&self, command: StampedCommand) -> Result<Committed, Refused> {
        let written = self.raft.client_write(command).await.map_err(refused)?;
        written.data.0.ok_or(Refused::Unknown)
    }

    /// Returns once a quorum, queried after this call, has confirmed that this replica leads, and
    /// everything committed before is applied here.
    pub(crate) async fn read_barrier(&self) -> Result<(), Refused> {
        match self.raft.ensure_linearizable(ReadPolicy::ReadIndex).await {
            Ok(_) => Ok(()),
            Err(RaftError::APIError(LinearizableReadError::ForwardToLeader(to))) => {
                Err(Refused::NotLeader { hint: to.leader_id.map(NodeId) })
            }
            Err(RaftError::APIError(LinearizableReadError::QuorumNotEnough(_))) => {
                Err(Refused::NotLeader { hint: None })
            }
            Err(RaftError::Fatal(_)) => Err(Refused::NotLeader { hint: None }),
        }
    }

    pub(crate) fn role(&self) -> Role {
        let metrics = self.raft.server_metrics();
        let metrics = metrics.borrow_watched();
        Role {
            term: Term(metrics.vote.leader_id.term),
            leads: metrics.state == ServerState::Leader,
            leader: metrics.current_leader.map(NodeId),
        }
    }

    /// Returns a watch on the role and the members.
    pub(crate) fn watch_role(&self) -> RoleWatch {
        RoleWatch(self.raft.server_metrics())
    }

    /// Returns for how long no quorum has responded to this leader, or `None` if it does not lead.
    pub(crate) fn unconfirmed_ms(&self) -> Option<u64> {
        let metrics = self.raft.metrics();
        let acked = metrics.borrow_watched().last_quorum_acked?;
        u64::try_from(acked.elapsed().as_millis()).ok()
    }

    /// Returns the members that have acknowledged no message that this leader sent within this
    /// time.
    pub(crate) fn silent_members(&self, time: Duration) -> BTreeSet<NodeId> {
        let metrics = self.raft.metrics();
        let metrics = metrics.borrow_watched();
        let others = metrics.heartbeat.iter().flatten().filter(|(node, _)| **node != metrics.id);
        let silent = others.filter(|(_, sent)| sent.is_none_or(|sent| sent.elapsed() >= time));
        silent.map(|(node, _)| NodeId(*node)).collect()
    }

    pub(crate) async fn send_heartbeat(&self) {
        // An error means that the replica has stopped. The same holds for the calls below.
        let _ = self.raft.trigger().heartbeat().await;
    }

    /// Starts an election, with a pre-vote unless this replica is the only voter.
    pub(crate) async fn campaign(&self) {
        let pre_vote = self.members().voters.len() > 1;
        let _ = self.raft.trigger().elect(pre_vote).await;
    }

    pub(crate) async fn take_snapshot(&self) {
        let _ = self.raft.trigger().snapshot().await;
    }

    pub(crate) async fn purge_log(&self, upto: u64) {
        let _ = self.raft.trigger().purge_log(upto).await;
    }

    pub(crate) async fn hand_over(&self, to: NodeId) {
        let _ = self.raft.trigger().transfer_leader(to.0).await;
    }

    /// Returns true if the replica has ever received the list of voters. Called for every request,
    /// so it allocates nothing.
    pub(crate) fn has_voters(&self) -> bool {
        let metrics = self.raft.server_metrics();
        let metrics = metrics.borrow_watched();
        metrics.membership_config.membership().get_joint_config().iter().any(|it| !it.is_empty())
    }

    pub(crate) fn members(&self) -> Membership {
        let metrics = self.raft.server_metrics();
        let metrics = metrics.borrow_watched();
        let stored = metrics.membership_config.membership();
        let agreed = metrics.committed_membership_config.membership();
        let of = |voters: &BTreeSet<u64>| voters.iter().copied().map(NodeId).collect();
        let quorums: Vec<BTreeSet<NodeId>> = stored.get_joint_config().iter().map(of).collect();
        let joint = quorums.len() > 1;
        let settled =
            metrics.membership_config.log_id() == metrics.committed_membership_config.log_id();
        Membership {
            voters: stored.voter_ids().map(NodeId).collect(),
            learners: stored.non_write_voter_ids().map(NodeId).collect(),
            agreed: agreed.voter_ids().map(NodeId).collect(),
            joint: joint || !settled,
            target_voters: quorums.last().filter(|_| joint && settled).cloned(),
            quorums,
        }
    }

    /// Returns the match index of each other member, or nothing if this replica does not lead.
    pub(crate) fn match_indexes(&self) -> Vec<(NodeId, u64)> {
        let metrics = self.raft.metrics();
        let metrics = metrics.borrow_watched();
        let others = metrics.replication.iter().flatten().filter(|(node, _)| **node != metrics.id);
        others.map(|(node, matched)| (NodeId(*node), matched.map_or(0, |id| id.index))).collect()
    }

    /// Returns how many entries each follower lacks, by its last reply to this leader. `None` for a
    /// follower that has not replied yet.
    pub(crate) fn follower_lags(&self) -> BTreeMap<NodeId, Option<u64>> {
        let metrics = self.raft.metrics();
        let metrics = metrics.borrow_watched();
        let last = metrics.last_log_index.unwrap_or(0);
        let Some(replication) = &metrics.replication else { return BTreeMap::new() };
        let lag = |matched: &LogId| last.saturating_sub(matched.index);
        replication.iter().map(|(node, at)| (NodeId(*node), at.as_ref().map(lag))).collect()
    }

    /// Starts to send the log to a node that has no vote yet.
    pub(crate) async fn add_learner(&self, node: NodeId) -> Result<(), String> {
        let added = self.raft.add_learner(node.0, EmptyNode {}, false).await;
        added.map(drop).map_err(|error| error.to_string())
    }

    /// Changes the voters. Returns once both steps of the change are committed.
    pub(crate) async fn change_voters(&self, voters: &BTreeSet<NodeId>) -> Result<(), String> {
        let voters: BTreeSet<u64> = voters.iter().map(|node| node.0).collect();
        // `true` keeps removed voters as learners, so that they receive this change.
        let changed = self.raft.change_membership(voters, true).await;
        changed.map(drop).map_err(|error| error.to_string())
    }

    pub(crate) async fn remove_learners(&self, nodes: &BTreeSet<NodeId>) -> Result<(), String> {
        let change = ChangeMembers::RemoveNodes(nodes.iter().map(|node| node.0).collect());
        let changed = self.raft.change_membership(change, true).await;
        changed.map(drop).map_err(|error| error.to_string())
    }

    pub(crate) async fn stop(&self) {
        let _ = self.raft.shutdown().await; // an error means that it has already stopped
    }
}

/// The Raft role of a replica.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Role {
    pub(crate) term: Term,
    /// True if the replica acts as the leader. Only a quorum can confirm that it is.
    pub(crate) leads: bool,
    /// The leader that this replica follows.
    pub(crate) leader: Option<NodeId>,
}

/// Waits for changes of a replica's role and members.
pub(crate) struct RoleWatch(
    openraft::alias::WatchReceiverOf<Types, openraft::metrics::RaftServerMetrics<Types>>,
);

impl RoleWatch {
    /// Returns true at the next change, and false once the replica has stopped.
    pub(crate) async fn next(&mut self) -> bool {
        self.0.changed().await.is_ok()
    }
}

/// The members of a group, from this replica's log.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Membership {
    pub(crate) voters: BTreeSet<NodeId>,
    pub(crate) learners: BTreeSet<NodeId>,
    /// The sets of voters that must each have a majority: two during a change of members.
    pub(crate) quorums: Vec<BTreeSet<NodeId>>,
    /// The voters in the last list of members that is known to be committed.
    pub(crate) agreed: BTreeSet<NodeId>,
    /// True while a change of members is unfinished.
    pub(crate) joint: bool,
    /// The new voters, once the list with both sets of voters is committed.
    pub(crate) target_voters: Option<BTreeSet<NodeId>>,
}

impl Membership {
    /// Returns true if a node may start an election. A voter that is being removed may, until the
    /// removal is committed. It may be the only node with that log entry, so that no other could be
    /// elected.
    pub(crate) fn can_campaign(&self, node: NodeId) -> bool {
        self.voters.contains(&node) || self.agreed.contains(&node)
    }
}

pub(in crate::replicated::raft) fn config(group: GroupId, timers: Timers) -> Config {
    Config {
        cluster_name: group.to_string(),
        // The library's own timer would wake each group separately, some 5 times per heartbeat. For
        // 64 idle groups on 3 nodes that costs a quarter of a core. `run_maintenance` starts
        // heartbeats and elections for all groups at once, so that they share wake-ups and frames.
        enable_tick: false,
        enable_elect: false,
        // Starts nothing here. The library uses it as the time limit of an append or a heartbeat,
        // and waits for three quarters of it. On a slow link a reply may take longer than the time
        // between two heartbeats.
        heartbeat_interval: u64::from(timers.response_timeout_ms()) * 4 / 3,
        // A leader without a quorum may still reach its followers, and each of its messages keeps
        // them from electing another. So it is silent for this time, then tries for as long, and so
        // on. It must not give up: if its log is the longest, no other replica can lead.
        quorum_loss_probe_interval: Some(timers.quorum_timeout_ms()),
        election_timeout_min: timers.election_ms.0,
        election_timeout_max: timers.election_ms.1,
        max_payload_entries: APPEND_ENTRIES,
        enable_pre_vote: Some(true),
        // A leader that restarts waits for its election timeout, because it has probably been
        // replaced.
        enable_leader_restore: Some(false),
        // `run_maintenance` decides when to take snapshots and to purge.
        snapshot_policy: SnapshotPolicy::Never,
        max_in_snapshot_log_to_keep: u64::MAX,
        install_snapshot_timeout: 5_000,
        // The library reserves room for a whole batch in each group.
        api_batch_capacity: Some(APPEND_ENTRIES),
        backoff: Some("50ms 100ms 200ms ..200ms".into()),
        ..Config::default()
    }
}

pub(in crate::replicated::raft) fn refused(
    error: RaftError<Types, ClientWriteError<Types>>,
) -> Refused {
    match error {
        RaftError::APIError(ClientWriteError::ForwardToLeader(to)) => {
            Refused::NotLeader { hint: to.leader_id.map(NodeId) }
        }
        // The command may have been appended, and may still be committed.
        RaftError::APIError(_) | RaftError::Fatal(_) => Refused::Unknown,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use openraft::errors::{Fatal, ForwardToLeader};

    /// After any other refusal, a caller may send the command to another node.
    #[test]
    fn a_command_that_may_be_committed_has_an_unknown_outcome() {
        let leader = || ForwardToLeader::<Types>::new(2, EmptyNode {});
        let rejected = ClientWriteError::ForwardToLeader(leader());
        // This error names a leader too.
        let discarded = ClientWriteError::LogEntryDiscarded(leader());
        let hint = Some(NodeId(2));
        assert_eq!(refused(RaftError::APIError(rejected)), Refused::NotLeader { hint });
        assert_eq!(refused(RaftError::APIError(discarded)), Refused::Unknown);
        assert_eq!(refused(RaftError::Fatal(Fatal::Stopped)), Refused::Unknown);
    }
}
