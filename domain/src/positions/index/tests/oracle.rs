//! Compares the index with a list that is scanned, and its counts with a recount.

use super::*;
use crate::geo::{CellShape, FlatProjection};
use proto::record::CityId;
use proto::record::people::vehicle::VehicleTypes;
use samples::tiers::count_for_tier;

/// The expected behaviour, with a list and linear scans.
#[derive(Debug, Default)]
struct Oracle {
    drivers: Vec<Naive>,
}

#[derive(Debug, Clone)]
struct Naive {
    driver: DriverId,
    point: Point,
    at: WallMs,
    /// The time of receipt of the position.
    came: MonoMs,
    seen: MonoMs,
    here: bool,
    availability: Option<DriverAvailability>,
}

impl Oracle {
    fn find(&mut self, driver: DriverId) -> Option<&mut Naive> {
        self.drivers.iter_mut().find(|naive| naive.driver == driver)
    }

    /// Returns whether the ping moved the driver. `None` if it was stale.
    fn ping(&mut self, ping: &Ping, now: MonoMs) -> Option<bool> {
        let Ping { driver, point, at, .. } = *ping;
        let old = self.find(driver).cloned();
        let ordered = |old: &Naive| now.since(old.came) < REORDER_WINDOW_MS;
        if old
            .as_ref()
            .is_some_and(|old| !old.here && at < old.at || old.here && at <= old.at && ordered(old))
        {
            self.find(driver).filter(|old| old.here).into_iter().for_each(|old| old.seen = now);
            return None;
        }
        let availability = old.as_ref().and_then(|old| old.availability.clone());
        self.drivers.retain(|naive| naive.driver != driver);
        self.drivers.push(Naive {
            driver,
            point,
            at,
            came: now,
            seen: now,
            here: true,
            availability,
        });
        Some(!old.is_some_and(|old| old.here && cell_of(old.point) == cell_of(point)))
    }

    fn update_availability(&mut self, availability: &DriverAvailability) -> AvailabilityChange {
        let Some(naive) = self.find(availability.driver).filter(|naive| naive.here) else {
            return AvailabilityChange::Ignored;
        };
        let old = naive.availability.replace(availability.clone());
        if old.as_ref().is_some_and(|old| old.version > availability.version) {
            naive.availability = old;
            return AvailabilityChange::Ignored;
        }
        let free = |availability: &DriverAvailability| availability.status == DriverStatus::Free;
        if free(availability) && !old.as_ref().is_some_and(free) {
            let Naive { driver, point, at, .. } = *naive;
            let DriverAvailability { status, version, idle_since, .. } = *availability;
            let distance_m = 0;
            let spare = 0;
            let freed = Candidate {
                driver,
                point,
                at,
                distance_m,
                inaccuracy_m: 0,
                status,
                version,
                spare,
                rating_gap: 0,
                idle_since,
                has_missed_offer: false,
                course: None,
            };
            return AvailabilityChange::Freed(freed);
        }
        AvailabilityChange::Noted
    }

    fn forget(&mut self, driver: DriverId, at: Option<WallMs>) -> bool {
        let newer = |naive: &&mut Naive| at.is_none_or(|at| at >= naive.at);
        let Some(naive) = self.find(driver).filter(newer) else { return false };
        naive.at = at.unwrap_or(naive.at);
        let was_here = std::mem::take(&mut naive.here);
        naive.availability = None;
        was_here
    }

    fn expire(&mut self, now: MonoMs, older_than_ms: u64) -> Vec<DriverId> {
        let old = |naive: &Naive| now.since(naive.seen) > older_than_ms;
        let gone = self.drivers.iter().filter(|naive| old(naive) && naive.here);
        let mut gone: Vec<DriverId> = gone.map(|naive| naive.driver).collect();
        gone.sort_unstable();
        self.drivers.retain(|naive| !old(naive));
        gone
    }

    fn search(&self, query: &Query, now: MonoMs) -> Vec<Candidate> {
        let mut found = Vec::new();
        for naive in self.drivers.iter().filter(|naive| naive.here) {
            let Naive { driver, point, at, seen, .. } = *naive;
            let Some(availability) = naive.availability.clone() else { continue };
            let DriverAvailability { status, version, idle_since, .. } = availability;
            let distance_m = distance_m(query.center, point);
            let fits = query.requirements.is_none_or(|requirements| {
                let other = requirements.also.contains(availability.kind);
                availability.city == requirements.city
                    && (availability.kind == requirements.kind || other)
                    && requirements.capabilities.0 & !availability.capabilities.0 == 0
                    && requirements.seats <= availability.seats
            });
            let fresh = now.since(seen) <= u64::from(query.fresh_ms);
            let free = match query.seek {
                StatusFilter::Free | StatusFilter::FreeBlurred => status == DriverStatus::Free,
                StatusFilter::Rested(before) => {
                    status == DriverStatus::Free
                        && idle_since < before
                        && availability.advised_at.is_none_or(|at| at < before)
                }
                StatusFilter::All => true,
            };
            if fits && fresh && free && distance_m <= query.radius_m {
                let spare = query.requirements.map_or(0, |requirements| {
                    let beyond =
                        (0..32).filter(|bit| can_beyond(&availability, requirements, *bit)).count();
                    beyond + usize::from(availability.kind != requirements.kind)
                });
                let spare = u8::try_from(spare).unwrap();
                found.push(Candidate {
                    driver,
                    point,
                    at,
                    distance_m,
                    inaccuracy_m: 0,
                    status,
                    version,
                    spare,
                    rating_gap: 0,
                    idle_since,
                    has_missed_offer: false,
                    course: None,
                });
            }
        }
        found.sort_by_key(|candidate| (candidate.distance_m, candidate.driver));
        found.truncate(usize::from(query.max));
        found
    }

    /// Returns drivers with a rider aboard whose rides end near, the least way first.
    fn ending(&self, query: &Query, now: MonoMs) -> Vec<(DriverId, Point)> {
        let mut found = Vec::new();
        for naive in self.drivers.iter().filter(|naive| naive.here) {
            let taken = |it: &DriverAvailability| it.status == DriverStatus::Accepted;
            let Some(availability) = naive.availability.clone().filter(taken) else { continue };
            let Some(ends) = availability.ends() else { continue };
            let left_m = distance_m(naive.point, ends);
            let there_m = distance_m(query.center, ends);
            let fits = query
                .requirements
                .is_none_or(|requirements| crate::positions::meets(&availability, &requirements));
            let fresh = now.since(naive.seen) <= u64::from(query.fresh_ms);
            // The index checks only the cells that the circle touches.
            let seen = CellShape::of(cell_of(naive.point));
            let looked = seen.nearest_on(&FlatProjection::around(query.center)) <= query.radius_m;
            if fits && fresh && looked && left_m <= query.ending_m && there_m <= query.radius_m {
                found.push((left_m + there_m, naive.driver, ends));
            }
        }
        found.sort_unstable();
        found.truncate(ENDING_RIDES_MAX);
        found.into_iter().map(|(_, driver, ends)| (driver, ends)).collect()
    }
}

fn can_beyond(availability: &DriverAvailability, requirements: Requirements, bit: u32) -> bool {
    let has = |capabilities: Capabilities| capabilities.0 >> bit & 1 == 1;
    has(availability.capabilities) && !has(requirements.capabilities)
}

#[derive(Debug, Clone)]
enum Op {
    Pings(Vec<(u64, Point, u64)>),
    Restand(DriverAvailability),
    Hearsay(DriverAvailability),
    Forget(u64, Option<WallMs>),
    Expire { older_than_ms: u64 },
    Search(Query),
}

fn any_point() -> impl Strategy<Value = Point> {
    // A few points are frequent, so that drivers meet and distances tie. The others lie anywhere
    // within 5 km, some of them in another ring key.
    prop_oneof![
        2 => (0..6_i32).prop_map(|step| around(step * 150, 0)),
        3 => (-5_000..5_000_i32, -5_000..5_000_i32).prop_map(|(north, east)| around(north, east)),
    ]
}

fn any_kind() -> impl Strategy<Value = VehicleType> {
    prop_oneof![4 => Just(VehicleType::SEDAN), 1 => Just(VehicleType::SUV)]
}

fn any_availability() -> impl Strategy<Value = DriverAvailability> {
    let status = prop_oneof![
        4 => Just(DriverStatus::Free),
        1 => Just(DriverStatus::Offline),
        1 => Just(DriverStatus::Offered),
        1 => Just(DriverStatus::Accepted),
    ];
    let next_stop = prop_oneof![
        Just(None),
        any_point().prop_map(|at| Some(NextStop::Pickup(at))),
        Just(Some(NextStop::Unknown)),
        (any_point(), any::<bool>())
            .prop_map(|(at, counts)| Some(NextStop::Dropoff { at, counts })),
    ];
    (0..16_u64, status, any_kind(), 0..4_u32, 0..5_u8, 0..20_u64, 0..=100_u8, next_stop).prop_map(
        |(id, status, kind, bits, seats, version, accepts_pct, next_stop)| {
            let driver = driver(id);
            let capabilities = Capabilities(bits);
            DriverAvailability {
                driver,
                status,
                city: CityId(1 + u16::from(seats == 4)),
                kind,
                capabilities,
                seats,
                version,
                accepts_pct,
                rating_gap: 0,
                idle_since: WallMs((version * 200 + u64::from(accepts_pct)) * 1_000),
                has_missed_offer: false,
                next_stop,
                boxes: 0,
                itinerary: None,
                advised_at: (bits == 1).then_some(WallMs(id * 250_000)),
            }
        },
    )
}

fn any_query() -> impl Strategy<Value = Query> {
    let requirements =
        (any_kind(), 0..4_u32, 1..5_u8).prop_map(|(kind, bits, seats)| Requirements {
            also: if seats == 1 {
                VehicleTypes::default().with(VehicleType::SUV)
            } else {
                VehicleTypes::default()
            },
            capabilities: Capabilities(bits),
            seats,
            ..Requirements::seat(kind)
        });
    let requirements = prop::option::of(requirements);
    let rested = (0..4_000_000_u64).prop_map(|ms| StatusFilter::Rested(WallMs(ms)));
    let seek = prop_oneof![rested, Just(StatusFilter::Free), Just(StatusFilter::All)];
    let ending_m = prop_oneof![Just(0), 0..2_000_u32];
    (any_point(), 0..9_000_u32, requirements, seek, 0..20_000_u32, 0..12_u16, ending_m).prop_map(
        |(center, radius_m, requirements, seek, fresh_ms, max, ending_m)| Query {
            scope: proto::Scope::All,
            center,
            radius_m,
            requirements,
            seek,
            fresh_ms,
            max,
            ending_m,
            with_busy: false,
        },
    )
}

fn any_op() -> impl Strategy<Value = Op> {
    prop_oneof![
        4 => prop::collection::vec((0..16_u64, any_point(), 1..200_u64), 1..40)
            .prop_map(Op::Pings),
        6 => any_availability().prop_map(Op::Restand),
        2 => any_availability().prop_map(Op::Hearsay),
        1 => (0..16_u64, prop::option::of((0..2_000_u64).prop_map(WallMs)))
            .prop_map(|(id, at)| Op::Forget(id, at)),
        1 => (0..30_000_u64).prop_map(|older_than_ms| Op::Expire { older_than_ms }),
        5 => any_query().prop_map(Op::Search),
    ]
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(count_for_tier(64, 256)))]
    #[test]
    fn the_index_returns_what_a_list_does(
        script in prop::collection::vec((0..1_500_u64, any_op()), 1..150)
    ) {
        let mut supply = Supply::new(VERIFY_MS);
        let mut oracle = Oracle::default();
        let mut now = MonoMs(0);
        for (step, (pause_ms, op)) in (0..).zip(script) {
            now = now.plus_ms(pause_ms);
            match op {
                Op::Pings(some) => {
                    // Phone times mostly grow, but some pings come late.
                    let pings: Vec<Ping> = some
                        .into_iter()
                        .map(|(id, point, at_ms)| ping(id, point, at_ms + step * 10))
                        .collect();
                    let items: Vec<u32> = (0..).take(pings.len()).collect();
                    let mut became = Vec::new();
                    supply.ping_all(&pings, &items, now, |item, outcome| {
                        became.push((item, outcome));
                    });
                    prop_assert!(became.iter().map(|(item, _)| item).eq(&items), "each ping once");
                    for (ping, (_, outcome)) in pings.iter().zip(became) {
                        let expected = oracle.ping(ping, now);
                        let naive = oracle.find(ping.driver);
                        let known = naive.is_some_and(|it| it.availability.is_some());
                        match outcome {
                            PingOutcome::Applied { moved, needs_availability } => {
                                prop_assert_eq!(Some(moved), expected);
                                prop_assert!(!(needs_availability && known), "requested a known availability");
                            }
                            PingOutcome::Stale { .. } => prop_assert_eq!(expected, None),
                            PingOutcome::Full => unreachable!(),
                        }
                    }
                }
                Op::Restand(availability) => {
                    prop_assert_eq!(supply.update_availability(&availability, now), oracle.update_availability(&availability));
                }
                Op::Hearsay(availability) => {
                    let naive = oracle.find(availability.driver).and_then(|it| it.availability.clone());
                    let news = naive.is_none_or(|known| known.version < availability.version);
                    let expected =
                        if news { oracle.update_availability(&availability) } else { AvailabilityChange::Ignored };
                    prop_assert_eq!(supply.apply_stale(&availability, now), expected);
                }
                Op::Forget(id, at) => {
                    prop_assert_eq!(supply.forget(driver(id), at), oracle.forget(driver(id), at));
                }
                Op::Expire { older_than_ms } => {
                    let mut gone = supply.expire(now, older_than_ms, usize::MAX);
                    gone.sort_unstable();
                    prop_assert_eq!(gone, oracle.expire(now, older_than_ms));
                }
                Op::Search(query) => {
                    let found = supply.search(&query, now);
                    prop_assert_eq!(&found, &oracle.search(&query, now));
                    // With enough free drivers, the index stops before it has seen all rides that
                    // end near.
                    if query.seek == StatusFilter::Free && query.ending_m > 0 && found.len() < query.max.into() {
                        let told = supply.search_detailed(&query, now);
                        let ending: Vec<(DriverId, Point)> =
                            told.ending.iter().map(|it| (it.car.driver, it.ends)).collect();
                        prop_assert_eq!(&told.candidates, &found);
                        prop_assert_eq!(ending, oracle.ending(&query, now));
                    }
                    for candidate in found {
                        let seen = supply.slot_of.get(&candidate.driver).map(|slot| supply.entries[*slot as usize].seen);
                        let fresh = |seen| now.since(seen) <= u64::from(query.fresh_ms);
                        prop_assert!(seen.is_some_and(fresh), "found a stale driver");
                    }
                }
            }
            supply.check_invariants();
            let here = oracle.drivers.iter().filter(|naive| naive.here).count();
            prop_assert_eq!(supply.len(), here);
        }
    }
}

#[test]
fn what_is_counted_equals_a_recount_after_many_random_events() {
    let mut rng = ChaCha8Rng::seed_from_u64(12);
    let mut supply = Supply::new(VERIFY_MS);
    let statuses =
        [DriverStatus::Free, DriverStatus::Offered, DriverStatus::Accepted, DriverStatus::Offline];
    // Ten events take a millisecond, and a position expires after 20 s.
    let events: u64 = count_for_tier(300_000, 1_000_000);
    for event in 0..events {
        let now = MonoMs(event / 10);
        let id = rng.random_range(0..2_000_u64);
        match rng.random_range(0..100) {
            0..80 => {
                let to = around(rng.random_range(-3_000..3_000), rng.random_range(-3_000..3_000));
                supply.ping(&ping(id, to, event + 1), now);
            }
            80..97 => {
                let status = statuses[rng.random_range(0..4)];
                let kind = VehicleType::BUILT_IN[rng.random_range(0..4)];
                let accepts_pct = rng.random_range(0..=100);
                let availability =
                    DriverAvailability { kind, accepts_pct, ..availability(id, status, event) };
                supply.update_availability(&availability, now);
            }
            97..99 => {
                supply.forget(driver(id), None);
            }
            _ => {
                supply.expire(now, 20_000, 8);
            }
        }
    }
    supply.check_invariants();
    let drivers: u32 =
        supply.areas().iter().flat_map(|area| area.by_kind).map(|counts| counts.drivers).sum();
    assert!((500..2_000).contains(&drivers), "{drivers} drivers are counted");
    let silent =
        |counts: &AreaCounts| counts.drivers == 0 || counts.silent_ms(MonoMs(events / 10)) < 20_000;
    assert!(supply.areas().iter().flat_map(|area| &area.by_kind).all(silent));
}
