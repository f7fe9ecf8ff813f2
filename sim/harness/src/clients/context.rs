//! What all clients of a city share: addresses, clocks, habits, and counters.

use crate::city::clock::CityClock;
use crate::city::travel::Routes;
use crate::clients::addresses::NodeAddresses;
use crate::clients::client::Client;
use crate::clients::constant_load::PollInterval;
use crate::clients::counters::ClientCounters;
use crate::clients::payments::Payments;
use crate::clients::region::ActiveRegion;
use crate::history::History;
use api::client::{BuildError, Failure};
use parking_lot::Mutex;
use proto::BookingId;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{Semaphore, watch};

/// The shortest ping interval. Even at 60 times the speed, more frequent positions add no
/// information.
pub(crate) const PING_PERIOD_MIN_S: f64 = 0.25;

/// Maximum number of pings a second that one process should send if it shares two cores with the
/// cluster.
pub(crate) const PINGS_PER_SECOND_MAX: f64 = 3_000.0;

/// What all clients share.
#[derive(Debug)]
pub(crate) struct ClientContext {
    pub(crate) client: Client,
    pub(crate) addresses: NodeAddresses,
    pub(crate) history: Arc<History>,
    pub(crate) counters: Arc<ClientCounters>,
    pub(crate) city_clock: CityClock,
    pub(crate) roads: Routes,
    pub(crate) habits: Habits,
    pub(crate) ping_period: Duration,
    pub(crate) poll_interval: PollInterval,
    /// How riders pay. `None` if their rides are paid elsewhere.
    pub(crate) payments: Option<Arc<Payments>>,
    /// The region that all clients use.
    pub(crate) region: Arc<ActiveRegion>,
    /// One permit for each phone that may exchange copies of trips now. `None` if phones store
    /// none.
    pub(crate) exchanges: Option<Semaphore>,
    /// The bookings that a driver has declined, if [`Habits::declines_once`] is set.
    pub(crate) declined: Mutex<BTreeSet<BookingId>>,
    /// True once drivers hurry and cancel no more.
    pub(crate) winding_down: watch::Sender<bool>,
}

impl ClientContext {
    /// Whether [`Habits::races_for_bills`] applies now. The last rides of a run must end soon.
    pub(crate) fn races_for_bills(&self) -> bool {
        self.habits.races_for_bills && !*self.winding_down.borrow()
    }

    /// Whether riders and drivers may cancel now. If a region is lost before the driver's phone
    /// knows of a cancellation, the trip rightly goes on, and no invariant could be checked.
    pub(crate) fn may_cancel(&self) -> bool {
        self.exchanges.is_none() || self.region.has_changed()
    }
}

/// How riders, drivers and cars behave. Times are in city time unless stated otherwise.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Habits {
    /// City seconds in a wall second.
    pub speed: f64,
    /// How long a rider waits for a driver to be found.
    pub patience_ms: u64,
    /// How long a driver considers an offer before responding: minimum and maximum.
    pub think_ms: (u64, u64),
    /// Probability that a driver accepts an offer.
    pub acceptance: f64,
    /// How long boarding takes, and getting out.
    pub boarding_ms: u64,
    /// Interval between the positions of a phone, if the wall clock allows.
    pub ping_ms: u64,
    /// The longest interval between the positions of a phone, in wall time.
    pub ping_period_max: Duration,
    /// The pause between two polls of a rider who has a driver, in wall time. A constant load sets
    /// its own.
    pub riding_poll: Duration,
    /// Whether each booking is declined once at most, so that none expires while there are drivers.
    pub declines_once: bool,
    /// Probability that a driver lets an offer expire.
    pub ignoring: f64,
    /// Probability that a rider shares the car. Every fourth of them needs two seats.
    pub sharing: f64,
    /// Probability that a driver cancels a trip that they have accepted.
    pub driver_cancels: f64,
    /// Probability that a rider cancels a booking within its first seconds, with or without a
    /// driver.
    pub rider_cancels: f64,
    /// Whether riders request a quote before each booking. Otherwise they do so only when a node
    /// refuses a booking because of its price.
    pub quotes_first: bool,
    /// The longest time that a rider looks at a price before booking, in wall time.
    pub reads_price_ms: u64,
    /// One card in this many is declined at first, one needs the cardholder's authentication, and
    /// one payment in this many is refunded. As many rides get a late tip.
    pub payment_trouble_one_in: usize,
    /// Whether many bills wait, and payer, office and timer race for them. Otherwise riders pay
    /// such a bill at once.
    pub races_for_bills: bool,
    /// Whether some riders promise a tip.
    pub tips: bool,
    /// The name of an extra in the policy, which drivers add to some rides. All rides must be
    /// private then.
    pub extra: Option<&'static str>,
    /// After this wall time without a message, an app takes its WebSocket for broken.
    pub silence_max: Duration,
    /// `None` if drivers' phones never fall silent.
    pub silences: Option<Silences>,
    /// Probability that staff take a private booking at the desk. Half of those are for later.
    pub desk_bookings: f64,
    /// Whether riders cancel what still searches at the end of a run, instead of waiting until it
    /// expires. The desk always does, because its bookings search for an hour.
    pub cancels_at_end: bool,
    /// The longest time until a driver's phone follows the others to the next region, in wall time.
    pub moves_within_ms: u64,
}

/// How often and for how long each driver's phone falls silent, in wall milliseconds. Both times
/// are drawn uniformly.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Silences {
    /// The longest time between two silences.
    pub gap_max_ms: u64,
    /// The longest silence. It must be above 2 s, which is the shortest.
    pub duration_max_ms: u64,
}

impl Habits {
    /// The behaviour behind the published results, and an ordinary phone.
    pub const fn usual(speed: f64) -> Self {
        Self {
            speed,
            patience_ms: 300_000,
            think_ms: (1_000, 4_000),
            acceptance: 1.0,
            boarding_ms: 30_000,
            ping_ms: 4_000,
            ping_period_max: Duration::from_secs(1),
            riding_poll: Duration::from_secs(10),
            declines_once: false,
            ignoring: 0.0,
            sharing: 0.0,
            driver_cancels: 0.0,
            rider_cancels: 0.0,
            quotes_first: false,
            reads_price_ms: 0,
            payment_trouble_one_in: 20,
            races_for_bills: false,
            tips: false,
            extra: None,
            silence_max: Duration::MAX,
            silences: None,
            desk_bookings: 0.0,
            cancels_at_end: false,
            moves_within_ms: 0,
        }
    }

    /// Returns the ping interval in wall time. It is scaled with the city, and long enough that the
    /// whole fleet sends less than 3,000 pings a second. It never exceeds `ping_period_max`, so
    /// that nodes do not work with older positions.
    pub fn ping_period(&self, fleet: usize) -> Duration {
        let scaled_s = self.ping_ms as f64 / 1000.0 / self.speed;
        let crowd_s = fleet as f64 / PINGS_PER_SECOND_MAX;
        let period = Duration::from_secs_f64(scaled_s.max(crowd_s).max(PING_PERIOD_MIN_S));
        period.min(self.ping_period_max)
    }
}

/// Why the city could not run. Violations by the cluster are not errors: they are part of the
/// verdict.
#[derive(Debug, thiserror::Error)]
pub enum WorkloadError {
    /// The HTTP client could not be created.
    #[error(transparent)]
    Client(#[from] BuildError),
    /// Before the first ride, a request was refused or got no response.
    #[error("{request}: {failure}")]
    Failed {
        /// Method and path.
        request: String,
        /// The refusal, or why there was no response.
        failure: Failure,
    },
    /// Hundreds of users were registered, but none belongs to this partition.
    #[error("no registered user belongs to partition {group}")]
    Nobody { group: u16 },
    /// Some drivers' WebSockets did not open.
    #[error("only {open} of {wanted} drivers' WebSockets opened")]
    Sockets {
        /// Number of open ones.
        open: u64,
        /// Number of drivers.
        wanted: usize,
    },
}
