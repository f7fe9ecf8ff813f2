//! Two regions: a city moves from one to the other, and back. A drill brings the ride on a driver's
//! phone to the other region, and finds out if the seal keys differ.

mod bills;
mod copies;
mod moves;
mod returns;
mod upgrade;

use super::restore::contains;
use crate::support::commands::run;
use crate::support::nodes::{Cluster, HANSOM, hansom};
use crate::support::people::Caller;
use crate::support::test_lock::ClusterPermit;
use crate::support::tokens::{Issuer, authorization};
use proto::{BookingId, PaymentId, RegionId, RiderId, TripId, WallMs};
use rustix::process::Signal;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::path::Path;
use testkit::{
    Phone, Request, Response, Ride, SQUARE, WAIT_TIMEOUT, booking_body, eventually, within,
};

/// Maximum number of exchanges of a phone until it has nothing to do.
const EXCHANGES_MAX: usize = 8;
/// A drill takes three seconds here. So phones poll all the time whether it has begun.
const FAST_DRILL_FLAGS: &str = "--backups-per-minute=600000";

/// A pickup that is personal data.
const ADDRESS: &str = "17 Quince Yard";

/// Two regions. They have the same token keys.
struct Regions {
    one: Cluster,
    two: Cluster,
    issuer: Issuer,
    /// The seal keys of region 2. Those of region 1 are the token keys.
    seals: tempfile::NamedTempFile,
}

impl Regions {
    /// Starts regions of one node each.
    async fn start() -> Self {
        Self::of(1).await
    }

    async fn of(nodes: u64) -> Self {
        Self::with_binary(nodes, Path::new(HANSOM)).await
    }

    /// Starts region 1 from this binary, and region 2 from the current build.
    async fn with_binary(nodes: u64, binary: &Path) -> Self {
        let issuer = Issuer::new();
        let seals = tempfile::NamedTempFile::new().unwrap();
        std::fs::copy(issuer.keys(), seals.path()).unwrap();
        let headers = authorization(&issuer.token("operator", None));
        let keys = format!("--auth-keys={}", issuer.keys().display());
        let seal = |file: &Path| format!("--seal-keys={}", file.display());
        let own = seal(&issuer.keys());
        let flags = ["--region=1", &keys, &own, FAST_DRILL_FLAGS];
        let mut one = Cluster::prepare(ClusterPermit::acquire(), nodes, &flags, headers.clone());
        one.start_from(binary).await;
        let own = seal(seals.path());
        let two =
            Cluster::start_second(nodes, &["--region=2", &keys, &own, FAST_DRILL_FLAGS], headers)
                .await;
        let regions = Self { one, two, issuer, seals };
        let place = |region: &Cluster| json!({ "nodes": Vec::from_iter((1..=nodes).map(|id| region.http(id))) });
        let file = json!({
            "regions": { "1": place(&regions.one), "2": place(&regions.two) },
            "cities": { "1": [1, 2] },
        });
        let path = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(path.path(), file.to_string()).unwrap();
        for region in [&regions.one, &regions.two] {
            let shown = regions.tool(region, &["set", path.path().to_str().unwrap()]).await;
            assert_eq!(shown["serving"], json!({ "1": { "epoch": 0, "region": 1 } }));
        }
        regions
    }

    /// Runs `hansom region` against a region. Returns its status, its output and its messages.
    async fn run(&self, region: &Cluster, arguments: &[&str]) -> (i32, String, String) {
        let mut tool = hansom();
        tool.arg("region").args(arguments).args(["--node", &format!("http://{}", region.http(1))]);
        tool.env("HANSOM_TOKEN", self.issuer.token("operator", None));
        run(tool).await
    }

    /// Returns the output of a command that succeeds, as JSON.
    async fn tool(&self, region: &Cluster, arguments: &[&str]) -> Value {
        let arguments = [arguments, &["--json"]].concat();
        let (status, out, stderr) = self.run(region, &arguments).await;
        assert_eq!(status, 0, "{arguments:?}: {out}{stderr}");
        serde_json::from_str(&out).unwrap()
    }
}

/// Fails unless a response names this region.
fn assert_redirected(response: &Response, region: u16) {
    response.problem(421, "WRONG_REGION");
    assert_eq!(response.json["region"], region, "{}: {}", response.what, response.text);
}

async fn book(region: &Cluster, rider: &str, key: &str) -> Response {
    let request = region.request(1, "POST /v1/bookings").rider(rider).key(key);
    request.json(&booking_body(SQUARE)).send().await
}

/// Waits until a region says that this one serves city 1.
async fn wait_for_takeover(region: &Cluster, to: u16) {
    eventually(&format!("region {to} serves the city"), async || {
        let shown = region.get(1, "/v1/regions").await.expect(200).json;
        (shown["serving"]["1"]["region"] == to).then_some(())
    })
    .await;
}

#[tokio::test]
async fn a_forged_view_of_the_regions_moves_no_city() {
    let regions = Regions::start().await;
    let Regions { one, two, .. } = &regions;
    let mut forged = two.get(1, "/v1/regions").await.expect(200).json;
    forged["serving"]["1"] = json!({ "epoch": u64::MAX, "region": 2 });
    forged["fences"] = json!({ "1": { "1": u64::MAX } });
    // The attacker sits at the address of region 2, and also refuses all sealed requests.
    let attacker = axum::Router::new()
        .route("/v1/regions", axum::routing::get(async move || axum::Json(forged)))
        .fallback(async || axum::http::StatusCode::BAD_REQUEST);
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let places = [one.http(1), listener.local_addr().unwrap()].map(|at| json!({ "nodes": [at] }));
    tokio::spawn(async move { axum::serve(listener, attacker).await });
    let file = json!({ "regions": { "1": places[0], "2": places[1] }, "cities": { "1": [1, 2] } });
    one.request(1, "PUT /v1/regions").json(&file).send().await.expect(200);

    // A take first reads the other regions.
    let taken = regions.tool(one, &["take", "1"]).await;
    assert_eq!((&taken["serving"]["1"]["region"], &taken["fences"]), (&json!(1), &Value::Null));
    assert!(taken["serving"]["1"]["epoch"].as_u64() < Some(u64::MAX), "{taken}");
}

#[tokio::test]
async fn a_city_moves_to_another_region_and_back() {
    let regions = Regions::start().await;
    let Regions { one, two, .. } = &regions;
    let (rider, driver) = (one.rider_at(1, "ada").await, one.driver_at(1, "dee").await);
    copies::wait_for_status(two, &format!("/v1/riders/{rider}"), 200).await;
    copies::wait_for_status(two, &format!("/v1/drivers/{driver}"), 200).await;
    let online = format!("POST /v1/drivers/{driver}/online");
    let go_online = async |region: &Cluster| region.request(1, &online).send().await;

    // Region 1 serves the city, and region 2 says so, also to riders that it does not know.
    assert_redirected(&book(two, &rider, "one").await, 1);
    assert_redirected(&book(two, &RiderId::of_name("nobody").to_string(), "one").await, 1);
    assert_redirected(&go_online(two).await, 1);
    go_online(one).await.expect(200);
    let token = regions.issuer.token("driver", Some(&driver));
    let mut phone = Phone::open(&one.at(1).with_token(&token), &driver).await;

    let taken = regions.tool(two, &["take", "1"]).await;
    let served = &taken["serving"]["1"];
    assert_eq!(served["region"], 2);
    assert!(served["epoch"].as_u64() > Some(1_700_000_000_000), "{served} has no time");
    wait_for_takeover(one, 2).await;
    assert_redirected(&book(one, &rider, "two").await, 2);
    assert_redirected(&go_online(one).await, 2);
    // The driver has no ride, so their phone must go to region 2.
    let (code, reason) = phone.closed_with().await.unwrap();
    assert!(code == 1013 && reason.contains("region 2"), "{code} {reason}");
    let again = one.request(1, &format!("GET /v1/drivers/{driver}/stream"));
    let again = again.header("connection", "upgrade").header("upgrade", "websocket");
    let again = again.header("sec-websocket-version", "13");
    let again = again.header("sec-websocket-key", "dGhlIHNhbXBsZSBub25jZQ==");
    assert_redirected(&again.send().await, 2);
    go_online(two).await.expect(200);
    // The key was refused before, but the refusal is not stored.
    let booking = book(two, &rider, "one").await.expect(201).text("booking_id");
    let booking: BookingId = booking.parse().unwrap();
    assert_eq!(booking.region(), RegionId::new(2).unwrap());

    // Region 1 knows neither that booking nor a trip of region 2, and knows who made them.
    assert_redirected(&one.get(1, &format!("/v1/bookings/{booking}")).await, 2);
    let trip = TripId::generate(booking.slot(), WallMs(1), 1);
    let step = |trip: TripId| format!("POST /v1/trips/{trip}/arrive");
    let by_driver = |request: Request| request.driver(&driver).json(&json!({}));
    let foreign = trip.made_in(booking.region());
    assert_redirected(&by_driver(one.request(1, &step(foreign))).send().await, 2);
    assert_redirected(&one.get(1, &format!("/v1/payments/{}", PaymentId::of(foreign))).await, 2);
    by_driver(one.request(1, &step(trip))).send().await.problem(404, "TRIP_NOT_FOUND");

    let (status, table, stderr) = regions.run(two, &["status"]).await;
    assert!(status == 0 && table.contains("region 2"), "{table}{stderr}");
    regions.tool(one, &["take", "1"]).await;
    wait_for_takeover(two, 1).await;
    let (status, _, stderr) = regions.run(one, &["take", "7"]).await;
    assert!(status == 1 && stderr.contains("does not list region 1 for city 7"), "{stderr}");
}

#[tokio::test]
async fn a_region_keeps_a_city_that_it_took_while_the_region_before_it_was_down() {
    let mut regions = Regions::start().await;
    regions.one.kill(1);
    let taken = regions.tool(&regions.two, &["take", "1"]).await;
    assert_eq!(taken["silent"], json!([1]), "{taken}");
    // Region 1 returns when region 2 is down, so it does not know of that.
    regions.two.kill(1);
    regions.one.restart(1).await;
    let (status, out, stderr) = regions.run(&regions.one, &["take", "1"]).await;
    assert!(status == 0 && out.contains("region 2 is down"), "{out}{stderr}");

    regions.two.restart(1).await;
    wait_for_takeover(&regions.two, 1).await;
    wait_for_takeover(&regions.one, 1).await;
}

/// What a driver's phone stores.
#[derive(Default)]
struct Copies(BTreeMap<String, String>);

impl Copies {
    fn apply(&mut self, orders: &Value) {
        for (key, value) in orders["set"].as_object().unwrap() {
            self.0.insert(key.clone(), value.as_str().unwrap().to_owned());
        }
        for key in orders["delete"].as_array().unwrap() {
            self.0.remove(key.as_str().unwrap());
        }
    }

    /// Has exchanges with a region until the phone has nothing to do. Returns their number.
    async fn back_up(&mut self, region: &Cluster, driver: &str) -> usize {
        let mut values = json!({});
        for exchange in 1..=EXCHANGES_MAX {
            let keys: Vec<&String> = self.0.keys().filter(|key| !key.ends_with("+over")).collect();
            let body = json!({ "app": "test/1", "keys": keys, "values": values });
            let request =
                region.request(1, &format!("POST /v1/drivers/{driver}/backup")).json(&body);
            let orders = request.send().await.expect(200).json;
            self.apply(&orders);
            values = json!({});
            for trip in orders["get"].as_array().unwrap() {
                let trip = trip.as_str().unwrap();
                let own = self.0.iter().filter(|(key, _)| key.starts_with(trip));
                values[trip] = own.map(|(key, value)| (key.clone(), json!(value))).collect();
            }
            let lists = ["delete", "get"].map(|list| orders[list].as_array().unwrap().len());
            if lists == [0, 0] && orders["set"].as_object().unwrap().is_empty() {
                return exchange;
            }
        }
        panic!("the exchange has no end");
    }
}

impl Regions {
    /// Lets a phone bring its trip to region 2, while region 1 responds to nobody.
    async fn fail_over(&self, phone: &mut Copies, driver: &str) {
        self.one.signal(1, Signal::STOP);
        phone.back_up(&self.two, driver).await;
        self.one.signal(1, Signal::CONT);
        self.one.at(1).ready().await;
    }

    /// Starts a drill in region 1, in which the phone has exchanges. Returns the result.
    async fn drill(&self, phone: &mut Copies, driver: &str, load: bool) -> Value {
        let request =
            self.one.request(1, &format!("POST /v1/regions/drill?within_s=3&load={load}"));
        let begun = request.send().await.expect(202).json;
        assert_eq!(begun["drill"]["done"], false, "{begun}");
        // All nodes learn of the drill within a moment. Then the phone is asked for its copy.
        eventually("the phone is asked for its copy", async || {
            (phone.back_up(&self.one, driver).await > 1).then_some(())
        })
        .await;
        eventually("the drill has a result", async || {
            let drill = self.one.get(1, "/v1/regions").await.json["drill"].clone();
            (drill["done"] == true).then_some(drill)
        })
        .await
    }
}

/// Returns how many bytes about trips a region has `sent` to others, or `received` from them.
async fn trip_bytes(region: &Cluster, direction: &str) -> u64 {
    let labels = format!(r#"path="/v1/regions/trips",direction="{direction}""#);
    region.metric(1, &format!("hansom_region_bytes_total{{{labels}}}")).await
}

/// Returns how many entries of padding a region has committed.
async fn padding(region: &Cluster) -> u64 {
    let metrics = region.get(1, "/metrics").await.expect(200).text;
    let counts = metrics
        .lines()
        .filter(|line| line.starts_with("hansom_actor_requests_total") && line.contains("Padding"));
    counts.filter_map(|line| line.rsplit(' ').next()?.parse::<u64>().ok()).sum()
}

#[tokio::test]
async fn a_drill_shows_whether_another_region_could_go_on() {
    let regions = Regions::start().await;
    let Regions { one, two, .. } = &regions;
    let (driver, mut body) = (one.free_driver_at(1, "dee", SQUARE).await, booking_body(SQUARE));
    body["pickup"]["address"] = json!(ADDRESS);
    let Ride { trip, .. } = one.at(1).ride(&one.rider_at(1, "ada").await, &driver, &body).await;
    let mut phone = Copies::default();
    phone.back_up(one, &driver).await;
    assert!(phone.0.keys().all(|key| key.starts_with(&trip)) && phone.0.len() == 1);

    let counts = |drill: &Value| ["trips", "stored", "restored"].map(|name| drill[name].clone());
    let drill = regions.drill(&mut phone, &driver, false).await;
    assert_eq!(counts(&drill), [1, 1, 1].map(|count| json!(count)));
    let unknown = two.get(1, &format!("/v1/trips/{trip}")).await;
    assert_redirected(&unknown, 1); // the drill has stored nothing there
    assert_eq!((padding(two).await, &drill["failover_ms"]), (0, &Value::Null));

    // With load, the driver's partition and the rider's each get one entry.
    let drill = regions.drill(&mut phone, &driver, true).await;
    assert_eq!((&drill["restored"], padding(two).await), (&json!(1), 2));
    assert!(drill["failover_ms"].as_u64() > Some(10_000), "{drill}");
    assert!(!contains(&two.data(1), ADDRESS), "the other region has stored personal data");
    assert!(contains(&one.data(1), ADDRESS), "this search would not find it");
    for region in [one, two] {
        for direction in ["sent", "received"] {
            assert!(trip_bytes(region, direction).await > 0, "{direction}");
        }
    }
    let stranger = one.request(1, "GET /v1/regions").header("authorization", "none").send().await;
    assert_eq!(stranger.expect(200).json["drill"], Value::Null, "it has the number of trips");

    // Region 2 gets other seal keys.
    let other = Issuer::new();
    std::fs::copy(other.keys(), regions.seals.path()).unwrap();
    two.send_sighup(1);
    eventually("region 2 has taken the keys", async || {
        let log = two.read_log(1);
        log.contains("reloaded the configuration").then_some(())
    })
    .await;
    let drill = regions.drill(&mut phone, &driver, false).await;
    assert_eq!(counts(&drill), [1, 1, 0].map(|count| json!(count)));
    let metrics = one.get(1, "/metrics").await.expect(200).text;
    let unreadable = r#"hansom_drill_trips_total{result="unreadable"} 1"#;
    assert!(metrics.contains(unreadable), "{metrics}");

    // The operator has set the regions file, and the drills have changed nothing.
    let history = one.get(1, "/v1/documents/regions/history").await.expect(200).json;
    let whys: Vec<&Value> =
        history["versions"].as_array().unwrap().iter().map(|version| &version["why"]).collect();
    assert_eq!(whys, ["regions file"]);
    let listed = one.get(1, "/v1/documents").await.expect(200).json;
    let names = listed["documents"].as_array().unwrap().iter().map(|document| &document["name"]);
    assert_eq!(names.filter(|name| *name == "drill").count(), 0, "{listed}");
    one.get(1, "/v1/documents/drill").await.problem(404, "DOCUMENT_NOT_FOUND");
    let set = one.request(1, "PUT /v1/documents/drill").json(&json!({ "version": 2, "body": {} }));
    set.send().await.problem(404, "DOCUMENT_NOT_FOUND");
}

#[tokio::test]
async fn a_ride_that_has_ended_does_not_go_on_in_a_region_that_does_not_serve_its_city() {
    let regions = Regions::start().await;
    regions.keep_people_in_region_one().await;
    let Regions { one, two, .. } = &regions;
    let Ride { driver, trip: ended, .. } = one.assigned_ride(1).await;
    let mut phone = Copies::default();
    phone.back_up(one, &driver).await;
    one.step(&driver, &ended, &["start", "end"]).await;

    // A changed phone hides the end from region 2, which does not know the driver.
    let path = format!("POST /v1/drivers/{driver}/backup");
    let exchange = async |copies: &Copies, values: Value| {
        let keys: Vec<&String> = copies.0.keys().collect();
        let body = json!({ "app": "test/1", "keys": keys, "values": values });
        two.request(1, &path).json(&body).send().await
    };
    let requested = exchange(&phone, json!({})).await.expect(200).json;
    assert_eq!(requested["get"], json!([ended]));
    assert_redirected(&exchange(&phone, json!({ &ended: phone.0 })).await, 1);

    // It does not help to name the ride beside one that region 2 has.
    regions.tool(two, &["take", "1"]).await;
    assert_eq!(two.free_driver_at(1, "dee", SQUARE).await, driver);
    let rider = two.rider_at(1, "ada").await;
    two.book(&rider, SQUARE).await;
    let known = two.accept(&driver).await;
    let mut other = Copies::default();
    other.back_up(two, &driver).await;
    two.step(&driver, &known, &["start", "end"]).await;
    two.wait_for_field(&format!("/v1/drivers/{driver}"), "can_accept_bookings", true).await;
    regions.tool(one, &["take", "1"]).await;
    wait_for_takeover(two, 1).await;
    other.0.extend(phone.0);
    let orders = exchange(&other, json!({})).await.expect(200).json;
    assert_eq!(orders["get"], json!([]), "{orders}");
    assert_eq!(orders["delete"], json!([format!("{known}@2.1")]));
}

#[tokio::test]
async fn a_driver_who_keeps_the_copy_of_an_ended_ride_is_not_paid_by_a_second_region() {
    let regions = Regions::start().await;
    let Regions { one, two, .. } = &regions;
    let Ride { driver, trip, .. } = one.assigned_ride(1).await;
    let mut phone = Copies::default();
    phone.back_up(one, &driver).await;
    regions.tool(two, &["take", "1"]).await;
    wait_for_takeover(two, 2).await;
    // While the ride goes on in region 1, region 2 does not take it.
    let keys: Vec<&String> = phone.0.keys().collect();
    let body = json!({ "app": "test/1", "keys": keys, "values": { &trip: phone.0 } });
    assert_redirected(&two.at(1).post(&format!("/v1/drivers/{driver}/backup"), &body).await, 1);

    one.step(&driver, &trip, &["start", "end"]).await;
    phone.back_up(two, &driver).await;
    assert!(phone.0.is_empty(), "{:?}", phone.0.keys());
    let again =
        two.post(&format!("/v1/trips/{trip}/start"), Caller::Driver(&driver), &json!({})).await;
    assert!(again.status >= 400, "{}", again.text);
}

#[tokio::test]
async fn a_region_that_missed_the_end_of_a_ride_does_not_take_the_next_one_from_another() {
    let regions = Regions::start().await;
    let Regions { one, two, .. } = &regions;
    let Ride { driver, rider: ada, trip: first, .. } = one.assigned_ride(1).await;
    let mut phone = Copies::default();
    phone.back_up(one, &driver).await;

    // The driver loses contact with region 1. The ride ends in region 2, and the next one begins.
    regions.tool(two, &["take", "1"]).await;
    wait_for_takeover(one, 2).await;
    regions.fail_over(&mut phone, &driver).await;
    two.step(&driver, &first, &["start", "end"]).await;
    two.wait_for_field(&format!("/v1/drivers/{driver}"), "can_accept_bookings", true).await;
    phone.back_up(two, &driver).await;
    two.ping(&driver, SQUARE).await;
    two.wait_until_found(&driver, SQUARE, "online").await;
    let bob = two.rider_at(1, "bob").await;
    two.book(&bob, SQUARE).await;
    let second = two.accept(&driver).await;
    phone.back_up(two, &driver).await;

    // In a tunnel, the phone loses region 2 too, and tries region 1.
    let path = format!("POST /v1/drivers/{driver}/backup");
    let exchange = async |values: Value| {
        let keys = [format!("{second}@2.1")];
        let body = json!({ "app": "test/1", "keys": keys, "values": values });
        one.request(1, &path).json(&body).send().await
    };
    assert_eq!(exchange(json!({})).await.expect(200).json["get"], json!([first]));
    phone.0.retain(|key, _| key.starts_with(&first));
    assert_redirected(&exchange(json!({ &first: phone.0 })).await, 2);
    let ended = one.get(1, &format!("/v1/trips/{first}")).await.expect(200).json;
    assert_eq!(ended["status"], "COMPLETED", "{ended}");
    // Region 2 has charged the rider. Here, the ride has no fare.
    let receipt = async |region: &Cluster| {
        region.request(1, &format!("GET /v1/trips/{first}/receipt")).rider(&ada).send().await
    };
    assert_redirected(&receipt(one).await, 2);
    assert_eq!(receipt(two).await.expect(200).json["trip_id"], json!(first));
    assert_redirected(&one.get(1, &format!("/v1/trips/{second}")).await, 2);
}

#[tokio::test]
async fn riders_are_free_after_a_city_has_moved_back_although_their_drivers_do_not_return() {
    let regions = Regions::start().await;
    let Regions { one, two, .. } = &regions;
    let Ride { driver, rider, trip, .. } = one.assigned_ride(1).await;
    let mut phone = Copies::default();
    phone.back_up(one, &driver).await;
    regions.tool(two, &["take", "1"]).await;
    wait_for_takeover(one, 2).await;
    regions.fail_over(&mut phone, &driver).await;

    let before = trip_bytes(one, "received").await;
    regions.tool(one, &["take", "1"]).await;
    // Region 1 queries region 2 right after that. The ride ends later.
    within(2 * WAIT_TIMEOUT, "region 2 has responded about the ride", async || {
        (trip_bytes(one, "received").await > before).then_some(())
    })
    .await;
    two.step(&driver, &trip, &["start", "end"]).await;
    within(2 * WAIT_TIMEOUT, "region 1 learns that the ride has ended", async || {
        let known = one.get(1, &format!("/v1/trips/{trip}")).await.json;
        (known["status"] == "COMPLETED").then_some(())
    })
    .await;
    one.book(&rider, SQUARE).await;
}

#[tokio::test]
async fn operators_learn_of_a_ride_that_two_regions_have_moved_on_in_different_ways() {
    let regions = Regions::start().await;
    let Regions { one, two, .. } = &regions;
    let Ride { driver, trip, .. } = one.assigned_ride(1).await;
    let mut phone = Copies::default();
    phone.back_up(one, &driver).await;
    // The phone does not get the response to this step, and continues in region 2.
    one.step(&driver, &trip, &["arrive"]).await;
    regions.tool(two, &["take", "1"]).await;
    wait_for_takeover(one, 2).await;
    regions.fail_over(&mut phone, &driver).await;
    two.step(&driver, &trip, &["start"]).await;
    phone.back_up(two, &driver).await;

    phone.back_up(one, &driver).await;
    let joined = one.get(1, &format!("/v1/trips/{trip}")).await.expect(200).json;
    assert_eq!(joined["status"], "IN_PROGRESS", "{joined}");
    let metrics = one.get(1, "/metrics").await.expect(200).text;
    assert!(metrics.contains("\nhansom_phone_copy_conflicts_total 1\n"), "{metrics}");
    eventually("the log names the trip", async || {
        let log = one.read_log(1);
        let mut lines = log.lines().filter(|line| line.contains("trip diverged"));
        lines.any(|line| line.contains(&trip)).then_some(())
    })
    .await;
}
