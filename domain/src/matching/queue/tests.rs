//! Compares the record and [`tracker`] with a plain list that sees all events. Single cases test
//! the selection of the next driver.

use super::*;
use crate::machine::{Machine, system};
use crate::matching::queue::tracker::{
    DriverRecord, Pick, PickRequest, QueueTracker, RECORD_TIMEOUT_MS, Rules, SELECTION_TTL_MS,
    SeenDriver,
};
use proptest::prelude::*;
use proto::machine::{Level, StateMachine};
use proto::record::command::Command;
use proto::record::people::vehicle::Capabilities;
use proto::record::rides::booking::Requirements;
use proto::record::rides::driver::{DriverAvailability, DriverStatus};
use proto::record::{CityId, Key, VehicleType};
use proto::{BookingId, DriverId, MonoMs, Point, Slot, ZoneId, codec};
use std::collections::BTreeSet;

const ZONE: ZoneId = ZoneId::from_raw(7);
const LOOK_MS: u64 = 500;
const RULES: Rules = Rules { grace_ms: 3_000, refusals: 2, fresh_ms: 1_000 };
const FLEET: usize = 6;

fn driver(n: usize) -> DriverId {
    // The order of ids differs from the order of the numbers.
    DriverId::from_raw(u64::MAX / (n as u64 + 1))
}

fn anywhere() -> Point {
    Point::from_e7(1, 2).unwrap()
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Location {
    Inside,
    Outside,
    Unseen,
}

/// The true state of a driver.
#[derive(Debug, Clone, Copy)]
struct Car {
    place: Location,
    at: WallMs,
    status: DriverStatus,
    refused: u32,
    version: u64,
    /// The record changed since the last poll.
    changed: bool,
}

impl Car {
    fn record(self, n: usize) -> DriverRecord {
        let rides = self.status == DriverStatus::Accepted;
        DriverRecord {
            availability: availability(n, self.status, self.version),
            refused: self.refused,
            rides,
        }
    }
}

fn availability(n: usize, status: DriverStatus, version: u64) -> DriverAvailability {
    let kind = if n.is_multiple_of(2) { VehicleType::SEDAN } else { VehicleType::SUV };
    let driver = driver(n);
    let capabilities = Capabilities(0);
    let accepts_pct = 100;
    let idle_since = WallMs(0);
    let next_stop = None;
    DriverAvailability {
        driver,
        status,
        city: CityId(1),
        kind,
        capabilities,
        seats: 4,
        version,
        accepts_pct,
        rating_gap: 0,
        idle_since,
        has_missed_offer: false,
        next_stop,
        advised_at: None,
        boxes: 0,
        itinerary: None,
    }
}

/// Events between two polls.
#[derive(Debug, Clone, Copy)]
enum Event {
    Moves(usize, Location),
    Stands(usize, DriverStatus),
    Refuses(usize),
    Waits(u64),
    /// The leader crashes. The next one has the record only.
    Kill,
}

fn event() -> impl Strategy<Value = Event> {
    use Location::{Inside, Outside, Unseen};
    let places = prop::sample::select(vec![Inside, Inside, Inside, Outside, Unseen]);
    let stands = prop::sample::select(vec![
        DriverStatus::Free,
        DriverStatus::Free,
        DriverStatus::Offered,
        DriverStatus::Accepted,
        DriverStatus::Offline,
    ]);
    prop_oneof![
        8 => (0..FLEET, places).prop_map(|(n, place)| Event::Moves(n, place)),
        3 => (0..FLEET, stands).prop_map(|(n, status)| Event::Stands(n, status)),
        4 => (0..FLEET).prop_map(Event::Refuses),
        3 => (1u64..9).prop_map(Event::Waits),
        1 => Just(Event::Kill),
    ]
}

/// A place in the plain list.
#[derive(Debug, Clone, Copy)]
struct Plain {
    n: usize,
    inside_at: u64,
    refused: u32,
}

struct Model {
    cars: [Car; FLEET],
    now: u64,
    queue: Queue,
    watch: QueueTracker,
    plain: Vec<Plain>,
}

impl Model {
    fn new() -> Self {
        let car = Car {
            place: Location::Unseen,
            at: WallMs(0),
            status: DriverStatus::Free,
            refused: 5,
            version: 1,
            changed: false,
        };
        let queue = Queue::empty(ZONE);
        let watch = QueueTracker::default();
        Self { cars: [car; FLEET], now: 0, queue, watch, plain: Vec::new() }
    }

    fn happens(&mut self, number: u64, event: Event) {
        match event {
            // The record of a driver without a position is read only now and then. So a changed
            // record is seen before the driver disappears.
            Event::Moves(n, Location::Unseen) if self.cars[n].changed => {}
            Event::Moves(n, place) => {
                (self.cars[n].place, self.cars[n].at) = (place, WallMs(number));
            }
            Event::Stands(n, status) => self.stands(n, status),
            Event::Refuses(n) => {
                let works =
                    matches!(self.cars[n].status, DriverStatus::Free | DriverStatus::Offered);
                if works && self.cars[n].place != Location::Unseen {
                    self.cars[n].refused += 1;
                    self.stands(n, DriverStatus::Free);
                }
            }
            Event::Waits(looks) => (0..looks).for_each(|_| self.look()),
            Event::Kill => {
                self.watch = QueueTracker::default();
                self.watch.follow(&self.queue, MonoMs(self.now));
                self.plain.iter_mut().for_each(|place| place.inside_at = self.now);
            }
        }
    }

    fn stands(&mut self, n: usize, status: DriverStatus) {
        let car = &mut self.cars[n];
        if car.place != Location::Unseen {
            (car.status, car.version, car.changed) = (status, car.version + 1, true);
        }
    }

    fn look(&mut self) {
        self.now += LOOK_MS;
        let now = MonoMs(self.now);
        let seen = |(n, car): (usize, &Car)| {
            let Car { place, at, status, version, .. } = *car;
            let inside = place == Location::Inside;
            let sight =
                SeenDriver { driver: driver(n), point: anywhere(), at, inside, status, version };
            (place != Location::Unseen).then_some(sight)
        };
        let sights: Vec<SeenDriver> = self.cars.iter().enumerate().filter_map(seen).collect();
        self.watch.apply_poll(now, &sights, true);
        self.move_on();
        for requested in self.watch.to_read(now) {
            let n = (0..FLEET).find(|n| driver(*n) == requested).unwrap();
            self.watch.read(now, requested, Some(self.cars[n].record(n)));
        }
        self.move_on();
        self.look_plainly();
        self.cars.iter_mut().for_each(|car| car.changed = false);
    }

    /// The record receives each step twice, which can happen.
    fn move_on(&mut self) {
        let now = MonoMs(self.now);
        for each in self.watch.steps(&self.queue, &RULES) {
            assert!(changes(&self.queue, each), "{each:?} changes nothing");
            step(&mut self.queue, each, WallMs(self.now));
            assert!(!changes(&self.queue, each), "{each:?} changes something twice");
            step(&mut self.queue, each, WallMs(self.now + 1));
        }
        self.watch.follow(&self.queue, now);
        assert_eq!(self.watch.steps(&self.queue, &RULES), [], "no step is left");
    }

    /// The same rules for the plain list.
    fn look_plainly(&mut self) {
        let Self { cars, now, plain, .. } = self;
        for place in plain.iter_mut() {
            if cars[place.n].place == Location::Inside {
                place.inside_at = *now;
            }
        }
        let works = |n: usize| matches!(cars[n].status, DriverStatus::Free | DriverStatus::Offered);
        plain.retain(|place| works(place.n) && *now - place.inside_at <= RULES.grace_ms);
        let mut coming: Vec<usize> = (0..FLEET)
            .filter(|n| cars[*n].place == Location::Inside)
            .filter(|n| cars[*n].status == DriverStatus::Free)
            .filter(|n| plain.iter().all(|place| place.n != *n))
            .collect();
        coming.sort_by_key(|n| (cars[*n].at, driver(*n)));
        let arrived =
            coming.into_iter().map(|n| Plain { n, inside_at: *now, refused: cars[n].refused });
        plain.extend(arrived);
        let limit = u32::from(RULES.refusals);
        for n in plain.iter().map(|place| place.n).collect::<Vec<_>>() {
            let at = plain.iter().position(|place| place.n == n).unwrap();
            if cars[n].refused - plain[at].refused >= limit {
                let mut place = plain.remove(at);
                place.refused = cars[n].refused;
                plain.push(place);
            }
        }
    }
}

proptest! {
    #[test]
    fn the_order_is_that_of_arrival_when_drivers_leave_refuse_or_die(
        rounds in prop::collection::vec(prop::collection::vec(event(), 1..4), 1..60),
    ) {
        let mut model = Model::new();
        let mut number = 0;
        for round in rounds {
            for event in round {
                number += 1;
                model.happens(number, event);
            }
            model.look();
            let order: Vec<DriverId> = model.queue.places.iter().map(|it| it.driver).collect();
            let plain: Vec<DriverId> = model.plain.iter().map(|it| driver(it.n)).collect();
            prop_assert_eq!(order, plain);
            if !model.queue.places.is_empty() {
                let sorted = model.queue.places.is_sorted_by_key(|place| place.since);
                prop_assert!(sorted, "{:?}", model.queue);
            }
        }
    }
}

#[test]
fn a_full_queue_takes_nobody_and_a_late_count_of_refusals_does_nothing() {
    let mut queue = Queue::empty(ZONE);
    for n in 0..=QUEUE_MAX {
        step(&mut queue, QueueStep::Arrive(driver(n)), WallMs(n as u64));
    }
    assert_eq!((queue.places.len(), queue.position(driver(QUEUE_MAX))), (QUEUE_MAX, None));
    check_invariants(&queue);
    let count = |refused| QueueStep::Refused { driver: driver(0), refused, limit: 1 };
    for (refused, at) in
        [(5, 0), (5, 0), (6, QUEUE_MAX - 1), (5, QUEUE_MAX - 1), (6, QUEUE_MAX - 1)]
    {
        step(&mut queue, count(refused), WallMs(5_000));
        assert_eq!(queue.position(driver(0)), Some(at), "after {refused}");
    }
    check_invariants(&queue);
}

#[test]
fn a_queue_is_stored_found_again_and_gone_when_nobody_waits() {
    let mut machine = Machine::default();
    let mut now = 0;
    let mut moves = |machine: &mut Machine, steps: Vec<QueueStep>| {
        now += 1;
        let command = system(Command::MoveQueue { zone: ZONE, steps });
        machine.apply(WallMs(now), Level::KNOWN, &command).changed
    };
    let key = Key::Queue(ZONE).to_bytes();
    let come = (0..3).map(|n| QueueStep::Arrive(driver(n))).collect();
    assert_eq!(moves(&mut machine, come), std::slice::from_ref(&key));
    let count = QueueStep::Refused { driver: driver(0), refused: 4, limit: 1 };
    let again = QueueStep::Refused { driver: driver(0), refused: 5, limit: 1 };
    moves(&mut machine, vec![QueueStep::Leave(driver(1)), count, again]);
    machine.check_invariants();

    let mut copy = Machine::default();
    for (key, value) in machine.scan(None, 99) {
        copy.restore(&key, &value).unwrap();
    }
    copy.check_invariants();
    assert_eq!(copy.open_work(), std::slice::from_ref(&key), "a leader must act for it");
    let queue: Queue = codec::decode(&copy.read(&key).unwrap()).unwrap();
    let places: Vec<_> = queue.places.iter().map(|it| (it.driver, it.since, it.refused)).collect();
    assert_eq!(places, [(driver(2), WallMs(1), None), (driver(0), WallMs(2), Some(5))]);

    let gone = vec![QueueStep::Leave(driver(2)), QueueStep::Leave(driver(0))];
    assert_eq!(moves(&mut copy, gone), std::slice::from_ref(&key));
    assert_eq!((copy.read(&key), copy.open_work()), (None, Vec::new()));
}

/// A queue of three drivers after a poll. Drivers 0 and 2 have sedans, and 1 has another type.
struct Three {
    queue: Queue,
    watch: QueueTracker,
    read: BTreeSet<DriverId>,
}

impl Three {
    fn new() -> Self {
        let mut queue = Queue::empty(ZONE);
        (0..3).for_each(|n| step(&mut queue, QueueStep::Arrive(driver(n)), WallMs(1)));
        let mut watch = QueueTracker::default();
        watch.follow(&queue, MonoMs(0));
        watch.apply_poll(MonoMs(0), &[], true);
        Self { queue, watch, read: BTreeSet::new() }
    }

    fn pick(&self, now: u64, booking: u64, not: &[usize]) -> Pick {
        let kind = VehicleType::SEDAN;
        let requirements = Requirements::seat(kind);
        let not = not.iter().map(|n| driver(*n)).collect();
        let booking = BookingId::generate(Slot(1), WallMs(booking), booking);
        let wanted =
            PickRequest { booking, requirements: &requirements, not: &not, read: &self.read };
        self.watch.pick(MonoMs(now), &self.queue, &RULES, wanted)
    }

    fn reads(&mut self, now: u64, n: usize, status: Option<DriverStatus>) {
        let record = status.map(|status| record(n, status, 9));
        self.read.insert(driver(n));
        self.watch.read(MonoMs(now), driver(n), record);
    }

    /// Returns arrivals and departures.
    fn steps(&self) -> Vec<QueueStep> {
        let steps = self.watch.steps(&self.queue, &RULES).into_iter();
        steps.filter(|step| !matches!(step, QueueStep::Refused { .. })).collect()
    }

    fn leaves(&mut self, now: u64, n: usize) {
        step(&mut self.queue, QueueStep::Leave(driver(n)), WallMs(now));
        self.watch.follow(&self.queue, MonoMs(now));
    }

    fn sees(&mut self, now: u64, n: usize, inside: bool) {
        let status = DriverStatus::Free;
        let version = 1;
        let driver = driver(n);
        let point = anywhere();
        let at = WallMs(now);
        let sight = SeenDriver { driver, point, at, inside, status, version };
        self.watch.apply_poll(MonoMs(now), &[sight], true);
    }
}

fn record(n: usize, status: DriverStatus, version: u64) -> DriverRecord {
    DriverRecord { availability: availability(n, status, version), refused: 0, rides: false }
}

#[test]
fn it_is_the_turn_of_the_first_who_can_serve_the_booking_once_the_record_says_so() {
    let mut three = Three::new();
    assert_eq!(three.pick(0, 1, &[]), Pick::Read(driver(0)));
    three.reads(0, 0, Some(DriverStatus::Free));
    assert_eq!(three.pick(0, 1, &[]), Pick::Take(driver(0)));
    assert_eq!(three.pick(0, 1, &[0]), Pick::Read(driver(1)), "the record of driver 1 is unknown");
    three.reads(0, 1, Some(DriverStatus::Free));
    assert_eq!(three.pick(0, 1, &[0]), Pick::Read(driver(2)), "driver 1 has another vehicle type");
    three.reads(0, 2, Some(DriverStatus::Offered));
    assert_eq!(three.pick(0, 1, &[0]), Pick::Nobody);
}

#[test]
fn who_was_named_to_a_booking_is_named_to_no_other_for_a_moment() {
    let mut three = Three::new();
    three.reads(0, 0, Some(DriverStatus::Free));
    let first = BookingId::generate(Slot(1), WallMs(1), 1);
    three.watch.name(MonoMs(0), driver(0), first);
    assert_eq!(three.pick(1, 1, &[]), Pick::Take(driver(0)), "the same booking again");
    assert_eq!(three.pick(1, 2, &[]), Pick::Read(driver(1)));
    three.sees(SELECTION_TTL_MS, 0, true);
    assert_eq!(three.pick(SELECTION_TTL_MS, 2, &[]), Pick::Take(driver(0)));
}

#[test]
fn the_oldest_waiting_booking_gets_the_next_driver_whichever_asks_first() {
    let mut three = Three::new();
    let (requirements, not, read) =
        (Requirements::seat(VehicleType::SEDAN), BTreeSet::new(), BTreeSet::new());
    let booking = BookingId::generate(Slot(9), WallMs(2), 2);
    three.watch.note_waiting(
        MonoMs(0),
        PickRequest { booking, requirements: &requirements, not: &not, read: &read },
    );
    (0..3).for_each(|n| three.reads(0, n, Some(DriverStatus::Free)));
    assert_eq!(three.pick(1, 1, &[]), Pick::Take(driver(0)), "it is older still");
    assert_eq!(three.pick(1, 3, &[]), Pick::Take(driver(2)), "the second sedan");
    three.sees(3_000, 0, true);
    assert_eq!(
        three.pick(3_000, 3, &[]),
        Pick::Take(driver(0)),
        "the older one has stopped asking"
    );
}

#[test]
fn who_is_outside_is_not_asked_and_who_is_merely_unseen_is_for_a_while() {
    let mut three = Three::new();
    three.reads(0, 0, Some(DriverStatus::Free));
    three.sees(500, 0, false);
    assert_eq!(three.pick(500, 1, &[]), Pick::Read(driver(1)), "driver 0 is outside");
    three.sees(900, 0, true);
    assert_eq!(three.pick(900, 1, &[]), Pick::Take(driver(0)), "driver 0 is back");
    let gone = 900 + RULES.fresh_ms + 1;
    three.watch.apply_poll(MonoMs(gone), &[], true);
    assert_eq!(three.pick(gone, 1, &[]), Pick::Nobody, "no driver was seen");
    assert_eq!(three.queue.position(driver(0)), Some(0), "driver 0 keeps the place");
}

#[test]
fn a_record_that_does_not_come_is_waited_for_and_not_for_ever() {
    let mut three = Three::new();
    three.reads(0, 0, None);
    assert_eq!(three.pick(0, 1, &[]), Pick::Wait);
    three.read.clear();
    assert_eq!(three.pick(1, 1, &[]), Pick::Read(driver(0)));
    (0..3).for_each(|n| three.sees(RECORD_TIMEOUT_MS, n, true));
    assert_eq!(three.pick(RECORD_TIMEOUT_MS, 1, &[]), Pick::Read(driver(1)), "the next one's turn");
    three.reads(RECORD_TIMEOUT_MS, 0, Some(DriverStatus::Free));
    assert_eq!(three.pick(RECORD_TIMEOUT_MS, 1, &[]), Pick::Take(driver(0)));
}

#[test]
fn nobody_is_absent_because_the_tracker_or_a_cell_is_late() {
    let mut three = Three::new();
    (0..3).for_each(|n| three.sees(500, n, true));
    let late = 500 + 10 * RULES.grace_ms;
    three.reads(late, 0, Some(DriverStatus::Free));
    assert_eq!((three.steps(), three.pick(late, 1, &[])), (Vec::new(), Pick::Take(driver(0))));
    three.watch.apply_poll(MonoMs(late), &[], false);
    assert_eq!(three.steps(), [], "an incomplete poll removes no driver");
    three.watch.apply_poll(MonoMs(late), &[], true);
    assert_eq!(three.steps(), [0, 1, 2].map(|n| QueueStep::Leave(driver(n))));
}

#[test]
fn who_said_yes_keeps_the_place_until_the_trip_is_assigned() {
    let mut three = Three::new();
    three.reads(0, 0, Some(DriverStatus::Accepted));
    assert_eq!(three.steps(), [], "the booking may still refuse");
    assert_eq!(three.pick(0, 1, &[0]), Pick::Read(driver(1)));
    let rides = DriverRecord { rides: true, ..record(0, DriverStatus::Accepted, 9) };
    three.watch.read(MonoMs(0), driver(0), Some(rides));
    assert_eq!(three.steps(), [QueueStep::Leave(driver(0))]);
    // A cell with the old record does not bring the driver back, but one with the new record does.
    three.leaves(0, 0);
    three.watch.apply_poll(MonoMs(250), &[], false); // the driver's cell did not respond
    three.sees(500, 0, true);
    assert_eq!(three.steps(), []);
    let point = anywhere();
    let at = WallMs(1_000);
    let status = DriverStatus::Free;
    let inside = true;
    let home = SeenDriver { driver: driver(0), point, at, inside, status, version: 10 };
    three.watch.apply_poll(MonoMs(1_000), &[home], true);
    assert_eq!(three.steps(), [QueueStep::Arrive(driver(0))]);
}

#[test]
fn a_record_that_lacks_the_trip_is_read_again_though_its_version_stays() {
    let mut three = Three::new();
    assert_eq!(three.watch.to_read(MonoMs(0)).len(), 3);
    let accepted = record(0, DriverStatus::Accepted, 1);
    three.watch.read(MonoMs(0), driver(0), Some(accepted.clone()));
    three.sees(500, 0, true);
    assert!(!three.watch.to_read(MonoMs(500)).contains(&driver(0)), "not at once");
    three.sees(1_000, 0, true);
    assert!(three.watch.to_read(MonoMs(1_000)).contains(&driver(0)));
    let rides = DriverRecord { rides: true, ..accepted };
    three.watch.read(MonoMs(1_000), driver(0), Some(rides));
    assert_eq!(three.steps(), [QueueStep::Leave(driver(0))]);
}

#[test]
fn a_record_that_did_not_come_is_requested_again() {
    let mut three = Three::new();
    assert_eq!(three.watch.to_read(MonoMs(0)).len(), 3);
    (0..3).for_each(|n| three.reads(0, n, Some(DriverStatus::Free)));
    three.sees(500, 0, true);
    three.reads(500, 0, None);
    assert!(!three.watch.to_read(MonoMs(600)).contains(&driver(0)), "not at once");
    three.sees(2_000, 0, true);
    assert!(three.watch.to_read(MonoMs(2_000)).contains(&driver(0)));
}
