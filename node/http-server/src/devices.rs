//! Refuses a rider's device that was removed, but whose 12-hour token is still valid.
//!
//! A sign-up or a new phone number removes a rider's devices. That happens too often for the
//! cluster-wide revocation list, so these checks read the rider's partition instead. A write asks
//! its leader. A read looks at this node's replica, and asks the leader only if that leaves a
//! doubt. Only the leader's response refuses a device, because a replica may not know a new one.

use crate::auth::{Identity, TokenError};
use crate::extractors::REQUEST_TIMEOUT_MS;
use crate::principal::{Principal, unauthenticated};
use crate::state::HttpState;
use domain::logins::{DeviceStatus, device_status};
use parking_lot::Mutex;
use proto::code::Refusal;
use proto::record::logins::{Generation, Person};
use proto::rpc::GetLogins;
use proto::{MonoMs, WallMs};
use std::collections::BTreeSet;

/// How long a device may read without another request to the leader, at most, in milliseconds.
const CACHE_TTL_MS: u64 = 10_000;
/// Maximum number of cached devices, at some 50 bytes each. Further ones ask for each read.
const CACHED_DEVICES_MAX: usize = 65_536;

/// A rider's device, as its token names it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Device {
    person: Person,
    invited_at: WallMs,
    generation: Generation,
}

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

/// The devices for which this node has recently asked a leader. It is emptied as a whole.
#[derive(Debug, Default)]
pub struct DeviceCache(Mutex<(MonoMs, BTreeSet<Device>)>);

impl DeviceCache {
    fn contains(&self, device: Device, now: MonoMs) -> bool {
        let (emptied_at, devices) = &mut *self.0.lock();
        if now.since(*emptied_at) >= CACHE_TTL_MS {
            *emptied_at = now;
            devices.clear();
        }
        devices.contains(&device)
    }

    /// Decides on a read that the local replica cannot admit by itself.
    async fn check(
        &self,
        device: Device,
        local: Option<DeviceStatus>,
        now: MonoMs,
        ask_leader: impl Future<Output = Result<DeviceStatus, Refusal>>,
    ) -> Result<(), Refusal> {
        if self.contains(device, now) && local != Some(DeviceStatus::Removed) {
            return Ok(());
        }
        match (ask_leader.await, local) {
            (Ok(status), _) => refuse_removed(status)?,
            // Reads with `stale_ok` must go on without a majority.
            (Err(_), Some(DeviceStatus::SignedIn | DeviceStatus::Unknown)) => {}
            (Err(refusal), Some(DeviceStatus::Removed) | None) => return Err(refusal),
        }
        let (_, devices) = &mut *self.0.lock();
        if devices.len() < CACHED_DEVICES_MAX {
            devices.insert(device);
        }
        Ok(())
    }
}

fn refuse_removed(status: DeviceStatus) -> Result<(), Refusal> {
    if status == DeviceStatus::Removed {
        return Err(unauthenticated(&TokenError::Revoked));
    }
    Ok(())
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

#[cfg(test)]
mod tests {
    use super::*;
    use DeviceStatus::{Removed, SignedIn, Unknown};
    use futures_util::FutureExt as _;
    use proto::Code;
    use std::future::ready;

    fn read(
        cache: &DeviceCache,
        at_ms: u64,
        local: Option<DeviceStatus>,
        leader: Result<DeviceStatus, Code>,
    ) -> Result<(), Code> {
        let device =
            Device { person: Person::Staff(1), invited_at: WallMs(1), generation: Generation(0) };
        let check = cache.check(device, local, MonoMs(at_ms), ready(leader.map_err(Refusal::from)));
        check.now_or_never().unwrap().map_err(|refusal| refusal.code)
    }

    #[test]
    fn only_the_leader_refuses_a_device_and_a_replica_decides_in_its_absence() {
        for (local, leader, expected) in [
            (Some(Removed), Ok(SignedIn), Ok(())),
            (Some(SignedIn), Ok(Removed), Err(Code::Unauthenticated)),
            (Some(SignedIn), Err(Code::Retry), Ok(())),
            (Some(Unknown), Err(Code::Retry), Ok(())),
            (Some(Removed), Err(Code::Retry), Err(Code::Retry)),
            (None, Err(Code::Retry), Err(Code::Retry)),
        ] {
            let result = read(&DeviceCache::default(), 0, local, leader);
            assert_eq!(result, expected, "{local:?} {leader:?}");
        }
    }

    #[test]
    fn a_cached_device_reads_until_the_cache_expires_or_the_replica_knows_better() {
        let cache = DeviceCache::default();
        assert_eq!(read(&cache, 0, None, Ok(SignedIn)), Ok(()));
        assert_eq!(read(&cache, CACHE_TTL_MS - 1, None, Ok(Removed)), Ok(()));
        for (at_ms, local) in [(CACHE_TTL_MS - 1, Some(Removed)), (CACHE_TTL_MS, None)] {
            assert_eq!(read(&cache, at_ms, local, Ok(Removed)), Err(Code::Unauthenticated));
        }
    }
}
