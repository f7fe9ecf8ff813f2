//! A node is away for a while, gone for good, or paused. The tests measure how long its partitions
//! are not served, and check that nothing acknowledged is missing. The bounds here are loose, so
//! that a loaded machine does not fail the tests. The figures in the documents are from a quiet
//! machine: `HANSOM_KILLS=10 cargo test --release --features slow-tests --test processes --
//! --nocapture taken_over`

use crate::support::load::Load;
use crate::support::nodes::{Cluster, MANY_PARTITIONS, now};
use futures_util::future::join_all;
use samples::tiers::is_full;
use serde_json::json;
use std::time::{Duration, Instant};
use testkit::{Request, SQUARE, booking_body, eventually, north_of, now_ms};
use tokio::time::{sleep, timeout};

/// Number of kills in a run that is no measurement.
const KILLS: usize = 1;
/// Number of partitions of the killed node that are watched, each by a read and by a write.
const WATCHED_PARTITIONS: usize = 8;
/// Interval between two requests to a partition.
const POLL_INTERVAL: Duration = Duration::from_millis(10);
/// Longest time until a partition is served again.
const TAKEOVER_DEADLINE: Duration = Duration::from_secs(10);
/// How long a paused leader stands still. Another node needs far less to take its place.
const PAUSE_DURATION: Duration = Duration::from_secs(10);
/// Longest time until a command that cannot be committed is refused. A node waits 1 s for another.
/// Without that limit, it would be the 10 s of a request.
const REFUSAL_DEADLINE: Duration = Duration::from_secs(5);
/// For nodes that replace dead nodes after one second. Bookings wait until all replicas have moved,
/// which can take minutes.
const FAST_REPLACE_FLAGS: &[&str] =
    &["--replace-after-ms", "1000", "--set=policy.booking_ttl_ms=600000"];

/// Returns how long after `since` a request first gets this status.
async fn first_served(since: Instant, status: u16, request: impl Fn() -> Request) -> Duration {
    let trying = async {
        while request().try_send().await.is_none_or(|response| response.status != status) {
            sleep(POLL_INTERVAL).await;
        }
    };
    timeout(TAKEOVER_DEADLINE, trying)
        .await
        .unwrap_or_else(|_| panic!("not served within {TAKEOVER_DEADLINE:?}"));
    now() - since
}

fn show(what: &str, mut took: Vec<Duration>) {
    took.sort();
    let median = took[took.len() / 2];
    let most = took[took.len() - 1];
    println!("SIGKILL to the first {what}: median {median:.0?}, most {most:.0?} of {}", took.len());
}

#[tokio::test]
#[cfg_attr(not(feature = "slow-tests"), ignore = "needs --features slow-tests")]
async fn partitions_of_a_killed_node_are_taken_over_and_given_back() {
    let kills = std::env::var("HANSOM_KILLS").map_or(KILLS, |kills| kills.parse().unwrap());
    let mut cluster = Cluster::start_alone(3, &[MANY_PARTITIONS]).await;
    let mut reads = Vec::new();
    let mut writes = Vec::new();
    for (round, victim) in (1..=3).cycle().take(kills).enumerate() {
        cluster.wait_until_balanced().await;
        let mut riders = Vec::new();
        for number in 0..WATCHED_PARTITIONS {
            riders.push(cluster.rider_at(victim, &format!("ada {round} {number}")).await);
        }
        let names = cluster.names_at(victim, &format!("bob {round}"), WATCHED_PARTITIONS).await;
        cluster.kill(victim);
        let killed = now();
        let read = |rider: &String| {
            let what = format!("GET /v1/riders/{rider}");
            let cluster = &cluster;
            first_served(killed, 200, move || cluster.request(cluster.any(), &what))
        };
        let write = |name: &String| {
            let cluster = &cluster;
            let body = json!({ "name": name, "external_id": name });
            first_served(killed, 201, move || {
                cluster.request(cluster.any(), "POST /v1/riders").key("bob").json(&body)
            })
        };
        let (read, written) =
            tokio::join!(join_all(riders.iter().map(read)), join_all(names.iter().map(write)));
        reads.extend(read);
        writes.extend(written);
        cluster.restart(victim).await;
    }
    show("read", reads);
    show("acknowledged write", writes);
    cluster.wait_until_balanced().await;
    // The nodes that gave partitions back have measured how long those partitions had no leader.
    let mut gaps = 0;
    for node in cluster.running() {
        gaps += cluster.metric(node, "hansom_leadership_return_seconds_count").await;
    }
    assert!(gaps > 0, "nothing was given back");
    cluster.wait_for_equal_replicas().await;
}

#[tokio::test]
async fn a_node_without_its_disk_is_replaced_by_a_new_one() {
    let mut cluster = Cluster::start(3, FAST_REPLACE_FLAGS).await;
    let wiped = 2;
    let next = 3;
    let mut riders = Vec::new();
    for home in 1..=3 {
        let rider = cluster.rider_at(home, "ada").await;
        cluster.book(&rider, SQUARE).await;
        riders.push(rider);
    }
    let paths = || riders.iter().map(|rider| format!("/v1/riders/{rider}"));
    let mut acked = Vec::new();
    for path in paths() {
        acked.push(cluster.get(1, &path).await.expect(200).json);
    }

    cluster.kill(wiped);
    cluster.wipe(wiped);

    // There are three replicas again. The death of another of the first nodes loses nothing.
    let fourth = cluster.join().await;
    cluster.wait_until_balanced().await;
    let leads = cluster.leader_counts().await;
    assert_eq!(leads.keys().copied().collect::<Vec<_>>(), [1, next, fourth], "{leads:?}");
    cluster.kill(next);
    for node in [1, fourth] {
        for (path, acked) in paths().zip(&acked) {
            assert_eq!(cluster.get(node, &path).await.expect(200).json, *acked, "at node {node}");
        }
        // The node sees two of the three members that it needs now. Of the initial nodes it sees
        // only one.
        eventually(&format!("node {node} is ready"), async || {
            let metrics = cluster.get(node, "/metrics").await.expect(200).text;
            metrics.contains("hansom_ready_bool 1\n").then_some(())
        })
        .await;
    }
    let late = cluster.rider_at(fourth, "bob").await;
    cluster.book(&late, SQUARE).await;
    cluster.wait_for_equal_replicas().await;
}

#[tokio::test]
#[cfg_attr(not(feature = "slow-tests"), ignore = "needs --features slow-tests")]
async fn a_minority_acknowledges_no_write_and_loses_no_data() {
    let mut cluster = Cluster::start_alone(3, &[MANY_PARTITIONS]).await;
    let mut riders = Vec::new();
    for home in 1..=3 {
        riders.push(cluster.rider_at(home, "ada").await);
    }
    let booked = cluster.book(&riders[0], SQUARE).await;
    let mut cars = Vec::new();
    for home in 1..=2 {
        // The cars are far from the riders.
        cars.push(cluster.free_driver_at(home, "dee", north_of(SQUARE, 30_000.0)).await);
    }
    cluster.pause(2);
    cluster.pause(3);
    let body = booking_body(SQUARE);
    let request = |rider: &String| {
        cluster.request(1, "POST /v1/bookings").rider(rider).key("once").json(&body)
    };
    // First, node 1 still acts as the leader of its partitions. In later rounds, it has detected
    // that it has lost its majority.
    for round in 0..3 {
        for rider in &riders[1..] {
            let requested = now();
            let response = request(rider).send_once().await;
            let took = now() - requested;
            assert!(response.is_retryable(), "round {round}: {}", response.text);
            assert!(took < REFUSAL_DEADLINE, "round {round}: refused after {took:?}");
        }
        let read = format!("GET /v1/bookings/{booked}");
        let requested = now();
        let response = cluster.request(1, &read).send_once().await;
        assert!(response.is_retryable(), "a read without quorum: {}", response.text);
        assert!(now() - requested < REFUSAL_DEADLINE, "round {round}: {}", response.what);
    }
    eventually("a node alone is not ready", async || {
        (cluster.request(1, "GET /readyz").send_once().await.status == 503).then_some(())
    })
    .await;
    // The node still returns the positions of cars, also of a car whose partition a paused node
    // led. It marks the response as partial.
    let car = &cars[1];
    eventually("a node alone finds a car that pings", async || {
        let fix = json!({ "driver_id": car, "lat": SQUARE.0, "lng": SQUARE.1, "ts": now_ms() });
        let request = cluster.request(1, "PUT /v1/drivers/location").json(&fix);
        assert_eq!(request.send_once().await.expect(202).json["applied"], 1);
        let around = format!("GET /v1/nearby?lat={}&lng={}&radius_m=500", SQUARE.0, SQUARE.1);
        let found = cluster.request(1, &around).send_once().await.expect(200).json;
        assert_eq!(found["partial"], true);
        let mut drivers = found["drivers"].as_array()?.iter();
        drivers.any(|seen| seen["driver_id"] == *car).then_some(())
    })
    .await;

    cluster.resume(2);
    cluster.resume(3);
    cluster.wait_until_converged().await;
    let found = cluster.get(2, &format!("/v1/bookings/{booked}")).await.expect(200);
    assert_eq!(found.json["rider_id"], riders[0]);
    for rider in &riders[1..] {
        let request = || {
            cluster.request(cluster.any(), "POST /v1/bookings").rider(rider).key("once").json(&body)
        };
        let booking = request().send().await.expect(201).text("booking_id");
        assert_eq!(request().send().await.expect(201).text("booking_id"), booking);
        let path = format!("/v1/riders/{rider}");
        let found = cluster.get(cluster.any(), &path).await.expect(200);
        assert_eq!(found.json["active_booking_id"], booking);
    }
    cluster.assert_all_nodes_serve(&riders).await;
    cluster.wait_for_equal_replicas().await;
}

#[tokio::test]
async fn a_leader_that_stood_still_for_ten_seconds_acknowledges_nothing_wrong() {
    let mut cluster = if is_full() {
        Cluster::start_alone(3, &[MANY_PARTITIONS]).await
    } else {
        Cluster::start(3, &[]).await
    };
    let load = Load::during(&mut cluster, async |cluster, load| {
        load.wait_for_progress(60).await;
        let stood = now();
        cluster.pause(2);
        // The others continue without it, and so do their clients.
        while now() - stood < PAUSE_DURATION {
            load.wait_for_progress(20).await;
        }
        cluster.resume(2);
        load.wait_for_progress(60).await;
    });
    let load = load.await;
    cluster.wait_until_converged().await;
    load.is_kept(&cluster).await;
    cluster.wait_for_equal_replicas().await;
}
