//! What goes back to the payer of a paid payment: refunds, and disputes at their bank.

use super::{Effects, Machine};
use crate::payments::bill::{self, Price};
use crate::payments::wallet::Movement;
use crate::payments::{accounts, daybook, payment};
use crate::seeded_bugs::SeededBug;
use proto::record::command::{Entity, Outcome};
use proto::record::daybook::{Amounts, RowKind};
use proto::record::events::event::EventKind;
use proto::record::payments::{Account, Collection, PaymentState, Returned, Ride};
use proto::record::pricing::fare::Breakdown;
use proto::record::wallet::Cause;
use proto::record::{Key, Payment, Refunds};
use proto::{Code, PaymentId, WallMs, codec};

/// Returns the tax that is left, for an event.
fn tax_minor(refunds: &Refunds) -> Option<u64> {
    refunds.breakdown.map(|_| Price::after_refunds(refunds).parts.tax_minor)
}

/// Adds up changes that leave the driver's earnings alone.
fn sum(changes: [Amounts; 2]) -> Amounts {
    changes.into_iter().fold(Amounts::default(), |all, it| Amounts {
        total_minor: all.total_minor + it.total_minor,
        tax_minor: all.tax_minor + it.tax_minor,
        platform_minor: all.platform_minor + it.platform_minor,
        ..all
    })
}

impl Machine {
    /// Begins a refund. A wallet gets the money at once. Cash and invoices are the firm's own
    /// matter, so their refunds are only recorded.
    pub(super) fn start_refund(
        &mut self,
        at: WallMs,
        payment: &Payment,
        minor: Option<u64>,
        extras_minor: Option<u64>,
        effects: &mut Effects,
    ) -> Outcome {
        let id = payment.id;
        self.check_confirmed(id)?;
        if payment.collection == Collection::Wallet {
            let payer = self.riders.get(&payment.payer).ok_or(Code::RiderNotFound)?;
            if payer.wallet.written_off_at.is_some_and(|then| payment.opened_at <= then) {
                return Err(Code::RefundTooLate);
            }
        }
        let known = self.refunds.get(&id);
        let refunds = payment::start_refund(known, payment, minor, extras_minor, at)?;
        self.refunds.insert(id, refunds);
        if payment.collection == Collection::Wallet
            && let Some(payer) = self.riders.edit(&payment.payer)
        {
            // The refund may end the debt that this trip caused. That pays no driver, so staff
            // decide about the hold.
            payer.wallet.overdrawn.retain(|overdraft| overdraft.payment != id);
        }
        if payment.card.is_none() {
            return self.settle_refund(at, id, refunds.number, true, effects);
        }
        Ok(Entity::Refunds(Box::new(refunds)))
    }

    /// Stores the provider's decision about a refund, and posts one that it has made.
    pub(super) fn settle_refund(
        &mut self,
        at: WallMs,
        id: PaymentId,
        number: u16,
        refunded: bool,
        effects: &mut Effects,
    ) -> Outcome {
        let refunds = self.refunds.edit(&id).ok_or(Code::PaymentNotFound)?;
        let before = *refunds;
        let is_new = payment::settle_refund(refunds, number, refunded);
        let after = *refunds;
        if !is_new {
            return Ok(Entity::Refunds(Box::new(after)));
        }
        let Refunds { minor, refunded_minor, ride, .. } = after;
        let Ride { rider, currency, collection, .. } = ride;
        let tax_minor = tax_minor(&after);
        let confirmed = EventKind::PaymentRefunded { number, minor, refunded_minor, tax_minor };
        effects.emit(Key::Refunds(id), [confirmed]);
        let source = accounts::money_account(collection).unwrap_or_else(|| {
            let (cause, change_minor) = (Cause::Refund(id.trip()), accounts::signed(minor));
            self.move_money(at, Movement { rider, cause, change_minor, currency }, effects);
            // That movement has taken the whole amount from this account.
            Account::Corrections
        });
        let amounts = self.post_returned(&before, &after, source, Account::Corrections);
        effects.append_daybook_row(at, &daybook::row(ride, RowKind::Refund, amounts));
        Ok(Entity::Refunds(Box::new(after)))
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
        self.check_confirmed(id)?;
        let before = self.refunds.get(&id).copied().unwrap_or(known);
        let after = payment::reconcile_refunds(before, &known, returned);
        if after == before {
            return Ok(Entity::Refunds(Box::new(after)));
        }
        // The firm bears refunds and disputes in different accounts, so they are two changes.
        let between = Refunds { disputed_minor: before.disputed_minor, ..after };
        let refunds =
            self.post_returned(&before, &between, Account::Provider, Account::Corrections);
        let disputes = self.post_returned(&between, &after, Account::Provider, Account::Losses);
        let amounts = sum([refunds, disputes]);
        effects.append_daybook_row(at, &daybook::row(after.ride, RowKind::Correction, amounts));
        self.refunds.insert(id, after);
        let Refunds { refunded_minor, disputed_minor, .. } = after;
        let tax_minor = tax_minor(&after);
        let corrected = EventKind::PaymentCorrected { refunded_minor, disputed_minor, tax_minor };
        effects.emit(Key::Refunds(id), [corrected]);
        Ok(Entity::Refunds(Box::new(after)))
    }

    /// Gives a payment from before feature level 4 its parts, so that the next correction can
    /// change them. A paid one never changes, so its refunds get them. `archived` are those as the
    /// proposer has read them.
    pub(super) fn set_breakdown(
        &mut self,
        known: &Payment,
        billed: Breakdown,
        archived: Option<Refunds>,
        effects: &mut Effects,
    ) -> Outcome {
        let id = known.id;
        if known.state != PaymentState::Paid {
            let mut payment = self.payments.get(&id).ok_or(Code::PaymentNotFound)?.clone();
            if payment.breakdown.is_none() {
                payment.breakdown = Some(payment::breakdown(&payment, billed));
                self.take_back_kept_tax(billed, &payment::no_refunds(&payment), effects);
                self.payments.insert(id, payment.clone());
            }
            return Ok(Entity::Payment(Box::new(payment)));
        }
        let refunds = self.refunds.get(&id).copied().or(archived);
        let mut refunds = refunds.unwrap_or_else(|| payment::no_refunds(known));
        if refunds.breakdown.is_none() {
            refunds.breakdown = Some(payment::breakdown(known, billed));
            self.take_back_kept_tax(billed, &refunds, effects);
            self.refunds.insert(id, refunds);
        }
        Ok(Entity::Refunds(Box::new(refunds)))
    }

    /// Posts the tax and commission that settlements, refunds and disputes have kept while their
    /// payment had no breakdown. The books still have the parts that were `billed`.
    fn take_back_kept_tax(&mut self, billed: Breakdown, refunds: &Refunds, effects: &mut Effects) {
        let refunded = Price::after_refunds(&Refunds { disputed_minor: 0, ..*refunds }).parts;
        let left = Price::after_refunds(refunds).parts;
        let (slot, currency) = (refunds.payment.slot(), refunds.currency);
        // No money moves, so the account that has borne the whole amount is on both sides.
        let steps = [(billed, refunded, Account::Corrections), (refunded, left, Account::Losses)];
        let amounts = sum(steps.map(|(old, new, bearer)| {
            let [old, new] = [old, new].map(|parts| Price { total_minor: 0, parts });
            self.post_change(slot, currency, bill::change(old, new, bearer, bearer))
        }));
        if amounts != Amounts::default() {
            let row = daybook::row(refunds.ride, RowKind::Correction, amounts);
            effects.append_daybook_row(effects.time.at, &row);
        }
    }

    /// Posts a change of what has gone back to a payer, and returns the amounts for its row.
    fn post_returned(
        &mut self,
        before: &Refunds,
        after: &Refunds,
        source: Account,
        bearer: Account,
    ) -> Amounts {
        let (old, mut new) = (Price::after_refunds(before), Price::after_refunds(after));
        if self.seeded_bugs.has(SeededBug::RefundKeepsTax) {
            new.parts.tax_minor = old.parts.tax_minor;
        }
        let change = bill::change(old, new, source, bearer);
        self.post_change(after.payment.slot(), after.currency, change)
    }

    /// Moves refunds to the archive whose payments are too old for another one.
    pub(super) fn archive_refunds(&mut self, now: WallMs, max: usize, effects: &mut Effects) {
        let expired = self.refunds_by_age.iter().take(max).take_while(|(paid_at, id)| {
            now.since(*paid_at) > payment::REFUNDABLE_MS && !self.is_open(Key::Refunds(*id))
        });
        for (_, id) in expired.collect::<Vec<_>>() {
            if let Some(refunds) = self.refunds.remove(&id) {
                effects.archive(None, Key::Refunds(id), codec::encode(&refunds));
            }
        }
    }
}
