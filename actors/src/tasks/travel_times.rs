//! Brings finished trips to the travel times of their city, and those to every node. Each node
//! sends its samples at every fifth minute, and reads all tables ten seconds later.

use crate::env::Env;
use crate::peers::Peers;
use crate::trip::samples::Samples;
use proto::Scope;
use proto::record::command::Command;
use proto::record::matching::travel_times::TravelTimesId;
use proto::rpc::{GetTravelTimes, Submit};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tracing::debug;

/// Interval between checks of the clock. A failed read is repeated after it.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// The time from one exchange to the next, in milliseconds.
const SYNC_INTERVAL_MS: u64 = 300_000;

/// How long after the samples the tables are read, in milliseconds.
const READ_DELAY_MS: u64 = 10_000;

pub(crate) struct TravelTimeSync {
    pub(crate) env: Arc<Env>,
    pub(crate) peers: Arc<Peers>,
    pub(crate) samples: Arc<Samples>,
}

impl TravelTimeSync {
    /// Sends samples and reads tables, until the runtime stops.
    pub(crate) async fn run(self: Arc<Self>) {
        let Env { eta, policy, clock, .. } = &*self.env;
        let mut sent_in = clock.wall().0 / SYNC_INTERVAL_MS;
        let mut read_in: BTreeMap<TravelTimesId, u64> = BTreeMap::new();
        loop {
            let now = clock.wall();
            if sent_in != now.0 / SYNC_INTERVAL_MS {
                sent_in = now.0 / SYNC_INTERVAL_MS;
                self.send_samples().await;
            }
            let round = now.0.saturating_sub(READ_DELAY_MS) / SYNC_INTERVAL_MS;
            let cities = policy.load().cities().ids(Scope::All);
            for id in cities.into_iter().map(|city| eta.id(city)) {
                if read_in.get(&id) != Some(&round)
                    && let Ok(table) = self.peers.request(GetTravelTimes { id }).await
                {
                    eta.set(id, table);
                    read_in.insert(id, round);
                }
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    /// Sends each city its samples. A failure is not repeated, because other trips tell the same.
    async fn send_samples(&self) {
        let unsent = self.samples.take();
        for (id, samples) in unsent.into_iter().filter(|(_, samples)| !samples.is_empty()) {
            let command = Box::new(Command::LearnTravelTimes { id, samples });
            let request = Submit { command, idempotency: None };
            if let Err(refusal) = self.peers.request(request).await {
                debug!(
                    city = id.city.0, error = %refusal,
                    "failed to store samples of travel times"
                );
            }
        }
    }
}
