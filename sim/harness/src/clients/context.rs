//! What all clients of a city share: addresses, clocks, habits, and counters.

use crate::city::pace::Pace;
use crate::city::travel::Ways;
use crate::clients::addresses::NodeAddresses;
use crate::clients::client::Client;
use crate::clients::constant_load::PollInterval;
use crate::clients::counters::ClientCounters;
use crate::clients::payments::Payments;
use crate::clients::region::RegionInUse;
use crate::history::History;
use api::client::{BuildError, Failure};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Semaphore;

/// The shortest ping interval. Even at 60 times the speed, more frequent positions add no
/// information.
pub(crate) const PING_PERIOD_MIN_S: f64 = 0.25;

/// The most pings a second that one process should send if it shares two cores with the cluster.
pub(crate) const PINGS_PER_SECOND_MAX: f64 = 3_000.0;

/// What all clients share.
#[derive(Debug)]
pub(crate) struct ClientContext {
    pub(crate) client: Client,
    pub(crate) doors: NodeAddresses,
    pub(crate) history: Arc<History>,
    pub(crate) tally: Arc<ClientCounters>,
    pub(crate) pace: Pace,
    pub(crate) roads: Ways,
    pub(crate) habits: Habits,
    pub(crate) ping_period: Duration,
    pub(crate) looks: PollInterval,
    /// How riders pay. `None` if their rides are paid elsewhere.
    pub(crate) payments: Option<Arc<Payments>>,
    /// The region that all clients use.
    pub(crate) region: Arc<RegionInUse>,
    /// One permit for each phone that may exchange copies of trips now. `None` if phones store
    /// none.
    pub(crate) exchanges: Option<Semaphore>,
}

/// How riders, drivers and cars behave. Times are in city time unless stated otherwise.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Habits {
    /// City seconds in a wall second.
    pub speed: f64,
    /// How long a rider waits for a driver to be found.
    pub patience_ms: u64,
    /// How long a driver considers an offer before answering: minimum and maximum.
    pub think_ms: (u64, u64),
    /// Probability that a driver accepts an offer.
    pub acceptance: f64,
    /// How long boarding takes, and getting out.
    pub boarding_ms: u64,
    /// Interval between the positions of a phone, if the wall clock allows.
    pub ping_ms: u64,
}

impl Habits {
    /// The behaviour behind the published results, and an ordinary phone.
    pub fn usual(speed: f64) -> Self {
        Self {
            speed,
            patience_ms: 300_000,
            think_ms: (1_000, 4_000),
            acceptance: 1.0,
            boarding_ms: 30_000,
            ping_ms: 4_000,
        }
    }

    /// Returns the ping interval in wall time. It is scaled with the city, but at most a second, so
    /// that nodes do not work with older positions. It is also long enough that the whole fleet
    /// sends less than 3,000 pings a second.
    pub fn ping_period(&self, fleet: usize) -> Duration {
        let scaled_s = self.ping_ms as f64 / 1000.0 / self.speed;
        let crowd_s = fleet as f64 / PINGS_PER_SECOND_MAX;
        Duration::from_secs_f64(scaled_s.max(crowd_s).clamp(PING_PERIOD_MIN_S, 1.0))
    }
}

/// Why the city could not run. Violations by the cluster are not errors: they are part of the
/// verdict.
#[derive(Debug, thiserror::Error)]
pub enum WorkloadError {
    /// The HTTP client could not be created.
    #[error(transparent)]
    Client(#[from] BuildError),
    /// Before the first ride, a request was refused or got no answer.
    #[error("{request}: {failure}")]
    Failed {
        /// Method and path.
        request: String,
        /// The refusal, or why there was no answer.
        failure: Failure,
    },
    /// Hundreds of users were registered, but none belongs to this partition.
    #[error("no registered user belongs to partition {group}")]
    Nobody {
        /// The partition.
        group: u16,
    },
    /// Some drivers' WebSockets did not open.
    #[error("only {open} of {wanted} drivers' WebSockets opened")]
    Sockets {
        /// Number of open ones.
        open: u64,
        /// Number of drivers.
        wanted: usize,
    },
}
