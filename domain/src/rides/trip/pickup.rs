//! Until the driver's Start arrives, the cluster does not know whether the rider is aboard. A
//! driver can forget the button, press it in a dead zone, or cancel with the rider in the car. And
//! a silent phone can be dead, or only hidden behind a navigation app.
//!
//! The rider knows which case it is, so the cluster tells them and lets them decide. Where it must
//! guess, a wrong guess does no harm:
//!
//! | situation | rule |
//! |---|---|
//! | the driver is [overdue](is_overdue) | the rider may cancel without a fee, or ask for another car |
//! | the car has [reached](reached_at) the pickup | it is never replaced automatically |
//! | a ride loses a car that [may have its rider](may_have_rider) | the next car earns no fee for a no-show or a cancellation |
//! | the car [leaves](has_left) without a Start | a later Start counts from the end of its [stay](PickupWatch::stay) |
//! | a driver's steps arrive after the cancellation | they make a [late ride](super::late_ride) |
//! | a rider calls for help | the emergency names their [lost cars](remember_lost) too |

use crate::geo::distance_m;
use crate::pricing::fare::DRIVER_LATE_MS;
use crate::replay::Rules;
use proto::record::command::Stay;
use proto::record::events::event::EventKind;
use proto::record::positions::is_coarse;
use proto::record::rides::trip::{PickupNotes, PickupObservation, Transition};
use proto::record::{Initiator, Rider, Trip, TripState};
use proto::rpc::LastPosition;
use proto::{MonoMs, Point, WallMs};

/// A car within this distance is at the pickup, in metres.
pub const AT_PICKUP_M: u32 = 100;
/// A car beyond this distance has left the pickup, in metres. A nearer one may only be parked.
const LEFT_PICKUP_M: u32 = 300;
/// How long a trip that has ended still belongs to its rider's emergency, in milliseconds.
pub const RECENT_TRIP_MS: u64 = 30 * 60 * 1_000;
/// Maximum number of lost trips in a rider's record. One ride can have six cars.
const LOST_TRIPS_MAX: usize = 8;
/// A car stands if two successive lookups find it within this distance, in metres. At the leader's
/// interval of five seconds, that is walking pace plus the noise of GPS.
const STANDING_M: u32 = 15;
/// How long the driver of a standing car has for Arrive, before the log notes the car's arrival.
const ARRIVE_TIMEOUT_MS: u64 = 30_000;
/// How long lookups must fail in a row, before the driver counts as silent, in milliseconds. A
/// single lookup also fails while a node is being replaced.
const SILENCE_CONFIRMED_MS: u64 = 10_000;

/// Returns true if the trip has neither started nor ended.
pub const fn is_before_start(trip: &Trip) -> bool {
    matches!(trip.state, TripState::Assigned | TripState::Arrived)
}

/// Returns true if a car is at the pickup of a trip.
pub fn is_at(trip: &Trip, car: Point) -> bool {
    distance_m(car, trip.pickup.point) <= AT_PICKUP_M
}

/// Returns true if a car is well away from the pickup. At a guessed pin, nobody knows that.
pub fn has_left(trip: &Trip, car: Point) -> bool {
    !trip.pickup.is_approximate && distance_m(car, trip.pickup.point) > LEFT_PICKUP_M
}

/// Returns when the car reached the pickup, by its driver's word or by its position.
pub fn reached_at(trip: &Trip) -> Option<WallMs> {
    let arrival = trip.transitions.iter().find(|step| step.to == TripState::Arrived);
    arrival.map(|step| step.at).or(trip.notes().stood_at)
}

/// Returns true if a rider need not wait for their driver any longer: the driver is silent past the
/// promised time, or is five minutes late. Silence alone is not enough, because honest drivers
/// navigate with our page hidden. `has_arrived` is true if the car waits at the pickup.
pub fn is_overdue(trip: &Trip, is_silent: bool, has_arrived: bool, now: WallMs) -> bool {
    let promised_at = trip.spec.pickup_by;
    is_silent && now >= promised_at || !has_arrived && now.since(promised_at) > DRIVER_LATE_MS
}

/// Returns true if the rider of a cancelled trip may be in its car, or may still get in.
pub fn may_have_rider(trip: &Trip) -> bool {
    let was_late = trip.transitions.last().is_some_and(|last| last.at >= trip.spec.pickup_by);
    reached_at(trip).is_some() || was_late
}

/// Returns true if a trip is cancelled, and its driver may not know of that.
pub fn was_taken_from_driver(trip: &Trip) -> bool {
    let is_own = |last: &Transition| last.by == Initiator::Driver && last.staff.is_none();
    trip.state == TripState::Cancelled && !trip.transitions.last().is_some_and(is_own)
}

/// Changes the notes of a trip.
pub fn edit_notes(trip: &mut Trip, change: impl FnOnce(&mut PickupNotes)) {
    let mut notes = trip.notes();
    change(&mut notes);
    trip.pickup_notes = Some(notes).filter(|notes| *notes != PickupNotes::default());
}

/// Stores an observation, unless a step of the driver has made it obsolete.
pub(crate) fn note(
    trip: &mut Trip,
    seen: PickupObservation,
    at: WallMs,
    rules: Rules,
    events: &mut Vec<EventKind>,
) {
    let is_departure = trip.state == TripState::Arrived && seen == PickupObservation::CarStood;
    if trip.state != TripState::Assigned && !(is_departure && rules.fills_in_by_road) {
        return;
    }
    edit_notes(trip, |notes| match seen {
        PickupObservation::CarStood => notes.stood_at = notes.stood_at.or(Some(at)),
        PickupObservation::DriverOverdue => {
            events.extend((!notes.is_rider_warned).then_some(EventKind::DriverOverdue));
            notes.is_rider_warned = true;
        }
    });
}

/// Adds a trip that has just ended to its rider's lost trips if it was cancelled, and forgets those
/// that are no longer recent.
pub fn remember_lost(rider: &mut Rider, trip: &Trip, at: WallMs) {
    let mut lost = rider.lost_trips.take().unwrap_or_default();
    lost.retain(|(_, ended_at)| at.since(*ended_at) <= RECENT_TRIP_MS);
    if trip.state == TripState::Cancelled && trip.handover.is_none() && !rider.id.is_street() {
        lost.push((trip.id, at));
    }
    lost.drain(..lost.len().saturating_sub(LOST_TRIPS_MAX));
    rider.lost_trips = Some(lost).filter(|lost| !lost.is_empty());
}

/// What the leader remembers of a car before the Start. It is in memory only.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct PickupWatch {
    /// The result of the last lookup, if it was exact.
    pub position: Option<Point>,
    /// The last time in which the car stood at the pickup.
    pub stay: Option<Stay>,
    /// Whether the last lookup belongs to that stay.
    is_staying: bool,
    /// When the car was first found standing there.
    stood_at: Option<MonoMs>,
    /// Since when lookups have found no position.
    missing_since: Option<MonoMs>,
}

impl PickupWatch {
    /// Takes the result of a lookup, and returns what the trip must store now. It returns the same
    /// again until the trip has it.
    pub fn observe(
        &mut self,
        trip: &Trip,
        car: Option<LastPosition>,
        now: MonoMs,
        wall: WallMs,
    ) -> Option<PickupObservation> {
        self.missing_since = car.is_none().then(|| self.missing_since.unwrap_or(now));
        let is_silent = self.missing_since.is_some_and(|at| now.since(at) >= SILENCE_CONFIRMED_MS);
        let position = car.filter(|car| !is_coarse(car.accuracy_m)).map(|car| car.point);
        let [before, at_pickup] = [std::mem::replace(&mut self.position, position), position]
            .map(|car| car.filter(|car| is_at(trip, *car)));
        let is_standing =
            before.zip(at_pickup).is_some_and(|(a, b)| distance_m(a, b) <= STANDING_M);
        if is_standing {
            self.stood_at.get_or_insert(now);
        }
        // After Arrive, one lookup is enough to believe the driver.
        let has_arrived = trip.state == TripState::Arrived;
        let goes_on = self.stay.filter(|_| self.is_staying);
        self.is_staying = at_pickup.is_some() && (self.is_staying || is_standing || has_arrived);
        if let Some(until) = car.filter(|_| self.is_staying).map(|car| car.pinged_at.min(wall)) {
            self.stay = Some(Stay { since: goes_on.map_or(until, |stay| stay.since), until });
        }

        let notes = trip.notes();
        if has_arrived {
            let has_left = self.stay.is_some() && position.is_some_and(|car| has_left(trip, car));
            return (has_left && notes.stood_at.is_none()).then_some(PickupObservation::CarStood);
        }
        // Most drivers press Arrive in time, which says the same without a further log entry.
        let has_missed_arrive = |stood_at| {
            let is_due = wall >= trip.spec.pickup_by && now.since(stood_at) >= ARRIVE_TIMEOUT_MS;
            at_pickup.is_none() || is_due
        };
        if notes.stood_at.is_none() && self.stood_at.is_some_and(has_missed_arrive) {
            return Some(PickupObservation::CarStood);
        }
        (!notes.is_rider_warned && is_overdue(trip, is_silent, at_pickup.is_some(), wall))
            .then_some(PickupObservation::DriverOverdue)
    }
}
