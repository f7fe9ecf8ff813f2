//! Stores which drivers have a rider on board. Bookings near the end of the ride can count on them,
//! and the live map shows where they are going. The driver's record does not contain this. The
//! trip's actor sends it to the driver's partition when a ride begins, pauses and resumes. It sends
//! it again until there is a response. A leader without this information queries the trip until the
//! trip has responded once. All of it is soft state: if it is lost, no booking counts on the
//! driver.
//!
//! A ride costs one message to the partition and one to the cell. Each pause and its end cost the
//! same. Nothing is sent while a ride goes on.
//!
//! The remaining driving time is not sent. Each search estimates it from the driver's last ping.

use crate::runtime::Runtime;
use crate::runtime::retry::retry;
use crate::runtime::store::LocalAvailability;
use proto::TripId;
use proto::code::Refusal;
use proto::record::rides::driver::{Aboard, DriverAvailability};
use proto::record::{Commitment, Driver, Key, Trip, TripState};
use proto::rpc::{GetTrip, SetRiderAboard, UpdateAvailability};
use std::iter::repeat_n;
use std::sync::Arc;
use std::time::Duration;

/// Maximum number of trips that are queried at once. After a takeover, the leader must query for
/// every driver of the partition. A driver beyond the limit is queried for when their cell requests
/// their availability again.
pub(super) const REQUESTED_MAX: usize = 64;
/// Maximum number of times that the state of a ride is sent. That covers half a minute without a
/// response.
const TELLS_MAX: usize = 30;
/// Pause before the state of a ride is sent again.
const TELL_AGAIN: Duration = Duration::from_secs(1);

/// Returns what the driver's partition must know of a trip: whether the ride is in progress. During
/// a pause it is not. `None` if no rider is on board.
fn ride(trip: &Trip) -> Option<SetRiderAboard> {
    let aboard = match trip.state {
        TripState::InProgress => true,
        TripState::Paused => false,
        TripState::Assigned | TripState::Arrived | TripState::Completed | TripState::Cancelled => {
            return None;
        }
    };
    Some(SetRiderAboard { driver: trip.driver, offer: trip.offer, aboard })
}

impl Runtime {
    /// Returns a driver's availability, including where they are going.
    pub(crate) fn stands(&self, driver: &Driver) -> DriverAvailability {
        driver.availability_aboard(self.0.drivers.presence.aboard(driver.id))
    }

    /// Sends to the driver's partition that the rider is on board, and whether the ride is paused.
    pub(crate) fn tell_aboard(&self, trip: &Trip) {
        if ride(trip).is_none() {
            return;
        }
        let runtime = self.clone();
        let trip = trip.id;
        tokio::spawn(async move {
            let pauses = repeat_n(TELL_AGAIN, TELLS_MAX - 1);
            let _lost = retry(pauses, || runtime.try_to_tell_aboard(trip), |_| true).await;
        });
    }

    /// Sends the newest state of a trip to the driver's partition, once, if a rider is on board.
    async fn try_to_tell_aboard(&self, trip: TripId) -> Result<(), Refusal> {
        let trip: Option<Trip> = self.applied(Key::Trip(trip));
        let Some(request) = trip.as_ref().and_then(ride) else { return Ok(()) };
        self.deps().router.request(request, self.background()).await
    }

    /// Stores that a rider is on board. If that is new, sends the driver's availability to the cell
    /// that last saw them.
    pub(crate) fn note_aboard(&self, request: SetRiderAboard) {
        let SetRiderAboard { driver, offer, aboard } = request;
        let aboard = Aboard { offer, paused: !aboard };
        if !self.0.drivers.presence.set_aboard(driver, aboard) {
            return;
        }
        let Some(ring_key) = self.0.drivers.presence.ring_key(driver) else { return };
        let Some(LocalAvailability::Authoritative(availability)) = self.availability(driver) else {
            return;
        };
        // If the update is lost, the cell requests the availability again.
        self.send_once(UpdateAvailability { ring_key, availability });
    }

    /// Stores that the driver of a new trip is on the way to the rider, so that the trip need not
    /// be asked.
    pub(super) fn note_new_trip(&self, trip: &Trip) {
        if matches!(trip.state, TripState::Assigned | TripState::Arrived) {
            self.0.drivers.presence.expect_aboard(trip.driver, trip.offer);
        }
    }

    /// Queries a driver's trip for whether its rider is on board, unless this node has the response
    /// or is querying. If the trip does not respond, the next call retries.
    pub(crate) fn learn_aboard(&self, driver: &Driver) {
        let Some(Commitment::Accepted { offer, trip: Some(trip), .. }) = &driver.current else {
            return;
        };
        let Ok(place) = Arc::clone(&self.0.drivers.aboard_places).try_acquire_owned() else {
            return;
        };
        if !self.0.drivers.presence.expect_aboard(driver.id, offer.id) {
            return;
        }
        let runtime = self.clone();
        let driver = driver.id;
        let offer = offer.id;
        let trip = *trip;
        tokio::spawn(async move {
            let requested =
                runtime.deps().router.request(GetTrip { trip }, runtime.background()).await;
            if requested.is_err() {
                runtime.0.drivers.presence.forget_pending(driver, offer);
            }
            if let Some(request) = requested.ok().as_ref().and_then(ride) {
                runtime.note_aboard(request);
            }
            drop(place);
        });
    }

    /// Returns true if bookings may count on the driver at the end of their ride.
    pub(crate) fn has_aboard(&self, driver: &Driver) -> bool {
        self.stands(driver).ends().is_some()
    }
}
