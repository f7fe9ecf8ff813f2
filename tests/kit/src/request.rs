//! HTTP requests and responses, as a client uses them.

use crate::wait::{POLL_INTERVAL, WAIT_TIMEOUT, note_seen};
use reqwest::header::{HeaderMap, HeaderName, HeaderValue};
use reqwest::{Client, Method, RequestBuilder};
use serde_json::Value;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicU64, Ordering};
use tokio::time::{sleep, timeout};

/// Numbers the idempotency keys of requests that come without one.
static KEYS: AtomicU64 = AtomicU64::new(0);

fn is_key(header: &HeaderName) -> bool {
    header.as_str().ends_with("idempotency-key")
}

pub struct Request {
    what: String,
    request: RequestBuilder,
    /// Whether it can be sent again as it is.
    keyed: bool,
    /// The headers of its client, which count unless the request has its own.
    pub(crate) defaults: HeaderMap,
}

impl Request {
    pub fn new(client: &Client, to: SocketAddr, what: &str) -> Self {
        let (method, path) = what.split_once(' ').unwrap();
        let method = Method::from_bytes(method.as_bytes()).unwrap();
        let keyed = method != Method::POST;
        let request = client.request(method, format!("http://{to}{path}"));
        Self { what: format!("{what} at {to}"), request, keyed, defaults: HeaderMap::new() }
    }
    /// Adds a header. It takes the place of the client's header of that name.
    pub fn header(self, name: &str, value: impl AsRef<[u8]>) -> Self {
        let name: HeaderName = name.parse().unwrap();
        let keyed = self.keyed || is_key(&name);
        let value = HeaderValue::from_bytes(value.as_ref()).unwrap();
        Self { request: self.request.header(name, value), keyed, ..self }
    }
    pub fn rider(self, id: &str) -> Self {
        self.header("x-user-id", id)
    }
    pub fn driver(self, id: &str) -> Self {
        self.header("x-driver-id", id)
    }
    pub fn token(self, token: &str) -> Self {
        self.header("authorization", format!("Bearer {token}"))
    }
    pub fn key(self, key: &str) -> Self {
        self.header("idempotency-key", key)
    }
    pub fn json(self, body: &Value) -> Self {
        self.body(body.to_string())
    }
    pub fn body(mut self, body: impl Into<Vec<u8>>) -> Self {
        self.defaults.insert("content-type", HeaderValue::from_static("application/json"));
        Self { request: self.request.body(body.into()), ..self }
    }
    /// Retries the request as a phone does: with the same idempotency key, as long as the response
    /// calls for it. Fails if no response comes.
    pub async fn send(mut self) -> Response {
        if !self.keyed && !self.defaults.keys().any(is_key) {
            let key = format!("nobody's {}", KEYS.fetch_add(1, Ordering::Relaxed));
            self = self.key(&key);
        }
        self.send_as_is().await
    }
    /// Like [`Self::send`], but adds no idempotency key to a request that has none.
    pub async fn send_as_is(self) -> Response {
        let Self { what, request, keyed, defaults } = self;
        let mut last = None;
        let sending = async {
            loop {
                let request = request.try_clone().unwrap();
                let rpc = Self { what: what.clone(), request, keyed, defaults: defaults.clone() };
                let response = last.insert(rpc.send_once().await);
                if !response.is_retryable() {
                    return;
                }
                sleep(POLL_INTERVAL).await;
            }
        };
        let in_time = timeout(WAIT_TIMEOUT, sending).await;
        let last = last.unwrap_or_else(|| panic!("{what}: no response"));
        assert!(in_time.is_ok(), "{what}: still not served: {}", last.text);
        last
    }
    /// Sends the request once. Fails if no response comes.
    pub async fn send_once(self) -> Response {
        let what = self.what.clone();
        self.sent().await.unwrap_or_else(|error| panic!("{what}: {error:?}"))
    }
    /// Sends the request once and reads only the status, since some responses have no end.
    pub async fn status(self) -> u16 {
        self.stream().await.status().as_u16()
    }
    /// Sends the request once, and leaves it to the caller to read the body.
    pub async fn stream(self) -> reqwest::Response {
        let (client, request) = self.build().unwrap();
        client.execute(request).await.unwrap()
    }
    /// Sends the request once, to a node that may be down.
    pub async fn try_send(self) -> Option<Response> {
        let what = self.what.clone();
        let response = self.sent().await;
        response.inspect_err(|error| note_seen(&format!("{what}: {error:?}"))).ok()
    }

    fn build(self) -> reqwest::Result<(Client, reqwest::Request)> {
        let (client, request) = self.request.build_split();
        let mut request = request?;
        for (name, value) in &self.defaults {
            request.headers_mut().entry(name).or_insert_with(|| value.clone());
        }
        Ok((client, request))
    }

    async fn sent(self) -> reqwest::Result<Response> {
        let what = self.what.clone();
        let (client, request) = self.build()?;
        let method = request.method().clone();
        let path = request.url().path().to_owned();
        let response = client.execute(request).await?;
        let status = response.status().as_u16();
        let headers = response.headers().clone();
        let bytes = response.bytes().await?;
        let json = serde_json::from_slice(&bytes).unwrap_or(Value::Null);
        crate::document::check(&method, &path, status, &json);
        let text = String::from_utf8_lossy(&bytes).into_owned();
        note_seen(&format!("{what}: {status} {text}"));
        Ok(Response { what, status, headers, json, text })
    }
}

/// A response.
#[derive(Debug, Clone)]
pub struct Response {
    /// The request, for messages.
    pub what: String,
    pub status: u16,
    pub headers: HeaderMap,
    /// The body; null if it is not JSON.
    pub json: Value,
    pub text: String,
}

impl Response {
    /// Returns whether no node could respond yet: a partition changes its leader, or a node starts
    /// or is overloaded. On a slow machine, the nodes of another test are enough for an overload.
    pub fn is_retryable(&self) -> bool {
        match self.json["code"].as_str() {
            Some("RETRY" | "NOT_READY" | "NOT_OWNER") => self.status == 503,
            Some("OVERLOADED") => self.status == 429,
            Some(_) | None => false,
        }
    }
    /// Fails unless the response has this status.
    #[track_caller]
    pub fn expect(self, status: u16) -> Self {
        assert_eq!(self.status, status, "{}: {}", self.what, self.text);
        self
    }
    /// Fails unless the response is a success. Returns its body.
    #[track_caller]
    pub fn ok(self) -> Value {
        assert!(self.status < 300, "{}: {} {}", self.what, self.status, self.text);
        self.json
    }
    /// Fails unless the response has this status, and these words in its `detail`.
    #[track_caller]
    pub fn refused(self, status: u16, words: &str) {
        let detail = self.expect(status).text("detail");
        assert!(detail.contains(words), "no `{words}` in: {detail}");
    }
    /// Fails unless the response is this problem, in its status, body and headers.
    #[track_caller]
    pub fn problem(&self, status: u16, code: &str) {
        let Self { what, text, json, .. } = self;
        assert_eq!((self.status, json["code"].as_str()), (status, Some(code)), "{what}: {text}");
        assert_eq!(self.header("content-type"), "application/problem+json", "{what}");
        assert_eq!(json["status"], status, "{what}: {text}");
        let urn = format!("urn:hansom:{}", code.to_lowercase().replace('_', "-"));
        assert_eq!(json["type"], urn, "{what}: {text}");
        for field in ["title", "detail", "trace_id"] {
            let filled = json[field].as_str().is_some_and(|text| !text.is_empty());
            assert!(filled, "{what}: no {field} in {text}");
        }
        assert_eq!(self.header("x-trace-id"), json["trace_id"], "{what}");
        let later = [429, 503].contains(&status);
        assert_eq!(json["retryable"], later, "{what}: {text}");
        let seconds: Option<u32> = self.header("retry-after").parse().ok();
        assert_eq!(seconds.is_some_and(|seconds| seconds >= 1), later, "{what}: Retry-After");
        assert_eq!(json["retry_after_ms"].is_u64(), later, "{what}: {text}");
    }
    /// Returns a field that is a text.
    pub fn text(&self, field: &str) -> String {
        let Self { what, text, .. } = self;
        let found = self.json[field].as_str();
        found.unwrap_or_else(|| panic!("{what}: no {field} in {text}")).to_owned()
    }
    /// Returns a header; empty if it is missing.
    pub fn header(&self, name: &str) -> &str {
        self.headers.get(name).map_or("", |value| value.to_str().unwrap())
    }
    /// Returns how often the request was forwarded.
    pub fn hops(&self) -> u8 {
        let hops = self.header("x-hansom-hops").parse();
        hops.unwrap_or_else(|_| panic!("{}: no x-hansom-hops header", self.what))
    }
}
