//! How riders and drivers are reached: a mail address for receipts, people to inform in an
//! emergency, and the devices that get pushes.

use crate::App;
use crate::http::openapi;
use crate::notifications::{validate, views};
use api::{Contacts, Empty, NewContact, NewDevice};
use axum::extract::{FromRequestParts, Path, State};
use axum::http::StatusCode;
use axum::http::request::Parts;
use http_server::access;
use http_server::extractors::{Id, JsonBody, RequestContext};
use http_server::problem::Problem;
use http_server::response::Reply;
use proto::record::command::{Command, Idempotency};
use proto::record::notifications::{Contact, ContactsChange, Device, Private};
use proto::record::people::party::Party;
use proto::rpc::GetReach;
use proto::{DriverId, RiderId};
use std::fmt::Display;
use std::str::FromStr;

/// The id of a party and the name of one of their devices, in the path.
pub(crate) struct DevicePath<T>(T, Private);

impl<T: FromStr<Err: Display>> FromRequestParts<App> for DevicePath<T> {
    type Rejection = Problem;
    async fn from_request_parts(parts: &mut Parts, app: &App) -> Result<Self, Problem> {
        let bad = |error: String| Problem::bad_request("id in the path", error);
        let path = Path::<(String, String)>::from_request_parts(parts, app).await;
        let Path((id, device)) = path.map_err(|error| bad(error.body_text()))?;
        let party = id.parse::<T>().map_err(|error| bad(error.to_string()))?;
        Ok(Self(party, validate::device_name(device)?))
    }
}

fn web_push_key(app: &App, party: Party) -> Option<String> {
    let tenants = app.documents.current().tenants();
    app.channels.web_push_key(tenants.name(tenants.scope_of(party.slot())))
}

async fn read(app: &App, call: &RequestContext, party: Party) -> Reply {
    let served = app.router.send(GetReach { party }, call.context()).await;
    let key = web_push_key(app, party);
    call.respond(StatusCode::OK, served, |reader, reach| {
        views::contacts(reader, party, reach.contacts, key)
    })
}

async fn change(
    app: &App,
    call: &RequestContext,
    party: Party,
    change: ContactsChange,
    idempotency: Option<Idempotency>,
) -> Reply {
    let command = Command::ChangeContacts { party, change: Box::new(change) };
    call.respond(
        StatusCode::OK,
        app.router.submit(command, idempotency, call.context()).await,
        |reader, contacts| views::contacts(reader, party, contacts, web_push_key(app, party)),
    )
}

/// Returns the change that registers a device, unless no push could reach it.
fn set_device(app: &App, party: Party, device: Device) -> Result<ContactsChange, Problem> {
    let tenants = app.documents.current().tenants();
    let checked = app.channels.check_device(tenants.name(tenants.scope_of(party.slot())), &device);
    checked.map_err(|bad| Problem::bad_request(bad.field, bad.what))?;
    Ok(ContactsChange::SetDevice(device))
}

access!(rider_contact: RIDER | GATEWAY | SUPPORT, Rider);
/// Returns how a rider is reached.
#[utoipa::path(
    get,
    path = "/v1/riders/{id}/contact",
    tag = "riders",
    params(("id" = RiderId, Path)),
    responses((status = 200, description = "The contacts", body = Contacts), openapi::ReadRider),
)]
pub(crate) async fn rider_contact(
    State(app): State<App>,
    call: RequestContext,
    Id(rider): Id<RiderId>,
) -> Reply {
    read(&app, &call, Party::Rider(rider)).await
}

access!(set_rider_contact: RIDER | GATEWAY, Rider);
/// Replaces the mail address and the emergency contacts of a rider.
///
/// Devices stay as they are.
#[utoipa::path(
    put,
    path = "/v1/riders/{id}/contact",
    tag = "riders",
    params(("id" = RiderId, Path), openapi::IdempotencyHeader),
    request_body = NewContact,
    responses((status = 200, description = "The contacts", body = Contacts), openapi::ChangeRiderContacts),
)]
pub(crate) async fn set_rider_contact(
    State(app): State<App>,
    call: RequestContext,
    Id(rider): Id<RiderId>,
    sent: JsonBody<NewContact>,
) -> Reply {
    let idempotency = call.idempotency(&sent);
    let new = ContactsChange::SetContact(validate::contact(sent.value)?);
    change(&app, &call, Party::Rider(rider), new, idempotency).await
}

access!(remove_rider_contact: RIDER | GATEWAY | SUPPORT, Rider);
/// Removes the mail address and the emergency contacts of a rider.
#[utoipa::path(
    delete,
    path = "/v1/riders/{id}/contact",
    tag = "riders",
    params(("id" = RiderId, Path), openapi::IdempotencyHeader),
    responses((status = 200, description = "The contacts", body = Contacts), openapi::ChangeRiderContacts),
)]
pub(crate) async fn remove_rider_contact(
    State(app): State<App>,
    call: RequestContext,
    Id(rider): Id<RiderId>,
    sent: JsonBody<Empty>,
) -> Reply {
    let idempotency = call.idempotency(&sent);
    let none = ContactsChange::SetContact(Contact::default());
    change(&app, &call, Party::Rider(rider), none, idempotency).await
}

access!(set_rider_device: RIDER | GATEWAY, Rider);
/// Registers a device of a rider for pushes.
///
/// The app chooses the name of the device, and keeps it. Send this after each login, and whenever
/// the push service gives the app a new token.
///
/// The data of a push has its name in `notice`, the `booking_id`, and the `trip_id` if there is
/// one. The names are `assigned`, `reassigned`, `arrived`, `started`, `safety_check`, `completed`,
/// `payment_due`, `expired`, `driver_cancelled`, `searches_again`, `cancelled`, `opened`,
/// `overdue`, `lost`, `in_earlier_car`, `no_show`, `driver_delayed`, `driver_overdue` and
/// `replaced`. Rides for later and the desk's edits add `booked`, `booked_series`, `changed`,
/// `changed_to_now`, `cancelled_later` and `cancelled_series`. Changes by others add
/// `destination_changed`, `passenger_changed`, `paid_by_card_instead` and `paid_in_cash_instead`.
/// `bill_waiting`, `bill_referred`, `bill_raised`, `objection_rejected` and `payment_due` also have
/// the `payment_id`.
#[utoipa::path(
    put,
    path = "/v1/riders/{id}/devices/{device}",
    tag = "riders",
    params(
        ("id" = RiderId, Path),
        ("device" = String, Path, pattern = "^[A-Za-z0-9_-]{1,64}$"),
        openapi::IdempotencyHeader,
    ),
    request_body = NewDevice,
    responses((status = 200, description = "The contacts", body = Contacts), openapi::ChangeRiderContacts),
)]
pub(crate) async fn set_rider_device(
    State(app): State<App>,
    call: RequestContext,
    DevicePath(rider, device): DevicePath<RiderId>,
    sent: JsonBody<NewDevice>,
) -> Reply {
    let idempotency = call.idempotency(&sent);
    let new = set_device(&app, Party::Rider(rider), validate::device(device, sent.value)?)?;
    change(&app, &call, Party::Rider(rider), new, idempotency).await
}

access!(remove_rider_device: RIDER | GATEWAY, Rider);
/// Removes a device of a rider. It gets no more pushes.
///
/// Send this at each logout.
#[utoipa::path(
    delete,
    path = "/v1/riders/{id}/devices/{device}",
    tag = "riders",
    params(
        ("id" = RiderId, Path),
        ("device" = String, Path, pattern = "^[A-Za-z0-9_-]{1,64}$"),
        openapi::IdempotencyHeader,
    ),
    responses((status = 200, description = "The contacts", body = Contacts), openapi::ChangeRiderContacts),
)]
pub(crate) async fn remove_rider_device(
    State(app): State<App>,
    call: RequestContext,
    DevicePath(rider, id): DevicePath<RiderId>,
    sent: JsonBody<Empty>,
) -> Reply {
    let idempotency = call.idempotency(&sent);
    let gone = ContactsChange::RemoveDevice { id, token: None };
    change(&app, &call, Party::Rider(rider), gone, idempotency).await
}

access!(driver_contact: DRIVER | GATEWAY | SUPPORT, Driver);
/// Returns how a driver is reached.
#[utoipa::path(
    get,
    path = "/v1/drivers/{id}/contact",
    tag = "drivers",
    params(("id" = DriverId, Path)),
    responses((status = 200, description = "The contacts", body = Contacts), openapi::ReadDriver),
)]
pub(crate) async fn driver_contact(
    State(app): State<App>,
    call: RequestContext,
    Id(driver): Id<DriverId>,
) -> Reply {
    read(&app, &call, Party::Driver(driver)).await
}

access!(set_driver_contact: DRIVER | GATEWAY, Driver);
/// Replaces the mail address and the emergency contacts of a driver.
///
/// Devices stay as they are.
#[utoipa::path(
    put,
    path = "/v1/drivers/{id}/contact",
    tag = "drivers",
    params(("id" = DriverId, Path), openapi::IdempotencyHeader),
    request_body = NewContact,
    responses((status = 200, description = "The contacts", body = Contacts), openapi::ChangeDriverContacts),
)]
pub(crate) async fn set_driver_contact(
    State(app): State<App>,
    call: RequestContext,
    Id(driver): Id<DriverId>,
    sent: JsonBody<NewContact>,
) -> Reply {
    let idempotency = call.idempotency(&sent);
    let new = ContactsChange::SetContact(validate::contact(sent.value)?);
    change(&app, &call, Party::Driver(driver), new, idempotency).await
}

access!(remove_driver_contact: DRIVER | GATEWAY | SUPPORT, Driver);
/// Removes the mail address and the emergency contacts of a driver.
#[utoipa::path(
    delete,
    path = "/v1/drivers/{id}/contact",
    tag = "drivers",
    params(("id" = DriverId, Path), openapi::IdempotencyHeader),
    responses((status = 200, description = "The contacts", body = Contacts), openapi::ChangeDriverContacts),
)]
pub(crate) async fn remove_driver_contact(
    State(app): State<App>,
    call: RequestContext,
    Id(driver): Id<DriverId>,
    sent: JsonBody<Empty>,
) -> Reply {
    let idempotency = call.idempotency(&sent);
    let none = ContactsChange::SetContact(Contact::default());
    change(&app, &call, Party::Driver(driver), none, idempotency).await
}

access!(set_driver_device: DRIVER | GATEWAY, Driver);
/// Registers a device of a driver for pushes.
///
/// The app chooses the name of the device, and keeps it. Send this after each login, and whenever
/// the push service gives the app a new token.
///
/// The data of a push has its name in `notice`. `offer` and `offer_taken` have an `offer_id`, and
/// come only while the driver's stream is closed. `rider_cancelled`, `taken_over`, `job_changed`
/// and `cancelled` have `booking_id` and `trip_id`. So do `paid_by_card_instead` and
/// `paid_in_cash_instead`, after which the trip has another `payment_method`.
#[utoipa::path(
    put,
    path = "/v1/drivers/{id}/devices/{device}",
    tag = "drivers",
    params(
        ("id" = DriverId, Path),
        ("device" = String, Path, pattern = "^[A-Za-z0-9_-]{1,64}$"),
        openapi::IdempotencyHeader,
    ),
    request_body = NewDevice,
    responses((status = 200, description = "The contacts", body = Contacts), openapi::ChangeDriverContacts),
)]
pub(crate) async fn set_driver_device(
    State(app): State<App>,
    call: RequestContext,
    DevicePath(driver, device): DevicePath<DriverId>,
    sent: JsonBody<NewDevice>,
) -> Reply {
    let idempotency = call.idempotency(&sent);
    let new = set_device(&app, Party::Driver(driver), validate::device(device, sent.value)?)?;
    change(&app, &call, Party::Driver(driver), new, idempotency).await
}

access!(remove_driver_device: DRIVER | GATEWAY, Driver);
/// Removes a device of a driver. It gets no more pushes.
///
/// Send this at each logout.
#[utoipa::path(
    delete,
    path = "/v1/drivers/{id}/devices/{device}",
    tag = "drivers",
    params(
        ("id" = DriverId, Path),
        ("device" = String, Path, pattern = "^[A-Za-z0-9_-]{1,64}$"),
        openapi::IdempotencyHeader,
    ),
    responses((status = 200, description = "The contacts", body = Contacts), openapi::ChangeDriverContacts),
)]
pub(crate) async fn remove_driver_device(
    State(app): State<App>,
    call: RequestContext,
    DevicePath(driver, id): DevicePath<DriverId>,
    sent: JsonBody<Empty>,
) -> Reply {
    let idempotency = call.idempotency(&sent);
    let gone = ContactsChange::RemoveDevice { id, token: None };
    change(&app, &call, Party::Driver(driver), gone, idempotency).await
}
