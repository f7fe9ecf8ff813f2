//! The searches of a quote: their shortcuts change no result, and their cost does not follow the
//! number of busy cars.

use super::*;
use crate::geo::{BLUR_MAX_M, FlatProjection, blur_position, distance_within};
use proto::record::positions::cell::Ending;

const NOW: MonoMs = MonoMs(0);

fn anywhere(rng: &mut ChaCha8Rng) -> Point {
    around(rng.random_range(-3_000..3_000), rng.random_range(-1_500..1_500))
}

/// Returns a city of sedans, and of `suv_pct` percent SUVs. The free cars do not depend on the
/// number of busy ones, which all have a rider aboard.
fn city(seed: u64, free: u64, busy: u64, suv_pct: u32) -> Supply {
    let mut rng = ChaCha8Rng::seed_from_u64(seed);
    let mut supply = Supply::new(VERIFY_MS);
    for id in 0..free + busy {
        supply.ping(&ping(id, anywhere(&mut rng), 1), NOW);
        let status = if id < free { DriverStatus::Free } else { DriverStatus::Accepted };
        let is_suv = rng.random_ratio(suv_pct, 100);
        let kind = if is_suv { VehicleType::SUV } else { VehicleType::SEDAN };
        let next_stop = Some(NextStop::Dropoff { at: anywhere(&mut rng), counts: id % 7 > 0 });
        let known = DriverAvailability { kind, next_stop, ..availability(id, status, 1) };
        supply.update_availability(&known, NOW);
    }
    supply
}

/// Returns the near and the far search that a quote makes for one class.
fn searches(center: Point, requirements: Requirements) -> [Query; 2] {
    let near = Query {
        center,
        radius_m: 3_000,
        requirements: Some(requirements),
        seek: StatusFilter::FreeBlurred,
        max: 8,
        ending_m: 7_000,
        ..query()
    };
    [near, Query { radius_m: 32_000, max: 128, with_busy: true, ..near }]
}

/// The search without its shortcuts for busy cars. It blurs each car and each drop-off in the
/// buckets that the search for free cars reaches, and only then tests them.
fn plain_search(supply: &Supply, query: &Query) -> Hits {
    let flat = FlatProjection::around(query.center);
    let max = usize::from(query.max);
    let any_status = Query { seek: StatusFilter::All, ..*query };
    let mut hits = Hits::default();
    for (nearest_m, _, at) in supply.buckets_in_reach(query, &flat) {
        let worst_m = hits.candidates.get(max - 1).map(|it| it.distance_m);
        if worst_m.is_some_and(|worst_m| worst_m < nearest_m) {
            break;
        }
        for slot in &supply.buckets[at].slots {
            let entry = supply.entries[*slot as usize];
            if worst_m.is_some_and(|it| flat.surely_beyond(entry.point, it + BLUR_MAX_M)) {
                continue;
            }
            let seen_at = |place| {
                let blurred = Entry { point: blur_position(place), ..entry };
                blurred.candidate(&any_status, &supply.kinds, &flat, NOW, |point| point).ok()
            };
            let point = entry.point;
            let Some(stop) = supply.stops.get(slot).map(|it| it.next) else {
                let free =
                    seen_at(point).map(|it| Candidate { point, idle_since: IDLE_SINCE, ..it });
                hits.candidates.extend(free);
                continue;
            };
            if let Some(car) = seen_at(point).filter(|_| query.with_busy) {
                hits.busy.push(BusyCar { car, stop: stop.point(), silent_ms: 0 });
            }
            if let NextStop::Dropoff { at: ends, counts: true } = stop
                && let Some(left_m) = distance_within(point, ends, query.ending_m)
                && let Some(car) = seen_at(ends)
            {
                hits.ending.push(Ending { car: Candidate { point, ..car }, ends, left_m });
            }
        }
        hits.candidates.sort_by_key(|it| (it.distance_m, it.driver));
        hits.candidates.truncate(max);
    }
    hits.busy.truncate(BUSY_CARS_MAX);
    hits.ending.sort_by_key(|it| (it.way_m(), it.car.driver));
    hits.ending.truncate(ENDING_RIDES_MAX);
    hits
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(samples::tiers::count_for_tier(32, 256)))]
    #[test]
    fn a_quote_finds_what_it_would_if_each_car_were_blurred_first(
        seed in any::<u64>(),
        (free, busy) in (0..40_u64, 0..400_u64),
        (radius_m, ending_m) in (0..4_000_u32, 1..7_000_u32),
    ) {
        let mut supply = city(seed, free, busy, 5);
        let center = anywhere(&mut ChaCha8Rng::seed_from_u64(!seed));
        for kind in [VehicleType::SEDAN, VehicleType::SUV] {
            let [near, far] = searches(center, Requirements::seat(kind));
            for query in [near, far, Query { radius_m, ending_m, with_busy: true, ..near }] {
                prop_assert_eq!(supply.find(&query, NOW, false), plain_search(&supply, &query));
            }
        }
    }
}

#[test]
fn a_quote_among_twenty_times_the_busy_cars_does_at_most_twice_the_work() {
    let sedan = Requirements::seat(VehicleType::SEDAN);
    // No car has the second type, or the capability.
    let classes = [
        sedan,
        Requirements::seat(VehicleType::SUV),
        Requirements { capabilities: CHILD_SEAT, ..sedan },
    ];
    let [few, many] = [200, 4_000].map(|busy| {
        let mut supply = city(1, 50, busy, 0);
        classes.map(|class| {
            let before = supply.counts();
            for query in searches(around(0, 0), class) {
                supply.find(&query, NOW, false);
            }
            let after = supply.counts();
            (after.blurred - before.blurred, after.cells_touched - before.cells_touched)
        })
    });
    for (few, many) in few.into_iter().zip(many) {
        assert!(many.0 <= 2 * few.0, "{many:?} blurred points and cells, instead of {few:?}");
    }
    assert!(few[0].0 > 0, "blurred points are counted");
    assert_eq!(many[1], (0, 0), "a type without cars costs nothing");
}

#[test]
fn a_new_destination_is_blurred_anew() {
    let mut supply = Supply::new(VERIFY_MS);
    supply.ping(&ping(1, around(0, 0), 1), NOW);
    let [near, _] = searches(around(0, 0), Requirements::seat(VehicleType::SEDAN));
    for at in [around(500, 0), around(0, 2_000)] {
        let next_stop = Some(NextStop::Dropoff { at, counts: true });
        let known = DriverAvailability { next_stop, ..availability(1, DriverStatus::Accepted, 1) };
        supply.update_availability(&known, NOW);
        let ending = supply.find(&near, NOW, false).ending;
        assert_eq!(ending[0].car.distance_m, distance_m(near.center, blur_position(at)));
    }
}
