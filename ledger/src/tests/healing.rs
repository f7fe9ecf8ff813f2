//! Damage and a disk that went back in time are noticed, and cost nothing that was acknowledged.

use super::cluster::{Cluster, Disks};
use super::history::{GROUP, all, cluster, expected};
use crate::replicated::{LedgerFailure, OpenReplicatedError, Redundancy, RolledBack, SeededBugs};
use crate::{Ledger, MemoryIndex, Replicated};
use futures_util::FutureExt as _;
use proto::{GroupId, NodeId};
use std::collections::BTreeMap;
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
    let copy = copy_of(&cluster, node);
    set_slowly(&cluster, GROUP, "later", 30).await;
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
    assert_eq!(cluster.up[&NodeId(1)].losses(), 0, "it has not voted");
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

/// Returns what a snapshot of a machine would have now.
fn copy_of(cluster: &Cluster, node: NodeId) -> Disks {
    let Disks { log, snapshots } = &cluster.disks[&node];
    Disks { log: log.after_crash(), snapshots: snapshots.after_crash() }
}

async fn set_slowly(cluster: &Cluster, group: GroupId, key: &str, times: u32) {
    for n in 0..times {
        cluster.set(group, &format!("{key}={n}")).await;
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
}

async fn restart_all(cluster: &mut Cluster, disks: BTreeMap<NodeId, Disks>) {
    for node in disks.keys() {
        cluster.crash(*node, 0).await;
    }
    cluster.disks = disks.clone();
    // Frames of the old nodes must not reach the new ones.
    tokio::time::sleep(Duration::from_secs(10)).await;
    for node in disks.into_keys() {
        cluster.start(node).await.unwrap();
    }
}

#[tokio::test(start_paused = true)]
async fn no_healthy_node_believes_a_clone_that_has_rehearsed_with_other_clones() {
    // In the second case, the clone has written more than its original.
    for (rehearsed, produced) in [(20, 60), (60, 0)] {
        let mut cluster = Cluster::of(3).await;
        cluster.until_whole().await;
        tokio::time::sleep(Duration::from_secs(2)).await;
        let copies =
            |it: &Cluster| it.disks.keys().map(|node| (*node, copy_of(it, *node))).collect();
        let (originals, clones) = (cluster.disks.clone(), copies(&cluster));
        restart_all(&mut cluster, clones).await;
        set_slowly(&cluster, GROUP, "rehearsed", rehearsed).await;
        let clone = cluster.disks[&NodeId(1)].clone();
        restart_all(&mut cluster, originals).await;
        set_slowly(&cluster, GROUP, "produced", produced).await;
        cluster.until_whole().await;

        let clone = cluster.open(NodeId(1), clone).await.unwrap();
        let failure = timeout(Duration::from_secs(10), clone.wait_for_failure()).await;
        assert_eq!(failure, Ok(LedgerFailure::Cloned));
        for ledger in cluster.up.values() {
            assert_eq!((ledger.wait_for_failure().now_or_never(), ledger.losses()), (None, 0));
        }
        cluster.set(GROUP, "after=1").await;
        assert_eq!(cluster.get(GROUP, "rehearsed").await, None);
    }
}

/// Lets `a` and `b` commit entries while `c` is off. Then `a` starts with `c` from a snapshot that
/// lacks them, and they commit others. Returns the three nodes, of which `b` is still off.
async fn lose_writes(cluster: &mut Cluster, write: impl AsyncFn(&Cluster, u64)) -> [NodeId; 3] {
    let [a, b, c] = [1, 2, 3].map(NodeId);
    cluster.until_whole().await;
    cluster.crash(c, 0).await;
    set_slowly(cluster, GROUP, "before", 30).await;
    let snapshot = copy_of(cluster, a);
    write(cluster, 1).await;
    set_slowly(cluster, GROUP, "lost", 30).await;
    cluster.crash(a, 0).await;
    cluster.crash(b, 0).await;
    cluster.disks.insert(a, snapshot);
    cluster.start(a).await.unwrap();
    cluster.start(c).await.unwrap();
    cluster.until_led().await;
    write(cluster, 2).await;
    [a, b, c]
}

#[tokio::test(start_paused = true)]
async fn a_disk_that_went_back_and_has_voted_makes_the_cluster_report_lost_writes() {
    let mut cluster = Cluster::of(3).await;
    let [a, b, c] = lose_writes(&mut cluster, async |_, _| {}).await;
    assert_eq!(cluster.up[&c].losses(), 0, "nobody can know yet");
    cluster.start(b).await.unwrap();
    let failure = timeout(Duration::from_secs(5), cluster.up[&a].wait_for_failure()).await;
    assert_eq!(failure, Ok(LedgerFailure::RolledBack(RolledBack(b))));
    assert_eq!([b, c].map(|node| cluster.up[&node].losses()), [1, 1]);
}

#[tokio::test(start_paused = true)]
async fn a_replica_that_has_applied_a_lost_entry_stops_and_the_others_remember_the_loss() {
    let mut cluster = Cluster::of(3).await;
    let back_up = async |cluster: &Cluster, times| {
        // More entries than the other side's election needs.
        for n in 0..5 {
            let at = proto::WallMs(times * 10 + n);
            cluster.request("a change", async |it: &Replicated| it.backed_up(at).await).await;
        }
        tokio::time::sleep(Duration::from_secs(1)).await;
    };
    let [a, b, c] = lose_writes(&mut cluster, back_up).await;
    // The other side has a later term, and `a` is gone before it can learn of its rollback.
    for node in [a, c] {
        cluster.up[&node].resign().await;
        cluster.crash(node, 0).await;
        cluster.start(node).await.unwrap();
        cluster.until_led().await;
    }
    cluster.crash(a, 0).await;
    cluster.start(b).await.unwrap();
    let failure = timeout(Duration::from_secs(10), cluster.up[&b].wait_for_failure()).await;
    assert!(matches!(failure, Ok(LedgerFailure::Forked(_))), "{failure:?}");
    cluster.crash(b, 0).await;
    let error = cluster.start(b).await.unwrap_err();
    assert!(matches!(error, OpenReplicatedError::Forked(_)) && !error.is_damage(), "{error}");

    tokio::time::sleep(Duration::from_secs(1)).await;
    cluster.crash(c, 0).await;
    cluster.start(c).await.unwrap();
    assert_eq!(cluster.up[&c].losses(), 1, "without a quorum");
    cluster.start(a).await.unwrap();
    let is_recorded = |it: &Cluster| it.up[&a].watch_cluster_info().borrow().cluster.lossy == 1;
    cluster.until("group 0 has the loss", is_recorded).await;
    tokio::time::sleep(Duration::from_secs(2)).await;
    cluster.request("to acknowledge", Replicated::acknowledge_loss).await.unwrap();
    cluster.until("the warning has ended", |it| it.up.values().all(|it| it.losses() == 0)).await;
}
