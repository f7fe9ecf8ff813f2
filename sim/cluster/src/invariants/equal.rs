//! Replicas of a partition that have applied the same log entries have the same state. Whenever two
//! have the same applied index, the digests of their states must be equal.

use super::Violation;
use crate::world::hosts::name;
use crate::world::replicas::Replicas;
use proto::GroupId;
use std::collections::{BTreeMap, BTreeSet};

/// The name of the invariant.
pub const INVARIANT: &str = "equal replicas";
/// Number of digests that are kept for each partition. Replicas that are further apart than this
/// are not compared.
const REMEMBERED_MAX: usize = 256;

/// The digests of all partitions, and the differences found.
#[derive(Debug, Default)]
pub struct ReplicaComparer {
    seen: BTreeMap<GroupId, BTreeMap<u64, (u64, usize)>>,
    differing: BTreeSet<Violation>,
    compared: u64,
}

impl ReplicaComparer {
    /// Compares the current states of all replicas.
    pub fn compare_replicas(&mut self, replicas: &Replicas) {
        for (machine, all) in &replicas.0 {
            for (group, status) in all {
                // A late message can create a replica that has no members and no data.
                if !status.voters.is_empty() {
                    self.add(*group, status.applied, status.fingerprint.1, *machine);
                }
            }
        }
    }

    fn add(&mut self, group: GroupId, applied: u64, digest: u64, machine: usize) {
        let seen = self.seen.entry(group).or_default();
        let (first, of) = *seen.entry(applied).or_insert((digest, machine));
        self.compared += u64::from(of != machine);
        if first != digest {
            let a = name(of);
            let b = name(machine);
            let what =
                format!("{group} at entry {applied}: {a} has {first:016x}, {b} {digest:016x}");
            self.differing.insert(Violation::new(INVARIANT, what));
        }
        while seen.len() > REMEMBERED_MAX {
            seen.pop_first();
        }
    }

    /// Forgets all digests, because another region is in use. Its partitions have the same numbers.
    pub fn forget(&mut self) {
        self.seen.clear();
    }

    /// How often two replicas were compared.
    pub const fn compared(&self) -> u64 {
        self.compared
    }

    /// Returns all differences found.
    pub fn violations(&self) -> Vec<Violation> {
        self.differing.iter().cloned().collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn replicas_are_compared_at_one_entry_and_a_difference_is_named() {
        let mut equality = ReplicaComparer::default();
        equality.add(GroupId(7), 5, 0xa, 0);
        equality.add(GroupId(7), 6, 0xb, 1);
        equality.add(GroupId(8), 5, 0xc, 1);
        assert_eq!((equality.compared(), equality.violations()), (0, vec![]));
        equality.add(GroupId(7), 5, 0xa, 1);
        equality.add(GroupId(7), 6, 0xd, 2);
        assert_eq!(equality.compared(), 2);
        let [violations] = &equality.violations()[..] else { panic!("one differs") };
        assert!(violations.what.contains("g7 at entry 6: n2 has"), "{violations}");
    }
}
