//! Which riders are on a trip now, by the history. They are those who call for help. The drivers of
//! their trips must not learn of it.

use super::caller::CALLER_PHONE;
use crate::clients::addresses::NodeAddresses;
use crate::history::{History, IncidentObservation, Observation, Operation, Step};
use crate::random::SeededRng;
use proto::{BookingId, DriverId, IncidentId, RiderId, TripId};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::sleep;

/// How long after a tap a driver's app reads the ride.
const LEAK_CHECK_DELAY: Duration = Duration::from_secs(1);

/// A trip that is under way.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Ride {
    pub(super) rider: RiderId,
    pub(super) driver: DriverId,
    pub(super) booking: BookingId,
    pub(super) trip: TripId,
}

/// All trips that are under way.
#[derive(Debug, Default)]
pub(super) struct Rides {
    /// Number of history entries that were read.
    known: usize,
    riders: BTreeMap<BookingId, RiderId>,
    rides: BTreeMap<TripId, Ride>,
}

impl Rides {
    /// Reads what is new in the history.
    pub(super) fn update(&mut self, history: &History) {
        let news = history.after(self.known);
        self.known += news.len();
        for Observation { operation, .. } in news {
            if let Operation::BookingAcked { booking, rider, .. } = operation {
                self.riders.insert(booking, rider);
            } else if let Operation::AcceptAcked { booking, trip, driver, .. } = operation
                && let Some(rider) = self.riders.get(&booking).copied()
            {
                self.rides.insert(trip, Ride { rider, driver, booking, trip });
            } else if let Operation::StepRequested { trip, step: Step::End, .. } = operation {
                self.rides.remove(&trip);
            } else if let Operation::CancelRequested { booking } = operation {
                self.rides.retain(|_, ride| ride.booking != booking);
            }
        }
    }

    /// Removes and returns a random one, so that each rider calls once a ride. `None` if there is
    /// none.
    pub(super) fn take(&mut self, rng: &mut SeededRng) -> Option<Ride> {
        let trip = *self.rides.keys().nth(rng.below(self.rides.len()))?;
        self.rides.remove(&trip)
    }
}

/// Reads what the app of a driver shows, and records it if it mentions the emergency of the rider.
pub(super) async fn check_driver_view(
    http: reqwest::Client,
    addresses: NodeAddresses,
    history: Arc<History>,
    ride: Ride,
    incident: IncidentId,
    mut rng: SeededRng,
) {
    sleep(LEAK_CHECK_DELAY).await;
    let Ride { driver, booking, trip, .. } = ride;
    let paths = [
        format!("/v1/trips/{trip}"),
        format!("/v1/bookings/{booking}"),
        format!("/v1/drivers/{driver}"),
        format!("/v1/drivers/{driver}/offers"),
    ];
    for path in paths {
        let url = format!("http://{}{path}", addresses.at(rng.below(addresses.node_count())));
        let result = http.get(url).header("x-driver-id", driver.to_string()).send().await;
        // A node that does not respond tells nothing.
        let Ok(response) = result else { continue };
        let text = response.text().await.unwrap_or_default();
        if text.contains(&incident.to_string()) || text.contains(CALLER_PHONE) {
            let what = format!("GET {path} shows driver {driver} the emergency of their rider");
            history.note(Operation::Incident(IncidentObservation::Leaked { what }));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use forwarding::clock::SystemClock;
    use proto::{OfferId, Slot, WallMs};

    #[test]
    fn a_rider_calls_once_during_a_ride() {
        let history = History::begin(Arc::new(SystemClock::new()));
        let rider = RiderId::from_raw(1);
        let driver = DriverId::from_raw(2);
        let booking = BookingId::generate(Slot(1), WallMs(1), 1);
        let trip = |n| TripId::generate(Slot(1), WallMs(1), n);
        let offer = OfferId::generate(Slot(1), WallMs(1), 1);
        let accept = |n| Operation::AcceptAcked { offer, booking, trip: trip(n), driver };
        let mut rides = Rides::default();
        let mut now = || {
            rides.update(&history);
            rides.take(&mut SeededRng::of(1, "rides"))
        };
        history.note(Operation::BookingAcked { booking, rider, sent_ms: 0 });
        assert_eq!(now(), None);
        history.note(accept(1));
        assert_eq!(now(), Some(Ride { rider, driver, booking, trip: trip(1) }));
        assert_eq!(now(), None);
        history.note(accept(2));
        history.note(Operation::StepRequested { trip: trip(2), driver, step: Step::End });
        assert_eq!(now(), None);
    }
}
