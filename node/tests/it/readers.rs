//! What a reader sees does not depend on the endpoint.

use crate::firm::Firm;
use crate::tracking::{north, ride};
use serde_json::{Value, json};
use testkit::{Client, read_stream_until, until};

const PHONE: &str = "+358401230001";

#[tokio::test]
async fn a_waiting_rider_never_sees_the_car_at_the_door_of_another() {
    const DOOR: &str = "40.7511";
    let firm = Firm::open("").await;
    let dee = firm.driver("Dee", 110).await;
    let driver = firm.user("driver", &dee);
    let book = async |name, phone, from_m, to_m| {
        let id = firm.rider(name, phone).await;
        let rider = firm.user("rider", &id);
        let booking = rider.book_with(&id, &ride(from_m, to_m, json!({ "share": true }))).await;
        (rider, format!("/v1/bookings/{booking}"), driver.accept(&dee).await)
    };
    let (ann, anns_booking, anns_trip) = book("ann", PHONE, 110, 6_000).await;
    let (bob, booking, trip) = book("bob", "+358401230002", 520, 4_000).await;
    let trip = format!("/v1/trips/{trip}");
    // One loop sends positions to all streams, so Bob's has had its turn when Ann's has a position.
    let mut stream = bob.request(&format!("GET {booking}/stream")).stream().await;
    let mut streamed = read_stream_until(&mut stream, "SNAPSHOT").await;
    let mut anns_stream = ann.request(&format!("GET {anns_booking}/stream")).stream().await;
    read_stream_until(&mut anns_stream, "event: position").await;

    let is_hidden = async |stops_before: u8| {
        let seen = bob.wait_for_field(&trip, "stops_before", stops_before).await;
        assert!(seen["eta_sec"].is_u64(), "{seen}");
        for path in [trip.clone(), "/v1/trips/active".to_owned(), format!("{booking}/route")] {
            let seen = bob.read(&path).await.to_string();
            assert!(!seen.contains(DOOR), "{path}: {seen}");
        }
        assert!(firm.operator().read(&trip).await.to_string().contains(DOOR));
    };
    is_hidden(1).await;
    driver.step(&dee, &anns_trip, &["start"]).await;
    is_hidden(0).await;
    let distance =
        async |user: &Client| user.read(&booking).await["offers"][0]["distance_m"].take();
    assert_eq!(distance(&bob).await, Value::Null);
    assert!(distance(&firm.operator()).await.is_u64());

    driver.ping(&dee, north(470)).await;
    until("Bob sees the car", async || bob.read(&trip).await["current_location"].is_object()).await;
    streamed += &read_stream_until(&mut stream, "40.7547").await;
    assert!(!streamed.contains(DOOR), "{streamed}");
    let cursor = streamed.lines().filter_map(|line| line.strip_prefix("id: ")).next_back().unwrap();
    for (query, expected) in [("", "40.7547"), ("&state=true", r#""hidden":false"#)] {
        let resumed = bob.request(&format!("GET {booking}/stream?cursor={cursor}{query}"));
        read_stream_until(&mut resumed.stream().await, expected).await;
    }
    drop((stream, anns_stream));
    firm.node.stop().await;
}

#[tokio::test]
async fn an_accountant_who_changes_a_wallet_gets_only_its_balances() {
    let firm = Firm::open("").await;
    let ada = firm.customer("ada", PHONE).await;
    let accountant = firm.user("accountant", "al").with_key("one");
    let write_off = json!({ "kind": "WRITE_OFF", "currency": "EUR" });
    let seen = accountant.post(&format!("/v1/riders/{ada}/wallet"), &write_off).await.ok();
    assert_eq!(seen, json!({ "rider_id": ada, "balances": [] }));
    firm.node.stop().await;
}

#[tokio::test]
async fn no_late_step_replay_or_export_has_the_phone_number_of_the_other_party() {
    let firm = Firm::open(r#"--set=policy.payment_methods=["CASH"]"#).await;
    let (ada, dee) = (firm.rider("ada", PHONE).await, firm.driver("Dee", 0).await);
    firm.user("rider", &ada).book_with(&ada, &ride(0, 900, json!({}))).await;
    let driver = firm.user("driver", &dee);
    let trip = driver.accept(&dee).await;
    driver.step(&dee, &trip, &["start"]).await;
    let trip = format!("/v1/trips/{trip}");
    let end = async || driver.with_key("end").post(&format!("{trip}/end"), &json!({})).await.ok();
    assert_eq!(end().await["rider"]["phone"], PHONE);

    firm.clock.pass(31 * 60);
    assert_eq!(end().await["rider"]["phone"], Value::Null);
    let paid = driver.post(&format!("{trip}/cash"), &json!({ "paid": true })).await.ok();
    assert_eq!(paid["rider"]["phone"], Value::Null);
    assert!(firm.operator().read(&trip).await["driver"]["phone"].is_string());
    let exported = firm.operator().with_header("x-view-as", &ada).read(&trip).await;
    assert_eq!(exported["driver"]["phone"], Value::Null);
    for user in [driver, firm.user("support", "sam"), firm.operator().as_driver(&dee)] {
        user.with_header("x-view-as", &ada).get(&trip).await.expect(403);
    }
    firm.node.stop().await;
}
