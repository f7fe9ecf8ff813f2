//! What the live map shows of an index.

use super::*;
use proto::record::admin::map::{CarState, MapBox};

fn seen(supply: &Supply, within: Option<&MapBox>, now: u64) -> Vec<(u64, CarState)> {
    let cars = supply.on_duty(0..supply.slots(), within, MonoMs(now), 10_000);
    cars.map(|car| (car.driver.to_raw(), car.state)).collect()
}

#[test]
fn the_map_shows_what_each_driver_on_duty_does() {
    let mut supply = free_at(&[around(0, 0); 7]);
    let to = around(900, 0);
    let mut update_availability = |id, status, next_stop| {
        let availability = DriverAvailability { next_stop, ..availability(id, status, 2) };
        supply.update_availability(&availability, MonoMs(0));
    };
    update_availability(2, DriverStatus::Offered, None);
    update_availability(3, DriverStatus::Accepted, Some(NextStop::Pickup(to)));
    update_availability(
        4,
        DriverStatus::Accepted,
        Some(NextStop::Dropoff { at: to, counts: true }),
    );
    update_availability(
        5,
        DriverStatus::Accepted,
        Some(NextStop::Dropoff { at: to, counts: false }),
    );
    update_availability(6, DriverStatus::Offline, None);
    supply.forget(driver(7), None);
    supply.ping(&ping(8, around(0, 0), 1), MonoMs(0));
    let expected = [
        (1, CarState::Free),
        (2, CarState::Offered),
        (3, CarState::ToPickup(to)),
        (4, CarState::WithRider(Some(to))),
        (5, CarState::WithRider(Some(to))),
    ];
    assert_eq!(seen(&supply, None, 10_000), expected);
    assert_eq!(seen(&supply, None, 10_001), [], "no ping for too long");
    // A free driver forgets where the last ride went.
    supply.update_availability(&availability(4, DriverStatus::Free, 3), MonoMs(0));
    assert_eq!(seen(&supply, None, 0)[3], (4, CarState::Free));
}

#[test]
fn the_map_shows_the_cars_in_its_box_however_it_reads_the_slots() {
    let supply = free_at(&[around(0, 0), around(500, 0), around(0, 500), around(-500, -500)]);
    let within = MapBox { south_west: around(-10, -10), north_east: around(600, 10) };
    let ids = |slots| -> Vec<u64> {
        let cars = supply.on_duty(slots, Some(&within), MonoMs(0), 10_000);
        cars.map(|car| car.driver.to_raw()).collect()
    };
    assert_eq!(ids(0..4), [1, 2]);
    assert_eq!([ids(0..1), ids(1..99), ids(99..100)].concat(), [1, 2]);
}
