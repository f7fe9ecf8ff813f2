//! A rider follows a ride by server-sent events, even after the death of the node that sent them.

use crate::support::follower::Follower;
use crate::support::nodes::Cluster;
use api::client::{Client, Config, RideEventData};
use api::{BookingStatus, TripStatus};
use forwarding::clock::SystemClock;
use proto::units::Clock;
use std::sync::Arc;
use testkit::{SQUARE, WAIT_TIMEOUT, north_of};
use tokio::time::timeout;

#[tokio::test]
async fn a_rider_follows_a_ride_past_the_death_of_the_node_that_sent_the_events() {
    let mut cluster = Cluster::start(3, &[]).await;
    // The node that dies holds the stream and leads the booking's partition.
    let victim = 3;
    let next = 1;
    let rider = cluster.rider_at(victim, "ada").await;
    let booking = cluster.book(&rider, SQUARE).await;
    let mut stream = Follower::open(&cluster, victim, &booking, None).await;
    let snapshot = stream.until("booking SNAPSHOT").await;
    assert_eq!(snapshot.data["booking"]["status"], "PENDING");
    let near = north_of(SQUARE, 300.0);
    let driver = cluster.free_driver_at(2, "dee", near).await;
    let trip = cluster.accept(&driver).await;
    let assigned = stream.until("trip DRIVER_ASSIGNED").await;
    assert_eq!(assigned.data["trip"]["trip_id"], trip);
    assert_eq!(assigned.data["booking"]["status"], "ASSIGNED");
    let coming = stream.until_near(&cluster, &driver, near).await;
    // 300 m at 6 m/s with 30 % of detour.
    assert_eq!((&coming.data["driver_id"], &coming.data["eta_sec"]), (&driver.into(), &65.into()));
    let driver = coming.data["driver_id"].as_str().unwrap();
    cluster.step(driver, &trip, &["arrive"]).await;
    stream.until("trip DRIVER_ARRIVED").await;

    cluster.kill(victim);
    // The events that were already sent still come, and then no more.
    while timeout(WAIT_TIMEOUT, stream.next()).await.expect("the stream breaks").is_some() {}
    let last = stream.last_id();
    cluster.step(driver, &trip, &["start", "pause"]).await;
    let mut resumed = Follower::open(&cluster, next, &booking, Some(&last)).await;
    resumed.until("trip PAUSED").await;
    cluster.step(driver, &trip, &["resume"]).await;
    resumed.until("trip IN_PROGRESS").await;
    let riding = north_of(SQUARE, 1_000.0);
    let riding = resumed.until_near(&cluster, driver, riding).await;
    let eta_sec = riding.data["eta_sec"].as_u64().unwrap();
    assert!((210..=225).contains(&eta_sec), "1 km to the destination: {}", riding.data);
    cluster.step(driver, &trip, &["end"]).await;
    let end = resumed.end().await;
    assert_eq!(end.data["booking"]["status"], "COMPLETED");

    let told = [stream.summaries(), resumed.summaries()].concat();
    // The search may have grown before the driver came.
    let what = told.iter().map(|(_, what)| &**what);
    let what: Vec<&str> = what.filter(|what| *what != "booking SEARCH_WIDENED").collect();
    let ride = [
        "booking SNAPSHOT",
        "booking OFFER_MADE",
        "booking ASSIGNED",
        "trip DRIVER_ASSIGNED",
        "trip DRIVER_ARRIVED",
        "trip IN_PROGRESS",
        "trip PAUSED",
        "trip IN_PROGRESS",
        "trip COMPLETED",
        "booking COMPLETED",
        "end END",
    ];
    assert_eq!(what, ride, "nothing missing, nothing twice");

    // A client that resumes from any event receives the rest of the ride, with the same ids, from
    // any node.
    let rest = &told[..told.len() - 1];
    for node in cluster.running() {
        for from in [0, 1, 5, rest.len() - 1] {
            let mut again = Follower::open(&cluster, node, &booking, Some(&told[from].0)).await;
            again.end().await;
            let again = again.summaries();
            assert_eq!(again[..again.len() - 1], rest[from + 1..], "from {:?}", told[from]);
        }
    }
}

#[tokio::test]
async fn a_stream_without_a_cursor_begins_with_the_current_state() {
    let cluster = Cluster::start(3, &[]).await;
    let rider = cluster.rider_at(1, "ada").await;
    let booking = cluster.book(&rider, SQUARE).await;
    let what = format!("GET /v1/bookings/{booking}/stream");
    for bad in ["x", "1.x", "-1"] {
        let request = cluster.request(2, &what).header("last-event-id", bad);
        request.send().await.problem(400, "BAD_REQUEST");
        cluster
            .request(2, &format!("{what}?cursor={bad}"))
            .send()
            .await
            .problem(400, "BAD_REQUEST");
    }
    // An id beyond the log, or of another region, is from another log. The stream then starts with
    // a snapshot.
    for beyond in [None, Some("1-18446744073709551615.7"), Some("2-0.0")] {
        let mut stream = Follower::open(&cluster, 2, &booking, beyond).await;
        let told = stream.until("booking SNAPSHOT").await;
        assert_eq!(told.data["booking"]["booking_id"], booking);
    }
    // When the rider cancels, the stream ends for all its clients.
    let mut stream = Follower::open(&cluster, 3, &booking, None).await;
    stream.until("booking SNAPSHOT").await;
    let cancel = format!("POST /v1/bookings/{booking}/cancel");
    cluster.request(1, &cancel).rider(&rider).send().await.expect(200);
    let told = stream.until("booking CANCELLED").await;
    assert_eq!(told.data["by"], "RIDER");
    stream.end().await;
    let mut late = Follower::open(&cluster, 1, &booking, None).await;
    late.end().await;
    let what: Vec<String> = late.summaries().into_iter().map(|(_, what)| what).collect();
    assert_eq!(what, ["booking SNAPSHOT", "end END"]);
}

#[tokio::test]
async fn a_program_follows_a_ride_to_its_end_though_the_node_it_knew_dies() {
    let mut cluster = Cluster::start(3, &[]).await;
    let clock = Arc::new(SystemClock::new());
    let seeds = vec![cluster.http(1).to_string()];
    let client = Client::new(Config::new(seeds, u128::from(clock.wall().0)), clock).unwrap();
    let rider = cluster.rider_at(2, "ada").await;
    let booking = cluster.book(&rider, SQUARE).await;
    let mut follow = client.follow(booking.parse().unwrap(), None);
    let snapshot = follow.next().await.unwrap().expect("it begins");
    assert!(matches!(snapshot.data, RideEventData::Booking(_)), "{snapshot:?}");
    let driver = cluster.free_driver_at(3, "dee", north_of(SQUARE, 300.0)).await;
    let trip = cluster.accept(&driver).await;
    cluster.kill(1);
    cluster.step(&driver, &trip, &["arrive", "start", "end"]).await;
    let mut told = Vec::new();
    while let Some(news) = follow.next().await.unwrap() {
        match news.data {
            RideEventData::Trip(explanation) => told.extend(explanation.to),
            RideEventData::End(explanation) => {
                let booking = explanation.booking.expect("the end has the booking");
                assert_eq!(booking.status, BookingStatus::Completed);
            }
            RideEventData::Booking(_) | RideEventData::Position(_) => {}
            RideEventData::Replaced(_) | RideEventData::Unknown => panic!("{news:?}"),
        }
    }
    let steps = [
        TripStatus::DriverAssigned,
        TripStatus::DriverArrived,
        TripStatus::InProgress,
        TripStatus::Completed,
    ];
    assert_eq!(told, steps);
}
