//! Bills that a dispatcher, a driver or a rider has manipulated, on a node with tokens. The rider pays from a
//! wallet, whose balance shows at once what was charged. `payments` has the same for a card.

use crate::firm::Firm;
use serde_json::{Value, json};
use testkit::{Client, eventually, merged, north_of, place};

const PICKUP: (f64, f64) = (40.7501, -73.98);
const FUNDS_MINOR: i64 = 200_000;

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

    /// Books a ride, by default of 900 m for 6.42, and lets the driver accept it.
    async fn book(&mut self, by: Client, fields: Value) {
        let body = merged(json!({ "pickup": north(0), "destination": north(900) }), fields);
        self.booking = format!("/v1/bookings/{}", by.book_with(&self.ada, &body).await);
        self.trip = self.driver.accept(&self.dee).await;
    }

    fn path(&self, rest: &str) -> String {
        format!("/v1/trips/{}{rest}", self.trip)
    }

    async fn reroute(&self, by: &Client, north_m: u32) -> Value {
        let route = json!({ "stops": [], "destination": north(north_m), "stops_version": 0 });
        by.put(&self.path("/stops"), &route).await.ok()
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

    async fn hold(&self) -> Value {
        let support = self.firm.user("support", "sue");
        eventually("the ride is listed", async || {
            support.read("/v1/holds").await["holds"].get(0).cloned()
        })
        .await
    }

    /// Checks that a bill waits for staff, that no money has moved, and that the rider can book meanwhile.
    async fn assert_in_review(&self, total_minor: u64) {
        let (hold, trip) = (self.hold().await, self.rider.read(&self.path("")).await);
        assert_eq!(json!([hold["total_minor"], hold["blocks_charge"]]), json!([total_minor, true]));
        assert_eq!(
            json!([trip["payment_status"], trip["trip_summary"]["for_review"]]),
            json!(["IN_REVIEW", true])
        );
        assert_eq!(self.charged_minor().await, 0);
        let dee = self.driver.read(&format!("/v1/drivers/{}", self.dee)).await;
        assert_eq!(dee["balances"][0]["balance_minor"], 0);
        let eligibility = self.rider.read(&format!("/v1/riders/{}/can_book", self.ada)).await;
        assert!(eligibility["code"].is_null(), "{eligibility}");
    }

    /// Sends a decision about the hold, and returns the HTTP status.
    async fn decide(&self, role: &str, kind: &str) -> u16 {
        let (path, body) = (
            format!("/v1/drivers/{}/adjustments", self.dee),
            json!({ "kind": kind, "trip_id": self.trip }),
        );
        self.firm.user(role, role).with_key(kind).post(&path, &body).await.status
    }
}

#[tokio::test]
async fn a_dispatcher_and_a_driver_cannot_charge_a_long_ride_for_a_short_one() {
    let mut it = Scenario::new("").await;
    let passenger = json!({ "name": "Bo", "phone": "+12025550143" });
    it.book(it.dispatcher.clone(), json!({ "destination": north(71_000), "passenger": passenger }))
        .await;
    let agreed_minor =
        10 * it.rider.read(&it.path("")).await["estimated_fare_minor"].as_u64().unwrap();
    it.dispatcher.patch(&it.booking, &json!({ "agreed_minor": agreed_minor })).await.expect(200);
    it.reroute(&it.dispatcher, 300).await;
    it.drive(300).await;
    it.end(json!({})).await;
    it.assert_in_review(agreed_minor).await;
    assert_eq!(it.decide("dispatcher", "RELEASE").await, 403);
    assert_eq!(it.decide("support", "WITHHOLD").await, 201);
    assert_eq!(it.rider.read(&it.path("")).await["payment_status"], "WRITTEN_OFF");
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
async fn a_dispatcher_cannot_charge_a_ride_that_took_no_time() {
    let mut it = Scenario::new("").await;
    it.book(it.dispatcher.clone(), json!({ "destination": north(71_000), "agreed_minor": 90_000 }))
        .await;
    for step in ["/start", "/end"] {
        it.dispatcher.post(&it.path(step), &json!({})).await.expect(200);
    }
    it.assert_in_review(90_000).await;
    assert_eq!(it.hold().await["approved_minor"], 0);
    it.firm.node.stop().await;
}

#[tokio::test]
async fn a_price_that_a_dispatcher_has_raised_is_charged_only_after_its_release() {
    let mut it = Scenario::new("").await;
    it.book(it.rider.clone(), json!({})).await;
    it.drive(900).await;
    it.dispatcher.patch(&it.booking, &json!({ "agreed_minor": 6_420 })).await.expect(200);
    it.end(json!({})).await;
    it.assert_in_review(6_420).await;
    for _ in 0..2 {
        assert_eq!(it.decide("accountant", "RELEASE").await, 201);
        assert_eq!(it.charged_minor().await, 6_420);
    }
    it.firm.node.stop().await;
}

#[tokio::test]
async fn a_new_destination_has_the_fixed_price_of_its_zone() {
    let mut it = Scenario::new("").await;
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

    it.book(it.rider.clone(), json!({ "destination": north(500) })).await;
    it.drive(900).await;
    assert_eq!(it.reroute(&it.rider, 900).await["estimated_fare_minor"], 2_500);
    it.end(json!({})).await;
    assert_eq!(it.charged_minor().await, 2_500);
    it.firm.node.stop().await;
}

#[tokio::test]
async fn a_rider_who_moves_the_destination_far_away_still_pays_the_toll() {
    let mut it = Scenario::new("").await;
    it.book(it.rider.clone(), json!({})).await;
    it.drive(900).await;
    it.reroute(&it.rider, 31_000).await;
    let trip = it.end(json!({ "extras": [{ "name": "Toll", "amount_minor": 500 }] })).await;
    assert_eq!(trip["trip_summary"]["for_review"], false, "{trip}");
    assert_eq!(it.charged_minor().await, 1_142);
    it.firm.node.stop().await;
}

#[tokio::test]
async fn the_margins_of_taximeter_and_extras_do_not_add_up() {
    let mut it = Scenario::new("--set=policy.tariff.taximeter=true").await;
    it.book(it.rider.clone(), json!({})).await;
    it.drive(900).await;
    it.end(json!({ "meter_minor": 963, "extras": [{ "name": "Toll", "amount_minor": 963 }] }))
        .await;
    it.assert_in_review(1_926).await;
    it.firm.node.stop().await;
}

#[tokio::test]
async fn a_doubted_ride_in_cash_is_listed_and_marked_in_the_daybook() {
    let mut it = Scenario::new("--set=policy.tariff.taximeter=true").await;
    it.book(it.rider.clone(), json!({ "payment_method": "CASH" })).await;
    it.drive(900).await;
    it.end(json!({ "meter_minor": 1 })).await;
    let trip = it.driver.post(&it.path("/cash"), &json!({ "paid": true })).await.ok();
    assert_eq!(trip["payment_status"], "PAID");
    let hold = it.hold().await;
    let shown = ["doubt", "amount_minor", "cash_paid", "blocks_charge"].map(|field| &hold[field]);
    assert_eq!(json!(shown), json!(["TAXIMETER", 0, true, false]));
    let first_row = async || it.dispatcher.read("/v1/daybook?city=1").await["rows"].get(0).cloned();
    assert_eq!(eventually("the daybook has the ride", first_row).await["doubt"], "TAXIMETER");
    assert_eq!(it.decide("support", "RELEASE").await, 201);
    assert_eq!(it.firm.operator().read("/v1/holds").await["holds"], json!([]));
    it.firm.node.stop().await;
}

#[tokio::test]
async fn a_rider_with_three_bills_in_review_is_told_why_they_cannot_book() {
    let mut it = Scenario::new("--set=policy.tariff.taximeter=true").await;
    for _ in 0..3 {
        it.book(it.rider.clone(), json!({})).await;
        it.driver.step(&it.dee, &it.trip, &["start"]).await;
        assert_eq!(it.end(json!({ "meter_minor": 1_200 })).await["payment_status"], "IN_REVIEW");
        it.driver.wait_until_free(&it.dee).await;
    }
    let body = json!({ "pickup": north(0), "destination": north(900) });
    it.rider.try_book(&it.ada, &body).await.problem(402, "BILLS_IN_REVIEW");
    let in_cash =
        json!({ "pickup": north(0), "destination": north(900), "payment_method": "CASH" });
    let booking = it.rider.try_book(&it.ada, &in_cash).await.expect(201).text("booking_id");
    it.rider.post(&format!("/v1/bookings/{booking}/cancel"), &json!({})).await.expect(200);
    assert_eq!(it.decide("support", "WITHHOLD").await, 201);
    it.rider.try_book(&it.ada, &body).await.expect(201);
    it.firm.node.stop().await;
}
