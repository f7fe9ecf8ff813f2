//! Lists of live records, for operators. The node queries one partition after another, until the
//! page is full or its time is over.

use crate::App;
use crate::admin::views::{
    listed_bookings, listed_drivers, listed_holds, listed_payments, listed_riders, listed_trips,
};
use crate::http::openapi;
use crate::input::ride::{booking_phase, driver_statuses, trip_state};
use crate::people::parties::registration_scope;
use api::{
    BookingList, BookingStatus, DriverList, DriverStatus, HoldList, PaymentList, RiderList,
    TripList, TripStatus,
};
use axum::extract::State;
use axum::response::IntoResponse;
use http_server::access;
use http_server::extractors::{QueryParams, RequestContext};
use http_server::problem::Problem;
use http_server::response::{Json, Reply};
use proto::code::{Code, Refusal};
use proto::machine::Level;
use proto::record::CityId;
use proto::record::admin::list::{ListKind, ListQuery, ListRow};
use proto::rpc::{GetDriver, GetRider, ListRecords};
use proto::{DriverId, GroupId, RiderId, Slot};
use serde::Deserialize;
use std::str::FromStr;
use utoipa::IntoParams;

/// The default number of entries in a page.
const DEFAULT_PAGE_SIZE: u16 = 50;
/// Maximum number of entries in a page.
const PAGE_SIZE_MAX: u16 = 200;
/// After this time, a page ends where it is, in milliseconds.
const PAGE_TIMEOUT_MS: u64 = 1_000;
/// Timeout for one partition, in milliseconds. Then the page is partial.
const PARTITION_TIMEOUT_MS: u32 = 400;

/// The requested page.
#[derive(Debug, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(crate) struct ListParams {
    /// Only entries of this city. Payments have no city, so their list refuses it.
    city: Option<u16>,
    /// Only entries that have had their status for at least this time, in seconds.
    older_than_s: Option<u32>,
    /// The `next_cursor` of the previous page. The first page needs none.
    cursor: Option<String>,
    /// Entries in the page; 50 by default.
    #[param(minimum = 1, maximum = 200)]
    limit: Option<u16>,
}

/// Where a page begins: at an id in a partition.
#[derive(Debug, Clone, Copy)]
struct PageCursor {
    group: GroupId,
    id: u128,
}

impl FromStr for PageCursor {
    type Err = &'static str;
    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let wrong = "must be the next_cursor of a page";
        let (group, id) = text.split_once('.').ok_or(wrong)?;
        let group = GroupId(group.parse().map_err(|_| wrong)?);
        Ok(Self { group, id: id.parse().map_err(|_| wrong)? })
    }
}

/// A page before its rows are converted.
pub(crate) struct RawListPage {
    pub(crate) rows: Vec<ListRow>,
    pub(crate) next_cursor: Option<String>,
    pub(crate) partial: bool,
}

/// Returns the longest page that begins at a cursor.
pub(crate) async fn full_page(
    app: &App,
    call: &RequestContext,
    cursor: Option<String>,
    of: ListKind,
) -> Result<RawListPage, Problem> {
    let wanted = ListParams { city: None, older_than_s: None, cursor, limit: Some(PAGE_SIZE_MAX) };
    page(app, call, &wanted, of).await
}

async fn page(
    app: &App,
    call: &RequestContext,
    wanted: &ListParams,
    of: ListKind,
) -> Result<RawListPage, Problem> {
    let limit = wanted.limit.unwrap_or(DEFAULT_PAGE_SIZE);
    if !(1..=PAGE_SIZE_MAX).contains(&limit) {
        return Err(Problem::bad_request("limit", format!("must be 1 to {PAGE_SIZE_MAX}")));
    }
    let begins = match &wanted.cursor {
        Some(text) => {
            text.parse::<PageCursor>().map_err(|error| Problem::bad_request("cursor", error))?
        }
        None => PageCursor { group: GroupId(0), id: 0 },
    };
    let partitions = app.router.partitions().ok_or_else(|| Refusal::from(Code::NotReady))?;
    let mut query = ListQuery {
        slot: Slot(0),
        scope: call.scope(),
        of,
        city: wanted.city.map(CityId),
        older_than_ms: u64::from(wanted.older_than_s.unwrap_or(0)) * 1_000,
        from: 0,
        max: limit,
    };
    let mut page = RawListPage { rows: Vec::new(), next_cursor: None, partial: false };
    let cursor = |group: GroupId, id: u128| Some(format!("{}.{id}", group.0));
    let began = app.clock.mono();
    for group in partitions.groups().skip_while(|group| *group < begins.group) {
        query.slot = partitions.first_slot(group);
        query.from = if group == begins.group { begins.id } else { 0 };
        let late = app.clock.mono().since(began) >= PAGE_TIMEOUT_MS;
        if query.max == 0 || late {
            page.next_cursor = cursor(group, query.from);
            break;
        }
        let context = call.context().within_ms(PARTITION_TIMEOUT_MS);
        let request = ListRecords { query: query.clone() };
        match app.router.send(request, context).await.result {
            Ok(found) => {
                let count = u16::try_from(found.rows.len()).unwrap_or(u16::MAX);
                query.max = query.max.saturating_sub(count);
                page.rows.extend(found.rows);
                if let Some(next) = found.next {
                    page.next_cursor = cursor(group, next);
                    break;
                }
            }
            Err(_) => page.partial = true,
        }
    }
    Ok(page)
}

fn booking_filter(state: Option<BookingStatus>) -> ListKind {
    ListKind::Bookings(state.map(booking_phase).into_iter().collect())
}

fn trip_filter(state: Option<TripStatus>) -> ListKind {
    ListKind::Trips(state.map(trip_state).into_iter().collect())
}

/// Defines the filter and the handler of each list.
macro_rules! lists {
    ($(
        $(#[doc = $doc:literal])*
        $name:ident $path:literal $operation:literal $tag:literal
            $filter:ident $only:literal $status:ident
            $listed:ident => $list:ident $rows:ident $view:ident;
    )*) => {$(
        /// The filter of a list.
        #[derive(Debug, Deserialize, IntoParams)]
        #[into_params(parameter_in = Query)]
        pub(crate) struct $filter {
            #[doc = $only]
            state: Option<$status>,
        }

        $(#[doc = $doc])*
        #[utoipa::path(
            get,
            path = $path,
            operation_id = $operation,
            tag = $tag,
            params($filter, ListParams),
            responses((status = 200, description = "A page", body = $list), openapi::Operations),
        )]
        pub(crate) async fn $name(
            State(app): State<App>,
            call: RequestContext,
            QueryParams(wanted): QueryParams<ListParams>,
            QueryParams(filter): QueryParams<$filter>,
        ) -> Reply {
            let of = $listed(filter.state);
            let RawListPage { rows, next_cursor, partial } = page(&app, &call, &wanted, of).await?;
            let view = |reader| Ok($list { $rows: $view(reader, rows)?, next_cursor, partial });
            Ok(Json(call.reader().view(view)?).into_response())
        }
    )*};
}

access!(bookings: DISPATCHER | SUPPORT, Filtered);
access!(trips: DISPATCHER | SUPPORT, Filtered);
lists! {
    /// Lists bookings of all riders.
    ///
    /// For operators. The list has all current bookings, and most that ended within the last ten
    /// minutes. Only `next_cursor` tells whether it goes on: a page may have fewer entries than
    /// requested, or none. `GET /v1/daybook` lists bookings by date.
    bookings "/v1/bookings" "list_bookings" "bookings"
        BookingsIn "Only bookings with this status." BookingStatus
        booking_filter => BookingList bookings listed_bookings;
    /// Lists trips of all drivers.
    ///
    /// For operators. The list has all current trips, and most that ended within the last ten
    /// minutes. A page may have fewer entries than requested, or none.
    trips "/v1/trips" "list_trips" "trips"
        TripsIn "Only trips with this status." TripStatus
        trip_filter => TripList trips listed_trips;
}

/// Which riders to list.
#[derive(Debug, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(crate) struct RidersIn {
    /// Only the rider with this `external_id`. That needs no scan, and no further page.
    external_id: Option<String>,
}

/// Which drivers to list.
#[derive(Debug, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(crate) struct DriversIn {
    /// Only drivers with this status.
    state: Option<DriverStatus>,
    /// Only the driver with this `external_id`, whatever the other parameters say.
    external_id: Option<String>,
    /// True adds each driver's whole record, with their balances.
    #[serde(default)]
    whole: bool,
}

/// Returns the page of a lookup by key.
fn single(found: Result<ListRow, Refusal>) -> Result<RawListPage, Refusal> {
    let rows = match found {
        Err(refusal) if matches!(refusal.code, Code::RiderNotFound | Code::DriverNotFound) => {
            vec![]
        }
        found => vec![found?],
    };
    Ok(RawListPage { rows, next_cursor: None, partial: false })
}

access!(riders: GATEWAY, Filtered);
/// Lists riders, with their whole records.
///
/// For gateways and operators. A page may have fewer entries than requested, or none.
#[utoipa::path(
    get,
    path = "/v1/riders",
    operation_id = "list_riders",
    tag = "riders",
    params(RidersIn, ListParams),
    responses((status = 200, description = "A page", body = RiderList), openapi::Operations),
)]
pub(crate) async fn riders(
    State(app): State<App>,
    call: RequestContext,
    QueryParams(wanted): QueryParams<ListParams>,
    QueryParams(filter): QueryParams<RidersIn>,
) -> Reply {
    if wanted.city.is_some() || wanted.older_than_s.is_some() {
        return Err(Problem::bad_request("query", "riders have neither a city nor a status"));
    }
    let RawListPage { rows, next_cursor, partial } = if let Some(key) = &filter.external_id {
        let rider = RiderId::of_name_in(registration_scope(&app, &call)?, key);
        let found = app.router.send(GetRider { rider }, call.context()).await.result;
        single(found.map(|it| ListRow::WholeRider(Box::new(it), None)))?
    } else {
        app.cluster_info.require_level(Level::FOURTH)?;
        page(&app, &call, &wanted, ListKind::WholeRiders).await?
    };
    let view =
        |reader| Ok(RiderList { riders: listed_riders(reader, rows)?, next_cursor, partial });
    Ok(Json(call.reader().view(view)?).into_response())
}

access!(drivers: STAFF | GATEWAY, Filtered);
/// Lists drivers.
///
/// For staff and gateways. `older_than_s` leaves out drivers who are offline. A page may have fewer
/// entries than requested, or none.
#[utoipa::path(
    get,
    path = "/v1/drivers",
    operation_id = "list_drivers",
    tag = "drivers",
    params(DriversIn, ListParams),
    responses((status = 200, description = "A page", body = DriverList), openapi::Operations),
)]
pub(crate) async fn drivers(
    State(app): State<App>,
    call: RequestContext,
    QueryParams(wanted): QueryParams<ListParams>,
    QueryParams(filter): QueryParams<DriversIn>,
) -> Reply {
    let statuses = filter.state.map(driver_statuses).unwrap_or_default();
    let RawListPage { rows, next_cursor, partial } = if let Some(key) = &filter.external_id {
        let driver = DriverId::of_name_in(registration_scope(&app, &call)?, key);
        let found = app.router.send(GetDriver { driver }, call.context()).await.result;
        single(found.map(|it| ListRow::WholeDriver(Box::new(it), None)))?
    } else if filter.whole {
        app.cluster_info.require_level(Level::FOURTH)?;
        page(&app, &call, &wanted, ListKind::WholeDrivers(statuses)).await?
    } else {
        page(&app, &call, &wanted, ListKind::Drivers(statuses)).await?
    };
    let view =
        |reader| Ok(DriverList { drivers: listed_drivers(reader, rows)?, next_cursor, partial });
    Ok(Json(call.reader().view(view)?).into_response())
}

access!(holds: SUPPORT | ACCOUNTANT, Filtered);
/// Lists the earnings that are held because their fares are not collected yet.
///
/// A hold ends by itself when the rider pays, which takes a second for most cards:
/// `older_than_s=60` leaves these out. One with the `payment_method` `TERMINAL` waits for staff to
/// confirm its slip. Staff end a hold with a `RELEASE` or `WITHHOLD` at
/// `POST /v1/drivers/{id}/adjustments`. `limit` counts drivers.
#[utoipa::path(
    get,
    path = "/v1/holds",
    operation_id = "list_holds",
    tag = "payments",
    params(ListParams),
    responses((status = 200, description = "A page", body = HoldList), openapi::Operations),
)]
pub(crate) async fn holds(
    State(app): State<App>,
    call: RequestContext,
    QueryParams(wanted): QueryParams<ListParams>,
) -> Reply {
    let RawListPage { rows, next_cursor, partial } =
        page(&app, &call, &wanted, ListKind::Holds).await?;
    let view = |reader| Ok(HoldList { holds: listed_holds(reader, rows)?, next_cursor, partial });
    Ok(Json(call.reader().view(view)?).into_response())
}

access!(payments: SUPPORT | ACCOUNTANT, Filtered);
/// Lists the payments that are neither paid nor written off, of any age.
///
/// For support and accountants. A `WAITING` bill without `charge_at_ms` stays here until its payer
/// pays it or the office settles it. Payments have no city, so `city` is refused.
#[utoipa::path(
    get,
    path = "/v1/payments",
    operation_id = "list_unpaid_payments",
    tag = "payments",
    params(ListParams),
    responses((status = 200, description = "A page", body = PaymentList), openapi::Operations),
)]
pub(crate) async fn payments(
    State(app): State<App>,
    call: RequestContext,
    QueryParams(wanted): QueryParams<ListParams>,
) -> Reply {
    if wanted.city.is_some() {
        return Err(Problem::bad_request("city", "payments have no city; leave it out"));
    }
    let RawListPage { rows, next_cursor, partial } =
        page(&app, &call, &wanted, ListKind::Payments).await?;
    let view =
        |reader| Ok(PaymentList { payments: listed_payments(reader, rows)?, next_cursor, partial });
    Ok(Json(call.reader().view(view)?).into_response())
}
