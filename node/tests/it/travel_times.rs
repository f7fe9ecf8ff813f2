//! Learned travel times and the topic with positions, from rides on real nodes. The clock is set
//! forward, so that a ride of minutes takes none.

use crate::backup::{becomes_free, steps};
use crate::support::{
    ClockAhead, Disks, accept, config, driver, get, insist, own_address, rider, solo_by, start_by,
    text, until, until_ready,
};
use futures_util::future::join_all;
use node::{Config, Node};
use proto::units::Clock;
use serde_json::{Value, json};
use std::net::SocketAddr;
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

/// The pickup of all rides.
const HERE: (f64, f64) = (40.7501, -73.98);
const HOUR_S: u64 = 3_600;
const FACTORS: &str = "/v1/cities/1/travel-times";

/// Returns a ride of 445 m to the north. It is so short that the driver's only live position, at the
/// pickup, does not contradict its end.
fn booking() -> Value {
    let place = |north: f64| json!({ "lat": HERE.0 + north, "lng": HERE.1 });
    json!({ "pickup": place(0.0), "destination": place(0.004) })
}

/// A ride that has started.
struct Ride {
    rider: String,
    driver: String,
    trip: String,
    began_ms: u64,
}

impl Ride {
    async fn start(at: SocketAddr, clock: &ClockAhead, number: usize) -> Self {
        let rider = rider(at, &format!("rider {number}")).await;
        let driver = driver(at, &format!("driver {number}"), HERE.0, HERE.1).await;
        let (me, body) = ([("x-user-id", &*rider)], booking());
        let (status, booking) = insist(at, "POST", "/v1/bookings", &me, body).await;
        assert_eq!(status, 201, "{booking}");
        let trip = text(&accept(at, &driver).await["trip_id"]);
        steps(at, &driver, &trip, &["start"]).await;
        Self { rider, driver, trip, began_ms: clock.wall().0 }
    }

    /// Uploads some of the eleven positions of the straight way, which takes `seconds`. After a jump of
    /// the clock, a partition drops them as too early until the nodes have agreed on the new time.
    async fn upload(&self, at: SocketAddr, tenths: RangeInclusive<u32>, seconds: u64) {
        let last = *tenths.end() as usize;
        let location = |tenth: u32| {
            let at_ms = self.began_ms + seconds * 100 * u64::from(tenth);
            json!({ "lat": HERE.0 + 0.000_4 * f64::from(tenth), "lng": HERE.1, "recorded_at_ms": at_ms })
        };
        let body = json!({ "locations": tenths.map(location).collect::<Vec<Value>>() });
        let (me, path) =
            ([("x-driver-id", &*self.driver)], format!("/v1/trips/{}/location", self.trip));
        until("the trail has the positions", || async {
            let (status, received) = insist(at, "POST", &path, &me, body.clone()).await;
            assert!(status < 300, "{received}");
            get(at, &format!("/v1/trips/{}/trail", self.trip)).await["points"][last].is_object()
        })
        .await;
    }

    async fn end(&self, at: SocketAddr) {
        steps(at, &self.driver, &self.trip, &["end"]).await;
        becomes_free(at, &self.driver).await;
    }
}

fn pass(clock: &ClockAhead, seconds: u64) {
    clock.wall_by_ms.fetch_add(seconds * 1_000, Ordering::Relaxed);
}

/// Returns the duration of the ride that a node quotes, in seconds.
async fn quoted_s(at: SocketAddr, rider: &str) -> u64 {
    let body = booking();
    let (status, quotes) = insist(at, "POST", "/v1/quotes", &[("x-user-id", rider)], body).await;
    assert_eq!(status, 200, "{quotes}");
    quotes["duration_s"].as_u64().unwrap_or_else(|| panic!("{quotes}"))
}

/// Returns the messages of all partitions. `filter` is a further part of the query.
pub(crate) async fn messages(at: SocketAddr, filter: &str) -> Vec<Value> {
    let partitions = get(at, "/v1/events?wait_s=0").await["partitions"].as_u64().unwrap();
    let mut all = Vec::new();
    for partition in 1..=partitions {
        let page = get(at, &format!("/v1/events?wait_s=0&after=evt_{partition}_0_0{filter}")).await;
        all.extend_from_slice(page["events"].as_array().unwrap());
    }
    all
}

async fn start_all(
    clock: &Arc<ClockAhead>,
    nodes: &[(Config, Disks)],
    generation: u64,
) -> Vec<Node> {
    let starts = nodes.iter().map(|(config, disks)| {
        start_by(Arc::clone(clock) as Arc<dyn Clock>, None, config.clone(), disks, generation)
    });
    let started = join_all(starts).await;
    join_all(started.iter().map(|node| until_ready(node.http()))).await;
    started
}

#[tokio::test]
async fn all_nodes_learn_that_rides_take_three_times_as_long_and_know_it_after_a_restart() {
    let peers = [(); 3].map(|()| own_address());
    let seeds = peers.map(|peer| peer.to_string()).join(",");
    let line =
        |peer| format!("--seeds {seeds} --peer {peer} --http {} --partitions 4", own_address());
    let machines = peers.map(|peer| (config(&line(peer)).unwrap(), Disks::default()));
    let clock = Arc::new(ClockAhead::default());
    let nodes = start_all(&clock, &machines, 1).await;
    let at = nodes[0].http();
    // Its clocks are nine hours ahead of UTC all year.
    let city = json!({
        "name": "Sampletown", "rings": [[[40, -75], [40, -73], [42, -74]]],
        "currency": "EUR", "languages": ["en"], "time_zone": "Asia/Tokyo",
    });
    let set = json!({ "version": 0, "body": city });
    assert_eq!(insist(at, "PUT", "/v1/documents/city.1", &[], set).await.0, 200);
    let ada = rider(at, "ada").await;
    let plain_s = quoted_s(at, &ada).await;

    let mut rides = Vec::new();
    for number in 0..21 {
        rides.push(Ride::start(at, &clock, number).await);
    }
    pass(&clock, 3 * plain_s);
    // The first ride has no positions, so it is doubted, and nothing is learned from it.
    join_all(rides[1..].iter().map(|ride| ride.upload(at, 0..=10, 3 * plain_s))).await;
    join_all(rides.iter().map(|ride| ride.end(at))).await;
    for (number, ride) in rides.iter().enumerate() {
        let trip = get(at, &format!("/v1/trips/{}", ride.trip)).await;
        assert_eq!(trip["trip_summary"]["for_review"], number == 0, "{trip}");
    }
    until("the city has a factor", || async {
        pass(&clock, HOUR_S);
        tokio::time::sleep(Duration::from_millis(500)).await;
        get(at, FACTORS).await["factor"].is_number()
    })
    .await;
    pass(&clock, HOUR_S);
    until("the node has read it", || async { quoted_s(at, &ada).await != plain_s }).await;
    let learned_s = quoted_s(at, &ada).await;
    assert!(
        learned_s.abs_diff(3 * plain_s) < 3 * plain_s * 15 / 100,
        "{plain_s}, then {learned_s}"
    );
    let factors = get(at, FACTORS).await;
    let local_hour = |ride: &Ride| (ride.began_ms / 1_000 / HOUR_S + 9) % 24;
    assert!(rides.iter().any(|ride| factors["hours"][0]["hour"] == local_hour(ride)), "{factors}");
    assert_eq!(factors["trips"], 20);

    join_all(nodes.into_iter().map(Node::stop)).await;
    machines.iter().for_each(|(_, disks)| disks.crash());
    let nodes = start_all(&clock, &machines, 2).await;
    let all_quote = async |what: &str, wanted_s: u64| {
        for node in &nodes {
            until(what, || async { quoted_s(node.http(), &ada).await == wanted_s }).await;
        }
    };
    all_quote("each node gives the learned estimate", learned_s).await;
    for (is_off, wanted_s) in [(true, plain_s), (false, learned_s)] {
        let body = json!({ "body": is_off });
        assert_eq!(insist(at, "PUT", "/v1/documents/off.learned-eta", &[], body).await.0, 200);
        all_quote("each node follows the switch", wanted_s).await;
    }
    assert_eq!(insist(at, "DELETE", FACTORS, &[], Value::Null).await.0, 204);
    pass(&clock, HOUR_S);
    all_quote("each node has forgotten the factors", plain_s).await;
    join_all(nodes.into_iter().map(Node::stop)).await;
}

#[tokio::test]
async fn positions_reach_only_consumers_that_name_their_topic_and_end_with_an_erasure() {
    let clock = Arc::new(ClockAhead::default());
    let node = solo_by(Arc::clone(&clock) as Arc<dyn Clock>).await;
    let at = node.http();
    let ride = Ride::start(at, &clock, 0).await;
    pass(&clock, 300);
    ride.upload(at, 0..=3, 300).await;
    ride.upload(at, 4..=10, 300).await;
    ride.end(at).await;
    let named = "&topic=trip.location_updated";
    let updates = messages(at, named).await;
    let counts = updates.iter().map(|it| it["locations"].as_array().unwrap().len());
    assert_eq!(counts.collect::<Vec<_>>(), [4, 7], "{updates:?}");
    assert_eq!(updates[1]["trip_id"], *ride.trip);
    assert_eq!(updates[1]["locations"][6]["recorded_at_ms"], ride.began_ms + 300_000);
    let others = messages(at, "").await;
    assert!(!others.is_empty() && others.iter().all(|it| it["locations"].is_null()));

    let path = format!("/v1/riders/{}", ride.rider);
    until("the rider is erased", || async {
        insist(at, "DELETE", &path, &[], Value::Null).await.0 < 300
    })
    .await;
    assert_eq!(messages(at, named).await, [] as [Value; 0]);
    node.stop().await;
}
