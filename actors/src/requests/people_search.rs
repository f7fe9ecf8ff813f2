//! The search for people among the riders and drivers of the partitions that this node leads.
//!
//! A number is looked up in an index. A search for a name reads all records. So it runs on a thread
//! of its own, and on a copy: no ride waits for it, and no lookup of a number does.

use super::Handlers;
use crate::store::{malformed, select};
use domain::machine::Machine;
use domain::people::search::PersonMatcher;
use futures_util::future::join_all;
use ledger::LiveRecords;
use proto::code::{Code, Refusal};
use proto::codec::{self, CodecError};
use proto::quota::{FairPool, Holder, Permit};
use proto::record::people::passengers::PassengerSecret;
use proto::record::people::search::{FoundPeople, SearchText};
use proto::record::{Booking, Key};
use proto::rpc::FindPassenger;
use proto::units::Clock;
use proto::{BookingId, DriverId, GroupId, RiderId, Scope};
use std::collections::BTreeMap;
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
        let matcher = PersonMatcher::new(text).within(scope);
        if matcher.is_number() {
            return Ok(self.look_up_number(&matcher).await);
        }
        let permit = self.scans.begin(scope)?;
        let ledger = self.store.partitions.ledger();
        let copies = self.led_partitions().into_iter().map(|group| async move {
            let copy = timeout(SNAPSHOT_TIMEOUT, ledger.live(group)).await;
            Some((group, copy.ok()?.ok()?))
        });
        let copies: Vec<(GroupId, LiveRecords)> =
            join_all(copies).await.into_iter().flatten().collect();
        let clock = Arc::clone(&self.env.clock);
        let scan = spawn_blocking(move || {
            let _permit = permit;
            scan(&matcher, &copies, &*clock)
        });
        scan.await.map_err(|_| Refusal::new(Code::Retry, "the search was cut short"))
    }

    /// Returns the people with a phone number or plate. A partition that fails is left out of
    /// `searched`, so that the caller does not take the result for complete.
    async fn look_up_number(&self, matcher: &PersonMatcher) -> FoundPeople {
        let ledger = self.store.partitions.ledger();
        let reads = self.led_partitions().into_iter().map(|group| async move {
            let read = select(ledger, group, |machine| machine.people_with_number(matcher));
            Some((group, timeout(SNAPSHOT_TIMEOUT, read).await.ok()?.ok()?))
        });
        let mut found = FoundPeople::default();
        for (group, selected) in join_all(reads).await.into_iter().flatten() {
            if is_complete(group, matcher.scan(selected.records(), || true, &mut found)) {
                found.searched.push(group);
            }
        }
        found
    }

    /// Returns the riders of a partition who have booked for a passenger, each with those bookings.
    pub(super) async fn find_passenger(
        &self,
        FindPassenger { slot, scope, numbers }: FindPassenger,
    ) -> Result<BTreeMap<RiderId, Vec<BookingId>>, Refusal> {
        let partitions = &self.store.partitions;
        let find = |machine: &Machine| machine.passenger_records(scope, &numbers);
        let selected = select(partitions.ledger(), partitions.group(slot), find).await?;
        let mut found: BTreeMap<RiderId, Vec<BookingId>> = BTreeMap::new();
        for (key, value) in selected.records() {
            if let Key::Passenger(id) = Key::from_bytes(key).map_err(malformed)? {
                let secret: PassengerSecret = codec::decode(value).map_err(malformed)?;
                found.entry(id.booker).or_default().extend(secret.rides);
            } else {
                let booking: Booking = codec::decode(value).map_err(malformed)?;
                found.entry(booking.rider).or_default().push(booking.id);
            }
        }
        Ok(found)
    }

    fn led_partitions(&self) -> Vec<GroupId> {
        let led = self.store.partitions.ledger().leadership().borrow().clone();
        self.store.partitions.groups().filter(|group| led.contains_key(group)).collect()
    }
}

/// Scans the partitions one after the other, until the time is over. All drivers come first: they
/// are few, and must be found also where the time does not suffice for the riders.
fn scan(
    matcher: &PersonMatcher,
    copies: &[(GroupId, LiveRecords)],
    clock: &dyn Clock,
) -> FoundPeople {
    let began = clock.mono();
    let in_time = || clock.mono().since(began) < u64::from(SCAN_TIMEOUT_MS);
    let first_driver = Key::Driver(DriverId::from_raw(0)).to_bytes();
    let first_rider = Key::Rider(RiderId::from_raw(0)).to_bytes();
    let mut found = FoundPeople::default();
    let mut begun = Vec::new();
    for (group, records) in copies {
        let drivers = records.starting_at(first_driver.clone());
        if is_complete(*group, matcher.scan(drivers, in_time, &mut found)) {
            begun.push((*group, records));
        }
    }
    for (group, records) in begun {
        let people = records.starting_at(first_rider.clone());
        let riders = people.take_while(|(key, _)| *key < first_driver.as_slice());
        if is_complete(group, matcher.scan(riders, in_time, &mut found)) {
            found.searched.push(group);
        }
    }
    found
}

/// Returns true if a scan has reached its end. Logs why it has failed, if it has.
fn is_complete(group: GroupId, scanned: Result<bool, CodecError>) -> bool {
    scanned.unwrap_or_else(|error| {
        warn!(
            %group, %error,
            "people search failed to decode a record; skipping the rest of the partition"
        );
        false
    })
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
