//! Advice to idle drivers, and the way of those who follow it. Advice arrives at once, and is never
//! lost.

use super::cells::IdleTimes;
use super::rides::requirements;
use super::{PolicyRun, SimEvent, car_of, driver};
use domain::geo::FlatProjection;
use domain::matching::advice::{self, Call};
use domain::positions::index::Query;
use proto::record::positions::cell::StatusFilter;
use proto::{DriverId, MonoMs, Scope, WallMs};

impl PolicyRun<'_, '_> {
    /// Calls an idle car to the area of a rider.
    pub(super) fn advise(&mut self, now_ms: u64, rider: usize, chosen: Option<DriverId>) {
        let (policy, roads, now) = (&self.ours.policy, self.fleet.roads, WallMs(now_ms));
        let pickup = self.place(self.fleet.requests[rider].from);
        let query = Query {
            center: advice::area_center(pickup),
            radius_m: advice::RADIUS_M,
            requirements: Some(requirements()),
            seek: StatusFilter::Rested(advice::rested_before(policy, now)),
            fresh_ms: u32::MAX,
            max: advice::CANDIDATES,
            ending_m: 0,
            with_busy: false,
            scope: Scope::All,
        };
        let (cars, ..) = self.cells.near(&query, MonoMs(now_ms));
        let flat = FlatProjection::around(query.center);
        let nearest = (0..).zip(roads.junctions()).min_by_key(|(_, at)| flat.distance_m(**at));
        let Some((goal, &place)) = nearest else { return };
        let rested = cars
            .into_iter()
            .map(|car| (car, roads.ms(self.fleet.cars[car_of(car.driver)].at, goal).into()));
        let advised = Call { scope: Scope::All, pickup, place, chosen }.choose(policy, rested);
        let Some(car) = advised.first().map(|(driver, _)| car_of(*driver)) else { return };
        self.driver_actors[car].advised_at = Some(now);
        self.driver_actors[car].goal = self.fleet.cars[car].follows_advice.then_some(goal);
        self.show_free(now_ms, car);
        self.queue.push(now_ms.max(self.fleet.cars[car].ready_ms), SimEvent::Reposition(car, now));
    }

    /// Drives a car on to its next junction, unless an offer or newer advice has come.
    pub(super) fn reposition(&mut self, now_ms: u64, car: usize, advised_at: WallMs) {
        if self.driver_actors[car].advised_at == Some(advised_at)
            && let Some(goal) = self.driver_actors[car].goal
            && let Some(at_ms) = self.fleet.reposition(car, goal, now_ms)
        {
            self.show_free(now_ms, car);
            self.queue.push(at_ms, SimEvent::Reposition(car, advised_at));
        }
    }

    pub(super) fn idle_times(&self, car: usize) -> IdleTimes {
        (WallMs(self.fleet.cars[car].idle_since_ms), self.driver_actors[car].advised_at)
    }

    fn show_free(&mut self, now_ms: u64, car: usize) {
        let point = self.place(self.fleet.cars[car].at);
        self.cells.place_free(driver(car), point, self.idle_times(car), MonoMs(now_ms));
    }
}
