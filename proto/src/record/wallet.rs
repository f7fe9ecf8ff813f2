//! A rider's prepaid money, and fares that riders split. Amounts are in minor units of their
//! currency.

use super::payments::{Earning, Signature};
use super::pricing::fare::Currency;
use crate::ids::{BookingId, RiderId, TripId};
use crate::units::WallMs;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, VecDeque};

/// Maximum number of riders whom a split names beside its booker.
pub const FRIENDS_MAX: usize = 3;
/// Maximum number of splits that a wallet keeps, and the most paid shares. Together they take about
/// 9 KB.
pub const SPLITS_MAX: usize = 64;

/// The wallet in a rider's record. It belongs to one region, and is in no copy.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Wallet {
    /// What the rider has. A negative balance is a debt, and one of 0 is left out.
    pub balances: BTreeMap<Currency, i64>,
    /// What is set aside for each wallet booking that has not ended.
    pub reserved: Vec<Reservation>,
    /// The trips that have overdrawn the wallet. Their drivers' earnings are held until the debt is
    /// paid.
    pub overdrawn: Vec<Earning>,
    /// The hashed idempotency keys of the newest changes by staff and gateways, oldest first.
    pub funded: VecDeque<u64>,
    /// The fares that the rider has split lately, oldest first.
    pub splits: Vec<Split>,
    /// The shares that the rider has paid lately. Those that are not acknowledged are an outbox.
    pub shares: Vec<PaidShare>,
    /// When a debt was last written off. The trips that had ended by then can't be refunded,
    /// because the rider has not paid all of them.
    pub written_off_at: Option<WallMs>,
    /// The bills of other regions that it has paid, and when, so that a repeat is recognised.
    /// Needs feature level 4.
    pub paid_elsewhere: Option<Vec<(TripId, WallMs)>>,
}

/// The money that a wallet sets aside for a booking.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Reservation {
    pub booking: BookingId,
    pub currency: Currency,
    pub minor: u64,
}

/// A share that has left a friend's wallet.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct PaidShare {
    pub share: Share,
    /// Whether the booker's partition has responded.
    pub is_acknowledged: bool,
}

/// What staff or a gateway do to a wallet.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum WalletChange {
    /// The firm has received this amount from the rider.
    Credit(u64),
    /// The firm gives this amount back to the rider.
    Debit(u64),
    /// The firm gives up the whole debt.
    WriteOff,
}

/// A fare that its booker has paid, and of which other riders may pay them back a share.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Split {
    pub trip: TripId,
    /// What the booker has paid, less the refunds until the split.
    pub total_minor: u64,
    /// What each friend pays. The booker bears the rest.
    pub share_minor: u64,
    pub currency: Currency,
    pub friends: Vec<Friend>,
    /// Until when a share can be paid.
    pub until: WallMs,
}

/// A rider whom a split names.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Friend {
    pub rider: RiderId,
    /// Whether their share has reached the booker's wallet.
    pub has_paid: bool,
}

/// The part of a split that one friend pays.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Share {
    pub trip: TripId,
    pub booker: RiderId,
    pub friend: RiderId,
    pub minor: u64,
    pub currency: Currency,
    /// Until when it can be paid.
    pub until: WallMs,
}

/// Why the balance of a wallet has changed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Cause {
    Credit(Signature),
    Debit(Signature),
    WriteOff(Signature),
    /// The fare of a trip, or its fee.
    Bill(TripId),
    Refund(TripId),
    /// The rider has paid their share of another rider's trip.
    SharePaid(TripId),
    /// A friend has paid their share of the rider's trip.
    ShareReceived(TripId),
    /// A share has come back, because its booker was erased.
    ShareReturned(TripId),
    /// A tip after the trip.
    Tip(TripId),
    /// The fare or fee of a trip in another region. Needs feature level 4.
    BillElsewhere(TripId),
}

/// A line of a wallet's statement, in the archive.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct WalletEntry {
    pub at: WallMs,
    pub cause: Cause,
    /// Negative if money has left the wallet.
    pub change_minor: i64,
    pub currency: Currency,
    /// The balance after it.
    pub balance_minor: i64,
}
