//! A driver who waits for a rider at the pickup, or for a recipient at the destination. After the
//! trip's `no_show_ms` they may give up, and earn a fee or a second fare. So the cluster does not
//! take their word:
//!
//! * The time is that of the log, and begins at the booked time of the pickup at the earliest.
//! * The last position of the car must be at the place.
//! * The leader looks for the car while it waits. The time begins again whenever the car is
//!   elsewhere or sends no position, so it does not help to report the arrival early.
//! * A coarse fix proves nothing, so the previous verdict stands.
//!
//! A step that fails these checks is refused. So it costs the rider nothing, and an honest driver
//! with a bad signal can try again. Staff need not wait. If the pin of the place is only a guess,
//! nobody knows where the car should be, so the driver may give up anywhere. But they earn only for
//! the time in which the car was at that pin.
//!
//! The same time and the same checks decide what the rider of a private ride pays for the wait.

use super::StepInitiator;
use crate::geo;
use crate::pricing::meter;
use proto::record::command::Stay;
use proto::record::positions::is_coarse;
use proto::record::rides::itinerary::SharingMode;
use proto::record::{Initiator, Place, Trip, TripState};
use proto::rpc::LastPosition;
use proto::{Code, Point, WallMs};

/// The longest wait that a rider pays for, in milliseconds.
const CHARGED_MAX_MS: u32 = 30 * 60 * 1_000;

/// Returns where the driver says that they wait, and since when. `None` if they do not wait.
pub fn place(trip: &Trip) -> Option<(&Place, WallMs)> {
    let entered = trip.transitions.iter().rfind(|step| step.from != Some(step.to))?.at;
    match trip.state {
        TripState::Arrived => Some((&trip.pickup, entered.max(trip.pickup_at.unwrap_or_default()))),
        TripState::Paused if trip.handover.is_some() && !trip.is_returned() => {
            Some((trip.dropoff()?, entered))
        }
        TripState::Assigned
        | TripState::InProgress
        | TripState::Paused
        | TripState::Completed
        | TripState::Cancelled => None,
    }
}

/// Returns true if the position of the car must prove that it is at this place.
pub(super) const fn needs_position(trip: &Trip, place: &Place) -> bool {
    trip.top_speed_kmh > 0 && !place.is_approximate
}

/// Returns where a car counts as being. While it waits, a coarse fix leaves it where the `previous`
/// check found it. Before the first check, it is enough that the place is within the fix's radius.
pub fn car_position(trip: &Trip, seen: LastPosition, previous: Option<Point>) -> Point {
    let Some((place, _)) = place(trip).filter(|_| is_coarse(seen.accuracy_m)) else {
        return seen.point;
    };
    let may_be_there = geo::distance_m(place.point, seen.point) <= seen.accuracy_m.into();
    previous.unwrap_or(if may_be_there { place.point } else { seen.point })
}

/// Returns from when the driver may give up, if their car stays at the place.
pub fn ends_at(trip: &Trip) -> Option<WallMs> {
    place(trip).map(|(_, since)| since.plus_ms(trip.no_show_ms.into()))
}

/// Returns true if a trip that starts at this time may cost a wait. Only then does the start need
/// the position of the car.
pub fn is_past_free_time(trip: &Trip, at: WallMs) -> bool {
    let free_ms = u64::from(trip.quote.tariff.wait_free_ms);
    trip.spec.sharing == SharingMode::Private
        && place(trip).is_some_and(|(_, since)| at.since(since) > free_ms)
}

/// Returns the wait that the rider pays for if the trip starts now, in milliseconds.
pub(super) fn charged_ms(trip: &Trip, initiator: StepInitiator, at: WallMs) -> Option<u32> {
    let (place, since) = place(trip).filter(|_| is_past_free_time(trip, at))?;
    check_place(trip, place, initiator).ok()?;
    beyond_free_time_ms(trip, waited_ms(trip, place, since, initiator, at))
}

/// Returns the same for a car that has left the pickup without a Start.
pub(super) fn charged_for_stay_ms(trip: &Trip, stay: Stay) -> Option<u32> {
    let (_, since) = place(trip).filter(|_| is_past_free_time(trip, stay.until))?;
    beyond_free_time_ms(trip, stay.until.since(since.max(stay.since)))
}

fn beyond_free_time_ms(trip: &Trip, waited_ms: u64) -> Option<u32> {
    let waited_ms = u32::try_from(waited_ms).unwrap_or(u32::MAX);
    let charged_ms = waited_ms.saturating_sub(trip.quote.tariff.wait_free_ms);
    Some(charged_ms.min(CHARGED_MAX_MS)).filter(|ms| *ms > 0)
}

/// Returns for how long the car has been at a guessed pickup without a break, in milliseconds.
/// `None` if the pin is exact, or if the step is believed without a position.
pub fn at_guessed_pin_ms(trip: &Trip, initiator: StepInitiator, at: WallMs) -> Option<u64> {
    let (pickup, since) = place(trip).filter(|_| trip.state == TripState::Arrived)?;
    let is_there = initiator.car.at.is_some_and(|car| meter::is_at(pickup.point, car));
    let since = since.max(initiator.car.away_at.unwrap_or_default());
    (pickup.is_approximate && trip.top_speed_kmh > 0 && initiator.by != Initiator::System)
        .then(|| if is_there { at.since(since) } else { 0 })
}

/// Limits what a Start or a no-show has just earned to the result of [`at_guessed_pin_ms`].
pub fn limit_to_proven(trip: &mut Trip, proven_ms: u64) {
    let charged_ms = proven_ms.saturating_sub(trip.quote.tariff.wait_free_ms.into());
    trip.waited_ms = trip.waited_ms.min(charged_ms.try_into().unwrap_or(u32::MAX));
    if super::is_no_show(trip) && proven_ms < trip.no_show_ms.into() {
        trip.bill = None;
    }
}

/// Returns for how long the car has been at its place without a break, in milliseconds.
fn waited_ms(
    trip: &Trip,
    place: &Place,
    since: WallMs,
    initiator: StepInitiator,
    at: WallMs,
) -> u64 {
    let away_at = initiator.car.away_at.filter(|_| needs_position(trip, place));
    at.since(since.max(away_at.unwrap_or_default()))
}

/// Checks that the driver has waited long enough.
pub(super) fn check(trip: &Trip, initiator: StepInitiator, at: WallMs) -> Result<(), Code> {
    let (place, since) = place(trip).ok_or(Code::WaitLonger)?;
    let waited_ms = waited_ms(trip, place, since, initiator, at);
    check_place(trip, place, initiator)?;
    let has_waited = waited_ms >= trip.no_show_ms.into() || initiator.by == Initiator::System;
    if has_waited { Ok(()) } else { Err(Code::WaitLonger) }
}

/// Checks that the car of a driver who takes a step is at its place.
pub(super) fn check_place(
    trip: &Trip,
    place: &Place,
    initiator: StepInitiator,
) -> Result<(), Code> {
    let is_believed = initiator.by == Initiator::System || !needs_position(trip, place);
    let is_there = initiator.car.at.is_some_and(|car| meter::is_at(place.point, car));
    if is_believed || is_there { Ok(()) } else { Err(Code::NotAtPlace) }
}
