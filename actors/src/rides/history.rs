//! The records that move to the archive: ended bookings with their trips, and the list of a
//! driver's trips.
//!
//! The last few ended bookings stay in the state, because phones request them and actors still
//! finish work on them. After that they never change, and are read from the archive.

use crate::rides::booking::reassign;
use proto::record::rides::trip::{Ended, PastTrip};
use proto::record::{Booking, Key, Offer, Trip};
use proto::{DriverId, TripId, WallMs, codec};

/// Maximum number of ended bookings that a partition keeps: about a megabyte with their trips.
pub const ENDED_MAX: usize = 256;
/// How long an ended booking stays in the state, in milliseconds: ten minutes.
pub const STAY_MS: u64 = 10 * 60 * 1000;
/// Maximum number of bookings that one command archives. One command ends at most one booking, so
/// two are enough to keep up.
pub const LEAVE_AT_ONCE: usize = 2;

/// Returns true if a booking and its trips will never change again: it has ended, and all its
/// drivers are released.
pub fn has_ended<'a>(booking: &Booking, trip: impl Fn(TripId) -> Option<&'a Trip>) -> bool {
    let released = |trip: &Trip| trip.state.is_over() && !trip.release_due;
    booking.state.is_over() && reassign::trips(booking).all(|id| trip(id).is_some_and(released))
}

/// Returns the archive records of a booking.
pub fn records(booking: &Booking, trips: &[Trip]) -> Vec<(Key, Vec<u8>)> {
    let trips = trips.iter().map(|trip| (Key::Trip(trip.id), codec::encode(trip)));
    let mut records = vec![
        (Key::Booking(booking.id), codec::encode(booking)),
        (Key::RiderBooking(booking.rider, booking.id), Vec::new()),
    ];
    records.extend(trips);
    records
}

/// Returns the archive record of a trip in its driver's partition.
pub fn driven(driver: DriverId, offer: &Offer, ended: Ended, at: WallMs) -> (Key, Vec<u8>) {
    let Offer { booking, pickup, destination, .. } = *offer;
    let Ended { trip, state, earned } = ended;
    let driven = PastTrip { trip, booking, ended: state, pickup, destination, at, earned };
    (Key::DriverTrip(driver, at, trip), codec::encode(&driven))
}
