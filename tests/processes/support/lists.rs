//! Reads the lists of operators.

use crate::support::nodes::Cluster;
use serde_json::Value;
use testkit::eventually;

/// Reads a list page by page, each page from another node. Between two pages, `meanwhile` runs.
/// Returns `None` if a part is missing, because a partition changes its leader.
pub(crate) async fn complete(
    cluster: &Cluster,
    kind: &str,
    query: &str,
    meanwhile: impl AsyncFn(),
) -> Option<Vec<Value>> {
    let mut entries = Vec::new();
    let mut cursor = String::new();
    loop {
        let path = format!("/v1/{kind}?{query}{cursor}");
        let page = cluster.get(cluster.any(), &path).await.expect(200).json;
        if page["partial"] == true {
            return None;
        }
        entries.extend(page[kind].as_array().unwrap().iter().cloned());
        match page["next_cursor"].as_str() {
            Some(next) => cursor = format!("&cursor={next}"),
            None => return Some(entries),
        }
        meanwhile().await;
    }
}

/// Reads a whole list, such as `trips`.
pub(crate) async fn all(cluster: &Cluster, kind: &str, query: &str) -> Vec<Value> {
    eventually(&format!("the list of {kind} is complete"), async || {
        complete(cluster, kind, query, async || {}).await
    })
    .await
}
