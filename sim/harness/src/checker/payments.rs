//! The invariants of payments. The evidence is what clients saw, the records at the end, and the
//! provider's statement.
//!
//! 1. **Once.** The provider has charged each payment at most once. The amount is the total in the
//!    response that ended the trip, or what the office has settled it for, or the late tip that the
//!    payer gave.
//! 2. **Owed.** Each charge belongs to a trip with a bill.
//! 3. **Agreed.** At the end no payment is under way. A payment is paid exactly if the provider has
//!    charged it or the driver got cash, and never both. `hansom payments reconcile` finds no
//!    difference.
//! 4. **Refunded.** The provider has made exactly the refunds that the cluster confirmed.
//! 5. **Balanced.** The accounts of each partition sum to zero in every response. At the end
//!    nothing is on its way to a driver, `provider` is what the provider says, and `invoiced` is
//!    what the rides on account cost.
//! 6. **Earned.** A driver's balance and held earnings are the sum of their parts of all trips,
//!    less the cash that they got. A settlement reduces a part in proportion, and a collected tip
//!    adds to it.
//! 7. **Blocked.** After a failed fare, the rider's own next booking is refused until the card is
//!    charged or the office waives the fare. The desk may still book for them, if they pay in
//!    cash.
//! 8. **Decided.** The first decision about a waiting bill wins. An acknowledged settlement is
//!    final, no objection is accepted after a decision, and an acknowledged objection stops the
//!    timer.
//! 9. **Timely.** A card is charged within [`CHARGE_WITHIN_MS`] of the trip's end, unless the bill
//!    waits for a decision or the card is declined.

use super::Violation;
use crate::history::{
    Observation, Operation, PaymentObservation, PaymentRequest, PaymentRequests, Read,
};
use crate::money::{Money, Sums};
use crate::payments::records::{Earnings, PaymentsAtEnd, RefundLine, total};
use api::PaymentStatus;
use proto::{PaymentId, RiderId};
use serde::Serialize;
use std::collections::{BTreeMap, BTreeSet};

/// An invariant of payments.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum PaymentInvariant {
    /// Each payment is charged at most once.
    Once,
    /// Each charge belongs to a bill.
    Owed,
    /// Cluster and provider agree.
    Agreed,
    /// Only confirmed refunds were made.
    Refunded,
    /// The accounts sum to zero.
    Balanced,
    /// Drivers have what they earned.
    Earned,
    /// Riders with debts do not book.
    Blocked,
    /// The first decision about a waiting bill wins.
    Decided,
    /// No charge is stuck.
    Timely,
}

impl PaymentInvariant {
    /// The name in reports.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Once => "charged once",
            Self::Owed => "charged what is owed",
            Self::Agreed => "payments agreed",
            Self::Refunded => "refunded as confirmed",
            Self::Balanced => "accounts balanced",
            Self::Earned => "drivers paid",
            Self::Blocked => "debtors blocked",
            Self::Decided => "first decision wins",
            Self::Timely => "charged in time",
        }
    }
}

/// The provider charges a card a moment before the cluster knows of it. Both times come from one
/// clock, but one of them is rounded.
const CLOCK_ROUNDING_SLACK_MS: u64 = 100;

/// The time from the end of a trip to its charge, with all faults. The longest ones last 40 s in
/// the cluster and 30 s at the provider, and each lost response adds a timeout.
pub const CHARGE_WITHIN_MS: u64 = 180_000;

struct Violations(Vec<Violation>);

impl Violations {
    fn add(&mut self, rule: PaymentInvariant, what: impl Into<String>) {
        self.0.push(Violation::Payment { rule, what: what.into() });
    }
}

/// Checks the payments of a run. Returns the violations sorted, without duplicates.
pub fn check_payments(observations: &[Observation], at_end: &PaymentsAtEnd) -> Vec<Violation> {
    let mut found = Violations(Vec::new());
    charges_are_owed_and_made_once(observations, at_end, &mut found);
    cluster_and_provider_agree(observations, at_end, &mut found);
    refunds_are_those_confirmed(observations, at_end, &mut found);
    accounts_are_balanced(observations, at_end, &mut found);
    drivers_have_what_they_earned(at_end, &mut found);
    debtors_do_not_book(observations, at_end, &mut found);
    requests_decide_payments(observations, at_end, &mut found);
    charges_are_timely(observations, at_end, &mut found);
    let Violations(mut found) = found;
    found.sort_unstable();
    found.dedup();
    found
}

fn payments(observations: &[Observation]) -> impl Iterator<Item = (u64, &PaymentObservation)> {
    observations.iter().filter_map(|Observation { at_ms, operation }| {
        let Operation::Payment(operation) = operation else { return None };
        Some((*at_ms, operation))
    })
}

fn charges_are_owed_and_made_once(
    observations: &[Observation],
    at_end: &PaymentsAtEnd,
    found: &mut Violations,
) {
    let mut told: BTreeMap<PaymentId, &Money> = BTreeMap::new();
    for (_, what) in payments(observations) {
        if let PaymentObservation::Billed { trip, total } = what {
            told.insert(PaymentId::of(*trip), total);
        }
    }
    let mut charged: BTreeSet<PaymentId> = BTreeSet::new();
    for line in &at_end.statement.charges {
        let money = &line.money;
        let Some(payment) = line.payment else {
            found.add(
                PaymentInvariant::Owed,
                format!("{} over {money} names no payment", line.intent),
            );
            continue;
        };
        if !charged.insert(payment) {
            found.add(
                PaymentInvariant::Once,
                format!("{payment} was charged again by {}", line.intent),
            );
        }
        if let Some(told) = told.get(&payment)
            && at_end.settled_minor(payment).is_none()
            && *told != money
        {
            let what = format!("{payment} was charged {money}, but the trip ended with {told}");
            found.add(PaymentInvariant::Once, what);
        }
        match at_end.due(payment) {
            Some(bill) if bill == *money => {}
            Some(bill) => {
                let what = format!("{payment} was charged {money}, but the bill is {bill}");
                found.add(PaymentInvariant::Owed, what);
            }
            None => {
                let what = format!("{payment} was charged {money}, but its trip has no bill");
                found.add(PaymentInvariant::Owed, what);
            }
        }
    }
}

fn charges_are_timely(
    observations: &[Observation],
    at_end: &PaymentsAtEnd,
    found: &mut Violations,
) {
    let mut billed_ms = BTreeMap::new();
    for (at_ms, what) in payments(observations) {
        if let PaymentObservation::Billed { trip, .. } = what {
            billed_ms.insert(PaymentId::of(*trip), at_ms);
        }
    }
    let waited = at_end.waited(observations);
    for line in at_end.statement.charges.iter().filter(|line| !line.was_declined) {
        let Some(payment) = line.payment.filter(|id| !waited.contains(id)) else { continue };
        let took_ms = billed_ms.get(&payment).map_or(0, |at_ms| line.at_ms.saturating_sub(*at_ms));
        if took_ms > CHARGE_WITHIN_MS {
            let what = format!("{payment} was charged {took_ms} ms after the end of its trip");
            found.add(PaymentInvariant::Timely, what);
        }
    }
}

/// Compares payments with what was requested. The other checks can then rely on settled amounts and
/// tips.
fn requests_decide_payments(
    observations: &[Observation],
    at_end: &PaymentsAtEnd,
    found: &mut Violations,
) {
    let mut requests = PaymentRequests::by_payment(observations);
    for (id, read) in &at_end.payments {
        let PaymentRequests { sent, late, acked } = requests.remove(id).unwrap_or_default();
        let rule = if id.is_tip() { PaymentInvariant::Once } else { PaymentInvariant::Decided };
        let mut add = |what: &str| found.add(rule, format!("{id} {what}"));
        let minor = if id.is_tip() {
            read.is().map(|tip| tip.total_minor)
        } else {
            at_end.settled_minor(*id)
        };
        if let Some(acked_minor) = acked.iter().find_map(|it| it.minor())
            && minor != Some(acked_minor)
        {
            add(&format!("is not for the acknowledged {acked_minor}"));
        } else if let Some(minor) = minor
            && sent.iter().all(|it| it.minor() != Some(minor))
        {
            add(&format!("is for {minor}, which nobody requested"));
        }
        if acked.contains(&PaymentRequest::Object) {
            let is_decided = read.is().is_some_and(|bill| bill.status != PaymentStatus::Waiting);
            if late.contains(&PaymentRequest::Object) {
                add("took an objection after it was decided");
            } else if is_decided && minor.is_none() && !sent.contains(&PaymentRequest::Pay) {
                add("was charged despite an objection");
            }
        }
    }
}

fn cluster_and_provider_agree(
    observations: &[Observation],
    at_end: &PaymentsAtEnd,
    found: &mut Violations,
) {
    let charged: BTreeSet<PaymentId> =
        at_end.statement.charges.iter().filter_map(|line| line.payment).collect();
    let mut cash: BTreeSet<PaymentId> = BTreeSet::new();
    for (_, what) in payments(observations) {
        if let PaymentObservation::Cash { trip } = what {
            cash.insert(PaymentId::of(*trip));
        }
    }
    for id in charged.intersection(&cash) {
        found.add(PaymentInvariant::Once, format!("{id} was charged, but the driver got cash"));
    }
    for (id, read) in &at_end.payments {
        let payment = match read {
            Read::Is(payment) => payment,
            // The request may have been refused.
            Read::Missing(_) if id.is_tip() => continue,
            Read::Missing(why) => {
                found.add(PaymentInvariant::Agreed, format!("{id} is missing ({why})"));
                continue;
            }
            Read::NoResponse => {
                found.0.push(Violation::Unreadable { record: id.to_string() });
                continue;
            }
        };
        let paid = payment.status == PaymentStatus::Paid;
        // The tip for a ride on account comes from the card.
        let is_invoiced = at_end.invoiced.contains(&id.trip()) && !id.is_tip();
        if is_invoiced || at_end.prepaid.contains(&id.trip()) {
            let is_waived = at_end.settled_minor(*id) == Some(0);
            if !(paid || is_waived) || charged.contains(id) {
                found.add(
                    PaymentInvariant::Agreed,
                    format!("{id} is on account or prepaid, but {:?} or charged", payment.status),
                );
            }
        } else if payment.status == PaymentStatus::Processing {
            found.add(PaymentInvariant::Agreed, format!("{id} is still under way"));
        } else if paid != (charged.contains(id) || cash.contains(id)) {
            let why = match (paid, cash.contains(id)) {
                (true, _) => "the card was not charged",
                (false, true) => "the driver got cash",
                (false, false) => "the card was charged",
            };
            let what = format!("{id} has status {:?}, but {why}", payment.status);
            found.add(PaymentInvariant::Agreed, what);
        }
    }
    for difference in &at_end.differences {
        found.add(PaymentInvariant::Agreed, format!("reconcile: {difference}"));
    }
}

fn refunds_are_those_confirmed(
    observations: &[Observation],
    at_end: &PaymentsAtEnd,
    found: &mut Violations,
) {
    let mut made: BTreeMap<(PaymentId, u16), &RefundLine> = BTreeMap::new();
    for line in &at_end.statement.refunds {
        let Some((payment, number)) = line.payment.zip(line.number) else {
            let what = format!("a refund of {} names no payment or no number", line.money);
            found.add(PaymentInvariant::Refunded, what);
            continue;
        };
        if made.insert((payment, number), line).is_some() {
            found.add(
                PaymentInvariant::Refunded,
                format!("refund {number} of {payment} was made twice"),
            );
        }
    }
    // Without a final response, the refund may have been made.
    let mut unknown: BTreeSet<PaymentId> = BTreeSet::new();
    let mut confirmed: BTreeSet<(PaymentId, u16)> = BTreeSet::new();
    for (_, what) in payments(observations) {
        match what {
            PaymentObservation::RefundUnsettled { payment } => {
                unknown.insert(*payment);
            }
            PaymentObservation::Refunded { payment, number, minor } => {
                confirmed.insert((*payment, *number));
                let is_it = |line: &&RefundLine| {
                    (line.payment, line.number) == (Some(*payment), Some(*number))
                };
                let failed_later = || at_end.statement.failed_refunds.iter().find(is_it);
                let line = made.get(&(*payment, *number)).copied().or_else(failed_later);
                let has = line.map(|line| line.money.minor);
                if has != Some(*minor) {
                    let has = has.map_or("nothing".to_owned(), |has| has.to_string());
                    let what = format!(
                        "refund {number} of {payment} over {minor}: the provider has {has}"
                    );
                    found.add(PaymentInvariant::Refunded, what);
                }
            }
            PaymentObservation::Billed { .. }
            | PaymentObservation::Cash { .. }
            | PaymentObservation::Failed { .. }
            | PaymentObservation::DebtIgnored { .. }
            | PaymentObservation::Waiting { .. }
            | PaymentObservation::Requested { .. }
            | PaymentObservation::Acked { .. }
            | PaymentObservation::Unbalanced { .. } => {}
        }
    }
    for (payment, number) in made.keys() {
        if !confirmed.contains(&(*payment, *number)) && !unknown.contains(payment) {
            let what = format!("refund {number} of {payment} was made, but never confirmed");
            found.add(PaymentInvariant::Refunded, what);
        }
    }
    // What the cluster shows must be the sum of what was made.
    let sums = at_end.statement.refunded();
    for (id, read) in &at_end.payments {
        let made = sums.get(id).copied().unwrap_or(0);
        if let Some(payment) = read.is()
            && payment.refunded_minor != made
        {
            let shown = payment.refunded_minor;
            let what = format!("{id} shows refunds of {shown}, but the provider made {made}");
            found.add(PaymentInvariant::Refunded, what);
        }
    }
}

fn accounts_are_balanced(
    observations: &[Observation],
    at_end: &PaymentsAtEnd,
    found: &mut Violations,
) {
    for (at_ms, what) in payments(observations) {
        if let PaymentObservation::Unbalanced { what } = what {
            found.add(PaymentInvariant::Balanced, format!("{what}, at {at_ms} ms"));
        }
    }
    let Some(accounts) = &at_end.accounts else {
        found.0.push(Violation::Unreadable { record: "the accounts of all partitions".into() });
        return;
    };
    let on_the_way = total(accounts, "transfers");
    if !on_the_way.is_zero() {
        let what =
            format!("{on_the_way} have left trips or wallets, but reached no driver or booker");
        found.add(PaymentInvariant::Balanced, what);
    }
    let mut billed = Sums::default();
    at_end
        .invoiced
        .iter()
        .filter_map(|trip| at_end.bills.get(trip))
        .for_each(|bill| billed.credit(bill));
    let invoiced = total(accounts, "invoiced");
    if invoiced != billed {
        let what =
            format!("account `invoiced` has {invoiced}, but the rides on account cost {billed}");
        found.add(PaymentInvariant::Balanced, what);
    }
    let expected = at_end.statement.balance();
    let has = total(accounts, "provider");
    if has != expected {
        let what = format!("account `provider` has {has}, but the provider says {expected}");
        found.add(PaymentInvariant::Balanced, what);
    }
}

fn drivers_have_what_they_earned(at_end: &PaymentsAtEnd, found: &mut Violations) {
    for (driver, read) in &at_end.drivers {
        let Some(money) = read.is() else {
            found.0.push(Violation::Unreadable { record: format!("the balance of {driver}") });
            continue;
        };
        let Earnings { earned, balances } = money;
        if earned != balances {
            let what = format!("driver {driver} earned {earned}, but has {balances}");
            found.add(PaymentInvariant::Earned, what);
        }
    }
}

/// A payment that was shown as failed, until the card was charged.
struct Debt {
    payment: PaymentId,
    since_ms: u64,
    until_ms: u64,
}

fn debtors_do_not_book(
    observations: &[Observation],
    at_end: &PaymentsAtEnd,
    found: &mut Violations,
) {
    let mut charged: BTreeMap<PaymentId, u64> = BTreeMap::new();
    for line in &at_end.statement.charges {
        charged.extend(line.payment.map(|payment| (payment, line.at_ms)));
    }
    let mut debts: BTreeMap<RiderId, Vec<Debt>> = BTreeMap::new();
    let mut exempt = BTreeSet::new();
    for (since_ms, operation) in payments(observations) {
        if let PaymentObservation::DebtIgnored { booking } = operation {
            exempt.insert(booking);
        }
        if let PaymentObservation::Failed { payment, rider } = *operation
            && !payment.is_tip()
            && at_end.settled_minor(payment) != Some(0)
        {
            let until_ms = charged.get(&payment).copied().unwrap_or(u64::MAX);
            debts.entry(rider).or_default().push(Debt { payment, since_ms, until_ms });
        }
    }
    for Observation { at_ms, operation } in observations {
        let Operation::BookingAcked { booking, rider, sent_ms } = operation else { continue };
        let blocks = |debt: &&Debt| {
            !exempt.contains(booking)
                && *sent_ms > debt.since_ms
                && at_ms.saturating_add(CLOCK_ROUNDING_SLACK_MS) < debt.until_ms
        };
        for Debt { payment, .. } in debts.get(rider).into_iter().flatten().filter(blocks) {
            let operation = format!("rider {rider} got booking {booking} while {payment} was due");
            found.add(PaymentInvariant::Blocked, operation);
        }
    }
}

#[cfg(test)]
mod tests;
