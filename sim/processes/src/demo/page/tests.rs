//! The page in front of small servers that stand in for nodes.

use super::*;
use crate::nodes::takeover::FirstSuccess;
use api::sse::Parser;
use axum::Json;
use axum::body::Body;
use axum::http::HeaderMap;
use axum::routing::{get, post};
use forwarding::clock::SystemClock;
use futures_util::stream;
use http_server::check_local;
use serde_json::{Value, json};
use tokio::io::AsyncReadExt;
use tokio::sync::{Mutex, mpsc};
use tokio::time::timeout;

/// Fails a test whose response does not arrive as a stream.
const TIMEOUT: Duration = Duration::from_secs(10);

/// Serves a router at a free port.
async fn node_with(router: Router) -> SocketAddr {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.unwrap();
    let address = listener.local_addr().unwrap();
    tokio::spawn(async move { axum::serve(listener, router).await });
    address
}

/// Returns the address of a node that is not running.
async fn dead_node() -> SocketAddr {
    TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.unwrap().local_addr().unwrap()
}

/// Returns the address of a node that always dies when it has received a request.
async fn dying_node() -> SocketAddr {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.unwrap();
    let address = listener.local_addr().unwrap();
    tokio::spawn(async move {
        while let Ok((mut stream, _)) = listener.accept().await {
            let _received = stream.read(&mut [0; 4_096]).await;
        }
    });
    address
}

async fn page_of(nodes: &[SocketAddr]) -> DemoPage {
    let timeline = Timeline::new(Arc::new(SystemClock::new()));
    let free = PageAddress::At((Ipv4Addr::LOCALHOST, 0).into());
    let page = DemoPage::open(free, check_local, timeline).await.unwrap();
    if !nodes.is_empty() {
        page.show(NodeAddresses::new(nodes.to_vec()));
    }
    page
}

fn request(page: &DemoPage, method: reqwest::Method, path: &str) -> reqwest::RequestBuilder {
    let browser = reqwest::Client::builder().no_proxy().build().unwrap();
    browser.request(method, format!("http://{}{path}", page.address))
}

async fn read(page: &DemoPage, path: &str) -> (u16, Value) {
    let response = request(page, reqwest::Method::GET, path).send().await.unwrap();
    (response.status().as_u16(), response.json().await.unwrap())
}

#[tokio::test]
async fn only_the_page_itself_and_local_programs_reach_the_nodes() {
    let echo = async |headers: HeaderMap| {
        let host = headers["host"].to_str().unwrap().to_owned();
        Json(json!({ "host": host, "origin": headers.contains_key("origin") }))
    };
    let node = node_with(Router::new().route("/v1/cluster", get(echo))).await;
    let page = page_of(&[node]).await;
    let own = format!("http://{}", page.address);
    let elsewhere = format!("evil.example:{}", page.address.port());
    for (name, value, status) in [
        ("accept", "*/*", 200),
        ("origin", own.as_str(), 200),
        ("origin", "https://evil.example", 403),
        ("host", elsewhere.as_str(), 403),
        ("x-forwarded-for", "203.0.113.9", 403),
    ] {
        let requested = request(&page, reqwest::Method::GET, "/v1/cluster").header(name, value);
        let response = requested.send().await.unwrap();
        assert_eq!(response.status().as_u16(), status, "{name}: {value}");
        let body: Value = response.json().await.unwrap();
        if status == 200 {
            assert_eq!(body, json!({ "host": node.to_string(), "origin": false }), "{name}");
        } else {
            assert_eq!(body["code"], "FORBIDDEN", "{body}");
        }
    }
    let foreign = request(&page, reqwest::Method::GET, "/demo/events");
    let response = foreign.header("origin", "https://evil.example").send().await.unwrap();
    assert_eq!(response.status().as_u16(), 403);
    assert!(!page.timeline().was_open());
}

#[tokio::test]
async fn a_response_arrives_piece_by_piece() {
    let (pieces, to_send) = mpsc::channel::<&'static str>(1);
    let to_send = Arc::new(Mutex::new(to_send));
    let live = move || {
        let pieces = stream::unfold(Arc::clone(&to_send), |to_send| async move {
            let piece = to_send.lock().await.recv().await?;
            Some((Ok::<_, !>(piece), to_send))
        });
        std::future::ready(Body::from_stream(pieces))
    };
    let page = page_of(&[node_with(Router::new().route("/v1/live", get(live))).await]).await;
    let mut response = request(&page, reqwest::Method::GET, "/v1/live").send().await.unwrap();
    for piece in ["event: extent", "event: cars"] {
        pieces.send(piece).await.unwrap();
        let arrived =
            timeout(TIMEOUT, response.chunk()).await.expect("it is not held back").unwrap();
        assert_eq!(arrived.unwrap(), piece.as_bytes());
    }
    drop(pieces);
    assert_eq!(timeout(TIMEOUT, response.chunk()).await.unwrap().unwrap(), None);
}

#[tokio::test]
async fn another_node_responds_for_a_dead_one_and_without_any_the_page_says_when_to_return() {
    let config = async || Json(json!({ "build": "1a2b3c4d", "demo": false, "streets": true }));
    let node = node_with(Router::new().route("/console/config.json", get(config))).await;
    let page = page_of(&[dead_node().await, dying_node().await, node]).await;
    let expected = json!({ "build": "1a2b3c4d", "demo": true, "streets": true });
    assert_eq!(read(&page, "/console/config.json").await, (200, expected));
    for page in [page_of(&[]).await, page_of(&[dead_node().await]).await] {
        let response = request(&page, reqwest::Method::GET, "/console/").send().await.unwrap();
        assert_eq!(response.status().as_u16(), 503);
        for name in ["retry-after", "refresh"] {
            assert_eq!(response.headers()[name], "1", "{name}");
        }
        let problem: Value = response.json().await.unwrap();
        assert_eq!((&problem["code"], &problem["retryable"]), (&json!("NOT_READY"), &json!(true)));
    }
}

#[tokio::test]
async fn a_change_that_may_have_happened_is_repeated_only_with_its_key() {
    let book = async |headers: HeaderMap, body: String| {
        let key = headers["idempotency-key"].to_str().unwrap().to_owned();
        Json(json!({ "key": key, "body": body }))
    };
    let node = node_with(Router::new().route("/v1/bookings", post(book))).await;
    let page = page_of(&[dying_node().await, node]).await;
    let sent = || request(&page, reqwest::Method::POST, "/v1/bookings").body("a ride");
    let response = sent().send().await.unwrap();
    assert_eq!(response.status().as_u16(), 503);
    assert_eq!(response.json::<Value>().await.unwrap()["code"], "RETRY");
    let response = sent().header("idempotency-key", "k1").send().await.unwrap();
    let body: Value = response.json().await.unwrap();
    assert_eq!(body, json!({ "key": "k1", "body": "a ride" }));
}

#[tokio::test]
async fn a_tab_that_opens_late_gets_all_events_of_the_run() {
    let page = page_of(&[]).await;
    assert!(page.url().starts_with("http://localhost:") && page.url().ends_with("/console/"));
    let timeline = page.timeline();
    timeline.start(40.0, &[vec!["n1".to_owned()]], "a town");
    timeline.failover("n1", &FirstSuccess { group: 7, after_ms: None });
    timeline.failover("n1", &FirstSuccess { group: 8, after_ms: Some(830) });
    let mut response = request(&page, reqwest::Method::GET, "/demo/events").send().await.unwrap();
    assert_eq!(response.headers()["content-type"], "text/event-stream");
    let (mut parser, mut events) = (Parser::default(), Vec::new());
    while events.len() < 2 {
        let piece = timeout(TIMEOUT, response.chunk()).await.unwrap().unwrap().unwrap();
        parser.push(std::str::from_utf8(&piece).unwrap().as_bytes()).unwrap();
        events.extend(std::iter::from_fn(|| parser.pop()));
    }
    let names: Vec<&str> = events.iter().map(|event| event.name.as_str()).collect();
    // A partition that does not respond has no event.
    assert_eq!(names, ["start", "failover"], "{events:?}");
    assert!(events[1].data.contains(r#""partition":8,"node":"n1","gap_ms":830"#), "{events:?}");
    assert!(timeline.was_open());
}

#[tokio::test]
async fn a_visitor_kills_one_node_for_each_offer_and_other_sites_kill_none() {
    let page = page_of(&[]).await;
    let kill = |node| request(&page, reqwest::Method::POST, &format!("/demo/kill/{node}"));
    let status = async |request: reqwest::RequestBuilder| request.send().await.unwrap().status();
    assert_eq!(status(kill("n1")).await, 409, "the checked run is not over");
    let chosen = page.offer_kill(vec!["n1".into(), "n4".into()]);
    assert_eq!(status(kill("n1").header("origin", "http://evil.example")).await, 403);
    assert_eq!(status(kill("n2")).await, 404);
    assert_eq!(status(kill("n4")).await, 204);
    assert_eq!(chosen.await, Ok(1));
    assert_eq!(status(kill("n1")).await, 409, "n4 is not back yet");
}
