//! Counts of recent bookings by r7 cell and vehicle type. Pricing and operators compare this demand
//! with the supply, and dispatch tells a quiet place from a busy one by it.

use crate::geo::{FlatProjection, cell_of, center_of};
use h3o::{CellIndex, Resolution};
use proto::record::VehicleType;
use proto::{MonoMs, Point};
use std::collections::BTreeMap;

/// Length of the counted time, in milliseconds: five minutes.
pub const WINDOW_MS: u64 = 300_000;
/// A booking is counted when it is first posted, which is less than this many milliseconds after
/// its creation. An older booking is posted again because its post had expired.
pub const NEW_BOOKING_MS: u32 = 1_000;
/// Length of one bin, in milliseconds. A count is outdated by at most this much.
const BIN_MS: u64 = 15_000;
/// Number of bins in the window.
const BINS_PER_WINDOW: usize = 20;
/// Maximum number of counted pairs of area and vehicle type. A ring key has seven areas.
const AREAS_MAX: usize = 64;
/// An area is next to a pickup if its centre is within this distance, in metres.
const NEIGHBOURHOOD_M: u32 = 1_500;
/// So many bookings next to a pickup count as one elsewhere.
const NEIGHBOURS_PER_RIVAL: u32 = 3;

/// Booking counts by area and vehicle type. See the module's text.
#[derive(Debug, Default)]
pub struct DemandCounts {
    windows: BTreeMap<(CellIndex, VehicleType), Window>,
}

#[derive(Debug, Clone, Copy)]
struct Window {
    /// The centre of the area.
    center: Point,
    bins: [u32; BINS_PER_WINDOW],
    /// The number of the newest bin, counted from the start of the clock.
    newest: u64,
}

impl DemandCounts {
    /// Counts a booking in an r7 cell.
    pub fn count(&mut self, area: CellIndex, kind: VehicleType, now: MonoMs) {
        if self.windows.len() < AREAS_MAX || self.windows.contains_key(&(area, kind)) {
            let empty =
                || Window { center: center_of(area), bins: [0; BINS_PER_WINDOW], newest: 0 };
            self.windows.entry((area, kind)).or_insert_with(empty).count(now);
        }
    }

    /// Returns the counts of the last [`WINDOW_MS`] by area and type. Pairs without bookings are
    /// left out.
    pub fn counts(&self, now: MonoMs) -> impl Iterator<Item = ((CellIndex, VehicleType), u32)> {
        let counts = self.windows.iter().map(move |(of, window)| (*of, window.sum(now)));
        counts.filter(|(_, count)| *count > 0)
    }

    /// Returns the weighted number of such bookings in the last [`WINDOW_MS`].
    pub fn count_rivals(&self, rivals: &Rivals, now: MonoMs) -> u32 {
        let mut elsewhere = 0;
        let mut neighbours = 0;
        for ((area, _), window) in self.windows.iter().filter(|((_, of), _)| *of == rivals.kind) {
            match rivals.flat.distance_within(window.center, rivals.radius_m) {
                _ if Some(*area) == rivals.own_area => neighbours += window.sum(now),
                Some(..=NEIGHBOURHOOD_M) => neighbours += window.sum(now),
                Some(_) => elsewhere += window.sum(now),
                None => {}
            }
        }
        elsewhere + neighbours / NEIGHBOURS_PER_RIVAL
    }
}

/// The new bookings for which a car might be kept from a rider: those for the same vehicle type in
/// a circle around the pickup.
///
/// The rider's neighbours count less, because a car that drives to this rider is as near to them
/// afterwards. So a group that leaves a village inn holds back no car, but a busy little town does.
#[derive(Debug)]
pub struct Rivals {
    flat: FlatProjection,
    radius_m: u32,
    own_area: Option<CellIndex>,
    kind: VehicleType,
}

impl Rivals {
    pub fn around(pickup: Point, radius_m: u32, kind: VehicleType) -> Self {
        let own_area = cell_of(pickup).parent(Resolution::Seven);
        Self { flat: FlatProjection::around(pickup), radius_m, own_area, kind }
    }
}

impl Window {
    fn count(&mut self, now: MonoMs) {
        let bin = now.0 / BIN_MS;
        // Clears the bins that have left the window since the last booking.
        let passed = bin.saturating_sub(self.newest).min(BINS_PER_WINDOW as u64);
        for step in 1..=passed {
            self.bins[bin_index(self.newest + step)] = 0;
        }
        if passed == BINS_PER_WINDOW as u64 {
            self.bins = [0; BINS_PER_WINDOW];
        }
        self.newest = self.newest.max(bin);
        let count = &mut self.bins[bin_index(bin)];
        *count = count.saturating_add(1);
    }

    fn sum(&self, now: MonoMs) -> u32 {
        let oldest = (now.0 / BIN_MS + 1).saturating_sub(BINS_PER_WINDOW as u64);
        let first = self.newest.saturating_sub(BINS_PER_WINDOW as u64 - 1).max(oldest);
        (first..=self.newest).map(|bin| self.bins[bin_index(bin)]).fold(0, u32::saturating_add)
    }
}

fn bin_index(bin: u64) -> usize {
    usize::try_from(bin % BINS_PER_WINDOW as u64).unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn area() -> CellIndex {
        let here = cell_of(Point::from_degrees(40.7, -74.0).unwrap());
        here.parent(Resolution::Seven).unwrap()
    }

    proptest! {
        #[test]
        fn a_count_is_that_of_a_list_to_the_bin(
            pauses in prop::collection::vec(prop_oneof![0..2_000_u64, 0..400_000_u64], 1..60)
        ) {
            let mut pressure = DemandCounts::default();
            let mut list = Vec::new();
            let mut now = MonoMs(0);
            for pause in pauses {
                now = now.plus_ms(pause);
                let counted = |list: &[u64], from: u64| list.iter().filter(|at| **at >= from).count();
                let sum = pressure.counts(now).map(|(_, count)| count).sum::<u32>() as usize;
                // Whole bins: at most the count of the window, and at least the count of the window
                // minus one bin.
                prop_assert!(sum >= counted(&list, (now.0 + BIN_MS).saturating_sub(WINDOW_MS)));
                prop_assert!(sum <= counted(&list, now.0.saturating_sub(WINDOW_MS)));
                pressure.count(area(), VehicleType::SUV, now);
                list.push(now.0);
            }
        }
    }

    proptest! {
        #[test]
        fn one_neighbour_and_another_type_are_no_rivals(lat in -80.0..80.0, lng in -179.0..179.0) {
            let pickup = Point::from_degrees(lat, lng).unwrap();
            let own = cell_of(pickup).parent(Resolution::Seven).unwrap();
            let far = *own.grid_disk::<Vec<_>>(2).last().unwrap();
            let mut counts = DemandCounts::default();
            counts.count(own, VehicleType::SEDAN, MonoMs(0));
            counts.count(far, VehicleType::SEDAN, MonoMs(0));
            counts.count(far, VehicleType::SUV, MonoMs(0));
            let rivals = Rivals::around(pickup, 8_000, VehicleType::SEDAN);
            prop_assert_eq!(counts.count_rivals(&rivals, MonoMs(0)), 1);
        }
    }

    #[test]
    fn kinds_are_counted_apart_and_areas_have_a_bound() {
        let mut pressure = DemandCounts::default();
        pressure.count(area(), VehicleType::SUV, MonoMs(1));
        pressure.count(area(), VehicleType::BIKE, MonoMs(1));
        pressure.count(area(), VehicleType::BIKE, MonoMs(2));
        let counts: Vec<u32> = pressure.counts(MonoMs(3)).map(|(_, count)| count).collect();
        assert_eq!(counts, [1, 2]);
        for other in area().grid_disk::<Vec<_>>(6) {
            pressure.count(other, VehicleType::SUV, MonoMs(4));
        }
        assert_eq!(pressure.counts(MonoMs(5)).count(), AREAS_MAX);
    }
}
