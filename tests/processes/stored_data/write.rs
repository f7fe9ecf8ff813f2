//! Writes the fixtures of a release. The same rides are made three times, so that each kind of
//! record is in a history segment, in a snapshot, and in the log after it.

use super::{EXPECTED, Expected, KEYS, Release, VERSION};
use crate::support::emulator::Emulator;
use crate::support::nodes::{Cluster, DAY_MS, table_from};
use crate::support::people::Caller;
use domain::rides::history::ENDED_BOOKINGS_MAX;
use jiff::Timestamp;
use serde_json::{Value, json};
use std::fs;
use testkit::{LatLng, SQUARE, booking_body, eventually, merged, north_of, now_ms};

/// Fields that follow the date, or the position of a car, which is not stored.
const VOLATILE_FIELDS: [&str; 4] =
    ["current_location", "eta_sec", "can_accept_bookings", "kyc_verified"];
/// The size of all history segments with rides.
const RIDE_SEGMENTS: &str = "hansom_history_bytes{kind=\"ride\"}";

fn time(ms: u64) -> Timestamp {
    Timestamp::from_millisecond(ms.try_into().unwrap()).unwrap()
}

fn remove(response: &mut Value, names: &[&str]) {
    if let Value::Object(fields) = response {
        fields.retain(|name, _| !names.contains(&name.as_str()));
        fields.values_mut().for_each(|value| remove(value, names));
    } else if let Value::Array(entries) = response {
        entries.iter_mut().for_each(|value| remove(value, names));
    }
}

/// A cluster that is filled with records.
struct Writer {
    cluster: Cluster,
    emulator: Emulator,
    expected: Expected,
    /// The paths whose responses are stored at the end, each with its lasting fields, or none for
    /// all.
    paths: Vec<(String, &'static [&'static str])>,
}

impl Writer {
    /// Sends a request of the operator, which must succeed.
    async fn send(&self, what: &str, body: Value) -> Value {
        self.cluster.at(1).send(what, &body).await.ok()
    }

    fn keep<const N: usize>(&mut self, paths: [String; N]) {
        self.paths.extend(paths.map(|path| (path, &[][..])));
    }

    async fn rider(&self, name: &str) -> String {
        self.cluster.at(1).rider(name).await
    }

    /// Registers a driver who takes shared rides and deliveries too, and puts them on duty.
    async fn driver(&self, name: &str, at: LatLng) -> String {
        let vehicle = json!({
            "type": "SEDAN", "boxes": 2, "capabilities": ["shared"], "licence_number": "V 1",
        });
        let new = json!({
            "name": name, "vehicle": vehicle, "kyc_verified": true, "licence_number": "D 1",
        });
        let driver = self.send("POST /v1/drivers", new).await;
        let driver = driver["driver_id"].as_str().unwrap();
        self.cluster.at(1).go_online(driver, at).await;
        driver.to_owned()
    }

    /// Books a ride with more fields. Returns the booking.
    async fn book(&self, rider: &str, at: LatLng, more: Value) -> Value {
        self.cluster.at(1).try_book(rider, &merged(booking_body(at), more)).await.expect(201).json
    }

    /// Books a ride, which the driver accepts and starts. Returns the booking and the trip.
    async fn start(
        &mut self,
        rider: &str,
        driver: &str,
        at: LatLng,
        more: Value,
    ) -> (Value, String) {
        self.cluster.ping(driver, at).await;
        let booking = self.book(rider, at, more).await;
        let trip = self.cluster.accept(driver).await;
        self.cluster.step(driver, &trip, &["arrive", "start"]).await;
        let id = booking["booking_id"].as_str().unwrap();
        self.keep([format!("/v1/bookings/{id}"), format!("/v1/trips/{trip}")]);
        (booking, trip)
    }

    /// Ends a trip, and waits until its payment has a status. Returns the path of the payment.
    async fn end(&mut self, driver: &str, trip: &str, body: Value, status: &str) -> String {
        let end = format!("/v1/trips/{trip}/end");
        self.cluster.post(&end, Caller::Driver(driver), &body).await.expect(200);
        if self.cluster.get(1, &format!("/v1/trips/{trip}")).await.json["payment_method"] == "CASH"
        {
            let (cash, paid) = (format!("/v1/trips/{trip}/cash"), json!({ "paid": true }));
            self.cluster.post(&cash, Caller::Driver(driver), &paid).await.expect(200);
        }
        let payment = format!("/v1/payments/{}", trip.replace("trp_", "pay_"));
        self.cluster.wait_for_field(&payment, "status", status).await;
        self.keep([format!("/v1/trips/{trip}/receipt"), payment.clone()]);
        payment
    }

    async fn documents(&mut self) {
        let (lat, lng) = SQUARE;
        let ring = [[-1.0, -1.0], [-1.0, 1.0], [1.0, 1.0], [1.0, -1.0]];
        let city = json!({
            "name": "Sampletown", "currency": "EUR", "languages": ["en"], "time_zone": "UTC",
            "rings": [ring.map(|[north, east]| [lat + north, lng + east])],
            "distance_unit": "mi",
            "seller": {
                "name": "Sample Cabs", "terms_url": "https://example.com/terms",
                "privacy_url": "https://example.com/privacy",
            },
        });
        let methods = ["CARD", "CASH", "WALLET"];
        // The operator takes all steps, and no car moves. With a top speed, each bill would wait.
        let policy = json!({ "payment_methods": methods, "fresh_ms": 60_000, "top_speed_kmh": 0 });
        let staff = json!({ "members": [{ "id": "ann", "name": "Ann", "role": "dispatcher" }] });
        for (name, body) in [
            ("policy", json!({ "base": policy })),
            ("city.1", city),
            ("staff", staff),
            ("retention", json!({ "rides_days": 3_660, "trails_days": 3_660 })),
            ("off.surge", json!(true)),
        ] {
            // The first version goes to the history.
            for version in 0..2 {
                let new = json!({ "version": version, "body": body });
                self.send(&format!("PUT /v1/documents/{name}"), new).await;
            }
            self.keep(["", "/history"].map(|part| format!("/v1/documents/{name}{part}")));
        }
        let corner = |north: f64, east: f64| json!({ "lat": lat - north, "lng": lng + east });
        let ring = [corner(0.5, 0.0), corner(0.5, 0.01), corner(0.51, 0.0)];
        let zones = json!({ "version": 2, "zones": [{ "name": "airport", "ring": ring }] });
        self.send("PUT /v1/zones", zones).await;
        self.keep(["/v1/zones".to_owned()]);
        for node in self.cluster.running() {
            let has_zone =
                async || self.cluster.get(node, "/v1/zones").await.json["zones"].get(0).map(drop);
            eventually("a node has the documents", has_zone).await;
        }
    }

    /// Makes rides of each kind, with each way to pay.
    async fn rides(&mut self, round: &str, at: LatLng) {
        let dee = &self.driver(&format!("dee {round}"), at).await;
        let ada = &self.rider(&format!("ada {round}")).await;
        let bob = &self.rider(&format!("bob {round}")).await;
        self.emulator.save_card(&self.cluster, ada, "pm_card_visa").await;
        for rider in [ada, bob] {
            let credit = json!({ "kind": "CREDIT", "amount_minor": 9_000, "currency": "EUR" });
            self.send(&format!("POST /v1/riders/{rider}/wallet"), credit).await;
        }
        let (none, wallet) = (|| json!({}), || json!({ "payment_method": "WALLET" }));

        // By card, with a trail, a tip, a rating and a refund.
        let (_, trip) = self.start(ada, dee, at, json!({ "tip_minor": 100, "note": "gate" })).await;
        let point = json!({ "lat": at.0, "lng": at.1, "recorded_at_ms": now_ms() });
        let (upload, trail) =
            (format!("/v1/trips/{trip}/location"), json!({ "locations": [point] }));
        self.cluster.post(&upload, Caller::Driver(dee), &trail).await.expect(202);
        let payment = self.end(dee, &trip, none(), "PAID").await;
        let (rating, stars) = (format!("/v1/trips/{trip}/rating"), json!({ "stars": 4 }));
        self.cluster.post(&rating, Caller::Rider(ada), &stars).await.expect(200);
        self.send(&format!("POST {payment}/refunds"), json!({ "amount_minor": 50 })).await;
        self.cluster.wait_for_field(&payment, "refunded_minor", 50).await;
        self.keep([format!("/v1/trips/{trip}/trail")]);

        // In cash, with a stop.
        let stop = json!({ "lat": north_of(at, 1_000.0).0, "lng": at.1 });
        let stops = json!({ "payment_method": "CASH", "stops": [stop] });
        let (_, trip) = self.start(ada, dee, at, stops).await;
        self.cluster.step(dee, &trip, &["pause", "resume"]).await;
        self.end(dee, &trip, none(), "PAID").await;

        // From a wallet, and split with a friend.
        let (_, trip) = self.start(ada, dee, at, wallet()).await;
        self.end(dee, &trip, none(), "PAID").await;
        let (split, friends) = (format!("/v1/trips/{trip}/split"), json!({ "rider_ids": [bob] }));
        self.cluster.post(&split, Caller::Rider(ada), &friends).await.expect(201);
        self.cluster.post(&format!("{split}/pay"), Caller::Rider(bob), &none()).await.expect(200);

        // Two riders share the car.
        let shared = || json!({ "share": true, "payment_method": "WALLET" });
        let (_, first) = self.start(ada, dee, at, shared()).await;
        let (_, second) = self.start(bob, dee, at, shared()).await;
        self.end(dee, &first, none(), "PAID").await;
        self.end(dee, &second, none(), "PAID").await;

        // A delivery with a proof.
        let recipient = json!({ "name": "cal", "phone": "555 0100" });
        let parcel = json!({ "delivery": { "recipient": recipient, "boxes": 1, "proof": "CODE" } });
        let (booking, trip) = self.start(ada, dee, at, parcel).await;
        self.end(dee, &trip, json!({ "otp": booking["delivery"]["code"] }), "PAID").await;

        // A card that is declined leaves a debt.
        self.emulator.save_card(&self.cluster, bob, "pm_card_chargeDeclined").await;
        let (_, trip) = self.start(bob, dee, at, none()).await;
        let payment = self.end(dee, &trip, none(), "FAILED").await;
        if round == "log" {
            self.send(&format!("POST {payment}/objection"), none()).await;
        }

        let driver = format!("/v1/drivers/{dee}");
        self.cluster.wait_for_field(&driver, "current_trip_id", Value::Null).await;
        self.send(&format!("POST {driver}/offline"), none()).await;
        let bonus = json!({ "kind": "CREDIT", "amount_minor": 500, "currency": "EUR" });
        self.send(&format!("POST {driver}/adjustments"), bonus).await;
        let day = |ms| time(ms).strftime("%F").to_string();
        let days = format!("from={}&to={}", day(now_ms() - DAY_MS), day(now_ms() + DAY_MS));
        self.keep(["", "/bookings", "/adjustments"].map(|part| format!("{driver}{part}")));
        self.keep([format!("/v1/daybook?{days}&driver_id={dee}")]);
        for rider in [ada, bob] {
            self.keep(["", "/wallet"].map(|part| format!("/v1/riders/{rider}{part}")));
        }
        self.keep([format!("/v1/riders/{bob}/bookings")]);
    }

    /// Ends two rides in which the car does not move, so that their bills wait. The first is
    /// settled and gets a late tip.
    async fn waiting_bills(&mut self, at: LatLng) {
        self.cluster.set_policy(json!({ "top_speed_kmh": 150 })).await;
        let (kim, lee) = (&self.rider("kim").await, &self.driver("lee", at).await);
        self.emulator.save_card(&self.cluster, kim, "pm_card_visa").await;
        let (_, trip) = self.start(kim, lee, at, json!({})).await;
        let payment = self.end(lee, &trip, json!({}), "WAITING").await;
        self.send(&format!("POST {payment}/settlement"), json!({ "amount_minor": 321 })).await;
        self.cluster.wait_for_field(&payment, "status", "PAID").await;
        let payer = self.cluster.at(1).as_rider(kim);
        let tip =
            payer.post(&format!("/v1/trips/{trip}/tip"), &json!({ "amount_minor": 100 })).await;
        let tip = format!("/v1/payments/{}", tip.expect(201).text("payment_id"));

        // Without an objection, this bill would be charged once the fixtures are three days old.
        let (_, trip) = self.start(kim, lee, at, json!({})).await;
        let payment = self.end(lee, &trip, json!({}), "WAITING").await;
        self.send(&format!("POST {payment}/objection"), json!({ "reason": "a detour" })).await;

        // The driver's share of a bill is 4.80, and the settlement has halved the first.
        let earned = json!([{ "currency": "EUR", "balance_minor": 240 + 100, "held_minor": 480 }]);
        self.cluster.wait_for_field(&format!("/v1/drivers/{lee}"), "balances", earned).await;
        self.cluster.set_policy(json!({ "top_speed_kmh": 0 })).await;
        self.keep([tip, format!("/v1/riders/{kim}"), format!("/v1/drivers/{lee}/adjustments")]);
        self.keep(["/v1/holds".to_owned()]);
    }

    /// Makes the tariff round its fares, and ends a ride with it.
    async fn rounded_fare(&mut self, at: LatLng) {
        let mut tariff = self.cluster.at(1).read("/v1/policy").await["policy"]["tariff"].take();
        tariff["round_to_minor"] = json!(70);
        self.cluster.set_policy(json!({ "tariff": tariff })).await;
        let (max, nia) = (&self.rider("max").await, &self.driver("nia", at).await);
        let (_, trip) = self.start(max, nia, at, json!({ "payment_method": "CASH" })).await;
        self.end(nia, &trip, json!({}), "PAID").await;
    }

    /// Signs a device in by invitation.
    async fn sign_in(&mut self, person: &str) {
        let new = json!({ "person": person, "reveal": true });
        let invitation = self.send("POST /v1/invitations", new).await;
        let (_, code) = invitation["link"].as_str().unwrap().rsplit_once('.').unwrap();
        let secret = format!("{:032}", self.expected.devices.len());
        self.send("POST /v1/tokens", json!({ "person": person, "code": code, "secret": secret }))
            .await;
        self.expected.devices.push(json!({ "person": person, "secret": secret }));
        self.keep([format!("/v1/logins/{person}")]);
    }

    /// Stores a contact, a note of staff, a sign-in, a ride for later and an erasure.
    async fn people(&mut self, round: &str, at: LatLng) {
        let cal = self.rider(&format!("cal {round}")).await;
        let contact = format!("/v1/riders/{cal}/contact");
        self.send(&format!("PUT {contact}"), json!({ "mail": "cal@example.com" })).await;
        let device = json!({ "kind": "fcm", "token": "token1" });
        self.send(&format!("PUT /v1/riders/{cal}/devices/phone"), device).await;
        let notes = format!("/v1/riders/{cal}/notes");
        self.send(&format!("POST {notes}"), json!({ "text": "Travels with a dog." })).await;
        self.keep([contact, notes]);
        self.sign_in(&cal).await;

        let pickup_at = time(now_ms() + DAY_MS).to_string();
        let guest = json!({ "name": "Bo", "phone": "+14105550142" });
        let later = json!({ "payment_method": "CASH", "pickup_at": pickup_at, "passenger": guest });
        let later = self.book(&cal, at, later).await;
        // It opens or expires when its day has come.
        let later = format!("/v1/bookings/{}", later["booking_id"].as_str().unwrap());
        self.paths.push((later, &["rider_id", "pickup", "destination", "pickup_at_ms"]));

        let erased = format!("/v1/riders/{}", self.rider(&format!("gus {round}")).await);
        self.cluster.request(1, &format!("DELETE {erased}")).send().await.expect(200);
        self.paths.push((erased, &["code"]));
    }

    /// Raises an emergency. It stays open, because a closed one expires.
    async fn emergency(&mut self) {
        let incident = "/v1/sos/ada-1";
        let tap = json!({ "n": 0, "at_ms": now_ms(), "raised": { "lat": 40.7, "lng": -73.9 } });
        self.send(&format!("POST {incident}"), json!({ "entries": [tap] })).await;
        self.send(&format!("POST {incident}/acknowledge"), json!({})).await;
        self.send(&format!("POST {incident}/notes"), json!({ "text": "help is coming" })).await;
        // All but the tasks, which state the age of the position.
        let lasting = &[
            "address",
            "agent",
            "battery_pct",
            "caller",
            "decisions",
            "deliveries",
            "incident_id",
            "name",
            "notes",
            "position",
            "raised_at_ms",
            "safe",
            "silent",
            "state",
            "taps",
            "verified",
        ];
        self.paths.push((incident.to_owned(), lasting));
    }

    /// Cancels bookings until they have pushed all earlier rides into a segment.
    async fn fill_segment(&self) {
        let rider = self.rider("fay").await;
        let mut ride = booking_body(north_of(SQUARE, -20_000.0));
        ride["payment_method"] = json!("CASH");
        // Requests without an idempotency key leave no stored response.
        let post = async |path: &str, body: &Value| {
            let request = self.cluster.request(1, &format!("POST {path}")).rider(&rider);
            request.json(body).send_once().await
        };
        for cancelled in 0.. {
            if cancelled > ENDED_BOOKINGS_MAX && self.cluster.metric(1, RIDE_SEGMENTS).await > 0 {
                break;
            }
            let booking = post("/v1/bookings", &ride).await.expect(201).text("booking_id");
            post(&format!("/v1/bookings/{booking}/cancel"), &json!({})).await.expect(200);
        }
    }

    async fn read_responses(&mut self) {
        for (path, fields) in &self.paths {
            let response = self.cluster.get(1, path).await;
            let status = if *fields == ["code"] { 404 } else { 200 };
            let mut response = response.expect(status).json;
            remove(&mut response, &VOLATILE_FIELDS);
            if path.starts_with("/v1/drivers/") && path.ends_with("/bookings") {
                // Drivers see the places of old rides only roughly.
                remove(&mut response, &["pickup", "pickup_address", "destination"]);
            }
            if !fields.is_empty() {
                response = fields.iter().map(|name| (*name, response[name].clone())).collect();
            }
            self.expected.responses.insert(path.clone(), response);
        }
    }
}

/// Returns true if the changelog gives this version a date. A clone may lack git's tags.
fn is_released(version: &str) -> bool {
    let heading = format!("## {version} (");
    let changelog = include_str!("../../../CHANGELOG.md");
    let mut dates = changelog.lines().filter_map(|line| line.strip_prefix(&heading));
    dates.any(|date| date != "unreleased)")
}

#[test]
fn the_data_of_a_release_is_protected_without_its_tag() {
    assert!(is_released("0.1.0") && !is_released("99.0.0"));
}

/// Replaces the fixtures of the current version.
pub(super) async fn write(release: &Release) {
    assert!(!is_released(VERSION), "{VERSION} is released; raise the version in Cargo.toml first");
    if release.folder.exists() {
        fs::remove_dir_all(&release.folder).unwrap();
    }
    fs::create_dir_all(&release.folder).unwrap();
    release.hansom(&["token", "new-key", "--kid=fixtures", "--keys", &release.file(KEYS)]).await;

    let emulator = Emulator::start(&[]).await;
    let mut cluster = release.cluster(3, &[&table_from("payments", emulator.file())]).await;
    cluster.bootstrap(3).await;
    cluster.wait_until_balanced().await;
    let mut writer = Writer { cluster, emulator, expected: Expected::default(), paths: Vec::new() };
    writer.documents().await;
    writer.sign_in(super::STAFF).await;
    writer.emergency().await;
    for (round, metres) in [("segment", 20_000.0), ("snapshot", 40_000.0), ("log", 60_000.0)] {
        let at = north_of(SQUARE, metres);
        Box::pin(writer.rides(round, at)).await;
        writer.people(round, at).await;
        match round {
            "segment" => writer.fill_segment().await,
            "snapshot" => writer.cluster.force_snapshots(&[writer.rider("hal").await]).await,
            _ => {}
        }
    }
    Box::pin(writer.waiting_bills(north_of(SQUARE, 70_000.0))).await;
    Box::pin(writer.rounded_fare(north_of(SQUARE, 100_000.0))).await;
    let at = north_of(SQUARE, 80_000.0);
    let (rider, driver) = (writer.rider("ida").await, writer.driver("jo", at).await);
    let (_, trip) = writer.start(&rider, &driver, at, json!({ "payment_method": "CASH" })).await;
    writer.keep(["/v1/books".to_owned()]);
    writer.cluster.wait_for_equal_replicas().await;
    writer.read_responses().await;

    let Writer { mut cluster, expected, .. } = writer;
    let folder = tempfile::tempdir().unwrap();
    let backup = folder.path().join("backup").display().to_string();
    let (node, keys) = (format!("--node=http://{}", cluster.http(1)), release.file(KEYS));
    release.hansom(&["backup", "create", &backup, &node, "--keys", &keys]).await;
    cluster.wait_for_equal_replicas().await;
    // Node 3 ends as in a crash.
    cluster.kill(3);
    cluster.stop(2).await;
    cluster.stop(1).await;
    for node in 1..=3 {
        fs::rename(cluster.data(node), folder.path().join(node.to_string())).unwrap();
    }
    release.tar(folder.path(), &["-c", "--sparse", "--owner=0", "--group=0", "."]);
    let expected = serde_json::to_string(&Expected { trip, rider, driver, ..expected }).unwrap();
    // Each response gets a line of its own.
    fs::write(release.file(EXPECTED), expected.replace("\"/v1/", "\n\"/v1/") + "\n").unwrap();
}
