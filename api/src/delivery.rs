//! Bookings that carry goods. Their rider is the sender, who pays.

use crate::input::{Name, Note, PhoneNumber};
use crate::schema::api_enum;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The goods of a new booking or quote.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct NewDelivery {
    /// The person who takes the goods. A booking needs one, a quote does not.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub recipient: Option<NewRecipient>,
    /// The room that the goods take in the vehicle.
    #[schema(minimum = 1, maximum = 8)]
    pub boxes: u8,
    /// A note for the driver.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub note: Option<Note>,
    /// What the driver needs to end the trip. Without it, they need nothing.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub proof: Option<Proof>,
}

/// The person who will take a delivery.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct NewRecipient {
    /// The name.
    pub name: Name,
    /// The phone number. A new booking needs it. The driver sees it in the trip, until half an hour
    /// after its end.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub phone: Option<PhoneNumber>,
}

/// The person who takes a delivery.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Recipient {
    /// The name.
    pub name: String,
    /// The phone number. The driver sees it in the trip, until half an hour after its end.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub phone: Option<String>,
}

api_enum! {
    /// How a driver proves that they have handed over the goods.
    #[serde(rename_all = "UPPERCASE")]
    pub enum Proof {
        /// With four digits. The sender reads them in the booking, and the recipient gets them by
        /// SMS after the pickup.
        Code,
        /// With a text, such as the address of a photo.
        Reference,
    }
}

/// The goods of a booking or trip.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Delivery {
    /// The person who takes the goods.
    pub recipient: Recipient,
    /// The room that the goods take in the vehicle.
    pub boxes: u8,
    /// The sender's note for the driver; may be empty.
    pub note: String,
    /// What the driver needs to end the trip.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub proof: Option<Proof>,
    /// The digits of the proof `CODE`. Only the sender sees them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub code: Option<String>,
    /// The reference that the driver gave at the handover. Only trips have it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reference: Option<String>,
    /// True if nobody took the goods, so that they go back to the pickup. Only trips have it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub returned: bool,
}
