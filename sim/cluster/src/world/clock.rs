//! The clock of a machine. Its wall time can be wrong, while its monotonic time is always right.

use super::libc_overrides;
use forwarding::clock::SystemClock;
use proto::units::{Clock, MonoMs, WallMs};
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};

/// The error of a machine's wall clock, in milliseconds. It survives the machine's crashes.
pub type ClockOffset = Arc<AtomicI64>;

/// A correct clock, and the error of the wall time.
#[derive(Debug)]
pub struct WrongClock {
    right: SystemClock,
    off: ClockOffset,
}

impl WrongClock {
    /// Creates a clock that starts now. Its wall time is `wall` plus the error.
    pub fn starting_at(wall: WallMs, off: ClockOffset) -> Self {
        Self { right: SystemClock::starting_at(wall), off }
    }
}

impl Clock for WrongClock {
    fn mono(&self) -> MonoMs {
        self.right.mono()
    }
    fn wall(&self) -> WallMs {
        WallMs(self.right.wall().0.saturating_add_signed(self.off.load(Ordering::Relaxed)))
    }
    fn precise_us(&self) -> u64 {
        self.right.precise_us()
    }
}

/// The clock of clients, which is always right. Its monotonic time begins with the run.
#[derive(Debug)]
pub struct TrueClock;

impl Clock for TrueClock {
    fn mono(&self) -> MonoMs {
        MonoMs(libc_overrides::now().as_millis().try_into().expect("a short run"))
    }
    fn wall(&self) -> WallMs {
        WallMs(libc_overrides::EPOCH.as_secs() * 1_000).plus_ms(self.mono().0)
    }
}
