//! A *late ride* is driven although its trip is cancelled. The driver has no network, and meanwhile
//! the rider, the desk or a timer gives up on them. Their steps arrive afterwards.
//!
//! Phones, events and other regions rely on a cancellation being final. So the trip stays
//! cancelled, and keeps a second history, as if it had gone on. [`as_driven`] returns the trip with
//! that history, and the usual rules then measure it, bill it and show it.
//!
//! A driver could invent such a ride, so its bill has a payment of its own that no rule charges.
//! Like a raise, it enters the books only when it is collected, and is no debt while it waits.

use super::{Stamp, StepInitiator, backdating, pickup};
use crate::pricing::{measure, unseen};
use proto::record::command::{CarLocation, StepReport, TripStep};
use proto::record::rides::trip::{Ending, LateRide};
use proto::record::{Initiator, Trip, TripState};
use proto::{PaymentId, WallMs};

/// What a ride without a destination is taken to last, in milliseconds.
const UNQUOTED_MS: u64 = 15 * 60_000;
/// What a jam may add to the shortest ride, in milliseconds.
const JAM_MS: u64 = 10 * 60_000;

/// Returns a cancelled trip as its driver has driven it. `None` if it has no late ride.
pub fn as_driven(trip: &Trip) -> Option<Trip> {
    let LateRide { state, transitions, bill, collection, review } = *trip.late_ride.clone()?;
    Some(Trip { state, transitions, bill, collection, review, late_ride: None, ..trip.clone() })
}

/// Returns the trip with the bill that a payment is for.
pub fn paid_by(trip: Trip, payment: PaymentId) -> Trip {
    as_driven(&trip).filter(|_| payment.is_late_ride()).unwrap_or(trip)
}

/// Returns true if a trip has a late ride whose End has not arrived.
pub fn is_under_way(trip: &Trip) -> bool {
    trip.late_ride.as_ref().is_some_and(|ride| !ride.state.is_over())
}

/// Returns for how long a late ride may still keep its driver from offers, in milliseconds. `None`
/// if the trip has none. The driver has no job for it, and their app may never send its End, so
/// that time is bounded by twice the quote.
pub fn busy_for_ms(trip: &Trip, now: WallMs) -> Option<u64> {
    let ride = as_driven(trip)?;
    let quoted_ms = ride.quote.estimate.map_or(UNQUOTED_MS, |it| u64::from(it.duration_s) * 1_000);
    let started_at = measure::started_at(&ride).filter(|_| !ride.state.is_over());
    Some(started_at.map_or(0, |at| at.plus_ms(2 * quoted_ms + JAM_MS).since(now)))
}

/// Returns true if a driver's step shows that they have driven a cancelled trip. A Start without an
/// age has only lost a race with the cancellation, and the driver sees that at once.
pub fn is_late_report(trip: &Trip, step: &TripStep, report: Option<StepReport>) -> bool {
    let is_late_start =
        matches!(step, TripStep::Start { .. }) && backdating::needs_last_position(step, report);
    let is_end = matches!(step, TripStep::End(_) | TripStep::HandOver(..));
    pickup::was_taken_from_driver(trip) && (is_late_start || is_end)
}

/// Stores a changed result of [`as_driven`] in its trip.
pub(crate) fn store(trip: &mut Trip, ride: Trip) {
    let Trip { state, transitions, bill, collection, review, .. } = ride;
    trip.late_ride = Some(Box::new(LateRide { state, transitions, bill, collection, review }));
    // The cancellation has no use for these.
    (trip.meter, trip.live, trip.waited_ms) = (ride.meter, ride.live, ride.waited_ms);
    (trip.ending, trip.terminal_slip) = (ride.ending, ride.terminal_slip);
    (trip.route, trip.handover) = (ride.route, ride.handover);
}

/// Returns the ride to which a driver's step of a cancelled trip applies. `None` if the step
/// neither continues a late ride, nor shows that there is one.
pub(crate) fn resume(
    trip: &Trip,
    step: &TripStep,
    report: Option<StepReport>,
    stamp: Stamp,
) -> Option<Trip> {
    use TripStep::{Cash, End, HandOver, Pause, Reach, Resume, Terminal};
    if trip.late_ride.is_some() {
        let is_ride_step = matches!(
            step,
            Pause | Reach { .. } | Resume | End(_) | HandOver(..) | Cash { .. } | Terminal { .. }
        );
        return as_driven(trip).filter(|_| is_ride_step);
    }
    if !is_late_report(trip, step, report) {
        return None;
    }
    // The payer's consent takes the place of the PIN.
    let mut ride = Trip { bill: None, review: None, code: None, after: None, ..trip.clone() };
    ride.state = ride.transitions.pop()?.from?;
    unseen::track(&mut ride);
    if pickup::is_before_start(&ride) && !matches!(step, TripStep::Start { .. }) {
        start_as_quoted(&mut ride, report.unwrap_or_default(), stamp);
    }
    Some(ride)
}

/// Starts a ride of which only the End is known: at the pickup, and its quoted time before that
/// End.
fn start_as_quoted(ride: &mut Trip, end: StepReport, stamp: Stamp) {
    let quoted_ms = ride.quote.estimate.map_or(u32::MAX, |it| it.duration_s.saturating_mul(1_000));
    let point = (!ride.pickup.is_approximate).then_some(ride.pickup.point);
    let report = Some(StepReport { age_ms: end.age_ms.saturating_add(quoted_ms), point });
    take_step(ride, &TripStep::Start { pin: None }, report, stamp);
    ride.waited_ms = 0;
}

/// Returns an abandoned trip as if it had ended now. `None` if it never started.
pub(crate) fn of_abandoned(trip: &Trip, stamp: Stamp) -> Option<Trip> {
    let mut ride = as_driven(trip).unwrap_or_else(|| trip.clone());
    if pickup::is_before_start(&ride) {
        return None;
    }
    take_step(&mut ride, &TripStep::End(Ending::default()), None, stamp);
    Some(ride).filter(|it| it.state == TripState::Completed)
}

fn take_step(ride: &mut Trip, step: &TripStep, report: Option<StepReport>, stamp: Stamp) {
    let car = CarLocation { report, ..CarLocation::default() };
    let initiator = StepInitiator { by: Initiator::System, driver: None, rider: None, car };
    let taken = super::step(ride, step, initiator, stamp, &mut Vec::new());
    debug_assert_eq!(taken, Ok(()), "the system may start and end any ride");
}
