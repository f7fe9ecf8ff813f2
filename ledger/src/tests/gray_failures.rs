//! Leaders move away from nodes that are alive, but badly connected.

use super::cluster::{Cluster, groups};
use proto::NodeId;
use std::time::Duration;
use tokio::time::sleep;

const NODES: [NodeId; 3] = [NodeId(1), NodeId(2), NodeId(3)];

fn report(cluster: &Cluster, broken_links: [usize; 3]) {
    for node in cluster.up.values() {
        node.set_broken_links(NODES.into_iter().zip(broken_links).collect());
    }
}

/// The leader's repeated appends still reach its followers. They must not keep these from an election.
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
