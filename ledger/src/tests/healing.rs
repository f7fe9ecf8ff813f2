//! Damage and a disk that went back in time are noticed, and cost nothing that was acknowledged.

use super::cluster::{Cluster, Disks};
use super::history::{GROUP, all, cluster, expected};
use crate::replicated::{LedgerFailure, Redundancy, SeededBugs};
use crate::{Ledger, MemoryIndex};
use proto::NodeId;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::timeout;

/// The keys of the segments of records in group 1.
const SEGMENTS: &[u8] = b"h\x00\x01\x03";
const RECORDS: u64 = 300;

async fn with_history() -> Cluster {
    let cluster = cluster(SeededBugs::default()).await;
    for n in 1..=RECORDS {
        cluster.set(GROUP, &format!("+n={n}")).await;
    }
    cluster.until_whole().await;
    for ledger in cluster.up.values() {
        ledger.take_snapshot(GROUP).await.unwrap();
    }
    cluster
}

/// Lets the other two disks be replaced one after the other, so that all history comes from this
/// node.
async fn has_all_history(mut cluster: Cluster, healed: NodeId) {
    let others: Vec<NodeId> = cluster.up.keys().copied().filter(|node| *node != healed).collect();
    for other in others {
        cluster.disks[&other].snapshots.damage(SEGMENTS);
    }
    for n in 1..=RECORDS {
        let read = cluster.up[&healed].read_stale(GROUP, &super::toy::past(&n.to_string()));
        assert_eq!(read, Ok(Some(n.to_string().into_bytes())));
    }
    cluster.start(NodeId(4)).await.unwrap();
    cluster.until_whole().await;
}

#[tokio::test(start_paused = true)]
async fn a_damaged_segment_fails_one_read_and_is_replaced() {
    let cluster = with_history().await;
    let leader = cluster.leader(GROUP).unwrap();
    assert!(cluster.disks[&leader].snapshots.damage(SEGMENTS) > 5);
    let ledger = &cluster.up[&leader];
    assert!(ledger.page(GROUP, b"past/".into(), None, 500, crate::Reach::ALL).await.is_err());
    assert!(ledger.health().damaged_segments > 0);
    cluster.set(GROUP, "writes=go on").await;
    cluster.until("it is replaced", |_| ledger.health().damaged_segments == 0).await;
}

#[tokio::test(start_paused = true)]
async fn the_scrub_finds_damage_that_nobody_reads() {
    let mut cluster = with_history().await;
    let node = NodeId(2);
    // With an index that survives, the start reads no segment.
    cluster.index_store.insert(node, Arc::new(MemoryIndex::default()));
    for damages in [false, true] {
        cluster.crash(node, 0).await;
        if damages {
            cluster.disks[&node].snapshots.damage(SEGMENTS);
        }
        cluster.start(node).await.unwrap();
    }
    assert_eq!(cluster.up[&node].health().damaged_segments, 0);
    tokio::time::sleep(Duration::from_secs(60)).await;
    has_all_history(cluster, node).await;
}

#[tokio::test(start_paused = true)]
async fn a_node_that_cannot_index_a_segment_denies_no_record_and_heals() {
    let mut cluster = with_history().await;
    let node = NodeId(2);
    cluster.crash(node, 0).await;
    cluster.disks[&node].snapshots.damage(SEGMENTS);
    cluster.start(node).await.unwrap();
    assert!(cluster.up[&node].read_stale(GROUP, &super::toy::past("1")).is_err());
    cluster.until("all is replaced", |it| it.up[&node].health().damaged_segments == 0).await;
    assert_eq!(all(&cluster, GROUP, 50).await, expected(RECORDS));
    has_all_history(cluster, node).await;
}

#[tokio::test(start_paused = true)]
async fn a_disk_that_went_back_in_time_is_refused_even_if_the_others_have_restarted() {
    let mut cluster = with_history().await;
    let node = NodeId(3);
    let Disks { log, snapshots } = &cluster.disks[&node];
    let copy = Disks { log: log.after_crash(), snapshots: snapshots.after_crash() };
    for n in 0..30 {
        cluster.set(GROUP, &format!("later={n}")).await;
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    for each in [1, 2, 3].map(NodeId) {
        cluster.crash(each, 0).await;
    }
    cluster.disks.insert(node, copy);
    for each in [1, 2, 3].map(NodeId) {
        cluster.start(each).await.unwrap();
    }
    let failure = timeout(Duration::from_secs(5), cluster.up[&node].wait_for_failure()).await;
    assert!(matches!(failure, Ok(LedgerFailure::RolledBack(_))), "{failure:?}");
    cluster.crash(node, 0).await;
    assert!(cluster.start(node).await.unwrap_err().is_damage(), "it remembers");

    assert_eq!(cluster.get(GROUP, "later").await.as_deref(), Some("29"));
    cluster.until_led().await;
    assert_eq!(cluster.up[&NodeId(1)].redundancy().await, Redundancy::Quorum);
    cluster.crash(NodeId(2), 0).await;
    assert_eq!(cluster.up[&NodeId(1)].redundancy().await, Redundancy::NoQuorum);
}

#[tokio::test(start_paused = true)]
async fn a_replica_that_stops_alone_ends_its_node() {
    let cluster = Cluster::of(1).await;
    cluster.until_whole().await;
    let ledger = &cluster.up[&NodeId(1)];
    assert_eq!(ledger.redundancy().await, Redundancy::Whole);
    // openraft notices the end of the state machine when it has the next entry for it.
    for command in ["panic", "n=1"] {
        assert!(ledger.propose(GROUP, command.into()).await.is_err());
    }
    let failure = timeout(Duration::from_secs(5), ledger.wait_for_failure()).await;
    assert_eq!(failure, Ok(LedgerFailure::Replica(GROUP)));
}
