//! Random rides and corrections. After each ride, the accounts, the daybook, the statement and the
//! receipts equal the model in `samples::books`.

use super::firm::Firm;
use domain::payments::payment::no_refunds;
use domain::payments::{accounts, earnings};
use domain::seeded_bugs::SeededBugs;
use proto::PaymentId;
use proto::machine::Level;
use proto::record::Key;
use proto::record::command::{Command, Entity, TripStep};
use proto::record::payments::{Account, Adjustment, AdjustmentKind, BalanceChange, CashReceiver};
use proto::record::payments::{Method, PastAdjustment, PaymentState, Returned};
use proto::record::pricing::fare::{Bill, Tariff};
use proto::record::pricing::sponsor::Sponsor;
use proto::record::rides::trip::PastTrip;
use rand::rngs::ChaCha8Rng;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use samples::books::{Price, Sale};
use std::collections::{BTreeMap, BTreeSet};

const SEEDS: u64 = 48;
const RIDES: usize = 8;
const ACTIONS_PER_RIDE: usize = 8;

/// Who has the customer's money.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Holder {
    Nobody,
    Provider,
    Wallet,
    Invoice,
    Terminal,
    Driver,
    Office,
    /// The firm has paid it, as a sponsor.
    Firm,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Action {
    Pay,
    Cash,
    Settle,
    WriteOff,
    Refund,
    Dispute,
    Tip,
    Raise,
    Release,
    Withhold,
    Adjust,
}

const ACTIONS: [Action; 11] = {
    use Action::*;
    [Pay, Cash, Settle, WriteOff, Refund, Dispute, Tip, Raise, Release, Withhold, Adjust]
};

struct Run {
    firm: Firm,
    rng: ChaCha8Rng,
    /// The smallest amount that can be paid.
    step: i64,
    method: Method,
    sales: BTreeMap<PaymentId, (Sale, Holder)>,
    /// Credits less debits of the driver.
    adjusted: i64,
    /// The actions that the firm has accepted.
    done: BTreeSet<Action>,
}

impl Run {
    fn new(seed: u64, level: Level, seeded_bugs: SeededBugs) -> Self {
        let mut rng = ChaCha8Rng::seed_from_u64(seed);
        let tariff = Tariff {
            currency: ["JPY", "EUR", "KWD"].choose(&mut rng).unwrap().parse().unwrap(),
            tax_included: rng.random(),
            tax_bp: rng.random_range(0..2_500),
            platform_bp: rng.random_range(0..3_000),
            minimum_minor: rng.random_range(40..90) * 10,
            ..samples::quote().tariff
        };
        let step = if tariff.currency.decimals() == 3 { 10 } else { 1 };
        let (firm, sales) = (Firm::new(level, tariff, seeded_bugs), BTreeMap::new());
        Self { firm, rng, step, method: Method::Card, sales, adjusted: 0, done: BTreeSet::new() }
    }

    /// Returns an amount from 0 to `max` that can be paid. Both ends are frequent.
    fn up_to(&mut self, max: i64) -> i64 {
        let steps = max.max(0) / self.step;
        self.step * self.rng.random_range(-steps / 4..=steps + steps / 4).clamp(0, steps)
    }

    fn with_tax(&self, total: i64, extras: i64, commission_bp: u32) -> Price {
        Price::including_tax(
            total,
            extras,
            [self.firm.tariff.tax_bp, commission_bp].map(i64::from),
            self.step,
        )
    }

    fn ride(&mut self) {
        let methods = [Method::Card, Method::Cash, Method::Wallet, Method::Account];
        self.method = *methods.choose(&mut self.rng).unwrap();
        let sponsor = Sponsor {
            account: samples::sponsor().account.filter(|_| self.rng.random()),
            share_pct: self.rng.random_range(10..90),
            max_minor: Some(self.rng.random_range(100..1_000)),
        };
        self.firm.sponsor = self.rng.random_ratio(1, 3).then_some(sponsor);
        self.firm.assign(self.method);
        let mut holder = Holder::Nobody;
        if self.rng.random_ratio(1, 5) {
            self.firm.cancel_late();
        } else {
            self.firm.step(TripStep::Start { pin: None });
            let toll = self.up_to(2_000);
            self.firm.end(toll.try_into().unwrap());
            if self.method == Method::Cash {
                holder = *[Holder::Nobody, Holder::Driver, Holder::Terminal]
                    .choose(&mut self.rng)
                    .unwrap();
                let terminal = TripStep::Terminal { slip: "7".into(), tip_minor: 0 };
                let cash = TripStep::Cash { paid: holder == Holder::Driver };
                self.firm.step(if holder == Holder::Terminal { terminal } else { cash });
            }
        }
        self.firm.release();
        // The lines of a fare are the tariff's matter, so the model takes them from the bill.
        let price = if let Some(Bill::Ride { fare, .. }) = self.firm.trip().bill {
            let [subtotal, tax, commission, extras] =
                [fare.subtotal_minor, fare.tax_minor, fare.platform_minor, fare.extras_minor]
                    .map(u64::cast_signed);
            self.without_share(Price { total: subtotal + tax + extras, tax, commission, extras })
        } else {
            self.with_tax(self.firm.tariff.cancel_fee_minor.into(), 0, 0)
        };
        let sale = Sale { is_held: holder != Holder::Driver, ..Sale::new(price) };
        self.sales.insert(self.firm.bill(), (sale, holder));
        let is_paid = self.rng.random();
        self.collect(self.firm.bill(), is_paid);
    }

    /// Notes what the sponsor of the current ride pays of its price, and returns the rest.
    fn without_share(&mut self, price: Price) -> Price {
        let Some(Sponsor { account, share_pct, max_minor }) = self.firm.sponsor else {
            return price;
        };
        let share =
            (price.total * i64::from(share_pct) / 100).min(max_minor.unwrap().cast_signed());
        let [rest, share] = price.divide(share / self.step * self.step);
        let holder = if account.is_some() { Holder::Invoice } else { Holder::Firm };
        let (payment, minor) = (PaymentId::of_sponsor(self.firm.trip_id()), share.total);
        if self.firm.payment(payment).state != PaymentState::Paid {
            self.firm.settle_payment(payment, minor.cast_unsigned(), 0).unwrap();
        }
        self.sales.insert(payment, (Sale { is_held: false, ..Sale::new(share) }, holder));
        rest
    }

    /// Lets the provider decide, and notes who has the money if the payment is now paid.
    fn collect(&mut self, id: PaymentId, is_paid: bool) {
        self.firm.charge(id, is_paid);
        // What is added to a bill that was paid in cash needs a card.
        let was_cash = matches!(self.sales[&self.firm.bill()].1, Holder::Office | Holder::Driver);
        let (sale, holder) = self.sales.get_mut(&id).unwrap();
        if *holder == Holder::Nobody && self.firm.payment(id).state == PaymentState::Paid {
            sale.is_held = false;
            *holder = match self.method {
                _ if was_cash => Holder::Provider,
                Method::Wallet => Holder::Wallet,
                Method::Account if !id.is_tip() => Holder::Invoice,
                Method::Account | Method::Card | Method::Cash | Method::External => {
                    Holder::Provider
                }
            };
        }
    }

    /// Tries something with a payment of the current ride. `None` if the firm refuses it.
    fn act(&mut self, action: Action, payment: PaymentId) -> Option<()> {
        let (mut sale, mut holder) = self.sales[&payment];
        let trip = self.firm.trip_id();
        match action {
            Action::Pay => {
                self.firm
                    .completes(Command::PayAgain { payment, cancelled: None, card: None })
                    .ok()?;
                let is_paid = self.rng.random_ratio(3, 4);
                self.collect(payment, is_paid);
                return Some(());
            }
            Action::Cash => {
                let receivers = [
                    (CashReceiver::Office, Holder::Office),
                    (CashReceiver::Driver, Holder::Driver),
                ];
                let (receiver, new_holder) = *receivers.choose(&mut self.rng).unwrap();
                let receiver = Some(receiver);
                self.firm
                    .completes(Command::RecordCash { payment, intent: None, receiver })
                    .ok()?;
                (sale.is_held, holder) = (false, new_holder);
            }
            Action::Settle if payment.is_bill() => {
                let total = self.up_to(sale.price.total);
                let extras = self.up_to(sale.price.extras.min(sale.price.total - total));
                self.firm.settle(total.unsigned_abs(), extras.unsigned_abs()).ok()?;
                sale.settle(total, extras);
                self.sales.insert(payment, (sale, holder));
                self.collect(payment, true);
                return Some(());
            }
            Action::WriteOff => {
                self.firm.completes(Command::WriteOff { payment, intent: None }).ok()?;
                sale.is_written_off = true;
            }
            Action::Refund => {
                let amount = self.up_to(sale.kept().total);
                let extras = self.up_to(amount.min(sale.price.extras - sale.refunded_extras));
                self.firm.refund(payment, amount.unsigned_abs(), extras.unsigned_abs()).ok()?;
                sale.refunded += amount;
                sale.refunded_extras += extras;
            }
            // A dispute begins, or is won.
            Action::Dispute if holder == Holder::Provider => {
                sale.disputed = sale.price.total - sale.disputed;
                let known = self.firm.read(Key::Refunds(payment));
                let known = known.unwrap_or_else(|| no_refunds(&self.firm.payment(payment)));
                let [refunded_minor, disputed_minor] =
                    [sale.refunded, sale.disputed].map(i64::unsigned_abs);
                let returned = Returned { refunded_minor, disputed_minor };
                self.firm.completes(Command::CorrectRefunds { known, returned }).unwrap();
            }
            Action::Tip | Action::Raise => return self.add_payment(action),
            Action::Release if payment.is_bill() => {
                self.firm.adjust(BalanceChange::Release(trip)).ok()?;
                sale.is_held = false;
            }
            Action::Withhold if payment.is_bill() => {
                self.firm.adjust(BalanceChange::Withhold(trip)).ok()?;
                sale.withhold();
            }
            Action::Adjust => {
                let (minor, currency) = (self.rng.random_range(1..500), self.firm.tariff.currency);
                let kinds = [(AdjustmentKind::Credit, 1), (AdjustmentKind::Debit, -1)];
                let (kind, sign) = *kinds.choose(&mut self.rng).unwrap();
                let adjustment = Adjustment { kind, minor, currency };
                self.firm.adjust(BalanceChange::Post { adjustment, force: false }).ok()?;
                self.adjusted += sign * minor.cast_signed();
            }
            Action::Settle | Action::Dispute | Action::Release | Action::Withhold => return None,
        }
        self.sales.insert(payment, (sale, holder));
        Some(())
    }

    fn add_payment(&mut self, action: Action) -> Option<()> {
        let amount = self.step + self.up_to(300);
        let minor = amount.try_into().unwrap();
        let (outcome, price) = if action == Action::Raise {
            let extras = self.up_to(amount);
            let price = self.with_tax(amount, extras, self.firm.tariff.platform_bp);
            (self.firm.raise(minor, extras.try_into().unwrap()), price)
        } else {
            let Bill::Ride { fare, .. } = self.firm.trip().bill? else { return None };
            let (payment, fare) = (Box::new(self.firm.payment(self.firm.bill())), Box::new(fare));
            // The node adds no second tip, which it finds in the archive.
            if self.sales.contains_key(&PaymentId::of_tip(self.firm.trip_id())) {
                return None;
            }
            let outcome = self.firm.completes(Command::AddTip { payment, fare, minor });
            (outcome, Price { total: amount, ..Price::default() })
        };
        let Entity::Payment(payment) = outcome.ok()? else { panic!("no payment") };
        self.sales.insert(payment.id, (Sale::new(price), Holder::Nobody));
        let is_paid = self.rng.random();
        self.collect(payment.id, is_paid);
        Some(())
    }

    fn run(&mut self) -> Result<(), String> {
        for _ in 0..RIDES {
            self.ride();
            let trip = self.firm.trip_id();
            let own = |run: &Self| {
                let all = PaymentId::all_of(trip).chain([PaymentId::of_sponsor(trip)]);
                Vec::from_iter(all.filter(|id| run.sales.contains_key(id)))
            };
            for _ in 0..ACTIONS_PER_RIDE {
                let payment = *own(self).choose(&mut self.rng).unwrap();
                let action = *ACTIONS.choose(&mut self.rng).unwrap();
                let done = self.act(action, payment).map(|()| action);
                self.done.extend(done);
            }
            self.check()?;
            // A debt would keep the rider from booking.
            own(self).into_iter().for_each(|id| _ = self.act(Action::WriteOff, id));
        }
        self.check()
    }

    /// Returns the sum of the statement's entries, and checks the balance after each.
    fn statement(&self) -> i64 {
        let mut entries = BTreeMap::new();
        for key in self.firm.archived() {
            if let Key::DriverTrip(_, at, _) = key {
                let past: PastTrip = self.firm.read(key).unwrap();
                let (posting, _) = accounts::release_posting(&past.earned.unwrap()).unwrap();
                entries.insert(at, (earnings::owed_by(posting), past.owed_minor));
            } else if let Key::Adjustment(_, at, _) = key {
                let past: PastAdjustment = self.firm.read(key).unwrap();
                let (posting, _) = accounts::adjustment_posting(&past.adjustment);
                entries.insert(at, (earnings::owed_by(posting), past.owed_minor));
            }
        }
        entries.into_values().fold(0, |balance, (change, after)| {
            assert_eq!(balance + change, after);
            after
        })
    }

    fn check(&self) -> Result<(), String> {
        let firm = &self.firm;
        // Nobody owes a tip or a raise, so it counts only once it is paid.
        let mut sales = self.sales.clone();
        sales.retain(|id, (_, holder)| id.is_bill() || *holder != Holder::Nobody);
        let sum = |of: &dyn Fn(&Sale, Holder) -> i64| -> i64 {
            sales.values().map(|(sale, holder)| of(sale, *holder)).sum()
        };
        let kept_by = |wanted| sum(&|sale, holder| sale.kept().total * i64::from(holder == wanted));
        let cash_of = |wanted| sum(&|sale, holder| sale.price.total * i64::from(holder == wanted));
        let [total, tax, commission, earned] = [0, 1, 2, 3].map(|n| sum(&|sale, _| sale.sums()[n]));
        let earned = earned + self.adjusted;
        let owed = earned - cash_of(Holder::Driver);
        let borne = total - tax - commission - earned;
        let account = |it| firm.account(it);
        let (report, sums) = (firm.report(), firm.sums());
        let receipts = sales.iter().map(|(id, (sale, _))| {
            (
                "the tax of a receipt",
                firm.receipt_tax(*id).map_or(-1, u64::cast_signed),
                sale.kept().tax,
            )
        });
        let figures = [
            ("the account tax", -account(Account::Tax), tax),
            ("the account revenue", -account(Account::Revenue), commission),
            ("the accounts of drivers", -account(Account::Drivers) - account(Account::Held), owed),
            (
                "what the firm bears",
                -account(Account::Corrections) - account(Account::Losses),
                borne,
            ),
            ("the account receivable", account(Account::Receivable), kept_by(Holder::Nobody)),
            ("the account provider", account(Account::Provider), kept_by(Holder::Provider)),
            ("the account invoiced", account(Account::Invoiced), kept_by(Holder::Invoice)),
            ("the account terminals", account(Account::Terminals), kept_by(Holder::Terminal)),
            ("the account promotions", account(Account::Promotions), kept_by(Holder::Firm)),
            ("the account transfers", account(Account::Transfers), 0),
            ("the wallet", firm.spent(), kept_by(Holder::Wallet)),
            ("the driver's balance", firm.owed(), owed),
            ("the statement", self.statement(), owed),
            ("the daybook's total", report[0], total),
            ("the daybook's tax", report[1], tax),
            ("the daybook's commission", report[2], commission),
            ("the daybook's earnings", report[3], earned),
            ("the daybook's corrections", sums.corrections_minor, borne),
            (
                "the daybook's cash",
                sums.cash_minor,
                cash_of(Holder::Driver) + cash_of(Holder::Office),
            ),
            ("the office's cash", sums.office_cash_minor, cash_of(Holder::Office)),
        ];
        match figures.into_iter().chain(receipts).find(|(_, is, expected)| is != expected) {
            Some((what, is, expected)) => Err(format!("{what} is {is}, and not {expected}")),
            None => Ok(()),
        }
    }
}

#[test]
fn books_daybook_statement_and_receipts_equal_the_model() {
    let (mut done, mut holders) = (BTreeSet::new(), BTreeSet::new());
    for seed in 0..samples::tiers::count_for_tier(SEEDS, 20 * SEEDS) {
        let mut run = Run::new(seed, Level::KNOWN, SeededBugs::default());
        run.run().unwrap_or_else(|why| panic!("seed {seed}: {why}\n{:#?}", run.sales));
        done.extend(run.done);
        holders.extend(run.sales.values().map(|(_, holder)| *holder));
    }
    assert_eq!((Vec::from_iter(done), holders.len()), (ACTIONS.to_vec(), 8));
}

/// Without the feature `seeded-bugs`, no tax is kept.
#[test]
fn the_model_finds_a_kept_tax() {
    let bug = SeededBugs::named("refund-keeps-tax");
    let found =
        (0..8).find_map(|seed| Run::new(seed, Level::KNOWN, bug.unwrap_or_default()).run().err());
    assert_eq!(found.is_some_and(|why| why.starts_with("the account tax")), bug.is_some());
}
