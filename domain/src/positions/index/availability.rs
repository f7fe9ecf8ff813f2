//! The availability of drivers: status, vehicle and seats, with the version of the record that
//! they come from. The driver's partition sends each change. Missing and outdated entries are
//! requested from it.

use super::{Bucket, Entry, NO_BUCKET, Supply};
use crate::geo::blur_position;
use proto::record::people::vehicle::{Capabilities, TYPES_MAX};
use proto::record::positions::cell::{Candidate, Sighting};
use proto::record::rides::driver::{DriverAvailability, DriverStatus, NextStop};
use proto::record::rides::itinerary::Itinerary;
use proto::record::{CityId, VehicleType};
use proto::{DriverId, MonoMs, Point, WallMs};

/// Time until a missing availability is requested again, in milliseconds. It is longer than a
/// request may take, and short compared with the time that a rider waits.
pub const RETRY_AFTER_MS: u64 = 1_000;

/// Maximum number of entries that one call of [`Supply::drivers_to_verify`] checks: 256 KB of
/// memory, a few microseconds.
pub const SCANNED_ENTRIES_MAX: usize = 4_096;

/// The result of storing an availability.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AvailabilityChange {
    /// The driver is not here, or a newer version is known.
    Ignored,
    /// The availability was stored or confirmed.
    Noted,
    /// The availability was stored, and the driver has become free. The caller should wake the
    /// board. The distance is 0.
    Freed(Candidate),
}

/// A [`DriverAvailability`] without the id, which the entry has.
#[derive(Debug, Clone, Copy)]
pub(super) struct IndexedAvailability {
    /// The version in 32 bits, which a driver does not use up in a century.
    pub(super) version: u32,
    /// [`Capabilities`] in 16 bits, so that a driver fits into one cache line.
    pub(super) capabilities: u16,
    pub(super) city: CityId,
    /// The place of the vehicle type in [`Supply::kinds`].
    pub(super) kind: u8,
    pub(super) status: DriverStatus,
    pub(super) seats: u8,
    pub(super) boxes: u8,
    pub(super) accepts_pct: u8,
    pub(super) rating_gap: u8,
    pub(super) has_missed_offer: bool,
}

impl IndexedAvailability {
    /// Returns the availability without the driver's times and stops. `kinds` is [`Supply::kinds`].
    pub(super) fn expand(self, driver: DriverId, kinds: &[VehicleType]) -> DriverAvailability {
        let Self { city, status, seats, boxes, accepts_pct, rating_gap, has_missed_offer, .. } =
            self;
        DriverAvailability {
            driver,
            status,
            city,
            kind: kinds[usize::from(self.kind)],
            capabilities: Capabilities(self.capabilities.into()),
            seats,
            boxes,
            version: self.version.into(),
            accepts_pct,
            rating_gap,
            idle_since: WallMs(0),
            has_missed_offer,
            next_stop: None,
            itinerary: None,
            advised_at: None,
        }
    }
}

/// Where a driver with a ride is going.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct IndexedStop {
    pub(super) next: NextStop,
    /// The blurred drop-off, if the driver may get a next ride there. It changes once in a ride,
    /// whereas each quote nearby needs it.
    pub(super) blurred_end: Option<Point>,
}

impl IndexedStop {
    pub(super) fn new(next: NextStop) -> Self {
        let counts = matches!(next, NextStop::Dropoff { counts: true, .. });
        Self { next, blurred_end: next.point().filter(|_| counts).map(blur_position) }
    }
}

impl Entry {
    /// Returns the driver as a candidate for the board, which fills in the distance.
    pub(super) fn as_freed(&self, known: IndexedAvailability, idle_since: WallMs) -> Candidate {
        let Self { driver, point, at, quality, .. } = *self;
        let IndexedAvailability { status, version, rating_gap, has_missed_offer, .. } = known;
        Candidate {
            driver,
            point,
            at,
            distance_m: 0,
            inaccuracy_m: quality.inaccuracy_m(),
            status,
            version: version.into(),
            spare: 0,
            rating_gap,
            idle_since,
            has_missed_offer,
            course: self.course(),
        }
    }
}

const _: () = assert!(Capabilities::NAMES.len() <= 16, "`Known` stores 16 of them");

/// Converts a time that is stored in seconds.
pub(super) fn at_second(seconds: u32) -> WallMs {
    WallMs(u64::from(seconds) * 1_000)
}

impl Supply {
    /// Stores an availability. The highest version wins, and the same version again confirms it.
    pub fn update_availability(
        &mut self,
        availability: &DriverAvailability,
        now: MonoMs,
    ) -> AvailabilityChange {
        self.store_availability(
            availability,
            now,
            now.plus_ms(self.availability_ttl_ms(availability.driver)),
        )
    }

    /// Returns how long a confirmed availability is valid: half of `verify_ms` to all of it,
    /// different for each driver. With equal times, drivers that arrived together would be
    /// requested together for ever.
    fn availability_ttl_ms(&self, driver: DriverId) -> u64 {
        self.verify_ms - ((self.verify_ms / 2 * u64::from(driver.slot().0)) >> u16::BITS)
    }

    /// Stores an availability from a replica that does not lead, so that a search finds the driver
    /// while their partition has no leader. It may be outdated. So a known version is ignored, and
    /// the availability is requested again soon.
    pub fn apply_stale(
        &mut self,
        availability: &DriverAvailability,
        now: MonoMs,
    ) -> AvailabilityChange {
        let known = self
            .slot_of
            .get(&availability.driver)
            .and_then(|slot| self.entries[*slot as usize].known);
        if known.is_some_and(|known| u64::from(known.version) >= availability.version) {
            return AvailabilityChange::Ignored;
        }
        self.store_availability(availability, now, now.plus_ms(RETRY_AFTER_MS))
    }

    /// Returns the place of a vehicle type in [`Self::kinds`], and adds a new one. `None` if there
    /// are more types than a cluster can have.
    fn kind_index(&mut self, kind: VehicleType) -> Option<u8> {
        if !self.kinds.contains(&kind) && self.kinds.len() < TYPES_MAX {
            self.kinds.push(kind);
        }
        u8::try_from(self.kinds.iter().position(|known| *known == kind)?).ok()
    }

    /// Returns the vehicle types in the order of [`Area::by_kind`](super::Area::by_kind).
    pub fn kinds(&self) -> &[VehicleType] {
        &self.kinds
    }

    fn store_availability(
        &mut self,
        availability: &DriverAvailability,
        now: MonoMs,
        request_at: MonoMs,
    ) -> AvailabilityChange {
        let DriverAvailability { driver, status, kind, capabilities, seats, version, .. } =
            *availability;
        let DriverAvailability {
            city,
            accepts_pct,
            rating_gap,
            idle_since,
            has_missed_offer,
            next_stop,
            boxes,
            ..
        } = *availability;
        let Some(slot) = self.slot_of.get(&driver).copied() else {
            self.silent.update(availability);
            return AvailabilityChange::Ignored;
        };
        let Some(place) = self.kind_index(kind) else { return AvailabilityChange::Ignored };
        let entry = &mut self.entries[slot as usize];
        let newer = entry.known.is_none_or(|known| version >= known.version.into());
        let Some(Bucket { area, .. }) = self.buckets.get(entry.bucket as usize) else {
            return AvailabilityChange::Ignored; // a tombstone
        };
        if !newer {
            return AvailabilityChange::Ignored;
        }
        let capabilities = u16::try_from(capabilities.0).unwrap_or(u16::MAX);
        let known = IndexedAvailability {
            version: u32::try_from(version).unwrap_or(u32::MAX),
            capabilities,
            city,
            kind: place,
            status,
            seats,
            boxes,
            accepts_pct,
            rating_gap,
            has_missed_offer,
        };
        let area = &mut self.areas[*area as usize];
        let before = entry.known.replace(known);
        if let Some(before) = before {
            area.remove_driver(before, entry.seen);
        }
        area.add_driver(known, entry.seen);
        if status != DriverStatus::Offline {
            self.went_off_duty.remove(&driver);
        } else if before.is_some_and(|before| before.status != DriverStatus::Offline) {
            self.went_off_duty.put(driver, (area.cell, kind), now);
        }
        self.request_at[slot as usize] = request_at;
        let seconds = |at: WallMs| u32::try_from(at.0 / 1_000).unwrap_or(u32::MAX);
        self.rests_since_s[slot as usize] = seconds(availability.rests_since());
        let idle_since_s = &mut self.idle_since_s[slot as usize];
        *idle_since_s = seconds(idle_since);
        match next_stop.filter(|_| status == DriverStatus::Accepted) {
            // Most calls only confirm what is known, and need not blur the stop again.
            Some(stop) if self.stops.get(&slot).is_some_and(|it| it.next == stop) => None,
            Some(stop) => self.stops.insert(slot, IndexedStop::new(stop)),
            None => self.stops.remove(&slot),
        };
        match &availability.itinerary {
            Some(itinerary) => self.itineraries.insert(slot, Itinerary::clone(itinerary)),
            None => self.itineraries.remove(&slot),
        };
        let was_free = before.is_some_and(|known| known.status == DriverStatus::Free);
        if was_free || status != DriverStatus::Free {
            return AvailabilityChange::Noted;
        }
        AvailabilityChange::Freed(entry.as_freed(known, at_second(*idle_since_s)))
    }

    /// Returns true if a driver is still free as they were when they became this candidate.
    pub fn is_still_free(&self, car: &Candidate) -> bool {
        let slot = self.slot_of.get(&car.driver);
        let known = slot.and_then(|slot| self.entries[*slot as usize].known);
        known.is_some_and(|known| u64::from(known.version) == car.version)
    }

    /// Makes the requests for some drivers due at once. Their partitions have a new leader, which
    /// does not know the drivers' cells.
    pub fn mark_for_refresh(&mut self, now: MonoMs, which: impl Fn(DriverId) -> bool) {
        for (entry, request_at) in self.entries.iter().zip(&mut self.request_at) {
            if entry.bucket != NO_BUCKET && which(entry.driver) {
                *request_at = now.min(*request_at);
            }
        }
    }

    /// Returns at most `max` drivers whose availability to request: it is missing, or was confirmed
    /// too long ago.
    ///
    /// The calls go round all drivers, so that each gets a turn. A returned driver is not returned
    /// again for [`RETRY_AFTER_MS`].
    pub fn drivers_to_verify(&mut self, now: MonoMs, max: usize) -> Vec<Sighting> {
        let mut drivers = Vec::new();
        for _ in 0..self.entries.len().min(SCANNED_ENTRIES_MAX) {
            if drivers.len() == max {
                break;
            }
            self.verify_cursor = if self.verify_cursor + 1 < self.entries.len() {
                self.verify_cursor + 1
            } else {
                0
            };
            let Entry { driver, point, at, quality, bucket, .. } = self.entries[self.verify_cursor];
            let request_at = &mut self.request_at[self.verify_cursor];
            if *request_at <= now && bucket != NO_BUCKET {
                *request_at = now.plus_ms(RETRY_AFTER_MS);
                drivers.push(Sighting { driver, point, at, quality });
            }
        }
        drivers
    }
}
