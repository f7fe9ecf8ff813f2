//! The location path: from a phone or gateway to the owner of the cell, and the search for cars
//! nearby.

pub(crate) mod edge;
pub(crate) mod frames;
pub(crate) mod nearby;
pub mod pings;
pub(crate) mod splits;
pub(crate) mod supply;
mod tracker;

use crate::http::Routes;
use http_server::routes;

/// Returns the endpoints of this feature.
pub(crate) fn routes() -> Routes {
    routes![
        nearby::locate_one,
        nearby::locate,
        nearby::nearby,
        supply::supply,
        tracker::create_key,
        tracker::report
    ]
}
