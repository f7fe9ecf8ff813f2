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
