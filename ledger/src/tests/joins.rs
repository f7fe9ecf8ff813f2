//! Messages from nodes that are not in the receiver's list yet, and nodes that do not fit the
//! cluster.

use super::cluster::Cluster;
use crate::peers::Receive;
use crate::replicated::messages::{Body, Frame, Kind, LedgerResponse, RaftRequest};
use crate::replicated::rollback::Stamp;
use crate::replicated::{CLUSTER_GROUP, LedgerFailure};
use crate::{DiskId, Replicated};
use bytes::Bytes;
use proto::{GroupId, NodeId, codec};
use std::time::Duration;
use tokio::time::timeout;

/// Returns why a node stops to serve.
async fn failure(cluster: &Cluster, node: u64) -> LedgerFailure {
    let broken =
        timeout(Duration::from_secs(10), cluster.up[&NodeId(node)].wait_for_failure()).await;
    broken.expect("in time")
}

/// A node that joined while another was cut off may lead by now, and be the only one that could
/// report it. When its messages were refused, it stayed unknown for ever, and groups that needed
/// both had no leader.
#[tokio::test(start_paused = true)]
async fn a_member_hears_who_has_joined_without_its_knowing() {
    let cluster = Cluster::of(3).await;
    cluster.until_whole().await;

    let requested = async |who: NodeId, from: NodeId| {
        let words = |group| RaftRequest { group, kind: Kind::Vote, bytes: Bytes::new() };
        let body = Body::RaftRequest(vec![words(CLUSTER_GROUP), words(GroupId(1))]);
        let frame = Frame { from, disk: DiskId(u128::MAX), stamp: Stamp::default(), body };
        let reply = cluster.up[&who].receive(codec::encode(&frame)).await;
        codec::decode::<(Stamp, LedgerResponse)>(&reply).unwrap().1
    };
    let heard = requested(NodeId(1), NodeId(9)).await;
    assert!(
        matches!(&heard, LedgerResponse::Responses(responses) if responses.len() == 2),
        "{heard:?}"
    );
    // An id with another disk is refused.
    assert!(matches!(requested(NodeId(1), NodeId(2)).await, LedgerResponse::UnknownNode));
}

#[tokio::test(start_paused = true)]
async fn a_removed_node_that_starts_again_is_told_so() {
    let mut cluster = Cluster::of(3).await;
    let leaves = NodeId(4);
    cluster.start(leaves).await.unwrap();
    cluster.until_whole().await;
    cluster.up[&NodeId(1)].set_draining(leaves, true).await.unwrap().unwrap();
    cluster.until_whole().await;
    cluster.crash(leaves, 0).await;
    cluster.until_led().await;
    cluster.up[&NodeId(1)].remove(leaves).await.unwrap().unwrap();
    let learns = |ledger: &Replicated| {
        ledger.replicas().iter().any(|own| own.leads && own.learners.contains(&leaves))
    };
    cluster.until("no leader sends it the log", |c| !c.up.values().any(learns)).await;
    cluster.start(leaves).await.unwrap();
    assert_eq!(failure(&cluster, 4).await, LedgerFailure::Removed(leaves));
}
