//! Bookings, offers and trips, with the streams that follow them.
//!
//! Three modules bring changes to apps. `streams` finds out what each open stream must be told.
//! `transports` encodes that for a WebSocket or as server-sent events. `sessions` knows which
//! drivers are connected to this node, so that their offers can be pushed here.

pub(crate) mod admission;
pub(crate) mod bookings;
pub(crate) mod car;
pub(crate) mod desk;
pub(crate) mod fares;
pub(crate) mod history;
pub(crate) mod itinerary;
pub(crate) mod launch;
mod promises;
mod safety;
pub mod sessions;
pub(crate) mod states;
mod step_age;
pub(crate) mod stops;
pub mod streams;
pub(crate) mod transports;
pub(crate) mod trip_details;
pub(crate) mod trips;
pub(crate) mod validate;
pub(crate) mod views;

use crate::http::Routes;
use http_server::routes;

/// Returns the endpoints of this feature.
pub(crate) fn routes() -> Routes {
    routes![
        history::bookings,
        trips::offers,
        history::driven,
        promises::bookings,
        transports::websocket::open,
        launch::launch,
        launch::read_city,
        bookings::create,
        bookings::replace,
        bookings::booking,
        desk::change,
        desk::search_again,
        desk::extras,
        bookings::cancel,
        bookings::offer,
        transports::sse::follow,
        safety::answer_safety_check,
        trips::decline,
        trips::accept,
        trip_details::active,
        trip_details::locate,
        trip_details::relocate,
        trip_details::trail,
        trip_details::receipt,
        trip_details::trip,
        trips::arrive,
        trips::start,
        trips::pause,
        trips::resume,
        trips::end,
        trips::no_show,
        trips::undeliverable,
        stops::reroute,
        itinerary::itinerary,
        trips::report_cash,
        trips::cancel,
        trips::another_car,
    ]
}
