//! The replica status that each machine reports.

use crate::plan::schedule::PARTITIONS;
use crate::world::hosts::{MACHINES_MAX, name};
use ledger::replicated::ReplicaStatus;
use proto::{GroupId, NodeId};
use std::collections::{BTreeMap, BTreeSet};

/// Replica states by machine and partition.
#[derive(Debug, Clone, Default)]
pub struct Replicas(pub BTreeMap<usize, BTreeMap<GroupId, ReplicaStatus>>, pub Machines);

/// The machine that has the disk of each node.
#[derive(Debug, Clone, Default)]
pub struct Machines(pub BTreeMap<NodeId, usize>);

impl Machines {
    /// The machine of a node. For a node whose disk is gone, an index that no machine has.
    pub fn of(&self, node: NodeId) -> usize {
        let nowhere = || MACHINES_MAX + usize::try_from(node.0).expect("ids are small");
        self.0.get(&node).copied().unwrap_or_else(nowhere)
    }
}

impl Replicas {
    /// The leader of a partition and its replica state. If several claim to lead, the one with the
    /// highest term.
    pub fn leader(&self, group: GroupId) -> Option<(usize, &ReplicaStatus)> {
        let of = self.0.iter().filter_map(|(index, all)| Some((*index, all.get(&group)?)));
        of.filter(|(_, status)| status.leads).max_by_key(|(_, status)| status.term)
    }

    /// The leader of a partition and a former one, if that still claims to lead.
    pub fn rival_leaders(&self, group: GroupId) -> Option<(usize, usize)> {
        let (leader, _) = self.leader(group)?;
        let mut others = self.0.iter().filter(|(index, _)| **index != leader);
        let (former, _) = others.find(|(_, all)| all.get(&group).is_some_and(|it| it.leads))?;
        Some((leader, *former))
    }

    /// The partitions that a machine leads. Group 0 is left out, because it serves no client
    /// requests.
    pub fn led_by(&self, index: usize) -> BTreeSet<u16> {
        let groups = (1..=PARTITIONS).map(GroupId);
        let led = groups.filter(|g| self.leader(*g).is_some_and(|(leader, _)| leader == index));
        led.map(|group| group.0).collect()
    }

    /// The voters of a partition, from its leader. Without a leader, from the replica with the
    /// highest term and then the highest applied index.
    pub fn voters(&self, group: GroupId) -> BTreeSet<usize> {
        let all = self.0.values().filter_map(|all| all.get(&group));
        let newest = all.max_by_key(|status| (status.leads, status.term, status.applied));
        newest.map(|s| s.voters.iter().map(|node| self.1.of(*node)).collect()).unwrap_or_default()
    }

    /// What decides elections in a partition, by machine.
    pub fn electability(&self, group: GroupId) -> BTreeMap<usize, Electability> {
        let of = |(index, all): (&usize, &BTreeMap<GroupId, ReplicaStatus>)| {
            let ReplicaStatus { quorums, can_campaign, last, .. } = all.get(&group)?;
            let members =
                |voters: &BTreeSet<NodeId>| voters.iter().map(|node| self.1.of(*node)).collect();
            let quorums = quorums.iter().map(members).collect();
            let last = (last.0.0, last.1);
            Some((*index, Electability { can_campaign: *can_campaign, quorums, last }))
        };
        self.0.iter().filter_map(of).collect()
    }

    /// Checks that group 0 and all partitions have all wanted replicas, on running machines, and
    /// that these are almost caught up. The error names the first replica that is missing or late.
    pub fn check_fully_replicated(
        &self,
        wanted: &BTreeMap<GroupId, BTreeSet<usize>>,
        on: &[usize],
    ) -> Result<(), String> {
        const LAG_MAX: u64 = 100;
        if wanted.is_empty() {
            return Err("no running node has a replica placement".into());
        }
        for (group, wanted) in wanted {
            let Some((_, leader)) = self.leader(*group) else {
                return Err(format!("{group} has no leader"));
            };
            let voters = self.voters(*group);
            if &voters != wanted {
                return Err(format!("{group} has voters on {voters:?}, wanted on {wanted:?}"));
            }
            for voter in &voters {
                // A replica that has not received the last change yet may need a majority of the
                // old voters.
                let quorums = self.electability(*group).get(voter).map(|own| own.quorums.clone());
                if quorums.is_some_and(|quorums| quorums != [voters.clone()]) {
                    return Err(format!("{group} has old voters on {}", name(*voter)));
                }
                let status = self.0.get(voter).and_then(|all| all.get(group));
                match status.filter(|_| on.contains(voter)) {
                    Some(status) if status.applied + LAG_MAX >= leader.applied => {}
                    Some(_) => return Err(format!("{group} lags on {}", name(*voter))),
                    None => return Err(format!("{group} is missing on {}", name(*voter))),
                }
            }
        }
        Ok(())
    }
}

/// What decides whether a replica can be elected.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Electability {
    /// Whether it may become a candidate.
    pub can_campaign: bool,
    /// The sets of voters that its log contains, by machine.
    pub quorums: Vec<BTreeSet<usize>>,
    /// Term and index of the last entry of its log.
    pub last: (u64, u64),
}
