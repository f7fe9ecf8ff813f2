//! What all endpoints share: the server, middleware, errors and the OpenAPI document. The endpoints
//! themselves are in the folders of their features. A handler reads the request, sends it to the
//! owner through the router, and converts the response. It contains no rules of dispatch.
//!
//! * [`server`]: client connections. `guard`: the middleware around every request, with load
//!   shedding. `request_trace`: trace ids and spans. `rate_limits`: rate limits.
//! * `access`: what each endpoint declares. `endpoint`: its route. `gate`: the checks before its handler.
//!   `principal`: the caller. `fields`: who may write which field.
//! * `security_headers`: the defaults of all responses. `subprotocol`: tokens of
//!   WebSockets from browsers. `origin_check`: requests from other origins or through proxies. `cors`:
//!   web apps on other hosts.
//! * `extractors`: headers, ids, queries and bodies. `paging`: the parameters of lists.
//! * `reader`: for whom a record becomes JSON.
//! * `response`, [`problem`]: responses, and errors as problem+json. `stale`: reads that may be
//!   old. `etag`: responses that clients keep. `sse`: server-sent events.
//! * `openapi`: the error codes and headers of each endpoint.

pub(crate) mod access;
pub(crate) mod api_document;
pub(crate) mod app_version;
pub(crate) mod audit;
pub(crate) mod cors;
pub(crate) mod endpoint;
pub(crate) mod etag;
pub(crate) mod extractors;
mod fields;
pub(crate) mod gate;
pub(crate) mod guard;
pub(crate) mod host;
pub(crate) mod openapi;
pub(crate) mod origin_check;
pub(crate) mod paging;
pub(crate) mod principal;
pub mod problem;
pub(crate) mod proxies;
pub(crate) mod rate_limits;
pub(crate) mod reader;
pub(crate) mod request_trace;
pub(crate) mod response;
mod security_headers;
pub mod server;
pub(crate) mod sse;
pub(crate) mod stale;
pub(crate) mod state;
pub(crate) mod subprotocol;
pub(crate) mod tenant_limits;
pub(crate) mod web_origin;

/// The endpoints of a feature.
pub(crate) type Routes = endpoint::Routes<crate::App>;

pub use origin_check::check_local;
pub(crate) use principal::{Principal, Proof};
use problem::Problem;
use proto::Code;
use proto::code::Refusal;
pub(crate) use rate_limits::PINGS_MAX;
pub use rate_limits::RateLimits;

pub(crate) async fn no_such_path(uri: axum::http::Uri) -> Problem {
    Refusal::new(Code::NoSuchPath, format!("this API has no path {}", uri.path())).into()
}

pub(crate) async fn no_such_method(method: axum::http::Method, uri: axum::http::Uri) -> Problem {
    Refusal::new(Code::NoSuchMethod, format!("{} does not support {method}", uri.path())).into()
}
