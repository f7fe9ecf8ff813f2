//! Each invariant of payments has a run that violates it, and one run violates none.

use super::*;
use crate::money::Sums;
use crate::payments::records::{ChargeLine, Statement, sample_payment};
use crate::payments::{Account, Metadata, NewIntent, TestCard};
use api::{AccountSum, Accounts, PartitionAccounts, Payment};
use proto::{BookingId, DriverId, Slot, TripId, WallMs};

fn trip(n: u64) -> TripId {
    TripId::generate(Slot(1), WallMs(1), n)
}
fn payment(n: u64) -> PaymentId {
    PaymentId::of(trip(n))
}
fn euros(minor: u64) -> Money {
    Money { minor, currency: "EUR".into() }
}

/// The history and the records of a test.
struct Run {
    seen: Vec<Observation>,
    at_end: PaymentsAtEnd,
}

impl Run {
    fn observe(&mut self, at_ms: u64, operation: PaymentObservation) {
        self.seen.push(Observation { at_ms, operation: Operation::Payment(operation) });
    }

    /// Adds a trip over `minor`, of which the driver gets 80 %. It ends at `at_ms` and is paid a
    /// second later.
    fn paid(&mut self, n: u64, minor: u64, at_ms: u64) {
        self.observe(at_ms, PaymentObservation::Billed { trip: trip(n), total: euros(minor) });
        self.at_end.bills.insert(trip(n), euros(minor));
        self.at_end.payments.insert(payment(n), Read::Is(shown(n, PaymentStatus::Paid)));
        self.at_end.statement.charges.push(ChargeLine {
            payment: Some(payment(n)),
            intent: format!("pi_{n}"),
            money: euros(minor),
            at_ms: at_ms + 1_000,
            was_declined: false,
            was_disturbed: false,
        });
        let part = i64::try_from(minor * 8 / 10).unwrap();
        let driver = self.at_end.drivers.entry(DriverId::from_raw(1));
        if let Read::Is(money) = driver.or_insert(Read::Is(Earnings::default())) {
            money.earned.add("EUR", part);
            money.balances.add("EUR", part);
        }
        self.post("provider", i64::try_from(minor).unwrap());
        self.post("drivers", -part);
        self.post("revenue", part - i64::try_from(minor).unwrap());
    }

    fn post(&mut self, account: &str, sum_minor: i64) {
        let accounts =
            self.at_end.accounts.get_or_insert(Accounts { partitions: vec![], partial: false });
        let account = account.to_owned();
        let sum = AccountSum { account, currency: "EUR".into(), sum_minor };
        accounts.partitions.push(PartitionAccounts { partition: 1, sums: vec![sum] });
    }

    fn refunded(&mut self, n: u64, number: u16, minor: u64) {
        let line =
            RefundLine { payment: Some(payment(n)), number: Some(number), money: euros(minor) };
        self.at_end.statement.refunds.push(line);
        self.post("provider", -i64::try_from(minor).unwrap());
        if let Some(Read::Is(payment)) = self.at_end.payments.get_mut(&payment(n)) {
            payment.refunded_minor += minor;
        }
    }

    fn accounts(&mut self, sent_ms: u64, at_ms: u64) {
        let booking = BookingId::generate(Slot(1), WallMs(1), at_ms);
        let rider = RiderId::from_raw(1);
        self.seen.push(Observation {
            at_ms,
            operation: Operation::BookingAcked { booking, rider, sent_ms },
        });
    }

    fn acked(&mut self, payment: PaymentId, request: PaymentRequest) {
        self.observe(9_000, PaymentObservation::Requested { payment, request });
        self.observe(9_000, PaymentObservation::Acked { payment, request });
    }

    fn verdict(&self) -> Vec<String> {
        let violations = check_payments(&self.seen, &self.at_end);
        violations
            .iter()
            .map(|violation| format!("{}: {violation}", violation.invariant()))
            .collect()
    }

    /// Checks that there is exactly one violation, and that its text contains all these parts.
    fn is_guilty_of(&self, parts: &[&str]) {
        let verdict = self.verdict();
        assert_eq!(verdict.len(), 1, "{verdict:#?}");
        for part in parts {
            assert!(verdict[0].contains(part), "{} should name {part}", verdict[0]);
        }
    }
}

fn shown(n: u64, status: PaymentStatus) -> Payment {
    sample_payment(payment(n), status)
}

/// Two paid trips, one of them with a confirmed refund.
fn clean() -> Run {
    let mut run = Run { seen: vec![], at_end: PaymentsAtEnd::default() };
    run.paid(1, 1_000, 5_000);
    run.paid(2, 2_000, 6_000);
    run.refunded(2, 1, 500);
    run.observe(9_000, PaymentObservation::Refunded { payment: payment(2), number: 1, minor: 500 });
    run
}

#[test]
fn a_clean_run_has_no_violation() {
    assert_eq!(clean().verdict(), [""; 0]);
}

#[test]
fn a_second_charge_is_found() {
    let mut run = clean();
    let again = ChargeLine { intent: "pi_9".into(), ..run.at_end.statement.charges[0].clone() };
    run.at_end.statement.charges.push(again);
    run.post("provider", 1_000);
    run.is_guilty_of(&["charged once", &payment(1).to_string(), "pi_9"]);
}

#[test]
fn another_amount_than_the_rider_was_told_is_found() {
    let mut run = clean();
    run.observe(7_000, PaymentObservation::Billed { trip: trip(1), total: euros(999) });
    run.is_guilty_of(&["charged once", "1000 EUR", "999 EUR"]);
}

#[test]
fn a_settled_bill_is_charged_the_acknowledged_amount() {
    let mut run = clean();
    run.acked(payment(1), PaymentRequest::Settle(600));
    run.is_guilty_of(&["first decision wins", "acknowledged 600"]);
    let settled =
        Payment { total_minor: 600, billed_minor: 1_000, ..shown(1, PaymentStatus::Paid) };
    run.at_end.payments.insert(payment(1), Read::Is(settled));
    run.is_guilty_of(&["1000 EUR", "600 EUR"]);
    run.at_end.statement.charges[0].money = euros(600);
    run.post("provider", -400);
    assert_eq!(run.verdict(), [""; 0]);
    run.seen = clean().seen;
    run.is_guilty_of(&["first decision wins", "nobody requested"]);
}

#[test]
fn an_objection_stops_the_timer_and_follows_no_decision() {
    let mut run = clean();
    run.acked(payment(1), PaymentRequest::Object);
    run.is_guilty_of(&["first decision wins", "despite an objection"]);
    run.acked(payment(1), PaymentRequest::Pay);
    assert_eq!(run.verdict(), [""; 0]);
    run.acked(payment(1), PaymentRequest::Object);
    run.is_guilty_of(&["first decision wins", "after it was decided"]);
}

#[test]
fn an_acknowledged_tip_that_is_lost_is_found() {
    let (mut run, tip) = (clean(), PaymentId::of_tip(trip(1)));
    run.at_end.payments.insert(tip, Read::Missing("404".into()));
    assert_eq!(run.verdict(), [""; 0]);
    run.acked(tip, PaymentRequest::Tip(120));
    run.is_guilty_of(&["charged once", "acknowledged 120"]);
}

#[test]
fn a_charge_without_a_bill_is_found() {
    let mut run = clean();
    run.at_end.bills.remove(&trip(2));
    run.is_guilty_of(&["charged what is owed", &payment(2).to_string(), "no bill"]);
    let mut run = clean();
    run.at_end.statement.charges[0].payment = None;
    let verdict = run.verdict();
    assert!(
        verdict.iter().any(|v| v.contains("pi_1 over 1000 EUR names no payment")),
        "{verdict:?}"
    );
}

#[test]
fn cluster_and_provider_must_agree() {
    let mut run = clean();
    run.at_end.payments.insert(payment(1), Read::Is(shown(1, PaymentStatus::Processing)));
    run.is_guilty_of(&["payments agreed", "still under way"]);
    run.at_end.payments.insert(payment(1), Read::Is(shown(1, PaymentStatus::Failed)));
    run.is_guilty_of(&["payments agreed", "Failed", "was charged"]);
    run.at_end.payments.insert(payment(1), Read::Missing("404".into()));
    run.is_guilty_of(&["payments agreed", "missing"]);
    let mut run = clean();
    run.at_end.payments.insert(payment(3), Read::Is(shown(3, PaymentStatus::Paid)));
    run.is_guilty_of(&["payments agreed", "was not charged"]);
    let mut run = clean();
    run.at_end.differences.push("pay_1 is unknown".into());
    run.is_guilty_of(&["payments agreed", "reconcile: pay_1 is unknown"]);
}

#[test]
fn cash_is_known_to_the_cluster_and_never_charged_too() {
    let cash = |n| PaymentObservation::Cash { trip: trip(n) };
    let mut run = clean();
    run.observe(7_000, cash(1));
    run.is_guilty_of(&["charged once", &payment(1).to_string(), "the driver got cash"]);
    let mut run = clean();
    run.observe(7_000, cash(3));
    run.at_end.payments.insert(payment(3), Read::Is(shown(3, PaymentStatus::Paid)));
    assert_eq!(run.verdict(), [""; 0]);
    run.at_end.payments.insert(payment(3), Read::Is(shown(3, PaymentStatus::Failed)));
    run.is_guilty_of(&["payments agreed", "Failed", "the driver got cash"]);
}

#[test]
fn refunds_are_made_as_confirmed_and_no_others() {
    let mut run = clean();
    run.refunded(1, 1, 100);
    run.is_guilty_of(&["refunded as confirmed", "never confirmed"]);
    run.observe(9_500, PaymentObservation::RefundUnsettled { payment: payment(1) });
    assert_eq!(run.verdict(), [""; 0], "without a response it may have been made");
    let mut run = clean();
    run.observe(9_500, PaymentObservation::Refunded { payment: payment(1), number: 1, minor: 100 });
    run.is_guilty_of(&["refunded as confirmed", "the provider has nothing"]);
    let mut run = clean();
    run.refunded(2, 1, 500);
    run.is_guilty_of(&["refunded as confirmed", "made twice"]);
}

#[test]
fn accounts_that_do_not_balance_are_found() {
    let mut run = clean();
    run.post("transfers", 800);
    run.is_guilty_of(&["accounts balanced", "800 EUR", "no driver"]);
    let mut run = clean();
    run.post("provider", 1);
    run.is_guilty_of(&["accounts balanced", "2501 EUR", "2500 EUR"]);
    let mut run = clean();
    run.observe(3, PaymentObservation::Unbalanced { what: "partition 7 sums to 5 EUR".into() });
    run.is_guilty_of(&["accounts balanced", "partition 7", "at 3 ms"]);
    let mut run = clean();
    run.at_end.accounts = None;
    run.is_guilty_of(&["unreadable", "accounts"]);
}

#[test]
fn a_driver_who_is_paid_twice_is_found() {
    let mut run = clean();
    let mut balances = Sums::default();
    balances.add("EUR", 3_200);
    if let Some(Read::Is(money)) = run.at_end.drivers.get_mut(&DriverId::from_raw(1)) {
        money.balances = balances;
    }
    run.is_guilty_of(&["drivers paid", "2400 EUR", "3200 EUR"]);
}

#[test]
fn a_rider_with_a_debt_gets_no_booking() {
    let failed = |run: &mut Run| {
        let rider = RiderId::from_raw(1);
        run.observe(5_100, PaymentObservation::Failed { payment: payment(1), rider });
    };
    let mut run = clean();
    failed(&mut run);
    run.accounts(5_200, 5_300);
    run.is_guilty_of(&[
        "debtors blocked",
        &payment(1).to_string(),
        &RiderId::from_raw(1).to_string(),
    ]);
    let booking = BookingId::generate(Slot(1), WallMs(1), 5_300);
    run.observe(5_300, PaymentObservation::DebtIgnored { booking });
    assert_eq!(run.verdict(), [""; 0], "the desk took it, for cash");
    let mut later = clean();
    failed(&mut later);
    later.accounts(5_200, 6_100);
    assert_eq!(later.verdict(), [""; 0], "the card was charged at 6000");
    let mut before = clean();
    before.accounts(5_050, 5_300);
    failed(&mut before);
    assert_eq!(before.verdict(), [""; 0], "the booking was requested before the response");
}

#[test]
fn a_statement_is_read_from_the_account_of_the_provider() {
    let mut account = Account::new(1);
    let named = |number: Option<&str>| -> Metadata {
        let refund = number.map(|number| ("refund".to_owned(), number.to_owned()));
        refund.into_iter().chain([("payment".to_owned(), payment(1).to_string())]).collect()
    };
    let setup = account.create_setup(None, Metadata::new(), WallMs(1)).unwrap().clone();
    let saved = account
        .save_card(&setup.id, &setup.secret, Some(TestCard::DeclinedAtFirst), WallMs(1))
        .unwrap();
    let card = saved.card.clone();
    let new = NewIntent {
        amount: 1_000,
        currency: "eur".into(),
        card: card.clone(),
        metadata: named(None),
        ..NewIntent::default()
    };
    let intent = account.create_intent(new, WallMs(1)).unwrap().id.clone();
    assert!(account.confirm(&intent, true, None, WallMs(2)).is_err());
    account.update_intent(&intent, card, Metadata::new()).unwrap();
    account.confirm(&intent, false, None, WallMs(3)).unwrap();
    account.refund(&intent, Some(400), named(Some("1")), WallMs(4)).unwrap();
    let statement = Statement::of(&account, |at| at.0 * 10, |_| false);
    let charge = ChargeLine {
        payment: Some(payment(1)),
        intent,
        money: euros(1_000),
        at_ms: 30,
        was_declined: true,
        was_disturbed: false,
    };
    let refund = RefundLine { payment: Some(payment(1)), number: Some(1), money: euros(400) };
    assert_eq!(statement.balance().to_string(), "600 EUR");
    assert_eq!(
        statement,
        Statement {
            charges: vec![charge],
            refunds: vec![refund],
            declines: 1,
            ..Statement::default()
        }
    );
}

#[test]
fn a_late_charge_is_a_violation_unless_it_waited_for_the_payer() {
    let late = || {
        let mut run = clean();
        run.at_end.statement.charges[0].at_ms += CHARGE_WITHIN_MS;
        run
    };
    late().is_guilty_of(&["charged in time", &payment(1).to_string()]);
    let mut declined = late();
    declined.at_end.statement.charges[0].was_declined = true;
    let mut waited = late();
    waited.observe(2_000, PaymentObservation::Waiting { payment: payment(1) });
    assert_eq!([declined.verdict(), waited.verdict()].concat(), Vec::<String>::new());
}
