//! Starts the Raft groups of a new cluster. Only its initial nodes do this, once.

use crate::replicated::raft::log::StoredLog;
use crate::replicated::settings::LedgerFailure;
use crate::replicated::{Replicated, origin};
use proto::NodeId;
use std::time::Duration;

/// If the preferred leader of a group has not started it by then, the other initial nodes do.
const PREFERRED_LEADER_TIMEOUT: Duration = Duration::from_millis(2_000);

impl Replicated {
    pub(in crate::replicated) async fn start_groups(self) {
        // Each node first starts the groups that it should lead, because the node that starts a
        // group is elected at once.
        self.begin_groups(|members| members.first() == Some(&self.0.me())).await;
        tokio::time::sleep(PREFERRED_LEADER_TIMEOUT).await;
        self.begin_groups(|_| true).await;
        if origin::mark_groups_started(&self.0.journal).await.is_err() {
            self.report_failure(LedgerFailure::Journal);
        }
    }

    /// Starts the groups that the initial nodes hold. Has no effect on groups that have started.
    async fn begin_groups(&self, mine: impl Fn(&[NodeId]) -> bool) {
        let core = &self.0;
        let plan = core.member.initial.cluster().desired_placement();
        let here = plan.iter().filter(|(_, members)| members.contains(&core.me()));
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
            let begun = match self.ensure_replica(*group).await {
                Ok(here) => here.replica.bootstrap(&members.iter().copied().collect()).await,
                Err(why) => Err(why),
            };
            if let Err(why) = begun {
                tracing::error!(%group, error = why, "failed to start Raft group");
            }
        }
    }
}
