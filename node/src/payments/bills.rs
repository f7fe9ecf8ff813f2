//! Bills that people decide about: the payer's objection, and the office's settlement or raise.
//! `domain::pricing::collect` decides which bills wait.

use crate::App;
use crate::http::openapi;
use crate::payments::charges::{self, require_idempotency_key, send_to_provider};
use crate::payments::views;
use api::input::Check;
use api::input::Note;
use api::{NewObjection, NewRaise, NewSettlement, Payment};
use axum::extract::State;
use axum::http::StatusCode;
use domain::payments::raise;
use forwarding::router::Served;
use http_server::access;
use http_server::extractors::{Id, JsonBody, RequestContext};
use http_server::problem::Problem;
use http_server::response::Reply;
use proto::code::Refusal;
use proto::machine::Level;
use proto::record::command::Command;
use proto::rpc::{GetTrip, SettleBill};
use proto::{Code, PaymentId};

access!(object: RIDER | GATEWAY | STAFF, Payment);
/// Objects to a waiting or failed bill.
///
/// A waiting bill loses its deadline in `charge_at_ms`, and waits until the office settles it. A
/// failed bill remains a debt until then. The payer can still pay either. Staff record an objection
/// that they get in another way, such as by phone. A further objection only adds its reason. If
/// the office then settles the bill above 0, the payer gets a message.
#[utoipa::path(
    post,
    path = "/v1/payments/{id}/objection",
    operation_id = "object_to_bill",
    tag = "payments",
    params(("id" = PaymentId, Path), openapi::RiderHeader, openapi::IdempotencyHeader),
    request_body = NewObjection,
    responses((status = 200, description = "The payment", body = Payment), openapi::ObjectToBill),
)]
pub(crate) async fn object(
    State(app): State<App>,
    call: RequestContext,
    Id(payment): Id<PaymentId>,
    sent: JsonBody<NewObjection>,
) -> Reply {
    let known = charges::read(&app, &call, payment).await.value()?;
    let command = objection(known.payment.id, sent.value.clone())?;
    let served = app.router.submit(command, call.idempotency(&sent), call.context()).await;
    let is_cut = sent.value.reason.as_ref().is_some_and(Note::is_too_long);
    call.respond(StatusCode::OK, explain_objection(served), |reader, payment| {
        Ok(Payment { is_cut, ..views::bare_payment(reader, payment)? })
    })
}

/// Says why an objection to a payment that exists was refused.
pub(super) fn explain_objection<T>(mut served: Served<T>) -> Served<T> {
    if let Err(refusal) = &mut served.result
        && refusal.code == Code::BadRequest
    {
        *refusal = Refusal::bad_request("reason", "was not stored, because the bill has too many");
    }
    // A command misses the payment only if it is closed and in the archive.
    decided_if(Code::PaymentNotFound, served)
}

/// Returns the command that objects to a bill.
pub(super) fn objection(payment: PaymentId, sent: NewObjection) -> Result<Command, Refusal> {
    let reason = sent.reason.check("reason")?.filter(|text| !text.is_empty());
    Ok(Command::ObjectToBill { payment, reason })
}

access!(settle: SUPPORT | ACCOUNTANT, Payment);
/// Decides what the payer of a waiting or failed bill is to pay.
///
/// A waiting bill is then charged with that amount, and a failed one remains a debt of that amount.
/// With 0, the payment becomes `WRITTEN_OFF`. Tax, commission and the driver's held earnings fall
/// in proportion, and receipts, refunds and splits use the new amount. The `Idempotency-Key` is
/// required.
#[utoipa::path(
    post,
    path = "/v1/payments/{id}/settlement",
    operation_id = "settle_bill",
    tag = "payments",
    params(("id" = PaymentId, Path), openapi::RequiredIdempotencyHeader),
    request_body = NewSettlement,
    responses((status = 200, description = "The payment", body = Payment), openapi::SettleBill),
)]
pub(crate) async fn settle(
    State(app): State<App>,
    call: RequestContext,
    Id(payment): Id<PaymentId>,
    sent: JsonBody<NewSettlement>,
) -> Reply {
    let idempotency = Some(require_idempotency_key(call.idempotency(&sent))?);
    if payment.is_raise() {
        let advice = "is a raise, whose amount is fixed; write it off, and raise the bill again";
        return Err(Problem::bad_request("id", advice));
    }
    let minor = sent.value.amount_minor;
    let reason = sent.value.reason.check("reason")?;
    tracing::info!(
        %payment, amount_minor = minor, reason, author = call.author(),
        "settlement requested by staff"
    );
    let extras_minor = charges::extras(&app, sent.value.extras_minor)?;
    let request = SettleBill { payment, minor, idempotency, extras_minor };
    let served = send_to_provider(&app, &call, request).await?;
    // The payment service may report only now that the payer has confirmed the charge.
    call.respond(StatusCode::OK, decided_if(Code::PaymentSettled, served), views::payment)
}

access!(raise: SUPPORT | ACCOUNTANT, Payment);
/// Asks the payer of a paid bill to pay more, such as for a forgotten toll.
///
/// The response is the raise's own payment, which is `WAITING`. The payer is told, and accepts it
/// with `POST /v1/payments/{id}/pay` or by their link. Nothing else charges it, and it is never a
/// debt. A `write-off` withdraws it, and it lapses after 30 days. A bill can be raised three times,
/// within 120 days. The `Idempotency-Key` is required.
#[utoipa::path(
    post,
    path = "/v1/payments/{id}/raises",
    operation_id = "raise_bill",
    tag = "payments",
    params(("id" = PaymentId, Path), openapi::RequiredIdempotencyHeader),
    request_body = NewRaise,
    responses((status = 201, description = "The raise's payment", body = Payment), openapi::RaiseBill),
)]
pub(crate) async fn raise(
    State(app): State<App>,
    call: RequestContext,
    Id(payment): Id<PaymentId>,
    sent: JsonBody<NewRaise>,
) -> Reply {
    let idempotency = Some(require_idempotency_key(call.idempotency(&sent))?);
    let NewRaise { amount_minor, extras_minor, reason } = sent.value;
    let reason: String = reason.check("reason")?;
    if amount_minor == 0 {
        return Err(Problem::bad_request("amount_minor", "must be at least 1"));
    }
    if reason.is_empty() {
        return Err(Problem::bad_request("reason", "must tell the payer what the amount is for"));
    }
    app.cluster_info.require_level(Level::FOURTH)?;
    let bill = charges::read(&app, &call, payment).await.value()?.payment;
    let trip = app.router.send(GetTrip { trip: payment.trip() }, call.context()).await.value()?;
    let breakdown =
        raise::breakdown(&trip.quote.tariff, amount_minor, extras_minor).map_err(Refusal::from)?;
    tracing::info!(%payment, amount_minor, author = call.author(), "raise requested by staff");
    let minor = amount_minor.into();
    let command = Command::RaiseBill { payment: Box::new(bill), minor, breakdown, reason };
    let served = app.router.submit(command, idempotency, call.context()).await;
    call.respond(StatusCode::CREATED, served, views::bare_payment)
}

/// Turns a refusal with this code into `BILL_DECIDED`, so that each loser of the race for a bill
/// gets one code.
pub(super) fn decided_if<T>(code: Code, mut served: Served<T>) -> Served<T> {
    if served.result.as_ref().is_err_and(|refusal| refusal.code == code) {
        served.result = Err(Code::BillDecided.into());
    }
    served
}
