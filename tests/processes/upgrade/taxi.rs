//! A rider and a driver who take one ride by card after another, through whichever node is up.

use super::{by_card, payment_path, town};
use crate::support::emulator::Emulator;
use crate::support::load::Load;
use crate::support::nodes::Cluster;
use serde_json::{Value, json};
use std::cell::Cell;
use std::time::Duration;
use testkit::{Client, LatLng, Response, eventually, merged, now_ms, place, until};
use tokio::time::sleep;

const PING_INTERVAL: Duration = Duration::from_millis(300);

pub(super) struct Taxi {
    rider: String,
    driver: String,
    at: LatLng,
    /// Counts the requests, so that each has its own key and begins at another node.
    requests: Cell<usize>,
}

impl Taxi {
    /// Node `home` leads the rider's partition, and the next node leads the driver's.
    pub(super) async fn register(cluster: &Cluster, emulator: &Emulator, home: u8) -> Self {
        let at = town(home);
        let rider = cluster.rider_at(home.into(), "bob").await;
        emulator.save_card(cluster, &rider, "pm_card_visa").await;
        let driver = cluster.free_driver_at(u64::from(home % 3 + 1), "lee", at).await;
        Self { rider, driver, at, requests: Cell::new(0) }
    }

    /// Returns the trips, which are all paid.
    pub(super) async fn ride_until(&self, load: &Load, is_over: &Cell<bool>) -> Vec<String> {
        let mut trips = Vec::new();
        while !is_over.get() {
            trips.push(self.ride(load).await);
        }
        trips
    }

    async fn ride(&self, load: &Load) -> String {
        let as_rider = ("x-user-id", self.rider.as_str());
        let as_driver = ("x-driver-id", self.driver.as_str());
        let driver = format!("/v1/drivers/{}", self.driver);
        let ping = async || {
            sleep(PING_INTERVAL).await;
            let motion = json!({ "ts": now_ms(), "heading_deg": 90, "speed_kmh": 30 });
            let fix = merged(place(self.at), motion);
            self.post(load, as_driver, &format!("{driver}/location"), fix).await.expect(202);
        };

        self.post(load, as_rider, "/v1/bookings", by_card(self.at)).await.expect(201);
        let trip = eventually("a driver accepts an offer", async || {
            ping().await;
            let offers = self.read(load, &format!("{driver}/offers")).await;
            let offer = json!({ "offer_id": offers["offers"].get(0)?["offer_id"] });
            let accepted = self.post(load, as_driver, "/v1/trips/accept", offer).await;
            (accepted.status == 201).then(|| accepted.text("trip_id"))
        })
        .await;
        for step in ["arrive", "start", "end"] {
            ping().await;
            let path = format!("/v1/trips/{trip}/{step}");
            self.post(load, as_driver, &path, json!({})).await.expect(200);
        }
        until("a ride is paid", async || {
            ping().await;
            let payment = self.read(load, &payment_path(&trip)).await;
            assert!(matches!(payment["status"].as_str(), Some("PROCESSING" | "PAID")), "{payment}");
            payment["status"] == "PAID"
        })
        .await;
        trip
    }

    async fn post(&self, load: &Load, party: (&str, &str), path: &str, body: Value) -> Response {
        let number = self.requests.replace(self.requests.get() + 1);
        let request = |node: &Client| {
            let request = node.request(&format!("POST {path}")).header(party.0, party.1);
            request.key(&number.to_string()).json(&body)
        };
        load.send(number, request).await
    }

    async fn read(&self, load: &Load, path: &str) -> Value {
        load.send(self.requests.get(), |node| node.request(&format!("GET {path}"))).await.json
    }
}
