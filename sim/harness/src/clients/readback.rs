//! Reads every booking, trip and driver that a client knows back, through the API and from any
//! node. All clients have stopped by then, so the records no longer change.

use crate::clients::client::Client;
use crate::history::{
    AtEnd, BookingAtEnd, DriverAtEnd, Observation, Operation, PhoneObservation, Read, TripAtEnd,
};
use crate::random::SeededRng;
use api::Driver;
use api::client::{Call, Failure};
use futures_util::stream::{self, StreamExt};
use proto::{BookingId, DriverId, TripId};
use serde::de::DeserializeOwned;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// Maximum number of reads at the same time.
const READ_CONCURRENCY: usize = 48;
/// A driver is freed by a message that follows the acknowledged end of the trip. So a driver who
/// seems stuck is read again this many times, with this pause.
const RETRIES_MAX: u32 = 20;
const RETRY_DELAY: Duration = Duration::from_millis(500);

/// Reads all records that this history refers to.
pub async fn read_back(client: &Client, observations: &[Observation], seed: u64) -> AtEnd {
    let (booking_ids, mut trip_ids, driver_ids) = referenced_ids(observations);
    let booking = |id| client.api.booking(id);
    let trip = |id| client.api.trip(id);
    let driver = |id| client.api.driver(id);
    let bookings: BTreeMap<_, Read<BookingAtEnd>> =
        read_all(client, seed, booking_ids, booking, |it| (&it).into()).await;
    trip_ids.extend(bookings.values().filter_map(|read| read.is()?.trip));
    let mut trips = read_all(client, seed, trip_ids, trip, |it| (&it).into()).await;
    let mut drivers = read_all(client, seed, driver_ids, driver, driver_at_end).await;
    // A driver may refer to a trip that no client knows. It may be a second trip, so it is read
    // too.
    let unknown = drivers.values().filter_map(|read| read.is()?.trip);
    let unknown: BTreeSet<TripId> = unknown.filter(|trip| !trips.contains_key(trip)).collect();
    trips.extend(read_all(client, seed, unknown, trip, |it| (&it).into()).await);
    for _ in 0..RETRIES_MAX {
        let is_stuck = |read: &Read<DriverAtEnd>| {
            is_stuck(read, &trips) || is_bound_to_an_end(read, &bookings)
        };
        let stuck: BTreeSet<DriverId> =
            drivers.iter().filter(|(_, read)| is_stuck(read)).map(|(id, _)| *id).collect();
        if stuck.is_empty() {
            break;
        }
        tokio::time::sleep(RETRY_DELAY).await;
        drivers.extend(read_all(client, seed, stuck, driver, driver_at_end).await);
    }
    AtEnd { bookings, trips, drivers }
}

/// Whether a driver is committed to a trip that is over.
pub(crate) fn is_stuck(
    driver: &Read<DriverAtEnd>,
    trips: &BTreeMap<TripId, Read<TripAtEnd>>,
) -> bool {
    let trip = driver.is().and_then(|driver| driver.trip);
    let trip = trip.and_then(|trip| trips.get(&trip)).and_then(Read::is);
    trip.is_some_and(|trip| trip.status.is_over())
}

/// Whether a driver is committed to a next ride whose booking is over.
pub(crate) fn is_bound_to_an_end(
    driver: &Read<DriverAtEnd>,
    bookings: &BTreeMap<BookingId, Read<BookingAtEnd>>,
) -> bool {
    let next = driver.is().and_then(|driver| driver.next);
    let booking = next.and_then(|next| bookings.get(&next)).and_then(Read::is);
    booking.is_some_and(|booking| booking.status.is_terminal())
}

fn driver_at_end(driver: Driver) -> DriverAtEnd {
    DriverAtEnd {
        city: driver.city_id,
        trip: driver.current_trip_id,
        booking: driver.current_booking_id,
        next: driver.next_booking_id,
    }
}

/// Returns all ids in the history.
fn referenced_ids(
    observations: &[Observation],
) -> (BTreeSet<BookingId>, BTreeSet<TripId>, BTreeSet<DriverId>) {
    let mut bookings = BTreeSet::new();
    let mut trips = BTreeSet::new();
    let mut drivers = BTreeSet::new();
    for Observation { operation, .. } in observations {
        match operation {
            Operation::DriverAcked { driver } => {
                drivers.insert(*driver);
            }
            Operation::BookingAcked { booking, .. }
            | Operation::CancelRequested { booking }
            | Operation::CancelAcked { booking } => {
                bookings.insert(*booking);
            }
            Operation::OfferSeen { booking, driver, .. } => {
                bookings.insert(*booking);
                drivers.insert(*driver);
            }
            Operation::AcceptAcked { booking, trip, driver, .. } => {
                bookings.insert(*booking);
                trips.insert(*trip);
                drivers.insert(*driver);
            }
            Operation::StepRequested { trip, driver, .. }
            | Operation::StepAcked { trip, driver, .. } => {
                trips.insert(*trip);
                drivers.insert(*driver);
            }
            Operation::Phone(PhoneObservation::Stored { trip, .. }) => {
                trips.insert(*trip);
            }
            Operation::BookingUnsettled { .. }
            | Operation::Phone(PhoneObservation::Moved { .. })
            | Operation::Shown(_)
            | Operation::Dispatch(_)
            | Operation::Payment(_)
            | Operation::Incident(_)
            | Operation::Refused { .. }
            | Operation::Unsettled { .. }
            | Operation::Priced { .. } => {}
        }
    }
    (bookings, trips, drivers)
}

/// Reads these records. The random numbers of each read depend only on its id, so that the order
/// does not matter.
pub(super) async fn read_all<'a, K, V, T>(
    client: &'a Client,
    seed: u64,
    ids: BTreeSet<K>,
    call: impl Fn(K) -> Call<'a, V> + Copy,
    make: impl Fn(V) -> T + Copy,
) -> BTreeMap<K, Read<T>>
where
    K: Ord + Copy,
    V: DeserializeOwned + Send,
{
    let read = |id: K| async move {
        let call = call(id);
        let mut rng = SeededRng::of(seed, &call.name());
        let read = match client.send(call, &mut rng).await {
            Ok(record) => Read::Is(make(record)),
            Err(Failure::OutcomeUnknown(_)) => Read::NoResponse,
            Err(failure) => Read::Missing(failure.to_string()),
        };
        (id, read)
    };
    stream::iter(ids).map(read).buffer_unordered(READ_CONCURRENCY).collect().await
}
