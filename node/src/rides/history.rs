//! History in pages: a rider's bookings and a driver's trips, newest first.
//!
//! A cursor names the last entry of its page. The next page begins after that entry, at any node,
//! and whatever was added meanwhile. Clients return it unchanged.

use crate::App;
use crate::http::openapi;
use crate::payments::charges;
use crate::people::eligibility;
use crate::rides::fares;
use crate::rides::views::{self, are_places_hidden, with_time_zone};
use api::{BookingsPage, TripsPage};
use axum::extract::State;
use axum::http::StatusCode;
use axum::response::IntoResponse;
use domain::rides::booking::transfer;
use futures_util::future::{join, join_all};
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use http_server::access;
use http_server::extractors::{Id, QueryParams, RequestContext};
use http_server::paging::PageQuery;
use http_server::problem::Problem;
use http_server::reader::DataKind;
use http_server::response::{Json, Reply};
use proto::code::{Code, Refusal};
use proto::record::people::party::Party;
use proto::record::rides::trip::PastTrip;
use proto::record::{Booking, BookingState, Payment, Trip};
use proto::rpc::{DriverTrips, GetBooking, GetPayments, GetRider, GetTrip, RiderBookings};
use proto::{BookingId, DriverId, PaymentId, RiderId, TripId, WallMs};
use serde::Deserialize;
use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::str::FromStr;
use utoipa::IntoParams;

/// Bookings that one request reads at once. A city's callers without a number share one rider, who
/// may have 2,048.
const CONCURRENT_READS_MAX: usize = 16;

/// Which bookings of a rider to list.
#[derive(Debug, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(crate) struct BookingsFilter {
    /// True for only the bookings with the status `SCHEDULED`. They all come in one page, so
    /// `cursor` and `limit` have no effect.
    scheduled: Option<bool>,
    /// True for a list that never waits for the archive database. It has all open bookings, and at
    /// least those that ended within a day. Payments are not read, so `total_minor` is missing, and
    /// a paid ride may have the status `COMPLETED`.
    recent: Option<bool>,
}

access!(bookings: RIDER | GATEWAY | DISPATCHER | SUPPORT, Rider);
/// Lists a rider's bookings, newest first.
///
/// `total_minor` is what a ride has cost. `GET /v1/trips/{id}/receipt` has the lines of its fare.
#[utoipa::path(
    get,
    path = "/v1/riders/{id}/bookings",
    tag = "riders",
    params(("id" = RiderId, Path), PageQuery, BookingsFilter, openapi::RiderHeader),
    responses((status = 200, description = "A page", body = BookingsPage), openapi::RiderBookings),
)]
pub(crate) async fn bookings(
    State(app): State<App>,
    call: RequestContext,
    Id(rider): Id<RiderId>,
    QueryParams(page): QueryParams<PageQuery>,
    QueryParams(filter): QueryParams<BookingsFilter>,
) -> Reply {
    eligibility::check_not_banned(&app, &call).await?;
    let before = page.cursor::<BookingId>()?;
    let max = page.limit()?;
    if filter.scheduled == Some(true) {
        return scheduled(&app, &call, rider).await;
    }
    let is_recent = filter.recent == Some(true);
    let recent = is_recent.then_some(true);
    let request = RiderBookings { rider, before, max, recent };
    let mut served = app.router.send(request, call.context()).await;
    let mut has_more = served.result.as_ref().is_ok_and(|found| found.len() == usize::from(max));
    if let Ok(found) = &mut served.result
        && let Some(start) = eligibility::history_start(&app, &call, rider).await?
        && let Some(hidden) = found.iter().position(|booking| !start.shows(booking.id))
    {
        // All that follows is hidden too, except for what was open then.
        let older = start.open.iter().copied().filter(|open| *open < found[hidden].id);
        let older = read_bookings(&app, &call, older.collect()).await?;
        found.splice(hidden.., older);
        has_more = false;
    }
    let mut totals = BTreeMap::new();
    if let Ok(found) = &mut served.result
        && !is_recent
    {
        charges::mark_paid(&app, &call, found).await?;
        totals = fares::totals(&app, call.context(), found).await?;
    }
    let view = |booking: Booking| {
        let total_minor = booking.trip.and_then(|trip| totals.get(&trip).copied());
        views::booking(call.reader(), booking)
            .map(|it| api::Booking { total_minor, ..with_time_zone(&app, it) })
    };
    call.respond(StatusCode::OK, served, |_, found: Vec<Booking>| {
        let next_cursor = found.last().filter(|_| has_more).map(|booking| booking.id.to_string());
        let own = found.into_iter().filter(|booking| transfer::left_to(booking).is_none());
        Ok(BookingsPage { next_cursor, bookings: own.map(view).collect::<Result<_, _>>()? })
    })
}

async fn read_bookings(
    app: &App,
    call: &RequestContext,
    ids: Vec<BookingId>,
) -> Result<Vec<Booking>, Problem> {
    let read = |booking| app.router.send(GetBooking { booking }, call.context());
    let reads = stream::iter(ids).map(read).buffered(CONCURRENT_READS_MAX);
    Ok(reads.map(|served| served.value()).try_collect().await?)
}

/// Lists a rider's bookings for later. The rider's record names all that have not ended. In the
/// history they may lie behind thousands of newer ones.
async fn scheduled(app: &App, call: &RequestContext, rider: RiderId) -> Reply {
    call.reader().require_owner(DataKind::Dispatch, Party::Rider(rider))?;
    let record = app.router.send(GetRider { rider }, call.context()).await.value()?;
    let mut found = read_bookings(app, call, record.bookings().collect()).await?;
    found.retain(|booking| booking.state == BookingState::Scheduled);
    found.sort_by_key(|booking| Reverse(booking.id));
    let page = call.reader().view(|reader| {
        let view = |booking| views::booking(reader, booking).map(|it| with_time_zone(app, it));
        let bookings = found.into_iter().map(view).collect::<Result<_, _>>()?;
        Ok(BookingsPage { next_cursor: None, bookings })
    })?;
    Ok(Json(page).into_response())
}

/// The last entry of a page of trips: its end and its id.
struct TripCursor(WallMs, TripId);

impl FromStr for TripCursor {
    type Err = &'static str;
    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let wrong = "must be the next_cursor of a page";
        let (at, trip) = text.split_once('.').ok_or(wrong)?;
        let at = at.parse().map_err(|_| wrong)?;
        Ok(Self(WallMs(at), trip.parse().map_err(|_| wrong)?))
    }
}

access!(driven: DRIVER | GATEWAY | STAFF, Driver);
/// Lists the trips that a driver has ended, newest first.
#[utoipa::path(
    get,
    path = "/v1/drivers/{id}/bookings",
    tag = "drivers",
    params(("id" = DriverId, Path), PageQuery, openapi::DriverHeader),
    responses((status = 200, description = "A page", body = TripsPage), openapi::DriverBookings),
)]
pub(crate) async fn driven(
    State(app): State<App>,
    call: RequestContext,
    Id(driver): Id<DriverId>,
    QueryParams(page): QueryParams<PageQuery>,
) -> Reply {
    eligibility::check_not_banned(&app, &call).await?;
    let before = page.cursor::<TripCursor>()?;
    let max = page.limit()?;
    let before = before.map(|TripCursor(at, trip)| (at, trip));
    let request = DriverTrips { driver, before, max, recent: None };
    let served = app.router.send(request, call.context()).await;
    let past = served.result.as_deref().unwrap_or_default();
    let trips: Vec<_> = past.iter().map(|past| recent_trip(&app, &call, past)).collect();
    let (trips, payments) = join(join_all(trips), reducible_payments(&app, &call, past)).await;
    let mut payments = payments?;
    call.respond(StatusCode::OK, served, |reader, found: Vec<PastTrip>| {
        let last = found.last().filter(|_| found.len() == usize::from(max));
        let next_cursor = last.map(|past| format!("{}.{}", past.at.0, past.trip));
        let view = |(past, trip): (PastTrip, _)| {
            let payment = payments.remove(&past.trip);
            views::past_trip(reader, past, trip, payment)
        };
        Ok(TripsPage { next_cursor, bookings: found.into_iter().zip(trips).map(view).collect() })
    })
}

/// Reads the payments of the trips whose bills the office may have reduced. They are in the
/// partitions of their riders, each of which gets one request.
async fn reducible_payments(
    app: &App,
    call: &RequestContext,
    trips: &[PastTrip],
) -> Result<BTreeMap<TripId, Payment>, Refusal> {
    let Some(partitions) = app.router.partitions() else { return Ok(BTreeMap::new()) };
    let mut requests = BTreeMap::new();
    for past in trips {
        if past.earned.is_some_and(|earned| earned.collection.is_by_cluster()) {
            let slot = past.trip.slot();
            let request = requests
                .entry(partitions.group(slot))
                .or_insert_with(|| GetPayments { slot, payments: Vec::new() });
            request.payments.push(PaymentId::of(past.trip));
        }
    }
    let reads: Vec<_> =
        requests.into_values().map(|request| app.router.send(request, call.context())).collect();
    let mut payments = BTreeMap::new();
    for served in join_all(reads).await {
        // The refusal may name the owner of a rider, who is not that of the driver.
        let found = served.result.map_err(|refusal| Refusal::new(Code::Retry, refusal.detail))?;
        payments.extend(found.into_iter().map(|reply| (reply.payment.id.trip(), reply.payment)));
    }
    Ok(payments)
}

/// Reads a trip whose exact places its driver still sees. `None` for an older one, or if the read
/// fails.
async fn recent_trip(app: &App, call: &RequestContext, past: &PastTrip) -> Option<Trip> {
    if are_places_hidden(past.at, call.reader().now()) {
        return None;
    }
    app.router.send(GetTrip { trip: past.trip }, call.context()).await.result.ok()
}
