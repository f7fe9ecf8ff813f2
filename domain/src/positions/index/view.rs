//! The cars of a [`Supply`] for the live map and for sinks. A caller that holds a lock reads a few
//! thousand slots at a time.

use super::{Entry, NO_BUCKET, Supply, index};
use proto::MonoMs;
use proto::record::admin::map::{CarState, MapBox, MapCar};
use proto::record::rides::driver::{DriverStatus, NextStop};
use proto::rpc::LastPosition;
use std::ops::Range;

impl Supply {
    /// Returns the number of slots, with and without a driver.
    pub fn slots(&self) -> usize {
        self.entries.len()
    }

    /// Returns the positions of the drivers on duty in these slots whose last ping arrived in a
    /// period. Drivers of unknown availability are left out.
    pub fn heard_in(
        &self,
        slots: Range<usize>,
        period: Range<MonoMs>,
    ) -> impl Iterator<Item = LastPosition> {
        self.entries.iter().take(slots.end).skip(slots.start).filter_map(move |entry| {
            let Entry { seen, known, bucket, .. } = *entry;
            let is_on_duty = bucket != NO_BUCKET && known?.status != DriverStatus::Offline;
            (is_on_duty && period.contains(&seen)).then(|| entry.last_position())
        })
    }

    /// Returns the drivers on duty in these slots that have sent a ping within `fresh_ms` and are
    /// in the box, if there is one. Drivers of unknown availability are left out.
    pub fn on_duty<'a>(
        &'a self,
        slots: Range<usize>,
        within: Option<&'a MapBox>,
        now: MonoMs,
        fresh_ms: u64,
    ) -> impl Iterator<Item = MapCar> + 'a {
        let end = slots.end.min(self.entries.len());
        let start = slots.start.min(end);
        let some = self.entries[start..end].iter().zip(start..);
        some.filter_map(move |(entry, slot)| {
            let Entry { driver, point, at, known, bucket, .. } = *entry;
            let here = bucket != NO_BUCKET && entry.is_fresh(now, fresh_ms);
            if !here || within.is_some_and(|within| !within.holds(point)) {
                return None;
            }
            let state = match known?.status {
                DriverStatus::Offline => return None,
                DriverStatus::Free => CarState::Free,
                DriverStatus::Offered => CarState::Offered,
                DriverStatus::Accepted => match self.stops.get(&index(slot)).map(|it| &it.next) {
                    Some(NextStop::Pickup(at)) => CarState::ToPickup(*at),
                    Some(NextStop::Dropoff { at, .. }) => CarState::WithRider(Some(*at)),
                    Some(NextStop::Unknown) => CarState::WithRider(None),
                    // The partition always tells where a driver with a ride is going.
                    None => CarState::ToPickup(point),
                },
            };
            Some(MapCar { driver, point, at, state })
        })
    }
}
