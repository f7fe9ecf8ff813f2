//! One region: a machine that plays all partitions, its archive, and the invariants of its records.

use domain::machine::{Machine, system};
use domain::phone_backup::RegionTrip;
use domain::seeded_bugs::SeededBugs;
use proto::machine::{Level, StateMachine};
use proto::record::command::{Command, Entity, Outcome};
use proto::record::phone_backup::Version;
use proto::record::{Key, Trip};
use proto::{RegionId, TripId, WallMs, codec};
use serde::de::DeserializeOwned;
use std::collections::BTreeMap;

/// The most commands that can arrive again.
const LATE_MAX: usize = 20;

pub(crate) struct Region {
    pub(crate) id: RegionId,
    pub(crate) is_up: bool,
    /// Commands of exchanges that can arrive again.
    pub(crate) late: Vec<Command>,
    machine: Machine,
    archive: BTreeMap<TripId, Trip>,
    /// All trips that the region has ever had, as they were last.
    seen: BTreeMap<TripId, Trip>,
}

impl Region {
    pub(crate) fn new(id: RegionId, seeded_bugs: SeededBugs) -> Self {
        Self {
            id,
            is_up: true,
            late: Vec::new(),
            machine: Machine::with_seeded_bugs(seeded_bugs),
            archive: BTreeMap::new(),
            seen: BTreeMap::new(),
        }
    }

    /// Applies a command. The error names an invariant that it violates.
    pub(crate) fn commit(&mut self, at: WallMs, command: Command) -> Result<Outcome, String> {
        if matches!(
            command,
            Command::Readmit { .. } | Command::Restore { .. } | Command::Settle { .. }
        ) {
            self.late.push(command.clone());
            self.late.drain(..self.late.len().saturating_sub(LATE_MAX));
        }
        let applied = self.machine.apply(at, Level::KNOWN, &system(command));
        for (key, value) in applied.archived {
            if let Ok(Key::Trip(id)) = Key::from_bytes(&key) {
                let again = self.archive.insert(id, codec::decode(&value).unwrap());
                assert!(again.is_none(), "{id} moves to the archive twice");
            }
        }
        let outcome: Outcome = codec::decode(&applied.outcome).unwrap();
        if let Ok(Entity::Trip(trip)) = &outcome
            && self.trip(trip.id).is_none_or(|stored| stored.transitions != trip.transitions)
        {
            return Err(format!("B0: the response has another {} than the records", trip.id));
        }
        let changed = applied.changed.iter().map(|key| Key::from_bytes(key).unwrap());
        let changed: Vec<Key> = changed.filter(|key| matches!(key, Key::Trip(_))).collect();
        for key in &changed {
            if let Key::Trip(id) = key
                && let Some(trip) = self.trip(*id)
            {
                self.note(trip)?;
            }
        }
        if !changed.is_empty() {
            self.check()?;
        }
        self.machine.check_invariants();
        Ok(outcome)
    }

    fn note(&mut self, trip: Trip) -> Result<(), String> {
        let id = trip.id;
        let steps = trip.transitions.len();
        match self.seen.insert(id, trip) {
            Some(before) if before.transitions.len() > steps => {
                Err(format!("B0: {id} had {} steps, and now {steps}", before.transitions.len()))
            }
            Some(before) if before.state.is_over() && before.transitions.len() < steps => {
                Err(format!("B0: {id} had ended, and goes on"))
            }
            Some(_) | None => Ok(()),
        }
    }

    fn check(&self) -> Result<(), String> {
        let mut drivers = BTreeMap::new();
        let mut bookings = BTreeMap::new();
        for trip in self.trips().filter(|trip| !trip.state.is_over()) {
            if let Some(other) = drivers.insert(trip.driver, trip.id) {
                return Err(format!("B3: {} has {other} and {}", trip.driver, trip.id));
            }
            if let Some(other) = bookings.insert(trip.booking, trip.id) {
                return Err(format!("B3: {} has {other} and {}", trip.booking, trip.id));
            }
        }
        Ok(())
    }

    /// Returns all trips that the region has ever had.
    pub(crate) fn trips(&self) -> impl Iterator<Item = &Trip> {
        self.seen.values()
    }

    /// Returns a trip from the state or the archive.
    pub(crate) fn trip(&self, id: TripId) -> Option<Trip> {
        self.read(Key::Trip(id)).or_else(|| self.archive.get(&id).cloned())
    }

    pub(crate) fn known(&self, id: TripId) -> RegionTrip {
        match self.trip(id) {
            None => RegionTrip::Unknown,
            Some(trip) if trip.state.is_over() => RegionTrip::Over(Version::of(&trip)),
            Some(trip) => RegionTrip::UnderWay(Version::of(&trip)),
        }
    }

    pub(crate) fn read<T: DeserializeOwned>(&self, key: Key) -> Option<T> {
        let bytes = self.machine.read(&key.to_bytes())?;
        Some(codec::decode(&bytes).unwrap())
    }
}
