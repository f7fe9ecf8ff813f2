//! The graph that queries search. A state is an edge that is being driven. An arc is a turn from
//! the end of that edge to the next edge. So a forbidden turn is a missing arc, and a turn has a
//! cost.
//!
//! A restriction through ways forbids a sequence of three edges or more. Whether a turn is allowed
//! then depends on the edges driven before. So an edge in the middle of such a sequence has
//! additional states: one for each beginning of a forbidden sequence that ends with this edge. This
//! follows Villeneuve and Desaulniers, "The shortest path problem with forbidden paths" (2005). All
//! other edges have one state. The result is exact, with only a few additional states.
//!
//! Edges as states cost more memory and time than junctions. But with junctions as states, a drive
//! would avoid a forbidden left turn by a U-turn in the next street.

use super::grid::Grid;
use super::restrictions::{ForbiddenSequence, angle_deg};
use super::streets::SIGNAL_MS;
use crate::geometry::{number, whole};
use crate::network::GATE_PENALTY_MS;
use std::collections::{BTreeMap, BTreeSet};

/// Upper limit of the cost of a turn by its angle, in milliseconds. The costs of turns follow
/// OSRM's car profile.
const TURN_MS: f64 = 7_500.0;
/// Factor that makes turns across oncoming traffic more expensive.
const TURN_BIAS: f64 = 1.075;
/// Additional cost of a U-turn, in milliseconds.
const U_TURN_MS: u32 = 20_000;

/// How the cost of a turn is computed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum TurnCostModel {
    /// Turns cost nothing, since the source's times include them.
    Free,
    /// By angle and traffic light, for cars that drive on the right.
    Right,
    /// By angle and traffic light, for cars that drive on the left.
    Left,
}

/// States and arcs. The first states are those of the edges, in the order of their numbers.
#[derive(Debug, Default)]
pub(crate) struct Turns {
    pub(crate) edge_of: Vec<u32>,
    pub(crate) first_out: Vec<u32>,
    pub(crate) head: Vec<u32>,
    /// Cost of each turn in milliseconds, on top of the edge before it.
    pub(crate) turn_ms: Vec<u32>,
}

/// Properties of the junctions, by number.
#[derive(Clone, Copy)]
pub(crate) struct Junctions<'a> {
    pub(crate) blocked: &'a dyn Fn(u32) -> bool,
    pub(crate) gated: &'a dyn Fn(u32) -> bool,
    pub(crate) signal: &'a dyn Fn(u32) -> bool,
    /// Whether U-turns are allowed where other ways lead on.
    pub(crate) allows_u_turn: bool,
}

/// Returns all states and turns of a grid.
pub(crate) fn build_turns(
    grid: &Grid,
    forbidden: &BTreeSet<ForbiddenSequence>,
    junctions: &Junctions<'_>,
    prices: TurnCostModel,
) -> Turns {
    // The beginnings of forbidden sequences, if they are longer than one edge.
    let mut amid: BTreeMap<&[u32], u32> = BTreeMap::new();
    let mut histories: Vec<&[u32]> = Vec::new();
    for sequence in forbidden {
        for length in 2..sequence.len() {
            let begun = &sequence[..length];
            if !amid.contains_key(begun) {
                amid.insert(begun, number(grid.edges.len() + histories.len()));
                histories.push(begun);
            }
        }
    }
    let edges: Vec<u32> = (0..number(grid.edges.len())).collect();
    let all = edges.chunks(1).chain(histories.iter().copied());
    let mut turns = Turns { first_out: vec![0], ..Turns::default() };
    for history in all {
        let edge = history[history.len() - 1];
        turns.edge_of.push(edge);
        for next in allowed_next_edges(grid, history, forbidden, junctions) {
            let driven: Vec<u32> = history.iter().copied().chain([next]).collect();
            let longest = (0..driven.len() - 1).find_map(|from| amid.get(&driven[from..]));
            turns.head.push(longest.copied().unwrap_or(next));
            turns.turn_ms.push(turn_cost(grid, junctions, prices, edge, next));
        }
        turns.first_out.push(number(turns.head.len()));
    }
    turns
}

/// Returns the edges that may follow. A U-turn is allowed only where no other way leads on, unless
/// `junctions.about` allows it everywhere.
fn allowed_next_edges(
    grid: &Grid,
    history: &[u32],
    forbidden: &BTreeSet<ForbiddenSequence>,
    junctions: &Junctions<'_>,
) -> Vec<u32> {
    let edge = grid.edge(history[history.len() - 1]);
    let legal = |next: u32| {
        let driven: Vec<u32> = history.iter().copied().chain([next]).collect();
        !(0..driven.len() - 1).any(|from| forbidden.contains(&driven[from..]))
    };
    let onward: Vec<u32> = if (junctions.blocked)(edge.head) {
        Vec::new()
    } else {
        let out = grid.outgoing_edges(edge.head).iter().copied();
        out.filter(|next| (junctions.allows_u_turn || Some(*next) != edge.twin) && legal(*next))
            .collect()
    };
    if onward.is_empty() {
        edge.twin.filter(|twin| legal(*twin)).into_iter().collect()
    } else {
        onward
    }
}

fn turn_cost(
    grid: &Grid,
    junctions: &Junctions<'_>,
    prices: TurnCostModel,
    from: u32,
    to: u32,
) -> u32 {
    let bias = match prices {
        TurnCostModel::Free => return 0,
        TurnCostModel::Right => TURN_BIAS,
        TurnCostModel::Left => 1.0 / TURN_BIAS,
    };
    let junction = grid.edge(from).head;
    let light_ms = if (junctions.signal)(junction) { SIGNAL_MS } else { 0 };
    let about = grid.edge(from).twin == Some(to);
    let own = grid.street(to).destination_only || (junctions.gated)(junction);
    let gates = u32::from(own && !grid.street(from).destination_only && !about);
    gates * GATE_PENALTY_MS + turn_ms(grid, from, to, bias, light_ms, about)
}

/// Returns the duration of a turn in milliseconds. `bias` depends on the side on which cars drive.
fn turn_ms(grid: &Grid, from: u32, to: u32, bias: f64, light_ms: u32, about: bool) -> u32 {
    let junction = grid.edge(from).head;
    // Where no other street leads away, the street only bends.
    let bends = grid
        .outgoing_edges(junction)
        .iter()
        .all(|out| *out == to || Some(*out) == grid.edge(from).twin);
    if bends && !about {
        return light_ms;
    }
    let share = angle_deg(grid, from, to) / 180.0;
    let steepness = if share >= 0.0 {
        13.0 / bias * share - 6.5 * bias
    } else {
        13.0 * bias * -share - 6.5 / bias
    };
    let turn_ms = whole(TURN_MS / (1.0 + (-steepness).exp()));
    light_ms + turn_ms + if about { U_TURN_MS } else { 0 }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::build::streets::Street;
    use proptest::prelude::*;
    use proto::Point;
    use std::cmp::Reverse;
    use std::collections::BinaryHeap;

    const JUNCTIONS: u32 = 6;
    /// The longest sequence in these tests. Longer histories do not matter.
    const SEQUENCE_MAX: usize = 4;

    fn street((a, b, ahead, back): (u32, u32, Option<u32>, Option<u32>)) -> Street {
        let at = |n: u32| Point::from_degrees(f64::from(n) / 1e3, f64::from(n * n) / 1e3).unwrap();
        let line = vec![at(a), at(b)];
        Street {
            ends: [a, b],
            line,
            way: 0,
            forward_ms: ahead,
            backward_ms: back,
            length_cm: 1,
            destination_only: false,
            stopping: crate::network::Stopping::Allowed,
            name: 0,
        }
    }

    /// Streets between six junctions, some of them one-way.
    fn grids() -> impl Strategy<Value = Grid> {
        let ms = || prop::option::weighted(0.8, 1_u32..50);
        let street = (0..JUNCTIONS, 0..JUNCTIONS, ms(), ms()).prop_map(street);
        prop::collection::vec(street, 1..14)
            .prop_map(|streets| Grid::from_streets(streets, JUNCTIONS as usize))
    }

    /// Returns some walks along a grid, chosen by `draws`.
    fn walks(grid: &Grid, draws: &[(usize, usize, usize)]) -> BTreeSet<ForbiddenSequence> {
        let mut walks = BTreeSet::new();
        for (start, length, step) in draws.iter().filter(|_| !grid.edges.is_empty()) {
            let mut walk = vec![number(start % grid.edges.len())];
            while walk.len() < 2 + length % (SEQUENCE_MAX - 1) {
                let out = grid.outgoing_edges(grid.edge(walk[walk.len() - 1]).head);
                let Some(next) = out.get((step + walk.len()) % out.len().max(1)) else { break };
                walk.push(*next);
            }
            if walk.len() > 1 {
                walks.insert(walk);
            }
        }
        walks
    }

    fn relax<K: Ord + Clone>(
        start: K,
        mut next: impl FnMut(&K) -> Vec<(K, u32)>,
    ) -> BTreeMap<K, u32> {
        let mut best = BTreeMap::from([(start.clone(), 0)]);
        let mut waiting = BinaryHeap::from([Reverse((0, start))]);
        while let Some(Reverse((ms, here))) = waiting.pop() {
            for (there, cost) in next(&here) {
                let there_ms = ms + cost;
                if best.get(&there).is_none_or(|known| there_ms < *known) {
                    best.insert(there.clone(), there_ms);
                    waiting.push(Reverse((there_ms, there)));
                }
            }
        }
        best
    }

    /// Returns the shortest time from the start of one edge to the start of each other edge.
    fn by_edge<K>(times: BTreeMap<K, u32>, edge: impl Fn(&K) -> u32) -> BTreeMap<u32, u32> {
        let mut best = BTreeMap::new();
        for (state, ms) in times {
            let known = best.entry(edge(&state)).or_insert(ms);
            *known = (*known).min(ms);
        }
        best
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(300))]
        #[test]
        fn restrictions_hold_as_an_oracle_that_remembers_the_whole_way_says(
            grid in grids(),
            draws in prop::collection::vec((0_usize..99, 0_usize..9, 0_usize..9), 0..6),
            blocked in 0..JUNCTIONS * 2,
        ) {
            let forbidden = walks(&grid, &draws);
            let junctions = Junctions { blocked: &|junction| junction == blocked, gated: &|_| false, signal: &|_| false, allows_u_turn: false };
            let turns = build_turns(&grid, &forbidden, &junctions, TurnCostModel::Free);
            for start in 0..number(grid.edges.len()) {
                let found = relax(start, |state| {
                    let at = *state as usize;
                    let ms = grid.edge(turns.edge_of[at]).ms;
                    let arcs = turns.first_out[at] as usize..turns.first_out[at + 1] as usize;
                    turns.head[arcs].iter().map(|to| (*to, ms)).collect()
                });
                let truth = relax(vec![start], |history| {
                    let last = history[history.len() - 1];
                    let next = allowed_next_edges(&grid, history, &forbidden, &junctions);
                    let longer = next.into_iter().map(|edge| {
                        let all: Vec<u32> = history.iter().copied().chain([edge]).collect();
                        (all[all.len().saturating_sub(SEQUENCE_MAX)..].to_vec(), grid.edge(last).ms)
                    });
                    longer.collect()
                });
                let found = by_edge(found, |state| turns.edge_of[*state as usize]);
                let truth = by_edge(truth, |history| history[history.len() - 1]);
                prop_assert_eq!(found, truth, "from edge {}, forbidden {:?}", start, &forbidden);
            }
        }
    }

    #[test]
    fn a_turn_across_the_oncoming_traffic_is_dearer_and_turning_about_dearest() {
        // A car comes from the south to a crossing, with streets to the west, north and east.
        let at = |lat: f64, lng: f64| Point::from_degrees(lat, lng).unwrap();
        let arm = |n: u32, lat, lng| Street {
            ends: [0, n],
            line: vec![at(0.0, 0.0), at(lat, lng)],
            way: 0,
            forward_ms: Some(1),
            backward_ms: Some(1),
            length_cm: 1,
            destination_only: false,
            stopping: crate::network::Stopping::Allowed,
            name: 0,
        };
        let arms =
            [arm(1, -0.001, 0.0), arm(2, 0.0, -0.001), arm(3, 0.001, 0.0), arm(4, 0.0, 0.001)];
        let grid = Grid::from_streets(arms.to_vec(), 5);
        let plain = Junctions {
            blocked: &|_| false,
            gated: &|_| false,
            signal: &|_| false,
            allows_u_turn: false,
        };
        let light = Junctions { signal: &|junction| junction == 0, ..plain };
        let cost = |junctions, prices, to| turn_cost(&grid, junctions, prices, 1, to);
        let [about, left, straight, right] =
            [0, 2, 4, 6].map(|to| cost(&plain, TurnCostModel::Right, to));
        assert!(straight < right && right < left && left + U_TURN_MS / 2 < about);
        assert_eq!(cost(&light, TurnCostModel::Right, 4), straight + SIGNAL_MS);
        let over_there = cost(&plain, TurnCostModel::Left, 6);
        let as_here = cost(&plain, TurnCostModel::Left, 2);
        assert!(over_there > as_here, "with traffic on the left, right turns cost more");
        assert_eq!(cost(&light, TurnCostModel::Free, 2), 0);
    }
}
