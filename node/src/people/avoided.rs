//! Keeps a rider and a driver apart, by the wish of either.

use crate::App;
use crate::http::openapi;
use crate::people::views;
use api::{AvoidDriver, AvoidRider, Rider};
use axum::extract::State;
use axum::http::StatusCode;
use axum::response::IntoResponse;
use domain::people::avoided::AVOIDED_MAX;
use forwarding::router::Served;
use http_server::access;
use http_server::extractors::{Id, JsonBody, RequestContext};
use http_server::problem::Problem;
use http_server::response::{Json, Reply};
use proto::machine::Level;
use proto::record::command::{Command, Idempotency};
use proto::record::people::party::Party;
use proto::record::rides::rider::Avoided;
use proto::record::{self, Key};
use proto::rpc::GetTrip;
use proto::{Code, RiderId, TripId};

async fn set(
    app: &App,
    call: &RequestContext,
    rider: RiderId,
    (entry, is_avoided): (Avoided, bool),
    idempotency: Option<Idempotency>,
) -> Result<Served<record::Rider>, Problem> {
    app.cluster_info.require_level(Level::FOURTH)?;
    let command = Command::SetAvoided { rider, entry, is_avoided };
    let served = app.router.submit(command, idempotency, call.context()).await;
    if served.result.as_ref().is_err_and(|refusal| refusal.code == Code::BadRequest) {
        let why = format!("was not stored, because the list has {AVOIDED_MAX} drivers already");
        return Err(Problem::bad_request("avoid", why));
    }
    Ok(served)
}

access!(avoid_driver: RIDER | GATEWAY | SUPPORT, Rider);
/// Keeps a driver from a rider's bookings, or ends that.
///
/// This also holds for rides that are already booked, unless the driver has accepted them. A rider
/// can avoid 20 drivers, who are not told.
#[utoipa::path(
    post,
    path = "/v1/riders/{id}/avoided-drivers",
    tag = "riders",
    params(("id" = RiderId, Path), openapi::IdempotencyHeader),
    request_body = AvoidDriver,
    responses((status = 200, description = "The rider", body = Rider), openapi::AvoidDriver),
)]
pub(crate) async fn avoid_driver(
    State(app): State<App>,
    call: RequestContext,
    Id(rider): Id<RiderId>,
    sent: JsonBody<AvoidDriver>,
) -> Reply {
    let AvoidDriver { driver_id: driver, avoid } = sent.value;
    call.check_visible(Key::Driver(driver))?;
    let entry = Avoided { driver, is_drivers_wish: false };
    let served = set(&app, &call, rider, (entry, avoid), call.idempotency(&sent)).await?;
    call.respond(StatusCode::OK, served, views::rider)
}

access!(avoid_rider: DRIVER | GATEWAY | SUPPORT, Trip);
/// Keeps the bookings of a trip's rider from its driver in future, or ends that.
///
/// For that driver, or for support in their place. The rider can neither see nor undo it.
#[utoipa::path(
    post,
    path = "/v1/trips/{id}/avoid-rider",
    tag = "trips",
    params(("id" = TripId, Path), openapi::DriverHeader),
    request_body = AvoidRider,
    responses((status = 200, description = "Whether they are kept apart", body = AvoidRider), openapi::AvoidRider),
)]
pub(crate) async fn avoid_rider(
    State(app): State<App>,
    call: RequestContext,
    Id(trip): Id<TripId>,
    sent: JsonBody<AvoidRider>,
) -> Reply {
    let trip = app.router.send(GetTrip { trip }, call.context()).await.value()?;
    call.identity().require_driver_access(trip.driver)?;
    let entry = Avoided { driver: trip.driver, is_drivers_wish: true };
    // The request sets a value, so a repeat needs no key. One would be stored with the rider.
    set(&app, &call, trip.rider, (entry, sent.value.avoid), None).await?.value()?;
    Ok(Json(call.reader().show_to_owner(Party::Driver(trip.driver), sent.value)?).into_response())
}
