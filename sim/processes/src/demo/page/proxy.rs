//! Forwards requests to a living node, and the responses as they arrive. If a node fails before it
//! responds, the next one is tried.

use api::Problem;
use axum::Json;
use axum::body::{Body, Bytes, to_bytes};
use axum::http::request::Parts;
use axum::http::uri::PathAndQuery;
use axum::http::{HeaderValue, StatusCode, header, response};
use axum::response::{IntoResponse, Response};
use proto::Code;
use serde_json::{Map, Value};
use sim_harness::clients::addresses::NodeAddresses;
use std::net::SocketAddr;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;
use tokio::time::timeout;

/// The longest body of a request, in bytes. It is stored, so that another node can get it too.
const BODY_MAX: usize = 2 << 20;
/// The longest configuration of the page, in bytes. It has some hundred.
const CONFIG_MAX: usize = 64 << 10;
/// How long it may take to open a connection. On one machine it takes less than a millisecond.
const CONNECT_TIMEOUT: Duration = Duration::from_millis(500);
/// How long a node may take until its response begins. A node itself gives up after ten seconds.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(12);
/// When a refused client may try again, in milliseconds.
const RETRY_MS: u32 = 1_000;

/// The paths of the pages that nodes serve.
const PAGES: [&str; 5] = ["/console", "/ride", "/drive", "/track", "/pay"];

/// Headers that concern a single connection, and those that depend on the node's address.
const DROPPED_REQUEST_HEADERS: [&str; 10] = [
    // The proxy rewrites `config.json`, which must therefore arrive uncompressed.
    "accept-encoding",
    "connection",
    "content-length",
    "host",
    "keep-alive",
    "origin",
    "te",
    "trailer",
    "transfer-encoding",
    "upgrade",
];
/// Headers of responses that concern a single connection.
const DROPPED_RESPONSE_HEADERS: [&str; 5] =
    ["connection", "keep-alive", "trailer", "transfer-encoding", "upgrade"];

/// The way to the nodes.
#[derive(Debug)]
pub(super) struct Proxy {
    http: reqwest::Client,
    /// `None` until the nodes are started.
    nodes: OnceLock<NodeAddresses>,
    /// The node index of the node that responded last.
    last: AtomicUsize,
    /// `None` until the city is open for visitors.
    visitor: OnceLock<Value>,
}

/// Why there is no response.
enum ForwardError {
    /// The node did not get the request.
    NotSent,
    /// The node may have executed the request.
    Sent,
}

impl Proxy {
    pub(super) fn new() -> reqwest::Result<Self> {
        let http = reqwest::Client::builder()
            .no_proxy()
            .redirect(reqwest::redirect::Policy::none())
            .connect_timeout(CONNECT_TIMEOUT)
            // An old connection to a killed node would fail only after the request was sent.
            .pool_max_idle_per_host(0)
            .build()?;
        Ok(Self {
            http,
            nodes: OnceLock::new(),
            last: AtomicUsize::new(0),
            visitor: OnceLock::new(),
        })
    }

    /// Forwards requests to these nodes from now on. Later calls change nothing.
    pub(super) fn forward_to(&self, nodes: NodeAddresses) {
        let _has_some = self.nodes.set(nodes);
    }

    pub(super) fn set_visitor(&self, visitor: Value) {
        let _has_one = self.visitor.set(visitor);
    }

    /// Returns the response of a living node. The node that responded last is tried first.
    pub(super) async fn forward(&self, parts: Parts, body: Body) -> Response {
        let Ok(body) = to_bytes(body, BODY_MAX).await else {
            let detail = "the body is longer than 2 MiB, or did not arrive; nothing was forwarded";
            return refusal(StatusCode::PAYLOAD_TOO_LARGE, Code::TooLarge, detail);
        };
        let may_repeat = parts.method.is_safe() || parts.headers.contains_key("idempotency-key");
        let node_indexes = self.nodes.get().map_or(0, NodeAddresses::node_count);
        let first = self.last.load(Ordering::Relaxed);
        for turn in 0..node_indexes {
            let node_index = (first + turn) % node_indexes;
            let Some(node) = self.nodes.get().map(|nodes| nodes.at(node_index)) else { break };
            match self.request(node, &parts, body.clone()).await {
                // A starting node has no page yet, but another one may have it.
                Ok(response)
                    if response.status() == StatusCode::SERVICE_UNAVAILABLE
                        && PAGES.iter().any(|page| parts.uri.path().starts_with(page)) => {}
                Ok(response) => {
                    self.last.store(node_index, Ordering::Relaxed);
                    return browser_response(parts.uri.path(), response, self.visitor.get()).await;
                }
                Err(ForwardError::Sent) if !may_repeat => {
                    let detail = "the node died before it responded; the change may have happened";
                    return refusal(StatusCode::SERVICE_UNAVAILABLE, Code::Retry, detail);
                }
                Err(ForwardError::Sent | ForwardError::NotSent) => {}
            }
        }
        let detail = "no node of the demo responds; try again in a second";
        refusal(StatusCode::SERVICE_UNAVAILABLE, Code::NotReady, detail)
    }

    async fn request(
        &self,
        node: SocketAddr,
        parts: &Parts,
        body: Bytes,
    ) -> Result<reqwest::Response, ForwardError> {
        let path = parts.uri.path_and_query().map_or("/", PathAndQuery::as_str);
        let mut headers = parts.headers.clone();
        for name in DROPPED_REQUEST_HEADERS {
            headers.remove(name);
        }
        let request = self.http.request(parts.method.clone(), format!("http://{node}{path}"));
        match timeout(RESPONSE_TIMEOUT, request.headers(headers).body(body).send()).await {
            Ok(Ok(response)) => Ok(response),
            Ok(Err(error)) if error.is_connect() || error.is_builder() => {
                Err(ForwardError::NotSent)
            }
            Ok(Err(_)) | Err(_) => Err(ForwardError::Sent),
        }
    }
}

/// Returns a node's response for the browser. The body follows as it arrives.
async fn browser_response(
    path: &str,
    response: reqwest::Response,
    visitor: Option<&Value>,
) -> Response {
    let response: axum::http::Response<reqwest::Body> = response.into();
    let (mut head, body) = response.into_parts();
    for name in DROPPED_RESPONSE_HEADERS {
        head.headers.remove(name);
    }
    let body = Body::new(body);
    if path.ends_with("/config.json") && head.status.is_success() {
        return demo_config(head, body, visitor).await;
    }
    Response::from_parts(head, body)
}

/// Returns the configuration of the page, changed so that it shows the demo.
async fn demo_config(mut head: response::Parts, body: Body, visitor: Option<&Value>) -> Response {
    let Ok(text) = to_bytes(body, CONFIG_MAX).await else {
        let detail = "the node died during its response; try again";
        return refusal(StatusCode::SERVICE_UNAVAILABLE, Code::Retry, detail);
    };
    let Ok(mut config) = serde_json::from_slice::<Map<String, Value>>(&text) else {
        return Response::from_parts(head, text.into());
    };
    config.insert("demo".to_owned(), true.into());
    config.extend(visitor.map(|visitor| ("visitor".to_owned(), visitor.clone())));
    // Both belong to the node's version.
    head.headers.remove(header::CONTENT_LENGTH);
    head.headers.remove(header::ETAG);
    Response::from_parts(head, Value::Object(config).to_string().into())
}

/// Returns an error as nodes write it.
pub(super) fn refusal(status: StatusCode, code: Code, detail: &str) -> Response {
    let retryable = code.retryable();
    let problem = Problem {
        kind: format!("urn:hansom:{}", code.as_str().to_ascii_lowercase().replace('_', "-")),
        title: code.meaning().trim().to_owned(),
        status: status.as_u16(),
        code: code.as_str().to_owned(),
        detail: detail.to_owned(),
        retryable,
        retry_after_ms: retryable.then_some(RETRY_MS),
        ..Problem::default()
    };
    let mut response = (status, Json(problem)).into_response();
    let headers = response.headers_mut();
    headers.insert(header::CONTENT_TYPE, HeaderValue::from_static("application/problem+json"));
    if retryable {
        headers.insert(header::RETRY_AFTER, HeaderValue::from_static("1"));
        // A browser that opens the page before the nodes are ready loads it again.
        headers.insert(header::REFRESH, HeaderValue::from_static("1"));
    }
    response
}
