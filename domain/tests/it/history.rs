//! Bookings that move to the archive: when they move, what is stored of them, and that a command
//! gets the same response before and after.

use domain::machine::idempotency::RESPONSES_MAX;
use domain::machine::{Machine, system};
use domain::rides::history::{ARCHIVE_AFTER_MS, ENDED_BOOKINGS_MAX};
use proto::machine::Class;
use proto::machine::{Applied, Level, StateMachine};
use proto::record::command::{
    Command, Entity, Idempotency, OfferEndCause, Outcome, Proposal, StoredResponse, TripStep,
};
use proto::record::rides::trip::{Ended, Ending, PastTrip};
use proto::record::{Booking, BookingState, CityId, Initiator, Key, Offer, Trip, TripState};
use proto::{Code, DriverId, PaymentId, RegionId, WallMs, codec};
use samples::{ada, assign, booking_id, dee, nth_offer, release, trip_id};
use std::collections::BTreeMap;

/// Returns the command for a rider's new booking.
fn new(n: u64) -> Command {
    samples::create_booking(booking_id(n), ada(), samples::terms())
}

/// A partition with its rider and driver, and the archive that the ledger would keep.
struct Partition {
    machine: Machine,
    archive: BTreeMap<Vec<u8>, Vec<u8>>,
    now: u64,
}

impl Partition {
    fn new() -> Self {
        let mut partition = Self { machine: Machine::default(), archive: BTreeMap::new(), now: 0 };
        for command in samples::register(ada(), dee()) {
            partition.does(command);
        }
        partition
    }

    fn apply(&mut self, command: Command) -> Outcome {
        self.propose(&system(command))
    }

    fn propose(&mut self, proposal: &[u8]) -> Outcome {
        self.now += 1;
        let at = WallMs(self.now);
        let Applied { outcome, archived, changed, .. } =
            self.machine.apply(at, Level::KNOWN, proposal);
        for (key, value) in archived {
            let again = self.archive.insert(key.clone(), value);
            assert!(again.is_none(), "archived twice: {:?}", Key::from_bytes(&key));
            let kept_elsewhere = matches!(
                Key::from_bytes(&key),
                Ok(Key::DriverTrip(..)
                    | Key::Daybook(..)
                    | Key::OldRiderResponse(..)
                    | Key::OldDriverResponse(..)
                    | Key::TripTrail(..))
            );
            if kept_elsewhere {
                continue;
            }
            assert!(changed.contains(&key) && self.machine.read(&key).is_none(), "not removed");
        }
        self.machine.check_invariants();
        codec::decode(&outcome).unwrap()
    }

    fn does(&mut self, command: Command) {
        self.apply(command.clone()).unwrap_or_else(|code| panic!("{command:?}: {code:?}"));
    }

    fn create(&mut self, n: u64) {
        self.does(new(n));
    }

    fn cancel(&mut self, n: u64) {
        self.does(samples::cancel_booking(booking_id(n), Initiator::Rider, "changed my mind"));
    }

    /// Runs a ride from the booking to the release of the driver. One command is sent twice.
    fn ride(&mut self, n: u64) {
        self.create(n);
        let offer = nth_offer(n);
        let trip = trip_id(n);
        for command in samples::ride(&offer, trip) {
            self.does(command);
        }
        let ended = Some(Ended::without_bill(trip, TripState::Completed));
        self.does(release(dee(), offer.id, ended));
        self.does(release(dee(), offer.id, ended));
        self.does(Command::Released { trip });
    }

    fn holds(&self, n: u64) -> bool {
        self.machine.read(&Key::Booking(booking_id(n)).to_bytes()).is_some()
    }
}

#[test]
fn the_last_few_bookings_stay_and_the_older_ones_leave_whole() {
    let mut partition = Partition::new();
    let rides = ENDED_BOOKINGS_MAX as u64 + 40;
    for n in 1..=rides {
        partition.ride(n);
    }
    let held = (1..=rides).filter(|n| partition.holds(*n)).count();
    assert_eq!(held, ENDED_BOOKINGS_MAX);
    for n in 1..=40 {
        assert!(!partition.holds(n));
        let record = |key: Key| partition.archive[&key.to_bytes()].clone();
        let left: Booking = codec::decode(&record(Key::Booking(booking_id(n)))).unwrap();
        let driven: Trip = codec::decode(&record(Key::Trip(trip_id(n)))).unwrap();
        assert_eq!((left.trip, driven.state), (Some(trip_id(n)), TripState::Completed));
        assert!(
            partition.archive.contains_key(&Key::RiderBooking(ada(), booking_id(n)).to_bytes())
        );
    }
    // The driver's part of the archive has each trip once, in order of the release.
    let of_driver = Key::of_driver(dee());
    let driven = partition.archive.iter().filter(|(key, _)| key.starts_with(&of_driver));
    let driven: Vec<PastTrip> = driven.map(|(_, value)| codec::decode(value).unwrap()).collect();
    assert_eq!(
        driven.iter().map(|it| it.trip).collect::<Vec<_>>(),
        (1..=rides).map(trip_id).collect::<Vec<_>>()
    );
}

#[test]
fn a_few_ended_bookings_leave_after_a_while_and_a_running_one_never() {
    let mut partition = Partition::new();
    partition.create(1);
    partition.cancel(1);
    partition.create(2);
    partition.now += ARCHIVE_AFTER_MS - 10;
    partition.does(Command::SetDuty { driver: dee(), online: true });
    assert!(partition.holds(1));
    partition.now += 20;
    partition.does(Command::SetDuty { driver: dee(), online: true });
    assert!(!partition.holds(1) && partition.holds(2));
    assert_eq!(partition.archive.len(), 3, "the booking, its row and its rider's entry");
}

#[test]
fn a_restored_partition_lets_the_same_bookings_leave() {
    let mut first = Partition::new();
    for n in 1..=300 {
        if n % 3 == 0 {
            first.ride(n)
        } else {
            first.create(n)
        }
        if n % 3 != 0 {
            // A second cancel changes only the time of the last change.
            first.cancel(n);
            first.cancel(n);
        }
    }
    let mut second =
        Partition { machine: Machine::default(), archive: BTreeMap::new(), now: first.now };
    for (key, value) in first.machine.scan(None, usize::MAX) {
        second.machine.restore(&key, &value).unwrap();
    }
    first.archive.clear();
    for n in 301..=340 {
        first.ride(n);
        second.ride(n);
    }
    assert_eq!(first.archive, second.archive);
    assert!(!first.archive.is_empty());
}

#[test]
fn a_key_gets_the_same_response_long_after_what_it_was_about_has_left() {
    let mut partition = Partition::new();
    partition.create(1);
    let idempotency = Some(Idempotency { key: 7, body: 1, version: None });
    let booking = booking_id(1);
    let command = samples::cancel_booking(booking, Initiator::Rider, "");
    let proposal = codec::encode(&Proposal::new(idempotency, command));
    let first = partition.propose(&proposal);
    assert_eq!(partition.propose(&proposal), first);
    partition.now += ARCHIVE_AFTER_MS + 10;
    partition.create(2);
    assert!(!partition.holds(1));
    // The machine cannot look up the archived booking's rider. The actor can, and reads the stored
    // response.
    assert_eq!(partition.propose(&proposal), Err(Code::BookingNotFound));
    let response = partition.machine.read(&Key::RiderResponse(ada(), 7).to_bytes()).unwrap();
    assert_eq!(codec::decode::<StoredResponse>(&response).unwrap().outcome, first);
}

#[test]
fn a_command_is_not_applied_again_when_its_response_leaves_while_the_repeat_is_on_its_way() {
    let mut partition = Partition::new();
    let idempotency = Some(Idempotency { key: 8, body: 1, version: None });
    let searched_until = Some(partition.now);
    let create =
        |n| codec::encode(&Proposal { idempotency, command: new(n), searched_until, secret: None });
    let first = partition.propose(&create(1));
    partition.cancel(1);
    for n in 0..RESPONSES_MAX as u64 {
        let rider = proto::RiderId::from_raw(1_000 + n);
        let [register, ..] = samples::register(rider, dee());
        partition.propose(&codec::encode(&Proposal::new(idempotency, register))).unwrap();
    }
    assert_eq!(partition.propose(&create(2)), Err(Code::Retry));
    assert!(!partition.holds(2));
    // The next try finds the response in the archive, where it stays for a day.
    let old = Key::OldRiderResponse(ada(), 8).to_bytes();
    assert_eq!(codec::decode::<StoredResponse>(&partition.archive[&old]).unwrap().outcome, first);
    assert_eq!(partition.machine.class(&old), Class::Day);
}

/// The ledger deletes these records after a day, and keeps all others for longer.
#[test]
fn of_the_archive_only_responses_are_temporary() {
    let machine = Machine::default();
    let is_temporary = |key: &Key| machine.class(&key.to_bytes()) == Class::Day;
    let payment = PaymentId::of(trip_id(1));
    let at = WallMs(1);
    let responses = [Key::OldRiderResponse(ada(), 7), Key::OldDriverResponse(dee(), 7)];
    let others = [
        Key::Booking(booking_id(1)),
        Key::RiderBooking(ada(), booking_id(1)),
        Key::Trip(trip_id(1)),
        Key::DriverTrip(dee(), at, trip_id(1)),
        Key::TripTrail(trip_id(1), at),
        Key::Payment(payment),
        Key::Refunds(payment),
        Key::Daybook(at, booking_id(1), 1),
        Key::SurgeTable(CityId(1), 5),
    ];
    let temporary: Vec<Key> = responses.into_iter().chain(others).filter(is_temporary).collect();
    assert_eq!(temporary, responses);
}

#[test]
fn nobody_can_tell_from_a_response_whether_a_booking_has_left() {
    let mut partition = Partition::new();
    partition.ride(1);
    partition.create(2);
    partition.cancel(2);
    let words = |n: u64| {
        let booking = booking_id(n);
        let trip = trip_id(n);
        let driver = dee();
        let offer = nth_offer(n);
        let step = |step, driver| {
            samples::step_trip_with(trip, driver, step, Some(booking_id(9)), RegionId::FIRST)
        };
        vec![
            samples::cancel_booking(booking, Initiator::Rider, "again"),
            Command::ExpireBooking { booking, attempts: Vec::new() },
            samples::start_offer(&offer),
            Command::OfferEnd { booking, offer: offer.id, fate: OfferEndCause::Expired },
            assign(&offer, trip_id(9)),
            assign(&Offer { id: nth_offer(77).id, ..offer }, trip),
            step(TripStep::Arrive, driver),
            step(TripStep::End(Ending { odometer_m: Some(7), ..Ending::default() }), driver),
            step(TripStep::Cancel { reason: None }, driver),
            step(TripStep::End(Ending::default()), DriverId::of_name("another")),
            Command::Released { trip },
        ]
    };
    for n in [1, 2] {
        let read = |key: Key| partition.machine.read(&key.to_bytes());
        let left: Booking = codec::decode(&read(Key::Booking(booking_id(n))).unwrap()).unwrap();
        let trip: Option<Trip> = read(Key::Trip(trip_id(n))).map(|it| codec::decode(&it).unwrap());
        for command in words(n) {
            if trip.is_none() && matches!(command.subject(), Key::Trip(_)) {
                continue;
            }
            let after = Machine::respond_from_history(
                WallMs(1_000),
                left.clone(),
                trip.clone().into_iter().collect(),
                command.clone(),
            );
            let before = partition.apply(command.clone());
            assert_eq!(timeless(before), timeless(after), "{n}: {command:?}");
        }
    }
}

/// A driver ends a trip that this region does not know. Before the response is made, the exchange
/// with the driver's phone brings the trip back.
#[test]
fn a_command_that_came_before_its_trip_is_sent_again() {
    let mut partition = Partition::new();
    partition.ride(1);
    let read = |key: Key| partition.machine.read(&key.to_bytes()).unwrap();
    let mut left: Booking = codec::decode(&read(Key::Booking(booking_id(1)))).unwrap();
    let mut back: Trip = codec::decode(&read(Key::Trip(trip_id(1)))).unwrap();
    let Trip { id: trip, offer, driver, .. } = back;
    left.state = BookingState::Assigned { offer, driver, trip };
    (back.state, back.release_due) = (TripState::InProgress, false);
    let command = samples::step_trip(trip, driver, TripStep::End(Ending::default()));
    let outcome = Machine::respond_from_history(WallMs(1_000), left, vec![back], command);
    assert_eq!(outcome, Err(Code::Retry));
}

/// Returns an outcome without the time of the last change, because a command without other effects
/// sets it too.
fn timeless(outcome: Outcome) -> Outcome {
    outcome.map(|entity| match entity {
        Entity::Booking(mut booking) => {
            booking.updated_at = WallMs(0);
            Entity::Booking(booking)
        }
        other @ (Entity::Rider(_)
        | Entity::Driver(_)
        | Entity::Trip(_)
        | Entity::Queue(_)
        | Entity::Payment(_)
        | Entity::Refunds(_)
        | Entity::Contacts(_)
        | Entity::Cursors(_)
        | Entity::Nothing) => other,
    })
}
