//! Payments by card and in cash, refunds, and the accounts of the cluster.

pub(crate) mod reports;
pub(crate) mod totals;
pub(crate) mod wallet;

use super::schema::api_enum;
use super::text;
use crate::input::Line;
use proto::ids::{DriverId, PaymentId, TripId};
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
        /// The bill is higher than expected. Nothing is charged until staff have checked it, and the rider can
        /// book meanwhile.
        InReview,
        /// A status that this version does not know.
        #[serde(other, skip_serializing)]
        Unknown,
    }
}

/// A payment of a trip. All amounts are in minor units of the currency.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Payment {
    /// The payment.
    #[serde(with = "text")]
    pub payment_id: PaymentId,
    /// The trip that is paid.
    #[serde(with = "text")]
    pub trip_id: TripId,
    /// The status.
    pub status: PaymentStatus,
    /// Why the last attempt failed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<PaymentFailure>,
    /// The amount to pay, tax included.
    pub total_minor: u64,
    /// What was refunded so far.
    pub refunded_minor: u64,
    /// What the rider's bank has taken back, in disputes that are open or lost.
    #[serde(default)]
    pub disputed_minor: u64,
    /// The currency (ISO 4217).
    pub currency: String,
    /// The card of the last attempt. `null` if the rider had none, or has paid in cash.
    pub card: Option<Card>,
    /// The provider's id of the payment, for support.
    pub provider_reference: Option<String>,
    /// When the trip ended, in milliseconds since 1970.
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

/// The payer's request to charge their card.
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
    /// Send this to `PUT /v1/riders/{id}/card` when the browser is back.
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
    /// Why, for the log.
    #[serde(default)]
    pub reason: Line,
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
    /// Further earnings, which wait for the rider's payment or for staff.
    #[serde(default)]
    pub held_minor: u64,
}

/// A trip that waits for its rider's payment, or for a decision by staff.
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
    /// The driver's part of the fare, in minor units. It is 0 if they got cash, because nothing is held then.
    pub amount_minor: u64,
    /// The currency (ISO 4217).
    pub currency: String,
    /// True if the rider has paid.
    pub collected: bool,
    /// Why staff must decide. Without a doubt, the hold ends when the rider pays.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub doubt: Option<Doubt>,
    /// When the trip ended, in milliseconds since 1970.
    pub since_ms: u64,
    /// The total of the bill, in minor units. Present if there is a doubt.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub total_minor: Option<u64>,
    /// What the payer accepted or the driven way justifies, in minor units. Present if the total is more.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub approved_minor: Option<u64>,
    /// True if the rider's payment is `IN_REVIEW`. `RELEASE` then also charges the total, and `WITHHOLD` writes it off.
    #[serde(default)]
    pub blocks_charge: bool,
    /// True if the driver got cash. Either decision then only removes the trip from the list.
    #[serde(default)]
    pub cash_paid: bool,
    /// True if the driver has reported a payment by terminal. The trip's receipt has the slip's number.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub terminal: bool,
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
    /// Why staff should look at a ride before its driver is paid.
    #[serde(rename_all = "SCREAMING_SNAKE_CASE")]
    pub enum Doubt {
        /// The distance needs a mean speed above the policy's `top_speed_kmh`.
        TooFast,
        /// The car was more than 500 m from the pickup when the ride was started.
        StartedAway,
        /// The uploaded trail is much longer than the quote and than the live positions.
        Contradicted,
        /// The phone sent too few positions to measure the distance.
        Unmeasured,
        /// The way is less than a quarter of the quoted one.
        TooShort,
        /// The way is more than 1.5 times the quoted one and a kilometre.
        TooLong,
        /// The ride took more than twice the quoted time and half an hour.
        TooSlow,
        /// The driver says that the rider did not come, and gets the cancellation fee.
        NoShow,
        /// The driver says that nobody took the goods, and gets the fare twice.
        Returned,
        /// The reading of the taximeter is below half or above 1.5 times the measured ride's price.
        Taximeter,
        /// The extras cost more than the ride itself.
        Extras,
        /// The start arrived late, and the ride costs more than its quote.
        Backdated,
        /// The driver says that the firm's card terminal has taken the fare. The receipt has the slip's number.
        Terminal,
        /// The total is more than the payer accepted, and more than the driven way justifies.
        Excess,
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
    /// The currency of the amount (ISO 4217).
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
        /// The driver gets the held earnings of a trip: the balance rises. A payment that is `IN_REVIEW` is charged.
        Release,
        /// The driver does not get the held earnings of a trip: the balance stays. A payment that is `IN_REVIEW` is
        /// written off.
        Withhold,
    }
}

/// An adjustment of a driver's balance that staff have made.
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
    /// The trip, for `RELEASE` and `WITHHOLD`.
    #[serde(default, with = "text::maybe", skip_serializing_if = "Option::is_none")]
    pub trip_id: Option<TripId>,
    /// When it was made, in milliseconds since 1970.
    pub at_ms: u64,
    /// Who made it: the subject of their token. Drivers do not get it.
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
    /// `corrections`, `payouts` or `held`.
    pub account: String,
    /// The currency (ISO 4217).
    pub currency: String,
    /// Debits less credits.
    pub sum_minor: i64,
}
