//! The exchanges in progress, and what the phones of drivers said last. All of it is soft state.

use crate::IN_FLIGHT_MAX;
use crate::deps::BackupStatus;
use parking_lot::Mutex;
use proto::code::{Code, Refusal};
use proto::quota::{FairPool, Holder, Permit, Shares};
use proto::record::people::party::Party;
use proto::record::phone_backup::{BackupKey, BackupOrders, PhoneState};
use proto::{DriverId, TripId};
use std::collections::BTreeMap;

/// Maximum number of exchanges at once: a quarter of the requests in progress. Requests about trips
/// can use the rest.
const CONCURRENT_EXCHANGES_MAX: usize = IN_FLIGHT_MAX / 4;
/// When a refused phone should try again, in milliseconds. An exchange takes some 50 ms.
const RETRY_AFTER_MS: u32 = 1_000;
/// After this many phones, those that said nothing since are forgotten: 300 bytes each, and twice
/// as many phones at most.
const TRACKED_PHONES_MAX: usize = 16_384;

/// A phone, as its last exchange left it.
#[derive(Debug, Clone)]
struct Phone {
    state: PhoneState,
    /// The keys of trips under way that it has if it followed the orders.
    ordered: Vec<BackupKey>,
}

#[derive(Debug, Default)]
struct Phones {
    recent: BTreeMap<DriverId, Phone>,
    older: BTreeMap<DriverId, Phone>,
}

impl Phones {
    fn get(&self, driver: DriverId) -> Option<&Phone> {
        self.recent.get(&driver).or_else(|| self.older.get(&driver))
    }

    fn set(&mut self, driver: DriverId, phone: Phone) {
        if self.recent.len() >= TRACKED_PHONES_MAX && !self.recent.contains_key(&driver) {
            self.older = std::mem::take(&mut self.recent);
        }
        self.recent.insert(driver, phone);
    }
}

/// The exchanges with phones on this node.
#[derive(Debug)]
pub(crate) struct PhoneRegistry {
    exchanges: FairPool,
    phones: Mutex<Phones>,
}

impl Default for PhoneRegistry {
    fn default() -> Self {
        let exchanges = Shares::new(CONCURRENT_EXCHANGES_MAX).per_person_max(1).into();
        Self { exchanges, phones: Mutex::default() }
    }
}

impl PhoneRegistry {
    /// Begins an exchange. Refuses it if the driver has another one, or if there are too many.
    pub(super) fn begin(&self, driver: DriverId) -> Result<Permit, Refusal> {
        self.exchanges.try_acquire(Holder::person(Party::Driver(driver))).ok_or_else(|| {
            let detail = "another exchange of this driver is in progress, or too many phones back up \
                          at once; nothing was changed; try again";
            Refusal { retry_after_ms: Some(RETRY_AFTER_MS), ..Refusal::new(Code::Overloaded, detail) }
        })
    }

    /// Compares the keys of a phone with those that it should have after its last exchange. Returns
    /// a result for each of these whose trip is still `under_way`. Steps may have brought newer
    /// copies since.
    pub(super) fn check(
        &self,
        driver: DriverId,
        keys: &[BackupKey],
        under_way: &[TripId],
    ) -> Vec<BackupStatus> {
        let phones = self.phones.lock();
        let ordered = phones.get(driver).into_iter().flat_map(|phone| &phone.ordered);
        let found = ordered.filter(|ordered| under_way.contains(&ordered.trip)).map(|ordered| {
            if keys.iter().any(|key| key.trip == ordered.trip && key.version.has(&ordered.version))
            {
                BackupStatus::Current
            } else if keys.iter().any(|key| key.trip == ordered.trip) {
                BackupStatus::Behind
            } else {
                BackupStatus::Missing
            }
        });
        found.collect()
    }

    /// Stores what a phone said, and what it was told.
    pub(super) fn update(&self, driver: DriverId, state: PhoneState, orders: &BackupOrders) {
        let kept = state.keys.iter().filter(|key| !orders.delete.contains(key));
        let new = orders.set.iter().map(|(key, _)| key).filter(|key| !key.over);
        let ordered = kept.chain(new).cloned().collect();
        self.phones.lock().set(driver, Phone { state, ordered });
    }

    /// Returns what a phone said last.
    pub(crate) fn phone(&self, driver: DriverId) -> Option<PhoneState> {
        self.phones.lock().get(driver).map(|phone| phone.state.clone())
    }

    /// Forgets the phones of some drivers, whose partition has another leader.
    pub(crate) fn remove_where(&self, matches: impl Fn(&DriverId) -> bool) {
        let mut phones = self.phones.lock();
        phones.recent.retain(|driver, _| !matches(driver));
        phones.older.retain(|driver, _| !matches(driver));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::WallMs;

    fn key(text: &str) -> BackupKey {
        format!("trp_0G000000000000000000000000@{text}").parse().unwrap()
    }

    fn said(keys: &[BackupKey]) -> PhoneState {
        PhoneState { app: "app/1".to_owned(), keys: keys.to_vec(), at: WallMs(1) }
    }

    #[test]
    fn a_driver_has_one_exchange_at_a_time_and_a_node_has_a_limited_number() {
        let backups = PhoneRegistry::default();
        let refused = |driver| backups.begin(driver).map(|_| ()).unwrap_err();
        let dee = DriverId::from_raw(0);
        let permit = backups.begin(dee).unwrap();
        let again = refused(dee);
        assert_eq!((again.code, again.retry_after_ms), (Code::Overloaded, Some(RETRY_AFTER_MS)));
        let permits: Vec<_> =
            (1..).map_while(|n| backups.begin(DriverId::from_raw(n)).ok()).collect();
        assert!(
            (CONCURRENT_EXCHANGES_MAX * 98 / 100..CONCURRENT_EXCHANGES_MAX)
                .contains(&permits.len())
        );
        drop((permit, permits));
        assert!(backups.begin(dee).is_ok());
    }

    #[test]
    fn a_phone_that_did_not_store_what_it_was_told_is_found() {
        let backups = PhoneRegistry::default();
        let dee = DriverId::from_raw(1);
        let old = key("1.1");
        let new = key("1.2");
        let check = |keys: &[BackupKey]| backups.check(dee, keys, &[key("1.1").trip]);
        assert_eq!(check(&[]), [], "nothing was ordered yet");
        let set = vec![(new.clone(), vec![1]), (key("1.2+over"), vec![2])];
        let orders = BackupOrders { set, delete: vec![old.clone()], get: Vec::new() };
        backups.update(dee, said(std::slice::from_ref(&old)), &orders);
        assert_eq!(backups.phone(dee), Some(said(std::slice::from_ref(&old))));
        assert_eq!(check(&[old.clone(), new]), [BackupStatus::Current]);
        assert_eq!(check(&[old]), [BackupStatus::Behind]);
        assert_eq!(check(&[]), [BackupStatus::Missing]);
        assert_eq!(check(&[key("1.3")]), [BackupStatus::Current], "a step has brought it");
        assert_eq!(backups.check(dee, &[], &[]), [], "the trip has ended");
        backups.remove_where(|driver| *driver == dee);
        assert_eq!((backups.phone(dee), check(&[])), (None, Vec::new()));
    }

    #[test]
    fn the_phones_that_said_nothing_for_long_are_forgotten() {
        let mut phones = Phones::default();
        let phone = Phone { state: said(&[]), ordered: Vec::new() };
        let driver = |n: usize| DriverId::from_raw(n as u64);
        for n in 0..=TRACKED_PHONES_MAX {
            phones.set(driver(n), phone.clone());
        }
        assert!(phones.get(driver(0)).is_some(), "there is room for twice as many");
        for n in 1..=TRACKED_PHONES_MAX + 1 {
            phones.set(driver(n), phone.clone());
        }
        assert!(phones.get(driver(0)).is_none());
        assert!(phones.get(driver(TRACKED_PHONES_MAX)).is_some());
        assert!(phones.recent.len() + phones.older.len() <= 2 * TRACKED_PHONES_MAX);
    }
}
