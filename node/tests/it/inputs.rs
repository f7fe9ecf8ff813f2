//! Input as people, keyboards and phones produce it.

use crate::support::{complete, driver, insist, new_booking, request, rider, solo, text, until};
use serde_json::{Value, json};
use std::net::SocketAddr;

async fn set(at: SocketAddr, name: &str, body: Value) -> (u16, Value) {
    let version = (!name.starts_with("off.")).then_some(0);
    insist(
        at,
        "PUT",
        &format!("/v1/documents/{name}"),
        &[],
        json!({ "version": version, "body": body }),
    )
    .await
}

#[tokio::test]
async fn the_locale_of_a_phone_is_taken_and_finds_the_closest_texts() {
    let node = solo().await;
    let at = node.http();
    for (written, tag) in [
        ("pt_BR", "pt-BR"),
        ("zh_TW_#Hant", "zh-Hant-TW"),
        ("en_US@rg=dezzzz", "en-US"),
        ("en-US-u-ca-gregory-fw-mon-mu-celsius", "en-US"),
    ] {
        let (status, ada) =
            insist(at, "POST", "/v1/riders", &[], json!({ "name": "Ada", "locale": written }))
                .await;
        assert_eq!((status, &ada["locale"]), (201, &json!(tag)), "{ada}");
    }
    for tag in ["zh", "zh-Hant", "he"] {
        assert_eq!(set(at, &format!("texts.{tag}"), json!({ "hello": tag })).await.0, 200);
    }
    for (locale, tag) in
        [("zh-TW", "zh-Hant"), ("zh-HK", "zh-Hant"), ("zh-CN", "zh"), ("iw-IL", "he")]
    {
        let path = format!("/v1/texts/{locale}");
        let said = || async {
            insist(at, "GET", &path, &[], Value::Null).await.1["texts"]["hello"] == tag
        };
        until(&format!("{locale} gets {tag}"), said).await;
    }
    node.stop().await;
}

#[tokio::test]
async fn names_are_found_without_their_accents_and_short_ones_too() {
    let node = solo().await;
    let at = node.http();
    for name in ["José Álvarez", "İpek Yılmaz", "Jo Mu\u{308}ller", "Ana"] {
        rider(at, name).await;
    }
    for (typed, name) in [
        ("Jose", "José Álvarez"),
        ("ipek", "İpek Yılmaz"),
        ("YILMAZ", "İpek Yılmaz"),
        ("Müller", "Jo Mu\u{308}ller"),
        ("Ana", "Ana"),
    ] {
        let found = complete(at, "POST", "/v1/search", json!({ "text": typed })).await;
        assert_eq!(found["results"][0]["label"], name, "{typed}: {found}");
    }
    node.stop().await;
}

#[tokio::test]
async fn a_refusal_names_the_value_that_is_wrong() {
    let node = solo().await;
    let at = node.http();
    let ada = rider(at, "ada").await;
    let mut by_coins = new_booking(40.0, -73.0);
    by_coins["payment_method"] = "COINS".into();
    let rule = json!({ "rules": [{ "where": { "hours": ["22:00-06:00"] }, "set": {} }] });
    let city = json!({
        "name": "Beijing", "currency": "RMB", "languages": ["zh"], "time_zone": "Asia/Shanghai",
        "rings": [[[39, 116], [39, 117], [40, 117]]],
    });
    for (method, path, body, says) in [
        ("GET", "/v1/bookings?from=2026-12-25", Value::Null, "from"),
        ("POST", "/v1/riders", json!({ "name": "Ada", "nick": "A" }), "nick"),
        ("POST", "/v1/riders", json!({ "name": "Win at https://example.com/prize" }), "link"),
        ("POST", "/v1/bookings", by_coins, "payment_method"),
        (
            "PUT",
            "/v1/documents/policy",
            json!({ "version": 0, "body": rule }),
            "rule 1, where.hours",
        ),
        ("PUT", "/v1/documents/city.1", json!({ "version": 0, "body": city }), "currency"),
    ] {
        let by = [("x-user-id", ada.as_str())];
        let by = if path == "/v1/bookings" { &by[..] } else { &[] };
        let (status, problem) = insist(at, method, path, by, body).await;
        let detail = text(&problem["detail"]);
        assert!((400..500).contains(&status) && detail.contains(says), "{path}: {problem}");
        assert!(!detail.contains("deserialize"), "{path}: {problem}");
    }
    node.stop().await;
}

#[tokio::test]
async fn overlapping_rings_are_served_and_a_closed_city_opens_for_the_same_key() {
    let node = solo().await;
    let at = node.http();
    let porto = json!({
        "name": "Porto", "currency": "EUR", "languages": ["pt"], "time_zone": "Europe/Lisbon",
        "rings": [
            [[41.10, -8.70], [41.10, -8.55], [41.19, -8.55], [41.19, -8.70]],
            [[41.17, -8.72], [41.17, -8.64], [41.27, -8.64], [41.27, -8.72]],
        ],
    });
    assert_eq!(set(at, "city.1", porto).await.0, 200);
    assert_eq!(set(at, "off.bookings.1", json!(true)).await.0, 200);
    let ada = rider(at, "ada").await;
    let dee = driver(at, "dee", 41.18, -8.67).await;
    let mut ride = new_booking(41.18, -8.67);
    ride["pickup"]["address"] = "Rua Nova 5".into();
    let by = [("x-user-id", ada.as_str()), ("idempotency-key", "one")];
    let quote = || insist(at, "POST", "/v1/quotes", &by[..1], new_booking(41.18, -8.67));
    until("the city is closed", || async { quote().await.1["code"] == "CITY_CLOSED" }).await;
    let book = || insist(at, "POST", "/v1/bookings", &by, ride.clone());
    assert_eq!(book().await.1["code"], "CITY_CLOSED");
    assert_eq!(set(at, "off.bookings.1", json!(false)).await.0, 200);
    until("the same request books", || async { book().await.0 == 201 }).await;

    // The driver gets what they decide by, and other systems get no address.
    let offers = format!("/v1/drivers/{dee}/offers");
    let offer =
        || async { insist(at, "GET", &offers, &[], Value::Null).await.1["offers"][0].clone() };
    until("an offer", || async { offer().await["pickup_address"] == "Rua Nova 5" }).await;
    let offer = offer().await;
    assert!(
        offer["estimated_driver_minor"].is_u64() && offer["ride_distance_m"].is_u64(),
        "{offer}"
    );
    let mut events = String::new();
    for partition in 1..=12 {
        let path = format!("/v1/events?after=evt_{partition}_0_0&wait_s=0");
        events += &insist(at, "GET", &path, &[], Value::Null).await.1.to_string();
    }
    assert!(events.contains("booking.created") && !events.contains("Rua Nova"), "{events}");
    node.stop().await;
}

#[tokio::test]
async fn an_emergency_keeps_the_good_values_beside_odd_ones_and_a_stranger_sets_no_label() {
    let node = solo().await;
    let at = node.http();
    let contacts = json!([{ "phone": 12_025_550_100_u64 }, { "phone": "+12025550101" }]);
    let caller = json!({ "name": "Ada", "plate": "AB 123", "contacts": contacts });
    let entries = json!({ "entries": [
        { "n": 0, "at_ms": 1_798_250_459_780.25, "raised": { "lat": 41.1496, "lng": -8.611, "caller": caller } },
        { "n": 1, "at_ms": 1_798_250_519_802.906, "position": { "lat": 41.1696, "lng": -8.611 } },
    ] });
    assert_eq!(insist(at, "POST", "/v1/sos/1", &[], entries).await.0, 201);
    let (_, shown) = insist(at, "GET", "/v1/sos/1", &[], Value::Null).await;
    assert_eq!(
        (&shown["position"]["lat"], &shown["caller"]["plate"]),
        (&json!(41.1696), &json!("AB 123"))
    );
    assert_eq!(shown["caller"]["contacts"].as_array().unwrap().len(), 2, "{shown}");

    // A stranger makes up a release of an app.
    request(at, "GET", "/healthz", &[("x-app-version", "fake/1")], "").await;
    let metrics = request(at, "GET", "/metrics", &[], "").await.text().await.unwrap();
    assert!(!metrics.contains("fake/1"));
    node.stop().await;
}

#[tokio::test]
async fn a_phone_number_in_an_address_is_no_card_number_and_a_fixed_price_has_no_range() {
    let node = solo().await;
    let at = node.http();
    let ada = rider(at, "ada").await;
    let by = [("x-user-id", ada.as_str())];
    for (address, status) in
        [("4111.1111.1111.1111", 400), ("Musterstr. 5, Tel. +49 151 07500030", 201)]
    {
        let mut ride = new_booking(52.52, 13.4);
        ride["pickup"]["address"] = address.into();
        assert_eq!(insist(at, "POST", "/v1/bookings", &by, ride).await.0, status, "{address}");
    }
    let (_, policy) = insist(at, "GET", "/v1/policy", &[], Value::Null).await;
    let mut tariff = policy["policy"]["tariff"].clone();
    for (field, minor) in
        [("base_minor", 2_500), ("per_km_minor", 0), ("per_minute_minor", 0), ("tax_bp", 0)]
    {
        tariff[field] = minor.into();
    }
    let set = json!({ "version": 0, "set": { "tariff": tariff } });
    assert_eq!(insist(at, "PATCH", "/v1/policy", &[], set).await.0, 200);
    until("the quote has one price", || async {
        let (_, quotes) = insist(at, "POST", "/v1/quotes", &by, new_booking(52.52, 13.4)).await;
        ["low_minor", "expected_minor", "high_minor"]
            .iter()
            .all(|it| quotes["rides"][0][it] == 2_500)
    })
    .await;
    node.stop().await;
}
