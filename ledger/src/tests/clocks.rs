//! The time of a group does not follow a wrong clock.

use super::cluster::{Cluster, groups};
use super::toy::Toy;
use crate::Ledger;
use crate::replicated::{SeededBug, SeededBugs};
use proto::{GroupId, NodeId, WallMs};
use std::time::Duration;

const GROUP: GroupId = GroupId(1);
const YEAR_MS: u64 = 365 * 24 * 60 * 60 * 1_000;
/// All tests end earlier, by a right clock.
const SOON: WallMs = WallMs(10_000_000);

/// Sets the clock of a group's preferred leader a year ahead. Returns this node, and the time of
/// the next command that it commits.
async fn jump(cluster: &Cluster) -> (NodeId, WallMs) {
    cluster.until_whole().await;
    let preferred =
        cluster.up[&NodeId(1)].watch_cluster_info().borrow().cluster.placement[&GROUP][0];
    cluster.until("the preferred node leads", |c| c.leader(GROUP) == Some(preferred)).await;
    cluster.set_clock(preferred, YEAR_MS);
    let committed = cluster.up[&preferred].propose(GROUP, b"a=1".to_vec()).await;
    (preferred, committed.unwrap().at)
}

#[tokio::test(start_paused = true)]
async fn a_leader_whose_clock_jumps_goes_on_with_the_right_time() {
    let cluster = Cluster::of(3).await;
    let (wrong, at) = jump(&cluster).await;
    assert!(at < SOON, "{at:?}");
    tokio::time::sleep(Duration::from_secs(10)).await;
    let ahead_ms = cluster.up[&wrong].clock_ahead_ms();
    assert!(ahead_ms.abs_diff(YEAR_MS.cast_signed()) < 1_000, "{ahead_ms}");
    assert_eq!(cluster.leader(GROUP), Some(wrong));
    assert!(cluster.set(GROUP, "a=2").await.at < SOON);
}

#[tokio::test(start_paused = true)]
async fn clocks_that_jump_together_are_followed_after_five_minutes_and_back_at_once() {
    let cluster = Cluster::of(3).await;
    cluster.until_whole().await;
    tokio::time::sleep(Duration::from_secs(3)).await;
    for (ahead_ms, wait_s, is_in_doubt, is_ahead) in
        [(YEAR_MS, 290, true, false), (YEAR_MS, 20, false, true), (0, 5, false, false)]
    {
        cluster.up.keys().for_each(|node| cluster.set_clock(*node, ahead_ms));
        tokio::time::sleep(Duration::from_secs(wait_s)).await;
        assert!(cluster.up.values().all(|node| node.is_time_in_doubt() == is_in_doubt));
        assert_eq!(cluster.set(GROUP, "a=1").await.at > SOON, is_ahead);
    }
    cluster.until_whole().await;
    cluster.check_equal();
}

#[tokio::test(start_paused = true)]
async fn after_a_restart_of_all_nodes_clocks_are_compared_before_the_first_command() {
    let mut cluster = Cluster::of(3).await;
    cluster.until_whole().await;
    let nodes = [1, 2, 3].map(NodeId);
    for node in nodes {
        cluster.crash(node, 0).await;
    }
    cluster.set_clock(nodes[0], YEAR_MS);
    for node in nodes {
        cluster.start(node).await.unwrap();
    }
    for group in groups() {
        let at = cluster.set(group, "a=1").await.at;
        assert!(at < SOON, "{group}: {at:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_leader_that_trusts_its_own_clock_would_be_noticed() {
    let seeded_bugs = SeededBugs(Some(SeededBug::TimeNeverReturns));
    let cluster = Cluster::with(3, seeded_bugs, Toy::boxed).await;
    let (_, at) = jump(&cluster).await;
    assert!(at > WallMs(YEAR_MS), "{at:?}");
}
