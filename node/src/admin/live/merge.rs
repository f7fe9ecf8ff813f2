//! Merges the responses of the members to one picture.

use domain::admin::map::Selection;
use domain::seeded_bugs::{SeededBug, SeededBugs};
use proto::record::admin::map::{BOOKINGS_MAX, CARS_MAX, MapBooking, MapCar, MapCell, MapView};
use proto::{BookingId, DriverId};
use rustc_hash::FxHashMap;
use std::collections::BTreeMap;

/// The cars in a box.
#[derive(Debug, Default, PartialEq)]
pub(super) struct Cars {
    /// Those with the lowest ranks, at most [`CARS_MAX`]. Each driver is in it at most once.
    pub(super) shown: Vec<MapCar>,
    /// The number of all.
    pub(super) total: u32,
}

impl Cars {
    /// Returns the share of the cars that is shown, 0 to 1.
    pub(super) fn share(&self) -> f64 {
        let shown = u32::try_from(self.shown.len()).unwrap_or(u32::MAX);
        if shown < self.total { f64::from(shown) / f64::from(self.total) } else { 1.0 }
    }
}

/// Merges the cars. A driver who has just moved from one member's cells to another's may be in both
/// responses. The newer position wins.
pub(super) fn cars(views: &[MapView], seeded_bugs: SeededBugs) -> Cars {
    let told: usize = views.iter().map(|view| view.cars.len()).sum();
    let mut shown: Vec<MapCar> = Vec::with_capacity(told);
    // The index of each driver's car. Never iterated.
    let mut index_of: FxHashMap<DriverId, usize> = FxHashMap::default();
    index_of.reserve(told);
    for car in views.iter().flat_map(|view| view.cars.iter()) {
        let index = *index_of.entry(car.driver).or_insert(shown.len());
        match shown.get_mut(index) {
            Some(_) if seeded_bugs.has(SeededBug::ViewShowsMoved) => shown.push(car),
            Some(known) if known.at < car.at => *known = car,
            Some(_) => {}
            None => shown.push(car),
        }
    }
    let twice = u32::try_from(told - shown.len()).unwrap_or(u32::MAX);
    let total = views.iter().fold(0_u32, |sum, view| sum.saturating_add(view.cars_in_box));
    if shown.len() > CARS_MAX {
        let mut selection = Selection::up_to(u64::MAX);
        shown.into_iter().for_each(|car| selection.add(car));
        (shown, _) = selection.finish();
    }
    Cars { shown, total: total.saturating_sub(twice) }
}

/// Returns the highest rank that the members should send next time, if the box has so many cars
/// now. A quarter more than needed is sent, so that the map stays full if some cars leave.
pub(super) fn highest_rank(total: u32) -> u64 {
    let enough = CARS_MAX as u64 * 5 / 4;
    if u64::from(total) <= enough { u64::MAX } else { u64::MAX / u64::from(total) * enough }
}

/// Merges the waiting bookings, the oldest first. Returns whether there are more.
pub(super) fn bookings(views: &[MapView]) -> (Vec<MapBooking>, bool) {
    let all = views.iter().flat_map(|view| &view.bookings);
    let by_id: BTreeMap<BookingId, MapBooking> = all.map(|it| (it.booking, *it)).collect();
    let mut bookings: Vec<MapBooking> = by_id.into_values().collect();
    bookings.sort_by_key(|it| it.booking.created_at());
    let more = bookings.len() > BOOKINGS_MAX || views.iter().any(|view| view.more_bookings);
    bookings.truncate(BOOKINGS_MAX);
    (bookings, more)
}

/// Adds up supply and demand by H3 cell. Several members may own parts of one cell.
pub(super) fn cells(views: &[MapView]) -> BTreeMap<u64, MapCell> {
    let mut sums: BTreeMap<u64, MapCell> = BTreeMap::new();
    for cell in views.iter().flat_map(|view| &view.cells) {
        let empty = MapCell { cell: cell.cell, free: 0, waiting: 0, recent: 0 };
        let sum = sums.entry(cell.cell).or_insert(empty);
        sum.free = sum.free.saturating_add(cell.free);
        sum.waiting = sum.waiting.saturating_add(cell.waiting);
        sum.recent = sum.recent.saturating_add(cell.recent);
    }
    sums
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use proto::record::admin::map::{CarState, MapCars};
    use proto::{Point, Slot, WallMs};
    use std::collections::BTreeSet;

    fn cars(views: &[MapView]) -> Cars {
        super::cars(views, SeededBugs::default())
    }

    fn car(raw: u64, at: u64) -> MapCar {
        let driver = DriverId::from_raw(raw);
        let point = Point::from_e7(i32::try_from(at).unwrap(), 0).unwrap();
        MapCar { driver, point, at: WallMs(at), state: CarState::Free }
    }

    fn view(cars: &[MapCar]) -> MapView {
        let cars_in_box = u32::try_from(cars.len()).unwrap();
        MapView { cars: MapCars::of(cars), cars_in_box, ..MapView::default() }
    }

    #[test]
    fn too_many_cars_are_shown_in_part() {
        let half =
            |from: u64| view(&(from..from + 8_000).map(|raw| car(raw, 1)).collect::<Vec<_>>());
        let merged = cars(&[half(0), half(8_000)]);
        assert_eq!((merged.shown.len(), merged.total), (CARS_MAX, 16_000));
        assert_eq!(merged.share(), 0.625);
        assert_eq!(cars(&[]).share(), 1.0);
        assert_eq!(highest_rank(12_500), u64::MAX);
        // The members send some 12,500 of 16,000 cars next time, and the same ones are shown.
        let highest = highest_rank(merged.total);
        let sent = (0..16_000).map(|raw| car(raw, 1));
        let sent: Vec<MapCar> =
            sent.filter(|car| domain::admin::map::rank(car.driver) <= highest).collect();
        assert!((12_000..13_000).contains(&sent.len()), "{}", sent.len());
        let ids =
            |cars: &[MapCar]| -> BTreeSet<DriverId> { cars.iter().map(|it| it.driver).collect() };
        assert_eq!(ids(&cars(&[view(&sent)]).shown), ids(&merged.shown));
    }

    #[test]
    fn the_oldest_bookings_are_shown_once() {
        let booking = |at: u64, slot| {
            let pickup = Point::from_e7(0, 0).unwrap();
            MapBooking { booking: BookingId::generate(Slot(slot), WallMs(at), 1), pickup }
        };
        let bookings_of = |bookings| MapView { bookings, ..MapView::default() };
        let [old, new] = [booking(5, 9), booking(6, 2)];
        let two = bookings_of(vec![new, old]);
        assert_eq!(bookings(&[two.clone(), bookings_of(vec![old])]), (vec![old, new], false));
        let many = bookings_of((10..3_000).map(|at| booking(at, 1)).collect());
        let (shown, more) = bookings(&[many, two]);
        assert_eq!((shown.len(), shown[..2].to_vec(), more), (BOOKINGS_MAX, vec![old, new], true));
    }

    #[test]
    fn the_parts_of_a_cell_add_up() {
        let part = |cell, free| {
            let cells = vec![MapCell { cell, free, waiting: 1, recent: 2 }];
            MapView { cells, ..MapView::default() }
        };
        let sums = cells(&[part(7, 3), part(7, 4), part(8, 1)]);
        assert_eq!(sums[&7], MapCell { cell: 7, free: 7, waiting: 2, recent: 4 });
        assert_eq!(sums.len(), 2);
    }

    proptest! {
        #[test]
        fn each_driver_is_shown_once_at_the_newest_position(
            members in prop::collection::vec(
                prop::collection::btree_map(0..40_u64, 0..1_000_u64, 0..30), 0..5
            )
        ) {
            let of = |member: &BTreeMap<u64, u64>| {
                view(&member.iter().map(|(raw, at)| car(*raw, *at)).collect::<Vec<_>>())
            };
            let merged = cars(&members.iter().map(of).collect::<Vec<_>>());
            let mut newest: BTreeMap<u64, u64> = BTreeMap::new();
            for (raw, at) in members.iter().flatten() {
                let known = newest.entry(*raw).or_insert(*at);
                *known = (*known).max(*at);
            }
            prop_assert_eq!(merged.total as usize, newest.len());
            prop_assert_eq!(merged.shown.len(), newest.len(), "each driver once");
            let shown = merged.shown.iter().map(|it| (it.driver.to_raw(), it.at.0));
            prop_assert_eq!(shown.collect::<BTreeMap<_, _>>(), newest);
        }
    }
}
