//! Builds from maps and lists of addresses in the forms in which people get or save them.

use super::{node, way};
use crate::build::network;
use crate::{BuildInput, Report, Roads, Settings};
use indicatif::ProgressBar;

/// Builds from files with these contents.
pub(super) fn build(files: &[&[u8]]) -> Result<(Roads, Report), String> {
    let directory = tempfile::tempdir().unwrap();
    let mut plan = BuildInput::default();
    for (number, bytes) in files.iter().enumerate() {
        let path = directory.path().join(number.to_string());
        std::fs::write(&path, bytes).unwrap();
        plan.sources.push(path);
    }
    let (network, report) = network(&plan, &ProgressBar::hidden()).map_err(|it| it.to_string())?;
    Ok((Roads::new(network, &Settings::default()), report))
}

#[track_caller]
pub(super) fn assert_refused(files: &[&[u8]], why: &str) {
    let problem = build(files).map(drop).unwrap_err();
    assert!(problem.contains(why), "{problem}");
}

/// Returns a map of one named street and further elements.
fn osm(street: &str, further: &str) -> String {
    let nodes = node(1, 48.1, 11.5, "") + &node(2, 48.12, 11.5, "");
    let way = way(1, &[1, 2], &format!(r#"<tag k="name" v="{street}"/>"#));
    format!("<osm>{nodes}{way}{further}</osm>")
}

fn utf16(text: &str) -> Vec<u8> {
    format!("\u{feff}{text}").encode_utf16().flat_map(u16::to_le_bytes).collect()
}

#[test]
fn a_map_that_ends_early_is_refused() {
    let whole = osm("Quay", "");
    for cut in whole.find("<way").unwrap()..whole.len() {
        assert_refused(&[&whole.as_bytes()[..cut]], "byte ");
    }
    assert_refused(&[whole.trim_end_matches("</osm>").as_bytes()], "download it again");
    let timeout = "<remark> runtime error: Query timed out in &quot;print&quot;. </remark>";
    assert_refused(&[osm("Quay", timeout).as_bytes()], "runtime error: Query timed out");
    let harmless = "<note>No error is known.</note><remark>runtime remark: Timeout is 9</remark>";
    build(&[osm("Quay", harmless).as_bytes()]).unwrap();
}

#[test]
fn a_map_that_has_lost_many_streets_is_refused() {
    let without_nodes =
        |count| -> String { (100..).take(count).map(|id| way(id, &[2, id], "")).collect() };
    build(&[osm("Quay", &without_nodes(2)).as_bytes()]).unwrap();
    assert_refused(&[osm("Quay", &without_nodes(30)).as_bytes()], "nodes of 30 of its 31 streets");

    let island = |id: u32| {
        let lng = 12.0 + f64::from(id) / 100.0;
        node(id, 48.1, lng, "") + &node(id + 1, 48.12, lng, "") + &way(id, &[id, id + 1], "")
    };
    let islands: String = (10..70).step_by(2).map(island).collect();
    assert_refused(&[osm("Quay", &islands).as_bytes()], "are not connected");
}

#[test]
fn a_map_may_be_in_utf16() {
    let xml = format!(r#"<?xml version="1.0" encoding="UTF-16"?>{}"#, osm("Mühlweg", ""));
    let (roads, _) = build(&[&utf16(&xml)]).unwrap();
    assert_eq!(roads.network().names, ["Mühlweg"]);
}

const HOUSES: &str = "LON,LAT,NUMBER,STREET\n11.5001,48.105,4,Mühlweg\n11.5001,48.115,9,Mühlweg\n";

fn feature(lat: f64, number: &str) -> String {
    let geometry = format!(r#"{{"type": "Point", "coordinates": [11.5001, {lat}]}}"#);
    let properties = format!(r#"{{"number": {number}, "street": "Mühlweg", "postcode": null}}"#);
    format!(r#"{{"type": "Feature", "properties": {properties}, "geometry": {geometry}}}"#)
}

#[test]
fn each_form_of_a_list_of_addresses_gives_the_same_houses() {
    let map = osm("Mühlweg", "");
    let features = |list: &[u8]| {
        let (roads, report) = build(&[map.as_bytes(), list]).unwrap();
        assert_eq!(report.addresses.unwrap().bad_rows, 0);
        roads.network().features.clone()
    };
    let lines = format!("{}\r\n\r\n{}", feature(48.105, "\"4\""), feature(48.115, "9"));
    let expected = features(HOUSES.as_bytes());
    for list in [
        HOUSES.replace("LON,LAT,NUMBER,STREET", "lon,Lat,number,street").into_bytes(),
        HOUSES.replace(',', ", ").into_bytes(),
        HOUSES.replace(',', ";").replace('.', ",").into_bytes(),
        format!("Houses, by street\n,,,\n{HOUSES},,,\n").into_bytes(),
        HOUSES.chars().map(|it| u8::try_from(it).unwrap()).collect(),
        utf16(HOUSES),
        utf16(&lines),
        lines.into_bytes(),
    ] {
        assert_eq!(features(&list), expected, "{}", String::from_utf8_lossy(&list));
    }
}

#[test]
fn a_list_of_addresses_that_gives_little_is_refused_with_the_cause() {
    let collection =
        format!(r#"{{"type": "FeatureCollection", "features": [{}]}}"#, feature(48.1, "4"));
    for (list, why) in [
        (HOUSES.replace("LON,LAT", "LAT,LON"), "swapped"),
        (HOUSES.replace("48.1", "5331"), "2 of 2 rows"),
        (HOUSES.replace("STREET", "ROAD"), "no column STREET"),
        (HOUSES.replace(",4,", ",4,\""), "line 2: a quotation mark is never closed"),
        ("LON,LAT,NUMBER,STREET\n".to_owned(), "has no rows"),
        (feature(48.1, "4").replace("11.5001, 48.1", ""), "line 1: "),
        (String::new(), "has no rows"),
        (collection, "one on each line"),
    ] {
        assert_refused(&[osm("Mühlweg", "").as_bytes(), list.as_bytes()], why);
    }
}
