//! The estimated driving times that riders' streams send with each position.
//!
//! A search of the roads costs more than sending the position, and its result changes slowly. So an
//! estimate is kept for 15 seconds, or until the car has moved by a tenth of its distance to the
//! goal. At 10 m/s, a car that is 3 km away gets a new estimate every 15 seconds, and one on its
//! last 100 m gets one every second.

use domain::geo::distance_m;
use proto::record::CityId;
use proto::rpc::LastPosition;
use proto::{DriverId, Point};
use std::collections::{BTreeMap, BTreeSet};

/// How many positions are sent with the same estimate at most. Streams send one a second.
const USES_MAX: u8 = 15;
/// An estimate is outdated once the car has moved by its distance to the goal, divided by this.
const DISTANCE_DIVISOR: u32 = 10;
/// How many driving times are estimated before other tasks run. With roads, one takes up to about
/// 0.1 ms, so this many take 3 ms.
const ESTIMATES_PER_YIELD: usize = 32;

/// A driver, the place to which they are heading, and the city of the booking.
pub(super) type DriverDestination = (DriverId, Point, CityId);

#[derive(Debug, Clone, Copy)]
struct Estimate {
    eta_s: u32,
    /// Where the car was.
    from: Point,
    valid_within_m: u32,
    uses: u8,
}

/// The estimates for the cars that riders watch on this node.
#[derive(Debug, Default)]
pub(super) struct ArrivalEstimates(BTreeMap<DriverDestination, Estimate>);

impl ArrivalEstimates {
    /// Renews the outdated estimates of these ways, and forgets all other ways. Call it once a
    /// second.
    pub(super) async fn update(
        &mut self,
        ways: BTreeSet<DriverDestination>,
        positions: &BTreeMap<DriverId, LastPosition>,
        eta_s: impl Fn(CityId, LastPosition, Point) -> u32,
    ) {
        self.0.retain(|way @ (driver, ..), estimate| {
            estimate.uses += 1;
            let is_near = |car: &LastPosition| {
                distance_m(estimate.from, car.point) <= estimate.valid_within_m
            };
            estimate.uses < USES_MAX
                && ways.contains(way)
                && positions.get(driver).is_none_or(is_near)
        });
        let missing: Vec<_> = ways.into_iter().filter(|way| !self.0.contains_key(way)).collect();
        for batch in missing.chunks(ESTIMATES_PER_YIELD) {
            for &(driver, to, city) in batch {
                let Some(&car @ LastPosition { point: from, .. }) = positions.get(&driver) else {
                    continue;
                };
                let valid_within_m = distance_m(from, to) / DISTANCE_DIVISOR;
                let estimate =
                    Estimate { eta_s: eta_s(city, car, to), from, valid_within_m, uses: 0 };
                self.0.insert((driver, to, city), estimate);
            }
            if batch.len() == ESTIMATES_PER_YIELD {
                tokio::task::yield_now().await;
            }
        }
    }

    /// Returns the estimated driving time in seconds. `None` if the car has not been located
    /// lately.
    pub(super) fn eta_s(&self, way: DriverDestination) -> Option<u32> {
        self.0.get(&way).map(|estimate| estimate.eta_s)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures_util::FutureExt;
    use proto::WallMs;
    use std::cell::Cell;

    /// Returns how many searches an update makes before it yields. All cars are equally far from
    /// their goal.
    fn count_searches(estimates: &mut ArrivalEstimates, cars: usize, away_m: i32) -> usize {
        let [goal, point] = [0, away_m].map(|m| Point::from_e7(90 * m, 0).unwrap());
        let fix = |driver| LastPosition {
            driver,
            point,
            at: WallMs(1),
            pinged_at: WallMs(1),
            accuracy_m: 0,
            course: None,
        };
        let drivers = || (1..).take(cars).map(DriverId::from_raw);
        let ways = drivers().map(|driver| (driver, goal, CityId(1))).collect();
        let positions = drivers().map(|driver| (driver, fix(driver))).collect();
        let searches = Cell::new(0);
        let eta_s = |_, _, _| {
            searches.update(|count| count + 1);
            60
        };
        estimates.update(ways, &positions, eta_s).now_or_never();
        searches.get()
    }

    #[test]
    fn a_driving_time_is_estimated_every_15_seconds_and_more_often_near_the_goal() {
        let mut estimates = ArrivalEstimates::default();
        let mut drive = |from_m: i32, seconds| -> usize {
            (0..seconds).map(|second| count_searches(&mut estimates, 1, from_m - 10 * second)).sum()
        };
        assert_eq!(drive(5_000, 60), 4);
        assert_eq!(drive(80, 8), 8);
        count_searches(&mut estimates, 0, 0);
        assert!(estimates.0.is_empty(), "nobody watches the car any more");
    }

    #[tokio::test]
    async fn other_tasks_run_while_the_driving_times_of_many_rides_are_estimated() {
        let searches = count_searches(&mut ArrivalEstimates::default(), 3 * ESTIMATES_PER_YIELD, 0);
        assert_eq!(searches, ESTIMATES_PER_YIELD);
    }
}
