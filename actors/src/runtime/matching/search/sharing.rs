//! Cars that a shared ride or a delivery could join. The owners of the cells rank them by straight lines,
//! and this node inserts the booking into the best ones with road times.

use super::SEARCH_MS;
use crate::geo::SEARCH_RADIUS_MAX_M;
use crate::matching::dispatch::{Prospect, cost};
use crate::matching::insertion::{self, Limits};
use crate::policy::Policy;
use crate::positions::index::best_first;
use crate::runtime::{Runtime, RuntimeDeps};
use futures_util::future::join_all;
use proto::Point;
use proto::record::positions::cell::{Sharing, SharingQuery};
use proto::record::rides::booking::Need;
use proto::record::rides::itinerary::Company;
use proto::rpc::SearchSharing;

/// While an operator has this feature off, no rider joins another.
const SWITCH: &str = "sharing";

impl Runtime {
    /// Returns the cars into whose itineraries a ride fits, with a pickup within `wait_max_ms`. An owner
    /// that does not respond in time adds none.
    pub(crate) async fn cars_to_share(
        &self,
        policy: &Policy,
        need: Need,
        (pickup, dropoff): (Point, Point),
        wait_max_ms: u64,
    ) -> Vec<Prospect> {
        let RuntimeDeps { clock, eta, membership, off, router, .. } = self.deps();
        let is_off = need.company == Company::Riders && off.load().contains(SWITCH);
        if need.company == Company::Alone || is_off {
            return Vec::new();
        }
        let reach_m = cost::drives_m(policy, wait_max_ms.try_into().unwrap_or(u32::MAX));
        let radius_m = reach_m.min(SEARCH_RADIUS_MAX_M);
        let query = SharingQuery { pickup, dropoff, radius_m, need, fresh_ms: policy.fresh_ms };
        let owners = membership.view().owners_within(pickup, radius_m).into_keys();
        let search = |node| {
            router.request(SearchSharing { node, query }, self.background().within_ms(SEARCH_MS))
        };
        let responses = join_all(owners.map(search)).await;
        let mut cars: Vec<Sharing> = responses.into_iter().flatten().flatten().collect();
        if cars.is_empty() {
            return Vec::new();
        }
        best_first(&mut cars);
        let limits = Limits::of(policy, wait_max_ms);
        let eta = eta.of(need.city);
        let times = |places: &[Point], pairs: &[(usize, usize)]| eta.between(policy, places, pairs);
        let fits =
            insertion::cheapest_of_each(clock.wall(), (pickup, dropoff), &cars, limits, times);
        cars.iter()
            .zip(fits)
            .filter_map(|(it, fit)| Some(Prospect::sharing(it.car, fit?)))
            .collect()
    }

    /// Searches this node's cells for cars with room.
    pub(crate) fn search_sharing(&self, query: &SharingQuery) -> Vec<Sharing> {
        let RuntimeDeps { clock, membership, node, .. } = self.deps();
        let near = membership.view().keys_within(query.pickup, query.radius_m);
        let mine = near.into_iter().filter(|key| key.owner == *node);
        let cells = mine.filter_map(|key| self.0.cells.find(key.ring_key));
        let mut cars = cells.flat_map(|cell| cell.sharing(query, clock.mono())).collect();
        best_first(&mut cars);
        cars
    }
}
