//! Who keeps a ride on the way to the pickup, and who loses it to a free car 20 s from the rider.

use super::*;
use proto::record::command::StepReport;
use proto::record::{Initiator, TripState};
use proto::rpc::RiderStep;

const FREE_CAR: DriverId = DriverId::from_raw(77);

impl World {
    /// Returns a world in which `dee` has accepted a ride from this far away, in seconds.
    pub(super) async fn with_promise(drive_s: u64) -> (Self, Trip) {
        let world = Self::new(Policy::default()).await;
        world.add_driver(dee(), away(drive_s)).await;
        world.book().await;
        let trip = world.accept(dee()).await.unwrap();
        (world, trip)
    }

    /// Lets `dee` be where `drive_s` says for each second from now, or silent. The free car comes
    /// on duty at the start of `seconds`. Returns when it gets an offer, if it does.
    async fn free_car_is_asked_after_s(
        &self,
        seconds: std::ops::Range<u64>,
        drive_s: impl Fn(u64) -> Option<u64>,
    ) -> Option<u64> {
        self.car_is_asked_after_s(away(20), seconds, drive_s).await
    }

    async fn car_is_asked_after_s(
        &self,
        free_car: Point,
        seconds: std::ops::Range<u64>,
        drive_s: impl Fn(u64) -> Option<u64>,
    ) -> Option<u64> {
        let (began_at, mut is_on_duty) = (self.fakes.clock.mono(), false);
        loop {
            let second = self.fakes.clock.mono().since(began_at) / 1_000;
            if second >= seconds.end {
                return None;
            }
            if let Some(drive_s) = drive_s(second) {
                self.ping(dee(), away(drive_s)).await;
            }
            if is_on_duty {
                self.ping(FREE_CAR, free_car).await;
                if self.driver(FREE_CAR).offered().is_some() {
                    return Some(second);
                }
            } else if second >= seconds.start {
                self.add_driver(FREE_CAR, free_car).await;
                is_on_duty = true;
            }
            advance(2_000).await;
        }
    }

    /// Keeps a car at the pickup for so many seconds.
    async fn wait_at_pickup(&self, driver: DriverId, seconds: u64) {
        for _ in 0..seconds / 2 {
            self.ping(driver, point()).await;
            advance(1_900).await;
        }
    }

    async fn rider_step(&self, trip: &Trip, step: TripStep) -> Result<Trip, Code> {
        let request = RiderStep {
            trip: trip.id,
            rider: ada(),
            step,
            staff: None,
            idempotency: None,
            max_fee_minor: None,
        };
        let trip = self.request(request).await;
        advance(1_000).await;
        trip
    }

    /// Lets the free car accept, wait at the pickup, and report a no-show. Returns its fee.
    async fn no_show_fee(&self) -> Option<u64> {
        let trip = self.accept(FREE_CAR).await.unwrap();
        self.ping(FREE_CAR, point()).await;
        self.step(&trip, TripStep::Arrive).await.unwrap();
        self.wait_at_pickup(FREE_CAR, 310).await;
        self.step(&trip, TripStep::NoShow).await.unwrap().bill.map(|bill| bill.total_minor())
    }

    /// Returns how many log entries have noted something about a pickup.
    fn pickup_entries(&self) -> usize {
        self.fakes.commands.lock().iter().filter(|name| **name == "NotePickup").count()
    }
}

#[tokio::test(start_paused = true)]
async fn a_driver_who_drives_away_or_whose_phone_dies_loses_the_ride_after_two_graces() {
    let ways: [fn(u64) -> Option<u64>; 2] = [|second| Some(101 + second), |_| None];
    for way in ways {
        let (world, trip) = World::with_promise(101).await;
        let asked_s = world.free_car_is_asked_after_s(0..900, way).await;
        assert!(matches!(asked_s, Some(460..=475)), "{asked_s:?}");
        assert_eq!(world.driver(dee()).status(), DriverStatus::Accepted, "until the other accepts");
        assert_eq!(world.accept(FREE_CAR).await.unwrap().booking, trip.booking);
        assert_eq!(world.driver(dee()).jobs, []);
    }
}

#[tokio::test(start_paused = true)]
async fn a_driver_who_crawls_nearer_keeps_the_ride_although_they_are_ten_minutes_late() {
    let (world, _) = World::with_promise(600).await;
    let way = |second| Some(600 - second / 2);
    assert_eq!(world.free_car_is_asked_after_s(120..1_200, way).await, None);
}

#[tokio::test(start_paused = true)]
async fn a_silent_driver_who_has_promised_ten_minutes_may_take_eighteen() {
    let (world, _) = World::with_promise(600).await;
    assert_eq!(world.free_car_is_asked_after_s(120..18 * 60, |_| None).await, None);
}

#[tokio::test(start_paused = true)]
async fn a_driver_who_waits_at_the_pickup_without_saying_so_keeps_the_ride() {
    let (world, _) = World::with_promise(101).await;
    let way = |second| Some(101_u64.saturating_sub(second));
    assert_eq!(world.free_car_is_asked_after_s(0..1_200, way).await, None);
}

#[tokio::test(start_paused = true)]
async fn no_car_is_sent_for_a_trip_that_is_an_hour_overdue() {
    let (world, _) = World::with_promise(101).await;
    advance(63 * 60_000).await;
    assert_eq!(world.stats(ActorKind::Reassign), (0, 0));
    assert_eq!(world.free_car_is_asked_after_s(0..420, |_| None).await, None);
}

#[tokio::test(start_paused = true)]
async fn a_punctual_driver_needs_no_watch() {
    let (world, _) = World::with_promise(101).await;
    for drive_s in (5..101).rev().step_by(5) {
        world.ping(dee(), away(drive_s)).await;
        advance(4_500).await;
        assert_eq!(world.stats(ActorKind::Reassign), (0, 0));
    }
}

#[tokio::test(start_paused = true)]
async fn a_next_ride_goes_to_a_free_car_for_as_long_as_the_earlier_trip_runs() {
    for comes_on_duty_s in [0, 200] {
        let world = World::with_driver().await;
        let bob = RiderId::of_name("bob");
        world.add_rider(bob).await;
        world.book_for(bob).await;
        let earlier = world.accept(dee()).await.unwrap();
        world.step(&earlier, TripStep::Start { pin: None }).await.unwrap();
        world.ping(dee(), away(480)).await;
        let booking = world.book().await;
        advance(3_000).await;
        assert_eq!(world.accept(dee()).await.unwrap().after, Some(earlier.id));

        let seconds = comes_on_duty_s..comes_on_duty_s + 40;
        assert!(world.free_car_is_asked_after_s(seconds, |_| Some(480)).await.is_some());
        assert_eq!(world.accept(FREE_CAR).await.unwrap().booking, booking);
        assert_eq!(world.driver(dee()).jobs.len(), 1, "the earlier trip goes on");
    }
}

#[tokio::test(start_paused = true)]
async fn a_car_that_has_stood_at_the_pickup_is_never_replaced_wherever_it_goes_then() {
    let afterwards: [fn(u64) -> Option<u64>; 2] = [|_| None, Some];
    for way in afterwards {
        let (world, trip) = World::with_promise(101).await;
        advance(100_000).await;
        world.wait_at_pickup(dee(), 20).await;
        assert_eq!(world.free_car_is_asked_after_s(0..1_800, way).await, None);
        assert!(world.record::<Trip>(Key::Trip(trip.id)).notes().stood_at.is_some());
    }
}

#[tokio::test(start_paused = true)]
async fn a_silent_driver_is_replaced_by_a_distant_car_within_one_more_grace_and_no_fee_follows() {
    for free_car_s in [480, 1_100] {
        let (world, trip) = World::with_promise(101).await;
        let asked_s = world.car_is_asked_after_s(away(free_car_s), 0..900, |_| None).await;
        // The driver is due after 101 s, has stalled two graces later, and a grace is 180 s.
        assert!(matches!(asked_s, Some(461..=645)), "{asked_s:?}");
        assert!(world.record::<Trip>(Key::Trip(trip.id)).notes().is_rider_warned);
        assert_eq!(world.pickup_entries(), 1, "the rider gets one message");
        assert_eq!(world.no_show_fee().await, None);
    }
}

#[tokio::test(start_paused = true)]
async fn a_rider_who_does_not_show_up_for_their_first_car_still_pays() {
    let world = World::new(Policy::default()).await;
    world.add_driver(FREE_CAR, away(20)).await;
    world.book().await;
    assert_eq!(world.no_show_fee().await, Some(400));
}

#[tokio::test(start_paused = true)]
async fn a_punctual_driver_who_navigates_with_our_page_hidden_keeps_the_ride_at_no_cost() {
    let (world, trip) = World::with_promise(300).await;
    assert_eq!(world.free_car_is_asked_after_s(150..280, |_| None).await, None);
    assert_eq!(world.rider_step(&trip, TripStep::AnotherCar).await, Err(Code::WaitLonger));
    world.wait_at_pickup(dee(), 20).await;
    world.step(&trip, TripStep::Arrive).await.unwrap();
    world.wait_at_pickup(dee(), 120).await;
    world.step(&trip, TripStep::Start { pin: None }).await.unwrap();
    assert_eq!(world.pickup_entries(), 0);
}

#[tokio::test(start_paused = true)]
async fn a_rider_cancels_for_free_only_once_a_silent_driver_is_overdue() {
    for (silent_s, fee) in [(200, Some(400)), (320, None)] {
        let (world, trip) = World::with_promise(300).await;
        advance(silent_s * 1_000).await;
        let cancelled = world.rider_step(&trip, TripStep::Cancel { reason: None }).await.unwrap();
        assert_eq!(cancelled.bill.map(|bill| bill.total_minor()), fee);
    }
}

#[tokio::test(start_paused = true)]
async fn a_driver_who_parks_at_the_pickup_and_falls_silent_loses_the_ride_when_the_rider_asks() {
    for says_arrived in [false, true] {
        let (world, trip) = World::with_promise(101).await;
        world.wait_at_pickup(dee(), 120).await;
        if says_arrived {
            world.step(&trip, TripStep::Arrive).await.unwrap();
        }
        assert_eq!(world.rider_step(&trip, TripStep::AnotherCar).await, Err(Code::WaitLonger));
        assert_eq!(world.free_car_is_asked_after_s(0..70, |_| None).await, None);

        let lost = world.rider_step(&trip, TripStep::AnotherCar).await.unwrap();
        assert_eq!((lost.state, lost.bill), (TripState::Cancelled, None));
        assert_eq!(world.driver(dee()).jobs, []);
        assert_eq!(world.no_show_fee().await, None);
    }
}

#[tokio::test(start_paused = true)]
async fn a_driver_who_starts_in_a_dead_zone_keeps_the_ride_and_the_rider_cannot_escape_its_fare() {
    let (world, trip) = World::with_promise(101).await;
    world.wait_at_pickup(dee(), 20).await;
    assert_eq!(world.free_car_is_asked_after_s(0..900, |_| None).await, None);
    world.request(late_start(&trip, 890)).await.unwrap();
    advance(120_000).await;
    for step in [TripStep::AnotherCar, TripStep::Cancel { reason: None }] {
        assert_eq!(world.rider_step(&trip, step).await, Err(Code::CannotCancelInProgress));
    }
    assert!(world.end_trip(&trip).await.unwrap().bill.is_some());
}

#[tokio::test(start_paused = true)]
async fn a_ride_that_was_driven_offline_while_its_trip_was_cancelled_goes_to_the_office() {
    let (world, trip) = World::with_promise(101).await;
    advance(200_000).await;
    world.rider_step(&trip, TripStep::AnotherCar).await.unwrap();
    advance(40 * 60_000).await;
    world.request(late_start(&trip, 2_400)).await.unwrap();
    let booking: Booking = world.record(Key::Booking(trip.booking));
    assert_eq!(booking.unbilled_ride.map(|ride| ride.trip), Some(trip.id));
    let ended = world.end_trip(&trip).await.unwrap();
    assert_eq!(ended.state, TripState::Cancelled);
    assert!(ended.late_ride.unwrap().bill.is_some());
}

#[tokio::test(start_paused = true)]
async fn the_driver_of_a_late_ride_gets_no_offer_until_it_ends_or_is_long_overdue() {
    for is_ended in [true, false] {
        let (world, trip) = World::with_promise(101).await;
        world.rider_step(&trip, TripStep::Cancel { reason: None }).await.unwrap();
        advance(60_000).await;
        world.request(late_start(&trip, 90)).await.unwrap();
        let is_offered_a_ride = async |name| {
            let rider = RiderId::of_name(name);
            world.add_rider(rider).await;
            world.ping(dee(), point()).await;
            advance(1_000).await;
            let booking = world.book_for(rider).await;
            advance(4_000).await;
            let is_offered = world.driver(dee()).offered().is_some();
            world.submit(samples::cancel_booking(booking, Initiator::Rider, "")).await;
            is_offered
        };
        assert!(!is_offered_a_ride("bob").await);
        if is_ended {
            world.end_trip(&trip).await.unwrap();
        }
        for _ in 0..if is_ended { 1 } else { 120 } {
            world.ping(dee(), point()).await;
            advance(20_000).await;
        }
        assert!(is_offered_a_ride("eve").await, "{is_ended}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_driver_who_cancels_at_the_pickup_without_arrive_may_have_the_rider() {
    let (world, trip) = World::with_promise(300).await;
    advance(200_000).await;
    world.add_driver(FREE_CAR, away(60)).await;
    world.ping(dee(), point()).await;
    let lost = world.step(&trip, TripStep::Cancel { reason: None }).await.unwrap();
    assert!(lost.notes().stood_at.is_some());
    advance(1_000).await;
    assert_eq!(world.no_show_fee().await, None);

    assert_eq!(world.end_trip(&trip).await, Err(Code::TripCancelled));
    let booking: Booking = world.record(Key::Booking(trip.booking));
    assert_eq!(booking.unbilled_ride, None, "they knew of their own cancellation");
}

#[tokio::test(start_paused = true)]
async fn a_driver_at_home_earns_nothing_from_a_guessed_pin_and_may_still_give_up() {
    for (car, earns) in [(point(), true), (away(600), false)] {
        for step in [TripStep::NoShow, TripStep::Start { pin: None }] {
            let world = World::with_driver().await;
            let mut details = samples::details();
            details.pickup.is_approximate = true;
            let draft = Ok(samples::draft(details, samples::terms_paid_by(Method::Card, 0)));
            let request = CreateBooking { rider: ada(), draft, idempotency: None, replaces: None };
            world.request(request).await.unwrap();
            advance(1_000).await;
            let trip = world.accept(dee()).await.unwrap();
            world.step(&trip, TripStep::Arrive).await.unwrap();
            for _ in 0..200 {
                world.ping(dee(), car).await;
                advance(1_900).await;
            }
            let trip = world.step(&trip, step).await.unwrap();
            assert_eq!(trip.bill.is_some() || trip.waited_ms > 0, earns);
        }
    }
}

/// Returns a Start that the driver has pressed so many seconds ago.
fn late_start(trip: &Trip, age_s: u32) -> DriverStep {
    DriverStep {
        trip: trip.id,
        driver: trip.driver,
        step: TripStep::Start { pin: None },
        staff: None,
        idempotency: None,
        report: Some(StepReport { age_ms: age_s * 1_000, point: Some(point()) }),
    }
}
