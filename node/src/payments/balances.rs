//! The accounts of all partitions, and the balances of drivers.

use crate::App;
use crate::auth::Identity;
use crate::http::extractors::{Id, JsonBody, QueryParams, RequestContext};
use crate::http::openapi;
use crate::http::paging::PageIn;
use crate::http::response::{Reply, show};
use crate::payments::charges::required;
use crate::payments::{validate, views};
use api::{Accounts, AdjustmentsPage, DriverBalances, NewAdjustment};
use axum::Json;
use axum::extract::State;
use axum::http::StatusCode;
use axum::response::IntoResponse;
use futures_util::future::join_all;
use proto::code::{Code, Refusal};
use proto::record::command::Command;
use proto::record::payments::{BalanceChange, PastAdjustment, Signature};
use proto::rpc::{DriverAdjustments, GetAccounts};
use proto::{DriverId, GroupId, WallMs};

/// Number of partitions that are queried at the same time.
const AT_ONCE: usize = 64;
/// Timeout for one partition, in milliseconds. Then the response is partial.
const PARTITION_WITHIN_MS: u32 = 400;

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
    call.identity().operates()?;
    let partitions = app.router.partitions().ok_or_else(|| Refusal::from(Code::NotReady))?;
    let context = call.context().within_ms(PARTITION_WITHIN_MS);
    let groups: Vec<GroupId> = partitions.groups().collect();
    let mut accounts = Accounts { partitions: Vec::new(), partial: false };
    for some in groups.chunks(AT_ONCE) {
        let read = |group: &GroupId| {
            app.router.served(
                GetAccounts { slot: partitions.first_slot(*group), scope: call.scope() },
                context,
            )
        };
        for (group, served) in some.iter().zip(join_all(some.iter().map(read)).await) {
            match served.result {
                Ok(own) => accounts.partitions.push(views::partition_accounts(*group, own)),
                Err(_) => accounts.partial = true,
            }
        }
    }
    Ok(Json(accounts).into_response())
}

/// Changes what a driver is owed.
///
/// For accountants and operators: a credit, a debit, or money that was paid out or paid in. Support
/// may `RELEASE` and `WITHHOLD` the earnings in `GET /v1/holds`. The `Idempotency-Key` is required.
#[utoipa::path(
    post,
    path = "/v1/drivers/{id}/adjustments",
    operation_id = "adjust_balance",
    tag = "payments",
    params(("id" = DriverId, Path), openapi::Keyed),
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
    call.identity().operates()?;
    let idempotency = Some(required(call.idempotency(&sent))?);
    let (change, reason) = validate::adjustment(sent.value)?;
    if let BalanceChange::Post { .. } = change {
        call.identity().settles()?;
    }
    let signature = Signature { by: call.author().to_owned(), reason };
    let command = Command::AdjustBalance { driver, change, signature };
    show(
        StatusCode::CREATED,
        app.router.submit(command, idempotency, call.context()).await,
        views::balances,
    )
}

/// Lists the adjustments of a driver's balance, newest first.
#[utoipa::path(
    get,
    path = "/v1/drivers/{id}/adjustments",
    operation_id = "list_adjustments",
    tag = "payments",
    params(("id" = DriverId, Path), PageIn, openapi::ByDriver),
    responses((status = 200, description = "A page", body = AdjustmentsPage), openapi::ReadDriver),
)]
pub(crate) async fn adjustments(
    State(app): State<App>,
    call: RequestContext,
    Id(driver): Id<DriverId>,
    QueryParams(page): QueryParams<PageIn>,
) -> Reply {
    call.acts_as().owns_driver(driver)?;
    let max = page.limit()?;
    let request = DriverAdjustments { driver, before: page.cursor()?.map(WallMs), max };
    let for_staff = call.acts_as() != Identity::Driver(driver);
    show(
        StatusCode::OK,
        app.router.served(request, call.context()).await,
        |found: Vec<PastAdjustment>| {
            let last = found.last().filter(|_| found.len() == usize::from(max));
            AdjustmentsPage {
                next_cursor: last.map(|past| past.at.0.to_string()),
                adjustments: found
                    .into_iter()
                    .map(|past| views::adjustment(past, for_staff))
                    .collect(),
            }
        },
    )
}
