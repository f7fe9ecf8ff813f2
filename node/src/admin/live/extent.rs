//! The smallest box with nearly all cars and waiting bookings of the cluster.

use api::LiveExtent;
use proto::record::admin::map::{MapBox, MapPlace};

/// On each side, one in this many cars may be left out as an outlier. A phone with a wrong position
/// would otherwise make the box as large as the world.
const CARS_PER_OUTLIER: u64 = 200;
/// The smallest width and height, in 1e-7 degrees: about a kilometre.
const SIZE_MIN_E7: i64 = 100_000;
const HALF_CIRCLE_E7: i64 = 1_800_000_000;

/// Returns the box around nearly all of the cars and bookings in these places. All values are 0 if
/// there are none.
pub(super) fn extent(places: &[MapPlace]) -> LiveExtent {
    // Longitudes are measured from the fullest place, so that a city may lie at 180 degrees.
    let Some(fullest) = places.iter().max_by_key(|place| place.count) else {
        return LiveExtent::default();
    };
    let corner = fullest.within.south_west;
    let here = MapBox { south_west: corner, north_east: corner };
    let least = |place: &MapPlace| here.offset_e7(place.within.south_west);
    // The north-eastern corner is measured from the other one, because a place may be wide.
    let most = |place: &MapPlace| {
        let (east, north) = least(place);
        (east + place.within.width_e7(), north + place.within.height_e7())
    };
    let west = trimmed_min(places, |place| least(place).0);
    let south = trimmed_min(places, |place| least(place).1);
    let east = -trimmed_min(places, |place| -most(place).0);
    let north = -trimmed_min(places, |place| -most(place).1);
    let (west, east) = widen_range(west, east);
    let (south, north) = widen_range(south, north);
    let (lat_e7, lng_e7) = corner.to_e7();
    let lat = |north: i64| degrees((i64::from(lat_e7) + north).clamp(-900_000_000, 900_000_000));
    let lng = |east: i64| {
        let lng_e7 = i64::from(lng_e7) + east + HALF_CIRCLE_E7;
        degrees(lng_e7.rem_euclid(2 * HALF_CIRCLE_E7) - HALF_CIRCLE_E7)
    };
    LiveExtent { south: lat(south), west: lng(west), north: lat(north), east: lng(east) }
}

/// Returns the minimum coordinate, ignoring a few outlying cars.
fn trimmed_min(places: &[MapPlace], value: impl Fn(&MapPlace) -> i64) -> i64 {
    let total: u64 = places.iter().map(|place| u64::from(place.count)).sum();
    let mut values: Vec<(i64, u64)> =
        places.iter().map(|place| (value(place), place.count.into())).collect();
    values.sort_unstable();
    let mut outside = 0;
    let inside = values.iter().find(|(_, count)| {
        outside += count;
        outside > total / CARS_PER_OUTLIER
    });
    inside.map_or(0, |(value, _)| *value)
}

/// Makes a range at least [`SIZE_MIN_E7`] long.
fn widen_range(from: i64, to: i64) -> (i64, i64) {
    let missing = (SIZE_MIN_E7 - (to - from)).max(0);
    (from - missing / 2, to + missing / 2)
}

fn degrees(e7: i64) -> f64 {
    i32::try_from(e7).map_or(0.0, |e7| f64::from(e7) / 1e7)
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::Point;

    fn place(south: f64, west: f64, size: f64, count: u32) -> MapPlace {
        let point = |lat, lng| Point::from_degrees(lat, lng).unwrap();
        let north_east = point(south + size, west + size);
        MapPlace { within: MapBox { south_west: point(south, west), north_east }, count }
    }

    fn edges(places: &[MapPlace]) -> [f64; 4] {
        let LiveExtent { south, west, north, east } = extent(places);
        [south, west, north, east]
    }

    #[test]
    fn a_few_lost_phones_do_not_enlarge_the_map() {
        let city = [place(40.0, -74.0, 0.5, 600), place(40.5, -73.5, 0.25, 400)];
        assert_eq!(edges(&city), [40.0, -74.0, 40.75, -73.25]);
        let lost = [place(0.0, 0.0, 0.0, 3), place(-80.0, 170.0, 0.0, 2)];
        assert_eq!(edges(&[city, lost].concat()), [40.0, -74.0, 40.75, -73.25]);
        let town = place(30.0, -90.0, 0.0, 100);
        assert_eq!(edges(&[&city[..], &[town]].concat()), [30.0, -90.0, 40.75, -73.25]);
    }

    #[test]
    fn one_car_has_some_room_around_it_and_no_car_has_no_box() {
        assert_eq!(edges(&[place(10.0, 20.0, 0.0, 1)]), [9.995, 19.995, 10.005, 20.005]);
        assert_eq!(edges(&[]), [0.0; 4]);
    }

    #[test]
    fn a_city_may_lie_on_the_date_line() {
        let parts = [place(-17.0, 179.0, 0.5, 9), place(-17.0, -180.0, 0.5, 8)];
        assert_eq!(edges(&parts), [-17.0, 179.0, -16.5, -179.5]);
    }
}
