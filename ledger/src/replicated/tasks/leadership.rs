//! Publishes which groups this node leads. A broken ledger leads none.

use crate::contract::Leadership;
use crate::replicated::node_metadata::{FORKED_KEY, ROLLED_BACK_KEY};
use crate::replicated::settings::{Forked, RETRY_DELAY, RolledBack, check_level};
use crate::replicated::shared::LocalReplica;
use crate::replicated::{LedgerFailure, Replicated};
use proto::codec;
use std::sync::Arc;
use std::time::Duration;

impl Replicated {
    /// Publishes the leadership of a replica once a quorum has confirmed it, and withdraws it when
    /// it ends. Returns when the replica has stopped.
    pub(in crate::replicated) async fn watch_role(self, here: Arc<LocalReplica>) {
        let group = here.replica.group;
        let mut changes = here.replica.watch_role();
        loop {
            let role = here.replica.role();
            {
                let mut heard = self.0.leader_hints();
                match role.leader {
                    Some(leader) => heard.insert(group, leader),
                    None => heard.remove(&group),
                };
            }
            if let Some(leader) = role.leader {
                self.on_new_leader(group, leader);
                if leader != self.0.me() {
                    here.old_leader.set_leader(leader);
                }
            }
            let published = self.0.leadership.borrow().get(&group).copied();
            match (role.leads, published) {
                (true, Some(term)) if term == role.term => {}
                (true, _) => {
                    self.first_comparison().await;
                    let within = Duration::from_millis(self.0.settings.timers.quorum_timeout_ms());
                    let confirmed = tokio::time::timeout(within, here.replica.read_barrier()).await;
                    if !matches!(confirmed, Ok(Ok(()))) {
                        // Not confirmed yet: try again soon, even without a change of role. If the
                        // replica stopped while it led, it will never be confirmed.
                        match tokio::time::timeout(RETRY_DELAY, changes.next()).await {
                            Ok(false) => break,
                            Ok(true) | Err(_) => continue,
                        }
                    }
                    if self.0.broken.borrow().is_some() {
                        // A ledger that has failed publishes nothing, so this would repeat for
                        // ever.
                        return;
                    }
                    if here.replica.role() == role {
                        self.record_takeover(group, &here.old_leader);
                        self.0.set_leader_term(group, Some(role.term));
                    }
                    continue;
                }
                (false, Some(_)) => self.0.set_leader_term(group, None),
                (false, None) => {}
            }
            let goes_on = tokio::select! {
                goes_on = changes.next() => goes_on,
                () = here.role_check.notified() => true,
            };
            if !goes_on {
                break;
            }
        }
        if let Some(level) = here.replica.store().unsupported_level()
            && let Err(too_old) = check_level(level, self.0.settings.level)
        {
            self.report_failure(LedgerFailure::TooOld(too_old));
        } else if self.find_replica(group).is_some_and(|listed| Arc::ptr_eq(&listed, &here)) {
            // A replica that is removed leaves the list first.
            self.report_failure(LedgerFailure::Replica(group));
        }
        // Without updates the last known leader would stay for ever.
        self.0.leader_hints().remove(&group);
        self.0.set_leader_term(group, None);
    }

    pub(in crate::replicated) async fn watch_failures(self) {
        let failure = tokio::select! {
            biased;
            () = self.0.journal.failed() => LedgerFailure::Journal,
            () = self.0.snapshot_journal.failed() => LedgerFailure::Journal,
            () = self.0.deps.segments.files.index_failed() => LedgerFailure::Index,
            witness = self.0.sender.rollback.wait_for_rollback() => {
                if self.0.forks.has_voted() {
                    self.announce_lost_writes().await;
                }
                // At the next start, the witness may be down.
                let mark = self.0.journal.put(ROLLED_BACK_KEY.to_vec(), codec::encode(&witness));
                mark.await.map_or(LedgerFailure::Journal, |()| LedgerFailure::RolledBack(RolledBack(witness)))
            }
            () = self.0.sender.rollback.wait_for_stale_majority() => LedgerFailure::Cloned,
            group = self.0.forks.wait_for_fork() => {
                self.announce_lost_writes().await;
                let mark = self.0.journal.put(FORKED_KEY.to_vec(), codec::encode(&group));
                mark.await.map_or(LedgerFailure::Journal, |()| LedgerFailure::Forked(Forked(group)))
            }
            task = self.0.monitor.failed() => LedgerFailure::Task(task),
        };
        self.report_failure(failure);
    }

    pub(in crate::replicated) fn report_failure(&self, broken: LedgerFailure) {
        tracing::error!(member = %self.0.me(), %broken, "replicated storage failed, refusing requests");
        // The first failure is the cause of the others.
        self.0.broken.send_modify(|first| _ = first.get_or_insert(broken));
        self.0.leadership.send_replace(Leadership::new());
    }

    /// Waits until the ledger can no longer serve requests, and returns the reason.
    pub async fn wait_for_failure(&self) -> LedgerFailure {
        let mut broken = self.0.broken.subscribe();
        loop {
            if let Some(why) = broken.borrow_and_update().clone() {
                return why;
            }
            if broken.changed().await.is_err() {
                std::future::pending::<()>().await;
            }
        }
    }
}
