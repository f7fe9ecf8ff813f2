//! Scripts for trips that phones bring back: the commands of `machine`, and those that need a copy
//! of a phone. The region has the number 2 for them.

use super::machine::{apply, say};
use super::names::{ended, shorten, trip};
use super::stored::Stored;
use crate::script::stored::apply_checked;
use domain::machine::{Machine, system};
use domain::notifications::{Draft, Records, Source, notifications, sources};
use domain::phone_backup::{driver_copy, ride_copy};
use proto::machine::{Applied, StateMachine};
use proto::record::command::Command;
use proto::record::events::event::Event;
use proto::record::phone_backup::{BackupKey, RideCopy};
use proto::record::rides::trip::Ended;
use proto::record::{Driver, Key, Offer, Trip, TripState};
use proto::{RegionId, WallMs, codec};
use std::collections::BTreeMap;

#[derive(Default)]
struct Stage {
    machine: Machine,
    stored: Stored,
    offers: BTreeMap<String, Offer>,
    copies: BTreeMap<String, (Driver, RideCopy)>,
    /// The events of the last command.
    events: Vec<Event>,
}

pub(crate) fn interpret(lines: &[&str]) -> Vec<Vec<String>> {
    let mut stage = Stage::default();
    let step = |line: &&str| match stage.apply(line) {
        Ok(applied) => {
            stage.stored.follow(&mut stage.machine, &applied).unwrap();
            let events = applied.events.iter().map(|event| codec::decode(event).unwrap());
            stage.events = events.collect();
            say(&applied)
        }
        Err(shown) => shown,
    };
    let outputs = lines.iter().map(step).collect();
    stage.stored.restart(&stage.machine);
    outputs
}

impl Stage {
    /// Applies the command of a line. The error is the response to a query, which is no command.
    fn apply(&mut self, line: &str) -> Result<Applied, Vec<String>> {
        let words: Vec<&str> = line.split_whitespace().collect();
        let at = WallMs(words[0].strip_suffix("ms").unwrap().parse().unwrap());
        let region = RegionId::new(2).unwrap();
        let command = match &words[1..] {
            // All disks of the region are lost, and it is bootstrapped again.
            ["lose"] => {
                self.machine = Machine::default();
                self.stored = Stored::default();
                return Err(Vec::new());
            }
            // The phone stores a trip under a name of the script.
            ["copy", name, copy] => return Err(vec![self.copy(name, copy)]),
            // Who gets a notification after the last command.
            ["told"] => return Err(self.told()),
            ["readmit", copy] => {
                let (driver, ride) = self.copies[*copy].clone();
                let offer = Box::new(ride.booking.offers[0].0.clone());
                Command::Readmit {
                    driver: Box::new(driver),
                    offer,
                    trip: ride.trip.id,
                    after: ride.trip.after,
                }
            }
            ["restore", copy] => self.restore(copy, region),
            ["settle", name, how] => {
                let state = match *how {
                    "completed" => TripState::Completed,
                    _ => TripState::Cancelled,
                };
                Command::Settle { ended: Ended { state, ..ended(name) }, region }
            }
            _ => return apply(&mut self.machine, &mut self.offers, line),
        };
        let applied = apply_checked(&mut self.machine, at, &system(command));
        self.machine.check_invariants();
        Ok(applied)
    }

    fn restore(&self, copy: &str, region: RegionId) -> Command {
        Command::Restore { copy: Box::new(self.copies[copy].1.clone()), region }
    }

    /// Stores a copy of a trip. Returns its key.
    fn copy(&mut self, name: &str, copy: &str) -> String {
        let trip: Trip = self.read(Key::Trip(trip(name)));
        let key = BackupKey::of(&trip);
        let driver = driver_copy(self.read(Key::Driver(trip.driver)));
        let rider = self.read(Key::Rider(trip.rider));
        let booking = self.read(Key::Booking(trip.booking));
        self.copies.insert(copy.into(), (driver, ride_copy(rider, booking, trip)));
        shorten(key.to_string())
    }

    fn read<T: serde::de::DeserializeOwned>(&self, key: Key) -> T {
        codec::decode(&self.machine.read(&key.to_bytes()).unwrap()).unwrap()
    }

    fn told(&self) -> Vec<String> {
        let brief = |Draft { to, medium, message, .. }: Draft| {
            shorten(format!("{medium:?} to {to}: {}", message.name()))
        };
        let told = sources(&self.events).into_iter().flat_map(|(n, source)| {
            let records = match source {
                Source::Nothing | Source::Payment(_) => Records::Nothing,
                Source::Booking(id) => Records::Booking(Box::new(self.read(Key::Booking(id)))),
                Source::Trip(id) => Records::Trip(Box::new(self.read(Key::Trip(id)))),
            };
            notifications(&self.events[n], &records, domain::policy::country::Country::UNKNOWN)
        });
        told.map(brief).collect()
    }
}
