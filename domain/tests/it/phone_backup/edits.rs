//! Edits change a ride without a step. Two regions have the same ride and take random commands, and
//! the phone carries copies between them.

use crate::script::stored::apply_checked;
use domain::machine::{Machine, system};
use domain::phone_backup::ride_copy;
use proptest::prelude::*;
use proptest::sample::Index;
use proto::machine::StateMachine;
use proto::record::command::{BookingChanges, CodeRule, Command, NewRoute, RiderChanges, TripStep};
use proto::record::logins::{LoginsChange, Person};
use proto::record::people::party::{Party, Pin};
use proto::record::phone_backup::{BackupKey, RideCopy};
use proto::record::rides::booking::Passenger;
use proto::record::{Ban, BanReason, Initiator, Key, Phone};
use proto::{RegionId, WallMs, codec};
use samples::{ada, booking_id, dee, nth_offer, trip_id};
use std::collections::BTreeMap;

const START_CODE: Pin = Pin(1);

struct Region {
    id: RegionId,
    machine: Machine,
}

impl Region {
    /// Returns the region that has assigned the ride, and one to which the phone has brought it.
    fn pair() -> [Self; 2] {
        let [mut one, mut two] =
            [1, 2].map(|id| Self { id: RegionId::new(id).unwrap(), machine: Machine::default() });
        let (offer, book) =
            (nth_offer(1), samples::create_booking(booking_id(1), ada(), samples::terms()));
        let mut assign = samples::assign(&offer, trip_id(1));
        if let Command::Assign { rules, .. } = &mut assign {
            rules.code = CodeRule::Trip(START_CODE);
        }
        let ride = [book, samples::start_offer(&offer), assign];
        samples::register(ada(), dee()).into_iter().chain(ride).for_each(|it| one.apply(1, it));
        two.receive(1, one.copy());
        [one, two]
    }

    fn apply(&mut self, at: u64, command: Command) {
        apply_checked(&mut self.machine, WallMs(at), &system(command));
        self.machine.check_invariants();
    }

    fn receive(&mut self, at: u64, copy: RideCopy) {
        self.apply(at, Command::Restore { copy: Box::new(copy), region: self.id });
    }

    /// Returns the phone's copy, without the two values in it that no person sets.
    fn copy(&self) -> RideCopy {
        let [rider, booking, trip] =
            [Key::Rider(ada()), Key::Booking(booking_id(1)), Key::Trip(trip_id(1))]
                .map(|key| self.machine.read(&key.to_bytes()).unwrap());
        let mut copy = ride_copy(
            codec::decode(&rider).unwrap(),
            codec::decode(&booking).unwrap(),
            codec::decode(&trip).unwrap(),
        );
        copy.booking.updated_at = WallMs(0);
        copy.trip.code.iter_mut().for_each(|code| code.wrong = 0);
        copy
    }

    /// Returns all that people can do to the ride, with values that depend on `n`. Some of it is
    /// refused.
    fn commands(&self, n: u8) -> Vec<Command> {
        let (rider, text, minor) = (ada(), n.to_string(), 300 * u32::from(n));
        let phone = Some(Phone(text.clone()));
        let passenger = Some(Some(Passenger { name: text.clone(), phone: phone.clone() }));
        let step = |step| samples::step_trip_with(trip_id(1), dee(), step, None, self.id);
        let (destination, quote) = (samples::place(&text), samples::quote());
        let mut reroute = step(TripStep::Reroute(Box::new(NewRoute {
            version: n,
            stops: Vec::new(),
            destination,
            quote,
        })));
        if let Command::StepTrip { by, .. } = &mut reroute {
            *by = Initiator::System;
        }
        let change_rider = |changes| Command::ChangeRider { rider, changes };
        let person = Person::Party(Party::Rider(rider));
        vec![
            agree(minor),
            change(BookingChanges {
                tip_minor: Some(Some(minor)),
                note: Some(Some(text.clone())),
                ..Default::default()
            }),
            change(BookingChanges { reference: Some(Some(text.clone())), ..Default::default() }),
            change(BookingChanges { passenger, ..Default::default() }),
            change_rider(RiderChanges { phone: Some(phone), ..Default::default() }),
            change_rider(RiderChanges { name: Some(text), ..Default::default() }),
            change_rider(RiderChanges { quiet_ride: Some(n > 1), ..Default::default() }),
            Command::SetCard { rider, card: (n > 1).then(samples::card) },
            Command::BanRider {
                rider,
                ban: Some(Ban { until: WallMs(n.into()), reason: BanReason::Strikes }),
            },
            Command::RevokeLinks { booking: booking_id(1) },
            Command::ChangeLogins { person, change: LoginsChange::LockOut, min_generation: None },
            samples::create_booking(booking_id(2), rider, samples::terms()),
            reroute,
            step(TripStep::Arrive),
            step(TripStep::Start { pin: Some(Pin(n.into())) }),
            step(TripStep::Pause),
            step(TripStep::Resume),
            step(TripStep::NoShow),
        ]
    }
}

fn change(changes: BookingChanges) -> Command {
    Command::ChangeBooking { booking: booking_id(1), rider: None, changes: Box::new(changes) }
}

fn agree(minor: u32) -> Command {
    change(BookingChanges { agreed_minor: Some(Some(minor)), ..Default::default() })
}

proptest! {
    #[test]
    fn copies_that_differ_have_different_keys_and_regions_converge(
        acts in prop::collection::vec((0..2_usize, any::<Index>(), 0..4_u8, 0..3_u64), 0..24),
    ) {
        let mut regions = Region::pair();
        let first = regions[0].copy();
        let mut by_key = BTreeMap::from([(BackupKey::of(&first.trip), first)]);
        // The clocks stand still or go back, and often show the same time in both regions.
        for (place, pick, n, at) in acts {
            let region = &mut regions[place];
            region.apply(at, pick.get(&region.commands(n)).clone());
            let copy = region.copy();
            let known = by_key.entry(BackupKey::of(&copy.trip)).or_insert_with(|| copy.clone());
            prop_assert_eq!(&*known, &copy);
        }
        let [one, two] = &mut regions;
        by_key.values().for_each(|copy| one.receive(9, copy.clone()));
        by_key.values().rev().for_each(|copy| two.receive(9, copy.clone()));
        let ride = |RideCopy { booking, trip, .. }| (trip, booking.desk, booking.quote);
        prop_assert_eq!(ride(one.copy()), ride(two.copy()));
    }
}

#[test]
fn the_later_edit_wins_and_a_step_outranks_all_edits() {
    let [mut one, mut two] = Region::pair();
    (10..15).for_each(|at| one.apply(at, agree(1_500)));
    two.apply(20, agree(900));
    one.apply(25, agree(1_500)); // changes nothing, and so is no edit
    one.receive(30, two.copy());
    assert_eq!(one.copy().booking.quote.total_minor, 900);

    one.apply(40, samples::step_trip(trip_id(1), dee(), TripStep::Start { pin: Some(START_CODE) }));
    two.apply(50, agree(800));
    two.receive(60, one.copy());
    assert_eq!(two.copy().trip, one.copy().trip);
}
