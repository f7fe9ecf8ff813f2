//! Recovery from the disks of stopped survivors, after a majority was lost.

use super::cluster::{Cluster, GROUPS, groups};
use super::history::LITTLE;
use super::toy::Toy;
use crate::replicated::bootstrap::ClusterId;
use crate::replicated::offline::StoppedNode;
use crate::replicated::recovery::{RecoveryPlan, RecoveryRefused};
use crate::{DiskId, Ledger, MemoryStore, Replicated, StoreError};
use futures_util::future::join_all;
use proto::{GroupId, NodeId, WallMs};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::sleep;

const NODES: [NodeId; 4] = [NodeId(1), NodeId(2), NodeId(3), NodeId(4)];

impl Cluster {
    /// Plans a recovery onto the first of these nodes.
    fn plan(&self, survivors: &[NodeId]) -> Result<RecoveryPlan<MemoryStore>, RecoveryRefused> {
        let mut stopped = survivors.iter().map(|node| {
            let disks = self.disks.get(node).cloned().unwrap_or_default();
            StoppedNode::load(DiskId(0), disks.log.open(), disks.snapshots.open()).unwrap()
        });
        RecoveryPlan::new(stopped.next().unwrap(), stopped.collect(), |_| Toy::boxed(GroupId(1)))
    }

    async fn crash_all(&mut self) {
        while let Some(node) = self.up.keys().next().copied() {
            self.crash(node, 0).await;
        }
    }
}

fn execute(plan: RecoveryPlan<MemoryStore>, on_progress: impl FnMut()) -> Result<(), StoreError> {
    plan.execute(ClusterId(7), WallMs(1_000_000), BTreeMap::new(), on_progress)
}

#[tokio::test(start_paused = true)]
async fn a_survivor_of_a_lost_majority_goes_on_alone_and_says_so() {
    let mut cluster = Cluster::of(3).await;
    cluster.until_whole().await;
    for group in groups() {
        cluster.set(group, "a=1").await;
    }
    cluster.until_whole().await;
    for node in [1, 2, 3] {
        cluster.crash(NodeId(node), 0).await;
    }
    cluster.wipe(NodeId(1));
    cluster.wipe(NodeId(2));
    let survivor = NodeId(3);
    execute(cluster.plan(&[survivor]).unwrap(), || ()).unwrap();

    cluster.start(survivor).await.unwrap();
    cluster.until_led().await;
    for group in groups() {
        assert_eq!(cluster.get(group, "a").await.as_deref(), Some("1"));
    }
    // Group 0 records what was done, and the groups are complete once other nodes have joined.
    for node in [4, 5] {
        cluster.start(NodeId(node)).await.unwrap();
    }
    cluster.until_whole().await;
    cluster.check_equal();
    let lossy =
        |cluster: &Cluster| cluster.up[&NodeId(5)].watch_cluster_info().borrow().cluster.lossy == 1;
    cluster.until("the node that joined last has the record too", lossy).await;
    assert_eq!(cluster.up[&NodeId(5)].member().cluster_id, ClusterId(7));
    cluster.request("to acknowledge", Replicated::acknowledge_loss).await.unwrap();
    cluster.until("the warning has ended", |cluster| !lossy(cluster)).await;
}

#[tokio::test(start_paused = true)]
async fn an_index_is_stale_only_if_it_has_segments_that_the_recovery_gives_up() {
    let [lagging, current, ..] = NODES;
    let mut cluster = Cluster::of(3).await;
    cluster.index_store.extend([lagging, current].map(|node| (node, Arc::default())));
    cluster.retention(LITTLE).await;
    cluster.until_whole().await;
    for stopping in [lagging, current] {
        for n in 0..60 {
            cluster.set(GroupId(1), &format!("+k={n}")).await;
        }
        sleep(Duration::from_secs(1)).await;
        cluster.up[&stopping].take_snapshot(GroupId(1)).await.unwrap();
        cluster.crash(stopping, 0).await;
    }
    cluster.crash_all().await;

    let is_stale = |survivors: &[NodeId], index: NodeId| {
        cluster.plan(survivors).unwrap().is_index_stale(&*cluster.index_store[&index])
    };
    assert!(!is_stale(&[lagging], lagging));
    assert!(!is_stale(&[lagging, current], lagging), "the next start adds what it lacks");
    // The lagging node has such an index if it received all segments, but not their snapshot.
    assert!(is_stale(&[lagging], current));
    assert!(!is_stale(&[lagging, current], current));
}

#[tokio::test(start_paused = true)]
async fn two_survivors_of_four_recover_all_history_even_after_a_power_cut() {
    const RECORDS: usize = 60;
    for (cut_after, kept_writes) in (0..=GROUPS).zip([0, 0, 2, 0, 9]) {
        let mut cluster = Cluster::of(4).await;
        cluster.retention(LITTLE).await;
        cluster.until_whole().await;
        for group in groups() {
            for n in 0..RECORDS {
                cluster.set(group, &format!("+k={n}")).await;
            }
            cluster.up[&cluster.leader(group).unwrap()].take_snapshot(group).await.unwrap();
            cluster.set(group, "last=1").await;
        }
        let history = async |cluster: &Cluster| {
            join_all(groups().map(|group| cluster.page(group, b"past/", None, 2 * RECORDS))).await
        };
        let before = history(&cluster).await;
        sleep(Duration::from_secs(1)).await;
        cluster.crash_all().await;

        let plan = cluster.plan(&NODES[..2]).unwrap();
        for (group, records) in groups().zip(&before) {
            let (key, oldest) = &records[RECORDS - 1];
            assert_eq!(plan.read(group, key, WallMs(0)).as_ref(), Some(oldest));
        }
        let mut steps = 0..;
        let cut_power = || {
            if steps.next() == Some(cut_after) {
                cluster.disks[&NODES[0]].log.crash(kept_writes);
            }
        };
        execute(plan, cut_power).expect_err("the power is cut");
        execute(cluster.plan(&NODES[..2]).unwrap(), || ()).unwrap();
        cluster.start(NODES[0]).await.unwrap();
        assert_eq!(history(&cluster).await, before);
        for group in groups() {
            assert_eq!(cluster.get(group, "last").await.as_deref(), Some("1"));
        }
        cluster.crash_all().await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_higher_term_beats_the_longer_log_of_a_deposed_leader() {
    let mut cluster = Cluster::of(3).await;
    cluster.until_whole().await;
    let group = GroupId(1);
    let deposed = cluster.leader(group).unwrap();
    cluster.board.isolate(&[deposed], &NODES);
    join_all((0..20).map(|_| cluster.up[&deposed].propose(group, b"a=lost".to_vec()))).await;
    cluster.crash(deposed, 0).await;
    cluster.set(group, "a=kept").await;
    let successor = cluster.leader(group).unwrap();
    cluster.crash_all().await;

    let plan = cluster.plan(&[deposed, successor]).unwrap();
    let chosen = &plan.replicas()[&group];
    assert_eq!(
        (chosen.source, &chosen.surviving_voters),
        (successor, &[deposed, successor].into())
    );
    execute(plan, || ()).unwrap();
    cluster.start(deposed).await.unwrap();
    assert_eq!(cluster.get(group, "a").await.as_deref(), Some("kept"));
}

#[tokio::test(start_paused = true)]
async fn refuses_missing_partitions_a_drained_target_and_strangers() {
    use RecoveryRefused::{DifferentClusters, Incomplete, NotActive, NotJoined};
    let mut cluster = Cluster::of(5).await;
    cluster.until_whole().await;
    let drained = NodeId(5);
    cluster.up[&drained].set_draining(drained, true).await.unwrap().unwrap();
    cluster.until_whole().await;
    cluster.crash_all().await;
    let [one, two, ..] = NODES;
    assert!(matches!(cluster.plan(&[one]), Err(Incomplete(groups)) if groups.len() == 1));
    assert!(matches!(cluster.plan(&[drained, one, two]), Err(NotActive(_))));
    assert!(matches!(cluster.plan(&[NodeId(9)]), Err(NotJoined)));
    execute(cluster.plan(&[one, two, drained]).unwrap(), || ()).unwrap();
    assert!(matches!(cluster.plan(&[one, two]), Err(DifferentClusters(..))));
}
