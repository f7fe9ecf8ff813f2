//! Each kind of actor panics mid-work. The work completes, the failure is counted, and the gauge is
//! right.

use super::*;
use crate::FailPoint::{AfterCommit, BeforeMessage};
use domain::policy::zone::QueueZone;
use proto::PaymentId;
use proto::record::payments::PaymentState;
use proto::record::rides::trail::{TrailPiece, TrailPoint};
use proto::record::{Payment, Queue};
use proto::rpc::{AddTrail, Search};

#[tokio::test(start_paused = true)]
async fn a_supply_actor_restarts_empty_and_keeps_the_pings_of_its_backoff() {
    let world = World::with_driver().await;
    let mut gateway = crate::PingsByCell::default();
    let mut ping = || {
        let (cells, at) = (world.runtime.cells(), world.fakes.clock.wall());
        let pings = [Ping {
            driver: dee(),
            point: point(),
            heading_deg: 0,
            speed_cms: 0,
            accuracy_m: 5,
            at,
            fix_age_ms: 0,
            from_tracker: false,
        }];
        let mut results = [proto::record::positions::cell::PingResult::Refused];
        gateway.sort(cells, &pings);
        gateway.touched().for_each(|group| group.apply(cells, &pings, &mut results));
    };
    ping(); // The gateway now caches the cell.
    world.panic_once(ActorKind::Supply, BeforeMessage);
    while world.next_panic.lock().is_some() {
        advance(1).await;
    }
    advance(1).await;
    assert_eq!((world.free_cars().await, world.stats(ActorKind::Supply)), (vec![], (0, 1)));
    ping();
    advance(100).await;
    assert_eq!((world.free_cars().await, world.stats(ActorKind::Supply)), (vec![dee()], (1, 1)));
}

#[tokio::test(start_paused = true)]
async fn a_cell_that_was_lost_in_a_panic_is_cold_and_another_replica_fills_in() {
    let world = World::with_members(Policy::default(), &[NODE, proto::NodeId(2)]).await;
    advance(6_000).await; // The replicas of a new node are cold too.
    world.add_driver(dee(), point()).await;
    let view = world.runtime.cells().topology.placement().view;
    let search = |copies| {
        world.request(Search {
            node: NODE,
            center: point(),
            radius_m: 500,
            requirements: None,
            seek: StatusFilter::Free,
            max: 8,
            fresh_ms: 60_000,
            ending_m: 0,
            post: None,
            ring_keys: vec![view.ring_key(domain::geo::cell_of(point()))],
            copies,
            scope: Scope::All,
        })
    };
    let before = search(true).await.unwrap();
    assert_eq!(before.candidates.len(), 1);
    *world.fakes.found_by_peer.lock() = Some(before.clone());
    world.panic_once(ActorKind::Supply, BeforeMessage);
    advance(1_500).await;
    assert_eq!(search(true).await, Err(Code::NotOwner), "as a copy, it refuses");
    assert_eq!(search(false).await, Ok(before), "as the owner, it asks the copy");
    advance(5_000).await;
    assert!(search(true).await.is_ok() && search(false).await.is_ok());
}

#[tokio::test(start_paused = true)]
async fn a_restarted_dispatch_actor_sends_the_offer() {
    for point in [BeforeMessage, AfterCommit] {
        let world = World::with_driver().await;
        world.panic_once(ActorKind::Dispatch, point);
        let booking = world.book().await;
        assert_eq!(world.stats(ActorKind::Dispatch), (1, 1));
        world.accept(dee()).await.unwrap();
        assert_eq!(world.record::<Booking>(Key::Booking(booking)).offers.len(), 1);
        assert_eq!(world.stats(ActorKind::Dispatch), (0, 1));
    }
}

#[tokio::test(start_paused = true)]
async fn a_restarted_trip_actor_releases_the_driver() {
    let world = World::with_driver().await;
    let trip = world.start_trip().await;
    world.panic_once(ActorKind::Trip, AfterCommit);
    assert_eq!(world.end_trip(&trip).await, Err(Code::Retry));
    assert_eq!(world.driver(dee()).status(), DriverStatus::Free);
    assert_eq!(world.stats(ActorKind::Trip), (0, 1));
}

#[tokio::test(start_paused = true)]
async fn a_restarted_driver_actor_completes_the_accept() {
    let world = World::with_driver().await;
    let booking = world.book().await;
    world.panic_once(ActorKind::Driver, AfterCommit);
    assert_eq!(world.accept(dee()).await, Err(Code::Retry));
    let trip = world.record::<Booking>(Key::Booking(booking)).trip.unwrap();
    assert_eq!(world.driver(dee()).trips().collect::<Vec<_>>(), [trip]);
    assert_eq!(world.stats(ActorKind::Driver), (1, 1));
}

#[tokio::test(start_paused = true)]
async fn a_restarted_driver_actor_publishes_the_last_change() {
    let world = World::with_driver().await;
    let trip = world.start_trip().await;
    world.panic_once(ActorKind::Driver, AfterCommit);
    world.end_trip(&trip).await.unwrap();
    assert_eq!((world.free_cars().await, world.stats(ActorKind::Driver)), (vec![dee()], (1, 1)));
}

#[tokio::test(start_paused = true)]
async fn a_reassign_actor_that_panics_before_its_first_search_still_finds_the_better_driver() {
    let world = World::new(Policy::default()).await;
    world.add_driver(dee(), offset(15, 0)).await;
    let booking = world.book().await;
    world.panic_once(ActorKind::Reassign, BeforeMessage);
    world.accept(dee()).await.unwrap();
    advance(28_000).await;
    let better = DriverId::from_raw(77);
    world.add_driver(better, point()).await;
    advance(7_000).await;
    assert_eq!(world.stats(ActorKind::Reassign), (1, 1));
    assert_eq!(world.accept(better).await.unwrap().booking, booking);
}

#[tokio::test(start_paused = true)]
async fn a_restarted_reassign_actor_sends_the_offer_to_the_better_driver() {
    let world = World::new(Policy::default()).await;
    world.add_driver(dee(), offset(15, 0)).await;
    let booking = world.book().await;
    world.accept(dee()).await.unwrap();
    advance(28_000).await; // The first search comes after 30 s.
    world.panic_once(ActorKind::Reassign, AfterCommit);
    let better = DriverId::from_raw(77);
    world.add_driver(better, point()).await;
    advance(7_000).await;
    assert_eq!(world.stats(ActorKind::Reassign), (1, 1));
    assert_eq!(world.accept(better).await.unwrap().booking, booking);
    assert_eq!(world.driver(dee()).status(), DriverStatus::Free);
}

#[tokio::test(start_paused = true)]
async fn a_restarted_trail_actor_accepts_the_repeated_upload() {
    let world = World::with_driver().await;
    let trip = world.start_trip().await.id;
    let points =
        [TrailPoint { point: point(), recorded_at: world.fakes.clock.wall(), accuracy_m: 5 }];
    let upload = AddTrail { trip, driver: dee(), piece: TrailPiece::pack(&points) };
    world.panic_once(ActorKind::Trail, AfterCommit);
    assert_eq!(world.request(upload.clone()).await, Err(Code::Retry));
    advance(100).await;
    world.request(upload).await.unwrap();
    assert_eq!(world.stats(ActorKind::Trail), (1, 1));
}

#[tokio::test(start_paused = true)]
async fn a_restarted_payment_actor_charges_the_card_once() {
    let world = World::with_driver().await;
    let trip = world.start_trip().await;
    world.panic_once(ActorKind::Payment, AfterCommit);
    world.end_trip(&trip).await.unwrap();
    let payment: Payment = world.record(Key::Payment(PaymentId::of(trip.id)));
    assert_eq!(payment.state, PaymentState::Paid);
    assert_eq!(world.fakes.charges.load(Ordering::Relaxed), 1);
    assert_eq!(world.stats(ActorKind::Payment), (0, 1));
    assert_eq!(world.runtime.gauges().payment_open_ms, 0);
}

#[tokio::test(start_paused = true)]
async fn a_payment_actor_that_panics_while_it_stops_leaves_no_open_payment_in_the_gauge() {
    use crate::payments::Message;
    let world = World::with_driver().await;
    let trip = world.start_trip().await;
    let (id, actors) = (PaymentId::of(trip.id), &world.runtime.handlers.payments.actors);
    // The first actor only commits the intent, and is not restarted.
    world.panic_once(ActorKind::Payment, AfterCommit);
    let cancel_restart = async {
        advance(20).await;
        assert!(world.runtime.gauges().payment_open_ms > 0, "it counts during the backoff");
        actors.stop_where(|_| true);
    };
    futures_util::future::join(world.end_trip(&trip), cancel_restart).await.0.unwrap();
    // An abandoned request stops the second one. It commits the result while it drains its mailbox.
    world.panic_once(ActorKind::Payment, AfterCommit);
    let reply = tokio::sync::oneshot::channel().0;
    actors.send(id, Message::LookUp { audit: false, reply });
    actors.send(id, Message::Resume);
    advance(100).await;
    assert_eq!(world.record::<Payment>(Key::Payment(id)).state, PaymentState::Paid);
    assert_eq!(world.stats(ActorKind::Payment), (0, 2));
    assert_eq!(world.runtime.gauges().payment_open_ms, 0);
}

#[tokio::test(start_paused = true)]
async fn a_restarted_queue_actor_keeps_the_order() {
    let ring = vec![offset(-3, -3), offset(-3, 3), offset(3, 3), offset(3, -3)];
    let zone = QueueZone {
        name: "airport".into(),
        ring,
        grace_ms: 60_000,
        refusals: 3,
        queue: true,
        tenant: None,
    };
    let id = zone.id();
    let world = World::new(Policy { queue_zones: vec![zone].into(), ..Policy::default() }).await;
    world.panic_once(ActorKind::Queue, AfterCommit);
    let second = DriverId::from_raw(77);
    for (driver, at) in [(dee(), offset(2, 0)), (second, point())] {
        world.add_driver(driver, at).await;
        advance(2_000).await;
    }
    let queue: Queue = world.record(Key::Queue(id));
    assert_eq!(queue.places.iter().map(|it| it.driver).collect::<Vec<_>>(), [dee(), second]);
    assert_eq!((world.stats(ActorKind::Queue), world.runtime.gauges().queued_drivers), ((1, 1), 2));
    world.book().await;
    world.accept(dee()).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn panics_outside_actors_are_counted() {
    let world = World::new(Policy::default()).await;
    world.runtime.handlers.env.spawn("test", async { panic!("on request") });
    // The fake sockets panic.
    let session = proto::rpc::Session { epoch: 0, node: NODE, connection: 0 };
    assert_eq!(world.request(proto::rpc::HasSocket { session }).await, Err(Code::Retry));
    advance(1).await;
    assert_eq!(world.runtime.counters().task_panics.get(), 2);
}
