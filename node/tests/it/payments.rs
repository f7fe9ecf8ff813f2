//! Rides that are paid by card or in cash, from the booking to the accounts. The payment service is
//! in memory.

use crate::support::{Disks, TestNode, environment, solo_in, solo_with_clock};
use domain::payments::provider::{
    Checkout, Intent, IntentRef, IntentState, NewIntent, NewRefund, Payer, Provider, ProviderError,
    Setup, StatementPage, StatementQuery,
};
use ledger::BoxFuture;
use node::NodeDeps;
use parking_lot::Mutex;
use proto::record::payments::{Card, Failure, RefundState, Returned};
use proto::rpc::Challenge;
use proto::{PaymentId, RiderId};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::sync::Arc;
use testkit::{Client, Response, booking_body, text, until};

const PICKUP: (f64, f64) = (40.7501, -73.98);

/// A payment service. It loses the response to its first charge.
#[derive(Default)]
pub(crate) struct FakeProvider(Mutex<ProviderState>);

#[derive(Default)]
struct ProviderState {
    /// The amount and the state of each payment intent.
    intents: Vec<(u64, IntentState)>,
    /// The customer of each payment intent.
    payers: Vec<String>,
    customers: usize,
    charges: Vec<u64>,
    /// The number and the amount of each refund.
    refunds: Vec<(u16, u64)>,
    /// What has gone back to the payer of each payment intent.
    returned: BTreeMap<String, Returned>,
    /// Whether the first charge gets its response too.
    is_reliable: bool,
    /// Whether cards are declined.
    declines: bool,
    /// Whether the payer must authenticate.
    authenticates: bool,
    /// Whether the response to the next look-up is lost.
    loses_look_up: bool,
    /// Whether new cards and refunds are refused.
    refuses: bool,
    /// The keys of the refunds to which it has responded with 500, while it does so.
    failed_refunds: Option<Vec<String>>,
}

type ProviderFuture<'a, T> = BoxFuture<'a, Result<T, ProviderError>>;

fn now<'a, T: Send + 'a>(result: Result<T, ProviderError>) -> ProviderFuture<'a, T> {
    Box::pin(std::future::ready(result))
}

impl FakeProvider {
    /// Returns a service that loses no response.
    pub(crate) fn reliable() -> Self {
        Self(Mutex::new(ProviderState { is_reliable: true, ..ProviderState::default() }))
    }

    /// Lets the payer of a payment intent dispute an amount with their bank.
    pub(crate) fn dispute(&self, intent: String, minor: u64) {
        self.0.lock().returned.entry(intent).or_default().disputed_minor = minor;
    }

    fn intent(&self, of: IntentRef) -> Result<Intent, ProviderError> {
        let number: usize = of.intent.parse().unwrap();
        let (minor, state) = self.0.lock().intents[number].clone();
        Ok(Intent { reference: of.intent, state, minor: Some(minor) })
    }

    fn set(&self, of: &IntentRef, state: IntentState) {
        let number: usize = of.intent.parse().unwrap();
        self.0.lock().intents[number].1 = state;
    }

    fn charge(&self, of: IntentRef, payer: Payer) -> Result<Intent, ProviderError> {
        let number: usize = of.intent.parse().unwrap();
        let mut accounts = self.0.lock();
        let declines = accounts.declines;
        let authenticates = accounts.authenticates;
        let (minor, state) = &mut accounts.intents[number];
        if *state == IntentState::Ready && declines {
            *state = IntentState::Declined(Failure::CardDeclined);
        } else if *state == IntentState::Ready && authenticates {
            *state = match payer {
                Payer::Absent => IntentState::Declined(Failure::AuthenticationRequired),
                Payer::Present { return_url } => IntentState::Authenticating(Challenge {
                    client_secret: "secret".to_owned(),
                    redirect_url: return_url.map(|url| format!("https://bank.example/#{url}")),
                }),
            };
        } else if *state == IntentState::Ready {
            *state = IntentState::Succeeded;
            let minor = *minor;
            accounts.charges.push(minor);
            if accounts.charges.len() == 1 && !accounts.is_reliable {
                return Err(ProviderError::Lost("the first response".to_owned()));
            }
        }
        drop(accounts);
        self.intent(of)
    }
}

impl Provider for FakeProvider {
    fn create(&self, new: NewIntent) -> ProviderFuture<'_, Intent> {
        let mut accounts = self.0.lock();
        accounts.intents.push((new.minor, IntentState::Ready));
        accounts.payers.push(new.card.customer);
        let reference = (accounts.intents.len() - 1).to_string();
        now(Ok(Intent { reference, state: IntentState::Ready, minor: Some(new.minor) }))
    }
    fn find(&self, _: NewIntent) -> ProviderFuture<'_, Option<Intent>> {
        now(Ok(None)) // These tests have one region, and restore no backup.
    }
    fn set_card(&self, intent: IntentRef, card: Card) -> ProviderFuture<'_, Intent> {
        let number: usize = intent.intent.parse().unwrap();
        if self.0.lock().payers[number] != card.customer {
            return now(Err(ProviderError::Refused("a card of another customer".to_owned())));
        }
        self.set(&intent, IntentState::Ready);
        now(self.intent(intent))
    }
    fn confirm(&self, intent: IntentRef, payer: Payer) -> ProviderFuture<'_, Intent> {
        now(self.charge(intent, payer))
    }
    fn look_up(&self, intent: IntentRef) -> ProviderFuture<'_, Intent> {
        if std::mem::take(&mut self.0.lock().loses_look_up) {
            return now(Err(ProviderError::Lost("the response".to_owned())));
        }
        now(self.intent(intent))
    }
    fn cancel(&self, intent: IntentRef) -> ProviderFuture<'_, Intent> {
        self.set(&intent, IntentState::Cancelled);
        now(self.intent(intent))
    }
    fn refund(&self, new: NewRefund) -> ProviderFuture<'_, RefundState> {
        let mut accounts = self.0.lock();
        if accounts.refuses {
            return now(Err(ProviderError::Refused("no refunds".to_owned())));
        }
        if let Some(keys) = &mut accounts.failed_refunds {
            keys.push(new.key);
            return now(Err(ProviderError::Failed("status 500".to_owned())));
        }
        accounts.refunds.push((new.number, new.minor));
        accounts.returned.entry(new.intent.intent).or_default().refunded_minor += new.minor;
        now(Ok(RefundState::Refunded))
    }
    fn look_up_refund(
        &self,
        _: IntentRef,
        _: PaymentId,
        number: u16,
    ) -> ProviderFuture<'_, Option<RefundState>> {
        let is_known = self.0.lock().refunds.iter().any(|(known, _)| *known == number);
        now(Ok(is_known.then_some(RefundState::Refunded)))
    }
    fn returned(&self, of: IntentRef) -> ProviderFuture<'_, Returned> {
        now(Ok(self.0.lock().returned.get(&of.intent).copied().unwrap_or_default()))
    }
    fn payment_of(&self, _: IntentRef) -> ProviderFuture<'_, Option<PaymentId>> {
        now(Ok(None))
    }
    fn start_setup(&self, _: RiderId, card: Option<Card>) -> ProviderFuture<'_, Setup> {
        if self.0.lock().refuses {
            return now(Err(ProviderError::Refused("no cards".to_owned())));
        }
        if card.is_none() {
            self.0.lock().customers += 1;
        }
        let text = |text: &str| text.to_owned();
        let client_secret = text("secret");
        let publishable_key = text("pk_test_1");
        now(Ok(Setup { reference: text("seti_1"), client_secret, publishable_key }))
    }
    fn start_checkout(
        &self,
        _: RiderId,
        _: Option<Card>,
        _: String,
    ) -> ProviderFuture<'_, Checkout> {
        now(Err(ProviderError::Refused("this bank has no pages".to_owned())))
    }
    fn finish_setup(&self, _: RiderId, setup: String) -> ProviderFuture<'_, Option<Card>> {
        let text = |text: &str| text.to_owned();
        let customer = format!("cus_{}", self.0.lock().customers);
        now(Ok((setup == "seti_1").then(|| Card {
            provider: text("bank"),
            customer,
            method: text("pm_1"),
            brand: text("visa"),
            last4: text("4242"),
        })))
    }
    fn find_card(&self, _: RiderId, _: String, _: String) -> ProviderFuture<'_, Option<Card>> {
        now(Ok(None))
    }
    fn statement(&self, _: StatementQuery) -> ProviderFuture<'_, StatementPage> {
        now(Ok(StatementPage::default()))
    }
}

/// A city whose rides are paid by card or in cash, with a driver and a rider.
struct City {
    node: TestNode,
    as_ada: Client,
    bank: Arc<FakeProvider>,
    ada: String,
    dee: String,
}

impl City {
    async fn start() -> Self {
        let bank = Arc::new(FakeProvider::default());
        let provider = Some(Arc::clone(&bank) as Arc<dyn Provider>);
        let node = solo_in("", NodeDeps { provider, ..environment(&Disks::default(), 1) }).await;
        // Rides end as soon as they begin. With a top speed, their bills would wait.
        let set = json!({ "payment_methods": ["CARD", "CASH"], "top_speed_kmh": 0 });
        let set = json!({ "version": 0, "set": set });
        node.patch("/v1/policy", &set).await.expect(200);
        let ada = node.rider("ada").await;
        let dee = node.free_driver("dee", PICKUP).await;
        Self { as_ada: node.as_rider(&ada), node, bank, ada, dee }
    }

    async fn save_card(&self) {
        let path = format!("/v1/riders/{}/card", self.ada);
        let setup = self.as_ada.post(&path, &Value::Null).await.expect(201).json;
        assert_eq!(setup["client_secret"], "secret");
        self.as_ada.put(&path, &json!({ "setup": "seti_2" })).await.problem(409, "CARD_NOT_READY");
        let ada =
            self.as_ada.put(&path, &json!({ "setup": setup["setup"] })).await.expect(200).json;
        assert_eq!(ada["card"]["last4"], "4242");
    }

    async fn book(&self) -> Response {
        self.as_ada.post("/v1/bookings", &booking_body(PICKUP)).await
    }

    async fn book_in_cash(&self) -> Response {
        let mut new_booking = booking_body(PICKUP);
        new_booking["payment_method"] = "CASH".into();
        self.as_ada.post("/v1/bookings", &new_booking).await
    }

    /// Drives ada, who pays by card. Returns the ended trip.
    async fn ride(&self) -> Value {
        let booking = self.book().await.expect(201).json;
        assert_eq!(booking["payment_method"], "CARD", "{booking}");
        let trip = self.drive().await;
        assert_eq!(trip["payment_status"], "PROCESSING", "{trip}");
        trip
    }

    /// Drives ada, who pays in cash. Returns the ended trip.
    async fn ride_in_cash(&self) -> Value {
        let booking = self.book_in_cash().await.expect(201).json;
        assert_eq!(booking["payment_method"], "CASH", "{booking}");
        let trip = self.drive().await;
        let due = (&trip["payment_method"], &trip["payment_status"], &trip["payment_id"]);
        assert_eq!(due, (&json!("CASH"), &json!("PENDING"), &Value::Null));
        trip
    }

    /// Reports whether the driver got the cash for a trip.
    async fn report_cash(&self, trip: &Value, paid: bool) -> Response {
        self.node
            .try_step(&self.dee, &text(&trip["trip_id"]), "cash", &json!({ "paid": paid }))
            .await
    }

    /// Accepts the offer of ada's booking, and drives.
    async fn drive(&self) -> Value {
        let trip = self.node.accept(&self.dee).await;
        self.node.step(&self.dee, &trip, &["start"]).await;
        self.node.try_step(&self.dee, &trip, "end", &json!({})).await.ok()
    }

    /// Waits until a payment has this status.
    async fn payment(&self, trip: &Value, status: &str) -> (String, Value) {
        let path = format!("/v1/payments/{}", text(&trip["payment_id"]));
        let payment = self.node.wait_for_field(&path, "status", status).await;
        (path, payment)
    }
}

#[tokio::test]
async fn a_rider_whose_card_the_service_refuses_is_not_asked_to_try_again() {
    let city = City::start().await;
    city.bank.0.lock().refuses = true;
    let path = format!("/v1/riders/{}/card", city.ada);
    city.as_ada.post(&path, &Value::Null).await.problem(409, "CARD_NOT_READY");
    city.node.stop().await;
}

#[tokio::test]
async fn a_waiting_bill_is_charged_when_its_payer_pays_and_not_when_the_earnings_are_released() {
    let city = City::start().await;
    let City { node, bank, dee, .. } = &city;
    city.save_card().await;
    let booking = format!("/v1/bookings/{}", city.book().await.text("booking_id"));
    node.patch(&booking, &json!({ "agreed_minor": 6_420 })).await.expect(200);
    let trip = city.drive().await;
    let (payment, _) = city.payment(&trip, "WAITING").await;
    until("the earnings are held", async || node.read("/v1/holds").await["holds"][0].is_object())
        .await;
    let release = json!({ "kind": "RELEASE", "trip_id": trip["trip_id"] });
    node.with_key("1").post(&format!("/v1/drivers/{dee}/adjustments"), &release).await.expect(201);
    let shown = city.as_ada.post(&format!("{payment}/look-up"), &json!({})).await.ok();
    assert_eq!(shown["status"], "WAITING");
    assert!(bank.0.lock().intents.is_empty());

    city.as_ada.post(&format!("{payment}/pay"), &json!({})).await.expect(200);
    city.payment(&trip, "PAID").await;
    assert_eq!(bank.0.lock().charges, [6_420]);
    city.node.stop().await;
}

#[tokio::test]
async fn a_declined_bill_that_the_office_reduces_is_paid_at_the_lower_amount() {
    let city = City::start().await;
    city.save_card().await;
    city.bank.0.lock().declines = true;
    let trip = city.ride().await;
    let (payment, _) = city.payment(&trip, "FAILED").await;
    let lower = json!({ "amount_minor": 300, "reason": "a detour" });
    let settled = city.node.post(&format!("{payment}/settlement"), &lower).await.ok();
    assert!(settled["status"] == "FAILED" && settled["total_minor"] == 300, "{settled}");
    assert_eq!(city.bank.0.lock().intents[0].1, IntentState::Cancelled);
    city.book().await.problem(402, "PAYMENT_DUE");

    city.bank.0.lock().declines = false;
    city.as_ada.post(&format!("{payment}/pay"), &json!({})).await.expect(200);
    city.payment(&trip, "PAID").await;
    assert_eq!(city.bank.0.lock().charges, [300]);
    city.node.stop().await;
}

#[tokio::test]
async fn a_declined_tip_is_no_debt_and_can_be_tried_again() {
    let city = City::start().await;
    city.save_card().await;
    let trip = city.ride_in_cash().await;
    city.report_cash(&trip, true).await.expect(200);
    city.bank.0.lock().declines = true;
    let path = format!("/v1/trips/{}/tip", text(&trip["trip_id"]));
    let tip = city.as_ada.post(&path, &json!({ "amount_minor": 200 })).await.expect(201).json;
    let (payment, failed) = city.payment(&tip, "FAILED").await;
    assert_eq!(failed["tip"], true);
    let ada = city.node.read(&format!("/v1/riders/{}", city.ada)).await;
    assert!(ada["unpaid_payment_ids"][0].is_null(), "{ada}");
    city.book().await.expect(201);

    city.bank.0.lock().declines = false;
    city.as_ada.post(&format!("{payment}/pay"), &json!({})).await.expect(200);
    city.payment(&tip, "PAID").await;
    assert_eq!(city.bank.0.lock().charges, [200]);
    city.node.stop().await;
}

#[tokio::test]
async fn the_bank_can_ask_the_payer_of_a_tip_at_the_first_attempt() {
    let city = City::start().await;
    city.save_card().await;
    let trip = city.ride_in_cash().await;
    city.report_cash(&trip, true).await.expect(200);
    city.bank.0.lock().authenticates = true;
    let path = format!("/v1/trips/{}/tip", text(&trip["trip_id"]));
    city.as_ada.post(&path, &json!({ "amount_minor": 200 })).await.expect(201);
    testkit::until("the bank asks", async || {
        let bank = city.bank.0.lock();
        matches!(bank.intents[..], [(200, IntentState::Authenticating(_))])
    })
    .await;
    city.node.stop().await;
}

#[tokio::test]
async fn a_ride_is_charged_once_although_the_response_is_lost() {
    let city = City::start().await;
    let City { node, bank, ada, dee, .. } = &city;
    city.book().await.problem(402, "CARD_MISSING");
    assert_eq!(city.node.read(&format!("/v1/riders/{ada}/can_book")).await["code"], "CARD_MISSING");
    city.save_card().await;
    let trip = city.ride().await;
    let total = trip["fare"]["total_minor"].as_u64().unwrap();
    let (payment, paid) = city.payment(&trip, "PAID").await;
    assert_eq!((&paid["total_minor"], &paid["card"]["brand"]), (&json!(total), &json!("visa")));
    assert_eq!(bank.0.lock().charges, [total]);

    let trip_path = format!("/v1/trips/{}", text(&trip["trip_id"]));
    assert_eq!(city.node.read(&trip_path).await["payment_status"], "PAID");
    let receipt = city.node.read(&format!("{trip_path}/receipt")).await;
    assert_eq!(receipt["payment_status"], "PAID");
    let booking = format!("/v1/bookings/{}", text(&trip["booking_id"]));
    assert_eq!(city.node.read(&booking).await["status"], "PAID");
    // A busy node lists a booking without what it cost.
    let bookings = format!("/v1/riders/{ada}/bookings");
    until("the list has what the ride cost", async || {
        city.node.read(&bookings).await["bookings"][0]["total_minor"] == total
    })
    .await;
    assert_eq!(city.node.read(&bookings).await["bookings"][0]["status"], "PAID");

    // The driver is paid when they are free again.
    let driver = format!("/v1/drivers/{dee}");
    let balance = async || city.node.read(&driver).await["balances"][0]["balance_minor"].clone();
    until("the driver has the earnings", async || balance().await == receipt["driver_minor"]).await;
    for (who, sum) in
        [(&driver, &receipt["driver_minor"]), (&format!("/v1/riders/{ada}"), &json!(total))]
    {
        let days = city.node.read(&format!("{who}/totals?days=2&time_zone=Europe/Berlin")).await;
        assert_eq!(&days["days"][1]["totals"][0]["total_minor"], sum, "{days}");
    }

    let refunds = format!("{payment}/refunds");
    let part = json!({ "amount_minor": 100, "reason": "late" });
    let without_key = node.request(&format!("POST {refunds}")).json(&part);
    without_key.send_as_is().await.refused(400, "Idempotency-Key");
    for _ in 0..2 {
        let refund = node.with_key("one").post(&refunds, &part).await.expect(201).json;
        assert_eq!((&refund["refund"], &refund["status"]), (&json!(1), &json!("REFUNDED")));
    }
    let all = json!({ "amount_minor": total });
    node.with_key("two").post(&refunds, &all).await.problem(409, "REFUND_TOO_LARGE");
    assert_eq!(bank.0.lock().refunds, [(1, 100)]);
    assert_eq!(city.node.read(&payment).await["refunded_minor"], 100);
    assert_eq!(city.node.read(&format!("{trip_path}/receipt")).await["refunded_minor"], 100);
    let days =
        city.node.read(&format!("/v1/riders/{ada}/totals?days=2&time_zone=Europe/Berlin")).await;
    assert_eq!(days["days"][1]["totals"][0]["refunded_minor"], 100, "{days}");

    let payout = json!({ "kind": "PAYOUT", "amount_minor": 50, "currency": "EUR" });
    let path = format!("{driver}/adjustments");
    let Response { status, json: after, .. } = node.with_key("x").post(&path, &payout).await;
    let left = receipt["driver_minor"].as_i64().unwrap() - 50;
    assert_eq!((status, &after["balances"][0]["balance_minor"]), (201, &json!(left)));

    let accounts = node.complete("GET /v1/books", &Value::Null).await;
    let sums = |partition: &Value| -> i64 {
        let sums = partition["sums"].as_array().unwrap().iter();
        sums.map(|sum| sum["sum_minor"].as_i64().unwrap()).sum()
    };
    assert!(
        accounts["partitions"].as_array().unwrap().iter().all(|own| sums(own) == 0),
        "{accounts}"
    );
    let provider = accounts["partitions"].as_array().unwrap().iter().flat_map(|own| {
        own["sums"].as_array().unwrap().iter().filter(|sum| sum["account"] == "provider")
    });
    let provider: i64 = provider.map(|sum| sum["sum_minor"].as_i64().unwrap()).sum();
    assert_eq!(provider, i64::try_from(total).unwrap() - 100);
    city.node.stop().await;
}

#[tokio::test]
async fn a_repeated_request_gets_the_result_of_its_own_refund_after_later_ones() {
    let city = City::start().await;
    city.save_card().await;
    let trip = city.ride().await;
    let (payment, _) = city.payment(&trip, "PAID").await;
    let path = format!("{payment}/refunds");
    let refund = async |key: &str, minor: u64| {
        let part = json!({ "amount_minor": minor });
        let refund = city.node.with_key(key).post(&path, &part).await.expect(201).json;
        json!([refund["refund"], refund["amount_minor"], refund["status"]])
    };
    city.bank.0.lock().refuses = true;
    assert_eq!(refund("one", 30).await, json!([1, 30, "REFUSED"]));
    city.bank.0.lock().refuses = false;
    for _ in 0..2 {
        assert_eq!(refund("two", 40).await, json!([2, 40, "REFUNDED"]));
        assert_eq!(refund("three", 50).await, json!([3, 50, "REFUNDED"]));
        assert_eq!(refund("one", 30).await, json!([1, 30, "REFUSED"]));
    }
    assert_eq!(city.bank.0.lock().refunds, [(2, 40), (3, 50)]);
    city.node.stop().await;
}

#[tokio::test]
async fn a_refund_keeps_its_key_after_an_error_of_the_service_until_staff_give_it_up() {
    let city = City::start().await;
    city.save_card().await;
    let (payment, _) = city.payment(&city.ride().await, "PAID").await;
    let (refunds, part) = (format!("{payment}/refunds"), json!({ "amount_minor": 200 }));
    city.bank.0.lock().failed_refunds = Some(Vec::new());
    let refund = city.node.with_key("one").post(&refunds, &part).await.expect(201).json;
    assert_eq!(refund["status"], "PROCESSING");
    let tried = async || city.bank.0.lock().failed_refunds.clone().filter(|keys| keys.len() > 1);
    let keys = testkit::eventually("the refund is repeated", tried).await;
    assert_eq!(keys[0], keys[1]);
    city.node.with_key("two").post(&refunds, &part).await.problem(409, "REFUND_PROCESSING");

    let number = json!({ "refund": city.node.read(&payment).await["processing_refund"] });
    let after = city.node.post(&format!("{payment}/abandon-refund"), &number).await.ok();
    assert_eq!((&after["processing_refund"], &after["refunded_minor"]), (&Value::Null, &json!(0)));
    city.bank.0.lock().failed_refunds = None;
    city.node.with_key("three").post(&refunds, &part).await.expect(201);
    assert_eq!(city.bank.0.lock().refunds, [(2, 200)]);
    city.node.stop().await;
}

#[tokio::test]
async fn a_false_report_of_unpaid_cash_is_corrected_in_one_step() {
    let city = City::start().await;
    let trip = city.report_cash(&city.ride_in_cash().await, false).await.ok();
    let path = format!("/v1/payments/{}/cash", text(&trip["payment_id"]));
    let paid = city.node.post(&path, &json!({ "received_by": "DRIVER" })).await.ok();
    assert_eq!((&paid["status"], &paid["payment_method"]), (&json!("PAID"), &json!("CASH")));
    city.node.post(&path, &json!({ "received_by": "DRIVER" })).await.ok();
    city.node.post(&path, &json!({})).await.problem(409, "PAYMENT_SETTLED");
    let owed = json!([{ "currency": "EUR", "balance_minor": -162, "held_minor": 0 }]);
    city.node.wait_for_field(&format!("/v1/drivers/{}", city.dee), "balances", owed).await;
    city.node.stop().await;
}

#[tokio::test]
async fn after_a_decline_the_rider_pays_before_the_next_booking() {
    let city = City::start().await;
    city.save_card().await;
    city.bank.0.lock().declines = true;
    let trip = city.ride().await;
    let (payment, failed) = city.payment(&trip, "FAILED").await;
    assert_eq!(failed["reason"], "CARD_DECLINED");
    city.book().await.problem(402, "PAYMENT_DUE");
    let ada = city.node.read(&format!("/v1/riders/{}", city.ada)).await;
    assert_eq!(ada["unpaid_payment_ids"], json!([trip["payment_id"]]));

    let bob = city.node.rider("bob").await;
    let pay = format!("{payment}/pay");
    assert_eq!(
        city.node.as_rider(&bob).post(&pay, &json!({})).await.status,
        403,
        "another rider does not pay with ada's card"
    );
    for (method, path) in [("GET", payment.clone()), ("POST", format!("{payment}/look-up"))] {
        let seen = city.node.as_rider(&bob).send(&format!("{method} {path}"), &Value::Null).await;
        assert_eq!(seen.status, 403, "another rider does not see {}", seen.text);
    }
    let declined = city.as_ada.post(&pay, &json!({})).await.expect(200).json;
    assert_eq!(declined["status"], "FAILED");

    city.bank.0.lock().declines = false;
    // The response to this charge is lost, so the payment may still be processing.
    city.as_ada.post(&pay, &json!({})).await.expect(200);
    city.payment(&trip, "PAID").await;
    assert_eq!(city.bank.0.lock().charges.len(), 1);
    city.as_ada.post(&pay, &json!({})).await.problem(409, "PAYMENT_SETTLED");
    city.book().await.expect(201);
    city.node.stop().await;
}

#[tokio::test]
async fn a_lost_response_after_an_authentication_delays_the_result_by_seconds() {
    let city = City::start().await;
    city.save_card().await;
    city.bank.0.lock().declines = true;
    let trip = city.ride().await;
    let (payment, _) = city.payment(&trip, "FAILED").await;
    city.bank.0.lock().declines = false;
    city.bank.0.lock().authenticates = true;
    let response = city.as_ada.post(&format!("{payment}/pay"), &json!({})).await.expect(200).json;
    assert_eq!(response["client_secret"], "secret", "{response}");

    city.bank.0.lock().intents[0].1 = IntentState::Succeeded;
    city.bank.0.lock().loses_look_up = true;
    let shown = city.as_ada.post(&format!("{payment}/look-up"), &json!({})).await.expect(200).json;
    assert_eq!(shown["status"], "PROCESSING", "{shown}");
    // While the payer authenticates, the node itself looks every five minutes only.
    city.payment(&trip, "PAID").await;
    city.node.stop().await;
}

#[tokio::test]
async fn a_payer_is_sent_to_the_banks_page_until_they_have_confirmed_there() {
    let city = City::start().await;
    city.save_card().await;
    city.bank.0.lock().authenticates = true;
    let trip = city.ride().await;
    let (payment, _) = city.payment(&trip, "FAILED").await;
    let (pay, look_up) = (format!("{payment}/pay"), format!("{payment}/look-up"));
    let (back, none) = (json!({ "return_url": "https://taxi.example/" }), json!({}));
    let page = "https://bank.example/#https://taxi.example/";
    let ada = &city.as_ada;
    ada.post(&pay, &json!({ "return_url": "javascript:pay()" })).await.expect(400);

    // An attempt that only the SDK can finish gives way to one with a page.
    assert!(ada.post(&pay, &none).await.ok()["redirect_url"].is_null());
    assert_eq!(ada.post(&pay, &back).await.ok()["redirect_url"], page);
    assert_eq!(ada.post(&look_up, &none).await.ok()["redirect_url"], page);
    assert!(city.node.post(&look_up, &none).await.ok()["redirect_url"].is_null(), "for staff");

    city.bank.0.lock().intents[0].1 = IntentState::Declined(Failure::AuthenticationRequired);
    assert_eq!(ada.post(&look_up, &none).await.ok()["status"], "FAILED");
    assert_eq!(ada.post(&pay, &back).await.ok()["redirect_url"], page);
    city.bank.0.lock().intents[0].1 = IntentState::Succeeded;
    assert_eq!(ada.post(&look_up, &none).await.ok()["status"], "PAID");
    assert_eq!(city.bank.0.lock().intents.len(), 1);
    city.node.stop().await;
}

#[tokio::test]
async fn a_rider_who_has_removed_the_declined_card_pays_with_a_new_one() {
    let city = City::start().await;
    city.save_card().await;
    city.bank.0.lock().declines = true;
    let trip = city.ride().await;
    let (payment, _) = city.payment(&trip, "FAILED").await;
    let card = format!("/v1/riders/{}/card", city.ada);
    city.as_ada.delete(&card).await.expect(200);
    city.save_card().await;
    city.bank.0.lock().declines = false;
    city.as_ada.post(&format!("{payment}/pay"), &json!({})).await.expect(200);
    city.payment(&trip, "PAID").await;
    assert_eq!(city.bank.0.lock().charges.len(), 1);
    city.node.stop().await;
}

#[tokio::test]
async fn a_driver_collects_cash_and_owes_the_part_of_the_platform() {
    let city = City::start().await;
    let City { node, ada, dee, .. } = &city;
    let trip = city.ride_in_cash().await;
    let driver = format!("/v1/drivers/{dee}");
    let active = async || node.as_driver(dee).get("/v1/trips/active").await;
    until("the trip waits for the report", async || {
        active().await.json["trip_id"] == trip["trip_id"]
    })
    .await;
    let paid = city.report_cash(&trip, true).await.expect(200).json;
    assert_eq!(paid["payment_status"], "PAID", "{paid}");
    city.report_cash(&trip, false).await.problem(409, "CASH_NOT_DUE");

    let receipt = city.node.read(&format!("/v1/trips/{}/receipt", text(&trip["trip_id"]))).await;
    let said = (&receipt["payment_method"], &receipt["payment_status"]);
    assert_eq!(said, (&json!("CASH"), &json!("PAID")));
    let booking = city.node.read(&format!("/v1/bookings/{}", text(&trip["booking_id"]))).await;
    assert_eq!(booking["status"], "PAID");
    let total = receipt["total_minor"].as_i64().unwrap();
    let part = receipt["driver_minor"].as_i64().unwrap();
    let balance = async || city.node.read(&driver).await["balances"][0]["balance_minor"].clone();
    until("the driver owes the rest", async || balance().await == part - total).await;
    for (who, sum) in [(&driver, part), (&format!("/v1/riders/{ada}"), total)] {
        let days = city.node.read(&format!("{who}/totals?days=1")).await;
        assert_eq!(days["days"][0]["totals"][0]["total_minor"], sum, "{days}");
    }
    let past = city.node.read(&format!("{driver}/bookings")).await;
    assert_eq!(past["bookings"][0]["payment_method"], "CASH", "{past}");

    let (payment, _) = city.payment(&paid, "PAID").await;
    let refunds = format!("{payment}/refunds");
    let part = json!({ "amount_minor": 100 });
    for (key, body, number) in [("one", &part, 1), ("two", &json!({}), 2), ("one", &part, 1)] {
        let refund = node.with_key(key).post(&refunds, body).await.expect(201).json;
        assert_eq!((&refund["status"], &refund["refund"]), (&json!("REFUNDED"), &json!(number)));
    }
    assert!(city.bank.0.lock().intents.is_empty(), "the payment service has no part in it");
    city.node.stop().await;
}

#[tokio::test]
async fn a_driver_collects_no_cash_for_a_ride_that_costs_nothing() {
    let city = City::start().await;
    let known = city.node.read("/v1/policy").await;
    let mut tariff = known["policy"]["tariff"].clone();
    for price in ["base_minor", "per_distance_minor", "per_minute_minor", "minimum_minor"] {
        tariff[price] = 0.into();
    }
    let free = json!({ "version": known["version"], "set": { "tariff": tariff } });
    city.node.patch("/v1/policy", &free).await.expect(200);
    city.book_in_cash().await.expect(201);
    let trip = city.drive().await;
    let due = (&trip["fare"]["total_minor"], &trip["payment_status"], &trip["payment_id"]);
    assert_eq!(due, (&json!(0), &json!("NOTHING_TO_PAY"), &Value::Null), "{trip}");
    let receipt = city.node.read(&format!("/v1/trips/{}/receipt", text(&trip["trip_id"]))).await;
    assert_eq!(receipt["payment_status"], "NOTHING_TO_PAY", "{receipt}");
    city.node.stop().await;
}

#[tokio::test]
async fn a_rider_who_does_not_pay_in_cash_pays_by_card_before_the_next_booking() {
    let city = City::start().await;
    city.save_card().await;
    let trip = city.ride_in_cash().await;
    let unpaid = city.report_cash(&trip, false).await.expect(200).json;
    assert_eq!(unpaid["payment_method"], "CASH", "{unpaid}");
    let (payment, failed) = city.payment(&unpaid, "FAILED").await;
    assert_eq!(failed["reason"], "CASH_NOT_PAID");
    city.book_in_cash().await.problem(402, "PAYMENT_DUE");
    assert!(city.bank.0.lock().intents.is_empty(), "a driver's word charges no card");
    city.as_ada.post(&format!("{payment}/pay"), &json!({})).await.expect(200);
    city.payment(&unpaid, "PAID").await;
    city.book_in_cash().await.expect(201);
    city.node.stop().await;
}

#[tokio::test]
async fn a_driver_who_reports_no_cash_loses_number_and_address_of_the_rider_after_a_day() {
    let (node, clock) = solo_with_clock("").await;
    let set = json!({ "version": 0, "set": { "payment_methods": ["CASH"] } });
    node.patch("/v1/policy", &set).await.expect(200);
    let ada = json!({ "name": "ada", "external_id": "ada", "phone": "+49 30 555 0142" });
    let ada = node.post("/v1/riders", &ada).await.text("rider_id");
    let dee = node.free_driver("dee", PICKUP).await;
    let trip = node.ride(&ada, &dee, &booking_body(PICKUP)).await.trip;
    node.step(&dee, &trip, &["start", "end"]).await;
    let shown = async || {
        let trip = node.as_driver(&dee).read("/v1/trips/active").await;
        (trip["rider"]["phone"].clone(), trip["pickup"]["lat"].clone())
    };
    assert_eq!(shown().await, (json!("+49 30 555 0142"), json!(PICKUP.0)));
    clock.pass(24 * 3_600);
    assert_eq!(shown().await, (Value::Null, json!(40.75)));
    node.stop().await;
}

#[tokio::test]
async fn cash_that_a_rider_brings_to_the_office_pays_the_debt_and_the_driver() {
    let city = City::start().await;
    let trip = city.ride_in_cash().await;
    let unpaid = city.report_cash(&trip, false).await.expect(200).json;
    let (payment, _) = city.payment(&unpaid, "FAILED").await;
    city.book_in_cash().await.problem(402, "PAYMENT_DUE");
    for _ in 0..2 {
        let paid = city.node.post(&format!("{payment}/cash"), &json!({})).await.ok();
        assert_eq!(paid["status"], "PAID");
    }
    let receipt = city.node.read(&format!("/v1/trips/{}/receipt", text(&trip["trip_id"]))).await;
    let driver = format!("/v1/drivers/{}", city.dee);
    until("the driver has their share", async || {
        city.node.read(&driver).await["balances"][0]["balance_minor"] == receipt["driver_minor"]
    })
    .await;
    let books = city.node.complete("GET /v1/books", &Value::Null).await;
    let sums = books["partitions"]
        .as_array()
        .unwrap()
        .iter()
        .flat_map(|it| it["sums"].as_array().unwrap());
    let debits = sums.filter(|it| {
        ["payouts", "provider", "receivable"].iter().any(|name| it["account"] == *name)
    });
    let debits: Vec<_> = debits.map(|it| (&it["account"], &it["sum_minor"])).collect();
    assert_eq!(debits, [(&json!("payouts"), &receipt["total_minor"])]);
    city.book_in_cash().await.expect(201);
    city.node.stop().await;
}

#[tokio::test]
async fn cash_that_a_driver_denies_is_held_until_staff_decide() {
    let city = City::start().await;
    let trip = city.ride_in_cash().await;
    city.report_cash(&trip, false).await.expect(200);
    let driver = format!("/v1/drivers/{}", city.dee);
    let money = async || city.node.read(&driver).await["balances"][0].clone();
    until("the earnings are held", async || money().await["held_minor"].as_u64() > Some(0)).await;
    let held = money().await["held_minor"].clone();
    assert_eq!(money().await["balance_minor"], 0);
    let holds = city.node.complete("GET /v1/holds", &Value::Null).await;
    let hold = &holds["holds"][0];
    assert_eq!(
        (&hold["trip_id"], &hold["payment_method"]),
        (&trip["trip_id"], &json!("CASH")),
        "{holds}"
    );
    let unpaid = city.node.complete("GET /v1/payments", &Value::Null).await;
    assert_eq!(unpaid["payments"][0]["trip_id"], trip["trip_id"], "{unpaid}");
    let past = &city.node.read(&format!("{driver}/bookings")).await["bookings"][0];
    assert_eq!(
        (&past["payment_method"], &past["cash_paid"]),
        (&json!("CASH"), &json!(false)),
        "{past}"
    );

    let adjustments = format!("{driver}/adjustments");
    let adjust =
        async |key: &str, body: &Value| city.node.with_key(key).post(&adjustments, body).await;
    let payout = json!({ "kind": "PAYOUT", "amount_minor": held, "currency": "EUR" });
    let release = json!({ "kind": "RELEASE", "trip_id": trip["trip_id"], "reason": "on camera" });
    adjust("1", &payout).await.problem(409, "PAYOUT_TOO_LARGE");
    adjust("2", &release).await.expect(201);
    assert_eq!(adjust("3", &release).await.json["code"], "HOLD_NOT_FOUND");
    adjust("4", &payout).await.expect(201);
    let listed = city.node.read(&adjustments).await;
    let kinds: Vec<_> =
        listed["adjustments"].as_array().unwrap().iter().map(|it| &it["kind"]).collect();
    assert_eq!(kinds, ["PAYOUT", "RELEASE"], "{listed}");
    city.node.stop().await;
}

#[tokio::test]
async fn the_card_of_the_booking_pays_although_the_rider_has_removed_it() {
    let city = City::start().await;
    city.save_card().await;
    city.book().await.expect(201);
    let card = format!("/v1/riders/{}/card", city.ada);
    city.as_ada.delete(&card).await.expect(200);
    let trip = city.drive().await;
    city.payment(&trip, "PAID").await;
    assert_eq!(city.bank.0.lock().charges, [trip["fare"]["total_minor"].as_u64().unwrap()]);
    let paid = city.node.complete("GET /v1/bookings?state=PAID", &Value::Null).await;
    assert_eq!(paid["bookings"][0]["booking_id"], trip["booking_id"], "{paid}");
    city.node.stop().await;
}
