//! Replays the logs of each release without a node. The responses of a running cluster show only a
//! part of its state, and replicas of one build agree with each other even if all are wrong.

use super::{KEYS, RELEASES, Release};
use domain::machine::Machine;
use ledger::replicated::offline::{GroupOnDisk, StoppedNode};
use proto::Tenancy;
use proto::machine::StateMachine;
use std::fmt::Write as _;
use std::fs;
use std::path::Path;

pub(super) const REPLAYED: &str = "replayed.txt";

fn new_machine(tenancy: Tenancy) -> Box<dyn StateMachine> {
    Box::new(Machine::default().with_tenancy(tenancy))
}

/// Returns a line for each replica of a release's data, with what its snapshot and log add up to.
pub(super) fn replay(release: &Release) -> String {
    let unpacked = tempfile::tempdir().unwrap();
    release.tar(unpacked.path(), &["-x", "--no-same-owner"]);
    let mut lines = String::new();
    for node in 1..=3 {
        let file = (node == 1).then(|| release.folder.join(KEYS));
        let keys = services::storage_keys::open(file.as_deref()).unwrap();
        let stopped = StoppedNode::open(&unpacked.path().join(node.to_string()), &keys).unwrap();
        for replica in stopped.inspect(new_machine).unwrap().groups {
            let GroupOnDisk { group, snapshot, fingerprint: (last, state), events_digest, .. } =
                replica;
            let first = snapshot.map_or(0, |covered| covered + 1);
            let digests = format!("state {state:016x}, events {events_digest:016x}");
            writeln!(lines, "n{node} {group}, entries {first} to {last}: {digests}").unwrap();
        }
    }
    lines
}

#[test]
fn the_logs_of_every_release_give_the_state_and_the_events_that_they_gave_there() {
    for folder in fs::read_dir(Path::new(RELEASES)).unwrap() {
        let release = Release::today(folder.unwrap().path());
        let frozen = fs::read_to_string(release.file(REPLAYED)).unwrap_or_default();
        assert_eq!(replay(&release), frozen, "in {}", release.folder.display());
    }
}
