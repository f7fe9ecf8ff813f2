//! Tests of invalid requests: each gets a typed response, and the node continues to serve.

use crate::support::solo;
use serde_json::{Value, json};
use testkit::{UnknownIds, booking_body, now_ms, unknown};

const DRIVER: &str = "x-driver-id";
const RIDER: &str = "x-user-id";

#[tokio::test]
#[expect(clippy::too_many_lines, reason = "a table of requests")]
async fn every_bad_request_is_refused_with_its_code_and_field() {
    let node = solo("").await;
    let rider = node.rider("ada").await;
    let driver = node.free_driver("bob", (40.75, -73.98)).await;
    let UnknownIds { driver: nobody, rider: no_rider, booking, trip, offer } = unknown(7);
    let accept = json!({ "offer_id": offer }).to_string();
    let good = booking_body((40.75, -73.98)).to_string();
    let off = booking_body((91.0, 0.0)).to_string();
    let huge = format!("{{\"name\":\"{}\"}}", "x".repeat(300_000));
    let long = json!({ "name": "x".repeat(200) }).to_string();
    let place = json!({ "lat": 1, "lng": 1 });
    let thousand_and_one: Vec<Value> =
        (0..1_001).map(|ts| json!({ "driver_id": driver, "lat": 1, "lng": 1, "ts": ts })).collect();
    let thousand_and_one = Value::from(thousand_and_one).to_string();
    let all_bad = json!([
        { "driver_id": driver, "lat": 1, "lng": 181, "ts": now_ms() },
        { "driver_id": driver, "lat": 1, "lng": 1, "ts": 1 },
    ])
    .to_string();
    let tomorrow =
        json!({ "pickup": place, "destination": place, "scheduled_at_ms": now_ms() }).to_string();
    let nowhere = booking_body((0.0, 0.0)).to_string();
    let sedan = |more: &str| format!("{{\"name\":\"x\",\"vehicle\":{{\"type\":\"SEDAN\"{more}}}}}");
    let no_seats = sedan(",\"seats\":0");
    let flying = sedan(",\"capabilities\":[\"flying\"]");
    let stream = format!("GET /v1/drivers/{driver}/stream");
    let location = format!("POST /v1/drivers/{driver}/location");
    let of_rider = format!("/v1/riders/{rider}");
    let kyc = format!("PUT /v1/drivers/{driver}/kyc");
    let explain = format!("GET /v1/bookings/{booking}/explain");
    let fix = json!({ "lat": 1, "lng": 1, "ts": now_ms() }).to_string();

    // Method, path, headers and body of a request; then status, code and a part of the detail of
    // its response.
    type Row<'a> = (&'a str, &'a [(&'a str, &'a str)], &'a str, u16, &'a str, &'a str);
    let rows: &[Row<'_>] = &[
        ("GET /", &[], "", 404, "NO_SUCH_PATH", "/"),
        ("GET /v1/nothing", &[], "", 404, "NO_SUCH_PATH", "/v1/nothing"),
        ("POST /v1/trips/trp_x/fly", &[], "", 404, "NO_SUCH_PATH", "fly"),
        ("DELETE /v1/riders", &[], "", 405, "NO_SUCH_METHOD", "DELETE"),
        ("PUT /v1/bookings", &[], "", 405, "NO_SUCH_METHOD", "PUT"),
        ("GET /v1/bookings?limit=201", &[], "", 400, "BAD_REQUEST", "limit"),
        ("GET /v1/trips?state=LATE", &[], "", 400, "BAD_REQUEST", "DRIVER_ASSIGNED"),
        ("GET /v1/drivers?cursor=7", &[], "", 400, "BAD_REQUEST", "cursor"),
        ("POST /v1/riders", &[], "", 400, "BAD_REQUEST", "name"),
        ("POST /v1/riders", &[], "{", 400, "BAD_REQUEST", "body"),
        ("POST /v1/riders", &[], "\u{0}\u{1}", 400, "BAD_REQUEST", "body"),
        ("POST /v1/riders", &[], "[]", 400, "BAD_REQUEST", "body"),
        ("POST /v1/riders", &[], "{\"name\":7}", 400, "BAD_REQUEST", "name"),
        ("POST /v1/riders", &[], "{\"name\":\"\"}", 400, "BAD_REQUEST", "name"),
        ("POST /v1/riders", &[], "{\"name\":\"a\\u0000b\"}", 400, "BAD_REQUEST", "name"),
        ("POST /v1/riders", &[], &long, 400, "BAD_REQUEST", "name"),
        ("POST /v1/riders", &[], &huge, 413, "TOO_LARGE", "262144"),
        ("POST /v1/drivers", &[], "{\"name\":\"x\"}", 400, "BAD_REQUEST", "vehicle"),
        ("POST /v1/drivers", &[], &no_seats, 400, "BAD_REQUEST", "vehicle.seats"),
        ("POST /v1/drivers", &[], &flying, 400, "BAD_REQUEST", "child_seat"),
        (
            "POST /v1/drivers",
            &[],
            "{\"name\":\"x\",\"vehicle\":{\"type\":\"BOAT\"}}",
            400,
            "BAD_REQUEST",
            "vehicle.type",
        ),
        ("GET /v1/riders/7", &[], "", 400, "BAD_REQUEST", "rdr_"),
        (&format!("GET /v1/riders/{driver}"), &[], "", 400, "BAD_REQUEST", "rdr_"),
        ("GET /v1/riders/%ff", &[], "", 400, "BAD_REQUEST", "id in the path"),
        (&format!("GET /v1/riders/{no_rider}"), &[], "", 404, "RIDER_NOT_FOUND", ""),
        (&format!("GET /v1/drivers/{nobody}"), &[], "", 404, "DRIVER_NOT_FOUND", ""),
        (&format!("POST /v1/drivers/{nobody}/online"), &[], "", 404, "DRIVER_NOT_FOUND", ""),
        (&format!("GET /v1/drivers/{nobody}/offers"), &[], "", 404, "DRIVER_NOT_FOUND", ""),
        // A gateway that names a party forwards a request of their phone.
        (&format!("GET {of_rider}"), &[(RIDER, &no_rider)], "", 403, "FORBIDDEN", "another party"),
        (&format!("GET {of_rider}"), &[(DRIVER, &driver)], "", 403, "FORBIDDEN", "names a driver"),
        (
            &format!("PATCH {of_rider}"),
            &[(RIDER, &no_rider)],
            "{}",
            403,
            "FORBIDDEN",
            "another party",
        ),
        (&location, &[(DRIVER, &nobody)], &fix, 403, "FORBIDDEN", "another party"),
        (&kyc, &[(DRIVER, &driver)], "{}", 403, "FORBIDDEN", "names a driver"),
        (
            "GET /v1/nearby?lat=1&lng=1",
            &[(DRIVER, &driver)],
            "",
            403,
            "FORBIDDEN",
            "names a driver",
        ),
        ("GET /v1/supply?lat=1&lng=1", &[(RIDER, &rider)], "", 403, "FORBIDDEN", "names a rider"),
        (&explain, &[(RIDER, &rider)], "", 403, "FORBIDDEN", "names a rider"),
        ("GET /v1/zones", &[(RIDER, &rider)], "", 403, "FORBIDDEN", "names a rider"),
        ("GET /v1/bookings/bkg_!", &[], "", 400, "BAD_REQUEST", "26 digits"),
        (&format!("GET /v1/bookings/{booking}"), &[], "", 404, "BOOKING_NOT_FOUND", ""),
        (&format!("GET /v1/trips/{trip}"), &[], "", 404, "TRIP_NOT_FOUND", ""),
        ("GET /v1/trips/active", &[], "", 400, "BAD_REQUEST", "X-Driver-ID"),
        ("GET /v1/trips/active", &[(DRIVER, &driver)], "", 404, "NO_ACTIVE_TRIP", ""),
        ("GET /v1/trips/active", &[(RIDER, &rider)], "", 404, "NO_ACTIVE_TRIP", ""),
        ("GET /v1/trips/active", &[(DRIVER, "bob")], "", 400, "BAD_REQUEST", "x-driver-id"),
        ("POST /v1/bookings", &[], &good, 400, "BAD_REQUEST", "X-User-ID"),
        ("POST /v1/bookings", &[(RIDER, "ada")], &good, 400, "BAD_REQUEST", "x-user-id"),
        ("POST /v1/bookings", &[(RIDER, &no_rider)], &good, 404, "RIDER_NOT_FOUND", ""),
        ("POST /v1/bookings", &[(RIDER, &rider)], "{}", 400, "BAD_REQUEST", "pickup"),
        ("POST /v1/bookings", &[(RIDER, &rider)], &off, 400, "BAD_COORDINATE", "pickup"),
        ("POST /v1/bookings", &[(RIDER, &rider)], &nowhere, 400, "BAD_COORDINATE", "pickup"),
        ("POST /v1/bookings", &[(RIDER, &rider)], &tomorrow, 400, "BAD_REQUEST", "scheduled_at_ms"),
        (
            "POST /v1/bookings",
            &[(RIDER, &rider), ("idempotency-key", "")],
            &good,
            400,
            "BAD_REQUEST",
            "Idempotency-Key",
        ),
        (
            "POST /v1/bookings",
            &[(RIDER, &rider)],
            "{\"pickup\":{\"lat\":\"north\",\"lng\":1}}",
            400,
            "BAD_REQUEST",
            "pickup.lat",
        ),
        (
            &format!("POST /v1/bookings/{booking}/cancel"),
            &[(RIDER, &rider)],
            "",
            404,
            "BOOKING_NOT_FOUND",
            "",
        ),
        (
            &format!("POST /v1/bookings/{booking}/cancel"),
            &[(DRIVER, &driver)],
            "",
            403,
            "FORBIDDEN",
            "names a driver",
        ),
        ("POST /v1/trips/accept", &[(DRIVER, &driver)], "{}", 400, "BAD_REQUEST", "offer_id"),
        ("POST /v1/trips/accept", &[], &accept, 400, "BAD_REQUEST", "X-Driver-ID"),
        ("POST /v1/trips/accept", &[(DRIVER, &driver)], &accept, 404, "OFFER_NOT_FOUND", ""),
        (
            &format!("POST /v1/offers/{offer}/decline"),
            &[(DRIVER, &driver)],
            "",
            404,
            "OFFER_NOT_FOUND",
            "",
        ),
        (
            &format!("POST /v1/trips/{trip}/arrive"),
            &[(DRIVER, &driver)],
            "",
            404,
            "TRIP_NOT_FOUND",
            "",
        ),
        (
            &format!("POST /v1/trips/{trip}/end"),
            &[(DRIVER, &driver)],
            "{\"odometer_km\":-1}",
            400,
            "BAD_REQUEST",
            "odometer_km",
        ),
        // Without keys for tokens, every client is an operator, and the request names no rider or
        // driver.
        (&format!("POST /v1/trips/{trip}/cancel"), &[], "", 404, "TRIP_NOT_FOUND", ""),
        (&format!("POST /v1/trips/{trip}/arrive"), &[], "", 400, "BAD_REQUEST", "X-Driver-ID"),
        ("GET /v1/nearby", &[], "", 400, "BAD_REQUEST", "query"),
        ("GET /v1/nearby?lat=x&lng=1", &[], "", 400, "BAD_REQUEST", "lat"),
        ("GET /v1/nearby?lat=91&lng=1", &[], "", 400, "BAD_COORDINATE", "lat"),
        ("GET /v1/nearby?lat=1&lng=1&radius_m=0", &[], "", 400, "BAD_REQUEST", "radius_m"),
        ("GET /v1/nearby?lat=1&lng=1&limit=9999", &[], "", 400, "BAD_REQUEST", "limit"),
        ("GET /v1/nearby?lat=NaN&lng=1", &[], "", 400, "BAD_COORDINATE", "lat"),
        (&location, &[], "{\"lat\":91,\"lng\":1,\"ts\":1}", 400, "BAD_COORDINATE", "lat"),
        (&location, &[], "{\"lat\":0,\"lng\":0,\"ts\":1}", 400, "BAD_COORDINATE", "0,0"),
        (&location, &[], "{\"lat\":1,\"lng\":1}", 400, "BAD_REQUEST", "ts"),
        (
            &location,
            &[],
            "{\"lat\":1,\"lng\":1,\"ts\":1700000000}",
            400,
            "BAD_REQUEST",
            "milliseconds",
        ),
        (&location, &[], "{\"lat\":1,\"lng\":1,\"ts\":-5}", 400, "BAD_REQUEST", "ts"),
        ("PUT /v1/drivers/location", &[], "[{}]", 400, "BAD_REQUEST", "driver_id"),
        ("PUT /v1/drivers/location", &[], &all_bad, 400, "BAD_COORDINATE", "position 0"),
        ("PUT /v1/drivers/location", &[], &thousand_and_one, 413, "TOO_LARGE", "1001"),
        (&stream, &[], "", 400, "BAD_REQUEST", "WebSocket"),
        ("GET /v1/cluster/lookup", &[], "", 400, "BAD_REQUEST", "key"),
        ("GET /v1/cluster/lookup?key=what", &[], "", 400, "BAD_REQUEST", "lat,lng"),
        ("GET /v1/cluster/lookup?key=91,0", &[], "", 400, "BAD_REQUEST", "latitude"),
        ("GET /v1/cluster/lookup?key=bkg_1", &[], "", 400, "BAD_REQUEST", "26 digits"),
    ];
    for (what, headers, body, status, code, part) in rows {
        let request =
            headers.iter().fold(node.request(what), |it, (name, value)| it.header(name, value));
        let response = request.body(*body).send_as_is().await;
        response.problem(*status, code);
        assert_eq!(response.header("x-hansom-node"), "n1", "{what}");
        response.refused(*status, part);
    }
    let rider = node.read(&format!("/v1/riders/{rider}")).await;
    assert_eq!(rider["name"], "ada");
    node.stop().await;
}

#[tokio::test]
async fn a_body_without_end_is_cut_off_and_the_node_goes_on() {
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    let node = solo("").await;
    let mut stream = tokio::net::TcpStream::connect(node.address).await.unwrap();
    let head = "POST /v1/riders HTTP/1.1\r\nhost: x\r\ntransfer-encoding: chunked\r\n\r\n";
    stream.write_all(head.as_bytes()).await.unwrap();
    let chunk = format!("8000\r\n{}\r\n", "x".repeat(0x8000));
    let (mut reading, mut writing) = stream.split();
    let flood = async {
        // Written until the node reaches its limit and closes the connection.
        for _ in 0..1_000 {
            if writing.write_all(chunk.as_bytes()).await.is_err() {
                return;
            }
        }
    };
    let response = async {
        let mut start = [0; 12];
        reading.read_exact(&mut start).await.map(|_| start)
    };
    let (_, response) = tokio::join!(flood, response);
    if let Ok(start) = response {
        assert_eq!(&start, b"HTTP/1.1 413");
    } // or the connection was reset before the response was read
    node.get("/healthz").await.expect(200);
    node.stop().await;
}

#[tokio::test]
async fn a_repeat_with_the_same_key_gets_the_same_response_and_another_body_is_refused() {
    let node = solo("").await;
    let rider = node.rider("ada").await;
    let (keyed, here) = (node.with_key("k1"), (40.75, -73.98));
    assert_eq!(keyed.book(&rider, here).await, keyed.book(&rider, here).await);
    let other = keyed.try_book(&rider, &booking_body((40.76, -73.98))).await;
    other.problem(422, "IDEMPOTENCY_KEY_REUSED");
    let second = node.with_header("x-idempotency-key", "k2");
    second.try_book(&rider, &booking_body(here)).await.problem(409, "RIDER_HAS_ACTIVE_BOOKING");
    node.stop().await;
}

#[tokio::test]
async fn a_repeated_registration_does_not_tell_which_pin_is_right() {
    let node = solo("").await;
    for pin in ["0042", "0041", "0042"] {
        let body = json!({ "name": "ada", "external_id": "ada", "pin": pin });
        node.with_key("k1").post("/v1/riders", &body).await.expect(201);
    }
    node.stop().await;
}

#[tokio::test]
async fn a_trace_that_a_client_gives_comes_back() {
    let node = solo("").await;
    let trace = "0123456789abcdef0123456789abcdef";
    let response = node.with_header("x-trace-id", trace).get("/v1/x").await;
    assert_eq!(response.header("x-trace-id"), trace);
    let response = node.with_header("x-trace-id", "nonsense").get("/v1/x").await;
    assert_eq!(response.header("x-trace-id").len(), 32);
    let parent = format!("00-{trace}-00f067aa0ba902b7-01");
    let response = node.with_header("traceparent", &parent).get("/v1/x").await;
    assert_eq!(response.header("x-trace-id"), trace);
    node.stop().await;
}
