//! Split fares. The booker pays the whole fare, and friends pay them back from wallet to wallet. So
//! a friend who never pays costs the firm nothing, and no rider is charged without a request of
//! their own.
//!
//! The two wallets are in different partitions, so a share is a saga:
//!
//! | command | partition | effect | its repeat finds |
//! |---|---|---|---|
//! | `PayShare` | friend | debits the wallet, and puts the share into the outbox | the share |
//! | `CreditShare` | booker | credits the wallet | the friend marked as paid |
//! | `ShareSent` | friend | ends the repeats of `CreditShare` | the share marked as sent |

use crate::payments::accounts::signed;
use crate::payments::wallet::{self, Movement};
use crate::pricing::rounding::rounding_step;
use proto::record::payments::PaymentState;
use proto::record::wallet::{Cause, FRIENDS_MAX, SPLITS_MAX, Share, Split, Wallet};
use proto::record::wallet::{Friend, PaidShare};
use proto::record::{Payment, Refunds, Rider};
use proto::{Code, RiderId, TripId, WallMs};
use std::collections::BTreeSet;

const DAY_MS: u64 = 24 * 60 * 60 * 1_000;
/// How long after its payment a fare can be split, in milliseconds.
const SPLITTABLE_MS: u64 = DAY_MS;
/// How long after the split a share can be paid, in milliseconds.
const PAYABLE_MS: u64 = 3 * DAY_MS;
/// How much longer the booker keeps a split, in milliseconds. A share that was paid in
/// time may wait this long for a partition that is down.
const RETENTION_MS: u64 = 14 * DAY_MS;

/// Returns true if these are one to three different riders, without the booker.
pub fn are_friends(booker: RiderId, friends: &[RiderId]) -> bool {
    let different: BTreeSet<_> = friends.iter().filter(|friend| **friend != booker).collect();
    (1..=FRIENDS_MAX).contains(&friends.len()) && different.len() == friends.len()
}

/// Splits what the booker has paid and not got back. Shares are equal, and rounded down.
///
/// # Errors
/// `SPLIT_CLOSED` if the fare is unpaid, too old, split already or too small, or if the wallet has
/// too many splits.
pub fn open(
    wallet: &mut Wallet,
    payment: &Payment,
    refunds: Option<&Refunds>,
    friends: &[RiderId],
    now: WallMs,
) -> Result<(), Code> {
    if !are_friends(payment.payer, friends) {
        return Err(Code::BadRequest);
    }
    let trip = payment.id.trip();
    let currency = payment.currency;
    let gone_minor = refunds.map_or(0, |it| it.refunded_minor.saturating_add(it.disputed_minor));
    let total_minor = payment.total_minor.saturating_sub(gone_minor);
    let step = u64::from(rounding_step(currency));
    let share_minor = total_minor / (friends.len() as u64 + 1) / step * step;
    let is_kept = |split: &Split| now.since(split.until) <= RETENTION_MS;
    if payment.state != PaymentState::Paid
        || payment.settled_at.is_none_or(|paid_at| now.since(paid_at) > SPLITTABLE_MS)
        || share_minor == 0
        || find(wallet, trip).is_some()
        || wallet.splits.iter().filter(|split| is_kept(split)).count() >= SPLITS_MAX
    {
        return Err(Code::SplitClosed);
    }
    let friends = friends.iter().map(|rider| Friend { rider: *rider, has_paid: false }).collect();
    let until = now.plus_ms(PAYABLE_MS);
    wallet.splits.retain(is_kept);
    wallet.splits.push(Split { trip, total_minor, share_minor, currency, friends, until });
    Ok(())
}

/// Returns the split of a trip in its booker's wallet.
pub fn find(wallet: &Wallet, trip: TripId) -> Option<&Split> {
    wallet.splits.iter().find(|split| split.trip == trip)
}

/// Returns the share of a friend. `None` if the split does not name them.
pub fn share_of(booker: RiderId, split: &Split, friend: RiderId) -> Option<Share> {
    let Split { trip, share_minor: minor, currency, until, .. } = *split;
    let is_named = split.friends.iter().any(|named| named.rider == friend);
    is_named.then_some(Share { trip, booker, friend, minor, currency, until })
}

/// Returns the paid shares to which the bookers' partitions have not responded yet.
pub fn unsent(wallet: &Wallet) -> impl Iterator<Item = Share> {
    wallet.shares.iter().filter(|paid| !paid.is_acknowledged).map(|paid| paid.share)
}

/// Puts a share into the friend's outbox. `None` if they have paid it before. A share is forgotten
/// only when it can no longer be paid.
///
/// # Errors
/// `SPLIT_CLOSED` if its time is over or the friend has paid too many lately, and `WALLET_TOO_LOW`.
pub fn pay(friend: &mut Rider, share: Share, now: WallMs) -> Result<Option<Movement>, Code> {
    let Share { trip, minor, currency, until, .. } = share;
    let wallet = &mut friend.wallet;
    if wallet.shares.iter().any(|paid| paid.share.trip == trip) {
        return Ok(None);
    }
    let is_kept = |paid: &PaidShare| !paid.is_acknowledged || now <= paid.share.until;
    if now > until || wallet.shares.iter().filter(|paid| is_kept(paid)).count() >= SPLITS_MAX {
        return Err(Code::SplitClosed);
    }
    wallet::covers(wallet, currency, minor)?;
    wallet.shares.retain(is_kept);
    wallet.shares.push(PaidShare { share, is_acknowledged: false });
    let change_minor = -signed(minor);
    Ok(Some(Movement { rider: friend.id, cause: Cause::SharePaid(trip), change_minor, currency }))
}

/// Marks a friend as paid in the booker's split. `None` if they were before.
///
/// # Errors
/// `SPLIT_NOT_FOUND` if the booker has no such split, because they were erased and have registered
/// again.
pub fn credit(booker: &mut Rider, share: Share) -> Result<Option<Movement>, Code> {
    let split = booker.wallet.splits.iter_mut().find(|split| split.trip == share.trip);
    let named = split.and_then(|it| it.friends.iter_mut().find(|it| it.rider == share.friend));
    let friend = named.ok_or(Code::SplitNotFound)?;
    let is_new = !std::mem::replace(&mut friend.has_paid, true);
    Ok(is_new.then(|| incoming(booker.id, Cause::ShareReceived(share.trip), share)))
}

/// Takes a share out of the friend's outbox. Returns its way back, if the booker did not get it.
pub fn mark_share_sent(friend: &mut Rider, share: Share, is_credited: bool) -> Option<Movement> {
    let unsent = PaidShare { share, is_acknowledged: false };
    friend.wallet.shares.iter_mut().find(|paid| **paid == unsent)?.is_acknowledged = true;
    (!is_credited).then(|| incoming(friend.id, Cause::ShareReturned(share.trip), share))
}

fn incoming(rider: RiderId, cause: Cause, share: Share) -> Movement {
    Movement { rider, cause, change_minor: signed(share.minor), currency: share.currency }
}
