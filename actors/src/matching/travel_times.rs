//! Brings finished trips to the travel times of their city, and those to every node. Each node sends
//! its samples at every fifth minute, and reads all tables ten seconds later.

use crate::{Runtime, RuntimeDeps};
use domain::matching::travel_times::{driving_ms, sample};
use domain::pricing::fare::started_at;
use parking_lot::Mutex;
use proto::record::command::Command;
use proto::record::matching::travel_times::{Sample, TravelTimesId};
use proto::record::{Booking, Key, Trip};
use proto::rpc::{GetTravelTimes, Submit};
use proto::{DriverId, Scope, WallMs};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tracing::debug;

/// Interval between checks of the clock. A failed read is repeated after it.
const LOOK_EVERY: Duration = Duration::from_secs(1);
/// The time from one exchange to the next, in milliseconds.
const ROUND_MS: u64 = 300_000;
/// How long after the samples the tables are read, in milliseconds.
const READ_AFTER_MS: u64 = 10_000;
/// A node takes one trip of a driver in this time, in milliseconds. So a driver who makes up many short
/// trips has no more weight than others.
const TURN_MS: u64 = 3_600_000;
/// The most samples of a city in a round. They take 6 KB, and fill the memory of an hour's factor.
const SAMPLES_MAX: usize = 256;

/// The samples that this node has not sent yet. They are lost if it stops.
#[derive(Default)]
pub(crate) struct Samples(Mutex<Unsent>);

#[derive(Default)]
struct Unsent {
    samples: BTreeMap<TravelTimesId, Vec<Sample>>,
    /// The current turn, and the drivers who have had it. Each of them has added a sample.
    turn: u64,
    drivers: BTreeSet<DriverId>,
}

impl Unsent {
    fn add(&mut self, now: WallMs, id: TravelTimesId, driver: DriverId, sample: Sample) {
        if self.turn != now.0 / TURN_MS {
            self.turn = now.0 / TURN_MS;
            self.drivers.clear();
        }
        let samples = self.samples.entry(id).or_default();
        if samples.len() < SAMPLES_MAX && self.drivers.insert(driver) {
            samples.push(sample);
        }
    }
}

impl Runtime {
    /// Compares a trip that has ended with its plain estimate. This node leads its partition.
    pub(crate) fn learn_from(&self, trip: &Trip) {
        let Some((took_ms, began)) = driving_ms(trip).zip(started_at(trip)) else { return };
        let Some(booking) = self.applied::<Booking>(Key::Booking(trip.booking)) else { return };
        let RuntimeDeps { eta, policy, clock, .. } = self.deps();
        let (city, from, to) = (booking.need.city, trip.pickup.point, trip.destination.point);
        let plain_ms = eta.plain.drive(&policy.load(), from, to).ms;
        let sample = sample(eta.hour(city, began), [from, to], plain_ms, took_ms);
        self.0.samples.0.lock().add(clock.wall(), eta.id(city), trip.driver, sample);
    }

    /// Sends samples and reads tables, until the runtime stops.
    pub(crate) async fn exchange_travel_times(self) {
        let RuntimeDeps { eta, policy, clock, router, .. } = self.deps();
        let mut sent_in = clock.wall().0 / ROUND_MS;
        let mut read_in: BTreeMap<TravelTimesId, u64> = BTreeMap::new();
        loop {
            let now = clock.wall();
            if sent_in != now.0 / ROUND_MS {
                sent_in = now.0 / ROUND_MS;
                self.send_samples().await;
            }
            let round = now.0.saturating_sub(READ_AFTER_MS) / ROUND_MS;
            let cities = policy.load().cities().ids(Scope::All);
            for id in cities.into_iter().map(|city| eta.id(city)) {
                if read_in.get(&id) != Some(&round)
                    && let Ok(table) =
                        router.request(GetTravelTimes { id }, self.background()).await
                {
                    eta.set(id, table);
                    read_in.insert(id, round);
                }
            }
            tokio::time::sleep(LOOK_EVERY).await;
        }
    }

    /// Sends each city its samples. A failure is not repeated, because other trips tell the same.
    async fn send_samples(&self) {
        let unsent = std::mem::take(&mut self.0.samples.0.lock().samples);
        for (id, samples) in unsent.into_iter().filter(|(_, samples)| !samples.is_empty()) {
            let command = Box::new(Command::LearnTravelTimes { id, samples });
            let request = Submit { command, idempotency: None };
            if let Err(refusal) = self.deps().router.request(request, self.background()).await {
                debug!(city = id.city.0, %refusal, "failed to store samples of travel times");
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::record::CityId;

    #[test]
    fn a_driver_counts_once_an_hour() {
        let id = TravelTimesId { city: CityId(1), by_road: false };
        let sample = Sample { hour: 0, cells: [1, 2], ratio_bp: 60_000 };
        let mut unsent = Unsent::default();
        let mut add = |minute: u64, driver| {
            unsent.add(WallMs(minute * 60_000), id, DriverId::from_raw(driver), sample);
            unsent.samples[&id].len()
        };
        assert_eq!([add(60, 1), add(63, 1), add(63, 2), add(119, 1), add(120, 1)], [1, 1, 2, 2, 3]);
    }
}
