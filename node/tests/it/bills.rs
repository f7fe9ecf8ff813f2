//! Who can pay, object to and settle a bill, on a node with tokens. The rider pays from a wallet,
//! whose balance shows at once what was charged. `payments` has the same for a card, and
//! `domain/tests/it/bills` has the rules.

mod corrections;
mod late_rides;

use crate::firm::Firm;
use crate::support::days_around_now;
use serde_json::{Value, json};
use testkit::{Client, Response, column, merged, north_of, place, until};

const PICKUP: (f64, f64) = (40.7501, -73.98);
const FUNDS_MINOR: i64 = 200_000;
const DAY_MS: u64 = 24 * 60 * 60 * 1_000;

fn amount(minor: u64) -> Value {
    json!({ "amount_minor": minor })
}

fn north(metres: u32) -> Value {
    place(north_of(PICKUP, metres.into()))
}

struct Scenario {
    firm: Firm,
    rider: Client,
    driver: Client,
    dispatcher: Client,
    ada: String,
    dee: String,
    /// The path of the booking, and the id of its trip.
    booking: String,
    trip: String,
}

impl Scenario {
    async fn new(flags: &str) -> Self {
        let firm = Firm::open(flags).await;
        let operator = firm.operator();
        let extras = json!([{ "name": "Toll", "max_minor": 1_500 }]);
        let set = json!({ "payment_methods": ["WALLET", "CASH"], "extras": extras });
        let version = operator.read("/v1/policy").await["version"].take();
        operator.patch("/v1/policy", &json!({ "version": version, "set": set })).await.expect(200);
        let (ada, dee) = (operator.rider("ada").await, operator.free_driver("dee", PICKUP).await);
        let credit = json!({ "kind": "CREDIT", "amount_minor": FUNDS_MINOR, "currency": "EUR" });
        operator.with_key("1").post(&format!("/v1/riders/{ada}/wallet"), &credit).await.expect(201);
        let [rider, driver, dispatcher] =
            [("rider", "ada"), ("driver", "dee"), ("dispatcher", "dan")]
                .map(|(role, name)| firm.user(role, name));
        Self {
            firm,
            rider,
            driver,
            dispatcher,
            ada,
            dee,
            booking: String::new(),
            trip: String::new(),
        }
    }

    /// Books a ride, by default of 900 m for 6.42, and lets the driver accept it. Their share of
    /// that is 4.80.
    async fn book(&mut self, by: Client, fields: Value) {
        let body = merged(json!({ "pickup": north(0), "destination": north(900) }), fields);
        self.booking = format!("/v1/bookings/{}", by.book_with(&self.ada, &body).await);
        self.trip = self.driver.accept(&self.dee).await;
    }

    fn path(&self, rest: &str) -> String {
        format!("/v1/trips/{}{rest}", self.trip)
    }

    fn payment(&self, rest: &str) -> String {
        format!("/v1/payments/{}{rest}", self.trip.replace("trp_", "pay_"))
    }

    async fn reroute(&self, by: &Client, north_m: u32) -> Response {
        let route = json!({ "stops": [], "destination": north(north_m), "stops_version": 0 });
        by.put(&self.path("/stops"), &route).await
    }

    /// Starts the ride, and drives north at 15 m/s.
    async fn drive(&self, metres: u32) {
        let trip = self.driver.post(&self.path("/start"), &json!({})).await.ok();
        let began_ms =
            trip["transitions"].as_array().unwrap().last().unwrap()["at_ms"].as_u64().unwrap();
        self.firm.clock.pass((metres / 15).into());
        let location = |s: u32| {
            merged(north(15 * s), json!({ "recorded_at_ms": began_ms + 1_000 * u64::from(s) }))
        };
        let locations: Vec<Value> = (0..=metres / 15).map(location).collect();
        self.driver.post(&self.path("/location"), &json!({ "locations": locations })).await.ok();
    }

    async fn end(&self, body: Value) -> Value {
        self.driver.post(&self.path("/end"), &body).await.ok()
    }

    async fn charged_minor(&self) -> i64 {
        let ada = self.rider.read(&format!("/v1/riders/{}", self.ada)).await;
        FUNDS_MINOR - ada["balances"][0]["balance_minor"].as_i64().unwrap()
    }

    /// Books a ride that ends as soon as it has started. Returns the ended trip.
    async fn instant_ride(&mut self, by: Client) -> Value {
        self.book(by, json!({})).await;
        self.driver.step(&self.dee, &self.trip, &["start"]).await;
        let trip = self.end(json!({})).await;
        self.driver.wait_until_free(&self.dee).await;
        trip
    }

    async fn office_list(&self, name: &str) -> Value {
        let support = self.firm.user("support", "sue");
        support.complete(&format!("GET /v1/{name}"), &Value::Null).await[name].take()
    }

    /// Checks that the bill waits, is on the office's list, and is no debt. Returns its payment.
    async fn waiting_bill(&self, total_minor: u64, reason: &str) -> Value {
        let bill = self.rider.read(&self.payment("")).await;
        let shown = ["status", "total_minor", "review_reason"].map(|field| &bill[field]);
        assert_eq!(json!(shown), json!(["WAITING", total_minor, reason]));
        let ids = json!([bill["payment_id"]]);
        assert_eq!(column(&self.office_list("payments").await, "payment_id"), ids);
        let ada = self.rider.read(&format!("/v1/riders/{}", self.ada)).await;
        assert_eq!(ada["waiting_payment_ids"], ids);
        assert!(ada["unpaid_payment_ids"][0].is_null(), "{ada}");
        bill
    }

    /// Settles the bill. The same amount has the same idempotency key.
    async fn settle(&self, role: &str, minor: u64) -> Response {
        let clerk = self.firm.user(role, role).with_key(&format!("settle for {minor}"));
        clerk.post(&self.payment("/settlement"), &amount(minor)).await
    }

    async fn wait_for_earnings(&self, balance_minor: u64, held_minor: u64) {
        let euros =
            json!({ "currency": "EUR", "balance_minor": balance_minor, "held_minor": held_minor });
        let path = format!("/v1/drivers/{}", self.dee);
        self.driver.wait_for_field(&path, "balances", json!([euros])).await;
    }

    /// Returns the amounts of one kind of entry in the driver's statement.
    async fn statement_changes(&self, kind: &str) -> Vec<i64> {
        let statement = self.driver.read(&format!("/v1/drivers/{}/statement", self.dee)).await;
        let entries = statement["entries"].as_array().unwrap().iter();
        entries
            .filter(|it| it["kind"] == kind)
            .map(|it| it["change_minor"].as_i64().unwrap())
            .collect()
    }
}

#[tokio::test]
async fn only_its_payer_pays_a_waiting_bill_and_that_pays_the_driver() {
    let mut it = Scenario::new("").await;
    it.book(it.rider.clone(), json!({})).await;
    it.drive(900).await;
    // The rider moves the pin far away, which delays the toll but does not remove it.
    it.reroute(&it.rider, 31_000).await.expect(200);
    it.end(json!({ "extras": [{ "name": "Toll", "amount_minor": 500 }] })).await;
    let bill = it.waiting_bill(1_142, "UNPROVEN").await;
    let notice_ms = bill["charge_at_ms"].as_u64().unwrap() - bill["opened_at_ms"].as_u64().unwrap();
    assert_eq!(notice_ms / DAY_MS, 3);
    it.wait_for_earnings(0, 980).await;

    let (pay, none) = (it.payment("/pay"), json!({}));
    let (support, stranger) = (it.firm.user("support", "sue"), it.firm.user("rider", "eve"));
    for other in [support.as_rider(&it.ada), it.dispatcher.as_rider(&it.ada), stranger] {
        other.post(&pay, &none).await.expect(403);
    }
    assert_eq!(it.charged_minor().await, 0);
    assert_eq!(it.rider.post(&pay, &none).await.ok()["status"], "PAID");
    it.settle("support", 100).await.problem(409, "BILL_DECIDED");
    assert_eq!(it.charged_minor().await, 1_142);
    it.wait_for_earnings(980, 0).await;
    it.firm.node.stop().await;
}

#[tokio::test]
async fn a_bill_is_charged_when_its_notice_period_ends() {
    let mut it = Scenario::new("--set=policy.tariff.notice_ms=1000").await;
    assert_eq!(it.instant_ride(it.rider.clone()).await["payment_status"], "WAITING");
    let paid = it.rider.wait_for_field(&it.payment(""), "status", "PAID").await;
    let time = |field: &str| paid[field].as_u64().unwrap();
    assert!(time("settled_at_ms") >= time("opened_at_ms") + 1_000, "{paid}");
    assert_eq!(it.charged_minor().await, 642);
    it.rider.post(&it.payment("/objection"), &json!({})).await.problem(409, "BILL_DECIDED");
    it.firm.node.stop().await;
}

#[tokio::test]
async fn an_objection_ends_the_deadline_and_the_office_can_drop_the_bill() {
    let mut it = Scenario::new("").await;
    it.instant_ride(it.rider.clone()).await;
    let (objection, none) = (it.payment("/objection"), json!({}));
    it.firm.user("rider", "eve").post(&objection, &none).await.expect(403);
    assert_eq!(it.waiting_bill(642, "UNPROVEN").await["objected"], false);
    it.rider.post(&objection, &none).await.expect(200);
    let bill = it.waiting_bill(642, "UNPROVEN").await;
    assert!(bill["objected"] == true && bill["charge_at_ms"].is_null(), "{bill}");

    it.wait_for_earnings(0, 480).await;
    assert_eq!(it.settle("support", 0).await.ok()["status"], "WRITTEN_OFF");
    let has_no_holds = async || it.office_list("holds").await == json!([]);
    until("the hold has ended", has_no_holds).await;
    assert_eq!(it.charged_minor().await, 0);
    it.firm.node.stop().await;
}

#[tokio::test]
async fn a_dispatcher_cannot_backdate_a_step_in_the_drivers_name() {
    let mut it = Scenario::new("").await;
    it.book(it.rider.clone(), json!({})).await;
    for step in ["/start", "/end"] {
        it.firm.clock.pass(120);
        let request = it.dispatcher.request(&format!("POST {}", it.path(step))).driver(&it.dee);
        let trip = request.header("x-step-age-ms", "99000").send().await.ok();
        assert_eq!(trip["transitions"].as_array().unwrap().last().unwrap()["age_ms"], Value::Null);
    }
    it.firm.node.stop().await;
}

#[tokio::test]
async fn desk_bookings_are_charged_within_the_allowance_that_an_operator_gives_their_payer() {
    let mut it = Scenario::new("--set=policy.top_speed_kmh=0").await;
    let (ada, own) = (format!("/v1/riders/{}", it.ada), json!({ "daily_allowance_minor": 1_000 }));
    for other in [&it.rider, &it.dispatcher, &it.firm.user("support", "sue")] {
        other.patch(&ada, &own).await.expect(403);
    }
    assert_eq!(it.firm.operator().patch(&ada, &own).await.ok()["daily_allowance_minor"], 1_000);
    let (desk, app) = (it.dispatcher.clone(), it.rider.clone());
    for (by, status) in [(&desk, "PAID"), (&app, "PAID"), (&desk, "WAITING")] {
        let for_driver = it.instant_ride(by.clone()).await;
        assert_ne!(
            for_driver["payment_status"], "WAITING",
            "a driver learns nothing of the allowance"
        );
        assert_eq!(it.rider.read(&it.payment("")).await["status"], status);
    }
    assert_eq!(it.waiting_bill(642, "ALLOWANCE").await["charge_at_ms"], Value::Null);
    assert_eq!(it.charged_minor().await, 2 * 642);
    it.firm.node.stop().await;
}

#[tokio::test]
async fn the_office_settles_a_raised_price_and_all_that_follows_uses_its_amount() {
    let mut it = Scenario::new("").await;
    it.book(it.rider.clone(), json!({})).await;
    it.drive(900).await;
    it.dispatcher.patch(&it.booking, &json!({ "agreed_minor": 6_420 })).await.expect(200);
    let summary = it.end(json!({})).await["trip_summary"].take();
    assert_eq!([&summary["quoted_minor"], &summary["measured_minor"]], [642, 642]);
    assert_eq!(it.waiting_bill(6_420, "ABOVE_QUOTE").await["charge_at_ms"], Value::Null);
    it.wait_for_earnings(0, 4_800).await;

    it.settle("dispatcher", 6_420).await.expect(403);
    it.settle("support", 6_421).await.refused(400, "amount_minor: must be 0 to 6420");
    let support = it.firm.user("support", "sue");
    let without_key = support.request(&format!("POST {}", it.payment("/settlement")));
    without_key.json(&amount(1)).send_as_is().await.refused(400, "Idempotency-Key");
    for _ in 0..2 {
        let paid = it.settle("accountant", 1_284).await.ok();
        assert_eq!([&paid["total_minor"], &paid["billed_minor"]], [1_284, 6_420]);
        assert_eq!(it.charged_minor().await, 1_284);
    }
    it.wait_for_earnings(960, 0).await;
    assert_eq!(it.statement_changes("REDUCTION").await, [-3_840]);
    assert_eq!(it.rider.read(&it.path("/receipt")).await["settled_minor"], 1_284);
    let totals = format!("/v1/daybook/totals?city=1&by=driver&{}", days_around_now());
    let by_driver = it.dispatcher.read(&totals).await;
    let sums = ["total_minor", "driver_minor", "corrections_minor"];
    assert_eq!(sums.map(|sum| &by_driver["totals"][0][sum]), [1_284, 960, 0]);

    support.post(&it.payment("/refunds"), &amount(1_285)).await.problem(409, "REFUND_TOO_LARGE");
    support.post(&it.payment("/refunds"), &amount(284)).await.expect(201);
    let friends = json!({ "rider_ids": [it.firm.operator().rider("bo").await] });
    let split = it.rider.post(&it.path("/split"), &friends).await.ok();
    assert_eq!(column(&split["shares"], "amount_minor"), json!([500, 500]));
    it.firm.node.stop().await;
}

#[tokio::test]
async fn a_new_destination_has_its_fixed_price_which_waits_if_the_driver_has_named_it() {
    let mut it = Scenario::new("--set=policy.top_speed_kmh=0").await;
    let (operator, (lat, lng)) = (it.firm.operator(), north_of(PICKUP, 900.0));
    let ring =
        [(-0.002, -0.003), (-0.002, 0.003), (0.002, 0.0)].map(|(y, x)| place((lat + y, lng + x)));
    let zones =
        json!({ "version": 1, "zones": [{ "name": "Airport", "ring": ring, "queue": false }] });
    operator.put("/v1/zones", &zones).await.expect(200);
    let mut policy = operator.read("/v1/documents/policy").await["body"].take();
    policy["rules"] =
        json!([{ "where": { "to": ["Airport"] }, "set": { "tariff": { "fixed_minor": 2_500 } } }]);
    operator.set_document("policy", 2, &policy).await.expect(200);

    for (by, status) in [(it.rider.clone(), "PAID"), (it.driver.clone(), "WAITING")] {
        it.book(it.rider.clone(), json!({ "destination": north(500) })).await;
        it.drive(900).await;
        it.reroute(&it.firm.user("driver", "eve"), 900).await.expect(403);
        assert_eq!(it.reroute(&by, 900).await.ok()["estimated_fare_minor"], 2_500);
        assert_eq!(it.end(json!({})).await["payment_status"], status);
        it.driver.wait_until_free(&it.dee).await;
    }
    it.waiting_bill(2_500, "ABOVE_QUOTE").await;
    assert_eq!(it.charged_minor().await, 2_500);
    it.firm.node.stop().await;
}

#[tokio::test]
async fn a_ride_that_is_broken_off_costs_its_measured_price_instead_of_the_agreed_one() {
    let mut it = Scenario::new("").await;
    it.book(it.dispatcher.clone(), json!({ "agreed_minor": 2_500 })).await;
    it.drive(750).await;
    assert_eq!(it.end(json!({ "broken_off": true })).await["trip_summary"]["broken_off"], true);
    assert_eq!(it.charged_minor().await, 642);
    it.firm.node.stop().await;
}

#[tokio::test]
async fn only_the_payer_adds_a_late_tip_and_it_reaches_the_driver_once() {
    let mut it = Scenario::new("--set=policy.top_speed_kmh=0").await;
    it.instant_ride(it.rider.clone()).await;
    let path = it.path("/tip");
    for other in [it.dispatcher.as_rider(&it.ada), it.firm.user("rider", "eve")] {
        other.post(&path, &amount(200)).await.expect(403);
    }
    for _ in 0..2 {
        let tip = it.rider.with_key("tip").post(&path, &amount(200)).await.expect(201).json;
        let shown = json!({
            "payment_id": tip["payment_id"], "amount_minor": 200, "status": "PAID",
            "refunded_minor": 0, "disputed_minor": 0,
        });
        assert_eq!(it.rider.read(&it.path("/receipt")).await["late_tip"], shown);
    }
    it.rider.post(&path, &amount(100)).await.problem(409, "TIP_CLOSED");
    assert_eq!(it.charged_minor().await, 642 + 200);
    it.wait_for_earnings(480 + 200, 0).await;
    assert_eq!(it.statement_changes("TIP").await, [200]);
    it.firm.node.stop().await;
}

#[tokio::test]
async fn a_low_reading_in_cash_is_only_marked_and_the_daybook_filters_by_that() {
    let mut it = Scenario::new("--set=policy.tariff.taximeter=true").await;
    for meter_minor in [1, 700] {
        it.book(it.rider.clone(), json!({ "payment_method": "CASH" })).await;
        it.drive(900).await;
        it.end(json!({ "meter_minor": meter_minor })).await;
        let trip = it.driver.post(&it.path("/cash"), &json!({ "paid": true })).await.ok();
        assert_eq!(trip["payment_status"], "PAID");
        it.driver.wait_until_free(&it.dee).await;
    }
    assert_eq!(it.office_list("holds").await, json!([]));
    let reasons = async |filter: &str| {
        let page =
            it.dispatcher.read(&format!("/v1/daybook?city=1&{}{filter}", days_around_now())).await;
        column(&page["rows"], "review_reason")
    };
    until("the daybook has both", async || reasons("").await == json!([null, "LOW_PRICE"])).await;
    assert_eq!(reasons("&for_review=true").await, json!(["LOW_PRICE"]));
    assert_eq!(reasons("&for_review=false").await, json!([null]));
    it.firm.node.stop().await;
}

#[tokio::test]
async fn a_rider_with_three_waiting_bills_is_told_why_they_cannot_book() {
    let mut it = Scenario::new("").await;
    for _ in 0..3 {
        assert_eq!(it.instant_ride(it.rider.clone()).await["payment_status"], "WAITING");
    }
    let body = json!({ "pickup": north(0), "destination": north(900) });
    it.rider.try_book(&it.ada, &body).await.problem(402, "BILLS_WAITING");
    let in_cash =
        json!({ "pickup": north(0), "destination": north(900), "payment_method": "CASH" });
    let booking = it.rider.try_book(&it.ada, &in_cash).await.expect(201).text("booking_id");
    it.rider.post(&format!("/v1/bookings/{booking}/cancel"), &json!({})).await.expect(200);
    it.rider.post(&it.payment("/pay"), &json!({})).await.expect(200);
    it.rider.try_book(&it.ada, &body).await.expect(201);
    it.firm.node.stop().await;
}
