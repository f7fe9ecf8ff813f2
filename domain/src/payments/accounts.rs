//! The accounts. Every posting debits one account and credits another, so the sums of a currency
//! are always 0 together.
//!
//! | when | debit | credit |
//! |---|---|---|
//! | a trip with a bill ends | receivable | transfers (driver's part), revenue, tax |
//! | the same on account, by terminal or in cash | invoiced, terminals or transfers | the same |
//! | its driver is released | transfers | held |
//! | that driver has got cash | drivers | transfers |
//! | the fare is collected, or staff release the earnings | held | drivers |
//! | the card is charged | provider | receivable |
//! | the office or the driver gets cash for a debt | payouts, or transfers | receivable |
//! | a late tip, a raise or a late ride is collected | receivable | transfers, revenue, tax |
//! | a sponsor pays their share | invoiced or promotions | the same |
//! | it reaches the driver | transfers | drivers |
//! | the office reduces a bill | corrections, revenue, tax | receivable |
//! | that reduces the earnings, or staff withhold them | held | corrections |
//! | the payment is written off | losses, revenue, tax | receivable |
//! | a refund is confirmed | corrections, revenue, tax | [where the money is](money_account) |
//! | the rider's bank takes money back | losses, revenue, tax | provider |
//! | a driver's balance is adjusted | corrections, or drivers | drivers, or corrections |
//! | a driver has received money, or has paid some in | drivers, or payouts | payouts, or drivers |
//! | a wallet is credited, or debited | funding, or wallets | wallets, or funding |
//! | a wallet pays a bill | wallets | receivable |
//! | that bill is in another region | wallets here, regions there | regions here, receivable there |
//! | the debt of a wallet is written off | losses | wallets |
//! | a friend pays a share | wallets | transfers |
//! | the share reaches the booker | transfers | wallets |
//!
//! [`bill::change`](super::bill::change) makes all postings that name `revenue` and `tax`.
//!
//! Each hash slot has accounts of its own. So a partition needs no record that all its riders and
//! drivers share, and its slots can move to another partition.

use proto::record::payments::{Account, Accounts, Adjustment, AdjustmentKind, Collection};
use proto::record::pricing::fare::Currency;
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

/// Returns the account that owes the total of a new bill. A driver with cash owes it to the firm,
/// and their partition learns that through `Transfers`.
pub const fn payer_account(collection: Collection) -> Account {
    match collection {
        Collection::Account => Account::Invoiced,
        Collection::CASH_PAID => Account::Transfers,
        Collection::TERMINAL => Account::Terminals,
        Collection::External
        | Collection::Card
        | Collection::CASH_DUE
        | Collection::NOT_PAID
        | Collection::Promotion
        | Collection::Wallet => Account::Receivable,
    }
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
        | Collection::Promotion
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
        AdjustmentKind::Tip
        | AdjustmentKind::Raise
        | AdjustmentKind::LateRide
        | AdjustmentKind::Sponsor
        | AdjustmentKind::Reversal => {
            (Posting::new(Account::Transfers, Account::Drivers, minor), change)
        }
        AdjustmentKind::CashKept => {
            (Posting::new(Account::Drivers, Account::Transfers, minor), -change)
        }
        AdjustmentKind::Withhold | AdjustmentKind::Reduction => {
            (Posting::new(Account::Held, Account::Corrections, minor), 0)
        }
    }
}

/// Returns the account that has the money of a paid payment, and from which a refund takes it.
/// `None` for a wallet, whose movements are posted with its balance.
pub const fn money_account(collection: Collection) -> Option<Account> {
    Some(match collection {
        Collection::Wallet => return None,
        Collection::CASH_PAID => Account::Payouts,
        Collection::Account => Account::Invoiced,
        Collection::Promotion => Account::Promotions,
        Collection::TERMINAL => Account::Terminals,
        Collection::External | Collection::Card | Collection::CASH_DUE | Collection::NOT_PAID => {
            Account::Provider
        }
    })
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
