//! The streets under the cars of the live map.

use super::frame::place;
use api::{BoxPoint, Street, Streets};
use proto::record::admin::map::MapBox;
use roads::Roads;

/// Maximum number of streets on a map.
const STREETS_MAX: usize = 20_000;
/// Points that are nearer to the last one are left out. It is a thousandth of the box, about one
/// pixel.
const DETAIL: u32 = 10;

/// Returns the fastest streets of a box.
pub(crate) fn streets(roads: &Roads, within: &MapBox) -> Streets {
    let mut all = roads.streets_in(within);
    let street = |(kmh, line): (u8, &[proto::Point])| Street {
        kmh,
        line: simplified(line.iter().map(|point| place(within, *point))),
    };
    let streets = all.by_ref().take(STREETS_MAX).map(street).collect();
    Streets { partial: all.next().is_some(), streets }
}

/// Leaves out points of a line that would not be seen. The ends stay, so that streets meet.
fn simplified(line: impl Iterator<Item = BoxPoint>) -> Vec<i32> {
    let mut kept: Vec<BoxPoint> = Vec::new();
    let mut skipped = None;
    for point in line {
        let is_near = |last: &BoxPoint| {
            last[0].abs_diff(point[0]) < DETAIL && last[1].abs_diff(point[1]) < DETAIL
        };
        skipped = kept.last().is_some_and(is_near).then_some(point);
        if skipped.is_none() {
            kept.push(point);
        }
    }
    kept.extend(skipped);
    kept.concat()
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::Point;
    use roads::{Plan, Settings, build};

    #[test]
    fn a_line_keeps_its_ends_and_what_can_be_seen() {
        let line = |points: &[BoxPoint]| simplified(points.iter().copied());
        assert_eq!(line(&[[0, 0], [9, 9], [10, 9], [50, 50]]), [0, 0, 10, 9, 50, 50]);
        assert_eq!(line(&[[0, 0], [40, 0], [45, 3], [47, 3]]), [0, 0, 40, 0, 47, 3]);
        assert_eq!(line(&[[i32::MIN, 0], [i32::MAX, 0]]), [i32::MIN, 0, i32::MAX, 0]);
    }

    #[test]
    fn the_streets_of_a_town_are_lines_in_the_box() {
        let source = concat!(env!("CARGO_MANIFEST_DIR"), "/../roads/tests/town.osm");
        let plan = Plan { sources: vec![source.into()], left_hand: false };
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("town.roads");
        build(&plan, &file, &indicatif::ProgressBar::hidden()).unwrap();
        let roads = Roads::open(&file, &Settings::default()).unwrap();
        let point = |lat, lng| Point::from_degrees(lat, lng).unwrap();
        let within = MapBox { south_west: point(41.0, -8.0), north_east: point(41.003, -7.995) };
        let Streets { partial, streets } = streets(&roads, &within);
        assert!(!partial && streets.len() > 30, "{} streets", streets.len());
        let corner = |street: &Street| street.line.chunks(2).any(|point| point == [0, 0]);
        assert!(streets.iter().any(corner), "a street begins in the south-western corner");
    }
}
