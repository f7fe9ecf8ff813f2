//! Random test of the saga between two partitions over the worst network. Every message may arrive
//! late, repeatedly, out of order or never. Every step may be taken by an actor that has only the
//! records. These invariants are checked after each step, from the records alone:
//!
//! * S1: a private ride is alone in its car. A next ride waits until the trip before it is over.
//! * S2: a booking has at most one driver, and its decision never changes, except to a better
//!   driver before the pickup.
//! * S3: the driver of a trip that is not over is taken by the offer of that trip.
//! * S4: an offer that was withdrawn is never shown to its driver again, however late its hold
//!   arrives.
//! * S5: riders who share a car fit into it.
//!
//! Several offers of one booking are out at once, to different drivers.
#![expect(clippy::unwrap_used, reason = "a record that cannot be read must fail the test")]

use domain::machine::{Machine, system};
use domain::rides::booking::reassign::former;
use domain::seeded_bugs::SeededBugs;
use proto::machine::{Level, StateMachine};
use proto::record::command::{Command, Entity, OfferEndCause, Outcome, TripStep};
use proto::record::rides::attempt::ATTEMPTS_MAX;
use proto::record::rides::booking::OfferState;
use proto::record::rides::itinerary::{Insertion, JobSpec, Placement, SharingMode};
use proto::record::rides::trip::{Ended, Ending};
use proto::record::{
    Attempt, AttemptStatus, Booking, BookingState, Driver, Initiator, Key, Offer, Trip, TripState,
};
use proto::{
    BookingId, Code, DriverId, NodeId, OfferId, RegionId, RiderId, Slot, TripId, WallMs, codec,
};
use rand::rngs::ChaCha8Rng;
use rand::{RngExt, SeedableRng};
use samples::{assign, register_driver, register_rider, release, step_trip_with};
use std::collections::{BTreeMap, BTreeSet};

const BOOKINGS: u64 = 3;
const DRIVERS: u64 = 3;

/// The partition that a command is for.
#[derive(Debug, Clone, Copy, PartialEq)]
enum To {
    Rider,
    Driver,
}

struct World {
    riders: Machine,
    drivers: Machine,
    /// All commands ever sent. None is removed.
    sent: Vec<(To, Command)>,
    /// The offer that each booking decided for.
    decided: BTreeMap<BookingId, OfferId>,
    rng: ChaCha8Rng,
    now: u64,
    /// The most offers of one booking that were out at once.
    at_once: usize,
    /// How often bookings changed to a better driver.
    changes: usize,
    /// Whether some riders share.
    shares: bool,
    /// Trips that had company.
    shared: BTreeSet<TripId>,
}

fn rider(n: u64) -> RiderId {
    RiderId::of_name(&format!("rider {n}"))
}
fn driver(n: u64) -> DriverId {
    DriverId::of_name(&format!("driver {n}"))
}
fn booking(n: u64) -> BookingId {
    BookingId::generate(Slot(1), WallMs(1), n)
}

impl World {
    fn new(seed: u64, seeded_bugs: SeededBugs) -> Self {
        let mut world = Self {
            riders: Machine::with_seeded_bugs(seeded_bugs),
            drivers: Machine::with_seeded_bugs(seeded_bugs),
            sent: Vec::new(),
            decided: BTreeMap::new(),
            rng: ChaCha8Rng::seed_from_u64(seed),
            now: 0,
            at_once: 0,
            changes: 0,
            shared: BTreeSet::new(),
            shares: seed % 2 == 1,
        };
        for n in 0..BOOKINGS {
            let name = format!("rider {n}");
            world.deliver(To::Rider, register_rider(samples::rider(rider(n), &name)));
            world.deliver(To::Rider, create(n, world.shares));
        }
        for n in 0..DRIVERS {
            let register = register_driver(samples::driver(driver(n), &format!("driver {n}")));
            world.deliver(To::Driver, register);
            world.deliver(To::Driver, Command::SetDuty { driver: driver(n), online: true });
        }
        world
    }

    fn deliver(&mut self, to: To, command: Command) {
        self.now += 1;
        let machine = if to == To::Rider { &mut self.riders } else { &mut self.drivers };
        let applied = machine.apply(WallMs(self.now), Level::KNOWN, &system(command.clone()));
        machine.check_invariants();
        let outcome: Outcome = codec::decode(&applied.outcome).unwrap();
        if let (Command::Release { offer, .. }, Ok(Entity::Driver(record))) = (&command, &outcome) {
            let known = domain::rides::driver::outcome(record, *offer).is_some();
            let done = matches!(command, Command::Release { ended: Some(_), .. });
            assert!(known || done, "S4: {offer} was withdrawn without a mark");
        }
        // These are the only messages that an outcome causes, and not a record.
        if let Command::Assign { offer, driver, .. } = command {
            match outcome {
                Ok(Entity::Trip(trip)) => {
                    self.sent.push((To::Driver, Command::Confirm { driver, offer, trip: trip.id }));
                }
                Err(Code::OfferTaken | Code::OfferExpired) => {
                    self.sent.push((To::Driver, release(driver, offer, None)));
                }
                _ => {}
            }
        }
    }

    /// Everything that some actor could do now, if it has only the records.
    #[expect(clippy::too_many_lines, reason = "a table of all steps")]
    fn possible(&mut self) -> Vec<(To, Command)> {
        let mut all = Vec::new();
        for booking in self.bookings() {
            let id = booking.id;
            if booking.state.is_searching() {
                // Riders who share must meet in one car.
                let n = self.rng.random_range(0..if self.shares { 2 } else { DRIVERS });
                let attempt = booking.attempt.max(1) + u16::from(self.rng.random_bool(0.2));
                let offer = offer(&booking, driver(n), attempt);
                all.push((To::Rider, Command::OfferStart { attempts: attempts(&offer), offer }));
                // Bookings rarely end here, or none would ever get a trip.
                if self.rng.random_bool(0.03) {
                    all.push((
                        To::Rider,
                        Command::ExpireBooking { booking: id, attempts: Vec::new() },
                    ));
                    all.push((To::Rider, samples::cancel_booking(id, Initiator::Rider, "")));
                }
            }
            if matches!(booking.state, BookingState::Assigned { .. }) {
                // All drivers: most were offered this booking before, or have a ride.
                for n in 0..DRIVERS {
                    let offer = offer(&booking, driver(n), booking.attempt + 1);
                    all.push((To::Rider, Command::Reassign { offer, max: 2, rest_ms: 2 }));
                }
            }
            for (offer, state) in booking.offers {
                match state {
                    OfferState::Pending => {
                        let id = offer.id;
                        let fate = OfferEndCause::Expired;
                        let end = Command::OfferEnd { booking: offer.booking, offer: id, fate };
                        if self.rng.random_bool(0.1) {
                            all.push((To::Rider, end));
                        }
                        let version = self.driver_record(offer.driver).version;
                        let insertion = Insertion {
                            after_pickup: self.rng.random_range(0..4),
                            after_dropoff: 0,
                        };
                        let among = Placement::Among { insertion, version };
                        // A shared ride seldom waits for the end of another.
                        let joins =
                            offer.spec.sharing == SharingMode::Riders && self.rng.random_bool(0.9);
                        for placement in if joins {
                            [among; 3]
                        } else {
                            [Placement::Only, Placement::Next, among]
                        } {
                            all.push((
                                To::Driver,
                                Command::Hold { offer: Offer { placement, ..offer.clone() } },
                            ));
                        }
                    }
                    OfferState::Cancelled => {
                        let Offer { id, driver, .. } = offer;
                        all.push((To::Driver, release(driver, id, None)));
                    }
                    OfferState::Accepted
                    | OfferState::Declined
                    | OfferState::Expired
                    | OfferState::Reassigned { .. } => {}
                }
            }
        }
        for record in self.driver_records() {
            let driver = record.id;
            for job in record.jobs {
                let offer = job.offer.id;
                if job.is_offered() {
                    all.push((To::Driver, Command::Accept { driver, offer, key: None }));
                    if self.rng.random_bool(0.1) {
                        all.push((To::Driver, Command::ExpireHold { driver, offer }));
                        all.push((To::Driver, Command::Decline { driver, offer }));
                    }
                } else {
                    let mut assign =
                        assign(&job.offer, TripId::generate(Slot(1), WallMs(1), self.rng.random()));
                    if let Command::Assign { after, .. } = &mut assign {
                        *after = job.after;
                    }
                    all.extend([
                        (To::Rider, assign),
                        (To::Driver, Command::ExpireHold { driver, offer }),
                    ]);
                }
            }
        }
        let trips = self.trips();
        for trip in &trips {
            let step = match self.rng.random_range(0..3) {
                0 => TripStep::Start { pin: None },
                1 => TripStep::End(Ending::default()),
                _ => TripStep::Cancel { reason: None },
            };
            // If a driver cancels, the booking continues as a new one.
            let rebook = Some(booking(1_000 + self.rng.random_range(0..1_000_000)));
            let mut step = step_trip_with(trip.id, trip.driver, step, rebook, RegionId::FIRST);
            if let Command::StepTrip { car, .. } = &mut step {
                car.is_clear = !trips
                    .iter()
                    .any(|earlier| trip.after == Some(earlier.id) && !earlier.state.is_over());
            }
            all.push((To::Rider, step));
            if trip.release_due {
                let ended = Some(Ended::without_bill(trip.id, trip.state));
                all.push((To::Driver, release(trip.driver, trip.offer, ended)));
            }
        }
        for n in 0..BOOKINGS {
            all.push((To::Rider, create(n + BOOKINGS * self.rng.random_range(0..40), self.shares)));
        }
        all
    }

    fn step(&mut self) {
        let (to, command) = if !self.sent.is_empty() && self.rng.random_bool(0.4) {
            let place = self.rng.random_range(0..self.sent.len());
            self.sent[place].clone()
        } else {
            let all = self.possible();
            let chosen = all[self.rng.random_range(0..all.len())].clone();
            self.sent.push(chosen.clone());
            chosen
        };
        self.deliver(to, command);
    }

    fn check(&mut self) -> Result<(), String> {
        let trips = self.trips();
        let open: Vec<&Trip> = trips.iter().filter(|trip| !trip.state.is_over()).collect();
        let waits = |trip: &Trip| {
            trip.state == TripState::Assigned
                && open.iter().any(|earlier| trip.after == Some(earlier.id))
        };
        for trip in &open {
            let record = self.driver_record(trip.driver);
            if record.job(trip.offer).is_none_or(|job| job.is_offered()) {
                return Err(format!(
                    "S3: {} drives {} but has {:?}",
                    trip.driver, trip.id, record.jobs
                ));
            }
            let in_car: Vec<_> =
                open.iter().filter(|it| it.driver == trip.driver && !waits(it)).collect();
            if in_car.len() > 1 && !waits(trip) {
                self.shared.insert(trip.id);
                if trip.spec.sharing == SharingMode::Private {
                    return Err(format!("S1: {} has company in {in_car:?}", trip.id));
                }
            }
            if in_car.iter().map(|it| it.spec.load).sum::<u8>() > record.vehicle.seats {
                return Err(format!("S5: {} is overfilled by {in_car:?}", trip.driver));
            }
        }
        for record in self.driver_records() {
            for offer in record.jobs.iter().map(|job| &job.offer) {
                if domain::rides::driver::outcome(&record, offer.id).is_some() {
                    return Err(format!("S4: {} holds {}, which has ended", record.id, offer.id));
                }
            }
        }
        for booking in self.bookings() {
            if let BookingState::Assigned { offer, .. } = booking.state {
                let before = self.decided.insert(booking.id, offer).unwrap_or(offer);
                let left = former(&booking).any(|(left, _)| left == before);
                if before != offer && !left {
                    return Err(format!("S2: {} changed from {before} to {offer}", booking.id));
                }
                self.changes += usize::from(before != offer);
            }
            let open = |it: &&Attempt| it.ended_at.is_none();
            let rows = booking.attempts.iter().filter(open).count();
            if booking.attempts.len() > ATTEMPTS_MAX || (rows > 0 && !booking.state.is_searching())
            {
                return Err(format!("{} is over, but has open attempts", booking.id));
            }
            self.at_once = self.at_once.max(domain::rides::booking::pending(&booking).count());
            let of_it = |trip: &&Trip| trip.booking == booking.id;
            let left: Vec<TripId> = former(&booking).map(|(_, trip)| trip).collect();
            for trip in trips.iter().filter(of_it) {
                let over = trip.state == TripState::Cancelled;
                if booking.trip != Some(trip.id) && !(over && left.contains(&trip.id)) {
                    return Err(format!("S2: {} has {} as well", booking.id, trip.id));
                }
            }
            if left.len() > 2 {
                return Err(format!("{} changed {} times", booking.id, left.len()));
            }
        }
        Ok(())
    }

    fn all<T: serde::de::DeserializeOwned>(machine: &Machine, kind: u8) -> Vec<T> {
        let pages = machine.scan(None, usize::MAX);
        let own = pages.into_iter().filter(|(key, _)| key[0] == kind);
        own.map(|(_, value)| codec::decode(&value).unwrap()).collect()
    }
    fn bookings(&self) -> Vec<Booking> {
        Self::all(&self.riders, 3)
    }
    fn trips(&self) -> Vec<Trip> {
        Self::all(&self.riders, 4)
    }
    fn driver_record(&self, id: DriverId) -> Driver {
        codec::decode(&self.drivers.read(&Key::Driver(id).to_bytes()).unwrap()).unwrap()
    }

    fn driver_records(&self) -> Vec<Driver> {
        Self::all(&self.drivers, 2)
    }
}

/// The first rider books private rides. The others may share, and sometimes do not fit into a car
/// together.
fn create(n: u64, shares: bool) -> Command {
    let mut terms = samples::terms();
    if shares && !n.is_multiple_of(BOOKINGS) {
        (terms.requirements.sharing, terms.requirements.seats) =
            (SharingMode::Riders, 2 + u8::from(n.is_multiple_of(7)));
    }
    samples::create_booking(booking(n), rider(n % BOOKINGS), terms)
}

/// The offer of this booking to this driver in this attempt. It always has the same id.
fn offer(booking: &Booking, driver: DriverId, attempt: u16) -> Offer {
    let spec = JobSpec {
        sharing: booking.requirements.sharing,
        load: booking.requirements.seats,
        ..JobSpec::default()
    };
    let booking = booking.id;
    let name = format!("{booking} {driver} {attempt}");
    let number = proto::slot::frozen_hash(name.as_bytes());
    let id = OfferId::generate(Slot(1), WallMs(1), number);
    Offer { attempt, spec, created_at: WallMs(0), ..samples::offer(id, booking, driver) }
}

/// The attempt of an offer, as one of three leaders records it.
fn attempts(offer: &Offer) -> Vec<Attempt> {
    let leader = offer.id.to_raw().count_ones() % 3;
    vec![Attempt {
        number: offer.attempt,
        radius_m: 1_000,
        candidates_found: 1,
        started_at: WallMs(1),
        ended_at: None,
        node: NodeId(leader.into()),
        term: leader.into(),
        status: AttemptStatus::Searching,
    }]
}

/// Counts of one run.
#[derive(Default)]
struct Counts {
    trips: usize,
    /// The most offers of one booking that were out at once.
    at_once: usize,
    /// How often bookings changed their drivers.
    changes: usize,
    /// How many trips were the next rides of their drivers.
    nexts: usize,
    /// How many had company.
    shared: usize,
}

/// Runs one seed. The error names the first violation.
fn run(seed: u64, steps: u32, seeded_bugs: SeededBugs) -> Result<Counts, String> {
    let mut world = World::new(seed, seeded_bugs);
    for n in 0..steps {
        world.step();
        world.check().map_err(|violation| format!("seed {seed} step {n}: {violation}"))?;
    }
    let trips = world.trips();
    let nexts = trips.iter().filter(|trip| trip.after.is_some()).count();
    let World { at_once, changes, .. } = world;
    Ok(Counts { trips: trips.len(), at_once, changes, nexts, shared: world.shared.len() })
}

#[test]
fn no_order_of_messages_double_books_or_overfills_a_car() {
    let mut all = Counts::default();
    for seed in 0..350 {
        let Counts { trips, at_once, changes, nexts, shared } =
            run(seed, 600, SeededBugs::default()).unwrap();
        all.at_once = all.at_once.max(at_once);
        all.trips += trips;
        all.changes += changes;
        all.nexts += nexts;
        all.shared += shared;
    }
    println!("{} changes, {} next rides, {} shared", all.changes, all.nexts, all.shared);
    assert_eq!(all.at_once, 3, "offers of one booking out at once");
    // A run in which nothing happens would pass too, so check that enough has happened.
    assert!(all.trips > 100, "only {} trips in all", all.trips);
    assert!(all.changes > 20, "only {} changes in all", all.changes);
    assert!(all.shared > 20, "only {} shared rides in all", all.shared);
    assert!(all.nexts > 20, "only {} next rides in all", all.nexts);
}

#[cfg(feature = "seeded-bugs")]
#[test]
fn seeded_bugs_of_the_driver_and_the_trip_are_found() {
    for (bug, invariants) in [
        ("ttl-frees-taken", ["S1", "S3"]),
        ("hold-ignores-room", ["S1", "S5"]),
        ("next-starts-early", ["S1", "S5"]),
    ] {
        let found = (0..100).find_map(|seed| run(seed, 600, SeededBugs::named(bug).unwrap()).err());
        let found = found.unwrap_or_default();
        assert!(invariants.iter().any(|invariant| found.contains(invariant)), "{bug}: {found}");
    }
}
