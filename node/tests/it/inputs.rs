//! Input as people, keyboards and phones produce it.

use crate::support::solo;
use serde_json::{Value, json};
use testkit::{Response, booking_body, text, until};

#[tokio::test]
async fn the_locale_of_a_phone_is_taken_and_finds_the_closest_texts() {
    let node = solo("").await;
    for (written, tag) in [
        ("pt_BR", "pt-BR"),
        ("zh_TW_#Hant", "zh-Hant-TW"),
        ("en_US@rg=dezzzz", "en-US"),
        ("en-US-u-ca-gregory-fw-mon-mu-celsius", "en-US"),
    ] {
        let ada = node
            .post("/v1/riders", &json!({ "name": "Ada", "locale": written }))
            .await
            .expect(201)
            .json;
        assert_eq!(ada["locale"], json!(tag), "{ada}");
    }
    for tag in ["zh", "zh-Hant", "he"] {
        node.set_document(&format!("texts.{tag}"), 0, &json!({ "hello": tag })).await.expect(200);
    }
    for (locale, tag) in
        [("zh-TW", "zh-Hant"), ("zh-HK", "zh-Hant"), ("zh-CN", "zh"), ("iw-IL", "he")]
    {
        let path = format!("/v1/texts/{locale}");
        let said = async || node.get(&path).await.json["texts"]["hello"] == tag;
        until(&format!("{locale} gets {tag}"), said).await;
    }
    node.stop().await;
}

#[tokio::test]
async fn names_are_found_without_their_accents_and_short_ones_too() {
    let node = solo("").await;
    for name in ["José Álvarez", "İpek Yılmaz", "Jo Mu\u{308}ller", "Ana"] {
        node.rider(name).await;
    }
    for (typed, name) in [
        ("Jose", "José Álvarez"),
        ("ipek", "İpek Yılmaz"),
        ("YILMAZ", "İpek Yılmaz"),
        ("Müller", "Jo Mu\u{308}ller"),
        ("Ana", "Ana"),
    ] {
        let found = node.complete("POST /v1/search", &json!({ "text": typed })).await;
        assert_eq!(found["results"][0]["label"], name, "{typed}: {found}");
    }
    node.stop().await;
}

#[tokio::test]
async fn a_refusal_names_the_value_that_is_wrong() {
    let node = solo("").await;
    let ada = node.rider("ada").await;
    let mut by_coins = booking_body((40.0, -73.0));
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
        let by = if path == "/v1/bookings" { node.as_rider(&ada) } else { node.clone() };
        let Response { status, json: problem, .. } =
            by.send(&format!("{method} {path}"), &body).await;
        let detail = text(&problem["detail"]);
        assert!((400..500).contains(&status) && detail.contains(says), "{path}: {problem}");
        assert!(!detail.contains("deserialize"), "{path}: {problem}");
    }
    node.stop().await;
}

#[tokio::test]
async fn overlapping_rings_are_served_and_a_closed_city_opens_for_the_same_key() {
    let node = solo("").await;
    let porto = json!({
        "name": "Porto", "currency": "EUR", "languages": ["pt"], "time_zone": "Europe/Lisbon",
        "rings": [
            [[41.10, -8.70], [41.10, -8.55], [41.19, -8.55], [41.19, -8.70]],
            [[41.17, -8.72], [41.17, -8.64], [41.27, -8.64], [41.27, -8.72]],
        ],
    });
    node.set_document("city.1", 0, &porto).await.expect(200);
    node.put("/v1/documents/off.bookings.1", &json!({ "body": true })).await.expect(200);
    let ada = node.rider("ada").await;
    let dee = node.free_driver("dee", (41.18, -8.67)).await;
    let mut ride = booking_body((41.18, -8.67));
    ride["pickup"]["address"] = "Rua Nova 5".into();
    let by = node.as_rider(&ada).with_key("one");
    let quote =
        async || node.as_rider(&ada).post("/v1/quotes", &booking_body((41.18, -8.67))).await;
    until("the city is closed", async || quote().await.json["code"] == "CITY_CLOSED").await;
    let book = async || by.post("/v1/bookings", &ride).await;
    assert_eq!(book().await.json["code"], "CITY_CLOSED");
    node.put("/v1/documents/off.bookings.1", &json!({ "body": false })).await.expect(200);
    until("the same request books", async || book().await.status == 201).await;

    // The driver gets what they decide by, and other systems get no address.
    let offer = node.wait_for_offer(&dee).await;
    assert_eq!(offer["pickup_address"], "Rua Nova 5");
    assert!(
        offer["estimated_driver_minor"].is_u64() && offer["ride_distance_m"].is_u64(),
        "{offer}"
    );
    let events = json!(node.events("").await).to_string();
    assert!(events.contains("booking.created") && !events.contains("Rua Nova"), "{events}");
    node.stop().await;
}

#[tokio::test]
async fn an_emergency_keeps_the_good_values_beside_odd_ones_and_a_stranger_sets_no_label() {
    let node = solo("").await;
    let contacts = json!([{ "phone": 12_025_550_100_u64 }, { "phone": "+12025550101" }]);
    let caller = json!({ "name": "Ada", "plate": "AB 123", "contacts": contacts });
    let entries = json!({ "entries": [
        { "n": 0, "at_ms": 1_798_250_459_780.25, "raised": { "lat": 41.1496, "lng": -8.611, "caller": caller } },
        { "n": 1, "at_ms": 1_798_250_519_802.906, "position": { "lat": 41.1696, "lng": -8.611 } },
    ] });
    node.post("/v1/sos/1", &entries).await.expect(201);
    let shown = node.get("/v1/sos/1").await.json;
    assert_eq!(
        (&shown["position"]["lat"], &shown["caller"]["plate"]),
        (&json!(41.1696), &json!("AB 123"))
    );
    assert_eq!(shown["caller"]["contacts"].as_array().unwrap().len(), 2, "{shown}");

    // A stranger makes up a release of an app.
    node.with_header("x-app-version", "fake/1").get("/healthz").await;
    let metrics = node.get("/metrics").await.text;
    assert!(!metrics.contains("fake/1"));
    node.stop().await;
}

#[tokio::test]
async fn a_phone_number_in_an_address_is_no_card_number_and_a_fixed_price_has_no_range() {
    let node = solo("").await;
    let ada = node.rider("ada").await;
    let by = node.as_rider(&ada);
    for (address, status) in
        [("4111.1111.1111.1111", 400), ("Musterstr. 5, Tel. +49 151 07500030", 201)]
    {
        let mut ride = booking_body((52.52, 13.4));
        ride["pickup"]["address"] = address.into();
        assert_eq!(by.post("/v1/bookings", &ride).await.status, status, "{address}");
    }
    let policy = node.get("/v1/policy").await.json;
    let mut tariff = policy["policy"]["tariff"].clone();
    for (field, minor) in
        [("base_minor", 2_500), ("per_distance_minor", 0), ("per_minute_minor", 0), ("tax_bp", 0)]
    {
        tariff[field] = minor.into();
    }
    let set = json!({ "version": 0, "set": { "tariff": tariff } });
    node.patch("/v1/policy", &set).await.expect(200);
    until("the quote has one price", async || {
        let quotes = by.post("/v1/quotes", &booking_body((52.52, 13.4))).await.json;
        ["low_minor", "expected_minor", "high_minor"]
            .iter()
            .all(|it| quotes["rides"][0][it] == 2_500)
    })
    .await;
    node.stop().await;
}
