//! Checks that replicas which have applied the same log entries have equal states, by the digests
//! of their states.

use super::Partitions;
use std::collections::{BTreeMap, BTreeSet};

/// The result of several checks. One is not enough, because a heartbeat's entry may be on one
/// replica and not yet on another.
#[derive(Debug, Default)]
pub(crate) struct ReplicaComparison {
    /// The first digest seen of each partition at each log index, and the node that reported it.
    first: BTreeMap<(u16, u64), (String, String)>,
    all: BTreeSet<u16>,
    /// The partitions whose replicas were all seen at the same index.
    compared: BTreeSet<u16>,
    differing: BTreeSet<String>,
}

impl ReplicaComparison {
    /// Compares the current reports of the nodes.
    pub(crate) fn compare(&mut self, partitions: &Partitions) {
        let mut at: BTreeMap<u16, BTreeSet<u64>> = BTreeMap::new();
        for (node, reports) in &partitions.reports {
            for (group, partition) in reports {
                // A late message can create a replica that has no members and no data.
                let holds = partition.applied != Some(0);
                let state = partition.applied.zip(partition.digest.as_ref());
                let Some((applied, digest)) = state.filter(|_| holds) else { continue };
                at.entry(*group).or_default().insert(applied);
                let first = self.first.entry((*group, applied));
                let (theirs, other) = first.or_insert_with(|| (digest.clone(), node.clone()));
                if theirs != digest {
                    let differ =
                        format!("partition {group} at {applied}: {other} and {node} differ");
                    self.differing.insert(differ);
                }
            }
        }
        self.all.extend(at.keys());
        let at_one = at.into_iter().filter(|(_, applied)| applied.len() == 1);
        self.compared.extend(at_one.map(|(group, _)| group));
    }

    /// Whether all partitions have been compared.
    pub(crate) fn is_complete(&self) -> bool {
        !self.all.is_empty() && self.compared == self.all
    }

    /// Returns the number of partitions whose replicas were all seen at the same index.
    pub(crate) fn compared(&self) -> usize {
        self.compared.len()
    }

    /// Returns the replicas that differ, although they have applied the same entries.
    pub(crate) fn differing(self) -> Vec<String> {
        self.differing.into_iter().collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::nodes::partitions::Partition;

    fn reports(states: [(u64, &str); 3]) -> Partitions {
        let one = |(node, (applied, digest)): (usize, (u64, &str))| {
            let partition = Partition {
                group: 7,
                leader: None,
                wanted: vec![],
                term: None,
                voters: Some(vec!["n1".to_owned()]),
                applied: Some(applied),
                digest: Some(digest.to_owned()),
            };
            (format!("n{}", node + 1), vec![partition])
        };
        Partitions::of(states.into_iter().enumerate().map(one))
    }

    #[test]
    fn replicas_are_compared_at_the_same_command_only() {
        let mut comparison = ReplicaComparison::default();
        comparison.compare(&reports([(5, "a"), (6, "b"), (6, "b")]));
        assert!(!comparison.is_complete(), "one replica is late");
        comparison.compare(&reports([(6, "b"), (6, "b"), (6, "b")]));
        assert!(comparison.is_complete());
        assert_eq!((comparison.compared(), comparison.differing()), (1, vec![]));
    }

    #[test]
    fn a_replica_that_differs_is_named_though_it_came_late() {
        let mut comparison = ReplicaComparison::default();
        comparison.compare(&reports([(5, "a"), (6, "b"), (6, "b")]));
        comparison.compare(&reports([(6, "c"), (7, "d"), (7, "d")]));
        assert_eq!(comparison.differing(), ["partition 7 at 6: n2 and n1 differ"]);
    }
}
