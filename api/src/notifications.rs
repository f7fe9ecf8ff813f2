//! How riders and drivers are reached outside the app.

use super::schema::api_enum;
use crate::input::{Mail, Name, PhoneNumber};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The request to replace mail address and emergency contacts.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct NewContact {
    /// The mail address, for receipts.
    pub mail: Option<Mail>,
    /// The people to inform in an emergency.
    #[serde(default)]
    #[schema(max_items = 5)]
    pub emergency_contacts: Vec<NewEmergencyContact>,
}

/// A person to inform in future emergencies.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct NewEmergencyContact {
    /// The name.
    pub name: Name,
    /// The phone number.
    pub phone: PhoneNumber,
}

/// A person to inform in an emergency.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct EmergencyContact {
    /// The name.
    pub name: String,
    /// The phone number.
    pub phone: String,
}

api_enum! {
    /// A service that brings pushes to a device.
    #[serde(rename_all = "lowercase")]
    pub enum PushService {
        /// Apple's push notification service.
        Apns,
        /// Firebase Cloud Messaging.
        Fcm,
        /// The push service of a browser.
        Web,
        /// A service that this version does not know.
        #[serde(other, skip_serializing)]
        Unknown,
    }
}

/// The registration of an app on a device, for pushes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct NewDevice {
    /// The service that reaches the device.
    pub kind: PushService,
    /// The token that the service gave the app. For a browser, its subscription as JSON.
    #[schema(min_length = 1, max_length = 1024)]
    pub token: String,
    /// The bundle id of the app, as in `com.example.rides`. Only Apple's service needs it.
    #[schema(max_length = 128)]
    pub app: Option<String>,
}

/// How a rider or driver is reached. Phone number and language are among their details.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Contacts {
    /// The mail address.
    pub mail: Option<String>,
    /// The people to inform in an emergency.
    pub emergency_contacts: Vec<EmergencyContact>,
    /// The devices that get pushes, at most eight. A further one replaces the oldest.
    pub devices: Vec<Device>,
    /// The `applicationServerKey` with which a browser subscribes, in base64url (RFC 8292). Absent
    /// if the cluster sends no pushes to browsers.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub web_push_key: Option<String>,
}

/// A device that gets pushes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Device {
    /// The name that the app gave it.
    pub device: String,
    /// The service that reaches the device.
    pub kind: PushService,
}
