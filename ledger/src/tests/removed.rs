//! When a replica is removed, and what remains of it after a power cut.

use super::cluster::{Cluster, groups};
use crate::peers::Receive;
use crate::replicated::messages::{Body, Frame, LedgerResponse};
use crate::replicated::rollback::Stamp;
use crate::replicated::{NodeStatus, ReplicaStatus};
use crate::store::{Batch, IndexStore};
use crate::{DiskId, MemoryIndex, Replicated};
use proto::{GroupId, NodeId, codec};
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

fn holds(cluster: &Cluster, node: NodeId, group: GroupId) -> bool {
    cluster.up[&node].replicas().iter().any(|replica| replica.group == group)
}

/// Returns the replicas that the initial nodes had.
fn old() -> impl Iterator<Item = (NodeId, GroupId)> {
    (1..=3).map(NodeId).flat_map(|node| groups().map(move |group| (node, group)))
}

/// Returns a replica that is still there although it has no vote any more.
fn left(cluster: &Cluster) -> Option<(NodeId, GroupId)> {
    old().find(|(node, group)| {
        let all = cluster.leader(*group).map(|leader| cluster.up[&leader].replicas());
        let led = all.into_iter().flatten().find(|replica| replica.group == *group);
        led.is_some_and(|led| !led.voters.contains(node)) && holds(cluster, *node, *group)
    })
}

/// Queries a node whether `on` is a member of a group. `None` if that node does not lead it.
async fn counts(cluster: &Cluster, on: NodeId, group: GroupId, requested: NodeId) -> Option<bool> {
    let disk = DiskId(on.0.into());
    let body = Body::IsMember(group);
    let stamp = cluster.up[&on].stamp_for(requested);
    let frame = codec::encode(&Frame { from: on, disk, stamp, body });
    let reply = cluster.up[&requested].receive(frame).await;
    let reply = codec::decode::<(Stamp, LedgerResponse)>(&reply).unwrap().1;
    assert!(matches!(reply, LedgerResponse::IsMember(_) | LedgerResponse::Busy), "{reply:?}");
    if let LedgerResponse::IsMember(counted) = reply { Some(counted) } else { None }
}

/// A leader that the isolated replica cannot reach may have added it again, and relies on all
/// entries it ever had. If the replica were removed, the leader would wait for ever for entries
/// that it no longer has.
#[tokio::test(start_paused = true)]
async fn a_replica_is_removed_once_its_leader_says_that_it_does_not_count_on_it() {
    let mut cluster = Cluster::of(3).await;
    cluster.until_whole().await;
    cluster.start(NodeId(4)).await.unwrap();
    cluster.until("a replica has moved away", |c| left(c).is_some()).await;
    let (node, group) = left(&cluster).unwrap();
    let all: Vec<NodeId> = (1..=4).map(NodeId).collect();
    cluster.board.isolate(&[node], &all);
    tokio::time::sleep(Duration::from_secs(20)).await;
    assert!(holds(&cluster, node, group), "no leader has allowed the removal");

    cluster.board.heal();
    cluster.until("the replica is removed", |c| !holds(c, node, group)).await;
    cluster.until_whole().await;
    let leader = cluster.leader(group).unwrap();
    for other in &all {
        let member = *other != node;
        assert_eq!(counts(&cluster, *other, group, leader).await, Some(member), "{other}");
        let leads = *other == leader;
        assert_eq!(counts(&cluster, node, group, *other).await, leads.then_some(false), "{other}");
    }
}

/// Its own log still lists it as a voter. So it kept requesting votes, and named voters that had
/// left long ago.
#[tokio::test(start_paused = true)]
async fn a_replica_that_never_heard_that_it_votes_no_more_is_removed_all_the_same() {
    let cluster = Cluster::of(4).await;
    cluster.until_whole().await;
    let all = (1..=4).map(NodeId).collect::<Vec<_>>();
    let group = GroupId(1);
    let voter =
        |c: &Cluster| c.up[&NodeId(1)].watch_cluster_info().borrow().cluster.placement[&group][1];
    let node = voter(&cluster);
    cluster.board.isolate(&[node], &all);
    let requested = *all.iter().find(|other| **other != node).unwrap();
    let mut tries = 0..100;
    while !matches!(cluster.up[&requested].set_draining(node, true).await, Ok(Ok(_))) {
        tries.next().expect("group 0 accepts the change");
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    let votes = |c: &Cluster, at: NodeId| {
        let all = c.up[&at].replicas();
        all.into_iter().find(|own| own.group == group).map(|own| own.voters.contains(&node))
    };
    for tries in 0.. {
        let leader = cluster.leader(group).filter(|leader| *leader != node).unwrap_or(requested);
        if counts(&cluster, node, group, leader).await == Some(false) {
            break;
        }
        assert!(tries < 600, "the others still count on the isolated node");
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    assert_eq!(votes(&cluster, node), Some(true), "the node has not received its removal");

    cluster.board.heal();
    cluster.until("the replica is removed", |c| !holds(c, node, group)).await;
    cluster.check_equal();
}

/// The leader handed its group over to a node that did not receive that, and has sent no heartbeats
/// since. The others considered it dead and removed it from the group. When it was reachable again,
/// no node contacted it, so its replica stayed for ever.
#[tokio::test(start_paused = true)]
async fn a_leader_that_was_replaced_while_it_handed_over_is_removed() {
    let cluster = Cluster::of(4).await;
    cluster.until_whole().await;
    cluster
        .until("group 0 is bootstrapped", |c| {
            c.up[&NodeId(1)].watch_cluster_info().borrow().caught_up
        })
        .await;
    let group = GroupId(1);
    let all = (1..=4).map(NodeId).collect::<Vec<_>>();
    let node = cluster.leader(group).unwrap();
    let led = |c: &Cluster, at: NodeId| {
        c.up[&at].replicas().into_iter().find(|own| own.group == group && own.leads)
    };
    cluster.up[&node].set_draining(node, true).await.unwrap().unwrap();
    let voted_out = |c: &Cluster| led(c, node).is_some_and(|own| !own.voters.contains(&node));
    cluster.until("the node leads without a vote", voted_out).await;
    // Lets all messages arrive first.
    tokio::time::sleep(Duration::from_millis(20)).await;
    cluster.board.isolate(&[node], &all);
    cluster.board.lose_sight_of(node);
    let mut others = all.into_iter().filter(|other| *other != node);
    let other = others.next().unwrap();
    cluster
        .until("the node is dead and replaced", |c| {
            let dead = c.up[&other].watch_cluster_info().borrow().cluster.nodes[&node].status()
                == NodeStatus::Dead;
            let now = [other].into_iter().chain(others.clone()).find_map(|at| led(c, at));
            dead && now.is_some_and(|now| !now.learners.contains(&node))
        })
        .await;

    cluster.board.heal();
    cluster.until("the replica is removed", |c| !holds(c, node, group)).await;
    cluster.check_equal();
}

/// The plan counts a lost node until the grace period ends. A new node replaced a voter that
/// worked, and was replaced by it later. Until then, the group could not do without the new node.
#[tokio::test(start_paused = true)]
async fn a_lost_node_is_replaced_before_any_that_works() {
    let mut cluster = Cluster::of(3).await;
    cluster.until_whole().await;
    let lost = NodeId(3);
    cluster.crash(lost, 0).await;
    cluster.start(NodeId(4)).await.unwrap();
    let working = BTreeSet::from([NodeId(1), NodeId(2)]);
    let plan =
        |c: &Cluster| c.up[&NodeId(1)].watch_cluster_info().borrow().cluster.placement.clone();
    let mut was_planned = false;
    cluster
        .until("the lost node is dead", |c| {
            let leaves = |nodes: &Vec<NodeId>| !working.iter().all(|node| nodes.contains(node));
            was_planned |= plan(c).values().any(leaves);
            for led in c.up.values().flat_map(Replicated::replicas).filter(|own| own.leads) {
                assert!(led.voters.is_superset(&working), "{led:?}");
            }
            let known = c.up[&NodeId(1)].watch_cluster_info();
            let status = known.borrow().cluster.nodes[&lost].status();
            status == NodeStatus::Dead
        })
        .await;
    assert!(was_planned, "the plan replaced no node that works, so this test shows nothing");
    cluster.until_whole().await;
    cluster.check_equal();
}

/// A learner that had caught up, and then died, replaced a voter that worked.
#[tokio::test(start_paused = true)]
async fn a_learner_that_died_gets_no_vote() {
    let mut cluster = Cluster::of(3).await;
    cluster.until_whole().await;
    let new = NodeId(4);
    cluster.start(new).await.unwrap();
    let led = |c: &Cluster| -> Vec<ReplicaStatus> {
        c.up.values().flat_map(Replicated::replicas).filter(|own| own.leads).collect()
    };
    let learns = |own: &ReplicaStatus| own.learners.contains(&new) && own.group != GroupId(0);
    cluster.until("a partition has the new node", |c| led(c).iter().any(learns)).await;
    // It catches up before the next pass, which would give it votes.
    tokio::time::sleep(Duration::from_millis(100)).await;
    cluster.crash(new, 0).await;
    // Changes that had begun may end.
    tokio::time::sleep(Duration::from_millis(100)).await;
    let votes = |c: &Cluster| led(c).iter().filter(|own| own.voters.contains(&new)).count();
    assert!(led(&cluster).iter().any(learns), "it died as a learner");
    let before = votes(&cluster);
    cluster
        .until("the new node is dead", |c| {
            assert!(votes(c) <= before, "a node that is down got a vote");
            let known = c.up[&NodeId(1)].watch_cluster_info();
            let status = known.borrow().cluster.nodes[&new].status();
            status == NodeStatus::Dead
        })
        .await;
    cluster.until_whole().await;
    cluster.check_equal();
}

/// The removed replica's log is deleted durably, but its snapshots reappeared after a power cut.
/// The new replica lacked entries that it had acknowledged, and had a list of members from long
/// ago. Another such replica elected it.
#[tokio::test(start_paused = true)]
async fn a_replica_that_was_removed_does_not_come_back_with_the_power() {
    let mut cluster = Cluster::of(3).await;
    cluster.until_whole().await;
    for group in groups() {
        for n in 0..1_500 {
            cluster.set(group, &format!("n={n}")).await;
        }
    }
    cluster.start(NodeId(4)).await.unwrap();
    cluster.until_whole().await;
    cluster
        .until("a replica has moved away", |c| old().any(|(node, of)| !holds(c, node, of)))
        .await;
    let (node, group) = old().find(|(node, of)| !holds(&cluster, *node, *of)).unwrap();
    // The replica is removed in the background. There are no writes, so no other sync makes the
    // deletion durable.
    tokio::time::sleep(Duration::from_secs(1)).await;
    cluster.crash(node, 0).await;
    cluster.start(node).await.unwrap();
    assert!(!holds(&cluster, node, group), "{group} is on {node} again");
    cluster.until_whole().await;
}

/// The deletion of a long history takes minutes. If the node stopped in the meantime, the rest of
/// the index stayed on its disk for ever.
#[tokio::test(start_paused = true)]
async fn a_restarted_node_deletes_the_rest_of_a_removed_history() {
    let mut cluster = Cluster::of(3).await;
    cluster.until_whole().await;
    cluster.start(NodeId(4)).await.unwrap();
    cluster.until_whole().await;
    cluster
        .until("a replica has moved away", |c| old().any(|(node, of)| !holds(c, node, of)))
        .await;
    let (node, group) = old().find(|(node, of)| !holds(&cluster, *node, *of)).unwrap();
    tokio::time::sleep(Duration::from_secs(1)).await;
    cluster.crash(node, 0).await;

    let index_store = Arc::new(MemoryIndex::default());
    let records = [&b"r"[..], &group.0.to_be_bytes()].concat();
    let mut batch = Batch::default();
    batch.put([&records[..], b"past/1"].concat(), b"a ride".to_vec());
    index_store.write(batch).unwrap();
    cluster.index_store.insert(node, Arc::clone(&index_store));
    cluster.start(node).await.unwrap();
    cluster
        .until("the rest is deleted", |_| {
            index_store.scan_back(&records, None, 1).unwrap().is_empty()
        })
        .await;
}
