//! Tests of web apps on other hosts: what a node permits them, and that it refuses all others.

use crate::firm::{Firm, PUBLIC_URL};
use crate::support::solo;
use proto::RiderId;
use testkit::{Client, Response};

const APP: &str = "https://app.example.com";
const OTHER: &str = "https://evil.example";

async fn preflight(node: &Client, origin: &str) -> Response {
    node.request("OPTIONS /v1/riders")
        .header("origin", origin)
        .header("access-control-request-method", "POST")
        .header("access-control-request-headers", "authorization,idempotency-key")
        .send()
        .await
}

#[tokio::test]
async fn only_listed_apps_get_permission_also_to_read_errors() {
    let node = solo(&format!("--web-origins {APP}")).await;

    let permitted = preflight(&node, APP).await;
    assert_eq!(permitted.status, 200);
    let header = |name: &str| permitted.header(name);
    assert_eq!(header("access-control-allow-origin"), APP);
    assert_eq!(header("access-control-max-age"), "7200");
    assert!(header("access-control-allow-methods").contains("PATCH"));
    assert!(header("access-control-allow-headers").contains("idempotency-key"));
    assert!(header("vary").contains("origin"));
    assert!(!permitted.headers.contains_key("access-control-allow-credentials"));
    let refused = preflight(&node, OTHER).await;
    assert!(!refused.headers.contains_key("access-control-allow-origin"));

    let nobody = format!("/v1/riders/{}", RiderId::of_name("ada"));
    let missing = node.with_header("origin", APP).get(&nobody).await;
    assert_eq!(missing.status, 404);
    assert_eq!(missing.header("access-control-allow-origin"), APP);
    let shown = missing.header("access-control-expose-headers");
    assert!(shown.contains("retry-after") && shown.contains("x-trace-id"), "{shown}");

    // Browsers send some requests of foreign pages without a preflight request.
    let ada = r#"{"name":"ada","external_id":"ada"}"#;
    let foreign =
        node.with_header("origin", OTHER).request("POST /v1/riders").body(ada).send_as_is().await;
    foreign.refused(403, "--web-origins");
    assert_eq!(node.get(&nobody).await.status, 404, "nothing has changed");
    let own = format!("http://{}", node.address);
    for origin in [APP, &own] {
        let made = node
            .with_header("origin", origin)
            .request("POST /v1/riders")
            .body(ada)
            .send_as_is()
            .await;
        assert_eq!(made.status, 201, "{origin}");
    }
    node.stop().await;
}

/// nginx puts the name of its upstream into `Host`, unless it is told otherwise.
#[tokio::test]
async fn the_firms_own_address_is_no_other_origin_behind_a_proxy() {
    let firm = Firm::open("").await;
    let proxied = firm.operator().with_header("host", "hansom");
    for (origin, status) in [(PUBLIC_URL, 200), ("http://taxi.example", 403), (OTHER, 403)] {
        let page = proxied.with_header("origin", origin);
        assert_eq!(page.request("GET /v1/cluster").send_as_is().await.status, status, "{origin}");
        let emergencies = page.at(firm.node.inner.sos());
        assert_eq!(
            emergencies.request("GET /v1/sos").send_as_is().await.status,
            status,
            "{origin}"
        );
    }
    firm.node.stop().await;
}
