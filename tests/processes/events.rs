//! `GET /v1/events`: a consumer that is written against `docs/guides/operators/events.md` has each
//! step of each ride once and in order, although a leader dies. Each message has the schema of its
//! topic.

use crate::support::emulator::Emulator;
use crate::support::events::{PARTITIONS, Reader};
use crate::support::nodes::{Cluster, table_from};
use jsonschema::Validator;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use testkit::{SQUARE, eventually};

/// Returns the schema of a topic. It refuses fields that it does not name.
async fn schema(cluster: &Cluster, topic: &str) -> Validator {
    let path = format!("/v1/events/schemas/{topic}");
    let mut schema = cluster.get(cluster.any(), &path).await.expect(200).json;
    schema["additionalProperties"] = json!(false);
    jsonschema::options().build(&schema).unwrap()
}

#[tokio::test]
async fn a_consumer_has_each_step_of_each_ride_once_and_in_order() {
    let emulator = Emulator::start(&[]).await;
    let partitions = format!("--partitions={PARTITIONS}");
    let mut cluster =
        Cluster::start(3, &[&table_from("payments", emulator.file()), &partitions]).await;
    cluster.enable_card_payments().await;
    let mut reader = Reader::new();
    reader.read(&cluster).await;
    assert_eq!(reader.events, Vec::<Value>::new(), "no ride, no message");

    let driver = cluster.free_driver_at(1, "dee", SQUARE).await;
    let mut bookings = Vec::new();
    for name in ["ada", "bob", "eve"] {
        cluster.ping(&driver, SQUARE).await;
        let rider = cluster.rider_at(2, name).await;
        emulator.save_card(&cluster, &rider, "pm_card_visa").await;
        let booking = cluster.book(&rider, SQUARE).await;
        let trip = cluster.accept(&driver).await;
        cluster.step(&driver, &trip, &["arrive", "start"]).await;
        reader.read(&cluster).await;
        if name == "bob" {
            let leader = cluster.owner(&booking).await;
            cluster.kill(leader);
            cluster.restart(leader).await;
        }
        cluster.step(&driver, &trip, &["pause", "resume", "end"]).await;
        let payment = trip.replace("trp_", "pay_");
        cluster.wait_for_field(&format!("/v1/payments/{payment}"), "status", "PAID").await;
        cluster.wait_for_field(&format!("/v1/drivers/{driver}"), "can_accept_bookings", true).await;
        bookings.push(booking);
    }
    reader.read(&cluster).await;
    let ride = [
        "booking.created",
        "offers.created",
        "trip.created",
        "trip.arrived",
        "trip.started",
        "trip.paused",
        "trip.resumed",
        "trip.completed",
        "payment.processing",
        "payment.paid",
    ];
    for booking in &bookings {
        assert_eq!(reader.topics(booking), ride, "{booking}");
    }

    let mut schemas: BTreeMap<String, Validator> = BTreeMap::new();
    for event in &reader.events {
        let topic = event["event_type"].as_str().unwrap().to_owned();
        if !schemas.contains_key(&topic) {
            schemas.insert(topic.clone(), schema(&cluster, &topic).await);
        }
        let wrong = schemas[&topic].iter_errors(event).next().map(|error| error.to_string());
        assert_eq!(wrong, None, "{event:#}");
    }
    let fares = |topic: &str, amount: &str| -> Vec<u64> {
        let of_topic = reader.events.iter().filter(|event| event["event_type"] == topic);
        of_topic.map(|event| event.pointer(amount).unwrap().as_u64().unwrap()).collect()
    };
    assert_eq!(
        fares("trip.completed", "/fare/total_minor"),
        fares("payment.paid", "/amount_minor")
    );
}

#[tokio::test]
async fn a_request_without_news_waits_for_them_and_wrong_ones_are_named() {
    let cluster = Cluster::start(3, &["--partitions=1"]).await;
    let rider = cluster.rider_at(1, "ada").await;
    let waits = cluster.get(2, "/v1/events?topic=booking.created");
    let (page, booking) = tokio::join!(waits, cluster.book(&rider, SQUARE));
    let page = page.expect(200).json;
    assert_eq!(page["events"][0]["booking_id"], booking, "{page}");
    let cancel = format!("POST /v1/bookings/{booking}/cancel");
    cluster.request(1, &cancel).rider(&rider).send().await.expect(200);
    eventually("the next message of the topic", async || {
        let path = "/v1/events?topic=booking.cancelled&wait_s=0";
        let page = cluster.get(3, path).await.expect(200).json;
        let event = page["events"].get(0)?;
        assert_eq!(event["cancelled_by"], "RIDER");
        Some(())
    })
    .await;
    for wrong in ["after=17", "after=evt_2_0_0", "topic=trip.flown", "max=0", "wait_s=9"] {
        let path = format!("/v1/events?{wrong}");
        cluster.get(1, &path).await.problem(400, "BAD_REQUEST");
    }
}
