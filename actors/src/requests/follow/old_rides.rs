//! The records for streams of rides that have moved to the archive database.
//!
//! One request polls for many streams, and those of live rides must not wait for the database. So
//! an old ride is fetched in the background, and a later poll finds it here.

use crate::store::Store;
use parking_lot::Mutex;
use proto::record::{Booking, Key, Trip};
use proto::rpc::{CurrentRecords, FollowTarget};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::sleep;

/// Maximum number of rides here. Each takes some kilobytes. Further streams wait for a place.
const RIDES_MAX: usize = 256;
/// How long a result stays: several polls. After a failure, it is the pause before the next try.
const KEPT_FOR: Duration = Duration::from_secs(3);

/// A ride is `None` while it is being fetched, and after a failure.
#[derive(Default)]
pub(super) struct OldRides(Arc<Mutex<BTreeMap<FollowTarget, Option<CurrentRecords>>>>);

impl OldRides {
    /// Returns the records of a ride if they have arrived, and otherwise begins to fetch them.
    pub(super) fn get(&self, store: &Arc<Store>, of: FollowTarget) -> Option<CurrentRecords> {
        let mut known = self.0.lock();
        if known.contains_key(&of) || known.len() >= RIDES_MAX {
            return known.get(&of)?.clone();
        }
        known.insert(of, None);
        let (rides, reader) = (Arc::clone(&self.0), Arc::clone(store));
        store.env.spawn("fetch an old ride", async move {
            let records = fetch(&reader, of).await;
            drop(reader); // the sleep must not keep the ledger of a stopped node open
            rides.lock().insert(of, records);
            sleep(KEPT_FOR).await;
            rides.lock().remove(&of);
        });
        None
    }
}

/// Returns the records of a ride that has ended, and so no longer changes.
async fn fetch(store: &Store, of: FollowTarget) -> Option<CurrentRecords> {
    let (id, former) = match of {
        FollowTarget::Booking { booking, .. } => (booking, None),
        FollowTarget::Former { booking, trip } => (booking, Some(trip)),
        FollowTarget::Driver(_) => return None,
    };
    let booking: Booking = store.read_one(Key::Booking(id)).await.ok()??;
    let trip: Option<Trip> = match former.or(booking.trip) {
        Some(trip) => Some(store.read_one(Key::Trip(trip)).await.ok()??),
        None => None,
    };
    let is_own = trip.as_ref().is_none_or(|trip| trip.booking == id);
    (is_own && booking.state.is_over()).then(|| CurrentRecords::Booking(Box::new((booking, trip))))
}
