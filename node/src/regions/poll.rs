//! Reads which cities an operator has moved in other regions. Only the leader of group 0 does it.

use super::neighbours::NoResponse;
use super::{AUTHOR, RegionService};
use crate::documents::regions::RegionTable;
use api::Regions;
use futures_util::future::join_all;
use proto::RegionId;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{MissedTickBehavior, interval, timeout};

/// The interval between two reads. So the idle region of a city stops within some seconds.
const EVERY: Duration = Duration::from_secs(5);

/// What another region said last.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Heard {
    /// It has the same regions file.
    Same,
    /// It has another regions file.
    Other,
    /// It did not respond.
    Nothing,
}

impl RegionService {
    /// Reads the other regions as long as the node runs.
    pub(crate) async fn follow_others(self: Arc<Self>) {
        let mut ticks = interval(EVERY);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            ticks.tick().await;
            if self.leads() {
                self.learn().await;
            }
        }
    }

    /// Reads the other regions, and waits so long for each of them. `None` for those that do not
    /// respond.
    pub(super) async fn read_others(
        &self,
        within: Duration,
    ) -> BTreeMap<RegionId, Option<Regions>> {
        let table = self.store.table();
        let reads = table.others(self.region).map(|(region, place)| async move {
            let response = timeout(within, self.neighbours.read(region, place)).await;
            let late = |_| Err(NoResponse::Silent(format!("not within {within:?}")));
            (region, response.unwrap_or_else(late))
        });
        let mut responses = BTreeMap::new();
        for (region, response) in join_all(reads).await {
            self.note(region, response.as_ref().map(|theirs| table.has_file_of(theirs)));
            responses.insert(region, response.ok());
        }
        responses
    }

    /// Reads the other regions, and takes over what is newer there.
    async fn learn(&self) {
        let responses = self.read_others(EVERY).await;
        let responses: Vec<Regions> = responses.into_values().flatten().collect();
        let mut newer = BTreeMap::new();
        let mut next = (*self.store.table()).clone();
        responses.iter().for_each(|theirs| newer.extend(next.learn(theirs)));
        if newer.is_empty() {
            return;
        }
        let why = "another region has moved a city";
        let change = self.store.change(AUTHOR, why, |table: &mut RegionTable| {
            responses.iter().for_each(|theirs| drop(table.learn(theirs)));
            Ok(())
        });
        match change.await {
            Ok(_) => {
                for (city, served) in newer {
                    let region = served.region;
                    tracing::info!(city, region, epoch = served.epoch, "a city has moved");
                }
            }
            Err(refusal) => tracing::warn!(%refusal, "a city has moved, storing it again soon"),
        }
    }

    /// Logs what a region says, if it differs from the last time.
    fn note(&self, region: RegionId, response: Result<bool, &NoResponse>) {
        let heard = match response {
            Ok(true) => Heard::Same,
            Ok(false) => Heard::Other,
            Err(_) => Heard::Nothing,
        };
        let mut all = self.heard.lock();
        if all.insert(region, heard) == Some(heard) {
            return;
        }
        match response {
            Ok(true) => tracing::info!(%region, "another region responds"),
            Ok(false) => tracing::warn!(%region, "another region has another regions file"),
            Err(error) => tracing::warn!(%region, %error, "another region does not respond"),
        }
    }
}
