//! Tests of addresses as callers say them, of where a car stops for them, and of the ways that it
//! may take.

use super::map::{at, outline, square};
use super::{drawn, drawn_with, node, way};
use crate::build::network;
use crate::{
    AddressOrder, Addresses, BuildInput, Category, Found, FoundKind, Gazetteer, Roads,
    SearchOptions, Settings, metres, unmatched_words,
};

/// Returns the XML of tags such as `highway=service, tunnel=yes`.
pub(super) fn tags(text: &str) -> String {
    let pairs = text.split(", ").filter_map(|pair| pair.split_once('='));
    pairs.map(|(key, value)| format!("<tag k=\"{key}\" v=\"{value}\"/>")).collect()
}

fn nodes(all: &[(f64, f64)]) -> String {
    (1..).zip(all).map(|(id, (lat, lng))| node(id, *lat, *lng, "")).collect()
}

#[test]
fn a_ride_begins_and_ends_where_a_car_can_stop_and_a_car_can_be_anywhere() {
    let corners = nodes(&[(50.0, 8.0), (50.0, 8.04), (50.0002, 8.0), (50.0002, 8.04)]);
    let street = way(1, &[3, 1, 2, 4], &tags("name=Mill Road"));
    let (kerb, house) = (at(50.0, 8.02), at(50.000_15, 8.02));
    for (other, may_be_above) in [
        ("highway=service, tunnel=yes, layer=-2", true),
        ("highway=service, level=-1", true),
        ("highway=motorway", false),
        ("highway=primary, motorroad=yes", false),
        ("highway=trunk, foot=no", false),
        ("highway=primary, bridge=viaduct", false),
    ] {
        let bypass = outline(2, &[3, 4], &tags(&format!("{other}, name=Bypass")));
        let roads = drawn(&format!("{corners}{street}{bypass}"));
        assert_eq!([roads.eta_ms(kerb, house), roads.eta_ms(house, kerb)], [Ok(0); 2], "{other}");
        assert_eq!(roads.name_of(house, AddressOrder::NumberLast).unwrap().name, "Mill Road");
        assert_eq!(roads.address(house).unwrap().street, "Bypass", "an emergency can be there");
        let driven_m = roads.route_of_car(house, kerb).unwrap().whole_m();
        assert_eq!(driven_m < 2_800, may_be_above, "{other}: {driven_m} m");
    }
}

#[test]
fn a_short_cut_is_taken_by_those_who_may_and_can() {
    let corners = nodes(&[(50.0, 8.0), (50.0, 8.004), (50.01, 8.0), (50.01, 8.004)]);
    let (all, taxis, nobody) = ([true, true], [false, true], [false, false]);
    for (cut, expected) in [
        ("residential, motor_vehicle:forward=no", nobody),
        ("residential, motor_vehicle:backward=no", all),
        ("residential, vehicle=no, vehicle:forward=yes", all),
        ("pedestrian, motor_vehicle=yes", all),
        ("pedestrian, access=yes", nobody),
        ("pedestrian, motor_vehicle=delivery", nobody),
        ("track, motorcar=yes", all),
        ("construction, motorcar=yes", nobody),
        ("service, service=emergency_access", nobody),
        ("residential, maxwidth=1.2", nobody),
        ("residential, maxwidth=6'6", all),
        ("residential, maxheight=4'", nobody),
        ("residential, smoothness=impassable", nobody),
        ("residential, motor_vehicle=no, taxi=yes", taxis),
        ("residential, access=no, psv=yes", taxis),
        ("residential, access=no, psv=yes, taxi=no", nobody),
        ("residential, access=no, bus=yes", nobody),
        ("residential, oneway=-1, oneway:taxi=no", taxis),
        ("residential, oneway=-1, psv:forward=yes", taxis),
        ("residential, oneway=-1, psv=yes", nobody),
        ("residential, access=taxi", taxis),
        ("busway, taxi=yes", taxis),
    ] {
        let ways =
            outline(1, &[1, 2], &tags(&format!("highway={cut}"))) + &way(2, &[1, 3, 4, 2], "");
        // Cars turn round in these dead ends.
        let ends = [
            node(5, 50.0, 7.999, ""),
            node(6, 50.0, 8.005, ""),
            way(3, &[5, 1], ""),
            way(4, &[2, 6], ""),
        ];
        let driven_m = [false, true].map(|taxi_lanes| {
            let roads = drawn_with(&format!("{corners}{ways}{}", ends.concat()), taxi_lanes);
            roads.route(at(50.0, 8.0), at(50.0, 8.004)).unwrap().whole_m()
        });
        assert_eq!(driven_m, expected.map(|takes| if takes { 286 } else { 2_510 }), "{cut}");
    }
}

/// Returns two towns and a village. Each has a Station Road.
fn towns() -> Roads {
    let house = |number| format!("addr:street=Station Road, addr:housenumber={number}");
    let points = [
        (50.0001, 8.019, "addr:housenumber=31"),
        (50.001, 8.0, "place=town, name=Ashford"),
        (50.101, 8.0, "place=town, name=Norbury, name:cy=Trenor"),
        (50.101, 8.02, "place=suburb, name=Eastend"),
        (50.04, 8.0, "place=village, name=Wick"),
        (50.0001, 8.001, &house("10")),
        (50.0001, 8.003, &house("14-20, addr:postcode=12345")),
        (50.1001, 8.001, &house("10")),
        (50.1001, 8.019, &house("90")),
        (50.04, 8.001, &house("7")),
        (50.018, 8.001, &house("55, addr:city=Wick")),
        (50.1, 8.002, "addr:street=Hill Road, addr:housenumber=1"),
        (50.0, 8.002, "addr:street=Mill Road, addr:housenumber=1"),
        (50.0012, 8.015, "aeroway=terminal, name=Terminal 1"),
        (50.0, 8.004, "amenity=cafe, name=Beanpot"),
        (50.1, 8.018, "amenity=cafe, name=Beanpot, addr:street=Quay, addr:housenumber=2"),
        (50.06, 8.002, "entrance=main"),
        (50.0001, 8.001, &house("10, amenity=bar, name=Bistro")),
    ];
    let points = (100..).zip(points).map(|(id, (lat, lng, text))| node(id, lat, lng, &tags(text)));
    let members =
        r#"<member type="way" ref="1" role="street"/><member type="node" ref="100" role="house"/>"#;
    drawn(
        &[
            nodes(&[(50.0, 8.0), (50.0, 8.02), (50.1, 8.0), (50.1, 8.02)]),
            points.collect(),
            way(
                1,
                &[1, 2],
                &tags("name=Station Road, name:cy=Heol yr Orsaf, alt_name=Depot Lane;Old Way"),
            ),
            way(2, &[3, 4], &tags("name=Station Road")),
            way(3, &[1, 3], ""),
            square(10, 50.001, 8.005, 0.02),
            outline(
                4,
                &[10, 11, 12, 13, 10],
                &tags("aeroway=aerodrome, name=Ashford Airport, iata=XAS"),
            ),
            square(20, 50.06, 8.001, 0.02),
            outline(5, &[20, 116, 21, 22, 23, 20], &tags("tourism=zoo, name=Wildlands")),
            outline(6, &[20, 21, 22, 20], &tags("leisure=park, name=Greenacre")),
            format!("<relation id=\"1\">{members}{}</relation>", tags("type=associatedStreet")),
        ]
        .concat(),
    )
}

fn search(indexes: &[&Gazetteer], text: &str) -> Vec<Found> {
    search_in_order(indexes, text, AddressOrder::NumberLast)
}

pub(super) fn search_in_order(
    indexes: &[&Gazetteer],
    text: &str,
    order: AddressOrder,
) -> Vec<Found> {
    let options = SearchOptions { near: at(50.0, 8.0), most: 8, serves: &|_| true, order };
    Gazetteer::search(indexes, text, options)
}

/// Returns a result with `~` if it is approximate, and then its unmatched words.
pub(super) fn shown(Found { name, detail, approximate, unmatched, .. }: &Found) -> String {
    format!("{name}, {detail}{}{}", if *approximate { " ~" } else { "" }, unmatched.join(" "))
}

#[test]
fn true_words_choose_the_place_and_others_are_reported() {
    let roads = towns();
    let rank = Found::new(FoundKind::Firm, "Rank".into(), "Gate 2".into(), at(50.1, 8.0));
    let firm = Gazetteer::new([(rank, "")]);
    for (text, expected) in [
        ("10 Station Road Norbury", "Station Road 10, Norbury"),
        ("10 Station Road, Norbury", "Station Road 10, Norbury"),
        ("Station Road, 10, Norbury", "Station Road 10, Norbury"),
        ("station road 10 norb", "Station Road 10, Norbury"),
        ("station road 10 norbruy", "Station Road 10, Norbury"),
        ("trenor stationroad 10", "Station Road 10, Norbury"),
        ("sta tion road 10 nor bury", "Station Road 10, Norbury"),
        ("station road 10, 12345 ashford", "Station Road 10, Ashford"),
        ("station road 90 norbury", "Station Road 90, Eastend"),
        ("station road, eastend", "Station Road, Eastend ~"),
        ("55 station road wick", "Station Road 55, Wick"),
        ("Heol yr Orsaf", "Station Road, Ashford ~"),
        ("Depot Lane 10", "Station Road 10, Ashford"),
        ("14-20 old way", "Station Road 14-20, Ashford"),
        ("cafe beanpot norbury", "Beanpot, Quay 2, Eastend"),
        ("Beanpot, Quay 2, Eastend", "Beanpot, Quay 2, Eastend"),
        ("rank, gate 2, norbury", "Rank, Gate 2"),
        ("rank ashford", "Rank, Gate 2 ~ashford"),
        ("7 station road ashford", "Station Road 7, Ashford ~"),
        ("station road 10 eastend", "Station Road 10, Norbury ~eastend"),
        ("mill road 1 norbury", "Hill Road 1, Norbury ~mill"),
        ("10 bis Station Road", "Station Road 10, Ashford ~bis"),
        ("flat 31, 10 Station Road Ashford", "Station Road 10, flat 31, Ashford"),
        ("room 31 behind 10 Station Road", "Station Road 10, room 31, Ashford ~behind"),
        ("terminal 2", "Terminal 1, Ashford ~2"),
    ] {
        let found = search(&[&firm, roads.gazetteer()], text);
        let all: Vec<String> = found.iter().map(shown).collect();
        assert_eq!(all[0], expected, "{text}: {all:?}");
        if found[0].unmatched.is_empty() {
            assert_eq!(all, [expected], "{text}");
        }
    }
    let facts = ["Mill Road".to_owned(), "12".to_owned()];
    assert_eq!(unmatched_words("mill ro 1, Wick", &facts), ["1", "Wick"]);
}

/// Returns a street with two halves. The southern one is nearer, and only it has the house 120.
fn halves() -> Roads {
    let named = |id, nodes: &[u32], name| way(id, nodes, &tags(&format!("name={name}")));
    let house = |id, lat, street, number| {
        node(id, lat, 8.0001, &tags(&format!("addr:street={street}, addr:housenumber={number}")))
    };
    let inn = "tourism=hotel, name=Elm Inn, addr:street=Elm Ct, addr:housenumber=2";
    drawn(
        &[
            nodes(&[
                (50.0, 8.0),
                (50.01, 8.0),
                (50.02, 8.0),
                (50.01, 8.01),
                (50.02, 8.01),
                (50.0, 8.01),
            ]),
            house(100, 50.001, "South Mill Street", 120),
            house(101, 50.002, "South Mill Street", 601),
            house(102, 50.018, "North Mill Street", 601),
            node(103, 50.02, 8.005, &tags(inn)),
            named(1, &[1, 2], "South Mill Street"),
            named(2, &[2, 3], "North Mill Street"),
            named(3, &[2, 4], "Saint Anne Parkway"),
            named(4, &[3, 5], "Elm Ct"),
            named(5, &[1, 6], "East 33rd Street"),
            named(6, &[4, 5], "Travessa de São João"),
            named(7, &[6, 4], "Anne and John Lane"),
        ]
        .concat(),
    )
}

#[test]
fn abbreviations_halves_and_corners_are_read_as_people_write_them() {
    let roads = halves();
    let first = |text| {
        let found = search_in_order(&[roads.gazetteer()], text, AddressOrder::NumberFirst);
        found.into_iter().next().expect(text)
    };
    for (text, expected) in [
        ("601 N Mill St", "601 North Mill Street, "),
        ("601 N. Mill", "601 North Mill Street, "),
        ("601 S Mill St", "601 South Mill Street, "),
        ("120 N Mill St", "120 North Mill Street,  ~"),
        ("12 E 33rd St", "12 East 33rd Street,  ~"),
        ("St Anne Pkwy", "Saint Anne Parkway, "),
        ("Elm Court", "Elm Ct, "),
        ("Tv. de S. João", "Travessa de São João,  ~"),
        ("Elm Inn", "Elm Inn, 2 Elm Ct"),
        ("601 N Mill St Apt 4", "601 North Mill Street, Apt 4, "),
        ("601 N Mill St, apt. #4B", "601 North Mill Street, apt. #4B, "),
        ("Apt 4, 601 N Mill St", "601 North Mill Street, Apt 4, "),
        ("601 N Mill St, top floor, 21201", "601 North Mill Street,  ~top floor 21201"),
        ("Anne and John Ln", "Anne and John Lane,  ~"),
        ("N Mill St #601", "601 North Mill Street, "),
        ("N Mill St & Elm Ct", "North Mill Street & Elm Ct, "),
        ("corner of mill and e 33rd", "South Mill Street & East 33rd Street, "),
        ("Elm esquina com Tv de S Joao", "Elm Ct & Travessa de São João, "),
    ] {
        assert_eq!(shown(&first(text)), expected, "{text}");
    }
    for missing_half in ["12 W 33rd St", "12 S 33rd", "12 E Mill St"] {
        let found = search(&[roads.gazetteer()], missing_half);
        assert!(found.iter().all(|it| !it.unmatched.is_empty()), "{missing_half}: {found:?}");
    }
    assert_eq!(first("Elm Ct / Mill St").at, at(50.02, 8.0));
    assert!(!first("S Mill St & Elm Ct").unmatched.is_empty(), "these do not meet");
    assert!(unmatched_words("n mill rd", &["North Mill Road".to_owned()]).is_empty());
}

#[test]
fn a_result_is_at_the_entrance_or_at_the_nearest_number() {
    let roads = towns();
    for (text, lat, lng) in [
        ("Ashford Airport", 50.0012, 8.015),
        ("XAS", 50.0012, 8.015),
        ("wildlands", 50.06, 8.002),
        ("greenacre", 50.06, 8.001),
        ("31 Station Road", 50.0001, 8.019),
        ("33 Station Road Ashford", 50.0001, 8.019),
        ("20 Station Road", 50.0001, 8.003),
        ("10 bis Station Road", 50.0001, 8.001),
        ("88 Station Road Norbury", 50.1001, 8.019),
    ] {
        let found = search(&[roads.gazetteer()], text);
        assert!(metres(found[0].at, at(lat, lng)) < 1.0, "{text}: {found:?}");
    }
}

#[test]
fn a_very_long_text_has_only_approximate_results() {
    let roads = towns();
    for filler in ["a1", "9", "ashford ", "stationroad ", "㍿", "10 ", "\0x"] {
        let found =
            search(&[roads.gazetteer()], &format!("station road {}", filler.repeat(100_000)));
        assert!(!found.is_empty() && found.iter().all(|it| it.approximate), "{filler}: {found:?}");
    }
}

#[test]
fn finds_any_named_node_or_area_once_and_in_other_spellings() {
    let points = [
        "highway=bus_stop, name=Char Nal",
        "highway=traffic_signals, name=Char Nal",
        "highway=bus_stop, name=Kiln Marg",
        "amenity=theatre, name=Regal, alt_name=J. J. Hospital",
        "amenity=hospital, name=J. J. Hospital",
        "amenity=hospital, name=Jade Hospital",
        "railway=station, name=恵比寿",
        "amenity=dentist, name=恵比寿医",
        "shop=bakery, name=𠮷田屋",
        "shop=bakery, name=العقاد",
    ];
    let points = (100..).zip(points).map(|(id, text)| node(id, 50.0005, 8.0, &tags(text)));
    let roads = drawn(
        &[
            nodes(&[(50.0, 8.0), (50.0, 8.02), (50.01, 8.02), (50.01, 8.0)]),
            points.collect(),
            way(1, &[1, 2], &tags("name=Kiln Marg")),
            way(2, &[2, 3], &tags("name=West 6th Mill Street")),
            way(3, &[4, 1], &tags("name=Forty-Sixth Mill Street")),
            outline(4, &[1, 2, 3, 1], &tags("landuse=residential, name=Rustom Baug")),
            outline(5, &[2, 4], &tags("railway=rail, name=Harbour Line")),
        ]
        .concat(),
    );
    let index = roads.gazetteer();
    let count = |name| index.places().filter(|place| place.name == name).count();
    assert_eq!(["Char Nal", "Kiln Marg", "Rustom Baug", "Harbour Line"].map(count), [1, 1, 1, 0]);
    let options = SearchOptions {
        near: at(50.0, 8.0),
        most: 1,
        serves: &|_| true,
        order: AddressOrder::NumberFirst,
    };
    for (typed, name, unmatched) in [
        ("char nal bus stop", "Char Nal", ""),
        ("JJ Hospital", "J. J. Hospital", ""),
        ("Kiln Road", "Kiln Marg", ""),
        ("40 W Sixth Mill St", "40 West 6th Mill Street", ""),
        ("恵比寿駅", "恵比寿", ""),
        ("𠮷田屋", "𠮷田屋", ""),
        ("𠮷田屋の前", "𠮷田屋", "の 前"),
        ("خلف Rustom Baug", "Rustom Baug", "خلف"),
        ("خلف العقاد", "العقاد", "خلف"),
        ("Rus`tom Ba'ug", "Rustom Baug", ""),
    ] {
        let found = Gazetteer::search(&[index], typed, options).remove(0);
        assert_eq!((&*found.name, &*found.unmatched.join(" ")), (name, unmatched), "{typed}");
    }
}

/// Returns two streets with postcodes of several countries, a district, and a station named after
/// it.
fn postcodes() -> String {
    let house = |number, street, postcode| {
        format!("addr:housenumber={number}, addr:street={street}, addr:postcode={postcode}")
    };
    let points = [
        (50.01, house("3", "Hillside Crescent", "NP10 9BL")),
        (50.0101, house("5", "Hillside Crescent", "NP10 9BL")),
        (50.03, house("9", "Blackbird Close", "NP10 8AA")),
        (50.0301, house("11", "Blackbird Close", "4050-123")),
        (50.0102, house("120", "Hillside Crescent", "21201")),
        (50.0302, house("120", "Blackbird Close", "21201")),
        (50.0304, house("23 Bayside Mall", "Blackbird Close", "21201")),
        (50.0303, house("13", "Blackbird Close", "NP10")),
        (50.02, "place=suburb, name=Newport".to_owned()),
        (50.021, "railway=station, name=Newport, addr:street=Queensway".to_owned()),
    ];
    let points = (100..).zip(points).map(|(id, (lat, text))| node(id, lat, 8.0001, &tags(&text)));
    [
        nodes(&[(50.0, 8.0), (50.028, 8.0), (50.032, 8.0)]),
        points.collect(),
        way(1, &[1, 2], &tags("name=Hillside Crescent")),
        way(2, &[2, 3], &tags("name=Blackbird Close")),
    ]
    .concat()
}

#[test]
fn a_postcode_finds_its_area_or_its_house_and_a_wide_place_is_a_guess() {
    let roads = drawn(&postcodes());
    let search = |text| search_in_order(&[roads.gazetteer()], text, AddressOrder::NumberFirst);
    for (text, expected) in [
        ("NP10 9BL", "Hillside Crescent, NP10 9BL, Newport ~"),
        ("np109bl", "Hillside Crescent, NP10 9BL, Newport ~"),
        ("3 NP10 9BL", "3 Hillside Crescent, Newport"),
        ("NP10 9BL, 5", "5 Hillside Crescent, Newport"),
        ("7 NP10 9BL", "7 Hillside Crescent, NP10 9BL, Newport ~"),
        ("Hillside Crescent NP10 9BL", "Hillside Crescent, Newport ~"),
        ("3 Hillside Crescent, NP10 9BL", "3 Hillside Crescent, Newport"),
        ("9 Blackbird Close NP10 9BL", "9 Blackbird Close, Newport ~NP10 9BL"),
        ("NP10 9BL Newport", "Hillside Crescent, NP10 9BL, Newport ~"),
        ("120, 21201, Newport", "120, 21201, Newport ~"),
        ("21201-120", "21201, Newport ~120"),
        ("11 4050123", "11 Blackbird Close, Newport"),
        ("23 Bayside Mall 21201", "23 Bayside Mall Blackbird Close, Newport"),
        ("21201 7", "7, 21201, Newport ~"),
        ("US-21201", "21201, Newport ~"),
        ("120 21201", "120, 21201, Newport ~"),
        ("120 Blackbird Close 21201", "120 Blackbird Close, Newport"),
        ("Blackbird Close", "Blackbird Close, Newport"),
        ("train station", "Newport, Queensway"),
    ] {
        assert_eq!(shown(&search(text)[0]), expected, "{text}");
    }
    assert_eq!(search("120 21201").len(), 3, "both houses follow");
    assert!(
        search("NP10 9BZ").iter().chain(&search("NP10 9BC")).all(|it| !it.unmatched.is_empty())
    );
    let twins: Vec<_> = search("newport").iter().map(|it| (it.category, it.approximate)).collect();
    assert_eq!(twins, [(Some(Category::Locality), true), (Some(Category::RailwayStation), false)]);
}

#[test]
fn an_address_from_a_table_is_found_and_a_bad_row_is_reported_with_its_line() {
    let directory = tempfile::tempdir().unwrap();
    let sources = ["houses.csv", "town.osm"].map(|name| directory.path().join(name)).to_vec();
    let rows = b"LON,LAT,NUMBER,STREET,UNIT,CITY,DISTRICT,REGION,POSTCODE,ID,HASH
8.0001,50.005,41,HILLSIDE CRESCENT,,,,,NP10 9ZZ,,a
8.0001,north,43,HILLSIDE CRESCENT,,,,,,,b
8.0001,50.006,,HILLSIDE CRESCENT,,,,,,,c
8.0001,50.006,45
8.0001,50.006,47,Stra\xdfe,,,,,,,d
9.0,50.0,1,FAR ROAD,,,,,,,e
8.0001,50.0103,3,HILLSIDE CRESCENT,,,,,,,f
";
    std::fs::write(&sources[0], rows).unwrap();
    std::fs::write(&sources[1], format!("<osm version=\"0.6\">{}</osm>", postcodes())).unwrap();
    let plan = BuildInput { sources, ..BuildInput::default() };
    let (network, report) = network(&plan, &indicatif::ProgressBar::hidden()).unwrap();
    let Addresses { on_map, outside, bad_rows, errors, .. } = report.addresses.unwrap();
    assert_eq!([on_map, outside, bad_rows], [3, 1, 3]);
    for (line, error) in (3..).zip(errors) {
        assert!(error.contains(&format!("line {line}")), "{error}");
    }
    let roads = Roads::new(network, &Settings::default());
    for (text, lat) in
        [("41 hillside cres", 50.005), ("41 NP10 9ZZ", 50.005), ("3 hillside", 50.01)]
    {
        let found = search(&[roads.gazetteer()], text);
        assert_eq!(
            (found.len(), found[0].kind, found[0].at),
            (1, FoundKind::Address, at(lat, 8.0001))
        );
    }
}
