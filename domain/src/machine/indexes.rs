//! Finds records through the secondary indexes, so that a read costs the same however many people
//! are registered and however many rides are booked for later.
//!
//! The indexes follow from the records, and are never stored. The methods here run while the
//! replica is locked. So they return only keys, and the caller decodes the records afterwards. The
//! caller also filters them again, because a key is only a candidate: two texts may have one hash.

use super::Machine;
use super::tag_index::TagIndex;
use crate::admin::{desk, listing};
use crate::people::passengers::Number;
use crate::people::search::{PersonMatcher, PhoneSuffix, plate_hash};
use crate::rides::booking::{promise, transfer};
use proto::record::admin::desk::JobQuery;
use proto::record::admin::list::{BookingPhase, ListKind, ListQuery};
use proto::record::people::search::PEOPLE_MAX;
use proto::record::{Booking, BookingState, CityId, Driver, DriverStatus, Key};
use proto::slot::frozen_hash;
use proto::{BookingId, DriverId, RiderId, WallMs};
use std::collections::BTreeSet;
use std::iter;

pub(super) type DriverIndex = TagIndex<DriverTag, u64, 5>;
pub(super) type BookingIndex = TagIndex<BookingTag, u128, 4>;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum DriverTag {
    Phone(PhoneSuffix),
    Plate(u64),
    CallSign(u64),
    /// The driver is online, or has a job.
    OnDuty,
    HasHolds,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum BookingTag {
    /// Any booking that is not [`Self::Later`]: it is under way, has just ended, or is moving
    /// between regions.
    Current,
    /// A booking that only waits for its pickup at this time.
    Later(CityId, WallMs),
    /// A booking whose search has not begun, and that is promised to this driver.
    Promised(DriverId),
    Rider(RiderId),
    /// The [bucket](Number::bucket) of its passenger's phone number.
    Passenger(u16),
}

fn call_sign_tag(call_sign: &str) -> DriverTag {
    DriverTag::CallSign(frozen_hash(call_sign.to_lowercase().as_bytes()))
}

pub(super) fn driver_tags(driver: &Driver) -> [Option<DriverTag>; 5] {
    [
        PhoneSuffix::of(&driver.profile).map(DriverTag::Phone),
        plate_hash(&driver.vehicle.plate).map(DriverTag::Plate),
        driver.vehicle.call_sign.as_deref().map(call_sign_tag),
        (driver.status() != DriverStatus::Offline).then_some(DriverTag::OnDuty),
        (!driver.holds.is_empty()).then_some(DriverTag::HasHolds),
    ]
}

pub(super) fn booking_tags(booking: &Booking) -> [Option<BookingTag>; 4] {
    let is_scheduled = booking.state == BookingState::Scheduled;
    let phase = match booking.pickup_at() {
        Some(at) if is_scheduled && transfer::leaving_to(booking).is_none() => {
            BookingTag::Later(booking.requirements.city, at)
        }
        Some(_) | None => BookingTag::Current,
    };
    let promised = promise::holder(booking).filter(|_| is_scheduled);
    [
        Some(phase),
        promised.map(BookingTag::Promised),
        Some(BookingTag::Rider(booking.rider)),
        Number::of(booking).map(|number| BookingTag::Passenger(number.bucket())),
    ]
}

/// The tag that all rows of a list have.
enum ListTag {
    Driver(DriverTag),
    Booking(BookingTag),
}

fn list_tag(of: &ListKind) -> Option<ListTag> {
    match of {
        ListKind::CallSign(call_sign) => Some(ListTag::Driver(call_sign_tag(call_sign))),
        ListKind::Holds => Some(ListTag::Driver(DriverTag::HasHolds)),
        ListKind::Promised(driver) => Some(ListTag::Booking(BookingTag::Promised(*driver))),
        ListKind::Drivers(statuses) | ListKind::WholeDrivers(statuses) => {
            let has_idle = statuses.is_empty() || statuses.contains(&DriverStatus::Offline);
            (!has_idle).then_some(ListTag::Driver(DriverTag::OnDuty))
        }
        ListKind::Bookings(phases) => {
            let has_later = phases.is_empty() || phases.contains(&BookingPhase::Scheduled);
            (!has_later).then_some(ListTag::Booking(BookingTag::Current))
        }
        ListKind::Trips(_) | ListKind::Payments | ListKind::WholeRiders => None,
    }
}

fn driver_key(raw: u64) -> Key {
    Key::Driver(DriverId::from_raw(raw))
}

fn booking_key(raw: u128) -> Key {
    Key::Booking(BookingId::from_raw(raw))
}

impl Machine {
    /// Returns the people whose phone number or plate matches. Of many, it returns enough to fill a
    /// result and to show that there are more.
    pub fn people_with_number(&self, matcher: &PersonMatcher) -> Vec<Key> {
        let mut found = BTreeSet::new();
        let mut add = |keys: &mut dyn Iterator<Item = Key>| {
            found.extend(keys.filter(|key| matcher.scope().owns(key.slot())).take(PEOPLE_MAX + 1));
        };
        for suffixes in matcher.phone_suffixes() {
            let tags = DriverTag::Phone(*suffixes.start())..=DriverTag::Phone(*suffixes.end());
            add(&mut self.driver_index.within(tags).map(driver_key));
            add(&mut self.riders.with_phone(suffixes).map(Key::Rider));
        }
        if let Some(plate) = matcher.plate_hash() {
            add(&mut self.driver_index.with(DriverTag::Plate(plate), 0).map(driver_key));
        }
        found.into_iter().collect()
    }

    /// Returns true if [`Self::listed`] serves a list. The others show most records of their kind.
    pub fn has_index(of: &ListKind) -> bool {
        list_tag(of).is_some()
    }

    /// Returns the records that a page of a list must read, in order.
    pub fn listed(&self, query: &ListQuery) -> Vec<Key> {
        let keys: &mut dyn Iterator<Item = Key> = match list_tag(&query.of) {
            Some(ListTag::Driver(tag)) => {
                let first = u64::try_from(query.from).unwrap_or(u64::MAX);
                &mut self.driver_index.with(tag, first).map(driver_key)
            }
            Some(ListTag::Booking(tag)) => {
                &mut self.booking_index.with(tag, query.from).map(booking_key)
            }
            None => &mut iter::empty(),
        };
        keys.filter(|key| query.scope.owns(key.slot())).take(listing::READ_MAX).collect()
    }

    /// Returns the bookings of the desk's `count` most urgent jobs, in that order.
    pub fn urgent_jobs(&self, query: JobQuery, now: WallMs, count: usize) -> Vec<Key> {
        let is_own = |raw: &u128| query.scope.owns(BookingId::from_raw(*raw).slot());
        let mut ids =
            Vec::from_iter(self.booking_index.with(BookingTag::Current, 0).filter(is_own));
        let until = now.plus_ms(desk::LOOKAHEAD_MS);
        for city in self.cities_with_later().filter(|it| query.city.is_none_or(|city| city == *it))
        {
            ids.extend(self.later_in(city, until).filter(is_own).take(count));
        }
        let bookings = ids.into_iter().map(|raw| &self.bookings[&BookingId::from_raw(raw)]);
        let mut jobs = Vec::from_iter(bookings.filter_map(|booking| {
            let trip = booking.trip.and_then(|id| self.trips.get(&id));
            desk::is_job(query, booking, trip, now)
                .then(|| (desk::urgency(booking, trip), booking.id))
        }));
        jobs.sort_unstable();
        jobs.into_iter().take(count).map(|(_, id)| Key::Booking(id)).collect()
    }

    /// Returns the drivers who are online, or have a job.
    pub fn drivers_on_duty(&self) -> Vec<Key> {
        self.driver_index.with(DriverTag::OnDuty, 0).map(driver_key).collect()
    }

    /// Returns the bookings that a transfer or a fence may concern: all but those that only wait
    /// for their pickup in a city that this region serves.
    pub fn bookings_to_review(&self, is_served: impl Fn(CityId) -> bool) -> Vec<Key> {
        let moved = self.cities_with_later().filter(|city| !is_served(*city));
        let later = moved.flat_map(|city| self.later_in(city, WallMs(u64::MAX)));
        self.booking_index.with(BookingTag::Current, 0).chain(later).map(booking_key).collect()
    }

    /// Returns the live bookings of a rider, except any that the current command has created.
    pub(super) fn bookings_of(&self, rider: RiderId) -> impl Iterator<Item = &Booking> {
        self.tagged_bookings(BookingTag::Rider(rider))
    }

    /// Returns the live bookings for a passenger, from any booker.
    pub(super) fn bookings_for(&self, passenger: &Number) -> impl Iterator<Item = &Booking> {
        let candidates = self.tagged_bookings(BookingTag::Passenger(passenger.bucket()));
        candidates.filter(move |booking| Number::of(booking).as_ref() == Some(passenger))
    }

    fn tagged_bookings(&self, tag: BookingTag) -> impl Iterator<Item = &Booking> {
        let ids = self.booking_index.with(tag, 0);
        ids.filter_map(|raw| self.bookings.get(&BookingId::from_raw(raw)))
    }

    fn later_in(&self, city: CityId, until: WallMs) -> impl Iterator<Item = u128> {
        self.booking_index
            .within(BookingTag::Later(city, WallMs(0))..=BookingTag::Later(city, until))
    }

    /// Returns the cities that have bookings for later, with one lookup for each.
    fn cities_with_later(&self) -> impl Iterator<Item = CityId> {
        iter::successors(self.first_city_with_later(0), |city| {
            self.first_city_with_later(city.0.checked_add(1)?)
        })
    }

    fn first_city_with_later(&self, from: u16) -> Option<CityId> {
        let first = BookingTag::Later(CityId(from), WallMs(0));
        let (tag, _) = self.booking_index.starting_at(first, 0).next()?;
        if let BookingTag::Later(city, _) = tag { Some(city) } else { None }
    }

    /// Panics if an index differs from the records.
    pub(super) fn check_indexes(&self) {
        self.riders.check_index();
        let mut drivers = DriverIndex::default();
        self.drivers.values().for_each(|it| drivers.set(it.id.to_raw(), Some(driver_tags(it))));
        assert_eq!(self.driver_index, drivers, "the index of drivers is wrong");
        let mut bookings = BookingIndex::default();
        self.bookings.values().for_each(|it| bookings.set(it.id.to_raw(), Some(booking_tags(it))));
        assert_eq!(self.booking_index, bookings, "the index of bookings is wrong");
    }
}
