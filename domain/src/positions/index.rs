//! The supply of one ring key: drivers by r8 cell.
//!
//! A ping costs one lookup by driver and, nearly always, one multiplication that shows that the
//! driver is still in the same cell. Then only the position and the time of receipt change. H3 is
//! called when the point is not certainly inside a cell known here ([`CellShape`]), for about one
//! ping in thirty. Among pings that arrive within [`REORDER_WINDOW_MS`], the one with the newest phone
//! time is the last. [`quality::keep`] decides whether its fix replaces the known one.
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
//! for shared rides in `sharing.rs`, and the counts per r7 cell are in `areas.rs`. `silent.rs`
//! has what becomes of phones that fall silent, and of those that return.
//!
//! # Memory
//! An entry takes 64 bytes and 12 beside it. The sweep's heap takes 16, the bucket 4, and the map by
//! driver 19 to 37. That is some 125 bytes a driver, and up to 231 just after the vectors have
//! doubled. A test checks the sum. An accepted ride adds 20 to 39 bytes.
//!
//! # Not done
//! * The speed is dropped, so the future position of a car is not known.
//! * There are no counts per capability. A search for a rare one checks each driver of the cells in
//!   reach.

use super::quality;
use super::recent::Recent;
use crate::geo::{CellShape, cell_of};
use h3o::CellIndex;
use proto::record::VehicleType;
use proto::record::positions::cell::{Course, Ping, Quality, Sighting};
use proto::record::positions::is_coarse;
use proto::record::rides::driver::{DriverStatus, NextStop};
use proto::record::rides::itinerary::Itinerary;
use proto::rpc::LastPosition;
use proto::{DriverId, MonoMs, Point, WallMs};
use rustc_hash::FxHashMap;
use std::cmp::Reverse;
use std::collections::binary_heap::PeekMut;
use std::collections::{BTreeMap, BTreeSet, BinaryHeap};

mod areas;
mod availability;
mod batch;
mod check;
mod search;
mod sharing;
mod silent;
mod view;

pub use areas::{Area, AreaCounts, SEARCH_LOAD};
pub use availability::{AvailabilityChange, RETRY_AFTER_MS, SCANNED_ENTRIES_MAX};
pub use search::{BUSY_CARS_MAX, BusyCar, ENDING_RIDES_MAX, Hits, Query};
pub use sharing::{SHAREABLE_CARS_MAX, best_first};

use availability::IndexedAvailability;
use silent::SilentCars;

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

/// This [`Entry::reorder_ms`] marks the ping of a tracker app. No next ping then counts as late, which
/// is right because such an app sends one at a time, seconds apart.
const FROM_TRACKER: u16 = u16::MAX;

/// Below this speed, the heading of a phone is mostly noise, in centimetres a second: 10 km/h.
const MOVING_MIN_CMS: u16 = 278;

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
    /// The known position stays, because the ping is late, or its fix is older or coarse.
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
    /// Pings after which the known position stayed.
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

/// Aligned to a cache line of the processor, so that one cache miss loads all of it.
#[derive(Debug, Clone, Copy)]
#[repr(align(64))]
struct Entry {
    driver: DriverId,
    point: Point,
    /// The phone's time of the last ping.
    at: WallMs,
    seen: MonoMs,
    known: Option<IndexedAvailability>,
    quality: Quality,
    /// The time from the receipt of that ping to `seen`, in milliseconds, or [`FROM_TRACKER`].
    reorder_ms: u16,
    /// Index in `buckets`, or [`NO_BUCKET`].
    bucket: u16,
    /// Index in the bucket's `slots`, in three little-endian bytes. See [`Entry::place`].
    place: [u8; 3],
    /// Half the heading of a moving car, in degrees, 1 to 180. 0 if there is none.
    half_heading: u8,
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
    /// See [`Supply::keep_courses`].
    keeps_courses: bool,
    /// The hash needs no secret. Ids are hashes themselves, and a client that invents ids fills one
    /// ring key at most. No code iterates over the map.
    slot_of: FxHashMap<DriverId, u32>,
    entries: Vec<Entry>,
    /// Start of each driver's waiting time, in seconds since 1970. It is outside the entries, which
    /// fill their cache line, because few searches read it.
    idle_since_s: Vec<u32>,
    /// When the driver became idle, or the time of the driver's last advice if that is later.
    rests_since_s: Vec<u32>,
    /// The earliest time of the next request for each driver's availability.
    request_at: Vec<MonoMs>,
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
    /// Drivers with a ride whom the sweep has removed.
    silent: SilentCars,
    /// The slots of drivers who have sent a ping after a silence, since [`Supply::take_returned`].
    returned: BTreeSet<u32>,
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
            keeps_courses: false,
            slot_of: FxHashMap::default(),
            entries: Vec::new(),
            idle_since_s: Vec::new(),
            rests_since_s: Vec::new(),
            request_at: Vec::new(),
            vacant: Vec::new(),
            bucket_of: BTreeMap::new(),
            buckets: Vec::new(),
            areas: Vec::new(),
            by_seen: BinaryHeap::new(),
            stops: FxHashMap::default(),
            itineraries: FxHashMap::default(),
            left: Recent::default(),
            silent: SilentCars::default(),
            returned: BTreeSet::new(),
            kinds: VehicleType::BUILT_IN.to_vec(),
            verify_cursor: 0,
            len: 0,
            counts: Counts::default(),
        }
    }

    /// Keeps the courses of moving cars from now on, and returns them with their positions. Call it
    /// at feature level 2, because a node of release 0.1.0 cannot read such a response.
    pub const fn keep_courses(&mut self) {
        self.keeps_courses = true;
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
        self.silent.remove(driver);
        let Some(slot) = self.slot_of.get(&driver).copied() else { return false };
        let entry = &mut self.entries[slot as usize];
        if at.is_some_and(|at| at < entry.at) {
            return false;
        }
        entry.at = entry.at.max(at.unwrap_or_default());
        self.make_ghost(slot)
    }

    /// Notes a ping that went to another ring key, with a fix that does not replace the one here.
    pub fn ping_elsewhere(&mut self, sighting: &Sighting, now: MonoMs) {
        let Some(slot) = self.slot_of.get(&sighting.driver).copied() else { return };
        let entry = &self.entries[slot as usize];
        if entry.bucket != NO_BUCKET && sighting.at > entry.at {
            self.try_keep_fix(slot, sighting, entry.is_from_tracker(), now);
        }
    }

    /// Removes drivers without a ping for more than `older_than_ms`, the longest silent first, and
    /// returns them. Checks at most `max` entries, and none if none is due. A free driver counts as
    /// one who went off duty, because an app may end without a message.
    pub fn expire(&mut self, now: MonoMs, older_than_ms: u64, max: usize) -> Vec<DriverId> {
        self.left.expire(now);
        self.silent.expire(now);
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
            if let Some(stop) = self.stops.get(&slot) {
                self.silent.insert(self.entries[slot as usize], *stop);
            }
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
    pub fn fix(&self, driver: DriverId) -> Option<LastPosition> {
        let entry = &self.entries[*self.slot_of.get(&driver)? as usize];
        (entry.bucket != NO_BUCKET).then(|| entry.last_position())
    }

    /// Returns true if a driver is here, with a position that a search with this `fresh_ms` would use.
    pub fn is_fresh(&self, driver: DriverId, now: MonoMs, fresh_ms: u64) -> bool {
        let entry = self.slot_of.get(&driver).map(|slot| &self.entries[*slot as usize]);
        entry.is_some_and(|entry| entry.bucket != NO_BUCKET && entry.is_fresh(now, fresh_ms))
    }

    /// Returns the newest positions of drivers with a ping within `fresh_ms`, as pings for another
    /// owner. Each comes with the time at which its phone was last heard.
    pub fn positions(&self, now: MonoMs, fresh_ms: u64) -> Vec<(Ping, MonoMs)> {
        let here = self.buckets.iter().flat_map(|bucket| &bucket.slots);
        let fresh = here
            .map(|slot| &self.entries[*slot as usize])
            .filter(|entry| entry.is_fresh(now, fresh_ms));
        fresh.flat_map(|entry| entry.as_pings().map(|ping| (ping, entry.seen))).collect()
    }

    /// Returns the number of drivers.
    pub fn len(&self) -> usize {
        self.len
    }

    /// Returns true if there is no driver, not even a silent one with a ride.
    pub fn is_empty(&self) -> bool {
        self.len == 0 && self.silent.is_empty()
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
            true => ping.at <= entry.at && entry.ping_age_ms(now) < REORDER_WINDOW_MS,
        };
        if stale {
            self.counts.stale += 1;
            if here {
                self.refresh_last_seen(slot, now);
            }
            return Some(PingOutcome::Stale { heard: here });
        }
        let bucket = entry.bucket;
        if here && self.try_keep_fix(slot, &ping.sighting(), ping.from_tracker, now) {
            self.counts.stale += 1;
            return Some(PingOutcome::Stale { heard: true });
        }
        let bucket = self.buckets.get(bucket as usize)?; // a ghost has none
        bucket.shape.certainly_contains(ping.point).then(|| self.update_in_place(slot, ping, now))
    }

    /// Applies a newer ping if the known fix stays. Returns false, and changes nothing, if it does not.
    fn try_keep_fix(&mut self, slot: u32, new: &Sighting, from_tracker: bool, now: MonoMs) -> bool {
        let Entry { at, quality, .. } = self.entries[slot as usize];
        let Some(kept) = quality::keep(quality, new.quality, new.at.since(at)) else {
            return false;
        };
        self.refresh_last_seen(slot, now);
        self.entries[slot as usize].set_last_ping(new.at, kept, from_tracker);
        true
    }

    /// Replaces the fix of a driver whose time of receipt is up to date. Returns true if the
    /// availability is missing and a request is due, at most once every [`RETRY_AFTER_MS`].
    fn replace_fix(&mut self, slot: u32, ping: &Ping) -> bool {
        let (entry, request_at) =
            (&mut self.entries[slot as usize], &mut self.request_at[slot as usize]);
        if is_coarse(entry.quality.accuracy_m) && !is_coarse(ping.accuracy_m) {
            *request_at = entry.seen; // the driver's partition defends a good fix against other cells
        }
        entry.point = ping.point;
        let has_course = self.keeps_courses && ping.speed_cms >= MOVING_MIN_CMS;
        let heading_deg = if has_course { ping.heading_deg } else { 0 };
        entry.half_heading = u8::try_from(heading_deg.div_ceil(2)).unwrap_or(0);
        entry.set_last_ping(ping.at, ping.quality(), ping.from_tracker);
        self.counts.applied += 1;
        let is_due = entry.known.is_none() && *request_at <= entry.seen;
        if is_due {
            *request_at = entry.seen.plus_ms(RETRY_AFTER_MS);
        }
        is_due
    }

    /// Refreshes the time of receipt of a driver, and keeps the position.
    fn refresh_last_seen(&mut self, slot: u32, now: MonoMs) {
        self.note_return(slot, now);
        let entry = &mut self.entries[slot as usize];
        let now = now.max(entry.seen); // callers read the clock before the lock
        let bucket = &mut self.buckets[entry.bucket as usize];
        if let Some(known) = entry.known {
            self.areas[bucket.area as usize].record_ping(known, entry.seen, now);
        }
        entry.reorder_ms =
            u16::try_from(entry.ping_age_ms(now)).unwrap_or(u16::MAX).min(FROM_TRACKER - 1);
        entry.seen = now;
        bucket.load += 1;
    }

    /// Applies a newer ping of a driver that stays in the same bucket.
    fn update_in_place(&mut self, slot: u32, ping: &Ping, now: MonoMs) -> PingOutcome {
        self.refresh_last_seen(slot, now);
        PingOutcome::Applied { moved: false, request: self.replace_fix(slot, ping) }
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
        self.note_return(slot, now);
        self.leave_bucket(slot);
        let entry = &mut self.entries[slot as usize];
        let now = now.max(entry.seen);
        entry.seen = now;
        if old_bucket == NO_BUCKET {
            self.request_at[slot as usize] = now; // the driver's partition needs the new cell at once
            self.len += 1;
        }
        self.enter_bucket(slot, bucket);
        self.buckets[bucket as usize].load += 1;
        PingOutcome::Applied { moved: true, request: self.replace_fix(slot, ping) }
    }

    /// Returns a slot for a new driver, as a ghost. `None` if there is no room.
    fn allocate_slot(&mut self, ping: &Ping, now: MonoMs) -> Option<u32> {
        let Ping { driver, point, at, .. } = *ping;
        let bucket = NO_BUCKET;
        let (place, half_heading) = ([0; 3], 0);
        let known = None;
        let quality = ping.quality();
        let entry = Entry {
            driver,
            point,
            at,
            seen: now,
            known,
            quality,
            reorder_ms: 0,
            bucket,
            place,
            half_heading,
        };
        let slot = if let Some(slot) = self.vacant.pop() {
            self.entries[slot as usize] = entry;
            slot
        } else if self.entries.len() < DRIVERS_MAX {
            self.entries.push(entry);
            self.idle_since_s.push(0);
            self.rests_since_s.push(0);
            self.request_at.push(now);
            index(self.entries.len() - 1)
        } else {
            return None;
        };
        self.slot_of.insert(driver, slot);
        self.silent.remove(driver);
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
        entry.bucket = bucket;
        entry.set_place(slots.len() - 1);
        if let Some(known) = entry.known {
            self.areas[*area as usize].add_driver(known, entry.seen);
        }
        self.counts.bucket_writes += 1;
    }

    fn leave_bucket(&mut self, slot: u32) {
        let entry @ Entry { bucket, known, seen, .. } = self.entries[slot as usize];
        let Some(bucket) = self.buckets.get_mut(bucket as usize) else { return }; // a ghost
        if let Some(known) = known {
            self.areas[bucket.area as usize].remove_driver(known, seen);
        }
        bucket.slots.swap_remove(entry.place());
        if let Some(filler) = bucket.slots.get(entry.place()) {
            self.entries[*filler as usize].place = entry.place;
        }
        self.entries[slot as usize].bucket = NO_BUCKET;
        self.counts.bucket_writes += 1;
    }
}

impl Entry {
    const fn place(&self) -> usize {
        let [low, middle, high] = self.place;
        u32::from_le_bytes([low, middle, high, 0]) as usize
    }

    fn set_place(&mut self, place: usize) {
        const { assert!(DRIVERS_MAX <= 1 << 24) };
        let [low, middle, high, _] = index(place).to_le_bytes();
        self.place = [low, middle, high];
    }

    fn course(&self) -> Option<Course> {
        let (heading_deg, accuracy_m) =
            (u16::from(self.half_heading) * 2 % 360, self.quality.accuracy_m);
        (self.half_heading > 0 && !is_coarse(accuracy_m))
            .then_some(Course { heading_deg, accuracy_m })
    }

    fn is_fresh(&self, now: MonoMs, fresh_ms: u64) -> bool {
        let silent_ms = now.since(self.seen);
        silent_ms <= fresh_ms || self.is_from_tracker() && silent_ms <= TRACKER_FRESH_MS
    }

    const fn is_from_tracker(&self) -> bool {
        self.reorder_ms == FROM_TRACKER
    }

    /// Returns the time since the last ping was received, in milliseconds. Late pings do not count.
    fn ping_age_ms(&self, now: MonoMs) -> u64 {
        now.since(self.seen) + u64::from(self.reorder_ms)
    }

    fn set_last_ping(&mut self, at: WallMs, quality: Quality, from_tracker: bool) {
        (self.at, self.quality) = (at, quality);
        self.reorder_ms = if from_tracker { FROM_TRACKER } else { 0 };
    }

    fn last_position(&self) -> LastPosition {
        let Self { driver, point, at: pinged_at, quality, .. } = *self;
        let at = WallMs(pinged_at.0.saturating_sub(quality.age_ms.into()));
        LastPosition {
            driver,
            point,
            at,
            pinged_at,
            accuracy_m: quality.accuracy_m,
            course: self.course(),
        }
    }

    /// Returns the pings from which another replica builds this entry: one with the fix, and a coarse
    /// one if the fix is being held against such pings.
    fn as_pings(&self) -> impl Iterator<Item = Ping> {
        let Self { driver, point, at, quality: Quality { age_ms, accuracy_m, held_ms }, .. } =
            *self;
        let fix = Ping {
            driver,
            point,
            heading_deg: 0,
            speed_cms: 0,
            accuracy_m,
            at: WallMs(at.0.saturating_sub(held_ms.into())),
            fix_age_ms: age_ms.saturating_sub(held_ms.into()),
            from_tracker: self.is_from_tracker(),
        };
        let coarse = Ping { at, accuracy_m: u16::MAX, fix_age_ms: u32::MAX, ..fix };
        std::iter::once(fix).chain((held_ms > 0).then_some(coarse))
    }
}

/// Converts an index of one of the vectors above. None is longer than [`DRIVERS_MAX`].
fn index(position: usize) -> u32 {
    u32::try_from(position).expect("bounded by DRIVERS_MAX")
}

#[cfg(test)]
mod tests;
