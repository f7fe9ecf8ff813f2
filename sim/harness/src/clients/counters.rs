//! Counters of a run, for the progress line and the report. The verdict does not use them: it comes
//! from [`crate::history`] only.

use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

/// Number of hop counters: for 0, 1 and 2 forwards, and one for more, which must not happen.
pub const HOPS: usize = 4;

/// A counter that many clients share.
#[derive(Debug, Default)]
pub struct Counter(AtomicU64);

impl Counter {
    /// Adds one.
    pub fn inc(&self) {
        self.0.fetch_add(1, Ordering::Relaxed);
    }
    /// Subtracts one, for counts of current things.
    pub fn dec(&self) {
        self.0.fetch_sub(1, Ordering::Relaxed);
    }
    pub fn add(&self, n: u64) {
        self.0.fetch_add(n, Ordering::Relaxed);
    }
    /// Returns the current value.
    pub fn get(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }
    /// Raises the counter to `n` if it is lower.
    pub fn raise_to(&self, n: u64) {
        self.0.fetch_max(n, Ordering::Relaxed);
    }
}

/// Maximum number of values that [`Samples`] keeps. A second of the busiest benchmark has some
/// thousands, and most runs never read them.
const SAMPLES_MAX: usize = 1 << 16;

/// Durations since they were last taken, in milliseconds unless their name says otherwise.
#[derive(Debug, Default)]
pub struct Samples(Mutex<Vec<u64>>);

impl Samples {
    /// Adds a duration. It is dropped if there are too many already.
    pub fn add(&self, duration: u64) {
        let mut samples = self.0.lock();
        if samples.len() < SAMPLES_MAX {
            samples.push(duration);
        }
    }
    /// Removes and returns all durations.
    pub fn take(&self) -> Vec<u64> {
        std::mem::take(&mut *self.0.lock())
    }
}

/// Counters by the content of responses.
#[derive(Debug, Default)]
struct ResponseCounters {
    /// By outcome, such as `201`, `409 DRIVER_BUSY` or `no connection`.
    outcomes: BTreeMap<String, u64>,
    /// By the name of the node that served the request.
    served: BTreeMap<String, u64>,
    /// The first late requests, with their tries.
    late: Vec<String>,
}

/// How many late requests are described. If the whole cluster is down, all requests are late.
const LATE_CALLS_SHOWN_MAX: usize = 200;

/// All counters of a run.
#[derive(Debug)]
pub struct ClientCounters {
    pub drivers: Counter,
    pub riders: Counter,
    /// WebSockets that are open now.
    pub sockets: Counter,
    /// WebSockets that dropped.
    pub sockets_lost: Counter,
    pub pings: Counter,
    /// Acknowledged bookings.
    pub booked: Counter,
    /// Bookings that have ended, as their riders observed.
    pub ended: Counter,
    /// Acknowledged accepts.
    pub assigned: Counter,
    /// Current trips, as their drivers observe them.
    pub on_trip: Counter,
    /// Riders who are booking or waiting for a driver.
    pub searching: Counter,
    /// Riders whose booking has a driver and has not ended.
    pub riding: Counter,
    /// Trips that their drivers had accepted during another one.
    pub next_rides: Counter,
    /// Shared rides that joined another one.
    pub joined_rides: Counter,
    /// How often a driver's phone fell silent.
    pub silences: Counter,
    /// Trips that their driver ended.
    pub completed: Counter,
    /// Offers received by drivers.
    pub offers: Counter,
    /// Booking requests of riders.
    pub rides: Counter,
    /// Requests begun. Retries do not count.
    pub requested: Counter,
    /// Requests that got a final response.
    pub settled: Counter,
    /// Requests without a final response after eight tries or five seconds.
    pub late: Counter,
    /// Requests begun that overlap with a period which is [counted
    /// separately](ClientCounters::set_quorum_lost).
    pub requested_apart: Counter,
    /// Late requests of such periods. They are not in `late`.
    pub late_apart: Counter,
    /// Tries whose response said to retry.
    pub retries: Counter,
    /// Tries without a response: refused, reset, or timed out.
    pub no_response: Counter,
    /// Tries to accept, arrive, start and end.
    pub step_tries: Counter,
    /// Those of them that got a 5xx or no response.
    pub failed_step_tries: Counter,
    /// Largest delay of a booking request behind the plan, in wall milliseconds. It shows how slow
    /// the load generator itself is.
    pub late_ms: Counter,
    /// Requests received, by node.
    pub taken: Vec<Counter>,
    /// Pings sent, by node.
    pub pings_to: Vec<Counter>,
    /// Time from the creation of an offer until the driver's phone receives it.
    pub offer_delivery: Samples,
    /// Time from a driver's accept to the response with the trip.
    pub decision_latency: Samples,
    /// Duration of the calls that arrive, start and end a trip, in microseconds.
    pub step_latency_us: Samples,
    /// Duration of tries that a node refused to execute, because of overload.
    pub refusal_latency: Samples,
    /// Duration of other tries whose response said to retry. Most of them reached the
    /// time limit of a node, so their result is unknown.
    pub retry_latency: Samples,
    stable: AtomicBool,
    /// Odd while requests are counted separately. So a request can detect whether it overlaps with
    /// such a period.
    quorum_epoch: AtomicU64,
    hops_stable: [Counter; HOPS],
    hops_changing: [Counter; HOPS],
    responses: Mutex<ResponseCounters>,
}

impl ClientCounters {
    /// Creates counters for a cluster of this many nodes.
    pub fn new(nodes: usize) -> Self {
        let per_node = || (0..nodes).map(|_| Counter::default()).collect();
        Self {
            drivers: Counter::default(),
            riders: Counter::default(),
            sockets: Counter::default(),
            sockets_lost: Counter::default(),
            pings: Counter::default(),
            booked: Counter::default(),
            ended: Counter::default(),
            assigned: Counter::default(),
            on_trip: Counter::default(),
            searching: Counter::default(),
            riding: Counter::default(),
            next_rides: Counter::default(),
            joined_rides: Counter::default(),
            silences: Counter::default(),
            completed: Counter::default(),
            offers: Counter::default(),
            rides: Counter::default(),
            requested: Counter::default(),
            settled: Counter::default(),
            late: Counter::default(),
            requested_apart: Counter::default(),
            late_apart: Counter::default(),
            retries: Counter::default(),
            no_response: Counter::default(),
            step_tries: Counter::default(),
            failed_step_tries: Counter::default(),
            late_ms: Counter::default(),
            taken: per_node(),
            pings_to: per_node(),
            offer_delivery: Samples::default(),
            decision_latency: Samples::default(),
            step_latency_us: Samples::default(),
            refusal_latency: Samples::default(),
            retry_latency: Samples::default(),
            stable: AtomicBool::new(true),
            quorum_epoch: AtomicU64::new(0),
            hops_stable: Default::default(),
            hops_changing: Default::default(),
            responses: Mutex::default(),
        }
    }

    /// Returns values that change whenever rides progress, or might progress. They distinguish a
    /// quiet city from a stuck one. Polls and pings do not count.
    pub fn progress_markers(&self) -> [u64; 6] {
        let Self { booked, ended, assigned, completed, retries, no_response, .. } = self;
        [booked, ended, assigned, completed, retries, no_response].map(Counter::get)
    }

    /// Sets whether the ring is stable. Forwards are counted separately while it changes.
    pub fn set_stable(&self, stable: bool) {
        self.stable.store(stable, Ordering::Relaxed);
    }

    /// Whether the ring is stable.
    pub fn is_stable(&self) -> bool {
        self.stable.load(Ordering::Relaxed)
    }

    /// Sets whether requests are counted separately from now on. This is for periods in which the
    /// cluster cannot serve all requests, because more nodes are down than a majority allows.
    pub fn set_quorum_lost(&self, apart: bool) {
        if (self.quorum_epoch() % 2 == 1) != apart {
            self.quorum_epoch.fetch_add(1, Ordering::Relaxed);
        }
    }

    /// Returns the current period, for [`Self::overlaps_quorum_loss`].
    pub fn quorum_epoch(&self) -> u64 {
        self.quorum_epoch.load(Ordering::Relaxed)
    }

    /// Whether a request that began in period `era` overlaps with one that is counted separately.
    pub fn overlaps_quorum_loss(&self, quorum_epoch: u64) -> bool {
        quorum_epoch % 2 == 1 || self.quorum_epoch() != quorum_epoch
    }

    /// Counts the forwards of one response. `stable` says whether the ring was stable when the
    /// request was sent.
    pub fn record_hops(&self, hops: usize, served: &str, stable: bool) {
        let hops = hops.min(HOPS - 1);
        let at_rest = stable && self.is_stable();
        let counts = if at_rest { &self.hops_stable } else { &self.hops_changing };
        counts[hops].inc();
        let mut responses = self.responses.lock();
        match responses.served.get_mut(served) {
            Some(n) => *n += 1,
            None => {
                responses.served.insert(served.into(), 1);
            }
        }
    }

    /// Counts the outcome of one try.
    pub fn count_outcome(&self, outcome: &str) {
        let mut responses = self.responses.lock();
        match responses.outcomes.get_mut(outcome) {
            Some(n) => *n += 1,
            None => {
                responses.outcomes.insert(outcome.into(), 1);
            }
        }
    }

    /// Counts a late request that began in period `era`, and keeps a description of its tries.
    pub fn count_late_request(&self, explanation: String, quorum_epoch: u64) {
        if self.overlaps_quorum_loss(quorum_epoch) {
            self.late_apart.inc();
            return;
        }
        self.late.inc();
        let mut responses = self.responses.lock();
        if responses.late.len() < LATE_CALLS_SHOWN_MAX {
            responses.late.push(explanation);
        }
    }

    /// Returns the descriptions of the first late requests.
    pub fn late_calls(&self) -> Vec<String> {
        self.responses.lock().late.clone()
    }

    /// Returns the number of tries by outcome.
    pub fn outcomes(&self) -> BTreeMap<String, u64> {
        self.responses.lock().outcomes.clone()
    }

    /// Returns the number of requests by the node that served them.
    pub fn served(&self) -> BTreeMap<String, u64> {
        self.responses.lock().served.clone()
    }

    /// Returns the number of requests by forwards: while the ring was stable, and while it changed.
    pub fn hops(&self) -> ([u64; HOPS], [u64; HOPS]) {
        let read = |counts: &[Counter; HOPS]| [0, 1, 2, 3].map(|i| counts[i].get());
        (read(&self.hops_stable), read(&self.hops_changing))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn requests_during_quorum_loss_are_counted_separately() {
        let counters = ClientCounters::new(3);
        let before = counters.quorum_epoch();
        assert!(!counters.overlaps_quorum_loss(before));
        counters.set_quorum_lost(true);
        counters.set_quorum_lost(true);
        let within = counters.quorum_epoch();
        assert!(counters.overlaps_quorum_loss(before) && counters.overlaps_quorum_loss(within));
        counters.set_quorum_lost(false);
        assert!(counters.overlaps_quorum_loss(before) && counters.overlaps_quorum_loss(within));
        assert!(!counters.overlaps_quorum_loss(counters.quorum_epoch()));
        counters.count_late_request("after".into(), counters.quorum_epoch());
        counters.count_late_request("within".into(), within);
        assert_eq!((counters.late.get(), counters.late_apart.get()), (1, 1));
        assert_eq!(counters.late_calls(), ["after"]);
    }

    #[test]
    fn hops_are_counted_apart_while_the_ring_changes() {
        let counters = ClientCounters::new(3);
        counters.record_hops(0, "n1", true);
        counters.record_hops(1, "n2", true);
        counters.set_stable(false);
        counters.record_hops(2, "n2", true);
        counters.set_stable(true);
        // The request was sent while the ring changed.
        counters.record_hops(9, "n1", false);
        assert_eq!(counters.hops(), ([1, 1, 0, 0], [0, 0, 1, 1]));
        assert_eq!(counters.served().into_values().collect::<Vec<_>>(), [2, 2]);
    }
}
