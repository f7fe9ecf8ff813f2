//! Wallets, and fares that riders split.

use crate::input::Line;
use crate::schema::api_enum;
use crate::text;
use proto::ids::{RiderId, TripId};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// What a rider has in their wallet, in one currency.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct WalletBalance {
    /// The currency (ISO 4217).
    pub currency: String,
    /// The balance. Below 0 it is a debt, and the rider cannot book.
    pub balance_minor: i64,
    /// The part of it that is set aside for open bookings.
    pub reserved_minor: u64,
}

/// The balances of a rider's wallet.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct RiderBalances {
    /// The rider.
    #[serde(with = "text")]
    pub rider_id: RiderId,
    /// One balance for each currency in use.
    pub balances: Vec<WalletBalance>,
}

/// The balances of a wallet, and a page of its statement.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Wallet {
    /// One balance for each currency in use.
    pub balances: Vec<WalletBalance>,
    /// The changes of the balances, newest first.
    pub entries: Vec<WalletEntry>,
    /// The `cursor` of the next page. `null` on the last one.
    pub next_cursor: Option<String>,
}

api_enum! {
    /// Why the balance of a wallet has changed.
    #[serde(rename_all = "SCREAMING_SNAKE_CASE")]
    pub enum WalletEntryKind {
        /// The firm has received money from the rider.
        Credit,
        /// The firm has given money back to the rider.
        Debit,
        /// The firm has given up a debt.
        WriteOff,
        /// The wallet has paid a fare or a fee.
        Bill,
        /// Such a payment was refunded.
        Refund,
        /// The rider has paid their share of another rider's trip.
        SharePaid,
        /// A friend has paid their share of the rider's trip.
        ShareReceived,
        /// A share has come back, because its booker was erased.
        ShareReturned,
        /// The wallet has paid a tip after the ride.
        Tip,
        /// A kind that this version does not know.
        #[serde(other, skip_serializing)]
        Unknown,
    }
}

/// A line of a wallet's statement.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct WalletEntry {
    /// When the balance changed.
    pub at_ms: u64,
    /// Why it changed.
    pub kind: WalletEntryKind,
    /// The amount. It is negative if money has left the wallet.
    pub change_minor: i64,
    /// The balance after it.
    pub balance_minor: i64,
    /// The currency (ISO 4217).
    pub currency: String,
    /// The trip of a bill, a tip, a refund or a share.
    #[serde(default, with = "text::maybe")]
    pub trip_id: Option<TripId>,
    /// Who has made a credit, a debit or a write-off. Riders do not see it.
    pub by: Option<String>,
    /// The reason that they gave.
    pub reason: Option<String>,
}

/// What staff or a gateway do to a wallet.
///
/// * `CREDIT`: you have received the amount from the rider.
/// * `DEBIT`: you give the amount back to the rider.
/// * `WRITE_OFF`: you give up the whole debt in this currency.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
pub enum WalletChangeKind {
    /// You have received the amount from the rider.
    Credit,
    /// You give the amount back to the rider.
    Debit,
    /// You give up the whole debt in this currency.
    WriteOff,
}

/// A change of a wallet.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct WalletChange {
    /// What happens.
    pub kind: WalletChangeKind,
    /// The amount. A `WRITE_OFF` has none.
    #[schema(minimum = 1)]
    pub amount_minor: Option<u64>,
    /// The currency (ISO 4217).
    pub currency: String,
    /// A line for the statement, such as the reference of a transfer. The rider sees it.
    pub reason: Option<Line>,
}

/// The riders with whom a fare is split.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct NewSplit {
    /// One to three different riders, without the booker.
    #[serde(with = "text::list")]
    #[schema(min_items = 1, max_items = 3)]
    pub rider_ids: Vec<RiderId>,
}

/// A fare that riders split.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Split {
    /// The trip.
    #[serde(with = "text")]
    pub trip_id: TripId,
    /// What the booker has paid, less the refunds until the split.
    pub total_minor: u64,
    /// The currency (ISO 4217).
    pub currency: String,
    /// The shares, the booker's first. They sum to the total. A friend sees only their own.
    pub shares: Vec<Share>,
    /// Until when a share can be paid.
    pub payable_until_ms: u64,
}

/// What one rider bears of a split fare.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Share {
    /// The rider.
    #[serde(with = "text")]
    pub rider_id: RiderId,
    /// The amount.
    pub amount_minor: u64,
    /// True once the booker has the money.
    pub paid: bool,
}
