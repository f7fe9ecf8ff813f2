//! Bills that one region cannot finish alone.
//!
//! **The trip began in another region.** That one may have ended it too, and lost only the
//! response. The first region's bill stands. So this one posts its own, but takes nothing from a
//! card or a wallet, and holds the driver's earnings, until it has asked. The question also ends
//! the trip there, if it is still open, so the answer can never change. If the ride was billed
//! there, this region reverses its postings, and has nothing to refund. If that region has charged
//! only a fee, it gives the fee back before it answers.
//!
//! **The wallet is in another region.** That region then acts like a payment provider:
//!
//! | command | region | effect | its repeat finds |
//! |---|---|---|---|
//! | `DebitWallet` | the wallet's | takes the amount | the trip in the wallet |
//! | `RecordDebit` | the bill's | marks the payment as paid | no shared bill |

use super::{Effects, Machine};
use crate::payments::bill::{self, Price};
use crate::payments::{accounts, daybook, payment, wallet};
use crate::people::erasure::anonymous_payment;
use crate::seeded_bugs::SeededBug;
use proto::record::command::{Entity, Outcome};
use proto::record::daybook::RowKind;
use proto::record::payments::{
    Account, CashReceiver, Collection, Debit, Earning, EarningKind, PaymentState, SharedBill, Wait,
};
use proto::record::pricing::fare::Breakdown;
use proto::record::{Payment, Trip, TripState};
use proto::{Code, PaymentId, RegionId, WallMs};

/// Returns true for a payment that needs no provider once it no longer waits for a region.
fn is_paid_at_once(payment: &Payment) -> bool {
    let needs_card = matches!(payment.collection, Collection::Card | Collection::NOT_PAID);
    payment.collection == Collection::Wallet
        || payment.id.is_sponsors()
        || payment.id.is_late_ride() && !needs_card
}

impl Machine {
    /// Returns the bills for which the leader must call another region.
    pub fn bills_for_other_regions(&self) -> Vec<SharedBill> {
        // A late ride may be invented, and its claim would take back the other region's fee. So it
        // is claimed only once somebody pays it.
        let is_due = |it: &&SharedBill| {
            it.payment.state == PaymentState::AwaitsRegion
                || !it.is_confirmed && !it.payment.id.is_late_ride()
        };
        self.shared_bills.values().filter(is_due).cloned().collect()
    }

    /// Notes a new payment if it needs another region.
    pub(super) fn share_bill(&mut self, trip: &Trip, payment: &Payment) {
        let booking = self.bookings.get(&trip.booking);
        let booking = booking.filter(|_| payment.collection == Collection::Wallet);
        let wallet_in = booking.map(|it| it.wallet_region()).filter(|it| *it != trip.region);
        let is_confirmed = trip.id.region() == trip.region;
        if !is_confirmed || wallet_in.is_some() {
            let payment = anonymous_payment(payment.clone());
            let is_completed = trip.state == TripState::Completed;
            let shared = SharedBill { payment, is_completed, is_confirmed, wallet_in };
            self.shared_bills.insert(shared.payment.id, shared);
        }
    }

    /// Keeps a card, a sponsor or the payer of a late ride from paying a bill that may yet be
    /// reversed, and the wallet here from paying any shared bill.
    pub(super) fn await_region(&self, payment: &mut Payment) {
        let Some(shared) = self.shared_bills.get(&payment.id) else { return };
        let is_debited = is_paid_at_once(payment) && payment.state == PaymentState::Paid;
        if is_debited || payment.state == PaymentState::Processing && !shared.is_confirmed {
            (payment.state, payment.settled_at) = (PaymentState::AwaitsRegion, None);
        }
    }

    /// Follows a change of a payment, and forgets a bill that needs no other region any more.
    pub(super) fn update_shared_bill(&mut self, payment: &Payment) {
        let Some(shared) = self.shared_bills.edit(&payment.id) else { return };
        shared.payment = anonymous_payment(payment.clone());
        let is_rejected = payment.id.is_late_ride() && payment.state == PaymentState::WrittenOff;
        if is_rejected
            || shared.is_confirmed && (shared.wallet_in.is_none() || payment.state.is_settled())
        {
            self.shared_bills.remove(&payment.id);
        }
    }

    /// Refuses to move money for a bill that may yet be reversed.
    pub(super) fn check_confirmed(&self, id: PaymentId) -> Result<(), Code> {
        let is_open = self.shared_bills.get(&id).is_some_and(|shared| !shared.is_confirmed);
        if is_open { Err(Code::AwaitsRegion) } else { Ok(()) }
    }

    /// Stores the first region's answer.
    pub(super) fn decide_shared_bill(
        &mut self,
        at: WallMs,
        id: PaymentId,
        billed_in: Option<RegionId>,
        fee_intent: Option<String>,
        effects: &mut Effects,
    ) -> Outcome {
        let Some(shared) = self.shared_bills.edit(&id).filter(|it| !it.is_confirmed) else {
            return Ok(Entity::Nothing);
        };
        shared.is_confirmed = true;
        let is_wallet_here = shared.wallet_in.is_none();
        let live = self.payments.edit(&id);
        let payment = live.map_or(&shared.payment, |live| {
            live.fee_intent = fee_intent;
            live
        });
        let payment = payment.clone();
        if billed_in.is_some() && !self.seeded_bugs.has(SeededBug::BilledInBothRegions) {
            self.shared_bills.remove(&id);
            self.reverse(at, &payment, billed_in, effects);
            return Ok(Entity::Nothing);
        }
        self.update_shared_bill(&payment);
        // Cash is the driver's already, and the slip of a terminal is for staff to confirm.
        let is_in_car = matches!(payment.collection, Collection::CASH_PAID | Collection::TERMINAL);
        if payment.state == PaymentState::Paid && !is_in_car {
            self.send_earning(&payment);
        } else if payment.state == PaymentState::AwaitsRegion && is_wallet_here {
            let state = if is_paid_at_once(&payment) {
                PaymentState::Paid
            } else {
                PaymentState::Processing
            };
            self.end_wait_for_region(at, payment, state, effects);
        }
        Ok(Entity::Nothing)
    }

    /// Takes a bill out of the books, because another region has it.
    fn reverse(
        &mut self,
        at: WallMs,
        payment: &Payment,
        billed_in: Option<RegionId>,
        effects: &mut Effects,
    ) {
        if !payment.id.is_bill() {
            // It has waited or was waived, so it is not in the books.
            if !payment.state.is_settled() {
                let payment = Payment { billed_in, ..payment.clone() };
                self.end_wait_for_region(at, payment, PaymentState::WrittenOff, effects);
            }
            return;
        }
        let is_paid = payment.state == PaymentState::Paid;
        let is_cash = is_paid && payment.collection == Collection::CASH_PAID;
        let (payer, bearer) = match accounts::money_account(payment.collection) {
            _ if is_cash => (Account::Transfers, Account::Transfers),
            Some(account) if is_paid => (account, Account::Corrections),
            Some(_) | None => (Account::Receivable, Account::Corrections),
        };
        if payment.state != PaymentState::WrittenOff {
            let change = bill::change(Price::of_payment(payment), Price::default(), payer, bearer);
            let amounts = self.change_price(payment, change);
            let mut row = daybook::row(payment.ride(), RowKind::Correction, amounts);
            row.late_cash = is_cash.then_some((CashReceiver::Driver, amounts.total_minor));
            effects.append_daybook_row(at, &row);
        }

        let reversed = Payment {
            total_minor: 0,
            driver_minor: 0,
            breakdown: Some(Breakdown::default()),
            state: PaymentState::WrittenOff,
            settled_at: Some(at),
            billed_in,
            ..payment.clone()
        };
        // A driver with cash has no hold. They were debited with tax and commission instead.
        let mut earning = reversed.earning();
        if is_cash {
            let minor = payment.total_minor - payment.driver_minor;
            earning = Earning { minor, kind: Some(EarningKind::Reversed), ..earning };
        }
        self.riders.edit(&payment.payer).into_iter().for_each(|it| it.earnings.push(earning));
        if payment.state.is_settled() {
            // A refund may be on its way with the earlier version. It must find nothing left.
            self.refunds.insert(payment.id, payment::no_refunds(&reversed));
            effects.archive_payment(&reversed);
        } else {
            self.store_payment(&reversed, Some(CashReceiver::Office), effects);
        }
    }

    /// Stores the response of the wallet's region.
    pub(super) fn record_debit(
        &mut self,
        at: WallMs,
        id: PaymentId,
        result: Debit,
        effects: &mut Effects,
    ) -> Outcome {
        self.check_confirmed(id)?;
        let payment = self.payments.get(&id).filter(|it| it.state == PaymentState::AwaitsRegion);
        let Some(payment) = payment.cloned() else { return Ok(Entity::Nothing) };
        let mut state = PaymentState::Paid;
        if result == Debit::WalletGone {
            self.shared_bills.remove(&id);
            // The rider had the money, so its loss must not make them a debtor.
            let payer = self.riders.get(&payment.payer).ok_or(Code::RiderNotFound)?;
            if wallet::covers(&payer.wallet, payment.currency, payment.total_minor).is_err() {
                state = PaymentState::Waiting(Wait::Office);
            }
        }
        let payment = self.end_wait_for_region(at, payment, state, effects);
        if result == Debit::Covered {
            self.send_earning(&payment);
        }
        Ok(Entity::Nothing)
    }

    fn end_wait_for_region(
        &mut self,
        at: WallMs,
        mut payment: Payment,
        state: PaymentState,
        effects: &mut Effects,
    ) -> Payment {
        (payment.state, payment.settled_at) = (state, state.is_settled().then_some(at));
        payment.tried_at = at;
        let is_kept = payment.is_cash_kept == Some(true);
        let receiver = if is_kept { CashReceiver::Driver } else { CashReceiver::Office };
        self.store_payment(&payment, Some(receiver), effects);
        payment
    }
}
