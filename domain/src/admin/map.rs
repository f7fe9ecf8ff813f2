//! The live map: which cars it shows if there are too many, and which H3 cells are in its box.

use crate::geo::center_of;
use h3o::{CellIndex, LatLng, Resolution};
use proto::record::admin::map::{CARS_MAX, CELLS_MAX, MapBox, MapCar};
use proto::slot::frozen_hash;
use proto::{DriverId, Point};
use std::collections::BTreeSet;

/// No point of a ring key is farther from its centre, in 1e-7 degrees of latitude: 5.5 km.
pub const KEY_REACH_E7: i64 = 500_000;
/// No point of an r5 cell is farther from the centre of a ring key in it, in the same unit: 28 km.
pub const PARENT_REACH_E7: i64 = 2_500_000;

/// Returns the rank of a driver's car. A map with too many cars shows those with the lowest ranks,
/// so the same cars stay on it.
///
/// A driver's partition comes from a hash of the same number, with its bytes in the other order. So
/// the shown drivers belong to all partitions.
pub fn rank(driver: DriverId) -> u64 {
    frozen_hash(&driver.to_raw().to_le_bytes())
}

/// Selects the [`CARS_MAX`] cars with the lowest ranks, and counts all.
#[derive(Debug)]
pub struct Selection {
    cars: Vec<(u64, MapCar)>,
    /// Cars with a higher rank are only counted.
    limit: u64,
    total: u32,
}

impl Selection {
    /// Returns an empty selection of cars whose ranks are at most `limit`.
    pub const fn up_to(limit: u64) -> Self {
        Self { cars: Vec::new(), limit, total: 0 }
    }

    /// Adds a car. Each driver must be added only once.
    pub fn add(&mut self, car: MapCar) {
        self.total = self.total.saturating_add(1);
        let rank = rank(car.driver);
        if rank <= self.limit {
            self.cars.push((rank, car));
            if self.cars.len() == 2 * CARS_MAX {
                self.cut();
            }
        }
    }

    fn cut(&mut self) {
        if self.cars.len() > CARS_MAX {
            let last = CARS_MAX - 1;
            self.cars.select_nth_unstable_by_key(last, |(rank, _)| *rank);
            self.cars.truncate(CARS_MAX);
            self.limit = self.cars[last].0;
        }
    }

    /// Returns the selected cars in any order, and how many were added.
    pub fn finish(mut self) -> (Vec<MapCar>, u32) {
        self.cut();
        (self.cars.into_iter().map(|(_, car)| car).collect(), self.total)
    }
}

/// Returns the H3 cells that touch a box, at the finest of the resolutions 7, 6 and 5 that has at
/// most [`CELLS_MAX`]. `None` if all have more.
pub fn cells(within: &MapBox) -> Option<Vec<CellIndex>> {
    let resolutions = [Resolution::Seven, Resolution::Six, Resolution::Five];
    resolutions.into_iter().find_map(|resolution| cells_at(within, resolution))
}

/// Returns the cells of one resolution that touch a box. `None` if there are too many.
fn cells_at(within: &MapBox, resolution: Resolution) -> Option<Vec<CellIndex>> {
    let middle = within.middle();
    let middle = LatLng::new(middle.lat(), middle.lng()).ok()?.to_cell(resolution);
    let mut found = BTreeSet::from([middle]);
    let mut to_extend = vec![middle];
    while let Some(cell) = to_extend.pop() {
        for next in cell.grid_disk::<Vec<_>>(1) {
            if !found.contains(&next) && touches(next, within) {
                found.insert(next);
                to_extend.push(next);
            }
        }
        if found.len() > CELLS_MAX {
            return None;
        }
    }
    Some(found.into_iter().collect())
}

/// Returns the corners of a cell.
pub fn outline(cell: CellIndex) -> Vec<Point> {
    let corner = |at: &LatLng| Point::from_degrees(at.lat(), at.lng()).ok();
    cell.boundary().iter().filter_map(corner).collect()
}

/// Returns true if a cell's own box and this one have a point in common.
pub fn touches(cell: CellIndex, within: &MapBox) -> bool {
    let center = center_of(cell);
    let (east, north) = within.offset_e7(center);
    let here = MapBox { south_west: center, north_east: center };
    let corners = outline(cell).into_iter().map(|corner| here.offset_e7(corner));
    let mut least = (east, north);
    let mut most = (east, north);
    for (to_east, to_north) in corners {
        least = (least.0.min(east + to_east), least.1.min(north + to_north));
        most = (most.0.max(east + to_east), most.1.max(north + to_north));
    }
    least.0 <= within.width_e7() && least.1 <= within.height_e7() && most.0 >= 0 && most.1 >= 0
}

/// Returns false if no place within `reach_e7` of a cell's centre is in the box. Costs less than
/// [`touches`].
pub fn may_touch(cell: CellIndex, within: &MapBox, reach_e7: i64) -> bool {
    let center = center_of(cell);
    // How many times longer a degree of latitude is than one of longitude, rounded up.
    let stretch = match center.lat().abs() {
        lat if lat <= 60.0 => 2,
        lat if lat <= 80.0 => 6,
        _ => return true,
    };
    let (east, north) = within.offset_e7(center);
    let reach_east_e7 = stretch * reach_e7;
    (-reach_east_e7..=within.width_e7() + reach_east_e7).contains(&east)
        && (-reach_e7..=within.height_e7() + reach_e7).contains(&north)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::geo::cell_of;
    use proptest::prelude::*;
    use proto::WallMs;
    use proto::record::admin::map::CarState;

    fn car(raw: u64) -> MapCar {
        let point = Point::from_e7(0, 0).unwrap();
        MapCar { driver: DriverId::from_raw(raw), point, at: WallMs(0), state: CarState::Free }
    }

    fn selected(limit: u64, drivers: impl IntoIterator<Item = u64>) -> (BTreeSet<DriverId>, u32) {
        let mut selection = Selection::up_to(limit);
        drivers.into_iter().for_each(|raw| selection.add(car(raw)));
        let (cars, total) = selection.finish();
        (cars.into_iter().map(|car| car.driver).collect(), total)
    }

    #[test]
    fn of_too_many_cars_the_same_ones_are_shown_in_any_order() {
        let drivers: Vec<u64> = (0..35_000).collect();
        let (shown, total) = selected(u64::MAX, drivers.iter().copied());
        assert_eq!((shown.len(), total), (CARS_MAX, 35_000));
        let highest = shown.iter().map(|driver| rank(*driver)).max().unwrap();
        let lower = drivers.iter().filter(|raw| rank(DriverId::from_raw(**raw)) <= highest);
        assert_eq!(lower.count(), CARS_MAX, "no car with a lower rank is left out");
        assert_eq!(selected(u64::MAX, drivers.iter().rev().copied()), (shown.clone(), total));
        assert_eq!(selected(highest, drivers), (shown, total), "a limit saves work only");
        let slots: BTreeSet<u16> =
            selected(u64::MAX / 100, 0..70_000).0.iter().map(|it| it.slot().0 >> 12).collect();
        assert_eq!(slots.len(), 16, "drivers of all partitions are shown");
    }

    #[test]
    fn few_cars_are_all_shown() {
        assert_eq!(selected(u64::MAX, 1..=3).0.len(), 3);
        assert_eq!(selected(u64::MAX, []), (BTreeSet::new(), 0));
    }

    /// Returns a box of this size around a place, in degrees.
    fn around(lat: f64, lng: f64, height: f64, width: f64) -> MapBox {
        let wrapped = |lng: f64| (lng + 540.0).rem_euclid(360.0) - 180.0;
        let point = |lat: f64, lng| Point::from_degrees(lat.clamp(-90.0, 90.0), wrapped(lng));
        MapBox {
            south_west: point(lat - height / 2.0, lng - width / 2.0).unwrap(),
            north_east: point(lat + height / 2.0, lng + width / 2.0).unwrap(),
        }
    }

    #[test]
    fn a_larger_box_has_larger_cells_until_it_is_too_large() {
        let resolution = |size| {
            let cells = cells(&around(40.7, -74.0, size, size))?;
            assert!((1..=CELLS_MAX).contains(&cells.len()));
            cells.first().map(|cell| cell.resolution())
        };
        assert_eq!(resolution(0.001), Some(Resolution::Seven));
        assert_eq!(resolution(0.2), Some(Resolution::Seven));
        assert_eq!(resolution(0.8), Some(Resolution::Six));
        assert_eq!(resolution(2.0), Some(Resolution::Five));
        assert_eq!(resolution(20.0), None);
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(64))]
        #[test]
        fn every_place_of_a_box_is_in_one_of_its_cells(
            lat in -75.0..75.0, lng in -180.0..180.0, height in 0.001..1.0, width in 0.001..1.0,
            north in 0.0..1.0, east in 0.0..1.0,
        ) {
            let within = around(lat, lng, height, width);
            let place = around(
                lat + (north - 0.5) * height * 0.99,
                lng + (east - 0.5) * width * 0.99,
                0.0,
                0.0,
            );
            let place = place.south_west;
            prop_assert!(within.holds(place));
            let matched = cell_of(place);
            let key = matched.parent(Resolution::Six).unwrap();
            prop_assert!(may_touch(key, &within, KEY_REACH_E7));
            if let Some(cells) = cells(&within) {
                let at = LatLng::new(place.lat(), place.lng()).unwrap();
                let cell = at.to_cell(cells[0].resolution());
                prop_assert!(cells.contains(&cell), "{cell} of {within:?}");
                prop_assert!(touches(cell, &within) && may_touch(key, &within, PARENT_REACH_E7));
            }
        }
    }
}
