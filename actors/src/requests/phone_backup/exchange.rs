//! One exchange with a driver's phone. It does what the core decides for each trip, and collects
//! the orders for the phone.

use super::PhoneBackups;
use crate::deps::{BackupStatus, Restoration};
use crate::driver::Message;
use crate::trip::release_request;
use domain::phone_backup::{PhoneReport, RegionTrip, Step, decide};
use domain::seeded_bugs::SeededBug;
use proto::code::{Code, Refusal};
use proto::record::phone_backup::{Backup, BackupKey, BackupOrders, RideCopy, Version};
use proto::record::{Driver, Offer};
use proto::rpc::{GetRideCopy, RestoreTrip, SettleTrip};
use proto::{DriverId, TripId};
use tracing::warn;

/// What a phone has of one trip.
pub(super) struct PhoneCopy {
    /// The keys of its versions under way.
    pub(super) keys: Vec<BackupKey>,
    /// All its sealed values. `None` if the region did not request them from the phone.
    pub(super) values: Option<Vec<(BackupKey, Vec<u8>)>>,
}

impl PhoneCopy {
    /// Returns the keys of the values. `None` if the region did not request them from the phone.
    fn uploaded_keys(&self) -> Option<Vec<BackupKey>> {
        let keys = self.values.as_ref()?.iter().map(|(key, _)| key.clone());
        Some(keys.collect())
    }

    /// Returns all keys of versions under way.
    fn under_way(&self) -> Vec<BackupKey> {
        let sent = self.values.iter().flatten().map(|(key, _)| key);
        let sent = sent.filter(|key| !key.over && !self.keys.contains(key));
        self.keys.iter().chain(sent).cloned().collect()
    }
}

/// The exchange with one phone.
pub(super) struct BackupExchange<'a> {
    backups: &'a PhoneBackups,
    driver: DriverId,
    /// Name and version of the driver's app.
    app: &'a str,
    /// The driver's record. `None` if this region does not know the driver.
    record: Option<Driver>,
    /// What the phone must do.
    pub(super) orders: BackupOrders,
    /// The compared trips that were under way in this region.
    pub(super) under_way: Vec<TripId>,
}

impl<'a> BackupExchange<'a> {
    pub(super) fn new(
        backups: &'a PhoneBackups,
        driver: DriverId,
        app: &'a str,
        record: Option<Driver>,
    ) -> Self {
        Self {
            backups,
            driver,
            app,
            record,
            orders: BackupOrders::default(),
            under_way: Vec::new(),
        }
    }

    /// Returns the trips that this region has for the driver.
    pub(super) fn current_trips(&self) -> Vec<TripId> {
        self.record.iter().flat_map(Driver::trips).collect()
    }

    /// Compares one trip on the phone with the same trip in this region.
    pub(super) async fn compare_trip(
        &mut self,
        trip: TripId,
        held: PhoneCopy,
    ) -> Result<(), Refusal> {
        let copy = self.read_ride_copy(trip).await?;
        let mut known = read_known_trip(copy.as_ref());
        self.under_way.extend(matches!(known, RegionTrip::UnderWay(_)).then_some(trip));
        let revives = self.backups.env.seeded_bugs.has(SeededBug::RestoreRevives);
        if revives && matches!(known, RegionTrip::Over(_)) {
            // Every copy on the phone has steps that this version lacks.
            known = RegionTrip::UnderWay(Version::default());
        }
        let sent = held.uploaded_keys();
        let phone = PhoneReport { keys: &held.keys, values: sent.as_deref() };
        let now = self.backups.env.clock.wall();
        match decide(trip, phone, &known, now) {
            Step::Nothing => return Ok(()),
            Step::Get => {
                self.orders.get.push(trip);
                return Ok(());
            }
            Step::Store { delete } => {
                self.replace_on_phone(copy, delete);
                return Ok(());
            }
            Step::Finish { delete } => {
                delete.iter().for_each(|key| self.report_conflict(&known, key));
                self.replace_on_phone(copy, delete);
                return Ok(());
            }
            Step::GiveUp { delete } => {
                self.orders.delete.extend(delete);
                return self.release_driver(trip).await;
            }
            Step::Restore { from } => self.restore(&known, &from, &held).await?,
            Step::Settle { from } => self.settle(&known, &from, &held).await?,
        }
        // The phone gets the result.
        let copy = self.read_ride_copy(trip).await?;
        let keys = held.under_way();
        let phone = PhoneReport { keys: &keys, values: Some(&[]) };
        match decide(trip, phone, &self::read_known_trip(copy.as_ref()), now) {
            Step::Store { delete } | Step::Finish { delete } => self.replace_on_phone(copy, delete),
            Step::Nothing
            | Step::Get
            | Step::GiveUp { .. }
            | Step::Restore { .. }
            | Step::Settle { .. } => {}
        }
        Ok(())
    }

    /// Returns the region's records of a trip. `None` if it does not know the trip.
    async fn read_ride_copy(&self, trip: TripId) -> Result<Option<RideCopy>, Refusal> {
        match self.backups.peers.request(GetRideCopy { trip }).await {
            Ok(copy) if copy.trip.driver == self.driver => Ok(Some(copy)),
            Ok(_) => Err(Code::UnauthorizedDriver.into()),
            Err(refusal) if refusal.code == Code::TripNotFound => Ok(None),
            Err(refusal) => Err(refusal),
        }
    }

    /// Lets the phone store the region's version, and then delete others. If the version can't be
    /// sealed, the phone keeps what it has.
    fn replace_on_phone(&mut self, copy: Option<RideCopy>, delete: Vec<BackupKey>) {
        if let Some(sealed) = copy.and_then(|copy| self.seal(copy)) {
            self.orders.set.push(sealed);
            self.orders.delete.extend(delete);
        }
    }

    fn seal(&self, copy: RideCopy) -> Option<(BackupKey, Vec<u8>)> {
        let key = BackupKey::of(&copy.trip);
        let value = domain::phone_backup::value(copy, self.record.clone())?;
        let sealed = self.backups.vault.seal(self.driver, &key, &value)?;
        Some((key, sealed))
    }

    /// Opens a value of the phone.
    fn open(&self, key: &BackupKey, held: &PhoneCopy) -> Result<Backup, Refusal> {
        let vault = &self.backups.vault;
        let mut values = held.values.iter().flatten();
        let value = values.find(|(sent, _)| sent == key);
        let opened = value.and_then(|(_, sealed)| vault.open(self.driver, key, sealed));
        opened.ok_or_else(|| {
            vault.count_check(self.driver, self.app, BackupStatus::Unreadable);
            vault.count_restoration(Restoration::Unreadable);
            unreadable_copy_error(key)
        })
    }

    /// Takes back a trip, or joins both versions.
    async fn restore(
        &mut self,
        known: &RegionTrip,
        from: &BackupKey,
        held: &PhoneCopy,
    ) -> Result<(), Refusal> {
        let Backup::UnderWay { driver, ride } = self.open(from, held)? else {
            return Err(unreadable_copy_error(from));
        };
        self.report_conflict(known, from);
        let is_new = *known == RegionTrip::Unknown;
        if is_new {
            let mut offers = ride.booking.offers.iter().map(|(offer, _)| offer);
            let offer = offers.find(|offer| offer.id == ride.trip.offer);
            let offer = offer.cloned().ok_or_else(|| unreadable_copy_error(from))?;
            self.readmit(driver, offer, from.trip, ride.trip.after).await?;
        }
        let restored = self.backups.peers.request(RestoreTrip { copy: ride }).await?;
        let vault = &self.backups.vault;
        if restored.state.is_over() {
            vault.count_restoration(Restoration::Refused);
            if is_new && !restored.release_due {
                self.release_driver(from.trip).await?; // nobody else does it
            }
        } else {
            vault.count_restoration(Restoration::Restored);
            if is_new {
                self.backups.drivers.actors.send(self.driver, Message::Resumed(Box::new(restored)));
            }
        }
        Ok(())
    }

    /// Binds the driver to a trip that this region does not know yet.
    async fn readmit(
        &mut self,
        copy: Box<Driver>,
        offer: Offer,
        trip: TripId,
        after: Option<TripId>,
    ) -> Result<(), Refusal> {
        let offer = Box::new(offer);
        let message = |reply| Message::Readmit { copy, offer, trip, after, reply };
        match self.backups.drivers.actors.call(self.driver, message).await {
            Ok(driver) => {
                self.record = Some(driver);
                Ok(())
            }
            Err(refusal) => {
                if !refusal.code.retryable() {
                    self.backups.vault.count_restoration(Restoration::Refused);
                }
                Err(refusal)
            }
        }
    }

    /// Ends a trip that another region has ended, and frees the driver.
    async fn settle(
        &mut self,
        known: &RegionTrip,
        from: &BackupKey,
        held: &PhoneCopy,
    ) -> Result<(), Refusal> {
        let Backup::Over(ended) = self.open(from, held)? else {
            return Err(unreadable_copy_error(from));
        };
        self.report_conflict(known, from);
        let (_, region) = from.version.last().ok_or_else(|| unreadable_copy_error(from))?;
        let trip = self.backups.peers.request(SettleTrip { ended, region }).await?;
        // The trip's actor frees the driver too, but may do it later. The phone can bring back the
        // next trip in the same exchange.
        if let Some(release) = release_request(&trip) {
            let _actor_repeats = self.backups.peers.send(release).await;
        }
        Ok(())
    }

    /// Reports a trip if this region and another one have moved it on in different ways. One of
    /// them may have charged a wrong fare, which only an operator can adjust.
    fn report_conflict(&self, known: &RegionTrip, phone: &BackupKey) {
        let (RegionTrip::UnderWay(ours) | RegionTrip::Over(ours)) = known else { return };
        let theirs = &phone.version;
        if !ours.has(theirs) && !theirs.has(ours) {
            self.backups.env.counters.phone_copy_conflicts.add(1);
            warn!(
                trip = %phone.trip, driver = %self.driver,
                local_version = %ours, phone_version = %theirs,
                "trip diverged between two regions; compare its fares"
            );
        }
    }

    /// Frees the driver from a trip that is not under way here, without an effect on their record.
    async fn release_driver(&self, trip: TripId) -> Result<(), Refusal> {
        let mut jobs = self.record.iter().flat_map(|driver| &driver.jobs);
        let Some(offer) = jobs.find(|job| job.trip() == Some(trip)).map(|job| job.offer.id) else {
            return Ok(());
        };
        let message = |reply| Message::Release { offer, ended: None, with_strike: false, reply };
        self.backups.drivers.actors.call(self.driver, message).await
    }
}

fn unreadable_copy_error(key: &BackupKey) -> Refusal {
    let detail = format!(
        "values: this region cannot open the value of {key}; nothing was changed; keep the value, \
         and send it again later"
    );
    Refusal::new(Code::BadRequest, detail)
}

/// Returns what the region knows of a trip.
fn read_known_trip(copy: Option<&RideCopy>) -> RegionTrip {
    match copy {
        None => RegionTrip::Unknown,
        Some(RideCopy { trip, .. }) if trip.state.is_over() => RegionTrip::Over(Version::of(trip)),
        Some(RideCopy { trip, .. }) => RegionTrip::UnderWay(Version::of(trip)),
    }
}
