//! Candidates for one booking: the drivers whom the owners of the cells find, or the next drivers
//! of a queue zone, each with an estimated pickup time.

use crate::matching::dispatch::{self, Findings, Prospect, cost};
use crate::policy::Policy;
use crate::runtime::Runtime;
use crate::runtime::matching::queue;
use crate::runtime::matching::search::NearbyResult;
use crate::runtime::stages::Part;
use futures_util::future::join;
use proto::record::matching::explain::SearchedNode;
use proto::record::positions::cell::{Demand, Seek};
use proto::rpc::{Found, Search};
use proto::{DriverId, Point};

impl Runtime {
    /// Returns candidates for a booking with this policy, and puts the booking on the boards that
    /// are searched.
    pub(super) async fn candidates(
        &self,
        policy: &Policy,
        demand: Demand,
        passed_over: Vec<DriverId>,
    ) -> Findings {
        let began_us = self.stage_begins();
        let deps = self.deps();
        let (me, scope) = (deps.node, self.scope_of(demand.booking.slot()));
        let max = dispatch::candidates_max(policy, demand.radius_m);
        // The drivers who wait in a queue nearby are removed from the result.
        let requested_max = queue::more_than_wait(policy, scope, &demand, max);
        let Demand { booking, pickup, radius_m, need, age_ms, .. } = demand;
        let request = Search {
            node: me,
            center: pickup,
            radius_m,
            need: Some(need),
            seek: Seek::Free,
            max: requested_max,
            fresh_ms: policy.fresh_ms,
            ending_m: cost::ending_m(policy),
            post: Some(demand),
            ring_keys: Vec::new(),
            copies: false,
            scope,
        };
        let owners = deps.membership.view().owners_within(pickup, radius_m);
        let turn = self.turn(policy, &demand, passed_over);
        let (responses, turn) = join(self.query_owners(request, owners), turn).await;
        let requested = responses.iter().map(|(node, ring_keys, response)| SearchedNode {
            node: *node,
            ring_keys: ring_keys.clone(),
            hops: u8::from(*node != me),
            found: response.as_ref().and_then(|response| response.as_ref().ok()).map(named),
        });
        let requested = requested.collect();
        let mut nearby =
            self.merged(responses.into_iter().map(|(.., response)| response), requested_max);
        let queued = queue::keep_order(policy, scope, turn, &mut nearby);
        let NearbyResult { mut candidates, mut ending, waiting, partial, dropped, crowd, .. } =
            nearby;
        candidates.truncate(max.into());
        let places: Vec<Point> = candidates.iter().map(|candidate| candidate.point).collect();
        let estimates_us = self.stage_begins();
        let etas_ms = deps.eta.of(demand.need.city).to_one(policy, &places, pickup);
        let now = deps.clock.wall();
        let prospects = candidates.into_iter().zip(etas_ms);
        let mut candidates: Vec<Prospect> =
            prospects.map(|(car, eta_ms)| Prospect::free(car, eta_ms, now)).collect();
        if !queued {
            // Drivers who will then be in a queue zone are offered in queue order.
            ending.retain(|it| policy.queue_zones.at(scope, it.ends).is_none());
            candidates.extend(self.riding(policy, Some(demand.need.city), ending, pickup));
        }
        self.stage_ended(booking, Part::Estimate { age_ms }, estimates_us, "OK");
        let outcome = if partial { "PARTIAL" } else { "OK" };
        self.stage_ended(booking, Part::Search { age_ms }, began_us, outcome);
        Findings { candidates, waiting, crowd, partial, requested, dropped, queued }
    }
}

/// Returns the number of drivers in an owner's response.
fn named(found: &Found) -> u16 {
    u16::try_from(found.candidates.len()).unwrap_or(u16::MAX)
}
