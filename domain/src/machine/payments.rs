//! Payments and accounts. The entry that changes a payment also changes what belongs to it: the
//! rider's debts, the accounts of the slot, and the daybook.

use super::{Archived, Effects, Machine};
use crate::payments::accounts::{self, Posting};
use crate::payments::bill::{self, Price};
use crate::payments::payment::Settlement;
use crate::payments::raise::{self, Raise};
use crate::payments::{daybook, payment, tip, wallet};
use crate::people::erasure::anonymous_payment;
use crate::pricing::collect::{self, Action};
use crate::pricing::fare;
use crate::replay::{self, Rules};
use crate::seeded_bugs::SeededBug;
use proto::record::command::{Entity, Outcome};
use proto::record::daybook::{Amounts, RowKind};
use proto::record::events::event::EventKind;
use proto::record::payments::{
    Account, Card, CashReceiver, Charge, Collection, Earning, EarningKind, PaymentState, Wait,
};
use proto::record::people::party::Party;
use proto::record::pricing::fare::{Currency, Fare};
use proto::record::{BookingState, Key, Payment, Trip};
use proto::{Code, PaymentId, Slot, TripId, WallMs, codec};

impl Machine {
    /// Decides about the bill of a trip that has just ended, marks the trip, and counts the bill
    /// against its payer's allowance. `None` if the trip has no bill.
    pub(super) fn decide_collection(&mut self, at: WallMs, id: TripId) -> Option<Action> {
        let trip = self.trips.edit(&id)?;
        let bill = trip.bill?;
        let tariff = trip.quote.tariff;
        let payer = self.riders.edit(&trip.rider);
        let left_minor = payer.as_ref().map_or(0, |it| collect::allowance_left(it, &tariff, at));
        let decision = collect::decide(trip, bill, left_minor);
        trip.review = decision.review;
        if let Some(payer) = payer.filter(|_| decision.allowance_minor > 0)
            && !self.seeded_bugs.has(SeededBug::AllowanceNotCounted)
        {
            collect::use_allowance(payer, tariff.currency, decision.allowance_minor, at);
        }
        let is_checked = !self.seeded_bugs.has(SeededBug::BillNotChecked);
        Some(if is_checked { decision.action } else { Action::ChargeNow })
    }

    /// Completes the bill of a trip that has just been cancelled, and decides about its fee.
    pub(super) fn decide_fee(&mut self, at: WallMs, id: TripId, rules: Rules) -> Option<Action> {
        let trip = self.trips.edit(&id)?;
        if let Some(bill) = trip.bill.as_mut().filter(|_| rules.taxes_fees) {
            fare::add_fee_tax(bill, &trip.quote.tariff);
        }
        // The driver will not meet the rider, and so collects no cash.
        if trip.collection == Collection::CASH_DUE {
            let had_card = self.bookings.get(&trip.booking).is_some_and(|it| it.card.is_some());
            let has_card = self.riders.get(&trip.rider).is_some_and(|it| it.card.is_some());
            if !rules.keeps_cancelled_rides_in_cash || trip.bill.is_some() && (had_card || has_card)
            {
                trip.collection = Collection::Card;
            } else if trip.bill.is_some() {
                trip.collection = Collection::NOT_PAID;
                return Some(Action::ReferToOffice);
            }
        }
        self.decide_collection(at, id)
    }

    /// Decides about a fare that the driver has reported as unpaid. It becomes a debt only if a
    /// card would have been charged at once, because the rider cannot book while they have a debt.
    pub(super) fn check_unpaid_cash(&mut self, at: WallMs, id: TripId) -> Option<Action> {
        if self.trips.get(&id)?.rider.is_street() {
            return Some(Action::ChargeNow); // Nobody knows who owes it.
        }
        Some(match self.decide_collection(at, id)? {
            Action::ChargeNow => Action::ChargeNow,
            Action::ChargeAfterNotice | Action::ReferToOffice => Action::ReferToOffice,
        })
    }

    /// Stores the office's decision about a bill. A payer who has objected in vain is told so.
    pub(super) fn settle_bill(
        &mut self,
        at: WallMs,
        id: PaymentId,
        settlement: Settlement,
        intent: Option<&str>,
        effects: &mut Effects,
    ) -> Outcome {
        let has_objected = self.payments.get(&id).is_some_and(Payment::has_open_objection);
        let settled = self.update_payment(id, effects, |payment, card| {
            payment::settle_bill(payment, settlement, card, intent, at)
        })?;
        if has_objected && settlement.minor > 0 && effects.rules.reports_rejected_objections {
            effects.emit(Key::Payment(id), [EventKind::ObjectionRejected]);
        }
        Ok(settled)
    }

    /// Opens the payment of a trip that has just ended, or whose cash was just reported. A payment
    /// in cash, on account or from a wallet goes to the archive at once, unless it waits.
    pub(super) fn open_payment(
        &mut self,
        at: WallMs,
        trip: &Trip,
        action: Action,
        effects: &mut Effects,
    ) {
        let Some(booking) = self.bookings.get(&trip.booking) else { return };
        let rider = self.riders.get(&trip.rider);
        let card = booking.card.as_ref().or_else(|| rider.as_ref()?.card.as_ref());
        let Some(mut payment) = payment::open(trip, booking, card, action, at) else { return };
        let Some(billed) = trip.bill else { return };
        if effects.rules.breaks_down_payments {
            payment.breakdown = Some(billed.breakdown());
        }
        if action == Action::ChargeAfterNotice && effects.rules.waits_until_told {
            let notice_ms = trip.quote.tariff.notice_ms;
            payment.state = PaymentState::Waiting(Wait::Untold { notice_ms });
        }
        if effects.rules.shares_bills_across_regions {
            self.share_bill(trip, &payment);
            self.await_region(&mut payment);
        }
        // The ride's row has these amounts. It is written when the driver is free.
        let (before, after) = (Price::default(), Price::of_bill(&billed));
        let payer = accounts::payer_account(trip.collection);
        self.change_price(&payment, bill::change(before, after, payer, Account::Transfers));
        if trip.collection == Collection::Account {
            self.send_earning(&payment);
        }
        let receipt = (payer == Account::Receivable).then_some(CashReceiver::Office);
        self.store_payment(&payment, receipt, effects);
        if trip.rider.is_street() && !payment.state.is_settled() {
            // Nobody knows who owes it.
            let _never_refused =
                self.update_payment(payment.id, effects, |it, _| payment::write_off(it, None, at));
        }
    }

    /// Opens the payment of a sponsor's share, if a ride that has just ended has one.
    pub(super) fn open_sponsors_payment(
        &mut self,
        at: WallMs,
        ride: &Trip,
        state: PaymentState,
        effects: &mut Effects,
    ) {
        let Some(booking) = self.bookings.get(&ride.booking) else { return };
        let Some(mut payment) = payment::open_sponsors(ride, booking, state, at) else { return };
        self.share_bill(ride, &payment);
        self.await_region(&mut payment);
        self.store_payment(&payment, Some(CashReceiver::Office), effects);
    }

    /// Opens the payment of a tip after the ride.
    pub(super) fn add_tip(
        &mut self,
        at: WallMs,
        ride: &Payment,
        fare: Fare,
        minor: u32,
        effects: &mut Effects,
    ) -> Outcome {
        let payer = self.riders.edit(&ride.payer).ok_or(Code::RiderNotFound)?;
        let payment = tip::open(payer, ride, fare, minor, at)?;
        self.store_payment(&payment, Some(CashReceiver::Office), effects);
        Ok(Entity::Payment(Box::new(payment)))
    }

    /// Opens the payment of a raise.
    pub(super) fn raise_bill(
        &mut self,
        at: WallMs,
        bill: &Payment,
        new: Raise,
        effects: &mut Effects,
    ) -> Outcome {
        self.check_confirmed(bill.id)?;
        let payer = self.riders.get(&bill.payer).ok_or(Code::RiderNotFound)?;
        let known = self.refunds.get(&bill.id).copied();
        let mut refunds = known.unwrap_or_else(|| payment::no_refunds(bill));
        let payment = raise::open(&payer, bill, &mut refunds, new, at)?;
        self.refunds.insert(bill.id, refunds);
        self.store_payment(&payment, Some(CashReceiver::Office), effects);
        Ok(Entity::Payment(Box::new(payment)))
    }

    /// Begins the notice period of a bill. That makes no event, because its payer has just been
    /// told.
    pub(super) fn begin_notice(&mut self, at: WallMs, id: PaymentId) -> Outcome {
        let payment = self.payments.edit(&id).ok_or(Code::PaymentNotFound)?;
        payment::begin_notice(payment, at);
        let payment = payment.clone();
        self.update_shared_bill(&payment);
        Ok(Entity::Payment(Box::new(payment)))
    }

    /// Pays a waiting bill, or begins the next attempt to charge `card`, or else the saved one.
    pub(super) fn pay_again(
        &mut self,
        at: WallMs,
        id: PaymentId,
        cancelled: Option<&str>,
        card: Option<&Card>,
        effects: &mut Effects,
    ) -> Outcome {
        let payment = self.payments.get(&id).ok_or(Code::PaymentNotFound)?;
        // Only a ride that has happened may overdraw a wallet.
        if id.is_raise() && payment.collection == Collection::Wallet {
            let payer = self.riders.get(&payment.payer).ok_or(Code::RiderNotFound)?;
            wallet::covers(&payer.wallet, payment.currency, payment.total_minor)?;
        }
        self.update_payment(id, effects, |it, saved| {
            payment::pay_again(it, card.or(saved), cancelled, at)
        })
    }

    /// Stores the result of an attempt to charge the card. If the card has paid another amount,
    /// that becomes the price. The driver keeps their earnings, as after a refund.
    pub(super) fn record_charge(
        &mut self,
        at: WallMs,
        id: PaymentId,
        result: Charge,
        effects: &mut Effects,
    ) -> Outcome {
        if let Charge::PaidOther { minor } = result
            && let Some(payment) = self.payments.edit(&id)
            && matches!(payment.state, PaymentState::Processing | PaymentState::Failed(_))
        {
            let old = Price::of_payment(payment);
            let new = old.with_total(accounts::signed(minor), old.parts.extras_minor);
            (payment.total_minor, payment.billed_minor) = (minor, payment.billed_minor.max(minor));
            payment.breakdown = payment.breakdown.map(|_| new.parts);
            let ride = payment.ride();
            let change = bill::change(old, new, Account::Receivable, Account::Corrections);
            let amounts = self.post_change(id.slot(), ride.currency, change);
            effects.append_daybook_row(at, &daybook::row(ride, RowKind::Correction, amounts));
        }
        self.update_payment(id, effects, |payment, _| {
            payment::record_charge(payment, result, at);
            Ok(())
        })
    }

    /// Gives up an unpaid amount.
    pub(super) fn write_off(
        &mut self,
        at: WallMs,
        id: PaymentId,
        intent: Option<&str>,
        effects: &mut Effects,
    ) -> Outcome {
        self.update_payment(id, effects, |payment, _| {
            if payment.state == PaymentState::AwaitsRegion {
                return Err(Code::AwaitsRegion); // The wallet there may have paid already.
            }
            payment::write_off(payment, intent, at)
        })
    }

    /// Marks an unpaid payment as paid in cash.
    pub(super) fn record_cash(
        &mut self,
        at: WallMs,
        id: PaymentId,
        intent: Option<&str>,
        receiver: CashReceiver,
        effects: &mut Effects,
    ) -> Outcome {
        let is_confirmed = self.check_confirmed(id).is_ok();
        let payment = self.payments.edit(&id).ok_or(Code::PaymentNotFound)?;
        // The cash of a late ride is stored, and then waits for the first region.
        if payment.state == PaymentState::AwaitsRegion || !is_confirmed && !id.is_late_ride() {
            return Err(Code::AwaitsRegion);
        }
        payment::record_cash(payment, intent, at)?;
        payment.is_cash_kept = (receiver == CashReceiver::Driver).then_some(true);
        let mut payment = payment.clone();
        if !is_confirmed {
            self.await_region(&mut payment);
        }
        self.store_payment(&payment, Some(receiver), effects);
        Ok(Entity::Payment(Box::new(payment)))
    }

    /// Changes an unpaid payment. `change` also gets the card that its payer has saved now.
    pub(super) fn update_payment(
        &mut self,
        id: PaymentId,
        effects: &mut Effects,
        change: impl FnOnce(&mut Payment, Option<&Card>) -> Result<(), Code>,
    ) -> Outcome {
        let before = self.payments.get(&id).ok_or(Code::PaymentNotFound)?.clone();
        let mut payment = before.clone();
        let rider = self.riders.get(&payment.payer);
        change(&mut payment, rider.as_ref().and_then(|rider| rider.card.as_ref()))?;
        self.await_region(&mut payment);
        let is_reduced = payment.total_minor < before.total_minor;
        if is_reduced && id.is_bill() {
            self.post_reduction(&before, &payment, effects);
        }
        if is_reduced || payment.state != before.state {
            self.store_payment(&payment, Some(CashReceiver::Office), effects);
        } else {
            self.payments.insert(id, payment.clone());
        }
        Ok(Entity::Payment(Box::new(payment)))
    }

    /// Posts the office's reduction of a bill, and tells the driver's partition.
    fn post_reduction(&mut self, before: &Payment, after: &Payment, effects: &mut Effects) {
        let (old, new) = (Price::of_payment(before), Price::of_payment(after));
        let change = bill::change(old, new, Account::Receivable, Account::Corrections);
        let mut row =
            daybook::row(after.ride(), RowKind::Correction, self.change_price(after, change));
        if after.breakdown.is_none() {
            replay::bills::list_driver_share(&mut row, before.driver_minor - after.driver_minor);
        }
        effects.append_daybook_row(effects.time.at, &row);
        if let Some(payer) = self.riders.edit(&after.payer) {
            payer.earnings.retain(|earlier| earlier.payment != after.id);
            payer.earnings.push(Earning { is_collected: false, ..after.earning() });
        }
    }

    /// Stores a payment that is new or has changed. One that is paid or written off moves to the
    /// archive. `receipt` is `None` for a fare that was never receivable, because it was paid in
    /// the car or goes on an invoice. Otherwise it says who has the money if that is cash.
    pub(super) fn store_payment(
        &mut self,
        payment: &Payment,
        receipt: Option<CashReceiver>,
        effects: &mut Effects,
    ) {
        let Payment { id, state, total_minor, .. } = *payment;
        let tax_minor = bill::tax_minor(payment, None);
        effects
            .emit(Key::Payment(id), [EventKind::PaymentChanged { state, total_minor, tax_minor }]);
        if receipt.is_some()
            && let Some(payer) = self.riders.edit(&payment.payer)
        {
            payment::update_unpaid(payer, payment);
        }
        let Some(at) = payment.settled_at else {
            self.update_shared_bill(payment);
            return self.payments.insert(id, payment.clone());
        };
        if state == PaymentState::WrittenOff {
            self.post_loss(at, payment, effects);
        } else if let Some(receiver) = receipt {
            self.post_receipt(at, payment, receiver, effects);
        }
        if state == PaymentState::Paid && id.is_bill() {
            self.mark_paid(id.trip());
        } else if state == PaymentState::Paid && id.is_late_ride() {
            self.confirm_late_ride(at, payment, effects);
        }
        self.update_shared_bill(payment);
        self.payments.remove(&id);
        effects.archive_payment(payment);
    }

    /// Posts the money that has come for a payment, and passes the driver's part on.
    fn post_receipt(
        &mut self,
        at: WallMs,
        payment: &Payment,
        receiver: CashReceiver,
        effects: &mut Effects,
    ) {
        let Payment { id, total_minor, currency, collection, .. } = *payment;
        let is_cash = collection == Collection::CASH_PAID;
        let mut row = daybook::row(payment.ride(), RowKind::CashPayment, Amounts::default());
        if is_cash && effects.rules.lists_all_money {
            row.late_cash = Some((receiver, accounts::signed(total_minor)));
        }
        // Only the bill of a trip was owed, so any other payment enters the books now.
        if !id.is_bill() {
            let (before, after) = (Price::default(), Price::of_payment(payment));
            let change = bill::change(before, after, Account::Receivable, Account::Transfers);
            row.amounts = self.change_price(payment, change);
            row.kind = match id {
                _ if id.is_tip() => RowKind::Tip,
                _ if id.is_late_ride() => RowKind::LateRide,
                _ if id.is_sponsors() => RowKind::Sponsor,
                _ => RowKind::Raise,
            };
            row.amounts.tip_minor = if id.is_tip() { row.amounts.total_minor } else { 0 };
        }
        if !id.is_bill() || row.late_cash.is_some() {
            effects.append_daybook_row(at, &row);
        }

        if is_cash && receiver == CashReceiver::Driver {
            let kind = Some(EarningKind::CashKept);
            let cash =
                Earning { minor: total_minor, is_collected: false, kind, ..payment.earning() };
            self.riders.edit(&payment.payer).into_iter().for_each(|it| it.earnings.push(cash));
            let posting = Posting::new(Account::Transfers, Account::Receivable, total_minor);
            self.post(id.slot(), currency, posting);
        } else if let Some(collector) = accounts::money_account(collection) {
            self.post(
                id.slot(),
                currency,
                Posting::new(collector, Account::Receivable, total_minor),
            );
        } else {
            // A wallet passes the driver's part on when it is not in debt.
            return self.pay_from_wallet(at, payment, effects);
        }
        self.send_earning(payment);
    }

    /// Takes a payment from the wallet here, unless one in another region has paid it.
    fn pay_from_wallet(&mut self, at: WallMs, payment: &Payment, effects: &mut Effects) {
        let Payment { id, total_minor, currency, .. } = *payment;
        if self.shared_bills.get(&id).is_some_and(|shared| shared.wallet_in.is_some()) {
            let posting = Posting::new(Account::Regions, Account::Receivable, total_minor);
            self.post(id.slot(), currency, posting);
        } else if let Some(payer) = self.riders.edit(&payment.payer) {
            let movement = wallet::bill(&mut payer.wallet, payment);
            self.move_money(at, movement, effects);
        }
    }

    /// Posts what is written off. Only the bill of a trip was owed, unless it was reduced to 0.
    fn post_loss(&mut self, at: WallMs, payment: &Payment, effects: &mut Effects) {
        if payment.total_minor > 0 && payment.id.is_bill() {
            let (before, after) = (Price::of_payment(payment), Price::default());
            let change = bill::change(before, after, Account::Receivable, Account::Losses);
            let amounts = self.change_price(payment, change);
            effects
                .append_daybook_row(at, &daybook::row(payment.ride(), RowKind::WriteOff, amounts));
        }
    }

    /// Puts the driver's part of a paid payment into its payer's outbox. While another region may
    /// have paid the driver too, it stays held.
    pub(super) fn send_earning(&mut self, payment: &Payment) {
        if self.check_confirmed(payment.id).is_ok()
            && let Some(payer) = self.riders.edit(&payment.payer)
        {
            payer.earnings.push(payment.earning());
        }
    }

    /// Marks the completed booking of a trip as paid, for lists. One in the archive stays as it is.
    fn mark_paid(&mut self, trip: TripId) {
        let booking = self.trips.get(&trip).and_then(|trip| self.bookings.edit(&trip.booking));
        if let Some(booking) = booking.filter(|booking| booking.state == BookingState::Completed) {
            booking.state = BookingState::Paid;
        }
    }

    /// Posts a change of a payment's price, and returns the amounts for its row.
    pub(super) fn change_price(&mut self, payment: &Payment, change: bill::Change) -> Amounts {
        self.post_change(payment.id.slot(), payment.currency, change)
    }

    pub(super) fn post_change(
        &mut self,
        slot: Slot,
        currency: Currency,
        change: bill::Change,
    ) -> Amounts {
        change.postings.into_iter().for_each(|posting| self.post(slot, currency, posting));
        change.amounts
    }

    pub(super) fn post(&mut self, slot: Slot, currency: Currency, posting: Posting) {
        accounts::post(self.accounts.edit_or_default(slot), currency, posting);
    }
}

impl Effects {
    /// Moves a settled payment to the archive. Only its card and its texts are personal data.
    pub(super) fn archive_payment(&mut self, payment: &Payment) {
        let has_text = payment.objection.is_some() || payment.raise_reason.is_some();
        let is_personal = payment.card.is_some() || has_text && self.rules.seals_objections;
        self.archived.push(Archived {
            owner: is_personal.then_some(Party::Rider(payment.payer)),
            key: Key::Payment(payment.id),
            value: codec::encode(payment),
            anonymous: is_personal.then(|| codec::encode(&anonymous_payment(payment.clone()))),
        });
    }
}
