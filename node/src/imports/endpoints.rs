//! The endpoints of imports and exports.

use super::cells::{self, Reading};
use super::table::Rows;
use super::{Import, columns, people, rides};
use crate::App;
use crate::admin::lists::{RawListPage, full_page};
use crate::http::openapi;
use crate::people::parties::registration_scope;
use api::{
    ExportPage, IMPORT_ROWS_MAX, ImportResult, ImportRow, ImportTable, ImportedRow, NewImport,
    RowProblem, RowsOf,
};
use axum::extract::State;
use axum::response::IntoResponse;
use futures_util::future::join_all;
use http_server::access;
use http_server::extractors::{FileBody, JsonBody, QueryParams, RequestContext};
use http_server::problem::Problem;
use http_server::response::{Json, Reply};

use proto::code::{Code, Refusal};
use proto::machine::Level;
use proto::record::admin::list::{BookingPhase, BookingRow, ListKind, ListRow};

use serde::Deserialize;
use tokio::sync::Semaphore;
use tokio::task::spawn_blocking;
use utoipa::IntoParams;

/// Maximum number of rows of a file that a node reads for a client.
const TABLE_ROWS_MAX: usize = 10_000;
/// Timeout of one request to a partition, in milliseconds. An import keeps the log busy.
const PARTITION_TIMEOUT_MS: u32 = 3_000;
/// How many cards one request confirms at a time. Stripe allows 100 requests a second.
const PROVIDER_CALLS_MAX: usize = 4;

/// Reads a row. After a bad cell it reads the row again without it, to find the others too.
fn read<T>(
    row: &ImportRow,
    convert: impl Fn(Reading<'_>) -> Result<T, Problem>,
) -> Result<T, Vec<Problem>> {
    let mut problems: Vec<Problem> = match convert(Reading(&row.cells)) {
        Ok(converted) => return Ok(converted),
        Err(problem) => vec![problem],
    };
    let mut rest = row.cells.clone();
    while let Some(column) = problems.last().and_then(|last| cells::problem(row.line, last).column)
    {
        if column == "name" {
            rest.insert(column, "Ada".to_owned());
        } else if rest.remove(&column).is_none() {
            break;
        }
        match convert(Reading(&rest)) {
            Err(next) if !next.refusal.detail.ends_with("is missing") => problems.push(next),
            Ok(_) | Err(_) => break,
        }
    }
    Err(problems)
}

impl Import<'_> {
    async fn add(&self, of: RowsOf, row: &ImportRow) -> Result<ImportedRow, Vec<Problem>> {
        let is_known = |name: &&String| columns::of(of).iter().any(|(known, _)| known == name);
        if let Some(unknown) = row.cells.keys().find(|name| !is_known(name)) {
            return Err(vec![Problem::bad_request(unknown, "is no column of these rows")]);
        }
        let added = match of {
            RowsOf::Riders => self.add_person(row, read(row, |it| self.read_rider(it))?).await,
            RowsOf::Drivers => self.add_person(row, read(row, |it| self.read_driver(it))?).await,
            RowsOf::Rides => self.add_ride(row.line, read(row, |it| self.read_ride(it))?).await,
        };
        added.map_err(|problem| vec![problem])
    }
}

access!(import: OPERATOR, Filtered);
/// Checks or imports up to 50 riders, drivers or rides for later.
///
/// `hansom import` and the console call this for all rows of a file: first with `check`, and then
/// without. A record that exists stays as it is, so any request may be repeated. No SMS is sent.
#[utoipa::path(
    post,
    path = "/v1/imports",
    tag = "cluster",
    params(openapi::IdempotencyHeader),
    request_body = NewImport,
    responses((status = 200, description = "The result of each row", body = ImportResult), openapi::Operations),
)]
pub(crate) async fn import(
    State(app): State<App>,
    call: RequestContext,
    sent: JsonBody<NewImport>,
) -> Reply {
    let NewImport { of, check: is_check, rows } = sent.value;
    if rows.len() > IMPORT_ROWS_MAX {
        return Err(Problem::bad_request("rows", format!("may be at most {IMPORT_ROWS_MAX}")));
    }
    app.cluster_info.require_level(Level::FOURTH)?;
    app.documents.ready()?;
    app.disk_reserve.check()?;
    let import = Import {
        app: &app,
        call: &call,
        context: call.context().within_ms(PARTITION_TIMEOUT_MS),
        home: registration_scope(&app, &call)?,
        is_check,
        provider_calls: Semaphore::new(PROVIDER_CALLS_MAX),
    };
    let mut result = ImportResult::default();
    for (row, added) in rows.iter().zip(join_all(rows.iter().map(|row| import.add(of, row))).await)
    {
        match added {
            Ok(imported) => result.rows.push(imported),
            Err(problems) => {
                for problem in problems {
                    // That says nothing about the row, and the client repeats the request.
                    if problem.refusal.code.retryable() {
                        return Err(problem);
                    }
                    result.problems.push(cells::problem(row.line, &problem));
                }
            }
        }
    }
    Ok(Json(call.reader().show_to_operator(result)?).into_response())
}

/// What the rows of a file are.
#[derive(Debug, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(crate) struct TableQuery {
    /// What the rows are.
    #[param(inline)]
    of: RowsOf,
}

fn table(bytes: &[u8], of: RowsOf) -> Result<ImportTable, Problem> {
    let rows = Rows::new(bytes, of).map_err(|error| Problem::bad_request("file", error))?;
    let unknown_columns = rows.unknown_columns();
    let (rows, problems): (Vec<Option<ImportRow>>, Vec<Vec<RowProblem>>) =
        rows.take(TABLE_ROWS_MAX + 1).unzip();
    if rows.len() > TABLE_ROWS_MAX {
        let why = format!("has more than {TABLE_ROWS_MAX} rows; split it, or use `hansom import`");
        return Err(Problem::bad_request("file", why));
    }
    Ok(ImportTable {
        rows: rows.into_iter().flatten().collect(),
        problems: problems.concat(),
        unknown_columns,
    })
}

access!(read_table: OPERATOR, Filtered, takes_file);
/// Reads a CSV file of up to 10,000 rows, for `POST /v1/imports`.
///
/// It may be as a spreadsheet has saved it: with any usual separator and encoding, a title, and
/// empty rows. Nothing is stored.
#[utoipa::path(
    post,
    path = "/v1/imports/table",
    tag = "cluster",
    params(TableQuery),
    request_body(content = String, content_type = "text/csv"),
    responses((status = 200, description = "The rows", body = ImportTable), openapi::Operations),
)]
pub(crate) async fn read_table(
    call: RequestContext,
    QueryParams(query): QueryParams<TableQuery>,
    FileBody(bytes): FileBody,
) -> Reply {
    let table = spawn_blocking(move || table(&bytes, query.of))
        .await
        .or(Err(Refusal::from(Code::Retry)))?;
    Ok(Json(call.reader().show_to_operator(table?)?).into_response())
}

/// The requested page of an export.
#[derive(Debug, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(crate) struct ExportQuery {
    /// What the rows are.
    #[param(inline)]
    of: RowsOf,
    /// The `next_cursor` of the previous page. The first page needs none.
    cursor: Option<String>,
}

access!(export: OPERATOR, Filtered);
/// Lists riders, drivers or rides for later, as `POST /v1/imports` takes them.
///
/// `hansom export` calls this. If a partition does not respond, the request fails with `RETRY`.
#[utoipa::path(
    get,
    path = "/v1/exports",
    tag = "cluster",
    params(ExportQuery),
    responses((status = 200, description = "A page", body = ExportPage), openapi::Operations),
)]
pub(crate) async fn export(
    State(app): State<App>,
    call: RequestContext,
    QueryParams(query): QueryParams<ExportQuery>,
) -> Reply {
    app.cluster_info.require_level(Level::FOURTH)?;
    let of = match query.of {
        RowsOf::Riders => ListKind::WholeRiders,
        RowsOf::Drivers => ListKind::WholeDrivers(Vec::new()),
        RowsOf::Rides => ListKind::Bookings(vec![BookingPhase::Scheduled]),
    };
    let RawListPage { rows, next_cursor, partial } =
        full_page(&app, &call, query.cursor, of).await?;
    if partial {
        return Err(Refusal::new(Code::Retry, "the page would lack a partition").into());
    }
    let convert = |row| match row {
        ListRow::WholeRider(rider, mail) => Some(people::rider_row(*rider, mail)),
        ListRow::WholeDriver(driver, mail) => Some(people::driver_row(*driver, mail)),
        ListRow::Booking(BookingRow { job, pickup_at, .. }) => {
            pickup_at.and(job).map(|it| rides::row(&it.booking))
        }
        ListRow::Trip(_) | ListRow::Driver(_) | ListRow::Holds(_) | ListRow::Payment(_) => None,
    };
    let page = ExportPage { rows: rows.into_iter().filter_map(convert).collect(), next_cursor };
    Ok(Json(call.reader().show_to_operator(page)?).into_response())
}
