//! Tests the cores in their virtual city. They must have the properties of any valid policy, and
//! come close to what a brute-force search finds.

use super::*;
use crate::baselines::optimal_assignment;
use crate::city::{City, Request, TownSpec, town};
use crate::contest::{Contender, SharedSettings};
use crate::random_draws::Realism;
use crate::score::Score;
use crate::surge::{Rule, Surge, SurgeStats};
use proto::units::ManualClock;
use roads::{Map, Matrix, Road};

fn ours(patience_ms: u32) -> ShippedPolicy {
    let policy = Policy {
        rider_wait_ms: patience_ms,
        pickup_cap_ms: patience_ms,
        reassign_max: 2,
        reassign_gain_ms: 20_000,
        reassign_left_ms: 20_000,
        ..Policy::default()
    };
    ShippedPolicy {
        policy,
        surge: None,
        share_pct: 0,
        scheduled_pct: 0,
        desk_pct: 0,
        follow_pct: 0,
    }
}

/// Returns a road with junctions 100 m and 20 s apart, in both directions.
fn line(junctions: u32) -> Matrix {
    let place = |i: u32| Point::from_e7(0, i32::try_from(i * 8_993).unwrap()).unwrap();
    let road = |from, to| Road { from, to, metres: 100, ms: 20_000 };
    let roads: Vec<Road> = (1..junctions).flat_map(|i| [road(i - 1, i), road(i, i - 1)]).collect();
    let map = Map::new((0..junctions).map(place).collect(), roads).unwrap();
    Matrix::new(&map, &|| {}).unwrap()
}

#[test]
fn the_same_seed_gives_the_same_city_also_in_an_unkind_world() {
    let town = town(TownSpec { side: 12, requests: 300, ..TownSpec::TOWN }, &|| {}).unwrap();
    for realism in [Realism::NONE, Realism::ALL] {
        let run = |seed| {
            let stands = town.fleet(25, seed);
            let mut fleet = Fleet::new(&town.network, &town.requests, &stands);
            crate::shipped_policy::run(
                &mut fleet,
                &ours(300_000),
                Draws { seed, realism },
                &ManualClock::default(),
            );
            (fleet.riders, fleet.deadhead_m)
        };
        assert_eq!(run(1), run(1));
        assert_ne!(run(1), run(2));
    }
}

#[test]
fn no_car_has_two_riders_at_once_and_none_comes_after_the_wait_and_the_longest_drive() {
    let town = town(TownSpec { side: 12, requests: 400, ..TownSpec::TOWN }, &|| {}).unwrap();
    let stands = town.fleet(20, 1);
    let mut fleet = Fleet::new(&town.network, &town.requests, &stands);
    let draws = Draws { seed: 1, realism: Realism::NONE };
    crate::shipped_policy::run(&mut fleet, &ours(300_000), draws, &ManualClock::default());
    let mut rides: BTreeMap<usize, Vec<(u64, u64)>> = BTreeMap::new();
    for (rider, request) in fleet.riders.iter().zip(&town.requests).filter(|(it, _)| it.served) {
        // A spare car may start at the end of the wait. Messages take some milliseconds after the
        // estimate.
        assert!(rider.pickup_ms - request.at_ms <= 2 * 300_000 + 1_000, "{rider:?}");
        let over_ms = rider.pickup_ms + u64::from(town.network.ms(request.from, request.to));
        rides.entry(rider.car.unwrap()).or_default().push((rider.pickup_ms, over_ms));
    }
    for spans in rides.values_mut() {
        spans.sort_unstable();
        assert!(spans.windows(2).all(|pair| pair[0].1 < pair[1].0), "{spans:?}");
    }
    let score = Score::of(&fleet, 300_000, Vec::new());
    assert!(score.share > 0.3 && score.swaps >= 0.0, "{score:?}");
}

#[test]
fn riders_who_book_together_are_served_as_well_as_the_best_of_all_pairings_within_a_fifth() {
    let network = line(45);
    let mut total = (0, 0);
    for seed in 0..40_u64 {
        let draws = Draws { seed, realism: Realism::NONE };
        let somewhere = |n| u32::try_from(draws.arbitrary_number(n) % 45).unwrap();
        let requests: Vec<Request> = (0..4).map(|n| Request::new(0, somewhere(n), 44)).collect();
        let stands: Vec<u32> = (10..15).map(somewhere).collect();
        let mut fleet = Fleet::new(&network, &requests, &stands);
        crate::shipped_policy::run(&mut fleet, &ours(2_000_000), draws, &ManualClock::default());
        assert!(fleet.riders.iter().all(|rider| rider.served), "{requests:?} {stands:?}");
        let best = optimal_assignment(4, 5, |rider, car| {
            Some(network.ms(stands[car], requests[rider].from).into())
        });
        let ms =
            |(rider, car): (usize, usize)| u64::from(network.ms(stands[car], requests[rider].from));
        let best_ms: u64 = best.into_iter().map(ms).sum();
        let ours_ms: u64 = fleet.riders.iter().map(|rider| rider.pickup_ms).sum();
        total = (total.0 + ours_ms, total.1 + best_ms);
    }
    assert!(total.0 * 10 <= total.1 * 12, "{} ms of waiting, {} at best", total.0, total.1);
}

#[test]
fn lookahead_waits_for_a_car_that_ends_next_door_and_batch_sends_the_far_one() {
    let requests = [Request::new(0, 19, 20), Request::new(45_000, 20, 40)];
    let terms = SharedSettings { patience_ms: 900_000, is_patience_hidden: false, batch_ms: 2_000 };
    let (network, draws) = (line(60), Draws { seed: 1, realism: Realism::NONE });
    let longest_wait_s = |contender: Contender| {
        contender
            .run(&network, &requests, &[19, 34], terms, draws, &ManualClock::default())
            .wait_p95_s
    };
    assert!(longest_wait_s(Contender::batch(terms)) >= 280.0);
    assert!(longest_wait_s(Contender::lookahead(terms)) < 40.0);
}

#[test]
fn a_car_that_ends_next_door_gets_the_ride_instead_of_one_from_far_away() {
    let network = line(60);
    // The first rider goes from 19 to 20, and that ride is over at 80 s. The second rider requests
    // a ride at 45 s at 20. The other car is 280 s away from there.
    let requests = [Request::new(0, 19, 20), Request::new(45_000, 20, 40)];
    let fetched = |next_within_ms| {
        let mut fleet = Fleet::new(&network, &requests, &[19, 34]);
        let mut ours = ours(300_000);
        (ours.policy.next_within_ms, ours.policy.reassign_max) = (next_within_ms, 0);
        let draws = Draws { seed: 1, realism: Realism::NONE };
        crate::shipped_policy::run(&mut fleet, &ours, draws, &ManualClock::default());
        (fleet.riders[1].car.unwrap(), fleet.riders[1].pickup_ms / 1_000)
    };
    assert_eq!(fetched(Policy::default().next_within_ms), (0, 80));
    assert_eq!(fetched(0), (1, 325), "without next rides, the far car is sent");
}

fn shipped() -> ShippedPolicy {
    ShippedPolicy { policy: Policy::default(), ..ours(0) }
}

/// A small firm's evening, with more riders than its cars can serve.
fn town_in_a_shortage() -> City {
    let evening = TownSpec { side: 20, requests: 240, window_ms: 7_200_000, ..TownSpec::TOWN };
    town(evening, &|| {}).unwrap()
}

/// Returns the mean score of a contender with 18 cars in that town.
fn score(town: &City, contender: &Contender, terms: SharedSettings) -> Score {
    Score::mean(&[1, 2, 3].map(|seed| {
        let stands = town.fleet(18, seed);
        contender.run(
            &town.network,
            &town.requests,
            &stands,
            terms,
            Draws { seed, realism: Realism::NONE },
            &ManualClock::default(),
        )
    }))
}

const QUARTER_HOUR: SharedSettings =
    SharedSettings { patience_ms: 900_000, is_patience_hidden: false, batch_ms: 2_000 };

#[test]
fn in_a_shortage_the_shipped_policy_serves_as_many_riders_as_batch_assignment() {
    let town = town_in_a_shortage();
    for (is_patience_hidden, behind_max) in [(false, 0.02), (true, 0.01)] {
        let terms = SharedSettings { is_patience_hidden, ..QUARTER_HOUR };
        let [ours, batch] = [Contender::ours(&shipped()), Contender::batch(terms)]
            .map(|contender| score(&town, &contender, terms).share);
        assert!(batch < 0.9 && ours >= batch - behind_max, "{ours} against {batch}");
    }
}

#[test]
fn in_a_shortage_callers_get_a_car_and_rides_for_later_are_on_time() {
    let town = town_in_a_shortage();
    let called = score(&town, &Contender::calling(&shipped(), 30), QUARTER_HOUR);
    assert!(called.callers_share > 0.99 && called.share < 0.95, "{called:?}");
    let later = score(&town, &Contender::scheduling(&shipped(), 5), QUARTER_HOUR);
    assert!(later.scheduled_share > 0.99 && later.on_time_share > 0.6, "{later:?}");
}

#[test]
fn a_rider_with_hidden_patience_cancels_a_car_that_would_come_too_late_and_so_frees_it() {
    let network = line(60);
    let requests = [Request::new(0, 30, 31), Request::new(1_000, 1, 2)];
    let mut fleet = Fleet::new(&network, &requests, &[0]);
    (fleet.riders[0].gives_up_ms, fleet.riders[1].gives_up_ms) = (Some(590_000), Some(60_000));
    let draws = Draws { seed: 1, realism: Realism::NONE };
    crate::shipped_policy::run(&mut fleet, &shipped(), draws, &ManualClock::default());
    assert_eq!(Vec::from_iter(fleet.riders.iter().map(|it| it.served)), [false, true]);
}

#[test]
fn in_a_shortage_surge_gives_the_cars_to_those_who_need_them_most() {
    let town = town(TownSpec { side: 12, requests: 400, ..TownSpec::TOWN }, &|| {}).unwrap();
    let run = |rule| -> SurgeStats {
        let stands = town.fleet(20, 1);
        let mut fleet = Fleet::new(&town.network, &town.requests, &stands);
        let ours = ShippedPolicy { surge: Some(Surge { rule, elasticity: 0.5 }), ..ours(300_000) };
        let draws = Draws { seed: 1, realism: Realism::NONE };
        crate::shipped_policy::run(&mut fleet, &ours, draws, &ManualClock::default());
        fleet.surge.unwrap()
    };
    let none = run(Rule::None);
    assert_eq!((none.left_share, none.surge_mean, none.reversals), (0.0, 1.0, 0.0));
    for rule in [Rule::Fixed(15_000), Rule::Ratio, Rule::Feedback, Rule::FeedbackSoon] {
        let it = run(rule);
        assert!(it.value > none.value && it.booked_share > none.booked_share, "{rule}: {it:?}");
        assert!(it.left_share > 0.1 && it.surge_mean > 1.2, "{rule}: {it:?}");
    }
}

#[test]
fn shared_cars_serve_more_riders_and_keep_seats_privacy_and_deadlines() {
    let town = town(TownSpec { side: 12, requests: 600, ..TownSpec::TOWN }, &|| {}).unwrap();
    let parties = town.requests.iter().zip([1, 2, 1, 3].into_iter().cycle());
    let requests = Vec::from_iter(parties.map(|(it, passengers)| Request { passengers, ..*it }));
    let run = |share_pct, realism| {
        let mut fleet = Fleet::new(&town.network, &requests, &town.fleet(25, 1));
        let ours = ShippedPolicy { share_pct, ..ours(300_000) };
        crate::shipped_policy::run(
            &mut fleet,
            &ours,
            Draws { seed: 1, realism },
            &ManualClock::default(),
        );
        let served = || fleet.riders.iter().zip(&requests).filter(|(it, _)| it.served);
        for (rider, _) in served() {
            let aboard = Vec::from_iter(served().filter(|(other, _)| {
                other.car == rider.car
                    && (other.pickup_ms..other.dropoff_ms).contains(&rider.pickup_ms)
            }));
            assert!(aboard.iter().map(|(_, it)| it.passengers).sum::<u8>() <= 4, "{aboard:?}");
            let all_share = aboard.iter().all(|(it, _)| it.shares);
            assert!(aboard.len() == 1 || all_share, "{aboard:?}");
        }
        Score::of(&fleet, 300_000, Vec::new())
    };
    let [alone, half, all] = [0, 50, 100].map(|share_pct| run(share_pct, Realism::NONE));
    assert!(
        alone.share < half.share && half.share < all.share && alone.share + 0.05 < all.share,
        "{alone:?} {half:?} {all:?}"
    );
    assert!(alone.company_share == 0.0 && all.company_share > 0.4, "{all:?}");
    assert_eq!((half.late_share, all.late_share), (0.0, 0.0), "with exact times, no stop is late");
    assert!(run(100, Realism::ALL).late_share > 0.0);
}
