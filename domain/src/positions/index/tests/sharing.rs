//! Cars with room, which a search for a shared ride returns.

use super::*;
use proto::record::positions::cell::SharingQuery;
use proto::record::rides::itinerary::{Action, Insertion, Itinerary, SharingMode, Stop};

/// Adds a car with riders, and its remaining stops.
fn riding(supply: &mut Supply, id: u64, at: Point, stops: &[Point], room: u8) {
    supply.ping(&ping(id, at, 1), MonoMs(0));
    let stop = |point: &Point| Stop { action: Action::Dropoff, point: *point, by: WallMs(0) };
    let stops = stops.iter().map(stop).collect();
    let itinerary = Some(Box::new(Itinerary { stops, sharing: SharingMode::Riders, room }));
    let riding = DriverAvailability { itinerary, ..availability(id, DriverStatus::Accepted, 1) };
    supply.update_availability(&riding, MonoMs(0));
}

/// A ride of 2 km to the north, for two.
fn northwards() -> SharingQuery {
    let requirements = Requirements {
        seats: 2,
        sharing: SharingMode::Riders,
        ..Requirements::seat(VehicleType::SEDAN)
    };
    let (pickup, dropoff) = (around(0, 0), around(2_000, 0));
    SharingQuery {
        pickup,
        dropoff,
        radius_m: 1_500,
        requirements,
        fresh_ms: 10_000,
        blurred: false,
    }
}

#[test]
fn a_car_that_goes_the_same_way_comes_before_a_nearer_one() {
    let mut supply = free_at(&[around(0, 0)]);
    riding(&mut supply, 2, around(0, 0), &[around(-1_000, 0)], 3);
    riding(&mut supply, 3, around(-500, 0), &[around(3_000, 0)], 2);
    riding(&mut supply, 4, around(-100, 0), &[around(3_000, 0)], 1);
    riding(&mut supply, 5, around(-1_600, 0), &[around(3_000, 0)], 3);
    riding(&mut supply, 6, around(0, 0), &[], 4);
    let found = |supply: &mut Supply, now_ms| -> Vec<(u64, u32)> {
        supply.check_invariants();
        let cars = supply.sharing(&northwards(), MonoMs(now_ms));
        cars.iter().map(|it| (it.car.driver.to_raw(), it.way_m)).collect()
    };
    assert_eq!(found(&mut supply, 0), [(3, 500), (2, 3_000)], "4 lacks a seat, and 5 is too far");
    assert_eq!(found(&mut supply, 10_001), [], "the positions are too old");
    supply.update_availability(&availability(3, DriverStatus::Offered, 2), MonoMs(0));
    supply.forget(driver(2), None);
    assert_eq!(found(&mut supply, 0), []);
}

#[test]
fn no_search_for_a_stranger_reveals_where_in_its_cell_a_car_or_a_stop_is() {
    let cars =
        || (-5..5).flat_map(|row| (-3..3).map(move |column| around(row * 170, column * 230)));
    let stop = around(3_000, 0);
    // The same town twice: as it is, and with everything in the middle of its cell.
    let placements: [fn(Point) -> Point; 2] = [|exact| exact, crate::geo::blur_position];
    let mut towns = placements.map(|place| {
        let mut supply = free_at(&cars().map(place).collect::<Vec<_>>());
        (100..)
            .zip(cars())
            .for_each(|(id, at)| riding(&mut supply, id, place(at), &[place(stop)], 3));
        supply
    });
    let mut counts = Vec::new();
    for center in (0..300).map(|step| around(0, step * 10)) {
        let near =
            Query { center, radius_m: 1_500, max: 8, seek: StatusFilter::FreeBlurred, ..query() };
        let shared = SharingQuery { pickup: center, blurred: true, ..northwards() };
        let [exact, centred] = towns
            .each_mut()
            .map(|town| (ids(&town.search(&near, MonoMs(0))), town.sharing(&shared, MonoMs(0))));
        assert_eq!(exact, centred, "around {center:?}");
        counts.push((exact.0.len(), exact.1.len()));
    }
    assert_eq!([counts[0], counts[299]], [(8, 16), (0, 0)], "the edge has passed all cars");
}

proptest! {
    #[test]
    fn a_car_is_ranked_by_the_best_of_all_insertions(
        places in prop::collection::vec((-1_400..1_400, -1_400..1_400), 2..=7),
    ) {
        let places = Vec::from_iter(places.into_iter().map(|(north, east)| around(north, east)));
        let (car, stops) = (places[0], &places[1..]);
        let query = SharingQuery { radius_m: 10_000, ..northwards() };
        let length = |way: &[Point]| -> u32 {
            distance_m(car, way[0]) + way.windows(2).map(|leg| distance_m(leg[0], leg[1])).sum::<u32>()
        };
        let mut least = u32::MAX;
        for after_pickup in 1..=u8::try_from(stops.len()).unwrap() {
            for after_dropoff in 0..=after_pickup {
                let mut way = stops.to_vec();
                Insertion { after_pickup, after_dropoff }.apply(&mut way, query.pickup, query.dropoff);
                let to_pickup = length(&way[..=stops.len() - usize::from(after_pickup)]);
                least = least.min((to_pickup + length(&way)).saturating_sub(length(stops)));
            }
        }
        let mut supply = Supply::new(VERIFY_MS);
        riding(&mut supply, 1, car, stops, 2);
        let way_m = supply.sharing(&query, MonoMs(0))[0].way_m;
        prop_assert!(way_m.abs_diff(least) <= 10, "{way_m} m, and {least} m on the globe");
    }
}
