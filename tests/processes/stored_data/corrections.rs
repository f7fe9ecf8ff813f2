//! Corrects rides of 0.3.0, whose payments do not know their tax. Each has cost 6.42, with 0.42 of
//! tax and 1.20 of commission.

use crate::support::nodes::{Cluster, DAY_MS};
use proto::machine::Level;
use serde_json::json;
use testkit::now_ms;

/// A ride in cash, whose records are in a segment of the archive.
const PAID: &str = "/v1/payments/pay_0G04TJ80D2YR05KWY37VXRRV09";
/// A bill to which its payer has objected.
const WAITING: &str = "/v1/payments/pay_0G04M8G0D2YR0XZ3P34Q367GP7";
/// The day of all rides.
const TOTALS: &str = "/v1/daybook/totals?from=2027-01-08&to=2027-01-08";

/// Returns how far to move a clock to the day after the rides, on which they can be refunded.
pub(super) fn days_ahead() -> i64 {
    const JANUARY_9_2027: i64 = 20_827;
    JANUARY_9_2027 - (now_ms() / DAY_MS).cast_signed()
}

/// Returns the sums of the accounts `tax` and `revenue`.
async fn owed(cluster: &Cluster) -> [i64; 2] {
    let books = cluster.get(cluster.any(), "/v1/books").await.expect(200).json;
    let sums = books["partitions"][0]["sums"].as_array().unwrap();
    let sum = |name| sums.iter().find(|it| it["account"] == name).unwrap()["sum_minor"].as_i64();
    ["tax", "revenue"].map(|name| -sum(name).unwrap())
}

pub(super) async fn assert_tax_follows(cluster: &Cluster) {
    cluster.wait_for_level(Level::KNOWN).await;
    let node = cluster.at(cluster.any());
    let (totals, [tax, commission]) = (node.read(TOTALS).await, owed(cluster).await);
    assert!(totals["totals"][0]["tax_minor"].as_i64() > Some(0), "{totals}");

    let half = json!({ "amount_minor": 321, "reason": "A detour" });
    node.with_key("settle").post(&format!("{WAITING}/settlement"), &half).await.ok();
    assert_eq!(owed(cluster).await, [tax - 21, commission - 60]);

    node.with_key("refund").post(&format!("{PAID}/refunds"), &half).await.expect(201);
    assert_eq!(node.read(PAID).await["tax_minor"], 21);
    assert_eq!(owed(cluster).await, [tax - 42, commission - 120]);
    assert_eq!(node.read(TOTALS).await, totals, "the sums of a past day never change");
}
