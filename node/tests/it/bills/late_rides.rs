//! A ride that is driven after its cancellation, and a bill of which nobody could be told.

use super::{DAY_MS, PICKUP, Scenario, amount, north};
use serde_json::json;
use testkit::{text, until};

#[tokio::test]
async fn a_rider_who_cancels_aboard_pays_the_ride_and_gets_the_fee_back() {
    let mut it = Scenario::new("").await;
    it.book(it.rider.clone(), json!({})).await;
    it.firm.clock.pass(150);
    it.driver.ping(&it.dee, PICKUP).await;
    let cancel = format!("{}/cancel", it.booking);
    for path in [&cancel, &it.path("/cancel")] {
        let refused = it.rider.post(path, &json!({ "max_fee_minor": 0 })).await;
        refused.problem(409, "PRICE_NOT_ACCEPTED");
    }
    it.rider.post(&cancel, &json!({ "max_fee_minor": 400 })).await.ok();
    it.wait_for_earnings(374, 0).await;

    it.firm.clock.pass(90);
    let end = it.driver.post(&it.path("/end"), &json!({ "dropoff": north(900) })).await;
    end.problem(422, "TRIP_CANCELLED");
    let trip = it.rider.read(&it.path("")).await;
    let ride = &trip["late_ride"];
    assert_eq!([&trip["status"], &ride["payment_status"]], ["CANCELLED", "WAITING"]);
    assert_eq!(it.charged_minor().await, 400);

    let fare_minor = ride["fare"]["total_minor"].as_i64().unwrap();
    let pay = format!("/v1/payments/{}/pay", text(&ride["payment_id"]));
    assert_eq!(it.rider.post(&pay, &json!({})).await.ok()["status"], "PAID");
    until("the fee is back", async || it.charged_minor().await == fare_minor).await;
    let receipt = it.driver.read(&it.path("/receipt")).await;
    assert_eq!(
        [&receipt["total_minor"], &receipt["payment_id"]],
        [&json!(fare_minor), &ride["payment_id"]]
    );
    it.wait_for_earnings(receipt["driver_minor"].as_u64().unwrap(), 0).await;
    assert_eq!(it.statement_changes("DEBIT").await, [-374]);
    it.firm.node.stop().await;
}

#[tokio::test]
async fn a_driver_is_not_debited_for_the_part_of_a_fee_that_staff_have_refunded() {
    let mut it = Scenario::new("").await;
    it.book(it.rider.clone(), json!({})).await;
    it.firm.clock.pass(150);
    it.driver.ping(&it.dee, PICKUP).await;
    it.rider.post(&format!("{}/cancel", it.booking), &json!({})).await.ok();
    it.wait_for_earnings(374, 0).await;
    let support = it.firm.user("support", "sue").with_key("half");
    support.post(&it.payment("/refunds"), &amount(200)).await.expect(201);

    it.firm.clock.pass(90);
    it.driver.post(&it.path("/end"), &json!({ "dropoff": north(900) })).await.expect(422);
    let ride = it.rider.read(&it.path("")).await["late_ride"].take();
    it.rider
        .post(&format!("/v1/payments/{}/pay", text(&ride["payment_id"])), &json!({}))
        .await
        .ok();
    let fare_minor = ride["fare"]["total_minor"].as_i64().unwrap();
    until("the fee is back", async || it.charged_minor().await == fare_minor).await;
    assert_eq!(it.statement_changes("DEBIT").await, [-187]);
    it.firm.node.stop().await;
}

#[tokio::test]
async fn a_bill_has_no_deadline_until_its_payer_has_opened_it() {
    let mut it = Scenario::new("").await;
    it.instant_ride(it.rider.clone()).await;
    it.firm.clock.pass(4 * DAY_MS / 1_000);
    let [support, rider] =
        [("support", "sue"), ("rider", "ada")].map(|(role, name)| it.firm.user(role, name));
    let bill = support.read(&it.payment("")).await;
    assert!(bill["status"] == "WAITING" && bill["charge_at_ms"].is_null(), "{bill}");
    let charge_at_ms = rider.read(&it.payment("")).await["charge_at_ms"].as_u64().unwrap();
    assert_eq!((charge_at_ms - bill["opened_at_ms"].as_u64().unwrap()) / DAY_MS, 7);
    it.firm.node.stop().await;
}
