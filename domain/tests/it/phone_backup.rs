//! Random test of two regions and the phone of one driver. Regions fail and come back, with or
//! without their disks. The phone moves between them, and brings back the driver's trip. Leaders
//! die between their commands, responses are lost, and commands arrive again. These invariants
//! hold:
//!
//! * B0: an acknowledged trip is stored. It never loses a step, and no end is undone.
//! * B1: after an exchange, the region has each step that the phone has, or a later one.
//! * B2: after an exchange, no trip is under way whose end the phone has.
//! * B3: in no region does a driver have two trips, or a booking two drivers.
//! * B4: a key of the phone names one history of a trip.
//!
//! A request that was lost does not arrive later, because nodes give it a few seconds.

mod edits;
mod exchange;
mod join;
mod region;

use domain::phone_backup::{driver_copy, ride_copy};
use domain::seeded_bugs::SeededBugs;
use exchange::Phone;
use proto::record::command::{Command, OfferEndCause, Outcome, TripStep};
use proto::record::payments::{Method, Payment, PaymentState, Standing, Unpaid};
use proto::record::phone_backup::{Backup, RideCopy};
use proto::record::pricing::fare::Bill;
use proto::record::rides::booking::BookingState;
use proto::record::rides::trail::{LivePosition, TrailPoint};
use proto::record::rides::trip::{Ended, Ending, Trip};
use proto::record::{Booking, Initiator, Key, Rider, TripState};
use proto::{
    BookingId, DriverId, OfferId, PaymentId, Point, RegionId, RiderId, TripId, WallMs, codec,
};
use rand::rngs::ChaCha8Rng;
use rand::{RngExt, SeedableRng};
use region::Region;
use samples::{SLOT, ada, assign, card, create_booking, dee, register, start_offer, terms_paid_by};

const SEEDS: u64 = 100;
const STEPS: u32 = 300;
/// After these times, ended bookings are in the archive, and trips are too old to come back.
const PAUSES_MS: [u64; 2] = [11 * 60 * 1_000, (24 * 60 + 30) * 60 * 1_000];

/// How often something happened.
#[derive(Debug, Default)]
struct Counts {
    restored: usize,
    refused: usize,
    joined: usize,
    settled: usize,
}

struct Model {
    regions: [Region; 2],
    /// The phone of the driver [`dee`].
    phone: Phone,
    /// The region that the phone uses.
    uses: usize,
    /// The number of the next region that is bootstrapped.
    next: u16,
    seeded_bugs: SeededBugs,
    rng: ChaCha8Rng,
    now: WallMs,
    ids: u64,
    counters: Counts,
}

impl Model {
    fn new(seed: u64, seeded_bugs: SeededBugs) -> Self {
        let region = |number| Region::new(RegionId::new(number).unwrap(), seeded_bugs);
        Self {
            regions: [region(1), region(2)],
            phone: Phone::default(),
            uses: 0,
            next: 3,
            seeded_bugs,
            rng: ChaCha8Rng::seed_from_u64(seed),
            now: WallMs(1_000),
            ids: 0,
            counters: Counts::default(),
        }
    }

    fn below(&mut self, n: usize) -> usize {
        self.rng.random_range(0..n)
    }

    fn one_in(&mut self, n: usize) -> bool {
        self.below(n) == 0
    }

    fn commit(&mut self, place: usize, command: Command) -> Result<Outcome, String> {
        self.now = self.now.plus_ms(self.rng.random_range(1..50));
        self.regions[place].commit(self.now, command)
    }

    fn step(&mut self) -> Result<(), String> {
        let place = self.below(2);
        let place = if self.regions[place].is_up { place } else { 1 - place };
        match self.below(24) {
            0 => self.regions[place].is_up = !self.regions[1 - place].is_up,
            1 | 2 => self.bring_back(1 - place),
            3 => self.uses = place,
            4 if self.one_in(8) => {
                let pause_ms = PAUSES_MS[self.below(2)];
                self.now = self.now.plus_ms(pause_ms);
                self.regions.iter_mut().for_each(|region| region.late.clear());
            }
            // The driver has a new phone.
            5 if self.one_in(8) => {
                self.phone = Phone::default();
                self.regions.iter_mut().for_each(|region| region.late.clear());
            }
            4 | 5 => {}
            6..9 => {
                let is_dee = self.uses == place && !self.one_in(3);
                let driver = if is_dee { dee() } else { DriverId::of_name("eve") };
                let rider = self.rider();
                self.ride(place, rider, driver)?;
            }
            9..15 => self.drive(place)?,
            15 => {
                let rider = self.rider();
                self.cancel(place, rider)?;
            }
            16 | 17 => {
                let many = self.regions[place].late.len();
                if many > 0 {
                    let n = self.below(many);
                    let again = self.regions[place].late[n].clone();
                    let _known = self.commit(place, again)?;
                }
            }
            18 | 19 => self.release(place)?,
            _ => {
                if !self.regions[self.uses].is_up {
                    self.uses = 1 - self.uses;
                }
                self.exchange()?;
            }
        }
        Ok(())
    }

    /// Starts a region that is down. Without its disks, it is bootstrapped again under a new
    /// number.
    fn bring_back(&mut self, place: usize) {
        if self.regions[place].is_up {
            return;
        }
        self.regions[place].is_up = true;
        if self.one_in(4) {
            let number = RegionId::new(self.next).unwrap();
            self.regions[place] = Region::new(number, self.seeded_bugs);
            self.next += 1;
        }
    }

    fn rider(&mut self) -> RiderId {
        RiderId::of_name(if self.one_in(2) { "ada" } else { "bob" })
    }

    fn next_id(&mut self) -> u64 {
        self.ids += 1;
        self.ids
    }

    /// Returns the booking that a rider has in a region.
    fn active(&self, place: usize, rider: RiderId) -> Option<BookingId> {
        self.regions[place].read::<Rider>(Key::Rider(rider))?.active
    }

    /// Books a ride, or goes on with the rider's search, and offers it to a driver.
    fn ride(&mut self, place: usize, rider: RiderId, driver: DriverId) -> Result<(), String> {
        for command in register(rider, driver) {
            let _known = self.commit(place, command)?;
        }
        let region = self.regions[place].id;
        let active = self.active(place, rider);
        let booking = match active {
            Some(booking) => booking,
            None => BookingId::generate(SLOT, self.now, self.next_id()).made_in(region),
        };
        if active.is_none() {
            let _new = self.commit(place, create_booking(booking, rider, samples::terms()))?;
        }
        let id = OfferId::generate(SLOT, self.now, self.next_id()).made_in(region);
        let offer = samples::offer(id, booking, driver);
        if self.commit(place, start_offer(&offer))?.is_err() {
            return Ok(());
        }
        if self.one_in(4) || self.commit(place, Command::Hold { offer: offer.clone() })?.is_err() {
            let end = Command::OfferEnd { booking, offer: id, fate: OfferEndCause::NotHeld };
            let _searching = self.commit(place, end)?;
            return Ok(());
        }
        let _taken = self.commit(place, Command::Accept { driver, offer: id, key: None })?;
        let trip = TripId::generate(SLOT, self.now, self.next_id()).made_in(region);
        let _assigned = self.commit(place, assign(&offer, trip))?;
        let _bound = self.commit(place, Command::Confirm { driver, offer: id, trip })?;
        Ok(())
    }

    /// Takes a step of a trip. The driver with the phone drives in the region that it uses.
    fn drive(&mut self, place: usize) -> Result<(), String> {
        let here = self.uses == place;
        let under_way = self.regions[place].trips().filter(|trip| !trip.state.is_over());
        let own = under_way.filter(|trip| here || trip.driver != dee());
        let trips: Vec<(TripId, DriverId)> = own.map(|trip| (trip.id, trip.driver)).collect();
        if trips.is_empty() {
            return Ok(());
        }
        let (trip, driver) = trips[self.below(trips.len())];
        let step = match self.below(10) {
            0 => TripStep::Arrive,
            1 => TripStep::Start { pin: None },
            2..5 => TripStep::Pause,
            5..8 => TripStep::Resume,
            8 => TripStep::End(Ending::default()),
            _ => TripStep::Cancel { reason: None },
        };
        let step = samples::step_trip_with(trip, driver, step, None, self.regions[place].id);
        let _refused = self.commit(place, step)?;
        Ok(())
    }

    /// Takes a step of a trip of the driver with the phone.
    fn take(&mut self, place: usize, trip: TripId, step: TripStep) {
        let step = samples::step_trip_with(trip, dee(), step, None, self.regions[place].id);
        self.commit(place, step).unwrap().unwrap();
    }

    /// Starts and ends a trip of the driver with the phone.
    fn complete(&mut self, place: usize, trip: TripId) {
        self.take(place, trip, TripStep::Start { pin: None });
        self.take(place, trip, TripStep::End(Ending::default()));
    }

    /// Assigns a trip to the driver with the phone in the first region. The second one knows both
    /// parties, but not the rider's card.
    fn assigned(&mut self, rider: RiderId, method: Method) -> TripId {
        let booking = BookingId::generate(SLOT, self.now, 1);
        let trip = TripId::generate(SLOT, self.now, 1);
        let offer = samples::offer(OfferId::generate(SLOT, self.now, 1), booking, dee());
        for place in 0..2 {
            for command in register(rider, dee()) {
                self.commit(place, command).unwrap().unwrap();
            }
        }
        for command in [
            Command::SetCard { rider, card: Some(card()) },
            create_booking(booking, rider, terms_paid_by(method, 0)),
            start_offer(&offer),
            assign(&offer, trip),
        ] {
            self.commit(0, command).unwrap().unwrap();
        }
        trip
    }

    /// Stores a trip on the phone, which takes it to the second region.
    fn carry(&mut self, trip: TripId) {
        let (key, value) = self.copy(trip);
        self.phone.set(key, value).unwrap();
        self.uses = 1;
        while self.regions[1].trip(trip).is_none() {
            self.exchange().unwrap();
        }
    }

    /// Cancels a rider's search. A booking that has a driver stays.
    fn cancel(&mut self, place: usize, rider: RiderId) -> Result<(), String> {
        let Some(booking) = self.active(place, rider) else { return Ok(()) };
        let record: Booking = self.regions[place].read(Key::Booking(booking)).unwrap();
        if record.state.is_searching() {
            self.commit(place, samples::cancel_booking(booking, Initiator::Rider, ""))?.unwrap();
        }
        Ok(())
    }

    /// Releases the drivers of trips that are over. The leader can die between the two commands.
    fn release(&mut self, place: usize) -> Result<(), String> {
        let due = self.regions[place].trips().filter(|trip| trip.release_due);
        for trip in due.cloned().collect::<Vec<Trip>>() {
            let Trip { id, state, offer, driver, .. } = trip;
            let earned = domain::rides::trip::earned_amounts(&trip);
            let ended = Some(Ended { trip: id, state, earned, is_street: false });
            let _free = self.commit(place, samples::release(driver, offer, ended))?;
            if self.one_in(4) {
                return Ok(());
            }
            let _released = self.commit(place, Command::Released { trip: id })?;
        }
        Ok(())
    }
}

/// Runs one seed. The error names the first violation.
fn run(seed: u64, seeded_bugs: SeededBugs) -> Result<Counts, String> {
    let mut model = Model::new(seed, seeded_bugs);
    for n in 0..STEPS {
        model.step().map_err(|violation| format!("seed {seed} step {n}: {violation}"))?;
    }
    Ok(model.counters)
}

#[test]
fn no_trip_of_a_phone_is_lost_or_revived() {
    let mut all = Counts::default();
    for seed in 0..SEEDS {
        let Counts { restored, refused, joined, settled } =
            run(seed, SeededBugs::default()).unwrap();
        all.restored += restored;
        all.refused += refused;
        all.joined += joined;
        all.settled += settled;
    }
    // A run in which nothing happens violates no invariant either.
    let enough = all.restored > 30 && all.refused > 10 && all.joined > 2 && all.settled > 5;
    assert!(enough, "{all:?}");
}

#[cfg(feature = "seeded-bugs")]
#[test]
fn each_seeded_bug_of_a_restoration_is_found() {
    for name in ["phone-wins", "refusal-not-stored", "restore-revives"] {
        let seeded_bugs = SeededBugs::named(name).unwrap();
        let found = (0..SEEDS).find_map(|seed| run(seed, seeded_bugs).err());
        assert!(found.is_some_and(|violation| violation.contains("B0")), "{name}");
    }
}

/// A trip that has come back can be driven, rated and archived like any other.
#[test]
fn a_restored_trip_is_a_trip_like_any_other() {
    let mut model = Model::new(0, SeededBugs::default());
    let ada = ada();
    while model.regions[0].trips().next().is_none() {
        model.cancel(0, ada).unwrap();
        model.ride(0, ada, dee()).unwrap();
    }
    let trip = model.regions[0].trips().next().unwrap().id;
    while model.phone.keys().is_empty() {
        model.exchange().unwrap();
    }
    model.uses = 1;
    while model.regions[1].trip(trip).is_none() {
        model.exchange().unwrap();
    }
    let booking = model.regions[1].trip(trip).unwrap().booking;
    let state = |model: &Model| {
        let booking: Option<Booking> = model.regions[1].read(Key::Booking(booking));
        booking.map(|booking| booking.state)
    };
    assert!(matches!(state(&model), Some(BookingState::Assigned { .. })));
    assert_eq!(model.active(1, ada), Some(booking));
    model.complete(1, trip);
    assert!(model.regions[1].trip(trip).unwrap().bill.is_some());
    assert_eq!(state(&model), Some(BookingState::Completed));
    for by_driver in [false, true] {
        let rate = Command::Rate { rider: ada, trip, by_driver, stars: 5 };
        model.commit(1, rate).unwrap().unwrap();
    }
    while model.regions[1].trips().any(|trip| trip.release_due) {
        model.release(1).unwrap();
    }
    model.now = model.now.plus_ms(PAUSES_MS[0]);
    let online = Command::SetDuty { driver: dee(), online: true };
    model.commit(1, online).unwrap().unwrap();
    assert_eq!(state(&model), None, "the booking is in the archive");
}

/// The region that ends a trip charges it, also if it had no card of the rider.
#[test]
fn a_restored_trip_is_charged_where_it_ends() {
    let mut model = Model::new(0, SeededBugs::default());
    let trip = model.assigned(ada(), Method::Card);
    model.carry(trip);
    model.complete(1, trip);
    let payment = PaymentId::of(trip);
    let stands = Command::DecideSharedBill { payment, billed_in: None, fee_intent: None };
    model.commit(1, stands).unwrap().unwrap();
    let payment: Payment = model.regions[1].read(Key::Payment(payment)).unwrap();
    assert_eq!((payment.state, payment.card), (PaymentState::Processing, Some(card())));
}

/// The region that ends a ride has not seen the way from before the loss of the other one.
#[test]
fn the_part_of_a_ride_before_its_restore_is_bridged_from_the_pickup() {
    let mut model = Model::new(0, SeededBugs::default());
    let trip = model.assigned(ada(), Method::External);
    model.take(0, trip, TripStep::Start { pin: None });
    model.carry(trip);
    let point = Point::from_degrees(samples::point().lat() + 0.01, samples::point().lng()).unwrap();
    for _ in 0..2 {
        model.now = model.now.plus_ms(60_000);
        let fix = TrailPoint { point, recorded_at: model.now, accuracy_m: 5 };
        let seen = LivePosition { fix, pinged_at: model.now };
        model.commit(1, Command::Sighted { seen: vec![(trip, seen)] }).unwrap().unwrap();
    }
    model.take(1, trip, TripStep::End(Ending { dropoff: Some(point), ..Ending::default() }));
    let bill = model.regions[1].trip(trip).unwrap().bill;
    assert!(matches!(bill, Some(Bill::Ride { distance_m: 1_112, .. })), "{bill:?}");
}

/// Balances and debts belong to the accounts of their region. In another one, the driver would be
/// paid again, and the rider could never pay.
#[test]
fn a_copy_takes_no_money_to_another_region() {
    let mut model = Model::new(0, SeededBugs::default());
    let trip = model.assigned(ada(), Method::Card);
    let Backup::UnderWay { mut driver, ride: copy } = codec::decode(&model.copy(trip).1).unwrap()
    else {
        panic!("the trip is under way");
    };
    driver.balances.insert("EUR".parse().unwrap(), 500);
    assert!(driver_copy(*driver).balances.is_empty());
    let RideCopy { mut rider, booking, trip } = *copy;
    let payment = PaymentId::of(trip.id);
    rider.unpaid.push(Unpaid { payment, standing: Standing::Debt });
    assert_eq!(ride_copy(rider, booking, trip).rider.unpaid, []);
}

#[test]
fn a_trip_that_comes_back_too_late_brings_no_card() {
    let mut model = Model::new(0, SeededBugs::default());
    let ada = ada();
    let trip = model.assigned(ada, Method::Card);
    let Backup::UnderWay { ride: copy, .. } = codec::decode(&model.copy(trip).1).unwrap() else {
        panic!("the trip is under way");
    };
    model.now = model.now.plus_ms(PAUSES_MS[1]);
    let region = model.regions[1].id;
    model.commit(1, Command::Restore { copy, region }).unwrap().unwrap();
    assert_eq!(model.regions[1].trip(trip).unwrap().state, TripState::Cancelled);
    let rider: Rider = model.regions[1].read(Key::Rider(ada)).unwrap();
    assert_eq!(rider.card, None, "they may have removed it");
}
