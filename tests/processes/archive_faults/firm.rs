//! A firm with one rider and one driver, whose rides move to an archive database.

use crate::support::archive::{CLASSES, Database, READS};
use crate::support::commands::run;
use crate::support::emulator::Emulator;
use crate::support::nodes::{Cluster, DAY_MS, PHONE, hansom, set_clock_ahead, table_from};
use crate::support::postgres::PASSWORD;
use crate::support::test_lock::ClusterPermit;
use futures_util::future::join_all;
use proto::record::Key;
use proto::{DriverId, TripId};
use reqwest::header::HeaderMap;
use serde_json::{Value, json};
use testkit::{Request, Ride, SQUARE, booking_body, eventually, merged, note_seen, until};

pub(super) const RIDER_NAME: &str = "Zacharias Marked";
pub(super) const DRIVER_NAME: &str = "Dorothea Marked";
pub(super) const PARTITIONS: u16 = 2;
const PARTITIONS_FLAG: &str = "--partitions=2";
/// So high that the codec needs five bytes for a fare, which random bytes do not contain by chance.
const BASE_FARE_MINOR: u64 = 7_654_321;
pub(super) const REFUND_MINOR: u64 = 50;

pub(super) fn payment_path(ride: &Ride) -> String {
    format!("/v1/payments/{}", ride.trip.replace("trp_", "pay_"))
}

fn paths(Ride { booking, trip, .. }: &Ride) -> [String; 4] {
    let trip = format!("/v1/trips/{trip}");
    [format!("/v1/bookings/{booking}"), format!("{trip}/receipt"), format!("{trip}/trail"), trip]
}

fn sql_literal(bytes: &[u8]) -> String {
    let hex = Vec::from_iter(bytes.iter().map(|byte| format!("{byte:02x}"))).concat();
    format!("'\\x{hex}'::bytea")
}

/// Returns the SQL condition that a row has this key.
pub(super) fn key_is(key: Key) -> String {
    format!("key = {}", sql_literal(&key.to_bytes()))
}

fn key_contains(bytes: &[u8]) -> String {
    format!("position({} IN key) > 0", sql_literal(bytes))
}

/// Two nodes, which are the fewest that can confirm each other's clocks.
pub(super) struct Firm<'a> {
    pub(super) cluster: Cluster,
    database: &'a Database,
    seeds: String,
    pub(super) rider: String,
    driver: String,
}

impl<'a> Firm<'a> {
    fn prepare(permit: ClusterPermit, database: &'a Database, flags: &[&str]) -> Self {
        let flags = [&[PARTITIONS_FLAG], flags].concat();
        let cluster = Cluster::prepare(permit, 2, &flags, HeaderMap::new());
        let seeds = format!("--seeds={},{}", cluster.peer(1), cluster.peer(2));
        let (rider, driver) = Default::default();
        let mut firm = Self { cluster, database, seeds, rider, driver };
        (1..=2).for_each(|node| firm.set_has_address(node, true));
        firm
    }

    pub(super) async fn start(
        permit: ClusterPermit,
        database: &'a Database,
        emulator: &Emulator,
    ) -> Self {
        let mut firm = Self::prepare(permit, database, &[&table_from("payments", emulator.file())]);
        let cluster = &mut firm.cluster;
        (1..=2).for_each(|node| cluster.spawn(node));
        cluster.wait_until_converged().await;
        cluster.enable_card_payments().await;
        let client = cluster.at(1);
        let mut tariff = client.read("/v1/policy").await["policy"]["tariff"].take();
        tariff["base_minor"] = json!(BASE_FARE_MINOR);
        cluster.set_policy(json!({ "tariff": tariff })).await;
        // With these external ids, the two are in different partitions.
        let rider = client.register_rider("z", json!({ "name": RIDER_NAME, "phone": PHONE })).await;
        let driver = client.register_driver("d", json!({ "name": DRIVER_NAME })).await;
        (firm.rider, firm.driver) = (rider.text("rider_id"), driver.text("driver_id"));
        emulator.save_card(cluster, &firm.rider, "pm_card_visa").await;
        firm
    }

    /// Restores a new backup on other nodes, with the same database and no payment provider.
    pub(super) async fn restore_a_copy(&self) -> Self {
        let folder = tempfile::tempdir().unwrap();
        let backups = folder.path().join("backups").display().to_string();
        self.run_ok(&["backup", "create", &backups]).await;
        let mut copy = Self::prepare(ClusterPermit::shared(), self.database, &[]);
        (copy.rider, copy.driver) = (self.rider.clone(), self.driver.clone());
        copy.cluster.days_ahead = self.cluster.days_ahead;
        let data = copy.cluster.data(1).display().to_string();
        self.run_ok(&["backup", "restore", &backups, "--data-dir", &data]).await;
        copy.cluster.restart(1).await;
        copy.cluster.start_as_new(2).await;
        copy.cluster.wait_until_balanced().await;
        copy
    }

    /// Gives a node the table `archive` or takes it away, from its next start on.
    pub(super) fn set_has_address(&mut self, node: u64, has_address: bool) {
        let archive = self.database.flag();
        let mut flags = vec![self.seeds.as_str()];
        flags.extend(has_address.then_some(archive.as_str()));
        self.cluster.set_own_flags(node, &flags);
    }

    /// Runs `hansom` with the time and the address of a node. Returns its status and all output.
    pub(super) async fn run(&self, words: &[&str]) -> (i32, String) {
        let mut command = hansom();
        command.args(words).env("HANSOM_NODE", format!("http://{}", self.cluster.http(1)));
        set_clock_ahead(&mut command, self.cluster.days_ahead);
        let (status, out, stderr) = run(command).await;
        (status, format!("{out}{stderr}"))
    }

    pub(super) async fn run_ok(&self, words: &[&str]) {
        let (status, printed) = self.run(words).await;
        assert_eq!(status, 0, "{words:?}: {printed}");
    }

    /// Takes a ride with a trail, waits until it is paid, and checks that it can be read.
    pub(super) async fn ride(&self, payment_method: &str) -> Ride {
        let Self { cluster, rider, driver, .. } = self;
        let client = cluster.at(cluster.any());
        client.go_online(driver, SQUARE).await;
        cluster.wait_until_found(driver, SQUARE, "online").await;
        let body = merged(booking_body(SQUARE), json!({ "payment_method": payment_method }));
        let ride = client.ride(rider, driver, &body).await;
        ride.step(&["start"]).await;
        let point = json!({ "lat": SQUARE.0, "lng": SQUARE.1, "recorded_at_ms": cluster.now_ms() });
        ride.by_driver("location").json(&json!({ "locations": [point] })).send().await.expect(202);
        ride.step(&["end"]).await;
        if payment_method == "CASH" {
            ride.by_driver("cash").json(&json!({ "paid": true })).send().await.expect(200);
        }
        client.wait_for_field(&payment_path(&ride), "status", "PAID").await;
        let driver = format!("/v1/drivers/{driver}");
        client.wait_for_field(&driver, "current_trip_id", Value::Null).await;
        client.post(&format!("{driver}/offline"), &Value::Null).await.expect(200);
        // The trail is stored in batches.
        until("the trail is stored", async || {
            client.read(&format!("/v1/trips/{}/trail", ride.trip)).await["points"][0].is_object()
        })
        .await;
        self.read(&ride).await;
        ride
    }

    /// Creates the request for a refund. Requests with the same `name` are repeats of one another.
    pub(super) fn refund(&self, node: u64, ride: &Ride, name: &str) -> Request {
        let request = self.cluster.request(node, &format!("POST {}/refunds", payment_path(ride)));
        request.key(name).json(&json!({ "amount_minor": REFUND_MINOR }))
    }

    /// Returns the booking, receipt, trail, trip and payment of a ride.
    pub(super) async fn read(&self, ride: &Ride) -> Vec<Value> {
        let mut responses = Vec::new();
        for path in paths(ride).into_iter().chain([payment_path(ride)]) {
            responses.push(self.cluster.at(self.cluster.any()).read(&path).await);
        }
        responses
    }

    /// Returns the books, and the balances of the driver and the rider.
    pub(super) async fn balances(&self) -> [Value; 3] {
        let client = self.cluster.at(self.cluster.any());
        [
            client.read("/v1/books").await,
            client.read(&format!("/v1/drivers/{}", self.driver)).await["balances"].take(),
            client.read(&format!("/v1/riders/{}", self.rider)).await["balances"].take(),
        ]
    }

    /// Lets at least four days pass. The sweep that follows within seconds seals all rides from
    /// before this call, and lets the nodes evict all that was uploaded before this call.
    pub(super) async fn pass_days(&mut self, days: u64) {
        self.cluster.skip_days(days - 2).await;
        // The next restart may come before today's sweep. But each command also moves two ended
        // bookings to the history, where they must wait for a day until they are sealed.
        for _ in 0..2 {
            let rider = format!("/v1/riders/{}", self.rider);
            self.cluster.at(1).patch(&rider, &json!({ "quiet_ride": false })).await.expect(200);
        }
        self.cluster.confirm_time().await;
        self.cluster.skip_days(2).await;
    }

    /// Lets four days pass after a ride, while nothing is evicted. Waits until the ride is sealed.
    pub(super) async fn pass_days_until_sealed(&mut self) {
        const TRAILS: &str = "hansom_history_bytes{kind=\"trail\"}";
        let before = self.cluster.metric(1, TRAILS).await;
        self.pass_days(4).await;
        until("a trail is sealed", async || self.cluster.metric(1, TRAILS).await > before).await;
        until("the backlog shows", async || self.cluster.pending_segments().await > 0).await;
    }

    /// Returns whether the database has the trip, its trail, and its row in the driver's list.
    /// Those are in three different series.
    pub(super) fn uploaded_parts(&self, ride: &Ride) -> [bool; 3] {
        let trip: TripId = ride.trip.parse().unwrap();
        let driver: DriverId = ride.driver.parse().unwrap();
        let of_trip = key_contains(&trip.to_raw().to_be_bytes());
        let of_driver = key_contains(&driver.to_raw().to_be_bytes());
        let has = |class: &str, condition: &str| {
            let sql = format!("SELECT count(*) > 0 FROM hansom_archive_{class} WHERE {condition}");
            self.database.query(&sql) == "t"
        };
        [
            has("ride", &key_is(Key::Trip(trip))),
            has("trail", &of_trip),
            has("ride", &format!("{of_trip} AND {of_driver}")),
        ]
    }

    pub(super) async fn wait_until_uploaded(&self, ride: &Ride) {
        until(&format!("{} is uploaded", ride.trip), async || {
            let parts = self.uploaded_parts(ride);
            note_seen(&format!("trip, trail and driver's row: {parts:?}"));
            parts == [true; 3]
        })
        .await;
        until("the backlog has drained", async || self.cluster.pending_segments().await == 0).await;
    }

    /// Says for each node and class whether it has a segment from before the last four days.
    async fn has_old_segments(&self) -> Vec<bool> {
        let limit = self.cluster.now_ms() - 3 * DAY_MS;
        let mut found = Vec::new();
        for node in self.cluster.running() {
            for class in CLASSES {
                let oldest = self.cluster.oldest_segment_at(node, class).await;
                found.push(oldest.is_some_and(|at| at < limit));
            }
        }
        note_seen(&format!("old segments of {CLASSES:?} on each node: {found:?}"));
        found
    }

    /// Waits until no node has a segment from before the last call of [`Self::pass_days`].
    pub(super) async fn wait_until_evicted(&self) {
        until("old segments are evicted", async || !self.has_old_segments().await.contains(&true))
            .await;
    }

    /// Checks that all nodes still have the segments that they would evict without a fault.
    pub(super) async fn assert_nothing_is_evicted(&self, fault: &str) {
        let kept = self.has_old_segments().await;
        assert!(!kept.contains(&false), "{fault}: old {CLASSES:?} on each node: {kept:?}");
    }

    /// Checks that a ride comes from the database, with the responses that it had before.
    pub(super) async fn assert_is_served_from_database(&self, ride: &Ride, before: &[Value]) {
        let reads = self.cluster.metric_sum(READS).await;
        assert_eq!(self.read(ride).await, before);
        until("the reads are counted", async || self.cluster.metric_sum(READS).await > reads).await;
    }

    /// Checks that a node tells a client to retry each read of a ride, and this further request.
    pub(super) async fn assert_retry(&self, node: u64, ride: &Ride, further: Option<Request>) {
        let paths = paths(ride).into_iter().chain([payment_path(ride)]);
        let reads = paths.map(|path| self.cluster.request(node, &format!("GET {path}")));
        // Together, because each of them may wait for its time limit.
        for response in join_all(reads.chain(further).map(Request::send_once)).await {
            response.problem(503, "RETRY");
        }
    }

    /// Waits until the metric for alerts has a problem, and a warning of `hansom ring` has a text.
    pub(super) async fn wait_for_problem(&self, kind: &str, text: &str) {
        let series = format!("hansom_archive_problem{{kind=\"{kind}\"}}");
        until(&format!("a node has {series}"), async || self.cluster.metric_sum(&series).await > 0)
            .await;
        let printed = eventually(&format!("`hansom ring` warns of `{text}`"), async || {
            let (_, printed) = self.run(&["ring"]).await;
            let warnings = printed.lines().filter(|line| line.starts_with("warning"));
            let warnings = Vec::from_iter(warnings.filter(|line| line.contains("archive")));
            note_seen(&format!("{warnings:?}"));
            let is_shown = warnings.iter().any(|line| line.contains(text));
            is_shown.then_some(printed)
        })
        .await;
        assert!(!printed.contains(PASSWORD), "{printed}");
    }
}
