//! A company's own rules through the API: sponsored rides, and drivers whom a rider never gets.

use crate::firm::Firm;
use crate::prices::firm;
use crate::support::days_around_now;
use serde_json::{Value, json};
use testkit::{Client, booking_body, column, merged, text, until};

const TOWN: (f64, f64) = (40.7501, -73.98);
const FIXED: &str = "--set=policy.top_speed_kmh=0 --set=policy.tariff.fixed_minor=1699";

/// Returns the quote of a sedan for a rider, with these fields.
async fn quote(client: &Client, rider: &str, fields: Value) -> Value {
    let asked = merged(booking_body(TOWN), fields);
    let quotes = client.as_rider(rider).post("/v1/quotes", &asked).await.ok();
    let rides = quotes["rides"].as_array().unwrap();
    rides.iter().find(|ride| ride["vehicle_type"] == "SEDAN").unwrap().clone()
}

/// Drives the booking that a driver is offered, and returns its receipt.
async fn drive(node: &Client, driver: &str) -> Value {
    let trip = node.accept(driver).await;
    node.step(driver, &trip, &["start", "end"]).await;
    node.wait_until_free(driver).await;
    node.read(&format!("/v1/trips/{trip}/receipt")).await
}

#[tokio::test]
async fn a_back_end_without_a_signing_key_grants_one_first_ride() {
    let firm = Firm::open(FIXED).await;
    let (office, ada) = (firm.operator(), firm.customer("ada", "+14105550101").await);
    let token = |role| firm.node.with_token(&firm.keys.sign(json!({ "role": role })));
    let discount = json!({ "sponsor": { "max_minor": 1_000 }, "sponsor_key": "first-ride" });
    let (phone, asked) = (firm.user("rider", "ada"), merged(booking_body(TOWN), discount.clone()));
    for client in [&phone, &token(json!("gateway"))] {
        client.as_rider(&ada).post("/v1/quotes", &asked).await.expect(403);
    }

    let back_end = token(json!(["gateway", "accountant"]));
    let first = quote(&back_end, &ada, discount.clone()).await;
    let second = quote(&back_end, &ada, discount).await;
    assert_eq!([&first["expected_minor"], &first["sponsor_minor"]], [699, 1_000]);
    let with = |quote: &Value| merged(booking_body(TOWN), json!({ "quote": quote["quote"] }));
    let bo = firm.customer("bo", "+14105550102").await;
    office.try_book(&bo, &with(&first)).await.problem(409, "SPONSOR_EXPIRED");

    let dee = office.free_driver("dee", TOWN).await;
    phone.post("/v1/bookings", &with(&first)).await.expect(201);
    let sponsored = drive(&office, &dee).await;
    assert_eq!([&sponsored["total_minor"], &sponsored["fare"]["sponsor_minor"]], [699, 1_000]);
    for used in [first, second] {
        phone.post("/v1/bookings", &with(&used)).await.problem(409, "SPONSOR_EXPIRED");
    }

    office.ping(&dee, TOWN).await;
    office.book(&ada, TOWN).await;
    let plain = drive(&office, &dee).await;
    assert_eq!(plain["total_minor"], 1_699);
    assert_eq!(sponsored["driver_minor"], plain["driver_minor"]);
    firm.node.stop().await;
}

#[tokio::test]
async fn the_share_of_an_employer_is_a_row_of_their_bill() {
    let node = firm("--set=policy.tariff.fixed_minor=1699").await;
    let (ada, dee) = (node.rider("ada").await, node.free_driver("dee", TOWN).await);
    let half_by = |account: &str| {
        merged(booking_body(TOWN), json!({ "sponsor": { "account_id": account, "share_pct": 50 } }))
    };
    node.try_book(&ada, &half_by(&node.rider("bo").await)).await.refused(400, "sponsor.account_id");
    let acme = node.register_rider("acme", json!({ "account": true })).await.text("rider_id");
    node.book_with(&ada, &half_by(&acme)).await;
    let receipt = drive(&node, &dee).await;
    let share = receipt["fare"]["sponsor_minor"].as_u64().unwrap();
    assert_eq!((share, receipt["total_minor"].as_u64()), (849, Some(850)));

    let bill =
        format!("/v1/daybook?city=1&rider_id={acme}&payment_method=ACCOUNT&{}", days_around_now());
    let totals = async || column(&node.read(&bill).await["rows"], "total_minor");
    until("the bill has the share", async || totals().await == json!([share])).await;
    node.stop().await;
}

#[tokio::test]
async fn a_rider_can_tip_after_a_free_ride_but_cannot_accept_its_doubtful_bill() {
    let wallets = r#"--set=policy.payment_methods=["WALLET"]"#;
    // With a top speed, a ride that ends at its pickup is unproven.
    let node = crate::support::solo(wallets).await;
    let (ada, dee) = (node.rider("ada").await, node.free_driver("dee", TOWN).await);
    let credit = json!({ "kind": "CREDIT", "amount_minor": 100, "currency": "EUR" });
    node.with_key("1").post(&format!("/v1/riders/{ada}/wallet"), &credit).await.expect(201);
    node.book_with(&ada, &merged(booking_body(TOWN), json!({ "sponsor": {} }))).await;
    let receipt = drive(&node, &dee).await;
    let share = format!("/v1/payments/{}", text(&receipt["sponsor_payment_id"]));
    node.as_rider(&ada)
        .post(&format!("{share}/pay"), &json!({}))
        .await
        .problem(403, "UNAUTHORIZED");
    assert_eq!(node.read(&share).await["status"], "WAITING");

    let tip = format!("/v1/trips/{}/tip", text(&receipt["trip_id"]));
    let paid =
        node.as_rider(&ada).post(&tip, &json!({ "amount_minor": 100 })).await.expect(201).json;
    assert_eq!([&paid["payment_method"], &paid["status"]], ["WALLET", "PAID"]);
    node.stop().await;
}

#[tokio::test]
async fn a_rider_never_gets_an_avoided_driver_and_sees_only_their_own_wishes() {
    let node = firm("").await;
    let (ada, dee) = (node.rider("ada").await, node.free_driver("dee", TOWN).await);
    node.book(&ada, TOWN).await;
    let trip = text(&drive(&node, &dee).await["trip_id"]);
    node.try_step(&dee, &trip, "avoid-rider", &json!({ "avoid": true })).await.ok();

    // The rider can neither see nor undo the driver's wish.
    let path = format!("/v1/riders/{ada}/avoided-drivers");
    let set = async |avoid| {
        let body = json!({ "driver_id": dee, "avoid": avoid });
        node.as_rider(&ada).post(&path, &body).await.ok()["avoided_driver_ids"].clone()
    };
    assert_eq!([set(true).await, set(false).await], [json!([dee]), json!([])]);

    let farther = node.free_driver("eve", (40.755, -73.98)).await;
    node.ping(&dee, TOWN).await;
    let booking = node.book(&ada, TOWN).await;
    node.accept(&farther).await;
    let offers = node.events("&topic=offers.created").await;
    let offered = |driver: &str| {
        offers
            .iter()
            .any(|it| it["booking_id"] == booking && it["offers"][0]["driver_id"] == driver)
    };
    assert!(offered(&farther) && !offered(&dee), "{offers:?}");
    node.stop().await;
}
