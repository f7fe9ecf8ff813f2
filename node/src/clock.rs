//! The only file that reads a clock. All other code receives a [`Clock`].
//!
//! Both times come from tokio's clock, which a simulation can stop and advance. The wall clock is
//! read at the start. A node reads it again every few seconds, because the machine's clock may be
//! set later: after the first contact with a time server, or after a pause of a virtual machine.

use proto::units::{Clock, MonoMs, WallMs};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

/// How often a node compares its wall time with the machine's.
const COMPARE_EVERY: Duration = Duration::from_secs(10);
/// A smaller difference stays, in milliseconds, so that times do not jump back and forth.
const STEP_MIN_MS: u64 = 1_000;

/// The clocks of one process. Clones share the wall time.
#[derive(Debug, Clone)]
pub struct SystemClock {
    started: tokio::time::Instant,
    /// The wall time at the start, in milliseconds. It changes if the machine's clock is set.
    wall_at_start: Arc<AtomicU64>,
}

/// Returns the time of the machine's wall clock.
#[expect(clippy::disallowed_methods, reason = "the one place that reads the clock")]
fn machine_time() -> WallMs {
    let since_1970 = std::time::SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default();
    WallMs(u64::try_from(since_1970.as_millis()).unwrap_or(u64::MAX))
}

impl SystemClock {
    /// Starts clocks at the current time of the machine's wall clock.
    pub fn new() -> Self {
        Self::starting_at(machine_time())
    }
    /// Starts clocks whose current wall time is `wall`. For simulations, where the machine's wall
    /// clock would differ from run to run.
    #[expect(clippy::disallowed_methods, reason = "the one place that reads the clock")]
    pub fn starting_at(wall: WallMs) -> Self {
        let wall_at_start = Arc::new(AtomicU64::new(wall.0));
        Self { started: tokio::time::Instant::now(), wall_at_start }
    }
    /// Follows the machine's wall clock whenever it is set. Never returns.
    pub async fn follow_machine(self) {
        loop {
            tokio::time::sleep(COMPARE_EVERY).await;
            if self.correct(machine_time) {
                tracing::warn!("the machine's clock was set; this node follows it");
            }
        }
    }
    /// Takes over the time that `read` returns, if it differs by [`STEP_MIN_MS`] or more. Returns
    /// true if it did.
    fn correct(&self, read: impl FnOnce() -> WallMs) -> bool {
        // The process may be paused between two of these lines.
        let before = self.wall();
        let right = read();
        let after = self.wall();
        let ahead_ms = before.since(right);
        let behind_ms = right.since(after);
        if ahead_ms.max(behind_ms) < STEP_MIN_MS {
            return false;
        }
        let start = WallMs(self.wall_at_start.load(Ordering::Relaxed)).plus_ms(behind_ms);
        self.wall_at_start.store(start.since(WallMs(ahead_ms)), Ordering::Relaxed);
        true
    }
}

impl Default for SystemClock {
    fn default() -> Self {
        Self::new()
    }
}

impl Clock for SystemClock {
    #[expect(clippy::disallowed_methods, reason = "the one place that reads the clock")]
    fn mono(&self) -> MonoMs {
        MonoMs(u64::try_from(self.started.elapsed().as_millis()).unwrap_or(u64::MAX))
    }
    fn wall(&self) -> WallMs {
        WallMs(self.wall_at_start.load(Ordering::Relaxed)).plus_ms(self.mono().0)
    }
    #[expect(clippy::disallowed_methods, reason = "the one place that reads the clock")]
    fn precise_us(&self) -> u64 {
        u64::try_from(self.started.elapsed().as_micros()).unwrap_or(u64::MAX)
    }
    fn wall_us(&self) -> u64 {
        let start_us = self.wall_at_start.load(Ordering::Relaxed).saturating_mul(1_000);
        start_us.saturating_add(self.precise_us())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_wall_clock_moves_with_the_monotonic_one() {
        let clock = SystemClock::starting_at(WallMs(1_000));
        let mono = clock.mono();
        let wall = clock.wall();
        assert!(wall.0 >= 1_000 + mono.0 && wall.0 < 11_000, "{mono:?} {wall:?}");
        assert!((wall.0 * 1_000..11_000_000).contains(&clock.wall_us()), "{wall:?}");
    }

    #[tokio::test(start_paused = true)]
    async fn a_node_follows_the_machines_clock_if_that_was_set() {
        let clock = SystemClock::starting_at(WallMs(600_000));
        let same = clock.clone();
        tokio::time::advance(Duration::from_secs(10)).await;
        assert!(!clock.correct(|| WallMs(610_999)) && !clock.correct(|| WallMs(609_001)));
        assert_eq!(same.wall(), WallMs(610_000));
        for right in [WallMs(1_200_000), WallMs(60_000)] {
            assert!(clock.correct(|| right));
            assert_eq!((same.wall(), same.mono()), (right, MonoMs(10_000)));
        }
    }
}
