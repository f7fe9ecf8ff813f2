//! Ratings of trips.

use crate::App;
use crate::http::openapi;
use crate::people::validate;
use api::{NewRating, TripRating};
use axum::extract::State;
use axum::http::StatusCode;
use http_server::access;
use http_server::extractors::{Id, JsonBody, RequestContext};
use http_server::response::Reply;
use proto::TripId;
use proto::rpc::RateTrip;

access!(rate: RIDER | DRIVER | GATEWAY, Trip);
/// Rates the other party of a trip.
///
/// The rider rates the driver, and the driver rates the rider. Each of them can do that once, from
/// the end of the trip until the rider has completed another one.
#[utoipa::path(
    post,
    path = "/v1/trips/{id}/rating",
    operation_id = "rate_trip",
    tag = "trips",
    params(("id" = TripId, Path), openapi::PartyHeaders, openapi::IdempotencyHeader),
    request_body = NewRating,
    responses((status = 200, description = "The rating", body = TripRating), openapi::RateTrip),
)]
pub(crate) async fn rate(
    State(app): State<App>,
    call: RequestContext,
    Id(trip): Id<TripId>,
    sent: JsonBody<NewRating>,
) -> Reply {
    let by = call.party()?;
    let stars = validate::stars(sent.value)?;
    let request = RateTrip { trip, by, stars, idempotency: call.idempotency(&sent) };
    let served = app.router.send(request, call.context()).await;
    call.respond(StatusCode::OK, served, |_, ()| Ok(TripRating { trip_id: trip, stars }))
}
