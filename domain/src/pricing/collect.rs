//! Decides how a bill is collected from a card or a wallet.
//!
//! Drivers and dispatchers enter parts of a bill, and either may lie. Honest rides also differ from
//! their quotes, so no rule here lowers a bill. The rules only bound what is taken without anyone's
//! approval:
//!
//! 1. A bill is charged at once if it is at most twice the quote, and the car drove at least half
//!    the quoted distance.
//! 2. Any other bill waits, and its payer is asked to pay or object.
//! 3. Without an answer, it is charged after the notice period if it is at most twice the measured
//!    price.
//! 4. These automatic charges never take more than a daily allowance beyond the prices that the
//!    payer accepted.
//! 5. The office settles what remains. It can also raise a bill, but only the payer can accept
//!    that.
//!
//! "The quote" is the payer's [baseline](proto::record::pricing::fare::Quote::baseline), and their
//! tip counts in no rule. For example, a rider books 1 km for 6.42 and rides 15 km for 25.38. That
//! bill waits, uses 18.96 of the allowance, and is charged when the rider taps or after three days.

use crate::pricing::{fare, measure, sponsor};
use proto::WallMs;
use proto::record::payments::{AllowanceUsed, PaymentState, Wait};
use proto::record::pricing::fare::{Bill, Currency, ReviewReason, Tariff};
use proto::record::{Rider, Trip};

const DAY_MS: u64 = 24 * 60 * 60 * 1_000;

/// What becomes of a bill unless its payer or the office acts first.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Action {
    ChargeNow,
    ChargeAfterNotice,
    ReferToOffice,
}

/// The decision about a bill. It is made once, in the log entry that ends the ride.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Decision {
    pub action: Action,
    /// Why the ride is marked for the office, if it is.
    pub review: Option<ReviewReason>,
    /// What the bill uses of its payer's allowance, in minor units.
    pub allowance_minor: u64,
}

/// Applies the five rules to the bill of an ended trip. `left_minor` is
/// [what is left](allowance_left) of its payer's allowance. Only cards and wallets wait, so a ride
/// that is paid in another way is at most marked.
pub fn decide(trip: &Trip, bill: Bill, left_minor: u64) -> Decision {
    let (action, review) = compare_with_quote(trip, bill);
    if !trip.collection.is_by_cluster() {
        return Decision { action: Action::ChargeNow, review, allowance_minor: 0 };
    }
    let allowance_minor = unaccepted_minor(trip, bill);
    let review = match action {
        Action::ReferToOffice => review,
        _ if allowance_minor > left_minor => Some(ReviewReason::Allowance),
        Action::ChargeNow | Action::ChargeAfterNotice => {
            return Decision { action, review, allowance_minor };
        }
    };
    Decision { action: Action::ReferToOffice, review, allowance_minor: 0 }
}

/// Applies rule 1 to the sponsor's share of an ended trip. A sponsor has no app in which to accept
/// a bill, and its rider may be the driver's friend, so the office decides about any other.
pub(crate) fn state_of_share(trip: &Trip) -> PaymentState {
    match trip.bill.map(|bill| compare_with_quote(trip, bill).0) {
        Some(Action::ChargeNow) | None => PaymentState::Paid,
        Some(Action::ChargeAfterNotice | Action::ReferToOffice) => {
            PaymentState::Waiting(Wait::Office)
        }
    }
}

/// Applies rules 1 to 3.
fn compare_with_quote(trip: &Trip, bill: Bill) -> (Action, Option<ReviewReason>) {
    let Bill::Ride { fare, measured_minor, distance_m, assumed_m, .. } = bill else {
        // The rider may have waited at the right door while the car stood at a wrong pin.
        return if matches!(bill, Bill::NoShow { .. }) && trip.pickup.is_approximate {
            (Action::ChargeAfterNotice, Some(ReviewReason::Unproven))
        } else {
            (Action::ChargeNow, None)
        };
    };
    let quote = trip.quote.baseline();
    let billed_minor = fare.price_minor() + fare.extras_minor;
    let driven_m = distance_m - assumed_m;
    let reason = if billed_minor > 2 * quote.price_minor.unwrap_or(measured_minor) {
        ReviewReason::AboveQuote
    } else if trip.top_speed_kmh > 0 && quote.distance_m.is_some_and(|m| driven_m < m.div_ceil(2)) {
        ReviewReason::Unproven
    } else {
        let low = (2 * fare.price_minor() < measured_minor).then_some(ReviewReason::LowPrice);
        let doubted = || measure::has_doubted_end(trip).then_some(ReviewReason::DoubtedEnd);
        return (Action::ChargeNow, low.or_else(doubted));
    };
    if billed_minor <= 2 * measured_minor {
        (Action::ChargeAfterNotice, Some(reason))
    } else {
        (Action::ReferToOffice, Some(reason))
    }
}

/// Returns the part of a bill that its payer has not accepted personally.
fn unaccepted_minor(trip: &Trip, bill: Bill) -> u64 {
    let is_ended_by_staff = trip.transitions.last().is_some_and(|last| last.staff.is_some());
    let billed_minor = match bill {
        Bill::Ride { fare, .. } => fare.total_minor - fare.tip_minor,
        Bill::Cancellation { .. } if !is_ended_by_staff => return 0,
        Bill::Cancellation { fee_minor, .. } | Bill::NoShow { fee_minor, .. } => fee_minor,
    };
    let accepted_minor = trip.quote.baseline().price_minor.filter(|_| trip.quote.is_accepted);
    billed_minor.saturating_sub(sponsor::rest_minor(&trip.quote, accepted_minor.unwrap_or(0)))
}

/// Returns what is left of a payer's allowance on the UTC day of `now`, in minor units of the
/// tariff's currency.
pub fn allowance_left(payer: &Rider, tariff: &Tariff, now: WallMs) -> u64 {
    let AllowanceUsed { day, minor } = &payer.allowance_used;
    let used_minor = minor.get(&tariff.currency).filter(|_| *day == now.0 / DAY_MS);
    let own_minor = payer.profile.daily_allowance_minor;
    let whole_minor = own_minor.unwrap_or_else(|| fare::daily_allowance_minor(tariff));
    u64::from(whole_minor).saturating_sub(used_minor.copied().unwrap_or(0))
}

/// Counts an amount against a payer's allowance on the UTC day of `now`.
pub fn use_allowance(payer: &mut Rider, currency: Currency, minor: u64, now: WallMs) {
    let used = &mut payer.allowance_used;
    let day = now.0 / DAY_MS;
    if used.day != day {
        *used = AllowanceUsed { day, ..AllowanceUsed::default() };
    }
    *used.minor.entry(currency).or_default() += minor;
}
