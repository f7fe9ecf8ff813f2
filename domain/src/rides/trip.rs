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
//! After a completed cash ride, the driver reports the payment. That step leaves the state as it
//! is.
//!
//! Each remaining step behaves like a step of the table above, with an additional condition:
//!
//! | step | like | condition |
//! |---|---|---|
//! | reach a stop | pause | the stop is ahead, and the car is there: [`route`] |
//! | change the stops | none: the state stays | the ride is private: [`route`] |
//! | no-show | cancel, after the arrival | the car has waited at the pickup: [`waiting`] |
//! | undeliverable | resume | the car has waited at the destination: [`waiting`] |
//! | hand over | end | the proof of delivery is valid |
//! | replace | cancel, before the arrival | the system sends the step |
//! | another car | cancel | staff send the step, or the rider of an overdue driver: [`pickup`] |
//!
//! A cancelled trip stays cancelled. If its driver has driven it all the same, their steps go to
//! its [`late_ride`].

pub mod backdating;
pub mod late_ride;
pub mod pickup;
pub mod route;
pub mod waiting;

pub use crate::pricing::fare::is_no_show;

use crate::payments::payment;
use crate::pricing::limit::Limit;
use crate::pricing::measure;
use crate::pricing::{fare, meter};
use proto::record::Initiator;
use proto::record::Reason;
use proto::record::command::{CarLocation, CodeRule, StepReport, TripRules, TripStep};
use proto::record::events::event::EventKind;
use proto::record::people::party::Pin;
use proto::record::rides::booking::{Booking, Offer, OfferState};
use proto::record::rides::delivery::{Handover, Proof, ProofRule};
use proto::record::rides::trail::{Gap, LivePosition, Meter, TrailPiece, TrailPoint};
use proto::record::rides::trip::{
    CODE_ATTEMPTS_MAX, DriverCard, Earned, Edit, Ended, Ending, RiderCard, Route, StartCode,
    StopState, Transition, Trip, TripState,
};
use proto::{Code, DriverId, RegionId, RiderId, TripId, WallMs};

/// Maximum number of transitions of a trip. It allows 100 pauses, more than a day of errands needs.
/// Near the limit, pauses are refused, so that the trip can still be ended.
pub const TRANSITIONS_MAX: usize = 208;

/// How long a trip may go without a transition before it counts as abandoned, in milliseconds.
const ABANDONED_AFTER_MS: u64 = 24 * 60 * 60 * 1_000;

/// Returns true if an open trip or late ride has had no transition for a day. That happens if the
/// phones are lost, or if a backup has restored a trip that had since ended. Such a trip is
/// cancelled, so that its rider and driver are free. If it had started, it leaves a [`late_ride`].
pub fn is_abandoned(trip: &Trip, now: WallMs) -> bool {
    let is_old = |last: &Transition| now.since(last.at) > ABANDONED_AFTER_MS;
    let late = trip.late_ride.as_ref().map(|ride| (ride.state, &ride.transitions));
    let (state, transitions) = late.unwrap_or((trip.state, &trip.transitions));
    !state.is_over() && transitions.last().is_some_and(is_old)
}

/// The parties of a new trip.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Parties {
    pub rider: RiderCard,
    /// The rider's personal PIN, which they tell the driver to start a trip.
    pub pin: Option<Pin>,
    pub driver: DriverCard,
    /// The driver's current trip, if the new trip is queued behind it.
    pub after: Option<TripId>,
    pub rules: TripRules,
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
    // A rider who booked by phone has no app, so they get the PIN that starts the trip by SMS. If
    // no SMS can reach them, the trip needs no PIN.
    let has_passenger_phone = booking.passenger().is_some_and(|it| it.phone.is_some());
    let has_phone = has_passenger_phone || parties.rider.phone.is_some();
    let is_unreachable = booking.origin.is_call() && (booking.sms_failed || !has_phone);
    let is_texted = booking.origin.is_call() || has_passenger_phone;
    let pin = match parties.rules.code {
        _ if booking.rider.is_street() || is_unreachable => None,
        CodeRule::None => None,
        CodeRule::Trip(digits) => Some(digits),
        // If the PIN goes out by SMS, use this trip's own digits. The rider's personal PIN is
        // reused for every trip, so it must stay secret.
        CodeRule::RiderOr(digits) => Some(parties.pin.filter(|_| !is_texted).unwrap_or(digits)),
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
        collection: booking.method.collection(),
        replaced_by: None,
        top_speed_kmh: parties.rules.top_speed_kmh,
        was_away: false,
        spec: offer.spec,
        after: parties.after,
        route: Route {
            stops: booking.stops.iter().map(|place| (place.clone(), StopState::Ahead)).collect(),
            ..Route::default()
        },
        pickup_at: booking.pickup_at(),
        no_show_ms: parties.rules.no_show_ms,
        waited_ms: 0,
        region: id.region(),
        last_edit: None,
        terminal_slip: None,
        review: None,
        pickup_notes: None,
        late_ride: None,
        handover: booking.delivery.clone().map(|delivery| {
            Box::new(Handover {
                delivery: *delivery,
                wrong: 0,
                reference: None,
                is_returned: false,
            })
        }),
    };
    record_transition(
        &mut trip,
        None,
        Initiator::Driver,
        None,
        Stamp { at, region: id.region() },
        events,
    );
    Some(trip)
}

/// Returns the state after a step, or the error if the step is invalid in this state. See the
/// module's tables.
pub fn next_state(from: TripState, step: &TripStep) -> Result<TripState, Code> {
    use TripState::{Arrived, Assigned, Cancelled, Completed, InProgress, Paused};
    use TripStep::{
        AnotherCar, Arrive, Cancel, Cash, End, HandOver, NoShow, Pause, Reach, Replace, Reroute,
        Resume, Start, Terminal, Undeliverable,
    };
    match (from, step) {
        (Completed, Cash { .. } | Terminal { .. }) => Ok(Completed),
        (_, Cash { .. } | Terminal { .. }) => Err(Code::CashNotDue),
        (Completed, Cancel { .. } | AnotherCar) => Err(Code::TripAlreadyCompleted),
        (Completed, _) => Err(Code::TripAlreadyEnded),
        (Cancelled, _) => Err(Code::TripCancelled),
        (_, Reroute(_)) => Ok(from),
        (Assigned | Arrived, Arrive) => Ok(Arrived),
        (Assigned | Arrived, Start { .. }) => Ok(InProgress),
        (Assigned | Arrived, Cancel { .. } | AnotherCar)
        | (Assigned, Replace)
        | (Arrived, NoShow) => Ok(Cancelled),
        (Assigned, NoShow) => Err(Code::WaitLonger),
        (
            Assigned | Arrived,
            Pause | Reach { .. } | Resume | Undeliverable | End(_) | HandOver(..),
        ) => Err(Code::TripNotStarted),
        (InProgress, Pause | Reach { .. }) => Ok(Paused),
        (Paused, Resume | Undeliverable) => Ok(InProgress),
        (InProgress | Paused, End(_) | HandOver(..)) => Ok(Completed),
        (InProgress | Paused, Arrive | Start { .. } | NoShow | Replace) | (Arrived, Replace) => {
            Err(Code::TripAlreadyStarted)
        }
        (InProgress | Paused, Cancel { .. } | AnotherCar) => Err(Code::CannotCancelInProgress),
        (InProgress, Resume | Undeliverable) => Err(Code::TripNotPaused),
        (Paused, Pause | Reach { .. }) => Err(Code::TripAlreadyPaused),
    }
}

/// Who requests a trip step, such as the start or a cancellation.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct StepInitiator {
    /// Whether the rider, the driver or the system takes the step.
    pub by: Initiator,
    /// The driver's id, if a driver takes the step.
    pub driver: Option<DriverId>,
    /// The rider's id, if a rider takes the step.
    pub rider: Option<RiderId>,
    pub car: CarLocation,
}

/// The time and region that are recorded with a transition.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Stamp {
    /// The time of the command.
    pub at: WallMs,
    /// The region of this cluster.
    pub region: RegionId,
}

/// Applies a step to a trip. The trip's rider may only change the route, cancel, or ask for another
/// car. Its driver may take every step that does not replace them, and staff may take all steps.
///
/// A refused step changes nothing, except that a wrong PIN counts towards [`CODE_ATTEMPTS_MAX`].
pub fn step(
    trip: &mut Trip,
    step: &TripStep,
    initiator: StepInitiator,
    stamp: Stamp,
    events: &mut Vec<EventKind>,
) -> Result<(), Code> {
    authorize(trip, step, initiator)?;
    let from = trip.state;
    let to = next_state(from, step)?;
    if let TripStep::Cash { paid } = step {
        return payment::report_cash(trip, *paid);
    }
    if let TripStep::Terminal { slip, tip_minor } = step {
        return payment::report_terminal(trip, slip, *tip_minor);
    }
    if to == from && *step == TripStep::Arrive {
        return Ok(());
    }
    if from == TripState::Assigned
        && to != from
        && !to.is_over()
        && trip.after.is_some()
        && !initiator.car.is_clear
    {
        return Err(Code::EarlierTripOpen);
    }
    if to == TripState::Paused && to != from && !has_spare_transitions(trip) {
        return Err(Code::TripAlreadyPaused);
    }
    let mut age_ms = backdating::accepted_age_ms(trip, step, initiator.car, stamp);
    let reason = apply_step(trip, step, initiator, stamp.at, &mut age_ms)?;
    trip.state = to;
    trip.release_due = to.is_over();
    record_transition(trip, Some(from), initiator.by, reason, stamp, events);
    if let Some(transition) = trip.transitions.last_mut() {
        transition.age_ms = age_ms;
    }
    if to.is_over() {
        backdating::finish_meter(trip);
        trip.bill = fare::bill(trip);
    }
    Ok(())
}

fn authorize(trip: &Trip, step: &TripStep, initiator: StepInitiator) -> Result<(), Code> {
    match initiator.by {
        Initiator::System => Ok(()),
        Initiator::Driver if initiator.driver != Some(trip.driver) => Err(Code::UnauthorizedDriver),
        Initiator::Driver if matches!(step, TripStep::Replace | TripStep::AnotherCar) => {
            Err(Code::Unauthorized)
        }
        Initiator::Driver => Ok(()),
        Initiator::Rider if initiator.rider != Some(trip.rider) => Err(Code::Unauthorized),
        Initiator::Rider
            if matches!(
                step,
                TripStep::Reroute(_) | TripStep::Cancel { .. } | TripStep::AnotherCar
            ) =>
        {
            Ok(())
        }
        Initiator::Rider => Err(Code::UnauthorizedDriver),
    }
}

/// Returns true if an optional transition, such as a pause, leaves enough of [`TRANSITIONS_MAX`] to
/// end the trip.
fn has_spare_transitions(trip: &Trip) -> bool {
    trip.transitions.len() + 4 <= TRANSITIONS_MAX
}

/// Checks the conditions that are specific to a step, such as the PIN at the start, and stores the
/// step's data. Returns the reason to record with the transition. A late Start raises `age_ms`.
fn apply_step(
    trip: &mut Trip,
    step: &TripStep,
    initiator: StepInitiator,
    at: WallMs,
    age_ms: &mut Option<u32>,
) -> Result<Option<Reason>, Code> {
    let taken_at = WallMs(at.0.saturating_sub(age_ms.map_or(0, u64::from)));
    match step {
        TripStep::Start { pin } => {
            if initiator.by == Initiator::Driver {
                check_start_code(trip, *pin)?;
            }
            if let Some(departure) = backdating::departure(trip, initiator.car, taken_at, at) {
                *age_ms = u32::try_from(at.since(departure.at)).ok();
                trip.waited_ms = waiting::charged_for_stay_ms(trip, departure.stay).unwrap_or(0);
                backdating::begin_meters_at_pickup(trip, departure);
            } else {
                trip.waited_ms = waiting::charged_ms(trip, initiator, taken_at).unwrap_or(0);
                backdating::begin_meters(trip, initiator.car.report.unwrap_or_default(), at);
            }
        }
        TripStep::Cancel { reason } => {
            note_car_at_cancellation(trip, initiator.car, at);
            return Ok(reason.clone());
        }
        TripStep::AnotherCar => {
            let is_silent = initiator.car.is_silent == Some(true);
            let has_arrived = trip.state == TripState::Arrived && !is_away(trip, initiator.car);
            if initiator.by == Initiator::Rider
                && !pickup::is_overdue(trip, is_silent, has_arrived, at)
            {
                return Err(Code::WaitLonger);
            }
            note_car_at_cancellation(trip, initiator.car, at);
            return Ok(Some(Reason::DriverDelayed));
        }
        TripStep::End(ending) => {
            let end =
                measure::End { at: taken_at, point: ending.dropoff, is_late: age_ms.is_some() };
            if fare::has_taximeter(&trip.quote)
                && !Limit::of_meter(trip, end).allows(ending.meter_minor)
            {
                return Err(Code::InvalidMeterReading);
            }
            let reason = check_delivery_proof(trip, None, initiator.by)?;
            trip.ending = Some(ending.clone());
            return Ok(reason);
        }
        TripStep::HandOver(ending, proof) => {
            check_delivery_proof(trip, Some(proof), initiator.by)?;
            trip.ending = Some(ending.clone());
        }
        TripStep::Reach { stop, version } => {
            route::reach(trip, *stop, *version, initiator, age_ms.is_some())?
        }
        TripStep::Reroute(new) => {
            return route::change(trip, new, initiator.by, at).map(|()| Some(Reason::StopsChanged));
        }
        TripStep::NoShow => {
            return waiting::check(trip, initiator, at).map(|()| Some(Reason::NoShow));
        }
        TripStep::Undeliverable => {
            if trip.handover.is_none() || trip.is_returned() {
                return Err(Code::StopsFixed);
            }
            waiting::check(trip, initiator, at)?;
            trip.handover.iter_mut().for_each(|handover| handover.is_returned = true);
            return Ok(Some(Reason::Undeliverable));
        }
        TripStep::Replace => return Ok(Some(Reason::DriverDelayed)),
        TripStep::Arrive if age_ms.is_some() => {
            backdating::note_unseen_arrival(trip, initiator.car, taken_at);
        }
        TripStep::Arrive
        | TripStep::Pause
        | TripStep::Resume
        | TripStep::Cash { .. }
        | TripStep::Terminal { .. } => {}
    }
    Ok(None)
}

/// Returns true if the driver has reported their arrival, but the car is not at the pickup.
fn is_away(trip: &Trip, car: CarLocation) -> bool {
    let is_there = car.at.is_some_and(|car| meter::is_at(trip.pickup.point, car));
    trip.state == TripState::Arrived && waiting::needs_position(trip, &trip.pickup) && !is_there
}

/// Stores the facts on which the fee for a cancellation depends, and whether the car may have the
/// rider. Old logs lack `is_silent`.
fn note_car_at_cancellation(trip: &mut Trip, car: CarLocation, at: WallMs) {
    trip.was_away = is_away(trip, car);
    let Some(is_silent) = car.is_silent else { return };
    let is_there = car.at.is_some_and(|car| pickup::is_at(trip, car));
    pickup::edit_notes(trip, |notes| {
        notes.was_silent = is_silent;
        notes.stood_at = notes.stood_at.or(is_there.then_some(at));
    });
}

/// Checks the proof that ends a delivery, and stores its reference or counts a wrong code. Returned
/// goods need no proof. The system may omit a required one, and gets [`Reason::WithoutProof`].
fn check_delivery_proof(
    trip: &mut Trip,
    proof: Option<&Proof>,
    by: Initiator,
) -> Result<Option<Reason>, Code> {
    let Some(handover) = trip.handover.as_mut().filter(|it| !it.is_returned) else {
        return Ok(None);
    };
    match (handover.delivery.proof, proof) {
        (ProofRule::None | ProofRule::Reference, Some(Proof::Reference(reference))) => {
            handover.reference = Some(reference.clone());
        }
        (ProofRule::None, _) => {}
        (_, None) if by == Initiator::System => return Ok(Some(Reason::WithoutProof)),
        (ProofRule::Code(pin), Some(Proof::Code(given))) => {
            check_pin(pin, Some(*given), &mut handover.wrong)?
        }
        (ProofRule::Code(_) | ProofRule::Reference, _) => return Err(Code::ProofRequired),
    }
    Ok(None)
}

/// Cancels a trip free of charge, because its booking was reassigned to another driver.
pub fn cancel_as_reassigned(trip: &mut Trip, stamp: Stamp, events: &mut Vec<EventKind>) {
    close(trip, TripState::Cancelled, Reason::Reassigned, stamp, events);
}

/// Ends a trip on behalf of the system, from any state and without a bill.
pub fn close(
    trip: &mut Trip,
    to: TripState,
    reason: Reason,
    stamp: Stamp,
    events: &mut Vec<EventKind>,
) {
    let from = trip.state;
    (trip.state, trip.release_due) = (to, true);
    record_transition(trip, Some(from), Initiator::System, Some(reason), stamp, events);
}

/// Raises a trip's version after an edit, such as a new price, so that the driver's phone refreshes
/// its backup.
pub fn mark_edited(trip: &mut Trip, now: WallMs) {
    let at = trip.last_edit.map_or(now, |last| now.max(last.at.plus_ms(1)));
    trip.last_edit = Some(Edit { at, region: trip.region });
}

/// Checks the code that starts the trip.
fn check_start_code(trip: &mut Trip, given: Option<Pin>) -> Result<(), Code> {
    trip.code.as_mut().map_or(Ok(()), |code| check_pin(code.pin, given, &mut code.wrong))
}

/// Checks `given` against `pin`, and counts failed attempts in `wrong`.
fn check_pin(pin: Pin, given: Option<Pin>, wrong: &mut u8) -> Result<(), Code> {
    if *wrong >= CODE_ATTEMPTS_MAX {
        return Err(Code::OtpTriesExceeded);
    }
    if given == Some(pin) {
        return Ok(());
    }
    *wrong += u8::from(given.is_some());
    Err(Code::InvalidOtp)
}

/// Adds the positions that the driver's phone recorded to a trip's distance. Returns the positions
/// that were added. Positions count only from the trip's start, and only while the trip is under
/// way.
pub fn add_trail(
    trip: &mut Trip,
    driver: DriverId,
    piece: &TrailPiece,
    at: WallMs,
) -> Vec<TrailPoint> {
    if let Some(mut ride) = late_ride::as_driven(trip).filter(|it| !it.state.is_over()) {
        let points = add_trail(&mut ride, driver, piece, at);
        late_ride::store(trip, ride);
        return points;
    }
    let Some(setup) = measure::meter_setup(trip) else { return Vec::new() };
    if driver != trip.driver || trip.state.is_over() {
        return Vec::new();
    }
    let mut points = piece.points();
    points.retain(|point| {
        meter::is_within_trip(point.recorded_at, setup.started_at, at)
            && meter::add(&mut trip.meter, *point, setup)
    });
    points
}

/// Adds a live position of the driver to a trip's distance.
/// Positions count only from the trip's start, and only while the trip is under way.
pub fn add_live_position(trip: &mut Trip, seen: LivePosition, at: WallMs) {
    if let Some(setup) = measure::meter_setup(trip).filter(|_| !trip.state.is_over())
        && meter::is_within_trip(seen.pinged_at, setup.started_at, at)
    {
        meter::add_live(&mut trip.live, seen, setup);
    }
}

/// Returns the gaps for which a driver's End needs [bridges](crate::pricing::unseen::bridge).
pub fn gaps_at_end(
    trip: &Trip,
    ending: &Ending,
    report: Option<StepReport>,
    stamp: Stamp,
) -> Vec<Gap> {
    let late = late_ride::resume(trip, &TripStep::End(Ending::default()), report, stamp);
    let age_ms = report.map_or(0, |report| report.age_ms);
    let end = measure::End {
        at: WallMs(stamp.at.0.saturating_sub(age_ms.into())),
        point: ending.dropoff,
        is_late: age_ms >= backdating::AGE_MIN_MS,
    };
    measure::gaps(late.as_ref().unwrap_or(trip), end)
}

/// Returns what it would cost the rider to cancel a trip now, in minor units. If the cancellation
/// would be refused, returns its error.
pub fn cancellation_fee(
    mut trip: Trip,
    booking: &Booking,
    car: CarLocation,
    stamp: Stamp,
) -> Result<u64, Code> {
    let initiator =
        StepInitiator { by: Initiator::Rider, driver: None, rider: Some(trip.rider), car };
    let cancel = TripStep::Cancel { reason: None };
    step(&mut trip, &cancel, initiator, stamp, &mut Vec::new())?;
    let bill = trip.bill.filter(|_| !fare::is_rider_excused(&trip, booking));
    Ok(bill.map_or(0, |bill| bill.total_minor()))
}

/// Returns what the driver's partition needs to know about a trip that is over.
pub fn ended(trip: &Trip) -> Ended {
    let is_street = trip.rider.is_street();
    Ended { trip: trip.id, state: trip.state, earned: earned_amounts(trip), is_street }
}

/// Returns the amounts that an ended trip earned. `None` if the trip has no bill.
pub fn earned_amounts(trip: &Trip) -> Option<Earned> {
    let bill = trip.bill?;
    let total_minor = bill.total_minor();
    let driver_minor = bill.driver_minor();
    let currency = trip.quote.tariff.currency;
    Some(Earned { currency, total_minor, driver_minor, collection: trip.collection })
}

fn record_transition(
    trip: &mut Trip,
    from: Option<TripState>,
    by: Initiator,
    reason: Option<Reason>,
    Stamp { at, region }: Stamp,
    events: &mut Vec<EventKind>,
) {
    let to = trip.state;
    let sequence = u32::try_from(trip.transitions.len() + 1).unwrap_or(u32::MAX);
    trip.last_edit = None;
    trip.transitions.push(Transition {
        sequence,
        from,
        to,
        by,
        reason,
        at,
        region,
        staff: None,
        age_ms: None,
    });
    events.push(EventKind::TripMoved { from, to, by });
}
