//! The link with which a payer pays a waiting bill or objects to it.

use crate::firm::{Firm, PUBLIC_URL, without_trace_id};
use crate::tracking::{north, ride};
use serde_json::{Value, json};
use testkit::{Response, eventually, merged, place};

const PAYER: &str = "+358401230001";
const PASSENGER: &str = "+358401230002";
const READ: &str = "GET /v1/payment-link";
const PAY: &str = "POST /v1/payment-link/pay";
const OBJECT: &str = "POST /v1/payment-link/objection";
const WEEK_S: u64 = 7 * 24 * 60 * 60;

/// Sends a request with a link, as soon as its rate limit allows.
async fn send(firm: &Firm, link: &str, what: &str) -> Response {
    let holder = firm.node.with_token(link);
    let send = async || Some(holder.send(what, &Value::Null).await).filter(|it| it.status != 429);
    eventually("the link may be used", send).await
}

/// Drives a started trip north at 15 m/s, so that its trail proves the ride.
async fn drive(firm: &Firm, driver: &str, trip: &str, metres: u32) {
    let began_ms = firm.now_ms();
    firm.clock.pass((metres / 15).into());
    let location = |s: u32| {
        merged(place(north(15 * s)), json!({ "recorded_at_ms": began_ms + 1_000 * u64::from(s) }))
    };
    let trail = json!({ "locations": (0..=metres / 15).map(location).collect::<Vec<_>>() });
    firm.user("driver", driver).post(&format!("/v1/trips/{trip}/location"), &trail).await.ok();
}

#[tokio::test]
async fn only_the_payer_gets_the_link_that_objects_to_a_waiting_bill_and_pays_it() {
    let firm = Firm::open(r#"--set=policy.payment_methods=["WALLET"]"#).await;
    let (hotel, dee) = (firm.rider("hotel", PAYER).await, firm.driver("Dee", 0).await);
    let credit = json!({ "kind": "CREDIT", "amount_minor": 5_000, "currency": "EUR" });
    let wallet = format!("/v1/riders/{hotel}/wallet");
    firm.operator().with_key("credit").post(&wallet, &credit).await.expect(201);
    let passenger = json!({ "name": "Pia", "phone": PASSENGER });
    let terms = json!({ "by_staff": true, "agreed_minor": 1_000, "passenger": passenger });
    let booking = firm.user("dispatcher", "pat").book_with(&hotel, &ride(0, 2_000, terms)).await;
    let tracking = firm.link(&booking).await;
    let driver = firm.user("driver", &dee);
    let trip = driver.accept(&dee).await;
    driver.step(&dee, &trip, &["start", "end"]).await;

    let sms = firm.sms(PAYER, "10.00 EUR").await;
    let (words, link) = sms.split_once(&format!("{PUBLIC_URL}/pay/#")).unwrap();
    assert!(words.contains("We will charge it on 20"), "{words}");
    let bill = send(&firm, link, READ).await.ok();
    assert_eq!([&bill["status"], &bill["review_reason"]], ["WAITING", "UNPROVEN"]);
    assert!(bill["total_minor"] == 1_000 && bill["charge_at_ms"].is_u64(), "{bill}");

    for other in [tracking, firm.token("operator", "root")] {
        for what in [READ, PAY, OBJECT] {
            send(&firm, &other, what).await.expect(404);
        }
    }
    firm.track(link).await.expect(404);
    send(&firm, link, &format!("GET {wallet}")).await.expect(401);

    let bill = send(&firm, link, OBJECT).await.ok();
    assert!(bill["objected"] == true && bill["charge_at_ms"].is_null(), "{bill}");
    assert_eq!(send(&firm, link, PAY).await.ok()["status"], "PAID");
    assert_eq!(send(&firm, link, PAY).await.json["code"], "PAYMENT_SETTLED");
    assert_eq!(send(&firm, link, OBJECT).await.json["code"], "BILL_DECIDED");
    assert_eq!(send(&firm, link, "POST /v1/payment-link/look-up").await.ok()["status"], "PAID");
    assert_eq!(firm.operator().read(&wallet).await["entries"][0]["balance_minor"], 4_000);

    firm.clock.pass(WEEK_S + 1);
    assert_eq!(
        without_trace_id(send(&firm, link, READ).await),
        without_trace_id(send(&firm, "forged", READ).await)
    );
    assert_eq!(firm.sent.lock().iter().filter(|(_, text)| text.contains("/pay/")).count(), 1);
    firm.node.stop().await;
}

#[tokio::test]
async fn a_report_of_unpaid_cash_reaches_the_payer_whose_objection_leaves_it_a_debt() {
    let firm =
        Firm::open(r#"--set=policy.payment_methods=["CASH"] --set=channels.sms.per_party_hour=2"#)
            .await;
    let ada = firm.rider("Ada", PAYER).await;
    let dee = firm.driver("Dee", 0).await;
    let office = firm.operator();
    for _ in 0..2 {
        // These use up the budget for messages about Ada's rides.
        office.post("/v1/invitations", &json!({ "person": ada })).await.ok();
    }
    let booking = ride(0, 2_000, json!({}));
    let trip = office.ride(&ada, &dee, &booking).await;
    trip.step(&["start"]).await;
    drive(&firm, &dee, &trip.trip, 2_000).await;
    trip.step(&["end"]).await;
    trip.by_driver("cash").json(&json!({ "paid": false })).send().await.ok();

    let sms = firm.sms(PAYER, "is unpaid").await;
    let (_, link) = sms.split_once("/pay/#").unwrap();
    let bill = send(&firm, link, OBJECT).await.ok();
    assert!(bill["status"] == "FAILED" && bill["objected"] == true, "{bill}");
    office.try_book(&ada, &booking).await.problem(402, "PAYMENT_DUE");

    firm.clock.pass(2 * WEEK_S);
    assert_eq!(send(&firm, link, READ).await.ok()["objected"], true);
    let office = firm.operator();
    let listed = office.complete("GET /v1/payments", &Value::Null).await["payments"][0].take();
    assert_eq!(listed["objected"], true);
    let settlement = format!("/v1/payments/{}/settlement", testkit::text(&listed["payment_id"]));
    let waived = office.with_key("waive").post(&settlement, &json!({ "amount_minor": 0 })).await;
    assert_eq!(waived.ok()["objected"], false);
    office.book_with(&ada, &booking).await;
    assert_eq!(firm.sent.lock().iter().filter(|(_, text)| text.contains("/pay/#")).count(), 1);
    firm.node.stop().await;
}

#[tokio::test]
async fn unpaid_cash_that_nothing_proves_goes_to_the_office_and_only_the_second_blocks() {
    let firm = Firm::open(r#"--set=policy.payment_methods=["CASH"]"#).await;
    let (ada, dee) = (firm.rider("Ada", PAYER).await, firm.driver("Dee", 0).await);
    let office = firm.operator();
    let call = ride(0, 2_000, json!({ "by_staff": true, "agreed_minor": 8_900 }));
    let mut payment = String::new();
    for _ in 0..2 {
        let trip = office.ride(&ada, &dee, &call).await;
        trip.step(&["start", "end"]).await;
        trip.by_driver("cash").json(&json!({ "paid": false })).send().await.ok();
        office.wait_until_free(&dee).await;
        payment = format!("/v1/payments/{}", trip.trip.replace("trp_", "pay_"));
        let bill = office.read(&payment).await;
        assert!(bill["status"] == "WAITING" && bill["charge_at_ms"].is_null(), "{bill}");
    }
    office.try_book(&ada, &ride(0, 2_000, json!({}))).await.problem(402, "PAYMENT_DUE");

    let objection = json!({ "reason": "I was never in this car." });
    firm.user("rider", &ada).post(&format!("{payment}/objection"), &objection).await.ok();
    assert_eq!(office.read(&payment).await["objection"], objection["reason"]);
    let amount = json!({ "amount_minor": 1_234 });
    office.with_key("settle").post(&format!("{payment}/settlement"), &amount).await.ok();
    assert!(firm.sms(PAYER, "objection").await.contains("12.34 EUR"));
    firm.node.stop().await;
}
