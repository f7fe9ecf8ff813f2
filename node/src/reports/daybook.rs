//! The daybook of all partitions, in pages and as totals. A report is complete, or it fails: if one
//! partition does not respond, the client gets `RETRY` and no rows.

use super::dates::DateRange;
use super::scan::{Scan, bad_cursor, format_position, parse_position};
use super::views;
use super::views::PersonLabel;
use crate::App;
use crate::city_views::zone_name;
use crate::http::openapi;
use api::{DaybookGrouping, DaybookOutcome, DaybookPage, DaybookTotals};
use axum::extract::State;
use axum::response::IntoResponse;
use domain::payments::daybook::{READ_MAX, Sums, merge, trip_and_collection};
use domain::payments::totals::Days;
use futures_util::future::try_join_all;
use http_server::access;
use http_server::extractors::{QueryParams, RequestContext};
use http_server::problem::Problem;
use http_server::reader::DataKind;
use http_server::response::{Json, Reply};
use jiff::Timestamp;
use jiff::tz::TimeZone;
use proto::code::{Code, Refusal};
use proto::record::CityId;
use proto::record::daybook::{DaybookRows, Filter, Line, Position, Row};
use proto::record::payments::Collection;
use proto::record::people::party::Party;
use proto::record::pricing::fare::Currency;
use proto::rpc::{Context, GetDriver, GetRider, GetTrip, ReadDaybook};
use proto::{BookingId, DriverId, RiderId, Scope, Slot};
use serde::Deserialize;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Display;
use std::str::FromStr;
use utoipa::IntoParams;

/// The default number of rows in a page.
const DEFAULT_PAGE_SIZE: u16 = 100;
/// Maximum number of rows in a page.
const PAGE_SIZE_MAX: u16 = 500;
/// Number of requests to partitions that are under way at the same time.
const CONCURRENCY: usize = 16;
/// Timeout for one of them, in milliseconds.
const PARTITION_TIMEOUT_MS: u32 = 10_000;
/// Maximum number of rows that one request adds up: a month of 1,500 cars with 20 rides a day.
const ROWS_PER_TOTAL_MAX: usize = 1_000_000;
/// Maximum number of groups whose names one request looks up, each with a request of its own.
const NAMED_GROUPS_MAX: usize = 10_000;
/// A page of totals ends once it has more groups than this, which are 15 MB of JSON. With fewer,
/// the pages of a big fleet would hardly be shorter than its rows.
const GROUPS_PER_PAGE: usize = 50_000;
/// A page of totals ends after this time, in milliseconds. That leaves time for its last reads and
/// its names within the ten seconds of a request.
const PAGE_DURATION_MS: u64 = 3_000;

/// The rows that a report is about.
#[derive(Debug, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(crate) struct FilterQuery {
    /// The city, whose midnight begins a day. A cluster with one city needs none.
    city: Option<u16>,
    /// The first day, such as `2026-12-01`. One date alone means that day, and none means today.
    #[param(format = Date)]
    from: Option<String>,
    /// The last day. A report has at most 31.
    #[param(format = Date)]
    to: Option<String>,
    /// Only rows of this driver.
    #[param(value_type = Option<DriverId>)]
    driver_id: Option<String>,
    /// Only rows that this rider or account pays.
    #[param(value_type = Option<RiderId>)]
    rider_id: Option<String>,
    /// Only rows with this outcome.
    #[param(inline)]
    outcome: Option<DaybookOutcome>,
    /// Only rows with this method: `CASH`, `CARD`, `WALLET`, `ACCOUNT`, `EXTERNAL`, `TERMINAL` or
    /// `PROMOTION`.
    payment_method: Option<String>,
    /// With `true`, only rows that have a `review_reason`. With `false`, only the others.
    for_review: Option<bool>,
}

/// The requested page.
#[derive(Debug, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(crate) struct RowsQuery {
    /// The `next_cursor` of the previous page. The first page needs none.
    cursor: Option<String>,
    /// The most rows in the page; 100 by default.
    #[param(minimum = 1, maximum = 500)]
    limit: Option<u16>,
}

/// The requested totals.
#[derive(Debug, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(crate) struct TotalsQuery {
    /// What they are grouped by; `day` by default.
    #[param(inline)]
    by: Option<DaybookGrouping>,
    /// Asks for pages, each of which ends once it has read at least this many rows, or after a few
    /// seconds. The client adds them up.
    #[param(minimum = 1, maximum = 1_000_000)]
    limit: Option<u32>,
    /// The `next_cursor` of the previous page. All other parameters must stay the same.
    cursor: Option<String>,
}

fn parse_optional<T>(name: &'static str, text: Option<&str>) -> Result<Option<T>, Problem>
where
    T: FromStr<Err: Display>,
{
    text.map(|text| text.parse().map_err(|error| Problem::bad_request(name, error))).transpose()
}

/// Returns the city of a report. It need not exist, because its rows outlive its document.
fn city(app: &App, scope: Scope, wanted: Option<u16>) -> Result<CityId, Problem> {
    let all = app.documents.current().policy.load().cities().ids(scope);
    match (wanted, &all[..]) {
        (Some(city), _) => Ok(CityId(city)),
        (None, [only]) => Ok(*only),
        (None, all) => {
            let ids: Vec<String> = all.iter().map(|city| city.0.to_string()).collect();
            Err(Problem::bad_request(
                "city",
                format!("is missing; the cities are {}", ids.join(", ")),
            ))
        }
    }
}

/// Which rows a request is about, and where they are.
struct Report {
    filter: Filter,
    days: Days,
    /// The position after the last day.
    end: Position,
    zone: TimeZone,
    /// One slot of each partition that can have such rows.
    slots: Vec<Slot>,
}

/// Reads the filter `payment_method`. `CASH` covers each report of the driver about the cash.
fn collections_named(name: &str) -> Result<Vec<Collection>, Problem> {
    let named = Vec::from_iter(Collection::ALL.into_iter().filter(|it| it.name() == name));
    if named.is_empty() {
        let mut names = Collection::ALL.map(Collection::name).to_vec();
        names.dedup();
        return Err(Problem::bad_request(
            "payment_method",
            format!("must be {}", names.join(", ")),
        ));
    }
    Ok(named)
}

/// Returns true if a report may have rows that a rider pays as the sponsor of others. Those are in
/// any partition. The bill of an account that was closed since is still complete, because it asks
/// for the method `ACCOUNT`.
async fn may_sponsor(
    app: &App,
    context: Context,
    rider: RiderId,
    filter: &Filter,
) -> Result<bool, Problem> {
    if let Some(wanted) = &filter.collections {
        return Ok(wanted.contains(&Collection::Account));
    }
    match app.router.send(GetRider { rider }, context).await.result {
        Err(refusal) if refusal.code == Code::RiderNotFound => Ok(false),
        found => Ok(found.map_err(incomplete_report)?.profile.account),
    }
}

impl Report {
    async fn new(app: &App, call: &RequestContext, wanted: FilterQuery) -> Result<Self, Problem> {
        let scope = call.scope();
        let collections = wanted.payment_method.as_deref().map(collections_named).transpose()?;
        let city = city(app, scope, wanted.city)?;
        // Another tenant's city is like one that does not exist.
        let cities = app.documents.current().cities();
        let zone = if cities.has(scope, city) { cities.time_zone(city) } else { TimeZone::UTC };
        let dates = DateRange::parse(wanted.from.as_deref(), wanted.to.as_deref())?;
        let days = dates.days(&zone, app.clock.wall())?;
        let [since, until] =
            [days.bounds.first(), days.bounds.last()].map(|at| at.copied().unwrap_or_default());
        let filter = Filter {
            scope,
            city,
            since,
            driver: parse_optional("driver_id", wanted.driver_id.as_deref())?,
            rider: parse_optional("rider_id", wanted.rider_id.as_deref())?,
            kind: wanted.outcome.map(views::kind),
            collections,
            is_marked: wanted.for_review,
        };
        let partitions = app.router.partitions().ok_or_else(|| Refusal::from(Code::NotReady))?;
        let slots = match filter.rider {
            Some(rider) if !may_sponsor(app, call.context(), rider, &filter).await? => {
                vec![rider.slot()]
            }
            Some(_) | None => {
                partitions.groups().map(|group| partitions.first_slot(group)).collect()
            }
        };
        let end = Position::start_of(until);
        Ok(Self { filter, days, end, zone, slots })
    }

    /// Returns the request for all rows of a partition, without details.
    fn request(&self, slot: Slot) -> ReadDaybook {
        let filter = self.filter.clone();
        ReadDaybook { slot, filter, before: self.end, max: READ_MAX, with_details: false }
    }
}

/// Converts the refusal of one partition. It may name that partition's leader, who is of no use to
/// the client.
fn incomplete_report(refusal: Refusal) -> Problem {
    let detail = format!("the report would lack a partition ({refusal}); request it again");
    Refusal::new(Code::Retry, detail).into()
}

/// Returns the responses of partitions, in the order of the requests.
async fn read(
    app: &App,
    context: Context,
    requests: &[ReadDaybook],
) -> Result<Vec<DaybookRows>, Problem> {
    let mut pages = Vec::new();
    for some in requests.chunks(CONCURRENCY) {
        let reads =
            some.iter().cloned().map(|it| async move { app.router.send(it, context).await.result });
        pages.extend(try_join_all(reads).await.map_err(incomplete_report)?);
    }
    Ok(pages)
}

async fn label(app: &App, context: Context, party: Party) -> Result<Option<PersonLabel>, Refusal> {
    let found = match party {
        Party::Rider(rider) => app
            .router
            .send(GetRider { rider }, context)
            .await
            .result
            .map(|it| PersonLabel { name: it.name, licence: None, former_licences: Vec::new() }),
        Party::Driver(driver) => {
            let found = app.router.send(GetDriver { driver }, context).await.result;
            found.map(|it| PersonLabel {
                name: it.name,
                licence: it.profile.licence,
                former_licences: it.former_licences.unwrap_or_default(),
            })
        }
    };
    match found {
        Err(refusal) if matches!(refusal.code, Code::RiderNotFound | Code::DriverNotFound) => {
            Ok(None)
        }
        found => found.map(Some),
    }
}

/// Returns the names of some people. Those who were erased are missing.
async fn names(
    app: &App,
    context: Context,
    parties: BTreeSet<Party>,
) -> Result<BTreeMap<Party, PersonLabel>, Problem> {
    let mut names = BTreeMap::new();
    for some in Vec::from_iter(parties).chunks(CONCURRENCY) {
        let found = try_join_all(some.iter().map(|party| label(app, context, *party)));
        let found = some.iter().zip(found.await.map_err(incomplete_report)?);
        names.extend(found.filter_map(|(party, name)| Some((*party, name?))));
    }
    Ok(names)
}

/// Returns the booking of a row, and its rider. A driver's partition knows only the trip of an
/// adjustment, so that is read, unless its rider was erased.
async fn booking(
    app: &App,
    context: Context,
    row: &Row,
) -> Result<Option<(BookingId, RiderId)>, Refusal> {
    if !row.kind.is_adjustment() {
        return Ok(Some((row.ride.booking, row.ride.rider)));
    }
    let (Some(trip), _) = trip_and_collection(row) else { return Ok(None) };
    match app.router.send(GetTrip { trip }, context).await.result {
        Err(refusal) if refusal.code == Code::TripNotFound => Ok(None),
        found => found.map(|trip| Some((trip.booking, trip.rider))),
    }
}

fn driver(line: &Line) -> Option<Party> {
    line.row.ride.trip.map(|(_, driver)| Party::Driver(driver))
}

access!(rows: STAFF, Filtered);
/// Lists the rides of some days, newest first.
///
/// For staff. Each booking that has ended has one row. A correction of its price, or of a driver's
/// earnings, adds a row on the day on which it was made. Only `next_cursor` tells whether the list
/// goes on. If a partition does not respond, the request fails with `RETRY`.
#[utoipa::path(
    get,
    path = "/v1/daybook",
    operation_id = "list_daybook",
    tag = "payments",
    params(FilterQuery, RowsQuery),
    responses((status = 200, description = "A page", body = DaybookPage), openapi::Operations),
)]
pub(crate) async fn rows(
    State(app): State<App>,
    call: RequestContext,
    QueryParams(filter): QueryParams<FilterQuery>,
    QueryParams(wanted): QueryParams<RowsQuery>,
) -> Reply {
    let report = Report::new(&app, &call, filter).await?;
    let limit = wanted.limit.unwrap_or(DEFAULT_PAGE_SIZE);
    if !(1..=PAGE_SIZE_MAX).contains(&limit) {
        return Err(Problem::bad_request("limit", format!("must be 1 to {PAGE_SIZE_MAX}")));
    }
    let before =
        wanted.cursor.map(|text| parse_position(&text).ok_or_else(bad_cursor)).transpose()?;
    let before = before.map_or(report.end, |before| before.min(report.end));
    // Twice a partition's share nearly always fills the page, and little is read in vain.
    let count = u16::try_from(report.slots.len()).unwrap_or(u16::MAX);
    let max = limit.min(2 * limit.div_ceil(count) + 16);
    let request =
        |slot: &Slot| ReadDaybook { before, max, with_details: true, ..report.request(*slot) };
    let requests: Vec<ReadDaybook> = report.slots.iter().map(request).collect();
    let context = call.context().within_ms(PARTITION_TIMEOUT_MS);
    let DaybookRows { lines, next } = merge(read(&app, context, &requests).await?, limit.into());
    let mut bookings = Vec::new();
    for some in lines.chunks(CONCURRENCY) {
        let found = try_join_all(some.iter().map(|line| booking(&app, context, &line.row)));
        bookings.extend(found.await.map_err(incomplete_report)?);
    }
    // Other rows come with the name of their rider.
    let adjusted = lines.iter().zip(&bookings).filter(|(line, _)| line.row.kind.is_adjustment());
    let riders = adjusted.filter_map(|(_, booking)| booking.map(|(_, rider)| Party::Rider(rider)));
    let names =
        names(&app, context, lines.iter().filter_map(driver).chain(riders).collect()).await?;
    let view = |(line, booking): (Line, Option<(BookingId, RiderId)>)| {
        let name = driver(&line).and_then(|driver| names.get(&driver).cloned());
        let rider = booking.filter(|_| line.row.kind.is_adjustment());
        let rider =
            rider.and_then(|(_, rider)| Some(names.get(&Party::Rider(rider))?.name.clone()));
        let row = views::row(call.reader(), line, booking, name)?;
        Ok::<_, Refusal>(api::DaybookRow { rider: row.rider.or(rider), ..row })
    };
    let page = DaybookPage {
        time_zone: zone_name(&report.zone),
        rows: lines.into_iter().zip(bookings).map(view).collect::<Result<_, _>>()?,
        next_cursor: next.map(format_position),
    };
    Ok(Json(call.reader().show_to_office(DataKind::Accounts, page)?).into_response())
}

/// What the rows of one total have in common.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum GroupKey<'a> {
    Day(&'a str),
    /// A day, and its local hour.
    Hour(&'a str, i8),
    Person(Party),
}

impl<'a> GroupKey<'a> {
    fn of(line: &Line, by: DaybookGrouping, Report { days, zone, .. }: &'a Report) -> Option<Self> {
        let ride = line.row.ride;
        match by {
            DaybookGrouping::Day => days.date(line.at).map(Self::Day),
            DaybookGrouping::Hour => {
                let at = Timestamp::from_millisecond(line.at.0.cast_signed()).ok()?;
                Some(Self::Hour(days.date(line.at)?, zone.to_datetime(at).hour()))
            }
            DaybookGrouping::Driver => driver(line).map(Self::Person),
            DaybookGrouping::Account => {
                let is_billed =
                    ride.collection == Collection::Account && !line.row.kind.is_adjustment();
                ride.payer().filter(|_| is_billed).map(|payer| Self::Person(Party::Rider(payer)))
            }
        }
    }

    const fn person(self) -> Option<Party> {
        if let Self::Person(party) = self { Some(party) } else { None }
    }
}

/// How many riders have waited each time, in seconds.
type Waits = BTreeMap<u32, u32>;

/// Continues a scan, and adds up its rows. With `page_rows`, it stops when the page is full.
/// Without, it reads to the end or fails, because such a client would take a part for the whole.
async fn sums<'a>(
    app: &App,
    context: Context,
    report: &'a Report,
    by: DaybookGrouping,
    scan: &mut Scan,
    page_rows: Option<usize>,
) -> Result<BTreeMap<(GroupKey<'a>, Currency), (Sums, Waits)>, Problem> {
    let began = app.clock.mono();
    let mut sums = BTreeMap::<_, (Sums, Waits)>::new();
    let mut rows = 0;
    while !scan.is_done() {
        let reads = scan.take_reads(report.end);
        let requests: Vec<ReadDaybook> = reads
            .iter()
            .map(|&(index, before)| ReadDaybook { before, ..report.request(report.slots[index]) })
            .collect();
        let pages = read(app, context, &requests).await?;
        for ((index, _), DaybookRows { lines, next }) in reads.into_iter().zip(pages) {
            for line in &lines {
                if let Some(group) = GroupKey::of(line, by, report) {
                    let (sums, waits) = sums.entry((group, line.row.ride.currency)).or_default();
                    sums.add(&line.row);
                    if let Some(wait_s) = line.row.wait_s.filter(|_| by == DaybookGrouping::Hour) {
                        *waits.entry(wait_s.saturating_add(5) / 10 * 10).or_default() += 1;
                    }
                }
            }
            // Rows that the filter leaves out are read too.
            rows += next.map_or(lines.len(), |_| READ_MAX.into());
            if let Some(before) = next {
                scan.resume(index, before);
            }
        }
        if let Some(page_rows) = page_rows {
            let is_late = app.clock.mono().since(began) > PAGE_DURATION_MS;
            if rows >= page_rows || sums.len() > GROUPS_PER_PAGE || is_late {
                break;
            }
        } else if rows > ROWS_PER_TOTAL_MAX || sums.len() > NAMED_GROUPS_MAX {
            let detail = format!(
                "these days have over {ROWS_PER_TOTAL_MAX} rows or {NAMED_GROUPS_MAX} groups; \
                 request pages with `limit`"
            );
            return Err(Refusal::new(Code::TooLarge, detail).into());
        }
    }
    Ok(sums)
}

access!(totals: STAFF, Filtered);
/// Adds up the rides of some days, by day, hour, driver or account.
///
/// For staff. These are the sums of the rows that `GET /v1/daybook` lists for the same parameters.
/// If a partition does not respond, the request fails with `RETRY`.
///
/// With `limit`, a report may have any size, and comes in pages. Each row counts in exactly one
/// page, so add up the totals that have the same `key` and `currency`. Without `limit`, more than a
/// million rows or 10,000 groups are refused with `TOO_LARGE`.
#[utoipa::path(
    get,
    path = "/v1/daybook/totals",
    operation_id = "daybook_totals",
    tag = "payments",
    params(FilterQuery, TotalsQuery),
    responses((status = 200, description = "The totals", body = DaybookTotals), openapi::Operations),
)]
pub(crate) async fn totals(
    State(app): State<App>,
    call: RequestContext,
    QueryParams(filter): QueryParams<FilterQuery>,
    QueryParams(wanted): QueryParams<TotalsQuery>,
) -> Reply {
    let report = Report::new(&app, &call, filter).await?;
    let context = call.context().within_ms(PARTITION_TIMEOUT_MS);
    let limit = wanted.limit.map(|limit| limit as usize);
    if limit.is_some_and(|limit| !(1..=ROWS_PER_TOTAL_MAX).contains(&limit)) {
        return Err(Problem::bad_request("limit", format!("must be 1 to {ROWS_PER_TOTAL_MAX}")));
    }
    let mut scan = match &wanted.cursor {
        Some(cursor) => Scan::parse(cursor, report.slots.len()).ok_or_else(bad_cursor)?,
        None => Scan::new(report.slots.len()),
    };
    let page_rows = limit.or(wanted.cursor.is_some().then_some(ROWS_PER_TOTAL_MAX));
    let by = wanted.by.unwrap_or(DaybookGrouping::Day);
    let sums = sums(&app, context, &report, by, &mut scan, page_rows).await?;
    // Each page of a big fleet has most of its drivers again. The client reads their names once.
    let names_omitted = sums.len() > NAMED_GROUPS_MAX;
    let people = sums.keys().filter(|_| !names_omitted);
    let people = people.filter_map(|(group, _)| group.person()).collect();
    let names = names(&app, context, people).await?;
    let totals = sums.iter().map(|((group, currency), (sums, waits))| {
        let key = match group {
            GroupKey::Day(date) => (*date).to_owned(),
            GroupKey::Hour(date, hour) => format!("{date}T{hour:02}"),
            GroupKey::Person(party) => party.to_string(),
        };
        let name = group.person().and_then(|party| Some(names.get(&party)?.name.clone()));
        let waits = waits.iter().map(|(seconds, count)| (seconds.to_string(), *count)).collect();
        let total = views::total(call.reader(), key, name, *currency, sums);
        total.map(|total| api::DaybookTotal { waits, ..total })
    });
    let totals = DaybookTotals {
        time_zone: zone_name(&report.zone),
        totals: totals.collect::<Result<_, _>>()?,
        names_omitted,
        done_percent: scan.done_percent(report.filter.since, report.end.at.min(app.clock.wall())),
        next_cursor: scan.cursor(),
    };
    Ok(Json(call.reader().show_to_office(DataKind::Accounts, totals)?).into_response())
}
