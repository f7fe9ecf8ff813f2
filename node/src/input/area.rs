//! Reads the box of a map.

use http_server::problem::Problem;
use proto::Point;
use proto::record::admin::map::MapBox;

/// The smallest width and height, in 1e-7 degrees: some ten metres.
const SIZE_MIN_E7: i64 = 1_000;

/// Reads a box of the form `SOUTH,WEST,NORTH,EAST`, in degrees. A box whose west is greater than
/// its east crosses 180 degrees.
pub(crate) fn map_box(text: &str) -> Result<MapBox, Problem> {
    let numbers: Result<Vec<f64>, _> = text.split(',').map(|it| it.trim().parse()).collect();
    let Ok([south, west, north, east]) = numbers.as_deref() else {
        let form = "must be four numbers, SOUTH,WEST,NORTH,EAST, as in 40.70,-74.02,40.80,-73.93";
        return Err(Problem::bad_request("box", form));
    };
    let corner = |lat: f64, lng: f64| {
        Point::from_degrees(lat, lng).map_err(|error| Problem::bad_request("box", error))
    };
    let within = MapBox { south_west: corner(*south, *west)?, north_east: corner(*north, *east)? };
    if within.height_e7() < SIZE_MIN_E7 || within.width_e7() < SIZE_MIN_E7 {
        let size = "must have a greater north than south, and be 0.0001 degrees large or more";
        return Err(Problem::bad_request("box", size));
    }
    Ok(within)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_box_has_four_edges_and_some_size() {
        let city = map_box("40.70, -74.02,40.80,-73.93").unwrap();
        assert_eq!((city.width_e7(), city.height_e7()), (900_000, 1_000_000));
        assert_eq!(map_box("-20,176,-15,-178").unwrap().width_e7(), 60_000_000);
        assert_eq!(map_box("-90,-180,90,180").unwrap().width_e7(), 3_600_000_000);
        let wrong =
            ["", "1,2,3", "1,2,3,4,5", "a,b,c,d", "1,2,NaN,4", "1,2,91,4", "2,1,1,2", "1,1,1,2"];
        for text in wrong {
            assert!(map_box(text).is_err(), "{text}");
        }
    }
}
