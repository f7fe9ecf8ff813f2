//! Copies rides for later to the regions that would replace this one, and adopts the copies of a
//! region that this one has fenced. `domain::machine::dormant_rides` stores them.

use super::RegionService;
use crate::documents::regions::RegionTable;
use actors::select;
use domain::machine::Machine;
use domain::rides::booking::{schedule, transfer};
use domain::rides::fence::Fence;
use futures_util::{StreamExt as _, stream};
use ledger::LiveRecords;
use proto::code::Refusal;
use proto::codec::{self, CodecError};
use proto::record::command::Command;
use proto::record::logins::Person;
use proto::record::people::party::Party;
use proto::record::regions::{DormantRides, Stamps};
use proto::record::{Booking, Key, Rider};
use proto::{GroupId, RegionId, RiderId};
use serde::de::DeserializeOwned;
use std::collections::BTreeSet;

/// How many riders' rides a node adopts at once.
const CONCURRENT_ADOPTIONS_MAX: usize = 32;
/// How long after a fence the last copies and most phones have arrived, in milliseconds.
const AFTER_FENCE_MS: u64 = 15_000;

/// The partitions in which nothing is left to adopt, until the table changes.
#[derive(Debug, Default)]
pub(super) struct Adopted {
    table: RegionTable,
    partitions: BTreeSet<GroupId>,
}

fn read<T: DeserializeOwned>(live: &LiveRecords, key: Key) -> Result<Option<T>, CodecError> {
    live.get(&key.to_bytes()).map(codec::decode).transpose()
}

impl RegionService {
    /// Returns the rides for later of a person in the feed, as far as `to` may have to serve them.
    /// `None` if that region cannot have a copy that needs to change.
    pub(super) fn export_rides(
        &self,
        live: &LiveRecords,
        person: Person,
        to: RegionId,
    ) -> Result<Option<(RiderId, DormantRides)>, CodecError> {
        let Person::Party(Party::Rider(id)) = person else { return Ok(None) };
        let rider = read::<Rider>(live, Key::Rider(id))?;
        let Some((rider, stamps)) = rider.zip(read::<Stamps>(live, Key::Stamps(person))?) else {
            return Ok(None);
        };
        let table = self.store.table();
        let mut bookings = Vec::new();
        for id in rider.bookings() {
            bookings.extend(read(live, Key::Booking(id))?.and_then(Machine::dormant_copy));
        }
        bookings
            .retain(|it| table.fallback_regions(self.region, it.requirements.city).contains(&to));
        let may_differ = !bookings.is_empty() || stamps.has_booked_ahead == Some(true);
        if !may_differ || !table.may_send(stamps.home, self.region, to) {
            return Ok(None);
        }
        let (cluster, sent_at) = (self.ledger.member().cluster_id.0, self.clock.wall());
        Ok(Some((id, DormantRides { cluster, position: stamps.position, sent_at, bookings })))
    }

    /// Adopts the rides of fenced regions, in the partitions that this node leads. A partition is
    /// read again only after a failure, or while copies may still be on their way.
    pub(super) async fn adopt_dormant_rides(&self, table: &RegionTable, done: &mut Adopted) {
        if table.others(self.region).all(|(other, _)| table.newest_fence(other).is_none()) {
            return;
        }
        if done.table != *table {
            *done = Adopted { table: table.clone(), partitions: BTreeSet::new() };
        }
        // By then, a region that still runs has read its fence, and transfers its rides itself.
        let has_all_copies = self.clock.wall().since(table.last_move()) >= AFTER_FENCE_MS;
        for group in self.led_partitions() {
            if done.partitions.contains(&group) {
                continue;
            }
            let Ok(found) = select(&self.ledger, group, Machine::dormant_rides).await else {
                continue;
            };
            let copies = found.records().filter_map(|(key, value)| {
                let Ok(Key::DormantRides(rider, from)) = Key::from_bytes(key) else { return None };
                Some((rider, from, codec::decode(value).ok()?))
            });
            let results: Vec<_> = stream::iter(copies.collect::<Vec<_>>())
                .map(|(rider, from, rides)| self.adopt_rides(table, rider, from, rides))
                .buffered(CONCURRENT_ADOPTIONS_MAX)
                .collect()
                .await;
            if has_all_copies && results.iter().all(Result::is_ok) {
                done.partitions.insert(group);
            }
        }
    }

    async fn adopt_rides(
        &self,
        table: &RegionTable,
        rider: RiderId,
        from: RegionId,
        mut rides: DormantRides,
    ) -> Result<(), Refusal> {
        // A region with an older fence was up at the last move, and sends its rides by itself.
        let is_orphan = |booking: &mut Booking| {
            let city = booking.requirements.city;
            let fence = Fence(table.moved_at(city));
            table.other_serving_region(self.region, city).is_none()
                && table.fence(from, city) == Some(fence)
                && (fence.covers_booking(booking) || transfer::leaving_to(booking).is_some())
                && transfer::leaving_to(booking).is_none_or(|to| to == self.region)
        };
        let orphans = Vec::from_iter(rides.bookings.extract_if(.., is_orphan));
        if orphans.is_empty() {
            return Ok(());
        }
        for mut booking in orphans {
            // The lost region will send it with the same version, and this one then knows it.
            let moved_at = table.moved_at(booking.requirements.city);
            transfer::begin(&mut booking, self.region, moved_at.0, self.clock.wall());
            // Its search may have found a driver since the copy was made. Their phone's trip will
            // win, so a second car would drive in vain.
            if schedule::due(&booking).is_some_and(|due_at| due_at <= self.clock.wall()) {
                schedule::set_due(&mut booking, Some(moved_at.plus_ms(AFTER_FENCE_MS)));
            }
            let booking = self.adopt(booking).await?;
            tracing::info!(%booking, region = %from, "adopted a ride for later of a fenced region");
        }
        self.submit(Command::StoreDormantRides { rider, from, rides }).await
    }
}
