//! Requests with invalid JSON, field by field. Every response is a typed 400, and afterwards every
//! node still serves and forwards.

use crate::support::nodes::Cluster;
use serde_json::{Value, json};
use testkit::{SQUARE, booking_body, now_ms, unknown};

/// Sends each body and expects its error code.
async fn assert_bodies_refused(
    cluster: &Cluster,
    what: &str,
    who: (&str, &str),
    table: &[(&str, &str)],
) {
    for (body, code) in table {
        let request = cluster.request(cluster.any(), what).header(who.0, who.1).body(*body);
        let mut response = request.send().await;
        response.what = format!("{what} {}", &body[..body.len().min(100)]);
        response.problem(400, code);
    }
}

#[tokio::test]
#[expect(clippy::too_many_lines, reason = "a table of requests")]
async fn bodies_that_make_no_sense_are_refused_by_name() {
    let (cluster, riders) = Cluster::with_riders().await;
    let nobody = ("x-nobody", "1");
    let rider = ("x-user-id", riders[0].as_str());
    let bad = "BAD_REQUEST";
    let off = "BAD_COORDINATE";

    let deep = format!("{}1{}", "[".repeat(10_000), "]".repeat(10_000));
    let deep_field = format!("{{\"name\":{deep}}}");
    let long = json!({ "name": "n".repeat(129) }).to_string();
    let names = [
        "",
        "{",
        "}",
        "null",
        "[]",
        "\"x\"",
        "7",
        "{\"name\":1}",
        "{\"name\":null}",
        "{\"name\":\"\"}",
        "{\"name\":\"a\\u0000b\"}",
        "{\"name\":\"a\\nb\"}",
        "{\"name\":\"\\ud800\"}",
        "{\"name\":\"a\",\"name\":\"b\"}",
        "{\"name\":\"a\"} x",
        "\u{feff}{\"name\":\"a\"}",
        "{'name':'a'}",
        "name=a",
        &deep,
        &deep_field,
        &long,
    ];
    assert_bodies_refused(&cluster, "POST /v1/riders", nobody, &names.map(|body| (body, bad)))
        .await;
    let bytes: [&[u8]; 3] = [b"{\"name\":\"\xff\xfe\"}", b"\x00\x01\x02", b"\x1f\x8b\x08\x00"];
    for body in bytes {
        cluster.request(cluster.any(), "POST /v1/riders").body(body).send().await.problem(400, bad);
    }
    for encodings in [&["gzip"][..], &["identity", "gzip"], &["identity, br"]] {
        let request = cluster.request(cluster.any(), "POST /v1/riders").body("{\"name\":\"zoe\"}");
        let request =
            encodings.iter().fold(request, |request, one| request.header("content-encoding", one));
        let response = request.send().await;
        response.problem(415, "UNSUPPORTED_ENCODING");
        assert_eq!(response.header("accept-encoding"), "identity");
    }

    let driver = |field: &str, value: Value| {
        let vehicle = json!({ "type": "SEDAN", "seats": 4, "capabilities": [], "plate": "" });
        let mut body = json!({ "name": "dee", "external_id": "dee", "locale": "pt-BR", "city_id": 1, "vehicle": vehicle, "kyc_verified": true });
        *body.pointer_mut(field).unwrap() = value;
        body.to_string()
    };
    let drivers = [
        driver("/vehicle", json!(null)),
        driver("/vehicle", json!("SEDAN")),
        driver("/vehicle/type", json!("PLANE")),
        driver("/vehicle/type", json!(1)),
        driver("/vehicle/seats", json!(0)),
        driver("/vehicle/seats", json!(65)),
        driver("/vehicle/seats", json!(256)),
        driver("/vehicle/seats", json!(-1)),
        driver("/vehicle/seats", json!(4.5)),
        driver("/vehicle/capabilities", json!(["wings"])),
        driver("/vehicle/plate", json!("4111 1111 1111 1111")),
        driver("/city_id", json!(70_000)),
        driver("/kyc_verified", json!("yes")),
        driver("/name", json!([])),
        driver("/external_id", json!("")),
        driver("/external_id", json!("a\u{200b}b")),
        driver("/external_id", json!("drv_7")),
        driver("/locale", json!("not a language")),
    ];
    let table: Vec<(&str, &str)> = drivers.iter().map(|body| (body.as_str(), bad)).collect();
    assert_bodies_refused(&cluster, "POST /v1/drivers", nobody, &table).await;

    let booking = |field: &str, value: Value| {
        let mut body = booking_body(SQUARE);
        for (name, value) in [
            ("vehicle_type", json!("SEDAN")),
            ("seats", json!(1)),
            ("quote", json!("AZ")),
            ("capabilities", json!([])),
        ] {
            body[name] = value;
        }
        *body.pointer_mut(field).unwrap() = value;
        body.to_string()
    };
    let sane = booking("/seats", json!(1));
    let lat = |text: &str| sane.replacen("40.758", text, 1);
    assert_ne!(lat("91"), sane);
    let bookings = [
        (booking("/pickup/lat", json!(90.000_000_1)), off),
        (booking("/pickup/lat", json!(-91)), off),
        (booking("/pickup/lng", json!(180.000_000_1)), off),
        (booking("/destination/lng", json!(-181)), off),
        (booking("/destination/lat", json!(1e300)), off),
        (lat("NaN"), bad),
        (lat("Infinity"), bad),
        (lat("1e999"), bad),
        (lat("\"40\""), bad),
        (lat("null"), bad),
        (lat("0x28"), bad),
        (booking("/pickup", json!(null)), bad),
        (booking("/pickup", json!([40, -73])), bad),
        (booking("/pickup/address", json!("4111111111111111")), bad),
        (booking("/vehicle_type", json!("sedan")), bad),
        (booking("/seats", json!(0)), bad),
        (booking("/seats", json!(300)), bad),
        (booking("/quote", json!(1)), bad),
        (booking("/seats", json!(1)).replacen("quote", "city_id", 1), bad),
        (booking("/capabilities", json!(["wings"])), bad),
        (booking("/capabilities", json!({})), bad),
        (String::from("{}"), bad),
    ];
    let table: Vec<(&str, &str)> =
        bookings.iter().map(|(body, code)| (body.as_str(), *code)).collect();
    assert_bodies_refused(&cluster, "POST /v1/bookings", rider, &table).await;

    let id = unknown(0).driver;
    let fix = |field: &str, value: Value| {
        let mut fix = json!({ "driver_id": id, "lat": 1.0, "lng": 1.0, "ts": now_ms(), "speed_kmh": 1, "heading_deg": 1, "accuracy_m": 1 });
        fix[field] = value;
        fix.to_string()
    };
    let listed = format!("[{},{}]", fix("lng", json!(-181)), fix("lat", json!(90.1)));
    let positions = [
        (fix("lat", json!(-90.1)), off),
        (fix("lng", json!(181)), off),
        (listed, off),
        (fix("lat", json!("1")), bad),
        (fix("ts", json!(-1)), bad),
        (fix("ts", json!("now")), bad),
        (fix("ts", json!(1.5)), bad),
        (fix("ts", json!(1e30)), bad),
        (fix("accuracy_m", json!(-1)), bad),
        (fix("heading_deg", json!("north")), bad),
        (fix("accuracy_m", json!([])), bad),
        (fix("driver_id", json!(riders[0])), bad),
        (fix("driver_id", json!(7)), bad),
        (fix("driver_id", json!("")), bad),
        ("{}".into(), bad),
        ("[{}]".into(), bad),
        ("[1,2]".into(), bad),
        ("[".into(), bad),
        ("[[]]".into(), bad),
        (" ".into(), bad),
    ];
    let table: Vec<(&str, &str)> =
        positions.iter().map(|(body, code)| (body.as_str(), *code)).collect();
    assert_bodies_refused(&cluster, "PUT /v1/drivers/location", nobody, &table).await;

    let trip = format!("POST /v1/trips/{}/end", unknown(7).trip);
    let ends = [
        "{\"odometer_km\":-1}",
        "{\"odometer_km\":1e12}",
        "{\"odometer_km\":NaN}",
        "{\"odometer_km\":\"1\"}",
    ];
    let by = ("x-driver-id", id.as_str());
    assert_bodies_refused(&cluster, &trip, by, &ends.map(|body| (body, bad))).await;
    let accepts = [
        "{}",
        "{\"offer_id\":null}",
        "{\"offer_id\":\"off_1\"}",
        "{\"offer_id\":\"trp_00000000000000000000000000\"}",
    ];
    assert_bodies_refused(&cluster, "POST /v1/trips/accept", by, &accepts.map(|body| (body, bad)))
        .await;
    let reason = json!({ "reason": "card 4111-1111-1111-1111" }).to_string();
    let cancel = format!("POST /v1/bookings/{}/cancel", unknown(7).booking);
    assert_bodies_refused(&cluster, &cancel, rider, &[("{\"reason\":1}", bad), (&reason, bad)])
        .await;

    cluster.assert_all_nodes_serve(&riders).await;
}
