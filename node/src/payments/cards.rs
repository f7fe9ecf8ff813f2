//! The saved cards of riders. The app gives the card to the payment service, so no node ever sees
//! its number.

use crate::http::openapi;
use crate::payments::validate;
use crate::{App, people};
use api::{CardCheckout, CardSetup, Empty, NewCardCheckout, Rider, SavedCard};
use axum::extract::State;
use axum::http::StatusCode;
use axum::response::IntoResponse;
use domain::payments::provider::{Checkout, ProviderError, Setup};
use http_server::access;
use http_server::extractors::{Id, JsonBody, RequestContext};
use http_server::problem::Problem;
use http_server::response::{Json, Reply};
use proto::code::Refusal;
use proto::record::command::Command;
use proto::rpc::GetRider;
use proto::{Code, RiderId};

/// Returns the response to a rider whose request a payment service has not served. A repeat does
/// not help after a refusal, so operators find its reason in the log.
pub(super) fn provider_problem(rider: RiderId, error: ProviderError) -> Problem {
    let detail = format!("{error}; no card was changed");
    match error {
        ProviderError::Missing => Refusal::from(Code::ProviderNotFound).into(),
        ProviderError::Refused(_) | ProviderError::TooSmall => {
            tracing::warn!(%rider, %error, "payment provider refused to save card");
            Refusal::new(Code::CardNotReady, detail).into()
        }
        ProviderError::Failed(_)
        | ProviderError::Lost(_)
        | ProviderError::Limited(_)
        | ProviderError::Unavailable(_) => Refusal::new(Code::Retry, detail).into(),
    }
}

access!(set_up_card: RIDER | GATEWAY, Rider);
/// Starts to save a rider's card.
///
/// The app gives the response and the card to the SDK of the payment service: Stripe, or one with
/// the same API. Then it sends `setup` with `PUT`. Until then, an earlier card stays in use.
#[utoipa::path(
    post,
    path = "/v1/riders/{id}/card",
    tag = "payments",
    params(("id" = RiderId, Path)),
    responses((status = 201, description = "What the app needs", body = CardSetup), openapi::SetUpCard),
)]
pub(crate) async fn set_up_card(
    State(app): State<App>,
    call: RequestContext,
    Id(rider): Id<RiderId>,
) -> Reply {
    app.http.rate_limits.admit_provider_call(&call)?;
    let known = app.router.send(GetRider { rider }, call.context()).await.result?;
    let started = app.provider.start_setup(rider, known.card).await;
    let started = started.map_err(|error| provider_problem(rider, error))?;
    let Setup { reference: setup, client_secret, publishable_key } = started;
    let body = CardSetup { setup, client_secret, publishable_key };
    Ok((StatusCode::CREATED, Json(body)).into_response())
}

access!(check_out_card: RIDER | GATEWAY, Rider);
/// Starts to save a rider's card on a page of the payment service.
///
/// This is for web apps that load no foreign script. The app keeps `setup`, and sends the browser
/// to `url`: Stripe Checkout in setup mode. When the browser is back at `return_url`, the app sends
/// `setup` with `PUT /v1/riders/{id}/card`. If the rider gave up, that gets `CARD_NOT_READY`.
#[utoipa::path(
    post,
    path = "/v1/riders/{id}/card/checkout",
    tag = "payments",
    params(("id" = RiderId, Path)),
    request_body = NewCardCheckout,
    responses((status = 201, description = "The page", body = CardCheckout), openapi::SetUpCard),
)]
pub(crate) async fn check_out_card(
    State(app): State<App>,
    call: RequestContext,
    Id(rider): Id<RiderId>,
    sent: JsonBody<NewCardCheckout>,
) -> Reply {
    let return_url = validate::return_url(&sent.value.return_url)?;
    app.http.rate_limits.admit_provider_call(&call)?;
    let known = app.router.send(GetRider { rider }, call.context()).await.result?;
    let started = app.provider.start_checkout(rider, known.card, return_url).await;
    let Checkout { reference: setup, url } =
        started.map_err(|error| provider_problem(rider, error))?;
    Ok((StatusCode::CREATED, Json(CardCheckout { setup, url })).into_response())
}

access!(use_card: RIDER | GATEWAY, Rider);
/// Lets a rider pay with the card that the payment service has saved.
#[utoipa::path(
    put,
    path = "/v1/riders/{id}/card",
    tag = "payments",
    params(("id" = RiderId, Path), openapi::IdempotencyHeader),
    request_body = SavedCard,
    responses((status = 200, description = "The rider", body = Rider), openapi::UseCard),
)]
pub(crate) async fn use_card(
    State(app): State<App>,
    call: RequestContext,
    Id(rider): Id<RiderId>,
    sent: JsonBody<SavedCard>,
) -> Reply {
    app.http.rate_limits.admit_provider_call(&call)?;
    let idempotency = call.idempotency(&sent);
    app.router.send(GetRider { rider }, call.context()).await.result?;
    let card = app.provider.finish_setup(rider, sent.value.setup).await;
    let card = card.map_err(|error| provider_problem(rider, error))?;
    let card = Some(card.ok_or(Refusal::from(Code::CardNotReady))?);
    let command = Command::SetCard { rider, card };
    call.respond(
        StatusCode::OK,
        app.router.submit(command, idempotency, call.context()).await,
        people::views::rider,
    )
}

access!(remove_card: RIDER | GATEWAY, Rider);
/// Removes a rider's saved card.
///
/// A payment that is being charged continues.
#[utoipa::path(
    delete,
    path = "/v1/riders/{id}/card",
    tag = "payments",
    params(("id" = RiderId, Path), openapi::IdempotencyHeader),
    responses((status = 200, description = "The rider", body = Rider), openapi::RemoveCard),
)]
pub(crate) async fn remove_card(
    State(app): State<App>,
    call: RequestContext,
    Id(rider): Id<RiderId>,
    sent: JsonBody<Empty>,
) -> Reply {
    let command = Command::SetCard { rider, card: None };
    call.respond(
        StatusCode::OK,
        app.router.submit(command, call.idempotency(&sent), call.context()).await,
        people::views::rider,
    )
}
