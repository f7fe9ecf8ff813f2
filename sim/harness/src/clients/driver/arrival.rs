//! What a driver's phone does first in a new region. It gives its trip back to the cluster, and the
//! car goes on with it. A driver without a trip goes on duty.

use super::Me;
use super::copies::pause;
use crate::clients::client::seen;
use crate::clients::context::ClientContext;
use crate::history::{Shown, What};
use crate::random::SeededRng;
use api::Trip;
use api::client::Failure;
use proto::{Code, TripId};
use std::time::Duration;
use tokio::sync::mpsc;

/// How often a request is repeated while the region does not serve the city yet. The pauses sum up
/// to a minute.
const TRIES_MAX: u32 = 120;

/// Lets the phone arrive in the region in use.
pub(super) async fn arrive(
    world: &ClientContext,
    me: &Me,
    dice: &mut SeededRng,
    jobs: &mpsc::Sender<Trip>,
) {
    let region = world.region.number();
    for _ in 0..TRIES_MAX {
        let Err(asked) = me.copies.agree(world, me.id).await else { break };
        pause(asked, dice).await;
    }
    me.region.send_replace(region);
    if let Some(trip) = me.current_trip() {
        if read(world, trip, dice).await.is_ok_and(|trip| !trip.status.is_over()) {
            return;
        }
        // The trip is lost, so the car stops.
        me.called_off.send_replace(Some(trip));
    }
    let driver = world.client.ask(world.client.api.driver(me.id), dice).await;
    let current = driver.ok().and_then(|driver| driver.current_trip_id);
    match current {
        None => go_on_duty(world, me, dice).await,
        // The trip had ended, but its end was not on the phone. The car ends it again.
        Some(trip) if me.current_trip() != Some(trip) => {
            if let Ok(trip) = read(world, trip, dice).await {
                let _known = me.is_new_trip(trip.trip_id);
                let _full = jobs.try_send(trip);
            }
        }
        Some(_) => {}
    }
}

/// Reads a trip.
async fn read(world: &ClientContext, id: TripId, dice: &mut SeededRng) -> Result<Trip, Failure> {
    let asked_ms = world.history.now_ms();
    let trip = world.client.ask(world.client.api.trip(id), dice).await?;
    world.history.note(What::Shown(Shown::trip(asked_ms, id, &(&trip).into())));
    Ok(trip)
}

async fn go_on_duty(world: &ClientContext, me: &Me, dice: &mut SeededRng) {
    for _ in 0..TRIES_MAX {
        let call = world.client.api.go_online(me.id);
        let name = call.name();
        match world.client.ask(call, dice).await {
            Ok(_) => return,
            Err(failure) if failure.is(Code::WrongRegion) => pause(Duration::ZERO, dice).await,
            Err(failure) => {
                world.history.note(seen(name, &failure));
                return;
            }
        }
    }
}

/// Returns a trip as the new region has it, once the phone has arrived there. `None` if the trip is
/// lost, or over.
pub(super) async fn trip_after(
    world: &ClientContext,
    me: &Me,
    trip: TripId,
    dice: &mut SeededRng,
) -> Option<Trip> {
    let region = world.region.number();
    let mut arrived = me.region.subscribe();
    // The sender lives as long as `me`.
    drop(arrived.wait_for(|arrived| *arrived >= region).await);
    read(world, trip, dice).await.ok().filter(|trip| !trip.status.is_over())
}
