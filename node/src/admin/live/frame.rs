//! Converts the picture of a box to the JSON types of the live map.

use super::merge::Cars;
use api::{BoxPoint, LiveBookings, LiveCars, LiveCell, LiveCellPart, LiveCells};
use domain::admin::map::outline;
use h3o::{CellIndex, Resolution};
use membership::View;
use proto::record::admin::map::{CELLS_MAX, CarState, MapBooking, MapBox, MapCell};
use proto::{NodeId, Point, WallMs};
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

/// The number of the last column and row of a box.
const GRID_MAX: i64 = 9_999;

/// Returns a point in the units of a box: 0 to 9,999 from west to east and from south to north.
fn grid_position(within: &MapBox, point: Point) -> BoxPoint {
    let (east, north) = within.offset_e7(point);
    [scaled(east, within.width_e7()), scaled(north, within.height_e7())]
}

#[expect(clippy::cast_possible_truncation, reason = "points far outside get the extreme values")]
fn scaled(offset: i64, size: i64) -> i32 {
    let size = size.max(1);
    // Rounded to the nearest unit. Floats are exact here, because all numbers are below 2^53. Some
    // processors take several times longer to divide integers.
    let units = (2 * GRID_MAX * offset + size) as f64 / (2 * size) as f64;
    units.floor() as i32
}

pub(super) fn cars(within: &MapBox, cars: &Cars, partial: bool) -> LiveCars {
    let shown = cars.shown.len();
    let mut live = LiveCars {
        share: cars.share(),
        partial,
        id: Vec::with_capacity(shown),
        x: Vec::with_capacity(shown),
        y: Vec::with_capacity(shown),
        state: String::with_capacity(shown),
        to: Vec::with_capacity(shown),
    };
    for car in &cars.shown {
        let [x, y] = grid_position(within, car.point);
        let (letter, stop) = match car.state {
            CarState::Free => ('F', None),
            CarState::Offered => ('O', None),
            CarState::ToPickup(stop) => ('P', Some(stop)),
            CarState::WithRider(stop) => ('R', stop),
        };
        live.id.push(car.driver.digits());
        live.x.push(x);
        live.y.push(y);
        live.state.push(letter);
        live.to.push(stop.map(|stop| grid_position(within, stop)));
    }
    live
}

pub(super) fn bookings(
    within: &MapBox,
    bookings: &[MapBooking],
    partial: bool,
    now: WallMs,
) -> LiveBookings {
    let mut live = LiveBookings { partial, ..LiveBookings::default() };
    for MapBooking { booking, pickup } in bookings {
        let [x, y] = grid_position(within, *pickup);
        let age_s = now.since(booking.created_at()) / 1_000;
        live.id.push(booking.digits());
        live.x.push(x);
        live.y.push(y);
        live.age_s.push(u32::try_from(age_s).unwrap_or(u32::MAX));
    }
    live
}

/// Converts supply and demand. `touching` has the cells that touch the box. If they are too many,
/// it is `None`, and the busiest cells are shown. The cells of `silent` nodes have no owner.
pub(super) fn cells(
    within: &MapBox,
    touching: Option<&[CellIndex]>,
    sums: &BTreeMap<u64, MapCell>,
    view: &View,
    silent: &BTreeSet<NodeId>,
) -> LiveCells {
    let busiest = || {
        let mut busiest: Vec<&MapCell> = sums.values().collect();
        busiest.sort_by_key(|it| Reverse(it.free + it.waiting + it.recent));
        let cells = busiest.into_iter().take(CELLS_MAX);
        cells.filter_map(|it| CellIndex::try_from(it.cell).ok()).collect()
    };
    let cells = touching.map_or_else(busiest, <[CellIndex]>::to_vec);
    let part = |cell: CellIndex| {
        let center = cell.center_child(Resolution::Eight);
        let owner = center.and_then(|center| view.cell_owner(view.ring_key(center)));
        let corners = outline(cell).into_iter().map(|corner| grid_position(within, corner));
        LiveCellPart {
            outline: corners.collect(),
            owner: owner.filter(|owner| !silent.contains(owner)),
        }
    };
    let cell = |cell: CellIndex| {
        let sum = sums.get(&u64::from(cell));
        let LiveCellPart { outline, owner } = part(cell);
        let is_part = |child: &CellIndex| {
            cell.resolution() == Resolution::Seven && view.ring_key(*child) == u64::from(*child)
        };
        LiveCell {
            h3: cell.to_string(),
            outline,
            owner,
            parts: cell.children(Resolution::Eight).take_while(is_part).map(part).collect(),
            free: sum.map_or(0, |sum| sum.free),
            waiting: sum.map_or(0, |sum| sum.waiting),
            recent: sum.map_or(0, |sum| sum.recent),
        }
    };
    let partial = !silent.is_empty();
    LiveCells { partial, cells: cells.into_iter().map(cell).collect() }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use proto::record::admin::map::MapCar;
    use proto::{BookingId, DriverId, Slot};

    fn point(lat: f64, lng: f64) -> Point {
        Point::from_degrees(lat, lng).unwrap()
    }

    fn city() -> MapBox {
        MapBox { south_west: point(40.0, -74.0), north_east: point(41.0, -73.0) }
    }

    #[test]
    fn a_box_has_ten_thousand_columns_and_rows() {
        assert_eq!(grid_position(&city(), point(40.0, -74.0)), [0, 0]);
        assert_eq!(grid_position(&city(), point(41.0, -73.0)), [9_999, 9_999]);
        assert_eq!(grid_position(&city(), point(40.5, -73.75)), [2_500, 5_000]);
        assert_eq!(grid_position(&city(), point(39.0, -75.0)), [-9_999, -9_999]);
        let tiny = MapBox { south_west: point(0.0, 0.0), north_east: point(0.0001, 0.0001) };
        assert_eq!(grid_position(&tiny, point(-90.0, 179.0)), [i32::MAX, i32::MIN]);
    }

    #[test]
    fn each_car_has_one_place_in_every_list() {
        let stop = point(41.0, -73.0);
        let states = [
            CarState::Free,
            CarState::Offered,
            CarState::ToPickup(stop),
            CarState::WithRider(Some(stop)),
        ];
        let shown = (7..).zip(states).map(|(raw, state)| MapCar {
            driver: DriverId::from_raw(raw),
            point: point(40.0, -73.0),
            at: WallMs(1),
            state,
        });
        let live = cars(&city(), &Cars { shown: shown.collect(), total: 8 }, true);
        assert_eq!((live.share, live.partial, live.state.as_str()), (0.5, true, "FOPR"));
        assert_eq!((live.x, live.y), (vec![9_999; 4], vec![0; 4]));
        assert_eq!(live.id[0], "0000000000007");
        assert_eq!(live.to, [None, None, Some([9_999, 9_999]), Some([9_999, 9_999])]);
    }

    #[test]
    fn a_booking_is_as_old_as_its_id() {
        let booking = BookingId::generate(Slot(1), WallMs(10_000), 1);
        let waiting = [MapBooking { booking, pickup: point(40.0, -74.0) }];
        let live = bookings(&city(), &waiting, false, WallMs(12_999));
        assert_eq!((live.age_s, live.x, live.id[0].len()), (vec![2], vec![0], 26));
    }

    proptest! {
        #[test]
        fn floats_give_the_same_places_as_integers(
            offset in -5_400_000_000..=5_400_000_000_i64, size in 1..=3_600_000_000_i64,
        ) {
            let units = (2 * GRID_MAX * offset + size).div_euclid(2 * size);
            let units = units.clamp(i32::MIN.into(), i32::MAX.into());
            prop_assert_eq!(i64::from(scaled(offset, size)), units);
        }
    }
}
