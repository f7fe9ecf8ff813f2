//! The state of a worker, which runs a part of the phones, and the messages that steer it.

use super::pool::ConnectionPool;
use super::script::Script;
use super::tally::{Tally, WatchedCar};
use parking_lot::Mutex;
use proto::Point;
use proto::units::Clock;
use roads::Places;
use serde::{Deserialize, Serialize};
use sim_harness::city::travel::Routes;
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::sleep;

/// Timers are rounded to this many milliseconds, so that one wake-up serves several phones.
const TIMER_STEP_MS: u64 = 10;

#[derive(Debug, Serialize, Deserialize)]
pub(super) struct WorkerSpec {
    /// The worker has the people whose number, modulo `workers`, is this.
    pub(super) index: usize,
    pub(super) workers: usize,
    pub(super) nodes: Vec<SocketAddr>,
    pub(super) roads: PathBuf,
    pub(super) polling: bool,
    /// How many more times a rider looks at the map and at prices before a booking.
    pub(super) browse: u8,
    pub(super) ride_ms: u64,
    /// A fixed interval of pings. Without it, phones send as the driver's page does.
    pub(super) ping_ms: Option<u64>,
}

/// The city that all workers together shall be. The numbers of people never fall.
#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize)]
pub(super) struct Order {
    pub(super) drivers: usize,
    pub(super) riders: usize,
    /// Multiplies the rate of polls. It is 0 while the city grows: to save time, phones then read
    /// nothing and send fewer positions.
    pub(super) poll_factor: u64,
}

/// What has happened since the last reply.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct WorkerReply {
    /// The number of people who have completed their set-up.
    pub(super) joined: usize,
    pub(super) tally: Tally,
    /// Ids of bookings, with the time at which their rider sent them.
    pub(super) booked: Vec<(String, u64)>,
    /// The same, with the time at which a driver got an offer. The rider may be in another worker.
    pub(super) offered: Vec<(String, u64)>,
}

/// What the phones of a worker share.
pub(super) struct Worker {
    pub(super) spec: WorkerSpec,
    pub(super) script: Script,
    pub(super) routes: Routes,
    pub(super) clock: Arc<dyn Clock>,
    /// Slow reads must not keep the steps of other phones waiting, so they have their own pool.
    pub(super) read_pool: ConnectionPool,
    pub(super) write_pool: ConnectionPool,
    pub(super) order: Mutex<Order>,
    pub(super) reply: Mutex<WorkerReply>,
    /// The riders who have a driver, by their number.
    pub(super) watchers: Mutex<BTreeMap<usize, WatchedCar>>,
}

impl Worker {
    pub(super) fn now_ms(&self) -> u64 {
        self.clock.wall().0
    }

    pub(super) fn is_growing(&self) -> bool {
        self.order.lock().poll_factor == 0
    }

    /// Returns a place on the streets. With a driver's number, it is where they begin.
    pub(super) fn place(&self, seed: usize) -> Point {
        Places::new(self.routes.roads().expect("a worker has streets"), seed as u64).draw()
    }

    /// Sleeps until the next moment of a periodic timer. Phones differ in their `phase`.
    pub(super) async fn next_tick(&self, period_ms: u64, phase: u64) {
        let passed_ms = (self.now_ms() + phase * TIMER_STEP_MS) % period_ms;
        sleep(Duration::from_millis(period_ms - passed_ms)).await;
    }

    pub(super) fn count_error(&self, error: String) {
        *self.reply.lock().tally.errors.entry(error).or_default() += 1;
    }
}
