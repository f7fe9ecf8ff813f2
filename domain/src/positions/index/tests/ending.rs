//! Drivers with riders aboard, which a search returns at the end of their rides.

use super::*;

#[test]
fn who_has_a_rider_aboard_is_named_where_the_ride_ends_soon() {
    let mut supply = free_at(&[around(0, 900)]);
    let going = |id, next_stop, version| DriverAvailability {
        next_stop: Some(next_stop),
        ..availability(id, DriverStatus::Accepted, version)
    };
    let aboard = |id, at, version| going(id, NextStop::Dropoff { at, counts: true }, version);
    // 2 and 3 end 50 m from here, but 3 has far to go. 4 ends out of reach. The end of 5 is not
    // known.
    for (id, at) in [(2, around(0, 200)), (3, around(0, 600)), (4, around(0, 1_900))] {
        supply.ping(&ping(id, at, 1), MonoMs(0));
    }
    supply.ping(&ping(5, around(0, 10), 1), MonoMs(0));
    for (id, ends) in [(2, around(0, 50)), (3, around(0, 50)), (4, around(0, 2_000))] {
        supply.update_availability(&aboard(id, ends, 1), MonoMs(0));
    }
    supply.update_availability(&availability(5, DriverStatus::Accepted, 1), MonoMs(0));
    let near = Query { radius_m: 1_000, ending_m: 300, ..query() };
    let named = |supply: &mut Supply, query: &Query| -> Vec<u64> {
        let hits = supply.search_detailed(query, MonoMs(0));
        supply.check_invariants();
        assert_eq!(ids(&hits.candidates), [1]);
        hits.ending.iter().map(|it| it.car.driver.to_raw()).collect()
    };
    let hits = supply.search_detailed(&near, MonoMs(0));
    let car = hits.ending[0].car;
    let ends = hits.ending[0].ends;
    assert_eq!((car.point, ends), (around(0, 200), around(0, 50)), "position, then end of ride");
    assert_eq!(car.distance_m, distance_m(near.center, ends));
    assert_eq!(named(&mut supply, &near), [2]);
    assert_eq!(named(&mut supply, &Query { ending_m: 600, ..near }), [2, 3]);
    assert_eq!(named(&mut supply, &Query { ending_m: 0, ..near }), [0_u64; 0]);
    // A pause of the ride has no new version.
    let paused = NextStop::Dropoff { at: around(0, 50), counts: false };
    supply.update_availability(&going(2, paused, 1), MonoMs(0));
    assert_eq!(named(&mut supply, &near), [0_u64; 0]);
    supply.update_availability(&aboard(2, around(0, 50), 1), MonoMs(0));
    assert_eq!(named(&mut supply, &near), [2]);
    supply.update_availability(&going(2, NextStop::Pickup(around(0, 50)), 2), MonoMs(0));
    assert_eq!(named(&mut supply, &near), [0_u64; 0], "the next ride has begun");
    let busy = |supply: &mut Supply, requirements| {
        let query = Query { with_busy: true, requirements: Some(requirements), ..near };
        let busy = supply.search_detailed(&query, MonoMs(50_000)).busy;
        let mut ids = ids(&Vec::from_iter(busy.iter().map(|it| it.car)));
        ids.sort_unstable();
        ids
    };
    let requirements = Requirements::seat(VehicleType::SEDAN);
    assert_eq!(busy(&mut supply, requirements), [2, 3, 5], "4 is outside the circle");
    assert_eq!(busy(&mut supply, Requirements { seats: 9, ..requirements }), [0_u64; 0]);
    supply.forget(driver(3), None);
    assert_eq!(named(&mut supply, &Query { ending_m: 600, ..near }), [0_u64; 0]);
}
