//! Changes of a booking that exists, and the amounts that people name: an agreed price, a tip,
//! extras and the reading of a taximeter.

use crate::App;
use crate::http::{openapi, versions};
use crate::rides::{validate, views};
use api::{AllowedExtras, Booking, BookingChanges, Empty, TripEnd};
use axum::extract::State;
use axum::http::StatusCode;
use axum::response::IntoResponse;
use domain::policy::AllowedExtra;
use domain::pricing::fare;
use domain::pricing::limit::Limit;
use domain::pricing::measure::End;
use domain::rides::booking::desk;
use http_server::access;
use http_server::access::STAFF;
use http_server::extractors::{Id, JsonBody, RequestContext};
use http_server::problem::Problem;
use http_server::reader::DataKind;
use http_server::response::{Json, Reply};
use proto::record;
use proto::record::TripState;
use proto::record::command::Command;
use proto::record::rides::itinerary::SharingMode;
use proto::rpc::{GetBooking, GetTrip, SearchAgain};
use proto::{BookingId, Code, TripId};

access!(change: RIDER | GATEWAY | DISPATCHER, Booking);
/// Changes passenger, note, reference, agreed price or tip of a booking.
///
/// This is possible until the booking ends. The driver's trip has the new values from its next read
/// or step. For another time, place or class, staff use `POST /v1/bookings/{id}/replace`, and
/// riders book again.
///
/// Staff use their own token and do not send `X-User-ID`.
#[utoipa::path(
    patch,
    path = "/v1/bookings/{id}",
    operation_id = "change_booking",
    tag = "bookings",
    params(("id" = BookingId, Path), openapi::RiderHeader, openapi::IdempotencyHeader, openapi::VersionHeader),
    request_body = BookingChanges,
    responses((status = 200, description = "The booking", body = Booking), openapi::ChangeBooking),
)]
pub(crate) async fn change(
    State(app): State<App>,
    call: RequestContext,
    Id(booking): Id<BookingId>,
    sent: JsonBody<BookingChanges>,
) -> Reply {
    let rider = call.rider_or_staff()?;
    let BookingChanges { agreed_minor, tip_minor, .. } = sent.value;
    let idempotency = versions::of_edit(&app, &call, &sent)?;
    let changes = Box::new(validate::changes(sent.value, call.staff())?);
    let command = Command::ChangeBooking { booking, rider, changes };
    let mut served =
        app.router.submit::<record::Booking>(command, idempotency, call.context()).await;
    // The log stores only the code. Repeat the check to tell the caller the allowed range.
    if let Err(refusal) = &mut served.result
        && matches!(refusal.code, Code::InvalidAgreedPrice | Code::InvalidTip)
        && let Ok(current) = app.router.send(GetBooking { booking }, call.context()).await.result
        && let Err(with_range) = desk::reprice_quote(current.quote, agreed_minor, tip_minor)
        && with_range.code == refusal.code
    {
        refusal.detail = with_range.detail;
    }
    call.respond(StatusCode::OK, served, |reader, it| {
        Ok(views::with_time_zone(&app, views::booking(reader, it)?))
    })
}

/// Timeout of a new search, in milliseconds. It covers a commit, and the messages to drivers with
/// offers.
const SEARCH_AGAIN_TIMEOUT_MS: u32 = 2_600;

access!(search_again: DISPATCHER, Booking, metered);
/// Begins the search for a driver again.
///
/// For staff. A booking does not ask drivers again who have declined. This replaces it with a
/// booking that has asked none, and that searches for the policy's `desk_ttl_ms`. The old one has
/// `replaced_by`. It must be searching, or have expired in the last minutes; after that, make a new
/// booking.
#[utoipa::path(
    post,
    path = "/v1/bookings/{id}/search-again",
    tag = "bookings",
    params(("id" = BookingId, Path), openapi::IdempotencyHeader),
    request_body = Empty,
    responses((status = 201, description = "The new booking", body = Booking), openapi::SearchAgain),
)]
pub(crate) async fn search_again(
    State(app): State<App>,
    call: RequestContext,
    Id(booking): Id<BookingId>,
    sent: JsonBody<Empty>,
) -> Reply {
    let request = SearchAgain { booking, idempotency: call.idempotency(&sent) };
    let served = app.router.send(request, call.context().within_ms(SEARCH_AGAIN_TIMEOUT_MS)).await;
    call.respond(StatusCode::CREATED, served, views::booking)
}

access!(extras: RIDER | DRIVER | GATEWAY | DISPATCHER, Trip, unmetered);
/// Lists the tolls and surcharges that the driver may add to a trip.
#[utoipa::path(
    get,
    path = "/v1/trips/{id}/extras",
    tag = "trips",
    params(("id" = TripId, Path), openapi::PartyHeaders),
    responses((status = 200, description = "The extras", body = AllowedExtras), openapi::ReadTrip),
)]
pub(crate) async fn extras(
    State(app): State<App>,
    call: RequestContext,
    Id(trip): Id<TripId>,
) -> Reply {
    let trip = app.router.send(GetTrip { trip }, call.context()).await.value()?;
    call.reader().relation(DataKind::Dispatch, trip.rider, Some(trip.driver))?;
    let view = |AllowedExtra { name, max_minor }| api::AllowedExtra { name, max_minor };
    let extras = allowed_extras(&app, &call, &trip).await?.into_iter().map(view).collect();
    Ok(Json(AllowedExtras { extras }).into_response())
}

async fn allowed_extras(
    app: &App,
    call: &RequestContext,
    trip: &record::Trip,
) -> Result<Vec<AllowedExtra>, Problem> {
    if trip.spec.sharing != SharingMode::Private {
        return Ok(Vec::new());
    }
    app.documents.ready()?;
    let request = GetBooking { booking: trip.booking };
    let booking = app.router.send(request, call.context()).await.value()?;
    Ok(app.documents.current().policy.load().of(&booking).extras.clone())
}

/// Checks the extras and the reading of the taximeter with which a trip is to end. A plain end
/// costs no read.
pub(super) async fn check_amounts(
    app: &App,
    call: &RequestContext,
    trip: TripId,
    end: &TripEnd,
) -> Result<(), Problem> {
    if end.extras.is_empty() && end.meter_minor.is_none() {
        return Ok(());
    }
    let trip = app.router.send(GetTrip { trip }, call.context()).await.value()?;
    let is_stranger = !call.has_role(STAFF) && call.driver()? != trip.driver;
    // The End of a cancelled trip can still make a bill.
    let ride_state = trip.late_ride.as_ref().map_or(trip.state, |ride| ride.state);
    if is_stranger || ride_state == TripState::Completed {
        return Ok(()); // The step is refused, or is a repeat that gets its first response.
    }
    let point = validate::optional_point("dropoff", end.dropoff)?;
    let limit = Limit::of_meter(&trip, End { at: app.clock.wall(), point, is_late: false });
    // The limit of a late ride follows from its way, which only the step itself measures.
    if fare::has_taximeter(&trip.quote) && !trip.state.is_over() && !limit.allows(end.meter_minor) {
        return Err(limit.refusal(Code::InvalidMeterReading, "meter_minor").into());
    }
    if end.extras.is_empty() {
        return Ok(());
    }
    let mut left = allowed_extras(app, call, &trip).await?;
    let names: Vec<&str> = left.iter().map(|extra| extra.name.as_str()).collect();
    let unknown = if names.is_empty() {
        "this trip has none".to_owned()
    } else {
        format!("may name each of these once: {}", names.join(", "))
    };
    for extra in &end.extras {
        let place = left.iter().position(|allowed| allowed.name == extra.name);
        let allowed =
            left.swap_remove(place.ok_or_else(|| Problem::bad_request("extras", &unknown))?);
        let limit = Limit::new(trip.quote.tariff.currency, allowed.max_minor.into());
        if !limit.allows(Some(extra.amount_minor)) {
            return Err(limit
                .refusal(Code::BadRequest, &format!("extras: {}", allowed.name))
                .into());
        }
    }
    Ok(())
}
