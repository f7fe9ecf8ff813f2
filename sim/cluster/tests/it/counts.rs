//! No work may grow with the people who are not riding.
//!
//! This test plays a normal day twice in one cluster. Before the second day, the idle riders, the
//! drivers off duty and the rides for later become twenty times as many. No step may then visit
//! more than twice as many records. The maps of the state machine and the ledger's reads count the
//! visits themselves, so a new scan needs no code here. A new endpoint needs a step.
//!
//! These are the exceptions:
//!
//! * A search for a name reads all people, for at most a second. An index of the words of all names
//!   would need much of the memory that the riders take, and callers are found by their numbers.
//! * The lists of all drivers and of all rides for later show the idle records themselves. A page
//!   reads at most 4,096 of them.
//! * The desk's jobs include the rides of the next 24 hours, up to the size of its list. The rides
//!   for later of this test are next week.
//! * Snapshots, backups and the daily resend to another region exist to copy every record.
//! * The hourly sweep reads the tombstones of erased people and the secrets of passengers, which
//!   expire.
//! * A new leader reads the drivers of its partition once, and the correction of a wrong clock
//!   changes all drivers and bookings. Neither happens on a normal day.
//!
//! Busy cars are not records, so `domain/src/positions` counts those.
//!
//! # Not done
//!
//! The simulation has no SMS service. A sign-up and a booking by SMS send the same request to the
//! partitions as the step "a caller's number".

use crate::story::{self, Faults};
use serde_json::{Value, json};
use sim_cluster::clients::phone::{Party, Phone, fetch_metrics, get_once};
use sim_cluster::clients::regions::{operator, set_file, wait_for_copy};
use sim_cluster::clients::{CITY_CENTRE, expect_success, live_map, now_ms, poll_until, text};
use sim_cluster::run::quiet_plan;
use sim_cluster::world::nodes::ClusterSpec;
use std::mem::{replace, take};
use std::ops::Range;
use std::sync::mpsc;
use std::time::Duration;
use tokio::time::sleep;

/// The idle riders of the first day. There are as many drivers off duty, and rides for later.
const IDLE: u32 = 30;
/// A lower count is taken as this one, because a periodic task may run during any step and visit a
/// few records. A scan on the second day visits 600.
const VISITS_MIN: u64 = 75;
/// The periodic tasks run within this time. The slowest is the scan for transfers, every 30 s.
const REST: Duration = Duration::from_secs(33);
/// Streams and other regions have caught up after this time.
const SETTLE: Duration = Duration::from_secs(6);
const LONGEST: Duration = Duration::from_mins(10);
const WEEK_MS: u64 = 7 * 24 * 60 * 60 * 1_000;

fn way() -> Value {
    let (lat, lng) = CITY_CENTRE;
    json!({ "pickup": { "lat": lat, "lng": lng }, "destination": { "lat": lat + 0.01, "lng": lng } })
}

fn next_week() -> Value {
    let mut body = way();
    body["pickup_at"] = json!(api::rfc3339(proto::WallMs(now_ms() + WEEK_MS)));
    body
}

/// Returns the phone number of rider `n`. Its last four digits are `n`.
fn number(n: u32) -> String {
    format!("+1212555{n:04}")
}

/// The only client of the first region.
struct Town {
    faults: Faults,
    phone: Phone,
    /// The node's count at the end of the last step.
    visits: u64,
    steps: Vec<(&'static str, u64)>,
}

impl Town {
    /// Ends a step, which gets all visits since the last one.
    async fn count(&mut self, step: &'static str) {
        let (report, reported) = mpsc::sync_channel(1);
        self.faults.inject(move |_, cluster| _ = report.send(cluster.visits(0))).await;
        let visits = poll_until("the node has counted", async || reported.try_recv().ok()).await;
        self.steps.push((step, visits - replace(&mut self.visits, visits)));
    }

    async fn send(&mut self, by: &Party, method: &str, path: &str, body: Value) -> Value {
        self.phone.sign_in(by.clone());
        expect_success(path, self.phone.send(method, path, body).await)
    }

    async fn post(&mut self, by: &Party, path: &str, body: Value) -> Value {
        self.send(by, "POST", path, body).await
    }

    /// Takes a step in which the office reads a path.
    async fn read(&mut self, step: &'static str, path: &str) -> Value {
        let response = self.send(&Party::Nobody, "GET", path, Value::Null).await;
        self.count(step).await;
        response
    }

    /// Takes a step in which the office searches, and must find this id.
    async fn search(&mut self, step: &'static str, body: Value, id: &str) {
        let found = self.post(&Party::Nobody, "/v1/search", body).await;
        assert!(found.to_string().contains(id), "{step}: {found}");
        self.count(step).await;
    }

    async fn register_rider(&mut self, n: u32) -> String {
        let body = json!({ "name": "Ada", "phone": number(n) });
        text(&self.post(&Party::Nobody, "/v1/riders", body).await, "rider_id")
    }

    async fn register_driver(&mut self, n: u32) -> String {
        let car =
            json!({ "type": "SEDAN", "plate": format!("7{n:04}"), "call_sign": format!("{n}") });
        let body = json!({ "name": "Dee", "vehicle": car, "kyc_verified": true });
        text(&self.post(&Party::Nobody, "/v1/drivers", body).await, "driver_id")
    }

    async fn add_idle(&mut self, numbers: Range<u32>) {
        let mut last = String::new();
        for n in numbers {
            let rider = Party::Rider(self.register_rider(n).await);
            self.post(&rider, "/v1/bookings", next_week()).await;
            last = self.register_driver(n).await;
        }
        wait_for_copy(1, &format!("/v1/drivers/{last}")).await;
        sleep(SETTLE).await;
        self.count("").await;
        self.steps.clear();
    }

    /// Returns the visits of each step of a day, whose new people have numbers from `n` on.
    async fn day(&mut self, n: u32) -> Vec<(&'static str, u64)> {
        sleep(REST).await;
        self.count("the periodic tasks").await;
        let (rider, driver) = (self.register_rider(n).await, self.register_driver(n).await);
        let leaver = self.register_rider(n + 1).await;
        self.count("registrations").await;
        self.send(&Party::Nobody, "DELETE", &format!("/v1/riders/{leaver}"), Value::Null).await;
        self.count("an erasure").await;
        self.take_call(n, &rider, &driver).await;
        self.ride(n, &rider, &driver).await;
        self.read("a rider's history", &format!("/v1/riders/{rider}/bookings")).await;
        self.read("a driver's history", &format!("/v1/drivers/{driver}/bookings")).await;
        self.read("the daybook", "/v1/daybook?city=1").await;
        self.read("the unpaid bills", "/v1/payments").await;
        self.read("the held earnings", "/v1/holds").await;
        self.post(&Party::Nobody, "/v1/regions/drill?within_s=1", json!({})).await;
        let is_done = async || {
            let (_, regions) = get_once(0, "/v1/regions").await.ok()?;
            (regions["drill"]["done"] == true).then_some(())
        };
        sleep(Duration::from_secs(1)).await;
        poll_until("the drill is done", is_done).await;
        self.count("the hourly drill").await;
        fetch_metrics(0).await.expect("the node runs");
        self.count("the metrics").await;
        // This comes last, because the node goes on reading jobs until it notices the closed tab.
        let mut desk = live_map::open(0, "jobs").await.expect("the node runs");
        live_map::next_event(&mut desk, "jobs").await.expect("the stream has jobs");
        self.count("the desk's jobs").await;
        take(&mut self.steps)
    }

    /// Finds a caller, and promises their ride for later to a driver.
    async fn take_call(&mut self, n: u32, rider: &str, driver: &str) {
        self.search("a caller's number", json!({ "text": number(n) }), rider).await;
        self.search("the end of a number", json!({ "text": format!("{n:04}") }), rider).await;
        self.search("a plate of digits", json!({ "text": format!("7{n:04}") }), driver).await;
        let mut body = next_week();
        body["call_sign"] = json!(format!("{n}"));
        let booked = self.post(&Party::Rider(rider.into()), "/v1/bookings", body).await;
        self.count("a booking for a call sign").await;
        for (step, path) in [
            ("a driver's promises", format!("/v1/drivers/{driver}/promises")),
            ("a caller's rides for later", format!("/v1/riders/{rider}/bookings?scheduled=true")),
        ] {
            let list = self.read(step, &path).await;
            assert_eq!(list["bookings"][0]["booking_id"], booked["booking_id"], "{step}");
        }
    }

    async fn ride(&mut self, n: u32, rider: &str, driver: &str) {
        let path = format!("/v1/drivers/{driver}");
        let (rider, driver) = (Party::Rider(rider.into()), Party::Driver(driver.into()));
        self.post(&driver, &format!("{path}/online"), json!({})).await;
        let fix = json!({ "lat": CITY_CENTRE.0, "lng": CITY_CENTRE.1, "ts": now_ms() });
        self.post(&driver, &format!("{path}/location"), fix).await;
        self.count("going on duty").await;
        self.read("the free cars", "/v1/drivers?state=online").await;
        self.post(&rider, "/v1/quotes", way()).await;
        self.count("a quote").await;
        let booking = text(&self.post(&rider, "/v1/bookings", way()).await, "booking_id");
        sleep(Duration::from_secs(2)).await;
        let offers = self.send(&driver, "GET", &format!("{path}/offers"), Value::Null).await;
        self.count("a booking and its offer").await;
        self.read("the waiting riders", "/v1/bookings?state=PENDING").await;
        let yes = json!({ "offer_id": offers["offers"][0]["offer_id"] });
        let trip = text(&self.post(&driver, "/v1/trips/accept", yes).await, "trip_id");
        self.count("an acceptance").await;
        self.read("the busy cars", "/v1/drivers?state=on_trip").await;
        self.read("the trips", "/v1/trips").await;
        self.search("the desk's filter", json!({ "text": number(n), "jobs": true }), &booking)
            .await;
        for step in ["arrive", "start", "end"] {
            self.post(&driver, &format!("/v1/trips/{trip}/{step}"), json!({})).await;
            sleep(Duration::from_millis(500)).await;
            self.count(step).await;
        }
        self.post(&driver, &format!("{path}/offline"), json!({})).await;
        self.count("going off duty").await;
    }
}

#[test]
fn no_step_of_a_normal_day_visits_more_records_among_twenty_times_the_idle_people() {
    // One partition has all people, so even a scan of only one partition reads them all. The second
    // region is there for the periodic tasks that it causes in the first.
    let spec = ClusterSpec { initial_nodes: 1, regions: 2, partitions: 1, ..quiet_plan(1, &[]) };
    let (report, reported) = mpsc::sync_channel(1);
    story::simulate(spec, LONGEST, async move |faults| {
        set_file([vec![0], vec![1]]).await;
        let mut town = Town { faults, phone: operator(vec![0]), visits: 0, steps: Vec::new() };
        town.add_idle(0..IDLE).await;
        let few = town.day(9_000).await;
        town.add_idle(IDLE..20 * IDLE).await;
        let many = town.day(9_100).await;
        // An exception shows that the count works.
        town.read("all drivers", "/v1/drivers?state=offline&city=9").await;
        assert!(town.steps[0].1 >= u64::from(20 * IDLE), "a scan is not counted: {:?}", town.steps);
        report.send((few, many)).expect("the test waits");
    });
    let (few, many) = reported.recv().expect("the story has ended");
    let mut grown = Vec::new();
    for ((step, few), (_, many)) in few.into_iter().zip(many) {
        let row = format!("{step}: {few} records, and then {many}");
        println!("{row}");
        grown.extend((many > 2 * few.max(VISITS_MIN)).then_some(row));
    }
    assert!(grown.is_empty(), "these steps grow with the idle people:\n{}", grown.join("\n"));
}
