//! Honest rides on a bad day. `debts.rs` has the hotel whose guest did not pay.

use super::world::By::{Desk, Driver, Rider};
use super::world::Collected::{AfterNotice, AtOnce, ByOffice};
use super::world::Price::{Agreed, Fixed, Metered, Shared, Surge, Taximeter};
use super::world::{Booked, World, booked, fixed, north, reading, toll};
use proto::record::command::TripStep;
use proto::record::payments::Method;
use proto::record::pricing::fare::ReviewReason;
use proto::record::rides::trail::TrailPoint;
use proto::record::rides::trip::Ending;
use proto::{Code, WallMs};

#[test]
fn a_tunnel_is_billed_as_driven() {
    // The phone repeats its last fix with that fix's own time, or as if it were new.
    for is_restamped in [false, true] {
        let mut world = World::driven(booked(Rider, Metered, 900), 200);
        for _ in 0..15 {
            world.wait(2);
            if is_restamped {
                world.locate(north(200));
            }
        }
        world.car_m = 700;
        world.drive_in(720, 1);
        world.drive(900);
        assert_eq!((world.end(), world.billed_m()), (AtOnce(642), 900));
    }
}

#[test]
fn an_old_fix_that_is_sent_again_adds_no_distance() {
    for (is_restamped, returns) in [(false, true), (true, true), (true, false)] {
        let mut world = World::assigned(booked(Rider, Metered, 290));
        let old = world.fix;
        world.start();
        world.drive(290);
        world.fix = old;
        for _ in 0..30 {
            world.wait(2);
            if is_restamped {
                world.locate(north(0));
            }
        }
        if returns {
            world.locate(north(290));
        }
        assert_eq!((world.end(), world.billed_m()), (AtOnce(642), 290));
    }
}

#[test]
fn a_ride_that_is_extended_is_charged_at_once_up_to_twice_its_quote() {
    let mut world = World::driven(booked(Rider, Metered, 900), 900);
    world.reroute(Driver, 4_430, fixed(0)).unwrap();
    world.drive_in(4_430, 352);
    assert_eq!(world.end(), AtOnce(1_073));
    assert_eq!((world.trip().review, world.earnings()), (None, (802, vec![])));
}

#[test]
fn a_ride_that_is_much_longer_than_booked_costs_its_whole_price_after_notice() {
    let mut world = World::driven(booked(Rider, Metered, 1_000), 0);
    world.drive_in(15_000, 643);
    assert_eq!(world.end(), AfterNotice(2_538));
    assert_eq!(world.trip().review, Some(ReviewReason::AboveQuote));
    assert_eq!([world.paid_minor(), world.paid_after_three_days()], [0, 2_538]);
}

#[test]
fn a_taximeter_counts_unless_its_reading_is_a_typing_error() {
    let booking = Booked { method: Method::Cash, ..booked(Rider, Taximeter, 4_665) };
    let mut world = World::driven(booking, 10_750);
    assert_eq!(world.trip().quote.total_minor, 1_116);
    assert_eq!(world.step(Driver, TripStep::End(reading(24_000))), Err(Code::InvalidMeterReading));
    assert_eq!(world.end_with(reading(2_400)), AtOnce(2_400));
    assert_eq!(world.earnings().1, [0; 0], "cash never waits");
}

#[test]
fn a_set_price_holds_wherever_the_ride_ends() {
    let mut other_entrance = World::driven(booked(Rider, Fixed(2_500), 5_000), 4_200);
    assert_eq!(other_entrance.end(), AtOnce(2_500));
    let guessed = Booked { has_guessed_pins: true, ..booked(Desk, Agreed(1_200), 4_000) };
    assert_eq!(World::driven(guessed, 2_900).end(), AtOnce(1_200));

    let mut detour = World::driven(booked(Rider, Shared, 10_000), 14_000);
    detour.drive(10_000);
    assert_eq!(detour.end(), AtOnce(detour.trip().quote.total_minor));
}

#[test]
fn a_ride_that_is_broken_off_costs_the_lower_price_and_its_toll() {
    for (fixed_minor, expected) in [(2_500, AtOnce(1_495)), (700, AtOnce(1_200))] {
        let mut world = World::driven(booked(Rider, Fixed(fixed_minor), 6_000), 4_000);
        assert_eq!(world.end_with(Ending { is_broken_off: true, ..toll(500) }), expected);
    }
}

#[test]
fn a_ride_that_is_broken_off_is_not_assumed_to_have_arrived() {
    let mut world = World::driven(booked(Rider, Metered, 28_000), 1_000);
    world.skip(1_200);
    let ending = Ending { is_broken_off: true, ..Ending::default() };
    assert_eq!(
        (world.finish(Desk, TripStep::End(ending)), world.billed_m()),
        (AfterNotice(642), 1_000)
    );
}

#[test]
fn a_phone_that_has_lost_gps_and_ends_without_a_position_is_assumed_to_have_arrived() {
    let mut world = World::driven(booked(Rider, Metered, 4_000), 2_500);
    world.skip(1);
    world.fix =
        Some(TrailPoint { point: north(0), recorded_at: WallMs(world.now_ms), accuracy_m: 3_000 });
    world.wait(149);
    assert_eq!(world.finish(Driver, TripStep::End(Ending::default())), AtOnce(995));
}

#[test]
fn a_toll_may_cost_more_than_the_ride() {
    let mut world = World::driven(booked(Desk, Metered, 3_110), 2_000);
    assert_eq!((world.trip().quote.total_minor, world.end_with(toll(700))), (834, AtOnce(1_342)));
}

#[test]
fn a_ride_whose_phone_dies_costs_its_quote_after_notice() {
    // The desk ends the ride, or the driver does at home, before or after their phone has sent a
    // position from there.
    for (by, is_back) in [(Desk, false), (Driver, false), (Driver, true)] {
        let mut world = World::driven(booked(Desk, Metered, 3_000), 1_000);
        world.skip(7_200);
        if is_back {
            world.locate(north(12_000));
            world.wait(90);
        }
        let ending = Ending { dropoff: (by == Driver).then(|| north(12_000)), ..Ending::default() };
        assert_eq!(world.finish(by, TripStep::End(ending)), AfterNotice(813), "{by:?}, {is_back}");
        assert_eq!(world.trip().review, Some(ReviewReason::Unproven));
        assert_eq!(world.paid_after_three_days(), 813);
    }
}

#[test]
fn a_phone_that_is_locked_during_a_long_pause_loses_nothing() {
    let mut world = World::driven(booked(Rider, Metered, 8_000), 4_000);
    world.step(Driver, TripStep::Pause).unwrap();
    world.skip(1_200);
    world.step(Driver, TripStep::Resume).unwrap();
    world.drive(6_000);
    assert_eq!((world.end(), world.billed_m()), (AtOnce(2_001), 6_000));
}

#[test]
fn a_ride_with_a_wait_a_toll_and_a_tip_is_charged_at_once() {
    for price in [Metered, Surge, Taximeter, Shared, Fixed(700), Fixed(4_500), Agreed(1_200)] {
        for by in [Rider, Desk] {
            let mut world = World::assigned(booked(by, price, 4_000));
            world.step(Driver, TripStep::Arrive).unwrap();
            world.wait(600);
            world.start();
            world.tip(200).unwrap();
            world.drive(4_000);
            let collected = world.end_with(Ending { meter_minor: Some(1_200), ..toll(500) });
            let expected = (AtOnce(world.paid_minor()), None);
            assert_eq!((collected, world.trip().review), expected, "{price:?}, {by:?}");
        }
    }
}

#[test]
fn a_dear_ride_needs_the_office_only_if_its_payer_has_not_booked_it() {
    for (by, expected) in [(Rider, AtOnce(9_000)), (Desk, ByOffice(9_000))] {
        assert_eq!(World::driven(booked(by, Fixed(9_000), 4_000), 4_000).end(), expected);
    }
}

#[test]
fn a_no_show_fee_waits_only_at_a_guessed_pin() {
    for (has_guessed_pins, expected) in [(false, AtOnce(400)), (true, AfterNotice(400))] {
        let mut world = World::assigned(Booked { has_guessed_pins, ..booked(Desk, Metered, 900) });
        world.step(Driver, TripStep::Arrive).unwrap();
        world.wait(300);
        assert_eq!(world.finish(Driver, TripStep::NoShow), expected);
    }
}
