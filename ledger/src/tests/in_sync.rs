//! Restarts, replicas that stop receiving entries, and readiness.

use super::cluster::{Cluster, MTU_BYTES};
use super::documents::{self, NAME};
use super::toy::Toy;
use crate::replicated::{
    CLUSTER_GROUP, NewDocument, NotCaughtUp, Redundancy, SeededBug, SeededBugs,
};
use crate::{Batch, Replicated, Store, Term};
use proto::machine::Level;
use proto::record::admin::health::DocumentsState;
use proto::{GroupId, NodeId};
use std::time::Duration;
use tokio::time::{sleep, timeout};

const NODES: [NodeId; 4] = [NodeId(1), NodeId(2), NodeId(3), NodeId(4)];
/// The key of group 0's commit index. Release 0.1.0 neither writes this row nor updates it.
const COMMIT_ROW: &[u8] = b"c\0\0";

impl Cluster {
    async fn settled(nodes: u64, bug: Option<SeededBug>) -> Self {
        let cluster = Self::with(nodes, SeededBugs(bug), Toy::boxed).await;
        cluster.until_level(Level::KNOWN).await;
        cluster.until_whole().await;
        cluster
    }

    fn follower(&self, group: GroupId) -> NodeId {
        *self.up.keys().find(|node| Some(**node) != self.leader(group)).unwrap()
    }

    async fn set_large_document(&self) {
        let body = vec![b'x'; 2 * MTU_BYTES];
        let new = NewDocument { body, expected: None, ..documents::new(0, "ann") };
        let set = async |node: &Replicated| node.set_document(new.clone()).await;
        self.request("a document", set).await.unwrap();
    }

    /// Returns the versions of the placement and of the document that a node shows.
    fn versions(&self, node: NodeId) -> (u64, Option<u64>) {
        let known = self.up[&node].watch_cluster_info().borrow().clone();
        (known.cluster.version, known.documents.get(NAME).copied())
    }
}

#[tokio::test(start_paused = true)]
async fn a_version_that_a_node_has_served_survives_a_power_cut() {
    for bug in [None, Some(SeededBug::CommitNotStored)] {
        let mut cluster = Cluster::settled(3, bug).await;
        let node = cluster.follower(CLUSTER_GROUP);
        cluster.disks[&node].log.slow_down(Duration::from_millis(140));
        cluster.set_large_document().await;
        cluster.until("the node shows the document", |it| it.versions(node).1.is_some()).await;
        let before = cluster.versions(node);
        cluster.crash(node, 0).await;
        cluster.board.isolate(&[node], &NODES);
        cluster.start(node).await.unwrap();
        assert_eq!(cluster.versions(node) == before, bug.is_none());
        sleep(Duration::from_secs(10)).await;
        assert_eq!(cluster.up[&node].check_caught_up().is_ok(), bug.is_none());
        assert!(!cluster.up[&node].watch_cluster_info().borrow().caught_up);
    }
}

#[tokio::test(start_paused = true)]
async fn a_node_starts_with_a_missing_or_stale_commit_index() {
    let mut cluster = Cluster::settled(3, None).await;
    let node = NODES[0];
    let stale = cluster.disks[&node].log.synced(COMMIT_ROW).unwrap();
    for (version, row) in (1..).zip([None, Some(stale)]) {
        let new = documents::new(version - 1, "ann");
        cluster
            .request("a document", async |it: &Replicated| it.set_document(new.clone()).await)
            .await
            .unwrap();
        cluster.until_version(version).await;
        cluster.up[&node].take_snapshot(CLUSTER_GROUP).await.unwrap();
        sleep(Duration::from_secs(1)).await; // for the purge
        cluster.crash(node, 0).await;
        let mut batch = Batch::default();
        match row {
            Some(row) => batch.put(COMMIT_ROW.to_vec(), row),
            None => batch.delete(COMMIT_ROW.to_vec()),
        }
        let mut store = cluster.disks[&node].log.open();
        store.write(batch).and_then(|()| store.sync()).unwrap();
        cluster.start(node).await.unwrap();
        assert_eq!(cluster.versions(node).1, Some(version));
        cluster.until_whole().await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_node_without_a_commit_index_does_not_serve_the_documents_of_its_snapshot() {
    let mut cluster = Cluster::settled(3, None).await;
    let node = cluster.follower(CLUSTER_GROUP);
    cluster.up[&node].take_snapshot(CLUSTER_GROUP).await.unwrap();
    cluster.set_large_document().await;
    cluster.until_version(1).await;
    cluster.crash(node, 0).await;
    let mut batch = Batch::default();
    batch.delete(COMMIT_ROW.to_vec());
    let mut store = cluster.disks[&node].log.open();
    store.write(batch).and_then(|()| store.sync()).unwrap();

    cluster.board.isolate(&[node], &NODES);
    cluster.start(node).await.unwrap();
    sleep(Duration::from_secs(10)).await;
    let has_documents = |it: &Cluster| it.up[&node].watch_cluster_info().borrow().has_documents;
    assert_eq!((has_documents(&cluster), cluster.versions(node).1), (false, None));
    assert_eq!(cluster.up[&node].check_caught_up(), Err(NotCaughtUp::AwaitingDocuments));

    cluster.board.heal();
    cluster.until("the node has the documents", has_documents).await;
    assert_eq!(cluster.versions(node).1, Some(1));
}

#[tokio::test(start_paused = true)]
async fn a_replica_that_gets_heartbeats_but_no_entries_is_out_of_sync() {
    for (was_leader, bug) in [(false, None), (true, None), (false, Some(SeededBug::LagIgnored))] {
        let cluster = Cluster::settled(3, bug).await;
        let leader = cluster.leader(CLUSTER_GROUP).unwrap();
        let node = if was_leader { leader } else { cluster.follower(CLUSTER_GROUP) };
        cluster.board.drop_large_frames_of(Some(node));
        cluster.set_large_document().await;
        sleep(Duration::from_secs(7)).await;
        for (id, ledger) in &cluster.up {
            let is_stale =
                matches!(ledger.check_caught_up(), Err(NotCaughtUp::StaleDocuments { .. }));
            assert_eq!(is_stale, *id == node && bug.is_none(), "{id}");
            let state = if is_stale { DocumentsState::Behind } else { DocumentsState::Current };
            assert_eq!(ledger.documents_state(), state, "{id}");
        }
        sleep(Duration::from_secs(7)).await; // each new leader measures anew
        let leader = &cluster.up[&cluster.leader(CLUSTER_GROUP).unwrap()];
        assert_eq!(leader.redundancy().await == Redundancy::Quorum, bug.is_none());
        assert!(leader.peer_lags_ms()[&node] > 5_000);

        cluster.board.drop_large_frames_of(None);
        sleep(Duration::from_secs(2)).await;
        assert_eq!(cluster.up[&node].check_caught_up(), Ok(()));
        assert_eq!(leader.redundancy().await, Redundancy::Whole);
    }
}

#[tokio::test(start_paused = true)]
async fn documents_stay_current_in_an_election_but_not_without_a_majority() {
    let mut cluster = Cluster::settled(3, None).await;
    cluster.crash(cluster.leader(CLUSTER_GROUP).unwrap(), 0).await;
    for _ in 0..100 {
        sleep(Duration::from_millis(100)).await;
        assert!(cluster.up.values().all(|it| it.documents_state() == DocumentsState::Current));
    }
    cluster.crash(cluster.leader(CLUSTER_GROUP).unwrap(), 0).await;
    sleep(Duration::from_secs(10)).await;
    assert!(cluster.up.values().all(|it| it.documents_state() == DocumentsState::CutOff));
}

#[tokio::test(start_paused = true)]
async fn a_node_whose_disk_recovers_is_ready_only_once_it_has_caught_up() {
    for was_leader in [false, true] {
        let cluster = Cluster::settled(3, None).await;
        let leader = cluster.leader(CLUSTER_GROUP).unwrap();
        let node = if was_leader { leader } else { cluster.follower(CLUSTER_GROUP) };
        let disk = &cluster.disks[&node].log;
        disk.slow_down(Duration::from_millis(30));
        disk.set_stalled(true);
        let other = cluster.up.iter().find(|(id, _)| **id != node).unwrap().1;
        for _ in 0..20 {
            let new = NewDocument { expected: None, ..documents::new(0, "ann") };
            let _may_lack_a_leader = timeout(Duration::from_secs(1), other.set_document(new)).await;
            sleep(Duration::from_secs(1)).await;
        }
        let newest = other.watch_cluster_info().borrow().documents.get(NAME).copied();
        disk.set_stalled(false);
        let ledger = &cluster.up[&node];
        while ledger.disk_fault().is_some() || ledger.check_caught_up().is_err() {
            sleep(Duration::from_millis(5)).await;
        }
        assert!(cluster.versions(node).1 >= newest, "was the leader: {was_leader}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_lagging_partition_makes_no_node_unready() {
    let cluster = Cluster::settled(3, None).await;
    let group = GroupId(1);
    let node = cluster.follower(group);
    cluster.board.drop_large_frames_of(Some(node));
    cluster.set(group, &format!("a={}", "x".repeat(MTU_BYTES))).await;
    sleep(Duration::from_secs(20)).await;
    assert_eq!(cluster.up[&node].redundancy().await, Redundancy::Quorum);
    assert!(cluster.up.values().all(|ledger| ledger.check_caught_up().is_ok()));
}

#[tokio::test(start_paused = true)]
async fn a_follower_that_hears_no_leader_is_stale_only_if_gossip_names_one() {
    let cluster = Cluster::settled(3, None).await;
    let leader = cluster.leader(CLUSTER_GROUP).unwrap();
    let node = cluster.follower(CLUSTER_GROUP);
    cluster.board.isolate(&[node], &NODES);
    sleep(Duration::from_secs(20)).await;
    assert_eq!(cluster.up[&node].check_caught_up(), Ok(()));
    cluster.up[&node].set_gossiped_leaders([(CLUSTER_GROUP, Term(1), leader)].into_iter());
    let took_ms = cluster.until("it is stale", |it| it.up[&node].check_caught_up().is_err()).await;
    assert!((4_900..5_200).contains(&took_ms), "{took_ms}");
}

#[tokio::test(start_paused = true)]
async fn once_the_replacement_of_a_lost_disk_is_ready_any_node_may_stop() {
    let [_, next, lost, new] = NODES;
    let mut cluster = Cluster::settled(3, None).await;
    cluster.crash(lost, 0).await;
    cluster.start(new).await.unwrap();
    let names_lost =
        |it: &Cluster| matches!(it.up[&new].check_caught_up(), Err(NotCaughtUp::Replacing { .. }));
    cluster.until("the new node names the lost one", names_lost).await;
    // A restart does not end the wait.
    cluster.crash(new, 0).await;
    cluster.start(new).await.unwrap();
    cluster.until("the new node is ready", |it| it.up[&new].check_caught_up().is_ok()).await;
    cluster.crash(next, 0).await;
    sleep(Duration::from_secs(5)).await;
    assert_eq!(cluster.up[&new].redundancy().await, Redundancy::Quorum);
    assert_eq!(cluster.up[&new].check_caught_up(), Ok(()));
}

#[tokio::test(start_paused = true)]
async fn a_drain_does_not_block_the_replacement_of_a_dead_node() {
    let [stays, drained, dead, _] = NODES;
    // The node dies before the drain, during it, or after it.
    for dies_after_ms in [None, Some(0), Some(400), Some(20_000)] {
        let mut cluster = Cluster::settled(4, None).await;
        if dies_after_ms.is_none() {
            cluster.crash(dead, 0).await;
        }
        let drain = async |node: &Replicated| node.set_draining(drained, true).await;
        cluster.request("a drain", drain).await.unwrap();
        if let Some(ms) = dies_after_ms {
            sleep(Duration::from_millis(ms)).await;
            cluster.crash(dead, 0).await;
        }
        cluster.until_whole().await;
        sleep(Duration::from_secs(15)).await; // for the leaders to settle
        assert_eq!(cluster.up[&stays].redundancy().await, Redundancy::Whole);

        cluster.start(NodeId(5)).await.unwrap();
        cluster.until("the drain ends", |it| it.up[&drained].replicas().len() == 1).await;
    }
}
