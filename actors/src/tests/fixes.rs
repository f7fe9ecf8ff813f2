//! Old and coarse fixes, in dispatch and while a driver waits.

use super::*;

const COARSE_M: u16 = 3_000;

impl World {
    /// Lets `dee` send a new fix every five seconds.
    pub(super) async fn ping_for(&self, seconds: u64, point: Point, accuracy_m: u16) {
        for _ in 0..seconds / 5 {
            advance(4_900).await;
            self.ping_fix(dee(), point, accuracy_m, 0).await;
        }
    }

    /// Returns a trip whose driver says that they wait at the pickup.
    async fn arrive(&self) -> Trip {
        self.book().await;
        let trip = self.accept(dee()).await.unwrap();
        self.step(&trip, TripStep::Arrive).await.unwrap()
    }
}

#[tokio::test(start_paused = true)]
async fn a_coarse_fix_at_the_pickup_takes_no_offer_from_a_nearer_car() {
    // The good fix still counts after 5 s, and no longer after 70 s.
    for seconds in [5, 70] {
        let world = World::new(Policy::default()).await;
        world.add_driver(dee(), offset(20, 0)).await;
        world.ping_for(seconds, point(), COARSE_M).await;
        let near = DriverId::from_raw(77);
        world.add_driver(near, offset(4, 0)).await;
        world.book().await;
        assert!(world.driver(near).offered().is_some(), "after {seconds} s");
    }
}

#[tokio::test(start_paused = true)]
async fn a_car_stays_available_at_its_good_fix_for_a_minute_of_coarse_pings_in_another_cell() {
    let world = World::with_driver().await;
    world.ping_for(55, offset(100, 0), COARSE_M).await;
    assert_eq!(world.free_cars().await, [dee()]);
    world.ping_for(5, offset(100, 0), COARSE_M).await;
    assert_eq!(world.free_cars().await, []);
}

#[tokio::test(start_paused = true)]
async fn a_parked_car_that_repeats_an_old_fix_gets_offers() {
    let world = World::with_driver().await;
    for age_ms in (5_000..=300_000).step_by(5_000) {
        advance(4_900).await;
        world.ping_fix(dee(), point(), 5, age_ms).await;
    }
    world.book().await;
    assert!(world.driver(dee()).offered().is_some());
}

#[tokio::test(start_paused = true)]
async fn coarse_fixes_neither_erase_nor_earn_a_waiting_charge() {
    let away = offset(20, 0);
    for (good, coarse, minutes) in [(point(), away, 2), (away, point(), 0)] {
        let world = World::with_driver().await;
        let trip = world.arrive().await;
        world.ping_for(300, good, 5).await;
        world.ping_for(125, coarse, COARSE_M).await;
        let trip = world.step(&trip, TripStep::Start { pin: None }).await.unwrap();
        assert_eq!(trip.waited_ms / 60_000, minutes);
    }
}
