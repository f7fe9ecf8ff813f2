//! Notices a leader whose log contradicts what a replica has applied. Raft rules that out, unless a
//! disk has gone back in time; see `lost_writes`.

use super::log::GroupLog;
use super::replica::Replica;
use super::types::{LogId, Vote};
use proto::GroupId;
use std::sync::atomic::{AtomicBool, Ordering};
use tokio::sync::watch;

/// One node's evidence of forks.
#[derive(Default)]
pub(crate) struct ForkDetector {
    /// The first group whose replica has forked.
    forked: watch::Sender<Option<GroupId>>,
    /// True once this run has granted a vote, or has led a group.
    has_voted: AtomicBool,
}

/// Returns true if no log can have both entries. In a log, terms never fall.
fn is_contradiction(a: LogId, b: LogId) -> bool {
    let term = |id: LogId| id.committed_leader_id().term;
    a.index <= b.index && term(a) > term(b) || b.index <= a.index && term(b) > term(a)
}

impl ForkDetector {
    /// Compares the entries of a leader's message with the last one that a replica has applied.
    /// Fails if the replica has forked.
    pub(crate) fn check(
        &self,
        replica: &Replica,
        log: &GroupLog,
        leader: Vote,
        mut entries: impl Iterator<Item = LogId>,
    ) -> Result<(), String> {
        let Some(applied) = replica.store().lock().applied else { return Ok(()) };
        // A deposed leader may lack committed entries. The vote is read last, so that it is at
        // least as new as the leader that has committed `applied`.
        if !entries.any(|id| is_contradiction(id, applied)) || leader.leader_id.term < log.term() {
            return Ok(());
        }
        self.forked.send_modify(|first| _ = first.get_or_insert(replica.group));
        Err(format!("the leader contradicts the applied entry {applied}"))
    }

    pub(crate) fn has_forked(&self) -> bool {
        self.forked.borrow().is_some()
    }

    /// Waits until a replica has forked, and returns its group.
    pub(crate) async fn wait_for_fork(&self) -> GroupId {
        let mut forked = self.forked.subscribe();
        let found = forked.wait_for(Option::is_some).await;
        found.ok().and_then(|group| *group).expect("`self` keeps the channel open")
    }

    pub(crate) fn note_vote(&self) {
        self.has_voted.store(true, Ordering::Relaxed);
    }

    pub(crate) fn has_voted(&self) -> bool {
        self.has_voted.load(Ordering::Relaxed)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn two_entries_contradict_each_other_if_their_terms_and_indexes_disagree() {
        let applied = LogId::new_term_index(5, 20);
        let contradicts =
            |term, index| is_contradiction(LogId::new_term_index(term, index), applied);
        assert!(
            contradicts(6, 20) && contradicts(6, 19) && contradicts(4, 20) && contradicts(4, 21)
        );
        assert!(!contradicts(5, 20) && !contradicts(5, 19) && !contradicts(5, 21));
        assert!(!contradicts(4, 19) && !contradicts(6, 21));
    }
}
