//! Payments by card and in cash, refunds, and accounts. Amounts are in minor units of their
//! currency.

use super::pricing::fare::{Breakdown, Currency, ReviewReason};
use super::{CityId, VehicleType};
use crate::ids::{BookingId, DriverId, PaymentId, RegionId, RiderId, TripId};
use crate::units::WallMs;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// A rider with this many unpaid payments cannot book. Each booking that has not ended counts as
/// one, except that rides for later never prevent a ride for now. So they can add as many again.
pub const UNPAID_MAX: usize = 64;
/// Maximum number of held earnings of a driver: 15 KB, and about two weeks of rides.
pub const HOLDS_MAX: usize = 256;
/// The longest reference of a provider, in bytes.
pub const REFERENCE_MAX: usize = 64;

/// Returns true if a text can be the reference of a provider. References are parts of URLs.
pub fn is_reference(text: &str) -> bool {
    let plain = |byte: u8| byte.is_ascii_alphanumeric() || b"_-".contains(&byte);
    (1..=REFERENCE_MAX).contains(&text.len()) && text.bytes().all(plain)
}

/// How a rider has chosen to pay. JSON has its [name](Self::name).
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "UPPERCASE")]
pub enum Method {
    /// To the driver.
    Cash,
    /// With their saved card.
    Card,
    /// Outside this cluster.
    #[default]
    External,
    /// With money that they have prepaid.
    Wallet,
    /// By invoice. A rider with an account may choose this whatever the policy lists.
    Account,
}

impl Method {
    pub const ALL: [Self; 5] =
        [Self::Cash, Self::Card, Self::External, Self::Wallet, Self::Account];

    /// Returns the name, as clients see it.
    pub const fn name(self) -> &'static str {
        self.collection().name()
    }

    /// Returns how the fare is collected unless the ride changes that.
    pub const fn collection(self) -> Collection {
        match self {
            Self::Cash => Collection::CASH_DUE,
            Self::Card => Collection::Card,
            Self::External => Collection::External,
            Self::Wallet => Collection::Wallet,
            Self::Account => Collection::Account,
        }
    }
}

/// Who collects a fare. It begins as the rider's [`Method`], and records what became of that
/// choice.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Collection {
    /// The cluster charges the rider's saved card.
    Card,
    /// The cluster debits the rider's wallet.
    Wallet,
    /// The driver collects the fare.
    InCar {
        /// `None` until the driver has said what happened.
        report: Option<DriverReport>,
    },
    /// The firm sends an invoice.
    Account,
    /// Another system collects the fare, so the bill opens no payment.
    External,
    /// The firm bears it, as the sponsor of the ride. Needs feature level 4.
    Promotion,
}

/// What a driver says about a fare that was due in the car.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum DriverReport {
    CashPaid,
    /// The fare becomes a debt, which the cluster collects.
    NotPaid,
    /// The firm's card terminal took the fare.
    Terminal,
}

impl Collection {
    /// In the car, and not reported yet.
    pub const CASH_DUE: Self = Self::InCar { report: None };
    pub const CASH_PAID: Self = Self::InCar { report: Some(DriverReport::CashPaid) };
    pub const NOT_PAID: Self = Self::InCar { report: Some(DriverReport::NotPaid) };
    pub const TERMINAL: Self = Self::InCar { report: Some(DriverReport::Terminal) };
    /// All values. Those with the same name are adjacent.
    pub const ALL: [Self; 9] = [
        Self::CASH_DUE,
        Self::CASH_PAID,
        Self::NOT_PAID,
        Self::Card,
        Self::Wallet,
        Self::Account,
        Self::External,
        Self::TERMINAL,
        Self::Promotion,
    ];

    /// Returns true if the cluster takes the money from a card or a wallet.
    pub const fn is_by_cluster(self) -> bool {
        matches!(self, Self::Card | Self::NOT_PAID | Self::Wallet)
    }

    /// Returns the payment method that clients see.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Card => "CARD",
            Self::Wallet => "WALLET",
            Self::TERMINAL => "TERMINAL",
            Self::InCar { .. } => "CASH",
            Self::Account => "ACCOUNT",
            Self::External => "EXTERNAL",
            Self::Promotion => "PROMOTION",
        }
    }

    /// Returns whether the driver got the cash. `None` if they have not reported any.
    pub const fn cash_paid(self) -> Option<bool> {
        match self {
            Self::CASH_PAID => Some(true),
            Self::NOT_PAID => Some(false),
            Self::Card
            | Self::Wallet
            | Self::InCar { .. }
            | Self::Account
            | Self::External
            | Self::Promotion => None,
        }
    }
}

/// What all rows of one booking in the daybook have in common.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Ride {
    pub booking: BookingId,
    pub rider: RiderId,
    /// The last trip and its driver. `None` if the booking never had a driver.
    pub trip: Option<(TripId, DriverId)>,
    pub city: CityId,
    /// The class that was booked.
    pub class: VehicleType,
    pub collection: Collection,
    pub currency: Currency,
    /// See [`Payment::sponsor`]. Needs feature level 4.
    pub sponsor: Option<RiderId>,
}

impl Ride {
    /// Returns true if its amounts are a sponsor's share.
    pub fn is_sponsors(&self) -> bool {
        self.sponsor.is_some() || self.collection == Collection::Promotion
    }

    /// Returns the rider or account that pays its amounts. `None` if the firm does.
    pub fn payer(&self) -> Option<RiderId> {
        if self.is_sponsors() { self.sponsor } else { Some(self.rider) }
    }
}

/// How a new booking is paid, and which unpaid payments prevent it.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PaymentTerms {
    pub method: Method,
    /// How long a payment whose result is unknown does not prevent bookings, in milliseconds.
    pub grace_ms: u64,
    /// What a wallet must have for the booking: its highest quoted price and the tip. It is 0 for
    /// other methods.
    pub reserve_minor: u64,
}

/// A saved card. Only the provider knows its number.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Card {
    /// The name of the provider in the settings of the nodes.
    pub provider: String,
    /// The provider's reference of the rider.
    pub customer: String,
    /// The provider's reference of the card.
    pub method: String,
    /// The brand, such as `visa`.
    pub brand: String,
    /// The last four digits.
    pub last4: String,
}

/// Why an attempt to charge a card failed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Failure {
    /// The rider had no saved card.
    CardMissing,
    CardDeclined,
    /// The bank wants the payer to confirm the payment in the app.
    AuthenticationRequired,
    ProviderRefused,
    /// The rider did not pay the driver in cash.
    CashNotPaid,
}

/// The state of a payment.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum PaymentState {
    /// The card is being charged. The result is not known yet.
    Processing,
    /// The last attempt failed. The rider can pay again.
    Failed(Failure),
    /// The card was charged, or the driver got cash. A payment in cash has no card.
    Paid,
    /// The platform no longer asks for the amount.
    WrittenOff,
    /// The bill was not charged at once. The payer can pay it, and the office can settle it.
    Waiting(Wait),
    /// A card or a wallet pays it as soon as another region responds: see [`SharedBill`].
    /// Needs feature level 4.
    AwaitsRegion,
}

/// What becomes of a waiting bill unless its payer pays it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Wait {
    /// It is charged at this time.
    Notice { charge_at: WallMs },
    /// The office settles it, because the rules allow no automatic charge.
    Office,
    /// The office settles it, because the payer has objected.
    Objected,
    /// It is a raise, which only its payer can accept. Needs feature level 4.
    Payer,
    /// The office settles it, unless its payer learns of it. They then have this long to object, in
    /// milliseconds. Needs feature level 4.
    Untold { notice_ms: u32 },
}

impl PaymentState {
    /// Returns true if the payment never changes again.
    pub const fn is_settled(self) -> bool {
        matches!(self, Self::Paid | Self::WrittenOff)
    }
}

/// A payment as stored, in the partition of its payer. A settled payment is in the archive.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Payment {
    pub id: PaymentId,
    /// The rider who pays.
    pub payer: RiderId,
    /// The driver whose earnings wait for this payment.
    pub payee: DriverId,
    /// The amount to collect, tax included. It is less than `billed_minor` if the office has
    /// reduced it.
    pub total_minor: u64,
    /// The total of the bill.
    pub billed_minor: u64,
    /// The driver's part of `total_minor`.
    pub driver_minor: u64,
    /// Why the ride is marked for the office, if it is.
    pub review: Option<ReviewReason>,
    pub currency: Currency,
    /// The card of the current attempt. `None` if the rider had none.
    pub card: Option<Card>,
    /// The provider's reference of the payment intent, which creates at most one charge.
    pub intent: Option<String>,
    /// The number of the current attempt, from 1.
    pub attempt: u16,
    pub state: PaymentState,
    /// When the trip ended, or when the tip was added.
    pub opened_at: WallMs,
    /// When the current attempt began.
    pub tried_at: WallMs,
    /// When the payment was paid or written off.
    pub settled_at: Option<WallMs>,
    /// The booking of the trip. It and the next fields are for rows of the daybook, because a
    /// refund or a write-off comes when the booking is in the archive, which a command can't read.
    pub booking: BookingId,
    pub city: CityId,
    pub class: VehicleType,
    pub collection: Collection,
    /// When the payer objected to the bill after it had failed.
    pub objected_at: Option<WallMs>,
    /// Why the payer has objected, in their own words, with a line for each objection.
    pub objection: Option<String>,
    /// The parts of `total_minor`. An older payment gets them before its first correction.
    /// Needs feature level 4.
    pub breakdown: Option<Breakdown>,
    /// What the office has told the payer about a raise. Needs feature level 4.
    pub raise_reason: Option<String>,
    /// The region whose bill for the same ride stands. This one was reversed.
    /// Needs feature level 4.
    pub billed_in: Option<RegionId>,
    /// The intent with which another region has charged a fee for this trip, and then refunded it.
    /// It has the id of this payment, but does not pay it. Needs feature level 4.
    pub fee_intent: Option<String>,
    /// `Some(true)` if staff have recorded that the driver got the cash after all.
    /// Needs feature level 4.
    pub is_cash_kept: Option<bool>,
    /// The account that is invoiced in place of `payer`, if this is its share as a sponsor.
    /// Needs feature level 4.
    pub sponsor: Option<RiderId>,
}

impl Payment {
    /// Returns true if the payer has objected, and the office has yet to decide.
    pub fn has_open_objection(&self) -> bool {
        self.state == PaymentState::Waiting(Wait::Objected)
            || self.objected_at.is_some() && !self.state.is_settled()
    }

    /// Returns what the driver's partition must know about its current state.
    pub fn earning(&self) -> Earning {
        let Self { id: payment, payee: driver, driver_minor: minor, currency, .. } = *self;
        let is_collected = self.state == PaymentState::Paid;
        let is_reduced = self.breakdown.is_some() && self.total_minor < self.billed_minor;
        let kind = is_reduced.then_some(EarningKind::Reduced);
        Earning { payment, driver, minor, currency, is_collected, kind }
    }

    /// Returns how it was paid in the end, or how it is to be paid.
    pub const fn paid_by(&self) -> Collection {
        match (self.state, &self.card) {
            (PaymentState::Paid, Some(_)) => Collection::Card,
            _ => self.collection,
        }
    }

    /// Returns who has received the money, if it was paid in cash.
    pub fn cash_receiver(&self) -> Option<CashReceiver> {
        // A driver's own report opens the payment as paid.
        let is_drivers = self.is_cash_kept == Some(true) || self.settled_at == Some(self.opened_at);
        let receiver = if is_drivers { CashReceiver::Driver } else { CashReceiver::Office };
        (self.collection == Collection::CASH_PAID).then_some(receiver)
    }

    /// Returns the ride that it is for.
    pub fn ride(&self) -> Ride {
        let Self { id, payer, payee, currency, booking, city, class, collection, .. } = *self;
        Ride {
            booking,
            rider: payer,
            trip: Some((id.trip(), payee)),
            city,
            class,
            collection,
            currency,
            sponsor: self.sponsor,
        }
    }
}

/// An unpaid payment, as its payer's record has it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Unpaid {
    pub payment: PaymentId,
    pub standing: Standing,
}

/// What an unpaid payment means for its payer's next booking.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Standing {
    /// The first attempt has no result yet. That becomes a debt after a grace period.
    Charging { since: WallMs },
    /// An attempt has failed.
    Debt,
    /// The bill waits, so the payer owes nothing yet.
    Waiting,
    /// A tip is never a debt, and neither is a bill that waits for another region.
    NoDebt,
    /// The driver has reported unpaid cash, or a cash ride has a fee, and the office has yet to
    /// check the bill. One such bill is no debt, but two are.
    UncheckedCash,
    /// A raise or a late ride is no debt either, but its payer is asked. Needs feature level 4.
    Raise,
}

/// A driver's part of a payment, as the payer's outbox sends it to the driver's partition. The part
/// of a bill only falls, so repeats and reordering do no harm. All other messages are sent for a
/// payment at most once, and the driver's record recognises their repeats.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Earning {
    pub payment: PaymentId,
    pub driver: DriverId,
    pub minor: u64,
    pub currency: Currency,
    /// False if the office has reduced a bill that is still unpaid.
    pub is_collected: bool,
    /// `None` for the driver's part as it was billed. Needs feature level 4.
    pub kind: Option<EarningKind>,
}

/// What the amount of an [`Earning`] is. Needs feature level 4.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum EarningKind {
    /// The driver's part of a reduced bill. Only their partition knows whether it is still held, so
    /// that one writes the row of the daybook.
    Reduced,
    /// Cash that the driver got after all, and so owes the firm.
    CashKept,
    /// Tax and commission of a cash ride, which the driver owes in another region instead.
    Reversed,
    /// The driver's part of a fee that goes back, because the ride was driven after all.
    FeeReturned,
}

/// Who has received the cash for an unpaid payment. Needs feature level 4.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum CashReceiver {
    #[default]
    Office,
    Driver,
}

/// A bill that this region cannot finish alone. It is stored until no other region is needed.
/// Needs feature level 4.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SharedBill {
    /// The payment as it is now, without personal data. A paid one is in the archive, which a
    /// command can't read.
    pub payment: Payment,
    /// Whether it is for a ride, and not a fee.
    pub is_completed: bool,
    /// False while the region in which the trip began may have billed it too.
    pub is_confirmed: bool,
    /// The region whose wallet pays, unless that is this one.
    pub wallet_in: Option<RegionId>,
}

/// What has become of a bill at the wallet in another region. Needs feature level 4.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Debit {
    Covered,
    /// The wallet was debited, and is now in debt.
    Overdrawn,
    /// That wallet no longer exists.
    WalletGone,
}

/// What automatic charges have taken of a payer's allowance on one day.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct AllowanceUsed {
    /// In days since 1970, in UTC.
    pub day: u64,
    pub minor: BTreeMap<Currency, u64>,
}

/// The result of an attempt to charge a card.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Charge {
    /// The card was charged, in whichever attempt.
    Paid,
    Failed {
        attempt: u16,
        why: Failure,
    },
    /// The card was charged with another amount than the bill's, by a region that is lost or before
    /// a restore. Needs feature level 4.
    PaidOther {
        minor: u64,
    },
}

/// The state of a refund.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum RefundState {
    /// The provider has not confirmed it yet.
    Processing,
    /// The provider has confirmed it, or the payment had no card.
    Refunded,
    /// The provider has refused it.
    Refused,
}

/// What has gone back to the payer of a paid payment, in their partition: refunds and disputes. At
/// most one refund is under way.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Refunds {
    pub payment: PaymentId,
    /// When it was paid.
    pub paid_at: WallMs,
    /// The amount that was paid.
    pub paid_minor: u64,
    pub currency: Currency,
    /// The sum of the confirmed refunds.
    pub refunded_minor: u64,
    /// What the payer's bank has taken back in disputes.
    pub disputed_minor: u64,
    /// The number of the last refund, from 1. It is 0 if the cluster has made none.
    pub number: u16,
    /// The amount of the last refund.
    pub minor: u64,
    /// The state of the last refund.
    pub state: RefundState,
    /// The ride, for rows of the daybook.
    pub ride: Ride,
    /// The parts of `paid_minor`. Needs feature level 4.
    pub breakdown: Option<Breakdown>,
    /// The part of `refunded_minor` that was for extras. Needs feature level 4.
    pub refunded_extras_minor: Option<u64>,
    /// The part of the last refund that is for extras. Needs feature level 4.
    pub extras_minor: Option<u64>,
    /// How often the bill was raised. The count is here because this record is live for as long as
    /// a raise is possible. Needs feature level 4.
    pub raises: Option<u8>,
}

/// What has gone back to a payer according to the provider, also without the cluster.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Returned {
    /// The sum of the refunds that have succeeded, and have not failed since.
    pub refunded_minor: u64,
    /// The sum of the disputes that are open or lost.
    pub disputed_minor: u64,
}

/// The earnings of one trip, while the driver can't be paid them. They move to the driver's balance
/// when the fare is collected, or when staff release them.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Hold {
    pub trip: TripId,
    /// The driver's part of the fare.
    pub minor: u64,
    pub currency: Currency,
    /// When the driver was released from the trip.
    pub since: WallMs,
    /// The total of the bill, tax included.
    pub total_minor: u64,
    /// With [`Collection::TERMINAL`], the hold waits for staff to confirm the slip.
    pub collection: Collection,
}

/// An account. Each posting debits one and credits another.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Account {
    /// What riders owe.
    Receivable,
    /// What drivers have earned, and shares of split fares, on their way to another partition.
    Transfers,
    /// The platform's share.
    Revenue,
    Tax,
    /// What drivers can be paid out.
    Drivers,
    /// What the providers have collected.
    Provider,
    /// What riders never paid and what their banks took back, without tax and commission.
    Losses,
    /// What the firm bears of refunds and reductions, and adjustments of drivers' balances.
    Corrections,
    /// What the firm has paid out itself, to drivers and as refunds of cash, less the cash that it
    /// has received.
    Payouts,
    /// What drivers have earned, and can't be paid yet.
    Held,
    /// What riders with an account owe by invoice.
    Invoiced,
    /// What riders have in their wallets.
    Wallets,
    /// What the firm has collected itself for wallets, less what it has given back.
    Funding,
    /// What the firm's card terminals have collected, by the reports of drivers.
    Terminals,
    /// What wallets in other regions have paid for this one's rides, less the reverse.
    /// Needs feature level 4.
    Regions,
    /// What the firm has paid of rides as their sponsor. Needs feature level 4.
    Promotions,
}

impl Account {
    /// Returns the name, as clients see it.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Receivable => "receivable",
            Self::Transfers => "transfers",
            Self::Revenue => "revenue",
            Self::Tax => "tax",
            Self::Drivers => "drivers",
            Self::Provider => "provider",
            Self::Losses => "losses",
            Self::Corrections => "corrections",
            Self::Payouts => "payouts",
            Self::Held => "held",
            Self::Invoiced => "invoiced",
            Self::Wallets => "wallets",
            Self::Funding => "funding",
            Self::Terminals => "terminals",
            Self::Regions => "regions",
            Self::Promotions => "promotions",
        }
    }
}

/// The accounts of one slot, or of a partition: debits less credits, by account and currency. The
/// sums of a currency are 0 together.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Accounts {
    pub sums: BTreeMap<(Account, Currency), i64>,
}

/// What an adjustment of a driver's balance is.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum AdjustmentKind {
    /// The platform owes the driver more.
    Credit,
    /// The platform owes the driver less.
    Debit,
    /// The driver has received money.
    Payout,
    /// The platform has received money from the driver.
    Deposit,
    /// Held earnings have moved to the balance.
    Release,
    /// Held earnings are never paid.
    Withhold,
    /// Held earnings have fallen, because the office has reduced the bill.
    Reduction,
    /// A tip after the ride was collected.
    Tip,
    /// A raise was collected. Needs feature level 4.
    Raise,
    /// The driver has the cash of a fare that was unpaid. Needs feature level 4.
    CashKept,
    /// A cash ride is billed in another region instead. Needs feature level 4.
    Reversal,
    /// The fare of a late ride was collected. Needs feature level 4.
    LateRide,
    /// A sponsor has paid their share of a ride. Needs feature level 4.
    Sponsor,
}

/// A change of a driver's money, other than by the end of a ride.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Adjustment {
    /// What it is.
    pub kind: AdjustmentKind,
    pub minor: u64,
    pub currency: Currency,
}

/// What staff decide about a driver's money.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum BalanceChange {
    /// Posts a credit, debit, payout or deposit.
    Post {
        /// The amount and its kind.
        adjustment: Adjustment,
        /// Whether a payout may be more than the balance.
        force: bool,
    },
    /// Moves the held earnings of this trip to the balance.
    Release(TripId),
    /// Drops the held earnings of this trip.
    Withhold(TripId),
}

/// Who has made an adjustment, and why.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Signature {
    /// The subject of their token.
    pub by: String,
    /// Their reason; may be empty.
    pub reason: String,
}

/// An adjustment in the history of its driver, in the archive.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PastAdjustment {
    /// Its number among those of the driver, from 1.
    pub number: u32,
    /// When it was made.
    pub at: WallMs,
    /// The amount and its kind.
    pub adjustment: Adjustment,
    /// The trip, if the adjustment is about one.
    pub trip: Option<TripId>,
    /// Who made it, and why. `None` unless that was a member of staff.
    pub signature: Option<Signature>,
    /// The driver's balance and held earnings after it, in its currency.
    pub owed_minor: i64,
}

/// Rides of one day, in one currency.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct DayTotal {
    /// The number of the day among those that were requested, from 0.
    pub day: u16,
    pub currency: Currency,
    /// The number of rides and cancellations with a bill.
    pub rides: u32,
    /// What the rider paid or the driver earned.
    pub minor: u64,
    /// What the rider got back for these rides; 0 for a driver.
    pub refunded_minor: u64,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_reference_cannot_lead_to_another_url() {
        assert!(is_reference("pi_3MtwBwLkdIwHu7ix28a3tqPa"));
        for wrong in ["", "a/b", "..", "a?b", "a b", "é", &"x".repeat(REFERENCE_MAX + 1)] {
            assert!(!is_reference(wrong), "{wrong}");
        }
    }
}
