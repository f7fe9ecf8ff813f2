//! The car: drives to the pickup, arrives, waits for boarding, starts, drives to the destination,
//! and ends the trip. Between trips it stays where the last one ended, as in the published results
//! that it is compared to.

use super::DriverState;
use super::arrival::{go_on_duty, trips_after};
use crate::city::clock::CityMs;
use crate::clients::client::seen;
use crate::clients::context::ClientContext;
use crate::clients::payments::CASH;
use crate::history::dispatch::DispatchObservation;
use crate::history::{ObservedState, Operation, PaymentObservation, Step};
use crate::money::Money;
use crate::random::SeededRng;
use api::client::Party;
use api::{StopAction, Trip, TripStatus};
use proto::units::Point;
use proto::{Code, RegionId, TripId};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::mpsc;

/// The driver's page repeats a step until it gets a final response. No run lasts an hour after its
/// last fault.
const STEP_TIMEOUT_MS: u64 = 3_600_000;

/// The longest drive or wait while a run winds down.
const WIND_DOWN_DELAY_MAX: Duration = Duration::from_millis(600);

/// How long a driver waits before they try again to begin a next ride.
const TOO_EARLY_PAUSE: Duration = Duration::from_millis(200);

/// Probability that a phone has no position at the start or the end of a ride, in runs that race
/// for bills. The trail of a short ride then shows less than half of the way, so its bill waits.
const NO_POSITION: f64 = 0.3;

/// Why the car has not served a stop.
pub(super) enum MissedStop {
    /// The trip cannot go on: it was cancelled or refused, or its state is unknown.
    Over,
    /// The itinerary or the region has changed on the way.
    Rerouted,
    /// Another trip must end first.
    TooEarly,
}

/// Serves the stops of the received trips until the task is dropped.
pub(in crate::clients::driver) async fn serve_trips(
    context: Arc<ClientContext>,
    me: Arc<DriverState>,
    mut rng: SeededRng,
    mut to_drive: mpsc::Receiver<Trip>,
) {
    let mut trips: Vec<Trip> = Vec::new();
    let mut region = context.region.number();
    loop {
        let at = me.position(context.city_clock.now());
        context.history.note_dispatch(DispatchObservation::Parked { driver: me.id, at });
        let Some(trip) = to_drive.recv().await else { return };
        context.history.note_dispatch(DispatchObservation::Unavailable { driver: me.id });
        context.counters.on_trip.inc();
        let is_of_lost_region = trip.trip_id.region() == RegionId::FIRST;
        trips.push(trip);
        loop {
            if context.region.number() != region {
                region = context.region.number();
                trips = Box::pin(trips_after(&context, &me, trips, &mut to_drive, &mut rng)).await;
            }
            let Some(mut trip) = take_next_trip(&me, &mut trips) else { break };
            me.set_current(Some(trip.trip_id));
            match Box::pin(serve_stop(&context, &me, &mut trip, region, &mut rng)).await {
                Ok(()) if trip.status == TripStatus::Completed => context.counters.completed.inc(),
                Ok(()) | Err(MissedStop::Rerouted) => trips.insert(0, trip),
                Err(MissedStop::TooEarly) => {
                    me.order.send_modify(|order| order.retain(|(of, _)| *of != trip.trip_id));
                    trips.push(trip);
                    tokio::time::sleep(TOO_EARLY_PAUSE).await;
                }
                // The car stops at its current position.
                Err(MissedStop::Over) => {
                    let here = me.position(context.city_clock.now());
                    me.drive(
                        Arc::new(crate::city::travel::Leg::stationary(here)),
                        context.city_clock.now(),
                    );
                }
            }
            trips.extend(std::iter::from_fn(|| to_drive.try_recv().ok()));
        }
        me.set_current(None);
        // If the lost region has returned and served the trip, the driver is off duty here.
        if is_of_lost_region && context.region.has_changed() {
            Box::pin(go_on_duty(&context, &me, &mut rng)).await;
        }
        context.counters.on_trip.dec();
    }
}

/// Takes out the trip whose next stop comes first. Trips that the itinerary does not have come
/// last, in their order.
fn take_next_trip(me: &DriverState, trips: &mut Vec<Trip>) -> Option<Trip> {
    let order = me.order.borrow();
    let place = |trip: &Trip| {
        let action = if is_fetching(trip) { StopAction::Pickup } else { StopAction::Dropoff };
        order.iter().position(|stop| *stop == (trip.trip_id, action)).unwrap_or(usize::MAX)
    };
    let first = (0..trips.len()).min_by_key(|index| place(&trips[*index]))?;
    Some(trips.remove(first))
}

const fn is_fetching(trip: &Trip) -> bool {
    matches!(trip.status, TripStatus::DriverAssigned | TripStatus::DriverArrived)
}

/// Serves the pickup or the drop-off of a trip, and updates its status. An adopted trip may be
/// further along. Steps that are done are not repeated. `region` is the one that the trip's status
/// comes from.
async fn serve_stop(
    context: &ClientContext,
    me: &DriverState,
    trip: &mut Trip,
    region: u16,
    rng: &mut SeededRng,
) -> Result<(), MissedStop> {
    let (Ok(pickup), Ok(destination)) = (trip.pickup.at.point(), trip.destination.at.point())
    else {
        return Err(MissedStop::Over);
    };
    let id = trip.trip_id;
    if !is_fetching(trip) {
        pause_trip_until_region_fails(context, me, id, 2, rng).await?;
        drive_to(context, me, id, destination).await?;
        wait_in_place(context, me, id, context.habits.boarding_ms).await?;
        step(context, me, id, Step::End, rng).await?;
        trip.status = TripStatus::Completed;
        return Ok(());
    }
    if trip.status == TripStatus::DriverAssigned {
        let may_cancel = context.may_cancel() && !*context.winding_down.borrow();
        if may_cancel && rng.chance(context.habits.driver_cancels) {
            cancel(context, me, trip, rng).await;
            return Err(MissedStop::Over);
        }
        pause_trip_until_region_fails(context, me, id, 0, rng).await?;
        drive_to(context, me, id, pickup).await?;
        step(context, me, id, Step::Arrive, rng).await?;
    }
    pause_trip_until_region_fails(context, me, id, 1, rng).await?;
    wait_in_place(context, me, id, context.habits.boarding_ms).await?;
    tokio::select! {
        biased;
        // The next region would accept the start even if it lacks the arrival, which would stay
        // lost.
        () = context.region.wait_for_change(region), if context.exchanges.is_some() => {
            return Err(MissedStop::Rerouted);
        }
        started = step(context, me, id, Step::Start, rng) => started?,
    }
    trip.status = TripStatus::InProgress;
    Ok(())
}

async fn cancel(context: &ClientContext, me: &DriverState, trip: &Trip, rng: &mut SeededRng) {
    me.wait_for_signal().await;
    let booking = trip.booking_id;
    context.history.note(Operation::CancelRequested { booking });
    let call = context.client.api.cancel_trip(Party::Driver(me.id), trip.trip_id, "a flat tyre");
    match context.client.send(call.with_backup(context.exchanges.is_some()), rng).await {
        Ok(cancelled) => {
            me.copies.keep(context, &cancelled);
            context.history.note(Operation::CancelAcked { booking });
        }
        Err(_) => me.copies.expire(),
    }
}

/// Drives to a place.
async fn drive_to(
    context: &ClientContext,
    me: &DriverState,
    trip: TripId,
    to: Point,
) -> Result<(), MissedStop> {
    let left = context.city_clock.now();
    let leg = context.roads.leg(me.position(left), to);
    let reached_ms = leg.duration_ms();
    me.drive(leg, left);
    let mut order = me.order.subscribe();
    tokio::select! {
        reached = unless_cancelled(context, me, trip, CityMs(left.0 + reached_ms)) => reached,
        _ = order.changed() => Err(MissedStop::Rerouted),
    }
}

/// Waits at the current position.
async fn wait_in_place(
    context: &ClientContext,
    me: &DriverState,
    trip: TripId,
    city_ms: u64,
) -> Result<(), MissedStop> {
    unless_cancelled(context, me, trip, CityMs(context.city_clock.now().0 + city_ms)).await
}

/// In a run with a crowd of trips, stays at one of the stages until the region is lost. Then the
/// trips go on one after the other.
async fn pause_trip_until_region_fails(
    context: &ClientContext,
    me: &DriverState,
    trip: TripId,
    stage: u128,
    rng: &mut SeededRng,
) -> Result<(), MissedStop> {
    let region = context.region.number();
    if !context.region.pauses_trip(trip, stage) {
        return Ok(());
    }
    let going_on = Duration::from_secs_f64(rng.between(0.0, context.region.resume_duration_s()));
    let mut cancelled_trip = me.cancelled_trip.subscribe();
    tokio::select! {
        () = async {
            context.region.wait_for_change(region).await;
            tokio::time::sleep(going_on).await;
        } => Ok(()),
        _ = cancelled_trip.wait_for(|off| *off == Some(trip)) => Err(MissedStop::Over),
    }
}

async fn unless_cancelled(
    context: &ClientContext,
    me: &DriverState,
    trip: TripId,
    until: CityMs,
) -> Result<(), MissedStop> {
    let hurried = async {
        // The sender lives as long as the context.
        drop(context.winding_down.subscribe().wait_for(|winds_down| *winds_down).await);
        tokio::time::sleep(WIND_DOWN_DELAY_MAX).await;
    };
    let mut cancelled_trip = me.cancelled_trip.subscribe();
    tokio::select! {
        () = context.city_clock.until(until) => Ok(()),
        () = hurried => Ok(()),
        _ = cancelled_trip.wait_for(|off| *off == Some(trip)) => Err(MissedStop::Over),
    }
}

/// Sends a step of the trip to the cluster.
pub(super) async fn step(
    context: &ClientContext,
    me: &DriverState,
    trip: TripId,
    step: Step,
    rng: &mut SeededRng,
) -> Result<(), MissedStop> {
    me.wait_for_signal().await;
    let driver = me.id;
    let api = &context.client.api;
    // Where riders pay, the trail must cover the ride. These cars go far between two live
    // positions.
    let has_position =
        context.payments.is_some() && !(context.races_for_bills() && rng.chance(NO_POSITION));
    let here = has_position.then(|| me.position(context.city_clock.now()).into());
    let call = match step {
        Step::Arrive => api.arrive(driver, trip),
        Step::Start => api.start_with(driver, trip, &api::TripStart { otp: None, location: here }),
        Step::End => {
            let name = context.habits.extra.filter(|_| trip.to_raw().is_multiple_of(3));
            let extras = name.map(|name| api::Extra { name: name.to_owned(), amount_minor: 250 });
            api.end_with(
                driver,
                trip,
                &api::TripEnd {
                    dropoff: here,
                    extras: Vec::from_iter(extras),
                    ..Default::default()
                },
            )
        }
    };
    let name = call.name();
    let sent_ms = context.history.now_ms();
    context.history.note(Operation::StepRequested { trip, driver, step });
    let sent_us = context.history.precise_us();
    let call = call.within_ms(STEP_TIMEOUT_MS);
    match context.client.send(call.with_backup(context.exchanges.is_some()), rng).await {
        Ok(now) => {
            me.copies.keep(context, &now);
            context
                .counters
                .step_latency_us
                .add(context.history.precise_us().saturating_sub(sent_us));
            context.history.note(Operation::Shown(ObservedState::trip(
                sent_ms,
                trip,
                &(&now).into(),
            )));
            context.history.note(Operation::StepAcked { trip, driver, step });
            if let Some(fare) = now.fare.filter(|fare| fare.total_minor > 0) {
                let total = Money { minor: fare.total_minor, currency: fare.currency };
                context
                    .history
                    .note(Operation::Payment(PaymentObservation::Billed { trip, total }));
                if now.payment_method.as_deref() == Some(CASH) {
                    match &context.payments {
                        Some(payments) => payments.collect(driver, trip, rng).await,
                        // Visitors of the demo always pay.
                        None => drop(
                            context.client.send(api.report_cash(driver, trip, true), rng).await,
                        ),
                    }
                }
            }
            Ok(())
        }
        Err(failure) => {
            context.history.note(seen(name, &failure));
            Err(if failure.is(Code::EarlierTripOpen) {
                MissedStop::TooEarly
            } else {
                MissedStop::Over
            })
        }
    }
}
