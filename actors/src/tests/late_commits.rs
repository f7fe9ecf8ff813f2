//! A command is committed long after its proposer has given up on it. The work must go on at once,
//! and only once, whether or not an actor is running.

use super::fakes::LATE_COMMIT;
use super::*;
use proto::PaymentId;
use proto::record::payments::PaymentState;
use proto::record::{Initiator, Offer, Payment};
use proto::rpc::{Decline, OfferTo, SearchAgain};

impl World {
    /// Runs a request that proposes the named command, until just after that command's late commit.
    async fn commit_late<T>(
        &self,
        command: &'static str,
        run: impl Future<Output = Result<T, Code>>,
    ) {
        *self.fakes.next_late_commit.lock() = Some(command);
        let committed = tokio::time::sleep(LATE_COMMIT + Duration::from_millis(50));
        assert_eq!(run.await.err(), Some(Code::Retry));
        committed.await;
    }

    fn holds(&self) -> u64 {
        self.runtime.counters().holds.get()
    }
}

#[tokio::test(start_paused = true)]
async fn a_late_manual_offer_is_sent_once() {
    let world = World::new(Policy { booking_ttl_ms: 600_000, ..Policy::default() }).await;
    world.add_driver(dee(), away(3_600)).await; // too far for the search
    let booking = world.book().await;
    let idempotency = Some(proto::record::command::Idempotency { key: 1, body: 1, version: None });
    let offer = || world.request(OfferTo { booking, driver: dee(), idempotency });
    world.commit_late("OfferStart", offer()).await;
    assert_eq!((world.driver(dee()).status(), world.holds()), (DriverStatus::Offered, 1));
    offer().await.unwrap();
    advance(6_000).await;
    assert_eq!(world.holds(), 1, "neither the repeated request nor the resync sends it again");
    assert_eq!(world.accept(dee()).await.unwrap().booking, booking);
}

#[tokio::test(start_paused = true)]
async fn the_wait_counts_from_a_late_arrival() {
    let (world, trip) = World::with_promise(0).await;
    world.commit_late("StepTrip", world.step(&trip, TripStep::Arrive)).await;
    assert_eq!(world.stats(ActorKind::Trip), (1, 0));
    world.ping_for(425, point(), 5).await;
    let trip = world.step(&trip, TripStep::Start { pin: None }).await.unwrap();
    let charged_minutes = trip.waited_ms / 60_000;
    assert_eq!((charged_minutes, trip.transitions.len()), (2, 3), "five minutes are free");
}

#[tokio::test(start_paused = true)]
async fn a_late_start_is_tracked_and_a_late_end_is_charged_once() {
    let (world, trip) = World::with_promise(0).await;
    world.commit_late("StepTrip", world.step(&trip, TripStep::Start { pin: None })).await;
    assert!(world.runtime.gauges().trip_open_ms > 0);
    advance(6_000).await;
    assert_eq!(world.fakes.progress_reports.load(Ordering::Relaxed), 1);
    world.commit_late("StepTrip", world.end_trip(&trip)).await;
    assert_eq!(world.driver(dee()).status(), DriverStatus::Free);
    let payment: Payment = world.record(Key::Payment(PaymentId::of(trip.id)));
    assert_eq!(
        (payment.state, world.fakes.charges.load(Ordering::Relaxed)),
        (PaymentState::Paid, 1)
    );
    assert_eq!(world.record::<proto::record::Rider>(Key::Rider(ada())).earnings, []);
}

#[tokio::test(start_paused = true)]
async fn a_cancellation_that_bypasses_a_running_actor_releases_the_driver() {
    let (world, trip) = World::with_promise(0).await;
    world.step(&trip, TripStep::Arrive).await.unwrap();
    assert_eq!(world.stats(ActorKind::Trip), (1, 0));
    world.submit(samples::cancel_booking(trip.booking, Initiator::Rider, "")).await;
    advance(10).await;
    assert_eq!(world.driver(dee()).status(), DriverStatus::Free);
}

#[tokio::test(start_paused = true)]
async fn after_a_late_decline_the_next_driver_is_asked_at_once() {
    let world = World::new(Policy { offer_ttl_ms: 40_000, ..Policy::default() }).await;
    let next = DriverId::from_raw(77);
    world.add_driver(dee(), point()).await;
    world.book().await;
    let decline = Decline { driver: dee(), offer: world.offer_to(dee()), idempotency: None };
    let come_on_duty = async {
        advance(20_000).await;
        world.add_driver(next, point()).await;
    };
    tokio::join!(world.commit_late("Decline", world.request(decline)), come_on_duty);
    advance(1_000).await;
    assert_eq!(world.driver(next).status(), DriverStatus::Offered);
}

#[tokio::test(start_paused = true)]
async fn a_late_replacement_gets_the_driver_who_has_the_old_offer() {
    let world = World::new(Policy { offer_ttl_ms: 40_000, ..Policy::default() }).await;
    world.add_driver(dee(), point()).await;
    let booking = world.book().await;
    let again = world.request(SearchAgain { booking, idempotency: None });
    world.commit_late("SearchAgain", again).await;
    world.ping(dee(), point()).await;
    advance(1_000).await;
    let replacement = world.record::<Booking>(Key::Booking(booking)).replaced_by;
    assert_eq!(Some(world.accept(dee()).await.unwrap().booking), replacement);
}

#[tokio::test(start_paused = true)]
async fn an_offer_to_a_better_driver_is_sent_although_its_actor_does_not_know_it() {
    let (world, trip) = World::with_promise(360).await;
    let better = DriverId::from_raw(77);
    world.add_driver(better, point()).await;
    let (first, _) = world.record::<Booking>(Key::Booking(trip.booking)).offers.remove(0);
    let id = OfferId::from_raw(first.id.to_raw() + 1);
    let created_at = world.fakes.clock.wall();
    let offer = Offer { id, driver: better, attempt: first.attempt + 1, created_at, ..first };
    world.submit(Command::Reassign { offer, max: 1, rest_ms: 0 }).await;
    advance(10).await;
    assert_eq!(world.offer_to(better), id);
    assert_eq!(world.accept(better).await.unwrap().booking, trip.booking);
    assert_eq!([dee(), better].map(|it| world.driver(it).jobs.len()), [0, 1]);
}

#[tokio::test(start_paused = true)]
async fn the_resync_repairs_a_lost_wake_and_counts_that() {
    let world = World::with_driver().await;
    let trip = world.start_trip().await;
    world.fakes.loses_wakes.store(true, Ordering::Relaxed);
    world.submit(samples::step_trip(trip.id, dee(), TripStep::End(Default::default()))).await;
    advance(10).await;
    assert_eq!(world.driver(dee()).status(), DriverStatus::Accepted);
    advance(5_000).await;
    assert_eq!(world.driver(dee()).status(), DriverStatus::Free);
    assert!(world.runtime.counters().resync_repairs.get() > 0);
}
