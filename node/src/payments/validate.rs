//! Checks of return URLs, refunds, adjustments and changes of wallets.

use api::input::Check;
use api::{NewAdjustment, NewRefund, WalletChangeKind};
use http_server::problem::Problem;
use proto::record::payments::{Adjustment, AdjustmentKind, BalanceChange};
use proto::record::pricing::fare::Currency;
use proto::record::wallet::WalletChange;
use reqwest::Url;

/// The largest amount, in minor units. A larger one is a mistake.
const AMOUNT_MAX: u64 = 1_000_000_000_000;
/// The longest `return_url`, in bytes.
const RETURN_URL_LEN_MAX: usize = 1_000;

/// Checks the address to which a payment service or a bank sends the browser back.
pub(crate) fn return_url(text: &str) -> Result<String, Problem> {
    let is_valid = |url: &Url| {
        matches!(url.scheme(), "http" | "https") && url.as_str().len() <= RETURN_URL_LEN_MAX
    };
    Url::parse(text).ok().filter(is_valid).map(String::from).ok_or_else(|| {
        let why = format!("must be an http or https URL of at most {RETURN_URL_LEN_MAX} bytes");
        Problem::bad_request("return_url", why)
    })
}

fn amount(minor: u64) -> Result<u64, Problem> {
    if (1..=AMOUNT_MAX).contains(&minor) {
        Ok(minor)
    } else {
        Err(Problem::bad_request("amount_minor", format!("must be 1 to {AMOUNT_MAX}")))
    }
}

/// Checks a refund. Returns its amount and the reason.
pub(crate) fn refund(new: NewRefund) -> Result<(Option<u64>, String), Problem> {
    let NewRefund { amount_minor, reason, .. } = new;
    Ok((amount_minor.map(amount).transpose()?, reason.check("reason")?))
}

/// Checks an adjustment. Returns it with the reason.
pub(crate) fn adjustment(new: NewAdjustment) -> Result<(BalanceChange, String), Problem> {
    let NewAdjustment { kind, amount_minor, currency, trip_id, force, reason } = new;
    let post = |kind| {
        if trip_id.is_some() {
            return Err(Problem::bad_request("trip_id", "belongs to RELEASE and WITHHOLD only"));
        }
        let minor = amount(amount_minor.ok_or_else(|| missing("amount_minor"))?)?;
        let currency = currency.as_deref().ok_or_else(|| missing("currency"))?;
        let currency = domain::policy::city::currency(currency)
            .map_err(|why| Problem::bad_request("currency", why))?;
        Ok(BalanceChange::Post { adjustment: Adjustment { kind, minor, currency }, force })
    };
    let trip = || match amount_minor {
        None => trip_id.ok_or_else(|| missing("trip_id")),
        Some(_) => {
            Err(Problem::bad_request("amount_minor", "must be left out: a hold ends as a whole"))
        }
    };
    let change = match kind {
        api::AdjustmentKind::Credit => post(AdjustmentKind::Credit)?,
        api::AdjustmentKind::Debit => post(AdjustmentKind::Debit)?,
        api::AdjustmentKind::Payout => post(AdjustmentKind::Payout)?,
        api::AdjustmentKind::Deposit => post(AdjustmentKind::Deposit)?,
        api::AdjustmentKind::Release => BalanceChange::Release(trip()?),
        api::AdjustmentKind::Withhold => BalanceChange::Withhold(trip()?),
        api::AdjustmentKind::Reduction
        | api::AdjustmentKind::Tip
        | api::AdjustmentKind::Raise
        | api::AdjustmentKind::LateRide
        | api::AdjustmentKind::CashKept
        | api::AdjustmentKind::Reversal
        | api::AdjustmentKind::Sponsor => {
            return Err(Problem::bad_request("kind", "is one that only the cluster posts"));
        }
    };
    Ok((change, reason.check("reason")?))
}

/// Checks a change of a wallet. Returns it with its currency and the reason.
pub(crate) fn wallet_change(
    new: api::WalletChange,
) -> Result<(WalletChange, Currency, String), Problem> {
    let api::WalletChange { kind, amount_minor, currency, reason } = new;
    let change = match (kind, amount_minor.map(amount).transpose()?) {
        (WalletChangeKind::Credit, Some(minor)) => WalletChange::Credit(minor),
        (WalletChangeKind::Debit, Some(minor)) => WalletChange::Debit(minor),
        (WalletChangeKind::WriteOff, None) => WalletChange::WriteOff,
        (WalletChangeKind::WriteOff, Some(_)) => {
            return Err(Problem::bad_request(
                "amount_minor",
                "must be left out: a debt ends as a whole",
            ));
        }
        (WalletChangeKind::Credit | WalletChangeKind::Debit, None) => {
            return Err(missing("amount_minor"));
        }
    };
    let currency = domain::policy::city::currency(&currency)
        .map_err(|why| Problem::bad_request("currency", why))?;
    Ok((change, currency, reason.unwrap_or_default().check("reason")?))
}

fn missing(field: &str) -> Problem {
    Problem::bad_request(field, "is missing")
}
