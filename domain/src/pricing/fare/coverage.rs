//! Decides whether the positions of an ended ride measure its distance.
//!
//! A trail has gaps where the phone had no GPS or the app was hidden. The meter crosses each gap in a straight
//! line, which is right for a tunnel and too short for streets. So a trail counts only if at least half of the
//! way is known. For example, an app that is hidden from the first corner to the destination has measured
//! nothing, although it has positions at both ends.

use super::{metres, quoted};
use crate::pricing::meter::{self, GAP_MS, TOP_SPEED_KMH};
use proto::record::Trip;
use proto::record::rides::trail::{Coverage, Meter, TrailPoint};
use proto::{Point, WallMs};

/// A trail with fewer points does not measure the distance.
const TRAIL_POINTS_MIN: u32 = 2;

/// A completed ride, with the times from which its steps count.
#[derive(Debug, Clone, Copy)]
pub(super) struct EndedRide<'a> {
    pub(super) trip: &'a Trip,
    pub(super) started_at: WallMs,
    pub(super) ended_at: WallMs,
    /// Where the rider got out, if that is known.
    pub(super) dropoff: Option<Point>,
    /// The quoted distance up to there, in millimetres.
    pub(super) estimated_mm: u64,
}

/// What a usable trail says.
#[derive(Debug, Clone, Copy)]
struct Reading {
    distance_mm: u64,
    /// The part of the ride's time without positions.
    unseen_ms: u64,
}

impl EndedRide<'_> {
    /// Returns the distance by the uploaded trail and by the live positions, in millimetres. Each is `None` if it
    /// is no evidence.
    pub(super) fn distances_mm(self) -> (Option<u64>, Option<u64>) {
        let upload_mm = self.read(&self.trip.meter, self.estimated_mm).map(|it| it.distance_mm);
        let live = self.read(&self.trip.live, upload_mm.unwrap_or(self.estimated_mm));
        // Live positions cannot contradict a way that the car may have driven while it had no network.
        let has_missed_it = |live: &Reading| {
            let missing_mm = upload_mm.unwrap_or(0).saturating_sub(live.distance_mm);
            (1..=meter::reach_mm(TOP_SPEED_KMH, live.unseen_ms)).contains(&missing_mm)
        };
        (upload_mm, live.filter(|live| !has_missed_it(live)).map(|live| live.distance_mm))
    }

    /// Reads a meter, with the last stretch to the drop-off. `None` if most of the way is unknown.
    ///
    /// If the end arrived late, the meter may have run on after it. It cannot be turned back, so it then
    /// reads at most `fallback_mm`.
    fn read(self, meter: &Meter, fallback_mm: u64) -> Option<Reading> {
        let Self { trip, started_at, ended_at, dropoff, estimated_mm } = self;
        let has_run_on = is_after_late_end(trip, meter.settled_at);
        let mut meter = meter.clone();
        if let Some(point) = dropoff.filter(|_| meter.settled_at < ended_at) {
            let last = TrailPoint { point, recorded_at: ended_at, accuracy_m: 0 };
            meter::settle(&mut meter, last, trip.top_speed_kmh);
        }
        let whole_ms = ended_at.since(started_at);
        // The anchor is the last position that the meter believed. Jumps after it have measured nothing.
        let stops_early = meter.anchor?.recorded_at.since(started_at) < whole_ms / 2;

        let Coverage { covered_ms, bridged_mm } = meter.coverage.unwrap_or_default();
        let known_mm = meter.settled_mm.saturating_sub(bridged_mm);
        let unseen_ms = whole_ms.saturating_sub(covered_ms);
        let gaps_ms = if unseen_ms > GAP_MS { unseen_ms } else { 0 };
        // A gap can hide a whole round trip. So assume the quoted speed in it, until the quoted way is complete.
        let at_quoted_speed_mm = gaps_ms.saturating_mul(quoted(&trip.quote).distance_m.into())
            / u64::from(quoted(&trip.quote).duration_s.max(1));
        let unknown_mm =
            at_quoted_speed_mm.min(estimated_mm.saturating_sub(known_mm)).max(bridged_mm);

        let is_usable = meter.taken >= TRAIL_POINTS_MIN
            && !stops_early
            && metres(unknown_mm) <= metres(known_mm);
        let distance_mm =
            if has_run_on { meter.settled_mm.min(fallback_mm) } else { meter.settled_mm };
        is_usable.then_some(Reading { distance_mm, unseen_ms })
    }
}

/// Returns true if the last step of an ended trip arrived late, and a position was recorded after its press.
/// If it arrived at once, a later time only means that the phone's clock is ahead.
pub(crate) fn is_after_late_end(trip: &Trip, recorded_at: WallMs) -> bool {
    trip.transitions.last().is_some_and(|end| end.age_ms.is_some() && recorded_at > end.taken_at())
}
