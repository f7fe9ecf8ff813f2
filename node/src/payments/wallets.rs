//! Wallets: their statements, and credits and debits.

use crate::App;
use crate::http::openapi;
use crate::payments::charges::require_idempotency_key;
use crate::payments::{validate, views};
use crate::people::views::rider_balances;
use api::{RiderBalances, Wallet, WalletChange};
use axum::extract::State;
use axum::http::StatusCode;
use domain::payments::wallet;
use http_server::access;
use http_server::auth::Identity;
use http_server::extractors::{Id, JsonBody, QueryParams, RequestContext};
use http_server::paging::PageQuery;
use http_server::problem::Problem;
use http_server::response::Reply;
use proto::code::{Code, Refusal};
use proto::record::command::Command;
use proto::record::payments::Signature;
use proto::record::pricing::fare::{Currency, money};
use proto::record::wallet::{WalletChange as Change, WalletEntry};
use proto::rpc::{GetRider, WalletEntries};
use proto::{RiderId, WallMs};

access!(read: RIDER | GATEWAY | SUPPORT | ACCOUNTANT, Rider);
/// Returns the balances of a rider's wallet, and its statement.
#[utoipa::path(
    get,
    path = "/v1/riders/{id}/wallet",
    operation_id = "read_wallet",
    tag = "payments",
    params(("id" = RiderId, Path), PageQuery, openapi::RiderHeader),
    responses((status = 200, description = "The wallet", body = Wallet), openapi::ReadRider),
)]
pub(crate) async fn read(
    State(app): State<App>,
    call: RequestContext,
    Id(rider): Id<RiderId>,
    QueryParams(page): QueryParams<PageQuery>,
) -> Reply {
    let max = page.limit()?;
    let request = WalletEntries { rider, before: page.cursor()?.map(WallMs), max };
    let record = app.router.send(GetRider { rider }, call.context()).await.value()?;
    let start = record.history_start.as_ref().filter(|_| call.identity() == Identity::Rider(rider));
    let since = start.map_or(WallMs(0), |start| start.at);
    let view = |reader, mut found: Vec<WalletEntry>| {
        found.retain(|entry| entry.at >= since);
        let last = found.last().filter(|_| found.len() == usize::from(max));
        Ok(Wallet {
            balances: rider_balances(reader, record)?.balances,
            next_cursor: last.map(|entry| entry.at.0.to_string()),
            entries: found.into_iter().map(|entry| views::wallet_entry(reader, entry)).collect(),
        })
    };
    call.respond(StatusCode::OK, app.router.send(request, call.context()).await, view)
}

access!(change: GATEWAY | ACCOUNTANT, Rider);
/// Credits or debits a rider's wallet, or writes off its debt.
///
/// For gateways, accountants and operators, in requests that name no rider or driver. You collect
/// the money of a `CREDIT` yourself, and pay out that of a `DEBIT`. A debit cannot take what is set
/// aside for open bookings. The `Idempotency-Key` is required: use the reference of your own
/// transfer.
#[utoipa::path(
    post,
    path = "/v1/riders/{id}/wallet",
    operation_id = "change_wallet",
    tag = "payments",
    params(("id" = RiderId, Path), openapi::RequiredIdempotencyHeader),
    request_body = WalletChange,
    responses((status = 201, description = "The balances after it", body = RiderBalances), openapi::ChangeWallet),
)]
pub(crate) async fn change(
    State(app): State<App>,
    call: RequestContext,
    Id(rider): Id<RiderId>,
    sent: JsonBody<WalletChange>,
) -> Reply {
    let idempotency = require_idempotency_key(call.idempotency(&sent))?;
    let (change, currency, reason) = validate::wallet_change(sent.value)?;
    let signature = Signature { by: call.author().to_owned(), reason };
    let key = idempotency.key ^ idempotency.body;
    let command = Command::FundWallet { rider, change, currency, key, signature };
    let served = app.router.submit(command, Some(idempotency), call.context()).await;
    let reply = call.respond(StatusCode::CREATED, served, rider_balances);
    let Change::Debit(minor) = change else { return reply };
    with_shortfall(&app, &call, rider, currency, minor, reply).await
}

/// Adds the missing amount to a reply that is `WALLET_TOO_LOW`. The log stores only the code, so
/// the wallet is read again, and may have enough by now.
pub(crate) async fn with_shortfall(
    app: &App,
    call: &RequestContext,
    rider: RiderId,
    currency: Currency,
    minor: u64,
    reply: Reply,
) -> Reply {
    let problem = match reply {
        Err(problem) if problem.refusal.code == Code::WalletTooLow => problem,
        other => return other,
    };
    let rider = app.router.send(GetRider { rider }, call.context()).await.value()?;
    let missing_minor = wallet::missing(&rider.wallet, currency, minor);
    let missing = money(missing_minor, currency.decimals());
    let detail = format!("the wallet lacks {missing} {currency}; try again with a new key");
    let refusal = Refusal::new(Code::WalletTooLow, detail);
    Err(Problem { refusal, amount_minor: Some(missing_minor), ..problem })
}
