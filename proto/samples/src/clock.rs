//! A clock for tests in which time passes. [`proto::units::ManualClock`] is one that stands still.

use proto::units::{Clock, MonoMs, WallMs};
use std::sync::atomic::{AtomicU64, Ordering};
use tokio::time::Instant;

/// A clock that follows tokio's time, which a test can pause. Its monotonic time starts at 0.
#[derive(Debug)]
pub struct TokioClock {
    started: Instant,
    wall_at_start: WallMs,
    wall_ahead_ms: AtomicU64,
}

impl TokioClock {
    /// Starts a clock whose current wall time is `wall`.
    #[expect(clippy::disallowed_methods, reason = "this is the clock of tests")]
    pub fn starting_at(wall: WallMs) -> Self {
        Self { started: Instant::now(), wall_at_start: wall, wall_ahead_ms: AtomicU64::new(0) }
    }

    /// Returns a clock with the same start, for another node. Its wall time is not ahead.
    pub fn fork(&self) -> Self {
        Self { wall_ahead_ms: AtomicU64::new(0), ..*self }
    }

    /// Sets the wall time `ms` milliseconds ahead of the right time. 0 makes it right again.
    pub fn set_wall_ahead_ms(&self, ms: u64) {
        self.wall_ahead_ms.store(ms, Ordering::Relaxed);
    }
}

impl Clock for TokioClock {
    #[expect(clippy::disallowed_methods, reason = "this is the clock of tests")]
    fn mono(&self) -> MonoMs {
        MonoMs(u64::try_from(self.started.elapsed().as_millis()).unwrap_or(u64::MAX))
    }
    fn wall(&self) -> WallMs {
        let ahead_ms = self.wall_ahead_ms.load(Ordering::Relaxed);
        self.wall_at_start.plus_ms(self.mono().0).plus_ms(ahead_ms)
    }
}
