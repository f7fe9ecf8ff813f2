//! What receipts, payments and reports show after a correction. A ride costs 6.42: 0.42 of tax,
//! 1.20 of commission, and 4.80 for the driver. `domain/tests/it/books` has the rules.

use super::{Scenario, amount};
use crate::support::days_around_now;
use serde_json::{Value, json};
use testkit::{column, merged, text, until};

fn fields<const N: usize>(value: &Value, names: [&str; N]) -> Value {
    json!(names.map(|name| &value[name]).as_slice())
}

impl Scenario {
    async fn paid_ride(&mut self) {
        self.book(self.rider.clone(), json!({})).await;
        self.drive(900).await;
        self.end(json!({})).await;
        self.wait_for_earnings(480, 0).await;
    }

    /// Waits until the driver's line in the report has these total, tax, commission, earnings and
    /// corrections.
    async fn wait_for_report(&self, expected: [i64; 5]) {
        let path = format!("/v1/daybook/totals?by=driver&{}", days_around_now());
        let names =
            ["total_minor", "tax_minor", "platform_minor", "driver_minor", "corrections_minor"];
        until("the report has the correction", async || {
            let report = self.firm.operator().read(&path).await;
            fields(&report["totals"][0], names) == json!(expected)
        })
        .await;
    }
}

#[tokio::test]
async fn a_refund_takes_back_tax_and_a_debit_of_the_driver_is_in_the_report() {
    let mut it = Scenario::new("").await;
    it.paid_ride().await;
    let support = it.firm.user("support", "sue");
    support.with_key("half").post(&it.payment("/refunds"), &amount(321)).await.expect(201);
    let receipt = it.rider.read(&it.path("/receipt")).await;
    assert_eq!(
        fields(&receipt, ["total_minor", "refunded_minor", "tax_minor"]),
        json!([642, 321, 21])
    );
    assert_eq!(it.rider.read(&it.payment("")).await["tax_minor"], 21);
    assert_eq!(it.driver.read(&it.path("/receipt")).await["tax_minor"], 42, "they see no refund");
    assert_eq!(support.read(&it.path("/receipt")).await["platform_fee_minor"], 60);
    it.wait_for_report([321, 21, 60, 480, -240]).await;

    let debit = json!({ "kind": "DEBIT", "amount_minor": 240, "currency": "EUR" });
    let path = format!("/v1/drivers/{}/adjustments", it.dee);
    let in_dollars = merged(debit.clone(), json!({ "currency": "USD" }));
    it.firm.operator().with_key("typo").post(&path, &in_dollars).await.refused(400, "must be EUR");
    it.firm.operator().with_key("debit").post(&path, &debit).await.expect(201);
    it.wait_for_report([321, 21, 60, 240, 0]).await;
    let rows = it.firm.operator().read(&format!("/v1/daybook?{}", days_around_now())).await;
    assert_eq!(column(&rows["rows"], "outcome"), json!(["DEBIT", "REFUND", "COMPLETED"]));
    let shown = fields(
        &rows["rows"][0],
        ["driver_id", "driver_minor", "booking_id", "trip_id", "rider_id"],
    );
    assert_eq!(shown, json!([it.dee, -240, null, null, null]));
}

#[tokio::test]
async fn the_row_of_withheld_earnings_names_its_booking_and_rider() {
    let mut it = Scenario::new("").await;
    it.book(it.rider.clone(), json!({ "payment_method": "CASH" })).await;
    it.drive(900).await;
    let trip = it.end(json!({})).await;
    it.driver.post(&it.path("/cash"), &json!({ "paid": false })).await.ok();
    it.wait_for_earnings(0, 480).await;
    let (operator, path) = (it.firm.operator(), format!("/v1/drivers/{}/adjustments", it.dee));
    let withhold = json!({ "kind": "WITHHOLD", "trip_id": trip["trip_id"] });
    operator.with_key("withhold").post(&path, &withhold).await.expect(201);
    let rows = operator.read(&format!("/v1/daybook?outcome=WITHHOLD&{}", days_around_now())).await;
    let shown = fields(&rows["rows"][0], ["booking_id", "rider_id"]);
    assert_eq!(shown, json!([text(&trip["booking_id"]), it.ada]));
    assert_eq!(
        rows["rows"][0]["rider"],
        it.rider.read(&format!("/v1/riders/{}", it.ada)).await["name"]
    );
}

#[tokio::test]
async fn a_raise_is_charged_only_when_its_payer_accepts_it() {
    let mut it = Scenario::new("").await;
    it.paid_ride().await;
    let (raises, support) = (it.payment("/raises"), it.firm.user("support", "sue"));
    let toll = |extras: u32| json!({ "amount_minor": 607, "extras_minor": extras, "reason": "The bridge" });
    support.with_key("a").post(&raises, &toll(608)).await.problem(400, "INVALID_EXTRAS");
    it.driver.with_key("b").post(&raises, &toll(500)).await.expect(403);
    let raise = support.with_key("c").post(&raises, &toll(500)).await.expect(201).json;
    assert_eq!(support.with_key("c").post(&raises, &toll(500)).await.expect(201).json, raise);
    assert_eq!(fields(&raise, ["raise", "status", "tax_minor"]), json!([true, "WAITING", 7]));

    let own = |rest: &str| format!("/v1/payments/{}/{rest}", text(&raise["payment_id"]));
    support.with_key("d").post(&own("settlement"), &amount(607)).await.refused(400, "write it off");
    support.post(&own("pay"), &json!({})).await.expect(403);
    assert_eq!(it.driver.read(&it.path("/receipt")).await["raises"], Value::Null);
    let ada = it.rider.read(&format!("/v1/riders/{}", it.ada)).await;
    assert_eq!(
        (&ada["waiting_payment_ids"][0], it.charged_minor().await),
        (&raise["payment_id"], 642)
    );

    assert_eq!(it.rider.post(&own("pay"), &json!({})).await.ok()["status"], "PAID");
    assert_eq!(it.charged_minor().await, 1_249);
    it.wait_for_earnings(1_060, 0).await;
    it.wait_for_report([1_249, 49, 140, 1_060, 0]).await;
    let receipt = it.rider.read(&it.path("/receipt")).await;
    let shown = fields(&receipt["raises"][0], ["amount_minor", "tax_minor", "reason", "status"]);
    assert_eq!(shown, json!([607, 7, "The bridge", "PAID"]));

    let second = support.with_key("e").post(&raises, &toll(0)).await.expect(201).json;
    let withdraw = format!("/v1/payments/{}/write-off", text(&second["payment_id"]));
    support.post(&withdraw, &json!({})).await.ok();
    assert_eq!(it.rider.read(&it.path("/receipt")).await["raises"], receipt["raises"]);
    it.wait_for_report([1_249, 49, 140, 1_060, 0]).await;
}
