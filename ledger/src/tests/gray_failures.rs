//! Leaders move away from nodes that are alive, but badly connected, or whose disk hangs.

use super::cluster::{Cluster, groups};
use proto::NodeId;
use proto::record::admin::map::DiskFault;
use std::time::Duration;
use tokio::time::sleep;

const NODES: [NodeId; 3] = [NodeId(1), NodeId(2), NodeId(3)];

fn report(cluster: &Cluster, broken_links: [usize; 3]) {
    for node in cluster.up.values() {
        node.set_broken_links(NODES.into_iter().zip(broken_links).collect());
    }
}

/// The leader's repeated appends still reach its followers. They must not keep these from an
/// election.
#[tokio::test(start_paused = true)]
async fn a_leader_whose_responses_come_too_late_is_replaced() {
    let cluster = Cluster::of(3).await;
    cluster.until_whole().await;
    for other in &NODES[1..] {
        cluster.board.delay(NODES[0], *other, Duration::from_millis(240));
        cluster.board.delay(*other, NODES[0], Duration::from_millis(240));
    }
    report(&cluster, [2, 1, 1]);
    for group in groups() {
        cluster.set(group, "k=v").await;
    }
    for _ in 0..20 {
        sleep(Duration::from_secs(2)).await;
        assert!(groups().all(|group| cluster.leader(group).is_some_and(|it| it != NODES[0])));
    }
}

#[tokio::test(start_paused = true)]
async fn the_node_that_reaches_both_ends_of_a_cut_link_leads_until_it_is_repaired() {
    let cluster = Cluster::of(3).await;
    cluster.until_whole().await;
    cluster.board.isolate(&NODES[..1], &NODES[..2]);
    report(&cluster, [1, 1, 0]);
    let leads_all = |it: &Cluster| groups().all(|group| it.leader(group) == Some(NODES[2]));
    cluster.until("node 3 leads all groups", leads_all).await;
    sleep(Duration::from_secs(10)).await;
    assert!(leads_all(&cluster));
    cluster.board.heal();
    report(&cluster, [0; 3]);
    cluster
        .until("node 1 leads again", |it| groups().any(|g| it.leader(g) == Some(NODES[0])))
        .await;
}

/// The cluster is idle, so only the probes can notice, and the node's replicas never lag.
#[tokio::test(start_paused = true)]
async fn a_node_with_a_stalled_disk_leads_nothing_until_the_disk_recovers() {
    let cluster = Cluster::of(3).await;
    cluster.until_whole().await;
    let (node, disk) = (&cluster.up[&NODES[0]], &cluster.disks[&NODES[0]].log);
    disk.set_stalled(true);
    let took_ms = cluster.until("the stall is noticed", |_| node.disk_fault().is_some()).await;
    assert!((4_900..=7_200).contains(&took_ms), "{took_ms}");
    assert!(matches!(node.disk_fault(), Some(DiskFault::Stalled { .. })));
    // For the elections, and the hand-overs to the second choice.
    sleep(Duration::from_secs(8)).await;
    let terms = || cluster.up[&NODES[1]].replicas().iter().map(|it| it.term).collect::<Vec<_>>();
    let before = terms();
    for _ in 0..300 {
        assert!(groups().all(|group| cluster.leader(group).is_some_and(|it| it != NODES[0])));
        sleep(Duration::from_millis(100)).await;
    }
    assert_eq!(terms(), before, "a group was handed to the node");

    disk.set_stalled(false);
    cluster.until("it leads again", |it| groups().any(|g| it.leader(g) == Some(NODES[0]))).await;
    assert_eq!(node.disk_fault(), None);
}

#[tokio::test(start_paused = true)]
async fn a_slow_disk_is_named_and_one_slow_write_is_not() {
    let cluster = Cluster::of(3).await;
    cluster.until_whole().await;
    let (node, disk) = (&cluster.up[&NODES[0]], &cluster.disks[&NODES[0]].log);
    disk.slow_down(Duration::from_millis(400));
    cluster.until("a probe is slow", |_| node.write_latency_ms() >= 390).await;
    assert_eq!(node.disk_fault(), None);
    cluster
        .until("the disk is slow", |_| matches!(node.disk_fault(), Some(DiskFault::Slow { .. })))
        .await;
    disk.slow_down(Duration::ZERO);
    cluster.until("the disk is fast again", |_| node.disk_fault().is_none()).await;
}
