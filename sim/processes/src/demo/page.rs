//! The page that shows a run in a browser. The process of the demo serves it, so it survives each
//! kill. [`timeline`] has the events of the run, for `GET /demo/events`. A visitor sends
//! `POST /demo/stay` and `POST /demo/kill/{node}`, which nodes do not have. `proxy` forwards all
//! other requests to a living node.
//!
//! # Not done
//! * WebSockets are not forwarded. The page uses none.

mod proxy;
pub(super) mod timeline;

use super::DemoError;
use axum::Router;
use axum::extract::{Request, State};
use axum::http::request::Parts;
use axum::http::{Method, StatusCode};
use axum::response::{IntoResponse, Response};
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper_util::rt::TokioIo;
use hyper_util::service::TowerToHyperService;
use parking_lot::Mutex;
use proto::Code;
use proxy::{Proxy, refusal};
use serde_json::Value;
use sim_harness::clients::addresses::NodeAddresses;
use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;
use timeline::Timeline;
use tokio::net::TcpListener;
use tokio::sync::{Semaphore, oneshot};
use tokio::task::JoinSet;

/// The usual port.
const PORT: u16 = 8_000;
/// Maximum number of connections at once. Each has at most one request in progress. A browser opens
/// six.
const CONNECTIONS_MAX: usize = 96;
/// The pause after the operating system failed to accept a connection.
const ACCEPT_BACKOFF: Duration = Duration::from_millis(100);

/// Checks that a request comes from this machine, and not for a page of another origin. The error
/// is the reason. Nodes have the same check.
pub type LocalCheck = fn(&Parts) -> Result<(), &'static str>;

/// Where the page is served.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum PageAddress {
    /// Port 8000 of this machine, or a free one.
    Usual,
    At(SocketAddr),
}

/// The page while it is served. Dropping it closes the port.
#[derive(Debug)]
pub(super) struct DemoPage {
    address: SocketAddr,
    site: Arc<PageState>,
    _accepts: JoinSet<()>,
}

/// What the requests share.
#[derive(Debug)]
struct PageState {
    check: LocalCheck,
    proxy: Proxy,
    timeline: Arc<Timeline>,
    /// `None` during the checked run, and from a kill until all replicas are back.
    kill_offer: Mutex<Option<KillOffer>>,
}

/// The nodes of which a visitor may kill one.
#[derive(Debug)]
struct KillOffer {
    nodes: Vec<String>,
    /// Gets the index of the chosen node.
    chosen: oneshot::Sender<usize>,
}

impl PageState {
    fn kill(&self, node: &str) -> Response {
        let mut offer = self.kill_offer.lock();
        let Some(open) = offer.take() else {
            let detail =
                "no node was killed; wait until the checked run is over, and all replicas are back";
            return refusal(StatusCode::CONFLICT, Code::NotReady, detail);
        };
        let Some(index) = open.nodes.iter().position(|name| name == node) else {
            let detail = format!("no node was killed; name one of {}", open.nodes.join(", "));
            *offer = Some(open);
            return refusal(StatusCode::NOT_FOUND, Code::NodeNotFound, &detail);
        };
        let _demo_has_ended = open.chosen.send(index);
        StatusCode::NO_CONTENT.into_response()
    }
}

impl DemoPage {
    /// Serves the page. Before [`Self::show`], only its events are there.
    pub(super) async fn open(
        at: PageAddress,
        check: LocalCheck,
        timeline: Arc<Timeline>,
    ) -> Result<Self, DemoError> {
        let failed = |source| DemoError::System {
            what: "serve the page (--page names another address, --no-page turns it off)".into(),
            source,
        };
        let listener = listen(at).await.map_err(failed)?;
        let address = listener.local_addr().map_err(failed)?;
        let proxy = Proxy::new().map_err(|error| failed(io::Error::other(error)))?;
        let site = Arc::new(PageState { check, proxy, timeline, kill_offer: Mutex::default() });
        let mut accepts = JoinSet::new();
        accepts
            .spawn(accept(listener, Router::new().fallback(serve).with_state(Arc::clone(&site))));
        Ok(Self { address, site, _accepts: accepts })
    }

    /// The address of the console.
    pub(super) fn url(&self) -> String {
        format!("{}/console/", self.origin())
    }

    /// The beginning of all addresses for a browser.
    pub(super) fn origin(&self) -> String {
        let port = self.address.port();
        if self.address.ip() == Ipv4Addr::LOCALHOST {
            format!("http://localhost:{port}")
        } else {
            format!("http://{}", self.address)
        }
    }

    /// Forwards requests to these nodes from now on.
    pub(super) fn show(&self, nodes: NodeAddresses) {
        self.site.proxy.forward_to(nodes);
    }

    /// Tells the pages who the visitor is, as `visitor` in their `config.json`.
    pub(super) fn set_visitor(&self, visitor: Value) {
        self.site.proxy.set_visitor(visitor);
    }

    /// Lets the visitor kill one of these nodes. The receiver gets its index.
    pub(super) fn offer_kill(&self, nodes: Vec<String>) -> oneshot::Receiver<usize> {
        let (chosen, receiver) = oneshot::channel();
        *self.site.kill_offer.lock() = Some(KillOffer { nodes, chosen });
        self.site.timeline.killable();
        receiver
    }

    /// The events that the page shows.
    pub(super) fn timeline(&self) -> &Arc<Timeline> {
        &self.site.timeline
    }
}

async fn listen(at: PageAddress) -> io::Result<TcpListener> {
    match at {
        PageAddress::At(address) => TcpListener::bind(address).await,
        PageAddress::Usual => match TcpListener::bind((Ipv4Addr::LOCALHOST, PORT)).await {
            Ok(listener) => Ok(listener),
            Err(_taken) => TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await,
        },
    }
}

/// Accepts a limited number of connections. The others wait in the operating system's queue.
async fn accept(listener: TcpListener, endpoints: Router) {
    let service = TowerToHyperService::new(endpoints.into_service::<Incoming>());
    let places = Arc::new(Semaphore::new(CONNECTIONS_MAX));
    // The semaphore is never closed.
    while let Ok(place) = Arc::clone(&places).acquire_owned().await {
        let Ok((stream, _)) = listener.accept().await else {
            tokio::time::sleep(ACCEPT_BACKOFF).await;
            continue;
        };
        // Without this, each small event could wait for the acknowledgement of the last one.
        let _slower = stream.set_nodelay(true);
        let connection =
            http1::Builder::new().serve_connection(TokioIo::new(stream), service.clone());
        tokio::spawn(async move {
            let _closed = connection.await;
            drop(place);
        });
    }
}

async fn serve(State(site): State<Arc<PageState>>, request: Request) -> Response {
    let (parts, body) = request.into_parts();
    if let Err(why) = (site.check)(&parts) {
        return refusal(StatusCode::FORBIDDEN, Code::Forbidden, why);
    }
    let path: Vec<&str> = parts.uri.path().split('/').skip(1).collect();
    match (&parts.method, path.as_slice()) {
        (&Method::GET, ["demo", "events"]) => timeline::events(&site.timeline),
        (&Method::POST, ["demo", "stay"]) => {
            site.timeline.stay();
            StatusCode::NO_CONTENT.into_response()
        }
        (&Method::POST, ["demo", "kill", node]) => site.kill(node),
        _ => site.proxy.forward(parts, body).await,
    }
}

#[cfg(test)]
mod tests;
