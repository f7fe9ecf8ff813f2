//! Scatter-gather search for cars: one request goes to each node that owns cells in the circle, all
//! in parallel. Only responses within the deadline count. If an owner is slow, has failed or has
//! only just got its cells, their other replicas are queried too.

mod ending_rides;
mod local;
mod sharing;

pub(crate) use sharing::SearchPurpose;

use super::Cells;
use super::replicas::{ReadPreference, Topology};
use crate::env::Env;
use crate::infra::Infra;
use crate::peers::Peers;
use crate::stages::{DispatchPart, outcome};
use domain::geo::SEARCH_RADIUS_MAX_M;
use domain::matching::dispatch::Prospect;
use domain::matching::hedge::Hedge;
use domain::policy::Policy;
use domain::positions::index::{BUSY_CARS_MAX, ENDING_RIDES_MAX, Hits, Query};
use futures_util::future::{FusedFuture, join_all};
use futures_util::{FutureExt, future};
use membership::NearbyKey;
use parking_lot::Mutex;
use proto::code::Refusal;
use proto::record::CityId;
use proto::record::matching::explain::{DROPPED_MAX, Dropped};
use proto::record::positions::cell::{Candidate, Competition, Demand, Ending, StatusFilter};
use proto::record::rides::booking::Requirements;
use proto::rpc::{Found, Search};
use proto::{MonoMs, NodeId, Point, Scope};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::timeout;

/// How long a node may take to search its cells, excluding the network round trip, in milliseconds.
const SEARCH_WORK_MS: u32 = 20;
/// How long a booking's search waits for a cell's owner before it also asks the other replicas, in
/// microseconds. Only the owner knows the competing bookings, so its response is worth waiting for,
/// even if both nodes are busy and delay their messages to batch them.
const BOOKING_HEDGE_DELAY_US: u64 = 50_000;

/// Searches for cars in the cells of all nodes.
pub struct Searcher {
    env: Arc<Env>,
    peers: Arc<Peers>,
    cells: Arc<Cells>,
    pub(crate) topology: Arc<Topology>,
    round_trip_max_ms: u32,
    /// Decides when to send a hedged request to the other replicas.
    hedge: Mutex<Hedge>,
}

/// A query for drivers around a place.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct NearbyQuery {
    /// The centre of the circle.
    pub center: Point,
    pub radius_m: u32,
    /// What the drivers must be able to do. `None` returns all drivers.
    pub requirements: Option<Requirements>,
    /// Which drivers to return, by what they are doing.
    pub seek: StatusFilter,
    /// Maximum number of drivers.
    pub max: u16,
    /// Maximum age of a position, in milliseconds. `None` uses the value in the policy.
    pub fresh_ms: Option<u32>,
    /// Also returns drivers whose rides end in the circle within this many milliseconds. 0 returns
    /// none.
    pub within_ms: u32,
    /// Whether to return the drivers of one tenant, or of all.
    pub scope: Scope,
}

/// The merged results from all nodes that a search has queried.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct NearbyResult {
    /// The drivers, nearest first.
    pub candidates: Vec<Candidate>,
    /// Drivers whose rides end soon, shortest way to the pickup first. Only for a booking's search.
    pub ending: Vec<Ending>,
    /// Drivers whose rides end in the circle soon, each at the position where their ride ends.
    /// Empty if `within_ms` is 0.
    pub expected: Vec<Prospect>,
    /// A few nearby drivers who would fit if they were not busy. See [`Found::busy`].
    pub busy: Vec<Candidate>,
    /// True if a queried node failed or timed out, so there may be more drivers.
    pub partial: bool,
    /// Drivers whom the search considered and rejected. Only for a booking's search.
    pub dropped: Vec<Dropped>,
    /// The other bookings that compete for these drivers. Only for the search of a booking or a
    /// quote.
    pub competition: Competition,
}

impl From<NearbyResult> for Found {
    fn from(result: NearbyResult) -> Self {
        let NearbyResult { candidates, ending, busy, dropped, competition, .. } = result;
        Self { candidates, ending, busy, dropped, competition }
    }
}

/// A node, the ids of the cells that it was asked to search, and its response (`None` after a
/// timeout).
pub(crate) type OwnerResponse = (NodeId, Vec<u64>, Option<Result<Found, Refusal>>);

impl Searcher {
    pub(crate) fn new(infra: &Infra, cells: &Arc<Cells>, round_trip_max_ms: u32) -> Arc<Self> {
        Arc::new(Self {
            env: infra.env.clone(),
            peers: infra.peers.clone(),
            cells: cells.clone(),
            topology: cells.topology.clone(),
            round_trip_max_ms,
            hedge: Mutex::default(),
        })
    }

    /// Returns how long a search waits for a node: 200 ms by default. A healthy node responds
    /// within 1 ms, but an overloaded node may wait 100 ms for the CPU, and a missed response means
    /// a worse match. A search waits the full time only for a failed node that is still in the hash
    /// ring.
    fn search_timeout_ms(&self) -> u32 {
        self.round_trip_max_ms + SEARCH_WORK_MS
    }

    /// Returns the nearest drivers, for display to a client. Where this node has a replica of a
    /// cell, it reads that instead of asking the owner.
    pub async fn nearby(&self, wanted: NearbyQuery) -> NearbyResult {
        self.nearest(wanted, ReadPreference::Local).await
    }

    /// Returns the nearest drivers, for dispatch decisions. It asks the node that owns each cell,
    /// because a local replica may lag.
    pub(crate) async fn nearby_at_owners(&self, wanted: NearbyQuery) -> NearbyResult {
        self.nearest(wanted, ReadPreference::Owner).await
    }

    /// Searches the cells within a circle. Local cells come first, in order of distance, and the
    /// radius shrinks once enough drivers are found. The owners of the remote cells that are still
    /// in range are then queried in parallel.
    async fn nearest(&self, wanted: NearbyQuery, prefer: ReadPreference) -> NearbyResult {
        let NearbyQuery { center, radius_m, requirements, seek, max, fresh_ms, within_ms, scope } =
            wanted;
        let fresh_ms = fresh_ms.unwrap_or(self.env.policy.load().fresh_ms);
        let mut query = Query {
            center,
            radius_m,
            requirements,
            seek,
            fresh_ms,
            max,
            ending_m: 0,
            with_busy: false,
            scope,
        };
        let placement = self.topology.placement();
        let mut others: Vec<NearbyKey> = Vec::new();
        let now = self.env.clock.mono();
        let mut found: Vec<Candidate> = Vec::new();
        for key in placement.view.keys_within(center, radius_m + query.margin_m()) {
            let NearbyKey { ring_key, nearest_m, owner, .. } = key;
            if nearest_m > query.radius_m + query.margin_m() {
                break;
            }
            let needs_backup = placement.is_cold(self.env.node, ring_key)
                && placement.fallback_replicas(self.env.node, &[ring_key]).is_some();
            if needs_backup || placement.replica_to_read(owner, ring_key, prefer) != self.env.node {
                others.push(key);
                continue;
            }
            let Some(cell) = self.cells.table.get(ring_key) else { continue };
            let more = cell.search(&query, None, now).candidates;
            add_candidates(&mut found, more, &mut query);
        }
        let mut owners: BTreeMap<NodeId, Vec<u64>> = BTreeMap::new();
        for key in others.iter().filter(|key| key.nearest_m <= query.radius_m + query.margin_m()) {
            owners.entry(key.owner).or_default().push(key.ring_key);
        }
        let mut partial = false;
        let request = Search {
            node: self.env.node,
            center,
            radius_m: query.radius_m,
            requirements,
            seek,
            max,
            fresh_ms,
            ending_m: 0,
            post: None,
            ring_keys: Vec::new(),
            copies: false,
            scope,
        };
        for (.., response) in self.query_owners(request, owners).await {
            match response {
                Some(Ok(response)) => add_candidates(&mut found, response.candidates, &mut query),
                Some(Err(_)) | None => partial = true,
            }
        }
        if partial {
            self.env.counters.searches_partial.add(1);
        }
        let (expected, missed) = match within_ms {
            0 => (Vec::new(), false),
            _ => self.soon_free_drivers(wanted, within_ms, prefer).await,
        };
        NearbyResult {
            candidates: found,
            expected,
            partial: partial || missed,
            ..NearbyResult::default()
        }
    }

    /// Serves this node's part of a search beyond the normal maximum radius. Returns the nearest
    /// drivers in all cells that this node owns or fully replicates, and skips the cells in
    /// `searched`. Only cells in memory are visited, so empty land costs nothing.
    pub(crate) fn search_far(&self, query: Query, searched: &BTreeSet<u64>, now: MonoMs) -> Hits {
        let placement = self.topology.placement();
        let is_owned = |key| placement.view.cell_owner(key) == Some(self.env.node);
        let is_unsearched = |key| !searched.contains(&key);
        let mut query = Query { ending_m: 0, ..query };
        let mut found = Hits::default();
        for (nearest_m, cell) in self.cells.table.by_distance(query.center, is_unsearched) {
            if nearest_m > query.radius_m + query.margin_m() {
                break;
            }
            if is_owned(cell.ring_key) || placement.is_warm_here(cell.ring_key) {
                let hits = cell.search(&query, None, now);
                add_candidates(&mut found.candidates, hits.candidates, &mut query);
                found.busy.extend(hits.busy);
                query.with_busy &= found.busy.len() < BUSY_CARS_MAX;
            }
        }
        found
    }

    /// Turns drivers whose rides end soon into candidates for a booking. Estimates when each driver
    /// becomes free, and the driving time from that drop-off to `pickup`.
    pub(crate) fn ending_prospects(
        &self,
        policy: &Policy,
        city: Option<CityId>,
        ending: Vec<Ending>,
        pickup: Point,
    ) -> Vec<Prospect> {
        let eta = self.env.eta.of(city);
        let ends: Vec<Point> = ending.iter().map(|it| it.ends).collect();
        let prospect = |(it, eta_ms): (Ending, u64)| {
            let free_in_ms = eta.to_one(policy, &[it.car], it.ends)[0];
            let car = it.car.moved_to(it.ends);
            Prospect::ending(car, eta_ms, free_in_ms).with_inaccuracy(policy)
        };
        ending.into_iter().zip(eta.to_one(policy, &ends, pickup)).map(prospect).collect()
    }

    /// Asks each node in `owners` to search the cells listed for it, all in parallel.
    pub(crate) async fn query_owners(
        &self,
        request: Search,
        owners: BTreeMap<NodeId, Vec<u64>>,
    ) -> Vec<OwnerResponse> {
        let requests = owners.into_iter().map(|(node, ring_keys)| {
            let request = Search { node, ring_keys: ring_keys.clone(), ..request.clone() };
            async move {
                let began_us = self.env.stage_begins();
                let post = request.post;
                let response = self.query_owner(request).await;
                if let Some(Demand { booking, age_ms, .. }) = post {
                    let outcome = response.as_ref().map_or("NO_ANSWER", outcome);
                    self.env.stage_ended(
                        booking,
                        DispatchPart::Owner { age_ms, node },
                        began_us,
                        outcome,
                    );
                }
                (node, ring_keys, response)
            }
        });
        join_all(requests).await
    }

    /// Asks one node to search the cells that it owns. Returns `None` after a timeout. A node that
    /// has just taken over a cell may not know all cars there yet, so the results of that cell's
    /// other replicas are added.
    async fn query_owner(&self, request: Search) -> Option<Result<Found, Refusal>> {
        // A far search (beyond the normal maximum radius) needs no extra requests to replicas. It
        // already goes to all nodes, and each node includes the cells that it replicates.
        let is_far = request.radius_m > SEARCH_RADIUS_MAX_M || request.ring_keys.is_empty();
        if self.topology.replica_count <= 1 || is_far {
            return self.query_one(request).await;
        }
        let placement = self.topology.placement();
        let is_cold = |key: &u64| placement.is_cold(request.node, *key);
        let cold: Vec<u64> = request.ring_keys.iter().copied().filter(is_cold).collect();
        let backups = placement.fallback_replicas(request.node, &cold).unwrap_or_default();
        let (owner, copies) =
            future::join(self.query_hedged(&request), self.query_backups(&request, backups)).await;
        if copies.is_empty() || !matches!(owner, Some(Ok(_))) {
            return owner;
        }
        Some(Ok(merge(copies.into_iter().chain([owner]), request.max).into()))
    }

    /// Queries an owner, and sends a hedged request to the other replicas if the owner is unusually
    /// slow. The first response wins, and the other request is cancelled. But a request that
    /// registers a waiting booking with the owner always runs to its end.
    async fn query_hedged(&self, request: &Search) -> Option<Result<Found, Refusal>> {
        if request.node == self.env.node {
            return self.query_one(request.clone()).await;
        }
        let begun_us = self.env.clock.precise_us();
        let p95_us = self.hedge.lock().begin_request();
        let wait_us = if request.post.is_some() { BOOKING_HEDGE_DELAY_US } else { p95_us };
        let peers = Arc::clone(&self.peers);
        let to_owner = request.clone();
        let timeout_ms = self.search_timeout_ms();
        let mut owner =
            Box::pin(async move { query_node(&peers, to_owner, timeout_ms).await }.fuse());
        let first = tokio::time::timeout(Duration::from_micros(wait_us), &mut owner).await;
        let unhedged = match first {
            Ok(response) => Some(response),
            Err(_) if self.hedge.lock().try_spend_budget() => None,
            Err(_) => Some(owner.as_mut().await),
        };
        let response = match unhedged {
            Some(Some(Ok(found))) => Some(Ok(found)),
            // The owner has failed, so query the replicas instead, if `replace_owner` allows it. It
            // rations these queries when most of them fail too, which is a sign of overload.
            Some(refused) if !self.hedge.lock().replace_owner() => refused,
            Some(refused) => self.query_instead_of_owner(request).await.map(Ok).or(refused),
            None => {
                let copies = self.query_instead_of_owner(request);
                tokio::pin!(copies);
                tokio::select! {
                    biased;
                    Some(Ok(found)) = &mut owner => Some(Ok(found)),
                    Some(found) = &mut copies => Some(Ok(found)),
                    else => None,
                }
            }
        };
        if request.post.is_some() && !owner.is_terminated() {
            self.env.spawn("post demand", owner.map(drop));
        }
        self.hedge.lock().record_latency(self.env.clock.precise_us().saturating_sub(begun_us));
        response
    }

    /// Searches the other replicas of an owner's cells. Returns `None` if any of them does not
    /// respond.
    async fn query_instead_of_owner(&self, request: &Search) -> Option<Found> {
        let backups =
            self.topology.placement().fallback_replicas(request.node, &request.ring_keys)?;
        self.env.counters.searches_hedged.add(1);
        let found = merge(self.query_backups(request, backups).await, request.max);
        self.hedge.lock().replicas_responded(!found.partial);
        (!found.partial).then(|| {
            self.env.counters.hedges_won.add(1);
            found.into()
        })
    }

    /// Sends a search to the given replicas. The waiting booking is left out of the request,
    /// because only a cell's owner tracks waiting bookings.
    async fn query_backups(
        &self,
        request: &Search,
        backups: BTreeMap<NodeId, Vec<u64>>,
    ) -> Vec<Option<Result<Found, Refusal>>> {
        let requests = backups.into_iter().map(|(node, ring_keys)| {
            self.query_one(Search { node, post: None, ring_keys, copies: true, ..request.clone() })
        });
        join_all(requests).await
    }

    fn query_one(&self, request: Search) -> impl Future<Output = Option<Result<Found, Refusal>>> {
        query_node(&self.peers, request, self.search_timeout_ms())
    }

    pub(crate) fn merge_responses(
        &self,
        responses: impl IntoIterator<Item = Option<Result<Found, Refusal>>>,
        max: u16,
    ) -> NearbyResult {
        let nearby = merge(responses, max);
        if nearby.partial {
            self.env.counters.searches_partial.add(1);
        }
        nearby
    }
}

/// Returns a node's response, or `None` after the timeout.
async fn query_node(
    peers: &Peers,
    request: Search,
    timeout_ms: u32,
) -> Option<Result<Found, Refusal>> {
    let response = peers.request_within(request, timeout_ms);
    timeout(Duration::from_millis(timeout_ms.into()), response).await.ok()
}

/// Merges `more` into `found`. Once `query.max` drivers are found, shrinks the query's radius to
/// the farthest of them.
fn add_candidates(found: &mut Vec<Candidate>, more: Vec<Candidate>, query: &mut Query) {
    if !found.is_empty() {
        // A driver who has just moved between two cells may be listed in both. The newest position
        // wins.
        found.retain(|known| !more.iter().any(|other| supersedes(other, known)));
        let more =
            more.into_iter().filter(|other| found.iter().all(|known| known.driver != other.driver));
        let more: Vec<Candidate> = more.collect();
        found.extend(more);
        found.sort_unstable_by_key(|candidate| (candidate.distance_m, candidate.driver));
        found.truncate(query.max.into());
    } else {
        *found = more;
    }
    if let Some(worst) = found.last()
        && found.len() >= query.max.into()
    {
        query.radius_m = worst.distance_m;
    }
}

/// Returns true if `newer` is a later observation of the same driver.
fn supersedes(newer: &Candidate, older: &Candidate) -> bool {
    newer.driver == older.driver && (newer.at, newer.version) > (older.at, older.version)
}

/// Merges the search responses of several nodes. If two nodes return the same driver, the newest
/// position wins.
pub(crate) fn merge(
    responses: impl IntoIterator<Item = Option<Result<Found, Refusal>>>,
    max: u16,
) -> NearbyResult {
    let mut newest: BTreeMap<proto::DriverId, Candidate> = BTreeMap::new();
    let mut riding: BTreeMap<proto::DriverId, Ending> = BTreeMap::new();
    let mut busy = Vec::new();
    let mut partial = false;
    let mut dropped = Vec::new();
    let mut competition = Competition::default();
    for response in responses {
        let Some(Ok(found)) = response else {
            partial = true;
            continue;
        };
        competition = competition.merge(found.competition);
        busy.extend(found.busy);
        dropped.extend(found.dropped);
        for candidate in found.candidates {
            let known = newest.entry(candidate.driver).or_insert(candidate);
            if (known.at, known.version) < (candidate.at, candidate.version) {
                *known = candidate;
            }
        }
        for it in found.ending {
            let known = riding.entry(it.car.driver).or_insert(it);
            if supersedes(&it.car, &known.car) {
                *known = it;
            }
        }
    }
    // Drop a driver from `riding` if a newer observation shows that they are already free.
    riding.retain(|driver, it| newest.get(driver).is_none_or(|free| !supersedes(free, &it.car)));
    let mut ending: Vec<Ending> = riding.into_values().collect();
    ending.sort_by_key(|it| (it.way_m(), it.car.driver));
    ending.truncate(ENDING_RIDES_MAX);
    let mut candidates: Vec<Candidate> = newest.into_values().collect();
    candidates.sort_by_key(|candidate| (candidate.distance_m, candidate.driver));
    candidates.truncate(max.into());
    dropped.sort_by_key(|dropped: &Dropped| (dropped.distance_m, dropped.driver));
    dropped.dedup_by_key(|dropped| dropped.driver);
    dropped.truncate(DROPPED_MAX);
    busy.sort_by_key(|car: &Candidate| (car.distance_m, car.driver));
    busy.dedup_by_key(|car| car.driver);
    busy.truncate(BUSY_CARS_MAX);
    NearbyResult { candidates, ending, expected: Vec::new(), busy, partial, dropped, competition }
}
