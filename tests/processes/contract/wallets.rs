//! The errors of wallets and split fares.

use super::Contract;
use crate::support::people::Caller;
use serde_json::json;
use testkit::{Request, booking_body, unknown};

impl Contract {
    /// The errors at a cluster that accepts wallets from here on.
    pub(super) async fn wallets(&mut self) {
        self.cluster.set_policy(json!({ "payment_methods": ["WALLET"] })).await;
        let (driver, rider, at) = self.pair(22).await;
        let (nobody, book) = (unknown(7), booking_body(at));
        let currency =
            &self.cluster.get(1, "/v1/policy").await.json["policy"]["tariff"]["currency"];
        let change = |kind| json!({ "kind": kind, "amount_minor": 90_000, "currency": currency });
        let (credit, debit) = (change("CREDIT"), change("DEBIT"));
        let lost = format!("POST /v1/riders/{}/wallet", nobody.rider);
        self.assert_refused(&lost, "RIDER_NOT_FOUND", |it| it.key("lost").json(&credit)).await;
        self.assert_refused(&lost.replace("POST", "GET"), "RIDER_NOT_FOUND", |it| it).await;
        let wallet = format!("POST /v1/riders/{rider}/wallet");
        self.assert_refused(&wallet, "WALLET_TOO_LOW", |it| it.key("debit").json(&debit)).await;
        self.assert_refused("POST /v1/bookings", "WALLET_TOO_LOW", |it| {
            it.rider(&rider).json(&book)
        })
        .await;
        self.assert_key_reuse_refused(&wallet, credit, json!({ "amount_minor": 1 }), |it| it).await;

        self.cluster.post("/v1/bookings", Caller::Rider(&rider), &book).await.expect(201);
        let trip = self.cluster.accept(&driver).await;
        let friend = self.cluster.rider_at(1, "friend 22").await;
        let new = json!({ "rider_ids": [friend, nobody.rider] });
        let by_booker = |request: Request| request.rider(&rider).json(&new);
        let by_friend = |request: Request| request.rider(&friend);
        let (split, lost) =
            (format!("/v1/trips/{trip}/split"), format!("/v1/trips/{}/split", nobody.trip));
        for (path, code) in [(&lost, "TRIP_NOT_FOUND"), (&split, "SPLIT_NOT_FOUND")] {
            self.assert_refused(&format!("GET {path}"), code, by_friend).await;
            self.assert_refused(&format!("POST {path}/pay"), code, by_friend).await;
        }
        self.assert_refused(&format!("POST {lost}"), "TRIP_NOT_FOUND", by_booker).await;
        let (create, pay) = (format!("POST {split}"), format!("POST {split}/pay"));
        self.assert_refused(&create, "SPLIT_CLOSED", by_booker).await;
        self.cluster.step(&driver, &trip, &["start", "end"]).await;
        let fewer = json!({ "rider_ids": [nobody.rider] });
        self.assert_refused(&create, "UNAUTHORIZED", |it| by_friend(it).json(&fewer)).await;
        self.assert_key_reuse_refused(&create, new.clone(), fewer, |it| it.rider(&rider)).await;
        self.assert_refused(&pay, "WALLET_TOO_LOW", by_friend).await;
        self.assert_refused(&pay, "RIDER_NOT_FOUND", |it| it.rider(&nobody.rider)).await;

        let node = self.cluster.at(1);
        let mut all = debit;
        all["amount_minor"] =
            node.read(&format!("/v1/riders/{rider}")).await["balances"][0]["balance_minor"].take();
        node.send(&wallet, &all).await.expect(201);
        let (tip, one) = (format!("POST /v1/trips/{trip}/tip"), json!({ "amount_minor": 1 }));
        self.assert_refused(&tip, "WALLET_TOO_LOW", |it| it.rider(&rider).json(&one)).await;
    }
}
