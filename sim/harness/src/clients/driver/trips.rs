//! The car: drives to the pickup, arrives, waits for boarding, starts, drives to the destination,
//! and ends the trip. Between trips it stays where the last one ended, as in the published results
//! that it is compared to.

use super::Me;
use super::arrival::trip_after;
use crate::city::pace::CityMs;
use crate::clients::client::seen;
use crate::clients::context::ClientContext;
use crate::clients::payments::CASH;
use crate::history::{PaymentSeen, Shown, Step, What};
use crate::money::Money;
use crate::random::SeededRng;
use api::{Trip, TripStatus};
use proto::TripId;
use proto::units::Point;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::mpsc;

/// A trip that cannot go on: it was cancelled or refused, or its state is unknown.
struct Over;

/// Drives the received trips, one after the other, until the task is dropped.
pub(in crate::clients::driver) async fn hold(
    world: Arc<ClientContext>,
    me: Arc<Me>,
    mut dice: SeededRng,
    mut to_drive: mpsc::Receiver<Trip>,
) {
    while let Some(trip) = to_drive.recv().await {
        world.tally.on_trip.up();
        me.set_current(Some(trip.trip_id));
        let driven = Box::pin(drive_on(&world, &me, trip, &mut dice)).await;
        me.set_current(None);
        world.tally.on_trip.down();
        match driven {
            Ok(()) => world.tally.completed.up(),
            // The car stops at its current position.
            Err(Over) => {
                let here = me.position(world.pace.now());
                me.drive(Arc::new(crate::city::travel::Leg::at_rest(here)), world.pace.now());
            }
        }
    }
}

/// Drives a trip. If the region is lost meanwhile, the car goes on with what the next one knows.
async fn drive_on(
    world: &ClientContext,
    me: &Me,
    mut trip: Trip,
    dice: &mut SeededRng,
) -> Result<(), Over> {
    loop {
        let region = world.region.number();
        let driven = drive(world, me, &trip, dice).await;
        if driven.is_ok() || world.region.number() == region {
            return driven;
        }
        trip = trip_after(world, me, trip.trip_id, dice).await.ok_or(Over)?;
    }
}

async fn drive(
    world: &ClientContext,
    me: &Me,
    trip: &Trip,
    dice: &mut SeededRng,
) -> Result<(), Over> {
    let (Ok(pickup), Ok(destination)) = (trip.pickup.at.point(), trip.destination.at.point())
    else {
        return Err(Over);
    };
    let id = trip.trip_id;
    // An adopted trip may be further along. Steps that are done are not repeated.
    if matches!(trip.status, TripStatus::DriverAssigned) {
        stay(world, me, id, 0, dice).await?;
        go(world, me, id, pickup).await?;
        step(world, me, id, Step::Arrive, dice).await?;
    }
    if matches!(trip.status, TripStatus::DriverAssigned | TripStatus::DriverArrived) {
        stay(world, me, id, 1, dice).await?;
        rest(world, me, id, world.habits.boarding_ms).await?;
        step(world, me, id, Step::Start, dice).await?;
    }
    stay(world, me, id, 2, dice).await?;
    go(world, me, id, destination).await?;
    rest(world, me, id, world.habits.boarding_ms).await?;
    step(world, me, id, Step::End, dice).await
}

/// Drives to a place.
async fn go(world: &ClientContext, me: &Me, trip: TripId, to: Point) -> Result<(), Over> {
    let left = world.pace.now();
    let leg = world.roads.leg(me.position(left), to);
    let reached_ms = leg.duration_ms();
    me.drive(leg, left);
    unless_called_off(world, me, trip, CityMs(left.0 + reached_ms)).await
}

/// Waits at the current position.
async fn rest(world: &ClientContext, me: &Me, trip: TripId, city_ms: u64) -> Result<(), Over> {
    unless_called_off(world, me, trip, CityMs(world.pace.now().0 + city_ms)).await
}

/// In a run with a crowd of trips, stays at one of the stages until the region is lost. Then the
/// trips go on one after the other.
async fn stay(
    world: &ClientContext,
    me: &Me,
    trip: TripId,
    stage: u128,
    dice: &mut SeededRng,
) -> Result<(), Over> {
    let region = world.region.number();
    if !world.region.keeps(trip, stage) {
        return Ok(());
    }
    let going_on = Duration::from_secs_f64(dice.between(0.0, world.region.going_on_s()));
    let mut called_off = me.called_off.subscribe();
    tokio::select! {
        () = async {
            world.region.other_than(region).await;
            tokio::time::sleep(going_on).await;
        } => Ok(()),
        _ = called_off.wait_for(|off| *off == Some(trip)) => Err(Over),
    }
}

async fn unless_called_off(
    world: &ClientContext,
    me: &Me,
    trip: TripId,
    until: CityMs,
) -> Result<(), Over> {
    let mut called_off = me.called_off.subscribe();
    tokio::select! {
        () = world.pace.until(until) => Ok(()),
        _ = called_off.wait_for(|off| *off == Some(trip)) => Err(Over),
    }
}

/// Sends a step of the trip to the cluster.
async fn step(
    world: &ClientContext,
    me: &Me,
    trip: TripId,
    step: Step,
    dice: &mut SeededRng,
) -> Result<(), Over> {
    let driver = me.id;
    let api = &world.client.api;
    let call = match step {
        Step::Arrive => api.arrive(driver, trip),
        Step::Start => api.start(driver, trip, None),
        Step::End => api.end(driver, trip, None),
    };
    let name = call.name();
    let asked_ms = world.history.now_ms();
    world.history.note(What::StepAsked { trip, driver, step });
    match world.client.ask(call, dice).await {
        Ok(now) => {
            world.history.note(What::Shown(Shown::trip(asked_ms, trip, &(&now).into())));
            world.history.note(What::StepAcked { trip, driver, step });
            me.copies.expire();
            if let Some(fare) = now.fare.filter(|fare| fare.total_minor > 0) {
                let total = Money { minor: fare.total_minor, currency: fare.currency };
                world.history.note(What::Payment(PaymentSeen::Billed { trip, total }));
                if let Some(payments) = &world.payments
                    && now.payment_method.as_deref() == Some(CASH)
                {
                    payments.collect(driver, trip, dice).await;
                }
            }
            Ok(())
        }
        Err(failure) => {
            world.history.note(seen(name, &failure));
            Err(Over)
        }
    }
}
