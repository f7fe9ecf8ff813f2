//! Kills a node that owns cells while positions arrive. Measures how long it takes until searches
//! through the other nodes find its cells again, and which pings were lost meanwhile.
//!
//! The cars stand still. So a place has recovered when a search finds all drivers who were there
//! before. A car may drive off while its phone changes to another node. Searches then return its
//! old position until that expires. So the cars stand still for longer than positions are fresh
//! before the drivers of each place are recorded.

use super::super::BenchError;
use super::super::connection::{Pacing, Phase};
use super::super::edge::{self, protocol_error};
use super::super::load::{FLUSH_BYTES, PingProtocol, PingResults, RunningLoad};
use super::super::progress::wait;
use super::super::series::latencies_ms;
use super::super::traffic::Area;
use super::super::verify::nearby_query;
use super::{IngestBench, Scenario};
use crate::random::SeededRng;
use crate::stats::Distribution;
use api::client::edge::EdgeClient;
use proto::edge::Near;
use proto::units::Clock;
use proto::{DriverId, MonoMs, NodeId, Point};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::task::JoinSet;

/// Number of searched places in cells of the killed node. Each has its own connection.
const PLACES: usize = 32;
/// Maximum number of random places that are tried. With seven nodes, one of seven is in a cell of this node.
const TRIES_MAX: usize = 2_000;
/// Radius of a search in metres, and the most drivers that it returns.
const RADIUS_M: u32 = 800;
const SEARCH_LIMIT: u16 = 200;
/// Pause between two searches of a place.
const SEARCH_INTERVAL: Duration = Duration::from_millis(20);
/// A place that has not recovered after this time counts as lost.
const RECOVERY_TIMEOUT_MS: u64 = 30_000;
/// How long the cars stand still before anything is recorded. Positions are fresh for ten seconds.
const PARKED_WARM_UP: Duration = Duration::from_secs(12);
/// Default number of pings a second.
const RATE: u32 = 100_000;

/// The results of a kill.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct KillReport {
    /// Pings sent a second.
    pub rate: u32,
    /// Interval between two pings of a driver, in milliseconds.
    pub ping_period_ms: f64,
    /// Number of places in the killed node's cells.
    pub places: usize,
    /// Time from the kill until a place had recovered: the median, in milliseconds.
    pub again_p50_ms: f64,
    /// The maximum of the same, in milliseconds.
    pub again_max_ms: f64,
    /// Places that did not recover within half a minute.
    pub never: usize,
    /// Lost pings. Later ones replaced them.
    pub lost: u64,
    /// The longest time until a frame of pings got a response, in milliseconds.
    pub longest_ack_ms: f64,
    /// The longest duration of a search, in milliseconds.
    pub longest_search_ms: f64,
}

impl KillReport {
    /// Returns the results as text.
    pub(super) fn line(&self) -> String {
        let Self { rate, ping_period_ms, places, again_p50_ms, again_max_ms, never, .. } = self;
        format!(
            "a node was killed under {rate} pings/s, each driver's every {ping_period_ms:.0} ms: \
             {places} places in its cells responded in full again after {again_p50_ms:.0} ms \
             (median), {again_max_ms:.0} ms (last), {never} never; {} pings lost, \
             the longest response to a frame took {:.0} ms, to a search {:.0} ms",
            self.lost, self.longest_ack_ms, self.longest_search_ms
        )
    }
}

/// A place in the killed node's cells.
struct ProbedPlace {
    client: EdgeClient,
    near: Near,
    before: BTreeSet<DriverId>,
}

impl ProbedPlace {
    async fn open(at: SocketAddr, center: Point) -> Result<Self, BenchError> {
        let mut client = EdgeClient::connect(at, None).await.map_err(protocol_error)?;
        let near = Near { fresh_ms: 0, ..nearby_query(center, RADIUS_M, SEARCH_LIMIT) };
        let found = client.near(&near).await.map_err(protocol_error)?;
        Ok(Self { client, near, before: found.drivers.iter().map(|one| one.driver).collect() })
    }

    /// Repeats the search until it returns all drivers. Returns the time since the kill, and the
    /// duration of the slowest search.
    async fn wait_until_recovered(
        mut self,
        clock: Arc<dyn Clock>,
        killed: MonoMs,
    ) -> Result<(Option<u64>, u64), BenchError> {
        let mut slowest_ms = 0;
        loop {
            let began = clock.mono();
            let found = self.client.near(&self.near).await.map_err(protocol_error)?;
            let now = clock.mono();
            slowest_ms = slowest_ms.max(now.since(began));
            let there: BTreeSet<DriverId> = found.drivers.iter().map(|one| one.driver).collect();
            if !found.partial && there.is_superset(&self.before) {
                return Ok((Some(now.since(killed)), slowest_ms));
            }
            if now.since(killed) > RECOVERY_TIMEOUT_MS {
                return Ok((None, slowest_ms));
            }
            tokio::time::sleep(SEARCH_INTERVAL).await;
        }
    }
}

impl IngestBench<'_> {
    /// Kills the last node under load, and restarts it.
    pub(super) async fn kill(&mut self, drivers: usize) -> Result<KillReport, BenchError> {
        let batch = usize::from(self.args.batch);
        let plan = Scenario { drivers, batch, skew_pct: 0 };
        let victim = usize::from(self.args.nodes) - 1;
        let edges = self.stage.edges()[..victim].to_vec();
        let rate = self.args.rate.unwrap_or(RATE);
        let phase = Phase::default();
        let mut protocols = Vec::new();
        for (car_group, number) in self.car_groups(plan).into_iter().zip(0usize..) {
            let (stream, _) = edge::open(edges[number % edges.len()]).await?;
            protocols.push((
                stream,
                PingProtocol::new(car_group.parked(), batch, Arc::clone(self.clock)),
            ));
        }
        let frames = (batch * protocols.len()).max(1) as f64;
        let window = usize::from(self.args.window);
        let pacing =
            Pacing { window, per_s: Some(f64::from(rate) / frames), flush_bytes: FLUSH_BYTES };
        let load = RunningLoad::load(protocols, &pacing, &phase, self.clock);
        let period_ms = drivers as f64 * 1_000.0 / f64::from(rate);
        let warm = Duration::from_secs_f64(2.0 * period_ms / 1_000.0).max(PARKED_WARM_UP);
        wait(warm, "killing a node under load: cars stand still").await;
        let places = self.choose_places(&edges, victim).await?;
        phase.count(self.clock.precise_us());
        let killed = self.clock.mono();
        self.stage.kill(victim);
        let mut again = JoinSet::new();
        for place in places {
            again.spawn(place.wait_until_recovered(Arc::clone(self.clock), killed));
        }
        let mut after_ms = Vec::new();
        let mut never = 0;
        let mut slowest_ms = 0;
        while let Some(came) = again.join_next().await {
            let came = came.map_err(protocol_error).flatten()?;
            slowest_ms = slowest_ms.max(came.1);
            match came.0 {
                Some(ms) => after_ms.push(ms as f64),
                None => never += 1,
            }
        }
        phase.end();
        let (protocols, samples) = load.wait_until_ended().await?;
        let mut results = PingResults::default();
        protocols.iter().for_each(|protocol| results.add(protocol.results));
        self.at = protocols.iter().map(|protocol| protocol.car_group.at()).max().unwrap_or(self.at);
        self.stage.restart(victim).await?;
        let places = after_ms.len() + never;
        let Distribution { p50, max, .. } = Distribution::of(after_ms);
        Ok(KillReport {
            rate,
            ping_period_ms: period_ms,
            places,
            again_p50_ms: p50,
            again_max_ms: max,
            never,
            lost: results.lost,
            longest_ack_ms: latencies_ms(&samples).max,
            longest_search_ms: slowest_ms as f64,
        })
    }

    /// Chooses places in cells of the node at a node index. Each gets a connection to another node.
    async fn choose_places(
        &self,
        edges: &[SocketAddr],
        node_index: usize,
    ) -> Result<Vec<ProbedPlace>, BenchError> {
        let mut rng = SeededRng::of(1, "places");
        let area = Area::city();
        let owner = NodeId(node_index as u64 + 1);
        let mut places = Vec::new();
        for _ in 0..TRIES_MAX {
            let (lat, lng) = area.random_point(&mut rng);
            let center = Point::from_e7(lat, lng).map_err(protocol_error)?;
            if self.stage.fetch_cell_owner(center).await? != Some(owner) {
                continue;
            }
            places.push(ProbedPlace::open(edges[places.len() % edges.len()], center).await?);
            if places.len() == PLACES {
                break;
            }
        }
        match places.is_empty() {
            true => {
                Err(BenchError::Protocol("found no cell of the node that is to be killed".into()))
            }
            false => Ok(places),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_report_shows_recovery_time_and_losses() {
        let killed =
            KillReport { again_max_ms: 1_900.0, never: 2, lost: 77, ..KillReport::default() };
        let line = killed.line();
        for part in ["1900 ms (last)", "2 never", "77 pings lost"] {
            assert!(line.contains(part), "{part} is not in {line}");
        }
    }
}
