//! Requests to the nodes of other regions.

use crate::telemetry::metrics::Metrics;
use crate::telemetry::metrics::regions::{REGIONS_PATH, TRIPS_PATH};
use actors::deps::RandomSource as _;
use api::{RegionPlace, Regions};
use connectors::http_client;
use forwarding::random::SeededRandom;
use proto::RegionId;
use reqwest::{Certificate, Client, RequestBuilder, Response, StatusCode, Url};
use serde_json::Value;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

/// How long a node may take to return the regions. Three tries fit into the time between two reads.
const READ_TIMEOUT: Duration = Duration::from_millis(1_500);
/// How long a node may take to try the restoration of some trips.
const TRIPS_TIMEOUT: Duration = Duration::from_secs(10);
/// Maximum number of nodes that are called one after another.
const NODES_TRIED_MAX: usize = 3;
/// The longest response, in bytes. 64 regions with all their addresses have less.
const RESPONSE_BYTES_MAX: usize = 2 << 20;
/// The longest refusal whose reason is logged, in bytes.
const ERROR_BODY_BYTES_MAX: usize = 1 << 10;

/// Why a region gives no response.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(super) enum RegionCallError {
    #[error("no response: {0}")]
    Unreachable(String),
    #[error("status {0}")]
    Refused(StatusCode),
    #[error("it refuses the request: {0}")]
    BadRequest(String),
    #[error("the response is not valid: {0}")]
    Malformed(String),
    #[error("another region responds there: {0}")]
    WrongRegion(u16),
    #[error("it has other --seal-keys")]
    KeyMismatch,
}

impl RegionCallError {
    /// Returns true if another node of the region may respond.
    fn is_retryable(&self) -> bool {
        match self {
            Self::Unreachable(_) => true,
            Self::Refused(status) => {
                status.is_server_error() || *status == StatusCode::TOO_MANY_REQUESTS
            }
            Self::BadRequest(_) | Self::Malformed(_) | Self::WrongRegion(_) | Self::KeyMismatch => {
                false
            }
        }
    }
}

/// The HTTP client for other regions.
pub(super) struct RegionClient {
    /// Created for the first request. A cluster that is alone needs none.
    http: OnceLock<Client>,
    /// The client for `https://` addresses.
    https: OnceLock<Client>,
    authorities: Vec<Certificate>,
    rng: Arc<SeededRandom>,
    /// Counts the bytes of requests and responses.
    metrics: Arc<Metrics>,
}

impl RegionClient {
    pub(super) fn new(
        authorities: Vec<Certificate>,
        rng: Arc<SeededRandom>,
        metrics: Arc<Metrics>,
    ) -> Self {
        Self { http: OnceLock::new(), https: OnceLock::new(), authorities, rng, metrics }
    }

    fn client(&self, url: &Url) -> Result<Client, RegionCallError> {
        let kept = if url.scheme() == "https" { &self.https } else { &self.http };
        if let Some(client) = kept.get() {
            return Ok(client.clone());
        }
        // Regions call each other directly, even if other services are behind a proxy.
        let client = http_client::builder(url, TRIPS_TIMEOUT).no_proxy();
        let authorities = self.authorities.iter().cloned();
        let client = authorities.fold(client, reqwest::ClientBuilder::add_root_certificate).build();
        let client = client.map_err(|error| RegionCallError::Unreachable(error.to_string()))?;
        Ok(kept.get_or_init(|| client).clone())
    }

    /// Returns the regions as another one knows them.
    pub(super) async fn read(
        &self,
        region: RegionId,
        place: &RegionPlace,
    ) -> Result<Regions, RegionCallError> {
        let get = |client: Client, url: Url| client.get(url).timeout(READ_TIMEOUT);
        let response = self.request(place, REGIONS_PATH, 0, get).await?;
        let regions: Regions = serde_json::from_slice(&response)
            .map_err(|error| RegionCallError::Malformed(error.to_string()))?;
        match regions.this == region.get() {
            true => Ok(regions),
            false => Err(RegionCallError::WrongRegion(regions.this)),
        }
    }

    /// Sends a sealed request about trips, and returns the sealed response.
    pub(super) async fn send(
        &self,
        place: &RegionPlace,
        sealed: &[u8],
    ) -> Result<Vec<u8>, RegionCallError> {
        match self.post(place, TRIPS_PATH, sealed).await {
            Err(RegionCallError::BadRequest(_)) => Err(RegionCallError::KeyMismatch),
            response => response,
        }
    }

    /// Sends a sealed request to a path, and returns the sealed response.
    pub(super) async fn post(
        &self,
        place: &RegionPlace,
        path: &'static str,
        sealed: &[u8],
    ) -> Result<Vec<u8>, RegionCallError> {
        let post = |client: Client, url: Url| {
            let request = client.post(url).header("content-type", "application/octet-stream");
            request.body(sealed.to_vec())
        };
        self.request(place, path, sealed.len(), post).await
    }

    /// Calls some nodes of a region one after another, beginning with a random one. `bytes` is the
    /// length of the request's body.
    async fn request(
        &self,
        place: &RegionPlace,
        path: &'static str,
        bytes: usize,
        request: impl Fn(Client, Url) -> RequestBuilder,
    ) -> Result<Vec<u8>, RegionCallError> {
        let count = place.nodes.len();
        let first = usize::try_from(self.rng.random() % count.max(1) as u64).unwrap_or(0);
        let nodes = place.nodes.iter().cycle().skip(first).take(count.min(NODES_TRIED_MAX));
        let mut last = RegionCallError::Unreachable("the region has no nodes".to_owned());
        for node in nodes {
            let scheme = if node.starts_with("https://") { "" } else { "http://" };
            let url = Url::parse(&format!("{scheme}{}{path}", node.trim_end_matches('/')));
            let url = url.map_err(|error| RegionCallError::Unreachable(error.to_string()))?;
            let client = self.client(&url)?;
            let sent = request(client, url).send().await;
            if sent.is_ok() {
                self.metrics.regions.count_sent(path, bytes);
            }
            match read_response(sent).await {
                Err(error) if error.is_retryable() => last = error,
                response => {
                    let received = response.as_ref().map_or(0, Vec::len);
                    self.metrics.regions.count_received(path, received);
                    return response;
                }
            }
        }
        Err(last)
    }
}

async fn read_response(sent: reqwest::Result<Response>) -> Result<Vec<u8>, RegionCallError> {
    let silent = |error: reqwest::Error| RegionCallError::Unreachable(http_client::cause(&error));
    let response = sent.map_err(silent)?;
    if response.status() == StatusCode::BAD_REQUEST {
        let body = http_client::body(response, ERROR_BODY_BYTES_MAX).await.map_err(silent)?;
        let problem: Value = serde_json::from_slice(&body.unwrap_or_default()).unwrap_or_default();
        return Err(RegionCallError::BadRequest(
            problem["detail"].as_str().unwrap_or("").to_owned(),
        ));
    }
    if !response.status().is_success() {
        return Err(RegionCallError::Refused(response.status()));
    }
    let body = http_client::body(response, RESPONSE_BYTES_MAX).await.map_err(silent)?;
    body.ok_or_else(|| {
        RegionCallError::Malformed(format!("longer than {RESPONSE_BYTES_MAX} bytes"))
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use axum::Router;
    use std::future::ready;
    use tokio::net::TcpListener;

    /// Starts a node that gives the same response to all requests. Returns its address.
    async fn node(status: StatusCode, body: &'static str) -> String {
        let router = Router::new().fallback(move || ready((status, body)));
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap().to_string();
        tokio::spawn(async move { axum::serve(listener, router).await });
        address
    }

    fn neighbours(metrics: Arc<Metrics>) -> RegionClient {
        RegionClient::new(Vec::new(), Arc::new(SeededRandom::from_seed(1)), metrics)
    }

    #[tokio::test]
    async fn bytes_are_counted_if_a_node_responds() {
        let metrics: Arc<Metrics> = Arc::default();
        let neighbours = neighbours(Arc::clone(&metrics));
        let responding = node(StatusCode::OK, "response").await;
        let place = |node: String| RegionPlace { nodes: vec![node], ..RegionPlace::default() };
        // Nothing listens at port 1.
        let silent = neighbours.send(&place("127.0.0.1:1".to_owned()), b"lost").await;
        assert!(matches!(silent, Err(RegionCallError::Unreachable(_))), "{silent:?}");
        let response = neighbours.send(&place(responding), b"sealed trips").await;
        assert_eq!(response, Ok(b"response".to_vec()));
        let text = metrics.text();
        for (path, direction, bytes) in [
            (TRIPS_PATH, "sent", b"sealed trips".len()),
            (TRIPS_PATH, "received", b"response".len()),
            (REGIONS_PATH, "received", 0),
        ] {
            let labels = format!(r#"path="{path}",direction="{direction}""#);
            let line = format!("hansom_region_bytes_total{{{labels}}} {bytes}");
            assert!(text.lines().any(|it| it == line), "no `{line}` in\n{text}");
        }
    }

    #[tokio::test]
    async fn the_next_node_is_called_if_one_cannot_respond() {
        let body = r#"{"this":2,"regions":{},"cities":{},"serving":{},"drill":null}"#;
        let serves = node(StatusCode::OK, body).await;
        let starts = node(StatusCode::SERVICE_UNAVAILABLE, "").await;
        let refuses = node(StatusCode::BAD_REQUEST, "").await;
        let neighbours = neighbours(Arc::default());
        let place = |nodes: &[&String]| {
            let nodes = nodes.iter().map(|node| (*node).clone()).collect();
            RegionPlace { nodes, ..RegionPlace::default() }
        };
        let two = RegionId::new(2).unwrap();
        for _ in 0..8 {
            let read = neighbours.read(two, &place(&[&starts, &serves])).await;
            assert_eq!(read.map(|regions| regions.this), Ok(2));
        }
        let read = neighbours.read(RegionId::FIRST, &place(&[&serves])).await;
        assert_eq!(read, Err(RegionCallError::WrongRegion(2)));
        let sent = neighbours.send(&place(&[&refuses]), b"sealed").await;
        assert_eq!(sent, Err(RegionCallError::KeyMismatch));
        let sent = neighbours.send(&place(&[&starts]), b"sealed").await;
        assert_eq!(sent, Err(RegionCallError::Refused(StatusCode::SERVICE_UNAVAILABLE)));
    }
}
