//! The amounts of a bill, and the one function that changes them.
//!
//! A bill is split once into tax, commission and the driver's part. A settlement, refund, dispute
//! or write-off only names the new amounts. [`change`] turns the difference into postings and into
//! the amounts of the daybook's row, so the two cannot disagree.
//!
//! Tax and commission follow what the customer pays. The firm bears the fall of the driver's part
//! at first. If that part is still held and the bill was settled, the driver's partition then takes
//! it back in [`earnings`](super::earnings).
//!
//! For example, 24.00 include 4.00 of tax and 4.00 of commission. A refund of 12.00 takes back 2.00
//! of each, and the firm bears 8.00, because the driver keeps their 16.00.

use crate::payments::accounts::{Posting, signed};
use crate::pricing::rounding::scaled_parts;
use proto::record::daybook::Amounts;
use proto::record::payments::{Account, PaymentState};
use proto::record::pricing::fare::{Bill, Breakdown};
use proto::record::{Payment, Refunds};

/// A total with its parts, in minor units.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Price {
    /// It is negative if a bank has taken back what was refunded already.
    pub total_minor: i64,
    pub parts: Breakdown,
}

impl Price {
    /// A payment from before feature level 4 may lack its parts. Then none of them is changed.
    fn new(total_minor: u64, parts: Option<Breakdown>) -> Self {
        Self { total_minor: signed(total_minor), parts: parts.unwrap_or_default() }
    }

    pub fn of_bill(bill: &Bill) -> Self {
        Self::new(bill.total_minor(), Some(bill.breakdown()))
    }

    /// Returns the amount of a payment, whatever its state.
    pub fn of_payment(payment: &Payment) -> Self {
        Self::new(payment.total_minor, payment.breakdown)
    }

    /// Returns what is left of a paid payment after its refunds and disputes.
    pub fn after_refunds(refunds: &Refunds) -> Self {
        let extras_minor = refunds.refunded_extras_minor.unwrap_or(0);
        let returned_minor = refunds.refunded_minor.saturating_add(refunds.disputed_minor);
        Self::new(refunds.paid_minor, refunds.breakdown).reduced(returned_minor, extras_minor)
    }

    /// Returns the price less `minor`, of which `extras_minor` remove extras. The rest comes off
    /// the fare, and off other extras only once no fare is left, because the driver has laid those
    /// out. No part ever rises, and all reach 0 together with the total.
    #[must_use]
    pub fn reduced(self, minor: u64, extras_minor: u64) -> Self {
        debug_assert!(extras_minor <= minor.min(self.parts.extras_minor));
        let total_minor = self.total_minor.saturating_sub_unsigned(minor);
        self.with_total(total_minor, self.parts.extras_minor - extras_minor)
    }

    /// Returns the price with another total, which has at most these extras. Tax and commission
    /// change in proportion to the fare.
    #[must_use]
    pub fn with_total(self, total_minor: i64, extras_max_minor: u64) -> Self {
        let (old_minor, new_minor) =
            (self.total_minor.unsigned_abs(), total_minor.max(0).unsigned_abs());
        Self {
            total_minor,
            parts: scaled_parts(self.parts, old_minor, new_minor, extras_max_minor),
        }
    }
}

/// Returns the parts of what a payer pays in the end. `None` for an uncorrected payment from before
/// feature level 4, whose parts are those of its bill.
pub fn final_parts(payment: &Payment, refunds: Option<&Refunds>) -> Option<Breakdown> {
    match refunds.filter(|refunds| refunds.breakdown.is_some()) {
        Some(refunds) => Some(Price::after_refunds(refunds).parts),
        None if payment.state == PaymentState::WrittenOff => {
            payment.breakdown.map(|_| Breakdown::default())
        }
        None => payment.breakdown,
    }
}

/// Returns the tax of the [`final_parts`].
pub fn tax_minor(payment: &Payment, refunds: Option<&Refunds>) -> Option<u64> {
    final_parts(payment, refunds).map(|parts| parts.tax_minor)
}

/// What a change of a price does to the books.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Change {
    pub postings: [Posting; 3],
    /// The amounts for its row in the daybook.
    pub amounts: Amounts,
}

/// Returns what happens when a price changes. A new bill changes from [`Price::default`].
///
/// `payer` is the account with the customer's money or debt. `bearer` gets the change of the
/// driver's part: `Transfers` passes it on to the driver, and with any other the firm bears it.
pub fn change(before: Price, after: Price, payer: Account, bearer: Account) -> Change {
    let total_minor = after.total_minor - before.total_minor;
    let tax_minor = signed(after.parts.tax_minor) - signed(before.parts.tax_minor);
    let platform_minor = signed(after.parts.platform_minor) - signed(before.parts.platform_minor);
    let rest_minor = total_minor - tax_minor - platform_minor;
    let driver_minor = if bearer == Account::Transfers { rest_minor } else { 0 };
    Change {
        postings: [
            Posting::signed(payer, bearer, rest_minor),
            Posting::signed(payer, Account::Revenue, platform_minor),
            Posting::signed(payer, Account::Tax, tax_minor),
        ],
        amounts: Amounts { total_minor, tax_minor, platform_minor, driver_minor, tip_minor: 0 },
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn price(total_minor: u64, [tax_minor, platform_minor, extras_minor]: [u64; 3]) -> Price {
        Price::new(total_minor, Some(Breakdown { tax_minor, platform_minor, extras_minor }))
    }

    #[test]
    fn removing_a_toll_changes_neither_tax_nor_commission() {
        let with_toll = price(2_900, [400, 400, 500]);
        assert_eq!(with_toll.reduced(500, 500), price(2_400, [400, 400, 0]));
        assert_eq!(with_toll.reduced(1_700, 500), price(1_200, [200, 200, 0]));
    }

    #[test]
    fn an_amount_that_names_no_part_comes_off_the_tolls_last() {
        let with_toll = price(2_900, [400, 400, 500]);
        assert_eq!(with_toll.reduced(1_200, 0), price(1_700, [200, 200, 500]));
        assert_eq!(with_toll.reduced(2_600, 0), price(300, [0, 0, 300]));
    }

    proptest! {
        #[test]
        fn no_part_rises_and_all_end_at_0(
            parts in prop::array::uniform3(0..3_000_u64),
            rest_minor in 0..3_000_u64,
            steps in prop::collection::vec(0..500_u64, 0..30),
        ) {
            let mut now = price(parts.iter().sum::<u64>() + rest_minor, parts);
            let shares = |it: Price| {
                let driver_minor = it.parts.driver_minor(it.total_minor.unsigned_abs());
                [it.parts.tax_minor, it.parts.platform_minor, it.parts.extras_minor, driver_minor]
            };
            for minor in steps.into_iter().chain([u64::MAX]) {
                let next = now.reduced(minor.min(now.total_minor.unsigned_abs()), 0);
                prop_assert!(shares(next).iter().zip(shares(now)).all(|(new, old)| *new <= old));
                now = next;
            }
            prop_assert_eq!(now, Price::default());
        }
    }
}
