//! Riders and drivers who are kept apart.

use domain::machine::{Machine, system};
use domain::people::avoided::{self, AVOIDED_MAX};
use proto::machine::{Level, StateMachine};
use proto::record::command::{Command, Outcome};
use proto::record::logins::Person;
use proto::record::people::party::Party;
use proto::record::rides::rider::Avoided;
use proto::record::{Key, Rider};
use proto::{Code, DriverId, WallMs, codec};
use samples::{ada, booking_id, dee, nth_offer, trip_id};

fn apply(machine: &mut Machine, command: Command) -> Outcome {
    codec::decode(&machine.apply(WallMs(1), Level::KNOWN, &system(command)).outcome).unwrap()
}

fn with_booking() -> Machine {
    let mut machine = Machine::default();
    let book = samples::create_booking(booking_id(1), ada(), samples::terms());
    for command in samples::register(ada(), dee()).into_iter().chain([book]) {
        apply(&mut machine, command).unwrap();
    }
    machine
}

fn set(driver: DriverId, is_drivers_wish: bool, is_avoided: bool) -> Command {
    Command::SetAvoided { rider: ada(), entry: Avoided { driver, is_drivers_wish }, is_avoided }
}

#[test]
fn a_ride_that_is_already_booked_is_not_offered_to_an_avoided_driver() {
    for is_drivers_wish in [false, true] {
        let mut machine = with_booking();
        apply(&mut machine, set(dee(), is_drivers_wish, true)).unwrap();
        // The other side cannot remove the entry.
        apply(&mut machine, set(dee(), !is_drivers_wish, false)).unwrap();
        let offer = samples::start_offer(&nth_offer(1));
        assert_eq!(apply(&mut machine, offer.clone()), Err(Code::DriverUnsuitable));
        apply(&mut machine, set(dee(), is_drivers_wish, false)).unwrap();
        apply(&mut machine, offer).unwrap();
    }
}

#[test]
fn an_acceptance_that_was_refused_stays_refused() {
    let mut machine = with_booking();
    apply(&mut machine, samples::start_offer(&nth_offer(1))).unwrap();
    for is_avoided in [true, false] {
        apply(&mut machine, set(dee(), false, is_avoided)).unwrap();
        let assigned = apply(&mut machine, samples::assign(&nth_offer(1), trip_id(1)));
        assert_eq!(assigned, Err(Code::OfferExpired));
    }
}

#[test]
fn a_rider_neither_sees_nor_displaces_the_wish_of_a_driver() {
    let mut machine = with_booking();
    apply(&mut machine, set(dee(), true, true)).unwrap();
    let others = (0..).map(DriverId::from_raw);
    let added = others.take_while(|it| apply(&mut machine, set(*it, false, true)).is_ok()).count();
    let rider: Rider =
        codec::decode(&machine.read(&Key::Rider(ada()).to_bytes()).unwrap()).unwrap();
    assert_eq!([added, avoided::by_rider(&rider).count()], [AVOIDED_MAX; 2]);
    assert!(machine.avoided_drivers(booking_id(1)).contains(&dee()));
}

#[test]
fn another_region_gets_the_list() {
    let (mut first, mut second) = (with_booking(), with_booking());
    apply(&mut first, set(dee(), true, true)).unwrap();
    let copy = Machine::read_copy(Person::Party(Party::Rider(ada())), |key| first.read(key));
    apply(&mut second, Command::MergePerson { copy: Box::new(copy.unwrap().unwrap()) }).unwrap();
    assert_eq!(second.avoided_drivers(booking_id(1)), [dee()]);
}
