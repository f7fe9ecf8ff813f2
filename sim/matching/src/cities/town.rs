//! A city that is ready for runs: its streets, a pool of rides and stands, and the numbers of
//! riders and cars that each seed draws from it.

use super::layout::Layout;
use super::set::{CitySpec, DemandProfile};
use crate::city::{City, Request, SkippedRows};
use crate::compare::Draw;
use crate::fleet::DWELL_MS;
use crate::random_draws::{Draws, Realism};
use rand::rngs::ChaCha8Rng;
use rand::{RngExt, SeedableRng};
use roads::{Matrix, MatrixError, UNREACHABLE};

/// Size of the pools, as a multiple of what one seed draws. So two seeds share few riders.
const POOL_FACTOR: usize = 4;
/// Number of rides from which the mean time of a ride is estimated.
const SAMPLE_SIZE: usize = 1_000;

/// A city with more rides and stands than one run has.
#[derive(Debug)]
pub struct Town {
    pub city: City,
    /// Number of riders of a run.
    pub riders: usize,
    /// Number of cars of a run.
    pub cars: usize,
}

impl Town {
    /// Builds a city of the set. Calls `step` once for each junction.
    pub fn invent(spec: &CitySpec, step: &(dyn Fn() + Sync)) -> Result<Self, MatrixError> {
        let CitySpec { shape, hours, size_m: (width_m, height_m), cars, load_pct, .. } = *spec;
        // The number of cars differs between the cities, so each has its own streets.
        let mut rng = ChaCha8Rng::seed_from_u64(cars as u64);
        let layout = Layout::new(shape, width_m, height_m);
        let network = Matrix::new(&layout.map(&mut rng), step)?;
        let ride = |rng: &mut ChaCha8Rng| request(&layout, hours, rng);
        let sample: Vec<Request> = (0..SAMPLE_SIZE).map(|_| ride(&mut rng)).collect();
        // A run has as many riders as keep the cars busy for their share of the busiest slot.
        let slots = hours.slots();
        let busiest = slots.iter().map(|(weight, _)| *weight).max().unwrap_or(1);
        let all: u64 = slots.iter().map(|(weight, _)| weight).sum();
        let slot_ms = hours.minutes() * 60_000 / slots.len() as u64;
        let in_busiest = cars as u64 * slot_ms * load_pct / 100 / mean_ms(&network, &sample);
        let riders = usize::try_from(in_busiest * all / busiest).unwrap_or_default();
        let requests = (0..riders * POOL_FACTOR).map(|_| ride(&mut rng)).collect();
        let stands = (0..cars * POOL_FACTOR).map(|_| layout.random_junction(&mut rng)).collect();
        let name = format!("{}, {}", shape.as_str(), hours.as_str());
        Ok(Self::new(name, network, requests, stands, riders, cars))
    }

    /// Creates a city from pools. Rides without a way are left out.
    pub fn new(
        name: String,
        network: Matrix,
        mut requests: Vec<Request>,
        stands: Vec<u32>,
        riders: usize,
        cars: usize,
    ) -> Self {
        requests.retain(|it| it.from != it.to && network.ms(it.from, it.to) < UNREACHABLE);
        let city = City { name, requests, stands, network, left_out: SkippedRows::default() };
        Self { city, riders, cars }
    }

    /// Returns the riders and cars of a seed.
    pub fn draw(&self, seed: u64) -> Draw {
        let mut rng = ChaCha8Rng::seed_from_u64(seed);
        rng.set_stream(2); // the first one draws the fleet
        let pool = &self.city.requests;
        let drawn = rand::seq::index::sample(&mut rng, pool.len(), self.riders.min(pool.len()));
        let mut requests: Vec<Request> = drawn.into_iter().map(|ride| pool[ride]).collect();
        requests.sort_by_key(|request| (request.at_ms, request.from, request.to));
        let stands = self.city.fleet(self.cars, seed);
        Draw { requests, stands, draws: Draws { seed, realism: Realism::NONE } }
    }
}

/// Returns the mean time that a rider spends in a car, in milliseconds, with getting in and out.
pub fn mean_ms(network: &Matrix, rides: &[Request]) -> u64 {
    let ms = rides.iter().map(|ride| network.ms(ride.from, ride.to)).filter(|ms| *ms < UNREACHABLE);
    let sum_ms: u64 = ms.map(u64::from).sum();
    2 * DWELL_MS + sum_ms / rides.len().max(1) as u64
}

/// Draws a ride and its time.
fn request(layout: &Layout, hours: DemandProfile, rng: &mut ChaCha8Rng) -> Request {
    let slots = hours.slots();
    let slot_ms = hours.minutes() * 60_000 / slots.len() as u64;
    let all: u64 = slots.iter().map(|(weight, _)| weight).sum();
    let mut left = rng.random_range(0..all);
    let mut from_ms = 0;
    let mut inward_pct = 0;
    for (weight, inward) in slots {
        inward_pct = *inward;
        if left < *weight {
            break;
        }
        left -= weight;
        from_ms += slot_ms;
    }
    let at_ms = from_ms + rng.random_range(0..slot_ms);
    let (from, to) = layout.ride(inward_pct, rng);
    Request::new(at_ms, from, to)
}
