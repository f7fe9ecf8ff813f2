//! Tests of the map of a node: tiles, the place search with and without Photon, and routes.

use crate::support::{
    Disks, accept, alone, config, driver, get, insist, request, rider, solo, start, text, until,
    until_ready,
};
use axum::Json;
use axum::extract::RawQuery;
use clap::Parser;
use node::Node;
use node::clock::SystemClock;
use serde_json::{Value, json};
use std::net::SocketAddr;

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
async fn node_with_block(flags: &str) -> Node {
    let folder = tempfile::tempdir().unwrap();
    let [osm, file] =
        ["block.osm", "block.roads"].map(|it| folder.path().join(it).display().to_string());
    std::fs::write(&osm, BLOCK).unwrap();
    let build = Roads::parse_from(["roads", "build", &osm, "-o", &file, "--json"]);
    roads::cli::run(build.command, &SystemClock::new(), |_, _| Vec::new());
    let node = start(alone(&format!("--roads {file} {flags}")), &Disks::default(), 1).await;
    until_ready(node.http()).await;
    node
}

async fn search(at: SocketAddr, text: Option<&str>) -> (u16, Value) {
    let body = json!({ "text": text, "near": { "lat": 40.75, "lng": -73.975 } });
    insist(at, "POST", "/v1/places/search", &[], body).await
}

/// Returns the addresses that a search finds.
async fn addresses(at: SocketAddr, typed: Option<&str>) -> Vec<String> {
    let (status, found) = search(at, typed).await;
    assert_eq!(status, 200, "{found}");
    found["places"].as_array().unwrap().iter().map(|place| text(&place["address"])).collect()
}

async fn set(at: SocketAddr, name: &str, body: Value) -> u16 {
    let path = format!("/v1/documents/{name}");
    insist(at, "PUT", &path, &[], json!({ "version": 0, "body": body })).await.0
}

#[tokio::test]
async fn tiles_can_be_kept_and_one_address_gets_only_so_many() {
    let node = node_with_block("--set=map.tiles=https://tiles.example/{z}/{x}/{y}.png").await;
    let at = node.http();
    let info = get(at, "/v1/map").await;
    assert_eq!(
        info["bounds"],
        json!({ "south": 40.75, "west": -73.98, "north": 40.76, "east": -73.97 })
    );
    assert_eq!(info["raster_url"], "https://tiles.example/{z}/{x}/{y}.png");
    let page = request(at, "GET", "/console/", &[], "").await;
    let policy = page.headers()["content-security-policy"].to_str().unwrap();
    assert!(policy.contains("img-src 'self' https://tiles.example;"), "{policy}");

    let path = "/v1/map/12/1206/1539";
    let tile = request(at, "GET", path, &[], "").await;
    assert_eq!(tile.headers()["cache-control"], "public, max-age=3600");
    let tag = tile.headers()["etag"].to_str().unwrap().to_owned();
    let shapes = &tile.json::<Value>().await.unwrap()["shapes"];
    assert_eq!(
        (&shapes[0]["kind"], &shapes[0]["name"]),
        (&json!("HIGHWAY"), &json!("Église Street"))
    );
    assert_eq!(request(at, "GET", path, &[("if-none-match", &tag)], "").await.status(), 304);
    for wrong in ["17/0/0", "2/4/0", "2/0/-1", "a/b/c", "200/0/0"] {
        let (status, problem) =
            insist(at, "GET", &format!("/v1/map/{wrong}"), &[], Value::Null).await;
        assert_eq!((status, text(&problem["code"]).as_str()), (400, "BAD_REQUEST"), "{wrong}");
    }
    until("an address is refused", || async {
        let flood = (0..200).map(|_| request(at, "GET", "/v1/map/0/0/0", &[], ""));
        futures_util::future::join_all(flood).await.iter().any(|tile| tile.status() == 429)
    })
    .await;
    node.stop().await;
}

#[tokio::test]
async fn a_node_without_streets_has_an_empty_map() {
    let node = solo().await;
    let at = node.http();
    assert_eq!(get(at, "/v1/map").await["bounds"], Value::Null);
    assert_eq!(get(at, "/v1/map/0/0/0").await["shapes"], json!([]));
    assert_eq!(addresses(at, Some("eglise")).await, [""; 0]);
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
    let node = node_with_block("").await;
    let at = node.http();
    assert_eq!(addresses(at, Some("eglise 4")).await, ["Église Street 4"]);
    assert_eq!(addresses(at, None).await, ["Église Street 4"]);
    assert_eq!(search(at, Some("eglise 9")).await.1["places"][0]["approximate"], true);
    assert_eq!(search(at, Some(&"é".repeat(100))).await, (200, json!({ "places": [] })));
    assert_eq!(search(at, Some(&"e".repeat(101))).await.0, 400);

    let rank = json!({ "name": "Eglise rank", "address": "Gate 2", "lat": 40.751, "lng": -73.98 });
    let abroad = json!({ "name": "Eglise abroad", "lat": 48.0, "lng": 2.0 });
    assert_eq!(
        set(at, "places", json!({ "places": [{ "name": "", "lat": 1, "lng": 1 }] })).await,
        400
    );
    assert_eq!(set(at, "places", json!({ "places": [rank, abroad] })).await, 200);
    let city = json!({
        "name": "Sampletown", "rings": [[[40, -75], [40, -73], [42, -74]]], "currency": "EUR",
        "languages": ["en"], "time_zone": "UTC",
    });
    assert_eq!(set(at, "city.1", city).await, 200);
    until("the search knows the documents", || async {
        addresses(at, Some("egl")).await == ["Eglise rank, Gate 2", "Église Street"]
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
    let node = node_with_block(&flag).await;
    let at = node.http();
    until("Photon responds in time", || async {
        addresses(at, Some("inn")).await == ["Far Inn, Mill Lane 2"]
    })
    .await;
    assert_eq!(addresses(at, Some("eglise 4")).await, ["Église Street 4"], "it hangs");
    assert_eq!(addresses(at, None).await, ["Église Street 4"], "it has no /reverse");
    node.stop().await;
    server.abort();
}

#[tokio::test]
async fn a_route_follows_the_streets_from_the_car_and_ends_with_the_ride() {
    let node = node_with_block("").await;
    let at = node.http();
    let place = |lat: f64, lng: f64| json!({ "lat": lat, "lng": lng });
    let (car, pickup) = (place(40.75, -73.979), place(40.75, -73.975));
    let (corner, destination) = (place(40.75, -73.97), place(40.755, -73.97));
    let ada = rider(at, "ada").await;
    let ride = json!({ "pickup": pickup, "destination": destination });
    let (_, booking) = insist(at, "POST", "/v1/bookings", &[("x-user-id", &ada)], ride).await;
    let path = format!("/v1/bookings/{}/route", text(&booking["booking_id"]));
    let route = get(at, &path).await;
    let line = route["line"].as_array().unwrap();
    assert_eq!((line.first(), line.last()), (Some(&pickup), Some(&destination)));
    assert!(line.contains(&corner) && route["on_roads"] == true, "{route}");

    let dee = driver(at, "dee", 40.75, -73.979).await;
    let trip = text(&accept(at, &dee).await["trip_id"]);
    until("the line begins at the car", || async { get(at, &path).await["line"][0] == car }).await;
    let bob = rider(at, "bob").await;
    assert_eq!(insist(at, "GET", &path, &[("x-user-id", &bob)], Value::Null).await.0, 403);
    for step in ["start", "end"] {
        let path = format!("/v1/trips/{trip}/{step}");
        assert_eq!(insist(at, "POST", &path, &[("x-driver-id", &dee)], json!({})).await.0, 200);
    }
    assert_eq!(get(at, &path).await["line"], json!([]));
    node.stop().await;
}

#[tokio::test]
async fn a_car_has_a_short_call_sign() {
    let node = solo().await;
    let register = async |sign: &str| {
        let dee = json!({ "name": "dee", "vehicle": { "type": "SEDAN", "call_sign": sign } });
        let (status, driver) = insist(node.http(), "POST", "/v1/drivers", &[], dee).await;
        (status, driver["vehicle"]["call_sign"].clone())
    };
    assert_eq!(register(" Ö 42 ").await, (201, json!("Ö 42")));
    assert_eq!(register("").await, (201, Value::Null));
    assert_eq!(register("123456789").await.0, 400);
    node.stop().await;
}
