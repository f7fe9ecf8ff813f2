//! Erases riders and drivers (GDPR, Article 17). The rules are in `domain::people::erasure`.

use crate::App;
use crate::http::openapi;
use api::Erasure;
use axum::extract::State;
use axum::http::StatusCode;
use domain::people::erasure::{driver_obstacle, rider_obstacle};
use http_server::access;
use http_server::extractors::{Id, RequestContext};
use http_server::response::Reply;
use proto::record::command::Command;
use proto::record::people::party::Party;
use proto::rpc::{GetDriver, GetRider, Submit};
use proto::{Code, DriverId, RiderId};

/// The data that is kept after any erasure.
const RETAINED_DATA: [&str; 5] = [
    "Sinks and consumers of events have their own copies. They get the message person.erased.",
    "Other regions erase their copies when they are reached, and after any ride under way there.",
    "Emergencies stay for the keep_days of the emergency settings.",
    "Logs, snapshots and events on the nodes lose the person within three days.",
    "Backups have the person until they expire. A restore erases them again, once a backup has been made \
     after this request.",
];

access!(erase_rider: GATEWAY, Rider);
/// Erases a rider.
///
/// Their record, contacts, rides and trails can no longer be read, and nothing brings them back.
/// Their payments stay for the books, without the card. A ban stays too, and applies if they
/// register again. A second request succeeds, and changes nothing. For operators and gateways.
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
    let record = app.router.send(GetRider { rider }, call.context()).await.result.ok();
    let customer = match record.as_ref().and_then(|rider| rider.card.as_ref()) {
        Some(card) => {
            format!("Delete the customer {} at the provider {}.", card.customer, card.provider)
        }
        None => format!(
            "If they ever saved a card, delete the provider's customer with metadata.rider {rider}."
        ),
    };
    let obstacle = record.as_ref().and_then(rider_obstacle);
    erase(&app, &call, Party::Rider(rider), obstacle, customer).await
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
    let record = app.router.send(GetDriver { driver }, call.context()).await.result.ok();
    let trips = "The trips of their riders keep the plate and the way. Name and phone leave a trip within \
                 two hours after its end.";
    let obstacle = record.as_ref().and_then(driver_obstacle);
    erase(&app, &call, Party::Driver(driver), obstacle, trips.to_owned()).await
}

/// Submits the command, which decides. `obstacle` comes from an earlier read, and only explains a
/// refusal.
async fn erase(
    app: &App,
    call: &RequestContext,
    party: Party,
    obstacle: Option<String>,
    remains: String,
) -> Reply {
    let command = Box::new(Command::Erase { party, repeats: None });
    let mut served = app.router.send(Submit { command, idempotency: None }, call.context()).await;
    if let Err(refusal) = &mut served.result
        && refusal.code == Code::ErasureBlocked
    {
        let other = "a refund or the end of a ride is under way; try again when it has ended";
        refusal.detail = format!("nothing was erased: {}", obstacle.as_deref().unwrap_or(other));
    }
    let remains = std::iter::once(remains).chain(RETAINED_DATA.map(str::to_owned)).collect();
    call.respond(StatusCode::OK, served, |_, _| Ok(Erasure { remains }))
}
