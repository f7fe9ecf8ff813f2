//! A firm with one rider and one driver, in one region. One machine plays both their partitions.

use crate::wallets::ada;
use domain::machine::Machine;
use domain::payments::daybook::Sums;
use domain::payments::{bill, earnings, raise, wallet};
use domain::rides::trip::earned_amounts;
use domain::seeded_bugs::SeededBugs;
use proto::cipher::Secret;
use proto::machine::{Level, StateMachine};
use proto::record::command::{Command, Entity, Outcome, Proposal, TripStep};
use proto::record::daybook::{Amounts, Row};
use proto::record::payments::{Account, Accounts, BalanceChange, Charge, Failure, Method};
use proto::record::payments::{PaymentState, RefundState, Signature};
use proto::record::pricing::fare::{Extra, Quote, Tariff};
use proto::record::pricing::sponsor::Sponsor;
use proto::record::rides::booking::Terms;
use proto::record::rides::trip::{Ended, Ending};
use proto::record::wallet::WalletChange;
use proto::record::{Driver, Initiator, Key, Payment, Reason, Refunds, Rider, Trip};
use proto::{PaymentId, RegionId, TripId, WallMs, codec};
use samples::{booking_id, dee, nth_offer, trip_id};
use serde::de::DeserializeOwned;
use std::collections::BTreeMap;

/// What Ada has paid into their wallet.
pub(super) const FUNDS_MINOR: i64 = 10_000_000;

pub(super) struct Firm {
    pub(super) machine: Machine,
    pub(super) level: Level,
    pub(super) region: RegionId,
    pub(super) tariff: Tariff,
    /// The sponsor of the next rides.
    pub(super) sponsor: Option<Sponsor>,
    pub(super) now: WallMs,
    /// The number of the current ride.
    pub(super) ride: u64,
    archive: BTreeMap<Key, Vec<u8>>,
}

impl Firm {
    pub(super) fn new(level: Level, tariff: Tariff, seeded_bugs: SeededBugs) -> Self {
        let mut firm = Self {
            machine: Machine::with_seeded_bugs(seeded_bugs),
            level,
            region: RegionId::FIRST,
            tariff,
            sponsor: None,
            now: WallMs(0),
            ride: 0,
            archive: BTreeMap::new(),
        };
        let mut rider = samples::rider(ada(), "Ada");
        rider.profile.account = true;
        let [_, driver, online] = samples::register(ada(), dee());
        let card = Command::SetCard { rider: ada(), card: Some(samples::card()) };
        let funds = Command::FundWallet {
            rider: ada(),
            change: WalletChange::Credit(FUNDS_MINOR.unsigned_abs()),
            currency: tariff.currency,
            key: 1,
            signature: Signature::default(),
        };
        for command in [samples::register_rider(rider), driver, online, card, funds] {
            firm.does(command);
        }
        firm
    }

    /// Returns a firm whose rides cost 6.42, with 0.42 of tax and 1.20 of commission.
    pub(super) fn at(level: Level) -> Self {
        Self::new(level, samples::quote().tariff, SeededBugs::default())
    }

    pub(super) fn apply(&mut self, command: Command) -> Outcome {
        self.now = self.now.plus_ms(1);
        let secret = command.may_add_person().then_some(Secret([7; 32]));
        let proposal = codec::encode(&Proposal { secret, ..Proposal::new(None, command) });
        let applied = self.machine.apply(self.now, self.level, &proposal);
        let archived = applied.archived.into_iter();
        self.archive.extend(archived.map(|(key, value)| (Key::from_bytes(&key).unwrap(), value)));
        self.machine.check_invariants();
        codec::decode(&applied.outcome).unwrap()
    }

    pub(super) fn does(&mut self, command: Command) -> Entity {
        self.apply(command.clone()).unwrap_or_else(|code| panic!("{command:?}: {code}"))
    }

    /// Applies a command as the actors would: a card is refunded, and the driver is told.
    pub(super) fn completes(&mut self, command: Command) -> Outcome {
        let outcome = self.apply(command);
        if let Ok(Entity::Refunds(refunds)) = &outcome
            && let Refunds { payment, number, state: RefundState::Processing, .. } = **refunds
        {
            self.does(Command::SettleRefund { payment, number, refunded: true });
        }
        self.deliver();
        outcome
    }

    /// Empties the rider's outbox. Each message arrives twice.
    pub(super) fn deliver(&mut self) {
        for earning in self.rider().earnings {
            self.does(Command::ApplyEarning { earning });
            self.does(Command::ApplyEarning { earning });
            self.does(Command::EarningSent { rider: ada(), earning });
        }
    }

    pub(super) fn read<T: DeserializeOwned>(&self, key: Key) -> Option<T> {
        let key_bytes = key.to_bytes();
        let archived = || self.machine.open(&key_bytes, self.archive.get(&key)?.clone());
        self.machine.read(&key_bytes).or_else(archived).map(|it| codec::decode(&it).unwrap())
    }

    pub(super) fn rider(&self) -> Rider {
        self.read(Key::Rider(ada())).unwrap()
    }

    pub(super) fn trip_id(&self) -> TripId {
        trip_id(self.ride)
    }

    pub(super) fn trip(&self) -> Trip {
        self.read(Key::Trip(self.trip_id())).unwrap()
    }

    /// Returns the id of the payment of the current ride's bill.
    pub(super) fn bill(&self) -> PaymentId {
        PaymentId::of(self.trip_id())
    }

    pub(super) fn payment(&self, id: PaymentId) -> Payment {
        self.read(Key::Payment(id)).unwrap()
    }

    /// Books the next ride, and gives it its driver.
    pub(super) fn assign(&mut self, method: Method) {
        self.ride += 1;
        let quote = Quote { tariff: self.tariff, sponsor: self.sponsor, ..samples::quote() };
        let terms = Terms { quote, ..samples::terms_paid_by(method, 0) };
        self.does(samples::create_booking(booking_id(self.ride), ada(), terms));
        for command in samples::ride(&nth_offer(self.ride), self.trip_id()).into_iter().take(5) {
            self.does(command);
        }
    }

    pub(super) fn step(&mut self, step: TripStep) {
        self.does(samples::step_trip_with(self.trip_id(), dee(), step, None, self.region));
    }

    /// Ends the current ride.
    pub(super) fn end(&mut self, toll_minor: u32) {
        let toll = (toll_minor > 0).then(|| Extra { name: "Toll".into(), minor: toll_minor });
        self.step(TripStep::End(Ending { extras: Vec::from_iter(toll), ..Ending::default() }));
    }

    /// Lets the rider cancel when that is no longer free.
    pub(super) fn cancel_late(&mut self) {
        self.now = self.now.plus_ms(u64::from(self.tariff.cancel_free_ms) + 1);
        let step = TripStep::Cancel { reason: Reason::remark("") };
        let mut cancel = samples::step_trip_with(self.trip_id(), dee(), step, None, self.region);
        if let Command::StepTrip { by, driver, rider, .. } = &mut cancel {
            (*by, *driver, *rider) = (Initiator::Rider, None, Some(ada()));
        }
        self.does(cancel);
    }

    /// Frees the driver of the current ride, which writes its row.
    pub(super) fn release(&mut self) {
        let (trip, record) = (self.trip_id(), self.trip());
        let ended =
            Ended { trip, state: record.state, earned: earned_amounts(&record), is_street: false };
        self.does(samples::release(dee(), nth_offer(self.ride).id, Some(ended)));
        self.completes(Command::Released { trip }).unwrap();
    }

    /// Takes a whole ride. Its card is not charged yet, and its cash is not paid.
    pub(super) fn take_ride(&mut self, method: Method, toll_minor: u32) -> PaymentId {
        self.assign(method);
        self.step(TripStep::Start { pin: None });
        self.end(toll_minor);
        if method == Method::Cash {
            self.step(TripStep::Cash { paid: false });
        }
        self.release();
        self.bill()
    }

    /// Lets the provider decide, if it is charging a card.
    pub(super) fn charge(&mut self, payment: PaymentId, is_paid: bool) {
        let Payment { state, attempt, .. } = self.payment(payment);
        let declined = Charge::Failed { attempt, why: Failure::CardDeclined };
        if state == PaymentState::Processing {
            let result = if is_paid { Charge::Paid } else { declined };
            self.completes(Command::RecordCharge { payment, result }).unwrap();
        }
    }

    pub(super) fn settle(&mut self, minor: u64, extras_minor: u64) -> Outcome {
        self.settle_payment(self.bill(), minor, extras_minor)
    }

    pub(super) fn settle_payment(
        &mut self,
        payment: PaymentId,
        minor: u64,
        extras_minor: u64,
    ) -> Outcome {
        let extras_minor = Some(extras_minor).filter(|it| *it > 0);
        self.completes(Command::SettleBill { payment, minor, intent: None, extras_minor })
    }

    pub(super) fn refund(&mut self, id: PaymentId, minor: u64, extras_minor: u64) -> Outcome {
        let (payment, extras_minor) =
            (Box::new(self.payment(id)), Some(extras_minor).filter(|it| *it > 0));
        self.completes(Command::StartRefund { payment, minor: Some(minor), extras_minor })
    }

    pub(super) fn raise(&mut self, minor: u32, extras_minor: u32) -> Outcome {
        let breakdown = raise::breakdown(&self.tariff, minor, extras_minor)?;
        let (payment, reason) = (Box::new(self.payment(self.bill())), "A toll".to_owned());
        self.completes(Command::RaiseBill { payment, minor: minor.into(), breakdown, reason })
    }

    pub(super) fn adjust(&mut self, change: BalanceChange) -> Outcome {
        self.apply(Command::AdjustBalance {
            driver: dee(),
            change,
            signature: Signature::default(),
        })
    }

    /// Returns debits less credits of an account.
    pub(super) fn account(&self, account: Account) -> i64 {
        let slots = self.machine.scan(None, usize::MAX).into_iter();
        let slots = slots.filter(|(key, _)| key.starts_with(&Key::accounts_prefix()));
        let sums = slots.flat_map(|(_, value)| codec::decode::<Accounts>(&value).unwrap().sums);
        sums.filter(|((it, _), _)| *it == account).map(|(_, minor)| minor).sum()
    }

    pub(super) fn rows(&self) -> Vec<Row> {
        let rows = self.archive.iter().filter(|(key, _)| matches!(key, Key::Daybook(..)));
        rows.map(|(_, value)| codec::decode(value).unwrap()).collect()
    }

    pub(super) fn sums(&self) -> Sums {
        let mut sums = Sums::default();
        self.rows().iter().for_each(|row| sums.add(row));
        sums
    }

    /// Returns the daybook's total, tax, commission and earnings.
    pub(super) fn report(&self) -> [i64; 4] {
        let Amounts { total_minor, tax_minor, platform_minor, driver_minor, .. } =
            self.sums().amounts;
        [total_minor, tax_minor, platform_minor, driver_minor]
    }

    /// Returns the tax that a receipt shows.
    pub(super) fn receipt_tax(&self, id: PaymentId) -> Option<u64> {
        bill::tax_minor(&self.payment(id), self.read(Key::Refunds(id)).as_ref())
    }

    /// Returns what the driver is owed, with their held earnings.
    pub(super) fn owed(&self) -> i64 {
        let driver: Driver = self.read(Key::Driver(dee())).unwrap();
        earnings::balance_with_held_earnings(&driver, self.tariff.currency)
    }

    /// Returns the keys of the archive, in their order.
    pub(super) fn archived(&self) -> impl Iterator<Item = Key> {
        self.archive.keys().copied()
    }

    /// Returns what has left the rider's wallet.
    pub(super) fn spent(&self) -> i64 {
        FUNDS_MINOR - wallet::balance(&self.rider().wallet, self.tariff.currency)
    }
}
