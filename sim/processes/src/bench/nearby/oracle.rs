//! Searches over all cars, to check the responses of nodes.

use super::super::traffic::Car;
use h3o::LatLng;
use proto::Point;
use proto::edge::FoundDriver;
use std::collections::BTreeMap;

/// The largest difference between two ways to compute a distance on the globe, with rounding, in
/// metres.
const DISTANCE_TOLERANCE_M: f64 = 2.0;
/// The length of a degree of latitude, in metres, rounded down. Cars that are too far north or
/// south by this value are surely outside the radius.
const DEGREE_M_MIN: f64 = 110_000.0;

/// A search with its response.
#[derive(Debug, Clone)]
pub(super) struct SearchResponse {
    pub(super) center: Point,
    pub(super) drivers: Vec<FoundDriver>,
}

fn distance_m(a: Point, b: Point) -> f64 {
    let at = |point: Point| LatLng::new(point.lat(), point.lng()).ok();
    at(a).zip(at(b)).map_or(f64::INFINITY, |(a, b)| a.distance_m(b))
}

/// Returns how many responses do not contain exactly the nearest cars.
pub(super) fn count_mismatches(
    responses: &[SearchResponse],
    cars: &[Car],
    radius_m: u32,
    nearest: usize,
) -> usize {
    let places: BTreeMap<_, Point> = cars.iter().map(|car| (car.driver, car.point())).collect();
    let right = |responded: &&SearchResponse| {
        let true_places = responded.drivers.iter().all(|one| {
            let stated = f64::from(one.distance_m);
            places.get(&one.driver) == Some(&one.point)
                && (distance_m(responded.center, one.point) - stated).abs() <= DISTANCE_TOLERANCE_M
        });
        true_places && is_nearest(responded, cars, f64::from(radius_m), nearest)
    };
    responses.iter().filter(|responded| !right(responded)).count()
}

fn is_nearest(responded: &SearchResponse, cars: &[Car], radius_m: f64, nearest: usize) -> bool {
    let SearchResponse { center, drivers } = responded;
    let reach_deg = (radius_m + DISTANCE_TOLERANCE_M) / DEGREE_M_MIN;
    let close = cars.iter().filter(|car| (car.point().lat() - center.lat()).abs() <= reach_deg);
    let mut all: Vec<f64> = close.map(|car| distance_m(*center, car.point())).collect();
    all.retain(|distance| *distance <= radius_m + DISTANCE_TOLERANCE_M);
    all.sort_unstable_by(f64::total_cmp);
    // Cars at the very edge of the radius may be included or not.
    let surely =
        all.iter().filter(|distance| **distance <= radius_m - DISTANCE_TOLERANCE_M).count();
    let count = drivers.len();
    if count > nearest || count < surely.min(nearest) || count > all.len() {
        return false;
    }
    let stated = drivers.iter().map(|one| f64::from(one.distance_m));
    stated.zip(&all).all(|(stated, truth)| (stated - truth).abs() <= DISTANCE_TOLERANCE_M)
}

#[cfg(test)]
mod tests {
    use super::super::super::traffic::CarGroup;
    use super::*;
    use proto::record::rides::driver::DriverStatus;
    use proto::{DriverId, WallMs};
    use sim_harness::rounding::saturating_u32;

    #[test]
    fn the_nearest_are_right_and_whatever_else_is_wrong() {
        let drivers: Vec<DriverId> = (0..2_000).map(DriverId::from_raw).collect();
        let cars = CarGroup::spread(&drivers, 1, 0, 1).remove(0).cars().to_vec();
        let center = cars[7].point();
        let mut all: Vec<FoundDriver> = cars
            .iter()
            .map(|car| FoundDriver {
                driver: car.driver,
                point: car.point(),
                distance_m: saturating_u32(distance_m(center, car.point())),
                at: WallMs(1),
                status: DriverStatus::Free,
                kind: None,
            })
            .collect();
        all.sort_by_key(|one| one.distance_m);
        let responded =
            |drivers: &[FoundDriver]| [SearchResponse { center, drivers: drivers.to_vec() }];
        let check =
            |drivers: &[FoundDriver]| count_mismatches(&responded(drivers), &cars, 5_000, 20);
        assert_eq!(all[0].distance_m, 0);
        assert_eq!(check(&all[..20]), 0);
        assert_eq!(check(&all[..19]), 1, "one is missing");
        assert_eq!(check(&all[1..21]), 1, "the nearest is missing");
        assert_eq!(check(&all[..21]), 1, "one too many");
        let mut elsewhere = all[..20].to_vec();
        elsewhere[3].point = all[500].point;
        assert_eq!(check(&elsewhere), 1, "one is at a wrong position");
    }
}
