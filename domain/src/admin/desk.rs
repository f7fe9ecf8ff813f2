//! The jobs of the dispatch desk: which bookings it shows, and in which order. Each partition
//! selects its own most urgent ones, and the node of the desk merges them in the same order.

use super::listing::{PAGE_BYTES, READ_MAX, booking_since, within};
use crate::rides::history::ARCHIVE_AFTER_MS;
use proto::codec::{self, CodecError};
use proto::record::admin::desk::{DeskJob, JobPage, JobQuery};
use proto::record::{Booking, BookingState, Key, OfferState, Payment, Rider, Trip, TripState};
use proto::{BookingId, PaymentId, WallMs};
use serde::de::DeserializeOwned;
use std::cmp::Reverse;

/// A booking for later is a job from this time before its pickup, in milliseconds: a day.
const LOOKAHEAD_MS: u64 = 24 * 60 * 60 * 1_000;

/// How much a job needs a dispatcher. The lowest value is the most urgent.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Urgency {
    /// It has no car, and has searched since this time.
    Searching(WallMs),
    /// Its search ended without a car at this time, and a passenger may still be waiting.
    Expired(Reverse<WallMs>),
    /// Its car has been on the way or at the pickup since this time.
    Fetching(WallMs),
    /// Its passenger has been aboard since this time.
    Riding(WallMs),
    /// It is for later, with a pickup at this time.
    Scheduled(WallMs),
    /// It ended at this time.
    Ended(Reverse<WallMs>),
}

/// Returns the place of a job in the list. The id keeps equally urgent jobs from changing places.
pub fn order(job: &DeskJob) -> (Urgency, BookingId) {
    let at = since(job);
    let is_aboard = |trip: &Trip| matches!(trip.state, TripState::InProgress | TripState::Paused);
    let urgency = match job.booking.state {
        BookingState::Open | BookingState::Offering => Urgency::Searching(at),
        BookingState::Expired => Urgency::Expired(Reverse(at)),
        BookingState::Assigned { .. } if job.trip.as_ref().is_some_and(is_aboard) => {
            Urgency::Riding(at)
        }
        BookingState::Assigned { .. } => Urgency::Fetching(booking_since(&job.booking)),
        BookingState::Scheduled => Urgency::Scheduled(job.booking.pickup_at().unwrap_or(at)),
        BookingState::Cancelled { .. } | BookingState::Completed | BookingState::Paid => {
            Urgency::Ended(Reverse(at))
        }
    };
    (urgency, job.booking.id)
}

/// Returns when the booking or its trip got its state. A search counts from its start.
pub fn since(job: &DeskJob) -> WallMs {
    let last_step = job.trip.as_ref().and_then(|trip| trip.transitions.last());
    last_step.map_or_else(|| booking_since(&job.booking), |step| step.at)
}

/// Returns the key at which [`page`] begins to read.
pub fn first_key() -> Key {
    Key::Booking(BookingId::from_raw(0))
}

/// Returns the most urgent jobs of a partition. `records` are its keys and values from
/// [`first_key`] on, in order. `find` returns the values of other keys.
pub fn page<'a>(
    query: JobQuery,
    now: WallMs,
    records: impl Iterator<Item = (&'a [u8], &'a [u8])>,
    find: impl Fn(Key) -> Option<&'a [u8]>,
) -> Result<JobPage, CodecError> {
    let mut page = JobPage::default();
    let mut found = Vec::new();
    for (read, record) in within(query.scope, first_key(), records).enumerate() {
        let (_, value) = record?;
        if read == READ_MAX {
            page.more = true;
            break;
        }
        let booking: Booking = codec::decode(value)?;
        if is_job(&booking, now) && query.city.is_none_or(|city| city == booking.requirements.city)
        {
            let trip = booking.trip.and_then(|trip| find(Key::Trip(trip)));
            let bytes = value.len() + trip.map_or(0, <[u8]>::len);
            found.push((job(booking, decode_optional(trip)?, &find)?, bytes));
        }
    }
    found.sort_by_cached_key(|(job, _)| order(job));
    let mut page_bytes = 0;
    for (job, bytes) in found {
        if page.jobs.len() == usize::from(query.max) || page_bytes >= PAGE_BYTES {
            page.more = true;
            break;
        }
        page_bytes += bytes;
        page.jobs.push(job);
    }
    Ok(page)
}

/// Returns true if the desk shows a booking. One that was replaced goes on in its replacement.
fn is_job(booking: &Booking, now: WallMs) -> bool {
    if booking.state.is_over() {
        return booking.replaced_by.is_none() && now.since(booking.updated_at) < ARCHIVE_AFTER_MS;
    }
    let is_near = |pickup_at: WallMs| pickup_at <= now.plus_ms(LOOKAHEAD_MS);
    booking.state != BookingState::Scheduled || booking.pickup_at().is_none_or(is_near)
}

fn job<'a>(
    mut booking: Booking,
    trip: Option<Trip>,
    find: impl Fn(Key) -> Option<&'a [u8]>,
) -> Result<DeskJob, CodecError> {
    booking.attempts.clear();
    let promised = booking.promised_driver();
    booking
        .offers
        .retain(|(it, state)| *state == OfferState::Pending || Some(it.driver) == promised);
    let rider: Option<Rider> = decode_optional(find(Key::Rider(booking.rider)))?;
    let (rider_name, rider_phone) =
        rider.map(|rider| (rider.name, rider.profile.phone)).unwrap_or_default();
    let payment = booking.trip.and_then(|trip| find(Key::Payment(PaymentId::of(trip))));
    let unsettled = decode_optional::<Payment>(payment)?.map(|payment| payment.state);
    Ok(DeskJob { booking, trip, rider_name, rider_phone, unsettled })
}

fn decode_optional<T: DeserializeOwned>(value: Option<&[u8]>) -> Result<Option<T>, CodecError> {
    value.map(codec::decode).transpose()
}
