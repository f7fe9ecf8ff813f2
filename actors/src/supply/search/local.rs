//! The receiving side of a search: reads the cells of this node.

use super::{Searcher, merge};
use domain::geo::{SEARCH_RADIUS_MAX_M, distance_m, straight_drive};
use domain::matching::dispatch::WIDEST_RADIUS_M;
use domain::positions::demand::Rivals;
use domain::positions::index::{BUSY_CARS_MAX, BusyCar, Hits, Query};
use proto::code::{Code, Refusal};
use proto::record::positions::cell::{Candidate, Competition, StatusFilter};
use proto::rpc::{Found, Search};
use std::collections::BTreeSet;

impl Searcher {
    /// Serves a search. The caller can't know that this node has just lost a cell in a panic, so
    /// this node adds the cars that another replica has there.
    pub(crate) async fn serve_search(&self, request: Search) -> Result<Found, Refusal> {
        let placement = self.topology.placement();
        let is_lost = |key: &u64| !request.copies && placement.lost_at(*key).is_some();
        let lost: Vec<u64> = request.ring_keys.iter().copied().filter(is_lost).collect();
        let Some(backups) =
            placement.fallback_replicas(self.env.node, &lost).filter(|it| !it.is_empty())
        else {
            return self.search_local(request);
        };
        let own = self.search_local(request.clone())?;
        let copies = Box::pin(self.query_backups(&request, backups)).await;
        Ok(merge(copies.into_iter().chain([Some(Ok(own))]), request.max).into())
    }

    /// Searches this node's cells within the circle, and those that the caller names. A demand is
    /// posted to every cell that the ring assigns to this node, even to one without any pings.
    /// Other waiting bookings are counted in the nearest of these cells. Its board contains every
    /// booking that searches this far. A far search also gets the cars of this node's other cells.
    fn search_local(&self, request: Search) -> Result<Found, Refusal> {
        let now = self.env.clock.mono();
        let Search {
            center,
            radius_m,
            requirements,
            seek,
            max,
            fresh_ms,
            ending_m,
            post,
            copies,
            ..
        } = request;
        let scope = request.scope;
        // Only the widest search of a booking or a quote decides that a rider must wait, and tells
        // why.
        let is_widest =
            radius_m >= WIDEST_RADIUS_M && (post.is_some() || seek == StatusFilter::FreeBlurred);
        let query = Query {
            center,
            radius_m,
            requirements,
            seek,
            fresh_ms,
            max,
            ending_m,
            with_busy: is_widest,
            scope,
        };
        let circle_m = post.map_or(radius_m, |demand| demand.radius_m).min(SEARCH_RADIUS_MAX_M);
        // Both nodes may have different rings for a moment, so the ring keys of either count.
        let mut ring_keys: BTreeSet<u64> = request.ring_keys.into_iter().collect();
        let mut owned = Vec::new();
        if copies {
            let placement = self.topology.placement();
            if !ring_keys.iter().all(|key| placement.is_warm_here(*key)) {
                return Err(Refusal::new(Code::NotOwner, "copies are missing or too new"));
            }
        } else {
            let near = self.peers.membership.view().keys_within(center, circle_m);
            let mine = near.into_iter().filter(|key| key.owner == self.env.node);
            owned.extend(mine.map(|key| key.ring_key));
            ring_keys.extend(&owned);
        }
        let cell_of = |ring_key: u64| match post {
            Some(_) if owned.contains(&ring_key) => self.cells.get_or_create(ring_key),
            Some(_) | None => self.cells.table.get(ring_key),
        };
        let mut competition = Competition::default();
        let board_radius_m = circle_m.min(WIDEST_RADIUS_M);
        if let Some(requirements) = requirements.filter(|_| post.is_some() || is_widest)
            && let Some(nearest) = owned.first().copied().and_then(cell_of)
        {
            competition.waiting = nearest.waiting_near(
                scope,
                center,
                board_radius_m,
                requirements,
                post.map(|it| it.booking),
                now,
            );
        }
        let rivals = requirements
            .filter(|_| is_widest)
            .map(|requirements| Rivals::around(center, board_radius_m, requirements.kind));
        let far = (radius_m > circle_m).then(|| self.search_far(query, &ring_keys, now));
        let near = ring_keys.into_iter().filter_map(cell_of).map(|cell| {
            let hits = cell.search(&query, post, now);
            (hits, rivals.as_ref().map_or(0, |it| cell.recent_rivals(scope, it, now)))
        });
        let mut all_busy = Vec::new();
        let found = near.chain(far.map(|hits| (hits, 0))).map(|(hits, recent)| {
            let Hits { candidates, ending, busy, dropped } = hits;
            all_busy.extend(busy);
            let competition = Competition { recent, ..competition };
            Some(Ok(Found { candidates, ending, busy: Vec::new(), dropped, competition }))
        });
        let found = merge(found, max).into();
        Ok(Found { busy: self.where_cars_come_free(&query, all_busy), ..found })
    }

    /// Returns the busy cars that come free while a rider still waits, each at the place where it
    /// does. The caller decides whether that place is near enough.
    ///
    /// A full list is only a sample of many cars, and is not worth any route. Those cars stay where
    /// they are, as does one whose rider has named no destination.
    fn where_cars_come_free(&self, query: &Query, mut cars: Vec<BusyCar>) -> Vec<Candidate> {
        if cars.len() >= BUSY_CARS_MAX {
            cars.sort_unstable_by_key(|it| (it.car.distance_m, it.car.driver));
            return cars.iter().take(BUSY_CARS_MAX).map(|it| it.car).collect();
        }
        let policy = self.env.policy.load();
        let eta = self.env.eta.of(query.requirements.map(|requirements| requirements.city));
        let at_stop = |BusyCar { car, stop, silent_ms }| {
            let Some(stop) = stop else { return Some(car) };
            let within_ms = u64::from(policy.rider_wait_ms) + silent_ms;
            let is_in_time = straight_drive(car.point, stop, policy.speed_cms, policy.detour_pct)
                .ms
                <= within_ms
                || eta.to_one(&policy, &[car], stop)[0] <= within_ms;
            let point = query.measured_point(stop);
            let distance_m = distance_m(query.center, point);
            is_in_time.then(|| Candidate { distance_m, ..car.moved_to(point) })
        };
        cars.into_iter().filter_map(at_stop).collect()
    }
}
