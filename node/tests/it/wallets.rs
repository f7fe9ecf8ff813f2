//! Wallets and split fares through the API, and what riders and friends gain by cheating.

use crate::firm::Firm;
use crate::prices::{book, firm, try_to_book};
use crate::support::days_around_now;
use serde_json::{Value, json};
use testkit::{Client, column, text, until};

const WALLETS: &str = r#"--set=policy.payment_methods=["WALLET"]"#;

async fn credit(node: &Client, rider: &str, key: &str, minor: u64) {
    let body = json!({ "kind": "CREDIT", "amount_minor": minor, "currency": "EUR" });
    let path = format!("/v1/riders/{rider}/wallet");
    node.with_key(key).post(&path, &body).await.expect(201);
}

async fn balance(node: &Client, rider: &str) -> Value {
    node.read(&format!("/v1/riders/{rider}")).await["balances"][0]["balance_minor"].clone()
}

#[tokio::test]
async fn a_fare_of_1000_splits_into_334_333_and_333_and_a_share_is_paid_once() {
    let node = firm(WALLETS).await;
    let (ada, bo, cy) = (node.rider("ada").await, node.rider("bo").await, node.rider("cy").await);
    let dee = node.free_driver("dee", (40.7501, -73.98)).await;
    for _ in 0..2 {
        credit(&node, &ada, "upi-1", 900).await;
    }
    let agreed = json!({ "agreed_minor": 1_000 });
    let problem = try_to_book(&node, &ada, agreed.clone()).await.expect(402).json;
    assert_eq!(problem["missing_minor"], 100, "{problem}");
    credit(&node, &ada, "upi-2", 600).await;
    credit(&node, &bo, "upi-3", 500).await;
    book(&node, &ada, agreed).await;
    let trip = node.accept(&dee).await;
    node.step(&dee, &trip, &["start", "end"]).await;
    assert_eq!(balance(&node, &ada).await, 500);
    let receipt = node.read(&format!("/v1/trips/{trip}/receipt")).await;
    assert_eq!([&receipt["payment_method"], &receipt["payment_status"]], ["WALLET", "PAID"]);

    let path = format!("/v1/trips/{trip}/split");
    let send = async |method, end: &str, who: &str, body| {
        node.as_rider(who).send(&format!("{method} {path}{end}"), &body).await
    };
    let split = send("POST", "", &ada, json!({ "rider_ids": [bo, cy] })).await.expect(201).json;
    assert_eq!(column(&split["shares"], "amount_minor"), json!([334, 333, 333]));
    send("POST", "", &ada, json!({ "rider_ids": [bo] })).await.expect(409);
    let seen = send("GET", "", &bo, Value::Null).await.json;
    assert_eq!(column(&seen["shares"], "rider_id"), json!([bo]));
    for _ in 0..2 {
        send("POST", "/pay", &bo, json!({})).await.expect(200);
    }
    let problem = send("POST", "/pay", &cy, json!({})).await.expect(402).json;
    assert_eq!(problem["missing_minor"], 333);
    let stranger = node.rider("eve").await;
    send("GET", "", &stranger, Value::Null).await.expect(404);
    send("POST", "/pay", &stranger, json!({})).await.expect(404);
    until("the share has arrived", async || balance(&node, &ada).await == 833).await;
    assert_eq!(balance(&node, &bo).await, 167);
    let wallet = node.read(&format!("/v1/riders/{ada}/wallet")).await;
    assert_eq!(column(&wallet["entries"], "change_minor"), json!([333, -1_000, 600, 900]));

    node.wait_until_free(&dee).await;
    let daybook = format!("/v1/daybook?city=1&payment_method=WALLET&{}", days_around_now());
    let rows = async || node.read(&daybook).await["rows"].clone();
    until("the daybook has it", async || column(&rows().await, "total_minor") == json!([1_000]))
        .await;
    node.stop().await;
}

#[tokio::test]
async fn a_wallet_pays_fees_and_tips_and_an_overdraft_pays_no_driver() {
    let node = firm(&format!("{WALLETS} --set=policy.tariff.cancel_free_ms=0")).await;
    let (ada, dee) = (node.rider("ada").await, node.free_driver("dee", (40.7501, -73.98)).await);
    let me = node.as_rider(&ada);
    credit(&node, &ada, "upi-1", 1_400).await;
    book(&node, &ada, json!({ "agreed_minor": 1_000 })).await;
    let cancel = format!("/v1/trips/{}/cancel", node.accept(&dee).await);
    me.post(&cancel, &json!({})).await;
    assert_eq!(balance(&node, &ada).await, 1_000);
    node.wait_until_free(&dee).await;

    let booking = book(&node, &ada, json!({ "agreed_minor": 1_000 })).await;
    let path = format!("/v1/bookings/{}", text(&booking["booking_id"]));
    me.patch(&path, &json!({ "tip_minor": 300 })).await.expect(200);
    let trip = node.accept(&dee).await;
    node.step(&dee, &trip, &["start", "end"]).await;
    node.wait_until_free(&dee).await;
    assert_eq!(balance(&node, &ada).await, -300);
    let is_collected = async || {
        let holds = node.complete("GET /v1/holds", &Value::Null).await["holds"].take();
        holds.as_array().unwrap().iter().all(|hold| hold["trip_id"] != *trip)
    };
    assert!(!is_collected().await);
    credit(&node, &ada, "upi-2", 300).await;
    until("the driver's partition knows that the ride is paid", is_collected).await;
    node.stop().await;
}

#[tokio::test]
async fn a_phone_cannot_credit_its_wallet_even_through_a_gateway() {
    let firm = Firm::open("").await;
    let ada = firm.customer("ada", "+12025550142").await;
    let what = format!("POST /v1/riders/{ada}/wallet");
    let body = json!({ "kind": "CREDIT", "amount_minor": 5, "currency": "EUR" });
    let [rider, gateway] =
        ["rider", "gateway"].map(|role| firm.user(role, "ada").with_key("upi-1"));
    for (user, status) in [(rider, 403), (gateway.as_rider(&ada), 403), (gateway, 201)] {
        user.send(&what, &body).await.expect(status);
    }
    firm.node.stop().await;
}
