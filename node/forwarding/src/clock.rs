//! The only file that reads a clock. All other code receives a [`Clock`].
//!
//! The monotonic time comes from tokio's clock, which a simulation can stop and advance. A node
//! does not believe its machine's wall clock unchecked, but reads it through
//! [`ledger::replicated::AgreedClock`].

use proto::units::{Clock, MonoMs, WallMs};

/// The clocks of one process. The wall clock is read once, at the start, so it never jumps.
#[derive(Debug, Clone)]
pub struct SystemClock {
    started: tokio::time::Instant,
    wall_at_start: WallMs,
}

/// The clocks of the machine. The wall clock jumps when it is set: after the first contact with a
/// time server, after a pause of a virtual machine, or by mistake.
#[derive(Debug, Default)]
pub struct MachineClock(SystemClock);

impl Clock for MachineClock {
    fn mono(&self) -> MonoMs {
        self.0.mono()
    }
    fn wall(&self) -> WallMs {
        machine_time()
    }
    fn precise_us(&self) -> u64 {
        self.0.precise_us()
    }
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
        Self { started: tokio::time::Instant::now(), wall_at_start: wall }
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
        self.wall_at_start.plus_ms(self.mono().0)
    }
    #[expect(clippy::disallowed_methods, reason = "the one place that reads the clock")]
    fn precise_us(&self) -> u64 {
        u64::try_from(self.started.elapsed().as_micros()).unwrap_or(u64::MAX)
    }
    fn wall_us(&self) -> u64 {
        let start_us = self.wall_at_start.0.saturating_mul(1_000);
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
}
