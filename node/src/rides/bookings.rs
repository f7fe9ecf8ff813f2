//! Bookings: create, replace, read, cancel. [`super::desk`] changes them.

use crate::App;
use crate::documents::vehicles;
use crate::http::Proof;
use crate::http::access::access;
use crate::http::app_version::AppVersion;
use crate::http::extractors::{Id, JsonBody, QueryParams, RequestContext};
use crate::http::openapi;
use crate::http::problem::Problem;
use crate::http::reader::DataKind;
use crate::http::response::Reply;
use crate::http::stale::{self, Freshness};
use crate::input::place;
use crate::payments::{charges, wallets};
use crate::people::{eligibility, parties};
use crate::pricing::quotes::{self, PlannedRide, new_quote, price};
use crate::pricing::seal::{RidePlan, SealedQuote, agreed_price};
use crate::rides::validate::{self, ValidBooking};
use crate::rides::views::{self, BookingOrOffer};
use crate::rides::{desk, fares, promises};
use actors::deps::Context;
use api::{Booking, BookingCancellation, NewBooking, NewOffer};
use axum::extract::{FromRequestParts, State};
use axum::http::StatusCode;
use axum::http::request::Parts;
use domain::policy::Policy;
use domain::pricing::fare::{self, charges::without_fixed_price};
use domain::rides::booking::schedule::default_lead_ms;
use domain::seeded_bugs::SeededBug;
use proto::code::Refusal;
use proto::record::command::{Idempotency, TripStep};
use proto::record::payments::{Method, PaymentTerms};
use proto::record::pricing::fare::{ONE_BP, Quote};
use proto::record::rides::booking::{Need, Schedule, Terms};
use proto::record::{self, Key};
use proto::rpc::{
    CancelBooking, CreateBooking, GetBooking, GetDriver, OfferTo, OperatorStep, RiderStep,
};
use proto::{BookingId, Code, RiderId, WallMs};
use std::slice;

/// A booking request that load shedding lets in. A refusal comes before the body is parsed.
pub(crate) struct AdmittedRequest(RequestContext);

impl FromRequestParts<App> for AdmittedRequest {
    type Rejection = Problem;
    async fn from_request_parts(parts: &mut Parts, app: &App) -> Result<Self, Problem> {
        Self::new(app, RequestContext::from_request_parts(parts, app).await?)
    }
}

impl AdmittedRequest {
    pub(crate) fn new(app: &App, call: RequestContext) -> Result<Self, Problem> {
        app.cluster_info.check_disk_space()?;
        if let Some(rider) = call.only_rider() {
            app.router.admit_booking(rider, call.stored_key())?;
        }
        Ok(Self(call))
    }
}

access!(create: RIDER | GATEWAY | DISPATCHER, Filtered, metered);
/// Books a ride and starts the search for a driver.
///
/// Without a valid quote, the response is `PRICE_CHANGED` while prices have surge, or if they have
/// changed since the quote. It has a new `quote`. Show its price, and book with it under a new
/// `Idempotency-Key`.
///
/// A booking with `pickup_at` is `SCHEDULED` until its search begins, ten minutes before by default. It has
/// the tariff of that hour and no surge. A rider can have ten of them and fifty deliveries beside their current
/// ride. Only a booking `by_staff` can add a second ride under way, or up to fifty rides for later.
///
/// For a caller without a number, staff send `by_staff` and no `X-User-ID`. The ride is then paid in the car.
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
    book(app, call, version, (rider, None), sent).await
}

/// Returns the street rider of a new booking's city.
fn street_rider(app: &App, call: &RequestContext, new: &NewBooking) -> Result<RiderId, Problem> {
    app.documents.ready()?;
    let scope = parties::registration_scope(app, call)?;
    let from = place::point("pickup", new.pickup.lat, new.pickup.lng)?;
    let to = new
        .destination
        .as_ref()
        .map_or(Ok(from), |it| place::point("destination", it.lat, it.lng))?;
    let city = app.documents.current().policy.load().cities().of_ride(scope, from, to);
    Ok(RiderId::street(scope, city.ok_or_else(|| Refusal::from(Code::NotServed))?.0))
}

access!(replace: DISPATCHER, Booking, metered);
/// Gives a booking another time, other places or another class.
///
/// For staff, who do not send `X-User-ID`. One step cancels the booking without a fee, and books the body `by_staff`
/// for the same rider. If that is refused, the old booking stays as it was. Otherwise it has `replaced_by`, and a second
/// replacement gets `BOOKING_ENDED`. Tracking links and the rider's tip carry over, and the rider gets one SMS.
///
/// A driver who is on the way becomes free. To keep them, or with the passenger aboard, use `PUT /v1/trips/{id}/stops`.
#[utoipa::path(
    post,
    path = "/v1/bookings/{id}/replace",
    operation_id = "replace_booking",
    tag = "bookings",
    params(("id" = BookingId, Path), openapi::IdempotencyHeader),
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
    let rider = app.router.send(GetBooking { booking }, call.context()).await.value()?.rider;
    sent.value.by_staff = true;
    book(app, call, version, (rider, Some(booking)), sent).await
}

/// Makes a booking for a rider, which may replace another one of theirs.
async fn book(
    app: App,
    call: RequestContext,
    version: AppVersion,
    (rider, replaces): (RiderId, Option<BookingId>),
    sent: JsonBody<NewBooking>,
) -> Reply {
    let idempotency = call.idempotency(&sent);
    let mut valid = validate::new_booking(sent.value, || app.rng.pin())?;
    if let Proof::SmsWebhook(_) = call.proof() {
        valid.details.desk.get_or_insert_default().by_sms = Some(true);
    }
    app.documents.ready()?;
    let tier = quotes::tier(&app, &call, Some(rider)).await?;
    let agreed = terms(&app, rider, tier, &mut valid).await;
    let agreed = agreed.and_then(|it| version.check(&app, Some(it.0.need.city)).map(|()| it));
    let details = valid.details;
    // The payer has accepted no price unless they book themselves. The sender of an SMS can be forged.
    let is_by_desk =
        details.desk.as_ref().is_some_and(|desk| desk.by_staff || desk.by_sms.is_some());
    let accepted_minor = (is_by_desk || call.staff().is_some()).then_some(0);
    // A refusal goes to the partition too, because only it knows whether an earlier try has made the
    // booking. A redirect goes as `RETRY`, which is not stored: the city can come back to this region.
    let terms = match &agreed {
        Ok((terms, _)) => {
            Ok(Terms { quote: Quote { accepted_minor, ..terms.quote }, ..terms.clone() })
        }
        Err(problem) if problem.refusal.code == Code::WrongRegion => Err(Code::Retry),
        Err(problem) => Err(problem.refusal.code),
    };
    let request = CreateBooking { rider, details, terms, idempotency, replaces };
    let context = replaces.map_or(call.context(), |_| call.context().within_ms(CANCEL_TIMEOUT_MS));
    let served = app.router.book(request, context).await;
    let view = |reader, booking| Ok(views::with_time_zone(&app, views::booking(reader, booking)?));
    let reserve = |terms: &Terms| (rider, terms.quote.tariff.currency, terms.payment.reserve_minor);
    let reserve = agreed.as_ref().ok().map(|(terms, _)| reserve(terms));
    let reply = call.respond(StatusCode::CREATED, served, view).map_err(|problem| match agreed {
        // Clients must learn of the other region even if the partition is down, or lacks the rider.
        Err(own)
            if own.refusal.code == Code::WrongRegion
                && matches!(problem.refusal.code, Code::Retry | Code::RiderNotFound) =>
        {
            own
        }
        Ok(_) if problem.refusal.code == Code::Unauthorized => {
            Refusal::new(Code::Forbidden, "payment_method: this rider has no account").into()
        }
        Err(own) if own.refusal.code == problem.refusal.code => {
            Problem { served: problem.served, ..own }
        }
        // A repeated request gets its first response, although surge has ended since.
        Ok((terms, way)) if problem.refusal.code == Code::PriceChanged => {
            let quote = Some(quotes::new_quote(&app, rider, &terms, &way));
            Problem { quote, ..problem }
        }
        Ok(_) | Err(_) => problem,
    });
    let Some(reserve) = reserve else { return reply };
    wallets::with_shortfall(&app, &call, reserve, reply).await
}

/// Returns how a booking is paid that names this method. No card or wallet pays without a quote that bounds the bill.
fn payment_terms(
    policy: &Policy,
    named: &str,
    rider: RiderId,
    has_destination: bool,
) -> Result<(String, PaymentTerms), Problem> {
    let is_paid_in_car = rider.is_street() || !has_destination;
    let named = if named.is_empty() && is_paid_in_car { Method::Cash.name() } else { named };
    let why = match policy.payment(named) {
        None => format!("this ride can be paid with {}", policy.payment_methods.join(", ")),
        Some((_, terms))
            if is_paid_in_car && terms.method.is_collected_by_cluster()
                || rider.is_street() && terms.method == Method::Account =>
        {
            "this needs a known caller and a destination; add them, or choose CASH".to_owned()
        }
        Some(allowed) => return Ok(allowed),
    };
    Err(Problem::bad_request("payment_method", why))
}

/// Adds what a wallet must set aside: the highest price that the rider was shown, and the tip.
fn with_wallet_reserve(
    terms: PaymentTerms,
    policy: &Policy,
    need: &Need,
    quote: &Quote,
) -> PaymentTerms {
    if terms.method != Method::Wallet {
        return terms;
    }
    let high_minor = quote.total_minor + quotes::range_minor(policy, need, quote).unwrap_or(0);
    PaymentTerms { reserve_minor: high_minor + quote.tip_minor.map_or(0, u64::from), ..terms }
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
    let read = (Key::Booking(booking), GetBooking { booking });
    let may = |booking: &record::Booking| {
        let offered_to = views::open_offer(call.reader(), booking).map(|offer| offer.driver);
        call.reader()
            .relation(DataKind::Dispatch, booking.rider, offered_to.or(views::driver_of(booking)))
            .map(drop)
    };
    let (mut served, old) = stale::find(&app, &call, freshness, read, may).await;
    if served.result.as_ref().is_ok_and(|booking| booking.state.is_over()) {
        eligibility::check_not_banned(&app, &call).await?;
    }
    if let Ok(booking) = &mut served.result {
        charges::mark_paid(&app, &call, slice::from_mut(booking)).await;
    }
    let mut offer = served.result.as_ref().ok().and_then(|it| views::open_offer(call.reader(), it));
    if let Some(offer) = &mut offer {
        // Only the driver's leader has the time left.
        let request = GetDriver { driver: offer.driver };
        let driver = app.router.send(request, call.context()).await.result.ok();
        let held = driver.as_ref().and_then(|driver| driver.job(offer.id));
        offer.ttl_ms = held.map_or(offer.ttl_ms, |held| held.offer.ttl_ms);
    }
    stale::with_stale_header(&call, served, old, |reader, booking| {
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
/// `GET /v1/policies/cancellation-fee?trip_id=` tells it before.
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
    let reason = validate::party_cancel_reason(sent.value.reason)?;
    let context = call.context().within_ms(CANCEL_TIMEOUT_MS);
    let request = CancelBooking { booking, rider, reason: reason.clone(), idempotency };
    let served = app.router.send(request, context).await;
    if !served.result.as_ref().is_err_and(|refusal| refusal.code == Code::BookingAssigned) {
        return call.respond(StatusCode::OK, served, views::booking);
    }
    // The first refusal is stored under the client's key, so a repeat also gets here. The step has
    // a key of its own, and its repeat gets the first result.
    let read = || app.router.send(GetBooking { booking }, context);
    let trip = read().await.value()?.trip.ok_or_else(|| Refusal::from(Code::Retry))?;
    let step = TripStep::Cancel { reason };
    let idempotency = idempotency.map(|original| Idempotency { key: original.key ^ 2, ..original });
    let cancelled = match rider {
        Some(rider) => {
            app.router
                .send(RiderStep { trip, rider, step, staff: call.staff(), idempotency }, context)
                .await
        }
        None => {
            app.router
                .send(OperatorStep { trip, step, staff: call.staff(), idempotency }, context)
                .await
        }
    };
    match cancelled.value() {
        Ok(_) => call.respond(StatusCode::OK, read().await, views::booking),
        // The driver or the rider was faster.
        Err(problem)
            if matches!(problem.refusal.code, Code::TripCancelled | Code::TripAlreadyCompleted) =>
        {
            let is_over = read().await.value()?.state.is_over();
            let changed = "the booking has another driver now; cancel it again with a new key";
            Err(match is_over {
                true => Refusal::from(Code::BookingEnded).into(),
                false => Refusal::new(Code::BookingAssigned, changed).into(),
            })
        }
        Err(problem) => Err(problem),
    }
}

/// Timeout of an operator's offer, in milliseconds. It covers the claim, two commits, and the
/// messages between them.
const OFFER_TIMEOUT_MS: u32 = 2_600;

access!(offer: DISPATCHER, Booking);
/// Offers a booking to a driver of your choice.
///
/// For operators. The driver may be too far away for the search, and need not be next in a queue.
/// The search continues, and the first driver who accepts gets the booking. You may also choose a driver
/// who has missed or declined an earlier offer of it.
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
    // Not even the platform offers one tenant's booking to another's driver.
    let scope = app.tenancy.scope_of(booking.slot());
    let context = Context { scope, ..call.context() }.within_ms(OFFER_TIMEOUT_MS);
    call.respond(StatusCode::CREATED, app.router.send(request, context).await, views::booking)
}

/// Returns the terms of a new booking and its way, or why it is refused. If the price has changed, the problem
/// has a new quote. A booking request that names no payment method gets the usual one.
pub(crate) async fn terms(
    app: &App,
    rider: RiderId,
    tier: u8,
    valid: &mut ValidBooking,
) -> Result<(Terms, RidePlan), Problem> {
    let details = &mut valid.details;
    let stops = details.stops.iter().map(|stop| stop.point).collect();
    let way =
        RidePlan { stops, ..RidePlan::direct(details.pickup.point, details.destination.point) };
    let book = app.documents.current().policy.load_full();
    let scope = book.scope_of(rider.slot());
    let by_dispatcher = details.desk.as_ref().is_some_and(|it| it.by_staff && it.by_sms.is_none());
    let pickup_at = valid.pickup_at.as_deref();
    let PlannedRide { need, way, drive } =
        quotes::plan_ride(app, &book, scope, valid.need, way, pickup_at, by_dispatcher)?;
    let classes = app.documents.current().classes(need.city);
    let now = app.clock.wall();
    let check_seats = |kind| {
        let need = Need { kind, ..need };
        let policy = book.for_subject(&quotes::subject_of(&book, &need, &way, tier, now));
        quotes::check_seats(app, &policy, &need)
    };
    // A booking without a class gets one that has its seats: the default class, or else the city's first.
    let choice = classes.iter().map(|class| class.name).filter(|_| !valid.has_class);
    let kind = choice.min_by_key(|kind| (check_seats(*kind).is_err(), *kind != need.kind));
    let kind = kind.unwrap_or(need.kind);
    vehicles::check_one_of("vehicle_type", kind, &classes)?;
    check_seats(kind)?;
    let need = Need { kind, ..need };
    let mut subject = quotes::subject_of(&book, &need, &way, tier, now);
    subject.destination = subject.destination.filter(|_| valid.has_destination);
    let policy = book.for_subject(&subject);
    let variants = book.flags().variants(&subject, rider.to_raw());
    let need = Need { also: policy.also_vehicles, ..need };
    let (payment_method, payment) =
        payment_terms(&policy, &details.payment_method, rider, valid.has_destination)?;
    details.payment_method = payment_method;
    if let Some(desk) = &mut details.desk
        && let Some(call_sign) = &desk.call_sign
    {
        desk.driver = Some(Box::pin(promises::find_driver(app, scope, call_sign, &need)).await?);
    }
    let schedule = way.pickup_at.map(|pickup_at| {
        let usual_ms =
            default_lead_ms(&policy, book.cities().at(scope, way.pickup).is_none(), drive.ms);
        let lead_ms = details.desk.as_ref().and_then(|it| it.lead_ms).map_or(usual_ms, u64::from);
        let due_at = Some(WallMs(pickup_at.0.saturating_sub(lead_ms)));
        Schedule { pickup_at, due_at, grace_ms: payment.grace_ms }
    });
    let mut current = Terms {
        tier,
        payment,
        schedule,
        variants,
        ..price(app, &book, &policy, need, (&way, drive)).await
    };
    if !valid.has_destination {
        let least = fare::quote(without_fixed_price(current.quote.tariff), ONE_BP, 0, 0);
        current.quote = Quote { no_destination: Some(true), ..least };
    }
    let is_hail = details.desk.as_ref().is_some_and(|desk| desk.hailed.is_some());
    if app.seeded_bugs.has(SeededBug::QuoteIgnored) {
        return Ok((current, way));
    }
    let held = valid.quote.as_deref().and_then(|text| app.quotes.open(text));
    let kept = held.as_ref().filter(|held| held.covers(rider, &need, &way, now));
    // A pin may move a little after the quote, but not across the border of a zone with another price.
    let has_crossed = |held: &SealedQuote| {
        let zones = book.queue_zones.seen_by(scope);
        held.tariff != current.quote.tariff
            && !(zones.are_together(held.way.pickup, way.pickup)
                && zones.are_together(held.way.destination, way.destination))
    };
    let agreed = match &held {
        // Surge and a new tariff do not matter to a caller with whom staff have agreed a price.
        _ if valid.agreed_minor.is_some() => Ok((current.quote.tariff, ONE_BP)),
        // These passengers were quoted no price, so they have accepted no surge.
        _ if is_hail || !valid.has_destination => Ok((current.quote.tariff, ONE_BP)),
        Some(held) if !held.is_for(&need, &way) || has_crossed(held) => Err(Code::PriceChanged),
        held => agreed_price(held.as_ref(), kept.is_some(), &current.quote),
    };
    match agreed {
        Ok((mut tariff, surge_bp)) => {
            // A caller has no card for the fee, and a debt would block their next call.
            let by_staff = valid.details.desk.as_ref().is_some_and(|desk| desk.by_staff);
            if by_staff && payment.method == Method::Cash || rider.is_street() {
                tariff.cancel_fee_minor = 0;
            }
            let discount_bp = kept.map_or(current.quote.discount_bp, |kept| kept.discount_bp);
            let quote = Quote { tariff, surge_bp, discount_bp, ..current.quote };
            let quote = desk::reprice_quote(
                quote,
                valid.agreed_minor.map(Some),
                valid.tip_minor.map(Some),
            )?;
            let payment = with_wallet_reserve(payment, &policy, &need, &quote);
            Ok((Terms { quote, payment, ..current }, way))
        }
        Err(code) => {
            let quote = Some(new_quote(app, rider, &current, &way));
            Err(Problem { quote, ..Refusal::from(code).into() })
        }
    }
}
