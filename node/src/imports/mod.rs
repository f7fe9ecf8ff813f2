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

use crate::http::Routes;
use http_server::routes;

/// Returns the endpoints of this feature.
pub(crate) fn routes() -> Routes {
    routes![endpoints::read_table, endpoints::import, endpoints::export]
}
