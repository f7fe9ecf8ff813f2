//! Random commands about rides, cards, cash, payments and refunds, in any order, late and repeated.
//! After each of them, the accounts are balanced, and what is receivable equals what is unpaid:
//! `check_invariants` asserts both. At the end, the accounts must match what the commands did, and
//! the driver must have what their past trips earned.

use crate::script::stored::apply_checked;
use domain::machine::{Machine, system};
use domain::payments::accounts::{merge, release_posting};
use domain::payments::payment::awaits_cash;
use domain::seeded_bugs::SeededBugs;
use proptest::prelude::*;
use proto::machine::StateMachine;
use proto::record::command::{Command, Entity, Outcome, TripStep};
use proto::record::payments::{
    Account, Accounts, Card, Charge, Failure, Method, Payment, PaymentState, RefundState,
};
use proto::record::pricing::fare::Currency;
use proto::record::rides::trip::{Ended, Ending, PastTrip};
use proto::record::{Driver, Key, Trip};
use proto::{Code, PaymentId, WallMs, codec};
use samples::tiers::count_for_tier;
use samples::{ada, card, dee, nth_offer, terms_paid_by, trip_id};
use std::collections::BTreeMap;

const RIDES: u64 = 4;
/// The steps of a ride in their order: see [`Model::step`].
const IN_ORDER: [u8; 11] = [0, 1, 2, 3, 4, 5, 6, 7, 16, 8, 9];

struct Model {
    machine: Machine,
    now: u64,
    /// Settled payments, as the archive has them.
    archive: BTreeMap<PaymentId, Payment>,
    refunded_minor: u64,
    /// What the driver's past trips have added to their balance.
    earned_minor: i64,
}

fn payment(n: u64) -> PaymentId {
    PaymentId::of(trip_id(n))
}

/// Half of the rides are paid in cash.
fn method(n: u64) -> Method {
    if n.is_multiple_of(2) { Method::Cash } else { Method::Card }
}

impl Model {
    fn new(seeded_bugs: SeededBugs) -> Self {
        let mut model = Self {
            machine: Machine::with_seeded_bugs(seeded_bugs),
            now: 0,
            archive: BTreeMap::new(),
            refunded_minor: 0,
            earned_minor: 0,
        };
        let set_card = Command::SetCard { rider: ada(), card: Some(card()) };
        for command in samples::register(ada(), dee()).into_iter().chain([set_card]) {
            model.does(command).unwrap();
        }
        model
    }

    fn does(&mut self, command: Command) -> Outcome {
        self.now += 1;
        let applied = apply_checked(&mut self.machine, WallMs(self.now), &system(command));
        self.machine.check_invariants();
        for (key, value) in applied.archived {
            if let Ok(Key::Payment(id)) = Key::from_bytes(&key) {
                let again = self.archive.insert(id, codec::decode(&value).unwrap());
                assert_eq!(again, None, "a payment is settled once");
            }
            if let Ok(Key::DriverTrip(..)) = Key::from_bytes(&key) {
                let past: PastTrip = codec::decode(&value).unwrap();
                if let Some((posting, change)) = past.earned.as_ref().and_then(release_posting) {
                    let held = if posting.credit == Account::Held { posting.minor } else { 0 };
                    self.earned_minor += change + held.cast_signed();
                }
            }
        }
        codec::decode(&applied.outcome).unwrap()
    }

    /// Takes one of the steps of a ride or its payment. Most of them are refused at most times.
    fn step(&mut self, n: u64, kind: u8, number: u16) {
        let offer = nth_offer(n);
        let id = offer.id;
        let step = |step| samples::step_trip(trip_id(n), dee(), step);
        let payment_id = payment(n);
        let command = match kind {
            0 => samples::create_booking(offer.booking, ada(), terms_paid_by(method(n), 1_000)),
            1 => samples::start_offer(&offer),
            2 => Command::Hold { offer },
            3 => Command::Accept { driver: dee(), offer: id, key: None },
            4 => samples::assign(&offer, trip_id(n)),
            5 => Command::Confirm { driver: dee(), offer: id, trip: trip_id(n) },
            6 => step(TripStep::Start { pin: None }),
            7 => step(TripStep::End(Ending::default())),
            8 => {
                let Some(bytes) = self.machine.read(&Key::Trip(trip_id(n)).to_bytes()) else {
                    return;
                };
                let trip: Trip = codec::decode(&bytes).unwrap();
                if !trip.state.is_over() || awaits_cash(&trip) {
                    return;
                }
                let earned = domain::rides::trip::earned_amounts(&trip);
                let ended = Some(Ended { earned, ..Ended::without_bill(trip.id, trip.state) });
                samples::release(dee(), id, ended)
            }
            9 => {
                let key = Key::Payment(payment_id).to_bytes();
                let Some(bytes) = self.machine.read(&key) else { return };
                let open: Payment = codec::decode(&bytes).unwrap();
                if open.card.is_none() {
                    return; // there is nothing to charge
                }
                Command::RecordCharge { payment: payment_id, result: Charge::Paid }
            }
            10 => {
                let result = Charge::Failed { attempt: number, why: Failure::CardDeclined };
                Command::RecordCharge { payment: payment_id, result }
            }
            11 => Command::PayAgain { payment: payment_id, cancelled: None, card: None },
            12 => Command::WriteOff { payment: payment_id, intent: None },
            13 => {
                let Some(payment) = self.archive.get(&payment_id) else { return };
                let minor = Some(u64::from(number) * 50);
                Command::StartRefund {
                    payment: Box::new(payment.clone()),
                    minor,
                    extras_minor: None,
                }
            }
            14 => Command::SettleRefund { payment: payment_id, number, refunded: true },
            15 => {
                let card = (number > 1).then(card);
                Command::SetCard { rider: ada(), card }
            }
            _ => step(TripStep::Cash { paid: number < 3 }),
        };
        let settles = matches!(command, Command::SettleRefund { .. });
        let before = self.refunds_of(n);
        let outcome = self.does(command);
        if let (true, Ok(Entity::Refunds(refunds))) = (settles, outcome) {
            let is_new = refunds.state == RefundState::Refunded && refunds.refunded_minor > before;
            self.refunded_minor += if is_new { refunds.minor } else { 0 };
        }
    }

    fn refunds_of(&self, n: u64) -> u64 {
        let bytes = self.machine.read(&Key::Refunds(payment(n)).to_bytes());
        let refunds = bytes.map(|bytes| codec::decode::<proto::record::Refunds>(&bytes).unwrap());
        refunds.map_or(0, |refunds| refunds.refunded_minor)
    }

    /// Returns the driver's balance with their held earnings.
    fn balance(&self) -> i64 {
        let bytes = self.machine.read(&Key::Driver(dee()).to_bytes()).unwrap();
        let dee: Driver = codec::decode(&bytes).unwrap();
        let held = dee.holds.iter().map(|hold| hold.minor.cast_signed());
        dee.balances.values().copied().chain(held).sum()
    }

    fn sum(&self, account: Account) -> i64 {
        let mut all = Accounts::default();
        for (key, value) in self.machine.scan(None, usize::MAX) {
            if matches!(Key::from_bytes(&key), Ok(Key::Accounts(_))) {
                merge(&mut all, &codec::decode(&value).unwrap());
            }
        }
        let euro: Currency = "EUR".parse().unwrap();
        all.sums.get(&(account, euro)).copied().unwrap_or_default()
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(count_for_tier(64, 256)))]
    #[test]
    fn any_order_of_commands_keeps_the_accounts_balanced(
        steps in prop::collection::vec((1..=RIDES, 0..17_u8, 1..5_u16), 0..300)
    ) {
        let mut model = Model::new(SeededBugs::default());
        // Each ride gets as far as it can in order, with the random steps between.
        let mut script = (1..=RIDES).flat_map(|n| IN_ORDER.map(move |kind| (n, kind)));
        for (n, kind, number) in steps {
            if let Some((n, kind)) = script.next() {
                model.step(n, kind, 1);
            }
            model.step(n, kind, number);
        }
        let total = |state: PaymentState| -> i64 {
            let settled = model.archive.values().filter(|payment| payment.state == state);
            let settled = settled.filter(|it| it.card.is_some() || state != PaymentState::Paid);
            settled.map(|payment| i64::try_from(payment.total_minor).unwrap()).sum()
        };
        let refunded = i64::try_from(model.refunded_minor).unwrap();
        prop_assert_eq!(model.sum(Account::Provider), total(PaymentState::Paid) - refunded);
        let lost = model.archive.values().filter(|it| it.state == PaymentState::WrittenOff);
        prop_assert_eq!(model.sum(Account::Losses), lost.map(|it| it.driver_minor.cast_signed()).sum::<i64>());
        prop_assert_eq!(model.balance(), -(model.sum(Account::Drivers) + model.sum(Account::Held)));
        prop_assert_eq!(model.balance(), model.earned_minor);
    }
}

#[test]
fn a_card_of_a_new_customer_is_charged_by_a_new_intent() {
    let mut model = Model::new(SeededBugs::default());
    for kind in [0, 1, 2, 3, 4, 5, 6, 7] {
        model.step(1, kind, 1);
    }
    let id = payment(1);
    let result = Charge::Failed { attempt: 1, why: Failure::CardDeclined };
    let new = Card { customer: "cus_2".into(), method: "pm_2".into(), ..card() };
    for command in [
        Command::SetIntent { payment: id, intent: "pi_1".into(), replaces: None },
        Command::RecordCharge { payment: id, result },
        Command::SetCard { rider: ada(), card: None },
        Command::SetCard { rider: ada(), card: Some(new.clone()) },
    ] {
        model.does(command).unwrap();
    }
    let early = model.does(Command::PayAgain { payment: id, cancelled: None, card: None });
    assert_eq!(early, Err(Code::Retry), "the intent of the old customer can't charge the card");
    let cancelled = Some("pi_1".to_owned());
    let Ok(Entity::Payment(again)) =
        model.does(Command::PayAgain { payment: id, cancelled, card: None })
    else {
        panic!("the payment can't continue")
    };
    assert_eq!((again.state, again.intent), (PaymentState::Processing, None));
    assert_eq!(again.card, Some(new));
}

/// Completes a ride that is paid by card, and releases its driver twice, as after a lost response.
fn release_twice(seeded_bugs: SeededBugs) -> Model {
    let mut model = Model::new(seeded_bugs);
    for kind in [0, 1, 2, 3, 4, 5, 6, 7, 8, 8] {
        model.step(1, kind, 1);
    }
    assert!(model.earned_minor > 0, "the ride has earned nothing");
    model
}

#[test]
fn a_driver_who_is_released_twice_is_paid_once() {
    let model = release_twice(SeededBugs::default());
    assert_eq!((model.balance(), model.sum(Account::Transfers)), (model.earned_minor, 0));
}

#[cfg(feature = "seeded-bugs")]
#[test]
fn a_release_that_posts_again_is_found() {
    let model = release_twice(SeededBugs::named("release-posts-again").unwrap());
    assert_ne!(model.balance(), model.earned_minor, "invariant 6");
    assert_ne!(model.sum(Account::Transfers), 0, "invariant 5");
}
