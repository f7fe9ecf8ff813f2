//! Bookings that staff promise to a driver: finds the driver by their call sign, and lists their
//! coming jobs. Both ask the indexes of all partitions.

use crate::App;
use crate::http::openapi;
use crate::people::eligibility;
use crate::pricing::quotes;
use crate::rides::views::{destination, place};
use crate::scan::unread;
use api::{PromisedBooking, PromisedBookings};
use axum::extract::State;
use axum::response::IntoResponse;
use domain::rides::booking::promise::why_unfit;
use http_server::access;
use http_server::extractors::{Id, RequestContext};
use http_server::response::{Json, Reply};
use proto::code::Refusal;
use proto::record::admin::list::{ListKind, ListRow};
use proto::record::people::party::Party;
use proto::record::rides::booking::Requirements;
use proto::rpc::{Context, GetDriver};
use proto::{DriverId, Scope};

/// Timeout of each read, in milliseconds.
const READ_TIMEOUT_MS: u32 = 1_000;
/// Maximum number of rides in a driver's list.
const ROWS_MAX: usize = 200;

access!(bookings: DRIVER | GATEWAY | DISPATCHER | SUPPORT, Driver);
/// Lists the rides for later that staff have promised to a driver.
///
/// A ride leaves the list when its search begins, and the driver then gets it as an offer. Read the
/// list when the driver asks for it, and do not poll: more than twelve reads a minute get
/// `RATE_LIMITED`. A driver who is not verified gets an empty list.
#[utoipa::path(
    get,
    path = "/v1/drivers/{id}/promises",
    operation_id = "promised_bookings",
    tag = "drivers",
    params(("id" = DriverId, Path)),
    responses((status = 200, description = "The rides", body = PromisedBookings), openapi::ReadDriver),
)]
pub(crate) async fn bookings(
    State(app): State<App>,
    call: RequestContext,
    Id(driver): Id<DriverId>,
) -> Reply {
    let record = app.router.send(GetDriver { driver }, call.context()).await.value()?;
    // A verification also ends when it expires, or when the driver changes their name or car.
    let is_verified = record.kyc.as_ref().is_some_and(|kyc| kyc.until > app.clock.wall());
    let city = record.city;
    let is_shown = is_verified || !call.reader().is_driver(driver);
    eligibility::check_not_banned(&app, &call).await?;
    app.http.rate_limits.admit_scan(&call)?;
    let context = call.context().within_ms(READ_TIMEOUT_MS);
    let promised = |row| {
        let ListRow::Booking(row) = row else { return None };
        Some(PromisedBooking {
            booking_id: row.id,
            pickup_at_ms: row.pickup_at?.0,
            destination: destination(row.destination, &row.pickup),
            pickup: place(row.pickup),
        })
    };
    let rows = app.scan(context, ListKind::Promised(driver)).await?;
    let mut bookings: Vec<_> = rows.into_iter().filter(|_| is_shown).filter_map(promised).collect();
    bookings.sort_by_key(|booking| (booking.pickup_at_ms, booking.booking_id));
    bookings.truncate(ROWS_MAX);
    let time_zone = quotes::time_zone(&app.documents.current().policy.load(), city);
    let list = PromisedBookings { bookings, time_zone };
    Ok(Json(call.reader().show_to_owner(Party::Driver(driver), list)?).into_response())
}

/// Returns the one driver of a booking's city who has this call sign, if their car fits. They may
/// be off duty. The search checks the car again before its offer.
pub(super) async fn find_driver(
    app: &App,
    scope: Scope,
    call_sign: &str,
    requirements: &Requirements,
) -> Result<DriverId, Refusal> {
    let refuse = |why: &str| Err(Refusal::bad_request("call_sign", why));
    let context = Context { scope, ..app.router.internal_context(READ_TIMEOUT_MS) };
    let rows = app.scan(context, ListKind::CallSign(call_sign.to_owned())).await?;
    let in_city = |row: &ListRow| {
        let ListRow::Driver(row) = row else { return None };
        (row.city == requirements.city).then_some(row.id)
    };
    let drivers: Vec<DriverId> = rows.iter().filter_map(in_city).collect();
    let driver = match drivers[..] {
        [driver] => driver,
        [] if rows.is_empty() => {
            return refuse("no car has this call sign; see the list of drivers");
        }
        [] => return refuse("this car works in another city; choose one of the ride's city"),
        _ => return refuse("several drivers have this call sign; give each their own"),
    };
    let record = app.router.send(GetDriver { driver }, context).await.result.map_err(unread)?;
    let Some(filter) = why_unfit(&record, requirements) else { return Ok(driver) };
    let lacks = filter.as_str().to_lowercase().replace('_', " ");
    refuse(&format!(
        "this car does not fit the ride ({lacks}); choose another car or class{}",
        filter.hint()
    ))
}
