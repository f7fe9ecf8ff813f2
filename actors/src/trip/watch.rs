//! What the actor of a trip checks while nobody takes a step.
//!
//! * A next ride whose driver is still on the earlier trip long after the planned pickup is
//!   replaced.
//! * The car of a driver who [waits](domain::rides::trip::waiting) is looked up twice a minute.
//!   This is soft state: with a new leader, or after a step of the clock, the wait begins again.

use super::steps::{last_position, step_command};
use super::{Message, TripActor};
use crate::store::Store;
use crate::supervisor::Context;
use domain::pricing::meter;
use domain::rides::trip::{StepInitiator, waiting};
use proto::WallMs;
use proto::record::command::{CarLocation, TripStep};
use proto::record::{Booking, Initiator, Key, Trip, TripState};
use proto::rpc::LastPosition;
use proto::units::{Agreement, Clock};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::oneshot;
use tracing::debug;

/// The longest interval between checks, in milliseconds. Most riders are on board before the first.
const CHECK_INTERVAL_MS: u64 = 30_000;
/// The interval for a next ride that is overdue, in milliseconds.
const OVERDUE_INTERVAL_MS: u64 = 5_000;
/// A driver who has waited for so long has forgotten the trip, in milliseconds.
const WAIT_MAX_MS: u64 = 60 * 60 * 1_000;

/// The state of the checks.
#[derive(Default)]
pub(super) struct Watch {
    /// When the car was last found elsewhere while its driver said that they waited.
    pub(super) away_at: Option<WallMs>,
    is_needed: bool,
    has_timer: bool,
}

impl Watch {
    /// Returns true if the actor must stay.
    pub(super) const fn is_active(&self) -> bool {
        self.is_needed
    }

    /// Returns the last time at which the waiting car is not known to have been at its place.
    pub(super) fn unseen_at(&self, clock: &dyn Clock) -> Option<WallMs> {
        let now = clock.wall();
        let stepped_at = clock.agreement().and_then(Agreement::last_step).map(|step| step.to);
        let away_at = self.away_at.filter(|at| *at <= now || stepped_at.is_none());
        if self.is_needed { away_at.max(stepped_at) } else { Some(now) }
    }
}

/// Returns since when the driver of a trip waits, unless they have forgotten the trip.
fn waits_since(trip: &Trip, now: WallMs) -> Option<WallMs> {
    waiting::place(trip).map(|(_, since)| since).filter(|since| now.since(*since) < WAIT_MAX_MS)
}

/// Returns when a next ride stops waiting for its driver. `None` for other trips.
fn gives_up_at(store: &Store, trip: &Trip) -> Option<WallMs> {
    trip.after.filter(|_| trip.state == TripState::Assigned)?;
    let booking: Booking = store.read_local(Key::Booking(trip.booking))?;
    let patience_ms = store.env.policy.load().of(&booking).next_patience_ms;
    Some(trip.spec.pickup_by.plus_ms(patience_ms.into()))
}

/// Returns the time until a trip's next check, in milliseconds. `None` if it needs no check.
pub(super) fn next_check_ms(store: &Store, trip: &Trip) -> Option<u64> {
    let now = store.env.clock.wall();
    match gives_up_at(store, trip) {
        Some(at) if at <= now => Some(OVERDUE_INTERVAL_MS),
        Some(at) => Some(at.since(now).min(CHECK_INTERVAL_MS)),
        None => {
            waits_since(trip, now).filter(|_| trip.top_speed_kmh > 0).map(|_| CHECK_INTERVAL_MS)
        }
    }
}

impl TripActor {
    /// Sets the timer for the next check, if the trip needs one.
    pub(super) fn schedule_check(&mut self, ctx: &Context<Self>, trip: &Trip) {
        let now = self.env.clock.wall();
        let waits = waits_since(trip, now);
        let in_ms = next_check_ms(&self.store, trip);
        if !self.watch.is_needed && waits.is_some_and(|since| now.since(since) > CHECK_INTERVAL_MS)
        {
            self.watch.away_at = Some(now);
        }
        if waits.is_none() {
            self.dispatcher.waiting_cars.remove(self.id);
        }
        self.watch.is_needed = in_ms.is_some();
        if let Some(in_ms) = in_ms.filter(|_| !self.watch.has_timer) {
            self.watch.has_timer = true;
            ctx.send_after(Duration::from_millis(in_ms), Message::Check);
        }
    }

    /// Notes where the waiting car is. The wait begins again if it is elsewhere, or was not found.
    pub(super) fn check_car(&mut self, at: WallMs, seen: Option<LastPosition>) {
        let Some(trip) = self.store.read_local::<Trip>(Key::Trip(self.id)) else { return };
        let Some((place, _)) = waiting::place(&trip) else { return };
        let cars = &self.dispatcher.waiting_cars;
        let car = seen.map(|seen| cars.position(&trip, seen));
        if let Some(car) = car {
            cars.insert(self.id, car);
        }
        if !car.is_some_and(|car| meter::is_at(place.point, car)) {
            self.watch.away_at = Some(at);
        }
    }

    /// Checks the trip, in a task.
    pub(super) fn check(&mut self, ctx: &Context<Self>) {
        self.watch.has_timer = false;
        let Some(trip) = self.store.read_local::<Trip>(Key::Trip(self.id)) else {
            self.watch.is_needed = false;
            return;
        };
        self.schedule_check(ctx, &trip);
        let env = Arc::clone(&self.env);
        let peers = Arc::clone(&self.peers);
        let actor = ctx.clone();
        let now = env.clock.wall();
        let is_overdue = gives_up_at(&self.store, &trip).is_some_and(|at| at <= now);
        ctx.spawn(async move {
            if waiting::place(&trip).is_some() && trip.top_speed_kmh > 0 {
                actor.send(Message::CarLocated(now, last_position(&peers, &trip).await));
            } else if is_overdue && peers.has_earlier_trip_ended(&trip).await == Ok(false) {
                let car = CarLocation::default();
                let initiator =
                    StepInitiator { by: Initiator::System, driver: None, rider: None, car };
                let command = step_command(&env, trip.id, TripStep::Replace, initiator, None, None);
                let (reply, response) = oneshot::channel();
                actor.send(Message::Step { command, idempotency: None, reply });
                if let Ok(Err(refusal)) = response.await {
                    debug!(
                        trip = %trip.id, error = %refusal,
                        "failed to replace a driver still busy with their previous trip"
                    );
                }
            }
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use ledger::replicated::AgreedClock;
    use proto::units::{ManualClock, Reading, Trust};
    use std::sync::Arc;

    #[test]
    fn a_wait_begins_again_after_a_step_of_the_clock() {
        let clock = AgreedClock::new(Arc::new(ManualClock::at_ms(900_000)));
        let watch = Watch { away_at: Some(WallMs(800_000)), is_needed: true, has_timer: true };
        assert_eq!(watch.unseen_at(&clock), watch.away_at);
        for machine in [WallMs(5_000_000), WallMs(1_000)] {
            let other = Reading { machine, trust: Trust::Confirmed, agreed: Some(machine) };
            clock.compare(&[(clock.mono(), other); 2], 3);
            assert_eq!(watch.unseen_at(&clock), Some(machine));
        }
    }
}
