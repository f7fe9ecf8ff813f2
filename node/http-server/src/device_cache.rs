//! Remembers the devices that a leader has recently confirmed, so that a node without a
//! current replica need not ask for each read.

use crate::auth::TokenError;
use crate::principal::unauthenticated;
use domain::logins::DeviceStatus;
use parking_lot::Mutex;
use proto::code::Refusal;
use proto::record::logins::{Generation, Person};
use proto::{MonoMs, WallMs};
use std::collections::BTreeSet;

/// How long a device may read without another request to the leader, at most, in milliseconds.
const CACHE_TTL_MS: u64 = 10_000;
/// Maximum number of cached devices, at some 50 bytes each. Further ones ask for each read.
const CACHED_DEVICES_MAX: usize = 65_536;

/// A person's device, as its token names it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Device {
    pub(crate) person: Person,
    pub(crate) invited_at: WallMs,
    pub(crate) generation: Generation,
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
    pub(crate) async fn check(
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

pub(crate) fn refuse_removed(status: DeviceStatus) -> Result<(), Refusal> {
    if status == DeviceStatus::Removed {
        return Err(unauthenticated(&TokenError::Revoked));
    }
    Ok(())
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
