//! The region that all clients of a run use. When it has not responded to for a while, one phone
//! chooses another region, and all others follow.
//!
//! Real phones choose one by one. Here they move together, so the next region gets all of them at
//! once, which is the harder case.

use crate::clients::addresses::NodeAddresses;
use crate::history::{History, Operation, PhoneObservation};
use crate::rounding::saturating_round;
use api::Regions;
use api::client::{BuildError, Client, Config, RegionPolicy};
use parking_lot::Mutex;
use proto::units::Clock;
use proto::{BookingId, DriverId, TripId};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;

/// The region in which a run begins.
const FIRST_REGION: u16 = 1;
/// A phone leaves a region after this time without a response. Real ones wait 10 s.
const LEAVE_AFTER_MS: u64 = 2_000;
/// The pause between two requests of the phone that decides when to fail over.
const FAILOVER_PROBE_INTERVAL: Duration = Duration::from_millis(50);
/// How long riders wait until their trip appears in the next region. Real ones wait 60 s.
const RESTORE_TIMEOUT_MS: u64 = 12_000;
/// Number of stages at which trips of a crowd wait.
const STAGES: u128 = 3;
/// How many trips of a crowd go on in each second.
const RESUMED_TRIPS_PER_S: f64 = 50.0;
/// How many riders of a crowd poll their bookings in each second.
const POLLS_PER_S: f64 = 200.0;
/// How many cars of a crowd send their position in each second.
const PINGS_PER_S: f64 = 2_500.0;

/// The region in use. It is always the first one in a run with a single region.
#[derive(Debug)]
pub struct ActiveRegion {
    number: watch::Sender<u16>,
    /// Makes all phones run an exchange. Real ones do so each minute, and a drill here is shorter.
    pub drills: watch::Sender<()>,
    /// The drivers whose phones have not arrived in this region because they are silent.
    pub(crate) silent_phones: Mutex<BTreeSet<DriverId>>,
    /// Number of trips that wait until the region is lost, so that all are under way at once. 0 in
    /// other runs.
    crowd: usize,
    /// The driver that each booking has found. A rider's app would know it from its stream.
    with_driver: Mutex<BTreeMap<BookingId, DriverId>>,
}

impl ActiveRegion {
    /// Creates the region of a run in which a crowd of trips waits. `crowd` is 0 if none does.
    pub fn new(crowd: usize) -> Self {
        Self {
            number: watch::Sender::new(FIRST_REGION),
            drills: watch::Sender::new(()),
            silent_phones: Mutex::default(),
            crowd,
            with_driver: Mutex::default(),
        }
    }

    pub(crate) fn number(&self) -> u16 {
        *self.number.borrow()
    }

    /// Whether clients have left the first region.
    pub(crate) fn has_changed(&self) -> bool {
        self.number() != FIRST_REGION
    }

    /// Waits until clients use another region than this one.
    pub(crate) async fn wait_for_change(&self, region: u16) {
        let mut numbers = self.number.subscribe();
        // The sender lives as long as this value.
        let _number = numbers.wait_for(|number| *number != region).await;
    }

    /// Moves all clients to the nodes of the next region.
    pub fn move_on(&self, addresses: &NodeAddresses, next: &NodeAddresses, history: &History) {
        let region = self.number() + 1;
        // Every observation after this one comes from the next region.
        history.note(Operation::Phone(PhoneObservation::Moved { region }));
        addresses.set(next.all());
        self.number.send_replace(region);
    }

    /// Notes that a booking has a driver.
    pub(crate) fn found_driver(&self, booking: BookingId, driver: DriverId) {
        self.with_driver.lock().insert(booking, driver);
    }

    /// Whether a driver has accepted the booking.
    pub(crate) fn has_driver(&self, booking: BookingId) -> bool {
        self.with_driver.lock().contains_key(&booking)
    }

    /// Whether the phone that must bring a booking's trip to this region is silent.
    pub(crate) fn has_silent_driver(&self, booking: BookingId) -> bool {
        let driver = self.with_driver.lock().get(&booking).copied();
        driver.is_some_and(|driver| self.silent_phones.lock().contains(&driver))
    }

    /// How long a rider waits until their trip appears in the next region, in milliseconds.
    pub(crate) fn restore_timeout_ms(&self) -> u64 {
        RESTORE_TIMEOUT_MS + saturating_round(self.resume_duration_s() * 1_000.0)
    }

    /// Whether this trip waits at this stage, of three, until the region is lost.
    pub(crate) fn pauses_trip(&self, trip: TripId, stage: u128) -> bool {
        self.crowd > 0 && self.number() == FIRST_REGION && trip.to_raw() % STAGES == stage
    }

    /// The time from the first trip of the crowd that goes on to the last one, in seconds.
    pub(crate) fn resume_duration_s(&self) -> f64 {
        self.crowd as f64 / RESUMED_TRIPS_PER_S
    }

    /// The shortest pause between two polls of a rider who has a driver.
    pub(crate) fn poll_pause(&self) -> Duration {
        Duration::from_secs_f64(self.crowd as f64 / POLLS_PER_S)
    }

    /// The interval between two positions of a car. `usual` unless there is a crowd.
    pub fn ping_period(&self, usual: Duration, fleet: usize) -> Duration {
        match self.crowd {
            0 => usual,
            _ => usual.max(Duration::from_secs_f64(fleet as f64 / PINGS_PER_S)),
        }
    }
}

/// Returns when the phone of a driver has left the region in use, because no node responds any
/// more. `known` is the list of regions that the phone has stored.
pub async fn left_by_phone(
    driver: DriverId,
    known: Regions,
    clock: Arc<dyn Clock>,
) -> Result<(), BuildError> {
    let first = known.this;
    let nodes = known.regions.get(&first).map(|place| place.nodes.clone()).unwrap_or_default();
    let policy = RegionPolicy { known: Some(known), leave_after_ms: LEAVE_AFTER_MS };
    // The phone only reads, so it needs no keys of its own.
    let phone = Client::new(Config::new(nodes, 0), clock)?.with_regions(policy);
    while phone.region().is_none_or(|region| region.get() == first) {
        let _response = phone.driver(driver).await;
        tokio::time::sleep(FAILOVER_PROBE_INTERVAL).await;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use forwarding::clock::SystemClock;
    use proto::{Slot, WallMs};

    #[tokio::test]
    async fn all_clients_find_the_next_region_under_the_same_indexes() {
        let address = |port| std::net::SocketAddr::from(([127, 0, 0, 1], port));
        let addresses = NodeAddresses::new(vec![address(1), address(2)]);
        let next = NodeAddresses::new(vec![address(3), address(4)]);
        let history = History::begin(Arc::new(SystemClock::new()));
        let region = ActiveRegion::new(0);
        assert!(!region.has_changed());
        region.move_on(&addresses, &next, &history);
        region.wait_for_change(FIRST_REGION).await;
        assert_eq!(
            (region.number(), addresses.at(0), addresses.at(1)),
            (2, address(3), address(4))
        );
        assert_eq!(
            history.read()[0].operation,
            Operation::Phone(PhoneObservation::Moved { region: 2 })
        );
    }

    #[test]
    fn each_trip_of_a_crowd_waits_at_one_stage() {
        let trips = (0..30).map(|n| TripId::generate(Slot(1), WallMs(1), n));
        let crowd = ActiveRegion::new(10_000);
        for trip in trips.clone() {
            assert_eq!((0..STAGES).filter(|stage| crowd.pauses_trip(trip, *stage)).count(), 1);
        }
        let usual = ActiveRegion::new(0);
        assert!(trips.clone().all(|trip| (0..STAGES).all(|stage| !usual.pauses_trip(trip, stage))));
        assert_eq!((usual.restore_timeout_ms(), usual.poll_pause()), (12_000, Duration::ZERO));
        let second = Duration::from_secs(1);
        assert_eq!(usual.ping_period(second, 10_000), second);
        assert_eq!(crowd.ping_period(second, 10_000), second * 4);
    }
}
