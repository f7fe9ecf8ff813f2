//! Riders and drivers in a cluster. Tests choose the node that leads their partitions, and each
//! step of a ride goes to another node.

use crate::support::nodes::Cluster;
use proto::{DriverId, RiderId};
use serde_json::{Value, json};
use testkit::{LatLng, Phone, Response, Ride, SQUARE, booking_body, eventually};

/// The party that sends a request.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Caller<'a> {
    Nobody,
    Rider(&'a str),
    Driver(&'a str),
}

impl Cluster {
    /// Starts three nodes with a rider on each, to check that every forward works.
    pub(crate) async fn with_riders() -> (Self, Vec<String>) {
        let cluster = Self::start(3, &[]).await;
        let mut riders = Vec::new();
        for home in 1..=3 {
            riders.push(cluster.rider_at(home, "ada").await);
        }
        (cluster, riders)
    }

    /// Registers a rider whose partition node `home` leads.
    pub(crate) async fn rider_at(&self, home: u64, stem: &str) -> String {
        let id = |name: &str| RiderId::of_name(name).to_string();
        let register = async |name: &str| self.at(self.any()).register_rider(name, json!({})).await;
        self.registered_at(home, stem, id, register).await.text("rider_id")
    }

    /// Registers a driver whose partition node `home` leads.
    pub(crate) async fn driver_at(&self, home: u64, stem: &str) -> String {
        let id = |name: &str| DriverId::of_name(name).to_string();
        let register =
            async |name: &str| self.at(self.any()).register_driver(name, json!({})).await;
        self.registered_at(home, stem, id, register).await.text("driver_id")
    }

    /// Tries names until `home` serves one, since partitions may be moving.
    async fn registered_at(
        &self,
        home: u64,
        stem: &str,
        id: impl Fn(&str) -> String,
        register: impl AsyncFn(&str) -> Response,
    ) -> Response {
        let mut numbers = 0..;
        eventually(&format!("node {home} registers {stem}"), async || {
            let name = format!("{stem} {}", numbers.next()?);
            if self.owner(&id(&name)).await != home {
                return None;
            }
            let response = register(&name).await;
            (response.header("x-hansom-served-by") == format!("n{home}")).then_some(response)
        })
        .await
    }

    /// Returns unused names of riders whose partitions node `home` leads.
    pub(crate) async fn names_at(&self, home: u64, stem: &str, count: usize) -> Vec<String> {
        let mut names = Vec::new();
        for number in 0..1_000 {
            let name = format!("{stem} {number}");
            if self.owner(&RiderId::of_name(&name).to_string()).await == home {
                names.push(name);
            }
            if names.len() == count {
                return names;
            }
        }
        panic!("too few names live on node {home}: {names:?}");
    }

    /// Creates a driver on duty at a place, where every node finds them.
    pub(crate) async fn free_driver_at(&self, home: u64, stem: &str, at: LatLng) -> String {
        let driver = self.driver_at(home, stem).await;
        self.at(self.any()).go_online(&driver, at).await;
        self.wait_until_found(&driver, at, "online").await;
        driver
    }

    /// Waits until all nodes find a driver at a place with this status. In the first moments of a
    /// cluster, the nodes have different rings.
    pub(crate) async fn wait_until_found(&self, driver: &str, at: LatLng, status: &str) {
        let nearby = format!("/v1/nearby?lat={}&lng={}&radius_m=100", at.0, at.1);
        eventually(&format!("{driver} is found {status}"), async || {
            for node in self.running() {
                let found = self.get(node, &nearby).await.expect(200);
                let mut drivers = found.json["drivers"].as_array()?.iter();
                drivers.find(|seen| seen["driver_id"] == driver && seen["status"] == status)?;
            }
            Some(())
        })
        .await;
    }

    /// Sends a driver's position until the owner of the place has applied it.
    pub(crate) async fn ping(&self, driver: &str, at: LatLng) {
        self.at(self.any()).ping(driver, at).await;
    }

    /// Books a ride from a place to one 2 km north.
    pub(crate) async fn book(&self, rider: &str, pickup: LatLng) -> String {
        self.at(self.any()).book(rider, pickup).await
    }

    /// Sends a POST request as one party.
    pub(crate) async fn post(&self, path: &str, by: Caller<'_>, body: &Value) -> Response {
        let request = self.request(self.any(), &format!("POST {path}")).json(body);
        match by {
            Caller::Nobody => request,
            Caller::Rider(rider) => request.rider(rider),
            Caller::Driver(driver) => request.driver(driver),
        }
        .send()
        .await
    }

    /// Opens a socket of a driver at a node, and waits for the greeting.
    pub(crate) async fn phone(&self, node: u64, driver: &str) -> Phone {
        let phone = Phone::open(&self.at(node), driver).await;
        assert_eq!(phone.hello["node"], format!("n{node}"));
        phone
    }

    pub(crate) async fn wait_for_offer(&self, driver: &str) -> Value {
        self.at(self.any()).wait_for_offer(driver).await
    }

    /// Accepts the offer to a driver. Returns the trip.
    pub(crate) async fn accept(&self, driver: &str) -> String {
        self.at(self.any()).accept(driver).await
    }

    /// Registers the driver dee on node 1, and the rider ada on node `home`. Ada books a ride at
    /// [`SQUARE`], and dee accepts it.
    pub(crate) async fn assigned_ride(&self, home: u64) -> Ride {
        let driver = self.free_driver_at(1, "dee", SQUARE).await;
        let rider = self.rider_at(home, "ada").await;
        self.at(self.any()).ride(&rider, &driver, &booking_body(SQUARE)).await
    }

    /// Takes a trip through some of its steps.
    pub(crate) async fn step(&self, driver: &str, trip: &str, steps: &[&str]) {
        for step in steps {
            self.at(self.any()).step(driver, trip, &[step]).await;
        }
    }

    /// Waits until a field of a record has a value.
    pub(crate) async fn wait_for_field(
        &self,
        path: &str,
        field: &str,
        want: impl Into<Value>,
    ) -> Value {
        self.at(self.any()).wait_for_field(path, field, want).await
    }

    /// Changes settings of the policy, and waits until all nodes have them.
    pub(crate) async fn set_policy(&self, set: Value) {
        let read = async |node| self.get(node, "/v1/policy").await.expect(200).json;
        let change = json!({ "version": read(1).await["version"], "set": set });
        self.request(1, "PATCH /v1/policy").json(&change).send().await.expect(200);
        for node in self.running() {
            for (name, value) in set.as_object().unwrap() {
                eventually("a node has the policy", async || {
                    (read(node).await["policy"][name] == *value).then_some(())
                })
                .await;
            }
        }
    }

    /// Checks that every node serves records of every node. This takes one forward at most, or
    /// two while the record's partition moves.
    pub(crate) async fn assert_all_nodes_serve(&self, riders: &[String]) {
        for node in self.running() {
            for rider in riders {
                let response = self.get(node, &format!("/v1/riders/{rider}")).await.expect(200);
                assert!(response.hops() <= 2, "{}: {} hops", response.what, response.hops());
            }
        }
    }
}
