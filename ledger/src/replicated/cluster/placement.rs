//! Which nodes should hold each group, and in which order they should lead it.
//!
//! A cluster has about two partitions for each node, which is too few for a hash to average out: of
//! 24 nodes on a ring, one would hold ten replicas and another only one. So group 0 stores the
//! placement, and adjusts it whenever the nodes change. Like Kafka's sticky assignor, it keeps what
//! it can, because moving a replica means copying all its data.
//!
//! The goals, in order:
//!
//! 1. The replicas of a group are spread over as many zones as possible.
//! 2. All nodes hold the same number of partitions, give or take one.
//! 3. All nodes lead the same number of partitions, give or take one.
//! 4. If one node fails, its partitions go to the others evenly. The second node of a group is its
//!    second choice of leader.
//!
//! Group 0 does almost no work, so it counts towards no node's load.
//!
//! All replicas of group 0 must calculate the same placement. A change to these rules therefore
//! needs a new feature level.

use super::CLUSTER_GROUP;
use proto::slot::frozen_hash;
use proto::{GroupId, NodeId};
use std::cmp::Reverse;
use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, VecDeque};

/// The nodes that should hold each group, in the order in which they should lead it.
pub type ReplicaPlacement = BTreeMap<GroupId, Vec<NodeId>>;

/// The nodes that can hold replicas, with their zones. A zone is empty if it is unknown.
pub(super) type Zones<'a> = BTreeMap<NodeId, &'a str>;

/// How many partitions each node holds, or leads.
type Loads = BTreeMap<NodeId, usize>;

/// Adjusts a placement, so that each group has `replicas` of these nodes, or all of them if there
/// are fewer.
pub(super) fn rebalance(placement: &mut ReplicaPlacement, zones: &Zones<'_>, replicas: usize) {
    placement.values_mut().for_each(|nodes| nodes.retain(|node| zones.contains_key(node)));
    let kept = placement.clone();
    let mut planner = Planner { zones, loads: zero_loads(zones), shared: BTreeMap::new() };
    for (group, nodes) in placement.iter_mut() {
        std::mem::take(nodes).into_iter().for_each(|node| planner.add(*group, nodes, node));
    }
    for (group, nodes) in placement.iter_mut() {
        planner.complete(*group, nodes, replicas);
    }
    while let Some((group, from, to)) = planner.next_move(placement, &kept) {
        placement.entry(group).and_modify(|nodes| planner.replace(group, nodes, from, to));
    }
    order_leaders(placement, zones);
}

fn partitions(placement: &ReplicaPlacement) -> impl Iterator<Item = (&GroupId, &Vec<NodeId>)> {
    placement.iter().filter(|(group, _)| **group != CLUSTER_GROUP)
}

fn zero_loads(zones: &Zones<'_>) -> Loads {
    zones.keys().map(|node| (*node, 0)).collect()
}

/// How well a node suits a group. Less is better, and an earlier field decides.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Cost {
    /// The group's other replicas in the node's zone.
    zone_mates: usize,
    /// The node's partitions.
    load: usize,
    /// The partitions that the node shares with the group's other nodes. If it always shared them
    /// with the same two, those two would inherit all its work.
    shared: usize,
    /// Breaks ties at random. In the order of their ids, a new node could get none of the groups
    /// that another one leads.
    lot: u64,
}

/// Chooses the nodes of each group.
struct Planner<'a> {
    zones: &'a Zones<'a>,
    loads: Loads,
    /// How many partitions each pair of nodes holds together, with the lower id first.
    shared: BTreeMap<(NodeId, NodeId), usize>,
}

impl Planner<'_> {
    /// Returns the cost of `node` in a group, in the place of `replaced`.
    ///
    /// A node without a zone counts as a zone of its own. If all such nodes shared one zone, the
    /// first nodes that report theirs would each get a replica of every group.
    fn cost(
        &self,
        node: NodeId,
        group: GroupId,
        nodes: &[NodeId],
        replaced: Option<NodeId>,
    ) -> Cost {
        let zone = self.zones[&node];
        let others = || nodes.iter().copied().filter(|other| Some(*other) != replaced);
        Cost {
            zone_mates: others().filter(|it| !zone.is_empty() && self.zones[it] == zone).count(),
            load: self.loads[&node],
            shared: others().filter_map(|it| self.shared.get(&(it.min(node), it.max(node)))).sum(),
            lot: frozen_hash([group.0.into(), node.0].map(u64::to_be_bytes).as_flattened()),
        }
    }

    /// Returns the cheapest node that is not in a group yet.
    fn best(
        &self,
        group: GroupId,
        nodes: &[NodeId],
        replaced: Option<NodeId>,
    ) -> Option<(Cost, NodeId)> {
        let outside = self.zones.keys().filter(|node| !nodes.contains(node));
        outside.map(|node| (self.cost(*node, group, nodes, replaced), *node)).min()
    }

    /// Updates the counts for a node that joins or leaves the `others` of a group.
    fn count(&mut self, group: GroupId, node: NodeId, others: &[NodeId], update: fn(&mut usize)) {
        if group != CLUSTER_GROUP {
            update(self.loads.entry(node).or_default());
            for &other in others {
                update(self.shared.entry((other.min(node), other.max(node))).or_default());
            }
        }
    }

    fn add(&mut self, group: GroupId, nodes: &mut Vec<NodeId>, node: NodeId) {
        self.count(group, node, nodes, |count| *count += 1);
        nodes.push(node);
    }

    fn replace(&mut self, group: GroupId, nodes: &mut Vec<NodeId>, from: NodeId, to: NodeId) {
        nodes.retain(|node| *node != from);
        self.count(group, from, nodes, |count| *count -= 1);
        self.add(group, nodes, to);
    }

    /// Adds the nodes that a group lacks, and replaces those that share a zone without need.
    fn complete(&mut self, group: GroupId, nodes: &mut Vec<NodeId>, replicas: usize) {
        while nodes.len() < replicas
            && let Some((_, node)) = self.best(group, nodes, None)
        {
            self.add(group, nodes, node);
        }
        while let Some((old, from)) =
            nodes.iter().map(|it| (self.cost(*it, group, nodes, Some(*it)), *it)).max()
            && let Some((new, to)) = self.best(group, nodes, Some(from))
            && new.zone_mates < old.zone_mates
        {
            self.replace(group, nodes, from, to);
        }
    }

    /// Returns a partition that should move from one node to another with at least two fewer. A
    /// replica that is not in `kept` moves first, because it has no data yet.
    fn next_move(
        &self,
        placement: &ReplicaPlacement,
        kept: &ReplicaPlacement,
    ) -> Option<(GroupId, NodeId, NodeId)> {
        let least = self.loads.values().min()?;
        let mut donors: Vec<_> = self.loads.iter().filter(|(_, load)| **load > least + 1).collect();
        donors.sort_by_key(|(_, load)| Reverse(**load));
        donors.into_iter().find_map(|(&from, _)| {
            let held = partitions(placement).filter(|(_, nodes)| nodes.contains(&from));
            let moves = held.filter_map(|(&group, nodes)| {
                let old = self.cost(from, group, nodes, Some(from));
                let (new, to) = self.best(group, nodes, Some(from))?;
                let helps = new.zone_mates <= old.zone_mates && new.load + 1 < old.load;
                helps.then(|| (kept[&group].contains(&from), new, group, to))
            });
            moves.min().map(|(.., group, to)| (group, from, to))
        })
    }
}

/// Puts each partition's leader first, and its second choice next.
fn order_leaders(placement: &mut ReplicaPlacement, zones: &Zones<'_>) {
    let partitions = placement.iter_mut().filter(|(group, _)| **group != CLUSTER_GROUP);
    let mut choices: Vec<&mut [NodeId]> = partitions.map(|(_, nodes)| &mut nodes[..]).collect();
    let leads = even_out(&mut choices, zero_loads(zones));
    let mut successors: BTreeMap<NodeId, Vec<&mut [NodeId]>> = BTreeMap::new();
    for (leader, others) in choices.into_iter().filter_map(<[NodeId]>::split_first_mut) {
        successors.entry(*leader).or_default().push(others);
    }
    for choices in successors.values_mut() {
        even_out(choices, leads.clone());
    }
}

/// Each list adds one to the load of its first node. Reorders the lists until the loads are as even
/// as they can be, and returns them.
///
/// This is an optimal semi-matching (Harvey et al., "Semi-matchings for bipartite graphs and load
/// balancing", 2003). A single swap is not enough: a busy node may share no list with an idle one,
/// but both may share lists with a third.
fn even_out(choices: &mut [&mut [NodeId]], mut loads: Loads) -> Loads {
    for first in choices.iter().filter_map(|nodes| nodes.first()) {
        *loads.entry(*first).or_default() += 1;
    }
    while let Some(chain) = find_chain(choices, &loads) {
        for (list, position) in chain {
            loads.entry(choices[list][0]).and_modify(|load| *load -= 1);
            choices[list].swap(0, position);
            loads.entry(choices[list][0]).and_modify(|load| *load += 1);
        }
    }
    loads
}

/// Returns the shortest chain of swaps that takes one list from a node, and gives one to a node
/// with at least two fewer. Each swap is a list, and the position of its new first node.
fn find_chain(choices: &[&mut [NodeId]], loads: &Loads) -> Option<Vec<(usize, usize)>> {
    let mut starts: Vec<NodeId> = loads.keys().copied().collect();
    starts.sort_by_key(|node| Reverse(loads[node]));
    // The searches share this map. What a busier node has reached in vain is no use to a later one.
    let mut reached_by: BTreeMap<NodeId, Option<(usize, usize)>> = BTreeMap::new();
    for start in starts {
        let Entry::Vacant(entry) = reached_by.entry(start) else { continue };
        entry.insert(None);
        let mut queue = VecDeque::from([start]);
        while let Some(node) = queue.pop_front() {
            if loads[&node] + 1 < loads[&start] {
                let previous = |(list, _): &(usize, usize)| reached_by[&choices[*list][0]];
                return Some(std::iter::successors(reached_by[&node], previous).collect());
            }
            let lists = choices.iter().enumerate().filter(|(_, it)| it.first() == Some(&node));
            for (list, nodes) in lists {
                for (position, other) in nodes.iter().enumerate() {
                    if let Entry::Vacant(entry) = reached_by.entry(*other) {
                        entry.insert(Some((list, position)));
                        queue.push_back(*other);
                    }
                }
            }
        }
    }
    None
}

#[cfg(test)]
mod tests;
