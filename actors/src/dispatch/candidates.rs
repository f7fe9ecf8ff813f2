//! Candidates for one booking: the drivers whom the owners of the cells find, or the next drivers
//! of a queue zone, each with an estimated pickup time. A quote gets its pickup time from the same
//! search and the same rule.

use crate::env::Env;
use crate::infra::Infra;
use crate::load_shedding::LoadShedder;
use crate::peers::Peers;
use crate::queue;
use crate::stages::DispatchPart;
use crate::supply::replicas::ReadPreference;
use crate::supply::search::{NearbyQuery, NearbyResult, OwnerResponse, SearchPurpose, Searcher};
use domain::geo::{BLUR_MAX_M, blur_position, distance_m, eta_ms};
use domain::load_shedding::Work;
use domain::matching::advice::CallLimiter;
use domain::matching::dispatch;
use domain::matching::dispatch::{
    CANDIDATES_MAX, Findings, Outlook, Prospect, SEARCH_RADII_M, WIDEST_RADIUS_M, cost,
};
use domain::matching::empty_nodes::{EmptyNodes, SearchKey};
use domain::matching::reassign::Sighting;
use domain::policy::Policy;
use domain::rides::trip::pickup::AT_PICKUP_M;
use futures_util::future::join;
use parking_lot::Mutex;
use proto::record::matching::explain::SearchedNode;
use proto::record::positions::cell::{Candidate, Competition, Demand, StatusFilter};
use proto::record::positions::is_coarse;
use proto::record::rides::booking::Requirements;
use proto::record::{Booking, Trip};
use proto::rpc::{Found, Search};
use proto::{DriverId, NodeId, Point, Scope};
use std::collections::BTreeMap;
use std::sync::Arc;

/// Number of drivers in a search for a better one: those next to the pickup, some of whom were
/// asked before.
const REASSIGN_CANDIDATES: u16 = 16;

/// Number of drivers in the first search for a quote. Only the best one counts.
const QUOTE_CANDIDATES: u16 = 8;

/// One search of a booking.
pub(super) struct BookingSearch {
    /// Its post for the demand boards.
    pub(super) demand: Demand,
    /// In metres. In a far search, it exceeds the radius of the post.
    pub(super) radius_m: u32,
    /// The drivers that a queue must skip.
    pub(super) passed_over: Vec<DriverId>,
    pub(super) is_late: bool,
}

/// Which cars to search for, and where.
#[derive(Clone, Copy)]
struct CarQuery {
    scope: Scope,
    requirements: Requirements,
    pickup: Point,
    radius_m: u32,
    max: u16,
}

/// Finds the candidates for bookings and quotes.
pub struct Matcher {
    pub(crate) env: Arc<Env>,
    pub(crate) peers: Arc<Peers>,
    pub(crate) searcher: Arc<Searcher>,
    pub(crate) shedder: Arc<LoadShedder>,
    pub(super) advice_calls: Mutex<CallLimiter>,
    empty_nodes: Mutex<EmptyNodes>,
}

impl Matcher {
    pub(crate) fn new(
        infra: &Infra,
        searcher: &Arc<Searcher>,
        shedder: &Arc<LoadShedder>,
    ) -> Arc<Self> {
        Arc::new(Self {
            env: infra.env.clone(),
            peers: infra.peers.clone(),
            searcher: searcher.clone(),
            shedder: shedder.clone(),
            advice_calls: Mutex::default(),
            empty_nodes: Mutex::default(),
        })
    }

    /// Returns candidates for a booking with this policy, and puts the booking on the boards that
    /// are searched.
    pub(super) async fn candidates(&self, policy: &Policy, search: BookingSearch) -> Findings {
        let began_us = self.env.stage_begins();
        let BookingSearch { demand, radius_m, passed_over, is_late } = search;
        let Demand { booking, pickup, requirements, age_ms, .. } = demand;
        let scope = self.env.scope_of(booking.slot());
        let max = dispatch::candidates_max(policy, radius_m);
        let wanted = CarQuery { scope, requirements, pickup, radius_m, max };
        let turn = queue::request_turn(&self.peers, scope, policy, &demand, passed_over);
        let ((mut nearby, requested), turn) =
            join(self.search_cells(policy, wanted, Some(demand)), turn).await;
        let queued = queue::apply_queue_order(policy, scope, pickup, turn, is_late, &mut nearby);
        let estimates_us = self.env.stage_begins();
        let findings =
            Findings { requested, ..self.add_driving_times(policy, wanted, nearby, queued) };
        self.env.stage_ended(booking, DispatchPart::Estimate { age_ms }, estimates_us, "OK");
        let outcome = if findings.partial { "PARTIAL" } else { "OK" };
        self.env.stage_ended(booking, DispatchPart::Search { age_ms }, began_us, outcome);
        findings
    }

    /// Returns when the driver whom a new booking would ask first could be at its pickup, or why it
    /// would find none.
    ///
    /// Any rider may ask for this, and exact times from several places would reveal where a car is.
    /// So cars are selected and timed by [`blur_position`], and the time of a shared car is in
    /// whole minutes.
    pub async fn outlook(
        &self,
        policy: &Policy,
        requirements: Requirements,
        pickup: Point,
        dropoff: Option<Point>,
    ) -> Outlook {
        let scope = self.env.policy.load().cities().scope(requirements.city);
        let pickup_cap_ms = self.env.eta.of(requirements.city).pickup_cap_ms(policy);
        let wait_max_ms = u64::from(policy.pickup_cap_ms);
        let mut shared = self
            .searcher
            .cars_to_share(policy, requirements, pickup, dropoff, wait_max_ms, SearchPurpose::Quote)
            .await;
        for car in &mut shared {
            car.eta_ms = car.eta_ms.next_multiple_of(60_000).min(wait_max_ms);
        }
        // The second of these contains all that any search of the booking would find.
        let searches = [
            (2, SEARCH_RADII_M[1], QUOTE_CANDIDATES),
            (3, dispatch::far_radius_m(policy), CANDIDATES_MAX),
        ];
        let of_booking = Policy { pickup_cap_ms, ..policy.clone() };
        let mut outlook = Outlook::NoCar;
        for (attempt, radius_m, max) in searches {
            let work =
                Work::FarQuote { nodes: self.searcher.topology.placement().view.members().len() };
            let is_shed = radius_m > WIDEST_RADIUS_M
                && !self.shedder.overload().admits(self.env.clock.mono(), work);
            let radius_m = if is_shed { WIDEST_RADIUS_M } else { radius_m };
            let wanted = CarQuery { scope, requirements, pickup, radius_m, max };
            let (mut nearby, _) = self.search_cells(policy, wanted, None).await;
            let turn = queue::likely_turn(policy, scope, pickup, &nearby.candidates);
            let queued = queue::apply_queue_order(policy, scope, pickup, turn, false, &mut nearby);
            for car in nearby.candidates.iter_mut().chain(&mut nearby.busy) {
                *car = car.moved_to(blur_position(car.point));
            }
            let mut findings = self.add_driving_times(policy, wanted, nearby, queued);
            // The time that a ride still takes reveals no place, so only the way from its end is
            // blurred.
            for car in findings.candidates.iter_mut().filter(|car| car.free_in_ms > 0) {
                let end = blur_position(car.candidate.point);
                car.eta_ms = self.env.eta.of(requirements.city).to_one(policy, &[end], pickup)[0];
            }
            findings.candidates.extend(&shared);
            outlook = Outlook::of(&of_booking, attempt, findings);
            if outlook.pickup_s().is_some() {
                break;
            }
        }
        outlook
    }

    /// Returns where the driver of an assigned trip is. `None` if their earlier trip is unreadable.
    pub(super) async fn locate_driver(&self, booking: &Booking, trip: &Trip) -> Option<Sighting> {
        let (car, has_ended) =
            join(self.peers.last_position(trip.driver), self.peers.has_earlier_trip_ended(trip))
                .await;
        let policy = self.env.policy.load().of(booking);
        let eta = self.env.eta.of(booking.requirements.city);
        // A coarse fix does not prove that the driver is far away.
        let car = car.filter(|car| !is_coarse(car.accuracy_m));
        let pickup = booking.pickup.point;
        let drive_ms = car.map(|car| {
            // A car that stands just past the pin on a one-way street need not drive round.
            let waits = distance_m(car.point, pickup) <= AT_PICKUP_M;
            if waits { 0 } else { eta.to_one(&policy, &[car], pickup)[0] }
        });
        Some(Sighting { drive_ms, is_on_earlier_trip: !has_ended.ok()? })
    }

    /// Returns the free drivers around the pickup of a booking that has a driver.
    pub(super) async fn find_alternative_drivers(
        &self,
        booking: &Booking,
        radius_m: u32,
    ) -> Vec<Prospect> {
        let Env { policy, eta, clock, .. } = &*self.env;
        let policy = policy.load().of(booking);
        let eta = eta.of(booking.requirements.city);
        let pickup = booking.pickup.point;
        let scope = self.env.scope_of(booking.id.slot());
        let wanted = NearbyQuery {
            center: pickup,
            radius_m,
            requirements: Some(booking.requirements),
            seek: StatusFilter::Free,
            max: REASSIGN_CANDIDATES,
            fresh_ms: None,
            within_ms: 0,
            scope,
        };
        let mut near = self.searcher.nearby_at_owners(wanted).await.candidates;
        // Drivers in a queue zone are offered in queue order.
        near.retain(|car| policy.queue_zones.at(scope, car.point).is_none());
        let etas_ms = eta.to_one(&policy, &near, pickup);
        let now = clock.wall();
        let near = near.into_iter().zip(etas_ms);
        near.map(|(car, eta_ms)| Prospect::free(car, eta_ms, now).with_inaccuracy(&policy))
            .collect()
    }

    /// Queries the owners of the cells, and returns their cars and what each one was asked. A far
    /// search queries all nodes of the ring.
    async fn search_cells(
        &self,
        policy: &Policy,
        wanted: CarQuery,
        post: Option<Demand>,
    ) -> (NearbyResult, Vec<SearchedNode>) {
        let CarQuery { scope, requirements, pickup, radius_m, max } = wanted;
        let me = self.env.node;
        let placement = self.searcher.topology.placement();
        // The drivers who wait in a queue nearby are removed from the result.
        let max = queue::search_limit(policy, scope, pickup, radius_m, max);
        // Only an owner can take a demand. A search without one is for a quote.
        let (prefer, seek, margin_m) = match post {
            Some(_) => (ReadPreference::Owner, StatusFilter::Free, 0),
            None => (ReadPreference::Local, StatusFilter::FreeBlurred, BLUR_MAX_M),
        };
        let request = Search {
            node: me,
            center: pickup,
            radius_m,
            requirements: Some(requirements),
            seek,
            max,
            fresh_ms: policy.fresh_ms,
            ending_m: cost::drives_m(policy, policy.next_within_ms.into()),
            post,
            ring_keys: Vec::new(),
            copies: false,
            scope,
        };
        let mut owners =
            placement.sources_within(pickup, radius_m.min(WIDEST_RADIUS_M) + margin_m, prefer);
        if radius_m > WIDEST_RADIUS_M {
            for member in placement.view.members().iter().filter(|member| member.weight > 0) {
                owners.entry(member.id).or_default();
            }
        }
        let responses = if post.is_none() && radius_m >= WIDEST_RADIUS_M {
            self.query_unless_empty(SearchKey::new(requirements, pickup, radius_m), request, owners)
                .await
        } else {
            self.searcher.query_owners(request, owners).await
        };
        let requested = responses.iter().map(|(node, ring_keys, response)| SearchedNode {
            node: *node,
            ring_keys: ring_keys.clone(),
            hops: u8::from(*node != me),
            found: response
                .as_ref()
                .and_then(|response| response.as_ref().ok())
                .map(candidate_count),
        });
        let requested = requested.collect();
        (
            self.searcher
                .merge_responses(responses.into_iter().map(|(.., response)| response), max),
            requested,
        )
    }

    /// Queries the owners for a quote, except for other nodes that have lately had no such car.
    async fn query_unless_empty(
        &self,
        key: SearchKey,
        request: Search,
        mut owners: BTreeMap<NodeId, Vec<u64>>,
    ) -> Vec<OwnerResponse> {
        let me = self.env.node;
        let now = self.env.clock.mono();
        owners.retain(|node, _| *node == me || !self.empty_nodes.lock().contains(key, *node, now));
        let responses = self.searcher.query_owners(request, owners).await;
        for (node, _, response) in &responses {
            if let Some(Ok(found)) = response {
                let has_cars = !found.candidates.is_empty()
                    || !found.busy.is_empty()
                    || found.competition != Competition::default();
                self.empty_nodes.lock().record(key, *node, has_cars, now);
            }
        }
        responses
    }

    /// Adds driving times to the result of a search. `queued` is true if a queue has named its
    /// drivers.
    fn add_driving_times(
        &self,
        policy: &Policy,
        wanted: CarQuery,
        nearby: NearbyResult,
        queued: bool,
    ) -> Findings {
        let CarQuery { scope, requirements, pickup, radius_m, max } = wanted;
        let NearbyResult {
            mut candidates, mut ending, busy, partial, dropped, competition, ..
        } = nearby;
        candidates.truncate(max.into());
        let etas_ms = self.env.eta.of(requirements.city).to_one(policy, &candidates, pickup);
        let now = self.env.clock.wall();
        let prospects = candidates.into_iter().zip(etas_ms);
        let mut candidates: Vec<Prospect> = prospects
            .map(|(car, eta_ms)| Prospect::free(car, eta_ms, now).with_inaccuracy(policy))
            .collect();
        let way_max_m = cost::next_ride_way_m(policy, &candidates, competition, radius_m);
        if !queued {
            // Drivers who will then be in a queue zone are offered in queue order.
            ending.retain(|it| {
                it.way_m() < way_max_m && policy.queue_zones.at(scope, it.ends).is_none()
            });
            candidates.extend(self.searcher.ending_prospects(
                policy,
                Some(requirements.city),
                ending,
                pickup,
            ));
        }
        let busy = self.within_reach(policy, wanted, busy);
        Findings { candidates, busy, competition, partial, requested: Vec::new(), dropped, queued }
    }

    /// Returns those busy cars that are within the pickup cap. Routes are needed only if no
    /// straight line is.
    fn within_reach(
        &self,
        policy: &Policy,
        wanted: CarQuery,
        cars: Vec<Candidate>,
    ) -> Vec<DriverId> {
        let eta = self.env.eta.of(wanted.requirements.city);
        let cap_ms = u64::from(eta.pickup_cap_ms(policy));
        let straight_ms =
            |car: &Candidate| eta_ms(car.distance_m, policy.speed_cms, policy.detour_pct);
        let mut etas_ms: Vec<u64> = cars.iter().map(straight_ms).collect();
        if etas_ms.iter().all(|ms| *ms > cap_ms) {
            etas_ms = eta.to_one(policy, &cars, wanted.pickup);
        }
        let near = cars.into_iter().zip(etas_ms).filter(|(_, ms)| *ms <= cap_ms);
        near.map(|(car, _)| car.driver).collect()
    }
}

/// Returns the number of drivers in an owner's response.
fn candidate_count(found: &Found) -> u16 {
    u16::try_from(found.candidates.len()).unwrap_or(u16::MAX)
}
