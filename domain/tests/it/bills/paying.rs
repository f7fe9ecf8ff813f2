//! What happens after the end of a ride: payer, office and deadline decide about its bill, and the
//! payer adds a tip.

use super::world::By::{Desk, Driver, Rider};
use super::world::Collected::{AfterNotice, AtOnce};
use super::world::Price::{Fixed, Metered};
use super::world::{Booked, DAY_S, World, booked};
use crate::wallets::ada;
use domain::payments::payment;
use proto::record::command::{Command, RiderChanges, TripStep};
use proto::record::payments::{Charge, Failure, Method};
use proto::record::pricing::fare::Bill;
use proto::record::rides::trip::Ending;
use proto::{Code, PaymentId};

/// Returns a ride that was booked for 900 m and has come this far.
fn ride(method: Method, north_m: u32) -> World {
    World::driven(Booked { method, ..booked(Rider, Metered, 900) }, north_m)
}

fn settle(world: &mut World, minor: u64) -> Result<(), Code> {
    world
        .apply(Command::SettleBill {
            payment: world.payment_id(),
            minor,
            intent: None,
            extras_minor: None,
        })
        .map(drop)
}

#[test]
fn each_objection_adds_its_reason() {
    let mut world = ride(Method::Card, 15_000);
    assert_eq!(world.end(), AfterNotice(2_996));
    let payment = world.payment_id();
    let mut object = |reason: &str| {
        world.apply(Command::ObjectToBill { payment, reason: Some(reason.to_owned()) }).map(drop)
    };
    for reason in ["a detour", "a toll twice", "a toll twice"] {
        assert_eq!(object(reason), Ok(()));
    }
    assert!((2..20).all(|n| object(&n.to_string()).is_ok()));
    assert_eq!(object("one too many"), Err(Code::BadRequest));
    assert!(
        world
            .payment(payment)
            .unwrap()
            .objection
            .unwrap()
            .starts_with("a detour\na toll twice\n2\n")
    );
}

#[test]
fn the_first_decision_about_a_waiting_bill_wins() {
    let payment = PaymentId::of(samples::trip_id(1));
    let (payer, timer) = (
        Command::PayAgain { payment, cancelled: None, card: None },
        Command::ChargeAfterNotice { payment },
    );
    let objection = Command::ObjectToBill { payment, reason: None };
    let [half, nothing] = [1_498, 0].map(|minor| Command::SettleBill {
        payment,
        minor,
        intent: None,
        extras_minor: None,
    });
    for (decisions, paid_minor, earnings) in [
        (&[&payer, &half, &timer, &objection, &payer][..], 2_996, (2_240, vec![])),
        (&[&timer, &objection, &nothing, &payer], 2_996, (2_240, vec![])),
        (&[&half, &payer, &timer, &nothing], 1_498, (1_120, vec![])),
        (&[&nothing, &payer, &timer, &half], 0, (0, vec![])),
        (&[&objection, &timer], 0, (0, vec![2_240])),
        (&[&objection, &timer, &half], 1_498, (1_120, vec![])),
        (&[&objection, &payer, &half], 2_996, (2_240, vec![])),
    ] {
        for method in [Method::Card, Method::Wallet] {
            let mut world = ride(method, 15_000);
            assert_eq!(world.end(), AfterNotice(2_996));
            world.tell();
            world.skip(3 * DAY_S);
            for &decision in decisions {
                let _may_be_late = world.apply(decision.clone());
            }
            let outcome = (world.paid_after_three_days(), world.earnings());
            assert_eq!(outcome, (paid_minor, earnings.clone()), "{method:?}: {decisions:?}");
        }
    }
}

#[test]
fn the_office_reduces_unpaid_cash_without_charging_a_card() {
    let mut world = ride(Method::Cash, 15_000);
    world.step(Driver, TripStep::End(Ending::default())).unwrap();
    world.finish(Driver, TripStep::Cash { paid: false });
    assert_eq!(
        [2_997, 1_498].map(|minor| settle(&mut world, minor)),
        [Err(Code::SettlementTooLarge), Ok(())]
    );
    assert_eq!((world.paid_after_three_days(), world.earnings()), (0, (0, vec![1_120])));
    world
        .apply(Command::PayAgain { payment: world.payment_id(), cancelled: None, card: None })
        .unwrap();
    assert_eq!((world.paid_after_three_days(), world.earnings()), (1_498, (1_120, vec![])));
}

#[test]
fn a_payer_can_have_their_own_allowance() {
    let mut world = World::driven(booked(Desk, Fixed(9_000), 900), 900);
    let changes =
        RiderChanges { daily_allowance_minor: Some(Some(9_000)), ..RiderChanges::default() };
    world.apply(Command::ChangeRider { rider: ada(), changes }).unwrap();
    assert_eq!(world.end(), AtOnce(9_000));
}

#[test]
fn a_tip_at_the_terminal_is_held_with_the_fare_until_the_slip_is_confirmed() {
    let mut world = ride(Method::Cash, 900);
    world.step(Driver, TripStep::End(Ending::default())).unwrap();
    let report = TripStep::Terminal { slip: "0417".into(), tip_minor: 100 };
    assert_eq!((world.finish(Driver, report), world.earnings()), (AtOnce(742), (0, vec![580])));
}

/// Ends a ride for 6.42, and returns the command that adds a tip to it.
fn late_tip(world: &mut World, minor: u32) -> Command {
    assert_eq!(world.end(), AtOnce(642));
    let Some(Bill::Ride { fare, .. }) = world.trip().bill else { panic!("no fare") };
    let payment = Box::new(world.payment(world.payment_id()).unwrap());
    Command::AddTip { payment, fare: Box::new(fare), minor }
}

#[test]
fn a_late_tip_is_cut_to_the_fare_and_reaches_the_driver_once() {
    for (method, minor, paid_minor, balance) in [
        (Method::Card, 200, 842, 680),
        (Method::Wallet, 5_000, 1_284, 1_122),
        (Method::Cash, 200, 200, 38),
    ] {
        let mut world = ride(method, 900);
        let tip = late_tip(&mut world, minor);
        world.skip(DAY_S - 1);
        world.apply(tip.clone()).unwrap();
        world.do_open_work();
        assert_eq!(world.apply(tip.clone()), Err(Code::TipClosed));
        assert_eq!((world.paid_after_three_days(), world.earnings().0), (paid_minor, balance));
        assert_eq!(world.apply(tip), Err(Code::TipClosed));
    }
}

#[test]
fn a_failed_tip_is_no_debt_and_pays_no_driver() {
    let mut world = ride(Method::Card, 900);
    let (tip, id) = (late_tip(&mut world, 200), PaymentId::of_tip(samples::trip_id(1)));
    assert_eq!(id.to_string().parse(), Ok(id));
    world.apply(tip).unwrap();
    let result = Charge::Failed { attempt: 1, why: Failure::CardDeclined };
    world.apply(Command::RecordCharge { payment: id, result }).unwrap();
    assert_eq!(world.book(booked(Rider, Metered, 900)), Ok(()));
    assert!(payment::deadline(&world.payment(id).unwrap()).is_some(), "it would stay for ever");
    world.apply(Command::WriteOff { payment: id, intent: None }).unwrap();
    assert_eq!((world.paid_after_three_days(), world.earnings().0), (642, 480));
}
