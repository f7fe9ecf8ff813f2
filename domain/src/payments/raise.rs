//! A raise of a paid bill, such as for a forgotten toll. It is a second payment, which no rule and
//! no member of staff can charge: only its payer accepts it.
//!
//! Like a [tip](super::tip), a raise enters the accounts when it is collected, and is never a debt.
//! The office withdraws it with a write-off, and it lapses after [`payment::RAISE_TTL_MS`].

use crate::payments::payment::{self, REFUNDABLE_MS};
use crate::pricing::fare;
use proto::record::payments::{Collection, PaymentState, Wait};
use proto::record::pricing::fare::{Breakdown, Tariff};
use proto::record::{Payment, Refunds, Rider};
use proto::{Code, PaymentId, WallMs};

/// What the office asks for.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Raise {
    pub minor: u64,
    pub breakdown: Breakdown,
    pub reason: String,
}

/// Splits a raise by the tariff of its ride. The part that is no extra includes its tax.
///
/// # Errors
/// `INVALID_EXTRAS` if the extras are more than the raise.
pub fn breakdown(tariff: &Tariff, minor: u32, extras_minor: u32) -> Result<Breakdown, Code> {
    let price_minor = minor.checked_sub(extras_minor).ok_or(Code::InvalidExtras)?;
    let fare = fare::fare_from_total(tariff, price_minor, 0);
    Ok(Breakdown {
        tax_minor: fare.tax_minor,
        platform_minor: fare.platform_minor,
        extras_minor: extras_minor.into(),
    })
}

/// Returns the payment of a raise, and counts it in `refunds`. `bill` is the payment of the ride.
///
/// # Errors
/// `RAISE_CLOSED` and `AMOUNT_NOT_ROUND`.
pub fn open(
    payer: &Rider,
    bill: &Payment,
    refunds: &mut Refunds,
    Raise { minor, breakdown, reason }: Raise,
    now: WallMs,
) -> Result<Payment, Code> {
    payment::check_round(bill.currency, minor)?;
    let number = refunds.raises.unwrap_or(0) + 1;
    let is_paid = bill.id.is_bill() && bill.state == PaymentState::Paid && refunds.paid_minor > 0;
    if !is_paid
        || number > PaymentId::RAISES_MAX
        || now.since(refunds.paid_at) > REFUNDABLE_MS
        || payment::check_unpaid_limit(payer).is_err()
    {
        return Err(Code::RaiseClosed);
    }
    refunds.raises = Some(number);
    let collection = match bill.collection {
        Collection::Wallet | Collection::Account | Collection::Promotion => bill.collection,
        // The driver has left, so a cash ride needs a card or the office.
        Collection::Card | Collection::InCar { .. } | Collection::External => Collection::Card,
    };
    Ok(Payment {
        id: PaymentId::of_raise(bill.id.trip(), number),
        total_minor: minor,
        billed_minor: minor,
        driver_minor: breakdown.driver_minor(minor),
        review: None,
        card: None,
        intent: None,
        attempt: 1,
        state: PaymentState::Waiting(Wait::Payer),
        opened_at: now,
        tried_at: now,
        settled_at: None,
        collection,
        objected_at: None,
        objection: None,
        breakdown: Some(breakdown),
        raise_reason: Some(reason),
        fee_intent: None,
        is_cash_kept: None,
        ..*bill
    })
}
