//! Bookings, offers and trips, with the streams that follow them.

pub(crate) mod bookings;
pub(crate) mod desk;
pub(crate) mod fares;
pub(crate) mod history;
pub(crate) mod itinerary;
pub(crate) mod launch;
pub(crate) mod privacy;
pub mod sockets;
pub(crate) mod states;
pub(crate) mod stops;
pub(crate) mod streaming;
pub mod streams;
pub(crate) mod trip_details;
pub(crate) mod trips;
pub(crate) mod validate;
pub(crate) mod views;

use crate::http::Routes;
use crate::http::endpoint::routes;
use utoipa_axum::router::OpenApiRouter;

/// Returns the endpoints of this feature.
pub(crate) fn routes() -> Routes {
    let client = OpenApiRouter::new()
        .routes(routes!(history::bookings))
        .routes(routes!(trips::offers))
        .routes(routes!(history::driven))
        .routes(routes!(streaming::websocket::open))
        .routes(routes!(launch::launch))
        .routes(routes!(bookings::create))
        .routes(routes!(bookings::booking, desk::change))
        .routes(routes!(desk::search_again))
        .routes(routes!(desk::extras))
        .routes(routes!(bookings::cancel))
        .routes(routes!(bookings::offer))
        .routes(routes!(streaming::sse::follow))
        .routes(routes!(trips::decline))
        .routes(routes!(trips::accept))
        .routes(routes!(trip_details::active))
        .routes(routes!(trip_details::locate, trip_details::relocate))
        .routes(routes!(trip_details::trail))
        .routes(routes!(trip_details::receipt))
        .routes(routes!(trip_details::trip))
        .routes(routes!(trips::arrive))
        .routes(routes!(trips::start))
        .routes(routes!(trips::pause))
        .routes(routes!(trips::resume))
        .routes(routes!(trips::end))
        .routes(routes!(trips::no_show))
        .routes(routes!(trips::undeliverable))
        .routes(routes!(stops::reroute))
        .routes(routes!(itinerary::itinerary))
        .routes(routes!(trips::report_cash))
        .routes(routes!(trips::cancel));
    Routes { client, ..Routes::default() }
}
