//! The check of a device that gets pushes: of a rider's or driver's app, or of support.

use super::web_push::is_subscription;
use api::{NewDevice, PushService};
use proto::record::notifications::{Device, DeviceKind, Private};

/// The longest token of a device, in bytes.
const TOKEN_MAX: usize = 1_024;
/// The longest bundle id, in bytes.
const APP_MAX: usize = 128;

/// Why no push can reach a device. It never repeats the value.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("{field}: {what}")]
pub struct BadDevice {
    pub field: &'static str,
    pub what: &'static str,
}

/// Checks the registration of a device.
pub fn checked_device(id: Private, new: NewDevice) -> Result<Device, BadDevice> {
    let NewDevice { kind, token, app } = new;
    let bad = |field, what| BadDevice { field, what };
    let kind = match kind {
        PushService::Apns => DeviceKind::Apns,
        PushService::Fcm => DeviceKind::Fcm,
        PushService::Web => DeviceKind::Web,
        PushService::Unknown => {
            return Err(bad("kind", "must be apns, fcm or web"));
        }
    };
    // Tokens become parts of URLs and JSON.
    let is_valid = match kind {
        DeviceKind::Apns => token.bytes().all(|byte| byte.is_ascii_hexdigit()),
        DeviceKind::Fcm => token.bytes().all(|byte| byte.is_ascii_graphic()),
        DeviceKind::Web => is_subscription(&token),
    };
    if !is_valid || !(1..=TOKEN_MAX).contains(&token.len()) {
        let what = match kind {
            DeviceKind::Apns => "must be the device token in hex digits",
            DeviceKind::Fcm => "must be the registration token",
            DeviceKind::Web => "must be the subscription of the browser as JSON",
        };
        return Err(bad("token", what));
    }
    let app = app.unwrap_or_default();
    let is_part = |byte: u8| byte.is_ascii_alphanumeric() || b".-".contains(&byte);
    if app.len() > APP_MAX || !app.bytes().all(is_part) {
        return Err(bad("app", "must be a bundle id, as in com.example.rides"));
    }
    if kind == DeviceKind::Apns && app.is_empty() {
        return Err(bad("app", "is missing; it must be the bundle id of the app"));
    }
    Ok(Device { id, kind, token: Private(token), app })
}
