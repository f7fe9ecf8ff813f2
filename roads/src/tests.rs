//! Tests of the whole crate on an artificial town (`tests/town.osm`, with a map of it). Porto is
//! tested too, if `HANSOM_DATA` names the directory with its data.

mod addresses;
mod callers;
mod files;
mod limits;
mod map;

use crate::build::{BuildError, BuildInput, build, network};
use crate::file::{FileError, load, save};
use crate::places::Places;
use crate::roads::{OFF_ROAD_MAX_M, Roads, Settings};
use crate::routing::hierarchy::Direction;
use crate::source::access::ClosureReason;
use crate::{Map, Report, Road, SnapError, metres};
use indicatif::ProgressBar;
use proto::Point;
use std::path::PathBuf;

fn town() -> (Roads, Report) {
    let source = PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("tests/town.osm");
    let plan = BuildInput { sources: vec![source], ..BuildInput::default() };
    let (network, report) = network(&plan, &ProgressBar::hidden()).unwrap();
    (Roads::new(network, &Settings::default()), report)
}

/// Returns the place `x` columns east and `y` rows north of the town's first junction.
fn xy(x: f64, y: f64) -> Point {
    Point::from_degrees(41.0 + y / 1e3, -8.0 + x / 1e3).unwrap()
}

/// Returns the corners of a drive, in columns and rows.
fn corners(roads: &Roads, from: (f64, f64), to: (f64, f64)) -> Vec<(f64, f64)> {
    let route = roads.route(xy(from.0, from.1), xy(to.0, to.1)).unwrap();
    let tenth = |degrees: f64| (degrees * 1e4).round() / 10.0;
    let mut corners: Vec<_> =
        route.stops.iter().map(|(_, at)| (tenth(at.lng() + 8.0), tenth(at.lat() - 41.0))).collect();
    corners.dedup();
    let [start, goal] = [from, to].map(|(x, y)| roads.snap(xy(x, y)).unwrap());
    let mut points: Vec<Point> = route.stops.iter().map(|(_, at)| *at).collect();
    points.dedup();
    assert_eq!(roads.line_between(&start, &goal), points);
    assert!(route.stops.is_sorted_by_key(|stop| stop.0));
    assert_eq!(route.duration_ms(), roads.eta_ms(xy(from.0, from.1), xy(to.0, to.1)).unwrap());
    corners
}

#[test]
fn what_is_read_and_dropped_is_counted() {
    let (_, report) = town();
    let read = &report.read;
    let closed: Vec<_> = read.closed.iter().map(|(why, count)| (*why, *count)).collect();
    assert_eq!(closed, [(ClosureReason::NotForCars, 1), (ClosureReason::Ferry, 1)]);
    assert_eq!((read.barriers, read.signals), (1, 1));
    let r = &read.restrictions;
    assert_eq!((r.read, r.effective, r.through_ways), (10, 3, 1));
    assert_eq!((r.already_impossible, r.not_streets, r.ambiguous), (2, 1, 0));
    assert_eq!((r.other_vehicles, r.at_times, r.malformed), (2, 1, 1));
    // The build drops the island, the dead end of a one-way street, and the way north from the
    // corner in the south-west. That way is reached only by a U-turn where other ways lead on.
    assert_eq!((report.streets, report.edges, report.edges_dropped), (45, 83, 4));
    assert_eq!(report.states, 84, "one more state, within the restriction through a way");
}

/// Builds streets from OpenStreetMap's XML.
fn drawn(elements: &str) -> Roads {
    drawn_with(elements, false)
}

fn drawn_with(elements: &str, taxi_lanes: bool) -> Roads {
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(file.path(), format!("<osm version=\"0.6\">{elements}</osm>")).unwrap();
    let plan =
        BuildInput { sources: vec![file.path().to_owned()], taxi_lanes, ..BuildInput::default() };
    let (network, _) = network(&plan, &ProgressBar::hidden()).unwrap();
    Roads::new(network, &Settings::default())
}

fn node(id: u32, lat: f64, lon: f64, tags: &str) -> String {
    format!("<node id=\"{id}\" lat=\"{lat}\" lon=\"{lon}\">{tags}</node>")
}

fn way(id: u32, nodes: &[u32], tags: &str) -> String {
    let nodes: String = nodes.iter().map(|node| format!("<nd ref=\"{node}\"/>")).collect();
    format!("<way id=\"{id}\">{nodes}<tag k=\"highway\" v=\"residential\"/>{tags}</way>")
}

#[test]
fn an_element_that_a_file_has_twice_counts_once_with_its_tags() {
    let bollard = "<tag k=\"barrier\" v=\"bollard\"/>";
    let corners = [(1, 10.0, 20.0), (3, 10.0, 20.004), (4, 10.01, 20.0), (6, 10.01, 20.004)];
    let corners: String = corners.iter().map(|(id, lat, lon)| node(*id, *lat, *lon, "")).collect();
    let round = way(11, &[1, 4, 6, 3], "");
    let direct = way(10, &[1, 2, 3], "");
    for tags in [[bollard, ""], ["", bollard]] {
        let twice: String = tags.iter().map(|tags| node(2, 10.0, 20.002, tags)).collect();
        let roads = drawn(&format!("{corners}{twice}{direct}{direct}{round}"));
        let at = |lon| Point::from_degrees(10.0, lon).unwrap();
        let route = roads.route(at(20.001), at(20.003)).unwrap();
        assert!(route.length_m() > 2_000.0, "through the bollard: {} m", route.length_m());
        assert_eq!(roads.network().streets(), 3, "two halves and the way round");
    }
}

#[test]
fn an_element_counts_in_its_newest_version() {
    let corners = [(1, 10.0, 20.0), (3, 10.0, 20.004), (4, 10.01, 20.0), (6, 10.01, 20.004)];
    let corners: String = corners.iter().map(|(id, lat, lon)| node(*id, *lat, *lon, "")).collect();
    let round = way(11, &[1, 4, 6, 3], "");
    let place = node(2, 10.0, 20.002, "");
    let bollard = node(2, 10.0, 20.002, "<tag k=\"barrier\" v=\"bollard\"/>");
    let open = way(10, &[1, 2, 3], "");
    let closed = way(10, &[1, 2, 3], "<tag k=\"access\" v=\"no\"/>");
    let with = |attribute: &str, to: &str| to.replacen("id=", &format!("{attribute} id="), 1);
    let old = |element: &str| with("version=\"1\"", element);
    let new = |element: &str| with("version=\"2\"", element);
    for (elements, passes) in [
        ([old(&bollard), new(&place), open.clone()], true),
        ([old(&place), new(&bollard), open.clone()], false),
        ([place.clone(), old(&open), new(&closed)], false),
        ([place.clone(), new(&closed), old(&open)], false),
        ([place.clone(), old(&closed), new(&open)], true),
        // JOSM and histories keep deleted elements.
        ([place.clone(), with("action=\"delete\"", &open), String::new()], false),
        ([place.clone(), old(&open), new(&with("visible=\"false\"", &open))], false),
        ([place, way(10, &[], ""), open], true),
    ] {
        let elements = elements.concat();
        let roads = drawn(&format!("{corners}{elements}{round}"));
        let at = |lon| Point::from_degrees(10.0, lon).unwrap();
        let route = roads.route(at(20.001), at(20.003)).unwrap();
        assert_eq!(route.length_m() < 300.0, passes, "{elements}: {} m", route.length_m());
    }
}

#[test]
fn a_private_street_serves_its_own_addresses_and_no_through_traffic() {
    let private = "<tag k=\"access\" v=\"private\"/>";
    // A block of 1 by 3 km, and a street through its middle.
    let corners = [
        (1, 10.0, 20.0),
        (2, 10.0, 20.015),
        (3, 10.0, 20.03),
        (4, 10.01, 20.0),
        (5, 10.01, 20.015),
        (6, 10.01, 20.03),
        (7, 10.005, 20.015),
    ];
    let block = |middle: &str, gate: &str| {
        let nodes: String = corners
            .iter()
            .map(|(id, lat, lon)| node(*id, *lat, *lon, if *id == 7 { gate } else { "" }))
            .collect();
        let around = way(1, &[1, 2, 3, 6, 5, 4, 1], "");
        drawn(&format!("{nodes}{around}{}", way(2, &[2, 7, 5], middle)))
    };
    let at = |lat, lon| Point::from_degrees(lat, lon).unwrap();
    let south = at(10.0, 20.014);
    let north = at(10.01, 20.014);
    let door = at(10.003, 20.015);
    let metres = |roads: &Roads, from, to| {
        let route = roads.route(from, to).unwrap();
        assert_eq!(route.duration_ms(), roads.eta_ms(from, to).unwrap());
        let many = roads.many_to_one(&[roads.snap(from).unwrap()], &roads.snap(to).unwrap());
        assert_eq!(many, [route.duration_ms()]);
        route.whole_m()
    };
    let open = block("", "");
    assert!(metres(&open, south, north) < 1_500);
    let gate = "<tag k=\"barrier\" v=\"gate\"/><tag k=\"access\" v=\"private\"/>";
    for roads in [block(private, ""), block("", gate), block(private, gate)] {
        assert!(metres(&roads, south, north) > 3_500, "round the block");
        assert!(metres(&roads, south, door) < 600 && metres(&roads, door, south) < 600);
    }
    for roads in [block(private, ""), block(private, gate)] {
        assert!(
            metres(&roads, north, door) < 1_500,
            "the address is reached from both sides, also through a gate"
        );
    }
}

#[test]
fn an_address_has_the_next_cross_streets_with_a_name() {
    // A block with an unnamed street through its middle.
    let corners = [
        (1, 10.0, 20.0),
        (2, 10.0, 20.002),
        (3, 10.0, 20.004),
        (4, 10.01, 20.0),
        (5, 10.01, 20.002),
        (6, 10.01, 20.004),
    ];
    let corners: String = corners.iter().map(|(id, lat, lon)| node(*id, *lat, *lon, "")).collect();
    let named = |id, nodes: &[u32], key: &str, name: &str| {
        way(id, nodes, &format!("<tag k=\"{key}\" v=\"{name}\"/>"))
    };
    let long = "ß".repeat(150);
    let streets = [
        named(10, &[1, 2, 3], "name", "Main Street"),
        named(11, &[1, 4], "name", "First Street"),
        named(12, &[3, 6], "name", &long),
        named(13, &[4, 5, 6], "ref", "N 12"),
        way(14, &[2, 5], ""),
    ];
    let roads = drawn(&format!("{corners}{}", streets.concat()));
    let address = |lat, lon| {
        let found = roads.address(Point::from_degrees(lat, lon).unwrap())?;
        Some((found.street, found.between))
    };
    let cut = "ß".repeat(100);
    let between = vec!["First Street".to_owned(), cut];
    assert_eq!(address(10.0001, 20.001), Some(("Main Street".to_owned(), between.clone())));
    assert_eq!(address(10.0099, 20.003), Some(("N 12".to_owned(), between)));
    assert_eq!(address(10.005, 20.002), None, "on the unnamed street, far from the others");

    let file = tempfile::NamedTempFile::new().unwrap();
    save(roads.network(), file.path()).unwrap();
    assert_eq!(load(file.path()).unwrap(), *roads.network());
}

#[test]
fn a_forbidden_left_turn_is_driven_round_and_not_turned_about_behind() {
    let (roads, _) = town();
    let round = [(1.5, 1.0), (1.0, 1.0), (1.0, 2.0), (2.0, 2.0), (2.0, 1.5)];
    assert_eq!(corners(&roads, (1.5, 1.0), (2.0, 1.5)), round);
    assert_eq!(corners(&roads, (2.0, 1.5), (1.5, 1.0)), [(2.0, 1.5), (2.0, 1.0), (1.5, 1.0)]);
}

#[test]
fn only_straight_on_means_that_and_only_for_whom_it_stands() {
    let (roads, _) = town();
    let round = [(2.5, 2.0), (2.0, 2.0), (2.0, 3.0), (3.0, 3.0), (3.0, 2.5)];
    assert_eq!(corners(&roads, (2.5, 2.0), (3.0, 2.5)), round);
    assert_eq!(corners(&roads, (3.0, 1.5), (3.0, 2.5)), [(3.0, 1.5), (3.0, 2.0), (3.0, 2.5)]);
}

#[test]
fn a_restriction_through_a_way_binds_those_who_came_that_way() {
    let (roads, _) = town();
    let round = [(4.0, 0.8), (4.0, 0.0), (5.0, 0.0), (5.0, 0.8)];
    assert_eq!(corners(&roads, (4.0, 0.8), (5.0, 0.8)), round);
    let others = [(3.5, 1.0), (4.0, 1.0), (5.0, 1.0), (5.0, 0.8)];
    assert_eq!(corners(&roads, (3.5, 1.0), (5.0, 0.8)), others);
}

#[test]
fn one_ways_roundabouts_and_bollards_are_respected() {
    let (roads, _) = town();
    let back = [(2.5, 0.0), (3.0, 0.0), (3.0, 1.0), (2.0, 1.0), (1.0, 1.0), (1.0, 0.0), (1.5, 0.0)];
    assert_eq!(corners(&roads, (2.5, 0.0), (1.5, 0.0)), back);
    let east = [(-2.0, 1.0), (-1.6, 1.0), (-1.3, 1.3), (-1.0, 1.0), (-0.5, 1.0)];
    assert_eq!(corners(&roads, (-2.0, 1.0), (-0.5, 1.0)), east);
    let west = [(-0.5, 1.0), (-1.0, 1.0), (-1.3, 0.7), (-1.6, 1.0), (-2.0, 1.0)];
    assert_eq!(corners(&roads, (-0.5, 1.0), (-2.0, 1.0)), west);
    assert!(!corners(&roads, (0.0, 2.2), (0.0, 2.8)).contains(&(0.0, 2.5)));
}

#[test]
fn a_one_way_street_is_left_and_entered_again_to_get_back_on_it() {
    let (roads, _) = town();
    let ahead = xy(1.7, 0.0);
    let behind = xy(1.3, 0.0);
    let onward_ms = roads.eta_ms(behind, ahead).unwrap();
    let round_ms = roads.eta_ms(ahead, behind).unwrap();
    assert!(round_ms > 8 * onward_ms, "{onward_ms} ms on, {round_ms} ms round");
}

#[test]
fn a_place_off_the_roads_is_refused_and_says_how_far_it_is() {
    let (roads, _) = town();
    let error = roads.snap(xy(9.0, 9.0)).unwrap_err();
    let SnapError::TooFar { metres, limit_m, .. } = error;
    assert_eq!(limit_m, OFF_ROAD_MAX_M);
    assert!((700..720).contains(&metres), "{error}");
    assert!(error.to_string().contains("from the nearest road"), "{error}");
}

#[test]
fn every_kind_of_query_says_what_dijkstra_says() {
    let (roads, _) = town();
    let oracle = roads.dijkstra_data();
    let steps = |n: i32| (0..n).map(|step| f64::from(step) * 0.31);
    let places: Vec<Point> =
        steps(20).flat_map(|x| steps(10).map(move |y| xy(x - 0.4, y))).collect();
    let snaps: Vec<_> = places.iter().map(|place| roads.snap(*place).unwrap()).collect();
    for (from, here) in places.iter().zip(&snaps).step_by(7) {
        let out = roads.times_by_dijkstra(&oracle, Direction::Out, here, &snaps);
        assert_eq!(roads.one_to_many(here, &snaps), out, "from {from:?}");
        let into = roads.times_by_dijkstra(&oracle, Direction::Into, here, &snaps);
        assert_eq!(roads.many_to_one(&snaps, here), into, "to {from:?}");
        // The same times from the other side: these queries begin in other states.
        let there = snaps.iter().map(|there| roads.one_to_many(there, std::slice::from_ref(here)));
        assert_eq!(there.map(|ms| ms[0]).collect::<Vec<_>>(), into, "to {from:?}");
        for (to, ms) in places.iter().zip(out) {
            assert_eq!(roads.route(*from, *to).unwrap().duration_ms(), ms, "{from:?} to {to:?}");
        }
    }
}

#[test]
fn a_junction_is_not_on_the_bridge_above_it() {
    let xy = |x: i32, y: i32| Point::from_e7(y, x).unwrap();
    // A road from west to east over a bridge, half a metre beside the junction of another.
    let places = [xy(-9_000, 0), xy(9_000, 0), xy(0, 45), xy(0, 9_000), xy(9_000, 9_000)];
    let road = |from, to| Road { from, to, metres: 100, ms: 10_000 };
    let ways = [(0, 1), (2, 3), (3, 4), (4, 1)];
    let roads = ways.iter().flat_map(|(a, b)| [road(*a, *b), road(*b, *a)]).collect();
    let map = Map::new(places.to_vec(), roads).unwrap();
    let roads = Roads::of_map(&map, &Settings::default()).unwrap();
    let below = roads.snap(places[2]).unwrap();
    assert_eq!((below.on.len(), below.off_m), (2, 0), "its own street, both ways");
    assert_eq!(roads.eta_ms(places[2], places[0]), Ok(40_000));
    let beside = roads.snap(xy(0, 46)).unwrap();
    assert_eq!(beside.on.len(), 4, "a place beside the junction may be on either road");
}

#[test]
fn places_are_drawn_on_streets_and_near_where_they_should_be() {
    let (roads, _) = town();
    let mut places = Places::new(&roads, 1);
    for _ in 0..50 {
        let here = places.draw();
        let near = places.near(here, 90.0).unwrap();
        assert!(roads.snap(here).unwrap().off_m == 0 && metres(here, near) <= 90.0);
    }
    assert_eq!(places.near(xy(900.0, 900.0), 90.0), None);
}

#[test]
fn a_city_that_is_slower_than_its_map_is_told_so() {
    let (roads, _) = town();
    let a = xy(0.5, 3.0);
    let b = xy(3.5, 2.0);
    let settings = Settings { time_pct: 280, ..Settings::default() };
    let slower = Roads::new(roads.network().clone(), &settings);
    let map_ms = roads.eta_ms(a, b).unwrap();
    let slow_ms = slower.eta_ms(a, b).unwrap();
    assert!(slow_ms.abs_diff(map_ms * 280 / 100) < 20, "{map_ms} ms, {slow_ms} ms");
}

#[test]
fn a_file_is_read_as_it_was_written_and_damage_is_seen() {
    let (roads, _) = town();
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("town.roads");
    save(roads.network(), &path).unwrap();
    assert_eq!(load(&path).unwrap(), *roads.network());
    let bytes = std::fs::read(&path).unwrap();
    for at in (20..bytes.len()).step_by(41) {
        let mut damaged = bytes.clone();
        damaged[at] ^= 0x40;
        std::fs::write(&path, &damaged).unwrap();
        assert!(matches!(load(&path), Err(FileError::Damaged { .. })), "byte {at}");
    }
    std::fs::write(&path, &bytes[..bytes.len() / 2]).unwrap();
    assert!(matches!(load(&path), Err(FileError::Damaged { .. })));
    let mut newer = bytes.clone();
    newer[16] = 9;
    std::fs::write(&path, &newer).unwrap();
    assert!(matches!(load(&path), Err(FileError::Version { found: 9, .. })));
    std::fs::write(&path, "something else altogether").unwrap();
    assert!(matches!(load(&path), Err(FileError::Foreign { .. })));
}

#[test]
fn two_tables_make_a_network_with_the_times_they_say() {
    let dir = tempfile::tempdir().unwrap();
    let file = |name: &str, text: &str| {
        let path = dir.path().join(name);
        std::fs::write(&path, text).unwrap();
        path
    };
    let nodes = file("n.csv", "node,lat,lon\n0,41.0,-8.0\n1,41.001,-8.0\n2,41.001,-7.999\n");
    let edges = file(
        "e.csv",
        "from,to,length_km,speed_kmh,travel_time_s\n0,1,0.1,9,40\n1,0,0.1,9,50\n1,2,0.1,9,7.5\n2,0,0.2,9,9\n",
    );
    let bar = ProgressBar::hidden();
    let plan = |sources: &[&PathBuf]| BuildInput {
        sources: sources.iter().copied().cloned().collect(),
        ..BuildInput::default()
    };
    let at = [(41.0, -8.0), (41.001, -8.0), (41.001, -7.999)];
    let at = at.map(|(lat, lng)| Point::from_degrees(lat, lng).unwrap());
    for sources in [[&nodes, &edges], [&edges, &nodes]] {
        let (network, _) = network(&plan(&sources), &bar).unwrap();
        let roads = Roads::new(network, &Settings::default());
        let times = [(0, 1, 40_000), (0, 2, 47_500), (1, 0, 16_500), (2, 1, 49_000), (1, 1, 0)];
        for (from, to, ms) in times {
            assert_eq!(roads.eta_ms(at[from], at[to]), Ok(ms), "{from} to {to}");
        }
    }
    let wrong = file("w.csv", "from,to,length_km,travel_time_s\n0,7,1,1\n");
    let error = network(&plan(&[&nodes, &wrong]), &bar).unwrap_err().to_string();
    assert!(error.contains("line 2, column to: junction 7, but there are 3"), "{error}");
    for sources in [&[&nodes][..], &[&nodes, &nodes]] {
        let error = network(&plan(sources), &bar).unwrap_err();
        assert!(matches!(error, BuildError::Source(_)), "{error}");
        assert!(error.to_string().starts_with("give one OpenStreetMap file"), "{error}");
    }
}

#[test]
fn porto_is_built_and_equals_dijkstra_where_its_data_are() {
    let Some(data) = std::env::var_os("HANSOM_DATA").map(PathBuf::from) else {
        println!("HANSOM_DATA is not set: Porto was not tested");
        return;
    };
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("porto.roads");
    let plan = BuildInput {
        sources: vec![data.join("osm/porto_portugal.osm.pbf")],
        ..BuildInput::default()
    };
    let report = build(&plan, &path, &ProgressBar::hidden()).unwrap();
    assert_eq!(report.read.restrictions.read, 357);
    assert!(report.read.restrictions.effective > 300, "{:?}", report.read.restrictions);
    let roads = Roads::open(&path, &Settings::default()).unwrap();
    let oracle = roads.dijkstra_data();
    let mut drawn = Places::new(&roads, 1);
    let mut places = |n| -> Vec<_> { (0..n).map(|_| roads.snap(drawn.draw()).unwrap()).collect() };
    // 40 times 50 random drives, compared to the millisecond in both directions.
    for here in places(40) {
        let there = places(50);
        let truth = roads.times_by_dijkstra(&oracle, Direction::Out, &here, &there);
        assert_eq!(roads.one_to_many(&here, &there), truth);
        let truth = roads.times_by_dijkstra(&oracle, Direction::Into, &here, &there);
        assert_eq!(roads.many_to_one(&there, &here), truth);
    }
}
