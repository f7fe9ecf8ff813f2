//! A booking that carries goods. Its rider is the sender, who pays.

use crate::record::people::party::{Phone, Pin};
use serde::{Deserialize, Serialize};

/// Maximum number of boxes of one delivery.
pub const BOXES_MAX: u8 = 8;
/// Maximum number of deliveries of one sender that have not ended.
pub const DELIVERIES_MAX: usize = 50;

/// Who gets the goods, and how the driver proves the handover.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Delivery {
    /// The recipient's name.
    pub name: String,
    /// The recipient's phone number. `None` only where a reader may not see it.
    pub phone: Option<Phone>,
    /// The sender's note for the driver; may be empty.
    pub note: String,
    pub proof: ProofRule,
}

/// What the driver needs to end a delivery.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum ProofRule {
    None,
    /// These digits, which the sender and the recipient know.
    Code(Pin),
    /// A text, such as the address of a photo.
    Reference,
}

/// What the driver sends as proof of the handover.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Proof {
    Code(Pin),
    Reference(String),
}

/// A delivery during its trip.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Handover {
    pub delivery: Delivery,
    /// Wrong codes so far, at most [`CODE_ATTEMPTS_MAX`](super::trip::CODE_ATTEMPTS_MAX).
    pub wrong: u8,
    /// The reference that the driver has given.
    pub reference: Option<String>,
    /// Whether nobody took the goods, so that they go back to the pickup.
    pub is_returned: bool,
}
