//! Street hails, rides without a destination or a caller's number, and payments by terminal.

use crate::support::{ClockAhead, TestNode, days_around_now, solo_with_clock};
use serde_json::{Value, json};
use std::sync::Arc;
use std::time::Duration;
use testkit::{
    Response, SQUARE, booking_body, column, eventually, merged, north_of, place, text, until,
};
use tokio::time::sleep;

/// A firm that takes cash, with one free car at the square.
struct Firm {
    node: TestNode,
    clock: Arc<ClockAhead>,
    dee: String,
}

impl Firm {
    async fn new(policy: Value) -> Self {
        let (node, clock) = solo_with_clock("").await;
        let set = merged(json!({ "payment_methods": ["CASH", "WALLET"] }), policy);
        node.patch("/v1/policy", &json!({ "version": 0, "set": set })).await.expect(200);
        let dee = node.free_driver("dee", SQUARE).await;
        let firm = Self { node, clock, dee };
        firm.return_to_square().await;
        firm
    }

    async fn return_to_square(&self) {
        self.node.wait_until_free(&self.dee).await;
        let meta = format!("/v1/drivers/{}/meta", self.dee);
        until("the car is seen", async || {
            self.node.ping(&self.dee, SQUARE).await;
            self.node.get(&meta).await.status == 200
        })
        .await;
    }

    async fn hail(&self, key: &str) -> Response {
        let phone = self.node.as_driver(&self.dee).with_key(key);
        phone.post(&format!("/v1/drivers/{}/hails", self.dee), &json!({})).await
    }

    async fn step(&self, trip: &Value, step: &str, body: Value) -> Response {
        self.node.try_step(&self.dee, &text(&trip["trip_id"]), step, &body).await
    }

    /// Accepts the next offer, and starts its trip.
    async fn start(&self) -> Value {
        self.step(&self.node.accepted_trip(&self.dee).await, "start", json!({})).await.ok()
    }

    /// Drives a trip 10 km north in 1,000 s, and ends it.
    async fn drive(&self, trip: &Value, end: Value) -> Value {
        let began_ms = trip["transitions"][1]["at_ms"].as_u64().unwrap();
        self.clock.pass(1_000);
        let fix = |n: u32| {
            let time = json!({ "recorded_at_ms": began_ms + 20_000 * u64::from(n) });
            merged(place(north_of(SQUARE, 200.0 * f64::from(n))), time)
        };
        let locations: Vec<Value> = (0..=50).map(fix).collect();
        self.step(trip, "location", json!({ "locations": locations })).await.ok();
        self.step(trip, "end", end).await.ok()
    }

    async fn hailed_ride(&self, key: &str, end: Value) -> Value {
        self.hail(key).await.expect(201);
        self.drive(&self.start().await, end).await
    }

    /// Waits for the first item of a list.
    async fn first(&self, path: &str, list: &str) -> Value {
        eventually(path, async || self.node.read(path).await[list].get(0).cloned()).await
    }

    /// Returns the sum of the accounts whose names begin with a text.
    async fn books(&self, prefix: &str) -> i64 {
        let books = self.node.complete("GET /v1/books", &Value::Null).await;
        let sums = books["partitions"]
            .as_array()
            .unwrap()
            .iter()
            .flat_map(|it| it["sums"].as_array().unwrap());
        sums.filter(|it| text(&it["account"]).starts_with(prefix))
            .map(|it| it["sum_minor"].as_i64().unwrap())
            .sum()
    }
}

fn without_destination(fields: Value) -> Value {
    merged(json!({ "pickup": place(SQUARE), "by_staff": true }), fields)
}

#[tokio::test]
async fn a_hail_is_billed_by_its_way_and_is_in_the_daybook_the_statement_and_the_books() {
    let firm = Firm::new(
        json!({ "start_code": "per-trip", "surge_min_bp": 20_000, "surge_max_bp": 20_000 }),
    )
    .await;
    let trip = firm.hailed_ride("one", json!({})).await;
    let (summary, total) = (&trip["trip_summary"], &trip["fare"]["total_minor"]);
    assert!((summary["distance_km"].as_f64().unwrap() - 10.0).abs() < 0.1, "{trip}");
    assert!(summary["for_review"] == false && trip["fare"]["surge_minor"] == 0, "{trip}");
    assert!(trip["destination"]["unknown"] == true && trip["street_rider"] == true, "{trip}");
    firm.step(&trip, "cash", json!({ "paid": true })).await.ok();
    firm.step(&trip, "rating", json!({ "stars": 1 })).await.problem(409, "RATING_CLOSED");

    let daybook = format!("/v1/daybook?{}", days_around_now());
    assert_eq!(&firm.first(&daybook, "rows").await["total_minor"], total);
    let entry = firm.first(&format!("/v1/drivers/{}/statement", firm.dee), "entries").await;
    assert_eq!(&entry["total_minor"], total);
    assert_eq!(entry["change_minor"], -firm.books("drivers").await);
    assert_eq!([firm.books("").await, firm.books("transfers").await], [0, 0]);
    firm.node.stop().await;
}

#[tokio::test]
async fn a_hailed_car_has_one_ride_and_gets_no_offers() {
    let firm = Firm::new(json!({})).await;
    let (one, other) = tokio::join!(firm.hail("one"), firm.hail("other"));
    let (key, won, lost) =
        if one.status == 201 { ("one", one, other) } else { ("other", other, one) };
    lost.problem(409, "DRIVER_BUSY");
    let trip = firm.start().await;
    assert_eq!(trip["booking_id"], won.json["booking_id"]);
    // More keys than another rider's table keeps.
    for n in 0..70 {
        firm.hail(&n.to_string()).await.problem(409, "DRIVER_BUSY");
    }
    assert_eq!(firm.hail(key).await.expect(201).json, won.json);

    // The car stands at the stored destination, which must not count as the end of its ride.
    let booking = firm.node.book(&firm.node.rider("ada").await, SQUARE).await;
    sleep(Duration::from_millis(1_500)).await;
    assert_eq!(firm.node.read(&format!("/v1/bookings/{booking}")).await["offers"], json!([]));
    firm.node.stop().await;
}

#[tokio::test]
async fn a_hail_needs_a_position_and_loses_to_an_offer() {
    let firm = Firm::new(json!({})).await;
    let eli = firm.node.register_driver("eli", json!({})).await.text("driver_id");
    let post =
        async |what: &str| firm.node.post(&format!("/v1/drivers/{eli}/{what}"), &json!({})).await;
    post("hails").await.problem(409, "DRIVER_OFFLINE");
    post("online").await.ok();
    post("hails").await.problem(409, "NOT_AT_PLACE");

    firm.node.book(&firm.node.rider("ada").await, SQUARE).await;
    let offer = firm.node.wait_for_offer(&firm.dee).await;
    let (hail, accept) = tokio::join!(firm.hail("one"), firm.node.try_accept(&firm.dee, &offer));
    hail.problem(409, "DRIVER_BUSY");
    accept.expect(201);
    firm.node.stop().await;
}

#[tokio::test]
async fn a_hail_never_goes_to_another_car() {
    let firm = Firm::new(json!({})).await;
    let Firm { node, dee, .. } = &firm;
    let eli = node.free_driver("eli", SQUARE).await;
    until("eli is seen", async || node.get(&format!("/v1/drivers/{eli}/meta")).await.status == 200)
        .await;
    let path = format!("/v1/bookings/{}", firm.hail("one").await.text("booking_id"));
    let offer = text(&node.wait_for_offer(dee).await["offer_id"]);
    for (what, body, code) in [
        ("offers", json!({ "driver_id": eli }), "DRIVER_UNSUITABLE"),
        ("search-again", json!({}), "BOOKING_ALREADY_ASSIGNED"),
        ("replace", booking_body(SQUARE), "BOOKING_ALREADY_ASSIGNED"),
    ] {
        node.post(&format!("{path}/{what}"), &body).await.problem(409, code);
    }
    node.as_driver(dee).post(&format!("/v1/offers/{offer}/decline"), &json!({})).await.ok();
    let declined = node.wait_for_field(&path, "cancellation_reason", "HAIL_NOT_TAKEN").await;
    assert_eq!(column(&declined["offers"], "driver_id"), json!([dee]));

    firm.hail("two").await.expect(201);
    let cancelled = firm.step(&node.accepted_trip(dee).await, "cancel", json!({})).await.ok();
    assert_eq!(cancelled["replaced_by"], Value::Null);
    firm.node.stop().await;
}

#[tokio::test]
async fn one_slip_pays_for_one_ride() {
    let firm = Firm::new(json!({})).await;
    let by_terminal = |slip| json!({ "paid": true, "terminal_slip": slip });
    firm.step(&firm.hailed_ride("one", json!({})).await, "cash", by_terminal("0042")).await.ok();
    firm.node.wait_until_free(&firm.dee).await;
    let second = firm.hailed_ride("two", json!({})).await;
    firm.step(&second, "cash", by_terminal("0042")).await.refused(400, "an earlier ride's slip");
    firm.step(&second, "cash", by_terminal("0043")).await.ok();
    firm.node.stop().await;
}

#[tokio::test]
async fn earnings_and_tip_by_terminal_are_held_until_staff_confirm_the_slip() {
    let firm = Firm::new(json!({})).await;
    let trip = firm.hailed_ride("one", json!({})).await;
    let report = async |paid: bool, slip: &str| {
        let body = json!({ "paid": paid, "terminal_slip": slip, "tip_minor": 200 });
        firm.step(&trip, "cash", body).await
    };
    for (paid, slip) in [(false, "0042"), (true, " "), (true, "4242 4242 4242 4242")] {
        report(paid, slip).await.refused(400, "terminal_slip");
    }
    assert_eq!(report(true, "0042").await.ok()["payment_method"], "TERMINAL");
    report(true, "0043").await.problem(409, "CASH_NOT_DUE");
    let receipt = firm.node.read(&format!("/v1/trips/{}/receipt", text(&trip["trip_id"]))).await;
    assert!(receipt["terminal_slip"] == "0042" && receipt["payment_status"] == "PAID", "{receipt}");
    assert_eq!(receipt["total_minor"], trip["fare"]["total_minor"].as_u64().unwrap() + 200);

    let hold = firm.first("/v1/holds", "holds").await;
    assert_eq!(hold["payment_method"], "TERMINAL");
    assert_eq!(hold["total_minor"], receipt["total_minor"]);
    assert_eq!(firm.books("drivers").await, 0);
    let release = json!({ "kind": "RELEASE", "trip_id": trip["trip_id"] });
    let path = format!("/v1/drivers/{}/adjustments", firm.dee);
    firm.node.with_key("release").post(&path, &release).await.expect(201);
    assert_eq!(receipt["driver_minor"], -firm.books("drivers").await);
    assert_eq!(receipt["total_minor"], firm.books("terminals").await);
    assert_eq!([firm.books("").await, firm.books("transfers").await], [0, 0]);
    firm.node.stop().await;
}

#[tokio::test]
async fn the_street_rider_has_no_debts_no_limit_and_no_details() {
    let firm = Firm::new(json!({})).await;
    let trip = firm.hailed_ride("one", json!({})).await;
    firm.step(&trip, "cash", json!({ "paid": false })).await.ok();
    let hold = firm.first("/v1/holds", "holds").await;
    assert_eq!(hold["trip_id"], trip["trip_id"]);
    assert_eq!(hold["amount_minor"], firm.books("losses").await);

    let (node, rider) = (&firm.node, text(&trip["rider_id"]));
    for _ in 0..70 {
        let booking = node.post("/v1/bookings", &without_destination(json!({}))).await.expect(201);
        assert_eq!(booking.text("rider_id"), rider);
    }
    node.try_book(&rider, &booking_body(SQUARE)).await.problem(403, "FORBIDDEN");
    let path = format!("/v1/riders/{rider}");
    node.patch(&path, &json!({ "phone": "+358401230000" })).await.problem(403, "FORBIDDEN");
    node.put(&format!("{path}/ban"), &json!({ "for_s": 60 })).await.problem(403, "FORBIDDEN");
    firm.node.stop().await;
}

#[tokio::test]
async fn without_a_destination_the_desk_books_in_cash_or_on_account_even_for_a_debtor() {
    let firm = Firm::new(json!({})).await;
    let node = &firm.node;
    let hotel = node.register_rider("hotel", json!({ "account": true })).await.text("rider_id");
    for (fields, words) in [
        (json!({ "by_staff": false }), "destination"),
        (json!({ "share": true }), "destination"),
        (json!({ "stops": [place(SQUARE)] }), "destination"),
        (json!({ "payment_method": "WALLET" }), "choose CASH"),
    ] {
        node.try_book(&hotel, &without_destination(fields)).await.refused(400, words);
    }
    node.book_with(&hotel, &without_destination(json!({}))).await;
    let offer = node.wait_for_offer(&firm.dee).await;
    assert!(offer["no_destination"] == true && offer["estimated_fare_minor"].is_null(), "{offer}");
    let trip = firm.drive(&firm.start().await, json!({})).await;
    let unpaid = firm.step(&trip, "cash", json!({ "paid": false })).await.ok();
    let payment =
        format!("/v1/payments/{}", unpaid["trip_id"].as_str().unwrap().replace("trp_", "pay_"));
    assert_eq!(node.read(&payment).await["status"], "FAILED");

    firm.clock.pass(600);
    firm.return_to_square().await;
    node.book_with(&hotel, &without_destination(json!({ "payment_method": "ACCOUNT" }))).await;
    let trip = firm.drive(&firm.start().await, json!({})).await;
    assert_eq!(trip["payment_status"], "PAID");
    assert_eq!(trip["trip_summary"]["for_review"], false);
    firm.node.stop().await;
}

#[tokio::test]
async fn no_list_shows_a_destination_for_a_ride_that_has_none() {
    let firm = Firm::new(json!({})).await;
    let node = &firm.node;
    node.book_with(&node.rider("ada").await, &without_destination(json!({}))).await;
    let trip = firm.start().await;
    for list in ["bookings", "trips"] {
        let page = node.read(&format!("/v1/{list}")).await;
        assert_eq!(page[list][0]["destination"]["unknown"], true, "{page}");
    }
    let under_way = node.read(&format!("/v1/trips/{}", testkit::text(&trip["trip_id"]))).await;
    assert!(
        under_way["current_location"].is_object(),
        "the car is shown all the same: {under_way}"
    );
    firm.node.stop().await;
}

#[tokio::test]
async fn the_top_speed_bounds_a_hail_and_the_measured_way_its_taximeter() {
    let tariff =
        proto::record::pricing::fare::Tariff { taximeter: true, ..samples::quote().tariff };
    let firm = Firm::new(json!({ "tariff": tariff })).await;
    firm.hail("one").await.expect(201);
    let far = place(north_of(SQUARE, 90_000.0));
    let lie = |minor: u32| json!({ "dropoff": far, "meter_minor": minor });
    let trip = firm.start().await;
    let too_high = firm.step(&trip, "end", lie(12_000)).await;
    too_high.problem(400, "INVALID_METER_READING");
    too_high.refused(400, "meter_minor: must be 0 to 6420");
    let ended = firm.step(&trip, "end", lie(2_300)).await.ok();
    assert_eq!(ended["trip_summary"]["review_reason"], "ABOVE_QUOTE", "{ended}");
    firm.step(&trip, "cash", json!({ "paid": true })).await.ok();

    firm.return_to_square().await;
    let trip = firm.hailed_ride("two", json!({ "meter_minor": 2_300 })).await;
    assert!(
        trip["fare"]["total_minor"] == 2_300 && trip["trip_summary"]["for_review"] == false,
        "{trip}"
    );
    firm.node.stop().await;
}

#[tokio::test]
async fn a_hail_makes_up_for_no_strike() {
    let firm = Firm::new(json!({ "strikes_max": 2 })).await;
    let Firm { node, dee, .. } = &firm;
    let cancel_a_ride = async |name| {
        node.book(&node.rider(name).await, SQUARE).await;
        let trip = node.accepted_trip(dee).await;
        let next = firm.step(&trip, "cancel", json!({})).await.text("replaced_by");
        node.post(&format!("/v1/bookings/{next}/cancel"), &json!({})).await.ok();
    };
    cancel_a_ride("ada").await;
    firm.return_to_square().await;
    let invented = firm.hailed_ride("one", json!({})).await;
    firm.step(&invented, "cash", json!({ "paid": true })).await.ok();
    firm.return_to_square().await;
    cancel_a_ride("bo").await;
    let may = format!("/v1/drivers/{dee}/can_accept_bookings");
    node.wait_for_field(&may, "code", "DRIVER_BANNED").await;
    firm.node.stop().await;
}
