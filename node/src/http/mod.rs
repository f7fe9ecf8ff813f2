//! The parts of the HTTP API that know this node. The crate [`http_server`] has the rest.
//!
//! A handler reads the request, sends it to the owner through the router, and converts the
//! response. It contains no rules of dispatch. Handlers are in the folders of their features.

pub(crate) mod app_version;
pub(crate) mod openapi;
pub(crate) mod stale;
pub(crate) mod versions;

/// The endpoints of a feature.
pub(crate) type Routes = http_server::endpoint::Routes<crate::App>;
