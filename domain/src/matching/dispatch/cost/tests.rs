use super::*;
use proto::WallMs;

const MINUTE_MS: u32 = 60_000;

fn prospect(eta_ms: u64) -> Prospect {
    Prospect::free(samples::candidate(samples::dee()), eta_ms, WallMs(0))
}

fn booking(age_min: u32, market: Market) -> BookingFactors {
    BookingFactors { age_ms: age_min * MINUTE_MS, market, ..BookingFactors::default() }
}

/// Returns the longest drive that fits, in whole minutes up to two hours.
fn reach_min(factors: BookingFactors, idle_min: u32) -> Option<u32> {
    (0..=120).rev().find(|minutes| {
        let car = prospect((minutes * MINUTE_MS).into());
        let car = Prospect { idle_ms: (idle_min * MINUTE_MS).into(), ..car };
        fits(&Policy::default(), &car, factors).is_ok()
    })
}

#[test]
fn a_car_must_arrive_within_the_remaining_wait_unless_it_is_spare() {
    assert_eq!(reach_min(booking(0, Market::Busy), 0), Some(15));
    assert_eq!(reach_min(booking(11, Market::Shortage), 0), Some(4));
    assert_eq!(reach_min(booking(14, Market::Shortage), 1), Some(5), "nobody else wants this car");
    assert_eq!(reach_min(booking(11, Market::Shortage), 5), Some(20));
    assert_eq!(reach_min(booking(11, Market::Quiet), 0), Some(20));
    assert_eq!(reach_min(booking(11, Market::Backlog), 0), Some(20));
}

#[test]
fn in_a_shortage_a_free_car_looks_for_a_near_rider_first() {
    let reach = |idle_min| reach_min(booking(0, Market::Shortage), idle_min);
    assert_eq!([0, 1, 2, 3].map(reach), [5, 9, 13, 15].map(Some));
}

#[test]
fn a_call_takes_any_car_after_fifteen_minutes_and_a_spare_one_after_one() {
    let options = DispatchOptions { late_after_ms: Some(MINUTE_MS), ..DispatchOptions::default() };
    let call = |age_min, market| BookingFactors { options, ..booking(age_min, market) };
    assert_eq!([0, 1].map(|age| reach_min(call(age, Market::Quiet), 0)), [Some(20), Some(120)]);
    assert_eq!([0, 5].map(|idle| reach_min(call(1, Market::Shortage), idle)), [15, 120].map(Some));
    assert_eq!([14, 15].map(|age| reach_min(call(age, Market::Shortage), 0)), [15, 120].map(Some));
}

#[test]
fn a_ride_for_later_keeps_its_reach_and_its_priority_in_a_shortage() {
    let options = DispatchOptions {
        is_scheduled: true,
        late_after_ms: Some(MINUTE_MS),
        ..DispatchOptions::default()
    };
    let later = |age_min| BookingFactors { options, ..booking(age_min, Market::Shortage) };
    assert_eq!([0, 1].map(|age| reach_min(later(age), 0)), [Some(20), Some(120)]);
    let priority = |factors| priority_ms(&Policy::default(), factors);
    assert!(priority(later(0)) > priority(booking(15, Market::Shortage)));
}

#[test]
fn a_shortage_has_more_riders_than_cars_in_a_city_of_any_size() {
    let market = |waiting, recent, free| Market::of(Competition { waiting, recent }, free, true);
    assert_eq!([market(2, 2, 0), market(2, 3, 0)], [Market::Quiet, Market::Busy]);
    assert_eq!([market(3, 3, 0), market(100, 900, 97)], [Market::Shortage; 2]);
    assert_eq!(market(100, 2, 0), Market::Backlog);
    assert_eq!(Market::of(Competition { waiting: 3, recent: 0 }, 0, false), Market::Shortage);
    assert_eq!(market(100, 900, 98), Market::Busy);
}

#[test]
fn a_busy_car_fits_up_to_ten_minutes_ahead_but_neither_in_a_shortage_nor_for_a_replacement() {
    let policy = Policy::default();
    let ending = |free_in_ms| Prospect { free_in_ms, ..prospect(40_000) };
    assert_eq!(cost_ms(&policy, &ending(141_000)), 331_000, "30 s to get out, and the surcharge");
    assert_eq!(fits(&policy, &ending(600_000), booking(0, Market::Busy)), Ok(()));
    let options = DispatchOptions { is_replacement: true, ..DispatchOptions::default() };
    for (free_in_ms, factors) in [
        (600_001, booking(0, Market::Busy)),
        (1, booking(0, Market::Shortage)),
        (1, booking(0, Market::Backlog)),
        (1, BookingFactors { options, ..booking(0, Market::Quiet) }),
    ] {
        assert_eq!(fits(&policy, &ending(free_in_ms), factors), Err(Filter::Busy));
    }
}

#[test]
fn waiting_speaks_for_a_booking_and_a_long_ride_against_it() {
    let priority = |age_min, ride_ms| {
        priority_ms(
            &Policy::default(),
            BookingFactors { ride_ms, ..booking(age_min, Market::Busy) },
        )
    };
    assert_eq!([priority(1, 0), priority(0, 600_000)], [9_000, -60_000]);
}

#[test]
fn a_missed_offer_costs_three_minutes_for_five_minutes() {
    let mut silent = prospect(50_000);
    silent.candidate.has_missed_offer = true;
    let cost = |idle_ms| cost_ms(&Policy::default(), &Prospect { idle_ms, ..silent });
    assert_eq!([0, 299_999, 300_000].map(cost), [230_000, 230_000, 50_000]);
}

#[test]
fn the_fairness_credit_is_bounded_and_a_spare_capability_costs() {
    let policy = Policy { fairness_pct: 10, ..Policy::default() };
    let idle = |idle_ms| Prospect { idle_ms, ..prospect(100_000) };
    let costs = [0, 50_000, 3_600_000, u64::MAX].map(|ms| cost_ms(&policy, &idle(ms)));
    assert_eq!(costs, [100_000, 95_000, 85_000, 85_000]);
    assert_eq!(cost_ms(&Policy::default(), &idle(50_000)), 100_000, "off unless it is set");
    let policy = Policy { spare_capability_ms: 90_000, ..Policy::default() };
    let mut able = prospect(1_000);
    able.candidate.spare = 2;
    assert_eq!(cost_ms(&policy, &able), 181_000);
}
