//! A planned move keeps the bookings without a driver, and the loss of a region keeps the steps
//! that drivers saw confirmed.

use super::copies::wait_for_status;
use super::{Copies, Regions, assert_redirected, wait_for_takeover};
use crate::support::nodes::Cluster;
use futures_util::future::join_all;
use futures_util::{StreamExt as _, stream};
use parking_lot::Mutex;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::time::Duration;
use testkit::{
    Client, SQUARE, WAIT_TIMEOUT, booking_body, eventually, merged, north_of, now_ms, text, within,
};
use tokio::time::sleep;

const RIDES: usize = 200;
const CARS: usize = 20;
/// The search for a ride for later begins so long before its pickup, in milliseconds.
const LEAD_MS: u64 = 1_200_000;

/// Returns a booking whose search begins in so many milliseconds.
pub(super) fn opening_in(ms: u64, payment_method: &str) -> Value {
    let at = jiff::Timestamp::from_millisecond((now_ms() + LEAD_MS + ms).cast_signed()).unwrap();
    merged(
        booking_body(SQUARE),
        json!({ "pickup_at": at.to_string(), "payment_method": payment_method }),
    )
}

pub(super) async fn allow_rides_for_later(region: &Cluster) {
    region
        .set_policy(json!({ "schedule_lead_ms": LEAD_MS, "payment_methods": ["CASH", "WALLET"] }))
        .await;
}

/// Serves each offer at once, and counts the rides of each booking, until all bookings had one.
async fn drive(node: &Client, driver: &str, rides: &Mutex<BTreeMap<String, usize>>) {
    node.go_online(driver, SQUARE).await;
    while rides.lock().len() < RIDES {
        node.ping(driver, SQUARE).await;
        let offers = node.read(&format!("/v1/drivers/{driver}/offers")).await;
        let Some(offer) = offers["offers"].get(0) else {
            sleep(Duration::from_millis(200)).await;
            continue;
        };
        let accepted = node.try_accept(driver, offer).await;
        if accepted.status == 201 {
            let trip = accepted.text("trip_id");
            node.step(driver, &trip, &["start", "end"]).await;
            node.try_step(driver, &trip, "cash", &json!({ "paid": true })).await.expect(200);
            *rides.lock().entry(accepted.text("booking_id")).or_default() += 1;
        }
    }
}

#[tokio::test]
async fn each_ride_for_later_is_served_once_although_a_node_of_each_region_dies_during_the_move() {
    let mut regions = Regions::of(3).await;
    allow_rides_for_later(&regions.one).await;
    let old = &regions.one.at(1);
    // Some search already when the city moves, and the others begin during the move or after it.
    let book = |n: usize| async move {
        let rider = old.rider(&format!("rider {n}")).await;
        old.book_with(&rider, &opening_in(n as u64 * 100, "CASH")).await
    };
    let bookings: Vec<String> = stream::iter(0..RIDES).map(book).buffered(8).collect().await;

    regions.tool(&regions.two, &["take", "1"]).await;
    let has_begun = |node: &u64| regions.one.read_log(*node).contains("transferred bookings");
    let sender =
        eventually("the first bookings have moved", async || (1..=3).find(has_begun)).await;
    regions.one.kill(sender);
    regions.two.kill(3);

    let (old, new) = (regions.one.at(regions.one.any()), &regions.two.at(1));
    let rides = &Mutex::default();
    let cars = (0..CARS).map(|n| async move {
        let driver = new.register_driver(&format!("driver {n}"), json!({})).await.text("driver_id");
        drive(new, &driver, rides).await;
    });
    tokio::time::timeout(6 * WAIT_TIMEOUT, join_all(cars)).await.expect("all bookings get a car");
    for booking in &bookings {
        let path = format!("/v1/bookings/{booking}");
        assert_eq!(rides.lock().get(booking), Some(&1), "{booking}");
        assert_eq!(new.read(&path).await["status"], "PAID", "{booking}");
        let moved = async || Some(old.get(&path).await).filter(|it| it.status != 200);
        assert_redirected(&eventually("the old region names the new one", moved).await, 2);
    }
    for region in [&old, new] {
        assert_eq!(region.events("&topic=booking.cancelled").await, [] as [Value; 0]);
    }
}

#[tokio::test]
async fn a_call_that_waits_for_a_car_follows_its_city_and_gets_one_there() {
    let regions = Regions::start().await;
    let (one, two) = (regions.one.at(1), regions.two.at(1));
    let call = merged(booking_body(SQUARE), json!({ "by_staff": true }));
    let booking = one.book_with(&one.rider("ada").await, &call).await;
    let path = format!("/v1/bookings/{booking}");

    regions.tool(&regions.two, &["take", "1"]).await;
    assert_eq!(wait_for_status(&regions.two, &path, 200).await["status"], "PENDING");
    assert_eq!(wait_for_status(&regions.one, &path, 421).await["region"], 2);
    let driver = two.free_driver("dee", SQUARE).await;
    assert_eq!(two.accepted_trip(&driver).await["booking_id"], booking);
}

#[tokio::test]
async fn a_ride_for_later_follows_its_city_there_and_back_and_its_wallet_stays() {
    let regions = Regions::start().await;
    allow_rides_for_later(&regions.one).await;
    let (one, two) = (regions.one.at(1), regions.two.at(1));
    let ada = one.rider("ada").await;
    let credit = json!({ "kind": "CREDIT", "amount_minor": 5_000, "currency": "EUR" });
    one.with_key("1").post(&format!("/v1/riders/{ada}/wallet"), &credit).await.expect(201);
    let booking = one.book_with(&ada, &opening_in(3_600_000, "WALLET")).await;
    let path = format!("/v1/bookings/{booking}");
    let link = one.as_rider(&ada).post(&format!("{path}/link"), &json!({})).await.text("url");
    let (_, link) = link.split_once('#').unwrap();

    let (status, out, stderr) = regions.run(&regions.two, &["take", "1"]).await;
    assert!(status == 0 && out.contains("50.00 EUR in wallets of region 1"), "{out}{stderr}");
    let moved = wait_for_status(&regions.two, &path, 200).await;
    assert_eq!([&moved["status"], &moved["payment_method"]], ["SCHEDULED", "WALLET"]);
    wait_for_status(&regions.one, &path, 421).await;
    let (by_ada, note) = (one.as_rider(&ada), json!({ "note": "gate 2" }));
    assert_redirected(&by_ada.post(&format!("{path}/cancel"), &json!({})).await, 2);
    assert_redirected(&by_ada.patch(&path, &note).await, 2);
    assert_redirected(&by_ada.get(&format!("{path}/stream")).await, 2);
    assert_redirected(&by_ada.get(&format!("/v1/cars?lat={}&lng={}", SQUARE.0, SQUARE.1)).await, 2);
    assert_eq!(by_ada.read(&format!("/v1/riders/{ada}/bookings")).await["bookings"], json!([]));
    assert_redirected(&one.with_token(link).get("/v1/track").await, 2);
    assert_eq!(two.with_token(link).read("/v1/track").await["status"], "SCHEDULED");
    two.as_rider(&ada).patch(&path, &note).await.expect(200);

    regions.tool(&regions.one, &["take", "1"]).await;
    let back = wait_for_status(&regions.one, &path, 200).await;
    assert_eq!([&back["status"], &back["note"]], ["SCHEDULED", "gate 2"]);
    assert_eq!(wait_for_status(&regions.two, &path, 421).await["region"], 1);
    by_ada.post(&format!("{path}/cancel"), &json!({})).await.expect(200);
}

#[tokio::test]
async fn a_ride_for_later_stays_with_a_rider_whom_the_other_region_may_not_store_and_operators_see_it()
 {
    let regions = Regions::start().await;
    regions.keep_people_in_region_one().await;
    allow_rides_for_later(&regions.one).await;
    let one = regions.one.at(1);
    let booking = one.book_with(&one.rider("ada").await, &opening_in(3_600_000, "CASH")).await;
    regions.tool(&regions.two, &["take", "1"]).await;
    within(2 * WAIT_TIMEOUT, "the lag grows", async || {
        let metrics = one.get("/metrics").await.text;
        let lag =
            metrics.lines().find_map(|line| line.split_once(r#"other="2",of="bookings"} "#))?.1;
        (lag.parse::<f64>().ok()? > 0.0).then_some(())
    })
    .await;
    assert!(regions.one.read_log(1).contains("`copies_to` keeps the riders"));
    assert_eq!(one.read(&format!("/v1/bookings/{booking}")).await["status"], "SCHEDULED");
}

#[tokio::test]
async fn a_step_that_a_phone_saw_confirmed_survives_its_region_without_any_exchange() {
    let mut regions = Regions::start().await;
    let one = regions.one.at(1).with_header("x-backup", "true");
    let mut rides = Vec::new();
    let kinds: [(&[&str], _); 7] = [
        (&[], Some("DRIVER_ASSIGNED")),
        (&["arrive"], Some("DRIVER_ARRIVED")),
        (&["arrive", "start"], Some("IN_PROGRESS")),
        (&["start", "pause"], Some("PAUSED")),
        (&["start", "pause", "resume"], Some("IN_PROGRESS")),
        (&["arrive", "start", "end"], None),
        (&["cancel"], None),
    ];
    for (n, (steps, status)) in (0_u8..).zip(kinds) {
        let at = north_of(SQUARE, f64::from(n) * 20_000.0);
        let driver = one.free_driver(&format!("driver {n}"), at).await;
        one.book(&one.rider(&format!("rider {n}")).await, at).await;
        let mut phone = Copies::default();
        let mut trip = one.accepted_trip(&driver).await;
        phone.apply(&trip["backup"]);
        for step in steps {
            trip = one.try_step(&driver, &text(&trip["trip_id"]), step, &json!({})).await.ok();
            phone.apply(&trip["backup"]);
        }
        assert_eq!(phone.0.len(), 1, "each copy replaces the one before: {:?}", phone.0.keys());
        rides.push((driver, trip, phone, status));
    }
    regions.one.kill(1);

    regions.tool(&regions.two, &["take", "1"]).await;
    wait_for_takeover(&regions.two, 2).await;
    for (driver, confirmed, mut phone, status) in rides {
        phone.back_up(&regions.two, &driver).await;
        let path = format!("/v1/trips/{}", text(&confirmed["trip_id"]));
        let found = regions.two.at(1).as_driver(&driver).get(&path).await;
        match status {
            Some(status) => {
                assert_eq!(found.json["status"], status, "{}", found.text);
                assert_eq!(found.json["transitions"], confirmed["transitions"]);
            }
            // An ended trip is not under way again, so nobody can end it and charge it a second
            // time.
            None => assert_redirected(&found, 1),
        }
    }
}
