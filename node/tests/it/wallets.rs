//! Wallets and split fares through the API, and what riders and friends gain by cheating.

use crate::backup::{becomes_free, steps};
use crate::firm::Firm;
use crate::prices::{book, firm, try_to_book};
use crate::support::{accept, driver, get, insist, rider, text, until};
use serde_json::{Value, json};
use std::net::SocketAddr;

const WALLETS: &str = r#"--set=policy.payment_methods=["WALLET"]"#;

async fn credit(at: SocketAddr, rider: &str, key: &str, minor: u64) {
    let body = json!({ "kind": "CREDIT", "amount_minor": minor, "currency": "EUR" });
    let path = format!("/v1/riders/{rider}/wallet");
    let (status, rider) = insist(at, "POST", &path, &[("idempotency-key", key)], body).await;
    assert_eq!(status, 201, "{rider}");
}

async fn balance(at: SocketAddr, rider: &str) -> Value {
    get(at, &format!("/v1/riders/{rider}")).await["balances"][0]["balance_minor"].clone()
}

fn column(rows: &Value, name: &str) -> Value {
    rows.as_array().unwrap().iter().map(|row| row[name].clone()).collect()
}

#[tokio::test]
async fn a_fare_of_1000_splits_into_334_333_and_333_and_a_share_is_paid_once() {
    let node = firm(WALLETS).await;
    let at = node.http();
    let (ada, bo, cy) = (rider(at, "ada").await, rider(at, "bo").await, rider(at, "cy").await);
    let dee = driver(at, "dee", 40.7501, -73.98).await;
    for _ in 0..2 {
        credit(at, &ada, "upi-1", 900).await;
    }
    let agreed = json!({ "agreed_minor": 1_000 });
    let (status, problem) = try_to_book(at, &ada, agreed.clone()).await;
    assert_eq!((status, &problem["missing_minor"]), (402, &json!(100)), "{problem}");
    credit(at, &ada, "upi-2", 600).await;
    credit(at, &bo, "upi-3", 500).await;
    book(at, &ada, agreed).await;
    let trip = text(&accept(at, &dee).await["trip_id"]);
    steps(at, &dee, &trip, &["start", "end"]).await;
    assert_eq!(balance(at, &ada).await, 500);
    let receipt = get(at, &format!("/v1/trips/{trip}/receipt")).await;
    assert_eq!([&receipt["payment_method"], &receipt["payment_status"]], ["WALLET", "PAID"]);

    let path = format!("/v1/trips/{trip}/split");
    let send = async |method, end: &str, who: &str, body| {
        insist(at, method, &format!("{path}{end}"), &[("x-user-id", who)], body).await
    };
    let (status, split) = send("POST", "", &ada, json!({ "rider_ids": [bo, cy] })).await;
    assert_eq!((status, column(&split["shares"], "amount_minor")), (201, json!([334, 333, 333])));
    assert_eq!(send("POST", "", &ada, json!({ "rider_ids": [bo] })).await.0, 409);
    let (_, seen) = send("GET", "", &bo, Value::Null).await;
    assert_eq!(column(&seen["shares"], "rider_id"), json!([bo]));
    for _ in 0..2 {
        assert_eq!(send("POST", "/pay", &bo, json!({})).await.0, 200);
    }
    let (status, problem) = send("POST", "/pay", &cy, json!({})).await;
    assert_eq!((status, &problem["missing_minor"]), (402, &json!(333)));
    let stranger = rider(at, "eve").await;
    assert_eq!(send("GET", "", &stranger, Value::Null).await.0, 404);
    assert_eq!(send("POST", "/pay", &stranger, json!({})).await.0, 404);
    until("the share has arrived", || async { balance(at, &ada).await == 833 }).await;
    assert_eq!(balance(at, &bo).await, 167);
    let wallet = get(at, &format!("/v1/riders/{ada}/wallet")).await;
    assert_eq!(column(&wallet["entries"], "change_minor"), json!([333, -1_000, 600, 900]));

    becomes_free(at, &dee).await;
    let rows =
        || async { get(at, "/v1/daybook?city=1&payment_method=WALLET").await["rows"].clone() };
    until("the daybook has it", || async {
        column(&rows().await, "total_minor") == json!([1_000])
    })
    .await;
    node.stop().await;
}

#[tokio::test]
async fn a_wallet_pays_fees_and_tips_and_an_overdraft_pays_no_driver() {
    let node = firm(&format!("{WALLETS} --set=policy.tariff.cancel_free_ms=0")).await;
    let at = node.http();
    let (ada, dee) = (rider(at, "ada").await, driver(at, "dee", 40.7501, -73.98).await);
    let me = [("x-user-id", ada.as_str())];
    credit(at, &ada, "upi-1", 1_400).await;
    book(at, &ada, json!({ "agreed_minor": 1_000 })).await;
    let cancel = format!("/v1/trips/{}/cancel", text(&accept(at, &dee).await["trip_id"]));
    insist(at, "POST", &cancel, &me, json!({})).await;
    assert_eq!(balance(at, &ada).await, 1_000);
    becomes_free(at, &dee).await;

    let booking = book(at, &ada, json!({ "agreed_minor": 1_000 })).await;
    let path = format!("/v1/bookings/{}", text(&booking["booking_id"]));
    assert_eq!(insist(at, "PATCH", &path, &me, json!({ "tip_minor": 300 })).await.0, 200);
    let trip = text(&accept(at, &dee).await["trip_id"]);
    steps(at, &dee, &trip, &["start", "end"]).await;
    becomes_free(at, &dee).await;
    assert_eq!(balance(at, &ada).await, -300);
    let is_collected = || async {
        let holds = get(at, "/v1/holds").await["holds"].take();
        let mut own = holds.as_array().unwrap().iter().filter(|hold| hold["trip_id"] == *trip);
        own.all(|hold| hold["collected"] == true)
    };
    assert!(!is_collected().await);
    credit(at, &ada, "upi-2", 300).await;
    until("the driver's partition knows that the ride is paid", is_collected).await;
    node.stop().await;
}

#[tokio::test]
async fn a_phone_cannot_credit_its_wallet_even_through_a_gateway() {
    let firm = Firm::open("").await;
    let ada = firm.customer("ada", "+12025550142").await;
    let what = format!("POST /v1/riders/{ada}/wallet");
    let body = json!({ "kind": "CREDIT", "amount_minor": 5, "currency": "EUR" });
    let (key, party) = (("idempotency-key", "upi-1"), ("x-user-id", ada.as_str()));
    for (role, headers, expected) in
        [("rider", &[key][..], 403), ("gateway", &[key, party], 403), ("gateway", &[key], 201)]
    {
        let token = firm.token(role, "ada");
        assert_eq!(
            firm.send_with(&token, headers, &what, body.clone()).await.0,
            expected,
            "{role}"
        );
    }
    firm.node.stop().await;
}
