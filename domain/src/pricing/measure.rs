//! The distance and the time of a ride, from the position at its start to the position at its end.
//!
//! A trip has two trails: the one that the phone uploads, and its live positions. The one with less
//! time in gaps counts, and [the road](unseen) bridges each gap. The quote matters only if the
//! phone was *silent*, which means that it sent neither pings nor points:
//!
//! | situation | assumption |
//! |---|---|
//! | the end has no position, and the phone is silent, was so for most of the ride, or last had a coarse fix | the car reached the destination |
//! | the end comes from elsewhere after ten silent minutes | the same: the driver had forgotten the ride |
//! | the car reached the destination, and the phone was silent for most of the ride | it drove at least the quoted distance |
//! | the phone was silent for the last ten minutes | that silence counts only up to the quoted time |
//!
//! None of these distances is assumed for a ride that was broken off.
//!
//! Unpaused time ends five minutes after the car's final stop, so a late press of the button earns
//! nothing. The only cap on the distance is the top speed times the duration.

use crate::pricing::meter::{self, GAP_MS, Setup, is_at};
use crate::pricing::sphere::{distance_mm, reach_mm};
use crate::pricing::unseen::{self, BLACKOUT_MS};
use proto::record::positions::is_coarse;
use proto::record::rides::trail::{Blackout, Gap, Meter};
use proto::record::rides::trip::Transition;
use proto::record::{Trip, TripState};
use proto::{Point, WallMs};
use std::cmp::{Reverse, min_by_key};

/// How long unpaused time runs on after the final stop, in milliseconds. Riders need that to pay
/// and get out.
const FINAL_STOP_MS: u64 = 300_000;
/// A car within this distance of a pin has taken the same road to it, in millimetres.
const SAME_PLACE_MM: u64 = 100_000;

/// When and where a ride ends.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct End {
    /// When the button was pressed.
    pub at: WallMs,
    pub point: Option<Point>,
    /// Whether the step arrived late. If it did not, a fix with a later time only shows that the
    /// phone's clock is ahead.
    pub is_late: bool,
}

impl End {
    /// Returns the end of a completed trip.
    pub fn of(trip: &Trip) -> Option<Self> {
        let ending = trip.ending.as_ref()?;
        let step = trip.transitions.last()?;
        Some(Self { at: step.taken_at(), point: ending.dropoff, is_late: step.age_ms.is_some() })
    }
}

/// What a tariff prices, and how well that is known.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Measurement {
    pub distance_mm: u64,
    /// The part of the distance that is only assumed.
    pub assumed_mm: u64,
    pub moving_ms: u64,
    pub paused_ms: u64,
    /// The time that straight lines bridge.
    pub gaps_ms: u64,
    /// Whether the car was seen to end at its destination.
    pub has_arrived: bool,
}

/// Measures a ride, which may still be under way. All is 0 if it has not started.
pub fn measure(trip: &Trip, end: End) -> Measurement {
    let Some(setup) = meter_setup(trip) else { return Measurement::default() };
    let ride_ms = end.at.since(setup.started_at);
    let [upload, live] = [&trip.meter, &trip.live].map(|it| Reading::new(trip, it, setup, end));
    let trail = min_by_key(&upload, &live, |it| it.rank(ride_ms));

    let is_broken_off = trip.ending.as_ref().is_some_and(|ending| ending.is_broken_off);
    let destination = trip.dropoff().filter(|_| !is_broken_off).map(|place| place.point);
    let last_seen = trail.meter.anchor.map(|fix| fix.point);
    let has_arrived = destination.zip(trail.end.or(last_seen)).is_some_and(|(a, b)| is_at(a, b));

    // The phone was alive whenever either trail has a sign of it.
    let mut heard_at = upload.heard_at.max(live.heard_at);
    let silent_ms = upload.meter.silent_ms.min(live.meter.silent_ms);
    let was_mostly_unseen = heard_at.is_none() || last_seen.is_none() || 2 * silent_ms > ride_ms;
    let newest = [&upload, &live]
        .into_iter()
        .filter_map(|it| it.meter.previous)
        .max_by_key(|it| it.recorded_at);
    let is_unseen = heard_at.is_some_and(|at| end.at.since(at) > GAP_MS)
        || newest.is_some_and(|fix| is_coarse(fix.accuracy_m));

    // `lost_at` is the place from which the car is assumed to have driven on to its destination.
    let mut counted_gaps = if trail.has_run_on { &[] } else { unseen::gaps(&trail.meter) };
    let (driven_mm, lost_at) = match [&upload, &live, trail].map(Reading::final_blackout) {
        [Some(one), Some(other), Some(before)] if destination.is_some() && !has_arrived => {
            heard_at = Some(one.since.max(other.since));
            counted_gaps =
                &counted_gaps[..counted_gaps.partition_point(|it| it.until <= before.since)];
            (before.distance_mm, Some(before.point))
        }
        _ if end.point.is_none() && (is_unseen || was_mostly_unseen) => {
            (trail.distance_mm, last_seen.or(Some(setup.pickup)))
        }
        _ => (trail.distance_mm, None),
    };
    let rest_mm = lost_at.zip(destination).map(|(a, b)| distance_mm(a, b));
    // If the whole ride is one gap, its road is the one that the rider was quoted.
    let is_quoted = |Gap { ends: [from, to], .. }: &Gap| {
        let is_near = |a, b| distance_mm(a, b) <= SAME_PLACE_MM;
        is_near(*from, setup.pickup) && destination.is_some_and(|it| is_near(*to, it))
    };
    if was_mostly_unseen && has_arrived && matches!(counted_gaps, [gap] if is_quoted(gap)) {
        counted_gaps = &[];
    }
    let bridges = trip.ending.as_ref().and_then(|it| it.bridges.as_deref()).unwrap_or_default();
    let by_road_mm = driven_mm + unseen::excess_mm(counted_gaps, bridges);
    let mut whole_mm = by_road_mm + rest_mm.unwrap_or(0);
    if was_mostly_unseen && (has_arrived || rest_mm.is_some()) {
        whole_mm = whole_mm.max(quoted_mm(trip).unwrap_or(0));
    }

    let until = billed_until(trip, setup.started_at, heard_at, end.at);
    let final_stop = trail.meter.stop.filter(|_| whole_mm == by_road_mm);
    let moving_until =
        final_stop.map_or(until, |it| until.min(it.recorded_at.plus_ms(FINAL_STOP_MS)));

    let distance_mm = whole_mm.min(reach_mm(trip.top_speed_kmh, ride_ms));
    Measurement {
        distance_mm,
        assumed_mm: distance_mm.saturating_sub(driven_mm),
        moving_ms: time_in(trip, TripState::InProgress, moving_until),
        paused_ms: time_in(trip, TripState::Paused, until),
        gaps_ms: trail.meter.gaps_ms,
        has_arrived,
    }
}

/// Returns the gaps of the trail that counts if a ride ends now. A plain ride has none.
pub fn gaps(trip: &Trip, end: End) -> Vec<Gap> {
    let Some(setup) = meter_setup(trip) else { return Vec::new() };
    unseen::gaps(&Reading::best(trip, setup, end).meter).to_vec()
}

/// Returns true if a ride is billed to another place than that at which its phone has ended it. A
/// phone that catches up, and a rider who then goes further, look the same as a wrong position.
pub fn has_doubted_end(trip: &Trip) -> bool {
    let Some((setup, end)) = meter_setup(trip).zip(End::of(trip)) else { return false };
    Reading::best(trip, setup, end).end != end.point
}

/// Returns when the time of a ride stops counting. A driver whose phone has died ends the ride
/// hours later, so a long silence at the end counts only up to the quoted time.
fn billed_until(
    trip: &Trip,
    started_at: WallMs,
    heard_at: Option<WallMs>,
    ended_at: WallMs,
) -> WallMs {
    let heard_at = heard_at.unwrap_or(started_at);
    if ended_at.since(heard_at) <= BLACKOUT_MS {
        return ended_at;
    }
    let quoted_ms = trip.quote.estimate.map_or(0, |it| u64::from(it.duration_s) * 1_000);
    let due_at = started_at.plus_ms(quoted_ms + time_in(trip, TripState::Paused, heard_at));
    due_at.clamp(heard_at, ended_at)
}

/// One of the two trails, up to the end of the ride.
struct Reading {
    meter: Meter,
    distance_mm: u64,
    /// Where the ride has ended, after the correction of a wrong position.
    end: Option<Point>,
    /// The time of the last ping or point.
    heard_at: Option<WallMs>,
    /// Whether the meter has counted fixes from after an end that arrived late.
    has_run_on: bool,
}

impl Reading {
    fn new(trip: &Trip, meter: &Meter, setup: Setup, end: End) -> Self {
        let mut meter = meter.clone();
        meter::flush(&mut meter, end.is_late.then_some(end.at), setup);
        let heard_at = meter.heard_at;
        let mut point = end.point;
        if let Some((point, destination)) = point.as_mut().zip(trip.dropoff()) {
            *point = unseen::correct_end(&mut meter, *point, destination.point);
            if unseen::has_caught_up(&meter, *point, destination.point) {
                meter::drop_doubt(&mut meter, setup);
            }
        }
        meter::close(&mut meter, end.at, point, setup);
        let has_run_on = end.is_late && meter.anchor.is_some_and(|fix| fix.recorded_at > end.at);
        // A meter cannot be turned back, so the quote bounds one that has run on.
        let max_mm = if has_run_on { quoted_mm_up_to(trip, point) } else { None };
        let distance_mm = meter.settled_mm.min(max_mm.unwrap_or(u64::MAX));
        Self { meter, distance_mm, end: point, heard_at, has_run_on }
    }

    /// Returns the trail that counts.
    fn best(trip: &Trip, setup: Setup, end: End) -> Self {
        let [upload, live] = [&trip.meter, &trip.live].map(|it| Self::new(trip, it, setup, end));
        min_by_key(upload, live, |it| it.rank(end.at.since(setup.started_at)))
    }

    /// Orders trails from the best. Of two with equal gaps, the longer one has cut fewer corners.
    fn rank(&self, ride_ms: u64) -> (bool, u64, Reverse<u64>) {
        let is_poor = self.has_run_on || 2 * self.meter.gaps_ms > ride_ms;
        (is_poor, self.meter.gaps_ms, Reverse(self.distance_mm))
    }

    /// Returns the last blackout, unless the car has been seen to drive on after it.
    fn final_blackout(&self) -> Option<Blackout> {
        let stopped_at = self.meter.stop.map(|stop| stop.recorded_at).unwrap_or_default();
        self.meter.blackout.filter(|blackout| stopped_at.since(blackout.until) <= GAP_MS)
    }
}

fn quoted_mm(trip: &Trip) -> Option<u64> {
    trip.quote.estimate.map(|it| u64::from(it.distance_m) * 1_000)
}

/// Returns the part of the quoted distance that leads to the drop-off, and at least the straight
/// line there.
fn quoted_mm_up_to(trip: &Trip, dropoff: Option<Point>) -> Option<u64> {
    let rest_mm = dropoff.zip(trip.destination_point()).map_or(0, |(a, b)| distance_mm(a, b));
    let straight_mm = dropoff.map(|dropoff| distance_mm(trip.pickup.point, dropoff));
    quoted_mm(trip).map(|mm| mm.saturating_sub(rest_mm)).max(straight_mm)
}

/// Returns the distance that the trails of a trip show so far, in metres.
pub fn driven_m(trip: &Trip) -> u32 {
    let read = |setup| meter::so_far(&trip.meter, setup).max(meter::so_far(&trip.live, setup));
    metres(meter_setup(trip).map_or(0, read))
}

/// Returns how far a ride under way has come, in metres. If its phone is silent, it is assumed to
/// go as quoted.
pub fn progress_m(trip: &Trip, now: WallMs) -> u32 {
    let so_far = measure(trip, End { at: now, point: None, is_late: false });
    let quoted = trip.quote.estimate.unwrap_or_default();
    let on_schedule_mm =
        so_far.moving_ms * u64::from(quoted.distance_m) / u64::from(quoted.duration_s.max(1));
    metres(on_schedule_mm.clamp(so_far.distance_mm - so_far.assumed_mm, so_far.distance_mm))
}

/// Returns what the meters of a trip must know about it. `None` before its start.
pub fn meter_setup(trip: &Trip) -> Option<Setup> {
    Some(setup_from(trip, started_at(trip)?))
}

pub(crate) const fn setup_from(trip: &Trip, started_at: WallMs) -> Setup {
    Setup {
        pickup: trip.pickup.point,
        is_pickup_approximate: trip.pickup.is_approximate,
        started_at,
        top_speed_kmh: trip.top_speed_kmh,
    }
}

/// Returns when a trip was started.
pub fn started_at(trip: &Trip) -> Option<WallMs> {
    trip.transitions.iter().find(|step| step.to == TripState::InProgress).map(Transition::taken_at)
}

/// Returns the transitions without the changes of the stops. A rider may make those while the
/// driver's earlier step is still on its way.
pub(crate) fn state_changes(trip: &Trip) -> impl DoubleEndedIterator<Item = &Transition> {
    trip.transitions.iter().filter(|step| step.from != Some(step.to))
}

/// Returns how long a trip was in a state before `until`, in milliseconds.
pub fn time_in(trip: &Trip, state: TripState, until: WallMs) -> u64 {
    let left_at = state_changes(trip).skip(1).map(Transition::taken_at).chain([until]);
    let stays = state_changes(trip).zip(left_at).filter(|(entered, _)| entered.to == state);
    stays.map(|(entered, left_at)| left_at.min(until).since(entered.taken_at())).sum()
}

/// Converts millimetres into metres, rounded.
pub fn metres(mm: u64) -> u32 {
    u32::try_from((mm + 500) / 1_000).unwrap_or(u32::MAX)
}
