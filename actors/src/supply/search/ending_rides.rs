//! Drivers who are expected at a place: they have a rider on board, and their rides end there soon.
//! Place and time are estimates from their last positions, and none of it is stored.

use super::{NearbyQuery, Searcher};
use crate::supply::replicas::ReadPreference;
use domain::geo::SEARCH_RADIUS_MAX_M;
use domain::matching::dispatch::{Prospect, cost};
use proto::record::positions::cell::StatusFilter;
use proto::rpc::Search;

/// Maximum number of free drivers that each owner returns. They are not used here. A search ends
/// once it has as many as requested, so with a low limit it would end before it reaches the drivers
/// with riders.
const FREE_CARS_MAX: u16 = 200;

impl Searcher {
    /// Returns the drivers whose rides end within `wanted`'s circle and the next `within_ms`,
    /// shortest way to its centre first. There are at most
    /// [`domain::positions::index::ENDING_RIDES_MAX`]. Also returns true if an owner did not
    /// respond.
    pub(crate) async fn soon_free_drivers(
        &self,
        wanted: NearbyQuery,
        within_ms: u32,
        prefer: ReadPreference,
    ) -> (Vec<Prospect>, bool) {
        let policy = self.env.policy.load_full();
        let NearbyQuery { center, radius_m, requirements, fresh_ms, scope, .. } = wanted;
        // The drivers may still be outside the circle, by as far as they drive in that time.
        let ending_m = cost::drives_m(&policy, within_ms.into());
        let widened_m = radius_m.saturating_add(ending_m).min(SEARCH_RADIUS_MAX_M);
        let request = Search {
            node: self.env.node,
            center,
            radius_m: widened_m,
            requirements,
            seek: StatusFilter::Free,
            max: FREE_CARS_MAX,
            fresh_ms: fresh_ms.unwrap_or(policy.fresh_ms),
            ending_m,
            post: None,
            ring_keys: Vec::new(),
            copies: false,
            scope,
        };
        let owners = self.topology.placement().sources_within(center, widened_m, prefer);
        let responses = self.query_owners(request, owners).await;
        let found = self
            .merge_responses(responses.into_iter().map(|(.., response)| response), FREE_CARS_MAX);
        let mut soon = self.ending_prospects(
            &policy,
            requirements.map(|requirements| requirements.city),
            found.ending,
            center,
        );
        soon.retain(|it| it.free_in_ms <= within_ms.into() && it.candidate.distance_m <= radius_m);
        (soon, found.partial)
    }
}
