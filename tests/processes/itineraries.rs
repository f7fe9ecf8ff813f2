//! Bookings for later, shared rides and deliveries on three nodes, which die meanwhile.

use crate::support::emulator::{Emulator, reconcile};
use crate::support::nodes::{Cluster, table_from};
use crate::support::people::Caller;
use futures_util::future::join_all;
use serde_json::{Value, json};
use testkit::{SQUARE, booking_body, eventually, north_of, now_ms};

const LONG_TIMEOUT_FLAGS: [&str; 2] =
    ["--set=policy.booking_ttl_ms=600000", "--set=policy.fresh_ms=600000"];

impl Cluster {
    /// Creates a free driver who takes shared rides and deliveries.
    async fn van(&self, home: u64, stem: &str) -> String {
        let driver = self.free_driver_at(home, stem, SQUARE).await;
        let van = json!({ "vehicle": { "type": "SEDAN", "boxes": 8, "capabilities": ["shared"] } });
        self.request(self.any(), &format!("PATCH /v1/drivers/{driver}"))
            .json(&van)
            .send()
            .await
            .expect(200);
        driver
    }

    async fn book_with(&self, rider: &str, field: &str, value: Value) -> String {
        let mut body = booking_body(SQUARE);
        body[field] = value;
        self.post("/v1/bookings", Caller::Rider(rider), &body).await.expect(201).text("booking_id")
    }
}

#[tokio::test]
async fn bookings_for_later_open_once_although_the_leader_and_then_all_nodes_die() {
    let mut cluster = Cluster::start(
        3,
        &["--partitions=1", "--set=policy.schedule_lead_ms=902000", LONG_TIMEOUT_FLAGS[0]],
    )
    .await;
    let mut bookings = Vec::new();
    // They are due one after the other, for four seconds. None is due before it is stored.
    for n in 0..20 {
        let rider = cluster
            .post("/v1/riders", Caller::Nobody, &json!({ "name": format!("ada {n}") }))
            .await;
        let at =
            jiff::Timestamp::from_millisecond((now_ms() + 907_000 + 200 * n).try_into().unwrap());
        let at = json!(at.unwrap().to_string());
        bookings
            .push(cluster.book_with(&rider.expect(201).text("rider_id"), "pickup_at", at).await);
    }
    cluster.wait_for_field(&format!("/v1/bookings/{}", bookings[0]), "status", "PENDING").await;
    let leader = cluster.owner(&bookings[0]).await;
    cluster.kill(leader);
    cluster.wait_for_field(&format!("/v1/bookings/{}", bookings[8]), "status", "PENDING").await;
    cluster.restart(leader).await;
    cluster.kill_and_restart_all().await;
    for booking in &bookings {
        cluster.wait_for_field(&format!("/v1/bookings/{booking}"), "status", "PENDING").await;
    }
    let mut opened = eventually("each has its event", async || {
        let page = cluster.get(cluster.any(), "/v1/events?topic=booking.opened&wait_s=0").await;
        let ids = page.json["events"].as_array()?.iter().filter_map(|it| it["booking_id"].as_str());
        Some(ids.map(str::to_owned).collect::<Vec<_>>()).filter(|ids| ids.len() >= bookings.len())
    })
    .await;
    opened.sort();
    bookings.sort();
    assert_eq!(opened, bookings);
}

#[tokio::test]
async fn a_car_takes_a_further_rider_after_the_leader_of_its_driver_has_died() {
    let mut cluster = Cluster::start(3, &LONG_TIMEOUT_FLAGS).await;
    let driver = cluster.van(1, "dee").await;
    let (ada, bob) = (cluster.rider_at(2, "ada").await, cluster.rider_at(3, "bob").await);
    cluster.book_with(&ada, "share", json!(true)).await;
    let first = cluster.accept(&driver).await;
    cluster.step(&driver, &first, &["start"]).await;
    cluster.kill(1);
    cluster.book_with(&bob, "share", json!(true)).await;
    eventually("the new leader knows the itinerary", async || {
        cluster.ping(&driver, SQUARE).await;
        cluster.get(cluster.any(), &format!("/v1/drivers/{driver}/offers")).await.json["offers"]
            .get(0)
            .cloned()
    })
    .await;
    let second = cluster.accept(&driver).await;
    let stops =
        cluster.get(2, &format!("/v1/drivers/{driver}/itinerary")).await.expect(200).json["stops"]
            .take();
    assert_eq!(
        (stops.as_array().map(Vec::len), &stops[0]["trip_id"]),
        (Some(3), &json!(second)),
        "{stops}"
    );
    cluster.restart(1).await;
}

#[tokio::test]
async fn five_cars_take_the_twenty_parcels_of_a_shop_and_each_is_charged_once() {
    let emulator = Emulator::start(&[]).await;
    let flags = [
        LONG_TIMEOUT_FLAGS[0],
        LONG_TIMEOUT_FLAGS[1],
        "--set=policy.top_speed_kmh=0",
        "--set=policy.no_show_ms=1",
        &table_from("payments", emulator.file()),
    ];
    let cluster = Cluster::start(3, &flags).await;
    cluster.enable_card_payments().await;
    let shop = cluster.rider_at(2, "shop").await;
    emulator.save_card(&cluster, &shop, "pm_card_visa").await;
    let mut drivers = Vec::new();
    for n in 0..5 {
        drivers.push(cluster.van(1 + n % 3, &format!("dee {n}")).await);
    }
    let goods = json!({ "recipient": { "name": "bo", "phone": "555 0100" }, "boxes": 1 });
    join_all((0..20).map(|_| cluster.book_with(&shop, "delivery", goods.clone()))).await;
    let loads = join_all(drivers.iter().map(async |driver| {
        let mut trips = Vec::new();
        for _ in 0..4 {
            trips.push(cluster.accept(driver).await);
        }
        trips
    }))
    .await;
    let mut quotes = 0;
    for (driver, trips) in drivers.iter().zip(&loads) {
        for trip in trips {
            cluster.step(driver, trip, &["start"]).await;
            if *trip == loads[0][0] {
                cluster.ping(driver, north_of(SQUARE, 2_000.0)).await;
                cluster.step(driver, trip, &["pause"]).await;
                eventually("the wait is over", async || {
                    let path = format!("/v1/trips/{trip}/undeliverable");
                    (cluster.post(&path, Caller::Driver(driver), &json!({})).await.status == 200)
                        .then_some(())
                })
                .await;
            }
            let ended = cluster
                .post(&format!("/v1/trips/{trip}/end"), Caller::Driver(driver), &json!({}))
                .await
                .expect(200)
                .json;
            let paid = cluster
                .wait_for_field(
                    &format!("/v1/payments/{}", trip.replace("trp_", "pay_")),
                    "status",
                    "PAID",
                )
                .await;
            quotes += paid["total_minor"].as_u64().unwrap()
                / ended["estimated_fare_minor"].as_u64().unwrap();
        }
    }
    assert_eq!(quotes, 21);
    let (status, said) = reconcile(&cluster, &emulator).await;
    assert!(status == 0 && said.starts_with("charges: 20, refunds: 0, differences: 0"), "{said}");
    let books = cluster.get(1, "/v1/books").await.expect(200).json;
    let sums = books["partitions"]
        .as_array()
        .unwrap()
        .iter()
        .flat_map(|it| it["sums"].as_array().unwrap());
    assert_eq!(sums.map(|it| it["sum_minor"].as_i64().unwrap()).sum::<i64>(), 0, "{books}");
}
