//! Tests of the map of a node: tiles, the place search with and without Photon, and routes.

use crate::support::{ClockAhead, TestNode, config, solo, solo_with_clock};
use axum::Json;
use axum::extract::RawQuery;
use clap::Parser;
use forwarding::clock::SystemClock;
use serde_json::{Value, json};
use std::sync::Arc;
use testkit::{Client, Response, text, until};

/// A block of streets with a house. Its south-western corner is 40.75,-73.98.
const BLOCK: &str = r#"<osm version="0.6">
    <node id="1" lat="40.75" lon="-73.98"/><node id="2" lat="40.75" lon="-73.97"/>
    <node id="3" lat="40.76" lon="-73.97"/><node id="4" lat="40.76" lon="-73.98"/>
    <node id="5" lat="40.7501" lon="-73.975">
        <tag k="addr:street" v="Église Street"/><tag k="addr:housenumber" v="4"/>
    </node>
    <way id="1"><nd ref="1"/><nd ref="2"/><nd ref="3"/>
        <tag k="highway" v="primary"/><tag k="name" v="Église Street"/></way>
    <way id="2"><nd ref="3"/><nd ref="4"/><nd ref="1"/><tag k="highway" v="service"/></way>
    <way id="3"><nd ref="1"/><nd ref="3"/><tag k="highway" v="living_street"/></way>
</osm>"#;

#[derive(Parser)]
struct Roads {
    #[command(subcommand)]
    command: roads::cli::Command,
}

/// Starts a node with the block and further flags.
async fn node_with_block(flags: &str) -> (TestNode, Arc<ClockAhead>) {
    let folder = tempfile::tempdir().unwrap();
    let [osm, file] =
        ["block.osm", "block.roads"].map(|it| folder.path().join(it).display().to_string());
    std::fs::write(&osm, BLOCK).unwrap();
    let build = Roads::parse_from(["roads", "build", &osm, "-o", &file, "--json"]);
    let status = roads::cli::run(build.command, &SystemClock::new(), |_, _| Vec::new());
    assert_eq!(status, std::process::ExitCode::SUCCESS);
    solo_with_clock(&format!("--roads {file} {flags}")).await
}

async fn search(node: &Client, text: Option<&str>) -> Response {
    let body = json!({ "text": text, "near": { "lat": 40.75, "lng": -73.975 } });
    node.post("/v1/places/search", &body).await
}

/// Returns the addresses that a search finds.
async fn addresses(node: &Client, typed: Option<&str>) -> Vec<String> {
    let found = search(node, typed).await.expect(200).json;
    found["places"].as_array().unwrap().iter().map(|place| text(&place["address"])).collect()
}

#[tokio::test]
async fn tiles_can_be_kept_and_one_address_gets_only_so_many() {
    let (node, clock) =
        node_with_block("--set=map.tiles=https://tiles.example/{z}/{x}/{y}.png").await;
    let info = node.read("/v1/map").await;
    assert_eq!(
        info["bounds"],
        json!({ "south": 40.75, "west": -73.98, "north": 40.76, "east": -73.97 })
    );
    assert_eq!(info["raster_url"], "https://tiles.example/{z}/{x}/{y}.png");
    let page = node.get("/console/").await;
    let policy = page.header("content-security-policy");
    assert!(policy.contains("img-src 'self' https://tiles.example;"), "{policy}");

    let path = "/v1/map/12/1206/1539";
    let tile = node.get(path).await;
    assert_eq!(tile.header("cache-control"), "public, max-age=3600");
    let tag = tile.header("etag").to_owned();
    let shapes = &tile.json["shapes"];
    assert_eq!(
        (&shapes[0]["kind"], &shapes[0]["name"]),
        (&json!("HIGHWAY"), &json!("Église Street"))
    );
    node.with_header("if-none-match", &tag).get(path).await.expect(304);
    let browser = node.with_header("accept-encoding", "gzip");
    browser.with_header("if-none-match", &tag).get(path).await.expect(304);
    for (path, is_compressed) in [(path, true), ("/ride/", true), ("/v1/cluster", false)] {
        let response = browser.request(&format!("GET {path}")).stream().await;
        assert_eq!(response.headers().contains_key("content-encoding"), is_compressed, "{path}");
    }
    for wrong in ["17/0/0", "2/4/0", "2/0/-1", "a/b/c", "200/0/0"] {
        node.get(&format!("/v1/map/{wrong}")).await.problem(400, "BAD_REQUEST");
    }
    let flood = until("an address is refused", async || {
        let flood = (0..200).map(|_| node.request("GET /v1/map/0/0/0").send_once());
        futures_util::future::join_all(flood).await.iter().any(|tile| tile.status == 429)
    });
    clock.stopped_during(flood).await;
    node.stop().await;
}

#[tokio::test]
async fn a_node_without_streets_has_an_empty_map() {
    let node = solo("").await;
    assert_eq!(node.read("/v1/map").await["bounds"], Value::Null);
    assert_eq!(node.read("/v1/map/0/0/0").await["shapes"], json!([]));
    assert_eq!(addresses(&node, Some("eglise")).await, [""; 0]);
    node.stop().await;
}

#[test]
fn a_wrong_address_of_tiles_or_of_a_geocoder_stops_the_start() {
    for (setting, why) in [
        ("map.tiles=https://tiles.example/a.png", "map.tiles: must contain {z}, {x} and {y}"),
        (
            "map.tiles=https://{s}.tiles.example/{z}/{x}/{y}",
            "map.tiles: must be an http or https URL",
        ),
        ("geocoder.url=photon", "geocoder.url: must be an http or https URL"),
    ] {
        let error = config(&format!("--single --set={setting}")).unwrap_err().to_string();
        assert!(error.starts_with(why), "{error}");
    }
}

#[tokio::test]
async fn the_search_has_the_places_of_the_firm_first_and_only_those_of_the_city() {
    let (node, _) = node_with_block("").await;
    assert_eq!(addresses(&node, Some("eglise 4")).await, ["Église Street 4"]);
    assert_eq!(addresses(&node, None).await, ["Église Street 4"]);
    assert_eq!(search(&node, Some("eglise 9")).await.json["places"][0]["approximate"], true);
    let first = &search(&node, Some("eglise 4 Norbury")).await.json["places"][0];
    assert_eq!((&first["approximate"], &first["unmatched"]), (&json!(true), &json!(["Norbury"])));
    assert_eq!(
        search(&node, Some(&"é".repeat(100))).await.expect(200).json,
        json!({ "places": [] })
    );
    search(&node, Some(&"e".repeat(101))).await.expect(400);

    let rank = json!({ "name": "Eglise rank", "address": "Gate 2", "lat": 40.751, "lng": -73.98 });
    let abroad = json!({ "name": "Eglise abroad", "lat": 48.0, "lng": 2.0 });
    node.set_document("places", 0, &json!({ "places": [{ "name": "", "lat": 1, "lng": 1 }] }))
        .await
        .expect(400);
    node.set_document("places", 0, &json!({ "places": [rank, abroad] })).await.expect(200);
    let city = json!({
        "name": "Sampletown", "rings": [[[40, -75], [40, -73], [42, -74]]], "currency": "EUR",
        "languages": ["en"], "time_zone": "UTC",
    });
    node.set_document("city.1", 0, &city).await.expect(200);
    until("the search knows the documents", async || {
        addresses(&node, Some("egl")).await == ["Eglise rank, Gate 2", "Église Street"]
    })
    .await;
    node.stop().await;
}

#[tokio::test]
async fn photon_is_asked_first_and_the_road_file_if_it_hangs() {
    let photon = async |RawQuery(query): RawQuery| {
        let query = query.unwrap_or_default();
        if query.starts_with("q=eglise+4&") {
            std::future::pending::<()>().await;
        }
        assert!(query.contains("lat=40.75&lon=-73.975"), "{query}");
        let properties = json!({ "name": "Far Inn", "street": "Mill Lane", "housenumber": "2" });
        let geometry = json!({ "type": "Point", "coordinates": [-73.9, 40.8] });
        Json(json!({ "features": [{ "geometry": geometry, "properties": properties }, {}] }))
    };
    let routes = axum::Router::new().route("/photon/api", axum::routing::get(photon));
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let flag = format!("--set=geocoder.url=http://{}/photon/", listener.local_addr().unwrap());
    let server = tokio::spawn(axum::serve(listener, routes).into_future());
    let (node, _) = node_with_block(&flag).await;
    until("Photon responds in time", async || {
        let first = &search(&node, Some("inn, norbury")).await.json["places"][0];
        first["address"] == "Far Inn, Mill Lane 2" && first["unmatched"] == json!(["norbury"])
    })
    .await;
    assert_eq!(addresses(&node, Some("eglise 4")).await, ["Église Street 4"], "it hangs");
    assert_eq!(addresses(&node, None).await, ["Église Street 4"], "it has no /reverse");
    node.stop().await;
    server.abort();
}

#[tokio::test]
async fn a_route_follows_the_streets_from_the_car_and_ends_with_the_ride() {
    let (node, _) = node_with_block("").await;
    let place = |lat: f64, lng: f64| json!({ "lat": lat, "lng": lng });
    let (car, pickup) = (place(40.75, -73.979), place(40.75, -73.975));
    let (corner, destination) = (place(40.75, -73.97), place(40.755, -73.97));
    let ada = node.rider("ada").await;
    let ride = json!({ "pickup": pickup, "destination": destination });
    let booking = node.try_book(&ada, &ride).await.json;
    let path = format!("/v1/bookings/{}/route", text(&booking["booking_id"]));
    let route = node.read(&path).await;
    let line = route["line"].as_array().unwrap();
    assert_eq!((line.first(), line.last()), (Some(&pickup), Some(&destination)));
    assert!(line.contains(&corner) && route["on_roads"] == true, "{route}");

    let dee = node.free_driver("dee", (40.75, -73.979)).await;
    let trip = node.accept(&dee).await;
    until("the line begins at the car", async || node.read(&path).await["line"][0] == car).await;
    let bob = node.rider("bob").await;
    node.as_rider(&bob).get(&path).await.expect(403);
    node.step(&dee, &trip, &["start", "end"]).await;
    assert_eq!(node.read(&path).await["line"], json!([]));
    node.stop().await;
}

#[tokio::test]
async fn a_car_has_a_short_call_sign() {
    let node = solo("").await;
    let register = async |sign: &str| {
        let dee = json!({ "name": "dee", "vehicle": { "type": "SEDAN", "call_sign": sign } });
        let Response { status, json: driver, .. } = node.post("/v1/drivers", &dee).await;
        (status, driver["vehicle"]["call_sign"].clone())
    };
    assert_eq!(register(" Ö 42 ").await, (201, json!("Ö 42")));
    assert_eq!(register("").await, (201, Value::Null));
    assert_eq!(register("123456789").await.0, 400);
    node.stop().await;
}
