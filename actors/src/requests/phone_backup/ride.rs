//! The part of the rider's partition: copies of a ride for its driver's phone, and rides that come
//! back from there.

use super::PhoneBackups;
use crate::store;
use domain::phone_backup;
use domain::seeded_bugs::SeededBug;
use proto::TripId;
use proto::code::{Code, Refusal};
use proto::record::command::Command;
use proto::record::phone_backup::RideCopy;
use proto::record::{Booking, Key, Rider, Trip};
use proto::rpc::SettleTrip;

/// How often the records of a ride are read before the phone is told to retry. They take
/// microseconds to read, so a command rarely comes between them.
const READ_ATTEMPTS_MAX: usize = 16;

/// Returns the records of a ride as a phone stores them. The history of the search stays here.
fn for_phone(rider: Rider, booking: Booking, trip: Trip) -> RideCopy {
    phone_backup::ride_copy(
        rider,
        Booking { attempts: Vec::new(), variants: [].into(), ..booking },
        trip,
    )
}

impl PhoneBackups {
    /// Returns the records of a trip that its driver's phone stores.
    pub(crate) async fn ride_copy(&self, id: TripId) -> Result<RideCopy, Refusal> {
        let store = &self.store;
        let Trip { booking, rider, .. } = store.trip(id).await?;
        let group = store.partitions.group(id.slot());
        let log_position =
            || store.partitions.ledger().applied_until(group).map_err(store::refusal);
        // While the trip is under way, all three records must be of the same moment.
        for _ in 0..READ_ATTEMPTS_MAX {
            let before = log_position()?;
            let trip: Trip = store.read_or_refuse(Key::Trip(id), Code::TripNotFound).await?;
            let booking =
                store.read_or_refuse(Key::Booking(booking), Code::BookingNotFound).await?;
            let rider = store.read_or_refuse(Key::Rider(rider), Code::RiderNotFound).await?;
            if trip.state.is_over() || log_position()? == before {
                return Ok(for_phone(rider, booking, trip));
            }
        }
        Err(Refusal::new(Code::Retry, "the partition kept changing while the trip was read"))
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
        self.store.propose(None, Command::Restore { copy, region: self.env.region }).await
    }

    /// Ends a trip that another region has ended. Its actor then releases the driver.
    pub(crate) async fn settle_trip(&self, request: SettleTrip) -> Result<Trip, Refusal> {
        let SettleTrip { ended, region } = request;
        self.store.propose(None, Command::Settle { ended, region }).await
    }
}
