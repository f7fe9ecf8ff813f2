//! The jobs of the dispatch desk: which bookings it shows, and in which order. Each partition
//! selects its own most urgent ones, and the node of the desk merges them in the same order.

use super::listing::{PAGE_BYTES, READ_MAX, booking_since, within};
use crate::payments::payment::awaits_cash;
use crate::people::search;
use crate::rides::history::ARCHIVE_AFTER_MS;
use proto::codec::{self, CodecError};
use proto::record::admin::desk::{DeskJob, JobPage, JobQuery};
use proto::record::people::search::SearchText;
use proto::record::{Booking, BookingState, Key, OfferState, Payment, Rider, Trip, TripState};
use proto::{BookingId, PaymentId, WallMs};
use serde::de::DeserializeOwned;
use std::cmp::Reverse;

/// A booking for later is a job from this time before its pickup, in milliseconds: a day.
pub(crate) const LOOKAHEAD_MS: u64 = 24 * 60 * 60 * 1_000;

/// How much a job needs a dispatcher. The lowest value is the most urgent.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Urgency {
    /// It has ended, but a driver reported at this time that they had driven it without a bill.
    Unbilled(WallMs),
    /// It has no car, and has searched since this time.
    Searching(WallMs),
    /// Its search ended without a car at this time, and a passenger may still be waiting.
    Expired(Reverse<WallMs>),
    /// Its car has been on the way or at the pickup since this time.
    Fetching(WallMs),
    /// Its passenger has been aboard since this time.
    Riding(WallMs),
    /// It ended at this time, and its driver gets no offers until the cash is reported.
    CashDue(WallMs),
    /// It is for later, with a pickup at this time.
    Scheduled(WallMs),
    /// It ended at this time.
    Ended(Reverse<WallMs>),
}

/// Returns the place of a job in the list. The id keeps equally urgent jobs from changing places.
pub fn order(job: &DeskJob) -> (Urgency, BookingId) {
    (urgency(&job.booking, job.trip.as_ref()), job.booking.id)
}

pub(crate) fn urgency(booking: &Booking, trip: Option<&Trip>) -> Urgency {
    let at = changed_at(booking, trip);
    let is_aboard = |trip: &Trip| matches!(trip.state, TripState::InProgress | TripState::Paused);
    if let Some(ride) = booking.unbilled_ride.as_ref().filter(|_| booking.state.is_over()) {
        return Urgency::Unbilled(ride.reported_at);
    }
    match booking.state {
        BookingState::Open | BookingState::Offering => Urgency::Searching(at),
        BookingState::Expired => Urgency::Expired(Reverse(at)),
        BookingState::Assigned { .. } if trip.is_some_and(is_aboard) => Urgency::Riding(at),
        BookingState::Assigned { .. } => Urgency::Fetching(booking_since(booking)),
        BookingState::Scheduled => Urgency::Scheduled(booking.pickup_at().unwrap_or(at)),
        BookingState::Completed if trip.is_some_and(awaits_cash) => Urgency::CashDue(at),
        BookingState::Cancelled { .. } | BookingState::Completed | BookingState::Paid => {
            Urgency::Ended(Reverse(at))
        }
    }
}

/// Returns when the booking or its trip got its state. A search counts from its start.
pub fn since(job: &DeskJob) -> WallMs {
    changed_at(&job.booking, job.trip.as_ref())
}

fn changed_at(booking: &Booking, trip: Option<&Trip>) -> WallMs {
    let last_step = trip.and_then(|trip| trip.transitions.last());
    last_step.map_or_else(|| booking_since(booking), |step| step.at)
}

/// Returns how many of the most urgent jobs [`page`] needs. The last one shows that there are more.
pub fn jobs_to_read(query: JobQuery, text: Option<&SearchText>) -> usize {
    1 + if text.is_some() { READ_MAX } else { query.max.into() }
}

/// Returns the most urgent jobs of a partition that have all words of `text`. `records` are the
/// keys and values of the [`jobs_to_read`]. `find` returns the values of other keys.
pub fn page<'a>(
    query: JobQuery,
    text: Option<&SearchText>,
    now: WallMs,
    records: impl Iterator<Item = (&'a [u8], &'a [u8])>,
    find: impl Fn(Key) -> Option<&'a [u8]>,
) -> Result<JobPage, CodecError> {
    let words = text.map(|SearchText(text)| search::name(text));
    let mut page = JobPage::default();
    let mut found = Vec::new();
    let kind = Key::Booking(BookingId::from_raw(0));
    for (read, record) in within(query.scope, kind, records).enumerate() {
        let (_, value) = record?;
        if read == READ_MAX {
            page.more = true;
            break;
        }
        let booking: Booking = codec::decode(value)?;
        let trip = booking.trip.and_then(|trip| find(Key::Trip(trip)));
        let bytes = value.len() + trip.map_or(0, <[u8]>::len);
        let trip = decode_optional(trip)?;
        if is_job(query, &booking, trip.as_ref(), now) {
            let job = job(booking, trip, &find)?;
            if words.as_ref().is_none_or(|words| has_words(&job, words)) {
                found.push((job, bytes));
            }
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
pub(crate) fn is_job(query: JobQuery, booking: &Booking, trip: Option<&Trip>, now: WallMs) -> bool {
    if query.city.is_some_and(|city| city != booking.requirements.city) {
        return false;
    }
    if booking.state.is_over() {
        let is_recent = now.since(booking.updated_at) < ARCHIVE_AFTER_MS;
        let is_unbilled = booking.unbilled_ride.is_some() || trip.is_some_and(awaits_cash);
        return booking.replaced_by.is_none() && is_recent || is_unbilled;
    }
    let is_near = |pickup_at: WallMs| pickup_at <= now.plus_ms(LOOKAHEAD_MS);
    booking.state != BookingState::Scheduled || booking.pickup_at().is_none_or(is_near)
}

/// Returns true if each word is part of a job's people, places or car. `matches` in
/// `web/desk/jobs.js` filters the jobs that the desk already has by the same rule.
fn has_words(job: &DeskJob, words: &str) -> bool {
    let DeskJob { booking, trip, rider_name, rider_phone, .. } = job;
    let passenger = booking.passenger();
    let phone = passenger.and_then(|it| it.phone.as_ref()).or(rider_phone.as_ref());
    let digits = phone.map(|phone| phone.0.replace(|sign: char| !sign.is_ascii_digit(), ""));
    let car = trip.as_ref().map(|trip| &trip.driver_card);
    let fields = [
        Some(rider_name.as_str()),
        passenger.map(|passenger| passenger.name.as_str()),
        phone.map(|phone| phone.0.as_str()),
        digits.as_deref(),
        booking.reference(),
        Some(booking.pickup.address.as_str()),
        booking.destination.as_ref().map(|place| place.address.as_str()),
        booking.preassigned.as_ref().and_then(|driver| driver.call_sign.as_deref()),
        car.and_then(|car| car.vehicle.call_sign.as_deref()),
        car.map(|car| car.vehicle.plate.as_str()),
        car.map(|car| car.name.as_str()),
    ];
    let text = search::name(&Vec::from_iter(fields.into_iter().flatten()).join(" "));
    words.split(' ').all(|word| {
        // The zeros before a phone number stand for a country code.
        let is_number = word.bytes().all(|byte| byte.is_ascii_digit());
        text.contains(if is_number { word.trim_start_matches('0') } else { word })
    })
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
