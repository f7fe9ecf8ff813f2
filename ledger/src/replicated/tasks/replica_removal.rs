//! Removes replicas of groups that have moved to other nodes. Three conditions must hold. The plan
//! does not place the group here. The replica has had no contact with a leader for a while. And the
//! group's leader, confirmed by a quorum after the request, does not list this node as a member.
//!
//! The request to the leader makes the removal safe. A leader stores how many entries each member
//! has. It may have just added this replica again while the two could not reach each other. Then it
//! would wait for ever for entries that the replica has deleted.

use crate::contract::Refused;
use crate::peers::Lane;
use crate::replicated::Replicated;
use crate::replicated::cluster::CLUSTER_GROUP;
use crate::replicated::messages::{Body, LedgerResponse};
use crate::replicated::shared::LocalReplica;
use proto::{GroupId, MonoMs, NodeId};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::sync::Mutex;

/// An unplanned replica without a leader for this long may have been removed from its group.
const STALE_REPLICA_MS: u64 = 5_000;
/// Time limit for a leader's reply. A quorum must confirm the leader first.
const REPLY_TIMEOUT: Duration = Duration::from_millis(1_500);

impl Replicated {
    /// Removes replicas of groups that have moved away, one after another and in the background.
    /// The request to the leader takes a while, and so does the deletion of a long history.
    pub(in crate::replicated) fn remove_stale_replicas(
        &self,
        all: &[Arc<LocalReplica>],
        leaving: &Arc<Mutex<()>>,
    ) {
        let unwanted: Vec<Arc<LocalReplica>> =
            all.iter().filter(|here| self.seems_removed(here)).cloned().collect();
        if unwanted.is_empty() {
            return;
        }
        let Ok(turn) = Arc::clone(leaving).try_lock_owned() else { return };
        let ledger = self.clone();
        tokio::spawn(async move {
            for here in unwanted {
                let given = here.received_count.load(Ordering::Relaxed);
                if ledger.is_removal_confirmed(here.replica.group).await
                    && ledger.seems_removed(&here)
                {
                    let _turn = ledger.0.replica_change_lock.lock().await;
                    if let Some(forgotten) = ledger.remove_replica(&here, given).await {
                        tracing::info!(
                            group = %here.replica.group, forgotten,
                            "removed local replica: its Raft group moved to other nodes"
                        );
                    }
                    // This is probably the last reference to a state that may be large.
                    ledger.0.deps.workers.run(move || drop(here)).await;
                }
            }
            drop(turn);
        });
    }

    /// Returns true if a replica seems to be removed from its group, as far as this node can
    /// determine.
    fn seems_removed(&self, here: &LocalReplica) -> bool {
        let Some(known) = self.agreed() else { return false };
        let group = here.replica.group;
        let me = self.0.me();
        let wanted = known.cluster.placement.get(&group).is_none_or(|nodes| nodes.contains(&me));
        let led = MonoMs(here.led_at.load(Ordering::Relaxed));
        let listens = self.0.clock.mono().since(led) < STALE_REPLICA_MS;
        // Its log may still list this node as a voter, because it has not received the entry that
        // ended that. It may even still act as the leader, without a quorum: after a hand-over it
        // sends no heartbeats, and so receives no replies.
        let begun = !here.replica.members().voters.is_empty() || here.log.was_removed();
        begun && !wanted && !listens && group != CLUSTER_GROUP
    }

    /// Queries the group's leader whether this node is still a member, the probable leader first.
    /// Returns true only if a confirmed leader replies that it is not.
    async fn is_removal_confirmed(&self, group: GroupId) -> bool {
        let planned =
            self.0.cluster_info().cluster.placement.get(&group).cloned().unwrap_or_default();
        let mut unasked = (self.0.live_nodes)();
        unasked.remove(&self.0.me());
        for node in self.probable_leader(group).into_iter().chain(planned) {
            if !unasked.remove(&node) {
                continue;
            }
            let body = Body::IsMember(group);
            let said = self.0.sender.call(node, Lane::Consensus, REPLY_TIMEOUT, body).await;
            if let Ok(LedgerResponse::IsMember(counted)) = said {
                return !counted;
            }
        }
        false
    }

    /// Returns true if `node` is a member of a group that this node leads, confirmed by a quorum
    /// after the call. A voter that is removed first becomes a learner, until that change is
    /// committed. A node that is not even a learner is removed for good.
    pub(in crate::replicated) async fn is_member(
        &self,
        group: GroupId,
        node: NodeId,
    ) -> Result<bool, Refused> {
        let members = self.confirmed_leader_replica(group).await?.replica.members();
        Ok(members.voters.contains(&node) || members.learners.contains(&node))
    }

    /// Removes a replica, and returns whether all its data is deleted. Returns `None` and keeps it,
    /// if it has received data since `given` was read. The caller holds `replica_change_lock`.
    async fn remove_replica(&self, here: &Arc<LocalReplica>, given: u64) -> Option<bool> {
        let group = here.replica.group;
        let core = &self.0;
        {
            let mut all = core.replicas.write();
            // Another pass may have removed the replica and started a new one in the meantime.
            let same = all.get(&group).is_some_and(|now| Arc::ptr_eq(now, here));
            if !same || here.received_count.load(Ordering::Relaxed) != given {
                return None;
            }
            all.remove(&group);
        }
        here.replica.stop().await;
        here.replica.store().retire().await;
        core.incoming_snapshots.forget(group);
        let left =
            here.log.delete_from_disk().await.map(|left| core.removed_logs().insert(group, left));
        let forgotten = left.is_ok();
        let forgotten = forgotten && core.deps.snapshots.delete_group(group).await.is_ok();
        Some(forgotten && core.deps.segments.delete_group(group).await.is_ok())
    }

    /// Deletes what remains of the history of replicas that were removed before the last start. The
    /// deletion of a long history takes minutes, and the node may have stopped in the meantime.
    pub(in crate::replicated) async fn finish_removals(self) {
        let removed: Vec<GroupId> = self.0.removed_logs().keys().copied().collect();
        for group in removed {
            let _turn = self.0.replica_change_lock.lock().await;
            if self.find_replica(group).is_some() {
                continue;
            }
            if let Err(error) = self.0.deps.segments.delete_group(group).await {
                tracing::warn!(%group, %error, "failed to delete the archive of a removed replica");
            }
        }
    }
}
