//! The time of a group does not follow a wrong clock, and the node with that clock leads no group.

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
    let preferred = cluster.up[&NodeId(1)].known().borrow().plan[&GROUP][0];
    cluster.until("the preferred node leads", |c| c.leader(GROUP) == Some(preferred)).await;
    cluster.set_clock(preferred, YEAR_MS);
    let committed = cluster.up[&preferred].propose(GROUP, b"a=1".to_vec()).await;
    (preferred, committed.unwrap().at)
}

#[tokio::test(start_paused = true)]
async fn a_leader_whose_clock_jumps_stamps_right_times_and_leads_no_more_until_it_is_right() {
    let cluster = Cluster::of(3).await;
    let (wrong, at) = jump(&cluster).await;
    assert!(at < SOON, "{at:?}");
    let error_ms = cluster.up[&wrong].clock_error_ms().unwrap();
    assert!(error_ms.unsigned_abs().abs_diff(YEAR_MS) < 1_000, "{error_ms}");
    let others_lead = |cluster: &Cluster| {
        let leaders: Vec<_> = groups().map(|group| cluster.leader(group)).collect();
        leaders.iter().all(|leader| leader.is_some_and(|leader| leader != wrong))
    };
    cluster.until("the others lead all groups", others_lead).await;
    tokio::time::sleep(Duration::from_secs(10)).await;
    assert!(others_lead(&cluster), "no group goes back to the wrong clock");
    assert!(cluster.set(GROUP, "a=2").await.at < SOON);

    cluster.set_clock(wrong, 0);
    assert_eq!(cluster.up[&wrong].clock_error_ms(), None);
    cluster.until("the node leads its group again", |c| c.leader(GROUP) == Some(wrong)).await;
    cluster.until_whole().await;
    cluster.check_equal();
}

#[tokio::test(start_paused = true)]
async fn clocks_that_jump_together_move_no_group() {
    let cluster = Cluster::of(3).await;
    cluster.until_whole().await;
    let plan = cluster.up[&NodeId(1)].known().borrow().plan.clone();
    let is_planned = |c: &Cluster| groups().all(|group| c.leader(group) == Some(plan[&group][0]));
    cluster.until("the preferred nodes lead", is_planned).await;
    for node in [1, 2, 3].map(NodeId) {
        cluster.set_clock(node, YEAR_MS);
    }
    for _ in 0..60 {
        tokio::time::sleep(Duration::from_millis(100)).await;
        assert!(is_planned(&cluster));
    }
    assert!(cluster.set(GROUP, "a=1").await.at > WallMs(YEAR_MS));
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
    let seeded_bugs = SeededBugs(Some(SeededBug::StampOwnTime));
    let cluster = Cluster::with(3, seeded_bugs, Toy::boxed).await;
    let (_, at) = jump(&cluster).await;
    assert!(at > WallMs(YEAR_MS), "{at:?}");
}
