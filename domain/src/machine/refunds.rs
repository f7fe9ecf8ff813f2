//! What goes back to the payer of a paid payment: refunds, and disputes at their bank.

use super::{Effects, Machine};
use crate::payments::bill::{self, Price};
use crate::payments::wallet::Movement;
use crate::payments::{accounts, daybook, payment};
use crate::seeded_bugs::SeededBug;
use proto::record::command::{Entity, Outcome};
use proto::record::daybook::{Amounts, RowKind};
use proto::record::events::event::EventKind;
use proto::record::payments::{Account, Collection, Returned, Ride};
use proto::record::wallet::Cause;
use proto::record::{Key, Payment, Refunds};
use proto::{Code, PaymentId, WallMs, codec};

/// Returns the tax that is left, for an event.
fn tax_minor(refunds: &Refunds) -> Option<u64> {
    refunds.breakdown.map(|_| Price::after_refunds(refunds).parts.tax_minor)
}

/// Adds up changes that leave the driver's earnings alone.
fn sum<const N: usize>(changes: [Amounts; N]) -> Amounts {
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
        let had_breakdown = known.is_none_or(|known| known.breakdown.is_some());
        let kept =
            if had_breakdown { Amounts::default() } else { self.take_back_kept_tax(&refunds) };
        self.refunds.insert(id, refunds);
        if payment.collection == Collection::Wallet
            && let Some(payer) = self.riders.edit(&payment.payer)
        {
            // The refund may end the debt that this trip caused. That pays no driver, so staff
            // decide about the hold.
            payer.wallet.overdrawn.retain(|overdraft| overdraft.payment != id);
        }
        if payment.card.is_none() {
            return self.settle_refund(at, id, refunds.number, true, kept, effects);
        }
        if kept != Amounts::default() {
            effects.append_daybook_row(at, &daybook::row(refunds.ride, RowKind::Correction, kept));
        }
        Ok(Entity::Refunds(Box::new(refunds)))
    }

    /// Stores the provider's decision about a refund, and posts one that it has made. `posted` is
    /// added to its row, because an entry can write only one row for a ride.
    pub(super) fn settle_refund(
        &mut self,
        at: WallMs,
        id: PaymentId,
        number: u16,
        refunded: bool,
        posted: Amounts,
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
        effects
            .append_daybook_row(at, &daybook::row(ride, RowKind::Refund, sum([posted, amounts])));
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
        let mut before = self.refunds.get(&id).copied().unwrap_or(known);
        let had_breakdown = before.breakdown.is_some();
        before.breakdown = before.breakdown.or(known.breakdown);
        let after = payment::reconcile_refunds(before, &known, returned);
        if after == before {
            return Ok(Entity::Refunds(Box::new(after)));
        }
        let kept =
            if had_breakdown { Amounts::default() } else { self.take_back_kept_tax(&before) };
        // The firm bears refunds and disputes in different accounts, so they are two changes.
        let between = Refunds { disputed_minor: before.disputed_minor, ..after };
        let refunds =
            self.post_returned(&before, &between, Account::Provider, Account::Corrections);
        let disputes = self.post_returned(&between, &after, Account::Provider, Account::Losses);
        let amounts = sum([kept, refunds, disputes]);
        effects.append_daybook_row(at, &daybook::row(after.ride, RowKind::Correction, amounts));
        self.refunds.insert(id, after);
        let Refunds { refunded_minor, disputed_minor, .. } = after;
        let tax_minor = tax_minor(&after);
        let corrected = EventKind::PaymentCorrected { refunded_minor, disputed_minor, tax_minor };
        effects.emit(Key::Refunds(id), [corrected]);
        Ok(Entity::Refunds(Box::new(after)))
    }

    /// Posts the tax and commission that refunds and disputes have kept while their payment had no
    /// breakdown. Otherwise a dispute that is won now would post both a second time. Returns the
    /// amounts for a row.
    fn take_back_kept_tax(&mut self, refunds: &Refunds) -> Amounts {
        let price = |it: Refunds| Price { total_minor: 0, ..Price::after_refunds(&it) };
        let billed = price(Refunds { refunded_minor: 0, disputed_minor: 0, ..*refunds });
        let refunded = price(Refunds { disputed_minor: 0, ..*refunds });
        let left = price(*refunds);
        let (slot, currency) = (refunds.payment.slot(), refunds.currency);
        // No money moves, so the account that has borne the whole amount is on both sides.
        let steps = [(billed, refunded, Account::Corrections), (refunded, left, Account::Losses)];
        sum(steps.map(|(old, new, bearer)| {
            self.post_change(slot, currency, bill::change(old, new, bearer, bearer))
        }))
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
