//! The riders of a partition, with an index of their phone numbers.
//!
//! There are millions of riders, so the index does not remember each rider's number a second time,
//! as a [`TagIndex`](super::tag_index::TagIndex) would. Instead, a command notes the number when it
//! first borrows the record, and the index is updated if the number differs afterwards.

use super::table::Table;
use super::tracked::ChangeSet;
use crate::payments::split;
use crate::people::search::PhoneSuffix;
use proto::RiderId;
use proto::machine::StoredValues;
use proto::record::Rider;
use std::collections::{BTreeMap, BTreeSet};
use std::mem::take;
use std::ops::{Deref, RangeInclusive};
use std::sync::Arc;

/// The id is in bytes, because the alignment of a `u64` would pad an entry from 12 bytes to 16.
type Entry = (PhoneSuffix, [u8; 8]);

/// It dereferences to its table only for reads, so that no change can bypass the index.
#[derive(Debug, Default)]
pub(super) struct Riders {
    table: Table<Rider>,
    by_phone: BTreeSet<Entry>,
    /// The riders whom the current command has borrowed, with their entries from before.
    borrowed: BTreeMap<RiderId, Option<Entry>>,
}

pub(super) fn phone_entry(rider: &Rider) -> Option<Entry> {
    Some((PhoneSuffix::of(&rider.profile)?, rider.id.to_raw().to_be_bytes()))
}

/// Returns true if the leader must send something for a rider: ratings and earnings to the drivers'
/// partitions, or shares to the bookers'.
pub(super) fn has_open_work(rider: &Rider) -> bool {
    let has_shares = split::unsent(&rider.wallet).next().is_some();
    rider.owed.is_some() || !rider.earnings.is_empty() || has_shares
}

impl Deref for Riders {
    type Target = Table<Rider>;

    fn deref(&self) -> &Table<Rider> {
        &self.table
    }
}

impl Riders {
    pub(super) fn edit(&mut self, id: &RiderId) -> Option<&mut Rider> {
        let rider = self.table.edit(id)?;
        self.borrowed.entry(*id).or_insert_with(|| phone_entry(rider));
        Some(rider)
    }

    /// Adds or replaces a rider, and returns the new record.
    pub(super) fn insert(&mut self, id: RiderId, rider: Rider) -> &mut Rider {
        debug_assert_eq!(id, rider.id);
        if self.edit(&id).is_none() {
            self.borrowed.entry(id).or_insert(None);
        }
        self.table.insert(id, rider)
    }

    pub(super) fn remove(&mut self, id: &RiderId) -> Option<Rider> {
        self.edit(id)?;
        self.table.remove(id)
    }

    /// Builds the index from the [`phone_entry`] of each rider in a snapshot.
    pub(super) fn restore_index(&mut self, entries: Vec<Entry>) {
        self.by_phone = entries.into_iter().collect();
    }

    /// Moves the keys that have changed since the last call into `changes`, and updates the index.
    pub(super) fn drain_into(&mut self, changes: &mut ChangeSet) {
        for (id, old) in take(&mut self.borrowed) {
            // A borrowed record is still decoded, so this read is cheap.
            let new = self.table.get(&id).and_then(|rider| phone_entry(&rider));
            if new != old {
                if let Some(old) = old {
                    self.by_phone.remove(&old);
                }
                self.by_phone.extend(new);
            }
        }
        self.table.drain_into(changes);
    }

    pub(super) fn evict_stored(&mut self, stored: &Arc<dyn StoredValues>) {
        self.table.evict_stored(stored);
    }

    pub(super) fn with_phone(
        &self,
        suffixes: RangeInclusive<PhoneSuffix>,
    ) -> impl Iterator<Item = RiderId> {
        let (first, last) = suffixes.into_inner();
        let entries = self.by_phone.range((first, [0; 8])..=(last, [u8::MAX; 8]));
        entries.map(|(_, id)| RiderId::from_raw(u64::from_be_bytes(*id)))
    }

    /// Panics if the index differs from the records.
    pub(super) fn check_index(&self) {
        let rebuilt = self.table.values().filter_map(|rider| phone_entry(&rider)).collect();
        assert_eq!(self.by_phone, rebuilt, "the index of phone numbers is wrong");
    }
}
