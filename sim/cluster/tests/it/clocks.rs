//! Once a wrong clock is corrected, no harm remains. All settings are the defaults.

use proto::units::METRES_PER_DEGREE;
use serde_json::{Value, json};
use sim_cluster::clients::phone::{
    ATTEMPT_TIMEOUT, ClientContext, Party, Phone, RetryMode, sos_once,
};
use sim_cluster::clients::{expect_success, ms, now_ms, open, poll_until, text};
use sim_cluster::random::SeededRng;
use sim_cluster::run::{quiet_plan, visit_plan};
use sim_cluster::world::nodes::{Cluster, ClusterSpec};
use sim_cluster::world::sink::SimulatedSink;
use std::sync::Arc;
use std::sync::mpsc::sync_channel;
use std::time::Duration;
use tokio::time::sleep;

/// The longest simulated duration of a test.
const LONGEST: Duration = Duration::from_secs(400);
const DAY_MS: i64 = 24 * 60 * 60 * 1_000;
const YEAR_MS: i64 = 365 * DAY_MS;
/// Five hours after the beginning of every simulation.
const PICKUP_AT: &str = "2023-11-15T03:15:00Z";
/// Enough riders to meet each leader.
const RIDERS: u64 = 8;

/// The error of each machine's clock, in milliseconds. `None` if it is off.
type Machines = [Option<i64>; 3];

fn at(north_m: u32) -> Value {
    json!({ "lat": 10.0 + f64::from(north_m) / METRES_PER_DEGREE, "lng": 1.0 })
}

/// Posts a request. Equal numbers give equal idempotency keys.
async fn post_keyed(key: u64, party: &Party, path: &str, body: Value) -> Value {
    let lines = ClientContext::to(vec![0, 1, 2], LONGEST, RetryMode::UntilEndOfRun);
    expect_success(
        path,
        Phone::new(party.clone(), SeededRng::of(key, path), lines).post(path, body).await,
    )
}

async fn post(party: &Party, path: &str, body: Value) -> Value {
    post_keyed(ms(), party, path, body).await
}

async fn get(path: &str) -> Value {
    let lines = ClientContext::to(vec![0, 1, 2], LONGEST, RetryMode::UntilEndOfRun);
    expect_success(
        path,
        Phone::new(Party::Nobody, SeededRng::of(ms(), path), lines).get(path).await,
    )
}

async fn new_rider() -> Party {
    Party::Rider(text(
        &post(&Party::Nobody, "/v1/riders", json!({ "name": "ada" })).await,
        "rider_id",
    ))
}

/// Returns the id of a booking for later.
async fn book_later(key: u64, rider: &Party) -> String {
    let body = json!({ "pickup": at(0), "destination": at(600), "pickup_at": PICKUP_AT });
    text(&post_keyed(key, rider, "/v1/bookings", body).await, "booking_id")
}

/// Drives a rider for 600 m in half a minute, and checks the receipt.
async fn ride(rider: &Party) {
    let body = json!({ "name": "dee", "vehicle": { "type": "SEDAN" }, "kyc_verified": true });
    let id = text(&post(&Party::Nobody, "/v1/drivers", body).await, "driver_id");
    let (path, driver) = (format!("/v1/drivers/{id}"), Party::Driver(id));
    let ping = async |north_m| {
        let mut position = at(north_m);
        position["ts"] = now_ms().into();
        post(&driver, &format!("{path}/location"), position).await;
        sleep(Duration::from_secs(1)).await;
    };
    post(&driver, &format!("{path}/online"), json!({})).await;
    ping(0).await;
    post(rider, "/v1/bookings", json!({ "pickup": at(0), "destination": at(600) })).await;
    let offer = poll_until("the driver has an offer", async || {
        ping(0).await;
        get(&format!("{path}/offers")).await["offers"].get(0).cloned()
    });
    let accept = json!({ "offer_id": offer.await["offer_id"] });
    let trip = text(&post(&driver, "/v1/trips/accept", accept).await, "trip_id");
    post(&driver, &format!("/v1/trips/{trip}/start"), json!({})).await;
    let started_ms = now_ms();
    // The car stands for some seconds at both ends, so that the meter sees them.
    for second in 0..38_u32 {
        ping((second.clamp(4, 34) - 4) * 20).await;
    }
    post(&driver, &format!("/v1/trips/{trip}/end"), json!({})).await;
    let ended_ms = now_ms();
    let receipt = get(&format!("/v1/trips/{trip}/receipt")).await;
    let summary = &receipt["trip_summary"];
    let is_near =
        |value: &Value, right: u64, by| value.as_u64().expect("a number").abs_diff(right) <= by;
    assert!(is_near(&receipt["ended_at_ms"], ended_ms, 2_000), "{receipt}");
    assert!(is_near(&summary["duration_sec"], (ended_ms - started_ms) / 1_000, 2), "{receipt}");
    assert!(
        (0.55..0.61).contains(&summary["distance_km"].as_f64().expect("a number")),
        "{receipt}"
    );
    assert_eq!(summary["review_reason"], Value::Null, "{receipt}");
}

/// Puts the machines into each of these states, the last one for over a minute, and then corrects
/// them.
fn leaves_no_harm(states: &'static [Machines]) {
    let sink = Arc::new(SimulatedSink::new(1));
    sink.end_faults();
    let plan = ClusterSpec { sink: Some(Arc::clone(&sink)), ..quiet_plan(1, &[]) };
    let (set, wanted) = sync_channel::<Machines>(1);
    let step = move |sim: &mut turmoil::Sim<'_>, cluster: &Cluster| {
        for (node, error_ms) in wanted.try_recv().into_iter().flatten().enumerate() {
            cluster.set_clock(node, error_ms.unwrap_or(0));
            match (cluster.on().contains(&node), error_ms) {
                (true, None) => drop(cluster.crash(sim, node, 0)),
                (false, Some(_)) => cluster.restart(sim, node),
                _ => {}
            }
        }
    };
    let story = async move || {
        open(&[0, 1, 2]).await;
        let tap = json!({ "entries": [{ "n": 0, "raised": { "caller": { "name": "ada" } } }] });
        for (path, body) in [("/v1/sos/1", tap), ("/v1/sos/1/close", json!({ "taps": 1 }))] {
            assert_eq!(sos_once(0, ATTEMPT_TIMEOUT, ("POST", path, Some(&body))).await?.0, 201);
        }
        let (mut riders, mut bookings) = (Vec::new(), Vec::new());
        for _ in 0..RIDERS {
            let rider = new_rider().await;
            bookings.push(book_later(1, &rider).await);
            riders.push(rider);
        }

        for state in states {
            set.send(*state)?;
            sleep(Duration::from_secs(5)).await;
        }
        // Nodes look for old emergencies once a minute.
        sleep(Duration::from_secs(60)).await;
        for rider in &riders {
            bookings.push(book_later(2, rider).await);
        }
        set.send([Some(0); 3])?;
        sleep(Duration::from_secs(10)).await;

        for (n, rider) in riders.iter().enumerate() {
            assert_eq!(book_later(1, rider).await, bookings[n], "a repeat gets the first response");
            bookings.push(book_later(3, rider).await);
        }
        ride(&riders[0]).await;
        let events = sink.events();
        for id in bookings {
            let booking = get(&format!("/v1/bookings/{id}")).await;
            assert_eq!(booking["status"], "SCHEDULED", "{booking}");
            assert!(
                booking["updated_at_ms"].as_u64().expect("a number").abs_diff(now_ms()) < ms(),
                "{booking}"
            );
            assert!(
                events.iter().any(|it| json!(it).to_string().contains(&id)),
                "no event of {id}"
            );
        }
        for node in 0..3 {
            let (_, incident) = sos_once(node, ATTEMPT_TIMEOUT, ("GET", "/v1/sos/1", None)).await?;
            assert_eq!([&incident["state"], &incident["name"]], ["CLOSED", "ada"], "{incident}");
        }
        Ok(())
    };
    visit_plan(plan, LONGEST, step, || Box::pin(async move { story().await }));
}

#[test]
fn after_a_power_cut_one_of_two_nodes_starts_a_day_ahead() {
    leaves_no_harm(&[[None; 3], [Some(DAY_MS), Some(0), None]]);
}

#[test]
fn a_node_restarts_a_year_ahead_while_another_is_down() {
    leaves_no_harm(&[[None, Some(0), None], [Some(YEAR_MS), Some(0), None]]);
}

#[test]
fn the_clock_of_a_running_node_jumps_a_year_ahead() {
    leaves_no_harm(&[[Some(YEAR_MS), Some(0), Some(0)]]);
}

#[test]
fn a_time_server_sets_all_clocks_a_year_back_and_then_ahead() {
    leaves_no_harm(&[[Some(-YEAR_MS); 3], [Some(YEAR_MS); 3]]);
}
