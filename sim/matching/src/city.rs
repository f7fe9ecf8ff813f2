//! A city as plain values: its roads, its requests for rides, and the places where cars stand.

use proto::record::rides::itinerary::Action;
use rand::rngs::ChaCha8Rng;
use rand::{RngExt, SeedableRng};
use roads::{Map, Matrix, MatrixError, OFF_ROAD_MAX_M, UNREACHABLE};
use serde::Serialize;
use std::fmt;

/// One requested ride.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Request {
    /// Time of the request, in milliseconds since the first request.
    pub at_ms: u64,
    /// The junction of the pickup.
    pub from: u32,
    /// The junction of the drop-off.
    pub to: u32,
    /// Number of people, at least 1.
    pub passengers: u8,
}

impl Request {
    /// Returns the request of one person.
    pub const fn new(at_ms: u64, from: u32, to: u32) -> Self {
        Self { at_ms, from, to, passengers: 1 }
    }

    /// Returns the junction of the pickup or of the drop-off.
    pub const fn place(&self, action: Action) -> u32 {
        match action {
            Action::Pickup => self.from,
            Action::Dropoff => self.to,
        }
    }
}

/// The city on which the policies are compared.
#[derive(Debug)]
pub struct City {
    /// Name for display.
    pub name: String,
    /// The requests, in order of time.
    pub requests: Vec<Request>,
    /// Junctions where cars may stand at the beginning. A run draws its fleet from them.
    pub stands: Vec<u32>,
    /// Driving times between the junctions.
    pub network: Matrix,
    /// What the files contain, but the city leaves out.
    pub left_out: SkippedRows,
}

/// Number of rows in the files that are too far from the streets, such as a ride from 0,0.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize)]
pub struct SkippedRows {
    /// Rows of rides.
    pub rides: usize,
    /// Rows of stands.
    pub stands: usize,
}

impl fmt::Display for SkippedRows {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { rides, stands } = self;
        match (rides, stands) {
            (0, 0) => Ok(()),
            _ => write!(
                f,
                " Left out, over {OFF_ROAD_MAX_M} m from the streets: {rides} rides, {stands} stands."
            ),
        }
    }
}

impl City {
    /// Returns `cars` of the stands, drawn by a seed, or all of them if there are no more.
    pub fn fleet(&self, cars: usize, seed: u64) -> Vec<u32> {
        let mut rng = ChaCha8Rng::seed_from_u64(seed);
        let n = self.stands.len();
        let drawn = rand::seq::index::sample(&mut rng, n, cars.min(n)).into_iter();
        drawn.map(|i| self.stands[i]).collect()
    }

    /// Returns every `n`th request and stand. `offset` shifts the selection. The published runs
    /// made three smaller cities of one in this way.
    pub fn every_nth(&self, n: usize, offset: usize) -> (Vec<Request>, Vec<u32>) {
        let keep = |i: &usize| (i + offset).is_multiple_of(n);
        let requests = (0..self.requests.len()).filter(keep).map(|i| self.requests[i]);
        let stands = (0..self.stands.len()).filter(keep).map(|i| self.stands[i]);
        (requests.collect(), stands.collect())
    }
}

/// Parameters of an invented town.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TownSpec {
    /// Seed of everything random.
    pub seed: u64,
    /// Junctions along each side of its grid.
    pub side: u32,
    /// Number of requests.
    pub requests: usize,
    /// Length of the period over which the requests are spread evenly at random, in milliseconds.
    pub window_ms: u64,
    /// Number of places where a car may stand at the beginning.
    pub stands: usize,
}

impl TownSpec {
    /// A town of about 5 km, in which 330 cars are busy 90 % of the time.
    pub const TOWN: Self =
        Self { seed: 1, side: 24, requests: 1_500, window_ms: 3_600_000, stands: 600 };
}

/// Builds the town of a plan. Its roads are the grid of [`Map::invented`]. Half of the demand comes
/// from one busy quarter, as in an evening.
pub fn town(plan: TownSpec, step: &(dyn Fn() + Sync)) -> Result<City, MatrixError> {
    let mut rng = ChaCha8Rng::seed_from_u64(plan.seed);
    let side = plan.side.max(2);
    let network = Matrix::new(&Map::invented(side, &mut rng), step)?;
    let anywhere = |rng: &mut ChaCha8Rng| rng.random_range(0..side * side);
    let busy = |rng: &mut ChaCha8Rng| {
        let row = rng.random_range(0..=side / 3);
        let column = rng.random_range(0..=side / 3);
        row * side + column
    };
    let mut requests: Vec<Request> = (0..plan.requests)
        .map(|_| {
            let at_ms = rng.random_range(0..plan.window_ms.max(1));
            let from = if rng.random() { busy(&mut rng) } else { anywhere(&mut rng) };
            Request::new(at_ms, from, anywhere(&mut rng))
        })
        .collect();
    requests.retain(|it| network.ms(it.from, it.to) < UNREACHABLE && it.from != it.to);
    requests.sort_by_key(|request| (request.at_ms, request.from, request.to));
    let stands = (0..plan.stands).map(|_| anywhere(&mut rng)).collect();
    let name = format!("invented town, seed {}", plan.seed);
    Ok(City { name, requests, stands, network, left_out: SkippedRows::default() })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_same_seed_builds_the_same_town_and_draws_the_same_fleet() {
        let plan = TownSpec { side: 8, requests: 50, ..TownSpec::TOWN };
        let one = town(plan, &|| {}).unwrap();
        let two = town(plan, &|| {}).unwrap();
        assert_eq!((&one.requests, &one.stands), (&two.requests, &two.stands));
        assert_eq!(one.fleet(20, 3), two.fleet(20, 3));
        assert_ne!(one.fleet(20, 3), two.fleet(20, 4));
        assert!(one.requests.is_sorted_by_key(|it| it.at_ms) && one.requests.len() > 40);
    }

    #[test]
    fn the_parts_of_a_city_are_disjoint_and_all_of_it() {
        let town = town(TownSpec { side: 6, requests: 20, ..TownSpec::TOWN }, &|| {}).unwrap();
        let parts: usize = (0..3).map(|offset| town.every_nth(3, offset).0.len()).sum();
        assert_eq!(parts, town.requests.len());
        assert_eq!(town.every_nth(5, 1).0[0], town.requests[4]);
    }
}
