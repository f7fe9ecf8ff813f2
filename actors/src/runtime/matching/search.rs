//! Searches over several owners: one message to each, in parallel. Only responses within the
//! deadline count.

pub(crate) mod ending_rides;
mod sharing;

use crate::geo::SEARCH_RADIUS_MAX_M;
use crate::matching::dispatch::Prospect;
use crate::matching::hedge::Hedge;
use crate::policy::Policy;
use crate::positions::index::{ENDING_MAX, Query};
use crate::runtime::stages::{Part, outcome};
use crate::runtime::{Runtime, RuntimeDeps};
use futures_util::future::join_all;
use membership::KeyNear;
use parking_lot::Mutex;
use proto::code::Refusal;
use proto::record::CityId;
use proto::record::matching::explain::{DROPPED_MAX, Dropped};
use proto::record::positions::cell::{Candidate, Crowd, Demand, Ending, Seek};
use proto::record::rides::booking::Need;
use proto::rpc::{Found, Search};
use proto::{MonoMs, NodeId, Point, Scope};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tokio::time::timeout;

/// Timeout for the response of an owner, in milliseconds. A healthy one responds in under one. An
/// overloaded one may wait a tenth of a second for a core, and a lost response means a worse match
/// and wasted work. Only an owner that has failed and is still in the ring takes all of it.
const SEARCH_MS: u32 = 200;

/// What searches over several owners share.
#[derive(Default)]
pub(crate) struct Searches {
    /// Decides when a search is also sent to the nodes with copies.
    hedge: Mutex<Hedge>,
}

/// A query for drivers around a place.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct NearbyQuery {
    /// The centre of the circle.
    pub center: Point,
    /// The radius in metres.
    pub radius_m: u32,
    /// What the drivers must be able to do. `None` returns all drivers.
    pub need: Option<Need>,
    /// Which drivers to return, by what they are doing.
    pub seek: Seek,
    /// Maximum number of drivers.
    pub max: u16,
    /// Maximum age of a position, in milliseconds. `None` uses the value in the policy.
    pub fresh_ms: Option<u32>,
    /// Also returns drivers whose rides end in the circle within this many milliseconds. 0 returns
    /// none.
    pub within_ms: u32,
    /// Whose drivers to return.
    pub scope: Scope,
}

/// The results of all owners together.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NearbyResult {
    /// The drivers, nearest first.
    pub candidates: Vec<Candidate>,
    /// Drivers whose rides end soon, shortest way to the pickup first. Only for a booking's search.
    pub ending: Vec<Ending>,
    /// Drivers whose rides end in the circle soon, as they will be then. Only if `within_ms` is not
    /// 0.
    pub expected: Vec<Prospect>,
    /// Number of other bookings that wait there, from the owner that counted the most.
    pub waiting: u32,
    /// True if an owner did not respond in time, so there may be more drivers.
    pub partial: bool,
    /// Drivers whom the owners checked and left out. Only for a booking's search.
    pub dropped: Vec<Dropped>,
    /// The other bookings in the searched cells. Only for a booking's search.
    pub crowd: Crowd,
}

/// An owner, the ring keys that it was queried for, and its response if it came in time.
pub(crate) type OwnerResponse = (NodeId, Vec<u64>, Option<Result<Found, Refusal>>);

impl Runtime {
    /// Returns the nearest drivers, over all owners of the cells within the circle. This node's own
    /// cells come first, nearest first, and only as many as can improve the result. Then the other
    /// owners that still can are queried, all in parallel.
    pub async fn nearby(&self, wanted: NearbyQuery) -> NearbyResult {
        let deps = self.deps();
        let NearbyQuery { center, radius_m, need, seek, max, fresh_ms, within_ms, scope } = wanted;
        let fresh_ms = fresh_ms.unwrap_or(deps.policy.load().fresh_ms);
        let mut query = Query { center, radius_m, need, seek, fresh_ms, max, ending_m: 0, scope };
        let near = deps.membership.view().keys_within(center, radius_m);
        let (mine, others): (Vec<KeyNear>, _) =
            near.into_iter().partition(|key| key.owner == deps.node);
        let now = deps.clock.mono();
        let mut found: Vec<Candidate> = Vec::new();
        for KeyNear { ring_key, nearest_m, .. } in mine {
            if nearest_m > query.radius_m {
                break;
            }
            let Some(cell) = self.0.cells.find(ring_key) else { continue };
            let more = cell.search(&query, None, now).candidates;
            join(&mut found, more, &mut query);
        }
        let mut owners: BTreeMap<NodeId, Vec<u64>> = BTreeMap::new();
        for key in others.iter().filter(|key| key.nearest_m <= query.radius_m) {
            owners.entry(key.owner).or_default().push(key.ring_key);
        }
        let mut partial = false;
        let request = Search {
            node: deps.node,
            center,
            radius_m: query.radius_m,
            need,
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
                Some(Ok(response)) => join(&mut found, response.candidates, &mut query),
                Some(Err(_)) | None => partial = true,
            }
        }
        if partial {
            self.0.counters.searches_partial.add(1);
        }
        let (expected, missed) = match within_ms {
            0 => (Vec::new(), false),
            _ => self.expected(wanted, within_ms).await,
        };
        let ending = Vec::new();
        let dropped = Vec::new();
        let partial = partial || missed;
        let crowd = Crowd::default();
        NearbyResult { candidates: found, ending, expected, waiting: 0, partial, dropped, crowd }
    }

    /// Returns the nearest drivers in the cells that this node owns, apart from those `searched` already. It visits
    /// only cells that exist, so empty land costs nothing.
    pub(crate) fn search_far(
        &self,
        query: Query,
        searched: &BTreeSet<u64>,
        now: MonoMs,
    ) -> Vec<Candidate> {
        let view = self.deps().membership.view();
        let is_left = |key| !searched.contains(&key) && view.cell_owner(key) == Some(view.me());
        let mut query = Query { ending_m: 0, ..query };
        let mut found = Vec::new();
        for (nearest_m, cell) in self.0.cells.by_distance(query.center, is_left) {
            if nearest_m > query.radius_m {
                break;
            }
            join(&mut found, cell.search(&query, None, now).candidates, &mut query);
        }
        found
    }

    /// Returns drivers whose rides end soon, with the estimated driving time until then.
    pub(crate) fn riding(
        &self,
        policy: &Policy,
        city: Option<CityId>,
        ending: Vec<Ending>,
        pickup: Point,
    ) -> Vec<Prospect> {
        let RuntimeDeps { eta, clock, .. } = self.deps();
        let (eta, now) = (eta.of(city), clock.wall());
        let ends: Vec<Point> = ending.iter().map(|it| it.ends).collect();
        let prospect = |(it, eta_ms): (Ending, u64)| {
            // At least one millisecond, because the driver is not free yet.
            let free_in_ms = eta.to_one(policy, &[it.car.point], it.ends)[0].max(1);
            let car = Candidate { point: it.ends, ..it.car };
            Prospect { free_in_ms, ..Prospect::free(car, eta_ms, now) }
        };
        ending.into_iter().zip(eta.to_one(policy, &ends, pickup)).map(prospect).collect()
    }

    /// Queries each owner for its ring keys, all in parallel.
    pub(crate) async fn query_owners(
        &self,
        request: Search,
        owners: BTreeMap<NodeId, Vec<u64>>,
    ) -> Vec<OwnerResponse> {
        let requests = owners.into_iter().map(|(node, ring_keys)| {
            let request = Search { node, ring_keys: ring_keys.clone(), ..request.clone() };
            async move {
                let began_us = self.stage_begins();
                let post = request.post;
                let response = self.query_owner(request).await;
                if let Some(Demand { booking, age_ms, .. }) = post {
                    let outcome = response.as_ref().map_or("NO_ANSWER", outcome);
                    self.stage_ended(booking, Part::Owner { age_ms, node }, began_us, outcome);
                }
                (node, ring_keys, response)
            }
        });
        join_all(requests).await
    }

    /// Returns one owner's response, if it comes in time. If the cells have copies and the owner is
    /// slower than nearly all are, the nodes with copies are queried too. The first response
    /// counts, and the other request is cancelled.
    async fn query_owner(&self, request: Search) -> Option<Result<Found, Refusal>> {
        let deps = self.deps();
        // A far search does not name its cells, so their copies cannot stand in.
        let is_far = request.radius_m > SEARCH_RADIUS_MAX_M || request.ring_keys.is_empty();
        if deps.cell_replicas <= 1 || is_far || request.node == deps.node {
            return self.query_one(request).await;
        }
        let begun_us = deps.clock.precise_us();
        let wait_us = self.0.searches.hedge.lock().requested();
        let owner = self.query_one(request.clone());
        tokio::pin!(owner);
        let first = tokio::time::timeout(Duration::from_micros(wait_us), &mut owner).await;
        let alone = match first {
            Ok(response) => Some(response),
            Err(_) if self.0.searches.hedge.lock().spend() => None,
            Err(_) => Some(owner.as_mut().await),
        };
        let response = match alone {
            Some(Some(Ok(found))) => Some(Ok(found)),
            // The nodes with copies replace an owner that failed, as long as most of them respond.
            // If they fail too, the cluster is overloaded, and the budget for slow owners applies.
            Some(refused) if !self.0.searches.hedge.lock().replace_owner() => refused,
            Some(refused) => self.query_copies(&request).await.map(Ok).or(refused),
            None => {
                let copies = self.query_copies(&request);
                tokio::pin!(copies);
                tokio::select! {
                    Some(Ok(found)) = &mut owner => Some(Ok(found)),
                    Some(found) = &mut copies => Some(Ok(found)),
                    else => None,
                }
            }
        };
        self.0.searches.hedge.lock().responded(deps.clock.precise_us().saturating_sub(begun_us));
        response
    }

    /// Returns what the nodes with copies of an owner's cells find, or `None` if one of them does
    /// not respond.
    async fn query_copies(&self, request: &Search) -> Option<Found> {
        self.0.counters.searches_hedged.add(1);
        let deps = self.deps();
        let view = deps.membership.view();
        let mut by_node: BTreeMap<NodeId, Vec<u64>> = BTreeMap::new();
        for ring_key in &request.ring_keys {
            let owners = view.cell_owners(*ring_key, deps.cell_replicas);
            by_node
                .entry(owners.into_iter().find(|node| *node != request.node)?)
                .or_default()
                .push(*ring_key);
        }
        // The demand is not posted, because the board of a copy wakes no booking.
        let requests = by_node.into_iter().map(|(node, ring_keys)| {
            self.query_one(Search { node, post: None, ring_keys, copies: true, ..request.clone() })
        });
        let responses = join_all(requests).await;
        let NearbyResult { candidates, ending, waiting, partial, dropped, crowd, .. } =
            merge(responses, request.max);
        self.0.searches.hedge.lock().replicas_responded(!partial);
        (!partial).then(|| {
            self.0.counters.hedges_won.add(1);
            Found { candidates, ending, waiting, dropped, crowd }
        })
    }

    async fn query_one(&self, request: Search) -> Option<Result<Found, Refusal>> {
        let response = self.deps().router.request(request, self.background().within_ms(SEARCH_MS));
        timeout(Duration::from_millis(SEARCH_MS.into()), response).await.ok()
    }

    pub(crate) fn merged(
        &self,
        responses: impl IntoIterator<Item = Option<Result<Found, Refusal>>>,
        max: u16,
    ) -> NearbyResult {
        let nearby = merge(responses, max);
        if nearby.partial {
            self.0.counters.searches_partial.add(1);
        }
        nearby
    }
}

/// Adds a response to the drivers found. Once there are enough, the search ends at the farthest of
/// them.
fn join(found: &mut Vec<Candidate>, more: Vec<Candidate>, query: &mut Query) {
    if !found.is_empty() {
        // A driver who moves from one ring key to another may be in both. The newest ping counts.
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

/// Merges the owners' responses. If two owners return the same driver, the newest ping counts.
pub(crate) fn merge(
    responses: impl IntoIterator<Item = Option<Result<Found, Refusal>>>,
    max: u16,
) -> NearbyResult {
    let mut newest: BTreeMap<proto::DriverId, Candidate> = BTreeMap::new();
    let mut riding: BTreeMap<proto::DriverId, Ending> = BTreeMap::new();
    let mut waiting = 0;
    let mut partial = false;
    let mut dropped = Vec::new();
    let mut crowd = Crowd::default();
    for response in responses {
        let Some(Ok(found)) = response else {
            partial = true;
            continue;
        };
        waiting = waiting.max(found.waiting);
        crowd = crowd.plus(found.crowd);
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
    // A driver who is free by now has no ride that will end.
    riding.retain(|driver, it| newest.get(driver).is_none_or(|free| !supersedes(free, &it.car)));
    let mut ending: Vec<Ending> = riding.into_values().collect();
    ending.sort_by_key(|it| (it.way_m(), it.car.driver));
    ending.truncate(ENDING_MAX);
    let mut candidates: Vec<Candidate> = newest.into_values().collect();
    candidates.sort_by_key(|candidate| (candidate.distance_m, candidate.driver));
    candidates.truncate(max.into());
    dropped.sort_by_key(|dropped: &Dropped| (dropped.distance_m, dropped.driver));
    dropped.truncate(DROPPED_MAX);
    NearbyResult { candidates, ending, expected: Vec::new(), waiting, partial, dropped, crowd }
}
