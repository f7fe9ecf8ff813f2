//! Steps that arrive late, because the phone had no network when the driver pressed the button. The
//! phone says how old a step is, and the step counts from then, within these bounds:
//!
//! | step | counts no earlier than | because |
//! |---|---|---|
//! | arrive, pause, resume, end | the step before it | the driver could have sent it then. Paid waiting still begins when `arrive` is stored |
//! | start, reach a stop | also the car's last live position | a phone that sent positions could have sent the step |
//! | any other | its arrival | it earns a fee, or needs a wait that the cluster has watched |
//!
//! A driver can also press Start late. If they do so away from an exact pickup at which the car has
//! stood, the ride counts from its [`Departure`]. The way in between is a gap of the trail.

use super::{Stamp, pickup};
use crate::pricing::{measure, meter, sphere};
use proto::WallMs;
use proto::record::Trip;
use proto::record::command::{CarLocation, Stay, StepReport, TripStep};
use proto::record::rides::trail::{LivePosition, TrailPoint};

/// A younger step counts from its arrival, in milliseconds. So a plain ride needs no lookup of its
/// car.
pub(super) const AGE_MIN_MS: u32 = 2_000;
/// The way before a late Start counts as if driven at this speed at least, in km/h of the straight
/// line, and after a jam of this many milliseconds. Nobody has watched that time, and the driver
/// may have remembered the button long after the ride.
const SPEED_MIN_KMH: u64 = 10;
const JAM_MAX_MS: u64 = 120_000;

/// How a ride began whose Start was pressed away from the pickup.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Departure {
    /// When the car stood at the pickup.
    pub(super) stay: Stay,
    /// From when the ride counts.
    pub(super) at: WallMs,
    /// Where and when Start was pressed.
    pressed: TrailPoint,
}

/// Notes an Arrive that was pressed at the pickup, in a dead zone. The cluster could not see the
/// car stand there, so the phone's position at the press takes the place of that.
pub(super) fn note_unseen_arrival(trip: &mut Trip, car: CarLocation, taken_at: WallMs) {
    let point = car.report.and_then(|report| report.point);
    if trip.live.unseen.is_some() && point.is_some_and(|point| pickup::is_at(trip, point)) {
        pickup::edit_notes(trip, |notes| notes.arrived_unseen_at = Some(taken_at));
    }
}

/// Returns the departure of a trip whose Start would otherwise count from `taken_at`. `None` for a
/// punctual Start.
pub(super) fn departure(
    trip: &Trip,
    car: CarLocation,
    taken_at: WallMs,
    now: WallMs,
) -> Option<Departure> {
    // The car's position of now says nothing about a step that has waited for the network.
    let point = car.report.and_then(|it| it.point).or(car.at.filter(|_| taken_at == now))?;
    // The leader's memory is more exact, but only the log survives a failover.
    let stood_at = trip.notes().stood_at.or(trip.notes().arrived_unseen_at);
    let stay = car.stay.or(stood_at.map(|at| Stay { since: at, until: at }))?;
    if trip.live.unseen.is_none() || !pickup::has_left(trip, point) {
        return None;
    }
    let slowest_ms = sphere::distance_mm(trip.pickup.point, point) * 36 / (10 * SPEED_MIN_KMH);
    let at = stay.until.max(WallMs(taken_at.0.saturating_sub(slowest_ms + JAM_MAX_MS)));
    let pressed_at = car.report.map_or(now, |report| claimed_at(trip, report, now));
    let pressed = TrailPoint { point, recorded_at: pressed_at, accuracy_m: 0 };
    (at < pressed_at).then_some(Departure { stay, at, pressed })
}

/// Returns true if a step is late, and counts only from the car's last live position.
pub fn needs_last_position(step: &TripStep, report: Option<StepReport>) -> bool {
    matches!(step, TripStep::Start { .. } | TripStep::Reach { .. })
        && report.is_some_and(|report| report.age_ms >= AGE_MIN_MS)
}

/// Returns how long before its arrival a step counts, in milliseconds. `None` if it counts from its
/// arrival.
pub(super) fn accepted_age_ms(
    trip: &Trip,
    step: &TripStep,
    car: CarLocation,
    stamp: Stamp,
) -> Option<u32> {
    use TripStep::{Arrive, End, HandOver, Pause, Reach, Resume, Start};
    if !matches!(
        step,
        Arrive | Start { .. } | Pause | Reach { .. } | Resume | End(_) | HandOver(..)
    ) {
        return None;
    }
    // A region that has taken a trip over gets positions before it can take the repeated steps.
    let is_taken_over = trip.id.region() != stamp.region;
    let seen_at = car.seen_at.filter(|_| needs_last_position(step, car.report) && !is_taken_over);
    let taken_at = claimed_at(trip, car.report?, stamp.at).max(seen_at.unwrap_or_default());
    u32::try_from(stamp.at.since(taken_at)).ok().filter(|age_ms| *age_ms >= AGE_MIN_MS)
}

/// Returns when the phone says that the next step was taken, but no time before the last step.
fn claimed_at(trip: &Trip, report: StepReport, now: WallMs) -> WallMs {
    let earliest = measure::state_changes(trip).next_back().map_or(now, |last| last.taken_at());
    WallMs(now.0.saturating_sub(report.age_ms.into())).max(earliest)
}

/// Lets both meters begin where the driver pressed "start". The first position may come seconds
/// later.
pub(super) fn begin_meters(trip: &mut Trip, report: StepReport, now: WallMs) {
    let Some(point) = report.point else { return };
    let pressed_at = claimed_at(trip, report, now);
    meter::begin_at(&mut trip.meter, point, pressed_at);
    meter::begin_at(&mut trip.live, point, pressed_at);
}

/// Lets both meters begin at the pickup, and gives them the place of a late Start.
pub(super) fn begin_meters_at_pickup(trip: &mut Trip, departure: Departure) {
    let Departure { at, pressed, .. } = departure;
    let setup = measure::setup_from(trip, at);
    meter::begin_at(&mut trip.meter, setup.pickup, at);
    meter::begin_at(&mut trip.live, setup.pickup, at);
    // An app may yet upload earlier points, so this one waits in the reorder buffer.
    meter::add(&mut trip.meter, pressed, setup);
    let seen = LivePosition { fix: pressed, pinged_at: pressed.recorded_at };
    meter::add_live(&mut trip.live, seen, setup);
}

/// Empties the reorder buffer of a trip that has just ended, without the positions from after the
/// press.
pub(super) fn finish_meter(trip: &mut Trip) {
    if let Some((setup, end)) = measure::meter_setup(trip).zip(measure::End::of(trip)) {
        meter::flush(&mut trip.meter, end.is_late.then_some(end.at), setup);
    }
}
