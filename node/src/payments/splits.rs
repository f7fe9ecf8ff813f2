//! Split fares. `domain::payments::split` has the rules.

use crate::App;
use crate::http::openapi;
use crate::payments::{charges, views, wallets};
use crate::people::views as people;
use api::{Empty, NewSplit, Rider, Split};
use axum::extract::State;
use axum::http::StatusCode;
use axum::response::IntoResponse;
use domain::payments::split;
use http_server::access;
use http_server::extractors::{Id, JsonBody, RequestContext};
use http_server::problem::Problem;
use http_server::response::{Json, Reply};
use proto::code::{Code, Refusal};
use proto::record::command::Command;
use proto::record::{self, wallet};
use proto::rpc::{GetRider, GetTrip};
use proto::{PaymentId, RiderId, TripId};

access!(create: RIDER | GATEWAY, Trip);
/// Splits the fare of a trip with up to three other riders.
///
/// For the booker, once, within a day after they have paid the trip. Shares are equal, and the
/// booker bears the remainder. Friends are not notified or charged: give them the trip's id, and
/// they have three days to pay their share into the booker's wallet.
#[utoipa::path(
    post,
    path = "/v1/trips/{id}/split",
    operation_id = "split_fare",
    tag = "payments",
    params(("id" = TripId, Path), openapi::RiderHeader, openapi::IdempotencyHeader),
    request_body = NewSplit,
    responses((status = 201, description = "The split", body = Split), openapi::SplitFare),
)]
pub(crate) async fn create(
    State(app): State<App>,
    call: RequestContext,
    Id(trip): Id<TripId>,
    sent: JsonBody<NewSplit>,
) -> Reply {
    let booker = call.rider()?;
    let idempotency = call.idempotency(&sent);
    let friends = sent.value.rider_ids;
    // Whether a friend exists is not checked, because the response would tell it to any rider.
    let tenant = app.tenancy.scope_of(booker.slot());
    if !split::are_friends(booker, &friends) || !friends.iter().all(|it| tenant.owns(it.slot())) {
        return Err(Problem::bad_request(
            "rider_ids",
            "must be one to three other riders, each once",
        ));
    }
    if app.router.send(GetTrip { trip }, call.context()).await.value()?.rider != booker {
        return Err(Refusal::from(Code::Unauthorized).into());
    }
    let found = charges::find(&app, call.context(), PaymentId::of(trip)).await?;
    let found = found.ok_or_else(|| Refusal::new(Code::SplitClosed, "the trip has no payment"))?;
    let command = Command::SplitFare { payment: Box::new(found.payment), friends };
    let served = app.router.submit::<record::Rider>(command, idempotency, call.context()).await;
    let served = served.and_then(|rider| {
        split::find(&rider.wallet, trip).cloned().ok_or_else(|| Code::SplitClosed.into())
    });
    call.respond(StatusCode::CREATED, served, |reader, split| views::split(reader, booker, &split))
}

/// Returns the booker of a trip, and their split of its fare.
async fn find(
    app: &App,
    call: &RequestContext,
    trip: TripId,
) -> Result<(RiderId, wallet::Split), Problem> {
    let rider = app.router.send(GetTrip { trip }, call.context()).await.value()?.rider;
    let booker = match app.router.send(GetRider { rider }, call.context()).await.value() {
        Err(problem) if problem.refusal.code == Code::RiderNotFound => return Err(not_found()),
        booker => booker?,
    };
    Ok((rider, split::find(&booker.wallet, trip).cloned().ok_or_else(not_found)?))
}

fn not_found() -> Problem {
    Refusal::from(Code::SplitNotFound).into()
}

access!(read: RIDER | GATEWAY | SUPPORT | ACCOUNTANT, Trip);
/// Returns the split of a trip's fare.
///
/// A friend sees only their own share, and nothing of the ride.
#[utoipa::path(
    get,
    path = "/v1/trips/{id}/split",
    operation_id = "read_split",
    tag = "payments",
    params(("id" = TripId, Path), openapi::RiderHeader),
    responses((status = 200, description = "The split", body = Split), openapi::ReadSplit),
)]
pub(crate) async fn read(
    State(app): State<App>,
    call: RequestContext,
    Id(trip): Id<TripId>,
) -> Reply {
    let (booker, split) = find(&app, &call, trip).await?;
    Ok(Json(call.reader().view(|reader| views::split(reader, booker, &split))?).into_response())
}

access!(pay: RIDER | GATEWAY, Trip);
/// Pays the rider's share of a split fare from their wallet.
///
/// The money reaches the booker's wallet a moment later. A second request moves none, whatever its
/// key.
#[utoipa::path(
    post,
    path = "/v1/trips/{id}/split/pay",
    operation_id = "pay_share",
    tag = "payments",
    params(("id" = TripId, Path), openapi::RiderHeader),
    responses((status = 200, description = "The rider after it", body = Rider), openapi::PayShare),
)]
pub(crate) async fn pay(
    State(app): State<App>,
    call: RequestContext,
    Id(trip): Id<TripId>,
    _: JsonBody<Empty>,
) -> Reply {
    let friend = call.rider()?;
    let (booker, split) = find(&app, &call, trip).await?;
    let share = split::share_of(booker, &split, friend).ok_or_else(not_found)?;
    // A friend who was erased and has registered again no longer has the share in their own record.
    let served = if split.friends.iter().any(|it| it.rider == friend && it.has_paid) {
        app.router.send(GetRider { rider: friend }, call.context()).await
    } else {
        app.router.submit(Command::PayShare { share }, None, call.context()).await
    };
    let reply = call.respond(StatusCode::OK, served, people::rider);
    wallets::with_shortfall(&app, &call, friend, share.currency, share.minor, reply).await
}
