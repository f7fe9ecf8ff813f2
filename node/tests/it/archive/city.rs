//! A node with an archive database in memory, and a history with every kind of record.

use crate::payments::FakeProvider;
use crate::support::{Disks, ManualWallClock, TestNode, environment_with_clock, solo_in};
use domain::machine::system;
use domain::payments::provider::Provider;
use forwarding::random::SeededRandom;
use ledger::replicated::{OffloadSettings, OffloadStatus};
use ledger::{ArchiveCondition, Ledger, MemoryArchive, Refused};
use node::NodeDeps;
use proto::record::command::Command;
use proto::record::pricing::surge::SurgeTable;
use proto::record::{CityId, Key};
use proto::units::Clock;
use proto::{GroupId, WallMs};
use serde_json::{Value, json};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use testkit::{Keys, LatLng, Ride, merged, north_of, place, text, until};

pub(super) const MINUTE_MS: u64 = 60_000;
const HOUR_MS: u64 = 60 * MINUTE_MS;
const DAY_MS: u64 = 24 * HOUR_MS;
/// Day 0 begins on 2031-01-01 in UTC.
pub(super) const START_MS: u64 = 1_924_992_000_000;
/// The only partition.
pub(super) const GROUP: GroupId = GroupId(1);
pub(super) const PICKUP: LatLng = (40.7501, -73.98);

/// The wall clock stands still between the test's steps, so that responses are comparable. It only
/// shows whole minutes, so the node never commits a surge table by itself.
pub(super) struct City {
    pub(super) node: TestNode,
    pub(super) database: MemoryArchive,
    pub(super) bank: Arc<FakeProvider>,
    /// The only driver.
    pub(super) dee: String,
    clock: Arc<ManualWallClock>,
    _seal_keys: Keys,
}

/// What has happened on day 0. The first two rides are Ada's, and each other one has its own rider.
pub(super) struct History {
    /// Paid by card, with a trail, a tip, a late tip, a rating and a refund of 1.00.
    pub(super) tipped: Ride,
    /// Paid at the card terminal. The driver's earnings are still held.
    pub(super) with_slip: Ride,
    /// Paid by card.
    pub(super) plain: Ride,
    /// Paid from a wallet, and split with a friend.
    pub(super) split: Ride,
    /// Cancelled by the rider, for a fee.
    pub(super) cancelled: Ride,
    /// The rider still owes the cash.
    pub(super) unpaid: Ride,
    /// The rider was erased.
    pub(super) erased: Ride,
    /// The id of the late tip's payment.
    pub(super) late_tip: String,
    /// A booking of Ada that never had a trip.
    pub(super) without_trip: String,
    /// The token of a tracking link for `tipped`.
    pub(super) link: String,
}

pub(super) fn payment_id(ride: &Ride) -> String {
    ride.trip.replace("trp_", "pay_")
}

pub(super) fn payment_path(ride: &Ride) -> String {
    format!("/v1/payments/{}", payment_id(ride))
}

/// Returns the body of a booking for 900 m.
pub(super) fn short_ride(payment_method: &str) -> Value {
    let destination = place(north_of(PICKUP, 900.0));
    json!({ "pickup": place(PICKUP), "destination": destination, "payment_method": payment_method })
}

impl City {
    /// Returns a city on day 2. Its history is uploaded, and nothing is evicted yet.
    pub(super) async fn with_history() -> (Self, History) {
        let city = Self::start().await;
        let history = Box::pin(History::write(&city)).await;
        city.pass_to_day(2).await;
        city.wait_for_uploads().await;
        (city, history)
    }

    async fn start() -> Self {
        let (clock, database) = (ManualWallClock::at_ms(START_MS), MemoryArchive::default());
        let (bank, keys) = (Arc::new(FakeProvider::reliable()), Keys::default());
        let archive = OffloadSettings {
            database: Arc::new(database.clone()),
            local_ms: 3 * DAY_MS,
            rng: Arc::new(SeededRandom::from_seed(1)),
        };
        let deps = NodeDeps {
            provider: Some(Arc::clone(&bank) as Arc<dyn Provider>),
            archive: Some(archive),
            ..environment_with_clock(&clock, &Disks::default(), 1)
        };
        let flags = format!(
            "--partitions 1 --set=policy.tariff.cancel_free_ms=0 --seal-keys {}",
            keys.path().display()
        );
        let node = solo_in(&flags, deps).await;
        // With a top speed, the bills of rides that take no time would wait. With a range of surge,
        // each price reads the surge tables.
        let methods = ["CARD", "CASH", "WALLET"];
        let set = json!({ "payment_methods": methods, "top_speed_kmh": 0, "surge_max_bp": 15_000 });
        let version = node.read("/v1/policy").await["version"].take();
        node.patch("/v1/policy", &json!({ "version": version, "set": set })).await.expect(200);
        let dee = node.register_driver("dee", json!({})).await.text("driver_id");
        Self { node, database, bank, dee, clock, _seal_keys: keys }
    }

    /// Moves the clock to the noon of a day, and waits for the sweep at that time.
    pub(super) async fn pass_to_day(&self, day: u64) {
        let noon_ms = START_MS + day * DAY_MS + 12 * HOUR_MS;
        // Sweeps follow a jump only up to the time at which an operator has confirmed it. A sweep
        // may come just before the confirmation, so the last hour passes after it.
        self.clock.wall_ms.store(noon_ms - HOUR_MS, Ordering::Relaxed);
        let tomorrow = jiff::Timestamp::from_millisecond((noon_ms + DAY_MS).cast_signed()).unwrap();
        let body = json!({ "confirmed_before": tomorrow.strftime("%F").to_string() });
        let version = self.node.get("/v1/documents/retention").await.json["version"].as_u64();
        self.node.set_document("retention", version.unwrap_or(0), &body).await.expect(200);
        self.clock.wall_ms.store(noon_ms, Ordering::Relaxed);
        // Nobody is online, so a sweep is the only entry that the partition gets.
        until(&format!("the sweep of day {day}"), async || {
            self.node.inner.ledger().applied_until(GROUP).unwrap().1 >= WallMs(noon_ms)
        })
        .await;
    }

    pub(super) fn status(&self) -> OffloadStatus {
        self.node.inner.ledger().offload_status().unwrap()
    }

    pub(super) async fn wait_for_uploads(&self) {
        until("all segments are uploaded", async || {
            let status = self.status();
            testkit::note_seen(&format!("{status:?}"));
            let is_idle = status.unchecked_series == 0 && status.pending_segments == 0;
            is_idle && status.problem.is_none() && self.database.content().rows() > 0
        })
        .await;
    }

    /// Ends an outage of the database, and skips the pause before the next upload.
    pub(super) fn repair_database(&self) {
        self.database.set_condition(ArchiveCondition::Healthy);
        self.clock.ahead_ms.fetch_add(3_000, Ordering::Relaxed);
    }

    pub(super) fn read_locally(&self, key: Key) -> Result<Option<Vec<u8>>, Refused> {
        self.node.inner.ledger().read_stale(GROUP, &key.to_bytes())
    }

    pub(super) async fn wait_for_eviction(&self, keys: &[Key]) {
        for key in keys {
            let is_evicted = async || self.read_locally(*key) == Err(Refused::Offloaded);
            until(&format!("{key:?} is evicted"), is_evicted).await;
        }
    }

    fn pass_minutes(&self, minutes: u64) {
        self.clock.wall_ms.fetch_add(minutes * MINUTE_MS, Ordering::Relaxed);
    }

    /// Waits until the driver is free, and puts them on duty at the pickup.
    pub(super) async fn bring_car(&self) {
        self.node.post(&format!("/v1/drivers/{}/online", self.dee), &json!({})).await.expect(200);
        self.node.wait_until_free(&self.dee).await;
        // A position counts only if it is newer than the last one.
        self.pass_minutes(1);
        self.node.ping(&self.dee, PICKUP).await;
    }

    /// Books a ride, and lets the driver accept it.
    pub(super) async fn accepted_ride(&self, rider: &str, payment_method: &str) -> Ride {
        self.bring_car().await;
        self.node.ride(rider, &self.dee, &short_ride(payment_method)).await
    }

    /// Starts a ride, and uploads a trail to its destination.
    pub(super) async fn drive(&self, ride: &Ride) {
        ride.step(&["arrive", "start"]).await;
        let began_ms = self.clock.wall().0 + 10_000;
        self.pass_minutes(2);
        let location = |second: u32| {
            let at = json!({ "recorded_at_ms": began_ms + 1_000 * u64::from(second) });
            merged(place(north_of(PICKUP, f64::from(15 * second))), at)
        };
        let trail = json!({ "locations": Vec::from_iter((0..=60).map(location)) });
        assert_eq!(ride.by_driver("location").json(&trail).send().await.ok()["processed"], 61);
    }

    pub(super) async fn wait_until_paid(&self, payment: &str) {
        self.node.wait_for_field(&format!("/v1/payments/{payment}"), "status", "PAID").await;
    }

    async fn paid_ride(&self, rider: &str, payment_method: &str) -> Ride {
        let ride = self.accepted_ride(rider, payment_method).await;
        ride.step(&["start", "end"]).await;
        self.wait_until_paid(&payment_id(&ride)).await;
        ride
    }

    /// Completes a ride in cash, with the driver's report about its payment.
    pub(super) async fn cash_ride(&self, rider: &str, report: Value) -> Ride {
        let ride = self.accepted_ride(rider, "CASH").await;
        ride.step(&["start", "end"]).await;
        ride.by_driver("cash").json(&report).send().await.expect(200);
        ride
    }

    async fn rider_with_card(&self, name: &str) -> String {
        let id = self.node.rider(name).await;
        let (rider, path) = (self.node.as_rider(&id), format!("/v1/riders/{id}/card"));
        let setup = rider.post(&path, &Value::Null).await.text("setup");
        rider.put(&path, &json!({ "setup": setup })).await.expect(200);
        id
    }

    async fn rider_with_wallet(&self, name: &str) -> String {
        let id = self.node.rider(name).await;
        let credit = json!({ "kind": "CREDIT", "amount_minor": 5_000, "currency": "EUR" });
        self.node.post(&format!("/v1/riders/{id}/wallet"), &credit).await.expect(201);
        id
    }
}

impl History {
    async fn write(city: &City) -> Self {
        let City { node, dee, .. } = city;
        // The third table moves the first one to the history.
        for minute in (START_MS / MINUTE_MS..).take(3) {
            let surge_table =
                SurgeTable { city: CityId(1), minute, rows: Vec::new(), unserved: None };
            let command = system(Command::SetSurge { surge_table });
            node.inner.ledger().propose(GROUP, command).await.unwrap();
        }
        // Ada gets 20 bookings, half of them with a trip.
        let ada = city.rider_with_card("ada").await;
        let mut without_trip = String::new();
        for _ in 0..10 {
            without_trip = node.book(&ada, PICKUP).await;
            node.post(&format!("/v1/bookings/{without_trip}/cancel"), &json!({})).await.expect(200);
        }
        for _ in 0..8 {
            city.paid_ride(&ada, "CARD").await;
        }

        let tipped = city.accepted_ride(&ada, "CARD").await;
        let booking = format!("/v1/bookings/{}", tipped.booking);
        node.as_rider(&ada).patch(&booking, &json!({ "tip_minor": 100 })).await.expect(200);
        let url = node.post(&format!("{booking}/link"), &Value::Null).await.text("url");
        let link = url.split_once('#').unwrap().1.to_owned();
        city.drive(&tipped).await;
        tipped.step(&["end"]).await;
        city.wait_until_paid(&payment_id(&tipped)).await;
        let amount = json!({ "amount_minor": 100 });
        let late_tip = text(&tipped.by_rider("tip").json(&amount).send().await.ok()["payment_id"]);
        city.wait_until_paid(&late_tip).await;
        tipped.by_rider("rating").json(&json!({ "stars": 4 })).send().await.expect(200);
        node.post(&format!("{}/refunds", payment_path(&tipped)), &amount).await.expect(201);

        let with_slip = city.cash_ride(&ada, json!({ "paid": true, "terminal_slip": "41" })).await;
        let plain = city.paid_ride(&city.rider_with_card("bea").await, "CARD").await;

        let split = city.paid_ride(&city.rider_with_wallet("cia").await, "WALLET").await;
        let friend = city.rider_with_wallet("dia").await;
        split.by_rider("split").json(&json!({ "rider_ids": [friend] })).send().await.expect(201);
        let pay_share = format!("/v1/trips/{}/split/pay", split.trip);
        node.as_rider(&friend).post(&pay_share, &json!({})).await.expect(200);
        let cancelled = city.accepted_ride(&friend, "WALLET").await;
        cancelled.step(&["arrive"]).await;
        city.pass_minutes(1);
        cancelled.by_rider("cancel").send().await.expect(200);
        city.wait_until_paid(&payment_id(&cancelled)).await;

        let unpaid = city.cash_ride(&node.rider("eva").await, json!({ "paid": false })).await;
        let erased = city.cash_ride(&node.rider("fay").await, json!({ "paid": true })).await;
        until("the ride has ended, and its rider is erased", async || {
            node.delete(&format!("/v1/riders/{}", erased.rider)).await.status == 200
        })
        .await;

        let bonus = json!({ "kind": "CREDIT", "amount_minor": 1_500, "currency": "EUR" });
        node.post(&format!("/v1/drivers/{dee}/adjustments"), &bonus).await.expect(201);
        node.wait_until_free(dee).await;
        node.post(&format!("/v1/drivers/{dee}/offline"), &json!({})).await.expect(200);
        Self {
            tipped,
            with_slip,
            plain,
            split,
            cancelled,
            unpaid,
            erased,
            late_tip,
            without_trip,
            link,
        }
    }

    pub(super) fn rides(&self) -> [&Ride; 7] {
        let Self { tipped, with_slip, plain, split, cancelled, unpaid, erased, .. } = self;
        [tipped, with_slip, plain, split, cancelled, unpaid, erased]
    }

    /// Returns the keys of the bookings and trips. The erased ride has no readable record.
    pub(super) fn ride_keys(&self) -> Vec<Key> {
        let readable = self.rides().into_iter().filter(|ride| ride.trip != self.erased.trip);
        let keys = |ride: &Ride| {
            [Key::Booking(ride.booking.parse().unwrap()), Key::Trip(ride.trip.parse().unwrap())]
        };
        readable.flat_map(keys).collect()
    }
}
