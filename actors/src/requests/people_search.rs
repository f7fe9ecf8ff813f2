//! The search for people among the riders and drivers of the partitions that this node leads.
//!
//! A search reads all of their records. So it runs on a thread of its own, and on a copy: no ride
//! waits for it.

use super::Handlers;
use domain::people::search::PersonMatcher;
use futures_util::future::join_all;
use ledger::LiveRecords;
use proto::code::{Code, Refusal};
use proto::quota::{FairPool, Holder, Permit};
use proto::record::Key;
use proto::record::people::search::{FoundPeople, SearchText};
use proto::units::Clock;
use proto::{GroupId, RiderId, Scope};
use std::sync::Arc;
use std::time::Duration;
use tokio::task::spawn_blocking;
use tokio::time::timeout;
use tracing::warn;

/// Maximum number of scans at once. Each may occupy a core for [`SCAN_TIMEOUT_MS`].
/// A firm without tenants gets two of them, and a tenant one.
const CONCURRENT_SCANS_MAX: usize = 3;
/// Maximum time of a scan, in milliseconds: about a million records.
const SCAN_TIMEOUT_MS: u32 = 1_000;
/// Timeout for the copy of a partition. It waits for a quorum, which may be missing.
const SNAPSHOT_TIMEOUT: Duration = Duration::from_millis(400);

/// The scans in progress.
pub(crate) struct Scans(FairPool);

impl Default for Scans {
    fn default() -> Self {
        Self(FairPool::new(CONCURRENT_SCANS_MAX))
    }
}

impl Scans {
    /// Returns the permit for one more scan. Refuses it if there are too many.
    fn begin(&self, scope: Scope) -> Result<Permit, Refusal> {
        self.0.try_acquire(Holder::named(scope, "office")).ok_or_else(|| {
            let detail = "too many searches are already in progress, try again";
            let retry_after_ms = Some(SCAN_TIMEOUT_MS);
            Refusal { retry_after_ms, ..Refusal::new(Code::Overloaded, detail) }
        })
    }
}

impl Handlers {
    /// Returns the riders and drivers who match a text.
    pub(crate) async fn find_people(
        &self,
        scope: Scope,
        text: &SearchText,
    ) -> Result<FoundPeople, Refusal> {
        let permit = self.scans.begin(scope)?;
        let ledger = self.store.partitions.ledger();
        let led = ledger.leadership().borrow().clone();
        let copies = self.store.partitions.groups().filter(|group| led.contains_key(group));
        let copies = copies.map(|group| async move {
            let copy = timeout(SNAPSHOT_TIMEOUT, ledger.live(group)).await;
            Some((group, copy.ok()?.ok()?))
        });
        let copies: Vec<(GroupId, LiveRecords)> =
            join_all(copies).await.into_iter().flatten().collect();
        let matcher = PersonMatcher::new(text).within(scope);
        let clock = Arc::clone(&self.env.clock);
        let scan = spawn_blocking(move || {
            let _permit = permit;
            scan(&matcher, &copies, &*clock)
        });
        scan.await.map_err(|_| Refusal::new(Code::Retry, "the search was cut short"))
    }
}

/// Scans the partitions one after the other, until the time is over.
fn scan(
    matcher: &PersonMatcher,
    copies: &[(GroupId, LiveRecords)],
    clock: &dyn Clock,
) -> FoundPeople {
    let began = clock.mono();
    let in_time = || clock.mono().since(began) < u64::from(SCAN_TIMEOUT_MS);
    let first = Key::Rider(RiderId::from_raw(0)).to_bytes();
    let mut found = FoundPeople::default();
    for (group, records) in copies {
        match matcher.scan(records.starting_at(first.clone()), in_time, &mut found) {
            Ok(true) => found.searched.push(*group),
            Ok(false) => break,
            Err(error) => warn!(
                %group, %error,
                "people search failed to decode a record; skipping the rest of the partition"
            ),
        }
    }
    found
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_third_search_is_told_when_to_come_again() {
        let scans = Scans::default();
        let first = scans.begin(Scope::All).unwrap();
        let _second = scans.begin(Scope::All).unwrap();
        let refusal = scans.begin(Scope::All).unwrap_err();
        assert_eq!((refusal.code, refusal.retry_after_ms), (Code::Overloaded, Some(1_000)));
        drop(first);
        assert!(scans.begin(Scope::All).is_ok());
    }
}
