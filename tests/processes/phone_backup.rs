//! Drivers' phones store copies of their trips. All nodes are killed and their disks deleted. The
//! cluster is bootstrapped again under another region number, and the phones bring their trips
//! back.

use crate::support::files::seal_keys;
use crate::support::nodes::Cluster;
use crate::support::people::Caller;
use api::BackupOrders;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use testkit::{Response, Ride, SQUARE, eventually};

/// Maximum number of requests of one exchange. A restoration takes three.
const REQUESTS_MAX: usize = 8;

/// The copies on a phone, by key.
#[derive(Debug, Clone, Default)]
pub(crate) struct Copies(BTreeMap<String, String>);

impl Copies {
    fn keys(&self) -> Vec<&str> {
        self.0.keys().map(String::as_str).collect()
    }

    /// Returns the values of a trip as the phone sends them.
    fn of(&self, trip: &str) -> Value {
        let own = self.0.iter().filter(|(key, _)| key.starts_with(trip));
        own.map(|(key, value)| (key.clone(), json!(value))).collect()
    }

    /// Repeats the exchange until the response is empty.
    pub(crate) async fn back_up(&mut self, cluster: &Cluster, driver: &str) {
        let path = format!("/v1/drivers/{driver}/backup");
        let mut values = json!({});
        for _ in 0..REQUESTS_MAX {
            let keys: Vec<&str> =
                self.keys().into_iter().filter(|key| !key.ends_with("+over")).collect();
            let body = json!({ "app": "test/1.0", "keys": keys, "values": values });
            // While an earlier request is in progress, the phone has to wait.
            let response: Response = eventually("the phone is served", async || {
                let response = cluster.post(&path, Caller::Driver(driver), &body).await;
                (response.status != 429).then_some(response)
            })
            .await;
            let orders: BackupOrders = serde_json::from_value(response.expect(200).json).unwrap();
            if orders.is_done() {
                return;
            }
            self.0.extend(orders.set);
            self.0.retain(|key, _| !orders.delete.contains(key));
            values = orders.get.iter().map(|trip| (trip.clone(), self.of(trip))).collect();
        }
        panic!("the exchange has no end: {:?}", self.keys());
    }
}

#[tokio::test]
async fn a_ride_goes_on_after_all_nodes_have_lost_their_disks() {
    let (_directory, keys) = seal_keys();
    let mut cluster = Cluster::start(3, &[&keys]).await;
    let Ride { driver: dee, rider: ada, booking, trip, .. } = cluster.assigned_ride(2).await;
    let mut phone = Copies::default();
    for (done, next) in [(1, "arrive"), (2, "start")] {
        phone.back_up(&cluster, &dee).await;
        assert_eq!(phone.keys(), [format!("{trip}@1.{done}")]);
        cluster.step(&dee, &trip, &[next]).await;
    }
    phone.back_up(&cluster, &dee).await;
    assert_eq!(phone.keys(), [format!("{trip}@1.3")]);

    cluster.bootstrap_again(&[&keys, "--region=2"]).await;
    let about = format!("/v1/trips/{trip}");
    cluster.get(1, &about).await.problem(404, "TRIP_NOT_FOUND");
    phone.back_up(&cluster, &dee).await;
    for node in cluster.running() {
        let back = cluster.get(node, &about).await.expect(200).json;
        assert_eq!((&back["status"], &back["driver_id"]), (&json!("IN_PROGRESS"), &json!(dee)));
    }
    let busy = cluster.get(1, &format!("/v1/drivers/{dee}")).await.expect(200).json;
    assert_eq!(busy["current_trip_id"], json!(trip), "{busy}");

    cluster.step(&dee, &trip, &["end"]).await;
    let as_ada = cluster.request(cluster.any(), &format!("GET /v1/bookings/{booking}")).rider(&ada);
    assert_eq!(as_ada.send().await.expect(200).json["status"], "COMPLETED");
    cluster.wait_for_field(&format!("/v1/drivers/{dee}"), "can_accept_bookings", true).await;
    phone.back_up(&cluster, &dee).await;
    assert_eq!(phone.keys(), [format!("{trip}@1.3-2.4+over")]);
}

#[tokio::test]
async fn a_finished_ride_does_not_come_back() {
    let (_directory, keys) = seal_keys();
    let mut cluster = Cluster::start(3, &[&keys]).await;
    let Ride { driver: dee, trip, .. } = cluster.assigned_ride(2).await;
    cluster.step(&dee, &trip, &["start"]).await;
    let mut phone = Copies::default();
    phone.back_up(&cluster, &dee).await;
    let under_way = phone.clone();
    cluster.step(&dee, &trip, &["end"]).await;
    phone.back_up(&cluster, &dee).await;
    assert_eq!(phone.keys(), [format!("{trip}@1.3+over")]);

    cluster.bootstrap_again(&[&keys, "--region=2"]).await;
    let about = format!("/v1/trips/{trip}");
    phone.back_up(&cluster, &dee).await;
    cluster.get(1, &about).await.problem(404, "TRIP_NOT_FOUND");
    // The phone was off after it had stored the end, and before it deleted the older copy.
    phone.0.extend(under_way.0);
    phone.back_up(&cluster, &dee).await;
    cluster.get(1, &about).await.problem(404, "TRIP_NOT_FOUND");
    assert_eq!(phone.keys(), [format!("{trip}@1.3+over")]);
}

#[tokio::test]
async fn a_socket_that_was_open_before_tells_what_happens_to_a_ride_that_came_back() {
    let (_directory, keys) = seal_keys();
    let mut cluster = Cluster::start(1, &[&keys]).await;
    let Ride { driver: dee, rider: ada, trip, .. } = cluster.assigned_ride(1).await;
    let mut copies = Copies::default();
    copies.back_up(&cluster, &dee).await;

    cluster.bootstrap_again(&[&keys, "--region=2"]).await;
    assert_eq!(cluster.free_driver_at(1, "dee", SQUARE).await, dee);
    let mut phone = cluster.phone(1, &dee).await;
    copies.back_up(&cluster, &dee).await;
    let cancel = format!("/v1/trips/{trip}/cancel");
    cluster.post(&cancel, Caller::Rider(&ada), &json!({})).await.expect(200);
    while phone.wait_for("trip").await["status"] != "CANCELLED" {}
    assert!(phone.seen.iter().all(|seen| seen["type"] != "offer"), "{:?}", phone.seen);
}
