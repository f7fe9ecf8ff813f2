//! Starts the Raft groups of a new cluster. Only its initial nodes do this, once.
//!
//! A group begins with a log entry that lists its members, and that entry is the same on all nodes. The preferred
//! leader writes it, wins the election, and replicates it. If that node dies after the election, the others have a
//! vote but no entry. They cannot campaign without members, and the Raft library refuses to bootstrap a replica that
//! has voted. So they restart such a replica with the entry.

use crate::replicated::raft::log::StoredLog;
use crate::replicated::settings::LedgerFailure;
use crate::replicated::shared::LocalReplica;
use crate::replicated::{Replicated, origin};
use proto::NodeId;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

/// If the preferred leader of a group has not started it by then, the other initial nodes do.
const PREFERRED_LEADER_TIMEOUT: Duration = Duration::from_millis(2_000);

/// A replica that has voted, but has no entry.
struct EmptyReplica {
    here: Arc<LocalReplica>,
    members: BTreeSet<NodeId>,
    /// Its count of received data, when it was found.
    received_count: u64,
}

impl Replicated {
    pub(in crate::replicated) async fn start_groups(self) {
        // Each node first starts the groups that it should lead, because the node that starts a
        // group is elected at once.
        let mut empty = self.begin_groups(|members| members.first() == Some(&self.0.me())).await;
        loop {
            tokio::time::sleep(PREFERRED_LEADER_TIMEOUT).await;
            for replica in empty {
                let group = replica.here.replica.group;
                if let Err(why) = self.restart_with_first_entry(replica).await {
                    tracing::error!(%group, error = why, "failed to start Raft group");
                }
            }
            empty = self.begin_groups(|_| true).await;
            if empty.is_empty() {
                break;
            }
        }
        if origin::mark_groups_started(&self.0.journal).await.is_err() {
            self.report_failure(LedgerFailure::Journal);
        }
    }

    /// Starts the groups that the initial nodes hold. Has no effect on groups that have started. Returns the
    /// replicas that it could not start, because they have voted.
    async fn begin_groups(&self, mine: impl Fn(&[NodeId]) -> bool) -> Vec<EmptyReplica> {
        let core = &self.0;
        let plan = core.member.initial.cluster().desired_placement();
        let here = plan.iter().filter(|(_, members)| members.contains(&core.me()));
        let mut empty = Vec::new();
        for (group, members) in here.filter(|(_, members)| mine(members)) {
            // If a replica of the group was removed from this node, the group started long ago and
            // has moved.
            let blank = match self.find_replica(*group) {
                Some(here) => here.replica.members().voters.is_empty() && !here.log.was_removed(),
                None => !core.removed_logs().get(group).is_some_and(StoredLog::was_removed),
            };
            if !blank {
                continue;
            }
            let members = members.iter().copied().collect();
            let begun = match self.ensure_replica(*group).await {
                Ok(here) => here.replica.bootstrap(&members).await.map(|()| here),
                Err(why) => Err(why),
            };
            match begun {
                Ok(here) if here.log.is_empty() => {
                    let received_count = here.received_count.load(Ordering::Relaxed);
                    empty.push(EmptyReplica { here, members, received_count });
                }
                Ok(_) => {}
                Err(why) => tracing::error!(%group, error = why, "failed to start Raft group"),
            }
        }
        empty
    }

    /// Gives a replica the first entry of its group, unless a leader has contacted it since it was found.
    async fn restart_with_first_entry(&self, empty: EmptyReplica) -> Result<(), String> {
        let EmptyReplica { here, members, received_count } = empty;
        let group = here.replica.group;
        let _turn = self.0.replica_change_lock.lock().await;
        if !here.log.is_empty() || self.remove_replica(&here, received_count).await.is_none() {
            return Ok(());
        }
        let left = self.0.removed_logs().remove(&group);
        let mut log = left.ok_or("its vote could not be kept")?;
        if !log.was_removed() {
            let writes = log.insert_first_entry(group, &members);
            self.0.journal.write_through(writes).await.map_err(|error| error.to_string())?;
        }
        self.start_replica(group, log, None).await.map(drop)
    }
}
