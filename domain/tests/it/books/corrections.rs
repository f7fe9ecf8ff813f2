//! Single corrections, with amounts that were worked out by hand. A ride costs 6.42: 0.42 of tax,
//! 1.20 of commission, and 4.80 for the driver. Each pair of results is for the levels 3 and 4.

use super::firm::Firm;
use crate::wallets::ada;
use domain::payments::payment::{RAISE_TTL_MS, deadline, has_debt};
use proto::machine::Level;
use proto::record::command::{Command, TripStep};
use proto::record::payments::{
    Account, BalanceChange, CashReceiver, Charge, Method, PaymentState, Returned, Wait,
};
use proto::record::people::party::Party;
use proto::record::{Key, Payment, Reason};
use proto::{Code, PaymentId};

fn before_and_now<T>(scenario: impl Fn(&mut Firm) -> T) -> [T; 2] {
    [Level::THIRD, Level::KNOWN].map(|level| scenario(&mut Firm::at(level)))
}

fn declined_ride(firm: &mut Firm, toll_minor: u32) -> PaymentId {
    let bill = firm.take_ride(Method::Card, toll_minor);
    firm.charge(bill, false);
    bill
}

fn paid_ride(firm: &mut Firm) -> PaymentId {
    let bill = firm.take_ride(Method::Card, 0);
    firm.charge(bill, true);
    bill
}

/// Raises the level, and gives the last bill its breakdown, as a proposer does before a correction.
fn upgrade(firm: &mut Firm) {
    firm.level = Level::KNOWN;
    let payment = Box::new(firm.payment(firm.bill()));
    let billed = firm.trip().bill.unwrap().breakdown();
    let command = Command::SetBreakdown { payment, billed, refunds: None };
    firm.does(command.clone());
    firm.does(command);
}

#[test]
fn partial_refunds_take_back_the_whole_tax() {
    let reports = before_and_now(|firm| {
        let bill = paid_ride(firm);
        [107, 1, 534].into_iter().for_each(|minor| _ = firm.refund(bill, minor, 0).unwrap());
        assert_eq!(-firm.account(Account::Tax), firm.report()[1]);
        firm.report()
    });
    assert_eq!(reports, [[0, 42, 120, 480], [0, 0, 0, 480]]);
}

#[test]
fn a_settlement_lowers_tax_commission_and_earnings() {
    let reports = before_and_now(|firm| {
        declined_ride(firm, 0);
        firm.settle(321, 0).unwrap();
        firm.report()
    });
    assert_eq!(reports, [[321, 42, 120, 240], [321, 21, 60, 240]]);
}

#[test]
fn a_false_toll_comes_off_the_drivers_part_alone() {
    let mut firm = Firm::at(Level::KNOWN);
    declined_ride(&mut firm, 500);
    assert_eq!(firm.settle(642, 501), Err(Code::InvalidExtras));
    firm.settle(642, 500).unwrap();
    assert_eq!((firm.report(), firm.owed()), ([642, 42, 120, 480], 480));
}

#[test]
fn a_fee_includes_tax() {
    let reports = before_and_now(|firm| {
        firm.assign(Method::Card);
        firm.cancel_late();
        firm.release();
        firm.report()
    });
    assert_eq!(reports, [[400, 0, 0, 400], [400, 26, 0, 374]]);
}

#[test]
fn the_report_follows_a_withholding_and_a_release() {
    let withheld = before_and_now(|firm| {
        declined_ride(firm, 0);
        firm.adjust(BalanceChange::Withhold(firm.trip_id())).unwrap();
        (firm.report()[3], firm.owed())
    });
    assert_eq!(withheld, [(480, 0), (0, 0)]);
    let released = before_and_now(|firm| {
        declined_ride(firm, 0);
        firm.adjust(BalanceChange::Release(firm.trip_id())).unwrap();
        firm.settle(0, 0).unwrap();
        (firm.report()[3], firm.owed())
    });
    assert_eq!(released, [(0, 480), (480, 480)]);
}

#[test]
fn a_driver_who_got_the_cash_after_all_owes_tax_and_commission() {
    let mut firm = Firm::at(Level::KNOWN);
    let (payment, receiver) = (firm.take_ride(Method::Cash, 0), Some(CashReceiver::Driver));
    firm.completes(Command::RecordCash { payment, intent: None, receiver }).unwrap();
    assert_eq!(
        (firm.owed(), firm.sums().cash_minor, firm.sums().office_cash_minor),
        (-162, 642, 0)
    );
}

#[test]
fn without_a_card_only_the_second_fee_of_a_cash_ride_blocks() {
    let is_blocked = before_and_now(|firm| {
        firm.does(Command::SetCard { rider: ada(), card: None });
        let mut is_blocked = Vec::new();
        while is_blocked.last() != Some(&true) {
            firm.assign(Method::Cash);
            firm.cancel_late();
            firm.release();
            is_blocked.push(has_debt(&firm.rider(), 0, firm.now));
        }
        (is_blocked, firm.trip().collection.name())
    });
    assert_eq!(is_blocked, [(vec![true], "CARD"), (vec![false, true], "CASH")]);
}

#[test]
fn a_drivers_cancellation_is_counted() {
    let counts = before_and_now(|firm| {
        firm.assign(Method::Cash);
        firm.step(TripStep::Cancel { reason: Reason::remark("a flat tyre") });
        firm.release();
        firm.sums().cancelled_by_driver
    });
    assert_eq!(counts, [0, 1]);
}

#[test]
fn only_its_payer_makes_a_raise_count() {
    let mut firm = Firm::at(Level::KNOWN);
    firm.take_ride(Method::Card, 0);
    assert_eq!(firm.raise(500, 500), Err(Code::RaiseClosed), "the bill is not paid yet");
    firm.charge(firm.bill(), true);
    firm.raise(607, 500).unwrap();
    let payment = PaymentId::of_raise(firm.trip_id(), 1);
    let raise = firm.payment(payment);
    assert_eq!(deadline(&raise), Some(raise.opened_at.plus_ms(RAISE_TTL_MS)));
    let settle = Command::SettleBill { payment, minor: 607, intent: None, extras_minor: None };
    assert_eq!(firm.apply(settle), Err(Code::BillDecided));
    firm.does(Command::ChargeAfterNotice { payment });
    assert_eq!(firm.payment(payment).state, PaymentState::Waiting(Wait::Payer));
    firm.does(Command::PayAgain { payment, cancelled: None, card: None });
    firm.charge(payment, false);
    assert!(!has_debt(&firm.rider(), 0, firm.now));
    assert_eq!(firm.report(), [642, 42, 120, 480]);

    firm.does(Command::PayAgain { payment, cancelled: None, card: None });
    firm.charge(payment, true);
    assert_eq!((firm.report(), firm.owed()), ([1_249, 49, 140, 1_060], 1_060));
    let further = [(); 3].map(|()| firm.raise(100, 0).err());
    assert_eq!(further, [None, None, Some(Code::RaiseClosed)]);
}

#[test]
fn a_raise_does_not_overdraw_a_wallet() {
    let mut firm = Firm::at(Level::KNOWN);
    firm.take_ride(Method::Wallet, 0);
    firm.raise(super::firm::FUNDS_MINOR.try_into().unwrap(), 0).unwrap();
    let payment = PaymentId::of_raise(firm.trip_id(), 1);
    let paid = firm.apply(Command::PayAgain { payment, cancelled: None, card: None });
    assert_eq!((paid, firm.spent()), (Err(Code::WalletTooLow), 642));
}

#[test]
fn a_ride_of_level_3_is_refunded_with_its_tax_and_no_earlier_row_changes() {
    let mut firm = Firm::at(Level::THIRD);
    let bill = paid_ride(&mut firm);
    let rows = firm.rows();
    upgrade(&mut firm);
    firm.refund(bill, 642, 0).unwrap();
    assert_eq!((firm.report(), firm.receipt_tax(bill)), ([0, 0, 0, 480], Some(0)));
    assert!(firm.rows().starts_with(&rows));
}

#[test]
fn a_refund_and_a_dispute_of_level_3_give_up_their_tax_at_the_next_correction() {
    for is_won in [true, false] {
        let mut firm = Firm::at(Level::THIRD);
        let bill = paid_ride(&mut firm);
        firm.refund(bill, 214, 0).unwrap();
        let dispute = |firm: &mut Firm, disputed_minor| {
            let known = firm.read(Key::Refunds(bill)).unwrap();
            let returned = Returned { refunded_minor: 214, disputed_minor };
            firm.does(Command::CorrectRefunds { known, returned });
        };
        dispute(&mut firm, 214);
        assert_eq!(firm.report(), [214, 42, 120, 480]);
        upgrade(&mut firm);
        if is_won {
            dispute(&mut firm, 0);
        } else {
            firm.refund(bill, 214, 0).unwrap();
        }
        let accounts = [Account::Tax, Account::Losses].map(|it| firm.account(it));
        let expected =
            if is_won { ([428, 28, 80, 480], [-28, 0]) } else { ([0, 0, 0, 480], [0, 160]) };
        assert_eq!((firm.report(), accounts), expected);
    }
}

#[test]
fn an_unpaid_bill_of_level_3_is_settled_with_its_tax() {
    let mut firm = Firm::at(Level::THIRD);
    declined_ride(&mut firm, 0);
    upgrade(&mut firm);
    firm.settle(321, 0).unwrap();
    assert_eq!(firm.report(), [321, 21, 60, 240]);
}

#[test]
fn a_settlement_of_level_3_gives_up_its_tax_at_the_next_correction() {
    for is_paid in [true, false] {
        let mut firm = Firm::at(Level::THIRD);
        let payment = declined_ride(&mut firm, 0);
        firm.settle(321, 0).unwrap();
        firm.does(Command::PayAgain { payment, cancelled: None, card: None });
        firm.charge(payment, is_paid);
        upgrade(&mut firm);
        assert_eq!(firm.report(), [321, 21, 60, 240]);
        if is_paid { firm.refund(payment, 321, 0) } else { firm.settle(0, 0) }.unwrap();
        assert_eq!([Account::Tax, Account::Revenue].map(|it| firm.account(it)), [0, 0]);
    }
}

#[test]
fn a_card_that_has_paid_another_amount_sets_the_price() {
    for (minor, report) in [(321, [321, 21, 60, 480]), (1_284, [1_284, 84, 240, 480])] {
        let mut firm = Firm::at(Level::KNOWN);
        let payment = firm.take_ride(Method::Card, 0);
        let result = Charge::PaidOther { minor };
        firm.completes(Command::RecordCharge { payment, result }).unwrap();
        let accounts = [Account::Provider, Account::Drivers].map(|it| firm.account(it));
        assert_eq!((firm.report(), accounts), (report, [report[0], -480]));
        firm.refund(payment, minor, 0).unwrap();
        assert_eq!(firm.report(), [0, 0, 0, 480]);
    }
}

#[test]
fn an_objection_is_erased_with_a_payer_who_had_no_card() {
    let kept = before_and_now(|firm| {
        firm.does(Command::SetCard { rider: ada(), card: None });
        let payment = firm.take_ride(Method::Cash, 0);
        firm.does(Command::ObjectToBill { payment, reason: Some("I paid".into()) });
        firm.settle(0, 0).unwrap();
        let (change, currency) = (
            proto::record::wallet::WalletChange::Debit(super::firm::FUNDS_MINOR.unsigned_abs()),
            firm.tariff.currency,
        );
        firm.does(Command::FundWallet {
            rider: ada(),
            change,
            currency,
            key: 2,
            signature: Default::default(),
        });
        firm.does(Command::Erase { party: Party::Rider(ada()), repeats: None });
        firm.read::<Payment>(Key::Payment(payment)).unwrap().objection
    });
    assert_eq!(kept, [Some("I paid".to_owned()), None]);
}
