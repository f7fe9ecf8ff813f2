//! The accounts of all partitions, and the balances of drivers.

use crate::App;
use crate::http::{openapi, versions};
use crate::payments::charges::require_idempotency_key;
use crate::payments::{validate, views};
use api::{Accounts, AdjustmentsPage, DriverBalances, NewAdjustment};
use axum::extract::State;
use axum::http::StatusCode;
use axum::response::IntoResponse;
use futures_util::future::join_all;
use http_server::access;
use http_server::extractors::{Id, JsonBody, QueryParams, RequestContext};
use http_server::paging::PageQuery;
use http_server::problem::Problem;
use http_server::reader::DataKind;
use http_server::response::{Json, Reply};
use proto::code::{Code, Refusal};
use proto::record::command::Command;
use proto::record::payments::{BalanceChange, PastAdjustment, Signature};
use proto::rpc::{DriverAdjustments, GetAccounts, GetDriver};
use proto::{DriverId, GroupId, WallMs};

/// Number of partitions that are queried at the same time.
const CONCURRENCY: usize = 64;
/// Timeout for one partition, in milliseconds. Then the response is partial.
const PARTITION_TIMEOUT_MS: u32 = 400;

access!(accounts: ACCOUNTANT, Filtered);
/// Returns the accounts of all partitions.
///
/// For operators. In each partition, the sums of one currency are 0 together.
#[utoipa::path(
    get,
    path = "/v1/books",
    operation_id = "books",
    tag = "payments",
    responses((status = 200, description = "The accounts", body = Accounts), openapi::Operations),
)]
pub(crate) async fn accounts(State(app): State<App>, call: RequestContext) -> Reply {
    let partitions = app.router.partitions().ok_or_else(|| Refusal::from(Code::NotReady))?;
    let context = call.context().within_ms(PARTITION_TIMEOUT_MS);
    let groups: Vec<GroupId> = partitions.groups().collect();
    let mut accounts = Accounts { partitions: Vec::new(), partial: false };
    for some in groups.chunks(CONCURRENCY) {
        let read = |group: &GroupId| {
            app.router.send(
                GetAccounts { slot: partitions.first_slot(*group), scope: call.scope() },
                context,
            )
        };
        for (group, served) in some.iter().zip(join_all(some.iter().map(read)).await) {
            match served.result {
                Ok(own) => {
                    accounts.partitions.push(views::partition_accounts(call.reader(), *group, own)?)
                }
                Err(_) => accounts.partial = true,
            }
        }
    }
    Ok(Json(call.reader().show_to_office(DataKind::Accounts, accounts)?).into_response())
}

access!(adjust: SUPPORT | ACCOUNTANT, Driver);
/// Changes what a driver is owed.
///
/// For accountants and operators: a credit, a debit, or money that was paid out or paid in. Support
/// may `RELEASE` and `WITHHOLD` the earnings in `GET /v1/holds`. The `Idempotency-Key` is required.
///
/// No adjustment changes what the rider pays. For that, use `POST /v1/payments/{id}/settlement`.
#[utoipa::path(
    post,
    path = "/v1/drivers/{id}/adjustments",
    operation_id = "adjust_balance",
    tag = "payments",
    params(("id" = DriverId, Path), openapi::RequiredIdempotencyHeader, openapi::VersionHeader),
    request_body = NewAdjustment,
    responses(
        (status = 201, description = "The balances after it", body = DriverBalances),
        openapi::AdjustBalance,
    ),
)]
pub(crate) async fn adjust(
    State(app): State<App>,
    call: RequestContext,
    Id(driver): Id<DriverId>,
    sent: JsonBody<NewAdjustment>,
) -> Reply {
    let idempotency = Some(require_idempotency_key(versions::of_edit(&app, &call, &sent)?)?);
    let (change, reason) = validate::adjustment(sent.value)?;
    if let BalanceChange::Post { adjustment, .. } = change {
        // A driver who has changed their city may still be owed its currency.
        let known = app.router.send(GetDriver { driver }, call.context()).await.value()?;
        let book = app.documents.current().policy.load_full();
        let of_city = book.cities().about(known.city).and_then(|city| city.currency);
        let own = of_city.unwrap_or(book.tariff.currency);
        if adjustment.currency != own && !known.balances.contains_key(&adjustment.currency) {
            let rule = format!("must be {own}, or one in which the driver has a balance");
            return Err(Problem::bad_request("currency", rule));
        }
    }
    let signature = Signature { by: call.author().to_owned(), reason };
    let command = Command::AdjustBalance { driver, change, signature };
    call.respond(
        StatusCode::CREATED,
        app.router.submit(command, idempotency, call.context()).await,
        views::balances,
    )
}

access!(adjustments: DRIVER | GATEWAY | SUPPORT | ACCOUNTANT, Driver);
/// Lists the adjustments of a driver's balance, newest first.
#[utoipa::path(
    get,
    path = "/v1/drivers/{id}/adjustments",
    operation_id = "list_adjustments",
    tag = "payments",
    params(("id" = DriverId, Path), PageQuery, openapi::DriverHeader),
    responses((status = 200, description = "A page", body = AdjustmentsPage), openapi::ReadDriver),
)]
pub(crate) async fn adjustments(
    State(app): State<App>,
    call: RequestContext,
    Id(driver): Id<DriverId>,
    QueryParams(page): QueryParams<PageQuery>,
) -> Reply {
    let max = page.limit()?;
    let request = DriverAdjustments { driver, before: page.cursor()?.map(WallMs), max };
    call.respond(
        StatusCode::OK,
        app.router.send(request, call.context()).await,
        |reader, found: Vec<PastAdjustment>| {
            let last = found.last().filter(|_| found.len() == usize::from(max));
            Ok(AdjustmentsPage {
                next_cursor: last.map(|past| past.at.0.to_string()),
                adjustments: found
                    .into_iter()
                    .map(|past| views::adjustment(reader, past))
                    .collect(),
            })
        },
    )
}
