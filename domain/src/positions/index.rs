//! The in-memory index of the drivers in one large H3 cell. The hash ring assigns such cells to
//! nodes, so we call them *ring keys*. Within it, drivers are grouped in *buckets*, one for each
//! small cell of resolution 8 (r8).
//!
//! A *ping* is a position update from a phone, and its *fix* is the GPS reading in it. Most pings
//! need only a lookup of the driver, and a cheap geometric test ([`CellShape`]) that they are still
//! in their bucket's cell. H3 is called only if that test matches no known small cell, for about
//! one ping in thirty. Among pings that arrive within [`REORDER_WINDOW_MS`], the newest phone
//! timestamp wins. [`quality::keep`] decides whether its fix replaces the known one.
//!
//! A driver is in exactly one bucket. A driver who has moved to another ring key, or is not
//! registered, leaves a tombstone until [`Supply::expire`] removes it. Searches skip tombstones.
//! The tombstone keeps the phone's last timestamp, so that a late ping from before the move does
//! not add the driver again.
//!
//! Freshness depends on the time of receipt on this node's monotonic clock. A phone's clock only
//! orders that phone's own positions, and only for a few seconds, because it may be corrected at
//! any time. A position that is not newer does not move the driver, but it proves that the driver
//! is there: a parked phone repeats its last position.
//!
//! A search returns a driver only after the driver's partition has reported their availability: see
//! `availability.rs`. The search is in `search.rs`, the search for shared rides in `sharing.rs`,
//! and the counts per r7 cell are in `areas.rs`. `silent.rs` handles phones that stop sending
//! pings, and later resume.
//!
//! # Memory
//! An entry takes 64 bytes, and 24 more in parallel vectors. The expiry heap takes 16, the bucket
//! 4, and the map by driver 19 to 37. That is some 137 bytes a driver, and up to 255 just after the
//! vectors have doubled. A test checks the sum. An accepted ride adds 34 to 67 bytes.
//!
//! # Not done
//! * The speed is dropped, so the future position of a car is not known.
//! * There are no counts per capability. A search for a rare one checks each driver in reach whose
//!   r7 cell has a car of the wanted type.

use super::quality;
use super::recent::Recent;
use crate::geo::{CellShape, cell_of, distance_m};
use h3o::CellIndex;
use proto::record::VehicleType;
use proto::record::positions::cell::{Course, Ping, Quality, Sighting};
use proto::record::positions::is_coarse;
use proto::record::rides::driver::DriverStatus;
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

use availability::{IndexedAvailability, IndexedStop};
use silent::SilentCars;

/// Maximum number of drivers and tombstones in one index. It allows 3,600 for each of the 36 square
/// kilometres of an r6 cell, more than its streets hold. At 190 bytes each they take 25 MB, which
/// also bounds the memory that invented ids can take.
pub const DRIVERS_MAX: usize = 131_072;

/// The bucket number of a tombstone.
const NO_BUCKET: u16 = u16::MAX;

/// Pings that arrive within this time of each other are ordered by the phone's timestamps, in
/// milliseconds. If an older timestamp arrives later than that, we assume that the phone's clock
/// was changed.
pub const REORDER_WINDOW_MS: u64 = 3_000;

/// The minimum time for which searches use a position from a GPS tracker app, in milliseconds. Such
/// an app sends a position every 5 s, and a locked phone may delay several.
pub const TRACKER_FRESH_MS: u64 = 30_000;

/// A sentinel in [`Entry::reorder_ms`]: the last ping came from a GPS tracker app. The next ping
/// then never counts as reordered, which is right because such an app sends its pings one at a
/// time, seconds apart.
const FROM_TRACKER: u16 = u16::MAX;

/// Below this speed, the heading of a phone is mostly noise, in centimetres a second: 10 km/h.
const MOVING_MIN_CMS: u16 = 278;

/// A slow car keeps its course until it is this far from where it last moved, in metres. So it
/// stays on its carriageway while it stands at the lights, however its GPS fix wanders.
const COURSE_HOLD_M: u32 = 30;
/// The resolution of a stored heading, in degrees.
const HEADING_STEP_DEG: u16 = 3;
/// The bit of [`Entry::heading`] that is set while a slow car keeps its course.
const COURSE_HELD: u8 = 0x80;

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
        needs_availability: bool,
    },
    /// The stored position is kept, because the ping arrived out of order, or its GPS fix is older
    /// or inaccurate.
    Stale {
        /// True if the driver is in this index, so that their last-seen time was refreshed.
        refreshed: bool,
    },
    /// There is no room for another driver. Nothing changed.
    Full,
}

/// Counters since the index was created.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Counts {
    /// Pings that became a driver's newest position here.
    pub applied: u64,
    /// Pings whose position was ignored as outdated or inaccurate.
    pub stale: u64,
    /// Pings refused because the index was full.
    pub full: u64,
    /// Pings whose cell H3 had to compute.
    pub located: u64,
    /// Writes to a bucket: a driver was added, removed or changed cells.
    pub bucket_writes: u64,
    /// Drivers removed by [`Supply::expire`].
    pub expired: u64,
    pub searches: u64,
    /// Cells whose drivers a search checked.
    pub cells_touched: u64,
    /// Points that [`Supply::find`] has blurred. That is its most expensive step.
    pub blurred: u64,
}

/// One driver's position and availability. It is aligned to a cache line, so that one cache miss
/// loads the whole entry.
#[derive(Debug, Clone, Copy)]
#[repr(align(64))]
struct Entry {
    driver: DriverId,
    point: Point,
    /// The timestamp of the last ping, by the phone's clock.
    at: WallMs,
    /// When this node last received a ping of the driver.
    seen: MonoMs,
    /// `None` until the driver's partition has reported their availability.
    known: Option<IndexedAvailability>,
    quality: Quality,
    /// How long before `seen` the last in-order ping arrived, in milliseconds. The reorder window
    /// counts from that arrival, whereas out-of-order pings also advance `seen`. For a GPS tracker
    /// app, this is [`FROM_TRACKER`] instead.
    reorder_ms: u16,
    /// Index in `buckets`, or [`NO_BUCKET`].
    bucket: u16,
    /// Index in the bucket's `slots`, in three little-endian bytes. See [`Entry::place`].
    place: [u8; 3],
    /// The car's last heading in units of [`HEADING_STEP_DEG`], from 1 to 120, or 0 for none. The
    /// highest bit is [`COURSE_HELD`].
    heading: u8,
}

#[derive(Debug)]
struct Bucket {
    cell: CellIndex,
    shape: CellShape,
    slots: Vec<u32>,
    /// Index in `areas` of this cell's parent at H3 resolution 7.
    area: u32,
    /// The work in this cell since the last [`Supply::take_load`], as a weighted sum of pings and
    /// searches.
    load: u64,
}

/// The position index for the drivers in one ring key, which is a large H3 cell that the hash ring
/// assigns to a node.
#[derive(Debug)]
pub struct Supply {
    /// How long a driver's availability is cached before it is requested again from their
    /// partition, in milliseconds.
    verify_ms: u64,
    /// Each driver's index in `entries`. The hasher needs no protection against hash flooding: ids
    /// are hashes themselves, and a client that invents ids can at most fill this index. No code
    /// iterates over the map, so its order cannot break determinism.
    slot_of: FxHashMap<DriverId, u32>,
    entries: Vec<Entry>,
    /// When each driver became idle, in seconds since 1970. Few searches read this, so it is kept
    /// outside `Entry`, whose cache line is full.
    idle_since_s: Vec<u32>,
    /// When each driver became idle, or was last advised to drive to a busier area, whichever is
    /// later. Searches for drivers to reposition skip those who were just freed or advised.
    rests_since_s: Vec<u32>,
    /// The earliest time of the next request for each driver's availability.
    request_at: Vec<MonoMs>,
    /// Where each car with [`COURSE_HELD`] last moved. The pings of a moving car do not touch it.
    slowed_at: Vec<Point>,
    /// Unused slots of `entries`.
    vacant: Vec<u32>,
    /// Bucket by cell. Empty buckets stay, because a ring key has at most 49 cells.
    bucket_of: BTreeMap<CellIndex, u16>,
    buckets: Vec<Bucket>,
    areas: Vec<Area>,
    /// The expiry heap. It holds each entry's last-seen time, which is updated lazily, when the
    /// item reaches the top.
    by_seen: BinaryHeap<Reverse<(MonoMs, u32)>>,
    /// Where drivers with a ride are going, by slot. This is kept outside `Entry`, whose cache line
    /// is full. No code iterates over the map, so its order cannot break determinism.
    stops: FxHashMap<u32, IndexedStop>,
    /// The itineraries of cars that have room for a further booking, by slot. No code iterates over
    /// the map, so its order cannot break determinism.
    itineraries: FxHashMap<u32, Itinerary>,
    /// The r7 cell and the vehicle type of drivers who went off duty.
    went_off_duty: Recent<DriverId, (CellIndex, VehicleType)>,
    /// Drivers who are on a ride, but whose entries expired because their phones stopped sending
    /// pings.
    silent: SilentCars,
    /// The slots of drivers whose phones have resumed sending pings since the last
    /// [`Supply::take_returned`].
    returned: BTreeSet<u32>,
    /// The vehicle types that were seen here, the built-in ones first. An entry stores its type as
    /// an index into this list.
    kinds: Vec<VehicleType>,
    /// The slot that [`Supply::drivers_to_verify`] checks next.
    verify_cursor: usize,
    /// Number of drivers, without tombstones.
    len: usize,
    counts: Counts,
}

impl Supply {
    /// Returns an empty index, which caches each driver's availability for at most `verify_ms`.
    pub fn new(verify_ms: u64) -> Self {
        Self {
            verify_ms,
            slot_of: FxHashMap::default(),
            entries: Vec::new(),
            idle_since_s: Vec::new(),
            rests_since_s: Vec::new(),
            request_at: Vec::new(),
            slowed_at: Vec::new(),
            vacant: Vec::new(),
            bucket_of: BTreeMap::new(),
            buckets: Vec::new(),
            areas: Vec::new(),
            by_seen: BinaryHeap::new(),
            stops: FxHashMap::default(),
            itineraries: FxHashMap::default(),
            went_off_duty: Recent::default(),
            silent: SilentCars::default(),
            returned: BTreeSet::new(),
            kinds: VehicleType::BUILT_IN.to_vec(),
            verify_cursor: 0,
            len: 0,
            counts: Counts::default(),
        }
    }

    /// Applies a position update that was received at `now`. The position must lie in this index's
    /// area.
    pub fn ping(&mut self, ping: &Ping, now: MonoMs) -> PingOutcome {
        self.apply_ping_to_slot(self.slot_of.get(&ping.driver).copied(), ping, now)
    }

    /// Applies a ping. `slot` is the driver's index in `entries`, or `None` for a new driver.
    fn apply_ping_to_slot(&mut self, slot: Option<u32>, ping: &Ping, now: MonoMs) -> PingOutcome {
        match self.try_update_in_place(slot, ping, now) {
            Some(outcome) => outcome,
            None => {
                let cell = self.cell_containing(ping.point);
                self.move_to_cell(slot, ping, cell, now)
            }
        }
    }

    /// Returns the cell of a point. It first tries a quick test against the known cells, and falls
    /// back to H3.
    fn cell_containing(&mut self, point: Point) -> CellIndex {
        let known = self.buckets.iter().find(|bucket| bucket.shape.certainly_contains(point));
        if let Some(bucket) = known {
            return bucket.cell;
        }
        self.counts.located += 1;
        cell_of(point)
    }

    /// Removes a driver who is unregistered, or who moved to another index's area at phone time
    /// `at`. A tombstone keeps older pings from adding the driver again. Returns false if the
    /// driver is absent, or has a newer position here.
    pub fn forget(&mut self, driver: DriverId, at: Option<WallMs>) -> bool {
        self.silent.remove(driver);
        let Some(slot) = self.slot_of.get(&driver).copied() else { return false };
        let entry = &mut self.entries[slot as usize];
        if at.is_some_and(|at| at < entry.at) {
            return false;
        }
        entry.at = entry.at.max(at.unwrap_or_default());
        self.make_tombstone(slot)
    }

    /// Handles a ping from another index's area, whose GPS fix is too old or inaccurate to move the
    /// driver there. The ping still shows that the driver is online.
    pub fn ping_elsewhere(&mut self, sighting: &Sighting, now: MonoMs) {
        let Some(slot) = self.slot_of.get(&sighting.driver).copied() else { return };
        let entry = &self.entries[slot as usize];
        if entry.bucket != NO_BUCKET && sighting.at > entry.at {
            self.try_keep_fix(slot, sighting, entry.is_from_tracker(), now);
        }
    }

    /// Removes drivers without a ping for more than `older_than_ms`, the longest silent first, and
    /// returns them. Checks at most `max` entries. A removed driver who was free counts as having
    /// gone off duty, because an app may be closed without notice.
    pub fn expire(&mut self, now: MonoMs, older_than_ms: u64, max: usize) -> Vec<DriverId> {
        self.went_off_duty.expire(now);
        self.silent.expire(now);
        let mut gone = Vec::new();
        for _ in 0..max {
            let Some(mut oldest) = self.by_seen.peek_mut() else { break };
            let Reverse((seen_in_heap, slot)) = *oldest;
            if now.since(seen_in_heap) <= older_than_ms {
                break;
            }
            let Entry { driver, seen, known, bucket, .. } = self.entries[slot as usize];
            if seen > seen_in_heap {
                *oldest = Reverse((seen, slot)); // a newer ping came: back into the heap
                continue;
            }
            PeekMut::pop(oldest);
            if let Some(stop) = self.stops.get(&slot) {
                self.silent.insert(self.entries[slot as usize], stop.next);
            }
            if self.make_tombstone(slot) {
                self.counts.expired += 1;
                gone.push(driver);
                if let Some(known) = known.filter(|known| known.status == DriverStatus::Free) {
                    let area = self.buckets[bucket as usize].area;
                    let cell = self.areas[area as usize].cell;
                    self.went_off_duty.put(
                        driver,
                        (cell, self.kinds[usize::from(known.kind)]),
                        now,
                    );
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

    /// Returns true if a driver's position in this index is recent enough for a search with this
    /// `fresh_ms`.
    pub fn is_fresh(&self, driver: DriverId, now: MonoMs, fresh_ms: u64) -> bool {
        let entry = self.slot_of.get(&driver).map(|slot| &self.entries[*slot as usize]);
        entry.is_some_and(|entry| entry.bucket != NO_BUCKET && entry.is_fresh(now, fresh_ms))
    }

    /// Returns the newest positions of drivers with a ping within `fresh_ms`, as pings that another
    /// node can replay to take over this index. Each ping comes with the driver's last-seen time.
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

    /// Returns true if the index has no drivers. A driver on a ride still counts after their phone
    /// has stopped sending pings.
    pub fn is_empty(&self) -> bool {
        self.len == 0 && self.silent.is_empty()
    }

    /// Returns the counters since the index was created.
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
        // Unlike a live entry, a tombstone accepts a ping with an equal timestamp. This index may
        // take over the cell that the driver moved to. It is then handed the very ping that caused
        // the tombstone, and must add the driver again.
        let stale = if here {
            ping.at <= entry.at && entry.ping_age_ms(now) < REORDER_WINDOW_MS
        } else {
            ping.at < entry.at
        };
        if stale {
            self.counts.stale += 1;
            if here {
                self.refresh_last_seen(slot, now);
            }
            return Some(PingOutcome::Stale { refreshed: here });
        }
        let bucket = entry.bucket;
        if here && self.try_keep_fix(slot, &ping.sighting(), ping.from_tracker, now) {
            self.counts.stale += 1;
            return Some(PingOutcome::Stale { refreshed: true });
        }
        let bucket = self.buckets.get(bucket as usize)?; // a tombstone has none
        bucket.shape.certainly_contains(ping.point).then(|| self.update_in_place(slot, ping, now))
    }

    /// If a newer ping has a worse fix than the stored one, records the ping's time, keeps the
    /// stored fix and returns true. Otherwise changes nothing.
    fn try_keep_fix(&mut self, slot: u32, new: &Sighting, from_tracker: bool, now: MonoMs) -> bool {
        let Entry { at, quality, .. } = self.entries[slot as usize];
        let Some(kept) = quality::keep(quality, new.quality, new.at.since(at)) else {
            return false;
        };
        self.refresh_last_seen(slot, now);
        self.entries[slot as usize].set_last_ping(new.at, kept, from_tracker);
        true
    }

    /// Stores a ping's GPS fix. The caller must have updated `seen`. Returns true if the caller
    /// should request the driver's missing availability, which happens at most once every
    /// [`RETRY_AFTER_MS`].
    fn replace_fix(&mut self, slot: u32, ping: &Ping) -> bool {
        let entry = &mut self.entries[slot as usize];
        let request_at = &mut self.request_at[slot as usize];
        if is_coarse(entry.quality.accuracy_m) && !is_coarse(ping.accuracy_m) {
            // The fix has become accurate, so make the next availability request due now. It
            // reports the fix to the driver's partition, which then keeps an inaccurate ping in
            // another cell from moving the driver there.
            *request_at = entry.seen;
        }
        entry.update_heading(ping, &mut self.slowed_at[slot as usize]);
        entry.point = ping.point;
        entry.set_last_ping(ping.at, ping.quality(), ping.from_tracker);
        self.counts.applied += 1;
        let is_due = entry.known.is_none() && *request_at <= entry.seen;
        if is_due {
            *request_at = entry.seen.plus_ms(RETRY_AFTER_MS);
        }
        is_due
    }

    /// Refreshes a driver's last-seen time, and keeps the position.
    fn refresh_last_seen(&mut self, slot: u32, now: MonoMs) {
        self.note_return(slot, now);
        let entry = &mut self.entries[slot as usize];
        // Never move `seen` back. Callers read the clock before they lock the index, so their times
        // can arrive out of order.
        let now = now.max(entry.seen);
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
        PingOutcome::Applied { moved: false, needs_availability: self.replace_fix(slot, ping) }
    }

    /// Applies a newer ping, and moves its driver into the bucket of `cell`.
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
            // The driver is new here. Make the availability request due at once, because it also
            // tells the driver's partition where they are now.
            self.request_at[slot as usize] = now;
            self.len += 1;
        }
        self.enter_bucket(slot, bucket);
        self.buckets[bucket as usize].load += 1;
        PingOutcome::Applied { moved: true, needs_availability: self.replace_fix(slot, ping) }
    }

    /// Allocates an entry for a new driver, and returns its slot. The entry is a tombstone until it
    /// enters a bucket. `None` if the index is full.
    fn allocate_slot(&mut self, ping: &Ping, now: MonoMs) -> Option<u32> {
        let Ping { driver, point, at, .. } = *ping;
        let bucket = NO_BUCKET;
        let place = [0; 3];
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
            heading: 0,
        };
        let slot = if let Some(slot) = self.vacant.pop() {
            self.entries[slot as usize] = entry;
            slot
        } else if self.entries.len() < DRIVERS_MAX {
            self.entries.push(entry);
            self.idle_since_s.push(0);
            self.rests_since_s.push(0);
            self.request_at.push(now);
            self.slowed_at.push(point);
            index(self.entries.len() - 1)
        } else {
            return None;
        };
        self.slot_of.insert(driver, slot);
        self.silent.remove(driver);
        self.by_seen.push(Reverse((now, slot)));
        Some(slot)
    }

    /// Turns the driver in `slot` into a tombstone. Returns false if the entry was already a
    /// tombstone.
    fn make_tombstone(&mut self, slot: u32) -> bool {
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
        let Some(bucket) = self.buckets.get_mut(bucket as usize) else { return }; // a tombstone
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

    /// Must be called before `point` is replaced.
    fn update_heading(&mut self, ping: &Ping, slowed_at: &mut Point) {
        if ping.speed_cms >= MOVING_MIN_CMS {
            self.heading = u8::try_from(ping.heading_deg.div_ceil(HEADING_STEP_DEG)).unwrap_or(0);
        } else if self.heading != 0 {
            if self.heading & COURSE_HELD == 0 {
                self.heading |= COURSE_HELD;
                *slowed_at = self.point;
            }
            if distance_m(*slowed_at, ping.point) > COURSE_HOLD_M {
                self.heading = 0;
            }
        }
    }

    fn course(&self) -> Option<Course> {
        let steps = u16::from(self.heading & !COURSE_HELD);
        let accuracy_m = self.quality.accuracy_m;
        (steps > 0 && !is_coarse(accuracy_m))
            .then_some(Course { heading_deg: steps * HEADING_STEP_DEG % 360, accuracy_m })
    }

    fn is_fresh(&self, now: MonoMs, fresh_ms: u64) -> bool {
        let silent_ms = now.since(self.seen);
        silent_ms <= fresh_ms || self.is_from_tracker() && silent_ms <= TRACKER_FRESH_MS
    }

    const fn is_from_tracker(&self) -> bool {
        self.reorder_ms == FROM_TRACKER
    }

    /// Returns the time since the last ping was received, in milliseconds. Out-of-order pings are
    /// ignored.
    fn ping_age_ms(&self, now: MonoMs) -> u64 {
        now.since(self.seen) + u64::from(self.reorder_ms)
    }

    fn set_last_ping(&mut self, at: WallMs, quality: Quality, from_tracker: bool) {
        self.at = at;
        self.quality = quality;
        self.reorder_ms = if from_tracker { FROM_TRACKER } else { 0 };
    }

    fn last_position(&self) -> LastPosition {
        let Self { driver, point, at, quality, .. } = *self;
        LastPosition { course: self.course(), ..Sighting { driver, point, at, quality }.into() }
    }

    /// Returns the pings from which another replica can rebuild this entry. The first has the
    /// stored fix. If inaccurate fixes have been ignored since, a second, inaccurate ping follows,
    /// so that the replica also learns for how long they have been ignored.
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

/// Narrows a vector index to `u32`. The vectors of [`Supply`] have at most [`DRIVERS_MAX`] items.
fn index(position: usize) -> u32 {
    u32::try_from(position).expect("bounded by DRIVERS_MAX")
}

#[cfg(test)]
mod tests;
