//! Tests of searches in which the caller, the map and a list of addresses say one thing in
//! different ways, or in which a word fits a wrong place by chance.

use super::addresses::{search_in_order, shown, tags};
use super::files::build;
use super::map::at;
use super::{node, way};
use crate::{AddressOrder, Found, Report, Roads};

/// Builds streets that follow each other northwards from latitude 50, each 0.005 degrees long. A
/// point is a latitude with tags, and `list` has the rows of a table of addresses.
fn town(streets: &[&str], points: &[(f64, String)], list: &str) -> (Roads, Report) {
    let mut map = node(0, 50.0, 8.0, "");
    for (id, name) in (1..).zip(streets) {
        map += &node(id, 50.0 + f64::from(id) * 0.005, 8.0, "");
        map += &way(id, &[id - 1, id], &tags(&format!("name={name}")));
    }
    map.extend((100..).zip(points).map(|(id, (lat, text))| node(id, *lat, 8.0001, &tags(text))));
    let map = format!("<osm>{map}</osm>");
    let table = format!("LON,LAT,NUMBER,STREET,POSTCODE\n{list}");
    build(&[map.as_bytes(), table.as_bytes()][..1 + usize::from(!list.is_empty())]).unwrap()
}

fn house(lat: f64, number: &str, street: &str, more: &str) -> (f64, String) {
    (lat, format!("addr:housenumber={number}, addr:street={street}, {more}"))
}

fn first(roads: &Roads, text: &str) -> Found {
    let found = search_in_order(&[roads.gazetteer()], text, AddressOrder::NumberFirst);
    found.into_iter().next().expect(text)
}

#[track_caller]
fn assert_first(roads: &Roads, cases: &[(&str, &str)]) {
    for (text, expected) in cases {
        assert_eq!(shown(&first(roads, text)), *expected, "{text}");
    }
}

#[test]
fn streets_and_numbers_have_one_form_whatever_their_source() {
    let list = "8.0001,50.001,12,West 26 Street,
8.0001,50.002,0007,W 26TH ST,
8.0001,50.003,14.0,West Twenty-Sixth Street,
8.0001,50.0041,090,W 26 St,
8.0001,50.0045,\"1,020\",W 26 St,
8.0001,50.006,3,21 ST,
8.0001,50.007,5,21 Road,
8.0001,50.008,7,21 Road,
";
    let points = [house(50.004, "90", "West 26th Street", ""), house(50.011, "04", "9 Ave", "")];
    let (roads, report) = town(&["West 26th Street", "21st Street", "9 Avenue"], &points, list);
    assert_first(
        &roads,
        &[
            ("12 West 26th Street", "12 West 26th Street, "),
            ("12 West 26 Street", "12 West 26th Street, "),
            ("7 W 26th St", "7 West 26th Street, "),
            ("007 W 26th St", "7 West 26th Street, "),
            ("14 West 26th Street", "14 West 26th Street, "),
            ("1020 West 26th Street", "1020 West 26th Street, "),
            ("3 21st Street", "3 21st Street, "),
            ("4 Ninth Avenue", "4 9 Avenue, "),
            ("5 21 Road", "5 21 Road, "),
        ],
    );
    let nineties = roads.network().features.iter().filter(|it| it.name.ends_with("90"));
    assert_eq!(nineties.count(), 1, "the map and the list have the same house");
    let table = report.table().to_string();
    let row = table.lines().find(|row| row.contains("street that the map lacks")).expect(&table);
    assert!(row.contains(" 2 "), "{row}");
}

#[test]
fn any_point_with_a_postcode_counts() {
    let points = [
        house(50.001, "4", "Alder Close", "addr:postcode=ZX4 2QT"),
        (50.002, "building=house, addr:street=Alder Close, addr:postcode=ZX4 7LD".to_owned()),
        (50.0021, "addr:street=Alder Close, addr:postcode=ZX4 7LE".to_owned()),
        (50.003, "addr:housenumber=9, addr:postcode=ZX4 8AB".to_owned()),
    ];
    let (roads, _) = town(&["Alder Close"], &points, "8.0001,50.004,,,ZX4 9CD\n");
    for (text, name, lat) in [
        ("ZX4 7LD", "Alder Close, ZX4 7LD", 50.002),
        ("5 ZX4 7LE", "5 Alder Close, ZX4 7LE", 50.0021),
        ("ZX4 8AB", "ZX4 8AB", 50.003),
        ("ZX4 9CD", "ZX4 9CD", 50.004),
    ] {
        let found = first(&roads, text);
        assert_eq!(
            (found.name.as_str(), found.at, found.approximate),
            (name, at(lat, 8.0001), true)
        );
    }
    assert_eq!(roads.gazetteer().places().count(), 1, "they are no places of their own");
}

#[test]
fn a_number_with_its_postcode_is_not_overruled_by_the_beginning_of_a_street() {
    let points = [
        house(50.001, "6", "Alder Close", "addr:postcode=ZX4 2QT"),
        house(50.006, "6", "North Street", "addr:postcode=ZX4 7LD"),
        house(50.0061, "6", "Atlas Way", ""),
        (50.012, "amenity=cafe, name=Gate No 4".to_owned()),
    ];
    let (roads, _) = town(&["Alder Close", "North Street", "Atlas Way"], &points, "");
    assert_first(
        &roads,
        &[
            ("no 6 ZX4 2QT", "6 Alder Close, "),
            ("No. 6, ZX4 2QT", "6 Alder Close, "),
            ("ZX4 2QT number 6", "6 Alder Close, "),
            ("Alder Close n.º 6", "6 Alder Close, "),
            ("at 6 ZX4 2QT", "6 Alder Close,  ~at"),
            ("6 ald ZX4 2QT", "6 Alder Close, "),
            ("6 Atlas Way ZX4 2QT", "6 Atlas Way, "),
            ("6 no", "6 North Street, "),
            ("gate no 4", "Gate No 4, "),
        ],
    );
}

#[test]
fn a_number_is_an_ordinal_of_a_name_only_beside_its_other_words() {
    let points = [
        house(50.001, "10", "Westford Road", ""),
        house(50.006, "10", "Westford Street", ""),
        (50.012, "place=suburb, name=Westford".to_owned()),
    ];
    let (roads, _) = town(&["Westford Road", "Westford Street", "Third Street"], &points, "");
    assert_first(
        &roads,
        &[
            ("3/10 Westford Road", "10 Westford Road, Westford ~3"),
            ("3/10 Westford Street", "10 Westford Street, Westford ~3"),
            ("Westford Street 10/3", "10 Westford Street, Westford ~3"),
            ("10 3rd Street Westford", "10 Third Street, Westford ~"),
            ("10 3 St", "10 Third Street, Westford ~"),
            ("3", "Third Street, Westford"),
        ],
    );
}

#[test]
fn a_missing_number_is_guessed_in_the_street_that_has_its_neighbours() {
    let points = [(50.001, "2"), (50.002, "4"), (50.046, "56"), (50.048, "60")]
        .map(|(lat, number)| house(lat, number, "Chapel Road", ""));
    let streets = [&["Chapel Road"][..], &["Moor Lane"; 8], &["Chapel Road"]].concat();
    let (roads, _) = town(&streets, &points, "");
    for (text, lat) in
        [("58 Chapel Road", 50.046), ("6 Chapel Road", 50.002), ("900 Chapel Road", 50.002)]
    {
        let found = first(&roads, text);
        assert_eq!((found.at, found.approximate), (at(lat, 8.0001), true), "{text}");
    }
}

#[test]
fn the_code_of_a_state_may_follow_the_town_or_precede_the_postcode() {
    let points =
        [house(50.001, "88", "South Quay Street", "addr:city=Ashford, addr:postcode=21231")];
    let (roads, _) = town(&["South Quay Street"], &points, "");
    assert_first(
        &roads,
        &[
            ("88 S Quay St, Ashford, MD 21231", "88 South Quay Street, "),
            ("88 S Quay St, Ashford, CT", "88 South Quay Street, "),
            ("88 S Quay St MD 21231", "88 South Quay Street, "),
            ("88 S Quay Ct 21231", "88 South Quay Street,  ~Ct"),
            ("88 S Quay St, Ashford, by the inn", "88 South Quay Street,  ~by the inn"),
        ],
    );
}
