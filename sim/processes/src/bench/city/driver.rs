//! A driver who accepts each offer at once, drives the fastest route in real time, and waits where
//! the ride ends. Their phone follows `web/drive`.

use super::phone::{Phone, text};
use super::script::Occasion;
use super::tally::TICK_MS;
use api::LatLng;
use api::client::{Exchange, InMemory};
use futures_util::{SinkExt as _, StreamExt as _};
use parking_lot::Mutex;
use proto::{DriverId, Point};
use serde_json::{Value, json};
use sim_harness::city::travel::Leg;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;
use tokio::net::TcpStream;
use tokio::sync::{Mutex as AsyncMutex, Notify};
use tokio::time::sleep;
use tokio_tungstenite::tungstenite::protocol::WebSocketConfig;
use tokio_tungstenite::tungstenite::{ClientRequestBuilder, Message};
use tokio_tungstenite::{WebSocketStream, client_async_with_config};

/// A car this near to a place is there, in metres.
const ARRIVED_M: f64 = 1.0;
/// While the city grows, a position is sent only this often. Searches accept an age of 10 s.
const GROWING_PING_MS: u64 = 5_000;
/// The most requests in one exchange of backups.
const BACKUP_REQUESTS_MAX: usize = 8;

type Socket = WebSocketStream<TcpStream>;

struct Driver {
    phone: Arc<Phone>,
    /// The current or last drive, and when it began.
    leg: Mutex<(Arc<Leg>, u64)>,
    /// While a rider is aboard: the trip, and the points that are not uploaded yet.
    trail: Mutex<Option<(String, Vec<Value>)>>,
    /// Locked during a ride, so that the next one waits for it.
    car: AsyncMutex<()>,
    /// Locked during an upload, so that the points arrive in order.
    upload: AsyncMutex<()>,
    backup_due: Notify,
}

/// Registers a driver, and returns once they are on duty and have tried to connect.
pub(super) async fn join(gateway: &Phone, number: usize) -> Option<()> {
    let (worker, name) = (gateway.worker, format!("driver {number}"));
    let vehicle = json!({ "type": "SEDAN", "seats": 4, "plate": format!("H {number}") });
    let new =
        json!({ "name": name, "external_id": name, "vehicle": vehicle, "kyc_verified": true });
    gateway.post("/v1/drivers", new).await?;
    let phone = Phone::new(worker, "driver", DriverId::of_name(&name).to_string(), number);
    phone.post(&format!("/v1/drivers/{}/online", phone.id), json!({})).await?;
    tokio::spawn(Arc::clone(&phone).poll());
    let driver = Arc::new(Driver {
        phone,
        leg: Mutex::new((Arc::new(Leg::stationary(worker.place(number))), 0)),
        trail: Mutex::default(),
        car: AsyncMutex::default(),
        upload: AsyncMutex::default(),
        backup_due: Notify::new(),
    });
    let socket = driver.connect("").await;
    tokio::spawn(Arc::clone(&driver).back_up_when_due());
    tokio::spawn(driver.stay_on_duty(socket));
    Some(())
}

impl Driver {
    fn position(&self) -> Point {
        let (leg, began_ms) = &*self.leg.lock();
        leg.position(self.phone.worker.now_ms().saturating_sub(*began_ms))
    }

    fn ping(&self) -> Message {
        let (LatLng { lat, lng }, ts) = (self.position().into(), self.phone.worker.now_ms());
        format!(r#"{{"type":"ping","lat":{lat},"lng":{lng},"accuracy_m":8,"ts":{ts}}}"#).into()
    }

    async fn connect(&self, cursor: &str) -> Option<Socket> {
        let (node, query) = (self.phone.node(), self.phone.stream_query(cursor));
        let url = format!("ws://{node}/v1/drivers/{}/stream?{query}", self.phone.id);
        let request = ClientRequestBuilder::new(url.parse().ok()?)
            .with_sub_protocol("hansom")
            .with_sub_protocol(format!("hansom.token.{}", self.phone.token));
        let stream =
            TcpStream::connect(node).await.map_err(|_| self.phone.leave_node(node)).ok()?;
        stream.set_nodelay(true).ok()?;
        let config = WebSocketConfig::default().read_buffer_size(1_024);
        let handshake = Box::pin(client_async_with_config(request, stream, Some(config)));
        let (mut socket, _) = handshake.await.ok()?;
        socket.send(self.ping()).await.ok()?;
        Some(socket)
    }

    async fn stay_on_duty(self: Arc<Self>, mut socket: Option<Socket>) {
        let (phone, mut cursor) = (&self.phone, String::new());
        loop {
            if let Some(socket) = socket {
                self.use_socket(socket, &mut cursor).await;
            }
            phone.worker.count_error("a driver has no socket".into());
            phone.back_off(0).await;
            phone.worker.next_tick(TICK_MS, phone.phase).await;
            // Without a socket, the page posts its position.
            let fix = api::Fix::at(self.position(), phone.worker.clock.wall());
            let path = format!("/v1/drivers/{}/location", phone.id);
            (socket, _) = tokio::join!(self.connect(&cursor), phone.post(&path, fix));
        }
    }

    /// Sends positions and handles messages until the socket fails.
    async fn use_socket(self: &Arc<Self>, mut socket: Socket, cursor: &mut String) -> Option<()> {
        let Phone { worker, phase, .. } = *self.phone;
        let tick_ms = worker.spec.ping_ms.unwrap_or(TICK_MS).min(TICK_MS);
        let mut tick = pin!(worker.next_tick(tick_ms, phase));
        let mut elapsed_ms = phase / 100 * TICK_MS;
        let mut announced_ms = TICK_MS;
        loop {
            tokio::select! {
                biased;
                () = &mut tick => {
                    tick.set(worker.next_tick(tick_ms, phase));
                    elapsed_ms += tick_ms;
                    if elapsed_ms % self.ping_interval_ms(announced_ms) < tick_ms {
                        socket.send(self.ping()).await.ok()?;
                    }
                    if elapsed_ms % TICK_MS < tick_ms {
                        self.on_tick(elapsed_ms / TICK_MS);
                    }
                }
                message = socket.next() => if let Message::Text(message) = message?.ok()? {
                    let message: Value = serde_json::from_str(&message).ok()?;
                    if let Some(new) = message["cursor"].as_str() {
                        new.clone_into(cursor);
                    }
                    announced_ms = message["ping_interval_ms"].as_u64().unwrap_or(announced_ms);
                    if message["type"] == "trip_state" {
                        socket.send(self.ping()).await.ok()?;
                    }
                    self.on_message(message);
                }
            }
        }
    }

    fn ping_interval_ms(&self, announced_ms: u64) -> u64 {
        let worker = self.phone.worker;
        if worker.is_growing() {
            return GROWING_PING_MS;
        }
        let is_approaching = self.car.try_lock().is_err() && self.trail.lock().is_none();
        worker.spec.ping_ms.unwrap_or(if is_approaching { TICK_MS } else { announced_ms })
    }

    fn on_tick(self: &Arc<Self>, second: u64) {
        let worker = self.phone.worker;
        let every_s = &worker.script.every_s;
        if second.is_multiple_of(every_s.backup) && self.car.try_lock().is_err() {
            self.backup_due.notify_one();
        }
        let Some((_, points)) = &mut *self.trail.lock() else { return };
        if second.is_multiple_of(every_s.trail_point) {
            let (LatLng { lat, lng }, now_ms) = (self.position().into(), worker.now_ms());
            points
                .push(json!({ "lat": lat, "lng": lng, "accuracy_m": 8, "recorded_at_ms": now_ms }));
        }
        if second.is_multiple_of(every_s.trail_upload) {
            self.upload_in_background();
        }
    }

    fn upload_in_background(self: &Arc<Self>) {
        let driver = Arc::clone(self);
        tokio::spawn(async move { driver.upload_trail().await });
    }

    fn on_message(self: &Arc<Self>, message: Value) {
        let worker = self.phone.worker;
        if message["type"] == "hello" {
            self.upload_in_background();
        }
        match text(&message["type"]) {
            "hello" if message["afresh"] == true => self.phone.read(Occasion::Connect),
            "hello" => self.phone.read(Occasion::Reconnect),
            "error" => worker.count_error(format!("socket {}", text(&message["code"]))),
            "offer" => {
                let booking = text(&message["booking_id"]).to_owned();
                worker.reply.lock().offered.push((booking, worker.now_ms()));
                tokio::spawn(Arc::clone(self).accept(message));
            }
            _ => {}
        }
    }

    async fn accept(self: Arc<Self>, offer: Value) {
        let body = json!({ "offer_id": offer["offer_id"] });
        let Some(trip) = self.phone.post("/v1/trips/accept", body).await else { return };
        let _busy = self.car.lock().await;
        self.serve_trip(&trip).await;
        *self.trail.lock() = None;
        self.phone.forget_ride();
    }

    /// Takes a trip to its end, or to the first step that is refused.
    async fn serve_trip(&self, trip: &Value) -> Option<Value> {
        let (phone, id) = (&self.phone, text(&trip["trip_id"]));
        let path = |step| format!("/v1/trips/{id}/{step}");
        let booking = text(&trip["booking_id"]);
        phone.placeholders.lock().extend([("{trip}", id.into()), ("{booking}", booking.into())]);
        self.after_step(Occasion::Accept);
        let pickup = self.drive_to(&trip["pickup"]).await?;
        phone.post(&path("arrive"), json!({})).await?;
        self.after_step(Occasion::Arrive);
        phone.post(&path("start"), json!({ "location": pickup })).await?;
        self.after_step(Occasion::Start);
        *self.trail.lock() = Some((id.to_owned(), Vec::new()));
        let dropoff = self.drive_to(&trip["destination"]).await?;
        self.upload_trail().await;
        *self.trail.lock() = None;
        let ended = phone.post(&path("end"), json!({ "dropoff": dropoff })).await?;
        if let Some(reason) = ended["trip_summary"]["review_reason"].as_str() {
            phone.worker.count_error(format!("ride marked as {reason}"));
        }
        self.after_step(Occasion::End);
        phone.post(&path("rating"), json!({ "stars": 5 })).await
    }

    fn after_step(&self, step: Occasion) {
        self.phone.read(step);
        if !self.phone.worker.is_growing() || matches!(step, Occasion::Start | Occasion::End) {
            self.backup_due.notify_one();
        }
    }

    /// Drives to a place, and returns where the car stops.
    async fn drive_to(&self, place: &Value) -> Option<LatLng> {
        let (worker, from) = (self.phone.worker, self.position());
        let to = Point::from_degrees(place["lat"].as_f64()?, place["lng"].as_f64()?).ok()?;
        if roads::metres(from, to) > ARRIVED_M {
            let leg = worker.routes.leg(from, to);
            let duration = Duration::from_millis(leg.duration_ms());
            *self.leg.lock() = (leg, worker.now_ms());
            sleep(duration).await;
        }
        Some(self.position().into())
    }

    async fn upload_trail(&self) {
        let _in_order = self.upload.lock().await;
        let (path, points) = match &mut *self.trail.lock() {
            Some((trip, points)) if !points.is_empty() => {
                (format!("/v1/trips/{trip}/location"), std::mem::take(points))
            }
            Some(_) | None => return,
        };
        let body = json!({ "locations": points, "sent_at_ms": self.phone.worker.now_ms() });
        self.phone.post(&path, body).await;
    }

    async fn back_up_when_due(self: Arc<Self>) {
        let copies = InMemory::default();
        loop {
            self.backup_due.notified().await;
            self.back_up(&copies).await;
        }
    }

    async fn back_up(&self, copies: &InMemory) -> Option<()> {
        let path = format!("/v1/drivers/{}/backup", self.phone.id);
        let mut exchange = Exchange::default();
        for _ in 0..BACKUP_REQUESTS_MAX {
            let request = exchange.request("hansom-bench/1", copies).ok()?;
            let orders: api::BackupOrders =
                serde_json::from_value(self.phone.post(&path, request).await?).ok()?;
            if orders.is_done() {
                break;
            }
            exchange.apply_orders(orders, copies).ok()?;
        }
        Some(())
    }
}
