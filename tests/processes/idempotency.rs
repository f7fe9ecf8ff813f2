//! Phones on unreliable networks repeat all requests. The test sends each change one to five times
//! at once, to random nodes, while nodes are killed. The change happens once, and every copy gets
//! the same response.

use crate::support::nodes::{Cluster, LONG_OFFERS, PHONE};
use futures_util::future::join_all;
use rand::rngs::ChaCha8Rng;
use rand::{RngExt, SeedableRng};
use reqwest::Client;
use samples::tiers::count_for_tier;
use serde_json::{Value, json};
use std::net::SocketAddr;
use std::time::Duration;
use testkit::{
    POLL_INTERVAL, Request, Response, SQUARE, WAIT_TIMEOUT, booking_body, eventually, north_of,
};
use tokio::time::{sleep, timeout};

/// Number of changes in one ride.
const CHANGES: usize = 16;
/// Longest time from sending the copies to the death of a node, in milliseconds.
const KILL_DELAY_MAX_MS: u64 = 30;

/// Clients that have the addresses of all nodes, and no information about which of them run.
struct DuplicatingClients {
    client: Client,
    nodes: Vec<SocketAddr>,
    rng: ChaCha8Rng,
    /// Number of changes so far, in all rides.
    changes: usize,
}

impl DuplicatingClients {
    /// Sends one to five copies of a change at once. Each goes to a random node, and again to
    /// others until it has a response. All responses must be the same. Returns the response.
    async fn change(
        &mut self,
        what: &str,
        by: Option<(&str, &str)>,
        body: Value,
        killing: impl Future<Output = ()>,
    ) -> Response {
        self.changes += 1;
        let copies = 1 + self.changes % 5;
        let key = format!("change {}", self.changes);
        let seeds: Vec<u64> = (0..copies).map(|_| self.rng.random()).collect();
        let copies = seeds.into_iter().map(|seed| {
            let mut rng = ChaCha8Rng::seed_from_u64(seed);
            let client = &self.client;
            let nodes = &self.nodes;
            let key = &key;
            let body = &body;
            async move {
                let responded = timeout(WAIT_TIMEOUT, async {
                    loop {
                        let node = nodes[rng.random_range(0..nodes.len())];
                        let mut request = Request::new(client, node, what).key(key).json(body);
                        if let Some((header, id)) = by {
                            request = request.header(header, id);
                        }
                        match request.try_send().await {
                            Some(response) if !response.is_retryable() => return response,
                            Some(_) | None => sleep(POLL_INTERVAL).await,
                        }
                    }
                });
                responded.await.unwrap_or_else(|_| panic!("{what}: no response"))
            }
        });
        let (responses, ()) = tokio::join!(join_all(copies), killing);
        let first = responses[0].clone();
        for response in &responses {
            assert_eq!((response.status, &response.json), (first.status, &first.json), "{what}");
        }
        assert!(first.status < 300, "{what}: {}", first.text);
        first
    }
}

#[tokio::test]
async fn every_retried_write_takes_effect_once() {
    let mut cluster = Cluster::start(3, &[LONG_OFFERS]).await;
    let mut crowd = DuplicatingClients {
        client: Client::builder().no_proxy().timeout(Duration::from_secs(3)).build().unwrap(),
        nodes: cluster.running().into_iter().map(|node| cluster.http(node)).collect(),
        rng: ChaCha8Rng::seed_from_u64(7),
        changes: 0,
    };
    // Each ride kills a different node at a different step.
    for n in 0..count_for_tier(3, 6) {
        let victim = cluster.running()[n % 3];
        let dies_at = crowd.changes + (n * 5 + 2) % CHANGES;
        let at = north_of(SQUARE, 12_000.0 * f64::from(u32::try_from(n).unwrap()));
        let name = format!("ada {n}");
        let car = format!("dee {n}");
        let vehicle = json!({ "type": "SEDAN" });
        let rider = json!({ "name": name, "external_id": name, "phone": PHONE });
        let driver = json!({
            "name": car, "external_id": car, "vehicle": vehicle, "kyc_verified": true,
        });
        macro_rules! change {
            ($what:expr, $by:expr, $body:expr) => {{
                let pause = Duration::from_millis(crowd.rng.random_range(0..KILL_DELAY_MAX_MS));
                let dies = crowd.changes == dies_at;
                let killing = async {
                    if dies {
                        sleep(pause).await;
                        cluster.kill(victim);
                    }
                };
                crowd.change(&$what, $by, $body, killing).await
            }};
        }
        let rider = change!("POST /v1/riders", None, rider).text("rider_id");
        let driver = change!("POST /v1/drivers", None, driver).text("driver_id");
        let as_rider = Some(("x-user-id", &*rider));
        let as_driver = Some(("x-driver-id", &*driver));
        change!(format!("POST /v1/drivers/{driver}/online"), None, json!({}));
        cluster.ping(&driver, at).await;

        // One booking is declined and cancelled.
        let booking = change!("POST /v1/bookings", as_rider, booking_body(at)).text("booking_id");
        let offer = cluster.wait_for_offer(&driver).await;
        let offer = offer["offer_id"].as_str().unwrap().to_owned();
        change!(format!("POST /v1/offers/{offer}/decline"), as_driver, json!({}));
        change!(format!("POST /v1/bookings/{booking}/cancel"), as_rider, json!({}));
        let ban = json!({ "for_s": 60 });
        change!(format!("PUT /v1/riders/{rider}/ban"), None, ban);
        change!(format!("DELETE /v1/riders/{rider}/ban"), None, json!({}));

        // Another booking becomes a ride.
        cluster.ping(&driver, at).await;
        let booked = change!("POST /v1/bookings", as_rider, booking_body(at)).text("booking_id");
        let offer = eventually("an offer comes", async || {
            cluster.ping(&driver, at).await;
            let path = format!("/v1/drivers/{driver}/offers");
            cluster.get(cluster.any(), &path).await.json["offers"].get(0).cloned()
        })
        .await;
        let yes = json!({ "offer_id": offer["offer_id"] });
        let trip = change!("POST /v1/trips/accept", as_driver, yes).text("trip_id");
        for step in ["arrive", "start", "pause", "resume", "end"] {
            change!(format!("POST /v1/trips/{trip}/{step}"), as_driver, json!({}));
        }
        cluster.wait_for_field(&format!("/v1/drivers/{driver}"), "can_accept_bookings", true).await;
        change!(format!("POST /v1/drivers/{driver}/offline"), None, json!({}));
        if cluster.running().len() < 3 {
            cluster.restart(victim).await;
        }

        let trip = cluster.get(cluster.any(), &format!("/v1/trips/{trip}")).await.expect(200).json;
        let transitions = trip["transitions"].as_array().unwrap();
        let states: Vec<_> = transitions.iter().map(|step| step["to"].as_str().unwrap()).collect();
        let once = [
            "DRIVER_ASSIGNED",
            "DRIVER_ARRIVED",
            "IN_PROGRESS",
            "PAUSED",
            "IN_PROGRESS",
            "COMPLETED",
        ];
        assert_eq!(states, once);
        let bookings = cluster.get(cluster.any(), &format!("/v1/riders/{rider}/bookings")).await;
        let bookings = bookings.expect(200).json["bookings"].as_array().unwrap().clone();
        let bookings: Vec<_> =
            bookings.iter().map(|it| (it["booking_id"].clone(), it["status"].clone())).collect();
        let made = [(json!(booked), json!("COMPLETED")), (json!(booking), json!("CANCELLED"))];
        assert_eq!(bookings, made);
        let driven = cluster.get(cluster.any(), &format!("/v1/drivers/{driver}/bookings")).await;
        assert_eq!(driven.expect(200).json["bookings"].as_array().map(Vec::len), Some(1));
    }
}
