//! Replies of drivers to offers, and the steps of a trip.

use crate::http::extractors::{Id, JsonBody, RequestContext};
use crate::http::openapi;
use crate::http::response::{Reply, show, show_as};
use crate::rides::{fares, validate, views};
use crate::{App, people};
use api::{
    Acceptance, Driver, Empty, NextRide, Offers, Trip, TripCancellation, TripCash, TripEnd,
    TripStart,
};
use axum::extract::State;
use axum::http::StatusCode;
use proto::record::Initiator;
use proto::record::command::{Idempotency, TripStep};
use proto::rpc::{Accept, Decline, DriverStep, GetDriver, OperatorStep, RiderStep};
use proto::{DriverId, OfferId, TripId};

/// Timeout of an accept, in milliseconds: three commits in two partitions. With this much time, an
/// overloaded node can respond to the first request, and does not get all the work again with a
/// retry.
const ACCEPT_WITHIN_MS: u32 = 2_000;

/// Accepts an offer.
///
/// The reply comes when the booking has decided. It is the trip, or an error with the reason. An
/// offer for the next ride returns 202 and no trip yet. That trip begins when the driver's current
/// ride ends. It does not begin if the booking is cancelled or does not wait that long. The
/// driver's stream reports this.
#[utoipa::path(
    post,
    path = "/v1/trips/accept",
    tag = "offers",
    params(openapi::ByDriver, openapi::Keyed),
    request_body = Acceptance,
    responses(
        (status = 201, description = "The trip", body = Trip),
        (status = 202, description = "The next ride", body = NextRide),
        openapi::Accept,
    ),
)]
pub(crate) async fn accept(
    State(app): State<App>,
    call: RequestContext,
    sent: JsonBody<Acceptance>,
) -> Reply {
    let driver = call.driver()?;
    let idempotency = call.idempotency(&sent);
    let offer = sent.value.offer_id;
    let context = call.context().within_ms(ACCEPT_WITHIN_MS);
    let request = Accept { driver, offer, idempotency };
    show_as(app.router.served(request, context).await, views::accepted)
}

/// Declines an offer, or gives up an accepted next ride.
#[utoipa::path(
    post,
    path = "/v1/offers/{id}/decline",
    tag = "offers",
    params(("id" = OfferId, Path), openapi::ByDriver, openapi::Keyed),
    request_body = Empty,
    responses((status = 200, description = "The driver", body = Driver), openapi::Decline),
)]
pub(crate) async fn decline(
    State(app): State<App>,
    call: RequestContext,
    Id(offer): Id<OfferId>,
    sent: JsonBody<Empty>,
) -> Reply {
    let driver = call.driver()?;
    let idempotency = call.idempotency(&sent);
    let request = Decline { driver, offer, idempotency };
    show(StatusCode::OK, app.router.served(request, call.context()).await, people::views::driver)
}

macro_rules! driver_steps {
    ($(#[doc = $doc:literal] $name:ident $path:literal $codes:ident => $step:expr;)*) => {
        $(#[doc = $doc]
        #[utoipa::path(
            post,
            path = $path,
            tag = "trips",
            params(("id" = TripId, Path), openapi::ByDriver, openapi::Keyed),
            request_body = Empty,
            responses((status = 200, description = "The trip", body = Trip), openapi::$codes),
        )]
        pub(crate) async fn $name(
            State(app): State<App>,
            call: RequestContext,
            Id(trip): Id<TripId>,
            sent: JsonBody<Empty>,
        ) -> Reply {
            let idempotency = call.idempotency(&sent);
            driver_step(&app, &call, trip, $step, idempotency).await
        })*
    };
}

driver_steps! {
    /// Records that the driver has arrived at the pickup.
    arrive "/v1/trips/{id}/arrive" Arrive => TripStep::Arrive;
    /// Pauses a trip, for example for a stop on the way.
    pause "/v1/trips/{id}/pause" Pause => TripStep::Pause;
    /// Continues a paused trip.
    resume "/v1/trips/{id}/resume" Resume => TripStep::Resume;
}

/// Starts a trip, with the rider aboard.
///
/// If the trip has `otp_required`, send the code that the rider tells the driver. After five wrong
/// codes, only an operator can start the trip, with neither a code nor `X-Driver-ID`.
#[utoipa::path(
    post,
    path = "/v1/trips/{id}/start",
    tag = "trips",
    params(("id" = TripId, Path), openapi::ByDriver, openapi::Keyed),
    request_body = TripStart,
    responses((status = 200, description = "The trip", body = Trip), openapi::Start),
)]
pub(crate) async fn start(
    State(app): State<App>,
    call: RequestContext,
    Id(trip): Id<TripId>,
    sent: JsonBody<TripStart>,
) -> Reply {
    let idempotency = call.idempotency(&sent);
    let step = TripStep::Start { pin: validate::pin(sent.value)? };
    either_step(&app, &call, trip, step, idempotency).await
}

/// Completes a trip, which sets its fare.
///
/// The rider cannot book before that. If the driver's phone is dead, a dispatcher or an operator
/// can end the trip, with `X-Driver-ID`.
#[utoipa::path(
    post,
    path = "/v1/trips/{id}/end",
    tag = "trips",
    params(("id" = TripId, Path), openapi::ByDriver, openapi::Keyed),
    request_body = TripEnd,
    responses((status = 200, description = "The trip", body = Trip), openapi::End),
)]
pub(crate) async fn end(
    State(app): State<App>,
    call: RequestContext,
    Id(trip): Id<TripId>,
    sent: JsonBody<TripEnd>,
) -> Reply {
    let idempotency = call.idempotency(&sent);
    let step = TripStep::End(validate::ending(sent.value)?);
    driver_step(&app, &call, trip, step, idempotency).await
}

/// Reports whether the rider has paid in cash.
///
/// After a ride with the `payment_method` `CASH`, the driver collects the fare and reports it.
/// Before that, they get no other ride. If the rider did not pay, the driver's earnings are held,
/// and the rider can't book before they have paid by card. A dispatcher or an operator can report
/// it too.
#[utoipa::path(
    post,
    path = "/v1/trips/{id}/cash",
    tag = "trips",
    params(("id" = TripId, Path), openapi::ByDriver, openapi::Keyed),
    request_body = TripCash,
    responses((status = 200, description = "The trip", body = Trip), openapi::ReportCash),
)]
pub(crate) async fn report_cash(
    State(app): State<App>,
    call: RequestContext,
    Id(trip): Id<TripId>,
    sent: JsonBody<TripCash>,
) -> Reply {
    let idempotency = call.idempotency(&sent);
    let step = TripStep::Cash { paid: sent.value.paid };
    either_step(&app, &call, trip, step, idempotency).await
}

/// Cancels a trip before it is started.
///
/// The driver, the rider or an operator can cancel. Operators use their own token and send neither
/// `X-Driver-ID` nor `X-User-ID`.
///
/// A rider who cancels late pays a fee, `cancellation_fee_minor`. To show it before, read
/// `GET /v1/policies/cancellation-fee`. There is no fee if the driver is over five minutes late for
/// the pickup.
///
/// If the driver cancels, another booking replaces this one at once: see `replaced_by`. An operator
/// can do that for a driver whose phone is dead, with `X-Driver-ID`.
#[utoipa::path(
    post,
    path = "/v1/trips/{id}/cancel",
    operation_id = "cancel_trip",
    tag = "trips",
    params(("id" = TripId, Path), openapi::ByEither, openapi::Keyed),
    request_body = TripCancellation,
    responses((status = 200, description = "The trip", body = Trip), openapi::CancelTrip),
)]
pub(crate) async fn cancel(
    State(app): State<App>,
    call: RequestContext,
    Id(trip): Id<TripId>,
    sent: JsonBody<TripCancellation>,
) -> Reply {
    let idempotency = call.idempotency(&sent);
    let by = match (call.driver(), call.rider()) {
        (Ok(_), _) => Initiator::Driver,
        (_, Ok(_)) => Initiator::Rider,
        // Other callers get the error that a party is missing.
        _ if call.identity().operates().is_ok() => Initiator::System,
        (Err(missing), _) => return Err(missing),
    };
    let step = TripStep::Cancel { reason: validate::cancel_reason(sent.value, by)? };
    match by {
        Initiator::Driver => driver_step(&app, &call, trip, step, idempotency).await,
        Initiator::System => operator_step(&app, &call, trip, step, idempotency).await,
        Initiator::Rider => {
            let request = RiderStep { trip, rider: call.rider()?, step, idempotency };
            show(StatusCode::OK, app.router.served(request, call.context()).await, views::trip)
        }
    }
}

/// Takes a step of the driver, also for an operator who names no party.
async fn either_step(
    app: &App,
    call: &RequestContext,
    trip: TripId,
    step: TripStep,
    idempotency: Option<Idempotency>,
) -> Reply {
    if call.driver().is_err() && call.rider().is_err() && call.identity().operates().is_ok() {
        return operator_step(app, call, trip, step, idempotency).await;
    }
    driver_step(app, call, trip, step, idempotency).await
}

async fn operator_step(
    app: &App,
    call: &RequestContext,
    trip: TripId,
    step: TripStep,
    idempotency: Option<Idempotency>,
) -> Reply {
    let request = OperatorStep { trip, step, idempotency };
    show(StatusCode::OK, app.router.served(request, call.context()).await, views::trip)
}

async fn driver_step(
    app: &App,
    call: &RequestContext,
    trip: TripId,
    step: TripStep,
    idempotency: Option<Idempotency>,
) -> Reply {
    let request = DriverStep { trip, driver: call.driver()?, step, idempotency };
    show(StatusCode::OK, app.router.served(request, call.context()).await, views::trip)
}

/// Lists the offers that a driver can answer now.
#[utoipa::path(
    get,
    path = "/v1/drivers/{id}/offers",
    tag = "offers",
    params(("id" = DriverId, Path)),
    responses((status = 200, description = "The offers", body = Offers), openapi::Offers),
)]
pub(crate) async fn offers(
    State(app): State<App>,
    call: RequestContext,
    Id(driver): Id<DriverId>,
) -> Reply {
    call.acts_as().owns_driver(driver)?;
    let served = app.router.served(GetDriver { driver }, call.context()).await;
    let mut served = served.and_then(|driver| Ok(views::offers(&driver)));
    if let Ok(Offers { offers }) = &mut served.result {
        for offer in offers {
            fares::add_ride(&app, call.context(), offer).await;
        }
    }
    show(StatusCode::OK, served, |offers| offers)
}
