//! Imports and exports of riders, drivers and rides for later.
//!
//! A client reads a file into rows of text, lets a node check all of them, and only then sends them
//! again to be imported. Each row names its record, by an id or by its content. So an import can be
//! repeated at any time, and never changes a record that exists.

mod cells;
pub mod columns;
mod endpoints;
mod people;
mod rides;
pub mod table;

use crate::App;
use crate::http::Routes;
use http_server::extractors::RequestContext;
use http_server::routes;
use proto::Scope;
use proto::rpc::Context;
use tokio::sync::Semaphore;

/// One request to import rows.
struct Import<'a> {
    app: &'a App,
    call: &'a RequestContext,
    context: Context,
    /// The scope of new people.
    home: Scope,
    is_check: bool,
    provider_calls: Semaphore,
}

/// Returns the endpoints of this feature.
pub(crate) fn routes() -> Routes {
    routes![endpoints::read_table, endpoints::import, endpoints::export]
}
