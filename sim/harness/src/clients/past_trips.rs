//! The past trips of a driver.

use crate::clients::client::Client;
use crate::random::SeededRng;
use api::PastTrip;
use proto::DriverId;

/// Reads all past trips of a driver. They end where the cluster gives no response for a minute.
pub async fn past_trips(client: &Client, driver: DriverId, seed: u64) -> Vec<PastTrip> {
    let mut rng = SeededRng::of(seed, &format!("past trips of {driver}"));
    let mut trips = Vec::new();
    let mut cursor: Option<String> = None;
    loop {
        let page = client.send(client.api.past_trips(driver, cursor.as_deref()), &mut rng).await;
        let Ok(page) = page else { return trips };
        trips.extend(page.bookings);
        cursor = page.next_cursor;
        if cursor.is_none() {
            return trips;
        }
    }
}
