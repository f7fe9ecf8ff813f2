//! Tests of the map's tiles and of the place search, on small drawn maps and on the real extracts.

use super::{drawn, node, way};
use crate::cli::search::measure;
use crate::file::{load, save};
use crate::{
    AddressOrder, BuildInput, ClippedFeature, Found, FoundKind, Gazetteer, Roads, SearchOptions,
    Settings, build,
};
use indicatif::ProgressBar;
use proto::Point;
use std::path::PathBuf;

fn tags(pairs: &[(&str, &str)]) -> String {
    pairs.iter().map(|(key, value)| format!("<tag k=\"{key}\" v=\"{value}\"/>")).collect()
}

/// Returns a way that is no street.
pub(super) fn outline(id: u32, nodes: &[u32], tags: &str) -> String {
    let nodes: String = nodes.iter().map(|node| format!("<nd ref=\"{node}\"/>")).collect();
    format!("<way id=\"{id}\">{nodes}{tags}</way>")
}

/// Returns the corners of a square, with ids from `first` on, counter-clockwise.
pub(super) fn square(first: u32, south: f64, west: f64, side: f64) -> String {
    let corners = [(0.0, 0.0), (0.0, side), (side, side), (side, 0.0)];
    (first..).zip(corners).map(|(id, (up, right))| node(id, south + up, west + right, "")).collect()
}

/// Returns a block of streets with more elements. All of it is in the tile 12/2048/2047.
fn block(more: &str) -> Roads {
    let named = |name| tags(&[("name", name)]);
    let streets = [
        way(1, &[1, 2], &named("Rua de São João")),
        way(2, &[3, 2], &named("Rua de São João")),
        way(3, &[3, 4], &named("Rua 31 de Janeiro")),
        way(4, &[4, 1], &named("Åkerövägen")),
        way(5, &[1, 3], ""),
    ];
    drawn(&format!("{}{}{more}", square(1, 0.01, 0.01, 0.01), streets.concat()))
}

fn shapes<'a>(
    roads: &'a Roads,
    kind: &str,
    (zoom, x, y): (u8, u32, u32),
) -> Vec<ClippedFeature<'a>> {
    let all = roads.tile(zoom, x, y).unwrap().shapes;
    all.into_iter().filter(|shape| shape.kind == kind).collect()
}

const WHOLE: (u8, u32, u32) = (12, 2_048, 2_047);

/// Returns the area of a ring. It is positive if the ring runs clockwise on the screen.
fn area(line: &[i32]) -> i64 {
    let (points, _) = line.as_chunks::<2>();
    let pairs = points.iter().zip(points.iter().cycle().skip(1));
    pairs.map(|([x0, y0], [x1, y1])| i64::from(x0 - x1) * i64::from(y0 + y1)).sum::<i64>() / 2
}

#[test]
fn the_pieces_of_a_street_are_one_line_and_low_zooms_lack_them() {
    let roads = block("");
    let streets = shapes(&roads, "STREET", WHOLE);
    let named: Vec<_> = streets.iter().filter(|it| it.name == "Rua de São João").collect();
    let lengths: Vec<usize> = named.iter().map(|it| it.line.len()).collect();
    assert_eq!((streets.len(), lengths), (4, vec![6]));
    // A degree has 46,603 units at this zoom, and the equator is the tile's southern side.
    assert!(named[0].line.chunks(2).any(|point| point == [466, 3_630]), "{named:?}");
    assert_eq!(shapes(&roads, "STREET", (11, 1_024, 1_023)), []);
    assert_eq!(shapes(&roads, "STREET", (12, 2_050, 2_047)), []);
    assert_eq!((roads.tile(17, 0, 0), roads.tile(3, 8, 0)), (None, None));
    assert_eq!(roads.missing_map_data(), ["water", "parks", "house numbers", "named places"]);
}

#[test]
fn a_lake_of_several_ways_has_its_island_as_a_hole_and_is_cut_to_the_tile() {
    let member = |id, role| format!("<member type=\"way\" ref=\"{id}\" role=\"{role}\"/>");
    let members = [member(10, "outer"), member(11, "outer"), member(12, "inner")].concat();
    let water = tags(&[("type", "multipolygon"), ("natural", "water")]);
    let lake = |half: &[u32]| {
        let nodes = square(10, 0.03, 0.03, 0.05) + &square(20, 0.07, 0.07, 0.005);
        let island = outline(12, &[20, 21, 22, 23, 20], "");
        let ways = [outline(10, &[10, 11, 12], ""), outline(11, half, ""), island].concat();
        block(&format!("{nodes}{ways}<relation id=\"1\">{members}{water}</relation>"))
    };
    let roads = lake(&[10, 13, 12]);
    let mut areas: Vec<i64> =
        shapes(&roads, "WATER", WHOLE).iter().map(|it| area(&it.line)).collect();
    areas.sort_unstable();
    assert!(matches!(areas[..], [hole, shore] if hole < 0 && shore > 0), "{areas:?}");
    let inside = shapes(&roads, "WATER", (16, 32_776, 32_759));
    let side = 4_096 + 2 * 128;
    assert_eq!(inside.iter().map(|it| area(&it.line)).collect::<Vec<_>>(), [side * side]);
    assert_eq!(shapes(&lake(&[10, 99, 12]), "WATER", WHOLE), [], "the extract lacks a node");
}

#[test]
fn a_coast_keeps_its_direction() {
    let coast = tags(&[("natural", "coastline")]);
    let ways = [outline(10, &[11, 12], &coast), outline(11, &[10, 11], &coast)].concat();
    let roads = block(&(square(10, 0.03, 0.03, 0.02) + &ways));
    let lines: Vec<_> = shapes(&roads, "COAST", WHOLE).into_iter().map(|it| it.line).collect();
    assert_eq!(lines, [[1_398, 2_698, 2_330, 2_698, 2_330, 1_766]]);
}

#[test]
fn a_very_long_shore_fits_into_the_file() {
    let roads = block("");
    let mut network = roads.network().clone();
    let far = Point::from_degrees(-89.0, -179.0).unwrap();
    network.features.iter_mut().for_each(|it| it.line = vec![far; crate::feature::POINTS_MAX]);
    let file = tempfile::NamedTempFile::new().unwrap();
    save(&network, file.path()).unwrap();
    assert_eq!(load(file.path()).unwrap(), network);
}

fn town() -> Roads {
    let house = |id, lng, number| {
        node(
            id,
            0.0101,
            lng,
            &tags(&[("addr:street", "Rua de São João"), ("addr:housenumber", number)]),
        )
    };
    let hotel =
        |id, lat, name| node(id, lat, 0.0201, &tags(&[("tourism", "hotel"), ("name", name)]));
    let houses = [house(30, 0.011, "1"), house(31, 0.012, "12"), house(32, 0.013, "14 B")];
    let hotels = [
        hotel(40, 0.011, "Aurora Palace"),
        hotel(41, 0.015, "Auroral"),
        hotel(42, 0.019, "Aurora"),
    ];
    let shop = node(50, 0.01, 0.0101, &tags(&[("shop", "kiosk"), ("name", "Palace News")]));
    block(&(houses.concat() + &hotels.concat() + &shop))
}

pub(super) fn at(lat: f64, lng: f64) -> Point {
    Point::from_degrees(lat, lng).unwrap()
}

/// Returns the names of the results, with `~` before those that are approximate.
fn names(indexes: &[&Gazetteer], text: &str) -> String {
    let found = Gazetteer::search(indexes, text, options(8, &|_| true));
    let name = |it: &Found| format!("{}{}", if it.approximate { "~" } else { "" }, it.name);
    found.iter().map(name).collect::<Vec<_>>().join("; ")
}

#[test]
fn a_search_finds_the_beginnings_of_words_without_accents_in_any_order() {
    let roads = town();
    for (text, expected) in [
        ("sao joao", "~Rua de São João"),
        ("JO sã", "~Rua de São João"),
        ("akero", "~Åkerövägen"),
        ("ao", ""),
        ("joao joao", "~Rua de São João"),
        ("sao joao 12", "Rua de São João 12"),
        ("12, sao joao", "Rua de São João 12"),
        ("joao 14b", "Rua de São João 14 B"),
        ("joao 1", "Rua de São João 1; Rua de São João 12; Rua de São João 14 B"),
        ("joao 77a", "~Rua de São João 77 A"),
        ("31 janeiro", "~Rua 31 de Janeiro"),
        ("31 janeiro 3", "~Rua 31 de Janeiro 3"),
        ("sao joao 12, Porto", "~Rua de São João 12"),
        // Whole words come first, then whole names, then the nearest.
        ("aurora", "Aurora; Aurora Palace; Auroral"),
        ("auro", "Auroral; Aurora; Aurora Palace"),
        ("palace", "Aurora Palace; Palace News"),
        ("hotel palace", "Aurora Palace"),
        ("", ""),
        ("?! 🚕", ""),
    ] {
        assert_eq!(names(&[roads.gazetteer()], text), expected, "{text}");
    }
}

#[test]
fn each_word_may_have_one_typo_if_nothing_else_fits() {
    let roads = town();
    for text in ["janiero", "janero", "jameiro", "janeiiro", "aneiro", "rau jnaei"] {
        assert_eq!(names(&[roads.gazetteer()], text), "~Rua 31 de Janeiro", "{text}");
    }
    assert_eq!(names(&[roads.gazetteer()], "jamiero"), "");
    assert_eq!(names(&[roads.gazetteer()], "auroral"), "Auroral");
    assert_eq!(names(&[roads.gazetteer()], "jaoo 13"), "~Rua de São João 13", "numbers have none");
}

#[test]
fn the_places_of_the_firm_come_first_and_places_that_are_not_served_never() {
    let roads = town();
    let (kind, name) = (FoundKind::Firm, "Aurorabad rank".to_owned());
    let rank = Found::new(kind, name, String::new(), at(1.0, 1.0));
    let firm = Gazetteer::new([(rank, "r7")]);
    let both = [&firm, roads.gazetteer()];
    assert_eq!(names(&both, "aurora"), "Aurorabad rank; Aurora; Aurora Palace; Auroral");
    assert_eq!(names(&both, "R7"), "Aurorabad rank");
    let south = Gazetteer::search(&both, "aurora", options(1, &|place| place.lat() < 0.018));
    assert_eq!(south.iter().map(|it| it.name.as_str()).collect::<Vec<_>>(), ["Aurora Palace"]);
}

#[test]
fn a_position_is_named_after_a_house_or_else_a_street() {
    let roads = town();
    let name =
        |lat, lng| roads.name_of(at(lat, lng), AddressOrder::NumberLast).map(|found| found.name);
    assert_eq!(name(0.01, 0.0121).as_deref(), Some("Rua de São João 12"));
    assert_eq!(name(0.015, 0.0101).as_deref(), Some("Åkerövägen"));
    assert_eq!(name(0.5, 0.5), None);
}

#[test]
fn real_addresses_are_found_without_accents_and_with_a_typo() {
    let Some(data) = std::env::var_os("HANSOM_DATA").map(PathBuf::from) else {
        println!("HANSOM_DATA is not set: the search was not tested on real maps");
        return;
    };
    for extract in ["baltimore.osm.pbf", "helsinki.osm.pbf", "porto_portugal.osm.pbf"] {
        let file = tempfile::NamedTempFile::new().unwrap();
        let plan =
            BuildInput { sources: vec![data.join("osm").join(extract)], ..BuildInput::default() };
        build(&plan, file.path(), &ProgressBar::hidden()).unwrap();
        let roads = Roads::open(file.path(), &Settings::default()).unwrap();
        let quality = measure(&roads, 200, 1, &|| 0);
        let is_good = quality.found >= 190 && quality.found_with_typo >= 160;
        assert!(quality.samples == 200 && is_good, "{extract}: {quality:?}");
        assert_eq!(quality.without_stop, 0, "{extract}");
        // Porto's extract has no towns, which would tell its many streets of one name apart.
        for form in quality.forms.iter().filter(|_| extract.starts_with("helsinki")) {
            let is_tried = form.tried >= 150 || form.is_abbreviated();
            assert!(is_tried && form.first * 100 >= form.tried * 95, "{form:?}");
        }
        for form in quality
            .forms
            .iter()
            .filter(|it| extract.starts_with("baltimore") && it.is_abbreviated())
        {
            assert!(form.tried >= 25 && form.first * 100 >= form.tried * 95, "{form:?}");
        }
        assert_eq!(quality.opposite_half, 0, "{extract}");
    }
}

fn options(most: usize, serves: &dyn Fn(Point) -> bool) -> SearchOptions<'_> {
    SearchOptions { near: at(0.01, 0.01), most, serves, order: AddressOrder::NumberLast }
}
