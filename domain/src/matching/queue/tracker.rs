//! The leader's view of one queue. It turns positions of cars and drivers' records into steps of
//! the record, and selects the next driver for a booking. It is soft state. A new leader begins
//! with the order alone, and assumes for a while that all drivers are still in the zone.
//!
//! A driver *comes* when a cell reports them in the zone, free. A driver *leaves* when their record
//! shows that they are off duty or have a trip. They also leave when complete polls have not found
//! them in the zone for longer than the grace time. Delays of the leader itself do not count as
//! absence.
//!
//! A driver that was seen outside the zone gets no offer meanwhile. A driver that was merely not
//! found does, for as long as any driver counts as fresh. Otherwise the failure of the node that
//! had the position would cost the driver their turn.
//!
//! Refusals are counted in the driver's own record, and compared with the count in the queue. So no
//! failure loses one or counts it twice.

use super::changes;
use crate::positions::meets;
use proto::record::matching::queue::{Queue, QueueStep};
use proto::record::rides::booking::Requirements;
use proto::record::rides::driver::{Driver, DriverAvailability, DriverStatus};
use proto::{BookingId, DriverId, MonoMs, Point, WallMs};
use std::collections::{BTreeMap, BTreeSet};

/// Maximum number of steps of one command. The rest waits for the next poll.
pub const STEPS_PER_COMMAND_MAX: usize = 256;
/// Maximum number of records that are read after one poll.
pub const READS_PER_POLL_MAX: usize = 128;
/// Interval at which the record of a driver without a position is read again, in milliseconds. Only
/// the record shows that such a driver went off duty.
const REFRESH_INTERVAL_MS: u64 = 5_000;
/// Time until a record is requested again that did not arrive, or that will change soon, in
/// milliseconds.
const RETRY_AFTER_MS: u64 = 1_000;
/// How long a queue waits for the record of its next driver, in milliseconds. It is enough for a
/// takeover of the driver's partition, with a margin. Then the turn goes to the next driver.
pub const RECORD_TIMEOUT_MS: u64 = 6_000;
/// How long a driver that was selected for one booking is not selected for another, in
/// milliseconds. By then their record shows the offer.
pub const SELECTION_TTL_MS: u64 = 1_500;
/// How long a booking keeps its turn without asking again, in milliseconds. It asks every two
/// seconds.
const WAITING_TTL_MS: u64 = 3_000;
/// Maximum number of waiting bookings whose order is kept. Younger ones come after all of these.
const WAITING_BOOKINGS_MAX: usize = 256;

/// The settings of a zone and of the policy.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Rules {
    /// How long an absent driver keeps their place, in milliseconds.
    pub grace_ms: u64,
    /// Number of refusals that moves a driver to the tail.
    pub refusals: u16,
    /// How long a driver without a new position counts as present, in milliseconds.
    pub fresh_ms: u64,
}

/// A driver as a cell reports them.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SeenDriver {
    pub driver: DriverId,
    pub point: Point,
    /// The phone's time of the measurement.
    pub at: WallMs,
    /// True if the position is in the zone.
    pub inside: bool,
    pub status: DriverStatus,
    /// The version of the record that the status comes from.
    pub version: u64,
}

/// What the leader needs of a driver's record.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DriverRecord {
    /// The driver's status and capabilities.
    pub availability: DriverAvailability,
    /// Number of offers that the driver has ever refused.
    pub refused: u32,
    /// True if the driver has a trip. An accepted offer alone is not enough, because the booking
    /// may still go to another driver.
    pub rides: bool,
}

impl DriverRecord {
    /// Returns true if the driver has accepted an offer, and the booking has not responded yet.
    fn expects_trip(&self) -> bool {
        self.availability.status == DriverStatus::Accepted && !self.rides
    }
}

impl From<&Driver> for DriverRecord {
    fn from(driver: &Driver) -> Self {
        let rides = driver.trips().next().is_some();
        Self { availability: driver.availability(), refused: driver.refused, rides }
    }
}

/// A booking that waits for a driver of the queue.
#[derive(Debug, Clone)]
struct WaitingBooking {
    requirements: Requirements,
    /// The drivers whom it does not ask.
    not: BTreeSet<DriverId>,
    until: MonoMs,
}

/// Returns the key by which the booking that was made first comes first. So a ride for later is
/// ahead of others.
const fn seniority(booking: BookingId) -> (WallMs, BookingId) {
    (booking.created_at(), booking)
}

/// The known facts about a waiting driver.
#[derive(Debug, Clone)]
struct WaitingDriver {
    /// When the driver was last seen in the zone. At first, when this leader began.
    inside_at: MonoMs,
    /// True if the driver was seen outside since then.
    outside: bool,
    /// The last known position, and the phone's time of it.
    place: Option<(Point, WallMs)>,
    /// When a poll last returned a position.
    seen_at: Option<MonoMs>,
    /// The newest known status, with the version of the record.
    status: Option<(u64, DriverStatus)>,
    record: Option<DriverRecord>,
    /// When the record last arrived.
    read_at: Option<MonoMs>,
    /// When the record was requested, if it has not arrived since.
    sent_at: Option<MonoMs>,
    /// Since when requests for the record fail.
    silent_since: Option<MonoMs>,
    /// The booking that the driver was selected for, and until when that counts.
    selected_for: Option<(BookingId, MonoMs)>,
}

impl WaitingDriver {
    const fn since(now: MonoMs) -> Self {
        Self {
            inside_at: now,
            outside: false,
            place: None,
            seen_at: None,
            status: None,
            record: None,
            read_at: None,
            sent_at: None,
            silent_since: None,
            selected_for: None,
        }
    }

    fn update_status(&mut self, version: u64, status: DriverStatus) {
        if self.status.is_none_or(|(known, _)| known <= version) {
            self.status = Some((version, status));
        }
    }

    fn has_left(&self, looked_at: Option<MonoMs>, rules: &Rules) -> bool {
        let ended = |record: &DriverRecord| {
            record.rides || record.availability.status == DriverStatus::Offline
        };
        self.record.as_ref().is_some_and(ended) || self.unseen_ms(looked_at) > rules.grace_ms
    }

    /// Returns the time from the driver's last position in the zone to the last complete poll, in
    /// milliseconds.
    fn unseen_ms(&self, looked_at: Option<MonoMs>) -> u64 {
        looked_at.map_or(0, |looked_at| looked_at.since(self.inside_at))
    }

    /// Returns true if the driver's record should be read: it is missing, outdated or due.
    fn needs_read(&self, now: MonoMs) -> bool {
        if let Some(sent_at) = self.sent_at {
            return now.since(sent_at) >= RETRY_AFTER_MS;
        }
        let Some(read_at) = self.read_at else { return true };
        let read = self.record.as_ref().map(|record| record.availability.version);
        let unseen = self.seen_at.is_none_or(|seen_at| seen_at < now);
        // The version of the record stays the same when the driver gets the trip.
        let undecided = self.record.as_ref().is_some_and(|record| record.expects_trip());
        read < self.status.map(|(version, _)| version)
            || unseen && now.since(read_at) >= REFRESH_INTERVAL_MS
            || undecided && now.since(read_at) >= RETRY_AFTER_MS
    }
}

/// A request for the next driver.
#[derive(Debug, Clone, Copy)]
pub struct PickRequest<'a> {
    pub booking: BookingId,
    pub requirements: &'a Requirements,
    /// Drivers that must not be selected.
    pub not: &'a BTreeSet<DriverId>,
    /// Drivers whose records have been read for this request.
    pub read: &'a BTreeSet<DriverId>,
}

/// The result of a request for the next driver.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Pick {
    /// It is this driver's turn, and their record shows that they are free.
    Take(DriverId),
    /// It is probably this driver's turn, but their record must be read first.
    Read(DriverId),
    /// It is the turn of a driver whose record does not arrive. The booking waits for it.
    Wait,
    /// No waiting driver can serve the booking.
    Nobody,
}

/// The leader's view of one queue. See the module's text.
#[derive(Debug, Default)]
pub struct QueueTracker {
    /// By [`seniority`].
    waiting: BTreeMap<(WallMs, BookingId), WaitingBooking>,
    known: BTreeMap<DriverId, WaitingDriver>,
    /// Drivers that were seen in the zone and have no place yet. The value is when that began, by
    /// this leader's clock and then by the phone's.
    arriving: BTreeMap<DriverId, (MonoMs, WallMs)>,
    /// Drivers that have left and are still reported, with the newest known version of their
    /// record. A cell with an older version would bring them back.
    left: BTreeMap<DriverId, u64>,
    has_polled: bool,
    /// When all cells of the zone last responded to the same poll.
    polled_at: Option<MonoMs>,
}

impl QueueTracker {
    /// Adjusts the known drivers to the places in the record.
    pub fn follow(&mut self, queue: &Queue, now: MonoMs) {
        let here: BTreeSet<DriverId> = queue.places.iter().map(|place| place.driver).collect();
        let gone = self.known.iter().filter(|(driver, _)| !here.contains(*driver));
        self.left.extend(gone.filter_map(|(driver, known)| Some((*driver, known.status?.0))));
        self.known.retain(|driver, _| here.contains(driver));
        for driver in here {
            self.known.entry(driver).or_insert(WaitingDriver::since(now));
            self.arriving.remove(&driver);
        }
    }

    /// Returns true after the first poll. Before that, no driver can be selected.
    pub const fn has_polled(&self) -> bool {
        self.has_polled
    }

    /// Applies the result of a poll. `whole` is true if all cells have responded. Then a driver
    /// that no cell reports is absent.
    pub fn apply_poll(&mut self, now: MonoMs, sights: &[SeenDriver], whole: bool) {
        self.has_polled = true;
        if whole {
            self.polled_at = Some(now);
        }
        // After a partial poll, a driver who was not reported may still be there.
        let mut left = if whole { BTreeMap::new() } else { self.left.clone() };
        let mut coming = BTreeMap::new();
        for sight in sights {
            let SeenDriver { driver, point, at, inside, status, version } = *sight;
            if let Some(known) = self.known.get_mut(&driver) {
                known.update_status(version, status);
                (known.place, known.seen_at, known.outside) =
                    (Some((point, at)), Some(now), !inside);
                if inside {
                    known.inside_at = now;
                }
                continue;
            }
            let outdated = self.left.get(&driver).copied().filter(|newest| version < *newest);
            if let Some(newest) = outdated {
                left.insert(driver, newest);
            } else if inside && status == DriverStatus::Free {
                let first = self.arriving.get(&driver).copied().unwrap_or((now, at));
                coming.insert(driver, first);
            }
        }
        (self.arriving, self.left) = (coming, left);
    }

    /// Returns the drivers whose records to read now. Each is returned again after a while if no
    /// record arrives.
    pub fn to_read(&mut self, now: MonoMs) -> Vec<DriverId> {
        let unread = self.known.iter_mut().filter(|(_, known)| known.needs_read(now));
        let requested = unread.take(READS_PER_POLL_MAX).map(|(driver, known)| {
            known.sent_at = Some(now);
            *driver
        });
        requested.collect()
    }

    /// Applies a driver's record. `None` if it did not arrive.
    pub fn read(&mut self, now: MonoMs, driver: DriverId, record: Option<DriverRecord>) {
        let Some(known) = self.known.get_mut(&driver) else { return };
        let Some(record) = record else {
            known.silent_since.get_or_insert(now);
            known.sent_at = Some(now);
            return;
        };
        (known.silent_since, known.sent_at, known.read_at) = (None, None, Some(now));
        known.update_status(record.availability.version, record.availability.status);
        if known
            .record
            .as_ref()
            .is_none_or(|old| old.availability.version <= record.availability.version)
        {
            known.record = Some(record);
        }
    }

    /// Returns the next steps of the record, at most [`STEPS_PER_COMMAND_MAX`]. Departures and
    /// refusals come first, in the order of the queue. Arrivals follow in the order in which the
    /// drivers were first seen.
    pub fn steps(&self, queue: &Queue, rules: &Rules) -> Vec<QueueStep> {
        let of_known = queue.places.iter().filter_map(|place| {
            let driver = place.driver;
            let known = self.known.get(&place.driver)?;
            if known.has_left(self.polled_at, rules) {
                return Some(QueueStep::Leave(driver));
            }
            let refused = known.record.as_ref()?.refused;
            Some(QueueStep::Refused { driver, refused, limit: rules.refusals })
        });
        let mut coming: Vec<(MonoMs, WallMs, DriverId)> =
            self.arriving.iter().map(|(driver, (now, at))| (*now, *at, *driver)).collect();
        coming.sort_unstable();
        let arrive = coming.into_iter().map(|(.., driver)| QueueStep::Arrive(driver));
        let steps = of_known.chain(arrive).filter(|step| changes(queue, *step));
        steps.take(STEPS_PER_COMMAND_MAX).collect()
    }

    /// Notes that a booking has got no driver from the queue, so that younger ones leave it the
    /// next.
    pub fn note_waiting(&mut self, now: MonoMs, wanted: PickRequest<'_>) {
        let PickRequest { booking, requirements, not, .. } = wanted;
        let until = now.plus_ms(WAITING_TTL_MS);
        self.waiting.insert(
            seniority(booking),
            WaitingBooking { requirements: *requirements, not: not.clone(), until },
        );
        if self.waiting.len() > WAITING_BOOKINGS_MAX {
            self.waiting.retain(|_, it| now < it.until);
        }
        if self.waiting.len() > WAITING_BOOKINGS_MAX {
            self.waiting.pop_last();
        }
    }

    /// Returns the driver that gets an offer of the booking next: the first that can serve it, and
    /// that no older booking waits for.
    pub fn pick(&self, now: MonoMs, queue: &Queue, rules: &Rules, wanted: PickRequest<'_>) -> Pick {
        let PickRequest { booking, requirements, not, read } = wanted;
        let older = self.waiting.range(..seniority(booking)).map(|(_, it)| it);
        let mut older: Vec<&WaitingBooking> = older.filter(|it| now < it.until).collect();
        for driver in queue.places.iter().map(|place| place.driver) {
            let Some(known) = self.known.get(&driver) else { continue };
            let elsewhere = known.outside || known.unseen_ms(self.polled_at) > rules.fresh_ms;
            let for_another =
                known.selected_for.is_some_and(|(other, until)| other != booking && now < until);
            // A vehicle does not change, so a record that has been read can rule the driver out.
            let fits = |requirements: &Requirements| {
                known.record.as_ref().is_none_or(|it| meets(&it.availability, requirements))
            };
            if elsewhere || for_another {
                continue;
            }
            let is_free = known.status.is_some_and(|(_, status)| status == DriverStatus::Free);
            let wants = |it: &&WaitingBooking| fits(&it.requirements) && !it.not.contains(&driver);
            if is_free && let Some(taker) = older.iter().position(wants) {
                older.remove(taker);
                continue;
            }
            if not.contains(&driver) || !fits(requirements) {
                continue;
            }
            if let Some(since) = known.silent_since {
                if now.since(since) >= RECORD_TIMEOUT_MS {
                    continue;
                }
                return if read.contains(&driver) { Pick::Wait } else { Pick::Read(driver) };
            }
            match known.status {
                // Another offer is pending.
                Some((_, DriverStatus::Offered)) => {}
                Some(_) | None if !read.contains(&driver) => return Pick::Read(driver),
                Some((_, DriverStatus::Free)) => return Pick::Take(driver),
                Some((_, DriverStatus::Offline | DriverStatus::Accepted)) | None => {}
            }
        }
        Pick::Nobody
    }

    /// Marks a driver as selected for a booking. Returns their last known position, and the phone's
    /// time of it.
    pub fn name(
        &mut self,
        now: MonoMs,
        driver: DriverId,
        booking: BookingId,
    ) -> Option<(Point, WallMs)> {
        self.waiting.remove(&seniority(booking));
        let known = self.known.get_mut(&driver)?;
        known.selected_for = Some((booking, now.plus_ms(SELECTION_TTL_MS)));
        known.place
    }

    /// Returns the newest known version of a driver's record, and the status in it.
    pub fn status(&self, driver: DriverId) -> Option<(u64, DriverStatus)> {
        self.known.get(&driver)?.status
    }
}
