//! The replicas of partitions, as nodes report them (`GET /v1/cluster/partitions`), and what is
//! missing. For each partition the report of its leader counts. If several nodes claim to lead, the
//! one with the highest term counts, because a deposed leader may not have noticed yet.

mod equal;

pub(crate) use equal::ReplicaComparison;

use futures_util::stream::{self, StreamExt};
use serde::{Deserialize, Serialize};
use sim_harness::clients::client::Client;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::net::SocketAddr;
use std::time::Duration;
use tokio::time::timeout;

/// Timeout for a node's report.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(1);
/// A voter that lacks at most this many of its leader's entries counts as caught up. The two
/// reports are not made at the same time, and the load continues.
const LAG_MAX: u64 = 128;

/// One node's report of one partition. Only nodes with a replica of it know its term and state.
#[derive(Debug, Clone, Deserialize)]
pub(crate) struct Partition {
    pub(crate) group: u16,
    pub(crate) leader: Option<String>,
    #[serde(default)]
    pub(crate) wanted: Vec<String>,
    pub(crate) term: Option<u64>,
    pub(crate) voters: Option<Vec<String>>,
    #[serde(default)]
    pub(crate) applied: Option<u64>,
    /// Digest of the state at `applied`.
    #[serde(default)]
    pub(crate) digest: Option<String>,
}

#[derive(Debug, Deserialize)]
struct PartitionsResponse {
    partitions: Vec<Partition>,
}

/// Why a partition is incomplete.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum ReplicationProblem {
    /// It has no leader.
    NoLeader,
    /// Its voters are not the wanted ones.
    Members {
        /// The nodes that vote.
        voters: Vec<String>,
        /// The nodes that should vote.
        wanted: Vec<String>,
    },
    /// Fewer voters are wanted than the number of replicas requires.
    Few {
        /// Number of wanted voters.
        wanted: usize,
    },
    /// A voter is not running.
    Dead(String),
    /// A voter did not report, or its report does not list it as a voter.
    Silent(String),
    /// A voter has not caught up.
    Lags(String),
}

/// An incomplete partition.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub struct UnderReplicated {
    pub group: u16,
    pub why: ReplicationProblem,
}

impl fmt::Display for UnderReplicated {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "partition {}: ", self.group)?;
        match &self.why {
            ReplicationProblem::NoLeader => f.write_str("it has no leader"),
            ReplicationProblem::Members { voters, wanted } => {
                write!(f, "voters are {}, wanted are {}", voters.join(" "), wanted.join(" "))
            }
            ReplicationProblem::Few { wanted } => write!(f, "only {wanted} voters are planned"),
            ReplicationProblem::Dead(node) => write!(f, "voter {node} is not running"),
            ReplicationProblem::Silent(node) => {
                write!(f, "voter {node} does not report the partition")
            }
            ReplicationProblem::Lags(node) => write!(f, "voter {node} has not caught up"),
        }
    }
}

/// The state of all partitions, from the reports of all nodes.
#[derive(Debug, Default)]
pub(crate) struct Partitions {
    /// The reports, by node and partition.
    reports: BTreeMap<String, BTreeMap<u16, Partition>>,
}

impl Partitions {
    /// Requests the reports of these nodes at the same time.
    pub(crate) async fn request(client: &Client, nodes: &[(SocketAddr, String)]) -> Self {
        let reports_by_node = stream::iter(nodes).map(|(address, name)| async move {
            let text =
                timeout(RESPONSE_TIMEOUT, client.get_text_at(*address, "/v1/cluster/partitions"));
            let response: PartitionsResponse =
                serde_json::from_str(&text.await.ok()?.ok()?).ok()?;
            Some((name.clone(), response.partitions))
        });
        let reports: Vec<_> = reports_by_node.buffer_unordered(nodes.len().max(1)).collect().await;
        Self::of(reports.into_iter().flatten())
    }

    fn of(reports: impl IntoIterator<Item = (String, Vec<Partition>)>) -> Self {
        let by_group = |partitions: Vec<Partition>| {
            partitions.into_iter().map(|partition| (partition.group, partition)).collect()
        };
        let reports = reports.into_iter().map(|(name, partitions)| (name, by_group(partitions)));
        Self { reports: reports.collect() }
    }

    /// Returns all partitions that any node reported.
    pub(crate) fn groups(&self) -> BTreeSet<u16> {
        self.reports.values().flat_map(|partitions| partitions.keys().copied()).collect()
    }

    /// Returns the leader of a partition, and its report.
    fn leader(&self, group: u16) -> Option<(&str, &Partition)> {
        let claims = self.reports.iter().filter_map(|(name, partitions)| {
            let word = partitions.get(&group)?;
            (word.leader.as_deref() == Some(name)).then_some((name.as_str(), word))
        });
        claims.max_by_key(|(_, word)| word.term)
    }

    /// Returns the partitions that a node leads. Group 0 is left out, because it serves no client
    /// requests.
    pub(crate) fn led_by(&self, node: &str) -> Vec<u16> {
        let groups = self.groups().into_iter().filter(|group| *group != 0);
        groups.filter(|g| self.leader(*g).is_some_and(|(name, _)| name == node)).collect()
    }

    /// Whether each partition with a leader keeps a majority of its voters without these nodes.
    pub(crate) fn have_majority_without(&self, nodes: &[String]) -> bool {
        let groups = self.groups().into_iter().filter(|group| *group != 0);
        let mut voters = groups.filter_map(|group| self.leader(group)?.1.voters.as_ref());
        voters.all(|all| 2 * all.iter().filter(|voter| !nodes.contains(voter)).count() > all.len())
    }

    /// Whether a node votes in any partition, or should, by the reports of the leaders.
    pub(crate) fn has_replicas_on(&self, node: &str) -> bool {
        let is_it = |other: &String| other == node;
        self.groups().into_iter().filter_map(|group| self.leader(group)).any(|(_, word)| {
            word.wanted.iter().any(is_it) || word.voters.iter().flatten().any(is_it)
        })
    }

    /// Returns every partition that does not have exactly the wanted voters, `replicas` in number,
    /// all running and caught up. `living` has the names of the running nodes.
    pub(crate) fn under_replicated(
        &self,
        living: &BTreeSet<String>,
        replicas: usize,
    ) -> Vec<UnderReplicated> {
        let groups = self.groups();
        if groups.is_empty() {
            return vec![UnderReplicated { group: 0, why: ReplicationProblem::NoLeader }];
        }
        let lack = |group| {
            Some(UnderReplicated { group, why: self.replication_problem(group, living, replicas)? })
        };
        groups.into_iter().filter_map(lack).collect()
    }

    fn replication_problem(
        &self,
        group: u16,
        living: &BTreeSet<String>,
        replicas: usize,
    ) -> Option<ReplicationProblem> {
        let Some((_, word)) = self.leader(group) else { return Some(ReplicationProblem::NoLeader) };
        let voters: BTreeSet<&String> = word.voters.iter().flatten().collect();
        if let Some(dead) = voters.iter().find(|voter| !living.contains(**voter)) {
            return Some(ReplicationProblem::Dead((*dead).clone()));
        }
        if voters != word.wanted.iter().collect() {
            let voters = voters.into_iter().cloned().collect();
            return Some(ReplicationProblem::Members { voters, wanted: word.wanted.clone() });
        }
        if voters.len() < replicas {
            return Some(ReplicationProblem::Few { wanted: voters.len() });
        }
        voters.into_iter().find_map(|voter| {
            let own = self.reports.get(voter).and_then(|partitions| partitions.get(&group));
            let Some(own) = own.filter(|own| own.applied.is_some()) else {
                return Some(ReplicationProblem::Silent(voter.clone()));
            };
            let behind = word.applied.unwrap_or(0).saturating_sub(own.applied.unwrap_or(0));
            (behind > LAG_MAX || own.term < word.term)
                .then(|| ReplicationProblem::Lags(voter.clone()))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn names(nodes: &[&str]) -> Vec<String> {
        nodes.iter().map(|node| (*node).to_owned()).collect()
    }

    /// A replica's report of partition 7.
    fn replica_report(leader: &str, term: u64, voters: &[&str], applied: u64) -> Vec<Partition> {
        vec![Partition {
            group: 7,
            leader: Some(leader.into()),
            wanted: names(&["n2", "n1", "n3"]),
            term: Some(term),
            voters: Some(names(voters)),
            applied: Some(applied),
            digest: None,
        }]
    }

    const ALL: [&str; 3] = ["n1", "n2", "n3"];

    fn checked(reports: [(&str, Vec<Partition>); 3], living: &[&str]) -> Vec<ReplicationProblem> {
        let reports =
            Partitions::of(reports.map(|(name, partitions)| (name.to_owned(), partitions)));
        let living = names(living).into_iter().collect();
        reports.under_replicated(&living, 3).into_iter().map(|lacking| lacking.why).collect()
    }

    fn healthy() -> [(&'static str, Vec<Partition>); 3] {
        ALL.map(|node| (node, replica_report("n2", 5, &ALL, 900)))
    }

    #[test]
    fn three_live_voters_that_agree_are_fully_replicated() {
        assert_eq!(checked(healthy(), &ALL), []);
    }

    #[test]
    fn each_replication_problem_is_reported() {
        assert_eq!(checked(healthy(), &["n1", "n2"]), [ReplicationProblem::Dead("n3".into())]);
        let mut lagging = healthy();
        lagging[2].1 = replica_report("n2", 5, &ALL, 900 - LAG_MAX - 1);
        assert_eq!(checked(lagging, &ALL), [ReplicationProblem::Lags("n3".into())]);
        let mut silent = healthy();
        silent[0].1.clear();
        assert_eq!(checked(silent, &ALL), [ReplicationProblem::Silent("n1".into())]);
        let two = ALL.map(|node| (node, replica_report("n2", 5, &ALL[..2], 900)));
        assert!(matches!(checked(two, &ALL)[..], [ReplicationProblem::Members { .. }]));
        let unled = ALL.map(|node| (node, replica_report("n4", 5, &ALL, 900)));
        assert_eq!(checked(unled, &ALL), [ReplicationProblem::NoLeader]);
        let nothing = ALL.map(|node| (node, vec![]));
        assert_eq!(
            checked(nothing, &ALL),
            [ReplicationProblem::NoLeader],
            "no report means no leader"
        );
    }

    #[test]
    fn too_few_voters_are_reported_even_if_no_more_are_planned() {
        let one =
            Partition { wanted: names(&["n2"]), ..replica_report("n2", 5, &["n2"], 1).remove(0) };
        let reports = Partitions::of([("n2".to_owned(), vec![one])]);
        let living = names(&ALL).into_iter().collect();
        assert_eq!(
            reports.under_replicated(&living, 3)[0].why,
            ReplicationProblem::Few { wanted: 1 }
        );
        assert_eq!(reports.under_replicated(&living, 1), []);
    }

    #[test]
    fn a_deposed_leader_is_not_believed() {
        let mut reports = healthy();
        reports[0].1 = replica_report("n1", 4, &ALL, 900);
        assert_eq!(checked(reports.clone(), &ALL), [ReplicationProblem::Lags("n1".into())]);
        let reports =
            Partitions::of(reports.map(|(name, partitions)| (name.to_owned(), partitions)));
        assert_eq!((reports.led_by("n2"), reports.led_by("n1")), (vec![7], vec![]));
    }

    #[test]
    fn a_partition_report_is_parsed() {
        let text = r#"{"node":"n1","partitions":[
            {"group":1,"leader":"n2","term":5,"wanted":["n2"],"voters":["n2"],"learners":[]},
            {"group":2,"leader":null,"wanted":["n2"],"term":null,"voters":null,"learners":null}]}"#;
        let response: PartitionsResponse = serde_json::from_str(text).unwrap();
        assert_eq!(response.partitions[0].voters, Some(names(&["n2"])));
        assert_eq!((response.partitions[1].term, response.partitions[1].applied), (None, None));
    }
}
