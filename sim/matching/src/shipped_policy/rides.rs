//! The steps of a ride: search, offer, pickup, and replacement of the car. Nodes that die are also
//! here.

use super::{
    DispatchActor, NODES, PING_MS, PolicyRun, REFILL_MS, SimEvent, TAKEOVER_MS, booking, car_of,
    driver,
};
use crate::fleet::{Arrival, ArrivalKind, Car, DWELL_MS, Rider};
use crate::surge::{self, Cars};
use domain::matching::dispatch::{
    self, Event, Findings, Prospect, RankedCandidate, WIDEST_RADIUS_M, cost,
};
use domain::matching::reassign;
use domain::positions::board::WOKEN_AT_ONCE;
use domain::positions::index::{BUSY_CARS_MAX, Query};
use proto::record::positions::cell::{Candidate, Ending, StatusFilter};
use proto::record::rides::booking::Requirements;
use proto::record::rides::itinerary::{Action, Insertion, JobSpec};
use proto::record::{Offer, VehicleType};
use proto::rpc::OfferFailure;
use proto::{BookingId, DriverId, MonoMs, OfferId, Scope, Slot, WallMs};

/// Maximum number of drivers that a search for a better one considers.
const REASSIGN_SEARCH_LIMIT: u16 = 8;

impl PolicyRun<'_, '_> {
    /// Searches the cells, and adds what the actor adds: driving times, and trips that end soon.
    pub(in crate::shipped_policy) fn search(
        &mut self,
        now_ms: u64,
        rider: usize,
        radius_m: u32,
    ) -> Findings {
        let (policy, now) = (&self.ours.policy, MonoMs(now_ms));
        let Some(dispatch) = &self.actors[rider].dispatch else { return Findings::default() };
        let query = self.query(rider, radius_m, dispatch::candidates_max(policy, radius_m));
        let demand = dispatch.demand(now, booking(rider), query.center, requirements());
        let competition = self.cells.post_demand(demand, now);
        let (near, partial) = self.cells.near(&query, now);
        let mut candidates: Vec<Prospect> =
            near.into_iter().map(|candidate| self.prospect(now_ms, rider, candidate)).collect();
        let way_max_m = cost::next_ride_way_m(policy, &candidates, competition, radius_m);
        if way_max_m > 0 {
            let ending_m = cost::drives_m(policy, policy.next_within_ms.into());
            let query = Query { ending_m, radius_m: radius_m.min(WIDEST_RADIUS_M), ..query };
            let ending =
                self.cells.ending(&query, now).into_iter().filter(|it| it.way_m() < way_max_m);
            candidates.extend(ending.map(|it| self.soon_free_driver(now_ms, rider, it)));
        }
        if self.shares(rider) {
            let wait_max_ms = demand.reach_ms.min(policy.pickup_cap_ms.into());
            candidates.extend(self.cars_to_share(now_ms, rider, wait_max_ms));
        }
        let busy =
            if radius_m >= WIDEST_RADIUS_M { self.busy_drivers(now_ms, rider) } else { Vec::new() };
        Findings { candidates, busy, competition, partial, ..Findings::default() }
    }

    /// Returns a search for free cars around a rider.
    fn query(&self, rider: usize, radius_m: u32, max: u16) -> Query {
        Query {
            center: self.place(self.fleet.requests[rider].from),
            radius_m,
            requirements: Some(requirements()),
            seek: StatusFilter::Free,
            fresh_ms: u32::MAX,
            max,
            ending_m: 0,
            with_busy: false,
            scope: Scope::All,
        }
    }

    /// Returns some busy drivers whose next stop is within the pickup cap of a rider, and who get
    /// there while a rider still waits.
    fn busy_drivers(&self, now_ms: u64, rider: usize) -> Vec<DriverId> {
        let (fleet, policy) = (&*self.fleet, &self.ours.policy);
        let is_worth_waiting = |car: &usize| {
            let Car { at, stops, .. } = &fleet.cars[*car];
            let stop = stops.first().map_or(*at, |stop| fleet.junction(*stop));
            fleet.roads.ms(stop, fleet.requests[rider].from) <= policy.pickup_cap_ms
                && fleet.next_arrival(*car).at_ms <= now_ms + u64::from(policy.rider_wait_ms)
        };
        let busy = (0..fleet.cars.len()).filter(|car| !self.is_free(*car));
        busy.filter(is_worth_waiting).take(BUSY_CARS_MAX).map(driver).collect()
    }

    /// Returns a free driver with the actor's estimates.
    fn prospect(&self, now_ms: u64, rider: usize, candidate: Candidate) -> Prospect {
        let car = car_of(candidate.driver);
        let drive_ms = self.fleet.eta_ms(car, rider);
        let eta_ms = self.draws.estimate(rider, car, drive_ms);
        let idle_ms = now_ms.saturating_sub(self.fleet.cars[car].idle_since_ms);
        let eta_ms = eta_ms + self.fleet.ready_in_ms(car, now_ms);
        Prospect { idle_ms, ..Prospect::free(candidate, eta_ms, WallMs(0)) }
    }

    /// Returns a driver whose ride ends soon. The actor estimates the end from the driver's last
    /// ping.
    fn soon_free_driver(&self, now_ms: u64, rider: usize, it: Ending) -> Prospect {
        let car = car_of(it.car.driver);
        // Phones do not all send their pings at the same time.
        let since_ms = (now_ms + driver(car).to_raw() * 1_237) % PING_MS;
        let pinged_ms = now_ms.saturating_sub(since_ms);
        let left_ms = self.fleet.ready_in_ms(car, pinged_ms).saturating_sub(DWELL_MS);
        let left_ms = self.draws.estimate(rider, car, left_ms);
        let eta_ms = self.draws.estimate(rider, car, self.fleet.eta_ms(car, rider));
        let candidate = Candidate { point: it.ends, ..it.car };
        Prospect::ending(candidate, eta_ms, left_ms)
    }

    /// Handles a position from a car with riders. Its phone goes on while a booking may want the
    /// car.
    pub(in crate::shipped_policy) fn ping(&mut self, now_ms: u64, car: usize) {
        self.driver_actors[car].is_pinging = false;
        if self.fleet.is_ending(car) || self.is_shared(car) {
            self.publish_position(now_ms, car);
            self.ping_at(now_ms + PING_MS, car);
        }
    }

    fn ping_at(&mut self, at_ms: u64, car: usize) {
        if !std::mem::replace(&mut self.driver_actors[car].is_pinging, true) {
            self.queue.push(at_ms, SimEvent::Ping(car));
        }
    }

    /// Tells the cells where a car with riders is, and where it goes.
    fn publish_position(&mut self, now_ms: u64, car: usize) {
        if self.driver_actors[car].held.is_none() {
            let at = self.place(self.fleet.next_waypoint(car, now_ms).junction);
            let ends = self.fleet.is_ending(car).then(|| self.place(self.fleet.free_at(car)));
            let itinerary = self.itinerary(car);
            self.cells.move_busy_driver(driver(car), at, ends, itinerary, MonoMs(now_ms));
        }
    }

    /// Adds a car to the index. If it is free, wakes the bookings that wait nearby.
    pub(in crate::shipped_policy) fn add_free_driver(&mut self, now_ms: u64, car: usize) {
        if !self.is_free(car) {
            return self.publish_position(now_ms, car);
        }
        let point = self.place(self.fleet.cars[car].at);
        let woken = self.cells.add_free_driver(
            driver(car),
            point,
            self.idle_times(car),
            &self.ours.policy,
            MonoMs(now_ms),
        );
        self.wake(now_ms, car, woken);
    }

    /// Wakes the first of these bookings, and later the next ones, as long as the car is free.
    pub(super) fn wake(&mut self, now_ms: u64, car: usize, mut woken: Vec<(BookingId, Candidate)>) {
        if !self.is_free(car) {
            return;
        }
        if woken.len() > WOKEN_AT_ONCE {
            let at_ms = now_ms + u64::from(self.ours.policy.claim_reserve_ms);
            self.queue.push(at_ms, SimEvent::WakeMore(car, woken.split_off(WOKEN_AT_ONCE)));
        }
        for (id, candidate) in woken {
            let Some(rider) = self.numbers.get(&id).copied() else { continue };
            let prospect = self.prospect(now_ms, rider, candidate);
            let incarnation = self.actors[rider].incarnation;
            let delay_ms = self.delay_ms(rider);
            self.queue.push(
                now_ms + delay_ms,
                SimEvent::Step(rider, incarnation, Event::DriverFreed(prospect)),
            );
        }
    }

    pub(in crate::shipped_policy) fn offer(
        &mut self,
        rider: usize,
        candidate: RankedCandidate,
        attempt: u16,
    ) -> Offer {
        self.tickets += 1;
        let request = self.fleet.requests[rider];
        Offer {
            id: OfferId::generate(Slot(0), WallMs(0), self.tickets),
            booking: booking(rider),
            driver: candidate.driver,
            attempt,
            rank: candidate.rank,
            distance_m: candidate.distance_m,
            eta_s: candidate.eta_s,
            cost_ms: candidate.cost_ms,
            pickup: self.place(request.from),
            destination: Some(self.place(request.to)),
            created_at: WallMs(0),
            ttl_ms: self.ours.policy.offer_ttl_ms,
            shown_ms: self.ours.policy.offer_shown_ms,
            spec: JobSpec::default(),
            placement: candidate.placement(),
        }
    }

    /// Handles a driver's response, if the offer is still open.
    pub(in crate::shipped_policy) fn on_response(
        &mut self,
        now_ms: u64,
        rider: usize,
        car: usize,
        offer: OfferId,
    ) {
        if self.driver_actors[car].held != Some(offer) {
            return;
        }
        self.driver_actors[car].held = None;
        let incarnation = self.actors[rider].incarnation;
        let at_ms = now_ms + self.delay_ms(rider);
        let yes = self.draws.respond(rider, car).0;
        let DispatchActor { assigned, is_cancelled, ref offers, .. } = self.actors[rider];
        let candidate = offers[&offer].1;
        let is_open = yes && !assigned && !is_cancelled;
        if is_open && !self.fleet.waits_until(rider, now_ms + u64::from(candidate.eta_s) * 1_000) {
            self.cancel(now_ms, rider);
            self.add_free_driver(now_ms, car);
        } else if is_open {
            self.actors[rider].assigned = true;
            self.fleet.riders[rider].by_ms = self.deadlines(now_ms, rider, &candidate);
            self.send(now_ms, rider, car, candidate.insertion.unwrap_or_default());
            let settled = Event::BookingResolved(Some(offer));
            self.queue.push(at_ms, SimEvent::Step(rider, incarnation, settled));
        } else {
            self.add_free_driver(now_ms, car);
            let declined = Event::OfferEnded(offer, OfferFailure::Declined);
            self.queue.push(at_ms, SimEvent::Step(rider, incarnation, declined));
        }
    }

    /// Cancels the booking of a rider who gives up, unless they are aboard.
    pub(super) fn cancel(&mut self, now_ms: u64, rider: usize) {
        self.actors[rider].is_cancelled = true;
        self.step(now_ms, rider, Event::BookingResolved(None));
        self.free_of_ride(now_ms, rider);
    }

    /// Takes a rider who is not aboard yet out of the stops of their car.
    fn free_of_ride(&mut self, now_ms: u64, rider: usize) {
        if let Some(next) = self.fleet.cancel_ride(rider, now_ms) {
            self.driver_actors[next.car].version += 1;
            self.queue.push(next.at_ms, SimEvent::Arrive(next));
        }
    }

    fn send(&mut self, now_ms: u64, rider: usize, car: usize, place: Insertion) {
        self.cells.remove_driver(driver(car));
        self.driver_actors[car].version += 1;
        self.driver_actors[car].goal = None;
        let arrival = self.fleet.send(car, rider, place, now_ms);
        self.queue.push(arrival.at_ms, SimEvent::Arrive(arrival));
        if self.is_shared(car) {
            self.publish_position(now_ms, car);
            return self.ping_at(now_ms + PING_MS, car);
        }
        let Rider { swaps, is_scheduled, .. } = self.fleet.riders[rider];
        let policy = &self.ours.policy;
        if !is_scheduled && swaps < policy.reassign_max {
            self.actors[rider].reassign_until_ms = now_ms + reassign::window_ms(policy, 0);
            let rest_ms = policy.reassign_every_ms.max(policy.reassign_rest_ms);
            self.queue.push(now_ms + u64::from(rest_ms), SimEvent::Improve(rider, swaps));
        }
    }

    pub(in crate::shipped_policy) fn arrive(&mut self, arrival: Arrival) {
        let Arrival { car, at_ms: now_ms, .. } = arrival;
        let (rider, action, next) = match self.fleet.handle_arrival(arrival) {
            Some(ArrivalKind::Stop((rider, action), next)) => (rider, action, next),
            Some(ArrivalKind::End) => return self.add_free_driver(now_ms, car),
            None => return,
        };
        self.queue.push(next.at_ms, SimEvent::Arrive(next));
        self.driver_actors[car].version += u64::from(action == Action::Dropoff);
        let within_ms = u64::from(self.ours.policy.next_within_ms);
        if self.shares(rider) {
            self.publish_position(now_ms, car);
        } else if action == Action::Pickup && within_ms > 0 {
            // Before that time, no booking would use its position.
            let heard_ms = next.at_ms.saturating_sub(within_ms + 2 * PING_MS);
            self.ping_at(now_ms.max(heard_ms), car);
        }
    }

    /// Looks for a better driver for a rider whose car is on its way, and replaces the car. In a
    /// cluster this takes several commands: claim the new driver, assign the booking, and release
    /// the old driver.
    pub(in crate::shipped_policy) fn try_reassign(
        &mut self,
        now_ms: u64,
        rider: usize,
        swaps: u16,
    ) {
        let known = self.fleet.riders[rider];
        let Some(old) = known.car.filter(|_| known.swaps == swaps && !known.served) else { return };
        let (policy, left_ms) = (&self.ours.policy, known.pickup_ms.saturating_sub(now_ms));
        let is_in_window = now_ms < self.actors[rider].reassign_until_ms;
        let is_next = self.fleet.pickup_target(old) != Some(rider);
        if !(is_in_window || is_next) || !reassign::may_gain(policy, left_ms) {
            return;
        }
        let query = self.query(rider, reassign::radius_m(policy, left_ms), REASSIGN_SEARCH_LIMIT);
        let (near, _) = self.cells.near(&query, MonoMs(now_ms));
        let free = near.into_iter().filter(|candidate| self.is_to_be_had(now_ms, candidate));
        let prospects: Vec<Prospect> =
            free.map(|candidate| self.prospect(now_ms, rider, candidate)).collect();
        let better = reassign::better_driver(policy, left_ms, &prospects);
        let Some(new) = better.map(|prospect| car_of(prospect.candidate.driver)) else {
            let in_ms = reassign::check_interval_ms(policy, is_in_window);
            self.queue.push(now_ms + in_ms, SimEvent::Improve(rider, swaps));
            return;
        };
        if is_next {
            self.free_of_ride(now_ms, rider);
        } else {
            self.fleet.cancel_pickup(old, now_ms);
        }
        self.fleet.riders[rider].swaps += 1;
        self.send(now_ms, rider, new, Insertion::default());
        if !is_next {
            self.add_free_driver(now_ms, old);
        }
    }

    /// Returns whether a driver is free and has not granted a claim.
    fn is_to_be_had(&self, now_ms: u64, candidate: &Candidate) -> bool {
        let car = car_of(candidate.driver);
        self.is_free(car) && self.driver_actors[car].claims.holder(MonoMs(now_ms)).is_none()
    }

    /// Counts riders and cars for the surge of the next minute.
    pub(in crate::shipped_policy) fn update_surge(&mut self, now_ms: u64) {
        let all = 0..self.fleet.cars.len();
        let is_soon = |car: &usize| {
            self.fleet.is_ending(*car) && self.fleet.ready_in_ms(*car, now_ms) <= surge::SOON_MS
        };
        let at = |car: usize| self.fleet.free_at(car);
        let free = all.clone().filter(|car| self.is_free(*car)).map(at).collect();
        let soon = all.filter(is_soon).map(at).collect();
        if let Some(prices) = &mut self.prices {
            let found = |rider: usize| self.actors[rider].assigned;
            prices.count(now_ms, self.fleet.requests, found, &Cars { free, soon });
        }
        if self.remaining_requests > 0 {
            self.queue.push(now_ms + surge::MINUTE_MS, SimEvent::Count);
        }
    }

    /// Kills a node. The actors of its bookings and drivers are gone until other nodes lead their
    /// partitions. Its cells do not respond until cars have sent their positions again.
    pub(in crate::shipped_policy) fn kill(&mut self, now_ms: u64, node: usize) {
        let back_ms = now_ms + TAKEOVER_MS;
        self.back_ms[node] = back_ms;
        self.cells.make_unresponsive(node, now_ms + REFILL_MS);
        for rider in (node..self.actors.len()).step_by(NODES) {
            let actor = &mut self.actors[rider];
            if actor.dispatch.take().is_some() {
                (actor.incarnation, actor.timer_ms) = (actor.incarnation + 1, None);
                if !actor.assigned {
                    self.queue.push(back_ms, SimEvent::Restart(rider));
                }
            }
        }
        for car in (node..self.driver_actors.len()).step_by(NODES) {
            let driver_actor = &mut self.driver_actors[car];
            driver_actor.claims = domain::matching::claim::Claims::default();
            let lost = std::mem::take(&mut driver_actor.waiting);
            for (rider, incarnation, _) in lost.into_values() {
                let silent = Event::ClaimCompleted(driver(car), None);
                self.queue.push(back_ms, SimEvent::Step(rider, incarnation, silent));
            }
        }
        if self.remaining_requests > 0 {
            let next_ms = now_ms + self.draws.realism.kill_every_ms;
            self.queue.push(next_ms, SimEvent::Kill((node + 1) % NODES));
        }
    }
}

/// Returns what every rider needs: a car with one seat.
pub(super) fn requirements() -> Requirements {
    Requirements::seat(VehicleType::SEDAN)
}
