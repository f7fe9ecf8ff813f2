//! Converts payments, accounts and totals.

use crate::people::views::{balances_of, card};
use domain::payments::bill;
use http_server::reader::{DataKind, Reader};
use proto::code::{Code, Refusal};
use proto::record::payments::{
    Accounts, AdjustmentKind, DayTotal, Failure, PastAdjustment, PaymentState, RefundState,
    Refunds, Wait,
};
use proto::record::people::party::Party;
use proto::record::pricing::fare::ReviewReason;
use proto::record::wallet::{Cause, Split, WalletEntry};
use proto::record::{Driver, Payment};
use proto::rpc::PaymentReply;
use proto::{GroupId, RiderId};

/// Converts a payment. Only the payer gets its `client_secret` and `redirect_url`.
pub(crate) fn payment(reader: Reader, reply: PaymentReply) -> Result<api::Payment, Refusal> {
    reader.require_owner(DataKind::Accounts, Party::Rider(reply.payment.payer))?;
    let PaymentReply { payment, refunds, challenge } = reply;
    let challenge = challenge.filter(|_| reader.is_rider(payment.payer));
    let Payment { id, state, total_minor, currency, opened_at, settled_at, .. } = payment;
    Ok(api::Payment {
        payment_id: id,
        trip_id: id.trip(),
        booking_id: payment.booking,
        rider_id: payment.payer,
        driver_id: payment.payee,
        tip: id.is_tip(),
        raise: id.is_raise(),
        sponsor: id.is_sponsors(),
        raise_reason: payment.raise_reason.clone(),
        payment_method: payment.paid_by().name().to_owned(),
        status: payment_status(state),
        reason: if let PaymentState::Failed(why) = state { Some(failure(why)) } else { None },
        review_reason: payment.review.map(review_reason),
        charge_at_ms: charge_at_ms(state),
        objected: payment.has_open_objection(),
        objection: payment.objection.clone(),
        is_cut: false,
        total_minor,
        billed_minor: payment.billed_minor,
        refunded_minor: refunds.map_or(0, |refunds| refunds.refunded_minor),
        disputed_minor: refunds.map_or(0, |refunds| refunds.disputed_minor),
        tax_minor: bill::tax_minor(&payment, refunds.as_ref()),
        processing_refund: refunds
            .filter(|it| it.state == RefundState::Processing)
            .map(|it| it.number),
        currency: currency.to_string(),
        card: payment.card.map(card),
        provider_reference: payment.intent,
        opened_at_ms: opened_at.0,
        settled_at_ms: settled_at.map(|at| at.0),
        client_secret: challenge.as_ref().map(|it| it.client_secret.clone()),
        redirect_url: challenge.and_then(|it| it.redirect_url),
    })
}

/// Converts a payment that is new or unpaid, and so has no refunds.
pub(crate) fn bare_payment(reader: Reader, payment: Payment) -> Result<api::Payment, Refusal> {
    self::payment(reader, PaymentReply { payment, refunds: None, challenge: None })
}

/// Returns when a bill will be charged after its notice, in milliseconds since 1970.
pub(crate) const fn charge_at_ms(state: PaymentState) -> Option<u64> {
    let PaymentState::Waiting(Wait::Notice { charge_at }) = state else { return None };
    Some(charge_at.0)
}

pub(crate) const fn payment_status(state: PaymentState) -> api::PaymentStatus {
    match state {
        PaymentState::Processing | PaymentState::AwaitsRegion => api::PaymentStatus::Processing,
        PaymentState::Failed(_) => api::PaymentStatus::Failed,
        PaymentState::Paid => api::PaymentStatus::Paid,
        PaymentState::WrittenOff => api::PaymentStatus::WrittenOff,
        PaymentState::Waiting(_) => api::PaymentStatus::Waiting,
    }
}

pub(crate) const fn failure(why: Failure) -> api::PaymentFailure {
    match why {
        Failure::CardMissing => api::PaymentFailure::CardMissing,
        Failure::CardDeclined => api::PaymentFailure::CardDeclined,
        Failure::AuthenticationRequired => api::PaymentFailure::AuthenticationRequired,
        Failure::ProviderRefused => api::PaymentFailure::ProviderRefused,
        Failure::CashNotPaid => api::PaymentFailure::CashNotPaid,
    }
}

pub(crate) fn refund(reader: Reader, refunds: Refunds) -> Result<api::Refund, Refusal> {
    reader.require_office(DataKind::Accounts)?;
    Ok(api::Refund {
        payment_id: refunds.payment,
        refund: refunds.number,
        amount_minor: refunds.minor,
        status: match refunds.state {
            RefundState::Processing => api::RefundStatus::Processing,
            RefundState::Refunded => api::RefundStatus::Refunded,
            RefundState::Refused => api::RefundStatus::Refused,
        },
    })
}

pub(crate) const fn review_reason(reason: ReviewReason) -> api::ReviewReason {
    match reason {
        ReviewReason::AboveQuote => api::ReviewReason::AboveQuote,
        ReviewReason::Unproven => api::ReviewReason::Unproven,
        ReviewReason::Allowance => api::ReviewReason::Allowance,
        ReviewReason::LowPrice => api::ReviewReason::LowPrice,
        ReviewReason::LateRide => api::ReviewReason::LateRide,
        ReviewReason::DoubtedEnd => api::ReviewReason::DoubtedEnd,
    }
}

/// Converts an adjustment. Only staff see who has made it.
pub(crate) fn adjustment(reader: Reader, past: PastAdjustment) -> api::Adjustment {
    let PastAdjustment { number, at, adjustment, trip, signature, .. } = past;
    let (by, reason) = signature.map(|signature| (signature.by, signature.reason)).unzip();
    api::Adjustment {
        number,
        kind: match adjustment.kind {
            AdjustmentKind::Credit => api::AdjustmentKind::Credit,
            AdjustmentKind::Debit => api::AdjustmentKind::Debit,
            AdjustmentKind::Payout => api::AdjustmentKind::Payout,
            AdjustmentKind::Deposit => api::AdjustmentKind::Deposit,
            AdjustmentKind::Release => api::AdjustmentKind::Release,
            AdjustmentKind::Withhold => api::AdjustmentKind::Withhold,
            AdjustmentKind::Reduction => api::AdjustmentKind::Reduction,
            AdjustmentKind::Tip => api::AdjustmentKind::Tip,
            AdjustmentKind::Raise => api::AdjustmentKind::Raise,
            AdjustmentKind::LateRide => api::AdjustmentKind::LateRide,
            AdjustmentKind::CashKept => api::AdjustmentKind::CashKept,
            AdjustmentKind::Reversal => api::AdjustmentKind::Reversal,
            AdjustmentKind::Sponsor => api::AdjustmentKind::Sponsor,
        },
        amount_minor: adjustment.minor,
        currency: adjustment.currency.to_string(),
        trip_id: trip,
        at_ms: at.0,
        by: by.filter(|_| reader.is_office(DataKind::Accounts)),
        reason: reason.unwrap_or_default(),
    }
}

/// Converts a line of a wallet's statement. Only staff see who has made it.
pub(crate) fn wallet_entry(reader: Reader, entry: WalletEntry) -> api::WalletEntry {
    use api::WalletEntryKind as Kind;
    let (kind, trip_id, signature) = match entry.cause {
        Cause::Credit(signature) => (Kind::Credit, None, Some(signature)),
        Cause::Debit(signature) => (Kind::Debit, None, Some(signature)),
        Cause::WriteOff(signature) => (Kind::WriteOff, None, Some(signature)),
        Cause::Bill(trip) | Cause::BillElsewhere(trip) => (Kind::Bill, Some(trip), None),
        Cause::Tip(trip) => (Kind::Tip, Some(trip), None),
        Cause::Refund(trip) => (Kind::Refund, Some(trip), None),
        Cause::SharePaid(trip) => (Kind::SharePaid, Some(trip), None),
        Cause::ShareReceived(trip) => (Kind::ShareReceived, Some(trip), None),
        Cause::ShareReturned(trip) => (Kind::ShareReturned, Some(trip), None),
    };
    let (by, reason) = signature.map(|signature| (signature.by, signature.reason)).unzip();
    api::WalletEntry {
        at_ms: entry.at.0,
        kind,
        change_minor: entry.change_minor,
        balance_minor: entry.balance_minor,
        currency: entry.currency.to_string(),
        trip_id,
        by: by.filter(|_| reader.is_office(DataKind::Accounts)),
        reason,
    }
}

/// Converts a split. A friend sees only their own share, and a stranger gets `SPLIT_NOT_FOUND`.
pub(crate) fn split(reader: Reader, booker: RiderId, split: &Split) -> Result<api::Split, Refusal> {
    let Split { trip, total_minor, share_minor, currency, until, .. } = *split;
    let share = |rider_id, amount_minor, paid| api::Share { rider_id, amount_minor, paid };
    let own = share(booker, total_minor - share_minor * split.friends.len() as u64, true);
    let others =
        split.friends.iter().map(|friend| share(friend.rider, share_minor, friend.has_paid));
    let sees_all = reader.is_rider(booker) || reader.is_office(DataKind::Accounts);
    let mut shares: Vec<_> = std::iter::once(own).chain(others).collect();
    shares.retain(|share| sees_all || reader.is_rider(share.rider_id));
    if shares.is_empty() {
        return Err(Code::SplitNotFound.into());
    }
    Ok(api::Split {
        trip_id: trip,
        total_minor,
        currency: currency.to_string(),
        shares,
        payable_until_ms: until.0,
    })
}

pub(crate) fn balances(reader: Reader, driver: Driver) -> Result<api::DriverBalances, Refusal> {
    Ok(api::DriverBalances { driver_id: driver.id, balances: balances_of(reader, &driver)? })
}

pub(crate) fn partition_accounts(
    reader: Reader,
    group: GroupId,
    accounts: Accounts,
) -> Result<api::PartitionAccounts, Refusal> {
    reader.require_office(DataKind::Accounts)?;
    let sums = accounts.sums.into_iter().map(|((account, currency), sum_minor)| api::AccountSum {
        account: account.as_str().to_owned(),
        currency: currency.to_string(),
        sum_minor,
    });
    Ok(api::PartitionAccounts { partition: group.0, sums: sums.collect() })
}

/// Sorts the totals into their days. `dates` are those of the request.
pub(crate) fn day_totals(
    reader: Reader,
    owner: Party,
    dates: Vec<String>,
    rows: &[DayTotal],
) -> Result<api::DayTotals, Refusal> {
    reader.require_owner(DataKind::Accounts, owner)?;
    let day = |(number, date): (u16, String)| {
        let own = rows.iter().filter(|row| row.day == number);
        let total = |row: &DayTotal| api::CurrencyTotal {
            currency: row.currency.to_string(),
            rides: row.rides,
            total_minor: row.minor,
            refunded_minor: row.refunded_minor,
        };
        api::DayTotal { date, totals: own.map(total).collect() }
    };
    Ok(api::DayTotals { days: (0..).zip(dates).map(day).collect() })
}
