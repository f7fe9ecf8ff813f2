//! The road fills in what a [`Meter`] has not seen.
//!
//! A meter bills a straight line across each *gap* of its trail, and notes the longest gaps. The
//! proposer of End looks up the road across each, and [`excess_mm`] adds what that is longer.
//!
//! Between towers or near a jammer, a phone reports a wrong place for a while. The car then seems
//! to jump there and back, faster than it can drive. The meter cannot know at the first jump which
//! side is wrong, so it remembers its reading. If later jumps undo the first one, it is turned
//! back, and the whole *excursion* becomes a gap. Jumps in one direction, as of a phone that
//! catches up, undo nothing. At the end of a ride, the destination tells which side is wrong.

use crate::geo::Drive;
use crate::pricing::sphere::{distance_mm, reach_mm};
use proto::Point;
use proto::record::Trip;
use proto::record::positions::is_coarse;
use proto::record::rides::trail::{Bridge, Excursion, Gap, Meter, TrailPoint};

/// A longer silence is a [blackout](proto::record::rides::trail::Blackout), in milliseconds.
pub(super) const BLACKOUT_MS: u64 = 600_000;
/// Maximum number of gaps of a trail, and so of the routes that an End searches.
const GAPS_MAX: usize = 16;
/// A shorter step is neither a gap nor a jump, in millimetres. Over such a distance, the noise of
/// GPS decides on which side of a street a route begins.
const LEG_MIN_MM: u64 = 200_000;
/// A gap that ends this near to the end of a bridge is the same one, in millimetres.
const SAME_END_MM: u64 = 200_000;

/// Notes a gap, unless the car has hardly moved. If there are too many, the shortest is dropped.
pub(super) fn note_gap(meter: &mut Meter, gap: Gap) {
    let length_mm = |Gap { ends: [from, to], .. }: &Gap| distance_mm(*from, *to);
    let Some(unseen) = meter.unseen.as_mut().filter(|_| length_mm(&gap) >= LEG_MIN_MM) else {
        return;
    };
    let gaps = &mut unseen.gaps;
    gaps.push(gap);
    if gaps.len() > GAPS_MAX
        && let Some(shortest) = (0..gaps.len()).min_by_key(|n| length_mm(&gaps[*n]))
    {
        gaps.remove(shortest);
    }
}

/// Compares a usable fix with the point before it. If the fix ends an excursion, this turns the
/// meter back to the last fix before that.
pub(super) fn follow_jumps(
    meter: &mut Meter,
    previous: Option<TrailPoint>,
    fix: TrailPoint,
    top_speed_kmh: u32,
) {
    let Meter { unseen: Some(unseen), settled_mm, anchor, pending, stop, gaps_ms, .. } = meter
    else {
        return;
    };
    let is_too_far = |from: &TrailPoint| {
        let reach_mm = reach_mm(top_speed_kmh, fix.recorded_at.since(from.recorded_at));
        distance_mm(from.point, fix.point) > reach_mm.max(LEG_MIN_MM)
    };
    unseen.excursion.take_if(|it| fix.recorded_at.since(it.before.recorded_at) > BLACKOUT_MS);
    let Some(excursion) = &mut unseen.excursion else {
        // The pending fix has the time at which the phone first reported its place. So a phone that
        // repeats a place through a tunnel does not jump at the exit.
        unseen.excursion = pending.filter(is_too_far).map(|before| Excursion {
            before,
            shifted: fix.point,
            settled_mm: *settled_mm,
            anchor: *anchor,
            stop: *stop,
            gaps_ms: *gaps_ms,
        });
        return;
    };
    let Some(from) = previous.filter(|it| !is_coarse(it.accuracy_m) && is_too_far(it)) else {
        return;
    };
    excursion.shifted = shift(excursion.shifted, from.point, fix.point);
    // The car drives on during an excursion, so the jumps cancel only roughly.
    let left_mm = distance_mm(excursion.before.point, excursion.shifted);
    if 3 * left_mm < 2 * distance_mm(from.point, fix.point) && !is_too_far(&excursion.before) {
        turn_back(meter);
    }
}

/// Returns where a ride has really ended, whose phone says `end`. If only the jumps of an open
/// excursion keep the car from its destination, this undoes them, and turns the meter back.
pub(super) fn correct_end(meter: &mut Meter, end: Point, destination: Point) -> Point {
    let Some(excursion) = meter.unseen.as_ref().and_then(|it| it.excursion) else { return end };
    let unshifted = shift(end, excursion.shifted, excursion.before.point);
    let off_mm = distance_mm(end, destination);
    if off_mm < LEG_MIN_MM.max(3 * distance_mm(unshifted, destination)) {
        return end;
    }
    turn_back(meter);
    meter.previous = Some(excursion.before);
    unshifted
}

/// Returns true if a phone has jumped to the destination and stayed there until the `end`. The
/// meter has doubted that jump, and skipped each repeat of its place.
pub(super) fn has_caught_up(meter: &Meter, end: Point, destination: Point) -> bool {
    let is_at_end = |point: Point| distance_mm(point, end) < LEG_MIN_MM;
    meter.unseen.is_some()
        && is_at_end(destination)
        && meter.previous.is_some_and(|it| is_at_end(it.point))
        && meter.pending.is_some_and(|it| !is_at_end(it.point))
}

/// Restores the reading from before the open excursion.
fn turn_back(meter: &mut Meter) {
    let Some(unseen) = &mut meter.unseen else { return };
    let Some(old) = unseen.excursion.take() else { return };
    unseen.gaps.retain(|gap| gap.until < old.before.recorded_at);
    (meter.settled_mm, meter.anchor, meter.stop) = (old.settled_mm, old.anchor, old.stop);
    (meter.pending, meter.gaps_ms) = (Some(old.before), old.gaps_ms);
}

/// Moves a point as `from` moves to `to`. It stays if it would leave the globe.
fn shift(point: Point, from: Point, to: Point) -> Point {
    let [point_e7, from_e7, to_e7] = [point, from, to].map(Point::to_e7);
    let moved = |at: i32, from: i32, to: i32| at.saturating_add(to.saturating_sub(from));
    let (lat, lng) = (moved(point_e7.0, from_e7.0, to_e7.0), moved(point_e7.1, from_e7.1, to_e7.1));
    Point::from_e7(lat, lng).unwrap_or(point)
}

/// Returns the bridge across a gap. `road` is the fastest drive between its ends, and `guess` the
/// estimate without a map.
///
/// A position on the wrong carriageway can make the road kilometres long. The car has not taken a
/// road for which it had no time, so the guess counts then.
pub fn bridge(gap: Gap, road: Drive, guess: Drive) -> Bridge {
    let has_had_time = road.ms <= gap.until.since(gap.since);
    let road_m = if has_had_time { road.road_m } else { road.road_m.min(guess.road_m) };
    Bridge { ends: gap.ends, road_m }
}

/// Returns by how much the roads across some gaps are longer than the straight lines, in
/// millimetres. Positions may arrive between the lookup and its command, so a bridge counts only if
/// its gap is still there.
pub(super) fn excess_mm(gaps: &[Gap], bridges: &[Bridge]) -> u64 {
    let excess_mm = |Gap { ends: [from, to], .. }: &Gap| {
        let fits = |Bridge { ends, .. }: &&Bridge| {
            ends[0] == *from && distance_mm(ends[1], *to) <= SAME_END_MM
        };
        bridges.iter().find(fits).map(longer_by_mm)
    };
    gaps.iter().filter_map(excess_mm).sum()
}

fn longer_by_mm(Bridge { ends: [from, to], road_m }: &Bridge) -> u64 {
    (u64::from(*road_m) * 1_000).saturating_sub(distance_mm(*from, *to))
}

/// Returns the most that roads have added to the distance of an ended trip, in metres.
pub fn by_road_max_m(trip: &Trip) -> u32 {
    let bridges = trip.ending.iter().flat_map(|ending| ending.bridges.iter().flatten());
    u32::try_from(bridges.map(longer_by_mm).sum::<u64>().div_ceil(1_000)).unwrap_or(u32::MAX)
}

pub(super) fn gaps(meter: &Meter) -> &[Gap] {
    meter.unseen.as_ref().map_or(&[], |unseen| &unseen.gaps)
}

/// Lets the meters of a trip note what they do not see, from now on.
pub fn track(trip: &mut Trip) {
    trip.meter.unseen.get_or_insert_default();
    trip.live.unseen.get_or_insert_default();
}
