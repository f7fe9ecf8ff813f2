//! Cars that a shared ride or a delivery could join. The owners of the cells rank them by straight
//! lines, and this node inserts the booking into the best ones with road times.

use super::Searcher;
use crate::env::Env;
use crate::supply::replicas::ReadPreference;
use domain::geo::{BLUR_MAX_M, SEARCH_RADIUS_MAX_M};
use domain::matching::dispatch::{Prospect, cost};
use domain::matching::insertion;
use domain::matching::insertion::Limits;
use domain::policy::Policy;
use domain::positions::index::best_first;
use futures_util::future::join_all;
use proto::record::positions::cell::{Sharing, SharingQuery};
use proto::record::rides::booking::Requirements;
use proto::record::rides::itinerary::SharingMode;
use proto::rpc::SearchSharing;
use proto::{NodeId, Point};

/// While an operator has this feature off, no rider joins another.
const SHARING_SWITCH: &str = "sharing";

/// What a search is for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum SearchPurpose {
    /// It reads exact positions at the owners of the cells.
    Booking,
    /// It reads blurred positions, from this node's copies if it has them.
    Quote,
}

impl Searcher {
    /// Returns the cars into whose itineraries a ride fits, with a pickup within `wait_max_ms`.
    pub(crate) async fn cars_to_share(
        &self,
        policy: &Policy,
        requirements: Requirements,
        pickup: Point,
        dropoff: Option<Point>,
        wait_max_ms: u64,
        purpose: SearchPurpose,
    ) -> Vec<Prospect> {
        let Env { clock, eta, off, .. } = &*self.env;
        let is_off =
            requirements.sharing == SharingMode::Riders && off.load().contains(SHARING_SWITCH);
        let Some(dropoff) =
            dropoff.filter(|_| requirements.sharing != SharingMode::Private && !is_off)
        else {
            return Vec::new();
        };
        let reach_m = cost::drives_m(policy, wait_max_ms);
        let radius_m = reach_m.min(SEARCH_RADIUS_MAX_M);
        let (prefer, blurred, margin_m) = match purpose {
            SearchPurpose::Booking => (ReadPreference::Owner, false, 0),
            SearchPurpose::Quote => (ReadPreference::Local, true, BLUR_MAX_M),
        };
        let query = SharingQuery {
            pickup,
            dropoff,
            radius_m,
            requirements,
            fresh_ms: policy.fresh_ms,
            blurred,
        };
        let sources = self
            .topology
            .placement()
            .sources_within(pickup, radius_m + margin_m, prefer)
            .into_iter();
        let requests = sources.map(|(node, ring_keys)| self.query_sharing(query, node, ring_keys));
        let mut cars: Vec<Sharing> = join_all(requests).await.into_iter().flatten().collect();
        if cars.is_empty() {
            return Vec::new();
        }
        best_first(&mut cars);
        let limits = Limits::of(policy, wait_max_ms);
        let eta = eta.of(requirements.city);
        let times = |places: &[Point], pairs: &[(usize, usize)]| eta.between(policy, places, pairs);
        let fits = insertion::cheapest_of_each(clock.wall(), pickup, dropoff, &cars, limits, times);
        cars.iter()
            .zip(fits)
            .filter_map(|(it, fit)| Some(Prospect::sharing(it.car, fit?).with_inaccuracy(policy)))
            .collect()
    }

    /// Queries a node for cars with room, or the other replicas if it does not respond in time.
    async fn query_sharing(
        &self,
        query: SharingQuery,
        node: NodeId,
        ring_keys: Vec<u64>,
    ) -> Vec<Sharing> {
        let search = |(node, ring_keys)| {
            self.peers
                .request_within(SearchSharing { node, query, ring_keys }, self.search_timeout_ms())
        };
        if let Ok(cars) = search((node, ring_keys.clone())).await {
            return cars;
        }
        let backups =
            self.topology.placement().fallback_replicas(node, &ring_keys).unwrap_or_default();
        join_all(backups.into_iter().map(search)).await.into_iter().flatten().flatten().collect()
    }

    /// Searches some of this node's cells for cars with room.
    pub(crate) fn search_sharing(&self, query: &SharingQuery, ring_keys: &[u64]) -> Vec<Sharing> {
        let clock = &self.env.clock;
        let cells = ring_keys.iter().filter_map(|key| self.cells.table.get(*key));
        let mut cars = cells.flat_map(|cell| cell.shareable_cars(query, clock.mono())).collect();
        best_first(&mut cars);
        cars
    }
}
