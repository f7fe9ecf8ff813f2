//! Wallets and split fares in one machine that plays all partitions. It checks after each command
//! that the accounts sum to 0, and that `wallets` equals the riders' balances.

use crate::script::stored::apply_checked;
use domain::machine::{Machine, system};
use domain::payments::{accounts, split, wallet};
use domain::phone_backup::ride_copy;
use proptest::prelude::*;
use proto::machine::StateMachine;
use proto::record::command::{Command, Outcome};
use proto::record::payments::{Account, Accounts, Method, Signature};
use proto::record::people::party::{Party, Tombstone};
use proto::record::pricing::fare::Currency;
use proto::record::wallet::{Share, Wallet, WalletChange};
use proto::record::{Key, Payment, Rider, Trip};
use proto::{Code, PaymentId, RiderId, WallMs, codec};
use samples::{booking_id, dee, nth_offer, trip_id};
use serde::de::DeserializeOwned;
use std::collections::BTreeMap;
use std::sync::LazyLock;

const DAY_MS: u64 = 24 * 60 * 60 * 1_000;
/// The bill of a sample ride.
const FARE: i64 = 642;

fn euros() -> Currency {
    samples::quote().tariff.currency
}

/// Returns the booker. They have the slot of the sample trips, as a real rider has that of their
/// own.
pub(crate) fn ada() -> RiderId {
    static ADA: LazyLock<RiderId> = LazyLock::new(|| {
        (0..u64::MAX).map(RiderId::from_raw).find(|id| id.slot() == trip_id(1).slot()).unwrap()
    });
    *ADA
}

fn friends() -> [RiderId; 2] {
    ["bo", "cy"].map(RiderId::of_name)
}

#[derive(Default)]
struct World {
    machine: Machine,
    archive: BTreeMap<Key, Vec<u8>>,
    now: u64,
}

impl World {
    /// Returns a world in which ada has this much, and each friend 10.00.
    fn new(minor: u64) -> Self {
        let mut world = Self::default();
        samples::register(ada(), dee()).into_iter().for_each(|command| world.does(command));
        world.fund(ada(), WalletChange::Credit(minor)).unwrap();
        for friend in friends() {
            world.does(samples::register_rider(samples::rider(friend, "friend")));
            world.fund(friend, WalletChange::Credit(1_000)).unwrap();
        }
        world
    }

    fn apply(&mut self, command: Command) -> Outcome {
        self.now += 1;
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

    fn read<T: DeserializeOwned>(&self, key: Key) -> T {
        let value = self.machine.read(&key.to_bytes()).or_else(|| self.archive.get(&key).cloned());
        codec::decode(&value.unwrap()).unwrap()
    }

    fn rider(&self, id: RiderId) -> Rider {
        self.read(Key::Rider(id))
    }

    fn balance(&self, id: RiderId) -> i64 {
        wallet::balance(&self.rider(id).wallet, euros())
    }

    fn account(&self, account: Account) -> i64 {
        let mut all = Accounts::default();
        for (key, value) in self.machine.scan(None, usize::MAX) {
            if key.starts_with(&Key::accounts_prefix()) {
                accounts::merge(&mut all, &codec::decode(&value).unwrap());
            }
        }
        all.sums.get(&(account, euros())).copied().unwrap_or(0)
    }

    fn fund(&mut self, rider: RiderId, change: WalletChange) -> Result<(), Code> {
        let (key, signature) = (self.now, Signature::default());
        self.apply(Command::FundWallet { rider, change, currency: euros(), key, signature })?;
        Ok(())
    }

    fn book(&mut self, n: u64, method: Method, reserve_minor: u64) -> Result<(), Code> {
        let mut terms = samples::terms_paid_by(method, 0);
        terms.payment.reserve_minor = reserve_minor;
        self.apply(samples::create_booking(booking_id(n), ada(), terms)).map(drop)
    }

    /// Lets ada ride, and returns the payment.
    fn ride(&mut self, reserve_minor: u64) -> Payment {
        self.book(1, Method::Wallet, reserve_minor).unwrap();
        samples::ride(&nth_offer(1), trip_id(1)).into_iter().for_each(|command| self.does(command));
        self.read(Key::Payment(PaymentId::of(trip_id(1))))
    }

    fn split(&mut self, payment: &Payment) -> Result<[Share; 2], Code> {
        let (payment, friends) = (Box::new(payment.clone()), friends());
        self.apply(Command::SplitFare { payment, friends: friends.into() })?;
        let split = self.rider(ada()).wallet.splits.remove(0);
        Ok(friends.map(|friend| split::share_of(ada(), &split, friend).unwrap()))
    }

    fn erase(&mut self, rider: RiderId, repeats: Option<Tombstone>) -> Result<(), Code> {
        self.apply(Command::Erase { party: Party::Rider(rider), repeats }).map(drop)
    }
}

#[test]
fn money_that_a_booking_has_set_aside_pays_for_nothing_else() {
    let mut world = World::new(1_000);
    assert_eq!(world.book(1, Method::Wallet, 1_001), Err(Code::WalletTooLow));
    world.book(1, Method::Wallet, 700).unwrap();
    assert_eq!(wallet::missing(&world.rider(ada()).wallet, euros(), 400), 100);
    assert_eq!(world.fund(ada(), WalletChange::Debit(301)), Err(Code::WalletTooLow));
    world.does(Command::ExpireBooking { booking: booking_id(1), attempts: Vec::new() });
    assert_eq!(world.fund(ada(), WalletChange::Debit(1_000)), Ok(()));
}

#[test]
fn a_repeated_credit_moves_nothing_although_its_response_is_gone() {
    let mut world = World::new(1);
    let (change, signature) = (WalletChange::Credit(500), Signature::default());
    let credit =
        Command::FundWallet { rider: ada(), change, currency: euros(), key: 77, signature };
    world.does(credit.clone());
    world.does(credit);
    assert_eq!(world.balance(ada()), 501);
}

#[test]
fn a_debt_blocks_bookings_and_holds_the_earnings_until_it_is_paid() {
    for (change, is_collected) in
        [(WalletChange::Credit(42), true), (WalletChange::WriteOff, false)]
    {
        let mut world = World::new(600);
        world.ride(600);
        assert_eq!((world.balance(ada()), world.rider(ada()).earnings), (600 - FARE, Vec::new()));
        assert_eq!(world.book(2, Method::Cash, 0), Err(Code::PaymentDue));
        world.fund(ada(), change).unwrap();
        assert_eq!(world.rider(ada()).earnings.len(), usize::from(is_collected));
        assert_eq!(world.account(Account::Losses), if is_collected { 0 } else { 42 });
        assert_eq!(world.book(2, Method::Cash, 0), Ok(()));
    }
}

#[test]
fn a_refund_goes_to_the_wallet_and_is_not_split() {
    let mut world = World::new(1_000);
    let payment = world.ride(700);
    world.does(Command::StartRefund {
        payment: Box::new(payment.clone()),
        minor: Some(42),
        extras_minor: None,
    });
    // The firm bears the driver's part, and gets back 3 of tax and 8 of commission.
    assert_eq!((world.balance(ada()), world.account(Account::Corrections)), (400, 31));
    assert_eq!(world.split(&payment).unwrap()[0].minor, 200);
}

#[test]
fn a_refund_that_ends_a_debt_releases_no_earnings() {
    let mut world = World::new(600);
    let payment = Box::new(world.ride(600));
    world.does(Command::StartRefund { payment, minor: None, extras_minor: None });
    assert_eq!((world.balance(ada()), world.rider(ada()).earnings), (600, Vec::new()));
}

#[test]
fn a_ride_whose_debt_was_written_off_is_not_refunded() {
    let mut world = World::new(600);
    let payment = Box::new(world.ride(600));
    world.fund(ada(), WalletChange::WriteOff).unwrap();
    let refund = Command::StartRefund { payment, minor: None, extras_minor: None };
    assert_eq!(world.apply(refund), Err(Code::RefundTooLate));
    assert_eq!(world.balance(ada()), 0);
}

#[test]
fn a_split_happens_once_within_a_day_and_is_paid_within_three() {
    let mut world = World::new(1_000);
    let payment = world.ride(700);
    let [early, late] = world.split(&payment).unwrap();
    assert_eq!(world.split(&payment), Err(Code::SplitClosed));
    world.does(Command::PayShare { share: early });
    world.now += 3 * DAY_MS;
    assert_eq!(world.apply(Command::PayShare { share: late }), Err(Code::SplitClosed));
    world.does(Command::CreditShare { share: early });

    let mut world = World::new(1_000);
    let payment = world.ride(700);
    world.now += DAY_MS;
    assert_eq!(world.split(&payment), Err(Code::SplitClosed));
}

#[test]
fn an_erasure_loses_no_money_unnoticed() {
    let mut world = World::new(1_000);
    let payment = world.ride(700);
    let [share, _] = world.split(&payment).unwrap();
    assert_eq!(world.erase(share.friend, None), Err(Code::ErasureBlocked));
    world.does(Command::PayShare { share });
    let elsewhere = Tombstone { erased_at: WallMs(world.now), banned_until: None };
    world.erase(ada(), Some(elsewhere)).unwrap();
    assert_eq!(world.account(Account::Losses), FARE - 1_000);
    assert_eq!(world.apply(Command::CreditShare { share }), Err(Code::RiderNotFound));
    for _ in 0..2 {
        world.does(Command::ShareSent { share, is_credited: false });
    }
    assert_eq!(world.balance(share.friend), 1_000);
}

#[test]
fn a_phone_has_no_balance() {
    let mut home = World::new(1_000);
    home.does(Command::SetCard { rider: ada(), card: Some(samples::card()) });
    home.book(1, Method::Wallet, 700).unwrap();
    let [steps @ .., _end] = samples::ride(&nth_offer(1), trip_id(1));
    for step in steps {
        home.does(step);
    }
    let trip: Trip = home.read(Key::Trip(trip_id(1)));
    let copy = ride_copy(home.rider(ada()), home.read(Key::Booking(booking_id(1))), trip);
    assert_eq!(copy.rider.wallet, Wallet::default());
}

proptest! {
    /// Each message of the saga may come again at any later time.
    #[test]
    fn a_share_moves_once_however_its_messages_repeat(
        turns in prop::collection::vec((0..2_usize, 0..3_usize), 0..30),
    ) {
        let mut world = World::new(1_000);
        let payment = world.ride(700);
        let shares = world.split(&payment).unwrap();
        let mut reached = [0, 0];
        let rest = (0..2).flat_map(|friend| (0..3).map(move |step| (friend, step)));
        for (friend, step) in turns.into_iter().chain(rest) {
            let (share, step) = (shares[friend], step.min(reached[friend]));
            world.does(match step {
                0 => Command::PayShare { share },
                1 => Command::CreditShare { share },
                _ => Command::ShareSent { share, is_credited: true },
            });
            reached[friend] = reached[friend].max(step + 1);
        }
        prop_assert_eq!(friends().map(|friend| world.balance(friend)), [1_000 - FARE / 3; 2]);
        prop_assert_eq!(world.balance(ada()), 1_000 - FARE / 3);
        prop_assert_eq!(split::unsent(&world.rider(shares[0].friend).wallet).count(), 0);
    }
}
