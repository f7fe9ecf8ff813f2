//! A town in which thousands of trips are under way at once. Each rider stands beside a car, so all
//! of them find one without much work for the nodes.

use sim_harness::city::City;
use sim_harness::city::clock::CityMs;
use sim_harness::city::synthetic::{self, TownSpec};
use sim_harness::rounding::saturating_round;

/// How many riders book in each second of wall time.
const BOOKINGS_PER_S: f64 = 80.0;
/// The least time that riders wait for a driver, in milliseconds of city time. A busy machine needs
/// it.
pub(in crate::demo) const RIDER_PATIENCE_MIN_MS: u64 = 1_200_000;

/// Creates a town for this many trips. Some more riders book, who search while the region is lost.
pub(in crate::demo) fn city(seed: u64, trips: usize, speed: f64) -> City {
    let window_s = trips as f64 / BOOKINGS_PER_S * speed;
    let mut city = synthetic::town(TownSpec {
        seed,
        fleet: trips + trips / 10,
        bookings: trips + trips / 20,
        window: CityMs(saturating_round(window_s * 1_000.0)),
    });
    for (request, car) in city.requests.iter_mut().zip(&city.fleet) {
        request.pickup = *car;
    }
    city
}
