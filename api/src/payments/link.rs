//! Payment links, with which a payer pays a waiting bill or objects to it, without signing in.

use super::reports::Seller;
use super::{PaymentFailure, PaymentStatus, ReviewReason};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The bill that a payment link opens. It has no ids and names no person. All amounts are in minor
/// units of the currency.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct LinkedBill {
    /// The time zone of the ride's city, such as `Europe/Lisbon`.
    #[serde(default)]
    pub time_zone: String,
    /// The status of its payment.
    pub status: PaymentStatus,
    /// Why the last attempt failed. `null` unless the status is `FAILED`.
    pub reason: Option<PaymentFailure>,
    /// Why the bill was not charged at once.
    pub review_reason: Option<ReviewReason>,
    /// The amount to pay, tax included. It is less than `billed_minor` if the office has reduced
    /// it.
    pub total_minor: u64,
    /// The total of the bill.
    pub billed_minor: u64,
    /// The quote of the booking, or of the payer's own latest change. `null` if there was none.
    pub quoted_minor: Option<u64>,
    /// The currency (ISO 4217).
    pub currency: String,
    /// When the bill is charged unless the payer objects, in milliseconds since 1970. `null`
    /// without such a deadline.
    pub charge_at_ms: Option<u64>,
    /// True if the payer has objected, and the office has yet to decide.
    pub objected: bool,
    /// How the rider pays: `CARD` or `WALLET`, or `CASH` if the bill was paid at the office.
    pub payment_method: String,
    /// The card of the booking, or of the last attempt. A card that the payer has saved since is
    /// charged in its place.
    pub card: Option<CardBrand>,
    /// The bank's page, if the payer must confirm an attempt that began with a `return_url`.
    pub redirect_url: Option<String>,
    /// When the trip ended, in milliseconds since 1970.
    pub ended_at_ms: u64,
    /// The address of the pickup; may be empty.
    pub pickup_address: String,
    /// The address of the destination; may be empty. `null` if the ride had none.
    pub destination_address: Option<String>,
    /// The billed distance, in metres. `null` for a fee.
    pub distance_m: Option<u32>,
    /// The billed time including pauses, in seconds. `null` for a fee.
    pub duration_sec: Option<u64>,
    /// The part of the bill that is for tolls and other extras.
    pub extras_minor: u64,
    /// The part of the bill that is a tip.
    pub tip_minor: u64,
    /// True if the bill is the fee for a cancellation or a no-show.
    pub is_fee: bool,
    /// The tax in `total_minor`.
    #[serde(default)]
    pub tax_minor: u64,
    /// If the link is for a raise of a paid bill, why the office asks for it. The amounts are then
    /// those of the raise alone, and nothing is charged unless the payer accepts it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub raise_reason: Option<String>,
    /// The firm that sends the bill, if the city names one.
    pub seller: Option<Seller>,
}

/// What a payment link shows of a card. The link goes to a phone number, and the card's last digits
/// keep that number's next holder out of the account.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct CardBrand {
    /// Such as `visa`.
    pub brand: String,
}

/// The request to pay the bill of a payment link.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct LinkedPaymentAttempt {
    /// Where the bank's page sends the browser, whatever the result: an `http` or `https` URL of at
    /// most 1,000 bytes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub return_url: Option<String>,
    /// The `setup` of `POST /v1/payment-link/checkout`. Its card pays in place of the saved one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub setup: Option<String>,
}
