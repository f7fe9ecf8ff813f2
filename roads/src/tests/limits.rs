//! Builds from generated XML and tables at and beyond the limits. PBF has its tests beside its
//! reader.

use super::files::{assert_refused, build};
use flate2::Compression;
use flate2::write::GzEncoder;
use std::io::Write;

const MIB: usize = 1 << 20;
const STREET: &str = r#"<node id="1" lat="41" lon="-8"/><node id="2" lat="41.001" lon="-8"/>
    <way id="1"><nd ref="1"/><nd ref="2"/><tag k="highway" v="residential"/></way>"#;
const JUNCTIONS: &str = "node,lat,lon\n0,41,-8\n1,41.001,-8\n";
const EDGES_HEADER: &str = "from,to,length_km,travel_time_s\n";
const ADDRESSES_HEADER: &str = "LON,LAT,NUMBER,STREET\n";

/// Returns a map of one street and further elements.
fn osm(further: &str) -> Vec<u8> {
    format!("<osm>{STREET}{further}</osm>").into_bytes()
}

fn gzip(text: &str) -> Vec<u8> {
    let mut packed = GzEncoder::new(Vec::new(), Compression::default());
    packed.write_all(text.as_bytes()).unwrap();
    packed.finish().unwrap()
}

#[test]
fn xml_is_limited_in_its_texts_and_its_depth() {
    let named =
        |bytes| osm(&format!(r#"<way id="2"><tag k="name" v="{}"/></way>"#, "a".repeat(bytes)));
    build(&[&named(16 << 10)]).unwrap();
    assert_refused(&[&named((16 << 10) + 1)], "16384 bytes in one text");
    assert_refused(&[&osm(&format!("<{}/>", "a".repeat(MIB)))], "16384 bytes in one text");

    let nested = |depth| osm(&("<a>".repeat(depth) + &"</a>".repeat(depth)).repeat(2));
    build(&[&nested(15)]).unwrap();
    assert_refused(&[&nested(16)], "16 levels");
    assert_refused(&[b"<osm></osm></osm>"], "</osm>");
}

#[test]
fn an_element_is_limited_with_its_children_and_a_file_may_have_many() {
    let children = format!(r#"<tag k="a" v="{}"/>"#, "a".repeat(16_000)).repeat(1_100);
    for element in [format!(r#"<way id="2">{children}</way>"#), " ".repeat(17 * MIB)] {
        assert_refused(&[&osm(&element)], "16777216 bytes in one element");
    }
    let way = format!(r#"<way id="2">{}</way>"#, " ".repeat(MIB));
    build(&[&osm(&way.repeat(17))]).unwrap();
}

#[test]
fn a_row_is_limited_and_a_table_may_have_many() {
    let row = |bytes| format!("-8,41,1,{}\n", "a".repeat(bytes));
    let many = format!("{ADDRESSES_HEADER}{}", row(MIB / 2).repeat(3));
    build(&[&osm(""), many.as_bytes()]).unwrap();
    for table in [
        format!("{ADDRESSES_HEADER}{}", row(2 * MIB)),
        format!("{ADDRESSES_HEADER}-8,41,1,\"never closed\n{}", row(10).repeat(100_000)),
        format!("{}{}", ADDRESSES_HEADER.trim_end(), ",".repeat(2 * MIB)),
    ] {
        assert_refused(&[&osm(""), table.as_bytes()], "1048576 bytes in one row");
    }
}

#[test]
fn gzip_is_limited_by_its_ratio_and_not_by_its_size() {
    // A gzip file may have many members. Each of these has a short item and 64 KiB of padding.
    let bomb = |start: &str, item: &str| {
        [gzip(start), gzip(&format!("{item}{}\n", " ".repeat(64 << 10))).repeat(20_000)].concat()
    };
    assert_refused(&[&bomb("<osm>", "<a/>")], "100 times its size");
    assert_refused(&[&osm(""), &bomb(ADDRESSES_HEADER, "-8,41,1,a")], "100 times its size");
    assert_refused(&[JUNCTIONS.as_bytes(), &bomb(EDGES_HEADER, "0,1,1,1")], "100 times its size");

    // These 16 MiB pack as well as a real map.
    let comment: String = (0..10_000).map(|id| format!("node {id} ")).collect();
    let comment = format!("<!--{comment}-->");
    let comments = gzip(&comment).repeat(16 * MIB / comment.len());
    let large = [gzip("<osm>"), comments, gzip(STREET), gzip("</osm>")].concat();
    build(&[&large]).unwrap();
}

#[test]
fn a_junction_is_limited_in_its_streets() {
    let ways = |count| {
        let way = |id| {
            format!(
                r#"<node id="{id}" lat="41.{id:04}" lon="-8.001"/>
            <way id="{id}"><nd ref="1"/><nd ref="{id}"/><tag k="highway" v="road"/></way>"#
            )
        };
        osm(&(3..).take(count).map(way).collect::<String>())
    };
    build(&[&ways(99)]).unwrap();
    assert_refused(&[&ways(100)], "node 1: it has more than 100 streets");

    let nodes: String = (2..=101).map(|node| format!("{node},41.{node:04},-8.001\n")).collect();
    let edges: String = (1..=101).map(|node| format!("0,{node},1,1\n")).collect();
    let (nodes, edges) = (format!("{JUNCTIONS}{nodes}"), format!("{EDGES_HEADER}{edges}"));
    assert_refused(&[nodes.as_bytes(), edges.as_bytes()], "node 0: it has more than 100 streets");
}
