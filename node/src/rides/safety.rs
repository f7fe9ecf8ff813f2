//! The answers of riders whom the app asks whether they are safe.

use crate::App;
use crate::http::openapi;
use api::{SafetyAnswer, SafetyOutcome};
use axum::extract::State;
use axum::http::StatusCode;
use http_server::access;
use http_server::devices;
use http_server::extractors::{Id, JsonBody, RequestContext};
use http_server::response::Reply;
use proto::TripId;
use proto::rpc::AnswerSafetyCheck;

/// Timeout of an answer, in milliseconds: the cluster looks for the car and stores an incident.
const REQUEST_TIMEOUT_MS: u32 = 2_000;

access!(answer_safety_check: RIDER | GATEWAY, Trip, any_device);
/// Takes the answer of a rider whom the app has asked whether they are safe.
///
/// The stream of the booking and a push tell the app to ask (`SAFETY_CHECK`). If the rider is not
/// safe, an emergency begins as after a press of the emergency button. The app then sends positions
/// to `/v1/sos/{incident_id}`. Without an answer, support finds out whether the rider needs help.
/// The driver learns nothing of all this.
#[utoipa::path(
    post,
    path = "/v1/trips/{id}/safety-check",
    operation_id = "answer_safety_check",
    tag = "trips",
    params(("id" = TripId, Path), openapi::RiderHeader),
    request_body = SafetyAnswer,
    responses(
        (status = 200, description = "What follows", body = SafetyOutcome),
        openapi::AnswerSafetyCheck,
    ),
)]
pub(crate) async fn answer_safety_check(
    State(app): State<App>,
    call: RequestContext,
    Id(trip): Id<TripId>,
    sent: JsonBody<SafetyAnswer>,
) -> Reply {
    // A removed device may call for help, but must not end the check of the rider's new phone.
    if sent.value.safe {
        devices::check_write(&app.http, &call, devices::InDoubt::Refuse).await?;
    }
    let request = AnswerSafetyCheck { trip, rider: call.rider()?, safe: sent.value.safe };
    let served = app.router.send(request, call.context().within_ms(REQUEST_TIMEOUT_MS)).await;
    call.respond(StatusCode::OK, served, |_, incident_id| Ok(SafetyOutcome { incident_id }))
}
