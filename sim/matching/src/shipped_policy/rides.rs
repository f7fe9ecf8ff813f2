//! The steps of a ride: search, offer, pickup, and replacement of the car. Nodes that die are also
//! here.

use super::{Due, NODES, PING_MS, REFILL_MS, Run, TAKEOVER_MS, booking, car_of, driver};
use crate::fleet::{DWELL_MS, Does, Rider};
use crate::surge::{self, Cars};
use actors::geo;
use actors::matching::dispatch::{
    self, CANDIDATES_MAX, Event, Findings, Prospect, Ranked, SEARCH_RADII_M, WIDEST_M, cost,
};
use actors::matching::reassign;
use actors::positions::index::Query;
use proto::record::positions::cell::{Candidate, Demand, Ending, Seek};
use proto::record::rides::booking::Need;
use proto::record::{Offer, VehicleType};
use proto::rpc::OfferNews;
use proto::{DriverId, MonoMs, OfferId, Slot, WallMs};
use std::collections::BTreeSet;

/// The most drivers that a search for a better one considers.
const BETTER_MAX: u16 = 8;

impl Run<'_, '_> {
    /// Searches the cells, and adds what the actor adds: driving times, and trips that end soon.
    pub(in crate::shipped_policy) fn search(
        &mut self,
        now_ms: u64,
        rider: usize,
        radius_m: u32,
    ) -> Findings {
        let pickup = self.place(self.street.requests[rider].from);
        let age_ms = now_ms - self.street.requests[rider].at_ms;
        let age_ms = u32::try_from(age_ms).unwrap_or(u32::MAX);
        let dispatch = self.actors[rider].dispatch.as_ref();
        let priority_ms = dispatch.map_or(0, |dispatch| dispatch.priority_ms(MonoMs(now_ms), 0));
        let booking = booking(rider);
        let need = need();
        let demand = Demand { booking, pickup, need, age_ms, radius_m, priority_ms };
        let policy = &self.ours.policy;
        let within_ms = policy.booking_ttl_ms.into();
        let (waiting, crowd) = self.cells.post(demand, within_ms, MonoMs(now_ms));
        self.searches += 1;
        self.crowded += u64::from(cost::is_crowded(policy, crowd));
        let max = dispatch::candidates_max(policy, radius_m);
        let ending_m = cost::ending_m(policy);
        let (near, ending, partial) = self.near(now_ms, rider, radius_m, (max, ending_m));
        let mut candidates: Vec<Prospect> =
            near.into_iter().map(|candidate| self.prospect(now_ms, rider, candidate)).collect();
        candidates.extend(ending.into_iter().map(|it| self.ending(now_ms, rider, it)));
        Findings { candidates, waiting, crowd, partial, ..Findings::default() }
    }

    fn near(
        &mut self,
        now_ms: u64,
        rider: usize,
        radius_m: u32,
        (max, ending_m): (u16, u32),
    ) -> (Vec<Candidate>, Vec<Ending>, bool) {
        let center = self.place(self.street.requests[rider].from);
        let need = Some(need());
        let seek = Seek::Free;
        let fresh_ms = u32::MAX;
        let query = Query { center, radius_m, need, seek, fresh_ms, max, ending_m };
        self.cells.near(&query, MonoMs(now_ms))
    }

    /// Returns a free driver with the actor's estimates.
    fn prospect(&self, now_ms: u64, rider: usize, candidate: Candidate) -> Prospect {
        let car = car_of(candidate.driver);
        let policy = &self.ours.policy;
        let drive_ms = match self.ours.roads {
            true => self.street.eta_ms(car, rider),
            false => geo::eta_ms(candidate.distance_m, policy.speed_cms, policy.detour_pct),
        };
        let eta_ms = self.draws.estimate(rider, car, drive_ms);
        let idle_ms = now_ms.saturating_sub(self.street.cars[car].ready_ms);
        let eta_ms = eta_ms + self.street.ready_in_ms(car, now_ms);
        Prospect { idle_ms, ..Prospect::free(candidate, eta_ms, WallMs(0)) }
    }

    /// Returns a driver whose ride ends soon. The actor estimates the end from the driver's last
    /// ping.
    fn ending(&self, now_ms: u64, rider: usize, it: Ending) -> Prospect {
        let car = car_of(it.car.driver);
        // Phones do not all send their pings at the same time.
        let since_ms = (now_ms + driver(car).to_raw() * 1_237) % PING_MS;
        let pinged_ms = now_ms.saturating_sub(since_ms);
        let left_ms = self.street.ready_in_ms(car, pinged_ms).saturating_sub(DWELL_MS);
        let left_ms = self.draws.estimate(rider, car, left_ms);
        let eta_ms = self.draws.estimate(rider, car, self.street.eta_ms(car, rider));
        let candidate = Candidate { point: it.ends, ..it.car };
        // At least one millisecond, since the driver is not free yet.
        Prospect { free_in_ms: left_ms.max(1), ..Prospect::free(candidate, eta_ms, WallMs(0)) }
    }

    /// Handles a position from a car with a rider.
    pub(in crate::shipped_policy) fn ping(&mut self, now_ms: u64, car: usize) {
        let Some(at) = self.street.passes(car, now_ms) else { return };
        let at = self.place(at);
        let ends = self.place(self.street.cars[car].at);
        self.cells.pass(driver(car), at, ends, MonoMs(now_ms));
        self.queue.push(now_ms + PING_MS, Due::Ping(car));
    }

    /// Adds a car that is free to the index. Wakes the bookings that wait nearby.
    pub(in crate::shipped_policy) fn appear(&mut self, now_ms: u64, car: usize) {
        let point = self.place(self.street.cars[car].at);
        let woken = self.cells.appear(driver(car), point, &self.ours.policy, MonoMs(now_ms));
        if !self.ours.boards {
            return;
        }
        for (id, candidate) in woken {
            let Some(rider) = self.numbers.get(&id).copied() else { continue };
            let prospect = self.prospect(now_ms, rider, candidate);
            let life = self.actors[rider].life;
            let delay_ms = self.delay_ms(rider);
            self.queue.push(now_ms + delay_ms, Due::Step(rider, life, Event::Woken(prospect)));
        }
    }

    pub(in crate::shipped_policy) fn offer(
        &mut self,
        rider: usize,
        candidate: Ranked,
        attempt: u16,
    ) -> Offer {
        self.tickets += 1;
        let request = self.street.requests[rider];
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
            destination: self.place(request.to),
            created_at: WallMs(0),
            ttl_ms: self.ours.policy.offer_ttl_ms,
            shown_ms: self.ours.policy.offer_shown_ms,
        }
    }

    /// Handles a driver's response, if the offer is still open.
    pub(in crate::shipped_policy) fn responded(
        &mut self,
        now_ms: u64,
        rider: usize,
        car: usize,
        offer: OfferId,
    ) {
        if self.desks[car].held != Some(offer) {
            return;
        }
        self.desks[car].held = None;
        let life = self.actors[rider].life;
        let at_ms = now_ms + self.delay_ms(rider);
        let yes = self.draws.respond(rider, car).0;
        let patient = self.street.requests[rider].at_ms
            + u64::from(self.ours.policy.booking_ttl_ms)
            + u64::from(self.ours.policy.offer_ttl_ms)
            >= now_ms;
        if yes && !self.actors[rider].assigned && patient {
            self.actors[rider].assigned = true;
            self.send(now_ms, rider, car);
            let settled = Event::Settled(Some(offer));
            self.queue.push(at_ms, Due::Step(rider, life, settled));
        } else {
            self.appear(now_ms, car);
            let declined = Event::News(offer, OfferNews::Declined);
            self.queue.push(at_ms, Due::Step(rider, life, declined));
        }
    }

    fn send(&mut self, now_ms: u64, rider: usize, car: usize) {
        self.cells.vanish(driver(car));
        let (pickup_ms, leg) = self.street.send(car, rider, now_ms);
        self.queue.push(pickup_ms, Due::Arrive(rider, leg));
        let left_ms = pickup_ms - now_ms;
        let swaps = self.street.riders[rider].swaps;
        if let Some(in_ms) = reassign::look_in_ms(&self.ours.policy, left_ms, swaps) {
            self.queue.push(now_ms + in_ms, Due::Improve(rider, leg));
        }
    }

    pub(in crate::shipped_policy) fn arrive(&mut self, now_ms: u64, rider: usize, leg: u32) {
        let Some((car, over_ms)) = self.street.pick_up(rider, leg) else { return };
        self.queue.push(over_ms, Due::RideOver(car));
        let soon_ms = u64::from(self.ours.policy.soon_ms);
        if soon_ms > 0 {
            // Before that time, no booking would use its position.
            let heard_ms = soon_ms + DWELL_MS + 2 * PING_MS;
            self.queue.push(now_ms.max(over_ms.saturating_sub(heard_ms)), Due::Ping(car));
        }
    }

    /// Looks for a better driver for a rider whose car is on its way, and replaces the car. In a
    /// cluster this takes several commands: claim the new driver, assign the booking, and release
    /// the old driver.
    pub(in crate::shipped_policy) fn improve(&mut self, now_ms: u64, rider: usize, leg: u32) {
        let known = self.street.riders[rider];
        let Some(old) = known.car else { return };
        if known.leg != leg || !matches!(self.street.cars[old].does, Does::Fetches(..)) {
            return;
        }
        let left_ms = known.pickup_ms.saturating_sub(now_ms);
        let policy = &self.ours.policy;
        let Some(in_ms) = reassign::look_in_ms(policy, left_ms, known.swaps) else { return };
        let (near, ..) = self.near(now_ms, rider, SEARCH_RADII_M[1], (BETTER_MAX, 0));
        let free = near.into_iter().filter(|candidate| self.is_to_be_had(now_ms, candidate));
        let prospects: Vec<Prospect> =
            free.map(|candidate| self.prospect(now_ms, rider, candidate)).collect();
        let better = reassign::better(policy, (left_ms, known.swaps), &prospects);
        let Some(new) = better.map(|prospect| car_of(prospect.candidate.driver)) else {
            self.queue.push(now_ms + in_ms, Due::Improve(rider, leg));
            return;
        };
        self.swap(now_ms, rider, (old, new));
    }

    /// Gives a stranded booking the driver of another booking, if a free car can serve that other
    /// one. Returns the driver.
    pub(in crate::shipped_policy) fn appeal(
        &mut self,
        now_ms: u64,
        rider: usize,
        within_ms: u64,
        but_not: &BTreeSet<DriverId>,
    ) -> Option<DriverId> {
        let mut in_time: Vec<(usize, usize, u64)> = (0..self.street.cars.len())
            .filter_map(|car| {
                let (of, way_ms) = self.street.eta_from_way_ms(car, rider, now_ms)?;
                (way_ms <= within_ms).then_some((car, of, way_ms))
            })
            .collect();
        if in_time.len() > reassign::FETCHING_MAX {
            return None;
        }
        in_time.retain(|(car, ..)| !but_not.contains(&driver(*car)));
        let (near, ..) = self.near(now_ms, rider, WIDEST_M, (CANDIDATES_MAX, 0));
        let free: Vec<Candidate> =
            near.into_iter().filter(|it| self.is_to_be_had(now_ms, it)).collect();
        let policy = &self.ours.policy;
        let losses = in_time.into_iter().filter_map(|(old, of, way_ms)| {
            let Rider { pickup_ms, swaps, .. } = self.street.riders[of];
            let others = free.iter().map(|it| self.prospect(now_ms, of, *it)).collect::<Vec<_>>();
            let soonest_ms = others.iter().map(|it| it.eta_ms).min()?;
            let left_ms = pickup_ms.saturating_sub(now_ms);
            let loss_ms = reassign::loss_ms(policy, left_ms, soonest_ms, way_ms)?;
            let age_ms = now_ms - self.street.requests[of].at_ms;
            let age_ms = u32::try_from(age_ms).unwrap_or(u32::MAX);
            let left = (left_ms, cost::within_ms(policy, age_ms), swaps);
            let new = car_of(reassign::instead(policy, left, &others)?.candidate.driver);
            Some((loss_ms, old, of, new))
        });
        let (_, old, of, new) = losses.min()?;
        self.swap(now_ms, of, (old, new));
        Some(driver(old))
    }

    /// Returns whether a driver is free and has not granted a claim.
    fn is_to_be_had(&self, now_ms: u64, candidate: &Candidate) -> bool {
        let car = car_of(candidate.driver);
        self.is_free(car) && self.desks[car].claims.holder(MonoMs(now_ms)).is_none()
    }

    /// Sends another car to a rider. The car that was on its way becomes free.
    fn swap(&mut self, now_ms: u64, rider: usize, (old, new): (usize, usize)) {
        self.street.call_off(rider, now_ms);
        self.street.riders[rider].swaps += 1;
        self.send(now_ms, rider, new);
        self.appear(now_ms, old);
    }

    /// Counts riders and cars for the surge of the next minute.
    pub(in crate::shipped_policy) fn count(&mut self, now_ms: u64) {
        let all = 0..self.street.cars.len();
        let is_soon = |car: &usize| {
            matches!(self.street.cars[*car].does, Does::Carries(_))
                && self.street.ready_in_ms(*car, now_ms) <= surge::SOON_MS
        };
        let at = |car: usize| self.street.cars[car].at;
        let free = all.clone().filter(|car| self.is_free(*car)).map(at).collect();
        let soon = all.filter(is_soon).map(at).collect();
        if let Some(prices) = &mut self.prices {
            let found = |rider: usize| self.actors[rider].assigned;
            prices.count(now_ms, self.street.requests, found, &Cars { free, soon });
        }
        if self.to_come > 0 {
            self.queue.push(now_ms + surge::MINUTE_MS, Due::Count);
        }
    }

    /// Kills a node. The actors of its bookings and drivers are gone until other nodes lead their
    /// partitions. Its cells do not respond until cars have sent their positions again.
    pub(in crate::shipped_policy) fn kill(&mut self, now_ms: u64, node: usize) {
        let back_ms = now_ms + TAKEOVER_MS;
        self.back_ms[node] = back_ms;
        self.cells.silence(node, now_ms + REFILL_MS);
        for rider in (node..self.actors.len()).step_by(NODES) {
            let actor = &mut self.actors[rider];
            if actor.dispatch.take().is_some() {
                (actor.life, actor.timer_ms) = (actor.life + 1, None);
                if !actor.assigned {
                    self.queue.push(back_ms, Due::TakeUp(rider));
                }
            }
        }
        for car in (node..self.desks.len()).step_by(NODES) {
            let desk = &mut self.desks[car];
            desk.claims = actors::matching::claim::Claims::default();
            let lost = std::mem::take(&mut desk.waiting);
            for (rider, life) in lost.into_values() {
                let silent = Event::Claimed(driver(car), None);
                self.queue.push(back_ms, Due::Step(rider, life, silent));
            }
        }
        if self.to_come > 0 {
            let next_ms = now_ms + self.draws.realism.kill_every_ms;
            self.queue.push(next_ms, Due::Kill((node + 1) % NODES));
        }
    }
}

/// Returns what every rider needs: a car with one seat.
fn need() -> Need {
    Need::seat(VehicleType::Sedan)
}
