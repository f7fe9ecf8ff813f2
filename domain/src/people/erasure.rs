//! The rules of an erasure (GDPR, Article 17): what prevents it, and what remains.
//!
//! Live records are deleted. Archived ones are in segments, which never change, so they are
//! *crypto-shredded*: each is sealed with a secret of its person, and the erasure deletes the
//! secret.

use crate::rides::history::coarsen;
use proto::cipher::Secret;
use proto::record::BanReason;
use proto::record::Reason;
use proto::record::people::party::{Party, SealedRecord, Tombstone};
use proto::record::rides::trip::{RiderCard, Route};
use proto::record::{Ban, Booking, BookingState, Driver, Duty, Payment, Place, Rider, Trip};
use proto::{WallMs, codec};

/// How long a tombstone stays, in milliseconds: 90 days, the longest life of a backup.
pub const TOMBSTONE_TTL_MS: u64 = 90 * 24 * 60 * 60 * 1_000;
/// The first byte of a [`SealedRecord`]. All other values begin with [`codec::VERSION`], or are
/// empty.
const SEALED: u8 = 0xe2;

/// Returns what in a rider's record prevents their erasure, as a sentence for the operator.
pub fn rider_obstacle(rider: &Rider) -> Option<String> {
    if let Some(booking) = rider.bookings().next() {
        return Some(format!("{booking} has not ended; cancel or end it"));
    }
    if let Some((currency, minor)) = rider.wallet.balances.first_key_value() {
        return Some(format!("the wallet has {minor} minor units of {currency}; settle it"));
    }
    let unpaid = rider.unpaid.first()?;
    Some(format!("{} is not paid; collect it or write it off", unpaid.payment))
}

/// Returns what in a driver's record prevents their erasure, as a sentence for the operator.
pub fn driver_obstacle(driver: &Driver) -> Option<String> {
    if let Some(job) = driver.jobs.first() {
        return Some(format!("the driver has an offer or a trip of {}; end it", job.offer.booking));
    }
    if driver.duty == Duty::Online {
        return Some("the driver is online; take them offline".to_owned());
    }
    if let Some(hold) = driver.holds.first() {
        return Some(format!("the earnings of {} are held; release or withhold them", hold.trip));
    }
    let (currency, minor) = driver.balances.iter().find(|(_, minor)| **minor != 0)?;
    Some(format!("the balance is {minor} minor units of {currency}; settle it"))
}

/// Returns the ban of a person who registers again after their erasure.
pub fn ban(tombstone: Tombstone, now: WallMs) -> Option<Ban> {
    let until = tombstone.banned_until.filter(|until| now < *until)?;
    Some(Ban { until, reason: BanReason::BeforeErasure })
}

/// Returns true if a tombstone is no longer needed.
pub fn has_expired(tombstone: Tombstone, now: WallMs) -> bool {
    now.since(tombstone.erased_at) > TOMBSTONE_TTL_MS && ban(tombstone, now).is_none()
}

fn anonymous_place(place: &Place) -> Place {
    Place { point: coarsen(place.point), address: String::new(), is_approximate: false }
}

/// Removes the rider's data from a booking that must stay until its driver is released.
pub fn anonymise_booking(booking: &mut Booking) {
    booking.pickup = anonymous_place(&booking.pickup);
    booking.destination = booking.destination.as_ref().map(anonymous_place);
    (booking.stops, booking.delivery, booking.card) = (Vec::new(), None, None);
    booking.desk = None;
    for (offer, _) in &mut booking.offers {
        (offer.pickup, offer.destination) = (coarsen(offer.pickup), offer.destination.map(coarsen));
    }
    if let BookingState::Cancelled { reason, .. } = &mut booking.state {
        *reason = Some(Reason::Erased);
    }
}

/// Removes the rider's data from a trip that must stay until its driver is released.
pub fn anonymise_trip(trip: &mut Trip) {
    trip.pickup = anonymous_place(&trip.pickup);
    trip.destination = trip.destination.as_ref().map(anonymous_place);
    (trip.rider_card, trip.route) = (RiderCard::default(), Route::default());
    (trip.code, trip.ending, trip.handover) = (None, None, None);
    (trip.meter, trip.live, trip.terminal_slip) = Default::default();
    for transition in &mut trip.transitions {
        transition.reason.take_if(|reason| matches!(reason, Reason::Remark { .. }));
    }
}

/// Returns what the books keep of a payment after the erasure of its payer: all but card and texts.
pub fn anonymous_payment(mut payment: Payment) -> Payment {
    if let Some(card) = &mut payment.card {
        for detail in [&mut card.customer, &mut card.method, &mut card.brand, &mut card.last4] {
            detail.clear();
        }
    }
    (payment.objection, payment.raise_reason) = (None, None);
    payment
}

/// Seals the value of an archived record. `anonymous` is read in its place once the secret is gone.
pub fn seal(
    owner: Party,
    secret: &Secret,
    key: &[u8],
    value: &[u8],
    anonymous: Option<Vec<u8>>,
) -> Vec<u8> {
    let sealed = secret.seal_deterministically(key, value).into();
    let record = SealedRecord { owner, sealed, anonymous: anonymous.map(Into::into) };
    [&[SEALED][..], &codec::encode(&record)].concat()
}

/// Opens an archived value, which need not be sealed. `None` if its owner was erased. They may have
/// registered again since, with another secret.
pub fn open(
    key: &[u8],
    archived: Vec<u8>,
    secret_of: impl FnOnce(Party) -> Option<Secret>,
) -> Option<Vec<u8>> {
    let Some(record) = archived.strip_prefix(&[SEALED]) else { return Some(archived) };
    let SealedRecord { owner, sealed, anonymous } = codec::decode(record).ok()?;
    let opened = secret_of(owner).and_then(|secret| secret.open(key, &sealed));
    opened.or_else(|| anonymous.map(Into::into))
}
