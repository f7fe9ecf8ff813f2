//! What became of the bills that waited, and how many tips came after a ride.

use crate::history::{Observation, PaymentRequest, PaymentRequests, Read};
use crate::payments::records::PaymentsAtEnd;
use api::PaymentStatus;
use serde::{Deserialize, Serialize};
use std::ops::AddAssign;

/// The waiting bills of a run by outcome, and its late tips.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct WaitingBillStats {
    /// Bills that their payer agreed to in full.
    pub paid: usize,
    /// Bills that the office settled for a part.
    pub reduced: usize,
    /// Bills that the office settled for nothing.
    pub waived: usize,
    /// Bills that the timer decided.
    pub after_notice: usize,
    /// Acknowledged objections. Their bills also count under their outcome.
    pub objections: usize,
    /// Decisions that were not acknowledged, usually because another one came first.
    pub lost_races: usize,
    /// Late tips that were collected.
    pub tips: usize,
}

impl WaitingBillStats {
    /// Computes the figures.
    pub fn of(observations: &[Observation], at_end: &PaymentsAtEnd) -> Self {
        let mut stats = Self::default();
        for (id, PaymentRequests { sent, acked, .. }) in PaymentRequests::by_payment(observations) {
            let Some(payment) = at_end.payments.get(&id).and_then(Read::is) else { continue };
            if id.is_tip() {
                stats.tips += usize::from(payment.status == PaymentStatus::Paid);
                continue;
            }
            stats.objections += usize::from(acked.contains(&PaymentRequest::Object));
            stats.lost_races += sent.len() - acked.len();
            match at_end.settled_minor(id) {
                Some(0) => stats.waived += 1,
                Some(_) => stats.reduced += 1,
                None if acked.contains(&PaymentRequest::Pay) => stats.paid += 1,
                None => stats.after_notice += usize::from(payment.status != PaymentStatus::Waiting),
            }
        }
        stats
    }

    /// Returns the row of a table.
    pub fn row(&self) -> [String; 2] {
        let Self { paid, reduced, waived, after_notice, objections, lost_races, tips } = self;
        let figures = format!(
            "{paid} paid, {reduced} reduced, {waived} waived, {after_notice} charged after notice; \
             {objections} objections, {lost_races} lost races; {tips} late tips"
        );
        ["waiting bills, tips".to_owned(), figures]
    }
}

impl AddAssign for WaitingBillStats {
    fn add_assign(&mut self, other: Self) {
        self.paid += other.paid;
        self.reduced += other.reduced;
        self.waived += other.waived;
        self.after_notice += other.after_notice;
        self.objections += other.objections;
        self.lost_races += other.lost_races;
        self.tips += other.tips;
    }
}
