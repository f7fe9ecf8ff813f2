//! Reads the counters once a second, for the timeline and for the share of seconds without late
//! requests.

use parking_lot::Mutex;
use proto::units::{Clock, MonoMs};
use serde::Serialize;
use sim_harness::clients::counters::ClientCounters;
use std::sync::Arc;
use std::time::Duration;

const SAMPLE_INTERVAL: Duration = Duration::from_secs(1);

/// What happened since the last reading.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize)]
pub struct SecondStats {
    /// Time of the reading, in milliseconds of the run.
    pub at_ms: u64,
    /// Requests that got a final response.
    pub settled: u64,
    /// Retries, after RETRY or no response.
    pub repeated: u64,
    /// Requests without a final response after eight tries or five seconds.
    pub late: u64,
    /// Late requests that overlap with a period which is counted separately.
    pub late_apart: u64,
    /// Whether such a period is active.
    pub apart: bool,
    /// Positions sent on WebSockets.
    pub pings: u64,
}

/// Reads the counters.
#[derive(Debug)]
pub(super) struct CounterSeries {
    counters: Arc<ClientCounters>,
    clock: Arc<dyn Clock>,
    began: MonoMs,
    // One a second: a day has 86,400 of 56 bytes.
    seconds: Mutex<Vec<SecondStats>>,
}

/// The running totals, from which [`SecondStats`] has the differences.
fn totals(counters: &ClientCounters) -> [u64; 5] {
    let repeated = counters.retries.get() + counters.no_response.get();
    [
        counters.settled.get(),
        repeated,
        counters.late.get(),
        counters.late_apart.get(),
        counters.pings.get(),
    ]
}

impl CounterSeries {
    pub(super) fn new(counters: Arc<ClientCounters>, clock: Arc<dyn Clock>, began: MonoMs) -> Self {
        Self { counters, clock, began, seconds: Mutex::default() }
    }

    /// Returns all readings so far.
    pub(super) fn seconds(&self) -> Vec<SecondStats> {
        self.seconds.lock().clone()
    }

    /// Reads the counters without end.
    pub(super) async fn watch(&self) -> ! {
        let mut before = totals(&self.counters);
        loop {
            tokio::time::sleep(SAMPLE_INTERVAL).await;
            let now = totals(&self.counters);
            let at_ms = self.clock.mono().since(self.began);
            let apart = self.counters.overlaps_quorum_loss(self.counters.quorum_epoch());
            let [settled, repeated, late, late_apart, pings] =
                std::array::from_fn(|n| now[n] - before[n]);
            before = now;
            let second = SecondStats { at_ms, settled, repeated, late, late_apart, apart, pings };
            self.seconds.lock().push(second);
        }
    }
}
