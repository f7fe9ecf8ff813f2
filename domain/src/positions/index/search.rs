//! The search for drivers near a point. It visits the buckets by their smallest possible distance,
//! and stops when no remaining bucket can improve the result. So it works "ring by ring", without
//! visiting cells that are empty or belong to another ring key. Within a bucket, a driver costs a
//! few multiplications and no trigonometry ([`FlatProjection`]).
//!
//! Most cars of a city are busy, and a quote searches once or twice for each vehicle class. So a
//! search skips the buckets whose r7 cell has no car that it could use, and blurs a position only
//! after all other tests. It may skip a car by its exact position, but only with a margin of
//! [`BLUR_MAX_M`], where the blurred one would exclude it too. Otherwise a stranger could locate
//! the car by moving the circle.

use super::availability::at_second;
use super::{Counts, Entry, IndexedAvailability, IndexedStop, SEARCH_LOAD, Supply};
use crate::geo::{BLUR_MAX_M, FlatProjection, blur_position, distance_within};
use crate::positions::{meets, spare_capabilities, unmet_requirement};
use h3o::CellIndex;
use proto::record::VehicleType;
use proto::record::matching::explain::{DROPPED_MAX, Dropped, Filter};
use proto::record::positions::cell::{Candidate, Ending, StatusFilter};
use proto::record::rides::booking::Requirements;
use proto::record::rides::driver::{DriverStatus, NextStop};
use proto::{DriverId, MonoMs, Point, Scope, WallMs};
use std::convert::identity;

/// A search for drivers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Query {
    /// Centre of the circle. It need not lie in this ring key.
    pub center: Point,
    /// Radius in metres, inclusive. Beyond 25 km, a driver close to the rim may be missed.
    pub radius_m: u32,
    /// The requirements of the booking. `None` finds all drivers.
    pub requirements: Option<Requirements>,
    /// The wanted status.
    pub seek: StatusFilter,
    /// Drivers without a ping for longer than this are left out, in milliseconds.
    pub fresh_ms: u32,
    /// Maximum number of drivers.
    pub max: u16,
    /// Also finds drivers whose rides end in the circle, at most this many straight metres from
    /// their position. 0 finds none.
    pub ending_m: u32,
    /// True to find [`Hits::busy`] too.
    pub with_busy: bool,
    /// Whose drivers to search. Other tenants' drivers are not even listed as dropped.
    pub scope: Scope,
}

impl Query {
    /// Returns how far outside the circle the exact position of a result can be, in metres.
    pub const fn margin_m(&self) -> u32 {
        if matches!(self.seek, StatusFilter::FreeBlurred) { BLUR_MAX_M } else { 0 }
    }

    /// Returns the point to which the distance of a car is measured.
    pub fn measured_point(&self, exact: Point) -> Point {
        if self.seek == StatusFilter::FreeBlurred { blur_position(exact) } else { exact }
    }
}

impl Counts {
    /// Returns [`Query::measured_point`], and counts it if it is blurred.
    fn measure(&mut self, query: &Query, exact: Point) -> Point {
        self.blurred += u64::from(query.seek == StatusFilter::FreeBlurred);
        query.measured_point(exact)
    }
}

/// Maximum number of drivers with a ride that ends soon in one response. More are not worth
/// comparing with the free drivers.
pub const ENDING_RIDES_MAX: usize = 8;

/// Maximum number of busy drivers in one response. They only prove that cars are on duty, also
/// after some drivers have declined.
pub const BUSY_CARS_MAX: usize = 8;

/// A driver who would fit if they had no job.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct BusyCar {
    /// The driver at their last position.
    pub car: Candidate,
    /// Where they are going, if that is known. It is never blurred.
    pub stop: Option<Point>,
    /// The time since their last ping, in milliseconds.
    pub silent_ms: u64,
}

/// The result of a search.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Hits {
    /// The drivers, nearest first, then by id.
    pub candidates: Vec<Candidate>,
    /// Drivers whose rides end soon, at most [`ENDING_RIDES_MAX`]. They are ordered by the straight
    /// way to the end of the ride and from there to the centre.
    pub ending: Vec<Ending>,
    /// Drivers from the nearest cells who would fit if they had no job, at most [`BUSY_CARS_MAX`].
    pub busy: Vec<BusyCar>,
    /// Checked drivers that were left out, if requested. At most [`DROPPED_MAX`].
    pub dropped: Vec<Dropped>,
}

impl Supply {
    /// Returns the drivers in a circle, nearest first, then by id. Drivers of unknown availability
    /// are left out.
    pub fn search(&mut self, query: &Query, now: MonoMs) -> Vec<Candidate> {
        self.find(query, now, false).candidates
    }

    /// Like [`Self::search`], with the drivers whose rides end soon and the ones that were left
    /// out.
    pub fn search_detailed(&mut self, query: &Query, now: MonoMs) -> Hits {
        self.find(query, now, true)
    }

    /// Like [`Self::search_detailed`]. Returns the drivers that were left out only if `tell` is
    /// true.
    pub fn find(&mut self, query: &Query, now: MonoMs, tell: bool) -> Hits {
        self.counts.searches += 1;
        let max = usize::from(query.max);
        let margin_m = query.margin_m();
        if max == 0 {
            return Hits::default();
        }
        let flat = FlatProjection::around(query.center);
        let mut found = Vec::<Candidate>::new();
        let mut busy = Vec::new();
        let mut dropped = Vec::new();
        let mut ending: Vec<Ending> = Vec::new();
        // The way of the worst of a full list of ending rides.
        let mut way_max_m = u32::MAX;
        // Drivers farther than this are skipped. It is the radius, or the distance of the worst
        // driver of a full result.
        let mut within_m = query.radius_m;
        for (nearest_m, _, at) in self.buckets_in_reach(query, &flat) {
            let full = found.len() >= max;
            if full && within_m < nearest_m {
                break;
            }
            let area = &self.areas[self.buckets[at].area as usize];
            let (free_cars, busy_cars) =
                area.free_and_busy(&self.kinds, query.requirements.as_ref());
            // A car's way over the end of its ride is no shorter than the straight line, apart from
            // two metres of rounding.
            let wants_ending = query.ending_m > 0 && nearest_m <= way_max_m.saturating_add(2);
            let wants_busy = wants_ending || query.with_busy && busy.len() < BUSY_CARS_MAX;
            // The counts leave out drivers who are off duty, or of unknown availability.
            let wants_all = query.seek == StatusFilter::All || tell && dropped.len() < DROPPED_MAX;
            if !(wants_all || free_cars > 0 || wants_busy && busy_cars > 0) {
                continue;
            }
            self.counts.cells_touched += 1;
            let bucket = &mut self.buckets[at];
            bucket.load += SEARCH_LOAD;
            for slot in &bucket.slots {
                let entry = &self.entries[*slot as usize];
                if full && flat.surely_beyond(entry.point, within_m.saturating_add(margin_m)) {
                    continue;
                }
                // The first test spares a cluster without tenants the hash of each driver's id.
                if query.scope != Scope::All && !query.scope.owns(entry.driver.slot()) {
                    continue;
                }
                if let StatusFilter::Rested(before) = query.seek
                    && at_second(self.rests_since_s[*slot as usize]) >= before
                {
                    continue;
                }
                let measure = |exact| self.counts.measure(query, exact);
                let filter = match entry.candidate(query, &self.kinds, &flat, now, measure) {
                    Ok(candidate) => {
                        let idle_since = at_second(self.idle_since_s[*slot as usize]);
                        found.push(Candidate { idle_since, ..candidate });
                        continue;
                    }
                    Err(filter) => filter,
                };
                let fits_but_busy =
                    wants_busy && filter == Filter::Busy && entry.meets(query, &self.kinds);
                if fits_but_busy
                    && query.with_busy
                    && busy.len() < BUSY_CARS_MAX
                    && !flat.surely_beyond(entry.point, query.radius_m.saturating_add(margin_m))
                {
                    let stop = self.stops.get(slot).map(|it| &it.next);
                    let place = self.counts.measure(query, entry.point);
                    busy.extend(entry.as_busy(query, &self.kinds, place, stop, &flat, now));
                }
                if fits_but_busy
                    && wants_ending
                    && !flat.surely_beyond(entry.point, way_max_m.saturating_add(margin_m + 1))
                    && let Some(stop) = self.stops.get(slot)
                    && let Some(soon) =
                        entry.ending_ride(query, &self.kinds, stop, way_max_m, &flat, now)
                {
                    ending.push(soon);
                    if ending.len() >= ENDING_RIDES_MAX {
                        keep_nearest_ending(&mut ending);
                        way_max_m = ending.last().map_or(way_max_m, Ending::way_m);
                    }
                } else if tell && dropped.len() < DROPPED_MAX {
                    let distance_m = flat.distance_m(entry.point);
                    dropped.push(Dropped { driver: entry.driver, filter, distance_m });
                }
            }
            if found.len() >= max {
                let (_, worst, _) = found.select_nth_unstable_by_key(max - 1, nearest_first);
                within_m = worst.distance_m;
                found.truncate(max);
            }
        }
        if query.with_busy {
            let own = self.silent.iter().filter(|(it, _)| query.scope.owns(it.driver.slot()));
            let silent =
                own.filter(|(it, _)| it.meets(query, &self.kinds)).filter_map(|(it, stop)| {
                    let place = self.counts.measure(query, it.point);
                    it.as_busy(query, &self.kinds, place, Some(stop), &flat, now)
                });
            busy.extend(silent.take(BUSY_CARS_MAX - busy.len()));
        }
        found.sort_unstable_by_key(nearest_first);
        keep_nearest_ending(&mut ending);
        Hits { candidates: found, ending, busy, dropped }
    }

    /// Returns the least distance, the cell and the index of each bucket that may have a driver in
    /// the circle, nearest first.
    pub(super) fn buckets_in_reach(
        &self,
        query: &Query,
        flat: &FlatProjection,
    ) -> Vec<(u32, CellIndex, usize)> {
        let mut order = Vec::with_capacity(self.buckets.len());
        for (at, bucket) in self.buckets.iter().enumerate() {
            let nearest_m = bucket.shape.nearest_on(flat).saturating_sub(query.margin_m());
            if !bucket.slots.is_empty() && nearest_m <= query.radius_m {
                order.push((nearest_m, bucket.cell, at));
            }
        }
        order.sort_unstable();
        order
    }
}

/// Returns the key by which the drivers of a response are sorted.
const fn nearest_first(candidate: &Candidate) -> (u32, DriverId) {
    (candidate.distance_m, candidate.driver)
}

/// Sorts the drivers by their way to the centre, and keeps the first [`ENDING_RIDES_MAX`].
fn keep_nearest_ending(ending: &mut Vec<Ending>) {
    ending.sort_unstable_by_key(|it| (it.way_m(), it.car.driver));
    ending.truncate(ENDING_RIDES_MAX);
}

impl Entry {
    /// Returns true if the driver meets the requirements, whatever their status and position.
    pub(super) fn meets(&self, query: &Query, kinds: &[VehicleType]) -> bool {
        self.known.is_some_and(|known| {
            query.requirements.is_none_or(|it| meets(&known.expand(self.driver, kinds), &it))
        })
    }

    /// Returns a driver with a rider aboard as a result of the search. `None` if the end of the
    /// ride is too far, if the way over it exceeds `way_max_m`, or if the driver does not meet the
    /// requirements.
    fn ending_ride(
        &self,
        query: &Query,
        kinds: &[VehicleType],
        stop: &IndexedStop,
        way_max_m: u32,
        flat: &FlatProjection,
        now: MonoMs,
    ) -> Option<Ending> {
        let (ends, blurred) = stop.next.point().zip(stop.blurred_end)?;
        let place = if query.seek == StatusFilter::FreeBlurred { blurred } else { ends };
        let car = self.as_if_free(query, kinds, place, flat, now)?;
        let left_max_m = way_max_m.checked_sub(car.distance_m)?.min(query.ending_m);
        let left_m = distance_within(self.point, ends, left_max_m)?;
        Some(Ending { car: Candidate { point: self.point, ..car }, ends, left_m })
    }

    /// Returns a driver with a job, however long they have been silent: one in a tunnel is still on
    /// duty. `None` if `place`, to which their distance is measured, is outside the circle, or if
    /// they do not meet the requirements.
    fn as_busy(
        &self,
        query: &Query,
        kinds: &[VehicleType],
        place: Point,
        stop: Option<&NextStop>,
        flat: &FlatProjection,
        now: MonoMs,
    ) -> Option<BusyCar> {
        let any_age = Query { fresh_ms: u32::MAX, ..*query };
        let car = self.as_if_free(&any_age, kinds, place, flat, now)?;
        Some(BusyCar { car, stop: stop.and_then(|it| it.point()), silent_ms: now.since(self.seen) })
    }

    /// Returns a busy driver as the search would, if they were free at `place`. The caller blurs
    /// that, if necessary.
    fn as_if_free(
        &self,
        query: &Query,
        kinds: &[VehicleType],
        place: Point,
        flat: &FlatProjection,
        now: MonoMs,
    ) -> Option<Candidate> {
        let there = Self { point: place, ..*self };
        there
            .candidate(&Query { seek: StatusFilter::All, ..*query }, kinds, flat, now, identity)
            .ok()
    }

    /// Returns the driver as a result of the search, or the reason why they are left out.
    /// `measure` returns the point to which the distance is measured. It is called last, because it
    /// may be expensive.
    pub(super) fn candidate(
        &self,
        query: &Query,
        kinds: &[VehicleType],
        flat: &FlatProjection,
        now: MonoMs,
        measure: impl FnOnce(Point) -> Point,
    ) -> Result<Candidate, Filter> {
        let known = self.known.ok_or(Filter::Unknown)?;
        let IndexedAvailability { version, status, rating_gap, has_missed_offer, .. } = known;
        let version = version.into();
        let Self { driver, point, at, .. } = *self;
        let sought = match query.seek {
            StatusFilter::Free | StatusFilter::FreeBlurred | StatusFilter::Rested(_) => {
                status == DriverStatus::Free
            }
            StatusFilter::All => true,
        };
        if !sought {
            return Err(match status {
                DriverStatus::Offline => Filter::Offline,
                DriverStatus::Free | DriverStatus::Offered | DriverStatus::Accepted => Filter::Busy,
            });
        }
        if !self.is_fresh(now, query.fresh_ms.into()) {
            return Err(Filter::Stale);
        }
        // The caller sets it.
        let idle_since = WallMs(0);
        let mut spare = 0;
        if let Some(requirements) = query.requirements {
            let availability = known.expand(driver, kinds);
            unmet_requirement(&availability, &requirements).map_or(Ok(()), Err)?;
            spare = spare_capabilities(&availability, &requirements);
        }
        // A booking must reckon with the far side of a coarse fix.
        let inaccuracy_m = query.requirements.map_or(0, |_| self.quality.inaccuracy_m());
        let distance_m = flat
            .distance_within(measure(point), query.radius_m)
            .map(|distance_m| distance_m + u32::from(inaccuracy_m))
            .filter(|distance_m| *distance_m <= query.radius_m)
            .ok_or(Filter::TooFar)?;
        Ok(Candidate {
            driver,
            point,
            at,
            distance_m,
            inaccuracy_m,
            status,
            version,
            spare,
            rating_gap,
            idle_since,
            has_missed_offer,
            course: self.course(),
        })
    }
}
