//! Sends the events of one partition to all sinks while this node leads it, and stores the cursors.

use super::delivery::{Delivery, DeliveryDeps, Progress, SinkLimiter};
use super::feed::{mark, predecessors};
use connectors::events::{ConfiguredSink, MAIL, Start};
use domain::machine::system;
use ledger::{Refused, restart_on_panic};
use proto::codec::{self, CodecError};
use proto::machine::Level;
use proto::record::Key;
use proto::record::command::{Command, Entity, Outcome};
use proto::record::events::event::Mark;
use proto::record::events::sink::{CursorMove, Cursors, SINKS_MAX, SinkCursor, TENANT_MAIL};
use proto::{GroupId, Slot, WallMs};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Notify;
use tokio::task::{AbortHandle, JoinSet};
use tokio::time::timeout;

/// How often the cursors are stored. After a crash, a sink gets the messages of this time again.
const CHECKPOINT_INTERVAL: Duration = Duration::from_secs(5);

/// Why the cursors are not known.
#[derive(Debug, thiserror::Error)]
pub(crate) enum CheckpointError {
    #[error(transparent)]
    Refused(#[from] Refused),
    #[error(transparent)]
    Codec(#[from] CodecError),
    #[error("the response has no cursors")]
    Response,
}

/// A delivery, and what this leader knows of its stored cursor.
struct RunningDelivery {
    task: AbortHandle,
    progress: Arc<Progress>,
    stored: SinkCursor,
    /// The position of a proposal whose result is not known.
    proposed: Option<Mark>,
}

/// Returns true if this leader has stored a cursor itself: `last`, or the proposed position. An
/// operator may have moved it to the same position.
fn is_own_cursor(cursor: &SinkCursor, last: &SinkCursor, proposed: Option<Mark>) -> bool {
    let is_own_position = cursor.position == last.position || Some(cursor.position) == proposed;
    is_own_position && cursor.rewinds == last.rewinds
}

/// Returns false for the sink of a tenant's mail server while nodes of the previous release may
/// lead, which would not move its cursor.
fn may_run(deps: &DeliveryDeps, target: &ConfiguredSink) -> bool {
    !target.name.starts_with(TENANT_MAIL)
        || deps.ledger.watch_cluster_info().borrow().cluster.level >= Level::FOURTH
}

/// The deliveries of one partition.
pub(crate) struct Partition {
    deps: DeliveryDeps,
    group: GroupId,
    slot: Slot,
    targets: Vec<(ConfiguredSink, Arc<SinkLimiter>)>,
    running: BTreeMap<String, RunningDelivery>,
    /// Dropping it stops the deliveries.
    tasks: JoinSet<()>,
    checkpoint_due: Arc<Notify>,
}

impl Drop for Partition {
    fn drop(&mut self) {
        // The next task of this partition may have started already.
        let is_own = |known: &Arc<Progress>| {
            self.running.values().any(|running| Arc::ptr_eq(&running.progress, known))
        };
        let mut progresses = self.deps.progresses.lock();
        progresses.retain(|_, known| !is_own(known));
    }
}

impl Partition {
    pub(crate) fn new(
        deps: DeliveryDeps,
        group: GroupId,
        targets: Vec<(ConfiguredSink, Arc<SinkLimiter>)>,
    ) -> Self {
        let slot = deps.feed.partitions().first_slot(group);
        let running = BTreeMap::new();
        let tasks = JoinSet::new();
        let checkpoint_due = Arc::default();
        Self { deps, group, slot, targets, running, tasks, checkpoint_due }
    }

    /// Runs until it is dropped.
    pub(crate) async fn run(mut self) {
        loop {
            if let Err(error) = self.checkpoint().await {
                // Another node leads the partition now, or will soon.
                tracing::debug!(group = %self.group, %error, "failed to checkpoint event sink cursors");
            }
            let _early = timeout(CHECKPOINT_INTERVAL, self.checkpoint_due.notified()).await;
            while self.tasks.try_join_next().is_some() {}
        }
    }

    /// Compares the stored cursors with the deliveries, and stores what has changed.
    async fn checkpoint(&mut self) -> Result<(), CheckpointError> {
        let key = Key::Cursors(self.slot).to_bytes();
        let stored = self.deps.feed.partitions().ledger().read(self.group, key).await?;
        let stored: Cursors =
            stored.map(|bytes| codec::decode(&bytes)).transpose()?.unwrap_or_default();
        let is_target = |name: &String| self.targets.iter().any(|(it, _)| it.name == *name);
        let unused = stored.sinks.keys().filter(|name| !is_target(name));
        for tenant in unused.filter_map(|name| name.strip_prefix(TENANT_MAIL)) {
            self.deps.sinks.keep_receipts_of(tenant);
        }
        self.reconcile_deliveries(&stored);
        let moves = self.cursor_updates(&stored)?;
        if moves.is_empty() {
            return Ok(());
        }
        let command = system(Command::MoveCursors { slot: self.slot, moves });
        let committed = self.deps.feed.partitions().ledger().propose(self.group, command).await?;
        let outcome: Outcome = codec::decode(&committed.outcome)?;
        let Ok(Entity::Cursors(stored)) = outcome else { return Err(CheckpointError::Response) };
        self.reconcile_deliveries(&stored);
        self.warn_of_missing(&stored);
        Ok(())
    }

    /// Logs the sinks whose cursors were not created, because the partition has no room for them.
    fn warn_of_missing(&self, stored: &Cursors) {
        let now = self.deps.clock.mono();
        for (target @ ConfiguredSink { name, .. }, limiter) in &self.targets {
            if !stored.sinks.contains_key(name)
                && may_run(&self.deps, target)
                && limiter.should_log_failure(now)
            {
                tracing::warn!(
                    sink = name,
                    "event sink not started: the limit of {SINKS_MAX} sinks is reached; remove an \
                     unused one with DELETE /v1/sinks/NAME"
                );
            }
        }
    }

    fn cursor_updates(&mut self, stored: &Cursors) -> Result<Vec<CursorMove>, CheckpointError> {
        let ledger = self.deps.feed.partitions().ledger();
        let mut moves = Vec::new();
        for (target, _) in self.targets.iter().filter(|(it, _)| may_run(&self.deps, it)) {
            let sink = target.name.clone();
            let Some(running) = self.running.get_mut(&target.name) else {
                if !stored.sinks.contains_key(&target.name) {
                    // The platform's sink skips a tenant's mails from now on, also those that
                    // it has not reached yet.
                    let shared = stored.sinks.get(MAIL).filter(|_| sink.starts_with(TENANT_MAIL));
                    let position = match (shared, target.start) {
                        (Some(shared), _) => shared.position,
                        (None, Start::Now) => mark(ledger.newest(self.group)?),
                        // Events that were dropped before are not lost for a new sink.
                        (None, Start::Oldest) => mark(ledger.event_before(self.group, WallMs(0))?),
                    };
                    let last = predecessors(position);
                    let to = SinkCursor { position, last, dead: Vec::new(), rewinds: 0 };
                    moves.push(CursorMove { sink, from: None, to });
                }
                continue;
            };
            let to = running.progress.cursor();
            if to != running.stored {
                running.proposed = Some(to.position);
                moves.push(CursorMove { sink, from: Some(running.stored.position), to });
            }
        }
        Ok(moves)
    }

    /// Starts a delivery from each stored cursor that this leader did not store itself: a new one,
    /// or one that an operator or another leader has moved.
    fn reconcile_deliveries(&mut self, stored: &Cursors) {
        let targets = self.targets.clone();
        for (target, limiter) in targets {
            let Some(cursor) = stored.sinks.get(&target.name) else {
                self.stop(&target.name);
                continue;
            };
            if let Some(running) = self.running.get_mut(&target.name)
                && is_own_cursor(cursor, &running.stored, running.proposed)
            {
                running.stored.clone_from(cursor);
                continue;
            }
            self.stop(&target.name);
            self.start(target, limiter, cursor);
        }
    }

    fn stop(&mut self, sink: &str) {
        if let Some(running) = self.running.remove(sink) {
            running.task.abort();
        }
    }

    fn start(&mut self, target: ConfiguredSink, limiter: Arc<SinkLimiter>, cursor: &SinkCursor) {
        let name = target.name.clone();
        let progress = Arc::new(Progress::new(cursor.clone(), Arc::clone(&self.checkpoint_due)));
        let mut progresses = self.deps.progresses.lock();
        progresses.insert((self.group, name.clone()), Arc::clone(&progress));
        drop(progresses);
        let deps = self.deps.clone();
        let delivery =
            Delivery { deps, group: self.group, target, limiter, progress: Arc::clone(&progress) };
        let task =
            self.tasks.spawn(restart_on_panic("events for a sink", move || delivery.clone().run()));
        let running = RunningDelivery { task, progress, stored: cursor.clone(), proposed: None };
        self.running.insert(name, running);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_leader_notices_that_others_have_moved_a_cursor() {
        let at = |index: u64| Mark { index, n: 0 };
        let cursor = |index: u64, rewinds: u32| {
            let position = at(index);
            SinkCursor { position, rewinds, ..SinkCursor::default() }
        };
        let last = cursor(5, 1);
        let knows = |index: u64, rewinds: u32| {
            let stored = cursor(index, rewinds);
            is_own_cursor(&stored, &last, Some(at(9)))
        };
        assert!(knows(5, 1), "nothing has changed");
        assert!(knows(9, 1), "the proposal was committed");
        assert!(!knows(7, 1), "another leader has moved it");
        assert!(!knows(5, 2), "an operator has moved it to the stored position");
        assert!(!knows(9, 2), "an operator has moved it to the proposed position");
    }
}
