//! Tests with files of a few elements, which are written with the reader's own messages. The tests
//! of `build` read real maps, if their data is present.

use super::messages::{DenseInfo, Node, PrimitiveGroup, StringTable, Way};
use super::*;
use fuzz::corrupted;
use proptest::prelude::*;
use std::io::Write;

/// Texts of the block below. 0 ends the tags of a dense node, so no text has that number.
const TEXTS: &[&[u8]] = &[b"", b"highway", b"primary", b"\xff", b"via"];

fn block() -> PrimitiveBlock {
    let stringtable = StringTable { s: TEXTS.iter().map(|text| text.to_vec()).collect() };
    let group = PrimitiveGroup {
        nodes: vec![Node {
            id: 7,
            keys: vec![1],
            vals: vec![2],
            info: None,
            lat: 411_000_000,
            lon: -86_000_000,
        }],
        dense: Some(DenseNodes {
            id: vec![10, 1],
            info: Some(DenseInfo { version: vec![3, -1] }),
            lat: vec![411_000_010, 10],
            lon: vec![-86_000_010, -10],
            keys_vals: vec![1, 2, 1, 3, 0, 0],
        }),
        ways: vec![Way {
            id: 20,
            keys: vec![1],
            vals: vec![2],
            info: Some(Info { version: 2 }),
            refs: vec![10, 1, -4],
        }],
        relations: vec![Relation {
            id: 30,
            keys: vec![],
            vals: vec![],
            info: None,
            roles_sid: vec![4, 0],
            memids: vec![10, 10],
            types: vec![0, 1],
        }],
    };
    PrimitiveBlock {
        stringtable: Some(stringtable),
        primitivegroup: vec![group],
        ..Default::default()
    }
}

fn blob(kind: &str, message: &impl Message) -> Vec<u8> {
    let raw = message.encode_to_vec();
    let mut packed = flate2::write::ZlibEncoder::new(Vec::new(), flate2::Compression::fast());
    packed.write_all(&raw).unwrap();
    let raw_size = i32::try_from(raw.len()).unwrap();
    let blob =
        Blob { raw: None, raw_size, zlib_data: Some(packed.finish().unwrap()) }.encode_to_vec();
    let datasize = i32::try_from(blob.len()).unwrap();
    let header = BlobHeader { kind: kind.into(), datasize }.encode_to_vec();
    let length = u32::try_from(header.len()).unwrap();
    [length.to_be_bytes().as_slice(), &header, &blob].concat()
}

fn file(feature: &str, block: &PrimitiveBlock) -> Vec<u8> {
    let header = HeaderBlock { required_features: vec![feature.into()] };
    [blob("OSMHeader", &header), blob("Other", &header), blob("OSMData", block)].concat()
}

/// Returns the elements of a file with these bytes, one per line.
fn elements(bytes: &[u8]) -> Result<Vec<String>, SourceError> {
    let mut on_disk = tempfile::NamedTempFile::new().unwrap();
    on_disk.write_all(bytes).unwrap();
    let mut found = Vec::new();
    read(on_disk.path(), &ProgressBar::hidden(), &mut |element| {
        found.push(format!("{element:?}"))
    })?;
    Ok(found)
}

#[test]
fn every_kind_of_element_is_read() {
    let found = elements(&file("DenseNodes", &block())).unwrap();
    let tags = r#"tags: Tags([("highway", "primary")])"#;
    let at = |lat, lon| format!("at: {:?}", Point::from_e7(lat, lon).unwrap());
    let wanted = [
        format!("Node {{ id: 7, version: 0, {}, {tags} }}", at(411_000_000, -86_000_000)),
        format!("Node {{ id: 10, version: 3, {}, {tags} }}", at(411_000_010, -86_000_010)),
        format!("Node {{ id: 11, version: 0, {}, tags: Tags([]) }}", at(411_000_020, -86_000_020)),
        format!("Way {{ id: 20, version: 2, refs: [10, 11, 7], {tags} }}"),
        "Relation { id: 30, version: 0, members: [Member { kind: Node, id: 10, role: \"via\" }, \
         Member { kind: Way, id: 20, role: \"\" }], tags: Tags([]) }"
            .to_owned(),
    ];
    assert_eq!(found, wanted);
}

#[test]
fn a_file_that_cannot_be_used_says_why() {
    let problem = |bytes: &[u8]| elements(bytes).unwrap_err().to_string();
    let good = file("DenseNodes", &block());
    assert!(problem(&good[..good.len() - 1]).contains("end of file"));
    assert!(problem(&file("HistoricalInformation", &block())).contains("HistoricalInformation"));
    assert!(problem(&[0xff; 8]).contains("a blob's header has 4294967295 bytes"));
    let mut block = block();
    block.primitivegroup[0].ways[0].vals[0] = 99;
    assert!(problem(&file("DenseNodes", &block)).contains("does not hold"));
}

proptest! {
    #[test]
    fn fuzz_damaged_files_are_refused_or_read(bytes in corrupted(vec![file("DenseNodes", &block())])) {
        let _ = elements(&bytes);
    }

    /// Damages the unpacked block. In a packed block, zlib would detect most damage.
    #[test]
    fn fuzz_damaged_blocks_are_refused_or_read(bytes in corrupted(vec![block().encode_to_vec()])) {
        if let Ok(block) = PrimitiveBlock::decode(bytes.as_slice()) {
            let _ = visit_block(&block, &mut |_| {});
        }
    }
}
