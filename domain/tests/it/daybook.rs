//! The daybook of one partition: each ended booking has one row, rows never change, and they agree
//! with the accounts. A driver's history ends at their balance.

use crate::script::stored::apply_checked;
use domain::machine::{Machine, system};
use domain::payments::daybook::Sums;
use domain::payments::{accounts, earnings};
use domain::rides::trip::earned_amounts;
use domain::seeded_bugs::SeededBugs;
use proptest::prelude::*;
use proto::machine::StateMachine;
use proto::record::command::{Command, Outcome, TripStep};
use proto::record::daybook::{Row, RowKind};
use proto::record::payments::Collection;
use proto::record::payments::{
    Account, Accounts, Adjustment, AdjustmentKind, BalanceChange, Charge, Method, PastAdjustment,
    Returned, Signature,
};
use proto::record::people::party::Party;
use proto::record::rides::trip::{Ended, PastTrip};
use proto::record::{Driver, Initiator, Key, Payment, Rider, Trip};
use proto::{Code, PaymentId, WallMs, codec};
use samples::{ada, booking_id, dee, nth_offer, step_trip, trip_id};
use serde::de::DeserializeOwned;
use std::collections::BTreeMap;

/// A partition with a rider and a driver, and the archive that the ledger would keep.
struct Partition {
    machine: Machine,
    seeded_bugs: SeededBugs,
    archive: BTreeMap<Key, Vec<u8>>,
    now: u64,
    /// The number of bookings so far. All have ended.
    bookings: u64,
}

/// What becomes of a booking.
#[derive(Debug, Clone, Copy)]
enum Story {
    Expires,
    IsCancelled,
    PaidByCard,
    PaidInCash,
    OnAccount,
    CollectedByOthers,
    NeverPaid,
}

const STORIES: [Story; 7] = [
    Story::Expires,
    Story::IsCancelled,
    Story::PaidByCard,
    Story::PaidInCash,
    Story::OnAccount,
    Story::CollectedByOthers,
    Story::NeverPaid,
];

impl Partition {
    fn new(seeded_bugs: SeededBugs) -> Self {
        let machine = Machine::with_seeded_bugs(seeded_bugs);
        let mut new = Self { machine, seeded_bugs, archive: BTreeMap::new(), now: 0, bookings: 0 };
        let mut hotel: Rider = samples::rider(ada(), "Ada");
        hotel.profile.account = true;
        let [_, driver, online] = samples::register(ada(), dee());
        let card = Command::SetCard { rider: ada(), card: Some(samples::card()) };
        for command in [samples::register_rider(hotel), driver, online, card] {
            new.does(command);
        }
        new
    }

    fn apply(&mut self, command: Command) -> Outcome {
        self.now += 1_000;
        let applied = apply_checked(&mut self.machine, WallMs(self.now), &system(command));
        for (key, value) in applied.archived {
            let key = Key::from_bytes(&key).unwrap();
            assert!(self.archive.insert(key, value).is_none(), "{key:?} was written twice");
        }
        self.machine.check_invariants();
        codec::decode(&applied.outcome).unwrap()
    }

    fn does(&mut self, command: Command) {
        self.apply(command.clone()).unwrap_or_else(|code| panic!("{command:?}: {code}"));
    }

    /// Applies a command, and again after a restart, as a new leader would.
    fn repeats(&mut self, command: &Command) {
        self.does(command.clone());
        let stored = self.machine.scan(None, usize::MAX);
        self.machine = Machine::with_seeded_bugs(self.seeded_bugs);
        stored.iter().for_each(|(key, value)| self.machine.restore(key, value).unwrap());
        let _may_be_refused = self.apply(command.clone());
    }

    fn read<T: DeserializeOwned>(&self, key: Key) -> T {
        let value = self.machine.read(&key.to_bytes()).or_else(|| self.archive.get(&key).cloned());
        codec::decode(&value.unwrap()).unwrap()
    }

    fn tell(&mut self, story: Story) {
        self.bookings += 1;
        let (booking, attempts) = (booking_id(self.bookings), Vec::new());
        let method = match story {
            Story::PaidByCard => Method::Card,
            Story::PaidInCash | Story::NeverPaid => Method::Cash,
            Story::OnAccount => Method::Account,
            Story::Expires | Story::IsCancelled | Story::CollectedByOthers => Method::External,
        };
        self.does(samples::create_booking(booking, ada(), samples::terms_paid_by(method, 0)));
        match story {
            Story::Expires => self.repeats(&Command::ExpireBooking { booking, attempts }),
            Story::IsCancelled => {
                self.repeats(&samples::cancel_booking(booking, Initiator::Rider, ""));
            }
            Story::PaidByCard
            | Story::PaidInCash
            | Story::OnAccount
            | Story::CollectedByOthers
            | Story::NeverPaid => self.ride(method, !matches!(story, Story::NeverPaid)),
        }
    }

    fn ride(&mut self, method: Method, paid: bool) {
        let (offer, trip) = (nth_offer(self.bookings), trip_id(self.bookings));
        let payment = PaymentId::of(trip);
        samples::ride(&offer, trip).into_iter().for_each(|command| self.does(command));
        if method == Method::Cash {
            self.repeats(&step_trip(trip, dee(), TripStep::Cash { paid }));
        }
        let record: Trip = self.read(Key::Trip(trip));
        let ended =
            Ended { trip, state: record.state, earned: earned_amounts(&record), is_street: false };
        self.repeats(&samples::release(dee(), offer.id, Some(ended)));
        self.repeats(&Command::Released { trip });
        if method == Method::Card {
            self.repeats(&Command::RecordCharge { payment, result: Charge::Paid });
        }
        if !paid {
            self.repeats(&Command::WriteOff { payment, intent: None });
        }
        for earning in self.read::<Rider>(Key::Rider(ada())).earnings {
            self.repeats(&Command::ApplyEarning { earning });
            self.does(Command::EarningSent { rider: ada(), earning });
        }
    }

    /// Refunds a part of the last ride.
    fn refund(&mut self, minor: u64) -> Outcome {
        let payment: Payment = self.read(Key::Payment(PaymentId::of(trip_id(self.bookings))));
        self.apply(Command::StartRefund {
            payment: Box::new(payment),
            minor: Some(minor),
            extras_minor: None,
        })
    }

    fn rows(&self) -> Vec<Row> {
        let rows = self.archive.iter().filter(|(key, _)| matches!(key, Key::Daybook(..)));
        rows.map(|(_, value)| codec::decode(value).unwrap()).collect()
    }

    /// Returns debits less credits of an account.
    fn account(&self, wanted: Account) -> i64 {
        let stored = self.machine.scan(None, usize::MAX).into_iter();
        let all = stored.filter(|(key, _)| key.starts_with(&Key::accounts_prefix()));
        let sums = all.flat_map(|(_, value)| codec::decode::<Accounts>(&value).unwrap().sums);
        sums.filter(|((account, _), _)| *account == wanted).map(|(_, minor)| minor).sum()
    }

    /// Returns true if each booking has one ride row, and the rows have the money of the accounts.
    fn is_complete(&self) -> bool {
        let mut rides = self.rows();
        let mut sums = Sums::default();
        rides
            .iter()
            .filter(|row| row.ride.collection != Collection::External)
            .for_each(|row| sums.add(row));
        rides.retain(|row| !matches!(row.kind, RowKind::WriteOff | RowKind::Withhold));
        let posted = [Account::Revenue, Account::Tax].map(|account| -self.account(account));
        rides.iter().map(|row| row.ride.booking).eq((1..=self.bookings).map(booking_id))
            && [sums.amounts.platform_minor, sums.amounts.tax_minor] == posted
    }

    /// Returns the change and the balance of each entry in the driver's history, oldest first.
    fn statement(&self) -> Vec<(i64, i64)> {
        let mut entries = BTreeMap::new();
        for (key, value) in &self.archive {
            if let Key::DriverTrip(_, at, _) = key {
                let past: PastTrip = codec::decode(value).unwrap();
                let posting = accounts::release_posting(&past.earned.unwrap());
                let change = posting.map_or(0, |(posting, _)| earnings::owed_by(posting));
                entries.insert(at, (change, past.owed_minor));
            } else if let Key::Adjustment(_, at, _) = key {
                let past: PastAdjustment = codec::decode(value).unwrap();
                let (posting, _) = accounts::adjustment_posting(&past.adjustment);
                entries.insert(at, (earnings::owed_by(posting), past.owed_minor));
            }
        }
        entries.into_values().collect()
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(32))]

    #[test]
    fn each_ride_has_one_row_and_the_statement_ends_at_the_balance(
        stories in prop::collection::vec((prop::sample::select(&STORIES[..]), 0..5_u8), 1..10)
    ) {
        let mut partition = Partition::new(SeededBugs::default());
        let currency = samples::quote().tariff.currency;
        for (story, decision) in stories {
            partition.tell(story);
            let adjustment = Adjustment { kind: AdjustmentKind::Payout, minor: 70, currency };
            let change = match decision {
                0 => BalanceChange::Post { adjustment, force: true },
                1 => BalanceChange::Withhold(trip_id(partition.bookings)),
                2 => BalanceChange::Release(trip_id(partition.bookings)),
                _ => continue,
            };
            let signature = Signature::default();
            let _may_have_no_hold = partition.apply(Command::AdjustBalance { driver: dee(), change, signature });
        }
        prop_assert!(partition.is_complete(), "{:#?}", partition.rows());
        let mut balance = 0;
        for (change, after) in partition.statement() {
            balance += change;
            prop_assert_eq!(balance, after);
        }
        let driver: Driver = partition.read(Key::Driver(dee()));
        prop_assert_eq!(balance, earnings::balance_with_held_earnings(&driver, currency));
        prop_assert_eq!(balance, -partition.account(Account::Drivers) - partition.account(Account::Held));
    }
}

/// Without the feature `seeded-bugs`, no row is dropped.
#[test]
fn the_check_finds_a_dropped_row() {
    let bug = SeededBugs::named("daybook-drops-row");
    let mut partition = Partition::new(bug.unwrap_or_default());
    STORIES.into_iter().for_each(|story| partition.tell(story));
    assert_eq!(partition.is_complete(), bug.is_none());
    assert!(partition.account(Account::Revenue) < 0 && partition.account(Account::Tax) < 0);
    let first = partition.archive.keys().copied().find(|key| matches!(key, Key::Daybook(..)));
    assert!(partition.archive.remove(&first.unwrap()).unwrap().len() < 100, "a row is small");
    assert!(!partition.is_complete());
}

#[test]
fn a_refund_without_a_card_is_only_recorded() {
    for (story, paid_from) in
        [(Story::PaidInCash, Account::Payouts), (Story::OnAccount, Account::Invoiced)]
    {
        let mut partition = Partition::new(SeededBugs::default());
        partition.tell(story);
        let (ride, before) = (partition.rows().remove(0), partition.account(paid_from));
        partition.refund(100).unwrap();
        assert_eq!(
            partition.refund(ride.amounts.total_minor.unsigned_abs()),
            Err(Code::RefundTooLarge)
        );
        let [_, refund] = &partition.rows()[..] else { panic!("{:?}", partition.rows()) };
        assert_eq!((refund.ride, refund.kind), (ride.ride, RowKind::Refund));
        assert_eq!([refund.amounts.total_minor, partition.account(paid_from) - before], [-100; 2]);
        let open = partition.machine.open_work();
        assert!(
            !open.contains(&Key::Refunds(PaymentId::of(trip_id(1))).to_bytes()),
            "no service is called"
        );
    }
}

#[test]
fn money_that_goes_back_to_a_card_gets_a_row_when_the_service_confirms_it() {
    let mut partition = Partition::new(SeededBugs::default());
    partition.tell(Story::PaidByCard);
    let payment = PaymentId::of(trip_id(1));
    for (number, refunded) in [(1, false), (2, true)] {
        partition.refund(100).unwrap();
        partition.repeats(&Command::SettleRefund { payment, number, refunded });
    }
    let returned = Returned { refunded_minor: 0, disputed_minor: 250 };
    let known = partition.read(Key::Refunds(payment));
    partition.repeats(&Command::CorrectRefunds { known, returned });
    let later: Vec<_> =
        partition.rows()[1..].iter().map(|it| (it.kind, it.amounts.total_minor)).collect();
    assert_eq!(later, [(RowKind::Refund, -100), (RowKind::Correction, -150)]);
}

#[test]
fn an_erasure_changes_no_row() {
    let mut partition = Partition::new(SeededBugs::default());
    STORIES.into_iter().for_each(|story| partition.tell(story));
    let before = partition.rows();
    partition.does(Command::Erase { party: Party::Rider(ada()), repeats: None });
    assert_eq!(partition.rows(), before);
    for (key, value) in partition.archive.iter().filter(|(key, _)| matches!(key, Key::Daybook(..)))
    {
        assert_eq!(partition.machine.open(&key.to_bytes(), value.clone()).as_ref(), Some(value));
    }
}
