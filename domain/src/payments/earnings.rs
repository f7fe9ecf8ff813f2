//! A driver's money: what they can be paid out, and what is held.
//!
//! A driver reports their own rides, so a ride alone must not create money that can be paid out.
//! The earnings of each ride that the cluster charges begin as a [`Hold`]. They move to the balance
//! in one of two ways:
//!
//! * The rider pays, and the bill has no [`Doubt`](proto::record::pricing::fare::Doubt). For a
//!   plain ride by card, that takes a second.
//! * Staff release them. Staff can also withhold them for good.
//!
//! A doubted ride in cash gets a hold of 0, so that staff find all doubted rides in one list.
//!
//! Each function returns the posting that the caller adds to the accounts.

use crate::payments::accounts::{self, Posting};
use proto::record::Driver;
use proto::record::payments::{
    Account, Adjustment, AdjustmentKind, BalanceChange, Collection, DoubtedBill, Hold,
};
use proto::record::pricing::fare::Currency;
use proto::record::rides::trip::Earned;
use proto::{Code, TripId, WallMs};

/// How many doubted rides in cash are listed for a driver. The oldest one makes room, because no money waits for
/// it, and the daybook keeps its doubt.
const CASH_RIDES_MAX: usize = 32;

/// Holds what a trip has earned, or subtracts what the driver owes of its cash. `None` if others
/// collect the fare.
pub fn earn(driver: &mut Driver, trip: TripId, earned: Earned, at: WallMs) -> Option<Posting> {
    let (posting, change) = accounts::release_posting(&earned)?;
    let Earned { currency, total_minor, collection, doubt, approved_minor, .. } = earned;
    change_balance(driver, currency, change);
    let is_held = posting.credit == Account::Held;
    let minor = if is_held { posting.minor } else { 0 };
    if minor > 0 || doubt.is_some() && total_minor > 0 {
        let bill = doubt.map(|_| DoubtedBill { total_minor, collection, approved_minor });
        driver.holds.push(Hold {
            trip,
            minor,
            currency,
            is_collected: !is_held || collection == Collection::TERMINAL,
            doubt,
            since: at,
            bill,
        });
    }
    if driver.holds.iter().filter(|hold| hold.is_cash()).count() > CASH_RIDES_MAX
        && let Some(oldest) = driver.holds.iter().position(Hold::is_cash)
    {
        driver.holds.remove(oldest);
    }
    Some(posting)
}

/// Notes that the rider of a trip has paid. Returns true if its hold can end now. A repeat finds no
/// hold, or changes nothing.
pub fn note_collected(driver: &mut Driver, trip: TripId) -> bool {
    let Some(hold) = driver.holds.iter_mut().find(|hold| hold.trip == trip) else { return false };
    hold.is_collected = true;
    hold.doubt.is_none()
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
                AdjustmentKind::Release | AdjustmentKind::Withhold => return Err(Code::BadRequest),
                AdjustmentKind::Credit
                | AdjustmentKind::Debit
                | AdjustmentKind::Payout
                | AdjustmentKind::Deposit => adjustment,
            }
        }
        BalanceChange::Release(trip) => end_hold(driver, trip, AdjustmentKind::Release)?,
        BalanceChange::Withhold(trip) => end_hold(driver, trip, AdjustmentKind::Withhold)?,
    };
    let (posting, change) = accounts::adjustment_posting(&adjustment);
    change_balance(driver, adjustment.currency, change);
    Ok((adjustment, posting))
}

/// Returns a driver's balance together with their held earnings. A statement shows this sum, because the
/// end of a hold does not change it, and so needs no entry.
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

#[cfg(test)]
mod tests {
    use super::*;
    use proto::record::pricing::fare::Doubt;

    #[test]
    fn doubted_rides_in_cash_push_out_only_each_other() {
        let mut dee = samples::driver(samples::dee(), "dee");
        let (currency, doubt) = (samples::quote().tariff.currency, Some(Doubt::Unmeasured));
        for n in 0..100 {
            let collection = if n == 0 { Collection::Card } else { Collection::CASH_PAID };
            let earned = Earned {
                currency,
                total_minor: 642,
                driver_minor: 480,
                collection,
                doubt,
                approved_minor: None,
            };
            earn(&mut dee, samples::trip_id(n), earned, WallMs(n));
        }
        assert!(dee.holds.iter().map(|hold| hold.since.0).eq([0].into_iter().chain(68..100)));
    }
}
