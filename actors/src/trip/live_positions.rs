//! Records the way of a trip from the live positions of its driver. The fare needs it if the phone
//! uploads no trail, or an invented one.
//!
//! The leader of a trip's partition keeps a list of the trips under way. Every two seconds it
//! requests the positions of their drivers, and proposes the new ones as one command for each
//! partition. A lost position only cuts a corner of the way.

use super::Trips;
use domain::pricing::meter::CLOCK_AHEAD_MAX_MS;
use futures_util::future::join_all;
use parking_lot::Mutex;
use proto::record::command::Command;
use proto::record::rides::trail::{LivePosition, TrailPoint};
use proto::record::{Trip, TripState};
use proto::{DriverId, GroupId, TripId, WallMs};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

/// Interval between requests for the drivers' positions. A car in a city drives 20 m in that time.
const POLL_INTERVAL: Duration = Duration::from_secs(2);

/// Maximum number of positions in one command: 100 KB, below the log's limit for a command.
const POSITIONS_PER_COMMAND_MAX: usize = 2_000;

/// The car of a trip.
#[derive(Debug, Clone, Copy)]
struct Car {
    driver: DriverId,
    /// The time from a ping to its arrival, in milliseconds: the value nearest to 0 so far. It
    /// is negative if the ping's time is ahead.
    late_ms: i64,
    /// The phone's time of the last ping whose position was proposed.
    last_ping: Option<WallMs>,
}

impl Car {
    /// Returns when the phone sent a ping that is known at `now`. `at` is the phone's time.
    ///
    /// The phone's time counts, because a ping may arrive late. But if all pings are over a
    /// minute off, a clock is wrong. The smallest difference then corrects the phone's time.
    /// Otherwise the first minutes of the ride would be missing.
    fn pinged_at(&mut self, at: WallMs, now: WallMs) -> WallMs {
        let late_ms = now.0.wrapping_sub(at.0).cast_signed();
        if late_ms.unsigned_abs() < self.late_ms.unsigned_abs() {
            self.late_ms = late_ms;
        }
        if self.late_ms.unsigned_abs() > CLOCK_AHEAD_MAX_MS {
            WallMs(at.0.saturating_add_signed(self.late_ms))
        } else {
            at
        }
    }
}

/// The trips under way whose partitions this node leads.
#[derive(Default)]
pub(crate) struct ActiveTrips(Mutex<BTreeMap<TripId, Car>>);

impl ActiveTrips {
    /// Adds a trip that is under way, and removes one that is not. Returns true if that is news.
    pub(crate) fn update(&self, trip: &Trip) -> bool {
        let mut cars = self.0.lock();
        if !matches!(trip.state, TripState::InProgress | TripState::Paused) {
            return cars.remove(&trip.id).is_some();
        }
        let is_new = !cars.contains_key(&trip.id);
        let car = Car { driver: trip.driver, late_ms: i64::MAX, last_ping: None };
        cars.entry(trip.id).or_insert(car);
        is_new
    }

    pub(crate) fn under_way(&self) -> BTreeMap<TripId, DriverId> {
        self.0.lock().iter().map(|(trip, car)| (*trip, car.driver)).collect()
    }

    /// Returns when the phone of a trip sent a ping, as [`Car::pinged_at`] does. `None` if that
    /// ping was taken before. A new ping with an old fix counts, because it shows that the phone is
    /// alive.
    fn take_new_ping(&self, trip: TripId, at: WallMs, now: WallMs) -> Option<WallMs> {
        let mut cars = self.0.lock();
        let car = cars.get_mut(&trip)?;
        (car.last_ping.replace(at) != Some(at)).then(|| car.pinged_at(at, now))
    }

    /// Lets the last pings of these trips be taken again, after their commit has failed.
    fn forget_pings(&self, trips: impl Iterator<Item = TripId>) {
        let mut cars = self.0.lock();
        for trip in trips {
            cars.entry(trip).and_modify(|car| car.last_ping = None);
        }
    }

    pub(crate) fn remove_where(&self, matches: impl Fn(TripId) -> bool) {
        self.0.lock().retain(|trip, _| !matches(*trip));
    }
}

impl Trips {
    /// Adds the live positions of drivers to the ways of their trips, until the runtime stops.
    pub(crate) async fn record_positions(self: Arc<Self>) {
        loop {
            tokio::time::sleep(POLL_INTERVAL).await;
            let trips = self.live.under_way();
            if trips.is_empty() {
                continue;
            }
            let positions = self.peers.locate(trips.values().copied()).await;
            let now = self.env.clock.wall();
            let mut by_group: BTreeMap<GroupId, Vec<(TripId, LivePosition)>> = BTreeMap::new();
            for (trip, driver) in trips {
                let Some(fix) = positions.get(&driver) else { continue };
                let point = fix.point;
                let Some(pinged_at) = self.live.take_new_ping(trip, fix.pinged_at, now) else {
                    continue;
                };
                let recorded_at = WallMs(pinged_at.0.saturating_sub(fix.pinged_at.since(fix.at)));
                let accuracy_m = fix.accuracy_m;
                let fix = TrailPoint { point, recorded_at, accuracy_m };
                let seen = (trip, LivePosition { fix, pinged_at });
                by_group.entry(self.store.partitions.group(trip.slot())).or_default().push(seen);
            }
            join_all(by_group.values().map(|seen| self.commit_positions(seen))).await;
        }
    }

    async fn commit_positions(&self, seen: &[(TripId, LivePosition)]) {
        for seen in seen.chunks(POSITIONS_PER_COMMAND_MAX) {
            let stored = self.store.commit(None, Command::Sighted { seen: seen.to_vec() }).await;
            if stored.is_err() {
                self.live.forget_pings(seen.iter().map(|(trip, _)| *trip));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns when a car was at each position, in seconds. A position has the phone's time and the
    /// time of its arrival.
    fn recorded<const N: usize>(positions: [(u64, u64); N]) -> [u64; N] {
        let mut car = Car { driver: DriverId::from_raw(1), late_ms: i64::MAX, last_ping: None };
        positions.map(|(at_s, now_s)| {
            car.pinged_at(WallMs(at_s * 1_000), WallMs(now_s * 1_000)).0 / 1_000
        })
    }

    #[test]
    fn the_phones_time_is_corrected_if_a_clock_is_minutes_wrong() {
        let behind = recorded([(700, 1_000), (704, 1_004), (704, 1_006), (708, 1_008)]);
        assert_eq!(behind, [1_000, 1_004, 1_004, 1_008]);
        assert_eq!(recorded([(700, 1_000), (710, 1_130)]), [1_000, 1_010], "one came late");
        assert_eq!(recorded([(1_300, 1_000), (1_304, 1_004)]), [1_000, 1_004], "it is ahead");
        assert_eq!(recorded([(700, 1_000), (1_004, 1_004)]), [1_000, 1_004], "it was set");
    }

    #[test]
    fn the_phones_time_counts_if_positions_are_late() {
        let late = recorded([(999, 1_000), (1_010, 1_130), (1_129, 1_132), (1_133, 1_134)]);
        assert_eq!(late, [999, 1_010, 1_129, 1_133]);
    }
}
