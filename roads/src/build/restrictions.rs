//! Converts turn restrictions to sequences of edges that must not be driven one after the other.
//!
//! `no_*` forbids one sequence: the edge of `from` that reaches the junction, and the edge of `to`
//! that leaves it. Edges of `via` ways are between them. `only_*` forbids every other continuation
//! after each edge of its sequence except the last. A car that comes from `from` must then follow
//! `via` to `to`.

use super::grid::Grid;
use super::rules::{Rule, TurnDirection, Via};
use super::survey::SourceStreets;
use crate::geometry::{bearing_deg, length_m, number, turn_deg};
use crate::report::Read;
use proto::Point;
use std::collections::{BTreeMap, BTreeSet, VecDeque};

/// Maximum number of edges that a rule can lead through. This bounds the search through its ways.
const VIA_EDGES_MAX: usize = 64;
/// Length of line that determines a direction, in metres. So a kink at the end of a line does not
/// matter.
const HEADING_M: f64 = 15.0;

/// A forbidden sequence of edges, at least two.
pub(crate) type ForbiddenSequence = Vec<u32>;

/// Why a rule has no effect here.
enum NoEffectReason {
    NotStreets,
    Impossible,
    Ambiguous,
}

/// Returns all sequences that the rules of a survey forbid on its grid.
pub(crate) fn forbidden_sequences(
    survey: &SourceStreets,
    grid: &Grid,
    read: &mut Read,
) -> BTreeSet<ForbiddenSequence> {
    let mut by_way: BTreeMap<i64, Vec<u32>> = BTreeMap::new();
    for edge in 0..number(grid.edges.len()) {
        by_way.entry(grid.way_id(edge)).or_default().push(edge);
    }
    let mut forbidden = BTreeSet::new();
    for rule in &survey.rules {
        let known = |ways: &[i64]| ways.iter().all(|way| by_way.contains_key(way));
        let found = if known(&rule.from) && known(&rule.to) {
            match &rule.via {
                Via::Node(id) => via_node(rule, survey.node_index(*id), grid),
                Via::Ways(ways) if known(ways) => via_ways(rule, ways, grid, &by_way),
                Via::Ways(_) => Err(NoEffectReason::NotStreets),
            }
        } else {
            Err(NoEffectReason::NotStreets)
        };
        let before = forbidden.len();
        match found {
            Ok(paths) => {
                for path in paths {
                    if rule.only {
                        forbid_departures(&path, grid, &mut forbidden);
                    } else {
                        forbidden.insert(path);
                    }
                }
                // An `only_*` rule where no other way exists, or a rule that repeats another.
                if forbidden.len() == before {
                    read.restrictions.already_impossible += 1;
                } else {
                    read.restrictions.effective += 1;
                    let through = matches!(rule.via, Via::Ways(_));
                    read.restrictions.through_ways += u64::from(through);
                }
            }
            Err(NoEffectReason::NotStreets) => read.restrictions.not_streets += 1,
            Err(NoEffectReason::Impossible) => read.restrictions.already_impossible += 1,
            Err(NoEffectReason::Ambiguous) => read.restrictions.ambiguous += 1,
        }
    }
    forbidden
}

/// Returns the sequences that a rule at a junction names.
fn via_node(
    rule: &Rule,
    junction: Option<u32>,
    grid: &Grid,
) -> Result<Vec<ForbiddenSequence>, NoEffectReason> {
    let Some(junction) = junction else { return Err(NoEffectReason::NotStreets) };
    let into: Vec<u32> = grid.incoming_edges(junction).to_vec();
    let out: Vec<u32> = grid.outgoing_edges(junction).to_vec();
    let mut paths = Vec::new();
    for from in &rule.from {
        for to in &rule.to {
            let from: Vec<u32> =
                into.iter().copied().filter(|edge| grid.way_id(*edge) == *from).collect();
            let to: Vec<u32> =
                out.iter().copied().filter(|edge| grid.way_id(*edge) == *to).collect();
            if from.is_empty() || to.is_empty() {
                continue;
            }
            paths.extend(matching_edge_pairs(rule.turn, &from, &to, grid)?);
        }
    }
    if paths.is_empty() { Err(NoEffectReason::Impossible) } else { Ok(paths) }
}

/// Returns the pairs of edges that a rule means. If a way continues through the junction, several
/// of its edges fit. Then the direction of the turn decides.
fn matching_edge_pairs(
    turn: TurnDirection,
    from: &[u32],
    to: &[u32],
    grid: &Grid,
) -> Result<Vec<ForbiddenSequence>, NoEffectReason> {
    let all = from.iter().flat_map(|f| to.iter().map(move |t| (*f, *t)));
    if turn == TurnDirection::U {
        let back: Vec<ForbiddenSequence> = all
            .clone()
            .filter(|(f, t)| grid.edge(*f).twin == Some(*t))
            .map(|(f, t)| vec![f, t])
            .collect();
        if !back.is_empty() {
            return Ok(back);
        }
    }
    if let ([f], [t]) = (from, to) {
        return Ok(vec![vec![*f, *t]]);
    }
    let wanted_deg = match turn {
        TurnDirection::Left => -90.0,
        TurnDirection::Right => 90.0,
        TurnDirection::Straight => 0.0,
        TurnDirection::U => 180.0,
        TurnDirection::Any => return Err(NoEffectReason::Ambiguous),
    };
    let off = |(f, t): &(u32, u32)| turn_deg(wanted_deg, angle_deg(grid, *f, *t)).abs();
    let nearest = all
        .filter(|(f, t)| grid.edge(*f).twin != Some(*t))
        .min_by(|a, b| off(a).total_cmp(&off(b)));
    nearest.map(|(f, t)| vec![vec![f, t]]).ok_or(NoEffectReason::Impossible)
}

/// Returns the sequences that a rule through ways names.
fn via_ways(
    rule: &Rule,
    ways: &[i64],
    grid: &Grid,
    by_way: &BTreeMap<i64, Vec<u32>>,
) -> Result<Vec<ForbiddenSequence>, NoEffectReason> {
    let mut paths = Vec::new();
    let starts = rule.from.iter().flat_map(|way| by_way[way].iter().copied());
    for start in starts {
        paths.extend(shortest_via_path(start, rule, ways, grid));
    }
    match paths.len() {
        0 => Err(NoEffectReason::Impossible),
        1 => Ok(paths),
        _ if rule.only => Err(NoEffectReason::Ambiguous),
        _ => Ok(paths),
    }
}

/// Returns the shortest path from an edge, through edges of `ways`, to an edge of the rule's `to`.
fn shortest_via_path(
    start: u32,
    rule: &Rule,
    ways: &[i64],
    grid: &Grid,
) -> Option<ForbiddenSequence> {
    let mut waiting = VecDeque::from([vec![start]]);
    let mut seen = BTreeSet::from([start]);
    while let Some(path) = waiting.pop_front() {
        let last = path[path.len() - 1];
        if path.len() > VIA_EDGES_MAX {
            return None;
        }
        for next in grid.outgoing_edges(grid.edge(last).head) {
            if grid.edge(last).twin == Some(*next) {
                continue;
            }
            let way = grid.way_id(*next);
            let longer = || path.iter().copied().chain([*next]).collect::<ForbiddenSequence>();
            if path.len() > 1 && rule.to.contains(&way) && !ways.contains(&way) {
                return Some(longer());
            }
            if ways.contains(&way) && seen.insert(*next) {
                waiting.push_back(longer());
            }
        }
    }
    None
}

/// Forbids every departure from a path.
fn forbid_departures(path: &[u32], grid: &Grid, forbidden: &mut BTreeSet<ForbiddenSequence>) {
    for length in 1..path.len() {
        let begun = &path[..length];
        let next = path[length];
        let junction = grid.edge(begun[length - 1]).head;
        for other in grid.outgoing_edges(junction).iter().filter(|other| **other != next) {
            forbidden.insert(begun.iter().copied().chain([*other]).collect());
        }
    }
}

/// Returns the angle of the turn from the end of one edge to the start of another, in degrees.
/// Right turns are positive.
pub(crate) fn angle_deg(grid: &Grid, from: u32, to: u32) -> f64 {
    let line = |edge: u32, from_head: bool| -> Vec<Point> {
        let line = &grid.street(edge).line;
        if grid.edge(edge).back == from_head {
            line.clone()
        } else {
            line.iter().rev().copied().collect()
        }
    };
    let arrival = heading(&line(from, true)) + 180.0; // seen from its end, the line points back
    turn_deg(arrival, heading(&line(to, false)))
}

/// Returns the direction in which a line begins.
fn heading(line: &[Point]) -> f64 {
    let far = (1..line.len()).find(|end| length_m(&line[..=*end]) >= HEADING_M);
    bearing_deg(line[0], line[far.unwrap_or(line.len() - 1)])
}
