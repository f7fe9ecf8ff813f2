//! HTTP and WebSocket endpoints for clients, all under `/v1`. A handler reads the request, sends it
//! to the owner through the router, and returns the reply. Handlers contain no dispatch rules.
//!
//! * `endpoints`: one file for each resource. `streaming`: WebSockets and server-sent events.
//! * `openapi`: the API document. [`problem`]: errors as problem+json, and the HTTP status of each
//!   error code.
//! * `extractors`: headers, ids, queries and bodies. `requests`: checks of requests. `views`:
//!   converts records to [`proto::api`].
//! * `identity`: authentication and permissions. `jobs`: those of staff. `rates`: rate limits. `privacy`: what rider and driver may
//!   see of each other. `foreign`: requests from other origins or through proxies. `cors`: web apps
//!   on other hosts. `subprotocol`: tokens of WebSockets from browsers. `guard`: middleware around
//!   every request. `traced`: their trace ids and spans. `server`: client connections. `stale`:
//!   reads that may be old. `etag`: answers that clients keep. `console`: the operators' web page.
//!   `fares`: amounts from other records.
//! * `regional`: requests that another region serves.
//! * `starting`: the answers of a node whose ledger is not open yet.
//! * `sos`: the emergency service. It also has a listener of its own.

mod answer;
mod console;
mod cors;
pub mod endpoints;
mod etag;
mod extractors;
mod fares;
mod foreign;
mod guard;
pub(crate) mod identity;
mod jobs;
mod openapi;
mod privacy;
pub mod problem;
pub(crate) mod rates;
mod regional;
mod requests;
pub mod server;
pub(crate) mod sos;
mod stale;
pub(crate) mod starting;
pub(crate) mod streaming;
mod subprotocol;
mod traced;
mod views;

use crate::auth::Verifier;
use crate::cluster::Facts;
use crate::config::{Limits, WebOrigin};
use crate::documents::Documents;
use crate::http::endpoints::regions;
use crate::http::endpoints::{
    backup, balances, bookings, cards, contacts, documents, eligibility, events, explain, flags,
    history, launch, lists, market, operations, parties, payments, policy, positions, prices,
    provider_events, quotes, ratings, safety, search, streets, supply, texts, totals, trip_details,
    trips, zones,
};
use crate::http::openapi::formats;
use crate::http::streaming::{live, sse, websocket};
use crate::live::Live;
use crate::markets::Markets;
use crate::metrics::Metrics;
use crate::payments::Providers;
use crate::payments::provider::Provider;
use crate::pings::Ingest;
use crate::quotes::QuoteSeal;
use crate::regions::RegionService;
use crate::router::NodeRouter;
use crate::sockets::SocketRegistry;
use crate::streams::Streams;
use crate::traces::Traces;
use actors::fault::Faults;
use actors::runtime::deps::RandomSource;
use actors::runtime::eta::Eta;
use axum::Router;
use axum::extract::State;
use axum::middleware::{from_fn, from_fn_with_state};
use axum::routing::get;
pub use foreign::check_local;
pub(crate) use identity::{Asker, asker};
use membership::Membership;
use openapi::Api;
pub(crate) use openapi::topics;
pub(crate) use positions::{need_at, within_sight};
use problem::Problem;
use proto::code::Refusal;
use proto::units::Clock;
use proto::{Code, NodeId};
pub(crate) use rates::PINGS_MAX;
pub use rates::Rates;
use roads::Roads;
use std::fmt;
use std::net::SocketAddr;
use std::sync::Arc;
use tokio::sync::Semaphore;
use utoipa::OpenApi;
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;
use utoipa_swagger_ui::SwaggerUi;
pub(crate) use views::{BadEvent, message};

/// The shared state of all handlers.
#[derive(Clone)]
pub struct App(Arc<Parts>);

/// The contents of an [`App`].
pub struct Parts {
    pub node: NodeId,
    /// Cluster state: readiness, nodes and owners.
    pub facts: Facts,
    /// The configuration that applies on all nodes.
    pub documents: Documents,
    /// Estimates driving times.
    pub eta: Arc<dyn Eta>,
    /// The streets of the city, if the node has them.
    pub roads: Option<Arc<Roads>>,
    /// The live map of operators.
    pub live: Arc<Live>,
    /// Seals prices for clients.
    pub quotes: QuoteSeal,
    /// The surge tables of the cities.
    pub markets: Markets,
    /// Sends a request to the owner of its key.
    pub router: Arc<NodeRouter>,
    /// The live nodes and the ring of cell owners.
    pub membership: Membership,
    /// Applies positions at the owners of their cells.
    pub pings: Arc<Ingest>,
    /// The drivers' WebSockets at this node.
    pub sockets: Arc<SocketRegistry>,
    /// The event streams of riders and drivers at this node.
    pub streams: Arc<Streams>,
    pub clock: Arc<dyn Clock>,
    /// The source of random numbers.
    pub mint: Arc<dyn RandomSource>,
    /// Counters and histograms.
    pub metrics: Arc<Metrics>,
    /// The endpoints of the emergency service.
    pub(crate) emergencies: sos::SosApp,
    /// This region and its neighbours.
    pub(crate) regions: Arc<RegionService>,
    /// The payment services in the file of `--payments`.
    pub providers: Arc<Providers>,
    /// The payment service in use.
    pub provider: Arc<dyn Provider>,
    /// Sends spans to a collector. `None` if there is none.
    pub traces: Option<Arc<Traces>>,
    /// The separate address of `/metrics`. `None` if the clients' address serves it.
    pub metrics_at: Option<SocketAddr>,
    /// Updates the gauges. Called before each read of the metrics.
    pub refresh: Box<dyn Fn() + Send + Sync>,
    /// Returns the shortest retry delay for reads, in milliseconds. It grows while the node is
    /// overloaded.
    pub back_in_ms: Box<dyn Fn() -> u32 + Send + Sync>,
    /// The configured limits, such as the largest body.
    pub limits: Limits,
    /// Verifies tokens. `None` if the node has no keys and trusts the identity headers.
    pub verifier: Option<Arc<Verifier>>,
    /// True if the node trusts the identity headers because only programs on this machine reach it.
    pub local_only: bool,
    /// The origins of web apps on other hosts that may use the API.
    pub web_origins: Vec<WebOrigin>,
    /// The rate limits of riders and drivers.
    pub rates: Rates,
    /// One permit for each request in progress.
    pub in_flight: Semaphore,
    /// Deliberate faults. None are set outside tests.
    pub faults: Faults,
}

impl App {
    /// Makes the state of the handlers.
    pub fn new(parts: Parts) -> Self {
        Self(Arc::new(parts))
    }
}

impl std::ops::Deref for App {
    type Target = Parts;
    fn deref(&self) -> &Parts {
        &self.0
    }
}

impl fmt::Debug for App {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("App").field("node", &self.node).finish_non_exhaustive()
    }
}

/// Returns the router with all endpoints and their middleware.
pub fn endpoints(app: App) -> Router {
    let identified = || from_fn_with_state(app.clone(), identity::identified);
    let document = document();
    let queries = Arc::new(guard::KnownQueries::of(&document));
    let known = || from_fn_with_state(Arc::clone(&queries), guard::known_query);
    let (served, _) = served()
        .layer(known())
        .layer(from_fn_with_state(app.clone(), regional::redirect))
        .layer(from_fn_with_state(app.clone(), guard::admitted))
        .layer(from_fn_with_state(app.clone(), guard::serves))
        .layer(identified())
        .split_for_parts();
    let (operated, _) = operated()
        .layer(known())
        .layer(from_fn_with_state(app.clone(), guard::admitted))
        .layer(identified())
        .split_for_parts();
    let (signed, _) = signed()
        .layer(from_fn_with_state(app.clone(), guard::admitted))
        .layer(from_fn_with_state(app.clone(), guard::serves))
        .split_for_parts();
    let (open, _) = open().split_for_parts();
    // They authenticate on their own. They have their own limits too, so that no overload refuses them.
    let (emergencies, _) = sos::routes().split_for_parts();
    let web_origins = app.web_origins.clone();
    let router = Router::new()
        .merge(served)
        .merge(operated)
        .merge(signed)
        .merge(open)
        .merge(emergencies.with_state(app.emergencies.clone()))
        .merge(console::routes(app.verifier.is_some()))
        .merge(SwaggerUi::new("/docs").url("/v1/openapi.json", document))
        .fallback(no_such_path)
        .method_not_allowed_fallback(no_such_method)
        .layer(from_fn(guard::named))
        .with_state(app.clone())
        .layer(from_fn_with_state(app.clone(), foreign::refuse))
        .layer(from_fn_with_state(app, guard::around));
    // This is the outermost layer, because `guard` replaces the headers of errors.
    if web_origins.is_empty() { router } else { router.layer(cors::layer(&web_origins)) }
}

/// Returns the OpenAPI document.
pub fn document() -> utoipa::openapi::OpenApi {
    let parts = [served(), operated(), signed(), open()].map(OpenApiRouter::into_openapi);
    let whole = Api::openapi().merge_from(streaming::Messages::openapi());
    let whole = whole.merge_from(sos::routes().into_openapi());
    let whole = whole.merge_from(openapi::EventTypes::openapi());
    let mut api = parts.into_iter().fold(whole, |api, part| api.merge_from(part));
    formats::complete(&mut api);
    api
}

/// Returns a router with `/metrics` only, for an address that only scrapers reach.
pub fn metrics_only(app: App) -> Router {
    let exposed = async |State(app): State<App>| operations::exposed(&app);
    Router::new().route("/metrics", get(exposed)).with_state(app)
}

/// Endpoints for apps and gateways. A node refuses them until it has seen enough of its cluster.
fn served() -> OpenApiRouter<App> {
    OpenApiRouter::new()
        .routes(routes!(parties::register_rider))
        .routes(routes!(parties::rider, parties::change_rider))
        .routes(routes!(history::bookings))
        .routes(routes!(parties::register_driver))
        .routes(routes!(parties::driver, parties::change_driver))
        .routes(routes!(parties::verify, parties::unverify))
        .routes(routes!(eligibility::can_book))
        .routes(routes!(eligibility::can_accept))
        .routes(routes!(eligibility::meta))
        .routes(routes!(eligibility::ban_rider, eligibility::unban_rider))
        .routes(routes!(eligibility::ban_driver, eligibility::unban_driver))
        .routes(routes!(parties::go_online))
        .routes(routes!(parties::go_offline))
        .routes(routes!(parties::offers))
        .routes(routes!(backup::back_up, backup::phone_backup))
        .routes(routes!(history::driven))
        .routes(routes!(zones::place))
        .routes(routes!(zones::queue))
        .routes(routes!(websocket::open))
        .routes(routes!(positions::locate_one))
        .routes(routes!(positions::locate))
        .routes(routes!(positions::nearby))
        .routes(routes!(supply::supply))
        .routes(routes!(streets::streets))
        .routes(routes!(quotes::quote))
        .routes(routes!(quotes::cars))
        .routes(routes!(prices::calculate_fare))
        .routes(routes!(prices::cancellation_fee))
        .routes(routes!(launch::launch))
        .routes(routes!(flags::flags))
        .routes(routes!(flags::flag))
        .routes(routes!(texts::texts))
        .routes(routes!(market::hotspots))
        .routes(routes!(market::city_market))
        .routes(routes!(bookings::create))
        .routes(routes!(bookings::booking))
        .routes(routes!(bookings::cancel))
        .routes(routes!(bookings::offer))
        .routes(routes!(lists::bookings))
        .routes(routes!(lists::trips))
        .routes(routes!(lists::drivers))
        .routes(routes!(lists::holds))
        .routes(routes!(lists::payments))
        .routes(routes!(search::search))
        .routes(routes!(explain::explain))
        .routes(routes!(sse::follow))
        .routes(routes!(trips::decline))
        .routes(routes!(trips::accept))
        .routes(routes!(trip_details::active))
        .routes(routes!(trip_details::locate, trip_details::relocate))
        .routes(routes!(trip_details::trail))
        .routes(routes!(trip_details::receipt))
        .routes(routes!(trip_details::trip))
        .routes(routes!(trips::arrive))
        .routes(routes!(trips::start))
        .routes(routes!(trips::pause))
        .routes(routes!(trips::resume))
        .routes(routes!(trips::end))
        .routes(routes!(trips::report_cash))
        .routes(routes!(trips::cancel))
        .routes(routes!(ratings::rate))
        .routes(routes!(safety::answer))
        .routes(routes!(cards::set_up_card, cards::use_card, cards::remove_card))
        .routes(routes!(
            contacts::rider_contact,
            contacts::set_rider_contact,
            contacts::remove_rider_contact
        ))
        .routes(routes!(contacts::set_rider_device, contacts::remove_rider_device))
        .routes(routes!(
            contacts::driver_contact,
            contacts::set_driver_contact,
            contacts::remove_driver_contact
        ))
        .routes(routes!(contacts::set_driver_device, contacts::remove_driver_device))
        .routes(routes!(payments::payment))
        .routes(routes!(payments::pay))
        .routes(routes!(payments::look_up))
        .routes(routes!(payments::refund))
        .routes(routes!(payments::write_off))
        .routes(routes!(balances::books))
        .routes(routes!(balances::adjust, balances::adjustments))
        .routes(routes!(totals::of_rider))
        .routes(routes!(totals::of_driver))
        .routes(routes!(events::events))
        .routes(routes!(events::event_schema))
        .routes(routes!(events::sink, events::forget_sink))
        .routes(routes!(events::rewind_sink))
}

/// Endpoints for operators. They also work on a node that is not ready.
fn operated() -> OpenApiRouter<App> {
    OpenApiRouter::new()
        .routes(routes!(operations::cluster))
        .routes(routes!(operations::lookup))
        .routes(routes!(operations::partitions))
        .routes(routes!(live::live))
        .routes(routes!(operations::drain))
        .routes(routes!(operations::activate))
        .routes(routes!(operations::remove_node))
        .routes(routes!(operations::acknowledge_loss))
        .routes(routes!(operations::policy, operations::set_policy))
        .routes(routes!(policy::policy_at))
        .routes(routes!(zones::zones, zones::set_zones))
        .routes(routes!(documents::documents))
        .routes(routes!(documents::document, documents::set_document))
        .routes(routes!(documents::versions))
        .routes(routes!(regions::set_regions))
        .routes(routes!(regions::take_city))
        .routes(routes!(regions::start_drill))
}

/// Endpoints whose callers prove who they are with a signature.
fn signed() -> OpenApiRouter<App> {
    OpenApiRouter::new().routes(routes!(provider_events::event)).routes(routes!(regions::trips))
}

/// Endpoints without authentication, for load balancers, scrapers, and apps that look for a region.
/// `/metrics` checks the token itself.
fn open() -> OpenApiRouter<App> {
    OpenApiRouter::new()
        .routes(routes!(operations::healthz))
        .routes(routes!(operations::readyz))
        .routes(routes!(operations::metrics))
        .routes(routes!(regions::regions))
}

async fn no_such_path(uri: axum::http::Uri) -> Problem {
    Refusal::new(Code::NoSuchPath, format!("this API has no path {}", uri.path())).into()
}

async fn no_such_method(method: axum::http::Method, uri: axum::http::Uri) -> Problem {
    Refusal::new(Code::NoSuchMethod, format!("{} does not support {method}", uri.path())).into()
}
