//! Parts of a ride that the meter has not seen: gaps, wrong positions, and the way before a late
//! Start. Each road is a third longer than the straight line.

use super::world::By::{Desk, Driver, Rider};
use super::world::Collected::{AfterNotice, AtOnce};
use super::world::Price::Metered;
use super::world::{Booked, World, booked, north};
use proto::Point;
use proto::machine::Level;
use proto::record::command::TripStep;
use proto::record::pricing::fare::{Bill, ReviewReason};
use proto::record::rides::trail::TrailPoint;

/// Returns a world whose car has stood at the pickup for a minute.
fn at_pickup(booking: Booked, level: Option<Level>) -> World {
    let mut world = World::new(Default::default());
    (world.level, world.detour_pct) = (level, 33);
    world.book(booking).unwrap();
    world.wait(60);
    world
}

/// Returns the billed distance of a ride of 3 km in 0.3.0 and today.
fn billed_m(play: impl Fn(&mut World)) -> [u32; 2] {
    [Some(Level::THIRD), None].map(|level| {
        let mut world = at_pickup(booked(Rider, Metered, 3_000), level);
        play(&mut world);
        world.end();
        world.billed_m()
    })
}

/// Drives on at the usual speed, while the phone reports a place this far to the east.
fn drive_displaced(world: &mut World, to_m: u32, east_m: f64) {
    while world.car_m < to_m {
        world.skip(2);
        world.car_m += 20;
        let (at, degrees) = (north(world.car_m), east_m / 84_000.0);
        world.locate(Point::from_degrees(at.lat(), at.lng() + degrees).unwrap());
    }
}

#[test]
fn a_gap_is_billed_by_road() {
    let billed = billed_m(|world| {
        world.start();
        world.drive(1_000);
        world.skip(90);
        world.car_m = 1_900;
        world.locate(north(1_900));
        world.drive(3_000);
    });
    assert_eq!(billed, [3_000, 3_297]);
}

#[test]
fn a_stretch_of_wrong_positions_is_a_gap() {
    for (wrong_s, east_m) in [(4, 1_000.0), (40, 1_000.0), (40, 400.0), (120, 3_000.0)] {
        let [old_m, new_m] = billed_m(|world| {
            world.start();
            drive_displaced(world, 500, 0.0);
            drive_displaced(world, 500 + 10 * wrong_s, east_m);
            drive_displaced(world, 3_000, 0.0);
        });
        let excess_m = if wrong_s > 30 { (10 * wrong_s + 20) * 33 / 100 } else { 0 };
        assert!(new_m.abs_diff(3_000 + excess_m) <= 2, "{wrong_s} s, {east_m} m: {new_m}");
        assert!(wrong_s < 30 || old_m > new_m + 400, "{wrong_s} s, {east_m} m: {old_m}");
    }
}

#[test]
fn wrong_positions_at_the_start_or_the_end_are_not_billed() {
    let at_start = |world: &mut World| {
        drive_displaced(world, 20, 1_000.0);
        world.start();
        drive_displaced(world, 400, 1_000.0);
        drive_displaced(world, 3_000, 0.0);
    };
    let at_end = |world: &mut World| {
        world.start();
        drive_displaced(world, 2_600, 0.0);
        drive_displaced(world, 3_000, 1_000.0);
    };
    for [old_m, new_m] in [billed_m(at_start), billed_m(at_end)] {
        assert!(old_m > 3_600 && new_m.abs_diff(3_100) <= 100, "{old_m} m, and now {new_m} m");
    }
}

#[test]
fn a_ride_that_ends_elsewhere_after_a_jump_keeps_its_way() {
    let [old_m, new_m] = billed_m(|world| {
        world.start();
        drive_displaced(world, 1_000, 0.0);
        world.car_m += 300;
        drive_displaced(world, 4_000, 0.0);
    });
    assert!(old_m == new_m && new_m.abs_diff(4_000) <= 2, "{old_m} m, and now {new_m} m");
}

#[test]
fn a_jump_that_is_undone_at_the_end_is_marked_for_the_office() {
    let marks = [0, 600].map(|jump_m| {
        let mut world = at_pickup(booked(Rider, Metered, 3_000), None);
        world.start();
        drive_displaced(&mut world, 2_000, 0.0);
        world.car_m += jump_m;
        drive_displaced(&mut world, 3_700, 0.0);
        assert!(matches!(world.end(), AtOnce(_)));
        world.trip().review
    });
    assert_eq!(marks, [None, Some(ReviewReason::DoubtedEnd)]);
}

#[test]
fn a_phone_that_catches_up_at_the_destination_is_believed() {
    for repeats in [1, 15] {
        let billed = billed_m(|world| {
            world.start();
            drive_displaced(world, 2_400, 0.0);
            world.car_m = 3_000;
            for _ in 0..repeats {
                world.skip(2);
                world.locate(north(3_000));
            }
        });
        assert_eq!(billed[0], 2_400);
        assert!((3_000..=3_200).contains(&billed[1]), "{repeats} repeats: {billed:?}");
    }
}

#[test]
fn a_round_trip_through_a_tunnel_is_no_excursion() {
    let billed = billed_m(|world| {
        world.start();
        for [entry_m, exit_m] in [[500, 780], [1_000, 720]] {
            world.drive(entry_m);
            // The phone repeats its last place as if it were new.
            for _ in 0..14 {
                world.skip(2);
                world.locate(north(entry_m));
            }
            world.car_m = exit_m;
            world.skip(1);
            world.locate(north(exit_m));
            world.drive(if entry_m < exit_m { 1_500 } else { 0 });
        }
    });
    assert_eq!(billed, [3_000; 2]);
}

#[test]
fn a_jam_a_detour_and_a_round_trip_are_billed_as_before() {
    for legs in [[(1_000, 900), (3_000, 200)], [(5_000, 500), (3_000, 200)], [(900, 90), (0, 90)]] {
        let bills = [Some(Level::THIRD), None].map(|level| {
            let mut world = at_pickup(booked(Rider, Metered, 3_000), level);
            world.start();
            legs.into_iter().for_each(|(to_m, seconds)| world.drive_in(to_m, seconds));
            (world.end(), world.billed_m())
        });
        assert_eq!(bills[0], bills[1], "{legs:?}");
    }
}

#[test]
fn a_late_start_counts_from_the_pickup() {
    for (has_arrived, fails_over) in [(false, false), (true, false), (false, true), (true, true)] {
        let mut world = at_pickup(booked(Rider, Metered, 3_000), None);
        world.detour_pct = 0;
        if has_arrived {
            world.step(Driver, TripStep::Arrive).unwrap();
        }
        world.drive(3_000);
        if fails_over {
            world.fail_over();
        }
        world.start();
        let (collected, punctual) =
            (world.end(), World::driven(booked(Rider, Metered, 3_000), 3_000).end());
        let [AtOnce(late_minor), AtOnce(punctual_minor)] = [collected, punctual] else {
            panic!("{collected:?}")
        };
        assert_eq!(world.billed_m(), 3_000, "{has_arrived}, {fails_over}");
        assert!(late_minor.abs_diff(punctual_minor) <= 35, "{late_minor}, {punctual_minor}");
    }
    let forgetful = |world: &mut World| {
        world.drive(900);
        world.start();
        world.drive(3_000);
    };
    assert_eq!(billed_m(forgetful), [2_100, 3_297]);
}

#[test]
fn a_start_that_is_forgotten_in_a_dead_zone_counts_from_an_arrive_at_the_pickup() {
    let billed_m = [0, 1_000].map(|arrive_m| {
        let mut world = World::new(Default::default());
        world.offer_m = 2_000;
        world.book(booked(Rider, Metered, 3_000)).unwrap();
        world.skip(400);
        world.fix = world.fix.map(|fix| TrailPoint { point: north(arrive_m), ..fix });
        world.age_s = 300;
        world.step(Driver, TripStep::Arrive).unwrap();
        (world.age_s, world.car_m) = (0, 3_000);
        world.fail_over();
        world.fix = world.fix.map(|fix| TrailPoint { point: north(3_000), ..fix });
        world.start();
        world.end();
        assert_eq!(world.trip().waited_ms, 0);
        world.billed_m()
    });
    assert_eq!(billed_m, [3_000, 0]);
}

#[test]
fn the_desk_can_start_a_ride_that_has_left() {
    let mut world = at_pickup(booked(Desk, Metered, 3_000), None);
    world.drive(900);
    world.step(Desk, TripStep::Start { pin: None }).unwrap();
    world.drive(3_000);
    world.end();
    assert_eq!(world.billed_m(), 3_297);
}

#[test]
fn the_way_before_a_late_start_is_not_paid_as_waiting() {
    let waited_ms = |driven_m| {
        let mut world = at_pickup(booked(Rider, Metered, 3_000), None);
        world.step(Driver, TripStep::Arrive).unwrap();
        world.wait(600);
        world.drive_in(driven_m, driven_m / 2);
        world.start();
        world.trip().waited_ms
    };
    let [punctual_ms, late_ms] = [0, 450].map(waited_ms);
    assert!(punctual_ms > 0 && late_ms.abs_diff(punctual_ms) <= 60_000, "{punctual_ms} {late_ms}");
}

#[test]
fn a_driver_gains_nothing_by_arriving_early_and_starting_late() {
    // The car never stands at the pickup, so its Start counts where it was pressed.
    let bills = [Some(Level::THIRD), None].map(|level| {
        let mut world = World::new(Default::default());
        (world.level, world.offer_m) = (level, 2_000);
        world.book(booked(Rider, Metered, 3_000)).unwrap();
        world.car_m = 2_000;
        world.locate(north(2_000));
        world.step(Driver, TripStep::Arrive).unwrap();
        world.wait(600);
        world.start();
        world.drive(3_000);
        (world.end(), world.billed_m())
    });
    assert_eq!(bills, [(AfterNotice(642), 1_000); 2]);
}

#[test]
fn a_start_long_after_the_ride_earns_only_a_slow_drive() {
    let mut world = at_pickup(booked(Rider, Metered, 1_000), None);
    world.drive(1_000);
    world.wait(3_600);
    world.start();
    world.end();
    let Some(Bill::Ride { moving_ms, .. }) = world.trip().bill else { panic!("no fare") };
    assert_eq!(moving_ms / 1_000, 360 + 120);
}

#[test]
fn a_phone_that_is_silenced_proves_only_the_straight_line() {
    // The road across a river is 6 km long, and the car has stayed on its side.
    let mut world = at_pickup(booked(Rider, Metered, 6_000), None);
    world.detour_pct = 500;
    world.start();
    world.skip(600 - 1);
    world.locate(north(1_000));
    assert!(matches!(world.end(), AfterNotice(_)));
    assert_eq!(world.paid_minor(), 0);
}
