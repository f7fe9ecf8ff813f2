//! Payments of trips: reading, paying again, looking up, late cash, refunds and write-offs.

use crate::App;
use crate::http::openapi;
use crate::payments::{validate, views};
use crate::regions::redirect;
use api::{
    AbandonedRefund, Empty, NewCashPayment, NewPaymentAttempt, NewRefund, Payment, PaymentStatus,
    Refund,
};
use axum::extract::State;
use axum::http::StatusCode;
use domain::payments::payment::{is_charged, notice_ms};
use forwarding::router::Served;
use http_server::access;
use http_server::access::STAFF;
use http_server::extractors::{Id, JsonBody, REQUEST_TIMEOUT_MS, RequestContext};
use http_server::problem::Problem;
use http_server::reader::DataKind;
use http_server::response::Reply;
use proto::code::Refusal;
use proto::machine::Level;
use proto::record::command::{Command, Idempotency};
use proto::record::payments::{CashReceiver, Method, PaymentState};
use proto::record::{self, Booking, BookingState, Trip};
use proto::rpc::{
    AbandonRefund, Context, GetPayments, LookUpPayment, PayAgain, PaymentReply, RecordCash,
    RefundPayment, Rpc, WriteOff,
};
use proto::{Code, PaymentId};
use std::collections::BTreeSet;

/// How long a request waits that needs a payment service, in milliseconds. The payment's owner
/// responds after 8 s, even without a response of the service.
pub(crate) const PROVIDER_TIMEOUT_MS: u32 = 9_000;

/// Sends a request for which the payment's owner may call the payment service. It counts against
/// the caller's quota of such calls, and waits long enough for one.
pub(super) async fn send_to_provider<A: Rpc>(
    app: &App,
    call: &RequestContext,
    request: A,
) -> Result<Served<A::Response>, Problem> {
    app.http.rate_limits.admit_provider_call(call)?;
    Ok(app.router.send(request, call.context().within_ms(PROVIDER_TIMEOUT_MS)).await)
}

/// Returns the key of a request that moves money.
pub(crate) fn require_idempotency_key(
    idempotency: Option<Idempotency>,
) -> Result<Idempotency, Problem> {
    let missing = "is missing; without it, a repeated request would pay twice";
    idempotency.ok_or_else(|| Problem::bad_request("header Idempotency-Key", missing))
}

/// Returns the extras of a correction as its request carries them.
pub(super) fn extras(app: &App, sent_minor: Option<u64>) -> Result<Option<u64>, Refusal> {
    let extras_minor = sent_minor.filter(|minor| *minor > 0);
    extras_minor
        .map(|minor| app.cluster_info.require_level(Level::FOURTH).map(|()| minor))
        .transpose()
}

/// Reads a payment, if the caller may see it.
pub(super) async fn read(
    app: &App,
    call: &RequestContext,
    payment: PaymentId,
) -> Served<PaymentReply> {
    let request = GetPayments { slot: payment.slot(), payments: vec![payment] };
    app.router.send(request, call.context()).await.and_then(|found| {
        let found = found.into_iter().next().ok_or(Code::PaymentNotFound)?;
        call.reader().relation(DataKind::Accounts, found.payment.payer, None)?;
        redirect::check_billed_here(app, &found.payment)?;
        Ok(found)
    })
}

access!(payment: RIDER | GATEWAY | STAFF, Payment);
/// Returns a payment.
///
/// The payment of a trip has the trip's id, with `pay_` instead of `trp_`. A raise, a late ride and
/// a tip after the ride have ids of their own, which are on the trip's receipt. If a cancelled trip
/// has no fee, its id also finds the payment of its late ride.
///
/// When its payer reads a waiting bill, its notice period begins, unless a message has done that.
#[utoipa::path(
    get,
    path = "/v1/payments/{id}",
    tag = "payments",
    params(("id" = PaymentId, Path), openapi::RiderHeader),
    responses((status = 200, description = "The payment", body = Payment), openapi::ReadPayment),
)]
pub(crate) async fn payment(
    State(app): State<App>,
    call: RequestContext,
    Id(payment): Id<PaymentId>,
) -> Reply {
    let mut served = read(&app, &call, payment).await;
    if payment.is_bill() && served.result.as_ref().is_err_and(|it| it.code == Code::PaymentNotFound)
    {
        served = read(&app, &call, PaymentId::of_late_ride(payment.trip())).await;
    }
    if let Ok(PaymentReply { payment, .. }) = &mut served.result
        && call.reader().is_rider(payment.payer)
        && (call.staff().is_none() || call.token().is_none())
    {
        *payment = note_opened(&app, payment.clone()).await;
    }
    call.respond(StatusCode::OK, served, views::payment)
}

/// Begins the notice period of a bill that its payer is about to see, and returns the bill. If that
/// fails, the bill stays the office's until they open it again.
pub(super) async fn note_opened(app: &App, payment: record::Payment) -> record::Payment {
    if notice_ms(&payment).is_none() {
        return payment;
    }
    let context = app.router.internal_context(REQUEST_TIMEOUT_MS);
    let begun = app.router.submit(Command::BeginNotice { payment: payment.id }, None, context);
    Box::pin(begun).await.result.unwrap_or(payment)
}

access!(pay: RIDER | GATEWAY, Payment);
/// Pays a waiting bill or a raise, or charges the rider's card again after a failure.
///
/// A waiting bill is paid by card or from the wallet, as the ride was booked, also after an
/// objection.
///
/// The response comes after the payment service has responded, or after 8 seconds. If it has a
/// `client_secret`, the bank wants the payer to confirm the payment. The app gives the secret to
/// the SDK of the service. A web page sends a `return_url` instead, and follows the response's
/// `redirect_url`. Both then request a `look-up`.
#[utoipa::path(
    post,
    path = "/v1/payments/{id}/pay",
    tag = "payments",
    params(("id" = PaymentId, Path), openapi::RiderHeader, openapi::IdempotencyHeader),
    request_body = NewPaymentAttempt,
    responses((status = 200, description = "The payment", body = Payment), openapi::Pay),
)]
pub(crate) async fn pay(
    State(app): State<App>,
    call: RequestContext,
    Id(payment): Id<PaymentId>,
    sent: JsonBody<NewPaymentAttempt>,
) -> Reply {
    let rider = call.rider()?;
    let idempotency = call.idempotency(&sent);
    let return_url = sent.value.return_url.as_deref().map(validate::return_url).transpose()?;
    let request = PayAgain { payment, rider, idempotency, return_url, card: None };
    call.respond(StatusCode::OK, send_to_provider(&app, &call, request).await?, views::payment)
}

access!(look_up: RIDER | GATEWAY | SUPPORT | ACCOUNTANT, Payment);
/// Queries the payment service for the state of a payment.
///
/// Nodes also do this by themselves, but less often. For staff, it also takes over the refunds and
/// disputes that the service has for a paid payment.
#[utoipa::path(
    post,
    path = "/v1/payments/{id}/look-up",
    operation_id = "look_up_payment",
    tag = "payments",
    params(("id" = PaymentId, Path), openapi::RiderHeader),
    responses((status = 200, description = "The payment", body = Payment), openapi::ReadPayment),
)]
pub(crate) async fn look_up(
    State(app): State<App>,
    call: RequestContext,
    Id(payment): Id<PaymentId>,
) -> Reply {
    read(&app, &call, payment).await.value()?;
    let request = LookUpPayment { payment, audit: call.has_role(STAFF) };
    call.respond(StatusCode::OK, send_to_provider(&app, &call, request).await?, views::payment)
}

access!(refund: SUPPORT, Payment);
/// Refunds a payment, or a part of it.
///
/// The `Idempotency-Key` is required. A payment can be refunded for 120 days. The refund
/// of a ride in cash or on account is only recorded: you give the money back, or leave it off the
/// invoice. Tax and commission fall in proportion. The driver keeps the earnings, unless you also
/// post a `DEBIT` for them.
#[utoipa::path(
    post,
    path = "/v1/payments/{id}/refunds",
    operation_id = "refund_payment",
    tag = "payments",
    params(("id" = PaymentId, Path), openapi::RequiredIdempotencyHeader),
    request_body = NewRefund,
    responses((status = 201, description = "The refund", body = Refund), openapi::RefundPayment),
)]
pub(crate) async fn refund(
    State(app): State<App>,
    call: RequestContext,
    Id(payment): Id<PaymentId>,
    sent: JsonBody<NewRefund>,
) -> Reply {
    let idempotency = Some(require_idempotency_key(call.idempotency(&sent))?);
    let extras_minor = extras(&app, sent.value.extras_minor)?;
    let (minor, reason) = validate::refund(sent.value)?;
    tracing::info!(
        %payment, amount_minor = minor, reason, author = call.author(),
        "refund requested by staff"
    );
    let request = RefundPayment { payment, minor, idempotency, extras_minor };
    call.respond(StatusCode::CREATED, send_to_provider(&app, &call, request).await?, views::refund)
}

access!(abandon_refund: SUPPORT, Payment);
/// Gives up a refund that the payment service keeps failing.
///
/// After an error of its own, the service may still make a refund, so nodes repeat it with the same
/// key. Use this only when the service has told you that it will not. You can then refund the
/// amount again. If the service has the refund after all, it is not given up. A repeat changes
/// nothing.
#[utoipa::path(
    post,
    path = "/v1/payments/{id}/abandon-refund",
    tag = "payments",
    params(("id" = PaymentId, Path)),
    request_body = AbandonedRefund,
    responses((status = 200, description = "The payment", body = Payment), openapi::AbandonRefund),
)]
pub(crate) async fn abandon_refund(
    State(app): State<App>,
    call: RequestContext,
    Id(payment): Id<PaymentId>,
    sent: JsonBody<AbandonedRefund>,
) -> Reply {
    app.cluster_info.require_level(Level::FOURTH)?;
    let number = sent.value.refund;
    tracing::info!(%payment, number, author = call.author(), "refund given up by staff");
    let request = AbandonRefund { payment, number };
    call.respond(StatusCode::OK, send_to_provider(&app, &call, request).await?, views::payment)
}

access!(write_off: SUPPORT | ACCOUNTANT, Payment);
/// Gives up an unpaid amount.
///
/// The rider can book again, and the card will not be charged any more. This also withdraws a
/// raise.
#[utoipa::path(
    post,
    path = "/v1/payments/{id}/write-off",
    operation_id = "write_off_payment",
    tag = "payments",
    params(("id" = PaymentId, Path), openapi::IdempotencyHeader),
    responses((status = 200, description = "The payment", body = Payment), openapi::WriteOffPayment),
)]
pub(crate) async fn write_off(
    State(app): State<App>,
    call: RequestContext,
    Id(payment): Id<PaymentId>,
    sent: JsonBody<Empty>,
) -> Reply {
    let request = WriteOff { payment, idempotency: call.idempotency(&sent) };
    call.respond(StatusCode::OK, send_to_provider(&app, &call, request).await?, views::payment)
}

access!(record_cash: SUPPORT | ACCOUNTANT, Payment);
/// Records that an unpaid amount was paid in cash.
///
/// The payment becomes `PAID`, the rider can book again, and no card will be charged. The driver
/// gets their share. With `DRIVER`, they are also debited with the cash, which corrects a false
/// report that the rider did not pay. A repeat changes nothing.
#[utoipa::path(
    post,
    path = "/v1/payments/{id}/cash",
    operation_id = "record_cash_payment",
    tag = "payments",
    params(("id" = PaymentId, Path), openapi::IdempotencyHeader),
    request_body = Option<NewCashPayment>,
    responses((status = 200, description = "The payment", body = Payment), openapi::RecordCashPayment),
)]
pub(crate) async fn record_cash(
    State(app): State<App>,
    call: RequestContext,
    Id(payment): Id<PaymentId>,
    sent: JsonBody<NewCashPayment>,
) -> Reply {
    let receiver = match sent.value.received_by {
        Some(api::CashReceiver::Office) | None => None,
        Some(api::CashReceiver::Driver) => {
            app.cluster_info.require_level(Level::FOURTH)?;
            Some(CashReceiver::Driver)
        }
    };
    let request = RecordCash { payment, idempotency: call.idempotency(&sent), receiver };
    call.respond(StatusCode::OK, send_to_provider(&app, &call, request).await?, views::payment)
}

/// Reads a payment that may not exist. The caller checks who may see it.
pub(crate) async fn find(
    app: &App,
    context: Context,
    payment: PaymentId,
) -> Result<Option<PaymentReply>, Refusal> {
    let request = GetPayments { slot: payment.slot(), payments: vec![payment] };
    Ok(app.router.send(request, context).await.result?.pop())
}

/// Reads the payments of a trip's bill, its raises, its late ride and its late tip, as far as they
/// exist.
pub(crate) async fn of_trip(
    app: &App,
    context: Context,
    trip: &Trip,
) -> Result<Vec<PaymentReply>, Refusal> {
    if !is_charged(trip) && trip.late_ride.is_none() && trip.quote.sponsor.is_none() {
        return Ok(Vec::new());
    }
    let share = trip.quote.sponsor.map(|_| PaymentId::of_sponsor(trip.id));
    let payments = PaymentId::all_of(trip.id).chain(share).collect();
    app.router.send(GetPayments { slot: trip.id.slot(), payments }, context).await.result
}

/// Returns the current status of the payment of a trip's bill. `None` if the cluster does not
/// charge the rider.
pub(crate) async fn status_of(
    app: &App,
    context: Context,
    trip: Option<&Trip>,
) -> Result<Option<PaymentStatus>, Refusal> {
    let Some(trip) = trip.filter(|trip| is_charged(trip)) else { return Ok(None) };
    let found = find(app, context, PaymentId::of(trip.id)).await?;
    Ok(found.map(|reply| views::payment_status(reply.payment.state)))
}

/// Returns the current status of the payment of a trip's late ride, if there is one.
pub(crate) async fn late_status_of(
    app: &App,
    context: Context,
    trip: Option<&Trip>,
) -> Result<Option<PaymentStatus>, Refusal> {
    let Some(trip) = trip.filter(|trip| trip.late_ride.is_some()) else { return Ok(None) };
    let found = find(app, context, PaymentId::of_late_ride(trip.id)).await?;
    Ok(found.map(|reply| views::payment_status(reply.payment.state)))
}

/// Marks the completed bookings of one rider that are paid.
pub(crate) async fn mark_paid(
    app: &App,
    call: &RequestContext,
    bookings: &mut [Booking],
) -> Result<(), Refusal> {
    let payment = |booking: &Booking| {
        let is_over =
            booking.method != Method::External && booking.state == BookingState::Completed;
        booking.trip.filter(|_| is_over).map(PaymentId::of)
    };
    let payments: Vec<PaymentId> = bookings.iter().filter_map(payment).collect();
    let Some(first) = payments.first() else { return Ok(()) };
    let request = GetPayments { slot: first.slot(), payments };
    let found = app.router.send(request, call.context()).await.result?;
    let is_paid = |reply: &&PaymentReply| reply.payment.state == PaymentState::Paid;
    let paid: BTreeSet<PaymentId> =
        found.iter().filter(is_paid).map(|reply| reply.payment.id).collect();
    for booking in bookings {
        if payment(booking).is_some_and(|payment| paid.contains(&payment)) {
            booking.state = BookingState::Paid;
        }
    }
    Ok(())
}
