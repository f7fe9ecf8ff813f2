//! History in pages: a rider's bookings and a driver's trips, newest first.
//!
//! A cursor names the last entry of its page. The next page begins after that entry, at any node,
//! and whatever was added meanwhile. Clients return it unchanged.

use crate::auth::Identity;
use crate::http::answer::{Reply, show};
use crate::http::endpoints::payments;
use crate::http::extractors::{Id, QueryParams, RequestContext};
use crate::http::privacy::{self, Reader};
use crate::http::problem::Problem;
use crate::http::views::{booking_for, past_trip};
use crate::http::{App, fares, openapi};
use axum::extract::State;
use axum::http::StatusCode;
use futures_util::future::join_all;
use proto::api::{self, BookingsPage, TripsPage};
use proto::record::Booking;
use proto::record::ask::{DriverTrips, RiderBookings};
use proto::record::trip::PastTrip;
use proto::{BookingId, DriverId, RiderId, TripId, WallMs};
use serde::Deserialize;
use std::collections::BTreeMap;
use std::fmt::Display;
use std::str::FromStr;
use utoipa::IntoParams;

/// The default number of entries in a page.
const PAGE: u16 = 20;
/// The highest number of entries in a page.
const PAGE_MAX: u16 = 50;

/// The requested page.
#[derive(Debug, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(in crate::http) struct PageIn {
    /// The `next_cursor` of the previous page. The first page needs none.
    cursor: Option<String>,
    /// Entries in the page; 20 by default.
    #[param(minimum = 1, maximum = 50)]
    limit: Option<u16>,
}

impl PageIn {
    pub(in crate::http) fn limit(&self) -> Result<u16, Problem> {
        let limit = self.limit.unwrap_or(PAGE);
        if (1..=PAGE_MAX).contains(&limit) {
            Ok(limit)
        } else {
            Err(Problem::bad("limit", format!("must be 1 to {PAGE_MAX}")))
        }
    }

    /// Returns the position after which the page begins.
    pub(in crate::http) fn cursor<T: FromStr<Err: Display>>(&self) -> Result<Option<T>, Problem> {
        let read = |text: &String| text.parse().map_err(|error| Problem::bad("cursor", error));
        self.cursor.as_ref().map(read).transpose()
    }
}

/// Lists a rider's bookings, newest first.
///
/// `total_minor` is what a ride has cost. `GET /v1/trips/{id}/receipt` has the lines of its fare.
#[utoipa::path(
    get,
    path = "/v1/riders/{id}/bookings",
    tag = "riders",
    params(("id" = RiderId, Path), PageIn, openapi::ByRider),
    responses((status = 200, description = "A page", body = BookingsPage), openapi::RiderBookings),
)]
pub(in crate::http) async fn bookings(
    State(app): State<App>,
    call: RequestContext,
    Id(rider): Id<RiderId>,
    QueryParams(page): QueryParams<PageIn>,
) -> Reply {
    call.acts_as().owns_rider(rider)?;
    privacy::not_banned(&app, &call).await?;
    let before = page.cursor::<BookingId>()?;
    let max = page.limit()?;
    let ask = RiderBookings { rider, before, max };
    let mut served = app.router.served(ask, call.context()).await;
    let mut totals = BTreeMap::new();
    if let Ok(found) = &mut served.result {
        payments::mark_paid(&app, &call, found).await;
        totals = fares::totals(&app, call.context(), found).await;
    }
    let view = |booking: Booking| {
        let total_minor = booking.trip.and_then(|trip| totals.get(&trip).copied());
        api::Booking { total_minor, ..booking_for(call.acts_as(), booking) }
    };
    show(StatusCode::OK, served, |found: Vec<Booking>| {
        // A page that is not full is the last one.
        let last = found.last().filter(|_| found.len() == usize::from(max));
        BookingsPage {
            next_cursor: last.map(|booking| booking.id.to_string()),
            bookings: found.into_iter().map(view).collect(),
        }
    })
}

/// The last entry of a page of trips: its end and its id.
struct DrivenBefore(WallMs, TripId);

impl FromStr for DrivenBefore {
    type Err = &'static str;
    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let wrong = "must be the next_cursor of a page";
        let (at, trip) = text.split_once('.').ok_or(wrong)?;
        let at = at.parse().map_err(|_| wrong)?;
        Ok(Self(WallMs(at), trip.parse().map_err(|_| wrong)?))
    }
}

/// Lists the trips that a driver has ended, newest first.
#[utoipa::path(
    get,
    path = "/v1/drivers/{id}/bookings",
    tag = "drivers",
    params(("id" = DriverId, Path), PageIn, openapi::ByDriver),
    responses((status = 200, description = "A page", body = TripsPage), openapi::DriverBookings),
)]
pub(in crate::http) async fn driven(
    State(app): State<App>,
    call: RequestContext,
    Id(driver): Id<DriverId>,
    QueryParams(page): QueryParams<PageIn>,
) -> Reply {
    call.acts_as().owns_driver(driver)?;
    privacy::not_banned(&app, &call).await?;
    let before = page.cursor::<DrivenBefore>()?;
    let max = page.limit()?;
    let before = before.map(|DrivenBefore(at, trip)| (at, trip));
    let ask = DriverTrips { driver, before, max };
    let is_driver = call.acts_as() == Identity::Driver(driver);
    let reader = if is_driver { Reader::Driver } else { Reader::Office };
    let now = app.clock.wall();
    let view = |driven| past_trip(privacy::driven(reader, driven, now));
    let mut served =
        app.router.served(ask, call.context()).await.and_then(|found: Vec<PastTrip>| {
            let last = found.last().filter(|_| found.len() == usize::from(max));
            Ok(TripsPage {
                next_cursor: last.map(|driven| format!("{}.{}", driven.at.0, driven.trip)),
                bookings: found.into_iter().map(view).collect(),
            })
        });
    let trips = served.result.iter_mut().flat_map(|page| &mut page.bookings);
    let recent = trips.filter(|past| !privacy::is_past(WallMs(past.ended_at_ms), now));
    join_all(recent.map(|past| fares::add_addresses(&app, call.context(), past))).await;
    show(StatusCode::OK, served, |page| page)
}
