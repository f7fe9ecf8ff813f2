//! Encryption at rest: a wrapper that encrypts the values of a [`Store`]. Keys of rows stay in
//! clear. They contain ids and numbers only.
//!
//! | first byte of a value | the rest |
//! |---|---|
//! | 0 | the value in clear, on a node without storage keys |
//! | 1 | the id of a key (4 bytes), and the value as [`proto::cipher`] seals it, bound to its row |
//!
//! The first storage key encrypts, and each one decrypts. When another key becomes the first, the
//! store encrypts all its rows again in the background. One row lists the keys that other rows may
//! need. So a missing key is noticed when the store is opened, and is never mistaken for damage.

use super::{Batch, DirectoryError, DiskId, LogStore, Pair, Store, StoreError, StoreReader};
use parking_lot::{Mutex, RwLock};
use proto::cipher::Secret;
use proto::codec;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::fmt;
use std::path::Path;
use std::sync::{Arc, Weak};
use std::time::Duration;

const PLAINTEXT_TAG: u8 = 0;
const ENCRYPTED_TAG: u8 = 1;
/// The row with the [`KeysInUse`]. It sorts before all others.
const KEYS_IN_USE_ROW: &[u8] = b"\0";
/// One step of a rotation reads about this many bytes, or this many rows. It takes a few
/// milliseconds.
const ROTATION_STEP_BYTES: usize = 512 << 10;
const ROTATION_STEP_ROWS: usize = 512;
/// The pause between two steps. A rotation thus rewrites at most 25 MB a second.
const ROTATION_STEP_INTERVAL: Duration = Duration::from_millis(20);
/// How often a store checks whether another key has become the first.
const KEY_POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Names a storage key in files and messages. It is a fingerprint of the secret, so two different
/// keys are never confused, whatever their names in a key file are.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct KeyId(pub u32);

impl fmt::Display for KeyId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:08x}", self.0)
    }
}

/// The keys that stored rows may need. `None` stands for rows in clear.
pub type KeysInUse = BTreeSet<Option<KeyId>>;

/// The storage keys of a process. Clones share the same keys. The default has none, and encrypts
/// nothing.
#[derive(Debug, Clone, Default)]
pub struct StorageKeys {
    keys: Arc<RwLock<Vec<(KeyId, Secret)>>>,
    /// What each open store needs after a crash.
    stores: Arc<Mutex<Vec<Weak<Mutex<KeysInUse>>>>>,
}

impl StorageKeys {
    /// Checks that no open store needs a key that these secrets lack.
    pub fn check(&self, secrets: &[Secret]) -> Result<(), StoreError> {
        let is_lacking = |id: &KeyId| !secrets.iter().any(|secret| secret.fingerprint() == id.0);
        let lacking = self.in_use().into_iter().flatten().find(is_lacking);
        lacking.map_or(Ok(()), |id| Err(StoreError::MissingKey(id)))
    }

    /// Replaces the keys. The first one encrypts from now on. Call [`Self::check`] before.
    pub fn set(&self, secrets: Vec<Secret>) {
        let with_id = |secret: Secret| (KeyId(secret.fingerprint()), secret);
        *self.keys.write() = secrets.into_iter().map(with_id).collect();
    }

    /// Returns the id of the key that encrypts. `None` without keys.
    pub fn first(&self) -> Option<KeyId> {
        self.keys.read().first().map(|(id, _)| *id)
    }

    /// Returns true if this key is among the keys.
    pub fn has(&self, id: KeyId) -> bool {
        self.keys.read().iter().any(|(known, _)| *known == id)
    }

    /// Returns the keys that the open stores need. A rotation has ended once this is only the first
    /// key.
    pub fn in_use(&self) -> KeysInUse {
        let stores = self.stores.lock();
        stores.iter().filter_map(Weak::upgrade).flat_map(|used| used.lock().clone()).collect()
    }

    /// Encrypts a value with the first key. Only [`Self::open`] with the same `about` decrypts it.
    pub fn seal(&self, about: &[u8], value: &[u8]) -> Vec<u8> {
        match self.keys.read().first() {
            // A random salt would repeat in two copies of a virtual machine.
            Some((id, secret)) => {
                let sealed = secret.seal_deterministically(about, value);
                [&[ENCRYPTED_TAG][..], &id.0.to_be_bytes(), &sealed].concat()
            }
            None => [&[PLAINTEXT_TAG], value].concat(),
        }
    }

    /// Decrypts a value.
    ///
    /// # Errors
    /// [`StoreError::MissingKey`], or [`StoreError::Corrupt`] if the value was changed or moved.
    pub fn open(&self, about: &[u8], sealed: &[u8]) -> Result<Vec<u8>, StoreError> {
        let corrupt = || StoreError::Corrupt { what: "an encrypted value", key: about.to_vec() };
        let (id, rest) = split_key_id(sealed).ok_or_else(corrupt)?;
        let Some(id) = id else { return Ok(rest.to_vec()) };
        let keys = self.keys.read();
        let key = keys.iter().find(|(known, _)| *known == id);
        key.ok_or(StoreError::MissingKey(id))?.1.open(about, rest).ok_or_else(corrupt)
    }

    /// Returns the id of the key with which a value was encrypted. `None` if it is in clear.
    pub fn key_id_of(sealed: &[u8]) -> Option<KeyId> {
        split_key_id(sealed)?.0
    }
}

/// Returns the id of a value's key, and the rest. `None` if the value has neither layout.
fn split_key_id(sealed: &[u8]) -> Option<(Option<KeyId>, &[u8])> {
    match sealed.split_first()? {
        (&PLAINTEXT_TAG, value) => Some((None, value)),
        (&ENCRYPTED_TAG, rest) => {
            let (id, rest) = rest.split_first_chunk()?;
            Some((Some(KeyId(u32::from_be_bytes(*id))), rest))
        }
        _ => None,
    }
}

/// A store whose values are encrypted; see the module.
#[derive(Debug)]
pub struct Encrypted<S> {
    store: S,
    keys: StorageKeys,
    used: Arc<Mutex<KeysInUse>>,
    /// The key to which a rotation is under way, and the last row that has it for sure.
    rotation: Option<(Option<KeyId>, Vec<u8>)>,
}

impl Encrypted<LogStore> {
    /// Opens a store in a directory, as [`LogStore::open`] does.
    pub fn open_directory(
        directory: &Path,
        disk: DiskId,
        keys: &StorageKeys,
    ) -> Result<Self, DirectoryError> {
        Ok(Self::open(LogStore::open(directory, disk)?, keys)?)
    }
}

impl<S: Store> Encrypted<S> {
    /// Wraps a store. Fails with [`StoreError::MissingKey`] if one of its rows may need a missing
    /// key.
    pub fn open(store: S, keys: &StorageKeys) -> Result<Self, StoreError> {
        let used =
            store.get(KEYS_IN_USE_ROW)?.map(|row| codec::decode::<KeysInUse>(&row)).transpose();
        let used = used
            .map_err(|error| StoreError::from_codec("the keys in use", KEYS_IN_USE_ROW, error))?;
        let used = used.unwrap_or_default();
        if let Some(id) = used.iter().flatten().find(|id| !keys.has(**id)) {
            return Err(StoreError::MissingKey(*id));
        }
        let used = Arc::new(Mutex::new(used));
        keys.stores.lock().push(Arc::downgrade(&used));
        Ok(Self { store, keys: keys.clone(), used, rotation: None })
    }

    /// Returns the next rows with another key than `first`, decrypted, and the last row that was
    /// read. There is none at the end.
    fn stale_rows(
        &self,
        first: Option<KeyId>,
        after: &[u8],
    ) -> Result<(Batch, Option<Vec<u8>>), StoreError> {
        let mut batch = Batch::default();
        let mut after = after.to_vec();
        let mut bytes = 0;
        for _ in 0..ROTATION_STEP_ROWS {
            let Some((key, sealed)) = self.store.scan(b"", &after, 1)?.pop() else {
                return Ok((batch, None));
            };
            if StorageKeys::key_id_of(&sealed) != first {
                batch.put(key.clone(), self.keys.open(&key, &sealed)?);
            }
            after = key;
            bytes += sealed.len();
            if bytes >= ROTATION_STEP_BYTES {
                break;
            }
        }
        Ok((batch, Some(after)))
    }
}

impl<S: Store> Store for Encrypted<S> {
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, StoreError> {
        self.store.get(key)?.map(|sealed| self.keys.open(key, &sealed)).transpose()
    }

    fn scan(&self, prefix: &[u8], after: &[u8], max: usize) -> Result<Vec<Pair>, StoreError> {
        let rows = self.store.scan(prefix, after.max(KEYS_IN_USE_ROW), max)?.into_iter();
        rows.map(|(key, sealed)| self.keys.open(&key, &sealed).map(|value| (key, value))).collect()
    }

    fn write(&mut self, batch: Batch) -> Result<(), StoreError> {
        let mut rows = Batch::default();
        for (key, value) in batch.into_changes() {
            let Some(value) = value else {
                rows.delete(key);
                continue;
            };
            let sealed = self.keys.seal(&key, &value);
            let id = StorageKeys::key_id_of(&sealed);
            // If the first key has changed, rows that the rotation has passed get another one
            // again.
            self.rotation.take_if(|(wanted, _)| *wanted != id);
            let mut used = self.used.lock();
            if used.insert(id) {
                rows.put(KEYS_IN_USE_ROW.to_vec(), codec::encode(&*used));
            }
            rows.put(key, sealed);
        }
        self.store.write(rows)
    }

    fn sync(&mut self) -> Result<(), StoreError> {
        self.store.sync()
    }

    fn writes(&self) -> u64 {
        self.store.writes()
    }

    fn reader(&self) -> StoreReader {
        let read = self.store.reader();
        let keys = self.keys.clone();
        Arc::new(move |key| read(key)?.map(|sealed| keys.open(key, &sealed)).transpose())
    }

    /// Takes one step of a rotation.
    fn maintain(&mut self) -> Result<Option<Duration>, StoreError> {
        let first = self.keys.first();
        if self.used.lock().iter().all(|id| *id == first) {
            return Ok(first.map(|_| KEY_POLL_INTERVAL));
        }
        let begun = self.rotation.take().filter(|(wanted, _)| *wanted == first);
        let after = begun.map_or_else(|| KEYS_IN_USE_ROW.to_vec(), |(_, after)| after);
        let (stale, last) = match self.stale_rows(first, &after) {
            Ok(found) => found,
            Err(error) => {
                // A damaged segment is soon replaced. Until then the old key stays in use.
                tracing::warn!(%error, "failed to re-encrypt a row during key rotation, retrying");
                self.rotation = Some((first, after));
                return Ok(Some(10 * KEY_POLL_INTERVAL));
            }
        };
        self.rotation = Some((first, last.clone().unwrap_or(after)));
        if !stale.is_empty() {
            self.write(stale)?;
        }
        if last.is_none() && self.rotation.take().is_some() {
            let used = KeysInUse::from([first]);
            let mut row = Batch::default();
            row.put(KEYS_IN_USE_ROW.to_vec(), codec::encode(&used));
            self.store.write(row)?;
            self.store.sync()?;
            *self.used.lock() = used;
        }
        Ok(Some(ROTATION_STEP_INTERVAL))
    }

    fn remaining_sync_delay(&self, waited: Duration) -> Duration {
        self.store.remaining_sync_delay(waited)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::store::MemoryDisk;

    const ROWS: u32 = 2_000;

    fn secrets(bytes: &[u8]) -> Vec<Secret> {
        bytes.iter().map(|byte| Secret([*byte; 32])).collect()
    }

    fn keys(bytes: &[u8]) -> StorageKeys {
        let keys = StorageKeys::default();
        keys.set(secrets(bytes));
        keys
    }

    fn put(store: &mut impl Store, rows: std::ops::Range<u32>) {
        let mut batch = Batch::default();
        rows.for_each(|n| batch.put(format!("row{n:04}").into(), b"Ada Example".into()));
        store.write(batch).unwrap();
        store.sync().unwrap();
    }

    fn finish_rotation(store: &mut impl Store) {
        while store.maintain().unwrap() == Some(ROTATION_STEP_INTERVAL) {}
    }

    #[test]
    fn a_store_in_clear_gets_a_key_and_then_needs_it() {
        let disk = MemoryDisk::default();
        put(&mut Encrypted::open(disk.open(), &keys(&[])).unwrap(), 0..ROWS);
        finish_rotation(&mut Encrypted::open(disk.open(), &keys(&[1])).unwrap());
        let raw = disk.open().scan(b"", b"", usize::MAX).unwrap();
        assert!(!raw.iter().any(|(_, value)| value.windows(3).any(|text| text == b"Ada")));
        let refused = Encrypted::open(disk.open(), &keys(&[2])).unwrap_err();
        assert!(matches!(refused, StoreError::MissingKey(_)) && !refused.is_damage());
        let store = Encrypted::open(disk.open(), &keys(&[2, 1])).unwrap();
        assert_eq!(store.scan(b"", b"", usize::MAX).unwrap().len(), ROWS as usize);
        disk.damage(b"row0007");
        assert!(store.reader()(b"row0007").unwrap_err().is_damage());
    }

    #[test]
    fn a_key_stays_in_use_until_no_row_needs_it_even_if_the_rotation_changes_direction() {
        let (disk, shared) = (MemoryDisk::default(), keys(&[1]));
        let mut store = Encrypted::open(disk.open(), &shared).unwrap();
        put(&mut store, 0..ROWS);
        shared.set(secrets(&[2, 1]));
        store.maintain().unwrap();
        // Between two steps, a row that has the new key gets the old one again.
        shared.set(secrets(&[1, 2]));
        put(&mut store, 0..1);
        shared.set(secrets(&[2, 1]));
        assert!(shared.check(&secrets(&[2])).is_err());
        finish_rotation(&mut store);
        shared.check(&secrets(&[2])).unwrap();
        disk.crash(0);
        let store = Encrypted::open(disk.open(), &keys(&[2])).unwrap();
        assert_eq!(store.scan(b"row", b"", usize::MAX).unwrap().len(), ROWS as usize);
    }
}
