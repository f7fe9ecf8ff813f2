//! Who keeps a ride on the way to the pickup, and who loses it to a free car 20 s from the rider.

use super::*;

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
                self.ping(FREE_CAR, away(20)).await;
                if self.driver(FREE_CAR).offered().is_some() {
                    return Some(second);
                }
            } else if second >= seconds.start {
                self.add_driver(FREE_CAR, away(20)).await;
                is_on_duty = true;
            }
            advance(2_000).await;
        }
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
