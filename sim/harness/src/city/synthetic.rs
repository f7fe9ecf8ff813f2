//! An invented city, which is the same for the same seed: a town 6 km across with three busy
//! places. Two thirds of the riders start at one of these. So cars are scarce in some cells and
//! idle in others, as in a real city. Streets are straight lines with a detour factor, an invented
//! grid, or those of a map.

use crate::city::clock::CityMs;
use crate::city::travel::Routes;
use crate::city::{City, Request};
use crate::random::SeededRng;
use crate::rounding::{saturating_round, saturating_u32};
use proto::units::{METRES_PER_DEGREE, Point};
use rand::SeedableRng;
use rand::rngs::ChaCha8Rng;
use roads::{BuildError, Map, Places, Road, Roads, Settings, metres};
use std::ops::RangeInclusive;

/// The size of the town and its demand.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct TownSpec {
    /// The seed of all random choices.
    pub seed: u64,
    /// Number of cars.
    pub fleet: usize,
    /// Number of requests.
    pub bookings: usize,
    /// City time over which the requests are randomly and evenly spread.
    pub window: CityMs,
}

/// Where the riders of a town are.
#[derive(Debug, Clone, Copy)]
struct DemandPattern {
    /// Distance from the centre to the edge. The busy places shrink and grow with it.
    radius_m: f64,
    /// The share of the riders who start at a busy place, from 0 to 1.
    busy_share: f64,
}

const USUAL: DemandPattern = DemandPattern { radius_m: RADIUS_M, busy_share: HOTSPOT_SHARE };

/// Speed along the road: 24 km/h.
const SPEED_MPS: f64 = 6.7;
/// Road metres for each straight metre.
const DETOUR_FACTOR: f64 = 1.3;
/// Distance from the centre of the town to its edge.
const RADIUS_M: f64 = 3_000.0;
/// The density of the fleet in the even town.
const CARS_PER_KM2: f64 = 100.0;
/// The density of the fleet in a district. Where many riders wait, nodes send a car from five
/// minutes away at most, which covers about 5 km².
const DISTRICT_CARS_PER_KM2: f64 = 10.0;
/// The driving time of a ride in a district, in milliseconds. A run lasts until its last ride ends.
const DISTRICT_RIDE_MS: RangeInclusive<u64> = 60_000..=180_000;
/// How many destinations are drawn to find such a ride. About one in five fits.
const DESTINATION_TRIES: usize = 100;
/// The share of the riders who start at a busy place.
const HOTSPOT_SHARE: f64 = 2.0 / 3.0;
/// Radius of the busy places.
const HOTSPOT_RADIUS_M: f64 = 700.0;
/// Straight-line length of a ride. It is 1 to 7 minutes of driving, so that the last ride does not
/// delay the end of the run.
const RIDE_M: (f64, f64) = (400.0, 2_200.0);
/// The centre of the town.
const CENTRE: (f64, f64) = (12.97, 77.59);
/// The busy places, in metres north and east of the centre.
const HOTSPOTS: [(f64, f64); 3] = [(0.0, 0.0), (1_500.0, 1_100.0), (-1_700.0, 400.0)];

/// Distance from the first town to the second one, in degrees of longitude: 12 km.
const NEXT_TOWN_LNG: f64 = 0.11;

/// Number of junctions along each side of the grid of one of the two towns.
const JUNCTIONS_PER_SIDE: u32 = 25;
/// Distance between two junctions. With the times of the invented streets, cars are then as fast as
/// on the straight lines of a single town.
const BLOCK_M: f64 = 2.0 * RADIUS_M / (JUNCTIONS_PER_SIDE - 1) as f64;
/// The row of the grid that the road between the towns continues. Every fifth street is no one-way
/// street.
const LINK_ROW: u32 = 10;
/// Driving time on that road, in milliseconds a metre: 60 km/h.
const LINK_MS_PER_M: u32 = 60;

/// Creates the town of a plan, with straight roads.
pub fn town(plan: TownSpec) -> City {
    town_of_shape(plan, USUAL)
}

/// Creates a town without busy places. Its area grows with the fleet, so a search finds as many
/// cars in a large one as in a small one.
pub fn uniform_town(plan: TownSpec) -> City {
    let radius_m = radius_m(plan.fleet, CARS_PER_KM2);
    town_of_shape(plan, DemandPattern { radius_m, busy_share: 0.0 })
}

/// Returns the radius of a disk in which so many cars have this density.
fn radius_m(cars: usize, per_km2: f64) -> f64 {
    1_000.0 * (cars as f64 / per_km2 / std::f64::consts::PI).sqrt()
}

fn town_of_shape(plan: TownSpec, shape: DemandPattern) -> City {
    let mut rng = SeededRng::of(plan.seed, "town");
    let fleet = (0..plan.fleet)
        .map(|_| random_point(&mut rng, (0.0, 0.0), shape.radius_m))
        .map(|(north_m, east_m)| place(north_m, east_m));
    let fleet = fleet.collect();
    let requests = (0..plan.bookings).map(|_| request(&mut rng, plan, shape));
    let mut requests: Vec<Request> = requests.collect();
    requests.sort_by_key(|request| request.at);
    City {
        name: format!("synthetic town, seed {}", plan.seed),
        requests,
        fleet,
        roads: Routes::straight(SPEED_MPS, DETOUR_FACTOR),
        references: Vec::new(),
    }
}

/// Creates two towns side by side. Each has half of the riders and half of the cars, and no ride
/// leaves its town. Cars drive in straight lines.
pub fn two_towns(plan: TownSpec) -> City {
    let mut both = town(plan);
    both.name = format!("two synthetic towns, seed {}", plan.seed);
    for (number, car) in both.fleet.iter_mut().enumerate() {
        *car = in_town(number % 2, snap_to_street(*car));
    }
    for (number, request) in both.requests.iter_mut().enumerate() {
        request.pickup = in_town(number % 2, snap_to_street(request.pickup));
        request.dropoff = in_town(number % 2, snap_to_street(request.dropoff));
    }
    both
}

/// Creates two towns side by side, each with a grid of streets.
pub fn two_towns_with_streets(plan: TownSpec) -> Result<City, BuildError> {
    let roads = Routes::streets(Roads::of_map(&two_grids(plan.seed), &Settings::default())?);
    Ok(City { roads, ..two_towns(plan) })
}

/// Returns the streets of both towns, and a road that connects them.
fn two_grids(seed: u64) -> Map {
    let all = JUNCTIONS_PER_SIDE * JUNCTIONS_PER_SIDE;
    let corner = |blocks: u32| f64::from(blocks) * BLOCK_M - RADIUS_M;
    // Junctions are numbered from west to east, and then from south to north.
    let junctions = (0..2).flat_map(|town| {
        let at = move |i: u32| {
            in_town(town, place(corner(i / JUNCTIONS_PER_SIDE), corner(i % JUNCTIONS_PER_SIDE)))
        };
        (0..all).map(at)
    });
    let junctions: Vec<Point> = junctions.collect();
    let mut streets = Vec::new();
    for first in [0, all] {
        let grid = Map::invented(
            JUNCTIONS_PER_SIDE,
            &mut ChaCha8Rng::seed_from_u64(seed ^ u64::from(first)),
        );
        streets.extend(grid.roads().iter().map(|street| Road {
            from: first + street.from,
            to: first + street.to,
            metres: saturating_u32(BLOCK_M),
            ms: street.ms,
        }));
    }
    let west = LINK_ROW * JUNCTIONS_PER_SIDE + JUNCTIONS_PER_SIDE - 1;
    let east = all + LINK_ROW * JUNCTIONS_PER_SIDE;
    let link_m = saturating_u32(metres(junctions[west as usize], junctions[east as usize]));
    for (from, to) in [(west, east), (east, west)] {
        streets.push(Road { from, to, metres: link_m, ms: link_m * LINK_MS_PER_M });
    }
    Map::new(junctions, streets).expect("all streets are between these junctions")
}

/// Moves a place of the town to the nearest street of the grid.
fn snap_to_street(at: Point) -> Point {
    let within = |m: f64| m.clamp(-RADIUS_M, RADIUS_M);
    let north_m = within((at.lat() - CENTRE.0) * METRES_PER_DEGREE);
    let east_m = within((at.lng() - CENTRE.1) * METRES_PER_DEGREE * CENTRE.0.to_radians().cos());
    let street = |m: f64| ((m + RADIUS_M) / BLOCK_M).round() * BLOCK_M - RADIUS_M;
    if (north_m - street(north_m)).abs() < (east_m - street(east_m)).abs() {
        place(street(north_m), east_m)
    } else {
        place(north_m, street(east_m))
    }
}

/// Returns the latitude and longitude of the middle of each of the two towns.
pub fn town_centres() -> [(f64, f64); 2] {
    [CENTRE, (CENTRE.0, CENTRE.1 + NEXT_TOWN_LNG)]
}

/// Returns which of the two towns a place is in, 1 or 2.
pub fn town_of(place: Point) -> u16 {
    if place.lng() < CENTRE.1 + NEXT_TOWN_LNG / 2.0 { 1 } else { 2 }
}

/// Returns the same place of the first town (0) or the second one (1).
fn in_town(town: usize, place: Point) -> Point {
    let lng = place.lng() + if town == 0 { 0.0 } else { NEXT_TOWN_LNG };
    Point::from_degrees(place.lat(), lng).expect("a valid point nearby")
}

/// Creates riders and cars on given streets, anywhere or in three busy places.
pub fn on_streets(plan: TownSpec, roads: Roads) -> City {
    let mut rng = SeededRng::of(plan.seed, "streets");
    let mut places = Places::new(&roads, plan.seed);
    let fleet = (0..plan.fleet).map(|_| places.draw()).collect();
    let busy: Vec<Point> = (0..HOTSPOTS.len()).map(|_| places.draw()).collect();
    let mut new_booking = |_| {
        let at = CityMs(saturating_round(rng.between(0.0, plan.window.0 as f64)));
        let crowd = rng.chance(HOTSPOT_SHARE).then(|| busy[rng.below(busy.len())]);
        let pickup = crowd.and_then(|busy| places.near(busy, HOTSPOT_RADIUS_M));
        let pickup = pickup.unwrap_or_else(|| places.draw());
        let dropoff = places.near(pickup, RIDE_M.1).unwrap_or_else(|| places.draw());
        Request { at, pickup, dropoff }
    };
    let mut requests: Vec<Request> = (0..plan.bookings).map(&mut new_booking).collect();
    requests.sort_by_key(|request| request.at);
    let name = format!("invented riders on {}, seed {}", roads.source(), plan.seed);
    City { name, requests, fleet, roads: Routes::streets(roads), references: Vec::new() }
}

/// Creates cars and short rides on the streets around `centre`, at most `radius_max_m` away. A
/// small fleet gets a smaller district, so that each rider has a free car within reach.
pub fn district(plan: TownSpec, roads: Roads, centre: Point, radius_max_m: f64) -> City {
    let radius_m =
        radius_m(plan.fleet, DISTRICT_CARS_PER_KM2).max(HOTSPOT_RADIUS_M).min(radius_max_m);
    let mut rng = SeededRng::of(plan.seed, "district");
    let mut places = Places::new(&roads, plan.seed);
    let mut draw = || places.near(centre, radius_m).unwrap_or(centre);
    let fleet = (0..plan.fleet).map(|_| draw()).collect();
    let new_booking = |_| {
        let at = CityMs(saturating_round(rng.between(0.0, plan.window.0 as f64)));
        let pickup = draw();
        let is_short =
            |to: &Point| roads.eta_ms(pickup, *to).is_ok_and(|ms| DISTRICT_RIDE_MS.contains(&ms));
        let dropoff = (0..DESTINATION_TRIES).map(|_| draw()).find(is_short).unwrap_or(centre);
        Request { at, pickup, dropoff }
    };
    let mut requests: Vec<Request> = (0..plan.bookings).map(new_booking).collect();
    requests.sort_by_key(|request| request.at);
    let name = roads.source().to_owned();
    City { name, requests, fleet, roads: Routes::streets(roads), references: Vec::new() }
}

fn request(rng: &mut SeededRng, plan: TownSpec, shape: DemandPattern) -> Request {
    let DemandPattern { radius_m, busy_share } = shape;
    let at = CityMs(saturating_round(rng.between(0.0, plan.window.0 as f64)));
    let from = if rng.chance(busy_share) {
        let busy = HOTSPOTS[rng.below(HOTSPOTS.len())];
        let scale = radius_m / RADIUS_M;
        random_point(rng, (busy.0 * scale, busy.1 * scale), HOTSPOT_RADIUS_M * scale)
    } else {
        random_point(rng, (0.0, 0.0), radius_m)
    };
    let length_m = rng.between(RIDE_M.0, RIDE_M.1);
    let angle = rng.between(0.0, std::f64::consts::TAU);
    // Rides that would leave the town go in the opposite direction instead.
    let onward = (from.0 + length_m * angle.sin(), from.1 + length_m * angle.cos());
    let back = (from.0 - length_m * angle.sin(), from.1 - length_m * angle.cos());
    let to = if onward.0.hypot(onward.1) <= back.0.hypot(back.1) { onward } else { back };
    Request { at, pickup: place(from.0, from.1), dropoff: place(to.0, to.1) }
}

/// Returns a random point of a disk, uniformly distributed, in metres north and east.
fn random_point(rng: &mut SeededRng, middle: (f64, f64), radius_m: f64) -> (f64, f64) {
    let out_m = radius_m * rng.between(0.0, 1.0).sqrt();
    let angle = rng.between(0.0, std::f64::consts::TAU);
    (middle.0 + out_m * angle.sin(), middle.1 + out_m * angle.cos())
}

fn place(north_m: f64, east_m: f64) -> Point {
    let lat = CENTRE.0 + north_m / METRES_PER_DEGREE;
    let lng = CENTRE.1 + east_m / (METRES_PER_DEGREE * CENTRE.0.to_radians().cos());
    // A few kilometres from the centre of the town are valid coordinates.
    Point::from_degrees(lat, lng).expect("a valid point near the centre")
}

#[cfg(test)]
mod tests {
    use super::*;

    const PLAN: TownSpec = TownSpec { seed: 1, fleet: 50, bookings: 200, window: CityMs(900_000) };

    #[test]
    fn the_same_seed_builds_the_same_town() {
        let one = town(PLAN);
        let two = town(PLAN);
        assert_eq!((&one.requests, &one.fleet), (&two.requests, &two.fleet));
        assert_ne!(town(TownSpec { seed: 2, ..PLAN }).requests, one.requests);
    }

    #[test]
    fn the_even_town_has_the_same_density_of_cars_and_riders_at_any_size() {
        let middle = place(0.0, 0.0);
        for fleet in [3_000, 12_000] {
            let town = uniform_town(TownSpec { fleet, bookings: fleet, ..PLAN });
            let is_near = |at: &Point| metres(*at, middle) < 1_000.0;
            let cars = town.fleet.iter().copied().filter(is_near).count();
            let riders = town.requests.iter().map(|it| it.pickup).filter(is_near).count();
            // 100 on each of 3.14 square kilometres.
            assert!([cars, riders].iter().all(|it| (260..370).contains(it)), "{cars}, {riders}");
        }
    }

    #[test]
    fn the_same_seed_puts_the_same_riders_on_the_streets() {
        let map = Map::invented(9, &mut ChaCha8Rng::seed_from_u64(1));
        let city = || {
            let roads = Roads::of_map(&map, &Settings::default()).unwrap();
            on_streets(PLAN, roads)
        };
        let one = city();
        let two = city();
        assert_eq!((&one.requests, &one.fleet), (&two.requests, &two.fleet));
        assert_eq!((one.requests.len(), one.fleet.len()), (200, 50));
        let roads = one.roads.roads().unwrap();
        assert!(one.requests.iter().all(|it| roads.snap(it.pickup).unwrap().off_m == 0));
    }

    #[test]
    fn each_of_two_towns_has_half_of_the_riders_and_cars_and_no_ride_leaves_it() {
        let towns = two_towns_with_streets(PLAN).unwrap();
        let in_first = towns.fleet.iter().filter(|car| town_of(**car) == 1);
        assert_eq!((towns.fleet.len(), in_first.count()), (50, 25));
        for request in &towns.requests {
            let town = town_of(request.pickup);
            assert_eq!(town_of(request.dropoff), town);
            let (lat, lng) = town_centres()[usize::from(town) - 1];
            let middle = Point::from_degrees(lat, lng).unwrap();
            assert!(metres(request.dropoff, middle) < 4_300.0, "{request:?}");
        }
        let in_first = towns.requests.iter().filter(|request| town_of(request.pickup) == 1);
        assert_eq!((towns.requests.len(), in_first.count()), (200, 100));
    }

    #[test]
    fn cars_of_two_towns_are_on_streets_and_as_fast_as_those_of_one() {
        let towns = two_towns_with_streets(PLAN).unwrap();
        let roads = towns.roads.roads().unwrap();
        let rides = towns.requests.iter().flat_map(|request| [request.pickup, request.dropoff]);
        let places: Vec<Point> = rides.chain(towns.fleet.iter().copied()).collect();
        // A few one-way streets lead nowhere, and are not part of the map.
        let on_street = places.iter().filter(|at| roads.snap(**at).unwrap().off_m <= 1).count();
        assert!(on_street * 100 > places.len() * 95, "{on_street} of {}", places.len());
        // Both towns are there, and a road leads from one to the other.
        let [here, there] = town_centres().map(|(lat, lng)| Point::from_degrees(lat, lng).unwrap());
        let eta_s = roads.eta_ms(here, there).unwrap() / 1_000;
        assert!((600..2_400).contains(&eta_s), "{eta_s}");
        let straight_mps = |ways: &Routes| {
            let assumed = ways.assumption();
            f64::from(assumed.speed_cms) / f64::from(assumed.detour_pct)
        };
        let ratio = straight_mps(&towns.roads) / straight_mps(&town(PLAN).roads);
        assert!((0.9..1.1).contains(&ratio), "{ratio}");
    }

    #[test]
    fn rides_are_short_enough_for_the_demo_and_start_in_time() {
        let town = town(PLAN);
        assert_eq!((town.requests.len(), town.fleet.len()), (200, 50));
        for request in &town.requests {
            assert!(request.at <= PLAN.window);
            let ride_m = metres(request.pickup, request.dropoff);
            assert!((390.0..2_250.0).contains(&ride_m), "{ride_m}");
        }
    }
}
