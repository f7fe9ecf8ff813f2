//! Counts of drivers by r7 cell and vehicle type, and the load of each r8 cell. Every change
//! updates the counts, so that reading them needs no scan of the drivers.

use super::{IndexedAvailability, Supply, index};
use h3o::{CellIndex, Resolution};
use proto::record::VehicleType;
use proto::record::people::vehicle::TYPES_MAX;
use proto::record::rides::booking::Requirements;
use proto::record::rides::driver::DriverStatus;
use proto::{MonoMs, Scope};
use std::borrow::Cow;

/// The cost of a search that checks a cell's drivers, in pings.
pub const SEARCH_LOAD: u64 = 16;

/// Counts of the drivers of one vehicle type on duty in an area. Drivers of unknown availability
/// are not counted.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct AreaCounts {
    pub drivers: u32,
    /// Number of drivers with a pending offer or a booking.
    pub busy: u32,
    /// Sum of the drivers' acceptance rates, each 0 to 100.
    pub accepts_pct: u64,
    /// Sum of the times of the drivers' last pings, in milliseconds of this node's clock.
    pub seen_ms: u64,
}

/// The counts of one r7 cell.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Area {
    /// The r7 cell.
    pub cell: CellIndex,
    /// Counts by vehicle type, in the order of [`Supply::kinds`].
    pub by_kind: [AreaCounts; TYPES_MAX],
}

impl AreaCounts {
    /// Returns the average time since the last ping, in milliseconds. 0 if there is no driver.
    pub fn silent_ms(&self, now: MonoMs) -> u64 {
        let heard = self.seen_ms.checked_div(self.drivers.into());
        heard.map_or(0, |heard| now.since(MonoMs(heard)))
    }
}

impl Area {
    /// Counts a driver that was added, or whose availability became known.
    pub(super) fn add_driver(&mut self, known: IndexedAvailability, seen: MonoMs) {
        let Some(counts) = self.counts(known) else { return };
        counts.drivers += 1;
        counts.busy += u32::from(known.status != DriverStatus::Free);
        counts.accepts_pct += u64::from(known.accepts_pct);
        counts.seen_ms += seen.0;
    }

    /// Removes a driver from the counts. The values must equal those of [`Self::add_driver`],
    /// except for `seen`.
    pub(super) fn remove_driver(&mut self, known: IndexedAvailability, seen: MonoMs) {
        let Some(counts) = self.counts(known) else { return };
        counts.drivers -= 1;
        counts.busy -= u32::from(known.status != DriverStatus::Free);
        counts.accepts_pct -= u64::from(known.accepts_pct);
        counts.seen_ms -= seen.0;
    }

    /// Updates the counts after a ping.
    pub(super) fn record_ping(&mut self, known: IndexedAvailability, before: MonoMs, now: MonoMs) {
        if let Some(counts) = self.counts(known) {
            counts.seen_ms = counts.seen_ms + now.0 - before.0;
        }
    }

    /// Returns how many free and busy drivers have a vehicle type that `requirements` accept.
    /// `kinds` is [`Supply::kinds`].
    pub(super) fn free_and_busy(
        &self,
        kinds: &[VehicleType],
        requirements: Option<&Requirements>,
    ) -> (u32, u32) {
        let (mut free, mut busy) = (0, 0);
        for (kind, counts) in kinds.iter().zip(&self.by_kind) {
            if requirements.is_none_or(|it| it.kind == *kind || it.also.contains(*kind)) {
                free += counts.drivers - counts.busy;
                busy += counts.busy;
            }
        }
        (free, busy)
    }

    /// Returns the counts that include this driver. `None` if the driver is off duty.
    fn counts(&mut self, known: IndexedAvailability) -> Option<&mut AreaCounts> {
        let on_duty = known.status != DriverStatus::Offline;
        on_duty.then(|| &mut self.by_kind[usize::from(known.kind)])
    }
}

/// Returns the index of the area of an r8 cell, and adds the area if it is new. A ring key has at
/// most 7 areas.
pub(super) fn of(areas: &mut Vec<Area>, cell: CellIndex) -> u32 {
    let parent = cell.parent(Resolution::Seven).unwrap_or(cell);
    let known = areas.iter().position(|area| area.cell == parent);
    index(known.unwrap_or_else(|| {
        areas.push(Area { cell: parent, by_kind: Default::default() });
        areas.len() - 1
    }))
}

impl Supply {
    /// Returns the counts by r7 cell.
    pub fn areas(&self) -> &[Area] {
        &self.areas
    }

    /// Returns the counts of one scope. For a tenant this scans the drivers, so that a ping costs
    /// the same with any number of tenants.
    pub fn areas_of(&self, scope: Scope) -> Cow<'_, [Area]> {
        if scope == Scope::All {
            return Cow::Borrowed(self.areas());
        }
        let empty = |area: &Area| Area { cell: area.cell, by_kind: Default::default() };
        let mut areas: Vec<Area> = self.areas.iter().map(empty).collect();
        for bucket in &self.buckets {
            for entry in bucket.slots.iter().map(|slot| &self.entries[*slot as usize]) {
                if let Some(known) = entry.known.filter(|_| scope.owns(entry.driver.slot())) {
                    areas[bucket.area as usize].add_driver(known, entry.seen);
                }
            }
        }
        Cow::Owned(areas)
    }

    /// Returns the r7 cell and the vehicle type of each driver of a scope who went off duty in the
    /// last five minutes and has not come back here.
    pub fn left(
        &self,
        scope: Scope,
        now: MonoMs,
    ) -> impl Iterator<Item = (CellIndex, VehicleType)> {
        let own = self.went_off_duty.iter(now).filter(move |(driver, _)| scope.owns(driver.slot()));
        own.map(|(_, left)| *left)
    }

    /// Returns the load of each r8 cell since the last call. A ping counts 1, and a search that
    /// checks the cell counts [`SEARCH_LOAD`].
    pub fn take_load(&mut self) -> Vec<(CellIndex, u64)> {
        let busy = self.buckets.iter_mut().filter(|bucket| bucket.load > 0);
        busy.map(|bucket| (bucket.cell, std::mem::take(&mut bucket.load))).collect()
    }
}
