//! Quotes, fares, fees and surge.

pub(crate) mod hotspots;
pub(crate) mod prices;
pub(crate) mod quotes;
pub(crate) mod seal;
pub(crate) mod surge;
pub(crate) mod views;

use crate::http::Routes;
use crate::http::endpoint::routes;
use utoipa_axum::router::OpenApiRouter;

/// Returns the endpoints of this feature.
pub(crate) fn routes() -> Routes {
    let client = OpenApiRouter::new()
        .routes(routes!(quotes::quote))
        .routes(routes!(quotes::cars))
        .routes(routes!(prices::calculate_fare))
        .routes(routes!(prices::cancellation_fee))
        .routes(routes!(hotspots::hotspots))
        .routes(routes!(hotspots::city_surge));
    Routes { client, ..Routes::default() }
}
