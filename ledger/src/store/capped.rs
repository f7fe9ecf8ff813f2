//! A store for values with a limit on their age and total size. The oldest are deleted first.
//! Values may be lost with the process that wrote them, or with their index, so no decision depends
//! on them.
//!
//! ```text
//! v <key>                      when it was put, and the value
//! a <u64::MAX - when> <key>    its size; so the last of these is the oldest
//! ```

use super::{Batch, IndexStore, StoreError};
use parking_lot::Mutex;
use std::collections::BTreeMap;

const VALUE_PREFIX: u8 = b'v';
const AGE_PREFIX: u8 = b'a';
/// A put deletes at most this many values, and two for each that it adds, so that none takes long.
const EVICTIONS_PER_PUT: usize = 16;
/// Size of a value's entry besides its key and the value itself, in bytes.
const OVERHEAD_BYTES: u64 = 32;

/// A store for values with a limit on their age and total size; see the module.
#[derive(Debug)]
pub struct CappedStore {
    index_store: Box<dyn IndexStore>,
    bytes_max: u64,
    age_max_ms: u64,
    /// The stored size in bytes. The lock also makes writers take turns.
    bytes: Mutex<u64>,
}

impl CappedStore {
    /// Opens a store with an index of its own, and with limits in bytes and milliseconds. Counts
    /// the values that are already there.
    pub fn open(
        index_store: Box<dyn IndexStore>,
        bytes_max: u64,
        age_max_ms: u64,
    ) -> Result<Self, StoreError> {
        let sizes = index_store.scan_back(&[AGE_PREFIX], None, usize::MAX)?;
        let bytes = sizes.iter().map(|(_, size)| size_of(size)).sum();
        Ok(Self { index_store, bytes_max, age_max_ms, bytes: Mutex::new(bytes) })
    }

    /// Stores values at time `now_ms`, replacing older ones with their keys. Deletes values that
    /// are too old or exceed the total size. One write for many values is cheaper than a write for
    /// each.
    pub fn put(&self, values: &BTreeMap<Vec<u8>, Vec<u8>>, now_ms: u64) -> Result<(), StoreError> {
        let mut bytes = self.bytes.lock();
        let mut batch = Batch::default();
        let mut held = *bytes;
        for (key, value) in values {
            if let Some(old) = self.index_store.get(&value_key(key))? {
                held = held.saturating_sub(entry_bytes(key, old.len().saturating_sub(8)));
                batch.delete(age_key(stored_at(&old), key));
            }
            let added = entry_bytes(key, value.len());
            held += added;
            batch.put(value_key(key), [&now_ms.to_be_bytes()[..], value].concat());
            batch.put(age_key(now_ms, key), added.to_be_bytes().into());
        }
        for (age, size) in
            self.index_store.scan_back(&[AGE_PREFIX], None, EVICTIONS_PER_PUT + 2 * values.len())?
        {
            let Some((put_ms, old)) = parse_age_key(&age) else { continue };
            let too_old = now_ms.saturating_sub(put_ms) > self.age_max_ms;
            if !too_old && held <= self.bytes_max {
                break;
            }
            if !values.contains_key(old) {
                held = held.saturating_sub(size_of(&size));
                batch.delete(value_key(old));
                batch.delete(age.clone());
            }
        }
        self.index_store.write(batch)?;
        *bytes = held;
        Ok(())
    }

    /// Returns the values of all keys that begin with `prefix`, greatest key first. Skips values
    /// that are too old at `now_ms`.
    pub fn with_prefix(&self, prefix: &[u8], now_ms: u64) -> Result<Vec<Vec<u8>>, StoreError> {
        let pairs = self.index_store.scan_back(&value_key(prefix), None, usize::MAX)?;
        let fresh = |value: &Vec<u8>| now_ms.saturating_sub(stored_at(value)) <= self.age_max_ms;
        let values = pairs.into_iter().map(|(_, value)| value).filter(fresh);
        Ok(values.map(|value| value.get(8..).unwrap_or_default().to_vec()).collect())
    }

    /// Returns the stored size in bytes.
    pub fn bytes(&self) -> u64 {
        *self.bytes.lock()
    }

    pub fn close(&self) {
        self.index_store.close();
    }
}

fn entry_bytes(key: &[u8], value: usize) -> u64 {
    key.len() as u64 + value as u64 + OVERHEAD_BYTES
}

fn value_key(key: &[u8]) -> Vec<u8> {
    [&[VALUE_PREFIX], key].concat()
}

fn age_key(at_ms: u64, key: &[u8]) -> Vec<u8> {
    [&[AGE_PREFIX], &(u64::MAX - at_ms).to_be_bytes()[..], key].concat()
}

/// Returns the time and the key from an age key.
fn parse_age_key(age: &[u8]) -> Option<(u64, &[u8])> {
    let (inverse, key) = age.get(1..)?.split_first_chunk()?;
    Some((u64::MAX - u64::from_be_bytes(*inverse), key))
}

/// Returns the time of a stored value.
fn stored_at(value: &[u8]) -> u64 {
    value.first_chunk().map_or(0, |at| u64::from_be_bytes(*at))
}

fn size_of(bytes: &[u8]) -> u64 {
    bytes.first_chunk().map_or(0, |size| u64::from_be_bytes(*size))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::store::{MemoryIndex, SledIndex};

    fn capped(bytes_max: u64, age_max_ms: u64) -> CappedStore {
        CappedStore::open(Box::new(MemoryIndex::default()), bytes_max, age_max_ms).unwrap()
    }

    fn one(key: &[u8], value: &[u8]) -> BTreeMap<Vec<u8>, Vec<u8>> {
        BTreeMap::from([(key.to_vec(), value.to_vec())])
    }

    #[test]
    fn the_oldest_go_when_there_is_too_much() {
        let capped = capped(10 * (3 + 100 + OVERHEAD_BYTES), 1_000_000);
        for n in 0..50_u8 {
            capped.put(&one(&[7, 7, n], &[n; 100]), 1_000 + u64::from(n)).unwrap();
        }
        let kept = capped.with_prefix(&[7, 7], 2_000).unwrap();
        let first: Vec<u8> = kept.iter().map(|value| value[0]).collect();
        assert_eq!(first, (40..50).rev().collect::<Vec<_>>());
        assert_eq!(capped.bytes(), 10 * (3 + 100 + OVERHEAD_BYTES));
    }

    #[test]
    fn what_is_too_old_is_neither_told_nor_kept() {
        let capped = capped(1 << 20, 1_000);
        capped.put(&one(b"one", b"x"), 5_000).unwrap();
        assert_eq!(capped.with_prefix(b"o", 6_000).unwrap(), [b"x"]);
        assert!(capped.with_prefix(b"o", 6_001).unwrap().is_empty());
        capped.put(&one(b"two", b"y"), 6_001).unwrap();
        assert_eq!(capped.bytes(), entry_bytes(b"two", 1));
    }

    #[test]
    fn a_value_put_again_is_counted_once_and_found_after_a_restart() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("capped");
        let open = || CappedStore::open(Box::new(SledIndex::open(&path).unwrap()), 1 << 20, 1_000);
        let capped = open().unwrap();
        capped.put(&one(b"key", b"before"), 10).unwrap();
        capped.put(&one(b"key", b"after"), 20).unwrap();
        assert_eq!(capped.with_prefix(b"key", 30).unwrap(), [b"after"]);
        let bytes = capped.bytes();
        assert_eq!(bytes, entry_bytes(b"key", 5));
        capped.close();
        let capped = open().unwrap();
        assert_eq!(capped.with_prefix(b"key", 30).unwrap(), [b"after"]);
        assert_eq!(capped.bytes(), bytes);
    }
}
