//! The search for cars that a booking could share.
//!
//! The index needs no cells along routes, because a car that can be at the pickup in five minutes
//! is within five minutes of it now. So each car stays in the cell of its position, with its
//! remaining stops.
//!
//! Cells know no roads. They rank cars by straight lines, and the booking gets road times for the
//! best ones only. In the Manhattan hour, the best 16 served as many riders as all cars, and the
//! nearest 16 served 2 points fewer.

use super::{Entry, Query, SEARCH_LOAD, Supply};
use crate::geo::{BLUR_MAX_M, FlatProjection, SEARCH_RADIUS_MAX_M, blur_position};
use proto::record::positions::cell::{Sharing, SharingQuery, StatusFilter};
use proto::record::rides::booking::Requirements;
use proto::record::rides::itinerary::{Itinerary, Stop};
use proto::{MonoMs, Point, Scope};
use std::borrow::Cow;
use std::convert::identity;

/// Maximum number of cars in one response.
pub const SHAREABLE_CARS_MAX: usize = 16;

/// Sorts the cars of several responses, and keeps the first [`SHAREABLE_CARS_MAX`].
pub fn best_first(cars: &mut Vec<Sharing>) {
    cars.sort_unstable_by_key(|it| (it.way_m, it.car.driver));
    cars.truncate(SHAREABLE_CARS_MAX);
}

impl Supply {
    /// Returns the best cars with room for a booking, at most [`SHAREABLE_CARS_MAX`], the best
    /// first.
    pub fn sharing(&mut self, query: &SharingQuery, now: MonoMs) -> Vec<Sharing> {
        let SharingQuery { pickup, dropoff, requirements, fresh_ms, .. } = *query;
        let radius_m = query.radius_m.min(SEARCH_RADIUS_MAX_M);
        let flat = FlatProjection::around(pickup);
        // The seats are those of the itinerary.
        let seatless = Some(Requirements { seats: 0, ..requirements });
        // The required city belongs to one tenant, and this search names no other driver.
        let seek = StatusFilter::All;
        let scope = Scope::All;
        let near = Query {
            center: pickup,
            radius_m,
            requirements: seatless,
            seek,
            fresh_ms,
            max: 1,
            ending_m: 0,
            with_busy: false,
            scope,
        };
        let is_blurred = query.blurred;
        let margin_m = if is_blurred { BLUR_MAX_M } else { 0 };
        let mut found: Vec<Sharing> = Vec::new();
        if self.itineraries.is_empty() {
            return found;
        }
        // No way to the pickup is shorter than the straight line. So a car is skipped before its
        // stops are blurred, if it is beyond the radius or the way of the worst of a full result.
        let mut reach_m = radius_m + margin_m;
        for (nearest_m, _, at) in self.buckets_in_reach(&Query { radius_m: reach_m, ..near }, &flat)
        {
            if nearest_m > reach_m + 1 {
                break;
            }
            let bucket = &mut self.buckets[at];
            bucket.load += SEARCH_LOAD;
            for slot in &bucket.slots {
                let entry = &self.entries[*slot as usize];
                if let Some(Itinerary { stops, sharing, room }) = self.itineraries.get(slot)
                    && *sharing == requirements.sharing
                    && *room >= requirements.seats
                    && !flat.surely_beyond(entry.point, reach_m)
                    && entry.meets(&near, &self.kinds)
                {
                    let (entry, stops) = if is_blurred {
                        blur_itinerary(entry, stops)
                    } else {
                        (*entry, Cow::from(stops))
                    };
                    if let Some(way_m) = way_m(&flat, entry.point, &stops, dropoff, radius_m)
                        && let Ok(car) = entry.candidate(&near, &self.kinds, &flat, now, identity)
                    {
                        let way_m = way_m.saturating_add(car.inaccuracy_m.into());
                        found.push(Sharing { car, stops: stops.into_owned(), way_m });
                    }
                }
            }
            best_first(&mut found);
            if let Some(worst) = found.get(SHAREABLE_CARS_MAX - 1) {
                reach_m = worst.way_m.min(radius_m) + margin_m;
            }
        }
        found
    }
}

/// Blurs a car's position and its stops, which are the addresses of other riders.
fn blur_itinerary(car: &Entry, stops: &[Stop]) -> (Entry, Cow<'static, [Stop]>) {
    let stops = stops.iter().map(|stop| Stop { point: blur_position(stop.point), ..*stop });
    (Entry { point: blur_position(car.point), ..*car }, stops.collect())
}

/// Returns the least sum of a car's way to the pickup and the way that both new stops add, in
/// straight metres. The pickup is the centre of `flat`. Returns `None` if each way to it is over
/// `radius_m`.
fn way_m(
    flat: &FlatProjection,
    car: Point,
    stops: &[Stop],
    dropoff: Point,
    radius_m: u32,
) -> Option<u32> {
    let metres = |a: [f64; 2], b: [f64; 2]| ((a[0] - b[0]).powi(2) + (a[1] - b[1]).powi(2)).sqrt();
    let pickup = [0.0; 2];
    let dropoff = flat.offset_m(dropoff);
    let direct = metres(pickup, dropoff);
    let mut from = flat.offset_m(car);
    let mut driven = 0.0;
    // The best sum so far with only the pickup inserted, and with both stops.
    let mut picked_up = f64::INFINITY;
    let mut best = f64::INFINITY;
    for to in stops.iter().map(|stop| flat.offset_m(stop.point)) {
        let leg = metres(from, to);
        let rejoins = metres(dropoff, to) - leg;
        best = best.min(picked_up + metres(from, dropoff) + rejoins);
        let to_pickup = metres(from, pickup);
        if driven + to_pickup <= f64::from(radius_m) {
            let so_far = driven + 2.0 * to_pickup;
            best = best.min(so_far + direct + rejoins);
            picked_up = picked_up.min(so_far + metres(pickup, to) - leg);
        }
        (from, driven) = (to, driven + leg);
    }
    let best = best.min(picked_up + metres(from, dropoff));
    #[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "it saturates")]
    best.is_finite().then_some(best.round() as u32)
}
