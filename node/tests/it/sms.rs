//! Bookings by SMS, and what a forged sender gains.

use crate::firm::{Firm, PUBLIC_URL};
use crate::languages::name_firm;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use futures_util::future::join_all;
use ring::hmac;
use serde_json::{Value, json};
use testkit::{Response, booking_body, eventually, text};

const ADA: &str = "+12025550142";

async fn firm() -> Firm {
    let firm = Firm::open(r#"--set=policy.payment_methods=["CARD","CASH"]"#).await;
    let place = |name, lat| json!({ "name": name, "lat": lat, "lng": -73.98 });
    let places = [place("Station", 40.75), place("Station Hotel", 40.76), place("B&B Iris", 40.77)];
    firm.operator()
        .put("/v1/documents/places", &json!({ "version": 0, "body": { "places": places } }))
        .await
        .ok();
    firm
}

/// Sends a webhook that this token has signed, and again while it is unavailable, as Twilio can.
async fn signed(firm: &Firm, token: &str, (id, from, body): (&str, &str, &str)) -> Response {
    let pairs = [("Body", body), ("From", from), ("MessageSid", id)];
    let url = reqwest::Url::parse_with_params(PUBLIC_URL, pairs).unwrap();
    let covered = format!("{PUBLIC_URL}/v1/smsBody{body}From{from}MessageSid{id}");
    let key = hmac::Key::new(hmac::HMAC_SHA1_FOR_LEGACY_USE_ONLY, token.as_bytes());
    let tag = STANDARD.encode(hmac::sign(&key, covered.as_bytes()));
    let twilio = firm.node.with_header("x-twilio-signature", &tag);
    eventually("the webhook is served", async || {
        let request = twilio
            .request("POST /v1/sms")
            .header("content-type", "application/x-www-form-urlencoded");
        Some(request.body(url.query().unwrap()).send_once().await)
            .filter(|it| ![429, 503].contains(&it.status))
    })
    .await
}

async fn reply(firm: &Firm, id: &str, body: &str) -> String {
    signed(firm, "stub", (id, ADA, body)).await.expect(200).text
}

/// Returns the bookings of all riders with ada's number.
async fn bookings(firm: &Firm) -> Vec<Value> {
    let mut all = Vec::new();
    let found = firm.operator().complete("POST /v1/search", &json!({ "text": ADA })).await;
    for rider in found["results"].as_array().unwrap() {
        let what = format!("GET /v1/riders/{}/bookings", text(&rider["id"]));
        all.extend(
            firm.operator().send(&what, &Value::Null).await.ok()["bookings"]
                .as_array()
                .unwrap()
                .clone(),
        );
    }
    all
}

#[tokio::test]
async fn a_webhook_that_arrives_three_times_books_one_ride() {
    let firm = firm().await;
    assert!(reply(&firm, "SM1", "hello").await.contains("Station to Mill Road 4"));
    assert!(reply(&firm, "SM2", "stat to iris").await.contains("Station Hotel"));
    let elsewhere = reply(&firm, "SM7", "station to iris, norbury").await;
    assert!(elsewhere.contains("one of these: B&amp;B Iris"), "{elsewhere}");
    signed(&firm, "guess", ("SM3", ADA, "station to iris")).await.expect(401);
    assert_eq!(bookings(&firm).await, [] as [Value; 0]);

    for reply in join_all([(); 3].map(|()| reply(&firm, "SM4", "Station to iris"))).await {
        assert!(reply.contains("from Station to B&amp;B Iris, about "), "{reply}");
    }
    assert!(reply(&firm, "SM5", "CANCEL").await.contains("is cancelled"));
    reply(&firm, "SM4", "Station to iris").await;
    let booked = bookings(&firm).await;
    assert_eq!(booked.len(), 1, "{booked:?}");
    assert_eq!([&booked[0]["payment_method"], &booked[0]["status"]], ["CASH", "CANCELLED"]);

    // A late repeat of the cancellation leaves the next ride alone.
    reply(&firm, "SM6", "iris to station").await;
    reply(&firm, "SM5", "CANCEL").await;
    assert_ne!(bookings(&firm).await[0]["status"], "CANCELLED");
    firm.node.stop().await;
}

#[tokio::test]
async fn a_thumbs_up_during_a_ride_gets_its_state() {
    let firm = firm().await;
    let office = firm.operator();
    let booked = reply(&firm, "SM1", "Station to iris").await;
    assert!(reply(&firm, "SM2", "👍").await.contains("We are looking for your driver"));
    let driver = office.free_driver("dee", (40.75, -73.98)).await;
    office.patch(&format!("/v1/drivers/{driver}"), &json!({ "name": "Dee O’Hara" })).await.ok();
    let dee = firm.user("driver", &driver);
    let trip = dee.accept(&driver).await;
    firm.sms(ADA, "Dee O'Hara is coming").await;
    dee.step(&driver, &trip, &["arrive"]).await;
    let liked = format!(
        "Liked “{}”",
        booked.trim_start_matches("<Response><Message>").split(", about").next().unwrap()
    );
    let state = reply(&firm, "SM3", &liked).await;
    assert!(state.contains("Dee O'Hara waits at the pickup"), "{state}");
    firm.node.stop().await;
}

#[tokio::test]
async fn a_caller_books_and_cancels_in_portuguese() {
    let firm = firm().await;
    name_firm(&firm).await;
    let booked = reply(&firm, "SM1", "De station para iris").await;
    assert!(booked.contains(">Amieiro: Procuramos o seu carro de Station para"), "{booked}");
    assert!(reply(&firm, "SM2", "Cancelar viagem").await.contains("foi cancelada"));
    firm.node.stop().await;
}

#[tokio::test]
async fn a_forged_sender_reaches_no_app_user_and_cancels_no_call() {
    let firm = firm().await;
    let (user, caller) = (firm.customer("ada", ADA).await, firm.rider("Ada", ADA).await);
    let mut by_phone = booking_body((40.75, -73.98));
    (by_phone["by_staff"], by_phone["payment_method"]) = (true.into(), "CASH".into());
    // The desk copies the reference when it rebooks a ride.
    by_phone["reference"] = "SMS".into();
    let booking = firm.user("dispatcher", "pat").book_with(&caller, &by_phone).await;
    assert!(reply(&firm, "SM1", "cancel ride").await.contains("Please call us"));
    assert!(reply(&firm, "SM2", "station to iris").await.contains("Please call us"));
    let cancel = format!("POST /v1/bookings/{booking}/cancel");
    firm.operator().send(&cancel, &json!({})).await.ok();
    assert!(reply(&firm, "SM3", "station to iris").await.contains("in cash"));
    let riders: Vec<_> = bookings(&firm).await.iter().map(|it| text(&it["rider_id"])).collect();
    assert_eq!(riders, [&*caller; 2], "{user} has none");

    // A dispatcher adds a second car. An SMS cancels only its own, and books none beside the other.
    let second = firm.user("dispatcher", "pat").book_with(&caller, &by_phone).await;
    assert!(reply(&firm, "SM4", "cancel ride").await.contains("is cancelled"));
    assert!(reply(&firm, "SM5", "station to iris").await.contains("Please call us"));
    assert_eq!(firm.operator().read(&format!("/v1/bookings/{second}")).await["status"], "PENDING");

    // Replies use up the budget of the number.
    for n in 0..12 {
        reply(&firm, &format!("SM1{n}"), "hello").await;
    }
    assert_eq!(reply(&firm, "SM20", "hello").await, "<Response/>");
    firm.node.stop().await;
}

#[tokio::test]
async fn a_forged_sender_books_nothing_for_a_rider_with_a_login() {
    let firm = firm().await;
    let ada = firm.rider("Ada", ADA).await;
    let phone = firm.sign_in(&ada, 1).await;
    let ban = format!("/v1/riders/{ada}/ban");
    firm.operator().put(&ban, &json!({ "for_s": 3_600 })).await.ok();
    assert!(reply(&firm, "SM1", "station to iris").await.contains("Please call us"));
    firm.operator().delete(&ban).await.ok();

    // The ride, and so any debt, belongs to a second record.
    assert!(reply(&firm, "SM2", "station to iris").await.contains("in cash"));
    assert_eq!(bookings(&firm).await.len(), 1);
    assert_eq!(phone.read(&format!("/v1/riders/{ada}/bookings")).await["bookings"], json!([]));
    assert!(reply(&firm, "SM3", "cancel ride").await.contains("is cancelled"));
    firm.node.stop().await;
}
