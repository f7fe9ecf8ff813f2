//! What the cluster and the provider have about payments at the end of a run: the evidence for the
//! invariants of [`crate::checker::payments`].

use crate::history::{Observation, PaymentRequests, Read};
use crate::money::{Money, Sums};
use crate::payments::{Account, DisputeStatus};
use api::{Accounts, PartitionAccounts, Payment, PaymentStatus};
use proto::units::WallMs;
use proto::{DriverId, PaymentId, RegionId, TripId};
use std::collections::{BTreeMap, BTreeSet};

/// The money of a driver.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Earnings {
    /// The sums of the driver's parts of all past trips as settled, with late tips, less the cash
    /// that they got.
    pub earned: Sums,
    /// The balances, with what is held.
    pub balances: Sums,
}

/// A successful charge of the provider.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ChargeLine {
    /// The payment, if the merchant named one.
    pub payment: Option<PaymentId>,
    /// The provider's reference.
    pub intent: String,
    pub money: Money,
    /// When the card was charged, in milliseconds of the run.
    pub at_ms: u64,
    /// Whether an attempt was declined, so that the charge had to wait for the payer.
    pub was_declined: bool,
    /// Whether a request about it met a fault of the provider.
    pub was_disturbed: bool,
}

/// A refund of the provider.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RefundLine {
    /// The payment, if the merchant named one.
    pub payment: Option<PaymentId>,
    /// The number of the refund, if the merchant named one.
    pub number: Option<u16>,
    pub money: Money,
}

/// Everything that the provider has charged and refunded.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Statement {
    pub charges: Vec<ChargeLine>,
    pub refunds: Vec<RefundLine>,
    /// The refunds that have failed after they had succeeded.
    pub failed_refunds: Vec<RefundLine>,
    /// What banks have taken back, in disputes that are open or lost.
    pub disputed: BTreeMap<PaymentId, Money>,
    /// Number of declined attempts.
    pub declines: u64,
}

impl Statement {
    /// Reads an account. `run_ms` converts a wall time to milliseconds of the run, and `disturbed`
    /// says whether a payment met a fault.
    pub fn of(
        account: &Account,
        run_ms: impl Fn(WallMs) -> u64,
        disturbed: impl Fn(&str) -> bool,
    ) -> Self {
        let mut statement = Self::default();
        let payment = |text: Option<&String>| text.and_then(|text| text.parse().ok());
        let money = |minor, currency: &str| Money { minor, currency: currency.to_uppercase() };
        for intent in account.intents() {
            statement.declines += u64::from(intent.declines);
            let Some(charge) = &intent.charge else { continue };
            let named = intent.metadata.get("payment");
            statement.charges.push(ChargeLine {
                payment: payment(named),
                intent: intent.id.clone(),
                money: money(intent.amount, &intent.currency),
                at_ms: run_ms(charge.at),
                was_declined: intent.declines > 0,
                was_disturbed: named.is_some_and(|named| disturbed(named)),
            });
        }
        for refund in account.refunds() {
            let list = if refund.has_failed {
                &mut statement.failed_refunds
            } else {
                &mut statement.refunds
            };
            list.push(RefundLine {
                payment: payment(refund.metadata.get("payment")),
                number: refund.metadata.get("refund").and_then(|number| number.parse().ok()),
                money: money(refund.amount, &refund.currency),
            });
        }
        let withdrawn = account.disputes().filter(|dispute| dispute.status != DisputeStatus::Won);
        for intent in withdrawn.filter_map(|dispute| account.intent(&dispute.intent).ok()) {
            let amount = money(intent.amount, &intent.currency);
            statement
                .disputed
                .extend(payment(intent.metadata.get("payment")).map(|id| (id, amount)));
        }
        statement
    }

    /// Returns the charges less the refunds and disputes.
    pub fn balance(&self) -> Sums {
        let mut sums = Sums::default();
        self.charges.iter().for_each(|line| sums.credit(&line.money));
        self.refunds.iter().for_each(|line| sums.debit(&line.money));
        self.disputed.values().for_each(|money| sums.debit(money));
        sums
    }

    /// Returns what was refunded of each payment.
    pub fn refunded(&self) -> BTreeMap<PaymentId, u64> {
        let mut sums: BTreeMap<PaymentId, u64> = BTreeMap::new();
        for line in &self.refunds {
            if let Some(payment) = line.payment {
                *sums.entry(payment).or_default() += line.money.minor;
            }
        }
        sums
    }
}

/// All records about payments at the end.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct PaymentsAtEnd {
    /// The bill of each ended trip, by the drivers' past trips.
    pub bills: BTreeMap<TripId, Money>,
    /// The trips among these that are paid by invoice.
    pub invoiced: BTreeSet<TripId>,
    /// Those that are paid from a wallet.
    pub prepaid: BTreeSet<TripId>,
    /// The tolls in each bill that was settled or refunded, in minor units.
    pub extras: BTreeMap<TripId, u64>,
    /// The payment of each bill, each late tip and each charge.
    pub payments: BTreeMap<PaymentId, Read<Payment>>,
    /// The money of each driver.
    pub drivers: BTreeMap<DriverId, Read<Earnings>>,
    /// The accounts of all partitions. `None` if no node could show all of them.
    pub accounts: Option<Accounts>,
    /// What the provider has charged and refunded.
    pub statement: Statement,
    /// The charges that a lost region has made for trips without a bill here.
    pub foreign_charges: Vec<ChargeLine>,
    /// What `hansom payments reconcile` has found, if it ran.
    pub differences: Vec<String>,
}

impl PaymentsAtEnd {
    /// Returns the payments that have waited for the payer or the office.
    pub fn waited(&self, observations: &[Observation]) -> BTreeSet<PaymentId> {
        let is_marked =
            |read: &Read<Payment>| read.is().is_some_and(|it| it.review_reason.is_some());
        let marked = self.payments.iter().filter(|(_, read)| is_marked(read)).map(|(id, _)| *id);
        PaymentRequests::by_payment(observations).into_keys().chain(marked).collect()
    }

    /// Whether a payment belongs to a trip of the first region that has no bill in this one.
    pub fn is_foreign(&self, id: PaymentId) -> bool {
        // A tip stays where it was given, even if the bill of its ride was reversed.
        let is_here = self.payments.get(&id).is_some_and(|read| read.is().is_some());
        id.region() == RegionId::FIRST && !self.bills.contains_key(&id.trip()) && !is_here
    }

    /// Sets aside the foreign payments after the first region was lost. Regions share the account
    /// at the provider, but each keeps its own books.
    pub fn set_aside_foreign(&mut self) {
        let mut statement = std::mem::take(&mut self.statement);
        let is_foreign = |id: Option<PaymentId>| id.is_some_and(|id| self.is_foreign(id));
        let foreign = statement.charges.extract_if(.., |line| is_foreign(line.payment)).collect();
        statement.refunds.retain(|line| !is_foreign(line.payment));
        let mut payments = self.payments.clone();
        payments.retain(|id, _| !self.is_foreign(*id));
        (self.statement, self.foreign_charges, self.payments) = (statement, foreign, payments);
    }

    /// Returns the amount for which the office has settled a bill, if that differs from the bill.
    pub fn settled_minor(&self, id: PaymentId) -> Option<u64> {
        let payment = self.payments.get(&id)?.is()?;
        (payment.total_minor != payment.billed_minor).then_some(payment.total_minor)
    }

    /// Returns what a payment is to collect: the bill as settled, or the tip.
    pub fn due(&self, id: PaymentId) -> Option<Money> {
        if id.is_tip() {
            let tip = self.payments.get(&id)?.is()?;
            return Some(Money { minor: tip.total_minor, currency: tip.currency.clone() });
        }
        let bill = self.bills.get(&id.trip())?;
        Some(Money { minor: self.settled_minor(id).unwrap_or(bill.minor), ..bill.clone() })
    }

    /// Returns that amount if it is paid.
    pub fn collected(&self, id: PaymentId) -> Option<Money> {
        let status = self.payments.get(&id)?.is()?.status;
        self.due(id).filter(|_| status == PaymentStatus::Paid)
    }
}

/// Returns a payment of one cent, for tests.
pub fn sample_payment(id: PaymentId, status: PaymentStatus) -> Payment {
    let booking = proto::BookingId::generate(id.slot(), WallMs(1), 1);
    let payment = serde_json::json!({
        "payment_id": id.to_string(), "trip_id": id.trip().to_string(), "booking_id": booking.to_string(),
        "rider_id": proto::RiderId::of_name("ada").to_string(), "driver_id": DriverId::from_raw(1).to_string(),
        "status": status, "total_minor": 1, "billed_minor": 1, "refunded_minor": 0, "currency": "EUR",
        "opened_at_ms": 1,
    });
    serde_json::from_value(payment).expect("it has all required fields")
}

/// Returns the partitions whose accounts do not sum to zero, with the sum.
pub fn unbalanced(accounts: &Accounts) -> Vec<String> {
    let sums_of = |partition: &PartitionAccounts| {
        let mut sums = Sums::default();
        partition.sums.iter().for_each(|sum| sums.add(&sum.currency, sum.sum_minor));
        sums
    };
    let all = accounts.partitions.iter().map(|partition| (partition.partition, sums_of(partition)));
    let odd = all.filter(|(_, sums)| !sums.is_zero());
    odd.map(|(partition, sums)| format!("the accounts of partition {partition} sum to {sums}"))
        .collect()
}

/// Returns the sum of an account over all partitions.
pub fn total(accounts: &Accounts, account: &str) -> Sums {
    let mut sums = Sums::default();
    let all = accounts.partitions.iter().flat_map(|partition| &partition.sums);
    all.filter(|sum| sum.account == account).for_each(|sum| sums.add(&sum.currency, sum.sum_minor));
    sums
}
