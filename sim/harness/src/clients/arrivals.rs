//! Riders who arrive at a given rate, whether or not earlier riders were served.
//!
//! A load that waits for responses slows down with the cluster, and so hides an overload
//! ("coordinated omission").

use crate::city::Request;
use crate::clients::context::ClientContext;
use crate::clients::rider;
use crate::history::dispatch::DispatchObservation;
use crate::random::SeededRng;
use crate::rounding::saturating_round;
use proto::RiderId;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use tokio::sync::mpsc;
use tokio::task::JoinSet;

/// How often a rate of 0 is checked again.
const IDLE_POLL_INTERVAL: Duration = Duration::from_millis(20);

/// Arrivals in riders a second, as the bits of a float. It can change at any time.
#[derive(Debug, Default)]
pub struct Rate(AtomicU64);

impl Rate {
    /// Sets the rate, in riders a second.
    pub fn set(&self, per_s: f64) {
        self.0.store(per_s.to_bits(), Ordering::Relaxed);
    }

    /// Returns the rate, in riders a second.
    pub fn get(&self) -> f64 {
        f64::from_bits(self.0.load(Ordering::Relaxed))
    }
}

/// The settings of riders who arrive at a given rate.
#[derive(Debug, Clone)]
pub struct Arrivals {
    /// Number of riders. Each has at most one booking at a time.
    pub riders: usize,
    /// How many riders arrive each second.
    pub rate: Arc<Rate>,
    /// Requests a second of all clients together, to which riders adapt their polls. With `None`,
    /// riders poll with backoff.
    pub operations: Option<f64>,
}

/// Creates riders at the given rate, each with the next request of the list, until it is dropped.
pub(crate) async fn arrive(
    context: &Arc<ClientContext>,
    people: &[RiderId],
    requests: &[Request],
    rate: &Rate,
    seed: u64,
    riders: &mut JoinSet<()>,
) -> ! {
    let (home, mut at_home) = mpsc::channel(people.len().max(1));
    for rider in people {
        let _there_is_room = home.try_send(*rider);
    }
    let mut due_ms = 0.0;
    let began = context.client.mono();
    for number in 0..usize::MAX {
        while rate.get() <= 0.0 {
            tokio::time::sleep(IDLE_POLL_INTERVAL).await;
            due_ms = context.client.mono().since(began) as f64;
        }
        due_ms += 1_000.0 / rate.get();
        let early_ms = due_ms - context.client.mono().since(began) as f64;
        if early_ms > 0.0 {
            tokio::time::sleep(Duration::from_secs_f64(early_ms / 1_000.0)).await;
        }
        context.counters.rides.inc();
        let rider = at_home.try_recv().ok();
        let planned_ms = context.history.ms(began) + saturating_round(due_ms);
        context.history.note_dispatch(DispatchObservation::Arrived { rider, planned_ms });
        // All riders are still busy with earlier rides, so this arrival is counted but not served.
        let Some(rider) = rider else { continue };
        let rng = SeededRng::of(seed, &format!("ride {number}"));
        let new_booking = requests[number % requests.len()];
        let context = Arc::clone(context);
        let home = home.clone();
        riders.spawn(async move {
            rider::ride(context, rider, new_booking, rng).await;
            let _there_is_room = home.try_send(rider);
        });
        while riders.try_join_next().is_some() {}
    }
    std::future::pending().await
}
