//! Charges and refunds are decided here. A partition has one payment for each charged
//! trip, and its refunds.
//!
//! | state | charged | declined, current attempt | pay again | write off |
//! |---|---|---|---|---|
//! | processing | paid | failed | next attempt | written off |
//! | failed | paid | unchanged | processing, next attempt | written off |
//! | in review | unchanged | unchanged | unchanged | written off |
//!
//! The payment of a bill above its [approved amount](approval) begins in review. Only staff can start it.
//!
//! A charge counts for every attempt, because the payment intent succeeds only once. A payment that
//! is paid or written off leaves the state, and the archive keeps it as it is.
//!
//! For a ride in cash, the driver's report opens the payment: as paid, or as failed. The driver is
//! released after the report, so the release can move what they owe.

use crate::payments::wallet;
use crate::pricing::fare::{approval, rounding_step};
use proto::record::payments::{
    Card, Charge, Collection, Failure, Payment, PaymentState, RefundState, Refunds, Returned,
    UNPAID_MAX, Unpaid,
};
use proto::record::pricing::fare::Bill;
use proto::record::{Booking, Rider, Trip};
use proto::{Code, PaymentId, WallMs};

/// How long a payment can be refunded, in milliseconds: 120 days, the limit of most disputes about
/// cards.
pub const REFUNDABLE_MS: u64 = 120 * 24 * 60 * 60 * 1_000;
/// A rider with this many bills in review can't book by card or wallet. Otherwise they could ride on an empty wallet, by booking
/// short ways and riding far. Bills that involve staff do not count, or a dispatcher could lock a rider out.
const IN_REVIEW_MAX: usize = 3;

fn total_minor(trip: &Trip) -> u64 {
    trip.bill.as_ref().map_or(0, Bill::total_minor)
}

/// Returns true if the trip has a payment.
pub fn is_charged(trip: &Trip) -> bool {
    !matches!(trip.collection, Collection::External | Collection::CASH_DUE) && total_minor(trip) > 0
}

/// Returns true if the payment of a trip begins in review.
pub fn needs_review(trip: &Trip) -> bool {
    trip.collection.is_by_cluster() && approval::exceeded_limit(trip).is_some()
}

/// Returns true if the driver must still report whether the rider has paid in cash.
pub fn awaits_cash(trip: &Trip) -> bool {
    trip.collection == Collection::CASH_DUE && total_minor(trip) > 0
}

/// Stores the driver's report about the cash. It is final.
pub fn report_cash(trip: &mut Trip, paid: bool) -> Result<(), Code> {
    if !awaits_cash(trip) {
        return Err(Code::CashNotDue);
    }
    trip.collection = if paid { Collection::CASH_PAID } else { Collection::NOT_PAID };
    Ok(())
}

/// Stores the driver's report that the firm's card terminal has taken the fare in place of cash. It is final.
pub fn report_terminal(trip: &mut Trip, slip: &str) -> Result<(), Code> {
    report_cash(trip, true)?;
    (trip.collection, trip.terminal_slip) = (Collection::TERMINAL, Some(slip.to_owned()));
    Ok(())
}

/// Returns the payment of a trip that has just ended, or whose cash was just reported. `None` if
/// the trip has no payment.
pub fn open(trip: &Trip, booking: &Booking, card: Option<&Card>, at: WallMs) -> Option<Payment> {
    if !is_charged(trip) {
        return None;
    }
    // Nobody charges a card on the word of a driver. The rider starts that payment.
    let card = card.filter(|_| trip.collection == Collection::Card);
    let state = if needs_review(trip) {
        PaymentState::InReview
    } else {
        initial_state(trip.collection, card)
    };
    Some(Payment {
        id: PaymentId::of(trip.id),
        payer: trip.rider,
        payee: trip.driver,
        total_minor: total_minor(trip),
        currency: trip.quote.tariff.currency,
        card: card.cloned(),
        intent: None,
        attempt: 1,
        state,
        opened_at: at,
        tried_at: at,
        settled_at: state.is_settled().then_some(at),
        booking: booking.id,
        city: booking.need.city,
        class: booking.need.kind,
        collection: trip.collection,
    })
}

/// Returns the state in which the payment of an approved or released bill begins.
const fn initial_state(collection: Collection, card: Option<&Card>) -> PaymentState {
    match (collection, card) {
        (
            Collection::CASH_PAID | Collection::TERMINAL | Collection::Account | Collection::Wallet,
            _,
        ) => PaymentState::Paid,
        (Collection::NOT_PAID, _) => PaymentState::Failed(Failure::CashNotPaid),
        (Collection::External | Collection::Card | Collection::CASH_DUE, Some(_)) => {
            PaymentState::Processing
        }
        (Collection::External | Collection::Card | Collection::CASH_DUE, None) => {
            PaymentState::Failed(Failure::CardMissing)
        }
    }
}

/// Starts a payment that is in review, or writes it off. The first decision is final.
pub fn review(payment: &mut Payment, is_released: bool, at: WallMs) {
    if payment.state == PaymentState::InReview {
        payment.state = match is_released {
            true => initial_state(payment.collection, payment.card.as_ref()),
            false => PaymentState::WrittenOff,
        };
        (payment.tried_at, payment.settled_at) = (at, payment.state.is_settled().then_some(at));
    }
}

/// Stores the payment intent. The first one stays, unless `replaces` names it.
pub fn set_intent(payment: &mut Payment, intent: String, replaces: Option<&str>) {
    if payment.intent.as_deref() == replaces {
        payment.intent = Some(intent);
    }
}

/// Stores the result of an attempt. A late result of an earlier attempt counts only if the card was
/// charged.
pub fn settle(payment: &mut Payment, result: Charge, at: WallMs) {
    match (payment.state, result) {
        (PaymentState::Processing | PaymentState::Failed(_), Charge::Paid) => {
            (payment.state, payment.settled_at) = (PaymentState::Paid, Some(at));
        }
        (PaymentState::Processing, Charge::Failed { attempt, why })
            if attempt == payment.attempt =>
        {
            payment.state = PaymentState::Failed(why);
        }
        (_, Charge::Paid | Charge::Failed { .. }) => {}
    }
}

/// Returns true if one payment intent can charge both cards. An intent belongs to one customer of
/// one provider. A rider who removes the card and saves another one becomes a new customer.
pub fn share_intents(one: &Card, other: &Card) -> bool {
    one.provider == other.provider && one.customer == other.customer
}

/// Begins the next attempt with the saved card. An intent that can't charge it must have been
/// cancelled before.
pub fn pay_again(
    payment: &mut Payment,
    card: Option<&Card>,
    cancelled: Option<&str>,
    at: WallMs,
) -> Result<(), Code> {
    if payment.state == PaymentState::InReview {
        return Ok(());
    }
    let card = card.ok_or(Code::CardMissing)?;
    let lives = payment.intent.as_deref().is_some_and(|intent| cancelled != Some(intent));
    let moves = payment.card.as_ref().is_some_and(|old| !share_intents(old, card));
    if lives && moves {
        return Err(Code::Retry);
    }
    if !lives {
        payment.intent = None;
    }
    payment.card = Some(card.clone());
    payment.attempt = payment.attempt.saturating_add(1);
    payment.state = PaymentState::Processing;
    payment.tried_at = at;
    Ok(())
}

/// Gives up the amount. `intent` is the one that was cancelled. If the payment has another one by
/// now, the caller must cancel that one first.
pub fn write_off(payment: &mut Payment, intent: Option<&str>, at: WallMs) -> Result<(), Code> {
    if payment.intent.as_deref() != intent {
        return Err(Code::Retry);
    }
    (payment.state, payment.settled_at) = (PaymentState::WrittenOff, Some(at));
    Ok(())
}

/// Marks a payment as paid in cash at the office. `intent` is as for [`write_off`]. The payment forgets
/// its card, so that a refund is in cash too.
pub fn record_cash(payment: &mut Payment, intent: Option<&str>, at: WallMs) -> Result<(), Code> {
    if payment.intent.as_deref() != intent {
        return Err(Code::Retry);
    }
    (payment.collection, payment.card, payment.intent) = (Collection::CASH_PAID, None, None);
    (payment.state, payment.settled_at) = (PaymentState::Paid, Some(at));
    Ok(())
}

/// Updates the unpaid payments of a rider after a change of one. After a failure, further attempts
/// do not let the rider book until one succeeds. A payment that is paid enters the rider's outbox
/// for its driver. A wallet does that by itself, once its balance covers the bill.
pub fn note_debt(rider: &mut Rider, payment: &Payment, trip: Option<&Trip>) {
    rider.unpaid.retain(|unpaid| unpaid.payment != payment.id);
    if payment.state == PaymentState::Paid && payment.collection != Collection::Wallet {
        rider.collected.push((payment.id.trip(), payment.payee));
    }
    if !payment.state.is_settled() {
        let failed = payment.attempt > 1 || matches!(payment.state, PaymentState::Failed(_));
        let in_review = (payment.state == PaymentState::InReview)
            .then(|| !trip.is_some_and(approval::involves_staff));
        let unpaid =
            Unpaid { payment: payment.id, opened_at: payment.opened_at, failed, in_review };
        let place = rider.unpaid.partition_point(|other| other.opened_at <= unpaid.opened_at);
        rider.unpaid.insert(place, unpaid);
    }
}

/// Returns true if a rider owes a fare. A payment whose result is unknown counts only after `grace_ms`, so that riders
/// can book while the provider is down.
pub fn has_debt(rider: &Rider, grace_ms: u64, now: WallMs) -> bool {
    let is_overdue = |unpaid: &Unpaid| {
        unpaid.in_review.is_none() && (unpaid.failed || now.since(unpaid.opened_at) > grace_ms)
    };
    rider.unpaid.iter().any(is_overdue) || wallet::has_debt(&rider.wallet)
}

/// Returns true if staff must decide about a rider's bills before their card or wallet pays for another ride.
pub fn has_too_many_in_review(rider: &Rider) -> bool {
    rider.unpaid.iter().filter(|unpaid| unpaid.in_review == Some(true)).count() >= IN_REVIEW_MAX
}

/// Refuses a booking that could take a rider's record beyond [`UNPAID_MAX`] payments.
pub fn check_unpaid_limit(rider: &Rider) -> Result<(), Code> {
    if rider.unpaid.len() + rider.bookings().count() < UNPAID_MAX {
        return Ok(());
    }
    let has_reviews = rider.unpaid.iter().any(|unpaid| unpaid.in_review.is_some());
    Err(if has_reviews { Code::BillsInReview } else { Code::PaymentDue })
}

/// Begins a refund of a payment. `known` are its refunds so far.
pub fn start_refund(
    known: Option<&Refunds>,
    payment: &Payment,
    minor: Option<u64>,
    now: WallMs,
) -> Result<Refunds, Code> {
    let paid_at = payment.settled_at.filter(|_| payment.state == PaymentState::Paid);
    let paid_at = paid_at.ok_or(Code::RefundTooLarge)?;
    if now.since(paid_at) > REFUNDABLE_MS {
        return Err(Code::RefundTooLate);
    }
    if known.is_some_and(|known| known.state == RefundState::Processing) {
        return Err(Code::RefundProcessing);
    }
    let known = known.copied().unwrap_or_else(|| no_refunds(payment));
    let gone_minor = known.refunded_minor.saturating_add(known.disputed_minor);
    let left_minor = payment.total_minor.saturating_sub(gone_minor);
    let minor = minor.unwrap_or(left_minor);
    if minor == 0 || minor > left_minor {
        return Err(Code::RefundTooLarge);
    }
    if !minor.is_multiple_of(rounding_step(payment.currency).into()) {
        return Err(Code::AmountNotRound);
    }
    Ok(Refunds {
        number: known.number.saturating_add(1),
        minor,
        state: RefundState::Processing,
        ..known
    })
}

/// Returns the record of a paid payment of which nothing has gone back to the payer.
pub fn no_refunds(payment: &Payment) -> Refunds {
    Refunds {
        payment: payment.id,
        paid_at: payment.settled_at.unwrap_or(payment.opened_at),
        paid_minor: payment.total_minor,
        currency: payment.currency,
        refunded_minor: 0,
        disputed_minor: 0,
        number: 0,
        minor: 0,
        state: RefundState::Refused,
        ride: payment.ride(),
    }
}

/// Returns the refunds with the provider's sums. The provider was queried after `at_lookup` was read.
/// If a refund was under way then or has begun since, its sum may or may not contain that one, so
/// only the disputes count.
pub fn reconcile_refunds(current: Refunds, at_lookup: &Refunds, returned: Returned) -> Refunds {
    let is_comparable = current == *at_lookup && at_lookup.state != RefundState::Processing;
    let refunded_minor =
        if is_comparable { returned.refunded_minor } else { current.refunded_minor };
    Refunds { refunded_minor, disputed_minor: returned.disputed_minor, ..current }
}

/// Stores the provider's decision about a refund. Returns true if that is a new refund.
pub fn settle_refund(refunds: &mut Refunds, number: u16, refunded: bool) -> bool {
    if refunds.number != number || refunds.state != RefundState::Processing {
        return false;
    }
    if !refunded {
        refunds.state = RefundState::Refused;
        return false;
    }
    refunds.refunded_minor += refunds.minor;
    refunds.state = RefundState::Refunded;
    true
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_third_bill_in_review_prevents_a_booking() {
        let payment = PaymentId::of(samples::trip_id(1));
        let bill = Unpaid { payment, opened_at: WallMs(0), failed: false, in_review: Some(true) };
        let rider =
            |count| Rider { unpaid: vec![bill; count], ..samples::rider(samples::ada(), "ada") };
        assert_eq!([2, 3].map(|count| has_too_many_in_review(&rider(count))), [false, true]);
        assert!(!has_debt(&rider(3), 0, WallMs(9)));
    }

    #[test]
    fn a_refund_of_dinars_is_a_multiple_of_ten() {
        let paid = Payment {
            id: PaymentId::of(proto::TripId::from_raw(1)),
            payer: proto::RiderId::from_raw(1),
            payee: proto::DriverId::from_raw(2),
            total_minor: 2_600,
            currency: "KWD".parse().unwrap(),
            card: Some(samples::card()),
            intent: None,
            attempt: 1,
            state: PaymentState::Paid,
            opened_at: WallMs(1),
            tried_at: WallMs(1),
            settled_at: Some(WallMs(1)),
            booking: samples::booking_id(1),
            city: samples::terms().need.city,
            class: samples::terms().need.kind,
            collection: Collection::Card,
        };
        let refund = |minor| start_refund(None, &paid, Some(minor), WallMs(2)).map(|it| it.minor);
        assert_eq!([refund(125), refund(120)], [Err(Code::AmountNotRound), Ok(120)]);
    }
}
