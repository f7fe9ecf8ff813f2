//! Whether riders and drivers may take part, and the bans that operators set.

use crate::App;
use crate::http::openapi;
use crate::people::{validate, views};
use api::{Driver, DriverMeta, Eligibility, Empty, NewBan, Rider};
use axum::extract::State;
use axum::http::StatusCode;
use domain::rides::{driver, rider};
use http_server::access;
use http_server::auth::Identity;
use http_server::extractors::{Id, JsonBody, RequestContext};
use http_server::problem::Problem;
use http_server::response::Reply;
use proto::code::Refusal;
use proto::record::Ban;
use proto::record::command::{Command, Idempotency};
use proto::record::people::party::is_banned;
use proto::record::rides::rider::HistoryStart;
use proto::rpc::{GetDriver, GetRider};
use proto::{Code, DriverId, RiderId};

/// Returns where the history of a rider begins, if the caller is that rider and may not see all.
/// An export with `X-View-As` has all.
pub(crate) async fn history_start(
    app: &App,
    call: &RequestContext,
    rider: RiderId,
) -> Result<Option<Box<HistoryStart>>, Problem> {
    if call.identity() != Identity::Rider(rider) {
        return Ok(None);
    }
    Ok(app.router.send(GetRider { rider }, call.context()).await.value()?.history_start)
}

access!(can_book: RIDER | GATEWAY | DISPATCHER | SUPPORT, Rider);
/// Returns whether a rider may book now, and if not, why.
///
/// It assumes the usual payment method of the cluster. `GET /v1/launch` assumes that of the rider's
/// place, which the policy can change.
#[utoipa::path(
    get,
    path = "/v1/riders/{id}/can_book",
    tag = "riders",
    params(("id" = RiderId, Path)),
    responses((status = 200, description = "The result", body = Eligibility), openapi::ReadRider),
)]
pub(crate) async fn can_book(
    State(app): State<App>,
    call: RequestContext,
    Id(rider): Id<RiderId>,
) -> Reply {
    let now = app.clock.wall();
    let served = app.router.send(GetRider { rider }, call.context()).await;
    let payment = app.documents.current().policy.load().default_payment();
    call.respond(StatusCode::OK, served, |reader, rider| {
        Ok(views::eligibility(reader, rider::can_book(&rider, payment, now), rider.ban.as_ref()))
    })
}

access!(can_accept: DRIVER | GATEWAY | DISPATCHER | SUPPORT, Driver);
/// Returns whether a driver may get offers now, and if not, why.
#[utoipa::path(
    get,
    path = "/v1/drivers/{id}/can_accept_bookings",
    tag = "drivers",
    params(("id" = DriverId, Path)),
    responses((status = 200, description = "The result", body = Eligibility), openapi::ReadDriver),
)]
pub(crate) async fn can_accept(
    State(app): State<App>,
    call: RequestContext,
    Id(driver): Id<DriverId>,
) -> Reply {
    let now = app.clock.wall();
    let served = app.router.send(GetDriver { driver }, call.context()).await;
    call.respond(StatusCode::OK, served, |reader, driver| {
        Ok(views::eligibility(reader, driver::can_accept(&driver, now), driver.ban.as_ref()))
    })
}

access!(meta: DRIVER | GATEWAY | DISPATCHER | SUPPORT, Driver);
/// Returns the state and position of a driver at work.
///
/// It fails if the last position is more than a minute old.
#[utoipa::path(
    get,
    path = "/v1/drivers/{id}/meta",
    tag = "drivers",
    params(("id" = DriverId, Path)),
    responses((status = 200, description = "The driver", body = DriverMeta), openapi::Meta),
)]
pub(crate) async fn meta(
    State(app): State<App>,
    call: RequestContext,
    Id(driver): Id<DriverId>,
) -> Reply {
    let served = app.router.send(GetDriver { driver }, call.context()).await;
    let fix = app.streams.last_position(driver).await;
    let served = served.and_then(|known| Ok((known, fix.ok_or(Code::DriverNotSeen)?)));
    call.respond(StatusCode::OK, served, |reader, (driver, fix)| {
        views::driver_meta(reader, driver, fix)
    })
}

access!(ban_rider: SUPPORT, Rider);
/// Bans a rider for a while.
///
/// For operators. The rider cannot make new bookings. A current ride continues.
#[utoipa::path(
    put,
    path = "/v1/riders/{id}/ban",
    tag = "riders",
    params(("id" = RiderId, Path), openapi::IdempotencyHeader),
    request_body = NewBan,
    responses((status = 200, description = "The rider", body = Rider), openapi::BanRider),
)]
pub(crate) async fn ban_rider(
    State(app): State<App>,
    call: RequestContext,
    Id(rider): Id<RiderId>,
    sent: JsonBody<NewBan>,
) -> Reply {
    let idempotency = call.idempotency(&sent);
    set_rider_ban(
        &app,
        &call,
        rider,
        Some(validate::ban(sent.value, app.clock.wall())?),
        idempotency,
    )
    .await
}

access!(unban_rider: SUPPORT, Rider);
/// Lifts a rider's ban.
///
/// For operators.
#[utoipa::path(
    delete,
    path = "/v1/riders/{id}/ban",
    tag = "riders",
    params(("id" = RiderId, Path), openapi::IdempotencyHeader),
    responses((status = 200, description = "The rider", body = Rider), openapi::BanRider),
)]
pub(crate) async fn unban_rider(
    State(app): State<App>,
    call: RequestContext,
    Id(rider): Id<RiderId>,
    sent: JsonBody<Empty>,
) -> Reply {
    let idempotency = call.idempotency(&sent);
    set_rider_ban(&app, &call, rider, None, idempotency).await
}

async fn set_rider_ban(
    app: &App,
    call: &RequestContext,
    rider: RiderId,
    ban: Option<Ban>,
    idempotency: Option<Idempotency>,
) -> Reply {
    let command = Command::BanRider { rider, ban };
    call.respond(
        StatusCode::OK,
        app.router.submit(command, idempotency, call.context()).await,
        views::rider,
    )
}

access!(ban_driver: SUPPORT, Driver);
/// Bans a driver for a while.
///
/// For operators. The driver goes offline at once, or when the current trip ends.
#[utoipa::path(
    put,
    path = "/v1/drivers/{id}/ban",
    tag = "drivers",
    params(("id" = DriverId, Path), openapi::IdempotencyHeader),
    request_body = NewBan,
    responses((status = 200, description = "The driver", body = Driver), openapi::BanDriver),
)]
pub(crate) async fn ban_driver(
    State(app): State<App>,
    call: RequestContext,
    Id(driver): Id<DriverId>,
    sent: JsonBody<NewBan>,
) -> Reply {
    let idempotency = call.idempotency(&sent);
    set_driver_ban(
        &app,
        &call,
        driver,
        Some(validate::ban(sent.value, app.clock.wall())?),
        idempotency,
    )
    .await
}

access!(unban_driver: SUPPORT, Driver);
/// Lifts a driver's ban.
///
/// For operators. The driver stays offline until they go online again.
#[utoipa::path(
    delete,
    path = "/v1/drivers/{id}/ban",
    tag = "drivers",
    params(("id" = DriverId, Path), openapi::IdempotencyHeader),
    responses((status = 200, description = "The driver", body = Driver), openapi::BanDriver),
)]
pub(crate) async fn unban_driver(
    State(app): State<App>,
    call: RequestContext,
    Id(driver): Id<DriverId>,
    sent: JsonBody<Empty>,
) -> Reply {
    let idempotency = call.idempotency(&sent);
    set_driver_ban(&app, &call, driver, None, idempotency).await
}

async fn set_driver_ban(
    app: &App,
    call: &RequestContext,
    driver: DriverId,
    ban: Option<Ban>,
    idempotency: Option<Idempotency>,
) -> Reply {
    let command = Command::BanDriver { driver, ban };
    call.respond(
        StatusCode::OK,
        app.router.submit(command, idempotency, call.context()).await,
        views::driver,
    )
}

/// Refuses a banned party. It sees receipts and the current ride, but no other data of past rides.
pub(crate) async fn check_not_banned(app: &App, call: &RequestContext) -> Result<(), Problem> {
    let now = app.clock.wall();
    let context = call.context();
    let ban = match call.identity() {
        Identity::Rider(rider) => app.router.send(GetRider { rider }, context).await.result?.ban,
        Identity::Driver(driver) => {
            app.router.send(GetDriver { driver }, context).await.result?.ban
        }
        Identity::AuthDisabled
        | Identity::Gateway
        | Identity::Operator
        | Identity::Staff(_)
        | Identity::Service
        | Identity::Backup => None,
    };
    if is_banned(ban.as_ref(), now) {
        Err(Refusal::new(Code::Forbidden, "a banned party sees only receipts of past rides").into())
    } else {
        Ok(())
    }
}
