//! More nodes carry more rides: clusters of 6, 12 and 24 nodes under a load that grows with them.
//!
//! Each node brings two partitions, 20 drivers on WebSockets, 290 km² of city and a ride every two
//! seconds. If capacity grows with the nodes, then a ride costs about the same at each size, and
//! the busiest node does little more than the mean. Simulated work takes no time, so this proves
//! counts, and says nothing about CPU.
//!
//! `HANSOM_FULL=1 cargo t-sim --test it scale -- --nocapture` includes 24 nodes, and prints the
//! counts of each node.

#![expect(clippy::unwrap_used, reason = "nothing fails in these runs")]

use futures_util::future::join_all;
use futures_util::{SinkExt, StreamExt};
use parking_lot::Mutex;
use serde_json::{Value, json};
use sim_cluster::clients::phone::{
    ClientContext, Party, Phone, RetryMode, fetch_metrics, get_once,
};
use sim_cluster::clients::{expect_success, now_ms, place, poll_until, text};
use sim_cluster::random::SeededRng;
use sim_cluster::run::{quiet_plan, visit_plan};
use sim_cluster::world::nodes::{Cluster, ClusterSpec, http};
use sim_harness::node_metrics::Counters;
use std::cell::Cell;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;
use tokio::task::spawn_local;
use tokio::time::{interval, sleep};
use tokio_tungstenite::client_async;
use tokio_tungstenite::tungstenite::Message;
use turmoil::net::TcpStream;

const PARTITIONS_PER_NODE: usize = 2;
const DRIVERS_PER_NODE: usize = 20;
/// Eight cells of the ring, in square metres.
const AREA_PER_NODE: usize = 290_000_000;
/// The time between two rides, for each node.
const RIDE_INTERVAL: Duration = Duration::from_secs(2);
const RIDES_PER_NODE: u32 = 10;
/// Time for the last ride to end, and for its streams to become idle.
const SETTLE_TIME: Duration = Duration::from_secs(3);
/// The length of the period at rest, and of the one with rides.
const PERIOD: Duration = RIDE_INTERVAL.saturating_mul(RIDES_PER_NODE).saturating_add(SETTLE_TIME);
/// In a burst of two seconds, each node gets this many requests for quotes. The city has only
/// sedans.
const QUOTES_PER_NODE: u32 = 20;
const QUOTE_BURST: Duration = Duration::from_secs(2);
const TEST_TIMEOUT: Duration = Duration::from_secs(200);

/// The requests that a timer sends to a peer, at a rate that is bounded whatever the load.
const PERIODIC: [&str; 6] = [
    "CompareIncidents",
    "GetAvailability",
    "GetChanges",
    "HealthCheck",
    "Pings",
    "RefreshSessions",
];

/// Reads one figure from the counters of a node.
type Metric = fn(&Counters) -> Option<f64>;

const COMMANDS: Metric = |it| it.sum("hansom_ledger_commands_total");
const FRAMES: Metric = |it| it.sum("hansom_ledger_frames_total");
const SYNCS: Metric = |it| it.sum("hansom_journal_syncs_total");
const WRITES: Metric = |it| it.sum("hansom_journal_writes_total");
const FAR_SEARCHES: Metric = |it| it.sum("hansom_searches_far_total");
/// Periodic calls are counted where they are served, so only the mean over all nodes is exact.
const FORWARDS: Metric = |it| Some(it.sum("hansom_forwards_total")? - PERIODIC_CALLS(it)?);
const PERIODIC_CALLS: Metric = |it| {
    Some(
        PERIODIC
            .iter()
            .filter_map(|name| it.labelled("hansom_actor_requests_total", "request", name))
            .sum(),
    )
};

struct City {
    nodes: usize,
    lines: Rc<ClientContext>,
    /// Where each driver waits.
    stands: Vec<Value>,
    rides_ended: Cell<usize>,
}

impl City {
    fn phone(&self, name: &str) -> Phone {
        Phone::new(Party::Nobody, SeededRng::of(1, name), Rc::clone(&self.lines))
    }

    /// Sends a position each second, and completes each offered ride on the spot.
    async fn drive(self: Rc<Self>, number: usize) {
        let name = format!("driver {number}");
        let mut phone = self.phone(&name);
        sleep(phone.rng().ms(0..1_000)).await;
        let driver = json!({ "name": name, "vehicle": { "type": "SEDAN" }, "kyc_verified": true });
        let driver = expect_success("registering", phone.post("/v1/drivers", driver).await);
        let id = text(&driver, "driver_id");
        phone.sign_in(Party::Driver(id.clone()));
        let path = format!("/v1/drivers/{id}");
        expect_success("going online", phone.post(&format!("{path}/online"), json!({})).await);
        let node = http(number % self.nodes);
        let stream = TcpStream::connect(node).await.unwrap();
        let (mut socket, _) =
            client_async(format!("ws://{node}{path}/stream"), stream).await.unwrap();
        let mut seconds = interval(Duration::from_secs(1));
        loop {
            let message = tokio::select! {
                biased;
                message = socket.next() => message.unwrap().unwrap().into_data(),
                _ = seconds.tick() => {
                    let at = &self.stands[number];
                    let ping = json!({ "type": "ping", "lat": at["lat"], "lng": at["lng"], "ts": now_ms() });
                    socket.send(Message::text(ping.to_string())).await.unwrap();
                    continue;
                }
            };
            let message: Value = serde_json::from_slice(&message).unwrap_or_default();
            if message["type"] == "offer" {
                let offer = json!({ "offer_id": message["offer_id"] });
                let trip = expect_success("accepting", phone.post("/v1/trips/accept", offer).await);
                for step in ["arrive", "start", "end"] {
                    let path = format!("/v1/trips/{}/{step}", text(&trip, "trip_id"));
                    expect_success(step, phone.post(&path, json!({})).await);
                }
                self.rides_ended.update(|rides| rides + 1);
            }
        }
    }

    async fn register_rider(&self, number: usize) -> Phone {
        let name = format!("rider {number}");
        let mut phone = self.phone(&name);
        sleep(phone.rng().ms(0..1_000)).await;
        let rider = phone.post("/v1/riders", json!({ "name": name })).await;
        phone.sign_in(Party::Rider(text(&expect_success("registering", rider), "rider_id")));
        phone
    }

    /// Lets each rider send one request for a ride from a driver's stand, at even intervals within
    /// `time`.
    async fn request(&self, riders: &mut [Phone], path: &str, time: Duration) {
        let gap = time / u32::try_from(riders.len()).unwrap();
        let requests = (0..).zip(riders).zip(&self.stands).map(async |((n, rider), stand)| {
            sleep(gap * n).await;
            let north =
                json!({ "lat": stand["lat"].as_f64().unwrap() + 0.01, "lng": stand["lng"] });
            let ride = json!({ "pickup": stand, "destination": north });
            expect_success(path, rider.post(path, ride).await);
        });
        join_all(requests).await;
    }

    /// Returns each node's counters before and after `time`, during which `work` runs.
    async fn count(&self, time: Duration, work: impl Future<Output = ()>) -> Period {
        let read =
            || join_all((0..self.nodes).map(async |node| fetch_metrics(node).await.unwrap()));
        let before = read().await;
        tokio::join!(biased; sleep(time), work);
        Period { before, after: read().await }
    }
}

struct Period {
    before: Vec<Counters>,
    after: Vec<Counters>,
}

impl Period {
    /// Returns by how much a counter has grown on each node.
    fn growth(&self, metric: Metric) -> Vec<f64> {
        let value = |counters: &Counters| metric(counters).expect("nodes have this metric");
        self.after.iter().zip(&self.before).map(|(to, from)| value(to) - value(from)).collect()
    }
}

struct Counts {
    /// How many partitions each node holds.
    replicas: Vec<usize>,
    /// How many partitions each node leads.
    leaders: Vec<usize>,
    at_rest: Period,
    with_rides: Period,
    with_quotes: Period,
}

impl Counts {
    /// Returns what each node has counted beyond its count at rest, divided by its share of the
    /// rides.
    fn per_ride(&self, metric: Metric) -> Vec<f64> {
        let both = self.with_rides.growth(metric).into_iter().zip(self.at_rest.growth(metric));
        both.map(|(busy, idle)| (busy - idle) / f64::from(RIDES_PER_NODE)).collect()
    }
}

fn mean(values: &[f64]) -> f64 {
    values.iter().sum::<f64>() / values.len() as f64
}

fn max(values: &[f64]) -> f64 {
    values.iter().copied().fold(0.0, f64::max)
}

/// Returns how many partitions a node holds and leads, once it is ready and leads those that it
/// should.
async fn share_of(node: usize) -> Option<(usize, usize)> {
    matches!(get_once(node, "/readyz").await, Ok((200, _))).then_some(())?;
    let (_, view) = get_once(node, "/v1/cluster/partitions").await.ok()?;
    let me = &view["node"];
    let partitions = &view["partitions"].as_array()?[1..]; // group 0 has no rides
    let held = partitions.iter().filter(|it| it["applied"].is_u64()).count();
    let led: Vec<_> = partitions.iter().filter(|it| it["wanted"][0] == *me).collect();
    led.iter().all(|it| it["leader"] == *me).then_some((held, led.len()))
}

async fn run_city(nodes: usize) -> Counts {
    let all: Vec<usize> = (0..nodes).collect();
    let share =
        async |node| poll_until("a node leads its share", async || share_of(node).await).await;
    let (replicas, leaders) = join_all((0..nodes).map(share)).await.into_iter().unzip();
    let mut rng = SeededRng::of(1, "stands");
    let half_width_m = (nodes * AREA_PER_NODE).isqrt() / 2;
    let city = Rc::new(City {
        nodes,
        lines: ClientContext::to(all, TEST_TIMEOUT, RetryMode::UntilEndOfRun),
        stands: (0..nodes * DRIVERS_PER_NODE).map(|_| place(&mut rng, half_width_m)).collect(),
        rides_ended: Cell::new(0),
    });
    for driver in 0..city.stands.len() {
        spawn_local(Rc::clone(&city).drive(driver));
    }
    let riders = (0..nodes * QUOTES_PER_NODE as usize).map(|rider| city.register_rider(rider));
    let mut riders = join_all(riders).await;
    sleep(2 * SETTLE_TIME).await;

    let at_rest = city.count(PERIOD, async {}).await;
    let rides = nodes * RIDES_PER_NODE as usize;
    let booking = city.request(&mut riders[..rides], "/v1/bookings", PERIOD - SETTLE_TIME);
    let with_rides = city.count(PERIOD, booking).await;
    assert_eq!(city.rides_ended.get(), rides);
    let quoting = city.request(&mut riders, "/v1/quotes", QUOTE_BURST);
    let with_quotes = city.count(QUOTE_BURST, quoting).await;
    Counts { replicas, leaders, at_rest, with_rides, with_quotes }
}

fn measure(nodes: usize) -> Counts {
    let partitions = u16::try_from(nodes * PARTITIONS_PER_NODE).unwrap();
    let plan = ClusterSpec { initial_nodes: nodes, partitions, ..quiet_plan(1, &[]) };
    let result = Arc::new(Mutex::new(None));
    let slot = Arc::clone(&result);
    let no_faults = |_: &mut turmoil::Sim<'_>, _: &Cluster| {};
    visit_plan(plan, TEST_TIMEOUT, no_faults, move || {
        Box::pin(async move {
            let counts = run_city(nodes).await;
            *slot.lock() = Some(counts);
            Ok(())
        })
    });
    result.lock().take().unwrap()
}

#[test]
fn a_ride_costs_about_the_same_on_more_nodes_and_no_node_does_much_more_than_its_share() {
    let sizes: &[usize] = if samples::tiers::is_full() { &[6, 12, 24] } else { &[6, 12] };
    let all: Vec<Counts> = sizes.iter().copied().map(measure).collect();
    let mut exceeded = Vec::new();
    for (nodes, counts) in sizes.iter().zip(&all) {
        println!("{nodes} nodes hold {:?}, and lead {:?}", counts.replicas, counts.leaders);
        let mut check = |what: &str, value: f64, limit: f64| {
            println!("  {what}: {value:.2}, the limit is {limit:.2}");
            exceeded.extend((value > limit).then(|| format!("{nodes} nodes: {what}")));
        };
        let most = |counts: &[usize]| counts.iter().copied().max().unwrap() as f64;
        check("most replicas", most(&counts.replicas), (3 * PARTITIONS_PER_NODE) as f64);
        check("most leaders", most(&counts.leaders), PARTITIONS_PER_NODE as f64);
        check("log entries per ride", mean(&counts.per_ride(COMMANDS)), 11.5);
        // The forwards include all polls of streams. A node with a replica serves most of those
        // itself, which is true of every second partition among 6 nodes, and of every eighth
        // among 24.
        let costs = [("frames", FRAMES, 1.3), ("syncs", SYNCS, 1.3), ("forwards", FORWARDS, 1.4)];
        for (name, metric, growth_max) in costs {
            let (limit, each) =
                (growth_max * mean(&all[0].per_ride(metric)), counts.per_ride(metric));
            check(&format!("{name} per ride"), mean(&each), limit);
            println!("    by node: {each:.1?}");
        }
        let writes = counts.per_ride(WRITES);
        check("journal writes of the busiest node per ride", max(&writes), 1.3 * mean(&writes));
        println!("    by node: {writes:.1?}");
        let calls = max(&counts.with_rides.growth(PERIODIC_CALLS)) / PERIOD.as_secs_f64();
        check("periodic calls per peer and second", calls / (nodes - 1) as f64, 30.0);
        // The token buckets are full at first, which adds five seconds' worth.
        let far = max(&counts.with_quotes.growth(FAR_SEARCHES)) / (QUOTE_BURST.as_secs_f64() + 5.0);
        check("far searches that a node serves per second", far, 100.0);
    }
    assert_eq!(exceeded, [""; 0]);
}
