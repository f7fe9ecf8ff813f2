//! Payments, refunds and accounts. The entry that changes one of them also changes what belongs to
//! it: the rider's debts, and the accounts of the slot.

use super::{Archived, Effects, Machine};
use crate::payments::accounts::{self, Posting};
use crate::payments::wallet::{self, Movement};
use crate::payments::{daybook, earnings, payment};
use crate::people::erasure::anonymous_payment;
use crate::rides::driver;
use crate::seeded_bugs::SeededBug;
use proto::record::BanReason;
use proto::record::command::{Entity, Outcome};
use proto::record::daybook::RowKind;
use proto::record::events::event::EventKind;
use proto::record::payments::{
    Account, BalanceChange, Collection, HOLDS_MAX, PastAdjustment, PaymentState, Returned, Ride,
    Signature,
};
use proto::record::people::party::Party;
use proto::record::pricing::fare::Currency;
use proto::record::rides::driver::Kyc;
use proto::record::rides::trip::Earned;
use proto::record::wallet::Cause;
use proto::record::{Ban, BookingState, Key, Payment, Refunds, Rider, Trip};
use proto::{Code, DriverId, PaymentId, Slot, TripId, WallMs, codec};

impl Machine {
    /// Opens the payment of a trip that has just ended, or whose cash was just reported. A payment
    /// in cash, on account or from a wallet goes to the archive at once, unless it is in review.
    pub(super) fn open_payment(&mut self, at: WallMs, trip: &Trip, effects: &mut Effects) {
        let Some(booking) = self.bookings.get(&trip.booking) else { return };
        let rider = self.riders.get(&trip.rider);
        let card = booking.card.as_ref().or_else(|| rider.as_ref()?.card.as_ref());
        let Some(payment) = payment::open(trip, booking, card, at) else { return };
        let is_paid = payment.state.is_settled();
        let payer = match trip.collection {
            Collection::Account => Account::Invoiced,
            Collection::CASH_PAID => Account::Transfers,
            Collection::TERMINAL => Account::Terminals,
            Collection::External
            | Collection::Card
            | Collection::CASH_DUE
            | Collection::NOT_PAID
            | Collection::Wallet => Account::Receivable,
        };
        if trip.collection == Collection::Wallet && is_paid {
            self.debit_wallet(at, &payment, effects);
        } else if !matches!(payer, Account::Transfers | Account::Terminals) {
            self.note_debt(&payment);
        }
        for posting in trip.bill.iter().flat_map(|bill| accounts::bill_postings(bill, payer)) {
            self.post(payment.id.slot(), payment.currency, posting);
        }
        let changed = EventKind::PaymentChanged { state: payment.state };
        effects.emit(Key::Payment(payment.id), [changed]);
        if is_paid {
            self.mark_paid(trip.id);
            effects.archived.push(to_archived_payment(&payment));
            return;
        }
        let id = payment.id;
        self.payments.insert(id, payment);
        if trip.rider.is_street() {
            // Nobody knows who owes it.
            let _never_refused =
                self.update_payment(id, effects, |it, _| payment::write_off(it, None, at));
        }
    }

    fn debit_wallet(&mut self, at: WallMs, payment: &Payment, effects: &mut Effects) {
        let Some(rider) = self.riders.edit(&payment.payer) else { return };
        let movement = wallet::bill(&mut rider.wallet, payment);
        self.move_money(at, movement, effects);
    }

    /// Changes an unpaid payment. A payment that is settled by that moves to the archive.
    pub(super) fn update_payment(
        &mut self,
        id: PaymentId,
        effects: &mut Effects,
        change: impl FnOnce(&mut Payment, Option<&Rider>) -> Result<(), Code>,
    ) -> Outcome {
        let payment = self.payments.edit(&id).ok_or(Code::PaymentNotFound)?;
        let before = payment.state;
        let rider = self.riders.get(&payment.payer);
        change(payment, rider.as_deref())?;
        let payment = payment.clone();
        let state = payment.state;
        let what = (state != before).then_some(EventKind::PaymentChanged { state });
        effects.emit(Key::Payment(id), what);
        if state != before {
            self.note_debt(&payment);
        }
        if let Some(at) = payment.settled_at {
            let paid_from =
                |account| Posting::new(account, Account::Receivable, payment.total_minor);
            if state == PaymentState::WrittenOff {
                let lost_minor = -accounts::signed(payment.total_minor);
                let row = daybook::correction_row(payment.ride(), RowKind::WriteOff, lost_minor);
                effects.append_daybook_row(at, &row);
                self.post(id.slot(), payment.currency, paid_from(Account::Losses));
            } else {
                self.mark_paid(id.trip());
                let is_cash = payment.collection == Collection::CASH_PAID;
                let collector = if is_cash { Account::Payouts } else { Account::Provider };
                match payment.collection == Collection::Wallet {
                    true => self.debit_wallet(at, &payment, effects),
                    false => self.post(id.slot(), payment.currency, paid_from(collector)),
                }
            }
            self.payments.remove(&id);
            effects.archived.push(to_archived_payment(&payment));
        }
        Ok(Entity::Payment(Box::new(payment)))
    }

    /// Marks the completed booking of a trip as paid, for lists. One in the archive stays as it is.
    fn mark_paid(&mut self, trip: TripId) {
        let booking = self.trips.get(&trip).and_then(|trip| self.bookings.edit(&trip.booking));
        if let Some(booking) = booking.filter(|booking| booking.state == BookingState::Completed) {
            booking.state = BookingState::Paid;
        }
    }

    /// Begins a refund. A wallet gets the money at once. Cash and invoices are the firm's own matter, so
    /// their refunds are only recorded.
    pub(super) fn start_refund(
        &mut self,
        at: WallMs,
        payment: &Payment,
        minor: Option<u64>,
        effects: &mut Effects,
    ) -> Outcome {
        let id = payment.id;
        if payment.collection == Collection::Wallet {
            let payer = self.riders.get(&payment.payer).ok_or(Code::RiderNotFound)?;
            if payer.wallet.written_off_at.is_some_and(|then| payment.opened_at <= then) {
                return Err(Code::RefundTooLate);
            }
        }
        let refunds = payment::start_refund(self.refunds.get(&id), payment, minor, at)?;
        self.refunds.insert(id, refunds);
        if payment.collection == Collection::Wallet
            && let Some(payer) = self.riders.edit(&payment.payer)
        {
            // The refund may end the debt that this trip caused. That pays no driver, so staff decide about the hold.
            payer.wallet.overdrawn.retain(|overdraft| overdraft.trip != id.trip());
        }
        if payment.card.is_none() {
            return self.settle_refund(at, id, refunds.number, true, effects);
        }
        Ok(Entity::Refunds(Box::new(refunds)))
    }

    pub(super) fn settle_refund(
        &mut self,
        at: WallMs,
        id: PaymentId,
        number: u16,
        refunded: bool,
        effects: &mut Effects,
    ) -> Outcome {
        let refunds = self.refunds.edit(&id).ok_or(Code::PaymentNotFound)?;
        let is_new = payment::settle_refund(refunds, number, refunded);
        let refunds = *refunds;
        let Refunds { minor, refunded_minor, ride, .. } = refunds;
        let confirmed = EventKind::PaymentRefunded { number, minor, refunded_minor };
        effects.emit(Key::Refunds(id), is_new.then_some(confirmed));
        if is_new {
            let Ride { rider, currency, collection, .. } = ride;
            if let Some(posting) = accounts::refund_posting(collection, minor) {
                self.post(id.slot(), currency, posting);
            } else {
                let (cause, change_minor) = (Cause::Refund(id.trip()), accounts::signed(minor));
                self.move_money(at, Movement { rider, cause, change_minor, currency }, effects);
            }
            effects.append_daybook_row(
                at,
                &daybook::correction_row(ride, RowKind::Refund, -accounts::signed(minor)),
            );
        }
        Ok(Entity::Refunds(Box::new(refunds)))
    }

    /// Takes over the provider's sums of refunds and disputes, and corrects the accounts.
    pub(super) fn correct_refunds(
        &mut self,
        at: WallMs,
        known: Refunds,
        returned: Returned,
        effects: &mut Effects,
    ) -> Outcome {
        let id = known.payment;
        let before = self.refunds.get(&id).copied().unwrap_or(known);
        let after = payment::reconcile_refunds(before, &known, returned);
        if after != before {
            let Refunds { refunded_minor, disputed_minor, currency, .. } = after;
            for posting in [
                accounts::correction_posting(
                    Account::Corrections,
                    before.refunded_minor,
                    refunded_minor,
                ),
                accounts::correction_posting(
                    Account::Losses,
                    before.disputed_minor,
                    disputed_minor,
                ),
            ] {
                self.post(id.slot(), currency, posting);
            }
            let gone =
                |it: Refunds| accounts::signed(it.refunded_minor.saturating_add(it.disputed_minor));
            let change_minor = gone(before) - gone(after);
            effects.append_daybook_row(
                at,
                &daybook::correction_row(after.ride, RowKind::Correction, change_minor),
            );
            self.refunds.insert(id, after);
            let corrected = EventKind::PaymentCorrected { refunded_minor, disputed_minor };
            effects.emit(Key::Refunds(id), [corrected]);
        }
        Ok(Entity::Refunds(Box::new(after)))
    }

    /// Holds what a trip has earned its driver, or subtracts what they owe of the cash. A driver
    /// with too many holds is banned, so that staff decide about them before there are more.
    pub(super) fn earn(
        &mut self,
        at: WallMs,
        id: DriverId,
        (trip, earned): (TripId, Earned),
        effects: &mut Effects,
    ) {
        let Some(driver) = self.drivers.edit(&id) else { return };
        let Some(posting) = earnings::earn(driver, trip, earned, at) else { return };
        if driver.holds.iter().filter(|hold| !hold.is_cash()).count() >= HOLDS_MAX {
            let ban = Ban { until: at.plus_ms(Kyc::DEFAULT_VALIDITY_MS), reason: BanReason::Holds };
            let mut events = Vec::new();
            driver::ban(driver, Some(ban), at, &mut events);
            effects.emit(Key::Driver(id), events);
        }
        self.post(id.slot(), earned.currency, posting);
        if self.seeded_bugs.has(SeededBug::EarningsNotHeld) {
            let _no_hold = self.change_balance(at, id, BalanceChange::Release(trip), None, effects);
        }
    }

    /// Ends the hold of a trip whose rider has paid, unless staff must decide about it.
    pub(super) fn collected(
        &mut self,
        at: WallMs,
        id: DriverId,
        trip: TripId,
        effects: &mut Effects,
    ) -> Outcome {
        let driver = self.drivers.edit(&id).ok_or(Code::DriverNotFound)?;
        if earnings::note_collected(driver, trip) {
            return self.change_balance(at, id, BalanceChange::Release(trip), None, effects);
        }
        self.update_driver(at, id, effects, |_, _| Ok(()))
    }

    /// Changes a driver's balance. A change with a `signature` is one of staff, and enters the
    /// driver's list of adjustments.
    pub(super) fn change_balance(
        &mut self,
        at: WallMs,
        id: DriverId,
        change: BalanceChange,
        signature: Option<Signature>,
        effects: &mut Effects,
    ) -> Outcome {
        let driver = self.drivers.edit(&id).ok_or(Code::DriverNotFound)?;
        let (adjustment, posting) = earnings::adjust(driver, change)?;
        if let Some(signature) = signature {
            driver.adjustments = driver.adjustments.saturating_add(1);
            let number = driver.adjustments;
            let trip = match change {
                BalanceChange::Release(trip) | BalanceChange::Withhold(trip) => Some(trip),
                BalanceChange::Post { .. } => None,
            };
            let owed_minor = earnings::balance_with_held_earnings(driver, adjustment.currency);
            let past = PastAdjustment { number, at, adjustment, trip, signature, owed_minor };
            effects.archive(
                Party::Driver(id),
                (Key::Adjustment(id, at, effects.time.position), codec::encode(&past)),
            );
        }
        self.post(id.slot(), adjustment.currency, posting);
        self.update_driver(at, id, effects, |_, _| Ok(()))
    }

    /// Moves refunds to the archive whose payments are too old for another one.
    pub(super) fn archive_refunds(&mut self, now: WallMs, max: usize, effects: &mut Effects) {
        let expired = self.refunds_by_age.iter().take(max).take_while(|(paid_at, id)| {
            now.since(*paid_at) > payment::REFUNDABLE_MS && !self.is_open(Key::Refunds(*id))
        });
        for (_, id) in expired.collect::<Vec<_>>() {
            if let Some(refunds) = self.refunds.remove(&id) {
                effects.archive(None, (Key::Refunds(id), codec::encode(&refunds)));
            }
        }
    }

    fn note_debt(&mut self, payment: &Payment) {
        if let Some(rider) = self.riders.edit(&payment.payer) {
            payment::note_debt(rider, payment, self.trips.get(&payment.id.trip()));
        }
    }

    pub(super) fn post(&mut self, slot: Slot, currency: Currency, posting: Posting) {
        accounts::post(self.accounts.edit_or_default(slot), currency, posting);
    }
}

/// Returns a settled payment for the archive. Only its card is personal data.
fn to_archived_payment(payment: &Payment) -> Archived {
    let has_card = payment.card.is_some();
    Archived {
        owner: has_card.then_some(Party::Rider(payment.payer)),
        key: Key::Payment(payment.id),
        value: codec::encode(payment),
        anonymous: has_card.then(|| codec::encode(&anonymous_payment(payment.clone()))),
    }
}
