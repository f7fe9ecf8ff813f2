//! Makes the passengers of other riders erasable, such as a hotel's guests.
//!
//! An archived ride never changes, and its booker keeps it. So it is stored twice: sealed with a
//! secret for the passenger's phone number, and without the passenger. An erasure deletes that
//! secret, and the second copy is read from then on. The secret also tells whether a number has
//! ridden, so it is deleted when its last ride expires.

use super::search;
use proto::cipher::Secret;
use proto::record::people::passengers::{PassengerId, PassengerRecord};
use proto::record::{Booking, Phone, Trip};
use proto::slot::frozen_hash;
use proto::{RiderId, codec};
use std::ops::RangeInclusive;

/// How many rides of one booker a search finds for a passenger: the newest. An erasure covers all.
pub(crate) const RIDES_MAX: usize = 2_000;
/// A bucket tells 12 of a number's 33 bits, and a search tries one record in 4,096.
const BUCKETS: u16 = 4_096;
/// The first byte of a [`PassengerRecord`]. It differs from that of all other archived values.
const HAS_PASSENGER: u8 = 0xe3;

/// The digits of a phone number, without separators and leading zeros. It has no `Debug`, so that
/// it enters no log.
#[derive(PartialEq, Eq)]
pub(crate) struct Number(String);

impl Number {
    pub(crate) fn new(Phone(phone): &Phone) -> Self {
        Self(String::from_iter(search::number(&phone.replace("(0)", ""))))
    }

    /// Returns the number of a booking's passenger.
    pub(crate) fn of(booking: &Booking) -> Option<Self> {
        booking.passenger()?.phone.as_ref().map(Self::new)
    }

    /// Returns the id that this number has with a secret.
    pub(crate) fn id(&self, booker: RiderId, secret: &Secret) -> PassengerId {
        let Secret(hash) = secret.derive(self.0.as_bytes());
        let number_hash = u64::from_be_bytes(*hash.first_chunk().expect("a secret has 32 bytes"));
        PassengerId { bucket: self.bucket(), booker, number_hash }
    }

    /// Returns the ids that this number may have, with one booker or with any.
    pub(crate) fn possible_ids(&self, booker: Option<RiderId>) -> RangeInclusive<PassengerId> {
        ids_in(self.bucket(), booker)
    }

    /// Returns a few bits of a hash of the number.
    pub(crate) fn bucket(&self) -> u16 {
        let bucket = frozen_hash(self.0.as_bytes()) % u64::from(BUCKETS);
        u16::try_from(bucket).expect("there are few buckets")
    }
}

/// Returns the ids that the passengers of a booker may have.
pub(crate) fn possible_ids_of(
    booker: RiderId,
) -> impl Iterator<Item = RangeInclusive<PassengerId>> {
    (0..BUCKETS).map(move |bucket| ids_in(bucket, Some(booker)))
}

fn ids_in(bucket: u16, booker: Option<RiderId>) -> RangeInclusive<PassengerId> {
    let bound = |raw| PassengerId {
        bucket,
        booker: booker.unwrap_or(RiderId::from_raw(raw)),
        number_hash: raw,
    };
    bound(0)..=bound(u64::MAX)
}

/// Removes the passenger's name and number, and the note for the driver, which may describe them.
pub(crate) fn anonymise_booking(booking: &mut Booking) {
    let Some(desk) = &mut booking.desk else { return };
    desk.note = None;
    // A passenger without a name stays, or the booker would seem to have travelled.
    if let Some(passenger) = &mut desk.passenger {
        (passenger.name, passenger.phone) = (String::new(), None);
    }
}

pub(crate) fn anonymise_trip(trip: &mut Trip) {
    let card = &mut trip.rider_card;
    (card.name, card.phone, card.note) = (String::new(), None, None);
}

/// Seals the value of an archived record. `anonymous` is read in its place once the secret is gone.
pub(crate) fn seal(
    passenger: PassengerId,
    secret: &Secret,
    key: &[u8],
    value: &[u8],
    anonymous: Vec<u8>,
) -> Vec<u8> {
    let sealed = secret.seal_deterministically(key, value).into();
    let record = PassengerRecord { passenger, sealed, anonymous: anonymous.into() };
    [&[HAS_PASSENGER][..], &codec::encode(&record)].concat()
}

/// Opens a value that the booker's secret has opened. It need not have a passenger.
pub(crate) fn open(
    key: &[u8],
    value: Vec<u8>,
    secret_of: impl FnOnce(PassengerId) -> Option<Secret>,
) -> Option<Vec<u8>> {
    let Some(record) = value.strip_prefix(&[HAS_PASSENGER]) else { return Some(value) };
    let PassengerRecord { passenger, sealed, anonymous } = codec::decode(record).ok()?;
    let opened = secret_of(passenger).and_then(|secret| secret.open(key, &sealed));
    Some(opened.unwrap_or_else(|| anonymous.into()))
}
