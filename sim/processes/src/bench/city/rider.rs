//! A rider who takes one ride after another. Their phone follows `web/ride`.
//!
//! The first ride begins at a waiting car, and is cut to a random part of the usual duration. So
//! rides end at the steady rate from the start, and each is driven as it was booked.

use super::phone::{Phone, text};
use super::script::Occasion;
use super::tally::WatchedCar;
use super::worker::Worker;
use api::LatLng;
use api::sse::Parser;
use proto::{Point, RiderId};
use serde::Deserialize;
use serde_json::{Value, json};
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::TcpStream;
use tokio::sync::oneshot;

/// The pause between two rides.
const PAUSE: Duration = Duration::from_secs(2);
/// The next pickup is this far from the end of the last ride, in milliseconds of driving.
const APPROACH_MS: u64 = 10_000;
/// A node closes each stream after a little more than this time. The page then reconnects at once.
const STREAM_LIFETIME_MS: u64 = 60_000;
/// How many random places are tried to find a route that is long enough.
const ROUTE_TRIES: usize = 8;

struct Rider {
    phone: Arc<Phone>,
    number: usize,
    /// Signals the first trip.
    joined: Option<oneshot::Sender<()>>,
    /// The last step of the current ride, and the cursor of its stream.
    step: Occasion,
    cursor: String,
}

#[derive(Deserialize)]
struct Position {
    seen_at_ms: u64,
}

pub(super) fn name(number: usize) -> String {
    format!("rider {number}")
}

pub(super) async fn register(gateway: &Phone, name: &str) {
    // Registrations are spread over all nodes.
    gateway.leave_node(gateway.node());
    let phone = format!("+35191{:07}", gateway.rng.lock().below(10_000_000));
    let new = json!({ "name": name, "external_id": name, "phone": phone, "locale": "en" });
    gateway.post("/v1/riders", new).await;
}

/// Starts a registered rider, and returns true once they have a driver.
pub(super) async fn join(worker: &'static Worker, number: usize) -> bool {
    let phone = Phone::new(worker, "rider", RiderId::of_name(&name(number)).to_string(), number);
    tokio::spawn(Arc::clone(&phone).poll());
    let (sender, has_joined) = oneshot::channel();
    let (joined, cursor) = (Some(sender), String::new());
    tokio::spawn(Rider { phone, number, joined, step: Occasion::Book, cursor }.ride_for_ever());
    has_joined.await.is_ok()
}

impl Rider {
    async fn ride_for_ever(mut self) {
        let worker = self.phone.worker;
        let ride_ms = worker.spec.ride_ms;
        // Multiples of the golden ratio spread the ends evenly, for any number of riders.
        let first_ms = ride_ms * ((self.number as u64 + 1) * 618_034 % 1_000_000) / 1_000_000;
        let mut places = self.plan_ride(worker.place(self.number * 3 / 2), 0, first_ms);
        loop {
            let (pickup, destination) = places;
            let is_done = self.ride(pickup, destination).await.is_some();
            self.phone.forget_ride();
            tokio::time::sleep(PAUSE).await;
            let here = if is_done { destination } else { pickup };
            places = self.plan_ride(here, APPROACH_MS.min(ride_ms / 10), ride_ms);
        }
    }

    /// Returns a pickup and a destination: where a car on a random route is after these times.
    fn plan_ride(&self, from: Point, pickup_ms: u64, end_ms: u64) -> (Point, Point) {
        let Phone { worker, rng, .. } = &*self.phone;
        let draw = || worker.routes.leg(from, worker.place(rng.lock().below(usize::MAX)));
        let long = (0..ROUTE_TRIES).map(|_| draw()).find(|leg| leg.duration_ms() >= end_ms);
        let leg = long.unwrap_or_else(draw);
        (leg.position(pickup_ms), leg.position(end_ms))
    }

    async fn ride(&mut self, pickup: Point, destination: Point) -> Option<Value> {
        let (phone, worker) = (Arc::clone(&self.phone), self.phone.worker);
        let booking = self.book(pickup.into(), destination.into()).await?;
        (self.step, self.cursor) = (Occasion::Book, String::new());
        let mut failures = 0;
        loop {
            let (node, opened_ms) = (phone.node(), worker.now_ms());
            let Err(error) = self.follow(node, &booking).await else { break };
            phone.read(Occasion::Reconnect);
            if worker.now_ms() >= opened_ms + STREAM_LIFETIME_MS {
                failures = 0;
                continue;
            }
            worker.count_error(format!("a rider has no stream: {error}"));
            phone.leave_node(node);
            phone.back_off(failures).await;
            failures += 1;
        }
        worker.watchers.lock().remove(&self.number);
        phone.read(Occasion::End);
        let trip = phone.placeholders.lock().remove("{trip}")?;
        phone.post(&format!("/v1/trips/{trip}/rating"), json!({ "stars": 5 })).await
    }

    /// Returns the id of the new booking.
    async fn book(&self, pickup: LatLng, destination: LatLng) -> Option<String> {
        let (phone, worker) = (&self.phone, self.phone.worker);
        let mut body = json!({ "pickup": pickup, "destination": destination });
        if !worker.is_growing() {
            let quotes = phone.post("/v1/quotes", &body).await?;
            let here = format!("lat={}&lng={}", pickup.lat, pickup.lng);
            let city = quotes["city_id"].to_string();
            phone.placeholders.lock().extend([("{here}", here), ("{city}", city)]);
            phone.read(Occasion::Quote);
            for _ in 0..worker.spec.browse {
                // For each new destination, `web/ride/draft.js` requests both of these quotes.
                for option in ["with_route", "share"] {
                    let mut request = body.clone();
                    request[option] = true.into();
                    phone.post("/v1/quotes", request).await;
                }
                phone.read(Occasion::Quote);
            }
            let sedan = quotes["rides"].as_array()?.iter().find(|it| it["vehicle_type"] == "SEDAN");
            body["quote"] = sedan?["quote"].clone();
        }
        body["vehicle_type"] = "SEDAN".into();
        let sent_ms = worker.now_ms();
        let booking = text(&phone.post("/v1/bookings", body).await?["booking_id"]).to_owned();
        worker.reply.lock().booked.push((booking.clone(), sent_ms));
        phone.placeholders.lock().insert("{booking}", booking.clone());
        phone.read(Occasion::Book);
        Some(booking)
    }

    /// Reads the server-sent events of a booking until it is over. A node never splits an event
    /// between chunks, so the parser skips the lengths of chunks like any unknown line.
    async fn follow(&mut self, node: SocketAddr, booking: &str) -> io::Result<()> {
        let path =
            format!("/v1/bookings/{booking}/stream?{}", self.phone.stream_query(&self.cursor));
        let mut stream = BufReader::with_capacity(1_024, TcpStream::connect(node).await?);
        stream.write_all(self.phone.get_request(&path).as_bytes()).await?;
        let (mut parser, mut line) = (Parser::default(), String::new());
        while stream.read_line(&mut line).await? > 0 && line != "0\r\n" {
            match line.trim_end().strip_prefix("HTTP/1.1 ") {
                Some("204 No Content") => return Ok(()),
                Some("200 OK") => {}
                Some(status) => return Err(io::Error::other(status)),
                None => parser.push(line.as_bytes()).map_err(io::Error::other)?,
            }
            line.clear();
            let Some(event) = parser.pop() else { continue };
            if let Some(cursor) = event.id {
                self.cursor = cursor;
            }
            match event.name.as_str() {
                "end" | "replaced" => return Ok(()),
                "position" => self.on_position(&serde_json::from_str(&event.data)?),
                _ => {
                    let data: Value = serde_json::from_str(&event.data)?;
                    self.on_trip(&data["trip"]);
                    if !matches!(text(&data["booking"]["status"]), "" | "PENDING" | "ASSIGNED") {
                        return Ok(());
                    }
                }
            }
        }
        Err(io::ErrorKind::UnexpectedEof.into())
    }

    fn on_position(&self, position: &Position) {
        let worker = self.phone.worker;
        if let Some(car) = worker.watchers.lock().get_mut(&self.number) {
            car.seen_at_ms = car.seen_at_ms.max(position.seen_at_ms);
        }
    }

    fn on_trip(&mut self, trip: &Value) {
        let worker = self.phone.worker;
        let Some(id) = trip["trip_id"].as_str() else { return };
        self.phone.placeholders.lock().insert("{trip}", id.into());
        if let Some(joined) = self.joined.take() {
            let _nobody_waits = joined.send(());
        }
        let step = match text(&trip["status"]) {
            "DRIVER_ASSIGNED" => Occasion::Accept,
            "DRIVER_ARRIVED" => Occasion::Arrive,
            "IN_PROGRESS" => Occasion::Start,
            _ => return,
        };
        let first = WatchedCar { seen_at_ms: worker.now_ms(), is_approaching: true };
        worker.watchers.lock().entry(self.number).or_insert(first).is_approaching =
            step == Occasion::Accept;
        // Riders get in at once, so one event may bring several steps. A real phone sees each.
        let steps = [Occasion::Accept, Occasion::Arrive, Occasion::Start];
        for new in steps.into_iter().filter(|it| self.step < *it && *it <= step) {
            self.phone.read(new);
        }
        self.step = step;
    }
}
