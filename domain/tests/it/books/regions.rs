//! A ride that begins in the first region and ends in the second, and rides for later. The tests
//! carry the messages between the regions, and deliver each of them twice.

use super::firm::{FUNDS_MINOR, Firm};
use crate::wallets::ada;
use domain::machine::Machine;
use domain::phone_backup::{driver_copy, ride_copy};
use domain::rides::booking::transfer;
use domain::seeded_bugs::SeededBugs;
use proto::machine::{Level, StateMachine as _};
use proto::record::command::{Command, RiderChanges, TripStep};
use proto::record::logins::Person;
use proto::record::payments::{Account, Collection, Debit, Method, PaymentState};
use proto::record::people::party::Party;
use proto::record::regions::{DormantRides, Stamps};
use proto::record::rides::booking::{Schedule, Terms};
use proto::record::{Booking, BookingState, Initiator, Key, Offer, Payment, TripState};
use proto::{Code, DriverId, OfferId, PaymentId, RegionId, RiderId, WallMs};
use samples::{booking_id, dee, nth_offer};

/// Returns two regions that both have a ride which has started in the first.
fn restored(method: Method, level: Level, seeded_bugs: SeededBugs) -> [Firm; 2] {
    let [mut first, second] =
        [(); 2].map(|()| Firm::new(level, samples::quote().tariff, seeded_bugs));
    first.assign(method);
    restore(first, second)
}

/// Starts the ride that the first region has assigned, and brings it to the second.
pub(super) fn restore(mut first: Firm, mut second: Firm) -> [Firm; 2] {
    first.step(TripStep::Start { pin: None });
    (second.region, second.ride, second.now) = (RegionId::new(2).unwrap(), 1, first.now);
    let driver = Box::new(driver_copy(first.read(Key::Driver(dee())).unwrap()));
    let offer = Box::new(nth_offer(1));
    second.does(Command::Readmit { driver, offer, trip: first.trip_id(), after: None });
    let booking = first.read(Key::Booking(booking_id(1))).unwrap();
    let copy = Box::new(ride_copy(first.rider(), booking, first.trip()));
    second.does(Command::Restore { copy, region: second.region });
    [first, second]
}

fn finish(firm: &mut Firm, method: Method) {
    firm.end(0);
    if method == Method::Cash {
        firm.step(TripStep::Cash { paid: true });
    }
    firm.release();
    firm.charge(firm.bill(), true);
}

fn twice(firm: &mut Firm, command: &Command) {
    firm.completes(command.clone()).unwrap();
    firm.completes(command.clone()).unwrap();
}

fn decide(firm: &mut Firm, billed_in: Option<RegionId>) {
    twice(firm, &Command::DecideSharedBill { payment: firm.bill(), billed_in, fee_intent: None });
}

/// Without the feature `seeded-bugs`, the second case is like the first.
#[test]
fn a_ride_that_ends_in_both_regions_is_paid_and_earned_once() {
    for bug in [None, SeededBugs::named("billed-in-both-regions")] {
        for method in [Method::Wallet, Method::Card, Method::Cash, Method::Account] {
            let [mut first, mut second] = restored(method, Level::KNOWN, bug.unwrap_or_default());
            finish(&mut first, method);
            finish(&mut second, method);
            assert_eq!(first.report(), [642, 42, 120, 480]);
            decide(&mut second, Some(RegionId::FIRST));
            if bug.is_some() {
                assert_eq!(second.report(), first.report());
                continue;
            }
            assert_eq!((second.report(), second.sums().cash_minor), ([0; 4], 0), "{method:?}");
            assert_eq!((second.owed(), second.spent()), (0, 0), "{method:?}");
            use Account::{Corrections, Invoiced, Provider, Receivable, Tax, Transfers};
            let accounts = [Corrections, Invoiced, Provider, Receivable, Tax, Transfers];
            assert_eq!(accounts.map(|it| second.account(it)), [0; 6], "{method:?}");
            assert_eq!(second.machine.bills_for_other_regions(), []);
        }
    }
}

#[test]
fn a_late_ride_in_the_second_region_is_paid_only_if_the_first_has_no_bill() {
    for method in [Method::Wallet, Method::Card, Method::Cash, Method::Account] {
        for billed_in in [None, Some(RegionId::FIRST)] {
            let [mut first, second] = [(); 2].map(|()| Firm::at(Level::KNOWN));
            first.assign(method);
            let [_, mut second] = restore(first, second);
            let late = PaymentId::of_late_ride(second.trip_id());
            second.now = second.now.plus_ms(TOMORROW.0 + 1);
            second.machine.sweep(second.now.into(), Level::KNOWN, WallMs(0));
            second.release();
            assert_eq!(second.machine.bills_for_other_regions(), [], "nobody has confirmed it");
            if method == Method::Cash {
                second.step(TripStep::Cash { paid: true });
            } else {
                second.settle_payment(late, second.payment(late).total_minor, 0).unwrap();
            }
            assert_eq!(second.payment(late).state, PaymentState::AwaitsRegion, "{method:?}");
            assert_eq!(second.report(), [0; 4], "{method:?}");

            let decision = Command::DecideSharedBill { payment: late, billed_in, fee_intent: None };
            twice(&mut second, &decision);
            second.charge(late, true);
            let Payment { state, total_minor, driver_minor, .. } = second.payment(late);
            let (total, share) = (total_minor.cast_signed(), driver_minor.cast_signed());
            let owed = if method == Method::Cash { share - total } else { share };
            let expected = match billed_in {
                None => (PaymentState::Paid, total, owed),
                Some(_) => (PaymentState::WrittenOff, 0, 0),
            };
            assert_eq!((state, second.report()[0], second.owed()), expected, "{method:?}");
            assert_eq!(second.machine.bills_for_other_regions(), []);
        }
    }
}

#[test]
fn no_card_is_charged_and_earnings_are_held_until_the_first_region_has_responded() {
    for method in [Method::Card, Method::Cash] {
        let [_, mut second] = restored(method, Level::KNOWN, SeededBugs::default());
        let payment = second.bill();
        second.end(0);
        if method == Method::Cash {
            second.step(TripStep::Cash { paid: false });
            second.does(Command::PayAgain { payment, cancelled: None, card: None });
        }
        second.release();
        assert_eq!(second.payment(payment).state, PaymentState::AwaitsRegion);
        assert_eq!(second.account(Account::Held), -480);
        decide(&mut second, None);
        second.charge(payment, true);
        let accounts = [Account::Provider, Account::Held, Account::Drivers];
        assert_eq!(accounts.map(|it| second.account(it)), [642, 0, -480]);
    }
}

#[test]
fn cash_is_neither_refunded_nor_split_until_the_first_region_has_responded() {
    let [_, mut second] = restored(Method::Cash, Level::KNOWN, SeededBugs::default());
    finish(&mut second, Method::Cash);
    let payment = Box::new(second.payment(second.bill()));
    let split = Command::SplitFare { payment, friends: vec![RiderId::of_name("bob")] };
    assert_eq!(second.apply(split.clone()), Err(Code::SplitClosed));
    assert_eq!(second.refund(second.bill(), 100, 0), Err(Code::AwaitsRegion));
    decide(&mut second, None);
    second.does(split);
    second.refund(second.bill(), 100, 0).unwrap();
}

#[test]
fn the_wallet_that_has_reserved_a_ride_pays_it_once() {
    let [mut first, mut second] = restored(Method::Wallet, Level::KNOWN, SeededBugs::default());
    finish(&mut second, Method::Wallet);
    decide(&mut second, None);
    let payment = second.bill();
    assert_eq!(second.payment(payment).state, PaymentState::AwaitsRegion);
    assert_eq!(second.apply(Command::WriteOff { payment, intent: None }), Err(Code::AwaitsRegion));
    let (trip, currency) = (payment.trip(), first.tariff.currency);
    twice(&mut first, &Command::DebitWallet { rider: ada(), trip, minor: 642, currency });
    twice(&mut second, &Command::RecordDebit { payment, result: Debit::Covered });
    assert_eq!([first.spent(), second.spent(), -second.account(Account::Drivers)], [642, 0, 480]);
    assert_eq!([&first, &second].map(|it| it.account(Account::Regions)), [-642, 642]);
    assert_eq!(second.machine.bills_for_other_regions(), []);
}

#[test]
fn the_wallet_here_pays_if_the_other_one_is_gone_and_at_once_below_level_4() {
    for (level, at_once_minor) in [(Level::THIRD, 642), (Level::KNOWN, 0)] {
        let [_, mut second] = restored(Method::Wallet, level, SeededBugs::default());
        finish(&mut second, Method::Wallet);
        assert_eq!(second.spent(), at_once_minor);
        decide(&mut second, None);
        let payment = second.bill();
        twice(&mut second, &Command::RecordDebit { payment, result: Debit::WalletGone });
        assert_eq!([second.spent(), -second.account(Account::Drivers)], [642, 480]);
    }
}

#[test]
fn below_level_4_a_wallet_ride_is_paid_otherwise_where_the_wallet_is_empty() {
    // Whether a card is saved, and the allowance => who collects the fare
    for (has_card, allowance, collection) in [
        (true, None, Collection::Card),
        (true, Some(641), Collection::CASH_DUE),
        (false, None, Collection::CASH_DUE),
    ] {
        let [mut first, mut second] = [(); 2].map(|()| Firm::at(Level::THIRD));
        first.assign(Method::Wallet);
        let changes = RiderChanges { daily_allowance_minor: Some(allowance), ..Default::default() };
        second.does(Command::ChangeRider { rider: ada(), changes });
        second.does(Command::SetCard { rider: ada(), card: has_card.then(samples::card) });
        let booking = first.read(Key::Booking(booking_id(1))).unwrap();
        let booking = Booking { reserve_minor: FUNDS_MINOR.unsigned_abs() + 1, ..booking };
        let copy = Box::new(ride_copy(first.rider(), booking, first.trip()));
        second.ride = 1;
        second.does(Command::Restore { copy, region: RegionId::new(2).unwrap() });
        assert_eq!(second.trip().collection, collection);
    }
}

const TOMORROW: WallMs = WallMs(86_400_000);

fn book_for_tomorrow(firm: &mut Firm) -> Booking {
    let schedule = Some(Schedule { pickup_at: TOMORROW, due_at: Some(TOMORROW) });
    firm.does(samples::create_booking(
        booking_id(1),
        ada(),
        Terms { schedule, ..samples::terms() },
    ));
    firm.read(Key::Booking(booking_id(1))).unwrap()
}

#[test]
fn a_ride_for_later_and_its_end_enter_the_feed_from_level_4() {
    let moves = [Level::THIRD, Level::KNOWN].map(|level| {
        let mut firm = Firm::at(level);
        let key = Key::Stamps(Person::Party(Party::Rider(ada())));
        let position = |firm: &Firm| firm.read::<Stamps>(key).unwrap().position;
        let registered = position(&firm);
        book_for_tomorrow(&mut firm);
        let booked = position(&firm);
        firm.does(samples::cancel_booking(booking_id(1), Initiator::Rider, ""));
        assert_eq!(Machine::dormant_copy(firm.read(Key::Booking(booking_id(1))).unwrap()), None);
        [booked > registered, position(&firm) > booked]
    });
    assert_eq!(moves, [[false; 2], [true; 2]]);
}

#[test]
fn a_delayed_copy_brings_no_cancelled_ride_back() {
    let copy = Machine::dormant_copy(book_for_tomorrow(&mut Firm::at(Level::KNOWN))).unwrap();
    let mut second = Firm::at(Level::KNOWN);
    let mut receive = |position, bookings: &[Booking]| {
        let rides =
            DormantRides { cluster: 7, position, sent_at: WallMs(1), bookings: bookings.into() };
        second.does(Command::StoreDormantRides { rider: ada(), from: RegionId::FIRST, rides });
        second.machine.dormant_rides().len()
    };
    let booked = [copy];
    assert_eq!([receive(1, &booked), receive(2, &[]), receive(1, &booked)], [1, 0, 0]);
    assert_eq!(second.read::<Booking>(Key::Booking(booking_id(1))), None, "a copy is not served");
}

/// The copy is from before the first region's driver accepted. The second region adopts it, and
/// searches, until that driver's phone arrives.
#[test]
fn a_phones_trip_replaces_what_has_become_of_an_adopted_copy_unless_its_rider_is_aboard() {
    let (two, eve) = (RegionId::new(2).unwrap(), DriverId::of_name("eve"));
    let (booking, other_trip) = (booking_id(1), samples::trip_id(2).made_in(two));
    let offer =
        Offer { id: OfferId::from_raw(nth_offer(1).id.to_raw() + 1), driver: eve, ..nth_offer(1) };
    let [offered, _, _, assigned, _, started, _] = samples::ride(&offer, other_trip);
    let expired = Command::ExpireBooking { booking, attempts: Vec::new() };
    let cases = [
        (vec![], TripState::InProgress),
        (vec![expired], TripState::InProgress),
        (vec![offered.clone(), assigned.clone()], TripState::InProgress),
        (vec![offered, assigned, started], TripState::Cancelled),
    ];
    for (meanwhile, state) in cases {
        let [mut first, mut second] = [(); 2].map(|()| Firm::at(Level::KNOWN));
        let schedule = Some(Schedule { pickup_at: TOMORROW, due_at: Some(WallMs(0)) });
        first.does(samples::create_booking(booking, ada(), Terms { schedule, ..samples::terms() }));
        let mut dormant =
            Machine::dormant_copy(first.read(Key::Booking(booking)).unwrap()).unwrap();
        first.ride = 1;
        for command in samples::ride(&nth_offer(1), first.trip_id()).into_iter().take(6) {
            first.does(command);
        }

        (second.ride, second.now) = (1, first.now);
        transfer::begin(&mut dormant, two, first.now.0, first.now);
        second.does(Command::AdoptBooking { booking: Box::new(dormant) });
        second.does(Command::OpenBooking { booking, is_served: true });
        meanwhile.iter().for_each(|command| _ = second.does(command.clone()));
        let copy =
            ride_copy(first.rider(), first.read(Key::Booking(booking)).unwrap(), first.trip());
        second.does(Command::Restore { copy: Box::new(copy), region: two });
        assert_eq!(second.trip().state, state, "{meanwhile:?}");
        let now: Booking = second.read(Key::Booking(booking)).unwrap();
        let serving = if state.is_over() { other_trip } else { first.trip_id() };
        assert!(
            matches!(now.state, BookingState::Assigned { trip, .. } if trip == serving),
            "{now:?}"
        );
        assert!(second.rider().bookings().eq([booking]));
    }
}
