//! What riders and the desk see of a car that is late or silent, and of a call that opens late.

use crate::firm::{Firm, LANDLINE};
use crate::support::solo_with_clock;
use crate::tracking::{north, ride};
use proto::units::Clock;
use serde_json::{Value, json};
use std::sync::atomic::Ordering;
use testkit::{booking_body, merged, read_stream_until, text};

const HERE: (f64, f64) = (40.75, -73.98);
const ADA: &str = "+358401230001";

impl Firm {
    /// Waits until the desk's list of jobs contains these words.
    async fn desk_shows(&self, words: &str) {
        let mut jobs = self.operator().request("GET /v1/live?layers=jobs").stream().await;
        read_stream_until(&mut jobs, words).await;
    }
}

#[tokio::test]
async fn a_job_is_late_three_minutes_after_the_arrival_that_its_driver_has_promised() {
    let (node, _) = solo_with_clock("").await;
    let ada = node.rider("ada").await;
    // This is 101 s away.
    let dee = node.free_driver("dee", (HERE.0 + 0.004_17, HERE.1)).await;
    node.ride(&ada, &dee, &booking_body(HERE)).await;

    let mut jobs = node.request("GET /v1/live?layers=jobs").stream().await;
    let events = read_stream_until(&mut jobs, "\"driver_name\":\"dee\"").await;
    let number = |field: &str| {
        let (_, rest) = events.rsplit_once(&format!("\"{field}\":")).unwrap();
        rest[..rest.find(',').unwrap()].parse::<u64>().unwrap()
    };
    let late_after_s = (number("late_at_ms") - number("created_at_ms")) / 1_000;
    // The search and the offer take a moment too.
    assert!((281..291).contains(&late_after_s), "{late_after_s}");
    node.stop().await;
}

#[tokio::test]
async fn a_call_that_opens_after_a_downtime_searches_for_the_rest_of_its_hour() {
    let (node, clock) = solo_with_clock("").await;
    let pickup_at = api::rfc3339(clock.wall().plus_ms(16 * 60_000));
    let mut paths = Vec::new();
    for (name, by_staff) in [("ada", true), ("bob", false)] {
        let later: Value = json!({ "by_staff": by_staff, "pickup_at": pickup_at });
        let body = merged(booking_body(HERE), later);
        paths
            .push(format!("/v1/bookings/{}", node.book_with(&node.rider(name).await, &body).await));
    }
    clock.pass(23 * 60);
    node.wait_for_field(&paths[1], "status", "REQUEST_EXPIRED").await;
    node.wait_for_field(&paths[0], "status", "PENDING").await;
    node.accepted_trip(&node.free_driver("dee", HERE).await).await;
    node.stop().await;
}

#[tokio::test]
async fn each_screen_says_that_a_phone_is_silent_and_the_rider_gets_another_car() {
    let firm = Firm::open("--set policy.fresh_ms=10000").await;
    let (ada, dee) = (firm.rider("Ada", ADA).await, firm.driver("Dee", 400).await);
    let trip = firm.operator().ride(&ada, &dee, &ride(0, 2_000, json!({}))).await;
    let (rider, path) = (firm.user("rider", &ada), format!("/v1/trips/{}", trip.trip));
    let another_car = format!("{path}/another-car");
    let coming = rider.read(&path).await;
    assert!(coming["eta_sec"].is_u64() && coming["car_silent"].is_null(), "{coming}");
    rider.post(&another_car, &json!({})).await.problem(409, "WAIT_LONGER");
    let link = firm.link(&text(&coming["booking_id"])).await;

    firm.clock.pass(150);
    firm.clock.by_ms.fetch_add(150_000, Ordering::Relaxed);
    assert!(rider.wait_for_field(&path, "car_silent", true).await["eta_sec"].is_null());
    assert_eq!(firm.track(&link).await.ok()["car_silent"], true);
    firm.desk_shows(r#""silent":true"#).await;

    let lost = rider.post(&another_car, &json!({})).await.ok();
    assert!(lost["status"] == "CANCELLED" && lost["replaced_by"].is_string(), "{lost}");
    let eve = firm.driver("Eve", 2_000).await;
    assert_eq!(firm.operator().accepted_trip(&eve).await["follows_lost_car"], true);
    firm.node.stop().await;
}

#[tokio::test]
async fn the_desk_sees_a_car_that_has_left_the_pickup_without_a_start() {
    let firm = Firm::open("").await;
    let (ada, dee) = (firm.rider("Ada", ADA).await, firm.driver("Dee", 0).await);
    firm.operator().ride(&ada, &dee, &ride(0, 2_000, json!({}))).await.step(&["arrive"]).await;
    firm.clock.pass(60);
    firm.user("driver", &dee).ping(&dee, north(800)).await;
    firm.desk_shows(r#""left_without_start":true"#).await;
    firm.node.stop().await;
}

#[tokio::test]
async fn the_desk_and_support_see_an_sms_that_was_accepted_but_not_delivered() {
    let firm = Firm::open("").await;
    let office = firm.operator();
    let (ada, dee) = (firm.rider("Ada", LANDLINE).await, firm.driver("Dee", 0).await);
    office.ride(&ada, &dee, &ride(0, 2_000, json!({ "by_staff": true }))).await;
    firm.desk_shows(r#""sms_failed":true"#).await;
    assert!(office.get("/metrics").await.text.contains(r#"channel="sms",outcome="undelivered""#));

    let raised = json!({ "caller": { "contacts": [{ "phone": LANDLINE }] } });
    let tap = json!({ "entries": [{ "n": 0, "raised": raised }] });
    firm.user("rider", &ada).post("/v1/sos/1", &tap).await.expect(201);
    testkit::until("the contact's SMS has failed", async || {
        office.read("/v1/sos/1").await["deliveries"].to_string().contains("undelivered, code 30006")
    })
    .await;
    firm.node.stop().await;
}
