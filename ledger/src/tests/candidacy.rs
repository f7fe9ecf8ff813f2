//! The zone and the status of a node in group 0.

use super::cluster::Cluster;
use crate::replicated::{NodeEntry, NodeStatus};
use proto::NodeId;
use proto::machine::Level;

const LEAVES: NodeId = NodeId(2);
const STAYS: NodeId = NodeId(1);

fn listed(cluster: &Cluster) -> NodeEntry {
    cluster.up[&STAYS].watch_cluster_info().borrow().cluster.nodes[&LEAVES].clone()
}

/// Initial nodes could not report a zone at bootstrap, and were never queried again.
#[tokio::test(start_paused = true)]
async fn a_node_says_in_which_zone_it_runs_whenever_group_0_has_another() {
    let mut cluster = Cluster::of(3).await;
    cluster.until_whole().await;
    assert_eq!(listed(&cluster).zone, "");
    cluster.crash(LEAVES, 0).await;
    cluster.zones.insert(LEAVES, "b".into());
    cluster.start(LEAVES).await.unwrap();
    cluster.until("group 0 has the new zone", |c| listed(c).zone == "b").await;
    assert_eq!(listed(&cluster).status(), NodeStatus::Active);
}

/// The node has no replicas to move, but while it did not count as dead, it held the feature level
/// back.
#[tokio::test(start_paused = true)]
async fn a_node_that_was_drained_and_stopped_is_dead_like_any_other() {
    let mut cluster = Cluster::of(4).await;
    cluster.until_whole().await;
    cluster.until_level(Level::KNOWN).await;
    cluster.up[&STAYS].set_draining(LEAVES, true).await.unwrap().unwrap();
    cluster.until_whole().await;
    cluster.crash(LEAVES, 0).await;
    cluster.until("the node counts as dead", |c| listed(c).status() == NodeStatus::Dead).await;
    cluster.start(LEAVES).await.unwrap();
    cluster.until("the node still drains", |c| listed(c).status() == NodeStatus::Draining).await;
    cluster.until_whole().await;
}
