//! Copies of trips on drivers' phones.

use crate::App;
use crate::http::openapi;
use crate::phone_backup::{validate, views};
use api::{BackupOrders, NewBackup, PhoneBackup};
use axum::extract::State;
use axum::http::StatusCode;
use http_server::access;
use http_server::extractors::{Id, JsonBody, RequestContext};
use http_server::response::Reply;
use proto::DriverId;
use proto::rpc::GetPhone;

/// How long to wait for an exchange, in milliseconds. One that brings a trip back takes two log
/// entries and some requests between nodes.
const EXCHANGE_TIMEOUT_MS: u32 = 3_000;

access!(back_up: DRIVER | GATEWAY, Driver);
/// Compares the copies of trips on a driver's phone with the trips of this region.
///
/// The phone does what the response says, and sends its keys again until a response is empty. It
/// does that at its start, after each change of its trip whose copy came with no response
/// (`X-Backup`), and every minute during a trip. If this region has lost a trip, it takes the trip
/// back from the phone.
#[utoipa::path(
    post,
    path = "/v1/drivers/{id}/backup",
    tag = "drivers",
    params(("id" = DriverId, Path)),
    request_body = NewBackup,
    responses((status = 200, description = "What the phone must do", body = BackupOrders), openapi::BackUp),
)]
pub(crate) async fn back_up(
    State(app): State<App>,
    call: RequestContext,
    Id(driver): Id<DriverId>,
    sent: JsonBody<NewBackup>,
) -> Reply {
    app.http.rate_limits.admit_backup(driver)?;
    let request = validate::backup(driver, sent.value)?;
    let context = call.context().within_ms(EXCHANGE_TIMEOUT_MS);
    call.respond(StatusCode::OK, app.router.send(request, context).await, |reader, orders| {
        views::backup_orders(reader, driver, orders)
    })
}

access!(phone_backup: OPERATOR, Driver);
/// Returns which copies a driver's phone had at its last exchange.
///
/// For operators.
#[utoipa::path(
    get,
    path = "/v1/drivers/{id}/backup",
    tag = "drivers",
    params(("id" = DriverId, Path)),
    responses((status = 200, description = "The keys on the phone", body = PhoneBackup), openapi::Operations),
)]
pub(crate) async fn phone_backup(
    State(app): State<App>,
    call: RequestContext,
    Id(driver): Id<DriverId>,
) -> Reply {
    let served = app.router.send(GetPhone { driver }, call.context()).await;
    call.respond(StatusCode::OK, served, |reader, phone| views::phone_backup(reader, driver, phone))
}
