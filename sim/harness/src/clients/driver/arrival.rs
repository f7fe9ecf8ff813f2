//! What a driver's phone does first in a new region. It gives its trip back to the cluster, and the
//! car goes on with it. A driver without a trip goes on duty.

use super::Me;
use super::copies::pause;
use crate::clients::client::seen;
use crate::clients::context::ClientContext;
use crate::history::{Operation, Shown};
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
    context: &ClientContext,
    me: &Me,
    rng: &mut SeededRng,
    jobs: &mpsc::Sender<Trip>,
) {
    let region = context.region.number();
    for _ in 0..TRIES_MAX {
        let Err(requested) = me.copies.agree(context, me.id).await else { break };
        pause(requested, rng).await;
    }
    me.region.send_replace(region);
    if let Some(trip) = me.current_trip() {
        if read(context, trip, rng).await.is_ok_and(|trip| !trip.status.is_over()) {
            return;
        }
        // The trip is lost, so the car stops.
        me.called_off.send_replace(Some(trip));
    }
    let driver = context.client.send(context.client.api.driver(me.id), rng).await;
    let current = driver.ok().and_then(|driver| driver.current_trip_id);
    match current {
        None => go_on_duty(context, me, rng).await,
        // The trip had ended, but its end was not on the phone. The car ends it again.
        Some(trip) if me.current_trip() != Some(trip) => {
            if let Ok(trip) = read(context, trip, rng).await {
                let _known = me.is_new_trip(trip.trip_id);
                let _full = jobs.try_send(trip);
            }
        }
        Some(_) => {}
    }
}

/// Reads a trip.
async fn read(context: &ClientContext, id: TripId, rng: &mut SeededRng) -> Result<Trip, Failure> {
    let sent_ms = context.history.now_ms();
    let trip = context.client.send(context.client.api.trip(id), rng).await?;
    context.history.note(Operation::Shown(Shown::trip(sent_ms, id, &(&trip).into())));
    Ok(trip)
}

async fn go_on_duty(context: &ClientContext, me: &Me, rng: &mut SeededRng) {
    for _ in 0..TRIES_MAX {
        let call = context.client.api.go_online(me.id);
        let name = call.name();
        match context.client.send(call, rng).await {
            Ok(_) => return,
            Err(failure) if failure.is(Code::WrongRegion) => pause(Duration::ZERO, rng).await,
            Err(failure) => {
                context.history.note(seen(name, &failure));
                return;
            }
        }
    }
}

/// Returns a trip as the new region has it, once the phone has arrived there. `None` if the trip is
/// lost, or over.
pub(super) async fn trip_after(
    context: &ClientContext,
    me: &Me,
    trip: TripId,
    rng: &mut SeededRng,
) -> Option<Trip> {
    let region = context.region.number();
    let mut arrived = me.region.subscribe();
    // The sender lives as long as `me`.
    drop(arrived.wait_for(|arrived| *arrived >= region).await);
    read(context, trip, rng).await.ok().filter(|trip| !trip.status.is_over())
}
