//! Keys of durable entities. Byte order is by kind, then by id.

use super::matching::travel_times::TravelTimesId;
use crate::codec::CodecError;
use crate::ids::{BookingId, DriverId, PaymentId, RegionId, RiderId, TripId, ZoneId};
use crate::machine::{Class, Topic};
use crate::record::CityId;
use crate::record::logins::Person;
use crate::record::people::party::Party;
use crate::record::people::passengers::PassengerId;
use crate::slot::Slot;
use crate::units::WallMs;
use bytes::Buf;
use serde::{Deserialize, Serialize};
use std::fmt;

/// The key of a stored entity. After a wrong clock a time can occur twice, so keys of money that
/// are read by date end with the position of their log entry.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Key {
    Rider(RiderId),
    Driver(DriverId),
    Booking(BookingId),
    Trip(TripId),
    /// The first response to a client's idempotency key, stored in the rider's partition.
    RiderResponse(RiderId, u64),
    /// The first response to a client's idempotency key, stored in the driver's partition.
    DriverResponse(DriverId, u64),
    /// Links a rider to one of their bookings. Sorts by age, oldest first.
    RiderBooking(RiderId, BookingId),
    /// A trip that a driver has ended, and when they were released from it. Sorts oldest first.
    DriverTrip(DriverId, WallMs, TripId),
    /// A response of a rider's partition that was moved to the archive.
    OldRiderResponse(RiderId, u64),
    /// A response of a driver's partition that was moved to the archive.
    OldDriverResponse(DriverId, u64),
    /// A piece of a trip's trail, and when its first points arrived. Sorts in order of arrival.
    TripTrail(TripId, WallMs),
    Queue(ZoneId),
    /// The surge table of a city in one minute since 1970. Sorts by minute, oldest first.
    SurgeTable(CityId, u64),
    Payment(PaymentId),
    Refunds(PaymentId),
    /// The accounts of a slot.
    Accounts(Slot),
    /// How a rider or driver is reached.
    Contacts(Party),
    /// The cursors of a partition's sinks, under the first slot of the partition.
    Cursors(Slot),
    /// An adjustment of a driver's balance, by its time. Sorts oldest first.
    Adjustment(DriverId, WallMs, u64),
    /// A booking for later, and when the leader must attend to it. It appears only among the open
    /// work, and has no value.
    Due(WallMs, BookingId),
    /// The secret that seals the archived records of a rider or driver.
    Secret(Party),
    /// What remains of a rider or driver who was erased.
    Tombstone(Party),
    /// The devices and the invitation of a person.
    Logins(Person),
    /// A row of the daybook, by the time at which it was written. Sorts oldest first.
    Daybook(WallMs, BookingId, u64),
    /// A line of the statement of a rider's wallet, by its time. Sorts oldest first.
    WalletEntry(RiderId, WallMs, u64),
    /// The learned travel times of a city.
    TravelTimes(TravelTimesId),
    /// When each part of a person was changed, for other regions.
    Stamps(Person),
    /// A person's place in the change feed of their partition. Sorts oldest first. Its value is
    /// empty.
    Change(u64, Person),
    /// The copy of a person from another region, which waits for the end of their ride.
    DeferredPersonCopy(Person),
    /// How far other regions have the people of a partition, under its first slot.
    CopyCursors(Slot),
    /// A payment and its deadline. Like `Due`, it appears only among the open work.
    PaymentDue(WallMs, PaymentId),
    /// What staff have noted about a rider or driver.
    Notes(Party),
    /// A bill that needs another region. Needs feature level 4.
    SharedBill(PaymentId),
    /// The copies of a rider's rides for later in another region. Needs feature level 4.
    DormantRides(RiderId, RegionId),
    /// The secret that seals a passenger in archived rides. Needs feature level 4.
    Passenger(PassengerId),
}

impl Key {
    /// Returns the topic under which streams learn that this record has changed. A payment shares
    /// the topic of its trip. `None` if no stream shows the record.
    #[expect(clippy::wildcard_enum_match_arm, reason = "streams show no other records")]
    pub fn topic(self) -> Option<Topic> {
        let id = match self {
            Self::Driver(id) => id.to_raw().into(),
            Self::Booking(id) => id.to_raw(),
            Self::Trip(id) => id.to_raw(),
            Self::Payment(id) => id.trip().to_raw(),
            _ => return None,
        };
        Some(Topic(crate::slot::frozen_hash(&u128::to_le_bytes(id))))
    }

    /// Returns the slot that owns the entity.
    pub fn slot(self) -> Slot {
        match self {
            Self::Rider(id) => id.slot(),
            Self::Driver(id) => id.slot(),
            Self::Booking(id) | Self::Due(_, id) | Self::Daybook(_, id, _) => id.slot(),
            Self::Trip(id) => id.slot(),
            Self::RiderResponse(id, _) => id.slot(),
            Self::DriverResponse(id, _) => id.slot(),
            Self::RiderBooking(id, _) | Self::WalletEntry(id, ..) => id.slot(),
            Self::DriverTrip(id, ..) | Self::Adjustment(id, ..) => id.slot(),
            Self::OldRiderResponse(id, _) => id.slot(),
            Self::OldDriverResponse(id, _) => id.slot(),
            Self::TripTrail(id, _) => id.slot(),
            Self::Queue(id) => id.slot(),
            Self::TravelTimes(id) => id.city.slot(),
            Self::Logins(person) => person.slot(),
            Self::Stamps(person) | Self::Change(_, person) | Self::DeferredPersonCopy(person) => {
                person.slot()
            }
            Self::CopyCursors(slot) => slot,
            Self::SurgeTable(city, _) => city.slot(),
            Self::Payment(id) | Self::Refunds(id) | Self::PaymentDue(_, id) => id.slot(),
            Self::SharedBill(id) => id.slot(),
            Self::DormantRides(id, _) => id.slot(),
            Self::Passenger(id) => id.booker.slot(),
            Self::Accounts(slot) | Self::Cursors(slot) => slot,
            Self::Contacts(party)
            | Self::Notes(party)
            | Self::Secret(party)
            | Self::Tombstone(party) => party.slot(),
        }
    }
    /// Returns the time in a key whose record can move to the archive database. `None` for the
    /// others.
    pub fn time(self) -> Option<WallMs> {
        match self {
            Self::Booking(id) | Self::RiderBooking(_, id) => Some(id.created_at()),
            Self::Trip(id) | Self::TripTrail(id, _) => Some(id.created_at()),
            Self::Payment(id) | Self::Refunds(id) => Some(id.created_at()),
            Self::DriverTrip(_, at, _)
            | Self::Adjustment(_, at, _)
            | Self::WalletEntry(_, at, _)
            | Self::Daybook(at, ..) => Some(at),
            Self::SurgeTable(_, minute) => Some(WallMs(minute.saturating_mul(60_000))),
            Self::Rider(_)
            | Self::Driver(_)
            | Self::RiderResponse(..)
            | Self::DriverResponse(..)
            | Self::OldRiderResponse(..)
            | Self::OldDriverResponse(..)
            | Self::Queue(_)
            | Self::Accounts(_)
            | Self::Contacts(_)
            | Self::Notes(_)
            | Self::SharedBill(_)
            | Self::DormantRides(..)
            | Self::Cursors(_)
            | Self::Due(..)
            | Self::Secret(_)
            | Self::Passenger(_)
            | Self::Tombstone(_)
            | Self::Logins(_)
            | Self::TravelTimes(_)
            | Self::Stamps(_)
            | Self::Change(..)
            | Self::DeferredPersonCopy(_)
            | Self::CopyCursors(_)
            | Self::PaymentDue(..) => None,
        }
    }
    /// Returns the retention class of the archived records whose keys begin with these bytes.
    pub const fn class(prefix: &[u8]) -> Class {
        match prefix.first() {
            Some(&(OLD_RIDER_RESPONSE | OLD_DRIVER_RESPONSE)) => Class::Day,
            Some(&(TRIP_TRAIL | SURGE)) => Class::Trail,
            Some(_) | None => Class::Ride,
        }
    }
    /// Returns the key of a rider or driver.
    pub const fn of_party(party: Party) -> Self {
        match party {
            Party::Rider(id) => Self::Rider(id),
            Party::Driver(id) => Self::Driver(id),
        }
    }
    /// Returns the key of a rider or driver, or the only one of a member of staff.
    pub const fn of_person(person: Person) -> Self {
        match person {
            Person::Party(party) => Self::of_party(party),
            Person::Staff(_) => Self::Logins(person),
        }
    }
    /// Returns the key as stored: a kind byte and the id, big-endian, so that byte order is id
    /// order.
    pub fn to_bytes(self) -> Vec<u8> {
        let (kind, id): (u8, Vec<u8>) = match self {
            Self::Rider(id) => (1, id.to_raw().to_be_bytes().into()),
            Self::Driver(id) => (DRIVER, id.to_raw().to_be_bytes().into()),
            Self::Booking(id) => (3, id.to_raw().to_be_bytes().into()),
            Self::Trip(id) => (4, id.to_raw().to_be_bytes().into()),
            Self::RiderResponse(id, key) => (5, pair(id.to_raw(), key)),
            Self::DriverResponse(id, key) => (6, pair(id.to_raw(), key)),
            Self::RiderBooking(id, booking) => (
                RIDER_BOOKING,
                [&id.to_raw().to_be_bytes()[..], &booking.to_raw().to_be_bytes()].concat(),
            ),
            Self::DriverTrip(id, at, trip) => {
                (DRIVER_TRIP, [&pair(id.to_raw(), at.0)[..], &trip.to_raw().to_be_bytes()].concat())
            }
            Self::OldRiderResponse(id, key) => (OLD_RIDER_RESPONSE, pair(id.to_raw(), key)),
            Self::OldDriverResponse(id, key) => (OLD_DRIVER_RESPONSE, pair(id.to_raw(), key)),
            Self::TripTrail(id, at) => {
                (TRIP_TRAIL, [&id.to_raw().to_be_bytes()[..], &at.0.to_be_bytes()].concat())
            }
            Self::Queue(id) => (12, id.to_raw().to_be_bytes().into()),
            Self::SurgeTable(city, minute) => {
                (SURGE, [&city.0.to_be_bytes()[..], &minute.to_be_bytes()].concat())
            }
            Self::TravelTimes(TravelTimesId { city, by_road }) => {
                (TRAVEL_TIMES, [&city.0.to_be_bytes()[..], &[by_road.into()]].concat())
            }
            Self::Payment(id) => (14, id.to_raw().to_be_bytes().into()),
            Self::Refunds(id) => (15, id.to_raw().to_be_bytes().into()),
            Self::Accounts(slot) => (ACCOUNTS, slot.0.to_be_bytes().into()),
            Self::Contacts(Party::Rider(id)) => (RIDER_CONTACTS, id.to_raw().to_be_bytes().into()),
            Self::Contacts(Party::Driver(id)) => {
                (DRIVER_CONTACTS, id.to_raw().to_be_bytes().into())
            }
            Self::Cursors(slot) => (17, slot.0.to_be_bytes().into()),
            Self::Adjustment(id, at, position) => {
                (ADJUSTMENT, counted(pair(id.to_raw(), at.0), position))
            }
            Self::WalletEntry(id, at, position) => {
                (WALLET_ENTRY, counted(pair(id.to_raw(), at.0), position))
            }
            Self::Due(at, id) => (DUE, timed(at, id)),
            Self::PaymentDue(at, id) => {
                (PAYMENT_DUE, [&at.0.to_be_bytes()[..], &id.to_raw().to_be_bytes()].concat())
            }
            Self::Daybook(at, id, position) => (DAYBOOK, counted(timed(at, id), position)),
            Self::Stamps(person) => (STAMPS, Self::of_person(person).to_bytes()),
            Self::DeferredPersonCopy(person) => {
                (DEFERRED_PERSON_COPY, Self::of_person(person).to_bytes())
            }
            Self::Change(position, person) => (
                CHANGE,
                [position.to_be_bytes().into(), Self::of_person(person).to_bytes()].concat(),
            ),
            Self::CopyCursors(slot) => (COPY_CURSORS, slot.0.to_be_bytes().into()),
            Self::Notes(party) => (NOTES, party_bytes(party)),
            Self::SharedBill(id) => (SHARED_BILL, id.to_raw().to_be_bytes().into()),
            Self::DormantRides(id, region) => {
                let id = [&id.to_raw().to_be_bytes()[..], &region.get().to_be_bytes()].concat();
                (DORMANT_RIDES, id)
            }
            Self::Passenger(PassengerId { bucket, booker, number_hash }) => (
                PASSENGER,
                [bucket.to_be_bytes().into(), pair(booker.to_raw(), number_hash)].concat(),
            ),
            Self::Secret(party) => (SECRET, party_bytes(party)),
            Self::Tombstone(party) => (TOMBSTONE, party_bytes(party)),
            Self::Logins(Person::Party(party)) => (LOGINS, party_bytes(party)),
            Self::Logins(Person::Staff(hash)) => (STAFF_LOGINS, hash.to_be_bytes().into()),
        };
        [vec![kind], id].concat()
    }
    /// Parses the bytes that [`Key::to_bytes`] returned.
    pub fn from_bytes(bytes: &[u8]) -> Result<Self, CodecError> {
        let (kind, mut id) = bytes.split_first().ok_or(CodecError::Empty)?;
        let key = Self::parse(*kind, &mut id).filter(|_| id.is_empty());
        key.ok_or_else(|| CodecError::Malformed("not an entity key".into()))
    }
    /// Parses the front of `id`, and removes it.
    fn parse(kind: u8, id: &mut &[u8]) -> Option<Self> {
        let key = match kind {
            1 => Self::Rider(RiderId::from_raw(narrow(id)?)),
            DRIVER => Self::Driver(DriverId::from_raw(narrow(id)?)),
            3 => Self::Booking(BookingId::from_raw(wide(id)?)),
            4 => Self::Trip(TripId::from_raw(wide(id)?)),
            5 => Self::RiderResponse(RiderId::from_raw(narrow(id)?), narrow(id)?),
            6 => Self::DriverResponse(DriverId::from_raw(narrow(id)?), narrow(id)?),
            RIDER_BOOKING => {
                Self::RiderBooking(RiderId::from_raw(narrow(id)?), BookingId::from_raw(wide(id)?))
            }
            DRIVER_TRIP => {
                let driver = DriverId::from_raw(narrow(id)?);
                Self::DriverTrip(driver, WallMs(narrow(id)?), TripId::from_raw(wide(id)?))
            }
            OLD_RIDER_RESPONSE => {
                Self::OldRiderResponse(RiderId::from_raw(narrow(id)?), narrow(id)?)
            }
            OLD_DRIVER_RESPONSE => {
                Self::OldDriverResponse(DriverId::from_raw(narrow(id)?), narrow(id)?)
            }
            TRIP_TRAIL => Self::TripTrail(TripId::from_raw(wide(id)?), WallMs(narrow(id)?)),
            12 => Self::Queue(ZoneId::from_raw(narrow(id)?)),
            SURGE => Self::SurgeTable(CityId(short(id)?), narrow(id)?),
            TRAVEL_TIMES => {
                let city = CityId(short(id)?);
                Self::TravelTimes(TravelTimesId { city, by_road: id.try_get_u8().ok()? == 1 })
            }
            14 => Self::Payment(PaymentId::from_raw(wide(id)?)),
            15 => Self::Refunds(PaymentId::from_raw(wide(id)?)),
            ACCOUNTS => Self::Accounts(Slot(short(id)?)),
            17 => Self::Cursors(Slot(short(id)?)),
            RIDER_CONTACTS => Self::Contacts(Party::Rider(RiderId::from_raw(narrow(id)?))),
            DRIVER_CONTACTS => Self::Contacts(Party::Driver(DriverId::from_raw(narrow(id)?))),
            ADJUSTMENT => {
                Self::Adjustment(DriverId::from_raw(narrow(id)?), WallMs(narrow(id)?), narrow(id)?)
            }
            WALLET_ENTRY => {
                Self::WalletEntry(RiderId::from_raw(narrow(id)?), WallMs(narrow(id)?), narrow(id)?)
            }
            DAYBOOK => {
                Self::Daybook(WallMs(narrow(id)?), BookingId::from_raw(wide(id)?), narrow(id)?)
            }
            DUE => Self::Due(WallMs(narrow(id)?), BookingId::from_raw(wide(id)?)),
            PAYMENT_DUE => Self::PaymentDue(WallMs(narrow(id)?), PaymentId::from_raw(wide(id)?)),
            STAMPS => Self::Stamps(person(id)?),
            DEFERRED_PERSON_COPY => Self::DeferredPersonCopy(person(id)?),
            CHANGE => Self::Change(narrow(id)?, person(id)?),
            COPY_CURSORS => Self::CopyCursors(Slot(short(id)?)),
            NOTES => Self::Notes(party(id)?),
            SHARED_BILL => Self::SharedBill(PaymentId::from_raw(wide(id)?)),
            DORMANT_RIDES => {
                Self::DormantRides(RiderId::from_raw(narrow(id)?), RegionId::new(short(id)?)?)
            }
            PASSENGER => Self::Passenger(PassengerId {
                bucket: short(id)?,
                booker: RiderId::from_raw(narrow(id)?),
                number_hash: narrow(id)?,
            }),
            SECRET => Self::Secret(party(id)?),
            TOMBSTONE => Self::Tombstone(party(id)?),
            LOGINS => Self::Logins(Person::Party(party(id)?)),
            STAFF_LOGINS => Self::Logins(Person::Staff(narrow(id)?)),
            _ => return None,
        };
        Some(key)
    }
    pub fn drivers_prefix() -> Vec<u8> {
        vec![DRIVER]
    }
    /// Returns the prefix of the keys of all bookings of a rider.
    pub fn of_rider(rider: RiderId) -> Vec<u8> {
        [&[RIDER_BOOKING], &rider.to_raw().to_be_bytes()[..]].concat()
    }
    pub fn trail_prefix(trip: TripId) -> Vec<u8> {
        [&[TRIP_TRAIL], &trip.to_raw().to_be_bytes()[..]].concat()
    }
    /// Returns the prefix of the keys of all ended trips of a driver.
    pub fn of_driver(driver: DriverId) -> Vec<u8> {
        [&[DRIVER_TRIP], &driver.to_raw().to_be_bytes()[..]].concat()
    }
    pub fn adjustments_prefix(driver: DriverId) -> Vec<u8> {
        [&[ADJUSTMENT], &driver.to_raw().to_be_bytes()[..]].concat()
    }
    /// Returns the prefix of the keys of the statement of a rider's wallet.
    pub fn wallet_prefix(rider: RiderId) -> Vec<u8> {
        [&[WALLET_ENTRY], &rider.to_raw().to_be_bytes()[..]].concat()
    }
    /// Returns the prefix of the keys of all surge tables of a city.
    pub fn of_city(city: CityId) -> Vec<u8> {
        [&[SURGE], &city.0.to_be_bytes()[..]].concat()
    }
    /// Returns a key before those of all changes at this position and later.
    pub fn changes_start(position: u64) -> Vec<u8> {
        [&[CHANGE], &position.to_be_bytes()[..]].concat()
    }
    /// Returns the prefix of the keys of all copies that wait.
    pub fn waiting_copies_prefix() -> Vec<u8> {
        vec![DEFERRED_PERSON_COPY]
    }
    pub fn tombstones_prefix() -> Vec<u8> {
        vec![TOMBSTONE]
    }
    /// Returns the prefix of the keys of all rows of the daybook.
    pub fn daybook_prefix() -> Vec<u8> {
        vec![DAYBOOK]
    }
    pub fn accounts_prefix() -> Vec<u8> {
        vec![ACCOUNTS]
    }
}

const DRIVER: u8 = 2;
const RIDER_BOOKING: u8 = 7;
const DRIVER_TRIP: u8 = 8;
const OLD_RIDER_RESPONSE: u8 = 9;
const OLD_DRIVER_RESPONSE: u8 = 10;
const TRIP_TRAIL: u8 = 11;
const SURGE: u8 = 13;
const ACCOUNTS: u8 = 16;
const RIDER_CONTACTS: u8 = 18;
const DRIVER_CONTACTS: u8 = 19;
const ADJUSTMENT: u8 = 20;
const DUE: u8 = 21;
const SECRET: u8 = 22;
const TOMBSTONE: u8 = 23;
const PAYMENT_DUE: u8 = 29;
const DAYBOOK: u8 = 30;
const WALLET_ENTRY: u8 = 31;
const LOGINS: u8 = 40;
const STAFF_LOGINS: u8 = 41;
const STAMPS: u8 = 44;
const CHANGE: u8 = 45;
const DEFERRED_PERSON_COPY: u8 = 46;
const COPY_CURSORS: u8 = 47;
const TRAVEL_TIMES: u8 = 50;
const NOTES: u8 = 51;
const SHARED_BILL: u8 = 52;
const DORMANT_RIDES: u8 = 53;
const PASSENGER: u8 = 60;

fn party_bytes(party: Party) -> Vec<u8> {
    Key::of_party(party).to_bytes()
}

#[expect(clippy::wildcard_enum_match_arm, reason = "no other key names a person")]
fn party(id: &mut &[u8]) -> Option<Party> {
    match Key::parse(id.try_get_u8().ok().filter(|kind| *kind <= DRIVER)?, id)? {
        Key::Rider(id) => Some(Party::Rider(id)),
        Key::Driver(id) => Some(Party::Driver(id)),
        _ => None,
    }
}

fn person(id: &mut &[u8]) -> Option<Person> {
    let Some(hash) = id.strip_prefix(&[STAFF_LOGINS]) else { return party(id).map(Person::Party) };
    *id = hash;
    narrow(id).map(Person::Staff)
}

fn pair(id: u64, key: u64) -> Vec<u8> {
    (u128::from(id) << 64 | u128::from(key)).to_be_bytes().into()
}

fn timed(at: WallMs, id: BookingId) -> Vec<u8> {
    [&at.0.to_be_bytes()[..], &id.to_raw().to_be_bytes()].concat()
}

fn counted(mut id: Vec<u8>, position: u64) -> Vec<u8> {
    id.extend(position.to_be_bytes());
    id
}

fn short(id: &mut &[u8]) -> Option<u16> {
    id.try_get_u16().ok()
}

fn narrow(id: &mut &[u8]) -> Option<u64> {
    id.try_get_u64().ok()
}

fn wide(id: &mut &[u8]) -> Option<u128> {
    id.try_get_u128().ok()
}

impl fmt::Debug for Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Rider(id) => fmt::Display::fmt(id, f),
            Self::PaymentDue(at, id) => write!(f, "{id} due at {}ms", at.0),
            Self::Due(at, id) => write!(f, "{id} due at {}ms", at.0),
            Self::Driver(id) => fmt::Display::fmt(id, f),
            Self::Booking(id) => fmt::Display::fmt(id, f),
            Self::Trip(id) => fmt::Display::fmt(id, f),
            Self::RiderResponse(id, key) => write!(f, "{id}/{key:016x}"),
            Self::DriverResponse(id, key) => write!(f, "{id}/{key:016x}"),
            Self::RiderBooking(id, booking) => write!(f, "{id}/{booking}"),
            Self::OldRiderResponse(id, key) => write!(f, "{id}/{key:016x} (archived)"),
            Self::OldDriverResponse(id, key) => write!(f, "{id}/{key:016x} (archived)"),
            Self::TripTrail(id, at) => write!(f, "{id}/{}", at.0),
            Self::Queue(id) => fmt::Display::fmt(id, f),
            Self::SurgeTable(city, minute) => write!(f, "city.{}/{minute}", city.0),
            Self::DriverTrip(id, at, trip) => write!(f, "{id}/{}/{trip}", at.0),
            Self::TravelTimes(id) => write!(f, "city.{}/travel-times", id.city.0),
            Self::Payment(id) => fmt::Display::fmt(id, f),
            Self::Refunds(id) => write!(f, "{id}/refunds"),
            Self::Accounts(slot) => write!(f, "books.{}", slot.0),
            Self::Contacts(party) => write!(f, "{party}/contacts"),
            Self::Notes(party) => write!(f, "{party}/notes"),
            Self::SharedBill(id) => write!(f, "{id}/shared"),
            Self::Passenger(id) => write!(f, "{}/passenger.{:016x}", id.booker, id.number_hash),
            Self::DormantRides(id, region) => write!(f, "{id}/dormant.{region}"),
            Self::Stamps(person) => write!(f, "{person}/stamps"),
            Self::DeferredPersonCopy(person) => write!(f, "{person}/waiting"),
            Self::Change(position, person) => write!(f, "change.{position}/{person}"),
            Self::CopyCursors(slot) => write!(f, "copy-cursors.{}", slot.0),
            Self::Secret(party) => write!(f, "{party}/secret"),
            Self::Logins(person) => write!(f, "{person}/logins"),
            Self::Tombstone(party) => write!(f, "{party}/tombstone"),
            Self::Cursors(slot) => write!(f, "cursors.{}", slot.0),
            Self::Adjustment(id, at, position) => write!(f, "{id}/adjustment.{}.{position}", at.0),
            Self::WalletEntry(id, at, position) => write!(f, "{id}/wallet.{}.{position}", at.0),
            Self::Daybook(at, id, position) => write!(f, "daybook.{}/{id}.{position}", at.0),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn a_key_comes_back_from_its_bytes(small: u64, wide: u128, key: u64) {
            for key in [
                Key::Rider(RiderId::from_raw(small)),
                Key::Driver(DriverId::from_raw(small)),
                Key::Booking(BookingId::from_raw(wide)),
                Key::Trip(TripId::from_raw(wide)),
                Key::RiderResponse(RiderId::from_raw(small), key),
                Key::DriverResponse(DriverId::from_raw(small), key),
                Key::RiderBooking(RiderId::from_raw(small), BookingId::from_raw(wide)),
                Key::DriverTrip(DriverId::from_raw(small), WallMs(key), TripId::from_raw(wide)),
                Key::OldRiderResponse(RiderId::from_raw(small), key),
                Key::OldDriverResponse(DriverId::from_raw(small), key),
                Key::TripTrail(TripId::from_raw(wide), WallMs(key)),
                Key::Queue(ZoneId::from_raw(small)),
                Key::SurgeTable(CityId(7), key),
                Key::TravelTimes(TravelTimesId { city: CityId(7), by_road: key < small }),
                Key::Payment(PaymentId::from_raw(wide)),
                Key::Refunds(PaymentId::from_raw(wide)),
                Key::Accounts(Slot(7)),
                Key::Contacts(Party::Rider(RiderId::from_raw(small))),
                Key::Contacts(Party::Driver(DriverId::from_raw(small))),
                Key::Notes(Party::Rider(RiderId::from_raw(small))),
                Key::Stamps(Person::Party(Party::Rider(RiderId::from_raw(small)))),
                Key::DeferredPersonCopy(Person::Party(Party::Driver(DriverId::from_raw(small)))),
                Key::Change(key, Person::Staff(small)),
                Key::CopyCursors(Slot(7)),
                Key::Cursors(Slot(7)),
                Key::Logins(Person::Party(Party::Rider(RiderId::from_raw(small)))),
                Key::Logins(Person::Staff(small)),
                Key::Secret(Party::Rider(RiderId::from_raw(small))),
                Key::Tombstone(Party::Driver(DriverId::from_raw(small))),
                Key::Adjustment(DriverId::from_raw(small), WallMs(key), small),
                Key::WalletEntry(RiderId::from_raw(small), WallMs(key), small),
                Key::Daybook(WallMs(key), BookingId::from_raw(wide), small),
            ] {
                prop_assert_eq!(Key::from_bytes(&key.to_bytes()), Ok(key));
            }
        }

        #[test]
        fn a_partys_keys_stand_together_in_order_of_time(
            small: u64,
            a: (u64, u128),
            b: (u64, u128),
        ) {
            let driver = DriverId::from_raw(small);
            let key = |(at, trip)| {
                Key::DriverTrip(driver, WallMs(at), TripId::from_raw(trip)).to_bytes()
            };
            prop_assert_eq!(key(a).cmp(&key(b)), a.cmp(&b));
            prop_assert!(key(a).starts_with(&Key::of_driver(driver)));
            let rider = RiderId::from_raw(small);
            let booking = Key::RiderBooking(rider, BookingId::from_raw(a.1));
            prop_assert!(booking.to_bytes().starts_with(&Key::of_rider(rider)));
        }

        #[test]
        fn random_bytes_are_a_key_or_an_error(bytes: Vec<u8>) {
            let _either = Key::from_bytes(&bytes);
        }
    }
}
