use super::*;
use std::collections::BTreeSet;

const REPLICAS: usize = 3;

#[derive(Clone)]
struct Plan {
    zones: Zones<'static>,
    placement: ReplicaPlacement,
}

impl Plan {
    fn new(nodes: u64, partitions: u16) -> Self {
        let mut plan = Self {
            zones: (1..=nodes).map(|id| (NodeId(id), "")).collect(),
            placement: (0..=partitions).map(|group| (GroupId(group), Vec::new())).collect(),
        };
        plan.change(|_| {});
        plan
    }

    /// Changes the nodes. Returns how many replicas of partitions must be copied.
    fn change(&mut self, edit: impl FnOnce(&mut Zones<'static>)) -> usize {
        let before = self.placement.clone();
        edit(&mut self.zones);
        rebalance(&mut self.placement, &self.zones, REPLICAS);
        let mut again = self.placement.clone();
        rebalance(&mut again, &self.zones, REPLICAS);
        assert_eq!(again, self.placement, "nothing moves without a reason");
        let new = |(group, nodes): (&GroupId, &Vec<NodeId>)| {
            assert_eq!(BTreeSet::from_iter(nodes).len(), REPLICAS.min(self.zones.len()));
            nodes.iter().filter(|node| !before[group].contains(node)).count()
        };
        partitions(&self.placement).map(new).sum()
    }

    fn set(&mut self, node: u64, zone: &'static str) -> usize {
        self.change(|zones| zones.extend([(NodeId(node), zone)]))
    }

    fn count(&self, nodes: impl Iterator<Item = NodeId>) -> Loads {
        let mut loads = zero_loads(&self.zones);
        nodes.for_each(|node| *loads.entry(node).or_default() += 1);
        loads
    }

    fn replicas(&self) -> Loads {
        self.count(partitions(&self.placement).flat_map(|(_, nodes)| nodes.clone()))
    }

    /// Returns how many partitions each node leads, while `failed` is down.
    fn leaders(&self, failed: Option<NodeId>) -> Loads {
        let leader = |nodes: &[NodeId]| nodes.iter().copied().find(|it| Some(*it) != failed);
        let mut loads = self.count(partitions(&self.placement).filter_map(|it| leader(it.1)));
        loads.retain(|node, _| Some(*node) != failed);
        loads
    }

    #[track_caller]
    fn assert_even(&self) {
        for loads in [self.replicas(), self.leaders(None)] {
            assert!(spread(&loads) <= 1, "{loads:?}");
        }
        for failed in self.zones.keys() {
            let loads = self.leaders(Some(*failed));
            let mean = loads.values().sum::<usize>().div_ceil(loads.len());
            assert!(loads.values().all(|load| *load <= mean + 1), "without {failed}: {loads:?}");
        }
    }
}

fn spread(loads: &Loads) -> usize {
    loads.values().max().unwrap() - loads.values().min().unwrap()
}

#[test]
fn three_nodes_lead_four_partitions_each_and_two_survivors_six() {
    let plan = Plan::new(3, 12);
    assert_eq!(Vec::from_iter(plan.leaders(None).into_values()), [4, 4, 4]);
    for failed in 1..=3 {
        assert_eq!(Vec::from_iter(plan.leaders(Some(NodeId(failed))).into_values()), [6, 6]);
    }
}

#[test]
fn a_new_cluster_of_any_size_is_even() {
    for nodes in 3..=64 {
        Plan::new(nodes.into(), 12).assert_even();
        Plan::new(nodes.into(), 2 * nodes).assert_even();
    }
}

#[test]
fn a_node_that_joins_moves_only_the_replicas_that_it_takes() {
    for partitions in [12, 48, 128] {
        let mut plan = Plan::new(3, partitions);
        for node in 4..=64 {
            let moved = plan.set(node, "");
            assert_eq!(moved, plan.replicas()[&NodeId(node)]);
            plan.assert_even();
        }
    }
}

#[test]
fn a_node_that_leaves_moves_hardly_more_than_its_own_replicas() {
    for partitions in [12, 48, 128] {
        let mut plan = Plan::new(64, partitions);
        let (mut held, mut moved) = (0, 0);
        for leaving in (1..=61).map(|n| NodeId(n * 23 % 64 + 1)) {
            held += plan.replicas()[&leaving];
            moved += plan.change(|zones| zones.retain(|node, _| *node != leaving));
            plan.assert_even();
        }
        assert!(moved <= held + held / 20, "{moved} moved, {held} had to");
    }
}

#[test]
fn a_cluster_of_one_grows_into_its_replicas() {
    let mut plan = Plan::new(1, 12);
    assert_eq!([2, 3].map(|node| plan.set(node, "")), [12, 12]);
    plan.assert_even();
}

#[test]
fn zones_come_before_an_even_load() {
    let zones_of = |plan: &Plan, nodes: &[NodeId]| {
        BTreeSet::from_iter(nodes.iter().map(|it| plan.zones[it])).len()
    };
    let mut plan = Plan::new(6, 12);
    for (node, zone) in [(1, "a"), (2, "b"), (3, "c")] {
        assert_eq!(plan.set(node, zone), 0, "each node is still alone in its zone");
    }
    for (node, zone) in [(4, "a"), (5, "b"), (6, "c")] {
        plan.set(node, zone);
    }
    assert!(plan.placement.values().all(|nodes| zones_of(&plan, nodes) == 3));
    plan.assert_even();

    plan.set(6, "a");
    assert!(plan.placement.values().all(|nodes| zones_of(&plan, nodes) == 3));
    assert_eq!(Vec::from_iter(plan.replicas().into_values()), [4, 6, 12, 4, 6, 4]);
    assert_eq!(spread(&plan.leaders(None)), 0);

    plan.set(3, "b");
    assert!(plan.placement.values().all(|nodes| zones_of(&plan, nodes) == 2));
    plan.assert_even();
}

/// Builds that calculate different placements would let the replicas of group 0 diverge.
#[test]
fn the_rules_are_frozen() {
    let mut plan = Plan::new(5, 24);
    for (node, zone) in (1..=9).zip(["a", "b", "c", "d"].into_iter().cycle()) {
        plan.set(node, zone);
    }
    plan.change(|zones| zones.retain(|node, _| node.0 != 2));
    assert_eq!(frozen_hash(format!("{:?}", plan.placement).as_bytes()), 13_084_932_527_104_735_600);
}
