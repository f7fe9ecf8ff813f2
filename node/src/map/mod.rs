//! The map: its `tiles`, the search for `places`, and the line of a booking's `route`. All of it comes
//! from the road file of the node that gets the request, so none of it needs the cluster.

pub(crate) mod places;
pub(crate) mod route;
pub(crate) mod tiles;

use crate::http::Routes;
use crate::http::endpoint::routes;
use utoipa_axum::router::OpenApiRouter;

/// Returns the endpoints of this feature.
pub(crate) fn routes() -> Routes {
    let client = OpenApiRouter::new().routes(routes!(places::search)).routes(routes!(route::route));
    let public = OpenApiRouter::new().routes(routes!(tiles::info)).routes(routes!(tiles::tile));
    Routes { client, public, ..Routes::default() }
}
