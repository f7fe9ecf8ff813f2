//! A city's streets as they are stored: lines, edges, states and turns, and the order in which the
//! hierarchy contracts the states. After the build, only [`Network::scale_times`] changes it.

use crate::feature::Feature;
use crate::geometry::{interpolate, metres, number, whole};
use proto::Point;
use serde::{Deserialize, Serialize};

/// Number of an edge. An edge is a street in one direction.
pub(crate) type EdgeId = u32;

/// Additional cost of entering a street that serves only its own addresses, or of passing a gate
/// with restricted access. No drive takes this long (37 hours). So the best way passes the fewest
/// such gates, and is the fastest of those that do. The remainder of a sum of costs, divided by
/// this constant, is the driving time.
pub(crate) const GATE_PENALTY_MS: u32 = 1 << 27;

/// Whether a ride can begin or end on a street.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Stopping {
    /// A car may stop, and a person can walk up to it.
    Allowed,
    /// A motorway or a bridge.
    Never,
    /// A tunnel or a garage. No ride begins there either, and a position on it may be one above it.
    Underground,
}

/// A city's streets.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Network {
    /// Name of the source, for display.
    pub(crate) source: String,
    /// True if the times come from a map's speed limits, and have not been scaled.
    pub(crate) is_at_speed_limits: bool,
    /// Offsets into `line`, one for each street and one more.
    pub(crate) first_point: Vec<u32>,
    /// The lines of all streets.
    pub(crate) line: Vec<Point>,
    /// Length of each street in centimetres.
    pub(crate) length_cm: Vec<u32>,
    /// The names of all streets, each once.
    pub(crate) names: Vec<String>,
    /// For each street, the number of its name, from 1; 0 if it has none.
    pub(crate) street_name: Vec<u32>,
    /// One for each street.
    pub(crate) stopping: Vec<Stopping>,
    /// For each edge, twice the number of its street. One is added if the edge runs against the
    /// street's line.
    pub(crate) edge_street: Vec<u32>,
    /// Driving time of each edge in milliseconds, as given by the source.
    pub(crate) edge_ms: Vec<u32>,
    /// The edge of each state. A drive that begins on edge `e` begins in state `e`.
    pub(crate) edge_of: Vec<u32>,
    /// Offsets into `head` and `turn_ms`, one for each state and one more.
    pub(crate) first_out: Vec<u32>,
    /// The states that turns lead to.
    pub(crate) head: Vec<u32>,
    /// Cost of each turn in milliseconds, on top of the edge before it. It includes
    /// [`GATE_PENALTY_MS`] for each gate.
    pub(crate) turn_ms: Vec<u32>,
    /// The states in the order in which they are contracted.
    pub(crate) order: Vec<u32>,
    /// What maps show, and what the place search finds. Routing does not use them.
    pub(crate) features: Vec<Feature>,
}

/// The parts of a network that contradict each other.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0} do not fit together")]
pub(crate) struct Inconsistent(&'static str);

impl Network {
    /// Returns the street of an edge, and whether the edge runs against the street's line.
    pub(crate) fn street_of(&self, edge: EdgeId) -> (u32, bool) {
        let doubled = self.edge_street[edge as usize];
        (doubled / 2, doubled % 2 == 1)
    }

    pub(crate) fn streets(&self) -> u32 {
        number(self.length_cm.len())
    }

    pub(crate) fn edge_count(&self) -> u32 {
        number(self.edge_ms.len())
    }

    pub(crate) fn state_count(&self) -> u32 {
        number(self.edge_of.len())
    }

    pub(crate) fn line_of(&self, street: u32) -> &[Point] {
        let at = street as usize;
        &self.line[self.first_point[at] as usize..self.first_point[at + 1] as usize]
    }

    /// Returns the name of a street, if it has one.
    pub(crate) fn name_of(&self, street: u32) -> Option<&str> {
        let name = self.street_name[street as usize].checked_sub(1)?;
        Some(&self.names[name as usize])
    }

    /// Returns true if a ride can begin or end on a street.
    pub(crate) fn may_stop(&self, street: u32) -> bool {
        self.stopping[street as usize] == Stopping::Allowed
    }

    /// Returns the turns out of a state, as indexes into `head` and `turn_ms`.
    pub(crate) fn turns_from(&self, state: u32) -> std::ops::Range<usize> {
        let at = state as usize;
        self.first_out[at] as usize..self.first_out[at + 1] as usize
    }

    /// Returns the duration of the turn from one state to another, in milliseconds. It is 0 if
    /// there is no such turn.
    pub(crate) fn turn_between(&self, from: u32, to: u32) -> u32 {
        let turns = self.turns_from(from).filter(|turn| self.head[*turn] == to);
        turns.map(|turn| self.turn_ms[turn] % GATE_PENALTY_MS).min().unwrap_or(0)
    }

    /// Returns the cost of each turn, including the edge before it, if edges take `edge_ms`.
    pub(crate) fn turn_weights(&self, edge_ms: &[u32]) -> Vec<u32> {
        let mut weights = Vec::with_capacity(self.head.len());
        for state in 0..self.state_count() {
            let ms = edge_ms[self.edge_of[state as usize] as usize];
            let turns = &self.turn_ms[self.turns_from(state)];
            weights.extend(turns.iter().map(|turn_ms| ms.saturating_add(*turn_ms)));
        }
        weights
    }

    /// Returns the states of each edge except the first one, where drives begin. They are pairs
    /// (edge, state), sorted by edge.
    pub(crate) fn extra_states(&self) -> Vec<(EdgeId, u32)> {
        let further = self.edge_count()..self.state_count();
        let mut states: Vec<_> =
            further.map(|state| (self.edge_of[state as usize], state)).collect();
        states.sort_unstable();
        states
    }

    /// Returns the line of an edge between two positions on it, each in 65,536ths of its length.
    pub(crate) fn edge_polyline(&self, edge: EdgeId, from: u32, to: u32) -> Vec<Point> {
        let (street, back) = self.street_of(edge);
        let mut line = self.line_of(street).to_vec();
        if back {
            line.reverse();
        }
        let lengths: Vec<f64> = line.windows(2).map(|pair| metres(pair[0], pair[1])).collect();
        let total: f64 = lengths.iter().sum();
        let at = |share: u32| f64::from(share) / f64::from(EDGE_UNITS) * total;
        let from_m = at(from);
        let to_m = at(to);
        let mut part = Vec::new();
        let mut here_m = 0.0;
        for (pair, length) in line.windows(2).zip(lengths) {
            let place = |wanted: f64| interpolate(pair[0], pair[1], (wanted - here_m) / length);
            let end_m = here_m + length;
            if part.is_empty() && from_m <= end_m && length > 0.0 {
                part.push(place(from_m));
            }
            if !part.is_empty() && to_m <= end_m && length > 0.0 {
                part.push(place(to_m));
                return part;
            }
            if !part.is_empty() {
                part.push(pair[1]);
            }
            here_m = end_m;
        }
        if part.is_empty() {
            part.push(line[line.len() - 1]);
        }
        part
    }

    /// Multiplies all driving times by `share`. An edge takes at least 1 ms.
    pub(crate) fn scale_times(&mut self, share: f64) {
        let times = self.edge_ms.iter_mut().map(|ms| (ms, 1));
        for (ms, least) in times.chain(self.turn_ms.iter_mut().map(|ms| (ms, 0))) {
            let gates_ms = *ms / GATE_PENALTY_MS * GATE_PENALTY_MS;
            let driven_ms = *ms % GATE_PENALTY_MS;
            *ms = gates_ms + whole(f64::from(driven_ms) * share).max(least);
        }
    }

    /// Checks that all offsets and indexes are valid.
    pub(crate) fn check(&self) -> Result<(), Inconsistent> {
        let offsets = |first: &[u32], keys: usize, members: usize| {
            first.len() == keys + 1
                && first[0] == 0
                && first.is_sorted()
                && first[keys] as usize == members
        };
        let below = |values: &[u32], limit: usize| values.iter().all(|v| (*v as usize) < limit);
        let streets = self.length_cm.len();
        let states = self.edge_of.len();
        let lines = offsets(&self.first_point, streets, self.line.len())
            && self.first_point.windows(2).all(|pair| pair[1] - pair[0] >= 2);
        let names =
            self.street_name.len() == streets && below(&self.street_name, self.names.len() + 1);
        let edges = self.edge_street.len() == self.edge_ms.len()
            && self.edge_street.iter().all(|doubled| (*doubled as usize) / 2 < streets);
        let begins = self.edge_of.iter().take(self.edge_ms.len()).enumerate();
        let all_begin =
            states >= self.edge_ms.len() && begins.into_iter().all(|(e, of)| *of as usize == e);
        let turns = offsets(&self.first_out, states, self.head.len())
            && self.head.len() == self.turn_ms.len()
            && below(&self.head, states);
        let mut order = self.order.clone();
        order.sort_unstable();
        for (fits, what) in [
            (streets > 0 && lines, "streets and their lines"),
            (names, "streets and their names"),
            (self.stopping.len() == streets, "streets and their rules for stopping"),
            (edges, "edges and streets"),
            (all_begin && below(&self.edge_of, self.edge_ms.len()), "states and edges"),
            (turns, "turns and states"),
            (order.into_iter().eq(0..self.state_count()), "order and states"),
            (self.features.iter().all(|it| !it.line.is_empty()), "features and their lines"),
        ] {
            if !fits {
                return Err(Inconsistent(what));
            }
        }
        Ok(())
    }
}

/// Number of units in the length of an edge. Positions on edges are counted in them.
pub(crate) const EDGE_UNITS: u32 = 1 << 16;

/// Returns the driving time from the start of an edge to position `at`, in milliseconds, rounded
/// down.
pub(crate) fn part_ms(edge_ms: u32, at: u32) -> u32 {
    let part = u64::from(edge_ms) * u64::from(at.min(EDGE_UNITS)) / u64::from(EDGE_UNITS);
    u32::try_from(part).unwrap_or(edge_ms)
}
