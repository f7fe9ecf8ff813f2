//! Measures how long the machine lets a ready task wait. A task sleeps for a moment, and records
//! how much too late it wakes up. If this delay is large, the other times of the run measure the
//! machine and not the cluster.

use crate::stats::Distribution;
use parking_lot::Mutex;
use proto::units::Clock;
use std::sync::Arc;
use std::time::Duration;
use tokio::task::JoinSet;

/// Duration of each sleep.
const SLEEP_MS: u64 = 5;
/// If the 99th percentile is above this, the run's takeover times are invalid.
pub(crate) const STALL_MAX_MS: f64 = 50.0;

/// Measures until it is dropped.
#[derive(Debug)]
pub(crate) struct SchedulerDelay {
    // 200 values a second, so a run of an hour needs 6 MB.
    late_ms: Arc<Mutex<Vec<f64>>>,
    _watch: JoinSet<()>,
}

impl SchedulerDelay {
    pub(crate) fn watch(clock: Arc<dyn Clock>) -> Self {
        let late_ms: Arc<Mutex<Vec<f64>>> = Arc::default();
        let mut watch = JoinSet::new();
        let notes = Arc::clone(&late_ms);
        watch.spawn(async move {
            loop {
                let before = clock.mono();
                tokio::time::sleep(Duration::from_millis(SLEEP_MS)).await;
                let late = clock.mono().since(before).saturating_sub(SLEEP_MS);
                notes.lock().push(late as f64);
            }
        });
        Self { late_ms, _watch: watch }
    }

    /// Returns the distribution of all delays so far.
    pub(crate) fn snapshot(&self) -> Distribution {
        Distribution::of(self.late_ms.lock().clone())
    }
}
