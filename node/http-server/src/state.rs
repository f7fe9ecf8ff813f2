//! The state of the middleware, and what the middleware asks of the node around it.

use super::audit::AuditTrail;
use super::device_cache::DeviceCache;
use super::rate_limits::RateLimits;
use super::request_trace::RequestTrace;
use super::tenant_limits::TenantLimits;
use super::web_origin::WebOrigin;
use crate::auth::{Identity, Verifier};
use axum::http::HeaderValue;
use axum::response::Response;
use forwarding::router::NodeRouter;
use forwarding::spans::{SpanSink, Tags};
use proto::code::{Code, Refusal};
use proto::quota::FairPool;
use proto::random::RandomSource;
use proto::record::Rider;
use proto::record::admin::health::DocumentsState;
use proto::record::logins::{Logins, Person};
use proto::units::Clock;
use proto::{NodeId, RiderId, Scope, Slot, Tenancy};
use std::sync::{Arc, OnceLock};

/// All that the middleware and the extractors use. The state of a router provides it through
/// `AsRef`.
pub struct HttpState {
    pub node: NodeId,
    pub clock: Arc<dyn Clock>,
    pub rng: Arc<dyn RandomSource>,
    /// Verifies tokens. `None` if the node has no keys and trusts the identity headers.
    pub verifier: Option<Arc<Verifier>>,
    pub tenancy: Tenancy,
    /// True if the node trusts the identity headers because only programs on this machine reach it.
    pub local_only: bool,
    /// The origins whose pages may call this node: the firm's own, and those of its web apps.
    pub permitted_origins: Vec<WebOrigin>,
    /// The proxies that may name the address of a client.
    pub proxies: Vec<ipnet::IpNet>,
    pub body_max_bytes: usize,
    /// The rate limits of riders and drivers.
    pub rate_limits: RateLimits,
    pub tenant_limits: TenantLimits,
    /// The devices that are signed in, and those that may send the positions of a car.
    pub devices: DeviceCache,
    pub car_devices: DeviceCache,
    /// One permit for each request in progress.
    pub in_flight: FairPool,
    /// The actors, which know whether the node is overloaded. Set once they have started.
    pub runtime: Arc<OnceLock<actors::Runtime>>,
    pub audit: Arc<AuditTrail>,
    /// Looks up the people of a ride, for the audit trail.
    pub router: Arc<NodeRouter>,
    pub host: Box<dyn Host>,
}

/// The node that runs the server. It knows the cluster and the operator's configuration.
pub trait Host: Send + Sync {
    /// Fails with the reason until the node has seen enough of its cluster to serve.
    fn check_serving(&self) -> Result<(), String>;
    /// Says whether the node's prices and revocations can be relied on.
    fn documents_state(&self) -> DocumentsState;
    /// Fails with `WRONG_REGION` while the node sends all riders and drivers to another region.
    fn check_not_standing_down(&self) -> Result<(), Refusal>;
    /// Fails with `NOT_READY` until the node has read the list of tenants.
    fn check_tenants_known(&self) -> Result<(), Refusal>;
    /// Reads a person's logins from this node's replica. `None` without a replica or a record.
    fn local_logins(&self, person: Person) -> Option<Logins>;
    /// The same for a rider's record.
    fn local_rider(&self, rider: RiderId) -> Option<Rider>;
    /// Returns true if this node has a replica of the slot that is at most a few seconds behind.
    fn is_in_sync(&self, slot: Slot) -> bool;
    fn tenant_name(&self, tenant: Scope) -> Option<String>;
    /// Returns the requests per second that a tenant may send to this node. `None` if there is no
    /// limit.
    fn tenant_rate(&self, tenant: Scope) -> Option<u32>;
    /// Translates the meaning of a code for a header `Accept-Language`. `None` if there is no
    /// translation.
    fn error_title(&self, accepted: Option<&HeaderValue>, code: Code) -> Option<String>;
    /// Returns where the inner spans of a request go. `None` if its trace is not sampled.
    /// `is_forced` samples it, whatever its id.
    fn span_sink(&self, trace: u128, is_forced: bool) -> Option<Arc<dyn SpanSink>>;
    /// Records a request in the metrics and traces.
    fn observe(&self, request: CompletedRequest<'_>);
}

/// A request whose response is about to be sent.
#[derive(Debug)]
pub struct CompletedRequest<'a> {
    /// `GET`, `POST`, `PUT` or `other`.
    pub method: &'static str,
    /// The route template, or `none`.
    pub route: String,
    /// `OK` or the code of the refusal.
    pub outcome: &'static str,
    pub took_ms: u64,
    /// `None` for an endpoint whose requests get no span.
    pub trace: Option<RequestTrace>,
    /// The tags of its inner spans. `None` if it has none, because it was not sampled.
    pub tags: Option<Tags>,
    pub path: &'a str,
    /// `None` without a valid token.
    pub caller: Option<Identity>,
    /// The header `X-App-Version`.
    pub app_version: Option<HeaderValue>,
    pub response: &'a Response,
}
