//! Wallets and split fares. A balance changes in one place, which also posts the amount and writes
//! the statement. So the account `wallets` always equals the riders' balances.

use super::{Effects, Machine};
use crate::payments::accounts::Posting;
use crate::payments::split;
use crate::payments::wallet::{self, Movement};
use crate::pricing::collect;
use crate::replay::region_change;
use crate::seeded_bugs::SeededBug;
use proto::record::command::Outcome;
use proto::record::events::event::EventKind;
use proto::record::payments::Account;
use proto::record::people::party::Party;
use proto::record::wallet::{Cause, Share, WalletEntry};
use proto::record::{Booking, Key, Payment, Rider};
use proto::{Code, RegionId, RiderId, WallMs, codec};

impl Machine {
    /// Lets a core decide about a rider's wallet, and moves the money that it returns.
    pub(super) fn update_wallet(
        &mut self,
        at: WallMs,
        id: RiderId,
        effects: &mut Effects,
        decide: impl FnOnce(&mut Rider) -> Result<Option<Movement>, Code>,
    ) -> Outcome {
        let rider = self.riders.edit(&id).ok_or(Code::RiderNotFound)?;
        if let Some(movement) = decide(rider)? {
            self.move_money(at, movement, effects);
        }
        self.update_rider(id, |_| Ok(()))
    }

    /// Changes a balance. A command calls this at most once, because its time and position are the
    /// key in the statement.
    pub(super) fn move_money(&mut self, at: WallMs, movement: Movement, effects: &mut Effects) {
        let other = movement.account();
        let Movement { rider: id, cause, change_minor, currency } = movement;
        let Some(rider) = self.riders.edit(&id) else { return };
        let balance_minor = wallet::apply(rider, currency, change_minor);
        if matches!(cause, Cause::WriteOff(_)) {
            rider.wallet.written_off_at = Some(at);
        }
        let posting = Posting::signed(other, Account::Wallets, change_minor);
        self.post(id.slot(), currency, posting);
        let entry = WalletEntry { at, cause, change_minor, currency, balance_minor };
        effects.archive(
            Party::Rider(id),
            Key::WalletEntry(id, at, effects.time.position),
            codec::encode(&entry),
        );
    }

    /// Prepares the payment of a booking that arrives in the region `here`. Returns true if its
    /// method has changed, of which rider and driver are told.
    pub(super) fn adopt_payment(
        &self,
        at: WallMs,
        booking: &mut Booking,
        here: RegionId,
        effects: &mut Effects,
    ) -> bool {
        if effects.rules.shares_bills_across_regions {
            if booking.wallet_region() != here {
                booking.reserve_minor = 0; // The wallet here does not pay it.
            }
            return false;
        }
        let rider = self.riders.get(&booking.rider);
        let has_changed = rider.is_some_and(|rider| {
            let tariff = booking.quote.tariff;
            let covers = wallet::covers(&rider.wallet, tariff.currency, booking.reserve_minor);
            let allowance_minor = collect::allowance_left(&rider, &tariff, at);
            region_change::choose_local_method(booking, &rider, covers.is_ok(), allowance_minor)
        });
        let changed = EventKind::PaymentMethodChanged { booking: booking.id };
        effects.emit(Key::Rider(booking.rider), has_changed.then_some(changed));
        has_changed
    }

    pub(super) fn split_fare(
        &mut self,
        at: WallMs,
        payment: &Payment,
        friends: &[RiderId],
    ) -> Outcome {
        // Like an unpaid bill, one that another region may replace has nothing to split yet.
        self.check_confirmed(payment.id).map_err(|_| Code::SplitClosed)?;
        let refunds = self.refunds.get(&payment.id).copied();
        self.update_rider(payment.payer, |rider| {
            split::open(&mut rider.wallet, payment, refunds.as_ref(), friends, at)
        })
    }

    pub(super) fn pay_share(&mut self, at: WallMs, share: Share, effects: &mut Effects) -> Outcome {
        let forgets = self.seeded_bugs.has(SeededBug::SharePaidAgain);
        self.update_wallet(at, share.friend, effects, |friend| {
            if forgets {
                friend.wallet.shares.clear();
            }
            split::pay(friend, share, at)
        })
    }

    /// Posts the balances of a rider who is erased to the losses.
    pub(super) fn write_off_wallet(&mut self, rider: &Rider) {
        for (currency, minor) in &rider.wallet.balances {
            let posting = Posting::signed(Account::Wallets, Account::Losses, *minor);
            self.post(rider.id.slot(), *currency, posting);
        }
    }
}
