//! The [`Ledger`] trait for the actors.

use super::Replicated;
use crate::contract::{
    AppliedCommand, BoxFuture, Committed, Cursor, Leadership, Ledger, LiveRecords, LoggedPage,
    Reach, Refused, Selected, Selector,
};
use crate::replicated::raft::state_machine_store::Stored;
use crate::store::Pair;
use proto::machine::RecentChanges;
use proto::{GroupId, NodeId, WallMs};
use std::any::Any;
use tokio::sync::{broadcast, watch};

/// Events per reply, even if more are requested.
const EVENTS_RESPONSE_MAX: usize = 1_024;

impl Ledger for Replicated {
    fn propose(
        &self,
        group: GroupId,
        command: Vec<u8>,
    ) -> BoxFuture<'_, Result<Committed, Refused>> {
        Box::pin(self.propose_to(group, command))
    }

    fn read(
        &self,
        group: GroupId,
        key: Vec<u8>,
    ) -> BoxFuture<'_, Result<Option<Vec<u8>>, Refused>> {
        Box::pin(async move {
            let here = self.confirmed_leader_replica(group).await?;
            let store = here.replica.store();
            match store.read(&key)? {
                Stored::Here(value) => Ok(value),
                Stored::Offloaded(_) => Ok(self.read_many(group, vec![key]).await?.pop().flatten()),
            }
        })
    }

    fn read_stale(&self, group: GroupId, key: &[u8]) -> Result<Option<Vec<u8>>, Refused> {
        match self.local_replica(group)?.replica.store().read(key)? {
            Stored::Here(value) => Ok(value),
            Stored::Offloaded(_) => Err(Refused::Offloaded),
        }
    }

    fn read_many(
        &self,
        group: GroupId,
        keys: Vec<Vec<u8>>,
    ) -> BoxFuture<'_, Result<Vec<Option<Vec<u8>>>, Refused>> {
        Box::pin(async move {
            let here = self.local_replica(group)?;
            self.read_with_offloaded(group, here.replica.store(), keys).await
        })
    }

    fn inspect(&self, group: GroupId, reader: &mut dyn FnMut(&dyn Any)) -> Result<(), Refused> {
        reader(self.local_replica(group)?.replica.store().lock().state.machine());
        Ok(())
    }

    fn replicas(&self, group: GroupId) -> Vec<NodeId> {
        self.0.cluster_info().cluster.placement.get(&group).cloned().unwrap_or_default()
    }

    fn page(
        &self,
        group: GroupId,
        prefix: Vec<u8>,
        before: Option<Vec<u8>>,
        max: usize,
        reach: Reach,
    ) -> BoxFuture<'_, Result<Vec<Pair>, Refused>> {
        Box::pin(async move {
            let here = self.confirmed_leader_replica(group).await?;
            self.page_with_offloaded(group, here.replica.store(), (prefix, before), max, reach)
                .await
        })
    }

    fn live(&self, group: GroupId) -> BoxFuture<'_, Result<LiveRecords, Refused>> {
        Box::pin(async move {
            let here = self.confirmed_leader_replica(group).await?;
            Ok(here.replica.store().live())
        })
    }

    fn select<'a>(
        &'a self,
        group: GroupId,
        selector: Selector<'a>,
    ) -> BoxFuture<'a, Result<Selected, Refused>> {
        Box::pin(async move {
            let here = self.confirmed_leader_replica(group).await?;
            Ok(here.replica.store().select(selector))
        })
    }

    fn open_work(&self, group: GroupId) -> BoxFuture<'_, Result<Vec<Vec<u8>>, Refused>> {
        Box::pin(async move {
            let here = self.confirmed_leader_replica(group).await?;
            Ok(here.replica.store().open_work())
        })
    }

    fn event_page(
        &self,
        group: GroupId,
        after: Cursor,
        max: usize,
    ) -> BoxFuture<'_, Result<LoggedPage, Refused>> {
        Box::pin(async move {
            let here = self.local_replica(group)?;
            Ok(here.replica.store().events(after, max.min(EVENTS_RESPONSE_MAX)).await?)
        })
    }

    fn event_before(&self, group: GroupId, at: WallMs) -> Result<Cursor, Refused> {
        let here = self.local_replica(group)?;
        Ok(here.replica.store().event_before(at))
    }

    fn newest(&self, group: GroupId) -> Result<Cursor, Refused> {
        let here = self.local_replica(group)?;
        // Includes every event of the last command.
        Ok(Cursor { index: here.replica.store().applied_index(), n: u32::MAX })
    }

    fn applied_until(&self, group: GroupId) -> Result<(u64, WallMs), Refused> {
        let progress =
            self.local_replica(group)?.replica.store().lock().state.without_write_back().progress;
        Ok((progress.index.saturating_add(progress.offset), progress.at))
    }

    fn changes(&self, group: GroupId, after: u64) -> Result<RecentChanges, Refused> {
        Ok(self.local_replica(group)?.replica.store().lock().state.changes(after))
    }

    fn applied(&self) -> watch::Receiver<()> {
        self.0.deps.applied.subscribe()
    }

    fn applied_commands(&self) -> broadcast::Receiver<AppliedCommand> {
        self.0.deps.applied_commands.subscribe()
    }

    fn leadership(&self) -> watch::Receiver<Leadership> {
        self.0.leadership.subscribe()
    }

    fn leader(&self, group: GroupId) -> Option<NodeId> {
        self.probable_leader(group)
    }

    fn update_leader_hint(&self, group: GroupId, leader: Option<NodeId>) {
        self.set_leader_hint(group, leader);
    }
}
