//! Lists of a partition's live records, for operators: which records a page has, and what each row
//! shows. A page begins at an id and ends at one. So a record that stays for the whole time is in
//! exactly one page, whatever else comes or goes.

use crate::people::avoided;
use crate::rides::booking::promise;
use proto::codec::{self, CodecError};
use proto::record::admin::desk::DeskJob;
use proto::record::admin::list::{
    BookingPhase, BookingRow, DriverRow, HoldsRow, ListKind, ListPage, ListQuery, ListRow, TripRow,
};
use proto::record::notifications::{Contacts, Private};
use proto::record::people::party::Party;
use proto::record::{
    Booking, BookingState, CityId, Driver, DriverStatus, Key, OfferState, Payment, Rider, Trip,
    TripState,
};
use proto::{BookingId, DriverId, PaymentId, RiderId, Scope, TripId, WallMs};
use serde::de::DeserializeOwned;

/// Maximum number of records that one page reads. At a few microseconds each, a page occupies its
/// thread for some milliseconds.
pub const READ_MAX: usize = 4_096;
/// A page ends after this many bytes of jobs, so that it fits into one response between nodes. A
/// job has one or two kilobytes.
pub(super) const PAGE_BYTES: usize = 512 << 10;

/// Returns the first key of a page.
pub fn first_key(query: &ListQuery) -> Key {
    match query.of {
        ListKind::Bookings(_) | ListKind::Promised(_) => {
            Key::Booking(BookingId::from_raw(query.from))
        }
        ListKind::Trips(_) => Key::Trip(TripId::from_raw(query.from)),
        ListKind::Payments => Key::Payment(PaymentId::from_raw(query.from)),
        ListKind::WholeRiders => {
            Key::Rider(RiderId::from_raw(u64::try_from(query.from).unwrap_or(u64::MAX)))
        }
        ListKind::Drivers(_)
        | ListKind::WholeDrivers(_)
        | ListKind::Holds
        | ListKind::CallSign(_) => {
            Key::Driver(DriverId::from_raw(u64::try_from(query.from).unwrap_or(u64::MAX)))
        }
    }
}

/// Returns a page. `records` are the keys and values from [`first_key`] on, in order, or those of
/// them that an index has selected. `find` returns the values of other keys: a row also shows names
/// and cities from related records.
pub fn page<'a>(
    query: &ListQuery,
    now: WallMs,
    records: impl Iterator<Item = (&'a [u8], &'a [u8])>,
    find: impl Fn(Key) -> Option<&'a [u8]>,
) -> Result<ListPage, CodecError> {
    let reader = Reader { query, now, find };
    let mut page = ListPage::default();
    let mut job_bytes = 0;
    for (read, record) in (1..).zip(within(query.scope, first_key(query), records)) {
        let (key, value) = record?;
        let (row, next) = match (&query.of, key) {
            (ListKind::Bookings(phases), Key::Booking(id)) => {
                (reader.booking(value, phases, None)?, id.to_raw().checked_add(1))
            }
            (ListKind::Trips(states), Key::Trip(id)) => {
                (reader.trip(value, states)?, id.to_raw().checked_add(1))
            }
            (ListKind::Drivers(statuses), Key::Driver(id)) => {
                (reader.driver(value, statuses, None)?, id.to_raw().checked_add(1).map(u128::from))
            }
            (ListKind::Promised(driver), Key::Booking(id)) => {
                let row = reader.booking(value, &[BookingPhase::Scheduled], Some(*driver))?;
                (row, id.to_raw().checked_add(1))
            }
            (ListKind::CallSign(sign), Key::Driver(id)) => {
                (reader.driver(value, &[], Some(sign))?, id.to_raw().checked_add(1).map(u128::from))
            }
            (ListKind::WholeRiders, Key::Rider(id)) => {
                let mail = reader.mail(Party::Rider(id))?;
                let row = ListRow::WholeRider(codec::decode(value)?, mail);
                ((!id.is_street()).then_some(row), id.to_raw().checked_add(1).map(u128::from))
            }
            (ListKind::WholeDrivers(statuses), Key::Driver(id)) => {
                let mail = reader.mail(Party::Driver(id))?;
                let row = ListRow::WholeDriver(codec::decode(value)?, mail);
                let is_listed = reader.driver(value, statuses, None)?.is_some();
                (is_listed.then_some(row), id.to_raw().checked_add(1).map(u128::from))
            }
            (ListKind::Holds, Key::Driver(id)) => {
                (reader.holds(value)?, id.to_raw().checked_add(1).map(u128::from))
            }
            (ListKind::Payments, Key::Payment(id)) => {
                let payment: Payment = codec::decode(value)?;
                let is_old = reader.is_old(Some(payment.opened_at));
                (is_old.then_some(ListRow::Payment(payment)), id.to_raw().checked_add(1))
            }
            _ => break, // all records are of the kind of the first key
        };
        if matches!(&row, Some(ListRow::Booking(BookingRow { job: Some(_), .. }))) {
            job_bytes += 2 * value.len(); // the row repeats the places
        } else if matches!(&row, Some(ListRow::WholeRider(..) | ListRow::WholeDriver(..))) {
            job_bytes += value.len();
        }
        page.rows.extend(row);
        if page.rows.len() >= query.max.into() || read == READ_MAX || job_bytes >= PAGE_BYTES {
            page.next = next;
            break;
        }
    }
    Ok(page)
}

/// Returns the records of a scope that are of the kind of `first`; keys are ordered by kind. Other
/// tenants' records are skipped by key. They count against no limit, so no cursor has their ids.
pub(crate) fn within<'a>(
    scope: Scope,
    first: Key,
    records: impl Iterator<Item = (&'a [u8], &'a [u8])>,
) -> impl Iterator<Item = Result<(Key, &'a [u8]), CodecError>> {
    let kind = first.to_bytes().first().copied();
    records
        .take_while(move |(key, _)| key.first().copied() == kind)
        .map(|(key, value)| Ok((Key::from_bytes(key)?, value)))
        .filter(move |record| !matches!(record, Ok((key, _)) if !scope.owns(Key::slot(*key))))
}

struct Reader<'q, F> {
    query: &'q ListQuery,
    now: WallMs,
    find: F,
}

impl<'a, F: Fn(Key) -> Option<&'a [u8]>> Reader<'_, F> {
    fn read<T: DeserializeOwned>(&self, key: Key) -> Result<Option<T>, CodecError> {
        (self.find)(key).map(codec::decode).transpose()
    }

    fn mail(&self, party: Party) -> Result<Option<Private>, CodecError> {
        Ok(self.read::<Contacts>(Key::Contacts(party))?.and_then(|it| it.contact.mail))
    }

    /// Returns true if a state has lasted long enough. Without a time, it is only listed if any age
    /// is wanted.
    fn is_old(&self, since: Option<WallMs>) -> bool {
        let ms = self.query.older_than_ms;
        ms == 0 || since.is_some_and(|since| self.now.since(since) >= ms)
    }

    fn is_in(&self, city: CityId) -> bool {
        self.query.city.is_none_or(|wanted| wanted == city)
    }

    fn booking(
        &self,
        value: &[u8],
        phases: &[BookingPhase],
        promised_to: Option<DriverId>,
    ) -> Result<Option<ListRow>, CodecError> {
        let booking: Booking = codec::decode(value)?;
        let phase = BookingPhase::from(&booking.state);
        let since = booking_since(&booking);
        let wanted = (phases.is_empty() || phases.contains(&phase))
            && (promised_to.is_none() || promised_to == promise::holder(&booking));
        if !wanted || !self.is_old(Some(since)) || !self.is_in(booking.requirements.city) {
            return Ok(None);
        }
        let rider: Option<Rider> = self.read(Key::Rider(booking.rider))?;
        if rider.iter().flat_map(avoided::drivers).any(|driver| promised_to == Some(driver)) {
            return Ok(None);
        }
        let won = booking.offers.iter().find(|(_, state)| *state == OfferState::Accepted);
        let job = (phase == BookingPhase::Scheduled).then(|| DeskJob {
            booking: booking.clone(),
            trip: None,
            rider_name: rider.as_ref().map(|it| it.name.clone()).unwrap_or_default(),
            rider_phone: rider.as_ref().and_then(|it| it.profile.phone.clone()),
            unsettled: None,
        });
        Ok(Some(ListRow::Booking(BookingRow {
            job: job.map(Box::new),
            id: booking.id,
            rider: booking.rider,
            rider_name: rider.map(|rider| rider.name),
            phase,
            since,
            city: booking.requirements.city,
            kind: booking.requirements.kind,
            driver: won.map(|(offer, _)| offer.driver),
            trip: booking.trip,
            pickup_at: booking.pickup_at(),
            pickup: booking.pickup,
            destination: booking.destination,
        })))
    }

    fn trip(&self, value: &[u8], states: &[TripState]) -> Result<Option<ListRow>, CodecError> {
        let trip: Trip = codec::decode(value)?;
        let since = trip.transitions.last().map_or(trip.id.created_at(), |last| last.at);
        let wanted = states.is_empty() || states.contains(&trip.state);
        if !wanted || !self.is_old(Some(since)) {
            return Ok(None);
        }
        // A trip has no city of its own. Its booking is in the same partition, and leaves with it.
        let booking: Option<Booking> = self.read(Key::Booking(trip.booking))?;
        let Some(city) =
            booking.map(|booking| booking.requirements.city).filter(|it| self.is_in(*it))
        else {
            return Ok(None);
        };
        Ok(Some(ListRow::Trip(TripRow {
            id: trip.id,
            booking: trip.booking,
            rider: trip.rider,
            rider_name: trip.rider_card.name,
            driver: trip.driver,
            driver_name: trip.driver_card.name,
            state: trip.state,
            since,
            city,
            pickup: trip.pickup,
            destination: trip.destination,
        })))
    }

    fn holds(&self, value: &[u8]) -> Result<Option<ListRow>, CodecError> {
        let Driver { id, name, city, mut holds, .. } = codec::decode(value)?;
        holds.retain(|hold| self.is_old(Some(hold.since)));
        let is_listed = !holds.is_empty() && self.is_in(city);
        Ok(is_listed.then_some(ListRow::Holds(HoldsRow { driver: id, name, holds })))
    }

    fn driver(
        &self,
        value: &[u8],
        statuses: &[DriverStatus],
        call_sign: Option<&str>,
    ) -> Result<Option<ListRow>, CodecError> {
        let driver: Driver = codec::decode(value)?;
        let status = driver.status();
        let since = driver_since(&driver, status);
        let own_sign = driver.vehicle.call_sign.as_deref().unwrap_or_default();
        let wanted = (statuses.is_empty() || statuses.contains(&status))
            && call_sign.is_none_or(|sign| sign.to_lowercase() == own_sign.to_lowercase());
        if !wanted || !self.is_old(since) || !self.is_in(driver.city) {
            return Ok(None);
        }
        Ok(Some(ListRow::Driver(driver_row(driver))))
    }
}

/// Returns what a list shows of a driver.
pub fn driver_row(driver: Driver) -> DriverRow {
    let status = driver.status();
    let since = driver_since(&driver, status);
    let first = driver.accepted().next();
    DriverRow {
        id: driver.id,
        status,
        since,
        city: driver.city,
        kind: driver.vehicle.kind,
        offer: driver.offered().map(|offer| offer.id),
        booking: first.map(|job| job.offer.booking),
        trip: first.and_then(|job| job.trip()),
        plate: driver.vehicle.plate.clone(),
        call_sign: driver.vehicle.call_sign.clone(),
        verified_until: driver.kyc.as_ref().map(|kyc| kyc.until),
        name: driver.name,
    }
}

/// Returns when the state of a booking last changed. A search counts from its start.
pub(super) fn booking_since(booking: &Booking) -> WallMs {
    match &booking.state {
        BookingState::Scheduled | BookingState::Open | BookingState::Offering => booking.opened_at,
        BookingState::Assigned { trip, .. } => trip.created_at(),
        BookingState::Cancelled { .. }
        | BookingState::Expired
        | BookingState::Completed
        | BookingState::Paid => booking.updated_at,
    }
}

/// Returns when a driver began to wait for a ride, or accepted one. The record has no time for
/// drivers off duty.
fn driver_since(driver: &Driver, status: DriverStatus) -> Option<WallMs> {
    match driver.accepted().next() {
        Some(job) => Some(job.trip().map_or(job.offer.created_at, |trip| trip.created_at())),
        None => (status != DriverStatus::Offline).then_some(driver.idle_since),
    }
}
