//! How riders paid, and how long it took.

use crate::stats::Distribution;
use api::PaymentStatus;
use proto::PaymentId;
use serde::Serialize;
use sim_harness::history::Observation;
use sim_harness::payments::WaitingBillStats;
use sim_harness::payments::records::PaymentsAtEnd;
use std::collections::BTreeSet;

/// The payments of a run.
#[derive(Debug, Clone, Default, PartialEq, Serialize)]
pub struct PaymentStats {
    /// Payments whose card was charged.
    pub paid: usize,
    pub cash: usize,
    /// Payments that were not paid by the end.
    pub unpaid: usize,
    /// Declined attempts.
    pub declines: u64,
    pub refunds: usize,
    /// Time from the end of a trip until its payment was paid, in milliseconds. Leaves out bills
    /// that waited for a decision, which takes as long as people do.
    pub paid_after_ms: Distribution,
    /// Like `paid_after_ms`, for payments without a fault of the provider or a decline.
    pub smooth_ms: Distribution,
    pub waiting: WaitingBillStats,
}

impl PaymentStats {
    /// Computes the figures.
    pub fn of(observations: &[Observation], at_end: &PaymentsAtEnd) -> Self {
        let waited = at_end.waited(observations);
        let charges = at_end.statement.charges.iter();
        let smooth = charges.filter(|line| !line.was_declined && !line.was_disturbed);
        let smooth: BTreeSet<PaymentId> = smooth.filter_map(|line| line.payment).collect();
        let mut all_ms = Vec::new();
        let mut smooth_ms = Vec::new();
        let charged: BTreeSet<PaymentId> =
            at_end.statement.charges.iter().filter_map(|line| line.payment).collect();
        let mut paid = 0;
        let mut cash = 0;
        let mut unpaid = 0;
        for (id, payment) in at_end.payments.iter().filter_map(|(id, read)| Some((id, read.is()?)))
        {
            if id.is_tip() || at_end.settled_minor(*id) == Some(0) {
                continue;
            }
            if payment.status != PaymentStatus::Paid {
                unpaid += 1;
                continue;
            }
            if !charged.contains(id) {
                cash += 1;
                continue;
            }
            paid += 1;
            if waited.contains(id) {
                continue;
            }
            // Both times come from leaders, whose clocks may differ.
            let settled_ms = payment.settled_at_ms.unwrap_or(payment.opened_at_ms);
            let took_ms = settled_ms.saturating_sub(payment.opened_at_ms) as f64;
            all_ms.push(took_ms);
            if smooth.contains(id) {
                smooth_ms.push(took_ms);
            }
        }
        Self {
            paid,
            cash,
            unpaid,
            declines: at_end.statement.declines,
            refunds: at_end.statement.refunds.len(),
            paid_after_ms: Distribution::of(all_ms),
            smooth_ms: Distribution::of(smooth_ms),
            waiting: WaitingBillStats::of(observations, at_end),
        }
    }

    /// Returns the rows of a table.
    pub(crate) fn rows(&self) -> [[String; 2]; 3] {
        let Self { paid, cash, unpaid, declines, refunds, paid_after_ms, smooth_ms, waiting } =
            self;
        let unpaid = if *unpaid > 0 { format!(", {unpaid} not paid") } else { String::new() };
        let s = |ms: f64| ms / 1000.0;
        let Distribution { p50, p99, max, .. } = paid_after_ms;
        [
            [
                "payments".to_owned(),
                format!(
                    "{paid} by card, {cash} in cash{unpaid}; {declines} attempts declined, {refunds} \
                     refunds"
                ),
            ],
            [
                "end of a trip to PAID".to_owned(),
                format!(
                    "p50 {:.2} s, p99 {:.2} s, max {:.2} s; p99 {:.2} s without faults and declines",
                    s(*p50),
                    s(*p99),
                    s(*max),
                    s(smooth_ms.p99)
                ),
            ],
            waiting.row(),
        ]
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use api::Payment;
    use proto::{Slot, TripId, WallMs};
    use sim_harness::history::Read;
    use sim_harness::money::Money;
    use sim_harness::payments::records::{ChargeLine, sample_payment};

    #[test]
    fn payments_with_and_without_faults_have_their_own_times() {
        let mut at_end = PaymentsAtEnd::default();
        for (n, status, took_ms, smooth) in [
            (1, PaymentStatus::Paid, 300, true),
            (2, PaymentStatus::Paid, 9_000, false),
            (3, PaymentStatus::Failed, 0, false),
            (4, PaymentStatus::Paid, 0, false),
            (5, PaymentStatus::Paid, 1_818_000, true),
        ] {
            let trip_id = TripId::generate(Slot(1), WallMs(1), n);
            let payment_id = PaymentId::of(trip_id);
            let payment = Payment {
                opened_at_ms: 1_000,
                settled_at_ms: (took_ms > 0).then_some(1_000 + took_ms),
                review_reason: (n == 5).then_some(api::ReviewReason::Unknown),
                ..sample_payment(payment_id, status)
            };
            at_end.payments.insert(payment_id, Read::Is(payment));
            if n == 4 {
                continue; // paid in cash
            }
            let money = Money { minor: 1, currency: "EUR".into() };
            let payment = Some(payment_id);
            let (intent, was_disturbed) = (String::new(), !smooth);
            let line =
                ChargeLine { payment, intent, money, at_ms: 1, was_declined: false, was_disturbed };
            at_end.statement.charges.push(line);
        }
        let figures = PaymentStats::of(&[], &at_end);
        assert_eq!((figures.paid, figures.cash, figures.unpaid), (3, 1, 1));
        assert_eq!((figures.paid_after_ms.max, figures.smooth_ms.max), (9_000.0, 300.0));
        let [payments, times, _] = figures.rows();
        assert!(payments[1].starts_with("3 by card, 1 in cash, 1 not paid; "), "{payments:?}");
        assert!(times[1].contains("max 9.00 s; p99 0.30 s without"), "{times:?}");
    }
}
