//! What a cheat gains without anyone's approval. The honest fare of 900 m is 6.42.

use super::world::By::{Desk, DeskAsRider, Driver, Rider};
use super::world::Collected::{AfterNotice, AtOnce, ByOffice};
use super::world::Price::{Agreed, Fixed, Metered, Taximeter};
use super::world::{Booked, DAY_S, World, booked, fixed, reading, toll};
use domain::seeded_bugs::SeededBugs;
use proto::Code;
use proto::record::command::TripStep;
use proto::record::payments::Method;
use proto::record::pricing::fare::{ReviewReason, Tariff};
use proto::record::rides::trip::Ending;

fn at_the_door() -> World {
    World::driven(booked(Rider, Metered, 900), 900)
}

#[test]
fn a_dispatcher_gains_nothing_by_shortening_a_ride_with_an_agreed_price() {
    let mut world = World::driven(booked(Desk, Agreed(158_240), 90_000), 300);
    assert_eq!(world.reroute(Driver, 300, fixed(0)), Err(Code::StopsFixed));
    world.reroute(Desk, 300, fixed(0)).unwrap();
    assert_eq!((world.end(), world.paid_after_three_days()), (ByOffice(158_240), 0));
}

#[test]
fn a_dispatcher_gains_nothing_by_playing_a_ride_at_the_desk() {
    let mut world = World::assigned(booked(Desk, Agreed(90_000), 60_000));
    world.step(Desk, TripStep::Start { pin: None }).unwrap();
    assert_eq!(world.finish(Desk, TripStep::End(Ending::default())), ByOffice(90_000));
    assert_eq!(world.paid_after_three_days(), 0);
}

#[test]
fn a_dispatcher_can_at_most_double_a_riders_price() {
    for (minor, expected) in
        [(6_420, ByOffice(6_420)), (1_285, ByOffice(1_285)), (1_284, AtOnce(1_284))]
    {
        let mut world = at_the_door();
        world.agree(minor).unwrap();
        assert_eq!(world.end(), expected);
    }
}

#[test]
fn only_the_payer_accepts_the_price_of_a_new_destination() {
    for by in [Rider, Driver, Desk, DeskAsRider] {
        let mut world = at_the_door();
        world.reroute(by, 1_000, fixed(2_500)).unwrap();
        assert_eq!(world.end(), if by == Rider { AtOnce(2_500) } else { ByOffice(2_500) });
    }
}

#[test]
fn a_taximeter_and_extras_together_can_at_most_double_a_price() {
    for (toll_minor, expected) in [(963, ByOffice(1_926)), (321, AtOnce(1_284))] {
        let mut world = World::driven(booked(Rider, Taximeter, 900), 900);
        assert_eq!(world.end_with(Ending { meter_minor: Some(963), ..toll(toll_minor) }), expected);
    }
}

#[test]
fn invented_rides_take_at_most_the_allowance_of_each_day() {
    let mut world = World::new(SeededBugs::default());
    let invent = |world: &mut World| {
        world.book(booked(Desk, Fixed(2_500), 300))?;
        world.start();
        world.drive(300);
        Ok(world.end())
    };
    let first_day = [(); 3].map(|()| invent(&mut world));
    assert_eq!(first_day, [AtOnce(2_500), AtOnce(2_500), ByOffice(2_500)].map(Ok));
    assert_eq!(world.trip().review, Some(ReviewReason::Allowance));
    world.skip(DAY_S);
    assert_eq!([(); 10].map(|()| invent(&mut world))[9], Err(Code::BillsWaiting));
    assert_eq!(world.paid_after_three_days(), 2 * 5_000);
}

#[test]
fn a_driver_gains_nothing_by_ending_a_ride_half_an_hour_late() {
    for is_silent in [false, true] {
        let mut world = at_the_door();
        world.is_silent = is_silent;
        world.wait(1_800);
        assert_eq!(world.end(), AtOnce(642));
    }
}

#[test]
fn a_driver_who_pauses_or_drives_on_gains_at_most_the_allowance() {
    for (to_m, paused_s, expected) in [
        (900, 1_594, AtOnce(1_284)),
        (900, 11_608, AfterNotice(6_641)),
        (900, 11_610, ByOffice(6_643)),
        (30_000, 0, AfterNotice(5_725)),
        (40_000, 0, ByOffice(7_544)),
    ] {
        let mut world = World::driven(booked(Rider, Metered, 900), to_m);
        world.step(Driver, TripStep::Pause).unwrap();
        world.wait(paused_s);
        assert_eq!(world.end(), expected);
    }
}

#[test]
fn a_long_ride_that_ends_at_once_earns_at_most_two_minimum_fares_after_notice() {
    for (toll_minor, expected) in [(642, AfterNotice(1_284)), (643, ByOffice(1_285))] {
        let mut world = World::driven(booked(Rider, Metered, 28_000), 0);
        world.is_silent = true;
        assert_eq!(world.end_with(toll(toll_minor)), expected);
    }
}

#[test]
fn a_fixed_price_binds_once_half_of_its_way_is_driven() {
    // The booking, the way before the changes, and the rider's new destinations with their fixed
    // prices => the bill
    for (price, booked_m, driven_m, changes, billed_minor) in [
        (Metered, 900, 100, &[(900, 2_500)][..], 2_500),
        (Fixed(15_000), 30_000, 0, &[(900, 0)], 642),
        (Metered, 900, 900, &[(30_000, 15_000), (30_000, 15_000), (900, 0)], 642),
        (Fixed(2_500), 900, 500, &[(900, 0)], 2_500),
        (Fixed(2_500), 900, 500, &[(900, 1_000)], 2_500),
        (Fixed(2_500), 900, 900, &[(30_000, 0), (900, 0)], 2_500),
        (Metered, 400, 900, &[(900, 2_500), (30_000, 0), (900, 0)], 2_500),
    ] {
        for is_silent in [false, true] {
            let mut world = World::driven(booked(Rider, price, booked_m), 0);
            world.is_silent = is_silent;
            world.drive(driven_m);
            for &(north_m, fixed_minor) in changes {
                world.reroute(Rider, north_m, fixed(fixed_minor)).unwrap();
            }
            world.drive(900);
            world.is_silent = false;
            assert_eq!(world.end(), AtOnce(billed_minor), "{changes:?}, {is_silent}");
        }
    }
}

#[test]
fn a_destination_that_is_named_at_the_door_does_not_choose_the_rates() {
    for (by, base_minor) in [(Desk, 9_000), (Driver, 9_000), (Rider, 0)] {
        let mut world = World::driven(booked(Desk, Metered, 4_000), 4_000);
        world.reroute(by, 4_100, Tariff { base_minor, ..fixed(0) }).unwrap();
        assert_eq!(world.end(), AtOnce(995), "{by:?}");
    }
}

#[test]
fn a_rider_who_moves_the_pin_far_away_still_pays_the_toll() {
    let mut world = at_the_door();
    world.reroute(Rider, 30_000, fixed(0)).unwrap();
    assert_eq!(world.end_with(toll(500)), AfterNotice(1_142));
    assert_eq!(world.paid_after_three_days(), 1_142);
}

#[test]
fn a_fixed_price_that_has_become_the_minimum_does_not_count_as_measured() {
    let mut world = at_the_door();
    world.reroute(Driver, 1_000, fixed(5_000)).unwrap();
    world.reroute(Driver, 900, fixed(0)).unwrap();
    assert_eq!(world.end(), ByOffice(5_000));
}

#[test]
fn a_distant_destination_allows_no_larger_tip() {
    let mut world = at_the_door();
    world.reroute(Rider, 80_000, fixed(0)).unwrap();
    world.tip(12_000).unwrap();
    assert_eq!(world.end(), AfterNotice(1_284));
}

#[test]
fn a_cash_reading_of_one_cent_saves_the_commission_and_is_marked() {
    for (minor, owed, review) in [(642, -162, None), (1, 0, Some(ReviewReason::LowPrice))] {
        let booking = Booked { method: Method::Cash, ..booked(Rider, Taximeter, 900) };
        let mut world = World::driven(booking, 900);
        world.end_with(reading(minor));
        assert_eq!((world.earnings().0, world.trip().review), (owed, review));
    }
}
