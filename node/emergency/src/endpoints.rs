//! The endpoints of the emergency service. They have a listener of their own, which accepts
//! requests before the ledger is open. The listener for all clients serves them too.
//!
//! * `phone`: what phones send. `support`: what agents see and do. `stream`: changes as events.

mod phone;
mod stream;
mod support;

pub use phone::SosRateLimits;

use crate::Sos;
use axum::Router;
use axum::extract::{FromRequestParts, Request, State};
use axum::http::HeaderMap;
use axum::http::request::Parts;
use axum::middleware::{Next, from_fn_with_state};
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use forwarding::random::SeededRandom;
use futures_util::StreamExt;
use http_server::audit::AuditTrail;
use http_server::auth::Verifier;
use http_server::endpoint::{Endpoint, Gate, ResponseFuture, Routes};
use http_server::extractors::{parse, query};
use http_server::gate::{bearer, serve_emergency_service};
use http_server::problem::Problem;
use http_server::reader::{DataKind, Reader, Viewed};
use http_server::response::Json;
use http_server::routes;
use http_server::state::HttpState;
use http_server::web_origin::WebOrigin;
use http_server::{Principal, cors, devices, guard, no_such_method, no_such_path, origin_check};
use proto::IncidentId;
use proto::code::{Code, Refusal};
use proto::units::Clock;
use serde::de::DeserializeOwned;
use std::borrow::Borrow;
use std::fmt;
use std::ops::Deref;
use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;
use tokio::time::timeout;

/// Maximum number of connections of phones and support: 40 for each incident of the load target.
pub const CONNECTIONS_MAX: usize = 4_096;
/// The longest body that is read. The rest is ignored.
const BODY_BYTES_MAX: usize = 64 << 10;
/// Timeout of a request, including its body.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
/// The name of agents without one.
const DEFAULT_AGENT_NAME: &str = "support";

/// The shared state of the handlers. It exists before the rest of the node. The trait object
/// shortens the build, because rustc need not prove for each handler that every type inside is
/// `Send`.
#[derive(Clone)]
pub struct SosApp(Arc<dyn Borrow<SosAppState> + Send + Sync>);

/// The contents of a [`SosApp`].
pub struct SosAppState {
    pub sos: Arc<Sos>,
    pub clock: Arc<dyn Clock>,
    pub rng: Arc<SeededRandom>,
    /// Verifies tokens. `None` if the node trusts the identity headers.
    pub verifier: Option<Arc<Verifier>>,
    /// Tells whether a rider's device was removed. Set once the rest of the node has started.
    pub http: OnceLock<Weak<HttpState>>,
    /// True if the node trusts the headers because only programs on this machine reach it.
    pub local_only: bool,
    pub web_origins: Vec<WebOrigin>,
    /// The proxies that may name the address of a client.
    pub proxies: Vec<ipnet::IpNet>,
    pub rate_limits: SosRateLimits,
    /// The rest of the node shares it.
    pub audit: Arc<AuditTrail>,
}

impl SosApp {
    pub fn new(parts: SosAppState) -> Self {
        Self(Arc::new(parts))
    }
}

impl Deref for SosApp {
    type Target = SosAppState;
    fn deref(&self) -> &SosAppState {
        (*self.0).borrow()
    }
}

impl Gate for SosApp {
    fn serve(self, endpoint: Arc<Endpoint<Self>>, request: Request) -> ResponseFuture {
        Box::pin(async move {
            let http = self.http.get().and_then(Weak::upgrade);
            serve_emergency_service(
                http.as_deref(),
                self.verifier.as_deref(),
                &self.audit,
                &endpoint,
                &self,
                request,
            )
            .await
            .into_response()
        })
    }
}

impl fmt::Debug for SosApp {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SosApp").field("node", &self.sos.node()).finish_non_exhaustive()
    }
}

/// Returns the endpoints, with their part of the API document.
pub fn routes() -> Routes<SosApp> {
    routes![
        phone::settings,
        stream::follow,
        support::list,
        phone::raise,
        support::incident,
        support::trail,
        support::acknowledge,
        support::note,
        support::finish,
        support::close,
        support::revoke_links,
        support::close_anonymous,
    ]
}

/// Returns the router of the listener for emergencies. `page` serves that of tracking links.
pub fn listener(app: SosApp, page: Router<SosApp>) -> Router {
    let router = routes().into_router();
    with_middleware(router.route("/v1/track", get(track)).merge(page).fallback(no_such_path), app)
}

/// Returns what the tracking link of an incident shows. This listener knows no bookings.
async fn track(State(app): State<SosApp>, headers: HeaderMap) -> Result<Response, Problem> {
    let tracking = app.sos.tracking(app.sos.firm.open_link(bearer(&headers))?).await?;
    Ok(Json(tracking).into_response())
}

/// Adds the state of the endpoints, and the work that is common to all requests.
pub fn with_middleware(router: Router<SosApp>, app: SosApp) -> Router {
    let web_origins = app.web_origins.clone();
    let router = router
        .method_not_allowed_fallback(no_such_method)
        .with_state(app.clone())
        .layer(from_fn_with_state(app, common_middleware));
    if web_origins.is_empty() { router } else { router.layer(cors::layer(&web_origins)) }
}

/// Does the work that is common to all requests of that listener: it refuses those of foreign
/// pages, and writes errors.
async fn common_middleware(State(app): State<SosApp>, request: Request, next: Next) -> Response {
    let trace = app.rng.random_u128();
    let mut response = match origin_check::check(&request, &app.web_origins, app.local_only) {
        Ok(()) => timeout(REQUEST_TIMEOUT, next.run(request)).await.unwrap_or_else(|_| {
            let detail = "the request timed out, but may still take effect";
            Problem::from(Refusal::new(Code::Retry, detail)).into_response()
        }),
        Err(why) => Problem::from(Refusal::new(Code::Forbidden, why)).into_response(),
    };
    if let Some(problem) = response.extensions_mut().remove::<Problem>() {
        response = problem.write(&response, trace, None);
    }
    guard::add_node_headers(&mut response, app.sos.node(), trace);
    response
}

/// The incident in the path. Any text names one, because an emergency is never refused.
pub(crate) struct IncidentPath(IncidentId);

impl FromRequestParts<SosApp> for IncidentPath {
    type Rejection = Problem;
    async fn from_request_parts(parts: &mut Parts, _: &SosApp) -> Result<Self, Problem> {
        let text = parts.uri.path().split('/').nth(3).unwrap_or_default();
        Ok(Self(IncidentId::of_text(text)))
    }
}

/// Reads the beginning of a body. If the connection breaks, nobody gets the response.
pub async fn body(request: Request) -> Vec<u8> {
    let mut parts = request.into_body().into_data_stream();
    let mut body = Vec::new();
    while let Some(Ok(part)) = parts.next().await {
        let room = BODY_BYTES_MAX - body.len();
        body.extend_from_slice(&part[..part.len().min(room)]);
        if part.len() > room {
            break;
        }
    }
    body
}

/// Reads a body of an agent.
async fn json<T: DeserializeOwned>(request: Request) -> Result<T, Problem> {
    parse(&body(request).await)
}

/// A person of the support team, or an operator.
pub(crate) struct Agent {
    /// The subject of the token.
    name: Arc<str>,
    principal: Principal,
    reader: Reader,
}

/// The view of incidents, and of their notes and trails.
fn incident_view<T>(reader: Reader, body: T) -> Result<Viewed<T>, Refusal> {
    reader.show_to_office(DataKind::Dispatch, body)
}

impl Agent {
    /// Returns true if the token is still valid. Streams check every few seconds.
    async fn is_valid(&self, app: &SosApp) -> bool {
        if let Some(http) = app.http.get().and_then(Weak::upgrade)
            && devices::ends_stream(&http, &self.principal).await
        {
            return false;
        }
        self.principal.revalidate(app.verifier.as_deref()).is_ok()
    }
}

impl FromRequestParts<SosApp> for Agent {
    type Rejection = Problem;
    async fn from_request_parts(parts: &mut Parts, app: &SosApp) -> Result<Self, Problem> {
        let principal = parts.extensions.get::<Principal>().cloned();
        let principal = principal.ok_or_else(|| Refusal::from(Code::Unauthenticated))?;
        let reader = Reader::new(principal.identity(), app.clock.wall());
        Ok(Self { name: principal.name().unwrap_or(DEFAULT_AGENT_NAME).into(), principal, reader })
    }
}
