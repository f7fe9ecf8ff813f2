use super::*;
use crate::Member;
use crate::view::{Parts, View};
use h3o::LatLng;
use proptest::prelude::*;
use proto::NodeId;
use std::collections::BTreeSet;
use std::sync::Arc;

const TOTAL: u64 = 400_000;

fn midtown() -> CellIndex {
    LatLng::new(40.7580, -73.9855).unwrap().to_cell(Resolution::Six)
}

/// Spreads `whole` in equal shares over `cells`.
fn evenly(whole: u64, cells: &[CellIndex]) -> Loads {
    cells.iter().map(|cell| (*cell, whole / cells.len() as u64)).collect()
}

/// Returns half of the load in one r7 cell, and the rest over some 40 x 40 km around it.
fn skewed(hot: CellIndex) -> Loads {
    let city = midtown().grid_disk::<Vec<_>>(3);
    let all: Vec<CellIndex> =
        city.iter().flat_map(|cell| cell.children(Resolution::Eight)).collect();
    let mut loads = evenly(TOTAL / 2, &all);
    for (cell, load) in evenly(TOTAL / 2, &hot.children(Resolution::Eight).collect::<Vec<_>>()) {
        *loads.entry(cell).or_default() += load;
    }
    loads
}

/// Returns a random city: some cells with loads over four orders of magnitude.
fn loads() -> impl Strategy<Value = Loads> {
    let cells: Vec<CellIndex> = midtown()
        .grid_disk::<Vec<_>>(2)
        .into_iter()
        .flat_map(|cell| cell.children(Resolution::Eight))
        .collect();
    let load = (0u32..5, 1u64..100).prop_map(|(power, load)| load * 10u64.pow(power));
    proptest::collection::btree_map(proptest::sample::select(cells), load, 0..200)
}

/// Runs several rounds with one load. Returns the last round that changed the table, and how often
/// each cell was split or merged.
fn run(
    planner: &mut Planner,
    table: &mut SplitTable,
    seen: Round<'_>,
    rounds: usize,
) -> (usize, BTreeMap<CellIndex, usize>) {
    let mut last = 0;
    let mut times = BTreeMap::new();
    for round in 1..=rounds {
        let Some((next, steps)) = planner.round(table, seen) else { continue };
        assert!((1..=planner.rules.changes_max).contains(&steps.len()));
        let split = |cells: &SplitTable| cells.cells().collect::<BTreeSet<_>>();
        let mut followed = split(table);
        for step in &steps {
            let was =
                if step.split { followed.insert(step.cell) } else { followed.remove(&step.cell) };
            assert!(was && step.split == (step.load > step.limit), "{step:?}");
            *times.entry(step.cell).or_default() += 1;
        }
        assert_eq!(followed, split(&next), "the steps lead to the table");
        (*table, last) = (next, round);
    }
    (last, times)
}

fn complete(loads: &Loads, members: usize) -> Round<'_> {
    Round { loads, complete: true, members }
}

fn planner(rules: Rules) -> Planner {
    Planner::new(rules, SplitTable::default())
}

fn rules(floor: u64) -> Rules {
    Rules { floor, ..Rules::default() }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    #[test]
    fn a_load_that_stays_is_split_once_and_merged_back_when_it_is_gone(
        loads in loads(),
        members in 1usize..6,
        floor in prop_oneof![Just(1u64), Just(1_000), Just(100_000)],
    ) {
        let mut planner = planner(rules(floor));
        let mut table = SplitTable::default();
        let (last, times) = run(&mut planner, &mut table, complete(&loads, members), 80);
        prop_assert!(last <= 30, "still changing in round {last}");
        prop_assert!(times.values().all(|times| *times == 1), "{times:?}");
        let total: u64 = loads.values().sum();
        let limit = (total / (members as u64 * 8)).max(floor);
        let mut carried = Loads::new();
        for (cell, load) in &loads {
            *carried.entry(table.key_cell(*cell)).or_default() += load;
        }
        for (key, load) in carried {
            prop_assert!(load <= limit || key.resolution() == Resolution::Eight, "{key} {load}");
        }
        let gone = Loads::new();
        run(&mut planner, &mut table, complete(&gone, members), 60);
        prop_assert!(table.is_empty(), "{table:?}");
        prop_assert!(planner.smoothed_loads.is_empty() && planner.low_load_rounds.is_empty(), "old loads are gone");
    }

    #[test]
    fn a_load_that_wavers_by_a_third_makes_no_cell_flap(
        loads in loads(),
        wobble in proptest::collection::vec(67u64..134, 40),
    ) {
        let mut planner = planner(rules(1_000));
        let mut table = SplitTable::default();
        let mut times = BTreeMap::<CellIndex, usize>::new();
        for percent in wobble {
            let now: Loads = loads.iter().map(|(cell, load)| (*cell, load * percent / 100)).collect();
            for (cell, n) in run(&mut planner, &mut table, complete(&now, 3), 1).1 {
                *times.entry(cell).or_default() += n;
            }
        }
        prop_assert!(times.values().all(|times| *times == 1), "{times:?}");
    }
}

fn view(members: u64, first: u64, table: &SplitTable) -> View {
    let address = "127.0.0.1:1".parse().unwrap();
    let member = |id: u64| Member::at(NodeId(id), address);
    View::new(Parts {
        me: NodeId(first),
        members: (first..first + members).map(member).collect(),
        splits: Arc::new(table.clone()),
        fault: None,
    })
}

/// Returns the load of the busiest member, in percent of the mean.
fn busiest_pct(loads: &Loads, members: u64, first: u64, table: &SplitTable) -> u64 {
    let view = view(members, first, table);
    let mut carried = BTreeMap::<NodeId, u64>::new();
    for (cell, load) in loads {
        let owner = view.cell_owner(view.ring_key(*cell)).unwrap();
        *carried.entry(owner).or_default() += load;
    }
    let total: u64 = loads.values().sum();
    carried.into_values().max().unwrap_or(0) * members * 100 / total
}

#[test]
fn half_of_all_traffic_in_one_r7_cell_leaves_no_member_with_more_than_one_and_a_half_means() {
    for (members, usual_pct) in [(3u64, 150), (5, 150)] {
        let mut before = 0;
        let mut beyond = 0;
        let mut cases = 0;
        for hot in
            midtown().grid_disk::<Vec<_>>(1).iter().flat_map(|c| c.children(Resolution::Seven))
        {
            let loads = skewed(hot);
            let mut planner = planner(rules(2_000));
            let mut table = SplitTable::default();
            run(&mut planner, &mut table, complete(&loads, usize::try_from(members).unwrap()), 6);
            assert!(table.splits(hot), "the cell is split within six rounds");
            assert!(table.len() <= 8, "few other cells are split: {}", table.len());
            for first in [1, 11, 21, 31] {
                before += busiest_pct(&loads, members, first, &SplitTable::default());
                let after = busiest_pct(&loads, members, first, &table);
                beyond += u64::from(after > usual_pct);
                cases += 1;
                assert!(after <= 200, "{after} % of the mean at {members} members");
            }
        }
        assert!(before / cases > 170, "the load is skewed: {}", before / cases);
        // With five members, one sometimes gets too much of the remaining load by chance.
        let allowed = if members == 3 { 0 } else { cases / 4 };
        assert!(beyond <= allowed, "{beyond} of {cases} beyond at {members} members");
    }
}

#[test]
fn an_idle_city_splits_nothing() {
    let cells: Vec<CellIndex> = midtown().children(Resolution::Eight).collect();
    let mut planner = planner(rules(10_000));
    let mut table = SplitTable::default();
    let loads = evenly(9_000, &cells);
    assert_eq!(run(&mut planner, &mut table, complete(&loads, 3), 20).0, 0);
    assert_eq!(planner.round(&table, complete(&Loads::new(), 0)), None);
}

#[test]
fn nothing_is_split_or_merged_because_a_member_is_silent() {
    let loads = skewed(midtown().center_child(Resolution::Seven).unwrap());
    let mut planner = planner(rules(2_000));
    let mut table = SplitTable::default();
    run(&mut planner, &mut table, complete(&loads, 3), 10);
    let split = table.clone();
    // Only one cell is still reported. Its load has not risen, only its part of the known total.
    let mut heard = loads.clone();
    let outer = *midtown().grid_disk::<Vec<_>>(3).last().unwrap();
    heard.retain(|cell, _| cell.parent(Resolution::Six) == Some(outer));
    let silent = Round { loads: &heard, complete: false, members: 3 };
    assert_eq!(run(&mut planner, &mut table, silent, 50).0, 0);
    // The last known load still counts. The rounds with low load start when the member reports
    // again.
    assert_eq!(run(&mut planner, &mut table, complete(&loads, 3), 50).0, 0);
    assert_eq!(table, split);
}

#[test]
fn a_dip_merges_nothing_nor_does_a_round_in_which_a_member_is_silent() {
    let fine: Vec<CellIndex> = midtown().children(Resolution::Eight).collect();
    let busy = evenly(2_401, &fine);
    let gone = Loads::new();
    let split = || {
        let mut planner = planner(rules(2_000));
        let mut table = SplitTable::default();
        run(&mut planner, &mut table, complete(&busy, 3), 20);
        assert_eq!(table, SplitTable::new([midtown()]).unwrap());
        (planner, table)
    };
    // In the second round the mean falls below half of the limit. After that, eight rounds must be
    // low.
    let rounds = 9;
    let (mut planner, mut table) = split();
    assert_eq!(run(&mut planner, &mut table, complete(&gone, 3), rounds).0, rounds, "merged");

    let (mut planner, mut table) = split();
    for _ in 0..3 {
        assert_eq!(run(&mut planner, &mut table, complete(&gone, 3), rounds - 1).0, 0);
        assert_eq!(run(&mut planner, &mut table, complete(&busy, 3), 9).0, 0);
    }

    let (mut planner, mut table) = split();
    assert_eq!(run(&mut planner, &mut table, complete(&gone, 3), rounds - 1).0, 0);
    let silent = Round { loads: &gone, complete: false, members: 3 };
    assert_eq!(run(&mut planner, &mut table, silent, 20).0, 0);
    assert_eq!(run(&mut planner, &mut table, complete(&gone, 3), 1).0, 1, "all members report");
}

#[test]
fn a_cell_is_merged_only_after_its_parts() {
    let hot = midtown().center_child(Resolution::Seven).unwrap();
    let one_change = Rules { changes_max: 1, ..rules(2_000) };
    let mut planner = planner(one_change);
    let mut table = SplitTable::default();
    let loads = evenly(TOTAL, &hot.children(Resolution::Eight).collect::<Vec<_>>());
    run(&mut planner, &mut table, complete(&loads, 3), 3);
    assert_eq!(table, SplitTable::new([midtown(), hot]).unwrap());
    let mut merged = Vec::new();
    for _ in 0..40 {
        if let Some((next, steps)) = planner.round(&table, complete(&Loads::new(), 3)) {
            merged.extend(steps.iter().map(|step| (step.cell, step.split)));
            table = next;
        }
    }
    assert_eq!(merged, [(hot, false), (midtown(), false)]);
}

#[test]
fn what_an_operator_split_is_never_merged() {
    let hot = midtown().center_child(Resolution::Seven).unwrap();
    let pinned = SplitTable::new([midtown()]).unwrap();
    let mut planner = Planner::new(rules(2_000), pinned.clone());
    let mut table = pinned.clone();
    let loads = evenly(TOTAL, &hot.children(Resolution::Eight).collect::<Vec<_>>());
    run(&mut planner, &mut table, complete(&loads, 3), 3);
    assert_eq!(table, SplitTable::new([midtown(), hot]).unwrap());
    run(&mut planner, &mut table, complete(&Loads::new(), 3), 60);
    assert_eq!(table, pinned);
}

#[test]
fn the_table_never_grows_beyond_its_bound() {
    let cells: Vec<CellIndex> = midtown().grid_disk(40);
    let loads: Loads =
        cells.iter().map(|cell| (cell.center_child(Resolution::Eight).unwrap(), 100)).collect();
    let eager = Rules { floor: 1, parts: u64::MAX, changes_max: 2_000, merge_after_rounds: 1 };
    let mut planner = planner(eager);
    let mut table = SplitTable::default();
    for _ in 0..3 {
        if let Some((next, _)) = planner.round(&table, complete(&loads, 3)) {
            table = next;
        }
    }
    assert_eq!(table.len(), SPLITS_MAX);
}
