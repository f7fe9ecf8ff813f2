//! The location path: from a phone or gateway to the owner of the cell, and the search for cars nearby.

pub(crate) mod edge;
pub(crate) mod frames;
pub(crate) mod nearby;
pub mod pings;
pub(crate) mod splits;
pub(crate) mod supply;

use crate::http::Routes;
use crate::http::endpoint::routes;
use utoipa_axum::router::OpenApiRouter;

/// Returns the endpoints of this feature.
pub(crate) fn routes() -> Routes {
    let client = OpenApiRouter::new()
        .routes(routes!(nearby::locate_one))
        .routes(routes!(nearby::locate))
        .routes(routes!(nearby::nearby))
        .routes(routes!(supply::supply));
    Routes { client, ..Routes::default() }
}
