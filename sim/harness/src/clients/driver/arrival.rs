//! What a driver's phone does first in a new region. It gives its trips back to the cluster, and
//! the car goes on with them. A driver without a trip goes on duty.
//!
//! A copy may lack the last steps that the lost region confirmed, even the end. So only what the
//! new region says about a trip counts, and the car repeats the steps that are missing there.

use super::DriverState;
use super::copies::{pause, requested};
use crate::clients::client::seen;
use crate::clients::context::ClientContext;
use crate::history::{ObservedState, Operation};
use crate::random::SeededRng;
use api::Trip;
use api::client::BackupError;
use proto::{Code, TripId};
use std::collections::BTreeSet;
use std::time::Duration;
use tokio::sync::mpsc;

/// How often a request is repeated while the region does not serve the city yet. The pauses sum up
/// to a minute.
const TRIES_MAX: u32 = 120;

/// Lets the phone arrive in the region in use.
pub(super) async fn arrive(
    context: &ClientContext,
    me: &DriverState,
    rng: &mut SeededRng,
    jobs: &mpsc::Sender<Trip>,
) {
    let region = context.region.number();
    tokio::time::sleep(rng.ms(0..context.habits.moves_within_ms + 1)).await;
    context.region.silent_phones.lock().insert(me.id);
    me.wait_for_signal().await;
    context.region.silent_phones.lock().remove(&me.id);
    let mut taken = BTreeSet::new();
    for _ in 0..TRIES_MAX {
        let Err(error) = me.copies.sync_trips(context, me.id).await else { break };
        // The phone has two trips, because it has missed the end of the first. The region takes the
        // second only once the car has ended the other one again.
        if matches!(&error, BackupError::Call(failure) if failure.is(Code::DriverBusy)) {
            take_trips(context, me, rng, jobs, &mut taken).await;
            me.region.send_replace(region);
        }
        pause(requested(&error), rng).await;
    }
    take_trips(context, me, rng, jobs, &mut taken).await;
    me.region.send_replace(region);
    if taken.is_empty() {
        go_on_duty(context, me, rng).await;
    }
}

/// Gives the car those of the phone's trips that the region has, unless they were `taken` before.
async fn take_trips(
    context: &ClientContext,
    me: &DriverState,
    rng: &mut SeededRng,
    jobs: &mpsc::Sender<Trip>,
    taken: &mut BTreeSet<TripId>,
) {
    // A trip that the lost region reported as over may be under way here.
    if taken.is_empty() {
        me.cancelled_trip.send_replace(None);
    }
    let mut trips = me.copies.open_trips();
    trips.extend(me.current_trip());
    trips.retain(|id| !taken.contains(id));
    for id in trips {
        if let Some(trip) = open_trip(context, id, rng).await {
            taken.insert(id);
            let _known = me.is_new_trip(id);
            me.cancelled_trip.send_if_modified(|it| it.take_if(|lost| *lost == id).is_some());
            // Also the current trip, which the car may have ended already.
            let _full = jobs.try_send(trip);
        } else if me.current_trip() == Some(id) {
            // The trip is lost, so the car stops.
            me.cancelled_trip.send_replace(Some(id));
        }
    }
}

/// Reads a trip. `None` if it is lost, or over.
async fn open_trip(context: &ClientContext, id: TripId, rng: &mut SeededRng) -> Option<Trip> {
    let sent_ms = context.history.now_ms();
    let trip = context.client.send(context.client.api.trip(id), rng).await.ok()?;
    context.history.note(Operation::Shown(ObservedState::trip(sent_ms, id, &(&trip).into())));
    (!trip.status.is_over()).then_some(trip)
}

pub(super) async fn go_on_duty(context: &ClientContext, me: &DriverState, rng: &mut SeededRng) {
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

/// Waits until the phone has arrived in the region in use. Then returns the car's trips and those
/// in its queue, each once and as that region has it now. Leaves out those that are lost or over.
pub(super) async fn trips_after(
    context: &ClientContext,
    me: &DriverState,
    mut known: Vec<Trip>,
    to_drive: &mut mpsc::Receiver<Trip>,
    rng: &mut SeededRng,
) -> Vec<Trip> {
    let region = context.region.number();
    let mut arrived = me.region.subscribe();
    // The sender lives as long as `me`.
    drop(arrived.wait_for(|arrived| *arrived >= region).await);
    known.extend(std::iter::from_fn(|| to_drive.try_recv().ok()));
    let mut trips: Vec<Trip> = Vec::new();
    for Trip { trip_id, .. } in known {
        if trips.iter().all(|trip| trip.trip_id != trip_id) {
            trips.extend(open_trip(context, trip_id, rng).await);
        }
    }
    trips
}
