//! The budget of a plain ride: the log entries, messages between nodes and syncs that it causes.
//!
//! These counts decide how many rides a core carries, and a simulation counts them exactly. If a
//! change needs more, raise the limit in the same commit and say why. If it needs fewer, lower it.
//!
//! The rides run one after the other, so nothing is batched. A busy cluster needs far fewer frames
//! and syncs for each ride; `hansom bench rides` counts those.

use serde_json::{Value, json};
use sim_cluster::clients::phone::{ClientContext, Party, Phone, RetryMode, fetch_metrics};
use sim_cluster::clients::{expect_success, now_ms, open, text};
use sim_cluster::random::SeededRng;
use sim_cluster::run::visit;
use sim_harness::node_metrics::Counters;
use std::rc::Rc;
use std::sync::mpsc;
use std::time::Duration;
use tokio::time::sleep;

/// The limit of each counter for one ride, over all three nodes, beyond what they count at rest.
///
/// Counts depend on which nodes lead the rider and the driver: one seed has 12 forwards, and
/// another 21. Any new random draw of a node changes that. So the limits apply to the mean of
/// [`SEEDS`] seeds, and lie at least two standard errors above it.
///
/// The frames include heartbeats that announce a commit, because a partition at rest skips them.
/// About three of the forwards tell the cell's second replica of the driver's status. Two to three
/// of the syncs are checkpoints of the log. Simulated nodes store one every 15 entries and for each
/// segment of 2 KB, and real nodes every 1,024 entries and for each segment of 256 KiB.
const BUDGET: [(&str, f64); 5] = [
    ("hansom_ledger_commands_total", 11.5),
    ("hansom_ledger_reads_total", 1.5),
    ("hansom_forwards_total", 17.5),
    ("hansom_ledger_frames_total", 36.5),
    ("hansom_journal_syncs_total", 37.0),
];
const SEEDS: u64 = 10;
/// The rides of each seed.
const RIDES: u32 = 10;
/// Each ride gets this time, and so does each of as many periods of rest.
const RIDE_TIME: Duration = Duration::from_secs(2);
/// The driver looks for the offer once, after this time.
const OFFER_DELAY: Duration = Duration::from_millis(600);
const TEST_TIMEOUT: Duration = Duration::from_secs(200);

struct People {
    rider: Phone,
    driver: Phone,
    path: String,
}

impl People {
    async fn register(seed: u64, lines: &Rc<ClientContext>) -> Self {
        let phone = |name| Phone::new(Party::Nobody, SeededRng::of(seed, name), Rc::clone(lines));
        let (mut rider, mut driver) = (phone("ada"), phone("dee"));
        let ada =
            expect_success("registering", rider.post("/v1/riders", json!({ "name": "ada" })).await);
        rider.sign_in(Party::Rider(text(&ada, "rider_id")));
        let dee = json!({ "name": "dee", "vehicle": { "type": "SEDAN" }, "kyc_verified": true });
        let id = text(
            &expect_success("registering", driver.post("/v1/drivers", dee).await),
            "driver_id",
        );
        driver.sign_in(Party::Driver(id.clone()));
        let path = format!("/v1/drivers/{id}");
        expect_success("going online", driver.post(&format!("{path}/online"), json!({})).await);
        Self { rider, driver, path }
    }

    async fn post(&mut self, path: &str, body: Value) -> Value {
        expect_success(path, self.driver.post(path, body).await)
    }

    async fn ping(&mut self) {
        let fix = json!({ "lat": 40.75, "lng": -73.98, "ts": now_ms() });
        self.post(&format!("{}/location", self.path), fix).await;
    }

    async fn ride(&mut self) {
        let way = json!({
            "pickup": { "lat": 40.75, "lng": -73.98 }, "destination": { "lat": 40.75, "lng": -73.97 },
        });
        expect_success("booking", self.rider.post("/v1/bookings", way).await);
        sleep(OFFER_DELAY).await;
        let offers = self.driver.get(&format!("{}/offers", self.path)).await;
        let yes = json!({ "offer_id": expect_success("reading", offers)["offers"][0]["offer_id"] });
        let trip = text(&self.post("/v1/trips/accept", yes).await, "trip_id");
        for step in ["arrive", "start", "end"] {
            self.post(&format!("/v1/trips/{trip}/{step}"), json!({})).await;
        }
    }

    /// Returns by how much each counter grows in [`RIDES`] periods, with or without a ride in each.
    async fn count(&mut self, with_rides: bool) -> [f64; BUDGET.len()] {
        let before = counters().await;
        for _ in 0..RIDES {
            let period = sleep(RIDE_TIME);
            self.ping().await;
            if with_rides {
                self.ride().await;
            }
            period.await;
        }
        let after = counters().await;
        let total = |counters: &Counters, name| counters.sum(name).expect("nodes have this metric");
        BUDGET.map(|(name, _)| total(&after, name) - total(&before, name))
    }
}

async fn counters() -> Counters {
    let mut all = Counters::default();
    for node in 0..3 {
        all.add(&fetch_metrics(node).await.expect("no node is down"));
    }
    all
}

/// Returns the counts of one ride in the cluster of this seed.
fn measure(seed: u64) -> [f64; BUDGET.len()] {
    let (report, reported) = mpsc::sync_channel(1);
    visit(seed, &[], TEST_TIMEOUT, move || {
        Box::pin(async move {
            open(&[0, 1, 2]).await;
            let lines = ClientContext::to(vec![0, 1, 2], TEST_TIMEOUT, RetryMode::UntilEndOfRun);
            let mut people = People::register(seed, &lines).await;
            people.ping().await;
            people.ride().await; // the first one starts actors and connections
            sleep(RIDE_TIME).await;
            let at_rest = people.count(false).await;
            let with_rides = people.count(true).await;
            report
                .send(std::array::from_fn(|n| (with_rides[n] - at_rest[n]) / f64::from(RIDES)))?;
            Ok(())
        })
    });
    reported.recv().expect("the visitor has finished")
}

#[test]
fn a_plain_ride_stays_within_its_budget() {
    let runs: Vec<_> = crate::seeds(SEEDS).into_iter().map(measure).collect();
    let mut exceeded = Vec::new();
    for (n, (name, limit)) in BUDGET.into_iter().enumerate() {
        let counts: Vec<f64> = runs.iter().map(|run| run[n]).collect();
        let mean = counts.iter().sum::<f64>() / counts.len() as f64;
        println!("{name}: {mean:.2} for each ride, the limit is {limit}; by seed: {counts:.1?}");
        exceeded.extend((mean > limit).then_some((name, mean, limit)));
    }
    assert_eq!(exceeded, [], "a ride has become dearer");
}
