//! Reads the counters once a second, for the timeline and for the share of seconds without late
//! requests.

use crate::clients::counters::ClientCounters;
use parking_lot::Mutex;
use proto::units::{Clock, MonoMs};
use serde::Serialize;
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

const EVERY: Duration = Duration::from_secs(1);

/// What happened since the last reading.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize)]
pub struct Second {
    /// Time of the reading, in milliseconds of the run.
    pub at_ms: u64,
    /// Requests that got a final answer.
    pub settled: u64,
    /// Retries, after RETRY or no answer.
    pub repeated: u64,
    /// Requests without a final answer after eight tries or five seconds.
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
    tally: Arc<ClientCounters>,
    clock: Arc<dyn Clock>,
    began: MonoMs,
    // One a second: a day has 86,400 of 56 bytes.
    seconds: Mutex<Vec<Second>>,
}

/// The running totals, from which [`Second`] has the differences.
fn sums(tally: &ClientCounters) -> [u64; 5] {
    let repeated = tally.retries.get() + tally.no_answer.get();
    [tally.settled.get(), repeated, tally.late.get(), tally.late_apart.get(), tally.pings.get()]
}

impl CounterSeries {
    pub(super) fn new(tally: Arc<ClientCounters>, clock: Arc<dyn Clock>, began: MonoMs) -> Self {
        Self { tally, clock, began, seconds: Mutex::default() }
    }

    /// Returns all readings so far.
    pub(super) fn seconds(&self) -> Vec<Second> {
        self.seconds.lock().clone()
    }

    /// Reads the counters without end.
    pub(super) async fn watch(&self) -> Infallible {
        let mut before = sums(&self.tally);
        loop {
            tokio::time::sleep(EVERY).await;
            let now = sums(&self.tally);
            let at_ms = self.clock.mono().since(self.began);
            let apart = self.tally.met_apart(self.tally.era());
            let [settled, repeated, late, late_apart, pings] =
                std::array::from_fn(|n| now[n] - before[n]);
            before = now;
            let second = Second { at_ms, settled, repeated, late, late_apart, apart, pings };
            self.seconds.lock().push(second);
        }
    }
}
