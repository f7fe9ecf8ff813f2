//! The phone's part of backups. A driver's phone stores sealed copies of the trip, and gives them
//! to a region that lacks it. The rules for all phones: `docs/guides/apps/phone-backup.md`.
//!
//! The phone starts each exchange. [`Client::back_up`] runs one when the app starts, after each
//! change of the trip by others, at once in a new region, and every minute during a trip. The
//! driver's own steps need none, because their responses bring the copy: see [`store_copy`].

mod files;

pub use files::Files;

use super::Client;
use super::call::{Party, Request};
use crate::client::error::{Failure, Unreadable};
use crate::url_path;
use crate::{BackupOrders, NewBackup, Trip};
use parking_lot::Mutex;
use proto::ids::{DriverId, TripId};
use proto::record::phone_backup::{BackupKey, KEYS_MAX};
use proto::units::WallMs;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::io;

/// Maximum number of requests of one exchange. A restoration takes three: the keys, the values, and
/// the check that nothing is left to do. The others are for changes that happen meanwhile.
const REQUESTS_MAX: u8 = 8;
/// How long the copy of a finished trip is kept, in milliseconds: 14 days.
const FINISHED_RETENTION_MS: u64 = 14 * 24 * 3_600_000;
/// Maximum number of copies of finished trips, 36 a day.
const FINISHED_MAX: usize = 512;

/// Where a phone stores the copies of one driver's trips. A call may take as long as a disk needs.
pub trait Store: Send + Sync {
    /// Returns all keys. Ignores what is no key, and never deletes it.
    fn list(&self) -> Result<Vec<BackupKey>, StoreError>;
    /// Returns the value of a key, if there is one.
    fn get(&self, key: &BackupKey) -> Result<Option<Vec<u8>>, StoreError>;
    /// Stores a value, so that it survives a crash of the phone. If the key has a value, keeps that
    /// one: a second value has another nonce and the same content.
    fn set(&self, key: &BackupKey, value: &[u8]) -> Result<(), StoreError>;
    /// Deletes a key, if it is there.
    fn delete(&self, key: &BackupKey) -> Result<(), StoreError>;
}

/// The phone could not read or write its copies.
#[derive(Debug, thiserror::Error)]
#[error("the phone cannot read or write copies of trips: {0}; it keeps those that it has")]
pub struct StoreError(#[from] pub io::Error);

/// Why an exchange ended early. The phone keeps its copies, and the next exchange continues.
#[derive(Debug, thiserror::Error)]
pub enum BackupError {
    /// The region refused a request, or did not respond.
    #[error(transparent)]
    Call(#[from] Failure),
    /// The phone could not read or write its copies.
    #[error(transparent)]
    Store(#[from] StoreError),
}

impl BackupError {
    /// Returns the least pause before the next exchange, in milliseconds. `None` if the region
    /// asked for none.
    pub fn retry_after_ms(&self) -> Option<u64> {
        match self {
            Self::Call(Failure::OutcomeUnknown(unknown)) => unknown.retry_after_ms,
            Self::Call(Failure::Refused(_) | Failure::Unreadable(_)) | Self::Store(_) => None,
        }
    }
}

/// The result of an exchange.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct BackedUp {
    /// The number of requests.
    pub exchanges: u8,
    /// The keys that the region set.
    pub stored: Vec<BackupKey>,
    /// False if the region had more to do after the last request. The next exchange continues.
    pub complete: bool,
}

/// A store in memory, for tests and simulations. It does not survive a crash.
#[derive(Debug, Default)]
pub struct InMemory(Mutex<BTreeMap<BackupKey, Vec<u8>>>);

impl Store for InMemory {
    fn list(&self) -> Result<Vec<BackupKey>, StoreError> {
        Ok(self.0.lock().keys().cloned().collect())
    }
    fn get(&self, key: &BackupKey) -> Result<Option<Vec<u8>>, StoreError> {
        Ok(self.0.lock().get(key).cloned())
    }
    fn set(&self, key: &BackupKey, value: &[u8]) -> Result<(), StoreError> {
        self.0.lock().entry(key.clone()).or_insert_with(|| value.to_vec());
        Ok(())
    }
    fn delete(&self, key: &BackupKey) -> Result<(), StoreError> {
        self.0.lock().remove(key);
        Ok(())
    }
}

/// An exchange without its network: what the phone sends, and what it does with the response. For
/// programs that send requests in their own way. Others call [`Client::back_up`].
#[derive(Debug, Default)]
pub struct Exchange {
    /// The trips whose values the last response asked for.
    wanted: Vec<String>,
}

impl Exchange {
    /// Returns the next request. `app` is the name and version of the app.
    pub fn request(&self, app: &str, store: &dyn Store) -> Result<NewBackup, StoreError> {
        let mut stored = store.list()?;
        // The region takes a limited number of keys, and the newest ones matter most. A phone has
        // more only if it could not delete the others. They follow after the next order.
        stored.sort_by_key(|key| {
            Reverse((key.trip.created_at(), key.over, key.version.last(), key.version.last_edit))
        });
        // The phone may have stopped between storing the end of a trip and deleting its older
        // copies. With these, a region that has not learned of the end would let the trip go on.
        let ended: BTreeSet<TripId> =
            stored.iter().filter(|key| key.over).map(|key| key.trip).collect();
        let is_outdated = |key: &BackupKey| !key.over && ended.contains(&key.trip);
        for key in stored.iter().filter(|key| is_outdated(key)) {
            // The next request tries it again. Copies of other trips must not wait for it.
            let _still_there = store.delete(key);
        }
        stored.retain(|key| !is_outdated(key));
        let under_way = stored.iter().filter(|key| !key.over).take(KEYS_MAX);
        let keys = under_way.map(ToString::to_string).collect();
        let mut values = BTreeMap::new();
        for trip in self.wanted.iter().take(KEYS_MAX) {
            let mut copies = BTreeMap::new();
            let of_trip = stored.iter().filter(|key| key.trip.to_string() == *trip);
            for key in of_trip.take(KEYS_MAX) {
                if let Some(value) = store.get(key)? {
                    // A damaged value is sent too. The region refuses it and counts it.
                    let value = String::from_utf8_lossy(&value).into_owned();
                    copies.insert(key.to_string(), value);
                }
            }
            values.insert(trip.clone(), copies);
        }
        Ok(NewBackup { app: app.to_owned(), keys, values })
    }

    /// Does what a response orders, and returns the keys that it set. After an error, all keys that
    /// the response replaces are still there.
    pub fn apply_orders(
        &mut self,
        orders: BackupOrders,
        store: &dyn Store,
    ) -> Result<Vec<BackupKey>, BackupError> {
        let BackupOrders { set, delete, get } = orders;
        let stored = set.keys().map(|key| parse_key(key)).collect::<Result<Vec<_>, _>>()?;
        let replaced = delete.iter().map(|key| parse_key(key)).collect::<Result<Vec<_>, _>>()?;
        for (key, value) in stored.iter().zip(set.values()) {
            store.set(key, value.as_bytes())?;
        }
        for key in &replaced {
            store.delete(key)?;
        }
        self.wanted = get;
        Ok(stored)
    }
}

/// Stores the copy that came with the response to a step, which was sent
/// [`with_backup`](super::Call::with_backup). Returns the keys that it set. `None` if the response
/// has no copy, or the phone could not store it. Then run [`Client::back_up`].
pub fn store_copy(response: &Trip, store: &dyn Store) -> Option<Vec<BackupKey>> {
    Exchange::default().apply_orders(response.backup.as_deref()?.clone(), store).ok()
}

/// Parses a key of a response.
fn parse_key(key: &str) -> Result<BackupKey, Failure> {
    key.parse::<BackupKey>().map_err(|error| {
        let detail = format!("the key `{key}` {error}");
        Unreadable { status: 200, detail }.into()
    })
}

/// Deletes the copies of finished trips that no region needs any more.
fn forget(store: &dyn Store, now: WallMs) -> Result<(), StoreError> {
    let mut finished: Vec<BackupKey> = store.list()?.into_iter().filter(|key| key.over).collect();
    finished.sort_unstable_by_key(|key| Reverse(key.trip.created_at()));
    for (newer, key) in finished.iter().enumerate() {
        if newer >= FINISHED_MAX || now.since(key.trip.created_at()) >= FINISHED_RETENTION_MS {
            store.delete(key)?;
        }
    }
    Ok(())
}

/// Backups of trips.
impl Client {
    /// Exchanges copies of trips with the region: stores the new ones, deletes those that they
    /// replace, and sends those that the region lacks. `app` is the name and version of the app.
    pub async fn back_up(
        &self,
        driver: DriverId,
        app: &str,
        store: &dyn Store,
    ) -> Result<BackedUp, BackupError> {
        let mut exchange = Exchange::default();
        let mut done = BackedUp::default();
        while !done.complete && done.exchanges < REQUESTS_MAX {
            let body = exchange.request(app, store)?;
            let request = Request::change(url_path!("/v1/drivers/{}/backup", driver), &body);
            let request = request.of(driver.slot()).by(Party::Driver(driver));
            let orders: BackupOrders = self.call(request).send().await?;
            done.exchanges += 1;
            done.complete = orders.is_done();
            done.stored.extend(exchange.apply_orders(orders, store)?);
        }
        forget(store, self.0.clock.wall())?;
        Ok(done)
    }
}

#[cfg(test)]
mod tests;
