//! The table `channels` of the configuration: the services for push, SMS and mail. Each part is
//! optional.

use reqwest::Url;
use serde::Deserialize;
use std::collections::BTreeMap;
use std::num::NonZeroU32;

/// Why the settings of a service are not usable. No message contains a secret.
#[derive(Debug, thiserror::Error)]
#[error("{within}{service}: {problem}")]
pub struct BadChannels {
    /// `tenants.NAME.` for the service of a tenant, and otherwise empty.
    pub(super) within: String,
    pub(super) service: &'static str,
    pub(super) problem: &'static str,
}

/// The services, as the configuration has them.
#[derive(Default, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ChannelSettings {
    pub(super) apns: Option<ApnsSettings>,
    pub(super) fcm: Option<FcmSettings>,
    pub(super) web_push: Option<WebPushSettings>,
    pub(super) sms: Option<SmsSettings>,
    pub(super) mail: Option<MailSettings>,
    /// The services of tenants, by name. For one that it lacks, a tenant uses the platform's.
    #[serde(default)]
    pub(super) tenants: BTreeMap<String, Self>,
}

/// Apple's push service.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct ApnsSettings {
    pub(super) team_id: String,
    pub(super) key_id: String,
    /// The text of the `.p8` file.
    pub(super) private_key: String,
    pub(super) url: Option<String>,
}

/// Firebase Cloud Messaging.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct FcmSettings {
    pub(super) service_account: ServiceAccount,
    pub(super) url: Option<String>,
}

/// The file that Google issues. It has more fields.
#[derive(Deserialize)]
pub(super) struct ServiceAccount {
    pub(super) project_id: String,
    pub(super) client_email: String,
    pub(super) private_key: String,
    pub(super) token_uri: String,
}

/// Pushes to browsers. The keys are base64url, as all tools for VAPID write them.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct WebPushSettings {
    /// A `mailto:` or `https:` URL of the operator, for the push services.
    pub(super) contact: String,
    pub(super) public_key: String,
    pub(super) private_key: String,
    /// The push services that are called. `None` for those of the common browsers.
    pub(super) hosts: Option<Vec<String>>,
}

/// SMS through Twilio, or a service with the same API.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct SmsSettings {
    pub(super) account: String,
    pub(super) auth_token: String,
    pub(super) from: String,
    /// The country of phone numbers without a country code, as in `91`.
    pub(super) country_code: Option<String>,
    /// The calling codes that get SMS. `None` for all countries, without satellite and
    /// international networks.
    pub(super) countries: Option<Vec<String>>,
    /// Maximum number of SMS about rides that one node sends in an hour, to one rider or driver and
    /// to all.
    pub(super) per_party_hour: Option<NonZeroU32>,
    pub(super) per_hour: Option<NonZeroU32>,
    /// Maximum number of SMS to emergency contacts that this node sends in an hour.
    pub(super) contacts_per_hour: Option<NonZeroU32>,
    /// Maximum number of sign-up links that this node sends in an hour. With 0, riders cannot sign
    /// up.
    pub(super) sign_ups_per_hour: Option<u16>,
    /// `None` if riders cannot book by SMS.
    pub(super) bookings: Option<SmsBookings>,
    pub(super) url: Option<String>,
}

/// Bookings by SMS.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct SmsBookings {
    /// The URL of the webhook exactly as Twilio has it, because the signature covers it.
    pub(super) url: String,
    /// The centre of the city that the number serves.
    pub(super) near: api::LatLng,
}

/// Mail through an SMTP server.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct MailSettings {
    /// As in `smtps://user:password@mail.example.com`.
    pub(super) url: String,
    /// As in `Rides <rides@example.com>`.
    pub(super) from: String,
}

/// Reads the address of a service. Only a service on this machine can do without encryption.
pub(super) fn address(url: &str) -> Result<Url, &'static str> {
    let url = Url::parse(url).map_err(|_| "url is not a URL")?;
    match url.scheme() {
        "https" => Ok(url),
        "http" if url.host_str().is_some_and(is_local) => Ok(url),
        _ => Err("url must begin with https://; http:// is possible on this machine only"),
    }
}

/// Returns true if a host is this machine.
pub(super) fn is_local(host: &str) -> bool {
    matches!(host, "127.0.0.1" | "[::1]" | "localhost")
}
