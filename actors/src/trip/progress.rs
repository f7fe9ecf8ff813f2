//! Reports the progress of a trip to the [driver's tracker](crate::driver::tracker).

use super::Trips;
use crate::driver::tracker::progress_report;
use crate::retry::{RETRY_DELAY, retry};
use domain::payments::payment::awaits_cash;
use proto::record::rides::itinerary::SharingMode;
use proto::record::rides::itinerary::Stage;
use proto::record::{Key, Trip};
use std::iter::repeat_n;
use std::sync::Arc;

/// Maximum number of times that the progress of a trip is sent. That covers half a minute without a
/// response.
const SEND_ATTEMPTS_MAX: usize = 30;

impl Trips {
    /// Sends the progress of a trip to its driver's partition. That has it from the assignment
    /// until the start, and learns of the end by the release, unless the release waits for the
    /// cash. Each progress is sent once by each leader, and that of a late ride at each wake.
    pub(super) fn report_progress(&self, trip: &Trip) {
        let progress = trip.progress();
        let is_needed = match progress.stage {
            Stage::ToPickup => trip.route.changes > 0,
            Stage::Driving | Stage::Paused => true,
            Stage::Over => trip.spec.sharing != SharingMode::Private && awaits_cash(trip),
        };
        let id = trip.id;
        if !is_needed {
            self.reported.lock().remove(&id);
        }
        let is_new = is_needed && self.reported.lock().insert(id, progress) != Some(progress);
        if !is_new && trip.late_ride.is_none() {
            return;
        }
        let store = Arc::clone(&self.store);
        let peers = Arc::clone(&self.peers);
        self.env.spawn("progress report", async move {
            let report = || async {
                let Some(trip) = store.read_local::<Trip>(Key::Trip(id)) else { return Ok(()) };
                peers.request(progress_report(&trip, store.env.clock.wall())).await
            };
            let _lost = retry(repeat_n(RETRY_DELAY, SEND_ATTEMPTS_MAX - 1), report, |_| true).await;
        });
    }
}
