//! Small fleets with the default policy: no car is held back for riders who do not exist, and
//! nobody waits for a car that will not come.

use super::*;
use domain::matching::dispatch::Outlook;
use domain::rides::booking::pending;
use proto::MonoMs;
use proto::record::people::vehicle::Capabilities;
use proto::record::rides::booking::{BookingDetails, Requirements, Terms};
use proto::record::{BookingState, Place, Vehicle, VehicleType};
use proto::rpc::Decline;
use rand::rngs::ChaCha8Rng;
use rand::{RngExt, SeedableRng};
use samples::tiers::count_for_tier;
use std::collections::{BTreeMap, BTreeSet};

type Class = (VehicleType, Capabilities);
const SEDAN: Class = (VehicleType::SEDAN, Capabilities(0));
const WHEELCHAIR_VAN: Class = (VehicleType::SUV, Capabilities(1 << 1));

/// All places lie on one road, and are named by their driving time from its start, in seconds.
struct Village {
    world: World,
    /// Where each car is. `None` while its phone is silent.
    cars: BTreeMap<DriverId, Option<u64>>,
    riders: u64,
}

impl Village {
    async fn new() -> Self {
        let world = World::new(Policy::default()).await;
        Self { world, cars: BTreeMap::new(), riders: 0 }
    }

    async fn add_car(&mut self, (kind, capabilities): Class, at: u64) -> DriverId {
        let driver = DriverId::from_raw(self.cars.len() as u64 + 1);
        let vehicle = Vehicle { kind, capabilities, ..samples::vehicle() };
        let record = Driver { vehicle, ..samples::driver(driver, "dee") };
        self.world.submit(samples::register_driver(record)).await;
        self.world.submit(Command::SetDuty { driver, online: true }).await;
        self.move_car(driver, at).await;
        driver
    }

    async fn move_car(&mut self, driver: DriverId, to: u64) {
        self.cars.insert(driver, Some(to));
        self.world.ping(driver, away(to)).await;
    }

    /// Adds a car that has just picked up a rider. Without a destination, it gets no next ride.
    async fn add_busy_car(&mut self, class: Class, at: u64, destination: Option<u64>) -> Trip {
        let driver = self.add_car(class, at).await;
        self.book_to(class, at, destination).await;
        advance(1_000).await;
        let trip = self.world.accept(driver).await.unwrap();
        self.world.step(&trip, TripStep::Start { pin: None }).await.unwrap()
    }

    async fn book(&mut self, class: Class, at: u64) -> BookingId {
        self.book_to(class, at, None).await
    }

    async fn book_to(&mut self, class: Class, at: u64, destination: Option<u64>) -> BookingId {
        self.riders += 1;
        let rider = RiderId::of_name(&self.riders.to_string());
        self.world.add_rider(rider).await;
        let place = |at| Place { point: away(at), ..samples::place("") };
        let (pickup, destination) = (place(at), destination.map(place));
        let details = BookingDetails { pickup, destination, ..samples::details() };
        let draft = Ok(samples::draft(
            details,
            Terms { requirements: requirements(class), ..samples::terms() },
        ));
        let request = CreateBooking { rider, draft, idempotency: None, replaces: None };
        self.world.request(request).await.unwrap().id
    }

    fn booking(&self, id: BookingId) -> Booking {
        self.world.record(Key::Booking(id))
    }

    fn now(&self) -> MonoMs {
        self.world.fakes.clock.mono()
    }

    /// Lets time pass, while the phones send a position every four seconds.
    async fn pass(&self, seconds: u64) {
        let until = self.now().plus_ms(seconds * 1_000);
        while self.now() < until {
            for (driver, at) in &self.cars {
                if let Some(at) = at {
                    self.world.ping(*driver, away(*at)).await;
                }
            }
            advance(until.since(self.now()).min(4_000)).await;
        }
    }

    /// Returns the booking that is offered to a driver two seconds from now.
    async fn offer_soon(&self, driver: DriverId) -> Option<BookingId> {
        advance(2_000).await;
        self.world.driver(driver).offered().map(|offer| offer.booking)
    }

    async fn outlook(&self) -> Outlook {
        self.world
            .runtime
            .matcher()
            .outlook(&Policy::default(), requirements(SEDAN), away(0), None)
            .await
    }
}

fn requirements((kind, capabilities): Class) -> Requirements {
    Requirements { capabilities, ..Requirements::seat(kind) }
}

#[tokio::test(start_paused = true)]
async fn five_riders_who_have_waited_long_do_not_keep_the_only_car_from_each_other() {
    let mut village = Village::new().await;
    let trip = village.add_busy_car(SEDAN, 300, None).await;
    for _ in 0..5 {
        village.book(SEDAN, 0).await;
    }
    village.pass(11 * 60).await;
    village.world.end_trip(&trip).await.unwrap();
    assert!(village.offer_soon(trip.driver).await.is_some());
}

#[tokio::test(start_paused = true)]
async fn a_far_car_goes_at_once_to_villagers_who_wait_together_also_after_a_missed_offer() {
    for riders in [4, 5] {
        let mut village = Village::new().await;
        let trip = village.add_busy_car(SEDAN, 16 * 60, None).await;
        for _ in 0..riders {
            village.book(SEDAN, 0).await;
        }
        village.pass(30).await;
        village.world.end_trip(&trip).await.unwrap();
        let missed = village.offer_soon(trip.driver).await.expect("an offer");
        village.pass(15).await;
        assert!(village.offer_soon(trip.driver).await.is_some_and(|next| next != missed));
    }
}

/// Returns a village in which four riders wait for its only wheelchair van.
async fn with_queue_for_van() -> Village {
    let mut village = Village::new().await;
    village.add_busy_car(WHEELCHAIR_VAN, 0, None).await;
    for _ in 0..4 {
        village.book(WHEELCHAIR_VAN, 0).await;
    }
    village
}

#[tokio::test(start_paused = true)]
async fn riders_who_wait_for_a_van_hold_back_no_sedan() {
    let mut village = with_queue_for_van().await;
    let trip = village.add_busy_car(SEDAN, 12 * 60, None).await;
    village.world.end_trip(&trip).await.unwrap();
    let booking = village.book(SEDAN, 0).await;
    assert_eq!(village.offer_soon(trip.driver).await, Some(booking));
}

#[tokio::test(start_paused = true)]
async fn riders_who_wait_for_a_van_prevent_no_next_ride_of_a_sedan() {
    let mut village = with_queue_for_van().await;
    let near = village.add_busy_car(SEDAN, 60, Some(0)).await.driver;
    village.add_car(SEDAN, 18 * 60).await;
    let booking = village.book(SEDAN, 0).await;
    assert_eq!(village.offer_soon(near).await, Some(booking));
}

#[tokio::test(start_paused = true)]
async fn riders_wait_for_a_busy_car_whose_phone_is_silent_but_not_for_ever() {
    let mut village = Village::new().await;
    let driver = village.add_busy_car(SEDAN, 0, Some(400)).await.driver;
    village.cars.insert(driver, None);
    village.pass(20).await;
    let booking = village.book(SEDAN, 0).await;
    village.pass(380).await;
    assert!(village.booking(booking).state.is_searching());
    assert_eq!(village.outlook().await, Outlook::AllBusy);
    village.pass(11 * 60).await;
    assert_eq!(village.outlook().await, Outlook::NoCar);
}

#[tokio::test(start_paused = true)]
async fn a_silent_car_counts_no_longer_once_its_trip_has_ended() {
    let mut village = Village::new().await;
    let trip = village.add_busy_car(SEDAN, 0, Some(400)).await;
    advance(120_000).await;
    village.world.end_trip(&trip).await.unwrap();
    assert_eq!(village.outlook().await, Outlook::NoCar);
}

#[tokio::test(start_paused = true)]
async fn nobody_waits_for_a_car_that_leaves_for_an_hour_but_for_one_without_a_destination() {
    for (destination, outlook) in [(Some(3_600), Outlook::NoCar), (None, Outlook::AllBusy)] {
        let mut village = Village::new().await;
        village.add_busy_car(SEDAN, 0, destination).await;
        assert_eq!(village.outlook().await, outlook);
        let booking = village.book(SEDAN, 0).await;
        village.pass(65).await;
        assert_eq!(village.booking(booking).state.is_searching(), destination.is_none());
    }
}

#[tokio::test(start_paused = true)]
async fn a_driver_who_comes_online_and_then_sends_a_position_gets_an_offer_at_once() {
    // The booking's own searches are 20 s apart by then, so one of these falls between two of them.
    for waited_s in [200, 207, 214] {
        let mut village = Village::new().await;
        village.add_busy_car(SEDAN, 0, None).await;
        let driver = village.add_car(SEDAN, 60).await;
        village.world.submit(Command::SetDuty { driver, online: false }).await;
        let booking = village.book(SEDAN, 0).await;
        village.pass(waited_s).await;
        village.cars.insert(driver, None);
        village.pass(20).await;
        village.world.submit(Command::SetDuty { driver, online: true }).await;
        advance(500).await;
        village.move_car(driver, 60).await;
        assert_eq!(village.offer_soon(driver).await, Some(booking));
    }
}

/// A village in which everything happens by chance.
struct RandomVillage {
    village: Village,
    rng: ChaCha8Rng,
    usual_ride_ms: u64,
    /// The trips under way, each with its end.
    trips: Vec<(Trip, MonoMs)>,
    /// The bookings that search, each with its place.
    waiting: BTreeMap<BookingId, u64>,
    /// The drivers who have had an offer of a booking.
    asked: BTreeSet<(BookingId, DriverId)>,
    /// Since when a booking has had no offer although this driver could have come.
    unmatched_since: BTreeMap<(BookingId, DriverId), MonoMs>,
    /// The bookings for which that has lasted for two minutes.
    neglected: BTreeSet<BookingId>,
}

impl RandomVillage {
    async fn run(seed: u64) {
        let mut rng = ChaCha8Rng::seed_from_u64(seed);
        let mut this = Self {
            village: Village::new().await,
            usual_ride_ms: rng.random_range(400_000..800_000),
            rng,
            trips: Vec::new(),
            waiting: BTreeMap::new(),
            asked: BTreeSet::new(),
            unmatched_since: BTreeMap::new(),
            neglected: BTreeSet::new(),
        };
        for _ in 0..this.rng.random_range(1..=5) {
            let (class, at) = this.draw_class_and_place();
            let trip = this.village.add_busy_car(class, at, None).await;
            this.drive(trip);
        }
        let mut riders_left = this.rng.random_range(1..=12);
        while riders_left > 0 || !this.waiting.is_empty() {
            if riders_left > 0 && this.rng.random_bool(0.4) {
                riders_left -= 1;
                let (class, at) = this.draw_class_and_place();
                this.waiting.insert(this.village.book(class, at).await, at);
            }
            this.village.pass(4).await;
            this.check(seed);
            this.let_drivers_act().await;
        }
        this.village.world.runtime.stop();
    }

    fn draw_class_and_place(&mut self) -> (Class, u64) {
        let class = if self.rng.random_bool(0.8) { SEDAN } else { WHEELCHAIR_VAN };
        // Riders live at one end of the road, and rides end some minutes from there.
        (class, self.rng.random_range(0..30))
    }

    fn drive(&mut self, trip: Trip) {
        let ends_at =
            self.village.now().plus_ms(self.usual_ride_ms + self.rng.random_range(0..60_000));
        self.trips.push((trip, ends_at));
    }

    async fn let_drivers_act(&mut self) {
        let now = self.village.now();
        for (trip, _) in Vec::from_iter(self.trips.extract_if(.., |(_, ends_at)| *ends_at <= now)) {
            self.village.move_car(trip.driver, self.rng.random_range(200..340)).await;
            self.village.world.end_trip(&trip).await.unwrap();
        }
        for driver in Vec::from_iter(self.village.cars.keys().copied()) {
            let world = &self.village.world;
            let Some(offer) = world.driver(driver).offered().cloned() else { continue };
            if !self.asked.insert((offer.booking, driver)) {
                continue; // They have decided to miss it.
            }
            match self.rng.random_range(0..10) {
                0 => {}
                1 | 2 => {
                    let decline = Decline { driver, offer: offer.id, idempotency: None };
                    world.request(decline).await.unwrap();
                }
                3 => {
                    let trip = world.accept(driver).await.unwrap();
                    let cancelled = world.step(&trip, TripStep::Cancel { reason: None }).await;
                    let replacement = cancelled.unwrap().replaced_by;
                    let at = self.waiting[&offer.booking];
                    self.waiting.extend(replacement.map(|id| (id, at)));
                }
                _ => {
                    let trip = world.accept(driver).await.unwrap();
                    let trip = world.step(&trip, TripStep::Start { pin: None }).await.unwrap();
                    self.drive(trip);
                }
            }
        }
    }

    fn check(&mut self, seed: u64) {
        let Self { village, waiting, asked, unmatched_since, neglected, .. } = self;
        waiting.retain(|id, pickup| {
            let booking = village.booking(*id);
            let has_expired = booking.state == BookingState::Expired;
            assert!(!(has_expired && neglected.contains(id)), "seed {seed}: {booking:?}");
            for (car, at) in &village.cars {
                let driver = village.world.driver(*car);
                let could_come = driver.status() == DriverStatus::Free
                    && driver.vehicle.kind == booking.requirements.kind
                    && at.is_some_and(|at| at.abs_diff(*pickup) < 300)
                    && !asked.contains(&(*id, *car))
                    && !booking.passed_over.contains(car);
                if !could_come || pending(&booking).next().is_some() {
                    unmatched_since.remove(&(*id, *car));
                    continue;
                }
                let since = unmatched_since.entry((*id, *car)).or_insert_with(|| village.now());
                if village.now().since(*since) >= 120_000 {
                    neglected.insert(*id);
                }
            }
            booking.state.is_searching()
        });
    }
}

#[tokio::test(start_paused = true)]
async fn no_booking_expires_after_two_minutes_beside_a_car_that_could_have_come() {
    for seed in 0..count_for_tier(5, 20) {
        RandomVillage::run(seed).await;
    }
}
