//! Adaptive batching. A busy node's threads work in rounds, and the *pace* is the minimum interval
//! between two rounds.
//!
//! Waking a thread, a system call, a sync and a cold cache cost nearly the same for one command as
//! for fifty. So a node that is short of CPU lets work collect for some milliseconds. Network cards
//! do the same with their interrupts (adaptive interrupt coalescing), and databases with their logs
//! (group commit).
//!
//! The pace is the smaller of two intervals:
//!
//! * The *needed* pace grows while the node's threads wait for a core, and shrinks while they do
//!   not (an integral controller). Where that wait is not measured, as in a simulation, it stays at
//!   the maximum.
//! * The *useful* pace grows with the load that batching makes cheaper: log entries, and positions
//!   from drivers' WebSockets. So a quiet node does not wait, even on a busy machine. Positions
//!   from gateways do not count, because they already arrive in batches.
//!
//! A pace delays work, and never reorders it.

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, AtomicU64, Ordering};
use std::time::Duration;

/// The load, in log entries a second, up to which a node works without a batching delay. On three
/// nodes, that is 13 rides a second.
const QUIET_PER_S: u32 = 150;
/// The load, in log entries a second, that allows the maximum batching delay. The allowed delay
/// grows linearly from [`QUIET_PER_S`] to this rate.
const BUSY_PER_S: u32 = 400;
/// How many drivers' WebSockets count as the same load as one log entry a second. Each socket sends
/// one position a second.
const SOCKETS_PER_ENTRY: u32 = 2;
/// The rate of log entries is a moving average over about this many milliseconds, so that a short
/// burst does not start batching.
const AVERAGING_WINDOW_MS: u64 = 1_000;
/// The batching interval of a busy node with CPU to spare, in microseconds. A shorter interval
/// collects too little work to be worth the sleep.
const NEEDED_MIN_US: u64 = 6_000;
/// The share of their time that threads may wait for a CPU core before the batching interval grows,
/// in percent.
const CPU_WAIT_TARGET_PCT: u64 = 20;
/// Each measurement of CPU wait changes the batching interval by (wait - target) / this divisor.
/// For example, waiting 400 ms in one second, against a target of 200 ms, adds 10 ms.
const GAIN_DIVISOR: u64 = 20;

/// A node's adaptive batching interval. Clones share the same value. `Pace::default()` always has
/// the interval 0.
#[derive(Debug, Clone, Default)]
pub struct Pace(Arc<PaceState>);

#[derive(Debug, Default)]
struct PaceState {
    /// The longest batching interval.
    max_us: u64,
    /// The interval that a shortage of CPU calls for. It grows while threads wait for a core.
    needed_us: AtomicU64,
    entries_per_s: AtomicU32,
    open_sockets: AtomicU32,
}

impl Pace {
    /// The default for the longest batching interval, in milliseconds. A command is batched four or
    /// five times on its way, so its latency grows by that many intervals.
    pub const DEFAULT_MAX_MS: u8 = 20;

    /// Creates a batching interval that grows to `max_ms` milliseconds on a busy node that is short
    /// of CPU.
    pub fn with_max_ms(max_ms: u8) -> Self {
        let max_us = u64::from(max_ms) * 1_000;
        Self(Arc::new(PaceState { max_us, needed_us: max_us.into(), ..PaceState::default() }))
    }

    /// Returns the current minimum time between two batches.
    pub fn interval(&self) -> Duration {
        let PaceState { max_us, needed_us, entries_per_s, open_sockets } = &*self.0;
        let rate = entries_per_s.load(Ordering::Relaxed)
            + open_sockets.load(Ordering::Relaxed) / SOCKETS_PER_ENTRY;
        let above_quiet = rate.clamp(QUIET_PER_S, BUSY_PER_S) - QUIET_PER_S;
        let useful_us = max_us * u64::from(above_quiet) / u64::from(BUSY_PER_S - QUIET_PER_S);
        Duration::from_micros(useful_us.min(needed_us.load(Ordering::Relaxed)))
    }

    /// Records that a thread was ready but had no core for `waited_us` of the last `elapsed_us`
    /// microseconds.
    pub fn record_cpu_wait(&self, waited_us: u64, elapsed_us: u64) {
        let target_us = elapsed_us * CPU_WAIT_TARGET_PCT / 100;
        let raised_us = self.0.needed_us.load(Ordering::Relaxed) + waited_us / GAIN_DIVISOR;
        let needed_us = raised_us.saturating_sub(target_us / GAIN_DIVISOR).max(NEEDED_MIN_US);
        // If two threads get here at once, one sample is lost. The next ones make up for it.
        self.0.needed_us.store(needed_us.min(self.0.max_us), Ordering::Relaxed);
    }

    /// Sets the number of drivers' sockets that are open on this node.
    pub fn set_open_sockets(&self, count: usize) {
        self.0.open_sockets.store(u32::try_from(count).unwrap_or(u32::MAX), Ordering::Relaxed);
    }

    /// Counts the log entries that the node has applied in the last `elapsed_ms` milliseconds.
    pub(crate) fn record_applied(&self, entries: u64, elapsed_ms: u64) {
        let before = u64::from(self.0.entries_per_s.load(Ordering::Relaxed));
        let rate =
            (before * AVERAGING_WINDOW_MS + entries * 1_000) / (AVERAGING_WINDOW_MS + elapsed_ms);
        // The rate is capped, so that batching stops within two seconds after the load ends,
        // however high the load was.
        let rate = u32::try_from(rate).unwrap_or(u32::MAX).min(2 * BUSY_PER_S);
        self.0.entries_per_s.store(rate, Ordering::Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_sustained_load_starts_batching() {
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

    #[test]
    fn a_busy_node_batches_longer_when_its_threads_wait_for_cpu() {
        let pace = Pace::with_max_ms(20);
        let after = |wait_pct: u64, tenths| {
            (0..tenths).for_each(|_| pace.record_cpu_wait(wait_pct * 1_000, 100_000));
            pace.interval().as_millis()
        };
        pace.set_open_sockets(5);
        assert_eq!(after(90, 100), 0, "a quiet node on a busy machine");
        pace.set_open_sockets(5_000);
        assert_eq!(after(0, 30), 6, "a busy node with cores to spare");
        assert_eq!(after(CPU_WAIT_TARGET_PCT + 20, 10), 16);
        assert_eq!(after(CPU_WAIT_TARGET_PCT, 100), 16);
        assert_eq!(after(90, 10), 20);
    }
}
