//! Steps that arrive late, because the phone had no network when the driver pressed the button. The
//! phone says how old a step is, and the step counts from then, within these bounds:
//!
//! | step | counts no earlier than | because |
//! |---|---|---|
//! | arrive, pause, resume, end | the step before it | the driver could have sent it then. Paid waiting still begins when `arrive` is stored |
//! | start, reach a stop | also the car's last live position | a phone that sent positions could have sent the step |
//! | any other | its arrival | it earns a fee, or needs a wait that the cluster has watched |

use super::Stamp;
use crate::pricing::{measure, meter};
use proto::WallMs;
use proto::record::Trip;
use proto::record::command::{CarLocation, StepReport, TripStep};

/// A younger step counts from its arrival, in milliseconds. So a plain ride needs no lookup of its
/// car.
const AGE_MIN_MS: u32 = 2_000;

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

/// Empties the reorder buffer of a trip that has just ended, without the positions from after the
/// press.
pub(super) fn finish_meter(trip: &mut Trip) {
    if let Some((setup, end)) = measure::meter_setup(trip).zip(measure::End::of(trip)) {
        meter::flush(&mut trip.meter, end.is_late.then_some(end.at), setup);
    }
}
