//! More riders than the city's files have, drawn by a seed.

use crate::city::Request;
use rand::rngs::ChaCha8Rng;
use rand::{RngExt, SeedableRng};
use roads::{Matrix, UNREACHABLE};

/// How many riders are added.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ExtraRiders {
    /// Number of riders in percent of the city's, at least 100. Each further one requests at the
    /// time of one known rider, and rides as another.
    pub pct: u32,
    /// Number of further riders who leave one place, as after a concert. They request in the middle
    /// third of the time. Place and destinations are those of known riders.
    pub event: usize,
}

impl ExtraRiders {
    /// Returns the number of all riders, if the city has `known`.
    pub fn total(self, known: usize) -> usize {
        known.saturating_mul(self.pct as usize) / 100 + self.event
    }

    /// Adds the riders, and keeps the order of time. A city without riders stays empty.
    pub fn add(self, mut requests: Vec<Request>, roads: &Matrix, seed: u64) -> Vec<Request> {
        let known = requests.len();
        let Some(last_ms) = requests.last().map(|request| request.at_ms) else { return requests };
        let mut rng = ChaCha8Rng::seed_from_u64(seed);
        rng.set_stream(1); // the first one draws the fleet
        for _ in known..self.total(known) - self.event {
            let at_ms = requests[rng.random_range(0..known)].at_ms;
            requests.push(Request { at_ms, ..requests[rng.random_range(0..known)] });
        }
        let from = requests[rng.random_range(0..known)].from;
        for _ in 0..self.event {
            let at_ms = rng.random_range(last_ms / 3..=last_ms * 2 / 3);
            let first = rng.random_range(0..known);
            let ends = (first..first + known).map(|at| requests[at % known].to);
            let to = { ends }.find(|to| *to != from && roads.ms(from, *to) < UNREACHABLE);
            requests.extend(to.map(|to| Request::new(at_ms, from, to)));
        }
        requests.sort_by_key(|request| request.at_ms);
        requests
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::city::{TownSpec, town};
    use std::collections::BTreeMap;

    #[test]
    fn a_seed_adds_the_same_riders_and_most_of_an_event_leave_one_place() {
        let town = town(TownSpec { side: 8, requests: 100, ..TownSpec::TOWN }, &|| {}).unwrap();
        let known = town.requests.len();
        let add = |pct, event, seed| {
            ExtraRiders { pct, event }.add(town.requests.clone(), &town.network, seed)
        };
        assert_eq!(add(100, 0, 1), town.requests);
        assert_eq!(add(150, 0, 1).len(), known * 3 / 2);
        assert_eq!(add(150, 40, 1), add(150, 40, 1));
        assert_ne!(add(150, 40, 1), add(150, 40, 2));
        let all = add(100, 200, 1);
        assert!(all.is_sorted_by_key(|it| it.at_ms) && all.len() == known + 200);
        let mut places: BTreeMap<u32, usize> = BTreeMap::new();
        for request in &all {
            *places.entry(request.from).or_default() += 1;
        }
        assert!(places.values().any(|riders| *riders > 200), "{places:?}");
        assert_eq!(ExtraRiders { pct: 100, event: 3 }.add(Vec::new(), &town.network, 1), []);
    }
}
