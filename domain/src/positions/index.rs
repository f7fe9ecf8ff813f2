//! The supply of one ring key: drivers by r8 cell.
//!
//! A ping costs one lookup by driver and, nearly always, one multiplication that shows that the
//! driver is still in the same cell. Then only the position and the time of receipt change. H3 is
//! called when the point is not certainly inside a cell known here ([`CellShape`]), for about one
//! ping in thirty. Among positions that arrive within [`REORDER_WINDOW_MS`], the one with the newest phone
//! time wins.
//!
//! A driver is in exactly one bucket. A driver that has moved to another ring key, or is not
//! registered, stays as a *ghost* until the sweep. A search never returns a ghost. It keeps the
//! phone time, so that a late ping from before the move does not add the driver a second time.
//!
//! Freshness depends on the time of receipt on this node's monotonic clock. A phone's clock only
//! orders that phone's own positions, and only for a few seconds, because it may be corrected at
//! any time. A position that is not newer does not move the driver, but it proves that the driver
//! is there: a parked phone repeats its last position.
//!
//! A search returns a driver only if their availability is known. That is what
//! the driver's partition reports: see `availability.rs`. The search is in `search.rs`, that
//! for shared rides in `sharing.rs`, and the counts per r7 cell are in `areas.rs`.
//!
//! # Memory
//! An entry takes 64 bytes and 4 beside it. The sweep's heap takes 16, the bucket 4, and the map by
//! driver 19 to 37. That is some 115 bytes a driver, and up to 210 just after the vectors have
//! doubled. A test checks the sum. An accepted ride adds 20 to 39 bytes.
//!
//! # Not done
//! * Speed and heading are dropped, so the future position of a car is not known.
//! * There are no counts per capability. A search for a rare one checks each driver of the cells in
//!   reach.

use super::recent::Recent;
use crate::geo::{CellShape, cell_of};
use h3o::CellIndex;
use proto::record::VehicleType;
use proto::record::positions::cell::Ping;
use proto::record::rides::driver::{DriverStatus, NextStop};
use proto::record::rides::itinerary::Itinerary;
use proto::{DriverId, MonoMs, Point, WallMs};
use rustc_hash::FxHashMap;
use std::cmp::Reverse;
use std::collections::binary_heap::PeekMut;
use std::collections::{BTreeMap, BinaryHeap};

mod areas;
mod availability;
mod batch;
mod check;
mod quality;
mod search;
mod sharing;
mod view;

pub use areas::{Area, AreaCounts, SEARCH_LOAD};
pub use availability::{AvailabilityChange, RETRY_AFTER_MS, SCANNED_ENTRIES_MAX};
pub use search::{ENDING_RIDES_MAX, Hits, Query};
pub use sharing::{SHAREABLE_CARS_MAX, best_first};

use availability::IndexedAvailability;
use quality::Quality;

/// Maximum number of drivers and ghosts in one ring key. It allows 3,600 for each of the 36 square
/// kilometres of an r6 cell, more than its streets hold. At 190 bytes each they take 25 MB, which
/// also bounds the memory that invented ids can take.
pub const DRIVERS_MAX: usize = 131_072;

/// The bucket number of a ghost.
const NO_BUCKET: u16 = u16::MAX;

/// A phone's times order its positions if they arrive within this time, in milliseconds. If an
/// older time arrives later than that, the phone's clock was changed.
pub const REORDER_WINDOW_MS: u64 = 3_000;

/// The position of a tracker app stays fresh for at least this long, in milliseconds. The app sends one every
/// 5 s, and a locked phone may delay several.
pub const TRACKER_FRESH_MS: u64 = 30_000;

/// The result of a ping.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PingOutcome {
    /// The ping is the driver's newest position.
    Applied {
        /// The driver is new here or changed cells, so the index was written.
        moved: bool,
        /// The driver's availability is unknown, and the caller should request it from the driver's
        /// partition now. Until it arrives, no search returns the driver. This is true at most once
        /// every [`RETRY_AFTER_MS`]. [`Supply::drivers_to_verify`] repeats the request.
        request: bool,
    },
    /// The ping is not newer than the known position, which stays.
    Stale {
        /// The driver is here, and their time of receipt was refreshed.
        heard: bool,
    },
    /// There is no room for another driver. Nothing changed.
    Full,
}

/// Counters since the start.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Counts {
    /// Pings that became a driver's newest position here.
    pub applied: u64,
    /// Pings that were not newer than the known position.
    pub stale: u64,
    /// Pings refused because the index was full.
    pub full: u64,
    /// Pings whose cell H3 had to compute.
    pub located: u64,
    /// Writes to a bucket: a driver was added, removed or changed cells.
    pub bucket_writes: u64,
    /// Drivers removed by the sweep.
    pub expired: u64,
    /// Number of searches.
    pub searches: u64,
    /// Cells whose drivers a search checked.
    pub cells_touched: u64,
}

/// The last known position of a driver.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Fix {
    pub point: Point,
    /// The phone's time of the measurement.
    pub at: WallMs,
    /// The time of the driver's last ping, on this node's clock.
    pub seen: MonoMs,
    /// Accuracy in metres, in steps of 8 up to 120. 0 if the phone does not report it.
    pub accuracy_m: u16,
}

/// Aligned to a cache line of the processor, so that one cache miss loads all of it.
#[derive(Debug, Clone, Copy)]
#[repr(align(64))]
struct Entry {
    driver: DriverId,
    point: Point,
    at: WallMs,
    seen: MonoMs,
    /// The earliest time of the next request for the driver's availability.
    request_at: MonoMs,
    known: Option<IndexedAvailability>,
    quality: Quality,
    /// Index in `buckets`, or [`NO_BUCKET`].
    bucket: u16,
    /// Index in the bucket's `slots`.
    place: u32,
}

#[derive(Debug)]
struct Bucket {
    cell: CellIndex,
    shape: CellShape,
    slots: Vec<u32>,
    /// Index in `areas` of the r7 parent.
    area: u32,
    /// Applied pings and weighted searches of this cell since [`Supply::take_load`].
    load: u64,
}

/// The drivers of one ring key. See the module's text.
#[derive(Debug)]
pub struct Supply {
    /// How long an availability is valid before it is requested again, in milliseconds.
    verify_ms: u64,
    /// The hash needs no secret. Ids are hashes themselves, and a client that invents ids fills one
    /// ring key at most. No code iterates over the map.
    slot_of: FxHashMap<DriverId, u32>,
    entries: Vec<Entry>,
    /// Start of each driver's waiting time, in seconds since 1970. It is outside the entries, which
    /// fill their cache line, because few searches read it.
    idle_since_s: Vec<u32>,
    /// When the driver became idle, or the time of the driver's last advice if that is later.
    rests_since_s: Vec<u32>,
    /// Unused slots of `entries`.
    vacant: Vec<u32>,
    /// Bucket by cell. Empty buckets stay, because a ring key has at most 49 cells.
    bucket_of: BTreeMap<CellIndex, u16>,
    buckets: Vec<Bucket>,
    areas: Vec<Area>,
    /// One item for each slot in use: the slot, and a time of receipt that may be outdated.
    by_seen: BinaryHeap<Reverse<(MonoMs, u32)>>,
    /// Where drivers with a ride are going, by slot. It is outside the entries, which fill their
    /// cache line. No code iterates over the map.
    stops: FxHashMap<u32, NextStop>,
    /// The itineraries of cars that have room for a further booking, by slot. No code iterates over the
    /// map.
    itineraries: FxHashMap<u32, Itinerary>,
    /// The r7 cell and the vehicle type of drivers who went off duty.
    left: Recent<DriverId, (CellIndex, VehicleType)>,
    /// The vehicle types that were seen here, the built-in ones first. A driver's entry has the place of theirs.
    kinds: Vec<VehicleType>,
    /// The slot that [`Supply::drivers_to_verify`] checks next.
    verify_cursor: usize,
    /// Number of drivers, without ghosts.
    len: usize,
    counts: Counts,
}

impl Supply {
    /// Returns an empty supply, in which an availability is valid for at most `verify_ms`.
    pub fn new(verify_ms: u64) -> Self {
        Self {
            verify_ms,
            slot_of: FxHashMap::default(),
            entries: Vec::new(),
            idle_since_s: Vec::new(),
            rests_since_s: Vec::new(),
            vacant: Vec::new(),
            bucket_of: BTreeMap::new(),
            buckets: Vec::new(),
            areas: Vec::new(),
            by_seen: BinaryHeap::new(),
            stops: FxHashMap::default(),
            itineraries: FxHashMap::default(),
            left: Recent::default(),
            kinds: VehicleType::BUILT_IN.to_vec(),
            verify_cursor: 0,
            len: 0,
            counts: Counts::default(),
        }
    }

    /// Applies a ping from a cell of this ring key, received at `now`.
    pub fn ping(&mut self, ping: &Ping, now: MonoMs) -> PingOutcome {
        self.apply_ping_to_slot(self.slot_of.get(&ping.driver).copied(), ping, now)
    }

    /// Applies the ping of a driver whose slot has been looked up. `None` if the driver has none.
    fn apply_ping_to_slot(&mut self, slot: Option<u32>, ping: &Ping, now: MonoMs) -> PingOutcome {
        match self.try_update_in_place(slot, ping, now) {
            Some(outcome) => outcome,
            None => {
                let cell = self.cell_containing(ping.point);
                self.move_to_cell(slot, ping, cell, now)
            }
        }
    }

    /// Returns the cell of a point. H3 computes it only if no known cell certainly contains the
    /// point.
    fn cell_containing(&mut self, point: Point) -> CellIndex {
        let known = self.buckets.iter().find(|bucket| bucket.shape.certainly_contains(point));
        if let Some(bucket) = known {
            return bucket.cell;
        }
        self.counts.located += 1;
        cell_of(point)
    }

    /// Removes a driver that is not registered, or that another ring key has seen at the later
    /// phone time `at`. Returns false if the driver is not here, or has a newer position here. Only
    /// a ping that is not older adds the driver again.
    pub fn forget(&mut self, driver: DriverId, at: Option<WallMs>) -> bool {
        let Some(slot) = self.slot_of.get(&driver).copied() else { return false };
        let entry = &mut self.entries[slot as usize];
        if at.is_some_and(|at| at < entry.at) {
            return false;
        }
        entry.at = entry.at.max(at.unwrap_or_default());
        self.make_ghost(slot)
    }

    /// Removes drivers without a ping for more than `older_than_ms`, the longest silent first, and
    /// returns them. Checks at most `max` entries, and none if none is due. A free driver counts as
    /// one who went off duty, because an app may end without a message.
    pub fn expire(&mut self, now: MonoMs, older_than_ms: u64, max: usize) -> Vec<DriverId> {
        self.left.expire(now);
        let mut gone = Vec::new();
        for _ in 0..max {
            let Some(mut oldest) = self.by_seen.peek_mut() else { break };
            let Reverse((seen_once, slot)) = *oldest;
            if now.since(seen_once) <= older_than_ms {
                break;
            }
            let Entry { driver, seen, known, bucket, .. } = self.entries[slot as usize];
            if seen > seen_once {
                *oldest = Reverse((seen, slot)); // a newer ping came: back into the heap
                continue;
            }
            PeekMut::pop(oldest);
            if self.make_ghost(slot) {
                self.counts.expired += 1;
                gone.push(driver);
                if let Some(known) = known.filter(|known| known.status == DriverStatus::Free) {
                    let area = self.buckets[bucket as usize].area;
                    let cell = self.areas[area as usize].cell;
                    self.left.put(driver, (cell, self.kinds[usize::from(known.kind)]), now);
                }
            }
            self.slot_of.remove(&driver);
            self.vacant.push(slot);
        }
        gone
    }

    /// Returns the last known position of a driver. `None` if the driver is not here.
    pub fn fix(&self, driver: DriverId) -> Option<Fix> {
        let entry = &self.entries[*self.slot_of.get(&driver)? as usize];
        let Entry { point, at, seen, quality, .. } = *entry;
        let accuracy_m = quality.accuracy_m();
        (entry.bucket != NO_BUCKET).then_some(Fix { point, at, seen, accuracy_m })
    }

    /// Returns true if a driver is here, with a position that a search with this `fresh_ms` would use.
    pub fn is_fresh(&self, driver: DriverId, now: MonoMs, fresh_ms: u64) -> bool {
        let entry = self.slot_of.get(&driver).map(|slot| &self.entries[*slot as usize]);
        entry.is_some_and(|entry| entry.bucket != NO_BUCKET && entry.is_fresh(now, fresh_ms))
    }

    /// Returns the newest positions of drivers with a ping within `fresh_ms`, as pings for another
    /// owner.
    pub fn positions(&self, now: MonoMs, fresh_ms: u64) -> Vec<Ping> {
        let here = self.buckets.iter().flat_map(|bucket| &bucket.slots);
        let fresh = here
            .map(|slot| &self.entries[*slot as usize])
            .filter(|entry| entry.is_fresh(now, fresh_ms));
        let ping = |entry: &Entry| {
            let Entry { driver, point, at, quality, .. } = *entry;
            let accuracy_m = quality.accuracy_m();
            let from_tracker = quality.is_from_tracker();
            Ping { driver, point, heading_deg: 0, speed_cms: 0, accuracy_m, at, from_tracker }
        };
        fresh.map(ping).collect()
    }

    /// Returns the number of drivers.
    pub fn len(&self) -> usize {
        self.len
    }

    /// Returns true if there is no driver.
    pub fn is_empty(&self) -> bool {
        self.len == 0
    }

    /// Returns the counters since the start.
    pub fn counts(&self) -> Counts {
        self.counts
    }

    /// Applies a ping that needs no cell lookup: a stale one, or one certainly inside the driver's
    /// cell. Otherwise returns `None`.
    fn try_update_in_place(
        &mut self,
        slot: Option<u32>,
        ping: &Ping,
        now: MonoMs,
    ) -> Option<PingOutcome> {
        let slot = slot?;
        let entry = &self.entries[slot as usize];
        let here = entry.bucket != NO_BUCKET;
        // A ghost's cell may be merged into this ring key before the driver's next ping. Then the
        // old owner returns the driver with the same ping that made the ghost.
        let stale = match here {
            false => ping.at < entry.at,
            true => ping.at <= entry.at && entry.position_age_ms(now) < REORDER_WINDOW_MS,
        };
        if stale {
            self.counts.stale += 1;
            if here {
                self.refresh_last_seen(slot, now);
            }
            return Some(PingOutcome::Stale { heard: here });
        }
        let bucket = self.buckets.get(entry.bucket as usize)?; // a ghost has none
        bucket.shape.certainly_contains(ping.point).then(|| self.update_in_place(slot, ping, now))
    }

    /// Refreshes the time of receipt of a driver, and keeps the position.
    fn refresh_last_seen(&mut self, slot: u32, now: MonoMs) {
        let entry = &mut self.entries[slot as usize];
        let now = now.max(entry.seen); // callers read the clock before the lock
        let bucket = &mut self.buckets[entry.bucket as usize];
        if let Some(known) = entry.known {
            self.areas[bucket.area as usize].record_ping(known, entry.seen, now);
        }
        entry.quality = entry.quality.with_age(entry.position_age_ms(now));
        entry.seen = now;
        bucket.load += 1;
    }

    /// Applies a newer ping of a driver that stays in the same bucket.
    fn update_in_place(&mut self, slot: u32, ping: &Ping, now: MonoMs) -> PingOutcome {
        self.refresh_last_seen(slot, now);
        let entry = &mut self.entries[slot as usize];
        (entry.point, entry.at, entry.quality) = (ping.point, ping.at, Quality::of(ping));
        let now = entry.seen;
        self.counts.applied += 1;
        PingOutcome::Applied { moved: false, request: entry.should_request(now) }
    }

    /// Moves the driver of a ping that is not stale into the bucket of `cell`.
    fn move_to_cell(
        &mut self,
        slot: Option<u32>,
        ping: &Ping,
        cell: CellIndex,
        now: MonoMs,
    ) -> PingOutcome {
        let Some(slot) = slot.or_else(|| self.allocate_slot(ping, now)) else {
            self.counts.full += 1;
            return PingOutcome::Full;
        };
        let bucket = self.bucket(cell);
        let old_bucket = self.entries[slot as usize].bucket;
        if old_bucket == bucket {
            return self.update_in_place(slot, ping, now);
        }
        self.leave_bucket(slot);
        let entry = &mut self.entries[slot as usize];
        let now = now.max(entry.seen);
        (entry.point, entry.at, entry.seen) = (ping.point, ping.at, now);
        entry.quality = Quality::of(ping);
        if old_bucket == NO_BUCKET {
            entry.request_at = now; // the driver's partition needs the new cell at once
            self.len += 1;
        }
        self.enter_bucket(slot, bucket);
        self.buckets[bucket as usize].load += 1;
        self.counts.applied += 1;
        let request = self.entries[slot as usize].should_request(now);
        PingOutcome::Applied { moved: true, request }
    }

    /// Returns a slot for a new driver, as a ghost. `None` if there is no room.
    fn allocate_slot(&mut self, ping: &Ping, now: MonoMs) -> Option<u32> {
        let Ping { driver, point, at, .. } = *ping;
        let bucket = NO_BUCKET;
        let place = 0;
        let known = None;
        let quality = Quality::of(ping);
        let entry =
            Entry { driver, point, at, seen: now, request_at: now, known, quality, bucket, place };
        let slot = if let Some(slot) = self.vacant.pop() {
            self.entries[slot as usize] = entry;
            slot
        } else if self.entries.len() < DRIVERS_MAX {
            self.entries.push(entry);
            self.idle_since_s.push(0);
            self.rests_since_s.push(0);
            index(self.entries.len() - 1)
        } else {
            return None;
        };
        self.slot_of.insert(driver, slot);
        self.by_seen.push(Reverse((now, slot)));
        Some(slot)
    }

    /// Turns the driver in `slot` into a ghost. Returns false if it was one.
    fn make_ghost(&mut self, slot: u32) -> bool {
        if self.entries[slot as usize].bucket == NO_BUCKET {
            return false;
        }
        self.leave_bucket(slot);
        self.stops.remove(&slot);
        self.itineraries.remove(&slot);
        self.entries[slot as usize].known = None; // it would be outdated at the driver's return
        self.len -= 1;
        true
    }

    fn bucket(&mut self, cell: CellIndex) -> u16 {
        *self.bucket_of.entry(cell).or_insert_with(|| {
            let area = areas::of(&mut self.areas, cell);
            let shape = CellShape::of(cell);
            let slots = Vec::new();
            self.buckets.push(Bucket { cell, shape, slots, area, load: 0 });
            u16::try_from(self.buckets.len() - 1).expect("a ring key has few cells")
        })
    }

    fn enter_bucket(&mut self, slot: u32, bucket: u16) {
        let Bucket { slots, area, .. } = &mut self.buckets[bucket as usize];
        slots.push(slot);
        let entry = &mut self.entries[slot as usize];
        (entry.bucket, entry.place) = (bucket, index(slots.len() - 1));
        if let Some(known) = entry.known {
            self.areas[*area as usize].add_driver(known, entry.seen);
        }
        self.counts.bucket_writes += 1;
    }

    fn leave_bucket(&mut self, slot: u32) {
        let Entry { bucket, place, known, seen, .. } = self.entries[slot as usize];
        let Some(bucket) = self.buckets.get_mut(bucket as usize) else { return }; // a ghost
        if let Some(known) = known {
            self.areas[bucket.area as usize].remove_driver(known, seen);
        }
        bucket.slots.swap_remove(place as usize);
        if let Some(filler) = bucket.slots.get(place as usize) {
            self.entries[*filler as usize].place = place;
        }
        self.entries[slot as usize].bucket = NO_BUCKET;
        self.counts.bucket_writes += 1;
    }
}

impl Entry {
    fn is_fresh(&self, now: MonoMs, fresh_ms: u64) -> bool {
        let silent_ms = now.since(self.seen);
        silent_ms <= fresh_ms || self.quality.is_from_tracker() && silent_ms <= TRACKER_FRESH_MS
    }

    /// Returns the age of the position, in milliseconds.
    fn position_age_ms(&self, now: MonoMs) -> u64 {
        now.since(self.seen) + self.quality.age_ms()
    }

    /// Returns true if the availability is missing and a request is due, at most once every
    /// [`RETRY_AFTER_MS`].
    fn should_request(&mut self, now: MonoMs) -> bool {
        let due = self.known.is_none() && self.request_at <= now;
        if due {
            self.request_at = now.plus_ms(RETRY_AFTER_MS);
        }
        due
    }
}

/// Converts an index of one of the vectors above. None is longer than [`DRIVERS_MAX`].
fn index(position: usize) -> u32 {
    u32::try_from(position).expect("bounded by DRIVERS_MAX")
}

#[cfg(test)]
mod tests;
