//! Bookings: create, replace, read, cancel. Edits to a booking are in [`super::desk`].

use crate::App;
use crate::http::app_version::AppVersion;
use crate::http::stale::{self, Freshness};
use crate::http::{openapi, versions};
use crate::input::place;
use crate::payments::{charges, wallets};
use crate::people::{eligibility, parties};
use crate::pricing::{quotes, sponsors};
use crate::rides::views::{self, BookingOrOffer};
use crate::rides::{fares, promises, validate};
use api::{Booking, BookingCancellation, NewBooking, NewOffer};
use axum::extract::{FromRequestParts, State};
use axum::http::StatusCode;
use axum::http::request::Parts;
use domain::rides::terms::{self, Facts, NamedDriver, Plan, SealedQuote};
use domain::seeded_bugs::SeededBug;
use forwarding::router::Served;
use http_server::access;
use http_server::extractors::{Id, JsonBody, QueryParams, RequestContext};
use http_server::problem::Problem;
use http_server::reader::DataKind;
use http_server::response::Reply;
use proto::code::Refusal;
use proto::machine::Level;
use proto::record::command::Idempotency;
use proto::record::rides::booking::BookingOrigin;
use proto::record::rides::booking::{BookingDraft, PreassignedDriver};
use proto::record::{self, Key};
use proto::rpc::{CancelBooking, Context, CreateBooking, GetBooking, GetDriver, OfferTo};
use proto::{BookingId, Code, RiderId};
use std::slice;

/// A booking request that has passed load shedding, which runs before the body is parsed.
pub(crate) struct AdmittedRequest(RequestContext);

impl FromRequestParts<App> for AdmittedRequest {
    type Rejection = Problem;
    async fn from_request_parts(parts: &mut Parts, app: &App) -> Result<Self, Problem> {
        Self::new(app, RequestContext::from_request_parts(parts, app).await?)
    }
}

impl AdmittedRequest {
    pub(crate) fn new(app: &App, call: RequestContext) -> Result<Self, Problem> {
        app.disk_reserve.check()?;
        if let Some(rider) = call.only_rider() {
            app.booking_admission.admit(rider, call.stored_key())?;
        }
        Ok(Self(call))
    }
}

access!(create: RIDER | GATEWAY | DISPATCHER, Filtered, metered);
/// Books a ride and starts the search for a driver.
///
/// Without a valid quote, the response is `PRICE_CHANGED` during surge pricing, or if prices have
/// changed since the quote. That error includes a new `quote`. Show its price, and book with it
/// under a new `Idempotency-Key`.
///
/// A booking with `pickup_at` is `SCHEDULED` until its search begins, by default ten minutes before
/// the pickup. It has the tariff of the pickup's hour and no surge. A rider can have ten scheduled
/// rides and fifty deliveries beside their current ride. Only a booking `by_staff` can add a second
/// ride under way, or up to fifty rides for later.
///
/// For a caller without a phone number, staff send `by_staff` and no `X-User-ID`. The ride is then
/// paid in the car.
#[utoipa::path(
    post,
    path = "/v1/bookings",
    tag = "bookings",
    params(openapi::RiderHeader, openapi::IdempotencyHeader),
    request_body = NewBooking,
    responses((status = 201, description = "The booking", body = Booking), openapi::Book),
)]
pub(crate) async fn create(
    State(app): State<App>,
    AdmittedRequest(call): AdmittedRequest,
    version: AppVersion,
    sent: JsonBody<NewBooking>,
) -> Reply {
    let is_anonymous = sent.value.by_staff && call.only_rider().is_none();
    let rider = if is_anonymous { street_rider(&app, &call, &sent.value)? } else { call.rider()? };
    book(app, call, version, rider, None, sent).await
}

/// Returns the city's built-in rider, who stands in for anonymous passengers.
fn street_rider(app: &App, call: &RequestContext, new: &NewBooking) -> Result<RiderId, Problem> {
    app.documents.ready()?;
    let scope = parties::registration_scope(app, call)?;
    let from = place::point("pickup", new.pickup.lat, new.pickup.lng)?;
    let to = new
        .destination
        .as_ref()
        .map(|it| place::point("destination", it.lat, it.lng))
        .transpose()?;
    let city = app.documents.current().policy.load().cities().of_ride(scope, from, to);
    Ok(RiderId::street(scope, city.ok_or_else(|| Refusal::from(Code::NotServed))?.0))
}

access!(replace: RIDER | GATEWAY | DISPATCHER, Booking, metered);
/// Replaces a booking, to change its time, places or vehicle class.
///
/// One atomic step cancels the booking without a fee, and creates one from the request body for the
/// same rider. If the new booking is refused, the old booking stays as it was. Otherwise it has
/// `replaced_by`, and a second replacement gets `BOOKING_ENDED`. Tracking links and the rider's tip
/// carry over.
///
/// A rider can do this until the booking has a driver. Staff can until the pickup, and do not send
/// `X-User-ID`. Their booking is `by_staff`, and its rider gets one SMS. A driver who is on the way
/// becomes free. To keep them, or with the passenger aboard, use `PUT /v1/trips/{id}/stops`.
#[utoipa::path(
    post,
    path = "/v1/bookings/{id}/replace",
    operation_id = "replace_booking",
    tag = "bookings",
    params(("id" = BookingId, Path), openapi::RiderHeader, openapi::IdempotencyHeader, openapi::VersionHeader),
    request_body = NewBooking,
    responses((status = 201, description = "The new booking", body = Booking), openapi::ReplaceBooking),
)]
pub(crate) async fn replace(
    State(app): State<App>,
    AdmittedRequest(call): AdmittedRequest,
    Id(booking): Id<BookingId>,
    version: AppVersion,
    mut sent: JsonBody<NewBooking>,
) -> Reply {
    let own = call.rider_or_staff()?;
    let old = app.router.send(GetBooking { booking }, call.context()).await.value()?;
    if let Some(rider) = own {
        app.cluster_info.require_level(Level::FOURTH)?;
        // They would lose a price or a driver that the office has promised.
        if rider != old.rider || old.origin.is_call() {
            return Err(Refusal::from(Code::Unauthorized).into());
        }
    }
    sent.value.by_staff = own.is_none();
    book(app, call, version, old.rider, Some(booking), sent).await
}

/// Creates a booking for a rider. `replaces` is an earlier booking to cancel in the same step.
async fn book(
    app: App,
    call: RequestContext,
    version: AppVersion,
    rider: RiderId,
    replaces: Option<BookingId>,
    sent: JsonBody<NewBooking>,
) -> Reply {
    let idempotency = match replaces {
        Some(_) => versions::of_edit(&app, &call, &sent)?,
        None => call.idempotency(&sent),
    };
    let planned = plan(&app, &call, &version, rider, sent.value).await?;
    let served = send(&app, &call, rider, replaces, draft(&planned), idempotency).await;
    let view = |reader, booking| Ok(views::with_time_zone(&app, views::booking(reader, booking)?));
    match (call.respond(StatusCode::CREATED, served, view), planned) {
        (Err(problem), Ok((plan, facts))) => {
            add_refusal_details(&app, &call, problem, &plan, &facts).await
        }
        (reply, _) => reply,
    }
}

/// What is known about a valid request for a booking, or why it is refused. Such a refusal can
/// change with time, so [`send`] must ask whether an earlier attempt has succeeded.
pub(crate) type Planned = Result<(Plan, Facts), Refusal>;

/// Validates a request, and looks up all that its terms depend on.
pub(crate) async fn plan(
    app: &App,
    call: &RequestContext,
    version: &AppVersion,
    rider: RiderId,
    mut new: NewBooking,
) -> Result<Planned, Problem> {
    let held = new.quote.take().map_or(Ok(None), |text| app.quotes.open(&text));
    if held.is_err() {
        // That refusal is stored in the log, and the previous release does not know its code.
        app.cluster_info.require_level(Level::FOURTH)?;
    }
    let sponsor = new.sponsor;
    let mut request = validate::new_booking(new, rider, call, || app.rng.pin())?;
    let is_call = request.details.origin == BookingOrigin::Desk;
    if let Some(staff) = call.staff().filter(|_| is_call) {
        request.details.desk.get_or_insert_default().taken_by = Some(staff);
    }

    app.documents.ready()?;
    http_server::guard::check_not_behind(&app.http)?;
    request.tier = quotes::tier(app, call, Some(rider)).await?;
    if let Some(sponsor) = sponsor {
        request.sponsor = Some(sponsors::check(app, call, rider, sponsor).await?);
    }
    let planned = async {
        let plan = terms::plan(request, app.documents.current(), app.clock.wall())?;
        version.check(app, Some(plan.ride.city()))?;
        look_up(app, &plan, held?).await.map(|facts| (plan, facts))
    };
    Ok(planned.await)
}

/// Returns the booking that a request asks for.
pub(crate) fn draft(planned: &Planned) -> Result<BookingDraft, Refusal> {
    let (plan, facts) = planned.as_ref().map_err(Refusal::clone)?;
    terms::decide(plan, facts)
}

/// Looks up the inputs of [`terms::decide`]: the estimated drive, the surge, and any preassigned
/// driver. `held` is the quote that came with the request.
pub(crate) async fn look_up(
    app: &App,
    plan: &Plan,
    held: Option<SealedQuote>,
) -> Result<Facts, Refusal> {
    let Plan { request, ride, option, .. } = plan;
    let preassigned = match request.driver.clone() {
        Some(NamedDriver::CallSign(call_sign)) => {
            let found = promises::find_driver(app, ride.scope, &call_sign, &option.requirements);
            Some(PreassignedDriver { driver: Box::pin(found).await?, call_sign: Some(call_sign) })
        }
        Some(NamedDriver::Hailed { id, .. }) => {
            Some(PreassignedDriver { driver: id, call_sign: None })
        }
        None => None,
    };
    let estimate = |_| quotes::estimate_drive(app, &ride.book, ride.city(), &ride.journey);
    let drive = ride.journey.destination.map(estimate);
    let surge_bp = quotes::surge_bp(app, ride, option).await;
    let held = if app.seeded_bugs.has(SeededBug::QuoteIgnored) {
        Some(SealedQuote::new(None, ride, option, &option.quote(drive, surge_bp)))
    } else {
        held
    };
    Ok(Facts { drive, surge_bp, held, preassigned })
}

/// Sends a booking to its rider's partition. If this node has rejected the draft, it sends the
/// error code instead, because only the partition knows whether an earlier attempt with the same
/// idempotency key has succeeded.
pub(crate) async fn send(
    app: &App,
    call: &RequestContext,
    rider: RiderId,
    replaces: Option<BookingId>,
    draft: Result<BookingDraft, Refusal>,
    idempotency: Option<Idempotency>,
) -> Served<record::Booking> {
    let local_refusal = draft.as_ref().err().cloned();
    // The partition stores our error under the idempotency key, and replays it to retries.
    // `WRONG_REGION` must not be replayed, because the city can move back to this region. So send
    // `RETRY` instead, which is never stored.
    let is_redirect =
        local_refusal.as_ref().is_some_and(|local_refusal| local_refusal.code == Code::WrongRegion);
    let draft = draft
        .map(Box::new)
        .map_err(|local_refusal| if is_redirect { Code::Retry } else { local_refusal.code });
    let context = replaces.map_or(call.context(), |_| call.context().within_ms(CANCEL_TIMEOUT_MS));
    let request = CreateBooking { rider, draft, idempotency, replaces };
    let mut served = app.booking_admission.book(request, context).await;
    // If this node refused the draft, the partition only echoes the code, so put the details back.
    // `WRONG_REGION` also overrides other refusals, so that the client is redirected even if the
    // partition is down or does not know the rider.
    if let (Err(refusal), Some(local_refusal)) = (&mut served.result, local_refusal)
        && (refusal.code == local_refusal.code
            || is_redirect && matches!(refusal.code, Code::Retry | Code::RiderNotFound))
    {
        *refusal = local_refusal;
    }
    served
}

/// Adds details to a refusal that help with the next attempt, such as a new quote or the amount
/// that a wallet lacks.
async fn add_refusal_details(
    app: &App,
    call: &RequestContext,
    problem: Problem,
    plan: &Plan,
    facts: &Facts,
) -> Reply {
    let Plan { request, ride, option, .. } = plan;
    if problem.refusal.code == Code::PriceChanged {
        let current = plan.current_quote(facts);
        let quote = quotes::quote_view(app, Some(request.rider), ride, option, &current, None);
        return Err(Problem { quote: Some(Box::new(quote)), ..problem });
    }
    let Ok(BookingDraft { terms, .. }) = terms::decide(plan, facts) else { return Err(problem) };
    if problem.refusal.code == Code::Unauthorized {
        let detail = "payment_method: this rider has no account";
        return Err(Refusal::new(Code::Forbidden, detail).into());
    }
    let currency = terms.quote.tariff.currency;
    wallets::with_shortfall(
        app,
        call,
        request.rider,
        currency,
        terms.payment.reserve_minor,
        Err(problem),
    )
    .await
}

access!(booking: RIDER | DRIVER | GATEWAY | DISPATCHER | SUPPORT, Booking);
/// Returns a booking.
///
/// Bookings of any age can be read.
#[utoipa::path(
    get,
    path = "/v1/bookings/{id}",
    tag = "bookings",
    params(("id" = BookingId, Path), Freshness, openapi::PartyHeaders),
    responses(
        (status = 200, description = "The booking, or the driver's open offer", body = BookingOrOffer),
        openapi::ReadBooking,
    ),
)]
pub(crate) async fn booking(
    State(app): State<App>,
    call: RequestContext,
    Id(booking): Id<BookingId>,
    QueryParams(freshness): QueryParams<Freshness>,
) -> Reply {
    let key = Key::Booking(booking);
    let request = GetBooking { booking };
    let check_access = |booking: &record::Booking| {
        let offered_to = views::open_offer(call.reader(), booking).map(|offer| offer.driver);
        call.reader()
            .relation(DataKind::Dispatch, booking.rider, offered_to.or(views::driver_of(booking)))
            .map(drop)
    };
    let (mut served, is_stale) =
        stale::find(&app, &call, freshness, key, request, check_access).await;
    if served.result.as_ref().is_ok_and(|booking| booking.state.is_over()) {
        eligibility::check_not_banned(&app, &call).await?;
    }
    if let Ok(booking) = &mut served.result {
        let marked = charges::mark_paid(&app, &call, slice::from_mut(booking)).await;
        // A stale reply must not need the leader, and may lag behind the payment.
        if !is_stale {
            marked?;
        }
    }
    let mut offer = served.result.as_ref().ok().and_then(|it| views::open_offer(call.reader(), it));
    if let Some(offer) = &mut offer {
        // Fetch the offer's remaining time from the leader of the driver's partition, which runs
        // the offer's timer.
        let request = GetDriver { driver: offer.driver };
        let driver = app.router.send(request, call.context()).await.result.ok();
        let held = driver.as_ref().and_then(|driver| driver.job(offer.id));
        offer.ttl_ms = held.map_or(offer.ttl_ms, |held| held.offer.ttl_ms);
    }
    stale::with_stale_header(&call, served, is_stale, |reader, booking| {
        let Some(offer) = offer else {
            let booking = views::with_time_zone(&app, views::booking(reader, booking)?);
            return Ok(BookingOrOffer::Booking(Box::new(booking)));
        };
        let mut offer = views::offer(reader, &offer)?;
        fares::set_ride_details(&mut offer, &booking);
        Ok(BookingOrOffer::Offer(Box::new(offer)))
    })
}

/// Timeout of a cancellation, in milliseconds. It covers a commit, and then the messages to the
/// drivers with offers.
const CANCEL_TIMEOUT_MS: u32 = 2_600;

access!(cancel: RIDER | GATEWAY | DISPATCHER | SUPPORT, Booking);
/// Cancels a booking, in any state before its ride has started.
///
/// Without a driver, this is free of charge. After the reply, no driver is shown an offer for it.
/// With a driver, it cancels the trip, as `POST /v1/trips/{id}/cancel` does. That may cost a fee:
/// `GET /v1/policies/cancellation-fee?trip_id=` returns the fee in advance. Send it as
/// `max_fee_minor`, because the free time may end while the rider decides.
///
/// Staff use their own token and do not send `X-User-ID`. Then the rider gets no strike.
#[utoipa::path(
    post,
    path = "/v1/bookings/{id}/cancel",
    operation_id = "cancel_booking",
    tag = "bookings",
    params(("id" = BookingId, Path), openapi::RiderHeader, openapi::IdempotencyHeader),
    request_body = BookingCancellation,
    responses((status = 200, description = "The booking", body = Booking), openapi::CancelBooking),
)]
pub(crate) async fn cancel(
    State(app): State<App>,
    call: RequestContext,
    Id(booking): Id<BookingId>,
    sent: JsonBody<BookingCancellation>,
) -> Reply {
    let rider = call.rider_or_staff()?;
    let idempotency = call.idempotency(&sent);
    let staff = call.staff();
    let reason = validate::reason(sent.value.reason, rider.is_none() || staff.is_some())?;
    let max_fee_minor = validate::max_fee(&app, sent.value.max_fee_minor);
    let request = CancelBooking { booking, rider, reason, staff, idempotency, max_fee_minor };
    let served = app.router.send(request, call.context().within_ms(CANCEL_TIMEOUT_MS)).await;
    call.respond(StatusCode::OK, served, views::booking)
}

/// Timeout of an operator's offer, in milliseconds. It covers reserving the driver, two commits,
/// and the messages between them.
const OFFER_TIMEOUT_MS: u32 = 2_600;

access!(offer: DISPATCHER, Booking);
/// Offers a booking to a driver of your choice.
///
/// For operators. The driver may be too far away for the search, and need not be next in a queue.
/// The search continues, and the first driver who accepts gets the booking. You may also choose a
/// driver who has missed or declined an earlier offer of it.
#[utoipa::path(
    post,
    path = "/v1/bookings/{id}/offers",
    operation_id = "offer_booking",
    tag = "bookings",
    params(("id" = BookingId, Path), openapi::IdempotencyHeader),
    request_body = NewOffer,
    responses(
        (status = 201, description = "The booking, with the new offer", body = Booking),
        openapi::OfferBooking,
    ),
)]
pub(crate) async fn offer(
    State(app): State<App>,
    call: RequestContext,
    Id(booking): Id<BookingId>,
    sent: JsonBody<NewOffer>,
) -> Reply {
    let idempotency = call.idempotency(&sent);
    let request = OfferTo { booking, driver: sent.value.driver_id, idempotency };
    // The driver must belong to the booking's tenant, even if the caller has access to all tenants.
    let scope = app.tenancy.scope_of(booking.slot());
    let context = Context { scope, ..call.context() }.within_ms(OFFER_TIMEOUT_MS);
    call.respond(StatusCode::CREATED, app.router.send(request, context).await, views::booking)
}
