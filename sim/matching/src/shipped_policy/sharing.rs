//! Shared rides: who is willing, what the cells know of a shared car, and the road times that a
//! booking's actor adds for the insertion.

use super::rides::requirements;
use super::{PolicyRun, car_of};
use crate::fleet::{self, SEATS};
use domain::matching::dispatch::{Prospect, RankedCandidate, cost};
use domain::matching::insertion::{self, Limits, Waypoint};
use proto::record::positions::cell::{Candidate, SharingQuery};
use proto::record::rides::booking::Requirements;
use proto::record::rides::itinerary::{
    Action, Itinerary, JOBS_MAX, SHARED_SEATS_MAX, SharingMode, Stop,
};
use proto::{MonoMs, WallMs};

/// The time from a search to the acceptance of a driver who responds at once, in milliseconds. The
/// insertion starts where the car is by then, because a car that has missed its turn needs a block
/// more.
const LEAD_MS: u64 = 2_000;

impl PolicyRun<'_, '_> {
    /// Decides whether a rider books a shared ride. Larger parties may not.
    pub(super) fn choose(&mut self, rider: usize) {
        self.fleet.riders[rider].shares = self.fleet.requests[rider].passengers <= SHARED_SEATS_MAX
            && !self.fleet.riders[rider].is_scheduled
            && self.draws.is_willing(rider, self.ours.share_pct);
    }

    pub(super) fn shares(&self, rider: usize) -> bool {
        self.fleet.riders[rider].shares
    }

    /// Returns whether a car has jobs, and their riders share it.
    pub(super) fn is_shared(&self, car: usize) -> bool {
        self.fleet.jobs(car).next().is_some_and(|rider| self.shares(rider))
    }

    /// Returns the itinerary of a car that can take a further shared ride.
    pub(super) fn itinerary(&self, car: usize) -> Option<Itinerary> {
        (self.is_shared(car) && self.fleet.jobs(car).count() < JOBS_MAX).then(|| {
            let taken = self.fleet.jobs(car).map(|rider| self.fleet.requests[rider].passengers);
            let room = SEATS.saturating_sub(taken.sum());
            Itinerary {
                stops: self.stops(&self.fleet.cars[car].stops),
                sharing: SharingMode::Riders,
                room,
            }
        })
    }

    fn stops(&self, stops: &[fleet::Stop]) -> Vec<Stop> {
        let stop = |&(rider, action): &fleet::Stop| {
            let (pickup_ms, dropoff_ms) = self.fleet.riders[rider].by_ms.unwrap_or_default();
            let by = WallMs(if action == Action::Pickup { pickup_ms } else { dropoff_ms });
            Stop { action, point: self.place(self.fleet.junction((rider, action))), by }
        };
        stops.iter().map(stop).collect()
    }

    /// Returns the cars into whose itineraries a rider fits.
    pub(super) fn cars_to_share(
        &mut self,
        now_ms: u64,
        rider: usize,
        wait_max_ms: u64,
    ) -> Vec<Prospect> {
        let limits = Limits::of(&self.ours.policy, wait_max_ms);
        let request = self.fleet.requests[rider];
        let query = SharingQuery {
            pickup: self.place(request.from),
            dropoff: self.place(request.to),
            radius_m: cost::drives_m(&self.ours.policy, wait_max_ms),
            requirements: Requirements {
                seats: request.passengers,
                sharing: SharingMode::Riders,
                ..requirements()
            },
            fresh_ms: u32::MAX,
            blurred: false,
        };
        let cars = self.cells.sharing(&query, MonoMs(now_ms));
        cars.into_iter().filter_map(|it| self.inserted(now_ms, rider, it.car, limits)).collect()
    }

    fn inserted(
        &self,
        now_ms: u64,
        rider: usize,
        candidate: Candidate,
        limits: Limits,
    ) -> Option<Prospect> {
        let car = car_of(candidate.driver);
        let (from, stops) = self.fleet.reroute_point(car, now_ms + LEAD_MS);
        let junction = |waypoint| match waypoint {
            Waypoint::Car => from.junction,
            Waypoint::Stop(index) => self.fleet.junction(stops[index]),
            Waypoint::Pickup => self.fleet.requests[rider].from,
            Waypoint::Dropoff => self.fleet.requests[rider].to,
        };
        let drive_ms = |from, to| {
            self.draws.estimate(
                rider,
                car,
                self.fleet.roads.ms(junction(from), junction(to)).into(),
            )
        };
        let leaves_in_ms = from.at_ms.saturating_sub(now_ms);
        let fit = insertion::cheapest(
            WallMs(now_ms),
            leaves_in_ms,
            &self.stops(stops),
            limits,
            drive_ms,
        )?;
        Some(Prospect::sharing(
            Candidate { version: self.driver_actors[car].version, ..candidate },
            fit,
        ))
    }

    /// Returns the deadlines for pickup and drop-off of a rider who shares, in milliseconds.
    pub(super) fn deadlines(
        &self,
        now_ms: u64,
        rider: usize,
        car: &RankedCandidate,
    ) -> Option<(u64, u64)> {
        self.shares(rider).then(|| {
            let age_ms = now_ms - self.fleet.requests[rider].at_ms;
            let left_ms =
                cost::remaining_wait_ms(&self.ours.policy, age_ms.try_into().unwrap_or(u32::MAX));
            let limits = Limits::of(&self.ours.policy, left_ms.unwrap_or(u64::MAX));
            let direct_ms =
                self.draws.estimate(rider, car_of(car.driver), self.fleet.ride_ms(rider));
            let wait_ms = u64::from(car.eta_s) * 1_000;
            let (pickup, dropoff) =
                insertion::deadlines(WallMs(now_ms), wait_ms, direct_ms, limits);
            (pickup.0, dropoff.0)
        })
    }
}
