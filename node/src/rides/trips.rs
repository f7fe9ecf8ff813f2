//! Replies of drivers to offers, and the steps of a trip.

use crate::http::{openapi, stale};
use crate::phone_backup::step::orders_after_step;
use crate::rides::step_age::StepAge;
use crate::rides::{desk, fares, itinerary, validate, views};
use crate::{App, people};
use api::{
    Acceptance, Driver, Empty, Offers, Trip, TripCancellation, TripCash, TripEnd, TripPause,
    TripStart,
};
use axum::extract::State;
use axum::http::StatusCode;
use domain::pricing::measure;
use domain::rides::trip::waiting;
use forwarding::router::Served;
use futures_util::future::{OptionFuture, join_all};
use http_server::access;
use http_server::access::STAFF;
use http_server::extractors::{Id, JsonBody, RequestContext};
use http_server::problem::Problem;
use http_server::reader::Reader;
use http_server::response::Reply;
use proto::code::Refusal;
use proto::record::command::{Idempotency, StepReport, TripStep};
use proto::record::payments::Collection;
use proto::record::rides::trip::CODE_ATTEMPTS_MAX;
use proto::record::{self, Initiator};
use proto::rpc::DriverTrips;
use proto::rpc::{Accept, Decline, DriverStep, GetDriver, GetTrip, OperatorStep, RiderStep};
use proto::{Code, DriverId, OfferId, TripId};

/// Timeout for accepting an offer, in milliseconds. Accepting takes three commits in two
/// partitions. The timeout is generous, so that an overloaded node can finish the first attempt
/// instead of repeating the work for a retry.
const ACCEPT_TIMEOUT_MS: u32 = 2_000;

access!(accept: DRIVER | GATEWAY, Filtered);
/// Accepts an offer.
///
/// The response is the new trip if this driver gets the booking, or else an error with the reason.
///
/// A driver who has trips may get an offer too: for a next ride, a further shared ride or a further
/// delivery. The new ride's stops are added to the driver's itinerary.
#[utoipa::path(
    post,
    path = "/v1/trips/accept",
    tag = "offers",
    params(openapi::DriverHeader, openapi::IdempotencyHeader, openapi::BackupHeader),
    request_body = Acceptance,
    responses((status = 201, description = "The trip", body = Trip), openapi::Accept),
)]
pub(crate) async fn accept(
    State(app): State<App>,
    call: RequestContext,
    sent: JsonBody<Acceptance>,
) -> Reply {
    let driver = call.driver()?;
    let idempotency = call.idempotency(&sent);
    let offer = sent.value.offer_id;
    let context = call.context().within_ms(ACCEPT_TIMEOUT_MS);
    let request = Accept { driver, offer, idempotency };
    let served = app.router.send(request, context).await;
    let driver_fields = DriverFields::after_step(&app, &call, &served).await;
    call.respond(StatusCode::CREATED, served, |reader, trip| driver_fields.view(reader, trip))
}

/// The extra fields that a trip has in the response to its driver's own request.
#[derive(Default)]
pub(super) struct DriverFields {
    itinerary: Option<api::Itinerary>,
    backup: Option<Box<api::BackupOrders>>,
}

impl DriverFields {
    async fn after_step(app: &App, call: &RequestContext, served: &Served<record::Trip>) -> Self {
        let trip = served.result.as_ref().ok();
        let (itinerary, backup, _) = tokio::join!(
            itinerary::after_step(app, call.reader(), call.context(), trip),
            orders_after_step(app, call, trip),
            OptionFuture::from(trip.map(|_| app.use_device_in_car(call))),
        );
        Self { itinerary, backup }
    }

    fn view(self, reader: Reader, trip: record::Trip) -> Result<Trip, Refusal> {
        let Self { itinerary, backup } = self;
        Ok(Trip { itinerary, backup, ..views::trip(reader, trip)? })
    }
}

access!(decline: DRIVER | GATEWAY, Offer);
/// Declines an offer.
#[utoipa::path(
    post,
    path = "/v1/offers/{id}/decline",
    tag = "offers",
    params(("id" = OfferId, Path), openapi::DriverHeader, openapi::IdempotencyHeader),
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
    call.respond(
        StatusCode::OK,
        app.router.send(request, call.context()).await,
        people::views::driver,
    )
}

macro_rules! driver_steps {
    ($($(#[doc = $doc:literal])* $name:ident $path:literal $codes:ident => $take:ident($step:expr);)*) => {
        $($(#[doc = $doc])*
        #[utoipa::path(
            post,
            path = $path,
            tag = "trips",
            params(("id" = TripId, Path), openapi::DriverHeader, openapi::IdempotencyHeader, openapi::BackupHeader, StepAge),
            request_body = Empty,
            responses((status = 200, description = "The trip", body = Trip), openapi::$codes),
        )]
        pub(crate) async fn $name(
            State(app): State<App>,
            call: RequestContext,
            Id(trip): Id<TripId>,
            age: StepAge,
            sent: JsonBody<Empty>,
        ) -> Reply {
            let idempotency = call.idempotency(&sent);
            $take(&app, &call, trip, $step, age.report(None), idempotency).await
        })*
    };
}

access!(arrive: DRIVER | GATEWAY, Trip);
access!(resume: DRIVER | GATEWAY, Trip);
access!(no_show: DRIVER | GATEWAY | DISPATCHER, Trip);
access!(undeliverable: DRIVER | GATEWAY | DISPATCHER, Trip);
driver_steps! {
    /// Records that the driver has arrived at the pickup.
    arrive "/v1/trips/{id}/arrive" Arrive => driver_step(TripStep::Arrive);
    /// Continues a paused trip.
    resume "/v1/trips/{id}/resume" Resume => driver_step(TripStep::Resume);
    /// Gives up waiting for the rider, which cancels the trip.
    ///
    /// The car must have stayed within 500 m of the pickup from `arrive` until the trip's
    /// `wait_until_ms`: five minutes by default, and two for a shared ride. No other car is sent.
    /// The rider pays the cancellation fee and gets a strike. If the pickup's position was only a
    /// guess, the fee is charged after a notice period, so that the rider can object.
    ///
    /// `WAIT_LONGER` has the time left as `retry_after_ms`. Try again with a new
    /// `Idempotency-Key`. An operator need not wait, and sends no `X-Driver-ID`.
    no_show "/v1/trips/{id}/no-show" NoShow => driver_or_staff_step(TripStep::NoShow);
    /// Gives up waiting for the recipient of a delivery, so that the goods go back.
    ///
    /// Send `pause` on arrival at the destination, and wait there as for a no-show. The pickup
    /// then becomes the last stop of the itinerary. `end` needs no proof there, and the sender
    /// pays the quote twice.
    undeliverable "/v1/trips/{id}/undeliverable" Undeliverable => driver_or_staff_step(TripStep::Undeliverable);
}

access!(pause: DRIVER | GATEWAY, Trip);
/// Pauses a trip.
///
/// With `stop`, the driver has arrived at that stop on the way. The car's last position must be
/// within 500 m of it.
#[utoipa::path(
    post,
    path = "/v1/trips/{id}/pause",
    tag = "trips",
    params(("id" = TripId, Path), openapi::DriverHeader, openapi::IdempotencyHeader, openapi::BackupHeader, StepAge),
    request_body = TripPause,
    responses((status = 200, description = "The trip", body = Trip), openapi::Pause),
)]
pub(crate) async fn pause(
    State(app): State<App>,
    call: RequestContext,
    Id(trip): Id<TripId>,
    age: StepAge,
    sent: JsonBody<TripPause>,
) -> Reply {
    let TripPause { stop, stops_version: version } = sent.value;
    let step = stop.map_or(TripStep::Pause, |stop| TripStep::Reach { stop, version });
    driver_step(&app, &call, trip, step, age.report(None), call.idempotency(&sent)).await
}

access!(start: DRIVER | GATEWAY | DISPATCHER, Trip);
/// Starts a trip, with the rider aboard.
///
/// If the trip has `otp_required`, send the code that the rider tells the driver. After five wrong
/// codes, only an operator can start the trip, with neither a code nor `X-Driver-ID`.
#[utoipa::path(
    post,
    path = "/v1/trips/{id}/start",
    tag = "trips",
    params(("id" = TripId, Path), openapi::DriverHeader, openapi::IdempotencyHeader, openapi::BackupHeader, StepAge),
    request_body = TripStart,
    responses((status = 200, description = "The trip", body = Trip), openapi::Start),
)]
pub(crate) async fn start(
    State(app): State<App>,
    call: RequestContext,
    Id(trip): Id<TripId>,
    age: StepAge,
    sent: JsonBody<TripStart>,
) -> Reply {
    let idempotency = call.idempotency(&sent);
    let report = age.report(validate::optional_point("location", sent.value.location)?);
    let step = TripStep::Start { pin: validate::pin(sent.value)? };
    driver_or_staff_step(&app, &call, trip, step, report, idempotency).await
}

access!(end: DRIVER | GATEWAY | DISPATCHER, Trip);
/// Completes a trip, which sets its fare.
///
/// The rider cannot book again until the trip has ended. If the driver's phone is dead, a
/// dispatcher or an operator can end the trip, with `X-Driver-ID`.
///
/// A trip that was cancelled without its driver's knowledge stays so, and refuses their steps with
/// `TRIP_CANCELLED`. But they count for its `late_ride`, so send all of them.
///
/// A delivery needs its proof: `otp` or `reference`. After five wrong codes, or without the proof,
/// only an operator can end it, without `X-Driver-ID`. The last transition then has the reason
/// `WITHOUT_PROOF`.
#[utoipa::path(
    post,
    path = "/v1/trips/{id}/end",
    tag = "trips",
    params(("id" = TripId, Path), openapi::DriverHeader, openapi::IdempotencyHeader, openapi::BackupHeader, StepAge),
    request_body = TripEnd,
    responses((status = 200, description = "The trip", body = Trip), openapi::End),
)]
pub(crate) async fn end(
    State(app): State<App>,
    call: RequestContext,
    Id(trip): Id<TripId>,
    age: StepAge,
    sent: JsonBody<TripEnd>,
) -> Reply {
    let idempotency = call.idempotency(&sent);
    Box::pin(desk::check_amounts(&app, &call, trip, &sent.value)).await?;
    let step = validate::end(sent.value)?;
    driver_or_staff_step(&app, &call, trip, step, age.report(None), idempotency).await
}

access!(report_cash: DRIVER | GATEWAY | DISPATCHER, Trip);
/// Reports whether the rider has paid in cash.
///
/// After a ride with the `payment_method` `CASH`, the driver collects the fare and reports it.
/// After a private ride, the driver gets no new ride until this report. If the rider did not pay,
/// the driver's earnings are held, and the rider can't book before they have paid, by card or at
/// the office (`POST /v1/payments/{id}/cash`). A dispatcher or an operator can report it too.
///
/// With `terminal_slip`, the rider has paid at the firm's card terminal. The `payment_method`
/// becomes `TERMINAL`, and the driver's earnings are held until staff have confirmed the slip. A
/// slip number that was already used in the driver's last 50 rides is refused.
#[utoipa::path(
    post,
    path = "/v1/trips/{id}/cash",
    tag = "trips",
    params(("id" = TripId, Path), openapi::DriverHeader, openapi::IdempotencyHeader),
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
    let step = validate::cash(sent.value)?;
    if let TripStep::Terminal { slip, .. } = &step
        && Box::pin(is_slip_used(&app, &call, trip, slip)).await
    {
        let why = "is the number of an earlier ride's slip; enter the one on this ride's slip, \
                   and add the date if the terminal repeats its numbers";
        return Err(Problem::bad_request("terminal_slip", why));
    }
    driver_or_staff_step(&app, &call, trip, step, None, idempotency).await
}

/// Returns true if one of the driver's recent rides has this slip (the number on a card terminal's
/// receipt). Each card terminal has its own sequence of slip numbers, so other drivers' rides do
/// not count. If a read fails, the slip counts as unused, because staff confirm each slip anyway.
async fn is_slip_used(app: &App, call: &RequestContext, trip: TripId, slip: &str) -> bool {
    /// How many of the driver's last rides are compared.
    const RECENT_TRIPS: u16 = 50;
    let read = async |trip| app.router.send(GetTrip { trip }, call.context()).await.result.ok();
    let is_own =
        |it: &proto::record::Trip| call.identity().require_driver_access(it.driver).is_ok();
    let Some(own) = read(trip).await.filter(|it| is_own(it) && it.terminal_slip.is_none()) else {
        return false;
    };
    // The driver is waiting, so rides in the archive database are not compared.
    let recent = Some(true);
    let request = DriverTrips { driver: own.driver, before: None, max: RECENT_TRIPS, recent };
    let recent = app.router.send(request, call.context()).await.result.unwrap_or_default();
    let by_terminal = recent
        .iter()
        .filter(|it| it.earned.is_some_and(|it| it.collection == Collection::TERMINAL))
        .filter(|it| !stale::is_offloaded(app, proto::record::Key::Trip(it.trip)));
    let reads: Vec<_> = by_terminal.map(|past| read(past.trip)).collect();
    join_all(reads).await.into_iter().flatten().any(|it| it.terminal_slip.as_deref() == Some(slip))
}

access!(cancel: RIDER | DRIVER | GATEWAY | DISPATCHER | SUPPORT, Trip);
/// Cancels a trip before it is started.
///
/// The driver, the rider or an operator can cancel. Operators use their own token and send neither
/// `X-Driver-ID` nor `X-User-ID`.
///
/// A rider who cancels late pays a fee, `cancellation_fee_minor`. To show the fee in advance, read
/// `GET /v1/policies/cancellation-fee`, and send it back as `max_fee_minor`. There is no fee if the
/// driver is over five minutes late for the pickup, or if their phone is silent after the trip's
/// `promised_at_ms`.
///
/// If the driver cancels, another booking replaces this one at once: see `replaced_by`. An operator
/// can do that for a driver whose phone is dead, with `X-Driver-ID`.
#[utoipa::path(
    post,
    path = "/v1/trips/{id}/cancel",
    operation_id = "cancel_trip",
    tag = "trips",
    params(("id" = TripId, Path), openapi::PartyHeaders, openapi::IdempotencyHeader, openapi::BackupHeader),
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
        // Only staff may cancel without naming a rider or driver.
        _ if call.has_role(STAFF) => Initiator::System,
        (Err(missing), _) => return Err(missing),
    };
    let max_fee_minor = validate::max_fee(&app, sent.value.max_fee_minor);
    let step = TripStep::Cancel { reason: validate::cancel_reason(sent.value, by)? };
    match by {
        Initiator::Driver => driver_step(&app, &call, trip, step, None, idempotency).await,
        Initiator::System => operator_step(&app, &call, trip, step, idempotency).await,
        Initiator::Rider => {
            let (rider, staff) = (call.rider()?, call.staff());
            let request = RiderStep { trip, rider, step, staff, idempotency, max_fee_minor };
            call.respond(
                StatusCode::OK,
                app.router.send(request, call.context()).await,
                views::trip,
            )
        }
    }
}

access!(another_car: RIDER | GATEWAY | DISPATCHER | SUPPORT, Trip);
/// Gives up on a driver before the start, and searches for another car.
///
/// The trip is cancelled without a fee or a strike, and another booking replaces its own: see
/// `replaced_by`. A rider may ask once the trip is `car_silent` after its `promised_at_ms`, or five
/// minutes after that time if the car has not arrived. Until then, they get `WAIT_LONGER`. Staff
/// may ask at any time, and send no `X-User-ID`.
#[utoipa::path(
    post,
    path = "/v1/trips/{id}/another-car",
    tag = "trips",
    params(("id" = TripId, Path), openapi::RiderHeader, openapi::IdempotencyHeader),
    request_body = Empty,
    responses((status = 200, description = "The trip", body = Trip), openapi::AnotherCar),
)]
pub(crate) async fn another_car(
    State(app): State<App>,
    call: RequestContext,
    Id(trip): Id<TripId>,
    sent: JsonBody<Empty>,
) -> Reply {
    let (step, idempotency) = (TripStep::AnotherCar, call.idempotency(&sent));
    if call.has_role(STAFF) {
        return operator_step(&app, &call, trip, step, idempotency).await;
    }
    let request = RiderStep {
        trip,
        rider: call.rider()?,
        step,
        staff: call.staff(),
        idempotency,
        max_fee_minor: None,
    };
    let mut served = app.router.send(request, call.context()).await;
    if let Err(Refusal { code: Code::WaitLonger, detail, .. }) = &mut served.result {
        "the driver is not overdue; cancel, or call the office".clone_into(detail);
    }
    call.respond(StatusCode::OK, served, views::trip)
}

/// Applies a trip step as the driver, or as an operator if staff send it without `X-Driver-ID`.
pub(super) async fn driver_or_staff_step(
    app: &App,
    call: &RequestContext,
    trip: TripId,
    step: TripStep,
    report: Option<StepReport>,
    idempotency: Option<Idempotency>,
) -> Reply {
    if call.has_role(STAFF) {
        return operator_step(app, call, trip, step, idempotency).await;
    }
    driver_step(app, call, trip, step, report, idempotency).await
}

async fn operator_step(
    app: &App,
    call: &RequestContext,
    trip: TripId,
    step: TripStep,
    idempotency: Option<Idempotency>,
) -> Reply {
    let request = OperatorStep { trip, step, staff: call.staff(), idempotency };
    respond(
        app,
        call,
        trip,
        app.router.send(request, call.context()).await,
        DriverFields::default(),
    )
    .await
}

async fn driver_step(
    app: &App,
    call: &RequestContext,
    trip: TripId,
    step: TripStep,
    report: Option<StepReport>,
    idempotency: Option<Idempotency>,
) -> Reply {
    // Staff are not in the car, so ignore the time and position that they report. With
    // authentication off, phones count as staff too; we recognize them by the missing token.
    let report = report.filter(|_| call.staff().is_none() || call.token().is_none());
    let request =
        DriverStep { trip, driver: call.driver()?, step, staff: call.staff(), idempotency, report };
    let served = app.router.send(request, call.context()).await.and_then(|trip: record::Trip| {
        // An app that knows no late rides must not take the trip for started or completed.
        let detail = "the trip stays cancelled, but this step counts for its late_ride";
        if trip.late_ride.is_some() {
            Err(Refusal::new(Code::TripCancelled, detail))
        } else {
            Ok(trip)
        }
    });
    let driver_fields = DriverFields::after_step(app, call, &served).await;
    respond(app, call, trip, served, driver_fields).await
}

/// Builds the HTTP response to a trip step, such as `arrive` or `end`.
pub(super) async fn respond(
    app: &App,
    call: &RequestContext,
    trip: TripId,
    served: Served<record::Trip>,
    driver_fields: DriverFields,
) -> Reply {
    match call.respond(StatusCode::OK, served, |reader, trip| driver_fields.view(reader, trip)) {
        Err(problem) => Err(Box::pin(add_refusal_details(app, call, trip, problem)).await),
        shown => shown,
    }
}

/// Adds details to a refused trip step, such as the time left to wait. The Raft state machine
/// returns only the error code.
async fn add_refusal_details(
    app: &App,
    call: &RequestContext,
    trip: TripId,
    mut problem: Problem,
) -> Problem {
    let read = async || app.router.send(GetTrip { trip }, call.context()).await.result.ok();
    let refusal = &mut problem.refusal;
    if refusal.code == Code::StopsChanged {
        problem.route =
            read().await.and_then(|trip| views::route(call.reader(), trip).ok()).map(Box::new);
    } else if refusal.code == Code::CashNotDue {
        "staff record a later payment with POST /v1/payments/{id}/cash"
            .clone_into(&mut refusal.detail);
    } else if refusal.code == Code::NotAtPlace {
        "the car's last position must be within 500 m of the place, and under a minute old"
            .clone_into(&mut refusal.detail);
    } else if refusal.code == Code::InvalidOtp
        && let Some(trip) = read().await
        && let Some(goods) = trip.handover.as_ref().filter(|_| measure::started_at(&trip).is_some())
    {
        refusal.detail = format!(
            "the recipient has another code; {} tries are left",
            CODE_ATTEMPTS_MAX.saturating_sub(goods.wrong)
        );
    } else if refusal.code == Code::WaitLonger
        && let Some(trip) = read().await
    {
        let left_ms = waiting::ends_at(&trip).map(|at| at.since(app.clock.wall()));
        refusal.retry_after_ms = left_ms.filter(|ms| *ms > 0).and_then(|ms| u32::try_from(ms).ok());
        refusal.detail = match left_ms {
            None => "the wait begins with arrive".to_owned(),
            Some(0) => "the wait began again when the car was away or sent no position".to_owned(),
            Some(ms) => format!("wait {} s more", ms.div_ceil(1_000)),
        };
    }
    problem
}

access!(offers: DRIVER | GATEWAY | DISPATCHER | SUPPORT, Driver, unmetered, essential);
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
    let served = app.router.send(GetDriver { driver }, call.context()).await;
    let has_trips = served.result.as_ref().is_ok_and(|driver| driver.trips().next().is_some());
    let mut served = served.and_then(|driver| views::offers(call.reader(), &driver));
    if let Ok(Offers { offers }) = &mut served.result {
        for offer in offers {
            fares::fetch_ride_details(&app, call.context(), offer).await;
            if has_trips {
                itinerary::add_to_offer(&app, call.context(), offer).await;
            }
        }
    }
    call.respond(StatusCode::OK, served, |_, offers| Ok(offers))
}
