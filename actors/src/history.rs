//! Reads of records and lists that may have moved to the archive database. Each read calls the
//! database only if it may have the records, and the number of calls does not grow with them.

use crate::store::{Record, Store, malformed, refusal};
use ledger::{Pair, Reach, Refused};
use proto::code::{Code, Refusal};
use proto::record::payments::{PastAdjustment, PaymentState};
use proto::record::pricing::surge::SurgeTable;
use proto::record::rides::trip::PastTrip;
use proto::record::wallet::WalletEntry;
use proto::record::{Booking, Driver, Key, Payment, Refunds, Rider};
use proto::rpc::{DriverAdjustments, GetSurgeTables, WalletEntries};
use proto::{BookingId, DriverId, RiderId, Slot, TripId, WallMs, codec};
use serde::de::DeserializeOwned;
use std::collections::BTreeMap;

/// Maximum number of entries in one page, for any request. A full page of bookings with 64 offers
/// each still fits into one RPC frame.
const PAGE_SIZE_MAX: u16 = 50;
/// Maximum number of surge tables (a city's supply and demand in one minute) in one response.
/// Together they take at most 720 KB.
const SURGE_TABLES_MAX: u16 = 8;

/// Converts the field `recent` of a request for a list.
pub(crate) fn reach_of(recent: Option<bool>) -> Reach {
    if recent == Some(true) { Reach::Local } else { Reach::ALL }
}

fn decode<T: DeserializeOwned>(value: Option<&[u8]>) -> Result<Option<T>, Refusal> {
    value.map(|bytes| codec::decode(bytes).map_err(malformed)).transpose()
}

fn decode_values<T: DeserializeOwned>(page: &[Pair]) -> Result<Vec<T>, Refusal> {
    page.iter().map(|(_, value)| codec::decode(value).map_err(malformed)).collect()
}

/// The result of [`Store::read_many`].
pub(crate) struct Records(BTreeMap<Key, Option<Vec<u8>>>);

impl Records {
    /// Returns `None` only if the record does not exist. A key that was not read is an error.
    pub(crate) fn get<T: DeserializeOwned>(&self, key: Key) -> Result<Option<T>, Refusal> {
        decode(self.0.get(&key).ok_or_else(|| malformed("a key was not read"))?.as_deref())
    }
}

impl Store {
    /// Confirms that this node leads a partition. Afterwards, its replica has all that was
    /// acknowledged.
    pub(crate) async fn barrier(&self, slot: Slot) -> Result<(), Refusal> {
        // Any key would do that is never evicted.
        let key = Key::Accounts(slot).to_bytes();
        let read = self.partitions.ledger().read(self.partitions.group(slot), key);
        read.await.map(drop).map_err(refusal)
    }

    /// Reads records of any age from the partition that contains `slot`. Call it after a
    /// [barrier](Self::barrier) or a linearizable read, because it trusts the local replica.
    pub(crate) async fn read_many(&self, slot: Slot, keys: Vec<Key>) -> Result<Records, Refusal> {
        let group = self.partitions.group(slot);
        if keys.iter().any(|key| self.partitions.group(key.slot()) != group) {
            return Err(Refusal::new(Code::BadRequest, "the records are in several partitions"));
        }
        let encoded = keys.iter().map(|key| key.to_bytes()).collect();
        let values = self.partitions.ledger().read_many(group, encoded).await.map_err(refusal)?;
        Ok(Records(keys.into_iter().zip(values).collect()))
    }

    /// Like [`Self::read_many`], for one record.
    pub(crate) async fn read_one<T: Record>(&self, key: Key) -> Result<Option<T>, Refusal> {
        if let Some(record) = self.read_local(key) {
            return Ok(Some(record));
        }
        self.read_many(key.slot(), vec![key]).await?.get(key)
    }

    /// Like [`Self::read_one`], but fails with `missing` if there is no such record.
    pub(crate) async fn read_or_refuse<T: Record>(
        &self,
        key: Key,
        missing: Code,
    ) -> Result<T, Refusal> {
        self.read_one(key).await?.ok_or_else(|| missing.into())
    }

    /// Returns the refunds of a payment, if there are any.
    pub(crate) async fn refunds(&self, payment: &Payment) -> Result<Option<Refunds>, Refusal> {
        let slot = payment.id.slot();
        self.barrier(slot).await?;
        Ok(self.read_refunds(slot, std::slice::from_ref(payment)).await?.pop().flatten())
    }

    /// Like [`Self::read_many`], for the refunds of each payment.
    pub(crate) async fn read_refunds(
        &self,
        slot: Slot,
        payments: &[Payment],
    ) -> Result<Vec<Option<Refunds>>, Refusal> {
        let (ledger, group) = (self.partitions.ledger(), self.partitions.group(slot));
        // A payment is archived before its refunds, so it is also evicted before them.
        let is_evicted = |payment: &&Payment| {
            let key = Key::Payment(payment.id).to_bytes();
            ledger.read_stale(group, &key) == Err(Refused::Offloaded)
        };
        let paid = payments.iter().filter(|payment| payment.state == PaymentState::Paid);
        let old_keys = paid.filter(is_evicted).map(|payment| Key::Refunds(payment.id)).collect();
        let Records(old) = self.read_many(slot, old_keys).await?;
        let mut all = Vec::new();
        for payment in payments {
            let key = Key::Refunds(payment.id);
            let value = match old.get(&key) {
                Some(value) => Ok(value.clone()),
                None if payment.state == PaymentState::Paid => {
                    ledger.read_stale(group, &key.to_bytes())
                }
                None => Ok(None),
            };
            all.push(match value {
                // The key has the time of the trip, but the refunds of a local payment are local.
                // So a rider can pay last month's debt, and book again, without the database.
                Err(Refused::Offloaded) => None,
                value => decode(value.map_err(refusal)?.as_deref())?,
            });
        }
        Ok(all)
    }

    /// Returns a rider's bookings, newest first.
    pub(crate) async fn bookings_of(
        &self,
        rider: RiderId,
        before: Option<BookingId>,
        max: u16,
        reach: Reach,
    ) -> Result<Vec<Booking>, Refusal> {
        let mut before = before.map(|before| Key::RiderBooking(rider, before));
        let mut wanted = max.min(PAGE_SIZE_MAX);
        let mut bookings = Vec::new();
        // An entry can outlast its booking, which may be in the segment before: that one is evicted
        // first, expires first, or was lost. A page that is not full would end the list.
        while wanted > 0 {
            let page = self.page(rider.slot(), Key::of_rider(rider), before, wanted, reach).await?;
            let mut keys = Vec::new();
            for (key, _) in &page {
                let Ok(entry @ Key::RiderBooking(_, id)) = Key::from_bytes(key) else {
                    return Err(malformed("not an entry of a rider's list"));
                };
                keys.push(Key::Booking(id));
                before = Some(entry);
            }
            let is_last = page.len() < usize::from(wanted);
            let records = match reach {
                Reach::Local => None,
                Reach::Between(..) => Some(self.read_many(rider.slot(), keys.clone()).await?),
            };
            for key in keys {
                let read = records.as_ref().map(|records| records.get::<Booking>(key));
                if let Some(booking) = read.unwrap_or_else(|| Ok(self.read_local(key)))? {
                    bookings.push(booking);
                    wanted -= 1;
                }
            }
            if is_last {
                break;
            }
        }
        self.read_or_refuse::<Rider>(Key::Rider(rider), Code::RiderNotFound).await?;
        Ok(bookings)
    }

    /// Returns the trips that a driver has ended, newest first.
    pub(crate) async fn trips_of(
        &self,
        driver: DriverId,
        before: Option<(WallMs, TripId)>,
        max: u16,
        reach: Reach,
    ) -> Result<Vec<PastTrip>, Refusal> {
        let before = before.map(|(at, trip)| Key::DriverTrip(driver, at, trip));
        let page = self.page(driver.slot(), Key::of_driver(driver), before, max, reach).await?;
        self.read_or_refuse::<Driver>(Key::Driver(driver), Code::DriverNotFound).await?;
        decode_values(&page)
    }

    /// Returns the adjustments of a driver's balance, newest first.
    pub(crate) async fn adjustments_of(
        &self,
        request: DriverAdjustments,
        reach: Reach,
    ) -> Result<Vec<PastAdjustment>, Refusal> {
        let DriverAdjustments { driver, before, max } = request;
        let before = before.map(|at| Key::Adjustment(driver, at, 0));
        let prefix = Key::adjustments_prefix(driver);
        let page = self.page(driver.slot(), prefix, before, max, reach).await?;
        self.read_or_refuse::<Driver>(Key::Driver(driver), Code::DriverNotFound).await?;
        decode_values(&page)
    }

    /// Returns the statement of a rider's wallet, newest first.
    pub(crate) async fn wallet_entries(
        &self,
        request: WalletEntries,
    ) -> Result<Vec<WalletEntry>, Refusal> {
        let WalletEntries { rider, before, max } = request;
        let before = before.map(|at| Key::WalletEntry(rider, at, 0));
        let prefix = Key::wallet_prefix(rider);
        decode_values(&self.page(rider.slot(), prefix, before, max, Reach::ALL).await?)
    }

    /// Returns a city's surge tables (its supply and demand in each minute), newest first.
    pub(crate) async fn surge_tables(
        &self,
        request: GetSurgeTables,
    ) -> Result<Vec<SurgeTable>, Refusal> {
        let GetSurgeTables { city, before, max, recent } = request;
        let before = before.map(|minute| Key::SurgeTable(city, minute));
        let (prefix, max) = (Key::of_city(city), max.min(SURGE_TABLES_MAX));
        decode_values(&self.page(city.slot(), prefix, before, max, reach_of(recent)).await?)
    }

    /// Returns a page of a list whose keys sort by their [time](Key::time), newest first. It is
    /// linearizable.
    pub(crate) async fn page(
        &self,
        slot: Slot,
        prefix: Vec<u8>,
        before: Option<Key>,
        max: u16,
        mut reach: Reach,
    ) -> Result<Vec<Pair>, Refusal> {
        let (ledger, group) = (self.partitions.ledger(), self.partitions.group(slot));
        let max = usize::from(max.min(PAGE_SIZE_MAX));
        let end = before.map(Key::to_bytes);
        if reach == Reach::ALL {
            // If the replica can fill the page, no record before its last one can be on it. So the
            // first pages of a long list need no database.
            let local = ledger.page(group, prefix.clone(), end.clone(), max, Reach::Local);
            let local = local.await.map_err(refusal)?;
            let oldest = local.last().filter(|_| local.len() == max);
            let first = oldest.and_then(|(key, _)| Key::from_bytes(key).ok()?.time());
            let last = before.and_then(Key::time).unwrap_or(WallMs(u64::MAX));
            reach = Reach::Between(first.unwrap_or_default(), last);
        }
        ledger.page(group, prefix, end, max, reach).await.map_err(refusal)
    }
}
