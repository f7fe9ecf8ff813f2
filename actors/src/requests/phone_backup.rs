//! Copies of trips on drivers' phones. The leader of a driver's partition compares what the phone
//! has with the trips of this region, and takes back those that only the phone has. The core
//! `domain::phone_backup` decides, one trip after the other.
//!
//! One exchange of a driver runs at a time. A second phone of the driver, which has no copies,
//! could otherwise free them between `Readmit` and `Restore`.
//!
//! * `exchange`: one exchange. `phones`: the exchanges in progress, and what the phones said last.
//! * `ride`: the part of the rider's partition.
//!
//! If this node stops between the two commands, the driver is bound to a trip that nobody has. The
//! next exchange of the phone restores it, or frees the driver if the phone has no copy. If the
//! trip ends in another region meanwhile, the failover drill frees them.

mod exchange;
mod phones;
mod ride;

use crate::deps::Vault;
use crate::driver::Drivers;
use crate::env::Env;
use crate::peers::Peers;
use crate::store::Store;
use exchange::{BackupExchange, PhoneCopy};
use phones::PhoneRegistry;
use proto::code::{Code, Refusal};
use proto::record::phone_backup::{BackupOrders, PhoneState};
use proto::record::{Driver, Key};
use proto::rpc::BackUp;
use std::collections::BTreeSet;
use std::sync::Arc;

pub(crate) struct PhoneBackups {
    pub(crate) phones: PhoneRegistry,
    pub(crate) vault: Arc<dyn Vault>,
    pub(crate) env: Arc<Env>,
    pub(crate) store: Arc<Store>,
    pub(crate) peers: Arc<Peers>,
    pub(crate) drivers: Arc<Drivers>,
}

impl PhoneBackups {
    /// Compares the copies on a driver's phone with the trips of this region. Returns what the
    /// phone must do.
    ///
    /// A trip that fails does not delay the others: the phone gets the orders for them first, and
    /// the refusal with its next exchange.
    pub(crate) async fn exchange(&self, request: BackUp) -> Result<BackupOrders, Refusal> {
        let BackUp { driver, app, keys, mut values } = request;
        let vault = &self.vault;
        let clock = &self.env.clock;
        if !vault.has_keys() {
            return Ok(BackupOrders::default());
        }
        let _permit = self.phones.begin(driver)?;
        // Usually the phone names exactly the driver's trips. Their own partitions then decide,
        // with a barrier.
        let on_phone: BTreeSet<_> = keys.iter().map(|key| key.trip).collect();
        let is_routine = |record: &Driver| {
            values.is_empty() && !on_phone.is_empty() && on_phone == record.trips().collect()
        };
        let record = match self.store.applied_as_leader(Key::Driver(driver)).filter(is_routine) {
            Some(record) => Ok(record),
            None => self.store.driver(driver).await,
        };
        let record = match record {
            Ok(record) => Some(record),
            Err(refusal) if refusal.code == Code::DriverNotFound => None,
            Err(refusal) => return Err(refusal),
        };
        let mut exchange = BackupExchange::new(self, driver, &app, record);
        let mut trips = exchange.current_trips();
        trips.extend(keys.iter().map(|key| key.trip));
        let mut seen = BTreeSet::new();
        trips.retain(|trip| seen.insert(*trip));
        let mut refused = None;
        for trip in trips {
            let keys = keys.iter().filter(|key| key.trip == trip).cloned().collect();
            let held = PhoneCopy { keys, values: values.remove(&trip) };
            if let Err(refusal) = exchange.compare_trip(trip, held).await {
                refused.get_or_insert(refusal);
            }
        }
        for found in self.phones.check(driver, &keys, &exchange.under_way) {
            vault.count_check(driver, &app, found);
        }
        let orders = exchange.orders;
        let state = PhoneState { app, keys, at: clock.wall() };
        self.phones.update(driver, state, &orders);
        match refused {
            Some(refusal) if orders == BackupOrders::default() => Err(refusal),
            Some(_) | None => Ok(orders),
        }
    }
}
