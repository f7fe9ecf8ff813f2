//! Many offers of one booking at once. One driver gets it, and the others are free at once. After a
//! cancel, no phone receives an offer of the booking.

use crate::support::nodes::Cluster;
use crate::support::people::Caller;
use futures_util::future::join_all;
use parking_lot::Mutex;
use proto::{DriverId, RiderId};
use samples::tiers::count_for_tier;
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;
use testkit::{LatLng, Phone, SQUARE, eventually, north_of, now_ms};
use tokio::task::JoinHandle;
use tokio::time::sleep;

/// Number of drivers who are offered one booking at once.
const DRIVERS: usize = 50;
/// Offers last longer than all waits here. So none of them ends by itself.
const FAN_OUT: &[&str] =
    &["--set=policy.max_offers_per_attempt=50", "--set=policy.offer_ttl_ms=600000"];

/// Registers a driver and puts them on duty.
async fn on_duty(cluster: &Cluster, name: &str) -> String {
    let driver = cluster.at(cluster.any()).register_driver(name, json!({})).await.text("driver_id");
    let online = format!("POST /v1/drivers/{driver}/online");
    cluster.request(cluster.any(), &online).send().await.expect(200);
    driver
}

/// Creates drivers on duty around a place, and waits until all are found there.
async fn create_drivers(cluster: &Cluster, count: usize, (lat, lng): LatLng) -> Vec<String> {
    let one = async |n: usize| on_duty(cluster, &format!("driver {n} of {count}")).await;
    let drivers = join_all((0..count).map(one)).await;
    let nearby = format!("/v1/nearby?lat={lat}&lng={lng}&radius_m=1000&limit=200&free_only=true");
    eventually("all drivers are found", async || {
        let fix = |(n, driver): (usize, &String)| {
            let (lat, lng) = north_of((lat, lng), 5.0 * f64::from(u8::try_from(n).unwrap()));
            json!({ "driver_id": driver, "lat": lat, "lng": lng, "ts": now_ms() })
        };
        let positions: Value = drivers.iter().enumerate().map(fix).collect();
        cluster
            .request(cluster.any(), "PUT /v1/drivers/location")
            .json(&positions)
            .send()
            .await
            .expect(202);
        let found = cluster.get(cluster.any(), &nearby).await.expect(200);
        (found.json["drivers"].as_array()?.len() >= count).then_some(())
    })
    .await;
    drivers
}

async fn is_free(cluster: &Cluster, driver: &str) -> bool {
    let read = cluster.get(cluster.any(), &format!("/v1/drivers/{driver}")).await;
    read.json["can_accept_bookings"] == true
}

#[tokio::test]
async fn exactly_one_of_fifty_concurrent_accepts_wins_and_the_other_drivers_are_freed() {
    let cluster = Cluster::start_alone(3, FAN_OUT).await;
    let drivers = create_drivers(&cluster, DRIVERS, SQUARE).await;
    let mut phones = Vec::new();
    for driver in &drivers[..6] {
        phones.push(cluster.phone(cluster.any(), driver).await);
    }
    let rider = cluster.rider_at(2, "ada").await;
    let booked_at = now_ms();
    let booking = cluster.book(&rider, SQUARE).await;
    let path = format!("/v1/bookings/{booking}");
    eventually("all drivers are offered the booking", async || {
        let read = cluster.get(cluster.any(), &path).await.expect(200);
        (read.json["dispatch_attempts"][0]["offers_pending"] == DRIVERS).then_some(())
    })
    .await;
    println!("{DRIVERS} offers are recorded {} ms after the booking", now_ms() - booked_at);
    let offered = async |driver: &String| cluster.wait_for_offer(driver).await;
    let offers = join_all(drivers.iter().map(offered)).await;
    println!("{DRIVERS} drivers have an offer {} ms after the booking", now_ms() - booked_at);

    let accept = |(driver, offer): (&String, &Value)| {
        let request =
            cluster.request(cluster.any(), "POST /v1/trips/accept").driver(driver).key("yes");
        request.json(&json!({ "offer_id": offer["offer_id"] })).send()
    };
    let responses = join_all(drivers.iter().zip(&offers).map(accept)).await;
    let responded_at = now_ms();
    let won: Vec<usize> = (0..DRIVERS).filter(|n| responses[*n].status == 201).collect();
    assert_eq!(won.len(), 1, "one driver has the booking");
    let others = responses.iter().filter(|response| response.status != 201);
    for response in others {
        let refused = (response.status, response.json["code"].as_str());
        assert!([(410, Some("OFFER_TAKEN")), (409, Some("OFFER_EXPIRED"))].contains(&refused));
    }
    let winner = &drivers[won[0]];
    let losers: Vec<&String> = drivers.iter().filter(|driver| *driver != winner).collect();
    eventually("the losers are free", async || {
        let free = join_all(losers.iter().map(|driver| is_free(&cluster, driver))).await;
        free.into_iter().all(|free| free).then_some(())
    })
    .await;
    println!("the losers are free {} ms after the last response", now_ms() - responded_at);
    assert!(!is_free(&cluster, winner).await);
    for (phone, driver) in phones.iter_mut().zip(&drivers) {
        if driver != winner {
            let offer = phone.wait_for("offer").await;
            let ended = phone.wait_for("offer_ended").await;
            assert_eq!(ended["offer_id"], offer["offer_id"]);
        }
    }

    let read = cluster.get(cluster.any(), &path).await.expect(200).json;
    assert_eq!((&read["status"], &read["driver_id"]), (&json!("ASSIGNED"), &json!(winner)));
    let counted = |status: &str| {
        let offers = read["offers"].as_array().unwrap();
        offers.iter().filter(|offer| offer["status"] == status).count()
    };
    assert_eq!((counted("ACCEPTED"), counted("CANCELLED")), (1, DRIVERS - 1));
    let attempts = read["dispatch_attempts"].as_array().unwrap();
    assert_eq!(attempts.len(), 1, "{attempts:?}");
    assert_eq!(attempts[0]["status"], "ASSIGNED");
    assert_eq!(
        (&attempts[0]["offers_created"], &attempts[0]["offers_pending"]),
        (&json!(DRIVERS), &json!(0))
    );

    let trip = read["trip_id"].as_str().unwrap();
    cluster.step(winner, trip, &["arrive", "start", "end"]).await;
}

/// Number of drivers whose phones are watched.
const WATCHED_PHONES: usize = 12;
/// Maximum number of bookings that are cancelled, until enough of them had open offers.
const ROUNDS_MAX: u64 = 300;
/// Time in which a test has read what was written before the acknowledgement, if the machine runs
/// its tasks.
const READ_TIMEOUT: Duration = Duration::from_millis(10);
/// A cluster gives up a push to a phone after this time, in milliseconds. If the machine has paused
/// the phone's node, the push arrives later all the same.
const PUSH_TIMEOUT_MS: u64 = 500;

/// Bookings whose cancel was acknowledged in time, and offers of them that a phone received after
/// that.
#[derive(Default)]
struct Watch {
    cancelled_in_time: BTreeSet<String>,
    late: Vec<String>,
    shown: usize,
}

/// Reads all messages to a phone.
fn watch(mut phone: Phone, seen: Arc<Mutex<Watch>>) -> JoinHandle<()> {
    tokio::spawn(async move {
        loop {
            let Some(message) = phone.recv_timeout(Duration::from_secs(120)).await else { return };
            if message["type"] == "offer" {
                let booking = message["booking_id"].as_str().unwrap().to_owned();
                let mut seen = seen.lock();
                seen.shown += 1;
                if seen.cancelled_in_time.contains(&booking) {
                    seen.late.push(booking);
                }
            }
        }
    })
}

/// Waits until the phones have read what was written so far. If a sleep ends late, tasks had to
/// wait for the machine, and messages may be unread.
async fn phones_have_read() {
    eventually("a sleep ends in time", async || {
        let began_ms = now_ms();
        sleep(READ_TIMEOUT).await;
        (Duration::from_millis(now_ms() - began_ms) < 2 * READ_TIMEOUT).then_some(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn after_a_cancel_is_acknowledged_no_phone_is_shown_an_offer_of_the_booking() {
    let cluster = Cluster::start(3, FAN_OUT).await;
    let drivers = create_drivers(&cluster, WATCHED_PHONES, SQUARE).await;
    let seen = Arc::new(Mutex::new(Watch::default()));
    let mut watchers = Vec::new();
    for driver in &drivers {
        let phone = cluster.phone(cluster.any(), driver).await;
        watchers.push(watch(phone, Arc::clone(&seen)));
    }
    let rider = cluster.rider_at(1, "ada").await;
    let mut out = 0;
    let mut in_time = 0;
    let mut chance = 7_u64;
    for round in 0..ROUNDS_MAX {
        if out > count_for_tier(10, 30) && seen.lock().shown > 10 && in_time > 0 {
            break;
        }
        if round % 10 == 0 {
            for driver in &drivers {
                cluster.ping(driver, SQUARE).await;
            }
        }
        let booked_at = now_ms();
        let booking = cluster.book(&rider, SQUARE).await;
        chance = chance.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        // The range grows, because a slow machine makes its offers later.
        sleep(Duration::from_millis((chance >> 33) % (30 + 2 * round).min(200))).await;
        let path = format!("/v1/bookings/{booking}/cancel");
        let cancelled = cluster.post(&path, Caller::Rider(&rider), &json!({})).await.expect(200);
        let is_in_time = now_ms() - booked_at < PUSH_TIMEOUT_MS;
        let offers = cancelled.json["offers"].as_array().unwrap();
        out += usize::from(!offers.is_empty());
        phones_have_read().await;
        if is_in_time {
            in_time += usize::from(!offers.is_empty());
            seen.lock().cancelled_in_time.insert(booking.clone());
        }
        let before = async |driver: &String| {
            let path = format!("/v1/drivers/{driver}/offers");
            cluster.get(cluster.any(), &path).await.expect(200).json["offers"].clone()
        };
        for offers in join_all(drivers.iter().map(before)).await {
            assert_eq!(offers, json!([]), "in round {round}, after {booking} was cancelled");
        }
    }
    sleep(Duration::from_millis(500)).await;
    watchers.iter().for_each(JoinHandle::abort);
    let seen = seen.lock();
    println!("{out} bookings were cancelled with open offers, {} offers shown", seen.shown);
    println!("{in_time} of these were cancelled before the cluster gave up any push");
    assert!(out > 10 && seen.shown > 10, "{out} rounds with offers, {} shown", seen.shown);
    assert!(in_time > 0, "no cancel of an open offer was acknowledged in time");
    assert_eq!(seen.late, [""; 0], "offers shown after the cancel was acknowledged");
}

#[tokio::test]
async fn a_cancel_is_acknowledged_when_the_driver_is_free_though_the_drivers_node_is_paused() {
    let mut cluster = Cluster::start(3, &[]).await;
    let still = 3;
    let elsewhere = 2;
    let driver = cluster.free_driver_at(still, "dee", SQUARE).await;
    let mut phone = cluster.phone(elsewhere, &driver).await;
    let rider = cluster.rider_at(1, "ada").await;
    let booking = cluster.book(&rider, SQUARE).await;
    let offer = phone.wait_for("offer").await;
    cluster.pause(still);
    let cancel = format!("POST /v1/bookings/{booking}/cancel");
    let request = || cluster.request(elsewhere, &cancel).rider(&rider).key("no").json(&json!({}));
    let cancelled = request().send().await.expect(200);
    let path = format!("/v1/drivers/{driver}");
    let read = cluster.get(elsewhere, &path).await.expect(200);
    assert_eq!(read.json["current_offer_id"], Value::Null, "{}", read.text);
    assert_eq!(request().send().await.expect(200).json, cancelled.json);
    cluster.resume(still);
    assert_eq!(phone.wait_for("offer_ended").await["offer_id"], offer["offer_id"]);
    cluster.wait_until_converged().await;
    cluster.wait_for_field(&path, "can_accept_bookings", true).await;
}

/// Returns the nodes that should have a replica of an id's partition.
async fn replicas(cluster: &Cluster, id: &str) -> Vec<u64> {
    let found = cluster.get(1, &format!("/v1/cluster/lookup?key={id}")).await.expect(200).json;
    let all = cluster.partitions(1).await.unwrap();
    let of = all.iter().find(|partition| found["group"] == partition.group).unwrap();
    of.wanted.clone()
}

#[tokio::test]
async fn a_cancel_with_an_unreachable_driver_is_refused_until_the_driver_is_free() {
    let mut cluster = Cluster::start(5, &[]).await;
    cluster.wait_until_balanced().await;
    // These nodes have a majority of the driver's partition, and no replica of the rider's.
    let away = [4, 5];
    let mut driver = None;
    let mut rider = None;
    for n in 0..500 {
        let name = format!("dee {n}");
        let of = replicas(&cluster, &DriverId::of_name(&name).to_string()).await;
        if driver.is_none() && away.iter().all(|node| of.contains(node)) {
            driver = Some(name);
        }
        let name = format!("ada {n}");
        let of = replicas(&cluster, &RiderId::of_name(&name).to_string()).await;
        if rider.is_none() && away.iter().all(|node| !of.contains(node)) {
            rider = Some(name);
        }
        if driver.is_some() && rider.is_some() {
            break;
        }
    }
    let driver = on_duty(&cluster, &driver.unwrap()).await;
    let request =
        cluster.request(1, "POST /v1/riders").json(&json!({ "name": rider, "external_id": rider }));
    let rider = request.send().await.expect(201).text("rider_id");
    cluster.ping(&driver, SQUARE).await;
    let booking = cluster.book(&rider, SQUARE).await;
    cluster.wait_for_offer(&driver).await;

    away.iter().for_each(|node| cluster.pause(*node));
    let path = format!("/v1/bookings/{booking}");
    let cancel = |cluster: &Cluster| {
        let request = cluster.request(1, &format!("POST {path}/cancel")).rider(&rider);
        request.key("no").json(&json!({}))
    };
    eventually("the cancel is recorded", async || {
        cancel(&cluster).send_once().await.problem(503, "RETRY");
        let read = cluster.get(1, &path).await;
        (read.json["status"] == "CANCELLED").then_some(())
    })
    .await;
    cancel(&cluster).send_once().await.problem(503, "RETRY");
    away.iter().for_each(|node| cluster.resume(*node));
    let cancelled = cancel(&cluster).send().await.expect(200);
    assert_eq!(cancelled.json["status"], "CANCELLED");
    let before = cluster.get(1, &format!("/v1/drivers/{driver}/offers")).await.expect(200);
    assert_eq!(before.json["offers"], json!([]));
    cluster.wait_until_converged().await;
}
