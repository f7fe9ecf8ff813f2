//! The line of a booking's route, for maps. Prices and estimates do not depend on it.

use crate::App;
use crate::http::openapi;
use crate::rides::car::Car;
use crate::rides::itinerary::other_stops;
use crate::rides::views::driver_of;
use api::RouteLine;
use axum::extract::State;
use axum::response::IntoResponse;
use http_server::access;
use http_server::extractors::{Id, RequestContext};
use http_server::reader::{DataKind, Reader};
use http_server::response::{Json, Reply};
use proto::code::Refusal;
use proto::record::Trip;
use proto::record::positions::cell::CarPosition;
use proto::record::rides::itinerary::Stage;
use proto::record::rides::trip::StopState;
use proto::rpc::GetRide;
use proto::{BookingId, Point};

/// Returns the fastest way from a car through stops, in their order. A leg without streets is a
/// straight line.
pub(crate) fn line(app: &App, car: Option<CarPosition>, stops: &[Point]) -> RouteLine {
    let (points, on_roads) = roads::line_through(app.roads.as_deref(), car, stops);
    RouteLine { line: points.into_iter().map(Into::into).collect(), on_roads }
}

access!(route: RIDER | DRIVER | GATEWAY | DISPATCHER | SUPPORT, Booking);
/// Returns the way that a booking still has to go.
///
/// The line leads from the car through the booking's remaining places. Without a car, or if its
/// position is unknown or hidden, it begins at the first of them. It never passes the stops of
/// other bookings, so a shared car may take another way. It is empty once the ride has ended, or
/// has started without a destination.
///
/// For the rider, the assigned driver and staff.
#[utoipa::path(
    get,
    path = "/v1/bookings/{id}/route",
    operation_id = "booking_route",
    tag = "bookings",
    params(("id" = BookingId, Path), openapi::PartyHeaders),
    responses((status = 200, description = "The line", body = RouteLine), openapi::ReadBooking),
)]
pub(crate) async fn route(
    State(app): State<App>,
    call: RequestContext,
    Id(booking): Id<BookingId>,
) -> Reply {
    let read = async |linearizable| {
        let ride =
            app.router.send(GetRide { booking, linearizable }, call.context()).await.result?;
        call.reader().relation(DataKind::Dispatch, ride.0.rider, driver_of(&ride.0))?;
        Ok::<_, Refusal>(ride)
    };
    // A line needs no quorum, but a refusal does: a deposed leader does not know a new driver.
    let (booking, trip) = match read(false).await {
        Err(refusal) if !refusal.code.retryable() => read(true).await?,
        ride => ride?,
    };
    let (car, stops) = match trip {
        _ if booking.state.is_over() => (None, Vec::new()),
        Some(trip) => (visible_car(&app, call.reader(), &trip).await, remaining_stops(&trip)),
        None => {
            let places = [&booking.pickup].into_iter().chain(&booking.stops);
            (None, places.chain(&booking.destination).map(|place| place.point).collect())
        }
    };
    let shown = call.reader().view(|reader| {
        reader.relation(DataKind::Dispatch, booking.rider, driver_of(&booking))?;
        Ok(line(&app, car, &stops))
    });
    Ok(Json(shown?).into_response())
}

/// Returns where the car of a trip is, if that is known and the reader may see it.
async fn visible_car(app: &App, reader: Reader, trip: &Trip) -> Option<CarPosition> {
    trip.heading()?;
    let car = Car::new(trip, app.streams.last_position(trip.driver).await?);
    let others = if car.may_be_hidden_from(reader) {
        other_stops(app, trip.driver, trip.id).await
    } else {
        None
    };
    Some(car.position(reader, others.as_ref())?.into())
}

/// Returns the places that a trip has not reached yet.
fn remaining_stops(trip: &Trip) -> Vec<Point> {
    let pickup = match trip.progress().stage {
        Stage::ToPickup => Some(&trip.pickup),
        Stage::Driving | Stage::Paused => None,
        Stage::Over => return Vec::new(),
    };
    let places = pickup.into_iter().chain(trip.route.stops_in_state(StopState::Ahead));
    places.chain(trip.dropoff()).map(|place| place.point).collect()
}
