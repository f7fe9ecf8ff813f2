//! A node dies in the middle of a ride, and its clients continue at another node: a rider's stream
//! and a driver's socket.

use crate::support::follower::Follower;
use crate::support::nodes::{Cluster, LONG_OFFERS};
use crate::support::people::Caller;
use serde_json::{Value, json};
use std::time::Duration;
use testkit::{LatLng, Phone, SQUARE, WAIT_TIMEOUT, booking_body, north_of, now_ms};
use tokio::time::timeout;

/// Time in which no further message may come.
const QUIET_PERIOD: Duration = Duration::from_millis(700);

/// A driver's phone that connects to another node when its own has died.
struct ReconnectingPhone {
    driver: String,
    phone: Phone,
    /// All messages that it received, except the greetings.
    received: Vec<Value>,
    cursor: Option<String>,
}

impl ReconnectingPhone {
    async fn open(cluster: &Cluster, node: u64, driver: &str, cursor: Option<&str>) -> Self {
        let phone = Phone::resume(&cluster.at(node), driver, cursor).await;
        let received = Vec::new();
        let from = cursor.map(ToOwned::to_owned);
        let mut roamer = Self { driver: driver.to_owned(), phone, received, cursor: from };
        let hello = roamer.recv().await.expect("a greeting");
        let begins = (&hello["type"], &hello["afresh"]);
        assert_eq!(begins, (&json!("hello"), &json!(cursor.is_none())), "{hello}");
        roamer.received.clear();
        roamer
    }

    /// Returns the next message; `None` when the node is gone.
    async fn recv(&mut self) -> Option<Value> {
        let message = self.phone.recv().await?;
        if let Some(cursor) = message["cursor"].as_str() {
            self.cursor = Some(cursor.to_owned());
        }
        // It says no more than how far the log was read.
        if message["type"] != "cursor" {
            self.received.push(message.clone());
        }
        Some(message)
    }

    /// Reads messages until a certain one comes.
    async fn until(&mut self, what: &str) {
        while self.received.last().is_none_or(|last| summarize(last) != what) {
            let heard = timeout(WAIT_TIMEOUT, self.recv()).await;
            let heard = heard.unwrap_or_else(|_| panic!("only {:?} before {what}", self.received));
            assert!(heard.is_some(), "the node died before {what}");
        }
    }

    /// Reads the remaining messages, and continues at another node.
    async fn move_to(&mut self, cluster: &Cluster, node: u64) {
        while self.recv().await.is_some() {}
        let next = Self::open(cluster, node, &self.driver, self.cursor.as_deref()).await;
        (self.phone, self.cursor) = (next.phone, next.cursor);
    }

    fn summarize(&self) -> Vec<String> {
        self.received.iter().map(summarize).collect()
    }
}

/// Returns a message in short: `offer`, `offer_ended EXPIRED`, `trip 1 DRIVER_ASSIGNED`.
fn summarize(message: &Value) -> String {
    let fields = ["type", "sequence", "reason", "status"].map(|field| &message[field]);
    let word = |word: &Value| match word {
        Value::String(word) => word.clone(),
        Value::Number(number) => number.to_string(),
        Value::Null | Value::Bool(_) | Value::Array(_) | Value::Object(_) => String::new(),
    };
    let words = fields.into_iter().map(word).filter(|word| !word.is_empty());
    words.collect::<Vec<_>>().join(" ")
}

/// Returns the index of the command that an event belongs to: 12 for `1-12.0`.
fn index(id: &str) -> u64 {
    let (_region, place) = id.split_once('-').unwrap();
    place.split('.').next().unwrap().parse().unwrap()
}

/// A rider's stream that continues at another node.
struct ReconnectingStream {
    booking: String,
    stream: Follower,
    received: Vec<(String, String)>,
}

impl ReconnectingStream {
    async fn open(cluster: &Cluster, node: u64, booking: &str) -> Self {
        let mut stream = Follower::open(cluster, node, booking, None).await;
        stream.until("booking SNAPSHOT").await;
        Self { booking: booking.to_owned(), stream, received: Vec::new() }
    }

    async fn move_to(&mut self, cluster: &Cluster, node: u64) {
        while self.stream.next().await.is_some() {}
        self.received.extend(self.stream.summaries());
        let last = self.stream.last_id();
        self.stream = Follower::open(cluster, node, &self.booking, Some(&last)).await;
    }

    /// Reads to the end. Returns all events.
    async fn end(mut self) -> Vec<(String, String)> {
        self.stream.end().await;
        self.received.extend(self.stream.summaries());
        self.received
    }
}

/// Both clients of a ride, the node that they lose, and the one at which they continue.
struct Failover<'a> {
    cluster: &'a mut Cluster,
    victim: u64,
    next: u64,
    rider: String,
    driver: String,
    booking: String,
    phone: ReconnectingPhone,
    listener: ReconnectingStream,
    slowest_ms: u64,
}

impl<'a> Failover<'a> {
    /// Starts a ride with both clients at the victim, and an open offer. `homes` lead the rider's
    /// partition and the driver's. They must differ while an offer is open. Otherwise the offer may
    /// be ended, since its driver cannot be reached.
    async fn begin(
        cluster: &'a mut Cluster,
        (victim, next): (u64, u64),
        homes: (u64, u64),
        at: LatLng,
    ) -> Self {
        let rider = cluster.rider_at(homes.0, "ada").await;
        let driver = cluster.free_driver_at(homes.1, "dee", north_of(at, 200.0)).await;
        let mut phone = ReconnectingPhone::open(cluster, victim, &driver, None).await;
        cluster.ping(&driver, north_of(at, 200.0)).await;
        let booking = cluster.book(&rider, at).await;
        let listener = ReconnectingStream::open(cluster, victim, &booking).await;
        phone.until("offer").await;
        Self { cluster, victim, next, rider, driver, booking, phone, listener, slowest_ms: 0 }
    }

    /// Kills the victim with SIGKILL. The ride continues meanwhile.
    async fn kill<T>(&mut self, meanwhile: impl AsyncFnOnce(&Cluster, &str) -> T) -> T {
        self.cluster.kill(self.victim);
        let killed = now_ms();
        let Self { cluster, next, phone, listener, driver, .. } = self;
        let cluster: &Cluster = cluster;
        let moved = async {
            tokio::join!(phone.move_to(cluster, *next), listener.move_to(cluster, *next));
            now_ms() - killed
        };
        let (done, moved_ms) = tokio::join!(meanwhile(cluster, driver), moved);
        self.slowest_ms = self.slowest_ms.max(moved_ms);
        done
    }

    /// Compares what both clients received with the log.
    async fn compare(self, trip: Option<&str>) {
        let Self { cluster, next, booking, driver, phone, listener, slowest_ms, .. } = self;
        println!("both clients moved after {slowest_ms} ms");
        assert!(
            Duration::from_millis(slowest_ms) <= WAIT_TIMEOUT,
            "both moved after {slowest_ms} ms"
        );
        let received = listener.end().await;
        let begun = index(&received[0].0);
        let mut whole = Follower::open(cluster, next, &booking, Some("1-0.0")).await;
        whole.end().await;
        let since = |received: &[(String, String)]| -> Vec<(String, String)> {
            // The id of the end is the log's position at that time, so it may differ.
            let written =
                received.iter().filter(|(id, what)| index(id) > begun && what != "end END");
            written.cloned().collect()
        };
        assert_eq!(
            since(&received),
            since(&whole.summaries()),
            "the rider received what the log has"
        );

        let steps = match trip {
            Some(trip) => {
                let trip = cluster.get(next, &format!("/v1/trips/{trip}")).await.expect(200);
                let step = |step: &Value| {
                    let number = &step["sequence"];
                    let reason = step["reason"].as_str().unwrap();
                    let words = format!("trip {number} {reason} {}", step["to"].as_str().unwrap());
                    words.replace("  ", " ")
                };
                trip.json["transitions"].as_array().unwrap().iter().map(step).collect()
            }
            None => vec!["offer_ended CANCELLED".to_owned()],
        };
        let all = [vec!["offer".to_owned()], steps].concat();
        assert_eq!(phone.summarize(), all, "the driver received what the log has");

        // A client that resumes from any message receives the rest. An offer that has ended is not
        // shown.
        for (from, message) in phone.received.iter().enumerate() {
            let cursor = message["cursor"].as_str();
            let mut again = ReconnectingPhone::open(cluster, cluster.any(), &driver, cursor).await;
            for what in &all[from + 1..] {
                again.until(what).await;
            }
            assert_eq!(again.summarize(), all[from + 1..], "from {message}");
        }
    }
}

#[tokio::test]
async fn streams_move_to_another_node_after_a_sigkill_and_miss_nothing() {
    let mut cluster = Cluster::start(3, &[LONG_OFFERS]).await;
    let places = [0.0, 20_000.0, 40_000.0, 60_000.0].map(|metres| north_of(SQUARE, metres));

    // The offer is open. It is accepted while no client is connected.
    let mut ride = Failover::begin(&mut cluster, (1, 2), (3, 1), places[0]).await;
    let trip = ride.kill(async |cluster, driver| cluster.accept(driver).await).await;
    finish(ride, &trip, &["arrive", "start", "end"]).await;
    cluster.restart(1).await;

    // The offer has just been accepted.
    let mut ride = Failover::begin(&mut cluster, (2, 3), (2, 2), places[1]).await;
    let trip = ride.cluster.accept(&ride.driver).await;
    ride.kill(async |cluster, driver| cluster.step(driver, &trip, &["arrive"]).await).await;
    finish(ride, &trip, &["start", "end"]).await;
    cluster.restart(2).await;

    // The ride is in progress.
    let mut ride = Failover::begin(&mut cluster, (3, 1), (3, 3), places[2]).await;
    let trip = ride.cluster.accept(&ride.driver).await;
    ride.cluster.step(&ride.driver, &trip, &["arrive", "start"]).await;
    let stops = ["pause", "resume", "pause"];
    ride.kill(async |cluster, driver| cluster.step(driver, &trip, &stops).await).await;
    finish(ride, &trip, &["resume", "end"]).await;
    cluster.restart(3).await;

    // The rider cancels while no client is connected.
    let mut ride = Failover::begin(&mut cluster, (1, 3), (1, 2), places[3]).await;
    let rider = ride.rider.clone();
    let path = format!("/v1/bookings/{}/cancel", ride.booking);
    let body = json!({ "reason": "rain has stopped" });
    let cancel = async |cluster: &Cluster, _: &str| {
        cluster.post(&path, Caller::Rider(&rider), &body).await.expect(200);
    };
    ride.kill(cancel).await;
    ride.phone.until("offer_ended CANCELLED").await;
    ride.compare(None).await;
}

async fn finish(mut ride: Failover<'_>, trip: &str, steps: &[&str]) {
    ride.cluster.step(&ride.driver, trip, steps).await;
    while !ride.phone.received.last().is_some_and(|last| last["status"] == "COMPLETED") {
        ride.phone.recv().await.expect("the socket stays open");
    }
    ride.compare(Some(trip)).await;
}

#[tokio::test]
async fn a_returning_driver_receives_how_an_offer_ended_and_a_bad_cursor_starts_afresh() {
    let flags = [
        "--set=policy.max_offers_per_attempt=2",
        "--set=policy.offer_ttl_ms=8000",
        "--set=policy.offer_shown_ms=2000",
    ];
    let cluster = Cluster::start(3, &flags).await;
    let rider = cluster.rider_at(1, "ada").await;
    let near = cluster.free_driver_at(2, "near", north_of(SQUARE, 50.0)).await;
    let far = cluster.free_driver_at(3, "far", north_of(SQUARE, 300.0)).await;
    let mut away = ReconnectingPhone::open(&cluster, 1, &far, None).await;
    let booking = cluster.book(&rider, SQUARE).await;
    away.until("offer").await;
    let cursor = away.cursor.clone();
    drop(away);
    let trip = cluster.accept(&near).await;
    let mut back = ReconnectingPhone::open(&cluster, 2, &far, cursor.as_deref()).await;
    back.until("offer_ended FILLED_BY_ANOTHER_DRIVER").await;
    assert_eq!((back.received.len(), &back.received[0]["booking_id"]), (1, &json!(booking)));

    // The winner connects without a cursor, or with an invalid one, and receives the current state.
    for cursor in [None, Some("x"), Some("99999999.0.99999999999999.-.-.-.-")] {
        let mut phone = Phone::resume(&cluster.at(3), &near, cursor).await;
        let hello = phone.wait_for("hello").await;
        assert_eq!((&hello["afresh"], &hello["cursor"]), (&json!(true), &Value::Null), "{hello}");
        let now = phone.wait_for("trip").await;
        assert_eq!(
            (&now["trip_id"], summarize(&now)),
            (&json!(trip), "trip 1 DRIVER_ASSIGNED".into())
        );
        assert!(timeout(QUIET_PERIOD, phone.recv()).await.is_err(), "nothing more");
    }

    // The driver also receives what the rider does.
    let mut phone = ReconnectingPhone::open(&cluster, 1, &near, None).await;
    let cancel = format!("/v1/trips/{trip}/cancel");
    cluster.post(&cancel, Caller::Rider(&rider), &json!({ "reason": "rain" })).await.expect(200);
    phone.until("trip 2 rain CANCELLED").await;
    assert_eq!(phone.received.last().unwrap()["by"], "RIDER");

    // Both are free. One driver lets the next offer expire while disconnected.
    let cursor = phone.cursor.clone();
    drop(phone);
    cluster.wait_for_field(&format!("/v1/drivers/{near}"), "can_accept_bookings", true).await;
    cluster.ping(&near, SQUARE).await;
    let body = booking_body(SQUARE);
    let book = cluster.request(2, "POST /v1/bookings").rider(&rider).json(&body).send().await;
    book.expect(201);
    cluster.wait_for_offer(&near).await;
    cluster.wait_for_field(&format!("/v1/drivers/{near}"), "current_offer_id", Value::Null).await;
    let mut back = ReconnectingPhone::open(&cluster, 3, &near, cursor.as_deref()).await;
    back.until("offer_ended EXPIRED").await;
    assert_eq!(back.received.len(), 1, "an offer that has ended is not shown: {:?}", back.received);
}
