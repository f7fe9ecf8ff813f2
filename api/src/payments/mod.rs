//! Payments by card and in cash, refunds, and the accounts of the cluster.

pub(crate) mod link;
pub(crate) mod reports;
pub(crate) mod totals;
pub(crate) mod wallet;

use super::schema::api_enum;
use super::text;
use crate::input::Line;
use proto::ids::{BookingId, DriverId, PaymentId, RiderId, TripId};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

api_enum! {
    /// The status of a payment.
    #[serde(rename_all = "SCREAMING_SNAKE_CASE")]
    pub enum PaymentStatus {
        /// There is an amount to pay, to the driver in cash or outside this cluster.
        Pending,
        /// The amount is 0.
        NothingToPay,
        /// The card is being charged. The result is not known yet.
        Processing,
        /// The card was charged, the wallet has paid, or the driver got cash.
        Paid,
        /// The last attempt failed. The rider can pay again.
        Failed,
        /// The platform no longer asks for the amount.
        WrittenOff,
        /// The bill was not charged at once. Its payer can pay it or object, and can book
        /// meanwhile.
        Waiting,
        /// A status that this version does not know.
        #[serde(other, skip_serializing)]
        Unknown,
    }
}

/// The payment of a trip's bill, of a raise of that bill, or of a tip after the ride. All amounts
/// are in minor units of the currency.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Payment {
    /// The payment.
    #[serde(with = "text")]
    pub payment_id: PaymentId,
    /// The trip that is paid.
    #[serde(with = "text")]
    pub trip_id: TripId,
    /// The booking of that trip.
    #[serde(with = "text")]
    pub booking_id: BookingId,
    /// The payer.
    #[serde(with = "text")]
    pub rider_id: RiderId,
    /// The driver of the trip.
    #[serde(with = "text")]
    pub driver_id: DriverId,
    /// True for a tip that was added after the ride.
    #[serde(default)]
    pub tip: bool,
    /// True for a raise of the trip's bill. It is `WAITING` until its payer accepts it.
    #[serde(default)]
    pub raise: bool,
    /// True if the payment is a sponsor's share of the ride, which the rider does not pay.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub sponsor: bool,
    /// Why the office has raised the bill.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub raise_reason: Option<String>,
    /// How the rider pays, or has paid: `CARD`, `WALLET`, `CASH`, `TERMINAL` or `ACCOUNT`.
    #[serde(default)]
    pub payment_method: String,
    /// The status.
    pub status: PaymentStatus,
    /// Why the last attempt failed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<PaymentFailure>,
    /// Why the ride was marked for the office, or `null`. It stays after the bill is paid.
    #[serde(default)]
    pub review_reason: Option<ReviewReason>,
    /// When a `WAITING` bill will be charged unless its payer objects, in milliseconds since 1970.
    /// It is `null` until the payer has got a notice or read the bill, if the bill waits for the
    /// office, and in every other status.
    #[serde(default)]
    pub charge_at_ms: Option<u64>,
    /// True if the payer has objected to a waiting or failed bill, and the office has yet to
    /// decide.
    #[serde(default)]
    pub objected: bool,
    /// The reasons that the payer gave for their objections, one on each line, and at most 20.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub objection: Option<String>,
    /// True if the objection of this request was too long, so that only its beginning was stored.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_cut: bool,
    /// The amount to pay, tax included. It is less than `billed_minor` if the office has reduced
    /// the bill.
    pub total_minor: u64,
    /// The total of the bill when the ride ended.
    #[serde(default)]
    pub billed_minor: u64,
    /// What was refunded so far.
    pub refunded_minor: u64,
    /// What the rider's bank has taken back, in disputes that are open or lost.
    #[serde(default)]
    pub disputed_minor: u64,
    /// The tax in what the rider pays after refunds and disputes. A payment of release 0.3.0 lacks
    /// it until its first correction.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tax_minor: Option<u64>,
    /// The number of the refund that the payment service has yet to decide.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub processing_refund: Option<u16>,
    /// The currency (ISO 4217).
    pub currency: String,
    /// The card of the last attempt. `null` if the rider had none, or has paid in cash.
    pub card: Option<Card>,
    /// The provider's id of the payment, for support.
    pub provider_reference: Option<String>,
    /// When the trip ended or the tip was added, in milliseconds since 1970.
    pub opened_at_ms: u64,
    /// When the payment was paid or written off.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub settled_at_ms: Option<u64>,
    /// Give this to the provider's SDK: the payer must confirm the payment in the app. Only the
    /// payer gets it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub client_secret: Option<String>,
    /// The bank's page, on which the payer can confirm the payment without the SDK. It comes with
    /// `client_secret` if the attempt began with a `return_url`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub redirect_url: Option<String>,
}

/// An objection to a bill.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct NewObjection {
    /// What is wrong with the bill, for the office.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<crate::input::Note>,
}

/// The office's decision about a waiting or failed bill.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct NewSettlement {
    /// What the payer is to pay, in minor units: from 0 to the payment's `total_minor`.
    pub amount_minor: u64,
    /// The part of the reduction that removes tolls and other extras. It comes off the driver's
    /// part alone, because extras carry neither tax nor commission.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub extras_minor: Option<u64>,
    /// Why, for the log.
    #[serde(default)]
    pub reason: Line,
}

/// The office's request that a payer pays more for a ride.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct NewRaise {
    /// What the payer is to pay on top, tax included, in minor units.
    #[schema(minimum = 1)]
    pub amount_minor: u32,
    /// The part of it that is for tolls and other extras, which go to the driver as a whole.
    #[serde(default)]
    pub extras_minor: u32,
    /// Why. The payer reads it.
    pub reason: Line,
}

/// A raise of a bill, as its receipt shows it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Raise {
    /// The raise's own payment.
    #[serde(with = "text")]
    pub payment_id: PaymentId,
    /// The amount, tax included, in minor units.
    pub amount_minor: u64,
    /// What the rider has got back of it. Drivers get 0.
    pub refunded_minor: u64,
    /// What their bank has taken back of it. Drivers get 0.
    pub disputed_minor: u64,
    /// The tax in what is left.
    pub tax_minor: u64,
    /// Why the office has raised the bill. Drivers do not get it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    /// The status of that payment.
    pub status: PaymentStatus,
}

api_enum! {
    /// Who has received cash.
    #[serde(rename_all = "SCREAMING_SNAKE_CASE")]
    pub enum CashReceiver {
        /// The office has it, and owes the driver their part.
        Office,
        /// The driver has it, and owes the firm the tax and the commission.
        Driver,
    }
}

/// The report that an unpaid amount was paid in cash.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct NewCashPayment {
    /// Who has the money; `OFFICE` by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub received_by: Option<CashReceiver>,
}

/// A tip after the ride.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct NewTip {
    /// The amount, in minor units. It is cut so that all tips together are at most the price of the
    /// ride.
    #[schema(minimum = 1)]
    pub amount_minor: u32,
}

/// A tip that was added after the ride, as its receipt shows it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct LateTip {
    /// The tip's own payment.
    #[serde(with = "text")]
    pub payment_id: PaymentId,
    /// The amount, in minor units.
    pub amount_minor: u64,
    /// What the rider has got back of it. Drivers get 0.
    #[serde(default)]
    pub refunded_minor: u64,
    /// What their bank has taken back of it. Drivers get 0.
    #[serde(default)]
    pub disputed_minor: u64,
    /// The status of that payment.
    pub status: PaymentStatus,
}

/// The payer's request to pay a waiting bill, or to try a failed payment again.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct NewPaymentAttempt {
    /// Where the bank's page sends the browser, whatever the result: an `http` or `https` URL of at
    /// most 1,000 bytes. An app with the provider's SDK needs none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub return_url: Option<String>,
}

api_enum! {
    /// Why a payment failed.
    #[serde(rename_all = "SCREAMING_SNAKE_CASE")]
    pub enum PaymentFailure {
        /// The rider has no saved card.
        CardMissing,
        /// The card was declined.
        CardDeclined,
        /// The bank wants the payer to confirm the payment in the app.
        AuthenticationRequired,
        /// The provider refused the request. Operators find the reason in the node's log.
        ProviderRefused,
        /// The rider did not pay the driver in cash, and can now pay by card or at the office.
        CashNotPaid,
        /// A reason that this version does not know.
        #[serde(other, skip_serializing)]
        Unknown,
    }
}

/// A saved card, as far as people recognise it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Card {
    /// The brand, such as `visa`.
    pub brand: String,
    /// The last four digits.
    pub last4: String,
}

/// What an app needs to let the provider save a card.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct CardSetup {
    /// Send this to `PUT /v1/riders/{id}/card` after the provider's SDK has saved the card.
    pub setup: String,
    /// Give this to the provider's SDK.
    pub client_secret: String,
    /// The provider's public key, for its SDK.
    pub publishable_key: String,
}

/// The request for a page of the provider on which a rider saves a card.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct NewCardCheckout {
    /// Where the browser goes afterwards, also if the rider gives up: an `http` or `https` URL of
    /// at most 1,000 bytes.
    pub return_url: String,
}

/// A page of the provider on which a rider saves a card.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct CardCheckout {
    /// When the browser is back, send this to `PUT /v1/riders/{id}/card`, or to `pay` of a link.
    pub setup: String,
    /// Send the browser here.
    pub url: String,
}

/// The request to use a card that the provider has saved.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct SavedCard {
    /// The `setup` from the response of `POST /v1/riders/{id}/card`, or of `.../card/checkout`.
    pub setup: String,
}

/// The request for a refund.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct NewRefund {
    /// The amount, at most what was paid and not yet refunded. Everything if it is missing.
    #[serde(default)]
    pub amount_minor: Option<u64>,
    /// The part of it that is for tolls and other extras, and so takes back no tax.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub extras_minor: Option<u64>,
    /// Why, for the log.
    #[serde(default)]
    pub reason: Line,
}

/// The refund to give up.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct AbandonedRefund {
    /// Its number, which is the payment's `processing_refund`.
    pub refund: u16,
}

/// A refund.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Refund {
    /// The payment.
    #[serde(with = "text")]
    pub payment_id: PaymentId,
    /// The number of the refund, from 1.
    pub refund: u16,
    /// The amount.
    pub amount_minor: u64,
    /// The status.
    pub status: RefundStatus,
}

api_enum! {
    /// The status of a refund.
    #[serde(rename_all = "SCREAMING_SNAKE_CASE")]
    pub enum RefundStatus {
        /// The provider has not confirmed it yet. Nodes repeat it until it does.
        Processing,
        /// The provider has confirmed it.
        Refunded,
        /// The provider has refused it. The amount can be refunded again.
        Refused,
        /// A status that this version does not know.
        #[serde(other, skip_serializing)]
        Unknown,
    }
}

/// What a driver has earned and not received yet, in one currency.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Balance {
    /// The currency (ISO 4217).
    pub currency: String,
    /// What the driver can be paid out. Below 0, the driver owes it.
    pub balance_minor: i64,
    /// Further earnings, whose fares are not collected yet.
    #[serde(default)]
    pub held_minor: u64,
}

/// A driver's earnings from a trip whose fare is not collected yet.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Hold {
    /// The driver.
    #[serde(with = "text")]
    pub driver_id: DriverId,
    /// The driver's name.
    pub driver_name: String,
    /// The trip.
    #[serde(with = "text")]
    pub trip_id: TripId,
    /// The driver's part of the fare, in minor units.
    pub amount_minor: u64,
    /// The currency (ISO 4217).
    pub currency: String,
    /// When the trip ended, in milliseconds since 1970.
    pub since_ms: u64,
    /// The total of the bill, in minor units.
    #[serde(default)]
    pub total_minor: u64,
    /// How the rider pays. With `TERMINAL`, the hold waits for staff to confirm the slip, whose
    /// number is on the trip's receipt. Any other hold ends when the rider pays.
    #[serde(default)]
    pub payment_method: String,
}

/// A page of a list of held earnings.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct HoldList {
    /// The holds, of at most as many drivers as requested.
    pub holds: Vec<Hold>,
    /// The `cursor` of the next page. `null` on the last one.
    pub next_cursor: Option<String>,
    /// True if a part of the cluster did not respond, so that holds may be missing.
    pub partial: bool,
}

/// A page of a list of unpaid payments.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct PaymentList {
    /// The payments, at most as many as requested.
    pub payments: Vec<Payment>,
    /// The `cursor` of the next page. `null` on the last one.
    pub next_cursor: Option<String>,
    /// True if a part of the cluster did not respond, so that payments may be missing.
    pub partial: bool,
}

api_enum! {
    /// Why a ride is marked for the office. With any reason but `LOW_PRICE` and `DOUBTED_END`, a
    /// bill by card or wallet waits.
    #[serde(rename_all = "SCREAMING_SNAKE_CASE")]
    pub enum ReviewReason {
        /// The bill is more than twice the quote.
        AboveQuote,
        /// The car was not seen to drive half of the quoted distance, or it waited for the rider at
        /// a guessed pin.
        Unproven,
        /// The bill exceeds what is left of the payer's daily allowance.
        Allowance,
        /// The price is under half of the measured one.
        LowPrice,
        /// The trip was cancelled, and its driver reports that they have driven it all the same.
        LateRide,
        /// The phone jumped away before the end. That jump was taken for a wrong position, and is
        /// not billed.
        DoubtedEnd,
        /// A reason that this version does not know.
        #[serde(other, skip_serializing)]
        Unknown,
    }
}

/// The request to change a driver's balance.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct NewAdjustment {
    /// What the adjustment is.
    pub kind: AdjustmentKind,
    /// The amount, at least 1. All kinds but `RELEASE` and `WITHHOLD` need it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub amount_minor: Option<u64>,
    /// The currency of the amount (ISO 4217): that of the driver's city, or one in which they have
    /// a balance.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub currency: Option<String>,
    /// The trip whose earnings are held. `RELEASE` and `WITHHOLD` need it.
    #[serde(default, with = "text::maybe", skip_serializing_if = "Option::is_none")]
    pub trip_id: Option<TripId>,
    /// True records a `PAYOUT` that is more than the balance, such as an advance.
    #[serde(default)]
    pub force: bool,
    /// The reason. The list of adjustments shows it, also to the driver.
    #[serde(default)]
    pub reason: Line,
}

api_enum! {
    /// What an adjustment of a driver's balance is. The balance is what you owe the driver.
    #[serde(rename_all = "SCREAMING_SNAKE_CASE")]
    pub enum AdjustmentKind {
        /// You owe the driver more, such as a bonus: the balance rises. No money has moved.
        Credit,
        /// You owe the driver less, such as for a fine: the balance falls. No money has moved.
        Debit,
        /// You have paid the driver, by bank or in cash: the balance falls.
        Payout,
        /// The driver has paid you, such as your share of rides in cash: the balance rises.
        Deposit,
        /// The driver gets the held earnings of a trip: the balance rises.
        Release,
        /// The driver does not get the held earnings of a trip: the balance stays.
        Withhold,
        /// The office has reduced a bill, so the held earnings of its trip fall. Only the cluster
        /// posts this.
        Reduction,
        /// A tip after the ride was collected: the balance rises. Only the cluster posts this.
        Tip,
        /// A raise was collected: the balance rises. Only the cluster posts this.
        Raise,
        /// The fare of a late ride was collected: the balance rises. Only the cluster posts this.
        LateRide,
        /// The driver has got the cash for an unpaid bill: the balance falls. Only the cluster
        /// posts this.
        CashKept,
        /// Another region has billed a cash ride too, so the driver owes its tax and commission
        /// only there: the balance rises. Only the cluster posts this.
 Reversal,
        /// A sponsor has paid their share of a ride: the balance rises. Only the cluster posts
        /// this.
        Sponsor,
    }
}

/// A change of a driver's money, other than by the end of a ride.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Adjustment {
    /// Its number among those of the driver, from 1.
    pub number: u32,
    /// What it was.
    pub kind: AdjustmentKind,
    /// The amount, in minor units.
    pub amount_minor: u64,
    /// The currency (ISO 4217).
    pub currency: String,
    /// The trip, if it is about one.
    #[serde(default, with = "text::maybe", skip_serializing_if = "Option::is_none")]
    pub trip_id: Option<TripId>,
    /// When it was made, in milliseconds since 1970.
    pub at_ms: u64,
    /// Who made it: the subject of their token. Drivers do not get it. It is absent if the cluster
    /// has posted it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub by: Option<String>,
    /// Why; may be empty.
    pub reason: String,
}

/// A page of a driver's adjustments, newest first.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct AdjustmentsPage {
    /// The adjustments, at most as many as requested.
    pub adjustments: Vec<Adjustment>,
    /// The `cursor` of the next page. `null` on the last one.
    pub next_cursor: Option<String>,
}

/// A driver's balance after an adjustment.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct DriverBalances {
    /// The driver.
    #[serde(with = "text")]
    pub driver_id: DriverId,
    /// One balance for each currency.
    pub balances: Vec<Balance>,
}

/// The accounts of all partitions.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Accounts {
    /// One entry for each partition that responded, in their order.
    pub partitions: Vec<PartitionAccounts>,
    /// True if a partition did not respond.
    pub partial: bool,
}

/// The accounts of a partition. The sums of one currency are 0 together.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct PartitionAccounts {
    /// The number of the partition.
    pub partition: u16,
    /// The sum of each account and currency.
    pub sums: Vec<AccountSum>,
}

/// The sum of an account in one currency.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct AccountSum {
    /// The account: `receivable`, `transfers`, `revenue`, `tax`, `drivers`, `provider`, `losses`,
    /// `corrections`, `payouts`, `held`, `invoiced`, `wallets`, `funding`, `terminals` or
    /// `regions`.
    pub account: String,
    /// The currency (ISO 4217).
    pub currency: String,
    /// Debits less credits.
    pub sum_minor: i64,
}
