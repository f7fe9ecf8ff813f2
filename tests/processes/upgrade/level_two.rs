//! The features of level 2, used on records that the previous release has written. Fences need two
//! upgraded regions, so `regions::returns` has them.

use super::{by_card, payment_path, start_ride, town};
use crate::support::emulator::Emulator;
use crate::support::nodes::Cluster;
use serde_json::{Value, json};
use testkit::{Client, Request, Ride, now_ms, place, until};

const INCIDENT: &str = "/v1/sos/ada-1";
/// The step to which fares are rounded, in minor units.
const COIN_MINOR: u64 = 70;

pub(super) struct Features {
    /// A ride that lasts for the whole upgrade, and whose rider has called for help.
    ride: Ride,
    /// The path of a payment whose card was declined.
    failed_bill: String,
    /// The policy, as the previous release has returned it.
    policy: Value,
}

impl Features {
    pub(super) async fn prepare(cluster: &Cluster, emulator: &Emulator) -> Self {
        let unpaid = start_ride(cluster, emulator, town(4), "pm_card_chargeDeclined").await;
        unpaid.step(&["end"]).await;
        let failed_bill = payment_path(&unpaid.trip);
        cluster.wait_for_field(&failed_bill, "status", "FAILED").await;

        let ride = start_ride(cluster, emulator, town(0), "pm_card_visa").await;
        let node = cluster.at(1);
        let tap = json!({ "entries": [{ "n": 0, "at_ms": now_ms(), "raised": place(town(0)) }] });
        node.as_rider(&ride.rider).post(INCIDENT, &tap).await.expect(201);
        Self { ride, failed_bill, policy: node.read("/v1/policy").await }
    }

    /// Returns the requests that need level 2.
    fn requests(&self, node: &Client) -> [Request; 3] {
        let mut tariff = self.policy["policy"]["tariff"].clone();
        tariff["round_to_minor"] = json!(COIN_MINOR);
        let policy = json!({ "version": self.policy["version"], "set": { "tariff": tariff } });
        let city = json!({
            "name": "Northam", "currency": "EUR", "languages": ["en"], "time_zone": "UTC",
            "distance_unit": "mi",
            "rings": [[[41.5, -74.1], [41.5, -73.9], [41.8, -73.9], [41.8, -74.1]]],
        });
        [
            node.request(&format!("POST {}/objection", self.failed_bill)).json(&json!({})),
            node.request("PATCH /v1/policy").json(&policy),
            node.request("PUT /v1/documents/city.1").json(&json!({ "version": 0, "body": city })),
        ]
    }

    async fn assert_huge_tip_gets(&self, node: &Client, code: &str) {
        let booking = format!("/v1/bookings/{}", self.ride.booking);
        node.patch(&booking, &json!({ "tip_minor": 1_000_000 })).await.problem(400, code);
    }

    /// Checks an upgraded node, while node 3 still has the previous release.
    pub(super) async fn assert_refused(&self, cluster: &Cluster) {
        let node = cluster.at(1);
        for request in self.requests(&node) {
            request.send_once().await.refused(503, "needs feature level 2");
        }
        self.assert_huge_tip_gets(&node, "BAD_REQUEST").await;
        node.post(&format!("{INCIDENT}/acknowledge"), &json!({})).await.ok();
        let incident = cluster.at(3).wait_for_field(INCIDENT, "state", "ACKNOWLEDGED").await;
        assert_eq!(incident["taps"], 1, "{incident}");
        assert!(node.read(INCIDENT).await["car"].is_null());
    }

    /// Uses each feature after the upgrade. Returns the trips that it has ended.
    pub(super) async fn assert_served(self, cluster: &mut Cluster) -> [String; 2] {
        let node = cluster.at(1);
        let Ride { rider, driver, .. } = &self.ride;
        node.ping(driver, town(0)).await;
        until("the emergency follows the car", async || {
            node.read(INCIDENT).await["car"]["on_trip"] == true
        })
        .await;
        self.assert_huge_tip_gets(&node, "INVALID_TIP").await;
        for request in self.requests(&node) {
            request.send().await.ok();
        }
        for other in cluster.running() {
            cluster.at(other).wait_for_field("/v1/documents/city.1", "version", 1).await;
        }

        let end = async |ride: &Ride| {
            ride.step(&["end"]).await;
            let bill = node.wait_for_field(&payment_path(&ride.trip), "status", "PAID").await;
            bill["total_minor"].as_u64().unwrap()
        };
        assert_ne!(end(&self.ride).await % COIN_MINOR, 0, "a ride keeps the tariff of its booking");
        node.go_online(driver, town(0)).await;
        let next = node.ride(rider, driver, &by_card(town(0))).await;
        next.step(&["start"]).await;
        assert_eq!(end(&next).await % COIN_MINOR, 0);

        cluster.join().await;
        node.post("/v1/cluster/nodes/3/drain", &json!({})).await.expect(200);
        cluster.wait_until_balanced().await;
        cluster.stop(3).await;
        [self.ride.trip, next.trip]
    }
}
