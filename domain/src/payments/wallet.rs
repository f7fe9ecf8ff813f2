//! A rider's prepaid money.
//!
//! A booking sets its highest quoted price aside, so that no other booking, share or debit can
//! spend that amount. The bill is taken whatever the balance is, because the ride has happened. A
//! negative balance is a debt: the rider cannot book, and the earnings of the trips that caused it
//! stay held, as after a declined card. Otherwise a rider and a driver could turn an empty wallet
//! into a payout with a large tip.

use crate::payments::accounts::signed;
use proto::record::payments::{Account, Signature};
use proto::record::pricing::fare::Currency;
use proto::record::wallet::{Cause, Wallet, WalletChange};
use proto::record::{Payment, Rider};
use proto::{Code, RiderId, TripId, WallMs};

/// How long a wallet remembers a bill of another region, in milliseconds. A region that was away
/// for over 90 days cannot return, and so repeats nothing.
const PAID_ELSEWHERE_TTL_MS: u64 = 90 * 24 * 60 * 60 * 1_000;
/// How many idempotency keys of credits and debits a wallet keeps. The rider's own requests can
/// push a key out of the idempotency table, and a gateway's retry would then credit them twice.
const IDEMPOTENCY_KEYS_MAX: usize = 32;

/// A change of a balance, which the caller posts to the accounts and enters in the statement.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Movement {
    /// The owner of the wallet.
    pub rider: RiderId,
    /// The reason, which also decides the other account.
    pub cause: Cause,
    /// Negative if money leaves the wallet.
    pub change_minor: i64,
    pub currency: Currency,
}

impl Movement {
    /// Returns the account on the other side of `wallets`.
    pub const fn account(&self) -> Account {
        match self.cause {
            Cause::Credit(_) | Cause::Debit(_) => Account::Funding,
            Cause::WriteOff(_) => Account::Losses,
            Cause::Bill(_) | Cause::Tip(_) => Account::Receivable,
            Cause::BillElsewhere(_) => Account::Regions,
            Cause::Refund(_) => Account::Corrections,
            Cause::SharePaid(_) | Cause::ShareReceived(_) | Cause::ShareReturned(_) => {
                Account::Transfers
            }
        }
    }
}

/// Returns the balance in a currency.
pub fn balance(wallet: &Wallet, currency: Currency) -> i64 {
    wallet.balances.get(&currency).copied().unwrap_or(0)
}

/// Returns what is set aside for open bookings in a currency.
pub fn reserved_amount(wallet: &Wallet, currency: Currency) -> u64 {
    wallet.reserved.iter().filter(|it| it.currency == currency).map(|it| it.minor).sum()
}

/// Returns how much the wallet lacks for an amount; 0 if it can pay it.
pub fn missing(wallet: &Wallet, currency: Currency, minor: u64) -> u64 {
    let needed = signed(minor.saturating_add(reserved_amount(wallet, currency)));
    u64::try_from(needed.saturating_sub(balance(wallet, currency))).unwrap_or(0)
}

/// Returns `WALLET_TOO_LOW` unless the wallet can pay an amount.
pub fn covers(wallet: &Wallet, currency: Currency, minor: u64) -> Result<(), Code> {
    if missing(wallet, currency, minor) == 0 { Ok(()) } else { Err(Code::WalletTooLow) }
}

/// Returns true if a balance is negative.
pub fn has_debt(wallet: &Wallet) -> bool {
    wallet.balances.values().any(|minor| *minor < 0)
}

/// Decides about a change by staff or a gateway, and notes its key. `None` if it moves nothing: it
/// is a repeat, or there is no debt to write off.
///
/// # Errors
/// `WALLET_TOO_LOW` if a debit is not covered.
pub fn fund(
    rider: &mut Rider,
    change: WalletChange,
    currency: Currency,
    key: u64,
    signature: Signature,
) -> Result<Option<Movement>, Code> {
    let wallet = &mut rider.wallet;
    if wallet.funded.contains(&key) {
        return Ok(None);
    }
    let (cause, change_minor) = match change {
        WalletChange::Credit(minor) => (Cause::Credit(signature), signed(minor)),
        WalletChange::Debit(minor) => {
            covers(wallet, currency, minor)?;
            (Cause::Debit(signature), -signed(minor))
        }
        WalletChange::WriteOff => {
            // These trips were never paid, so staff decide about their holds.
            wallet.overdrawn.retain(|overdraft| overdraft.currency != currency);
            (Cause::WriteOff(signature), balance(wallet, currency).min(0).saturating_neg())
        }
    };
    if wallet.funded.len() >= IDEMPOTENCY_KEYS_MAX {
        wallet.funded.pop_front();
    }
    wallet.funded.push_back(key);
    Ok((change_minor != 0).then_some(Movement { rider: rider.id, cause, change_minor, currency }))
}

/// Notes a trip as overdrawn, and returns the movement that pays it. If the balance covers the
/// bill, [`apply`] passes the trip on to the outbox at once.
pub fn bill(wallet: &mut Wallet, payment: &Payment) -> Movement {
    let Payment { id, payer, total_minor, currency, .. } = *payment;
    wallet.overdrawn.push(payment.earning());
    let cause = if id.is_tip() { Cause::Tip(id.trip()) } else { Cause::Bill(id.trip()) };
    Movement { rider: payer, cause, change_minor: -signed(total_minor), currency }
}

/// Returns the movement that pays a bill of another region. `None` if the wallet has paid it.
pub fn bill_elsewhere(
    rider: &mut Rider,
    trip: TripId,
    minor: u64,
    currency: Currency,
    now: WallMs,
) -> Option<Movement> {
    let paid = rider.wallet.paid_elsewhere.get_or_insert_default();
    if paid.iter().any(|(known, _)| *known == trip) {
        return None;
    }
    paid.retain(|(_, at)| now.since(*at) <= PAID_ELSEWHERE_TTL_MS);
    paid.push((trip, now));
    let cause = Cause::BillElsewhere(trip);
    Some(Movement { rider: rider.id, cause, change_minor: -signed(minor), currency })
}

/// Changes a balance, and returns the new one. Unless that is a debt, all trips in its currency are
/// paid, and enter the rider's outbox for their drivers.
pub fn apply(rider: &mut Rider, currency: Currency, change_minor: i64) -> i64 {
    let wallet = &mut rider.wallet;
    let balance_minor = balance(wallet, currency).wrapping_add(change_minor);
    match balance_minor {
        0 => wallet.balances.remove(&currency),
        _ => wallet.balances.insert(currency, balance_minor),
    };
    if balance_minor >= 0 {
        let paid = wallet.overdrawn.extract_if(.., |overdraft| overdraft.currency == currency);
        rider.earnings.extend(paid);
    }
    balance_minor
}
