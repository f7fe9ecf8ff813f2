//! Sponsored rides, with amounts that were worked out beforehand. A ride costs 6.42: 0.42 of tax,
//! 1.20 of commission, and 4.80 for the driver.

use super::firm::Firm;
use super::regions::restore;
use crate::wallets::ada;
use proto::machine::Level;
use proto::record::command::{Command, TripStep};
use proto::record::daybook::RowKind;
use proto::record::payments::{Account, Method};
use proto::record::pricing::fare::Quote;
use proto::record::pricing::sponsor::{Sponsor, Voucher};
use proto::record::rides::booking::Terms;
use proto::record::{Booking, Key, Reason};
use proto::{Code, PaymentId, RegionId};
use samples::booking_id;

const PROMOTION: Sponsor = Sponsor { account: None, share_pct: 100, max_minor: Some(321) };
const WHOLE_RIDE: [i64; 4] = [642, 42, 120, 480];

fn sponsored_by(sponsor: Sponsor) -> Firm {
    let mut firm = Firm::at(Level::KNOWN);
    firm.sponsor = Some(sponsor);
    firm
}

#[test]
fn a_promotion_costs_the_firm_and_not_the_driver() {
    let mut firm = sponsored_by(PROMOTION);
    let bill = firm.take_ride(Method::Card, 0);
    firm.charge(bill, true);
    let accounts = [Account::Provider, Account::Promotions].map(|it| firm.account(it));
    assert_eq!((firm.report(), firm.owed(), accounts), (WHOLE_RIDE, 480, [321, 321]));
    assert_eq!(firm.receipt_tax(bill), Some(21));
}

#[test]
fn in_cash_the_driver_collects_the_riders_part_and_is_credited_the_rest() {
    let mut firm = sponsored_by(samples::sponsor());
    firm.assign(Method::Cash);
    firm.step(TripStep::Start { pin: None });
    firm.end(0);
    firm.step(TripStep::Cash { paid: true });
    firm.release();
    assert_eq!((firm.report(), firm.sums().cash_minor, firm.owed()), (WHOLE_RIDE, 321, 480 - 321));
    let share = firm.rows().into_iter().find(|row| row.kind == RowKind::Sponsor).unwrap();
    assert_eq!((share.ride.payer(), share.amounts.total_minor), (samples::sponsor().account, 321));
    assert_eq!(firm.account(Account::Invoiced), 321);
}

#[test]
fn a_sponsor_of_the_whole_ride_pays_its_toll_but_no_fee() {
    let mut firm = sponsored_by(Sponsor { max_minor: None, ..PROMOTION });
    firm.take_ride(Method::Wallet, 500);
    assert_eq!((firm.report(), firm.owed(), firm.spent()), ([1_142, 42, 120, 980], 980, 0));
    firm.assign(Method::Wallet);
    firm.cancel_late();
    assert_eq!((firm.spent(), firm.account(Account::Promotions)), (400, 1_142));
}

#[test]
fn the_share_of_a_doubtful_bill_waits_for_the_office() {
    let mut firm = sponsored_by(Sponsor { max_minor: None, ..PROMOTION });
    firm.take_ride(Method::Wallet, 2_000);
    assert_eq!((firm.report(), firm.owed()), ([0; 4], 0));
    firm.settle_payment(PaymentId::of_sponsor(firm.trip_id()), 642, 2_000).unwrap();
    assert_eq!((firm.report(), firm.owed()), (WHOLE_RIDE, 480));
}

#[test]
fn a_replacement_keeps_the_sponsor() {
    let mut firm = sponsored_by(PROMOTION);
    firm.assign(Method::Card);
    let step = TripStep::Cancel { reason: Reason::remark("a flat tyre") };
    let (trip, dee, next) = (firm.trip_id(), samples::dee(), Some(booking_id(2)));
    firm.does(samples::step_trip_with(trip, dee, step, next, firm.region));
    let draft = Ok(samples::draft(samples::details(), samples::terms()));
    firm.does(Command::ReplaceBooking {
        booking: booking_id(2),
        replacement: booking_id(3),
        draft,
    });
    let last: Booking = firm.read(Key::Booking(booking_id(3))).unwrap();
    assert_eq!(last.quote.sponsor, Some(PROMOTION));
}

#[test]
fn a_voucher_books_one_ride() {
    let mut firm = Firm::at(Level::KNOWN);
    let until = firm.now.plus_ms(180_000);
    let book = |firm: &mut Firm, key| {
        firm.ride += 1;
        let quote = Quote { sponsor: Some(PROMOTION), ..samples::quote() };
        let terms = Terms { quote, voucher: Some(Voucher { key, until }), ..samples::terms() };
        firm.apply(samples::create_booking(booking_id(firm.ride), ada(), terms)).err()
    };
    assert_eq!([1, 1, 2].map(|key| book(&mut firm, key)), [None, Some(Code::SponsorExpired), None]);
    // By now the rider's record may forget the key.
    firm.now = until.plus_ms(3_600_000);
    assert_eq!(book(&mut firm, 1), Some(Code::SponsorExpired));
}

#[test]
fn a_sponsor_pays_only_in_the_region_whose_bill_stands() {
    for (billed_in, report) in [(Some(RegionId::FIRST), [0; 4]), (None, WHOLE_RIDE)] {
        let mut first = sponsored_by(Sponsor { max_minor: None, ..PROMOTION });
        first.assign(Method::Card);
        let [_, mut second] = restore(first, Firm::at(Level::KNOWN));
        second.end(0);
        second.release();
        assert_eq!((second.report(), second.owed()), ([0; 4], 0));
        let payment = PaymentId::of_sponsor(second.trip_id());
        for _ in 0..2 {
            let decision = Command::DecideSharedBill { payment, billed_in, fee_intent: None };
            second.completes(decision).unwrap();
        }
        assert_eq!((second.report(), second.owed()), (report, report[3]));
        assert_eq!(second.machine.bills_for_other_regions(), []);
    }
}
