//! The link with which a payer pays a waiting bill or objects to it.

use crate::firm::{Firm, PUBLIC_URL, without_trace_id};
use crate::tracking::ride;
use serde_json::{Value, json};
use testkit::{Response, eventually};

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
    trip.step(&["start", "end"]).await;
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
