//! The one way to call a service outside the cluster over HTTP: payments, SMS, pushes, webhooks and
//! dispatch centres. It decides what a response means, and obeys `Retry-After`.
//!
//! Proxies and load balancers respond in the place of a service, for seconds or minutes, and with
//! any status. The service may have executed the request all the same. So a refusal is final only
//! if the body shows that the service itself has made it.
//!
//! | status | body is the service's own | [`ResponseClass`] |
//! |---|---|---|
//! | 2xx | yes, or it is no web page | success |
//! | 429 | | not executed |
//! | 4xx, except 408, 409 and 425 | yes | refused |
//! | all others | | unknown |
//!
//! What clients can cause at a service has a budget, which its caller checks with a
//! `proto::quota::FairRate` or `FairPool` before the call.

use reqwest::header::{DATE, HeaderMap, HeaderName, RETRY_AFTER};
use reqwest::{Certificate, Client, ClientBuilder, RequestBuilder, Url, redirect};
use serde_json::Value;
use std::error::Error;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

/// What a response says about its request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ResponseClass {
    /// The service has executed it.
    Success,
    /// The service has refused it, and would refuse a repeat.
    Refused,
    /// It had no effect, and a repeat can succeed.
    NotExecuted,
    /// It may have had its effect. A repeat needs the same idempotency key.
    Unknown,
}

/// Returns true if a body is one that only the service itself writes.
pub type IsServiceBody = fn(&Response) -> bool;

/// A response, maybe of a proxy.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Response {
    pub status: u16,
    /// The body. Null if it is not JSON, is too long, or got lost.
    pub json: Value,
    /// True if the body is a web page, as proxies and login portals send.
    pub is_html: bool,
    /// The value of the `Retry-After` header.
    pub retry_after: Option<Duration>,
}

impl Response {
    /// Reads a response without headers.
    pub fn new(status: u16, body: &[u8]) -> Self {
        let start = body.trim_ascii_start();
        let begins =
            |tag: &[u8]| start.get(..tag.len()).is_some_and(|it| it.eq_ignore_ascii_case(tag));
        let is_page = begins(b"<!doctype html") || begins(b"<html");
        Self {
            status,
            json: serde_json::from_slice(body).unwrap_or_default(),
            is_html: is_page,
            retry_after: None,
        }
    }

    /// Returns what the response says, as in the table above.
    pub fn verdict(&self, is_own: IsServiceBody) -> ResponseClass {
        match self.status {
            200..300 if !self.is_html || is_own(self) => ResponseClass::Success,
            429 => ResponseClass::NotExecuted,
            408 | 409 | 425 => ResponseClass::Unknown,
            400..500 if is_own(self) => ResponseClass::Refused,
            _ => ResponseClass::Unknown,
        }
    }
}

/// Why a request got no response.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum NoResponse {
    /// It was not sent, because the service has asked for a pause.
    Paused,
    /// It was not sent, because there was no connection.
    NotSent(String),
    /// It was sent, and may have had its effect.
    Lost(String),
}

impl std::fmt::Display for NoResponse {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(match self {
            Self::Paused => "the service has asked for a pause with Retry-After",
            Self::NotSent(why) | Self::Lost(why) => why,
        })
    }
}

/// Sends the requests of this node to one service. Clones share its pauses.
#[derive(Debug, Clone)]
pub struct ServiceClient {
    /// The longest body that is read, in bytes.
    body_max: usize,
    /// The longest pause that `Retry-After` can cause for all requests.
    retry_after_max: Duration,
    /// The number of pauses that have not ended.
    pauses: Arc<AtomicUsize>,
}

impl ServiceClient {
    pub fn new(body_max: usize, pause_max: Duration) -> Self {
        Self { body_max, retry_after_max: pause_max, pauses: Arc::default() }
    }

    /// Sends a request, unless the service has asked for a pause.
    pub async fn call(&self, request: RequestBuilder) -> Result<Response, NoResponse> {
        if self.pauses.load(Ordering::Relaxed) > 0 {
            return Err(NoResponse::Paused);
        }
        let response = request.send().await.map_err(|error| {
            let is_unsent = error.is_builder() || error.is_connect();
            // Some URLs contain the token of a device.
            let why = cause(&error.without_url());
            if is_unsent { NoResponse::NotSent(why) } else { NoResponse::Lost(why) }
        })?;
        let status = response.status();
        let retry_after = retry_after(response.headers()).filter(|_| !status.is_success());
        if let Some(pause) = retry_after.map(|pause| pause.min(self.retry_after_max))
            && !pause.is_zero()
        {
            self.pauses.fetch_add(1, Ordering::Relaxed);
            let pauses = Arc::clone(&self.pauses);
            tokio::spawn(async move {
                tokio::time::sleep(pause).await;
                pauses.fetch_sub(1, Ordering::Relaxed);
            });
        }
        let body = body(response, self.body_max).await.ok().flatten().unwrap_or_default();
        Ok(Response { retry_after, ..Response::new(status.as_u16(), &body) })
    }
}

/// Reads `Retry-After`: seconds, or a date (RFC 9110, section 10.2.3). A date counts from the
/// response's own `Date`, so that no two clocks are compared.
fn retry_after(headers: &HeaderMap) -> Option<Duration> {
    let text = |name: HeaderName| headers.get(name)?.to_str().ok().map(str::trim);
    let date = |name| httpdate::parse_http_date(text(name)?).ok();
    match text(RETRY_AFTER)?.parse() {
        Ok(seconds) => Some(Duration::from_secs(seconds)),
        Err(_) => date(RETRY_AFTER)?.duration_since(date(DATE)?).ok(),
    }
}

/// Returns a client for one service. It follows no redirects, so it reaches nothing else.
///
/// On a machine without certificate authorities, the client trusts no server, and its requests over
/// HTTPS fail. By default reqwest could not even build it there, and the node would not start.
pub fn builder(url: &Url, within: Duration) -> ClientBuilder {
    let client = Client::builder()
        .user_agent(concat!("hansom/", env!("CARGO_PKG_VERSION")))
        .timeout(within)
        .redirect(redirect::Policy::none());
    match url.scheme() {
        "https" if rustls_native_certs::load_native_certs().certs.is_empty() => {
            client.https_only(true).tls_certs_only([])
        }
        "https" => client.https_only(true),
        // A proxy is on another machine, and could change the responses. Plain HTTP needs no
        // certificate authority.
        _ => client.no_proxy().tls_certs_only([]),
    }
}

/// Reads the certificate authorities in a PEM file.
pub fn authorities(file: &Path) -> Result<Vec<Certificate>, String> {
    let text = std::fs::read(file).map_err(|error| format!("cannot read it: {error}"))?;
    let found = Certificate::from_pem_bundle(&text).ok().filter(|found| !found.is_empty());
    found.ok_or_else(|| "it has no certificate in PEM format".to_owned())
}

/// Reads the body of a response. Returns `None` if it is longer than `max` bytes.
pub async fn body(mut response: reqwest::Response, max: usize) -> reqwest::Result<Option<Vec<u8>>> {
    let mut body = Vec::new();
    while let Some(part) = response.chunk().await? {
        if body.len() + part.len() > max {
            return Ok(None);
        }
        body.extend_from_slice(&part);
    }
    Ok(Some(body))
}

/// Returns the first cause of an error, as the operating system or TLS reports it.
pub fn cause(error: &(dyn Error + 'static)) -> String {
    let mut cause = error;
    while let Some(source) = cause.source() {
        cause = source;
    }
    cause.to_string()
}

#[cfg(test)]
mod tests {
    use super::*;
    use axum::Router;
    use axum::http::StatusCode;
    use tokio::net::TcpListener;

    #[test]
    fn only_the_service_itself_refuses_for_good() {
        let page = "\n<!DOCTYPE html><title>Proxy</title>";
        let own = r#"{"error":"no"}"#;
        for (status, body, verdict) in [
            (201, "", ResponseClass::Success),
            (200, page, ResponseClass::Unknown),
            (302, "", ResponseClass::Unknown),
            (400, own, ResponseClass::Refused),
            (404, "404 page not found", ResponseClass::Unknown),
            (403, page, ResponseClass::Unknown),
            (408, own, ResponseClass::Unknown),
            (429, page, ResponseClass::NotExecuted),
            (500, own, ResponseClass::Unknown),
        ] {
            let response = Response::new(status, body.as_bytes());
            assert_eq!(response.verdict(|it| it.json["error"].is_string()), verdict, "{status}");
        }
    }

    #[test]
    fn a_pause_is_seconds_or_a_date() {
        let pause = |value: &str| {
            let now = (DATE, "Sat, 26 Dec 2026 08:00:00 GMT".parse().unwrap());
            let headers = HeaderMap::from_iter([now, (RETRY_AFTER, value.parse().unwrap())]);
            retry_after(&headers).map(|pause| pause.as_secs())
        };
        assert_eq!([pause("20"), pause("Sat, 26 Dec 2026 08:01:30 GMT")], [Some(20), Some(90)]);
        assert_eq!([pause("soon"), pause("-1"), pause("Sat, 26 Dec 2026 07:00:00 GMT")], [None; 3]);
    }

    #[tokio::test]
    async fn a_service_that_asks_for_a_pause_gets_no_request_until_its_end() {
        let busy = || async { (StatusCode::TOO_MANY_REQUESTS, [("retry-after", "86400")]) };
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        tokio::spawn(async move { axum::serve(listener, Router::new().fallback(busy)).await });
        let pause_max = Duration::from_secs(600);
        let caller = ServiceClient::new(0, pause_max);
        let client = Client::builder().no_proxy().build().unwrap();
        let status = async || caller.call(client.get(&url)).await.map(|response| response.status);
        assert_eq!(status().await, Ok(429));
        assert_eq!(status().await, Err(NoResponse::Paused));
        tokio::time::pause();
        tokio::time::sleep(pause_max + Duration::from_secs(1)).await;
        tokio::time::resume();
        assert_eq!(status().await, Ok(429));
    }
}
