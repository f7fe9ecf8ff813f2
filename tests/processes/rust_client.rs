//! The Rust client with real nodes. It reads the JSON that they write. If a node dies, the user of
//! the client only waits for about a second.

#[path = "../../api/examples/ride.rs"]
#[expect(dead_code, reason = "the test does not call its `main`")]
mod example;

use crate::support::nodes::Cluster;
use api::client::{AttemptResult, CallAttempt, CallObserver, Client, Config, NearbyQuery, Party};
use api::{
    BookingStatus, Device, DriverStatus, Fix, KeyKind, NewBooking, NewDevice, NewDriver,
    NewVehicle, PushService, RecordedPosition, TripStatus,
};
use forwarding::clock::SystemClock;
use proto::record::VehicleType;
use proto::units::Clock;
use proto::{Point, WallMs};
use std::sync::Arc;
use testkit::{SQUARE, eventually, north_of};

/// Creates a client that has the address of one node only.
fn client_of(cluster: &Cluster, node: u64, clock: &SystemClock) -> Client {
    let seeds = vec![cluster.http(node).to_string()];
    Client::new(Config::new(seeds, u128::from(clock.wall().0)), Arc::new(clock.clone())).unwrap()
}

/// Records how often the last request was forwarded.
#[derive(Default)]
struct Hops(Option<u8>);

impl CallObserver for Hops {
    fn on_result(&mut self, tried: &CallAttempt<'_>) {
        if let AttemptResult::Response { hops, .. } = tried.result {
            self.0 = hops;
        }
    }
}

fn square() -> Point {
    Point::from_degrees(SQUARE.0, SQUARE.1).unwrap()
}

fn dee() -> NewDriver {
    let capabilities = vec!["child_seat".to_owned()];
    NewDriver::new("dee", NewVehicle { capabilities, ..NewVehicle::new(VehicleType::SEDAN) })
}

#[tokio::test]
async fn the_example_takes_a_ride() {
    let cluster = Cluster::start(1, &[]).await;
    example::take_ride(cluster.http(1).to_string()).await.unwrap();
}

#[tokio::test]
async fn a_ride_goes_straight_to_those_who_decide_it_and_around_one_who_dies() {
    // The client's retries are made for the default timers.
    let mut cluster = Cluster::start_alone(3, &[]).await;
    let clock = SystemClock::new();
    let client = client_of(&cluster, 1, &clock);
    let ada = client.register_rider("ada").await.unwrap().rider_id;
    let kind = PushService::Fcm;
    let phone = NewDevice { kind, token: "token-1".to_owned(), app: None };
    let contacts = client.set_device(Party::Rider(ada), "phone", &phone).await.unwrap();
    assert_eq!(contacts.devices, [Device { device: "phone".to_owned(), kind }]);
    let dee = client.register_driver(&dee()).await.unwrap().driver_id;
    let online = client.go_online(dee).await.unwrap();
    assert_eq!((online.status, online.can_accept_bookings), (DriverStatus::Online, true));
    eventually("the driver's position is found", async || {
        client.ping(dee, Fix::at(square(), clock.wall())).await.unwrap();
        let nearby = client.nearby(&NearbyQuery::point(square())).await.unwrap();
        nearby.drivers.iter().any(|seen| seen.driver_id == dee).then_some(())
    })
    .await;

    let booking = client.book(ada, &NewBooking::sedan(square(), square())).await.unwrap();
    assert_eq!((booking.rider_id, booking.status), (ada, BookingStatus::Pending));
    let booking = booking.booking_id;
    let offer = eventually("the driver has the offer", async || {
        client.offers(dee).await.unwrap().offers.pop()
    })
    .await;
    assert_eq!((offer.driver_id, offer.booking_id), (dee, booking));
    let trip = client.accept(dee, offer.offer_id).await.unwrap();
    assert_eq!((trip.rider_id, trip.status), (ada, TripStatus::DriverAssigned));

    // The client learns which nodes lead. Then no request is forwarded, until a leader changes.
    eventually("ten requests in a row go straight", async || {
        for _ in 0..10 {
            let mut hops = Hops::default();
            client.booking(booking).send_observed(&mut hops).await.unwrap();
            (hops.0 == Some(0)).then_some(())?;
        }
        Some(())
    })
    .await;
    let leader = cluster.owner(&booking.to_string()).await;
    cluster.kill(leader);
    client.arrive(dee, trip.trip_id).await.unwrap();
    assert_eq!(client.trip_of(ada, trip.trip_id).await.unwrap().otp, None, "no code is needed");
    let started = client.start(dee, trip.trip_id, None).await.unwrap();
    let started_ms = started.transitions.last().unwrap().at_ms;
    let on_the_way: Vec<RecordedPosition> = (0..4_u32)
        .map(|n| {
            let (lat, lng) = north_of(SQUARE, 50.0 * f64::from(n));
            let at = WallMs(started_ms + 5_000 * u64::from(n));
            let position = RecordedPosition::at(Point::from_degrees(lat, lng).unwrap(), at);
            RecordedPosition { accuracy_m: Some(5.0), ..position }
        })
        .collect();
    let told = client.trail(dee, trip.trip_id, on_the_way).await.unwrap();
    assert_eq!((told.processed, told.trip_status), (4, TripStatus::InProgress));
    let trip = client.end(dee, trip.trip_id, Some(3.25)).await.unwrap();
    assert_eq!((trip.status, trip.odometer_km), (TripStatus::Completed, Some(3.25)));
    assert_eq!(trip.distance_m, 150);
    let receipt = client.receipt(Party::Rider(ada), trip.trip_id).await.unwrap();
    assert_eq!((receipt.fare, receipt.driver_minor), (trip.fare, None));
    let steps: Vec<TripStatus> = trip.transitions.iter().map(|step| step.to).collect();
    assert_eq!(steps.len(), 4, "a step was made twice: {steps:?}");
    assert_eq!(client.booking(booking).await.unwrap().status, BookingStatus::Completed);
    assert_eq!(client.rider(ada).await.unwrap().active_booking_id, None);
    eventually("the driver is free", async || {
        client.driver(dee).await.unwrap().can_accept_bookings.then_some(())
    })
    .await;

    let page = client.bookings(ada, None).await.unwrap();
    assert_eq!(page.bookings.iter().map(|b| b.booking_id).collect::<Vec<_>>(), [booking]);
    let page = client.past_trips(dee, page.next_cursor.as_deref()).await.unwrap();
    assert_eq!(page.bookings.iter().map(|b| b.trip_id).collect::<Vec<_>>(), [trip.trip_id]);
    // Two of three nodes run, and a node that the machine pauses is missing for a moment.
    let seen = eventually("a majority is there", async || {
        let seen = client.cluster().await.unwrap();
        seen.ready.then_some(seen)
    })
    .await;
    assert_eq!(seen.partitions, Some(crate::support::nodes::PARTITIONS));
    let lookup = client.lookup(&ada.to_string()).await.unwrap();
    assert!(
        lookup.kind == KeyKind::Rider && lookup.owner.is_some_and(|node| node.0 != leader),
        "{lookup:?}"
    );
}

#[tokio::test]
async fn a_read_that_may_be_old_is_served_by_any_node_and_marked_as_old() {
    let cluster = Cluster::start(3, &[]).await;
    let client = client_of(&cluster, 1, &SystemClock::new());
    let ada = client.register_rider("ada").await.unwrap().rider_id;
    let dee = client.register_driver(&dee()).await.unwrap().driver_id;
    let booking =
        client.book(ada, &NewBooking::sedan(square(), square())).await.unwrap().booking_id;
    let paths = [
        format!("/v1/riders/{ada}"),
        format!("/v1/drivers/{dee}"),
        format!("/v1/bookings/{booking}"),
    ];
    for path in &paths {
        for node in 1..=3 {
            // A follower may be a heartbeat behind. If it lacks a record, it queries the owner.
            let old = eventually("the replica has the current record", async || {
                let new = cluster.get(node, path).await.expect(200);
                assert_eq!(new.header("x-hansom-stale"), "");
                let old = cluster.get(node, &format!("{path}?stale_ok=true")).await.expect(200);
                // It is being dispatched.
                let same = old.json == new.json || path.contains("bookings");
                (same && old.header("x-hansom-stale") == "true").then_some(old)
            })
            .await;
            assert_eq!(old.header("x-hansom-served-by"), format!("n{node}"));
            assert_eq!(old.hops(), 0);
        }
    }
    // If no replica has a record, its owner is queried, and that response is final.
    let nobody = proto::RiderId::of_name("nobody");
    cluster
        .get(1, &format!("/v1/riders/{nobody}?stale_ok=true"))
        .await
        .problem(404, "RIDER_NOT_FOUND");
    assert_eq!(client.rider(ada).stale_ok().await.unwrap().rider_id, ada);
}
