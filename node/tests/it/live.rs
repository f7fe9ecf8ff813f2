//! Tests of the live map on one node.

use crate::support::solo;
use api::sse::Parser;
use serde_json::Value;
use testkit::read_stream_until;

#[tokio::test]
async fn a_tab_gets_the_events_that_it_names() {
    let node = solo("").await;
    node.free_driver("bob", (40.75, -73.98)).await;
    let city = "/v1/live?box=40.70,-74.02,40.80,-73.93&layers=cars,bookings";
    let mut map = node.request(&format!("GET {city}")).stream().await;
    assert_eq!(map.status(), 200);
    assert_eq!(map.headers()["content-type"], "text/event-stream");
    let events = read_stream_until(&mut map, "\"state\":\"F\"").await;
    assert!(events.contains("event: extent") && !events.contains("event: nodes"), "{events}");
    // Without a box there is no map.
    let mut nodes = node.request("GET /v1/live").stream().await;
    let events = read_stream_until(&mut nodes, "event: nodes").await;
    let mut parser = Parser::for_live_map();
    parser.push(events.as_bytes()).unwrap();
    let extent: Value = serde_json::from_str(&parser.pop().unwrap().data).unwrap();
    let edge = |name: &str| extent[name].as_f64().unwrap();
    assert!(edge("south") < 40.75 && edge("north") > 40.75, "{extent}");
    assert!(edge("west") < -73.98 && edge("east") > -73.98, "{extent}");
    read_stream_until(&mut nodes, "\"requests\":").await;
    drop((map, nodes));
    node.stop().await;
}

#[tokio::test]
async fn a_map_needs_a_valid_box_and_known_layers() {
    let node = solo("").await;
    let paths = [
        "/v1/live?box=1,2,3",
        "/v1/live?box=2,1,1,2",
        "/v1/live?layers=drivers",
        "/v1/live?zoom=3",
    ];
    for path in paths {
        node.get(path).await.problem(400, "BAD_REQUEST");
    }
    node.stop().await;
}
