//! Converts places on streets to states of the graph, and the result back to times.
//!
//! A drive leaves its first edge by one of the turns at its end, and arrives somewhere on its last
//! edge. So it begins in the states that those turns lead to. Its start cost is the rest of the
//! first edge and the turn. It ends in any state of the last edge, plus the part of that edge that
//! is driven. A drive that stays on one edge needs no search of the graph.

use crate::network::{EdgeId, GATE_PENALTY_MS, Network, part_ms};
use crate::routing::hierarchy::Direction;
use crate::routing::index::{OnEdge, Snap};

/// The data that a query reads.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Streets<'a> {
    pub(crate) network: &'a Network,
    /// The states of edges that have more than one, by edge.
    pub(crate) extra_states: &'a [(EdgeId, u32)],
    /// Current driving time of each edge, in milliseconds.
    pub(crate) edge_ms: &'a [u32],
}

/// Function that returns the shortest times in milliseconds, from sources with start costs to
/// targets.
pub(crate) type Query<'a> = dyn Fn(&[(u32, u32)], &[u32]) -> Vec<u32> + 'a;

/// A state in which a drive can begin or end, and the time between the state and the place.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Endpoint {
    pub(crate) state: u32,
    /// In milliseconds. It is negative if the state's own time includes the part of the edge behind
    /// the place.
    pub(crate) ms: i64,
    pub(crate) on: OnEdge,
}

impl Endpoint {
    /// Returns this end as a source: the state and its start cost.
    pub(crate) fn head_start(&self) -> (u32, u32) {
        (self.state, u32::try_from(self.ms).unwrap_or(0))
    }

    /// Returns the time between this place and another one, which is `ms` away from the state.
    pub(crate) fn total_ms(&self, ms: u32) -> u64 {
        u64::try_from(self.ms.saturating_add(ms.into())).unwrap_or(0)
    }
}

impl Streets<'_> {
    /// Returns the states in which drives from a place begin.
    pub(crate) fn departures(&self, place: &Snap) -> Vec<Endpoint> {
        let mut ends = Vec::with_capacity(place.on.len() * 3);
        for on in &place.on {
            let ms = self.edge_ms[on.edge as usize];
            let rest_ms = ms - part_ms(ms, on.at);
            for turn in self.network.turns_from(on.edge) {
                let ms = rest_ms.saturating_add(self.network.turn_ms[turn]);
                ends.push(Endpoint { state: self.network.head[turn], ms: ms.into(), on: *on });
            }
        }
        ends
    }

    /// Returns the same with fewer states. Every drive that leaves an edge can be counted from the
    /// edge's own state, where drives begin. The time from the place is then the time from that
    /// state, minus the part of the edge behind the place. This does not hold if a drive may end on
    /// the same edge. Such an edge gets the states behind its turns.
    fn merged_departures(&self, place: &Snap, goals: &[Endpoint]) -> Vec<Endpoint> {
        let mut ends = Vec::with_capacity(place.on.len());
        for on in &place.on {
            if goals.iter().any(|goal| goal.on.edge == on.edge) {
                ends.extend(self.departures(&Snap { on: vec![*on], off_m: place.off_m }));
            } else {
                let behind_ms = part_ms(self.edge_ms[on.edge as usize], on.at);
                ends.push(Endpoint { state: on.edge, ms: -i64::from(behind_ms), on: *on });
            }
        }
        ends
    }

    /// Returns the states in which drives to a place end.
    pub(crate) fn arrivals(&self, place: &Snap) -> Vec<Endpoint> {
        let mut ends = Vec::with_capacity(place.on.len());
        for on in &place.on {
            let ms = i64::from(part_ms(self.edge_ms[on.edge as usize], on.at));
            ends.push(Endpoint { state: on.edge, ms, on: *on });
            let from = self.extra_states.partition_point(|(edge, _)| *edge < on.edge);
            let states = self.extra_states[from..].iter().take_while(|(edge, _)| *edge == on.edge);
            ends.extend(states.map(|(_, state)| Endpoint { state: *state, ms, on: *on }));
        }
        ends
    }

    /// Returns the fastest drive that stays on one edge: its two positions and its time. `None` if
    /// there is none.
    pub(crate) fn same_edge_drive(&self, from: &Snap, to: &Snap) -> Option<(OnEdge, OnEdge, u32)> {
        let pairs = from.on.iter().flat_map(|a| to.on.iter().map(move |b| (*a, *b)));
        let ahead = pairs.filter(|(a, b)| a.edge == b.edge && a.at <= b.at);
        let timed = ahead.map(|(a, b)| {
            let ms = self.edge_ms[a.edge as usize];
            (a, b, part_ms(ms, b.at) - part_ms(ms, a.at))
        });
        timed.min_by_key(|(.., ms)| *ms)
    }

    /// Returns the times between one place and each of many.
    pub(crate) fn times(
        &self,
        direction: Direction,
        one: &Snap,
        many: &[Snap],
        request: &Query<'_>,
    ) -> Vec<u64> {
        let (ours, theirs): (_, Vec<_>) = match direction {
            Direction::Out => {
                (self.departures(one), many.iter().map(|place| self.arrivals(place)).collect())
            }
            Direction::Into => {
                let goals = self.arrivals(one);
                let begins =
                    many.iter().map(|place| self.merged_departures(place, &goals)).collect();
                (goals, begins)
            }
        };
        let sources: Vec<_> = ours.iter().map(Endpoint::head_start).collect();
        let targets: Vec<_> = theirs.iter().flatten().map(|end| end.state).collect();
        let mut between = request(&sources, &targets).into_iter();
        let mut results = Vec::with_capacity(many.len());
        for (place, ends) in many.iter().zip(&theirs) {
            let direct = match direction {
                Direction::Out => self.same_edge_drive(one, place),
                Direction::Into => self.same_edge_drive(place, one),
            };
            let direct_ms = direct.map(|(.., ms)| u64::from(ms));
            let through = ends.iter().zip(&mut between);
            let through_ms = through.map(|(end, ms)| end.total_ms(ms)).min();
            let best_ms = direct_ms.into_iter().chain(through_ms).min();
            results.push(best_ms.map_or(u64::MAX, |ms| ms % u64::from(GATE_PENALTY_MS)));
        }
        results
    }
}
