//! The errors of cards, payments, refunds and accounts.

use super::Contract;
use crate::support::emulator::Emulator;
use crate::support::people::Caller;
use serde_json::json;
use testkit::{Request, booking_body, eventually, unknown};

/// Codes that need months, a slow provider, another currency or a second region. Other tests reach
/// them.
pub(super) const CODES_TESTED_ELSEWHERE: [&str; 4] =
    ["AMOUNT_NOT_ROUND", "AWAITS_REGION", "REFUND_TOO_LATE", "REFUND_PROCESSING"];

/// The body of a request for a Checkout page.
fn checkout_body() -> serde_json::Value {
    json!({ "return_url": "https://taxi.example/ride/" })
}

fn amount(minor: u32) -> serde_json::Value {
    json!({ "amount_minor": minor })
}

fn raise(minor: u32, extras_minor: u32) -> serde_json::Value {
    json!({ "amount_minor": minor, "extras_minor": extras_minor, "reason": "A toll" })
}

impl Contract {
    /// The errors without a payment service.
    pub(super) async fn no_payments(&mut self) {
        let nobody = &unknown(7).rider;
        let no_driver = &unknown(7).driver;
        let rider = self.cluster.rider_at(1, "cara").await;
        let card = |rider: &str| format!("/v1/riders/{rider}/card");
        let setup = json!({ "setup": "seti_1" });
        let body = |method: &str| if method == "PUT" { setup.clone() } else { json!({}) };
        for method in ["POST", "PUT", "DELETE"] {
            let what = format!("{method} {}", card(nobody));
            self.assert_refused(&what, "RIDER_NOT_FOUND", |request| request.json(&body(method)))
                .await;
        }
        for method in ["POST", "PUT"] {
            let what = format!("{method} {}", card(&rider));
            self.assert_refused(&what, "PROVIDER_NOT_FOUND", |request| request.json(&body(method)))
                .await;
        }
        for (who, code) in [(nobody, "RIDER_NOT_FOUND"), (&rider, "PROVIDER_NOT_FOUND")] {
            let what = format!("POST {}/checkout", card(who));
            self.assert_refused(&what, code, |request| request.json(&checkout_body())).await;
        }
        let unban = format!("DELETE /v1/riders/{rider}/ban");
        self.refuses_key_of(&unban, &format!("DELETE {}", card(&rider)), |request| request).await;
        let event = "POST /v1/providers/nobody/events";
        self.assert_refused(event, "PROVIDER_NOT_FOUND", |request| request.json(&json!({}))).await;
        self.assert_refused(&format!("GET /v1/riders/{nobody}/totals"), "RIDER_NOT_FOUND", |a| a)
            .await;
        let totals = format!("GET /v1/drivers/{no_driver}/totals");
        self.assert_refused(&totals, "DRIVER_NOT_FOUND", |request| request).await;
        self.assert_refused(&totals.replace("totals", "statement"), "DRIVER_NOT_FOUND", |it| it)
            .await;
        let credit = json!({ "kind": "CREDIT", "amount_minor": 5, "currency": "EUR" });
        let adjust = format!("POST /v1/drivers/{no_driver}/adjustments");
        self.assert_refused(&adjust, "DRIVER_NOT_FOUND", |request| {
            request.key("gift").json(&credit)
        })
        .await;
        self.assert_refused(&adjust.replace("POST", "GET"), "DRIVER_NOT_FOUND", |request| request)
            .await;
        let driver = self.cluster.driver_at(2, "cole").await;
        let adjust = format!("POST /v1/drivers/{driver}/adjustments");
        for (code, body) in [
            ("PAYOUT_TOO_LARGE", json!({ "kind": "PAYOUT", "amount_minor": 5, "currency": "EUR" })),
            ("HOLD_NOT_FOUND", json!({ "kind": "RELEASE", "trip_id": unknown(7).trip })),
        ] {
            self.assert_refused(&adjust, code, |request| request.key(code).json(&body)).await;
        }
        self.assert_key_reuse_refused(&adjust, credit, json!({ "amount_minor": 6 }), |request| {
            request
        })
        .await;

        let payment = unknown(7).trip.replace("trp_", "pay_");
        let empty = json!({});
        self.assert_refused(&format!("GET /v1/payments/{payment}"), "PAYMENT_NOT_FOUND", |a| a)
            .await;
        for step in ["cash", "look-up", "objection", "pay", "refunds", "write-off"] {
            let what = format!("POST /v1/payments/{payment}/{step}");
            let by = |request: Request| if step == "pay" { request.rider(&rider) } else { request };
            self.assert_refused(&what, "PAYMENT_NOT_FOUND", |a| by(a).key(&what).json(&empty))
                .await;
        }
        let settle = format!("POST /v1/payments/{payment}/settlement");
        self.assert_refused(&settle, "PAYMENT_NOT_FOUND", |a| a.json(&amount(1))).await;
        for (step, body) in [("raises", raise(1, 0)), ("abandon-refund", json!({ "refund": 1 }))] {
            let what = format!("POST /v1/payments/{payment}/{step}");
            self.assert_refused(&what, "PAYMENT_NOT_FOUND", |a| a.key(&what).json(&body)).await;
        }
        let tip = format!("POST /v1/trips/{}/tip", unknown(7).trip);
        self.assert_refused(&tip, "TRIP_NOT_FOUND", |a| a.rider(&rider).json(&amount(1))).await;
    }

    /// The errors with a payment service, at a cluster that charges cards.
    pub(super) async fn payments(&mut self, emulator: &Emulator) {
        self.cluster.enable_card_payments().await;
        let (driver, rider, at) = self.pair(20).await;
        let book = booking_body(at);
        let quotes = self.cluster.request(1, "POST /v1/quotes").rider(&rider).json(&book);
        let quotes = quotes.send().await.expect(200).json;
        assert_eq!(quotes["rides"][0]["payment_methods"], json!(["CARD", "CASH"]));
        self.assert_refused("POST /v1/bookings", "CARD_MISSING", |a| a.rider(&rider).json(&book))
            .await;
        let card = format!("PUT /v1/riders/{rider}/card");
        let early = json!({ "setup": "seti_unknown" });
        self.assert_refused(&card, "CARD_NOT_READY", |request| request.json(&early)).await;
        let checkout = format!("POST /v1/riders/{rider}/card/checkout");
        let page = self.cluster.request(1, &checkout).rider(&rider).json(&checkout_body());
        let abandoned = json!({ "setup": page.send().await.expect(201).json["setup"] });
        self.assert_refused(&card, "CARD_NOT_READY", |request| request.json(&abandoned)).await;

        emulator.save_card(&self.cluster, &rider, "pm_card_chargeDeclined").await;
        self.cluster.book(&rider, at).await;
        let trip = self.cluster.accept(&driver).await;
        self.cluster.step(&driver, &trip, &["start", "end"]).await;
        let payment = trip.replace("trp_", "pay_");
        self.cluster.wait_for_field(&format!("/v1/payments/{payment}"), "status", "FAILED").await;
        self.assert_refused("POST /v1/bookings", "PAYMENT_DUE", |a| a.rider(&rider).json(&book))
            .await;
        let pay = format!("POST /v1/payments/{payment}/pay");
        let other = unknown(7).rider;
        self.assert_refused(&pay, "UNAUTHORIZED", |request| request.rider(&other)).await;
        let by_rider = |request: Request| request.rider(&rider);
        let remove = format!("DELETE /v1/riders/{rider}/card");
        self.refuses_key_of(&remove, &pay, by_rider).await;
        self.assert_refused(&pay, "CARD_MISSING", by_rider).await;
        let tip = format!("POST /v1/trips/{trip}/tip");
        for (who, code) in [(&other, "UNAUTHORIZED"), (&rider, "CARD_MISSING")] {
            self.assert_refused(&tip, code, |a| a.rider(who).json(&amount(1))).await;
        }

        let write_off = format!("POST /v1/payments/{payment}/write-off");
        let unban = format!("DELETE /v1/riders/{rider}/ban");
        self.refuses_key_of(&unban, &write_off, |request| request).await;
        let late_cash = format!("POST /v1/payments/{payment}/cash");
        self.refuses_key_of(&unban, &late_cash, |request| request).await;
        let object = format!("POST /v1/payments/{payment}/objection");
        self.refuses_key_of(&unban, &object, |request| request).await;
        let settle = format!("POST /v1/payments/{payment}/settlement");
        self.assert_refused(&settle, "SETTLEMENT_TOO_LARGE", |a| a.json(&amount(1_000_000))).await;
        let raises = format!("POST /v1/payments/{payment}/raises");
        self.assert_refused(&raises, "RAISE_CLOSED", |a| a.key("early").json(&raise(1, 0))).await;
        for what in [&settle, &raises] {
            self.assert_refused(what, "INVALID_EXTRAS", |a| a.key(what).json(&raise(1, 2))).await;
        }
        self.assert_key_reuse_refused(&settle, amount(500), amount(400), |request| request).await;
        let setup = emulator.save_card(&self.cluster, &rider, "pm_card_visa").await;
        let saved = json!({ "setup": setup });
        let key =
            |request: Request| request.key(&format!("key of {unban} and {write_off}")).json(&saved);
        self.assert_refused(&card, "IDEMPOTENCY_KEY_REUSED", key).await;
        let paid = by_rider(self.cluster.request(1, &pay)).send().await.expect(200);
        assert_eq!(paid.json["status"], "PAID", "{}", paid.text);
        self.assert_refused(&pay, "PAYMENT_SETTLED", by_rider).await;
        self.assert_refused(&object, "BILL_DECIDED", by_rider).await;
        self.assert_refused(&settle, "BILL_DECIDED", |request| request.json(&amount(1))).await;
        self.assert_key_reuse_refused(&tip, amount(100), amount(200), by_rider).await;
        self.assert_refused(&tip, "TIP_CLOSED", |a| by_rider(a).json(&amount(1))).await;
        for what in [&write_off, &late_cash] {
            self.assert_refused(what, "PAYMENT_SETTLED", |request| request).await;
        }
        let refund = format!("POST /v1/payments/{payment}/refunds");
        let much = json!({ "amount_minor": 1_000_000 });
        self.assert_refused(&refund, "REFUND_TOO_LARGE", |request| request.key("much").json(&much))
            .await;
        self.assert_refused(&refund, "INVALID_EXTRAS", |a| a.key("toll").json(&raise(1, 2))).await;
        self.assert_key_reuse_refused(&raises, raise(1, 0), raise(2, 0), |request| request).await;
        let one = json!({ "amount_minor": 1 });
        self.assert_key_reuse_refused(&refund, one, json!({ "amount_minor": 2 }), |request| {
            request
        })
        .await;
        let event = "POST /v1/providers/stripe/events";
        self.assert_refused(event, "BAD_SIGNATURE", |request| request.json(&json!({}))).await;
        self.cash().await;
        self.refused_card(emulator, &rider).await;
    }

    /// The error of a service that refuses all requests, because its address has a wrong path.
    async fn refused_card(&mut self, emulator: &Emulator, rider: &str) {
        let mut services: serde_json::Value =
            serde_json::from_slice(&std::fs::read(emulator.file()).unwrap()).unwrap();
        services[0]["url"] = format!("{}/wrong", services[0]["url"].as_str().unwrap()).into();
        std::fs::write(emulator.file(), services.to_string()).unwrap();
        let card = format!("POST /v1/riders/{rider}/card");
        for node in self.cluster.running() {
            self.cluster.send_sighup(node);
            eventually("a node uses the wrong address", async || {
                let response = self.cluster.request(node, &card).rider(rider).send().await;
                (response.json["code"] == "CARD_NOT_READY").then_some(())
            })
            .await;
        }
        self.assert_refused(&card, "CARD_NOT_READY", |request| request.rider(rider)).await;
        let checkout = format!("{card}/checkout");
        self.assert_refused(&checkout, "CARD_NOT_READY", |a| a.rider(rider).json(&checkout_body()))
            .await;
    }

    /// The errors of a ride that is paid in cash.
    async fn cash(&mut self) {
        let paid = json!({ "paid": true });
        let nobody = unknown(7);
        let lost = format!("POST /v1/trips/{}/cash", nobody.trip);
        let by_nobody = |request: Request| request.driver(&nobody.driver).json(&paid);
        self.assert_refused(&lost, "TRIP_NOT_FOUND", by_nobody).await;
        let (driver, rider, at) = self.pair(21).await;
        let mut book = booking_body(at);
        book["payment_method"] = "CASH".into();
        self.cluster.post("/v1/bookings", Caller::Rider(&rider), &book).await.expect(201);
        let trip = self.cluster.accept(&driver).await;
        self.cluster.step(&driver, &trip, &["start", "end"]).await;
        let cash = format!("POST /v1/trips/{trip}/cash");
        self.assert_refused(&cash, "UNAUTHORIZED_DRIVER", by_nobody).await;
        let unpaid = json!({ "paid": false });
        self.assert_key_reuse_refused(&cash, paid.clone(), unpaid, |request| {
            request.driver(&driver)
        })
        .await;
        self.assert_refused(&cash, "CASH_NOT_DUE", |request| request.driver(&driver).json(&paid))
            .await;
        let refund = format!("POST /v1/payments/{}/refunds", trip.replace("trp_", "pay_"));
        let all = |request: Request| request.key("cash").json(&json!({}));
        all(self.cluster.request(1, &refund)).send().await.expect(201);
    }
}
