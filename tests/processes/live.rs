//! Operators watch the live map of three nodes.

use crate::support::nodes::{Cluster, LONG_OFFERS};
use api::sse::Parser;
use reqwest::Response;
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::time::Duration;
use testkit::{SQUARE, WAIT_TIMEOUT, eventually, north_of};
use tokio::time::{sleep, timeout};

/// The box around the square.
const CITY: &str = "box=40.70,-74.02,40.80,-73.93";
/// Time in which no further request may come.
const QUIET_PERIOD: Duration = Duration::from_secs(1);
/// The maps that one user gets of a node's 86.
const TABS_MAX: usize = 75;

/// A tab with the live map.
struct Tab {
    url: String,
    response: Response,
    parser: Parser,
}

impl Tab {
    /// Opens a tab. Returns the status if it is refused.
    async fn open(cluster: &Cluster, node: u64, query: &str) -> Result<Self, u16> {
        let url = format!("http://{}/v1/live?{query}", cluster.http(node));
        let response = Self::connect(&url).await?;
        Ok(Self { url, response, parser: Parser::for_live_map() })
    }

    async fn connect(url: &str) -> Result<Response, u16> {
        let client = reqwest::Client::builder().no_proxy().build().unwrap();
        let response = client.get(url).send().await.unwrap();
        let status = response.status().as_u16();
        if status == 200 { Ok(response) } else { Err(status) }
    }

    /// Returns the data of the next event with this name. A stream ends after a minute, and the tab
    /// opens the next one.
    async fn next(&mut self, name: &str) -> Value {
        let reading = async {
            loop {
                if let Some(event) = self.parser.pop_named(name) {
                    return serde_json::from_str::<Value>(&event.data).unwrap();
                }
                if let Some(chunk) = self.response.chunk().await.unwrap() {
                    self.parser.push(std::str::from_utf8(&chunk).unwrap().as_bytes()).unwrap();
                } else {
                    self.response = Self::connect(&self.url).await.unwrap();
                }
            }
        };
        let event = timeout(WAIT_TIMEOUT, reading).await;
        event.unwrap_or_else(|_| panic!("no event {name} within {WAIT_TIMEOUT:?}"))
    }

    /// Waits until a driver's car is on the map with this state, and returns where it is going. The
    /// driver sends positions meanwhile.
    async fn wait_for_car(&mut self, cluster: &Cluster, driver: &str, state: char) -> Value {
        eventually(&format!("{driver} is on the map as {state}"), async || {
            cluster.ping(driver, SQUARE).await;
            let cars = self.next("cars").await;
            let ids = cars["id"].as_array().unwrap().iter();
            let places = ids.enumerate().filter(|(_, id)| driver.ends_with(id.as_str().unwrap()));
            let places: Vec<usize> = places.map(|(place, _)| place).collect();
            assert!(places.len() < 2, "a driver is on the map twice: {cars}");
            let place = *places.first()?;
            let states = cars["state"].as_str().unwrap();
            (states.chars().nth(place) == Some(state)).then(|| cars["to"][place].clone())
        })
        .await
    }
}

/// Returns how often the nodes were queried for their part of the map.
async fn query_count(cluster: &Cluster) -> u64 {
    let mut sum = 0;
    for node in cluster.running() {
        let metrics = cluster.get(node, "/metrics").await.expect(200);
        let series = "hansom_actor_requests_total{request=\"GetMapView\"";
        let lines = metrics.text.lines().filter(|line| line.starts_with(series));
        let counts = lines.filter_map(|line| line.rsplit(' ').next()?.parse::<u64>().ok());
        sum += counts.sum::<u64>();
    }
    sum
}

#[tokio::test]
async fn the_map_shows_what_cars_do_and_costs_nothing_while_it_is_closed() {
    let cluster = Cluster::start(3, &[LONG_OFFERS]).await;
    // The harness polls the partitions until the cluster is up, which sends the same query.
    let at_start = query_count(&cluster).await;
    let dee = cluster.free_driver_at(1, "dee", SQUARE).await;
    let ada = cluster.rider_at(2, "ada").await;
    let bea = cluster.rider_at(3, "bea").await;
    assert_eq!(query_count(&cluster).await, at_start, "no tab is open");

    let mut tab = Tab::open(&cluster, 3, CITY).await.unwrap();
    assert_eq!(tab.wait_for_car(&cluster, &dee, 'F').await, Value::Null);
    cluster.book(&ada, SQUARE).await;
    assert_eq!(tab.wait_for_car(&cluster, &dee, 'O').await, Value::Null);
    let trip = cluster.accept(&dee).await;
    let pickup = tab.wait_for_car(&cluster, &dee, 'P').await;
    cluster.step(&dee, &trip, &["arrive", "start"]).await;
    let destination = tab.wait_for_car(&cluster, &dee, 'R').await;
    assert_eq!(pickup[0], destination[0], "the ride goes north");
    assert!(pickup[1].as_i64() < destination[1].as_i64(), "{pickup} to {destination}");
    // No car is free, so this booking waits.
    let waiting = cluster.book(&bea, north_of(SQUARE, 500.0)).await;
    eventually("the waiting booking is on the map", async || {
        let bookings = tab.next("bookings").await;
        let ids = bookings["id"].as_array().unwrap();
        ids.iter().any(|id| waiting.ends_with(id.as_str().unwrap())).then_some(())
    })
    .await;
    eventually("each cell has an owner that responds", async || {
        let cells = tab.next("cells").await;
        let mut cells = cells["cells"].as_array().unwrap().iter();
        cells.all(|cell| cell["owner"].is_string()).then_some(())
    })
    .await;
    cluster.step(&dee, &trip, &["pause"]).await;
    tab.wait_for_car(&cluster, &dee, 'R').await;

    drop(tab);
    eventually("no node is queried after the tab has closed", async || {
        let before = query_count(&cluster).await;
        sleep(QUIET_PERIOD).await;
        (query_count(&cluster).await == before).then_some(())
    })
    .await;
}

#[tokio::test]
async fn the_map_has_the_cars_that_a_search_finds() {
    let cluster = Cluster::start(3, &[]).await;
    // They stand in a line of 9 km, which crosses cells of several ring keys.
    let mut drivers = Vec::new();
    for (number, node) in (1..=3).cycle().take(7).enumerate() {
        let at = north_of(SQUARE, 1_500.0 * number as f64 - 5_000.0);
        drivers.push((cluster.free_driver_at(node, &format!("cab{number}"), at).await, at));
    }
    let nearby = format!("/v1/nearby?lat={}&lng={}&radius_m=8000", SQUARE.0, SQUARE.1);
    let mut tab = Tab::open(&cluster, 2, CITY).await.unwrap();
    eventually("the search finds all cars, and the map has the same", async || {
        for (driver, at) in &drivers {
            cluster.ping(driver, *at).await;
        }
        let found = cluster.get(cluster.any(), &nearby).await.json;
        let found = found["drivers"].as_array()?.iter();
        let found: BTreeSet<&str> =
            found.filter_map(|it| it["driver_id"].as_str()?.strip_prefix("drv_")).collect();
        let cars = tab.next("cars").await;
        let shown: BTreeSet<&str> =
            cars["id"].as_array()?.iter().filter_map(Value::as_str).collect();
        (found.len() == drivers.len() && shown == found).then_some(())
    })
    .await;
}

#[tokio::test]
async fn a_killed_node_is_marked_and_a_map_beyond_the_users_share_is_refused() {
    let mut cluster = Cluster::start(3, &[]).await;
    let watched = 3;
    let mut tabs = Vec::new();
    for _ in 0..TABS_MAX {
        tabs.push(Tab::open(&cluster, watched, CITY).await.unwrap());
    }
    let refused = Tab::open(&cluster, watched, CITY).await.err();
    assert_eq!(refused, Some(429));
    let mut tab = Tab::open(&cluster, watched, "layers=nodes").await.unwrap();
    drop(tabs);
    eventually("a closed tab makes room", async || Tab::open(&cluster, watched, CITY).await.ok())
        .await;

    let victim = 1;
    let all = |event: &Value, field: fn(&Value) -> bool| -> Vec<bool> {
        event["nodes"].as_array().unwrap().iter().map(field).collect()
    };
    eventually("all nodes respond", async || {
        let responses = all(&tab.next("nodes").await, |node| node["lag_ms"].is_u64());
        (responses == [true; 3]).then_some(())
    })
    .await;
    cluster.kill(victim);
    let event = eventually("the killed node is marked", async || {
        let event = tab.next("nodes").await;
        let alive = all(&event, |node| node["alive"] == true);
        (alive == [false, true, true]).then_some(event)
    })
    .await;
    let warnings = event["warnings"].as_array().unwrap();
    let about = |warning: &Value| (warning["kind"].clone(), warning["node"].clone());
    let missing = (json!("NODE_MISSING"), json!("n1"));
    assert!(warnings.iter().any(|warning| about(warning) == missing), "{warnings:?}");
    // Each of the others takes over partitions.
    let takeovers = eventually("the partitions have new leaders", async || {
        let event = tab.next("nodes").await;
        let led = |it: &Value| it["leader"].is_string() && it["leader"] != "n1";
        let all_led = event["partitions"].as_array().unwrap().iter().all(led);
        let takeovers = event["takeovers"].as_array().unwrap().clone();
        (all_led && !takeovers.is_empty()).then_some(takeovers)
    })
    .await;
    for takeover in takeovers {
        assert!(takeover["gap_ms"].as_u64().is_some_and(|gap_ms| gap_ms > 0), "{takeover}");
    }
}
