//! Estimates driving times on the roads of a file. Places without a road nearby use a straight
//! line. All places do while `roads_eta` of the policy is false.

use actors::eta::{Estimator, Eta, StraightLine};
use domain::geo::Drive;
use domain::matching::travel_times::Basis;
use domain::policy::Policy;
use proto::Point;
use proto::record::positions::cell::CarPosition;
use proto::units::Clock;
use roads::{FileError, Roads, Route, Snap};
use services::config::Config;
use services::documents::CurrentDocuments;
use std::collections::BTreeMap;
use std::sync::Arc;

/// Opens the file of streets, if the configuration names one.
pub(crate) fn open_roads(config: &Config) -> Result<Option<Arc<Roads>>, FileError> {
    let Some((path, settings)) = &config.roads else { return Ok(None) };
    let roads = Roads::open(path, settings)?;
    tracing::info!(source = roads.source(), "loaded road network for driving time estimates");
    Ok(Some(Arc::new(roads)))
}

/// Returns the estimator for these streets, or for straight lines if there are none.
pub(crate) fn estimator(
    roads: Option<Arc<Roads>>,
    clock: &Arc<dyn Clock>,
    documents: &CurrentDocuments,
) -> Arc<Estimator> {
    let plain: Arc<dyn Eta> = match roads {
        Some(roads) => Arc::new(RoadEstimator { roads }),
        None => Arc::new(StraightLine),
    };
    let policy = Arc::clone(&documents.policy);
    let off = Arc::clone(&documents.disabled_features);
    Arc::new(Estimator::new(plain, Arc::clone(clock), policy, off))
}

struct RoadEstimator {
    roads: Arc<Roads>,
}

fn drive_along(route: Route) -> Drive {
    Drive { ms: route.duration_ms(), road_m: route.whole_m(), is_guess: false }
}

impl Eta for RoadEstimator {
    fn to_one(&self, policy: &Policy, from: &[CarPosition], to: Point) -> Vec<u64> {
        let mut estimates = StraightLine.to_one(policy, from, to);
        // `from` is usually empty where drivers are scarce.
        if from.is_empty() || !policy.roads_eta {
            return estimates;
        }
        let Ok(to) = self.roads.snap(to) else { return estimates };
        let snapped = from.iter().map(|car| self.roads.snap_car(*car).ok());
        let (places, on): (Vec<usize>, Vec<Snap>) =
            snapped.enumerate().filter_map(|(place, snap)| Some((place, snap?))).unzip();
        for (place, ms) in places.into_iter().zip(self.roads.many_to_one(&on, &to)) {
            estimates[place] = ms;
        }
        estimates
    }

    /// Snaps each place once, and makes one search for all pairs that share their more frequent
    /// end.
    fn between(&self, policy: &Policy, places: &[Point], pairs: &[(usize, usize)]) -> Vec<u64> {
        let mut estimates = StraightLine.between(policy, places, pairs);
        if !policy.roads_eta {
            return estimates;
        }
        let mut is_stop = vec![false; places.len()];
        pairs.iter().for_each(|(_, to)| is_stop[*to] = true);
        let snap = |(place, is_stop): (&Point, bool)| {
            if is_stop { self.roads.snap(*place).ok() } else { self.roads.snap_car(*place).ok() }
        };
        let snaps: Vec<Option<Snap>> = places.iter().zip(is_stop).map(snap).collect();
        let mut uses = vec![0_usize; places.len()];
        pairs.iter().flat_map(|(from, to)| [from, to]).for_each(|end| uses[*end] += 1);
        let mut searches: BTreeMap<(usize, bool), (Vec<usize>, Vec<Snap>)> = BTreeMap::new();
        for (number, &(from, to)) in pairs.iter().enumerate() {
            let is_outward = uses[from] >= uses[to];
            let (one, other) = if is_outward { (from, to) } else { (to, from) };
            if let Some(snap) = &snaps[other] {
                let (numbers, many) = searches.entry((one, is_outward)).or_default();
                numbers.push(number);
                many.push(snap.clone());
            }
        }
        for ((one, is_outward), (numbers, many)) in searches {
            let Some(one) = &snaps[one] else { continue };
            let times = if is_outward {
                self.roads.one_to_many(one, &many)
            } else {
                self.roads.many_to_one(&many, one)
            };
            numbers.into_iter().zip(times).for_each(|(number, ms)| estimates[number] = ms);
        }
        estimates
    }

    fn drive(&self, policy: &Policy, from: Point, to: Point) -> Drive {
        let route = policy.roads_eta.then(|| self.roads.route(from, to));
        route.and_then(Result::ok).map_or_else(|| StraightLine.drive(policy, from, to), drive_along)
    }

    fn drive_of_car(&self, policy: &Policy, from: Point, to: Point) -> Drive {
        let route = policy.roads_eta.then(|| self.roads.route_between_cars(from, to));
        route.and_then(Result::ok).map_or_else(|| StraightLine.drive(policy, from, to), drive_along)
    }

    fn nearest_stop(&self, policy: &Policy, place: Point) -> Option<Point> {
        if !policy.roads_eta {
            return Some(place);
        }
        self.roads.route(place, place).ok()?.stops.last().map(|(_, stop)| *stop)
    }

    fn is_by_road(&self, policy: &Policy) -> bool {
        policy.roads_eta
    }

    fn basis(&self, policy: &Policy) -> Basis {
        if policy.roads_eta && self.roads.is_at_speed_limits() {
            Basis::SpeedLimits
        } else {
            Basis::MeanSpeeds
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::WallMs;
    use proto::record::positions::cell::Course;
    use roads::{BuildInput, Map, Road, Settings, build};

    /// Returns the roads of the fictional town of the crate `roads`. The map file has a plan of it.
    fn town() -> RoadEstimator {
        let source = concat!(env!("CARGO_MANIFEST_DIR"), "/../roads/tests/town.osm");
        let plan = BuildInput { sources: vec![source.into()], ..BuildInput::default() };
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("town.roads");
        build(&plan, &file, &indicatif::ProgressBar::hidden()).unwrap();
        let roads = Arc::new(Roads::open(&file, &Settings::default()).unwrap());
        RoadEstimator { roads }
    }

    fn xy(x: f64, y: f64) -> Point {
        Point::from_degrees(41.0 + y / 1e3, -8.0 + x / 1e3).unwrap()
    }

    #[test]
    fn a_moving_car_is_on_the_carriageway_that_leads_in_its_direction() {
        // An avenue has two carriageways 14 m apart, and turning places 4 km apart.
        let at = |east_m: i32, north_m: i32| Point::from_e7(north_m * 90, east_m * 90).unwrap();
        let junctions = vec![at(-2_000, 0), at(2_000, 0), at(2_000, 14), at(-2_000, 14)];
        let road = |(from, metres)| Road { from, to: (from + 1) % 4, metres, ms: metres * 72 };
        let map = Map::new(junctions, (0..).zip([4_000, 14, 4_000, 14]).map(road).collect());
        let roads = Arc::new(Roads::of_map(&map.unwrap(), &Settings::default()).unwrap());
        let avenue = RoadEstimator { roads };
        let drive_s = |point, heading_deg: Option<u16>| {
            let course = heading_deg.map(|heading_deg| Course { heading_deg, accuracy_m: 10 });
            avenue.to_one(&Policy::default(), &[CarPosition { point, course }], at(200, 0))[0]
                / 1_000
        };
        let other_car_s = drive_s(at(-1_300, 0), None);
        // Each of these positions is 8 m off, towards the other carriageway.
        let (eastbound, westbound) = (at(0, 8), at(0, 6));
        assert_eq!(drive_s(eastbound, Some(90)), 14);
        assert!(drive_s(westbound, Some(270)) > other_car_s);
        assert!(drive_s(eastbound, None) > other_car_s, "without a heading, the nearest counts");
        assert_eq!(drive_s(westbound, Some(180)), 14, "so it does if no street leads that way");
    }

    #[test]
    fn drives_go_by_road_and_straight_where_there_is_none() {
        let town = town();
        let policy = Policy::default();
        // This road is one-way to the east, so the second car has to drive around the block.
        let goal = xy(1.5, 0.0);
        let near = xy(0.5, 0.0);
        let passed = xy(2.5, 0.0);
        let astray = xy(40.0, 0.0);
        let times = town.to_one(&policy, &[near, astray, passed].map(Into::into), goal);
        let straight = StraightLine.to_one(&policy, &[near, astray, passed].map(Into::into), goal);
        assert_eq!(times[1], straight[1]);
        assert!(times[0] < times[2] / 3, "{times:?}");
        assert_eq!(
            town.to_one(&policy, &[near.into()], astray),
            StraightLine.to_one(&policy, &[near.into()], astray)
        );
        let pairs = [(1, 0), (2, 0), (3, 0), (0, 1), (0, 3), (1, 3)];
        let places = [goal, near, astray, passed];
        let singly = pairs.map(|(from, to)| town.drive(&policy, places[from], places[to]).ms);
        assert_eq!(town.between(&policy, &places, &pairs), singly);
        let drive = town.drive(&policy, passed, goal);
        assert_eq!(drive.ms, times[2]);
        assert!((460..490).contains(&drive.road_m), "three sides of two blocks: {drive:?}");
        assert_eq!(town.drive(&policy, near, astray), StraightLine.drive(&policy, near, astray));
    }

    #[test]
    fn the_policy_can_turn_driving_times_by_road_off() {
        let town = town();
        let on = Policy::default();
        let off = Policy { roads_eta: false, ..Policy::default() };
        // By road, the car has to drive around the block.
        let from = xy(2.5, 0.0);
        let to = xy(1.5, 0.0);
        let straight = StraightLine.drive(&off, from, to);
        assert_eq!(town.drive(&off, from, to), straight);
        assert_eq!(town.to_one(&off, &[from.into()], to), [straight.ms]);
        assert_ne!(town.drive(&on, from, to), straight);
        assert_ne!(town.to_one(&on, &[from.into()], to), [straight.ms]);
    }

    #[test]
    fn only_speed_limits_get_the_initial_correction_and_it_does_not_shrink_the_reach() {
        let estimator = Estimator::new(
            Arc::new(town()),
            Arc::new(forwarding::clock::SystemClock::new()),
            Arc::new(arc_swap::ArcSwap::from_pointee(Policy::default().into())),
            Arc::default(),
        );
        let (eta, on) = (estimator.of(None), Policy::default());
        let off = Policy { roads_eta: false, ..Policy::default() };
        let (from, to, astray) = (xy(2.5, 0.0), xy(1.5, 0.0), xy(40.0, 0.0));
        let map_ms = town().drive(&on, from, to).ms;
        assert!(eta.drive(&on, from, to).ms > 2 * map_ms);
        assert_eq!(eta.drive(&off, from, to), StraightLine.drive(&off, from, to));
        assert_eq!(eta.drive(&on, from, astray), StraightLine.drive(&on, from, astray));
        let tight = Policy { pickup_cap_ms: map_ms.try_into().unwrap(), ..Policy::default() };
        assert_eq!(eta.to_one(&tight, &[from], to), [u64::from(eta.pickup_cap_ms(&tight))]);
        assert_eq!(eta.pickup_cap_ms(&off), off.pickup_cap_ms);
    }

    /// Prints the time of one insertion into 16 cars with two to six stops each. To measure it in a
    /// city: `HANSOM_CITY=FILE.roads@LAT,LNG cargo test --release -p node --lib insertion --
    /// --nocapture`
    #[test]
    fn an_insertion_into_sixteen_cars_finds_a_place_by_road() {
        use domain::matching::insertion::{Limits, cheapest_of_each};
        use proto::record::DriverStatus;
        use proto::record::positions::cell::{Candidate, Sharing};
        use proto::record::rides::itinerary::{Action, Stop};
        use rand::RngExt;

        let city = std::env::var("HANSOM_CITY").ok();
        let (eta, around) = match city.as_ref().and_then(|city| city.split_once('@')) {
            Some((path, around)) => {
                let roads = Arc::new(Roads::open(path.as_ref(), &Settings::default()).unwrap());
                (RoadEstimator { roads }, around.split(',').map(|it| it.parse().unwrap()).collect())
            }
            None => (town(), vec![41.0, -8.0]),
        };
        let policy = Policy::default();
        let mut rng = forwarding::random::SeededRandom::from_seed(1).fork();
        let mut near = |degrees: f64| {
            let [lat, lng] =
                [around[0], around[1]].map(|it| it + rng.random_range(-degrees..degrees));
            Point::from_degrees(lat, lng).unwrap()
        };
        let clock = forwarding::clock::SystemClock::new();
        let mut took_us: Vec<u64> = (0..500)
            .map(|_| {
                let pickup = near(0.001);
                let dropoff = near(0.01);
                let car = |n: u64| Sharing {
                    car: Candidate {
                        point: near(0.005),
                        status: DriverStatus::Accepted,
                        ..samples::candidate(samples::dee())
                    },
                    stops: (0..2 + n % 5)
                        .map(|_| Stop {
                            action: Action::Dropoff,
                            point: near(0.01),
                            by: WallMs(3_600_000),
                        })
                        .collect(),
                    way_m: 0,
                };
                let cars: Vec<Sharing> = (0..16).map(car).collect();
                let began_us = clock.precise_us();
                let times = |places: &[Point], pairs: &[(usize, usize)]| {
                    eta.between(&policy, places, pairs)
                };
                let fits = cheapest_of_each(
                    WallMs(0),
                    pickup,
                    dropoff,
                    &cars,
                    Limits::of(&policy, 600_000),
                    times,
                );
                assert!(fits.iter().any(Option::is_some));
                clock.precise_us() - began_us
            })
            .collect();
        took_us.sort_unstable();
        println!("median {} us, p95 {} us", took_us[250], took_us[475]);
    }
}
