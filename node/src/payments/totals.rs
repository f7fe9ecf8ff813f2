//! Totals by day: what a rider owed, and what a driver earned.

use crate::App;
use crate::http::openapi;
use crate::payments::views;
use crate::people::eligibility;
use api::DayTotals;
use axum::extract::State;
use axum::http::StatusCode;
use domain::payments::totals::{DAYS_MAX, Days};
use http_server::access;
use http_server::extractors::{Id, QueryParams, RequestContext};
use http_server::problem::Problem;
use http_server::response::Reply;
use proto::record::people::party::Party;
use proto::rpc::GetTotals;
use proto::{DriverId, RiderId, WallMs};
use serde::Deserialize;
use utoipa::IntoParams;

/// The default number of days.
const DEFAULT_DAYS: u16 = 7;
/// Timeout, in milliseconds. The owner reads up to 2,000 rides.
const TOTALS_TIMEOUT_MS: u32 = 5_000;

/// The requested days.
#[derive(Debug, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(crate) struct DaysQuery {
    /// Number of days, with today; 7 by default.
    #[param(minimum = 1, maximum = 31)]
    days: Option<u16>,
    /// The time zone whose midnight begins a day, such as `Europe/Berlin`; `UTC` by default.
    time_zone: Option<String>,
}

impl DaysQuery {
    fn days(&self, now: WallMs) -> Result<Days, Problem> {
        let days = self.days.unwrap_or(DEFAULT_DAYS);
        if !(1..=DAYS_MAX).contains(&days) {
            return Err(Problem::bad_request("days", format!("must be 1 to {DAYS_MAX}")));
        }
        let days = Days::last(days, self.time_zone.as_deref().unwrap_or("UTC"), now);
        days.ok_or_else(|| {
            Problem::bad_request("time_zone", "must be a name such as Europe/Berlin")
        })
    }
}

async fn totals(app: &App, call: &RequestContext, party: Party, wanted: &DaysQuery) -> Reply {
    eligibility::check_not_banned(app, call).await?;
    let Days { dates, mut bounds } = wanted.days(app.clock.wall())?;
    if let Party::Rider(rider) = party
        && let Some(start) = eligibility::history_start(app, call, rider).await?
    {
        bounds.iter_mut().for_each(|bound| *bound = start.at.max(*bound));
    }
    let context = call.context().within_ms(TOTALS_TIMEOUT_MS);
    let served = app.router.send(GetTotals { party, days: bounds }, context).await;
    call.respond(StatusCode::OK, served, |reader, rows: Vec<_>| {
        views::day_totals(reader, party, dates, &rows)
    })
}

access!(of_rider: RIDER | GATEWAY | SUPPORT, Rider);
/// Returns what a rider owed on each of the last days.
#[utoipa::path(
    get,
    path = "/v1/riders/{id}/totals",
    operation_id = "rider_totals",
    tag = "riders",
    params(("id" = RiderId, Path), DaysQuery, openapi::RiderHeader),
    responses((status = 200, description = "The days", body = DayTotals), openapi::RiderBookings),
)]
pub(crate) async fn of_rider(
    State(app): State<App>,
    call: RequestContext,
    Id(rider): Id<RiderId>,
    QueryParams(wanted): QueryParams<DaysQuery>,
) -> Reply {
    totals(&app, &call, Party::Rider(rider), &wanted).await
}

access!(of_driver: DRIVER | GATEWAY | SUPPORT | ACCOUNTANT, Driver);
/// Returns what a driver earned on each of the last days.
#[utoipa::path(
    get,
    path = "/v1/drivers/{id}/totals",
    operation_id = "driver_totals",
    tag = "drivers",
    params(("id" = DriverId, Path), DaysQuery, openapi::DriverHeader),
    responses((status = 200, description = "The days", body = DayTotals), openapi::DriverBookings),
)]
pub(crate) async fn of_driver(
    State(app): State<App>,
    call: RequestContext,
    Id(driver): Id<DriverId>,
    QueryParams(wanted): QueryParams<DaysQuery>,
) -> Reply {
    totals(&app, &call, Party::Driver(driver), &wanted).await
}
