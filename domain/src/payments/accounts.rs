//! The accounts. Every posting debits one account and credits another, so the sums of a currency
//! are always 0 together.
//!
//! | when | debit | credit |
//! |---|---|---|
//! | a trip with a bill ends | receivable | transfers (driver's part), revenue, tax |
//! | its driver is released | transfers | held |
//! | a ride on account ends | invoiced | transfers, revenue, tax |
//! | the fare is collected, or staff release the earnings | held | drivers |
//! | the office reduces a bill | corrections | receivable |
//! | that reduces the earnings, or staff withhold them | held | corrections |
//! | a late tip is collected, like a bill | receivable | transfers |
//! | it reaches the driver | transfers | drivers |
//! | the driver has got cash | transfers | revenue, tax |
//! | that driver is released | drivers | transfers |
//! | a card terminal has taken the fare | terminals | transfers, revenue, tax |
//! | that ride is refunded | corrections | terminals |
//! | the card is charged | provider | receivable |
//! | the rider pays a debt in cash at the office | payouts | receivable |
//! | the payment is written off | losses | receivable |
//! | a refund is confirmed | corrections | provider |
//! | cash, or a ride on account, is refunded | corrections | payouts, or invoiced |
//! | a refund fails later | provider | corrections |
//! | the rider's bank takes money back, or returns it | losses, or provider | provider, or losses |
//! | a driver's balance is adjusted | corrections, or drivers | drivers, or corrections |
//! | a driver has received money | drivers | payouts |
//! | a driver has paid the platform | payouts | drivers |
//! | a wallet is credited, or debited | funding, or wallets | wallets, or funding |
//! | a wallet pays a bill | wallets | receivable |
//! | that ride is refunded | corrections | wallets |
//! | the debt of a wallet is written off | losses | wallets |
//! | a friend pays a share | wallets | transfers |
//! | the share reaches the booker | transfers | wallets |
//!
//! Each hash slot has accounts of its own. So a partition needs no record that all its riders and
//! drivers share, and its slots can move to another partition.

use proto::record::payments::{Account, Accounts, Adjustment, AdjustmentKind, Collection};
use proto::record::pricing::fare::{Bill, Currency, Fare};
use proto::record::rides::trip::Earned;

/// An amount that is debited to one account and credited to another.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Posting {
    /// The account whose sum rises.
    pub debit: Account,
    /// The account whose sum falls.
    pub credit: Account,
    /// The amount, in minor units.
    pub minor: u64,
}

impl Posting {
    pub const fn new(debit: Account, credit: Account, minor: u64) -> Self {
        Self { debit, credit, minor }
    }

    /// Returns a posting that goes the other way if the amount is negative.
    pub const fn signed(debit: Account, credit: Account, minor: i64) -> Self {
        if minor >= 0 {
            Self::new(debit, credit, minor.unsigned_abs())
        } else {
            Self::new(credit, debit, minor.unsigned_abs())
        }
    }
}

/// Posts an amount.
pub fn post(accounts: &mut Accounts, currency: Currency, posting: Posting) {
    let Posting { debit, credit, minor } = posting;
    let minor = signed(minor); // both accounts get the same amount
    add(accounts, debit, currency, minor);
    add(accounts, credit, currency, -minor);
}

/// Converts an amount. No currency has larger ones than the limit.
pub(crate) fn signed(minor: u64) -> i64 {
    i64::try_from(minor).unwrap_or(i64::MAX)
}

/// Adds the sums of other accounts.
pub fn merge(accounts: &mut Accounts, other: &Accounts) {
    for ((account, currency), minor) in &other.sums {
        add(accounts, *account, *currency, *minor);
    }
}

/// An account without a balance is left out.
fn add(accounts: &mut Accounts, account: Account, currency: Currency, minor: i64) {
    let sum = accounts.sums.entry((account, currency)).or_default();
    // Even after an overflow, the sums are 0 together.
    *sum = sum.wrapping_add(minor);
    if *sum == 0 {
        accounts.sums.remove(&(account, currency));
    }
}

/// Returns the postings of a new bill. `payer` is the account that owes its total: `Receivable`,
/// `Invoiced`, `Terminals`, or `Transfers` if the driver has got cash.
pub fn bill_postings(bill: &Bill, payer: Account) -> [Posting; 3] {
    let (revenue_minor, tax_minor) = match bill {
        Bill::Ride { fare: Fare { platform_minor, tax_minor, .. }, .. } => {
            (*platform_minor, *tax_minor)
        }
        Bill::Cancellation { .. } | Bill::NoShow { .. } => (0, 0),
    };
    [
        Posting::new(payer, Account::Transfers, bill.driver_minor()),
        Posting::new(payer, Account::Revenue, revenue_minor),
        Posting::new(payer, Account::Tax, tax_minor),
    ]
}

/// Returns the posting of a driver's release, and the change of the driver's balance. Earnings by
/// card are held. A driver with cash owes what belongs to others. `None` if others collect the
/// fare.
pub fn release_posting(earned: &Earned) -> Option<(Posting, i64)> {
    let Earned { total_minor, driver_minor, collection, .. } = *earned;
    match collection {
        Collection::External | Collection::CASH_DUE => None,
        Collection::Card
        | Collection::NOT_PAID
        | Collection::Account
        | Collection::Wallet
        | Collection::TERMINAL => {
            Some((Posting::new(Account::Transfers, Account::Held, driver_minor), 0))
        }
        Collection::CASH_PAID => {
            let owed_minor = total_minor.saturating_sub(driver_minor);
            let posting = Posting::new(Account::Drivers, Account::Transfers, owed_minor);
            Some((posting, -signed(owed_minor)))
        }
    }
}

/// Returns the posting of an adjustment, and the change of the driver's balance.
pub fn adjustment_posting(adjustment: &Adjustment) -> (Posting, i64) {
    let minor = adjustment.minor;
    let change = signed(minor);
    match adjustment.kind {
        AdjustmentKind::Credit => {
            (Posting::new(Account::Corrections, Account::Drivers, minor), change)
        }
        AdjustmentKind::Debit => {
            (Posting::new(Account::Drivers, Account::Corrections, minor), -change)
        }
        AdjustmentKind::Payout => {
            (Posting::new(Account::Drivers, Account::Payouts, minor), -change)
        }
        AdjustmentKind::Deposit => {
            (Posting::new(Account::Payouts, Account::Drivers, minor), change)
        }
        AdjustmentKind::Release => (Posting::new(Account::Held, Account::Drivers, minor), change),
        AdjustmentKind::Tip => (Posting::new(Account::Transfers, Account::Drivers, minor), change),
        AdjustmentKind::Withhold | AdjustmentKind::Reduction => {
            (Posting::new(Account::Held, Account::Corrections, minor), 0)
        }
    }
}

/// Returns the posting of a refund. The money goes back the way that it came. `None` for a wallet,
/// whose movements are posted with its balance.
pub const fn refund_posting(collection: Collection, minor: u64) -> Option<Posting> {
    let source = match collection {
        Collection::Wallet => return None,
        Collection::CASH_PAID => Account::Payouts,
        Collection::Account => Account::Invoiced,
        Collection::TERMINAL => Account::Terminals,
        Collection::External | Collection::Card | Collection::CASH_DUE | Collection::NOT_PAID => {
            Account::Provider
        }
    };
    Some(Posting::new(Account::Corrections, source, minor))
}

/// Returns the posting that changes what has gone back to a payer. `account` bears that cost.
pub fn correction_posting(account: Account, before_minor: u64, after_minor: u64) -> Posting {
    let minor = before_minor.abs_diff(after_minor);
    if after_minor > before_minor {
        Posting::new(account, Account::Provider, minor)
    } else {
        Posting::new(Account::Provider, account, minor)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    const ACCOUNTS: [Account; 10] = [
        Account::Receivable,
        Account::Transfers,
        Account::Revenue,
        Account::Tax,
        Account::Drivers,
        Account::Provider,
        Account::Losses,
        Account::Corrections,
        Account::Payouts,
        Account::Held,
    ];

    #[test]
    fn a_driver_with_cash_owes_what_is_not_theirs() {
        let change = |collection| {
            let currency = "EUR".parse().unwrap();
            let earned = Earned { currency, total_minor: 642, driver_minor: 480, collection };
            release_posting(&earned).map(|(_, change)| change)
        };
        assert_eq!(
            (change(Collection::Card), change(Collection::CASH_PAID)),
            (Some(0), Some(-162))
        );
        assert_eq!((change(Collection::NOT_PAID), change(Collection::External)), (Some(0), None));
    }

    proptest! {
        #[test]
        fn the_sums_of_a_currency_are_0_together(
            postings in prop::collection::vec((0..10_usize, 0..10_usize, any::<u64>(), any::<bool>()), 0..50)
        ) {
            let mut accounts = Accounts::default();
            for (debit, credit, minor, euros) in postings {
                let currency = if euros { "EUR" } else { "USD" }.parse().unwrap();
                post(&mut accounts, currency, Posting::new(ACCOUNTS[debit], ACCOUNTS[credit], minor));
            }
            for currency in ["EUR", "USD"] {
                let currency: Currency = currency.parse().unwrap();
                let own = accounts.sums.iter().filter(|((_, of), _)| *of == currency);
                let total = own.fold(0_i64, |total, (_, sum)| total.wrapping_add(*sum));
                prop_assert_eq!(total, 0);
            }
        }
    }
}
