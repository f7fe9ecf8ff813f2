//! The documents in group 0. The first of two changes wins, all nodes receive it, and each replica
//! has the whole history.

use super::cluster::Cluster;
use super::history::LITTLE;
use super::toy::Toy;
use crate::replicated::{CLUSTER_GROUP, ChangeRejected, NewDocument, SeededBugs};
use proto::NodeId;
use std::time::Duration;

pub(super) const NAME: &str = "policy";
/// A page of the history.
const PAGE: usize = 3;
/// More changes than a leader sends at once.
const SENT_IN_PARTS: u64 = 300;

pub(super) fn new(expected: u64, by: &str) -> NewDocument {
    let [name, by, why] = [NAME, by, "because"].map(str::to_owned);
    let body = format!("after {expected}, some content that fills segments").into_bytes();
    NewDocument { name, expected: Some(expected), most: 1, by, why, body, at: None }
}

impl Cluster {
    pub(super) async fn until_version(&self, version: u64) {
        self.until("every node has the document", |cluster| {
            cluster.up.values().all(|ledger| {
                let known = ledger.watch_cluster_info();
                let versions = known.borrow().documents.get(NAME).copied();
                versions.unwrap_or(0) == version && known.borrow().caught_up
            })
        })
        .await;
    }

    /// Reads the history of the document on one node, page by page.
    fn history(&self, node: NodeId) -> Vec<(u64, String)> {
        let mut found: Vec<(u64, String)> = Vec::new();
        loop {
            let before = found.last().map(|(version, _)| *version);
            let page = self.up[&node].document_versions(NAME, before, PAGE).unwrap();
            assert!(page.len() <= PAGE);
            if page.is_empty() {
                return found;
            }
            found.extend(page.into_iter().map(|document| (document.version, document.by)));
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_document_and_its_history_are_on_every_node_and_survive_snapshots_and_restarts() {
    // One node more than there are replicas. It is only a learner of group 0.
    let mut cluster = Cluster::with(4, SeededBugs::default(), Toy::boxed).await;
    cluster.retention(LITTLE).await;
    cluster.until_whole().await;
    cluster.until_version(0).await;
    assert_eq!(cluster.up[&NodeId(1)].document(NAME), Ok(None));
    let mut expected = Vec::new();
    for version in 1..=12 {
        let node = NodeId(1 + version % 4);
        let by = format!("ann at {node}");
        let slower = cluster.up[&node].set_document(new(version + 9, "bob")).await;
        assert_eq!(slower, Ok(Err(ChangeRejected::Stale { version: version - 1 })));
        let set = cluster.up[&node].set_document(new(version - 1, &by)).await.unwrap().unwrap();
        assert_eq!(set.version, version);
        expected.insert(0, (version, by));
        cluster.until_version(version).await;
        // The last versions are only in the log.
        for ledger in cluster.up.values().filter(|_| version == 9) {
            ledger.take_snapshot(CLUSTER_GROUP).await.unwrap();
        }
    }
    for _ in 0..2 {
        for node in (1..=4).map(NodeId) {
            assert_eq!(cluster.history(node), expected, "on {node}");
            let now = cluster.up[&node].document(NAME).unwrap().unwrap();
            assert_eq!((now.version, &now.by), (12, &expected[0].1));
        }
        for node in (1..=4).map(NodeId) {
            cluster.crash(node, 0).await;
        }
        for node in (1..=4).map(NodeId) {
            cluster.start(node).await.expect("starts");
            let old = cluster.up[&node].watch_cluster_info().borrow().clone();
            assert!(!old.caught_up, "there is no leader yet");
            assert_eq!(old.documents.get(NAME), Some(&12), "the log is applied again");
        }
        cluster.until_version(12).await;
    }
    cluster.check_equal();
}

/// A new node receives the whole log. In the middle of it, it has old versions only, or none.
#[tokio::test(start_paused = true)]
async fn a_new_node_has_caught_up_only_with_all_documents_of_the_time_when_it_joined() {
    let mut cluster = Cluster::of(3).await;
    cluster.until_whole().await;
    for version in 1..=SENT_IN_PARTS {
        cluster.up[&NodeId(1)].set_document(new(version - 1, "ann")).await.unwrap().unwrap();
    }
    let joining = NodeId(4);
    cluster.start(joining).await.unwrap();
    let applied = |cluster: &Cluster| {
        let replicas = cluster.up[&joining].replicas();
        let found = replicas.iter().find(|replica| replica.group == CLUSTER_GROUP);
        found.map_or(0, |replica| replica.applied)
    };
    while applied(&cluster) == 0 {
        tokio::time::sleep(Duration::from_millis(1)).await;
    }
    cluster.board.isolate(&[joining], &[1, 2, 3, 4].map(NodeId));
    tokio::time::sleep(Duration::from_secs(2)).await;
    assert!(applied(&cluster) < SENT_IN_PARTS, "it has received everything at once");
    let known = cluster.up[&joining].watch_cluster_info().borrow().clone();
    assert!(!known.caught_up && known.documents.is_empty(), "{known:?}");
    cluster.board.heal();
    cluster.until_version(SENT_IN_PARTS).await;
}
