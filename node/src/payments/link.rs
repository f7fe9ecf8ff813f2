//! The endpoints of payment links. The payer of a waiting bill gets such a link by SMS and mail,
//! because they may have no app. Its holder can pay that one bill or object to it. So no endpoint
//! returns a link, and staff never see one.

use crate::App;
use crate::city_views::{seller, zone_name};
use crate::http::openapi;
use crate::payments::cards::provider_problem;
use crate::payments::charges::{PROVIDER_TIMEOUT_MS, note_opened};
use crate::payments::{validate, views};
use api::{
    CardBrand, CardCheckout, LinkedBill, LinkedPaymentAttempt, NewCardCheckout, NewObjection,
};
use axum::extract::{FromRequestParts, State};
use axum::http::StatusCode;
use axum::http::request::Parts;
use axum::response::IntoResponse;
use domain::payments::provider::Checkout;
use domain::rides::trip::late_ride;
use http_server::access;
use http_server::extractors::{JsonBody, REQUEST_TIMEOUT_MS};
use http_server::gate::bearer;
use http_server::problem::{Problem, invalid_link};
use http_server::response::{Json, Reply};
use proto::code::{Code, Refusal};
use proto::machine::Level;
use proto::quota::Holder;
use proto::record::payments::{Card, Collection, PaymentState};
use proto::record::people::party::Party;
use proto::record::pricing::fare::Bill;
use proto::record::{Payment, Trip};
use proto::rpc::{GetPayments, GetTrip, LookUpPayment, PayAgain, PaymentReply, Rpc};
use services::links::without_details;

/// A link works while its bill waits or has failed, and then for a week, so that the payer can see
/// the result. In milliseconds.
const VALID_AFTER_DECISION_MS: u64 = 7 * 24 * 60 * 60 * 1_000;

/// The records that the bearer token of a request opens.
pub(crate) struct PaymentLink {
    payment: Payment,
    trip: Trip,
}

impl FromRequestParts<App> for PaymentLink {
    type Rejection = Problem;
    async fn from_request_parts(parts: &mut Parts, app: &App) -> Result<Self, Problem> {
        let id = app.links.open_payment(bearer(&parts.headers))?;
        let context = app.router.internal_context(REQUEST_TIMEOUT_MS);
        let found =
            app.router.send(GetPayments { slot: id.slot(), payments: vec![id] }, context).await;
        let payment =
            found.result.map_err(without_details)?.pop().ok_or_else(invalid_link)?.payment;
        let age_ms = app.clock.wall().since(payment.settled_at.unwrap_or(payment.tried_at));
        let is_open = matches!(payment.state, PaymentState::Waiting(_) | PaymentState::Failed(_));
        if !is_open && age_ms > VALID_AFTER_DECISION_MS {
            return Err(invalid_link().into());
        }
        let trip = app.router.send(GetTrip { trip: id.trip() }, context).await;
        Ok(Self { payment, trip: late_ride::paid_by(trip.result.map_err(without_details)?, id) })
    }
}

impl PaymentLink {
    fn admit_provider_call(&self, app: &App) -> Result<(), Problem> {
        let payer = Party::Rider(self.payment.payer);
        Ok(app.http.rate_limits.admit_provider_call_of(Some(payer), Holder::person(payer))?)
    }

    /// Returns the card that the link's holder has entered on the provider's page.
    async fn entered_card(&self, app: &App, setup: String) -> Result<Card, Problem> {
        app.cluster_info.require_level(Level::FOURTH)?;
        if !matches!(self.payment.collection, Collection::Card | Collection::NOT_PAID) {
            return Err(Problem::bad_request("setup", "this bill is not paid by card"));
        }
        self.admit_provider_call(app)?;
        let payer = self.payment.payer;
        let card = app.provider.finish_setup(payer, setup).await;
        let card = card.map_err(|error| provider_problem(payer, error))?;
        Ok(card.ok_or(Refusal::from(Code::CardNotReady))?)
    }

    /// Sends a request that may call the payment service, on the payer's quota, and responds with
    /// the bill after it.
    async fn send_to_provider(
        self,
        app: &App,
        request: impl Rpc<Response = PaymentReply>,
    ) -> Reply {
        self.admit_provider_call(app)?;
        let context = app.router.internal_context(PROVIDER_TIMEOUT_MS);
        let PaymentReply { payment, challenge, .. } =
            app.router.send(request, context).await.result?;
        let redirect_url = challenge.and_then(|it| it.redirect_url);
        Ok(Json(LinkedBill { redirect_url, ..view(app, payment, self.trip)? }).into_response())
    }
}

access!(read: signed);
/// Returns the bill of a payment link.
///
/// The payer of a waiting bill gets the link by SMS and mail. The bearer token is the text after
/// `#` in it. It is valid while the bill waits, and for a week after the last attempt or decision.
/// A link that is forged or has ended gets `NO_SUCH_PATH`. One link may send five requests a
/// second. Reading a waiting bill begins its notice period, unless a message has done that.
#[utoipa::path(
    get,
    path = "/v1/payment-link",
    operation_id = "linked_bill",
    tag = "payments",
    responses((status = 200, description = "The bill", body = LinkedBill), openapi::ReadLinkedBill),
)]
pub(crate) async fn read(State(app): State<App>, link: PaymentLink) -> Reply {
    let payment = note_opened(&app, link.payment).await;
    Ok(Json(view(&app, payment, link.trip)?).into_response())
}

access!(pay: signed);
/// Pays the bill of a payment link, by the payer's saved card or wallet, or by an entered card.
///
/// The response comes after the payment service has responded, or after 8 seconds. If it has a
/// `redirect_url`, send the browser there, and request a `look-up` when it is back. A repeat never
/// pays twice.
#[utoipa::path(
    post,
    path = "/v1/payment-link/pay",
    operation_id = "pay_linked_bill",
    tag = "payments",
    request_body = LinkedPaymentAttempt,
    responses((status = 200, description = "The bill", body = LinkedBill), openapi::PayLinkedBill),
)]
pub(crate) async fn pay(
    State(app): State<App>,
    link: PaymentLink,
    sent: JsonBody<LinkedPaymentAttempt>,
) -> Reply {
    let Payment { id: payment, payer: rider, .. } = link.payment;
    let return_url = sent.value.return_url.as_deref().map(validate::return_url).transpose()?;
    let card = match sent.value.setup {
        Some(setup) => Some(Box::new(link.entered_card(&app, setup).await?)),
        None => None,
    };
    let request = PayAgain { payment, rider, idempotency: None, return_url, card };
    link.send_to_provider(&app, request).await
}

access!(check_out: signed);
/// Lets the holder of a payment link enter a card on a page of the payment service.
///
/// Keep `setup`, and send the browser to `url`. When it is back, send `setup` with `pay`. The card
/// pays only this bill, and does not replace the rider's saved one.
#[utoipa::path(
    post,
    path = "/v1/payment-link/checkout",
    operation_id = "check_out_linked_bill",
    tag = "payments",
    request_body = NewCardCheckout,
    responses((status = 201, description = "The page", body = CardCheckout), openapi::CheckOutLinkedBill),
)]
pub(crate) async fn check_out(
    State(app): State<App>,
    link: PaymentLink,
    sent: JsonBody<NewCardCheckout>,
) -> Reply {
    let return_url = validate::return_url(&sent.value.return_url)?;
    app.cluster_info.require_level(Level::FOURTH)?;
    link.admit_provider_call(&app)?;
    let payer = link.payment.payer;
    // A new customer of the provider, so that its page shows nothing of the payer's own card.
    let started = app.provider.start_checkout(payer, None, return_url).await;
    let Checkout { reference: setup, url } =
        started.map_err(|error| provider_problem(payer, error))?;
    Ok((StatusCode::CREATED, Json(CardCheckout { setup, url })).into_response())
}

access!(look_up: signed);
/// Queries the payment service about the bill of a payment link.
#[utoipa::path(
    post,
    path = "/v1/payment-link/look-up",
    operation_id = "look_up_linked_bill",
    tag = "payments",
    responses((status = 200, description = "The bill", body = LinkedBill), openapi::ReadLinkedBill),
)]
pub(crate) async fn look_up(State(app): State<App>, link: PaymentLink) -> Reply {
    let request = LookUpPayment { payment: link.payment.id, audit: false };
    link.send_to_provider(&app, request).await
}

access!(object: signed);
/// Objects to the bill of a payment link.
///
/// A waiting bill loses its deadline, and a failed one remains a debt. The office then checks it.
/// The payer can still pay it. A repeat changes only the reason.
#[utoipa::path(
    post,
    path = "/v1/payment-link/objection",
    operation_id = "object_to_linked_bill",
    tag = "payments",
    request_body = NewObjection,
    responses((status = 200, description = "The bill", body = LinkedBill), openapi::ObjectToLinkedBill),
)]
pub(crate) async fn object(
    State(app): State<App>,
    link: PaymentLink,
    sent: JsonBody<NewObjection>,
) -> Reply {
    let command = super::bills::objection(link.payment.id, sent.value)?;
    let context = app.router.internal_context(REQUEST_TIMEOUT_MS);
    let served = app.router.submit(command, None, context).await;
    let objected = super::bills::explain_objection(served).result?;
    Ok(Json(view(&app, objected, link.trip)?).into_response())
}

fn view(app: &App, payment: Payment, trip: Trip) -> Result<LinkedBill, Refusal> {
    let state = payment.state;
    let (fare, distance_m, duration_sec) = match trip.bill {
        Some(Bill::Ride { fare, distance_m, moving_ms, paused_ms, .. }) => {
            (Some(fare), Some(distance_m), Some((moving_ms + paused_ms) / 1_000))
        }
        Some(Bill::Cancellation { .. } | Bill::NoShow { .. }) | None => (None, None, None),
    };
    let is_raise = payment.id.is_raise();
    let parts = payment.breakdown.or_else(|| Some(trip.bill?.breakdown())).unwrap_or_default();
    let ended_at = trip.transitions.last().filter(|_| is_raise).map(|last| last.at);
    let ended_at = ended_at.unwrap_or(payment.opened_at);
    Ok(LinkedBill {
        time_zone: zone_name(
            &app.documents.current().policy.load().cities().time_zone(payment.city),
        ),
        status: views::payment_status(state),
        reason: if let PaymentState::Failed(why) = state {
            Some(views::failure(why))
        } else {
            None
        },
        review_reason: payment.review.map(views::review_reason),
        total_minor: payment.total_minor,
        billed_minor: payment.billed_minor,
        quoted_minor: trip.quote.baseline().price_minor.filter(|_| !is_raise),
        currency: payment.currency.to_string(),
        charge_at_ms: views::charge_at_ms(state),
        objected: payment.has_open_objection(),
        payment_method: payment.paid_by().name().to_owned(),
        card: payment.card.map(|card| CardBrand { brand: card.brand }),
        redirect_url: None,
        ended_at_ms: ended_at.0,
        pickup_address: trip.pickup.address,
        destination_address: trip.destination.map(|place| place.address),
        distance_m,
        duration_sec,
        extras_minor: fare.filter(|_| !is_raise).map_or(parts.extras_minor, |it| it.extras_minor),
        tip_minor: fare.filter(|_| !is_raise).map_or(0, |fare| fare.tip_minor),
        is_fee: fare.is_none(),
        tax_minor: parts.tax_minor,
        raise_reason: payment.raise_reason,
        seller: app.documents.seller_at(payment.city, ended_at)?.as_ref().map(seller),
    })
}
