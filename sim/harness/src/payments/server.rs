//! Serves the emulator over HTTP, and sends its webhooks to the nodes. It runs in this process, so
//! it survives the nodes.

use super::api::Request;
use super::emulator::{Emulator, Handled, HttpOutcome, PROVIDER};
use super::faults::Faults;
use super::webhook::Webhook;
use super::{bank, checkout};
use crate::http_server::{HANG_DURATION, ResponseDropped, serve};
use crate::random::SeededRng;
use api::client::Seeds;
use axum::body::{Body, to_bytes};
use axum::http::header::CONTENT_TYPE;
use axum::http::{Method, Response, StatusCode};
use hyper::body::Incoming;
use parking_lot::{Mutex, MutexGuard};
use proto::units::Clock;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::net::TcpListener;
use tokio::sync::Semaphore;
use tokio::task::JoinSet;

/// The longest body of a request, in bytes.
const BODY_MAX: usize = 64 << 10;
/// Maximum number of webhooks that wait or are being sent. More are lost, as real ones may be.
const WEBHOOKS_MAX: usize = 4_096;
/// Timeout for sending a webhook.
const WEBHOOK_TIMEOUT: Duration = Duration::from_secs(5);

/// The emulator at an address, until it is dropped.
#[derive(Debug)]
pub struct ProviderServer {
    provider: Arc<ServerState>,
    address: SocketAddr,
    _task: JoinSet<()>,
}

#[derive(Debug)]
struct ServerState {
    emulator: Mutex<Emulator>,
    clock: Arc<dyn Clock>,
    /// The nodes that get webhooks. A random one gets each.
    nodes: Mutex<Option<(Box<dyn Seeds>, SeededRng)>>,
    http: reqwest::Client,
    webhooks: Arc<Semaphore>,
}

/// The emulator could not be started.
#[derive(Debug, thiserror::Error)]
pub enum ServerError {
    /// The address is not available.
    #[error("cannot listen at {address}: {source}")]
    Listen {
        address: SocketAddr,
        /// The error of the operating system.
        source: std::io::Error,
    },
    /// The HTTP client for webhooks could not be created.
    #[error("cannot create an HTTP client: {0}")]
    Client(#[from] reqwest::Error),
}

impl ProviderServer {
    /// Starts to serve at an address. Port 0 chooses a free one.
    pub async fn start(
        emulator: Emulator,
        address: SocketAddr,
        clock: Arc<dyn Clock>,
    ) -> Result<Self, ServerError> {
        let listen = |source| ServerError::Listen { address, source };
        let listener = TcpListener::bind(address).await.map_err(listen)?;
        let address = listener.local_addr().map_err(listen)?;
        let provider = Arc::new(ServerState {
            emulator: Mutex::new(emulator),
            clock,
            nodes: Mutex::default(),
            http: reqwest::Client::builder().no_proxy().timeout(WEBHOOK_TIMEOUT).build()?,
            webhooks: Arc::new(Semaphore::new(WEBHOOKS_MAX)),
        });
        let mut task = JoinSet::new();
        let shared = Arc::clone(&provider);
        task.spawn(serve(listener, move |request| Arc::clone(&shared).respond(request)));
        Ok(Self { provider, address, _task: task })
    }

    /// Returns the URL for the nodes.
    pub fn url(&self) -> String {
        format!("http://{}", self.address)
    }

    /// Returns the file for the nodes' table `payments`.
    pub fn settings(&self) -> String {
        self.emulator().settings(&self.url())
    }

    /// Sends webhooks to these nodes from now on.
    pub fn notify(&self, nodes: impl Seeds + 'static, seed: u64) {
        *self.provider.nodes.lock() = Some((Box::new(nodes), SeededRng::of(seed, "webhooks")));
    }

    /// See [`Emulator::end_faults`].
    pub fn end_faults(&self) {
        let now = self.provider.clock.wall();
        self.emulator().end_faults(now);
    }

    /// Changes the faults from now on.
    pub fn set_faults(&self, faults: Faults) {
        let now = self.provider.clock.wall();
        self.emulator().set_faults(faults, now);
    }

    /// Returns the emulator. Requests wait while the guard lives.
    pub fn emulator(&self) -> MutexGuard<'_, Emulator> {
        self.provider.emulator.lock()
    }

    /// Handles a request of an app in this process. Such requests are never lost.
    pub fn request(&self, path: &str, form: String) -> (u16, String) {
        let request =
            Request { method: "POST".into(), path: path.into(), form, ..Request::default() };
        match self.provider.handle(&request) {
            HttpOutcome::Response { status, body, .. } => (status, body),
            HttpOutcome::Closed | HttpOutcome::Silence => (0, String::new()),
        }
    }
}

impl ServerState {
    async fn respond(
        self: Arc<Self>,
        request: hyper::Request<Incoming>,
    ) -> Result<Response<Body>, ResponseDropped> {
        let request = read(request).await?;
        let html = match request.path.as_str() {
            bank::PATH => bank::PAGE,
            checkout::PATH => checkout::PAGE,
            _ => return respond(self.handle(&request)).await,
        };
        let page = Response::builder().header(CONTENT_TYPE, "text/html; charset=utf-8");
        page.body(Body::from(html)).map_err(|_| ResponseDropped)
    }

    /// Handles a request, and sends its webhooks.
    fn handle(self: &Arc<Self>, request: &Request) -> HttpOutcome {
        let Handled { reply, webhooks } = self.emulator.lock().handle(request, self.clock.wall());
        for webhook in webhooks {
            let Ok(room) = Arc::clone(&self.webhooks).try_acquire_owned() else { break };
            let provider = Arc::clone(self);
            tokio::spawn(async move {
                tokio::time::sleep(Duration::from_millis(webhook.after_ms)).await;
                provider.send(&webhook).await;
                drop(room);
            });
        }
        reply
    }

    /// A random node.
    fn node(&self) -> Option<String> {
        let mut nodes = self.nodes.lock();
        let (nodes, rng) = nodes.as_mut()?;
        let mut addresses = nodes.addresses();
        let chosen = rng.below(addresses.len());
        (chosen < addresses.len()).then(|| addresses.swap_remove(chosen))
    }

    /// Sends a webhook once. If this fails, the nodes look the payment up.
    async fn send(&self, webhook: &Webhook) {
        let Some(node) = self.node() else { return };
        let signature = {
            let emulator = self.emulator.lock();
            webhook.signature(&emulator.keys().webhook, self.clock.wall())
        };
        let scheme = if node.contains("://") { "" } else { "http://" };
        let url = format!("{scheme}{node}/v1/providers/{PROVIDER}/events");
        let request = self.http.post(url).header(CONTENT_TYPE, "application/json");
        let request = request.header("stripe-signature", signature).body(webhook.body.clone());
        let _lost = request.send().await;
    }
}

pub async fn read(request: hyper::Request<Incoming>) -> Result<Request, ResponseDropped> {
    let (parts, body) = request.into_parts();
    let form = match parts.method {
        Method::GET => parts.uri.query().unwrap_or_default().to_owned(),
        _ => {
            let body = to_bytes(Body::new(body), BODY_MAX).await.map_err(|_| ResponseDropped)?;
            String::from_utf8_lossy(&body).into_owned()
        }
    };
    let text = |name: &str| Some(parts.headers.get(name)?.to_str().ok()?.to_owned());
    Ok(Request {
        method: parts.method.to_string(),
        path: parts.uri.path().to_owned(),
        form,
        idempotency_key: text("idempotency-key"),
        api_key: text("authorization").and_then(|it| Some(it.strip_prefix("Bearer ")?.to_owned())),
    })
}

/// Gives the caller a reply, when its time has come.
pub async fn respond(reply: HttpOutcome) -> Result<Response<Body>, ResponseDropped> {
    let (status, body, replayed, after_ms) = match reply {
        HttpOutcome::Response { status, body, replayed, after_ms } => {
            (status, body, replayed, after_ms)
        }
        HttpOutcome::Closed => return Err(ResponseDropped),
        HttpOutcome::Silence => {
            tokio::time::sleep(HANG_DURATION).await;
            return Err(ResponseDropped);
        }
    };
    tokio::time::sleep(Duration::from_millis(after_ms)).await;
    let mut response = Response::builder()
        .status(StatusCode::from_u16(status).map_err(|_| ResponseDropped)?)
        .header(CONTENT_TYPE, "application/json");
    if replayed {
        response = response.header("idempotent-replayed", "true");
    }
    response.body(Body::from(body)).map_err(|_| ResponseDropped)
}

#[cfg(test)]
mod tests {
    use super::*;
    use forwarding::clock::SystemClock;

    async fn server(faults: Faults) -> ProviderServer {
        let clock: Arc<dyn Clock> = Arc::new(SystemClock::new());
        let emulator = Emulator::new(1, clock.wall());
        let address = ([127, 0, 0, 1], 0).into();
        let server = ProviderServer::start(emulator, address, clock).await.unwrap();
        server.set_faults(faults);
        server
    }

    async fn create(server: &ProviderServer) -> Result<reqwest::Response, reqwest::Error> {
        let http = reqwest::Client::builder().no_proxy().build().unwrap();
        let request = http.post(format!("{}/v1/payment_intents", server.url()));
        let key = server.emulator().keys().secret.clone();
        let form = [("amount", "1186"), ("currency", "eur"), ("metadata[payment]", "pay_1")];
        request.bearer_auth(key).header("Idempotency-Key", "a").form(&form).send().await
    }

    #[tokio::test]
    async fn a_request_is_read_and_gets_a_response() {
        let server = server(Faults::default()).await;
        let first = create(&server).await.unwrap();
        assert_eq!(first.status(), 200);
        assert!(first.headers().get("idempotent-replayed").is_none());
        assert_eq!(create(&server).await.unwrap().headers()["idempotent-replayed"], "true");
        let emulator = server.emulator();
        let intents: Vec<_> = emulator.account().intents().collect();
        assert_eq!((intents.len(), &*intents[0].metadata["payment"]), (1, "pay_1"));
    }

    #[tokio::test]
    async fn a_lost_response_closes_the_connection() {
        let server = server(Faults { response_lost: 1.0, ..Faults::default() }).await;
        let error = create(&server).await.unwrap_err();
        assert!(!error.is_connect() && !error.is_timeout(), "{error:?}");
        assert_eq!(server.emulator().account().intents().count(), 1);
    }
}
