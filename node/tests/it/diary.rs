//! The diary of the desk: rides that staff book for later, series of them, and edits.

use crate::firm::Firm;
use jiff::Timestamp;
use serde_json::{Value, json};
use testkit::{Client, Response, booking_body, column, eventually, merged, text};

const ADA: &str = "+12025550142";
const HERE: (f64, f64) = (40.75, -73.98);
const DAY_MS: u64 = 86_400_000;

/// Returns a firm, its dispatcher and a caller.
async fn open() -> (Firm, Client, String) {
    let firm = Firm::open(r#"--set=policy.payment_methods=["CASH","CARD"]"#).await;
    let (desk, ada) = (firm.user("dispatcher", "pat"), firm.rider("Ada", ADA).await);
    (firm, desk, ada)
}

fn timestamp(ms: u64) -> String {
    Timestamp::from_millisecond(ms.try_into().unwrap()).unwrap().to_string()
}

/// Returns the dates of 60 days, from the day after tomorrow.
fn dates(firm: &Firm) -> Vec<String> {
    let now_ms = firm.now_ms();
    (2..62).map(|days| timestamp(now_ms + days * DAY_MS)[..10].to_owned()).collect()
}

fn ride(date: &str, time: &str, fields: Value) -> Value {
    let later = json!({ "by_staff": true, "pickup_at": format!("{date}T{time}") });
    merged(merged(booking_body(HERE), later), fields)
}

async fn replace(by: &Client, booking: &str, body: &Value) -> Response {
    by.post(&format!("/v1/bookings/{booking}/replace"), body).await
}

async fn diary(desk: &Client) -> Vec<Value> {
    let page = desk.complete("GET /v1/bookings?state=SCHEDULED&limit=200", &Value::Null).await;
    page["bookings"].as_array().unwrap().clone()
}

async fn daybook_kinds(firm: &Firm) -> Value {
    let (yesterday, today) = (timestamp(firm.now_ms() - DAY_MS), timestamp(firm.now_ms()));
    let path = format!("/v1/daybook?from={}&to={}", &yesterday[..10], &today[..10]);
    eventually("the daybook has a row", async || {
        Some(column(&firm.operator().read(&path).await["rows"], "outcome"))
            .filter(|it| *it != json!([]))
    })
    .await
}

#[tokio::test]
async fn a_series_a_move_and_the_end_of_the_series_send_one_sms_each() {
    let (firm, desk, ada) = open().await;
    let days = dates(&firm);
    let mut booked = Vec::new();
    for (n, day) in days[..20].iter().enumerate() {
        let body = ride(day, "07:30", json!({ "confirm_rides": if n == 19 { 20 } else { 0 } }));
        booked.push(desk.with_key(day).book_with(&ada, &body).await);
        assert_eq!(desk.with_key(day).book_with(&ada, &body).await, booked[n]);
    }
    let all = format!("20 rides are booked, {} to {}, each at 07:30", days[0], days[19]);
    firm.sms(ADA, &all).await;

    let later = ride(&days[1], "08:15", json!({}));
    let moved = replace(&desk.with_key("move"), &booked[1], &later).await.expect(201).json;
    assert_eq!(replace(&desk.with_key("move"), &booked[1], &later).await.json, moved);
    assert_eq!(moved["replaces"], booked[1]);
    firm.sms(ADA, &format!("It is on {} at 08:15, from the square.", days[1])).await;
    assert_eq!(daybook_kinds(&firm).await, json!(["REPLACED"]));
    let listed = diary(&desk).await;
    assert_eq!((listed.len(), &listed[0]["job"]["phone"]), (20, &json!(ADA)));

    for (n, reason) in [(19, "REST_OF_SERIES"), (18, "SERIES_ENDED"), (0, "ill")] {
        let path = format!("/v1/bookings/{}/cancel", booked[n]);
        desk.post(&path, &json!({ "reason": reason })).await.ok();
    }
    firm.sms(ADA, &format!("at 07:30 are cancelled from {} on", days[18])).await;
    firm.sms(ADA, &format!("on {} at 07:30 was cancelled", days[0])).await;
    assert_eq!(firm.sent.lock().len(), 4);
    firm.node.stop().await;
}

#[tokio::test]
async fn the_rides_for_later_of_a_caller_are_only_their_own_and_no_stranger_reads_them() {
    let (firm, desk, ada) = open().await;
    let (bo, days) = (firm.rider("Bo", "+12025550143").await, dates(&firm));
    let path = format!("/v1/riders/{ada}/bookings?scheduled=true");
    firm.user("rider", &bo).get(&path).await.expect(403);
    let later = desk.book_with(&ada, &ride(&days[0], "07:30", json!({}))).await;
    desk.book_with(&bo, &ride(&days[0], "07:30", json!({}))).await;
    firm.operator().book(&ada, HERE).await;
    assert_eq!(column(&desk.read(&path).await["bookings"], "booking_id"), json!([later]));
    firm.node.stop().await;
}

#[tokio::test]
async fn a_refused_replacement_changes_nothing_and_of_two_at_once_one_wins() {
    let (firm, desk, ada) = open().await;
    let day = &dates(&firm)[0];
    let booking = desk.book_with(&ada, &ride(day, "18:00", json!({}))).await;
    firm.sms(ADA, &format!("booked for {day} at 18:00, from the square")).await;
    let path = format!("/v1/bookings/{booking}");
    let before = desk.read(&path).await;
    for (fields, code) in [
        (json!({ "pickup_at": "2020-01-01T18:00" }), "BAD_REQUEST"),
        (json!({ "confirm_rides": 51 }), "BAD_REQUEST"),
        (json!({ "pickup": { "lat": 91, "lng": 0 } }), "BAD_COORDINATE"),
        (json!({ "payment_method": "CARD" }), "CARD_MISSING"),
        (json!({ "payment_method": "ACCOUNT" }), "FORBIDDEN"),
        (json!({ "tip_minor": 100 }), "FORBIDDEN"),
    ] {
        assert_eq!(replace(&desk, &booking, &ride(day, "18:15", fields)).await.json["code"], code);
    }
    replace(&firm.user("rider", &ada), &booking, &booking_body(HERE)).await.expect(403);
    assert_eq!(desk.read(&path).await, before);

    let [one, other] = ["18:15", "18:30"].map(|time| ride(day, time, json!({})));
    let (one, other) =
        tokio::join!(replace(&desk, &booking, &one), replace(&desk, &booking, &other));
    let (won, lost) = if one.status == 201 { (one, other) } else { (other, one) };
    lost.problem(409, "BOOKING_ENDED");
    assert_eq!(column(&diary(&desk).await.into(), "booking_id"), json!([won.text("booking_id")]));
    firm.node.stop().await;
}

#[tokio::test]
async fn links_and_the_tip_carry_over_but_another_passenger_ends_the_links() {
    let (firm, desk, ada) = open().await;
    let day = &dates(&firm)[0];
    let guest =
        |phone| ride(day, "18:00", json!({ "passenger": { "name": "Bo", "phone": phone } }));
    let mut booking = desk.book_with(&ada, &guest("+12025550143")).await;
    let path = format!("/v1/bookings/{booking}");
    firm.user("rider", &ada).patch(&path, &json!({ "tip_minor": 100 })).await.ok();
    let mut links = Vec::new();
    for method in ["POST", "DELETE", "POST"] {
        let response = desk.send(&format!("{method} {path}/link"), &Value::Null).await;
        let token = response.json["url"].as_str().and_then(|url| url.split('#').nth(1));
        links.extend(token.map(|token| firm.node.with_token(token)));
    }
    for (phone, status) in [("+12025550143", 200), ("+12025550144", 404)] {
        let next = replace(&desk, &booking, &guest(phone)).await.expect(201).json;
        assert_eq!(next["tip_minor"], 100);
        booking = text(&next["booking_id"]);
        firm.sms(phone, "was changed").await;
        links[0].get("/v1/track").await.expect(404);
        links[1].get("/v1/track").await.expect(status);
    }
    firm.node.stop().await;
}

#[tokio::test]
async fn an_edit_frees_a_car_that_is_coming_but_not_one_with_the_passenger() {
    let (firm, desk, ada) = open().await;
    let office = firm.operator();
    let dee = office.free_driver("dee", HERE).await;
    let booking = office.book(&ada, HERE).await;
    office.accept(&dee).await;
    let later = ride(&dates(&firm)[0], "18:00", json!({}));
    let booking = replace(&desk, &booking, &later).await.expect(201).text("booking_id");
    office.wait_until_free(&dee).await;
    assert_eq!(daybook_kinds(&firm).await, json!(["REPLACED"]));

    office.ping(&dee, HERE).await;
    let booking = replace(&desk, &booking, &booking_body(HERE)).await.text("booking_id");
    firm.sms(ADA, "now looking for a car").await;
    let trip = office.accept(&dee).await;
    office.step(&dee, &trip, &["start"]).await;
    assert_eq!(replace(&desk, &booking, &later).await.json["code"], "CANNOT_CANCEL_IN_PROGRESS");
    assert!(!firm.sent.lock().iter().any(|(_, text)| text.contains("cancelled")));
    firm.node.stop().await;
}

#[tokio::test]
async fn only_staff_book_from_a_minute_to_a_year_ahead_and_fifty_rides() {
    let (firm, desk, ada) = open().await;
    let (app, bo) = (firm.user("rider", &ada), firm.rider("Bo", "+12025550143").await);
    for (ahead_ms, status) in [(60_000, 201), (365 * DAY_MS, 201), (367 * DAY_MS, 400)] {
        let at = json!({ "pickup_at": timestamp(firm.now_ms() + ahead_ms) });
        let body = merged(booking_body(HERE), at);
        app.post("/v1/bookings", &body).await.refused(400, "pickup_at");
        desk.try_book(&bo, &merged(body, json!({ "by_staff": true }))).await.expect(status);
    }
    let quiet = || json!({ "confirm_rides": 0 });
    app.post("/v1/bookings", &merged(booking_body(HERE), quiet())).await.expect(403);

    let (days, mut last) = (dates(&firm), String::new());
    for day in &days[..50] {
        last = desk.book_with(&ada, &ride(day, "07:30", quiet())).await;
    }
    let another = ride(&days[50], "07:30", quiet());
    desk.try_book(&ada, &another).await.problem(409, "TOO_MANY_BOOKINGS");
    replace(&desk, &last, &another).await.expect(201);
    firm.node.stop().await;
}
