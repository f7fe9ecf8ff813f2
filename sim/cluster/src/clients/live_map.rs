//! An operator who opens the live map now and then. Meanwhile a car far from all riders drives from
//! one ring key to another and back, so that two nodes may know it.

use super::{CITY_CENTRE, City, expect_success, id, now_ms};
use crate::clients::phone::{Party, Phone};
use crate::invariants::live_map::{check_cars_appear_once, check_idle_without_viewers};
use crate::world::hosts::http;
use crate::world::libc_overrides;
use api::sse::Parser;
use proto::DriverId;
use serde_json::{Value, json};
use std::io;
use std::ops::Range;
use std::rc::Rc;
use std::time::Duration;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::time::{sleep, timeout};
use turmoil::net::TcpStream;

/// How long the map is open, in milliseconds, and how long it is closed until the next time.
const OPEN_MS: Range<u64> = 1_000..6_000;
const CLOSED_MS: Range<u64> = 500..4_000;
/// A map without a new picture for this long is closed, and opened at another node.
const SILENT_MAX: Duration = Duration::from_secs(2);
/// Pause between a picture and the next position of the car, in milliseconds. Pictures come every
/// 250 ms, so the car moves at any time between two of them.
const PAUSE_MS: Range<u64> = 0..240;
/// Timeout of a position. It is not repeated.
const PING_TIMEOUT: Duration = Duration::from_millis(400);
/// The latitude of the car: 55 km north of the riders.
const NORTH: f64 = CITY_CENTRE.0 + 0.5;
/// The longitudes between which it drives, 8 km apart. They have different ring keys.
const LONGITUDES: [f64; 2] = [CITY_CENTRE.1 - 0.05, CITY_CENTRE.1 + 0.05];
/// The part of the map that is open: all cars.
const BOX: &str = "40.6,-74.3,41.4,-73.6";
/// After all faults have ended, nodes must have closed the map after so many of these periods.
const PERIODS_MAX: u32 = 5;
const PERIOD: Duration = Duration::from_secs(1);

/// Opens and closes the map until all faults have ended.
pub async fn run(city: Rc<City>) {
    check_idle(&city).await;
    let mut phone = city.phone("wanderer");
    let body = json!({
        "name": "wanderer", "external_id": "wanderer", "vehicle": { "type": "SEDAN" },
        "kyc_verified": true,
    });
    let me: DriverId = id(&city.register(&mut phone, "/v1/drivers", body).await, "driver_id");
    phone.sign_in(Party::Driver(me.to_string()));
    expect_success(
        "going online",
        phone.post(&format!("/v1/drivers/{me}/online"), json!({})).await,
    );
    while !is_over(&city) {
        let node = phone.node();
        if let Err(error) = watch(&city, &mut phone, me, node).await {
            // The node is down, or the connection broke.
            tracing::debug!(node, %error, "live map stream disconnected");
        }
        let pause = phone.rng().ms(CLOSED_MS);
        city.pause(pause).await;
    }
    check_idle(&city).await;
}

fn is_over(city: &City) -> bool {
    city.is_closing() || city.is_closed()
}

/// Keeps the map of one node open for a while, and checks each picture.
async fn watch(city: &City, phone: &mut Phone, me: DriverId, node: usize) -> io::Result<()> {
    let ends = libc_overrides::now() + phone.rng().ms(OPEN_MS);
    let mut map = timeout(SILENT_MAX, open(node, "cars")).await.map_err(io::Error::other)??;
    while libc_overrides::now() < ends && !is_over(city) {
        let cars =
            timeout(SILENT_MAX, next_event(&mut map, "cars")).await.map_err(io::Error::other)??;
        city.report_violations(check_cars_appear_once(node, &cars));
        city.pictures.set(city.pictures.get() + 1);
        let pause = phone.rng().ms(PAUSE_MS);
        sleep(pause).await;
        let lng = LONGITUDES[city.pictures.get() % LONGITUDES.len()];
        let ping = json!({ "lat": NORTH, "lng": lng, "ts": now_ms() });
        let path = format!("/v1/drivers/{me}/location");
        let to = phone.node();
        // A lost position is no bug.
        let _lost = phone.try_at(to, PING_TIMEOUT, "POST", &path, "wanderer", Some(&ping)).await;
    }
    Ok(())
}

/// Opens one layer of a node's live stream.
pub async fn open(node: usize, layer: &str) -> io::Result<BufReader<TcpStream>> {
    let at = http(node);
    let path = format!("/v1/live?box={BOX}&layers={layer}");
    let head = format!("GET {path} HTTP/1.1\r\nhost: {at}\r\nconnection: close\r\n\r\n");
    let mut stream = TcpStream::connect(at).await?;
    stream.write_all(head.as_bytes()).await?;
    Ok(BufReader::new(stream))
}

/// Waits for the next event of a layer. The node sends each event as one chunk, so the HTTP framing
/// is between events, where the parser skips it.
pub async fn next_event(map: &mut BufReader<TcpStream>, layer: &str) -> io::Result<Value> {
    // Read line by line, so that all later events stay in `map` for the next call.
    let (mut parser, mut line) = (Parser::for_live_map(), String::new());
    while map.read_line(&mut line).await? > 0 {
        parser.push(line.as_bytes()).map_err(io::Error::other)?;
        line.clear();
        if let Some(event) = parser.pop_named(layer) {
            return serde_json::from_str(&event.data).map_err(io::Error::other);
        }
    }
    Err(io::Error::new(io::ErrorKind::UnexpectedEof, "the node closed the map"))
}

/// Checks that nodes ask for nothing while no map is open. One quiet period suffices, because a
/// drain sends the same request, and a suspended node may not know yet that the map was closed.
async fn check_idle(city: &City) {
    for period in 1..=PERIODS_MAX {
        let before = city.cluster.map_requests();
        sleep(PERIOD).await;
        let violations = check_idle_without_viewers(&before, &city.cluster.map_requests());
        if violations.is_empty() {
            return;
        }
        if period == PERIODS_MAX {
            city.report_violations(violations);
        }
    }
}
