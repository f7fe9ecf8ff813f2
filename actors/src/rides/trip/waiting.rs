//! A driver who waits for a rider at the pickup, or for a recipient at the destination. After the trip's
//! `no_show_ms` they may give up, and earn a fee or a second fare. So the cluster does not take their word:
//!
//! * The time is that of the log, and begins at the booked time of the pickup at the earliest.
//! * The last position of the car must be at the place.
//! * The leader looks for the car while it waits. The time begins again whenever the car is elsewhere or
//!   sends no position, so it does not help to report the arrival early.
//!
//! A step that fails these checks is refused. So it costs the rider nothing, and an honest driver with a
//! bad signal can try again. Staff need not wait.

use super::Mover;
use crate::pricing::fare;
use proto::record::{Initiator, Trip, TripState};
use proto::{Code, Point, WallMs};

/// Returns where the driver says that they wait, and since when. `None` if they do not wait.
pub fn place(trip: &Trip) -> Option<(Point, WallMs)> {
    let entered = trip.transitions.iter().rfind(|step| step.from != Some(step.to))?.at;
    match trip.state {
        TripState::Arrived => {
            Some((trip.pickup.point, entered.max(trip.pickup_at.unwrap_or_default())))
        }
        TripState::Paused if trip.handover.is_some() && !trip.is_returned() => {
            Some((trip.destination.point, entered))
        }
        TripState::Assigned
        | TripState::InProgress
        | TripState::Paused
        | TripState::Completed
        | TripState::Cancelled => None,
    }
}

/// Returns from when the driver may give up, if their car stays at the place.
pub fn ends_at(trip: &Trip) -> Option<WallMs> {
    place(trip).map(|(_, since)| since.plus_ms(trip.no_show_ms.into()))
}

/// Checks that the driver has waited long enough.
pub(super) fn check(trip: &Trip, mover: Mover, at: WallMs) -> Result<(), Code> {
    let (place, since) = place(trip).ok_or(Code::WaitLonger)?;
    let away_at = mover.car.away_at.filter(|_| trip.top_speed_kmh > 0);
    let waited_ms = at.since(since.max(away_at.unwrap_or_default()));
    check_place(trip, place, mover)?;
    let has_waited = waited_ms >= trip.no_show_ms.into() || mover.by == Initiator::System;
    if has_waited { Ok(()) } else { Err(Code::WaitLonger) }
}

/// Checks that the car of a driver who takes a step is at its place.
pub(super) fn check_place(trip: &Trip, place: Point, mover: Mover) -> Result<(), Code> {
    let is_believed = mover.by == Initiator::System || trip.top_speed_kmh == 0;
    let is_there = mover.car.at.is_some_and(|car| fare::is_at(place, car));
    if is_believed || is_there { Ok(()) } else { Err(Code::NotAtPlace) }
}
