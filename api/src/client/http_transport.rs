//! Sends one request to one node over HTTP. The connections come from a [`Transport`]: reqwest in
//! real programs, and a simulated network in the deterministic simulation.

use super::call::{Party, Request, RequestKind};
use crate::client::node_selector::IN_FLIGHT_PER_NODE;
use crate::client::observer::NoResponse;
use bytes::Bytes;
use futures_util::future::BoxFuture;
use futures_util::stream::{self, BoxStream, StreamExt};
use http::header::{AUTHORIZATION, CONTENT_TYPE, HeaderValue, RETRY_AFTER};
use parking_lot::Mutex;
use proto::ids::NodeId;
use reqwest::Certificate;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

/// How long it may take to open a connection.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);
/// The longest accepted response, in bytes. A page of fifty bookings takes some 50 KB, as do two
/// hundred drivers around a point. A node's metrics, which list partitions and peers, take a few
/// hundred KB.
const RESPONSE_MAX: usize = 4 << 20;

/// The HTTP client could not be created.
#[derive(Debug, thiserror::Error)]
#[error("cannot create an HTTP client: {0}")]
pub struct BuildError(#[from] reqwest::Error);

/// A bearer token. It is sent with every try, and never logged or printed.
#[derive(Clone)]
pub struct Token(HeaderValue);

/// A text that can't be a token. The error does not contain the text.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("a token consists of visible ASCII characters, at least one")]
pub struct InvalidToken;

impl Token {
    /// Creates a token. Only the cluster can check whether it is valid.
    pub fn new(text: &str) -> Result<Self, InvalidToken> {
        if text.is_empty() || !text.bytes().all(|byte| byte.is_ascii_graphic()) {
            return Err(InvalidToken);
        }
        let mut value =
            HeaderValue::try_from(format!("Bearer {text}")).map_err(|_| InvalidToken)?;
        value.set_sensitive(true);
        Ok(Self(value))
    }
}

impl fmt::Debug for Token {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("hidden")
    }
}

/// The response of a node.
#[derive(Debug)]
pub(super) struct HttpResponse {
    pub(super) status: u16,
    pub(super) served_by: Option<NodeId>,
    pub(super) hops: Option<u8>,
    pub(super) retry_after_ms: Option<u64>,
    /// `None` if the body exceeds the limit, or arrives as a stream.
    pub(super) body: Option<Vec<u8>>,
    /// The stream, if one was requested and not refused.
    pub(super) stream: Option<Stream>,
}

/// A response body that arrives piece by piece until the node ends it.
pub struct Stream(BoxStream<'static, Result<Bytes, NoResponse>>);

impl Stream {
    /// Creates a body from its pieces.
    pub fn new(
        pieces: impl stream::Stream<Item = Result<Bytes, NoResponse>> + Send + 'static,
    ) -> Self {
        Self(pieces.boxed())
    }

    /// Returns the next piece. `None` at the end.
    pub(super) async fn next(&mut self) -> Result<Option<Bytes>, NoResponse> {
        self.0.next().await.transpose()
    }
}

impl fmt::Debug for Stream {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Stream")
    }
}

/// Carries HTTP requests. It neither retries nor follows redirects.
pub trait Transport: fmt::Debug + Send + Sync + 'static {
    /// Sends a request to the host in its URI. Returns when the head of the response has arrived.
    fn send(
        &self,
        request: http::Request<Bytes>,
    ) -> BoxFuture<'_, Result<http::Response<Stream>, NoResponse>>;
}

impl Transport for reqwest::Client {
    fn send(
        &self,
        request: http::Request<Bytes>,
    ) -> BoxFuture<'_, Result<http::Response<Stream>, NoResponse>> {
        Box::pin(async move {
            let mut response = self
                .execute(request.try_into().map_err(classify_error)?)
                .await
                .map_err(classify_error)?;
            let mut head = http::Response::new(());
            *head.status_mut() = response.status();
            *head.headers_mut() = std::mem::take(response.headers_mut());
            let pieces = stream::try_unfold(response, async |mut response| {
                Ok(response.chunk().await.map_err(classify_error)?.map(|piece| (piece, response)))
            });
            Ok(head.map(|()| Stream::new(pieces)))
        })
    }
}

/// Returns a pool of real connections. It trusts `authorities` besides those of this machine.
pub fn connections(authorities: &[Certificate]) -> Result<Arc<dyn Transport>, BuildError> {
    let builder = || {
        reqwest::Client::builder()
            .tls_certs_merge(authorities.iter().cloned())
            // Requests go to the chosen node only, never through a proxy from the environment or a
            // redirect.
            .no_proxy()
            .redirect(reqwest::redirect::Policy::none())
            .tcp_nodelay(true)
            .connect_timeout(CONNECT_TIMEOUT)
            .pool_max_idle_per_host(IN_FLIGHT_PER_NODE)
    };
    // reqwest fails if the machine has no certificate authority, but plain HTTP needs none.
    let pool = builder().build().or_else(|_| builder().tls_certs_only([]).build())?;
    Ok(Arc::new(pool))
}

/// The transport, and the token for all requests.
#[derive(Debug)]
pub(super) struct HttpTransport {
    http: Arc<dyn Transport>,
    token: Mutex<Option<Token>>,
}

impl HttpTransport {
    pub(super) fn new(
        http: Option<Arc<dyn Transport>>,
        token: Option<Token>,
    ) -> Result<Self, BuildError> {
        Ok(Self { http: http.map_or_else(|| connections(&[]), Ok)?, token: Mutex::new(token) })
    }

    /// Replaces the token for the requests that follow.
    pub(super) fn set_token(&self, token: Token) {
        *self.token.lock() = Some(token);
    }

    /// Sends a request to a node once. The caller must set a timeout.
    pub(super) async fn send(
        &self,
        to: &str,
        request: &Request,
    ) -> Result<HttpResponse, NoResponse> {
        let scheme = if to.starts_with("https://") { "" } else { "http://" };
        let mut sent = http::Request::builder()
            .method(&request.method)
            .uri(format!("{scheme}{to}{}", request.path));
        let token = self.token.lock().clone();
        if let Some(Token(token)) = token {
            sent = sent.header(AUTHORIZATION, token);
        }
        match request.party {
            None => {}
            Some(Party::Driver(driver)) => sent = sent.header("x-driver-id", driver.to_string()),
            Some(Party::Rider(rider)) => sent = sent.header("x-user-id", rider.to_string()),
        }
        if request.verb == RequestKind::Change {
            sent = sent.header("idempotency-key", request.key.to_string());
        }
        if let Some(age) = request.age {
            sent = sent.header("x-step-age-ms", age.ms);
        }
        if request.wants_backup {
            sent = sent.header("x-backup", "true");
        }
        if request.body.is_some() {
            sent = sent.header(CONTENT_TYPE, "application/json");
        }
        let sent = sent.body(request.body.clone().unwrap_or_default());
        // An address that is no URI can't be connected to.
        let response = self.http.send(sent.map_err(|_| NoResponse::NoConnection)?).await?;
        let (head, pieces) = response.into_parts();
        let header = |name: &str| head.headers.get(name)?.to_str().ok();
        let seconds = header(RETRY_AFTER.as_str()).and_then(|text| text.parse::<u64>().ok());
        let mut received = HttpResponse {
            status: head.status.as_u16(),
            served_by: header("x-hansom-served-by").and_then(|node| node.parse().ok()),
            hops: header("x-hansom-hops").and_then(|hops| hops.parse().ok()),
            retry_after_ms: seconds.map(|seconds| seconds.saturating_mul(1_000)),
            body: None,
            stream: None,
        };
        if request.verb == RequestKind::Follow && head.status.is_success() {
            received.stream = Some(pieces);
        } else {
            received.body = read(pieces).await?;
        }
        Ok(received)
    }
}

async fn read(mut pieces: Stream) -> Result<Option<Vec<u8>>, NoResponse> {
    let mut body = Vec::new();
    while let Some(part) = pieces.next().await? {
        if body.len() + part.len() > RESPONSE_MAX {
            return Ok(None);
        }
        body.extend_from_slice(&part);
    }
    Ok(Some(body))
}

fn classify_error(error: reqwest::Error) -> NoResponse {
    if error.is_connect() {
        NoResponse::NoConnection
    } else if error.is_timeout() {
        NoResponse::Timeout
    } else {
        NoResponse::Lost
    }
}
