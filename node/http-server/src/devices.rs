//! Refuses a device that was removed, but whose token is still valid, and the positions of
//! a driver's device that is not in their car.
//!
//! A sign-out, a sign-up or a new phone number removes devices. That happens too often for the
//! cluster-wide revocation list, so these checks read the person's partition instead. A write asks
//! its leader. A read looks at this node's replica, and asks the leader only if that leaves a
//! doubt. Only the leader's response refuses a device, because a replica may not know a new one.

use crate::auth::{Identity, VerifiedToken};
use crate::device_cache::{Device, refuse_removed};
use crate::extractors::REQUEST_TIMEOUT_MS;
use crate::principal::Principal;
use crate::state::HttpState;
use domain::logins::{DeviceStatus, device_status, has_device, has_other_car_device};
use proto::code::{Code, Refusal};
use proto::record::command::Command;
use proto::record::logins::{Logins, LoginsChange, Person};
use proto::rpc::{GetLogins, Submit};

/// How long a request that [must go on](InDoubt::Admit) waits for the leader that knows its device,
/// in milliseconds.
const AT_WORK_TIMEOUT_MS: u32 = 200;

/// What becomes of the request of a driver or of staff if the partition with their logins does not
/// respond.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum InDoubt {
    /// It fails, and can be repeated.
    Refuse,
    /// It goes on, unless this node's replica shows a removal.
    Admit,
}

impl Device {
    fn of_rider(principal: &Principal) -> Option<Self> {
        Self::of(principal.token().filter(|it| matches!(it.identity, Identity::Rider(_)))?)
    }

    fn of_driver(principal: &Principal) -> Option<Self> {
        Self::of(principal.token().filter(|it| matches!(it.identity, Identity::Driver(_)))?)
    }

    /// Returns the device of a driver or of staff.
    fn at_work(principal: &Principal) -> Option<Self> {
        Self::of(principal.token().filter(|it| !matches!(it.identity, Identity::Rider(_)))?)
    }

    /// Returns `None` for the token of an identity provider.
    fn of(token: &VerifiedToken) -> Option<Self> {
        let invited_at = token.device_invited_at?;
        // Unlike their grants, the logins of staff are stored without their tenant.
        let person = token.operator.as_deref().map_or(token.grant.holder, Person::staff);
        Some(Self { person, invited_at, generation: token.grant.generation })
    }

    /// Returns `None` if this node has no replica with the person's logins.
    fn local_status(self, http: &HttpState) -> Option<DeviceStatus> {
        let logins = http.host.local_logins(self.person)?;
        Some(device_status(&logins, self.invited_at, self.generation))
    }

    async fn read_logins(self, http: &HttpState, timeout_ms: u32) -> Result<Logins, Refusal> {
        let context = http.router.internal_context(timeout_ms);
        http.router.send(GetLogins { person: self.person }, context).await.result
    }

    async fn ask_leader(self, http: &HttpState, timeout_ms: u32) -> Result<DeviceStatus, Refusal> {
        let logins = self.read_logins(http, timeout_ms).await?;
        Ok(device_status(&logins, self.invited_at, self.generation))
    }
}

/// Fails with `UNAUTHENTICATED` if the caller's device was removed before this call.
pub async fn check_write(
    http: &HttpState,
    principal: &Principal,
    in_doubt: InDoubt,
) -> Result<(), Refusal> {
    if let Some(device) = Device::at_work(principal).filter(|_| in_doubt == InDoubt::Admit) {
        let status = device.ask_leader(http, AT_WORK_TIMEOUT_MS).await.ok();
        return status.or_else(|| device.local_status(http)).map_or(Ok(()), refuse_removed);
    }
    let Some(device) = principal.token().and_then(Device::of) else { return Ok(()) };
    refuse_removed(device.ask_leader(http, REQUEST_TIMEOUT_MS).await?)
}

/// Like [`check_write`] for a rider, but may miss a removal of the last seconds. It sends no
/// message if this node's replica is in sync and has the device.
pub async fn check_read(http: &HttpState, principal: &Principal) -> Result<(), Refusal> {
    let Some(device) = Device::of_rider(principal) else { return Ok(()) };
    let local = device.local_status(http);
    if local == Some(DeviceStatus::SignedIn) && http.host.is_in_sync(device.person.slot()) {
        return Ok(());
    }
    let ask_leader = device.ask_leader(http, REQUEST_TIMEOUT_MS);
    Box::pin(http.devices.check(device, local, http.clock.mono(), ask_leader)).await
}

/// The same for a driver or staff.
pub async fn check_read_at_work(
    http: &HttpState,
    principal: &Principal,
    in_doubt: InDoubt,
) -> Result<(), Refusal> {
    let Some(device) = Device::at_work(principal) else { return Ok(()) };
    let local = device.local_status(http);
    if local == Some(DeviceStatus::SignedIn) && http.host.is_in_sync(device.person.slot()) {
        return Ok(());
    }
    let needs_leader = local.is_none() && in_doubt == InDoubt::Refuse;
    let timeout_ms = if needs_leader { REQUEST_TIMEOUT_MS } else { AT_WORK_TIMEOUT_MS };
    let ask_leader = device.ask_leader(http, timeout_ms);
    match Box::pin(http.devices.check(device, local, http.clock.mono(), ask_leader)).await {
        // The cache must not have this admission, or it would let other reads pass too.
        Err(refusal) if local.is_none() && !needs_leader => {
            if refusal.code == Code::Unauthenticated { Err(refusal) } else { Ok(()) }
        }
        checked => checked,
    }
}

/// Returns true if an open stream or socket must end. It sends no message unless this node's
/// replica shows a removal. Without a replica it is false, and a stream ends after a minute anyway.
pub async fn ends_stream(http: &HttpState, principal: &Principal) -> bool {
    let local = principal.token().and_then(Device::of).and_then(|device| device.local_status(http));
    local == Some(DeviceStatus::Removed)
        && Box::pin(check_write(http, principal, InDoubt::Admit)).await.is_err()
}

/// Fails with `OTHER_DEVICE` if the caller is a driver's device, and another one is in the car, or
/// with `UNAUTHENTICATED` if it was removed. It sends no message if this node's replica admits the
/// device. Without any answer, the device is admitted, because a car without positions is worse
/// than one that jumps.
pub async fn check_in_car(http: &HttpState, principal: &Principal) -> Result<(), Refusal> {
    let Some(device) = Device::of_driver(principal) else { return Ok(()) };
    // The cache knows only whether a device is removed. For positions, one outside the car is.
    let status = |logins: Logins| {
        let is_outside = has_other_car_device(&logins, device.invited_at)
            || device_status(&logins, device.invited_at, device.generation)
                == DeviceStatus::Removed;
        if is_outside { DeviceStatus::Removed } else { DeviceStatus::SignedIn }
    };
    let local = http.host.local_logins(device.person).map_or(DeviceStatus::Unknown, status);
    if local == DeviceStatus::SignedIn {
        return Ok(());
    }
    let ask_leader = async { device.read_logins(http, AT_WORK_TIMEOUT_MS).await.map(status) };
    let checked = http.car_devices.check(device, Some(local), http.clock.mono(), ask_leader);
    Box::pin(checked).await.or_else(|_| {
        device.local_status(http).map_or(Ok(()), refuse_removed)?;
        Err(Code::OtherDevice.into())
    })
}

/// Makes the caller's device the one in their car, if it is a driver's. That takes a log entry only
/// if it was another one.
pub async fn use_in_car(http: &HttpState, principal: &Principal) -> Result<(), Refusal> {
    let Some(device @ Device { person, invited_at, .. }) = Device::of_driver(principal) else {
        return Ok(());
    };
    let local = http.host.local_logins(person).filter(|_| http.host.is_in_sync(person.slot()));
    let logins = match local.filter(|logins| logins.car_device == Some(invited_at)) {
        Some(logins) => logins,
        None => device.read_logins(http, AT_WORK_TIMEOUT_MS).await?,
    };
    if logins.car_device == Some(invited_at) || !has_device(&logins, invited_at) {
        return Ok(());
    }
    let change = LoginsChange::UseInCar { invited_at };
    let command = Box::new(Command::ChangeLogins { person, change, min_generation: None });
    let context = http.router.internal_context(REQUEST_TIMEOUT_MS);
    http.router.send(Submit { command, idempotency: None }, context).await.result.map(drop)
}
