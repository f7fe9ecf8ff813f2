//! Web apps on other hosts, which `--web-origins` lists. Browsers let them use the API only if its
//! responses say so (Cross-Origin Resource Sharing). The apps send tokens, never cookies.

use crate::web_origin::WebOrigin;
use axum::http::{HeaderName, HeaderValue, Method};
use std::time::Duration;
use tower_http::cors::{AllowOrigin, CorsLayer};

/// How long browsers remember the response to a preflight request. This is the maximum of Chromium.
const MAX_AGE: Duration = Duration::from_hours(2);
/// The request headers that apps may send, besides those that browsers always allow.
const ALLOWED_HEADERS: [&str; 15] = [
    "authorization",
    "content-type",
    "idempotency-key",
    "if-match",
    "if-none-match",
    "last-event-id",
    "traceparent",
    "tracestate",
    "x-app-version",
    "x-backup",
    "x-driver-id",
    "x-idempotency-key",
    "x-step-age-ms",
    "x-trace-id",
    "x-user-id",
];
/// The response headers that apps may read, besides those that browsers always show.
const EXPOSED_HEADERS: [&str; 7] = [
    "etag",
    "retry-after",
    "x-hansom-hops",
    "x-hansom-node",
    "x-hansom-served-by",
    "x-hansom-stale",
    "x-trace-id",
];

/// Responds to preflight requests, and adds the headers to all other responses, also to errors.
/// Pages of other origins get no permission, and [`super::origin_check`] refuses their requests.
pub fn layer(origins: &[WebOrigin]) -> CorsLayer {
    let origins = origins.iter().filter_map(|it| HeaderValue::from_str(it.as_str()).ok());
    CorsLayer::new()
        .allow_origin(AllowOrigin::list(origins))
        .allow_methods([Method::GET, Method::POST, Method::PUT, Method::PATCH, Method::DELETE])
        .allow_headers(ALLOWED_HEADERS.map(HeaderName::from_static))
        .expose_headers(EXPOSED_HEADERS.map(HeaderName::from_static))
        .max_age(MAX_AGE)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeSet;

    #[test]
    fn apps_may_send_each_header_of_the_document() {
        let document = include_str!("../../../api/fixtures/openapi.json");
        let document: serde_json::Value = serde_json::from_str(document).unwrap();
        let paths = document["paths"].as_object().unwrap().values();
        let operations = paths.flat_map(|path| path.as_object().unwrap().values());
        let parameters = operations.filter_map(|it| it["parameters"].as_array()).flatten();
        let headers = parameters.filter(|it| it["in"] == "header");
        let names = headers.map(|it| it["name"].as_str().unwrap().to_ascii_lowercase());
        let names: BTreeSet<String> = names.collect();
        assert!(names.contains("idempotency-key"), "{names:?}");
        // Only payment services send signatures, and they are no web pages.
        let sent = names.iter().filter(|name| !name.ends_with("-signature"));
        let missing = sent.filter(|name| !ALLOWED_HEADERS.contains(&name.as_str()));
        assert_eq!(missing.collect::<Vec<_>>(), Vec::<&String>::new());
    }
}
