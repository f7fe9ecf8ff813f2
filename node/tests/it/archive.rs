//! Tiered storage as clients see it: old rides are in the archive database, and only an outage of
//! that database shows it.

mod city;
mod endpoints;

use crate::phone_backup::first_copy;
use city::{City, History, payment_id, payment_path, short_ride};
use ledger::ArchiveCondition;
use proto::record::Key;
use serde_json::{Value, json};
use testkit::{Client, Phone, Ride, column, read_stream_until, text, until};

/// The daybook of day 0.
const OLD_DAYBOOK: &str = "/v1/daybook?from=2031-01-01";

/// Returns a city on a later day, whose history has been evicted.
async fn city_on_day(day: u64) -> (City, History) {
    let (city, history) = Box::pin(City::with_history()).await;
    city.pass_to_day(day).await;
    city.wait_for_eviction(&history.ride_keys()).await;
    (city, history)
}

#[tokio::test]
async fn an_evicted_ride_can_be_refunded_and_erased_until_it_expires() {
    let (city, history) = Box::pin(city_on_day(100)).await;
    let (node, History { tipped, plain, .. }) = (&city.node, &history);
    pages_need_few_reads(&city, &tipped.rider).await;
    refund_with_its_event(&city, tipped).await;

    // The office can still settle what was left open.
    let release = json!({ "kind": "RELEASE", "trip_id": history.with_slip.trip });
    node.post(&format!("/v1/drivers/{}/adjustments", city.dee), &release).await.expect(201);
    let cash = format!("{}/cash", payment_path(&history.unpaid));
    assert_eq!(node.post(&cash, &json!({})).await.ok()["status"], "PAID");

    // The record of the refunds stays live for the 120 days in which there may be more. It is
    // then archived, uploaded and evicted.
    city.pass_to_day(122).await;
    city.pass_to_day(125).await;
    city.wait_for_uploads().await;
    city.pass_to_day(130).await;
    city.wait_for_eviction(&[Key::Refunds(payment_id(tipped).parse().unwrap())]).await;
    for path in [payment_path(tipped), format!("/v1/trips/{}/receipt", tipped.trip)] {
        assert_eq!(node.read(&path).await["refunded_minor"], 150, "{path}");
    }

    erasure_leaves_only_the_books(&city, tipped).await;
    assert_eq!(statuses(node, &history.erased).await, [404; 3]);
    assert_eq!(statuses(node, plain).await, [200; 3]);

    // Rides are kept for 400 days, and the last segment is of day 125.
    city.pass_to_day(530).await;
    until("the database is empty", async || city.database.content().rows() == 0).await;
    city.database.set_condition(ArchiveCondition::Down);
    assert_eq!(statuses(node, plain).await, [404; 3]);
    node.get(&payment_path(plain)).await.expect(404);
    city.node.stop().await;
}

/// Returns the statuses with which a ride's booking, trip and receipt are read.
async fn statuses(node: &Client, Ride { booking, trip, .. }: &Ride) -> [u16; 3] {
    [
        node.get(&format!("/v1/bookings/{booking}")).await.status,
        node.get(&format!("/v1/trips/{trip}")).await.status,
        node.get(&format!("/v1/trips/{trip}/receipt")).await.status,
    ]
}

async fn pages_need_few_reads(city: &City, rider: &str) {
    // Each page has ten trips, so one read for each would exceed this.
    const READS_MAX: u64 = 8;
    let bookings = format!("/v1/riders/{rider}/bookings?limit=20");
    let daybook = format!("{OLD_DAYBOOK}&rider_id={rider}&limit=20");
    for (path, list) in [(bookings, "bookings"), (daybook, "rows")] {
        let before = city.status().reads;
        let page = city.node.read(&path).await;
        let reads = city.status().reads - before;
        assert_eq!(page[list].as_array().unwrap().len(), 20, "{path}: {page}");
        assert!((1..=READS_MAX).contains(&reads), "{path} took {reads} reads");
    }
}

/// Refunds 0.50 of a payment that has one refund already.
async fn refund_with_its_event(city: &City, ride: &Ride) {
    let node = &city.node;
    let events = |after: &Value| format!("/v1/events?wait_s=0&max=1000&after={}", text(after));
    let mut cursor = node.read(&events(&json!("evt_1_0_0"))).await["next"].take();
    let refund = || {
        let request = node.request(&format!("POST {}/refunds", payment_path(ride)));
        request.key("day 100").json(&json!({ "amount_minor": 50 }))
    };
    city.database.set_condition(ArchiveCondition::Down);
    refund().send_once().await.problem(503, "RETRY");
    city.repair_database();
    for _ in 0..2 {
        let done = refund().send().await.expect(201).json;
        assert_eq!((&done["refund"], &done["status"]), (&json!(2), &json!("REFUNDED")), "{done}");
    }
    assert_eq!(node.read(&payment_path(ride)).await["refunded_minor"], 150);

    // The message needs the evicted payment. In an outage, the cursor must not pass it.
    city.database.set_condition(ArchiveCondition::Down);
    let mut page = node.request(&format!("GET {}", events(&cursor))).send_once().await;
    if page.status == 200 {
        cursor = page.json["next"].take();
    } else {
        page.problem(503, "RETRY");
    }
    city.repair_database();
    let found = node.read(&format!("{}&topic=payment.refunded", events(&cursor))).await;
    assert_eq!(column(&found["events"], "amount_minor"), json!([50]), "{found}");
    assert_eq!(found["events"][0]["payment_id"], payment_id(ride));
}

async fn erasure_leaves_only_the_books(city: &City, ride: &Ride) {
    let node = &city.node;
    let books = async || {
        let totals = node.read("/v1/daybook/totals?from=2031-01-01").await;
        let paid = node.read(&payment_path(ride)).await["total_minor"].take();
        (node.complete("GET /v1/books", &Value::Null).await, totals, paid)
    };
    // Counts the rider's rows, and those of them that name the rider.
    let rows = async || {
        let page = node.read(&format!("{OLD_DAYBOOK}&rider_id={}", ride.rider)).await;
        let rows = page["rows"].as_array().unwrap();
        (rows.len(), rows.iter().filter(|row| row["rider"] == "ada").count())
    };
    let (before, (count, named)) = (books().await, rows().await);
    assert_eq!((statuses(node, ride).await, named), ([200; 3], count));
    node.delete(&format!("/v1/riders/{}", ride.rider)).await.expect(200);
    assert_eq!((statuses(node, ride).await, rows().await), ([404; 3], (count, 0)));
    assert_eq!(books().await, before);
}

/// Finds the steps of a test that have read the database.
struct ReadWatch<'a> {
    city: &'a City,
    reads: u64,
    readers: Vec<String>,
}

impl ReadWatch<'_> {
    /// Blames a step for the reads since the last one.
    fn after(&mut self, step: &str) {
        if std::mem::replace(&mut self.reads, self.city.status().reads) != self.reads {
            self.readers.push(step.to_owned());
        }
    }

    /// Reads the paths of a page. They are separated by spaces, and lack the `/v1/`.
    async fn load(&mut self, client: &Client, paths: &str) {
        for path in paths.split_whitespace() {
            let request = || client.request(&format!("GET /v1/{path}"));
            let response = request().send_once().await;
            // A request that has waited for the database would fail again.
            if response.status != 200 && self.city.status().reads == self.reads {
                request().send().await.expect(200);
            }
            self.after(path);
        }
    }
}

/// The requests are those that `web/ride`, `web/drive`, `web/desk` and other apps wait for.
#[tokio::test]
async fn a_ride_through_our_pages_waits_for_no_read_of_the_database() {
    let (city, history) = Box::pin(city_on_day(10)).await;
    city.database.set_condition(ArchiveCondition::Frozen);
    let (desk, ada, dee) = (&*city.node, &history.tipped.rider, &city.dee);
    let (rider, driver) = (desk.as_rider(ada), desk.as_driver(dee).with_header("x-backup", "true"));
    let here = "lat=40.7501&lng=-73.98";
    // Without a ride under way, an app's first screen asks for the places of old rides, and comes
    // without them. The pages also ask for older bookings, but nothing waits for that request.
    let launch = format!("/v1/launch?{here}");
    let screen = rider.wait_for_field(&launch, "current", json!({ "ok": null })).await;
    assert_eq!(screen["places"]["problem"]["code"], "RETRY");
    let mut watch = ReadWatch { city: &city, reads: city.status().reads, readers: Vec::new() };
    let rider_home = format!(
        "city vehicles cars?{here} riders/{ada} riders/{ada}/contact \
         riders/{ada}/bookings?limit=50&recent=true"
    );
    let driver_home = format!(
        "drivers/{dee} drivers/{dee}/itinerary drivers/{dee}/offers drivers/{dee}/promises \
         hotspots?{here}&vehicle_type=SEDAN"
    );
    let desk_home = format!(
        "bookings drivers riders/{ada}/bookings?limit=20&recent=true \
         riders/{ada}/bookings?scheduled=true"
    );

    let phone =
        Phone::dial(&driver, &format!("/v1/drivers/{dee}/stream?state=true")).await.unwrap();
    city.bring_car().await;
    watch.after("going online");
    desk.post("/v1/search", &json!({ "text": "ada" })).await.expect(200);
    let mut way = short_ride("CARD");
    way.as_object_mut().unwrap().remove("payment_method");
    rider.post("/v1/quotes", &way).await.expect(200);
    watch.after("the search and the quote");
    for (client, paths) in [(&rider, &rider_home), (&driver, &driver_home), (desk, &desk_home)] {
        watch.load(client, paths).await;
    }

    let booking = rider.book_with(ada, &way).await;
    let follow = format!("GET /v1/bookings/{booking}/stream?state=true");
    let mut stream = rider.request(&follow).stream().await;
    read_stream_until(&mut stream, "SNAPSHOT").await;
    let trip = driver.accept(dee).await;
    watch.after("the booking, its stream and its offer");
    first_copy(&driver, dee, &trip).await;
    watch.after("the phone's backup");
    let ride = Ride { client: driver.clone(), booking, trip, ..history.tipped.clone() };
    let Ride { booking, trip, .. } = &ride;
    let job = format!("bookings/{booking} bookings/{booking}/route trips/{trip}");
    let fee = format!("policies/cancellation-fee?trip_id={trip}&cancelled_by=RIDER");
    watch.load(&rider, &format!("{job} {fee} launch?{here} {rider_home}")).await;
    watch.load(&driver, &format!("{job} trips/{trip}/extras {driver_home}")).await;
    watch.load(desk, &format!("{job} bookings/{booking}/explain {desk_home}")).await;
    rider.post(&format!("/v1/bookings/{booking}/link"), &Value::Null).await.expect(200);
    city.drive(&ride).await;
    ride.step(&["end"]).await;
    read_stream_until(&mut stream, "COMPLETED").await;
    city.wait_until_paid(&payment_id(&ride)).await;
    watch.after("the steps and the charge");

    let tip = rider.post(&format!("/v1/trips/{trip}/tip"), &json!({ "amount_minor": 100 })).await;
    city.wait_until_paid(&tip.text("payment_id")).await;
    rider.post(&format!("/v1/trips/{trip}/rating"), &json!({ "stars": 5 })).await.expect(200);
    watch.after("the tip and the rating");
    let receipt = format!("trips/{trip} trips/{trip}/receipt");
    watch.load(&rider, &format!("{receipt} {rider_home} riders/{ada}/totals?days=1")).await;
    watch.load(&driver, &format!("{receipt} {driver_home} drivers/{dee}/totals?days=1")).await;
    city.cash_ride(ada, json!({ "paid": true, "terminal_slip": "42" })).await;
    watch.after("a ride with a terminal's slip");
    watch.load(desk, "daybook daybook/totals").await;

    assert!(watch.readers.is_empty(), "these have read the database: {:#?}", watch.readers);
    drop((phone, stream));
    city.node.stop().await;
}
