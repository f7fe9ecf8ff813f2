//! Computes a lower bound on driving and lateness together, for policies that serve every rider. It
//! shows how much any policy can still improve.
//!
//! A car that picks up a rider comes from its stand or from an earlier rider's destination. Each of
//! these places sends a car on once. A car that comes from a destination cannot arrive before the
//! earlier rider has requested, boarded, ridden and alighted. So the bound is the cheapest
//! assignment of a place to each rider that uses each place once. It costs no more than any way in
//! which cars could really drive. It has all requests from the beginning, and allows cars to drive
//! in circles.

use crate::city::Request;
use crate::fleet::DWELL_MS;
use pathfinding::kuhn_munkres::kuhn_munkres_min;
use pathfinding::matrix::Matrix as Grid;
use roads::Matrix;

/// Maximum number of riders. The table takes 8 bytes for each pair of a rider and a place, 160 MB at most.
pub const RIDERS_MAX: usize = 3_000;
/// Maximum number of cars. See [`RIDERS_MAX`].
pub const CARS_MAX: usize = 3_700;
/// Weight of each minute of a late pickup. It counts twice, since the rider also arrives late.
pub const LATE_PICKUP_WEIGHT: u64 = 2;

/// Returns the driving, and twice the lateness of pickups, that cannot be avoided, in minutes.
/// `None` if there are no requests, or more riders or cars than the table holds.
pub fn lower_bound_minutes(
    roads: &Matrix,
    requests: &[Request],
    stands: &[u32],
    soft_ms: u64,
) -> Option<f64> {
    if requests.is_empty() || requests.len() > RIDERS_MAX || stands.len() > CARS_MAX {
        return None;
    }
    let ride_ms = |request: &Request| u64::from(roads.ms(request.from, request.to));
    let over = |request: &Request| request.at_ms + 2 * DWELL_MS + ride_ms(request);
    let places: Vec<(u64, u32)> = stands
        .iter()
        .map(|stand| (0, *stand))
        .chain(requests.iter().map(|request| (over(request), request.to)))
        .collect();
    let cost_ms = |rider: &Request, (ready_ms, place): (u64, u32)| {
        let drive_ms = u64::from(roads.ms(place, rider.from));
        let late_ms = (ready_ms + drive_ms).saturating_sub(rider.at_ms + soft_ms);
        i64::try_from(drive_ms + LATE_PICKUP_WEIGHT * late_ms).unwrap_or(i64::MAX)
    };
    let costs = requests.iter().flat_map(|rider| places.iter().map(|place| cost_ms(rider, *place)));
    let weights = Grid::from_vec(requests.len(), places.len(), costs.collect()).ok()?;
    let (least_ms, _) = kuhn_munkres_min(&weights);
    let ridden_ms: u64 = requests.iter().map(ride_ms).sum();
    Some((least_ms as f64 + ridden_ms as f64) / 60_000.0)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::baselines::{self, Baseline, Rule};
    use crate::city::{TownSpec, town};
    use crate::fleet::Fleet;
    use crate::frozen_clock::FrozenClock;
    use crate::random_draws::{Draws, Realism};
    use crate::score::Score;

    const UNLIMITED_PATIENCE_MS: u64 = 36_000_000;

    #[test]
    fn nobody_who_serves_all_is_below_the_bound_and_a_lone_ride_meets_it() {
        let town = town(TownSpec { side: 8, requests: 60, ..TownSpec::TOWN }, &|| {}).unwrap();
        let soft_ms = 60_000;
        for (riders, cars) in [(1, 1), (60, 5), (60, 20), (60, 60)] {
            let stands = town.fleet(cars, 3);
            let requests = &town.requests[..riders];
            let least_min = lower_bound_minutes(&town.network, requests, &stands, soft_ms).unwrap();
            for rule in [Rule::Fifo, Rule::Batch(10_000), Rule::Batch(60_000)] {
                let mut fleet = Fleet::new(&town.network, requests, &stands);
                let policy = Baseline { rule, cap_ms: UNLIMITED_PATIENCE_MS };
                let draws = Draws { seed: 1, realism: Realism::NONE };
                baselines::run(&mut fleet, policy, UNLIMITED_PATIENCE_MS, draws, &FrozenClock);
                let score = Score::of(&fleet, UNLIMITED_PATIENCE_MS, Some(soft_ms), Vec::new());
                assert!((score.share - 1.0).abs() < 1e-9, "all are served");
                let over_min = score.cost_min - least_min;
                assert!(over_min >= -1e-6, "{rule:?}: {over_min} minutes below the bound");
                assert!(riders > 1 || over_min < 1e-6, "{rule:?}: one ride costs the bound");
            }
        }
    }
}
