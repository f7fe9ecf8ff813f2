//! What all endpoints share: the server, middleware, errors and the OpenAPI document. The endpoints
//! themselves are in the folders of their features. A handler reads the request, sends it to the
//! owner through the router, and converts the response. It contains no rules of dispatch.
//!
//! * [`server`]: client connections. `guard`: the middleware around every request, with load
//!   shedding. `request_trace`: trace ids and spans. `rate_limits`: rate limits.
//! * `identity`: authentication and permissions. `staff_roles`: those of staff.
//!   `tenants`: those of tenants. `subprotocol`: tokens of
//!   WebSockets from browsers. `origin_check`: requests from other origins or through proxies. `cors`:
//!   web apps on other hosts.
//! * `extractors`: headers, ids, queries and bodies. `paging`: the parameters of lists.
//! * `response`, [`problem`]: responses, and errors as problem+json. `stale`: reads that may be
//!   old. `etag`: responses that clients keep. `sse`: server-sent events.
//! * `openapi`: the error codes and headers of each endpoint.

pub(crate) mod app_version;
pub(crate) mod cors;
pub(crate) mod endpoint;
pub(crate) mod etag;
pub(crate) mod extractors;
pub(crate) mod guard;
pub(crate) mod identity;
pub(crate) mod openapi;
pub(crate) mod origin_check;
pub(crate) mod paging;
pub mod problem;
pub(crate) mod rate_limits;
mod request_trace;
pub(crate) mod response;
pub mod server;
pub(crate) mod sse;
mod staff_roles;
pub(crate) mod stale;
pub(crate) mod subprotocol;
pub(crate) mod tenant_limits;
pub(crate) mod tenants;

use crate::App;
pub(crate) use identity::{Caller, caller};
pub use origin_check::check_local;
use problem::Problem;
use proto::Code;
use proto::code::Refusal;
pub(crate) use rate_limits::PINGS_MAX;
pub use rate_limits::RateLimits;
use utoipa_axum::router::OpenApiRouter;

/// The endpoints of a feature, by the middleware that they need.
#[derive(Default)]
pub(crate) struct Routes {
    /// For apps and gateways. A node refuses them until it has seen enough of its cluster.
    pub(crate) client: OpenApiRouter<App>,
    /// For operators. They also work on a node that is not ready.
    pub(crate) admin: OpenApiRouter<App>,
    /// For callers who prove who they are with a signature.
    pub(crate) signed: OpenApiRouter<App>,
    /// Without authentication, for load balancers, scrapers, and apps that look for a region.
    /// `/metrics` checks the token itself.
    pub(crate) public: OpenApiRouter<App>,
}

impl Routes {
    pub(crate) fn merge(self, other: Self) -> Self {
        Self {
            client: self.client.merge(other.client),
            admin: self.admin.merge(other.admin),
            signed: self.signed.merge(other.signed),
            public: self.public.merge(other.public),
        }
    }
}

pub(crate) async fn no_such_path(uri: axum::http::Uri) -> Problem {
    Refusal::new(Code::NoSuchPath, format!("this API has no path {}", uri.path())).into()
}

pub(crate) async fn no_such_method(method: axum::http::Method, uri: axum::http::Uri) -> Problem {
    Refusal::new(Code::NoSuchMethod, format!("{} does not support {method}", uri.path())).into()
}
