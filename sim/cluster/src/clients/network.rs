//! The network of the clients. It carries the requests of the shipped client over turmoil's
//! streams, and checks every response on the way.

use crate::invariants::Violation;
use crate::invariants::responses::{self, ResponseClass};
use crate::world::http::exchange;
use crate::world::libc_overrides;
use api::client::{NoResponse, Stream, Transport};
use bytes::Bytes;
use futures_util::future::BoxFuture;
use http::{Request, Response};
use parking_lot::Mutex;
use serde_json::Value;
use sim_harness::clients::network::{Connection, Network};
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use turmoil::net::TcpStream;

/// What all clients of a run have sent and received.
#[derive(Debug, Default)]
pub struct Traffic {
    /// Number of successful requests.
    pub ok: u64,
    /// Number of requests that were finally refused.
    pub rejected: u64,
    /// Number of tries that asked for a retry or got no response.
    pub retries: u64,
    /// Responses that asked for a retry, with their times.
    pub retry_responses: Vec<(Duration, String)>,
    /// Responses that no node may give.
    pub violations: Vec<Violation>,
    /// Whether clients use another region than at first.
    pub have_moved: bool,
}

/// The transport of clients.
#[derive(Debug, Clone, Default)]
pub struct ClientNetwork {
    pub traffic: Arc<Mutex<Traffic>>,
    /// Set for honest riders and drivers, who may get few refusals.
    pub honest: bool,
}

impl ClientNetwork {
    /// Sends a request once, and checks its response.
    pub async fn exchange(
        &self,
        request: Request<Bytes>,
    ) -> Result<(Response<Bytes>, ResponseClass), NoResponse> {
        let name = format!("{} {}", request.method(), request.uri());
        let path = (request.method() == "POST").then(|| request.uri().path().to_owned());
        tracing::debug!(request = name, "client sends a request");
        let response = exchange(request).await?;
        let is_problem = !response.status().is_success();
        let problem = is_problem.then(|| serde_json::from_slice(response.body()).ok()).flatten();
        let problem: Value = problem.unwrap_or_default();
        let mut traffic = self.traffic.lock();
        let class = responses::classify(&name, response.status().as_u16(), &problem);
        let class = class
            .map_err(|violation| traffic.violations.push(violation))
            .unwrap_or(ResponseClass::Retry);
        traffic.ok += u64::from(class == ResponseClass::Ok);
        if let (ResponseClass::Rejected, true, Some(path)) = (class, self.honest, path) {
            let violation = responses::of_honest_client(&path, &problem, traffic.have_moved);
            traffic.violations.extend(violation);
        }
        Ok((response, class))
    }
}

/// Counts a try that its client gives up after a long wait. One that is dropped at once is no
/// retry: at the end of a run, drivers are stopped in the middle of their requests.
struct PendingAttempt<'a> {
    traffic: &'a Mutex<Traffic>,
    since: Option<Duration>,
}

impl Drop for PendingAttempt<'_> {
    fn drop(&mut self) {
        const LONG: Duration = Duration::from_millis(250);
        if self.since.is_some_and(|since| libc_overrides::now().saturating_sub(since) >= LONG) {
            self.traffic.lock().retries += 1;
        }
    }
}

impl Transport for ClientNetwork {
    fn send(&self, request: Request<Bytes>) -> BoxFuture<'_, Result<Response<Stream>, NoResponse>> {
        Box::pin(async move {
            let name = format!("{} {}", request.method(), request.uri());
            let mut waiting =
                PendingAttempt { traffic: &self.traffic, since: Some(libc_overrides::now()) };
            let exchanged = self.exchange(request).await;
            waiting.since = None;
            let mut traffic = self.traffic.lock();
            traffic.retries +=
                u64::from(matches!(exchanged, Err(_) | Ok((_, ResponseClass::Retry))));
            let (response, class) = exchanged?;
            if class == ResponseClass::Retry {
                let description = format!("{name}: {}", String::from_utf8_lossy(response.body()));
                tracing::debug!(response = description, "client got a retryable HTTP error");
                traffic.retry_responses.push((libc_overrides::now(), description));
            } else {
                traffic.rejected += u64::from(class == ResponseClass::Rejected);
            }
            Ok(response.map(|body| Stream::new(futures_util::stream::iter([Ok(body)]))))
        })
    }
}

impl Network for ClientNetwork {
    fn transport(self: Arc<Self>) -> Option<Arc<dyn Transport>> {
        Some(self)
    }
    fn connect(&self, to: SocketAddr) -> BoxFuture<'static, io::Result<Box<dyn Connection>>> {
        Box::pin(async move { Ok(Box::new(TcpStream::connect(to).await?) as Box<dyn Connection>) })
    }
}
