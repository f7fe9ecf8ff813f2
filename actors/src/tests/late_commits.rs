//! A command is committed after its proposer has given up on it, so no actor is told. The work must
//! go on, even if an actor is running and does not know of the command.

use super::*;
use proto::record::{Initiator, Offer};

#[tokio::test(start_paused = true)]
async fn the_next_scan_releases_the_driver_after_a_late_cancellation() {
    let (world, trip) = World::with_promise(0).await;
    world.submit(samples::cancel_booking(trip.booking, Initiator::Rider, "")).await;
    assert_eq!(world.step(&trip, TripStep::Arrive).await, Err(Code::TripCancelled));
    assert_eq!(world.stats(ActorKind::Trip), (1, 0), "the refused step has started an actor");
    advance(5_000).await;
    assert_eq!(world.driver(dee()).status(), DriverStatus::Free);
}

#[tokio::test(start_paused = true)]
async fn the_next_scan_tracks_a_trip_after_a_late_start() {
    let (world, trip) = World::with_promise(0).await;
    world.step(&trip, TripStep::Arrive).await.unwrap();
    world.submit(samples::step_trip(trip.id, dee(), TripStep::Start { pin: None })).await;
    let is_tracked = || world.runtime.gauges().trip_open_ms > 0;
    assert_eq!((is_tracked(), world.stats(ActorKind::Trip)), (false, (1, 0)));
    advance(5_000).await;
    assert!(is_tracked());
}

#[tokio::test(start_paused = true)]
async fn the_next_search_for_a_better_driver_sends_a_late_offer() {
    let (world, trip) = World::with_promise(360).await;
    advance(28_000).await; // The first search comes after 30 s.
    let better = DriverId::from_raw(77);
    world.add_driver(better, point()).await;
    let (first, _) = world.record::<Booking>(Key::Booking(trip.booking)).offers.remove(0);
    let id = OfferId::from_raw(first.id.to_raw() + 1);
    let created_at = world.fakes.clock.wall();
    let offer = Offer { id, driver: better, attempt: first.attempt + 1, created_at, ..first };
    world.submit(Command::Reassign { offer, max: 1, rest_ms: 0 }).await;
    advance(7_000).await;
    assert_eq!(world.offer_to(better), id);
    assert_eq!(world.accept(better).await.unwrap().booking, trip.booking);
}
