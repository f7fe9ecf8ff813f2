//! The receiving side of a search: reads the cells of this node.

use super::{Searcher, merge};
use domain::geo::SEARCH_RADIUS_MAX_M;
use domain::matching::dispatch::WIDEST_RADIUS_M;
use domain::positions::index::{Hits, Query};
use proto::code::{Code, Refusal};
use proto::record::positions::cell::{Competition, StatusFilter};
use proto::rpc::{Found, Search};
use std::collections::BTreeSet;

impl Searcher {
    /// Serves a search. The caller can't know that this node has just lost a cell in a panic, so this
    /// node adds the cars that another replica has there.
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
    /// posted to every cell that the ring assigns to this node, even to one without any pings. Other
    /// waiting bookings are counted in the nearest of these cells. Its board contains every booking
    /// that searches this far. A far search also gets the cars of this node's other cells.
    fn search_local(&self, request: Search) -> Result<Found, Refusal> {
        let now = self.env.clock.mono();
        let Search { center, radius_m, need, seek, max, fresh_ms, ending_m, post, copies, .. } =
            request;
        let scope = request.scope;
        // Only the widest search of a booking or a quote decides that a rider must wait, and tells why.
        let is_widest =
            radius_m >= WIDEST_RADIUS_M && (post.is_some() || seek == StatusFilter::FreeBlurred);
        let query = Query {
            center,
            radius_m,
            need,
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
        let circle = (center, circle_m.min(WIDEST_RADIUS_M));
        if (post.is_some() || is_widest)
            && let Some(nearest) = owned.first().copied().and_then(cell_of)
        {
            competition.waiting =
                nearest.waiting_near(scope, circle, post.map(|it| it.booking), now);
        }
        let far = (radius_m > circle_m).then(|| self.search_far(query, &ring_keys, now));
        let found = ring_keys.into_iter().filter_map(|ring_key| {
            let cell = cell_of(ring_key)?;
            let Hits { candidates, ending, busy, dropped } = cell.search(&query, post, now);
            let recent = if is_widest { cell.recent_near(scope, circle, now) } else { 0 };
            let competition = Competition { recent, ..competition };
            Some(Found { candidates, ending, busy, dropped, competition })
        });
        Ok(merge(found.chain(far).map(|found| Some(Ok(found))), max).into())
    }
}
