//! Feeds slightly corrupted input from peers and from the node's own disk to the decoders: frames,
//! parts of snapshots, log entries. Each must be refused or read, and never panic.

use super::cluster::{Change, Join, NodeStatus};
use crate::replicated::cluster::documents::NewDocument;
use crate::replicated::messages::{Body, Frame, Kind, LedgerResponse, Part, RaftRequest};
use crate::replicated::raft::types::{Append, Ballot, Entry, LogId, RaftEntry, SnapshotMeta, Vote};
use crate::replicated::raft::{format, log};
use crate::replicated::rollback::Stamp;
use crate::replicated::state::snapshot::{Header, SnapshotAssembler, StateSnapshot};
use crate::replicated::state::snapshot_files;
use crate::replicated::state::values::{Segment, SegmentId, SnapshotItem, Track};
use crate::store::{Batch, DiskId, MemoryDisk, Store};
use bytes::Bytes;
use fuzz::corrupted;
use proptest::prelude::*;
use proptest::test_runner::TestRunner;
use proto::machine::{Class, Level};
use proto::{GroupId, NodeId, WallMs, codec};

/// Test cases without `PROPTEST_CASES`.
const CASES: u32 = 2_000;

fn each(seeds: Vec<Vec<u8>>, read: impl Fn(&[u8])) {
    let config = match std::env::var("PROPTEST_CASES") {
        Ok(_) => ProptestConfig::default(),
        Err(_) => ProptestConfig::with_cases(CASES),
    };
    let ran = TestRunner::new(config).run(&corrupted(seeds), |bytes| {
        read(&bytes);
        Ok(())
    });
    ran.unwrap();
}

fn header() -> Header {
    StateSnapshot::default().header()
}

fn items() -> Vec<SnapshotItem> {
    let id = SegmentId { track: Track::Events, number: 7 };
    let segment = Segment { bytes: 300, digest: 1 << 60, upto: (400, 1), at: WallMs(5) };
    let value = SnapshotItem::Value(b"key".to_vec(), b"value".to_vec());
    vec![
        SnapshotItem::Segment(id, segment),
        value,
        SnapshotItem::Record(Class::Ride, vec![1], vec![2; 40]),
    ]
}

fn frames() -> Vec<Vec<u8>> {
    let group = GroupId(3);
    let bytes = Bytes::from_static(b"words");
    let words = |kind| RaftRequest { group, kind, bytes: bytes.clone() };
    let node = NodeId(2);
    let disk = DiskId(7);
    let level = Level::KNOWN;
    let document = NewDocument {
        name: "policy".to_owned(),
        expected: Some(3),
        most: 1,
        by: "ann".to_owned(),
        why: String::new(),
        body: b"{}".to_vec(),
        at: None,
    };
    let join = Join { disk, zone: "a".into(), level };
    let vote = bytes.clone();
    let meta = bytes.clone();
    let parts = [
        Part::Begin { transfer: 1, vote, meta, header: header() },
        Part::Items { transfer: 1, number: 0, items: items() },
        Part::End { transfer: 1 },
    ];
    let parts = parts.into_iter().map(|part| Body::Snapshot(group, part));
    let bodies = [
        Body::RaftRequest(vec![words(Kind::Append), words(Kind::PreVote), words(Kind::HandOver)]),
        Body::Change(Change::Join(join)),
        Body::Change(Change::SetStatus(node, NodeStatus::Draining)),
        Body::Change(Change::Know(node, level)),
        Body::SetDocument(document),
        Body::IsMember(group),
        Body::GetTime,
        Body::Hold(7, group),
    ];
    let from =
        |body| codec::encode(&Frame { from: NodeId(1), disk, stamp: Stamp::default(), body });
    bodies.into_iter().chain(parts).map(from).collect()
}

#[test]
fn fuzz_frames_of_peers() {
    each(frames(), |bytes| {
        if let Ok(frame) = codec::decode::<Frame>(bytes) {
            let again = codec::encode(&frame);
            assert!(codec::decode::<Frame>(&again).is_ok());
        }
        let _response = codec::decode::<(Stamp, LedgerResponse)>(bytes);
    });
}

#[test]
fn fuzz_words_of_the_consensus_library() {
    let id = LogId::new_term_index(3, 9);
    let append: Append = Append {
        vote: Vote::new(3, 1),
        prev_log_id: Some(id),
        entries: vec![Entry::new_blank(LogId::new_term_index(3, 10))],
        leader_commit: Some(id),
    };
    let vote = Ballot::new(Vote::new(4, 2), Some(id));
    each(vec![format::encode(&append), format::encode(&vote)], |bytes| {
        let _words = format::decode::<Append>(bytes);
        let _words = format::decode::<Ballot>(bytes);
        let _meta = format::decode::<SnapshotMeta>(bytes);
    });
}

#[test]
fn fuzz_parts_of_snapshots() {
    each(vec![codec::encode(&(header(), items())), codec::encode(&header())], |bytes| {
        if let Ok((header, items)) = codec::decode::<(Header, Vec<SnapshotItem>)>(bytes)
            && let Ok(mut assembly) = SnapshotAssembler::new(header)
        {
            assembly.add(items);
            let _snapshot = assembly.finish();
        }
    });
}

/// Returns a disk with the bytes as a value, and also as part of a key.
fn disk(prefix: &[u8], bytes: &[u8]) -> impl Store + use<> {
    let mut store = MemoryDisk::default().open();
    let mut batch = Batch::default();
    let key = [prefix, &GroupId(7).0.to_be_bytes(), &0_u64.to_be_bytes()].concat();
    batch.put(key, bytes.to_vec());
    batch.put([prefix, bytes].concat(), bytes.to_vec());
    store.write(batch).expect("an in-memory disk accepts writes");
    store
}

#[test]
fn fuzz_records_of_the_log() {
    let entry = format::encode(&Entry::new_blank(LogId::new_term_index(1, 0)));
    each(vec![entry, format::encode(&Vote::new(4, 2))], |bytes| {
        for prefix in [b"l", b"v", b"p", b"g", b"a"] {
            let _tails = log::load(&disk(prefix, bytes));
        }
        for prefix in [b"m", b"s", b"k"] {
            let _kept = snapshot_files::load(&disk(prefix, bytes), super::workers::Workers::Inline);
        }
    });
}
