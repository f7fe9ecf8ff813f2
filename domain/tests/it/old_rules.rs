//! Both sides of the switches in `src/replay` that the scripts of today's rules do not reach.

use domain::machine::{Machine, system};
use proto::cipher::Secret;
use proto::machine::{Level, StateMachine};
use proto::record::command::{Command, DriverChanges, Outcome, Proposal, RiderChanges, TripStep};
use proto::record::daybook::Row;
use proto::record::logins::{Digest, Logins, LoginsChange, Person};
use proto::record::payments::{Charge, Failure, Method};
use proto::record::people::notes::Notes;
use proto::record::people::party::Party;
use proto::record::rides::booking::{
    BookingDetails, BookingOrigin, DeskDetails, Passenger, Schedule, Terms,
};
use proto::record::rides::trip::{Ending, PickupObservation};
use proto::record::{
    Booking, BookingState, Driver, Initiator, Key, Payment, Phone, Place, Reason, Trip,
};
use proto::{Code, PaymentId, Scope, WallMs, codec};
use samples::{ada, booking_id, dee, nth_offer, trip_id};
use serde::de::DeserializeOwned;

const MINUTE_MS: u64 = 60_000;

struct Partition {
    machine: Machine,
    level: Level,
    now: WallMs,
}

impl Partition {
    fn at(level: Level) -> Self {
        let mut partition = Self { machine: Machine::default(), level, now: WallMs(0) };
        samples::register(ada(), dee()).into_iter().for_each(|command| partition.does(command));
        partition
    }

    fn apply(&mut self, command: Command) -> Outcome {
        self.now = self.now.plus_ms(1);
        codec::decode(&self.machine.apply(self.now, self.level, &system(command)).outcome).unwrap()
    }

    fn does(&mut self, command: Command) {
        self.apply(command.clone()).unwrap_or_else(|code| panic!("{command:?}: {code}"));
    }

    fn read<T: DeserializeOwned>(&self, key: Key) -> Option<T> {
        self.machine.read(&key.to_bytes()).map(|value| codec::decode(&value).unwrap())
    }

    fn book(&mut self, details: BookingDetails, terms: Terms) {
        let draft = Ok(samples::draft(details, terms));
        self.does(Command::CreateBooking { booking: booking_id(1), rider: ada(), draft });
    }

    fn book_for(&mut self, phone: &Phone) {
        let passenger = Some(Passenger { name: "Bo".into(), phone: Some(phone.clone()) });
        let desk = Some(Box::new(DeskDetails { passenger, ..DeskDetails::default() }));
        let draft =
            Ok(samples::draft(BookingDetails { desk, ..samples::details() }, samples::terms()));
        let command = Command::CreateBooking { booking: booking_id(1), rider: ada(), draft };
        let secret = command.needs_secret().then_some(Secret([7; 32]));
        let proposal = Proposal { secret, ..Proposal::new(None, command) };
        self.machine.apply(self.now, self.level, &codec::encode(&proposal));
    }

    /// With a top speed of 0, the driver is believed.
    fn assign(&mut self, top_speed_kmh: u32) {
        self.does(samples::start_offer(&nth_offer(1)));
        let mut assign = samples::assign(&nth_offer(1), trip_id(1));
        if let Command::Assign { rules, .. } = &mut assign {
            rules.top_speed_kmh = top_speed_kmh;
        }
        self.does(assign);
    }

    fn step(&mut self, step: TripStep) -> Outcome {
        self.apply(samples::step_trip(trip_id(1), dee(), step))
    }

    fn owe_a_fare(&mut self) -> PaymentId {
        let payment = PaymentId::of(trip_id(1));
        self.does(Command::SetCard { rider: ada(), card: Some(samples::card()) });
        self.book(samples::details(), samples::terms_paid_by(Method::Card, 1_000));
        self.assign(0);
        self.step(TripStep::Start { pin: None }).unwrap();
        self.step(TripStep::End(Ending::default())).unwrap();
        let result = Charge::Failed { attempt: 1, why: Failure::CardDeclined };
        self.does(Command::RecordCharge { payment, result });
        payment
    }

    fn booking(&self) -> Booking {
        self.read(Key::Booking(booking_id(1))).unwrap()
    }
}

/// Returns the result of a scenario at the level before this one, at this one, and today.
fn around<T>(level: Level, scenario: impl Fn(Partition) -> T) -> [T; 3] {
    [Level(level.0 - 1), level, Level::KNOWN].map(|level| scenario(Partition::at(level)))
}

#[test]
fn a_debtor_may_object_from_level_2() {
    let refusals = around(Level::SECOND, |mut it| {
        let payment = it.owe_a_fare();
        let refusal = it.apply(Command::ObjectToBill { payment, reason: None }).err();
        it.does(Command::RecordCash { payment, intent: None, receiver: None });
        refusal
    });
    assert_eq!(refusals, [Some(Code::BillDecided), None, None]);
}

#[test]
fn an_overdue_call_opens_from_level_2() {
    let states = around(Level::SECOND, |mut it| {
        let pickup_at = WallMs(60 * MINUTE_MS);
        let schedule = Some(Schedule { pickup_at, due_at: Some(WallMs(50 * MINUTE_MS)) });
        let call = BookingDetails { origin: BookingOrigin::Desk, ..samples::details() };
        it.book(call, Terms { schedule, ..samples::terms() });
        it.now = pickup_at.plus_ms(7 * MINUTE_MS);
        it.does(Command::OpenBooking { booking: booking_id(1), is_served: true });
        it.booking().state
    });
    assert_eq!(states, [BookingState::Expired, BookingState::Open, BookingState::Open]);
}

#[test]
fn a_number_from_another_region_counts_as_a_change_from_level_2() {
    let person = Person::Party(Party::Rider(ada()));
    let mut other = Partition::at(Level::KNOWN);
    other.now = WallMs(MINUTE_MS);
    let changes =
        RiderChanges { phone: Some(Some(Phone("+15550100".into()))), ..Default::default() };
    other.does(Command::ChangeRider { rider: ada(), changes });
    let copy = Machine::read_copy(person, |key| other.machine.read(key)).unwrap().unwrap();
    let is_noted = around(Level::SECOND, |mut it| {
        it.now = other.now;
        it.does(Command::MergePerson { copy: Box::new(copy.clone()) });
        it.read(Key::Logins(person)).is_some_and(|it: Logins| it.phone_changed_at.is_some())
    });
    assert_eq!(is_noted, [false, true, true]);
}

#[test]
fn the_end_of_a_cancelled_trip_marks_its_ride_from_level_3() {
    let is_marked = around(Level::THIRD, |mut it| {
        it.book(samples::details(), samples::terms());
        it.assign(0);
        it.does(Command::NotePickup { trip: trip_id(1), observation: PickupObservation::CarStood });
        let step = TripStep::Cancel { reason: Reason::remark("no car") };
        let mut cancel = samples::step_trip(trip_id(1), dee(), step);
        if let Command::StepTrip { by, driver, rider, .. } = &mut cancel {
            (*by, *driver, *rider) = (Initiator::Rider, None, Some(ada()));
        }
        it.does(cancel);
        let _refused_before_level_4 = it.step(TripStep::End(Ending::default()));
        it.booking().unbilled_ride.is_some()
    });
    assert_eq!(is_marked, [false, true, true]);
}

#[test]
fn waiting_at_a_guessed_pin_must_be_proven_from_level_3() {
    let is_charged = around(Level::THIRD, |mut it| {
        let pickup = Place { is_approximate: true, ..samples::place("Mill Lane") };
        it.book(BookingDetails { pickup, ..samples::details() }, samples::terms());
        it.assign(150);
        it.step(TripStep::Arrive).unwrap();
        it.now = it.now.plus_ms(10 * MINUTE_MS);
        it.step(TripStep::Start { pin: None }).unwrap();
        it.read::<Trip>(Key::Trip(trip_id(1))).unwrap().waited_ms > 0
    });
    assert_eq!(is_charged, [true, false, false]);
}

#[test]
fn a_sign_out_is_noted_from_level_4() {
    let is_noted = around(Level::FOURTH, |mut it| {
        let (person, code) = (Person::Party(Party::Rider(ada())), Digest::of("code"));
        for change in [
            LoginsChange::Invite { code, by: None },
            LoginsChange::Redeem { code, secret: code },
            LoginsChange::SignOut { secret: code },
        ] {
            it.does(Command::ChangeLogins { person, change, min_generation: None });
        }
        it.read::<Logins>(Key::Logins(person)).unwrap().signed_out.is_some()
    });
    assert_eq!(is_noted, [false, true, true]);
}

#[test]
fn a_passenger_gets_a_secret_from_level_4() {
    let has_secret = around(Level::FOURTH, |mut it| {
        let numbers = [Phone("+14105550142".into())];
        it.book_for(&numbers[0]);
        let found = it.machine.passenger_records(Scope::All, &numbers);
        assert!(found.contains(&Key::Booking(booking_id(1))));
        found.iter().any(|key| matches!(key, Key::Passenger(_)))
    });
    assert_eq!(has_secret, [false, true, true]);
}

#[test]
fn the_secret_of_a_passenger_expires_with_their_last_ride() {
    let (mut it, numbers) = (Partition::at(Level::KNOWN), [Phone("+14105550142".into())]);
    it.book_for(&numbers[0]);
    let is_known_after_sweep = |it: &mut Partition, now_min: u64, rides_from_min: u64| {
        let [now, rides_from] = [now_min, rides_from_min].map(|min| WallMs(min * MINUTE_MS));
        it.machine.sweep(now.into(), it.level, rides_from);
        let found = it.machine.passenger_records(Scope::All, &numbers);
        found.iter().any(|key| matches!(key, Key::Passenger(_)))
    };
    assert!(is_known_after_sweep(&mut it, 2, 1), "the booking is open");
    it.does(samples::cancel_booking(booking_id(1), Initiator::Rider, ""));
    assert!(is_known_after_sweep(&mut it, 60, 1) && is_known_after_sweep(&mut it, 120, 60));
    assert!(!is_known_after_sweep(&mut it, 180, 61));
}

#[test]
fn no_note_displaces_another_from_level_4() {
    let kept = around(Level::FOURTH, |mut it| {
        let party = Party::Rider(ada());
        for n in 0..101 {
            let (author, text) = ("pat".to_owned(), n.to_string());
            it.does(Command::AddNote { party, author, text, booking: None });
        }
        it.read::<Notes>(Key::Notes(party)).unwrap().0.len()
    });
    assert_eq!(kept, [100, 101, 101]);
}

#[test]
fn a_former_licence_is_kept_from_level_4() {
    let kept = around(Level::FOURTH, |mut it| {
        for number in ["PHD 1", "PHD 2", "PHD 2"] {
            let changes =
                DriverChanges { licence: Some(Some(number.into())), ..Default::default() };
            it.does(Command::ChangeDriver { driver: dee(), changes, by: Initiator::System });
        }
        it.read::<Driver>(Key::Driver(dee())).unwrap().former_licences.map(|all| all.len())
    });
    assert_eq!(kept, [None, Some(1), Some(1)]);
}

#[test]
fn no_objection_replaces_another_from_level_4() {
    let reasons = around(Level::FOURTH, |mut it| {
        let payment = it.owe_a_fare();
        for reason in ["a", "b"] {
            it.does(Command::ObjectToBill { payment, reason: Some(reason.to_owned()) });
        }
        it.read::<Payment>(Key::Payment(payment)).unwrap().objection.unwrap()
    });
    assert_eq!(reasons, ["b", "a\nb", "a\nb"]);
}

#[test]
fn a_row_of_the_daybook_has_its_licensing_from_level_4() {
    let has_licensing = around(Level::FOURTH, |mut it| {
        it.book(samples::details(), samples::terms());
        let cancel = system(samples::cancel_booking(booking_id(1), Initiator::Rider, "late"));
        let archived = it.machine.apply(it.now.plus_ms(1), it.level, &cancel).archived;
        let is_row = |key: &[u8]| matches!(Key::from_bytes(key), Ok(Key::Daybook(..)));
        let (_, row) = archived.iter().find(|(key, _)| is_row(key)).unwrap();
        codec::decode::<Row>(row).unwrap().licensing.is_some()
    });
    assert_eq!(has_licensing, [false, true, true]);
}

#[test]
fn rides_for_later_leave_room_for_a_ride_for_now() {
    let refusals = around(Level::FOURTH, |mut partition| {
        let changes = RiderChanges { account: Some(true), ..RiderChanges::default() };
        partition.does(Command::ChangeRider { rider: ada(), changes });
        let next_week = WallMs(10_000 * MINUTE_MS);
        let later = Some(Schedule { pickup_at: next_week, due_at: Some(next_week) });
        let mut book = |number, schedule| {
            let terms = Terms { schedule, ..samples::terms() };
            partition.apply(samples::create_booking(booking_id(number), ada(), terms)).err()
        };
        assert!((1..=50).all(|number| book(number, later).is_none()));
        let for_now = (51..=101).take_while(|number| book(*number, None).is_none()).count();
        (for_now, book(102, later))
    });
    let is_full = Some(Code::TooManyBookings);
    assert_eq!(refusals, [(0, is_full), (50, is_full), (50, is_full)]);
}
