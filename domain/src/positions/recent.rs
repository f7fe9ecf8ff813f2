//! Riders who waited in the last five minutes and drivers who went off duty, each once. Surge
//! compares them with the free drivers.

use super::demand::WINDOW_MS;
use h3o::CellIndex;
use proto::record::VehicleType;
use proto::record::positions::cell::Demand;
use proto::{BookingId, MonoMs, Slot};
use std::collections::BTreeMap;

/// Maximum number of entries. A ring key of 36 km² has some thousand riders in five minutes of a
/// busy hour. Beyond this number, new ones are not counted until others are forgotten.
const ENTRIES_MAX: usize = 4_096;

/// Entries that count for [`WINDOW_MS`], one for each key.
#[derive(Debug)]
pub struct Recent<K, V> {
    entries: BTreeMap<K, (MonoMs, V)>,
}

impl<K, V> Default for Recent<K, V> {
    fn default() -> Self {
        Self { entries: BTreeMap::new() }
    }
}

impl<K: Ord, V> Recent<K, V> {
    /// Adds an entry, or replaces the one of this key.
    pub fn put(&mut self, key: K, value: V, at: MonoMs) {
        if self.entries.len() < ENTRIES_MAX || self.entries.contains_key(&key) {
            self.entries.insert(key, (at, value));
        }
    }

    pub fn remove(&mut self, key: &K) {
        self.entries.remove(key);
    }

    /// Removes the entries that no longer count.
    pub fn expire(&mut self, now: MonoMs) {
        self.entries.retain(|_, (at, _)| now.since(*at) < WINDOW_MS);
    }

    /// Returns the entries that count.
    pub fn values(&self, now: MonoMs) -> impl Iterator<Item = &V> {
        self.iter(now).map(|(_, value)| value)
    }

    /// Returns the entries that count, with their keys.
    pub fn iter(&self, now: MonoMs) -> impl Iterator<Item = (&K, &V)> {
        let counted = self.entries.iter().filter(move |(_, (at, _))| now.since(*at) < WINDOW_MS);
        counted.map(|(key, (_, value))| (key, value))
    }
}

/// A rider who has booked.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Rider {
    /// The r7 cell of the pickup.
    pub area: CellIndex,
    pub kind: VehicleType,
    /// Whether the rider got a driver.
    pub found: bool,
    booking: BookingId,
    booked_at: MonoMs,
}

/// Riders by the slot that their bookings share with them. Among 500 riders, about two pairs have
/// the same slot and count as one. A tenant has only 1,024 slots, so 100 of its riders count as 95.
pub type RecentRiders = Recent<Slot, Rider>;

impl RecentRiders {
    /// Counts the rider of a waiting booking with its pickup in this area, for [`WINDOW_MS`] from
    /// now. Of several bookings, the newest one counts.
    pub fn record_booking(&mut self, demand: &Demand, area: CellIndex, now: MonoMs) {
        let Demand { booking, requirements, age_ms, .. } = *demand;
        let booked_at = MonoMs(now.0.saturating_sub(age_ms.into()));
        let counts = |(_, known): &(MonoMs, Rider)| {
            if known.booking == booking { !known.found } else { known.booked_at <= booked_at }
        };
        if self.entries.get(&booking.slot()).is_none_or(counts) {
            let rider = Rider { area, kind: requirements.kind, found: false, booking, booked_at };
            self.put(booking.slot(), rider, now);
        }
    }

    /// Notes that a booking got a driver.
    pub fn mark_assigned(&mut self, booking: BookingId) {
        let rider = self.entries.get_mut(&booking.slot()).map(|(_, rider)| rider);
        if let Some(rider) = rider.filter(|rider| rider.booking == booking) {
            rider.found = true;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::geo::cell_of;
    use proto::record::rides::booking::Requirements;
    use proto::{Point, WallMs};

    fn pickup() -> Point {
        Point::from_degrees(40.758, -73.9855).unwrap()
    }

    fn area() -> CellIndex {
        cell_of(pickup()).parent(h3o::Resolution::Seven).unwrap()
    }

    fn demand(slot: u16, number: u64, age_ms: u32) -> Demand {
        let booking = BookingId::generate(Slot(slot), WallMs(1), number);
        Demand {
            requirements: Requirements::seat(VehicleType::SUV),
            age_ms,
            ..samples::demand(booking, pickup())
        }
    }

    fn counts(riders: &RecentRiders, now: u64) -> (usize, usize) {
        let requested = riders.values(MonoMs(now)).count();
        (requested, riders.values(MonoMs(now)).filter(|rider| rider.found).count())
    }

    #[test]
    fn a_rider_counts_once_and_by_the_newest_booking() {
        let mut riders = RecentRiders::default();
        let [first, second, other] = [demand(1, 1, 0), demand(1, 2, 0), demand(2, 3, 0)];
        riders.record_booking(&first, area(), MonoMs(1_000));
        riders.record_booking(&other, area(), MonoMs(1_000));
        riders.mark_assigned(first.booking);
        assert_eq!(counts(&riders, 1_000), (2, 1));
        // A post that was delayed, after the booking has got its driver.
        riders.record_booking(&Demand { age_ms: 2_000, ..first }, area(), MonoMs(3_000));
        assert_eq!(counts(&riders, 3_000), (2, 1));
        riders.record_booking(&second, area(), MonoMs(4_000));
        assert_eq!(counts(&riders, 4_000), (2, 0), "the driver has cancelled");
        riders.mark_assigned(first.booking);
        riders.record_booking(&Demand { age_ms: 9_000, ..first }, area(), MonoMs(9_000));
        assert_eq!(counts(&riders, 9_000), (2, 0), "messages about the earlier booking are late");
        riders.mark_assigned(second.booking);
        assert_eq!(counts(&riders, 9_000), (2, 1));
    }

    #[test]
    fn a_rider_counts_while_they_wait_and_for_five_minutes_afterwards() {
        let mut riders = RecentRiders::default();
        for age_ms in (0..=900_000).step_by(20_000) {
            riders.record_booking(&demand(1, 1, age_ms), area(), MonoMs(age_ms.into()));
            riders.expire(MonoMs(u64::from(age_ms) + 19_999));
            assert_eq!(riders.entries.len(), 1);
        }
        assert_eq!(counts(&riders, 900_000 + WINDOW_MS - 1), (1, 0));
        assert_eq!(counts(&riders, 900_000 + WINDOW_MS), (0, 0));
        riders.expire(MonoMs(900_000 + WINDOW_MS));
        assert_eq!(riders.entries.len(), 0);
    }

    #[test]
    fn the_number_of_entries_has_a_bound() {
        let mut recent = Recent::default();
        for key in 0..=ENTRIES_MAX {
            recent.put(key, 'a', MonoMs(1));
        }
        recent.put(0, 'b', MonoMs(2));
        assert_eq!(recent.values(MonoMs(2)).count(), ENTRIES_MAX);
        assert_eq!(recent.values(MonoMs(2)).next(), Some(&'b'));
        recent.expire(MonoMs(1 + WINDOW_MS));
        recent.put(ENTRIES_MAX, 'c', MonoMs(2));
        assert_eq!(recent.values(MonoMs(2)).collect::<String>(), "bc");
    }
}
