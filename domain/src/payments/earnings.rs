//! A driver's money: what they can be paid out, and what is held.
//!
//! A driver reports their own rides, so a ride alone must not create money that can be paid out.
//! The earnings of each ride that the firm collects begin as a [`Hold`], and move to the balance
//! when the fare is collected. For a plain ride by card, that takes a second. Staff release a hold
//! when they have seen the slip of a card terminal, or if the firm guarantees an unpaid fare. They
//! can also withhold it for good.
//!
//! Each function returns the posting that the caller adds to the accounts.

use crate::payments::accounts::{self, Posting};
use proto::record::Driver;
use proto::record::payments::{
    Account, Adjustment, AdjustmentKind, BalanceChange, Earning, EarningKind, Hold,
};
use proto::record::pricing::fare::Currency;
use proto::record::rides::trip::Earned;
use proto::{Code, TripId, WallMs};
use std::collections::VecDeque;

/// How many late tips a driver remembers, and how many other amounts that count once. An outbox
/// repeats a message for seconds, or while its partition is down.
const REMEMBERED_MAX: usize = 32;

/// Holds what a trip has earned, or subtracts what the driver owes of its cash. `None` if others
/// collect the fare.
pub fn earn(driver: &mut Driver, trip: TripId, earned: Earned, at: WallMs) -> Option<Posting> {
    let (posting, change) = accounts::release_posting(&earned)?;
    let Earned { currency, total_minor, collection, .. } = earned;
    change_balance(driver, currency, change);
    if posting.credit == Account::Held && posting.minor > 0 {
        let minor = posting.minor;
        driver.holds.push(Hold { trip, minor, currency, since: at, total_minor, collection });
    }
    Some(posting)
}

/// Applies a message of a payer's partition. `None` if it is a repeat, or changes no amount. The
/// driver's part of a bill can only lower its hold, so a release is final.
pub fn revise(driver: &mut Driver, earning: Earning) -> Option<(Adjustment, Posting)> {
    let Earning { payment, minor, currency, .. } = earning;
    let kind = match earning.kind {
        Some(EarningKind::CashKept) => AdjustmentKind::CashKept,
        Some(EarningKind::Reversed) => AdjustmentKind::Reversal,
        Some(EarningKind::FeeReturned) => return take_back_fee(driver, earning),
        Some(EarningKind::Reduced) | None if payment.is_bill() => {
            let mut holds = driver.holds.iter_mut();
            let hold = holds.find(|it| it.trip == payment.trip() && it.minor > minor)?;
            let minor = std::mem::replace(&mut hold.minor, minor) - minor;
            let kind = AdjustmentKind::Reduction;
            return Some(post(driver, Adjustment { kind, minor, currency }));
        }
        Some(EarningKind::Reduced) | None if payment.is_tip() => AdjustmentKind::Tip,
        Some(EarningKind::Reduced) | None if payment.is_late_ride() => AdjustmentKind::LateRide,
        Some(EarningKind::Reduced) | None if payment.is_sponsors() => AdjustmentKind::Sponsor,
        Some(EarningKind::Reduced) | None => AdjustmentKind::Raise,
    };
    let is_new = if kind == AdjustmentKind::Tip {
        remember(&mut driver.tipped, payment.trip())
    } else {
        remember(driver.posted.get_or_insert_default(), (payment, kind))
    };
    is_new.then(|| post(driver, Adjustment { kind, minor, currency }))
}

/// Takes back the driver's part of a returned fee: from its hold, or else from the balance.
fn take_back_fee(driver: &mut Driver, earning: Earning) -> Option<(Adjustment, Posting)> {
    let Earning { payment, minor, currency, .. } = earning;
    // Both ways count as the debit, because a repeat no longer finds the hold.
    if !remember(driver.posted.get_or_insert_default(), (payment, AdjustmentKind::Debit)) {
        return None;
    }
    let (kind, minor) = match driver.holds.iter_mut().find(|it| it.trip == payment.trip()) {
        Some(hold) => (AdjustmentKind::Reduction, std::mem::take(&mut hold.minor)),
        None => (AdjustmentKind::Debit, minor),
    };
    Some(post(driver, Adjustment { kind, minor, currency }))
}

/// Returns false if a message is among the recent ones, and otherwise adds it to them.
fn remember<T: PartialEq>(recent: &mut VecDeque<T>, message: T) -> bool {
    if recent.contains(&message) {
        return false;
    }
    recent.truncate(REMEMBERED_MAX - 1);
    recent.push_front(message);
    true
}

/// Changes the balance. Returns the amount and its posting.
///
/// # Errors
/// * `PAYOUT_TOO_LARGE` if a payout is more than the balance, and not forced.
/// * `HOLD_NOT_FOUND` if the earnings of the trip are not held.
pub fn adjust(driver: &mut Driver, change: BalanceChange) -> Result<(Adjustment, Posting), Code> {
    let adjustment = match change {
        BalanceChange::Post { adjustment, force } => {
            let balance = driver.balances.get(&adjustment.currency).copied().unwrap_or(0);
            let is_covered = i128::from(adjustment.minor) <= i128::from(balance);
            match adjustment.kind {
                AdjustmentKind::Payout if !is_covered && !force => {
                    return Err(Code::PayoutTooLarge);
                }
                AdjustmentKind::Release
                | AdjustmentKind::Withhold
                | AdjustmentKind::Reduction
                | AdjustmentKind::Tip
                | AdjustmentKind::Raise
                | AdjustmentKind::LateRide
                | AdjustmentKind::Sponsor
                | AdjustmentKind::CashKept
                | AdjustmentKind::Reversal => return Err(Code::BadRequest),
                AdjustmentKind::Credit
                | AdjustmentKind::Debit
                | AdjustmentKind::Payout
                | AdjustmentKind::Deposit => adjustment,
            }
        }
        BalanceChange::Release(trip) => end_hold(driver, trip, AdjustmentKind::Release)?,
        BalanceChange::Withhold(trip) => end_hold(driver, trip, AdjustmentKind::Withhold)?,
    };
    Ok(post(driver, adjustment))
}

fn post(driver: &mut Driver, adjustment: Adjustment) -> (Adjustment, Posting) {
    let (posting, change) = accounts::adjustment_posting(&adjustment);
    change_balance(driver, adjustment.currency, change);
    (adjustment, posting)
}

/// Returns a driver's balance together with their held earnings. A statement shows this sum,
/// because the end of a hold does not change it, and so needs no entry.
pub fn balance_with_held_earnings(driver: &Driver, currency: Currency) -> i64 {
    let held = driver.holds.iter().filter(|hold| hold.currency == currency);
    let balance = driver.balances.get(&currency).copied().unwrap_or(0);
    held.fold(balance, |sum, hold| sum.wrapping_add_unsigned(hold.minor))
}

/// Returns by how much a posting changes a driver's [`balance_with_held_earnings`].
pub fn owed_by(Posting { debit, credit, minor }: Posting) -> i64 {
    let is_theirs = |account| i64::from(matches!(account, Account::Drivers | Account::Held));
    (is_theirs(credit) - is_theirs(debit)) * accounts::signed(minor)
}

fn end_hold(driver: &mut Driver, trip: TripId, kind: AdjustmentKind) -> Result<Adjustment, Code> {
    let place = driver.holds.iter().position(|hold| hold.trip == trip);
    let Hold { minor, currency, .. } = driver.holds.remove(place.ok_or(Code::HoldNotFound)?);
    Ok(Adjustment { kind, minor, currency })
}

fn change_balance(driver: &mut Driver, currency: Currency, change: i64) {
    let balance = driver.balances.entry(currency).or_default();
    *balance = balance.wrapping_add(change);
}
