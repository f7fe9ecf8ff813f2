//! Finds shortest drives with a customizable contraction hierarchy (Dibbelt, Strasser and Wagner,
//! 2016; crate `cch`). The streets are contracted once. Customizing it for new times takes
//! milliseconds, and a query takes microseconds.
//!
//! Ordinary contraction hierarchies (crate `fast_paths`) are slower. On a busy machine they took 88
//! s to prepare Porto's graph of turns, and 11.5 ms for the times from 50 places to one. This
//! hierarchy took 7 s for the whole build, and 0.2 to 0.5 ms for the query.
//!
//! The crate's own query supports one source without a start cost. But a place on a two-way street
//! is two sources, each with the rest of an edge to drive. A place at a junction is more sources.
//! So this module walks up the elimination tree itself, for many sources with start costs and many
//! targets at once. Many-to-one is the same with both directions swapped. The same walk finds the
//! path of a drive.

use crate::geometry::{interpolate, number};
use crate::map::Road;
use crate::network::Network;
use crate::routing::perfect;
use cch::graph::Graph;
use cch::{Cch, INF_WEIGHT, Metric};
use parking_lot::Mutex;
use proto::Point;
use std::fmt;
use std::iter::successors;

/// No node. It marks the parent of a root.
const NO_NODE: u32 = u32::MAX;
/// Number of queries whose working memory is kept for reuse. More queries at once allocate their
/// own.
const POOLED_SCRATCH_MAX: usize = 16;

/// The direction of a query.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Direction {
    /// From the sources to each target.
    Out,
    /// From each target to the sources.
    Into,
}

/// The contracted streets.
pub(crate) struct Hierarchy {
    cch: Cch,
    scratch: Mutex<Vec<Scratch>>,
}

impl fmt::Debug for Hierarchy {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Hierarchy").field("arcs", &self.arc_count()).finish_non_exhaustive()
    }
}

/// The driving times that a hierarchy is customized for.
#[derive(Debug)]
pub(crate) struct Times {
    metric: Metric,
    out: UpwardArcs,
    back: UpwardArcs,
}

/// The arcs from each node to higher nodes that a shortest drive can use in one direction. The
/// target and the cost of an arc are stored together, since a query reads both.
#[derive(Debug)]
struct UpwardArcs {
    first: Vec<u32>,
    arcs: Vec<(u32, u32)>,
}

impl UpwardArcs {
    fn of(cch: &Cch, weights: &[u32], shortest: &[u32]) -> Self {
        let mut first = vec![0];
        let mut arcs = Vec::new();
        for pair in cch.up_first_out.windows(2) {
            for arc in pair[0] as usize..pair[1] as usize {
                let ms = weights[arc];
                if ms < INF_WEIGHT && ms == shortest[arc] {
                    arcs.push((cch.up_head[arc], ms));
                }
            }
            first.push(number(arcs.len()));
        }
        Self { first, arcs }
    }

    fn arcs_from(&self, rank: u32) -> &[(u32, u32)] {
        let at = rank as usize;
        &self.arcs[self.first[at] as usize..self.first[at + 1] as usize]
    }
}

/// Working memory of a query. At its end, a query resets `ms` and `marked`, and empties the rest.
#[derive(Debug)]
struct Scratch {
    /// The best known time of each node, by rank.
    ms: Vec<u32>,
    marked: Vec<bool>,
    /// The node from which each node was reached, by rank. Only a search for a path writes it.
    previous: Vec<u32>,
    /// Walks up the elimination tree, one after the other. Each ends where an earlier one passed.
    walks: Vec<u32>,
    /// The end of each walk in `walks`.
    ends: Vec<usize>,
}

/// Returns the order in which a network's states are contracted: nested dissection by inertial
/// flow.
///
/// The best way to cut a city in two is to cut a few streets. But the algorithm looks for cuts
/// between nodes. So the dissected graph has a node for each end of a street. It joins the two ends
/// of a street, and ends between which a car can turn. The states follow the order of their
/// streets. (If the states themselves are dissected, Porto's hierarchy has 1.4 times the arcs, and
/// queries take twice as long. The idea is from Buchhold, Wagner, Zeitz and Zündorf, "Customizable
/// contraction hierarchies with turn costs", 2020.)
pub(crate) fn contraction_order(network: &Network) -> Vec<u32> {
    let ends = network.streets() * 2;
    let mut joined: Vec<(u32, u32)> = (0..network.streets()).map(|s| (s * 2, s * 2 + 1)).collect();
    // The number of an end is twice its street, plus one for the end of the street's line.
    let end = |state: u32, reached: bool| {
        let (street, back) = network.street_of(network.edge_of[state as usize]);
        street * 2 + u32::from(back != reached)
    };
    for state in 0..network.state_count() {
        let here = end(state, true);
        for turn in network.turns_from(state) {
            let there = end(network.head[turn], false);
            joined.push((here.min(there), here.max(there)));
        }
    }
    joined.sort_unstable();
    joined.dedup();
    let (tail, head): (Vec<u32>, Vec<u32>) = joined.into_iter().unzip();
    let places = (0..ends).map(|end| {
        let line = network.line_of(end / 2);
        let first = line[0];
        let last = line[line.len() - 1];
        // The places are moved inward a little, so that the ends at a junction are apart.
        if end % 2 == 0 { interpolate(first, last, 0.25) } else { interpolate(first, last, 0.75) }
    });
    let order = order_by_dissection(places, &tail, &head);
    // A street has the position of its later end.
    let mut of_street = vec![0; network.streets() as usize];
    for (place, end) in (0_u32..).zip(order) {
        of_street[end as usize / 2] = place;
    }
    let mut states: Vec<u32> = (0..network.state_count()).collect();
    states.sort_by_key(|state| {
        of_street[network.street_of(network.edge_of[*state as usize]).0 as usize]
    });
    states
}

/// Orders a graph by nested dissection with inertial flow. `places` has the places of its nodes,
/// `tail` and `head` the ends of its arcs.
fn order_by_dissection(
    places: impl Iterator<Item = Point>,
    tail: &[u32],
    head: &[u32],
) -> Vec<u32> {
    #[expect(clippy::cast_possible_truncation, reason = "the places only guide the cuts")]
    let places = places.map(|place| (place.lat() as f32, place.lng() as f32));
    let (lat, lng): (Vec<f32>, Vec<f32>) = places.unzip();
    cch::inertial_order(number(lat.len()), tail, head, &lat, &lng)
}

impl Hierarchy {
    /// Contracts a network in its order.
    pub(crate) fn of(network: &Network) -> Self {
        Self::contracted(network.first_out.clone(), network.head.clone(), &network.order)
    }

    /// Contracts a map whose states are its junctions. Also returns the weights of its roads, in
    /// the order that [`Self::customize`] needs.
    pub(crate) fn of_junctions(places: &[Point], out: &[Vec<Road>]) -> (Self, Vec<u32>) {
        let roads = out.iter().flatten();
        let tail: Vec<u32> = roads.clone().map(|road| road.from).collect();
        let head: Vec<u32> = roads.clone().map(|road| road.to).collect();
        let order = order_by_dissection(places.iter().copied(), &tail, &head);
        let ends = out.iter().scan(0, |end, roads| {
            *end += roads.len();
            Some(number(*end))
        });
        let first_out = std::iter::once(0).chain(ends).collect();
        (Self::contracted(first_out, head, &order), roads.map(|road| road.ms).collect())
    }

    fn contracted(first_out: Vec<u32>, head: Vec<u32>, order: &[u32]) -> Self {
        let graph = Graph { first_out, weight: vec![0; head.len()], head };
        Self { cch: Cch::build(&graph, order), scratch: Mutex::default() }
    }

    pub(crate) fn arc_count(&self) -> u64 {
        self.cch.cch_arc_count() as u64
    }

    /// Customizes the hierarchy for new times. Each of `weights` belongs to the turn of the same
    /// number.
    pub(crate) fn customize(&self, weights: &[u32]) -> Times {
        let metric = self.cch.customize(weights);
        let (up, down) = perfect::shortest_arc_times(&self.cch, &metric);
        let out = UpwardArcs::of(&self.cch, &metric.forward, &up);
        let back = UpwardArcs::of(&self.cch, &metric.backward, &down);
        Times { metric, out, back }
    }

    /// Returns the shortest times from any of `sources` to each of `targets`, or in the other
    /// direction. Each source has a start cost. The time is [`INF_WEIGHT`] if there is no way.
    pub(crate) fn times(
        &self,
        times: &Times,
        direction: Direction,
        sources: &[(u32, u32)],
        targets: &[u32],
    ) -> Vec<u32> {
        let (out, back) = match direction {
            Direction::Out => (&times.out, &times.back),
            Direction::Into => (&times.back, &times.out),
        };
        self.with_scratch(|scratch| scratch.search::<false>(&self.cch, out, back, sources, targets))
    }

    /// Returns the shortest drive from any of `sources` to any of `targets`. Each is a state with a
    /// cost that adds to the drive. The result has the time with both costs, and the states with
    /// both ends.
    pub(crate) fn path(
        &self,
        times: &Times,
        sources: &[(u32, u32)],
        targets: &[(u32, u32)],
    ) -> Option<(u32, Vec<u32>)> {
        let goals: Vec<u32> = targets.iter().map(|(state, _)| *state).collect();
        self.with_scratch(|scratch| {
            let found = scratch.search::<true>(&self.cch, &times.out, &times.back, sources, &goals);
            let reached = found.into_iter().zip(targets).filter(|(ms, _)| *ms < INF_WEIGHT);
            let totals = reached.map(|(ms, (goal, rest_ms))| (ms.saturating_add(*rest_ms), *goal));
            let (ms, goal) = totals.min_by_key(|(ms, _)| *ms)?;
            let previous =
                |rank: &u32| Some(scratch.previous[*rank as usize]).filter(|it| *it != NO_NODE);
            // A stack of the nodes that lie ahead. A shortcut to the next one is replaced by its
            // two halves.
            let mut ahead: Vec<u32> =
                successors(Some(self.cch.rank[goal as usize]), previous).collect();
            let mut path = vec![ahead.pop()?];
            while let Some((&here, &next)) = path.last().zip(ahead.last()) {
                match self.bypassed_node(&times.metric, here, next) {
                    Some(middle) => ahead.push(middle),
                    None => path.extend(ahead.pop()),
                }
            }
            Some((ms, path.into_iter().map(|rank| self.cch.order[rank as usize]).collect()))
        })
    }

    /// Returns the lower node through which a shortcut leads. `None` if the arc is a single turn.
    /// Nodes are ranks.
    fn bypassed_node(&self, metric: &Metric, from: u32, to: u32) -> Option<u32> {
        let cch = &self.cch;
        let arcs_of = |first: &[u32], rank: u32| {
            first[rank as usize] as usize..first[rank as usize + 1] as usize
        };
        let low = from.min(to);
        let high = from.max(to);
        let (along, against) = if from < to {
            (&metric.forward, &metric.backward)
        } else {
            (&metric.backward, &metric.forward)
        };
        let ms_to_high = |rank| {
            let arcs = arcs_of(&cch.up_first_out, rank);
            Some(along[arcs.start + cch.up_head[arcs].binary_search(&high).ok()?])
        };
        let ms = ms_to_high(low)?;
        // The highest candidates come first, because the node is usually just below the shortcut.
        arcs_of(&cch.down_first_out, low).rev().find_map(|arc| {
            let rest_ms = ms.checked_sub(against[cch.down_to_up[arc] as usize])?;
            Some(cch.down_head[arc]).filter(|middle| ms_to_high(*middle) == Some(rest_ms))
        })
    }

    fn with_scratch<T>(&self, query: impl FnOnce(&mut Scratch) -> T) -> T {
        let mut scratch = self.scratch.lock().pop().unwrap_or_else(|| Scratch::of(&self.cch));
        let result = query(&mut scratch);
        let mut kept = self.scratch.lock();
        if kept.len() < POOLED_SCRATCH_MAX {
            kept.push(scratch);
        }
        result
    }
}

impl Scratch {
    fn of(cch: &Cch) -> Self {
        let nodes = cch.node_count();
        Self {
            ms: vec![INF_WEIGHT; nodes],
            marked: vec![false; nodes],
            previous: vec![0; nodes],
            walks: vec![],
            ends: vec![],
        }
    }

    fn search<const RECORDS_PATH: bool>(
        &mut self,
        cch: &Cch,
        out: &UpwardArcs,
        back: &UpwardArcs,
        sources: &[(u32, u32)],
        targets: &[u32],
    ) -> Vec<u32> {
        let Self { ms, marked, previous, walks, ends } = self;
        for (source, head_start_ms) in sources {
            let rank = cch.rank[*source as usize] as usize;
            ms[rank] = ms[rank].min(*head_start_ms);
            if RECORDS_PATH {
                previous[rank] = NO_NODE;
            }
            mark_ancestors(cch, rank, marked, walks);
            ends.push(walks.len());
        }
        // Lower nodes are settled before higher ones. So the last walk comes first, and each walk
        // begins at its bottom.
        let mut end = walks.len();
        for begin in ends.drain(..).rev().skip(1).chain([0]) {
            for rank in &walks[begin..end] {
                marked[*rank as usize] = false;
                let here_ms = ms[*rank as usize];
                if here_ms < INF_WEIGHT {
                    for (to, weight) in out.arcs_from(*rank) {
                        let there_ms = &mut ms[*to as usize];
                        let new_ms = here_ms.saturating_add(*weight);
                        if RECORDS_PATH && new_ms < *there_ms {
                            previous[*to as usize] = *rank;
                        }
                        *there_ms = (*there_ms).min(new_ms);
                    }
                }
            }
            end = begin;
        }
        // On the way down, higher nodes come first. So each walk begins at its top, and the first
        // walk comes first.
        for target in targets {
            let begin = walks.len();
            mark_ancestors(cch, cch.rank[*target as usize] as usize, marked, walks);
            for rank in walks[begin..].iter().rev() {
                let mut best_ms = ms[*rank as usize];
                for (from, weight) in back.arcs_from(*rank) {
                    let new_ms = ms[*from as usize].saturating_add(*weight);
                    if RECORDS_PATH && new_ms < best_ms {
                        previous[*rank as usize] = *from;
                    }
                    best_ms = best_ms.min(new_ms);
                }
                ms[*rank as usize] = best_ms;
            }
        }
        let times = targets.iter().map(|target| ms[cch.rank[*target as usize] as usize]);
        let times = times.map(|ms| ms.min(INF_WEIGHT)).collect();
        for rank in walks.drain(..) {
            (ms[rank as usize], marked[rank as usize]) = (INF_WEIGHT, false);
        }
        times
    }
}

/// Adds a node and the unmarked nodes above it to `found`, and marks them.
fn mark_ancestors(cch: &Cch, rank: usize, marked: &mut [bool], found: &mut Vec<u32>) {
    let mut here = number(rank);
    while here != NO_NODE && !std::mem::replace(&mut marked[here as usize], true) {
        found.push(here);
        here = cch.elimination_tree_parent[here as usize];
    }
}
