//! Random places on streets, drawn from a seed.

use crate::geometry::metres;
use crate::network::EDGE_UNITS;
use crate::roads::Roads;
use proto::Point;
use rand::rngs::ChaCha8Rng;
use rand::{RngExt, SeedableRng};

/// Maximum number of places that are drawn to find one nearby. This is enough if one street in a
/// thousand is near.
const NEAR_TRIES: u32 = 10_000;

/// Draws places on streets. All edges where a car can stop are equally likely.
#[derive(Debug)]
pub struct Places<'a> {
    roads: &'a Roads,
    rng: ChaCha8Rng,
}

impl<'a> Places<'a> {
    /// Creates a generator. The same seed gives the same places.
    pub fn new(roads: &'a Roads, seed: u64) -> Self {
        Self { roads, rng: ChaCha8Rng::seed_from_u64(seed) }
    }

    /// Returns a random place.
    pub fn draw(&mut self) -> Point {
        let network = self.roads.network();
        let mut edges = (0..NEAR_TRIES).map(|_| self.rng.random_range(0..network.edge_count()));
        let edge = edges.find(|edge| network.may_stop(network.street_of(*edge).0)).unwrap_or(0);
        let at = self.rng.random_range(0..=EDGE_UNITS);
        network.edge_polyline(edge, at, at)[0]
    }

    /// Returns a random place within `within_m` metres of `center`. `None` if hardly any streets
    /// are that near.
    pub fn near(&mut self, center: Point, within_m: f64) -> Option<Point> {
        (0..NEAR_TRIES).map(|_| self.draw()).find(|place| metres(center, *place) <= within_m)
    }
}
