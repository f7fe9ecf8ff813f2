//! Clients that continue whatever happens to the cluster, and record what was acknowledged.

use crate::support::nodes::Cluster;
use serde_json::json;
use std::cell::{Cell, RefCell};
use std::net::SocketAddr;
use std::rc::Rc;
use std::time::Duration;
use testkit::{Client, Request, Response, SQUARE, booking_body, eventually};
use tokio::task::{JoinHandle, LocalSet};
use tokio::time::sleep;

/// Number of clients. Each registers riders and books for them, one after another.
pub(crate) const CLIENTS: usize = 4;
/// Pause between two registrations of a client.
const REGISTRATION_INTERVAL: Duration = Duration::from_millis(80);
/// Every fifth rider of a client also books. No driver is on duty, so a booking searches for a
/// minute.
const BOOKS_ONE_IN: usize = 5;
/// Pause before a request is repeated at another node.
const RETRY_DELAY: Duration = Duration::from_millis(20);
/// Timeout of a request. A node that does not respond was killed.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(3);

/// What was acknowledged to a client: a rider with a name, and the rider's booking.
struct Acked {
    name: String,
    rider: String,
    booking: Option<String>,
}

/// The clients, and what was acknowledged to them.
pub(crate) struct Load {
    client: reqwest::Client,
    addresses: Vec<SocketAddr>,
    acked: RefCell<Vec<Acked>>,
    over: Cell<bool>,
}

impl Load {
    fn of(cluster: &Cluster) -> Rc<Self> {
        let client = reqwest::Client::builder().no_proxy().timeout(RESPONSE_TIMEOUT).build();
        Rc::new(Self {
            client: client.unwrap(),
            addresses: cluster.running().iter().map(|node| cluster.http(*node)).collect(),
            acked: RefCell::default(),
            over: Cell::new(false),
        })
    }

    /// Runs the clients while something happens to the cluster. Returns what was acknowledged.
    pub(crate) async fn during(
        cluster: &mut Cluster,
        happens: impl AsyncFnOnce(&mut Cluster, &Self),
    ) -> Rc<Self> {
        let load = Self::of(cluster);
        let local = LocalSet::new();
        let clients: Vec<JoinHandle<()>> =
            (0..CLIENTS).map(|n| local.spawn_local(Rc::clone(&load).run(n))).collect();
        local
            .run_until(async {
                happens(cluster, &load).await;
                load.over.set(true);
                for client in clients {
                    client.await.unwrap();
                }
            })
            .await;
        load
    }

    /// Sends a request to one node after another, until one serves it. `from` chooses the first
    /// node. A request that changes something needs its own idempotency key.
    pub(crate) async fn send(&self, from: usize, request: impl Fn(&Client) -> Request) -> Response {
        let mut addresses = self.addresses.iter().cycle().skip(from);
        loop {
            let node = Client::over(&self.client, *addresses.next().unwrap());
            match request(&node).try_send().await {
                Some(response) if response.status != 503 && !response.is_retryable() => {
                    return response;
                }
                _ => sleep(RETRY_DELAY).await,
            }
        }
    }

    async fn run(self: Rc<Self>, client: usize) {
        for n in 0.. {
            if self.over.get() {
                return;
            }
            let name = format!("eve {client} {n}");
            let person = json!({ "name": name, "external_id": name });
            let register =
                |node: &Client| node.request("POST /v1/riders").key("register").json(&person);
            let rider = self.send(client + n, register).await.expect(201).text("rider_id");
            let mut booking = None;
            if n % BOOKS_ONE_IN == 0 {
                let body = booking_body(SQUARE);
                let book = |node: &Client| {
                    node.request("POST /v1/bookings").rider(&rider).key("book").json(&body)
                };
                booking = Some(self.send(client + n, book).await.expect(201).text("booking_id"));
            }
            self.acked.borrow_mut().push(Acked { name, rider, booking });
            sleep(REGISTRATION_INTERVAL).await;
        }
    }

    pub(crate) fn done(&self) -> usize {
        self.acked.borrow().len()
    }

    /// Waits until the clients have registered `more` riders.
    pub(crate) async fn wait_for_progress(&self, more: usize) {
        // Only a standstill fails, however slow the machine is.
        for done in self.done()..self.done() + more {
            eventually("the clients continue", async || (self.done() > done).then_some(())).await;
        }
    }

    /// Checks that all acknowledged data is there.
    pub(crate) async fn is_kept(&self, cluster: &Cluster) {
        for at in 0..self.done() {
            let (name, rider, booking) = {
                let acked = &self.acked.borrow()[at];
                (acked.name.clone(), acked.rider.clone(), acked.booking.clone())
            };
            let found = cluster.get(cluster.any(), &format!("/v1/riders/{rider}")).await;
            assert_eq!(found.expect(200).text("name"), name);
            if let Some(booking) = booking {
                let found = cluster.get(cluster.any(), &format!("/v1/bookings/{booking}")).await;
                assert_eq!(found.expect(200).text("rider_id"), rider);
            }
        }
    }
}
