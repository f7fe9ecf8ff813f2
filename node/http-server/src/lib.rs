//! The HTTP server of a node: what happens to a request before and after its handler.
//!
//! A request passes these modules in order:
//!
//! 1. [`server`] accepts the connection, with [`tls`] if the node has a certificate.
//! 2. [`guard`] is the middleware around every request. It sets the trace id and the timeout, and
//!    refuses pages of foreign origins.
//! 3. [`gate`] enforces what the [`endpoint`] declares with [`access!`]. It verifies the token
//!    ([`auth`]), checks the role and the tenant of the [`Principal`], applies [`rate_limits`] and
//!    load shedding, refuses removed [`devices`], and writes the [`audit`] trail.
//! 4. The handler reads the request through [`extractors`].
//! 5. A record becomes a [`response`] only through the view for its [`reader`]. An error becomes a
//!    [`problem`].
//!
//! The handlers are in the crates `node` and `emergency`. This crate knows the node only through
//! [`state`].

pub mod access;
pub mod audit;
pub mod auth;
pub mod cors;
pub mod device_cache;
pub mod devices;
pub mod endpoint;
pub mod etag;
pub mod extractors;
mod fields;
pub mod gate;
pub mod guard;
mod history_start;
pub mod openapi;
pub mod origin_check;
pub mod paging;
pub mod principal;
pub mod problem;
pub mod proxies;
pub mod rate_limits;
pub mod reader;
pub mod request_trace;
pub mod response;
mod security_headers;
pub mod server;
pub mod sse;
pub mod state;
pub mod subprotocol;
pub mod tenant_limits;
pub mod tls;
pub mod web_origin;

pub use origin_check::check_local;
pub use principal::{Principal, Proof};
use problem::Problem;
use proto::Code;
use proto::code::Refusal;
pub use rate_limits::{PINGS_MAX, RateLimits};

pub async fn no_such_path(uri: axum::http::Uri) -> Problem {
    Refusal::new(Code::NoSuchPath, format!("this API has no path {}", uri.path())).into()
}

pub async fn no_such_method(method: axum::http::Method, uri: axum::http::Uri) -> Problem {
    Refusal::new(Code::NoSuchMethod, format!("{} does not support {method}", uri.path())).into()
}

/// Returns the layer that compresses pages and tiles with gzip. The rest of the API goes without
/// it: compression can leak the secrets in a response (BREACH), and delays the events of a stream.
pub fn compression() -> tower_http::compression::CompressionLayer {
    tower_http::compression::CompressionLayer::new()
}
