//! The state machines of payments and refunds. Each charged trip has one payment. In the table,
//! rows are states and columns are events.
//!
//! | state | charged | declined, current attempt | payer pays | office settles | deadline | write off |
//! |---|---|---|---|---|---|---|
//! | waiting | | | processing | processing, for its amount | processing | written off |
//! | processing | paid | failed | next attempt | refused | | written off |
//! | failed | paid | | processing, next attempt | failed, for its amount | | written off |
//!
//! [`collect`](crate::pricing::collect) decides which bills wait for approval instead of being
//! charged at once. The payer, the office and the deadline can race to end that wait. The first
//! command in the log wins, because a payment never returns to "waiting". A wallet pays at once, so
//! it skips "processing".
//!
//! A payment can also wait for another region, as a
//! [`SharedBill`](proto::record::payments::SharedBill).
//!
//! A successful charge is accepted even if it belongs to an earlier attempt, because a payment
//! intent succeeds only once. A payment that is paid or written off moves to the archive, and never
//! changes again.
//!
//! For a cash ride, the driver reports whether the rider has paid, and that report creates the
//! payment as paid or failed. The driver is released only afterwards, so that `Release` can also
//! update the driver's balance. An unpaid fare waits for the office instead of failing, unless a
//! card would have been charged with it at once.

use crate::payments::bill::Price;
use crate::payments::wallet;
use crate::pricing::collect::Action;
use crate::pricing::fare;
use crate::pricing::rounding::rounding_step;
use crate::replay::{self, Rules};
use proto::record::payments::{
    Card, Charge, Collection, Failure, Payment, PaymentState, RefundState, Refunds, Returned,
    Standing, UNPAID_MAX, Unpaid, Wait,
};
use proto::record::pricing::fare::SponsorShare;
use proto::record::pricing::fare::{Bill, Breakdown, Currency};
use proto::record::{Booking, Rider, Trip};
use proto::time::LogTime;
use proto::{Code, PaymentId, WallMs};

/// Maximum number of different reasons for objecting to one bill. A further one is refused.
const OBJECTIONS_MAX: usize = 20;

/// How long a payment can be refunded, in milliseconds: 120 days, the usual deadline for
/// chargebacks.
pub const REFUNDABLE_MS: u64 = 120 * 24 * 60 * 60 * 1_000;
/// How long a payer can accept a raise, in milliseconds.
pub const RAISE_TTL_MS: u64 = 30 * 24 * 60 * 60 * 1_000;
/// A rider with this many bills that await approval can't book by card or wallet. Such bills are
/// not debts yet. So without a limit, a rider could keep riding without paying, by booking short
/// rides and going so far that each bill needs approval.
const WAITING_BILLS_MAX: usize = 3;
/// How long the payer can try a failed tip again, in milliseconds.
const FAILED_TIP_TTL_MS: u64 = 24 * 60 * 60 * 1_000;

fn total_minor(trip: &Trip) -> u64 {
    trip.bill.as_ref().map_or(0, Bill::total_minor)
}

/// Returns true if the trip has a payment.
pub fn is_charged(trip: &Trip) -> bool {
    !matches!(trip.collection, Collection::External | Collection::CASH_DUE) && total_minor(trip) > 0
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

/// Stores the driver's report that the firm's card terminal has taken the fare in place of cash. It
/// is final.
pub fn report_terminal(trip: &mut Trip, slip: &str, tip_minor: u32) -> Result<(), Code> {
    check_round(trip.quote.tariff.currency, tip_minor.into())?;
    report_cash(trip, true)?;
    if let Some(Bill::Ride { fare, .. }) = &mut trip.bill {
        fare::add_tip(fare, tip_minor);
    }
    (trip.collection, trip.terminal_slip) = (Collection::TERMINAL, Some(slip.to_owned()));
    Ok(())
}

/// Returns the payment of a trip that has just ended, or whose cash was just reported. `None` if
/// the trip has no payment.
pub fn open(
    trip: &Trip,
    booking: &Booking,
    card: Option<&Card>,
    action: Action,
    at: WallMs,
) -> Option<Payment> {
    let bill = trip.bill.filter(|_| is_charged(trip))?;
    // Use the saved card only for a card ride. If a driver reports unpaid cash, their word alone
    // must not charge the card: the rider has to start that payment.
    let card = card.filter(|_| trip.collection == Collection::Card);
    let charge_at = at.plus_ms(trip.quote.tariff.notice_ms.into());
    let state = match action {
        Action::ChargeNow => initial_state(trip.collection, card),
        Action::ChargeAfterNotice => PaymentState::Waiting(Wait::Notice { charge_at }),
        Action::ReferToOffice => PaymentState::Waiting(Wait::Office),
    };
    Some(Payment { card: card.cloned(), ..of_bill(trip, booking, bill, state, at) })
}

/// Returns the payment of a sponsor's share of a ride that has just ended. Like a raise, it enters
/// the accounts when it is paid.
pub fn open_sponsors(
    trip: &Trip,
    booking: &Booking,
    state: PaymentState,
    at: WallMs,
) -> Option<Payment> {
    let (bill, account) = (trip.bill?, trip.quote.sponsor?.account);
    let SponsorShare { minor, parts } = bill.sponsored()?;
    Some(Payment {
        id: PaymentId::of_sponsor(trip.id),
        total_minor: minor,
        billed_minor: minor,
        driver_minor: parts.driver_minor(minor),
        breakdown: Some(parts),
        collection: if account.is_some() { Collection::Account } else { Collection::Promotion },
        sponsor: account,
        ..of_bill(trip, booking, bill, state, at)
    })
}

fn of_bill(trip: &Trip, booking: &Booking, bill: Bill, state: PaymentState, at: WallMs) -> Payment {
    Payment {
        id: PaymentId::of(trip.id),
        payer: trip.rider,
        payee: trip.driver,
        total_minor: bill.total_minor(),
        billed_minor: bill.total_minor(),
        driver_minor: bill.driver_minor(),
        review: trip.review,
        currency: trip.quote.tariff.currency,
        card: None,
        intent: None,
        attempt: 1,
        state,
        opened_at: at,
        tried_at: at,
        settled_at: state.is_settled().then_some(at),
        booking: booking.id,
        city: booking.requirements.city,
        class: booking.requirements.kind,
        collection: trip.collection,
        objected_at: None,
        objection: None,
        breakdown: None,
        raise_reason: None,
        billed_in: None,
        fee_intent: None,
        is_cash_kept: None,
        sponsor: None,
    }
}

/// Returns the parts of a payment's amount. `billed` are those of its bill, which the office may
/// have reduced since.
pub(crate) fn breakdown(payment: &Payment, billed: Breakdown) -> Breakdown {
    let bill = Price { total_minor: payment.billed_minor.cast_signed(), parts: billed };
    bill.reduced(payment.billed_minor - payment.total_minor, 0).parts
}

/// Returns the state in which the collection of a payment begins.
const fn initial_state(collection: Collection, card: Option<&Card>) -> PaymentState {
    match (collection, card) {
        (
            Collection::CASH_PAID
            | Collection::TERMINAL
            | Collection::Account
            | Collection::Promotion
            | Collection::Wallet,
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

/// Begins the first attempt to collect a payment.
pub(super) fn begin_collection(payment: &mut Payment, at: WallMs) {
    payment.state = initial_state(payment.collection, payment.card.as_ref());
    (payment.tried_at, payment.settled_at) = (at, payment.state.is_settled().then_some(at));
}

/// Begins to collect a bill that was awaiting approval. It uses the payer's current card, which may
/// have changed since the ride.
fn end_wait(payment: &mut Payment, saved_card: Option<&Card>, at: WallMs) {
    if payment.collection == Collection::Card && saved_card.is_some() {
        payment.card = saved_card.cloned();
    }
    begin_collection(payment, at);
}

/// Returns when the leader must act for a payment: to charge a bill whose notice period has ended,
/// or to write off a failed tip or a raise that has lapsed.
pub fn deadline(payment: &Payment) -> Option<WallMs> {
    if let PaymentState::Waiting(Wait::Notice { charge_at }) = payment.state {
        return Some(charge_at);
    }
    if payment.id.is_raise() && payment.state != PaymentState::Processing {
        return Some(payment.opened_at.plus_ms(RAISE_TTL_MS));
    }
    let is_failed_tip = payment.id.is_tip() && matches!(payment.state, PaymentState::Failed(_));
    is_failed_tip.then(|| payment.tried_at.plus_ms(FAILED_TIP_TTL_MS))
}

/// Returns the notice period of a bill whose payer has yet to be told, in milliseconds.
pub const fn notice_ms(payment: &Payment) -> Option<u32> {
    let PaymentState::Waiting(Wait::Untold { notice_ms }) = payment.state else { return None };
    Some(notice_ms)
}

/// Begins the time in which a payer can object, unless that has begun or the bill has none.
pub fn begin_notice(payment: &mut Payment, at: WallMs) {
    if let Some(notice_ms) = notice_ms(payment) {
        let charge_at = at.plus_ms(notice_ms.into());
        payment.state = PaymentState::Waiting(Wait::Notice { charge_at });
    }
}

/// Begins to collect a bill once the payer's time to object is over. It uses the log's trusted
/// time, which stands still while the clock may be wrong.
pub fn charge_after_notice(payment: &mut Payment, saved_card: Option<&Card>, time: LogTime) {
    if let PaymentState::Waiting(Wait::Notice { charge_at }) = payment.state
        && charge_at <= time.trusted
    {
        end_wait(payment, saved_card, time.at);
    }
}

/// Records the payer's objection to a waiting or failed bill, for staff to review. Other bills get
/// `BILL_DECIDED`. A failed bill remains a debt, because otherwise any debtor could ride again by
/// objecting. The reasons of several objections are kept, each on its line.
pub(crate) fn object_to_bill(
    payment: &mut Payment,
    reason: Option<String>,
    rules: Rules,
    at: WallMs,
) -> Result<(), Code> {
    let reasons = match (&payment.objection, reason) {
        (Some(earlier), Some(reason)) if rules.keeps_all_objections => {
            with_reason(earlier, &reason).map(Some)
        }
        (earlier, reason) => Ok(reason.or_else(|| earlier.clone())),
    };
    match &mut payment.state {
        PaymentState::Waiting(wait) => (payment.objection, *wait) = (reasons?, Wait::Objected),
        PaymentState::Failed(_) if rules.takes_objections_to_debts && !payment.id.is_tip() => {
            payment.objection = reasons?;
            payment.objected_at.get_or_insert(at);
        }
        PaymentState::Failed(_)
        | PaymentState::Processing
        | PaymentState::AwaitsRegion
        | PaymentState::Paid
        | PaymentState::WrittenOff => return Err(Code::BillDecided),
    }
    Ok(())
}

/// Adds a line to the reasons of earlier objections, unless it repeats one of them.
fn with_reason(earlier: &str, reason: &str) -> Result<String, Code> {
    if earlier.lines().any(|line| line == reason) {
        Ok(earlier.to_owned())
    } else if earlier.lines().count() < OBJECTIONS_MAX {
        Ok(format!("{earlier}\n{reason}"))
    } else {
        Err(Code::BadRequest)
    }
}

/// Checks that staff may reduce a bill to this amount.
///
/// # Errors
/// `BILL_DECIDED` unless it is a waiting or failed bill, `SETTLEMENT_TOO_LARGE` above the amount
/// due, and `AMOUNT_NOT_ROUND`.
pub fn check_settlement(payment: &Payment, minor: u64) -> Result<(), Code> {
    let is_open = matches!(payment.state, PaymentState::Waiting(_) | PaymentState::Failed(_));
    if !is_open || payment.id.is_tip() || payment.id.is_raise() {
        return Err(Code::BillDecided);
    }
    if minor > payment.total_minor {
        return Err(Code::SettlementTooLarge);
    }
    check_round(payment.currency, minor)
}

/// The office's decision about a bill, in minor units.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Settlement {
    /// What the payer is to pay.
    pub minor: u64,
    /// The part of the reduction that removes extras.
    pub extras_minor: u64,
}

/// Sets what the payer is to pay, and [reduces](Price::reduced) its parts. A bill that awaited
/// approval is then collected, and a failed bill remains a debt. An amount of 0 writes the bill
/// off. The caller must first cancel any payment intent at the provider, and pass it as `intent`.
pub fn settle_bill(
    payment: &mut Payment,
    Settlement { minor, extras_minor }: Settlement,
    saved_card: Option<&Card>,
    intent: Option<&str>,
    at: WallMs,
) -> Result<(), Code> {
    check_settlement(payment, minor)?;
    if payment.intent.as_deref() != intent {
        return Err(Code::Retry);
    }
    let (price, reduction_minor) = (Price::of_payment(payment), payment.total_minor - minor);
    if extras_minor > reduction_minor.min(price.parts.extras_minor) {
        return Err(Code::InvalidExtras);
    }
    payment.driver_minor = match &mut payment.breakdown {
        Some(parts) => {
            *parts = price.reduced(reduction_minor, extras_minor).parts;
            // A settlement without a breakdown may have rounded the driver's part down.
            parts.driver_minor(minor).min(payment.driver_minor)
        }
        None => replay::bills::driver_share(payment, minor),
    };
    (payment.total_minor, payment.intent) = (minor, None);
    payment.objected_at = None;
    if minor == 0 {
        return write_off(payment, None, at);
    }
    if matches!(payment.state, PaymentState::Waiting(_)) {
        end_wait(payment, saved_card, at);
    }
    Ok(())
}

/// Returns `AMOUNT_NOT_ROUND` for an amount that payment services refuse in this currency.
pub(super) fn check_round(currency: Currency, minor: u64) -> Result<(), Code> {
    minor.is_multiple_of(rounding_step(currency).into()).then_some(()).ok_or(Code::AmountNotRound)
}

/// Stores the id of the provider's payment intent, as a compare-and-swap: the stored id must equal
/// `replaces`.
pub fn set_intent(payment: &mut Payment, intent: String, replaces: Option<&str>) {
    if payment.intent.as_deref() == replaces {
        payment.intent = Some(intent);
    }
}

/// Stores the result of an attempt to charge the card. A late result of an earlier attempt counts
/// only if the card was charged.
pub fn record_charge(payment: &mut Payment, result: Charge, at: WallMs) {
    match (payment.state, result) {
        (
            PaymentState::Processing | PaymentState::Failed(_),
            Charge::Paid | Charge::PaidOther { .. },
        ) => {
            (payment.state, payment.settled_at) = (PaymentState::Paid, Some(at));
        }
        (PaymentState::Processing, Charge::Failed { attempt, why })
            if attempt == payment.attempt =>
        {
            payment.state = PaymentState::Failed(why);
        }
        (_, Charge::Paid | Charge::PaidOther { .. } | Charge::Failed { .. }) => {}
    }
}

/// Returns true if one payment intent can charge both cards. An intent belongs to one customer of
/// one provider. A rider who removes the card and saves another one becomes a new customer.
pub fn can_share_intent(one: &Card, other: &Card) -> bool {
    one.provider == other.provider && one.customer == other.customer
}

/// Pays a bill that awaits approval, or retries a payment with the saved card. If that card needs a
/// new payment intent, the caller must first cancel the old intent, and pass it as `cancelled`.
pub fn pay_again(
    payment: &mut Payment,
    card: Option<&Card>,
    cancelled: Option<&str>,
    at: WallMs,
) -> Result<(), Code> {
    // Only the office can confirm the slip of a late ride that was paid at a terminal.
    if payment.state == PaymentState::AwaitsRegion || payment.collection == Collection::TERMINAL {
        return Ok(());
    }
    if matches!(payment.state, PaymentState::Waiting(_))
        && payment.collection != Collection::NOT_PAID
    {
        if payment.collection == Collection::Card && card.is_none() && payment.card.is_none() {
            return Err(Code::CardMissing); // The bill keeps waiting, so its payer can still object.
        }
        // Skip attempt 1, which tells the provider that the payer is absent. This payer is present,
        // and can authenticate the charge.
        payment.attempt += 1;
        end_wait(payment, card, at);
        return Ok(());
    }
    let card = card.ok_or(Code::CardMissing)?;
    let has_live_intent = payment.intent.as_deref().is_some_and(|intent| cancelled != Some(intent));
    let needs_new_intent = payment.card.as_ref().is_some_and(|old| !can_share_intent(old, card));
    if has_live_intent && needs_new_intent {
        return Err(Code::Retry);
    }
    if !has_live_intent {
        payment.intent = None;
    }
    payment.card = Some(card.clone());
    payment.attempt = payment.attempt.saturating_add(1);
    payment.state = PaymentState::Processing;
    payment.tried_at = at;
    Ok(())
}

/// Writes off an unpaid amount. `intent` is the payment intent that the caller has cancelled at the
/// provider. If the payment has a different intent by now, this returns `RETRY`, and the caller
/// must cancel that intent too.
pub fn write_off(payment: &mut Payment, intent: Option<&str>, at: WallMs) -> Result<(), Code> {
    if payment.intent.as_deref() != intent {
        return Err(Code::Retry);
    }
    (payment.state, payment.settled_at) = (PaymentState::WrittenOff, Some(at));
    Ok(())
}

/// Marks a payment as paid in cash. The caller must first cancel any payment intent at the
/// provider, and pass it as `intent`. The payment forgets its card, so that a refund is in cash
/// too.
pub fn record_cash(payment: &mut Payment, intent: Option<&str>, at: WallMs) -> Result<(), Code> {
    if payment.intent.as_deref() != intent {
        return Err(Code::Retry);
    }
    (payment.collection, payment.card, payment.intent) = (Collection::CASH_PAID, None, None);
    (payment.state, payment.settled_at) = (PaymentState::Paid, Some(at));
    Ok(())
}

/// Updates the rider's list of unpaid payments after `payment` has changed. A failed payment
/// remains a debt while it is retried, so a retry alone does not let the rider book again.
pub fn update_unpaid(rider: &mut Rider, payment: &Payment) {
    let id = payment.id;
    let known = rider.unpaid.iter_mut().find(|unpaid| unpaid.payment == id);
    let has_failed = known.as_ref().is_some_and(|known| known.standing == Standing::Debt);
    let standing = match payment.state {
        PaymentState::Paid | PaymentState::WrittenOff => {
            return rider.unpaid.retain(|unpaid| unpaid.payment != id);
        }
        _ if id.is_tip() || id.is_sponsors() => Standing::NoDebt,
        _ if id.is_raise() => Standing::Raise,
        PaymentState::Waiting(_) if payment.collection == Collection::TERMINAL => Standing::NoDebt,
        PaymentState::Waiting(_) if id.is_late_ride() => Standing::Raise,
        PaymentState::AwaitsRegion => Standing::NoDebt,
        PaymentState::Waiting(_) if payment.collection == Collection::NOT_PAID => {
            Standing::UncheckedCash
        }
        PaymentState::Waiting(_) => Standing::Waiting,
        PaymentState::Processing if !has_failed => Standing::Charging { since: payment.tried_at },
        PaymentState::Processing | PaymentState::Failed(_) => Standing::Debt,
    };
    match known {
        Some(known) => known.standing = standing,
        None => rider.unpaid.push(Unpaid { payment: id, standing }),
    }
}

/// Returns true if a rider owes a fare. A payment whose result is unknown counts only after
/// `grace_ms`, so that riders can book while the provider is down.
pub fn has_debt(rider: &Rider, grace_ms: u64, now: WallMs) -> bool {
    let is_overdue = |unpaid: &Unpaid| match unpaid.standing {
        Standing::Debt => true,
        Standing::Charging { since } => now.since(since) > grace_ms,
        Standing::Waiting | Standing::UncheckedCash | Standing::NoDebt | Standing::Raise => false,
    };
    // The first may be a driver's mistake or lie. But a rider must not go on riding for nothing.
    let unchecked = rider.unpaid.iter().filter(|it| it.standing == Standing::UncheckedCash);
    unchecked.count() > 1 || rider.unpaid.iter().any(is_overdue) || wallet::has_debt(&rider.wallet)
}

/// Returns true if the rider has too many bills awaiting approval to book by card or wallet.
pub fn has_too_many_waiting(rider: &Rider) -> bool {
    rider.unpaid.iter().filter(|unpaid| unpaid.standing == Standing::Waiting).count()
        >= WAITING_BILLS_MAX
}

/// Refuses a payment that could leave the rider with more than [`UNPAID_MAX`] unpaid ones.
pub fn check_unpaid_limit(rider: &Rider) -> Result<(), Code> {
    check_room_for_bills(rider, rider.bookings().count())
}

/// Like [`check_unpaid_limit`], if only so many of the rider's bookings count.
pub(crate) fn check_room_for_bills(rider: &Rider, bookings: usize) -> Result<(), Code> {
    if rider.unpaid.len() + bookings < UNPAID_MAX {
        return Ok(());
    }
    Err(if has_too_many_waiting(rider) { Code::BillsWaiting } else { Code::PaymentDue })
}

/// Begins a refund of a payment. `known` are its refunds so far, and `extras_minor` is the part of
/// the amount that is for extras.
pub fn start_refund(
    known: Option<&Refunds>,
    payment: &Payment,
    minor: Option<u64>,
    extras_minor: Option<u64>,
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
    let returned_minor = known.refunded_minor.saturating_add(known.disputed_minor);
    let left_minor = known.paid_minor.saturating_sub(returned_minor);
    let minor = minor.unwrap_or(left_minor);
    if minor == 0 || minor > left_minor {
        return Err(Code::RefundTooLarge);
    }
    check_round(payment.currency, minor)?;
    let paid_extras_minor = known.breakdown.map_or(0, |parts| parts.extras_minor);
    let left_extras_minor = paid_extras_minor - known.refunded_extras_minor.unwrap_or(0);
    if extras_minor.is_some_and(|extras| extras > minor.min(left_extras_minor)) {
        return Err(Code::InvalidExtras);
    }
    Ok(Refunds {
        number: known.number.saturating_add(1),
        minor,
        extras_minor,
        state: RefundState::Processing,
        ..known
    })
}

/// Returns true if the refunds of a payment may have left the live state by a time. They stay there
/// for as long as another refund is possible.
pub fn may_have_archived_refunds(payment: &Payment, at: WallMs) -> bool {
    at.since(payment.settled_at.unwrap_or(payment.opened_at)) > REFUNDABLE_MS
}

/// Returns the empty refund record for a paid payment.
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
        breakdown: payment.breakdown,
        refunded_extras_minor: None,
        extras_minor: None,
        raises: None,
    }
}

/// Corrects a refund record with the provider's totals. `at_lookup` is the record as it was before
/// the provider was queried. If a refund was in flight then or has begun since, the provider's
/// total may or may not include it, so only the disputed amount is updated.
pub fn reconcile_refunds(current: Refunds, at_lookup: &Refunds, returned: Returned) -> Refunds {
    let is_comparable = current == *at_lookup && at_lookup.state != RefundState::Processing;
    let refunded_minor =
        if is_comparable { returned.refunded_minor } else { current.refunded_minor };
    Refunds {
        refunded_minor,
        disputed_minor: returned.disputed_minor,
        // A refund that has failed does not say whether it was for extras.
        refunded_extras_minor: current.refunded_extras_minor.map(|it| it.min(refunded_minor)),
        ..current
    }
}

/// Stores the provider's decision about a refund. Returns true if this call has completed the
/// refund.
pub fn settle_refund(refunds: &mut Refunds, number: u16, refunded: bool) -> bool {
    if refunds.number != number || refunds.state != RefundState::Processing {
        return false;
    }
    if !refunded {
        refunds.state = RefundState::Refused;
        return false;
    }
    refunds.refunded_minor += refunds.minor;
    if let Some(minor) = refunds.extras_minor {
        *refunds.refunded_extras_minor.get_or_insert(0) += minor;
    }
    refunds.state = RefundState::Refunded;
    true
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn three_bills_awaiting_approval_block_booking_but_are_not_a_debt() {
        let payment = PaymentId::of(samples::trip_id(1));
        let bill = Unpaid { payment, standing: Standing::Waiting };
        let rider =
            |count| Rider { unpaid: vec![bill; count], ..samples::rider(samples::ada(), "ada") };
        assert_eq!([2, 3].map(|count| has_too_many_waiting(&rider(count))), [false, true]);
        assert!(!has_debt(&rider(3), 0, WallMs(9)));
    }

    #[test]
    fn a_refund_in_dinars_must_be_a_multiple_of_ten_minor_units() {
        let paid = Payment {
            total_minor: 2_600,
            currency: "KWD".parse().unwrap(),
            state: PaymentState::Paid,
            settled_at: Some(WallMs(1)),
            ..samples::payment()
        };
        let refund =
            |minor| start_refund(None, &paid, Some(minor), None, WallMs(2)).map(|it| it.minor);
        assert_eq!([refund(125), refund(120)], [Err(Code::AmountNotRound), Ok(120)]);
    }
}
