//! The state machine of a trip: a table of steps, and the parties that may take them.
//!
//! | from \ step | arrive | start | pause | resume | end | cancel |
//! |---|---|---|---|---|---|---|
//! | assigned | arrived | in progress | not started | not started | not started | cancelled |
//! | arrived | same | in progress | not started | not started | not started | cancelled |
//! | in progress | already started | already started | paused | not paused | completed | in progress |
//! | paused | already started | already started | already paused | in progress | completed | in progress |
//! | completed | already ended | already ended | already ended | already ended | already ended | already completed |
//! | cancelled | cancelled | cancelled | cancelled | cancelled | cancelled | cancelled |
//!
//! The report about cash follows a completed trip, and changes only who collects the fare.

use crate::payments::payment;
use crate::pricing::{fare, meter};
use proto::record::Initiator;
use proto::record::command::{CodeRule, TripStep};
use proto::record::events::event::EventKind;
use proto::record::payments::Method;
use proto::record::people::party::Pin;
use proto::record::rides::booking::{Booking, Offer, OfferState};
use proto::record::rides::trail::{Meter, TrailPiece, TrailPoint};
use proto::record::rides::trip::{
    DriverCard, Earned, RiderCard, StartCode, TRIES_MAX, Transition, Trip, TripState,
};
use proto::{Code, DriverId, Point, RegionId, RiderId, TripId, WallMs};

/// Maximum number of transitions of a trip. It allows 100 pauses, more than a day of errands needs.
/// Beyond it a pause is refused, so that the trip can still be ended.
pub const TRANSITIONS_MAX: usize = 208;

/// The cancel reason of a trip that ended because its booking changed to a better driver.
pub const REASSIGNED: &str = "REASSIGNED";
/// The cancel reason of what a rider had instead of a trip that a phone has brought back.
pub const RESTORED: &str = "RESTORED";
/// The cancel reason of a trip that a phone has brought back too late.
pub const OUTDATED: &str = "OUTDATED";
/// The reason of the end of a trip that another region has ended before.
pub const SETTLED: &str = "SETTLED";
/// The reasons that only the cluster gives. They decide who is informed of the end of a trip.
pub const OWN_REASONS: [&str; 4] = [REASSIGNED, RESTORED, OUTDATED, SETTLED];

/// The parties of a new trip.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Parties {
    pub rider: RiderCard,
    /// The rider's own start code.
    pub pin: Option<Pin>,
    pub driver: DriverCard,
    /// The rule for the code that starts the trip.
    pub code: CodeRule,
    /// The highest mean speed of the ride, in km/h; 0 for no limit.
    pub top_speed_kmh: u32,
}

/// Creates the trip for the accepted offer of a booking. `None` if the booking has no accepted
/// offer.
pub fn create(
    booking: &Booking,
    id: TripId,
    parties: Parties,
    at: WallMs,
    events: &mut Vec<EventKind>,
) -> Option<Trip> {
    let pin = match parties.code {
        CodeRule::None => None,
        CodeRule::Trip(digits) => Some(digits),
        CodeRule::RiderOr(digits) => Some(parties.pin.unwrap_or(digits)),
    };
    let accepted = |(_, state): &&(Offer, OfferState)| *state == OfferState::Accepted;
    let (offer, _) = booking.offers.iter().find(accepted)?;
    let mut trip = Trip {
        id,
        booking: booking.id,
        offer: offer.id,
        rider: booking.rider,
        driver: offer.driver,
        pickup: booking.pickup.clone(),
        destination: booking.destination.clone(),
        state: TripState::Assigned,
        transitions: Vec::new(),
        release_due: false,
        driver_card: parties.driver,
        rider_card: parties.rider,
        code: pin.map(|pin| StartCode { pin, wrong: 0 }),
        quote: booking.quote,
        meter: Meter::default(),
        live: Meter::default(),
        ending: None,
        bill: None,
        method: booking.method,
        replaced_by: None,
        top_speed_kmh: parties.top_speed_kmh,
        was_away: false,
    };
    note(&mut trip, None, Initiator::Driver, "", Stamp { at, region: id.region() }, events);
    Some(trip)
}

/// Returns the state after a step, or the error of the table above.
pub fn next(from: TripState, step: &TripStep) -> Result<TripState, Code> {
    use TripState::{Arrived, Assigned, Cancelled, Completed, InProgress, Paused};
    match (from, step) {
        (Assigned | Arrived, TripStep::Arrive) => Ok(Arrived),
        (Assigned | Arrived, TripStep::Start { .. }) => Ok(InProgress),
        (Assigned | Arrived, TripStep::Cancel { .. }) => Ok(Cancelled),
        (Assigned | Arrived, TripStep::Pause | TripStep::Resume | TripStep::End(_)) => {
            Err(Code::TripNotStarted)
        }
        (InProgress, TripStep::Pause) => Ok(Paused),
        (Paused, TripStep::Resume) => Ok(InProgress),
        (InProgress | Paused, TripStep::End(_)) => Ok(Completed),
        (InProgress | Paused, TripStep::Arrive | TripStep::Start { .. }) => {
            Err(Code::TripAlreadyStarted)
        }
        (InProgress | Paused, TripStep::Cancel { .. }) => Err(Code::CannotCancelInProgress),
        (InProgress, TripStep::Resume) => Err(Code::TripNotPaused),
        (Paused, TripStep::Pause) => Err(Code::TripAlreadyPaused),
        (Completed, TripStep::Cash { .. }) => Ok(Completed),
        (Assigned | Arrived | InProgress | Paused | Cancelled, TripStep::Cash { .. }) => {
            Err(Code::CashNotDue)
        }
        (Completed, TripStep::Cancel { .. }) => Err(Code::TripAlreadyCompleted),
        (
            Completed,
            TripStep::Arrive
            | TripStep::Start { .. }
            | TripStep::Pause
            | TripStep::Resume
            | TripStep::End(_),
        ) => Err(Code::TripAlreadyEnded),
        (
            Cancelled,
            TripStep::Arrive
            | TripStep::Start { .. }
            | TripStep::Pause
            | TripStep::Resume
            | TripStep::End(_)
            | TripStep::Cancel { .. },
        ) => Err(Code::TripCancelled),
    }
}

/// The party that takes a step.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Mover {
    /// The role.
    pub by: Initiator,
    /// The driver's id, if a driver takes the step.
    pub driver: Option<DriverId>,
    /// The rider's id, if a rider takes the step.
    pub rider: Option<RiderId>,
    /// Where the car is, if the step cancels a trip after the arrival. `None` if that is unknown.
    pub car: Option<Point>,
}

/// When and where a trip moves.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Stamp {
    /// The time of the command.
    pub at: WallMs,
    /// The region of this cluster.
    pub region: RegionId,
}

/// Moves a trip. Only its own driver drives it, and only its own parties cancel it.
///
/// A refused step changes nothing, except that a wrong code uses up one try.
pub fn step(
    trip: &mut Trip,
    step: &TripStep,
    mover: Mover,
    stamp: Stamp,
    events: &mut Vec<EventKind>,
) -> Result<(), Code> {
    let own = match mover.by {
        Initiator::Driver => mover.driver == Some(trip.driver),
        Initiator::Rider => mover.rider == Some(trip.rider),
        Initiator::System => true,
    };
    match (own, mover.by, step) {
        (false, Initiator::Driver, _) => return Err(Code::UnauthorizedDriver),
        (false, Initiator::Rider | Initiator::System, _) => return Err(Code::Unauthorized),
        (true, Initiator::Driver | Initiator::System, _)
        | (true, Initiator::Rider, TripStep::Cancel { .. }) => {}
        (true, Initiator::Rider, _) => return Err(Code::UnauthorizedDriver),
    }
    let to = next(trip.state, step)?;
    if let TripStep::Cash { paid } = step {
        return payment::report_cash(trip, *paid);
    }
    if to == trip.state {
        return Ok(());
    }
    if to == TripState::Paused && trip.transitions.len() + 4 > TRANSITIONS_MAX {
        return Err(Code::TripAlreadyPaused);
    }
    if let TripStep::Start { pin } = step
        && mover.by == Initiator::Driver
    {
        unlock(trip, *pin)?;
    }
    let from = trip.state;
    trip.state = to;
    trip.release_due = to.is_over();
    let reason = match step {
        TripStep::Cancel { reason } => {
            let is_there = mover.car.is_some_and(|car| fare::is_at_pickup(trip, car, 0));
            trip.was_away = from == TripState::Arrived && trip.top_speed_kmh > 0 && !is_there;
            reason.as_str()
        }
        TripStep::End(ending) => {
            trip.ending = Some(*ending);
            ""
        }
        TripStep::Arrive
        | TripStep::Start { .. }
        | TripStep::Pause
        | TripStep::Resume
        | TripStep::Cash { .. } => "",
    };
    note(trip, Some(from), mover.by, reason, stamp, events);
    if to.is_over() {
        meter::finish(&mut trip.meter, trip.top_speed_kmh);
        trip.bill = fare::bill(trip);
    }
    if to == TripState::Cancelled && trip.method == Method::Cash {
        trip.method = Method::Card; // the driver does not meet the rider to collect a fee
    }
    Ok(())
}

/// Ends a trip whose booking changed to a better driver. It has no bill.
pub fn leave(trip: &mut Trip, stamp: Stamp, events: &mut Vec<EventKind>) {
    close(trip, TripState::Cancelled, REASSIGNED, stamp, events);
}

/// Ends a trip without a step of its parties, in any state. It has no bill.
pub fn close(
    trip: &mut Trip,
    to: TripState,
    reason: &str,
    stamp: Stamp,
    events: &mut Vec<EventKind>,
) {
    let from = trip.state;
    (trip.state, trip.release_due) = (to, true);
    note(trip, Some(from), Initiator::System, reason, stamp, events);
}

/// Checks the code that starts the trip. A wrong code uses up one try.
fn unlock(trip: &mut Trip, given: Option<Pin>) -> Result<(), Code> {
    let Some(code) = &mut trip.code else { return Ok(()) };
    if code.wrong >= TRIES_MAX {
        return Err(Code::OtpTriesExceeded);
    }
    match given {
        Some(given) if given == code.pin => Ok(()),
        Some(_) => {
            code.wrong += 1;
            Err(Code::InvalidOtp)
        }
        None => Err(Code::InvalidOtp),
    }
}

/// Adds the positions that the driver's phone recorded to a trip's distance. Returns the new ones.
/// Positions from before the start do not count, nor do those for a trip that is over.
pub fn trail(trip: &mut Trip, driver: DriverId, piece: &TrailPiece, at: WallMs) -> Vec<TrailPoint> {
    let Some(started_at) = fare::started_at(trip) else { return Vec::new() };
    if driver != trip.driver || trip.state.is_over() {
        return Vec::new();
    }
    let is_first = trip.meter.taken == 0;
    let mut points = piece.points();
    points.retain(|point| {
        meter::belongs(point, started_at, at)
            && meter::add(&mut trip.meter, *point, trip.top_speed_kmh)
    });
    if let Some(first) = points.iter().min_by_key(|point| point.recorded_at).filter(|_| is_first) {
        check_start(trip, first, at.since(started_at));
    }
    points
}

/// Notes if the first position of a trail is too far from the pickup. `since_ms` bounds how far the
/// car has come since the start. It is the log's time, because the phone's is the driver's word.
fn check_start(trip: &mut Trip, first: &TrailPoint, since_ms: u64) {
    let driven_mm = meter::reach_mm(trip.top_speed_kmh, since_ms);
    let slack_mm = driven_mm.saturating_add(u64::from(first.accuracy_m) * 1_000);
    trip.was_away |= !fare::is_at_pickup(trip, first.point, slack_mm);
}

/// Adds a live position of the driver to a trip's distance. Returns true if that changed the trip.
/// Positions from before the start do not count, nor do those for a trip that is over.
pub fn sighted(trip: &mut Trip, point: TrailPoint, at: WallMs) -> bool {
    let Some(started_at) = fare::started_at(trip) else { return false };
    let is_added = !trip.state.is_over()
        && meter::belongs(&point, started_at, at)
        && meter::add_live(&mut trip.live, point, trip.top_speed_kmh);
    if is_added && trip.live.taken == 1 {
        check_start(trip, &point, at.since(started_at));
    }
    is_added
}

/// Returns what it would cost the rider to cancel a trip now, in minor units. Fails as the
/// cancellation would.
pub fn cancellation_fee(
    mut trip: Trip,
    booking: &Booking,
    car: Option<Point>,
    stamp: Stamp,
) -> Result<u64, Code> {
    let mover = Mover { by: Initiator::Rider, driver: None, rider: Some(trip.rider), car };
    let cancel = TripStep::Cancel { reason: String::new() };
    step(&mut trip, &cancel, mover, stamp, &mut Vec::new())?;
    let bill = trip.bill.filter(|_| !fare::was_driver_late(&trip, booking));
    Ok(bill.map_or(0, |bill| bill.total_minor()))
}

/// Returns the amounts that an ended trip earned. `None` if the trip has no bill.
pub fn earned(trip: &Trip) -> Option<Earned> {
    let bill = trip.bill?;
    let total_minor = bill.total_minor();
    let driver_minor = bill.driver_minor();
    let currency = trip.quote.tariff.currency;
    Some(Earned { currency, total_minor, driver_minor, method: trip.method, doubt: bill.doubt() })
}

fn note(
    trip: &mut Trip,
    from: Option<TripState>,
    by: Initiator,
    reason: &str,
    Stamp { at, region }: Stamp,
    events: &mut Vec<EventKind>,
) {
    let to = trip.state;
    let sequence = u32::try_from(trip.transitions.len() + 1).unwrap_or(u32::MAX);
    let reason = reason.into();
    trip.transitions.push(Transition { sequence, from, to, by, reason, at, region });
    events.push(EventKind::TripMoved { from, to, by });
}
