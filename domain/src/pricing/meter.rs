//! The distance of a trip, from positions that a phone recorded and sent when it could. They can
//! arrive late, twice or out of order, and some are wrong. The time of recording counts, not the
//! time of arrival.
//!
//! The newest [`REORDER_BUFFER_MAX`] points wait in order of time. When another one arrives, the
//! oldest of them is processed. So the distance does not depend on the order of arrival, unless a
//! point arrives after that many newer ones.
//!
//! Coarse fixes and exact repeats of the previous coordinates show only that the phone is alive.
//! Any other fix is settled one step late, because only its successor can expose it as wrong: if no
//! car gets from one to the other in time, the one that is nearer to the trail so far stays.
//! [`unseen`] deals with gaps, and with positions that stay wrong for longer.

use crate::pricing::sphere::{distance_mm, reach_mm};
use crate::pricing::unseen::{self, BLACKOUT_MS};
use proto::record::positions::is_coarse;
use proto::record::rides::trail::{
    Blackout, Gap, LivePosition, Meter, REORDER_BUFFER_MAX, TrailPoint,
};
use proto::{Point, WallMs};
use std::cmp::min_by_key;

/// For a moment, a car may be this much faster than the top speed of a whole ride, in percent: 252
/// km/h for the default of 150. A point that needs more is wrong.
const PEAK_SPEED_PCT: u64 = 168;
/// The top speed for the trails of trips that have none, in km/h.
pub const TOP_SPEED_KMH: u32 = 150;
/// Maximum number of points of one trip: a day with one every two seconds. Further ones count as
/// late.
const POINTS_MAX: u32 = 43_200;
/// The shortest step that counts, in millimetres, because the position of a parked car drifts. A
/// step also does not count if the accuracies of both positions explain it.
const STEP_MIN_MM: u64 = 10_000;
/// A longer time without a usable fix is a gap, and a longer time without any message is silence,
/// in milliseconds.
pub(super) const GAP_MS: u64 = 30_000;
/// A car that stays within this distance has stopped, in millimetres.
const STOP_RADIUS_MM: u64 = 100_000;
/// A car within this distance of a pickup or destination is there, in millimetres. Riders set their
/// pins a block away, and a large station has several entrances.
const ARRIVAL_RADIUS_MM: u64 = 500_000;

/// What a meter must know about its ride.
#[derive(Debug, Clone, Copy)]
pub struct Setup {
    pub pickup: Point,
    /// Whether the pickup is a guessed pin, at which the car may never have been.
    pub is_pickup_approximate: bool,
    pub started_at: WallMs,
    /// The highest mean speed of the ride; 0 for no limit.
    pub top_speed_kmh: u32,
}

/// Lets the trail begin where the driver pressed "start".
pub(crate) fn begin_at(meter: &mut Meter, point: Point, recorded_at: WallMs) {
    meter.pending = Some(TrailPoint { point, recorded_at, accuracy_m: 0 });
}

/// Adds a point that was recorded during the trip. Returns true if it is new and not coarse.
pub fn add(meter: &mut Meter, point: TrailPoint, setup: Setup) -> bool {
    if is_late(meter, point) {
        meter.late = meter.late.saturating_add(1);
        return false;
    }
    let known = meter.waiting.binary_search_by_key(&point.recorded_at, |known| known.recorded_at);
    let Err(place) = known else {
        meter.repeated = meter.repeated.saturating_add(1);
        return false;
    };
    meter.waiting.insert(place, point);
    if meter.waiting.len() > REORDER_BUFFER_MAX {
        let oldest = meter.waiting.remove(0);
        hear(meter, oldest.recorded_at, setup);
        process(meter, oldest, setup);
    }
    let is_taken = !is_coarse(point.accuracy_m);
    let count = if is_taken { &mut meter.taken } else { &mut meter.doubted };
    *count = count.saturating_add(1);
    is_taken
}

/// Adds a live position. These arrive in order, so none waits.
pub fn add_live(meter: &mut Meter, LivePosition { fix, pinged_at }: LivePosition, setup: Setup) {
    hear(meter, pinged_at, setup);
    if fix.recorded_at >= setup.started_at && !is_late(meter, fix) {
        process(meter, fix, setup);
    }
}

fn is_late(meter: &Meter, point: TrailPoint) -> bool {
    meter.taken >= POINTS_MAX
        || meter.previous.is_some_and(|it| point.recorded_at <= it.recorded_at)
}

/// Processes the waiting points, and drops those from after `until`.
pub(crate) fn flush(meter: &mut Meter, until: Option<WallMs>, setup: Setup) {
    for point in std::mem::take(&mut meter.waiting) {
        if until.is_none_or(|until| point.recorded_at <= until) {
            hear(meter, point.recorded_at, setup);
            process(meter, point, setup);
        }
    }
}

/// Extends a flushed trail to the time and the place at which the ride ends, and settles its last
/// fix.
pub(super) fn close(meter: &mut Meter, at: WallMs, point: Option<Point>, setup: Setup) {
    hear(meter, at, setup);
    let last = point.map(|point| TrailPoint { point, recorded_at: at, accuracy_m: 0 });
    if let Some(last) = last.filter(|last| !is_late(meter, *last)) {
        process(meter, last, setup);
    }
    settle_pending(meter, setup);
    meter.gaps_ms += gap_ms(meter.anchor.map_or(setup.started_at, |it| it.recorded_at), at);
}

/// Lets the next fix count, however far it is from the trail.
pub(super) fn drop_doubt(meter: &mut Meter, setup: Setup) {
    settle_pending(meter, setup);
    meter.previous = None;
}

/// Returns the distance so far, in millimetres.
pub fn so_far(meter: &Meter, setup: Setup) -> u64 {
    let mut meter = meter.clone();
    flush(&mut meter, None, setup);
    settle_pending(&mut meter, setup);
    meter.settled_mm
}

/// Returns the length of an interval, or 0 if it is too short to count as a gap or as silence.
fn gap_ms(from: WallMs, to: WallMs) -> u64 {
    if to.since(from) > GAP_MS { to.since(from) } else { 0 }
}

/// Notes that the phone was alive at this time.
fn hear(meter: &mut Meter, at: WallMs, setup: Setup) {
    let since = meter.heard_at.unwrap_or(setup.started_at);
    meter.silent_ms += gap_ms(since, at);
    meter.heard_at = Some(at.max(since));
    if at.since(since) > BLACKOUT_MS {
        settle_pending(meter, setup);
        meter.pending = meter.anchor;
        let point = meter.anchor.map_or(setup.pickup, |anchor| anchor.point);
        meter.blackout = Some(Blackout { since, until: at, distance_mm: meter.settled_mm, point });
    }
}

/// Compares the next fix with the pending one, and settles or drops that.
fn process(meter: &mut Meter, fix: TrailPoint, setup: Setup) {
    let previous = meter.previous.replace(fix).or(meter.pending);
    let is_repeat = previous.is_some_and(|it| it.point == fix.point && !is_coarse(it.accuracy_m));
    if is_repeat || is_coarse(fix.accuracy_m) {
        return;
    }
    let top_speed_kmh = if setup.top_speed_kmh == 0 { TOP_SPEED_KMH } else { setup.top_speed_kmh };
    unseen::follow_jumps(meter, previous, fix, top_speed_kmh);
    if let Some(pending) = meter.pending.filter(|it| is_jump(it, &fix, top_speed_kmh)) {
        let settled = meter.anchor.map_or(setup.pickup, |anchor| anchor.point);
        meter.pending = Some(min_by_key(pending, fix, |it| distance_mm(settled, it.point)));
        meter.doubted = meter.doubted.saturating_add(1);
    } else {
        settle_pending(meter, setup);
        meter.pending = Some(fix);
    }
}

/// Extends the trail to the pending fix. A trail whose first fix comes after a gap begins at the
/// pickup, if that is exact.
fn settle_pending(meter: &mut Meter, setup: Setup) {
    let Some(fix) = meter.pending.take() else { return };
    let pickup = TrailPoint { point: setup.pickup, recorded_at: setup.started_at, accuracy_m: 0 };
    let is_bridged = gap_ms(setup.started_at, fix.recorded_at) > 0 && !setup.is_pickup_approximate;
    let first =
        TrailPoint { recorded_at: setup.started_at, ..if is_bridged { pickup } else { fix } };
    let anchor = meter.anchor.get_or_insert(first);
    let since = std::mem::replace(&mut anchor.recorded_at, fix.recorded_at);
    let leg = Gap { ends: [anchor.point, fix.point], since, until: fix.recorded_at };
    meter.gaps_ms += gap_ms(leg.since, leg.until);

    let step_mm = distance_mm(anchor.point, fix.point);
    let drift_mm = 1_000 * (u64::from(anchor.accuracy_m) + u64::from(fix.accuracy_m));
    if step_mm >= drift_mm.max(STEP_MIN_MM) {
        meter.settled_mm = meter.settled_mm.saturating_add(step_mm);
        *anchor = fix;
    }
    if meter.stop.is_none_or(|stop| distance_mm(stop.point, anchor.point) > STOP_RADIUS_MM) {
        meter.stop = Some(fix);
    }
    if gap_ms(leg.since, leg.until) > 0 {
        unseen::note_gap(meter, leg);
    }
}

/// Returns true if no car gets from one point to the other in the time between them.
fn is_jump(from: &TrailPoint, to: &TrailPoint, top_speed_kmh: u32) -> bool {
    let peak_ms = to.recorded_at.since(from.recorded_at).saturating_mul(PEAK_SPEED_PCT);
    distance_mm(from.point, to.point) > reach_mm(top_speed_kmh, peak_ms) / 100
}

/// Returns true if a car is at a place.
pub fn is_at(place: Point, car: Point) -> bool {
    distance_mm(place, car) <= ARRIVAL_RADIUS_MM
}

/// Returns true if a phone's time belongs to a trip with this start: it is not earlier, and not far
/// ahead of `now`.
pub fn is_within_trip(at: WallMs, started_at: WallMs, now: WallMs) -> bool {
    at >= started_at && at.since(now) <= CLOCK_AHEAD_MAX_MS
}

/// How far a phone's clock may be ahead of the cluster's, in milliseconds.
pub const CLOCK_AHEAD_MAX_MS: u64 = 60_000;

#[cfg(test)]
mod tests;
