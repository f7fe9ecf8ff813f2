//! Rides that are paid by card or in cash: through a dead leader, with events of the payment
//! service, and with settings that change while nodes run.
//!
//! This measures how many payments a second one partition makes with a slow service:
//! `HANSOM_CHARGES=60 cargo test --release --features slow-tests --test processes -- --nocapture
//! one_partition`

use crate::support::emulator::{Emulator, reconcile};
use crate::support::nodes::{Cluster, table_from};
use crate::support::people::Caller;
use futures_util::future::join_all;
use proto::RiderId;
use serde_json::{Value, json};
use std::fs;
use tempfile::NamedTempFile;
use testkit::{SQUARE, booking_body, eventually, north_of};

/// Number of payments at once in a run that is no measurement.
const PAYMENTS: u32 = 4;
/// How long the slow service takes to respond, in milliseconds. A payment needs two.
const SLOW_MS: u64 = 1_000;

impl Cluster {
    /// Drives a new rider with this card. Returns the rider and the payment.
    async fn paid_ride(&self, emulator: &Emulator, driver: &str, card: &str) -> (String, String) {
        let rider = self.rider_at(2, "ada").await;
        emulator.save_card(self, &rider, card).await;
        self.book(&rider, SQUARE).await;
        let trip = self.accept(driver).await;
        self.step(driver, &trip, &["start", "end"]).await;
        (rider, trip.replace("trp_", "pay_"))
    }
}

impl Cluster {
    /// Replaces the table `payments`. Waits until all nodes know this service of the new one.
    async fn reload_providers(&self, file: &NamedTempFile, services: &str, known: &str) {
        fs::write(file, services).unwrap();
        let event = format!("POST /v1/providers/{known}/events");
        for node in self.running() {
            self.send_sighup(node);
            eventually("a node knows the new service", async || {
                let response = self.request(node, &event).json(&json!({})).send().await;
                (response.json["code"] == "BAD_SIGNATURE").then_some(())
            })
            .await;
        }
    }
}

#[tokio::test]
async fn a_ride_is_charged_once_when_the_leader_dies_during_payment() {
    let emulator = Emulator::start(&[]).await;
    let mut cluster = Cluster::start(3, &[&table_from("payments", emulator.file())]).await;
    cluster.enable_card_payments().await;
    let driver = cluster.free_driver_at(1, "dee", SQUARE).await;
    let (_, payment) = cluster.paid_ride(&emulator, &driver, "pm_card_visa").await;
    let leader = cluster.owner(&payment.replace("pay_", "trp_")).await;
    cluster.kill(leader);
    let paid = cluster.wait_for_field(&format!("/v1/payments/{payment}"), "status", "PAID").await;
    assert!(paid["total_minor"].as_u64().unwrap() > 0);
    let (status, said) = reconcile(&cluster, &emulator).await;
    assert!(
        status == 0 && said.starts_with("charges: 1, refunds: 0, differences: 0"),
        "{status}: {said}"
    );
    cluster.restart(leader).await;
}

#[tokio::test]
#[cfg_attr(not(feature = "slow-tests"), ignore = "needs --features slow-tests")]
async fn a_driver_reports_cash_once_although_the_leader_of_the_trip_dies() {
    let mut cluster = Cluster::start(3, &[]).await;
    cluster.enable_card_payments().await;
    let driver = cluster.free_driver_at(1, "dee", SQUARE).await;
    let rider = cluster.rider_at(2, "ada").await;
    let mut new_booking = booking_body(SQUARE);
    new_booking["payment_method"] = "CASH".into();
    cluster.post("/v1/bookings", Caller::Rider(&rider), &new_booking).await.expect(201);
    let trip = cluster.accept(&driver).await;
    cluster.step(&driver, &trip, &["start", "end"]).await;
    let leader = cluster.owner(&trip).await;
    cluster.kill(leader);
    for _ in 0..2 {
        let report = cluster.request(cluster.any(), &format!("POST /v1/trips/{trip}/cash"));
        let report = report.driver(&driver).key("cash").json(&json!({ "paid": true }));
        assert_eq!(report.send().await.expect(200).json["payment_status"], "PAID");
    }
    let receipt =
        cluster.get(cluster.any(), &format!("/v1/trips/{trip}/receipt")).await.expect(200);
    let amount = |name: &str| receipt.json[name].as_i64().unwrap();
    let owed = json!([{
        "currency": receipt.json["currency"],
        "balance_minor": amount("driver_minor") - amount("total_minor"),
        "held_minor": 0,
    }]);
    cluster.wait_for_field(&format!("/v1/drivers/{driver}"), "balances", owed).await;
    cluster.restart(leader).await;
}

#[tokio::test]
#[cfg_attr(not(feature = "slow-tests"), ignore = "needs --features slow-tests")]
async fn new_settings_apply_on_sighup_and_an_event_ends_an_authenticated_payment() {
    let settings = NamedTempFile::new().unwrap();
    let old = json!([{
        "name": "old", "url": "http://127.0.0.1:1", "api_key": "sk_test_0", "publishable_key": "p",
    }]);
    fs::write(&settings, old.to_string()).unwrap();
    let cluster = Cluster::start(3, &[&table_from("payments", settings.path())]).await;
    let nodes: Vec<String> = (1..=3).map(|node| format!("http://{}", cluster.http(node))).collect();
    let emulator = Emulator::start(&nodes).await;
    let services = fs::read_to_string(emulator.file()).unwrap();
    cluster.reload_providers(&settings, &services, "stripe").await;
    cluster.enable_card_payments().await;
    let driver = cluster.free_driver_at(1, "dee", SQUARE).await;
    let card = "pm_card_authenticationRequired";
    let (rider, payment) = cluster.paid_ride(&emulator, &driver, card).await;
    let path = format!("/v1/payments/{payment}");
    let failed = cluster.wait_for_field(&path, "status", "FAILED").await;
    assert_eq!(failed["reason"], "AUTHENTICATION_REQUIRED");

    let pay = cluster.request(cluster.any(), &format!("POST {path}/pay")).rider(&rider);
    let requested = pay.send().await.expect(200);
    assert_eq!(requested.json["status"], "PROCESSING", "{}", requested.text);
    let secret = requested.text("client_secret");
    let shown = cluster.get(cluster.any(), &path).await.expect(200);
    assert!(!shown.text.contains("client_secret"), "only the response to the payer has it");
    let intent = requested.text("provider_reference");
    let confirm = format!("/v1/payment_intents/{intent}/authenticate");
    emulator.app(&confirm, &[("client_secret", &secret)]).await;
    // The node itself would look at the payment again after five minutes only.
    cluster.wait_for_field(&path, "status", "PAID").await;
}

#[tokio::test]
#[cfg_attr(not(feature = "slow-tests"), ignore = "needs --features slow-tests")]
async fn a_payment_of_a_service_that_has_left_the_settings_ends_once_that_is_closed() {
    let emulator = Emulator::start(&[]).await;
    let settings = NamedTempFile::new().unwrap();
    fs::copy(emulator.file(), &settings).unwrap();
    let cluster = Cluster::start(3, &[&table_from("payments", settings.path())]).await;
    cluster.enable_card_payments().await;
    let driver = cluster.free_driver_at(1, "dee", SQUARE).await;
    let (_, payment) = cluster.paid_ride(&emulator, &driver, "pm_card_chargeDeclined").await;
    cluster.wait_for_field(&format!("/v1/payments/{payment}"), "status", "FAILED").await;

    let new = json!({
        "name": "new", "url": "http://127.0.0.1:1", "api_key": "sk_test_0", "publishable_key": "p",
    });
    cluster.reload_providers(&settings, &json!([new]).to_string(), "new").await;
    let write_off = format!("POST /v1/payments/{payment}/write-off");
    eventually("the operator gets the reason", async || {
        let waits = cluster.request(cluster.any(), &write_off).send_once().await;
        assert_eq!(waits.status, 503, "{}", waits.text);
        waits.text.contains("[[payments]]").then_some(())
    })
    .await;

    let text = fs::read_to_string(emulator.file()).unwrap();
    let mut services: Value = serde_json::from_str(&text).unwrap();
    services[0]["closed"] = true.into();
    services.as_array_mut().unwrap().push(new);
    cluster.reload_providers(&settings, &services.to_string(), "stripe").await;
    let written_off = cluster.request(cluster.any(), &write_off).send().await.expect(200);
    assert_eq!(written_off.json["status"], "WRITTEN_OFF", "{}", written_off.text);
}

#[tokio::test]
#[cfg_attr(not(feature = "slow-tests"), ignore = "needs --features slow-tests")]
async fn payments_of_one_partition_do_not_wait_for_one_another() {
    let number = std::env::var("HANSOM_CHARGES").map_or(PAYMENTS, |it| it.parse().unwrap());
    let emulator = Emulator::start_with(&[], &["--response-ms", &SLOW_MS.to_string()]).await;
    let flags = [&table_from("payments", emulator.file()), "--partitions=1"];
    let cluster = Cluster::start(3, &flags).await;
    cluster.enable_card_payments().await;
    let leader = cluster.owner(&RiderId::of_name("anyone").to_string()).await;
    let mut riders = Vec::new();
    for rider in 0..number {
        riders.push(cluster.rider_at(leader, &format!("ada {rider}")).await);
    }
    join_all(riders.iter().map(|rider| emulator.save_card(&cluster, rider, "pm_card_visa"))).await;
    let mut rides = Vec::new();
    for (rider, house) in riders.iter().zip(0_u32..) {
        let metres = f64::from(house) * 20.0;
        let place = north_of(SQUARE, metres);
        let driver = cluster.free_driver_at(leader, &format!("dee {metres}"), place).await;
        cluster.book(rider, place).await;
        let trip = cluster.accept(&driver).await;
        cluster.step(&driver, &trip, &["start"]).await;
        rides.push((driver, trip));
    }
    join_all(rides.iter().map(|(driver, trip)| cluster.step(driver, trip, &["end"]))).await;
    let cluster_ref = &cluster;
    let paid = rides.iter().map(|(_, trip)| async move {
        let payment = format!("/v1/payments/{}", trip.replace("trp_", "pay_"));
        cluster_ref.wait_for_field(&payment, "status", "PAID").await
    });
    let paid = join_all(paid).await;
    let times = |field: &str| paid.iter().map(|it| it[field].as_u64().unwrap()).collect::<Vec<_>>();
    let began_ms = times("opened_at_ms").into_iter().min().unwrap();
    let took_ms = times("settled_at_ms").into_iter().max().unwrap() - began_ms;
    let at_once = emulator.peak_concurrency().await;
    assert!(at_once > 1, "the service saw one payment after the other");
    let per_s = f64::from(number) * 1_000.0 / took_ms as f64;
    println!(
        "{number} payments of one partition, up to {at_once} at once, within {took_ms} ms: \
         {per_s:.1} a second"
    );
}

/// The cluster learns of both from the service's events, or else from `reconcile`.
#[tokio::test]
#[cfg_attr(not(feature = "slow-tests"), ignore = "needs --features slow-tests")]
async fn a_refund_that_fails_later_and_a_dispute_reach_the_payment_and_the_accounts() {
    for has_events in [true, false] {
        let settings = NamedTempFile::new().unwrap();
        let silent = Emulator::start(&[]).await;
        fs::write(
            &settings,
            fs::read_to_string(silent.file()).unwrap().replace("\"stripe\"", "\"old\""),
        )
        .unwrap();
        let cluster = Cluster::start(2, &[&table_from("payments", settings.path())]).await;
        let nodes = [format!("http://{}", cluster.http(1))];
        let emulator = Emulator::start(if has_events { &nodes } else { &[] }).await;
        cluster
            .reload_providers(&settings, &fs::read_to_string(emulator.file()).unwrap(), "stripe")
            .await;
        cluster.enable_card_payments().await;
        let paid = async |stem: &str, card: &str| {
            let driver = cluster.free_driver_at(1, stem, SQUARE).await;
            let rider = cluster.rider_at(2, stem).await;
            emulator.save_card(&cluster, &rider, card).await;
            cluster.book(&rider, SQUARE).await;
            let trip = cluster.accept(&driver).await;
            cluster.step(&driver, &trip, &["start", "end"]).await;
            cluster
                .wait_for_field(&format!("/v1/drivers/{driver}"), "can_accept_bookings", true)
                .await;
            cluster
                .post(&format!("/v1/drivers/{driver}/offline"), Caller::Nobody, &json!({}))
                .await
                .expect(200);
            let path = format!("/v1/payments/{}", trip.replace("trp_", "pay_"));
            let total =
                cluster.wait_for_field(&path, "status", "PAID").await["total_minor"].clone();
            (path, total)
        };
        let (refunded, _) = paid("ada", "pm_card_refundFail").await;
        let (disputed, total) = paid("bob", "pm_card_createDispute").await;
        let refund = cluster.post(&format!("{refunded}/refunds"), Caller::Nobody, &json!({})).await;
        assert_eq!(refund.expect(201).json["status"], "REFUNDED");
        if !has_events {
            let mut said = String::new();
            eventually("reconcile has reported both", async || {
                let (status, text) = reconcile(&cluster, &emulator).await;
                assert_eq!(status != 0, text.contains("it is corrected now"), "{status}: {text}");
                said += &text;
                (said.matches("it is corrected now").count() == 2).then_some(())
            })
            .await;
        }
        cluster.wait_for_field(&refunded, "refunded_minor", 0).await;
        cluster.wait_for_field(&disputed, "disputed_minor", total).await;
        let accounts = cluster.get(1, "/v1/books").await.expect(200).json;
        let sum = |name: &str| {
            let partitions = accounts["partitions"].as_array().unwrap().iter();
            let sums = partitions.flat_map(|partition| partition["sums"].as_array().unwrap());
            sums.filter(|sum| sum["account"] == name)
                .map(|sum| sum["sum_minor"].as_i64().unwrap())
                .sum::<i64>()
        };
        // Tax and commission fall with the disputed 6.42, and the firm loses the driver's part.
        assert_eq!(["corrections", "losses"].map(sum), [0, 480], "{accounts}");
        assert_eq!(reconcile(&cluster, &emulator).await.0, 0);
    }
}
