//! Erases riders, drivers and passengers (GDPR, Article 17). The rules are in
//! `domain::people::erasure`.

use super::passengers::Passenger;
use crate::App;
use crate::http::openapi;
use api::input::Check as _;
use api::{Erasure, PassengerQuery};
use axum::extract::State;
use axum::http::StatusCode;
use axum::response::IntoResponse as _;
use domain::people::erasure::{driver_obstacle, rider_obstacle};
use http_server::access;
use http_server::extractors::{Id, JsonBody, RequestContext};
use http_server::response::{Json, Reply};
use proto::code::Refusal;
use proto::record::Phone;
use proto::record::command::Command;
use proto::record::people::party::Party;
use proto::rpc::{GetDriver, GetRider, Submit};
use proto::{BookingId, Code, DriverId, RiderId};

/// The data that is kept after any erasure.
const RETAINED_DATA: [&str; 5] = [
    "Sinks and consumers of events have their own copies. They get the message person.erased.",
    "Other regions erase their copies when they are reached, and after any ride under way there.",
    "Emergencies stay for the keep_days of the emergency settings.",
    "Logs, snapshots and events on the nodes lose the person within three days.",
    "Backups have the person until they expire. A restore erases them again, once a backup has been made \
     after this request.",
];

/// What an erasure does not reach in the rides that others have booked for a person.
const RETAINED_OF_PASSENGERS: [&str; 2] = [
    "Rides that others booked for them keep their name if they lack this phone number, or were booked before \
     feature level 4. Those cannot be found or changed, and stay until their retention ends.",
    "Erase their phone number as a passenger in each other region too, and again after a restore.",
];

fn open_ride(booking: BookingId) -> String {
    format!(
        "{booking} is open, and has them as its passenger. Erase their phone number after its end."
    )
}

access!(erase_passenger: GATEWAY, Filtered);
/// Erases a passenger from the rides that riders have booked for them.
///
/// These rides lose the passenger's name and number, and the note for the driver. They keep their
/// places and prices. An open booking is only listed. A second request succeeds too. For operators
/// and gateways.
#[utoipa::path(
    post,
    path = "/v1/passengers/erase",
    tag = "riders",
    request_body = PassengerQuery,
    responses((status = 200, description = "What remains", body = Erasure), openapi::Operations),
)]
pub(crate) async fn erase_passenger(
    State(app): State<App>,
    call: RequestContext,
    sent: JsonBody<PassengerQuery>,
) -> Reply {
    let phone = sent.value.phone.check("phone")?;
    let open = Passenger::new(&app, call.context(), call.scope(), &phone)?.erase().await?;
    let copies = "Sinks keep their copies, and backups theirs until they expire. Logs, snapshots and events \
                  on the nodes lose the passenger within three days.";
    let always = RETAINED_OF_PASSENGERS.into_iter().chain([copies]).map(str::to_owned);
    let remains = open.into_iter().map(open_ride).chain(always).collect();
    Ok(Json(call.reader().view(|_| Ok(Erasure { remains }))?).into_response())
}

access!(erase_rider: GATEWAY, Rider);
/// Erases a rider.
///
/// Their record, contacts, rides and trails can no longer be read, and nothing brings them back.
/// Their payments stay for the books, without the card. A ban stays too, and applies if they
/// register again. Their phone number is also erased as a passenger. A second request succeeds, and
/// changes nothing. For operators and gateways.
#[utoipa::path(
    delete,
    path = "/v1/riders/{id}",
    tag = "riders",
    params(("id" = RiderId, Path)),
    responses((status = 200, description = "What remains", body = Erasure), openapi::EraseRider),
)]
pub(crate) async fn erase_rider(
    State(app): State<App>,
    call: RequestContext,
    Id(rider): Id<RiderId>,
) -> Reply {
    let record = found(app.router.send(GetRider { rider }, call.context()).await.result)?;
    let customer = match record.as_ref().and_then(|rider| rider.card.as_ref()) {
        Some(card) => {
            format!("Delete the customer {} at the provider {}.", card.customer, card.provider)
        }
        None => format!(
            "If they ever saved a card, delete the provider's customer with metadata.rider {rider}."
        ),
    };
    let obstacle = record.as_ref().and_then(rider_obstacle);
    let phone = record.and_then(|rider| rider.profile.phone);
    erase(&app, &call, Party::Rider(rider), phone, obstacle, customer).await
}

access!(erase_driver: GATEWAY, Driver);
/// Erases a driver.
///
/// Their record, contacts and list of trips can no longer be read, and nothing brings them back.
/// The trips of their riders keep the plate. A ban stays, and applies if they register again. A
/// second request succeeds, and changes nothing. For operators and gateways.
#[utoipa::path(
    delete,
    path = "/v1/drivers/{id}",
    tag = "drivers",
    params(("id" = DriverId, Path)),
    responses((status = 200, description = "What remains", body = Erasure), openapi::EraseDriver),
)]
pub(crate) async fn erase_driver(
    State(app): State<App>,
    call: RequestContext,
    Id(driver): Id<DriverId>,
) -> Reply {
    let record = found(app.router.send(GetDriver { driver }, call.context()).await.result)?;
    let trips = "The trips of their riders keep the plate and the way. Name and phone leave a trip within \
                 two hours after its end.";
    let obstacle = record.as_ref().and_then(driver_obstacle);
    let phone = record.and_then(|driver| driver.profile.phone);
    erase(&app, &call, Party::Driver(driver), phone, obstacle, trips.to_owned()).await
}

/// Returns `None` for a person who does not exist. A failed read must not pass for that, or their
/// phone number would be erased before it has found their rides as a passenger.
fn found<T>(read: Result<T, Refusal>) -> Result<Option<T>, Refusal> {
    match read {
        Err(refusal) if refusal.code.retryable() => Err(refusal),
        read => Ok(read.ok()),
    }
}

/// Submits the command, which decides. `obstacle` comes from an earlier read, and only explains a
/// refusal.
async fn erase(
    app: &App,
    call: &RequestContext,
    party: Party,
    phone: Option<Phone>,
    obstacle: Option<String>,
    elsewhere: String,
) -> Reply {
    let mut remains = vec![elsewhere];
    // This comes first, because a repeated request no longer finds the number.
    let scope = app.documents.current().tenants().scope_of(party.slot());
    if let Some(phone) = phone.filter(|_| obstacle.is_none())
        && let Ok(passenger) = Passenger::new(app, call.context(), scope, &phone)
    {
        remains.extend(passenger.erase().await?.into_iter().map(open_ride));
    }
    let command = Box::new(Command::Erase { party, repeats: None });
    let mut served = app.router.send(Submit { command, idempotency: None }, call.context()).await;
    if let Err(refusal) = &mut served.result
        && refusal.code == Code::ErasureBlocked
    {
        let other = "a refund or the end of a ride is under way; try again when it has ended";
        refusal.detail =
            format!("the person was not erased: {}", obstacle.as_deref().unwrap_or(other));
    }
    remains.extend(RETAINED_OF_PASSENGERS.into_iter().chain(RETAINED_DATA).map(str::to_owned));
    call.respond(StatusCode::OK, served, |_, _| Ok(Erasure { remains }))
}
