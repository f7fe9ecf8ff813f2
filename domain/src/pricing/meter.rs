//! The distance of a trip, from positions that a phone recorded and sent when it could. They can
//! arrive late, twice or out of order, and some are wrong. The time of recording counts, not the
//! time of arrival.
//!
//! The newest [`REORDER_BUFFER_MAX`] points wait in order of time. When another one arrives, the oldest of
//! them is settled. So the distance does not depend on the order of arrival, unless a point arrives
//! after that many newer ones.
//!
//! Distances are on a sphere that is treated as flat between two points. They are computed in
//! integers, so that replicas on different processors agree to the millimetre. Compared with the
//! great circle, a step of a kilometre is wrong by less than 0.01 % up to 70 degrees of latitude.

use proto::record::rides::trail::{Meter, REORDER_BUFFER_MAX, TrailPoint};
use proto::{Point, WallMs};

/// A point with a worse accuracy than this is not used, in metres.
pub(crate) const ACCURACY_MAX_M: u16 = 100;
/// For a moment, a car may be this much faster than the top speed of a whole ride, in percent: 252
/// km/h for the default of 150. A point that needs more is wrong.
const PEAK_SPEED_PCT: u64 = 168;
/// The top speed for the trails of trips that have none, in km/h.
pub const TOP_SPEED_KMH: u32 = 150;
/// Number of successive points that replace the trail so far, if they agree with each other but not
/// with it.
const OUTLIERS_MAX: usize = 3;
/// Maximum number of points of one trip: a day with one every two seconds. Further ones count as
/// late.
const POINTS_MAX: u32 = 43_200;
/// The shortest step that counts, in millimetres, because the position of a parked car drifts. A
/// step also does not count if the accuracies of both positions explain it.
const STEP_MIN_MM: u64 = 10_000;
/// A longer time between two points is a gap in the trail, in milliseconds.
pub(crate) const GAP_MS: u64 = 30_000;
/// A straight line across a gap counts as measured up to this length, in millimetres. Some phones record
/// by distance, and so send little from a traffic jam.
const SHORT_STEP_MM: u64 = 100_000;
/// The length of 1e-7 degrees of latitude, in micrometres, on H3's sphere.
const E7_UM: i64 = 11_119;
/// The fraction of that length, in billionths of a micrometre.
const E7_UM_FRACTION: i64 = 505_197_523;
/// The factor of cosines in integers.
const COS_ONE: i64 = 1 << 30;

/// Adds a point that was recorded during the trip. Returns true if it is new and plausible.
pub fn add(meter: &mut Meter, point: TrailPoint, top_speed_kmh: u32) -> bool {
    if point.accuracy_m > ACCURACY_MAX_M {
        meter.doubted = meter.doubted.saturating_add(1);
        return false;
    }
    if point.recorded_at <= meter.settled_at || meter.taken >= POINTS_MAX {
        meter.late = meter.late.saturating_add(1);
        return false;
    }
    match meter.waiting.binary_search_by_key(&point.recorded_at, |known| known.recorded_at) {
        Ok(_) => {
            meter.repeated = meter.repeated.saturating_add(1);
            return false;
        }
        Err(place) => {
            meter.waiting.insert(place, point);
            meter.taken += 1;
        }
    }
    if meter.waiting.len() > REORDER_BUFFER_MAX {
        let oldest = meter.waiting.remove(0);
        settle(meter, oldest, top_speed_kmh);
    }
    true
}

/// Adds a live position. Returns true if it is newer than the last one. Live positions arrive in
/// order, so each is settled at once.
pub fn add_live(meter: &mut Meter, point: TrailPoint, top_speed_kmh: u32) -> bool {
    let newer = point.recorded_at > meter.settled_at;
    if !newer || point.accuracy_m > ACCURACY_MAX_M || meter.taken >= POINTS_MAX {
        return false;
    }
    meter.taken += 1;
    settle(meter, point, top_speed_kmh);
    true
}

/// Lets the way begin at a point that is no part of the trail: the place where the driver pressed "start".
pub(crate) fn begin_at(meter: &mut Meter, point: TrailPoint) {
    meter.anchor = Some(point);
    meter.settled_at = WallMs(point.recorded_at.0.saturating_sub(1));
}

/// Settles the waiting points and returns the whole distance, in millimetres.
pub fn finish(meter: &mut Meter, top_speed_kmh: u32) -> u64 {
    for point in std::mem::take(&mut meter.waiting) {
        settle(meter, point, top_speed_kmh);
    }
    meter.settled_mm
}

/// Returns the distance so far, in millimetres.
pub fn so_far(meter: &Meter, top_speed_kmh: u32) -> u64 {
    finish(&mut meter.clone(), top_speed_kmh)
}

/// Returns how far a car gets at the top speed in a time, in millimetres. A top speed of 0 is no
/// limit.
pub fn reach_mm(top_speed_kmh: u32, within_ms: u64) -> u64 {
    match top_speed_kmh {
        0 => u64::MAX,
        // One km/h is 1/3.6 millimetres a millisecond.
        kmh => within_ms.saturating_mul(kmh.into()).saturating_mul(10) / 36,
    }
}

/// Returns true if no car gets from one point to the other in the time between them.
fn is_jump(from: &TrailPoint, to: &TrailPoint, top_speed_kmh: u32) -> bool {
    let top_speed_kmh = if top_speed_kmh == 0 { TOP_SPEED_KMH } else { top_speed_kmh };
    let peak_ms = to.recorded_at.since(from.recorded_at).saturating_mul(PEAK_SPEED_PCT);
    distance_mm(from.point, to.point) > reach_mm(top_speed_kmh, peak_ms) / 100
}

/// Extends the way to a point, unless no car can have got there.
pub(super) fn settle(meter: &mut Meter, point: TrailPoint, top_speed_kmh: u32) {
    meter.settled_at = point.recorded_at;
    let Some(anchor) = meter.anchor else {
        meter.anchor = Some(point);
        return;
    };
    if is_jump(&anchor, &point, top_speed_kmh) {
        skip_outlier(meter, point, top_speed_kmh);
        return;
    }
    let step_mm = distance_mm(anchor.point, point.point);
    meter.outliers.clear();
    let step_ms = point.recorded_at.since(anchor.recorded_at);
    let coverage = meter.coverage.get_or_insert_default();
    if step_ms <= GAP_MS {
        coverage.covered_ms = coverage.covered_ms.saturating_add(step_ms);
    }
    let explained_mm = 1_000 * (u64::from(anchor.accuracy_m) + u64::from(point.accuracy_m));
    if step_mm >= explained_mm.max(STEP_MIN_MM) {
        if step_ms > GAP_MS && step_mm > SHORT_STEP_MM {
            coverage.bridged_mm = coverage.bridged_mm.saturating_add(step_mm);
        }
        meter.settled_mm = meter.settled_mm.saturating_add(step_mm);
        meter.anchor = Some(point);
    } else {
        // The car has not moved. The time for the next step starts now.
        meter.anchor = Some(TrailPoint { recorded_at: point.recorded_at, ..anchor });
    }
}

/// Skips a point that is too far away. If several in a row agree with each other, the anchor was
/// wrong, and the trail continues from the last of them.
fn skip_outlier(meter: &mut Meter, point: TrailPoint, top_speed_kmh: u32) {
    meter.doubted = meter.doubted.saturating_add(1);
    if meter.outliers.last().is_some_and(|last| is_jump(last, &point, top_speed_kmh)) {
        meter.outliers.clear();
    }
    meter.outliers.push(point);
    if meter.outliers.len() == OUTLIERS_MAX {
        meter.anchor = Some(point);
        meter.outliers.clear();
    }
}

/// Returns the distance of two near points, in millimetres.
pub(crate) fn distance_mm(a: Point, b: Point) -> u64 {
    let (lat_a, lng_a) = a.to_e7();
    let (lat_b, lng_b) = b.to_e7();
    let north = i64::from(lat_b) - i64::from(lat_a);
    // The shorter way, also across the antimeridian.
    let whole_turn = 3_600_000_000_i64;
    let east = (i64::from(lng_b) - i64::from(lng_a)).rem_euclid(whole_turn);
    let east = east.min(whole_turn - east);
    let middle = i64::midpoint(lat_a.into(), lat_b.into());
    let um = |e7: i64| e7 * E7_UM + e7 * E7_UM_FRACTION / 1_000_000_000;
    let north_um = i128::from(um(north));
    let east_um = i128::from(um(east)) * i128::from(cos(middle)) / i128::from(COS_ONE);
    let squared = north_um * north_um + east_um * east_um;
    u64::try_from(squared.unsigned_abs().isqrt() / 1_000).unwrap_or(u64::MAX)
}

/// Returns the cosine of a latitude in 1e-7 degrees, times [`COS_ONE`]. It is the Taylor series to
/// its 12th power, with an error below 1e-8 at the poles. Bhaskara's formula has an error of 0.16
/// %. No product exceeds 2^62.
fn cos(lat_e7: i64) -> i64 {
    // pi / 180 / 1e7 times the square of COS_ONE.
    const RADIANS_E7: i64 = 2_012_227_627;
    let angle = lat_e7 * RADIANS_E7 / COS_ONE;
    let square = angle * angle / COS_ONE;
    let mut term = COS_ONE;
    let mut sum = COS_ONE;
    for n in 1..=6 {
        term = -term * square / COS_ONE / ((2 * n - 1) * (2 * n));
        sum += term;
    }
    sum.max(0)
}

/// Returns true if a point belongs to a trip with this start: it is not older, and not from a clock
/// that is far ahead of `now`.
pub fn is_within_trip(point: &TrailPoint, started_at: WallMs, now: WallMs) -> bool {
    point.recorded_at >= started_at && point.recorded_at.since(now) <= CLOCK_AHEAD_MAX_MS
}

/// How far a phone's clock may be ahead of the cluster's, in milliseconds.
pub const CLOCK_AHEAD_MAX_MS: u64 = 60_000;

#[cfg(test)]
mod tests;
