//! Samples of the driving times of finished trips, from which each city learns its travel times.

use crate::env::Env;
use crate::store::Store;
use domain::matching::travel_times::driving_ms;
use domain::pricing::measure::started_at;
use parking_lot::Mutex;
use proto::record::matching::travel_times::{Sample, TravelTimesId};
use proto::record::{Booking, Key, Trip};
use proto::{DriverId, WallMs};
use std::collections::{BTreeMap, BTreeSet};

/// A node takes one trip of a driver in this time, in milliseconds. So a driver who makes up many
/// short trips has no more weight than others.
const WINDOW_MS: u64 = 3_600_000;
/// The most samples of a city in a round. They take 6 KB, and fill the memory of an hour's factor.
const SAMPLES_PER_CITY_MAX: usize = 256;

/// The samples that this node has not sent yet. They are lost if it stops.
#[derive(Default)]
pub(crate) struct Samples(Mutex<Unsent>);

#[derive(Default)]
struct Unsent {
    samples: BTreeMap<TravelTimesId, Vec<Sample>>,
    /// The current window, and the drivers who have added a sample in it.
    window: u64,
    drivers: BTreeSet<DriverId>,
}

impl Unsent {
    fn add(&mut self, now: WallMs, id: TravelTimesId, driver: DriverId, sample: Sample) {
        if self.window != now.0 / WINDOW_MS {
            self.window = now.0 / WINDOW_MS;
            self.drivers.clear();
        }
        let samples = self.samples.entry(id).or_default();
        if samples.len() < SAMPLES_PER_CITY_MAX && self.drivers.insert(driver) {
            samples.push(sample);
        }
    }
}

impl Samples {
    pub(crate) fn take(&self) -> BTreeMap<TravelTimesId, Vec<Sample>> {
        std::mem::take(&mut self.0.lock().samples)
    }

    /// Compares a trip that has ended with its plain estimate. This node leads its partition.
    pub(crate) fn add_trip(&self, store: &Store, trip: &Trip) {
        let Some((took_ms, began)) = driving_ms(trip).zip(started_at(trip)) else { return };
        let Some(booking) = store.read_local::<Booking>(Key::Booking(trip.booking)) else { return };
        let Env { eta, policy, clock, .. } = &*store.env;
        let Some(to) = trip.destination_point() else { return };
        let (city, from) = (booking.requirements.city, trip.pickup.point);
        let policy = policy.load();
        let (basis, plain) = (eta.plain.basis(&policy), eta.plain.drive(&policy, from, to));
        if plain.is_guess && eta.plain.is_by_road(&policy) {
            return; // the ride has left the map
        }
        let sample = basis.sample(eta.hour_of_week(city, began), [from, to], plain.ms, took_ms);
        self.0.lock().add(clock.wall(), eta.id(city), trip.driver, sample);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::record::CityId;

    #[test]
    fn a_driver_counts_once_an_hour() {
        let id = TravelTimesId { city: CityId(1), by_road: false };
        let sample = Sample { hour: 0, cells: [1, 2], ratio: 6_000 };
        let mut unsent = Unsent::default();
        let mut add = |minute: u64, driver| {
            unsent.add(WallMs(minute * 60_000), id, DriverId::from_raw(driver), sample);
            unsent.samples[&id].len()
        };
        assert_eq!([add(60, 1), add(63, 1), add(63, 2), add(119, 1), add(120, 1)], [1, 1, 2, 2, 3]);
    }
}
