//! Tests of web apps on other hosts: what a node permits them, and that it refuses all others.

use crate::support::{Disks, alone, insist, request, start, until_ready};
use proto::RiderId;
use serde_json::Value;
use std::net::SocketAddr;

const APP: &str = "https://app.example.com";
const OTHER: &str = "https://evil.example";

async fn preflight(at: SocketAddr, origin: &str) -> reqwest::Response {
    let headers = [
        ("origin", origin),
        ("access-control-request-method", "POST"),
        ("access-control-request-headers", "authorization,idempotency-key"),
    ];
    request(at, "OPTIONS", "/v1/riders", &headers, "").await
}

#[tokio::test]
async fn only_listed_apps_get_permission_also_to_read_errors() {
    let node = start(alone(&format!("--web-origins {APP}")), &Disks::default(), 1).await;
    let at = node.http();
    until_ready(at).await;

    let permitted = preflight(at, APP).await;
    assert_eq!(permitted.status(), 200);
    let header = |name: &str| permitted.headers()[name].to_str().unwrap();
    assert_eq!(header("access-control-allow-origin"), APP);
    assert_eq!(header("access-control-max-age"), "7200");
    assert!(header("access-control-allow-methods").contains("PATCH"));
    assert!(header("access-control-allow-headers").contains("idempotency-key"));
    assert!(header("vary").contains("origin"));
    assert!(!permitted.headers().contains_key("access-control-allow-credentials"));
    let refused = preflight(at, OTHER).await;
    assert!(!refused.headers().contains_key("access-control-allow-origin"));

    let nobody = format!("/v1/riders/{}", RiderId::of_name("ada"));
    let missing = request(at, "GET", &nobody, &[("origin", APP)], "").await;
    assert_eq!(missing.status(), 404);
    assert_eq!(missing.headers()["access-control-allow-origin"], APP);
    let shown = missing.headers()["access-control-expose-headers"].to_str().unwrap();
    assert!(shown.contains("retry-after") && shown.contains("x-trace-id"), "{shown}");

    // Browsers send some requests of foreign pages without a preflight request.
    let ada = r#"{"name":"ada","external_id":"ada"}"#;
    let foreign = request(at, "POST", "/v1/riders", &[("origin", OTHER)], ada).await;
    assert_eq!(foreign.status(), 403);
    let detail: Value = foreign.json().await.unwrap();
    assert!(detail["detail"].as_str().unwrap().contains("--web-origins"), "{detail}");
    assert_eq!(insist(at, "GET", &nobody, &[], Value::Null).await.0, 404, "nothing has changed");
    let own = format!("http://{at}");
    for origin in [APP, &own] {
        let made = request(at, "POST", "/v1/riders", &[("origin", origin)], ada).await;
        assert_eq!(made.status(), 201, "{origin}");
    }
    node.stop().await;
}
