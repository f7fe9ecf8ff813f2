//! A client of one node, and what riders, drivers and operators do with it.

use crate::examples::{LatLng, booking_body, merged, text};
use crate::request::{Request, Response};
use crate::wait::{eventually, now_ms, until};
use reqwest::header::HeaderMap;
use serde_json::{Value, json};
use std::net::SocketAddr;
use std::sync::{Arc, LazyLock};

/// The address of a node, and the credentials for requests to it. It is cheap to clone.
#[derive(Clone)]
pub struct Client {
    pub address: SocketAddr,
    pub(crate) headers: HeaderMap,
    http: reqwest::Client,
    now_ms: Arc<dyn Fn() -> u64 + Send + Sync>,
}

impl Client {
    /// Returns a client without credentials, which opens a connection for each request.
    pub fn new(address: SocketAddr) -> Self {
        // It keeps no connections, because each test has its own runtime.
        static HTTP: LazyLock<reqwest::Client> = LazyLock::new(|| {
            let plain = reqwest::Client::builder().no_proxy().tls_certs_only([]);
            plain.pool_max_idle_per_host(0).build().unwrap()
        });
        Self::over(&HTTP, address)
    }
    /// Returns a client that uses the connections and settings of `http`.
    pub fn over(http: &reqwest::Client, address: SocketAddr) -> Self {
        Self { address, headers: HeaderMap::new(), http: http.clone(), now_ms: Arc::new(now_ms) }
    }
    /// Returns a client of another address, with the same credentials.
    pub fn at(&self, address: SocketAddr) -> Self {
        Self { address, ..self.clone() }
    }
    /// Returns a client whose positions carry the time of this clock, in milliseconds since 1970.
    pub fn with_clock(&self, now_ms: impl Fn() -> u64 + Send + Sync + 'static) -> Self {
        Self { now_ms: Arc::new(now_ms), ..self.clone() }
    }
    /// Returns a client that sends a header with each request.
    pub fn with_header(&self, name: &'static str, value: &str) -> Self {
        let mut client = self.clone();
        client.headers.insert(name, value.parse().unwrap());
        client
    }
    pub fn with_token(&self, token: &str) -> Self {
        self.with_header("authorization", &format!("Bearer {token}"))
    }
    pub fn with_key(&self, key: &str) -> Self {
        self.with_header("idempotency-key", key)
    }
    pub fn as_rider(&self, id: &str) -> Self {
        self.with_header("x-user-id", id)
    }
    pub fn as_driver(&self, id: &str) -> Self {
        self.with_header("x-driver-id", id)
    }

    /// Creates a request. `what` is method and path, such as `GET /healthz`.
    pub fn request(&self, what: &str) -> Request {
        let mut request = Request::new(&self.http, self.address, what);
        request.defaults = self.headers.clone();
        request
    }
    /// Sends a request with [`Request::send`]. A body that is null is left out.
    pub async fn send(&self, what: &str, body: &Value) -> Response {
        let request = self.request(what);
        if body.is_null() { request } else { request.json(body) }.send().await
    }
    pub async fn post(&self, path: &str, body: &Value) -> Response {
        self.send(&format!("POST {path}"), body).await
    }
    pub async fn put(&self, path: &str, body: &Value) -> Response {
        self.send(&format!("PUT {path}"), body).await
    }
    pub async fn patch(&self, path: &str, body: &Value) -> Response {
        self.send(&format!("PATCH {path}"), body).await
    }
    pub async fn delete(&self, path: &str) -> Response {
        self.send(&format!("DELETE {path}"), &Value::Null).await
    }
    pub async fn get(&self, path: &str) -> Response {
        self.send(&format!("GET {path}"), &Value::Null).await
    }
    /// Reads a resource that must exist.
    pub async fn read(&self, path: &str) -> Value {
        self.get(path).await.expect(200).json
    }
    /// Repeats a query until its response is complete. A response lacks partitions that were slow.
    pub async fn complete(&self, what: &str, body: &Value) -> Value {
        eventually(&format!("{what} is complete"), async || {
            let found = self.send(what, body).await.expect(200).json;
            (found["partial"] == false).then_some(found)
        })
        .await
    }
    /// Waits until a field of a record has a value.
    pub async fn wait_for_field(&self, path: &str, field: &str, want: impl Into<Value>) -> Value {
        let want: Value = want.into();
        eventually(&format!("{field} of {path} becomes {want}"), async || {
            let found = self.get(path).await;
            (found.status == 200 && found.json[field] == want).then_some(found.json)
        })
        .await
    }
    /// Waits until the node serves clients.
    pub async fn ready(&self) {
        until("the node is ready", async || {
            self.request("GET /readyz").try_send().await.is_some_and(|ready| ready.status == 200)
        })
        .await;
    }
    /// Returns the events of all partitions. `filter` is a further part of the query.
    pub async fn events(&self, filter: &str) -> Vec<Value> {
        let partitions = self.read("/v1/events?wait_s=0").await["partitions"].as_u64().unwrap();
        let mut all = Vec::new();
        for partition in 1..=partitions {
            let path = format!("/v1/events?wait_s=0&after=evt_{partition}_0_0{filter}");
            all.extend_from_slice(self.read(&path).await["events"].as_array().unwrap());
        }
        all
    }
    /// Replaces a version of a document. Version 0 creates it.
    pub async fn set_document(&self, name: &str, version: u64, body: &Value) -> Response {
        let change = json!({ "version": version, "body": body });
        self.send(&format!("PUT /v1/documents/{name}"), &change).await
    }

    /// Registers a rider whose name is their external id. `fields` add to that, or replace it.
    pub async fn register_rider(&self, name: &str, fields: Value) -> Response {
        let rider = json!({ "name": name, "external_id": name });
        self.post("/v1/riders", &merged(rider, fields)).await.expect(201)
    }
    /// Registers a verified driver of a sedan.
    pub async fn register_driver(&self, name: &str, fields: Value) -> Response {
        let driver = json!({
            "name": name, "external_id": name, "vehicle": { "type": "SEDAN" }, "kyc_verified": true,
        });
        self.post("/v1/drivers", &merged(driver, fields)).await.expect(201)
    }
    /// Registers a rider, and returns their id.
    pub async fn rider(&self, name: &str) -> String {
        self.register_rider(name, json!({})).await.text("rider_id")
    }
    /// Registers a driver who is on duty at a place, and returns their id.
    pub async fn free_driver(&self, name: &str, at: LatLng) -> String {
        let driver = self.register_driver(name, json!({})).await.text("driver_id");
        self.go_online(&driver, at).await;
        driver
    }
    /// Puts a driver on duty at a place.
    pub async fn go_online(&self, driver: &str, at: LatLng) {
        self.post(&format!("/v1/drivers/{driver}/online"), &Value::Null).await.expect(200);
        self.ping(driver, at).await;
    }
    /// Sends a driver's position until the owner of the place has applied it.
    pub async fn ping(&self, driver: &str, (lat, lng): LatLng) {
        let path = format!("/v1/drivers/{driver}/location");
        until(&format!("a ping of {driver} is applied"), async || {
            let fix = json!({ "lat": lat, "lng": lng, "ts": (self.now_ms)() });
            self.post(&path, &fix).await.expect(202).json["applied"] == 1
        })
        .await;
    }
    /// Waits until a driver can take a booking.
    pub async fn wait_until_free(&self, driver: &str) {
        self.wait_for_field(&format!("/v1/drivers/{driver}"), "can_accept_bookings", true).await;
    }

    /// Books a ride from a place to one 2 km north. Returns the booking.
    pub async fn book(&self, rider: &str, pickup: LatLng) -> String {
        self.book_with(rider, &booking_body(pickup)).await
    }
    /// Books the ride that a body describes. Returns the booking.
    pub async fn book_with(&self, rider: &str, body: &Value) -> String {
        self.try_book(rider, body).await.expect(201).text("booking_id")
    }
    pub async fn try_book(&self, rider: &str, body: &Value) -> Response {
        self.as_rider(rider).post("/v1/bookings", body).await
    }
    pub async fn wait_for_offer(&self, driver: &str) -> Value {
        eventually(&format!("an offer comes to {driver}"), async || {
            self.get(&format!("/v1/drivers/{driver}/offers")).await.json["offers"].get(0).cloned()
        })
        .await
    }
    /// Waits for an offer to a driver, and accepts it. Returns the trip.
    pub async fn accept(&self, driver: &str) -> String {
        text(&self.accepted_trip(driver).await["trip_id"])
    }
    /// Accepts the next offer, and returns the whole trip as the driver sees it.
    pub async fn accepted_trip(&self, driver: &str) -> Value {
        self.try_accept(driver, &self.wait_for_offer(driver).await).await.expect(201).json
    }
    pub async fn try_accept(&self, driver: &str, offer: &Value) -> Response {
        let body = json!({ "offer_id": offer["offer_id"] });
        self.as_driver(driver).post("/v1/trips/accept", &body).await
    }
    /// Takes a trip through some of its steps, such as `start` and `end`.
    pub async fn step(&self, driver: &str, trip: &str, steps: &[&str]) {
        for step in steps {
            self.try_step(driver, trip, step, &json!({})).await.expect(200);
        }
    }
    pub async fn try_step(&self, driver: &str, trip: &str, step: &str, body: &Value) -> Response {
        self.as_driver(driver).post(&format!("/v1/trips/{trip}/{step}"), body).await
    }
}
