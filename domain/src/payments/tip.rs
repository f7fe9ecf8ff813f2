//! A tip after the ride. It is a payment of its own, so that no fare waits for a tip.
//!
//! Nobody owes a tip. So it enters the accounts only when it is collected, and a failed one
//! prevents no booking. The payer can try that one again for a day, after which it is written off.

use crate::payments::{payment, wallet};
use crate::pricing::fare;
use proto::record::payments::{Collection, UNPAID_MAX};
use proto::record::pricing::fare::{Breakdown, Fare};
use proto::record::{Payment, Rider};
use proto::{Code, PaymentId, WallMs};

/// How long after a ride its payer can add a tip, in milliseconds.
pub const TIPPABLE_MS: u64 = 24 * 60 * 60 * 1_000;

/// Returns the payment of a tip, which is cut to the price of the ride. It comes from the wallet if
/// the fare did, and from the saved card otherwise. `ride` is the payment of that fare.
///
/// # Errors
/// * `TIP_CLOSED` if the ride is too old, or has a late tip or the largest possible one already.
/// * `AMOUNT_NOT_ROUND`, `WALLET_TOO_LOW` and `CARD_MISSING`.
pub fn open(
    payer: &mut Rider,
    ride: &Payment,
    mut fare: Fare,
    minor: u32,
    now: WallMs,
) -> Result<Payment, Code> {
    payment::check_round(ride.currency, minor.into())?;
    let trip = ride.id.trip();
    let minor = fare::add_tip(&mut fare, minor);
    let is_recent = |ended_at: WallMs| now.since(ended_at) <= TIPPABLE_MS;
    let mut tipped: Vec<_> =
        payer.tipped.iter().copied().filter(|(_, at)| is_recent(*at)).collect();
    let is_full = tipped.len() >= UNPAID_MAX || payment::check_unpaid_limit(payer).is_err();
    if minor == 0
        || is_full
        || !is_recent(ride.opened_at)
        || tipped.iter().any(|(id, _)| *id == trip)
    {
        return Err(Code::TipClosed);
    }
    let (collection, card) = if ride.collection == Collection::Wallet {
        wallet::covers(&payer.wallet, ride.currency, minor)?;
        (Collection::Wallet, None)
    } else {
        (Collection::Card, Some(payer.card.clone().ok_or(Code::CardMissing)?))
    };
    tipped.push((trip, ride.opened_at));
    payer.tipped = tipped;
    let mut tip = Payment {
        id: PaymentId::of_tip(trip),
        total_minor: minor,
        billed_minor: minor,
        driver_minor: minor,
        review: None,
        objection: None,
        collection,
        card,
        intent: None,
        attempt: 1,
        opened_at: now,
        breakdown: ride.breakdown.map(|_| Breakdown::default()),
        raise_reason: None,
        fee_intent: None,
        is_cash_kept: None,
        ..*ride
    };
    payment::begin_collection(&mut tip, now);
    Ok(tip)
}
