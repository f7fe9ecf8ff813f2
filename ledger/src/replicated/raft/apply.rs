//! Implements the Raft library's state machine trait for [`StateMachineStore`]: applies entries,
//! and builds and installs snapshots.

use crate::contract::AppliedCommand;
use crate::replicated::raft::log::failed;
use crate::replicated::raft::state_machine_store::StateMachineStore;
use crate::replicated::raft::types::{
    Entry, EntryResult, LogId, Members, Snapshot, SnapshotMeta, Types,
};
use crate::replicated::settings::TooOld;
use crate::replicated::state::Executed;
use crate::replicated::state::snapshot::StateSnapshot;
use futures_util::{Stream, StreamExt};
use openraft::entry::RaftEntry;
use openraft::storage::{EntryResponder, RaftStateMachine};
use openraft::{EntryPayload, OptionalSend, RaftSnapshotBuilder};
use std::io;

impl StateMachineStore {
    /// Applies an entry. Refuses it if its feature level is newer than this build. The result is
    /// empty unless this node has proposed the entry since it started.
    pub(super) fn apply(&self, entry: &Entry, is_own: bool) -> Result<EntryResult, TooOld> {
        if let EntryPayload::Normal(stamped) = &entry.payload {
            self.check_level(stamped.level)?;
        }
        let mut held = self.lock();
        if let EntryPayload::Normal(stamped) = &entry.payload {
            held.bytes_since_snapshot += stamped.command.len() as u64;
        }
        let id = entry.log_id();
        let before = held.applied.replace(id);
        debug_assert!(
            before.is_none_or(|it| it.index < id.index),
            "{id} is applied after {before:?}"
        );
        Ok(match &entry.payload {
            EntryPayload::Blank => EntryResult(None),
            EntryPayload::Normal(stamped) if is_own => {
                let Executed { committed, wakes, has_events } = held.state.apply(id.index, stamped);
                let (group, index) = (self.group, committed.index);
                // Sent under the lock, so that whoever reads the new state finds the command in
                // their queue. The subscribers run in tasks of their own.
                let command = AppliedCommand { group, index, wakes: wakes.into(), has_events };
                let _no_subscriber = self.deps.applied_commands.send(command);
                EntryResult(Some(committed))
            }
            EntryPayload::Normal(stamped) => {
                held.state.replay(id.index, stamped);
                EntryResult(None)
            }
            EntryPayload::Membership(members) => {
                held.members = Members::new(Some(id), members.clone());
                EntryResult(None)
            }
        })
    }
}

impl RaftStateMachine<Types> for StateMachineStore {
    type SnapshotData = StateSnapshot;
    type SnapshotBuilder = ReplicaSnapshotBuilder;

    async fn applied_state(&mut self) -> Result<(Option<LogId>, Members), io::Error> {
        let held = self.lock();
        Ok((held.applied, held.members.clone()))
    }

    async fn apply<S>(&mut self, mut entries: S) -> Result<(), io::Error>
    where
        S: Stream<Item = Result<EntryResponder<Types>, io::Error>> + Unpin + OptionalSend,
    {
        self.commit_barrier.wait().await?;
        while let Some(next) = entries.next().await {
            let (entry, responder) = next?;
            let response = Self::apply(self, &entry, responder.is_some()).map_err(failed)?;
            if let Some(responder) = responder {
                responder.send(response);
            }
        }
        self.notify_readers();
        Ok(())
    }

    async fn get_snapshot_builder(&mut self) -> ReplicaSnapshotBuilder {
        let mut held = self.lock();
        let meta =
            SnapshotMeta { last_log_id: held.applied, last_membership: held.members.clone() };
        ReplicaSnapshotBuilder { store: self.clone(), meta, snapshot: held.state.snapshot() }
    }

    async fn install_snapshot(
        &mut self,
        meta: &SnapshotMeta,
        snapshot: StateSnapshot,
    ) -> Result<(), io::Error> {
        self.install(meta, snapshot).await
    }

    /// A follower that needs a snapshot gets the current state, which is committed and at least as
    /// new as the snapshot on disk. To keep that one in memory would soon double the state.
    async fn get_current_snapshot(&mut self) -> Result<Option<Snapshot>, io::Error> {
        if self.lock().snapshot_at.is_none() {
            return Ok(None);
        }
        let ReplicaSnapshotBuilder { meta, snapshot, .. } = self.get_snapshot_builder().await;
        Ok(Some(Snapshot { meta, snapshot }))
    }
}

/// Writes a snapshot of the state at one log index, while the state continues to change.
pub(crate) struct ReplicaSnapshotBuilder {
    store: StateMachineStore,
    meta: SnapshotMeta,
    snapshot: StateSnapshot,
}

impl RaftSnapshotBuilder<Types> for ReplicaSnapshotBuilder {
    type SnapshotData = StateSnapshot;

    async fn build_snapshot(&mut self) -> Result<Snapshot, io::Error> {
        self.store.save_snapshot(self.meta.clone(), self.snapshot.clone()).await?;
        Ok(Snapshot { meta: self.meta.clone(), snapshot: self.snapshot.clone() })
    }
}
