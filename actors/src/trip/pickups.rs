//! Watches the cars of trips that have not started. [`PickupWatch`] decides what a trip stores.
//!
//! Most of these trips have no actor. So the leader keeps a list of them, and locates all their
//! cars with one batch of requests. A new leader begins again, and so can miss a car that stood at
//! the pickup just before.

use super::Trips;
use crate::dispatch::is_abandoned;
use domain::rides::trip::pickup::{PickupWatch, is_before_start};
use futures_util::StreamExt;
use futures_util::stream;
use parking_lot::Mutex;
use proto::TripId;
use proto::machine::Level;
use proto::record::command::Command;
use proto::record::{Key, Trip, TripState};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::sleep;
use tracing::debug;

/// Interval between lookups, in milliseconds. A rider needs at least twice as long to get in.
const LOOKUP_INTERVAL_MS: u64 = 5_000;
/// How many observations are proposed at once.
const CONCURRENCY: usize = 16;

/// The trips that have not started, in the partitions that this node leads.
#[derive(Default)]
pub(super) struct Pickups(Mutex<BTreeMap<TripId, PickupWatch>>);

impl Pickups {
    pub(super) fn update(&self, trip: &Trip) {
        let mut watches = self.0.lock();
        if is_before_start(trip) {
            watches.entry(trip.id).or_default();
        } else {
            watches.remove(&trip.id);
        }
    }

    pub(super) fn get(&self, trip: TripId) -> Option<PickupWatch> {
        self.0.lock().get(&trip).copied()
    }

    pub(super) fn remove_where(&self, matches: impl Fn(&TripId) -> bool) {
        self.0.lock().retain(|trip, _| !matches(trip));
    }
}

impl Trips {
    /// Watches the pickups until the runtime stops.
    pub(crate) async fn watch_pickups(self: Arc<Self>) {
        loop {
            sleep(Duration::from_millis(LOOKUP_INTERVAL_MS)).await;
            self.check_pickups().await;
        }
    }

    async fn check_pickups(&self) {
        let clock = &self.env.clock;
        let ids: Vec<TripId> = self.pickups.0.lock().keys().copied().collect();
        let trips = ids.into_iter().filter_map(|id| self.store.read_live::<Trip>(Key::Trip(id)));
        let is_watched = |trip: &Trip| {
            let can_note = trip.state == TripState::Assigned
                || is_before_start(trip) && (self.env.level)() >= Level::FOURTH;
            let age_ms = clock.wall().since(trip.id.created_at());
            can_note && age_ms >= LOOKUP_INTERVAL_MS && !is_abandoned(&self.env, trip)
        };
        let trips: Vec<Trip> = trips.filter(is_watched).collect();
        let drivers: Vec<_> = trips.iter().map(|trip| trip.driver).collect();
        let cars = self.peers.locate(drivers).await;
        let mut commands = Vec::new();
        for trip in &trips {
            let mut watches = self.pickups.0.lock();
            let Some(watch) = watches.get_mut(&trip.id) else { continue };
            let car = cars.get(&trip.driver).copied();
            let observed = watch.observe(trip, car, clock.mono(), clock.wall());
            commands.extend(
                observed.map(|observation| Command::NotePickup { trip: trip.id, observation }),
            );
        }
        let proposals = stream::iter(commands).for_each_concurrent(CONCURRENCY, |command| async {
            if let Err(refusal) = self.store.commit(None, command).await {
                debug!(error = %refusal, "failed to note a pickup, retrying with the next lookup");
            }
        });
        proposals.await;
    }
}
