//! A proxy between the clients and a correct node. It injects faults that the node does not have:
//! some that correct clients survive, and some that the checker must find.

use api::{DriverMessage, Problem};
use axum::body::{Body, to_bytes};
use axum::extract::ws::{self, WebSocket};
use axum::extract::{Request, State, WebSocketUpgrade};
use axum::http::{Method, StatusCode, Uri};
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use axum::{Json, Router};
use futures_util::{SinkExt, StreamExt};
use proto::Code;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use tokio::net::TcpListener;
use tokio_tungstenite::connect_async;
use tokio_tungstenite::tungstenite::Message;

/// The pause that a refused booking is told to make, in milliseconds. It is longer than any client
/// tries, so that clients give up at once and not after a minute.
const REFUSED_FOR_MS: u32 = 600_000;

/// What goes wrong, as clients see it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Fault {
    None,
    /// Every fifth change is executed, but its response is `RETRY`.
    LosesResponses,
    /// The node frees a driver as soon as their trip has started, and the driver is not told.
    FreesDriversUnderWay,
    /// Bookings are acknowledged, but cannot be read.
    ForgetsBookings,
    /// Every booking is refused, and not executed.
    RefusesBookings(StatusCode, Code),
}

struct Proxy {
    node: SocketAddr,
    fault: Fault,
    http: reqwest::Client,
    changes: AtomicU64,
}

/// Forwards requests to a node until the runtime ends. Returns the address for clients.
pub(super) async fn serve(node: SocketAddr, fault: Fault) -> SocketAddr {
    let http = reqwest::Client::builder().no_proxy().build().unwrap();
    let proxy = Arc::new(Proxy { node, fault, http, changes: AtomicU64::new(0) });
    let routes = Router::new().route("/v1/drivers/{id}/stream", get(stream)).fallback(respond);
    let router: Router = routes.with_state(proxy);
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    tokio::spawn(async move { axum::serve(listener, router).await });
    address
}

async fn respond(State(proxy): State<Arc<Proxy>>, request: Request) -> Response {
    let response = proxy.forward(request).await;
    response.unwrap_or_else(|| problem(StatusCode::SERVICE_UNAVAILABLE, Code::Retry, Some(10)))
}

async fn stream(State(proxy): State<Arc<Proxy>>, uri: Uri, upgrade: WebSocketUpgrade) -> Response {
    upgrade.on_upgrade(move |phone| async move {
        let _closed = Box::pin(proxy.relay(phone, uri)).await;
    })
}

impl Proxy {
    /// Returns the response to a request. `None` if it is lost.
    async fn forward(&self, request: Request) -> Option<Response> {
        let (parts, body) = request.into_parts();
        let path = parts.uri.path();
        if let Fault::RefusesBookings(status, code) = self.fault
            && path == "/v1/bookings"
        {
            return Some(problem(status, code, Some(REFUSED_FOR_MS)));
        }
        if self.fault == Fault::ForgetsBookings && path.starts_with("/v1/bookings/") {
            return Some(problem(StatusCode::NOT_FOUND, Code::BookingNotFound, None));
        }
        let body = to_bytes(body, usize::MAX).await.ok()?;
        let url = format!("http://{}{}", self.node, parts.uri);
        let request = self.http.request(parts.method.clone(), url).headers(parts.headers.clone());
        let response = request.body(body).send().await.ok()?;
        if self.fault == Fault::FreesDriversUnderWay
            && let Some(trip) = path.strip_suffix("/start")
        {
            let end = self.http.post(format!("http://{}{trip}/end", self.node)).body("{}");
            let driver = parts.headers["x-driver-id"].clone();
            let _ended = end.header("x-driver-id", driver).send().await;
        }
        if self.fault == Fault::LosesResponses
            && parts.method == Method::POST
            && self.changes.fetch_add(1, Ordering::Relaxed).is_multiple_of(5)
        {
            return None;
        }
        let response: axum::http::Response<reqwest::Body> = response.into();
        Some(response.map(Body::new))
    }

    /// Passes the messages of a driver's WebSocket on in both directions, until one side closes it.
    async fn relay(&self, mut phone: WebSocket, uri: Uri) -> Option<()> {
        let url = format!("ws://{}{uri}", self.node);
        let (mut node, _response) = connect_async(url).await.ok()?;
        loop {
            tokio::select! {
                received = phone.recv() => {
                    let ws::Message::Text(text) = received?.ok()? else { continue };
                    node.send(Message::text(text.as_str())).await.ok()?;
                }
                received = node.next() => {
                    let Message::Text(text) = received?.ok()? else { continue };
                    if !self.hides(text.as_str()) {
                        phone.send(ws::Message::text(text.as_str())).await.ok()?;
                    }
                }
            }
        }
    }

    /// Whether a message must not reach the driver. A car stops if it learns that its trip is over.
    fn hides(&self, text: &str) -> bool {
        let message = serde_json::from_str::<DriverMessage>(text);
        let is_of_trip = matches!(message, Ok(DriverMessage::Trip { .. }));
        is_of_trip && self.fault == Fault::FreesDriversUnderWay
    }
}

fn problem(status: StatusCode, code: Code, retry_after_ms: Option<u32>) -> Response {
    let problem = Problem {
        status: status.as_u16(),
        code: code.as_str().to_owned(),
        retryable: code.retryable(),
        retry_after_ms,
        ..Problem::default()
    };
    (status, Json(problem)).into_response()
}
