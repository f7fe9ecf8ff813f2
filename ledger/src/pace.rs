//! The pace of a node: the least time between two rounds of its threads.
//!
//! Waking a thread, a system call, a sync and a cold cache cost nearly the same for one command as for fifty. So a
//! busy node lets work collect for some milliseconds, and a quiet one does not wait. Network cards do
//! the same with their interrupts (adaptive interrupt coalescing), and databases with their logs
//! (group commit).
//!
//! The pace follows the rate of log entries. Positions and searches write none, so they
//! alone never slow a node down. A pace delays work, and never reorders it.

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

/// Up to this many log entries a second there is no pace. On three nodes, that is 13 rides a second.
const QUIET_PER_S: u32 = 150;
/// From this many log entries a second on, the pace is at its maximum. It grows evenly in between.
const BUSY_PER_S: u32 = 400;
/// The rate is a moving average over about this time, in milliseconds. A short burst causes no pace.
const AVERAGING_WINDOW_MS: u64 = 1_000;

/// The pace of one node. The ledger sets it. Clones share the same value. The default is always 0.
#[derive(Debug, Clone, Default)]
pub struct Pace {
    max: Duration,
    entries_per_s: Arc<AtomicU32>,
}

impl Pace {
    /// The usual maximum, in milliseconds. A command waits for four to five paces.
    pub const DEFAULT_MAX_MS: u8 = 20;

    /// Creates a pace that grows to `max_ms` milliseconds on a busy node.
    pub fn with_max_ms(max_ms: u8) -> Self {
        Self { max: Duration::from_millis(max_ms.into()), entries_per_s: Arc::default() }
    }

    /// Returns the current pace.
    pub fn interval(&self) -> Duration {
        let rate = self.entries_per_s.load(Ordering::Relaxed).clamp(QUIET_PER_S, BUSY_PER_S);
        self.max * (rate - QUIET_PER_S) / (BUSY_PER_S - QUIET_PER_S)
    }

    /// Counts the log entries that the node has applied in the last `lasted_ms` milliseconds.
    pub(crate) fn record_applied(&self, entries: u64, lasted_ms: u64) {
        let before = u64::from(self.entries_per_s.load(Ordering::Relaxed));
        let rate =
            (before * AVERAGING_WINDOW_MS + entries * 1_000) / (AVERAGING_WINDOW_MS + lasted_ms);
        // With this limit, the pace ends two seconds after the load, however high that was.
        let rate = u32::try_from(rate).unwrap_or(u32::MAX).min(2 * BUSY_PER_S);
        self.entries_per_s.store(rate, Ordering::Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_node_that_stays_busy_has_a_pace() {
        let pace = Pace::with_max_ms(20);
        let after = |entries_per_s: u64, tenths| {
            (0..tenths).for_each(|_| pace.record_applied(entries_per_s / 10, 100));
            pace.interval().as_millis()
        };
        assert_eq!(after(100, 100), 0);
        assert_eq!(after(600, 1), 0, "a burst");
        assert_eq!(after(290, 100), 10);
        assert_eq!(after(50_000, 100), 20);
        assert_eq!(after(0, 20), 0);
    }
}
