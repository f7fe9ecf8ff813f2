//! A tip after the ride. `domain::payments::tip` has the rules.

use crate::App;
use crate::http::openapi;
use crate::payments::{charges, views};
use crate::regions::redirect;
use api::{NewTip, Payment};
use axum::extract::State;
use axum::http::StatusCode;
use http_server::access;
use http_server::extractors::{Id, JsonBody, RequestContext};
use http_server::problem::Problem;
use http_server::response::Reply;
use proto::code::{Code, Refusal};
use proto::record;
use proto::record::command::Command;
use proto::record::payments::Collection;
use proto::record::pricing::fare::Bill;
use proto::rpc::GetTrip;
use proto::{PaymentId, TripId};

access!(add: RIDER | GATEWAY, Trip);
/// Adds a tip after the ride.
///
/// The payer can do this once, within 24 hours. The tip comes from the wallet if the fare did, and
/// from the saved card otherwise. The driver gets all of it when it is collected.
///
/// The response is the tip's own payment. Poll it while it is `PROCESSING`. A `FAILED` tip is no
/// debt, and the payer can try it again for a day with `POST /v1/payments/{id}/pay`, which also
/// leads to the bank's page.
#[utoipa::path(
    post,
    path = "/v1/trips/{id}/tip",
    operation_id = "add_tip",
    tag = "payments",
    params(("id" = TripId, Path), openapi::RiderHeader, openapi::IdempotencyHeader),
    request_body = NewTip,
    responses((status = 201, description = "The tip's payment", body = Payment), openapi::AddTip),
)]
pub(crate) async fn add(
    State(app): State<App>,
    call: RequestContext,
    Id(trip): Id<TripId>,
    sent: JsonBody<NewTip>,
) -> Reply {
    let payer = call.rider()?;
    let minor = sent.value.amount_minor;
    if minor == 0 {
        return Err(Problem::bad_request("amount_minor", "must be at least 1"));
    }
    let trip = app.router.send(GetTrip { trip }, call.context()).await.value()?;
    if trip.rider != payer {
        return Err(Refusal::from(Code::Unauthorized).into());
    }
    redirect::check_receipt_region(&app, &trip)?;
    let bill = PaymentId::of(trip.id);
    let mut ride = charges::find(&app, call.context(), bill).await?.map(|it| it.payment);
    if ride.is_none() && trip.quote.sponsor.is_some() && trip.collection != Collection::External {
        // A ride that cost its rider nothing has only the payment of its sponsor.
        let share = charges::find(&app, call.context(), PaymentId::of_sponsor(trip.id)).await?;
        ride = share.map(|it| record::Payment {
            id: bill,
            collection: trip.collection,
            sponsor: None,
            ..it.payment
        });
    }
    let (Some(Bill::Ride { fare, .. }), Some(ride)) = (trip.bill, ride) else {
        let why = "the ride is not completed, or has no payment in this cluster";
        return Err(Refusal::new(Code::TipClosed, why).into());
    };
    redirect::check_billed_here(&app, &ride)?;
    let command = Command::AddTip { payment: Box::new(ride), fare: Box::new(fare), minor };
    let served = app.router.submit(command, call.idempotency(&sent), call.context()).await;
    call.respond(StatusCode::CREATED, served, views::bare_payment)
}
