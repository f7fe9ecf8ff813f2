//! Stores how far the trips of drivers have come. Bookings near the end of a ride can count on its
//! driver, shared rides can join the remaining stops, and the live map shows where the car is going.
//!
//! The driver's record does not contain this. The trip's actor sends it to the driver's partition after
//! each step that changes it, until there is a response. A leader without this information queries the
//! trip until the trip has responded once. All of it is soft state: while it is missing, no booking
//! counts on the driver or joins them.
//!
//! A plain ride costs one message to the partition and one to the cell. Each pause and its end cost the
//! same. Nothing is sent while a ride goes on.
//!
//! The remaining driving time is not sent. Each search estimates it from the driver's last ping.

use crate::Runtime;
use crate::retry::retry;
use domain::payments::payment::awaits_cash;
use domain::rides::itinerary;
use proto::TripId;
use proto::code::Refusal;
use proto::record::rides::driver::DriverAvailability;
use proto::record::rides::itinerary::{Company, Stage};
use proto::record::{Driver, Key, Trip};
use proto::rpc::{GetTrip, SetProgress};
use std::iter::repeat_n;
use std::sync::Arc;
use std::time::Duration;

/// Maximum number of trips that are queried at once. After a takeover, the leader must query for
/// every driver of the partition. A driver beyond the limit is queried for when their cell requests
/// their availability again.
pub(super) const REQUESTED_MAX: usize = 64;
/// Maximum number of times that the progress of a trip is sent. That covers half a minute without a
/// response.
const TELLS_MAX: usize = 30;
/// Pause before the progress of a trip is sent again.
const TELL_AGAIN: Duration = Duration::from_secs(1);

fn report(trip: &Trip) -> SetProgress {
    SetProgress { driver: trip.driver, offer: trip.offer, progress: trip.progress() }
}

impl Runtime {
    /// Returns a driver's availability, including where they are going.
    pub(crate) fn stands(&self, driver: &Driver) -> DriverAvailability {
        let presence = &self.0.drivers.presence;
        DriverAvailability {
            advised_at: presence.advised_at(driver.id),
            ..itinerary::availability(driver, |offer| presence.progress(driver.id, offer))
        }
    }

    /// Sends the progress of a trip to its driver's partition. That has it from the assignment until the
    /// start, and learns of the end by the release, unless the release waits for the cash.
    pub(crate) fn tell_progress(&self, trip: &Trip) {
        let is_news = match trip.progress().stage {
            Stage::Fetching => trip.route.changes > 0,
            Stage::Driving | Stage::Paused => true,
            Stage::Over => trip.spec.company != Company::Alone && awaits_cash(trip),
        };
        if !is_news {
            return;
        }
        let runtime = self.clone();
        let trip = trip.id;
        tokio::spawn(async move {
            let pauses = repeat_n(TELL_AGAIN, TELLS_MAX - 1);
            let _lost = retry(pauses, || runtime.try_to_tell_progress(trip), |_| true).await;
        });
    }

    async fn try_to_tell_progress(&self, trip: TripId) -> Result<(), Refusal> {
        let Some(trip) = self.applied::<Trip>(Key::Trip(trip)) else { return Ok(()) };
        self.deps().router.request(report(&trip), self.background()).await
    }

    /// Stores the progress of a trip. If that is new, sends the driver's availability to the cell that
    /// last saw them.
    pub(crate) fn note_progress(&self, request: SetProgress) {
        let presence = &self.0.drivers.presence;
        let Some(driver) = self.applied_as_leader::<Driver>(Key::Driver(request.driver)) else {
            return;
        };
        let is_job = |offer| driver.job(offer).is_some();
        if presence.set_progress(driver.id, request.offer, request.progress, is_job)
            && let Some(ring_key) = presence.ring_key(driver.id)
        {
            // If the update is lost, the cell requests the availability again.
            self.publish_availability(ring_key, self.stands(&driver));
        }
    }

    /// Stores the progress of a trip that the driver has just got, so that the trip need not be asked.
    pub(super) fn note_new_trip(&self, driver: &Driver, trip: &Trip) {
        let is_job = |offer| driver.job(offer).is_some();
        self.0.drivers.presence.set_progress(trip.driver, trip.offer, trip.progress(), is_job);
    }

    /// Queries a driver's trips for their progress, unless this node has the response or is querying. If
    /// a trip does not respond, the next call retries.
    pub(crate) fn learn_progress(&self, driver: &Driver) {
        for job in &driver.jobs {
            let Some(trip) = job.trip() else { continue };
            let Ok(place) = Arc::clone(&self.0.drivers.progress_places).try_acquire_owned() else {
                return;
            };
            let (runtime, driver, offer) = (self.clone(), driver.id, job.offer.id);
            if !self.0.drivers.presence.expect_progress(driver, offer) {
                continue;
            }
            tokio::spawn(async move {
                let read = runtime.deps().router.request(GetTrip { trip }, runtime.background());
                if let Ok(trip) = read.await {
                    runtime.note_progress(report(&trip));
                }
                runtime.0.drivers.presence.forget_pending(driver, offer);
                drop(place);
            });
        }
    }

    /// Returns true if bookings may count on the driver at the end of their ride.
    pub(crate) fn has_aboard(&self, driver: &Driver) -> bool {
        self.stands(driver).ends().is_some()
    }
}
