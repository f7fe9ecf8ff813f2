//! Reads which cities an operator has moved in other regions. Only the leader of group 0 does it.

use super::neighbours::RegionCallError;
use super::{RegionService, SYSTEM_AUTHOR};
use crate::documents::regions::RegionTable;
use api::Regions;
use futures_util::future::join_all;
use proto::RegionId;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{MissedTickBehavior, interval, timeout};

/// The interval between two reads. So the idle region of a city stops within some seconds.
const POLL_INTERVAL: Duration = Duration::from_secs(5);

/// The result of polling a remote region.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum PollResult {
    /// It has the same regions file.
    SameFile,
    /// It has another regions file.
    DifferentFile,
    /// It did not respond.
    NoResponse,
}

impl RegionService {
    /// Reads the other regions as long as the node runs.
    pub(crate) async fn poll_regions(self: Arc<Self>) {
        let mut ticks = interval(POLL_INTERVAL);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            ticks.tick().await;
            if self.leads_group_zero() {
                self.sync_moved_cities().await;
            }
        }
    }

    /// Reads the other regions, and waits so long for each of them. `None` for those that do not
    /// respond.
    pub(super) async fn read_regions(
        &self,
        within: Duration,
    ) -> BTreeMap<RegionId, Option<Regions>> {
        let table = self.store.table();
        let reads = table.others(self.region).map(|(region, place)| async move {
            let response = timeout(within, self.neighbours.read(region, place)).await;
            let late = |_| Err(RegionCallError::Unreachable(format!("not within {within:?}")));
            (region, response.unwrap_or_else(late))
        });
        let mut responses = BTreeMap::new();
        for (region, response) in join_all(reads).await {
            self.log_poll_result(
                region,
                response.as_ref().map(|theirs| table.has_same_file(theirs)),
            );
            responses.insert(region, response.ok());
        }
        responses
    }

    /// Reads the other regions, and takes over what is newer there.
    async fn sync_moved_cities(&self) {
        let responses = self.read_regions(POLL_INTERVAL).await;
        let responses: Vec<Regions> = responses.into_values().flatten().collect();
        let mut newer = BTreeMap::new();
        let mut next = (*self.store.table()).clone();
        responses.iter().for_each(|theirs| newer.extend(next.merge_moves(theirs)));
        if newer.is_empty() {
            return;
        }
        let why = "another region has moved a city";
        let change = self.store.change(SYSTEM_AUTHOR, why, |table: &mut RegionTable| {
            responses.iter().for_each(|theirs| drop(table.merge_moves(theirs)));
            Ok(())
        });
        match change.await {
            Ok(_) => {
                for (city, served) in newer {
                    let region = served.region;
                    tracing::info!(
                        city,
                        region,
                        epoch = served.epoch,
                        "city moved to a different region"
                    );
                }
            }
            Err(refusal) => {
                tracing::warn!(
                    error = %refusal,
                    "failed to store the new region of a city; will retry"
                )
            }
        }
    }

    /// Logs what a region says, if it differs from the last time.
    fn log_poll_result(&self, region: RegionId, response: Result<bool, &RegionCallError>) {
        let heard = match response {
            Ok(true) => PollResult::SameFile,
            Ok(false) => PollResult::DifferentFile,
            Err(_) => PollResult::NoResponse,
        };
        let mut all = self.last_poll.lock();
        if all.insert(region, heard) == Some(heard) {
            return;
        }
        match response {
            Ok(true) => tracing::info!(%region, "remote region is reachable"),
            Ok(false) => tracing::warn!(%region, "remote region has a different regions file"),
            Err(error) => tracing::warn!(
                %region, %error,
                "remote region is unreachable; will retry"
            ),
        }
    }
}
