//! The [`Ledger`] trait for the actors.

use super::Replicated;
use crate::contract::{
    BoxFuture, Committed, Cursor, Leadership, Ledger, LiveRecords, LoggedPage, Refused, Selected,
    Selector,
};
use crate::replicated::state::segment_files::SegmentError;
use crate::store::Pair;
use proto::machine::RecentChanges;
use proto::{GroupId, NodeId, WallMs};
use std::any::Any;
use tokio::sync::watch;

/// Events per reply, even if more are requested.
const EVENTS_RESPONSE_MAX: usize = 1_024;

/// Logs the error and returns `Unknown`, so that an unreadable value is not reported as absent.
pub(super) fn log_read_error(group: GroupId, error: &SegmentError) -> Refused {
    tracing::error!(%group, %error, "failed to read archived data");
    Refused::Unknown
}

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
            let value = here.replica.store().read(&key);
            value.map_err(|error| log_read_error(group, &error))
        })
    }

    fn read_stale(&self, group: GroupId, key: &[u8]) -> Result<Option<Vec<u8>>, Refused> {
        let here = self.local_replica(group)?;
        here.replica.store().read(key).map_err(|error| log_read_error(group, &error))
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
    ) -> BoxFuture<'_, Result<Vec<Pair>, Refused>> {
        Box::pin(async move {
            let here = self.confirmed_leader_replica(group).await?;
            let page = here.replica.store().scan_back(&prefix, before.as_deref(), max);
            page.map_err(|error| log_read_error(group, &error))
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
            let page = here.replica.store().events(after, max.min(EVENTS_RESPONSE_MAX)).await;
            page.map_err(|error| log_read_error(group, &error))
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
