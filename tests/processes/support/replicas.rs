//! Where the replicas of partitions are, as the nodes report it, and whether they are equal.

use crate::support::nodes::{Cluster, number};
use futures_util::future::join_all;
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::panic::resume_unwind;
use std::time::Duration;
use testkit::{POLL_INTERVAL, Request, WAIT_TIMEOUT, eventually, within};
use tokio::time::{sleep, timeout};

/// How long replicas are compared at the end of a test.
const FINAL_COMPARE_TIMEOUT: Duration = Duration::from_secs(1);

/// A partition as one node reports it.
#[derive(Debug)]
pub(crate) struct Partition {
    pub(crate) group: u64,
    pub(crate) leader: Option<u64>,
    pub(crate) wanted: Vec<u64>,
    voters: Option<Vec<u64>>,
    /// Index of the last applied command, and the digest of the state there. `None` from a node
    /// without a replica.
    state: Option<(u64, String)>,
}

impl Cluster {
    /// Returns each partition as a node reports it: its leader, the nodes that should have its
    /// replicas, and the nodes that have them. The preferred leader is first.
    pub(crate) async fn partitions(&self, node: u64) -> Option<Vec<Partition>> {
        parse(&self.request(node, "GET /v1/cluster/partitions").try_send().await?.json)
    }

    /// Returns how many partitions each node leads, as the first node that runs reports it.
    pub(crate) async fn leader_counts(&self) -> BTreeMap<u64, usize> {
        let mut leads = BTreeMap::new();
        for partition in self.partitions(self.running()[0]).await.unwrap_or_default() {
            if let Some(leader) = partition.leader {
                *leads.entry(leader).or_default() += 1;
            }
        }
        leads
    }

    /// Waits until every partition has its replicas and its leader where they should be, and every
    /// node reports that. Then nothing moves any more.
    pub(crate) async fn wait_until_balanced(&self) {
        const TIMES: u32 = 3;
        for node in self.running() {
            let at_home = async || {
                let partitions = self.partitions(node).await?;
                let at_home = |partition: &Partition| {
                    let Partition { leader, wanted, voters, .. } = partition;
                    let leads = *leader == Some(node);
                    let set = |nodes: &[u64]| nodes.iter().copied().collect::<BTreeSet<_>>();
                    *leader == wanted.first().copied()
                        && (!leads || voters.as_ref().is_some_and(|v| set(v) == set(wanted)))
                };
                partitions.iter().all(at_home).then_some(())
            };
            let what = format!("node {node} sees every partition where it should be");
            within(WAIT_TIMEOUT * TIMES, &what, at_home).await;
        }
    }

    /// Changes riders until each node has taken another snapshot of the only partition. That takes
    /// 2,048 to 4,096 log entries.
    pub(crate) async fn force_snapshots(&self, riders: &[String]) {
        let synced = |node| std::fs::read(self.data(node).join("snapshots/synced")).unwrap();
        let before: Vec<_> = self.running().into_iter().map(|node| (node, synced(node))).collect();
        for round in 0..20_000 / riders.len() {
            if before.iter().all(|(node, before)| synced(*node) != *before) {
                return;
            }
            let body = json!({ "quiet_ride": round % 2 == 0 });
            let change = async |rider| {
                self.request(1, &format!("PATCH /v1/riders/{rider}"))
                    .json(&body)
                    .send()
                    .await
                    .expect(200)
            };
            join_all(riders.iter().map(change)).await;
        }
        panic!("a node takes no snapshot");
    }

    /// Waits until every partition was seen with all its running replicas at one command. Replicas
    /// that have applied the same commands must be equal, also on the way there.
    pub(crate) async fn wait_for_equal_replicas(&self) {
        let mut compared = ReplicaComparison::default();
        eventually("every partition's replicas are at one command, and equal", async || {
            let mut said = Vec::new();
            for node in self.running() {
                said.push((node, self.partitions(node).await?));
            }
            compared.compare(said).then_some(())
        })
        .await;
    }
}

/// What was compared so far.
#[derive(Default)]
struct ReplicaComparison {
    /// The digest of each partition at each command, with the node that reported it first.
    known: BTreeMap<(u64, u64), (u64, String)>,
    /// The partitions whose replicas were all seen at one command.
    together: BTreeSet<u64>,
}

impl ReplicaComparison {
    /// Adds what nodes report now, and fails if two replicas differ. Returns whether all partitions
    /// were compared.
    fn compare(&mut self, said: Vec<(u64, Vec<Partition>)>) -> bool {
        let mut at: BTreeMap<u64, BTreeSet<u64>> = BTreeMap::new();
        // Partitions of which a node should have a replica, but has nothing yet.
        let mut lacking = BTreeSet::new();
        for (node, partitions) in said {
            for Partition { group, state, wanted, .. } in partitions {
                let Some((applied, digest)) = state else {
                    lacking.extend(wanted.contains(&node).then_some(group));
                    continue;
                };
                at.entry(group).or_default().insert(applied);
                let first = self.known.entry((group, applied));
                let (theirs, other) = first.or_insert_with(|| (node, digest.clone()));
                assert_eq!(
                    digest, *other,
                    "partition {group} at {applied} differs on nodes {node} and {theirs}"
                );
            }
        }
        let at_one = |(group, applied): &(&u64, &BTreeSet<u64>)| {
            applied.len() == 1 && !lacking.contains(*group)
        };
        self.together.extend(at.iter().filter(at_one).map(|(group, _)| *group));
        let mut seen = at.keys().chain(&lacking);
        !at.is_empty() && seen.all(|group| self.together.contains(group))
    }
}

/// Compares what can be compared at the end of any test. Nodes may be paused.
pub(crate) fn compare_at_end(nodes: Vec<(u64, SocketAddr)>) {
    let comparing = async move {
        let client = reqwest::Client::builder().no_proxy().build().unwrap();
        let mut compared = ReplicaComparison::default();
        loop {
            let mut said = Vec::new();
            for (node, at) in &nodes {
                let request = Request::new(&client, *at, "GET /v1/cluster/partitions");
                let response =
                    timeout(FINAL_COMPARE_TIMEOUT / 4, request.try_send()).await.ok().flatten();
                said.extend(response.and_then(|response| Some((*node, parse(&response.json)?))));
            }
            if compared.compare(said) {
                return;
            }
            sleep(POLL_INTERVAL).await;
        }
    };
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    // This needs its own thread: the current one may be inside a runtime, which cannot wait for
    // another.
    let compared = std::thread::spawn(move || {
        let _ = runtime.block_on(async { timeout(FINAL_COMPARE_TIMEOUT, comparing).await });
    });
    compared.join().unwrap_or_else(|differ| resume_unwind(differ));
}

fn parse(view: &Value) -> Option<Vec<Partition>> {
    let nodes =
        |list: &Value| -> Option<Vec<u64>> { list.as_array()?.iter().map(number).collect() };
    let partition = |partition: &Value| {
        let voters = nodes(&partition["voters"]);
        // A replica without entries was created by a late message, and holds nothing. A replica of
        // group 0 holds nothing before it receives how the cluster was bootstrapped.
        let bootstrapped = partition["group"] != 0 || partition["values"] != 0;
        let holds = bootstrapped && partition["applied"] != 0;
        let digest = partition["digest"].as_str().map(ToOwned::to_owned);
        Some(Partition {
            group: partition["group"].as_u64()?,
            leader: number(&partition["leader"]),
            wanted: nodes(&partition["wanted"])?,
            voters,
            state: partition["applied"].as_u64().zip(digest).filter(|_| holds),
        })
    };
    view["partitions"].as_array()?.iter().map(partition).collect()
}
