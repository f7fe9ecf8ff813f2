//! The split cells in group 0. The first of two changes wins, all nodes receive it, and it survives
//! snapshots and restarts.

use super::cluster::Cluster;
use crate::Refused;
use crate::replicated::{CLUSTER_GROUP, ChangeRejected, SplitCell, Splits};
use proto::NodeId;
use std::sync::Arc;

fn cells(cells: &[u64]) -> Vec<SplitCell> {
    cells.iter().map(|cell| SplitCell { cell: *cell, load: 12_000, limit: 10_000 }).collect()
}

impl Cluster {
    fn splits(&self) -> Vec<Arc<Splits>> {
        self.up
            .values()
            .map(|ledger| Arc::clone(&ledger.watch_cluster_info().borrow().splits))
            .collect()
    }

    async fn until_split(&self, version: u64, expected: &[u64]) {
        let expected = Splits { version, cells: cells(expected) };
        self.until("every node has the split cells", |cluster| {
            cluster.splits().iter().all(|splits| **splits == expected)
        })
        .await;
    }

    /// Replaces the split cells on the leader of group 0.
    async fn split(
        &self,
        expected: u64,
        these: &[u64],
    ) -> Result<Result<(), ChangeRejected>, Refused> {
        let leader = self.leader(CLUSTER_GROUP).expect("group 0 has a leader");
        self.up[&leader].set_splits(expected, cells(these)).await
    }
}

#[tokio::test(start_paused = true)]
async fn split_cells_are_known_everywhere_and_survive_snapshots_and_restarts() {
    // One node more than there are replicas. It is only a learner of group 0.
    let mut cluster = Cluster::of(4).await;
    cluster.until_whole().await;
    cluster.until_split(0, &[]).await;
    assert_eq!(cluster.split(0, &[1, 2]).await, Ok(Ok(())));
    cluster.until_split(1, &[1, 2]).await;

    let slower = cluster.split(0, &[3]).await;
    assert_eq!(slower, Ok(Err(ChangeRejected::Stale { version: 1 })));
    let leader = cluster.leader(CLUSTER_GROUP).unwrap();
    let other = cluster.up.keys().copied().find(|node| *node != leader).unwrap();
    let elsewhere = cluster.up[&other].set_splits(1, cells(&[3])).await;
    assert!(matches!(elsewhere, Err(Refused::NotLeader { .. })), "{elsewhere:?}");
    cluster.until_whole().await;
    cluster.until_split(1, &[1, 2]).await;

    // Version 1 comes from snapshots, version 2 from the log.
    for ledger in cluster.up.values() {
        ledger.take_snapshot(CLUSTER_GROUP).await.unwrap();
    }
    for (version, these) in [(1, &[1, 2][..]), (2, &[2, 5])] {
        if version > 1 {
            assert_eq!(cluster.split(version - 1, these).await, Ok(Ok(())));
            cluster.until_split(version, these).await;
        }
        for node in (1..=4).map(NodeId) {
            cluster.crash(node, 0).await;
        }
        for node in (1..=4).map(NodeId) {
            cluster.start(node).await.expect("starts");
        }
        cluster.until_whole().await;
        cluster.until_split(version, these).await;
        cluster.check_equal();
    }
}
