//! Adaptive batching. Waking a thread, a system call, a sync and a cold cache cost nearly the same
//! for one command as for fifty. So a busy node lets work collect for some milliseconds, as network
//! cards do with their interrupts, and databases with their logs (group commit). A quiet node never
//! waits, even on a busy machine.
//!
//! * Work that can wait goes on in *rounds*: one-way requests, entries for followers that a commit
//!   does not need, and all commands except the steps of trips.
//! * While threads wait for a core, they also sleep between two bursts of work, for the *pace*.
//!   That delays everything, so the pace grows only while the shortage lasts (an integral
//!   controller). Where the wait is not measured, as in a simulation, it depends on the load alone.
//! * The threads for clients also have a pace if they serve many drivers' WebSockets, each of which
//!   would wake them once a second. Positions from gateways already arrive in batches.

use proto::units::Clock;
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
/// The threads for clients sleep a millisecond for each this many sockets, up to the limit below.
const SOCKETS_PER_MS: u32 = 500;
const SOCKETS_PACE_MAX_MS: u32 = 6;
/// The share of their time that threads may wait for a CPU core before the batching interval grows,
/// in percent. With a shorter wait, a pace costs much latency and saves no CPU.
const CPU_WAIT_TARGET_PCT: u64 = 40;
/// Each measurement of CPU wait changes the batching interval by (wait - target) / this divisor.
/// For example, waiting 600 ms in one second, against a target of 400 ms, adds 10 ms.
const GAIN_DIVISOR: u64 = 20;

/// How long a node lets work collect. Clones share the same value. `Pace::default()` never waits.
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

    /// Returns true if the node has enough work to batch it.
    pub fn is_busy(&self) -> bool {
        self.useful_us() > 0
    }

    /// Returns the longest pace that the load justifies, in microseconds.
    fn useful_us(&self) -> u64 {
        let PaceState { max_us, entries_per_s, open_sockets, .. } = &*self.0;
        let rate = entries_per_s.load(Ordering::Relaxed)
            + open_sockets.load(Ordering::Relaxed) / SOCKETS_PER_ENTRY;
        let above_quiet = rate.clamp(QUIET_PER_S, BUSY_PER_S) - QUIET_PER_S;
        max_us * u64::from(above_quiet) / u64::from(BUSY_PER_S - QUIET_PER_S)
    }

    /// Waits for the next round if the node is busy. That takes up to half of the longest pace.
    pub async fn next_round(&self, clock: &dyn Clock) {
        self.next_multiple(self.0.max_us / 2, clock).await;
    }

    /// Waits for the next of every four rounds if the node is busy.
    pub(crate) async fn next_long_round(&self, clock: &dyn Clock) {
        self.next_multiple(self.0.max_us * 2, clock).await;
    }

    /// All who wait get the same deadline, so that one timer wakes them together.
    async fn next_multiple(&self, period_us: u64, clock: &dyn Clock) {
        if self.is_busy() {
            let left_us = period_us - clock.precise_us() % period_us;
            tokio::time::sleep(Duration::from_micros(left_us)).await;
        }
    }

    /// Returns the pace that a shortage of CPU calls for.
    pub fn interval(&self) -> Duration {
        Duration::from_micros(self.useful_us().min(self.0.needed_us.load(Ordering::Relaxed)))
    }

    /// Returns the pace of the threads that serve clients.
    pub fn interval_for_clients(&self) -> Duration {
        let sockets = self.0.open_sockets.load(Ordering::Relaxed);
        let for_sockets_us = 1_000 * u64::from((sockets / SOCKETS_PER_MS).min(SOCKETS_PACE_MAX_MS));
        self.interval().max(Duration::from_micros(for_sockets_us.min(self.0.max_us)))
    }

    /// Records that a thread was ready but had no core for `waited_us` of the last `elapsed_us`
    /// microseconds.
    pub fn record_cpu_wait(&self, waited_us: u64, elapsed_us: u64) {
        let target_us = elapsed_us * CPU_WAIT_TARGET_PCT / 100;
        let raised_us = self.0.needed_us.load(Ordering::Relaxed) + waited_us / GAIN_DIVISOR;
        let needed_us = raised_us.saturating_sub(target_us / GAIN_DIVISOR);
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
        assert_eq!(after(0, 30), 0, "a busy node with cores to spare");
        assert_eq!(pace.interval_for_clients().as_millis(), 6, "its sockets are read in batches");
        assert_eq!(after(CPU_WAIT_TARGET_PCT + 20, 10), 10);
        assert_eq!(after(CPU_WAIT_TARGET_PCT, 100), 10);
        assert_eq!(after(90, 10), 20);
    }

    #[tokio::test(start_paused = true)]
    async fn only_a_busy_node_waits_for_a_round_and_all_its_work_goes_on_together() {
        let (pace, clock) =
            (Pace::with_max_ms(20), samples::clock::TokioClock::starting_at(proto::WallMs(0)));
        let began = clock.mono();
        let goes_on_at = async |after_ms| {
            tokio::time::sleep(Duration::from_millis(after_ms)).await;
            pace.next_round(&clock).await;
            clock.mono().since(began)
        };
        assert_eq!(goes_on_at(3).await, 3);
        pace.record_applied(1_000, 1_000);
        assert_eq!(tokio::join!(goes_on_at(0), goes_on_at(6), goes_on_at(8)), (10, 10, 20));
        pace.next_long_round(&clock).await;
        assert_eq!(clock.mono().since(began), 40);
    }
}
