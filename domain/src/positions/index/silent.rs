//! Phones that fall silent, and phones that return.
//!
//! A driver's page sends no positions while the navigation app hides it. The sweep then removes the
//! driver, although they will come free. So such a *silent car* is kept apart from the index. Only
//! [`Hits::busy`](super::Hits::busy) has it, so riders wait for it, and staff see where it was
//! last.
//!
//! Searches skip a free driver who is silent. Waiting bookings must hear of that driver's next
//! ping, because their own searches are up to 20 s apart.

use super::availability::at_second;
use super::{Entry, Supply};
use crate::geo::distance_m;
use proto::record::positions::cell::Candidate;
use proto::record::rides::driver::{DriverAvailability, DriverStatus, NextStop};
use proto::rpc::LastPosition;
use proto::{DriverId, MonoMs};
use std::collections::BTreeMap;

/// A driver has *returned* after this long without a ping, in milliseconds. It is the default of
/// `fresh_ms`.
const SILENCE_MS: u64 = 10_000;
/// The time that a car in city traffic needs for a metre of straight line, in milliseconds.
const DRIVE_MS_PER_M: u64 = 220;
/// How long a silent car is kept after it should have reached its stop, in milliseconds.
const OVERDUE_MAX_MS: u64 = 10 * 60 * 1_000;
/// The most silent cars of one ring key. A search needs only a few of them.
const SILENT_CARS_MAX: usize = 256;

#[derive(Debug)]
struct SilentCar {
    entry: Entry,
    stop: NextStop,
}

impl SilentCar {
    fn expires_at(&self) -> MonoMs {
        let way_m = self.stop.point().map_or(0, |stop| distance_m(self.entry.point, stop));
        self.entry.seen.plus_ms(u64::from(way_m) * DRIVE_MS_PER_M + OVERDUE_MAX_MS)
    }
}

#[derive(Debug, Default)]
pub(super) struct SilentCars(BTreeMap<DriverId, SilentCar>);

impl SilentCars {
    pub(super) fn insert(&mut self, entry: Entry, stop: NextStop) {
        if self.0.len() < SILENT_CARS_MAX {
            self.0.insert(entry.driver, SilentCar { entry, stop });
        }
    }

    pub(super) fn remove(&mut self, driver: DriverId) {
        self.0.remove(&driver);
    }

    /// Follows the driver's steps, which reach the cluster also when their phone has no position.
    pub(super) fn update(&mut self, availability: &DriverAvailability) {
        let DriverAvailability { driver, status, next_stop, version, .. } = *availability;
        let Some(car) = self.0.get_mut(&driver) else { return };
        if car.entry.known.is_some_and(|known| u64::from(known.version) > version) {
            return;
        }
        match next_stop.filter(|_| status == DriverStatus::Accepted) {
            Some(stop) => car.stop = stop,
            None => self.remove(driver),
        }
    }

    pub(super) fn expire(&mut self, now: MonoMs) {
        self.0.retain(|_, car| now < car.expires_at());
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = (&Entry, &NextStop)> {
        self.0.values().map(|car| (&car.entry, &car.stop))
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

impl Supply {
    /// Returns where the silent cars were last.
    pub fn silent_positions(&self) -> impl Iterator<Item = LastPosition> {
        self.silent.iter().map(|(entry, _)| entry.last_position())
    }

    /// Must be called with each ping, before the time of receipt changes.
    pub(super) fn note_return(&mut self, slot: u32, now: MonoMs) {
        if !self.entries[slot as usize].is_fresh(now, SILENCE_MS) {
            self.returned.insert(slot);
        }
    }

    /// Returns the free drivers who have returned since the last call. The caller should wake the
    /// board for each of them.
    pub fn take_returned(&mut self) -> Vec<(Candidate, DriverAvailability)> {
        let returned = std::mem::take(&mut self.returned).into_iter().filter_map(|slot| {
            let entry = &self.entries[slot as usize];
            let known = entry.known.filter(|known| known.status == DriverStatus::Free)?;
            let idle_since = at_second(self.idle_since_s[slot as usize]);
            Some((entry.as_freed(known, idle_since), known.expand(entry.driver, &self.kinds)))
        });
        returned.collect()
    }
}
