//! The records that every registered person has. A firm collects riders for years, so these must be
//! small.
//!
//! The ledger keeps every record encoded, for its snapshots, and shares that copy with the machine.
//! A table is a write-back cache over it: it holds only the records that have changed since, and
//! decodes the others when they are read. A rider takes about 70 bytes encoded, and ten times as
//! much decoded.

use super::tracked::{ChangeSet, Visits};
use proto::cipher::Secret;
use proto::machine::StoredValues;
use proto::record::logins::{Logins, Person};
use proto::record::notifications::Contacts;
use proto::record::people::notes::Notes;
use proto::record::people::party::Party;
use proto::record::regions::Stamps;
use proto::record::{Key, Rider};
use proto::{RiderId, codec};
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Debug;
use std::mem::take;
use std::sync::Arc;

/// A record with its variant of [`Key`].
pub(super) trait Record: Clone + Serialize + DeserializeOwned {
    type Id: Copy + Ord + Debug;
    fn key(id: Self::Id) -> Key;
    fn id(key: Key) -> Option<Self::Id>;
}

macro_rules! records {
    ($($record:ident: $id:ty),*) => {$(
        impl Record for $record {
            type Id = $id;
            fn key(id: $id) -> Key {
                Key::$record(id)
            }
            fn id(key: Key) -> Option<$id> {
                if let Key::$record(id) = key { Some(id) } else { None }
            }
        }
    )*};
}

records!(Rider: RiderId, Secret: Party, Stamps: Person, Logins: Person, Contacts: Party, Notes: Party);

/// The records of one kind. It behaves like a [`Tracked`](super::tracked::Tracked) map, whenever
/// the ledger writes back.
#[derive(Debug)]
pub(super) struct Table<R: Record> {
    /// What may differ from `stored`. `None` is a removed record.
    dirty: BTreeMap<R::Id, Option<Box<R>>>,
    stored: Option<Arc<dyn StoredValues>>,
    /// What the current command has changed. Unlike `dirty`, this is the same on all replicas.
    touched: BTreeSet<R::Id>,
    visits: Visits,
}

impl<R: Record> Default for Table<R> {
    fn default() -> Self {
        Self {
            dirty: BTreeMap::new(),
            stored: None,
            touched: BTreeSet::new(),
            visits: Visits::default(),
        }
    }
}

impl<R: Record> Table<R> {
    fn stored_bytes(&self, id: &R::Id) -> Option<&[u8]> {
        self.stored.as_ref()?.value(&R::key(*id).to_bytes())
    }

    fn decode(&self, id: &R::Id) -> Option<R> {
        let record = codec::decode(self.stored_bytes(id)?);
        Some(record.expect("this machine has encoded or restored each stored value"))
    }

    pub(super) fn contains_key(&self, id: &R::Id) -> bool {
        self.visits.count();
        self.dirty.get(id).map_or_else(|| self.stored_bytes(id).is_some(), Option::is_some)
    }

    pub(super) fn get(&self, id: &R::Id) -> Option<Cow<'_, R>> {
        self.visits.count();
        match self.dirty.get(id) {
            Some(record) => record.as_deref().map(Cow::Borrowed),
            None => self.decode(id).map(Cow::Owned),
        }
    }

    pub(super) fn cloned(&self, id: &R::Id) -> Option<R> {
        self.get(id).map(Cow::into_owned)
    }

    pub(super) fn encoded(&self, id: &R::Id) -> Option<Vec<u8>> {
        self.visits.count();
        match self.dirty.get(id) {
            Some(record) => record.as_deref().map(codec::encode),
            None => self.stored_bytes(id).map(<[u8]>::to_vec),
        }
    }

    pub(super) fn edit(&mut self, id: &R::Id) -> Option<&mut R> {
        self.visits.count();
        if !self.dirty.contains_key(id) {
            return Some(self.insert(*id, self.decode(id)?));
        }
        let record = self.dirty.get_mut(id)?.as_deref_mut()?;
        self.touched.insert(*id);
        Some(record)
    }

    /// Adds or replaces a record, and returns the new one.
    pub(super) fn insert(&mut self, id: R::Id, record: R) -> &mut R {
        self.touched.insert(id);
        self.dirty.entry(id).or_default().insert(Box::new(record))
    }

    pub(super) fn remove(&mut self, id: &R::Id) -> Option<R> {
        self.edit(id)?;
        self.dirty.insert(*id, None)?.map(|record| *record)
    }

    /// Moves the keys that have changed since the last call into `changes`.
    pub(super) fn drain_into(&mut self, changes: &mut ChangeSet) {
        self.visits.drain_into(changes);
        changes.edited.extend(take(&mut self.touched).into_iter().map(R::key));
    }

    /// Returns all ids in order. This reads every key of the partition, so no command may use it.
    pub(super) fn ids(&self) -> impl Iterator<Item = R::Id> {
        let stored = self.stored.iter().flat_map(|stored| stored.entries());
        let stored = stored.filter_map(|(key, _)| R::id(Key::from_bytes(key).ok()?));
        let ids: BTreeSet<R::Id> = stored.chain(self.dirty.keys().copied()).collect();
        // All of them were read, even if the caller takes only the first.
        ids.iter().for_each(|_| self.visits.count());
        ids.into_iter().filter(|id| self.contains_key(id))
    }

    /// Returns all records, as slowly as [`Self::ids`].
    pub(super) fn values(&self) -> impl Iterator<Item = Cow<'_, R>> {
        self.ids().filter_map(|id| self.get(&id))
    }

    /// Drops the records that the ledger now has. A record that differs from the ledger's copy
    /// stays.
    pub(super) fn evict_stored(&mut self, stored: &Arc<dyn StoredValues>) {
        self.dirty.retain(|id, record| {
            record.as_deref().map(codec::encode).as_deref() != stored.value(&R::key(*id).to_bytes())
        });
        self.stored = Some(Arc::clone(stored));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_records_that_differ_from_the_stored_ones_stay_decoded() {
        let [kept, changed, removed] = [1, 2, 3].map(|n| Party::Rider(RiderId::from_raw(n)));
        let mut table = Table::default();
        let stored = [kept, changed, removed].map(|id| {
            (Key::Secret(id).to_bytes(), codec::encode(table.insert(id, Secret([1; 32]))))
        });
        let stored: Arc<dyn StoredValues> = Arc::new(BTreeMap::from(stored));
        table.evict_stored(&stored);
        assert!(table.dirty.is_empty());

        table.edit(&kept).unwrap();
        table.edit(&changed).unwrap().0 = [2; 32];
        assert_eq!(table.remove(&removed), Some(Secret([1; 32])));
        table.evict_stored(&stored);
        assert_eq!(table.dirty.len(), 2);
        assert_eq!(table.values().map(|secret| secret.0[0]).collect::<Vec<_>>(), [1, 2]);
    }
}
