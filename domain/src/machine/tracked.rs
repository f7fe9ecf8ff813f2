//! A map that tracks which of its records a command has changed.
//!
//! The ledger writes only changed records to its next snapshot, so a change that is not reported
//! would be lost at a restart. This map therefore has no way to change a record that does not also
//! note its key.

use proto::record::Key;
use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};
use std::mem::take;
use std::ops::{Index, RangeBounds};

/// The keys of the records that a command may have changed.
#[derive(Debug, Default)]
pub(super) struct ChangeSet {
    /// These records are stored and indexed again, and their streams and actors wake up.
    pub(super) edited: BTreeSet<Key>,
    /// These records are only stored.
    pub(super) edited_quietly: BTreeSet<Key>,
    /// What the [`Visits`] of the maps have counted.
    pub(super) visits: u64,
}

/// Counts the records of a map that are read or changed, so that a test can find scans. Each
/// accessor and each iterator of a map must count.
#[derive(Debug, Default)]
pub(super) struct Visits(Cell<u64>);

impl Visits {
    pub(super) fn count(&self) {
        self.0.set(self.0.get() + 1);
    }

    pub(super) fn drain_into(&self, changes: &mut ChangeSet) {
        changes.visits += self.0.take();
    }
}

/// An ordered map with change tracking. A key counts as changed once its record was borrowed
/// mutably.
#[derive(Debug)]
pub(super) struct Tracked<K, V> {
    /// The nodes of a `BTreeMap` are little more than half full, so an unboxed trip of 1.2 KB would
    /// take over 2 KB.
    records: BTreeMap<K, Box<V>>,
    touched: BTreeSet<K>,
    touched_quietly: BTreeSet<K>,
    visits: Visits,
}

impl<K, V> Default for Tracked<K, V> {
    fn default() -> Self {
        Self {
            records: BTreeMap::new(),
            touched: BTreeSet::new(),
            touched_quietly: BTreeSet::new(),
            visits: Visits::default(),
        }
    }
}

impl<K: Ord + Copy, V> Tracked<K, V> {
    pub(super) fn contains_key(&self, key: &K) -> bool {
        self.visits.count();
        self.records.contains_key(key)
    }

    pub(super) fn get(&self, key: &K) -> Option<&V> {
        self.visits.count();
        self.records.get(key).map(Box::as_ref)
    }

    pub(super) fn keys(&self) -> impl Iterator<Item = &K> {
        self.iter().map(|(key, _)| key)
    }

    pub(super) fn keys_in(&self, range: impl RangeBounds<K>) -> impl Iterator<Item = K> {
        self.records.range(range).inspect(|_| self.visits.count()).map(|(key, _)| *key)
    }

    pub(super) fn values(&self) -> impl Iterator<Item = &V> {
        self.iter().map(|(_, record)| record)
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = (&K, &V)> {
        self.records.iter().inspect(|_| self.visits.count()).map(|(key, record)| (key, &**record))
    }

    /// Returns the records that the current command has changed so far.
    pub(super) fn edited(&self) -> impl Iterator<Item = &V> {
        self.touched.iter().filter_map(|key| self.records.get(key).map(Box::as_ref))
    }

    pub(super) fn edit(&mut self, key: &K) -> Option<&mut V> {
        self.visits.count();
        let record = self.records.get_mut(key)?;
        self.touched.insert(*key);
        Some(record)
    }

    /// Like [`Self::edit`], for a change that concerns neither streams nor indexes. The meters of a
    /// trip change every few seconds, and would wake its streams each time.
    pub(super) fn edit_quietly(&mut self, key: &K) -> Option<&mut V> {
        self.visits.count();
        let record = self.records.get_mut(key)?;
        self.touched_quietly.insert(*key);
        Some(record)
    }

    pub(super) fn edit_or_default(&mut self, key: K) -> &mut V
    where
        V: Default,
    {
        self.visits.count();
        self.touched.insert(key);
        self.records.entry(key).or_default()
    }

    pub(super) fn edit_where(
        &mut self,
        matches: impl Fn(&V) -> bool,
    ) -> impl Iterator<Item = &mut V> {
        let records = self.records.iter_mut().inspect(|_| self.visits.count());
        records.filter(move |(_, record)| matches(record)).map(|(key, record)| {
            self.touched.insert(*key);
            record.as_mut()
        })
    }

    pub(super) fn insert(&mut self, key: K, record: V) {
        self.touched.insert(key);
        self.records.insert(key, Box::new(record));
    }

    pub(super) fn remove(&mut self, key: &K) -> Option<V> {
        let record = self.records.remove(key)?;
        self.touched.insert(*key);
        Some(*record)
    }

    /// Moves the keys that have changed since the last call into `changes`.
    pub(super) fn drain_into(&mut self, changes: &mut ChangeSet, to_key: fn(K) -> Key) {
        self.visits.drain_into(changes);
        changes.edited.extend(take(&mut self.touched).into_iter().map(to_key));
        changes.edited_quietly.extend(take(&mut self.touched_quietly).into_iter().map(to_key));
    }
}

impl<K: Ord, V> Index<&K> for Tracked<K, V> {
    type Output = V;

    fn index(&self, key: &K) -> &V {
        self.visits.count();
        &self.records[key]
    }
}
