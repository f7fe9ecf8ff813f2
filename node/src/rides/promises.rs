//! Bookings that staff promise to a driver: finds the driver by their call sign, and lists their coming jobs. Neither has
//! an index, so both read all partitions.

use crate::App;
use crate::http::access::access;
use crate::http::extractors::{Id, RequestContext};
use crate::http::openapi;
use crate::http::response::{Json, Reply};
use crate::people::eligibility;
use crate::pricing::quotes;
use crate::rides::views::{destination, place};
use actors::deps::Context;
use api::{PromisedBooking, PromisedBookings};
use axum::extract::State;
use axum::response::IntoResponse;
use domain::rides::booking::promise::why_unfit;
use futures_util::future::try_join_all;
use proto::code::{Code, Refusal};
use proto::record::admin::list::{ListKind, ListQuery, ListRow};
use proto::record::people::party::Party;
use proto::record::rides::booking::Need;
use proto::rpc::{GetDriver, ListRecords};
use proto::{DriverId, Scope, Slot};

/// Timeout of each read, in milliseconds.
const READ_TIMEOUT_MS: u32 = 1_000;
/// Maximum number of rows in a page of one partition, and in a driver's list.
const ROWS_MAX: u16 = 200;
/// Maximum number of pages of one partition. Each covers up to 4,096 records, so that is 65,536.
const PAGES_MAX: usize = 16;

access!(bookings: DRIVER | GATEWAY | DISPATCHER | SUPPORT, Driver);
/// Lists the rides for later that staff have promised to a driver.
///
/// A ride leaves the list when its search begins, and the driver then gets it as an offer. Read the list when the driver
/// asks for it, and do not poll: more than twelve reads a minute get `RATE_LIMITED`.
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
    let city = app.router.send(GetDriver { driver }, call.context()).await.value()?.city;
    eligibility::check_not_banned(&app, &call).await?;
    app.rate_limits.admit_scan(&call)?;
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
    let rows = scan(&app, context, ListKind::Promised(driver)).await?;
    let mut bookings: Vec<_> = rows.into_iter().filter_map(promised).collect();
    bookings.sort_by_key(|booking| (booking.pickup_at_ms, booking.booking_id));
    bookings.truncate(ROWS_MAX.into());
    let time_zone = quotes::time_zone(&app.documents.current().policy.load(), city);
    let list = PromisedBookings { bookings, time_zone };
    Ok(Json(call.reader().show_to_owner(Party::Driver(driver), list)?).into_response())
}

/// Returns the one driver of a booking's city who has this call sign, if their car fits. They may be off duty. The
/// search checks the car again before its offer.
pub(super) async fn find_driver(
    app: &App,
    scope: Scope,
    call_sign: &str,
    need: &Need,
) -> Result<DriverId, Refusal> {
    let refuse = |why: &str| Err(Refusal::bad_request("call_sign", why));
    let context = Context { scope, ..app.router.internal_context(READ_TIMEOUT_MS) };
    let rows = scan(app, context, ListKind::CallSign(call_sign.to_owned())).await?;
    let in_city = |row: &ListRow| {
        let ListRow::Driver(row) = row else { return None };
        (row.city == need.city).then_some(row.id)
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
    let Some(filter) = why_unfit(&record, need) else { return Ok(driver) };
    let lacks = filter.as_str().to_lowercase().replace('_', " ");
    refuse(&format!("this car does not fit the ride ({lacks}); choose another car or class"))
}

/// Returns the rows of all partitions. It fails if one does not respond, because a part of the rows would mislead.
async fn scan(app: &App, context: Context, of: ListKind) -> Result<Vec<ListRow>, Refusal> {
    let partitions = app.router.partitions().ok_or(Code::NotReady)?;
    let read = |group| scan_partition(app, context, partitions.first_slot(group), of.clone());
    let reads: Vec<_> = partitions.groups().map(read).collect();
    Ok(try_join_all(reads).await?.into_iter().flatten().collect())
}

async fn scan_partition(
    app: &App,
    context: Context,
    slot: Slot,
    of: ListKind,
) -> Result<Vec<ListRow>, Refusal> {
    let scope = context.scope;
    let mut query =
        ListQuery { slot, scope, of, city: None, older_than_ms: 0, from: 0, max: ROWS_MAX };
    let mut rows = Vec::new();
    for _ in 0..PAGES_MAX {
        let request = ListRecords { query: query.clone() };
        let page = app.router.send(request, context).await.result.map_err(unread)?;
        rows.extend(page.rows);
        let Some(next) = page.next else { return Ok(rows) };
        query.from = next;
    }
    Err(Refusal::new(Code::Overloaded, "a partition has too many records for this search"))
}

/// Turns a failed read into `RETRY`, which is never stored under a booking's idempotency key.
fn unread(_: Refusal) -> Refusal {
    Refusal::new(Code::Retry, "a part of the cluster did not respond; send the request again")
}
