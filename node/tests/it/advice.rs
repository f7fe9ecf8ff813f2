//! Advice to idle drivers where to wait.

use crate::support::solo_with_clock;
use domain::matching::advice::area_center;
use proto::Point;
use serde_json::{Value, json};
use testkit::{Client, Keys, Phone, SQUARE, north_of, place, until};

/// The phones of these tests send only one position, and answer no offer.
const LONG_TIMEOUTS: &str = "--set=policy.fresh_ms=600000 --set=policy.offer_ttl_ms=600000";
const IDLE_S: u64 = 601;

struct Car {
    id: String,
    phone: Phone,
}

impl Car {
    /// Puts a driver on duty so far north of the square, and waits until searches find them.
    async fn new(node: &Client, city: u16, name: &str, north_m: f64) -> Self {
        let id = node.register_driver(name, json!({ "city_id": city })).await.text("driver_id");
        let (lat, lng) = north_of(SQUARE, north_m);
        node.go_online(&id, (lat, lng)).await;
        let nearby = format!("/v1/nearby?lat={lat}&lng={lng}");
        until("the car is found", async || node.get(&nearby).await.text.contains(&id)).await;
        Self { phone: Phone::open(node, &id).await, id }
    }

    async fn expect_advice_to(&mut self, (lat, lng): (f64, f64)) {
        let center = area_center(Point::from_degrees(lat, lng).unwrap());
        let advice = self.phone.wait_for("advice").await;
        assert_eq!(advice["place"], place((center.lat(), center.lng())));
        assert_ne!(advice["place"], place((lat, lng)), "it reveals the rider");
        assert!((180..=1_200).contains(&advice["eta_sec"].as_u64().unwrap()), "{advice}");
    }

    async fn leaves_without_further_advice(mut self, node: &Client) {
        node.post(&format!("/v1/drivers/{}/offline", self.id), &Value::Null).await.ok();
        self.phone.wait_for("off_duty").await;
        assert!(self.phone.seen.iter().all(|it| it["type"] != "advice"), "{:?}", self.phone.seen);
    }
}

#[tokio::test]
async fn each_rider_without_a_car_calls_one_rested_driver_however_often_they_book() {
    let (node, clock) =
        solo_with_clock(&format!("{LONG_TIMEOUTS} --set=policy.pickup_cap_ms=60000")).await;
    node.free_driver("without-socket", north_of(SQUARE, 2_000.0)).await;
    let mut dee = Car::new(&node, 1, "dee", 2_500.0).await;
    let mut eve = Car::new(&node, 1, "eve", 3_000.0).await;
    let farther = Car::new(&node, 1, "fay", 3_500.0).await;
    clock.pass(IDLE_S);
    let unrested = Car::new(&node, 1, "gus", 1_500.0).await;
    let path = format!("/v1/drivers/{}", dee.id);
    let record = node.read(&path).await;

    let ada = node.rider("ada").await;
    let mut booking = node.book(&ada, SQUARE).await;
    dee.expect_advice_to(SQUARE).await;
    assert_eq!(node.read(&path).await, record, "advice changes no record");
    for _ in 0..3 {
        node.as_rider(&ada).post(&format!("/v1/bookings/{booking}/cancel"), &json!({})).await.ok();
        booking = node.book(&ada, SQUARE).await;
    }
    let south = north_of(SQUARE, -1_200.0);
    node.book(&node.rider("bea").await, south).await;
    eve.expect_advice_to(south).await;
    for car in [dee, eve, farther, unrested] {
        car.leaves_without_further_advice(&node).await;
    }
    node.stop().await;
}

#[tokio::test]
async fn a_slow_pickup_calls_neither_its_own_driver_nor_one_of_another_tenant() {
    let keys = Keys::default();
    let flags = format!("{LONG_TIMEOUTS} --tenants --auth-keys {}", keys.path().display());
    let (node, clock) = solo_with_clock(&flags).await;
    let operator = |tenant: &str| {
        node.with_token(&keys.sign(json!({ "role": "operator", "sub": "oli", "tenant": tenant })))
    };
    let tenants = json!({ "amber": { "number": 1 }, "birch": { "number": 2 } });
    operator("*").set_document("tenants", 0, &tenants).await.ok();
    for (city, tenant) in [("city.1", "amber"), ("city.2", "birch")] {
        let document = json!({
            "tenant": tenant, "name": tenant, "currency": "USD", "languages": ["en"], "time_zone": "UTC",
            "rings": [[[40.6, -74.1], [40.6, -73.9], [40.9, -73.9], [40.9, -74.1]]],
        });
        operator("*").set_document(city, 0, &document).await.ok();
    }
    let (amber, birch) = (operator("amber"), operator("birch"));
    let mut chosen = Car::new(&amber, 1, "cal", 2_000.0).await;
    let foreign = Car::new(&birch, 2, "dee", 2_500.0).await;
    let mut eve = Car::new(&amber, 1, "eve", 3_000.0).await;
    clock.pass(IDLE_S);

    amber.book(&amber.rider("ada").await, SQUARE).await;
    chosen.phone.wait_for("offer").await;
    eve.expect_advice_to(SQUARE).await;
    chosen.leaves_without_further_advice(&amber).await;
    foreign.leaves_without_further_advice(&birch).await;
    node.stop().await;
}
