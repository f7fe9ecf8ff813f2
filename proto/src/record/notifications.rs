//! How riders and drivers are reached outside the app's connection: devices for pushes, a mail
//! address, and people to inform in an emergency. Phone number and language are in the profile.

use super::people::party::Phone;
use serde::{Deserialize, Serialize};
use std::fmt;

/// Maximum number of devices of a party. A further one replaces the oldest.
pub const DEVICES_MAX: usize = 8;
/// Maximum number of emergency contacts of a party.
pub const EMERGENCY_CONTACTS_MAX: usize = 5;

/// A text about a person that logs never show, such as a mail address.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Private(pub String);

impl fmt::Debug for Private {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("***")
    }
}

/// What a party has entered to be reached.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Contact {
    /// The mail address for receipts.
    pub mail: Option<Private>,
    /// The people to inform in an emergency, at most [`EMERGENCY_CONTACTS_MAX`].
    pub emergency: Vec<EmergencyContact>,
}

/// A person to inform in an emergency.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct EmergencyContact {
    /// The name, as the party calls them.
    pub name: Private,
    pub phone: Phone,
}

/// The service that brings pushes to a device.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum DeviceKind {
    /// Apple's push notification service (APNs).
    Apns,
    /// Firebase Cloud Messaging (FCM).
    Fcm,
    /// The push service of a browser (RFC 8030).
    Web,
}

/// An app on a device that gets pushes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Device {
    /// The app's own name for the installation, unique for the party.
    pub id: Private,
    /// The service that reaches it.
    pub kind: DeviceKind,
    /// The token that the service gave the app. For a browser, the subscription as JSON.
    pub token: Private,
    /// The bundle id of the app, which Apple's service needs; otherwise empty.
    pub app: String,
}

/// How a party is reached, as stored.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Contacts {
    /// What the party has entered.
    pub contact: Contact,
    /// The devices, the one that was registered first in front; at most [`DEVICES_MAX`].
    pub devices: Vec<Device>,
}

/// A change of how a party is reached.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum ContactsChange {
    /// Replaces what the party has entered.
    SetContact(Contact),
    /// Adds a device, or replaces the one with the same id.
    SetDevice(Device),
    /// Removes a device.
    RemoveDevice {
        /// The device.
        id: Private,
        /// If there is a token, only a device that still has it is removed.
        token: Option<Private>,
    },
}

/// What a notification needs to know of a party.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecipientDetails {
    /// Mail address and devices.
    pub contacts: Contacts,
    pub phone: Option<Phone>,
    /// The language of messages to this party.
    pub locale: Option<String>,
    /// Whether the app of a driver has an open socket. Always false for riders.
    pub is_connected: bool,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_log_shows_neither_addresses_nor_tokens_nor_names() {
        let private = |text: &str| Private(text.to_owned());
        let phone = Phone("+49 30 555 0142".to_owned());
        let contacts = Contacts {
            contact: Contact {
                mail: Some(private("ada@example.com")),
                emergency: vec![EmergencyContact { name: private("bob"), phone }],
            },
            devices: vec![Device {
                id: private("phone-1"),
                kind: DeviceKind::Fcm,
                token: private("dGhpcw"),
                app: String::new(),
            }],
        };
        let logged = format!("{contacts:?}");
        for hidden in ["ada", "bob", "555", "phone-1", "dGhpcw"] {
            assert!(!logged.contains(hidden), "{logged}");
        }
    }
}
