//! Refuses a rider's device that was removed, but whose 12-hour token is still valid.
//!
//! A sign-up or a new phone number removes a rider's devices. That happens too often for the
//! cluster-wide revocation list, so these checks read the rider's partition instead. A write asks
//! its leader. A read looks at this node's replica, and asks the leader only if that leaves a
//! doubt. Only the leader's response refuses a device, because a replica may not know a new one.

use crate::auth::Identity;
use crate::device_cache::{Device, refuse_removed};
use crate::extractors::REQUEST_TIMEOUT_MS;
use crate::principal::Principal;
use crate::state::HttpState;
use domain::logins::{DeviceStatus, device_status};
use proto::code::Refusal;
use proto::rpc::GetLogins;

impl Device {
    /// Returns `None` for all but riders, and for the token of an identity provider.
    fn of(principal: &Principal) -> Option<Self> {
        let token = principal.token().filter(|it| matches!(it.identity, Identity::Rider(_)))?;
        Some(Self {
            person: token.grant.holder,
            invited_at: token.device_invited_at?,
            generation: token.grant.generation,
        })
    }

    /// Returns `None` if this node has no replica with the rider's logins.
    fn local_status(self, http: &HttpState) -> Option<DeviceStatus> {
        let logins = http.host.local_logins(self.person)?;
        Some(device_status(&logins, self.invited_at, self.generation))
    }

    async fn ask_leader(self, http: &HttpState) -> Result<DeviceStatus, Refusal> {
        let context = http.router.internal_context(REQUEST_TIMEOUT_MS);
        let logins = http.router.send(GetLogins { person: self.person }, context).await.result?;
        Ok(device_status(&logins, self.invited_at, self.generation))
    }
}

/// Fails with `UNAUTHENTICATED` if the caller's device was removed before this call.
pub async fn check_write(http: &HttpState, principal: &Principal) -> Result<(), Refusal> {
    let Some(device) = Device::of(principal) else { return Ok(()) };
    refuse_removed(device.ask_leader(http).await?)
}

/// Like [`check_write`], but may miss a removal of the last seconds. It sends no message if this
/// node's replica is in sync and has the device.
pub async fn check_read(http: &HttpState, principal: &Principal) -> Result<(), Refusal> {
    let Some(device) = Device::of(principal) else { return Ok(()) };
    let local = device.local_status(http);
    if local == Some(DeviceStatus::SignedIn) && http.host.is_in_sync(device.person.slot()) {
        return Ok(());
    }
    Box::pin(http.devices.check(device, local, http.clock.mono(), device.ask_leader(http))).await
}

/// Returns true if an open stream must end. Without a replica, this node asks nobody: a stream
/// follows only the booking for which it was opened, and ends after a minute anyway.
pub(crate) async fn ends_stream(http: &HttpState, principal: &Principal) -> bool {
    let local = Device::of(principal).and_then(|device| device.local_status(http));
    local == Some(DeviceStatus::Removed) && Box::pin(check_write(http, principal)).await.is_err()
}
