//! The part of the rider's partition: copies of a ride for its driver's phone, and rides that come
//! back from there.

use super::PhoneBackups;
use crate::{store, trip};
use domain::backup;
use domain::seeded_bugs::SeededBug;
use ledger::LiveRecords;
use proto::code::{Code, Refusal};
use proto::record::backup::RideCopy;
use proto::record::command::Command;
use proto::record::{Booking, Key, Rider, Trip};
use proto::rpc::SettleTrip;
use proto::{TripId, codec};
use serde::de::DeserializeOwned;
use std::sync::Arc;

/// Returns the records of a ride as a phone stores them. The history of the search stays here.
fn for_phone(rider: Rider, booking: Booking, trip: Trip) -> RideCopy {
    backup::ride_copy(rider, Booking { attempts: Vec::new(), variants: [].into(), ..booking }, trip)
}

/// Returns a record among the live ones.
fn find<T: DeserializeOwned>(live: &LiveRecords, key: Key) -> Option<T> {
    codec::decode(live.get(&key.to_bytes())?).ok()
}

impl PhoneBackups {
    /// Returns the records of a trip that its driver's phone stores.
    pub(crate) async fn ride_copy(&self, id: TripId) -> Result<RideCopy, Refusal> {
        let partitions = &self.store.partitions;
        let live = partitions.ledger().live(partitions.group(id.slot())).await;
        // All three records must be of the same moment.
        let live = live.map_err(store::refusal)?;
        if let Some(trip) = find::<Trip>(&live, Key::Trip(id))
            && let Some(booking) = find(&live, Key::Booking(trip.booking))
            && let Some(rider) = find(&live, Key::Rider(trip.rider))
        {
            return Ok(for_phone(rider, booking, trip));
        }
        drop(live);
        // An archived ride never changes.
        let trip = self.store.trip(id).await?;
        let booking = self.store.booking(trip.booking).await?;
        let rider = self.store.rider(trip.rider).await?;
        Ok(for_phone(rider, booking, trip))
    }

    /// Takes back a trip, or joins both versions. From then on, it has its actors as any trip.
    pub(crate) async fn restore_trip(&self, copy: Box<RideCopy>) -> Result<Trip, Refusal> {
        let id = copy.trip.id;
        let revives = self.env.seeded_bugs.has(SeededBug::RestoreRevives);
        match self.store.trip(id).await {
            // The state machine does not know archived trips, and would take them up again.
            Ok(trip) if trip.state.is_over() && !revives => return Ok(trip),
            Err(refusal) if refusal.code != Code::TripNotFound => return Err(refusal),
            Ok(_) | Err(_) => {}
        }
        let rider: Option<Rider> = self.store.applied(Key::Rider(copy.rider.id));
        let before = rider.and_then(|rider| rider.active);
        let region = self.env.region;
        let trip = self.store.propose::<Trip>(None, Command::Restore { copy, region }).await?;
        if let Some(before) = before.filter(|before| *before != trip.booking) {
            let dispatcher = Arc::clone(&self.dispatcher);
            let clean_up = async move { dispatcher.clean_up_cancelled(before).await };
            self.env.spawn("clean up cancelled booking", clean_up);
        }
        self.dispatcher.trip_assigned(&trip);
        self.trips.actors.send(id, trip::Message::Recover);
        Ok(trip)
    }

    /// Ends a trip that another region has ended, and releases its driver.
    pub(crate) async fn settle_trip(&self, request: SettleTrip) -> Result<Trip, Refusal> {
        let SettleTrip { ended, region } = request;
        let id = ended.trip;
        let trip = self.store.propose::<Trip>(None, Command::Settle { ended, region }).await?;
        self.trips.actors.send(id, trip::Message::Recover);
        Ok(trip)
    }
}
