//! Checks at every node, during the whole run, whether positions are accepted and found. Each node
//! index has its own driver, whose position is sent to and searched at the node at this node index.
//! Locations are served on both sides of every cut, so no node may refuse for long, whichever nodes
//! it cannot reach.

use api::Fix;
use api::client::{NearbyQuery, RetryPolicy};
use parking_lot::Mutex;
use proto::units::{Clock, MonoMs};
use proto::{DriverId, Point};
use serde::Serialize;
use sim_harness::clients::addresses::{NodeAddresses, OneAddress};
use sim_harness::clients::client::{Client, build_client};
use sim_harness::clients::context::WorkloadError;
use sim_harness::clients::register::{sedan, send_expecting_success};
use sim_harness::random::SeededRng;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

/// Interval of the checks of each node index.
const PROBE_INTERVAL: Duration = Duration::from_millis(500);
/// The limits of each request. There are no retries, because failures are what is measured.
const NO_RETRY: RetryPolicy =
    RetryPolicy { tries: 1, timeout_ms: 1_000, attempt_timeout_ms: 1_000 };
/// Radius of the search around a driver, and the number of cars listed. There are fewer cars than
/// this.
const RADIUS_M: u32 = 300;
const SEARCH_LIMIT: u16 = 200;
/// The positions of the drivers of the node indexes, in a row beyond the edge of the town. They are
/// far enough apart to be in different cells.
const FIRST_POSITION: (f64, f64) = (13.06, 77.59);
const SPACING_DEGREES: f64 = 0.05;

/// The result of one check of one node index.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
pub struct Probe {
    /// When it began, in milliseconds of the run.
    pub at_ms: u64,
    pub node_index: usize,
    /// Whether the position was accepted.
    pub wrote: bool,
    /// Whether the search got a response.
    pub read: bool,
    /// Whether the response contained the driver.
    pub found: bool,
}

/// Checks every node index whose node is up.
#[derive(Debug)]
pub(super) struct LocationProber {
    node_indexes: Vec<(api::client::Client, DriverId, Point)>,
    clock: Arc<dyn Clock>,
    began: MonoMs,
    // Two a second for each node index: an hour with five nodes has 36,000 of 24 bytes.
    looks: Mutex<Vec<Probe>>,
    /// For each node index, counts the changes between up and down. Odd while its node is down.
    away: Vec<AtomicU64>,
}

impl LocationProber {
    /// Registers a driver for each node index.
    pub(super) async fn register(
        client: &Client,
        addresses: &NodeAddresses,
        clock: Arc<dyn Clock>,
        began: MonoMs,
        seed: u64,
    ) -> Result<Self, WorkloadError> {
        let mut node_indexes = Vec::new();
        for node_index in 0..addresses.node_count() {
            let name = format!("locator {node_index}");
            let mut rng = SeededRng::of(seed, &name);
            let call = client.api.register_driver(&sedan(&name));
            let driver = send_expecting_success(client, call, &mut rng).await?.driver_id;
            let _on_duty =
                send_expecting_success(client, client.api.go_online(driver), &mut rng).await?;
            let api = build_client(
                OneAddress(addresses.clone(), node_index),
                NO_RETRY,
                Arc::clone(&clock),
            )?;
            let lng = FIRST_POSITION.1 + SPACING_DEGREES * node_index as f64;
            let Ok(at) = Point::from_degrees(FIRST_POSITION.0, lng) else { continue };
            node_indexes.push((api, driver, at));
        }
        let away = node_indexes.iter().map(|_| AtomicU64::new(0)).collect();
        Ok(Self { node_indexes, clock, began, looks: Mutex::default(), away })
    }

    /// Sets whether a node is down, and so cannot be checked.
    pub(super) fn set_down(&self, node_index: usize, away: bool) {
        let quorum_epoch = self.away[node_index].load(Ordering::Relaxed);
        if (quorum_epoch % 2 == 1) != away {
            self.away[node_index].store(quorum_epoch + 1, Ordering::Relaxed);
        }
    }

    /// Returns all results so far. Those of one node index are in order.
    pub(super) fn probe_results(&self) -> Vec<Probe> {
        self.looks.lock().clone()
    }

    /// Checks all node indexes without end.
    pub(super) async fn watch(&self) -> ! {
        let all = (0..self.node_indexes.len()).map(|node_index| self.watch_one(node_index));
        futures_util::future::select_all(all.map(Box::pin)).await.0
    }

    async fn watch_one(&self, node_index: usize) -> ! {
        let (api, driver, at) = &self.node_indexes[node_index];
        loop {
            tokio::time::sleep(PROBE_INTERVAL).await;
            let quorum_epoch = self.away[node_index].load(Ordering::Relaxed);
            if quorum_epoch % 2 == 1 {
                continue;
            }
            let at_ms = self.clock.mono().since(self.began);
            let fix = Fix::at(*at, self.clock.wall());
            let wrote = api.ping(*driver, fix).await.is_ok_and(|counts| counts.applied > 0);
            let around = NearbyQuery {
                radius_m: Some(RADIUS_M),
                limit: Some(SEARCH_LIMIT),
                ..NearbyQuery::point(*at)
            };
            let nearby = api.nearby(&around).await;
            let read = nearby.is_ok();
            let found =
                nearby.is_ok_and(|near| near.drivers.iter().any(|d| d.driver_id == *driver));
            // If the node went down during the check, the result means nothing.
            if self.away[node_index].load(Ordering::Relaxed) == quorum_epoch {
                let look = Probe { at_ms, node_index, wrote, read, found };
                self.looks.lock().push(look);
            }
        }
    }
}

/// How locations were served over several checks.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize)]
pub struct LocationStats {
    /// Number of checks.
    pub looks: usize,
    /// Positions accepted.
    pub wrote: usize,
    /// Searches that got a response.
    pub read: usize,
    /// Searches that contained the driver.
    pub found: usize,
}

impl LocationStats {
    /// Sums up these results.
    pub(super) fn of<'a>(looks: impl Iterator<Item = &'a Probe>) -> Self {
        looks.fold(Self::default(), |sum, look| Self {
            looks: sum.looks + 1,
            wrote: sum.wrote + usize::from(look.wrote),
            read: sum.read + usize::from(look.read),
            found: sum.found + usize::from(look.found),
        })
    }
}
