//! A restored backup has everything that was acknowledged before it began. Its partitions fit
//! together: none has the effect of a change that another one lacks. Within each, drivers' jobs fit
//! and the books balance.

use super::Violation;
use domain::machine::Machine;
use ledger::{Ledger, Reach, Replicated};
use proto::codec;
use proto::machine::StateMachine;
use proto::record::rides::trip::PastTrip;
use proto::record::{Booking, Driver, Key, Trip, TripState};
use sim_harness::history::{Observation, Operation, Step};
use std::collections::BTreeMap;

pub const NAME: &str = "restored backup";

/// All values and records of a cluster.
struct Records(BTreeMap<Key, Vec<u8>>);

impl Records {
    fn get<T: serde::de::DeserializeOwned>(&self, key: Key) -> Option<T> {
        self.0.get(&key).map(|value| codec::decode(value).expect("a record of this build"))
    }

    /// Returns true if the acknowledged change of an observation is here.
    #[expect(clippy::wildcard_enum_match_arm, reason = "these stand for all changes")]
    fn has(&self, operation: &Operation) -> bool {
        let state = |trip| self.get::<Trip>(Key::Trip(trip)).map(|trip| trip.state);
        match *operation {
            Operation::DriverAcked { driver } => self.0.contains_key(&Key::Driver(driver)),
            Operation::BookingAcked { booking, .. } => self.0.contains_key(&Key::Booking(booking)),
            Operation::AcceptAcked { trip, .. } => state(trip).is_some(),
            Operation::StepAcked { trip, step: Step::End, .. } => {
                state(trip) == Some(TripState::Completed)
            }
            _ => true,
        }
    }

    /// Returns true if the changes in other partitions that led to a record are here.
    #[expect(clippy::wildcard_enum_match_arm, reason = "other records have no such causes")]
    fn has_causes(&self, key: Key) -> bool {
        match key {
            // The driver was credited, so the trip has ended.
            Key::DriverTrip(..) => self.get::<PastTrip>(key).is_some_and(|past| {
                self.get::<Trip>(Key::Trip(past.trip)).is_some_and(|trip| trip.state.is_over())
            }),
            // The driver has accepted, and is not free for another trip.
            Key::Trip(_) => self.get::<Trip>(key).is_some_and(|trip| {
                let driver = self.get::<Driver>(Key::Driver(trip.driver));
                let jobs = driver.into_iter().flat_map(|driver| driver.jobs);
                trip.state.is_over() || jobs.into_iter().any(|job| job.offer.id == trip.offer)
            }),
            Key::Driver(_) => {
                self.get::<Driver>(key).into_iter().flat_map(|it| it.jobs).all(|job| {
                    let booking = self.get::<Booking>(Key::Booking(job.offer.booking));
                    let is_offered = booking
                        .is_some_and(|it| it.offers.iter().any(|it| it.0.id == job.offer.id));
                    job.trip()
                        .is_none_or(|trip| is_offered && self.0.contains_key(&Key::Trip(trip)))
                })
            }
            _ => true,
        }
    }
}

/// Checks a ledger that leads all partitions of a backup. `before` is what clients had observed
/// when the backup was requested.
///
/// # Panics
/// If an invariant within a partition is violated.
pub async fn check(ledger: &Replicated, before: &[Observation]) -> Vec<Violation> {
    let mut records = Records(BTreeMap::new());
    for group in ledger.partitions().groups() {
        let mut machine = Machine::default();
        for (key, value) in ledger.live(group).await.expect("it leads").starting_at(Vec::new()) {
            machine.restore(key, value).expect("a value of this build");
        }
        machine.check_invariants();
        let all = match ledger.page(group, Vec::new(), None, usize::MAX, Reach::ALL).await {
            Ok(all) => all,
            Err(why) => {
                return vec![Violation::new(NAME, format!("{group} cannot be read: {why}"))];
            }
        };
        records.0.extend(
            all.into_iter().map(|(key, value)| (Key::from_bytes(&key).expect("a key"), value)),
        );
    }
    let lost = before.iter().filter(|seen| !records.has(&seen.operation));
    let lost = lost.map(|seen| format!("lacks {:?}", seen.operation));
    let uncaused = records.0.keys().filter(|key| !records.has_causes(**key));
    let uncaused =
        uncaused.map(|key| format!("has {key:?}, but not what led to it in another partition"));
    lost.chain(uncaused).map(|what| Violation::new(NAME, what)).collect()
}
