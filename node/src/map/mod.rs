//! The map: its `tiles`, the search for `places`, and the line of a booking's `route`. All of it
//! comes from the road file of the node that gets the request, so none of it needs the cluster.

pub(crate) mod places;
pub(crate) mod route;
pub(crate) mod tiles;

use crate::http::Routes;
use http_server::routes;

/// Returns the endpoints of this feature.
pub(crate) fn routes() -> Routes {
    routes![places::search, route::route, tiles::info]
}

/// Returns the endpoint for tiles, whose responses are compressed.
pub(crate) fn tile_routes() -> Routes {
    routes![tiles::tile]
}
