//! Two regions, and riders and drivers who go exactly where a story sends them.

use crate::story::{self, Faults};
use api::client::{BackupError, Client, Config, InMemory};
use proto::slot::frozen_hash;
use serde_json::{Value, json};
use sim_cluster::clients::network::ClientNetwork;
use sim_cluster::clients::phone::fetch_metrics;
use sim_cluster::clients::regions::{set_file, wait_for_copy};
use sim_cluster::clients::{CITY_CENTRE, now_ms, poll_until, text};
use sim_cluster::run::quiet_plan;
use sim_cluster::world::clock::TrueClock;
use sim_cluster::world::hosts::{http, name};
use sim_cluster::world::http::exchange;
use sim_cluster::world::nodes::ClusterSpec;
use sim_harness::clients::addresses::NodeAddresses;
use std::sync::Arc;
use std::time::Duration;

const LONGEST: Duration = Duration::from_mins(20);

/// Runs a story in two regions with `nodes` nodes each. Region 1 serves city 1.
pub(super) fn simulate(nodes: usize, story: impl AsyncFnOnce(World) + Send + 'static) {
    let spec =
        ClusterSpec { initial_nodes: nodes, regions: 2, partitions: 3, ..quiet_plan(1, &[]) };
    story::simulate(spec, LONGEST, async move |faults| {
        set_file([(0..nodes).collect(), (nodes..2 * nodes).collect()]).await;
        story(World { faults, one: Node(0), two: Node(nodes) }).await;
    });
}

pub(super) struct World {
    pub(super) faults: Faults,
    /// The first node of region 1.
    pub(super) one: Node,
    /// The first node of region 2.
    pub(super) two: Node,
}

impl World {
    /// Registers a rider in region 1, and waits until region 2 has them too.
    pub(super) async fn rider(&self, name: &str) -> Rider {
        Rider(self.register("rider", json!({ "name": name })).await)
    }

    /// Does the same for a driver.
    pub(super) async fn driver(&self, name: &str) -> Driver {
        let body = json!({ "name": name, "vehicle": { "type": "SEDAN" }, "kyc_verified": true });
        Driver { id: self.register("driver", body).await, copies: InMemory::default() }
    }

    async fn register(&self, kind: &str, body: Value) -> String {
        let person = self.one.post(None, &format!("/v1/{kind}s"), body).await.ok();
        let id = text(&person, &format!("{kind}_id"));
        wait_for_copy(self.two.0, &format!("/v1/{kind}s/{id}")).await;
        id
    }

    /// Gives a new rider and a new driver a trip in region 1. The driver's phone has its copy.
    pub(super) async fn assigned_ride(&self) -> Ride {
        let (rider, driver) = tokio::join!(self.rider("ada"), self.driver("dee"));
        let booking = rider.book(self.one).await;
        let trip = driver.take_ride(self.one, &booking).await;
        driver.back_up(self.one).await;
        Ride { rider, driver, booking, trip }
    }

    /// Kills the only node of region 1, and lets region 2 take the city.
    pub(super) async fn fail_over(&self) {
        self.faults.crash(self.one.0).await;
        assert_eq!(self.two.take_city().await, [1]);
    }

    /// Starts a node again, and waits until it serves.
    pub(super) async fn restart(&self, node: Node) {
        self.faults.restart(node.0).await;
        poll_until("the node serves", async || node.get("/v1/trips").await.if_ok()).await;
    }

    /// Gives region 1 a URL for phones, in two regions of one node each.
    pub(super) async fn set_url_for_phones(&self, url: &str) {
        let one = json!({ "nodes": [http(self.one.0)], "phones": [url] });
        let regions = json!({ "1": one, "2": { "nodes": [http(self.two.0)] } });
        let file = json!({ "regions": regions, "cities": { "1": [1, 2] } });
        for node in [self.one, self.two] {
            node.send(None, "PUT", "/v1/regions", file.to_string()).await.ok();
        }
    }

    /// Restarts a node whose clock is wrong by so many hours.
    pub(super) async fn restart_with_clock(&self, node: Node, hours: i64) {
        self.faults.crash(node.0).await;
        self.faults.inject(move |_, cluster| cluster.set_clock(node.0, hours * 3_600_000)).await;
        self.restart(node).await;
    }

    /// Cuts or repairs the link between two regions of one node each.
    pub(super) fn set_link(&self, is_up: bool) {
        let change = if is_up { turmoil::repair } else { turmoil::partition };
        change(name(self.one.0), name(self.two.0));
    }
}

/// A response. Its status is 0 if none came.
#[derive(Debug)]
pub(super) struct Response {
    pub(super) status: u16,
    pub(super) json: Value,
}

impl Response {
    pub(super) fn if_ok(self) -> Option<Value> {
        (200..300).contains(&self.status).then_some(self.json)
    }

    #[track_caller]
    pub(super) fn ok(self) -> Value {
        assert!((200..300).contains(&self.status), "{self:?}");
        self.json
    }

    /// Returns the region that a `WRONG_REGION` names.
    pub(super) fn redirect(&self) -> Option<u64> {
        self.json["region"].as_u64().filter(|_| self.json["code"] == "WRONG_REGION")
    }
}

/// The header that names a rider or driver, and their id. `None` for an operator.
type Caller<'a> = Option<(&'static str, &'a str)>;

/// A node, by its machine. Each request is sent once.
#[derive(Debug, Clone, Copy)]
pub(super) struct Node(pub(super) usize);

impl Node {
    async fn send(self, caller: Caller<'_>, method: &str, path: &str, body: String) -> Response {
        let mut request = http::Request::builder()
            .method(method)
            .uri(format!("http://{}{path}", http(self.0)))
            .header("content-type", "application/json")
            .header(
                "idempotency-key",
                frozen_hash(format!("{} {path} {body}", now_ms()).as_bytes()),
            );
        if let Some((header, id)) = caller {
            request = request.header(header, id);
        }
        match exchange(request.body(body.into()).expect("a valid request")).await {
            Ok(response) => Response {
                status: response.status().as_u16(),
                json: serde_json::from_slice(response.body()).unwrap_or_default(),
            },
            Err(why) => Response { status: 0, json: json!(why.to_string()) },
        }
    }

    pub(super) async fn get(self, path: &str) -> Response {
        self.send(None, "GET", path, String::new()).await
    }

    async fn post(self, caller: Caller<'_>, path: &str, body: Value) -> Response {
        self.send(caller, "POST", path, body.to_string()).await
    }

    pub(super) async fn booking(self, id: &str) -> Response {
        self.get(&format!("/v1/bookings/{id}")).await
    }

    pub(super) async fn trip(self, id: &str) -> Response {
        self.get(&format!("/v1/trips/{id}")).await
    }

    /// Waits until a booking has this status here, and returns it.
    pub(super) async fn wait_for_status(self, id: &str, status: &str) -> Value {
        let read = async || self.booking(id).await.if_ok().filter(|it| it["status"] == status);
        poll_until(&format!("{id} is {status} at {}", name(self.0)), read).await
    }

    /// Waits until this node says that a region serves the city.
    pub(super) async fn wait_for_move(self, region: u64) {
        let has_moved = |view: &Value| view["serving"]["1"]["region"] == region;
        let read = async || self.get("/v1/regions").await.if_ok().filter(has_moved);
        poll_until("the node knows of the move", read).await;
    }

    /// Lets the region of this node take the city. Returns the regions that this move has fenced.
    pub(super) async fn take_city(self) -> Vec<u16> {
        self.take_city_with("").await
    }

    pub(super) async fn take_city_with(self, query: &str) -> Vec<u16> {
        let path = format!("/v1/regions/cities/1/take{query}");
        let taken = self.post(None, &path, json!({})).await.ok();
        let taken: api::Regions = serde_json::from_value(taken).expect("the regions");
        let fences = taken.fences.get(&1).into_iter().flatten();
        let new = fences.filter(|(_, epoch)| **epoch == taken.serving[&1].epoch);
        new.map(|(region, _)| *region).collect()
    }

    /// Returns the sum of a metric's series with these labels, or 0.
    pub(super) async fn metric(self, name: &str, labels: &[(&str, &str)]) -> f64 {
        fetch_metrics(self.0).await.expect("the node runs").with(name, labels).unwrap_or(0.0)
    }

    /// Returns true if this region has made a bill for a trip that is over here.
    pub(super) async fn has_billed(self, trip: &str) -> bool {
        let trip = self.trip(trip).await.ok();
        assert!(trip["status"] == "COMPLETED" || trip["status"] == "CANCELLED", "{trip}");
        trip["fare"].is_object() || trip["cancellation_fee_minor"].as_u64() > Some(0)
    }
}

pub(super) struct Ride {
    pub(super) rider: Rider,
    pub(super) driver: Driver,
    pub(super) booking: String,
    pub(super) trip: String,
}

pub(super) struct Rider(String);

impl Rider {
    const fn caller(&self) -> Caller<'_> {
        Some(("x-user-id", self.0.as_str()))
    }

    /// Books a ride for now, and returns the id of the booking.
    pub(super) async fn book(&self, node: Node) -> String {
        self.book_with(node, Value::Null).await
    }

    /// Books a ride for this time from now.
    pub(super) async fn book_for_later(&self, node: Node, ahead: Duration) -> String {
        let at = proto::WallMs(now_ms() + ahead.as_secs() * 1_000);
        self.book_with(node, json!(api::rfc3339(at))).await
    }

    async fn book_with(&self, node: Node, pickup_at: Value) -> String {
        let (lat, lng) = CITY_CENTRE;
        let body = json!({
            "pickup": { "lat": lat, "lng": lng },
            "destination": { "lat": lat + 0.01, "lng": lng },
            "pickup_at": pickup_at,
        });
        text(&node.post(self.caller(), "/v1/bookings", body).await.ok(), "booking_id")
    }

    pub(super) async fn get(&self, node: Node, path: &str) -> Response {
        node.send(self.caller(), "GET", path, String::new()).await
    }

    pub(super) async fn cancel(&self, node: Node, booking: &str) -> Response {
        node.post(self.caller(), &format!("/v1/bookings/{booking}/cancel"), json!({})).await
    }
}

pub(super) struct Driver {
    id: String,
    /// The copies of trips on the phone.
    copies: InMemory,
}

impl Driver {
    const fn caller(&self) -> Caller<'_> {
        Some(("x-driver-id", self.id.as_str()))
    }

    pub(super) async fn go_online(&self, node: Node) -> Response {
        node.post(self.caller(), &format!("/v1/drivers/{}/online", self.id), json!({})).await
    }

    /// Reports a position at the pickup of all riders, and returns the first offer, if there is
    /// one.
    pub(super) async fn look_for_offer(&self, node: Node) -> Option<Value> {
        let path = format!("/v1/drivers/{}", self.id);
        let fix = json!({ "lat": CITY_CENTRE.0, "lng": CITY_CENTRE.1, "ts": now_ms() });
        node.post(self.caller(), &format!("{path}/location"), fix).await;
        let offers =
            node.send(self.caller(), "GET", &format!("{path}/offers"), String::new()).await;
        offers.if_ok()?["offers"].get(0).cloned()
    }

    /// Goes on duty, and accepts the first offer, which must be for this booking. Returns the trip.
    pub(super) async fn take_ride(&self, node: Node, booking: &str) -> String {
        self.go_online(node).await.ok();
        let offer = poll_until("an offer comes", async || self.look_for_offer(node).await).await;
        let body = json!({ "offer_id": offer["offer_id"] });
        let trip = node.post(self.caller(), "/v1/trips/accept", body).await.ok();
        assert_eq!(trip["booking_id"], booking);
        text(&trip, "trip_id")
    }

    pub(super) async fn step(&self, node: Node, trip: &str, step: &str) -> Response {
        node.post(self.caller(), &format!("/v1/trips/{trip}/{step}"), json!({})).await
    }

    /// Takes steps that must succeed, and updates the copy on the phone.
    pub(super) async fn drive(&self, node: Node, trip: &str, steps: &[&str]) {
        for step in steps {
            self.step(node, trip, step).await.ok();
        }
        self.back_up(node).await;
    }

    /// Exchanges the phone's copies with a region. That brings its trip there if it is missing.
    pub(super) async fn back_up(&self, node: Node) {
        self.try_back_up(node).await.expect("the exchange succeeds");
    }

    pub(super) async fn try_back_up(&self, node: Node) -> Result<(), BackupError> {
        let config = Config {
            transport: Some(Arc::new(ClientNetwork::default())),
            ..Config::new(NodeAddresses::new(vec![http(node.0)]), now_ms().into())
        };
        let client = Client::new(config, Arc::new(TrueClock)).expect("it has a transport");
        let id = self.id.parse().expect("a driver's id");
        client.back_up(id, "test/1", &self.copies).await.map(drop)
    }
}
