//! Compares the bills of rides with the prices that were shown before.

use crate::report::BillStats;
use api::client::Party;
use api::{DistanceSource, Receipt, TripStatus};
use futures_util::stream::{self, StreamExt};
use proto::{BookingId, DriverId, TripId};
use sim_harness::clients::client::Client;
use sim_harness::history::AtEnd;
use sim_harness::random::SeededRng;

/// The highest speed of a run whose bills are compared. Nodes measure a way every two seconds, and
/// faster cars turn several corners in that time.
pub(super) const SPEED_MAX: f64 = 8.0;
/// Maximum number of bills that are compared. More would hardly change their share.
const BILLS_MAX: usize = 1_000;
/// Maximum number of bills that are read at the same time.
const READ_CONCURRENCY: usize = 48;
/// Half of the width of a price range, in percent: the default of the policy.
const PRICE_RANGE_HALF_WIDTH_PCT: u64 = 15;

/// Compares the bills of completed trips. Leaves out those that no node returns.
pub(super) async fn compare(client: &Client, at_end: &AtEnd, seed: u64) -> BillStats {
    let trips = at_end.trips.iter().filter_map(|(trip, read)| Some((*trip, read.is()?)));
    let completed = trips.filter(|(_, trip)| trip.status == TripStatus::Completed);
    let chosen: Vec<(TripId, BookingId, DriverId)> =
        completed.map(|(id, trip)| (id, trip.booking, trip.driver)).take(BILLS_MAX).collect();
    let compared = |ids| compare_one(client, ids, seed);
    let all: Vec<Option<(bool, bool)>> =
        stream::iter(chosen).map(compared).buffer_unordered(READ_CONCURRENCY).collect().await;
    let all: Vec<(bool, bool)> = all.into_iter().flatten().collect();
    BillStats {
        compared: all.len(),
        within: all.iter().filter(|(within, _)| *within).count(),
        measured: all.iter().filter(|(_, measured)| *measured).count(),
    }
}

/// Returns whether a bill is within the range, and whether its distance was measured.
async fn compare_one(
    client: &Client,
    (trip, booking, driver): (TripId, BookingId, DriverId),
    seed: u64,
) -> Option<(bool, bool)> {
    let mut rng = SeededRng::of(seed, &format!("bill of {trip}"));
    let booking = client.send(client.api.booking(booking), &mut rng).await.ok()?;
    let receipt = client.api.receipt(Party::Driver(driver), trip);
    let Receipt { total_minor, trip_summary, .. } = client.send(receipt, &mut rng).await.ok()?;
    let shown = booking.estimated_fare_minor;
    let within = total_minor.abs_diff(shown) * 100 <= shown * PRICE_RANGE_HALF_WIDTH_PCT;
    let measured = trip_summary.is_some_and(|trip| trip.distance_by == DistanceSource::Trail);
    Some((within, measured))
}
