//! Quotes, fares, fees and surge.

pub(crate) mod hotspots;
pub(crate) mod prices;
pub(crate) mod quotes;
pub(crate) mod seal;
pub(crate) mod sponsors;
pub(crate) mod surge;
pub(crate) mod views;

use crate::http::Routes;
use http_server::routes;

/// Returns the endpoints of this feature.
pub(crate) fn routes() -> Routes {
    routes![
        quotes::quote,
        quotes::cars,
        prices::calculate_fare,
        prices::cancellation_fee,
        hotspots::hotspots,
        hotspots::city_surge,
    ]
}
