//! Riders and drivers: registration, availability, and the offers of a driver.

use crate::App;
use crate::http::app_version::AppVersion;
use crate::http::stale::{self, Freshness};
use crate::http::{openapi, versions};
use crate::logins::{calling_code, check_phone_change, publish_phone_change};
use crate::people::validate::{self, NewPerson};
use crate::people::{brought, views};
use crate::regions::redirect;
use crate::scan::unread;
use api::{
    Driver, DriverChanges, Empty, NewDriver, NewRider, NewVerification, Rider, RiderChanges,
};
use axum::extract::State;
use axum::http::StatusCode;
use http_server::access;
use http_server::access::{GATEWAY, STAFF};
use http_server::extractors::{Id, JsonBody, QueryParams, RequestContext};
use http_server::problem::Problem;
use http_server::response::Reply;
use proto::code::{Code, Refusal};
use proto::record::admin::list::{ListKind, ListRow};
use proto::record::command::{Command, Idempotency};
use proto::record::people::party::Party;
use proto::record::rides::driver::Kyc;
use proto::record::{CityId, Initiator, Key};
use proto::rpc::{GetDriver, GetRider, Submit};
use proto::{DriverId, RiderId, Scope, Tenancy};
use sha2::{Digest as _, Sha256};

access!(register_rider: RIDER | GATEWAY | DISPATCHER, Filtered);
/// Registers a rider.
///
/// With a rider's own token, `external_id` must be its `sub`. A repeated registration with the same
/// `external_id` returns the existing rider and changes nothing.
#[utoipa::path(
    post,
    path = "/v1/riders",
    tag = "riders",
    params(openapi::IdempotencyHeader),
    request_body = NewRider,
    responses((status = 201, description = "The rider", body = Rider), openapi::RegisterRider),
)]
pub(crate) async fn register_rider(
    State(app): State<App>,
    call: RequestContext,
    mut sent: JsonBody<NewRider>,
) -> Reply {
    sent.exclude_from_digest("pin");
    app.disk_reserve.check()?;
    let idempotency = call.idempotency(&sent);
    let (rating, card) = (sent.value.rating, sent.value.card.take());
    let NewPerson { external_id, name, profile } = validate::rider(sent.value)?;
    let home = registration_scope(&app, &call)?;
    let rider = match &external_id {
        Some(key) => RiderId::of_name_in(home, key),
        None => RiderId::from_raw(home.place(fresh_id(&app, &call, idempotency)?)),
    };
    call.identity().require_rider_access(rider)?;
    let mut brought = None;
    if rating.is_some() || card.is_some() {
        let brought = brought.insert(brought::with_rating(&app, rating)?);
        if let Some(card) = card {
            brought.card = Some(brought::confirm_card(&app, rider, card).await?);
        }
    }
    let command = Command::RegisterRider { rider, external_id, name, profile, brought };
    call.respond(
        StatusCode::CREATED,
        app.router.submit(command, idempotency, call.context()).await,
        views::rider,
    )
}

/// Returns the scope of a new person. The platform has no people of its own.
pub(crate) fn registration_scope(app: &App, call: &RequestContext) -> Result<Scope, Refusal> {
    if app.tenancy == Tenancy::Multi && call.scope() == Scope::All {
        let why = "people belong to a tenant; register them with a token of that tenant";
        return Err(Refusal::new(Code::Forbidden, why));
    }
    Ok(call.scope())
}

/// Returns the id of a new person without an external id. It follows from the idempotency key, so
/// that a repeated request finds the same person.
fn fresh_id(
    app: &App,
    call: &RequestContext,
    idempotency: Option<Idempotency>,
) -> Result<u64, Problem> {
    if !call.has_role(GATEWAY | STAFF) {
        let why = "is missing; only gateways and operators register people without it";
        return Err(Problem::bad_request("external_id", why));
    }
    Ok(idempotency.map_or_else(|| app.rng.random(), |idempotency| id_of(idempotency.key)))
}

/// Returns the id of the person whom a request with this key registers. A gateway may forward the
/// key of a phone. With a hash that can be inverted, a phone could send the key of another person's
/// id, and get their record.
fn id_of(key: u64) -> u64 {
    let hash = Sha256::digest(key.to_be_bytes());
    hash.iter().take(8).fold(0, |id, byte| id << 8 | u64::from(*byte))
}

/// Refuses a city that does not exist in the tenant of a driver.
pub(crate) fn check_city_exists(app: &App, driver: DriverId, city: CityId) -> Result<(), Problem> {
    app.documents.ready()?;
    if app.documents.current().policy.load().cities().has(app.tenancy.scope_of(driver.slot()), city)
    {
        Ok(())
    } else {
        Err(Problem::bad_request("city_id", format!("there is no document city.{}", city.0)))
    }
}

access!(change_rider: RIDER | GATEWAY | DISPATCHER | SUPPORT, Rider);
/// Changes the details of a rider.
///
/// Fields that are missing keep their values. Only operators may set `tier` and `account`. A rider
/// may change their own `phone` only if they have an `external_id` and were never invited. A new
/// number signs out a rider who was.
#[utoipa::path(
    patch,
    path = "/v1/riders/{id}",
    tag = "riders",
    params(("id" = RiderId, Path), openapi::IdempotencyHeader, openapi::VersionHeader),
    request_body = RiderChanges,
    responses((status = 200, description = "The rider", body = Rider), openapi::ChangeRider),
)]
pub(crate) async fn change_rider(
    State(app): State<App>,
    call: RequestContext,
    Id(rider): Id<RiderId>,
    mut sent: JsonBody<RiderChanges>,
) -> Reply {
    sent.exclude_from_digest("pin");
    let idempotency = versions::of_edit(&app, &call, &sent)?;
    let mut changes = validate::rider_changes(sent.value)?;
    check_phone_change(&app, &call, Party::Rider(rider), &mut changes.phone).await?;
    changes.calling_code = calling_code(&app, Party::Rider(rider));
    let sets_phone = changes.phone.is_some();
    let command = Command::ChangeRider { rider, changes };
    let served = app.router.submit(command, idempotency, call.context()).await;
    if sets_phone && served.result.is_ok() {
        publish_phone_change(&app, &call, Party::Rider(rider)).await?;
    }
    call.respond(StatusCode::OK, served, views::rider)
}

access!(change_driver: DRIVER | GATEWAY, Driver);
/// Changes the details of a driver.
///
/// Fields that are missing keep their values. Vehicle and city stay as they are while the driver
/// has an offer or a trip. A driver who changes name, type, seats, capabilities or plate goes
/// offline until they are verified again. They cannot change their own `phone`. A new number signs
/// out a driver who was invited.
#[utoipa::path(
    patch,
    path = "/v1/drivers/{id}",
    tag = "drivers",
    params(("id" = DriverId, Path), openapi::IdempotencyHeader, openapi::VersionHeader),
    request_body = DriverChanges,
    responses((status = 200, description = "The driver", body = Driver), openapi::ChangeDriver),
)]
pub(crate) async fn change_driver(
    State(app): State<App>,
    call: RequestContext,
    Id(driver): Id<DriverId>,
    sent: JsonBody<DriverChanges>,
) -> Reply {
    // A gateway that names the driver forwards a request of their phone.
    let by = if call.has_role(GATEWAY) { Initiator::System } else { Initiator::Driver };
    if let Some(city) = sent.value.city_id {
        check_city_exists(&app, driver, CityId(city))?;
    }
    let idempotency = versions::of_edit(&app, &call, &sent)?;
    let mut changes = validate::driver_changes(&app, sent.value)?;
    check_phone_change(&app, &call, Party::Driver(driver), &mut changes.phone).await?;
    changes.calling_code = calling_code(&app, Party::Driver(driver));
    let sets_phone = changes.phone.is_some();
    let command = Command::ChangeDriver { driver, changes, by };
    let served = app.router.submit(command, idempotency, call.context()).await;
    if sets_phone && served.result.is_ok() {
        publish_phone_change(&app, &call, Party::Driver(driver)).await?;
    }
    call.respond(StatusCode::OK, served, views::driver)
}

access!(verify: GATEWAY, Driver);
/// Verifies a driver.
///
/// For gateways and operators, without `X-Driver-ID`. Only verified drivers can go online.
#[utoipa::path(
    put,
    path = "/v1/drivers/{id}/kyc",
    tag = "drivers",
    params(("id" = DriverId, Path), openapi::IdempotencyHeader),
    request_body = NewVerification,
    responses((status = 200, description = "The driver", body = Driver), openapi::BanDriver),
)]
pub(crate) async fn verify(
    State(app): State<App>,
    call: RequestContext,
    Id(driver): Id<DriverId>,
    sent: JsonBody<NewVerification>,
) -> Reply {
    let idempotency = call.idempotency(&sent);
    let by = call.author().to_owned();
    let kyc = Some(validate::verification(&sent.value, by, app.clock.wall())?);
    let command = Command::SetKyc { driver, kyc };
    call.respond(
        StatusCode::OK,
        app.router.submit(command, idempotency, call.context()).await,
        views::driver,
    )
}

access!(unverify: GATEWAY, Driver);
/// Ends the verification of a driver.
///
/// For gateways and operators, without `X-Driver-ID`. The driver goes offline at once, or when the
/// current trip ends. The rides for later that are promised to them go to any car, and the desk
/// shows that.
#[utoipa::path(
    delete,
    path = "/v1/drivers/{id}/kyc",
    tag = "drivers",
    params(("id" = DriverId, Path), openapi::IdempotencyHeader),
    responses((status = 200, description = "The driver", body = Driver), openapi::BanDriver),
)]
pub(crate) async fn unverify(
    State(app): State<App>,
    call: RequestContext,
    Id(driver): Id<DriverId>,
    sent: JsonBody<Empty>,
) -> Reply {
    let command = Command::SetKyc { driver, kyc: None };
    let served = app.router.submit(command, call.idempotency(&sent), call.context()).await;
    if served.result.is_ok() {
        end_promises(&app, &call, driver).await?;
    }
    call.respond(StatusCode::OK, served, views::driver)
}

/// Ends all promises to a driver. After a failure, a retry ends the remaining ones.
async fn end_promises(app: &App, call: &RequestContext, driver: DriverId) -> Result<(), Refusal> {
    for row in app.scan(call.context(), ListKind::Promised(driver)).await? {
        let ListRow::Booking(row) = row else { continue };
        let command = Box::new(Command::EndPromise { booking: row.id, driver });
        app.router
            .send(Submit { command, idempotency: None }, call.context())
            .await
            .result
            .map_err(unread)?;
    }
    Ok(())
}

access!(rider: RIDER | GATEWAY | DISPATCHER | SUPPORT, Rider);
/// Returns a rider.
#[utoipa::path(
    get,
    path = "/v1/riders/{id}",
    tag = "riders",
    params(("id" = RiderId, Path), Freshness),
    responses((status = 200, description = "The rider", body = Rider), openapi::ReadRider),
)]
pub(crate) async fn rider(
    State(app): State<App>,
    call: RequestContext,
    Id(rider): Id<RiderId>,
    QueryParams(freshness): QueryParams<Freshness>,
) -> Reply {
    let key = Key::Rider(rider);
    let request = GetRider { rider };
    stale::read(&app, &call, freshness, key, request, views::rider).await
}

access!(register_driver: DRIVER | GATEWAY, Filtered);
/// Registers a driver.
///
/// With a driver's own token, `external_id` must be its `sub`, and `call_sign` is ignored. A
/// repeated registration with the same `external_id` returns the existing driver and changes
/// nothing. A new driver is offline.
#[utoipa::path(
    post,
    path = "/v1/drivers",
    tag = "drivers",
    params(openapi::IdempotencyHeader),
    request_body = NewDriver,
    responses((status = 201, description = "The driver", body = Driver), openapi::RegisterDriver),
)]
pub(crate) async fn register_driver(
    State(app): State<App>,
    call: RequestContext,
    sent: JsonBody<NewDriver>,
) -> Reply {
    app.disk_reserve.check()?;
    let idempotency = call.idempotency(&sent);
    let city = CityId(sent.value.city_id);
    let kyc_verified = sent.value.kyc_verified;
    let brought = sent.value.rating.map(|it| brought::with_rating(&app, Some(it))).transpose()?;
    let (NewPerson { external_id, name, profile }, mut vehicle) =
        validate::driver(&app, sent.value)?;
    if call.identity().party().is_some() {
        // With a colleague's call sign, they would get or block the jobs that are promised to it.
        vehicle.call_sign = None;
    }
    let home = registration_scope(&app, &call)?;
    let driver = match &external_id {
        Some(key) => DriverId::of_name_in(home, key),
        None => DriverId::from_raw(home.place(fresh_id(&app, &call, idempotency)?)),
    };
    call.identity().require_driver_access(driver)?;
    check_city_exists(&app, driver, city)?;
    let mut kyc = None;
    if kyc_verified {
        let until = app.clock.wall().plus_ms(Kyc::DEFAULT_VALIDITY_MS);
        kyc = Some(Kyc { until, by: call.author().to_owned() });
    }
    let command =
        Command::RegisterDriver { driver, external_id, name, city, vehicle, kyc, profile, brought };
    call.respond(
        StatusCode::CREATED,
        app.router.submit(command, idempotency, call.context()).await,
        views::driver,
    )
}

access!(driver: DRIVER | GATEWAY | STAFF, Driver);
/// Returns a driver.
#[utoipa::path(
    get,
    path = "/v1/drivers/{id}",
    tag = "drivers",
    params(("id" = DriverId, Path), Freshness),
    responses((status = 200, description = "The driver", body = Driver), openapi::ReadDriver),
)]
pub(crate) async fn driver(
    State(app): State<App>,
    call: RequestContext,
    Id(driver): Id<DriverId>,
    QueryParams(freshness): QueryParams<Freshness>,
) -> Reply {
    let key = Key::Driver(driver);
    let request = GetDriver { driver };
    stale::read(&app, &call, freshness, key, request, views::driver).await
}

access!(go_online: DRIVER | GATEWAY, Driver);
/// Puts a driver online, so that they get offers.
///
/// The driver must be verified and not banned. After three minutes without a position, they go
/// offline again. From now on, only this device of the driver sends their positions.
#[utoipa::path(
    post,
    path = "/v1/drivers/{id}/online",
    tag = "drivers",
    params(("id" = DriverId, Path), openapi::IdempotencyHeader),
    request_body = api::GoOnline,
    responses((status = 200, description = "The driver", body = Driver), openapi::GoOnline),
)]
pub(crate) async fn go_online(
    app: State<App>,
    call: RequestContext,
    id: Id<DriverId>,
    version: AppVersion,
    sent: JsonBody<api::GoOnline>,
) -> Reply {
    if version.is_sent() {
        let driver = app.router.send(GetDriver { driver: id.0 }, call.context()).await.result;
        // What follows says better why there is no record.
        version.check(&app, driver.ok().map(|driver| driver.city))?;
    }
    redirect::check_driver_region(&app, call.context(), id.0, &mut None).await?;
    let reply = set_duty(&app, &call, id.0, call.idempotency(&sent), true).await?;
    if !sent.value.automatic {
        app.use_device_in_car(&call).await;
    }
    Ok(reply)
}

access!(go_offline: DRIVER | GATEWAY | DISPATCHER, Driver);
/// Takes a driver offline, and declines an open offer.
///
/// This is refused while the driver has an accepted booking or a trip.
#[utoipa::path(
    post,
    path = "/v1/drivers/{id}/offline",
    tag = "drivers",
    params(("id" = DriverId, Path), openapi::IdempotencyHeader),
    request_body = Empty,
    responses((status = 200, description = "The driver", body = Driver), openapi::GoOffline),
)]
pub(crate) async fn go_offline(
    app: State<App>,
    call: RequestContext,
    id: Id<DriverId>,
    sent: JsonBody<Empty>,
) -> Reply {
    set_duty(&app, &call, id.0, call.idempotency(&sent), false).await
}

async fn set_duty(
    app: &App,
    call: &RequestContext,
    driver: DriverId,
    idempotency: Option<Idempotency>,
    online: bool,
) -> Reply {
    let command = Command::SetDuty { driver, online };
    let served = app.router.submit(command, idempotency, call.context()).await;
    call.respond(StatusCode::OK, served, views::driver)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_id_of_a_person_does_not_reveal_the_key_that_returns_their_record() {
        // The first bytes of `printf '\0\0\0\0\0\0\0\7' | sha256sum`.
        assert_eq!(id_of(7), 0xa3eb_8db8_9fc5_123c);
    }
}
