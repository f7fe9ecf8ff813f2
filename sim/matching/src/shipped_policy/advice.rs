//! Advice to idle drivers, and the way of those who follow it. Advice arrives at once, and is never lost.

use super::cells::Rest;
use super::rides::need;
use super::{Due, Run, car_of, driver};
use domain::geo::{self, Flat};
use domain::matching::advice::{self, Call};
use domain::positions::index::Query;
use proto::record::positions::cell::Seek;
use proto::{DriverId, MonoMs, Scope, WallMs};

impl Run<'_, '_> {
    /// Calls an idle car to the area of a rider.
    pub(super) fn advise(&mut self, now_ms: u64, rider: usize, chosen: Option<DriverId>) {
        let (policy, roads, now) = (&self.ours.policy, self.street.roads, WallMs(now_ms));
        let pickup = self.place(self.street.requests[rider].from);
        let query = Query {
            center: advice::area_center(pickup),
            radius_m: advice::RADIUS_M,
            need: Some(need()),
            seek: Seek::Rested(advice::rested_before(policy, now)),
            fresh_ms: u32::MAX,
            max: advice::CANDIDATES,
            ending_m: 0,
            scope: Scope::All,
        };
        let (cars, ..) = self.cells.near(&query, MonoMs(now_ms));
        let flat = Flat::around(query.center);
        let nearest = (0..).zip(roads.junctions()).min_by_key(|(_, at)| flat.distance_m(**at));
        let Some((goal, &place)) = nearest else { return };
        let rested = cars.into_iter().map(|car| match self.ours.roads {
            true => (car, roads.ms(self.street.cars[car_of(car.driver)].at, goal).into()),
            false => (car, geo::eta_ms(car.distance_m, policy.speed_cms, policy.detour_pct)),
        });
        let advised = Call { scope: Scope::All, pickup, place, chosen }.choose(policy, rested);
        let Some(car) = advised.first().map(|(driver, _)| car_of(*driver)) else { return };
        self.desks[car].advised_at = Some(now);
        self.desks[car].goal = self.street.cars[car].follows_advice.then_some(goal);
        self.show_free(now_ms, car);
        self.queue.push(now_ms.max(self.street.cars[car].ready_ms), Due::Reposition(car, now));
    }

    /// Drives a car on to its next junction, unless an offer or newer advice has come.
    pub(super) fn reposition(&mut self, now_ms: u64, car: usize, advised_at: WallMs) {
        if self.desks[car].advised_at == Some(advised_at)
            && let Some(goal) = self.desks[car].goal
            && let Some(at_ms) = self.street.reposition(car, goal, now_ms)
        {
            self.show_free(now_ms, car);
            self.queue.push(at_ms, Due::Reposition(car, advised_at));
        }
    }

    pub(super) fn rest(&self, car: usize) -> Rest {
        (WallMs(self.street.cars[car].idle_since_ms), self.desks[car].advised_at)
    }

    fn show_free(&mut self, now_ms: u64, car: usize) {
        let point = self.place(self.street.cars[car].at);
        self.cells.place_free(driver(car), point, self.rest(car), MonoMs(now_ms));
    }
}
