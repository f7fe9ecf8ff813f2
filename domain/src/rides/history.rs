//! The records that move to the archive: ended bookings with their trips, and the list of a
//! driver's trips.
//!
//! The last few ended bookings stay in the state, because phones request them and actors still
//! finish work on them. After that they never change, and are read from the archive.
//!
//! An archived record is sealed with the secret of the person in whose partition it lies. So it
//! holds little of the other person, whose erasure could not reach it.

use crate::payments::earnings;
use crate::rides::booking::reassign;
use crate::rides::trip::late_ride;
use proto::record::rides::trip::{Ended, PastTrip};
use proto::record::{Booking, Driver, Key, Offer, Trip};
use proto::{Point, TripId, WallMs, codec};

/// Maximum number of ended bookings that a partition keeps: about a megabyte with their trips.
pub const ENDED_BOOKINGS_MAX: usize = 256;
/// How long an ended booking stays in the state, in milliseconds: ten minutes.
pub const ARCHIVE_AFTER_MS: u64 = 10 * 60 * 1000;
/// How much longer it stays if a driver may still be driving one of its trips without a network, in
/// milliseconds. It stays as long after the last step of a late ride.
const LATE_STEPS_MS: u64 = 2 * 60 * 60 * 1000;
/// Maximum number of bookings that one command archives. One command ends at most one booking, so
/// two are enough to keep up.
pub const ARCHIVE_BATCH_MAX: usize = 2;
/// The points of a trail that collect in the state before they become one record: four minutes at
/// one point a second. A record for each upload would take more space than its points.
pub const TRAIL_POINTS: usize = 256;
/// Rough places are multiples of this many 1e-7 degrees: 0.01 degrees, about a kilometre.
const COARSE_GRID_E7: i32 = 100_000;

/// Returns a point near this one that identifies no address.
pub fn coarsen(point: Point) -> Point {
    let round =
        |e7: i32| (e7 + e7.signum() * (COARSE_GRID_E7 / 2)) / COARSE_GRID_E7 * COARSE_GRID_E7;
    let (lat_e7, lng_e7) = point.to_e7();
    Point::from_e7(round(lat_e7), round(lng_e7)).unwrap_or(point)
}

/// Returns true if a trip comes from the archive, and so lacks the name and number of its driver.
pub fn lacks_driver(trip: &Trip) -> bool {
    trip.driver_card.name.is_empty()
}

/// Returns a trip as the archive has it. The vehicle stays, because a receipt must name it.
pub fn to_archived_trip(mut trip: Trip) -> Trip {
    (trip.driver_card.name, trip.driver_card.phone) = (String::new(), None);
    trip.meter.waiting = Vec::new();
    trip
}

/// Returns true if a booking and its trips will never change again: it has ended, and all its
/// drivers are released.
pub fn has_ended<'a>(booking: &Booking, trip: impl Fn(TripId) -> Option<&'a Trip>) -> bool {
    let released = |trip: &Trip| trip.state.is_over() && !trip.release_due;
    booking.state.is_over() && reassign::trips(booking).all(|id| trip(id).is_some_and(released))
}

/// Returns the time from which [`ARCHIVE_AFTER_MS`] counts. `None` unless the booking
/// [has ended](has_ended), and so has any late ride.
pub fn ended_at<'a>(
    booking: &Booking,
    trip: impl Fn(TripId) -> Option<&'a Trip>,
) -> Option<WallMs> {
    let trips = || reassign::trips(booking).filter_map(&trip);
    if !has_ended(booking, &trip) || trips().any(late_ride::is_under_way) {
        return None;
    }
    let reported_at = booking.unbilled_ride.as_ref().map(|ride| ride.reported_at);
    let late_steps = trips().filter_map(|it| Some(it.late_ride.as_ref()?.transitions.last()?.at));
    let reported_at = reported_at.max(late_steps.max());
    let at = booking.updated_at.max(reported_at.unwrap_or_default());
    let may_be_driven =
        trips().map(Trip::notes).any(|it| it.was_silent || it.may_be_driven.is_some());
    Some(if may_be_driven || reported_at.is_some() { at.plus_ms(LATE_STEPS_MS) } else { at })
}

/// Returns the archive records of a booking.
pub fn records(booking: &Booking, trips: &[Trip]) -> Vec<(Key, Vec<u8>)> {
    let trips = trips
        .iter()
        .map(|trip| (Key::Trip(trip.id), codec::encode(&to_archived_trip(trip.clone()))));
    let mut records = vec![
        (Key::Booking(booking.id), codec::encode(booking)),
        (Key::RiderBooking(booking.rider, booking.id), Vec::new()),
    ];
    records.extend(trips);
    records
}

/// Returns the archive record of a trip in its driver's partition. `driver` has its earnings
/// already.
pub fn past_trip_record(
    driver: &Driver,
    offer: &Offer,
    ended: Ended,
    at: WallMs,
) -> (Key, Vec<u8>) {
    let Offer { booking, pickup, destination, .. } = *offer;
    let pickup = coarsen(pickup);
    let destination = destination.map(coarsen);
    let Ended { trip, state, earned, .. } = ended;
    let owed_minor =
        earned.map_or(0, |earned| earnings::balance_with_held_earnings(driver, earned.currency));
    let driven =
        PastTrip { trip, booking, ended: state, pickup, destination, at, earned, owed_minor };
    (Key::DriverTrip(driver.id, at, trip), codec::encode(&driven))
}
