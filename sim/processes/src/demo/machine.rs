//! Chooses the size and the speed of a demo's city, by how much this build does on this machine. On
//! a slow machine, a city that is too large or too fast shows an overloaded cluster instead of
//! rides.

use proto::codec;
use proto::units::{Clock, WallMs};
use sim_harness::city::clock::CityMs;
use sim_harness::city::synthetic::TownSpec;
use sim_harness::rounding::saturating_u32;
use std::num::NonZero;
use std::ops::RangeInclusive;
use std::thread;

/// City seconds in a wall second.
const SPEEDS: RangeInclusive<f64> = 4.0..=40.0;
/// The highest speed of a town that is sized for the machine, and how long its riders book. That is
/// 30 s of wall time, which the two faults need one after the other.
const SIZED_SPEED_MAX: f64 = 20.0;
const SIZED_WINDOW: CityMs = CityMs(600_000);
/// The bookings of this town.
const BOOKINGS: RangeInclusive<f64> = 50.0..=400.0;
/// Its cars for 100 bookings. A ride keeps a car for half of the window, so about 50 are busy.
const CARS_PER_100_BOOKINGS: usize = 80;
/// How long the measurement takes.
const MEASURE_MS: u64 = 400;
/// Pings in one message of the measurement.
const PINGS: u64 = 64;
/// The capacity for each unit of speed, if flags or files set the size of the city.
const MESSAGES_PER_SPEED: f64 = 1_000.0;
/// The capacity for one booking a second. It leaves CPU for a node that catches up, and for a
/// browser.
const MESSAGES_PER_BOOKING: f64 = 4_500.0;

/// Messages that all cores together write and read in a second. Two cores at 2 GHz manage 11,000
/// without optimisation, and 62,000 with a little.
#[derive(Debug, Clone, Copy)]
pub(super) struct Capacity(pub(super) f64);

impl Capacity {
    pub(super) fn measure(clock: &dyn Clock) -> Self {
        let cores = thread::available_parallelism().map_or(1, NonZero::get);
        let messages: u64 = thread::scope(|scope| {
            let all: Vec<_> = (0..cores).map(|_| scope.spawn(|| messages(clock))).collect();
            all.into_iter().map(|one| one.join().unwrap_or(0)).sum()
        });
        Self(messages as f64 * 1_000.0 / MEASURE_MS as f64)
    }

    /// Returns the speed for a city whose size is given.
    pub(super) fn speed(self) -> f64 {
        (self.0 / MESSAGES_PER_SPEED).round().clamp(*SPEEDS.start(), *SPEEDS.end())
    }

    /// Returns the town that this machine serves, and its speed. A lower speed makes the run
    /// longer, so the town shrinks first.
    pub(super) fn size_town(self, seed: u64) -> (TownSpec, f64) {
        let at_speed_1 = self.0 / MESSAGES_PER_BOOKING * SIZED_WINDOW.0 as f64 / 1_000.0;
        let bookings = (at_speed_1 / SIZED_SPEED_MAX).clamp(*BOOKINGS.start(), *BOOKINGS.end());
        let speed = (at_speed_1 / bookings).round().clamp(*SPEEDS.start(), SIZED_SPEED_MAX);
        // In tens, so that a machine tends to get the same town in each run.
        let bookings = saturating_u32((bookings / 10.0).round()) as usize * 10;
        let fleet = bookings * CARS_PER_100_BOOKINGS / 100;
        (TownSpec { seed, fleet, bookings, window: SIZED_WINDOW }, speed)
    }
}

/// Writes and reads messages for a while, and returns their number.
fn messages(clock: &dyn Clock) -> u64 {
    // As large as a position of a driver.
    let mut pings: Vec<(u64, WallMs, [i32; 2], [u16; 3])> =
        (0..PINGS).map(|driver| (driver, WallMs(driver), [0, 0], [10, 800, 5])).collect();
    let began = clock.mono();
    let mut done = 0;
    while clock.mono().since(began) < MEASURE_MS {
        match codec::decode(&codec::encode(&pings)) {
            Ok(read) => pings = read,
            Err(_) => break,
        }
        done += 1;
    }
    done
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::demo::baltimore;
    use sim_harness::clients::context::Habits;

    #[test]
    fn a_slower_machine_gets_a_smaller_town_and_only_then_a_lower_speed() {
        for (messages, bookings, speed) in [
            (1e9, 400, 20.0),
            (30_000.0, 200, 20.0),
            (11_000.0, 70, 20.0),
            (7_500.0, 50, 20.0),
            (3_750.0, 50, 10.0),
            (0.0, 50, 4.0),
        ] {
            let (plan, chosen) = Capacity(messages).size_town(1);
            assert_eq!((plan.bookings, chosen), (bookings, speed), "{messages}");
        }
    }

    /// A model without nodes: each rider gets the car within reach that can come first.
    #[test]
    fn each_rider_of_the_sized_town_soon_has_a_free_car_within_reach() {
        let boarding_ms = Habits::usual(1.0).boarding_ms;
        for (seed, messages) in [(1, 0.0), (2, 11_000.0), (3, 1e9)] {
            let city = baltimore::city(
                Capacity(messages).size_town(seed).0,
                baltimore::build_roads().unwrap(),
            );
            let eta_ms = |from, to| city.roads.roads().unwrap().eta_ms(from, to).unwrap();
            let mut cars: Vec<_> = city.fleet.iter().map(|at| (*at, 0)).collect();
            for ride in &city.requests {
                let (leaves_ms, way_ms, car) = cars
                    .iter_mut()
                    .map(|car| (ride.at.0.max(car.1), eta_ms(car.0, ride.pickup), car))
                    .filter(|(_, way_ms, _)| *way_ms <= 300_000)
                    .min_by_key(|(leaves_ms, way_ms, _)| (*leaves_ms, *way_ms))
                    .unwrap_or_else(|| panic!("seed {seed}: no car for {ride:?}"));
                assert!(leaves_ms - ride.at.0 <= 300_000, "seed {seed}: {ride:?}");
                let ride_ms = 2 * boarding_ms + eta_ms(ride.pickup, ride.dropoff);
                *car = (ride.dropoff, leaves_ms + way_ms + ride_ms);
            }
        }
    }
}
