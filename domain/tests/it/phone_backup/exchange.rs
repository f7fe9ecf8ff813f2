//! The phone, and the leader that responds to it.

use super::Model;
use domain::phone_backup::{PhoneReport, RegionTrip, Step, decide, driver_copy, ride_copy};
use proto::record::command::{Command, Entity};
use proto::record::phone_backup::{Backup, BackupKey, BackupOrders, Version};
use proto::record::rides::trip::{Ended, Transition};
use proto::record::{Driver, Key};
use proto::{OfferId, TripId, codec};
use samples::{dee, release};
use std::collections::BTreeMap;

/// The most requests of one exchange.
const REQUESTS_MAX: usize = 6;

/// What the driver's phone stores.
#[derive(Default)]
pub(crate) struct Phone {
    values: BTreeMap<BackupKey, Vec<u8>>,
    /// The history of each key that the phone has ever had.
    named: BTreeMap<BackupKey, Vec<Transition>>,
}

impl Phone {
    /// Returns the keys of trips under way. A trip whose end is stored is not under way.
    pub(crate) fn keys(&self) -> Vec<BackupKey> {
        let has_ended = |trip: TripId| self.values.keys().any(|key| key.over && key.trip == trip);
        self.values.keys().filter(|key| !key.over && !has_ended(key.trip)).cloned().collect()
    }

    fn read(&self, key: &BackupKey) -> Backup {
        codec::decode(&self.values[key]).unwrap()
    }

    /// Stores a value, unless the key has one.
    pub(crate) fn set(&mut self, key: BackupKey, value: Vec<u8>) -> Result<(), String> {
        if let Backup::UnderWay { ride, .. } = codec::decode(&value).unwrap() {
            let history = ride.trip.transitions;
            let known = self.named.entry(key.clone()).or_insert_with(|| history.clone());
            if *known != history {
                return Err(format!("B4: {key} names two histories"));
            }
        }
        self.values.entry(key).or_insert(value);
        Ok(())
    }
}

impl Model {
    /// Lets the phone exchange with its region, until the response is empty or gets lost.
    pub(crate) fn exchange(&mut self) -> Result<(), String> {
        let mut sent = BTreeMap::new();
        for _ in 0..REQUESTS_MAX {
            let Some(orders) = self.respond(&sent)? else { return Ok(()) };
            if self.one_in(4) {
                return Ok(());
            }
            if orders == BackupOrders::default() {
                return self.check_exchange();
            }
            for (key, value) in orders.set {
                self.phone.set(key, value)?;
            }
            if self.one_in(10) {
                return Ok(()); // The phone stops before it deletes.
            }
            for key in orders.delete {
                self.phone.values.remove(&key);
            }
            let all = |trip: TripId| -> Vec<BackupKey> {
                self.phone.values.keys().filter(|key| key.trip == trip).cloned().collect()
            };
            sent = orders.get.into_iter().map(|trip| (trip, all(trip))).collect();
        }
        Err("the exchange does not end".into())
    }

    /// Returns the response to a phone that sends these values. `None` if the leader dies before.
    fn respond(
        &mut self,
        sent: &BTreeMap<TripId, Vec<BackupKey>>,
    ) -> Result<Option<BackupOrders>, String> {
        let keys = self.phone.keys();
        let mut trips: Vec<TripId> = self.bound().into_iter().map(|(_, trip)| trip).collect();
        for key in &keys {
            if !trips.contains(&key.trip) {
                trips.push(key.trip);
            }
        }
        let mut orders = BackupOrders::default();
        for trip in trips {
            let values = sent.get(&trip).map(Vec::as_slice);
            let phone = PhoneReport { keys: &keys, values };
            let mut step = decide(trip, phone, &self.known(trip), self.now);
            if let Step::Restore { from } = &step {
                if !self.restore(from)? {
                    return Ok(None);
                }
                let phone = PhoneReport { keys: &keys, values: Some(&[]) };
                step = decide(trip, phone, &self.known(trip), self.now);
            }
            match step {
                Step::Nothing => {}
                Step::Get => orders.get.push(trip),
                Step::Store { delete } | Step::Finish { delete } => {
                    orders.set.push(self.copy(trip));
                    orders.delete.extend(delete);
                }
                Step::Settle { from } => {
                    self.settle(&from)?;
                    if self.one_in(8) {
                        return Ok(None);
                    }
                }
                Step::GiveUp { delete } => {
                    orders.delete.extend(delete);
                    if let Some((offer, _)) = self.bound().filter(|(_, bound)| *bound == trip) {
                        let free = release(dee(), offer, None);
                        let _free = self.commit(self.uses, free)?;
                    }
                }
                Step::Restore { from } => return Err(format!("{from} is restored for ever")),
            }
        }
        Ok(Some(orders))
    }

    fn known(&self, trip: TripId) -> RegionTrip {
        self.regions[self.uses].known(trip)
    }

    /// Returns the trip that the driver is bound to, and its offer.
    fn bound(&self) -> Option<(OfferId, TripId)> {
        let driver: Driver = self.regions[self.uses].read(Key::Driver(dee()))?;
        driver.jobs.first().and_then(|job| Some((job.offer.id, job.trip()?)))
    }

    /// Returns what the phone stores of a trip.
    pub(crate) fn copy(&self, id: TripId) -> (BackupKey, Vec<u8>) {
        let region = &self.regions[self.uses];
        let trip = region.trip(id).unwrap();
        let key = BackupKey::of(&trip);
        let backup = if trip.state.is_over() {
            let earned = domain::rides::trip::earned_amounts(&trip);
            Backup::Over(Ended { trip: id, state: trip.state, earned, is_street: false })
        } else {
            let driver = driver_copy(region.read(Key::Driver(trip.driver)).unwrap());
            let rider = region.read(Key::Rider(trip.rider)).unwrap();
            let booking = region.read(Key::Booking(trip.booking)).unwrap();
            let ride = Box::new(ride_copy(rider, booking, trip));
            Backup::UnderWay { driver: Box::new(driver), ride }
        };
        (key, codec::encode(&backup))
    }

    /// Takes back a trip, or joins both versions. Returns false if the leader dies, or if the
    /// driver is busy.
    fn restore(&mut self, from: &BackupKey) -> Result<bool, String> {
        let Backup::UnderWay { driver, ride } = self.phone.read(from) else {
            return Err(format!("{from} has no ride"));
        };
        let trip = from.trip;
        let before = self.known(trip);
        if before == RegionTrip::Unknown {
            let offer = Box::new(ride.booking.offers[0].0.clone());
            let bound =
                self.commit(self.uses, Command::Readmit { driver, offer, trip, after: None })?;
            if bound.is_err() || self.one_in(6) {
                return Ok(false);
            }
        }
        let region = self.regions[self.uses].id;
        let over = match self.commit(self.uses, Command::Restore { copy: ride, region })? {
            Ok(Entity::Trip(trip)) => trip.state.is_over(),
            other => return Err(format!("{from} was refused: {other:?}")),
        };
        match before {
            RegionTrip::Unknown if over => self.counters.refused += 1,
            RegionTrip::Unknown => self.counters.restored += 1,
            RegionTrip::UnderWay(_) | RegionTrip::Over(_) => self.counters.joined += 1,
        }
        Ok(!self.one_in(8))
    }

    /// Ends a trip as another region has ended it.
    fn settle(&mut self, from: &BackupKey) -> Result<(), String> {
        let Backup::Over(ended) = self.phone.read(from) else {
            return Err(format!("{from} has no end"));
        };
        let (_, region) = from.version.last().unwrap();
        self.counters.settled += 1;
        let _ended = self.commit(self.uses, Command::Settle { ended, region })?;
        Ok(())
    }

    /// Checks the invariants about a phone whose exchange is complete.
    fn check_exchange(&self) -> Result<(), String> {
        let region = &self.regions[self.uses];
        for key in self.phone.keys() {
            let steps = |version: &Version| version.last().map(|(step, _)| step);
            let has = match region.known(key.trip) {
                RegionTrip::Unknown => false,
                RegionTrip::UnderWay(version) => steps(&version) >= steps(&key.version),
                RegionTrip::Over(_) => true,
            };
            if !has {
                return Err(format!("B1: the phone has {key}, and the region does not"));
            }
        }
        let mut ended = self.phone.values.keys().filter(|key| key.over);
        match ended.find(|key| matches!(region.known(key.trip), RegionTrip::UnderWay(_))) {
            Some(key) => Err(format!("B2: the phone has {key}, but the trip is under way")),
            None => Ok(()),
        }
    }
}
