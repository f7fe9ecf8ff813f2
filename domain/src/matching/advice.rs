//! Advice to idle drivers where to wait. Rides take cars to places where few rides begin. So a
//! booking that finds no near car calls one long-idle car to its area, for the next rider there.
//!
//! This is the rebalancing of Alonso-Mora et al., *On-demand high-capacity ride-sharing via dynamic
//! trip-vehicle assignment* (2017), with slow pickups counted as misses. It needs no forecast, and
//! is silent while service is good.

use crate::geo::{cell_of, center_of};
use crate::policy::Policy;
use proto::record::positions::cell::Candidate;
use proto::rpc::Advice;
use proto::{DriverId, Point, Scope, Slot, WallMs};
use std::collections::BTreeMap;

/// The radius of the search for rested cars, in metres.
pub const RADIUS_M: u32 = 10_000;
/// Maximum number of cars in that search.
pub const CANDIDATES: u16 = 32;
/// The longest drive that is advised, and so the time for which advice holds, in milliseconds.
pub const DRIVE_MAX_MS: u64 = 20 * 60_000;
/// Maximum number of drivers that one booking tries to reach.
const DRIVERS_TRIED_MAX: usize = 3;

/// Returns true if a booking calls a car. `pickup_s` is the time that its first choice needs, or
/// `None` if it has found no driver.
pub fn is_due(policy: &Policy, pickup_s: Option<u32>) -> bool {
    let is_slow = |pickup_s: u32| pickup_s.saturating_mul(1_000) >= policy.advice_pickup_ms;
    policy.advice_pickup_ms > 0 && pickup_s.is_none_or(is_slow)
}

/// Returns the middle of a pickup's area. The advised driver has no offer, so they must not learn
/// where the rider is.
pub fn area_center(pickup: Point) -> Point {
    center_of(cell_of(pickup))
}

/// Returns the time before which a driver's rest must have begun.
pub fn rested_before(policy: &Policy, now: WallMs) -> WallMs {
    WallMs(now.0.saturating_sub(policy.advice_rest_ms.into()))
}

/// A booking's call for a car.
#[derive(Debug, Clone, Copy)]
pub struct Call {
    pub scope: Scope,
    pub pickup: Point,
    /// The place on a road that is nearest to the [`area_center`].
    pub place: Point,
    /// The driver whom the booking asks for its own ride.
    pub chosen: Option<DriverId>,
}

impl Call {
    /// Returns the drivers to try until one has the advice, the nearest first. `rested` has each
    /// car with its driving time to the place, in milliseconds.
    pub fn choose(
        &self,
        policy: &Policy,
        rested: impl Iterator<Item = (Candidate, u64)>,
    ) -> Vec<(DriverId, Advice)> {
        let Self { scope, pickup, place, chosen } = *self;
        let has_queue = |point| policy.queue_zones.at(scope, point).is_some();
        if has_queue(pickup) || has_queue(place) {
            return Vec::new();
        }
        let area = cell_of(pickup);
        let mut advised: Vec<_> = rested
            .filter(|(car, eta_ms)| Some(car.driver) != chosen && *eta_ms <= DRIVE_MAX_MS)
            .filter(|(car, _)| cell_of(car.point) != area && !has_queue(car.point))
            .map(|(car, eta_ms)| {
                let eta_s = u32::try_from(eta_ms.div_ceil(1_000)).unwrap_or(u32::MAX);
                (car.driver, Advice { place, eta_s })
            })
            .collect();
        advised.sort_by_key(|(driver, advice)| (advice.eta_s, *driver));
        advised.truncate(DRIVERS_TRIED_MAX);
        advised
    }
}

/// When riders last called a car, so that nobody can herd the fleet by booking and cancelling.
///
/// Riders of one slot count as one. That bounds the table at 65,536 entries, and no tenant can use
/// up those of another.
#[derive(Debug, Default)]
pub struct CallLimiter(BTreeMap<Slot, WallMs>);

impl CallLimiter {
    /// Returns true if a rider may call a car now, and then counts the call.
    pub fn admit(&mut self, policy: &Policy, rider: Slot, now: WallMs) -> bool {
        let is_admitted = self.0.get(&rider).is_none_or(|at| *at < rested_before(policy, now));
        if is_admitted {
            self.0.insert(rider, now);
        }
        is_admitted
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::policy::zone::QueueZone;

    fn north(degrees: f64) -> Point {
        Point::from_degrees(40.75 + degrees, -73.98).unwrap()
    }

    /// Returns who is tried, of cars with a position and a driving time in minutes. The booking has
    /// chosen car 0.
    fn tried(policy: &Policy, cars: &[(f64, u64)]) -> Vec<u64> {
        let (pickup, chosen) = (north(0.0), Some(DriverId::from_raw(0)));
        let call = Call { scope: Scope::All, pickup, place: area_center(pickup), chosen };
        let cars = (0..).zip(cars).map(|(id, (degrees, minutes))| {
            let car =
                Candidate { point: north(*degrees), ..samples::candidate(DriverId::from_raw(id)) };
            (car, minutes * 60_000)
        });
        call.choose(policy, cars).iter().map(|(driver, _)| driver.to_raw()).collect()
    }

    #[test]
    fn a_booking_calls_a_car_if_none_is_within_three_minutes() {
        let calls = |policy| [Some(179), Some(180), None].map(|it| is_due(&policy, it));
        assert_eq!(calls(Policy::default()), [false, true, true]);
        assert_eq!(calls(Policy { advice_pickup_ms: 0, ..Policy::default() }), [false; 3]);
    }

    #[test]
    fn the_nearest_three_by_road_are_tried_unless_they_are_chosen_there_or_too_far() {
        let policy = Policy::default();
        assert_eq!(tried(&policy, &[(0.02, 4), (0.0, 1), (0.02, 21), (0.03, 20)]), [3]);
        assert_eq!(
            tried(&policy, &[(0.02, 4), (0.02, 9), (0.03, 8), (0.04, 6), (0.05, 7)]),
            [3, 4, 2]
        );
    }

    #[test]
    fn a_queue_zone_neither_calls_nor_loses_a_car() {
        let tried_with_zone_at = |degrees: f64| {
            let corner = |(lat, lng): (f64, f64)| Point::from_degrees(lat + degrees, lng).unwrap();
            let ring = [(40.749, -73.99), (40.749, -73.97), (40.751, -73.98)].map(corner).into();
            let zone = QueueZone {
                name: "rank".into(),
                ring,
                grace_ms: 0,
                refusals: 1,
                queue: true,
                tenant: None,
            };
            let policy = Policy { queue_zones: vec![zone].into(), ..Policy::default() };
            tried(&policy, &[(0.01, 4), (0.02, 5), (0.03, 6)])
        };
        assert!(tried_with_zone_at(0.0).is_empty());
        assert_eq!(tried_with_zone_at(0.02), [2]);
    }
}
