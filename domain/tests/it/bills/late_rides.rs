//! Rides that are driven although their trip is cancelled, and bills of which nobody was told.

use super::world::By::{Desk, Driver, Rider};
use super::world::Collected::AfterNotice;
use super::world::Price::Metered;
use super::world::{Booked, DAY_S, World, booked, north};
use crate::wallets::ada;
use domain::payments::payment;
use domain::rides::trip::late_ride;
use proto::machine::Level;
use proto::record::command::{Command, RiderChanges, TripStep};
use proto::record::payments::{Collection, Method, PaymentState, Wait};
use proto::record::people::party::Pin;
use proto::record::rides::delivery::{Delivery, Proof, ProofRule};
use proto::record::rides::trail::{TrailPiece, TrailPoint};
use proto::record::rides::trip::Ending;
use proto::record::{Booking, BookingState, Initiator, Key, Payment, Reason, TripState};
use proto::{Code, PaymentId, WallMs};
use samples::{booking_id, dee};

/// The bill of 3 km in five minutes, and the driver's part of it.
const FARE_MINOR: u64 = 813;
const SHARE_MINOR: i64 = 608;

/// Returns a world whose car has taken its rider in, and whose trip was cancelled a minute later.
fn cancelled(method: Method, by: super::world::By, step: TripStep) -> World {
    let mut world = World::new(Default::default());
    let changes = RiderChanges { account: Some(method == Method::Account), ..Default::default() };
    world.apply(Command::ChangeRider { rider: ada(), changes }).unwrap();
    world.book(Booked { method, ..booked(Rider, Metered, 3_000) }).unwrap();
    world.wait(90);
    world.skip(60);
    world.step(by, step).unwrap();
    world.release();
    world.skip(240);
    world
}

/// Sends the steps that have waited for the network.
fn report_ride(world: &mut World) {
    world.age_s = 300;
    world.start();
    world.age_s = 0;
    world.step(Driver, TripStep::End(at_destination())).unwrap();
}

fn at_destination() -> Ending {
    Ending { dropoff: Some(north(3_000)), ..Ending::default() }
}

fn late_payment(world: &World) -> Option<Payment> {
    world.payment(PaymentId::of_late_ride(world.trip().id))
}

fn replacement(world: &World) -> BookingState {
    world.read::<Booking>(Key::Booking(booking_id(101))).unwrap().state
}

#[test]
fn a_late_ride_waits_for_its_payer_or_the_office_however_it_is_paid() {
    for method in [Method::Card, Method::Wallet, Method::Account] {
        for is_by_office in [false, true] {
            let mut world = cancelled(method, Desk, TripStep::AnotherCar);
            report_ride(&mut world);
            let Payment { id: payment, total_minor, collection, .. } =
                late_payment(&world).unwrap();
            assert_eq!((total_minor, collection), (FARE_MINOR, method.collection()));
            assert_eq!((world.paid_after_three_days(), world.earnings()), (0, (0, vec![])));
            assert!(!payment::has_debt(&world.rider(), 0, WallMs(world.now_ms)));

            let settle = Command::SettleBill {
                payment,
                minor: FARE_MINOR,
                intent: None,
                extras_minor: None,
            };
            let pay = Command::PayAgain { payment, cancelled: None, card: None };
            world.apply(if is_by_office { settle } else { pay }).unwrap();
            world.do_open_work();
            assert_eq!(world.payment(payment).unwrap().state, PaymentState::Paid, "{method:?}");
            assert_eq!(world.earnings(), (SHARE_MINOR, vec![]), "{method:?}");
        }
    }
}

#[test]
fn a_late_start_stops_the_search_and_the_trip_stays_cancelled() {
    let mut world = cancelled(Method::Card, Desk, TripStep::AnotherCar);
    assert_eq!(replacement(&world), BookingState::Open);
    world.age_s = 300;
    world.start();
    let reason = Some(Reason::InEarlierCar);
    assert_eq!(replacement(&world), BookingState::Cancelled { by: Initiator::System, reason });
    assert_eq!((world.trip().state, world.rider().active), (TripState::Cancelled, None));
    assert!(world.read::<Booking>(Key::Booking(booking_id(1))).unwrap().unbilled_ride.is_some());
}

#[test]
fn a_late_ride_is_measured_by_its_trail() {
    let mut world = cancelled(Method::Card, Desk, TripStep::AnotherCar);
    world.age_s = 300;
    world.start();
    let began_ms = world.now_ms - 300_000;
    // The rider has asked for a detour of 2 km.
    let point = |n: u32| TrailPoint {
        point: north(4_000 - (100 * n).abs_diff(4_000)),
        recorded_at: WallMs(began_ms + u64::from(n) * 6_000),
        accuracy_m: 5,
    };
    let piece = TrailPiece::pack(&Vec::from_iter((1..50).map(point)));
    world.apply(Command::TrailBatch { pieces: vec![(world.trip().id, dee(), piece)] }).unwrap();
    world.age_s = 0;
    world.step(Driver, TripStep::End(at_destination())).unwrap();
    let ride = late_ride::as_driven(&world.trip()).unwrap();
    assert_eq!(domain::pricing::measure::driven_m(&ride) / 100, 49);
    assert!(late_payment(&world).unwrap().total_minor > FARE_MINOR + 200);
}

#[test]
fn cash_for_a_late_ride_is_not_asked_for_again() {
    let mut world = cancelled(Method::Cash, Rider, TripStep::Cancel { reason: None });
    assert_eq!(world.trip().collection, Collection::Card, "the fee has no driver to collect it");
    let (paid_minor, (balance_minor, _)) = (world.paid_minor(), world.earnings());
    report_ride(&mut world);
    world.step(Driver, TripStep::Cash { paid: true }).unwrap();
    assert!(world.rider().earnings.iter().any(|it| it.payment == world.payment_id()), "the fee");
    assert_eq!(late_payment(&world).unwrap().collection, Collection::CASH_PAID);
    assert_eq!(world.paid_after_three_days(), paid_minor);
    let owed_minor = FARE_MINOR.cast_signed() - SHARE_MINOR;
    assert_eq!(world.earnings().0, balance_minor - owed_minor);
}

#[test]
fn an_invented_end_earns_nothing_and_blocks_nobody() {
    let mut world = World::new(Default::default());
    for _ in 0..5 {
        world.book(booked(Rider, Metered, 3_000)).unwrap();
        world.step(Rider, TripStep::Cancel { reason: None }).unwrap();
        world.release();
        world.skip(300);
        world.step(Driver, TripStep::End(at_destination())).unwrap();
        assert_eq!(world.step(Driver, TripStep::End(at_destination())), Err(Code::TripCancelled));
        assert_eq!(late_payment(&world).unwrap().state, PaymentState::Waiting(Wait::Office));
    }
    assert_eq!((world.paid_after_three_days(), world.earnings()), (0, (0, vec![])));
}

#[test]
fn only_the_office_confirms_the_slip_of_a_late_ride() {
    let mut world = cancelled(Method::Cash, Desk, TripStep::AnotherCar);
    report_ride(&mut world);
    world.step(Driver, TripStep::Terminal { slip: "17".into(), tip_minor: 0 }).unwrap();
    let payment = late_payment(&world).unwrap().id;
    world.apply(Command::PayAgain { payment, cancelled: None, card: None }).unwrap();
    world.do_open_work();
    assert_eq!(world.earnings(), (0, vec![]));
    world
        .apply(Command::SettleBill { payment, minor: FARE_MINOR, intent: None, extras_minor: None })
        .unwrap();
    world.do_open_work();
    assert_eq!((world.paid_minor(), world.earnings()), (0, (SHARE_MINOR, vec![])));
}

#[test]
fn a_late_ride_waits_a_day_for_its_end_and_then_goes_to_the_office() {
    let mut world = cancelled(Method::Card, Desk, TripStep::AnotherCar);
    world.age_s = 300;
    world.start();
    for has_bill in [false, true] {
        world.skip(DAY_S * 2 / 3);
        world.sweep();
        assert_eq!(late_payment(&world).map(|it| it.total_minor), has_bill.then_some(FARE_MINOR));
    }
}

#[test]
fn the_code_of_a_late_delivery_cannot_be_guessed() {
    let mut world = World::new(Default::default());
    let proof = ProofRule::Code(Pin(4_711));
    world.delivery = Some(Delivery { name: "Bo".into(), phone: None, note: String::new(), proof });
    world.book(booked(Rider, Metered, 3_000)).unwrap();
    world.step(Rider, TripStep::Cancel { reason: None }).unwrap();
    let mut hand_over =
        |code| world.step(Driver, TripStep::HandOver(at_destination(), Proof::Code(Pin(code))));
    (0..5).for_each(|code| assert_eq!(hand_over(code), Err(Code::InvalidOtp)));
    assert_eq!(hand_over(4_711), Err(Code::OtpTriesExceeded));
}

#[test]
fn a_driver_who_has_cancelled_has_no_late_ride() {
    let mut world = cancelled(Method::Card, Driver, TripStep::Cancel { reason: None });
    assert_eq!(world.step(Driver, TripStep::End(at_destination())), Err(Code::TripCancelled));
}

#[test]
fn a_late_ride_has_a_bill_from_level_4() {
    let has_bill = [Level::THIRD, Level::FOURTH].map(|level| {
        let mut world = cancelled(Method::Card, Desk, TripStep::AnotherCar);
        world.level = Some(level);
        let _refused = world.step(Driver, TripStep::End(at_destination()));
        late_payment(&world).is_some()
    });
    assert_eq!(has_bill, [false, true]);
}

#[test]
fn the_office_gets_the_bill_of_a_trip_that_nobody_ends() {
    let mut world = World::driven(booked(Rider, Metered, 3_000), 1_000);
    world.skip(DAY_S + 1);
    world.sweep();
    assert_eq!(world.trip().last_reason(), Some(&Reason::Abandoned));
    let Payment { state, total_minor, .. } = late_payment(&world).unwrap();
    assert_eq!((state, total_minor), (PaymentState::Waiting(Wait::Office), FARE_MINOR));
}

#[test]
fn a_notice_period_begins_when_the_payer_is_told() {
    let paid_untold = [Level::THIRD, Level::FOURTH].map(|level| {
        let mut world = World::driven(booked(Rider, Metered, 1_000), 0);
        world.level = Some(level);
        world.drive_in(15_000, 643);
        assert_eq!(world.end(), AfterNotice(2_538));
        world.skip(30 * DAY_S);
        world.do_open_work();
        let untold_minor = world.paid_minor();
        world.tell();
        world.skip(3 * DAY_S - 1);
        world.do_open_work();
        assert_eq!(world.paid_minor(), untold_minor);
        assert_eq!(world.paid_after_three_days(), 2_538);
        untold_minor
    });
    assert_eq!(paid_untold, [2_538, 0]);
}

#[test]
fn a_cancellation_costs_no_more_than_the_rider_was_shown() {
    let mut world = World::assigned(booked(Rider, Metered, 3_000));
    world.wait(200);
    let cancel = |shown_minor| {
        let mut command = samples::cancel_booking(booking_id(1), Initiator::Rider, "");
        if let Command::CancelBooking { max_fee_minor, .. } = &mut command {
            *max_fee_minor = Some(shown_minor);
        }
        command
    };
    assert_eq!(world.apply(cancel(0)), Err(Code::PriceNotAccepted));
    world.apply(cancel(400)).unwrap();
    assert_eq!(world.trip().bill.map(|bill| bill.total_minor()), Some(400));
}
